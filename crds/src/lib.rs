//! The one typed model of `garage.rajsingh.info`: types, names, validation rules, conversion.
//!
//! No I/O, no clock, no client. The webhook and the reconciler share it, so that a rule exists once.

pub mod buckets;
pub mod claims;
pub mod cluster_status;
mod compat;
pub mod conditions;
pub mod content;
pub mod convert;
pub mod crd;
pub mod databases;
pub mod destructive;
pub mod disks;
pub mod disruption;
pub mod explain;
pub mod extras;
pub mod factor;
pub mod health;
pub mod ids;
pub mod json;
pub mod lenient;
pub mod lint;
pub mod manifest;
pub mod merge;
pub mod names;
pub mod node;
pub mod placement;
pub mod rebuild;
pub mod reference;
pub mod removal;
pub mod requests;
pub mod rollout;
pub mod running;
pub mod schedule;
pub mod schema;
pub mod snapshots;
pub mod spec;
pub mod start;
pub mod status;
pub mod support;
pub mod units;
pub mod v1beta1;
pub mod v1beta2;
pub mod validate;
pub mod version;
