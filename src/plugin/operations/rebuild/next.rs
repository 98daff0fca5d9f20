//! What a command that follows a rebuild does next, and the verdict of `wait --for rebuild`. Pure functions.

use holdfast_crds::operations::replace_disk::Record;
use holdfast_crds::reports::conditions::{ConditionType, RebuildReason as Reason};
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::Failure;
use crate::cli::Goal;
use crate::cluster::SiteView;
use crate::operations::replace_disk::intent;
use crate::verdict::{self, Verdict, not_yet, words};
use holdfast_terminal::code;

const UNSEEN: &str = "the operator has not seen the request yet";

/// What happens next.
#[derive(Debug, PartialEq)]
pub(crate) enum Next {
    /// Follow this turn.
    Follow(Box<Record>),
    /// Follow the checks before the next turn.
    Prepare,
    /// The operator is working.
    Wait(String),
    /// Something is wrong. The command ends if that lasts.
    Attention(String),
    /// The rebuild is complete.
    Done,
}

/// The condition, unless it is about an earlier request or spec.
fn current(cluster: &GarageCluster) -> Option<&Condition> {
    let is_its =
        |token| cluster.member_rebuild().is_some_and(|record| record.request_token.as_deref() == Some(token));
    cluster.condition(ConditionType::MembersRebuilt).filter(|it| {
        it.observed_generation == cluster.metadata.generation && cluster.rebuild_token().is_none_or(is_its)
    })
}

/// `token` is the rebuild that the command follows. An error ends the command.
pub(crate) fn next(site: &SiteView, token: Option<&str>) -> Result<Next, Failure> {
    let (cluster, arguments) = (&site.cluster, site.arguments());
    // U7: neither a pause nor a withdrawal leaves a member out of service.
    if let Some(turn) =
        intent::stored(site)?.filter(|it| it.is_rebuild && (!it.is_over(cluster) || it.halted.is_some()))
    {
        return Ok(Next::Follow(Box::new(turn)));
    }
    if let Some(stale) = site.notices.iter().find(|notice| notice.is_stale()) {
        return Ok(Next::Wait(stale.message.clone()));
    }
    if let Some(why) = verdict::barred(site) {
        return Ok(Next::Attention(why));
    }
    let record = cluster.member_rebuild();
    if token.is_some() && record.and_then(|record| record.completed_token()) == token {
        return Ok(Next::Done);
    }
    if token.is_none() || cluster.rebuild_token() != token {
        let what = format!(
            "the request for this rebuild was withdrawn or replaced, so no other member is rebuilt; run `kubectl holdfast status{arguments}`"
        );
        return Err(Failure::with(code::ACT, what));
    }
    if cluster.rebuild().is_paused {
        let what = format!(
            "{}: the rebuild is paused, and no member is in its turn. To continue, run `kubectl holdfast rebuild{arguments} --resume`",
            site.name()
        );
        return Err(Failure::expected(code::ACT, what));
    }
    if cluster.has_cancelled_turn() {
        let what = format!(
            "{}: a turn was cancelled, so no other begins. To continue, run `kubectl holdfast rebuild{arguments}`",
            site.name()
        );
        return Err(Failure::expected(code::ACT, what));
    }
    let Some((record, reported)) = record.zip(current(cluster)) else {
        return Ok(Next::Attention(UNSEEN.to_owned()));
    };
    let is = |reason: Reason| reported.reason == reason.as_str();
    if record.next.is_some() && !is(Reason::Waiting) {
        return Ok(Next::Prepare);
    }
    if is(Reason::Waiting)
        || is(Reason::Refused)
        || is(Reason::Blocked)
        || is(Reason::Stalled) && !record.remaining.is_empty()
    {
        return Ok(Next::Attention(words(reported)));
    }
    Ok(match verdict::evaluate(site, Goal::Redundancy) {
        _ if !record.remaining.is_empty() => {
            Next::Wait("the operator is choosing the next member".to_owned())
        }
        Verdict::Nothing(_) => {
            Next::Wait("every member is rebuilt, and the last proof is about to start".to_owned())
        }
        Verdict::Act(why) | Verdict::Expected(why) => Next::Attention(why),
        Verdict::Reached(_) if is(Reason::Stalled) => Next::Attention(words(reported)),
        Verdict::Waiting(what) | Verdict::Reached(what) => Next::Wait(what),
    })
}

/// `wait --for rebuild`.
pub(crate) fn verdict(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    let is = |it: &Condition, reason: Reason| it.reason == reason.as_str();
    match current(cluster) {
        Some(it) if is(it, Reason::Completed) => Verdict::Reached(words(it)),
        Some(it) if is(it, Reason::Spent) => Verdict::Nothing(words(it)),
        Some(it) if is(it, Reason::Paused) && cluster.rebuild().is_paused => Verdict::Expected(words(it)),
        Some(it) => {
            let has_turn = cluster.member_rebuild().is_some_and(|record| record.current.is_some());
            match (not_yet(site, Some(it)), cluster.condition(ConditionType::DiskReplaced)) {
                (Verdict::Waiting(what), Some(turn)) if has_turn => {
                    Verdict::Waiting(format!("{what}; {}", turn.message))
                }
                (verdict, _) => verdict,
            }
        }
        None if cluster.rebuild_token().is_some()
            || cluster.condition(ConditionType::MembersRebuilt).is_some() =>
        {
            Verdict::Waiting(UNSEEN.to_owned())
        }
        None => Verdict::Nothing(format!(
            "no rebuild is requested; request one with `kubectl holdfast rebuild{}`",
            site.arguments()
        )),
    }
}
