//! The requeue intervals while an operation is in progress. The controller, the standalone CLI and the model share
//! them.

use std::time::Duration;

/// While membership changes, or a proof, a hold or a refill runs.
pub const ACTIVE: Duration = Duration::from_secs(5);
/// After an action: soon enough to see what became of it.
pub const AFTER_ACTION: Duration = Duration::from_secs(2);
/// When the next reconcile can continue immediately: a phase was just stored, or a process was just introduced to its peers.
pub(crate) const AT_ONCE: Duration = Duration::from_millis(200);
