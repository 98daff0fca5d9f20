//! A site of three members whose gateways start at once, and a Garage whose answers a test sets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::label;
use holdfast_crds::operations::gateways::State;
use holdfast_crds::reports::conditions::GatewayReason;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::super::{Answers, Decision, OwnView, Runs, Storage};
use crate::act::Kind;
use crate::decision;
use crate::decision::gateways::GatewayView;
use crate::garage::{Layout, NodeState};
use crate::observe::{Observation, PeerView};
use crate::site::members::identity;
use crate::testing::sim::pools::{NAME, NAMESPACE, World, id};
use crate::testing::sim::reconcile::Scene;
use crate::{backend, site};

#[derive(Clone)]
pub(crate) struct GatewaySite {
    pub world: World,
    /// The identity on the disk of each gateway, by ordinal.
    pub disks: [NodeId; 3],
    /// The nodes that no storage node reaches.
    pub silent: BTreeSet<NodeId>,
    /// The rows that a storage node has pushed. A gateway has one.
    pub pushed: Option<u64>,
    /// The layout and the factor that the gateways show.
    pub own: Option<(Layout, Option<usize>)>,
    pub factor: usize,
    /// The gateway with which every sync fails.
    pub failing: Option<NodeId>,
    /// Why the API server would refuse any new Pod.
    pub policy: Option<&'static str>,
    pub is_observed: bool,
    pub runs: Runs,
    pub last: Decision,
    /// The storage nodes of other sites, which are up.
    pub elsewhere: Vec<NodeId>,
}

impl GatewaySite {
    pub(crate) fn new(replicas: usize) -> Self {
        Self::beside(World::proven(false), replicas)
    }

    pub(crate) fn beside(world: World, replicas: usize) -> Self {
        let mut site = Self {
            world,
            disks: [0xa0, 0xa1, 0xa2].map(id),
            silent: BTreeSet::new(),
            pushed: Some(1),
            own: None,
            factor: 3,
            failing: None,
            policy: None,
            is_observed: true,
            runs: Runs::new(),
            last: Decision::default(),
            elsewhere: Vec::new(),
        };
        site.edit(&json!({"gateway": {"replicas": replicas}}));
        site
    }

    pub(crate) fn serving(replicas: usize) -> Self {
        static SERVING: [OnceLock<GatewaySite>; 3] = [const { OnceLock::new() }; 3];
        let build = || {
            let mut site = Self::new(replicas);
            assert_eq!(site.run(90), GatewayReason::Serving, "{:?}", site.last);
            assert_eq!(site.endpoints(), replicas);
            site
        };
        SERVING[replicas - 1].get_or_init(build).clone()
    }

    pub(crate) fn edit(&mut self, spec: &Value) {
        self.world.edit(Kind::GarageCluster, NAME, |it| {
            json_patch::merge(&mut it["spec"], spec);
            it["metadata"]["generation"] = json!(it["metadata"]["generation"].as_i64().unwrap() + 1);
        });
    }

    pub(crate) fn pod(&self, ordinal: usize) -> Option<&Value> {
        self.world.get(Kind::Pod, &format!("{NAME}-gateway-{ordinal}-0"))
    }

    pub(crate) fn uids(&self) -> Vec<Value> {
        (0..3).filter_map(|it| Some(self.pod(it)?["metadata"]["uid"].clone())).collect()
    }

    pub(crate) fn endpoints(&self) -> usize {
        (0..3)
            .filter_map(|it| self.pod(it))
            .filter(|it| !it["metadata"]["labels"][label::API_SERVING].is_null())
            .count()
    }

    pub(crate) fn states(&self) -> Vec<State> {
        self.last.record.iter().flat_map(|it| &it.nodes).map(|it| it.state).collect()
    }

    pub(crate) fn roles(&self) -> Vec<NodeId> {
        self.world.layout.roles.iter().filter(|(_, it)| !it.is_storage()).map(|(id, _)| *id).collect()
    }

    pub(crate) fn observe(&self) -> Observation {
        let mut observation = self.world.observe();
        let core = observation.garage.core.as_mut().unwrap();
        let up = NodeState { metadata_partition: None, ..core.nodes[&id(0x11)].clone() };
        core.nodes.extend((0..3).filter(|it| self.pod(*it).is_some()).map(|it| (self.disks[it], up.clone())));
        core.nodes.extend(self.elsewhere.iter().map(|id| (*id, up.clone())));
        for (id, node) in &mut core.nodes {
            node.is_up &= !self.silent.contains(id);
        }
        let storage = 3 + u32::try_from(self.elsewhere.len()).unwrap();
        (core.health.storage_nodes, core.health.storage_nodes_up) = (storage, storage);
        if let Some(why) = self.policy {
            let asked = backend::next_pod::successions(&observation.kubernetes).into_keys();
            observation.kubernetes.refused_pods = asked.map(|key| (key, why.to_owned())).collect();
        }
        observation
    }

    pub(crate) fn storage(&self) -> Storage {
        let core = self.observe().garage.core.unwrap();
        let views = BTreeMap::from([(id(0x11), PeerView::of(core.health.clone(), &core.nodes))]);
        Storage { core, views, endpoints: Vec::new(), factor: self.factor, host: None }
    }

    /// The next reconcile, five seconds after the last.
    pub(crate) fn scene(&mut self) -> Scene {
        self.world.advance(5);
        let (mut scene, storage, now) =
            (self.world.scene_of(self.observe()), self.storage(), self.world.now());
        let (observation, memory) = (&scene.observation, &mut scene.memory);
        let view = &observation.kubernetes;
        let mut answers = Answers {
            pushed: self.pushed.iter().map(|rows| (id(0x11), vec![*rows])).collect(),
            ..Answers::default()
        };
        answers.failed_syncs =
            self.failing.map(|it| (id(0x11), [(it, now.as_second().unsigned_abs())].into()));

        for (ordinal, id) in self.disks.into_iter().enumerate() {
            let Some(pod) =
                view.pods.iter().find(|it| it.name_any() == format!("{NAME}-gateway-{ordinal}-0"))
            else {
                continue;
            };
            memory.identities.insert(identity::incarnation(pod).unwrap(), id);
            let nodes = if self.own.is_some() { BTreeMap::new() } else { storage.core.nodes.clone() };
            let nodes = nodes.into_iter().filter(|(other, _)| *other != id).collect();
            answers.own.insert(
                id,
                OwnView {
                    version: storage.core.layout.version,
                    nodes,
                    layout: self.own.clone(),
                    rows: Some(vec![1]),
                },
            );
        }
        let input = site::Input {
            observation,
            memory,
            held: None,
            settings: &self.world.settings,
            entropy: &[0; 32],
        };
        let site =
            backend::with_site(&input, now, |it| it.site.clone()).map(backend::gateway::site_for_gateways);
        let storage = if self.is_observed {
            Ok(storage)
        } else {
            Err((GatewayReason::StorageNotObserved, String::new()))
        };
        scene.gateways = Some((GatewayView { site, storage, answers, target: None }, self.runs.clone()));
        scene
    }

    pub(crate) fn reconcile(&mut self, scene: &Scene) -> decision::Decision {
        let mut decision = self.world.reconcile(scene);
        self.last = decision.plans.gateways.take().unwrap().step;
        self.runs = self.last.runs.clone();
        self.kubernetes();
        decision
    }

    /// Reconciles every five seconds, and returns the last reason of `GatewaysReady`.
    pub(crate) fn run(&mut self, seconds: i64) -> GatewayReason {
        for _ in 0..seconds / 5 {
            let scene = self.scene();
            self.reconcile(&scene);
        }
        self.last.condition.as_ref().map_or(GatewayReason::Serving, |it| it.reason)
    }

    /// The garbage collector, the StatefulSet controller and the kubelet.
    fn kubernetes(&mut self) {
        for ordinal in 0..3 {
            let name = format!("{NAME}-gateway-{ordinal}");
            if self.world.get(Kind::GarageNode, &name).is_none() {
                self.world.objects.retain(|target, _| !target.name.starts_with(&name));
            }
            let (Some(set), None) = (self.world.get(Kind::StatefulSet, &name), self.pod(ordinal)) else {
                continue;
            };
            let mut pod = set["spec"]["template"].clone();
            let running = json!({
                "apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": "gw"}, "status": self.world.of(Kind::Pod).last().unwrap()["status"],
                "metadata": {"name": format!("{name}-0"), "namespace": NAMESPACE, "uid": format!("pod-{}", self.world.version)},
            });
            json_patch::merge(&mut pod, &running);
            if pod["spec"]["containers"][0]["readinessProbe"]["tcpSocket"]["port"] != "s3" {
                pod["status"]["conditions"] = json!([]);
            }
            self.world.put(Kind::Pod, pod);
        }
        if self.world.running().len() < 3 {
            self.world.controllers();
        }
    }
}
