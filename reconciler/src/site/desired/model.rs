//! A GarageCluster's spec as the members need it: read once, validated, and with all defaults applied.

use std::collections::BTreeMap;

use holdfast_crds::ids::{MemberName, PoolName};
use holdfast_crds::names::{ClusterId, DiskLayout};
use holdfast_crds::resources::spec::RefillSpeed;
use holdfast_crds::storage::claims::Volumes;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;

use crate::garage::Version;

/// The settings for members, from the flags of `serve`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// `members.manage`.
    pub manage: bool,
    /// Image repository where the spec names neither image nor repository.
    pub image_repository: String,
    /// Image tag where the spec names no image.
    pub image_tag: String,
    /// This program's own image, for the init container of the members; without one they have none.
    pub own_image: Option<String>,
    /// The cluster's DNS domain, for `status.endpoints`.
    pub cluster_domain: String,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            manage: true,
            image_repository: "dxflrs/garage".to_owned(),
            image_tag: "v2.5.0".to_owned(),
            own_image: None,
            cluster_domain: "cluster.local".to_owned(),
        }
    }
}

/// What happens to a layout file with another replication factor before Garage starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LayoutSwitch {
    /// It is kept under another name.
    SetAside,
    /// The kept one takes its place.
    Restore,
}

/// A site that the operator runs.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent setting")]
pub(crate) struct Site {
    /// Who it is.
    pub id: ClusterId,
    /// `metadata.generation`.
    pub generation: i64,
    /// The node-local pools, in the order of the spec.
    pub pools: Vec<Pool>,
    /// The members on claims, by the names of their GarageNodes.
    pub(crate) claims: Vec<OnClaims>,
    /// The spec gives it a role in a federation, or names other sites.
    pub(crate) is_federated: bool,
    /// The members learn an address for a gateway that outlasts its Pod.
    pub(crate) has_gateway_address: bool,
    /// The settings of the spec that would destroy data and are not rendered, each with the next step.
    pub(crate) destructive: Vec<String>,
    /// `replication.factor`.
    pub factor: usize,
    /// `spec.zone`, else `default`.
    pub zone: String,
    /// `spec.zoneFrom.nodeLabel`.
    pub zone_from: Option<String>,
    /// `defaultNodeTags` without those that carry a reserved prefix.
    pub tags: Vec<String>,
    /// Ports of the processes.
    pub ports: Ports,
    /// Image that the spec or, where it names none, this release asks for.
    pub image: AskedImage,
    /// This program's own image.
    pub own_image: Option<String>,
    /// Set while the members may have different database engines.
    pub(crate) engine_chooser: Option<EngineChooser>,
    /// What a new Pod does to Garage's layout file while the replication factor changes.
    pub layout_switch: Option<LayoutSwitch>,
    /// Garage listens for no clients.
    pub is_closed: bool,
    /// Whether Garage counts days in local time.
    pub local_days: bool,
    /// `spec.diskWatch`.
    pub disk_watch: holdfast_crds::resources::spec::DiskWatch,
    /// `imagePullPolicy`.
    pub image_pull_policy: Option<String>,
    /// `imagePullSecrets`, unchanged.
    pub image_pull_secrets: Option<Value>,
    /// `serviceAccountName`.
    pub service_account_name: Option<String>,
    /// `logging`.
    pub logging: Logging,
    /// `updateStrategy` leaves restarting the members' Pods to the administrator.
    pub by_hand: bool,
    /// Worker variables of `spec.workers`.
    pub worker_variables: BTreeMap<&'static str, String>,
    /// How fast a member that lacks many blocks gets them.
    pub refill_speed: RefillSpeed,
    /// garage.toml of the site, without the data directories.
    pub toml: TomlInput,
    /// The snapshot interval in `toml` is the default, not the spec's (N91).
    pub(crate) has_default_snapshots: bool,
    /// `network.service`.
    pub service: ServiceInput,
    /// Where the secrets come from.
    pub secrets: SecretSources,
}

/// The init container that lets the metadata disk decide a member's database engine (U3).
#[derive(Debug, Clone)]
pub(crate) struct EngineChooser {
    pub(crate) image: String,
    /// Of several databases on one disk, the one that was written last is used, and not that of the spec's engine.
    pub(crate) prefers_newest: bool,
}

/// Which Garage is asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AskedImage {
    /// `spec.image`.
    Named(String),
    /// `spec.imageRepository`, with the tag of this release.
    From(String),
    /// That of this release.
    Default(String),
}

impl AskedImage {
    /// As it was asked for.
    pub(crate) fn as_str(&self) -> &str {
        let (Self::Named(image) | Self::From(image) | Self::Default(image)) = self;
        image
    }
}

/// One node-local pool.
#[derive(Debug, Clone)]
pub(crate) struct Pool {
    /// Its name.
    pub name: PoolName,
    /// Which Nodes.
    pub selector: LabelSelector,
    /// Capacity of a member's role in bytes.
    pub capacity: u64,
    /// The same as the spec writes it.
    pub capacity_text: String,
    /// Its directories.
    pub disks: DiskLayout,
    /// Capacity in bytes of each data path with more than one, by `path`.
    pub path_capacity: BTreeMap<String, u64>,
    /// Whether the pool has one `data` directory (else `dataPaths`).
    pub single_data: bool,
    /// `network.rpcPublicAddrTemplate`.
    pub rpc_public_addr_template: Option<String>,
    /// `podTemplate`.
    pub template: PodTemplate,
    /// Image of its `garage` containers.
    pub image: String,
    /// The image that replaces `image` once the members have their metadata snapshots (N51).
    pub withheld_image: Option<String>,
    /// The newest Garage that ran on a disk of its members, where one is known.
    pub newest: Option<Version>,
    /// Its workload stays as it is, whatever the spec says.
    pub stays: bool,
}

impl Pool {
    /// All directories on the Node.
    pub(crate) fn host_paths(&self) -> Vec<String> {
        std::iter::once(self.disks.metadata_host_path.clone())
            .chain(self.disks.data_paths().iter().map(|path| path.host_path.clone()))
            .collect()
    }

    /// The metadata directory.
    pub(crate) fn metadata(&self) -> Volume {
        Volume {
            name: "metadata".to_owned(),
            mount: "/data/metadata".to_owned(),
            host_path: self.disks.metadata_host_path.clone(),
            host_path_type: self.disks.metadata_host_path_type.clone(),
        }
    }

    /// Per volume name its directory and whether it has a marker, metadata first.
    pub(crate) fn volumes(&self) -> Vec<Volume> {
        let mut all = vec![self.metadata()];
        for (index, path) in self.disks.data_paths().iter().enumerate() {
            all.push(Volume {
                name: if self.single_data { "data".to_owned() } else { format!("data-{index}") },
                mount: path.path.clone(),
                host_path: path.host_path.clone(),
                host_path_type: path.host_path_type.clone(),
            });
        }
        all
    }

    /// The marker files that the administrator makes, one for each `Directory`.
    pub(crate) fn markers(&self) -> Vec<String> {
        self.volumes().iter().filter(|v| v.has_marker()).map(Volume::marker).collect()
    }
}

/// One member on claims: its GarageNode, completed with the settings of the cluster.
#[derive(Debug, Clone)]
pub(crate) struct OnClaims {
    /// Its name.
    pub(crate) member_name: MemberName,
    /// The name of its GarageNode.
    pub(crate) garage_node: String,
    /// The UID of its GarageNode.
    pub(crate) uid: String,
    /// The generation of its GarageNode.
    pub(crate) generation: i64,
    /// Whether it belongs to the default group.
    pub(crate) is_generated: bool,
    /// Its volumes; `None` if they are invalid or unsafe, so that its StatefulSet stays as it is.
    pub(crate) volumes: Option<Volumes>,
    /// The capacity of its role in bytes.
    pub(crate) capacity: Option<u64>,
    /// Its zone, unless its Node has the label `zone_from`.
    pub(crate) zone: String,
    /// The label of its Node that holds its zone.
    pub(crate) zone_from: Option<String>,
    /// The tags of its GarageNode.
    pub(crate) tags: Vec<String>,
    /// Its stable RPC address.
    pub(crate) public_address: Option<String>,
    /// That, or else the address of the whole site, which its role does not name.
    pub(crate) advertised_address: Option<String>,
    /// The Service whose address it is to advertise, while that has none.
    pub(crate) pending_service: Option<String>,
    /// Lines of garage.toml that replace the site's, as key and value.
    pub(crate) own_settings: Vec<(&'static str, String)>,
    /// Whether it has a garage.toml of its own.
    pub(crate) has_own_config: bool,
    /// Its Pod fields.
    pub(crate) template: PodTemplate,
    /// Its `nodeSelector`.
    pub(crate) node_selector: BTreeMap<String, String>,
    /// The settings of its container that a pool takes from the site.
    pub(crate) launch: Launch,
    /// The image that it asks for.
    pub(crate) asked_image: AskedImage,
    /// The image of its `garage` container.
    pub(crate) image: String,
    /// As [`Pool::withheld_image`].
    pub(crate) withheld_image: Option<String>,
    /// As [`Pool::newest`].
    pub(crate) newest: Option<Version>,
    /// Set if this is a gateway, which is rendered like a member.
    pub(crate) gateway: Option<GatewayPod>,
}

/// How the Pod of a gateway differs from that of a member.
#[derive(Debug, Clone)]
pub(crate) struct GatewayPod {
    /// Its StatefulSet belongs to the GarageCluster, and runs all replicas.
    pub(crate) is_edge: bool,
    /// The `emptyDir` that has its metadata, in place of a claim.
    pub(crate) empty_dir: Option<Value>,
    pub(crate) readiness_probe: Value,
}

impl OnClaims {
    /// The name of its GarageNode and of its StatefulSet.
    pub(crate) fn name(&self) -> &str {
        &self.garage_node
    }

    /// The mount paths of its volumes.
    pub(crate) fn mounts(&self) -> Vec<String> {
        self.volumes.iter().flat_map(Volumes::all).map(|volume| volume.mount.clone()).collect()
    }
}

/// How Garage's container is started.
#[derive(Debug, Clone, Default)]
pub(crate) struct Launch {
    /// `imagePullPolicy`.
    pub(crate) image_pull_policy: Option<String>,
    /// `imagePullSecrets`.
    pub(crate) image_pull_secrets: Option<Value>,
    /// `serviceAccountName`.
    pub(crate) service_account_name: Option<String>,
    /// `logging`.
    pub(crate) logging: Logging,
}

impl Site {
    /// How Garage's container is started, unless a GarageNode overrides it.
    pub(crate) fn launch(&self) -> Launch {
        Launch {
            image_pull_policy: self.image_pull_policy.clone(),
            image_pull_secrets: self.image_pull_secrets.clone(),
            service_account_name: self.service_account_name.clone(),
            logging: self.logging.clone(),
        }
    }
}

/// One directory of a pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Volume {
    /// Name of the volume in the Pod.
    pub name: String,
    /// Where the Pod sees it.
    pub mount: String,
    /// Where it is on the Node.
    pub host_path: String,
    /// `Directory` or `DirectoryOrCreate`.
    pub host_path_type: String,
}

impl Volume {
    /// Whether a marker guards it (N7).
    pub(crate) fn has_marker(&self) -> bool {
        self.host_path_type == "Directory"
    }

    /// The marker's path on the Node.
    pub(crate) fn marker(&self) -> String {
        format!("{}/.garage-volume-id", self.host_path.trim_end_matches('/'))
    }
}

/// A pool's `podTemplate`, in the API's own shapes.
#[derive(Debug, Clone, Default)]
pub(crate) struct PodTemplate {
    /// `podLabels`.
    pub labels: BTreeMap<String, String>,
    /// `podAnnotations`.
    pub annotations: BTreeMap<String, String>,
    /// `resources`.
    pub resources: Option<Value>,
    /// `tolerations`.
    pub tolerations: Option<Value>,
    /// `affinity`.
    pub affinity: Option<Value>,
    /// `topologySpreadConstraints`.
    pub topology_spread_constraints: Option<Value>,
    /// `priorityClassName`.
    pub priority_class_name: Option<String>,
    /// `securityContext` of the Pod.
    pub security_context: Option<Value>,
    /// `securityContext` of the container.
    pub container_security_context: Option<Value>,
    /// `env`.
    pub env: Vec<Value>,
    /// `envFrom`.
    pub env_from: Option<Value>,
    /// `initContainers`.
    pub init_containers: Vec<Value>,
    /// `extraContainers`.
    pub extra_containers: Vec<Value>,
    /// `extraVolumes`.
    pub extra_volumes: Vec<Value>,
}

/// Ports of the processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ports {
    /// RPC between the nodes.
    pub rpc: u16,
    /// S3.
    pub s3: u16,
    /// Admin API.
    pub admin: u16,
    /// K2V, where it is configured.
    pub k2v: Option<u16>,
    /// Web, unless it is switched off.
    pub web: Option<u16>,
}

/// `spec.logging`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Logging {
    /// `RUST_LOG`.
    pub level: Option<String>,
    /// `GARAGE_LOG_TO_SYSLOG`.
    pub syslog: bool,
    /// `GARAGE_LOG_TO_JOURNALD`.
    pub journald: bool,
}

/// `spec.network.service`.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ServiceInput {
    /// `type`.
    pub service_type: Option<String>,
    /// The port of the Admin API is on an internal Service instead (N203).
    pub hides_admin: bool,
    /// `labels`.
    pub labels: BTreeMap<String, String>,
    /// `annotations`.
    pub annotations: BTreeMap<String, String>,
    /// `loadBalancerIP`, `loadBalancerSourceRanges` and `externalTrafficPolicy`, unchanged.
    pub rest: Vec<(&'static str, Value)>,
}

/// A key of a Secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SecretKey {
    /// Name of the Secret, in the cluster's namespace.
    pub name: String,
    /// The key.
    pub key: String,
}

/// Where the secrets come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SecretSources {
    /// `network.rpcSecretRef`.
    pub rpc: Option<SecretKey>,
    /// `admin.adminTokenSecretRef`.
    pub admin_token: Option<SecretKey>,
    /// `admin.metricsTokenSecretRef`.
    pub metrics_token: Option<SecretKey>,
    /// Key in the copy -> source, for Consul: `ca.crt`, `tls.crt`, `tls.key`, `consul-token`.
    pub consul: BTreeMap<&'static str, SecretKey>,
}

/// The settings in garage.toml other than the data directories, in file order. `None` omits the line.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TomlInput {
    /// `db_engine`.
    pub db_engine: String,
    /// Lines after `db_engine`: TOML key and value as written.
    pub after_db_engine: Vec<(&'static str, String)>,
    /// `consistency_mode`.
    pub consistency_mode: String,
    /// Lines after `consistency_mode`.
    pub after_consistency_mode: Vec<(&'static str, String)>,
    /// `rpc_bind_addr`.
    pub rpc_bind_addr: String,
    /// Lines after `rpc_secret_file`.
    pub after_rpc_secret_file: Vec<(&'static str, String)>,
    /// `network.bootstrapPeers`.
    pub bootstrap_peers: Vec<String>,
    /// `[s3_api]`.
    pub s3_api: Vec<(&'static str, String)>,
    /// `[k2v_api]`.
    pub k2v_api: Option<Vec<(&'static str, String)>>,
    /// `[s3_web]`.
    pub s3_web: Option<Vec<(&'static str, String)>>,
    /// `api_bind_addr` of `[admin]`.
    pub admin_bind_addr: String,
    /// Lines of `[admin]` after `admin_token_file`.
    pub after_admin_token_file: Vec<(&'static str, String)>,
    /// `[kubernetes_discovery]`.
    pub kubernetes_discovery: Option<Vec<(&'static str, String)>>,
    /// `[consul_discovery]`, without the token.
    pub consul_discovery: Option<Vec<(&'static str, String)>>,
}
