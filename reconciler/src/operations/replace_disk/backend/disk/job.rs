//! H21: the Pod that prepares the directories of a pool member.

use holdfast_crds::ids::{KubernetesNodeName, PoolName};
use holdfast_crds::names::{ClusterId, label};
use serde_json::{Value, json};

use super::work::Work;
use crate::operations::replace_disk::helper_pod::task::Task;
use crate::operations::replace_disk::helper_pod::{self, Helper};

/// Where the container sees the Node's root directory, to tell the system's file systems from a mounted disk.
const NODE_ROOT: &str = "/.node";
const HOSTNAME: &str = "kubernetes.io/hostname";

/// The spec of the Pod. Its Node may be tainted and cordoned. The directories have the same paths as on the Node.
///
/// The hold can end at any time after this is printed, so the Pod goes through the scheduler, which enforces a required
/// anti-affinity in both directions: it places this Pod only while Garage's is not on the Node, and Garage's only after this one has
/// ended.
pub(crate) fn spec(
    cluster: &ClusterId,
    (pool, node): (&PoolName, &KubernetesNodeName),
    work: &Work,
    helper: &Helper,
) -> Value {
    let mut mounts = vec![json!({"name": "node", "mountPath": NODE_ROOT, "readOnly": true})];
    let mut volumes = vec![json!({"name": "node", "hostPath": {"path": "/", "type": "Directory"}})];
    for (n, (directory, is_new)) in work.directories().enumerate() {
        let name = format!("disk-{n}");
        // A new file system has no subdirectories yet. Without a marker an empty directory starts no Garage.
        let kind = if is_new { "DirectoryOrCreate" } else { "Directory" };
        mounts.push(json!({"name": name, "mountPath": directory.path}));
        volumes.push(json!({"name": name, "hostPath": {"path": directory.path, "type": kind}}));
    }
    let held_node = json!({
        "matchFields": [{"key": "metadata.name", "operator": "In", "values": [node.as_str()]}],
        "matchExpressions": [
            {"key": cluster.activation_label(pool), "operator": "DoesNotExist"},
            // The scheduler ignores an anti-affinity on a Node that lacks its topology key.
            {"key": HOSTNAME, "operator": "Exists"},
        ],
    });
    let garage = json!({
        "topologyKey": HOSTNAME,
        "labelSelector": {"matchLabels": {label::CLUSTER: cluster.name, label::NODE_LOCAL_POOL: pool.as_str()}},
    });
    let mut spec = helper.as_root();
    spec["affinity"] = json!({
        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [held_node]}},
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [garage]},
    });
    spec["tolerations"] = json!([{"operator": "Exists"}]);
    spec["volumes"] = volumes.into();
    spec["containers"][0]["volumeMounts"] = mounts.into();
    helper_pod::assign(&mut spec, &Task::Prepare { node: NODE_ROOT.to_owned(), steps: work.steps() });
    spec
}
