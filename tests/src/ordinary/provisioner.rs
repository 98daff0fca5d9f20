//! A provisioner of local volumes that really erases them, as local-path-provisioner does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::invariants::{Invariant, Recorder};
use crate::bed::Bed;
use crate::error::{Doing as _, Error, Result};

const NAME: &str = "bed.example.org/local-path";
/// A larger request is a typo that no disk can satisfy.
const LARGEST_GIB: u64 = 100;
/// The size of each file system. A tmpfs takes only the memory that it uses, so an expansion needs no work.
const DISK: u64 = 20 << 30;

/// A provisioned volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Volume {
    pub(super) node: String,
    pub(super) path: String,
    /// The claim that it was created for.
    pub(super) claim: String,
}

#[derive(Default)]
struct Volumes {
    all: BTreeMap<String, Volume>,
    /// The volumes whose erasure the administrator has asked for or brought about.
    given_up: BTreeSet<String>,
}

/// Serves the StorageClass that is named after a namespace.
pub(super) struct Provisioner {
    bed: Arc<Bed>,
    recorder: Arc<Recorder>,
    namespace: String,
    names_paths: bool,
    volumes: Mutex<Volumes>,
}

fn gibibytes(quantity: &Value) -> Option<u64> {
    quantity.as_str()?.strip_suffix("Gi")?.parse().ok().filter(|size| *size <= LARGEST_GIB)
}

impl Provisioner {
    pub(super) fn new(bed: Arc<Bed>, recorder: Arc<Recorder>, namespace: &str, names_paths: bool) -> Self {
        Self { bed, recorder, namespace: namespace.to_owned(), names_paths, volumes: Mutex::default() }
    }

    pub(super) fn class(&self) -> Value {
        json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": self.namespace},
            "provisioner": NAME, "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": true,
        })
    }

    fn lock(&self) -> MutexGuard<'_, Volumes> {
        self.volumes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The volumes that are not erased, by name.
    pub(super) fn volumes(&self) -> BTreeMap<String, Volume> {
        self.lock().all.clone()
    }

    /// The erasure of these volumes is no fault from now on.
    pub(super) fn give_up(&self, volumes: impl IntoIterator<Item = String>) {
        self.lock().given_up.extend(volumes);
    }

    /// Their erasure is a fault again.
    pub(super) fn keep(&self, volumes: &[String]) {
        self.lock().given_up.retain(|volume| !volumes.contains(volume));
    }

    pub(super) async fn serve(self: Arc<Self>) {
        loop {
            // A conflict or a deleted object ends a reconcile, and the next one sees the new state.
            if let Err(error) = self.reconcile().await {
                self.recorder.note(&format!("# the provisioner retries: {error}"));
            }
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
    }

    async fn reconcile(&self) -> Result<()> {
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.bed.client.clone(), &self.namespace);
        let listed = claims.list(&ListParams::default()).await.doing(|| "listing claims")?;
        let api: Api<PersistentVolume> = Api::all(self.bed.client.clone());
        let ours = ListParams::default().labels(&format!("bed/site={}", self.namespace));
        let volumes = api.list(&ours).await.doing(|| "listing volumes")?.items;
        for volume in &volumes {
            let (name, volume) = (volume.name_any(), json!(volume));
            if volume["status"]["phase"] == "Released"
                && volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
            {
                self.erase(&name, &volumes)?;
                api.delete(&name, &DeleteParams::default()).await.doing(|| format!("deleting {name}"))?;
            }
        }
        // A claim that replaces a deleted one can get the same directory, so the earlier request is served first.
        for claim in listed {
            self.serve_claim(&claims, &json!(claim)).await?;
        }
        Ok(())
    }

    async fn serve_claim(&self, claims: &Api<PersistentVolumeClaim>, claim: &Value) -> Result<()> {
        let (metadata, spec) = (&claim["metadata"], &claim["spec"]);
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let (Some(name), Some(uid)) = (text(&metadata["name"]), text(&metadata["uid"])) else {
            return Ok(());
        };
        let request = &spec["resources"]["requests"]["storage"];
        let Some(size) = gibibytes(request).filter(|_| spec["storageClassName"] == *self.namespace) else {
            return Ok(());
        };
        let capacity = json!({"capacity": {"storage": request}});
        if let Some(volume) = text(&spec["volumeName"]) {
            if gibibytes(&claim["status"]["capacity"]["storage"]).is_some_and(|has| has < size) {
                let volumes: Api<PersistentVolume> = Api::all(self.bed.client.clone());
                let (params, doing) = (PatchParams::default(), || format!("expanding {name}"));
                volumes
                    .patch(&volume, &params, &Patch::Merge(json!({"spec": capacity})))
                    .await
                    .doing(doing)?;
                claims
                    .patch_status(&name, &params, &Patch::Merge(json!({"status": capacity})))
                    .await
                    .doing(doing)?;
            }
            return Ok(());
        }
        let Some(node) = text(&metadata["annotations"]["volume.kubernetes.io/selected-node"]) else {
            return Ok(());
        };
        let volume = format!("pvc-{uid}");
        if self.lock().all.contains_key(&volume) || !self.bed.agent(&node)?.is_online() {
            return Ok(());
        }
        let path = format!("/srv/{}/{}", self.namespace, if self.names_paths { &name } else { &volume });
        if !self.bed.disks.path(&node, &path).exists() {
            self.bed.disks.mount(&node, &path, DISK)?;
        }
        let on_node = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]});
        let object = json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": volume, "labels": {"bed/site": self.namespace}, "annotations": {"pv.kubernetes.io/provisioned-by": NAME}},
            "spec": {
                "storageClassName": self.namespace, "capacity": {"storage": request}, "accessModes": ["ReadWriteOnce"],
                "persistentVolumeReclaimPolicy": "Delete", "local": {"path": path},
                "claimRef": {"namespace": self.namespace, "name": name, "uid": uid},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}},
            },
        });
        self.bed.apply(&object.to_string()).await?;
        self.lock().all.insert(volume, Volume { node, path, claim: name });
        Ok(())
    }

    fn erase(&self, name: &str, objects: &[PersistentVolume]) -> Result<()> {
        let mut volumes = self.lock();
        let Some(volume) = volumes.all.remove(name) else { return Ok(()) };
        self.recorder.note(&format!("# the provisioner erases {name}, the volume of {}", volume.claim));
        // The scheduler can ask for a volume just before the claim binds to a reserved one. Such a spare was never used.
        let directory = self.bed.disks.path(&volume.node, &volume.path);
        let is_used = std::fs::read_dir(directory).doing(|| format!("reading {name}"))?.next().is_some();
        if is_used && !volumes.given_up.contains(name) {
            self.recorder.fail(
                Invariant::Data,
                format!("the volume of claim {} was erased, and nobody asked for that", volume.claim),
            );
        }
        let shares_the_path = |object: &&PersistentVolume| {
            let other = volumes.all.get(&object.name_any());
            json!(object.status)["phase"] == "Bound"
                && other.is_some_and(|other| (&other.node, &other.path) == (&volume.node, &volume.path))
        };
        if let Some(used) =
            objects.iter().find(shares_the_path).filter(|used| !volumes.given_up.contains(&used.name_any()))
        {
            self.recorder.fail(
                Invariant::Safe,
                format!(
                    "{name} could be deleted, but {} is bound and has the same directory",
                    used.name_any()
                ),
            );
        }
        self.bed
            .disks
            .wipe(&volume.node, &volume.path)
            .map_err(|error| Error::other(format!("erasing {name}: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_that_no_disk_has_is_not_granted() {
        assert_eq!(["6Gi", "500Gi", "5Ti"].map(|size| gibibytes(&json!(size))), [Some(6), None, None]);
    }
}
