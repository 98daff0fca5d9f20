//! Reads what a change of the replication factor is decided from.

use holdfast_crds::operations::factor::FactorPhase;
use holdfast_crds::reports::status::Phase;

use super::memory::Memory;
use super::{Shared, ledger_io};
use crate::decision::factor::{FactorInput, entry};
use crate::observe::{GarageView, NotObserved, Observation};
use crate::operations::{factor, maintenance};

/// Reads the ledger where the next step depends on it, and withholds Garage's answers where they would mislead the other planners.
pub(super) async fn read(shared: &Shared, observation: &mut Observation, memory: &Memory) -> FactorInput {
    let cluster = observation.kubernetes.cluster.clone();
    let mut input = FactorInput {
        snapshots: memory.factor_copies.now(),
        repaired: memory.factor_repaired.clone(),
        ..FactorInput::default()
    };
    let Some(change) = cluster.factor_change() else { return input };
    let verification = cluster.status.as_ref().and_then(|it| it.redundancy.as_ref()?.verification.as_ref());
    let is_proven = verification.is_some_and(|it| it.phase == Phase::Verified);
    let needs_ledger = change.needs_ledger() || change.phase == FactorPhase::Verifying && is_proven;
    if let Some(client) = ledger_io::member(shared, observation, memory).filter(|_| needs_ledger) {
        let ledger = client
            .ledger()
            .await
            .inspect_err(|error| tracing::warn!(%error, "could not read the ledger in Garage; retrying"));
        input.is_in_ledger =
            Some(ledger.map(|ledger| ledger.iter().any(|it| it.entry == entry(&cluster, change))));
    }
    if factor::withholds_garage(&cluster, maintenance::subject(&cluster).is_some()) {
        let withheld = GarageView::not_observed(unasked(&change.describe()));
        input.garage = Some(std::mem::replace(&mut observation.garage, withheld));
    }
    input
}

/// What the conditions report while Garage's answers are withheld.
fn unasked(change: &str) -> NotObserved {
    NotObserved { what: format!("the members, as expected while {change}") }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_silence_of_a_closed_site_is_explained_in_a_whole_sentence() {
        assert_eq!(
            super::unasked("the factor is being raised").describe(),
            "Garage cannot be observed: no answer from the members, as expected while the factor is being raised"
        );
    }
}
