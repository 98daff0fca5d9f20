//! Typed client of Garage's Admin API v2 (2.0.0 and later).
//!
//! One [`Client`] talks to one Garage process, each call with a deadline and a bounded answer. What it
//! returns is plain data; an answer that cannot be read whole is an
//! error, never a default. Nothing raw of an answer leaves this module except the values it parsed: error
//! texts of Garage may hold anything.

mod answers;
mod client;
mod database;
mod error;
mod metrics;
mod secret;
pub mod version;
pub(crate) mod wire;

pub use answers::{
    BlockError, BlockErrors, Endpoint, Health, History, HistoryStatus, HistoryVersion, Layout,
    LayoutParameters, NodeState, Partition, RepairKind, Requests, Role, Silence, StagedChange, Tracker,
    Worker, WorkerState, ZoneRedundancy, same_role,
};
pub(crate) use client::Snapshot;
pub use client::{
    Client, Connected, Deadlines, Http, Multi, NodeInfo, Nodes, Preview, PreviewRefusal, SkippedDeadNodes,
};
pub use database::{Database, TableSizes};
pub use error::{Error, StatusKind, silence_phrase};
pub use metrics::FailedCalls;
pub(crate) use metrics::requests;
pub use secret::Secret;
pub use version::Version;

#[cfg(test)]
mod tests;
