//! Renders the status from the planners' answers. The messages of its conditions are output only.

use holdfast_crds::operations::gateways::State;
use holdfast_crds::operations::operation::Activity;
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::reports::conditions::{
    Condition, ConditionType, ContentReason, DisksReason, DisruptionReason, FederationReason,
    FullyReplicatedReason, GatewayReason, OF_THE_FULL_OPERATOR, OutOfServiceReason, PoolsReason, ReadyReason,
    RebuildReason, ReplaceDiskReason,
};
use holdfast_crds::reports::details::{Details, FailedDisk};

use serde_json::Value;

use super::disk::DiskPlan;
use super::gateways::GatewayPlan;
use super::last_edit::LastEdit;
use super::{Input, Plans};
use crate::node_names::Places;
use crate::operations::federation;
use crate::site::report::{disks, unsupported};
use crate::status::NextStatus;

/// The conditions of garage-operator whose subjects `FederationReady` has taken over.
const SUPERSEDED: [&str; 2] = ["RemoteClustersHealthy", "PublicEndpointReady"];

/// `disk` is `None` for the status from which the disk replacement is decided.
pub(super) fn render(
    input: &Input<'_>,
    plans: &Plans,
    disk: Option<&DiskPlan>,
    places: &Places,
) -> NextStatus {
    let mut next = NextStatus::of_members(input.cluster(), &plans.site);
    if plans.site.status.is_some() {
        next.removed_conditions.extend(SUPERSEDED);
    }
    edge(plans.gateways.as_ref(), &mut next);
    let without_records = input.guards.still_pruned(input.now).map(|_| next.fields.clone());
    records(input, plans, &mut next);
    conditions(input, plans, disk, &mut next);
    gateways(input, plans.gateways.as_ref(), &mut next);
    ready_without_a_plan(input, plans, &mut next);
    next.recover(&plans.site.recovered);
    let proof_summary = plans.proof.summary.clone().filter(|_| without_records.is_none());
    if let Some(fields) = without_records {
        next.fields = fields;
    }
    for condition in next.conditions.values_mut() {
        condition.message = places.name(&condition.message);
    }
    // Beside another operator, which runs the spec, nothing is reported. Without the GarageNodes the condition stays as it is.
    if let Some(nodes) = &input.view().garage_nodes {
        let (nodes, is_dormant) = (nodes.values().map(AsRef::as_ref), federation::are_dormant(input.view()));
        let condition =
            input.settings.manage.then(|| unsupported::condition(input.stored, is_dormant, nodes));
        next.set_or_remove(ConditionType::UnsupportedFields, condition.flatten());
    }
    if let Some(kept) = disk.and_then(|it| it.kept_volumes.clone()) {
        next.fields.kept_volumes = kept;
    }
    let decided = disk.and_then(|it| it.decided.as_ref());
    if let Some(decided) = decided {
        next.set_or_remove(ConditionType::DiskReplaced, decided.condition.clone());
    }
    next.fields.details = Some(Details {
        warnings: plans.site.details.warnings.iter().map(|it| places.name(it)).collect(),
        failed_disks: failed_disks(input).to_vec(),
        full_disks: disks::full(input.observation),
        proof_summary: proof_summary.map(|it| places.name(&it)),
        disk_replacement: decided.map_or(input.cluster().disk_progress(), |it| it.progress.as_ref()).cloned(),
        ..plans.site.details.clone()
    });
    next
}

/// Without the Pods, the findings stay as they are.
pub(super) fn failed_disks<'a>(input: &Input<'a>) -> &'a [FailedDisk] {
    if input.view().unread.is_some() {
        input.cluster().failed_disks()
    } else {
        &input.observation.garage.disks.failed
    }
}

/// N164: `Ready` of a site for which no member was planned, such as one with an invalid spec.
fn ready_without_a_plan(input: &Input<'_>, plans: &Plans, next: &mut NextStatus) {
    let (cluster, view) = (input.cluster(), input.view());
    let is_observed = view.unread.is_none() && view.garage_nodes.is_some();
    if plans.site.status.is_some()
        || !input.settings.manage
        || cluster.spec.connect_to.is_some()
        || !is_observed
    {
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
    next.set(ConditionType::Ready, Condition::no(ReadyReason::NodeLocalPoolsNotReady, why));
    // A site that runs keeps the last generation that was applied, because its rollouts compare theirs with it.
    if !was_planned {
        next.fields.observed_generation = cluster.metadata.generation;
    }
}

/// `status.operation`, which only `kubectl get` reads: a column cannot derive it from the records.
pub(super) fn operation(open: &[Activity]) -> Option<String> {
    let mut words: Vec<&str> =
        open.iter().filter(|it| it.parent.is_none()).map(|it| it.kind.word()).collect();
    words.sort_unstable();
    words.dedup();
    (!words.is_empty()).then(|| words.join(","))
}

fn records(input: &Input<'_>, plans: &Plans, next: &mut NextStatus) {
    let fields = &mut *next.fields;
    fields.running_config.clone_from(&plans.site.running);
    fields.redundancy.clone_from(&plans.proof.redundancy);
    fields.member_health.clone_from(&plans.scrubs.health);
    fields.content_proof.clone_from(&plans.scrubs.step.record);
    fields.rpc_secret_change.clone_from(&plans.rpc_secret.record);
    fields.factor_change.clone_from(&plans.factor.record);
    fields.member_removal.clone_from(&plans.removal.record);
    fields.block_transit.clone_from(&plans.transit);
    fields.disruption = plans.catch_up.as_ref().and_then(|it| it.record.clone());
    fields.catch_up = plans.evidence.as_ref().map(|it| it.record.clone());
    fields.federation = plans.federation.as_ref().map(|it| it.record.clone());
    fields.member_rollout = plans.rollout.as_ref().map(|it| it.record.clone());
    if plans.rollout.is_some() {
        fields.last_edit = Some(LastEdit::of(input.stored, input.cluster()).stored());
    }
    if plans.is_evaluated {
        fields.node_local_service.clone_from(&plans.maintenance.service);
        fields.spent_requests = Some(plans.maintenance.spent.clone()).filter(|it| !it.is_empty());
    }
    if let Some(rebuild) = &plans.rebuild {
        fields.member_rebuild.clone_from(&rebuild.record);
    }
}

fn conditions(input: &Input<'_>, plans: &Plans, disk: Option<&DiskPlan>, next: &mut NextStatus) {
    let pruned = input.guards.still_pruned(input.now);
    let unstored = pruned.as_ref().map(|_| {
        let why =
            "the API server does not store the status fields of the proof; install the CRDs of this release";
        Condition::unknown(FullyReplicatedReason::NotVerified, why.to_owned())
    });
    let old_token = (plans.rollout.as_ref().and_then(|it| it.old_token.clone()))
        .or_else(|| plans.gateways.as_ref()?.step.old_token.clone());
    let federation = plans.federation.as_ref();
    next.set_or_remove(ConditionType::StatusPruned, pruned);
    next.set_or_remove(ConditionType::AnotherController, input.guards.contested(input.now));
    next.set_or_remove(ConditionType::FullyReplicated, unstored.or_else(|| plans.proof.condition.clone()));
    next.set_or_remove(ConditionType::ContentVerified, plans.scrubs.condition.clone());
    next.set_or_remove(ConditionType::RpcSecretChanged, plans.rpc_secret.condition.clone());
    next.set_or_remove(ConditionType::ReplicationFactorRaised, plans.factor.condition.clone());
    next.set_or_remove(ConditionType::MemberRemoved, plans.removal.condition.clone());
    next.set_or_remove(ConditionType::DisruptionAllowed, plans.verdicts.machine.clone());
    if input.view().unread.is_none() {
        next.set_or_remove(ConditionType::DisksHealthy, disks::condition(input.observation));
    } else {
        let mut unknown = unwatched(&input.stored["status"], input.view().why_unread()).conditions;
        next.conditions.extend(unknown.remove_entry(ConditionType::DisksHealthy.as_str()));
    }
    next.set_or_remove(ConditionType::OldTokenAccepted, old_token);
    next.set_or_remove(ConditionType::FederationReady, federation.map(|it| it.ready.clone()));
    next.set_or_remove(ConditionType::FederationVerified, federation.map(|it| it.verified.clone()));
    // If another operator manages the members, it owns the condition, and what this operator wrote is removed.
    if plans.rollout.is_some() || !input.stored["status"]["memberRollout"].is_null() {
        next.set_or_remove(
            ConditionType::StorageRolloutReady,
            plans.rollout.as_ref().map(|it| it.condition.clone()),
        );
    }
    if plans.is_evaluated {
        let hold = plans.maintenance.out_of_service.as_ref().map(|it| hold(it, disk.and_then(|it| it.step)));
        next.set_or_remove(ConditionType::NodeLocalOutOfService, hold);
        next.set_or_remove(
            ConditionType::NodeLocalIdentityReplaced,
            plans.maintenance.identity_replaced.clone(),
        );
    }
    if let Some(plan) = &plans.rebuild {
        let turn = disk.and_then(|it| it.decided.as_ref()?.condition.as_ref());
        next.set_or_remove(
            ConditionType::MembersRebuilt,
            plan.condition.as_ref().map(|it| rebuild(it, turn)),
        );
    }
    if let Some(monitor) = input.monitor {
        next.set_or_remove(ConditionType::MonitoringReady, monitor.condition.clone());
    }
}

/// The state of a hold, with advice that fits the step of the disk replacement that it belongs to.
pub(super) fn hold(state: &Condition, replacement: Option<Step>) -> Condition {
    let is = |reason: OutOfServiceReason| state.reason == reason.as_str();
    let message = match replacement {
        Some(Step::SetAside | Step::NewDisks) => format!(
            "{}. However, its disks are being replaced: do not remove the annotation, and follow DiskReplaced instead",
            state.message
        ),
        Some(Step::Cancel) if state.is_true() || is(OutOfServiceReason::NotProven) => {
            "the member is stopped, and returns on its old disks, because its replacement is being cancelled. Do not wipe them or \
             remove the annotation, and follow DiskReplaced instead".to_owned()
        }
        _ if is(OutOfServiceReason::SafeToService) => format!("{}. Remove the annotation to bring the member back", state.message),
        _ => state.message.clone(),
    };
    Condition { message, ..*state }
}

/// The state of a rebuild, which is blocked while its turn is.
fn rebuild(
    state: &Condition<RebuildReason>,
    turn: Option<&Condition<ReplaceDiskReason>>,
) -> Condition<RebuildReason> {
    use ReplaceDiskReason::{Cancelled, Completed, Replacing, Spent};
    match turn.filter(|it| !matches!(it.reason, Replacing | Completed | Cancelled | Spent)) {
        Some(turn) if state.reason == RebuildReason::Rebuilding => {
            Condition::no(RebuildReason::Blocked, format!("{}, but {}", state.message, turn.message))
        }
        _ => state.clone(),
    }
}

/// On an edge GarageCluster, the gateways take the place of the members. Call it before any other field is set.
pub(super) fn edge(plan: Option<&GatewayPlan>, next: &mut NextStatus) {
    if let Some(fields) = plan.filter(|it| it.are_run).and_then(|it| it.step.edge.clone()) {
        next.fields = fields;
    }
}

pub(super) fn gateways(input: &Input<'_>, plan: Option<&GatewayPlan>, next: &mut NextStatus) {
    let Some(GatewayPlan { step, are_run, .. }) = plan else {
        let mut unknown = unwatched(&input.stored["status"], input.view().why_unread()).conditions;
        next.conditions.extend(unknown.remove_entry(ConditionType::GatewaysReady.as_str()));
        return;
    };
    next.fields.gateways = step.record.clone().map(Box::new);
    next.set_or_remove(ConditionType::GatewaysReady, step.condition.clone());
    if !are_run {
        return;
    }
    let nodes = step.record.as_ref().map(|it| &it.nodes);
    next.fields.gateway_replicas = nodes.and_then(|it| it.len().try_into().ok());
    next.fields.gateway_ready_replicas =
        nodes.and_then(|it| it.iter().filter(|it| it.state == State::Serving).count().try_into().ok());
    next.removed_fields = &["pendingGatewayTombstones"];
    if step.edge.is_some() {
        next.removed_conditions.extend(OF_THE_FULL_OPERATOR);
        let ready = if step.condition.as_ref().is_some_and(Condition::is_true) {
            Condition::yes(ReadyReason::ClusterReady, "every gateway gets clients".to_owned())
        } else {
            let why = step.condition.as_ref().map_or("no gateway runs", |it| &it.message);
            Condition::no(ReadyReason::NotAllReplicasReady, why.to_owned())
        };
        next.set(ConditionType::Ready, ready);
    } else if input.cluster().spec.has_remote_storage()
        && input.cluster().condition(ConditionType::ManagementHandleReady).is_none()
    {
        // What remains is a handle, and the controller of buckets and keys does not report on it yet.
        next.removed_conditions.push(ConditionType::Ready.as_str());
    }
}

/// H12: the status of a cluster that is no longer observed, whose conditions may be out of date.
pub(crate) fn unwatched(status: &Value, why: &str) -> NextStatus {
    let mut next = NextStatus::default();
    let is_present = |kind: ConditionType| {
        status["conditions"].as_array().into_iter().flatten().any(|c| c["type"] == kind.as_str())
    };
    let mut unknown = |kind: ConditionType, reason: &'static str, message: String| {
        if is_present(kind) {
            next.set(kind, Condition::unknown(reason, message));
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
    unknown(
        ConditionType::DisksHealthy,
        DisksReason::NotTested.as_str(),
        format!("the volumes cannot be observed: {why}"),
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
    next
}
