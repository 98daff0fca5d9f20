//! The site's Secrets: the RPC secret and the copies of the tokens (N13, N14).
//!
//! Source Secrets are copied into immutable ones; Pods use only the copies. The RPC secret is generated
//! once, where no reference is set, and not again once its fingerprint is on the GarageCluster:
//! a lost one must be put back, since a new one would split the site. Only a requested change replaces it (Y3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_crds::names::{self, ClusterId, StaticCredential, annotation, label};
use holdfast_crds::stored::listed_credential_sources;
use k8s_openapi::api::core::v1::{Pod, Secret};
use serde_json::{Map, Value, json};

use super::admin_token;
use super::rpc::{self, Rpc};
use super::secret_data::{of_deleted_cluster, secret_object, value};
use crate::act::{Action, Kind, Object, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::desired::model::{Pool, SecretKey, Site};
use crate::site::pods;
use crate::site::render::config::{self, MemberConfig};
use crate::site::render::pod::{Mounted, SecretFile};
use crate::site::render::{garage_toml, labels};

/// The secrets of a site are in order.
#[derive(Clone)]
pub(crate) struct Ready {
    /// What the Pods mount.
    pub mounted: Mounted,
    /// The 32 bytes of the RPC secret, where garage.toml holds a Consul token (its hash is keyed).
    pub token_key: Option<[u8; 32]>,
    /// The Consul token, which is written into garage.toml.
    pub consul_token: Option<String>,
}

/// The state of the site's Secrets.
pub(crate) enum Plan {
    /// All there; further actions may bring records up to date.
    Ready(Ready, Vec<Action>),
    /// Actions first; the rest follows in a later reconcile.
    Making(Vec<Action>),
    /// Manual action is required. Contains the condition's message.
    Refused(String),
}

/// A pool's configuration, rendered.
pub(crate) fn pool_config(site: &Site, pool: &Pool, ready: &Ready) -> MemberConfig {
    let text = garage_toml::render(&site.toml, site.factor, Some(pool), ready.consul_token.as_deref());
    config::pool(&site.id, pool, &text, ready.token_key.as_ref())
}

/// The configuration of the members on claims that have none of their own.
pub(crate) fn shared_config(site: &Site, ready: &Ready) -> Object {
    let text = garage_toml::render(&site.toml, site.factor, None, ready.consul_token.as_deref());
    config::shared(&site.id, &text, ready.token_key.as_ref())
}

/// Names of the Secrets that a reconcile must read for this site. Called again with what was read so far, it names those
/// that can only be known then.
pub(crate) fn to_read(site: &Site, have: &BTreeMap<String, Arc<Secret>>) -> BTreeSet<String> {
    let secrets = &site.secrets;
    let mut all = BTreeSet::from([rpc::name(site), admin_token::source(site).name]);
    all.extend(
        [&secrets.rpc, &secrets.metrics_token]
            .into_iter()
            .flatten()
            .chain(secrets.consul.values())
            .map(|key| key.name.clone()),
    );
    let Some(rpc) = rpc::read(site, have) else { return all };
    let Ok(values) = credential_values(site, have) else { return all };
    all.insert(names::static_credentials_name(&site.id.name, &revision(&site.id, &rpc, &values)));
    // With a Consul token the configuration itself is in Secrets.
    if let Some(token) = values.iter().find(|value| value.key == "consul-token") {
        let ready = Ready {
            mounted: Mounted { files: Vec::new() },
            token_key: Some(rpc.bytes),
            consul_token: Some(String::from_utf8_lossy(token.bytes).trim().to_owned()),
        };
        all.insert(shared_config(site, &ready).target().name);
        all.extend(site.pools.iter().map(|pool| pool_config(site, pool, &ready).name));
    }
    all
}

/// N125: why no RPC secret is generated for a new GarageCluster, if a Pod of the earlier one still runs with its own.
pub(crate) fn outlived(site: &Site, view: &KubernetesView) -> Option<String> {
    let name = site.id.rpc_secret();
    let is_new = view.cluster.annotation(annotation::cluster::RPC_IDENTITY_SHA256).is_none();
    if site.secrets.rpc.is_some() || !is_new || view.secrets.contains_key(&name) {
        return None;
    }
    let mounts_it = |pod: &Pod| {
        let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
        volumes.filter_map(|volume| volume.secret.as_ref()?.secret_name.as_ref()).any(|it| *it == name)
    };
    let is_running = |pod: &Pod| pod.metadata.deletion_timestamp.is_none() && pods::ran_on(pod).is_some();
    let pod = view.pods.iter().find(|pod| is_running(pod) && mounts_it(pod))?;
    Some(format!(
        "Secret {name} is gone, but Pod {} still runs with it, and members with a new one could not reach that Pod. Follow 'The RPC \
         Secret was deleted' in the manual, or restart all members together with `kubectl delete pods -n {} -l {}={}`",
        pod.metadata.name.as_deref().unwrap_or_default(),
        site.id.namespace,
        label::CLUSTER,
        site.id.name,
    ))
}

/// What is to be done about the secrets. `annotations` and `resource_version` are the GarageCluster's;
/// `entropy` is fresh randomness, used only where a secret is generated.
pub(crate) fn plan(
    site: &Site,
    annotations: &BTreeMap<String, String>,
    secrets: &BTreeMap<String, Arc<Secret>>,
    entropy: &[u8; 32],
    resource_version: &str,
) -> Plan {
    let mut actions = Vec::new();
    let recorded = annotations.get(annotation::cluster::RPC_IDENTITY_SHA256);

    let rpc_name = rpc::name(site);
    let Some(rpc) = rpc::read(site, secrets) else {
        return match (&site.secrets.rpc, recorded) {
            (Some(source), _) => match rpc::of_source(secrets, source) {
                Ok(rpc) if recorded.is_none_or(|print| *print == names::rpc_fingerprint(&rpc)) => {
                    Plan::Making(vec![Action::Create(rpc::object(site, &rpc, None))])
                }
                Ok(_) => Plan::Refused(format!(
                    "Secret {} contains a different RPC secret from the one that this site runs with; restore the original",
                    source.name
                )),
                Err(why) => Plan::Refused(why),
            },
            (None, Some(_)) => Plan::Refused(format!(
                "Secret {} of this site is gone; restore it, and restart no member until then. The operator does not \
                 generate a new one, because that would split the site. The running Pods have a copy: see 'The RPC Secret was \
                 deleted' in the manual",
                site.id.rpc_secret()
            )),
            (None, None) => Plan::Making(vec![Action::Create(rpc::object(site, entropy, None))]),
        };
    };
    let fingerprint = rpc.fingerprint();
    if let Some(why) = of_deleted_cluster(&site.id, rpc.secret).filter(|_| recorded.is_none()) {
        return Plan::Refused(why);
    }
    let is_recorded = recorded == Some(&fingerprint);
    if !is_recorded {
        if recorded.is_some() && recorded != rpc.replaces {
            return Plan::Refused(format!(
                "Secret {rpc_name} contains a different RPC secret from the one that this site runs with; restore the original"
            ));
        }
        let entry = [(annotation::cluster::RPC_IDENTITY_SHA256, fingerprint)];
        actions.push(annotate(&site.id, annotations, resource_version, &entry));
    }

    let values = match credential_values(site, secrets) {
        Ok(values) => values,
        Err(message) => return Plan::Refused(message),
    };
    let revision = revision(&site.id, &rpc, &values);
    let name = names::static_credentials_name(&site.id.name, &revision);
    if !secrets.contains_key(&name) {
        actions.push(Action::Create(credentials_object(&site.id, &name, &revision, &rpc, &values)));
        return Plan::Making(actions);
    }
    let sources =
        sources(&site.id, &values, annotations.get(annotation::cluster::STATIC_CREDENTIALS_SOURCES));
    let wanted = [
        (annotation::cluster::STATIC_CREDENTIALS_SECRET, name.clone()),
        (annotation::cluster::STATIC_CREDENTIALS_REVISION, revision),
        (annotation::cluster::STATIC_CREDENTIALS_SOURCES, sources),
    ];
    if is_recorded && wanted.iter().any(|(key, value)| annotations.get(*key) != Some(value)) {
        actions.push(annotate(&site.id, annotations, resource_version, &wanted));
    }

    let consul_token = values
        .iter()
        .find(|value| value.key == "consul-token")
        .map(|value| String::from_utf8_lossy(value.bytes).trim().to_owned());
    let has = |key: &str| values.iter().any(|value| value.key == key);
    let mut files = vec![SecretFile {
        volume: "rpc-secret",
        mount: "/secrets/rpc",
        secret: if copied(&rpc).is_some() { name.clone() } else { rpc_name },
        key: ClusterId::RPC_SECRET_KEY,
        path: "rpc-secret",
        mode: 0o600,
        env: Some("GARAGE_RPC_SECRET"),
    }];
    let copies: [Copied; 5] = [
        ("admin-token", "admin-token", "/secrets/admin", "admin-token", 0o600, Some("GARAGE_ADMIN_TOKEN")),
        (
            "metrics-token",
            "metrics-token",
            "/secrets/metrics",
            "metrics-token",
            0o600,
            Some("GARAGE_METRICS_TOKEN"),
        ),
        ("ca.crt", "consul-ca", "/secrets/consul/ca", "ca.crt", 0o440, None),
        ("tls.crt", "consul-client-cert", "/secrets/consul/client-cert", "tls.crt", 0o440, None),
        ("tls.key", "consul-client-key", "/secrets/consul/client-key", "tls.key", 0o440, None),
    ];
    for (key, volume, mount, path, mode, env) in copies {
        if has(key) {
            files.push(SecretFile { volume, mount, secret: name.clone(), key: path, path, mode, env });
        }
    }
    let token_key = consul_token.is_some().then_some(rpc.bytes);
    Plan::Ready(Ready { mounted: Mounted { files }, token_key, consul_token }, actions)
}

/// The admin and metrics tokens in the source Secrets.
pub(crate) struct CurrentTokens<'a> {
    pub(crate) admin: Option<&'a [u8]>,
    pub(crate) metrics: Option<&'a [u8]>,
    /// Changes only with the values of these two. It is keyed by the RPC secret, so it cannot be used to guess a token.
    pub(crate) digest: String,
    /// The revision of the copy that contains them.
    pub(crate) revision: String,
}

/// `None` if [`plan`] would not copy them.
pub(crate) fn current_tokens<'a>(
    site: &'a Site,
    secrets: &'a BTreeMap<String, Arc<Secret>>,
) -> Option<CurrentTokens<'a>> {
    let rpc = rpc::read(site, secrets)?;
    let values = credential_values(site, secrets).ok()?;
    let tokens = ["admin-token", "metrics-token"].map(|key| {
        let found = values.iter().find(|value| value.key == key)?;
        Some(StaticCredential { key, source: "", value: found.bytes })
    });
    let present: Vec<_> = tokens.into_iter().flatten().collect();
    let digest = names::h16(&names::static_credentials_revision(&rpc.bytes, &present));
    let [admin, metrics] = tokens.map(|token| token.map(|token| token.value));
    Some(CurrentTokens { admin, metrics, digest, revision: revision(&site.id, &rpc, &values) })
}

/// Where each credential comes from, as the JSON object that garage-operator needs to take a site back. A list as earlier releases
/// wrote it stays while it is true.
fn sources(id: &ClusterId, values: &[Credential<'_>], stored: Option<&String>) -> String {
    let source = |it: &Credential<'_>| format!("{}/{}:{}", id.namespace, it.source.name, it.source.key);
    let sorted: BTreeMap<&str, String> = values.iter().map(|it| (it.key, source(it))).collect();
    let sorted = json!(sorted);
    let is_true =
        |stored: &&String| listed_credential_sources(stored).is_some_and(|listed| json!(listed) == sorted);
    stored.filter(is_true).cloned().unwrap_or_else(|| sorted.to_string())
}

/// Key of a copied credential, its volume, directory, file, mode and environment variable.
type Copied = (&'static str, &'static str, &'static str, &'static str, u32, Option<&'static str>);

struct Credential<'a> {
    key: &'static str,
    source: SecretKey,
    bytes: &'a [u8],
}

/// The configured credentials and their values; trimmed.
fn credential_values<'a>(
    site: &'a Site,
    secrets: &'a BTreeMap<String, Arc<Secret>>,
) -> Result<Vec<Credential<'a>>, String> {
    let admin = &admin_token::source(site);
    let mut wanted = vec![("admin-token", admin)];
    wanted.extend(site.secrets.metrics_token.as_ref().map(|source| ("metrics-token", source)));
    wanted.extend(site.secrets.consul.iter().map(|(key, source)| (*key, source)));
    let mut values = Vec::new();
    for (key, source) in wanted {
        let Some(bytes) = value(secrets, source) else {
            let SecretKey { name, key: entry } = source;
            return Err(if secrets.contains_key(name) {
                format!("Secret {name} has no key {entry} ({key}); create it")
            } else {
                format!("Secret {name} does not exist; create it with the key {entry}")
            });
        };
        let bytes = bytes.trim_ascii();
        let is_token = key.ends_with("-token");
        if bytes.is_empty() || (is_token && !bytes.iter().all(u8::is_ascii_graphic)) {
            return Err(format!(
                "key {} of Secret {} is not a token: it must be visible ASCII characters on one line",
                source.key, source.name
            ));
        }
        if matches!(key, "admin-token" | "metrics-token") && bytes.contains(&b'.') {
            return Err(format!(
                "key {} of Secret {} contains a '.', which makes Garage read it as another kind of token; \
                 use a token without one",
                source.key, source.name
            ));
        }
        values.push(Credential { key, source: source.clone(), bytes });
    }
    Ok(values)
}

/// Y3: Pods take a changed RPC secret from the copy of the tokens, which has a new name. A kubelet may keep the old value of an
/// immutable Secret that was created again.
fn copied(rpc: &Rpc<'_>) -> Option<String> {
    rpc.replaces.map(|_| hex::encode(rpc.bytes))
}

fn revision(id: &ClusterId, rpc: &Rpc<'_>, values: &[Credential<'_>]) -> String {
    let copied = copied(rpc);
    let own = copied.iter().map(|it| StaticCredential {
        key: ClusterId::RPC_SECRET_KEY,
        source: "",
        value: it.as_bytes(),
    });
    let sources: Vec<String> =
        values.iter().map(|v| format!("{}/{}:{}", id.namespace, v.source.name, v.source.key)).collect();
    let credentials: Vec<StaticCredential<'_>> = values
        .iter()
        .zip(&sources)
        .map(|(v, source)| StaticCredential { key: v.key, source, value: v.bytes })
        .chain(own)
        .collect();
    names::static_credentials_revision(&rpc.bytes, &credentials)
}

/// garage-operator refuses a copy without its revision (N82).
fn credentials_object(
    id: &ClusterId,
    name: &str,
    revision: &str,
    rpc: &Rpc<'_>,
    values: &[Credential<'_>],
) -> Object {
    let mut labels = labels::cluster(id);
    labels.insert(label::STATIC_CREDENTIALS_SNAPSHOT.into(), "true".into());
    let data: Map<String, Value> = values
        .iter()
        .map(|value| (value.key.to_owned(), String::from_utf8_lossy(value.bytes).into_owned().into()))
        .chain(copied(rpc).map(|it| (ClusterId::RPC_SECRET_KEY.to_owned(), it.into())))
        .collect();
    let annotations =
        Map::from_iter([(annotation::cluster::STATIC_CREDENTIALS_REVISION.to_owned(), revision.into())]);
    secret_object(id, name, &labels, &annotations, &data.into())
}

/// Sets annotations on the GarageCluster, on the very object that was read.
fn annotate(
    id: &ClusterId,
    current: &BTreeMap<String, String>,
    resource_version: &str,
    entries: &[(&str, String)],
) -> Action {
    let mut patch = PatchBuilder::new()
        .unchanged(&id.uid, resource_version)
        .ensure_map("annotations", !current.is_empty());
    for (key, value) in entries {
        patch = patch.set_entry("annotations", key, current.get(*key).map(String::as_str), value.as_str());
    }
    Action::Patch {
        target: Target::namespaced(Kind::GarageCluster, &id.namespace, &id.name),
        status: false,
        patch: patch.build(),
        dry_run: false,
    }
}

/// Y2: the Secrets that a change of the RPC secret creates: that with the `next` value, and the copy of the tokens.
pub(crate) fn after_change(
    site: &Site,
    secrets: &BTreeMap<String, Arc<Secret>>,
    next: &[u8; 32],
    old: &str,
) -> Result<Vec<Object>, String> {
    let (values, old) = (credential_values(site, secrets)?, old.to_owned());
    let rpc = Rpc { secret: &Secret::default(), bytes: *next, replaces: Some(&old) };
    let revision = revision(&site.id, &rpc, &values);
    let name = names::static_credentials_name(&site.id.name, &revision);
    Ok(vec![
        rpc::object(site, next, Some(&old)),
        credentials_object(&site.id, &name, &revision, &rpc, &values),
    ])
}
