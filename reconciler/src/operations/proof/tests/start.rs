//! Baseline, start and staleness, and a whole proof.

use super::*;

#[test]
fn an_upgrade_starts_nothing_and_reads_not_verified() {
    let mut w = world();
    w.run(3600, 60).unwrap();
    assert_eq!((v(&w).phase, v(&w).trigger, w.launched), (Phase::Idle, None, 0));
    assert_eq!(w.reason(), "NotVerified");
    assert!(message(&w).contains("garage.rajsingh.info/verify-redundancy"), "{}", message(&w));
    assert_eq!(v(&w).layout_version, Some(LayoutVersion(1)));
    assert_eq!(v(&w).topology_hash.as_ref().map(String::len), Some(64));
}

#[test]
fn a_layout_without_a_storage_role_is_no_baseline() {
    let mut w = world();
    w.site.on_topology_change = true;
    let mut view = observe(&mut w.garage, false, ReadFault::None);
    view.core.as_mut().unwrap().layout.roles.clear();
    w.stored = step(&w.site, &view, None, time(w.garage.now), &w.settings).redundancy;
    assert_eq!((v(&w).layout_version, &v(&w).topology_hash), (None, &None));
    w.run(600, 60).unwrap();
    assert_eq!((v(&w).phase, w.launched), (Phase::Idle, 0), "P1: the first roles change nothing");
    assert!(v(&w).topology_hash.is_some());
}

#[test]
fn a_requested_proof_scans_all_nodes_in_order_and_ends_true_after_the_quiet_period() {
    let mut w = world();
    w.request("one");
    let begin = w.garage.now;
    until(&mut w, Phase::Settling, 60);
    assert_eq!(launched_on(&w, RepairKind::Tables), [0, 1, 2], "P6: every tables turn, in node-ID order");
    assert_eq!(launched_on(&w, RepairKind::Blocks), [0, 1, 2]);
    let first_blocks = w.launches.iter().position(|l| l.kind == RepairKind::Blocks);
    assert_eq!(first_blocks, Some(3), "P6: tables everywhere before blocks anywhere");
    let settling = w.garage.now;
    until(&mut w, Phase::Verified, 60);
    assert!(w.garage.now - settling >= 670, "P14");
    let c = w.site.condition.clone().unwrap();
    assert_eq!((c.status.as_str(), c.reason.as_str()), ("True", "Verified"));
    assert!(c.message.starts_with("Full redundancy verified on layout version 1 for all 3 storage nodes"));
    assert_eq!(w.launched, 6);
    let r = w.stored.as_ref().unwrap();
    assert_eq!((r.scope, &r.coordination), (Some(Scope::Cluster), &None), "F4");
    assert_eq!(r.storage_nodes.map(|s| (s.total, s.local, s.remote, s.verified)), Some((3, 3, 0, 3)));
    assert_eq!(v(&w).request_token.as_deref(), Some("one"));
    assert!(v(&w).verified_at.unwrap() >= time(begin));
}

#[test]
fn a_rest_as_long_as_it_took_and_of_two_minutes_at_most_follows_each_blocks_turn_but_the_last() {
    for slowness in [0, 900] {
        let mut w = world();
        w.garage.slowness = slowness;
        w.request("one");
        until(&mut w, Phase::ScanningBlocks, 240);
        // Seconds of each node's scan, and of the rest after it.
        let mut turns: BTreeMap<Option<NodeId>, [i64; 2]> = BTreeMap::new();
        while w.phase() == Phase::ScanningBlocks {
            w.run(5, 5).unwrap();
            let stage = v(&w).evidence.as_ref().and_then(|e| e.node_stage);
            let [scan, rest] = turns.entry(v(&w).current_node_id).or_default();
            match stage {
                Some(NodeStage::Blocks) => *scan += 5,
                Some(NodeStage::Pause) => *rest += 5,
                _ => {}
            }
        }
        turns.remove(&None);
        assert_eq!(turns.len(), 3);
        for (node, [scan, rest]) in turns {
            let wanted = if node == Some(identity(2)) { 0 } else { scan.min(120) };
            assert!((rest - wanted).abs() <= 10, "P9: {rest} s after {scan} s");
        }
    }
}

/// Measured with 100 objects of 8 KB per second: all Merkle queues were empty in 14 of 90 observations.
#[test]
fn a_tables_turn_ends_where_there_is_something_to_hash_in_most_observations() {
    let mut w = world();
    w.request("one");
    w.calm().unwrap();
    for look in 1..=13 {
        assert_eq!(v(&w).current_node_id, Some(identity(0)), "look {look}");
        w.garage.nodes[0].unhashed = Set::from(look % 7 != 0);
        w.run(5, 5).unwrap();
    }
    assert_eq!(v(&w).current_node_id, Some(identity(1)), "P7: {}", message(&w));
}

#[test]
fn a_tables_turn_ends_with_a_second_clean_observation_half_a_minute_after_the_first() {
    let mut w = world();
    w.garage.slowness = 0;
    w.request("one");
    for (after, whose) in [(0, 0), (10, 0), (29, 0), (1, 1)] {
        w.garage.advance(after);
        w.calm().unwrap();
        assert_eq!(v(&w).current_node_id, Some(identity(whose)), "P7");
    }
}

#[test]
fn the_quiet_period_follows_the_rpc_timeout_with_a_margin() {
    let mut w = world();
    w.garage.rpc_timeout = 400;
    w.request("one");
    until(&mut w, Phase::Settling, 90);
    let settling = w.garage.now;
    until(&mut w, Phase::Verified, 60);
    assert!(w.garage.now - settling >= 2 * 400 + 60, "two RPC timeouts and a minute");
}

#[test]
fn a_site_that_is_written_to_all_the_time_is_verified() {
    for version in [GarageVersion::V250, GarageVersion::V200] {
        let mut w = World::new(Garage::new(7, version, 3, 0), SiteRole::Unset);
        w.garage.busy = true;
        w.request("one");
        until(&mut w, Phase::Settling, 60);
        let settling = w.garage.now;
        until(&mut w, Phase::Verified, 30);
        assert!(w.garage.now - settling >= 670, "P14");
        assert_eq!(w.launched, 6);
    }
}

#[test]
fn a_node_that_is_never_seen_without_checks_due_after_the_quiet_period_is_named_and_not_verified() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    for _ in 0..60 {
        w.garage.advance(60);
        w.garage.nodes[1].queue[15] = w.garage.now;
        w.calm().unwrap();
        assert_eq!(w.phase(), Phase::Settling);
    }
    assert_eq!(v(&w).evidence.as_ref().unwrap().resync_busy_node_ids, BTreeSet::from([identity(1)]));
    let named = format!("waits for the block resync of node {}", identity(1).short());
    assert!(message(&w).ends_with(&named), "{}", message(&w));
    assert_eq!(w.reason(), "Stalled");
    w.garage.nodes[1].queue[15] = i64::MAX;
    w.calm().unwrap();
    assert_eq!(w.phase(), Phase::Verified);
}

#[test]
fn a_clock_that_is_wrong_ends_no_quiet_period_and_begins_none() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    w.calm().unwrap();
    let launched = w.launched;
    // A leader whose machine's clock is ahead, then one whose clock is behind.
    for clock in [700, -700] {
        w.garage.advance(5);
        w.pass(PassFault { clock, ..PassFault::default() }).unwrap();
        assert_eq!((w.phase(), w.reason()), (Phase::Settling, "PreconditionsNotMet"));
        assert_eq!(v(&w).evidence.as_ref().unwrap().quiet_since, None, "P14");
    }
    // It begins again with a clock that is right, and ends no earlier.
    w.run(660, 60).unwrap();
    assert_eq!(w.phase(), Phase::Settling);
    w.run(120, 60).unwrap();
    assert_eq!((w.phase(), w.launched), (Phase::Verified, launched));
}

#[test]
fn a_node_that_was_idle_after_one_quiet_period_is_checked_again_after_the_next() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    // The reconcile at its end sees node 0 idle and node 1 busy.
    w.garage.advance(700);
    w.garage.nodes[1].queue[15] = w.garage.now;
    w.calm().unwrap();
    assert_eq!(v(&w).evidence.as_ref().unwrap().resync_busy_node_ids, BTreeSet::from([identity(1)]));
    // That one is over: a leader whose clock is wrong.
    w.pass(PassFault { clock: 700, ..PassFault::default() }).unwrap();
    w.garage.nodes[1].queue[15] = i64::MAX;
    for _ in 0..20 {
        w.garage.advance(60);
        w.garage.nodes[0].queue[15] = w.garage.now;
        w.calm().unwrap();
        assert_eq!(w.phase(), Phase::Settling);
    }
    w.garage.nodes[0].queue[15] = i64::MAX;
    w.calm().unwrap();
    assert_eq!(w.phase(), Phase::Verified);
}

#[test]
fn findings_that_a_scan_left_in_the_deferred_worker_are_waited_for_but_not_what_is_written() {
    let mut w = world();
    w.garage.busy = true;
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 60);
    let mut failing = w.clone();
    until(&mut w, Phase::Settling, 30);
    // A worker that fails hands nothing over, whatever its queue says.
    failing.garage.deferred_fails = true;
    failing.run(3600, 60).unwrap();
    assert_eq!((failing.phase(), failing.reason()), (Phase::ScanningBlocks, "Stalled"));
    assert!(message(&failing).contains("its findings to reach the resync queue"), "{}", message(&failing));
}

#[test]
fn a_rollout_a_restart_a_tag_only_change_an_outage_and_new_block_errors_start_nothing() {
    let mut w = world();
    w.site.on_topology_change = true;
    w.run(120, 60).unwrap();
    for x in 0..3 {
        w.garage.kill(x);
        w.run(90, 30).unwrap();
        w.garage.start(x, x == 1);
        w.run(90, 30).unwrap();
    }
    w.garage.change_layout(true);
    w.run(300, 60).unwrap();
    for x in 0..3 {
        w.garage.lose_blocks(x, 1);
    }
    w.garage.begin_blocks(0, false, 0);
    w.run(900, 60).unwrap();
    assert_eq!((w.phase(), v(&w).trigger, w.launched), (Phase::Idle, None, 0));
    assert_eq!(v(&w).layout_version, Some(LayoutVersion(2)), "P3: the version follows an equal hash");
}

#[test]
fn a_tag_only_change_keeps_a_finished_proof_valid() {
    let mut w = verified();
    w.garage.change_layout(true);
    w.run(600, 60).unwrap();
    assert_eq!((w.phase(), w.reason()), (Phase::Verified, "Verified"));
    assert!(message(&w).contains("layout version 2"));
}

#[test]
fn the_first_layout_is_no_proof_and_a_member_added_later_with_the_flag_on_is_node_changed() {
    let mut w = world();
    w.site.on_topology_change = true;
    for n in &mut w.garage.nodes {
        n.storage = false;
    }
    let view = {
        let mut g = w.garage.clone();
        for n in &mut g.nodes {
            n.storage = true;
        }
        let mut view = observe(&mut g, false, ReadFault::None);
        view.core.as_mut().unwrap().layout.roles.clear();
        view
    };
    let first = step(&w.site, &view, None, time(w.garage.now), &w.settings);
    let r = first.redundancy.unwrap();
    assert_eq!(r.verification.as_ref().unwrap().topology_hash, None, "P1: no baseline without storage roles");
    for n in &mut w.garage.nodes[..2] {
        n.storage = true;
    }
    let view = observe(&mut w.garage, false, ReadFault::None);
    let second = step(&w.site, &view, Some(&r), time(w.garage.now + 60), &w.settings);
    let r = second.redundancy.unwrap();
    assert_eq!(r.verification.as_ref().map(|v| (v.phase, v.trigger)), Some((Phase::Idle, None)));
    w.garage.nodes[2].storage = true;
    w.garage.layout.version = 2;
    let view = observe(&mut w.garage, false, ReadFault::None);
    let third = step(&w.site, &view, Some(&r), time(w.garage.now + 120), &w.settings);
    let v = third.redundancy.unwrap().verification.unwrap();
    assert_eq!((v.phase, v.trigger), (Phase::Pending, Some(Trigger::NodeChanged)));
}

#[test]
fn a_changed_capacity_with_the_flag_on_is_layout_changed_and_with_it_off_makes_a_proof_stale() {
    let mut w = verified();
    let mut off = w.clone();
    w.site.on_topology_change = true;
    w.garage.change_layout(false);
    w.run(1, 1).unwrap();
    assert_eq!(v(&w).trigger, Some(Trigger::LayoutChanged));
    off.garage.change_layout(false);
    off.run(1, 1).unwrap();
    assert_eq!((off.phase(), off.reason()), (Phase::Idle, "NotVerified"));
    assert!(message(&off).starts_with("the layout changed after the last proof"), "{}", message(&off));
    let kept = message(&off);
    off.run(600, 60).unwrap();
    assert_eq!(message(&off), kept, "the reason stays while it is idle");
    off.site.condition.as_mut().unwrap().message = "the proof of any wording".to_owned();
    off.run(600, 60).unwrap();
    assert_eq!(message(&off), "the proof of any wording", "the wording does not decide whether it stays");
    off.site.on_topology_change = true;
    off.run(600, 60).unwrap();
    assert_eq!(off.phase(), Phase::Idle, "P3: switching the flag on later starts nothing for an old change");
}

#[test]
fn with_the_flag_off_a_running_requested_proof_stops_when_the_layout_changes() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 30);
    let launched = w.launched;
    w.garage.change_layout(false);
    w.run(3600, 60).unwrap();
    assert_eq!((w.phase(), w.launched), (Phase::Idle, launched));
    assert_eq!(v(&w).evidence, None);
    assert!(v(&w).completed_node_ids.is_empty() && v(&w).verified_at.is_none());
    assert!(message(&w).starts_with("the layout changed"), "an hour later too: {}", message(&w));
}

/// The other operator hashes layouts differently. That must not count as a topology change, which could start repairs.
#[test]
fn a_site_that_another_operator_proved_is_a_baseline_and_starts_nothing() {
    let mut w = verified();
    w.site.on_topology_change = true;
    let launched = w.launched;
    let layout = observe(&mut w.garage, false, ReadFault::None).core.unwrap().layout;
    let theirs = crate::operations::proof::topology::of_the_full_operator(&layout);
    let verification = w.stored.as_mut().unwrap().verification.as_mut().unwrap();
    verification.topology_hash = Some(theirs.clone());
    verification.evidence = None;
    w.run(600, 60).unwrap();
    assert_eq!((w.phase(), w.reason(), w.launched), (Phase::Idle, "NotVerified", launched));
    assert!(message(&w).starts_with("another operator ran the last proof"), "{}", message(&w));
    assert_ne!(v(&w).topology_hash, Some(theirs));
}

/// A block scalar in Git ends with a line end, and another operator recorded the token without it.
#[test]
fn a_token_that_differs_in_the_white_space_around_it_asks_for_nothing_new() {
    let mut w = verified();
    let (launched, token) = (w.launched, v(&w).request_token.clone().unwrap());
    w.site.token = Some(format!("{token}\n"));
    w.run(600, 60).unwrap();
    assert_eq!((w.phase(), w.launched), (Phase::Verified, launched));
}

#[test]
fn a_due_proof_replaces_an_older_one_once_and_not_before_its_time() {
    let mut running = world();
    running.request("one");
    until(&mut running, Phase::ScanningBlocks, 60);
    for mut w in [world(), running, verified()] {
        let since = time(w.garage.now + 30);
        w.site.due = Some(Due { since, trigger: Trigger::Content });
        w.run(20, 5).unwrap();
        assert_ne!(v(&w).trigger, Some(Trigger::Content));
        w.run(20, 5).unwrap();
        let started = v(&w).started_at;
        assert!(v(&w).trigger == Some(Trigger::Content) && started >= Some(since));
        until(&mut w, Phase::Verified, 60);
        w.garage.change_layout(false);
        w.run(600, 60).unwrap();
        assert_eq!((w.phase(), v(&w).started_at), (Phase::Idle, started));
    }
}
