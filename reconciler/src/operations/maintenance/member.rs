//! The inputs that a hold, a replacement and a removal share.

use jiff::Timestamp;
use serde_json::Value;

pub(crate) use crate::backend::live::LiveObjects;
use crate::backend::{self, SiteState};
use crate::observe::Observation;
use crate::operations::proof;
use crate::site;

/// The inputs of one reconcile.
pub struct Input<'a> {
    /// What this reconcile observed.
    pub observation: &'a Observation,
    /// The cluster's JSON as it was read, which the rules of admission validate again.
    pub stored: &'a Value,
    /// The member under maintenance, read live; `None` if there is none.
    pub live: Option<&'a LiveObjects>,
    /// What the processes answered.
    pub memory: &'a site::Memory,
    /// The pools' settings.
    pub settings: &'a site::Settings,
    /// What this reconcile decided about the proof.
    pub proof: &'a proof::ProofDecision,
    /// What came of the step's [`ServiceStep::checks`](crate::operations::maintenance::ServiceStep::checks), when it is asked again.
    pub dry_run: Option<Result<(), String>>,
}

/// Calls `read` with the state of the site. The error says why its members are not known.
pub(crate) fn with_site<T>(
    input: &Input<'_>,
    now: Timestamp,
    read: impl FnOnce(&SiteState<'_>) -> T,
) -> Result<T, String> {
    let input = site::Input {
        observation: input.observation,
        memory: input.memory,
        held: None,
        settings: input.settings,
        entropy: &[0; 32],
    };
    backend::with_site(&input, now, read)
}
