//! The simulated site with an administrator who swaps a disk, a layout that travels by gossip, and writes that can fail.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::cluster::ACKNOWLEDGE_UNVERIFIED;
use k8s_openapi::api::core::v1::Node;
use serde_json::{Value, json};

use super::super::*;
use crate::act::Kind;
use crate::observe::Observation;
use crate::site::tests::world::{NAME, World as Kube, id};
use crate::testing::fixtures::faults::Fault;
use crate::testing::fixtures::layout::Garage;

/// The machine under maintenance, and the other two.
pub(crate) const SERVICED: &str = "kn-3";
pub(crate) const MEMBER: &str = "fast/kn-3";
pub(crate) const STAYS: [&str; 2] = ["kn-1", "kn-2"];
/// The identity that a new disk gets.
pub(crate) const NEW: u8 = 0xc3;

/// The member on that machine, on a site with a default group.
const ON_CLAIMS: &str = "site-a-storage-2";

/// What runs the members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backend {
    Pool,
    Claims,
}

pub(crate) fn old() -> NodeId {
    id(0x33)
}

/// What an administrator waits for next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Goal {
    /// The report that the disk may be wiped.
    Safe,
    /// The report that the member has returned with another identity.
    Named,
    /// The end of the replacement.
    Replaced,
    /// Nothing more.
    Done,
}

#[derive(Clone)]
pub(crate) struct MaintainedSite {
    pub backend: Backend,
    pub kube: Kube,
    /// The layout as each process knows it. It takes the place of `kube.layout`.
    pub garage: Garage,
    pub goal: Goal,
    /// The test stopped a second node, so the operator is not responsible for the quorum.
    pub second_failure: bool,
    /// The Kubernetes Node is off, and its kubelet with it.
    pub off: Option<String>,
    /// The administrator does not react to the conditions.
    pub admin_is_idle: bool,
    /// The Pods whose termination the watch has observed.
    pub ended: Vec<String>,
    /// When each process was last up.
    seen: BTreeMap<NodeId, i64>,
}

impl MaintainedSite {
    /// A proven site without a request.
    pub(crate) fn new() -> Self {
        Self::on(Backend::Pool)
    }

    pub(crate) fn on(backend: Backend) -> Self {
        Self::of(backend, Kube::proven(backend == Backend::Claims))
    }

    /// A site that has never run a proof.
    pub(crate) fn unproven(backend: Backend) -> Self {
        Self::of(backend, Kube::settled(backend == Backend::Claims))
    }

    fn of(backend: Backend, kube: Kube) -> Self {
        let ids: Vec<NodeId> = kube.running().into_iter().map(|(_, id)| id).collect();
        let garage = Garage::settled(kube.layout.version.0, &kube.layout.roles, &ids);
        let mut world = Self {
            backend,
            kube,
            garage,
            goal: Goal::Safe,
            second_failure: false,
            off: None,
            admin_is_idle: false,
            ended: Vec::new(),
            seen: BTreeMap::new(),
        };
        world.heartbeats(3600);
        world.advance(0);
        world
    }

    // ---- the state of the site

    /// Kubelets report each change, dated `ago` seconds back, and send a heartbeat every five minutes.
    fn heartbeats(&mut self, ago: i64) {
        let (off, now) = (self.off.clone(), self.kube.now());
        for (name, node) in self.kube.map::<Node>(Kind::Node) {
            let wanted = if off.as_ref() == Some(&name) { "Unknown" } else { "True" };
            let conditions = node.status.as_ref().and_then(|status| status.conditions.as_ref());
            let ready = conditions.and_then(|all| all.first()).filter(|condition| condition.status == wanted);
            let reported = ready.and_then(|condition| condition.last_heartbeat_time.as_ref());
            if reported.is_some_and(|at| wanted != "True" || now.duration_since(at.0).as_secs() < 300) {
                continue;
            }
            let changed = ready.and_then(|condition| condition.last_transition_time.as_ref());
            let changed =
                changed.map_or_else(|| now - jiff::SignedDuration::from_secs(ago), |at| at.0).to_string();
            self.kube.edit(Kind::Node, &name, |node| {
                node["status"]["conditions"] = json!([{"type": "Ready", "status": wanted,
                    "lastHeartbeatTime": now.to_string(), "lastTransitionTime": changed}]);
            });
        }
    }

    /// Lets time pass. Then kubelets and controllers act, processes start and stop, and the nodes gossip.
    pub(crate) fn advance(&mut self, seconds: i64) {
        self.kube.storage.advance(seconds);
        self.heartbeats(0);
        // The Pod of a machine that is off remains, because no kubelet confirms its termination.
        if self.off.as_deref() != Some(SERVICED) {
            self.kube.controllers();
        }
        let off = self.off.clone();
        let mut running = self.kube.running();
        running.retain(|(node, _)| off.as_ref() != Some(node));
        for (_, id) in &running {
            if !self.garage.nodes.contains_key(id) {
                self.garage.start_empty(*id);
                self.garage.strangers.insert(*id);
            }
        }
        let running = running.into_iter().map(|(_, id)| id).collect();
        self.garage.up = running;
        self.garage.tick();
        self.kube.storage.follow(&self.garage.newest().roles.keys().copied().collect(), &self.garage.up);
        assert!(self.second_failure || self.garage.serves(), "the site lost its quorum");
    }

    /// The name of the member on a machine.
    pub(crate) fn member(&self, node: &str) -> String {
        match self.backend {
            Backend::Pool => format!("fast/{node}"),
            Backend::Claims => {
                format!("{NAME}-storage-{}", self.kube.disks.keys().position(|it| it == node).unwrap())
            }
        }
    }

    /// The state of the switch of the member on a machine; `None` while it is stopped.
    pub(crate) fn label(&self, node: &str) -> Option<String> {
        if self.backend == Backend::Claims {
            let replicas = &self.kube.get(Kind::StatefulSet, &self.member(node))?["spec"]["replicas"];
            return (*replicas != 0).then(|| replicas.to_string());
        }
        let node = self.kube.get(Kind::Node, node)?;
        let labels = node["metadata"]["labels"].as_object()?;
        let found = labels.iter().find(|(key, _)| key.contains("-node-local-pool-"));
        found.map(|(_, value)| value.as_str().unwrap().to_owned())
    }

    fn has_pod(&self, node: &str) -> bool {
        let end =
            if self.backend == Backend::Pool { node.to_owned() } else { format!("{}-0", self.member(node)) };
        self.kube.of(Kind::Pod).iter().any(|pod| pod["metadata"]["name"].as_str().unwrap().ends_with(&end))
    }

    fn cluster(&self) -> &Value {
        self.kube.get(Kind::GarageCluster, NAME).unwrap()
    }

    pub(crate) fn service(&self) -> Option<NodeLocalService> {
        serde_json::from_value(self.cluster()["status"]["nodeLocalService"].clone()).unwrap()
    }

    pub(crate) fn phase(&self) -> Option<Phase> {
        self.service().map(|maintenance| maintenance.phase)
    }

    /// Reason and message of a condition.
    pub(crate) fn reported(&self, kind: ConditionType) -> (String, String) {
        let cluster = self.cluster();
        let conditions = cluster["status"]["conditions"].as_array().cloned().unwrap_or_default();
        let found = conditions.iter().find(|condition| condition["type"] == kind.as_str());
        let text = |key: &str| found.and_then(|c| c[key].as_str()).unwrap_or_default().to_owned();
        (text("reason"), text("message"))
    }

    // ---- the administrator's actions

    pub(crate) fn annotate(&mut self, key: &str, value: Option<&str>) {
        self.kube.edit(Kind::GarageCluster, NAME, |cluster| {
            if cluster["metadata"]["annotations"].is_null() {
                cluster["metadata"]["annotations"] = json!({});
            }
            let annotations = cluster["metadata"]["annotations"].as_object_mut().unwrap();
            match value {
                Some(value) => annotations.insert(key.to_owned(), value.into()),
                None => annotations.remove(key),
            };
        });
    }

    /// Sets the two annotations that the current goal needs.
    pub(crate) fn annotate_for_goal(&mut self) {
        let member = self.member(SERVICED);
        let replace = format!("{member}/{}", old());
        let wanted = match self.goal {
            Goal::Safe => [Some(member.as_str()), None],
            Goal::Named | Goal::Done => [None, None],
            Goal::Replaced => [None, Some(replace.as_str())],
        };
        let have = self.cluster()["metadata"]["annotations"].clone();
        for (key, wanted) in [OUT_OF_SERVICE, REPLACE_IDENTITY].into_iter().zip(wanted) {
            if have[key].as_str() != wanted {
                self.annotate(key, wanted);
            }
        }
    }

    /// The administrator reads the conditions and does the next step.
    fn administrate(&mut self) {
        if self.admin_is_idle {
            return;
        }
        let (hold, _) = self.reported(ConditionType::NodeLocalOutOfService);
        let (replaced, why) = self.reported(ConditionType::NodeLocalIdentityReplaced);
        let (pools, wanted) = self.reported(ConditionType::NodeLocalPoolsReady);
        // The next request removes the record of a completed replacement. Its refusal then names the new identity.
        let current = format!("the current identity is {}", id(NEW).short());
        match self.goal {
            Goal::Safe if hold == "SafeToService" => {
                self.kube.disks.get_mut(SERVICED).unwrap().id = id(NEW);
                for volume in ["metadata", "data"] {
                    self.kube.remove(Kind::PersistentVolumeClaim, &format!("{volume}-{ON_CLAIMS}-0"));
                }
                self.goal = Goal::Named;
            }
            Goal::Safe if hold == "WaitingForProof" && self.kube.proof_interval().is_none() => {
                self.kube.request_proof();
            }
            Goal::Named if hold == "DifferentIdentity" => self.goal = Goal::Replaced,
            Goal::Named if pools == "WaitingForReplacement" && wanted.contains(&self.member(SERVICED)) => {
                self.goal = Goal::Replaced;
            }
            Goal::Replaced
                if ["Replaced", "Spent"].contains(&replaced.as_str()) || why.contains(&current) =>
            {
                self.goal = Goal::Done;
            }
            _ => {}
        }
        self.annotate_for_goal();
    }

    /// Requests a proof, and takes turns until it is complete.
    pub(crate) fn prove(&mut self) {
        self.kube.request_proof();
        let is_complete = (0..60).any(|_| {
            self.turn();
            self.is_proven()
        });
        assert!(is_complete, "{:?}", self.reported(ConditionType::FullyReplicated));
    }

    fn is_proven(&self) -> bool {
        self.reported(ConditionType::FullyReplicated).0 == "Verified"
    }

    // ---- the reconciler

    /// A write to Kubernetes, which is counted and may fail. Returns whether its response reports success.
    fn write(&mut self, name: &'static str, action: &Action) -> bool {
        let fault = self.garage.faults.next(name);
        if matches!(fault, Some(Fault::Before | Fault::Late)) {
            return false;
        }
        self.garage.crashed = fault == Some(Fault::Crash);
        let before = self.kube.version;
        self.kube.perform(action);
        fault.is_none() && self.kube.version != before
    }

    fn act(&mut self, action: &Action) -> bool {
        if self.garage.crashed {
            return false;
        }
        match action {
            Action::Event(_) => true,
            Action::LaunchRepair { node, kind } => self.kube.storage.launch(*node, *kind),
            Action::Patch { target, .. }
            | Action::MergeStatus { target, .. }
            | Action::Delete { target, .. } => self.write(target.kind.as_str(), action),
            _ if self.kube.is_conflict(action) => false,
            Action::Create(object) | Action::Update(object) => self.write(object.kind.as_str(), action),
            other => self.garage.perform(other).executed(),
        }
    }

    /// One whole reconcile, as the controller runs it.
    pub(crate) fn reconcile(&mut self) -> ServiceStep {
        self.garage.crashed = false;
        let raw = self.cluster().clone();
        let mut kubernetes = self.kube.kubernetes();
        kubernetes.ended_pods = Arc::new(self.ended.iter().cloned().collect());
        let proven = kubernetes.cluster.verification().and_then(|it| it.layout_version);
        let recorded = self.service().and_then(|it| it.replacement?.layout_version).max(proven);
        let now = self.kube.now().as_second();
        let order: Vec<NodeId> = self.kube.running().into_iter().map(|(_, id)| id).collect();
        let mut garage = self.garage.view(&order, recorded);
        self.seen.extend(self.garage.up.iter().map(|id| (*id, now)));
        for (id, node) in garage.core.iter_mut().flat_map(|core| &mut core.nodes) {
            let seen = self.seen.get(id).filter(|_| !node.is_up);
            node.last_seen_secs_ago = seen.map(|at| u64::try_from(now - at).unwrap());
        }
        let scene = self.kube.scene_with(Observation { kubernetes, garage }, &self.kube.storage);
        let decision = self.kube.decide(&scene);
        let decided = &decision.plans.maintenance;
        assert!(decided.checks.is_empty() || decided.actions.is_empty(), "an action precedes its dry run");
        self.check_conditions(decided);
        decision.execute(&scene, |action| {
            let (is_of_maintenance, had_label) =
                (decided.actions.contains(action), self.label(SERVICED).is_some());
            if is_of_maintenance {
                self.check_stop(action, &raw);
            }
            let is_executed = self.act(action);
            assert!(
                is_of_maintenance || !had_label || self.label(SERVICED).is_some(),
                "another planner than the hold stopped the member"
            );
            self.check();
            is_executed
        });
        decision.plans.maintenance
    }

    // ---- invariants

    fn check_conditions(&self, decided: &ServiceStep) {
        let reported = decided.out_of_service.as_ref();
        if reported.is_some_and(Condition::is_true) {
            let node = decided.service.as_ref().unwrap().kubernetes_node.as_str();
            assert_eq!(self.label(node), None, "safe with its label");
            assert!(!self.has_pod(node), "safe with its Pod");
            assert!(!self.garage.up.contains(&self.kube.disks[node].id), "safe and up");
            let hold = &self.cluster()["metadata"]["annotations"][OUT_OF_SERVICE];
            assert_eq!(*hold, self.member(node), "safe without a request");
            for (_, other) in self.kube.disks.iter().filter(|(other, _)| *other != node) {
                assert_eq!(
                    self.kube.storage.lacked_by(other.id),
                    0,
                    "safe, but {} lacks data",
                    other.id.short()
                );
            }
        }
    }

    /// A hold stops its member only if its preconditions are met.
    fn check_stop(&self, action: &Action, raw: &Value) {
        let Action::Patch { target, patch, .. } = action else { return };
        let text = serde_json::to_string(patch).unwrap();
        let has_successor = self.service().is_some_and(|maintenance| maintenance.successor_node.is_some());
        let stopped = match target.kind {
            Kind::Node if text.contains("\"remove\"") && !has_successor => target.name.clone(),
            Kind::StatefulSet => {
                self.kube.disks.keys().find(|node| self.member(node) == target.name).unwrap().clone()
            }
            _ => return,
        };
        let asked = self.member(&stopped);
        assert_eq!(
            raw["metadata"]["annotations"][OUT_OF_SERVICE], asked,
            "a member is stopped without a request"
        );
        let mut others = self.kube.disks.iter().filter(|(node, _)| **node != stopped);
        assert!(others.all(|(_, disk)| self.garage.up.contains(&disk.id)), "another member is down");
        let again = self.service().is_some_and(|maintenance| maintenance.activation_returns.is_some());
        let acknowledged = raw["metadata"]["annotations"][ACKNOWLEDGE_UNVERIFIED] == old().to_string();
        assert!(again || acknowledged || self.is_proven(), "a member is stopped without a proof");
    }

    pub(crate) fn check(&self) {
        for (node, known) in self.garage.nodes.iter().filter(|(_, known)| known.version > 0) {
            let (was, is) = (known.roles.contains_key(&old()), known.roles.contains_key(&id(NEW)));
            assert!(was != is, "never both, never neither: {}", node.short());
        }
        assert_eq!(self.kube.storage.deleted_by_us, [], "a repair deleted a block");
        for (number, made) in &self.garage.made {
            assert_eq!(made.len(), 1, "version {number} was applied more than once");
        }
        let replaced = self.service().and_then(|maintenance| Some(maintenance.replacement?.old_node_id));
        let meant = |skipped: &NodeId| *skipped == old() || Some(*skipped) == replaced;
        assert!(self.garage.skipped.iter().all(meant), "another node was skipped");
    }

    /// Takes turns until the hold or the replacement is in this phase.
    pub(crate) fn turn_to(&mut self, phase: Phase) {
        for _ in 0..60 {
            if self.phase() == Some(phase) {
                return;
            }
            self.turn();
        }
        panic!("no {phase:?}: {:?}", self.reported(ConditionType::NodeLocalOutOfService));
    }

    /// The administrator reacts, time advances, and one reconcile runs.
    pub(crate) fn turn(&mut self) -> ServiceStep {
        self.administrate();
        self.advance(self.kube.proof_interval().unwrap_or(10));
        let decided = self.reconcile();
        self.check();
        decided
    }

    /// Whether the administrator has reached the last goal, and the replacement has ended.
    pub(crate) fn is_at_its_end(&self) -> bool {
        self.goal == Goal::Done && self.phase() == Some(Phase::Completed)
    }

    /// Runs the scenario until nothing is left to do.
    pub(crate) fn finish(&mut self, about: &dyn std::fmt::Debug) {
        let mut quiet = 0;
        for _ in 0..150 {
            let before = self.garage.faults.made();
            self.turn();
            quiet =
                if self.goal == Goal::Done && self.garage.faults.made() == before { quiet + 1 } else { 0 };
            if quiet == 4 {
                break;
            }
        }
        let state = || {
            format!(
                "{about:?}: {:?} {:?}\n{:?}\n{:?}\n{:?}\n{:?}",
                self.goal,
                self.service(),
                self.reported(ConditionType::NodeLocalOutOfService),
                self.reported(ConditionType::NodeLocalIdentityReplaced),
                self.reported(ConditionType::NodeLocalPoolsReady),
                self.garage.nodes,
            )
        };
        assert_eq!(quiet, 4, "no end: {}", state());
        assert!(matches!(self.phase(), None | Some(Phase::Completed)), "{}", state());
        let known = self.garage.newest();
        assert!(known.roles.contains_key(&id(NEW)) && known.trackers.is_none(), "{}", state());
        for member in ["kn-1", "kn-2", "kn-3"].into_iter().filter(|_| self.backend == Backend::Pool) {
            let node = self.kube.get(Kind::Node, member).unwrap().to_string();
            let wanted = self.kube.disks[member].id.to_string();
            assert!(
                node.matches(&wanted).count() >= 2,
                "the claim and the annotation of {member}: {}",
                state()
            );
        }
        let wanted = id(NEW).to_string();
        let is_serviced =
            |it: &&Value| it["spec"]["kubernetesNodeName"] == SERVICED || it["metadata"]["name"] == ON_CLAIMS;
        let record = self.kube.of(Kind::GarageNode).into_iter().find(is_serviced).unwrap();
        assert_eq!(record["status"]["nodeId"], wanted, "{}", state());
        let is_pinned = record["metadata"]["annotations"].to_string().contains(&wanted);
        assert_eq!(is_pinned, self.backend == Backend::Pool, "{}", state());
        assert_eq!(self.reported(ConditionType::NodeLocalPoolsReady).0, "Converged", "{}", state());
    }
}
