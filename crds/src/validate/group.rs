//! The default group of members on claims, as a request describes it.

use super::view::ClusterView;
use crate::resources::v1beta2::StorageTier;
use crate::storage::claims::Volumes;

/// The number of members of the default group.
pub(super) const fn group_size(cluster: &ClusterView<'_>) -> i64 {
    if cluster.manual || cluster.connect_to { 0 } else { cluster.replicas }
}

/// The texts of `spec.storage.metadata` and `spec.storage.data`, if there is a default group.
pub(super) fn group_texts<'v>(cluster: &ClusterView<'v>) -> Option<[Option<&'v str>; 2]> {
    cluster.raw.filter(|_| group_size(cluster) > 0).map(|raw| raw.volumes)
}

pub(super) fn group_volumes([metadata, data]: [Option<&str>; 2]) -> Result<Volumes, String> {
    let read = |field: &str, text: Option<&str>| {
        text.map(serde_json::from_str)
            .transpose()
            .map_err(|_| format!("storage.{field} is not a volume: compare it with the schema"))
    };
    Volumes::of_group(&StorageTier {
        metadata: read("metadata", metadata)?,
        data: read("data", data)?,
        ..StorageTier::default()
    })
}
