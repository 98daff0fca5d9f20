//! Pending requests: annotations that the operator has not yet reflected in the status.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::requests::{HoldRequest, ReplaceRequest, RequestKind};
use holdfast_crds::reports::conditions::{ConditionType, OutOfServiceReason};
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase};
use holdfast_crds::resources::v1beta2::GarageCluster;
use serde::Serialize;

/// A request that the operator has not processed yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Pending {
    /// The kind of request.
    pub request: Asked,
    /// The member's name, or the annotation's value if it is malformed.
    pub member: String,
}

/// Which request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Asked {
    /// A hold.
    Hold,
    /// The end of a hold.
    Release,
    /// A new identity.
    Replacement,
}

impl Asked {
    /// The label in the output.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Hold => "hold",
            Self::Release => "release",
            Self::Replacement => "replacement",
        }
    }
}

/// Whether a proof is asked for by a token that the leader has not seen yet.
pub fn proof_is_pending(cluster: &GarageCluster) -> bool {
    cluster.has_pending_proof()
}

/// Whether the hold in status is the one that the annotation asks for.
pub fn is_hold_requested(cluster: &GarageCluster) -> bool {
    cluster.service().is_some_and(|s| {
        s.is_hold() && cluster.annotation(key::OUT_OF_SERVICE).is_some_and(|asked| asked == s.member())
    })
}

/// Whether this member's Garage has ended, and its hold is still requested.
pub fn is_out(cluster: &GarageCluster, member: &MemberName) -> bool {
    let hold = cluster.service().filter(|it| it.member_name().as_ref() == Some(member));
    hold.is_some_and(|it| it.phase == ServicePhase::OutOfService) && is_hold_requested(cluster)
}

/// Whether a hold or replacement request is set but has no effect: it came with the cluster's manifest, or is completed.
pub fn is_spent(cluster: &GarageCluster, key: &str) -> bool {
    let spent = cluster.status.as_ref().and_then(|status| status.spent_requests.as_ref());
    let request = RequestKind::of_key(key).zip(cluster.annotation(key));
    spent.zip(request).is_some_and(|(spent, (kind, value))| (kind.spec().is_spent)(spent, value))
}

/// The requests that the status does not reflect yet.
pub fn pending(cluster: &GarageCluster) -> Vec<Pending> {
    let maintenance = cluster.service();
    let mut out = Vec::new();
    if let Some(asked) = cluster.annotation(key::OUT_OF_SERVICE)
        && !is_spent(cluster, key::OUT_OF_SERVICE)
        && !hold_is_answered(cluster, asked)
    {
        out.push(Pending { request: Asked::Hold, member: asked.to_owned() });
    }
    let held = maintenance.filter(|s| s.is_off() && !is_hold_requested(cluster));
    out.extend(held.map(|s| Pending { request: Asked::Release, member: s.member() }));
    if let Some(Ok(asked)) = cluster.annotation(key::REPLACE_IDENTITY).map(str::parse::<ReplaceRequest>)
        && !is_spent(cluster, key::REPLACE_IDENTITY)
        && !maintenance.is_some_and(|s| answers(s, &asked))
    {
        out.push(Pending { request: Asked::Replacement, member: asked.pair.to_string() });
    }
    out
}

/// Whether the status reflects this hold: with a record that is not being released or, for a malformed request, with a
/// condition that refuses it.
fn hold_is_answered(cluster: &GarageCluster, asked: &str) -> bool {
    let Some(status) = cluster.status.as_ref() else { return false };
    if asked.parse::<HoldRequest>().is_err() {
        return cluster.has_reason(ConditionType::NodeLocalOutOfService, OutOfServiceReason::Refused);
    }
    let over = status
        .node_local_service
        .as_ref()
        .is_none_or(|s| matches!(s.phase, ServicePhase::Restoring | ServicePhase::InService));
    is_hold_requested(cluster) && !over
}

/// Whether a record belongs to this replacement. A waiting record has no identity yet.
fn answers(maintenance: &NodeLocalService, asked: &ReplaceRequest) -> bool {
    !maintenance.is_hold()
        && maintenance.member() == asked.pair.to_string()
        && maintenance
            .replacement
            .as_ref()
            .map_or(maintenance.phase == ServicePhase::Waiting, |replacement| {
                replacement.old_node_id == asked.old_node_id
            })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::fixtures::objects::{cluster, id, service};

    const HOLD: &str = "garage.rajsingh.info/node-local-out-of-service";
    const REPLACE: &str = "garage.rajsingh.info/node-local-replace-identity";

    fn asked(annotations: &Value, maintenance: &Value) -> Vec<(Asked, String)> {
        let cluster = cluster(annotations, &json!({ "nodeLocalService": maintenance }));
        pending(&cluster).into_iter().map(|pending| (pending.request, pending.member)).collect()
    }

    #[test]
    fn a_hold_is_pending_until_the_record_is_of_it() {
        let hold = json!({HOLD: "fast/kn-1"});
        let of = |node, phase| service(node, "OutOfService", phase);
        let pending = [(Asked::Hold, "fast/kn-1".to_owned())];
        assert_eq!(asked(&hold, &Value::Null), pending);
        for phase in ["Waiting", "Deactivating", "Terminating", "OutOfService"] {
            assert_eq!(asked(&hold, &of("kn-1", phase)), [], "{phase}");
        }
        // The previous one is in progress or finished.
        for phase in ["Restoring", "InService"] {
            assert_eq!(asked(&hold, &of("kn-1", phase)), pending, "{phase}");
            assert_eq!(asked(&hold, &of("kn-2", phase)), pending, "{phase}");
        }
        assert_eq!(asked(&hold, &service("kn-1", "ReplaceIdentity", "Completed")), pending);
    }

    #[test]
    fn a_malformed_request_is_pending_until_it_is_refused() {
        let annotations = json!({HOLD: "fast/"});
        let with = |reason: &str| {
            let conditions = json!([{"type": "NodeLocalOutOfService", "status": "False", "reason": reason, "message": "m",
                "lastTransitionTime": "2026-01-02T03:00:00Z"}]);
            pending(&cluster(&annotations, &json!({ "conditions": conditions }))).len()
        };
        assert_eq!((with("InService"), with("Refused")), (1, 0));
    }

    #[test]
    fn what_is_spent_is_not_pending() {
        let replace = format!("fast/kn-2/{}", id(2));
        let requested = json!({HOLD: "fast/kn-1", REPLACE: replace});
        let count = |spent: Value| pending(&cluster(&requested, &json!({ "spentRequests": spent }))).len();
        assert_eq!(count(json!({"outOfService": "fast/kn-1", "completedReplacement": replace})), 0);
        assert_eq!(count(json!({"outOfService": "fast/kn-3"})), 2);
    }

    #[test]
    fn a_release_and_a_replacement_are_pending_too() {
        let held = service("kn-1", "OutOfService", "OutOfService");
        assert_eq!(asked(&json!({}), &held), [(Asked::Release, "fast/kn-1".to_owned())]);
        assert_eq!(asked(&json!({}), &service("kn-1", "OutOfService", "Restoring")), []);
        assert_eq!(
            asked(&json!({HOLD: "fast/kn-2"}), &held),
            [(Asked::Hold, "fast/kn-2".to_owned()), (Asked::Release, "fast/kn-1".to_owned())]
        );
        let replace = json!({REPLACE: format!("fast/kn-1/{}", id(1))});
        let mut done = service("kn-1", "ReplaceIdentity", "Waiting");
        assert_eq!(asked(&replace, &Value::Null), [(Asked::Replacement, "fast/kn-1".to_owned())]);
        assert_eq!(asked(&replace, &done), []);
        done["phase"] = json!("Completed");
        done["replacement"] = json!({"oldNodeId": id(1)});
        assert_eq!(asked(&replace, &done), []);
        done["replacement"] = json!({"oldNodeId": id(2)});
        assert_eq!(asked(&replace, &done), [(Asked::Replacement, "fast/kn-1".to_owned())]);
    }
}
