//! `spec.catchUp`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// With `Evidence`, the next member may stop after one table sync, and a proof ends when the queues are empty. Defaults to `Timers`, which waits for Garage's own delays. It has no effect in a federation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CatchUp {
    /// Garage's periodic table sync and its delayed block checks.
    #[default]
    Timers,
    /// A table sync that the operator launches, and empty queues.
    Evidence,
}

impl CatchUp {
    /// The name of the field in the spec, and of its record in the status.
    pub const FIELD: &str = "catchUp";
}
