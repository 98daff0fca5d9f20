//! Whether clients are served, whether the data is verified, and what is running. Only a current observation gives a "yes".

use holdfast_crds::operations::factor::FactorPhase;
use holdfast_crds::operations::gateways;
use holdfast_crds::operations::operation::{Activity, Kind};
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::operations::rpc_secret::RpcSecretPhase;
use holdfast_crds::reports::conditions::{
    ConditionType, DisruptionReason, FullyReplicatedReason, PoolsReason, QuorumReason,
};
use holdfast_crds::reports::details::{DiskFault, FailedDisk};
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::status::{NodeLocalService, Phase, Time};
use holdfast_crds::resources::node::GarageNode;

use holdfast_reconciler::site_requests::notice::{Notice, Reason};
use holdfast_terminal::style::span;

use crate::cluster::SiteView;
use crate::report::{Condition, Report};
use crate::verdict;

const NONE_READY: &str = "no member of this site is ready";
const NOT_CHECKED: &str = "not checked";
const UNREPORTED: &str = "the operator has not reported this for the current spec";

/// The answer to one question.
pub(super) struct Answer {
    pub(super) word: &'static str,
    pub(super) urgency: Urgency,
    pub(super) why: String,
}

fn yes(why: impl Into<String>) -> Answer {
    Answer { word: "yes", urgency: Urgency::Good, why: why.into() }
}

fn partly(why: impl Into<String>) -> Answer {
    Answer { word: "partly", urgency: Urgency::Waiting, why: why.into() }
}

fn no(why: impl Into<String>) -> Answer {
    Answer { word: "no", urgency: Urgency::Act, why: why.into() }
}

fn unknown(why: impl Into<String>) -> Answer {
    Answer { word: "unknown", urgency: Urgency::Waiting, why: why.into() }
}

/// Why the status as a whole is no answer.
#[derive(Clone, Copy)]
pub(super) struct Doubt {
    why: &'static str,
    pub(super) next: &'static str,
}

fn doubt(site: &SiteView) -> Option<Doubt> {
    const AGAIN: &str = "Do not stop a machine or touch a disk. Run this command again shortly; if nothing changes, read `kubectl holdfast logs --operator`.";
    const RESOLVE: &str = "Do not stop a machine or touch a disk. First resolve what is reported above.";
    let (cluster, has) = (&site.cluster, |reason| site.notices.iter().any(|it| it.reason == reason));
    // The operator sets some conditions even for a spec that it refuses, but not `status.observedGeneration`.
    let mut conditions = cluster.status.iter().flat_map(|status| &status.conditions);
    let (why, next) = if has(Reason::OperatorNotRunning) {
        ("no operator is running", "Start the operator. Until then, do not stop a machine or touch a disk.")
    } else if verdict::barred(site).is_some() {
        ("the operator cannot maintain this status", RESOLVE)
    } else if cluster.metadata.deletion_timestamp.is_some() {
        ("the GarageCluster is being deleted", AGAIN)
    } else if !conditions.any(|it| it.observed_generation >= cluster.metadata.generation) {
        ("the operator has not seen the current spec", AGAIN)
    } else if site.notices.iter().any(Notice::is_stale) {
        ("the status may be outdated", AGAIN)
    } else if has(Reason::NotChecked) {
        ("it cannot be checked that the status is current", RESOLVE)
    } else {
        return None;
    };
    Some(Doubt { why, next })
}

/// What is known of one site.
pub(super) struct Overview<'a> {
    pub(super) site: &'a SiteView,
    pub(super) report: Report,
    pub(super) doubt: Option<Doubt>,
    pub(super) now: Time,
}

impl<'a> Overview<'a> {
    pub(super) fn new(site: &'a SiteView, report: Report, now: Time) -> Self {
        Self { site, report, doubt: doubt(site), now }
    }

    /// A condition, if it describes the current spec.
    pub(super) fn current(&self, kind: ConditionType) -> Option<&Condition> {
        let cluster = &self.site.cluster;
        cluster.condition(kind).filter(|it| it.observed_generation >= cluster.metadata.generation)?;
        self.report.conditions.iter().find(|it| it.kind == kind.as_str())
    }

    fn with_reason(&self, kind: ConditionType, reason: &str) -> Option<&Condition> {
        self.current(kind).filter(|it| it.reason == reason)
    }

    /// The member that a hold keeps stopped.
    pub(super) fn held(&self) -> Option<String> {
        self.report.service.as_ref().filter(|it| it.is_off()).map(NodeLocalService::member)
    }

    /// The members whose Garage still runs in the Pod of another StatefulSet.
    pub(super) fn in_old_pods(&self) -> &[String] {
        let is_unready =
            self.current(ConditionType::NodeLocalPoolsReady).is_some_and(|it| it.status != "True");
        self.site.cluster.details().filter(|_| is_unready).map_or(&[], |it| &it.in_old_pods)
    }

    /// How many members have moved in, and how many there are, until all have.
    pub(super) fn moving_in(&self) -> Option<(usize, usize)> {
        let (left, all) =
            (self.in_old_pods().len(), self.site.members().filter_map(GarageNode::member).count());
        (left > 0).then(|| (all.saturating_sub(left), all))
    }

    /// Why the quorum and the state of the members are not being updated.
    pub(super) fn unobserved(&self) -> Option<&str> {
        let unread = self
            .with_reason(ConditionType::FullyReplicated, FullyReplicatedReason::NotObserved.as_str())
            .or_else(|| {
                self.with_reason(ConditionType::NodeLocalPoolsReady, PoolsReason::NotObserved.as_str())
            });
        let suspended = self.site.cluster.spec.is_suspended().then_some("the site is suspended");
        self.doubt.map(|it| it.why).or(suspended).or(unread.map(|it| it.message.as_str()))
    }

    /// Whether the operator sees the members' Pods, and none of them is ready.
    pub(super) fn is_down(&self) -> bool {
        let cluster = &self.site.cluster;
        let is_seen = self.current(ConditionType::NodeLocalPoolsReady).is_some_and(|it| it.status == "False");
        is_seen
            && self.doubt.is_none()
            && self.moving_in().is_none()
            && cluster.status.as_ref().is_some_and(|it| {
                it.observed_generation == cluster.metadata.generation && it.ready_replicas == Some(0)
            })
    }

    /// A member that counts as up, is not under maintenance, and did not answer.
    fn silent_member(&self) -> Option<Answer> {
        let serviced =
            self.report.service.as_ref().filter(|it| it.is_under_way()).map(NodeLocalService::member);
        let silent =
            self.report.nodes.iter().filter(|it| it.observed == Some(false) && it.connected != Some(false));
        let member = silent.filter_map(|it| it.member.as_ref()).find(|it| Some(*it) != serviced.as_ref())?;
        Some(unknown(format!("{member} did not answer")))
    }

    pub(super) fn served(&self) -> Answer {
        if let Some(doubt) = self.doubt {
            return unknown(doubt.why);
        }
        if self.moving_in().is_some_and(|(moved, _)| moved == 0) {
            return unknown("the old Pods serve them, which the operator does not observe");
        }
        let outage = || self.is_down().then(|| no(NONE_READY));
        if let Some(answer) = self.downtime().or_else(outage).or_else(|| self.unobserved().map(unknown)) {
            return answer;
        }
        let is_remote = self.site.cluster.spec.has_remote_storage();
        let storage = if is_remote { self.remote_storage() } else { self.own_storage() };
        let gateways = &self.report.gateways;
        let has_gateways = !gateways.is_empty() || self.site.cluster.runs_edge_gateways();
        if !has_gateways || (!is_remote && storage.urgency != Urgency::Good) {
            return storage;
        }
        let serving = gateways.iter().filter(|it| it.state == gateways::State::Serving).count();
        let why = format!("{}; {serving} of {} gateways serve", storage.why, gateways.len());
        match self.current(ConditionType::GatewaysReady).filter(|it| it.status != "Unknown") {
            None => unknown("the gateways are not observed"),
            Some(_) if serving > 0 => Answer { why, ..storage },
            Some(_) if is_remote => no("no gateway serves"),
            Some(_) => partly(why),
        }
    }

    /// These operations keep clients out whatever the quorum is.
    fn downtime(&self) -> Option<Answer> {
        let cluster = &self.site.cluster;
        let factor = cluster.factor_change().and_then(|change| match change.phase {
            phase if phase.is_closed() => Some(no(change.describe())),
            FactorPhase::Opening | FactorPhase::RollingBack => Some(unknown("all members are restarting")),
            _ => None,
        });
        factor.or_else(|| match cluster.rpc_secret_change()?.phase {
            RpcSecretPhase::Completed => None,
            RpcSecretPhase::Restarting => Some(no("all members are restarting with the new RPC secret")),
            _ => Some(unknown("the RPC secret is being changed, which restarts all members")),
        })
    }

    fn remote_storage(&self) -> Answer {
        match self.current(ConditionType::ManagementHandleReady) {
            Some(it) if it.status == "True" => yes("the Garage of spec.connectTo has a quorum"),
            Some(it) => unknown(&it.message),
            None => unknown("the quorum of the Garage of spec.connectTo is not reported here"),
        }
    }

    fn own_storage(&self) -> Answer {
        match self.current(ConditionType::QuorumAtRisk) {
            Some(it) if it.status == "False" => {}
            Some(it) if it.reason == QuorumReason::DisksRefuseWrites.as_str() => {
                let is_readable = |it: &FailedDisk| it.fault == DiskFault::ReadOnly;
                let word = if self.site.cluster.failed_disks().iter().all(is_readable) {
                    "reads only"
                } else {
                    "partly"
                };
                return Answer { word, ..no(&it.message) };
            }
            Some(it) if it.status == "True" => return no(&it.message),
            Some(it) => return unknown(&it.message),
            None if self.report.phase.as_deref() == Some("Pending") => {
                return unknown("the site has no layout yet");
            }
            None => return unknown(UNREPORTED),
        }
        let counts = self.site.cluster.status.as_ref().and_then(|status| {
            let health = status.health.as_ref()?;
            Some((status.ready_replicas?, health.storage_nodes_ok?, health.storage_nodes?))
        });
        let Some((ready, up, all)) = counts else { return unknown(UNREPORTED) };
        let down = self.site.notices.iter().filter(|it| it.reason == Reason::NodeDown).count()
            + usize::from(self.held().is_some());
        if ready == 0 {
            no(NONE_READY)
        } else if self
            .with_reason(ConditionType::NodeLocalPoolsReady, PoolsReason::MemberFails.as_str())
            .is_some()
        {
            // The others answer in place of a member whose disk has failed.
            let failing = self.site.cluster.details().map_or(&[][..], |it| &it.failing_members);
            let has_failed_disk =
                |member: &String| self.site.cluster.failed_disks().iter().any(|it| it.member == *member);
            match failing {
                [member] if has_failed_disk(member) => yes(format!("by the members other than {member}")),
                _ => partly("a member returns errors"),
            }
        } else if self.site.notices.iter().any(|it| it.reason == Reason::NodeDown)
            && i64::try_from(down).is_ok_and(|down| down > all - up)
        {
            unknown("a Node is down, and Garage still counts its member as up")
        } else {
            self.silent_member().unwrap_or_else(|| yes(format!("{up} of {all} storage nodes are up")))
        }
    }

    pub(super) fn verified(&self) -> Answer {
        if let Some(doubt) = self.doubt {
            return unknown(doubt.why);
        }
        if self.site.cluster.spec.has_remote_storage() {
            return unknown("it stores no data; ask the site that has the storage");
        }
        if let Some(disk) = self.site.cluster.failed_disks().first() {
            return no(format!("a copy is missing, because {disk}"));
        }
        if self.moving_in().is_some() {
            return Answer { word: NOT_CHECKED, ..unknown("request a proof after the move") };
        }
        let Some(proof) = self.current(ConditionType::FullyReplicated) else { return unknown(UNREPORTED) };
        let not_yet = |why: &str| match self.missing_copies() {
            Some(what) => Answer { urgency: Urgency::Waiting, ..no(format!("{what}; {why}")) },
            None => Answer { word: NOT_CHECKED, ..unknown(format!("{why}; nothing is known to be missing")) },
        };
        let summary = self.site.cluster.details().and_then(|it| it.proof_summary.as_deref());
        let cause = summary.unwrap_or(&proof.message);
        match proof.status.as_str() {
            "True" => self.silent_member().unwrap_or_else(|| self.proven(proof)),
            "False" if proof.weight == Some(Urgency::Act) => no(cause),
            "False" if proof.weight == Some(Urgency::Working) => {
                not_yet(&format!("a proof is running; {cause}"))
            }
            "False" => not_yet(cause),
            _ if proof.reason == FullyReplicatedReason::NotVerified.as_str() => not_yet(cause),
            _ => unknown(cause),
        }
    }

    /// P56: what shows that some data has fewer copies than it should, without a valid proof.
    fn missing_copies(&self) -> Option<&'static str> {
        let cluster = &self.site.cluster;
        let (status, proof) = (cluster.status.as_ref()?, cluster.verification());
        let is_refilled = cluster
            .service()
            .is_some_and(|it| it.replacement.is_some() && it.phase_started_at > cluster.verified_at())
            || cluster.disk_replacement().is_some_and(|it| {
                it.step > Step::Hold && !it.copies && it.successor.is_none() && !it.is_over(cluster)
            });
        let has_missed = proof.and_then(|it| it.evidence.as_ref()?.missed_writes_node_id).is_some();
        let was_away = proof.is_some_and(|it| {
            it.phase == Phase::Idle && it.verified_at.is_some() && it.ended_by_restart.is_none()
        }) && cluster
            .has_reason(ConditionType::DisruptionAllowed, DisruptionReason::CatchingUp);
        let signs = [
            (status.block_errors.is_some_and(|it| it > 0), "a copy is missing"),
            (
                status.health.as_ref().is_some_and(|it| it.storage_nodes_ok < it.storage_nodes)
                    || self.held().is_some(),
                "a copy is unavailable",
            ),
            (
                is_refilled || cluster.factor_change_under_way().is_some(),
                "a copy is missing until the refill ends",
            ),
            (has_missed || was_away || !cluster.full_disks().is_empty(), "a member may have missed writes"),
        ];
        signs.into_iter().find_map(|(shows, what)| shows.then_some(what))
    }

    fn proven(&self, proof: &Condition) -> Answer {
        let cluster = &self.site.cluster;
        let at = self.report.proof.as_ref().and_then(|it| it.verified_at).unwrap_or(proof.since);
        let when = format!("a proof completed {} ago", span(self.now.seconds_since(at)));
        let running = cluster.status.as_ref().and_then(|it| it.running_config.as_ref());
        let factor =
            running.map_or_else(|| cluster.spec.replication_factor().into(), |it| it.replication_factor);
        let has_others =
            self.current(ConditionType::FederationVerified).is_some_and(|it| it.status == "True");
        if proof.reason == FullyReplicatedReason::VerifiedLocal.as_str() && !has_others {
            partly(format!("{when}, but covers only this site"))
        } else if factor == 1 {
            yes(format!("{when}, but factor 1 keeps only one copy"))
        } else {
            yes(when)
        }
    }

    /// When the last good off-site copy and the last rehearsal were.
    pub(super) fn copied(&self) -> Answer {
        let cluster = &self.site.cluster;
        if cluster.spec.off_site_copy.is_none() {
            return Answer {
                word: "none",
                urgency: Urgency::Working,
                why: "spec.offSiteCopy is not set".to_owned(),
            };
        }
        let (Some(record), Some(condition)) =
            (cluster.off_site_copy(), self.current(ConditionType::CopiedOffSite))
        else {
            return unknown(UNREPORTED);
        };
        let ago = |at: Time| span(self.now.seconds_since(at));
        let why = match (record.copied_at, record.rehearsed_at) {
            (None, _) => "no copy has succeeded yet".to_owned(),
            (Some(copied), None) => format!("copied {} ago, not rehearsed yet", ago(copied)),
            (Some(copied), Some(rehearsed)) => {
                format!("copied {} ago, rehearsed {} ago", ago(copied), ago(rehearsed))
            }
        };
        match condition.status.as_str() {
            _ if let Some(doubt) = self.doubt => unknown(format!("{}; last reported: {why}", doubt.why)),
            "True" => yes(why),
            "False" => no(why),
            _ => Answer { urgency: Urgency::Working, ..unknown(why) },
        }
    }

    /// The open operations that are not a step of another.
    pub(super) fn operations(&self) -> impl Iterator<Item = &Activity> {
        self.report.operations.iter().filter(|it| it.parent.is_none())
    }

    /// The condition that reports on an operation, unless it still has the result of an earlier one.
    pub(super) fn condition_of(&self, operation: &Activity) -> Option<&Condition> {
        let condition = self.current(operation.kind.condition())?;
        let is_held = operation.kind == Kind::Hold && condition.status == "True";
        (is_held || condition.weight != Some(Urgency::Good)).then_some(condition)
    }

    /// The message of an operation's condition. The state of the proof that a disk replacement waits for has a line of its own.
    fn progress<'s>(&'s self, own: &'s Condition) -> &'s str {
        let progress =
            self.site.cluster.disk_progress().filter(|_| own.kind == ConditionType::DiskReplaced.as_str());
        progress.filter(|it| it.waits_for_proof).map_or(&own.message, |it| &it.position)
    }

    /// One line for each open operation.
    pub(super) fn running(&self) -> impl Iterator<Item = String> {
        let moving = self.moving_in().map(|(moved, all)| format!("moving in: {moved} of {all} members"));
        let task =
            self.site.cluster.off_site_copy().and_then(|it| it.running).filter(|_| self.doubt.is_none());
        moving.into_iter().chain(task.map(|it| format!("off-site copy: a {}", it.word()))).chain(
            self.operations().map(|it| {
                if self.doubt.is_some() {
                    return format!("unknown; last reported: {}", it.what);
                }
                // Any other message is among the concerns, and that of a proof is in the answer above.
                let progress = self.condition_of(it).filter(|own| {
                    it.kind != Kind::Proof && matches!(own.weight, Some(Urgency::Good | Urgency::Working))
                });
                let age = it
                    .progress_at
                    .map(|at| format!(" (last progress {} ago)", span(self.now.seconds_since(at))));
                format!(
                    "{}: {}{}",
                    it.kind.word(),
                    progress.map_or(it.what.as_str(), |own| self.progress(own)),
                    age.unwrap_or_default()
                )
            }),
        )
    }
}
