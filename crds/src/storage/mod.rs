//! The members' disks and volumes, and what must not happen to them.

pub mod claims;
pub mod destructive;
pub mod disks;
pub mod fsync;
pub mod placement;
pub mod start;
pub mod watch;
