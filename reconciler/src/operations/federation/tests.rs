#![allow(clippy::unwrap_used)]

mod lost;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::names::annotation::cluster::{SKIP_SITE, UNMANAGED_NODES};
use holdfast_crds::operations::federation::{Swap, Turn};
use holdfast_crds::reports::conditions::FederationReason as Reason;
use holdfast_crds::resources::spec::SiteRole;
use rstest::rstest;
use serde_json::{Value, json};

use super::probe::Remote;
use super::*;
use crate::act::Kind;
use crate::garage::Dialed;
use crate::garage::ledger::Stored;
use crate::observe::{GarageView, Layout, NodeState, OtherSites, Role};
use crate::operations::gateways::tests::site::GatewaySite;
use crate::testing::sim::pools::{NAME, NAMESPACE, World, id, now};

const NODES: [&str; 3] = ["kn-1", "kn-2", "kn-3"];
const WEST: u8 = 0xee;
const NEW: u8 = 0xdd;

/// The Writer, with three members, and what it can learn of the site `west`, which has one.
#[derive(Clone)]
struct Case {
    world: World,
    /// The nodes of other sites that the members see up.
    up: BTreeSet<NodeId>,
    others: Vec<SiteReport>,
    is_ledger_read: bool,
    /// The entries of the ledger beside the reports.
    entries: Vec<Stored>,
    /// Changes what Garage answers.
    answers: fn(&mut GarageView),
    probes: Vec<Probe>,
    attempts: Attempts,
    now: Time,
    /// Of the last reconcile: whether it changes the layout, and what it told the other decisions.
    changes_layout: bool,
    told: OtherSites,
}

fn role(zone: &str) -> Role {
    Role { zone: zone.to_owned(), capacity: Some(1 << 30), tags: vec![format!("cluster-uid:{zone}")] }
}

/// Gives the node of `west` its role, and returns the report of that site.
pub(crate) fn add_west(world: &mut World) -> SiteReport {
    world.layout.roles.insert(id(WEST), role("west"));
    let mut west = SiteReport { zones: ["west".to_owned()].into(), ..SiteReport::default() };
    (west.id, west.name, west.zone) = ("uid".to_owned(), "objects/store".to_owned(), "west".to_owned());
    (west.role, west.nodes, west.caught_up) = (Some(SiteRole::Follower), [id(WEST)].into(), true);
    (west.layout_version, west.layout_digest) = (world.layout.version, reports::digest(&world.layout));
    west
}

pub(crate) fn ledger(reports: &[SiteReport]) -> Vec<Stored> {
    let stored = |report: &SiteReport| Stored {
        token: report.id.clone(),
        created: now(),
        entry: reports::entry(report),
    };
    reports.iter().map(stored).collect()
}

impl Case {
    /// The members have caught up since `west` joined.
    fn new() -> Self {
        static CAUGHT_UP: OnceLock<Case> = OnceLock::new();
        let build = || {
            let mut case = Self::unreconciled();
            for _ in 0..4 {
                case.world.advance(720);
                case.wait(720);
                case.step();
            }
            case
        };
        CAUGHT_UP.get_or_init(build).clone()
    }

    /// Before the first reconcile as a federated site.
    fn unreconciled() -> Self {
        Self::of(World::settled(true))
    }

    fn of(mut world: World) -> Self {
        let west = add_west(&mut world);
        let mut case = Self {
            world,
            up: [id(WEST)].into(),
            others: vec![west],
            is_ledger_read: true,
            entries: Vec::new(),
            answers: |_| (),
            probes: Vec::new(),
            attempts: Attempts::new(),
            now: Time::new(now()),
            changes_layout: false,
            told: OtherSites::NONE,
        };
        let entry = json!({"name": "west", "zone": "west", "connection": {"adminApiEndpoint": "http://west.example:3903"}});
        case.edit(&json!({"spec": {"layoutManagement": {"siteRole": "Writer"}, "remoteClusters": [entry]}}));
        case.wait(0);
        case
    }

    fn edit(&mut self, patch: &Value) {
        self.world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(cluster, patch));
    }

    fn annotate(&mut self, key: &str, value: &str) {
        self.edit(&json!({"metadata": {"annotations": {key: value}}}));
    }

    /// Lets time pass, in which the other sites report.
    fn wait(&mut self, seconds: i64) {
        self.now = self.now.plus_seconds(seconds);
        self.others.iter_mut().for_each(|site| site.reported_at = Some(self.now));
    }

    fn node(&self, address: Option<&str>) -> NodeState {
        NodeState {
            is_up: true,
            addr: address.map(|it| it.parse().unwrap()),
            ..self.world.garage().core.unwrap().nodes[&id(0x11)].clone()
        }
    }

    /// The Admin API of `west` answers with this layout and factor, and one node.
    fn answer(&mut self, layout: Layout, factor: usize, node: u8) {
        let entry = self.world.kubernetes().cluster.spec.remote_clusters[0].clone();
        let (url, nodes) = (
            entry.connection.admin_api_endpoint.parse().unwrap(),
            [(id(node), self.node(Some("10.9.0.1:3901")))],
        );
        self.probes = vec![Probe {
            entry,
            answer: Ok(Remote { url, nodes: nodes.into(), layout, factor: Some(factor) }),
        }];
    }

    fn layout_of(&self, nodes: &[u8]) -> Layout {
        Layout {
            roles: nodes.iter().map(|node| (id(*node), role("west"))).collect(),
            ..self.world.layout.clone()
        }
    }

    fn declare(&mut self, node: u8, spec: &Value) {
        let mut object = json!({
            "apiVersion": Kind::GarageNode.api_version(), "kind": "GarageNode", "metadata": {"name": "remote", "namespace": NAMESPACE},
            "spec": {"clusterRef": {"name": NAME}, "nodeId": id(node), "zone": "north", "capacity": "1Gi", "external": {"address": "north.example"}},
        });
        json_patch::merge(&mut object["spec"], spec);
        self.world.put(Kind::GarageNode, object);
    }

    /// One reconcile, whose status is stored and whose actions are lost.
    fn step(&mut self) -> Decision {
        let mut observation = self.world.observe();
        let remote = self.up.iter().map(|id| (*id, self.node(Some("10.9.0.1:3901"))));
        observation.garage.core.as_mut().unwrap().nodes.extend(remote);
        let mut scene = self.world.scene_of(observation);
        scene.now = self.now.timestamp();
        (self.answers)(&mut scene.observation.garage);
        let ledger = [ledger(&self.others), self.entries.clone()].concat();
        let ledger = if self.is_ledger_read { Ok(ledger.as_slice()) } else { Err("no answer") };
        scene.survey(ledger, &self.probes, self.attempts.clone());
        let plans = self.world.decide_and_store(&scene).plans;
        self.changes_layout = plans
            .site
            .actions
            .iter()
            .any(|it| matches!(it, Action::ApplyLayout { .. } | Action::CreateLayout { .. }));
        self.told = scene.observation.garage.other_sites;
        plans.federation.unwrap()
    }

    /// `west` votes for the request that this site makes.
    fn vote(&mut self) -> Decision {
        self.step();
        self.others[0].votes = [self.step().record.own.turn.unwrap().id].into();
        self.step();
        self.step();
        self.step()
    }
}

fn dialed(decision: &Decision) -> BTreeSet<(NodeId, &str)> {
    decision.dials.iter().map(|dial| (dial.id, dial.address.as_str())).collect()
}

fn withheld(decision: &Decision) -> Option<DisruptionReason> {
    decision.withheld.as_ref().map(|it| it.reason)
}

#[rstest]
#[case::own_layout(&[NEW], 3, Reason::UnrelatedLayout)]
#[case::higher_factor(&[], 5, Reason::FactorDiffers)]
#[case::lower_factor(&[], 2, Reason::FactorDiffers)]
fn a_site_with_another_layout_or_factor_is_never_dialed(
    #[case] roles: &[u8],
    #[case] factor: usize,
    #[case] reason: Reason,
) {
    let mut case = Case::new();
    case.declare(NEW, &json!({}));
    case.answer(case.layout_of(&[]), 3, NEW);
    assert!(dialed(&case.step()).contains(&(id(NEW), "north.example:3901")));

    case.answer(case.layout_of(roles), factor, NEW);
    let decision = case.step();
    assert_eq!((decision.ready.reason, dialed(&decision)), (reason, BTreeSet::new()));
}

#[test]
fn a_node_without_a_role_is_not_dialed_before_its_site_has_answered() {
    let mut case = Case::new();
    case.declare(NEW, &json!({}));
    let decision = case.step();
    assert_eq!((decision.ready.reason, dialed(&decision)), (Reason::SiteUnreachable, BTreeSet::new()));
}

#[rstest]
#[case::writer_with_a_layout("Writer", true, false)]
#[case::writer_without_one("Writer", false, false)]
#[case::follower_with_a_layout("Follower", true, false)]
#[case::follower_without_one("Follower", false, true)]
fn only_a_new_follower_dials_an_undeclared_node_of_a_site_without_a_layout(
    #[case] role: &str,
    #[case] has_layout: bool,
    #[case] dials: bool,
) {
    let mut case = Case::new();
    case.edit(&json!({"spec": {"layoutManagement": {"siteRole": role}}}));
    let empty = Layout { version: LayoutVersion(0), ..case.layout_of(&[]) };
    if !has_layout {
        case.world.layout = empty.clone();
        case.edit(&json!({"status": {"layoutVersion": null}}));
        for ordinal in 0..NODES.len() {
            let name = format!("{NAME}-storage-{ordinal}");
            case.world.edit(Kind::GarageNode, &name, |node| node["status"]["inLayout"] = false.into());
        }
    }
    case.answer(empty, 3, NEW);
    assert_eq!(dialed(&case.step()).contains(&(id(NEW), "10.9.0.1:3901")), dials);
}

#[test]
fn a_node_with_a_role_is_dialed_at_every_known_address_although_nothing_else_answers() {
    let mut case = Case::new();
    (case.up, case.is_ledger_read) = (BTreeSet::new(), false);
    case.world
        .layout
        .roles
        .get_mut(&id(WEST))
        .unwrap()
        .tags
        .extend(["rpc-address:tag:1", "store-storage-2-0"].map(str::to_owned));
    case.edit(&json!({"spec": {"network": {"bootstrapPeers": [format!("{}@peer:2", id(WEST))]}}}));
    case.answer(case.layout_of(&[]), 3, WEST);
    case.probes[0].answer = Err("no answer".to_owned());
    case.probes[0].entry.connection.storage_rpc_endpoint_template = Some("template-{ordinal}:3".to_owned());
    assert_eq!(
        dialed(&case.step()),
        ["tag:1", "peer:2", "template-2:3"].map(|address| (id(WEST), address)).into()
    );
}

#[rstest]
#[case::no_answer(Dialed::Unreachable, false, Reason::SiteUnreachable)]
#[case::other_secret(Dialed::Rejected, false, Reason::HandshakeFailed)]
#[case::shared_address(Dialed::Rejected, true, Reason::WrongIdentity)]
fn a_failed_dial_is_explained(#[case] result: Dialed, #[case] has_neighbour: bool, #[case] reason: Reason) {
    let mut case = Case::new();
    case.up = has_neighbour.then(|| id(NEW)).into_iter().collect();
    case.answer(case.world.layout.clone(), 3, WEST);
    case.attempts = BTreeMap::from([((id(WEST), "10.9.0.1:3901".to_owned()), result)]);
    let ready = case.step().ready;
    assert!(ready.reason == reason && ready.message.contains("10.9.0.1:3901"), "{ready:?}");
}

#[test]
fn a_writer_creates_no_layout_while_another_site_has_one_or_does_not_answer() {
    let mut case = Case::new();
    let layout = case.layout_of(&[WEST]);
    case.world.layout = Layout { version: LayoutVersion(0), ..case.layout_of(&[]) };
    case.edit(&json!({"status": {"layoutVersion": null}}));
    case.step();
    assert!(case.changes_layout);
    case.answer(layout, 3, WEST);
    case.step();
    assert!(!case.changes_layout);
    case.probes[0].answer = Err("no answer".to_owned());
    assert!(case.step().ready.message.contains("may have a layout already") && !case.changes_layout);
}

#[test]
fn an_external_node_gets_its_role_in_a_turn_of_the_writer_once_it_is_connected() {
    let mut case = Case::new();
    case.declare(NEW, &json!({}));
    assert!(case.step().record.own.turn.is_none() && !case.changes_layout);
    case.up.insert(id(NEW));
    assert!(case.step().ready.message.contains("a change of the layout waits") && !case.changes_layout);
    case.vote();
    assert!(case.changes_layout);
}

#[rstest]
#[case::two_writers(|west: &mut SiteReport| west.role = Some(SiteRole::Writer), Reason::TwoWriters)]
#[case::split(|west: &mut SiteReport| west.layout_digest = "other".to_owned(), Reason::SplitLayout)]
fn a_conflict_stops_changes_of_the_layout_even_in_a_turn(
    #[case] change: fn(&mut SiteReport),
    #[case] reason: Reason,
) {
    let mut case = Case::new();
    case.declare(NEW, &json!({}));
    case.up.insert(id(NEW));
    case.vote();
    change(&mut case.others[0]);
    assert_eq!((case.step().ready.reason, case.changes_layout), (reason, false));
    assert!(case.told.lacks_writer.is_some());
}

#[rstest]
#[case::own_zone(json!({"zone": "rack-1"}), Reason::ZoneUsedTwice)]
#[case::own_member(json!({"nodeId": id(0x11)}), Reason::ConfigurationInvalid)]
#[case::mistyped_zone(json!({"nodeId": id(WEST), "zone": "wset"}), Reason::ConfigurationInvalid)]
#[case::no_capacity(json!({"capacity": null}), Reason::ConfigurationInvalid)]
#[case::port_in_the_address(json!({"external": {"address": "north.example:3901"}}), Reason::ConfigurationInvalid)]
fn an_invalid_external_node_is_named_and_gets_no_role(#[case] spec: Value, #[case] reason: Reason) {
    let mut case = Case::new();
    case.declare(NEW, &spec);
    case.up.insert(id(NEW));
    let ready = case.step().ready;
    assert!(ready.reason == reason && ready.message.contains("GarageNode remote"), "{ready:?}");
    assert_eq!(case.told.roles, []);
}

#[test]
fn an_upgrade_assigns_no_role_that_the_earlier_release_ignored() {
    let mut case = Case::unreconciled();
    case.declare(NEW, &json!({}));
    case.up.insert(id(NEW));
    let ignored = json!({"type": "UnsupportedFields", "status": "True", "reason": "FeatureNotRun", "observedGeneration": 1,
        "message": "the operator does not connect this node or assign its role", "lastTransitionTime": "2026-01-02T03:00:00Z"});
    case.edit(&json!({"status": {"conditions": [ignored]}}));
    case.step();
    assert_eq!(case.told.roles, []);
    case.edit(&json!({"metadata": {"generation": 2}, "spec": {"logging": {"level": "info"}}}));
    case.step();
    assert_eq!(case.told.roles.len(), 1);
}

#[rstest]
#[case::pools_of_a_release_without_that_condition(World::settled(false), json!(null), 0)]
#[case::pools_of_this_release(World::settled(false), json!(true), 1)]
#[case::claims_of_garage_operator(World::settled(true), json!(null), 1)]
fn the_status_shows_whether_a_release_has_ignored_an_external_node_silently(
    #[case] world: World,
    #[case] runs_claims: Value,
    #[case] roles: usize,
) {
    let mut case = Case::of(world);
    case.declare(NEW, &json!({}));
    case.up.insert(id(NEW));
    case.edit(&json!({"status": {"runsClaimMembers": runs_claims}}));
    case.step();
    assert_eq!((case.told.roles.len(), are_dormant(&case.world.kubernetes())), (roles, roles == 0));
}

#[rstest]
#[case::vote_withdrawn(|case: &mut Case| case.others[0].votes.clear())]
#[case::reports_unread(|case: &mut Case| case.is_ledger_read = false)]
#[case::report_gone(|case: &mut Case| case.others.clear())]
#[case::other_site_behind(|case: &mut Case| case.others[0].caught_up = false)]
#[case::other_node_does_not_answer(|case: &mut Case| case.answers = |it| drop(it.workers.remove(&id(WEST))))]
#[case::member_went_down(|case: &mut Case| case.world.remove(Kind::Pod, "site-a-storage-2-0"))]
#[case::status_lost(|case: &mut Case| case.edit(&json!({"status": {"federation": null}})))]
fn a_cordoned_node_gets_the_turn_until_anything_changes(#[case] change: fn(&mut Case)) {
    let mut case = Case::new();
    assert_eq!(withheld(&case.step()), Some(DisruptionReason::TurnNotRequested));
    case.world.edit(Kind::Node, "kn-2", |node| node["spec"]["unschedulable"] = true.into());
    assert_eq!(withheld(&case.step()), Some(DisruptionReason::WaitingForTurn));
    assert_eq!(withheld(&case.vote()), None);
    change(&mut case);
    assert_eq!(withheld(&case.step()), Some(DisruptionReason::WaitingForTurn));
}

#[test]
fn a_site_votes_only_after_its_budget_has_been_closed_for_a_while() {
    let mut case = Case::new();
    case.others[0].turn = Some(Turn::new("theirs", case.now));
    case.edit(&json!({"spec": {"storage": {"podDisruptionBudget": {}}}}));
    for (seconds, has_open_budget, votes) in
        [(0, true, 0), (600, true, 0), (0, false, 0), (149, false, 0), (1, false, 1)]
    {
        case.wait(seconds);
        let spec = json!({"minAvailable": if has_open_budget { 2 } else { 3 }});
        case.world.put(
            Kind::PodDisruptionBudget,
            json!({"metadata": {"name": NAME, "namespace": NAMESPACE}, "spec": spec}),
        );
        assert_eq!(case.step().record.own.votes.len(), votes);
    }
}

#[rstest]
#[case("once", false)]
#[case("always", true)]
fn an_unused_turn_is_given_up_and_only_a_standing_request_asks_again(
    #[case] token: &str,
    #[case] asks_again: bool,
) {
    let mut case = Case::new();
    case.annotate(REQUEST_TURN, token);
    assert_eq!(withheld(&case.vote()), None);
    case.wait(900);
    let ended = case.step();
    assert!(withheld(&ended).is_some() && ended.record.own.held_turn().is_some());
    case.wait(150);
    let turn = case.step().record.own.turn;
    assert_eq!(turn.map(|it| it.phase), asks_again.then_some(TurnPhase::Asking));
}

#[test]
fn a_silent_site_keeps_its_turn_until_it_is_skipped_and_counts_again_when_it_reports() {
    let mut case = Case::new();
    let mut turn = Turn::new("theirs", case.now);
    turn.phase = TurnPhase::Used;
    case.others[0].turn = Some(turn);
    case.now = case.now.plus_seconds(365 * 86_400);
    let (ready, code) = (case.step().ready, case.others[0].skip_code());
    assert!(ready.reason == Reason::SiteSilent && ready.message.contains(&code), "{ready:?}");
    assert!(case.told.lacks_turn.as_ref().unwrap().contains("site west (objects/store) has had the turn"));

    case.annotate(SKIP_SITE, &code);
    case.step();
    assert!(case.told.lacks_turn.is_none() && case.told.proof.as_ref().unwrap().is_err());
    case.others[0].sequence += 1;
    case.step();
    assert!(case.told.lacks_turn.is_some());
}

#[test]
fn a_node_of_no_site_keeps_the_sites_uncoordinated_until_it_is_acknowledged() {
    let mut case = Case::unreconciled();
    case.world.layout.roles.insert(id(NEW), role("nas"));
    case.up.insert(id(NEW));
    case.others[0].layout_digest = reports::digest(&case.world.layout);
    let decision = case.step();
    assert!(
        decision.ready.reason == Reason::NotCoordinated
            && decision.ready.message.contains(&id(NEW).to_string())
    );
    assert!(decision.withheld.is_none() && !decision.record.coordinated && !case.told.is_coordinated);

    case.annotate(UNMANAGED_NODES, &id(NEW).to_string());
    let decision = case.step();
    assert_eq!(
        (decision.ready.reason, withheld(&decision)),
        (Reason::Coordinated, Some(DisruptionReason::TurnNotRequested))
    );
    assert!(case.told.proof.unwrap().unwrap_err().contains("--unverified"));
}

#[test]
fn a_hold_needs_a_current_proof_of_this_layout_from_every_other_site() {
    let mut case = Case::new();
    let is_proven = |case: &mut Case| {
        case.step();
        case.told.proof.clone().unwrap().is_ok()
    };
    assert!(!is_proven(&mut case));
    case.others[0].verified_at = Some(case.now);
    assert!(is_proven(&mut case));
    case.now = case.now.plus_seconds(1000);
    assert!(!is_proven(&mut case));
    case.wait(0);
    assert!(is_proven(&mut case));
    case.world.layout.version = LayoutVersion(2);
    case.world.layout.roles.get_mut(&id(WEST)).unwrap().capacity = Some(2 << 30);
    assert!(!is_proven(&mut case));
}

#[test]
fn a_cluster_that_is_created_again_overwrites_its_earlier_report() {
    let mut case = Case::new();
    let mut earlier = case.step().record.own;
    earlier.id = "earlier".to_owned();
    case.others.push(earlier);
    let decision = case.step();
    assert_eq!(decision.record.others.len(), 1);
    assert!(
        matches!(&decision.writes[..], [Write::Overwrite(token, _)] if token == "earlier"),
        "{:?}",
        decision.writes
    );
}

#[test]
fn the_writer_swaps_an_identity_of_another_site_only_in_the_turn_of_that_site() {
    let mut case = Case::new();
    case.up = [id(NEW)].into();
    case.others[0].nodes.insert(id(NEW));
    case.others[0].swap = Some(Swap::new(id(WEST), id(NEW), Some(("west".to_owned(), 1 << 30, Vec::new()))));
    case.others[0].turn = Some(Turn::new("theirs", case.now));
    case.step();
    case.wait(150);
    assert_eq!((case.step().record.own.votes.len(), case.step().swap), (1, Vec::new()));

    case.others[0].turn.as_mut().unwrap().phase = TurnPhase::Used;
    let decision = case.step();
    assert!(
        decision.swap.iter().any(|it| matches!(it, Action::ApplyLayout { staged, .. } if staged.len() == 2)),
        "{decision:?}"
    );

    case.others[0].swap.as_mut().unwrap().old = id(0x11);
    let decision = case.step();
    assert!(decision.swap.is_empty() && decision.record.own.objection.unwrap().contains("not its own"));
}

#[test]
fn the_object_of_an_identity_that_is_being_replaced_raises_no_alarm_and_gets_the_new_one_named() {
    let mut case = Case::new();
    case.declare(WEST, &json!({"zone": "west"}));
    case.up = [id(NEW)].into();
    let mut turn = Turn::new("theirs", case.now);
    turn.phase = TurnPhase::Used;
    case.others[0].turn = Some(turn);
    case.others[0].nodes.insert(id(NEW));
    case.others[0].swap = Some(Swap::new(id(WEST), id(NEW), None));
    let ready = case.step().ready;
    assert!(ready.message.contains(&format!("set its spec.nodeId to {}", id(NEW))), "{ready:?}");

    let role = case.world.layout.roles.remove(&id(WEST)).unwrap();
    case.world.layout.roles.insert(id(NEW), role);
    case.others[0].layout_digest = reports::digest(&case.world.layout);
    let ready = case.step().ready;
    assert_eq!(ready.reason, Reason::Coordinated, "{ready:?}");
}

#[test]
fn a_rollout_keeps_the_turn_until_its_member_is_back_or_a_broken_node_needs_it() {
    let mut case = Case::new();
    case.step();
    case.edit(&json!({"metadata": {"generation": 2}, "spec": {"logging": {"level": "debug"}}}));
    case.step();
    case.world.settle();
    case.vote();
    case.wait(150);
    case.step();
    case.world.remove(Kind::Pod, "site-a-storage-0-0");
    case.step();
    case.others[0].turn = Some(Turn::new("theirs", case.now));
    case.wait(600);
    assert_eq!(case.step().record.own.turn.unwrap().phase, TurnPhase::Used);
    case.up.clear();
    assert_eq!(case.step().record.own.votes, ["theirs".to_owned()].into());
}

#[test]
fn a_node_that_stays_cordoned_does_not_keep_the_turn_from_another_site() {
    let mut case = Case::new();
    case.world.edit(Kind::Node, "kn-2", |node| node["spec"]["unschedulable"] = true.into());
    case.vote();
    case.wait(3600);
    assert_eq!(withheld(&case.step()), None);
    case.others[0].turn = Some(Turn::new("theirs", case.now));
    assert!(case.step().record.own.votes.is_empty());
    case.wait(150);
    assert_eq!(case.step().record.own.votes, ["theirs".to_owned()].into());
}

#[test]
fn an_external_gateway_makes_no_federation() {
    for (gateway, expected) in [(true, false), (false, true)] {
        let mut case = Case::unreconciled();
        case.edit(&json!({"spec": {"remoteClusters": null, "layoutManagement": null}}));
        case.declare(NEW, &json!({"gateway": gateway}));
        assert_eq!(is_federated(&case.world.kubernetes()), expected);
    }
}

#[rstest]
#[case::invalid_since_it_was_needed("Idle", 60, true)]
#[case::recent("Verified", -3600, false)]
#[case::old("Verified", -90_000, true)]
#[case::running("Settling", -90_000, false)]
fn the_disk_replacement_of_another_site_starts_a_proof_unless_there_is_a_recent_one(
    #[case] phase: &str,
    #[case] seconds: i64,
    #[case] is_due: bool,
) {
    let mut case = Case::new();
    let (at, started) = (case.now.plus_seconds(seconds), case.now.plus_seconds(seconds - 30));
    let verification = json!({"phase": phase, "startedAt": started, "phaseStartedAt": at, "verifiedAt": at});
    let due = |case: &mut Case| {
        case.step();
        case.edit(&json!({"status": {"redundancy": {"verification": verification}}}));
        crate::operations::proof_input::for_proof(&case.world.kubernetes(), &site::Memory::default()).due
    };
    assert_eq!(due(&mut case), None);
    case.others[0].needs_proofs_since = Some(case.now);
    assert_eq!(due(&mut case).is_some_and(|due| due.since > started), is_due);
}

#[rstest]
#[case::just_started(10, Reason::WaitingForLayout, false)]
#[case::after_a_minute(60, Reason::AwaitingWriter, true)]
fn a_follower_asks_for_the_role_of_a_new_member_once_its_key_is_on_the_disk(
    #[case] seconds: i64,
    #[case] reason: Reason,
    #[case] asks: bool,
) {
    let mut case = Case::new();
    case.edit(&json!({"spec": {"layoutManagement": {"siteRole": "Follower"}}}));
    case.world.layout.roles.remove(&id(0x33));
    let west = &mut case.others[0];
    (west.role, west.layout_digest) = (Some(SiteRole::Writer), reports::digest(&case.world.layout));
    case.world.edit(Kind::Pod, "site-a-storage-2-0", |pod| {
        let at = case.now.plus_seconds(-seconds);
        pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] = json!(at);
    });
    let Decision { ready, record, .. } = case.step();
    assert_eq!((ready.reason, record.for_writer.is_some()), (reason, asks), "{}", ready.message);
}

#[rstest]
#[case::only_in_the_object(json!([]), true)]
#[case::fixed(json!(["rpc-address:north.example:3901"]), false)]
fn a_role_without_an_address_gets_one_only_if_the_member_has_a_fixed_one(
    #[case] tags: Value,
    #[case] stays: bool,
) {
    let mut case = Case::new();
    case.declare(WEST, &json!({"zone": "west", "tags": tags}));
    case.step();
    assert_eq!(case.told.roles[0].role == Some(role("west")), stays);
}

#[test]
fn a_site_with_half_of_all_roles_is_named_and_its_absence_blames_no_other() {
    let mut case = Case::new();
    for (node, zone) in [(NEW, "south"), (0xc1, "west"), (0xc2, "west"), (0xc3, "west")] {
        let capacity = (zone == "south").then_some(1 << 30);
        case.world.layout.roles.insert(id(node), Role { capacity, ..role(zone) });
        case.up.insert(id(node));
    }
    let mut south = case.others[0].clone();
    (south.id, south.zone, south.nodes) = ("south".to_owned(), "south".to_owned(), [id(NEW)].into());
    case.others.push(south);
    case.others.iter_mut().for_each(|site| site.layout_digest = reports::digest(&case.world.layout));
    let Decision { ready, record, .. } = case.step();
    assert!(ready.is_true() && ready.message.contains("site west has 4 of the 8"), "{ready:?}");
    assert_eq!(record.essential_sites, ["west"]);

    let (all, code) = (std::mem::replace(&mut case.up, [id(NEW)].into()), case.others[1].skip_code());
    case.now = case.now.plus_seconds(1000);
    let ready = case.step().ready;
    assert!(ready.reason == Reason::NoMajority && !ready.message.contains(SKIP_SITE), "{ready:?}");
    let status = case.world.kubernetes().cluster.status.clone().unwrap();
    assert_eq!(status.condition("QuorumAtRisk").unwrap().reason, "NoMajority");

    case.up = all;
    assert!(!case.step().ready.message.contains(SKIP_SITE), "the sites have yet to report again");
    case.now = case.now.plus_seconds(300);
    assert!(case.step().ready.message.contains(&code));
}

/// Reads the reports as the next reconcile would.
fn survey(case: &Case) -> Survey {
    let mut observation = case.world.observe();
    observation.garage.core.as_mut().unwrap().nodes.extend(case.up.iter().map(|id| (*id, case.node(None))));
    let (memory, ledger, timings) =
        (case.world.memory(&observation), ledger(&case.others), Timings::default());
    let sources = Sources {
        observation: &observation,
        memory: &memory,
        ledger: Ok(&ledger),
        probes: &[],
        timings: &timings,
    };
    Survey::read(&sources, case.now)
}

#[test]
fn a_site_that_was_given_up_can_only_return_the_roles_of_its_gateways() {
    let mut case = Case::new();
    case.others[0].gateway_roles = vec![(id(0xc1), Some(("west".to_owned(), Vec::new()))), (id(0xc2), None)];
    let requested = |case: &Case| survey(case).gateway_requests().iter().map(|it| it.id).collect::<Vec<_>>();
    case.edit(&json!({"spec": {"remoteClusters": null}}));
    assert_eq!(requested(&case), [id(0xc1), id(0xc2)]);
    case.world.layout.roles.remove(&id(WEST));
    assert_eq!(requested(&case), [id(0xc2)]);
}

#[test]
fn the_writer_gives_no_role_back_to_a_member_that_leaves() {
    let mut case = Case::new();
    case.declare(NEW, &json!({"zone": "west"}));
    case.up.insert(id(NEW));
    case.step();
    assert_eq!(case.told.roles.len(), 1);
    case.others[0].leaving_nodes.insert(id(NEW));
    assert!(case.step().ready.message.contains("is being removed; delete that GarageNode"));
    assert_eq!(case.told.roles, []);
}

#[test]
fn a_removal_needs_proofs_of_the_other_sites_that_began_after_its_handover() {
    let mut case = Case::new();
    let since = |case: &mut Case| {
        case.step();
        case.told.proofs_since.clone().unwrap()
    };
    assert!(since(&mut case).unwrap_err().contains("no valid proof"));
    case.others[0].verified_at = Some(case.now);
    assert!(since(&mut case).unwrap_err().contains("upgrade its operator"));
    let started = case.now.plus_seconds(-30);
    case.others[0].proof_started_at = Some(started);
    assert_eq!(since(&mut case), Ok(Some(started)));

    for (after, is_due) in [(started, false), (case.now, true)] {
        case.others[0].needs_proofs_after = Some(after);
        case.step();
        let verification = json!({"phase": "Verified", "startedAt": started, "verifiedAt": case.now});
        case.edit(&json!({"status": {"redundancy": {"verification": verification}}}));
        let site =
            crate::operations::proof_input::for_proof(&case.world.kubernetes(), &site::Memory::default());
        assert_eq!(site.due.map(|it| it.since), is_due.then_some(after));
    }
}

#[test]
fn a_gateway_beside_a_member_cannot_be_spared_if_the_majority_needs_one_of_the_two() {
    let mut site = GatewaySite::serving(1);
    let bars = |site: &mut GatewaySite, node: &str| {
        site.world.edit(Kind::Pod, "site-a-gateway-0-0", |pod| pod["spec"]["nodeName"] = node.into());
        spread::cannot_spare_a_pair(&site.observe())
    };
    assert!(bars(&mut site, "kn-1") && !bars(&mut site, "edge"));
    let west = add_west(&mut site.world);
    site.elsewhere.extend(&west.nodes);
    assert!(!bars(&mut site, "kn-1"));
}
