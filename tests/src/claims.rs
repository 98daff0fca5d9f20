//! Sites on PersistentVolumeClaims, and the local volumes that they bind.

use serde_json::{Value, json};

use crate::bed::Bed;
use crate::error::{Error, Result};
use crate::site::{Member, Site, yaml};

/// The StorageClass of all local volumes.
pub const CLASS: &str = "local";
/// The set of volumes that [`Site::prepare`] gives each Node.
pub const FIRST: &str = "first";
/// The two volumes of a set, with their sizes in GiB. A claim binds the smallest volume that is large enough.
pub const VOLUMES: [(&str, u64); 2] = [("metadata", 1), ("data", 5)];

/// The directory of a volume (`metadata` or `data`) on its Node.
pub fn path(set: &str, volume: &str) -> String {
    format!("/srv/{set}/{volume}")
}

/// The mount points and sizes in bytes of a set of volumes.
pub fn disks(set: &str) -> Vec<(String, u64)> {
    VOLUMES.iter().map(|(volume, size)| (path(set, volume), size << 30)).collect()
}

/// The StorageClass, and the PersistentVolumes `NODE-SET-metadata` and `NODE-SET-data`.
pub fn manifest(node: &str, set: &str) -> Result<String> {
    manifest_of(node, set, CLASS, VOLUMES)
}

/// The same with the name of another StorageClass, and other sizes.
pub fn manifest_of(node: &str, set: &str, name: &str, volumes: [(&str, u64); 2]) -> Result<String> {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name},
        "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
        "allowVolumeExpansion": true,
    });
    let on_node =
        json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]});
    let [metadata, data] = volumes.map(|(volume, size)| {
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": format!("{node}-{set}-{volume}")},
            "spec": {
                "storageClassName": name,
                "capacity": {"storage": format!("{size}Gi")},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": path(set, volume)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}},
            },
        })
    });
    yaml(&[class, metadata, data])
}

/// Gives a Node of the simulated kubelet an empty set of volumes. The Node is added if it does not exist.
pub async fn add_volumes(bed: &Bed, node: &str, set: &str) -> Result<()> {
    add_volumes_of(bed, node, set, CLASS, VOLUMES).await
}

/// The same with another StorageClass and other sizes.
pub async fn add_volumes_of(
    bed: &Bed,
    node: &str,
    set: &str,
    class: &str,
    volumes: [(&str, u64); 2],
) -> Result<()> {
    for (volume, size) in volumes {
        bed.disks.mount(node, &path(set, volume), size << 30)?;
    }
    bed.add_node(node, &[]).await?;
    let _alone = bed.creating.lock().await;
    bed.apply(&manifest_of(node, set, class, volumes)?).await.map(drop)
}

/// Whether a disruption budget refuses to evict the member with this GarageNode now. Nothing is evicted.
pub async fn eviction_is_refused(bed: &Bed, site: &Site, member: &str) -> Result<bool> {
    let path = format!("/api/v1/namespaces/{}/pods/{member}-0/eviction", site.namespace);
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": format!("{member}-0")},
        "deleteOptions": {"dryRun": ["All"]}});
    match bed.kubectl_with(&["create", "--raw", &path, "-f", "-"], Some(&eviction.to_string())).await {
        Ok(_) => Ok(false),
        Err(error) if error.to_string().contains("disruption budget") => Ok(true),
        Err(error) => Err(error),
    }
}

/// The fields of `spec.storage` that ask for a default group on these volumes.
pub(crate) fn default_group(replicas: usize) -> Value {
    let mut storage = json!({"replicas": replicas});
    for (volume, size) in VOLUMES {
        storage[volume] = json!({"size": format!("{size}Gi"), "storageClassName": CLASS});
    }
    storage
}

impl Site {
    /// `site-a` in namespace `objects` with a default group of three and no pool. The scheduler decides which member gets
    /// which of the Nodes `kn-1` to `kn-3`.
    pub fn on_claims(garage: &str) -> Self {
        let claim_nodes = ["kn-1", "kn-2", "kn-3"].map(str::to_owned).to_vec();
        Self { pools: Vec::new(), claim_nodes, ..Self::new(garage) }
    }

    /// The name of the GarageNode of a member of the default group.
    pub fn garage_node(&self, ordinal: usize) -> String {
        format!("{}-storage-{ordinal}", self.name)
    }

    /// The running Pod of the member on claims with this GarageNode.
    pub async fn claim_member(&self, bed: &Bed, garage_node: &str) -> Result<Member> {
        let found =
            self.members(bed).await?.into_iter().find(|member| member.garage_node() == Some(garage_node));
        found.ok_or_else(|| Error::other(format!("no Pod of {garage_node} runs")))
    }
}

impl Member {
    /// The name of the GarageNode of a member on claims.
    pub fn garage_node(&self) -> Option<&str> {
        self.pod.strip_suffix("-0")
    }
}
