//! What the operator reads of the model. The metrics pages are text, so their parser is checked too.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use holdfast_crds::ids::NodeId;

use super::garage::{Garage, Kind, Node};
use crate::garage::{Counters, FailedCalls, Pages};
use crate::observe::{
    BlockErrors, Database, GarageView, NotObserved, Partition, PeerView, Role, Silence, TableSizes, Worker,
    WorkerState,
};
use crate::operations::proof::{Member, PodFacts, Site};
use crate::testing::sim::answers::{self, worker};
use crate::testing::sim::garage::identity;
use crate::testing::sim::observe::TABLE_WORKERS;
use crate::testing::sim::world::time;

const DISK: u64 = 1 << 40;
const GATEWAY: usize = 9;

impl Node {
    pub(super) fn id(&self) -> NodeId {
        identity(self.identity)
    }

    pub(super) fn uid(&self) -> String {
        format!("{}-{}", self.identity, self.pod)
    }

    fn rows_of(&self, kind: Kind) -> u64 {
        self.rows.iter().filter(|item| item.0 == kind).count() as u64
    }

    fn page(&self) -> String {
        let mut page = format!(
            "rpc_request_counter{{rpc_endpoint=\"garage_rpc\",to=\"\"}} 1\nblock_resync_queue_length {}\nblock_resync_errored_blocks {}\n",
            self.queue.len(),
            self.errors.len()
        );
        for kind in [Kind::Block, Kind::Upload, Kind::K2v] {
            writeln!(page, "table_size{{table_name=\"{}\"}} {}", kind.table(), self.rows_of(kind)).unwrap();
        }
        self.counters.iter().for_each(|(series, count)| writeln!(page, "{series} {count}").unwrap());
        page
    }

    fn workers(&self, now: i64) -> Vec<Worker> {
        let names = TABLE_WORKERS.into_iter().flatten().chain(["bucket_alias sync", "admin_token sync"]);
        let tables = names.zip(3..).map(|(name, id)| {
            let is_busy = match name {
                "object sync" => self.sync_ends.is_some(),
                "object Merkle" => self.hashes_until > now,
                "key sync" => self.push_hangs_until > now,
                _ => false,
            };
            worker(
                id,
                name,
                if is_busy { WorkerState::Busy } else { WorkerState::Idle },
                0,
                Some(is_busy.into()),
            )
        });
        // At the end of its delay, the deferred worker hands over after the page was read and before the workers are.
        let deferred = if self.defers_until == now { 0 } else { self.deferred.len() as u64 };
        let state = if self.resyncs_until > now { WorkerState::Busy } else { WorkerState::Idle };
        let resync = worker(2, "Block resync worker #1", state, 0, Some(0));
        let blocks = [
            worker(1, "Block resync queue deferred worker", WorkerState::Idle, 0, Some(deferred)),
            Worker { persistent_errors: Some(self.errors.len() as u64), ..resync },
        ];
        let scans =
            (0..self.scans).map(|scan| worker(60 + scan, "Block repair worker", WorkerState::Done, 0, None));
        tables.chain(blocks).chain(scans).collect()
    }
}

impl Garage {
    fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !node.is_down)
    }

    pub(super) fn site(&self) -> Site {
        let pod = |node: &Node| PodFacts {
            uid: node.uid(),
            restarts: node.restarts,
            started_at: Some(time(node.started_at)),
        };
        Site {
            uid: "here".to_owned(),
            storage_tier: true,
            replication_factor: Some(3),
            members: Some(
                self.nodes
                    .iter()
                    .map(|node| Member { id: Some(node.id()), external: false, gateway: false })
                    .collect(),
            ),
            pods: self.running().map(|node| (node.id(), pod(node))).collect(),
            ..Site::default()
        }
    }

    pub(super) fn observe(&self) -> (GarageView, Pages) {
        let state = |node: &Node| {
            let total = DISK << node.disk;
            let mut state = answers::node(
                !node.is_down,
                Partition { available: if node.is_full { 0 } else { total }, total },
            );
            let is_heard = node.unreachable_until <= self.now;
            state.last_seen_secs_ago =
                Some(if is_heard { 1 } else { (self.now - node.started_at + 5).unsigned_abs() });
            (node.id(), state)
        };
        let role =
            Role { zone: "one".to_owned(), capacity: Some(DISK), tags: vec!["cluster-uid:here".to_owned()] };
        let gateway =
            self.gateway_reconnects.map(|_| (identity(GATEWAY), Role { capacity: None, ..role.clone() }));
        let roles = self.nodes.iter().map(|node| (node.id(), role.clone())).chain(gateway);
        let layout = answers::layout(self.layout, roles.collect());
        let up = [self.running().count(), 3];
        let core = answers::core(
            self.running().next().unwrap().id(),
            answers::health(up, up),
            self.nodes.iter().map(state).collect(),
            layout,
            None,
        );
        let (mut view, mut pages) =
            (GarageView::not_observed(NotObserved { what: String::new() }), Pages::new());
        view.workers = self.nodes.iter().map(|node| (node.id(), Err(Silence::NotConnected))).collect();
        let mut peers = BTreeMap::new();
        for node in self.running() {
            let (id, page, blocks) = (node.id(), node.page(), node.rows_of(Kind::Block));
            let failed = FailedCalls::read(&page).unwrap();
            let all = || self.nodes.iter().map(Node::id);
            view.sync_rpc_errors.insert(id, failed.syncs.to(all()));
            view.missed_writes.insert(id, all().map(|to| (to, failed.writes.to([to].into_iter()))).collect());
            view.workers.insert(id, Ok(node.workers(self.now)));
            view.block_errors.insert(
                id,
                Ok(BlockErrors { listed: true, ..BlockErrors::counted(node.errors.len() as u64) }),
            );
            let sizes = TableSizes { buckets: 1, objects: blocks, block_refs: blocks, blocks };
            view.databases.insert(id, Database { engine: Some("lmdb".to_owned()), sizes });
            peers.insert(id, Ok(PeerView::of(core.health.clone(), &core.nodes)));
            pages.insert(id, Counters::read(&page).unwrap());
        }
        (GarageView { core: Ok(core), peer_views: Some(peers), ..view }, pages)
    }
}
