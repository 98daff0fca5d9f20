//! The simulated site: an API server's objects, the controllers that act on them, and Garage processes. A plan can be performed
//! one action at a time, with a restart of the operator in between.
#![allow(missing_docs, clippy::unwrap_used, clippy::panic, clippy::missing_panics_doc)]

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

use holdfast_crds::ids::NodeId;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Garage, GarageVersion, answers};
use crate::act::{self, Action, Kind, Object, Target};
use crate::garage::ledger::{Entry, Stored};
use crate::observe::{
    GarageView, KubernetesView, Layout, NodeState, NotObserved, Observation, Partition, Requests, Role,
    StagedChange, Worker, WorkerState,
};
use crate::site::members::identity;
use crate::site::runtime::speed;
use crate::site::{Input, Memory, Settings, SitePlan, recovery};
use crate::site_plan::step;
use crate::status::{NextStatus, plan as plan_status};

pub(crate) const NAMESPACE: &str = "objects";
pub(crate) const NAME: &str = "site-a";
pub(crate) const UID: &str = "2b7c9e10-4d3f-4a6b-8c21-0f5e6d7a8b9c";
pub(crate) const DAEMON_SET_UID: &str = "7d9a1f34-52c8-4e0b-9a67-3c1b2d4e5f60";

pub(crate) fn now() -> Timestamp {
    "2026-11-30T01:00:00Z".parse().unwrap()
}

/// A site with one pool, and as many Nodes as named.
pub fn cluster() -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta2",
        "kind": "GarageCluster",
        "metadata": { "name": NAME, "namespace": NAMESPACE, "uid": UID, "resourceVersion": "1", "generation": 1 },
        "spec": {
            "zone": "rack-1",
            "defaultNodeTags": ["row:7"],
            "replication": { "factor": 3 },
            "admin": { "adminTokenSecretRef": { "name": "site-a-admin", "key": "admin-token" } },
            "storage": {
                "replicas": 0,
                "nodeLocalPools": [{
                    "name": "fast",
                    "selector": { "matchLabels": { "disk": "fast" } },
                    "capacity": "2Ti",
                    "metadata": { "hostPath": "/srv/garage/fast/meta", "hostPathType": "Directory" },
                    "data": { "hostPath": "/srv/garage/fast/data", "hostPathType": "Directory" },
                }],
            },
        },
    })
}

/// One Garage process's disk.
#[derive(Debug, Clone)]
pub struct Disk {
    pub id: NodeId,
    pub mounted: bool,
}

/// The identity of the disk in the Node of this number.
fn identity(index: usize) -> NodeId {
    match u8::try_from(index) {
        Ok(small) if small < 15 => id(0x11 * (small + 1)),
        _ => {
            let mut bytes = [0xf0; 32];
            bytes[..8].copy_from_slice(&(index as u64).to_be_bytes());
            NodeId::from_bytes(bytes)
        }
    }
}

#[derive(Debug, Clone)]
pub struct World {
    /// The cluster's name.
    pub name: String,
    pub objects: BTreeMap<Target, Value>,
    pub disks: BTreeMap<String, Disk>,
    pub layout: Layout,
    /// The tables, blocks and workers of the nodes, and the clock. Only whole reconciles read them.
    pub storage: Garage,
    pub connected: BTreeSet<NodeId>,
    pub version: u64,
    pub settings: Settings,
    pub held: Option<holdfast_crds::ids::MemberName>,
    /// Every layout version that was made, with its roles.
    pub versions: Vec<BTreeMap<NodeId, Role>>,
    pub variables: BTreeMap<(NodeId, String), String>,
    /// Each node's pending block checks, for plans of the members alone. The model has too few blocks for a backlog.
    pub queues: BTreeMap<NodeId, u64>,
    /// What clients asked of each node.
    pub requests: BTreeMap<NodeId, Requests>,
    pub writes: u32,
    /// The ledger in Garage.
    pub(crate) ledger: Vec<Stored>,
    /// Identities whose own layout still gives them the role that they lost.
    pub missed_removal: BTreeSet<NodeId>,
    /// Each reconcile is decided again with nonsense in place of every message, and must come to the same.
    pub checks_messages: bool,
    typed: Typed,
}

/// Objects as they were read last, by resource version: a sweep reads the same ones over and over.
#[derive(Debug, Default)]
struct Typed(Mutex<BTreeMap<Target, Versioned>>);

/// A resource version, and the object that it stands for.
type Versioned = (Value, Arc<dyn Any + Send + Sync>);

impl Clone for Typed {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.0.lock().unwrap().clone()))
    }
}

impl Typed {
    fn read<T: DeserializeOwned + Send + Sync + 'static>(&self, target: &Target, value: &Value) -> Arc<T> {
        let mut cached = self.0.lock().unwrap();
        let version = &value["metadata"]["resourceVersion"];
        if let Some((known, object)) = cached.get(target)
            && known == version
            && let Ok(object) = Arc::clone(object).downcast::<T>()
        {
            return object;
        }
        let object: Arc<T> = typed(value);
        cached.insert(target.clone(), (version.clone(), object.clone()));
        object
    }
}

pub fn id(byte: u8) -> NodeId {
    NodeId::from_bytes([byte; 32])
}

fn typed<T: DeserializeOwned>(value: &Value) -> Arc<T> {
    Arc::new(T::deserialize(value).unwrap())
}

impl World {
    pub fn new(nodes: &[&str]) -> Self {
        Self::with(cluster(), nodes)
    }

    /// The same of another cluster, of which every Node has its labels.
    pub fn with(cluster: Value, nodes: &[&str]) -> Self {
        let labels = cluster["spec"]["storage"]["nodeLocalPools"][0]["selector"]["matchLabels"].clone();
        let mut storage = Garage::without_nodes(0, GarageVersion::V250, now().as_second());
        (storage.anti_entropy, storage.slowness, storage.disk_size) = (true, 20, 1 << 42);
        let mut world = Self {
            name: cluster["metadata"]["name"].as_str().unwrap().to_owned(),
            objects: BTreeMap::new(),
            disks: BTreeMap::new(),
            layout: answers::layout(0, BTreeMap::new()),
            storage,
            connected: BTreeSet::new(),
            version: 1,
            settings: Settings::default(),
            held: None,
            versions: Vec::new(),
            variables: BTreeMap::new(),
            queues: BTreeMap::new(),
            requests: BTreeMap::new(),
            writes: 0,
            ledger: Vec::new(),
            missed_removal: BTreeSet::new(),
            checks_messages: false,
            typed: Typed::default(),
        };
        world.put(Kind::GarageCluster, cluster);
        for (index, name) in nodes.iter().enumerate() {
            world.put(
                Kind::Node,
                json!({"apiVersion": "v1", "kind": "Node",
                       "metadata": {"name": name, "uid": format!("node-{name}"), "labels": labels}}),
            );
            world.disks.insert((*name).to_owned(), Disk { id: identity(index), mounted: true });
        }
        world.put(
            Kind::Secret,
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "site-a-admin", "namespace": NAMESPACE},
                   "data": {"admin-token": "ZXhhbXBsZS1hZG1pbi10b2tlbg=="}}),
        );
        world
    }

    /// The simulated time. It starts at [`now`].
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_second(self.storage.now).unwrap()
    }

    pub(crate) fn put(&mut self, kind: Kind, mut value: Value) {
        self.version += 1;
        value["metadata"]["resourceVersion"] = self.version.to_string().into();
        let object = Object { kind, value };
        self.objects.insert(object.target(), object.value);
    }

    pub fn of(&self, kind: Kind) -> Vec<&Value> {
        self.objects.iter().filter(|(target, _)| target.kind == kind).map(|(_, value)| value).collect()
    }

    pub fn get(&self, kind: Kind, name: &str) -> Option<&Value> {
        self.objects.iter().find(|(target, _)| target.kind == kind && target.name == name).map(|(_, v)| v)
    }

    pub fn edit(&mut self, kind: Kind, name: &str, change: impl FnOnce(&mut Value)) {
        let mut value = self.get(kind, name).unwrap().clone();
        change(&mut value);
        self.put(kind, value);
    }

    /// The objects of a kind, by name.
    pub(crate) fn map<T: DeserializeOwned + Send + Sync + 'static>(
        &self,
        kind: Kind,
    ) -> BTreeMap<String, Arc<T>> {
        self.objects
            .iter()
            .filter(|(target, _)| target.kind == kind)
            .map(|(target, value)| (target.name.clone(), self.typed.read(target, value)))
            .collect()
    }

    /// Kubernetes as a reconcile sees it.
    pub(crate) fn kubernetes(&self) -> KubernetesView {
        let (guards, pods): (BTreeMap<String, Arc<k8s_openapi::api::core::v1::Pod>>, _) =
            self.map(Kind::Pod).into_iter().partition(|(name, _)| name.contains("-drain-guard-"));
        KubernetesView {
            unread: None,
            ended_pods: Arc::default(),
            clock: None,
            cluster: crate::decision::last_edit::keep_dormant(
                self.get(Kind::GarageCluster, &self.name).unwrap(),
                self.map(Kind::GarageCluster).remove(&self.name).unwrap(),
            ),
            garage_nodes: Some(Arc::new(self.map(Kind::GarageNode))),
            pods: pods.into_values().collect(),
            drain_guards: Arc::new(guards),
            nodes: Arc::new(self.map(Kind::Node)),
            daemon_sets: Arc::new(self.map(Kind::DaemonSet)),
            stateful_sets: Arc::new(self.map(Kind::StatefulSet)),
            claims: Arc::new(self.map(Kind::PersistentVolumeClaim)),
            refused_pods: BTreeMap::new(),
            config_maps: Arc::new(self.map(Kind::ConfigMap)),
            services: Arc::new(self.map(Kind::Service)),
            disruption_budgets: Arc::new(self.map(Kind::PodDisruptionBudget)),
            namespace_budgets: Arc::new(self.map(Kind::PodDisruptionBudget)),
            secrets: self.map(Kind::Secret),
        }
    }

    pub(crate) fn observe(&self) -> Observation {
        let (kubernetes, mut garage) = (self.kubernetes(), self.garage());
        let variables = |id: NodeId| {
            let value = |(name, default): (&str, &str)| {
                let set = self.variables.get(&(id, name.to_owned()));
                (name.to_owned(), set.cloned().unwrap_or_else(|| default.to_owned()))
            };
            [("resync-worker-count", "1"), ("resync-tranquility", "2")].map(value).into()
        };
        let asked = speed::needs_variables(&kubernetes, &garage);
        garage.worker_variables = asked.into_iter().map(|id| (id, variables(id))).collect();
        Observation { kubernetes, garage }
    }

    /// The resync worker of a node, as it was at its last step.
    pub(crate) fn resync(queue: u64) -> Worker {
        Worker {
            persistent_errors: Some(0),
            ..answers::worker(2, "Block resync worker #1", WorkerState::Idle, 0, Some(queue))
        }
    }

    /// An observation that includes every node's own view.
    #[cfg(test)]
    pub(crate) fn observe_views(&self) -> Observation {
        let mut observation = self.observe();
        let core = observation.garage.core.as_ref().unwrap();
        let up = core.nodes.iter().filter(|(_, node)| node.is_up).map(|(id, _)| *id);
        let view = crate::observe::PeerView {
            health: core.health.clone(),
            up: up.collect(),
            heard: BTreeMap::new(),
        };
        let views = core.layout.roles.keys().map(|id| (*id, Ok(view.clone()))).collect();
        observation.garage.peer_views = Some(views);
        observation
    }

    /// Node and identity of each running process.
    pub(crate) fn running(&self) -> Vec<(String, NodeId)> {
        self.of(Kind::Pod)
            .into_iter()
            .filter(|pod| {
                pod["status"]["phase"] == "Running" && pod["spec"]["containers"][0]["name"] != "guard"
            })
            .filter_map(|pod| {
                let node = pod["spec"]["nodeName"].as_str()?;
                Some((node.to_owned(), self.disks.get(node)?.id))
            })
            .collect()
    }

    pub fn garage(&self) -> GarageView {
        let running = self.running();
        let core = match running.first() {
            None => Err(NotObserved { what: "no Pod with an address".to_owned() }),
            Some((_, hub)) => {
                let mut nodes = BTreeMap::new();
                let state = |is_up| NodeState {
                    hostname: Some("host".to_owned()),
                    last_seen_secs_ago: Some(1),
                    ..answers::node(is_up, Partition { available: 900, total: 1000 })
                };
                for id in self.layout.roles.keys() {
                    nodes.insert(*id, state(false));
                }
                for (_, id) in &running {
                    if id == hub || self.connected.contains(id) {
                        nodes.insert(*id, state(true));
                    }
                }
                let up = self.layout.roles.keys().filter(|id| nodes[*id].is_up).count();
                let connected = nodes.values().filter(|node| node.is_up).count();
                let mut health = answers::health([connected, nodes.len()], [up, self.layout.roles.len()]);
                if health.partitions_all_ok == 0 {
                    "unavailable".clone_into(&mut health.status);
                }
                Ok(answers::core(*hub, health, nodes, self.layout.clone(), None))
            }
        };
        GarageView {
            core,
            workers: self.queues.iter().map(|(id, queue)| (*id, Ok(vec![Self::resync(*queue)]))).collect(),
            requests: self.requests.clone(),
            transit: Some(answers::nothing_in_transit()),
            calls: 5,
            ..GarageView::not_observed(NotObserved { what: String::new() })
        }
    }

    /// Asks every running process who it is.
    pub(crate) fn memory(&self, observation: &Observation) -> Memory {
        let mut memory = Memory::default();
        for (pod, run) in identity::unread(&observation.kubernetes, &memory.clone()) {
            let node = pod.spec.as_ref().unwrap().node_name.clone().unwrap();
            let Some(Disk { id, .. }) = self.disks.get(&node).cloned() else { continue };
            memory.identities.insert(run.clone(), id);
            let set = self.variables.iter().filter(|((node, _), _)| *node == id);
            memory
                .variables
                .insert(run, set.map(|((_, name), value)| (name.clone(), value.clone())).collect());
            memory.evidence.missed_removal.insert(id, self.missed_removal.contains(&id));
        }
        if observation.garage.core.as_ref().is_ok_and(recovery::has_quorum) {
            memory.evidence.ledger = Some(Ok(self.ledger.clone()));
        }
        memory
    }

    /// The plan for the members alone, with everything forgotten before it. `decide` runs all planners.
    pub(crate) fn plan(&self) -> SitePlan {
        self.plan_on(&self.observe())
    }

    /// The same on an observation that a test changed.
    pub(crate) fn plan_on(&self, observation: &Observation) -> SitePlan {
        let memory = self.memory(observation);
        let mut entropy = [0u8; 32];
        for (index, byte) in entropy.iter_mut().enumerate() {
            *byte = u8::try_from(index).unwrap();
        }
        step(
            &Input {
                observation,
                memory: &memory,
                held: self.held.as_ref(),
                settings: &self.settings,
                entropy: &entropy,
            },
            crate::operations::proof::Timings::default().writeback,
            self.now(),
        )
    }

    /// Writes the status as the controller would. Returns whether it wrote.
    pub(crate) fn write_status(&mut self, step: &SitePlan) -> bool {
        let typed: Arc<holdfast_crds::resources::v1beta2::GarageCluster> =
            typed(self.get(Kind::GarageCluster, &self.name).unwrap());
        let status = serde_json::to_value(&typed.status).unwrap();
        let mut parts = NextStatus::of_members(&typed, step);
        parts.fields.running_config.clone_from(&step.running);
        parts.recover(&step.recovered);
        let now = self.now();
        let stored = |entry: &Entry| Stored { token: String::new(), created: now, entry: entry.clone() };
        self.ledger.extend(step.ledger.iter().map(stored));
        let Some(write) = plan_status(&status, &parts, Some(1), now) else { return false };
        let version = self.get(Kind::GarageCluster, &self.name).unwrap()["metadata"]["resourceVersion"]
            .as_str()
            .unwrap()
            .to_owned();
        self.perform(&write.action(typed.metadata.namespace.as_deref().unwrap(), &self.name, &version));
        true
    }

    pub(crate) fn perform(&mut self, action: &Action) {
        self.writes += 1;
        match action {
            Action::Create(object) => {
                let target = object.target();
                if self.objects.contains_key(&target) {
                    return;
                }
                let mut value = object.value.clone();
                value["metadata"]["uid"] = match object.kind {
                    Kind::DaemonSet => DAEMON_SET_UID.into(),
                    kind => format!("{}-{}", kind.as_str(), target.name).into(),
                };
                if let Some(text) = value["stringData"].as_object().cloned() {
                    use base64::Engine;
                    let data: serde_json::Map<String, Value> = text
                        .into_iter()
                        .map(|(k, v)| {
                            (k, base64::engine::general_purpose::STANDARD.encode(v.as_str().unwrap()).into())
                        })
                        .collect();
                    value["data"] = data.into();
                    value.as_object_mut().unwrap().remove("stringData");
                }
                self.put(object.kind, value);
            }
            Action::Update(object) => {
                let target = object.target();
                let stored = &self.objects[&target];
                assert_eq!(
                    stored["metadata"]["resourceVersion"],
                    object.value["metadata"]["resourceVersion"]
                );
                let mut value = object.value.clone();
                if !stored["status"].is_null() {
                    value["status"] = stored["status"].clone();
                }
                self.put(object.kind, value);
            }
            Action::Patch { target, patch, dry_run, .. } => {
                assert!(!dry_run);
                let Some(mut value) = self.objects.get(target).cloned() else { return };
                if json_patch::patch(&mut value, patch).is_ok() {
                    self.put(target.kind, value);
                }
            }
            Action::MergeStatus { target, resource_version, status } => {
                let Some(mut value) = self.objects.get(target).cloned() else { return };
                if value["metadata"]["resourceVersion"] != *resource_version {
                    return;
                }
                if value["status"].is_null() {
                    value["status"] = json!({});
                }
                json_patch::merge(&mut value["status"], status);
                self.put(target.kind, value);
            }
            Action::Delete { target, .. } => {
                self.objects.remove(target);
            }
            Action::ConnectNodes { peers, .. } => {
                let running: BTreeSet<NodeId> = self.running().into_iter().map(|(_, id)| id).collect();
                self.connected.extend(peers.iter().map(|peer| peer.id).filter(|id| running.contains(id)));
            }
            Action::UpdateLayout { changes, base, .. } => {
                assert_eq!(*base, self.layout.version);
                for change in changes {
                    self.layout.staged.retain(|have| have.id != change.id);
                    self.layout.staged.push(change.clone());
                }
            }
            Action::ApplyLayout { version, staged, .. } => {
                assert_eq!(*version, self.layout.version.next());
                if !act::is_exactly_staged(&self.layout, staged) {
                    return;
                }
                for StagedChange { id, role } in std::mem::take(&mut self.layout.staged) {
                    match role {
                        Some(role) => self.layout.roles.insert(id, role),
                        None => self.layout.roles.remove(&id),
                    };
                }
                assert!(self.layout.roles.len() >= 3, "Garage refuses fewer roles than the factor");
                self.layout.version = *version;
                self.versions.push(self.layout.roles.clone());
            }
            Action::Annotate { target, annotations, .. } => {
                let patch = json!({"metadata": {"annotations": annotations}});
                self.edit(target.kind, &target.name, |object| json_patch::merge(object, &patch));
            }
            Action::SetWorkerVariable { node, variable, value } => {
                self.variables.insert((*node, variable.clone()), value.clone());
            }
            _ => panic!("not the pools' to do: {action:?}"),
        }
    }

    /// What Kubernetes' own controllers, the scheduler and the kubelets do next; whether they did anything.
    pub(crate) fn controllers(&mut self) -> bool {
        let mut did = self.stateful_set_controllers();
        for set in self.of(Kind::DaemonSet).into_iter().cloned().collect::<Vec<_>>() {
            let set_name = set["metadata"]["name"].as_str().unwrap().to_owned();
            let template = &set["spec"]["template"];
            let selector = template["spec"]["nodeSelector"].as_object().unwrap().clone();
            for node in self.of(Kind::Node).into_iter().cloned().collect::<Vec<_>>() {
                let node_name = node["metadata"]["name"].as_str().unwrap();
                let wanted = selector.iter().all(|(key, value)| node["metadata"]["labels"][key] == *value);
                let name = format!("{set_name}-{node_name}");
                let exists = self.get(Kind::Pod, &name).is_some();
                if wanted && !exists {
                    let mut spec = template["spec"].clone();
                    spec["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                        "nodeSelectorTerms": [{"matchFields": [
                            {"key": "metadata.name", "operator": "In", "values": [node_name]}]}]}}});
                    self.version += 1;
                    let uid = format!("pod-{}", self.version);
                    self.put(Kind::Pod, json!({
                        "apiVersion": "v1", "kind": "Pod",
                        "metadata": {
                            "name": name, "namespace": NAMESPACE, "uid": uid,
                            "labels": template["metadata"]["labels"],
                            "annotations": template["metadata"]["annotations"],
                            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": set_name,
                                "uid": set["metadata"]["uid"], "controller": true}],
                        },
                        "spec": spec,
                        "status": {"phase": "Pending"},
                    }));
                    did = true;
                } else if !wanted && exists {
                    self.objects.retain(|target, _| target.kind != Kind::Pod || target.name != name);
                    did = true;
                }
            }
        }
        for pod in self.of(Kind::Pod).into_iter().cloned().collect::<Vec<_>>() {
            let name = pod["metadata"]["name"].as_str().unwrap().to_owned();
            let gated = pod["spec"]["schedulingGates"].as_array().is_some_and(|gates| !gates.is_empty());
            let of_pool = pod["metadata"]["ownerReferences"][0]["kind"] != "StatefulSet";
            if of_pool && !gated && pod["spec"]["nodeName"].is_null() {
                let node =
                    pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
                        ["nodeSelectorTerms"][0]["matchFields"][0]["values"][0]
                        .clone();
                self.edit(Kind::Pod, &name, |pod| {
                    pod["spec"]["nodeName"] = node;
                    pod["status"]["conditions"] = json!([{"type": "PodScheduled", "status": "True",
                        "lastTransitionTime": "2026-11-30T00:00:00Z"}]);
                });
                did = true;
            } else if let Some(node) = pod["spec"]["nodeName"].as_str()
                && pod["status"]["phase"] == "Pending"
                && self.disks[node].mounted
            {
                let number = self.disks.keys().position(|key| key == node).unwrap();
                let (third, fourth) = (1 + number / 200, 11 + number % 200);
                self.edit(Kind::Pod, &name, |pod| {
                    pod["status"] = json!({
                        "phase": "Running",
                        "podIP": format!("10.20.{third}.{fourth}"),
                        "conditions": [{"type": "Ready", "status": "True"}],
                        "containerStatuses": [{"name": "garage", "image": "i", "imageID": "i", "ready": true,
                            "restartCount": 0, "state": {"running": {"startedAt": "2026-11-30T00:00:00Z"}}}],
                    });
                });
                did = true;
            }
        }
        let running: BTreeSet<NodeId> = self.running().into_iter().map(|(_, id)| id).collect();
        self.connected.retain(|id| running.contains(id));
        did
    }

    /// Reconciles until no action is left. Returns the number of reconciles.
    ///
    /// Creating the site is most of the work of many tests, so new worlds that are equal in every field share one result.
    pub fn settle(&mut self) -> u32 {
        type Settled = Arc<OnceLock<(World, u32)>>;
        static CREATED: Mutex<BTreeMap<String, Settled>> = Mutex::new(BTreeMap::new());
        if self.writes > 0 || !cfg!(test) {
            return self.reconcile_until_idle();
        }
        let shared = CREATED.lock().unwrap().entry(format!("{self:?}")).or_default().clone();
        let (settled, reconciles) = shared.get_or_init(|| {
            let reconciles = self.reconcile_until_idle();
            (self.clone(), reconciles)
        });
        self.clone_from(settled);
        *reconciles
    }

    fn reconcile_until_idle(&mut self) -> u32 {
        for pass in 1..200 {
            let planned = self.plan();
            for action in &planned.actions {
                self.perform(action);
            }
            let wrote = self.write_status(&planned);
            if planned.actions.is_empty() && !wrote && !self.controllers() {
                return pass;
            }
            self.controllers();
        }
        panic!("no end: {:#?}", self.plan().actions);
    }

    /// Kills the reconciler after every single write; `pick` says which action of a plan was performed.
    #[cfg(test)]
    pub(crate) fn settle_crashing(&mut self, mut pick: impl FnMut(usize) -> usize) {
        for turn in 0..2000 {
            let planned = self.plan();
            let wrote = if planned.actions.is_empty() {
                self.write_status(&planned)
            } else {
                // Now and then the first one, as every reconcile does: no schedule starves an action forever.
                let first = turn % 3 == 2;
                let index = if first { 0 } else { pick(planned.actions.len()) % planned.actions.len() };
                self.perform(&planned.actions[index].clone());
                true
            };
            if !self.controllers() && !wrote {
                return;
            }
        }
        panic!("no end: {:#?}", self.plan().actions);
    }
}
