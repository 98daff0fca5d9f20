//! Whole reconciles of a [`World`], through the function that the controller calls.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::VERIFY_REDUNDANCY;
use holdfast_crds::operations::transit::BlockTransit;
use holdfast_crds::reports::conditions::{Condition, ConditionType};
use holdfast_crds::reports::status::{Phase, Time};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use serde_json::{Value, json};

use super::claims::cluster_on_claims;
use super::observe::add_node_reports;
use super::pools::{self, NAMESPACE, World};
use super::{Garage, answers};
use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::backend::LiveObjects;
use crate::decision::actions::{self, Batch, Source};
use crate::decision::disk::{self, DiskMemory};
use crate::decision::factor::FactorInput;
use crate::decision::federation::FederationInput;
use crate::decision::gateways::{GatewayInput, GatewayView};
use crate::decision::guards::Guards;
use crate::decision::{self, Answers, Decision, DryRun, Input, Need, Plans};
use crate::garage::Pages;
use crate::garage::ledger::Stored;
use crate::observe::{FailedReads, Observation, PeerView, evaluate};
use crate::operations::federation::probe::Probe;
use crate::operations::federation::{Attempts, Sources, Survey};
use crate::operations::gateways::Runs;
use crate::operations::proof::{self, LaunchOutcome, Timings};
use crate::operations::replace_disk::backend::Disks;
use crate::operations::replace_disk::next::StepInputs;
use crate::operations::replace_disk::{Read, Readings};
use crate::operations::rpc_secret::Keys;
use crate::operations::transit;
use crate::site_requests::machines::Machine;
use crate::site_requests::{Error, SiteView};
use crate::{site, status};

/// The actions that this site performs. The tests of the other planners simulate the effects of theirs.
const SIMULATED: [Source; 8] = [
    Source::Maintenance,
    Source::Removal,
    Source::Rollout,
    Source::GatewayRoles,
    Source::Gateways,
    Source::Members,
    Source::Proof,
    Source::DiskReplacement,
];

/// What one reconcile reads. A test changes it to show what the world does not simulate.
pub(crate) struct Scene {
    pub observation: Observation,
    pub failed_reads: FailedReads,
    pub pages: Pages,
    pub memory: site::Memory,
    pub timings: Timings,
    pub guards: Guards,
    pub gateways: Option<(GatewayView, Runs)>,
    pub keys: Result<Keys, String>,
    /// What the API server says to a new Secret.
    pub secrets: Result<(), String>,
    /// The Pods that try images.
    pub trial_pods: BTreeMap<String, std::sync::Arc<Pod>>,
    /// A disk replacement can read its objects, and goes as far as the hold. Otherwise it waits.
    pub reads_disks: bool,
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
            monitor: None,
            off_site: None,
            disk: DiskMemory::default(),
            entropy: self.entropy,
            now: self.now,
        }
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

    fn status_write(&self, scene: &Scene) -> Option<Action> {
        let cluster = &scene.observation.kubernetes.cluster;
        let write =
            status::plan(&scene.stored["status"], &self.status, cluster.metadata.generation, scene.now)?;
        Some(write.action(NAMESPACE, &cluster.name_any(), &cluster.resource_version().unwrap()))
    }

    /// Performs the urgent actions, stores the status, and then performs the others. `perform` returns whether an action is known to have
    /// been executed.
    pub(crate) fn execute(&self, scene: &Scene, mut perform: impl FnMut(&Action) -> bool) {
        let urgent = actions::urgent(self.plans.gateways.as_ref());
        for action in urgent.iter().flat_map(|it| &it.actions).filter(|it| !matches!(it, Action::Dial(_))) {
            perform(action);
        }
        if self.status_write(scene).is_some_and(|write| !perform(&write)) {
            return;
        }
        for Batch { source, actions } in self.actions.iter().filter(|it| SIMULATED.contains(&it.source)) {
            for action in actions {
                let is_executed = perform(action);
                if *source == Source::Proof {
                    self.record_launch(scene, action, is_executed).iter().for_each(|it| _ = perform(it));
                }
                if !is_executed && source.stops_at_failure() {
                    break;
                }
            }
        }
    }

    fn record_launch(&self, scene: &Scene, launch: &Action, is_executed: bool) -> Option<Action> {
        let outcome = if is_executed { LaunchOutcome::Accepted } else { LaunchOutcome::NotExecuted };
        let written = self.plans.proof.redundancy.as_ref().unwrap();
        let next = proof::after_launch(written, launch, outcome, Time::new(scene.now));
        (next != *written).then(|| Action::Patch {
            target: Target::namespaced(
                Kind::GarageCluster,
                NAMESPACE,
                &scene.observation.kubernetes.cluster.name_any(),
            ),
            status: true,
            patch: PatchBuilder::new().replace(["status", "redundancy"], json!(next)).build(),
            dry_run: false,
        })
    }
}

impl World {
    /// A site of three members that has completed a proof in the hour before [`pools::now`].
    pub(crate) fn proven(on_claims: bool) -> Self {
        static PROVEN: [OnceLock<World>; 2] = [OnceLock::new(), OnceLock::new()];
        let build = || {
            let cluster = if on_claims { cluster_on_claims() } else { pools::cluster() };
            let mut world = Self::with(cluster, &["kn-1", "kn-2", "kn-3"]);
            world.storage.now -= 3300;
            world.settle();
            world.prove();
            let rest = pools::now().duration_since(world.now()).as_secs();
            assert!(rest >= 0, "the proof must end before the tests begin");
            world.advance(rest);
            world.reconcile(&world.scene());
            world
        };
        PROVEN[usize::from(on_claims)].get_or_init(build).clone()
    }

    /// Requests a proof, and reconciles until it is complete.
    pub(crate) fn prove(&mut self) {
        self.request_proof();
        let is_complete = (0..60).any(|_| {
            self.advance(self.proof_interval().unwrap_or(0));
            self.reconcile(&self.scene()).published(ConditionType::FullyReplicated).is_true()
        });
        assert!(is_complete, "{:?}", self.decide(&self.scene()).published(ConditionType::FullyReplicated));
    }

    pub(crate) fn request_proof(&mut self) {
        let request = json!({"metadata": {"annotations": {VERIFY_REDUNDANCY: self.version.to_string()}}});
        self.edit(Kind::GarageCluster, &self.name.clone(), |cluster| json_patch::merge(cluster, &request));
    }

    /// The seconds between two reconciles with which a running proof needs few of them. `None` if no proof is running.
    pub(crate) fn proof_interval(&self) -> Option<i64> {
        let phase = self.kubernetes().cluster.verification()?.phase;
        phase.is_active().then_some(if phase == Phase::Settling { 700 } else { 60 })
    }

    /// Lets time pass, in which Garage syncs tables, repairs and fetches blocks.
    pub(crate) fn advance(&mut self, seconds: i64) {
        self.storage = self.current_storage();
        self.storage.advance(seconds);
    }

    /// The model with the current roles and processes. The storage nodes of other sites always run.
    fn current_storage(&self) -> Garage {
        let uid = self.get(Kind::GarageCluster, &self.name).unwrap()["metadata"]["uid"].as_str().unwrap();
        let roles = || self.layout.roles.iter().filter(|(_, role)| role.is_storage());
        let remote = roles().filter(|(_, role)| !role.tags.iter().any(|tag| tag.ends_with(uid)));
        let local = self.running().into_iter().map(|(_, id)| id);
        let running: BTreeSet<NodeId> = local.chain(remote.map(|(id, _)| *id)).collect();
        let mut storage = self.storage.clone();
        storage.follow(&roles().map(|(id, _)| *id).collect(), &running);
        storage
    }

    /// What a reconcile would read now.
    pub(crate) fn scene(&self) -> Scene {
        self.scene_of(self.observe())
    }

    /// The same for an observation that a test has changed. Every process sees the same peers.
    pub(crate) fn scene_of(&self, observation: Observation) -> Scene {
        let mut scene = self.scene_with(observation, &self.current_storage());
        let garage = &mut scene.observation.garage;
        if let Ok(core) = &mut garage.core {
            let up = evaluate::storage_nodes(core).filter(|id| evaluate::is_up(core, *id)).count();
            let connected = core.nodes.values().filter(|node| node.is_up).count();
            let storage = evaluate::storage_nodes(core).count();
            core.health = answers::health([connected, core.nodes.len()], [up, storage]);
            let view = PeerView::of(core.health.clone(), &core.nodes);
            garage.peer_views =
                Some(scene.memory.identities.values().map(|id| (*id, Ok(view.clone()))).collect());
        }
        scene
    }

    /// The same for a test that simulates the layout and each node's view of its peers itself.
    pub(crate) fn scene_with(&self, mut observation: Observation, storage: &Garage) -> Scene {
        add_node_reports(storage, &mut observation.garage);
        Scene {
            memory: self.memory(&observation),
            observation,
            failed_reads: FailedReads::default(),
            pages: Pages::new(),
            timings: Timings::default(),
            guards: Guards::default(),
            gateways: None,
            keys: Ok(Keys::default()),
            secrets: Ok(()),
            trial_pods: BTreeMap::new(),
            reads_disks: false,
            entropy: [self.version.to_le_bytes()[0]; 32],
            now: self.now(),
            federation: None,
            stored: self.get(Kind::GarageCluster, &self.name).unwrap().clone(),
            settings: self.settings.clone(),
            factor: FactorInput::default(),
            transit: None,
        }
    }

    /// Decides as the controller does.
    pub(crate) fn decide(&self, scene: &Scene) -> Decision {
        let decision = self.decide_from(scene, &scene.input(), |_| ());
        if self.checks_messages {
            super::nonsense::check(self, scene, &decision);
        }
        decision
    }

    /// `change` gets the planners' answers before the disk replacement does.
    pub(super) fn decide_from(&self, scene: &Scene, input: &Input<'_>, change: fn(&mut Plans)) -> Decision {
        let mut plans = self.resolve(scene, |answers| decision::plan(input, answers));
        change(&mut plans);
        let disk = self.resolve(scene, |answers| disk::plan(input, &plans, answers));
        decision::conclude(input, plans, disk)
    }

    /// Answers each need from the objects.
    pub(crate) fn resolve<T>(&self, scene: &Scene, decide: impl Fn(&Answers) -> Result<T, Need>) -> T {
        let mut answers = Answers::default();

        loop {
            let is_repeated = match decide(&answers) {
                Ok(decision) => return decision,
                Err(Need::Member(member)) => {
                    answers.members.insert(member.clone(), Some(self.live(&member))).is_some()
                }
                Err(Need::Pod(pod)) => {
                    answers.pods.insert(pod.uid, Some(self.get(Kind::Pod, &pod.name).is_some())).is_some()
                }
                Err(Need::Keys) => answers.keys.replace(scene.keys.clone()).is_some(),
                Err(Need::Secrets(_)) => answers.secrets.replace(scene.secrets.clone()).is_some(),
                Err(Need::TrialPods(_)) => answers.trial_pods.replace(Ok(scene.trial_pods.clone())).is_some(),
                Err(Need::DryRun(writes)) => {
                    let is_accepted = writes.iter().all(|write| self.would_accept(write));
                    let answer = if is_accepted { DryRun::Evaluated(Ok(())) } else { DryRun::Inconclusive };
                    answers.dry_run.replace(answer).is_some()
                }
                Err(Need::Disks(site, read)) => read_disks(scene, *site, read, &mut answers.disks),
                Err(Need::LeftPod(_)) => answers.left_pod.replace(Ok(None)).is_some(),
                Err(Need::Permissions(needed)) => answers.permissions.replace(Ok(needed)).is_some(),
                Err(Need::Volumes) => answers.volumes.replace(Ok(Vec::new())).is_some(),
            };
            assert!(!is_repeated, "a need was raised again after its answer");
        }
    }

    /// Decides, and writes the status.
    pub(crate) fn decide_and_store(&mut self, scene: &Scene) -> Decision {
        let decision = self.decide(scene);
        if let Some(write) = decision.status_write(scene) {
            self.perform(&write);
        }
        decision
    }

    /// Decides, writes the status and performs the actions.
    pub(crate) fn reconcile(&mut self, scene: &Scene) -> Decision {
        let decision = self.decide(scene);
        decision.execute(scene, |action| match action {
            Action::LaunchRepair { node, kind } => self.storage.launch(*node, *kind),
            _ if self.is_conflict(action) => false,
            _ => {
                self.perform(action);
                true
            }
        });
        decision
    }

    /// Whether this updates an object that an earlier action of the same reconcile has changed.
    pub(crate) fn is_conflict(&self, action: &Action) -> bool {
        let Action::Update(object) = action else { return false };
        let stored = self.objects.get(&object.target()).map(|it| &it["metadata"]["resourceVersion"]);
        stored != Some(&object.value["metadata"]["resourceVersion"])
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

/// Every Node is Ready, and no volume is simulated. Returns whether this was read before.
fn read_disks(scene: &Scene, site: SiteView, read: Read, readings: &mut Readings) -> bool {
    let available = if scene.reads_disks { Ok(()) } else { Err(Error::unavailable("no answer")) };
    match read {
        Read::Machine(_) => readings.machine.replace(available.map(|()| Machine::Ready)).is_some(),
        Read::Trial(_) => readings.trial.replace(available.map(|()| None)).is_some(),
        Read::Objects(record) => {
            let (machine, disks, now) = (Machine::Ready, Disks::default(), Time::new(scene.now));
            let facts =
                StepInputs { site, record: *record, node: None, machine, disks, pod: None, trial: None, now };
            readings.objects.replace(available.map(|()| facts)).is_some()
        }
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
