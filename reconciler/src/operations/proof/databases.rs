//! Tracks each node's metadata database and decides whether it may be lost (P34 to P38).
//!
//! A blocks repair deletes every block file that the database does not know. Garage starts with an empty database without any
//! warning, so the only defence is to compare what it reports with a record and with its data disk.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::databases::{
    Counts, DatabaseRecord, DatabaseState, Leap, LossSign, SuspectedLoss,
};
use holdfast_crds::reports::status::{Phase, Redundancy, Time};
use sha2::{Digest, Sha256};

use super::facts::Facts;
use super::rollback::{self, POD_STATUS_LAG, Trend};
use crate::garage::{ScrubWorker, Worker};
use crate::observe::databases::{is_completed, last_scrub, may_share_file_system};
use crate::observe::{Database, Partition};

/// Bytes that one block is allowed to account for. Garage's default block size is 1 MiB.
const LARGEST_BLOCK: i64 = 32 << 20;
/// An empty file system shows up to one part in this many as used: ext4 reserves 5 %.
const OVERHEAD: u64 = 16;
/// The most records that a status holds.
const MAX_RECORDS: usize = 256;
/// Seconds after its start within which a reconcile has usually read the databases.
const READ_WITHIN: i64 = 10;

/// The records after this reconcile.
#[derive(Debug, Default)]
pub(super) struct Databases {
    records: BTreeMap<NodeId, DatabaseRecord>,
    /// Nodes that became suspect in this reconcile.
    pub(super) newly_suspect: Vec<NodeId>,
    /// P55: the block files that no metadata knew at this time are given up.
    pub(super) loss_accepted_at: Option<Time>,
}

/// What one node reports now.
struct Seen {
    state: DatabaseState,
    /// `None` while its process is not known.
    counts: Option<Counts>,
    /// The higher counts of another node, which this one must reach in place of its own record.
    baseline: Option<Counts>,
    buckets: u64,
    data: Option<Partition>,
    /// Whether what is used on its data file system can be taken for blocks.
    usage_counts: bool,
    /// Whether its file system may hold other files, and its database is known to be older than the last scrubs.
    is_explained: bool,
    /// Whether the site is known to be older than its database could be.
    is_old: bool,
}

impl Databases {
    /// Compares what the local nodes report with the records in `previous`.
    pub(super) fn follow(f: &Facts<'_>, previous: Option<&Redundancy>) -> Self {
        let records = previous.iter().flat_map(|r| &r.databases).map(|r| (r.node_id, r.clone())).collect();
        let loss_accepted_at = previous.and_then(|it| it.loss_accepted_at);
        let mut all = Self { records, newly_suspect: Vec::new(), loss_accepted_at };
        if f.site.accepted_loss.is_some() && f.site.accepted_loss == all.code(f) {
            all.accept(f);
        }
        all.inherit(f);
        let mut seen: BTreeMap<NodeId, Seen> =
            f.local.iter().filter_map(|id| Some((*id, Seen::read(f, previous, *id)?))).collect();
        all.raise_baselines(f, &mut seen);
        let unrecorded = all.signs_without_record(f, previous, &seen);
        let regrown: BTreeMap<NodeId, i64> =
            all.suspects(f).filter_map(|(it, _)| Some((it.node_id, all.regrown(f, it.node_id)?))).collect();
        let of_peers = all.of_full_copies(f, &seen);
        // P45: whether so many nodes are doubtful that some metadata may have no current copy.
        let has_no_copy = |trends: &[Trend]| {
            let current = seen.iter().filter(|(id, seen)| all.vouches(f, **id, seen, trends)).count();
            f.local.len() - current >= copies(f, f.local.len())
        };
        let is_lost = has_no_copy(&[Trend::Continued, Trend::Undecided]);
        let is_vouched = !has_no_copy(&[Trend::Continued]);
        for (id, seen) in &seen {
            let record = all.records.entry(*id).or_insert_with(|| DatabaseRecord {
                node_id: *id,
                intact: None,
                data_used: None,
                latest: None,
                suspected_loss: None,
            });
            let (trend, was_suspect) = (seen.trend(f, record), record.suspected_loss.is_some());
            let rolled_back = (is_lost && trend == Trend::Fell).then_some(LossSign::RolledBack);
            if was_suspect {
                follow_suspect(f, record, seen, regrown.get(id).copied(), of_peers, is_lost);
            } else if let Some(sign) =
                sign_of_loss(f, record, seen).or_else(|| unrecorded.get(id).copied()).or(rolled_back)
            {
                record.suspected_loss =
                    Some(SuspectedLoss { sign, since: f.now, seen: seen.state.clone(), leap: None });
                all.newly_suspect.push(*id);
            } else {
                record_intact(f, record, seen);
            }
            if let Some(counts) = seen.counts.as_ref().filter(|_| record.suspected_loss.is_none()) {
                rollback::follow(&mut record.latest, counts, trend, is_vouched || was_suspect, f.now);
            }
        }
        if f.local.iter().any(|id| all.records.contains_key(id)) {
            all.records
                .retain(|id, _| f.storage.contains(id) || [f.without, f.site.leaving].contains(&Some(*id)));
        }
        all
    }

    /// For the status.
    pub(super) fn records(&self) -> Vec<DatabaseRecord> {
        self.records.values().take(MAX_RECORDS).cloned().collect()
    }

    /// The local nodes whose metadata may be lost.
    pub(super) fn suspects<'a>(
        &'a self,
        f: &'a Facts<'_>,
    ) -> impl Iterator<Item = (&'a DatabaseRecord, &'a SuspectedLoss)> {
        f.local.iter().filter_map(|id| {
            let record = self.records.get(id)?;
            Some((record, record.suspected_loss.as_ref()?))
        })
    }

    /// Whether so many nodes are suspect that some metadata may have no copy left to sync from.
    pub(super) fn is_beyond_sync(&self, f: &Facts<'_>) -> bool {
        self.suspects(f).count() >= copies(f, f.local.len())
    }

    /// The most blocks that any suspect node had before the process of node `id` started; `None` while an intact copy is left to
    /// sync from. A restored database can be read before the status of its Pod shows the restart.
    fn regrown(&self, f: &Facts<'_>, id: NodeId) -> Option<i64> {
        let started_at = f.site.pods.get(&id).and_then(|pod| pod.started_at).filter(|_| !f.site.alone);
        let follows_start = |leap: &Leap| {
            (0..=POD_STATUS_LAG).contains(&f.now.seconds_since(leap.at))
                && started_at
                    .is_some_and(|at| (-POD_STATUS_LAG..=READ_WITHIN).contains(&at.seconds_since(leap.at)))
        };
        let before =
            |loss: &SuspectedLoss| loss.leap.filter(follows_start).map_or(loss.seen.blocks, |it| it.from);
        self.suspects(f).map(|(_, loss)| before(loss)).max().filter(|_| self.is_beyond_sync(f))
    }

    /// Whether no local node knows of any block.
    pub(super) fn are_empty(&self, f: &Facts<'_>) -> bool {
        let blocks = |id| Some(self.records.get(id)?.intact.as_ref()?.blocks);
        f.local.iter().all(|id| blocks(id) == Some(0))
    }

    /// The code that accepts exactly the current suspicion. It depends on when each loss was first seen, so it fits no later one.
    pub(super) fn code(&self, f: &Facts<'_>) -> Option<String> {
        let losses: Vec<String> =
            self.suspects(f).map(|(record, loss)| format!("{} {}", record.node_id, loss.since)).collect();
        (!losses.is_empty()).then(|| format!("loss-{}", digest(&losses.join(" "))))
    }

    /// P45: a node that returns with its own record has never seen what the others wrote and lost meanwhile. Counts can be compared
    /// only where every node stores everything.
    fn raise_baselines(&self, f: &Facts<'_>, seen: &mut BTreeMap<NodeId, Seen>) {
        let has_fallen = |record: &&DatabaseRecord| {
            record.suspected_loss.as_ref().is_some_and(|loss| loss.sign == LossSign::RolledBack)
                || seen.get(&record.node_id).is_some_and(|seen| seen.trend(f, record) == Trend::Fell)
        };
        let invalidated =
            self.records.values().filter(has_fallen).filter_map(|record| record.latest.as_ref());
        let is_full = f.site.replication_factor.is_some_and(|factor| factor >= f.storage.len());
        let Some(lost) = invalidated.max_by_key(|counts| counts.refs).filter(|_| is_full) else { return };
        for (id, seen) in seen {
            let own = self.records.get(id).and_then(|record| record.latest.as_ref());
            let has_returned =
                |own: &&Counts| seen.counts.as_ref().is_some_and(|now| now.process != own.process);
            let behind =
                own.filter(has_returned).filter(|own| own.blocks < lost.blocks && own.refs < lost.refs);
            seen.baseline = behind.map(|own| Counts { blocks: lost.blocks, refs: lost.refs, ..own.clone() });
        }
    }

    /// Whether a node's database is the recorded one, with one of these trends.
    fn vouches(&self, f: &Facts<'_>, id: NodeId, seen: &Seen, trends: &[Trend]) -> bool {
        let record = self.records.get(&id).filter(|r| r.intact.is_some() && r.suspected_loss.is_none());
        record.is_some_and(|r| sign_of_loss(f, r, seen).is_none() && trends.contains(&seen.trend(f, r)))
    }

    /// The largest block and reference counts of the intact nodes, where every node stores everything. A refilled node reaches
    /// these, but never its own record if objects were deleted meanwhile.
    fn of_full_copies(&self, f: &Facts<'_>, seen: &BTreeMap<NodeId, Seen>) -> Option<(i64, i64)> {
        let is_intact = |(id, seen): &(&NodeId, &Seen)| {
            let record = self.records.get(id).filter(|r| r.intact.is_some() && r.suspected_loss.is_none());
            record.is_some_and(|record| sign_of_loss(f, record, seen).is_none())
        };
        let counts =
            seen.iter().filter(is_intact).map(|(_, seen)| (seen.state.blocks, seen.state.block_refs));
        counts.max().filter(|_| f.site.replication_factor.is_some_and(|factor| factor >= f.storage.len()))
    }

    /// Takes what was last seen as the new record. A further loss since then still shows against it.
    fn accept(&mut self, f: &Facts<'_>) {
        self.loss_accepted_at = Some(f.now);
        for (id, record) in self.records.iter_mut().filter(|(id, _)| f.local.contains(id)) {
            if let Some(loss) = record.suspected_loss.take() {
                (record.intact, record.latest) = (Some(loss.seen), None);
                record.data_used = f.core.nodes.get(id).and_then(|node| node.data_partition).map(used);
            }
        }
    }

    /// If every identity was replaced at once, as after wiping all metadata disks, the new ones are compared with the old ones.
    fn inherit(&mut self, f: &Facts<'_>) {
        if f.remote().next().is_some() || self.records.keys().any(|id| f.core.layout.roles.contains_key(id)) {
            return;
        }
        let intact =
            self.records.values().filter_map(|record| Some((record.intact.as_ref()?.blocks, record)));
        let Some((_, largest)) = intact.max_by_key(|(blocks, _)| *blocks) else { return };
        let intact =
            largest.intact.clone().map(|state| DatabaseState { engine: None, process: None, ..state });
        let data_used = largest.data_used;
        for &node_id in &f.local {
            let record = DatabaseRecord {
                node_id,
                intact: intact.clone(),
                data_used,
                latest: None,
                suspected_loss: None,
            };
            self.records.insert(node_id, record);
        }
    }

    /// Signs that need no record (P36). They count only where no current record vouches for the node, and only if they show on as
    /// many nodes as there are copies: a single node with a full data disk and an empty database is one that is being refilled.
    fn signs_without_record(
        &self,
        f: &Facts<'_>,
        previous: Option<&Redundancy>,
        seen: &BTreeMap<NodeId, Seen>,
    ) -> BTreeMap<NodeId, LossSign> {
        let is_first = self.records.values().all(|record| record.intact.is_none());
        let sign = |(id, seen): (&NodeId, &Seen)| {
            let record = self.records.get(id);
            let unvouched = match record.and_then(|record| record.intact.as_ref()) {
                None => is_first && !was_scanned(f, previous, *id),
                // The record is not updated between two runs of `verify`.
                Some(intact) => f.site.alone && intact.process != seen.state.process,
            };
            Some((*id, seen.sign_without_record(record).filter(|_| unvouched)?))
        };
        let mut signs: BTreeMap<NodeId, LossSign> = seen.iter().filter_map(sign).collect();
        if signs.len() < copies(f, seen.len()) {
            signs.clear();
        }
        signs
    }
}

impl Seen {
    fn read(f: &Facts<'_>, previous: Option<&Redundancy>, id: NodeId) -> Option<Self> {
        let database = f.garage.databases.get(&id)?;
        let node = f.core.nodes.get(&id);
        let data = node.and_then(|n| n.data_partition);
        // A first record that is made without the disk's usage could record the loss itself.
        data?;
        let scrubbed = scrubs(f).next().is_some();
        let is_shared = node.is_none_or(may_share_file_system);
        let is_explained = is_shared && predates_scrubs(f, database);
        let was_proven = previous.and_then(|r| r.verification.as_ref()?.verified_at).is_some();
        let (blocks, refs) = (signed(database.sizes.blocks), signed(database.sizes.block_refs));
        let process = f.site.pods.get(&id).map(|pod| digest(&format!("{} {}", pod.uid, pod.restarts)));
        let used = data.filter(|_| !is_shared).map(used);
        Some(Self {
            counts: process.clone().map(|process| Counts { process, blocks, refs, used, lower_since: None }),
            baseline: None,
            state: DatabaseState { engine: database.engine.clone(), blocks, block_refs: refs, process },
            buckets: database.sizes.buckets,
            data,
            // A file system that holds the metadata too may be the system disk. A new site on it looks exactly like a lost one.
            usage_counts: !is_shared || scrubbed && !is_explained,
            is_explained,
            is_old: (scrubbed || was_proven) && f.remote().next().is_none(),
        })
    }

    fn trend(&self, f: &Facts<'_>, record: &DatabaseRecord) -> Trend {
        let both = self.baseline.as_ref().or(record.latest.as_ref()).zip(self.counts.as_ref());
        both.map_or(Trend::Continued, |(then, now)| rollback::trend(then, now, f.site.alone, f.now))
    }

    fn sign_without_record(&self, record: Option<&DatabaseRecord>) -> Option<LossSign> {
        let known = record.and_then(|record| record.data_used).unwrap_or(0);
        let unaccounted = self.data.is_some_and(|data| {
            used(data).saturating_sub(known)
                > accounted(&self.state).saturating_add(signed(data.total / OVERHEAD))
        });
        if unaccounted && self.usage_counts {
            return Some(LossSign::UnaccountedData);
        }
        let is_unrecorded = record.is_none_or(|record| record.intact.is_none());
        (is_unrecorded && self.is_old && self.buckets == 0).then_some(LossSign::NoBuckets)
    }
}

/// The most bytes that the blocks of a database can take.
pub(super) const fn accounted(state: &DatabaseState) -> i64 {
    state.blocks.saturating_add(1).saturating_mul(LARGEST_BLOCK)
}

/// The end of the last scrub of each node that has completed one.
fn scrubs<'a>(f: &'a Facts<'_>) -> impl Iterator<Item = Time> + 'a {
    f.nodes.values().filter_map(|node| node.last_scrub).filter(|at| is_completed(*at))
}

/// A node reports no date while it scrubs or is silent, and that date may be the one that is older than the buckets.
fn has_all_scrub_dates(f: &Facts<'_>) -> bool {
    let is_dated =
        |workers: &Vec<Worker>| ScrubWorker::find(workers).is_none() || last_scrub(workers).is_some();
    f.local
        .iter()
        .all(|id| f.garage.workers.get(id).is_some_and(|answer| answer.as_ref().is_ok_and(is_dated)))
}

/// Whether a bucket shows that this database existed before every node's last scrub. Garage stores the date of a scrub outside the
/// database, so a database that was emptied since has only younger buckets. The exception is one that has synced them from an intact
/// node: a much fuller one, a gateway, one of another site, or one that is silent and does not store everything.
fn predates_scrubs(f: &Facts<'_>, database: &Database) -> bool {
    let blocks = signed(database.sizes.blocks);
    let is_spread = f.site.replication_factor.is_none_or(|factor| factor < f.storage.len());
    let may_be_synced = f.remote().next().is_some()
        || f.core.layout.roles.values().any(|role| !role.is_storage())
        || is_spread && f.storage.iter().any(|id| !f.garage.databases.contains_key(id))
        || f.garage.databases.values().any(|other| is_far_below(blocks, signed(other.sizes.blocks)));
    let is_older = f.garage.oldest_bucket.zip(scrubs(f).min()).is_some_and(|(bucket, scrub)| bucket < scrub);
    is_older && database.sizes.buckets > 0 && !may_be_synced
}

/// What shows against the record that a database is not the one it was (P35).
fn sign_of_loss(f: &Facts<'_>, record: &DatabaseRecord, seen: &Seen) -> Option<LossSign> {
    let (then, now) = (record.intact.as_ref()?, &seen.state);
    if differ(then.engine.as_ref(), now.engine.as_ref()) {
        return Some(LossSign::EngineChanged);
    }
    // A deletion lowers the blocks first and the references a day later, a layout change the other way round. Only a loss, or a
    // day without an observation, shows both at once.
    let both = is_far_below(now.blocks, then.blocks) && is_far_below(now.block_refs, then.block_refs);
    // A running process keeps its database. A Pod's status is no proof of that, because it lags behind a restart.
    let same_process = f.site.alone && now.process.is_some() && now.process == then.process;
    (both && !same_process && !was_freed(record, then, seen)).then_some(LossSign::Shrunk)
}

/// Whether the database of a node that has lost its role is not the recorded one. A handover lowers the references first and the
/// blocks ten minutes later, so only a loss shows both at once (D13).
pub(crate) fn is_emptied(record: &DatabaseRecord, now: &Database) -> bool {
    let has_shrunk = |then: &DatabaseState| {
        is_far_below(signed(now.sizes.blocks), then.blocks)
            && is_far_below(signed(now.sizes.block_refs), then.block_refs)
    };
    record.suspected_loss.is_some() || record.intact.as_ref().is_some_and(has_shrunk)
}

/// Whether the data disk shrank with the database, as it does when objects are deleted.
fn was_freed(record: &DatabaseRecord, then: &DatabaseState, seen: &Seen) -> bool {
    let (Some(before), Some(data)) = (record.data_used, seen.data) else { return false };
    let left = i128::from(seen.state.blocks) * 100 / i128::from(then.blocks.max(1));
    // Blocks differ in size, and a file system is never empty.
    let percent = (2 * left + 10).min(75);
    seen.buckets > 0 && i128::from(used(data)) * 100 < i128::from(before) * percent
}

/// Ends a suspicion, or keeps up with what the node holds meanwhile (P37).
///
/// `regrown` comes from [`Databases::regrown`]. `is_lost`: too few nodes are known to have kept their database.
fn follow_suspect(
    f: &Facts<'_>,
    record: &mut DatabaseRecord,
    seen: &Seen,
    regrown: Option<i64>,
    of_peers: Option<(i64, i64)>,
    is_lost: bool,
) {
    let Some(mut loss) = record.suspected_loss.take() else { return };
    let (last, now) = (&loss.seen, &seen.state);
    let engine = now.engine.as_ref().or(last.engine.as_ref()).cloned();
    let is_short = |then: &DatabaseState| {
        let (blocks, refs) = of_peers.unwrap_or((i64::MAX, i64::MAX));
        is_far_below(now.blocks, then.blocks.min(blocks))
            || is_far_below(now.block_refs, then.block_refs.min(refs))
    };
    let restarted = differ(last.process.as_ref(), now.process.as_ref());
    let was_rolled_back = loss.sign == LossSign::RolledBack;
    let is_rolled_back = is_lost && (was_rolled_back || restarted && seen.trend(f, record) == Trend::Fell);
    let sign = match &record.intact {
        Some(then) if differ(then.engine.as_ref(), engine.as_ref()) => Some(LossSign::EngineChanged),
        Some(then) if is_short(then) => Some(LossSign::Shrunk),
        Some(_) if is_rolled_back => Some(LossSign::RolledBack),
        Some(_) if loss.sign != LossSign::UnaccountedData => None,
        _ => seen.sign_without_record(Some(record)),
    };
    let other_engine = differ(last.engine.as_ref(), now.engine.as_ref());
    // New writes make an empty database grow too, so with no copy to sync from only another database ends the suspicion.
    // The one that it replaces must be far smaller: after a conversion, the old engine's database looks intact but is stale.
    let switched_back = other_engine && (last.blocks == 0 || is_far_below(last.blocks, now.blocks));
    // A node that restarts may also have synced those writes from a peer, and what other sites hold is not known.
    let restored = |regrown| restarted && is_far_below(regrown, now.blocks) && f.remote().next().is_none();
    // The date of the oldest bucket was not known at first. A scrub that ended after the suspicion began proves nothing.
    let was_mistaken = loss.sign == LossSign::UnaccountedData
        && seen.is_explained
        && has_all_scrub_dates(f)
        && scrubs(f).all(|at| at < loss.since);
    if sign.is_none() && (switched_back || was_mistaken || regrown.is_none_or(restored)) {
        record_intact(f, record, seen);
        return;
    }
    let has_shrunk = is_far_below(now.blocks, last.blocks) || was_rolled_back && now.blocks < last.blocks;
    if other_engine || restarted && has_shrunk {
        // Another incident: the code for the first one must not accept it.
        loss.since = f.now;
    }
    if !restarted && is_far_below(last.blocks, now.blocks) {
        loss.leap = Some(Leap { from: last.blocks, at: f.now });
    }
    loss.sign = sign.unwrap_or(loss.sign);
    let step = |last: i64, now: i64| if last.abs_diff(now) > last.unsigned_abs() / 8 { now } else { last };
    loss.seen = DatabaseState {
        engine,
        blocks: step(last.blocks, now.blocks),
        block_refs: step(last.block_refs, now.block_refs),
        process: now.process.as_ref().or(last.process.as_ref()).cloned(),
    };
    record.suspected_loss = Some(loss);
}

/// A count rises in steps of an eighth, to keep status writes rare. It falls only by more than half, which has passed
/// [`sign_of_loss`]: a series of smaller losses cannot lower it.
fn record_intact(f: &Facts<'_>, record: &mut DatabaseRecord, seen: &Seen) {
    let now = &seen.state;
    let then = record.intact.take();
    let next = |then: Option<i64>, now: i64| {
        then.filter(|then| now <= then.saturating_add(then / 8) && !is_far_below(now, *then)).unwrap_or(now)
    };
    let blocks_before = then.as_ref().map(|then| then.blocks);
    let blocks = next(blocks_before, now.blocks);
    // A refilled node knows all its blocks before the first one arrives.
    let has_grown =
        |before: i64| seen.data.is_some_and(|data| used(data) > before.saturating_add(before / 8));
    if blocks_before != Some(blocks) || record.data_used.is_none_or(has_grown) {
        record.data_used = seen.data.map(used);
    }
    record.intact = Some(DatabaseState {
        blocks,
        block_refs: next(then.as_ref().map(|then| then.block_refs), now.block_refs),
        engine: now.engine.clone().or_else(|| then?.engine),
        process: now.process.clone().filter(|_| f.site.alone),
    });
}

/// Whether a valid proof has scanned this same process, so that no unreferenced block is left to protect.
fn was_scanned(f: &Facts<'_>, previous: Option<&Redundancy>, id: NodeId) -> bool {
    let verified = previous.and_then(|r| r.verification.as_ref()).filter(|v| v.phase == Phase::Verified);
    let then = verified.and_then(|v| v.evidence.as_ref()?.incarnations.get(&id));
    then.zip(f.site.pods.get(&id)).is_some_and(|(then, pod)| {
        then.pod_uid.as_ref() == Some(&pod.uid) && then.restart_count == Some(pod.restarts)
    })
}

/// How many of `nodes` hold a copy of each item. An unknown replication factor counts as 1.
fn copies(f: &Facts<'_>, nodes: usize) -> usize {
    f.site.replication_factor.unwrap_or(1).min(nodes).max(1)
}

/// Less than half.
pub(super) const fn is_far_below(count: i64, other: i64) -> bool {
    count.saturating_mul(2) < other
}

fn differ(a: Option<&String>, b: Option<&String>) -> bool {
    a.zip(b).is_some_and(|(a, b)| a != b)
}

pub(super) fn used(partition: Partition) -> i64 {
    signed(partition.total.saturating_sub(partition.available))
}

pub(super) fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Twelve hex digits.
pub(super) fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text.as_bytes())[..6])
}
