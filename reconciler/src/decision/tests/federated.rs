//! A site with three members on claims, a budget and three gateways, beside another site with one member.

use std::sync::OnceLock;

use holdfast_crds::names::annotation::cluster::REQUEST_TURN;
use holdfast_crds::operations::federation::{SiteReport, Turn};
use holdfast_crds::reports::conditions::ConditionType::{
    DisruptionAllowed, FederationReady, GatewaysReady, StorageRolloutReady,
};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::SiteRole;
use serde_json::json;

use super::{Decision, expect, patch};
use crate::act::Kind;
use crate::observe::Role;
use crate::operations::federation::Attempts;
use crate::operations::federation::tests::{add_west, ledger};
use crate::operations::gateways::tests::site::GatewaySite;
use crate::testing::sim::pools::{World, id};
use crate::testing::sim::reconcile::evictable;

#[derive(Clone)]
struct Federation {
    site: GatewaySite,
    west: SiteReport,
}

impl Federation {
    /// This site is the Writer, and its members have caught up.
    fn new() -> Self {
        static CAUGHT_UP: OnceLock<Federation> = OnceLock::new();
        let build = || {
            let mut site = GatewaySite::beside(World::proven(true), 3);
            site.run(90);
            let west = add_west(&mut site.world);
            site.elsewhere.extend(&west.nodes);
            site.edit(
                &json!({"layoutManagement": {"siteRole": "Writer"}, "storage": {"podDisruptionBudget": {}}}),
            );
            // The default of a federation would start a rollout.
            site.edit(&json!({"network": {"rpcTimeout": "60s"}}));
            let mut federation = Self { site, west };
            expect(&federation.after(0), DisruptionAllowed, "CatchingUp", "");
            federation.after(720);
            federation.after(720);
            federation
        };
        CAUGHT_UP.get_or_init(build).clone()
    }

    fn reconcile(&mut self) -> Decision {
        let mut scene = self.site.scene();
        self.west.reported_at = Some(Time::new(scene.now));
        scene.survey(Ok(&ledger(std::slice::from_ref(&self.west))), &[], Attempts::new());
        self.site.reconcile(&scene)
    }

    /// The last of a few reconciles that begin after so many seconds.
    fn after(&mut self, seconds: i64) -> Decision {
        self.site.world.advance(seconds);
        for _ in 0..3 {
            self.reconcile();
        }
        self.reconcile()
    }

    fn own(&self) -> SiteReport {
        self.site.world.kubernetes().cluster.federation().unwrap().own.clone()
    }

    fn vote(&mut self) -> Decision {
        self.west.votes = [self.own().turn.unwrap().id].into();
        self.after(0)
    }

    fn request_turn(&mut self) -> Decision {
        patch(&mut self.site.world, &json!({"metadata": {"annotations": {REQUEST_TURN: "one"}}}));
        self.after(0)
    }

    fn in_its_turn() -> Self {
        let mut federation = Self::new();
        federation.request_turn();
        expect(&federation.vote(), DisruptionAllowed, "AllCaughtUp", "This site has the turn");
        federation
    }

    fn evictable_members(&self) -> usize {
        let mut world = self.site.world.clone();
        world.objects.retain(|target, _| !target.name.contains("gateway"));
        evictable(&world)
    }
}

#[test]
fn the_condition_and_the_budget_open_only_in_the_turn_of_the_site() {
    let mut federation = Federation::new();
    let decision = federation.reconcile();
    expect(&decision, GatewaysReady, "Serving", "");
    expect(&decision, FederationReady, "Coordinated", "");
    expect(&decision, DisruptionAllowed, "TurnNotRequested", "");
    expect(&federation.request_turn(), DisruptionAllowed, "WaitingForTurn", "has not voted");
    assert_eq!(federation.evictable_members(), 0);

    expect(&federation.vote(), DisruptionAllowed, "AllCaughtUp", "This site has the turn");
    assert_eq!(federation.evictable_members(), 3);

    federation.west.caught_up = false;
    expect(
        &federation.reconcile(),
        DisruptionAllowed,
        "WaitingForTurn",
        "has not reported that it has caught up",
    );
    assert_eq!(federation.evictable_members(), 0);
}

#[test]
fn gateways_that_are_down_close_an_open_turn_although_the_members_have_caught_up() {
    let mut federation = Federation::in_its_turn();
    federation.site.silent.extend(federation.site.disks);
    expect(&federation.reconcile(), DisruptionAllowed, "PreconditionsNotMet", "no majority would remain");
    assert_eq!((federation.evictable_members(), federation.own().caught_up), (0, true));
}

#[test]
fn a_member_may_be_evicted_from_a_machine_that_may_not_go_down() {
    let mut federation = Federation::in_its_turn();
    for ordinal in 0..3 {
        let pod = format!("site-a-gateway-{ordinal}-0");
        federation.site.world.edit(Kind::Pod, &pod, |pod| pod["spec"]["nodeName"] = "kn-1".into());
    }
    expect(&federation.reconcile(), DisruptionAllowed, "NoSpareNode", "without Node kn-1, 4 of the 7");
    assert_eq!(federation.evictable_members(), 3);
}

#[test]
fn a_rollout_waits_for_the_turn_and_leaves_none_of_it_to_a_drain() {
    let mut federation = Federation::new();
    federation.site.edit(&json!({"logging": {"level": "debug"}}));
    let waiting = federation.request_turn();
    assert!(waiting.published(StorageRolloutReady).message.contains("has not voted"));
    assert_eq!(waiting.plans.rollout.unwrap().record.member, None);

    expect(
        &federation.vote(),
        DisruptionAllowed,
        "PreconditionsNotMet",
        "the rollout restarts site-a-storage-0 next",
    );
    assert_eq!(federation.evictable_members(), 0);
}

#[test]
fn a_vote_for_another_site_stops_drains_even_without_a_budget_in_the_spec() {
    let mut federation = Federation::new();
    federation.site.edit(&json!({"storage": {"podDisruptionBudget": {"enabled": false}}}));
    federation.reconcile();
    assert_eq!(federation.evictable_members(), 3);
    federation.west.turn = Some(Turn::new("theirs", federation.west.reported_at.unwrap()));
    federation.reconcile();
    assert_eq!((federation.own().votes.len(), federation.evictable_members()), (1, 0));
}

#[test]
fn the_role_of_a_gateway_changes_only_in_the_turn_of_the_writer() {
    let mut writer = Federation::new();
    writer.site.edit(&json!({"gateway": {"replicas": 2}}));
    let mut follower = writer.clone();
    writer.after(0);
    expect(&writer.after(200), FederationReady, "Coordinated", "a change of the layout waits");
    assert_eq!(writer.site.roles().len(), 3);
    writer.vote();
    assert_eq!(writer.site.roles().len(), 2);

    follower.site.edit(&json!({"layoutManagement": {"siteRole": "Follower"}}));
    follower.west.role = Some(SiteRole::Writer);
    follower.after(0);
    follower.after(200);
    assert_eq!(follower.own().gateway_roles, [(follower.site.disks[2], None)]);
    assert_eq!(follower.site.roles().len(), 3);
}

#[test]
fn gateways_are_evicted_only_in_a_turn_if_one_on_each_site_would_cost_the_majority() {
    let mut federation = Federation::new();
    federation.site.edit(&json!({"gateway": {"podDisruptionBudget": {}}}));
    let is_open = |federation: &mut Federation| {
        federation.after(0);
        let view = federation.site.world.kubernetes();
        json!(*view.disruption_budgets["site-a-gateway"])["spec"]["minAvailable"] == 2
    };
    federation.after(200);
    assert!(is_open(&mut federation));

    // Four more sites have a gateway each, so 6 of 11 nodes could be down.
    for (node, zone) in [(0xc1, "a"), (0xc2, "b"), (0xc3, "c"), (0xc4, "d")] {
        let role = Role { zone: zone.to_owned(), capacity: None, tags: Vec::new() };
        federation.site.world.layout.roles.insert(id(node), role);
        federation.site.elsewhere.push(id(node));
    }
    federation.west = add_west(&mut federation.site.world);
    assert!(!is_open(&mut federation));
    federation
        .site
        .world
        .edit(Kind::Pod, "site-a-gateway-0-0", |pod| pod["spec"]["nodeName"] = "edge".into());
    federation
        .site
        .world
        .put(Kind::Node, json!({"metadata": {"name": "edge"}, "spec": {"unschedulable": true}}));
    for _ in 0..3 {
        federation.after(720);
    }
    assert!(!is_open(&mut federation));
    federation.vote();
    assert!(is_open(&mut federation));
}
