//! Runs a node-local pool: one DaemonSet on HostPaths, whose Pods start only on Nodes with the pool's activation label.

pub(crate) mod absence;
pub(crate) mod disks;
pub(crate) mod gate;
pub(crate) mod live;
mod member;
pub(crate) mod membership;
pub(crate) mod pins;
pub(crate) mod placement;
pub(crate) mod records;
pub(crate) mod render;
pub(crate) mod resync;
pub(crate) mod roster;
mod successor;
pub(crate) mod switch;
mod unscheduled;
pub(crate) mod workloads;

pub(super) use member::PoolMember;
