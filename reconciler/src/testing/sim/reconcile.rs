//! Whole reconciles of a [`World`], through the function that the controller calls.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::transit::BlockTransit;
use holdfast_crds::reports::conditions::{Condition, ConditionType};
use holdfast_crds::reports::status::{Phase, Redundancy, Time, Verification};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use serde_json::Value;

use super::answers;
use super::observe::TABLE_WORKERS;
use super::pools::{NAMESPACE, World};
use crate::act::{Action, Kind};
use crate::backend::LiveObjects;
use crate::decision::disk::DiskMemory;
use crate::decision::factor::FactorInput;
use crate::decision::federation::FederationInput;
use crate::decision::gateways::{GatewayInput, GatewayView};
use crate::decision::guards::Guards;
use crate::decision::{self, Answers, Decision, DryRun, Input, Need, Undecided};
use crate::garage::Pages;
use crate::garage::ledger::Stored;
use crate::observe::{BlockErrors, FailedReads, Observation, Partition, PeerView, WorkerState, evaluate};
use crate::operations::federation::probe::Probe;
use crate::operations::federation::{Attempts, Sources, Survey};
use crate::operations::gateways::Runs;
use crate::operations::proof::{ProofDecision, Timings};
use crate::operations::rpc_secret::Keys;
use crate::operations::transit;
use crate::{site, status};

/// What one reconcile reads. A test changes it to show what the world does not simulate.
pub(crate) struct Scene {
    pub observation: Observation,
    pub failed_reads: FailedReads,
    pub pages: Pages,
    pub memory: site::Memory,
    pub timings: Timings,
    pub guards: Guards,
    pub gateways: Option<(GatewayView, Runs)>,
    /// Replaces the proof, which this world's Garage cannot run.
    pub proof: Option<ProofDecision>,
    pub keys: Result<Keys, String>,
    /// What the API server says to a new Secret.
    pub secrets: Result<(), String>,
    /// The Pods that try images.
    pub trial_pods: BTreeMap<String, std::sync::Arc<Pod>>,
    pub entropy: [u8; 32],
    pub now: Timestamp,
    federation: Option<(Survey, Vec<Probe>, Attempts)>,
    stored: Value,
    settings: site::Settings,
    factor: FactorInput,
    transit: Option<BlockTransit>,
}

impl Scene {
    pub(crate) fn input(&self) -> Input<'_> {
        Input {
            observation: &self.observation,
            failed_reads: &self.failed_reads,
            pages: &self.pages,
            stored: &self.stored,
            settings: &self.settings,
            timings: self.timings.clone(),
            memory: &self.memory,
            guards: self.guards.clone(),
            snapshots: BTreeMap::new(),
            factor: &self.factor,
            transit: self.transit.as_ref(),
            federation: self.federation.as_ref().map(|(survey, probes, attempts)| FederationInput {
                survey,
                probes,
                attempts: attempts.clone(),
            }),
            gateways: self.gateways.as_ref().map(|(view, runs)| GatewayInput {
                view,
                runs,
                attempts: Attempts::new(),
                refused: &[],
            }),
            disk: DiskMemory::default(),
            entropy: self.entropy,
            now: self.now,
            assumed_proof: self.proof.clone(),
        }
    }

    /// Every storage node that is up has free space, idle workers and all its blocks, and sees what the others see.
    pub(crate) fn with_idle_nodes(mut self) -> Self {
        let garage = &mut self.observation.garage;
        let Ok(core) = &mut garage.core else { return self };
        let disk = Some(Partition { available: 1 << 41, total: 1 << 42 });
        let storage: Vec<_> = evaluate::storage_nodes(core).collect();
        let up: Vec<_> = storage.iter().copied().filter(|id| evaluate::is_up(core, *id)).collect();
        let connected = core.nodes.values().filter(|node| node.is_up).count();
        core.health = answers::health([connected, core.nodes.len()], [up.len(), storage.len()]);
        for id in up {
            let node = core.nodes.get_mut(&id).unwrap();
            (node.data_partition, node.metadata_partition) = (disk, disk);
            let tables = TABLE_WORKERS
                .iter()
                .flatten()
                .zip(3..)
                .map(|(name, id)| answers::worker(id, name, WorkerState::Idle, 0, Some(0)));
            garage.workers.insert(id, Ok(tables.chain([World::resync(0)]).collect()));
            garage.block_errors.insert(id, Ok(BlockErrors::default()));
        }
        let view = PeerView::of(core.health.clone(), &core.nodes);
        garage.peer_views = Some(self.memory.identities.values().map(|id| (*id, Ok(view.clone()))).collect());
        self
    }

    /// As [`Self::with_idle_nodes`], and a member has caught up in the second reconcile after its start.
    pub(crate) fn catching_up_at_once(self) -> Self {
        let verified_at = Some(Time::new(super::pools::now()).plus_seconds(1_000_000_000));
        let verification =
            Some(Verification { phase: Phase::Verified, verified_at, ..Verification::default() });
        let redundancy = Some(Redundancy { verification, ..Redundancy::default() });
        let proof = ProofDecision { redundancy, condition: None, actions: Vec::new(), made_up_after: 0 };
        Self { proof: Some(proof), ..self.with_idle_nodes() }
    }

    /// Follows the blocks in transit, as the controller does once it has observed Garage. Without this, none are.
    pub(crate) fn following_transit(mut self) -> Self {
        self.transit =
            transit::observe(&mut self.observation, &self.memory, &self.timings, Time::new(self.now));
        self
    }

    /// Reads the reports of a federation, as the controller does once it has observed Garage.
    pub(crate) fn survey(&mut self, ledger: Result<&[Stored], &str>, probes: &[Probe], attempts: Attempts) {
        let Self { observation, memory, timings, .. } = &*self;
        let survey =
            Survey::read(&Sources { observation, memory, ledger, probes, timings }, Time::new(self.now));
        self.observation.garage.other_sites = survey.other_sites(&self.observation);
        self.federation = Some((survey, probes.to_vec(), attempts));
    }
}

impl Decision {
    /// A condition of the status write.
    pub(crate) fn published(&self, kind: ConditionType) -> &Condition {
        &self.status.conditions[kind.as_str()]
    }
}

impl World {
    pub(crate) fn scene(&self, observation: Observation, now: Timestamp) -> Scene {
        Scene {
            memory: self.memory(&observation),
            observation,
            failed_reads: FailedReads::default(),
            pages: Pages::new(),
            timings: Timings::default(),
            guards: Guards::default(),
            gateways: None,
            proof: None,
            keys: Ok(Keys::default()),
            secrets: Ok(()),
            trial_pods: BTreeMap::new(),
            entropy: [self.version.to_le_bytes()[0]; 32],
            now,
            federation: None,
            stored: self.get(Kind::GarageCluster, &self.name).unwrap().clone(),
            settings: self.settings.clone(),
            factor: FactorInput::default(),
            transit: None,
        }
    }

    /// Decides, and answers each need from the objects. It has no volumes, so a disk replacement waits.
    pub(crate) fn decide(&self, scene: &Scene) -> Decision {
        let (input, mut answers) = (scene.input(), Answers::default());
        loop {
            let is_repeated = match decision::decide(&input, &answers) {
                Ok(decision) => return decision,
                Err(Undecided::Unwritable(why)) => panic!("{why}"),
                Err(Undecided::Needs(need)) => match need {
                    Need::Member(member) => {
                        answers.members.insert(member.clone(), Some(self.live(&member))).is_some()
                    }
                    Need::Pod(pod) => {
                        answers.pods.insert(pod.uid, Some(self.get(Kind::Pod, &pod.name).is_some())).is_some()
                    }
                    Need::Keys => answers.keys.replace(scene.keys.clone()).is_some(),
                    Need::Secrets(_) => answers.secrets.replace(scene.secrets.clone()).is_some(),
                    Need::TrialPods(_) => answers.trial_pods.replace(Ok(scene.trial_pods.clone())).is_some(),
                    Need::DryRun(writes) => {
                        let is_accepted = writes.iter().all(|write| self.would_accept(write));
                        let answer =
                            if is_accepted { DryRun::Evaluated(Ok(())) } else { DryRun::Inconclusive };
                        answers.dry_run.replace(answer).is_some()
                    }
                },
            };
            assert!(!is_repeated, "a need was raised again after its answer");
        }
    }

    /// Decides, and writes the status.
    pub(crate) fn decide_and_store(&mut self, scene: &Scene) -> Decision {
        let (decision, metadata) = (self.decide(scene), &scene.observation.kubernetes.cluster.metadata);
        if let Some(write) =
            status::plan(&scene.stored["status"], &decision.status, metadata.generation, scene.now)
        {
            self.perform(&write.action(NAMESPACE, &self.name, metadata.resource_version.as_ref().unwrap()));
        }
        decision
    }

    /// Also performs what the rollout, the gateways and the members need.
    pub(crate) fn reconcile(&mut self, scene: &Scene) -> Decision {
        let decision = self.decide_and_store(scene);
        let plans = &decision.plans;
        let restart = plans.rollout.as_ref().and_then(|it| it.action(NAMESPACE));
        let gateways =
            plans.gateways.iter().flat_map(|it| [&it.step.routing, &it.step.layout, &it.step.actions]);
        for action in restart.iter().chain(gateways.flatten()).chain(&plans.site.actions) {
            self.perform(action);
        }
        decision
    }

    fn live(&self, member: &MemberName) -> LiveObjects {
        if let Some(name) = member.garage_node() {
            let view = self.kubernetes();
            let pods = view.pods.iter().filter(|pod| site::pods::garage_node(pod) == Some(name));
            let pods: Vec<Pod> = pods.map(|pod| Pod::clone(pod)).collect();
            let machine = crate::backend::claims::live::machine(&view, member, &pods);
            let node = machine
                .as_ref()
                .and_then(|name| view.nodes.get(name))
                .map(|node| Box::new(Node::clone(node)));
            let stateful_set = Ok(view.stateful_sets.get(name).map(|set| Box::new((**set).clone())));
            let on_claims = Some(crate::backend::live::OnClaims { stateful_set, machine });
            return LiveObjects { pair: member.clone(), node: Ok(node), pods: Ok(pods), on_claims };
        }
        let node_name = member.fixed_node().unwrap();
        let node = self.map::<Node>(Kind::Node).remove(node_name);
        let pods = self.map::<Pod>(Kind::Pod).into_iter();
        let pods = pods.filter(|(name, _)| name.ends_with(node_name));
        LiveObjects {
            pair: member.clone(),
            node: Ok(node.map(|node| Box::new(Node::clone(&node)))),
            pods: Ok(pods.map(|(_, pod)| Pod::clone(&pod)).collect()),
            on_claims: None,
        }
    }

    /// What the API server says to a dry run: a patch whose tests fail is a conflict.
    fn would_accept(&self, action: &Action) -> bool {
        let (target, patch) = match action {
            Action::Patch { target, patch, dry_run: true, .. } => (target, patch),
            Action::Delete { target, dry_run: true, .. } => return self.objects.contains_key(target),
            other => panic!("{other:?}"),
        };
        let mut copy = self.objects[target].clone();
        json_patch::patch(&mut copy, patch).is_ok()
    }
}

/// The number of Pods that could be evicted next, as the eviction API decides it.
pub(crate) fn evictable(world: &World) -> usize {
    evictable_among(world, |_| true)
}

/// The same among some of the Pods.
pub(crate) fn evictable_among(world: &World, counts: impl Fn(&Pod) -> bool) -> usize {
    let pods = world.map::<Pod>(Kind::Pod);
    let budgets = world.map::<PodDisruptionBudget>(Kind::PodDisruptionBudget);
    let allows = |budget: &PodDisruptionBudget, pod: &Pod| {
        let spec = budget.spec.as_ref().unwrap();
        let selector = Selector::try_from(spec.selector.clone().unwrap()).unwrap();
        let Some(IntOrString::Int(fewest)) = spec.min_available else { panic!("{spec:?}") };
        let healthy = pods.values().filter(|pod| selector.matches(pod.labels())).count();
        !selector.matches(pod.labels()) || healthy > usize::try_from(fewest).unwrap()
    };
    pods.values().filter(|pod| counts(pod) && budgets.values().all(|budget| allows(budget, pod))).count()
}
