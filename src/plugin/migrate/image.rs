//! Whether the storage Nodes can get the operator's image, which every new Garage Pod runs first (N102). Pure.

use std::collections::BTreeMap;

use holdfast_crds::names::label;
use serde_json::{Value, json};

use super::checks::Findings;
use super::inventory::{Inventory, containers, items, name, namespace, text};
use super::steps::{Tools, word};

const PULL_FAILURES: [&str; 4] =
    ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"];
const REMEDY: &str =
    "set spec.imagePullSecrets of the GarageCluster, or the chart value members.postponeLifecycle=false";

/// The image of the init container, and the Deployment that asks for it.
fn init_image(inventory: &Inventory) -> Option<(&str, &Value)> {
    inventory.ours.iter().find_map(|deployment| {
        let mut variables = containers(deployment).flat_map(|it| items(&it["env"]));
        let image = variables.find(|it| it["name"] == "HOLDFAST_IMAGE")?["value"].as_str()?;
        Some((image, deployment))
    })
}

/// The states of a Pod's init containers that use an image.
fn states<'a>(pod: &'a Value, image: &'a str) -> impl Iterator<Item = &'a Value> {
    let uses_it = move |status: &&Value| {
        items(&pod["spec"]["initContainers"]).any(|it| it["name"] == status["name"] && it["image"] == image)
    };
    items(&pod["status"]["initContainerStatuses"]).filter(uses_it).map(|status| &status["state"])
}

fn node_of(pod: &Value) -> &str {
    text(&pod["spec"]["nodeName"])
}

/// A Node lists an image with its registry, and by tag or by digest. It lists only its largest images.
fn is_listed(machine: &Value, image: &str) -> bool {
    let end = image.split_once('@').map_or_else(|| format!("/{image}"), |(_, digest)| format!("@{digest}"));
    let mut names = items(&machine["status"]["images"]).flat_map(|it| items(&it["names"])).map(text);
    names.any(|listed| listed == image || listed.ends_with(&end))
}

/// One member on each Node that is not known to have the image.
fn in_doubt<'a>(inventory: &'a Inventory, cluster: &'a Value, image: &str) -> BTreeMap<&'a str, &'a Value> {
    let has_image = |pod: &Value| {
        states(pod, image).any(|state| state["terminated"].is_object())
            || inventory.machines.iter().any(|it| name(it) == node_of(pod) && is_listed(it, image))
    };
    let members = inventory.members(cluster).filter(|pod| !node_of(pod).is_empty() && !has_image(pod));
    members.map(|pod| (node_of(pod), pod)).collect()
}

/// The pull secrets of a member's next Pod. Those of its ServiceAccount show only in the current Pod.
fn pull_secrets<'a>(cluster: &'a Value, pod: &'a Value) -> Vec<&'a Value> {
    let mut secrets: Vec<&Value> = items(&cluster["spec"]["imagePullSecrets"]).collect();
    for secret in items(&pod["spec"]["imagePullSecrets"]) {
        if !secrets.contains(&secret) {
            secrets.push(secret);
        }
    }
    secrets
}

pub(crate) fn check(inventory: &Inventory, cluster: &Value, site: &str, found: &mut Findings) {
    let Some((image, operator)) = init_image(inventory) else { return };
    for pod in inventory.members(cluster) {
        let mut reasons = states(pod, image).map(|state| text(&state["waiting"]["reason"]));
        if let Some(reason) = reasons.find(|reason| PULL_FAILURES.contains(reason)) {
            found.decisions.push(format!(
                "{site}: Node {} cannot pull {image} ({reason}), so Pod {} does not start; {REMEDY}, and then delete the Pod",
                node_of(pod),
                name(pod)
            ));
        }
    }
    let members = in_doubt(inventory, cluster, image);
    if members.is_empty() {
        return;
    }
    let own_secret = items(&operator["spec"]["template"]["spec"]["imagePullSecrets"]).next();
    let lacks_secret = members.values().any(|pod| pull_secrets(cluster, pod).is_empty());
    let hint = own_secret.filter(|_| lacks_secret).map_or_else(String::new, |secret| {
        format!(
            " The operator pulls it with Secret {}, but the members have no pull secret.",
            text(&secret["name"])
        )
    });
    found.warnings.push(format!(
        "{site}: these Nodes are not known to have the image of the init container: {}. A restarted member stays down if its Node \
         cannot pull {image}.{hint} If a pull fails, {REMEDY}",
        members.into_keys().collect::<Vec<_>>().join(", ")
    ));
}

/// Commands that pull the image as the members would, on each Node that is in doubt.
pub(crate) fn trials(inventory: &Inventory, cluster: &Value, tools: &Tools) -> Vec<String> {
    let Some((image, _)) = init_image(inventory) else { return Vec::new() };
    let pod_name = format!("{}-pull", label::APP_NAME_HOLDFAST);
    let trial = |(node, pod): (&str, &Value)| {
        // It satisfies the restricted Pod Security level.
        let container = json!({
            "name": pod_name, "image": image, "imagePullPolicy": "IfNotPresent", "args": ["--version"],
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "runAsNonRoot": true,
                "seccompProfile": {"type": "RuntimeDefault"}},
        });
        let spec = json!({"spec": {
            "imagePullSecrets": pull_secrets(cluster, pod), "nodeName": node, "tolerations": [{"operator": "Exists"}],
            "containers": [container],
        }});
        format!(
            "{} run {pod_name} --image {} --restart=Never --rm --attach --pod-running-timeout=3m --overrides {}",
            tools.kubectl_in(namespace(cluster)),
            word(image),
            word(&spec.to_string())
        )
    };
    in_doubt(inventory, cluster, image).into_iter().map(trial).collect()
}
