//! What `garage-holdfast` and `kubectl-holdfast` share.

pub mod disks;
pub mod proxy;
pub mod restore_target;

/// The version and the commit, as `--version` prints them.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("HOLDFAST_COMMIT"), ")");
