//! A Garage site on the test Nodes: its preparation, its manifest, and Garage's view of it, read without the operator's client.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use crate::bed::{Bed, wait};
use crate::claims;
use crate::deadline::Deadline;
use crate::error::{Doing as _, Error, Result};
use crate::load::Store;

const MIB: u64 = 1 << 20;
/// Long enough for a machine that runs other suites too.
const UP_WITHIN: Duration = Duration::from_secs(240);
/// The interval for polling Garage. Checking the token costs it 30 ms of CPU time per call.
pub const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A node-local pool and its Nodes.
#[derive(Debug, Clone)]
pub struct Pool {
    /// `spec.storage.nodeLocalPools[].name`
    pub name: String,
    /// The Kubernetes Nodes that carry the pool's label.
    pub nodes: Vec<String>,
    /// The capacity of each role.
    pub capacity: String,
    /// Bytes of each metadata disk.
    pub metadata_size: u64,
    /// Bytes of each data disk.
    pub data_size: u64,
    /// `Directory`, with a marker on each disk, or `DirectoryOrCreate`, without disks of their own.
    pub host_path_type: String,
}

impl Pool {
    /// A pool on these Nodes, with the smallest disks that Garage accepts.
    pub fn new(name: &str, nodes: &[&str]) -> Self {
        Self {
            name: name.to_owned(),
            nodes: nodes.iter().map(|&node| node.to_owned()).collect(),
            capacity: "1Gi".to_owned(),
            metadata_size: 1024 * MIB,
            data_size: 2048 * MIB,
            host_path_type: "Directory".to_owned(),
        }
    }

    /// The metadata HostPath.
    pub fn metadata(&self) -> String {
        format!("/srv/garage/{}/meta", self.name)
    }

    /// The data HostPath.
    pub fn data(&self) -> String {
        format!("/srv/garage/{}/data", self.name)
    }

    /// The label that selects the pool's Nodes.
    pub fn label(&self) -> String {
        format!("bed/pool-{}", self.name)
    }
}

/// One GarageCluster as an administrator writes it.
#[derive(Debug, Clone)]
pub struct Site {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Garage's image: a name of the test environment's image table.
    pub image: String,
    /// The admin token in its Secret.
    pub token: String,
    /// Its pools.
    pub pools: Vec<Pool>,
    /// The Nodes that get local volumes for the default group, which has one member for each.
    pub claim_nodes: Vec<String>,
    /// Further fields of `spec`, merged over the ones made here.
    pub spec: Value,
}

/// A Pod of the site.
#[derive(Debug, Clone)]
pub struct Member {
    /// The Kubernetes Node.
    pub node: String,
    /// The Pod's name.
    pub pod: String,
    /// The Pod's UID.
    pub uid: String,
    /// Its address.
    pub ip: IpAddr,
}

impl Member {
    /// Where its Admin API is.
    pub fn admin(&self) -> SocketAddr {
        SocketAddr::new(self.ip, 3903)
    }

    /// Where its S3 API is.
    pub fn s3(&self) -> SocketAddr {
        SocketAddr::new(self.ip, 3900)
    }
}

impl Site {
    /// A site `site-a` in namespace `objects`: Garage of a version, three Nodes `kn-1` to `kn-3`, one pool
    /// `fast`.
    pub fn new(garage: &str) -> Self {
        Self {
            namespace: "objects".to_owned(),
            name: "site-a".to_owned(),
            image: garage_image(garage),
            token: "token-of-the-bed".to_owned(),
            pools: vec![Pool::new("fast", &["kn-1", "kn-2", "kn-3"])],
            claim_nodes: Vec::new(),
            spec: json!({}),
        }
    }

    /// The Nodes of all pools and of the default group.
    pub fn nodes(&self) -> Vec<String> {
        self.pools.iter().flat_map(|pool| pool.nodes.clone()).chain(self.claim_nodes.clone()).collect()
    }

    /// Prepares the machines: Nodes with the pools' labels, and a mounted, marked disk for each HostPath. The Nodes of the default
    /// group get the label `site=NAMESPACE`, with which a `nodeSelector` keeps concurrent sites apart.
    pub async fn prepare(&self, bed: &Bed) -> Result<()> {
        for pool in &self.pools {
            for node in &pool.nodes {
                if pool.host_path_type == "Directory" {
                    bed.disks.mount_marked(node, &pool.metadata(), pool.metadata_size)?;
                    bed.disks.mount_marked(node, &pool.data(), pool.data_size)?;
                }
                bed.add_node(node, &[(&pool.label(), "")]).await?;
            }
        }
        for node in &self.claim_nodes {
            bed.add_node(node, &[("site", &self.namespace)]).await?;
            claims::add_volumes(bed, node, claims::FIRST).await?;
        }
        Ok(())
    }

    /// The GarageCluster.
    pub fn garage_cluster(&self) -> Value {
        let pools: Vec<Value> = self
            .pools
            .iter()
            .map(|pool| {
                json!({
                    "name": pool.name,
                    "selector": {"matchLabels": {(pool.label()): ""}},
                    "capacity": pool.capacity,
                    "metadata": {"hostPath": pool.metadata(), "hostPathType": pool.host_path_type},
                    "data": {"hostPath": pool.data(), "hostPathType": pool.host_path_type},
                })
            })
            .collect();
        let mut cluster = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2",
            "kind": "GarageCluster",
            "metadata": {"name": self.name, "namespace": self.namespace},
            "spec": {
                "image": self.image,
                "zone": "rack-1",
                "replication": {"factor": 3},
                "storage": {"replicas": 0, "nodeLocalPools": pools},
                "admin": {"adminTokenSecretRef": {"name": self.secret(), "key": "admin-token"}},
            },
        });
        if !self.claim_nodes.is_empty() {
            json_patch::merge(
                &mut cluster["spec"]["storage"],
                &claims::default_group(self.claim_nodes.len()),
            );
        }
        if self.pools.is_empty() {
            json_patch::merge(&mut cluster["spec"]["storage"], &json!({"nodeLocalPools": null}));
        }
        json_patch::merge(&mut cluster["spec"], &self.spec);
        cluster
    }

    /// Name of the Secret with the admin token.
    pub fn secret(&self) -> String {
        format!("{}-admin", self.name)
    }

    /// Namespace, Secret and GarageCluster as YAML: what one `kubectl apply` takes.
    pub fn manifest(&self) -> Result<String> {
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.namespace}});
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": self.secret(), "namespace": self.namespace},
            "stringData": {"admin-token": self.token},
        });
        yaml(&[namespace, secret, self.garage_cluster()])
    }

    /// Prepares the machines, applies the manifest and waits until the site is up.
    pub async fn bring_up(&self, bed: &Bed) -> Result<()> {
        self.prepare(bed).await?;
        bed.apply(&self.manifest()?).await?;
        self.wait_up(bed).await
    }

    /// Installs the operator on its own Nodes and starts the site, unless an earlier test did. This lets each test run
    /// individually.
    pub async fn ensure_up(&self, bed: &Bed) -> Result<()> {
        if self.get(&bed.client).await.is_ok() {
            return Ok(());
        }
        bed.ensure_operator().await?;
        self.bring_up(bed).await
    }

    /// Waits until `NodeLocalPoolsReady` is true, and checks with Garage itself that it is so.
    pub async fn wait_up(&self, bed: &Bed) -> Result<()> {
        self.wait_up_within(bed, UP_WITHIN).await
    }

    /// The same with a custom timeout.
    pub async fn wait_up_within(&self, bed: &Bed, within: Duration) -> Result<()> {
        let deadline = Deadline::new(within, POLL_INTERVAL);
        self.wait_condition(bed, "NodeLocalPoolsReady", "True", within).await?;
        // The condition reflects one Garage process. The others may lag behind.
        deadline.retry("every member is healthy", || self.all_healthy(bed)).await
    }

    async fn all_healthy(&self, bed: &Bed) -> Result<()> {
        let wanted = self.nodes().len();
        for member in self.members(bed).await? {
            let health = self.admin_get(&member, "GetClusterHealth").await?;
            let up =
                health.get("storageNodesUp").or_else(|| health.get("storageNodesOk")).and_then(Value::as_u64);
            if health["status"] != "healthy" || up != Some(wanted as u64) {
                return Err(Error::other(format!(
                    "NodeLocalPoolsReady is true, but Garage on {} says {health}",
                    member.node
                )));
            }
        }
        Ok(())
    }

    /// Waits for a condition to have a status, and returns the condition.
    pub async fn wait_condition(
        &self,
        bed: &Bed,
        kind: &str,
        status: &str,
        within: Duration,
    ) -> Result<Value> {
        let what = format!("{kind}={status} on {}", self.name);
        self.wait(bed, &what, within, |object| {
            let condition = condition(object, kind);
            if condition["status"] == status { Ok(condition.clone()) } else { Err(condition.to_string()) }
        })
        .await
    }

    /// Waits until `check` accepts the GarageCluster. Its error describes what is missing.
    pub async fn wait<T>(
        &self,
        bed: &Bed,
        waited_for: &str,
        within: Duration,
        mut check: impl FnMut(&Value) -> Result<T, String>,
    ) -> Result<T> {
        let waited = wait::until(self.api(bed.client.clone()), waited_for, within, |seen| {
            check(&seen.get(&self.name).ok_or("the GarageCluster is not there")?.data)
        })
        .await;
        match waited {
            Err(Error::Timeout { waited_for, seconds, state }) => Err(Error::Timeout {
                waited_for,
                seconds,
                state: format!("last seen: {state}\n{}", bed.state().await),
            }),
            other => other,
        }
    }

    /// The GarageCluster as it is now (`spec` and `status`).
    pub async fn get(&self, client: &Client) -> Result<DynamicObject> {
        self.api(client.clone()).get(&self.name).await.doing(|| format!("reading {}", self.name))
    }

    /// The GarageClusters of the site's namespace.
    pub fn api(&self, client: Client) -> Api<DynamicObject> {
        let kind = GroupVersionKind::gvk("garage.rajsingh.info", "v1beta2", "GarageCluster");
        Api::namespaced_with(client, &self.namespace, &ApiResource::from_gvk(&kind))
    }

    /// Sets an annotation of the GarageCluster, or removes it (`None`), as `kubectl annotate` does.
    pub async fn annotate(&self, bed: &Bed, annotation: &str, value: Option<&str>) -> Result<String> {
        let words = value.map_or_else(|| format!("{annotation}-"), |value| format!("{annotation}={value}"));
        bed.kubectl(&["-n", &self.namespace, "annotate", "--overwrite", "garagecluster", &self.name, &words])
            .await
    }

    /// The Pods of the site's members that have an address, by Node.
    pub async fn members(&self, bed: &Bed) -> Result<Vec<Member>> {
        self.members_with(bed, ",garage.rajsingh.info/tier!=gateway").await
    }

    /// The same for its gateways.
    pub async fn gateways(&self, bed: &Bed) -> Result<Vec<Member>> {
        self.members_with(bed, ",garage.rajsingh.info/tier=gateway").await
    }

    /// The members to which the client Service sends requests.
    pub async fn serving_members(&self, bed: &Bed) -> Result<Vec<Member>> {
        self.members_with(bed, ",garage.rajsingh.info/api-serving").await
    }

    /// Where clients of the site's Service are sent.
    pub async fn endpoints(&self, bed: &Bed) -> Result<Vec<IpAddr>> {
        let slices: Api<EndpointSlice> = Api::namespaced(bed.client.clone(), &self.namespace);
        let ours = ListParams::default().labels(&format!("kubernetes.io/service-name={}", self.name));
        let slices = slices.list(&ours).await.doing(|| format!("listing the endpoints of {}", self.name))?;
        let all = slices.items.into_iter().flat_map(|slice| slice.endpoints);
        let ready = all.filter(|endpoint| endpoint.conditions.as_ref().and_then(|c| c.ready) != Some(false));
        Ok(ready.flat_map(|endpoint| endpoint.addresses).filter_map(|address| address.parse().ok()).collect())
    }

    async fn members_with(&self, bed: &Bed, more_labels: &str) -> Result<Vec<Member>> {
        let pods: Api<Pod> = Api::namespaced(bed.client.clone(), &self.namespace);
        let ours =
            ListParams::default().labels(&format!("garage.rajsingh.info/cluster={}{more_labels}", self.name));
        let pods = pods.list(&ours).await.doing(|| format!("listing the Pods of {}", self.name))?;
        let mut members: Vec<Member> = pods
            .into_iter()
            .filter(|pod| pod.metadata.deletion_timestamp.is_none())
            .filter_map(|pod| {
                let status = pod.status.as_ref()?;
                Some(Member {
                    node: pod.spec.as_ref()?.node_name.clone()?,
                    pod: pod.name_any(),
                    uid: pod.uid()?,
                    ip: status.pod_ip.as_ref()?.parse().ok()?,
                })
            })
            .collect();
        members.sort_by(|a, b| a.node.cmp(&b.node));
        Ok(members)
    }

    /// The member on a Node.
    pub async fn member(&self, bed: &Bed, node: &str) -> Result<Member> {
        let found = self.members(bed).await?.into_iter().find(|member| member.node == node);
        found.ok_or_else(|| Error::other(format!("no Pod of {} runs on {node}", self.name)))
    }

    /// A new bucket, written and read through the members' S3 endpoints.
    pub async fn store(&self, members: &[Member], bucket: &str) -> Result<Store> {
        let first = members.first().ok_or_else(|| Error::other("the site has no Pods"))?;
        let endpoints: Vec<_> = members.iter().map(Member::s3).collect();
        Store::create(first.admin(), &self.token, bucket, &endpoints).await
    }

    /// Who has a role in the layout, in a member's view.
    pub async fn role_ids(&self, member: &Member) -> Result<BTreeSet<String>> {
        let layout = self.admin_get(member, "GetClusterLayout").await?;
        let roles = layout["roles"].as_array().cloned().unwrap_or_default();
        Ok(roles.iter().filter_map(|role| role["id"].as_str().map(str::to_owned)).collect())
    }

    /// Sends `GET /v2/<call>` to a member's Admin API.
    pub async fn admin_get(&self, member: &Member, call: &str) -> Result<Value> {
        self.call(member, reqwest::Method::GET, call, None).await
    }

    /// Sends `POST /v2/<call>` to a member's Admin API.
    pub async fn admin_post(&self, member: &Member, call: &str, body: Value) -> Result<Value> {
        self.call(member, reqwest::Method::POST, call, Some(body)).await
    }

    async fn call(
        &self,
        member: &Member,
        method: reqwest::Method,
        call: &str,
        body: Option<Value>,
    ) -> Result<Value> {
        let failed =
            |error: &dyn std::fmt::Display| Error::other(format!("{call} on {}: {error}", member.node));
        let mut request = crate::http::client()
            .request(method, format!("http://{}/v2/{call}", member.admin()))
            .bearer_auth(&self.token)
            .timeout(Duration::from_secs(30));
        if let Some(body) = body {
            request = request.json(&body);
        }
        let answer = request.send().await.map_err(|error| failed(&error))?;
        let status = answer.status();
        let text = answer.text().await.map_err(|error| failed(&error))?;
        if !status.is_success() {
            return Err(failed(&format!("{status}: {text}")));
        }
        serde_json::from_str(&text).map_err(|error| failed(&error))
    }
}

/// The image name of Garage of a version in the test environment's table.
pub fn garage_image(version: &str) -> String {
    format!("dxflrs/garage:v{version}")
}

/// A condition of an object by its type; null when it is not there.
pub fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let conditions = object["status"]["conditions"].as_array();
    conditions.and_then(|all| all.iter().find(|condition| condition["type"] == kind)).unwrap_or(&Value::Null)
}

/// A Secret with these entries as text.
pub fn secret(namespace: &str, name: &str, entries: Value) -> Value {
    let mut secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace}});
    secret["stringData"] = entries;
    secret
}

/// Several documents in one YAML text.
pub fn yaml(documents: &[Value]) -> Result<String> {
    let mut text = String::new();
    for document in documents {
        let written = serde_norway::to_string(document).map_err(|error| Error::other(error.to_string()))?;
        let _ = write!(text, "{}{written}", if text.is_empty() { "" } else { "---\n" });
    }
    Ok(text)
}

/// Labels as an agent takes them.
pub fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn further_fields_are_merged_over_the_ones_made_here() {
        let mut site = Site::new("2.5.0");
        site.spec = json!({"network": {"rpcTimeout": "10s"}, "zone": "rack-2"});
        let cluster = site.garage_cluster();
        assert_eq!(cluster["spec"]["zone"], "rack-2");
        assert_eq!(cluster["spec"]["network"]["rpcTimeout"], "10s");
        assert_eq!(
            cluster["spec"]["storage"]["nodeLocalPools"][0]["data"]["hostPath"],
            "/srv/garage/fast/data"
        );
    }

    #[test]
    fn the_manifest_is_three_documents() {
        let text = Site::new("2.5.0").manifest().unwrap();
        assert_eq!(text.matches("\n---\n").count(), 2, "{text}");
        assert!(text.contains("kind: GarageCluster"));
    }
}
