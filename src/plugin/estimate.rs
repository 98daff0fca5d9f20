//! How long a proof or a restart takes, by the site's waits and its current number of blocks. Pure.

use holdfast_crds::reports::disruption::DisruptionPhase;
use holdfast_crds::reports::running::RpcTimeout;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::{CatchUp, ConsistencyMode};
use holdfast_reconciler::operations::proof::Timings;
use holdfast_reconciler::site_requests::notice::Notice;
use holdfast_terminal::style::span;

use crate::cli::Goal;
use crate::cluster::SiteView;
use crate::request::running_proof;

/// The blocks that a node scans in a second, and those that it then checks, in `docs/src/benchmarks.md`.
const SCANS_PER_SECOND: i64 = 4000;
const CHECKS_PER_SECOND: i64 = 2500;
/// The seconds from the deletion of one Pod of a rollout to that of the next, on evidence and apart from two RPC timeouts.
const RESTART_ON_EVIDENCE: i64 = 120;

/// The two parts of a proof, in seconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Proof {
    repairs: i64,
    quiet: i64,
    /// Only the queued checks of recent writes keep the timer. Garage does not report when they are due.
    may_end_sooner: bool,
}

impl Proof {
    /// `last` is the duration of an earlier proof, which shows slow disks. A refill always waits for Garage's delayed checks.
    pub(crate) fn of(site: &SiteView, last: Option<i64>, is_refill: bool) -> Self {
        let (timings, status) = (Timings::default(), site.cluster.status.as_ref());
        let redundancy = status.and_then(|it| it.redundancy.as_ref());
        let counts = redundancy.iter().flat_map(|it| &it.databases).filter_map(|it| it.latest.as_ref());
        let blocks = counts.map(|it| it.blocks).max().unwrap_or(0);
        let (scan, timer) = (blocks / SCANS_PER_SECOND, quiet_period(site));
        let members = i64::try_from(site.members().count()).unwrap_or(0);
        let turn = timings.clean_gap + timings.findings / 2 + scan + scan.min(timings.pause);
        // P21, P22: these proofs, and those of a federation, wait for Garage's periodic table sync.
        let has_missed_writes = running_proof(site).is_some_and(|it| {
            it.without_node_id.is_some()
                || it.evidence.as_ref().is_some_and(|it| it.missed_writes_node_id.is_some())
        });
        let other_sites = if is_federated(site) { timings.anti_entropy } else { 0 };
        let comparison = if has_missed_writes { timings.anti_entropy } else { other_sites };
        // A scan fills the queue of one node, and writes fill those of all.
        let is_idle = redundancy.iter().flat_map(|it| &it.nodes).any(|it| it.resync_queue_length == Some(0));
        // P53: soon after an outage, multipart uploads keep the timer.
        let needs_timer = is_refill
            || comparison > 0
            || status
                .and_then(|it| it.disruption.as_ref())
                .is_some_and(|it| it.phase < DisruptionPhase::Fetching)
            || site.cluster.removal_under_way().is_some()
            || site.cluster.factor_change_under_way().is_some();
        let may_end_early = site.cluster.spec.catch_up() == CatchUp::Evidence && !needs_timer;
        let checks = blocks / CHECKS_PER_SECOND;
        let by_timers = checks.max(timer + comparison);
        Self {
            repairs: (members * turn + other_sites).max(last.unwrap_or(0) - by_timers),
            quiet: if may_end_early && is_idle { checks } else { by_timers },
            may_end_sooner: may_end_early && !is_idle,
        }
    }

    pub(crate) const fn whole(self) -> i64 {
        self.repairs + self.quiet
    }

    /// What is left of the proof that runs, or else a whole one.
    pub(crate) fn left(self, site: &SiteView, now: Time) -> i64 {
        let rest =
            |of: i64, since: Option<Time>| (of - since.map_or(0, |it| now.seconds_since(it))).clamp(0, of);
        let running = running_proof(site);
        match running.and_then(|it| it.evidence.as_ref()?.quiet_since) {
            None => {
                // A proof that was paused still has its remaining turns ahead.
                let done = running.map_or(0, |it| {
                    it.completed_node_ids.len()
                        + it.evidence.as_ref().map_or(0, |it| it.tables_done_node_ids.len())
                });
                let [done, turns] =
                    [done, 2 * site.members().count().max(1)].map(|it| i64::try_from(it).unwrap_or(1));
                let by_turns = self.repairs * (turns - done) / turns;
                rest(self.repairs, running.and_then(|it| it.started_at)).max(by_turns) + self.quiet
            }
            // It has not ended early, so its timer applies.
            Some(since) if now.seconds_since(since) > self.quiet + Timings::default().clean_gap => {
                rest(quiet_period(site), Some(since))
            }
            since => rest(self.quiet, since),
        }
    }
}

/// The longest RPC timeout that the members run with, or that the spec gives them, in seconds.
fn rpc_timeout(site: &SiteView) -> i64 {
    let running = site.cluster.status.as_ref().and_then(|it| it.running_config.as_ref()?.rpc_timeout);
    let asked =
        site.cluster.spec.rpc_timeout().ok().flatten().and_then(|it| i64::try_from(it.as_secs()).ok());
    asked.unwrap_or(RpcTimeout::OF_GARAGE.seconds).max(running.map_or(0, RpcTimeout::longest))
}

fn quiet_period(site: &SiteView) -> i64 {
    Timings::default().quiet_period(rpc_timeout(site))
}

fn is_federated(site: &SiteView) -> bool {
    let nodes = site.cluster.status.as_ref().and_then(|it| it.redundancy.as_ref()?.storage_nodes);
    nodes.is_some_and(|it| it.remote > 0)
}

/// In whole minutes.
pub(crate) fn about(seconds: i64) -> String {
    format!("about {}", span(((seconds + 59) / 60).max(1) * 60))
}

/// The line that `wait` shows. The message of `DisruptionAllowed` has its own time.
pub(crate) fn line(site: &SiteView, goal: Goal, now: Time) -> Option<String> {
    match goal {
        _ if site.notices.iter().any(Notice::is_stale) => None,
        Goal::Redundancy => {
            running_proof(site)?;
            let proof = Proof::of(site, None, false);
            Some(format!(
                "Time left: {} on fast disks{}, plus the time to fetch any missing blocks\n",
                about(proof.left(site, now)),
                if proof.may_end_sooner { ", or less if clients have stopped writing" } else { "" }
            ))
        }
        Goal::ReplaceDisk | Goal::Rebuild => crate::operations::replace_disk::estimate::line(site, now),
        Goal::Restart => {
            site.cluster.renewed_member()?;
            let timings = Timings::default();
            let by_timers = about(timings.leaves + timings.anti_entropy + quiet_period(site));
            let has_evidence = site.cluster.spec.catch_up() == CatchUp::Evidence
                && !is_federated(site)
                && site.cluster.spec.consistency_mode() == ConsistencyMode::Consistent;
            Some(if has_evidence {
                format!(
                    "Each member takes {}, or {by_timers} if one table sync is not enough\n",
                    about(RESTART_ON_EVIDENCE + 2 * rpc_timeout(site))
                )
            } else {
                format!("Each member takes {by_timers}\n")
            })
        }
        _ => None,
    }
}
