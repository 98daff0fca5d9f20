//! The whole replacement of a member's disks, with the requests and the checks of the single operations. Its rules are H44 to H51 in
//! `docs/src/internals/rules/hold.md`.
//!
//! [`standing`] says what is to be worked on, [`begin`] plans a new replacement, and [`next`] decides each step; all three are pure.
//! `reads` reads what they need. The only state is the record on the GarageCluster, and `status.keptVolumes`.
//!
//! `kubectl holdfast` shares this module, to show the plan and to perform an action that the operator is not permitted to. It is not
//! meant for other programs.

pub mod backend;
pub mod begin;
pub mod case;
pub mod check;
mod decision;
pub mod helper_pod;
pub mod next;
mod permissions;
mod reads;
pub mod requests;
pub(crate) mod standing;
pub(crate) mod successor;
#[cfg(test)]
mod tests;
pub mod text;
pub mod trial;
mod turn;

use holdfast_crds::reports::status::Time;

pub(crate) use self::decision::{Decision, Undecided, has_work, plan};
pub use self::reads::machine;
pub(crate) use self::reads::{Read, Readings};
use crate::act::Action;
use crate::site_requests::{Api, Error, SiteView};

/// H51: what the operator decides to do next on a site whose status is current. It fails only if the API server does not answer.
pub async fn next_actions(api: &Api, site: &SiteView, now: Time) -> Result<Vec<Action>, Error> {
    let mut readings = Box::<Readings>::default();
    loop {
        match plan(site, &readings, now) {
            Ok(decision) => return Ok(decision.actions),
            Err(Undecided::Failed(error)) => return Err(error),
            Err(Undecided::Needs(read)) => readings.add(read, api, site, now, None).await,
        }
    }
}
