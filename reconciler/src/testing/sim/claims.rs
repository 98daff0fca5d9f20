//! Members on claims in the [`World`]: the StatefulSet controller, and a binder with one local disk on each Node.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc)]

use serde_json::{Value, json};

use super::pools::World;
#[cfg(test)]
use super::pools::cluster;
use crate::act::Kind;

/// The storage class for which volumes exist.
pub(crate) const CLASS: &str = "local";
/// The annotation of a claim whose volume is never expanded.
pub(crate) const NO_RESIZER: &str = "example.org/no-resizer";

/// A site with a default group of three.
#[cfg(test)]
pub(crate) fn cluster_on_claims() -> Value {
    let mut cluster = cluster();
    cluster["spec"]["storage"] = json!({
        "replicas": 3,
        "metadata": { "size": "1Gi", "storageClassName": CLASS },
        "data": { "size": "5Gi", "storageClassName": CLASS },
    });
    cluster
}

impl World {
    /// A site on claims with these Nodes, before its first reconcile.
    #[cfg(test)]
    pub(crate) fn on_claims(nodes: &[&str]) -> Self {
        Self::with(cluster_on_claims(), nodes)
    }

    /// A site of three members that needs nothing more.
    #[cfg(test)]
    pub(crate) fn settled(on_claims: bool) -> Self {
        let mut world =
            Self::with(if on_claims { cluster_on_claims() } else { cluster() }, &["kn-1", "kn-2", "kn-3"]);
        world.settle();
        world
    }

    /// Deletes an object, as a user would.
    pub(crate) fn remove(&mut self, kind: Kind, name: &str) {
        self.objects.retain(|target, _| target.kind != kind || target.name != name);
    }

    /// What Kubernetes does next for StatefulSets and their claims; whether it did anything.
    pub(super) fn stateful_set_controllers(&mut self) -> bool {
        let before = (self.version, self.objects.len());
        for set in self.of(Kind::StatefulSet).into_iter().cloned().collect::<Vec<_>>() {
            let pod = format!("{}-0", set["metadata"]["name"].as_str().unwrap());
            if set["spec"]["replicas"] == 0 {
                let policy = &set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"];
                assert_ne!(policy, "Delete", "Kubernetes would delete the claims of {pod}");
                self.remove(Kind::Pod, &pod);
            } else if self.get(Kind::Pod, &pod).is_none() {
                self.create_pod(&set, &pod);
            } else {
                self.schedule(&pod);
            }
        }
        for pod in self.of(Kind::Pod).into_iter().cloned().collect::<Vec<_>>() {
            let owner = &pod["metadata"]["ownerReferences"][0];
            let is_there = |set: &&Value| set["metadata"]["uid"] == owner["uid"];
            if owner["kind"] == "StatefulSet" && !self.of(Kind::StatefulSet).iter().any(is_there) {
                self.remove(Kind::Pod, pod["metadata"]["name"].as_str().unwrap());
            }
        }
        self.grant_sizes();
        before != (self.version, self.objects.len())
    }

    /// Gives each bound claim the size that it asks for, unless it has the annotation [`NO_RESIZER`].
    fn grant_sizes(&mut self) {
        for claim in self.of(Kind::PersistentVolumeClaim).into_iter().cloned().collect::<Vec<_>>() {
            let asked = &claim["spec"]["resources"]["requests"]["storage"];
            let size = |quantity: &Value| quantity.as_str().and_then(holdfast_crds::text::units::amount);
            if claim["spec"]["volumeName"].is_string()
                && claim["metadata"]["annotations"][NO_RESIZER].is_null()
                && size(&claim["status"]["capacity"]["storage"]) < size(asked)
            {
                self.edit(
                    Kind::PersistentVolumeClaim,
                    claim["metadata"]["name"].as_str().unwrap(),
                    |claim| {
                        claim["status"]["capacity"]["storage"] = asked.clone();
                    },
                );
            }
        }
    }

    fn create_pod(&mut self, set: &Value, name: &str) {
        let template = &set["spec"]["template"];
        let mut spec = template["spec"].clone();
        for claim in set["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten() {
            let volume = claim["metadata"]["name"].as_str().unwrap();
            let claim_name = format!("{volume}-{name}");
            if self.get(Kind::PersistentVolumeClaim, &claim_name).is_none() {
                let mut claim = claim.clone();
                claim["metadata"]["name"] = claim_name.clone().into();
                claim["metadata"]["namespace"] = set["metadata"]["namespace"].clone();
                claim["metadata"]["uid"] = format!("PersistentVolumeClaim-{claim_name}").into();
                self.put(
                    Kind::PersistentVolumeClaim,
                    crate::act::Object::new(Kind::PersistentVolumeClaim, claim).value,
                );
            }
            let volume = json!({ "name": volume, "persistentVolumeClaim": { "claimName": claim_name } });
            spec["volumes"].as_array_mut().unwrap().push(volume);
        }
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {
                "name": name, "namespace": set["metadata"]["namespace"], "uid": format!("pod-{}", self.version),
                "labels": template["metadata"]["labels"],
                "annotations": template["metadata"]["annotations"],
                "ownerReferences": [{ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": set["metadata"]["name"],
                    "uid": set["metadata"]["uid"], "controller": true }],
            },
            "spec": spec,
            "status": { "phase": "Pending" },
        });
        self.put(Kind::Pod, pod);
    }

    /// A volume has the name of its Node. A member whose name ends in `-N` finds its volumes on the Node of that index, and a
    /// successor on the fourth.
    fn schedule(&mut self, name: &str) {
        let pod = self.get(Kind::Pod, name).unwrap();
        let volumes = pod["spec"]["volumes"].as_array().unwrap().iter();
        let names = volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
        let claims: Option<Vec<Value>> =
            names.map(|it| self.get(Kind::PersistentVolumeClaim, it).cloned()).collect();
        let Some(claims) = claims.filter(|_| pod["spec"]["nodeName"].is_null()) else { return };
        let ordinal = name.rsplit('-').nth(1).and_then(|ordinal| ordinal.parse::<usize>().ok());
        let ordinal = ordinal.or(name.ends_with("-cycle-0").then_some(3));
        let bound = claims.iter().find_map(|claim| claim["spec"]["volumeName"].as_str());
        let node = bound.or_else(|| self.disks.keys().nth(ordinal?).map(String::as_str)).map(str::to_owned);
        let Some(node) = node.filter(|_| claims.iter().all(|it| it["spec"]["storageClassName"] == CLASS))
        else {
            return;
        };
        for claim in claims.iter().filter(|claim| claim["spec"]["volumeName"].is_null()) {
            let name = claim["metadata"]["name"].as_str().unwrap();
            self.edit(Kind::PersistentVolumeClaim, name, |claim| claim["spec"]["volumeName"] = json!(node));
        }
        self.edit(Kind::Pod, name, |pod| pod["spec"]["nodeName"] = json!(node));
    }
}
