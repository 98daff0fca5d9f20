//! Decides whether the outcome that `wait` waits for is reached. A pure function of a site's objects.

use holdfast_crds::reports::conditions::{ConditionType, DisruptionReason};
pub(crate) use holdfast_reconciler::site_requests::verdict::*;

use crate::cli::Goal;
use crate::cluster::SiteView;

/// Evaluates the site against the goal.
pub(crate) fn evaluate(site: &SiteView, goal: Goal) -> Verdict {
    if let Some(why) = barred(site) {
        return Verdict::Act(why);
    }
    match goal {
        Goal::Redundancy => redundancy(site),
        Goal::Content => crate::operations::content::verdict(site),
        Goal::Hold => hold(site),
        Goal::Release => release(site),
        Goal::Replacement => replacement(site),
        Goal::Removal => crate::operations::removal::verdict(site),
        Goal::ReplaceDisk => crate::operations::replace_disk::verdict(site),
        Goal::Rebuild => crate::operations::rebuild::verdict(site),
        Goal::Factor => crate::operations::factor::verdict(site),
        Goal::Restart => crate::diagnose::restart::verdict(site),
        Goal::Next => next(site),
    }
}

fn next(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    if cluster.spec.storage.is_none() || cluster.spec.connect_to.is_some() {
        return Verdict::Nothing(
            "this GarageCluster has no storage, so there is nothing to wait for".to_owned(),
        );
    }
    match cluster.condition(ConditionType::DisruptionAllowed) {
        Some(c) if c.status == "True" => Verdict::Reached(words(c)),
        Some(c) if c.reason == DisruptionReason::NoSpareNode.as_str() => Verdict::Nothing(words(c)),
        c => not_yet(site, c),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use holdfast_crds::names::annotation::cluster as key;
    use holdfast_crds::resources::v1beta2::GarageCluster;
    use serde_json::{Value, json};

    use super::*;
    use crate::report::tests::{cluster, id, member, service};

    fn evaluate(cluster: &GarageCluster, goal: Goal) -> Verdict {
        super::evaluate(&SiteView::new(cluster.clone(), Vec::new()), goal)
    }

    fn with(annotations: &Value, kind: &str, status: &str, reason: &str, rest: Value) -> GarageCluster {
        let mut all = rest;
        all["conditions"] = json!([{"type": kind, "status": status, "reason": reason, "message": "m",
            "lastTransitionTime": "2026-01-02T03:00:00Z"}]);
        cluster(annotations, &all)
    }

    fn replicated(status: &str, reason: &str) -> Verdict {
        evaluate(&with(&json!({}), "FullyReplicated", status, reason, json!({})), Goal::Redundancy)
    }

    #[test]
    fn redundancy_is_reached_only_when_the_condition_is_true() {
        assert_eq!(replicated("True", "Verified"), Verdict::Reached("Verified: m".into()));
        assert_eq!(replicated("True", "VerifiedLocal"), Verdict::Reached("VerifiedLocal: m".into()));
        assert!(matches!(replicated("Unknown", "NotVerified"), Verdict::Nothing(_)));
        for reason in ["Verifying", "BlockErrors", "Partial", "Unheard"] {
            assert!(matches!(replicated("False", reason), Verdict::Waiting(_)), "{reason}");
        }
        assert!(matches!(replicated("Unknown", "NotObserved"), Verdict::Waiting(_)));
        assert!(matches!(replicated("False", "Stalled"), Verdict::Act(_)));
        assert!(matches!(replicated("Unknown", "SiteRoleUnset"), Verdict::Act(_)));
    }

    #[test]
    fn an_outdated_true_condition_does_not_answer_a_new_request() {
        let asked = json!({key::VERIFY_REDUNDANCY: "two"});
        let old = json!({"redundancy": {"verification": {"phase": "Verified", "requestToken": "one"}}});
        let seen = json!({"redundancy": {"verification": {"phase": "Verified", "requestToken": "two"}}});
        let evaluated =
            |rest| evaluate(&with(&asked, "FullyReplicated", "True", "Verified", rest), Goal::Redundancy);
        assert!(matches!(evaluated(old), Verdict::Waiting(_)));
        assert!(matches!(evaluated(seen), Verdict::Reached(_)));
        // No request is ever recorded in that case.
        let unset = with(&asked, "FullyReplicated", "Unknown", "SiteRoleUnset", json!({}));
        assert!(matches!(evaluate(&unset, Goal::Redundancy), Verdict::Act(_)));
    }

    #[test]
    fn another_controller_or_an_old_definition_ends_every_wait() {
        for (kind, reason) in [("AnotherController", "StatusContested"), ("StatusPruned", "FieldNotStored")] {
            for goal in [Goal::Redundancy, Goal::Hold, Goal::Release, Goal::Replacement, Goal::Next] {
                let cluster = with(&json!({}), kind, "True", reason, json!({}));
                assert!(matches!(evaluate(&cluster, goal), Verdict::Act(_)), "{kind} {goal:?}");
            }
        }
    }

    #[test]
    fn a_hold_is_reached_only_for_the_member_that_was_asked_for() {
        let service = |node: &str| json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": node, "operation": "OutOfService", "phase": "OutOfService"}});
        let asked = json!({key::OUT_OF_SERVICE: "fast/kn-1"});
        let evaluated = |node, status, reason| {
            evaluate(&with(&asked, "NodeLocalOutOfService", status, reason, service(node)), Goal::Hold)
        };
        assert!(matches!(evaluated("kn-1", "True", "SafeToService"), Verdict::Reached(_)));
        assert!(matches!(evaluated("kn-2", "True", "SafeToService"), Verdict::Waiting(_)));
        assert!(matches!(evaluated("kn-1", "False", "WaitingForProof"), Verdict::Waiting(_)));
        assert!(matches!(evaluated("kn-1", "False", "Refused"), Verdict::Act(_)));
        assert!(matches!(evaluated("kn-1", "False", "Stopped"), Verdict::Expected(_)));
        assert!(matches!(evaluate(&cluster(&json!({}), &json!({})), Goal::Hold), Verdict::Nothing(_)));
    }

    #[test]
    fn a_release_is_reached_when_the_member_is_back() {
        let at = |phase: &str, status: &str, reason: &str| {
            let rest = json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-1", "operation": "OutOfService", "phase": phase}});
            evaluate(&with(&json!({}), "NodeLocalOutOfService", status, reason, rest), Goal::Release)
        };
        assert!(matches!(at("OutOfService", "True", "SafeToService"), Verdict::Waiting(_)));
        for (phase, reason) in [
            ("OutOfService", "Stopped"),
            ("Terminating", "TerminationUnconfirmed"),
            ("Waiting", "Refused"),
            ("Restoring", "Restoring"),
        ] {
            assert!(matches!(at(phase, "False", reason), Verdict::Waiting(_)), "{reason}");
        }
        assert!(matches!(at("Restoring", "False", "DifferentIdentity"), Verdict::Expected(_)));
        assert!(matches!(at("InService", "False", "InService"), Verdict::Reached(_)));
        assert!(matches!(evaluate(&cluster(&json!({}), &json!({})), Goal::Release), Verdict::Reached(_)));
        let held = cluster(&json!({key::OUT_OF_SERVICE: "fast/kn-1"}), &json!({}));
        assert!(matches!(evaluate(&held, Goal::Release), Verdict::Nothing(_)));
    }

    #[test]
    fn a_release_ends_on_a_fault_of_the_pools_only_while_its_member_is_down() {
        let at = |down: u8, reason: &str, message: &str| {
            let condition = |kind: &str, reason: &str, message: &str| {
                json!({"type": kind, "status": "False", "reason": reason, "message": message,
                    "lastTransitionTime": "2026-01-02T03:00:00Z"})
            };
            let status = json!({
                "nodeLocalService": service("kn-1", "OutOfService", "Restoring"),
                "conditions": [condition("NodeLocalOutOfService", "Restoring", "it returns"),
                    condition("NodeLocalPoolsReady", reason, message)],
            });
            let node = |n| {
                let mut node = member(n);
                node.status.as_mut().unwrap().connected = n != down;
                node
            };
            super::evaluate(
                &SiteView::new(cluster(&json!({}), &status), [1, 2, 10].map(node).into()),
                Goal::Release,
            )
        };
        let waiting = Verdict::Waiting("Restoring: it returns".into());
        // The verdict is the same whichever member the message names.
        for message in ["fast/kn-1: no marker", "fast/kn-2: no marker", "no marker"] {
            let Verdict::Act(text) = at(1, "MarkerMissing", message) else { panic!("waits: {message}") };
            assert!(text.starts_with(&format!("MarkerMissing: {message}; next: Mount")), "{text}");
            for other in [2, 10] {
                assert_eq!(at(other, "MarkerMissing", message), waiting);
            }
            // A crash loop has the first of these reasons.
            for reason in ["WaitingForMembers", "NodeNotReady"] {
                assert_eq!(at(1, reason, message), waiting);
            }
        }
    }

    #[test]
    fn the_next_machine_is_waited_for_until_it_may_go_and_not_where_none_ever_may() {
        let evaluated = |status: &str, reason: &str| {
            let mut site = with(&json!({}), "DisruptionAllowed", status, reason, json!({}));
            site.spec.storage = Some(holdfast_crds::resources::v1beta2::StorageTier::default());
            evaluate(&site, Goal::Next)
        };
        assert_eq!(evaluated("True", "AllCaughtUp"), Verdict::Reached("AllCaughtUp: m".into()));
        for (status, reason) in [("False", "NodeAway"), ("False", "CatchingUp"), ("Unknown", "NotObserved")] {
            assert!(matches!(evaluated(status, reason), Verdict::Waiting(_)), "{reason}");
        }
        assert!(matches!(evaluated("False", "NoSpareNode"), Verdict::Nothing(_)));
        let mut handle = with(&json!({}), "DisruptionAllowed", "True", "AllCaughtUp", json!({}));
        handle.spec.storage = None;
        assert!(matches!(evaluate(&handle, Goal::Next), Verdict::Nothing(_)));
    }

    #[test]
    fn a_replacement_is_reached_for_the_identity_that_was_named() {
        let asked = json!({key::REPLACE_IDENTITY: format!("fast/kn-1/{}", id(1))});
        let at = |old: u8, phase: &str, status: &str, reason: &str| {
            let rest = json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-1", "operation": "ReplaceIdentity",
                "phase": phase, "replacement": {"oldNodeId": id(old)}}});
            evaluate(&with(&asked, "NodeLocalIdentityReplaced", status, reason, rest), Goal::Replacement)
        };
        assert!(matches!(at(1, "Completed", "True", "Replaced"), Verdict::Reached(_)));
        assert!(matches!(at(2, "Completed", "True", "Replaced"), Verdict::Waiting(_)));
        assert!(matches!(at(1, "Settling", "False", "Settling"), Verdict::Waiting(_)));
        assert!(matches!(at(1, "Settling", "False", "SettlingBlocked"), Verdict::Act(_)));
        let waits = json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-1",
            "operation": "ReplaceIdentity", "phase": "Waiting"}});
        let waits = with(&asked, "NodeLocalIdentityReplaced", "False", "WaitingForNewProcess", waits);
        let (Verdict::Act(message) | Verdict::Waiting(message)) = evaluate(&waits, Goal::Replacement) else {
            panic!("ended")
        };
        assert!(message.contains("WaitingForNewProcess"), "{message}");
        assert!(matches!(evaluate(&cluster(&json!({}), &json!({})), Goal::Replacement), Verdict::Nothing(_)));
    }
}
