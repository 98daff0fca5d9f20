//! Puts the planners' answers into the one status write.

use holdfast_crds::operations::gateways::State;
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::reports::conditions::{
    Condition, ConditionType, ContentReason, DisruptionReason, FederationReason, FullyReplicatedReason,
    GatewayReason, OF_THE_FULL_OPERATOR, OutOfServiceReason, PoolsReason, ReadyReason, RebuildReason,
    ReplaceDiskReason,
};
use holdfast_crds::resources::spec::CatchUp;
use serde_json::Value;

use super::disk::DiskPlan;
use super::gateways::GatewayPlan;
use super::last_edit::{self, LastEdit};
use super::{Input, Plans};
use crate::node_names::Places;
use crate::operations::maintenance::hold::HOW_TO_RELEASE;
use crate::operations::{conflicts, federation};
use crate::site::report::status::ClusterPart;
use crate::site::report::unsupported;
use crate::status::Parts;

/// The conditions of garage-operator whose subjects `FederationReady` has taken over.
const SUPERSEDED: [&str; 2] = ["RemoteClustersHealthy", "PublicEndpointReady"];

pub(super) fn of_plans(input: &Input<'_>, plans: &Plans, places: &Places) -> Result<Parts, String> {
    let mut parts = Parts::default();
    parts.pools(&plans.site);
    if parts.pool.is_some() {
        parts.removed_conditions.extend(SUPERSEDED.map(str::to_owned));
    }
    records(plans, &mut parts)?;
    conditions(input, plans, &mut parts);
    // If another operator manages the members, it owns the condition, and what this operator wrote is removed.
    if plans.rollout.is_some() || !input.stored["status"]["memberRollout"].is_null() {
        parts.remember("memberRollout", plans.rollout.as_ref().map(|it| &it.record))?;
        parts.set_or_remove(
            ConditionType::StorageRolloutReady,
            plans.rollout.as_ref().map(|it| it.condition.clone()),
        );
    }
    if plans.rollout.is_some() {
        parts.remember(last_edit::FIELD, Some(&LastEdit::of(input.stored, input.cluster()).stored()))?;
    }
    gateways(input, plans.gateways.as_ref(), &mut parts)?;
    ready_without_a_plan(input, plans, &mut parts);
    parts.recover(&plans.site.recovered, &input.stored["status"]);
    if input.guards.still_pruned(input.now).is_some() {
        parts.records.clear();
    }
    parts.name_places(places);
    // Beside another operator, which runs the spec, nothing is reported. Without the GarageNodes the condition stays as it is.
    if let Some(nodes) = &input.view().garage_nodes {
        let (nodes, is_dormant) = (nodes.values().map(AsRef::as_ref), federation::are_dormant(input.view()));
        let condition =
            input.settings.manage.then(|| unsupported::condition(input.stored, is_dormant, nodes));
        parts.set_or_remove(ConditionType::UnsupportedFields, condition.flatten());
    }
    if input.guards.still_pruned(input.now).is_none() {
        operation(input, &mut parts);
    }
    Ok(parts)
}

/// N164: `Ready` of a site for which no member was planned, such as one with an invalid spec.
fn ready_without_a_plan(input: &Input<'_>, plans: &Plans, parts: &mut Parts) {
    let (cluster, view) = (input.cluster(), input.view());
    let is_observed = view.unread.is_none() && view.garage_nodes.is_some();
    if parts.pool.is_some() || !input.settings.manage || cluster.spec.connect_to.is_some() || !is_observed {
        return;
    }
    let was_planned = cluster.status.as_ref().is_some_and(|it| it.phase.is_some());
    let why = match &plans.site.condition {
        // Neither says anything about members that run.
        Some(it) if was_planned && matches!(it.reason, PoolsReason::Suspended | PoolsReason::NotObserved) => {
            return;
        }
        Some(it) => it.message.clone(),
        None => "the site has no member; set spec.storage.replicas, or add a pool or GarageNodes".to_owned(),
    };
    parts.set(ConditionType::Ready, Condition::no(ReadyReason::NodeLocalPoolsNotReady, why));
    // A site that runs keeps the last generation that was applied, because its rollouts compare theirs with it.
    if !was_planned {
        parts.records.insert("observedGeneration", cluster.metadata.generation.map(Value::from));
    }
}

/// `status.operation`, which only `kubectl get` reads: a column cannot derive it from the records.
fn operation(input: &Input<'_>, parts: &mut Parts) {
    let Some(next) = parts.applied_to(input.cluster(), &input.stored["status"], input.now) else { return };
    let open = conflicts::activities(&next, input.view());
    let mut words: Vec<&str> =
        open.iter().filter(|it| it.parent.is_none()).map(|it| it.kind.word()).collect();
    words.sort_unstable();
    words.dedup();
    parts.records.insert("operation", (!words.is_empty()).then(|| words.join(",").into()));
}

fn records(plans: &Plans, parts: &mut Parts) -> Result<(), String> {
    parts.remember("redundancy", plans.proof.redundancy.as_ref())?;
    parts.remember("memberHealth", Some(&plans.scrubs.health).filter(|it| !it.is_empty()))?;
    parts.remember("contentProof", plans.scrubs.step.record.as_ref())?;
    parts.remember("rpcSecretChange", plans.rpc_secret.record.as_ref())?;
    parts.remember("factorChange", plans.factor.record.as_ref())?;
    parts.remember("memberRemoval", plans.removal.record.as_ref())?;
    parts.remember("blockTransit", plans.transit.as_ref())?;
    parts.remember("disruption", plans.catch_up.as_ref().and_then(|it| it.record.as_ref()))?;
    parts.remember(CatchUp::FIELD, plans.evidence.as_ref().map(|it| &it.record))?;
    parts.remember("federation", plans.federation.as_ref().map(|it| &it.record))?;
    if plans.is_evaluated {
        parts.remember("nodeLocalService", plans.maintenance.service.as_ref())?;
        parts.remember("spentRequests", Some(&plans.maintenance.spent).filter(|it| !it.is_empty()))?;
    }
    plans.rebuild.as_ref().map_or(Ok(()), |it| parts.remember("memberRebuild", it.record.as_ref()))
}

fn conditions(input: &Input<'_>, plans: &Plans, parts: &mut Parts) {
    let pruned = input.guards.still_pruned(input.now);
    let unstored = pruned.as_ref().map(|_| {
        let why =
            "the API server does not store the status fields of the proof; install the CRDs of this release";
        Condition::unknown(FullyReplicatedReason::NotVerified, why.to_owned())
    });
    let old_token = (plans.rollout.as_ref().and_then(|it| it.old_token.clone()))
        .or_else(|| plans.gateways.as_ref()?.step.old_token.clone());
    let federation = plans.federation.as_ref();
    parts.set_or_remove(ConditionType::StatusPruned, pruned);
    parts.set_or_remove(ConditionType::AnotherController, input.guards.contested(input.now));
    parts.set_or_remove(ConditionType::FullyReplicated, unstored.or_else(|| plans.proof.condition.clone()));
    parts.set_or_remove(ConditionType::ContentVerified, plans.scrubs.condition.clone());
    parts.set_or_remove(ConditionType::RpcSecretChanged, plans.rpc_secret.condition.clone());
    parts.set_or_remove(ConditionType::ReplicationFactorRaised, plans.factor.condition.clone());
    parts.set_or_remove(ConditionType::MemberRemoved, plans.removal.condition.clone());
    parts.set_or_remove(ConditionType::DisruptionAllowed, plans.verdicts.machine.clone());
    parts.set_or_remove(ConditionType::OldTokenAccepted, old_token);
    parts.set_or_remove(ConditionType::FederationReady, federation.map(|it| it.ready.clone()));
    parts.set_or_remove(ConditionType::FederationVerified, federation.map(|it| it.verified.clone()));
    for (kind, condition) in plans.maintenance.conditions().into_iter().filter(|_| plans.is_evaluated) {
        parts.set_or_remove(kind, condition.cloned());
    }
    if let Some(rebuild) = &plans.rebuild {
        parts.set_or_remove(ConditionType::MembersRebuilt, rebuild.condition.clone());
    }
}

pub(super) fn gateways(
    input: &Input<'_>,
    plan: Option<&GatewayPlan>,
    parts: &mut Parts,
) -> Result<(), String> {
    let Some(GatewayPlan { step, are_run, .. }) = plan else {
        let mut unknown = unwatched(&input.stored["status"], input.view().why_unread()).conditions;
        parts.conditions.extend(unknown.remove_entry(ConditionType::GatewaysReady.as_str()));
        return Ok(());
    };
    parts.remember("gateways", step.record.as_ref())?;
    parts.set_or_remove(ConditionType::GatewaysReady, step.condition.clone());
    if !are_run {
        return Ok(());
    }
    let nodes = step.record.as_ref().map(|it| &it.nodes);
    parts.records.insert("gatewayReplicas", nodes.map(|it| it.len().into()));
    parts.records.insert(
        "gatewayReadyReplicas",
        nodes.map(|it| it.iter().filter(|it| it.state == State::Serving).count().into()),
    );
    parts.records.insert("pendingGatewayTombstones", None);
    if let Some(fields) = step.edge.clone() {
        parts.pool = Some(ClusterPart { fields, ..ClusterPart::default() });
        parts.removed_conditions.extend(OF_THE_FULL_OPERATOR.map(str::to_owned));
        let ready = if step.condition.as_ref().is_some_and(Condition::is_true) {
            Condition::yes(ReadyReason::ClusterReady, "every gateway gets clients".to_owned())
        } else {
            let why = step.condition.as_ref().map_or("no gateway runs", |it| &it.message);
            Condition::no(ReadyReason::NotAllReplicasReady, why.to_owned())
        };
        parts.set(ConditionType::Ready, ready);
    } else if input.cluster().spec.has_remote_storage() && !is_reported_handle(input) {
        // What remains is a handle.
        parts.removed_conditions.push(ConditionType::Ready.as_str().to_owned());
    }
    Ok(())
}

/// Whether the controller of buckets and keys writes `Ready`.
fn is_reported_handle(input: &Input<'_>) -> bool {
    input
        .cluster()
        .status
        .as_ref()
        .is_some_and(|it| it.condition(ConditionType::ManagementHandleReady.as_str()).is_some())
}

/// Adds the disk replacement, which is decided from the rest of the status. The conditions of its hold and its rebuild point to it.
pub(super) fn with_disk(mut parts: Parts, disk: &DiskPlan) -> Parts {
    use ReplaceDiskReason::{Cancelled, Completed, Replacing, Spent};
    if let Some(kept) = &disk.kept_volumes {
        parts.records.insert("keptVolumes", Some(serde_json::json!(kept)));
    }
    if let Some(hold) = parts.conditions.get_mut(ConditionType::NodeLocalOutOfService.as_str()) {
        match disk.step {
            Some(Step::SetAside | Step::NewDisks) => {
                hold.message = hold.message.replace(HOW_TO_RELEASE, "");
                hold.message += ". However, its disks are being replaced: do not remove the annotation, and follow DiskReplaced instead";
            }
            Some(Step::Cancel) if hold.is_true() || hold.reason == OutOfServiceReason::NotProven.as_str() => {
                "the member is stopped, and returns on its old disks, because its replacement is being cancelled. Do not wipe them or \
                 remove the annotation, and follow DiskReplaced instead".clone_into(&mut hold.message);
            }
            _ => {}
        }
    }
    if !disk.is_known {
        return parts;
    }
    parts.set_or_remove(ConditionType::DiskReplaced, disk.condition.clone());
    if let Some(rebuild) = parts.conditions.get_mut(ConditionType::MembersRebuilt.as_str())
        && let Some(turn) = &disk.condition
        && !matches!(turn.reason, Replacing | Completed | Cancelled | Spent)
        && rebuild.reason == RebuildReason::Rebuilding.as_str()
    {
        *rebuild = Condition::no(
            RebuildReason::Blocked.as_str(),
            format!("{}, but {}", rebuild.message, turn.message),
        );
    }
    parts
}

/// H12: the status of a cluster that is no longer observed, whose conditions may be out of date.
pub(crate) fn unwatched(status: &Value, why: &str) -> Parts {
    let mut parts = Parts::default();
    let is_present = |kind: ConditionType| {
        status["conditions"].as_array().into_iter().flatten().any(|c| c["type"] == kind.as_str())
    };
    let mut unknown = |kind: ConditionType, reason: &'static str, message: String| {
        if is_present(kind) {
            parts.set(kind, Condition::unknown(reason, message));
        }
    };
    unknown(
        ConditionType::FullyReplicated,
        FullyReplicatedReason::NotObserved.as_str(),
        format!("redundancy cannot be observed: {why}"),
    );
    unknown(
        ConditionType::DisruptionAllowed,
        DisruptionReason::NotObserved.as_str(),
        format!("do not take a node down, because the state of the site is unknown: {why}"),
    );
    unknown(
        ConditionType::ContentVerified,
        ContentReason::NotObserved.as_str(),
        format!("the content cannot be observed: {why}"),
    );
    for kind in [ConditionType::FederationReady, ConditionType::FederationVerified] {
        unknown(
            kind,
            FederationReason::NotObserved.as_str(),
            format!("the federation cannot be observed: {why}"),
        );
    }
    unknown(
        ConditionType::GatewaysReady,
        GatewayReason::StorageNotObserved.as_str(),
        format!("the gateways cannot be observed: {why}"),
    );
    let service = &status["nodeLocalService"];
    let member = match (service["pool"].as_str(), service["kubernetesNode"].as_str()) {
        (Some(pool), Some(node)) => format!("{pool}/{node}"),
        _ => "the member".to_owned(),
    };
    unknown(
        ConditionType::NodeLocalOutOfService,
        OutOfServiceReason::NotObserved.as_str(),
        format!("do not touch the disk of {member}, because its state is unknown: {why}"),
    );
    parts
}
