//! The layout: the first version once `factor` members are up, later members one settled version at a
//! time, and never a removal (N11, N12).

use std::collections::BTreeSet;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::ClusterId;
use holdfast_crds::names::annotation::cluster::REPLACE_IDENTITY;
use holdfast_crds::names::tag;
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::replace_disk::successor;
use holdfast_crds::reports::conditions::PoolsReason;
use jiff::Timestamp;

use crate::act::{Action, same_change};
use crate::observe::kubernetes::started_at;
use crate::observe::{Core, Role, StagedChange, evaluate};
use crate::operations::layout_change;
use crate::site::desired::model::Site;
use crate::site::desired::spec::ClusterView;
use crate::site::members::member::{self, Member, Roster};
use crate::site::members::{moved_in, removed};
use crate::site::problem::Problem;
use crate::site::{Input, recovery};

/// Whether a role is what it should be. Tags are a multiset; an `rpc-address:` that we would not write is
/// tolerated, a role that lacks only the uid tag is left as it is, and old roles may carry the bare
/// cluster name first.
pub(crate) fn is_as_desired(cluster: &ClusterId, role: &Role, wanted: &Role) -> bool {
    let strip = |role: &Role, keep_address: bool| {
        let mut tags: Vec<String> = role
            .tags
            .iter()
            .filter(|t| {
                (keep_address || !t.starts_with(tag::RPC_ADDRESS)) && !t.starts_with(tag::CLUSTER_UID)
            })
            .map(|t| if *t == cluster.name { cluster.cluster_tag() } else { t.clone() })
            .collect();
        tags.sort();
        tags
    };
    let keep = wanted.tags.iter().any(|t| t.starts_with(tag::RPC_ADDRESS));
    let uid_of = |role: &Role| role.tags.iter().find(|t| t.starts_with(tag::CLUSTER_UID)).cloned();
    let same_uid = uid_of(role).is_none_or(|uid| Some(uid) == uid_of(wanted));
    role.zone == wanted.zone
        && role.capacity == wanted.capacity
        && same_uid
        && strip(role, keep) == strip(wanted, keep)
}

/// Whether an earlier GarageCluster with this name staged the wanted role of a node that has one, and was deleted before it applied that.
fn is_left_over(wanted: &StagedChange, staged: &StagedChange, core: &Core) -> bool {
    let without_uid = |change: &StagedChange| {
        let mut change = change.clone();
        change.role.iter_mut().for_each(|role| role.tags.retain(|it| !it.starts_with(tag::CLUSTER_UID)));
        change
    };
    core.layout.roles.contains_key(&staged.id) && same_change(&without_uid(wanted), &without_uid(staged))
}

/// Why the layout is not settled, apart from what is staged; `None`: it is.
pub(crate) fn unsettled(core: &Core) -> Option<String> {
    let mut unstaged = core.clone();
    unstaged.layout.staged.clear();
    unstaged.layout.staged_parameters = None;
    evaluate::settled(&unstaged).err().map(|why| why.to_string())
}

/// Every change that may be ours: the roles of all members whose identity is persisted.
pub(crate) fn of_members<'m, 'a>(
    members: &'m Roster<'a>,
    input: &Input<'_>,
    core: &Core,
    problems: &mut Vec<Problem>,
) -> Vec<(&'m Member<'a>, StagedChange)> {
    let mut ours = Vec::new();
    for member in members.all.values().filter(|member| !member.skipped) {
        let Some(id) = member.identity() else { continue };
        if input.observation.kubernetes.cluster.has_retired(id) && !core.layout.roles.contains_key(&id) {
            let why = (member.profile.replaced_identity)(&member.name, id);
            problems.push(Problem::new(PoolsReason::RemovalNotManaged, why));
            continue;
        }
        if member.record.is_some_and(|record| record.is_to_be_removed) && !core.layout.roles.contains_key(&id)
        {
            continue;
        }
        // A5: only the removal moves the partitions between two members of one place.
        let (view, role) = (&input.observation.kubernetes, core.layout.roles.get(&id));
        let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref);
        if !role.is_some_and(Role::is_storage)
            && (view.cluster.partner_of(&member.name).is_some()
                || successor::has_partner(nodes, &member.name))
        {
            continue;
        }
        // Persisted in a reconcile of its own before the first layout write, so that a role never lacks its record.
        if member.record.and_then(crate::site::members::record::Record::node_id) != Some(id) {
            continue;
        }
        match &member.role {
            Ok(role) => ours.push((member, StagedChange { id, role: Some(role.clone()) })),
            Err(why) => problems.push(Problem::new(PoolsReason::WaitingForMembers, why.clone())),
        }
    }
    ours
}

/// N207: the members that may not have their keys and markers on their disks yet, because Garage does not sync those.
pub(crate) fn unsynced(members: &Roster<'_>, writeback: i64, now: Timestamp) -> BTreeSet<MemberName> {
    // Only the first run of a container counts, so a member that keeps crashing cannot hold back the others.
    let is_new = |member: &&Member<'_>| {
        let age = member.pod.and_then(started_at).map(|at| now.duration_since(at).as_secs());
        member.process.as_ref().is_some_and(|it| it.incarnation.restarts == 0)
            && age.is_some_and(|age| (-writeback..writeback).contains(&age))
    };
    members.all.values().filter(is_new).map(|member| member.name.clone()).collect()
}

/// Why members that are [`unsynced`] have no role yet.
pub(crate) fn just_started(members: &BTreeSet<MemberName>) -> String {
    format!(
        "{} just started. A new member gets its role after a minute, when a power cut can no longer erase its identity",
        member::list(members, "has", "have")
    )
}

/// Stages and applies what the layout lacks.
pub(crate) fn plan(
    site: &Site,
    members: &Roster<'_>,
    input: &Input<'_>,
    cluster: &ClusterView,
    unsynced: &BTreeSet<MemberName>,
    actions: &mut Vec<Action>,
    problems: &mut Vec<Problem>,
) {
    let Ok(core) = &input.observation.garage.core else { return };
    if members.stopped {
        return;
    }
    let ours = of_members(members, input, core, problems);
    let runs = |id: NodeId| ours.iter().any(|(_, change)| change.id == id);
    if let Some(problem) = moved_in::holds_layout(&site.id, &input.observation.kubernetes, core, runs) {
        return problems.push(problem);
    }
    let external = &input.observation.garage.other_sites.roles;
    let wanted = || ours.iter().map(|(_, change)| change).chain(external);
    let mut due: Vec<&StagedChange> = wanted()
        .filter(|change| {
            let role = core.layout.roles.get(&change.id);
            !matches!((role, &change.role), (Some(role), Some(wanted)) if is_as_desired(&site.id, role, wanted))
        })
        .collect();
    let is_ours = |have: &StagedChange| {
        wanted().any(|change| same_change(change, have) || is_left_over(change, have, core))
    };
    let foreign: Vec<String> =
        core.layout.staged.iter().filter(|have| !is_ours(have)).map(describe).collect();
    let staged_in_vain =
        core.layout.staged_parameters.is_none() && evaluate::effective_changes(core).next().is_none();
    if due.is_empty() && staged_in_vain {
        return;
    }
    // This precedes the check of staged changes, because a replacement stages two of its own.
    if let Some(service) = cluster.maintenance_in_progress() {
        let waits = !due.is_empty();
        // A member that returns from a hold after another client removed its role waits for nothing else.
        let returning =
            cluster.returning_member().and_then(|member_name| members.all.get(&member_name)?.identity());
        due.retain(|change| Some(change.id) == returning && !core.layout.roles.contains_key(&change.id));
        if due.is_empty() || !staged_in_vain {
            if waits {
                problems.push(Problem::new(
                    PoolsReason::WaitingForReplacement,
                    format!("the layout is not changed while {service} is in progress"),
                ));
            }
            return;
        }
    }
    if !foreign.is_empty() || core.layout.staged_parameters.is_some() {
        let mut descriptions = foreign;
        descriptions.extend(core.layout.staged_parameters.is_some().then(|| "layout parameters".to_owned()));
        problems.push(Problem::new(
            PoolsReason::WaitingForLayoutSync,
            format!(
                "another client has staged layout changes ({}), and the operator does not touch them: \
                 apply them while every node is up, or revert them",
                descriptions.join(", ")
            ),
        ));
        return;
    }
    // Two sites that each created a first layout could never be merged.
    if let Some(why) = cluster.layout_is_elsewhere(recovery::has_other_sites(&site.id, core, input)) {
        if due.iter().any(|change| !core.layout.roles.contains_key(&change.id)) {
            let message = format!("members are not in the layout, and {why}");
            problems.push(Problem::new(PoolsReason::WaitingForLayoutSync, message));
        }
        return;
    }
    // D10: the operator gives back a role that it took.
    let withdrawn = removed::withdrawn(&input.observation.kubernetes);
    let is_manual = |id: NodeId| {
        let member = ours.iter().find(|(_, change)| change.id == id);
        Some(id) != withdrawn
            && wanted().any(|change| change.id == id)
            && cluster.layout_is_manual(member.is_some_and(|(member, _)| member.profile.has_manual_roles))
    };
    let staged_for_them = core.layout.staged.iter().any(|change| is_manual(change.id));
    if staged_for_them || due.iter().any(|change| is_manual(change.id)) {
        problems.push(Problem::new(
            PoolsReason::WaitingForLayoutSync,
            "members are not in the layout and the layout policy is Manual: apply the layout manually"
                .to_owned(),
        ));
        due.retain(|change| !is_manual(change.id));
        // The other members cannot make the first layout if they are too few.
        let is_first = !core.layout.roles.values().any(Role::is_storage);
        if staged_for_them || due.is_empty() || is_first && due.len() < site.factor {
            return;
        }
    }
    if members.conflict {
        return;
    }
    // Garage counts a machine without power as up for over a minute.
    let is_up = |id: &NodeId| {
        core.nodes.get(id).is_some_and(|node| node.is_up)
            && evaluate::is_heard(&input.observation.garage, core, *id, evaluate::SILENT_AFTER)
    };
    let storage: BTreeSet<&NodeId> =
        core.layout.roles.iter().filter(|(_, role)| role.is_storage()).map(|(id, _)| id).collect();

    let change: Vec<StagedChange> = if storage.is_empty() {
        let up: Vec<StagedChange> =
            due.iter().filter(|change| is_up(&change.id)).map(|change| (*change).clone()).collect();
        // Roles that are staged already count only while their members are up: the first layout is not
        // made of nodes that cannot take part.
        if up.len() < site.factor {
            let hint = if site.is_federated {
                "; the members of other sites count once they have external GarageNodes here"
            } else {
                ""
            };
            problems.push(Problem::new(
                PoolsReason::WaitingForMembers,
                format!(
                    "{} of the {} members that the first layout needs are up{hint}",
                    up.len(),
                    site.factor
                ),
            ));
            return;
        }
        up
    } else {
        if let Some(why) = unsettled(core) {
            problems.push(Problem::new(PoolsReason::WaitingForLayoutSync, why));
            return;
        }
        // The condition names it, with what to do. One more version with it in it would never settle.
        if members.lost {
            return;
        }
        // Gateways too: no version settles without them.
        if let Some((down, role)) = core.layout.roles.iter().find(|(id, _)| !is_up(id)) {
            let is_remote = site.is_federated && members.all.values().all(|it| it.recorded != Some(*down));
            let (what, way_out) = if role.is_storage() && is_remote {
                ("storage node", "it is no member of this site, so see FederationReady".to_owned())
            } else if role.is_storage() {
                let remedies = Remedies::of(&input.observation.kubernetes.cluster);
                (
                    "storage node",
                    remedies.advise(Remedy::Rescue, &replacement_of(*down, role, members)).to_owned(),
                )
            } else {
                ("gateway", "if it is permanently gone, remove its role".to_owned())
            };
            problems.push(Problem::new(
                PoolsReason::WaitingForMembers,
                format!("the layout is not changed while {what} {} is down; {way_out}", down.short()),
            ));
            return;
        }
        if core.layout.staged.is_empty() {
            let new =
                due.iter().find(|change| !core.layout.roles.contains_key(&change.id) && is_up(&change.id));
            match new {
                // The first node of a new zone would get a copy of everything, so the nodes of other sites join together.
                Some(change) if external.contains(change) => due
                    .iter()
                    .filter(|change| external.contains(change))
                    .map(|change| (*change).clone())
                    .collect(),
                Some(change) => vec![(*change).clone()],
                // Zones, capacities and tags of members that are in the layout change together.
                None => due
                    .iter()
                    .filter(|change| core.layout.roles.contains_key(&change.id))
                    .map(|change| (*change).clone())
                    .collect(),
            }
        } else {
            Vec::new()
        }
    };

    let joins = |id: NodeId| !core.layout.roles.contains_key(&id) && change.iter().any(|it| it.id == id);
    let joining = ours.iter().filter(|(_, role)| joins(role.id)).map(|(member, _)| member.name.clone());
    let early: BTreeSet<MemberName> = joining.filter(|name| unsynced.contains(name)).collect();
    if !early.is_empty() {
        return problems.push(Problem::new(PoolsReason::WaitingForMembers, just_started(&early)));
    }

    let own = ours.iter().map(|(_, change)| change.id).filter(|id| is_up(id));
    let at = own.filter(|id| storage.is_empty() || storage.contains(id)).min().or(core.answering);
    let mut staged = core.layout.staged.clone();
    let missing: Vec<StagedChange> =
        change.into_iter().filter(|new| !staged.iter().any(|have| same_change(new, have))).collect();
    staged.extend(missing.iter().cloned());
    if staged.is_empty() {
        return;
    }
    if let Err(why) = evaluate::gateway_zones_fit(core, &staged, site.factor) {
        return problems.push(Problem::new(PoolsReason::WaitingForLayoutSync, why));
    }
    match layout_change::plan(input.observation.garage.transit.as_ref(), core, at, missing, staged) {
        Ok(change) => actions.extend(change),
        Err(withheld) => {
            actions.extend(withheld.clears);
            problems.push(Problem::new(PoolsReason::WaitingForData, withheld.why));
        }
    }
}

/// The advice for a storage node whose machine is permanently lost.
fn replacement_of(id: NodeId, role: &Role, members: &Roster<'_>) -> String {
    let mut recorded = members.all.values().filter(|member| member.recorded == Some(id));
    if let Some(advice) = recorded.find_map(|member| Some(member.profile.if_lost?(&member.name))) {
        return advice;
    }
    let tagged = |prefix: &str| role.tags.iter().find_map(|tag| tag.strip_prefix(prefix));
    let member_name = tagged(tag::NODE_LOCAL_POOL).zip(tagged(tag::KUBERNETES_NODE));
    member_name.map_or_else(
        || "if its machine is permanently gone, replace its role manually".to_owned(),
        |(pool, node)| {
            format!(
                "if its machine is permanently gone, register the new one as {node} or delete that Node, \
                 and set the annotation {REPLACE_IDENTITY}={pool}/{node}/{id}"
            )
        },
    )
}

pub(crate) fn describe(change: &StagedChange) -> String {
    match &change.role {
        Some(_) => format!("a role for {}", change.id.short()),
        None => format!("the removal of {}", change.id.short()),
    }
}
