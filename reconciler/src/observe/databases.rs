//! Reads the engine and the table sizes of the nodes' metadata databases (O22).

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use tokio::time::Instant;

use super::fetch::{Limits, until};
use crate::garage::{Client, Database, Endpoint, Http, NodeInfo, Nodes, TableSizes};

/// The databases of `nodes`, each given with the sizes on its metrics page. With `ask`, the Admin API supplies those that are missing.
pub(super) async fn complete(
    client: &Client,
    mut nodes: BTreeMap<NodeId, Option<TableSizes>>,
    infos: &BTreeMap<NodeId, NodeInfo>,
    ask: bool,
    limits: &Limits,
    end: Instant,
) -> BTreeMap<NodeId, Database> {
    let missing = nodes.iter().filter(|(_, sizes)| ask && sizes.is_none()).map(|(id, _)| *id);
    let asks = missing.map(|id| async move { (id, client.table_sizes(id).await.ok()) }).collect();
    nodes.extend(until(end, limits, asks).await);
    let database = |id, sizes| Database { engine: infos.get(&id).and_then(engine), sizes };
    nodes.into_iter().filter_map(|(id, sizes)| Some((id, database(id, sizes?)))).collect()
}

/// One node's database as it is right now; `None` if the node does not report it.
pub async fn read_one(http: &Http, endpoints: &[Endpoint], node: NodeId) -> Option<Database> {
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
