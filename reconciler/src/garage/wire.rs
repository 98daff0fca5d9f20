//! The wire format of Admin API responses, and its conversion to observation data.
//!
//! Parsing is total: any input gives a value or [`Error::Malformed`]. Unknown keys are ignored, because later releases
//! add some. Missing required keys are never guessed. A key whose null has a meaning is required too (`Option::deserialize`),
//! so that a renamed key is not read as null.

mod per_node;

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::net::SocketAddr;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use serde::de::{DeserializeOwned, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

pub use self::per_node::NodeInfo;
pub(crate) use self::per_node::{
    block_errors, is_snapshot_locked, knows_block, missing_hashes, multi, node_info, variable_set, variables,
    workers,
};
use super::answers::{
    Health, History, HistoryStatus, HistoryVersion, Layout, LayoutParameters, NodeState, Partition, Role,
    StagedChange, Tracker, ZoneRedundancy,
};
use super::error::Error;

/// A JSON object with its entries in order, a repeated key included: `serde_json`'s own map would keep the
/// last one and hide that the answer contradicts itself.
struct Entries<V>(Vec<(String, V)>);

impl<'de, V: Deserialize<'de>> Deserialize<'de> for Entries<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InOrder<V>(PhantomData<V>);
        impl<'de, V: Deserialize<'de>> Visitor<'de> for InOrder<V> {
            type Value = Entries<V>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut entries = Vec::new();
                while let Some(entry) = map.next_entry()? {
                    entries.push(entry);
                }
                Ok(Entries(entries))
            }
        }
        deserializer.deserialize_map(InOrder(PhantomData))
    }
}

impl<V> Default for Entries<V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

pub(super) fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(body).map_err(|_| Error::Malformed)
}

/// Collects into a map; the same node twice is a contradiction.
fn unique<T>(entries: impl Iterator<Item = (NodeId, T)>) -> Result<BTreeMap<NodeId, T>, Error> {
    let mut map = BTreeMap::new();
    for (id, value) in entries {
        if map.insert(id, value).is_some() {
            return Err(Error::Malformed);
        }
    }
    Ok(map)
}

// ---- GetClusterHealth

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HealthAnswer {
    status: String,
    known_nodes: u32,
    connected_nodes: u32,
    storage_nodes: u32,
    storage_nodes_up: Option<u32>,
    storage_nodes_ok: Option<u32>,
    partitions: u32,
    partitions_quorum: u32,
    partitions_all_ok: u32,
}

/// `GetClusterHealth`. 2.0.0 reports `storageNodesOk`, later releases `storageNodesUp`. A response with neither, or with
/// conflicting values, is malformed.
pub(crate) fn health(body: &[u8]) -> Result<Health, Error> {
    let a: HealthAnswer = json(body)?;
    let storage_nodes_up = match (a.storage_nodes_up, a.storage_nodes_ok) {
        (Some(up), Some(ok)) if up == ok => up,
        (Some(n), None) | (None, Some(n)) => n,
        (Some(_), Some(_)) | (None, None) => return Err(Error::Malformed),
    };
    Ok(Health {
        status: a.status,
        known_nodes: a.known_nodes,
        connected_nodes: a.connected_nodes,
        storage_nodes: a.storage_nodes,
        storage_nodes_up,
        partitions: a.partitions,
        partitions_quorum: a.partitions_quorum,
        partitions_all_ok: a.partitions_all_ok,
    })
}

// ---- GetClusterStatus

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatusAnswer {
    layout_version: LayoutVersion,
    nodes: Vec<StatusNode>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatusNode {
    id: NodeId,
    garage_version: Option<String>,
    addr: Option<SocketAddr>,
    hostname: Option<String>,
    is_up: bool,
    #[serde(deserialize_with = "Option::deserialize")]
    last_seen_secs_ago: Option<u64>,
    draining: bool,
    data_partition: Option<PartitionAnswer>,
    metadata_partition: Option<PartitionAnswer>,
}

#[derive(Deserialize)]
struct PartitionAnswer {
    available: u64,
    total: u64,
}

impl From<PartitionAnswer> for Partition {
    fn from(p: PartitionAnswer) -> Self {
        Self { available: p.available, total: p.total }
    }
}

/// `GetClusterStatus`: the layout version and every node it knows.
pub(crate) fn status(body: &[u8]) -> Result<(LayoutVersion, BTreeMap<NodeId, NodeState>), Error> {
    let a: StatusAnswer = json(body)?;
    let nodes = unique(a.nodes.into_iter().map(|n| {
        let state = NodeState {
            is_up: n.is_up,
            draining: n.draining,
            addr: n.addr,
            hostname: n.hostname,
            version: n.garage_version,
            last_seen_secs_ago: n.last_seen_secs_ago,
            data_partition: n.data_partition.map(Into::into),
            metadata_partition: n.metadata_partition.map(Into::into),
            tested_full: super::TestedFull::default(),
        };
        (n.id, state)
    }))?;
    Ok((a.layout_version, nodes))
}

// ---- GetClusterLayout and the calls that answer with a layout

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LayoutAnswer {
    version: LayoutVersion,
    roles: Vec<RoleAnswer>,
    parameters: ParametersWire,
    staged_role_changes: Vec<StagedAnswer>,
    #[serde(deserialize_with = "Option::deserialize")]
    staged_parameters: Option<ParametersWire>,
}

#[derive(Deserialize)]
struct RoleAnswer {
    id: NodeId,
    zone: String,
    // Null for a gateway.
    #[serde(deserialize_with = "Option::deserialize")]
    capacity: Option<u64>,
    tags: Vec<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum StagedAnswer {
    Remove { id: NodeId, remove: bool },
    Assign(RoleAnswer),
}

/// Layout parameters, both ways.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ParametersWire {
    zone_redundancy: ZoneRedundancyWire,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum ZoneRedundancyWire {
    Maximum,
    AtLeast(u32),
}

impl From<ParametersWire> for LayoutParameters {
    fn from(p: ParametersWire) -> Self {
        Self {
            zone_redundancy: match p.zone_redundancy {
                ZoneRedundancyWire::Maximum => ZoneRedundancy::Maximum,
                ZoneRedundancyWire::AtLeast(n) => ZoneRedundancy::AtLeast(n),
            },
        }
    }
}

impl From<LayoutParameters> for ParametersWire {
    fn from(p: LayoutParameters) -> Self {
        Self {
            zone_redundancy: match p.zone_redundancy {
                ZoneRedundancy::Maximum => ZoneRedundancyWire::Maximum,
                ZoneRedundancy::AtLeast(n) => ZoneRedundancyWire::AtLeast(n),
            },
        }
    }
}

impl RoleAnswer {
    fn read(self) -> (NodeId, Role) {
        (self.id, Role { zone: self.zone, capacity: self.capacity, tags: self.tags })
    }
}

impl TryFrom<LayoutAnswer> for Layout {
    type Error = Error;
    fn try_from(a: LayoutAnswer) -> Result<Self, Error> {
        let staged = a
            .staged_role_changes
            .into_iter()
            .map(|change| match change {
                StagedAnswer::Remove { id, remove: true } => Ok(StagedChange { id, role: None }),
                StagedAnswer::Remove { remove: false, .. } => Err(Error::Malformed),
                StagedAnswer::Assign(role) => {
                    let (id, role) = role.read();
                    Ok(StagedChange { id, role: Some(role) })
                }
            })
            .collect::<Result<_, _>>()?;
        Ok(Self {
            version: a.version,
            roles: unique(a.roles.into_iter().map(RoleAnswer::read))?,
            parameters: a.parameters.into(),
            staged,
            staged_parameters: a.staged_parameters.map(Into::into),
        })
    }
}

/// `GetClusterLayout`, `UpdateClusterLayout`, `RevertClusterLayout`.
pub(crate) fn layout(body: &[u8]) -> Result<Layout, Error> {
    json::<LayoutAnswer>(body)?.try_into()
}

/// `ApplyClusterLayout`: the layout that it made.
pub(crate) fn applied(body: &[u8]) -> Result<Layout, Error> {
    #[derive(Deserialize)]
    struct Applied {
        layout: LayoutAnswer,
    }
    json::<Applied>(body)?.layout.try_into()
}

/// `PreviewClusterLayoutChanges`: the layout that an apply would make, or Garage's text why it would not.
pub(crate) fn preview(body: &[u8]) -> Result<Result<Layout, String>, Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum PreviewAnswer {
        Refused {
            error: String,
        },
        Accepted {
            #[serde(rename = "newLayout")]
            new_layout: LayoutAnswer,
        },
    }
    match json::<PreviewAnswer>(body)? {
        PreviewAnswer::Refused { error } => Ok(Err(error)),
        PreviewAnswer::Accepted { new_layout } => Layout::try_from(new_layout).map(Ok),
    }
}

/// One change in the body of `UpdateClusterLayout`.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum RoleChangeBody<'a> {
    /// Assigns.
    Assign {
        /// The node.
        id: NodeId,
        /// Zone.
        zone: &'a str,
        /// Bytes; null for a gateway.
        capacity: Option<u64>,
        /// Required, also when empty.
        tags: &'a [String],
    },
    /// Removes.
    Remove {
        /// The node.
        id: NodeId,
        /// Always true; Garage refuses false.
        remove: bool,
    },
}

impl<'a> From<&'a StagedChange> for RoleChangeBody<'a> {
    fn from(change: &'a StagedChange) -> Self {
        match &change.role {
            Some(role) => {
                Self::Assign { id: change.id, zone: &role.zone, capacity: role.capacity, tags: &role.tags }
            }
            None => Self::Remove { id: change.id, remove: true },
        }
    }
}

// ---- GetClusterLayoutHistory

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HistoryAnswer {
    current_version: LayoutVersion,
    min_ack: LayoutVersion,
    versions: Vec<HistoryVersionAnswer>,
    // Null exactly when one version is live; a missing key is read the same.
    update_trackers: Option<Entries<TrackerAnswer>>,
}

#[derive(Deserialize)]
struct HistoryVersionAnswer {
    version: LayoutVersion,
    status: HistoryStatusAnswer,
}

#[derive(Deserialize)]
enum HistoryStatusAnswer {
    Current,
    Draining,
    Historical,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TrackerAnswer {
    ack: LayoutVersion,
    sync: LayoutVersion,
    sync_ack: LayoutVersion,
}

/// `GetClusterLayoutHistory`.
pub(crate) fn history(body: &[u8]) -> Result<History, Error> {
    let a: HistoryAnswer = json(body)?;
    let versions = a
        .versions
        .into_iter()
        .map(|v| HistoryVersion {
            version: v.version,
            status: match v.status {
                HistoryStatusAnswer::Current => HistoryStatus::Current,
                HistoryStatusAnswer::Draining => HistoryStatus::Draining,
                HistoryStatusAnswer::Historical => HistoryStatus::Historical,
            },
        })
        .collect();
    let trackers = a
        .update_trackers
        .map(|Entries(entries)| {
            let read = entries
                .into_iter()
                .map(|(id, t)| {
                    let tracker = Tracker { ack: t.ack, sync: t.sync, sync_ack: t.sync_ack };
                    id.parse().map(|id| (id, tracker)).map_err(|_| Error::Malformed)
                })
                .collect::<Result<Vec<_>, _>>()?;
            unique(read.into_iter())
        })
        .transpose()?;
    Ok(History { current: a.current_version, min_ack: a.min_ack, versions, trackers })
}

/// `ClusterLayoutSkipDeadNodes`: the nodes whose ack and whose sync it moved.
pub(crate) fn skipped(body: &[u8]) -> Result<(Vec<NodeId>, Vec<NodeId>), Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Skipped {
        ack_updated: Vec<NodeId>,
        sync_updated: Vec<NodeId>,
    }
    let a: Skipped = json(body)?;
    Ok((a.ack_updated, a.sync_updated))
}

/// `ConnectClusterNodes`: success per peer, in the order asked. The error texts are not kept.
pub(crate) fn connected(body: &[u8]) -> Result<Vec<bool>, Error> {
    #[derive(Deserialize)]
    struct Connected {
        success: bool,
    }
    Ok(json::<Vec<Connected>>(body)?.into_iter().map(|c| c.success).collect())
}

/// Garage's error code of an answer that is no success.
pub(crate) fn error_code(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct ErrorAnswer {
        code: String,
    }
    json::<ErrorAnswer>(body).ok().map(|e| e.code)
}
