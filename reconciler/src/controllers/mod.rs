//! The controllers, one folder for each kind that the operator reconciles.
//!
//! All of them get the same [`Context`] from `src/serve.rs`. A controller never imports another controller.

mod admin;
pub mod buckets;
pub mod cluster;
mod context;
pub mod shutdowns;

pub(crate) use admin::admin_clients;
pub use context::Context;
pub(crate) use context::{ActionCounter, NotLeading};
