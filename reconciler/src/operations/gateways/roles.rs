//! E6 and E8: which roles belong to these gateways, which of them must change, and who changes them.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::tag;
use holdfast_crds::operations::gateways::{OwnRole, State};
use holdfast_crds::operations::operation::{Activity, Kind, Start};
use holdfast_crds::reports::conditions::GatewayReason as Reason;
use holdfast_crds::resources::spec::SiteRole;

use super::facts::{Finding, GatewayFacts, RECONNECT, Storage};
use super::layout::{self, Next};
use super::roster::{self, Gateway};
use crate::act::Action;
use crate::garage::{Role, StagedChange};
use crate::observe::evaluate;
use crate::site::desired::spec::ClusterView;
use crate::site::recovery;
use crate::site::runtime::layout::is_as_desired;

/// The seconds after which a gateway that is down loses its role. It gets one again when it is back.
pub(super) const PATIENCE: i64 = 600;

/// What becomes of the roles.
#[derive(Default)]
pub(super) struct Roles {
    /// The next `status.gateways.roles`.
    pub(super) own: Vec<OwnRole>,
    pub(super) actions: Vec<Action>,
    pub(super) for_writer: Vec<StagedChange>,
}

pub(super) fn plan(facts: &GatewayFacts<'_>, gateways: &[Gateway<'_>], findings: &mut Vec<Finding>) -> Roles {
    let Ok(storage) = facts.storage else {
        // The time without an observation does not count.
        let own = facts.previous.roles.iter().map(|it| OwnRole::new(it.node_id, None)).collect();
        return Roles { own, ..Roles::default() };
    };
    let mut roles = Roles { own: own_roles(facts, storage, gateways), ..Roles::default() };
    let is_alive = |id: NodeId| {
        roles
            .own
            .iter()
            .find(|it| it.node_id == id)
            .map_or_else(|| storage.hears(id), |it| it.down_since.is_none())
    };
    let mut due = due(facts, storage, gateways, &roles.own, findings);
    let waits = |why: &str, due: &[StagedChange]| {
        (!due.is_empty())
            .then(|| (Reason::WaitingForLayout, format!("{} waits, because {why}", describe(due, gateways))))
    };

    // A hold and a rollout may be waiting for the removal of a dead role, which needs every storage node anyway.
    let others: Vec<Activity> =
        facts.open.iter().filter(|it| !matches!(it.kind, Kind::Hold | Kind::Rollout)).cloned().collect();
    if let Some(why) = facts.paused.clone().or(Start::of(Kind::Gateways).may_begin(&others).err()) {
        let hint =
            if due.iter().all(|it| is_alive(it.id)) { "" } else { "; see 'A gateway is down' in the manual" };
        findings.extend(waits(&format!("{why}{hint}"), &due));
        return roles;
    }
    if let Err(why) = Start::of(Kind::Gateways).may_begin(facts.open) {
        let postponed: Vec<StagedChange> = due.extract_if(.., |it| is_alive(it.id)).collect();
        findings.extend(waits(&why, &postponed));
    }
    let (cluster, spec) = (ClusterView::new(&facts.view().cluster), &facts.view().cluster.spec);
    let elsewhere =
        || cluster.layout_is_elsewhere(recovery::has_other_sites(&facts.cluster, &storage.core, facts.input));
    if !facts.is_edge() && spec.site_role() == Some(SiteRole::Follower) {
        findings.extend(waits(
            "only the Writer changes the layout; if this lasts, see GatewaysReady there",
            &due,
        ));
        roles.for_writer = due;
    } else if let Some(why) = (!facts.is_edge()).then(elsewhere).flatten() {
        findings.extend(waits(why, &due));
    } else if cluster.layout_is_manual(false) {
        findings.extend(waits(
            "spec.layoutManagement.autoApply is false; set it to true, or change the layout yourself",
            &due,
        ));
    } else {
        let is_own = |id: NodeId| {
            gateways.iter().any(|it| it.id == Some(id)) || roles.own.iter().any(|it| it.node_id == id)
        };
        let is_ours = |change: &StagedChange| match &change.role {
            Some(role) => !role.is_storage() && (is_own(change.id) || is_tagged(facts, role)),
            None => {
                is_own(change.id)
                    && !gateways.iter().any(|it| it.id == Some(change.id) && it.has_had_clients())
            }
        };
        match layout::next(storage, &due, &is_alive, &is_ours) {
            Next::Nothing => {}
            Next::Waits(why) => findings.extend(waits(&why, &due)),
            Next::Act(actions) => {
                findings.push((Reason::Progressing, "the layout is changing".to_owned()));
                roles.actions = actions;
            }
        }
    }
    roles
}

/// A GarageCluster in another Kubernetes can have the same name. The name therefore counts only where the layout is a local one.
fn is_tagged(facts: &GatewayFacts<'_>, role: &Role) -> bool {
    let is_local = if facts.is_edge() {
        facts.storage.is_ok_and(|it| it.host.is_none()) && role.zone == facts.zone()
    } else {
        !crate::operations::federation::is_federated(facts.view())
    };
    role.tags.contains(&roster::tier_tag())
        && (is_local && role.tags.contains(&facts.cluster.cluster_tag())
            || recovery::Lineage::read(&facts.cluster, facts.input).has(role))
}

fn own_roles(facts: &GatewayFacts<'_>, storage: &Storage, gateways: &[Gateway<'_>]) -> Vec<OwnRole> {
    // garage-operator gives the Writer's tags to the nodes of other sites.
    let external =
        facts.view().garage_nodes.iter().flat_map(|it| it.values()).filter(|it| it.spec.external.is_some());
    let mut foreign: BTreeSet<NodeId> = external.filter_map(|it| it.spec.node_id).collect();
    foreign.extend(&facts.input.observation.garage.other_sites.nodes);
    // A new process may have taken the place of an identity that Garage still shows as up.
    let newest = gateways.iter().filter_map(|it| Some(it.process.as_ref()?.run.first_seen)).max();
    let within = newest.map_or(u64::MAX, |it| facts.now.seconds_since(it).unsigned_abs());
    let own = |(id, role): (&NodeId, &Role)| {
        let before = facts.previous.roles.iter().find(|it| it.node_id == *id);
        let is_up = match gateways.iter().find(|it| it.id == Some(*id)) {
            Some(gateway) => gateway.is_reached() || gateway.is_admitted() && storage.hears(*id),
            None if !foreign.contains(id) && (before.is_some() || is_tagged(facts, role)) => {
                !storage.hearing(*id, within).is_empty()
            }
            None => return None,
        };
        let since = before.and_then(|it| it.down_since).map_or(facts.now, |since| since.min(facts.now));
        Some(OwnRole::new(*id, (!is_up).then_some(since)))
    };
    storage.core.layout.roles.iter().filter(|(_, role)| !role.is_storage()).filter_map(own).collect()
}

fn due(
    facts: &GatewayFacts<'_>,
    storage: &Storage,
    gateways: &[Gateway<'_>],
    own: &[OwnRole],
    findings: &mut Vec<Finding>,
) -> Vec<StagedChange> {
    let mut due = Vec::new();
    for role in own {
        let id = role.node_id;
        let is_down_for = |seconds| {
            !storage.hears(id) && role.down_since.is_some_and(|since| facts.has_lasted(since, seconds))
        };
        let goes = match gateways.iter().find(|it| it.id == Some(id)) {
            Some(it) if it.is_suspended() || it.is_admitted() => false,
            // Without its role it answers 403, so no client may be connected to it any more.
            Some(it) if it.is_leaving() => it.is_reached() && !it.has_had_clients() || is_down_for(RECONNECT),
            Some(_) => is_down_for(PATIENCE),
            None => {
                findings.extend(role.down_since.map(|_| {
                    (
                        Reason::Progressing,
                        format!("the role of the former gateway {} is yet to be removed", id.short()),
                    )
                }));
                // A gateway that has not answered yet may have this identity.
                is_down_for(if gateways.iter().all(|it| it.id.is_some()) { 0 } else { PATIENCE })
            }
        };
        due.extend(goes.then_some(StagedChange { id, role: None }));
    }
    let connected = gateways.iter().filter(|it| {
        matches!(it.state, State::Joining | State::Syncing | State::Serving) && !it.is_suspended()
    });
    due.extend(connected.filter_map(|it| Some(StagedChange { id: it.id?, role: it.role.clone() })));
    due.extend(facts.requests.iter().filter(|it| it.role.is_none() || storage.hears(it.id)).cloned());
    due.retain(|change| match (storage.role(change.id), &change.role) {
        (Some(role), _) if role.is_storage() => false,
        (Some(role), Some(wanted)) if fits(facts, role, wanted) => false,
        (_, Some(_)) => {
            evaluate::gateway_zones_fit(&storage.core, std::slice::from_ref(change), storage.factor)
                .map_err(|why| findings.push((Reason::ZoneNotPossible, why)))
                .is_ok()
        }
        (role, None) => role.is_some(),
    });
    due
}

/// An edge gateway keeps the UID in its role. Otherwise, it and a restored copy would change the layout in turns.
fn fits(facts: &GatewayFacts<'_>, role: &Role, wanted: &Role) -> bool {
    let mut role = role.clone();
    role.tags.retain(|it| !facts.is_edge() || !it.starts_with(tag::CLUSTER_UID));
    is_as_desired(&facts.cluster, &role, wanted)
}

fn describe(due: &[StagedChange], gateways: &[Gateway<'_>]) -> String {
    let one = |change: &StagedChange| {
        let name = gateways.iter().find(|it| it.id == Some(change.id)).map_or("gateway", |it| &it.name);
        format!(
            "{} {name} {}",
            if change.role.is_some() { "a role for" } else { "the removal of" },
            change.id.short()
        )
    };
    format!(
        "a change of the layout ({})",
        due.iter().take(super::NAMED).map(one).collect::<Vec<_>>().join(", ")
    )
}
