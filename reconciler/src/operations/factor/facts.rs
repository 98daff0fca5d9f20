//! What a change of the replication factor is decided from.

use std::collections::BTreeMap;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::start::Report;

use crate::observe::{Core, FailedReads, GarageView, Observation, Role, evaluate};
use crate::operations::proof::Timings;
use crate::operations::rollout::{Copied, Pending};
use crate::site::members::disk_check;
use crate::site::members::member::{self, Process, Roster};
use crate::site::pods;
use crate::site::updates::{image, upgrade};

/// The inputs of one reconcile.
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Facts<'a> {
    pub(crate) cluster: &'a GarageCluster,
    pub(crate) nodes: Vec<&'a GarageNode>,
    /// What Garage reports, also while the other planners are not shown it.
    pub(crate) garage: &'a GarageView,
    pub(crate) failed_reads: &'a FailedReads,
    /// The members, or why nothing may be done to them now.
    pub(crate) members: Result<Vec<Member>, String>,
    /// The templates of all workloads are those of the stored phase.
    pub(crate) has_templates: bool,
    /// Another operation that controls a member or the layout.
    pub(crate) conflict: Option<String>,
    /// The factor of the member that has run longest.
    pub(crate) running: Option<i64>,
    /// This operator runs the members.
    pub(crate) is_managed: bool,
    /// A Pod that does not listen for clients exists, possibly of an earlier GarageCluster.
    pub(crate) has_closed_pod: bool,
    /// What an administrator must decide about members that found blocks beside their empty metadata, unless that is confirmed.
    pub(crate) found_blocks: Option<String>,
    /// The operator can add its init container to a Pod.
    pub(crate) has_own_image: bool,
    pub(crate) proof: Proof,
    /// Snapshot requests, by [`Pending::run`].
    pub(crate) copies: &'a BTreeMap<String, Copied>,
    /// The baseline of the sync round for which every member has accepted a tables repair.
    pub(crate) repaired: Option<&'a str>,
    /// Whether the ledger says that this change was completed; `None` if it was not read.
    pub(crate) is_in_ledger: Option<bool>,
    /// Why the ledger could not be read.
    pub(crate) ledger_error: Option<crate::garage::Error>,
    pub(crate) timings: &'a Timings,
    pub(crate) now: Time,
}

/// The proof of redundancy after this reconcile.
#[derive(Debug, Clone, Default)]
pub(crate) struct Proof {
    /// When it started, if it is complete and valid.
    pub(crate) valid_since: Option<Time>,
    /// It is running, and needs no attention.
    pub(crate) is_working: bool,
    /// The reason of `FullyReplicated`.
    pub(crate) reason: &'static str,
}

/// One member.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Member {
    pub(crate) name: MemberName,
    /// Its process, if that runs with the member's identity.
    pub(crate) process: Option<(NodeId, Process)>,
    /// Why there is no such process.
    pub(crate) hindrance: Option<String>,
    /// The deletion of its Pod, if that is not of the current template.
    pub(crate) restart: Option<crate::act::Action>,
    /// Its Pod does not listen for clients.
    pub(crate) is_closed: bool,
    /// Why it would not start again.
    pub(crate) obstacle: Option<String>,
    /// A restart would bring another Garage version, now or once its snapshot is taken.
    pub(crate) changes_version: bool,
    /// The role that its spec asks for.
    pub(crate) role: Result<Role, String>,
    pub(crate) snapshot: Option<Pending>,
    /// The name of its Node.
    pub(crate) node: Option<String>,
    /// What the check of its disks has reported.
    pub(crate) disk_check: Report,
}

impl Member {
    pub(crate) fn id(&self) -> Option<NodeId> {
        self.process.as_ref().map(|(id, _)| *id)
    }

    /// Its identity, or why it does not run.
    pub(super) fn started(&self) -> Result<NodeId, String> {
        self.id()
            .ok_or_else(|| self.hindrance.clone().unwrap_or_else(|| format!("{} does not run", self.name)))
    }

    /// Identifies its process.
    pub(super) fn run(&self) -> Option<String> {
        self.process
            .as_ref()
            .map(|(_, process)| format!("{}/{}", process.incarnation.pod_uid, process.incarnation.restarts))
    }
}

/// The members of a roster.
pub(crate) fn members(roster: &Roster<'_>, observation: &Observation) -> Result<Vec<Member>, String> {
    if roster.stopped || roster.conflict {
        return Err("the records of the members contradict each other; see NodeLocalPoolsReady".to_owned());
    }
    Ok(roster.all.values().map(|member| describe(member, observation)).collect())
}

fn describe(member: &member::Member<'_>, observation: &Observation) -> Member {
    let pod = member.pod.filter(|pod| !pods::is_gated(pod));
    let id = member.identity().filter(|_| !member.skipped && !member.held);
    let runs = pod.and_then(|pod| pods::garage_image(pod.spec.as_ref()?));
    let other_identity = || {
        member
            .other_identity()
            .map(|_| format!("{} runs with another identity, so its own disk is not mounted", member.name))
    };
    let skipped = || member.skipped.then(|| format!("{} is suspended or being replaced", member.name));
    Member {
        name: member.name.clone(),
        process: id.zip(member.process.clone()),
        hindrance: member.hindrance().map(|problem| problem.message).or_else(other_identity).or_else(skipped),
        restart: pod.filter(|_| !member.is_current && !member.is_left_alone()).map(pods::delete),
        is_closed: pod.is_some_and(pods::is_closed),
        obstacle: member.obstacle.as_ref().map(|obstacle| obstacle.message.clone()),
        changes_version: member.withheld_image.is_some()
            || runs.is_some_and(|runs| image::is_another_version(runs, member.image)),
        role: member.role.clone(),
        snapshot: id.map(|id| upgrade::for_snapshot(member, id, observation)),
        node: member.node_name().map(str::to_owned),
        disk_check: pod.and_then(disk_check::report).unwrap_or_default(),
    }
}

impl Facts<'_> {
    pub(super) fn core(&self) -> Result<&Core, String> {
        self.garage.core.as_ref().map_err(|why| format!("Garage is not observed ({})", why.what))
    }

    /// Garage's view, if it has a layout.
    pub(super) fn layout(&self) -> Option<&Core> {
        self.core().ok().filter(|core| evaluate::storage_nodes(core).next().is_some())
    }

    /// Checks that each of these members reports that it sees all others.
    pub(super) fn check_connected(&self, members: &[(&Member, NodeId)]) -> Result<(), String> {
        for (member, id) in members {
            let view = self.garage.peer_views.as_ref().and_then(|views| views.get(id)?.as_ref().ok());
            let view =
                view.ok_or_else(|| format!("{} has not reported which members it sees", member.name))?;
            if let Some((unseen, _)) = members.iter().find(|(_, other)| !view.up.contains(other)) {
                return Err(format!("{} does not see {}", member.name, unseen.name));
            }
        }
        Ok(())
    }

    /// The member of each storage role. The error names one that does not run.
    pub(super) fn holders<'m>(
        &self,
        members: &'m [Member],
        core: &Core,
    ) -> Result<Vec<(&'m Member, NodeId)>, String> {
        let holder = |id: NodeId| {
            let member = members.iter().find(|member| member.id() == Some(id));
            member.map(|member| (member, id)).ok_or_else(|| {
                let name =
                    self.nodes.iter().find(|node| node.node_id() == Some(id)).and_then(|node| node.member());
                let member = members.iter().find(|member| Some(&member.name) == name.as_ref());
                member
                    .and_then(|member| member.hindrance.clone())
                    .unwrap_or_else(|| format!("node {} does not run", id.short()))
            })
        };
        evaluate::storage_nodes(core).map(holder).collect()
    }
}
