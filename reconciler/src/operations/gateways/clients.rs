//! E2 and E3: the state of each gateway, and which of them get clients.
//!
//! A gateway looks up keys and buckets only in its own tables, which the storage nodes fill. Garage's health check knows nothing of that.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::workload::GATEWAY_ADMITTED;
use holdfast_crds::names::label;
use holdfast_crds::operations::gateways::{State, tier_name};
use holdfast_crds::reports::conditions::GatewayReason as Reason;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::connect;
use super::facts::{Finding, GatewayFacts, OwnView, RECONNECT, Storage};
use super::roster::{Gateway, Process};
use crate::act::{Action, PatchBuilder};
use crate::backend::objects::refusal_key;
use crate::observe::evaluate;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::members::disk_check;
use crate::site::members::keys::admission;
use crate::site::members::startup;
use crate::site::pods;
use crate::site::render::services::SERVES;

/// The seconds for which a gateway keeps its clients without a connection. A storage node that has just started sees no peer.
const TOLERATED: i64 = 10;

/// With fewer free bytes, a gateway may be unable to store a change.
const LEAST_SPACE: u64 = 1 << 20;

/// The state of a gateway, and what is reported about it.
type Verdict = (State, Option<Finding>);

fn progressing(state: State, message: String) -> Verdict {
    (state, Some((Reason::Progressing, message)))
}

/// Gives each gateway its state.
pub(super) fn assess(facts: &GatewayFacts<'_>, gateways: &mut [Gateway<'_>], findings: &mut Vec<Finding>) {
    let reaches_all = |it: &Gateway<'_>| {
        let own = it.process.as_ref().and_then(|it| it.own).zip(facts.storage.ok());
        it.is_reached() && own.is_some_and(|(own, storage)| connect::unreached(storage, own).is_empty())
    };
    let sound: Vec<String> = gateways
        .iter()
        .filter(|it| it.is_admitted() && !it.is_leaving() && it.is_ready() && reaches_all(it))
        .map(|it| it.name.clone())
        .collect();
    let restart = facts.previous.rollout.as_ref().and_then(|it| it.member.as_ref());
    for gateway in gateways {
        let (name, has_alternative) = (gateway.name.clone(), sound.iter().any(|it| *it != gateway.name));
        let is_next = restart
            .zip(gateway.pod)
            .is_some_and(|(restart, pod)| pod.uid().as_ref() == Some(&restart.pod_uid));
        let (state, finding) = if gateway.is_leaving() {
            progressing(State::Leaving, format!("{name} is leaving"))
        } else if is_next && has_alternative {
            (State::Restarting, None)
        } else {
            of_staying(facts, gateway, has_alternative)
        };
        if let Some(process) = gateway.process.as_mut().filter(|_| state != State::Syncing) {
            process.run.reached_since.clear();
        }
        if state != gateway.state {
            (gateway.state, gateway.since) = (state, facts.now);
        }
        findings.extend(finding);
    }
}

fn of_staying(facts: &GatewayFacts<'_>, gateway: &mut Gateway<'_>, has_alternative: bool) -> Verdict {
    let (is_admitted, has_had_clients, name) =
        (gateway.is_admitted(), gateway.has_had_clients(), &gateway.name);
    let is_ready = gateway.is_ready();
    let (process, storage) = match (&mut gateway.process, facts.storage) {
        (Some(process), Ok(storage)) => (process, storage),
        // An outage of an Admin API must not become one of S3.
        (_, Err(_)) if is_admitted => return (State::Serving, None),
        (Some(_), Err(_)) => {
            return (if gateway.state == State::Behind { State::Behind } else { State::Connecting }, None);
        }
        (None, Ok(storage))
            if is_admitted
                && gateway.id.is_some_and(|id| storage.hears(id) && storage.role(id).is_some()) =>
        {
            return progressing(State::Serving, format!("{name} does not answer the operator"));
        }
        (None, _) => {
            return progressing(
                State::Starting,
                format!("{name} is not running: {}", not_running(facts, gateway)),
            );
        }
    };
    if let Some(Err(finding)) = process.own.map(|own| connect::check(facts, storage, name, process.id, own)) {
        return (State::Incompatible, Some(finding));
    }
    let is_removed_next =
        storage.core.layout.staged.iter().any(|it| it.id == process.id && it.role.is_none());
    let has_role = storage.role(process.id).is_some() && (is_admitted || !is_removed_next);
    let is_overdue = has_had_clients || facts.has_lasted(process.run.first_seen, RECONNECT);
    let fault = fault(facts, storage, name, process, is_overdue, has_alternative);
    process.run.failing_since = fault.as_ref().map(|_| process.run.failing_since.unwrap_or(facts.now));
    let has_lasted = process.run.failing_since.is_some_and(|since| facts.has_lasted(since, TOLERATED));
    match fault {
        Some(verdict) if verdict.0 != State::Serving && (has_lasted || !is_admitted) => verdict,
        _ if !has_role => progressing(State::Joining, format!("{name} waits for its role")),
        _ if !is_ready => progressing(
            if is_admitted { State::Serving } else { State::Starting },
            format!("the Pod of {name} is not ready; check its Node and spec.gateway.readinessProbe"),
        ),
        fault if is_admitted || has_keys(facts, storage, process) => {
            (State::Serving, fault.filter(|_| has_lasted).and_then(|it| it.1))
        }
        _ => progressing(
            State::Syncing,
            format!("{name} waits until a storage node has sent it all keys and buckets"),
        ),
    }
}

/// What is wrong with the connections or the disk of a gateway. With `Serving`, it is still better than none.
fn fault(
    facts: &GatewayFacts<'_>,
    storage: &Storage,
    name: &str,
    process: &Process<'_>,
    is_overdue: bool,
    has_alternative: bool,
) -> Option<Verdict> {
    let id = process.id;
    let behind = |why: String| {
        Some((
            State::Behind,
            Some((Reason::Behind, format!("{name} may accept revoked keys, and gets no clients: {why}"))),
        ))
    };
    let not_connected = |state, why: String| {
        Some((state, Some((if is_overdue { Reason::NotConnected } else { Reason::Progressing }, why))))
    };
    if process.reached_by.is_empty() {
        let has_tables = storage.role(id).is_some()
            || process
                .own
                .and_then(|it| it.layout.as_ref())
                .is_some_and(|(it, _)| it.roles.contains_key(&id));
        let (tried, next) =
            (connect::attempts(facts, id), "check rpcPublicAddr, and what blocks its RPC port");
        return match (is_overdue, has_tables) {
            (true, true) => behind(format!("no storage node reaches it{tried}; {next}")),
            (true, false) => {
                not_connected(State::Connecting, format!("no storage node reaches {name}{tried}; {next}"))
            }
            (false, _) => {
                not_connected(State::Connecting, format!("no storage node has reached {name} yet{tried}"))
            }
        };
    }
    // One short break can fall into two readings.
    if process.run.rises > 2 {
        return behind(
            "it fails to store the changes that it receives; check its log and its disk".to_owned(),
        );
    }
    let own = process.own?;
    if own
        .nodes
        .get(&id)
        .and_then(|it| it.metadata_partition)
        .is_some_and(|disk| disk.available < LEAST_SPACE)
    {
        return behind("its metadata volume is full; enlarge it".to_owned());
    }
    let unreached = *connect::unreached(storage, own).first()?;
    let state =
        if has_alternative || !reaches_any(storage, own) { State::Connecting } else { State::Serving };
    not_connected(
        state,
        format!(
            "{name} does not reach storage node {}{}",
            unreached.short(),
            connect::attempts(facts, unreached)
        ),
    )
}

fn reaches_any(storage: &Storage, own: &OwnView) -> bool {
    evaluate::storage_nodes(&storage.core).any(|id| own.nodes.get(&id).is_some_and(|it| it.is_up))
}

/// Whether a storage node has completed a push to it, and it has as many rows. The rows alone would not show a deleted key.
fn has_keys(facts: &GatewayFacts<'_>, storage: &Storage, process: &mut Process<'_>) -> bool {
    let Process { run, reached_by, own, .. } = process;
    run.reached_since.retain(|viewer, _| reached_by.contains(viewer) || !storage.views.contains_key(viewer));
    for viewer in &*reached_by {
        run.reached_since.entry(*viewer).or_insert(facts.now);
    }
    let Some(rows) =
        own.filter(|it| it.version >= storage.core.layout.version).and_then(|it| it.rows.as_ref())
    else {
        return false;
    };
    let mut pushed = run
        .witnesses(facts.now)
        .filter(|it| reached_by.contains(it))
        .filter_map(|it| facts.answers.pushed.get(&it));
    pushed.any(|theirs| rows.iter().zip(theirs).all(|(own, theirs)| own >= theirs))
}

fn not_running(facts: &GatewayFacts<'_>, gateway: &Gateway<'_>) -> String {
    let (namespace, name) = (&facts.cluster.namespace, &gateway.pod_name);
    let Some(pod) = gateway.pod else {
        let set = if facts.is_edge() { tier_name(&facts.cluster.name) } else { gateway.name.clone() };
        let refusal = facts.view().refused_pods.get(&refusal_key(&set));
        return refusal.map_or("it waits for a new Pod".to_owned(), |why| {
            format!("the API server rejects its Pod: {why}")
        });
    };
    let Some(node) = pods::node_name(pod) else {
        return format!("Pod {name} is not scheduled{}", startup::scheduler_says(pod));
    };
    if let Some(problem) = MemberName::on_claims(&gateway.name).and_then(|it| {
        startup::without_own_image(&it, node, pod).or_else(|| startup::not_created(&it, node, pod))
    }) {
        problem.message
    } else if disk_check::report(pod).is_some_and(|it| it.refusal.is_some()) {
        format!("the disk of Pod {name} cannot be read; see 'Give a gateway a new disk' in the manual")
    } else if pods::garage_status(pod).is_some_and(|it| it.restart_count > 0) {
        format!(
            "Garage has ended; read `kubectl logs -n {namespace} {name} --previous`, and see 'Give a gateway a new disk' in the manual"
        )
    } else {
        format!("Pod {name} has not answered yet")
    }
}

/// Puts the Pods that serve into the Service, and takes every other out, even the last one.
pub(super) fn route(facts: &GatewayFacts<'_>, gateways: &[Gateway<'_>]) -> Vec<Action> {
    let key = ["metadata", "labels", label::API_SERVING];
    let change = |pod: &Pod| {
        let patch = PatchBuilder::new().test(["metadata", "uid"], pod.uid());
        let patch =
            match gateways.iter().find(|it| it.state == State::Serving && it.pod_name == pod.name_any()) {
                Some(gateway) => {
                    let admission = admission(pod).filter(|_| !gateway.is_admitted())?;
                    let patch = patch.ensure_map("annotations", !pod.annotations().is_empty());
                    patch.add(["metadata", "annotations", GATEWAY_ADMITTED], admission).add(key, SERVES)
                }
                None => pod.labels().contains_key(label::API_SERVING).then(|| patch.remove(key))?,
            };
        Some(pods::pod_patch(pod, patch))
    };
    let live = facts
        .view()
        .pods
        .iter()
        .filter(|pod| is_of_gateway(&pod.metadata) && pod.metadata.deletion_timestamp.is_none());
    live.filter_map(|pod| change(pod)).collect()
}
