//! H23: a site's Nodes and Pods as they are now, compared with its status.

use std::collections::BTreeMap;

use crate::observe::kubernetes::ready_condition;
use crate::site::members::identity::incarnation;
use holdfast_crds::ids::MemberName;
use holdfast_crds::names::kubernetes::OUT_OF_SERVICE_TAINT;
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::removal::{Removal, RemovalPhase};
use holdfast_crds::reports::conditions::{ConditionType, NodeReadyReason, PoolsReason};
use holdfast_crds::reports::disruption::run_hash;
use holdfast_crds::reports::status::NodeLocalService;
use holdfast_crds::resources::node::GarageNode;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt as _;

use super::backend::is_pod_of;
pub use super::backend::node_of;
use crate::site_requests::SiteView;
use crate::site_requests::notice::{Notice, Reason};

/// The conditions that, when True, permit stopping a machine or wiping a disk.
pub const PERMISSIONS: [ConditionType; 3] =
    [ConditionType::DisruptionAllowed, ConditionType::NodeLocalOutOfService, ConditionType::FullyReplicated];

/// Whether the operator reports that a member's process has another identity than the recorded one.
pub(crate) fn has_other_identity(node: &GarageNode) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|it| {
        it.type_ == ConditionType::Ready.as_str() && it.reason == NodeReadyReason::ReconcileFailed.as_str()
    })
}

/// A site's Pods, and those of its Nodes that exist.
#[derive(Debug, Clone, Default)]
pub struct Machines {
    /// The Pods.
    pub pods: Vec<Pod>,
    /// The Nodes, by name.
    pub nodes: BTreeMap<String, Node>,
}

/// The state of the Node on which a member runs or last ran.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Machine {
    /// It is Ready.
    Ready,
    /// It is not Ready. Its processes may still run.
    Down,
    /// It has the taint that declares it off.
    DeclaredOff,
    /// Its Node object does not exist.
    Deleted,
    /// The member has never run.
    Unknown,
}

impl Machine {
    /// Of a Node as it was read.
    pub fn of(node: Option<&Node>) -> Self {
        let Some(node) = node else { return Self::Deleted };
        let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
        if taints.any(|taint| taint.key == OUT_OF_SERVICE_TAINT) {
            Self::DeclaredOff
        } else if ready_condition(node).is_some_and(|ready| ready.status == "True") {
            Self::Ready
        } else {
            Self::Down
        }
    }

    /// The command that lets Pods run on a Node that was declared off.
    pub fn untaint_command(node: &str) -> String {
        format!("kubectl taint nodes {node} {OUT_OF_SERVICE_TAINT}-")
    }
}

impl Machines {
    /// Whether Garage runs in a Pod of the member.
    pub(crate) fn runs(&self, member: &MemberName) -> bool {
        self.pods_of(member).any(|pod| self.run(pod).is_some())
    }

    /// H30: a notice for a storage member other than `held` whose Garage does not run.
    pub fn other_stopped(&self, site: &SiteView, held: &MemberName) -> Option<Notice> {
        let (other, _) = stored(site).find(|(other, _)| other != held && !self.runs(other))?;
        Some(Notice::new(Reason::StatusOutdated, format!("Garage is not running on {other}")))
    }

    /// The machines that are down, and whether the status is outdated.
    pub fn notices(&self, site: &SiteView) -> Vec<Notice> {
        let held = site
            .cluster
            .service()
            .filter(|maintenance| maintenance.is_off())
            .and_then(NodeLocalService::member_name);
        let down = stored(site).filter(|(member_name, _)| Some(member_name) != held.as_ref()).filter_map(|(member_name, member)| {
            let node = self.node(&member_name, member)?;
            let replace = format!("run `kubectl holdfast replace-disk{} {member_name}`", site.arguments());
            let message = format!(
                "Node {node} of member {member_name} is down: it {}. Do not stop another member. Start the machine; if it or its disk is lost, \
                 {}",
                self.fault(node)?,
                Remedies::of(&site.cluster).advise(Remedy::Rescue, &replace)
            );
            Some(Notice::new(Reason::NodeDown, message))
        });
        let outdated = self.change(site).map(|change| {
            Notice::new(
                Reason::StatusOutdated,
                format!("Do not rely on this status. It does not show yet that {change}"),
            )
        });
        down.chain(outdated).collect()
    }

    /// The first fact that contradicts a condition of [`PERMISSIONS`] that is True.
    fn change(&self, site: &SiteView) -> Option<String> {
        let status = site.cluster.status.as_ref()?;
        let granted = |kind: ConditionType| status.condition(kind.as_str()).filter(|c| c.status == "True");
        let oldest = PERMISSIONS.into_iter().filter_map(granted).map(|c| c.observed_generation).min()?;
        if oldest.is_some() && oldest < site.cluster.metadata.generation {
            return Some("the spec has changed".to_owned());
        }
        let serviced = site
            .cluster
            .service()
            .filter(|maintenance| maintenance.is_under_way())
            .and_then(NodeLocalService::member_name);
        if let Some(held) =
            serviced.as_ref().filter(|_| granted(ConditionType::NodeLocalOutOfService).is_some())
            && let Some(pod) = self.pods_of(held).next()
        {
            return Some(format!("the held member {held} has Pod {}", pod.name_any()));
        }
        let runs = status.disruption.as_ref().map(|disruption| &disruption.runs);
        // A6: the operator stops a member after the proof, while it still has its gateway role.
        let stopped = site
            .cluster
            .removal()
            .filter(|it| matches!(it.phase, RemovalPhase::Stopping | RemovalPhase::Cleaning))
            .and_then(Removal::member_name);
        let is_expected =
            |name: &MemberName| ![&serviced, &stopped].iter().any(|it| it.as_ref() == Some(name));
        for (member_name, member) in stored(site).filter(|(member_name, _)| is_expected(member_name)) {
            if let Some((node, fault)) =
                self.node(&member_name, member).and_then(|node| Some((node, self.fault(node)?)))
            {
                return Some(format!("Node {node} {fault}"));
            }
            let now: Vec<String> = self.pods_of(&member_name).filter_map(|pod| self.run(pod)).collect();
            if now.is_empty() {
                return Some(format!("Garage is not running on {member_name}"));
            }
            if runs
                .zip(member.node_id())
                .and_then(|(runs, id)| runs.get(&id))
                .is_some_and(|then| !now.contains(then))
            {
                return Some(format!("Garage was restarted on {member_name}"));
            }
        }
        // Storage nodes without a GarageNode are known only by their runs.
        let is_up = |run: &String| {
            let pod = self.pods.iter().find(|pod| self.run(pod).as_ref() == Some(run));
            pod.and_then(node_of).is_some_and(|node| self.fault(node).is_none())
        };
        granted(ConditionType::DisruptionAllowed)?;
        let (id, _) = runs?.iter().find(|(_, run)| !is_up(run))?;
        Some(format!("storage node {} is down or was restarted", id.short()))
    }

    /// What is wrong with a Node.
    fn fault(&self, name: &str) -> Option<&'static str> {
        let Some(node) = self.nodes.get(name) else { return Some("does not exist") };
        ready_condition(node).is_some_and(|ready| ready.status != "True").then_some("is not Ready")
    }

    /// The Node of a member. One on claims is wherever its Pod is.
    fn node<'a>(&'a self, member_name: &MemberName, member: &'a GarageNode) -> Option<&'a str> {
        self.pods
            .iter()
            .filter(|pod| is_pod_of(pod, member_name))
            .find_map(node_of)
            .or_else(|| member.last_node())
    }

    fn pods_of(&self, member: &MemberName) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(move |pod| is_pod_of(pod, member))
    }

    /// The run of a Pod's Garage, in the form of `status.disruption.runs`.
    fn run(&self, pod: &Pod) -> Option<String> {
        let process = incarnation(pod)?;
        let info = self.nodes.get(node_of(pod)?).and_then(|node| node.status.as_ref()?.node_info.as_ref());
        let boot = info.map_or("", |info| info.boot_id.as_str());
        Some(run_hash(&process.pod_uid, process.restarts, boot))
    }
}

/// The members that have a role.
fn stored(site: &SiteView) -> impl Iterator<Item = (MemberName, &GarageNode)> {
    let in_layout = site.members().filter(|node| node.status.as_ref().is_some_and(|status| status.in_layout));
    in_layout.filter_map(|node| Some((node.member()?, node)))
}

/// What the status itself says of a machine that is down, for a user who cannot read Nodes.
pub fn down_by_status(site: &SiteView) -> Option<Notice> {
    let pools = site.cluster.condition(ConditionType::NodeLocalPoolsReady)?;
    (pools.reason == PoolsReason::NodeNotReady.as_str())
        .then(|| Notice::new(Reason::NodeDown, &pools.message))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::fixtures::objects::{cluster, member, node, pod, service, status};

    fn site(status: &Value) -> SiteView {
        SiteView::new(cluster(&json!({}), status), (1..=3).map(member).collect())
    }

    /// Three healthy machines after a change of the Pod and the Node of `kn-1`; null removes either.
    fn machines(change: impl Fn(&mut Value, &mut Value)) -> Machines {
        let (mut first_pod, mut first_node) = (pod(1), node("True"));
        change(&mut first_pod, &mut first_node);
        let pods = [first_pod, pod(2), pod(3)].into_iter().filter(Value::is_object);
        let nodes = [("kn-1", first_node), ("kn-2", node("True")), ("kn-3", node("True"))];
        let nodes = nodes.into_iter().filter(|(_, node)| node.is_object());
        Machines {
            pods: pods.map(|pod| serde_json::from_value(pod).unwrap()).collect(),
            nodes: nodes
                .map(|(name, node)| (name.to_owned(), serde_json::from_value(node).unwrap()))
                .collect(),
        }
    }

    fn changes() -> [(Machines, &'static str); 7] {
        let restarted = "Garage was restarted on fast/kn-1";
        [
            (machines(|_, it| *it = node("Unknown")), "Node kn-1 is not Ready"),
            (machines(|_, it| *it = Value::Null), "Node kn-1 does not exist"),
            (machines(|_, it| it["status"]["nodeInfo"]["bootID"] = json!("next")), restarted),
            (machines(|it, _| it["metadata"]["uid"] = json!("next")), restarted),
            (machines(|it, _| it["status"]["containerStatuses"][0]["restartCount"] = json!(1)), restarted),
            (machines(|it, _| *it = Value::Null), "Garage is not running on fast/kn-1"),
            (
                machines(|it, _| it["metadata"]["deletionTimestamp"] = json!("2026-01-02T03:00:00Z")),
                "Garage is not running on fast/kn-1",
            ),
        ]
    }

    #[test]
    fn a_true_condition_is_outdated_by_any_change_of_a_members_node_or_pod() {
        for kind in PERMISSIONS.map(ConditionType::as_str) {
            assert_eq!(machines(|_, _| ()).notices(&site(&status(kind, "True"))), []);
            for (machines, change) in changes() {
                assert_eq!(machines.change(&site(&status(kind, "True"))).as_deref(), Some(change), "{kind}");
                assert_eq!(machines.change(&site(&status(kind, "False"))), None, "{kind}: {change}");
            }
            let mut edited = site(&status(kind, "True"));
            edited.cluster.metadata.generation = Some(2);
            assert_eq!(machines(|_, _| ()).change(&edited).as_deref(), Some("the spec has changed"));
        }
    }

    #[test]
    fn a_step_on_a_disk_learns_of_another_stopped_member_without_any_true_condition() {
        let (site, machines) =
            (site(&status("FullyReplicated", "False")), machines(|it, _| *it = Value::Null));
        let notice = |held| machines.other_stopped(&site, &MemberName::in_pool("fast", held).unwrap());
        assert_eq!(notice("kn-1"), None);
        assert!(notice("kn-2").is_some_and(|it| it.is_stale() && it.message.contains("fast/kn-1")));
    }

    #[test]
    fn only_the_member_that_its_removal_stops_may_be_gone() {
        for (member, phase, is_outdated) in [
            ("fast/kn-1", "Stopping", false),
            ("fast/kn-1", "Cleaning", false),
            ("fast/kn-1", "Verifying", true),
            ("fast/kn-2", "Stopping", true),
        ] {
            let mut status = status("FullyReplicated", "True");
            let removal =
                json!({"member": member, "garageNode": "n", "phase": phase, "since": "2026-01-02T03:00:00Z"});
            status["memberRemoval"] = json!({"acceptsRequests": true, "current": removal});
            let change = machines(|it, _| *it = Value::Null).change(&site(&status));
            assert_eq!(change.is_some(), is_outdated, "{member} {phase}");
        }
    }

    #[test]
    fn a_storage_node_outside_of_the_pools_is_compared_by_its_run() {
        let site = SiteView::new(cluster(&json!({}), &status("DisruptionAllowed", "True")), Vec::new());
        assert_eq!(machines(|_, _| ()).change(&site), None);
        for (machines, change) in changes() {
            assert!(machines.change(&site).unwrap().contains("0101010101010101"), "{change}");
        }
    }

    #[test]
    fn a_held_member_may_be_switched_off_and_must_have_no_pod() {
        let mut held = status("NodeLocalOutOfService", "True");
        held["nodeLocalService"] = service("kn-1", "OutOfService", "OutOfService");
        let off = machines(|pod, it| (*pod, *it) = (Value::Null, node("Unknown")));
        assert_eq!(off.notices(&site(&held)), []);
        let change = machines(|_, _| ()).change(&site(&held));
        assert_eq!(change.as_deref(), Some("the held member fast/kn-1 has Pod pod-1"));
    }
}
