//! Nodes that are down or do not answer.

use super::*;
use crate::observe::Silence;

#[test]
fn a_node_down_at_its_turn_is_deferred_the_others_go_on_and_it_is_finished_later() {
    let mut w = world();
    w.garage.kill(2);
    w.run(120, 60).unwrap();
    w.request("one");
    until(&mut w, Phase::Partial, 60);
    assert_eq!(deferred(&w, 2), Some(DeferReason::Down));
    assert_eq!(v(&w).completed_node_ids, BTreeSet::from([identity(0), identity(1)]), "P11");
    assert_eq!(w.reason(), "Partial", "P13");
    assert!(message(&w).starts_with("2 of 3 local storage nodes finished"), "{}", message(&w));
    assert!(message(&w).contains(&identity(2).short()));
    for _ in 0..3 {
        w.garage.write();
    }
    w.garage.start(2, false);
    until(&mut w, Phase::Verified, 90);
    assert_eq!(w.garage.missing(2), 0);
    // The peers whose tables turn missed it had another one before its blocks turn.
    let tables = launched_on(&w, RepairKind::Tables);
    assert_eq!(tables, [0, 1, 2, 0, 1]);
}

#[test]
fn a_node_down_through_a_peers_tables_stage_leads_to_a_recheck() {
    let mut w = world();
    w.request("one");
    w.calm().unwrap();
    assert_eq!(v(&w).current_node_id, Some(identity(0)));
    w.garage.kill(1);
    w.run(20, 20).unwrap();
    w.garage.write();
    w.garage.start(1, false);
    w.run(60, 60).unwrap();
    let e = v(&w).evidence.clone().unwrap();
    assert!(e.peer_down_seen == Some(true) || e.tables_recheck_node_ids.contains(&identity(0)), "{e:?}");
    until(&mut w, Phase::Verified, 90);
    assert_eq!(launched_on(&w, RepairKind::Tables).iter().filter(|x| **x == 0).count(), 2, "P12");
}

#[test]
fn a_tables_turn_that_missed_a_peer_is_no_progress() {
    let mut w = world();
    w.garage.kill(2);
    w.run(120, 60).unwrap();
    w.request("one");
    w.calm().unwrap();
    while !v(&w).evidence.as_ref().unwrap().tables_recheck_node_ids.contains(&identity(0)) {
        w.stored.as_mut().unwrap().last_progress_at = None;
        w.run(10, 10).unwrap();
    }
    assert_eq!(w.stored.as_ref().unwrap().last_progress_at, None, "P18");
}

#[test]
fn a_retried_node_waits_ten_minutes() {
    let mut w = world();
    w.garage.kill(0);
    w.run(120, 60).unwrap();
    w.request("one");
    w.run(60, 60).unwrap();
    assert_eq!(deferred(&w, 0), Some(DeferReason::Down));
    let since = w.garage.now;
    w.garage.start(0, false);
    while deferred(&w, 0).is_some() {
        w.run(60, 60).unwrap();
    }
    assert!(w.garage.now - since >= 540, "P11");
    until(&mut w, Phase::Verified, 90);
}

/// A pause, and a deferral, that would last for a day.
#[test]
fn waits_that_a_clock_far_ahead_has_written_end_with_one_that_is_right() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 60);
    while v(&w).evidence.as_ref().unwrap().node_stage != Some(NodeStage::Pause) {
        w.run(5, 5).unwrap();
    }
    let e = w.stored.as_mut().unwrap().verification.as_mut().unwrap().evidence.as_mut().unwrap();
    e.pause_until = e.pause_until.map(|t| t.plus_seconds(86_400));
    until(&mut w, Phase::Settling, 60);
    w.garage.kill(2);
    w.garage.advance(15);
    w.pass(PassFault { clock: 86_400, ..PassFault::default() }).unwrap();
    assert_eq!(deferred(&w, 2), Some(DeferReason::Down));
    w.garage.start(2, false);
    until(&mut w, Phase::Verified, 60);
}

#[test]
fn a_node_that_is_up_but_does_not_answer_is_deferred_by_name_and_the_others_go_on() {
    let mut w = world();
    w.request("one");
    for _ in 0..30 {
        w.garage.advance(60);
        w.pass(PassFault { read: ReadFault::Silent(2), ..PassFault::default() }).unwrap();
    }
    assert_eq!(deferred(&w, 2), Some(DeferReason::NotReporting));
    assert_eq!(v(&w).completed_node_ids, BTreeSet::from([identity(0), identity(1)]));
    assert!(message(&w).contains(&identity(2).short()), "{}", message(&w));
}

#[test]
fn a_starved_node_in_a_launched_scan_keeps_its_evidence_for_five_minutes() {
    let mut w = world();
    w.garage.slowness = 0;
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 30);
    while v(&w).evidence.as_ref().unwrap().stage_launched_at.is_none() {
        w.run(5, 5).unwrap();
    }
    let x = w.launches.last().unwrap().node;
    w.garage.nodes[x].repairs[0].ends_at = i64::MAX;
    w.garage.nodes[x].repairs[0].done = false;
    let launched = w.launched;
    for _ in 0..3 {
        w.garage.advance(60);
        w.pass(PassFault { read: ReadFault::Silent(x), ..PassFault::default() }).unwrap();
        assert!(v(&w).evidence.as_ref().unwrap().silent_since.is_some());
    }
    w.run(60, 60).unwrap();
    assert_eq!((w.launched, deferred(&w, x)), (launched, None), "one launch in all");
    for _ in 0..7 {
        w.garage.advance(60);
        w.pass(PassFault { read: ReadFault::Silent(x), ..PassFault::default() }).unwrap();
    }
    assert_eq!(deferred(&w, x), Some(DeferReason::NotReporting), "P11");
}

#[test]
fn a_verified_site_whose_node_is_up_but_does_not_answer_is_not_verified_any_more_after_five_minutes() {
    let mut w = verified();
    for minute in 0..10 {
        w.garage.advance(60);
        w.pass(PassFault { read: ReadFault::Silent(2), ..PassFault::default() }).unwrap();
        assert_eq!(w.phase(), if minute < 5 { Phase::Verified } else { Phase::Idle }, "P16: {minute}");
    }
    let why = format!("storage node {} did not answer after the last proof", identity(2).short());
    assert!(message(&w).starts_with(&why), "{}", message(&w));
}

#[test]
fn a_verified_site_stays_verified_while_each_silence_is_short() {
    let mut w = verified();
    for minute in 0..40 {
        w.garage.advance(60);
        let read = if minute % 5 == 4 { ReadFault::None } else { ReadFault::Silent(2) };
        w.pass(PassFault { read, ..PassFault::default() }).unwrap();
    }
    assert_eq!(w.phase(), Phase::Verified);
}

#[test]
fn a_late_answer_now_and_then_does_not_keep_the_quiet_period_from_its_end() {
    for late in [ReadFault::Silent(1), ReadFault::NoView(1)] {
        let mut w = world();
        w.request("one");
        until(&mut w, Phase::Settling, 60);
        let begin = w.garage.now;
        for pass in 1.. {
            w.garage.advance(30);
            let read = if pass % 8 == 0 { late } else { ReadFault::None };
            w.pass(PassFault { read, ..PassFault::default() }).unwrap();
            assert!(read == ReadFault::None || w.phase() == Phase::Settling, "it judges nothing");
            if w.phase() == Phase::Verified {
                break;
            }
            assert!(w.garage.now - begin < 1200, "P10: {:?}", w.site.condition);
        }
        assert!(w.garage.now - begin >= 670, "P14");
    }
}

#[test]
fn a_node_that_does_not_answer_for_longer_costs_the_quiet_period() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    for _ in 0..3 {
        w.garage.advance(30);
        w.pass(PassFault { read: ReadFault::Silent(1), ..PassFault::default() }).unwrap();
    }
    assert_eq!(v(&w).evidence.as_ref().unwrap().quiet_since, None);
}

#[test]
fn a_node_that_cannot_be_asked_whom_it_sees_is_named() {
    let mut w = world();
    w.request("one");
    for _ in 0..30 {
        w.garage.advance(60);
        w.pass(PassFault { read: ReadFault::NoView(2), ..PassFault::default() }).unwrap();
    }
    assert_eq!(w.phase(), Phase::Partial);
    let named = format!("node {} did not report which nodes it sees", identity(2).short());
    assert!(message(&w).contains(&named), "{}", message(&w));
}

#[test]
fn a_node_that_is_up_reports_only_with_both_its_workers_and_its_block_errors() {
    let mut w = world();
    let whole = observe(&mut w.garage, false, ReadFault::None);
    let reports = |view: &GarageView| {
        let facts = Facts::read(&w.site, view, time(w.garage.now), &w.settings).unwrap();
        assert!(facts.up(identity(1)));
        facts.reporting(identity(1))
    };
    assert!(reports(&whole));
    let mut without = whole.clone();
    without.workers.insert(identity(1), Err(Silence::TimedOut));
    assert!(!reports(&without), "O4");
    let mut without = whole.clone();
    without.block_errors.remove(&identity(1));
    assert!(!reports(&without), "O4");
}

/// What is seen up before that may be the dead connection of the process before.
#[test]
fn a_node_counts_as_up_ten_seconds_after_its_start() {
    let mut w = world();
    let view = observe(&mut w.garage, false, ReadFault::None);
    let start = time(w.garage.now);
    w.site.pods.get_mut(&identity(1)).unwrap().started_at = Some(start);
    let up = |after| {
        let facts = Facts::read(&w.site, &view, start.plus_seconds(after), &w.settings).unwrap();
        facts.up(identity(1))
    };
    assert_eq!([0, 9, 10].map(up), [false, false, true], "O7");
}
