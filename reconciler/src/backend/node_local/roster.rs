//! Describes the pool members in the form that every backend shares, and explains why one has no process.

use holdfast_crds::reports::conditions::PoolsReason;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::membership::{Member, Members};
use super::{gate, records};
use crate::site::desired::model::Site;
use crate::site::members::identity;
use crate::site::members::member::Place;
use crate::site::members::member::{self, Profile, Roster};
use crate::site::members::startup::{self, NotRunning, waits};
use crate::site::pods;
use crate::site::problem::Problem;
use crate::site::updates::upgrade;

pub(super) const PROFILE: Profile = Profile {
    has_manual_roles: true,
    has_recovery_pin: true,
    capacity_owner: "the pool's",
    lower_capacity: "",
    new_data_disk: "'Replace a disk step by step' in the manual",
    replaced_identity: |name, id| {
        format!(
            "{name} runs with an identity ({}) whose role went to another member while it was down. It gets no \
             role, because its disk has no record of what was deleted since. To add it as a new member, delete \
             everything in its metadata directory except the marker file, then delete its Pod. Otherwise, \
             remove the pool's labels from its Node",
            id.short()
        )
    },
    if_lost: None,
};

/// The pool members. Their identities have already been compared.
pub(crate) fn roster<'a>(site: &Site, members: &Members<'a>, now: Timestamp) -> Roster<'a> {
    Roster {
        all: members
            .all
            .iter()
            .map(|(member_name, member)| (member_name.clone(), describe(site, member, now)))
            .collect(),
        stopped: members.stopped,
        conflict: members.conflict,
        lost: members.lost,
        images: Vec::new(),
    }
}

/// One pool member.
pub(crate) fn describe<'a>(site: &Site, member: &Member<'a>, now: Timestamp) -> member::Member<'a> {
    let member_name = &member.pair;
    let mut wake_after = None;
    let lacks = lacks(site, member, now, &mut wake_after);
    let pool = member.pool;
    member::Member {
        name: member.pair.clone(),
        profile: &PROFILE,
        record: member.record,
        node: Some(member.node),
        pod: member.pod,
        is_current: member.pod.is_some_and(|pod| gate::is_from_template(member, pod)),
        process: member.process.clone(),
        recorded: member.recorded,
        has_workload: member.token.is_some(),
        inactive: (!member.is_active(site))
            .then(|| format!("the Node of {member_name} does not have the current activation label")),
        lacks,
        wake_after,
        role: records::desired(site, member)
            .ok_or_else(|| identity::lacks_zone(member.node_name.as_str(), site.zone_from.as_deref())),
        public_address: records::public_address(site, member),
        advertised_address: records::public_address(site, member),
        capacity: pool.capacity,
        image: &pool.image,
        withheld_image: pool.withheld_image.as_deref(),
        mounts: pool.volumes().into_iter().map(|volume| volume.mount).collect(),
        place: Place::default(),
        obstacle: None,
        skipped: member.skipped,
        held: member.held,
        replacing: member.replacing,
    }
}

/// Members that another operator is draining, by the records on their Nodes.
pub(crate) fn retiring(members: &Members<'_>) -> Vec<Problem> {
    let mut drains = Vec::new();
    for member in members.all.values() {
        if member.claim.as_ref().is_some_and(|claim| claim.retiring) {
            drains.push(Problem::new(
                PoolsReason::RemovalNotManaged,
                format!(
                    "the HostPath claim of {} is retiring: another operator is draining that member",
                    member.pair
                ),
            ));
        }
    }
    drains
}

/// What a member lacks until its process runs and has reported its identity.
fn lacks(
    site: &Site,
    member: &Member<'_>,
    now: Timestamp,
    requeue: &mut Option<SignedDuration>,
) -> Option<Problem> {
    let member_name = &member.pair;
    if member.held {
        return Some(startup::held(member_name, member.ended));
    }
    if member.token.is_none() {
        return Some(waits(format!("{member_name} waits for its DaemonSet")));
    }
    if !member.is_active(site) {
        return Some(waits(format!("{member_name} is not active on Node {}", member.node_name)));
    }
    let Some(pod) = member.pod else {
        return Some(match &member.unmade {
            Some(why) => Problem::new(PoolsReason::PodRefused, format!("{member_name} has no Pod: {why}")),
            None => waits(format!("{member_name} has no Pod yet")),
        });
    };
    let name = pod.name_any();
    if pods::is_gated(pod) {
        let image = pod.spec.as_ref().and_then(pods::garage_image);
        let why = image.filter(|_| upgrade::is_unwanted(&member.pool.image, member.pool.newest.as_ref(), pod)).map(|image| {
            format!(", because it has the image {image} instead of {}. If a policy changes images, let it keep the tag", member.pool.image)
        });
        return Some(waits(format!(
            "Pod {name} of {member_name} waits for its scheduling gate{}",
            why.unwrap_or_default()
        )));
    }
    if pods::node_name(pod).is_none() {
        let why = startup::scheduler_says(pod);
        return Some(waits(format!(
            "Pod {name} of {member_name} is not scheduled on Node {}{why}",
            member.node_name
        )));
    }
    if let Some(process) = &member.process {
        return startup::unidentified(member_name, pod, process);
    }
    Some(match startup::not_running(member_name, &PROFILE, member.node_name.as_str(), pod) {
        // A machine whose role went to another one returns as a new member, because its Node still has the pool's labels.
        NotRunning::Known(problem)
            if problem.reason == PoolsReason::DiskRefused && member.recorded.is_none() =>
        {
            let message = format!(
                "{}. If this machine should not be a member, run `kubectl holdfast remove -n {} {} {member_name}`",
                problem.message, site.id.namespace, site.id.name
            );
            Problem { message, ..problem }
        }
        NotRunning::Known(problem) => problem,
        NotRunning::Mounting { problem, .. } if member.pool.markers().is_empty() => problem,
        NotRunning::Mounting { problem, since } => {
            *requeue = startup::grace_left(since, now);
            if requeue.is_some() { problem } else { marker_missing(member, pod) }
        }
    })
}

/// N7: the kubelet does not start a Pod whose marker file is missing.
fn marker_missing(member: &Member<'_>, pod: &Pod) -> Problem {
    let (member_name, markers) = (&member.pair, member.pool.markers());
    let told = pods::garage_status(pod)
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
            "{member_name} cannot start on Node {}: a marker file is missing ({}{which}), so the disk counts as \
             not mounted. Mount the disk. On a new disk, create the file once inside the mounted file \
             system",
            member.node_name,
            named.join(", "),
        ),
    )
}
