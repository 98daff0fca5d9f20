//! Derives the ports and the lines of garage.toml from a GarageCluster.

use std::net::SocketAddr;

use holdfast_crds::names::DiskLayout;
use holdfast_crds::reports::snapshots;
use holdfast_crds::resources::spec::{DatabaseEngine, SecretKeyRef};
use holdfast_crds::resources::v1beta2::{GarageCluster, GarageClusterSpec};
use holdfast_crds::storage::destructive::{self, DEFAULT_SNAPSHOT_DIRECTORY};
use holdfast_crds::storage::fsync::Fsync;
use holdfast_crds::text::units::{DurationText, Quantity};

use super::model::{Pool, Ports, TomlInput};
use super::toml::quoted;

/// Why the spec cannot be rendered.
type Invalid = String;

/// Lines of a section: a key is there when its value is.
#[derive(Default)]
struct Lines(Vec<(&'static str, String)>);

impl Lines {
    fn text(mut self, key: &'static str, value: Option<&String>) -> Self {
        self.0.extend(value.filter(|value| !value.is_empty()).map(|value| (key, quoted(value))));
        self
    }

    fn plain(mut self, key: &'static str, value: Option<impl ToString>) -> Self {
        self.0.extend(value.map(|value| (key, value.to_string())));
        self
    }

    fn bytes(self, key: &'static str, value: Option<&Quantity>) -> Result<Self, Invalid> {
        let bytes = value.map(Quantity::bytes).transpose().map_err(|error| format!("{key}: {error}"))?;
        Ok(self.plain(key, bytes))
    }

    fn millis(self, key: &'static str, value: Option<&DurationText>) -> Result<Self, Invalid> {
        let length =
            value.map(DurationText::duration).transpose().map_err(|error| format!("{key}: {error}"))?;
        Ok(self.plain(key, length.map(|length| length.as_millis())))
    }

    /// Garage does not start with one that has no host.
    fn url(self, key: &'static str, field: &str, value: Option<&String>) -> Result<Self, Invalid> {
        let url = value.filter(|url| !url.is_empty());
        match url.map(|url| url.parse::<http::Uri>()) {
            Some(Ok(parsed)) if parsed.authority().is_none() => {
                Err(format!("{field} is {url:?}, which has no host; use the form https://s3.example.net"))
            }
            Some(Err(error)) => Err(format!("{field} is {url:?}, which is not a URL: {error}")),
            _ => Ok(self.text(key, url)),
        }
    }

    fn strings(mut self, key: &'static str, values: &[String]) -> Self {
        if !values.is_empty() {
            let items: Vec<String> = values.iter().map(|value| quoted(value)).collect();
            self.0.push((key, format!("[{}]", items.join(", "))));
        }
        self
    }
}

/// Address and port that a process listens on. A port in the address wins over the port beside it.
fn bind(
    what: &str,
    address: Option<&String>,
    port: Option<i32>,
    default: u16,
) -> Result<(String, u16), Invalid> {
    let port = match port {
        None => default,
        Some(port) => u16::try_from(port)
            .ok()
            .filter(|port| *port != 0)
            .ok_or_else(|| format!("{what} is {port}; a port must be 1 to 65535"))?,
    };
    match address.filter(|address| !address.is_empty()) {
        None => Ok((format!("[::]:{port}"), port)),
        Some(address) => {
            if let Ok(socket) = address.parse::<SocketAddr>() {
                return Ok((address.clone(), socket.port()));
            }
            let bare = address.trim_start_matches('[').trim_end_matches(']');
            let ip: std::net::IpAddr = bare
                .parse()
                .map_err(|_| format!("{what}: {address:?} is not an IP address with an optional port"))?;
            Ok((SocketAddr::new(ip, port).to_string(), port))
        }
    }
}

pub(super) fn read(
    cluster: &GarageCluster,
    name: &str,
    namespace: &str,
) -> Result<(Ports, TomlInput), Invalid> {
    let spec = &cluster.spec;
    let network = spec.network.clone().unwrap_or_default();
    let storage = spec.storage.clone().unwrap_or_default();
    let database = spec.database.clone().unwrap_or_default();
    let blocks = spec.blocks.clone().unwrap_or_default();
    let security = spec.security.clone().unwrap_or_default();
    let s3 = spec.s3_api.clone().unwrap_or_default();
    let web = spec.web_api.clone().unwrap_or_default();
    let admin = spec.admin.clone().unwrap_or_default();

    let (rpc_bind_addr, rpc) =
        bind("network.rpcBindAddress", network.rpc_bind_address.as_ref(), network.rpc_bind_port, 3901)?;
    let (s3_bind, s3_port) = bind("s3Api.bindAddress", s3.bind_address.as_ref(), s3.bind_port, 3900)?;
    let (admin_bind_addr, admin_port) =
        bind("admin.bindAddress", admin.bind_address.as_ref(), admin.bind_port, 3903)?;
    let k2v = spec
        .k2v_api
        .as_ref()
        .map(|k2v| bind("k2vApi.bindAddress", k2v.bind_address.as_ref(), k2v.bind_port, 3904))
        .transpose()?;
    let web_bind = web
        .enabled
        .unwrap_or(true)
        .then(|| bind("webApi.bindAddress", web.bind_address.as_ref(), web.bind_port, 3902))
        .transpose()?;

    if s3.public_endpoint_path_style == Some(false) && s3.root_domain.is_none() {
        let why = "s3Api.publicEndpointPathStyle is false, which needs s3Api.rootDomain: Garage does not start without it";
        return Err(why.to_owned());
    }
    if let Some(why) = storage.metadata_auto_snapshot_interval.as_deref().and_then(snapshots::refusal) {
        return Err(why);
    }
    let compression = match blocks.compression_level.as_deref() {
        None | Some("") => None,
        Some("none") => Some(quoted("none")),
        Some(level) => Some(
            level
                .parse::<i32>()
                .map_err(|_| {
                    format!("blocks.compressionLevel is {level:?}; it must be `none` or a whole number")
                })?
                .to_string(),
        ),
    };
    let rpc_timeout = spec.rpc_timeout().map_err(|error| format!("rpc_timeout_msec: {error}"))?;
    let engine = database.engine.unwrap_or(DatabaseEngine::Lmdb);
    let default_domain = format!(".{name}.{namespace}.svc");
    let discovery = spec.discovery.clone().unwrap_or_default();
    let kubernetes =
        discovery.kubernetes.filter(|kubernetes| kubernetes.enabled.unwrap_or(false)).map(|kubernetes| {
            Lines::default()
                .text("namespace", Some(kubernetes.namespace.as_ref().unwrap_or(&namespace.to_owned())))
                .text("service_name", Some(kubernetes.service_name.as_ref().unwrap_or(&name.to_owned())))
                .plain("skip_crd", Some(kubernetes.skip_crd.unwrap_or(false)))
                .0
        });
    let consul = discovery.consul.filter(|consul| consul.enabled.unwrap_or(false)).map(|consul| {
        let file = |reference: Option<&SecretKeyRef>, path: &str| reference.map(|_| path.to_owned());
        let ca = consul
            .ca_cert
            .clone()
            .or_else(|| file(consul.ca_cert_secret_ref.as_ref(), "/secrets/consul/ca/ca.crt"));
        let cert = file(consul.client_cert_secret_ref.as_ref(), "/secrets/consul/client-cert/tls.crt");
        let key = file(consul.client_key_secret_ref.as_ref(), "/secrets/consul/client-key/tls.key");
        let mut lines = Lines::default()
            .text("api", Some(&consul.api.unwrap_or_else(|| "catalog".to_owned())))
            .text("consul_http_addr", consul.http_addr.as_ref())
            .text("service_name", consul.service_name.as_ref())
            .text("ca_cert", ca.as_ref())
            .text("client_cert", cert.as_ref())
            .text("client_key", key.as_ref())
            .plain("tls_skip_verify", consul.tls_skip_verify)
            .strings("tags", &consul.tags);
        if !consul.meta.is_empty() {
            let pairs: Vec<String> = consul
                .meta
                .iter()
                .map(|(key, value)| format!("{} = {}", quoted(key), quoted(value)))
                .collect();
            lines.0.push(("meta", format!("{{ {} }}", pairs.join(", "))));
        }
        lines.strings("datacenters", &consul.datacenters).0
    });
    let metrics_token = admin
        .metrics_token_secret_ref
        .as_ref()
        .filter(|reference| !reference.name.is_empty())
        .map(|_| "/secrets/metrics/metrics-token".to_owned());

    let toml = TomlInput {
        db_engine: engine.as_str().to_owned(),
        after_db_engine: Lines::default()
            .bytes("lmdb_map_size", database.lmdb_map_size.as_ref())?
            .bytes("fjall_block_cache_size", database.fjall_block_cache_size.as_ref())?
            .0,
        consistency_mode: spec.consistency_mode().as_str().to_owned(),
        after_consistency_mode: Lines::default()
            .plain("metadata_fsync", Some(Fsync::Metadata.is_on(cluster)))
            .plain("data_fsync", Some(Fsync::Data.is_on(cluster)))
            .text("metadata_snapshots_dir", storage.metadata_snapshots_dir.as_ref())
            .text("metadata_auto_snapshot_interval", storage.metadata_auto_snapshot_interval.as_ref())
            .bytes("block_size", blocks.size.as_ref())?
            .bytes("block_ram_buffer_max", blocks.ram_buffer_max.as_ref())?
            .plain("block_max_concurrent_reads", blocks.max_concurrent_reads)
            .plain("block_max_concurrent_writes_per_request", blocks.max_concurrent_writes_per_request)
            .plain("compression_level", compression)
            .plain("disable_scrub", blocks.disable_scrub)
            .plain("use_local_tz", blocks.use_local_tz)
            .plain("allow_world_readable_secrets", security.allow_insecure_secret_permissions)
            .plain("allow_punycode", security.allow_punycode)
            .0,
        rpc_bind_addr,
        after_rpc_secret_file: Lines::default()
            .text("rpc_public_addr_subnet", network.rpc_public_addr_subnet.as_ref())
            .plain("rpc_bind_outgoing", network.rpc_bind_outgoing)
            .millis("rpc_ping_timeout_msec", network.rpc_ping_timeout.as_ref())?
            .plain("rpc_timeout_msec", rpc_timeout.map(|length| length.as_millis()))
            .0,
        bootstrap_peers: network.bootstrap_peers,
        s3_api: Lines::default()
            .text("api_bind_addr", Some(&s3_bind))
            .text(
                "s3_region",
                Some(&s3.region.filter(|r| !r.is_empty()).unwrap_or_else(|| "garage".to_owned())),
            )
            .text("root_domain", s3.root_domain.as_ref())
            .url("public_endpoint", "s3Api.publicEndpoint", s3.public_endpoint.as_ref())?
            .plain("public_endpoint_path_style", s3.public_endpoint_path_style)
            .0,
        k2v_api: k2v
            .as_ref()
            .map(|(address, _)| {
                let endpoint = spec.k2v_api.as_ref().and_then(|k2v| k2v.public_endpoint.as_ref());
                Lines::default()
                    .text("api_bind_addr", Some(address))
                    .url("public_endpoint", "k2vApi.publicEndpoint", endpoint)
                    .map(|lines| lines.0)
            })
            .transpose()?,
        s3_web: web_bind.as_ref().map(|(address, _)| {
            Lines::default()
                .text("bind_addr", Some(address))
                .text(
                    "root_domain",
                    Some(web.root_domain.as_ref().filter(|d| !d.is_empty()).unwrap_or(&default_domain)),
                )
                .plain("add_host_to_metrics", web.add_host_to_metrics)
                .0
        }),
        admin_bind_addr,
        after_admin_token_file: Lines::default()
            .text("metrics_token_file", metrics_token.as_ref())
            .plain("metrics_require_token", admin.metrics_require_token)
            .text("trace_sink", admin.trace_sink.as_ref())
            .0,
        kubernetes_discovery: kubernetes,
        consul_discovery: consul,
    };
    let ports = Ports {
        rpc,
        s3: s3_port,
        admin: admin_port,
        k2v: k2v.map(|(_, port)| port),
        web: web_bind.map(|(_, port)| port),
    };
    Ok((ports, toml))
}

/// N156: removes the lines with which Garage would destroy data, so that it uses its defaults. Returns why. The error is a data path of a
/// pool on which even the default would.
pub(super) fn omit_destructive(
    toml: &mut TomlInput,
    spec: &GarageClusterSpec,
    pools: &[Pool],
) -> Result<Vec<String>, Invalid> {
    let paths = pools.iter().flat_map(|pool| pool.disks.data_paths()).map(|path| path.path.as_str());
    let harm = |directory: &str| {
        destructive::snapshot_directory(directory, paths.clone().chain([DiskLayout::DATA_PATH]))
    };
    let directory =
        spec.storage.as_ref().and_then(|it| it.metadata_snapshots_dir.as_deref()).filter(|it| !it.is_empty());
    let of_directory = directory.and_then(harm);
    if let Some(why) =
        harm(DEFAULT_SNAPSHOT_DIRECTORY).filter(|_| directory.is_none() || of_directory.is_some())
    {
        return Err(why);
    }
    let size = spec.blocks.as_ref().and_then(|blocks| blocks.size.as_ref()?.bytes().ok());
    let omit = |(key, why): (&str, Option<String>)| {
        toml.after_consistency_mode.retain(|(have, _)| why.is_none() || *have != key);
        why
    };
    let found =
        [("metadata_snapshots_dir", of_directory), ("block_size", size.and_then(destructive::block_size))];
    Ok(found.into_iter().filter_map(omit).collect())
}
