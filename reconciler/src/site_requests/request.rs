//! `hold`, `release`, `replace` and `verify`. Each changes annotations, and is validated against the admission rules before it is
//! sent.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::operations::requests::{ReplaceRequest, RequestKind, RequestToken};
use holdfast_crds::reports::conditions::{OutOfServiceReason, PoolsReason};
use holdfast_crds::reports::status::{NodeLocalService, Verification};
use holdfast_crds::resources::managers::manifest_tool;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::validate::{self, Fact, Kind, Lookup, Operation, Rule, Version};
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::act::{self, Action, Target};
use crate::site_requests::Error;
use crate::site_requests::SiteView;
use crate::site_requests::pending::is_spent;
use crate::site_requests::writers;

/// One annotation to set or remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Its key.
    pub key: &'static str,
    /// Its value; `None` removes it.
    pub value: Option<String>,
    /// Annotations that change with it: an acknowledgement, a spent request in the way.
    pub also: Vec<Also>,
    /// What it means, in a sentence.
    pub means: String,
    /// What to do next, in a sentence.
    pub then: String,
    /// What is allowed but deserves notice.
    pub warnings: Vec<String>,
    /// The consequences, if the user must confirm them first.
    pub cost: &'static str,
}

impl Plan {
    /// The operator's write of the annotations.
    pub(crate) fn action(self, site: &SiteView) -> Action {
        Action::Annotate {
            target: Target::namespaced(act::Kind::GarageCluster, site.namespace(), &site.cluster.name_any()),
            resource_version: site.cluster.resource_version().unwrap_or_default(),
            annotations: [(self.key, self.value)].into_iter().chain(self.also).collect(),
        }
    }
}

/// An annotation that changes together with the request; `None` removes it.
pub type Also = (&'static str, Option<String>);

/// Takes a member out of service. The same write removes a replacement request that is in the way.
pub fn hold(site: &SiteView, member: &str) -> Result<Plan, Error> {
    let member_name = name_of(find(site, member)?);
    let also = superseded(site, &member_name).into_iter().chain(left_acknowledgement(site)).collect();
    let mut plan = plan(
        site,
        Change { key: key::OUT_OF_SERVICE, value: Some(member_name.clone()), also },
        format!("{member_name} will be taken out of service"),
        format!(
            "do not touch the disk until `kubectl holdfast wait{} --for hold` reports that it is safe",
            site.arguments()
        ),
    )?;
    plan.warnings.extend(of_superseded(site, &member_name));
    Ok(plan)
}

/// Takes a broken member out of service, for which no proof is possible. The request names its exact identity.
pub fn hold_unverified(site: &SiteView, member: &str) -> Result<Plan, Error> {
    let node = find(site, member)?;
    let member_name = name_of(node);
    let Some(identity) = node.status.as_ref().and_then(|s| s.node_id) else {
        return Err(Error::refused(format!(
            "the GarageNode of {member_name} records no identity (status.nodeId), so it cannot be held without a proof"
        )));
    };
    let acknowledged = (key::ACKNOWLEDGE_UNVERIFIED, Some(identity.to_string()));
    let mut plan = plan(
        site,
        Change {
            key: key::OUT_OF_SERVICE,
            value: Some(member_name.clone()),
            also: superseded(site, &member_name).into_iter().chain([acknowledged]).collect(),
        },
        format!(
            "{member_name} ({}) will be stopped without a proof, as soon as the other members can serve the site",
            identity.short()
        ),
        format!(
            "run `kubectl holdfast wait{} --for hold`. It returns when Garage has stopped, and says what you may do with the disk",
            site.arguments()
        ),
    )?;
    plan.cost = "Data that exists only on its disk is unavailable while it is stopped, and is lost if you wipe the disk.";
    plan.warnings.extend(of_superseded(site, &member_name));
    for other in site.members().filter(|other| other.member().is_some() && name_of(other) != member_name) {
        if !other.status.as_ref().is_some_and(|status| status.connected) {
            plan.warnings.push(format!(
                "Garage last saw {} down: the hold waits until that member is back, because the site would otherwise be down",
                name_of(other)
            ));
        }
    }
    Ok(plan)
}

/// The acknowledgement of an earlier hold, beside which admission would refuse a new one.
fn left_acknowledgement(site: &SiteView) -> Option<Also> {
    let left = site.cluster.annotation(key::OUT_OF_SERVICE).is_none()
        && site.cluster.annotation(key::ACKNOWLEDGE_UNVERIFIED).is_some();
    left.then_some((key::ACKNOWLEDGE_UNVERIFIED, None))
}

/// The replacement that is requested.
pub fn requested_replacement(site: &SiteView) -> Option<ReplaceRequest> {
    site.cluster.annotation(key::REPLACE_IDENTITY)?.parse().ok()
}

/// Whether the status shows that this replacement is complete.
pub(crate) fn is_completed(site: &SiteView, request: &ReplaceRequest) -> bool {
    site.cluster
        .service()
        .is_some_and(|maintenance| validate::Service::from(maintenance).has_replaced(request))
}

/// The replacement request that a hold of this member removes: a completed one, or its own. Admission refuses that once the
/// replacement has begun.
fn superseded(site: &SiteView, member: &str) -> Option<Also> {
    let request = requested_replacement(site)?;
    (is_completed(site, &request) || request.pair.to_string() == member)
        .then_some((key::REPLACE_IDENTITY, None))
}

/// The warning that goes with [`superseded`].
fn of_superseded(site: &SiteView, member: &str) -> Option<String> {
    let (key, _) = superseded(site, member)?;
    Some(if is_completed(site, &requested_replacement(site)?) {
        format!(
            "{key} of the completed replacement is removed. If a manifest in Git has it, remove it there too; applying it \
             again is accepted and does not repeat the replacement"
        )
    } else {
        format!(
            "the replacement of {member} has not begun, and is withdrawn. If a manifest in Git has {key}, remove it there too"
        )
    })
}

/// Ends a hold.
pub fn release(site: &SiteView) -> Result<Plan, Error> {
    if site
        .cluster
        .disk_replacement()
        .is_some_and(|it| it.copies && it.halted.is_none() && it.step < Step::Release)
    {
        return Err(Error::refused(format!(
            "the volumes of the held member are being copied; to start it on its old ones, run `kubectl holdfast cancel{}`",
            site.arguments()
        )));
    }
    end_hold(site)
}

/// The same for the operation that has the hold.
pub(crate) fn end_hold(site: &SiteView) -> Result<Plan, Error> {
    let Some(held) = site.cluster.annotation(key::OUT_OF_SERVICE) else {
        return Err(Error::nothing(format!("{} has no hold to release", site.name())));
    };
    let acknowledged =
        site.cluster.annotation(key::ACKNOWLEDGE_UNVERIFIED).map(|_| key::ACKNOWLEDGE_UNVERIFIED);
    let mut plan = plan(
        site,
        Change {
            key: key::OUT_OF_SERVICE,
            value: None,
            also: acknowledged.map(|key| (key, None)).into_iter().collect(),
        },
        format!("the hold of {held} will end"),
        format!("run `kubectl holdfast wait{} --for release`", site.arguments()),
    )?;
    if let Some(manager) = writers::applied_by(&site.cluster, key::OUT_OF_SERVICE) {
        plan.warnings.push(format!(
            "{manager:?} applies {} from a manifest: remove it there too, or {held} will be held again",
            key::OUT_OF_SERVICE
        ));
    }
    Ok(plan)
}

/// Replaces a member's identity by the one that its new disk has.
pub fn replace(site: &SiteView, member: &str) -> Result<Plan, Error> {
    let node = find(site, member)?;
    let member_name = name_of(node);
    let Some(old) = node.status.as_ref().and_then(|s| s.node_id) else {
        return Err(Error::refused(format!(
            "the GarageNode of {member_name} records no identity (status.nodeId), so there is nothing to replace"
        )));
    };
    let mut plan = plan(
        site,
        Change::one(key::REPLACE_IDENTITY, Some(format!("{member_name}/{old}"))),
        format!("the identity of {member_name} will be replaced; the old one is {old}"),
        format!("run `kubectl holdfast wait{} --for replacement`, then request a proof", site.arguments()),
    )?;
    plan.cost = "The member is refilled from the other nodes. If you still have the old disk, keep it until the next proof completes.";
    if node.status.as_ref().is_some_and(|s| s.connected) {
        plan.warnings.push(format!(
            "Garage last saw {} up: if its disk still works, nothing needs replacing, and the replacement will wait",
            old.short()
        ));
    } else if !shows_new_identity(site) {
        let hold =
            format!("run `kubectl holdfast hold{} {member_name} --unverified` instead", site.arguments());
        plan.warnings.push(format!(
            "the operator has not reported a new identity, so the replacement will wait for one. If you replaced only a data disk or \
             a data claim, {member_name} keeps its identity: {}",
            Remedies::of(&site.cluster).advise(Remedy::Rescue, &hold)
        ));
    }
    Ok(plan)
}

/// Whether a condition reports a process with another identity than its recorded one, or a machine that another one may succeed.
fn shows_new_identity(site: &SiteView) -> bool {
    let reasons = [
        OutOfServiceReason::DifferentIdentity.as_str(),
        PoolsReason::WaitingForReplacement.as_str(),
        PoolsReason::RemovalNotManaged.as_str(),
    ];
    site.cluster
        .status
        .iter()
        .flat_map(|status| &status.conditions)
        .any(|it| reasons.contains(&it.reason.as_str()))
}

/// Requests a proof with a new token. Restarting a running proof may discard hours of work, so it must be requested explicitly.
pub fn verify(site: &SiteView, again: bool, now: Timestamp) -> Result<Plan, Error> {
    if let Some(running) = running_proof(site).filter(|_| !again) {
        let since = running.started_at.map_or_default(|at| format!(" (started at {at})"));
        return Err(Error::nothing(format!(
            "a proof of {} is already running{since}: wait for it with `kubectl holdfast wait{}`, or add --again to restart it",
            site.name(),
            site.arguments()
        )));
    }
    let is_in_git = writers::manages_spec(&site.cluster)
        .or_else(|| writers::applied_by(&site.cluster, key::VERIFY_REDUNDANCY))
        .is_some();
    let displaced = site.cluster.annotation(key::VERIFY_REDUNDANCY).filter(|_| is_in_git);
    let token = RequestToken::generated(now.as_millisecond(), displaced);
    plan(
        site,
        Change::one(key::VERIFY_REDUNDANCY, Some(token)),
        "a full proof is requested".to_owned(),
        format!("run `kubectl holdfast wait{}`", site.arguments()),
    )
}

/// The proof that is running.
pub fn running_proof(site: &SiteView) -> Option<&Verification> {
    site.verification().filter(|proof| proof.phase.is_active())
}

/// The patch of a plan. The resource version makes it fail if the object changed since it was validated.
pub fn patch(site: &SiteView, plan: &Plan) -> Value {
    let mut annotations = json!({plan.key: plan.value});
    for (key, value) in &plan.also {
        annotations[key] = json!(value);
    }
    json!({"metadata": {
        "resourceVersion": site.cluster.metadata.resource_version,
        "annotations": annotations,
    }})
}

/// What a plan does to the annotations.
pub struct Change {
    key: &'static str,
    value: Option<String>,
    also: Vec<Also>,
}

impl Change {
    /// With more annotations that change in the same write.
    #[must_use]
    pub fn and(mut self, also: impl IntoIterator<Item = Also>) -> Self {
        self.also.extend(also);
        self
    }

    /// Sets or removes one annotation.
    pub const fn one(key: &'static str, value: Option<String>) -> Self {
        Self { key, value, also: Vec::new() }
    }
}

/// The member that is meant: by its name or that of its GarageNode, or else by its Node or, on claims, its Pod.
pub fn find<'s>(site: &'s SiteView, word: &str) -> Result<&'s GarageNode, Error> {
    let members: Vec<&GarageNode> = site.members().filter(|m| m.member().is_some()).collect();
    if let Some(named) =
        members.iter().find(|m| name_of(m) == word || m.metadata.name.as_deref() == Some(word))
    {
        return Ok(named);
    }
    let is_its_pod = |m: &GarageNode| {
        word.strip_suffix("-0").is_some_and(|name| m.pool_member().is_none() && name_of(m) == name)
    };
    let found: Vec<&&GarageNode> =
        members.iter().filter(|m| m.last_node() == Some(word) || is_its_pod(m)).collect();
    match found.as_slice() {
        [one] => Ok(one),
        [] => {
            let known: Vec<String> = members.iter().map(|m| name_of(m)).collect();
            let known = if known.is_empty() {
                "it has no members".to_owned()
            } else {
                format!("its members are {}", known.join(", "))
            };
            if site.cluster.metadata.name.as_deref() == Some(word) {
                return Err(Error::usage(format!("name a member of {}; {known}", site.name())));
            }
            let word: String = word.chars().take(128).collect();
            Err(Error::failed(format!("{} has no member {word:?}; {known}", site.name())))
        }
        many => {
            let which: Vec<String> = many.iter().map(|m| name_of(m)).collect();
            Err(Error::failed(format!(
                "{word:?} matches more than one member; name one of {}",
                which.join(", ")
            )))
        }
    }
}

/// The member that a word means.
pub fn member_named(site: &SiteView, word: &str) -> Result<MemberName, Error> {
    let node = find(site, word)?;
    node.member().ok_or_else(|| Error::failed(format!("{} has no member {word:?}", site.name())))
}

fn name_of(node: &GarageNode) -> String {
    node.member().map_or_default(|p| p.to_string())
}

/// Validates the change with the admission rules, so that a request that the webhook would reject is not sent.
pub fn plan(site: &SiteView, change: Change, means: String, then: String) -> Result<Plan, Error> {
    let Change { key, value, also } = change;
    // Writing it again would silently have no effect.
    if value.is_some() && value.as_deref() == site.cluster.annotation(key) && is_spent(&site.cluster, key) {
        let value = value.unwrap_or_default();
        return Err(Error::refused(format!(
            "{key}={value} is already set and has no further effect: remove the annotation with `kubectl holdfast withdraw{} \
                 {}` and from any manifest in Git, wait a few seconds and try again",
            site.arguments(),
            short(key)
        )));
    }
    let unreadable = |error: String| Error::failed(format!("{} cannot be validated: {error}", site.name()));
    let old = serde_json::to_value(&site.cluster).map_err(|e| unreadable(e.to_string()))?;
    let mut new = old.clone();
    // The manager of the previous value is irrelevant to the new one.
    new["metadata"]["managedFields"] = Value::Null;
    let annotations = &mut new["metadata"]["annotations"];
    if !annotations.is_object() {
        *annotations = json!({});
    }
    if let Some(map) = annotations.as_object_mut() {
        for (key, value) in also.iter().map(|(key, value)| (*key, value)).chain([(key, &value)]) {
            map.remove(key);
            map.extend(value.iter().map(|value| (key.to_owned(), json!(value))));
        }
    }
    let (old, new) = (old.to_string(), new.to_string());
    let request = validate::Request::from_json(
        Kind::GarageCluster,
        Operation::Update,
        Version::V1beta2,
        "",
        Some(&old),
        Some(&new),
    )
    .map_err(|e| unreadable(e.to_string()))?;
    let members = site.members().filter_map(validate::StoredMember::of).collect();
    let verdict =
        validate::validate(&request, &Lookup { members: Fact::Known(members), ..Lookup::default() });
    if let Some(refusal) = verdict.refusal {
        let in_progress = in_progress(site.cluster.service());
        let next_step = if refusal.rule == Rule::V2 { conflict_advice(site, key) } else { String::new() };
        return Err(Error::refused(format!("refused by {}{in_progress}{next_step}", refusal.message)));
    }
    let warnings = verdict
        .warnings
        .into_iter()
        .chain(value.as_deref().and_then(|it| undone_by_manifest(site, key, it)))
        .collect();
    Ok(Plan { key, value, also, means, then, warnings, cost: "" })
}

/// The warning for a request that overwrites a value from a manifest.
fn undone_by_manifest(site: &SiteView, key: &str, value: &str) -> Option<String> {
    let entries = site.cluster.metadata.managed_fields.as_deref()?;
    let tool = manifest_tool(entries, &["metadata", "annotations", key])
        .filter(|_| site.cluster.annotation(key) != Some(value))?;
    let effect = match key {
        key::RESTART_AT => "An earlier time does not affect this restart",
        key::VERIFY_REDUNDANCY => "That does not affect this proof once the operator has seen the request",
        _ => "That replaces this request, so make it in the manifest instead",
    };
    Some(format!("{tool:?} applies {key} from a manifest, and will restore its value. {effect}"))
}

/// The command that removes the replacement in the way of a hold, or the hold in the way of a replacement.
fn conflict_advice(site: &SiteView, asked: &str) -> String {
    let arguments = site.arguments();
    if asked == key::REPLACE_IDENTITY {
        return format!("; end the hold with `kubectl holdfast release{arguments}`");
    }
    requested_replacement(site).map_or_else(String::new, |request| {
        format!(
            "; withdraw the replacement with `kubectl holdfast replace{arguments} {} --withdraw`",
            request.pair
        )
    })
}

/// The key of an annotation without its prefix.
pub fn short(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(_, name)| name)
}

/// Withdraws a request.
pub fn withdraw(site: &SiteView, kind: RequestKind) -> Result<Plan, Error> {
    let key = kind.key();
    if kind == RequestKind::Hold {
        return release(site);
    }
    if site.cluster.annotation(key).is_none() {
        return Err(Error::nothing(format!("{} has no request {key} to withdraw", site.name())));
    }
    let stays = match kind {
        RequestKind::Verify => "; a proof that has begun continues",
        RequestKind::VerifyContent => "; the proof is cancelled, or its result is removed",
        RequestKind::Rebuild => {
            "; no member begins another turn, and each keeps the engine and the volumes that it has"
        }
        RequestKind::AcceptMetadataLoss => "; a loss that the operator has already accepted stays accepted",
        RequestKind::AcknowledgeUnverified => {
            "; a member that is already stopped stays stopped until its release"
        }
        RequestKind::ReplaceDisk => {
            "; the replacement is cancelled unless its member has started on new disks"
        }
        RequestKind::Replace => "; a completed replacement is not undone",
        _ => "; what the operator has already done is not undone",
    };
    let means = format!("the request {} is withdrawn{stays}", short(key));
    let then = format!("run `kubectl holdfast status{}`", site.arguments());
    let mut plan = plan(site, Change::one(key, None), means, then)?;
    plan.warnings.extend(writers::applied_by(&site.cluster, key).map(|manager| {
        format!("{manager:?} applies {key} from a manifest: remove it there too, or the request comes back")
    }));
    Ok(plan)
}

/// Describes the operation in progress, for a refusal.
fn in_progress(maintenance: Option<&NodeLocalService>) -> String {
    maintenance.map_or_else(String::new, |s| {
        format!(" (status: {:?} of {} is in phase {:?})", s.operation, s.member(), s.phase)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::testing::fixtures::objects::{cluster, id, member};

    fn site(annotations: &Value, status: &Value) -> SiteView {
        SiteView::new(cluster(annotations, status), vec![member(1), member(2), member(3)])
    }

    #[test]
    fn a_request_that_overwrites_a_manifest_says_what_its_return_does() {
        let mut site = site(&json!({key::VERIFY_CONTENT: "git", key::VERIFY_REDUNDANCY: "git"}), &json!({}));
        let token = |site: &SiteView| verify(site, false, Timestamp::UNIX_EPOCH).unwrap().value;
        let warnings = |site: &SiteView| {
            crate::site_requests::content::request(site, true, Timestamp::UNIX_EPOCH)
                .unwrap()
                .warnings
                .concat()
        };
        assert!(
            RequestToken::is_new("git", token(&site).as_deref()) && !warnings(&site).contains("manifest")
        );
        let fields = json!({"f:spec": {}, "f:metadata": {"f:annotations": {format!("f:{}", key::VERIFY_CONTENT): {}}}});
        site.cluster.metadata.managed_fields = serde_json::from_value(
            json!([{"manager": "argocd-controller", "operation": "Update", "fieldsV1": fields}]),
        )
        .unwrap();
        assert_eq!(
            ["git\n", "next"].map(|it| RequestToken::is_new(it, token(&site).as_deref())),
            [false, true]
        );
        assert!(warnings(&site).contains("make it in the manifest"));
    }

    fn plain() -> SiteView {
        site(&json!({}), &json!({}))
    }

    #[test]
    fn a_hold_names_the_member_also_when_only_the_node_was_said() {
        for word in ["fast/kn-2", "kn-2"] {
            let plan = hold(&plain(), word).unwrap();
            assert_eq!((plan.key, plan.value.as_deref()), (key::OUT_OF_SERVICE, Some("fast/kn-2")));
            assert!(plan.then.contains("-n objects site-a --for hold"), "{}", plan.then);
        }
    }

    #[test]
    fn an_unknown_member_is_refused_with_those_that_there_are() {
        let failure = hold(&plain(), "kn-9").unwrap_err();
        assert!(failure.what.contains("fast/kn-1, fast/kn-2, fast/kn-3"), "{}", failure.what);
        assert_eq!(failure.kind, crate::site_requests::ErrorKind::Failed);
        assert_eq!(
            hold(&plain(), "site-a").unwrap_err().kind,
            crate::site_requests::ErrorKind::Usage,
            "the member was left out"
        );
    }

    #[test]
    fn a_node_of_two_pools_must_be_named_with_its_pool() {
        let mut other = member(2);
        other.spec.node_local_pool_name = Some("slow".to_owned());
        let site = SiteView::new(cluster(&json!({}), &json!({})), vec![member(2), other]);
        assert!(hold(&site, "kn-2").unwrap_err().what.contains("fast/kn-2, slow/kn-2"));
        assert!(hold(&site, "fast/kn-2").is_ok());
    }

    #[test]
    fn a_replacement_finds_the_old_identity_itself() {
        let plan = replace(&plain(), "kn-3").unwrap();
        assert_eq!(plan.value, Some(format!("fast/kn-3/{}", id(3))));
        assert!(plan.means.contains(&id(3)));
        assert!(plan.warnings[0].contains("last saw 0303030303030303 up"), "{:?}", plan.warnings);
    }

    #[test]
    fn a_broken_member_is_named_by_its_identity_and_the_release_removes_both_annotations() {
        let plan = hold_unverified(&plain(), "kn-2").unwrap();
        let annotations = json!({key::OUT_OF_SERVICE: "fast/kn-2", key::ACKNOWLEDGE_UNVERIFIED: id(2)});
        assert_eq!(patch(&plain(), &plan)["metadata"]["annotations"], annotations);
        assert!(plan.warnings.iter().any(|w| w.contains("keep all data on the disk")), "{:?}", plan.warnings);
        let held = site(&annotations, &json!({}));
        let both = json!({key::OUT_OF_SERVICE: null, key::ACKNOWLEDGE_UNVERIFIED: null});
        assert_eq!(patch(&held, &release(&held).unwrap())["metadata"]["annotations"], both);
        // An acknowledgement left by plain kubectl would block the next verified hold.
        let left = site(&json!({key::ACKNOWLEDGE_UNVERIFIED: id(2)}), &json!({}));
        let next = patch(&left, &hold(&left, "kn-2").unwrap());
        assert_eq!(
            next["metadata"]["annotations"],
            json!({key::OUT_OF_SERVICE: "fast/kn-2", key::ACKNOWLEDGE_UNVERIFIED: null})
        );
    }

    #[test]
    fn what_admission_would_refuse_is_not_sent() {
        let held = site(&json!({key::OUT_OF_SERVICE: "fast/kn-1"}), &json!({}));
        let failure = replace(&held, "kn-3").unwrap_err();
        assert!(failure.what.starts_with("refused by V2"), "{}", failure.what);
        assert_eq!(failure.kind, crate::site_requests::ErrorKind::Refused);
        assert!(hold(&held, "kn-2").unwrap_err().what.starts_with("refused by V6"));
    }

    /// Admission rejects a hold while the last replacement request is set, so the plugin must remove it.
    #[test]
    fn a_hold_removes_the_request_of_a_completed_replacement_and_no_other() {
        let after = |phase: &str, old: u8| {
            site(
                &json!({key::REPLACE_IDENTITY: format!("fast/kn-3/{}", id(3))}),
                &json!({"nodeLocalService": {
                    "pool": "fast", "kubernetesNode": "kn-3", "operation": "ReplaceIdentity", "phase": phase,
                    "replacement": {"oldNodeId": id(old), "newNodeId": id(7), "baseLayoutVersion": 1},
                }}),
            )
        };
        let done = after("Completed", 3);
        let plan = hold(&done, "kn-1").unwrap();
        assert_eq!(
            patch(&done, &plan)["metadata"]["annotations"],
            json!({key::OUT_OF_SERVICE: "fast/kn-1", key::REPLACE_IDENTITY: null})
        );
        assert!(
            plan.warnings.iter().any(|w| w.contains("applying it again is accepted")),
            "{:?}",
            plan.warnings
        );
        let request = format!("fast/kn-3/{}", id(3));
        let held = site(
            &json!({key::OUT_OF_SERVICE: "fast/kn-1"}),
            &json!({"spentRequests": {"completedReplacement": request},
                "nodeLocalService": crate::testing::fixtures::objects::service("kn-1", "OutOfService", "OutOfService")}),
        );
        let again = Change::one(key::REPLACE_IDENTITY, Some(request));
        super::plan(&held, again, String::new(), String::new()).unwrap();
        assert!(hold(&after("Waiting", 3), "kn-1").unwrap_err().what.starts_with("refused by V2"));
        assert!(hold(&after("Completed", 2), "kn-1").unwrap_err().what.starts_with("refused by V2"));
    }

    #[test]
    fn a_hold_that_came_with_the_manifest_is_not_asked_for_in_vain() {
        let with_request = site(
            &json!({key::OUT_OF_SERVICE: "fast/kn-1"}),
            &json!({"spentRequests": {"outOfService": "fast/kn-1"}}),
        );
        let refused = hold(&with_request, "kn-1").unwrap_err();
        assert!(
            refused.kind == crate::site_requests::ErrorKind::Refused
                && refused.what.contains("remove the annotation"),
            "{}",
            refused.what
        );
        assert!(hold(&with_request, "kn-2").is_ok());
    }

    #[test]
    fn a_release_removes_the_annotation_and_needs_one() {
        let held = site(&json!({key::OUT_OF_SERVICE: "fast/kn-1", "other": "stays"}), &json!({}));
        let plan = release(&held).unwrap();
        assert_eq!(
            patch(&held, &plan),
            json!({"metadata": {"resourceVersion": "7", "annotations": {key::OUT_OF_SERVICE: null}}})
        );
        assert_eq!(release(&plain()).unwrap_err().kind, crate::site_requests::ErrorKind::Nothing);
    }

    #[test]
    fn every_proof_gets_a_token_of_its_own() {
        let at = |text: &str| verify(&plain(), false, text.parse().unwrap()).unwrap().value.unwrap();
        assert_ne!(at("2026-01-02T03:04:05.001Z"), at("2026-01-02T03:04:05.002Z"));
    }

    #[test]
    fn a_proof_that_runs_is_begun_again_only_when_that_is_asked_for() {
        let running = json!({"redundancy": {"verification": {"phase": "ScanningBlocks"}}});
        let running = site(&json!({}), &running);
        let now = "2026-01-02T03:04:05Z".parse().unwrap();
        let refused = verify(&running, false, now).unwrap_err();
        assert!(
            refused.kind == crate::site_requests::ErrorKind::Nothing && refused.what.contains("--again"),
            "{}",
            refused.what
        );
        assert!(verify(&running, true, now).is_ok());
    }
}
