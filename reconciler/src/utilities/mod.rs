//! What knows nothing about Garage.

pub mod admission;
pub mod clock;
pub(crate) mod finalizers;
pub mod lease;
pub mod requeue;
pub(crate) mod spans;
pub(crate) mod status_merge;
