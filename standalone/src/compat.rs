//! The paths and names of earlier releases. New code uses the items that they point to.
//!
//! `tests/checks/public_paths.rs` checks that they resolve.

use crate::Failure;
use crate::session::{Reconciled, Session};

pub use holdfast_terminal::{code, nodes, screen, style};

pub use crate::evidence::StoredCondition as Said;
pub use crate::session::Reconciled as Passed;

/// Moved to [`crate::observation`].
pub mod look {
    pub use crate::observation::{
        Observation as Look, ProbeError as Nobody, ReachedNode as Met, observe_once as look,
        observe_with_retries as whole_look,
    };
}

impl Session {
    /// Renamed to [`Self::reconcile`].
    pub async fn pass(&mut self) -> Result<Reconciled, Failure> {
        self.reconcile().await
    }
}
