//! Parses the large types without type parameters. A deserializer is compiled again for each kind of input and in each crate that
//! asks for it, and these are among the largest functions of a build.

use serde::Deserialize as _;
use serde_json::Value;

use super::v1beta2::GarageCluster;
use crate::reports::cluster_status::GarageClusterStatus;

/// Parses a GarageCluster of `v1beta2`.
pub fn cluster(object: &Value) -> serde_json::Result<GarageCluster> {
    GarageCluster::deserialize(object)
}

/// Parses its `status`, which may be null.
pub fn cluster_status(status: &Value) -> serde_json::Result<Option<GarageClusterStatus>> {
    Option::deserialize(status)
}

/// The path of the field because of which [`cluster`] fails. Call it only after a failure, because it records every key.
pub fn unreadable_field(object: &Value) -> Option<String> {
    serde_path_to_error::deserialize::<_, GarageCluster>(object).err().map(|error| error.path().to_string())
}
