//! What the operator reports: the status, its conditions, and the advice for each reason.

pub mod catch_up;
pub mod cluster_status;
pub mod conditions;
pub mod databases;
pub mod details;
pub mod disruption;
pub mod explain;
pub mod health;
pub mod running;
pub mod snapshots;
pub mod status;
