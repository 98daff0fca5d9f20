//! `spec.catchUp`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `Evidence`, the default, syncs the tables after an outage, and ends a proof when the queues are empty. `Timers` waits for Garage's own delays, as a federation always does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CatchUp {
    /// Garage's periodic table sync and its delayed block checks.
    Timers,
    /// A table sync that the operator launches, and empty queues.
    #[default]
    Evidence,
}

impl CatchUp {
    /// The name of the field in the spec, and of its record in the status.
    pub const FIELD: &str = "catchUp";
}
