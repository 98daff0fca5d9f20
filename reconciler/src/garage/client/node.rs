//! A node's identity, statistics, metrics, clock and metadata snapshots.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use jiff::Timestamp;
use jiff::fmt::rfc2822;
use reqwest::{Method, header};

use super::{Client, Multi, NodeInfo, Nodes};
use crate::garage::{Error, FailedCalls, Requests, Secret, Silence, TableSizes, metrics, wire};

/// As long as the largest database takes on a slow disk.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(3600);

/// Garage's answer to a request for a metadata snapshot (G45, G61).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Snapshot {
    /// The snapshot is complete.
    Complete,
    /// Garage's RPC timeout passed. It continues to write the snapshot and never reports the result.
    Continues,
    /// Another snapshot is being written, and none was started.
    Locked,
}

impl Client {
    /// `GetNodeInfo`.
    pub(crate) async fn node_info(&self, nodes: Nodes) -> Result<Multi<NodeInfo>, Error> {
        let body = self.get(&format!("GetNodeInfo?node={nodes}")).await?;
        wire::multi(&body, wire::node_info).map(Multi)
    }

    /// `GetNodeInfo?node=self`: the identity of the process at this very address.
    pub async fn own_info(&self) -> Result<NodeInfo, Error> {
        let mut answers = self.node_info(Nodes::Itself).await?.0.into_iter();
        match (answers.next(), answers.next()) {
            (Some((id, Ok(info))), None) if info.node_id == id => Ok(info),
            (Some((_, Err(silence))), None) => Err(Error::Node(silence)),
            _ => Err(Error::Malformed),
        }
    }

    /// `GetNodeStatistics` of one node. SQLite counts every row for it.
    pub async fn table_sizes(&self, node: NodeId) -> Result<TableSizes, Error> {
        let body = self.get(&format!("GetNodeStatistics?node={node}")).await?;
        Multi(wire::multi(&body, TableSizes::from_statistics)?).into_one(node)
    }

    /// `GetBlockInfo`: whether each node's own table has a reference to a block, deleted or not. A node that has not answered has no entry.
    pub async fn knows_block(&self, nodes: Nodes, hash: &str) -> Result<BTreeMap<NodeId, bool>, Error> {
        let (path, block) = (format!("GetBlockInfo?node={nodes}"), serde_json::json!({ "blockHash": hash }));
        wire::knows_block(&self.call(Method::POST, &path, Some(&block), self.http.deadlines.read).await?)
    }

    /// The rows of the tables that gateways have too, from the same call.
    pub(crate) async fn full_table_rows(&self, node: NodeId) -> Result<Vec<u64>, Error> {
        let path = format!("GetNodeStatistics?node={node}");
        let body = self.call(Method::GET, &path, None::<&()>, self.http.deadlines.write).await?;
        Multi(wire::multi(&body, crate::garage::database::full_table_rows)?).into_one(node)
    }

    /// The process's failed calls to other nodes and its client requests since its start, from `/metrics`. `token` is sent only
    /// if given: most sites leave the page open, and the admin token is not meant for it.
    pub(crate) async fn metrics(&self, token: Option<&Secret>) -> Result<(FailedCalls, Requests), Error> {
        let page = self.metrics_page(token).await?;
        Ok((FailedCalls::read(&page).ok_or(Error::Malformed)?, metrics::requests(&page)))
    }

    /// The page `/metrics` as it is.
    pub async fn metrics_page(&self, token: Option<&Secret>) -> Result<String, Error> {
        let url = format!("{}/metrics", self.url);
        let body = self.send("metrics", Method::GET, url, None, token, self.http.deadlines.read).await?;
        String::from_utf8(body).map_err(|_| Error::Malformed)
    }

    /// The machine's time in whole seconds, from the `Date` header of an unauthenticated request. `None` without that header.
    pub async fn clock(&self) -> Result<Option<Timestamp>, Error> {
        let request = self.http.inner.get(format!("{}/health", self.url));
        let answer = tokio::time::timeout(self.http.deadlines.read, self.http.execute(request)).await;
        let answer = answer.map_err(|_| Error::Timeout)??;
        let date = answer.headers().get(header::DATE).and_then(|date| date.to_str().ok());
        Ok(date.and_then(|date| Some(rfc2822::parse(date).ok()?.timestamp())))
    }

    /// `CreateMetadataSnapshot` on one node. It tells a snapshot that is still being written from one that failed. Ask the node's
    /// own process: through another node, a timeout may also mean that the request never arrived.
    pub(crate) async fn request_snapshot(&self, node: NodeId) -> Result<Snapshot, Error> {
        let path = format!("CreateMetadataSnapshot?node={node}");
        let body = self.call(Method::POST, &path, None::<&()>, SNAPSHOT_DEADLINE).await?;
        if wire::is_snapshot_locked(&body, node)? {
            return Ok(Snapshot::Locked);
        }
        match Multi(wire::multi(&body, |_| Ok(()))?).into_one(node) {
            Ok(()) => Ok(Snapshot::Complete),
            Err(Error::Node(Silence::TimedOut)) => Ok(Snapshot::Continues),
            Err(error) => Err(error),
        }
    }
}
