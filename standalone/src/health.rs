//! The operator's record of each node's disks (W1 to W3), continued from one command to the next.
//!
//! The operator keeps it in `status.memberHealth`. Here it is in a file beside the state file, because `status` may run while
//! another command has locked that one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::health::MemberHealth;
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::observe::{Core, Partition};
use holdfast_reconciler::operations::health;
use holdfast_reconciler::operations::proof::Facts;
use holdfast_terminal::disks::{Disks, Finding, Space};

use crate::side_file;
use crate::watch::Seen;

/// The records and their file. Without a usable file they last as long as the command.
#[derive(Debug, Default)]
pub(crate) struct Health {
    pub records: Vec<MemberHealth>,
    path: Option<PathBuf>,
    /// Why the records are not saved.
    trouble: Option<String>,
}

impl Health {
    /// Reads the file beside `state`.
    pub(crate) fn open(state: Result<&Path, &str>) -> Self {
        match side_file::open(state, "health") {
            Ok((records, path)) => Self { records, path: Some(path), trouble: None },
            Err(why) => Self { trouble: Some(why), ..Self::default() },
        }
    }

    /// Continues the records with one observation, and saves what changed. Commands may overwrite each other: each record carries
    /// the counters that it was computed from.
    pub(crate) fn follow(&mut self, facts: Option<&Facts<'_>>) {
        let next = health::follow(facts, &self.records);
        if let Some(path) = self.path.as_ref().filter(|_| next != self.records) {
            self.trouble = side_file::save(path, &next).err();
        }
        self.records = next;
    }

    /// The same for a single observation.
    pub(crate) fn look(&mut self, seen: &Seen<'_>) {
        if seen.facts(None, |facts| self.follow(Some(facts))).is_err() {
            self.follow(None);
        }
    }

    /// The messages of the faults of these disks, and the warnings. A count that cannot be read is a fault.
    pub(crate) fn findings(&self, disks: &[Disks], now: Time) -> (Vec<String>, Vec<Finding>) {
        let all = disks.iter().flat_map(|node| node.findings("garage-holdfast verify --content", now));
        let (faults, mut warnings): (Vec<Finding>, _) = all.partition(|finding| finding.is_fault);
        let is_counted = disks.iter().any(|node| node.health.corrupt_blocks > Some(0));
        warnings.extend(self.trouble.as_ref().filter(|_| is_counted).map(|why| Finding {
            name: "state",
            is_fault: false,
            what: format!(
                "the counts of corrupt blocks are not saved, so each run reports them as new: {why}"
            ),
        }));
        let unknown =
            disks.iter().filter(|node| node.health.observed && node.health.corrupt_blocks.is_none());
        let unknown = unknown.map(|node| format!("{} does not report its corrupt blocks", node.name));
        (faults.into_iter().map(|finding| finding.what).chain(unknown).collect(), warnings)
    }

    /// The disks of each storage node.
    pub(crate) fn disks(&self, core: Option<&Core>, names: &BTreeMap<NodeId, String>) -> Vec<Disks> {
        let space = |disk: Partition| Space { total_bytes: disk.total, available_bytes: disk.available };
        let of = |health: &MemberHealth| {
            let id = health.node_id;
            let state = core.and_then(|core| core.nodes.get(&id)).filter(|state| state.is_up);
            Disks {
                name: names.get(&id).cloned().unwrap_or_else(|| id.short()),
                data: state.and_then(|state| state.data_partition).map(space),
                metadata: state.and_then(|state| state.metadata_partition).map(space),
                health: MemberHealth { counters: None, ..health.clone() },
            }
        };
        self.records.iter().map(of).collect()
    }
}
