//! Cluster health, membership and connections between nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use holdfast_crds::ids::{LayoutVersion, NodeId};

use super::Client;
use crate::garage::{Error, Health, NodeState, wire};

/// The result of `ConnectClusterNodes` for one peer. Garage reports success without trying if the peer already counts as up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connected {
    /// Which peer.
    pub node: NodeId,
    /// Whether Garage says that it is connected.
    pub success: bool,
}

impl Client {
    /// `GetClusterHealth`.
    pub async fn health(&self) -> Result<Health, Error> {
        wire::health(&self.get("GetClusterHealth").await?)
    }

    /// `GetClusterStatus`: the layout version, and every node that this one knows.
    pub async fn status(&self) -> Result<(LayoutVersion, BTreeMap<NodeId, NodeState>), Error> {
        wire::status(&self.get("GetClusterStatus").await?)
    }

    /// `ConnectClusterNodes`: introduces peers to the asked node, which introduces them to its own.
    pub async fn connect(&self, peers: &[(NodeId, SocketAddr)]) -> Result<Vec<Connected>, Error> {
        let body: Vec<String> = peers.iter().map(|(id, address)| format!("{id}@{address}")).collect();
        let answers = wire::connected(&self.post("ConnectClusterNodes", Some(&body)).await?)?;
        if answers.len() != peers.len() {
            return Err(Error::Malformed);
        }
        Ok(peers.iter().zip(answers).map(|(&(node, _), success)| Connected { node, success }).collect())
    }
}
