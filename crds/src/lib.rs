//! The one typed model of `garage.rajsingh.info`: types, names, validation rules, conversion.
//!
//! No I/O, no clock, no client. The webhook and the reconciler share it, so that a rule exists once. The folders `operations`, `reports`,
//! `resources`, `storage` and `text` only group modules, which are re-exported here.

pub mod buckets;
mod compat;
pub mod ids;
pub mod lint;
pub mod names;
mod operations;
mod reports;
mod resources;
mod storage;
mod text;
pub mod validate;

pub use operations::{
    content, factor, federation, gateways, operation, rebuild, removal, replace_disk, requests, rollout,
    rpc_secret, schedule,
};
pub use reports::{
    cluster_status, conditions, databases, disruption, explain, health, running, snapshots, status,
};
pub use resources::{convert, crd, extras, merge, node, reference, schema, spec, support, v1beta1, v1beta2};
pub use storage::{claims, destructive, disks, placement, start};
pub use text::{json, lenient, manifest, shell, units, version};
