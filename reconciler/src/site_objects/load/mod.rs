//! Reads the Kubernetes objects that a reconciliation needs, and asks each new Garage process for its identity.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::StreamExt;
use holdfast_crds::ids::{KubernetesNodeName, NodeId};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service};
use k8s_openapi::api::events::v1::Event;
use kube::api::{Api, ListParams};
use serde::de::DeserializeOwned;

use crate::backend::{objects, restart};
use crate::controller_runtime::api_read;
use crate::garage::Http;
use crate::observe::kubernetes::is_of_gateway;
use crate::observe::kubernetes::{Stores, container_port, ready_condition, started_at};
use crate::observe::{Endpoint, KubernetesView};
use crate::site::members::identity;
pub(crate) use crate::site::pods::ADMIN_TOKEN;
use crate::site::pods::{METRICS_TOKEN, token_key};
use crate::site::render::disk_check;
use crate::site::resources::foreign_service;
use crate::site::updates::running_config::{self, Source};
use crate::site::{Incarnation, Memory, Settings};
use crate::site_plan::secrets_to_read;

/// What the caches hold of a site.
pub(crate) fn cached(cluster: Arc<GarageCluster>, stores: &Stores) -> KubernetesView {
    let namespace = cluster.metadata.namespace.clone().unwrap_or_default();
    let name = cluster.metadata.name.clone().unwrap_or_default();
    KubernetesView {
        // An unreadable GarageNode could belong to any cluster of the namespace.
        garage_nodes: stores
            .garage_nodes
            .is_readable(&namespace)
            .then(|| stores.garage_nodes.of(&namespace, &name)),
        pods: stores.pods.of(&namespace, &name).values().cloned().collect(),
        ended_pods: stores.ended.now(),
        nodes: stores.nodes.of("", ""),
        daemon_sets: stores.daemon_sets.of(&namespace, &name),
        stateful_sets: stores.stateful_sets.of(&namespace, &name),
        claims: stores.claims.of(&namespace, &name),
        refused_pods: BTreeMap::new(),
        config_maps: stores.config_maps.of(&namespace, &name),
        services: stores.services.of(&namespace, &name),
        disruption_budgets: stores.disruption_budgets.of(&namespace, &name),
        namespace_budgets: stores.namespace_budgets.of(&namespace, ""),
        drain_guards: stores.drain_guards.of(&namespace, &name),
        secrets: BTreeMap::new(),
        unread: None,
        clock: None,
        cluster,
    }
}

/// Reads what one reconcile needs from Kubernetes: the caches, and the Secrets that the spec and the running Pods name, live.
pub(crate) async fn load(
    cluster: Arc<GarageCluster>,
    stores: &Stores,
    client: &kube::Client,
    settings: &Settings,
) -> KubernetesView {
    let namespace = cluster.metadata.namespace.clone().unwrap_or_default();
    let mut view = cached(cluster, stores);
    if settings.manage {
        view.refused_pods = refused_pods(&view, client, &namespace).await;
        let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &namespace);
        match read_by_name(&api, objects::claims_to_read(&view)).await {
            Ok(read) if read.is_empty() => {}
            Ok(read) => Arc::make_mut(&mut view.claims).extend(read),
            Err(why) => {
                view.unread = Some(why);
                return view;
            }
        }
        if let Err(why) = read_services(&mut view, client, &namespace).await {
            view.unread = Some(why);
            return view;
        }
        if objects::claims_without_volumes(&view).next().is_some() {
            // They only add an explanation. A claim without a volume is reported anyway.
            match api_read::within(Api::all(client.clone()).list(&ListParams::default().match_any())).await {
                Ok(all) => view.refused_pods.extend(objects::released_volumes(&view, &all.items)),
                Err(cause) => tracing::warn!(%cause, "the released PersistentVolumes could not be listed"),
            }
        }
        if !objects::unattended_claims(&view).is_empty() {
            // The cache has only the site's own Pods.
            let api: Api<Pod> = Api::namespaced(client.clone(), &namespace);
            let all = answer("the Pods of", &namespace, api.list(&ListParams::default())).await;
            let in_use = objects::claims_in_use(&view, all.as_ref().map(|list| list.items.as_slice()));
            view.refused_pods.extend(in_use);
        }
    }
    let maps = if settings.manage {
        read_referenced_config_maps(&mut view, client, &namespace).await
    } else {
        read_config_maps(&mut view, client, &namespace).await
    };
    if let Err(why) = maps {
        view.unread = Some(why);
        return view;
    }
    let api: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    // Two rounds, because the name of the copied credentials depends on the contents of their sources.
    for _ in 0..2 {
        let mut wanted = secrets_to_read(&view.cluster, settings, &view.secrets);
        let of_pods = |which| view.pods.iter().filter_map(move |pod| token_key(pod, which));
        wanted.extend(of_pods(ADMIN_TOKEN).chain(of_pods(METRICS_TOKEN)).map(|(secret, _)| secret));
        wanted.extend(running_config::sources(&view).filter_map(|source| match source {
            Source::Secret(name) => Some(name.to_owned()),
            Source::ConfigMap(_) => None,
        }));
        if settings.manage {
            wanted.extend(referenced(&view, restart::Source::Secret));
        }
        wanted.retain(|name| !view.secrets.contains_key(name));
        match read_by_name(&api, wanted).await {
            Ok(read) => view.secrets.extend(read),
            Err(why) => {
                view.unread = Some(why);
                break;
            }
        }
    }
    view
}

/// The names of the objects that a new Pod of a member needs. A name that no object can have is not sent to the API server.
fn referenced(view: &KubernetesView, source: restart::Source) -> BTreeSet<String> {
    let names = restart::references(view).into_iter().filter(|it| it.source == source).map(|it| it.name);
    // All these kinds have DNS subdomains as names.
    names.filter(|name| name.parse::<KubernetesNodeName>().is_ok()).map(str::to_owned).collect()
}

/// What the deletion of a cluster is decided from. Whether its headless Service still has its owner is read live.
pub(crate) async fn deleted(
    cluster: Arc<GarageCluster>,
    stores: &Stores,
    client: &kube::Client,
    settings: &Settings,
) -> Result<KubernetesView, String> {
    let mut view = cached(cluster, stores);
    if let Some(id) = view.cluster.id().filter(|_| settings.manage && objects::has_finalizer(&view.cluster)) {
        let name = id.headless_service();
        let found = list_one::<Service>(&Api::namespaced(client.clone(), &id.namespace), &name).await?;
        view.services = Arc::new(found.map(|service| (name, service)).into_iter().collect());
    }
    Ok(view)
}

/// Reads one object of a kind that the operator may list but not get.
async fn list_one<K>(api: &Api<K>, name: &str) -> Result<Option<Arc<K>>, String>
where
    K: k8s_openapi::Resource + Clone + DeserializeOwned + Debug,
{
    let named = ListParams::default().fields(&format!("metadata.name={name}"));
    Ok(answer(K::KIND, name, api.list(&named)).await?.into_iter().next().map(Arc::new))
}

/// Reads the Services that have the names of the members' RPC Services, and may be the user's. Also looks for one of another Garage.
async fn read_services(
    view: &mut KubernetesView,
    client: &kube::Client,
    namespace: &str,
) -> Result<(), String> {
    let api: Api<Service> = Api::namespaced(client.clone(), namespace);
    for name in objects::services_to_read(view) {
        let found = list_one(&api, &name).await?;
        Arc::make_mut(&mut view.services).extend(found.map(|service| (name, service)));
    }
    if foreign_service::is_possible(view) {
        let (all, mut pods) = (ListParams::default(), Vec::new());
        let services = answer("the Services of", namespace, api.list(&all)).await?.items;
        if foreign_service::is_new(view) {
            pods = answer("the Pods of", namespace, Api::namespaced(client.clone(), namespace).list(&all))
                .await?
                .items;
        }
        let found = foreign_service::find(view, &services, &pods);
        view.refused_pods.extend(found.map(|why| (foreign_service::KEY.to_owned(), why)));
    }
    Ok(())
}

/// Reads the user's ConfigMaps that a new Pod needs. The cache has only those of the site.
async fn read_referenced_config_maps(
    view: &mut KubernetesView,
    client: &kube::Client,
    namespace: &str,
) -> Result<(), String> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    let mut names = referenced(view, restart::Source::ConfigMap);
    names.extend(view.templates().find_map(disk_check::of).map(|_| disk_check::AUTHORITIES.to_owned()));
    for name in names {
        if view.config_maps.contains_key(&name) {
            continue;
        }
        let found = list_one(&api, &name).await?;
        Arc::make_mut(&mut view.config_maps).extend(found.map(|map| (name, map)));
    }
    Ok(())
}

/// Reads the mounted configurations by name. ConfigMaps are watched only where the operator runs the pools.
async fn read_config_maps(
    view: &mut KubernetesView,
    client: &kube::Client,
    namespace: &str,
) -> Result<(), String> {
    let missing = running_config::sources(view).filter_map(|source| match source {
        Source::ConfigMap(name) if !view.config_maps.contains_key(name) => Some(name.to_owned()),
        _ => None,
    });
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    let missing = missing.collect();
    for (name, map) in read_by_name(&api, missing).await? {
        Arc::make_mut(&mut view.config_maps).insert(name, map);
    }
    Ok(())
}

/// Reads objects from the API server. One that does not exist is left out; one that cannot be read is an error.
pub(crate) async fn read_by_name<K>(
    api: &Api<K>,
    names: BTreeSet<String>,
) -> Result<Vec<(String, Arc<K>)>, String>
where
    K: k8s_openapi::Resource + Clone + DeserializeOwned + Debug,
{
    let read = names.into_iter().map(|name| async {
        let found = answer(K::KIND, &name, api.get_opt(&name)).await?;
        Ok::<_, String>(found.map(|found| (name, Arc::new(found))))
    });
    Ok(futures::future::try_join_all(read).await?.into_iter().flatten().collect())
}

/// Waits for a read of one object, and says why it failed.
async fn answer<T>(kind: &str, name: &str, read: impl Future<Output = kube::Result<T>>) -> Result<T, String> {
    api_read::within(read).await.map_err(|cause| format!("{kind} {name} could not be read: {cause}"))
}

/// Asks the Events of each workload that lacks a Pod why: nothing else says it. In steady state there is none to ask about.
async fn refused_pods(
    view: &KubernetesView,
    client: &kube::Client,
    namespace: &str,
) -> BTreeMap<String, String> {
    let api: Api<Event> = Api::namespaced(client.clone(), namespace);
    let mut refused = BTreeMap::new();
    for (kind, name, key) in objects::workloads_without_pods(view) {
        let of = format!("regarding.kind={kind},regarding.name={name},reason=FailedCreate");
        let of = ListParams::default().fields(&of);
        match api_read::within(api.list(&of)).await {
            Ok(events) => {
                let last = events.items.iter().max_by_key(|event| last_seen(event));
                refused.extend(last.and_then(|event| Some((key, refusal(event.note.as_deref()?)))));
            }
            // Events only add an explanation. A member without a Pod is reported anyway.
            Err(error) => tracing::debug!(%error, kind, "Events of a workload"),
        }
    }
    refused
}

fn last_seen(event: &Event) -> Option<Timestamp> {
    let series = event.series.as_ref().map(|series| series.last_observed_time.0);
    let first = event.event_time.as_ref().map(|at| at.0);
    series.or(event.deprecated_last_timestamp.as_ref().map(|at| at.0)).or(first)
}

/// The API server's reason in `Error creating: pods "NAME" is forbidden: WHY`. The name differs with each attempt.
fn refusal(note: &str) -> String {
    let why = note.strip_prefix("Error creating: ").unwrap_or(note);
    // A StatefulSet's has the form `create Pod NAME in StatefulSet NAME failed error: pods "NAME" ...`.
    let why = why.split_once(" failed error: ").map_or(why, |(_, rest)| rest);
    let why =
        why.strip_prefix("pods \"").and_then(|rest| rest.split_once("\" ")).map_or(why, |(_, rest)| rest);
    why.strip_prefix("is forbidden: ").unwrap_or(why).to_owned()
}

/// The admin token that this Pod takes.
pub(crate) fn admin_token(view: &KubernetesView, pod: &Pod) -> Option<crate::garage::Secret> {
    token(&view.secrets, pod, ADMIN_TOKEN)
}

/// The name of the Secret that holds this Pod's admin token.
pub(crate) fn admin_token_secret(pod: &Pod) -> Option<String> {
    token_key(pod, ADMIN_TOKEN).map(|(secret, _)| secret)
}

/// The token that this Pod takes, if its Secret is among `secrets`.
pub(crate) fn token(
    secrets: &BTreeMap<String, Arc<Secret>>,
    pod: &Pod,
    which: (&str, &str),
) -> Option<crate::garage::Secret> {
    let (name, key) = token_key(pod, which)?;
    let bytes = &secrets.get(&name)?.data.as_ref()?.get(&key)?.0;
    std::str::from_utf8(bytes).ok().map(crate::garage::Secret::new)
}

/// The Admin API address of a running Pod.
pub(crate) fn admin_address(pod: &Pod) -> Option<SocketAddr> {
    let run = identity::incarnation(pod)?;
    let port = container_port(pod, "admin").unwrap_or(3903);
    Some(SocketAddr::new(run.address, port))
}

/// The Admin API of every running member whose token is known, each with its own token. After a token changes, Pods keep the old one
/// until they restart.
///
/// The oldest process comes first, because one that has just started reports its peers as down for up to half a minute. If all
/// have just started, no earlier proof is valid anyway. Those on Nodes that are not Ready come last, because each may cost a
/// connection timeout.
pub(crate) fn endpoints(view: &KubernetesView, memory: &Memory) -> Vec<Endpoint> {
    endpoints_of(view, memory, |pod| !is_of_gateway(&pod.metadata))
}

/// The same for the gateways. E9: no decision about the storage nodes rests on their view, which may be that of an old disk.
pub(crate) fn gateway_endpoints(view: &KubernetesView, memory: &Memory) -> Vec<Endpoint> {
    endpoints_of(view, memory, |pod| is_of_gateway(&pod.metadata))
}

fn endpoints_of(view: &KubernetesView, memory: &Memory, is_wanted: fn(&&Pod) -> bool) -> Vec<Endpoint> {
    let mut pods: Vec<&Pod> = view.pods.iter().map(|pod| &**pod).filter(is_wanted).collect();
    pods.sort_by_key(|pod| (!is_on_ready_node(view, pod), started_at(pod)));
    let endpoint = |pod: &Pod| {
        Some(Endpoint {
            address: admin_address(pod)?,
            node: identity::incarnation(pod).and_then(|run| memory.identities.get(&run).copied()),
            admin: admin_token(view, pod)?,
            metrics: token(&view.secrets, pod, METRICS_TOKEN),
        })
    };
    pods.into_iter().filter_map(endpoint).collect()
}

pub(crate) fn is_on_ready_node(view: &KubernetesView, pod: &Pod) -> bool {
    let node = pod.spec.as_ref().and_then(|spec| view.nodes.get(spec.node_name.as_ref()?));
    node.and_then(|node| ready_condition(node)).is_some_and(|ready| ready.status == "True")
}

/// How many Pods are asked for their identity at once.
const AT_ONCE: usize = 16;

/// Asks each newly started process for its identity, at its Pod's own address and with that Pod's token. An answer is stored only
/// if a live read of the Pod afterwards shows the same UID, address and run. In steady state, no call is made.
pub(crate) async fn read_identities(
    view: &KubernetesView,
    memory: &mut Memory,
    http: &Http,
    client: &kube::Client,
) {
    identity::forget(view, memory);
    let asked: Vec<_> = identity::unread(view, memory)
        .into_iter()
        .map(|(pod, run)| who_is(view, pod, run, http, client))
        .collect();
    let answers: Vec<_> = futures::stream::iter(asked).buffer_unordered(AT_ONCE).collect().await;
    memory.identities.extend(answers.into_iter().flatten());
}

async fn who_is(
    view: &KubernetesView,
    pod: &Pod,
    run: Incarnation,
    http: &Http,
    client: &kube::Client,
) -> Option<(Incarnation, NodeId)> {
    let token = admin_token(view, pod)?;
    let asked = crate::garage::Client::new(http, admin_address(pod)?, token);
    let name = pod.metadata.name.as_deref()?;
    let info = asked.own_info().await;
    let id = info.inspect_err(|cause| tracing::debug!(pod = name, %cause, "identity not read")).ok()?.node_id;
    let api: Api<Pod> = Api::namespaced(client.clone(), pod.metadata.namespace.as_deref()?);
    let now = api_read::within(api.get(name))
        .await
        .inspect_err(|cause| tracing::warn!(pod = name, %cause, "a new Pod could not be read again"))
        .ok()?;
    (identity::incarnation(&now).as_ref() == Some(&run)).then_some((run, id))
}

#[cfg(test)]
mod tests;
