//! Old scans do not count.

use super::*;

const WEEKS: i64 = 21 * 86_400;

#[test]
fn a_proof_that_was_interrupted_for_weeks_scans_again() {
    for phase in [Phase::ScanningBlocks, Phase::Settling] {
        let mut w = world();
        w.request("one");
        until(&mut w, phase, 60);
        while v(&w).completed_node_ids.is_empty() {
            w.run(10, 10).unwrap();
        }
        w.garage.advance(WEEKS);
        w.garage.lose_blocks(0, 0b1);
        let back = time(w.garage.now);
        until(&mut w, Phase::Verified, 90);
        assert_eq!(w.garage.nodes[0].blocks, 0b111, "{phase:?}");
        let oldest = v(&w).oldest_scan_at.unwrap();
        assert!(
            oldest > back && message(&w).ends_with(&format!("the oldest block scan dates from {oldest}"))
        );
    }
}

#[test]
fn an_interruption_of_some_hours_costs_no_scan() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    let launched = w.launched;
    w.garage.advance(EXPIRES_AFTER - 3600);
    until(&mut w, Phase::Verified, 10);
    assert_eq!(w.launched, launched);
}

#[test]
fn a_proof_whose_scans_take_days_finishes() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 60);
    let started = v(&w).started_at;
    w.garage.slowness = 1;
    // Each scan takes three days, and Garage shows it moving.
    for hour in 0..300 {
        w.garage.advance(3600);
        for repair in w.garage.nodes.iter_mut().flat_map(|node| &mut node.repairs) {
            repair.percent += 1;
        }
        w.calm().unwrap();
        for repair in w.garage.nodes.iter_mut().flat_map(|node| &mut node.repairs).filter(|r| r.percent == 0)
        {
            repair.ends_at = w.garage.now + 3 * 86_400;
        }
        if w.phase() == Phase::Verified {
            assert!(hour > 9 * 24 && v(&w).started_at == started);
            return;
        }
    }
    panic!("not finished: {}", message(&w));
}

#[test]
fn a_proof_that_waits_for_weeks_launches_nothing_meanwhile_and_then_scans_again() {
    type Change = fn(&mut World);
    let waits: [(Change, Change); 2] = [
        (|w| w.garage.kill(2), |w| w.garage.start(2, true)),
        (|w| w.garage.layout.staged = true, |w| w.garage.layout.staged = false),
    ];
    for (begin, end) in waits {
        let mut w = world();
        w.request("one");
        until(&mut w, Phase::Settling, 60);
        begin(&mut w);
        w.run(3600, 60).unwrap();
        let launched = w.launched;
        w.run(WEEKS, 3600).unwrap();
        assert_eq!(w.launched, launched);
        w.garage.lose_blocks(0, 0b1);
        end(&mut w);
        until(&mut w, Phase::Verified, 90);
        assert_eq!(w.garage.nodes[0].blocks, 0b111);
    }
}

#[test]
fn a_completed_proof_does_not_expire_and_keeps_the_time_of_its_oldest_scan() {
    let mut w = verified();
    let (reported, launched) = (message(&w), w.launched);
    w.garage.advance(WEEKS);
    w.run(600, 60).unwrap();
    assert_eq!((message(&w), w.launched), (reported, launched));
}
