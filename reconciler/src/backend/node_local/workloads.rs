//! Finds the DaemonSets that are missing or outdated.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{self, annotation, fence, label};
use holdfast_crds::reports::conditions::PoolsReason;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::membership::{is_pool_pod, token_of};
use super::{gate, render};
use crate::act::{Action, Kind, Object};
use crate::observe::KubernetesView;
use crate::site::desired::model::{Pool, Site};
use crate::site::desired::template;
use crate::site::members::removed;
use crate::site::members::startup::waits;
use crate::site::pods;
use crate::site::problem::Problem;
use crate::site::render::config::MemberConfig;
use crate::site::resources::objects::create_config;
use crate::site::resources::owners::{self, is_ours, stripped};
use crate::site::resources::secrets::{Ready, pool_config};

/// Plans the DaemonSets and their configuration. Adds the names of the configurations in use to `current`, and returns whether
/// every Pod runs with its own.
pub(crate) fn plan(
    site: &Site,
    ready: &Ready,
    kubernetes: &KubernetesView,
    held: Option<&MemberName>,
    current: &mut BTreeSet<String>,
    actions: &mut Vec<Action>,
    problems: &mut Vec<Problem>,
) -> bool {
    let mut rolled_out = true;
    for pool in &site.pools {
        if pool.stays {
            rolled_out = false;
            continue;
        }
        let config = pool_config(site, pool, ready);
        create_config(&config.object, kubernetes, actions);
        current.insert(config.name.clone());
        if let Some(problem) = awaits_activation(site, pool, kubernetes, held) {
            problems.push(problem);
            rolled_out = false;
            continue;
        }
        rolled_out &= daemon_set(site, pool, &config, ready, kubernetes, actions, problems);
    }
    rolled_out
}

/// N124: the key of the activation label depends on the UID of the GarageCluster. A DaemonSet that was taken back keeps its template
/// until the Nodes of its Pods have the new label, or Kubernetes would delete all those Pods at once.
fn awaits_activation(
    site: &Site,
    pool: &Pool,
    view: &KubernetesView,
    held: Option<&MemberName>,
) -> Option<Problem> {
    let set = view.daemon_sets.get(&names::daemon_set_name(&site.id.name, &pool.name))?;
    let key = site.id.activation_label(&pool.name);
    let selector = set.spec.as_ref()?.template.spec.as_ref()?.node_selector.as_ref()?;
    if selector.contains_key(&key) || !set.owner_references().iter().any(|owner| owner.uid == site.id.uid) {
        return None;
    }
    let excluded = removed::excluded(view);
    let live = view
        .pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none() && gate::is_owned_by(pod, set));
    let mut members = live.filter(|pod| pods::ran_on(pod).is_some()).filter_map(|pod| pods::member_of(pod));
    let member = members.find(|member| {
        let is_active = member
            .fixed_node()
            .and_then(|name| view.nodes.get(name))
            .is_none_or(|node| node.labels().contains_key(&key));
        !is_active && held != Some(member) && !excluded.contains(member)
    })?;
    Some(waits(format!(
        "DaemonSet {} keeps its template until {member} is selected and active",
        set.name_any()
    )))
}

/// Plans one pool's DaemonSet. Returns whether every Pod of the pool runs the current configuration.
fn daemon_set(
    site: &Site,
    pool: &Pool,
    config: &MemberConfig,
    ready: &Ready,
    kubernetes: &KubernetesView,
    actions: &mut Vec<Action>,
    problems: &mut Vec<Problem>,
) -> bool {
    let name = names::daemon_set_name(&site.id.name, &pool.name);
    let pods: Vec<&Pod> = kubernetes
        .pods
        .iter()
        .map(Arc::as_ref)
        .filter(|pod| {
            is_pool_pod(pod)
                && pod.labels().get(label::NODE_LOCAL_POOL).map(String::as_str) == Some(pool.name.as_str())
        })
        .collect();
    let Some(found) = kubernetes.daemon_sets.get(&name) else {
        // A new DaemonSet gets a token that no Node has, so that no Pod runs before the real token is known. The exception is a
        // predecessor's orphaned Pods: the new DaemonSet adopts them, and would stop them all at once.
        let running = pods.iter().find_map(|pod| orphan_token(site, pool, pod));
        let token = running.unwrap_or(fence::ADOPTION_FENCED);
        actions.push(Action::Create(template::created(render::daemon_set(
            site,
            pool,
            config,
            &ready.mounted,
            token,
        ))));
        return false;
    };
    let Ok(mut value) = serde_json::to_value(found.as_ref()) else { return false };
    if let Some(adoption) = owners::adopt(&site.id, Kind::DaemonSet, &value) {
        actions.push(adoption);
        return false;
    }
    if !is_ours(&site.id, &value) {
        problems.push(Problem::new(
            PoolsReason::ConfigurationInvalid,
            format!(
                "DaemonSet {}/{name} exists and does not belong to this GarageCluster; remove or rename it",
                site.id.namespace
            ),
        ));
        return false;
    }
    let mut token = token_of(found);
    if names::is_fence(&token) {
        // A terminating Pod blocks only its own Node (`gate`), because on a dead machine it never terminates.
        let stays = |pod: &&&Pod| pod.metadata.deletion_timestamp.is_none() && !gate::is_owned_by(pod, found);
        if let Some(older) = pods.iter().find(stays) {
            problems.push(Problem::new(
                PoolsReason::WaitingForPreviousNodeLocalPoolPod,
                format!(
                    "pool {} waits for Pod {} of an older DaemonSet to terminate",
                    pool.name,
                    older.name_any()
                ),
            ));
            return false;
        }
        token = names::workload_token(found.metadata.uid.as_deref().unwrap_or_default());
    }
    let wanted = render::daemon_set(site, pool, config, &ready.mounted, &token);
    if !same_selector(found, &wanted) {
        problems.push(Problem::new(
            PoolsReason::ConfigurationInvalid,
            format!(
                "DaemonSet {}/{name} has a different selector, which cannot be changed; delete it with \
                 --cascade=orphan",
                site.id.namespace
            ),
        ));
        return false;
    }
    if template::update(&mut value, wanted.value, problems) {
        actions.push(Action::Update(stripped(Kind::DaemonSet, value)));
        return false;
    }
    pods.iter().all(|pod| {
        pod.annotations().get(annotation::workload::CONFIG_HASH).map(String::as_str)
            == Some(config.hash.as_str())
    })
}

/// The activation token of a Pod whose DaemonSet was deleted with `--cascade=orphan`.
fn orphan_token<'a>(site: &Site, pool: &Pool, pod: &'a Pod) -> Option<&'a str> {
    let is_orphan = pod.metadata.deletion_timestamp.is_none()
        && pod.owner_references().iter().all(|owner| owner.controller != Some(true));
    let selector = pod.spec.as_ref().filter(|_| is_orphan)?.node_selector.as_ref()?;
    let token = selector.get(&site.id.activation_label(&pool.name))?;
    (!names::is_fence(token)).then_some(token)
}

fn same_selector(found: &DaemonSet, wanted: &Object) -> bool {
    let labels = found.spec.as_ref().and_then(|spec| spec.selector.match_labels.as_ref());
    let wanted = wanted.value["spec"]["selector"]["matchLabels"].as_object();
    match (labels, wanted) {
        (Some(have), Some(want)) => {
            have.len() == want.len()
                && want.iter().all(|(key, value)| have.get(key).map(String::as_str) == value.as_str())
        }
        _ => false,
    }
}
