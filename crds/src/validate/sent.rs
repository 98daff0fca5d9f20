//! Builds the view of an object directly from its JSON.
//!
//! A review contains whole objects, often two. The rules read only a few annotations and fields of `spec` and `status`. The
//! parser skips everything else without copying it.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{self, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::RebuildProgress;
use super::view::{Annotations, ClusterView, NodeView, RawCluster, Service, Unreadable};
use crate::operations::removal::RemovalPhase;
use crate::reports::running::RunningConfig;
use crate::reports::status::SpentRequests;
use crate::resources::convert::Version;
use crate::resources::spec::{DatabaseEngine, MaintenanceSpec, RedundancyVerification};
use crate::resources::v1beta2::StorageTier;
use crate::text::json::Text;

impl<'de: 'a, 'a> Deserialize<'de> for Annotations<'a> {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Read;
        impl<'de> Visitor<'de> for Read {
            type Value = Annotations<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map of strings")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut all = Annotations::default();
                while let Some(name) = map.next_key::<Text<'de>>()? {
                    let value = map.next_value::<Option<Text<'de>>>()?.map_or(Cow::Borrowed(""), |t| t.0);
                    if !all.insert(&name.0, value) {
                        return Err(de::Error::custom("an annotation appears twice"));
                    }
                }
                Ok(all)
            }
        }
        deserializer.deserialize_map(Read)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Meta<'a> {
    #[serde(borrow)]
    name: Option<Text<'a>>,
    #[serde(borrow)]
    namespace: Option<Text<'a>>,
    deletion_timestamp: Option<IgnoredAny>,
    #[serde(borrow)]
    annotations: Option<Annotations<'a>>,
    #[serde(borrow)]
    labels: Option<&'a RawValue>,
    #[serde(borrow)]
    managed_fields: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Object<'a, Status> {
    #[serde(borrow)]
    api_version: Option<Text<'a>>,
    #[serde(borrow)]
    metadata: Option<Meta<'a>>,
    #[serde(borrow)]
    spec: Option<&'a RawValue>,
    status: Option<Status>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClusterSpec<'a> {
    #[serde(borrow)]
    storage: Option<StorageSpec<'a>>,
    #[serde(borrow)]
    gateway: Option<&'a RawValue>,
    replicas: Option<i64>,
    #[serde(borrow)]
    layout_policy: Option<Text<'a>>,
    connect_to: Option<IgnoredAny>,
    remote_clusters: Option<Vec<IgnoredAny>>,
    #[serde(borrow)]
    replication: Option<Replication<'a>>,
    #[serde(borrow)]
    layout_management: Option<LayoutManagement<'a>>,
    off_site_copy: Option<super::view::CopySchedule>,
    workers: Option<Workers>,
    #[serde(borrow)]
    image: Option<Text<'a>>,
    #[serde(borrow)]
    database: Option<Database<'a>>,
    #[serde(borrow)]
    update_strategy: Option<UpdateStrategy<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Database<'a> {
    #[serde(borrow)]
    engine: Option<Text<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct UpdateStrategy<'a> {
    #[serde(borrow, rename = "type")]
    kind: Option<Text<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StorageSpec<'a> {
    #[serde(borrow)]
    node_local_pools: Option<&'a RawValue>,
    replicas: Option<i64>,
    #[serde(borrow)]
    layout_policy: Option<Text<'a>>,
    #[serde(borrow)]
    metadata: Option<&'a RawValue>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Replication<'a> {
    factor: Option<i64>,
    #[serde(borrow)]
    consistency_mode: Option<Text<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LayoutManagement<'a> {
    #[serde(borrow)]
    site_role: Option<Text<'a>>,
    redundancy_verification: Option<RedundancyVerification>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Workers {
    resync_tranquility: Option<i64>,
}

#[derive(Deserialize)]
struct Pool<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ClusterStatus {
    node_local_service: Option<ServiceStatus>,
    spent_requests: Option<SpentRequests>,
    redundancy: Option<RedundancyStatus>,
    running_config: Option<RunningConfig>,
    member_removal: Option<RemovalStatus>,
    /// A record of a later release must not block every update.
    factor_change: Option<Box<serde_json::Value>>,
    member_rebuild: Option<RebuildStatus>,
    federation: Option<FederationStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct FederationStatus {
    coordinated: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RebuildStatus {
    request_token: Option<String>,
    completed_at: Option<IgnoredAny>,
    current: Option<IgnoredAny>,
    remaining: Option<Vec<IgnoredAny>>,
    copies: Option<bool>,
}

impl From<RebuildStatus> for RebuildProgress {
    fn from(status: RebuildStatus) -> Self {
        Self {
            copies: status.copies == Some(true) && status.completed_at.is_none(),
            completed_token: status.completed_at.and(status.request_token),
            has_turn: status.current.is_some(),
            is_partial: status.remaining.is_some_and(|members| !members.is_empty()),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RemovalStatus {
    accepts_requests: bool,
    current: Option<CurrentRemoval>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CurrentRemoval {
    member: String,
    phase: String,
}

impl CurrentRemoval {
    /// A phase of a later release counts as exclusive.
    fn exclusive(self) -> Option<String> {
        let phase =
            RemovalPhase::deserialize(de::value::StrDeserializer::<de::value::Error>::new(&self.phase));
        phase.map_or(true, RemovalPhase::is_exclusive).then_some(self.member)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RedundancyStatus {
    coordination: Option<IgnoredAny>,
    verification: Option<VerificationStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct VerificationStatus {
    request_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ServiceStatus {
    pool: Option<String>,
    kubernetes_node: Option<String>,
    garage_node: Option<String>,
    operation: Option<String>,
    phase: Option<String>,
    replacement: Option<ReplacementStatus>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ReplacementStatus {
    old_node_id: Option<String>,
    new_node_id: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeSpec<'a> {
    #[serde(borrow)]
    cluster_ref: Option<ClusterRef<'a>>,
    #[serde(borrow)]
    backing: Option<Text<'a>>,
    #[serde(borrow)]
    node_local_pool_name: Option<Text<'a>>,
    #[serde(borrow)]
    kubernetes_node_name: Option<Text<'a>>,
    gateway: Option<bool>,
    external: Option<IgnoredAny>,
    #[serde(borrow)]
    storage: Option<&'a RawValue>,
    maintenance: Option<MaintenanceSpec>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClusterRef<'a> {
    #[serde(borrow)]
    name: Option<Text<'a>>,
    #[serde(borrow)]
    namespace: Option<Text<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeStatus {
    node_id: Option<String>,
    bound_volumes: Option<crate::storage::claims::BoundVolumes>,
}

fn read<'a, T: Deserialize<'a>>(what: &'static str, json: &'a str) -> Result<T, Unreadable> {
    serde_json::from_str(json).map_err(|error| Unreadable::from_json(what, &error))
}

fn read_or_default<'a, T: Deserialize<'a> + Default>(
    what: &'static str,
    json: Option<&'a RawValue>,
) -> Result<T, Unreadable> {
    json.map_or_else(|| Ok(T::default()), |json| read(what, json.get()))
}

impl<'a> ClusterView<'a> {
    /// A Scale, as a cluster of which only the name and the number of replicas are known. It omits a zero.
    pub(super) fn from_scale(what: &'static str, json: &'a str) -> Result<Self, Unreadable> {
        let object: Object<'_, IgnoredAny> = read(what, json)?;
        let meta = object.metadata.unwrap_or_default();
        Ok(ClusterView {
            namespace: meta.namespace.unwrap_or_default().0,
            name: meta.name.unwrap_or_default().0,
            storage: true,
            replicas: read_or_default::<ClusterSpec<'_>>(what, object.spec)?.replicas.unwrap_or(0),
            ..ClusterView::default()
        })
    }

    /// Reads the parts from an object's JSON. `what` names it in an error ("object", "oldObject").
    pub fn from_json(what: &'static str, json: &'a str) -> Result<Self, Unreadable> {
        let object: Object<'_, ClusterStatus> = read(what, json)?;
        let version = object
            .api_version
            .as_deref()
            .and_then(Version::from_api_version)
            .ok_or(Unreadable::Version { what, known: "garage.rajsingh.info/v1beta1 or v1beta2" })?;
        let spec_bytes = object.spec.map_or(0, |spec| spec.get().len());
        let spec: ClusterSpec<'_> = read_or_default(what, object.spec)?;
        let meta = object.metadata.unwrap_or_default();
        let annotations = meta.annotations.unwrap_or_default();
        let storage_here = spec.storage.is_some();
        let storage_spec = spec.storage.unwrap_or_default();
        let pools_text = storage_spec.node_local_pools.map(RawValue::get);

        let (storage, pools) = match version {
            Version::V1beta2 => {
                let pools: Vec<Pool<'_>> = read_or_default(what, storage_spec.node_local_pools)?;
                let names = pools.into_iter().map(|p| p.name).collect();
                (storage_here, names)
            }
            Version::V1beta1 => {
                let gateway = spec.gateway.is_some_and(|g| g.get() == "true");
                let handle = spec.connect_to.is_some()
                    && spec.replicas.unwrap_or(0) == 0
                    && storage_spec.metadata.is_none()
                    && storage_spec.data.is_none();
                // Conversion reports a damaged carrier. Here it counts as declaring no pool.
                let pools = annotations.pools_carrier.as_deref().map_or_default(carried_pool_names);
                (!gateway && !handle, pools)
            }
        };
        let replicas = if version == Version::V1beta1 { spec.replicas } else { storage_spec.replicas };
        let policy = storage_spec.layout_policy.filter(|policy| !policy.is_empty()).or(spec.layout_policy);
        let layout = spec.layout_management.unwrap_or_default();
        let replication = spec.replication.unwrap_or_default();
        let status = object.status.unwrap_or_default();
        let redundancy = status.redundancy.unwrap_or_default();
        let removal = status.member_removal.filter(|removal| removal.accepts_requests);
        Ok(ClusterView {
            version,
            namespace: meta.namespace.unwrap_or_default().0,
            name: meta.name.unwrap_or_default().0,
            deleting: meta.deletion_timestamp.is_some(),
            storage,
            connect_to: spec.connect_to.is_some(),
            remote_clusters: spec.remote_clusters.is_some_and(|r| !r.is_empty()),
            other_sites: redundancy.coordination.is_some(),
            coordinated: status.federation.is_some_and(|it| it.coordinated),
            follower: layout.site_role.is_some_and(|r| r.0 == "Follower"),
            verification: layout.redundancy_verification,
            copy_schedule: spec.off_site_copy,
            factor: replication.factor.unwrap_or(3),
            consistency_mode: replication.consistency_mode.map_or(Cow::Borrowed("consistent"), |m| m.0),
            engine: spec
                .database
                .and_then(|d| d.engine)
                .map_or(Cow::Borrowed(DatabaseEngine::default().as_str()), |e| e.0),
            on_delete: spec.update_strategy.and_then(|s| s.kind).is_some_and(|kind| kind.0 == "OnDelete"),
            running: status.running_config,
            pools,
            replicas: if storage { replicas.unwrap_or(StorageTier::DEFAULT_REPLICAS.into()) } else { 0 },
            manual: policy.is_some_and(|policy| policy.0 == "Manual"),
            image: spec.image.map(|image| image.0),
            resync_tranquility: spec.workers.and_then(|w| w.resync_tranquility),
            service: status.node_local_service.map(Service::from),
            spent: status.spent_requests.unwrap_or_default(),
            accepts_removals: removal.is_some(),
            removing: removal.and_then(|removal| removal.current?.exclusive()),
            rebuild_progress: status.member_rebuild.map_or_default(RebuildProgress::from),
            factor_change: status.factor_change.and_then(|record| serde_json::from_value(*record).ok()),
            proven_token: redundancy.verification.and_then(|v| v.request_token),
            raw: Some(RawCluster {
                object: json,
                spec_bytes,
                storage: storage_here,
                pools: pools_text,
                volumes: [storage_spec.metadata, storage_spec.data].map(|volume| volume.map(RawValue::get)),
                gateway: spec.gateway.map(RawValue::get),
                labels: meta.labels.map(RawValue::get),
                managed_fields: meta.managed_fields.map(RawValue::get),
            }),
            annotations,
        })
    }
}

/// The names in a pools carrier, copied: the carrier's text is an escaped string inside the object.
fn carried_pool_names<'a>(carrier: &str) -> Vec<Cow<'a, str>> {
    let pools: Vec<Pool<'_>> = serde_json::from_str(carrier).unwrap_or_default();
    pools.into_iter().map(|p| Cow::Owned(p.name.into_owned())).collect()
}

impl From<ServiceStatus> for Service {
    fn from(status: ServiceStatus) -> Self {
        let replacement = status.replacement.unwrap_or_default();
        Self {
            pool: status.pool.unwrap_or_default(),
            kubernetes_node: status.garage_node.or(status.kubernetes_node).unwrap_or_default(),
            operation: status.operation.unwrap_or_default(),
            phase: status.phase.unwrap_or_default(),
            old_node_id: replacement.old_node_id,
            new_node_id: replacement.new_node_id,
        }
    }
}

impl<'a> NodeView<'a> {
    /// Reads the parts from an object's JSON. `what` names it in an error ("object", "oldObject").
    pub fn from_json(what: &'static str, json: &'a str) -> Result<Self, Unreadable> {
        let object: Object<'_, NodeStatus> = read(what, json)?;
        if object.api_version.as_deref() != Some("garage.rajsingh.info/v1beta1") {
            return Err(Unreadable::Version { what, known: "garage.rajsingh.info/v1beta1" });
        }
        let spec: NodeSpec<'_> = read_or_default(what, object.spec)?;
        let meta = object.metadata.unwrap_or_default();
        let namespace = meta.namespace.unwrap_or_default().0;
        let annotations = meta.annotations.unwrap_or_default();
        let cluster_ref = spec.cluster_ref.unwrap_or_default();
        let pool_backed = spec.backing.is_some_and(|b| b.0 == "NodeLocalPool");
        Ok(NodeView {
            name: meta.name.unwrap_or_default().0,
            deleting: meta.deletion_timestamp.is_some(),
            pin: annotations.pin,
            drain: annotations.drain,
            lost: annotations.lost,
            cluster: cluster_ref.name.unwrap_or_default().0,
            foreign_namespace: cluster_ref.namespace.is_some_and(|n| !n.is_empty() && n.0 != namespace),
            pool_backed,
            on_claims: !pool_backed && spec.gateway != Some(true) && spec.external.is_none(),
            external: spec.external.is_some(),
            storage: spec.storage.map(RawValue::get),
            suspended: spec.maintenance.is_some_and(|it| it.suspended == Some(true)),
            pool: spec.node_local_pool_name.unwrap_or_default().0,
            kubernetes_node: spec.kubernetes_node_name.unwrap_or_default().0,
            bound_volumes: object.status.as_ref().and_then(|s| s.bound_volumes.clone()).unwrap_or_default(),
            node_id: object.status.and_then(|s| s.node_id).filter(|id| !id.is_empty()).map(Cow::Owned),
            namespace,
        })
    }
}
