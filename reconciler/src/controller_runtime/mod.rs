//! What any Kubernetes controller needs: leader election, a checked clock, requeue intervals, finalizers, status merges, spans and
//! the meaning of a dry run. Nothing here knows about Garage.

pub(crate) mod admission;
pub(crate) mod api_read;
pub mod clock;
pub(crate) mod finalizers;
pub mod lease;
pub mod requeue;
pub(crate) mod spans;
pub(crate) mod status_merge;
