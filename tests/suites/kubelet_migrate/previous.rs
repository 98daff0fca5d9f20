//! Builds a site as garage-operator leaves it, from `tests/fixtures/migration`. No operator takes part.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use holdfast_crds::names::{config_hash, sha256_hex};
use holdfast_tests::bed::{Bed, tools};
use holdfast_tests::load::Store;
use holdfast_tests::site::{Member, Site};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::gateways;
use crate::steps::{Result, eventually};

const SITE: &str = include_str!("../../fixtures/migration/site.yaml");
pub(crate) const MEMBER: &str = include_str!("../../fixtures/migration/member.yaml");
const BUCKET: &str = include_str!("../../fixtures/migration/bucket.yaml");
/// The start of the hash of the fixture's garage.toml.
const CONFIG_HASH: &str = "f88252cf72130734";
const TOKEN_ID: &str = "58af76b13160ce857c597efb";
/// The fields of a cluster's status that garage-operator does not have.
const OWN_STATUS: [&str; 9] = [
    "disruption",
    "gateways",
    "memberRemoval",
    "memberRollout",
    "nodeLocalService",
    "redundancy",
    "runningConfig",
    "runsClaimMembers",
    "spentRequests",
];

pub(crate) fn documents(text: &str) -> Result<Vec<Value>> {
    Ok(serde_norway::Deserializer::from_str(text)
        .map(Value::deserialize)
        .collect::<std::result::Result<_, _>>()?)
}

/// Removes what garage-operator's CRDs lack, and makes the API server drop it.
fn strip(crd: &mut Value) {
    let lacking: &[(&str, &[&str])] = match crd["spec"]["names"]["kind"].as_str() {
        Some("GarageBucket") => &[("spec", &["deletionPolicy"])],
        Some("GarageReferenceGrant") => &[("spec/properties/to/items", &["bucketScope"])],
        Some("GarageCluster") => &[("status", &OWN_STATUS)],
        _ => &[],
    };
    let versions = crd["spec"]["versions"].as_array_mut().unwrap();
    let stored = versions.iter_mut().find(|version| version["storage"] == true).unwrap();
    for (parent, fields) in lacking {
        let schema = stored.pointer_mut(&format!("/schema/openAPIV3Schema/properties/{parent}")).unwrap();
        schema.as_object_mut().unwrap().remove("x-kubernetes-preserve-unknown-fields");
        for field in *fields {
            schema["properties"].as_object_mut().unwrap().remove(*field).unwrap();
        }
    }
}

/// Writes a chart that has the CRDs and a Deployment, as garage-operator's does. `keeps_crds` is its value `crds.keep`.
pub(crate) fn chart(bed: &Bed, keeps_crds: bool) -> Result<PathBuf> {
    let chart = bed.root.join("garage-operator");
    let templates = chart.join("templates");
    fs::create_dir_all(&templates)?;
    fs::write(chart.join("Chart.yaml"), "{apiVersion: v2, name: garage-operator, version: 0.7.5}")?;
    fs::write(templates.join("operator.yaml"), include_str!("../../fixtures/migration/operator.yaml"))?;
    fs::write(
        templates.join("crds.yaml"),
        "{{ range .Files.Glob \"*.crd\" }}\n---\n{{ toString . }}\n{{ end }}",
    )?;
    for file in fs::read_dir(tools::chart().join("files/crds"))? {
        let mut crd: Value = serde_norway::from_str(&fs::read_to_string(file?.path())?)?;
        strip(&mut crd);
        if keeps_crds {
            crd["metadata"]["annotations"] = json!({"helm.sh/resource-policy": "keep"});
        }
        let name = format!("{}.crd", crd["spec"]["names"]["plural"].as_str().unwrap());
        fs::write(chart.join(name), serde_norway::to_string(&crd)?)?;
    }
    Ok(chart)
}

/// Installs a release whose removal would delete the CRDs.
pub(crate) async fn install(bed: &Bed) -> Result<()> {
    let chart = chart(bed, false)?;
    let place = ["--namespace", "garage-operator-system", "--create-namespace", "--wait", "--timeout", "10m"];
    bed.helm(&[&["install", "garage-operator", chart.to_str().unwrap()], &place[..]].concat()).await?;
    Ok(())
}

/// Creates objects, and replaces the fixtures' placeholders with the values of this cluster.
struct Builder<'a> {
    bed: &'a Bed,
    values: BTreeMap<String, String>,
    /// The objects whose status has yet to be written.
    created: Vec<Value>,
}

impl Builder<'_> {
    fn fill(&self, object: &Value) -> String {
        self.values.iter().rev().fold(object.to_string(), |text, (from, to)| text.replace(from, to))
    }

    async fn create(&mut self, objects: Vec<Value>) -> Result<()> {
        for object in objects {
            let mut new = object.clone();
            new.as_object_mut().unwrap().remove("status");
            new["metadata"].as_object_mut().unwrap().remove("uid");
            // garage-operator has written these objects last, with the fields that it adds to a manifest.
            let create = ["create", "--field-manager=manager", "-f", "-", "-o", "jsonpath={.metadata.uid}"];
            let uid = self.bed.kubectl_with(&create, Some(&self.fill(&new))).await?;
            let (kind, name) =
                (object["kind"].as_str().unwrap(), object["metadata"]["name"].as_str().unwrap());
            self.values.insert(format!("UID({kind}/{name})"), uid);
            self.created.push(object);
        }
        Ok(())
    }

    /// Creates a member with the Service and the configuration of `publicEndpoint`, and returns its address.
    async fn create_with_an_address(&mut self, ordinal: usize, mut objects: Vec<Value>) -> Result<String> {
        let mut node = objects.remove(0);
        let name = node["metadata"]["name"].as_str().unwrap().to_owned();
        let first = |kind: &str| self.created.iter().find(|it| it["kind"] == kind).unwrap().clone();
        let (mut service, mut config) = (first("Service"), first("ConfigMap"));

        let service_name = format!("garage-{ordinal}-rpc");
        service["metadata"]["name"] = json!(service_name);
        service["spec"] = json!({
            "type": "LoadBalancer", "publishNotReadyAddresses": true,
            "selector": {"garage.rajsingh.info/cluster": "garage", "garage.rajsingh.info/node": name},
            "ports": [{"name": "rpc", "port": 3901, "targetPort": 3901, "protocol": "TCP"}],
        });
        node["spec"]["publicEndpoint"] = public_endpoint();
        self.create(vec![service, node]).await?;
        // No load balancer runs here, so the Service's own address stands in for one.
        let get = ["-n", "garage", "get", "service", &service_name, "-o", "jsonpath={.spec.clusterIP}"];
        let ip = self.bed.kubectl(&get).await?;
        let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": ip}]}}}).to_string();
        let patch =
            ["-n", "garage", "patch", "service", &service_name, "--subresource=status", "--type=merge"];
        self.bed.kubectl(&[&patch[..], &["-p", &status]].concat()).await?;

        let (address, uid) = (format!("{ip}:3901"), &self.values[&format!("UID(GarageNode/{name})")]);
        let line = format!("rpc_public_addr = \"{address}\"\nrpc_timeout_msec");
        let toml = config["data"]["garage.toml"].as_str().unwrap().replace("rpc_timeout_msec", &line);
        let (hash, base) = (config_hash(&toml), format!("garage-nodecfg-{name}-{}", &sha256_hex(uid)[..8]));
        let stateful_set = objects.last_mut().unwrap();
        config["data"]["garage.toml"] = toml.into();
        config["metadata"]["name"] = json!(format!("{base}-{}", &hash[..12]));
        config["metadata"]["annotations"]["garage.rajsingh.info/garage-config-base-name"] = base.into();
        config["metadata"]["ownerReferences"] = stateful_set["metadata"]["ownerReferences"].clone();
        let template = &mut stateful_set["spec"]["template"];
        template["metadata"]["annotations"]["garage.rajsingh.info/config-hash"] = hash[..16].into();
        template["spec"]["volumes"][0]["configMap"]["name"] = config["metadata"]["name"].clone();
        objects.insert(0, config);
        self.create(objects).await?;
        Ok(address)
    }

    /// Returns each gateway with its role.
    async fn create_gateways(
        &mut self,
        site: &Site,
        of_site: &[Value],
        nas: &Member,
    ) -> Result<Vec<(Member, Value)>> {
        self.bed.apply(&holdfast_tests::claims::manifest("kn-2", super::SECOND)?).await?;
        self.create(gateways::objects(of_site, nas)?).await?;
        let mut all = Vec::new();
        for (cluster, name, pod) in gateways::ALL {
            let (bed, site) = (self.bed, Site { name: cluster.to_owned(), ..site.clone() });
            let gateway = eventually("the gateway has an address", async || {
                Ok(site.gateways(bed).await?.pop().ok_or("it has none")?)
            })
            .await?;
            let id = eventually("the gateway runs", async || node_id(&site, &gateway).await).await?;
            let uid = &self.values[&format!("UID(GarageCluster/{cluster})")];
            let tags = json!([
                format!("cluster:{cluster}/garage"),
                format!("cluster-uid:{uid}"),
                "tier:gateway",
                pod
            ]);
            all.push((gateway, json!({"id": id, "zone": "default", "capacity": null, "tags": tags})));
            self.values.insert(format!("ID({name})"), id);
        }
        Ok(all)
    }

    async fn write_status(&self) -> Result<()> {
        for object in self.created.iter().filter(|object| !object["status"].is_null()) {
            let (kind, name) =
                (object["kind"].as_str().unwrap(), object["metadata"]["name"].as_str().unwrap());
            let patch = self.fill(&json!({"status": object["status"]}));
            let args =
                ["-n", "garage", "patch", kind, name, "--subresource=status", "--type=merge", "-p", &patch];
            self.bed.kubectl(&args).await?;
        }
        Ok(())
    }
}

/// Builds the site, and returns its bucket with the credentials of its GarageKey. With a `nas`, the site is federated and suspended, and has gateways.
pub(crate) async fn build(bed: &Bed, site: &Site, nas: Option<&Member>) -> Result<Store> {
    let mut builder = Builder { bed, values: BTreeMap::new(), created: Vec::new() };
    let mut objects = documents(SITE)?;
    shorten_rpc_timeout(&mut objects, &mut builder.values);
    if let Some(nas) = nas {
        let cluster = objects.iter_mut().find(|it| it["kind"] == "GarageCluster").unwrap();
        let connection = json!({"adminApiEndpoint": format!("http://{}", nas.admin())});
        cluster["spec"]["remoteClusters"] =
            json!([{"name": "nas", "zone": "cellar", "connection": connection}]);
        cluster["spec"]["publicEndpoint"] = public_endpoint();
        cluster["spec"]["gateway"] = gateways::tier();
        cluster["spec"]["maintenance"] = json!({"suspended": true});
    }
    builder.create(objects.clone()).await?;
    let names = [0, 1, 2].map(|ordinal| site.garage_node(ordinal));
    let mut addresses = BTreeMap::new();
    for (ordinal, name) in names.iter().enumerate() {
        let objects = documents(&MEMBER.replace("IDENTITY", "ID(MEMBER)").replace("MEMBER", name))?;
        if nas.is_some() {
            addresses.insert(name, builder.create_with_an_address(ordinal, objects).await?);
        } else {
            builder.create(objects).await?;
        }
    }

    let (mut members, mut peers, mut roles) = (Vec::new(), Vec::new(), Vec::new());
    for name in &names {
        let (member, id) =
            eventually(&format!("{name} runs"), async || identity(bed, site, name).await).await?;
        let uid = &builder.values["UID(GarageCluster/garage)"];
        let mut tags = ["cluster:garage/garage", &format!("cluster-uid:{uid}"), "tier:storage", &member.pod]
            .map(str::to_owned)
            .to_vec();
        tags.extend(addresses.get(name).map(|address| format!("rpc-address:{address}")));
        roles.push(json!({"id": id, "zone": "default", "capacity": 5_u64 << 30, "tags": tags}));
        peers.push(format!("{id}@{}:3901", member.ip));
        builder.values.insert(format!("ID({name})"), id);
        members.push(member);
    }
    if let Some(nas) = nas {
        let id = eventually("the NAS runs", async || node_id(site, nas).await).await?;
        roles.push(json!({"id": id, "zone": "cellar", "capacity": 5_u64 << 30, "tags": ["nas"]}));
        peers.push(format!("{id}@{}:3901", nas.ip));
        for (gateway, role) in builder.create_gateways(site, &objects, nas).await? {
            peers.push(format!("{}@{}:3901", role["id"].as_str().unwrap(), gateway.ip));
            roles.push(role);
            members.push(gateway);
        }
    }
    let first = &members[0];
    site.admin_post(first, "UpdateClusterLayout", json!({"roles": roles})).await?;
    site.admin_post(first, "ApplyClusterLayout", json!({"version": 1})).await?;
    for member in members.iter().chain(nas) {
        eventually("the members are connected", async || {
            site.admin_post(member, "ConnectClusterNodes", json!(peers)).await?;
            let health = site.admin_get(member, "GetClusterHealth").await?;
            if health["status"] == "healthy" && health["storageNodes"] == 3 + nas.iter().count() {
                Ok(())
            } else {
                Err(health.to_string().into())
            }
        })
        .await?;
    }

    let token = site
        .admin_post(first, "CreateAdminToken", json!({"name": "garage-operator", "scope": ["*"]}))
        .await?;
    let id = token["id"].as_str().ok_or("no token")?;
    builder.values.insert(TOKEN_ID.to_owned(), id.to_owned());
    site.annotate(bed, "garage.rajsingh.info/operator-admin-token-id", Some(id)).await?;

    site.store(&members, "plain").await?;
    let bucket = site.admin_get(first, "GetBucketInfo?globalAlias=plain").await?["id"].clone();
    let objects = documents(BUCKET)?;
    let [id, secret] = ["access-key-id", "secret-access-key"]
        .map(|key| objects[2]["stringData"][key].as_str().unwrap().to_owned());
    site.admin_post(
        first,
        "ImportKey",
        json!({"accessKeyId": id, "secretAccessKey": secret, "name": "writer"}),
    )
    .await?;
    let allow = json!({"bucketId": bucket, "accessKeyId": id, "permissions": {"read": true, "write": true}});
    site.admin_post(first, "AllowBucketKey", allow).await?;
    builder.values.insert("BUCKET_ID".to_owned(), bucket.as_str().unwrap().to_owned());
    builder.create(objects).await?;
    builder.write_status().await?;
    bed.apply(include_str!("../../fixtures/migration/webhooks.yaml")).await?;
    for member in &members {
        let store = Store::with_key("plain", &id, &secret, member.s3());
        eventually("the member knows the key", async || Ok(store.put("probe", "text".into()).await?)).await?;
    }
    Ok(Store::with_key("plain", &id, &secret, first.s3()))
}

/// A proof waits for two RPC timeouts, which are 300 s by default. The names that depend on garage.toml follow the change.
fn shorten_rpc_timeout(objects: &mut [Value], values: &mut BTreeMap<String, String>) {
    for object in objects {
        if object["kind"] == "GarageCluster" {
            object["spec"]["network"]["rpcTimeout"] = json!("10s");
        } else if let Some(toml) = object["data"]["garage.toml"].as_str() {
            let toml = toml.replace("bootstrap_peers", "rpc_timeout_msec = 10000\nbootstrap_peers");
            for length in [12, 16] {
                values.insert(CONFIG_HASH[..length].to_owned(), config_hash(&toml)[..length].to_owned());
            }
            object["data"]["garage.toml"] = toml.into();
        }
    }
}

async fn identity(bed: &Bed, site: &Site, name: &str) -> Result<(Member, String)> {
    let member = site.claim_member(bed, name).await?;
    let id = node_id(site, &member).await?;
    Ok((member, id))
}

pub(crate) async fn node_id(site: &Site, member: &Member) -> Result<String> {
    let info = site.admin_get(member, "GetNodeInfo?node=self").await?;
    let id =
        info["success"].as_object().and_then(|nodes| nodes.keys().next()).ok_or_else(|| info.to_string())?;
    Ok(id.clone())
}

fn public_endpoint() -> Value {
    json!({"type": "LoadBalancer", "loadBalancer": {"perNode": true}})
}

/// The value of a Secret of the site.
pub(crate) fn secret(name: &str, key: &str) -> Result<Value> {
    let found = documents(SITE)?.into_iter().find(|it| it["metadata"]["name"] == name);
    Ok(found.ok_or("no such Secret")?["data"][key].clone())
}
