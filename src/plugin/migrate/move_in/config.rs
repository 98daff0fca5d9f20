//! Translates garage.toml into the fields of a GarageCluster. Pure. No message repeats a value of the file, which can be a secret.

use std::net::SocketAddr;

use holdfast_crds::names::DiskLayout;
use holdfast_crds::storage::claims::METADATA_MOUNT;
use holdfast_crds::text::units::Quantity;
use serde_json::{Value, json};

use crate::migrate::checks::Findings;

#[derive(Clone, Copy)]
enum Form {
    Same,
    Text,
    Size,
    Milliseconds,
}

/// The settings that have a field, each with its path in the spec.
const FIELDS: [(&str, &str, Form); 31] = [
    ("replication_factor", "replication.factor", Form::Same),
    ("consistency_mode", "replication.consistencyMode", Form::Same),
    ("lmdb_map_size", "database.lmdbMapSize", Form::Size),
    ("fjall_block_cache_size", "database.fjallBlockCacheSize", Form::Size),
    ("metadata_fsync", "storage.metadataFsync", Form::Same),
    ("data_fsync", "storage.dataFsync", Form::Same),
    ("metadata_auto_snapshot_interval", "storage.metadataAutoSnapshotInterval", Form::Same),
    ("block_size", "blocks.size", Form::Size),
    ("block_ram_buffer_max", "blocks.ramBufferMax", Form::Size),
    ("block_max_concurrent_reads", "blocks.maxConcurrentReads", Form::Same),
    ("block_max_concurrent_writes_per_request", "blocks.maxConcurrentWritesPerRequest", Form::Same),
    ("compression_level", "blocks.compressionLevel", Form::Text),
    ("disable_scrub", "blocks.disableScrub", Form::Same),
    ("use_local_tz", "blocks.useLocalTZ", Form::Same),
    ("allow_world_readable_secrets", "security.allowInsecureSecretPermissions", Form::Same),
    ("allow_punycode", "security.allowPunycode", Form::Same),
    ("rpc_public_addr_subnet", "network.rpcPublicAddrSubnet", Form::Same),
    ("rpc_bind_outgoing", "network.rpcBindOutgoing", Form::Same),
    ("rpc_ping_timeout_msec", "network.rpcPingTimeout", Form::Milliseconds),
    ("rpc_timeout_msec", "network.rpcTimeout", Form::Milliseconds),
    ("s3_api.s3_region", "s3Api.region", Form::Same),
    ("s3_api.root_domain", "s3Api.rootDomain", Form::Same),
    ("s3_api.public_endpoint", "s3Api.publicEndpoint", Form::Same),
    ("s3_api.public_endpoint_path_style", "s3Api.publicEndpointPathStyle", Form::Same),
    ("k2v_api.public_endpoint", "k2vApi.publicEndpoint", Form::Same),
    ("s3_web.root_domain", "webApi.rootDomain", Form::Same),
    ("s3_web.add_host_to_metrics", "webApi.addHostToMetrics", Form::Same),
    ("admin.metrics_require_token", "admin.metricsRequireToken", Form::Same),
    ("admin.trace_sink", "admin.traceSink", Form::Same),
    ("db_engine", "database.engine", Form::Same),
    ("metadata_snapshots_dir", "storage.metadataSnapshotsDir", Form::Same),
];

/// Each address to listen on, the start of the name of its two fields, and the name of its port in the operator's Service.
const LISTENERS: [(&str, &str, &str); 5] = [
    ("rpc_bind_addr", "network.rpcBind", "rpc"),
    ("s3_api.api_bind_addr", "s3Api.bind", "s3"),
    ("k2v_api.api_bind_addr", "k2vApi.bind", "k2v"),
    ("s3_web.bind_addr", "webApi.bind", "web"),
    ("admin.api_bind_addr", "admin.bind", "admin"),
];

/// How nodes find each other. A moved member dials the addresses that it has saved, and the operator connects the members.
const DISCOVERY: [&str; 4] =
    ["kubernetes_discovery", "consul_discovery", "bootstrap_peers", "rpc_public_addr"];

/// The settings that are read elsewhere, and one that Garage ignores.
const KNOWN: [&str; 9] = [
    "metadata_dir",
    "data_dir",
    "rpc_secret",
    "rpc_secret_file",
    "admin.admin_token",
    "admin.admin_token_file",
    "admin.metrics_token",
    "admin.metrics_token_file",
    "s3_web.index",
];

/// The parsed file.
pub(crate) struct Config(Value);

/// Whether an init container or an entry point must still replace a part of this text.
pub(crate) fn is_placeholder(text: &str) -> bool {
    text.contains("${") || text.contains("$(") || text.starts_with('$') || text.matches("__").count() > 1
}

/// Sets a field, given as `a.b`.
pub(crate) fn set(spec: &mut Value, path: &str, value: impl Into<Value>) {
    *path.split('.').fold(spec, |parent, key| &mut parent[key]) = value.into();
}

/// A size as Garage writes it, such as `256MiB` or `10 m`, in bytes.
fn bytes(value: &Value) -> Option<u64> {
    let Some(text) = value.as_str() else { return value.as_u64() };
    let text = text.replace(' ', "").to_ascii_uppercase();
    let text = text.trim_end_matches('B').replace('I', "i");
    let text = text.strip_suffix('K').map_or_else(|| text.clone(), |number| format!("{number}k"));
    text.parse::<Quantity>().ok()?.bytes().ok()
}

impl Config {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        toml::from_str(text).map(Self).map_err(|error| {
            let before = error.span().and_then(|it| text.get(..it.start)).unwrap_or_default();
            format!(
                "line {} of its garage.toml is not TOML; replace any placeholder there with its value",
                before.matches('\n').count() + 1
            )
        })
    }

    pub(crate) fn get(&self, path: &str) -> &Value {
        path.split('.').fold(&self.0, |parent, key| &parent[key])
    }

    /// The name of each port that Garage listens on, with its number.
    pub(crate) fn ports(&self) -> impl Iterator<Item = (&'static str, u16)> {
        let port = |key: &str| Some(self.get(key).as_str()?.parse::<SocketAddr>().ok()?.port());
        LISTENERS.into_iter().filter_map(move |(key, _, name)| Some((name, port(key)?)))
    }

    /// The engine under the name that the spec has for it.
    pub(crate) fn engine(&self) -> &str {
        match self.get("db_engine").as_str().unwrap_or("lmdb") {
            "heed" => "lmdb",
            "sqlite3" | "rusqlite" => "sqlite",
            other => other,
        }
    }

    fn keys(&self) -> Vec<String> {
        let below = |(key, value): (&String, &Value)| match value.as_object() {
            Some(table) if !DISCOVERY.contains(&key.as_str()) => {
                table.keys().map(|it| format!("{key}.{it}")).collect()
            }
            _ => vec![key.clone()],
        };
        self.0.as_object().into_iter().flatten().flat_map(below).collect()
    }

    /// The spec with the same settings.
    pub(crate) fn spec(&self, found: &mut Findings) -> Value {
        // The default of a new site would fill a small metadata disk.
        let mut spec = json!({"storage": {"layoutPolicy": "Manual", "metadataAutoSnapshotInterval": ""}});
        let mut dropped = Vec::new();
        for key in self.keys() {
            let value = self.get(&key);
            let result = if KNOWN.contains(&key.as_str()) {
                Ok(())
            } else if DISCOVERY.contains(&key.as_str()) {
                dropped.extend((*value != json!([])).then(|| key.clone()));
                Ok(())
            } else if value.as_str().is_some_and(is_placeholder) {
                Err("has a placeholder; write its value into the file")
            } else if let Some((_, path, form)) = FIELDS.iter().find(|(it, ..)| *it == key) {
                self.translate(&key, *form).map(|value| set(&mut spec, path, value))
            } else if let Some((_, path, name)) = LISTENERS.iter().find(|(it, ..)| *it == key) {
                listen(&mut spec, path, name, value)
            } else {
                Err("has no field in a GarageCluster; remove it from the file, and let the Pods restart")
            };
            found.blockers.extend(result.err().map(|why| format!("the setting {key} of garage.toml {why}")));
        }
        set(&mut spec, "database.engine", self.engine());
        if self.get("s3_web").is_null() {
            set(&mut spec, "webApi.enabled", false);
        }
        if !dropped.is_empty() {
            let dropped = dropped.join(", ");
            found.warnings.push(format!("the members get no {dropped}, because the operator connects them"));
        }
        spec
    }

    fn translate(&self, key: &str, form: Form) -> Result<Value, &'static str> {
        let value = self.get(key);
        match form {
            Form::Same if key == "metadata_snapshots_dir" => {
                let moved = |(from, to): (&str, &str)| {
                    let rest =
                        value.as_str()?.strip_prefix(self.get(from).as_str()?.trim_end_matches('/'))?;
                    rest.starts_with('/').then(|| format!("{to}{rest}").into())
                };
                let mut places =
                    [("metadata_dir", METADATA_MOUNT), ("data_dir", DiskLayout::DATA_PATH)].into_iter();
                places
                    .find_map(moved)
                    .ok_or("is on a volume that a member cannot mount; choose a directory below data_dir")
            }
            Form::Same => Ok(value.clone()),
            Form::Text => Ok(value.as_str().map_or_else(|| value.to_string(), str::to_owned).into()),
            Form::Size => bytes(value)
                .map(|it| Quantity::from_bytes(it).as_str().into())
                .ok_or("is not a size; write it in bytes"),
            Form::Milliseconds => {
                value.as_u64().map(|it| format!("{it}ms").into()).ok_or("is not a number; correct it")
            }
        }
    }
}

/// The operator must reach the Admin API, and every other API is behind a Service, so only a wildcard address is of use.
fn listen(spec: &mut Value, path: &str, name: &str, value: &Value) -> Result<(), &'static str> {
    let address = value.as_str().and_then(|it| it.parse::<SocketAddr>().ok());
    let address = address.filter(|it| it.ip().is_unspecified() || name == "admin");
    let address = address.ok_or("is not a TCP port on all addresses; use the form [::]:PORT")?;
    set(spec, &format!("{path}Port"), address.port());
    // A Pod without IPv6 cannot listen on the default.
    if address.is_ipv4() {
        set(spec, &format!("{path}Address"), "0.0.0.0");
    }
    Ok(())
}
