//! The refill speed of one node, for a caller that keeps the record itself (R28). Pure.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::Refill;
use holdfast_crds::resources::spec::RefillSpeed;

use super::{Backlog, Checks, Clients, Policy, advance, begin};
use crate::observe::{GarageView, Requests};

/// Follows how clients fare from one observation to the next.
#[derive(Debug, Default)]
pub struct Pacer {
    requests: BTreeMap<NodeId, Requests>,
}

/// As fast as clients allow.
struct Fast;

impl Policy for Fast {
    fn speed(&self) -> RefillSpeed {
        RefillSpeed::Fast
    }

    fn fixes(&self, _: &str) -> bool {
        false
    }
}

/// Whether a node lacks so many blocks that the operator would speed it up (R20).
pub fn is_behind(garage: &GarageView, id: NodeId) -> bool {
    Checks::read(garage).and_then(|checks| checks.backlog(id)) == Some(Backlog::Behind)
}

/// The variables to set to end a refill. A value that another client set is kept (R21).
pub fn restore(refill: &Refill, variables: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let ours = refill.worker_variables.iter().filter(|changed| {
        variables.get(&changed.name).is_some_and(|value| changed.is_ours(value) && *value != changed.before)
    });
    ours.map(|changed| (changed.name.clone(), changed.before.clone())).collect()
}

impl Pacer {
    /// The record to save, and the variables to set after that. Without a `previous` record it begins a refill. The refill ends
    /// when the node has its blocks, but not while `more_to_come`.
    pub fn step(
        &mut self,
        garage: &GarageView,
        id: NodeId,
        previous: Option<Refill>,
        variables: &BTreeMap<String, String>,
        more_to_come: bool,
        now: Time,
    ) -> (Option<Refill>, Vec<(String, String)>) {
        let clients;
        (clients, self.requests) = Clients::sample(&self.requests, &garage.requests);
        let Some(refill) = previous else { return (begin(&Fast, id, variables, clients, now), Vec::new()) };
        let whole = Checks::read(garage).and_then(|checks| checks.backlog(id)) == Some(Backlog::Whole);
        advance(&Fast, refill, variables, whole && !more_to_come, clients, now)
    }
}
