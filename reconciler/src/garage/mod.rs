//! Typed client of Garage's Admin API v2 (Garage 2).
//!
//! One [`Client`] talks to one Garage process. Each call has a deadline and a limit on the response size, and returns
//! plain data. A response that cannot be parsed completely is an error, never a default. Only parsed values leave this
//! module, because Garage's error texts may contain anything. That of a worker is made printable first.

mod answers;
pub(crate) mod buckets;
mod client;
mod counters;
mod database;
mod error;
mod error_text;
mod known;
pub(crate) mod ledger;
mod metrics;
pub mod missing_blocks;
mod scrub;
mod secret;
mod tls;
mod url;
mod usage;
pub mod version;
pub(crate) mod wire;

pub use answers::{
    BlockError, BlockErrors, Endpoint, Health, History, HistoryStatus, HistoryVersion, Layout,
    LayoutParameters, NodeState, Partition, RepairKind, Role, Silence, StagedChange, TestedFull, Tracker,
    Worker, WorkerState, ZoneRedundancy,
};
pub(crate) use answers::{Requests, same_role};
pub(crate) use client::Multi;
#[cfg(test)]
pub(crate) use client::PreviewRefusal;
pub use client::{Client, Deadlines, Http, NodeInfo, Nodes, Preview, is_saving, saved};
pub(crate) use client::{Dialed, Snapshot, Watcher};
pub(crate) use counters::SHARDED_TABLES;
pub use counters::{Counters, Pages};
pub(crate) use database::FULL_TABLES;
pub use database::{Database, TableSizes};
pub(crate) use error::silence_phrase;
pub use error::{Error, StatusKind, TlsError};
pub(crate) use error_text::printable;
pub(crate) use known::are_known_workers;
pub use known::is_known_page;
pub(crate) use metrics::FailedCalls;
pub(crate) use metrics::{corrupt_blocks, fetched_blocks, requests};
pub(crate) use scrub::ScrubCommand;
pub(crate) use scrub::{Activity, ScrubWorker};
pub use secret::Secret;
pub use tls::crypto_provider;
pub use url::AdminUrl;
pub use version::Version;

#[cfg(test)]
mod tests;
