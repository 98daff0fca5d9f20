//! The condition `NodeLocalPoolsReady` (N17).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use holdfast_crds::conditions::{self, PoolsReason};
use holdfast_crds::ids::{KubernetesNodeName, Pair};
use holdfast_crds::names::{ONE_SHOT, PREFIX, annotation};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use kube::ResourceExt;

use super::connect::Apart;
use super::image::of_garage;
use super::membership::{Member, Members, list};
use super::model::Site;
use super::record::Record;
use super::render::workload::POSTPONE_LIFECYCLE;
use super::spec::ClusterView;
use super::{Input, gate};
use crate::garage::Version;
use crate::observe::kubernetes::ready_condition;
use crate::observe::{GarageView, judge};

/// How long a scheduled Pod may take to start before a missing marker is named.
const START_GRACE: SignedDuration = SignedDuration::from_secs(20);
/// Most problems that one message names.
const NAMED: usize = 4;

/// Something that keeps the pools from being ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// Its reason.
    pub reason: PoolsReason,
    /// What the administrator reads: the fact and the next step. No code may inspect it.
    pub message: String,
    /// The Node whose members this problem blocks, if it concerns the selection or the records of one Node.
    pub node: Option<KubernetesNodeName>,
}

impl Problem {
    /// A problem.
    pub const fn new(reason: PoolsReason, message: String) -> Self {
        Self { reason, message, node: None }
    }

    /// A problem that blocks the members on one Node.
    pub(crate) fn on_node(node: &KubernetesNodeName, reason: PoolsReason, message: String) -> Self {
        Self { reason, message, node: Some(node.clone()) }
    }
}

/// `NodeLocalPoolsReady`.
pub type Condition = conditions::Condition<PoolsReason>;

/// Which reason is shown first.
const ORDER: &[PoolsReason] = &[
    PoolsReason::Suspended,
    PoolsReason::MemberFails,
    PoolsReason::ConfigurationInvalid,
    PoolsReason::IdentityCollision,
    PoolsReason::RecordDamaged,
    PoolsReason::UnsafeChange,
    PoolsReason::MemberLimitExceeded,
    PoolsReason::SelectorConflict,
    PoolsReason::HostPathConflict,
    PoolsReason::NotManaged,
    PoolsReason::RemovalNotManaged,
    PoolsReason::NoNodesSelected,
    PoolsReason::NodeNotReady,
    PoolsReason::Stopping,
    PoolsReason::OutOfService,
    PoolsReason::WaitingForReplacement,
    PoolsReason::MarkerMissing,
    PoolsReason::PodRefused,
    PoolsReason::WaitingForPreviousNodeLocalPoolPod,
    PoolsReason::WaitingForMembers,
    PoolsReason::WaitingForLayoutSync,
    PoolsReason::NotObserved,
];

/// The condition from everything that was found: the first reason in the order above, and the
/// messages of all.
pub fn from_problems(mut problems: Vec<Problem>, members: usize) -> Condition {
    let rank = |problem: &Problem| ORDER.iter().position(|r| *r == problem.reason).unwrap_or(ORDER.len());
    problems.sort_by_key(rank);
    problems.dedup();
    let Some(first) = problems.first() else {
        let message = match members {
            1 => "the one selected member is active, connected and in the layout".to_owned(),
            _ => format!("all {members} selected members are active, connected and in the layout"),
        };
        return Condition::yes(PoolsReason::Converged, message);
    };
    let reason = first.reason;
    let mut message =
        problems.iter().take(NAMED).map(|problem| problem.message.as_str()).collect::<Vec<_>>().join("; ");
    if problems.len() > NAMED {
        let _ = write!(message, "; and {} more", problems.len() - NAMED);
    }
    match reason {
        PoolsReason::NotObserved => Condition::unknown(reason, message),
        _ => Condition::no(reason, message),
    }
}

/// Adds how many members run an older template: with `OnDelete` a Pod takes the new one when it is
/// deleted, which is left to a person.
pub fn note_outdated(condition: &mut Condition, members: &Members<'_>) {
    let outdated = members
        .all
        .values()
        .filter(|member| {
            member.pod.is_some_and(|pod| !gate::is_gated(pod) && !gate::is_from_template(member, pod))
        })
        .count();
    if condition.reason == PoolsReason::Converged && outdated > 0 {
        let runs = if outdated == 1 { "runs" } else { "run" };
        let _ = write!(
            condition.message,
            "; {outdated} of them {runs} an older configuration: see StorageRolloutReady for when they get \
             the new one"
        );
    }
}

/// Names members whose data disk is clearly smaller than they promise: Garage shares data out by the promise.
pub fn note_small(condition: &mut Condition, members: &Members<'_>, garage: &GarageView) {
    let Ok(core) = &garage.core else { return };
    let is_small = |member: &&Member<'_>| {
        let state = member.identity().and_then(|id| core.nodes.get(&id));
        let disk = state.and_then(|state| state.data_partition);
        disk.is_some_and(|disk| judge::is_clearly_smaller(disk.total, member.pool.capacity))
    };
    let small = members.all.values().filter(is_small).take(NAMED);
    let small: BTreeSet<Pair> = small.map(|member| member.pair.clone()).collect();
    if condition.reason == PoolsReason::Converged && !small.is_empty() {
        let _ = write!(
            condition.message,
            "; {} a data disk that is clearly smaller than the pool's capacity: lower the capacity to the \
             size that df shows",
            list(&small, "has", "have")
        );
    }
}

/// Names members that do not see each other, although the node that was asked first sees both.
pub fn note_apart(condition: &mut Condition, apart: &[Apart<'_>]) {
    if condition.reason == PoolsReason::Converged
        && let Some((viewer, unseen)) = apart.first()
    {
        let unseen: BTreeSet<Pair> = unseen.iter().map(|member| member.pair.clone()).collect();
        let _ = write!(
            condition.message,
            "; {} does not see {} up yet, and the operator is telling it where to find {}",
            viewer.pair,
            list(&unseen, "", "").trim_end(),
            if unseen.len() == 1 { "it" } else { "them" },
        );
    }
}

/// Answers requests that another operator would act on.
pub fn note_ignored(condition: &mut Condition, annotations: &BTreeMap<String, String>) {
    let asked = ONE_SHOT.into_iter().filter(|name| annotations.contains_key(&format!("{PREFIX}{name}")));
    let asked: Vec<&str> = asked.take(NAMED).collect();
    if condition.reason == PoolsReason::Converged && !asked.is_empty() {
        let _ = write!(
            condition.message,
            "; this operator ignores the annotation {}: run the equivalent Garage command, and remove the \
             annotation",
            asked.join(", ")
        );
    }
}

/// Whether a person must act before anything goes on.
pub const fn is_failure(reason: PoolsReason) -> bool {
    matches!(
        reason,
        PoolsReason::ConfigurationInvalid
            | PoolsReason::IdentityCollision
            | PoolsReason::RecordDamaged
            | PoolsReason::MemberLimitExceeded
            | PoolsReason::SelectorConflict
            | PoolsReason::HostPathConflict
    )
}

/// The other ways in which a member or the layout is in somebody's hands. While there is one, no Node is
/// activated and no layout is written (N4).
pub fn other_hands(
    cluster: &ClusterView,
    records: &BTreeMap<Pair, Record>,
    members: &Members<'_>,
) -> Vec<Problem> {
    let mut hands: Vec<Problem> = cluster
        .other_operations()
        .into_iter()
        .map(|what| {
            Problem::new(
                PoolsReason::WaitingForLayoutSync,
                format!(
                    "{what} belongs to another operator: members and the layout are not changed until it \
                     is gone"
                ),
            )
        })
        .collect();
    for (pair, record) in records {
        if let Some(what) = record.other_hand() {
            hands.push(Problem::new(
                PoolsReason::RemovalNotManaged,
                format!(
                    "GarageNode {} ({pair}) has the annotation {what}, which another operator must handle",
                    record.name
                ),
            ));
        }
    }
    for member in members.all.values() {
        if member.claim.as_ref().is_some_and(|claim| claim.retiring) {
            hands.push(Problem::new(
                PoolsReason::RemovalNotManaged,
                format!(
                    "the HostPath claim of {} is retiring: another operator is draining that member",
                    member.pair
                ),
            ));
        }
    }
    hands
}

/// Names every member that is not there yet. Answers when time alone will change what is said.
pub fn waiting(
    site: &Site,
    members: &Members<'_>,
    input: &Input<'_>,
    now: Timestamp,
    problems: &mut Vec<Problem>,
) -> Option<SignedDuration> {
    let mut wake = None;
    let mut silent = false;
    for member in members.all.values() {
        if member.record.is_some_and(Record::is_suspended) {
            problems.push(Problem::new(
                PoolsReason::Suspended,
                format!(
                    "{} is suspended: the operator changes nothing and launches no repair there",
                    member.pair
                ),
            ));
            continue;
        }
        if let Some(problem) = different_identity(member, input) {
            problems.push(problem);
        } else if let Some(problem) = start(site, member, now, &mut wake) {
            problems.push(machine_down(member).unwrap_or(problem));
        } else {
            match &input.observation.garage.core {
                Err(_) => {
                    silent = true;
                    problems.extend(machine_down(member));
                }
                Ok(core) => {
                    let Some(id) = member.identity() else { continue };
                    let what = if !core.nodes.get(&id).is_some_and(|node| node.is_up) {
                        "is not connected to its peers"
                    } else if !core.layout.roles.contains_key(&id) {
                        "is not in the layout"
                    } else {
                        continue;
                    };
                    problems.push(machine_down(member).unwrap_or_else(|| {
                        Problem::new(
                            PoolsReason::WaitingForMembers,
                            format!("{} ({}) {what}", member.pair, id.short()),
                        )
                    }));
                }
            }
        }
    }
    if silent && let Err(error) = &input.observation.garage.core {
        problems.push(Problem::new(
            PoolsReason::NotObserved,
            format!("Garage Admin API did not answer ({})", error.what),
        ));
    }
    wake
}

/// A process under another identity than recorded (N10): nothing is inferred from it.
fn different_identity(member: &Member<'_>, input: &Input<'_>) -> Option<Problem> {
    let (recorded, actual) = member.other_identity()?;
    if super::identity::replacement(input).is_some_and(|(pair, ..)| pair == member.pair) {
        return Some(Problem::new(
            PoolsReason::WaitingForReplacement,
            format!("the identity of {} is being replaced", member.pair),
        ));
    }
    Some(Problem::new(
        PoolsReason::WaitingForReplacement,
        format!(
            "{} reports an identity ({}) that differs from its recorded one ({}), so it is kept out of the \
             layout. If you wiped or replaced its disk on purpose, set the annotation {}={}/{recorded}. \
             Otherwise, put the correct disk back",
            member.pair,
            actual.short(),
            recorded.short(),
            annotation::cluster::REPLACE_IDENTITY,
            member.pair,
        ),
    ))
}

/// What keeps a member's process from running or from being known, in the words of this condition: whoever waits for
/// that process says what it waits for.
pub fn hindrance(site: &Site, member: &Member<'_>, now: Timestamp) -> Option<String> {
    start(site, member, now, &mut None).map(|problem| machine_down(member).unwrap_or(problem).message)
}

/// N48: the cause of whatever else a member lacks, if its Node is not Ready. A held member's machine may be switched off.
fn machine_down(member: &Member<'_>) -> Option<Problem> {
    let is_down = !member.held && ready_condition(member.node).is_some_and(|ready| ready.status != "True");
    is_down.then(|| {
        let pair = &member.pair;
        Problem::new(
            PoolsReason::NodeNotReady,
            format!("Node {} of member {pair} is down: it is not Ready", pair.node),
        )
    })
}

/// What a member lacks until its process runs and has told its identity.
fn start(
    site: &Site,
    member: &Member<'_>,
    now: Timestamp,
    wake: &mut Option<SignedDuration>,
) -> Option<Problem> {
    let pair = &member.pair;
    let waits = |what: String| Some(Problem::new(PoolsReason::WaitingForMembers, what));
    if member.held {
        return Some(if member.ended {
            let what = "is out of service; check NodeLocalOutOfService before you touch its disk";
            Problem::new(PoolsReason::OutOfService, format!("{pair} {what}"))
        } else {
            let what = "is being taken out of service; do not touch its disk yet";
            Problem::new(PoolsReason::Stopping, format!("{pair} {what}"))
        });
    }
    if member.token.is_none() {
        return waits(format!("{pair} waits for its DaemonSet"));
    }
    if !member.is_active(site) {
        return waits(format!("{pair} is not active on Node {}", pair.node));
    }
    let Some(pod) = member.pod else {
        return match &member.unmade {
            Some(why) => Some(Problem::new(PoolsReason::PodRefused, format!("{pair} has no Pod: {why}"))),
            None => waits(format!("{pair} has no Pod yet")),
        };
    };
    if gate::is_gated(pod) {
        return waits(format!("Pod {} of {pair} waits for its scheduling gate", pod.name_any()));
    }
    if pod.spec.as_ref().is_none_or(|spec| spec.node_name.is_none()) {
        let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let why = conditions.filter(|c| c.type_ == "PodScheduled").find_map(|c| c.message.as_deref());
        let why = why.map(|why| format!(": {why}")).unwrap_or_default();
        return waits(format!(
            "Pod {} of {pair} is not scheduled on Node {}{why}",
            pod.name_any(),
            pair.node
        ));
    }
    let Some(process) = &member.process else {
        return Some(not_started(member, pod, now, wake));
    };
    if process.id.is_none() {
        let runs = pod.spec.as_ref().and_then(of_garage).and_then(Version::of_image);
        if let Some(old) = runs.filter(|version| !version.is_from(2, 0)) {
            return Some(Problem::new(
                PoolsReason::ConfigurationInvalid,
                format!(
                    "{pair} runs Garage {old}, but the oldest supported version is 2.0.0: set spec.image"
                ),
            ));
        }
        return waits(format!("Pod {} of {pair} has not reported its identity", pod.name_any()));
    }
    None
}

/// A Node that cannot get the image of this very program, which every new Pod of a pool runs first (N23).
fn without_own_image(member: &Member<'_>, pod: &Pod) -> Option<Problem> {
    let inits = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let ours = inits.iter().find(|init| init.name == POSTPONE_LIFECYCLE)?;
    let reason = ours.state.as_ref()?.waiting.as_ref()?.reason.as_deref()?;
    reason.contains("Image").then(|| {
        Problem::new(
            PoolsReason::WaitingForMembers,
            format!(
                "Node {} cannot pull the image {} ({reason}), which Pod {} of {} runs before Garage. Load \
                 the image on the Node or add its pull secret to spec.imagePullSecrets, then delete the \
                 Pod. The chart value pools.postponeLifecycle=false removes the need for this image",
                member.pair.node,
                ours.image,
                pod.name_any(),
                member.pair,
            ),
        )
    })
}

/// A Pod that is scheduled and does not start: after a while the marker files are named (N7).
fn not_started(member: &Member<'_>, pod: &Pod, now: Timestamp, wake: &mut Option<SignedDuration>) -> Problem {
    let pair = &member.pair;
    let waits = Problem::new(
        PoolsReason::WaitingForMembers,
        format!("Pod {} of {pair} on Node {} is not running", pod.name_any(), pair.node),
    );
    if let Some(problem) = without_own_image(member, pod) {
        return problem;
    }
    let status = pod.status.as_ref();
    let container = status.and_then(|s| s.container_statuses.iter().flatten().find(|c| c.name == "garage"));
    // Once the container was made, its volumes were mounted. A container that is being made again after its
    // Node restarted has a history, and its volumes are mounted anew.
    let state = container.and_then(|container| container.state.as_ref());
    let waiting =
        state.and_then(|state| state.waiting.as_ref()).and_then(|waiting| waiting.reason.as_deref());
    let has_history = container.is_some_and(|container| {
        container.restart_count > 0
            || container.last_state.as_ref().is_some_and(|last| last.terminated.is_some())
    });
    let began = |state: &ContainerState| state.running.is_some() || state.terminated.is_some();
    let made = if matches!(waiting, Some("ContainerCreating" | "PodInitializing")) {
        let mut inits = status.iter().flat_map(|s| s.init_container_statuses.iter().flatten());
        !has_history && inits.any(|init| init.state.as_ref().is_some_and(began))
    } else {
        has_history
            || state.is_some_and(began)
            || waiting.is_some_and(|reason| reason.contains("Image") || reason == "CrashLoopBackOff")
    };
    let markers = member.pool.markers();
    // Since it was scheduled, or since its containers were last seen ready.
    let since = status
        .iter()
        .flat_map(|s| s.conditions.iter().flatten())
        .filter(|c| c.type_ == "PodScheduled" || (c.type_ == "ContainersReady" && c.status == "False"))
        .filter_map(|c| c.last_transition_time.as_ref())
        .map(|time| time.0)
        .max();
    let ended = container.and_then(|container| {
        let last = container.last_state.as_ref().and_then(|last| last.terminated.as_ref());
        state.and_then(|state| state.terminated.as_ref()).or(last)
    });
    if let Some(ended) = ended.filter(|ended| made && ended.exit_code != 0) {
        return Problem::new(
            PoolsReason::WaitingForMembers,
            format!(
                "Garage in Pod {pod} of {pair} on Node {} ended with exit code {}: read its log (kubectl \
                 logs -n {} {pod} --previous). If you installed a new data disk and kept the old metadata, \
                 see the disk replacement runbook",
                pair.node,
                ended.exit_code,
                pod.namespace().unwrap_or_default(),
                pod = pod.name_any(),
            ),
        );
    }
    if made || markers.is_empty() {
        return waits;
    }
    if let Some(since) = since {
        let waited = now.duration_since(since);
        if waited < START_GRACE {
            let rest = START_GRACE - waited;
            *wake = Some(wake.map_or(rest, |other: SignedDuration| other.min(rest)));
            return waits;
        }
    }
    let told = container
        .and_then(|container| container.state.as_ref()?.waiting.as_ref()?.message.clone())
        .unwrap_or_default();
    let named: Vec<&str> =
        markers.iter().map(String::as_str).filter(|marker| told.contains(marker)).collect();
    let named = if named.is_empty() { markers.iter().map(String::as_str).collect() } else { named };
    // A kubelet says it in an event only.
    let which = match named.len() {
        0 | 1 => String::new(),
        _ => format!("; the events of Pod {} show which one", pod.name_any()),
    };
    Problem::new(
        PoolsReason::MarkerMissing,
        format!(
            "{pair} cannot start on Node {}: a marker file is missing ({}{which}), so the disk counts as \
             not mounted. Mount the disk. On a new disk, create the file once inside the mounted file \
             system",
            pair.node,
            named.join(", "),
        ),
    )
}
