//! The operator's wait for nodes to catch up (N31), continued from one command to the next (N47).
//!
//! The operator keeps this record in `status.disruption`. Here it is in a file beside the state file of `verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::disruption::Disruption;
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::observe::{Core, evaluate};
use holdfast_reconciler::operations::disruption;
use holdfast_reconciler::operations::proof::{Facts, Member, PodFacts, Settings, Site, Timings};
use serde::{Deserialize, Serialize};

use crate::access::Access;
use crate::observation::Observation;
use crate::{backlog, side_file};

/// One observation, with what is needed to evaluate it as the operator would.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Seen<'a> {
    pub observation: &'a Observation,
    pub core: &'a Core,
    pub access: &'a Access,
    pub timings: &'a Timings,
    /// Why this machine's clock cannot be trusted.
    pub clock: Option<&'static str>,
    pub now: Time,
}

impl Seen<'_> {
    /// Calls `with` on the operator's view of the storage nodes other than `without`. The error names what Garage did not answer.
    pub(crate) fn facts<T>(
        &self,
        without: Option<NodeId>,
        with: impl FnOnce(&Facts<'_>) -> T,
    ) -> Result<T, String> {
        let member = |id| Member { id: Some(id), external: false, gateway: false };
        let run = |mark: &String| PodFacts { uid: mark.clone(), restarts: 0, started_at: None };
        let site = Site {
            storage_tier: true,
            rpc_timeout: self.access.rpc_timeout,
            members: Some(evaluate::storage_nodes(self.core).map(member).collect()),
            pods: self.observation.marks.iter().map(|(id, mark)| (*id, run(mark))).collect(),
            serviced: without,
            is_out: without.is_some(),
            clock: self.clock,
            alone: true,
            ..Site::default()
        };
        let settings = Settings { timings: self.timings.clone() };
        Facts::read(&site, &self.observation.garage, self.now, &settings).map(|facts| with(&facts))
    }
}

/// The wait of all storage nodes, and of all but one: the faults of the node that is to stop must not keep it running.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Waits {
    all: Wait,
    without: BTreeMap<NodeId, Wait>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Wait {
    record: Option<Disruption>,
    /// The process and the count of failed writes of each writer whose restarts the record does not track, such as a gateway.
    other_writers: BTreeMap<NodeId, (String, u64)>,
    /// When one of these last changed that has no role. A proof does not count its failed writes.
    uncovered_at: Option<Time>,
}

/// Whether the nodes have caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caught {
    Up,
    /// Not yet, and not before this time if it is known.
    NotBefore(Option<Time>),
}

impl Waits {
    /// Continues the wait with one observation. `verified_at` is the end of a proof that is still valid.
    pub(crate) fn advance(
        &mut self,
        seen: &Seen<'_>,
        without: Option<NodeId>,
        verified_at: Option<Time>,
    ) -> Caught {
        let storage: BTreeSet<NodeId> = evaluate::storage_nodes(seen.core).collect();
        self.without.retain(|id, _| storage.contains(id));
        let all = self.all.advance(seen, None, verified_at);
        let Some(id) = without else { return all };
        match (all, self.without.entry(id).or_default().advance(seen, without, None)) {
            (Caught::Up, _) | (_, Caught::Up) => Caught::Up,
            (Caught::NotBefore(one), Caught::NotBefore(other)) => {
                Caught::NotBefore(one.into_iter().chain(other).min())
            }
        }
    }
}

impl Wait {
    fn advance(&mut self, seen: &Seen<'_>, without: Option<NodeId>, verified_at: Option<Time>) -> Caught {
        let observation = seen.observation;
        let nodes: BTreeSet<NodeId> =
            evaluate::storage_nodes(seen.core).filter(|id| Some(*id) != without).collect();
        // Without the process and the counters of each node, a restart or a failed write would go unnoticed.
        if !nodes
            .iter()
            .all(|id| observation.marks.contains_key(id) && observation.garage.missed_writes.contains_key(id))
        {
            return Caught::NotBefore(None);
        }
        for (writer, count) in backlog::missed(observation, without, &nodes) {
            let Some(mark) = observation.marks.get(&writer).filter(|_| count > 0 && !nodes.contains(&writer))
            else {
                continue;
            };
            let now = (mark.clone(), count);
            if self.other_writers.insert(writer, now.clone()) != Some(now) {
                self.record = None;
                if !seen.core.layout.roles.contains_key(&writer) {
                    self.uncovered_at = Some(seen.now);
                }
            }
        }
        let verified_at = verified_at.filter(|at| Some(*at) > self.uncovered_at);
        // The record dates a disturbance by when a command saw it, which may be after a proof that has made up for it.
        let previous = self.record.as_ref().filter(|_| verified_at.is_none());
        let progress =
            seen.facts(without, |facts| disruption::progress(facts, verified_at, seen.timings, previous));
        let Ok(progress) = progress else { return Caught::NotBefore(None) };
        self.record = Some(progress.record);
        progress.earliest.map_or(Caught::Up, |at| Caught::NotBefore(Some(at)))
    }
}

/// The waits and their file. Without a usable file they last as long as the command, and `trouble` says why.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    waits: Waits,
    path: Option<PathBuf>,
    trouble: Option<String>,
}

impl Watch {
    /// Reads the file beside `state`, the state file of `verify`.
    pub(crate) fn open(state: Result<&Path, &str>) -> Self {
        match side_file::open(state, "catch-up") {
            Ok((waits, path)) => Self { waits, path: Some(path), trouble: None },
            Err(why) => Self { trouble: Some(why), ..Self::default() },
        }
    }

    /// [`Waits::advance`], and saves what changed. Commands may overwrite each other: each record carries the counters that it was
    /// checked against, so an older one only means a longer wait.
    pub(crate) fn advance(
        &mut self,
        seen: &Seen<'_>,
        without: Option<NodeId>,
        verified_at: Option<Time>,
    ) -> Caught {
        let before = self.waits.clone();
        let caught = self.waits.advance(seen, without, verified_at);
        if let Some(path) = self.path.as_ref().filter(|_| self.waits != before) {
            self.trouble = side_file::save(path, &self.waits).err();
        }
        caught
    }

    /// The next step for nodes that have not caught up. `how` says how to wait with this command.
    pub(crate) fn advice(&self, how: &str, earliest: Option<Time>, clock: Option<&str>) -> String {
        let mut advice = format!("{how} until the node has caught up");
        advice.extend(earliest.map(|at| format!(" (not before {at})")));
        advice.push_str(". A successful `garage-holdfast verify` also confirms that");
        advice.extend(clock.map(|why| format!(". The wait cannot advance: {why}")));
        advice.extend(
            self.trouble.as_ref().map(|why| format!(". The wait is not saved for the next command: {why}")),
        );
        advice
    }
}
