//! Lists the blocks that storage nodes need and cannot fetch, with the objects that use them (P46). It only reads.
//!
//! Both programs use it. [`collect`] takes a function that makes one [`Call`]: over HTTP with [`super::Client::look_up`], or with
//! `garage json-api ENDPOINT PAYLOAD` on a node. [`Report::text`] and [`Report::json`] render the result.

mod call;
#[cfg(test)]
mod tests;
mod text;
mod users;

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use holdfast_crds::ids::NodeId;
use serde::{Deserialize, Serialize};

pub use self::call::Call;
use super::{Error, Multi, NodeState, wire};

/// The default number of blocks that are looked up.
pub const DEFAULT_LIMIT: usize = 100;
/// Every Garage cluster has this many partitions.
const PARTITIONS: usize = 256;
/// The number of nodes that are asked for their lists at once.
const AT_ONCE: usize = 4;

/// The missing blocks of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The number of nodes that should store each block.
    pub replication_factor: usize,
    /// The storage nodes.
    pub nodes: Vec<Node>,
    /// The number of blocks that at least one node reports as missing.
    pub missing: usize,
    /// The number of these that are missing on every node that should store them.
    pub missing_on_every_node: usize,
    /// The blocks up to the limit, those that more nodes lack first.
    pub blocks: Vec<Block>,
    /// The look-ups of objects and buckets that failed or were left out.
    pub warnings: Vec<String>,
}

/// A storage node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Node {
    /// Its identity.
    pub node_id: NodeId,
    /// Its hostname. The caller may set a better name.
    pub name: Option<String>,
    /// The number of blocks that it reports as missing; `None` if it did not answer.
    pub missing: Option<usize>,
    /// Why it did not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A block that at least one node needs and cannot fetch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Block {
    /// Its hash, which is also the name of its file.
    pub hash: String,
    /// Whether every node that should store it lacks it.
    pub extent: Extent,
    /// The nodes that report it.
    pub missing_on: Vec<NodeId>,
    /// The objects and uploads that use it; `None` if they could not be read.
    pub objects: Option<Vec<Object>>,
}

/// How many of the nodes that should store a block report it as missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Extent {
    /// All of them.
    EveryNode,
    /// It depends on nodes that did not answer.
    Unknown,
    /// Not all. The others may have it, or may not have checked it yet.
    SomeNodes,
}

impl Extent {
    /// For a block that `reporting` storage nodes list while `silent` ones did not answer. Only a node that should store a block
    /// tries to fetch it, and there are `factor` of those.
    pub const fn of(reporting: usize, silent: usize, factor: usize) -> Self {
        if reporting >= factor {
            Self::EveryNode
        } else if reporting + silent >= factor {
            Self::Unknown
        } else {
            Self::SomeNodes
        }
    }
}

/// An object or an upload that uses a missing block.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Object {
    /// The bucket's global aliases, or else its local ones. Empty if it has none, or if they could not be read.
    pub bucket_names: Vec<String>,
    /// The bucket's ID.
    pub bucket_id: String,
    /// The key, as the client chose it.
    pub key: String,
    /// Whether a client was told that it is stored.
    pub state: State,
    /// The ID of the multipart upload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_id: Option<String>,
}

/// The state of the version that uses a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum State {
    /// A complete object.
    Stored,
    /// A complete object or an unfinished upload: that was not checked.
    Unknown,
    /// An upload that has not completed.
    Uploading,
    /// An aborted upload or an overwritten version, which no client can read.
    Obsolete,
}

impl Report {
    /// Whether every storage node answered. Otherwise more blocks may be missing.
    pub fn is_from_every_node(&self) -> bool {
        self.nodes.iter().all(|node| node.missing.is_some())
    }
}

/// Asks each storage node for its missing blocks, and looks up the first `limit` of them.
///
/// `call` returns the body of Garage's response, or why there is none. It must have a deadline. It is called twice, then once for
/// each storage node, and then for at most `limit` blocks, `limit` objects and `limit` buckets.
///
/// # Errors
/// If the layout or the state of the nodes cannot be read. Every later failure is part of the report.
pub async fn collect(
    call: impl AsyncFn(Call) -> Result<Vec<u8>, String>,
    limit: usize,
) -> Result<Report, String> {
    let (storage, factor) = ask(&call, Call::Layout, layout).await?;
    if storage.is_empty() || factor == 0 {
        return Err("the cluster has no storage node in its layout, so it stores no blocks".to_owned());
    }
    let (_, states) = ask(&call, Call::Status, wire::status).await?;
    let asks = storage.iter().map(|id| list(&call, *id, states.get(id)));
    let lists: Vec<_> = stream::iter(asks).buffered(AT_ONCE).collect().await;

    let mut reporting: BTreeMap<&str, usize> = BTreeMap::new();
    for hash in lists.iter().flatten().flatten() {
        *reporting.entry(hash).or_default() += 1;
    }
    let silent = lists.iter().filter(|list| list.is_err()).count();
    let extent = |nodes: usize| Extent::of(nodes, silent, factor);
    let mut missing: Vec<(&str, usize)> = reporting.into_iter().collect();
    missing.sort_by_key(|(_, nodes)| std::cmp::Reverse(*nodes));
    let block = |&(hash, nodes): &(&str, usize)| {
        let listing =
            storage.iter().zip(&lists).filter(|(_, list)| list.as_ref().is_ok_and(|it| it.contains(hash)));
        let missing_on = listing.map(|(id, _)| *id).collect();
        Block { hash: hash.to_owned(), extent: extent(nodes), missing_on, objects: None }
    };
    let mut blocks: Vec<Block> = missing.iter().take(limit).map(block).collect();
    let warnings = users::fill_in(&call, &mut blocks, limit).await;

    let node = |(id, list): (&NodeId, &Result<BTreeSet<String>, String>)| Node {
        node_id: *id,
        name: states.get(id).and_then(|state| state.hostname.clone()),
        missing: list.as_ref().ok().map(BTreeSet::len),
        error: list.as_ref().err().cloned(),
    };
    Ok(Report {
        replication_factor: factor,
        nodes: storage.iter().zip(&lists).map(node).collect(),
        missing: missing.len(),
        missing_on_every_node: missing
            .iter()
            .filter(|(_, nodes)| extent(*nodes) == Extent::EveryNode)
            .count(),
        blocks,
        warnings,
    })
}

/// Makes a call and parses its response. The error names the endpoint and is safe to print.
async fn ask<T>(
    call: &impl AsyncFn(Call) -> Result<Vec<u8>, String>,
    what: Call,
    parse: impl FnOnce(&[u8]) -> Result<T, Error>,
) -> Result<T, String> {
    let endpoint = what.endpoint();
    let parsed = call(what).await.and_then(|body| parse(&body).map_err(|error| error.to_string()));
    parsed.map_err(|why| format!("{endpoint}: {}", text::printable(why.trim())))
}

/// The storage nodes and the replication factor. The Admin API shows the factor only as the number of copies of the partitions.
fn layout(body: &[u8]) -> Result<(Vec<NodeId>, usize), Error> {
    #[derive(Deserialize)]
    struct Layout {
        roles: Vec<Role>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Role {
        stored_partitions: Option<u16>,
    }
    let roles = wire::json::<Layout>(body)?.roles;
    let copies: usize = roles.iter().filter_map(|role| role.stored_partitions).map(usize::from).sum();
    if !copies.is_multiple_of(PARTITIONS) {
        return Err(Error::Malformed);
    }
    let storage = wire::layout(body)?.roles.into_iter().filter(|(_, role)| role.is_storage());
    Ok((storage.map(|(id, _)| id).collect(), copies / PARTITIONS))
}

/// The hashes that one node lists as missing. Each node gets its own call, because one that hangs would delay a call to all.
async fn list(
    call: &impl AsyncFn(Call) -> Result<Vec<u8>, String>,
    node: NodeId,
    state: Option<&NodeState>,
) -> Result<BTreeSet<String>, String> {
    if !state.is_some_and(|state| state.is_up) {
        return Err("it is down".to_owned());
    }
    let parse = |body: &[u8]| Multi(wire::multi(body, wire::missing_hashes)?).into_one(node);
    ask(call, Call::BlockErrors { node }, parse).await
}
