#![allow(clippy::unwrap_used, clippy::panic)]

pub(crate) mod site;

use holdfast_crds::operations::gateways::State;
use holdfast_crds::reports::conditions::{DisruptionReason, GatewayReason as Reason};
use serde_json::json;

use self::site::GatewaySite;
use super::layout::{self, Next};
use crate::act::{Action, Kind};
use crate::garage::{Role, StagedChange, Tracker};
use crate::operations::disruption::{Machine, majority};
use crate::testing::sim::pools::{NAME, id};

#[test]
fn a_gateway_has_the_names_of_garage_operator_and_a_calm_site_gets_no_write() {
    let mut site = GatewaySite::serving(1);
    let set = &site.world.get(Kind::StatefulSet, "site-a-gateway-0").unwrap()["spec"];
    assert_eq!(
        set["selector"]["matchLabels"],
        json!({"app.kubernetes.io/managed-by": "garage-operator", "garage.rajsingh.info/node": "site-a-gateway-0"})
    );
    assert_eq!(set["template"]["metadata"]["annotations"]["garage.rajsingh.info/gateway-data-marker"], "");
    assert_eq!(set["volumeClaimTemplates"].as_array().unwrap().len(), 1);
    assert_eq!(
        site.world.layout.roles[&site.disks[0]].tags[2..],
        ["tier:gateway", "row:7", "site-a-gateway-0-0"]
    );
    let writes = site.world.writes;
    // A new leader remembers nothing.
    site.runs.clear();
    let scene = site.scene();
    assert_eq!(site.reconcile(&scene).plans.site.actions, []);
    assert_eq!((site.run(60), site.world.writes), (Reason::Serving, writes));
}

#[test]
fn a_gateway_gets_clients_only_with_a_connection_a_role_and_the_keys() {
    let mut site = GatewaySite::new(1);
    site.silent.insert(site.disks[0]);
    assert_eq!((site.run(200), site.roles()), (Reason::NotConnected, vec![]));
    site.silent.clear();
    site.edit(&json!({"layoutManagement": {"autoApply": false}}));
    assert_eq!((site.run(60), site.endpoints()), (Reason::WaitingForLayout, 0));
    site.edit(&json!({"layoutManagement": null}));
    for (pushed, state, endpoints) in
        [(None, State::Syncing, 0), (Some(2), State::Syncing, 0), (Some(1), State::Serving, 1)]
    {
        site.pushed = pushed;
        site.run(60);
        assert_eq!((site.states(), site.endpoints()), (vec![state], endpoints));
    }
    site.world.edit(Kind::Pod, "site-a-gateway-0-0", |it| {
        it["status"]["containerStatuses"][0]["restartCount"] = json!(1);
    });
    site.run(5);
    assert_eq!(site.endpoints(), 0, "a new process may have missed changes");
}

#[test]
fn even_the_last_gateway_leaves_the_service_when_it_is_behind_and_is_restarted_once() {
    let mut site = GatewaySite::serving(1);
    let first = site.uids();
    site.silent.insert(site.disks[0]);
    assert_eq!((site.run(15), site.endpoints()), (Reason::Behind, 0));
    site.run(60);
    let second = site.uids();
    assert_ne!(first, second);
    assert_eq!((site.run(300), site.uids(), site.roles().len()), (Reason::Behind, second, 1));
    site.run(300);
    assert_eq!(site.roles(), []);
    site.silent.clear();
    assert_eq!((site.run(60), site.endpoints()), (Reason::Serving, 1));
}

#[test]
fn without_an_observation_nothing_changes() {
    let mut site = GatewaySite::serving(2);
    // One status write says so.
    let writes = site.world.writes + 1;
    site.is_observed = false;
    assert_eq!((site.run(700), site.world.writes), (Reason::StorageNotObserved, writes));
}

#[test]
fn a_gateway_that_would_harm_the_storage_is_neither_started_nor_connected() {
    let mut site = GatewaySite::new(1);
    site.edit(&json!({"network": {"bootstrapPeers": [format!("{}@member:3901", id(0x11))]}}));
    site.factor = 2;
    assert_eq!((site.run(60), site.pod(0)), (Reason::FactorDiffers, None));

    site.factor = 3;
    site.silent.insert(site.disks[0]);
    let (same, mut newer) = (site.world.layout.clone(), site.world.layout.clone());
    newer.version = newer.version.next();
    newer.roles.pop_last();
    for (layout, factor, reason) in [
        (&same, Some(5), Reason::FactorDiffers),
        (&same, None, Reason::FactorDiffers),
        (&newer, Some(3), Reason::ForeignLayout),
        (&same, Some(3), Reason::Progressing),
    ] {
        site.own = Some((layout.clone(), factor));
        assert_eq!((site.run(30), site.last.dials.is_empty()), (reason, reason != Reason::Progressing));
    }
    let mut configs = site.world.of(Kind::ConfigMap);
    configs.retain(|it| it["metadata"]["name"].as_str().unwrap().contains("gateway"));
    assert!(!configs.is_empty() && configs.iter().all(|it| !it.to_string().contains("member:3901")));
}

#[test]
fn a_gateway_on_the_disk_of_a_member_never_changes_its_role() {
    let mut site = GatewaySite::new(1);
    let before = site.world.layout.clone();
    site.disks[0] = id(0x33);
    assert_eq!((site.run(90), site.endpoints()), (Reason::ConfigurationInvalid, 0));
    site.edit(&json!({"gateway": {"replicas": 0}}));
    site.run(200);
    assert_eq!(site.world.layout, before);
}

#[test]
fn gateways_restart_one_at_a_time_and_only_while_a_majority_remains() {
    let mut site = GatewaySite::serving(3);
    let before = site.uids();
    site.silent.extend([id(0x22), id(0x33)]);
    site.edit(&json!({"gateway": {"env": [{"name": "A", "value": "b"}]}}));
    assert_eq!((site.run(120), &site.uids()), (Reason::Progressing, &before));
    site.silent.clear();
    for _ in 0..120 {
        site.run(5);
        assert!(site.endpoints() >= 2);
    }
    assert!(site.uids().iter().all(|it| !before.contains(it)), "{:?}", site.last);
    assert_eq!(site.run(5), Reason::Serving);
}

#[test]
fn a_member_may_go_down_only_while_the_gateways_leave_a_majority() {
    for (gateways, down, is_allowed) in
        [(1, 0, true), (1, 1, false), (2, 1, true), (3, 1, true), (3, 2, false)]
    {
        let mut site = GatewaySite::serving(gateways);
        site.silent.extend(&site.disks[..down]);
        assert_eq!(majority::without_a_member(&site.observe()).is_ok(), is_allowed, "{down} of {gateways}");
    }
}

#[test]
fn a_gateway_loses_its_clients_then_its_role_and_then_its_pod() {
    let mut site = GatewaySite::serving(3);
    let before = site.uids();
    site.edit(&json!({"gateway": {"replicas": 1}}));
    for _ in 0..40 {
        site.run(5);
        for ordinal in [1, 2] {
            match (site.pod(ordinal), site.roles().contains(&site.disks[ordinal])) {
                (Some(pod), false) => {
                    assert!(!before.contains(&pod["metadata"]["uid"]), "its clients would get 403");
                }
                (pod, has_role) => assert_eq!(pod.is_some(), has_role),
            }
        }
    }
    assert_eq!((site.roles(), &site.uids()[..]), (vec![site.disks[0]], &before[..1]));
    site.edit(&json!({"gateway": null}));
    site.run(200);
    assert_eq!(
        (site.roles(), &site.last.record, site.world.get(Kind::Service, "site-a-gateway")),
        (vec![], &None, None)
    );
}

#[test]
fn a_lost_identity_is_replaced_and_the_roles_of_others_stay() {
    let mut site = GatewaySite::serving(2);
    site.disks[1] = id(0xb1);
    site.world.objects.retain(|target, _| target.name != "site-a-gateway-1-0");
    assert_eq!((site.run(90), site.roles()), (Reason::Serving, vec![id(0xa0), id(0xb1)]));

    let tags = vec!["tier:gateway".to_owned(), "cluster-uid:another".to_owned()];
    site.world.layout.roles.insert(id(0xee), Role { zone: "rack-1".to_owned(), capacity: None, tags });
    site.edit(&json!({"gateway": {"replicas": 3}}));
    assert_eq!((site.run(700), site.roles()), (Reason::WaitingForLayout, vec![id(0xa0), id(0xb1), id(0xee)]));
}

#[test]
fn dead_nodes_are_skipped_only_while_every_node_with_a_role_is_up() {
    let mut site = GatewaySite::serving(1);
    for (down, skips) in [(None, true), (Some(id(0x22)), false), (Some(site.disks[0]), false)] {
        site.silent = down.into_iter().collect();
        let (mut storage, old) = (site.storage(), holdfast_crds::ids::LayoutVersion(1));
        storage.core.history.trackers =
            Some([(id(0xee), Tracker { ack: old, sync: old, sync_ack: old })].into());
        let next = layout::next(&storage, &[], &|id| storage.hears(id), &|_| true);
        assert_eq!(
            matches!(next, Next::Act(it) if matches!(it[..], [Action::SkipDeadNodes { .. }])),
            skips,
            "{down:?}"
        );
    }
}

#[test]
fn a_staged_change_of_another_client_and_a_further_zone_are_not_applied() {
    let mut site = GatewaySite::new(1);
    site.world.layout.staged.push(StagedChange { id: id(0x33), role: None });
    assert_eq!((site.run(90), site.world.versions.len()), (Reason::WaitingForLayout, 1));
    site.world.layout.staged.clear();
    site.edit(&json!({"zoneFrom": {"nodeLabel": "room"}}));
    for node in ["kn-1", "kn-2", "kn-3"] {
        site.world.edit(Kind::Node, node, |it| it["metadata"]["labels"]["room"] = "cellar".into());
    }
    site.world.layout.roles.values_mut().for_each(|it| it.zone = "cellar".to_owned());
    assert_eq!((site.run(30), site.world.versions.len()), (Reason::ZoneNotPossible, 1));
}

#[test]
fn gateways_that_an_earlier_release_ignored_wait_for_a_change_of_the_spec() {
    let mut site = GatewaySite::new(2);
    let is_dormant = |site: &GatewaySite| site.world.kubernetes().cluster.has_dormant_gateways();
    assert!(!is_dormant(&site));
    let condition = json!({
        "type": "UnsupportedFields", "status": "True", "reason": "FeatureNotRun", "observedGeneration": 2, "lastTransitionTime": "2026-01-01T00:00:00Z",
        "message": "spec.gateway is not supported: the operator does not create, update or reconnect gateways",
    });
    site.world.edit(Kind::GarageCluster, NAME, |it| it["status"]["conditions"] = json!([condition]));
    assert!(is_dormant(&site));
    let record = super::dormant(&site.world.kubernetes()).record;
    site.world.edit(Kind::GarageCluster, NAME, |it| it["status"] = json!({"gateways": record}));
    assert!(is_dormant(&site));
    site.edit(&json!({"gateway": {"replicas": 1}}));
    assert!(!is_dormant(&site));
}

#[test]
fn a_wrong_probe_takes_out_one_gateway_and_a_revert_brings_it_back() {
    let mut site = GatewaySite::serving(2);
    site.edit(&json!({"gateway": {"readinessProbe": {"tcpSocket": {"port": 1}}}}));
    assert_eq!((site.run(400), site.endpoints()), (Reason::Progressing, 1));
    site.edit(&json!({"gateway": {"readinessProbe": null}}));
    assert_eq!((site.run(100), site.endpoints()), (Reason::Serving, 2));
}

#[test]
fn a_gateway_that_cannot_store_changes_and_a_restored_pod_get_no_clients() {
    let mut site = GatewaySite::serving(2);
    site.failing = Some(site.disks[0]);
    assert_eq!((site.run(30), site.endpoints()), (Reason::Behind, 1));
    site.is_observed = false;
    site.world.edit(Kind::Pod, "site-a-gateway-1-0", |it| it["metadata"]["uid"] = json!("restored"));
    site.run(5);
    assert_eq!(site.endpoints(), 0);
}

#[test]
fn a_staged_removal_is_finished_unless_the_gateway_has_clients() {
    let mut site = GatewaySite::serving(1);
    site.world.layout.staged.push(StagedChange { id: site.disks[0], role: None });
    site.run(30);
    assert_eq!((site.world.versions.len(), site.endpoints()), (2, 1));
    site.world.objects.retain(|target, _| target.name != "site-a-gateway-0-0");
    assert_eq!((site.run(90), site.world.versions.len()), (Reason::Serving, 4));
}

#[test]
fn members_do_not_leave_the_zone_of_a_gateway() {
    let mut site = GatewaySite::serving(1);
    site.edit(&json!({"zone": "rack-2"}));
    let mut observation = site.observe();
    observation.kubernetes.pods.retain(|it| !crate::observe::kubernetes::is_of_gateway(&it.metadata));
    let plan = site.world.plan_on(&observation);
    assert!(!plan.actions.iter().any(Action::changes_roles));
    assert!(format!("{plan:?}").contains("a gateway in zone rack-1 and storage only in rack-2"));
}

#[test]
fn a_gateway_is_neither_restarted_nor_evicted_while_its_next_pod_would_be_refused() {
    let mut site = GatewaySite::serving(2);
    let fewest = |site: &GatewaySite| {
        site.world.get(Kind::PodDisruptionBudget, "site-a-gateway").unwrap()["spec"]["minAvailable"].clone()
    };
    let before = site.uids();
    site.policy = Some("violates PodSecurity");
    site.edit(
        &json!({"gateway": {"env": [{"name": "A", "value": "b"}], "podDisruptionBudget": {"enabled": true}}}),
    );
    assert_eq!(
        (site.run(400), &site.uids(), site.endpoints(), fewest(&site)),
        (Reason::ConfigurationInvalid, &before, 2, json!(2))
    );
    site.policy = None;
    assert_eq!((site.run(500), fewest(&site)), (Reason::Serving, json!(1)));
    assert!(site.uids().iter().all(|it| !before.contains(it)));
}

#[test]
fn only_the_placement_of_gateways_makes_waiting_for_a_reboot_useless() {
    for (gateways, down, reason) in [
        (1, 0, Some(DisruptionReason::NoSpareNode)),
        (2, 0, None),
        (2, 1, Some(DisruptionReason::PreconditionsNotMet)),
    ] {
        let mut site = GatewaySite::serving(gateways);
        site.silent.extend(&site.disks[..down]);
        let machine = |name: &str| Machine { name: name.to_owned(), is_ready: true, boot_id: String::new() };
        let nodes = [0x11, 0x22, 0x33].map(id).into_iter().chain(site.disks);
        let machines = nodes.zip(["kn-1", "kn-2", "kn-3"].map(machine).into_iter().cycle()).collect();
        assert_eq!(majority::without_a_machine(&site.observe(), &machines).map(|it| it.reason), reason);
    }
}
