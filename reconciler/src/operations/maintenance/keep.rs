//! Protects a request that was set manually on an object that Flux applies. On each reconciliation, Flux takes over the
//! fields of certain field managers, including kubectl's, and then removes those that are not in its manifest.

use std::collections::BTreeMap;

use holdfast_crds::operations::requests::RequestKind;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::validate::{ClusterView, takes_back};
use kube::ResourceExt as _;
use serde_json::Value;

use crate::act::{Action, FIELD_MANAGER, Kind, Target};

/// H18: makes the operator a second owner of the requests that Flux would remove; `None` if there are none. A request from Git is
/// not changed, so that removing it there ends it.
pub(crate) fn keep(cluster: &GarageCluster, stored: &Value) -> Option<Action> {
    let spent = cluster.status.as_ref().and_then(|status| status.spent_requests.clone()).unwrap_or_default();
    let protected = RequestKind::all().filter(|kind| kind.spec().protect_from_flux);
    let value_of = |kind: RequestKind| cluster.annotation(kind.key());
    let mut in_effect =
        protected.clone().filter(|kind| kind.in_effect(&value_of, &spent).is_some()).peekable();
    in_effect.peek()?;
    let stored = stored.to_string();
    let view = ClusterView::from_json("the GarageCluster", &stored).ok()?;
    let is_lost = |key| takes_back(&view, key).is_some();
    if !in_effect.any(|kind| is_lost(kind.key())) {
        return None;
    }
    // An apply gives up each field that it omits, and the API server removes a field without another owner.
    let kept = protected.map(RequestKind::key).filter(|key| is_lost(key) || is_ours(cluster, key));
    Some(Action::KeepAnnotations {
        target: Target::namespaced(Kind::GarageCluster, &cluster.namespace()?, &cluster.name_any()),
        uid: cluster.uid()?,
        resource_version: cluster.resource_version()?,
        annotations: kept
            .filter_map(|key| Some((key.to_owned(), cluster.annotation(key)?.to_owned())))
            .collect::<BTreeMap<_, _>>(),
    })
}

/// Whether an earlier apply of this product has the annotation.
fn is_ours(cluster: &GarageCluster, key: &str) -> bool {
    let field = format!("f:{key}");
    let ours =
        cluster.managed_fields().iter().filter(|entry| entry.manager.as_deref() == Some(FIELD_MANAGER));
    ours.filter_map(|entry| entry.fields_v1.as_ref())
        .any(|fields| !fields.0["f:metadata"]["f:annotations"][&field].is_null())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use holdfast_crds::names::annotation::cluster::{
        ACKNOWLEDGE_UNVERIFIED, OUT_OF_SERVICE, REPLACE_IDENTITY,
    };
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    const GIT: &str = "kustomize-controller";

    /// A cluster that `applied_by` applies, with these annotations and who owns them.
    fn cluster(applied_by: &str, requests: &[(&str, &str, &[&str])], status: &Value) -> Value {
        let entry = |manager: &str, operation: &str, fields: Value| json!({"manager": manager, "operation": operation, "fieldsType": "FieldsV1", "fieldsV1": fields});
        let mut entries = vec![entry(applied_by, "Apply", json!({"f:spec": {}}))];
        for (key, _, owners) in requests {
            let field = json!({"f:metadata": {"f:annotations": {(format!("f:{key}")): {}}}});
            entries.extend(owners.iter().map(|owner| entry(owner, "Update", field.clone())));
        }
        let annotations: BTreeMap<_, _> = requests.iter().map(|(key, value, _)| (*key, *value)).collect();
        json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "spec": {}, "status": status,
            "metadata": {"name": "site-a", "namespace": "objects", "uid": "u", "resourceVersion": "7",
                "managedFields": entries, "annotations": annotations},
        })
    }

    /// The requests that are kept, and nothing else of the object.
    fn kept(stored: &Value) -> Vec<&'static str> {
        let Some(action) = keep(&serde_json::from_value(stored.clone()).unwrap(), stored) else {
            return Vec::new();
        };
        let Action::KeepAnnotations { uid, resource_version, annotations, .. } = action else {
            panic!("{action:?}")
        };
        assert_eq!((&*uid, &*resource_version), ("u", "7"), "what was removed meanwhile must not come back");
        for (key, value) in &annotations {
            assert_eq!(stored["metadata"]["annotations"][key], **value);
        }
        [OUT_OF_SERVICE, ACKNOWLEDGE_UNVERIFIED, REPLACE_IDENTITY]
            .into_iter()
            .filter(|key| annotations.contains_key(*key))
            .collect()
    }

    #[rstest]
    #[case::plain_kubectl(GIT, &["kubectl-annotate"], true)]
    #[case::an_older_plugin(GIT, &["kubectl-holdfast"], true)]
    #[case::by_two_of_them(GIT, &["kubectl-edit", "kubectl-annotate"], true)]
    #[case::the_plugin(GIT, &["holdfast"], false)]
    #[case::git_has_it_too(GIT, &["kubectl-annotate", GIT], false)]
    #[case::kept_already(GIT, &["kubectl-annotate", FIELD_MANAGER], false)]
    #[case::not_applied_by_flux("argocd-controller", &["kubectl-annotate"], false)]
    fn a_request_that_flux_would_remove_gets_a_second_owner(
        #[case] applied_by: &str,
        #[case] owners: &[&str],
        #[case] lost: bool,
    ) {
        for (key, value) in [(OUT_OF_SERVICE, "fast/kn-3"), (REPLACE_IDENTITY, "fast/kn-3/id")] {
            let stored = cluster(applied_by, &[(key, value, owners)], &json!({}));
            assert_eq!(kept(&stored), if lost { vec![key] } else { Vec::new() });
        }
    }

    #[test]
    fn an_acknowledgement_is_kept_with_its_hold() {
        let both = [
            (OUT_OF_SERVICE, "fast/kn-3", &["holdfast"][..]),
            (ACKNOWLEDGE_UNVERIFIED, "id", &["kubectl-annotate"]),
        ];
        assert_eq!(kept(&cluster(GIT, &both, &json!({}))), [ACKNOWLEDGE_UNVERIFIED]);
        assert!(kept(&cluster(GIT, &both[1..], &json!({}))).is_empty());
    }

    #[test]
    fn what_is_spent_is_flux_to_tidy_up() {
        let spent = json!({"spentRequests": {"outOfService": "fast/kn-3"}});
        let stored = cluster(GIT, &[(OUT_OF_SERVICE, "fast/kn-3", &["kubectl-annotate"])], &spent);
        assert!(kept(&stored).is_empty());
    }

    #[test]
    fn what_was_kept_before_stays_when_another_request_is_kept() {
        let done = (REPLACE_IDENTITY, "fast/kn-1/id", &[FIELD_MANAGER][..]);
        let stored = cluster(GIT, &[(OUT_OF_SERVICE, "fast/kn-3", &["kubectl-annotate"]), done], &json!({}));
        assert_eq!(kept(&stored), [OUT_OF_SERVICE, REPLACE_IDENTITY]);
        let in_git = (REPLACE_IDENTITY, "fast/kn-1/id", &[GIT][..]);
        let stored =
            cluster(GIT, &[(OUT_OF_SERVICE, "fast/kn-3", &["kubectl-annotate"]), in_git], &json!({}));
        assert_eq!(kept(&stored), [OUT_OF_SERVICE]);
    }
}
