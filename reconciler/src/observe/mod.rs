//! What one reconciliation observed, as plain data. The rules are O1 to O9 in `docs/src/internals/rules/proof.md`.
//!
//! Nothing here makes a decision. A missing value is never zero: it is `None`, or an `Err` that says what did not
//! answer.

pub mod databases;
pub mod disks;
pub mod evaluate;
mod failed_reads;
pub(crate) mod fetch;
pub mod garage;
pub mod kubernetes;
pub(crate) mod locality;
pub(crate) mod majority;
mod other_sites;
pub(crate) mod peers;
pub(crate) mod transit;

pub(crate) use failed_reads::FailedReads;
pub(crate) use fetch::worker_variables;
pub use fetch::{Ask, Endpoint, Limits, observe_garage};
pub(crate) use fetch::{answering, is_representative, observe_with_gateways};
pub(crate) use garage::Requests;
pub use garage::{
    BlockError, BlockErrors, Core, Database, GarageView, Health, History, HistoryStatus, HistoryVersion,
    Layout, LayoutParameters, NodeState, NotObserved, Partition, PeerView, Role, Silence, StagedChange,
    TableSizes, Tracker, Worker, WorkerState, ZoneRedundancy,
};
pub(crate) use kubernetes::KubernetesView;
pub(crate) use other_sites::OtherSites;
pub(crate) use transit::Transit;

/// Everything that one reconcile observed.
#[derive(Debug, Clone)]
pub struct Observation {
    /// The state of Kubernetes, from the API server or the caches.
    pub kubernetes: KubernetesView,
    /// The state of Garage.
    pub garage: GarageView,
}
