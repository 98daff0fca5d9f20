//! `status.redundancy.databases`: records each storage node's metadata database, so that the operator can detect its loss.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::reports::status::Time;

/// One local storage node's metadata database.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseRecord {
    /// The node's identity.
    pub node_id: NodeId,
    /// Its last intact state, with approximate counts.
    pub intact: Option<DatabaseState>,
    /// Bytes in use on its data disk at that time.
    #[schemars(range(min = 0))]
    pub data_used: Option<i64>,
    /// The exact counts as last seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::resources::schema::object")]
    pub latest: Option<Counts>,
    /// Set while its metadata may be lost.
    pub suspected_loss: Option<SuspectedLoss>,
}

/// The engine and size of a metadata database.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseState {
    /// `lmdb`, `sqlite` or `fjall`.
    #[schemars(length(max = 16))]
    pub engine: Option<String>,
    /// The number of blocks that the database knows.
    #[schemars(range(min = 0))]
    pub blocks: i64,
    /// References to blocks, including those deleted within the last day.
    #[schemars(range(min = 0))]
    pub block_refs: i64,
    /// Identifies the Garage process.
    #[schemars(length(max = 16))]
    pub process: Option<String>,
}

/// What one Garage process last reported. The first report of the next process is compared with it.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Counts {
    /// Identifies the process.
    pub process: String,
    /// Blocks.
    pub blocks: i64,
    /// References to blocks.
    pub refs: i64,
    /// Bytes in use on the data file system, unless it may hold other files.
    pub used: Option<i64>,
    /// Since when this process seems to report less. The counts follow once a restart would have shown.
    pub lower_since: Option<Time>,
}

/// Why a node's metadata may be lost, and what its database holds instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SuspectedLoss {
    /// The evidence of the loss.
    pub sign: LossSign,
    /// When the loss was first suspected.
    pub since: Time,
    /// The database as last seen.
    pub seen: DatabaseState,
    /// The last time that its blocks more than doubled without a known restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::resources::schema::object")]
    pub leap: Option<Leap>,
}

/// A sudden rise of a block count. It may be the first report of a process that the Pod's status does not show yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leap {
    /// The blocks before it.
    pub from: i64,
    /// The start of the reconcile that saw it.
    pub at: Time,
}

/// What shows that metadata may be lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LossSign {
    /// The node runs another database engine than recorded.
    EngineChanged,
    /// The database is less than half its recorded size, and no deletion explains that.
    Shrunk,
    /// The data disk holds far more than the database accounts for.
    UnaccountedData,
    /// The database has never had a bucket, although the site is not new.
    NoBuckets,
    /// The database is smaller after a restart.
    RolledBack,
}
