//! Explains why a member has no Pod (N41): its Node has a taint, or the API server rejects the DaemonSet's Pods.

use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Node, Taint};
use kube::ResourceExt as _;

use crate::site::members::scheduling::bears;

/// Taints that Kubernetes lets every Pod of a DaemonSet bear.
const BORNE: [&str; 6] = [
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/pid-pressure",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/unschedulable",
];

/// The cause and the next step, if known. `refused` has the API server's messages.
pub(crate) fn why(set: &DaemonSet, node: &Node, refused: Option<&str>) -> Option<String> {
    let pod = set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let tolerations = pod.and_then(|pod| pod.tolerations.as_deref()).unwrap_or_default();
    let taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    let untolerated =
        |taint: &&Taint| repels(taint) && !tolerations.iter().any(|toleration| bears(toleration, taint));
    if let Some(taint) = taints.filter(untolerated).min_by_key(|taint| &taint.key) {
        let value = taint.value.as_ref().map_or_default(|value| format!("={value}"));
        // Such a taint means that the machine is off or not set up yet, so nothing should run there.
        let next =
            if taint.key.starts_with("node.kubernetes.io/") || taint.key.starts_with("node.cloudprovider") {
                "remove the taint when the Node may run Pods again"
            } else {
                "add the taint to podTemplate.tolerations, or remove it"
            };
        return Some(format!(
            "Node {} has the taint {}{value}:{}, which the pool does not tolerate: {next}",
            node.name_any(),
            taint.key,
            taint.effect
        ));
    }
    let refused = refused?;
    let next = if refused.contains("violates PodSecurity") {
        format!(
            "; the pool's disks are HostPaths, so run: kubectl label namespace {} \
             pod-security.kubernetes.io/enforce=privileged --overwrite",
            set.namespace().unwrap_or_default()
        )
    } else if refused.contains("exceeded quota") {
        "; raise the quota, or lower podTemplate.resources".to_owned()
    } else {
        String::new()
    };
    Some(format!("the API server rejects it: {refused}{next}"))
}

/// Whether the Pod of a DaemonSet needs a toleration from the user for this taint.
pub(super) fn repels(taint: &Taint) -> bool {
    matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute") && !BORNE.contains(&taint.key.as_str())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn reported(tolerations: &Value, taints: &Value, refused: Option<&str>) -> Option<String> {
        let set = json!({"metadata": {"name": "s", "namespace": "objects"}, "spec": {"selector": {},
            "template": {"spec": {"containers": [], "tolerations": tolerations}}}});
        let node = json!({"metadata": {"name": "kn-3"}, "spec": {"taints": taints}});
        why(&serde_json::from_value(set).unwrap(), &serde_json::from_value(node).unwrap(), refused)
    }

    #[test]
    fn a_taint_that_the_pool_does_not_tolerate_is_named() {
        let taints = json!([{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"},
                            {"key": "soft", "effect": "PreferNoSchedule"},
                            {"key": "role", "value": "db", "effect": "NoSchedule"}]);
        let text = reported(&json!([]), &taints, None).unwrap();
        assert!(
            text.starts_with("Node kn-3 has the taint role=db:NoSchedule")
                && text.contains("podTemplate.tolerations"),
            "{text}"
        );
        for tolerated in [
            json!([{"operator": "Exists"}]),
            json!([{"key": "role", "operator": "Exists", "effect": "NoSchedule"}]),
            json!([{"key": "role", "value": "db"}]),
        ] {
            assert_eq!(reported(&tolerated, &taints, None), None, "{tolerated}");
        }
        for other in [
            json!([{"key": "role", "value": "web"}]),
            json!([{"key": "role", "operator": "Exists", "effect": "NoExecute"}]),
        ] {
            assert!(reported(&other, &taints, None).is_some(), "{other}");
        }
    }

    #[test]
    fn what_the_api_server_refuses_is_told_with_the_next_step() {
        let none = json!([]);
        let text = reported(&none, &none, Some("violates PodSecurity \"baseline:latest\": hostPath volumes"))
            .unwrap();
        assert!(
            text.ends_with(
                "kubectl label namespace objects pod-security.kubernetes.io/enforce=privileged --overwrite"
            ),
            "{text}"
        );
        let text = reported(&none, &none, Some("exceeded quota: small, requested: pods=1")).unwrap();
        assert!(text.contains("exceeded quota: small") && text.contains("raise the quota"), "{text}");
        assert_eq!(reported(&none, &none, None), None);
    }
}
