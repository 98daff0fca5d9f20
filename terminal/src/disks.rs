//! The disks of each storage node: their space, their corrupt blocks and their scrubs, and what an administrator should do. Pure.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::health::{MemberHealth, NEARLY_FULL_PERCENT, SCRUB_WORKER, ScrubState};
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::units::{count, decimal_size};
use serde::Serialize;

use crate::style::{Cell, Style, columns, span};

/// The size of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Space {
    /// Its size.
    pub total_bytes: u64,
    /// Its free space.
    pub available_bytes: u64,
}

impl Space {
    const fn used(self) -> u64 {
        self.total_bytes.saturating_sub(self.available_bytes)
    }

    fn percent(self) -> Option<u64> {
        self.used().saturating_mul(100).checked_div(self.total_bytes)
    }

    fn is_nearly_full(self) -> bool {
        self.percent() >= Some(NEARLY_FULL_PERCENT)
    }
}

/// The disks of one storage node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Disks {
    /// The name of the node.
    pub name: String,
    /// The file system of its blocks, while the node is up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<Space>,
    /// The file system of its metadata, while the node is up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Space>,
    /// Its corrupt blocks, scrubs and workers.
    #[serde(flatten)]
    pub health: MemberHealth,
}

/// Something about a disk that needs attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Its kind, for programs: `content`, `workers`, `scrubs` or `capacity`.
    pub name: &'static str,
    /// Whether the disk has damaged or withheld data. Any other finding is a warning.
    pub is_fault: bool,
    /// What was found, and the next step.
    pub what: String,
}

impl Disks {
    /// `verify` is the command that runs a proof of content.
    pub fn findings(&self, verify: &str, now: Time) -> Vec<Finding> {
        let Self { name, health, .. } = self;
        let ago = |at: Time| span(now.seconds_since(at));
        let mut all = Vec::new();
        let mut add = |name, is_fault, what| all.push(Finding { name, is_fault, what });
        if let Some((at, blocks)) = health.recent_corruption(now).zip(health.corrupt_blocks) {
            let what = format!(
                "{name} has found {} (last noticed {} ago), so its disk may be failing. Garage fetches them again from other nodes, \
                 and `{verify}` finds any others. Replace the disk if the count keeps rising",
                count(blocks, "corrupt block"),
                ago(at)
            );
            add("content", true, what);
        }
        for worker in health.failing_workers.iter().filter(|_| health.observed) {
            let error = worker.error.as_deref().unwrap_or("Garage does not name the error");
            let what = format!(
                "the worker {:?} of {name} fails ({error}): check that node's disks and its log",
                worker.name
            );
            let is_scrub = worker.name == SCRUB_WORKER;
            add(if is_scrub { "content" } else { "workers" }, is_scrub, what);
        }
        if let Some(since) = health.last_scrub_at.or(health.unscrubbed_since)
            && health.is_scrub_overdue(now) == Some(true)
        {
            let next = match health.scrub {
                Some(ScrubState::Running) => {
                    "one is running; if it is too slow, lower scrub-tranquility".to_owned()
                }
                Some(ScrubState::Paused) => "run `garage repair --yes scrub resume` on that node".to_owned(),
                _ => format!("run `{verify}`"),
            };
            add("scrubs", false, format!("{name} has not completed a scrub for {}: {next}", ago(since)));
        }
        for (disk, space) in [("data", self.data), ("metadata", self.metadata)] {
            let Some(space) = space.filter(|space| space.is_nearly_full()) else { continue };
            let what = format!(
                "the {disk} disk of {name} is {}% full, with {} free: free some space, or enlarge it",
                space.percent().unwrap_or(100),
                decimal_size(space.available_bytes)
            );
            add("capacity", false, what);
        }
        all
    }

    /// When its last scrub completed, in a few words.
    fn last_scrub(&self, now: Time) -> String {
        match self.health.last_scrub_at {
            Some(at) => format!("{} ago", span(now.seconds_since(at))),
            None if self.health.never_scrubbed => "never".to_owned(),
            None => "unknown".to_owned(),
        }
    }
}

/// One row for each node. A value that is not known is `?`.
pub fn table(nodes: &[Disks], heading: &str, style: Style, now: Time) -> String {
    let head = [heading, "DATA USED", "DATA FREE", "META USED", "META FREE", "CORRUPT", "LAST SCRUB"];
    let space = |space: Option<Space>| match space.and_then(|space| Some((space, space.percent()?))) {
        Some((space, percent)) => [
            Cell(
                format!("{} ({percent}%)", decimal_size(space.used())),
                space.is_nearly_full().then_some(Urgency::Waiting),
            ),
            decimal_size(space.available_bytes).into(),
        ],
        None => ["?", "?"].map(Cell::from),
    };
    let row = |node: &Disks| {
        let health = &node.health;
        let corrupt = health.corrupt_blocks.map_or_else(|| "?".to_owned(), |blocks| blocks.to_string());
        let state = match health.scrub {
            _ if !health.observed => " (not observed now)",
            Some(ScrubState::Running) => " (running)",
            Some(ScrubState::Paused) => " (paused)",
            Some(ScrubState::Disabled) => " (disabled)",
            Some(ScrubState::Idle) | None => "",
        };
        let is_overdue = health.is_scrub_overdue(now) == Some(true);
        let mut row = vec![node.name.as_str().into()];
        row.extend([node.data, node.metadata].into_iter().flat_map(space));
        row.push(Cell(corrupt, health.recent_corruption(now).map(|_| Urgency::Act)));
        row.push(Cell(node.last_scrub(now) + state, is_overdue.then_some(Urgency::Waiting)));
        row
    };
    let rows: Vec<Vec<Cell>> =
        std::iter::once(head.map(Cell::from).to_vec()).chain(nodes.iter().map(row)).collect();
    columns(&rows, "", style)
}

/// W9: when the copies that remain without `leaving` were last read, in a sentence.
pub fn last_read(nodes: &[Disks], leaving: NodeId, now: Time) -> String {
    let describe = |node: &Disks| {
        let corrupt = node.health.corrupt_blocks.filter(|blocks| *blocks > 0);
        let corrupt = corrupt.map(|blocks| format!(" ({} so far)", count(blocks, "corrupt block")));
        let is_failing = node.health.failing_workers.iter().any(|worker| worker.name == SCRUB_WORKER);
        let errors = if is_failing { " (with read errors)" } else { "" };
        format!("{} {}{}{errors}", node.name, node.last_scrub(now), corrupt.unwrap_or_default())
    };
    let others: Vec<String> =
        nodes.iter().filter(|node| node.health.node_id != leaving).map(describe).collect();
    if others.is_empty() {
        return "It is not known when the other copies were last read.".to_owned();
    }
    format!("The other copies were last read by a scrub: {}.", others.join(", "))
}

/// Why a proof of redundancy is not enough before a working disk is wiped.
pub const WHY_CONTENT: &str =
    "A proof of redundancy does not read blocks, so this disk may have the only intact copy of one.";

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use holdfast_crds::reports::health::FailingWorker;

    use super::*;

    const DAY: i64 = 86_400;

    fn at(days: i64) -> Time {
        Time::new(jiff::Timestamp::from_second(days * DAY).unwrap())
    }

    fn node(n: u8, change: impl FnOnce(&mut Disks)) -> Disks {
        let health = MemberHealth {
            observed: true,
            corrupt_blocks: Some(0),
            scrub: Some(ScrubState::Idle),
            last_scrub_at: Some(at(90)),
            ..MemberHealth::unknown(NodeId::from_bytes([n; 32]))
        };
        let space = Some(Space { total_bytes: 1000, available_bytes: 201 });
        let mut node = Disks { name: format!("n{n}"), data: space, metadata: space, health };
        change(&mut node);
        node
    }

    fn found(days: i64, change: impl FnOnce(&mut Disks)) -> Vec<(&'static str, bool)> {
        node(1, change).findings("verify", at(days)).iter().map(|it| (it.name, it.is_fault)).collect()
    }

    #[test]
    fn each_finding_begins_at_its_threshold() {
        assert_eq!(found(135, |_| ()), []);
        assert_eq!(found(136, |_| ()), [("scrubs", false)]);
        assert_eq!(found(136, |it| it.health.scrub = Some(ScrubState::Disabled)), []);
        let full = Some(Space { total_bytes: 1000, available_bytes: 200 });
        assert_eq!(found(100, |it| it.metadata = full), [("capacity", false)]);
        let corrupt = |it: &mut Disks| {
            (it.health.corrupt_blocks, it.health.last_corruption_at) = (Some(2), Some(at(93)));
        };
        assert_eq!(found(100, corrupt), [("content", true)]);
        assert_eq!(found(101, corrupt), []);
    }

    #[test]
    fn a_failing_worker_is_named_with_its_error() {
        let failing = |name: &str| {
            let worker = FailingWorker { name: name.to_owned(), error: Some("IO error".to_owned()) };
            node(1, |it| it.health.failing_workers = vec![worker]).findings("verify", at(100)).remove(0)
        };
        assert!(failing("object GC").what.starts_with("the worker \"object GC\" of n1 fails (IO error)"));
        assert_eq!((failing("object GC").is_fault, failing(SCRUB_WORKER).is_fault), (false, true));
    }

    #[test]
    fn what_was_not_observed_is_neither_zero_nor_recent() {
        let unknown =
            |it: &mut Disks| (it.data, it.health) = (None, MemberHealth::unknown(it.health.node_id));
        let never = |it: &mut Disks| (it.health.last_scrub_at, it.health.never_scrubbed) = (None, true);
        let nodes = [
            node(1, |_| ()),
            node(2, unknown),
            node(3, never),
            node(4, |it| it.health.corrupt_blocks = Some(1)),
        ];
        let text = table(&nodes, "NODE", Style::PLAIN, at(100));
        let row: Vec<&str> =
            text.lines().nth(2).unwrap().split("  ").map(str::trim).filter(|it| !it.is_empty()).collect();
        assert_eq!(row, ["n2", "?", "?", "799 B (79%)", "201 B", "?", "unknown (not observed now)"]);
        assert_eq!(
            last_read(&nodes, nodes[0].health.node_id, at(100)),
            "The other copies were last read by a scrub: n2 unknown, n3 never, n4 10d ago (1 corrupt block so far)."
        );
        assert!(last_read(&[], nodes[0].health.node_id, at(100)).contains("not known"));
    }
}
