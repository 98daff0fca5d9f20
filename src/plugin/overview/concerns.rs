//! What needs an administrator or may soon, and the one step to take next.

use std::cmp::Reverse;

use holdfast_crds::operations::operation::{Activity, Stage};
use holdfast_crds::reports::conditions::{
    ConditionType, FullyReplicatedReason, PoolsReason, QuorumReason, QuotaReason, ReadyReason,
};
use holdfast_crds::reports::explain::Urgency::{self, Act, Good, Waiting, Working};
use holdfast_crds::reports::explain::find;
use holdfast_crds::reports::snapshots::SnapshotState;
use holdfast_reconciler::site_requests::machines::PERMISSIONS;
use holdfast_reconciler::site_requests::notice::Reason;

use super::answers::Overview;
use crate::backend::claims::kept::State;
use crate::operations::content;
use crate::report::Condition;

/// One line of the screen.
pub(super) struct Concern {
    pub(super) urgency: Urgency,
    /// One word, for the list of several sites.
    pub(super) topic: String,
    pub(super) what: String,
    /// Absent if `what` says it.
    next: Option<String>,
}

impl Concern {
    fn new(urgency: Urgency, topic: &str, what: String) -> Self {
        Self { urgency, topic: topic.to_owned(), what, next: None }
    }

    /// Findings of one kind take one line, so that many of them hide no other kind.
    fn first_of(urgency: Urgency, topic: &str, all: impl IntoIterator<Item = String>) -> Option<Self> {
        let mut all = all.into_iter();
        let what = match (all.next()?, all.count()) {
            (first, 0) => first,
            (first, more) => format!("{first} (and {more} more like this)"),
        };
        Some(Self::new(urgency, topic, what))
    }
}

/// The most urgent first.
pub(super) fn all(facts: &Overview<'_>) -> Vec<Concern> {
    let notices = facts.report.notices.chunk_by(|a, b| a.reason == b.reason).filter_map(|same| {
        let reason = same.first()?.reason;
        let urgency =
            if matches!(reason, Reason::OperatorNotRunning | Reason::NodeDown) { Act } else { Waiting };
        Concern::first_of(urgency, &format!("{reason:?}"), same.iter().map(|it| it.message.clone()))
    });
    let mut all: Vec<Concern> =
        notices.chain(of_conditions(facts)).chain(of_disks(facts)).chain(of_records(facts)).collect();
    all.sort_by_key(|it| Reverse(it.urgency));
    all
}

/// A fault comes before the open operation, that before a warning, and a missing proof last.
pub(super) fn next(facts: &Overview<'_>, concerns: &[Concern]) -> String {
    let of = |urgency| concerns.iter().filter(move |it| it.urgency == urgency);
    let step = |urgency| of(urgency).find_map(|it| it.next.as_deref());
    let proof = facts
        .current(ConditionType::FullyReplicated)
        .filter(|it| it.reason == FullyReplicatedReason::NotVerified.as_str());
    let verify = format!("Verify the data with `kubectl holdfast verify{}`.", facts.site.arguments());
    let steps = [
        facts.doubt.map(|it| it.next),
        step(Act),
        facts
            .report
            .pending
            .first()
            .map(|_| "Do not touch the disk until the operator has processed the request."),
        of(Act).next().map(|_| "Resolve what 'Needs you' lists, from the top."),
        facts.moving_in().map(
            |_| "Run `kubectl holdfast migrate` with --statefulset or --deployment, which prints the next step of the move.",
        ),
        facts.operations().find_map(|it| facts.condition_of(it)?.next.as_deref()),
        step(Waiting),
        facts.operations().next().map(|_| "Wait for the operation that is running."),
        proof.map(|_| verify.as_str()),
        of(Waiting).next().map(|_| "Check the warnings above."),
        (facts.served().urgency != Good).then_some("Read the conditions with the command below."),
    ];
    steps.into_iter().flatten().next().unwrap_or("Nothing.").to_owned()
}

fn of_conditions(facts: &Overview<'_>) -> Vec<Concern> {
    let is_own = |c: &Condition| facts.operations().any(|it| it.kind.condition().as_str() == c.kind);
    let mut conditions: Vec<&Condition> = facts.report.conditions.iter().collect();
    conditions.sort_by_key(|c| {
        let is_outage = c.kind == ConditionType::QuorumAtRisk.as_str() && c.status == "True";
        (
            !is_outage,
            !is_own(c),
            c.kind != ConditionType::DisksHealthy.as_str() || c.status != "False",
            c.kind != ConditionType::NodeLocalPoolsReady.as_str(),
        )
    });
    let concern = |c: &Condition| {
        // A reason of another release is shown, and a condition of another program is not.
        let urgency = c.weight.or_else(|| (!find(&c.kind).is_empty()).then_some(Waiting))?;
        let urgency = if facts.is_down() && c.reason == PoolsReason::VolumeUnavailable.as_str() {
            Act
        } else {
            urgency
        };
        let what = format!("{}={} {}: {}", c.kind, c.status, c.reason, c.message);
        (!is_told_elsewhere(facts, c, urgency, is_own(c)))
            .then(|| Concern { next: c.next.clone(), ..Concern::new(urgency, &c.reason, what) })
    };
    // Otherwise the message of that condition is shown, which includes them.
    let converged = facts.current(ConditionType::NodeLocalPoolsReady).filter(|it| it.status == "True");
    let details = converged.and(facts.site.cluster.details()).filter(|it| !it.warnings.is_empty());
    let remarks = details.map(|it| Concern::new(Waiting, "members", it.warnings.join("; ")));
    conditions.into_iter().filter_map(concern).chain(remarks).collect()
}

/// Whether a condition only repeats an answer, an open operation or another condition.
fn is_told_elsewhere(facts: &Overview<'_>, c: &Condition, urgency: Urgency, is_own: bool) -> bool {
    use ConditionType::{
        DisruptionAllowed, FullyReplicated, NodeLocalPoolsReady, Ready, StorageRolloutReady,
    };
    let is = |kind: ConditionType| c.kind == kind.as_str();
    let is_withdrawn = c.status == "True" && PERMISSIONS.into_iter().any(is);
    if urgency == Good || c.is_step_of_replacement || is_withdrawn {
        return true;
    }
    let cluster = &facts.site.cluster;
    let has_failed_disk = |member: &String| cluster.failed_disks().iter().any(|it| it.member == *member);
    let are_disks = cluster
        .details()
        .is_some_and(|it| !it.failing_members.is_empty() && it.failing_members.iter().all(has_failed_disk));
    // The members that have not moved in are the cause of all that is unknown or waits.
    let is_of_move = facts.moving_in().is_some() && urgency < Act && !is(NodeLocalPoolsReady);
    let is_copied = is_copying(facts) && c.reason == QuorumReason::DisksRefuseWrites.as_str();
    if is(NodeLocalPoolsReady) && are_disks || is_of_move || is_copied {
        return true;
    }
    let has_cause = facts.current(NodeLocalPoolsReady).is_some_and(|it| it.status != "True")
        || facts.operations().any(|it| !it.is_proof());
    match urgency {
        _ if is(FullyReplicated) && c.reason == FullyReplicatedReason::NotVerified.as_str() => true,
        _ if is(FullyReplicated)
            && c.reason == FullyReplicatedReason::NotObserved.as_str()
            && facts.is_down() =>
        {
            true
        }
        Act => false,
        _ if is(DisruptionAllowed) => has_cause,
        Good | Working => true,
        Waiting if is(StorageRolloutReady) => has_cause && !is_own,
        Waiting => is(Ready) && c.reason == ReadyReason::NodeLocalPoolsNotReady.as_str(),
    }
}

/// U11: a running rebuild is the answer to the full disks, and reports its own obstacles.
fn is_copying(facts: &Overview<'_>) -> bool {
    facts.site.cluster.member_rebuild().is_some_and(|it| it.copies && it.progress_at.is_some())
}

fn of_disks(facts: &Overview<'_>) -> Vec<Concern> {
    let mut disks: Vec<_> = facts.report.disks.iter().collect();
    // The fullest disk speaks for the others.
    disks.sort_by_key(|it| {
        let spaces = [it.data, it.metadata].into_iter().flatten();
        spaces.filter_map(|it| it.available_bytes.saturating_mul(100).checked_div(it.total_bytes)).min()
    });
    let mut all: Vec<_> =
        disks.into_iter().flat_map(|it| content::findings(&facts.report, it, facts.now)).collect();
    all.retain(|it| it.name != "capacity" || !is_copying(facts));
    all.sort_by_key(|it| (!it.is_fault, it.name));
    let kinds = all.chunk_by(|a, b| a.name == b.name);
    kinds
        .filter_map(|same| Concern::first_of(Act, same.first()?.name, same.iter().map(|it| it.what.clone())))
        .collect()
}

/// What no condition reports.
fn of_records(facts: &Overview<'_>) -> Vec<Concern> {
    let report = &facts.report;
    let buckets = || report.buckets.iter().flat_map(|it| &it.items);
    let quotas = buckets().filter_map(|it| {
        let state = it.state.filter(|state| *state != QuotaReason::BelowQuota.as_str())?;
        Some(format!("bucket {}: {state}; raise spec.quotas, or delete objects", it.name))
    });
    // While the site is down, its own cause is the one to show.
    let unready = buckets().filter(|_| !facts.is_down()).filter_map(|it| {
        Some(format!("bucket {} is {}; see `kubectl get garagebuckets -A -o wide`", it.name, it.note?))
    });
    let paused = facts.operations().filter(|it| {
        it.stage == Stage::Paused && facts.condition_of(it).is_none_or(|own| own.weight != Some(Act))
    });
    let snapshots = report.snapshots.iter().filter(|(_, it)| it.state == SnapshotState::Failing);
    let snapshots =
        snapshots.map(|(member, _)| format!("the metadata snapshots of {member} fail; read its log"));
    let schedule = report.proof.as_ref().and_then(|it| it.schedule.as_ref()).filter(|it| it.error.is_some());
    let pending = report
        .pending
        .iter()
        .map(|it| format!("{} of {} is not processed yet", it.request.word(), it.member));
    let shared = report.kept_volumes.iter().filter(|it| it.state == State::SharesStorage);
    let unlisted =
        report.kept_volumes_error.iter().map(|why| format!("kept volumes cannot be listed: {why}"));
    let all = [
        Concern::first_of(Act, "paused", paused.map(Activity::obstacle)),
        Concern::first_of(Act, "snapshots", snapshots),
        Concern::first_of(Act, "schedule", schedule.map(ToString::to_string)),
        Concern::first_of(Act, "quotas", quotas),
        Concern::first_of(Act, "buckets", unready),
        Concern::first_of(Waiting, "request", pending),
        Concern::first_of(Waiting, "buckets", report.buckets.as_ref().and_then(|it| it.error.clone())),
        Concern::first_of(
            Waiting,
            "volumes",
            shared.map(|it| format!("kept volume {}: {}", it.name, it.advice())),
        ),
        Concern::first_of(Waiting, "volumes", unlisted),
    ];
    all.into_iter().flatten().collect()
}
