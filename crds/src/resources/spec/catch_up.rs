//! `spec.catchUp`. The released spec types cannot take another field, so it is read from the stored object.

use serde::Deserialize;
use serde_json::{Value, json};

/// What ends the waits after an outage and in a proof.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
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

    /// The value in a GarageCluster of either version. One that this release does not know shortens no wait.
    pub fn of(cluster: &Value) -> Self {
        Self::deserialize(&cluster["spec"][Self::FIELD]).unwrap_or_default()
    }

    pub(crate) fn schema() -> Value {
        json!({
            "type": "string",
            "enum": ["Timers", "Evidence"],
            "description": "With `Evidence`, the next member may stop after one table sync, and a proof ends when the queues are \
                empty. Defaults to `Timers`, which waits for Garage's own delays. It has no effect in a federation.",
        })
    }
}
