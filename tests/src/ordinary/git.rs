//! The manifests of a site, and how Flux would apply and prune them.

use serde_json::{Value, json};

use super::plan::{Shape, Trait};
use super::world::{POOL, SITE, World};
use crate::error::Result;
use crate::site::{Site, secret};

const APPLY: &str = "kubectl apply --server-side --force-conflicts --field-manager=kustomize-controller";
const GROUP: &str = "garage.rajsingh.info";
pub(super) const CLUSTER: &str = "GarageCluster";
pub(super) const NODE: &str = "GarageNode";
pub(super) const BUCKET: &str = "GarageBucket";
pub(super) const KEY: &str = "GarageKey";
pub(super) const GRANT: &str = "GarageReferenceGrant";

/// Objects in the order in which they are applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Manifests(pub(super) Vec<Value>);

/// Whether a commit stays, or is reverted at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    Meant,
    Mistake,
}

/// The namespace of an application: `photos` is beside the site, and `orders` needs a grant.
pub(super) fn namespace_of(site: &Site, app: &str) -> String {
    if app == "orders" { format!("{}-shop", site.namespace) } else { site.namespace.clone() }
}

fn object(kind: &str, namespace: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": format!("{GROUP}/v1beta1"), "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec})
}

fn volumes(site: &Site) -> Value {
    let volume = |size: &str| json!({"size": size, "storageClassName": site.namespace});
    json!({"metadata": volume("1Gi"), "data": volume("5Gi")})
}

/// A hand-written member.
pub(super) fn garage_node(site: &Site, name: &str) -> Value {
    let spec =
        json!({"clusterRef": {"name": SITE}, "zone": "rack-1", "capacity": "5Gi", "storage": volumes(site)});
    object(NODE, &site.namespace, name, &spec)
}

/// A claim for `existingClaim`.
pub(super) fn claim(site: &Site, name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "namespace": site.namespace},
        "spec": {"storageClassName": site.namespace, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Gi"}}},
    })
}

/// The grant with which a namespace lets a bucket move to another.
pub(super) fn consent(bucket: &str, from: &str, to: &str) -> Value {
    let spec = json!({"from": [{"kind": BUCKET, "namespace": to}], "to": [{"kind": BUCKET, "name": bucket, "handOver": true}]});
    object(GRANT, from, &format!("move-{bucket}-to-{to}-namespace"), &spec)
}

/// One Node for each member.
pub(super) fn anti_affinity() -> Value {
    let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {format!("{GROUP}/cluster"): SITE}}});
    json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})
}

fn cluster(site: &Site, shape: &Shape, members: usize) -> Value {
    let mut cluster = site.garage_cluster();
    cluster["spec"]["network"] = json!({"rpcPingTimeout": "2s", "rpcTimeout": "7s"});
    cluster["spec"]["replication"]["factor"] = members.min(3).into();
    let storage = &mut cluster["spec"]["storage"];
    let selector = json!({format!("bed/{}", site.namespace): ""});
    if shape.has(Trait::Pool) {
        storage["nodeLocalPools"][0]["name"] = json!(POOL);
        storage["nodeLocalPools"][0]["selector"]["matchLabels"] = selector;
        return cluster;
    }
    *storage = if shape.has(Trait::Group) { volumes(site) } else { json!({"layoutPolicy": "Manual"}) };
    storage["replicas"] = json!(if shape.has(Trait::Group) { members } else { 0 });
    storage["nodeSelector"] = selector;
    if !shape.has(Trait::Crowded) {
        storage["affinity"] = anti_affinity();
    }
    if shape.has(Trait::Budget) {
        storage["podDisruptionBudget"] = json!({"enabled": true, "minAvailable": (members - 1).max(1)});
    }
    if shape.has(Trait::DeleteClaims) {
        storage["pvcRetentionPolicy"] = json!({"whenDeleted": "Delete", "whenScaled": "Delete"});
    }
    if shape.has(Trait::Crowded) {
        cluster["spec"]["replication"]["allowSharedNodes"] = true.into();
    }
    cluster
}

impl Manifests {
    /// A site with two applications. `photos` has a derived key. `orders` has a retained bucket, and an imported key that
    /// may also read `photos`.
    pub(super) fn new(site: &Site, shape: &Shape, members: &[String]) -> Self {
        let (namespace, shop) = (site.namespace.as_str(), namespace_of(site, "orders"));
        let mut all: Vec<Value> = [namespace, &shop]
            .map(|name| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}))
            .into();
        all.push(secret(namespace, &site.secret(), json!({"admin-token": site.token})));
        let login =
            json!({"access-key-id": format!("GK{}", "5a".repeat(12)), "secret-access-key": "7c".repeat(32)});
        all.push(secret(&shop, "login", login));
        let from = [BUCKET, KEY].map(|kind| json!({"kind": kind, "namespace": shop}));
        all.push(object(
            GRANT,
            namespace,
            "shop",
            &json!({"from": from, "to": [{"kind": CLUSTER, "name": SITE}, {"kind": BUCKET}]}),
        ));
        all.push(cluster(site, shape, members.len()));
        all.extend(members.iter().filter(|_| shape.has(Trait::Written)).map(|name| garage_node(site, name)));
        let reference = json!({"name": SITE, "namespace": namespace});
        for app in ["photos", "orders"] {
            let mut bucket = json!({"clusterRef": reference, "globalAlias": app});
            let mut key = json!({
                "clusterRef": reference, "secretTemplate": {"name": format!("{app}-s3")},
                "bucketPermissions": [{"bucketRef": {"name": app}, "read": true, "write": true}],
            });
            if app == "orders" {
                bucket["deletionPolicy"] = json!("Retain");
                let shared = json!({"bucketRef": {"name": "photos", "namespace": namespace}, "read": true});
                key["bucketPermissions"] = json!([key["bucketPermissions"][0], shared]);
                key["importKey"] = json!({"secretRef": {"name": "login"}});
            }
            all.extend(
                [(BUCKET, bucket), (KEY, key)]
                    .map(|(kind, spec)| object(kind, &namespace_of(site, app), app, &spec)),
            );
        }
        Self(all)
    }

    /// The first object of a kind whose name begins with `prefix`. A rename keeps the beginning of a name.
    pub(super) fn get(&self, kind: &str, prefix: &str) -> Option<&Value> {
        self.0.iter().find(|object| is(object, kind, prefix))
    }

    /// Merges a patch into each such object.
    pub(super) fn merge(&mut self, kind: &str, prefix: &str, patch: &Value) {
        self.each(kind, prefix, |object| json_patch::merge(object, patch));
    }

    pub(super) fn merge_pool(&mut self, patch: &Value) {
        self.each(CLUSTER, SITE, |cluster| {
            json_patch::merge(&mut cluster["spec"]["storage"]["nodeLocalPools"][0], patch);
        });
    }

    pub(super) fn each(&mut self, kind: &str, prefix: &str, edit: impl FnMut(&mut Value)) {
        self.0.iter_mut().filter(|object| is(object, kind, prefix)).for_each(edit);
    }

    pub(super) fn remove(&mut self, kind: &str, prefix: &str) {
        self.0.retain(|object| !is(object, kind, prefix));
    }
}

fn is(object: &Value, kind: &str, prefix: &str) -> bool {
    object["kind"] == kind && name(object).starts_with(prefix)
}

pub(super) fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn is_same(one: &Value, other: &Value) -> bool {
    one["kind"] == other["kind"]
        && name(one) == name(other)
        && one["metadata"]["namespace"] == other["metadata"]["namespace"]
}

fn apply_line<'a>(objects: impl Iterator<Item = &'a Value>, flags: &str) -> Option<String> {
    let documents: Vec<String> = objects.map(Value::to_string).collect();
    (!documents.is_empty())
        .then(|| format!("{APPLY}{flags} -f - <<'EOF'\n---\n{}\nEOF", documents.join("\n---\n")))
}

impl World {
    /// Edits the manifests and applies the result. Returns false, and changes nothing, if admission refuses it.
    pub(super) async fn commit(
        &mut self,
        intent: Intent,
        edit: impl Fn(&mut Manifests) + Send,
    ) -> Result<bool> {
        self.commit_in_order(intent, false, edit).await
    }

    /// Flux applies first, and Argo CD can prune first.
    pub(super) async fn commit_in_order(
        &mut self,
        intent: Intent,
        prunes_first: bool,
        edit: impl Fn(&mut Manifests) + Send,
    ) -> Result<bool> {
        let mut next = self.applied.clone();
        edit(&mut next);
        let changed = || next.0.iter().filter(|object| !self.applied.0.contains(object));
        let (dry_run, apply) = (apply_line(changed(), " --dry-run=server"), apply_line(changed(), ""));
        if let Some(line) = dry_run
            && let Err(refusal) = self.bed.shell(&line).await
        {
            self.recorder.note(line.as_str());
            self.recorder.note_refusal(&refusal);
            return Ok(false);
        }
        if prunes_first {
            self.prune(&next).await?;
        }
        if let Some(line) = apply {
            // After its dry run, a refusal is a race that the next reconciliation of Flux ends.
            self.run(&line).await?;
        }
        if !prunes_first {
            self.prune(&next).await?;
        }
        self.applied = next;
        if intent == Intent::Meant {
            edit(&mut self.intended);
        }
        Ok(true)
    }

    async fn prune(&self, next: &Manifests) -> Result<()> {
        for object in self.applied.0.iter().filter(|object| !next.0.iter().any(|kept| is_same(kept, object)))
        {
            let (kind, namespace) =
                (object["kind"].as_str().unwrap_or_default(), &object["metadata"]["namespace"]);
            let namespace = namespace.as_str().unwrap_or_default();
            self.run(&format!(
                "kubectl -n {namespace} delete {kind} {} --ignore-not-found --wait=false",
                name(object)
            ))
            .await?;
        }
        Ok(())
    }

    /// Reverts every mistake in Git, and applies all manifests. Returns whether they were accepted.
    pub(super) async fn revert(&mut self) -> Result<bool> {
        let intended = self.intended.clone();
        self.prune(&intended).await?;
        self.applied = intended;
        self.reconcile().await
    }

    /// Applies all manifests again, as Flux does at each interval.
    pub(super) async fn reconcile(&self) -> Result<bool> {
        match apply_line(self.applied.0.iter(), "") {
            Some(line) => Ok(self.run(&line).await?.is_some()),
            None => Ok(true),
        }
    }

    /// Whether an object of the manifests is missing, because its deletion ended after the last apply.
    pub(super) async fn lacks_an_object(&self) -> bool {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": self.applied.0});
        self.bed.kubectl_with(&["get", "-o", "name", "-f", "-"], Some(&list.to_string())).await.is_err()
    }

    /// The value at a JSON pointer in the applied GarageCluster.
    pub(super) fn spec(&self, pointer: &str) -> &Value {
        let spec = self.applied.get(CLUSTER, SITE).and_then(|cluster| cluster["spec"].pointer(pointer));
        spec.unwrap_or(&Value::Null)
    }

    /// Commits a merge patch of the fields that all Pods of the site share.
    pub(super) async fn edit_pods(&mut self, intent: Intent, fields: Value) -> Result<bool> {
        if self.shape.has(Trait::Pool) {
            return self.commit(intent, |git| git.merge_pool(&json!({"podTemplate": fields}))).await;
        }
        self.edit(intent, json!({"storage": fields})).await
    }

    /// Commits a merge patch of the GarageCluster's spec.
    pub(super) async fn edit(&mut self, intent: Intent, spec: Value) -> Result<bool> {
        let patch = json!({"spec": spec});
        self.commit(intent, |manifests| manifests.merge(CLUSTER, SITE, &patch)).await
    }
}
