//! How long after a pass the next one comes while something is under way: in the controller, without Kubernetes and in the model alike.

use std::time::Duration;

/// While membership changes, or a proof, a hold or a refill runs.
pub const ACTIVE: Duration = Duration::from_secs(5);
/// After an action: soon enough to see what became of it.
pub const AFTER_ACTION: Duration = Duration::from_secs(2);
/// Where nothing but the next pass is waited for: what was just written down is acted on by that one.
pub const AT_ONCE: Duration = Duration::from_millis(200);
