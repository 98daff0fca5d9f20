//! `restart`: requests a rollout that restarts every member (N140).

use clap::Args;
use holdfast_crds::names::annotation::cluster::RESTART_AT;
use holdfast_crds::operations::requests::RestartRequest;
use holdfast_crds::operations::rollout::MemberRollout;
use holdfast_crds::reports::conditions::{ConditionType, DisruptionReason, RolloutReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::UpdateStrategyType;
use holdfast_reconciler::operations::disruption::no_spare;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;

use crate::cli::{Goal, WaitFlags};
use crate::cluster::{Cluster, SiteView};
use crate::operands::OfSite;
use crate::request::{self, Change, Plan};
use crate::verdict::{Verdict, not_yet, words};
use crate::{Failure, wait};
use holdfast_reconciler::site_requests::Error;

/// The reasons of `DisruptionAllowed` that keep no rollout waiting.
const ONLY_FOR_DRAINS: [DisruptionReason; 2] =
    [DisruptionReason::TurnNotRequested, DisruptionReason::BudgetConflict];

/// The arguments of `restart`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The site.
    #[command(flatten)]
    of: OfSite,
    /// Start over while a restart is in progress. The members that it has restarted are restarted again
    #[arg(long)]
    again: bool,
    /// Submit a server-side dry run without persisting the change
    #[arg(long)]
    dry_run: bool,
    /// Whether to wait.
    #[command(flatten)]
    wait: WaitFlags,
}

/// Requests the restart, and waits for it if asked to.
pub(crate) async fn run(api: &Cluster, arguments: Arguments) -> Result<(), Failure> {
    let name = arguments.of.site(api).await?;
    let at = time_after(&api.site_pods(&name).await?, Timestamp::now());
    let mode = request::Mode::of(arguments.dry_run, arguments.wait.wait);
    api.perform(&name, |site| plan(site, at, arguments.again), false, mode).await?;
    wait::after_request(api, &name, Goal::Restart, &arguments.wait).await
}

/// The current time. If this computer's clock is behind, it is a time that still includes the newest Pod.
fn time_after(pods: &[Pod], now: Timestamp) -> Time {
    let created = pods.iter().filter_map(|pod| pod.metadata.creation_timestamp.as_ref());
    created.map(|created| Time::new(created.0).plus_seconds(1)).fold(Time::new(now), Time::max)
}

fn record(site: &SiteView) -> Option<&MemberRollout> {
    site.cluster.status.as_ref()?.member_rollout.as_ref()
}

/// Where the operator would restart no member, nothing is requested: the request would take effect at some later change of the spec.
fn plan(site: &SiteView, at: Time, again: bool) -> Result<Plan, Error> {
    let (name, arguments) = (site.name(), site.arguments());
    let refuse = |why: String| Err(Error::refused(format!("no restart of {name} was requested: {why}")));
    let Some(record) = record(site) else {
        return refuse(format!(
            "this operator does not run its members, or has not reconciled it yet; check `kubectl holdfast status{arguments}`"
        ));
    };
    if let Some(why) = no_spare(&site.cluster) {
        return refuse(format!(
            "{why}, so the operator restarts no member. Delete the Pods one at a time, when clients can tolerate an interruption"
        ));
    }
    if site.cluster.spec.update_strategy() == UpdateStrategyType::OnDelete {
        return refuse(format!(
            "spec.updateStrategy is OnDelete, so the operator restarts no member. Delete the Pods one at a time, and run \
             `kubectl holdfast wait{arguments} --for next` before each one"
        ));
    }
    let rollout = site.cluster.condition(ConditionType::StorageRolloutReady);
    if let Some(refused) = rollout.filter(|it| it.reason == RolloutReason::Refused.as_str()) {
        return refuse(format!(
            "fix the spec first, because the operator does not roll it out: {}",
            refused.message
        ));
    }
    let earlier = site.cluster.annotation(RESTART_AT).and_then(|value| RestartRequest::parse(value).ok()?);
    let is_open = |earlier: &RestartRequest| record.since.is_some() || record.restart_at < Some(earlier.0);
    if let Some(earlier) = earlier.filter(|earlier| !again && earlier.0 <= at && is_open(earlier)) {
        return Err(Error::nothing(format!(
            "{name} has a request for a restart at {}, and a rollout is pending or in progress: wait for it with \
                 `kubectl holdfast wait{arguments} --for restart`, or add --again to restart every member once more",
            earlier.0
        )));
    }
    let mut plan = request::plan(
        site,
        Change::one(RESTART_AT, Some(at.to_string())),
        "the members will restart one at a time, each when the previous one has caught up. A restart invalidates the current proof".to_owned(),
        format!("run `kubectl holdfast wait{arguments} --for restart`"),
    )?;
    plan.warnings.extend(
        earlier
            .filter(|earlier| earlier.0 > at)
            .map(|it| format!("this replaces the restart that is scheduled for {}", it.0)),
    );
    if site.cluster.spec.is_suspended() {
        plan.warnings.push("no member restarts until you unset spec.maintenance.suspended".to_owned());
    } else if let Some(blocked) = site
        .cluster
        .condition(ConditionType::DisruptionAllowed)
        .filter(|it| it.status != "True" && ONLY_FOR_DRAINS.iter().all(|reason| it.reason != reason.as_str()))
    {
        plan.warnings
            .push(format!("no running member restarts until DisruptionAllowed is True: {}", blocked.message));
    }
    Ok(plan)
}

/// `wait --for restart`.
pub(crate) fn verdict(site: &SiteView) -> Verdict {
    let requested = match site.cluster.annotation(RESTART_AT).map(RestartRequest::parse) {
        Some(Ok(Some(RestartRequest(at)))) => at,
        Some(Err(why)) => return Verdict::Act(format!("{RESTART_AT} is ignored: {why}")),
        None | Some(Ok(None)) => {
            return Verdict::Nothing(format!(
                "no restart is requested; request one with `kubectl holdfast restart{}`",
                site.arguments()
            ));
        }
    };
    if record(site).and_then(|record| record.restart_at) < Some(requested) {
        return Verdict::Waiting(format!(
            "the operator has not begun the restart at {requested}; it needs that time to come, a site that is not suspended, and a \
             release that knows {RESTART_AT}"
        ));
    }
    match site.cluster.condition(ConditionType::StorageRolloutReady) {
        Some(done) if done.status == "True" => {
            Verdict::Reached(format!("the restart is complete: {}", done.message))
        }
        Some(manual) if manual.reason == RolloutReason::OnDelete.as_str() => Verdict::Act(words(manual)),
        other => not_yet(site, other),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use crate::report::tests::{cluster, member};
    use holdfast_terminal::code;

    const BEFORE: &str = "2026-01-01T00:00:00Z";
    const NOW: &str = "2026-01-02T00:00:00Z";

    fn site(annotation: Option<&str>, mut record: Value, reason: &str) -> SiteView {
        (record["settledGeneration"], record["observedGeneration"]) = (json!(1), json!(1));
        let condition = json!({"type": "StorageRolloutReady", "status": if reason == "Converged" { "True" } else { "False" },
            "reason": reason, "message": "the message", "lastTransitionTime": BEFORE});
        let annotations = annotation.map_or(json!({}), |value| json!({RESTART_AT: value}));
        let status = json!({"memberRollout": record, "conditions": [condition]});
        SiteView::new(cluster(&annotations, &status), (1..=3).map(member).collect())
    }

    fn planned(site: &SiteView, again: bool) -> Result<Plan, Failure> {
        Ok(plan(site, Time::new(NOW.parse().unwrap()), again)?)
    }

    #[test]
    fn a_restart_changes_one_annotation_and_includes_every_pod_whatever_the_clock_says() {
        let idle = site(Some(BEFORE), json!({"restartAt": BEFORE}), "Converged");
        let patch = request::patch(&idle, &planned(&idle, false).unwrap());
        assert_eq!(patch["metadata"]["annotations"], json!({RESTART_AT: NOW}));

        let pods = [serde_json::from_value(json!({"metadata": {"creationTimestamp": NOW}})).unwrap()];
        let after = |now: &str| time_after(&pods, now.parse().unwrap()).to_string();
        assert_eq!(after(BEFORE), "2026-01-02T00:00:01Z");
        assert_eq!(after("2026-01-03T00:00:00.5Z"), "2026-01-03T00:00:00Z");
    }

    #[test]
    fn nothing_is_requested_where_the_operator_would_restart_no_member() {
        let with = |spec: Value| {
            let mut site = site(None, json!({}), "Converged");
            site.cluster.spec = serde_json::from_value(spec).unwrap();
            Box::new(site)
        };
        for (site, words) in [
            (with(json!({"updateStrategy": {"type": "OnDelete"}})), "--for next"),
            (with(json!({"replication": {"factor": 1}})), "tolerate an interruption"),
            (with(json!({"replication": {"factor": 2}})), "tolerate an interruption"),
            (Box::new(site(None, json!({}), "Refused")), "fix the spec first"),
            (
                Box::new(SiteView::new(cluster(&json!({}), &json!({})), Vec::new())),
                "does not run its members",
            ),
        ] {
            let failure = planned(&site, true).unwrap_err();
            assert!(failure.code == code::ACT && failure.what.contains(words), "{failure:?}");
        }
    }

    #[test]
    fn a_restart_in_progress_starts_over_only_on_request() {
        for record in [json!({}), json!({"restartAt": BEFORE, "since": BEFORE})] {
            let busy = site(Some(BEFORE), record, "RollingOut");
            assert_eq!(planned(&busy, false).unwrap_err().code, code::NOTHING);
            planned(&busy, true).unwrap();
        }
        let scheduled = planned(&site(Some("2062-01-01T00:00:00Z"), json!({}), "Converged"), false).unwrap();
        assert!(scheduled.warnings[0].contains("scheduled for 2062"), "{scheduled:?}");
    }

    #[test]
    fn a_status_from_before_the_request_does_not_end_the_wait() {
        let of =
            |annotation, seen: &str, reason| verdict(&site(annotation, json!({"restartAt": seen}), reason));
        assert!(matches!(of(Some(NOW), BEFORE, "Converged"), Verdict::Waiting(_)));
        assert!(matches!(of(Some(NOW), NOW, "RollingOut"), Verdict::Waiting(_)));
        assert!(matches!(of(Some(NOW), NOW, "Converged"), Verdict::Reached(_)));
        // Git has restored an earlier time.
        assert!(matches!(of(Some(BEFORE), NOW, "Converged"), Verdict::Reached(_)));
        assert!(matches!(of(Some(NOW), NOW, "OnDelete"), Verdict::Act(_)));
        assert!(matches!(of(Some("soon"), NOW, "Converged"), Verdict::Act(_)));
        assert!(matches!(of(None, NOW, "Converged"), Verdict::Nothing(_)));
    }
}
