//! The members of the pools: the selected Nodes, the records on them, and their activation.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_crds::ids::{KubernetesNodeName, MemberName, NodeId};
use holdfast_crds::names::{self, HostPathClaim, PREFIX, annotation, fence};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::status::ServicePhase;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};

use super::{gate, records, unscheduled};
use crate::act::{Action, PatchBuilder, Target};
use crate::site::desired::model::{Pool, Site};
pub(crate) use crate::site::members::member::Process;
use crate::site::members::member::{self, Recorded, list};
use crate::site::members::record::Record;
use crate::site::members::{identity, removed};
pub(crate) use crate::site::pods::is_pool_pod;
use crate::site::problem::Problem;
use crate::site::{Input, SitePlan};

/// Most Nodes that the pools of a cluster may select.
pub(crate) const MEMBER_LIMIT: usize = 255;
/// Most pools of a cluster.
pub(crate) const POOL_LIMIT: usize = 32;

/// The pool members of a site, by name.
pub(crate) struct Members<'a> {
    /// Every selected member.
    pub all: BTreeMap<MemberName, Member<'a>>,
    /// Two records of an identity differ, so neither membership nor the layout is changed.
    pub stopped: bool,
    /// The layout is not changed, and no further Node is activated.
    pub conflict: bool,
    /// A member with a role has no Node any more, so the next new member may be meant to get its role.
    pub lost: bool,
}

/// One selected Node of a pool and all that is known of it.
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Member<'a> {
    /// Pool and Node.
    pub pair: MemberName,
    /// The pool.
    pub pool: &'a Pool,
    /// The name of the Node.
    pub node_name: KubernetesNodeName,
    /// The Node.
    pub node: &'a Node,
    /// The pool's DaemonSet.
    pub daemon_set: Option<&'a DaemonSet>,
    /// The DaemonSet's current token; `None` while it is fenced.
    pub token: Option<String>,
    /// The claim on the Node.
    pub claim: Option<HostPathClaim>,
    /// The identity annotation on the Node.
    pub identity_annotation: Option<NodeId>,
    /// Its GarageNode.
    pub record: Option<&'a Record>,
    /// The DaemonSet's Pod for this Node, unless it is terminating.
    pub pod: Option<&'a Pod>,
    /// Why there is no such Pod, with the next step, if that is known.
    pub unmade: Option<String>,
    /// The process in that Pod, once it runs and has an address.
    pub process: Option<Process>,
    /// The identity on which all records agree.
    pub recorded: Option<NodeId>,
    /// Only its status is written, because of a damaged record, a conflict or another operator.
    pub skipped: bool,
    /// It is held out of service.
    pub held: bool,
    /// Its process was seen to end in that hold.
    pub ended: bool,
    /// A replacement is changing its identity. Only that changes its records and its role, but it must keep running.
    pub replacing: bool,
}

impl Member<'_> {
    /// The value of the activation label on the Node.
    pub(crate) fn label(&self, site: &Site) -> Option<&str> {
        self.node.labels().get(&site.id.activation_label(&self.pool.name)).map(String::as_str)
    }

    /// Whether the Node carries the current token.
    pub(crate) fn is_active(&self, site: &Site) -> bool {
        self.token.is_some() && self.label(site) == self.token.as_deref()
    }

    /// The identity that its process reports, unless that contradicts a record.
    pub(crate) fn identity(&self) -> Option<NodeId> {
        let id = self.process.as_ref()?.id?;
        self.recorded.is_none_or(|recorded| recorded == id).then_some(id)
    }
}

impl<'a> Members<'a> {
    /// Reads the selected Nodes and their records, and reports every contradiction.
    pub(crate) fn read(
        site: &'a Site,
        input: &Input<'a>,
        records: &'a BTreeMap<MemberName, Record>,
        problems: &mut Vec<Problem>,
    ) -> Self {
        let kubernetes = &input.observation.kubernetes;
        let mut members = Self { all: BTreeMap::new(), stopped: false, conflict: false, lost: false };
        let mut selected: BTreeMap<&str, Vec<&Pool>> = BTreeMap::new();
        for pool in &site.pools {
            let Ok(selector) = Selector::try_from(pool.selector.clone()) else {
                members.conflict = true;
                problems.push(Problem::new(
                    PoolsReason::ConfigurationInvalid,
                    format!("the selector of pool {} is not a valid label selector; correct it", pool.name),
                ));
                continue;
            };
            for (name, node) in kubernetes.nodes.iter() {
                if node.metadata.deletion_timestamp.is_none() && selector.matches(node.labels()) {
                    selected.entry(name).or_default().push(pool);
                }
            }
        }
        if site.pools.len() > POOL_LIMIT || selected.len() > MEMBER_LIMIT {
            members.conflict = true;
            members.stopped = true;
            problems.push(Problem::new(
                PoolsReason::MemberLimitExceeded,
                format!(
                    "{} pools select {} Nodes, but the limit is {POOL_LIMIT} pools and {MEMBER_LIMIT} \
                     Nodes: narrow the selectors",
                    site.pools.len(),
                    selected.len(),
                ),
            ));
            return members;
        }
        for pool in &site.pools {
            if !selected.values().flatten().any(|other| other.name == pool.name) {
                problems.push(Problem::new(
                    PoolsReason::NoNodesSelected,
                    format!("the selector of pool {} matches no Node; label a Node for it", pool.name),
                ));
            }
        }
        let excluded = removed::excluded(kubernetes);
        let succession = identity::succession(input);
        for (name, pools) in &selected {
            let (Some(node), Ok(node_name)) =
                (kubernetes.nodes.get(*name), name.parse::<KubernetesNodeName>())
            else {
                continue;
            };
            let several = pools.len() > 1;
            if several {
                members.conflict = true;
                let names: Vec<&str> = pools.iter().map(|pool| pool.name.as_str()).collect();
                problems.push(Problem::on_node(
                    &node_name,
                    PoolsReason::SelectorConflict,
                    format!(
                        "Node {name} is selected by the pools {}, but a Node can belong to only one pool: \
                         change a selector",
                        names.join(" and ")
                    ),
                ));
            }
            for pool in pools {
                let member_name = MemberName::Pool { pool: pool.name.clone(), node: node_name.clone() };
                if excluded.contains(&member_name) {
                    continue;
                }
                let mut member = Member::read(
                    site,
                    input,
                    records.get(&member_name),
                    node_name.clone(),
                    pool,
                    node,
                    problems,
                );
                member.skipped |= several
                    || member.record.is_some_and(|r| r.is_suspended() || r.external_operation().is_some());
                // It returned while its role is moving to a successor. It starts as a new member afterwards.
                member.skipped |= succession.as_ref().is_some_and(|(gone, _)| *gone == member_name);
                if member.other_claims(site, problems) {
                    members.conflict = true;
                    member.skipped = true;
                }
                members.all.insert(member_name, member);
            }
        }
        members.same_names(site, records, problems);
        members.removed(site, input, records, problems);
        members.collisions(site, input, problems);
        members
    }

    /// A GarageNode's name joins pool and Node, so two members can collide: `fast` on `x-1` and `fast-x` on `1`.
    fn same_names(
        &mut self,
        site: &Site,
        records: &BTreeMap<MemberName, Record>,
        problems: &mut Vec<Problem>,
    ) {
        if self.all.values().all(|member| member.record.is_some()) {
            return;
        }
        let mut taken: BTreeMap<String, MemberName> =
            records.values().map(|record| (record.name.clone(), record.pair.clone())).collect();
        for member in self.all.values_mut().filter(|member| member.record.is_none()) {
            let name = names::garage_node_name(&site.id.name, &member.pool.name, &member.node_name);
            match taken.entry(name) {
                Entry::Vacant(free) => drop(free.insert(member.pair.clone())),
                Entry::Occupied(other) => {
                    member.skipped = true;
                    problems.push(Problem::new(
                        PoolsReason::ConfigurationInvalid,
                        format!(
                            "the GarageNode of {} would have the same name as that of {} ({}); rename the \
                             pool",
                            member.pair,
                            other.get(),
                            other.key(),
                        ),
                    ));
                }
            }
        }
    }

    /// Reports members whose Node is no longer selected, or whose pool is gone. This does not remove them.
    fn removed(
        &mut self,
        site: &Site,
        input: &Input<'_>,
        records: &BTreeMap<MemberName, Record>,
        problems: &mut Vec<Problem>,
    ) {
        for record in records.values() {
            if let Some(what) = record.held_up() {
                let message =
                    format!("GarageNode {} ({}) is being deleted: {what}", record.name, record.pair);
                problems.push(Problem::new(PoolsReason::RemovalNotManaged, message));
            }
        }
        let stays = |(member, record): &(&MemberName, &Record)| {
            member.fixed_node().is_some() && !self.all.contains_key(member) && !record.is_deleted()
        };
        let mut gone: BTreeSet<MemberName> =
            records.iter().filter(stays).map(|(member, _)| member.clone()).collect();
        for pool in &site.pools {
            let activation = site.id.activation_label(&pool.name);
            let active = |(_, node): &(_, &Arc<Node>)| node.labels().contains_key(&activation);
            for (name, _) in input.observation.kubernetes.nodes.iter().filter(active) {
                let Ok(node_name) = name.parse() else { continue };
                let member = MemberName::Pool { pool: pool.name.clone(), node: node_name };
                if !self.all.contains_key(&member) {
                    gone.insert(member);
                }
            }
        }
        let excluded = removed::excluded(&input.observation.kubernetes);
        gone.retain(|member| {
            !removed::is_leaving(&input.observation.kubernetes, member) && !excluded.contains(member)
        });
        if let Some((old, successor)) = identity::succession(input) {
            gone.remove(&old);
            let message = format!("{successor} takes over the role of {old}");
            problems.push(Problem::new(PoolsReason::WaitingForReplacement, message));
        }
        let mut untold = BTreeSet::new();
        for member in gone {
            match records.get(&member).and_then(|record| self.way_out(site, input, record)) {
                Some(message) => problems.push(Problem::new(PoolsReason::RemovalNotManaged, message)),
                None => drop(untold.insert(member)),
            }
        }
        if !untold.is_empty() {
            problems.push(Problem::new(
                PoolsReason::RemovalNotManaged,
                format!(
                    "{} no longer selected, which removes no member: select the Node again, or run `kubectl holdfast remove CLUSTER MEMBER`",
                    list(&untold, "is", "are"),
                ),
            ));
        }
    }

    /// The next step for a member that has a GarageNode but no Node, and is not being drained.
    fn way_out(&mut self, site: &Site, input: &Input<'_>, record: &Record) -> Option<String> {
        let (member_name, id) = (&record.pair, record.node_id()?);
        let MemberName::Pool { pool, node: node_name } = member_name else { return None };
        let core = input.observation.garage.core.as_ref().ok()?;
        let node = input.observation.kubernetes.nodes.get(node_name.as_str());
        let node = node.filter(|node| node.metadata.deletion_timestamp.is_none());
        let elsewhere = self.all.values().find(|member| member.identity() == Some(id));
        let has_role = core.layout.roles.contains_key(&id);
        if has_role && elsewhere.is_none() {
            let is_declared = site.pools.iter().any(|declared| declared.name == *pool);
            self.lost |= node.is_none();
            return (node.is_none() && is_declared).then(|| {
                format!(
                    "Node {node_name} of {member_name} is gone, and becomes a member again when its kubelet registers it. \
                     If another machine replaces it permanently, give that machine the pool's labels and \
                     set the annotation {}={member_name}/{id}",
                    annotation::cluster::REPLACE_IDENTITY,
                )
            });
        }
        let why = match elsewhere {
            Some(member) if has_role => format!("its disk now belongs to {}", member.pair),
            _ => format!("its identity ({}) no longer has a role", id.short()),
        };
        let activation = site.id.activation_label(pool);
        let label = node
            .filter(|node| node.labels().contains_key(&activation))
            .map_or_else(String::new, |_| format!(", and kubectl label node {node_name} {activation}-"));
        Some(format!(
            "{member_name} is no longer a member, and {why}: remove what is left of it (kubectl delete garagenode \
             -n {} {}{label})",
            site.id.namespace, record.name,
        ))
    }

    /// Records that differ stop all work of the cluster (N9).
    fn collisions(&mut self, site: &Site, input: &Input<'_>, problems: &mut Vec<Problem>) {
        let mut owner: BTreeMap<NodeId, MemberName> = BTreeMap::new();
        for member in self.all.values_mut() {
            match member::recorded(&member.pair, &records::known(site, member, input), input) {
                Recorded::Moving(id) => {
                    member.replacing = !member.skipped;
                    member.skipped = true;
                    member.recorded = Some(id);
                }
                Recorded::Differing(problem) => {
                    self.stopped = true;
                    problems.push(problem);
                }
                Recorded::Agreed(recorded) => {
                    member.recorded = recorded;
                    if let Some(id) = recorded.or(member.process.as_ref().and_then(|process| process.id))
                        && let Some(other) = owner.insert(id, member.pair.clone())
                    {
                        self.stopped = true;
                        problems.push(member::same_identity(&other, &member.pair, id));
                    }
                }
            }
        }
    }

    /// Activation, gates and records of the members.
    pub(crate) fn plan(
        &self,
        site: &Site,
        input: &Input<'_>,
        no_external_operation: bool,
        step: &mut SitePlan,
        problems: &mut Vec<Problem>,
    ) {
        if self.stopped {
            return;
        }
        for member in self.all.values() {
            if member.is_left_alone() {
                continue;
            }
            // This also applies during a replacement: a deleted Pod or a recreated Node must not leave the site permanently short
            // of a node.
            if no_external_operation {
                step.actions.extend(member.activate(site, input));
            }
            // A replacement moves the pins itself, but a GarageNode that was deleted meanwhile is recreated here.
            if !member.replacing || member.record.is_none() {
                step.actions.extend(records::plan_record(site, member));
            }
        }
        gate::plan(site, self, input, step, problems);
    }
}

impl<'a> Member<'a> {
    fn read(
        site: &Site,
        input: &Input<'a>,
        record: Option<&'a Record>,
        node_name: KubernetesNodeName,
        pool: &'a Pool,
        node: &'a Node,
        problems: &mut Vec<Problem>,
    ) -> Self {
        let member = MemberName::Pool { pool: pool.name.clone(), node: node_name.clone() };
        let kubernetes = &input.observation.kubernetes;
        let daemon_set =
            kubernetes.daemon_sets.get(&names::daemon_set_name(&site.id.name, &pool.name)).map(Arc::as_ref);
        let token = daemon_set.map(token_of).filter(|token| !names::is_fence(token));
        let mut skipped = false;
        let mut damaged = |what: String| {
            skipped = true;
            problems.push(Problem::on_node(&node_name, PoolsReason::RecordDamaged, what));
        };
        let annotations = node.annotations();
        let claim = annotations.get(&site.id.host_path_claim_annotation(&pool.name)).and_then(|text| {
            match HostPathClaim::parse(text) {
                Ok(claim) if claim.belongs_to(&site.id, &pool.name) => Some(claim),
                Ok(_) => {
                    damaged(format!("the HostPath claim of {member} on its Node names another owner; correct the annotation"));
                    None
                }
                Err(error) => {
                    damaged(format!("the HostPath claim of {member} on its Node cannot be read: {error}; correct the annotation"));
                    None
                }
            }
        });
        let identity_annotation =
            annotations.get(&site.id.identity_annotation(&pool.name)).and_then(|text| match text.parse() {
                Ok(id) => Some(id),
                Err(error) => {
                    damaged(format!(
                        "the identity annotation of {member} on its Node cannot be read: {error}"
                    ));
                    None
                }
            });
        let pod = daemon_set.and_then(|daemon_set| {
            kubernetes
                .pods
                .iter()
                .map(Arc::as_ref)
                .filter(|pod| {
                    gate::is_owned_by(pod, daemon_set) && gate::target_node(pod) == Some(node_name.as_str())
                })
                .filter(|pod| pod.metadata.deletion_timestamp.is_none())
                .max_by_key(|pod| pod.metadata.creation_timestamp.clone())
        });
        let unmade = daemon_set.filter(|_| pod.is_none()).and_then(|set| {
            unscheduled::why(set, node, kubernetes.refused_pods.get(&set.name_any()).map(String::as_str))
        });
        let process = pod.and_then(|pod| Process::read(site, pod, input));
        let held = input.held == Some(&member);
        let maintenance = kubernetes.cluster.service();
        let ended =
            held && maintenance.is_some_and(|maintenance| maintenance.phase == ServicePhase::OutOfService);
        Self {
            pair: member,
            pool,
            node_name,
            node,
            daemon_set,
            token,
            claim,
            identity_annotation,
            record,
            pod,
            unmade,
            process,
            recorded: None,
            skipped,
            held,
            ended,
            replacing: false,
        }
    }

    /// Whether another claim on the Node covers directories of this member. Reports the conflict.
    fn other_claims(&self, site: &Site, problems: &mut Vec<Problem>) -> bool {
        let own = site.id.host_path_claim_annotation(&self.pool.name);
        let paths = self.pool.host_paths();
        for (key, text) in self.node.annotations() {
            if *key == own || !key.starts_with(&format!("{PREFIX}gc-")) || !key.ends_with("-hostpath-claim") {
                continue;
            }
            let conflict = match HostPathClaim::parse(text) {
                Ok(other) => other.overlap(&paths).map(|path| {
                    format!(
                        "{path} on Node {} is claimed by pool {} of GarageCluster {}/{}; choose other directories for pool {}",
                        self.node_name,
                        other.node_local_pool_name,
                        other.cluster_namespace,
                        other.cluster_name,
                        self.pool.name,
                    )
                }),
                Err(error) => Some(format!("a HostPath claim on Node {} cannot be read ({error}) and may overlap the pool's \
                     directories; correct the annotation {key}", self.node_name)),
            };
            if let Some(message) = conflict {
                problems.push(Problem::on_node(&self.node_name, PoolsReason::HostPathConflict, message));
                return true;
            }
        }
        false
    }

    /// Whether the operator changes nothing about it. A member under replacement does not count, because it must keep running.
    pub(crate) fn is_left_alone(&self) -> bool {
        self.skipped && !self.replacing
    }

    /// One patch of the Node: activation label, claim and, once it is known, the identity.
    fn activate(&self, site: &Site, input: &Input<'_>) -> Option<Action> {
        let recorded =
            self.claim.as_ref().and_then(|claim| claim.garage_node_id).or(self.identity_annotation);
        let id = recorded.or_else(|| {
            if self.replacing { identity::of_role(input) } else { records::to_record(self, input) }
        });
        if self.claim.as_ref().is_some_and(|claim| claim.retiring) {
            return None;
        }
        let mut claim = self
            .claim
            .clone()
            .unwrap_or_else(|| HostPathClaim::new(&site.id, &self.pool.name, self.pool.host_paths()));
        claim.add_paths(self.pool.host_paths());
        claim.garage_node_id = claim.garage_node_id.or(id);

        let annotations = self.node.annotations();
        let mut wanted: Vec<(&str, String, String)> = Vec::new();
        if let Some(token) = self.token.as_ref().filter(|_| !self.held) {
            wanted.push(("labels", site.id.activation_label(&self.pool.name), token.clone()));
        } else if self.token.is_none() && self.claim.is_none() {
            // Nothing is claimed before there is a DaemonSet to run there.
            return None;
        }
        let claim_key = site.id.host_path_claim_annotation(&self.pool.name);
        if self.claim.as_ref() != Some(&claim) {
            wanted.push(("annotations", claim_key, claim.to_annotation()));
        }
        if let Some(id) = id.filter(|_| self.identity_annotation.is_none()) {
            wanted.push(("annotations", site.id.identity_annotation(&self.pool.name), id.to_string()));
        }
        let current = |map: &str, key: &str| -> Option<&str> {
            let map = if map == "labels" { self.node.labels() } else { annotations };
            map.get(key).map(String::as_str)
        };
        wanted.retain(|(map, key, value)| current(map, key) != Some(value));
        if wanted.is_empty() {
            return None;
        }
        let uid = self.node.metadata.uid.as_deref().unwrap_or_default();
        let version = self.node.metadata.resource_version.as_deref().unwrap_or_default();
        let mut patch = PatchBuilder::new()
            .unchanged(uid, version)
            .ensure_map("labels", self.node.metadata.labels.is_some())
            .ensure_map("annotations", self.node.metadata.annotations.is_some());
        for (map, key, value) in wanted {
            patch = patch.set_entry(map, &key, current(map, &key), value);
        }
        Some(Action::Patch {
            target: Target::node(self.node_name.as_str()),
            status: false,
            patch: patch.build(),
            dry_run: false,
        })
    }
}

/// The current token is the annotation, not the one derived from the UID, because garage-operator derives another after a
/// removal. If the annotation was removed, the token is the one that selects the Pods: any other would stop them all.
pub(crate) fn token_of(daemon_set: &DaemonSet) -> String {
    let annotated = daemon_set.annotations().get(names::annotation::workload::ACTIVATION_VALUE);
    let selected = || {
        let template = daemon_set.spec.as_ref()?.template.spec.as_ref()?;
        let mut selector = template.node_selector.iter().flatten();
        selector.find(|(key, _)| key.starts_with(&format!("{PREFIX}gc-"))).map(|(_, token)| token)
    };
    annotated.or_else(selected).cloned().unwrap_or_else(|| fence::OLD_TOKEN.to_owned())
}
