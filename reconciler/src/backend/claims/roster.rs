//! Describes the members on claims in the form that every backend shares, and explains why one has no process.

use std::collections::BTreeMap;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::tag;
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::storage::claims::Volumes;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt as _;

use super::{released, separation, switch, users, volumes, workloads};
use crate::observe::{KubernetesView, Role};
use crate::site::desired::model::{OnClaims, Site};
use crate::site::members::member::Place;
use crate::site::members::member::{self, Member, Process, Profile, Recorded, Roster};
use crate::site::members::record::Record;
use crate::site::members::startup::{self, NotRunning, waits};
use crate::site::members::{identity, moved_in};
use crate::site::problem::Problem;
use crate::site::recovery;
use crate::site::recovery::Lineage;
use crate::site::{Input, pods};

pub(super) const PROFILE: Profile = Profile {
    // `Manual` only means that the GarageNodes are written by hand.
    has_manual_roles: false,
    has_recovery_pin: false,
    capacity_owner: "its",
    lower_capacity: ", in the default group with spec.storage.capacityReservePercent",
    new_data_disk: "'A data claim was replaced manually' in the manual",
    replaced_identity: |name, id| {
        format!(
            "{name} runs with an identity ({}) whose role went to another member while it was down. It gets no role, because \
             its volumes have no record of what was deleted since. To add it as a new member, give it new claims",
            id.short()
        )
    },
    if_lost: Some(|name| format!("if its volumes are permanently gone, hold {name} and give it new claims")),
};

/// The key in [`KubernetesView::refused_pods`] for a StatefulSet.
pub(crate) fn refusal_key(name: &str) -> String {
    format!("StatefulSet/{name}")
}

/// Adds the members on claims to those of the pools.
pub(crate) fn add<'a>(
    roster: &mut Roster<'a>,
    site: &'a Site,
    input: &Input<'a>,
    records: &'a BTreeMap<MemberName, Record>,
    now: Timestamp,
    problems: &mut Vec<Problem>,
) {
    let view = &input.observation.kubernetes;
    let live = view.pods.iter().map(AsRef::as_ref).filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let own_pod = |pod: &'a Pod| pods::garage_node(pod).filter(|name| pod.name_any() == format!("{name}-0"));
    let by_member: BTreeMap<&str, &Pod> = live.filter_map(|pod| Some((own_pod(pod)?, pod))).collect();
    for spec in &site.claims {
        let Some(record) = records.get(&spec.member_name).filter(|record| !record.is_deleted()) else {
            continue;
        };
        let mut member = describe(site, spec, input, record, by_member.get(spec.name()).copied());
        match member::recorded(&spec.member_name, &known(site, spec, &member, input), input) {
            Recorded::Agreed(recorded) => member.recorded = recorded,
            Recorded::Moving(id) => {
                (member.replacing, member.skipped, member.recorded) = (!member.skipped, true, Some(id));
            }
            Recorded::Differing(problem) => {
                roster.stopped = true;
                problems.push(problem);
            }
        }
        note_identity_node(&mut member, view);
        lacks(&mut member, spec, view, now);
        roster.add(member, problems);
    }
    problems.extend(without_garage_node(site, roster, input, records));
}

fn describe<'a>(
    site: &Site,
    spec: &'a OnClaims,
    input: &Input<'a>,
    record: &'a Record,
    pod: Option<&'a Pod>,
) -> Member<'a> {
    let view = &input.observation.kubernetes;
    let set = stateful_set(view, spec);
    let node = pod.and_then(pods::node_name).or_else(|| record.last_node());
    let node = node.and_then(|name| view.nodes.get(name)).map(AsRef::as_ref);
    Member {
        name: spec.member_name.clone(),
        profile: &PROFILE,
        record: Some(record),
        node,
        pod,
        is_current: set.zip(pod).is_some_and(|(set, pod)| pods::is_current(set, pod)),
        process: pod.and_then(|pod| Process::read(site, pod, input)),
        recorded: None,
        has_workload: set.is_some(),
        inactive: set
            .is_none_or(|set| switch::replicas(set) == 0)
            .then(|| format!("the StatefulSet of {} is missing or scaled to 0", spec.member_name)),
        lacks: None,
        wake_after: None,
        role: role(site, spec, node),
        capacity: spec.capacity.unwrap_or(0),
        public_address: spec.public_address.clone(),
        advertised_address: spec.advertised_address.clone(),
        image: &spec.image,
        withheld_image: spec.withheld_image.as_deref(),
        mounts: spec.mounts(),
        place: Place {
            kubernetes_node: pod.and_then(pods::ran_on).map(str::to_owned),
            identity_node: None,
            bound_volumes: volumes::bound(view, record),
            ran_as_default_user: pod.and_then(super::defaults::ran_as_default_user),
        },
        obstacle: None,
        skipped: record.is_suspended() || record.external_operation().is_some(),
        held: input.held == Some(&spec.member_name),
        replacing: false,
    }
}

/// N157: records where the member's identity has run. Until it runs, that is the Node which earlier releases recorded.
fn note_identity_node(member: &mut Member<'_>, view: &KubernetesView) {
    let record = member.record.and_then(|record| view.garage_nodes.as_ref()?.get(&record.name));
    let running = member.identity().and(member.pod).and_then(pods::ran_on);
    let node = running.or_else(|| record?.identity_node());
    member.place.identity_node = node.map(str::to_owned);
}

fn stateful_set<'a>(view: &'a KubernetesView, spec: &OnClaims) -> Option<&'a StatefulSet> {
    let set = view.stateful_sets.get(spec.name())?;
    (set.metadata.deletion_timestamp.is_none() && !workloads::is_anothers(set, spec)).then_some(set)
}

fn role(site: &Site, spec: &OnClaims, node: Option<&Node>) -> Result<Role, String> {
    let capacity = spec.capacity.filter(|bytes| *bytes >= 1024).ok_or_else(|| {
        format!(
            "GarageNode {} has no capacity of at least 1Ki, which Garage requires: set spec.capacity",
            spec.member_name
        )
    })?;
    let zone = identity::zone_of(&spec.zone, spec.zone_from.as_deref(), node).ok_or_else(|| match node {
        Some(node) => identity::lacks_zone(&node.name_any(), spec.zone_from.as_deref()),
        None => format!("{} has no Node to take its zone from", spec.member_name),
    })?;
    let tags = site.id.claim_role_tags(&spec.tags, spec.public_address.as_deref());
    Ok(Role { zone, capacity: Some(capacity), tags })
}

/// Everything that says which identity the member has (N69). The role of a generated member has the name of its Pod as a tag, and
/// the ledger names the others.
fn known(
    site: &Site,
    spec: &OnClaims,
    member: &Member<'_>,
    input: &Input<'_>,
) -> Vec<(&'static str, NodeId)> {
    let declared = member.record.and_then(Record::declared_id);
    let reported = member.process.as_ref().and_then(|process| process.id);
    let is_here = |id: &NodeId| !identity::is_elsewhere(*id, reported, input);
    let observed = member
        .record
        .filter(|record| record.in_layout())
        .and_then(|record| record.node_id().filter(|id| record.was_observed() || is_here(id)));
    let moved_in = moved_in::expected(&input.observation.kubernetes, spec.name());
    let records =
        [("spec.nodeId", declared), ("status.nodeId", observed), ("the annotation moved-in", moved_in)];
    let mut all: Vec<_> = records.into_iter().filter_map(|(what, id)| Some((what, id?))).collect();
    if all.is_empty() {
        let zone = member.role.as_ref().ok().map(|role| role.zone.as_str());
        let in_ledger = || {
            let core = input.observation.garage.core.as_ref().ok()?;
            Lineage::read(&site.id, input).identity_of(&spec.member_name, core)
        };
        let inferred =
            recovery::by_tags(site, input, zone, &[format!("{}-0", spec.name())]).or_else(in_ledger);
        all.extend(inferred.filter(is_here).map(|id| ("layout role", id)));
    }
    all
}

/// Roles of this site on claims that have no GarageNode, such as that of a hand-written one that was deleted.
fn without_garage_node(
    site: &Site,
    roster: &Roster<'_>,
    input: &Input<'_>,
    records: &BTreeMap<MemberName, Record>,
) -> Vec<Problem> {
    let Ok(core) = &input.observation.garage.core else { return Vec::new() };
    let mut nodes = input.observation.kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    if site.claims.is_empty()
        || roster.all.values().any(|member| member.replacing)
        || nodes.any(|node| node.member().is_none())
    {
        return Vec::new();
    }
    let is_claimed = |id: NodeId| {
        roster.all.values().any(|member| member.recorded.or(member.identity()) == Some(id))
            || records.values().any(|record| record.is_deleted() && record.node_id() == Some(id))
    };
    // F7: a node that runs elsewhere belongs to another site, whatever its tags say.
    let is_remote = |id: NodeId| {
        site.is_federated && crate::observe::evaluate::is_up(core, id)
            || input.observation.garage.other_sites.nodes.contains(&id)
    };
    let unclaimed: Vec<(&NodeId, &Role)> =
        core.layout.roles.iter().filter(|(id, _)| !is_claimed(**id) && !is_remote(**id)).collect();
    if unclaimed.is_empty() {
        return Vec::new();
    }
    let lineage = Lineage::read(&site.id, input);
    let is_on_claims = |role: &Role| {
        role.is_storage()
            && lineage.has(role)
            && !role.tags.iter().any(|have| have.starts_with(tag::NODE_LOCAL_POOL))
    };
    let lacks_role = |member: &&Member<'_>| {
        member.name.garage_node().is_some()
            && member.recorded.is_none()
            && member.identity().is_none_or(|id| !core.layout.roles.contains_key(&id))
    };
    let candidate = roster.all.values().find(lacks_role);
    let report = |(id, _): (&NodeId, _)| {
        let Some(Member { name: member_name, .. }) = candidate else {
            let message = format!(
                "storage node {} has a role but no GarageNode. Create its GarageNode again with spec.nodeId {id}, so that it starts on \
                 its old claims",
                id.short()
            );
            return Problem::new(PoolsReason::RemovalNotManaged, message);
        };
        waits(format!(
            "storage node {} has a role, but nothing shows which member had it. If that was {member_name} and its volumes are lost, run \
             `kubectl patch garagenode -n {} {member_name} --type=merge -p '{{\"spec\":{{\"nodeId\":\"{id}\"}}}}'`, then replace the member",
            id.short(),
            site.id.namespace,
        ))
    };
    unclaimed.into_iter().filter(|(_, role)| is_on_claims(role)).map(report).collect()
}

/// Records what the member lacks until its process runs and has reported its identity.
fn lacks(member: &mut Member<'_>, spec: &OnClaims, view: &KubernetesView, now: Timestamp) {
    let member_name = &spec.member_name;
    let cordoned = member.node_name().filter(|_| member.is_cordoned()).map(str::to_owned);
    let in_use = users::of(view, spec.name()).filter(|_| member.inactive.is_some()).cloned();
    let is_in_old_pod = in_use.is_some();
    let mut after_grace = |since: Option<Timestamp>, before: Problem, after: Problem| {
        member.wake_after = startup::grace_left(since, now);
        if member.wake_after.is_some() { before } else { after }
    };
    let unavailable = |why: String| {
        Problem::new(PoolsReason::VolumeUnavailable, format!("{member_name} cannot start: {why}"))
    };
    member.lacks = match (member.pod, &member.process) {
        _ if member.held => {
            let ended = view
                .cluster
                .service()
                .is_some_and(|maintenance| maintenance.phase == ServicePhase::OutOfService);
            Some(startup::held(member_name, ended))
        }
        (Some(pod), Some(process)) => startup::unidentified(member_name, pod, process),
        (None, _) => Some(
            match (
                view.refused_pods.get(&refusal_key(spec.name())),
                in_use.or_else(|| unusable_claim(spec, view)),
            ) {
                (Some(why), _) => {
                    let next = if why.contains("exceeded quota") {
                        "; raise the quota, or lower the resources"
                    } else {
                        ""
                    };
                    Problem::new(
                        PoolsReason::PodRefused,
                        format!("{member_name} has no Pod: the API server rejects it: {why}{next}"),
                    )
                }
                (None, Some(why)) if moved_in::expected(view, spec.name()).is_some() => {
                    let reason =
                        if is_in_old_pod { PoolsReason::MovingIn } else { PoolsReason::WaitingForMembers };
                    Problem::new(reason, format!("{member_name} has not moved in yet: {why}"))
                }
                (None, Some(why)) => unavailable(why),
                (None, None) if member.has_workload => waits(format!("{member_name} has no Pod yet")),
                (None, None) => waits(format!("{member_name} waits for its StatefulSet")),
            },
        ),
        (Some(pod), None) => Some(match pods::node_name(pod) {
            None => {
                let mut says = startup::scheduler_says(pod);
                // A member that has a Node waits for that one, as during a drain.
                let is_kept_apart =
                    pod.spec.as_ref().is_some_and(separation::is_required) && says.contains("affinity");
                if is_kept_apart && cordoned.is_none() {
                    says = format!("{says}. {}", separation::NEEDS_A_NODE);
                }
                // A claim that waits for its first Pod cannot bind while the Node of the member's other volumes is cordoned.
                let next = cordoned.as_ref().map_or_else(String::new, |node| {
                    format!(". Its Node is cordoned: unless the member is meant to move, run `kubectl uncordon {node}`")
                });
                let unscheduled =
                    waits(format!("Pod {} of {member_name} is not scheduled{says}{next}", pod.name_any()));
                let is_tied = cordoned.is_some() && claims(spec, view).any(volumes::is_bound);
                let pending = || pending_claim(spec, view, &says).filter(|_| !is_tied);
                let released = claims(spec, view)
                    .find_map(|claim| view.refused_pods.get(&released::key(&claim.name_any())));
                match (released, unusable_claim(spec, view).or_else(pending)) {
                    (Some(advice), _) => Problem::new(PoolsReason::VolumeUnavailable, advice.clone()),
                    (None, Some(why)) => {
                        after_grace(pod.creation_timestamp().map(|at| at.0), unscheduled, unavailable(why))
                    }
                    (None, None) => unscheduled,
                }
            }
            Some(node) => match startup::not_running(member_name, &PROFILE, node, pod) {
                NotRunning::Known(problem) => problem,
                NotRunning::Mounting { problem, since } => {
                    let hint = format!(
                        "{}; if that lasts, its events show which volume is not mounted",
                        problem.message
                    );
                    after_grace(since, problem, waits(hint))
                }
            },
        }),
    };
}

fn claims<'a>(
    spec: &'a OnClaims,
    view: &'a KubernetesView,
) -> impl Iterator<Item = &'a k8s_openapi::api::core::v1::PersistentVolumeClaim> {
    let names = spec.volumes.iter().flat_map(Volumes::all).map(|volume| volume.claim_name(spec.name()));
    names.filter_map(|name| view.claims.get(&name)).map(AsRef::as_ref)
}

/// A claim that no Pod can use, whatever happens next.
fn unusable_claim(spec: &OnClaims, view: &KubernetesView) -> Option<String> {
    claims(spec, view).find_map(|claim| {
        let name = claim.name_any();
        if claim.metadata.deletion_timestamp.is_some() {
            let finalizers = claim.finalizers().join(", ");
            return Some(format!(
                "claim {name} is being deleted, and waits for its finalizers ({finalizers})"
            ));
        }
        let is_lost = claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Lost"));
        is_lost.then(|| {
            let volume = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref()).unwrap_or_default();
            format!(
                "claim {name} is Lost. If volume {volume} still exists, follow 'A claim was deleted by mistake' in the manual. \
                 Otherwise, {}",
                Remedies::of(&view.cluster).advise(Remedy::Rescue, "hold the member with --unverified and replace its claims")
            )
        })
    })
}

/// A claim without a volume. `scheduler_says` often has the cause.
fn pending_claim(spec: &OnClaims, view: &KubernetesView, scheduler_says: &str) -> Option<String> {
    let claim = claims(spec, view).find(|claim| !volumes::is_bound(claim))?;
    let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_deref());
    let class =
        class.map_or_else(|| "it has no StorageClass".to_owned(), |class| format!("StorageClass {class}"));
    let size = volumes::requested(claim).unwrap_or("any size");
    Some(format!(
        "claim {name} has no volume ({class}, {size}), and its Pod is not scheduled{scheduler_says}. Run `kubectl describe pvc -n {} {name}`, \
         then add a volume, uncordon the Node that has one, or correct the size or storageClassName",
        claim.namespace().unwrap_or_default(),
        name = claim.name_any(),
    ))
}
