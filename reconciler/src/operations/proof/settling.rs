//! The quiet period and its end.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::{Evidence, Phase, Time};

use super::EarlyEnd;
use super::facts::{Facts, NodeFacts};
use super::turns::{Evaluation, Flow};

/// The observed state of the nodes whose periodic table sync the quiet period waits for.
///
/// The resync workers of local nodes are excluded. Each must have 0 errors, so a baseline would add nothing, and 2048 zeroes
/// (256 nodes with Garage's eight workers) would make the status too large.
struct Compared {
    /// The errors of each node's five sync workers, and the failed sync calls of local nodes. They must not change during
    /// the quiet period.
    errors: BTreeMap<String, i64>,
    /// A node whose sync workers are not idle and empty.
    busy: Option<NodeId>,
    /// A node whose Merkle and insert queues are not known to be empty.
    unhashed: Option<NodeId>,
}

impl Evaluation<'_> {
    /// Length of the quiet period over the local nodes, in seconds.
    pub(super) fn quiet_period(&self) -> i64 {
        self.facts.quiet_period(self.timings)
    }

    /// The nodes whose periodic table sync the quiet period waits for. These are the remote nodes, from which a local repair
    /// pulls nothing, or all nodes once a local node has missed writes that no repair delivers.
    fn compared(&self) -> BTreeSet<NodeId> {
        if self.compares_all() { self.facts.storage.clone() } else { self.facts.remote().collect() }
    }

    /// A tables repair skips some tables, including unfinished uploads. A member that is out of service cannot supply them
    /// once it is wiped, so the proof waits for a full sync of all tables.
    fn compares_all(&self) -> bool {
        self.evidence.missed_writes_node_id.is_some() || self.facts.without.is_some()
    }

    /// The seconds that this table sync adds to the quiet period.
    fn comparison(&self) -> i64 {
        let needed = self.compares_all() || self.facts.remote().next().is_some();
        if needed { self.timings.anti_entropy } else { 0 }
    }

    /// P53: empty queues do not show what a table sync has yet to deliver, or what a node without a role has yet to hand over.
    pub(super) fn early_end(&self) -> Option<&EarlyEnd> {
        let needs_timers = self.facts.federated
            || self.compares_all()
            || self.evidence.sync_metrics_unread == Some(true)
            || self.facts.site.needed_since.is_some();
        self.early_end.as_ref().filter(|_| !needs_timers)
    }

    /// The expected end of the running quiet period.
    pub(super) fn quiet_end(&self) -> Option<Time> {
        let passed = self.evidence.quiet_since?.plus_seconds(self.comparison());
        Some(
            self.evidence
                .remote_passes_seen_at
                .map_or(passed, |t| t.max(passed))
                .plus_seconds(self.quiet_period()),
        )
    }

    /// A change restarts only the quiet period; nothing is launched again.
    pub(super) fn drop_quiet_period(&mut self) {
        self.evidence.quiet_since = None;
        self.evidence.remote_passes_seen_at = None;
        self.evidence.resync_busy_node_ids = BTreeSet::new();
        self.evidence.resync_error_baselines = BTreeMap::new();
        if self.evidence.node_stage.is_none() {
            self.evidence.sync_error_baselines = BTreeMap::new();
        }
    }

    pub(super) fn settle(&mut self) -> Flow {
        self.enter(Phase::Settling);
        let compared = self.compared();
        let now = match quiet(self.facts, &self.evidence, &compared) {
            Ok(now) => now,
            Err(why) => {
                self.drop_quiet_period();
                self.evidence.silent_since = None;
                self.notes.waits_for = Some(why);
                return Flow::Wait;
            }
        };
        if let Some(what) = first_unresponsive(self.facts, &compared) {
            // A late response discards no evidence, but this reconcile cannot advance. After a minute of silence, the node's
            // state is unknown.
            if self.silent_for() >= self.timings.late_answer {
                self.drop_quiet_period();
            }
            self.notes.waits_for = Some(what);
            return Flow::Wait;
        }
        self.evidence.silent_since = None;
        // These IDs are valid only after the end of the current quiet period.
        let busy_so_far = std::mem::take(&mut self.evidence.resync_busy_node_ids);
        let f = self.facts;
        let waits_for = |id: NodeId| Some(format!("the table sync of {}", node_label(f, id)));
        let unchanged = now.errors == self.evidence.sync_error_baselines;
        let running = self.evidence.quiet_since.filter(|_| unchanged).and_then(|t| self.elapsed_since(t));
        let Some(elapsed) = running else {
            // The period starts when all nodes are idle and have hashed all their items. A sync that is already running may
            // be past the missing items, and a new one skips items that are not hashed yet.
            self.drop_quiet_period();
            match (now.busy, now.unhashed) {
                (Some(id), _) => self.notes.waits_for = waits_for(id),
                (None, Some(id)) => {
                    self.notes.waits_for = Some(format!("the metadata queues of {}", node_label(f, id)));
                }
                (None, None) => {
                    self.evidence.quiet_since = Some(self.now);
                    self.evidence.sync_error_baselines = now.errors;
                }
            }
            return Flow::Wait;
        };
        if elapsed < self.comparison() {
            return Flow::Wait;
        }
        if self.early_end().is_some_and(Result::is_ok) {
            self.verified();
            return Flow::Wait;
        }
        // Each node has started a sync since then. All are idle now, so those syncs have finished.
        if now.busy.is_none() {
            self.evidence.remote_passes_seen_at.get_or_insert(self.now);
        }
        let Some(seen) = self.evidence.remote_passes_seen_at else {
            self.notes.waits_for = now.busy.and_then(waits_for);
            return Flow::Wait;
        };
        let quiet = if self.comparison() == 0 { elapsed } else { self.now.seconds_since(seen) };
        if quiet >= self.quiet_period() {
            let unlisted = f.local.iter().find(|id| !f.node(**id).is_some_and(|node| node.errors_listed));
            match (self.with_checks_due(&busy_so_far), now.busy, unlisted) {
                (Some(id), ..) => {
                    self.notes.waits_for = Some(format!("the block resync of node {}", id.short()));
                }
                (None, Some(id), _) => self.notes.waits_for = waits_for(id),
                // What its workers count may be some seconds old.
                (None, None, Some(id)) => {
                    self.notes.waits_for = Some(format!("node {} to list its block errors", id.short()));
                }
                (None, None, None) => self.verified(),
            }
        }
        Flow::Wait
    }

    /// A local node whose resync workers were busy in every reconcile since the quiet period was over.
    ///
    /// When the period began, every check that the proof requires was scheduled before its end. A node that is observed idle
    /// after the end has therefore run them all. Under write load new checks become due constantly, so the nodes are never
    /// all idle in every reconcile.
    fn with_checks_due(&mut self, busy_so_far: &BTreeSet<NodeId>) -> Option<NodeId> {
        let f = self.facts;
        let open = |id: &&NodeId| f.workers(**id).is_none_or(|w| !w.resync.nothing_due());
        let open =
            f.local.iter().filter(|id| busy_so_far.is_empty() || busy_so_far.contains(id)).filter(open);
        self.evidence.resync_busy_node_ids = open.copied().collect();
        self.evidence.resync_busy_node_ids.first().copied()
    }

    fn verified(&mut self) {
        if self.restart_if_expired() {
            return;
        }
        if self.facts.without.is_some() {
            // Never True while a member is missing.
            self.enter(Phase::Partial);
            self.verification.others_verified_at = Some(self.now);
        } else {
            self.enter(Phase::Verified);
            self.verification.verified_at = Some(self.now);
            self.verification.was_whole = Some(true);
        }
        let done = std::mem::take(&mut self.evidence);
        // Keep the incarnations to detect restarts, and the finished turns so that block errors can return to Settling
        // without a launch.
        self.evidence = Evidence {
            tables_done_node_ids: done.tables_done_node_ids,
            incarnations: done.incarnations,
            sync_metrics_unread: done.sync_metrics_unread,
            ..Evidence::default()
        };
        self.notes.progressed = true;
    }
}

/// Describes the wait for the first node that is up but did not respond or did not report its peers.
fn first_unresponsive(f: &Facts<'_>, compared: &BTreeSet<NodeId>) -> Option<String> {
    if let Some(id) = f.local.iter().find(|id| !f.reporting(**id)) {
        return Some(format!("node {} to answer", id.short()));
    }
    if let Some(id) = f.unasked.first() {
        return Some(format!("node {} to report which nodes it sees", id.short()));
    }
    let id = compared.iter().find(|id| f.workers(**id).is_none_or(|w| w.tables.is_none()))?;
    Some(format!("{} to list its sync workers", node_label(f, *id)))
}

/// Checks that every local node is quiet and, in a federation, that every remote node is up. The error is a stable message
/// that names the node.
///
/// Busy sync workers are not a disturbance. Two of the five start a sync every ten seconds and the others every ten minutes,
/// so no period would be free of them.
fn quiet(f: &Facts<'_>, e: &Evidence, compared: &BTreeSet<NodeId>) -> Result<Compared, String> {
    for id in &f.local {
        if let Some(node) = f.node(*id) {
            quiet_node(*id, node, e)?;
        }
    }
    if let Some(id) = f.remote().find(|id| !f.up(*id)) {
        return Err(format!("remote storage node {} to be up", id.short()));
    }
    if let Some(id) = f.blind.as_ref().and_then(|blind| blind.difference(&f.unasked).next()) {
        return Err(format!("node {} to see every storage node up", id.short()));
    }
    if !f.is_whole(&f.core.health) {
        return Err("every partition to have all its nodes up".to_owned());
    }
    let mut seen = Compared { errors: BTreeMap::new(), busy: None, unhashed: None };
    for &id in compared {
        if !f.up(id) {
            return Err(format!("{} to be up", node_label(f, id)));
        }
        let Some((workers, tables)) = f.workers(id).and_then(|w| Some((w, w.tables.as_ref()?))) else {
            continue;
        };
        seen.errors.insert(id.to_string(), tables.all_errors());
        // A sync skips an unreachable peer, which only the metrics page shows. If the page is unreadable now, the next read
        // shows the failure.
        let calls = format!("{id}/calls");
        let failed = f.node(id).filter(|_| f.local.contains(&id)).and_then(|node| node.sync_rpc_errors);
        if let Some(failed) = failed.or_else(|| e.sync_error_baselines.get(&calls).copied()) {
            seen.errors.insert(calls, failed);
        }
        if !tables.idle_and_empty {
            seen.busy = seen.busy.or(Some(id));
        }
        if workers.metadata_queue != Some(0) {
            seen.unhashed = seen.unhashed.or(Some(id));
        }
    }
    Ok(seen)
}

/// Names a node in a message, and marks it if it is remote.
fn node_label(f: &Facts<'_>, id: NodeId) -> String {
    let whose = if f.local.contains(&id) { "node" } else { "remote storage node" };
    format!("{whose} {}", id.short())
}

fn quiet_node(id: NodeId, node: &NodeFacts, e: &Evidence) -> Result<(), String> {
    let short = id.short();
    if node.block_errors.is_some_and(|blocks| blocks > 0) {
        return Err(format!("the block errors on node {short} to clear"));
    }
    // Restarts are detected through the Pod, so without one the process cannot be verified.
    if e.incarnations.get(&id).is_none_or(|i| i.pod_uid.is_some() && node.incarnation.pod_uid.is_none()) {
        return Err(format!("the Pod of node {short}"));
    }
    let Some(workers) = &node.workers else { return Ok(()) };
    if workers.running_repair().is_some() {
        return Err(format!("the block repair that is running on node {short}"));
    }
    if workers.resync.idle.is_none() {
        return Err(format!("node {short} to list its block resync workers"));
    }
    for (_, errors) in &workers.resync.persistent_errors {
        // This gauge is stale until the worker runs again, so an unchanged value is not enough. It must count only blocks
        // that await deletion.
        if errors.is_none_or(|errors| errors > node.waiting_deletions) {
            // The list is empty. After a queue was cleared, Garage keeps counting its errors until it restarts.
            return Err(format!(
                "the block error count of node {short} to reach zero (it lists no errors; if this \
                 persists, restart its Garage)"
            ));
        }
    }
    Ok(())
}
