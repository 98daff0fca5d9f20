//! N18: the Pod that stands in for a member of a pool in a drain, which leaves the Pods of a DaemonSet alone. Pure.
//!
//! It belongs to the member's Pod, and does nothing. The budgets of `eviction` count it in place of the member.

use holdfast_crds::names::{ClusterId, h16, label};
use k8s_openapi::api::core::v1::{Node, Pod, Taint};
use kube::{Resource as _, ResourceExt as _};
use serde_json::{Value, json};

use crate::act::{Action, Kind, Object, Target};
use crate::observe::KubernetesView;
use crate::site::{Input, pods};

/// The subcommand of this program that a guard runs.
const COMMAND: &str = "guard-drains";
/// The taints with which Kubernetes, the Cluster Autoscaler and Karpenter begin a drain.
const DRAIN_TAINTS: [&str; 3] =
    ["node.kubernetes.io/unschedulable", "ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"];

/// What stands in for one member.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Standing<'a> {
    Runs(&'a Pod),
    /// The guard is about to run. It has a Pod once that is created.
    Starts(Option<&'a Pod>),
    /// The guard was evicted, and the member may go down at any time.
    Drained,
    /// Why no guard can run. A drain of this Node does not wait, and no other waits for this guard.
    Unguarded(String),
}

/// The guards of a site.
#[derive(Debug, Default)]
pub(super) struct Guards<'a> {
    /// The Pod of each member of a pool that runs.
    pub(super) members: Vec<(&'a Pod, Standing<'a>)>,
    pub(super) creations: Vec<Action>,
    pub(super) deletions: Vec<Action>,
}

fn prefix(cluster: &ClusterId) -> String {
    format!("{}-drain-guard-", cluster.name)
}

/// Whether a key of [`crate::site::Memory::refused`] names a guard.
pub(super) fn is_target(cluster: &ClusterId, target: &str) -> bool {
    target.starts_with(&Target::namespaced(Kind::Pod, &cluster.namespace, &prefix(cluster)).to_string())
}

/// Deletes every guard.
pub(super) fn delete_all(view: &KubernetesView) -> impl Iterator<Item = Action> {
    view.drain_guards.values().filter(|pod| is_live(pod)).map(|pod| pods::delete(pod))
}

/// A member that does not run gets no guard, so that its Node can be drained. `lacks_pod`: a member with a role has no Pod.
pub(super) fn read<'a>(cluster: &ClusterId, input: &Input<'a>, lacks_pod: bool) -> Guards<'a> {
    let view = &input.observation.kubernetes;
    let is_room_needed = lacks_pod && view.refused_pods.values().any(|why| why.contains("exceeded quota"));
    let (mut guards, mut kept) = (Guards::default(), Vec::new());
    for member in view.pods.iter().filter(|pod| pods::is_pool_pod(pod) && pods::is_ready(pod)) {
        let Some(node) = pods::node_name(member).and_then(|name| view.nodes.get(name)) else { continue };
        let name = prefix(cluster) + &h16(&member.uid().unwrap_or_default());
        let image = input.settings.own_image.as_deref();
        // A guard gives its place in a quota to a member, unless its deletion would let a waiting drain pass.
        let may_stay = !is_room_needed || is_drained(node);
        let found = view.drain_guards.get(&name).filter(|pod| is_live(pod) && may_stay);
        let standing = match (found, image) {
            (Some(guard), _) if pods::is_ready(guard) => Standing::Runs(guard),
            _ if is_drained(node) => Standing::Drained,
            (Some(guard), _) => failure(guard).map_or(Standing::Starts(Some(guard)), Standing::Unguarded),
            (None, None) => Standing::Unguarded(
                "the chart value members.postponeLifecycle keeps the operator's image off the Node"
                    .to_owned(),
            ),
            (None, Some(_)) if is_room_needed => {
                Standing::Unguarded("a quota leaves no room for the Pod of another member".to_owned())
            }
            (None, Some(image)) => {
                let guard = render(cluster, &name, image, member, node);
                let refusal = input.memory.refused.get(&guard.target().to_string());
                guards.creations.push(Action::Create(guard));
                refusal.map_or(Standing::Starts(None), |why| {
                    let why = why.split_once("\" is forbidden: ").map_or(&**why, |(_, why)| why);
                    Standing::Unguarded(format!("the API server refuses it ({why:.200})"))
                })
            }
        };
        // An upgrade of the operator replaces only a guard that does not run.
        let is_outdated = |guard: &Pod| {
            matches!(standing, Standing::Unguarded(_))
                && guard.labels().get(label::APP_VERSION) != image.map(h16).as_ref()
        };
        if found.is_some_and(|guard| !has_ended(guard) && !is_outdated(guard)) {
            kept.push(name);
        }
        guards.members.push((member, standing));
    }
    let others = view.drain_guards.iter().filter(|(name, pod)| !kept.contains(name) && is_live(pod));
    guards.deletions = others.map(|(_, pod)| pods::delete(pod)).collect();
    guards
}

impl Guards<'_> {
    /// What an administrator who is about to drain a Node needs to know, as a remark.
    pub(super) fn remark(&self) -> Option<String> {
        self.members.iter().find_map(|(member, standing)| {
            let node = pods::node_name(member)?;
            match standing {
                Standing::Runs(_) | Standing::Starts(None) => None,
                Standing::Starts(Some(guard)) => {
                    Some(format!("; drains wait until Pod {} runs on Node {node}", guard.name_any()))
                }
                Standing::Drained => {
                    Some(format!("; Node {node} is drained, so a drain of another Node waits until you uncordon it"))
                }
                Standing::Unguarded(why) => Some(format!(
                    "; a drain of Node {node} does not wait for the site, because its guard Pod cannot run: {why}. Correct that, or set \
                     spec.storage.podDisruptionBudget.enabled to false"
                )),
            }
        })
    }
}

const fn is_live(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none()
}

/// As after a shutdown of its Node.
fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|it| it.phase.as_deref()), Some("Failed" | "Succeeded"))
}

fn taints(node: &Node) -> impl Iterator<Item = &Taint> {
    node.spec.iter().flat_map(|spec| spec.taints.iter().flatten())
}

fn is_drained(node: &Node) -> bool {
    node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true)
        || taints(node).any(|taint| DRAIN_TAINTS.contains(&taint.key.as_str()))
}

/// The lasting problem that keeps a guard from becoming Ready.
fn failure(guard: &Pod) -> Option<String> {
    if let Some(why) = pods::unschedulable(guard) {
        return Some(format!("it cannot be scheduled ({why:.200})"));
    }
    let status = guard.status.as_ref()?;
    let containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let mut reasons = containers.filter_map(|it| it.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    let reason = reasons.find(|it| !matches!(*it, "ContainerCreating" | "PodInitializing"))?;
    Some(format!("Pod {} has the status {reason}", guard.name_any()))
}

/// The scheduler places it, so that it cannot land on a Node whose drain has just begun. It has no label that a Service of the site selects.
fn render(cluster: &ClusterId, name: &str, image: &str, member: &Pod, node: &Node) -> Object {
    let of_member = member.spec.as_ref();
    let tolerations: Vec<Value> =
        taints(node).map(|it| json!({"key": it.key, "operator": "Exists"})).collect();
    let mut owner = json!(member.owner_ref(&()));
    // A drain refuses a Pod without a controller.
    owner["controller"] = true.into();
    let metadata = json!({
        "name": name,
        "namespace": cluster.namespace,
        "labels": {
            label::APP_NAME: "garage-drain-guard",
            label::APP_INSTANCE: cluster.name,
            label::DRAIN_GUARD: cluster.name,
            label::APP_VERSION: h16(image),
            "sidecar.istio.io/inject": "false",
        },
        "annotations": {"linkerd.io/inject": "disabled"},
        "ownerReferences": [owner],
    });
    let container = json!({
        "name": "guard",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "args": [COMMAND],
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"cpu": "100m", "memory": "64Mi"}},
        "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
    });
    let on_node =
        json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node.name_any()]}]});
    let spec = json!({
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [on_node]}}},
        "tolerations": tolerations,
        "containers": [container],
        // The drain of a dead Node would wait for its kubelet otherwise.
        "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "serviceAccountName": of_member.and_then(|it| it.service_account_name.as_ref()),
        "imagePullSecrets": of_member.and_then(|it| it.image_pull_secrets.as_ref()),
        "priorityClassName": of_member.and_then(|it| it.priority_class_name.as_ref()),
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
    });
    Object::new(Kind::Pod, json!({"metadata": metadata, "spec": spec}))
}
