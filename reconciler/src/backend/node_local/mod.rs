//! Runs a node-local pool: one DaemonSet on HostPaths, whose Pods start only on Nodes with the pool's activation label.

pub(crate) mod absence;
pub mod disks;
pub mod gate;
pub(crate) mod live;
mod member;
pub mod membership;
pub(crate) mod pins;
pub(crate) mod placement;
pub mod records;
pub mod render;
pub(crate) mod resync;
pub(crate) mod roster;
mod successor;
pub(crate) mod switch;
mod unscheduled;
pub(crate) mod workloads;

pub(super) use member::PoolMember;
