//! The whole replacement of a member's disks, with the requests and the checks of the single operations. Its rules are H44 to H51 in
//! `docs/src/rules/hold.md`.
//!
//! [`standing`] says what is to be worked on, [`begin`] plans a new replacement, and [`next`] decides each step; all three are pure.
//! `inquiry` reads what they need. The only state is the record on the GarageCluster, and `status.keptVolumes`.
//!
//! `kubectl holdfast` shares this module, to show the plan and to perform an [`Action`] that the operator is not permitted to. It is not
//! meant for other programs.

mod action;
pub mod backend;
pub mod begin;
pub mod case;
pub mod check;
mod decision;
pub mod helper_pod;
mod inquiry;
pub mod next;
pub mod requests;
pub(crate) mod standing;
pub(crate) mod successor;
#[cfg(test)]
mod tests;
pub mod text;
pub mod trial;
mod turn;

use holdfast_crds::reports::status::Time;

pub use self::action::Action;
pub(crate) use self::decision::Decision;
pub use self::decision::Work;
pub(crate) use self::decision::{has_work, plan};
pub(crate) use self::inquiry::{Found, Inquiry, Pending};
use crate::site_requests::{Api, Error, Site};

/// Reads and decides for a site whose status is current. It fails only if the API server does not answer.
pub async fn decide(api: &Api, site: &Site, now: Time) -> Result<Decision, Error> {
    let mut found = Box::<Found>::default();
    loop {
        match plan(site, &found, now) {
            Ok(decision) => return Ok(decision),
            Err(Pending::Failed(error)) => return Err(error),
            Err(Pending::Needs(inquiry)) => found.ask(inquiry, api, site, now, None).await,
        }
    }
}
