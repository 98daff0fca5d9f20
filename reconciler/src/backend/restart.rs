//! Whether a member would start again if its Pod ended now (N73). Everything that stops a member, or allows it to be stopped,
//! asks [`obstacle`].

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::RPC_IDENTITY_SHA256;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::spec::UpdateStrategyType;
use holdfast_crds::storage::claims::{Volumes, disk_name};
use holdfast_crds::storage::destructive::{DEFAULT_SNAPSHOT_DIRECTORY, has_deleted_data};
use k8s_openapi::api::core::v1::{KeyToPath, Pod, PodSpec};
use kube::ResourceExt as _;

use super::scope::Scope;
use super::{image_trial, next_pod, separation};
use crate::act::Action;
use crate::observe::KubernetesView;
use crate::observe::kubernetes::started_at;
use crate::site::members::disk_check::report;
use crate::site::members::member::{Member, Roster};
use crate::site::members::obstacle::{Cause, Obstacle};
use crate::site::members::scheduling::{self, Rules};
use crate::site::pods::{self, ADMIN_TOKEN, token_key};
use crate::site::problem::Problem;
use crate::site::render::disk_check::{self, is_data_volume};
use crate::site::resources::rpc;
use crate::site::runtime::disk_check::would_refuse;
use crate::site::updates::running_config;

/// A Secret or ConfigMap without which the kubelet does not start a Pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference<'a> {
    pub(crate) source: Source,
    pub(crate) name: &'a str,
    key: Option<&'a str>,
}

/// The kind of a [`Reference`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Secret,
    ConfigMap,
}

/// The obstacle for the member that this Pod runs. `opens_gate`: the operator would release a new Pod of this member, if it is one
/// of a pool. A Pod that has never started Garage has nothing to lose but a claim.
pub(crate) fn obstacle(view: &KubernetesView, pod: &Pod, opens_gate: bool) -> Option<Obstacle> {
    let member = pods::member_of(pod).filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    let node = pods::node_name(pod)?;
    let found = |cause, why: String| Obstacle { cause, message: format!("do not restart {member}: {why}") };
    if let Some(why) = deleted_claim(view, pod) {
        return Some(found(Cause::DeletedClaim, why));
    }
    pods::ran_on(pod).filter(|_| view.unread.is_none())?;
    if let Some(why) = deleted_files(view, pod) {
        return Some(found(Cause::DeletedFiles, why));
    }
    let Some(template) = Scope::of(&member).template(view) else {
        let why =
            "its StatefulSet or DaemonSet is missing, so it would get no new Pod; see NodeLocalPoolsReady";
        return Some(found(Cause::Missing, why.to_owned()));
    };
    if let Some(why) = missing_reference(view, template)
        .or_else(|| wrong_rpc_secret(view, template))
        .or_else(|| missing_claim(view, &member, template))
    {
        return Some(found(Cause::Missing, why));
    }
    if pods::is_pool_pod(pod) && !opens_gate {
        let why = "the operator would not start a new Pod for it; fix what NodeLocalPoolsReady reports";
        return Some(found(Cause::Missing, why.to_owned()));
    }
    if let Some(why) = refused(view, &member).or_else(|| would_refuse(view, pod, template)) {
        return Some(found(Cause::Refused, why));
    }
    if let Some(why) = image_trial::obstacle(view, pod) {
        return Some(found(Cause::Image, why));
    }
    placement(view, &member, pod, template, node).map(|(cause, why)| found(cause, why))
}

/// The template of a member's next Pod.
pub(crate) fn template<'a>(view: &'a KubernetesView, member: &MemberName) -> Option<&'a PodSpec> {
    Scope::of(member).template(view)
}

/// Records for each member why it would not start again, and reports a restart that would lose data.
pub(super) fn find_obstacles(roster: &mut Roster<'_>, view: &KubernetesView, problems: &mut Vec<Problem>) {
    let find = |member: &Member<'_>| obstacle(view, member.pod?, roster.starts(&member.name));
    let found: Vec<_> = roster.all.values().map(find).collect();
    for (member, obstacle) in roster.all.values_mut().zip(found) {
        member.obstacle = obstacle;
        let loses_data = member.obstacle.as_ref().filter(|it| it.cause <= Cause::DeletedFiles);
        problems.extend(loses_data.map(|it| Problem::new(PoolsReason::UnsafeChange, it.message.clone())));
    }
}

/// The worst obstacle that forbids a drain or a reboot anywhere on the site.
pub(crate) fn of_site(view: &KubernetesView, opens_gate: impl Fn(&MemberName) -> bool) -> Option<Obstacle> {
    let all = view.pods.iter().filter_map(|pod| obstacle(view, pod, opens_gate(&pods::member_of(pod)?)));
    all.filter(|it| it.cause != Cause::NodeClosed).min_by_key(|it| it.cause)
}

/// N127: deletes the Pods that cannot start although one from the template could. Either their copy of the tokens is gone, or they are
/// held up by an image of the operator or an anti-affinity that the template no longer has.
pub(crate) fn replace_stranded(view: &KubernetesView) -> Vec<Action> {
    let is_stranded = |pod: &&Arc<Pod>| {
        let template = pods::member_of(pod).and_then(|member| Scope::of(&member).template(view));
        let lacks_tokens = pods::ran_on(pod).is_none()
            && token_key(pod, ADMIN_TOKEN).is_some_and(|(copy, _)| !view.secrets.contains_key(&copy));
        pod.metadata.deletion_timestamp.is_none()
            && !pods::is_gated(pod)
            && (lacks_tokens
                || is_held_up_by_dropped_image(view, pod)
                || separation::waits_in_vain(view, pod))
            && obstacle(view, pod, true).is_none()
            && template.is_some_and(|template| missing_reference(view, template).is_none())
    };
    view.pods.iter().filter(is_stranded).map(|pod| pods::delete(pod)).collect()
}

/// The image cannot be pulled, or its disk check refuses what the current one may accept.
fn is_held_up_by_dropped_image(view: &KubernetesView, pod: &Pod) -> bool {
    let Some(check) = pod.spec.as_ref().and_then(disk_check::of).filter(|_| started_at(pod).is_none()) else {
        return false;
    };
    let Some(template) = next_pod::changed_template(view, pod) else { return false };
    let mut inits = pod.status.iter().flat_map(|status| status.init_container_statuses.iter().flatten());
    let is_own = |name: &str| {
        pod.spec.iter().flat_map(pods::containers).any(|it| it.name == name && it.image == check.image)
    };
    let is_checked_again =
        disk_check::of(template).is_some() && report(pod).is_some_and(|it| it.refusal.is_some());
    pods::containers(template).all(|it| it.image != check.image)
        && (is_checked_again || inits.any(|it| is_own(&it.name) && pods::pull_failure(it).is_some()))
}

/// What the templates of the running members refer to, so that it can be read.
pub(crate) fn references(view: &KubernetesView) -> BTreeSet<Reference<'_>> {
    let templates = view.pods.iter().filter_map(|pod| Scope::of(&pods::member_of(pod)?).template(view));
    templates.flat_map(required).collect()
}

fn deleted_claim(view: &KubernetesView, pod: &Pod) -> Option<String> {
    let mut claims = claims_of(pod.spec.as_ref()?).filter_map(|name| view.claims.get(name));
    let claim = claims.find(|claim| claim.metadata.deletion_timestamp.is_some())?;
    Some(format!(
        "its claim {} was deleted, and exists only until its Pod ends. To keep the data, first set \
         persistentVolumeReclaimPolicy of volume {} to Retain, then follow 'A claim was deleted by mistake' in the manual",
        claim.name_any(),
        claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref()).unwrap_or_default(),
    ))
}

/// N156: Garage keeps using a database that it has deleted after a snapshot, so a restart is what makes the loss final.
fn deleted_files(view: &KubernetesView, pod: &Pod) -> Option<String> {
    let spec = pod.spec.as_ref()?;
    let value =
        running_config::setting(running_config::Source::of(spec)?.text(view)?, "metadata_snapshots_dir");
    let directory =
        value.map_or(Some(DEFAULT_SNAPSHOT_DIRECTORY.to_owned()), |it| serde_json::from_str(it).ok())?;
    let mounts = spec.containers.iter().flat_map(|container| container.volume_mounts.iter().flatten());
    let data = mounts.filter(|it| is_data_volume(disk_name(it))).map(|it| it.mount_path.as_str());
    has_deleted_data(&directory, data).then(|| format!(
        "it runs with the snapshot directory {directory:?}, in which Garage deletes its own files, so its database may exist only \
         until it stops. See 'Garage has deleted its own files' in the manual"
    ))
}

fn claims_of(pod: &PodSpec) -> impl Iterator<Item = &str> {
    pod.volumes
        .iter()
        .flatten()
        .filter_map(|it| Some(it.persistent_volume_claim.as_ref()?.claim_name.as_str()))
}

/// Only the claims that the GarageNode names are read, so nothing is known about those of `extraVolumes`.
fn missing_claim(view: &KubernetesView, member: &MemberName, template: &PodSpec) -> Option<String> {
    let name = member.garage_node()?;
    let missing = claims_of(template).find(|claim| !view.claims.contains_key(*claim)).and_then(|claim| {
        let volumes = Volumes::of_node(view.garage_nodes.as_ref()?.get(name)?.spec.storage.as_ref()).ok()?;
        volumes.all().any(|volume| volume.claim_name(name) == claim).then_some(claim)
    })?;
    Some(format!("a new Pod needs claim {missing}, which does not exist; create it"))
}

/// N159: what the API server has answered to a dry run of the next Pod.
fn refused(view: &KubernetesView, member: &MemberName) -> Option<String> {
    let why = view.refused_pods.get(&next_pod::key(member))?;
    Some(format!(
        "the API server would refuse its new Pod ({why}); change the spec, or that policy or quota (see 'Clusters with policies' in the manual)"
    ))
}

fn missing_reference(view: &KubernetesView, template: &PodSpec) -> Option<String> {
    required(template).into_iter().find_map(|Reference { source, name, key }| {
        let (kind, has_key) = match source {
            Source::Secret => {
                let has_key = view.secrets.get(name).map(|secret| {
                    key.is_none_or(|key| secret.data.as_ref().is_some_and(|data| data.contains_key(key)))
                });
                ("Secret", has_key)
            }
            Source::ConfigMap => {
                let has_key = view.config_maps.get(name).map(|map| {
                    key.is_none_or(|key| {
                        map.data.as_ref().is_some_and(|data| data.contains_key(key))
                            || map.binary_data.as_ref().is_some_and(|data| data.contains_key(key))
                    })
                });
                ("ConfigMap", has_key)
            }
        };
        let lack = match (has_key, key) {
            (None, _) => "does not exist".to_owned(),
            (Some(false), Some(key)) => format!("has no key {key}"),
            _ => return None,
        };
        Some(format!("a new Pod needs {kind} {name}, which {lack}; restore it, or correct the spec"))
    })
}

/// With another RPC secret, Garage starts but cannot reach its peers.
fn wrong_rpc_secret(view: &KubernetesView, template: &PodSpec) -> Option<String> {
    let recorded = view.cluster.annotation(RPC_IDENTITY_SHA256)?;
    let (secret, fingerprint) = rpc::of_pod(view, template)?;
    (fingerprint.as_deref() != Some(recorded)).then(|| {
        format!(
            "Secret {} does not contain the RPC secret of this site; restore the original",
            secret.name_any()
        )
    })
}

/// The references of a Pod that are not optional.
fn required<'a>(pod: &'a PodSpec) -> Vec<Reference<'a>> {
    let mut all = Vec::new();
    let mut need = |source, name: &'a str, optional: Option<bool>, keys: Vec<&'a String>| {
        if optional != Some(true) {
            all.push(Reference { source, name, key: None });
            all.extend(keys.into_iter().map(|key| Reference { source, name, key: Some(key) }));
        }
    };
    let keys =
        |items: Option<&'a Vec<KeyToPath>>| items.into_iter().flatten().map(|item| &item.key).collect();
    for volume in pod.volumes.iter().flatten() {
        if let Some(it) = &volume.secret {
            need(
                Source::Secret,
                it.secret_name.as_deref().unwrap_or_default(),
                it.optional,
                keys(it.items.as_ref()),
            );
        }
        if let Some(it) = &volume.config_map {
            need(Source::ConfigMap, &it.name, it.optional, keys(it.items.as_ref()));
        }
        for projection in volume.projected.iter().flat_map(|it| it.sources.iter().flatten()) {
            if let Some(it) = &projection.secret {
                need(Source::Secret, &it.name, it.optional, keys(it.items.as_ref()));
            }
            if let Some(it) = &projection.config_map {
                need(Source::ConfigMap, &it.name, it.optional, keys(it.items.as_ref()));
            }
        }
    }
    for container in pods::containers(pod) {
        for from in container.env.iter().flatten().filter_map(|variable| variable.value_from.as_ref()) {
            if let Some(it) = &from.secret_key_ref {
                need(Source::Secret, &it.name, it.optional, vec![&it.key]);
            }
            if let Some(it) = &from.config_map_key_ref {
                need(Source::ConfigMap, &it.name, it.optional, vec![&it.key]);
            }
        }
        for from in container.env_from.iter().flatten() {
            if let Some(it) = &from.secret_ref {
                need(Source::Secret, &it.name, it.optional, Vec::new());
            }
            if let Some(it) = &from.config_map_ref {
                need(Source::ConfigMap, &it.name, it.optional, Vec::new());
            }
        }
    }
    all
}

/// The operator cannot tell which volumes are local, so a member counts as tied to its Node.
fn placement(
    view: &KubernetesView,
    member: &MemberName,
    pod: &Pod,
    template: &PodSpec,
    name: &str,
) -> Option<(Cause, String)> {
    let Some(node) = view.nodes.get(name) else {
        return Some((Cause::NodeClosed, format!("its Node {name} no longer exists")));
    };
    let on_claims = !pods::is_pool_pod(pod);
    let mut rules = Rules::of(template);
    // N65: with OnDelete, the administrator may move a member on purpose.
    let may_move = on_claims && view.cluster.spec.update_strategy() == UpdateStrategyType::OnDelete;
    if let Some(rule) = rules.excluding(view, member, node).filter(|_| !may_move) {
        let moves =
            if on_claims { ". If its volumes can move to another Node, delete its Pod instead" } else { "" };
        let why = format!(
            "the {rule} of a new Pod would exclude its Node {name}; correct that or the Node's labels{moves}"
        );
        return Some((Cause::Placement, why));
    }
    // A DaemonSet ignores a cordon, and tolerates the taints for the state of a Node.
    if on_claims && node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true) {
        return Some((Cause::NodeClosed, format!("its Node {name} is cordoned; uncordon it")));
    }
    // Admission may have added tolerations to the Pod, and would do so again.
    rules.tolerations.extend(pod.spec.iter().flat_map(|spec| spec.tolerations.iter().flatten()).cloned());
    let taint = rules.untolerated(node).find(|taint| on_claims || !scheduling::is_about_state(taint))?;
    let why = format!(
        "a new Pod would not tolerate the taint {}:{} of its Node {name}; remove the taint, or tolerate it",
        taint.key, taint.effect
    );
    Some((Cause::NodeClosed, why))
}
