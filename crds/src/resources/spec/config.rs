//! The spec fields that produce garage.toml, Services and Secrets.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::units::{DurationText, Quantity};

/// A key of a Secret in the same namespace.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecretKeyRef {
    /// Name of the Secret.
    #[serde(default)]
    #[schemars(extend("default" = ""))]
    pub name: String,
    /// The key in the Secret.
    pub key: String,
    /// Whether the Secret or the key may be missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub optional: Option<bool>,
}

/// `spec.replication`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicationSpec {
    /// The number of storage nodes that hold each object.
    #[schemars(extend("default" = 3))]
    #[schemars(range(min = 1, max = 7))]
    pub factor: Option<i32>,
    /// The quorums for reads and writes. `degraded` reads from one node. `dangerous` also writes to one node.
    #[schemars(extend("default" = "consistent"))]
    pub consistency_mode: Option<ConsistencyMode>,
    /// Whether copies are spread over as many zones as possible (`Maximum`) or a minimum number (`AtLeast`).
    pub zone_redundancy_mode: Option<ZoneRedundancyMode>,
    /// The minimum number of zones for each object, with `AtLeast`.
    #[schemars(range(min = 1, max = 7))]
    pub zone_redundancy_min_zones: Option<i32>,
    /// Whether members on claims may share a Node, as in a trial on a single Node. The loss of that Node can then take every copy.
    pub allow_shared_nodes: Option<bool>,
}

impl ReplicationSpec {
    /// Factor of a spec that does not say it.
    pub(crate) const DEFAULT_FACTOR: i32 = 3;

    /// Why a site of this factor and mode needs each of its nodes, in the words that follow both; `None` where it does without
    /// any one of them.
    pub fn needs_every_node(factor: i64, consistency_mode: &str) -> Option<&'static str> {
        match (factor, consistency_mode) {
            (2, "dangerous") | (3.., _) => None,
            (2, _) => Some("needs both nodes for a write"),
            _ => Some("has the only copy of each object on one node"),
        }
    }
}

/// `replication.consistencyMode`, in Garage's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "lowercase")]
pub enum ConsistencyMode {
    /// Read after write.
    #[default]
    Consistent,
    /// Reads from one node, writes to a quorum.
    Degraded,
    /// Reads from and writes to one node.
    Dangerous,
}

/// `replication.zoneRedundancyMode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum ZoneRedundancyMode {
    /// As many zones as there are.
    Maximum,
    /// A number of them.
    AtLeast,
}

/// `spec.network`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkSpec {
    /// The RPC port.
    #[schemars(extend("default" = 3901))]
    pub rpc_bind_port: Option<i32>,
    /// The RPC address to listen on. A port in it overrides `rpcBindPort`.
    pub rpc_bind_address: Option<String>,
    /// The RPC address that a node advertises to its peers.
    pub rpc_public_addr: Option<String>,
    /// The subnet in which Garage detects its public RPC address.
    pub rpc_public_addr_subnet: Option<String>,
    /// Whether outgoing connections use the bind address.
    pub rpc_bind_outgoing: Option<bool>,
    /// The Secret with the RPC secret. Defaults to a generated secret.
    pub rpc_secret_ref: Option<SecretKeyRef>,
    /// Garage's ping timeout.
    pub rpc_ping_timeout: Option<DurationText>,
    /// Garage's RPC timeout. Defaults to 60s, or to 300s with `remoteClusters` or a `siteRole`.
    pub rpc_timeout: Option<DurationText>,
    /// Peers written to garage.toml.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bootstrap_peers: Vec<String>,
    /// The Service for clients.
    pub service: Option<ServiceSpec>,
}

impl NetworkSpec {
    /// The RPC timeout outside of a federation. A request can wait this long for a dead machine.
    pub(crate) const DEFAULT_RPC_TIMEOUT: Duration = Duration::from_secs(60);
}

/// `network.service`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceSpec {
    /// `ClusterIP`, `NodePort` or `LoadBalancer`.
    #[schemars(extend("default" = "ClusterIP", "enum" = ["ClusterIP", "NodePort", "LoadBalancer"]))]
    pub r#type: Option<String>,
    /// Labels of the Service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the Service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// The requested load balancer address.
    #[serde(rename = "loadBalancerIP")]
    pub load_balancer_ip: Option<String>,
    /// The CIDR ranges that may connect to the load balancer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub load_balancer_source_ranges: Vec<String>,
    /// `Cluster` or `Local`.
    pub external_traffic_policy: Option<String>,
    /// Whether a `NodePort` or `LoadBalancer` Service has the port of the Admin API, which has no TLS. Defaults to true only in a federation.
    pub expose_admin: Option<bool>,
}

/// `spec.s3Api`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct S3ApiSpec {
    /// The port to listen on.
    #[schemars(extend("default" = 3900))]
    pub bind_port: Option<i32>,
    /// The address to listen on. A port in it overrides `bindPort`.
    pub bind_address: Option<String>,
    /// The S3 region that clients sign requests for.
    #[schemars(extend("default" = "garage"))]
    pub region: Option<String>,
    /// Domain of virtual-hosted buckets.
    pub root_domain: Option<String>,
    /// The URL in the client configurations that Garage generates. Requires Garage 2.5.0.
    pub public_endpoint: Option<String>,
    /// Whether those client configurations use path-style bucket addresses.
    pub public_endpoint_path_style: Option<bool>,
}

/// `spec.k2vApi`: present means served.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct K2vApiSpec {
    /// The port to listen on.
    #[schemars(extend("default" = 3904))]
    pub bind_port: Option<i32>,
    /// The address to listen on. A port in it overrides `bindPort`.
    pub bind_address: Option<String>,
    /// The URL in the client configurations that Garage generates. Requires Garage 2.5.0.
    pub public_endpoint: Option<String>,
}

/// `spec.webApi`: served unless `enabled` is false.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WebApiSpec {
    /// Whether bucket websites are served. Defaults to true.
    pub enabled: Option<bool>,
    /// The domain of bucket websites. Defaults to `.<cluster>.<namespace>.svc`.
    pub root_domain: Option<String>,
    /// The port to listen on.
    #[schemars(extend("default" = 3902))]
    pub bind_port: Option<i32>,
    /// The address to listen on. A port in it overrides `bindPort`.
    pub bind_address: Option<String>,
    /// Whether metrics have a host label.
    pub add_host_to_metrics: Option<bool>,
}

/// `spec.admin`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdminSpec {
    /// The port to listen on.
    #[schemars(extend("default" = 3903))]
    pub bind_port: Option<i32>,
    /// The address to listen on. A port in it overrides `bindPort`.
    pub bind_address: Option<String>,
    /// The Secret with the admin token. Without it, a new site with storage gets a generated one.
    pub admin_token_secret_ref: Option<SecretKeyRef>,
    /// The Secret with the metrics token.
    pub metrics_token_secret_ref: Option<SecretKeyRef>,
    /// Whether metrics need a token.
    pub metrics_require_token: Option<bool>,
    /// The OpenTelemetry collector for Garage's traces.
    pub trace_sink: Option<String>,
}

/// `spec.database`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseSpec {
    /// The metadata database engine.
    #[schemars(extend("default" = "lmdb"))]
    pub engine: Option<DatabaseEngine>,
    /// Size of the LMDB map.
    pub lmdb_map_size: Option<Quantity>,
    /// Size of Fjall's block cache.
    pub fjall_block_cache_size: Option<Quantity>,
}

/// `database.engine`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "lowercase")]
pub enum DatabaseEngine {
    /// LMDB.
    #[default]
    Lmdb,
    /// SQLite.
    Sqlite,
    /// Fjall.
    Fjall,
}

impl DatabaseEngine {
    /// As garage.toml writes it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Lmdb => "lmdb",
            Self::Sqlite => "sqlite",
            Self::Fjall => "fjall",
        }
    }
}

impl ConsistencyMode {
    /// As garage.toml writes it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Consistent => "consistent",
            Self::Degraded => "degraded",
            Self::Dangerous => "dangerous",
        }
    }
}

/// `spec.blocks`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlocksSpec {
    /// Size of a block.
    pub size: Option<Quantity>,
    /// Memory for block buffers.
    pub ram_buffer_max: Option<Quantity>,
    /// The maximum number of concurrent block reads.
    #[schemars(range(min = 1))]
    pub max_concurrent_reads: Option<i64>,
    /// The maximum number of concurrent block writes for one request.
    #[schemars(range(min = 1))]
    pub max_concurrent_writes_per_request: Option<i64>,
    /// The compression level: `none` or a number.
    pub compression_level: Option<String>,
    /// Disables the periodic scrub.
    pub disable_scrub: Option<bool>,
    /// Whether Garage uses the local time zone instead of UTC.
    #[serde(rename = "useLocalTZ")]
    pub use_local_tz: Option<bool>,
}

/// `spec.discovery`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiscoverySpec {
    /// Peer discovery through Kubernetes.
    pub kubernetes: Option<KubernetesDiscovery>,
    /// Peer discovery through Consul.
    pub consul: Option<ConsulDiscovery>,
}

/// `discovery.kubernetes`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KubernetesDiscovery {
    /// Whether this feature is enabled.
    pub enabled: Option<bool>,
    /// The namespace in which peers register.
    pub namespace: Option<String>,
    /// The service name that peers register under.
    pub service_name: Option<String>,
    /// If true, Garage does not create or update its discovery CRD.
    #[serde(rename = "skipCRD")]
    pub skip_crd: Option<bool>,
}

/// `discovery.consul`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConsulDiscovery {
    /// Whether this feature is enabled.
    pub enabled: Option<bool>,
    /// `catalog` or `agent`.
    #[schemars(extend("default" = "catalog", "enum" = ["catalog", "agent"]))]
    pub api: Option<String>,
    /// Address of Consul.
    pub http_addr: Option<String>,
    /// The service name that peers register under.
    pub service_name: Option<String>,
    /// The path of the CA certificate file.
    pub ca_cert: Option<String>,
    /// The Secret with the CA certificate.
    pub ca_cert_secret_ref: Option<SecretKeyRef>,
    /// The Secret with the client certificate.
    pub client_cert_secret_ref: Option<SecretKeyRef>,
    /// The Secret with the client key.
    pub client_key_secret_ref: Option<SecretKeyRef>,
    /// The Secret with the Consul token.
    pub token_secret_ref: Option<SecretKeyRef>,
    /// Disables verification of Consul's certificate.
    pub tls_skip_verify: Option<bool>,
    /// Tags of the service.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// Metadata of the service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
    /// The datacenters to search for peers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// `spec.security`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecuritySpec {
    /// Whether Garage accepts secret files that other users can read.
    pub allow_insecure_secret_permissions: Option<bool>,
    /// Whether bucket names may be Punycode.
    pub allow_punycode: Option<bool>,
    /// Not supported. Do not set it.
    pub tls: Option<TlsSpec>,
}

/// `security.tls`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsSpec {
    /// Whether this feature is enabled.
    pub enabled: Option<bool>,
    /// The Secret with the certificate.
    pub cert_secret_ref: Option<SecretKeyRef>,
    /// The Secret with the private key.
    pub key_secret_ref: Option<SecretKeyRef>,
    /// The Secret with the CA certificate.
    pub ca_secret_ref: Option<SecretKeyRef>,
}

/// `spec.logging`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoggingSpec {
    /// The log filter, as in `RUST_LOG`. The default is `info` without the lines that have a request's URL, because that can have a signature.
    pub level: Option<String>,
    /// Whether Garage logs to syslog.
    pub syslog: Option<bool>,
    /// Whether Garage logs to journald.
    pub journald: Option<bool>,
}

/// `spec.workers`: Garage's worker variables.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkersSpec {
    /// Garage's `scrub-tranquility` variable.
    #[schemars(range(min = 0))]
    pub scrub_tranquility: Option<i32>,
    /// Garage's `resync-worker-count` variable.
    #[schemars(range(min = 1, max = 8))]
    pub resync_worker_count: Option<i32>,
    /// Garage's `resync-tranquility` variable.
    #[schemars(range(min = 0))]
    pub resync_tranquility: Option<i32>,
    /// How fast a member that lacks many blocks is refilled. Defaults to `Fast`. A refill never overrides `resyncWorkerCount`
    /// or `resyncTranquility` if they are set.
    pub refill_speed: Option<RefillSpeed>,
}

/// `workers.refillSpeed`, the slowest first.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum RefillSpeed {
    /// Garage's settings are left unchanged.
    Off,
    /// On average, one block is transferred at a time.
    Slow,
    /// As fast as possible without slowing down clients.
    #[default]
    Fast,
}
