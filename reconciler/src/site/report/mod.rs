//! The conditions and status fields of the GarageCluster and its GarageNodes.

pub(crate) mod condition;
mod cycle_status;
pub(crate) mod disks;
pub(crate) mod node_status;
pub(crate) mod snapshot_status;
pub(crate) mod status;
pub(crate) mod unsupported;
