//! Decides whether the outcome of a request is reached. Pure functions of a site's objects.

use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::requests::ReplaceRequest;
use holdfast_crds::reports::conditions::{ConditionType, OutOfServiceReason, PoolsReason};
use holdfast_crds::reports::explain::{Urgency, explain};
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase};

use super::SiteView;
use super::pending::proof_is_pending;
use holdfast_crds::reports::conditions::FederationVerifiedReason;

/// The normal ends of a hold without a proof, and of a release with a new metadata disk.
const EXPECTED: [OutOfServiceReason; 2] =
    [OutOfServiceReason::Stopped, OutOfServiceReason::DifferentIdentity];

/// The result of one poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It is reached.
    Reached(String),
    /// Not yet.
    Waiting(String),
    /// An administrator must act.
    Act(String),
    /// An administrator must take the next step of a procedure. This is a normal outcome.
    Expected(String),
    /// It was not requested.
    Nothing(String),
}

impl Verdict {
    /// Its message.
    pub fn message(&self) -> &str {
        match self {
            Self::Reached(m) | Self::Waiting(m) | Self::Act(m) | Self::Expected(m) | Self::Nothing(m) => m,
        }
    }
}

/// Why the operator does not act on this site at all (H13).
pub fn barred(site: &SiteView) -> Option<String> {
    let kinds = [ConditionType::AnotherController, ConditionType::StatusPruned].into_iter();
    kinds.filter_map(|kind| site.cluster.condition(kind)).find(|c| c.status == "True").map(words)
}

type Condition = k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// A condition as its reason and its message.
pub fn words(c: &Condition) -> String {
    if c.message.is_empty() { c.reason.clone() } else { format!("{}: {}", c.reason, c.message) }
}

/// The verdict for a condition that is not True: manual action, or more waiting.
pub fn not_yet(site: &SiteView, c: Option<&Condition>) -> Verdict {
    let Some(c) = c else {
        return Verdict::Waiting("the operator has not reconciled this site yet".to_owned());
    };
    let text = words(&Condition { message: super::advice::message(c, &site.cluster), ..c.clone() });
    match explain(&c.type_, &c.reason) {
        Some(e) if e.urgency == Urgency::Act => {
            let text = format!("{text}; next: {}", super::advice::step(e, c, &site.cluster, &site.nodes));
            let is_expected = EXPECTED.iter().any(|reason| c.reason == reason.as_str());
            if is_expected { Verdict::Expected(text) } else { Verdict::Act(text) }
        }
        _ => Verdict::Waiting(text),
    }
}

/// There is nothing to wait for. Only the administrator knows which member is meant.
pub fn not_requested(site: &SiteView, what: &str, command: &str) -> Verdict {
    Verdict::Nothing(format!(
        "no {what} is requested; request one with `kubectl holdfast {command}{} MEMBER`",
        site.arguments()
    ))
}

/// Ends the wait if the returning member is still down and the pools report a fault that an administrator must fix, such as a missing
/// marker file. A machine that is still booting is waited for.
fn blocked_return(site: &SiteView, maintenance: &NodeLocalService) -> Option<Verdict> {
    let member = maintenance.member_name()?;
    let node = site.members().find(|node| node.member().as_ref() == Some(&member));
    if node.and_then(|node| node.status.as_ref()).is_some_and(|status| status.connected) {
        return None;
    }
    let pools = site
        .cluster
        .condition(ConditionType::NodeLocalPoolsReady)
        .filter(|c| c.reason != PoolsReason::NodeNotReady.as_str())?;
    let verdict = not_yet(site, Some(pools));
    matches!(verdict, Verdict::Act(_)).then_some(verdict)
}

/// For a proof.
pub fn redundancy(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    if cluster.spec.connect_to.is_some() {
        return Verdict::Nothing(
            "this GarageCluster only connects to another cluster: run the command on the site that has the storage".to_owned(),
        );
    }
    let c = cluster.condition(ConditionType::FullyReplicated);
    // These are reported before any request is processed.
    if let Some(c) = c.filter(|c| c.reason == "SiteRoleUnset" || c.reason == "NotObserved") {
        return not_yet(site, Some(c));
    }
    if proof_is_pending(cluster) {
        return Verdict::Waiting("the operator has not seen the request yet".to_owned());
    }
    match c {
        Some(c) if c.status == "True" => Verdict::Reached(words(c)),
        Some(c) if c.reason == "NotVerified" => Verdict::Nothing(words(c)),
        c => not_yet(site, c),
    }
}

/// F17: the wait for the proofs of the other sites; `None` if there is none to wait for.
pub(crate) fn other_sites(site: &SiteView) -> Option<Verdict> {
    let verified = site.cluster.condition(ConditionType::FederationVerified)?;
    let is_final =
        verified.status == "True" || verified.reason == FederationVerifiedReason::UnmanagedNodes.as_str();
    (!is_final).then(|| Verdict::Waiting(format!("waiting for the other sites: {}", verified.message)))
}

/// For a hold.
pub fn hold(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    let Some(asked) = cluster.annotation(key::OUT_OF_SERVICE) else {
        return not_requested(site, "hold", "hold");
    };
    let c = cluster.condition(ConditionType::NodeLocalOutOfService);
    let ours = cluster.service().is_some_and(|s| s.is_hold() && s.member() == asked);
    match c {
        Some(c) if c.status == "True" && ours => Verdict::Reached(words(c)),
        Some(c) if c.status == "True" => {
            Verdict::Waiting("the operator has not seen the request yet".to_owned())
        }
        c => not_yet(site, c),
    }
}

/// For the end of a hold.
pub fn release(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    if let Some(held) = cluster.annotation(key::OUT_OF_SERVICE) {
        return Verdict::Nothing(format!(
            "the hold of {held} is still set; end it with `kubectl holdfast release{}`",
            site.arguments()
        ));
    }
    let maintenance = cluster.service();
    let c = cluster.condition(ConditionType::NodeLocalOutOfService);
    match maintenance.filter(|s| s.is_hold()) {
        None => Verdict::Reached("no member is held out of service".to_owned()),
        Some(s) if s.phase == ServicePhase::InService => {
            Verdict::Reached(c.map_or_else(|| "the member is back in service".to_owned(), words))
        }
        Some(s) => match c {
            // Until the hold is in its next phase, the condition is that from before the release.
            Some(c)
                if c.status == "True"
                    || s.phase != ServicePhase::Restoring && !cluster.spec.is_suspended() =>
            {
                Verdict::Waiting("the operator has not seen the release yet".to_owned())
            }
            c => match not_yet(site, c) {
                Verdict::Waiting(message) => blocked_return(site, s).unwrap_or(Verdict::Waiting(message)),
                verdict => verdict,
            },
        },
    }
}

/// For the replacement of an identity.
pub fn replacement(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    let maintenance = cluster.service();
    let maintenance = maintenance.filter(|s| !s.is_hold());
    let c = cluster.condition(ConditionType::NodeLocalIdentityReplaced);
    let completed = |message: &str| Verdict::Reached(c.map_or_else(|| message.to_owned(), words));
    let Some(asked) = cluster.annotation(key::REPLACE_IDENTITY) else {
        return match maintenance {
            Some(s) if s.phase == ServicePhase::Completed => completed("the identity is replaced"),
            Some(_) => not_yet(site, c),
            None => not_requested(site, "replacement", "replace"),
        };
    };
    let asked = match asked.parse::<ReplaceRequest>() {
        Ok(asked) => asked,
        Err(error) => return Verdict::Act(error.to_string()),
    };
    let same =
        |s: &&NodeLocalService| s.replacement.as_ref().is_some_and(|r| r.old_node_id == asked.old_node_id);
    match maintenance.filter(same) {
        Some(s) if s.phase == ServicePhase::Completed => completed("the identity is replaced"),
        Some(_) => not_yet(site, c),
        // Until the layout is changed there is no record, and the condition says what that waits for.
        None => not_yet(site, c.filter(|c| c.status != "True")),
    }
}
