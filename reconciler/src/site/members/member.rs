//! The members of a site, as every backend describes them. All decisions above the backends use this form.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::claims::BoundVolumes;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{Node, Pod};

use super::obstacle::{Cause, Obstacle};
use super::record::Record;
use super::{disk_check, identity};
use crate::observe::Role;
use crate::observe::kubernetes::{container_port, ready_condition};
use crate::site::desired::model::Site;
use crate::site::problem::Problem;
use crate::site::{Incarnation, Input};

/// Every member of a site.
#[derive(Default)]
pub(crate) struct Roster<'a> {
    /// The members, by name.
    pub(crate) all: BTreeMap<MemberName, Member<'a>>,
    /// Two records of an identity differ: no member is started and the layout is not changed.
    pub(crate) stopped: bool,
    /// The spec contradicts itself: the layout is not changed.
    pub(crate) conflict: bool,
    /// A pool member with a role has no Node any more, so the next new member may be meant to get its role.
    pub(crate) lost: bool,
    /// The image of each workload, and the one that is withheld from it.
    pub(crate) images: Vec<(&'a String, Option<&'a String>)>,
}

/// What all members of one backend have in common.
pub(crate) struct Profile {
    /// `layoutPolicy: Manual` leaves a member's role to the administrator.
    pub(crate) has_manual_roles: bool,
    /// A member's GarageNode has a recovery pin, which is written before its `status.nodeId`.
    pub(crate) has_recovery_pin: bool,
    /// Whose capacity a member's role has, as in "the pool's capacity".
    pub(crate) capacity_owner: &'static str,
    /// A clause to append that says how to lower that capacity; may be empty.
    pub(crate) lower_capacity: &'static str,
    /// Where the manual describes a new data disk beside the old metadata.
    pub(crate) new_data_disk: &'static str,
    /// R12: why a member whose identity was replaced gets no role, with the next step.
    pub(crate) replaced_identity: fn(&MemberName, NodeId) -> String,
    /// The next step if a member is permanently lost; `None` if that follows from the tags of its role.
    pub(crate) if_lost: Option<fn(&MemberName) -> String>,
}

/// One member.
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Member<'a> {
    /// Its name.
    pub(crate) name: MemberName,
    /// What its backend says about all of its members.
    pub(crate) profile: &'static Profile,
    /// Its GarageNode.
    pub(crate) record: Option<&'a Record>,
    /// The Node on which it runs, or last ran.
    pub(crate) node: Option<&'a Node>,
    /// Its Pod, unless that is terminating.
    pub(crate) pod: Option<&'a Pod>,
    /// That Pod was created from the current template.
    pub(crate) is_current: bool,
    /// The process in that Pod, once it runs and has an address.
    pub(crate) process: Option<Process>,
    /// The identity on which all records agree.
    pub(crate) recorded: Option<NodeId>,
    /// Its DaemonSet or StatefulSet exists and is usable.
    pub(crate) has_workload: bool,
    /// Why that workload does not ask for its Pod.
    pub(crate) inactive: Option<String>,
    /// What it lacks until its process runs and has reported its identity.
    pub(crate) lacks: Option<Problem>,
    /// When time alone changes `lacks`.
    pub(crate) wake_after: Option<SignedDuration>,
    /// The role that it should have, or why that is not known.
    pub(crate) role: Result<Role, String>,
    /// The capacity of that role in bytes.
    pub(crate) capacity: u64,
    /// Its stable RPC address, if it has one.
    pub(crate) public_address: Option<String>,
    /// The stable address at which other sites dial it. Unlike `public_address`, it may be that of the whole site.
    pub(crate) advertised_address: Option<String>,
    /// The image of its next Pod.
    pub(crate) image: &'a str,
    /// The image that replaces `image` once the members have their metadata snapshots.
    pub(crate) withheld_image: Option<&'a str>,
    /// The mount paths of its disks.
    pub(crate) mounts: Vec<String>,
    /// What its GarageNode is to record about its place.
    pub(crate) place: Place,
    /// Why it would not start again if its Pod ended.
    pub(crate) obstacle: Option<Obstacle>,
    /// Only its status is written, because of a damaged record, a conflict or another operator.
    pub(crate) skipped: bool,
    /// It is held out of service.
    pub(crate) held: bool,
    /// A replacement is changing its identity. Only that changes its records and its role, but it must keep running.
    pub(crate) replacing: bool,
}

/// Where a member on claims runs and what it is bound to. What is unknown stays as it is recorded.
#[derive(Default)]
pub(crate) struct Place {
    pub(crate) kubernetes_node: Option<String>,
    pub(crate) identity_node: Option<String>,
    pub(crate) bound_volumes: BoundVolumes,
    pub(crate) ran_as_default_user: Option<bool>,
}

/// A running process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Process {
    /// Which run.
    pub incarnation: Incarnation,
    /// Its own answer, once it was read.
    pub id: Option<NodeId>,
    /// Where its peers reach it.
    pub rpc: SocketAddr,
    /// Its Admin API.
    pub admin: SocketAddr,
}

impl Process {
    pub(crate) fn read(site: &Site, pod: &Pod, input: &Input<'_>) -> Option<Self> {
        let incarnation = identity::incarnation(pod)?;
        let id = input
            .memory
            .identities
            .get(&incarnation)
            .copied()
            .filter(|_| !disk_check::is_provisional(pod, input));
        let rpc = SocketAddr::new(incarnation.address, container_port(pod, "rpc").unwrap_or(site.ports.rpc));
        let admin =
            SocketAddr::new(incarnation.address, container_port(pod, "admin").unwrap_or(site.ports.admin));
        Some(Self { incarnation, id, rpc, admin })
    }
}

impl Member<'_> {
    /// The identity that its process reports, unless that contradicts a record.
    pub(crate) fn identity(&self) -> Option<NodeId> {
        let id = self.process.as_ref()?.id?;
        self.recorded.is_none_or(|recorded| recorded == id).then_some(id)
    }

    /// The recorded and the reported identity, if they differ (N10).
    pub(crate) fn other_identity(&self) -> Option<(NodeId, NodeId)> {
        let actual = self.process.as_ref()?.id?;
        self.recorded.filter(|recorded| *recorded != actual).map(|recorded| (recorded, actual))
    }

    /// Whether the operator changes nothing about it.
    pub(crate) fn is_left_alone(&self) -> bool {
        self.skipped && !self.replacing
    }

    /// The warning for a Pod that is the last thing that keeps a claim from being deleted.
    pub(crate) fn deleted_claim(&self) -> Option<&String> {
        self.obstacle.as_ref().filter(|it| it.cause == Cause::DeletedClaim).map(|it| &it.message)
    }

    /// The name of its Node.
    pub(crate) fn node_name(&self) -> Option<&str> {
        self.node?.metadata.name.as_deref()
    }

    /// Whether its Node is cordoned, which is how reboot tools announce a reboot.
    pub(crate) fn is_cordoned(&self) -> bool {
        self.node.and_then(|node| node.spec.as_ref()?.unschedulable) == Some(true)
    }

    /// N48: the cause of whatever else it lacks, if its Node is not Ready. A held member's machine may be switched off.
    pub(crate) fn machine_down(&self) -> Option<Problem> {
        let ready = ready_condition(self.node.filter(|_| !self.held)?)?;
        let node = self.node_name().filter(|_| ready.status != "True")?;
        let message = format!("Node {node} of member {} is down: it is not Ready", self.name);
        Some(Problem::new(PoolsReason::NodeNotReady, message))
    }

    /// What keeps its process from running or from being known.
    pub(crate) fn hindrance(&self) -> Option<Problem> {
        self.lacks.as_ref().map(|lacks| self.machine_down().unwrap_or_else(|| lacks.clone()))
    }
}

impl<'a> Roster<'a> {
    /// Whether the operator would start a new Pod of this member.
    pub(crate) fn starts(&self, member_name: &MemberName) -> bool {
        !self.stopped && self.all.get(member_name).is_some_and(|member| !member.is_left_alone())
    }

    /// Adds a member. One that has the identity of another stops all work on the site (N9).
    pub(crate) fn add(&mut self, member: Member<'a>, problems: &mut Vec<Problem>) {
        let claimed = |member: &Member<'_>| member.recorded.or_else(|| member.process.as_ref()?.id);
        let id = claimed(&member).filter(|_| !member.replacing);
        let same = |other: &&Member<'_>| !other.replacing && claimed(other) == id;
        if let Some((id, other)) = id.zip(self.all.values().find(same)) {
            self.stopped = true;
            problems.push(same_identity(&other.name, &member.name, id));
        }
        self.all.insert(member.name.clone(), member);
    }
}

/// What the records of one member say about its identity.
pub(crate) enum Recorded {
    /// They agree, or there is none.
    Agreed(Option<NodeId>),
    /// A replacement is moving them to this identity, so they may differ until it is done.
    Moving(NodeId),
    /// They differ.
    Differing(Problem),
}

/// Compares the records of a member, each given with its name (N9).
pub(crate) fn recorded(member: &MemberName, known: &[(&'static str, NodeId)], input: &Input<'_>) -> Recorded {
    let ids: BTreeSet<NodeId> = known.iter().map(|(_, id)| *id).collect();
    if let Some((replaced, from, to)) = identity::replacement(input)
        && replaced == *member
        && ids.iter().all(|id| *id == from || Some(*id) == to)
    {
        return Recorded::Moving(to.unwrap_or(from));
    }
    if ids.len() <= 1 {
        return Recorded::Agreed(ids.first().copied());
    }
    let told: Vec<String> = known.iter().map(|(what, id)| format!("{what} ({})", id.short())).collect();
    Recorded::Differing(Problem::new(
        PoolsReason::IdentityCollision,
        format!(
            "the records of {member} name different identities: {}. The operator takes no action until you correct them",
            told.join(", "),
        ),
    ))
}

/// Two members with one identity.
pub(crate) fn same_identity(one: &MemberName, other: &MemberName, id: NodeId) -> Problem {
    Problem::new(
        PoolsReason::IdentityCollision,
        format!(
            "{one} and {other} have the same identity ({}). The operator takes no action until you correct this (was a disk \
             copied?)",
            id.short(),
        ),
    )
}

/// `a is`, `a and b are`.
pub(crate) fn list(items: &BTreeSet<MemberName>, one: &str, many: &str) -> String {
    let names: Vec<String> = items.iter().map(ToString::to_string).collect();
    format!("{} {}", names.join(", "), if names.len() == 1 { one } else { many })
}
