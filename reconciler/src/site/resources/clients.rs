//! Decides which members the site's client Service routes to (N20).
//!
//! The Pods of serving members have a label that the Service selects. Kubernetes does the rest, even while the operator
//! is down: a Pod that terminates or dies leaves the Service, and a recreated Pod starts without the label.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation::workload::MEMBER_ADMITTED;
use holdfast_crds::names::label;
use holdfast_crds::reports::conditions::{NodeReadyReason, PoolsReason};
use holdfast_crds::reports::details::FailedDisk;
use holdfast_crds::resources::node::GarageNodeStatus;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::act::{Action, PatchBuilder};
use crate::observe::kubernetes::{is_of_gateway, lacks_only_watcher};
use crate::observe::{Core, GarageView, KubernetesView, evaluate};
use crate::site::members::member::{Member, Roster};
use crate::site::members::{identity, keys};
use crate::site::pods::{self, is_ready};
use crate::site::problem::Problem;
use crate::site::render::services::{SERVES, Selection};
use crate::site::{Incarnation, Input, Memory, SitePlan};

/// How long a member has to fail before it counts: a process that ends answers with errors for a moment.
const FAILS: SignedDuration = SignedDuration::from_secs(5);
/// How long a member is connected before clients are sent to it.
const FILLED: SignedDuration = SignedDuration::from_secs(keys::PUSH_BEGINS);
/// A live node is heard at least every 16 s. A silent one is checked again soon, so that clients leave it when Garage marks
/// it down and not a minute later.
const HEARD_WITHIN: u64 = 20;
const SOON: SignedDuration = SignedDuration::from_secs(5);

/// Whether each process has been serving or failing, and since when.
pub(crate) type Seen = BTreeMap<Incarnation, Streak>;

/// Whether a process serves clients, and since when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Streak {
    /// It serves; else it fails its clients.
    pub serves: bool,
    /// Since when.
    pub since: Timestamp,
}

/// How the client Service selects among the Pods as they are.
pub(crate) fn selection(kubernetes: &KubernetesView) -> Selection {
    let sent_to: Vec<&Pod> = kubernetes.pods.iter().map(|pod| &**pod).filter(|pod| is_sent_to(pod)).collect();
    let by_label = !sent_to.is_empty() || has_member_without_role(kubernetes);
    // N210: Kubernetes would take a Pod out of the Service because of its disk watcher.
    let not_ready = !sent_to.iter().any(|pod| is_ready(pod)) || sent_to.into_iter().any(lacks_only_watcher);
    Selection { by_label, not_ready }
}

/// N155: whether a Service without the label could reach a member that has no role, and so answers 403 to every key.
fn has_member_without_role(kubernetes: &KubernetesView) -> bool {
    let nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let has_role = |status: &GarageNodeStatus| {
        let has_other_identity =
            status.conditions.iter().any(|it| it.reason == NodeReadyReason::ReconcileFailed.as_str());
        status.in_layout && !has_other_identity
    };
    let with_role: BTreeSet<MemberName> = nodes
        .filter(|node| node.status.as_ref().is_some_and(has_role))
        .filter_map(|node| node.member())
        .collect();
    let members = kubernetes.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    with_role.is_empty()
        || members.filter_map(|pod| pods::member_of(pod)).any(|member| !with_role.contains(&member))
}

/// Whether the clients of the members' Service are sent to the Pod.
pub(crate) fn is_sent_to(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none()
        && pod.labels().contains_key(label::API_SERVING)
        && !is_of_gateway(&pod.metadata)
}

/// Whether clients are sent to a member and can be sent to another one.
pub(crate) fn can_leave(kubernetes: &KubernetesView, member: &MemberName) -> bool {
    let (own, others): (Vec<&Pod>, Vec<&Pod>) = kubernetes
        .pods
        .iter()
        .map(|pod| &**pod)
        .filter(|pod| is_sent_to(pod))
        .partition(|pod| pods::member_of(pod).as_ref() == Some(member));
    !own.is_empty() && !others.is_empty()
}

/// Whether a node with a role is not known to serve, so that each is asked for its own view.
pub(crate) fn is_unsure(kubernetes: &KubernetesView, memory: &Memory, now: Timestamp) -> bool {
    let nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let with_role: BTreeSet<NodeId> = nodes
        .filter(|node| {
            !node.is_local_gateway() && node.status.as_ref().is_some_and(|status| status.in_layout)
        })
        .filter_map(|node| node.node_id())
        .collect();
    kubernetes.pods.iter().filter_map(|pod| Some((pod, identity::incarnation(pod)?))).any(|(pod, run)| {
        memory.identities.get(&run).is_some_and(|id| with_role.contains(id))
            && memory.seen.get(&run).is_none_or(|seen| {
                !seen.serves || now.duration_since(seen.since) < FILLED || !is_admitted(pod)
            })
    })
}

/// Whether a Pod can serve clients, according to this reconcile.
enum Serving {
    /// It serves.
    Serves(Incarnation),
    /// It answers its clients with errors, for this reason.
    Fails(Incarnation, String),
    /// It does not serve, as another part of the condition says.
    Unavailable,
    /// Not known: nothing is changed.
    Unknown,
}

/// Puts the label on the Pods that serve and takes it off those that do not.
pub(crate) fn plan(
    members: &Roster<'_>,
    input: &Input<'_>,
    now: Timestamp,
    step: &mut SitePlan,
    problems: &mut Vec<Problem>,
) {
    if members.stopped {
        return;
    }
    let own: BTreeMap<_, &Member<'_>> =
        members.all.values().filter_map(|member| Some((&member.pod?.metadata.uid, member))).collect();
    let (mut stays, mut leave) = (false, Vec::new());
    let has_unready =
        input.observation.kubernetes.pods.iter().any(|pod| is_sent_to(pod) && lacks_only_watcher(pod));
    // The members that keep their clients, and those that are connected and wait for theirs, with their identity after `FILLED`.
    let (mut witnesses, mut returned) = (Vec::new(), Vec::new());
    for pod in input.observation.kubernetes.pods.iter().map(|pod| &**pod).filter(|pod| is_of_storage(pod)) {
        let serving = match own.get(&pod.metadata.uid) {
            _ if crate::site::members::removed::is_pod_leaving(&input.observation.kubernetes, pod) => {
                Serving::Unavailable
            }
            Some(member) if member.is_left_alone() => Serving::Unknown,
            _ if pods::is_closed(pod) => Serving::Unavailable,
            Some(member) if member.held || is_being_restarted(input, pod) => Serving::Unavailable,
            _ => assess(pod, input),
        };
        let mut lasts = |run: Incarnation, serves: bool| {
            let before = input.memory.seen.get(&run).filter(|seen| seen.serves == serves);
            let since = before.map_or(now, |seen| seen.since);
            step.seen.insert(run, Streak { serves, since });
            now.duration_since(since)
        };
        match serving {
            Serving::Unknown => {
                stays |= is_sent_to(pod);
                // The operator does not assess a suspended member, which may serve all the same.
                let run = identity::incarnation(pod).filter(|_| is_admitted(pod));
                witnesses.extend(run.and_then(|run| input.memory.identities.get(&run).copied()));
            }
            // While the Service has the Pods that are not ready, only the label keeps a terminating one in it.
            Serving::Unavailable => leave.extend(
                (is_sent_to(pod) || has_unready && pod.labels().contains_key(label::API_SERVING))
                    .then_some(pod),
            ),
            Serving::Serves(run) => {
                let unheard = is_unheard(input, &run);
                let id = input.memory.identities.get(&run).copied();
                let rest = FILLED - lasts(run, true);
                if rest.is_positive() {
                    step.wake_within(rest);
                }
                if is_admitted(pod) {
                    witnesses.extend(id);
                    // An earlier release has set only the label.
                    step.actions
                        .extend((!pod.annotations().contains_key(MEMBER_ADMITTED)).then(|| send(pod, true)));
                } else {
                    returned.push((pod, id.filter(|_| !rest.is_positive())));
                }
                if unheard {
                    step.wake_within(SOON);
                }
                stays |= is_admitted(pod);
            }
            Serving::Fails(run, why) => {
                if lasts(run, false) >= FAILS || failed_disk(pod, input).is_some() {
                    problems.push(Problem::new(PoolsReason::MemberFails, why).about(pods::member_of(pod)));
                    leave.extend(is_sent_to(pod).then_some(pod));
                } else {
                    step.wake_within(SOON);
                    stays |= is_sent_to(pod);
                }
            }
        }
    }
    // The Pod on a Node without power keeps its label. Without an endpoint that answers, old keys are better than no service.
    let garage = &input.observation.garage;
    witnesses.retain(|id| garage.workers.get(id).is_some_and(Result::is_ok));
    for (pod, id) in returned {
        if id.is_some_and(|id| {
            witnesses.is_empty() || witnesses.iter().any(|it| has_pushed_to(garage, *it, id))
        }) {
            step.actions.push(send(pod, true));
            stays = true;
        } else if !witnesses.is_empty() {
            leave.extend(is_sent_to(pod).then_some(pod));
            step.wake_within(SOON);
        }
    }
    // Keep the last endpoint, because a Service without endpoints is never better.
    if stays {
        step.actions.extend(leave.into_iter().map(|pod| send(pod, false)));
    }
}

/// N171: gives clients to the members that wait only for a push of the keys, when other evidence shows that they have them.
pub(crate) fn admit(kubernetes: &KubernetesView, seen: &Seen, now: Timestamp) -> Vec<Action> {
    let is_connected = |run: &Incarnation| {
        seen.get(run).is_some_and(|it| it.serves && now.duration_since(it.since) >= FILLED)
    };
    unadmitted(kubernetes).filter(|(_, run)| is_connected(run)).map(|(pod, _)| send(pod, true)).collect()
}

/// The running members whose process has not been given clients.
pub(crate) fn without_clients(kubernetes: &KubernetesView, memory: &Memory) -> impl Iterator<Item = NodeId> {
    unadmitted(kubernetes).filter_map(|(_, run)| memory.identities.get(&run).copied())
}

fn unadmitted(kubernetes: &KubernetesView) -> impl Iterator<Item = (&Pod, Incarnation)> {
    let pods = kubernetes.pods.iter().map(|pod| &**pod).filter(|pod| is_of_storage(pod) && !is_admitted(pod));
    pods.filter_map(|pod| Some((pod, identity::incarnation(pod)?)))
}

/// Whether clients were sent to this very process. A Pod keeps its label when its Node reboots.
fn is_admitted(pod: &Pod) -> bool {
    is_sent_to(pod)
        && pod.annotations().get(MEMBER_ADMITTED).is_none_or(|it| Some(it) == keys::admission(pod).as_ref())
}

fn has_pushed_to(garage: &GarageView, witness: NodeId, member: NodeId) -> bool {
    let view = garage.peer_views.as_ref().and_then(|views| views.get(&witness)?.as_ref().ok());
    let workers = garage.workers.get(&witness).and_then(|it| it.as_ref().ok());
    view.is_some_and(|it| it.up.contains(&member)) && workers.is_some_and(|it| keys::has_pushed(it))
}

/// Whether a rollout restarts this member next.
fn is_being_restarted(input: &Input<'_>, pod: &Pod) -> bool {
    let restarted = input.observation.kubernetes.cluster.renewed_member();
    restarted.is_some_and(|restarted| pod.metadata.uid.as_deref() == Some(restarted.pod_uid.as_str()))
}

fn is_of_storage(pod: &Pod) -> bool {
    pod.labels().get(label::TIER).is_some_and(|tier| tier == label::TIER_STORAGE)
}

/// Up, with a role, with a quorum in its own view, and with a database that it can read.
fn assess(pod: &Pod, input: &Input<'_>) -> Serving {
    // Its container has exited or is being recreated.
    let Some(run) = identity::incarnation(pod) else { return Serving::Unavailable };
    if let Some(disk) = failed_disk(pod, input) {
        return Serving::Fails(run, format!("{disk}; see DisksHealthy"));
    }
    let garage = &input.observation.garage;
    let (Some(id), Ok(core)) = (input.memory.identities.get(&run), &garage.core) else {
        return Serving::Unknown;
    };
    if !core.layout.roles.contains_key(id) || !evaluate::is_seen_up(garage, core, *id) {
        return Serving::Unavailable;
    }
    if let Some(why) = wrong_with_database(garage, core, *id) {
        return Serving::Fails(run, format!("{} {why}", name(pod)));
    }
    match garage.peer_views.as_ref().and_then(|views| views.get(id)) {
        Some(Ok(own)) if own.health.partitions_quorum < own.health.partitions => Serving::Unavailable,
        Some(Ok(_)) => Serving::Serves(run),
        // No node is queried once all are known to serve.
        _ if input.memory.seen.get(&run).is_some_and(|seen| seen.serves) => Serving::Serves(run),
        _ => Serving::Unknown,
    }
}

fn failed_disk<'i>(pod: &Pod, input: &Input<'i>) -> Option<&'i FailedDisk> {
    input.observation.garage.disks.failed.iter().find(|it| Some(&it.pod_uid) == pod.metadata.uid.as_ref())
}

/// Why a node that is up cannot read or write its metadata. Garage still reports it as healthy, but it returns S3 errors or
/// misses writes. Either it lists its workers but not its block errors, which are in that database, or workers that use only
/// the database fail repeatedly.
pub(crate) fn wrong_with_database(garage: &GarageView, core: &Core, id: NodeId) -> Option<&'static str> {
    let full = evaluate::database_fault(garage, core, id)? == evaluate::DatabaseFault::Full;
    Some(if full {
        "is running but misses writes, including access keys, because its metadata disk is full; free some \
         space on it"
    } else {
        "is running but fails client requests, because its metadata database is damaged. Clients are sent \
         to the other members, if there are any. See 'Only the database is damaged' in the manual"
    })
}

/// The member's name in messages.
fn name(pod: &Pod) -> String {
    pods::member_of(pod).map_or_else(|| format!("Pod {}", pod.name_any()), |member| member.to_string())
}

fn is_unheard(input: &Input<'_>, run: &Incarnation) -> bool {
    let core = input.observation.garage.core.as_ref().ok();
    let state = core.zip(input.memory.identities.get(run)).and_then(|(core, id)| core.nodes.get(id));
    state.and_then(|state| state.last_seen_secs_ago).is_some_and(|ago| ago > HEARD_WITHIN)
}

/// Adds the Pod to the client Service, or removes it.
fn send(pod: &Pod, to_it: bool) -> Action {
    let patch = PatchBuilder::new().test(["metadata", "uid"], pod.metadata.uid.clone().unwrap_or_default());
    let key = ["metadata", "labels", label::API_SERVING];
    let patch = match keys::admission(pod).filter(|_| to_it) {
        Some(process) => (patch.ensure_map("annotations", !pod.annotations().is_empty()))
            .add(["metadata", "annotations", MEMBER_ADMITTED], process)
            .add(key, SERVES),
        None => patch.remove(key),
    };
    pods::pod_patch(pod, patch)
}
