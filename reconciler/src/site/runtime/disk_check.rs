//! What the operator does for the check of the disks: it publishes the list, applies it to a member that started before it, and reports
//! where the check is off.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::ClusterId;
use holdfast_crds::names::annotation::cluster::ALLOW_START;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::start::{self, AUTHORITIES_FILE, LIST_FILE, List, Place};
use holdfast_crds::text::list;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::ResourceExt as _;
use serde_json::json;

use crate::act::{Action, Kind, Object};
use crate::observe::{KubernetesView, Observation};
use crate::site::desired::model::Site;
use crate::site::members::disk_check::report;
use crate::site::members::member::{Member, Roster};
use crate::site::members::moved_in;
use crate::site::problem::Problem;
use crate::site::render::disk_check::{self, AUTHORITIES, list_name};
use crate::site::render::labels;
use crate::site::resources::owners;
use crate::site::{Input, pods, recovery};

/// The list that a new Pod would mount.
fn published(cluster: &ClusterId, view: &KubernetesView) -> Option<List> {
    serde_json::from_str(view.config_maps.get(&list_name(cluster))?.data.as_ref()?.get(LIST_FILE)?).ok()
}

/// Where a new Pod would run.
fn place(cluster: &ClusterId, view: &KubernetesView) -> Place {
    let bundle = view.config_maps.get(AUTHORITIES).and_then(|it| it.data.as_ref()?.get(AUTHORITIES_FILE));
    Place::new(cluster, bundle.map_or("", String::as_str))
}

/// N73: why the check in the next Pod would refuse a member that runs with its role.
pub(crate) fn would_refuse(view: &KubernetesView, pod: &Pod, template: &PodSpec) -> Option<String> {
    let (earlier, member) = (report(pod).filter(|it| it.refusal.is_none())?, pods::member_of(pod));
    let cluster = view.cluster.id().filter(|it| disk_check::is_for(template, it))?;
    let record = view.garage_nodes.as_ref()?.values().find(|it| it.member() == member)?;
    let status = record.status.as_ref().filter(|it| it.in_layout && it.connected)?;
    // The first check of a disk sees no identity. During a replacement, the record still has the old one.
    let is_own =
        |id: &NodeId| earlier.identity.map_or_else(|| !recovery::retired(view).contains(id), |it| it == *id);
    let list = published(&cluster, view);
    let why =
        start::next_refusal(status.node_id.filter(is_own)?, &earlier, &place(&cluster, view), list.as_ref())?;
    Some(format!(
        "the disk check would refuse it. First fix what NodeLocalPoolsReady reports, so that the operator updates ConfigMap {}. The \
         check would say: {why}",
        list_name(&cluster)
    ))
}

/// Why a new Pod could still start with this identity.
pub(crate) fn admits(id: NodeId, view: &KubernetesView) -> Option<String> {
    let cluster = view.cluster.id()?;
    if view.cluster.allowed_starts().contains(&id.to_string()) {
        return Some(format!("the annotation {ALLOW_START} names its old identity; remove that"));
    }
    let is_refused = |list: List| list.retired.contains(&id) && !list.allowed.contains(&id.to_string());
    (!published(&cluster, view).is_some_and(is_refused))
        .then(|| format!("ConfigMap {} does not list its old identity as retired yet", list_name(&cluster)))
}

fn wanted(site: &Site, members: &Roster<'_>, observation: &Observation) -> List {
    let Observation { kubernetes: view, garage } = observation;
    let mut list =
        published(&site.id, view).filter(|list| list.cluster_uid == site.id.uid).unwrap_or_default();
    list.cluster_uid.clone_from(&site.id.uid);
    list.namespace.clone_from(&site.id.namespace);
    list.retired = recovery::retired(view);
    list.allowed = view.cluster.allowed_starts();
    let names = members.all.keys().filter_map(|name| name.garage_node());
    list.residents.extend(names.filter_map(|name| moved_in::expected(view, name)));
    for member in members.all.values() {
        let Some((pod, id)) = member.pod.zip(member.identity()) else { continue };
        if !pod.spec.as_ref().is_some_and(|spec| disk_check::is_for(spec, &site.id)) {
            list.residents.insert(id);
        } else if report(pod).is_some_and(|report| report.incomplete.is_none()) {
            list.residents.remove(&id);
        }
    }
    // An identity that the operator remembers does not show that its process still runs, but an answer does.
    let answers = |id: &NodeId| garage.workers.get(id).is_some_and(Result::is_ok);
    list.vouch(
        &place(&site.id, view),
        &members.all.values().filter_map(Member::identity).filter(answers).collect(),
    );
    list
}

/// N150: brings the list up to date.
pub(crate) fn publish(
    site: &Site,
    members: &Roster<'_>,
    observation: &Observation,
    problems: &mut Vec<Problem>,
) -> Option<Action> {
    let (name, view) = (list_name(&site.id), &observation.kubernetes);
    let found = view.config_maps.get(&name);
    if site.own_image.is_none() && found.is_none() {
        return None;
    }
    let list = wanted(site, members, observation);
    let data = json!({ LIST_FILE: json!(list).to_string() });
    let Some(found) = found else {
        let (labels, owners) = (labels::cluster(&site.id), labels::owner(&site.id));
        let metadata = json!({ "name": name, "namespace": site.id.namespace, "labels": labels, "ownerReferences": owners });
        return Some(Action::Create(Object::new(
            Kind::ConfigMap,
            json!({ "metadata": metadata, "data": data }),
        )));
    };
    let mut next = json!(found);
    if let Some(adoption) = owners::adopt(&site.id, Kind::ConfigMap, &next) {
        return Some(adoption);
    }
    if !owners::is_ours(&site.id, &next) {
        let message = format!(
            "ConfigMap {name} does not belong to this GarageCluster. If Kubernetes does not remove it, delete it"
        );
        problems.push(Problem::new(PoolsReason::WaitingForMembers, message));
        return None;
    }
    next["data"] = data;
    (published(&site.id, view) != Some(list)).then(|| Action::Update(owners::stripped(Kind::ConfigMap, next)))
}

/// N150: deletes the Pod of a replaced identity that passed the check before the list had it, so that the check runs again.
pub(crate) fn recheck(site: &Site, members: &Roster<'_>, input: &Input<'_>, actions: &mut Vec<Action>) {
    let view = &input.observation.kubernetes;
    let Ok(core) = &input.observation.garage.core else { return };
    let replaced = view.cluster.replaced_identities();
    let is_outdated = |member: &&Member<'_>| {
        let id = member.process.as_ref().and_then(|process| process.id);
        id.is_some_and(|id| {
            replaced.contains(&id) && !core.layout.roles.contains_key(&id) && admits(id, view).is_none()
        }) && !member.skipped
            && member.obstacle.is_none()
    };
    // A check that could not read the identity would pass again.
    let can_refuse =
        |pod: &&Pod| site.own_image.is_some() && report(pod).is_some_and(|it| it.identity.is_some());
    actions.extend(
        members
            .all
            .values()
            .filter(is_outdated)
            .filter_map(|member| member.pod)
            .filter(can_refuse)
            .map(pods::delete),
    );
}

/// N154: says where the check is off or was incomplete.
pub(crate) fn note(warnings: &mut Vec<String>, site: &Site, members: &Roster<'_>) {
    if site.own_image.is_none() {
        warnings.push("disks are not checked before Garage starts, because the chart value members.postponeLifecycle is false".to_owned());
        return;
    }
    let running = members.all.values().filter_map(|member| member.pod.filter(|_| member.process.is_some()));
    let (checked, unchecked): (Vec<&Pod>, Vec<&Pod>) =
        running.partition(|pod| pod.spec.as_ref().and_then(disk_check::of).is_some());
    if let Some(pod) = unchecked.first() {
        let more = list::others(unchecked.len());
        warnings
            .push(format!("the disk check is off in Pod {}{more} until the next restart", pod.name_any()));
    }
    let gap = |pod: &&Pod| {
        Some((pod.name_any(), report(pod).map_or(Some("it left no report".to_owned()), |it| it.incomplete)?))
    };
    if let Some((pod, why)) = checked.iter().find_map(gap) {
        warnings.push(format!("the disk check was incomplete in Pod {pod}: {why:.200}"));
    }
}
