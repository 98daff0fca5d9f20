//! The site that the tests share, and ways to inspect it without the operator.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::tools::chart;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Store;
use holdfast_tests::proxy::AdminProxy;
use holdfast_tests::site::{Member, Site, condition, yaml};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams};
use serde_json::{Value, json};

pub(crate) type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

pub(crate) const BUCKET: &str = "GarageBucket";
pub(crate) const KEY: &str = "GarageKey";
pub(crate) const CLUSTER: &str = "GarageCluster";
pub(crate) const GRANT: &str = "GarageReferenceGrant";
const WITHIN: Duration = Duration::from_secs(400);

pub(crate) struct World {
    pub bed: Arc<Bed>,
    pub site: Site,
    pub members: Vec<Member>,
}

/// Retries until `check` succeeds.
pub(crate) async fn eventually<T, F: Future<Output = Result<T>>>(
    what: &str,
    check: impl Fn() -> F,
) -> Result<T> {
    Ok(Deadline::new(WITHIN, Duration::from_millis(500)).retry(what, check).await?)
}

/// `namespace/name`, or a name in the site's namespace.
fn split(name: &str) -> (&str, &str) {
    name.split_once('/').unwrap_or(("objects", name))
}

/// An object of the site.
pub(crate) fn object(kind: &str, name: &str, mut spec: Value) -> Value {
    let (namespace, name) = split(name);
    if spec.get("clusterRef").is_none() && kind != GRANT {
        spec["clusterRef"] = json!({"name": "site-a", "namespace": "objects"});
    }
    json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec})
}

pub(crate) fn writer_of(bucket: &str) -> Value {
    json!({"bucketPermissions": [{"bucketRef": {"name": bucket}, "read": true, "write": true}]})
}

pub(crate) fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object["status"][field].as_str().unwrap_or_else(|| panic!("no status.{field}: {object}"))
}

/// Whether a request has failed only because a webhook was too slow.
pub(crate) fn is_undecided(error: &str) -> bool {
    error.contains("cannot be validated now") || error.contains("failed calling webhook")
}

/// The calls that change something.
pub(crate) fn changes(proxies: &[AdminProxy]) -> Vec<String> {
    let calls = proxies.iter().flat_map(AdminProxy::take_calls).filter(|call| call.method == "POST");
    calls.map(|call| call.path).filter(|path| path.contains("Bucket") || path.contains("Key")).collect()
}

impl World {
    pub(crate) async fn new(bed: Arc<Bed>) -> Result<Self> {
        let site = Site::new(&std::env::var("HOLDFAST_GARAGE").unwrap_or_else(|_| assets::GARAGE.to_owned()));
        if bed.replicas().await?.is_empty() {
            // The chart must install beside a CRD that Helm does not own. This one is also as lax as an old version.
            let file = chart().join("files/crds/garage.rajsingh.info_garagekeys.yaml");
            let mut crd: Value = serde_norway::from_str(&std::fs::read_to_string(file)?)?;
            let spec = &mut crd["spec"]["versions"][1]["schema"]["openAPIV3Schema"]["properties"]["spec"];
            spec["properties"]["bucketPermissions"]["items"]["properties"]
                .as_object_mut()
                .unwrap()
                .remove("bucketRef");
            bed.apply(&crd.to_string()).await?;
        }
        site.ensure_up(&bed).await?;
        let members = site.members(&bed).await?;
        Ok(Self { bed, site, members })
    }

    pub(crate) fn proxies(&self) -> Result<Vec<AdminProxy>> {
        self.members.iter().map(|member| Ok(self.bed.admin_proxy(member)?)).collect()
    }

    pub(crate) fn api(&self, kind: &str, namespace: &str) -> Api<DynamicObject> {
        let version = if kind == "GarageCluster" { "v1beta2" } else { "v1beta1" };
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("garage.rajsingh.info", version, kind));
        Api::namespaced_with(self.bed.client.clone(), namespace, &resource)
    }

    pub(crate) async fn apply(&self, objects: &[Value]) -> Result {
        self.apply_text(&yaml(objects)?).await.map(drop)
    }

    /// Applies a manifest and returns the warnings. On a busy machine, the webhook may fail to decide in time.
    pub(crate) async fn apply_text(&self, manifest: &str) -> Result<String> {
        let decided = eventually("a decision of the webhook", || async {
            match self.bed.kubectl_with_warnings(&["apply", "-f", "-"], Some(manifest)).await {
                Err(error) if is_undecided(&error.to_string()) => Err(error.into()),
                result => Ok(result),
            }
        });
        Ok(decided.await??.1)
    }

    /// The object, or null.
    pub(crate) async fn get(&self, kind: &str, name: &str) -> Result<Value> {
        let (namespace, name) = split(name);
        Ok(json!(self.api(kind, namespace).get_opt(name).await?))
    }

    pub(crate) async fn patch(&self, kind: &str, name: &str, patch: Value) -> Result {
        let (namespace, name) = split(name);
        let (api, params, patch_ref) =
            (self.api(kind, namespace), PatchParams::default(), Patch::Merge(&patch));
        if patch.get("status").is_some() {
            api.patch_status(name, &params, &patch_ref).await?;
        } else {
            api.patch(name, &params, &patch_ref).await?;
        }
        Ok(())
    }

    pub(crate) async fn delete(&self, kind: &str, name: &str) -> Result {
        let (namespace, name) = split(name);
        self.api(kind, namespace).delete(name, &kube::api::DeleteParams::default()).await?;
        Ok(())
    }

    /// Deletes a GarageKey so that its key cannot come back.
    pub(crate) async fn destroy(&self, name: &str) -> Result {
        let annotations = json!({holdfast_crds::buckets::names::DESTROY_ON_DELETE: "true"});
        self.patch(KEY, name, json!({"metadata": {"annotations": annotations}})).await?;
        self.delete(KEY, name).await
    }

    /// Makes the operator read the object from Garage now, instead of at its next periodic check.
    pub(crate) async fn poke(&self, kind: &str, name: &str) -> Result {
        self.patch(
            kind,
            name,
            json!({"metadata": {"annotations": {"bed/poke": jiff::Timestamp::now().to_string()}}}),
        )
        .await
    }

    pub(crate) async fn until(
        &self,
        kind: &str,
        name: &str,
        holds: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        eventually(&format!("{kind} {name}"), || async {
            let object = self.get(kind, name).await?;
            if holds(&object) {
                return Ok(object);
            }
            // The summary of a run keeps only the start of this line.
            let status = &object["status"];
            Err(format!("{}, {}: {status}", status["phase"], condition(&object, "Ready")["message"]).into())
        })
        .await
    }

    pub(crate) async fn ready(&self, kind: &str, name: &str) -> Result<Value> {
        self.until(kind, name, |object| {
            condition(object, "Ready")["status"] == "True"
                && object["status"]["observedGeneration"] == object["metadata"]["generation"]
        })
        .await
    }

    /// Waits until the message of `Ready` contains these words.
    pub(crate) async fn wait_message(&self, kind: &str, name: &str, words: &str) -> Result<Value> {
        self.until(kind, name, |object| {
            condition(object, "Ready")["message"].as_str().is_some_and(|message| message.contains(words))
        })
        .await
    }

    /// Waits until the operator has reported on the current spec, whatever the result.
    pub(crate) async fn decided(&self, kind: &str, name: &str) -> Result<Value> {
        self.until(kind, name, |object| {
            let ready = condition(object, "Ready");
            ready["observedGeneration"] == object["metadata"]["generation"]
                && ready["status"] != "Unknown"
                && object["status"]["phase"] != "Pending"
        })
        .await
    }

    /// Waits for this reason, and returns the command at the end of its message.
    pub(crate) async fn command(&self, kind: &str, name: &str, reason: &str) -> Result<String> {
        let found = self.until(kind, name, |object| condition(object, "Ready")["reason"] == reason).await?;
        Ok(condition(&found, "Ready")["message"].as_str().unwrap().split_once("run: ").unwrap().1.to_owned())
    }

    pub(crate) async fn gone(&self, kind: &str, name: &str) -> Result {
        self.until(kind, name, Value::is_null).await.map(drop)
    }

    pub(crate) async fn event(&self, name: &str, reason: &str) -> Result<String> {
        let selector = format!("--field-selector=involvedObject.name={name},reason={reason}");
        eventually(&format!("the Event {reason} of {name}"), || async {
            let notes = self
                .bed
                .kubectl(&["get", "events", "-A", &selector, "-o", "jsonpath={.items[*].message}"])
                .await?;
            if notes.is_empty() { Err("none".into()) } else { Ok(notes) }
        })
        .await
    }

    pub(crate) async fn secret(&self, name: &str) -> Result<Secret> {
        let (namespace, name) = split(name);
        Ok(Api::namespaced(self.bed.client.clone(), namespace).get(name).await?)
    }

    pub(crate) async fn data(&self, name: &str) -> Result<BTreeMap<String, String>> {
        let entries = self.secret(name).await?.data.into_iter().flatten();
        entries.map(|(name, value)| Ok((name, String::from_utf8(value.0)?))).collect()
    }

    /// An S3 client with the credentials of a generated Secret.
    pub(crate) async fn s3(&self, secret: &str, bucket: &str) -> Result<Store> {
        let data = self.data(secret).await?;
        let entry = |usual: &str, renamed: &str| data.get(usual).unwrap_or_else(|| &data[renamed]).clone();
        let (id, secret) = (
            entry("access-key-id", "AWS_ACCESS_KEY_ID"),
            entry("secret-access-key", "AWS_SECRET_ACCESS_KEY"),
        );
        Ok(Store::with_key(bucket, &id, &secret, self.members[0].s3()))
    }

    /// Writes an object with a generated Secret. A member may learn of a new permission a moment after the quorum.
    pub(crate) async fn put(&self, secret: &str, bucket: &str) -> Result {
        eventually(&format!("{secret} to write to {bucket}"), || async {
            Ok(self.s3(secret, bucket).await?.put("object", vec![7; 20_000].into()).await?)
        })
        .await
    }

    pub(crate) async fn admin_get(&self, call: &str) -> Result<Value> {
        Ok(self.site.admin_get(&self.members[0], call).await?)
    }

    pub(crate) async fn admin_post(&self, call: &str, body: Value) -> Result<Value> {
        Ok(self.site.admin_post(&self.members[0], call, body).await?)
    }

    /// A key's permissions on a bucket in Garage, such as `rw`.
    pub(crate) async fn permissions(&self, alias: &str, key: &str) -> Result<String> {
        let info = self.admin_get(&format!("GetBucketInfo?globalAlias={alias}")).await?;
        let entry = info["keys"].as_array().unwrap().iter().find(|entry| entry["accessKeyId"] == key);
        let flags = ["read", "write", "owner"]
            .into_iter()
            .filter(|flag| entry.is_some_and(|entry| entry["permissions"][flag] == true));
        Ok(flags.map(|flag| &flag[..1]).collect())
    }

    pub(crate) async fn wait_permissions(&self, alias: &str, key: &str, wanted: &str) -> Result {
        eventually(&format!("{wanted:?} on {alias}"), || async {
            let have = self.permissions(alias, key).await?;
            if have == wanted { Ok(()) } else { Err(have.into()) }
        })
        .await
    }

    /// How many buckets and keys Garage has.
    pub(crate) async fn counts(&self) -> Result<(usize, usize)> {
        let length = |list: Value| list.as_array().map_or(0, Vec::len);
        Ok((length(self.admin_get("ListBuckets").await?), length(self.admin_get("ListKeys").await?)))
    }

    /// The leader's metrics page.
    pub(crate) async fn metrics(&self) -> Result<String> {
        let leader = self.bed.leader().await?;
        let ip = self
            .bed
            .kubectl(&["-n", "garage-holdfast", "get", "pod", &leader.pod, "-o", "jsonpath={.status.podIP}"])
            .await?;
        Ok(holdfast_tests::http::get(format!("http://{ip}:8080/metrics")).await?.text().await?)
    }

    /// The sum of the leader's series of a metric that contain `label`.
    pub(crate) async fn metric(&self, name: &str, label: &str) -> Result<u64> {
        let page = self.metrics().await?;
        let series = page
            .lines()
            .filter(|line| line.starts_with(&format!("garage_holdfast_{name}{{")) && line.contains(label));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
    }

    /// Pokes an object, and waits until the operator has finished a reconcile of it.
    pub(crate) async fn reconcile(&self, kind: &str, name: &str) -> Result {
        // A reconcile has ended when the next one reads the object.
        for _ in 0..2 {
            let mark = self.bed.audit_mark()?;
            self.poke(kind, name).await?;
            eventually("a reconcile", || async {
                let is_read = self.bed.audited_since(mark)?.iter().any(|event| {
                    let target = &event["objectRef"];
                    holdfast_tests::operator::is_operator_request(event)
                        && event["verb"] == "get"
                        && target["name"] == split(name).1
                        && target["resource"] == format!("{}s", kind.to_lowercase())
                });
                if is_read { Ok(()) } else { Err("not read".into()) }
            })
            .await?;
        }
        Ok(())
    }
}
