//! The ConfigMaps (with a Consul token: Secrets) that hold garage.toml.

use holdfast_crds::names::{self, ClusterId, DiskLayout, annotation::workload};
use holdfast_crds::storage::destructive::DEFAULT_SNAPSHOT_DIRECTORY;
use serde_json::{Map, Value, json};

use super::labels;
use crate::act::{Kind, Object};
use crate::site::desired::model::Pool;

/// The key in the object, and the file's name in the Pod.
pub(crate) const KEY: &str = "garage.toml";

/// A member's rendered configuration, with its name and hash.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct MemberConfig {
    /// Name of the object; content-addressed.
    pub name: String,
    /// SHA-256 of the text (or an HMAC, with a Consul token).
    pub hash: String,
    /// Whether the object is a Secret.
    pub sensitive: bool,
    /// The object.
    pub object: Object,
}

impl MemberConfig {
    fn setting(&self, key: &str) -> Option<toml::Value> {
        let text = self.object.value[if self.sensitive { "stringData" } else { "data" }][KEY].as_str()?;
        text.parse::<toml::Table>().ok()?.remove(key)
    }

    /// The data directories in which Garage stores no new blocks.
    pub(super) fn read_only_paths(&self) -> Vec<String> {
        let Some(toml::Value::Array(all)) = self.setting("data_dir") else { return Vec::new() };
        let read_only =
            all.iter().filter(|it| it.get("read_only").and_then(toml::Value::as_bool) == Some(true));
        read_only.filter_map(|it| Some(it.get("path")?.as_str()?.to_owned())).collect()
    }

    /// Where Garage keeps its metadata snapshots.
    pub(super) fn snapshot_directory(&self) -> String {
        let set = self.setting("metadata_snapshots_dir");
        set.as_ref().and_then(toml::Value::as_str).unwrap_or(DEFAULT_SNAPSHOT_DIRECTORY).to_owned()
    }
}

/// Renders a pool's configuration. `token_key` is the RPC secret when the text holds a Consul token.
pub(crate) fn pool(id: &ClusterId, pool: &Pool, text: &str, token_key: Option<&[u8; 32]>) -> MemberConfig {
    let hash = hash(text, token_key);
    let name = names::pool_config_name(&id.name, &pool.name, &hash, &pool.disks);
    let mut labels = labels::cluster(id);
    labels.insert(names::label::NODE_LOCAL_POOL.into(), pool.name.as_str().into());
    let base = names::pool_config_base_name(&id.name, &pool.name);
    let object = object(id, &name, &labels, &base, Some(&pool.disks), text, token_key.is_some());
    MemberConfig { name, hash, sensitive: token_key.is_some(), object }
}

/// The ConfigMap that no pool uses and that is always written.
pub(crate) fn shared(id: &ClusterId, text: &str, token_key: Option<&[u8; 32]>) -> Object {
    let name = names::shared_config_name(&id.name, &hash(text, token_key));
    let base = format!("{}-config", id.name);
    object(id, &name, &labels::cluster(id), &base, None, text, token_key.is_some())
}

/// The configuration of a member on claims: its own if `own` gives the name and UID of its GarageNode, else the shared one.
pub(crate) fn of_claims(
    id: &ClusterId,
    own: Option<(&str, &str)>,
    text: &str,
    token_key: Option<&[u8; 32]>,
) -> MemberConfig {
    let mut hash = hash(text, token_key);
    let object = match own {
        None => shared(id, text, token_key),
        Some((name, uid)) => {
            let base = format!("{}-nodecfg-{name}-{}", id.name, &names::sha256_hex(uid)[..8]);
            let name = format!("{base}-{}", &hash[..12]);
            object(id, &name, &labels::cluster(id), &base, None, text, token_key.is_some())
        }
    };
    // The Pods of a StatefulSet carry the short form.
    hash.truncate(16);
    MemberConfig { name: object.target().name, hash, sensitive: token_key.is_some(), object }
}

fn hash(text: &str, token_key: Option<&[u8; 32]>) -> String {
    match token_key {
        Some(key) => names::config_hash_with_token(text, key),
        None => names::config_hash(text),
    }
}

fn object(
    id: &ClusterId,
    name: &str,
    labels: &Map<String, Value>,
    base: &str,
    disks: Option<&DiskLayout>,
    text: &str,
    sensitive: bool,
) -> Object {
    let mut annotations = Map::new();
    annotations.insert(workload::CONFIG_BASE_NAME.into(), base.into());
    if let Some(disks) = disks {
        annotations.insert(workload::DISK_LAYOUT.into(), disks.to_annotation().into());
    }
    if sensitive {
        annotations.insert(workload::SENSITIVE_CONFIG.into(), "true".into());
    }
    let metadata = json!({
        "name": name,
        "namespace": id.namespace,
        "labels": labels,
        "annotations": annotations,
        "ownerReferences": labels::owner(id),
    });
    if sensitive {
        Object::new(
            Kind::Secret,
            json!({ "metadata": metadata, "immutable": true, "type": "Opaque", "stringData": { KEY: text } }),
        )
    } else {
        Object::new(
            Kind::ConfigMap,
            json!({ "metadata": metadata, "immutable": true, "data": { KEY: text } }),
        )
    }
}
