//! Finds the field manager that set a request on a GarageCluster, from its `managedFields`.

use holdfast_crds::names::{FIELD_MANAGER, HAND_FIELD_MANAGER, is_taken_over_by_flux};
use holdfast_crds::resources::managers::manifest_tool;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;

/// The field manager that applies an annotation from a manifest, and would restore it after a manual removal.
pub fn applied_by<'c>(cluster: &'c GarageCluster, key: &str) -> Option<&'c str> {
    let field = format!("f:{key}");
    let has = |entry: &ManagedFieldsEntry| {
        let fields = entry.fields_v1.as_ref().map(|fields| &fields.0["f:metadata"]["f:annotations"]);
        entry.operation.as_deref() == Some("Apply") && fields.is_some_and(|of| of.get(&field).is_some())
    };
    let entries = cluster.metadata.managed_fields.iter().flatten();
    entries
        .filter(|entry| has(entry))
        .filter_map(|entry| entry.manager.as_deref())
        .find(|name| ![FIELD_MANAGER, HAND_FIELD_MANAGER].contains(name) && !is_taken_over_by_flux(name))
}

/// The field manager of a tool that keeps the spec as a manifest has it. Helm and Argo CD may write without server-side apply.
pub fn manages_spec(cluster: &GarageCluster) -> Option<&str> {
    manifest_tool(cluster.metadata.managed_fields.as_deref()?, &["spec"])
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use holdfast_crds::names::annotation::cluster as key;
    use serde_json::json;

    use super::*;
    use crate::testing::fixtures::objects::cluster;

    #[test]
    fn a_request_from_git_is_known_by_who_applies_it() {
        let by = |manager: &str, operation: &str| {
            let mut held = cluster(&json!({key::OUT_OF_SERVICE: "fast/kn-2"}), &json!({}));
            let field = format!("f:{}", key::OUT_OF_SERVICE);
            held.metadata.managed_fields = serde_json::from_value(json!([
                {"manager": "helm", "operation": "Apply", "fieldsV1": {"f:spec": {}}},
                {"manager": manager, "operation": operation, "fieldsV1": {"f:metadata": {"f:annotations": {field: {}}}}},
            ]))
            .unwrap();
            applied_by(&held, key::OUT_OF_SERVICE).map(str::to_owned)
        };
        for git in ["kustomize-controller", "argocd-controller"] {
            assert_eq!(by(git, "Apply").as_deref(), Some(git));
        }
        for writer in ["holdfast", "garage-holdfast", "kubectl"] {
            assert_eq!(by(writer, "Apply"), None, "{writer}");
        }
        assert_eq!(by("Mozilla", "Update"), None);
    }
}
