//! `verify --interval` and `--after-outage`: lets a frequent timer run a proof only when one is due (P52).

use std::time::{Duration, Instant};

use clap::Args;
use holdfast_crds::operations::schedule::{Cadence, Plan};
use holdfast_crds::reports::conditions::FullyReplicatedReason as Reason;
use holdfast_crds::reports::status::{Schedule, Time};
use holdfast_reconciler::controller_runtime::requeue::AFTER_ACTION;
use holdfast_reconciler::garage::Http;
use holdfast_reconciler::operations::proof::{self, Condition, Settings, Site};
use jiff::Timestamp;

use super::{Outcome, outcome, reached, refuse_operated};
use crate::Failure;
use crate::access::Access;
use crate::cli::Verify;
use crate::discovery::{revisit, survey};
use crate::evidence::StoredCondition;
use crate::observation::observe_once;
use crate::scopes::Needs;
use crate::session::{Reconciled, Session, doubt, is_unfinished, is_young, remember, site};
use holdfast_terminal::code;

/// The flags that make a proof conditional.
#[derive(Debug, Clone, Default, Args)]
pub struct DueFlags {
    /// Run a proof only if none has completed within this time, such as 7d. Otherwise exit with code 5
    #[arg(long, value_name = "TIME", value_parser = interval, conflicts_with_all = ["again", "content", "accept_metadata_loss"])]
    pub interval: Option<Cadence>,
    /// Run a proof only if an outage has invalidated the last one, or if --interval has passed. Otherwise exit with code 5
    #[arg(long, conflicts_with_all = ["again", "content", "accept_metadata_loss"])]
    pub after_outage: bool,
}

fn interval(text: &str) -> Result<Cadence, String> {
    let length: Duration = holdfast_terminal::duration(text)?;
    Cadence::every(length).map_err(|why| format!("{text:?} {why}"))
}

/// Returns if this run is to start or resume a proof.
pub(super) async fn require(
    args: &Verify,
    access: &mut Access,
    http: &Http,
    settings: &Settings,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<(), (Failure, Option<Box<Outcome>>)> {
    let plan = Plan { cadence: args.due.interval.clone().map(Ok), after_outage: args.due.after_outage };
    if plan.is_off() {
        return Ok(());
    }
    match Box::pin(check(args, plan, access, http, settings, variable)).await {
        Ok(None) => Ok(()),
        Ok(Some((failure, outcome))) => Err((failure, Some(Box::new(outcome)))),
        Err(failure) => Err((failure, None)),
    }
}

/// Observes the cluster once and saves the result, which may invalidate the last proof. Returns why no proof runs.
async fn check(
    args: &Verify,
    plan: Plan,
    access: &mut Access,
    http: &Http,
    settings: &Settings,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<Option<(Failure, Outcome)>, Failure> {
    let first = survey(http, access, Needs::Repair).await?;
    let core = reached(access, &first)?;
    refuse_operated(core, args.ignore_operator_tags, "")?;
    let mut session =
        Session::open(&args.flags, http.clone(), access.clone(), settings.clone(), core, variable)?;
    if let Some(replacing) = &session.record.replacing {
        return Err(Failure::with(code::ACT, format!("{}; no repair was started", replacing.unfinished())));
    }
    let last = session.record.redundancy.as_ref().and_then(|r| r.verification.as_ref());
    let known = last.and_then(|v| v.layout_version);
    if is_unfinished(&session.record) || last.is_none_or(|v| v.verified_at.is_none()) {
        return Ok(None);
    }
    revisit(http, &mut session.access, core, &session.record.asked).await;
    remember(&mut session.record, &first, Time::new(Timestamp::now()));
    if is_young(&session.record, &settings.timings, Time::new(Timestamp::now())) {
        // A restarted node does not count as up yet.
        tokio::time::sleep(Duration::from_secs(settings.timings.settled_start.unsigned_abs()) + AFTER_ACTION)
            .await;
    }

    let (now, moment) = (Timestamp::now(), Instant::now());
    let look = observe_once(http, &session.access, known, false).await;
    let clock = doubt(&mut session.clock, moment, now, look.clock);
    let (now, record) = (Time::new(now), &mut session.record);
    remember(record, &look, now);
    let site = Site { schedule: plan, ..site(record, &look, &session.access, clock) };
    let step = proof::step(&site, &look.garage, record.redundancy.as_ref(), now, settings);
    let condition = step.condition.ok_or_else(|| Failure::error("the cluster has no storage"))?;
    let started_at = |status: &Option<holdfast_crds::reports::status::Redundancy>| {
        status.as_ref()?.verification.as_ref()?.started_at
    };
    if started_at(&step.redundancy) != started_at(&record.redundancy) {
        // The command starts the proof itself, after its own checks.
        session.store.write(&session.record)?;
        return Ok(None);
    }
    record.said = Some(StoredCondition::next(record.said.as_ref(), &condition, now));
    record.redundancy = step.redundancy;
    session.store.write(&session.record)?;
    if is_unfinished(&session.record) {
        // A node missed writes, so the last proof needs another quiet period.
        return Ok(None);
    }
    let schedule = session.record.redundancy.as_ref().and_then(|r| r.schedule.clone()).unwrap_or_default();
    let (exit, message) = answer(&schedule, &condition);
    let outcome = outcome(&session, &Reconciled { look, condition, acted: false });
    let outcome = Outcome { proven: false, reason: "NotStarted", message: message.clone(), ..outcome };
    Ok(Some((Failure::with(exit, message), outcome)))
}

/// The exit code and the message of a run without a proof. It is never 0, which means that this run has verified the cluster.
fn answer(schedule: &Schedule, condition: &Condition) -> (u8, String) {
    match (condition.reason, &schedule.waits_for) {
        (Reason::NotObserved, _) => (code::ERROR, condition.message.clone()),
        (Reason::MetadataMayBeLost, _) => (code::ACT, condition.message.clone()),
        (_, Some(_)) if schedule.steady_since.is_none() => (code::ACT, schedule.to_string()),
        (Reason::NotVerified, None) => (code::NOTHING, format!("{schedule}; {}", condition.message)),
        _ => (code::NOTHING, schedule.to_string()),
    }
}
