//! What `garage-holdfast` and `kubectl-holdfast` share.

pub mod disks;
pub mod proxy;
pub mod restore_target;
