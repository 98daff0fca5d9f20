#![allow(clippy::unwrap_used, clippy::panic)]

mod world;

use holdfast_crds::operations::factor::FactorPhase as Phase;
use holdfast_crds::reports::conditions::FactorReason as Reason;

use self::world::{World, id, role};
use crate::act::{Action, RepairKind};
use crate::observe::{Role, StagedChange, WorkerState, ZoneRedundancy};
use crate::operations::rollout::Space;

type Fault = fn(&mut World);

fn at(phase: Phase) -> World {
    let mut world = World::new(1, 3, 1, 3);
    world.reach(phase);
    world
}

fn restart_process(world: &mut World) {
    world.members[1].process.as_mut().unwrap().1.incarnation.restarts += 1;
}

#[test]
fn a_change_takes_every_phase_in_order_and_is_not_repeated() {
    use Phase::{Applying, Completed, Opening, Proving, Restarting, Snapshotting, Syncing, Verifying};
    let mut world = World::new(1, 3, 1, 3);
    assert_eq!(
        world.reach(Completed),
        [Proving, Snapshotting, Restarting, Applying, Syncing, Opening, Verifying, Completed]
    );
    world.running = Some(3);
    let later = world.after(86_400 * 30);
    assert!(later.condition.unwrap().is_true() && later.actions.is_empty());
    world.withdraw(3);
    assert_eq!(world.after(1), super::Decision::default());
}

#[test]
fn each_unmet_precondition_is_named_and_stops_nothing() {
    let cases: [(Fault, Reason, &str); 10] = [
        (|w| w.members.truncate(2), Reason::Refused, "factor 3 needs 3 members, but the site has 2"),
        (
            |w| w.core().nodes.get_mut(&id(2)).unwrap().data_partition.as_mut().unwrap().available = 5 << 30,
            Reason::Refused,
            "m2 would need about 11 GiB of free space on its data disk",
        ),
        (
            |w| {
                w.core().nodes.get_mut(&id(2)).unwrap().metadata_partition.as_mut().unwrap().available =
                    1 << 30;
            },
            Reason::Refused,
            "on its metadata disk",
        ),
        (
            |w| w.garage.databases.get_mut(&id(1)).unwrap().sizes.objects = 7,
            Reason::Refused,
            "m1 has no role, but its disk was used before (7 objects)",
        ),
        (
            |w| drop(w.core().layout.roles.insert(id(9), Role { capacity: None, ..role("a") })),
            Reason::Refused,
            "is not a storage member that this operator runs",
        ),
        (|w| w.members[0].process = None, Reason::Waiting, "m0 does not run"),
        (
            |w| w.members[0].obstacle = Some("its claim was deleted".to_owned()),
            Reason::Waiting,
            "its claim was deleted",
        ),
        (|w| w.members[0].changes_version = true, Reason::Waiting, "finish that upgrade first"),
        (
            |w| w.garage.sync_rpc_errors.clear(),
            Reason::Waiting,
            "metrics page of m0 cannot be read (could not connect)",
        ),
        (
            |w| {
                w.garage
                    .peer_views
                    .as_mut()
                    .unwrap()
                    .get_mut(&id(1))
                    .unwrap()
                    .as_mut()
                    .unwrap()
                    .up
                    .retain(|it| *it != id(2));
            },
            Reason::Waiting,
            "m1 does not see m2",
        ),
    ];
    for (fault, reason, words) in cases {
        // The same fault before the proof, and at the last moment before the members stop.
        for mut world in [Box::new(World::new(1, 3, 1, 3)), Box::new(at(Phase::Snapshotting))] {
            world
                .copies
                .insert("run-0".to_owned(), crate::operations::rollout::Copied::Made { at: world.now });
            fault(&mut world);
            let first = world.after(1);
            assert!(world.record().phase < Phase::Restarting && first.actions.is_empty(), "{words}");
            let condition = world.after(3600).condition.unwrap();
            assert_eq!((world.record().phase, condition.reason), (Phase::Waiting, reason), "{words}");
            assert!(condition.message.contains(words), "{}", condition.message);
        }
    }
}

#[test]
fn a_stale_request_gets_no_record() {
    let mut world = World::new(2, 3, 3, 3);
    world.running = Some(1);
    let decision = world.after(1);
    assert!(
        decision.record.is_none() && decision.condition.unwrap().message.contains("run with factor 1, not 2")
    );
}

#[test]
fn the_members_stop_only_after_a_new_proof_and_a_snapshot_of_each() {
    let mut world = World::new(2, 3, 3, 3);
    world.proof.valid_since = Some(world.now);
    assert_eq!([world.says(1).0, world.says(1).0], [Phase::Proving; 2]);
    world.reach(Phase::Snapshotting);
    world.members[2].snapshot.as_mut().unwrap().space = Space::Missing(5_000_000);
    for n in 0..2 {
        let (run, node) = world.after(1).copy.unwrap();
        assert_eq!(node, id(n));
        // The operator restarts, and only the record knows of the earlier snapshot.
        world.copies = [(run, crate::operations::rollout::Copied::Made { at: world.now })].into();
    }
    assert!(world.says(1).1.contains("m2 needs a metadata snapshot, but 5 MB of free space are missing"));
    world.proof.valid_since = None;
    assert_eq!(world.says(1).0, Phase::Proving);
}

#[test]
fn all_members_restart_together_and_only_with_their_new_templates() {
    let mut world = at(Phase::Restarting);
    world.outdate(true);
    world.has_templates = false;
    assert!(world.after(1).actions.is_empty());
    world.has_templates = true;
    world.members[2].obstacle = Some("its claim was deleted".to_owned());
    assert!(world.after(1).actions.is_empty());
    world.members[2].obstacle = None;
    assert!(matches!(
        world.after(1).actions[..],
        [Action::Delete { .. }, Action::Delete { .. }, Action::Delete { .. }]
    ));
}

#[test]
fn the_new_layout_has_the_old_roles_and_needs_every_member() {
    let faults: [Fault; 4] = [
        |w| w.members[0].process = None,
        |w| w.members[0].process.as_mut().unwrap().0 = id(7),
        |w| drop(w.members.remove(0)),
        |w| w.core().layout.staged.push(StagedChange { id: id(8), role: Some(role("a")) }),
    ];
    for fault in faults {
        let mut world = at(Phase::Restarting);
        fault(&mut world);
        assert!(world.after(1).actions.iter().all(|action| matches!(action, Action::ConnectNodes { .. })));
        assert_eq!(world.record().phase, Phase::Restarting);
    }
    let [Action::CreateLayout { roles, parameters, .. }] = &at(Phase::Restarting).after(1).actions[..] else {
        panic!()
    };
    let zones: Vec<&str> = roles.iter().map(|it| it.role.as_ref().unwrap().zone.as_str()).collect();
    assert_eq!(zones, ["of the layout", "of the spec", "of the spec"]);
    assert_eq!(parameters.zone_redundancy, ZoneRedundancy::AtLeast(1));
}

#[test]
fn a_withdrawal_rolls_back_until_the_layout_may_be_applied() {
    for (phase, next) in [
        (Phase::Proving, Phase::RolledBack),
        (Phase::Snapshotting, Phase::RolledBack),
        (Phase::Restarting, Phase::RollingBack),
        (Phase::Applying, Phase::Applying),
        (Phase::Syncing, Phase::Syncing),
    ] {
        let mut world = at(phase);
        world.withdraw(1);
        assert_eq!(world.says(1).0, next);
    }
    // The operator died before the call. The node that was to get it, a new one, says so or stays silent.
    for (is_silent, seconds) in [(false, 60), (true, 600)] {
        let mut world = at(Phase::Applying);
        world.withdraw(1);
        world.garage.peer_views.as_mut().unwrap().retain(|node, _| !is_silent || *node != id(1));
        assert_eq!([world.says(seconds - 1).0, world.says(1).0], [Phase::Applying, Phase::Restarting]);
        assert_eq!([world.says(1).0, world.says(1).0], [Phase::RollingBack; 2]);
        world.members.iter_mut().for_each(|member| member.is_closed = false);
        assert_eq!(world.says(1).0, Phase::RollingBack);
        world.set_layout(5, 1);
        assert_eq!(world.says(1).0, Phase::RolledBack);
        assert!(world.after(86_400).condition.is_none());
    }
    // A layout that Garage keeps refusing leaves time for a rollback.
    let mut world = at(Phase::Applying);
    assert_eq!(
        [world.says(60).0, world.says(119).0, world.says(1).0],
        [Phase::Restarting, Phase::Restarting, Phase::Applying]
    );
}

#[test]
fn the_layout_of_a_pod_with_the_old_factor_is_not_taken_for_the_new_one() {
    let mut world = at(Phase::Applying);
    world.set_layout(5, 1);
    world.core().answering = Some(id(8));
    assert_eq!(world.says(1000).0, Phase::Applying);
}

#[test]
fn a_member_that_lost_metadata_keeps_the_site_closed() {
    let accept = |world: &mut World, message: &str| {
        let (key, code) = message.rsplit_once(' ').unwrap().1.split_once('=').unwrap();
        world.cluster.metadata.annotations.as_mut().unwrap().insert(key.to_owned(), code.to_owned());
    };
    let mut world = at(Phase::Restarting);
    world.garage.databases.get_mut(&id(0)).unwrap().sizes.objects = 800;
    let (phase, message) = world.says(1);
    assert!(
        phase == Phase::Restarting
            && message.contains("m0 has 800 objects and 1000 block references, but had 1000"),
        "{message}"
    );
    accept(&mut world, &message);
    world.reach(Phase::Syncing);

    // It restarts with a database that lacks what it had not sent yet.
    world.members[0].process.as_mut().unwrap().1.incarnation.restarts += 1;
    world.garage.databases.values_mut().for_each(|it| it.sizes.block_refs = 999);
    for _ in 0..10 {
        assert_eq!(world.says(300).0, Phase::Syncing);
    }
    let message = world.says(1).1;
    assert!(message.contains("metadata may be lost: m0 has restarted"), "{message}");
    accept(&mut world, &message);
    assert_eq!(world.says(1).0, Phase::Opening);
}

#[test]
fn an_edit_of_the_spec_restarts_no_member_that_serves_again() {
    let mut world = at(Phase::Opening);
    world.outdate(true);
    world.members[1].is_closed = true;
    assert_eq!(world.after(1).actions, [world.members[1].restart.clone().unwrap()]);
}

#[test]
fn clients_return_only_after_every_table_has_synced() {
    let faults: [Fault; 7] = [
        |w| w.worker(0, "object sync").queue_length = Some(1),
        |w| w.worker(0, "k2v_item sync").state = WorkerState::Busy,
        |w| w.worker(2, "key sync").state = WorkerState::Busy,
        |w| w.worker(1, "multipart_upload Merkle").queue_length = None,
        |w| w.garage.workers.retain(|node, _| *node != id(1)),
        |w| w.garage.sync_rpc_errors.retain(|node, _| *node != id(1)),
        |w| w.members[2].process = None,
    ];
    for (n, fault) in faults.into_iter().enumerate() {
        let mut world = at(Phase::Syncing);
        fault(&mut world);
        for _ in 0..40 {
            assert_eq!(world.says(60).0, Phase::Syncing, "{n}");
        }
        assert_eq!(world.after(1).condition.unwrap().reason, Reason::Stalled, "{n}");
    }
    let mut world = at(Phase::Syncing);
    let repairs = world.after(1).actions;
    // The operator dies before it knows that they were accepted.
    world.repaired = None;
    assert_eq!(world.after(100).actions, repairs);
    assert!(
        repairs.len() == 3
            && repairs.iter().all(|it| matches!(it, Action::LaunchRepair { kind: RepairKind::Tables, .. }))
    );
    assert_eq!([world.says(40).0, world.says(20).0], [Phase::Syncing; 2]);
    // An idle moment between two syncs does not count.
    world.worker(0, "version sync").queue_length = Some(200);
    world.after(5);
    world.worker(0, "version sync").queue_length = Some(0);
    assert_eq!(
        [world.says(5).0, world.says(29).0, world.says(1).0],
        [Phase::Syncing, Phase::Syncing, Phase::Opening]
    );
}

#[test]
fn a_sync_that_may_have_missed_a_member_is_followed_by_a_whole_one() {
    let faults: [Fault; 4] = [
        restart_process,
        |w| *w.garage.sync_rpc_errors.get_mut(&id(0)).unwrap() += 1,
        |w| w.worker(0, "object sync").errors += 1,
        |w| w.set_layout(2, 3),
    ];
    let waits = |world: &mut World| {
        let begun = world.now;
        world.reach(Phase::Opening);
        world.now.seconds_since(begun)
    };
    assert!(waits(&mut at(Phase::Syncing)) < 100);
    for fault in faults {
        let mut world = at(Phase::Syncing);
        world.after(1);
        fault(&mut world);
        assert!(waits(&mut world) > 720);
    }
    // A busy member stops with rows that it cannot hash until it has a layout again.
    for (worker, is_repaired) in [("k2v_item Merkle", false), ("object Merkle", true)] {
        let mut world = at(Phase::Restarting);
        world.worker(0, worker).queue_length = Some(3);
        world.reach(Phase::Syncing);
        world.worker(0, worker).errors += 1;
        assert!(world.after(1).actions.is_empty());
        world.worker(0, worker).queue_length = Some(0);
        assert_eq!(waits(&mut world) < 100, is_repaired);
    }
}

#[test]
fn a_site_stays_closed_while_a_block_may_be_only_where_no_client_looks() {
    for (from, to, members, copies) in [
        (1, 3, 3, false),
        (2, 3, 4, false),
        (1, 2, 3, true),
        (1, 3, 4, true),
        (2, 3, 5, true),
        (3, 5, 7, true),
    ] {
        let phases = World::new(from, to, members, members).reach(Phase::Completed);
        assert_eq!(phases.contains(&Phase::Copying), copies, "{from} to {to} on {members}");
    }
}

#[test]
fn the_change_is_complete_only_after_a_proof_that_began_when_all_members_served() {
    let mut world = at(Phase::Verifying);
    world.is_in_ledger = Some(true);
    assert_eq!(world.says(1).0, Phase::Verifying);
    world.proof.is_working = true;
    for _ in 0..10 {
        assert_eq!(world.after(1000).condition.unwrap().reason, Reason::Verifying);
    }
    world.proof.is_working = false;
    assert_eq!(world.after(1800).condition.unwrap().reason, Reason::Stalled);
    world.proof.valid_since = Some(world.now);
    assert_eq!(world.says(1).0, Phase::Completed);
}

#[test]
fn a_request_in_the_first_manifest_starts_closed_and_is_resumed_from_what_garage_reports() {
    let created = |running| {
        let mut world = World::new(1, 3, 3, 3);
        (world.cluster.status, world.running) = (None, running);
        let phase = world.says(1).0;
        world.members.iter_mut().for_each(|member| member.is_closed = phase.is_closed());
        (world, phase)
    };
    for (is_in_ledger, next) in [(true, Phase::Completed), (false, Phase::Verifying)] {
        let (mut world, phase) = created(Some(3));
        assert_eq!((phase, world.record().needed_proof()), (Phase::Verifying, None));
        world.is_in_ledger = Some(is_in_ledger);
        assert_eq!((world.says(1).0, world.record().needed_proof().is_none()), (next, is_in_ledger));
    }
    // The closed Pods of the deleted GarageCluster are still there.
    let (mut world, _) = created(None);
    (world.cluster.status, world.running) = (None, Some(3));
    assert_eq!(world.says(1).0, Phase::Restarting);
    for (is_in_ledger, next) in
        [(None, Phase::Restarting), (Some(false), Phase::Syncing), (Some(true), Phase::Opening)]
    {
        let (mut world, phase) = created(None);
        world.is_in_ledger = is_in_ledger;
        assert_eq!((phase, world.says(1).0), (Phase::Restarting, next));
    }
    let (mut world, _) = created(None);
    world.set_layout(0, 0);
    world.withdraw(3);
    assert_eq!(world.says(1).0, Phase::Applying);
    for (factor, next) in [(1, Phase::RollingBack), (3, Phase::Opening)] {
        let (mut world, _) = created(None);
        world.withdraw(factor);
        assert_eq!(world.says(1).0, next);
    }
}

#[test]
fn a_revert_to_the_request_of_the_previous_change_rolls_back() {
    let mut world = World::new(2, 3, 3, 3);
    world.reach(Phase::Proving);
    world.withdraw(2);
    let key = holdfast_crds::names::annotation::cluster::RAISE_FACTOR;
    world.cluster.metadata.annotations = Some([(key.to_owned(), "1-to-2".to_owned())].into());
    for _ in 0..2 {
        assert_eq!(world.after(1).condition.unwrap().reason, Reason::RolledBack);
    }
}

#[test]
fn a_resumed_change_makes_no_layout_for_blocks_that_no_database_knows() {
    let mut world = World::new(1, 3, 3, 3);
    (world.cluster.status, world.running) = (None, None);
    world.says(1);
    world.set_layout(0, 0);
    world.found_blocks = Some("blocks were found".to_owned());
    for member in &mut world.members {
        (member.is_closed, member.disk_check.blocks_found_at) = (true, Some(world.now));
    }
    world.garage.databases.values_mut().for_each(|database| database.sizes.block_refs = 0);
    let (phase, message) = world.says(1);
    assert!(phase == Phase::Restarting && message.contains("blocks were found"), "{message}");
    world.found_blocks = None;
    assert_eq!(world.says(1).0, Phase::Applying);
}

#[test]
fn a_follower_that_is_created_with_an_old_request_makes_no_layout() {
    let mut world = World::new(1, 3, 3, 3);
    (world.cluster.status, world.running) = (None, None);
    world.cluster.spec.layout_management = serde_json::from_str(r#"{"siteRole": "Follower"}"#).unwrap();
    let decision = world.after(1);
    assert_eq!((decision.record, decision.condition.unwrap().reason), (None, Reason::Refused));
}

#[test]
fn the_condition_says_when_members_share_a_node() {
    let mut world = World::new(1, 3, 1, 3);
    assert!(!world.says(1).1.contains("lost together"));
    world.members.iter_mut().for_each(|member| member.node = Some("kn-1".to_owned()));
    assert!(world.says(1).1.contains("several members run on Node kn-1"));
}
