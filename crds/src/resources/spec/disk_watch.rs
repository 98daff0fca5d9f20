//! `spec.diskWatch`.

use k8s_openapi::api::core::v1::ResourceRequirements;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resources::schema;

/// The container that tests the volumes of each storage member. A change restarts the members one at a time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskWatch {
    /// Whether it runs. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Test a volume only after something else was written to it, so that an idle hard disk can sleep. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub let_disks_sleep: Option<bool>,
    /// Its resources. By default, it has small amounts of those that the garage container has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::core::<ResourceRequirements>")]
    pub resources: Option<ResourceRequirements>,
}
