//! Lost blocks and items, broken links, disks.

use super::*;

#[test]
fn data_only_loss_reads_healthy_until_a_proof_finds_and_mends_it() {
    let mut w = verified();
    w.garage.kill(1);
    w.garage.lose_blocks(1, Set::MAX);
    w.run(60, 30).unwrap();
    w.garage.start(1, false);
    w.run(1800, 60).unwrap();
    assert_eq!((w.phase(), w.reason()), (Phase::Idle, "NotVerified"), "P16");
    assert_eq!(w.garage.nodes[1].blocks, 0, "nothing passive mends it");
    w.request("two");
    until(&mut w, Phase::Verified, 60);
    assert_eq!(w.garage.missing(1), 0);
}

#[test]
fn a_new_identity_is_filled_before_it_is_scanned() {
    let mut w = verified();
    w.garage.kill(2);
    w.run(120, 60).unwrap();
    w.garage.replace(2);
    w.run(300, 60).unwrap();
    assert_eq!(w.phase(), Phase::Idle, "P3");
    w.request("two");
    until(&mut w, Phase::Verified, 90);
    assert_eq!(w.garage.missing(3), 0);
    assert!(w.garage.deleted_by_us.is_empty());
}

#[test]
fn two_nodes_that_do_not_reach_each_other_never_end_in_true_and_both_are_named() {
    let mut w = world();
    w.request("one");
    w.run(30, 30).unwrap();
    w.garage.cut(1, 2);
    w.garage.write();
    w.run(4 * 3600, 60).unwrap();
    assert_ne!(w.phase(), Phase::Verified);
    assert_eq!(w.reason(), "Partial");
    let m = message(&w);
    assert!(m.contains(&identity(1).short()) && m.contains(&identity(2).short()), "{m}");
    w.garage.heal();
    until(&mut w, Phase::Verified, 90);
}

#[test]
fn a_block_missing_everywhere_reads_block_errors_and_is_never_true() {
    let mut w = world();
    for x in 0..3 {
        w.garage.lose_blocks(x, 1);
    }
    w.request("one");
    until(&mut w, Phase::Settling, 90);
    w.run(2 * 3600, 60).unwrap();
    assert_eq!((w.phase(), w.reason()), (Phase::Settling, "BlockErrors"));
    let nodes = [0, 1, 2].map(|x| identity(x).short()).join(", ");
    assert_eq!(message(&w), format!("1 block has resync errors on nodes {nodes}"));
    assert_eq!(w.launched, 6, "nothing is launched again");
}

/// Garage deletes a block only with every node there, and lists it as an error until then and an hour longer.
#[test]
fn blocks_that_only_wait_to_be_deleted_are_no_errors_and_hold_up_no_proof() {
    let mut w = verified();
    w.garage.nodes[0].deletions = 30;
    w.run(120, 60).unwrap();
    assert_eq!((w.phase(), w.reason()), (Phase::Verified, "Verified"), "{}", message(&w));
    w.request("two");
    until(&mut w, Phase::Verified, 90);
    w.garage.nodes[0].errored |= 1;
    w.run(60, 60).unwrap();
    let reported = format!("1 block has resync errors on node {}", identity(0).short());
    assert_eq!((w.reason(), message(&w)), ("BlockErrors", reported));
}

#[test]
fn growing_block_errors_read_stalled() {
    let mut w = world();
    for x in 0..3 {
        w.garage.lose_blocks(x, 1);
    }
    w.request("one");
    until(&mut w, Phase::Settling, 90);
    assert_eq!(w.reason(), "BlockErrors");
    w.garage.nodes[0].errored |= 2;
    w.run(1, 1).unwrap();
    assert_eq!(w.reason(), "Stalled");
    w.run(2400, 60).unwrap();
    assert_eq!(w.reason(), "BlockErrors", "a new window");
}

#[test]
fn block_errors_while_verified_cost_a_whole_new_quiet_period_and_no_launch() {
    let mut w = verified();
    let launched = w.launched;
    w.garage.nodes[0].errored |= 1;
    w.garage.nodes[0].persistent_shown = 1;
    w.run(1, 1).unwrap();
    assert_eq!((w.phase(), w.reason()), (Phase::Settling, "BlockErrors"));
    w.garage.nodes[0].errored = 0;
    w.garage.nodes[0].persistent_shown = 0;
    let begin = w.garage.now;
    until(&mut w, Phase::Verified, 60);
    assert!(w.garage.now - begin >= 670, "P14");
    assert_eq!(w.launched, launched);
}

/// What its workers count may be older than the last error.
#[test]
fn nothing_is_true_before_every_node_has_listed_its_blocks_in_error() {
    let mut w = world();
    w.request("one");
    for _ in 0..120 {
        w.garage.advance(60);
        let mut view = observe(&mut w.garage.clone(), true, ReadFault::None);
        let now = time(w.garage.now);
        let evaluated = |view: &GarageView| {
            let step = crate::operations::proof::step(&w.site, view, w.stored.as_ref(), now, &w.settings);
            (step.redundancy.unwrap().verification.unwrap().phase, step.condition.unwrap().message)
        };
        if evaluated(&view).0 == Phase::Verified {
            assert!(
                crate::operations::proof::needs_block_errors(w.stored.as_ref(), now, &w.settings),
                "then they are asked"
            );
            spare_lists(&mut view);
            let (phase, message) = evaluated(&view);
            assert_eq!(phase, Phase::Settling);
            assert!(message.ends_with("to list its block errors"), "{message}");
            return;
        }
        w.calm().unwrap();
    }
    panic!("never verified: {}", message(&w));
}

#[test]
fn writes_that_a_node_misses_end_what_was_true_at_once_and_it_is_true_again_when_all_is_there() {
    let mut w = verified();
    let launched = w.launched;
    // Nothing but the counters of those who wrote shows it, for ten minutes.
    w.garage.read_only(2, true);
    w.garage.write();
    w.run(60, 60).unwrap();
    assert_eq!((w.phase(), w.reason()), (Phase::Settling, "Verifying"), "{}", message(&w));
    assert!(message(&w).contains(&format!("node {} missed writes", identity(2).short())), "{}", message(&w));
    w.run(660, 60).unwrap();
    assert_eq!(w.reason(), "BlockErrors");
    w.garage.read_only(2, false);
    let healed = w.garage.now;
    until(&mut w, Phase::Verified, 120);
    assert!(
        w.garage.now - healed >= 720 + 670,
        "a comparison of tables, and the checks of the blocks that it brings"
    );
    assert_eq!((w.launched, w.garage.missing(2)), (launched, 0), "nothing was launched");
}

#[test]
fn a_node_that_restarts_while_clients_write_voids_the_proof_and_starts_nothing() {
    let mut w = verified();
    let launched = w.launched;
    w.garage.kill(1);
    w.garage.write();
    // Its peers may still count it as up, and have counted what it missed.
    w.run(1, 1).unwrap();
    w.garage.start(1, false);
    w.run(1800, 60).unwrap();
    assert_eq!((w.phase(), w.launched), (Phase::Idle, launched), "{}", message(&w));
}

#[test]
fn a_proof_from_before_writes_were_counted_stays_valid() {
    let mut w = verified();
    w.garage.nodes[0].missed_writes = vec![0, 40, 0];
    for node in &mut w.stored.as_mut().unwrap().nodes {
        node.missed_writes = None;
    }
    w.run(600, 60).unwrap();
    assert_eq!(w.phase(), Phase::Verified, "{}", message(&w));
}

#[test]
fn a_queue_that_is_never_empty_is_verified_but_a_persistent_error_is_not() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    for n in &mut w.garage.nodes {
        n.queue[15] = i64::MAX - 1;
    }
    let mut stuck = w.clone();
    until(&mut w, Phase::Verified, 30);
    stuck.garage.nodes[1].persistent_shown = 1;
    stuck.run(3600, 60).unwrap();
    assert_eq!(stuck.phase(), Phase::Settling);
    assert!(
        message(&stuck).contains("it lists no errors; if this persists, restart its Garage"),
        "{}",
        message(&stuck)
    );
}

#[test]
fn every_silent_disk_fault_pauses_or_voids_and_the_next_proof_mends_it() {
    for (data, unmount) in [(true, false), (false, false), (true, true)] {
        let mut w = verified();
        if unmount {
            w.garage.unmount(1);
        } else {
            w.garage.fill(1, data, true);
        }
        for _ in 0..3 {
            w.garage.write();
        }
        w.run(1200, 60).unwrap();
        assert_eq!(w.phase(), Phase::Idle, "P16: data {data}, unmounted {unmount}");
        w.request("two");
        w.run(1200, 60).unwrap();
        if !unmount {
            assert_eq!(w.reason(), "PreconditionsNotMet", "P15");
            assert!(message(&w).contains(&identity(1).short()), "{}", message(&w));
            assert!(message(&w).contains(if data { "data" } else { "metadata" }));
        }
        if unmount {
            w.garage.mount(1);
        } else {
            w.garage.fill(1, data, false);
        }
        until(&mut w, Phase::Verified, 120);
        assert_eq!(w.garage.missing(1), 0);
    }
}

#[test]
fn an_old_garage_that_had_no_free_space_needs_a_scrub() {
    let mut w = World::new(Garage::new(7, GarageVersion::V200, 3, 0), SiteRole::Unset);
    w.run(60, 60).unwrap();
    w.garage.fill(1, true, true);
    w.garage.write();
    w.run(120, 60).unwrap();
    w.garage.fill(1, true, false);
    w.request("one");
    w.run(7200, 60).unwrap();
    assert_eq!((w.reason(), w.launched), ("PreconditionsNotMet", 0), "O9");
    assert!(message(&w).contains("2.0.0") && message(&w).contains("scrub"), "{}", message(&w));
    w.garage.scrub(1);
    until(&mut w, Phase::Verified, 90);
    assert_eq!(w.garage.missing(1), 0);
}

/// A scrub can take days, so the administrator must learn at once of each one that is needed.
#[test]
fn every_node_that_needs_a_scrub_is_named() {
    let mut w = World::new(Garage::new(7, GarageVersion::V200, 3, 0), SiteRole::Unset);
    w.run(60, 60).unwrap();
    for is_full in [true, false] {
        w.garage.fill(0, true, is_full);
        w.garage.fill(2, false, is_full);
        w.run(120, 60).unwrap();
    }
    w.request("one");
    for (scrubbed, named) in [(1, [true, false, true]), (0, [false, false, true])] {
        w.garage.scrub(scrubbed);
        w.run(120, 60).unwrap();
        assert_eq!(w.reason(), "PreconditionsNotMet");
        assert_eq!([0, 1, 2].map(|x| message(&w).contains(&identity(x).short())), named, "{}", message(&w));
    }
}

/// A clock that is behind would date it before a scrub that came first.
#[test]
fn a_wrong_clock_does_not_date_a_full_disk() {
    for clock in [-7200, 7200] {
        let mut w = World::new(Garage::new(7, GarageVersion::V200, 3, 0), SiteRole::Unset);
        w.run(60, 60).unwrap();
        w.garage.scrub(1);
        w.garage.advance(60);
        w.garage.fill(1, true, true);
        w.garage.write();
        w.pass(PassFault { clock, ..PassFault::default() }).unwrap();
        w.garage.fill(1, true, false);
        w.request("one");
        w.run(600, 60).unwrap();
        assert_eq!((w.reason(), w.launched), ("PreconditionsNotMet", 0), "O9, by {clock} s");
        w.garage.scrub(1);
        until(&mut w, Phase::Verified, 90);
        assert_eq!(w.garage.missing(1), 0);
    }
}

#[test]
fn what_is_not_hashed_when_a_tables_turn_begins_is_waited_for() {
    let mut w = verified();
    w.garage.kill(2);
    w.run(60, 30).unwrap();
    w.garage.burst(400);
    w.garage.start(2, false);
    w.run(60, 30).unwrap();
    w.request("two");
    w.run(120, 30).unwrap();
    assert!(w.launches.is_empty(), "a pass would go past what is not in the Merkle trees");
    let waits = format!("waits for the metadata queues of node {}", identity(0).short());
    assert!(message(&w).ends_with(&waits), "{}", message(&w));
    until(&mut w, Phase::Verified, 60);
    assert_eq!((w.garage.missing(2), w.launched), (0, 12));
}

/// Node 0's tables repair was just launched, and no metrics page shows which peers it misses.
fn the_first_tables_repair_runs() -> World {
    let mut w = world();
    w.garage.metrics = false;
    w.request("one");
    w.calm().unwrap();
    assert_eq!(launched_on(&w, RepairKind::Tables), [0]);
    w
}

fn restart(w: &mut World) {
    w.garage.kill(2);
    w.garage.advance(2);
    w.garage.start(2, false);
    w.garage.advance(15);
}

#[test]
fn a_node_that_restarts_between_two_reconciles_of_anothers_stage_was_missed_by_it() {
    let mut w = the_first_tables_repair_runs();
    restart(&mut w);
    until(&mut w, Phase::ScanningBlocks, 60);
    assert_eq!(launched_on(&w, RepairKind::Tables), [0, 1, 2, 0], "P12");
    until(&mut w, Phase::Verified, 60);
}

#[test]
fn a_node_that_is_missed_while_a_precondition_pauses_anothers_stage_was_missed_by_it() {
    for link in [true, false] {
        let mut w = the_first_tables_repair_runs();
        w.site.busy = Some(Busy { what: "a member is out of service".to_owned(), moves_data: false });
        if link {
            w.garage.cut(0, 2);
            w.run(150, 30).unwrap();
            w.garage.heal();
            w.run(150, 30).unwrap();
        } else {
            restart(&mut w);
        }
        w.run(60, 30).unwrap();
        w.site.busy = None;
        until(&mut w, Phase::ScanningBlocks, 60);
        assert_eq!(launched_on(&w, RepairKind::Tables), [0, 1, 2, 0], "P12, cut: {link}");
        until(&mut w, Phase::Verified, 60);
    }
}

/// A node is partitioned while the operator is down. When the operator returns, all nodes are up and idle.
fn partition_while_unobserved(w: &mut World) {
    w.garage.cut(0, 2);
    w.garage.cut(1, 2);
    w.garage.advance(600);
    w.garage.write();
    w.garage.heal();
    w.garage.advance(90);
    assert_ne!(w.garage.missing(2), 0);
}

#[test]
fn a_node_that_was_cut_off_while_no_reconcile_ran_has_missed_what_was_written() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    w.calm().unwrap();
    partition_while_unobserved(&mut w);
    w.calm().unwrap();
    assert_eq!(w.phase(), Phase::SyncingMetadata, "P12");
    until(&mut w, Phase::Verified, 60);
    assert_eq!(w.garage.missing(2), 0);

    partition_while_unobserved(&mut w);
    w.calm().unwrap();
    assert_eq!(w.phase(), Phase::Idle, "P16");
    let why = format!(
        "storage node {} missed writes (it was cut off from its peers or had no free space) after the last proof",
        identity(2).short()
    );
    assert!(message(&w).starts_with(&why), "{}", message(&w));
}

/// The data sets of a ZFS pool share its free space.
#[test]
fn sizes_that_drift_void_nothing_and_are_seldom_written() {
    let mut w = verified();
    w.run(1800, 60).unwrap();
    let (writes, mut total) = (w.writes, 0);
    for minute in 1..=200u64 {
        w.garage.advance(60);
        let mut view = observe(&mut w.garage, false, ReadFault::None);
        let node = view.core.as_mut().unwrap().nodes.get_mut(&identity(1)).unwrap();
        let disk = node.metadata_partition.as_mut().unwrap();
        total = disk.total - minute * (disk.total / 1000);
        disk.total = total;
        let next = step(&w.site, &view, w.stored.as_ref(), time(w.garage.now), &w.settings).redundancy;
        w.writes += u32::from(next != w.stored);
        w.stored = next;
        assert_eq!(w.phase(), Phase::Verified, "{minute}");
    }
    assert!((5..15).contains(&(w.writes - writes)), "P19: {}", w.writes - writes);
    let kept = v(&w).evidence.as_ref().unwrap().incarnations[&identity(1)].metadata_total.unwrap();
    assert!(kept.unsigned_abs().abs_diff(total) <= total / 20);
}
