//! The conditions and status fields of the GarageCluster and its GarageNodes.

pub mod condition;
mod cycle_status;
pub(crate) mod node_status;
pub(crate) mod snapshot_status;
pub mod status;
pub(crate) mod unsupported;
