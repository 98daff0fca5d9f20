//! The condition `FullyReplicated`. The first matching rule wins, and messages do not change with Garage's counters.

use std::fmt::Write as _;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::{self, FullyReplicatedReason as Reason};
use holdfast_crds::reports::status::{DeferReason, NodeStage, Phase, Redundancy, Scope};
use holdfast_crds::text::list;
use holdfast_crds::text::units::count;

use super::turns::Evaluation;

/// The annotation that requests a proof.
const ANNOTATION: &str = holdfast_crds::names::annotation::cluster::VERIFY_REDUNDANCY;

/// The command that requests a proof without Kubernetes.
const COMMAND: &str = "`garage-holdfast verify --again`";

/// The maximum number of nodes in a message.
const NAMED: usize = 6;

/// `FullyReplicated`.
pub type Condition = conditions::Condition<Reason>;

/// Reports what failed to respond, and when the last proof was completed.
pub(super) fn not_observed(what: &str, previous: Option<&Redundancy>) -> Condition {
    let mut message = format!(
        "redundancy cannot be observed, because the Garage Admin API did not answer: no answer from \
             {what}"
    );
    if let Some(at) = previous.and_then(|r| r.verification.as_ref()).and_then(|v| v.verified_at) {
        message = format!("{message} (last verified {at})");
    }
    Condition::unknown(Reason::NotObserved, message)
}

/// A federated site has to say whether it is the Writer. A site that was created again while it is suspended only looks federated,
/// because it has not yet recognized any role as its own.
pub(super) fn site_role_unset(facts: &super::facts::Facts<'_>) -> Condition {
    if let Some(busy) = facts.site.busy.as_ref().filter(|_| facts.local.is_empty()) {
        return Condition::unknown(Reason::PreconditionsNotMet, busy.what.clone());
    }
    Condition::unknown(
        Reason::SiteRoleUnset,
        "this site is federated and spec.layoutManagement.siteRole is not set: set Writer on exactly one site \
         and Follower on the others"
            .to_owned(),
    )
}

/// A message that consists of a summary and the rest, which begins with its separator.
pub(super) type Summarized = (String, String);

/// The condition for a complete observation, and its summary if that is shorter. The first matching rule wins.
pub(super) fn evaluate(evaluation: &Evaluation<'_>, r: &Redundancy) -> (Condition, Option<String>) {
    let (f, v, notes) = (evaluation.facts, &evaluation.verification, &evaluation.notes);
    let whole = |condition: Condition| (condition, None);
    let (no, unknown) =
        (|reason, it| whole(Condition::no(reason, it)), |reason, it| whole(Condition::unknown(reason, it)));
    let in_parts = |reason, (summary, rest): Summarized| {
        (Condition::no(reason, format!("{summary}{rest}")), (!rest.is_empty()).then_some(summary))
    };
    let active = v.phase.is_active();
    if (notes.metadata_loss || !active)
        && let Some(message) = evaluation.metadata_loss_message()
    {
        return in_parts(Reason::MetadataMayBeLost, message);
    }
    if let Some(message) = &notes.unknown_file {
        return in_parts(Reason::MetadataMayBeLost, message.clone());
    }
    if let Some(message) = &notes.other_site {
        return unknown(Reason::WaitingForOtherSite, message.clone());
    }
    if active {
        if let Some(message) = &notes.precondition {
            return unknown(Reason::PreconditionsNotMet, message.clone());
        }
        let errors = f.local_block_errors();
        if let Some(message) = stalled(evaluation, r, errors.blocks) {
            return no(Reason::Stalled, message);
        }
        if errors.blocks > 0 {
            let have = if errors.blocks == 1 { "has" } else { "have" };
            let least = if errors.at_least { "at least " } else { "" };
            let blocks = count(errors.blocks, "block");
            return no(
                Reason::BlockErrors,
                format!("{least}{blocks} {have} resync errors on {}", nodes_with_block_errors(evaluation)),
            );
        }
        return in_parts(Reason::Verifying, verifying(evaluation));
    }
    match v.phase {
        Phase::Partial if v.others_verified_at.is_some() => in_parts(Reason::Partial, without(evaluation)),
        Phase::Partial => in_parts(Reason::Partial, partial(evaluation)),
        Phase::Verified => whole(verified(evaluation, r)),
        _ => {
            let (message, summary) = not_verified(evaluation);
            (Condition::unknown(Reason::NotVerified, message), summary)
        }
    }
}

fn stalled(evaluation: &Evaluation<'_>, r: &Redundancy, errors: usize) -> Option<String> {
    if let Some(message) = &evaluation.notes.worker_errors {
        return Some(message.clone());
    }
    let minutes = count(evaluation.timings.stalled / 60, "minute");
    let grown =
        evaluation.evidence.block_errors_baseline.is_some_and(|b| i32::try_from(errors).is_ok_and(|n| n > b));
    if grown {
        return Some(format!(
            "the number of blocks with resync errors grew within {minutes}; they are on {}",
            nodes_with_block_errors(evaluation)
        ));
    }
    // The other site reports its own outage, and this one only has to wait.
    if evaluation.was_true() && evaluation.is_cut_off_from_another_site() {
        return None;
    }
    // An undisturbed quiet period does not count as stalled before its end.
    let quiet = evaluation.verification.phase == Phase::Settling && evaluation.evidence.quiet_since.is_some();
    if errors > 0 || (quiet && evaluation.notes.waits_for.is_none()) {
        return None;
    }
    // A failed precondition or a wait for another site makes the condition Unknown, so its last transition to False marks
    // the end of the last such wait.
    let resumed = match &evaluation.facts.site.condition {
        Some(c) if c.status == "False" => c.since,
        _ => Some(evaluation.now),
    };
    let quiet_end = evaluation.quiet_end().filter(|_| quiet);
    let since = [
        r.last_progress_at,
        evaluation.verification.started_at,
        evaluation.verification.phase_started_at,
        evaluation.evidence.pause_until,
        resumed,
        quiet_end,
    ]
    .into_iter()
    .flatten()
    .max()?;
    (evaluation.now.seconds_since(since) >= evaluation.timings.stalled).then(|| {
        match &evaluation.notes.waits_for {
            Some(what) => {
                format!("no progress for {minutes}; {} waits for {what}", evaluation.describe_stage())
            }
            None => format!("no progress for {minutes} in {}", evaluation.describe_stage()),
        }
    })
}

/// The nodes that list blocks with errors.
fn nodes_with_block_errors(evaluation: &Evaluation<'_>) -> String {
    let lists = |id: &&NodeId| {
        evaluation.facts.node(**id).and_then(|n| n.block_errors).is_some_and(|blocks| blocks > 0)
    };
    let nodes: Vec<String> = evaluation.facts.local.iter().filter(lists).map(NodeId::short).collect();
    let word = if nodes.len() == 1 { "node" } else { "nodes" };
    format!("{word} {}", listed(nodes.into_iter()))
}

fn verifying(evaluation: &Evaluation<'_>) -> Summarized {
    let mut phase = phase_name(evaluation.verification.phase).to_owned();
    if let Some(id) =
        evaluation.evidence.missed_writes_node_id.filter(|_| evaluation.verification.phase == Phase::Settling)
    {
        let _ = write!(phase, ": node {} missed writes and needs time to catch up", id.short());
    }
    if evaluation.verification.expired == Some(true) {
        phase.push_str(" (its scans expired after a day without progress and will be repeated)");
    }
    if let Some(what) = &evaluation.notes.waits_for {
        return (format!("{phase}: {} waits for {what}", evaluation.describe_stage()), String::new());
    }
    match (evaluation.quiet_end(), evaluation.evidence.pause_until) {
        (Some(end), _) if evaluation.verification.phase == Phase::Settling => {
            let earlier =
                evaluation.early_end().and_then(|it| it.as_ref().err()).map(|why| format!("; {why}"));
            (format!("{phase}: the quiet period ends at {end}"), earlier.unwrap_or_default())
        }
        (_, Some(until)) if evaluation.evidence.node_stage == Some(NodeStage::Pause) => {
            (format!("{phase}: {} ends at {until}", evaluation.describe_stage()), String::new())
        }
        _ => (format!("{phase}: {}", evaluation.describe_stage()), String::new()),
    }
}

fn phase_name(phase: Phase) -> &'static str {
    match phase {
        Phase::Idle => "Idle",
        Phase::Pending => "Pending",
        Phase::SyncingMetadata => "SyncingMetadata",
        Phase::ScanningBlocks => "ScanningBlocks",
        Phase::Settling => "Settling",
        Phase::Partial => "Partial",
        Phase::Verified => "Verified",
    }
}

/// At most [`NAMED`] of a list, and how many more there are.
pub(super) fn listed(items: impl Iterator<Item = String>) -> String {
    list::some_of(items, NAMED)
}

/// The end of a proof that leaves a member out.
fn without(evaluation: &Evaluation<'_>) -> Summarized {
    let out = evaluation.facts.without.map_or_default(|id| id.short());
    let others = evaluation.facts.local.len();
    (
        format!(
            "storage node {out} is out of service, and the other {others} have all the data that any of them knows of"
        ),
        "; check NodeLocalOutOfService before you touch its disk".to_owned(),
    )
}

fn partial(evaluation: &Evaluation<'_>) -> Summarized {
    let done = evaluation.verification.completed_node_ids.len();
    let summary = format!("{done} of {} local storage nodes finished", evaluation.facts.local.len());
    let mut message = String::new();
    if !evaluation.deferred.is_empty() {
        let names = listed(evaluation.deferred.values().map(|d| {
            let reason = match d.reason {
                DeferReason::Down => "Down",
                DeferReason::NotReporting => "NotReporting",
                DeferReason::RepairFailed => "RepairFailed",
            };
            format!("{} ({reason})", d.node_id.short())
        }));
        let _ = write!(message, "; deferred: {names}");
    }
    for id in
        evaluation.deferred.values().filter(|d| d.reason == DeferReason::RepairFailed).map(|d| d.node_id)
    {
        let with = evaluation.facts.failed_with(id);
        if !with.is_empty() {
            let _ = write!(message, "; table syncs of node {} have failed{with}", id.short());
        }
    }
    if !evaluation.evidence.tables_recheck_node_ids.is_empty() {
        let names = listed(evaluation.evidence.tables_recheck_node_ids.iter().map(NodeId::short));
        let _ = write!(message, "; a peer was missed in the tables turn of: {names}");
    }
    if let Some((viewer, unseen)) = evaluation.facts.unseen.first() {
        let _ = write!(message, "; node {} does not see node {} up", viewer.short(), unseen.short());
    } else if let Some(id) = evaluation.facts.unasked.iter().find(|id| !evaluation.deferred.contains_key(id))
    {
        let _ = write!(message, "; node {} did not report which nodes it sees", id.short());
    }
    if let Some(what) = &evaluation.notes.precondition {
        let _ = write!(message, "; {what}");
    }
    if evaluation.deferred.values().any(|d| d.reason == DeferReason::RepairFailed) {
        let annotated = format!("a new value of {ANNOTATION}");
        let again = if evaluation.facts.site.alone { COMMAND } else { &annotated };
        let _ = write!(message, "; {again} retries a failed repair");
    }
    (summary, message)
}

/// The end of a proof in which some nodes could only be asked through others: never True (P30).
fn unasked(evaluation: &Evaluation<'_>) -> String {
    let names = listed(evaluation.facts.remote().map(|id| id.short()));
    format!(
        "not proven: {names} could not be queried directly; the other {} have all the data that any node \
         pushed to them",
        evaluation.facts.local.len()
    )
}

fn verified(evaluation: &Evaluation<'_>, r: &Redundancy) -> Condition {
    let counts = r.storage_nodes.unwrap_or_default();
    let version = evaluation.verification.layout_version.unwrap_or_default();
    if evaluation.facts.site.alone && r.scope != Some(Scope::Cluster) {
        return Condition::no(Reason::Partial, unasked(evaluation));
    }
    let (reason, mut message) = if r.scope == Some(Scope::Cluster) {
        (
            Reason::Verified,
            format!(
                "Full redundancy verified on layout version {version} for all {} storage nodes",
                counts.total
            ),
        )
    } else {
        let site = if evaluation.facts.follower() { "follower-local" } else { "writer-local" };
        (
            Reason::VerifiedLocal,
            format!(
                "{}/{} federated storage nodes verified ({site}); the metadata of the other sites relies \
                 on Garage's own anti-entropy",
                counts.verified, counts.total
            ),
        )
    };
    message.push_str("; the proof checks that blocks exist, not their content");
    if evaluation.databases.are_empty(evaluation.facts) {
        message.push_str(
            "; the metadata references no block, so if this site should hold objects, its metadata is lost",
        );
    } else if let Some(at) = evaluation.verification.oldest_scan_at.or(evaluation.verification.started_at) {
        let _ = write!(message, "; the oldest block scan dates from {at}");
    }
    if evaluation.evidence.sync_metrics_unread == Some(true) {
        message.push_str(
            "; the counters of failed sync calls could not be read from the metrics page of some nodes, so the table \
             checks rely only on what was observed",
        );
    }
    Condition::yes(reason, message)
}

/// The message and its summary.
fn not_verified(evaluation: &Evaluation<'_>) -> (String, Option<String>) {
    const NEVER: &str = "no proof has completed yet";
    let here = if evaluation.facts.federated { " on the GarageCluster of this site" } else { "" };
    let next = if evaluation.facts.site.alone {
        "run `garage-holdfast verify` to start a proof".to_owned()
    } else {
        format!("set the annotation {ANNOTATION} to a new value{here} to request a proof")
    };
    let because = |why: &str| (format!("{why}; {next}"), Some(why.to_owned()));
    if let Some(why) = &evaluation.notes.idle_because {
        return because(why);
    }
    let verification = &evaluation.verification;
    if verification.started_at.or(verification.verified_at).is_none() {
        if evaluation.facts.storage.is_empty() {
            let why = "the layout has no storage node";
            return (why.to_owned(), Some(why.to_owned()));
        }
        return because(NEVER);
    }
    // Only the reconciliation that ended a proof knows why. Later ones carry its message over, unread.
    if let Some(previous) = &evaluation.facts.site.condition
        && previous.reason == Reason::NotVerified.as_str()
    {
        return (previous.message.clone(), previous.summary.clone());
    }
    match verification.verified_at {
        Some(at) => because(&format!("the proof of {at} is no longer valid")),
        None => because(NEVER),
    }
}
