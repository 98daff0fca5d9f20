//! Whether the members of a site call fsync (N202).

use kube::ResourceExt as _;
use serde_json::Value;

use crate::names::previous::CLUSTER_FINALIZER;
use crate::resources::managers::manifest_tool;
use crate::resources::v1beta2::GarageCluster;

/// One of Garage's two settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fsync {
    /// After a write of the database.
    Metadata,
    /// After a write of a block.
    Data,
}

impl Fsync {
    /// Both of them.
    pub const ALL: [Self; 2] = [Self::Metadata, Self::Data];

    /// Its field under `storage`, in a GarageCluster and in a GarageNode.
    pub const fn field(self) -> &'static str {
        match self {
            Self::Metadata => "metadataFsync",
            Self::Data => "dataFsync",
        }
    }

    /// It is on unless the user has turned it off. garage-operator stores `false` in every site that has no value, so on its sites that
    /// counts only if it comes from a manifest or from kubectl.
    pub fn is_on(self, cluster: &GarageCluster) -> bool {
        let stored = cluster.spec.storage.as_ref().and_then(|tier| match self {
            Self::Metadata => tier.metadata_fsync,
            Self::Data => tier.data_fsync,
        });
        stored != Some(false)
            || cluster.finalizers().iter().any(|it| it == CLUSTER_FINALIZER) && !self.is_from_user(cluster)
    }

    fn is_from_user(self, cluster: &GarageCluster) -> bool {
        let (entries, field) = (cluster.managed_fields(), format!("f:{}", self.field()));
        let of_kubectl =
            entries.iter().filter(|it| it.manager.as_deref().is_some_and(|it| it.starts_with("kubectl")));
        let applied = cluster
            .annotation("kubectl.kubernetes.io/last-applied-configuration")
            .and_then(|it| serde_json::from_str::<Value>(it).ok());
        manifest_tool(entries, &["spec", "storage", self.field()]).is_some()
            || of_kubectl
                .filter_map(|it| it.fields_v1.as_ref())
                .any(|it| !it.0["f:spec"]["f:storage"][&field].is_null())
            || applied.is_some_and(|it| it["spec"]["storage"][self.field()] == false)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    fn written_by(manager: &str, operation: &str) -> Value {
        let fields = json!({"f:spec": {"f:storage": {"f:dataFsync": {}}}});
        json!({"finalizers": [CLUSTER_FINALIZER], "managedFields": [{"manager": manager, "operation": operation, "fieldsV1": fields}]})
    }

    #[rstest]
    #[case::own_site(json!({}), false)]
    #[case::without_an_owner(json!({"finalizers": [CLUSTER_FINALIZER]}), true)]
    #[case::previous_operator(written_by("manager", "Update"), true)]
    #[case::flux(written_by("kustomize-controller", "Apply"), false)]
    #[case::helm(written_by("helm", "Update"), false)]
    #[case::patched(written_by("kubectl-patch", "Update"), false)]
    #[case::applied_later(json!({"finalizers": [CLUSTER_FINALIZER], "annotations":
        {"kubectl.kubernetes.io/last-applied-configuration": r#"{"spec":{"storage":{"dataFsync":false}}}"#}}), false)]
    fn fsync_is_off_only_if_the_user_has_turned_it_off(#[case] metadata: Value, #[case] is_on: bool) {
        let cluster = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": metadata,
            "spec": {"storage": {"dataFsync": false}}});
        let cluster: GarageCluster = serde_json::from_value(cluster).unwrap();
        assert_eq!(Fsync::ALL.map(|it| it.is_on(&cluster)), [true, is_on]);
    }
}
