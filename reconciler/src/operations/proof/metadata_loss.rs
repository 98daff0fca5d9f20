//! What a proof does while metadata may be lost: no blocks repair, and never True (P34, P38, P39).

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::cluster::ACCEPT_METADATA_LOSS;
use holdfast_crds::reports::conditions::FullyReplicatedReason;
use holdfast_crds::reports::databases::{DatabaseRecord, LossSign, SuspectedLoss};
use holdfast_crds::reports::status::Phase;
use holdfast_crds::text::units::{coarse_size, count};

use super::databases::{accounted, digest, is_far_below, signed, used};
use super::losses::Loss;
use super::turns::Evaluation;
use crate::observe::{Database, Partition};

/// What a node's database allows in its blocks turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scan {
    /// Launch the repair.
    Launch,
    /// It references no block, so a repair could find nothing and only delete.
    Skip,
    /// The node has not reported its database.
    Wait,
}

impl Evaluation<'_> {
    pub(super) fn suspects_metadata_loss(&self) -> bool {
        self.databases.suspects(self.facts).next().is_some()
    }

    /// Discards the evidence about a suspect node. Tables turns continue if they can refill it.
    pub(super) fn apply_metadata_losses(&mut self) {
        if !self.suspects_metadata_loss() {
            // The time that the proof waited for its metadata is not a stall.
            let waited = FullyReplicatedReason::MetadataMayBeLost.as_str();
            self.notes.progressed |=
                self.facts.site.condition.as_ref().is_some_and(|stored| stored.reason == waited);
            return;
        }
        let suspects: Vec<NodeId> = self.databases.suspects(self.facts).map(|(r, _)| r.node_id).collect();
        match suspects[..] {
            // A damaged database reports empty tables (G18). That says nothing about the other nodes.
            [only]
                if self.facts.site.serviced.is_none_or(|serviced| serviced == only)
                    && !self.databases.is_beyond_sync(self.facts) =>
            {
                self.doubt_only(only);
            }
            _ => (self.verification.was_whole, self.verification.others_were_whole) = (None, None),
        }
        if self.was_true() || self.verification.others_verified_at.take().is_some() {
            self.stop("metadata may have been lost after the last proof");
        }
        if !matches!(self.verification.phase, Phase::Idle | Phase::Pending) {
            for id in self.databases.newly_suspect.clone() {
                self.lose(id, Loss::Restarted);
            }
        }
        let switched =
            self.databases.suspects(self.facts).any(|(_, loss)| loss.sign == LossSign::EngineChanged);
        self.notes.metadata_loss = switched || self.databases.is_beyond_sync(self.facts);
    }

    /// Decided in the reconcile that would launch the repair, from that reconcile's observation.
    pub(super) fn scan(&mut self, node: NodeId) -> Scan {
        let f = self.facts;
        match f.garage.databases.get(&node) {
            Some(database) if database.sizes.blocks == 0 => return Scan::Skip,
            Some(database) if database.engine.is_some() => return self.scan_files(node),
            _ => {}
        }
        let code = self.unchecked_code();
        if f.site.accepted_loss.as_ref() == Some(&code) {
            return self.scan_files(node);
        }
        self.notes.waits_for = Some(format!(
            "node {} to report its database engine and table sizes{} (if it never does and you have checked that its metadata is \
             intact, {})",
            node.short(),
            self.failed_reads.of_database(node),
            self.how_to_accept(&code)
        ));
        Scan::Wait
    }

    /// The code with which this proof runs its repairs although a check cannot be made.
    pub(super) fn unchecked_code(&self) -> String {
        let started = self.verification.started_at.map_or_default(|at| at.to_string());
        format!("unchecked-{}", digest(&format!("{} {started}", self.facts.site.uid)))
    }

    /// The message of `MetadataMayBeLost`; `None` without a suspicion.
    pub(super) fn metadata_loss_message(&self) -> Option<super::condition::Summarized> {
        let code = self.databases.code(self.facts)?;
        let (record, loss) = self.databases.suspects(self.facts).next()?;
        let nodes = count(self.databases.suspects(self.facts).count(), "storage node");
        let engine = if self.facts.site.alone { "db_engine" } else { "spec.database.engine" };
        let recover = if has_switched_back(record, loss) {
            format!("set {engine} to the engine whose database has the latest writes")
        } else if loss.sign == LossSign::EngineChanged {
            let strategy = if self.facts.site.alone { "" } else { " (with updateStrategy OnDelete)" };
            format!(
                "set {engine} back{strategy} and restart Garage, without running convert-db. If you converted the database on \
                 purpose, do not switch back: the old one lacks all later writes"
            )
        } else if loss.sign == LossSign::RolledBack {
            "start every node that is down. If snapshots were restored, the blocks of all later writes are still on the disks: \
             put a newer database back if you have one, or copy the data directories. If none was restored and the newest objects \
             can be read, objects were only deleted"
                .to_owned()
        } else if self.databases.is_beyond_sync(self.facts) {
            format!(
                "first check whether all buckets and objects can be read; if so, nothing is lost. If some are missing, check {engine} \
                 and the metadata disks, and restart Garage. Restore a metadata snapshot only if the database is gone, because that \
                 loses all later writes"
            )
        } else {
            "wait for the other nodes to sync their tables, or restore its database".to_owned()
        };
        let disk = self.facts.core.nodes.get(&record.node_id).and_then(|node| node.data_partition);
        let summary = format!(
            "Do not wipe a disk or run a blocks repair: metadata may be lost on {nodes}, and a repair would delete every block that \
             it does not reference"
        );
        let rest = format!(
            ". Node {} {}. To recover, {recover}. If the current metadata is correct and all other blocks may be deleted, {}",
            record.node_id.short(),
            finding(record, loss, disk),
            self.how_to_accept(&code)
        );
        Some((summary, rest))
    }

    pub(super) fn how_to_accept(&self, code: &str) -> String {
        let site = self.facts.site;
        if site.alone {
            format!("run the same command again with `--accept-metadata-loss {code}`")
        } else {
            format!(
                "run `kubectl annotate --overwrite -n {} garagecluster {} {ACCEPT_METADATA_LOSS}={code}`",
                site.namespace, site.name
            )
        }
    }
}

fn has_switched_back(record: &DatabaseRecord, loss: &SuspectedLoss) -> bool {
    loss.sign == LossSign::EngineChanged
        && record.intact.as_ref().is_some_and(|then| then.engine == loss.seen.engine)
}

fn finding(record: &DatabaseRecord, loss: &SuspectedLoss, disk: Option<Partition>) -> String {
    let (since, now) = (loss.since, loss.seen.blocks);
    let then = record.intact.clone().unwrap_or_default();
    match loss.sign {
        LossSign::EngineChanged if has_switched_back(record, loss) => format!(
            "is back on its recorded engine with a block count of about {now}, but the database that it left (at {since}) was not \
             empty and may have later writes"
        ),
        LossSign::EngineChanged => format!(
            "runs {} instead of {} (first seen at {since}), with a block count of about {now} (before: {})",
            loss.seen.engine.as_deref().unwrap_or("another engine"),
            then.engine.as_deref().unwrap_or("the recorded one"),
            then.blocks
        ),
        LossSign::Shrunk => format!(
            "lost more than half of its block count of {} with no sign of deletions (first seen at {since}); it is about {now} now",
            then.blocks
        ),
        LossSign::RolledBack => format!(
            "knew {} blocks before a restart and fewer after it (first seen at {since}); it knows about {now} now",
            record.latest.as_ref().map_or(then.blocks, |latest| latest.blocks)
        ),
        LossSign::UnaccountedData => {
            let size = |bytes: i64| coarse_size(bytes.unsigned_abs().into());
            let usage = disk.map_or_default(|disk| {
                format!("{} of {} are in use, and ", size(used(disk)), size(signed(disk.total)))
            });
            format!(
                "had far more on its data disk than its database accounts for (first seen at {since}): {usage}its block count of \
                 about {now} explains at most {}. This is harmless if the rest is other files on the same file system",
                size(accounted(&loss.seen))
            )
        }
        LossSign::NoBuckets => {
            format!("had no trace of any bucket although the site is not new (first seen at {since})")
        }
    }
}

/// Whether a blocks repair that was decided on `decided` may still be launched, given what the node reports just before (P39).
pub(crate) fn is_same_database(decided: Option<&Database>, now: Option<&Database>) -> bool {
    match (decided.filter(|database| database.engine.is_some()), now) {
        (Some(then), Some(now)) => {
            then.engine == now.engine && !is_far_below(signed(now.sizes.blocks), signed(then.sizes.blocks))
        }
        (Some(_), None) => false,
        // The administrator waived the check for a node that does not report.
        (None, now) => now.is_none_or(|now| now.sizes.blocks > 0),
    }
}
