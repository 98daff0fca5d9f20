//! Restores what a lost status knew, and keeps it where it outlives the GarageCluster (N120 to N123).
//!
//! There are two copies. The ledger in Garage survives the loss of Kubernetes, but can be read only once members run. A ConfigMap
//! without an owner can be read before any member starts, but survives only as long as its namespace or a backup of it.

mod blocks;
mod facts;
mod saved;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::{ClusterId, tag};
use holdfast_crds::operations::removal::{MAX_REMOVED, RemovedMember};
use holdfast_crds::operations::replace_disk::KeptRecord;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::storage::claims::GroupMember;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) use self::blocks::Unaccounted;
pub(crate) use self::facts::is_about_members;
use self::facts::{Fact, Statement};
pub(crate) use self::saved::has_pool_disks;
use super::desired::model::Site;
use super::members::member::Roster;
use super::members::{disk_check, identity};
use super::problem::Problem;
use super::{Input, SitePlan, pods};
use crate::garage::ledger::{Entry, Stored};
use crate::observe::{Core, KubernetesView, Role, locality};

/// What the operator has read from Garage about the site's past.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// The entries of the ledger, or why they could not be read. `None` until a member could be asked.
    pub(crate) ledger: Option<Result<Vec<Stored>, String>>,
    /// When the oldest entry about the members of any site was written.
    pub(crate) oldest_entry: Option<Timestamp>,
    /// For each running identity without a role that was asked: whether its own, older layout still gives it one.
    pub(crate) missed_removal: BTreeMap<NodeId, bool>,
}

impl Evidence {
    /// Whether the ledger was read, and says nothing about this identity.
    pub(crate) fn lacks(&self, id: NodeId) -> bool {
        let names = |stored: &Stored| Fact::read(&stored.entry).is_some_and(|fact| fact.id == id);
        matches!(&self.ledger, Some(Ok(all)) if !all.iter().any(names))
    }
}

/// The parts of the status that cannot be observed again.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Past {
    /// `status.memberRemoval.removed`.
    pub(crate) removed: Vec<RemovedMember>,
    /// `status.spentRequests.replacedIdentities`.
    pub(crate) replaced_identities: Vec<NodeId>,
    /// `status.groupMembers`.
    pub(crate) group_members: Vec<GroupMember>,
    /// `status.keptVolumes`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) kept_volumes: BTreeMap<String, KeptRecord>,
}

// The types of Kubernetes do not derive it, although a claim contains no floating-point number.
impl Eq for Past {}

impl Past {
    fn in_status(view: &KubernetesView) -> Self {
        let cluster = &view.cluster;
        let mut replaced_identities = cluster.replaced_identities();
        replaced_identities.retain(|id| !is_in_layout_on_record(*id, view));
        // N150: the list has the old identity before its replacement ends.
        let ending = cluster.service().filter(|maintenance| maintenance.phase == ServicePhase::RepairingPins);
        let old = ending.and_then(|maintenance| Some(maintenance.replacement.as_ref()?.old_node_id));
        replaced_identities.extend(old.filter(|id| !replaced_identities.contains(id)));
        Self {
            removed: cluster.member_removal().map_or_default(|record| record.removed.clone()),
            replaced_identities,
            group_members: cluster.status.as_ref().map_or_default(|it| it.group_members.clone()),
            kept_volumes: cluster.status.as_ref().map_or_default(|it| it.kept_volumes.clone()),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn knows(&self, id: NodeId) -> bool {
        self.replaced_identities.contains(&id) || self.removed.iter().any(|it| it.node_id == Some(id))
    }
}

/// The identities that must not start.
pub(crate) fn retired(view: &KubernetesView) -> BTreeSet<NodeId> {
    let past = Past::in_status(view);
    past.removed.iter().filter_map(|it| it.node_id).chain(past.replaced_identities).collect()
}

/// The identities that any site of a federation has replaced or removed.
pub(crate) fn retired_by_any_site(ledger: &[Stored]) -> BTreeSet<NodeId> {
    let facts = ledger.iter().filter_map(|stored| Fact::read(&stored.entry));
    facts
        .filter(|fact| matches!(fact.statement, Statement::Replaced | Statement::Removed(..)))
        .map(|fact| fact.id)
        .collect()
}

/// F7: whether the layout shows another site, by its tags or by a node that runs elsewhere.
pub(crate) fn has_other_sites(cluster: &ClusterId, core: &Core, input: &Input<'_>) -> bool {
    let (here, lineage) = (all_identities(input), Lineage::read(cluster, input));
    let is_foreign = |(id, role): (&NodeId, &Role)| {
        role.is_storage() && !here.contains(id) && uid_of(role).is_some() && !lineage.has(role)
    };
    core.layout.roles.iter().any(is_foreign) || locality::runs_elsewhere(core, |id| here.contains(id))
}

/// The identities that run in the site's Pods, or that any of its GarageNodes has.
fn all_identities(input: &Input<'_>) -> BTreeSet<NodeId> {
    let nodes = input.observation.kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    input.memory.identities.values().copied().chain(nodes.filter_map(|node| node.node_id())).collect()
}

/// The UIDs that the site's GarageCluster has had (N121). Another site of a federation can have the same namespace and name.
pub(crate) struct Lineage<'a> {
    cluster: &'a ClusterId,
    uids: BTreeSet<String>,
    /// The statements of the ledger that were written under one of them, oldest first.
    facts: Vec<Fact>,
}

impl<'a> Lineage<'a> {
    pub(crate) fn read(cluster: &'a ClusterId, input: &Input<'_>) -> Self {
        let here = identities(input);
        let mut facts = facts::read(cluster, &input.memory.evidence);
        let roles = input.observation.garage.core.iter().flat_map(|core| &core.layout.roles);
        let own = roles.filter(|(id, role)| here.contains(id) && role.tags.contains(&cluster.cluster_tag()));
        let mut uids: BTreeSet<String> =
            own.filter_map(|(_, role)| uid_of(role)).map(str::to_owned).collect();
        uids.extend(facts.iter().filter(|fact| here.contains(&fact.id)).map(|fact| fact.uid.clone()));
        uids.insert(cluster.uid.clone());
        facts.retain(|fact| uids.contains(&fact.uid));
        Self { cluster, uids, facts }
    }

    /// Whether the role has the tag of one of these UIDs.
    pub(crate) fn has(&self, role: &Role) -> bool {
        uid_of(role).is_some_and(|uid| self.uids.contains(uid))
    }

    /// Whether a role still has the tag of an earlier GarageCluster.
    fn is_recreated(&self, core: &Core) -> bool {
        core.layout.roles.values().any(|role| self.has(role) && uid_of(role) != Some(&self.cluster.uid))
    }

    /// The statement that last named the member of each identity.
    fn members(&self) -> BTreeMap<NodeId, (&str, &Fact)> {
        let named = self.facts.iter().filter_map(|fact| match &fact.statement {
            Statement::Member(name) => Some((fact.id, (name.as_str(), fact))),
            _ => None,
        });
        named.collect()
    }

    /// The identity with a role that the ledger has for this member.
    pub(crate) fn identity_of(&self, member: &MemberName, core: &Core) -> Option<NodeId> {
        let (wanted, members) = (member.to_string(), self.members());
        let mut own =
            members.iter().filter(|(id, (name, _))| *name == wanted && core.layout.roles.contains_key(id));
        own.next().filter(|_| own.next().is_none()).map(|(id, _)| *id)
    }
}

fn uid_of(role: &Role) -> Option<&str> {
    role.tags.iter().find_map(|have| have.strip_prefix(tag::CLUSTER_UID))
}

/// The identities that run in the site's Pods or are on record in its GarageNodes.
fn identities(input: &Input<'_>) -> BTreeSet<NodeId> {
    let nodes = input.observation.kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let recorded = nodes.filter(|node| node.member().is_some()).filter_map(|node| node.node_id());
    input.memory.identities.values().copied().chain(recorded).collect()
}

/// The identity that each member's process reports.
fn running(input: &Input<'_>) -> BTreeMap<MemberName, NodeId> {
    let pods = input.observation.kubernetes.pods.iter();
    let reported =
        |pod| Some((pods::member_of(pod)?, *input.memory.identities.get(&identity::incarnation(pod)?)?));
    pods.map(AsRef::as_ref).filter_map(reported).collect()
}

/// Whether Garage's answers can speak for the ledger: at least half of the storage nodes are up, as its reads require.
pub(crate) fn has_quorum(core: &Core) -> bool {
    core.layout.roles.values().any(Role::is_storage)
        && core.health.storage_nodes_up >= core.health.storage_nodes.div_ceil(2)
}

/// The running identities without a role whose own layout has yet to be read.
pub(crate) fn to_ask(cluster: &ClusterId, input: &Input<'_>) -> Vec<NodeId> {
    let Ok(core) = &input.observation.garage.core else { return Vec::new() };
    let is_open = |id: &NodeId| {
        !core.layout.roles.contains_key(id) && !input.memory.evidence.missed_removal.contains_key(id)
    };
    let open: Vec<NodeId> = input.memory.identities.values().copied().filter(is_open).collect();
    let is_due = !open.is_empty() && has_quorum(core) && Lineage::read(cluster, input).is_recreated(core);
    if is_due { open } else { Vec::new() }
}

/// Where the recovery of a site is in one reconcile.
pub(crate) struct Recovery<'a> {
    lineage: Lineage<'a>,
    /// What the status lacks.
    lacking: Past,
    /// The ConfigMap is that of an earlier site whose disks are gone.
    is_obsolete: bool,
    is_recreated: bool,
    /// Blocks that were found beside empty metadata.
    unaccounted: Option<Unaccounted>,
}

impl<'a> Recovery<'a> {
    pub(crate) fn read(cluster: &'a ClusterId, input: &Input<'_>) -> Self {
        let view = &input.observation.kubernetes;
        let (lineage, core) = (Lineage::read(cluster, input), input.observation.garage.core.as_ref().ok());
        let earlier = saved::of_earlier_cluster(cluster, view);
        let is_obsolete = earlier.as_ref().is_some_and(|past| !saved::has_disks(cluster, past, view));
        let known = Past::in_status(view);
        let mut lacking = saved::lacking(earlier.filter(|_| !is_obsolete).unwrap_or_default(), &known, input);
        // The ConfigMap goes first, because only it says which removed members the spec still describes.
        if let Some(core) = core.filter(|_| lacking.is_empty()) {
            lacking = lacking_of_garage(&lineage, &known, core, input);
        }
        let is_recreated = core.is_some_and(|core| lineage.is_recreated(core));
        let unaccounted = Unaccounted::read(cluster, view, input.memory);
        Self { lineage, lacking, is_obsolete, is_recreated, unaccounted }
    }

    /// N151: why the site may be one that has lost its metadata.
    pub(crate) fn lost_metadata(&self, input: &Input<'_>) -> Option<Problem> {
        let why = match &self.unaccounted {
            Some(Unaccounted::Unconfirmed(why)) => why.clone(),
            _ => (disk_check::before_first_layout(input).map(|found| found.message()))
                .or_else(|| disk_check::on_every_member(input))?,
        };
        Some(Problem::new(PoolsReason::BlocksWithoutMetadata, why))
    }

    /// Why no member may be started and the layout may not be changed in this reconcile.
    pub(crate) fn pause(&self) -> Option<Problem> {
        let message = "the operator is restoring its records from before this GarageCluster was created";
        (self.is_obsolete || !self.lacking.is_empty())
            .then(|| Problem::new(PoolsReason::WaitingForMembers, message.to_owned()))
    }

    /// Why it is not known yet which identities must stay out of the site.
    pub(crate) fn doubt(&self, input: &Input<'_>) -> Option<Problem> {
        let why = match &input.memory.evidence.ledger {
            _ if !self.is_recreated => return None,
            Some(Ok(_)) => return None,
            Some(Err(why)) => format!("a call for its admin tokens failed ({why})"),
            None => "fewer than half of the storage nodes are up; start them".to_owned(),
        };
        let message = format!("no member joins until the operator has read its ledger in Garage: {why}");
        Some(Problem::new(PoolsReason::WaitingForMembers, message))
    }

    /// N122: whether an identity may meet the others. It would send them its tables, however old they are.
    pub(crate) fn may_connect(&self, id: NodeId, core: &Core, input: &Input<'_>) -> bool {
        let cluster = &input.observation.kubernetes.cluster;
        if core.layout.roles.contains_key(&id) {
            return !(cluster.has_removed(id) && cluster.has_retired(id));
        }
        let is_cleared =
            || self.doubt(input).is_none() && input.memory.evidence.missed_removal.get(&id) == Some(&false);
        !cluster.has_retired(id)
            && self.lacking.is_empty()
            && (!self.is_recreated || is_cleared() || cluster.allowed_starts().contains(&id.to_string()))
    }

    /// Adds what the status lacks to it. Once it lacks nothing, brings both copies up to date.
    pub(crate) fn plan(&self, members: &Roster<'_>, input: &Input<'_>, step: &mut SitePlan) {
        let (cluster, view) = (self.lineage.cluster, &input.observation.kubernetes);
        if !self.lacking.is_empty() {
            step.recovered = self.lacking.clone();
            return;
        }
        let past = Past::in_status(view);
        step.actions.extend(saved::plan(cluster, &past, view));
        if let (Ok(core), Some(Ok(_))) = (&input.observation.garage.core, &input.memory.evidence.ledger)
            && !members.stopped
            && core.health.storage_nodes_up * 2 > core.health.storage_nodes
        {
            // An entry would make the database seem older than the blocks that a later member finds.
            step.ledger = match &self.unaccounted {
                None => unwritten(&self.lineage, &past, members, core),
                Some(Unaccounted::Confirmed(entries)) => entries.clone(),
                Some(_) => Vec::new(),
            };
        }
    }
}

/// What Garage knows and the status does not. An identity that has a role is never taken for an outdated one.
fn lacking_of_garage(lineage: &Lineage<'_>, known: &Past, core: &Core, input: &Input<'_>) -> Past {
    let mut lacking = Past::default();
    let is_out = |id: &NodeId| !core.layout.roles.contains_key(id);
    let mut undecided = Vec::new();
    for fact in lineage.facts.iter().filter(|fact| is_out(&fact.id)) {
        let Statement::Removed(name, stopped_at) = &fact.statement else { continue };
        let mut listed = known.removed.iter().chain(&lacking.removed);
        if listed.any(|it| it.node_id == Some(fact.id)) {
            continue;
        }
        match holder(name, fact.id, lineage, core, input) {
            Some((member, excluded)) if known.removed.len() + lacking.removed.len() < MAX_REMOVED => {
                lacking.removed.push(RemovedMember {
                    member,
                    node_id: Some(fact.id),
                    stopped_at: *stopped_at,
                    excluded,
                });
            }
            _ => undecided.push(fact.id),
        }
    }
    let members = lineage.members();
    // Under this UID, an old disk that answers first must not make its successor seem outdated.
    let position = |fact: &Fact| lineage.facts.iter().position(|other| std::ptr::eq(other, fact));
    let follows = |later: &Fact, fact: &Fact| {
        fact.uid != lineage.cluster.uid || has_quorum(core) && position(later) > position(fact)
    };
    let superseded = members.iter().filter(|(id, (name, fact))| {
        is_out(id)
            && !known.knows(**id)
            && members.iter().any(|(id, (it, later))| it == name && !is_out(id) && follows(later, fact))
    });
    let replaced =
        lineage.facts.iter().filter(|fact| fact.statement == Statement::Replaced).map(|fact| fact.id);
    let asked = input.memory.evidence.missed_removal.iter().filter(|_| lineage.is_recreated(core));
    let unaware = asked.filter(|(_, missed)| **missed).map(|(id, _)| *id);
    for id in replaced.chain(superseded.map(|(id, _)| *id)).chain(unaware).chain(undecided) {
        if is_out(&id)
            && !known.knows(id)
            && !lacking.knows(id)
            && !is_in_layout_on_record(id, &input.observation.kubernetes)
        {
            lacking.replaced_identities.push(id);
        }
    }
    lacking
}

/// The member that stands for a removed identity, and whether it must not run. Any member can have any disk by now, so this is `None`
/// while the member may have the disk of a role that is down.
fn holder(
    name: &str,
    id: NodeId,
    lineage: &Lineage<'_>,
    core: &Core,
    input: &Input<'_>,
) -> Option<(String, bool)> {
    let running = running(input);
    let is_up = |id: &NodeId| core.nodes.get(id).is_some_and(|node| node.is_up);
    if let Some((member, _)) = running.iter().find(|(_, reported)| **reported == id) {
        let lacks_its_disk = lineage.identity_of(member, core).is_some_and(|own| !is_up(&own));
        return (!lacks_its_disk).then(|| (member.to_string(), true));
    }
    let is_back =
        running.iter().any(|(member, id)| member.to_string() == name && core.layout.roles.contains_key(id));
    let is_whole = core
        .layout
        .roles
        .iter()
        .filter(|(_, role)| lineage.has(role))
        .all(|(id, _)| is_up(id) && running.values().any(|reported| reported == id));
    (is_back || is_whole).then(|| (name.to_owned(), !is_back))
}

/// The status forgets a replaced identity that a GarageNode shows in the layout, so adding it would have no effect.
fn is_in_layout_on_record(id: NodeId, view: &KubernetesView) -> bool {
    let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes
        .any(|node| node.node_id() == Some(id) && node.status.as_ref().is_some_and(|status| status.in_layout))
}

/// The entries that the ledger lacks under the current UID. None is ever deleted, because an old disk can return at any time.
fn unwritten(lineage: &Lineage<'_>, past: &Past, members: &Roster<'_>, core: &Core) -> Vec<Entry> {
    let fact = |id, statement| Fact { id, uid: lineage.cluster.uid.clone(), statement };
    let removed = past
        .removed
        .iter()
        .filter_map(|it| Some(fact(it.node_id?, Statement::Removed(it.member.clone(), it.stopped_at))));
    let replaced = past.replaced_identities.iter().map(|id| fact(*id, Statement::Replaced));
    let mut all: Vec<Fact> = removed.chain(replaced).filter(|fact| !lineage.facts.contains(fact)).collect();
    let written = lineage.members();
    for member in members.all.values().filter(|member| !member.skipped) {
        let Some(id) = member.identity().filter(|id| core.layout.roles.contains_key(id)) else { continue };
        let wanted = fact(id, Statement::Member(member.name.to_string()));
        if written.get(&id).is_none_or(|(_, last)| **last != wanted) {
            all.push(wanted);
        }
    }
    all.iter().map(|fact| fact.entry(lineage.cluster)).collect()
}

/// The identity whose role is this site's and has all of `tags`: what is left when every record of a member is gone.
pub(crate) fn by_tags(site: &Site, input: &Input<'_>, zone: Option<&str>, tags: &[String]) -> Option<NodeId> {
    let core = input.observation.garage.core.as_ref().ok()?;
    let lineage = Lineage::read(&site.id, input);
    let is_ours = |role: &Role| {
        if role.tags.iter().any(|have| have.starts_with(tag::CLUSTER_UID)) {
            lineage.has(role)
        } else {
            role.tags.contains(&site.id.cluster_tag()) && Some(role.zone.as_str()) == zone
        }
    };
    // garage-operator gives the roles of other sites the tags of the Writer.
    let mut roles =
        core.layout.roles.iter().filter(|(id, _)| !input.observation.garage.other_sites.nodes.contains(id));
    roles.find(|(_, role)| is_ours(role) && tags.iter().all(|tag| role.tags.contains(tag))).map(|(id, _)| *id)
}
