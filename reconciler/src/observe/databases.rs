//! Reads the engine and the table sizes of the nodes' metadata databases (O22).

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;
use tokio::time::Instant;

use super::failed_reads::{ByNode, separate};
use super::fetch::{Limits, until};
use super::garage::{Core, NodeState, Silence, Worker};
use crate::garage::{Activity, Client, Database, Endpoint, Http, NodeInfo, Nodes, ScrubWorker, TableSizes};

/// The databases of `nodes`, each given with the sizes on its metrics page. With `ask`, the Admin API supplies those that are missing.
pub(super) async fn complete(
    client: &Client,
    nodes: BTreeMap<NodeId, Option<TableSizes>>,
    infos: &BTreeMap<NodeId, NodeInfo>,
    ask: bool,
    limits: &Limits,
    end: Instant,
) -> ByNode<Database> {
    let missing: Vec<_> =
        nodes.iter().filter(|(_, sizes)| ask && sizes.is_none()).map(|(id, _)| *id).collect();
    let asks = missing.iter().copied().map(|id| async move { (id, client.table_sizes(id).await) }).collect();
    let (asked, errors) = separate(missing, until(end, limits, asks).await);
    let sizes = nodes.into_iter().filter_map(|(id, sizes)| Some((id, sizes?))).chain(asked);
    (
        sizes.map(|(id, sizes)| (id, Database { engine: infos.get(&id).and_then(engine), sizes })).collect(),
        errors,
    )
}

/// When the oldest bucket was created. Garage is asked only if a node has completed a scrub and one has a shared file system.
pub(super) async fn oldest_bucket(
    client: &Client,
    core: &Core,
    workers: &BTreeMap<NodeId, Result<Vec<Worker>, Silence>>,
    end: Instant,
) -> Option<Time> {
    let is_scrubbed = workers.values().flatten().any(|list| last_scrub(list).is_some_and(is_completed));
    if !is_scrubbed || !core.nodes.values().any(may_share_file_system) {
        return None;
    }
    tokio::time::timeout_at(end, client.oldest_bucket()).await.ok()?.ok()?.map(Time::new)
}

/// The end of a node's last scrub, as it reports it.
pub(crate) fn last_scrub(workers: &[Worker]) -> Option<Time> {
    match ScrubWorker::find(workers)?.activity()? {
        Activity::Idle(last) => Some(last),
        Activity::Running(_) | Activity::Paused(_) => None,
    }
}

/// Garage's first scrub comes about a month after its first start. Before that it reports the epoch.
pub(crate) fn is_completed(last_scrub: Time) -> bool {
    last_scrub.as_second() > 0
}

/// Whether a node's data and metadata are not known to be on different file systems. The two are measured a moment apart.
pub(crate) fn may_share_file_system(node: &NodeState) -> bool {
    let both = node.data_partition.zip(node.metadata_partition);
    both.is_none_or(|(a, b)| a.total == b.total && a.available.abs_diff(b.available) <= a.total / 1000)
}

/// One node's database as it is right now; `None` if the node does not report it.
pub(crate) async fn read_one(http: &Http, endpoints: &[Endpoint], node: NodeId) -> Option<Database> {
    let endpoint = endpoints.iter().find(|endpoint| endpoint.node == Some(node))?;
    let client = http.client(endpoint);
    let info = client.node_info(Nodes::Itself).await.ok()?.into_one(node).ok()?;
    let page = client.metrics_page(endpoint.metrics.as_ref()).await.ok();
    let sizes = match page.as_deref().and_then(TableSizes::from_metrics) {
        Some(sizes) => sizes,
        None => client.table_sizes(node).await.ok()?,
    };
    Some(Database { engine: engine(&info), sizes })
}

fn engine(info: &NodeInfo) -> Option<String> {
    Database::engine_name(info.database.as_deref()?)
}
