//! P23, in the model's seconds.

use super::*;
use crate::testing::sim::timed::Looks;

#[test]
#[ignore = "ci: the simulation is slow"]
fn a_proof_takes_its_floor_and_a_few_seconds_for_each_node() {
    for nodes in [3, 12, 30] {
        let [(steady, steady_passes), (due, passes)] = [Looks::Steady, Looks::WhenDue].map(|looks| {
            let mut w = World::new(Garage::new(7, GarageVersion::V250, nodes, 0), SiteRole::Unset);
            w.garage.slowness = 0;
            let spent = w.timed_proof(looks).unwrap();
            assert_eq!(w.phase(), Phase::Verified);
            (spent, w.passes)
        });
        let nodes = nodes as u64;
        assert_eq!([due.gaps, due.quiet].map(|time| time.as_secs()), [30 * nodes, 670], "no wait is cut");
        assert!(due.in_all().as_secs() <= 670 + (30 + 13) * nodes, "{due:?}");
        assert!(due.in_all() < steady.in_all() && passes <= steady_passes, "{passes} of {steady_passes}");
    }
}

#[test]
fn a_turn_that_waits_for_something_else_requests_no_early_reconciles() {
    for stage in [NodeStage::Tables, NodeStage::Blocks, NodeStage::Pause] {
        let mut w = world();
        w.request("one");
        let asked = |w: &mut World, seconds| {
            let previous = w.stored.clone();
            w.run(seconds, seconds).unwrap();
            let now = time(w.garage.now);
            crate::operations::proof::next_look(
                previous.as_ref(),
                w.stored.as_ref(),
                now,
                &w.settings.timings,
            )
        };
        let is_there = |w: &World| v(w).evidence.as_ref().and_then(|e| e.node_stage) == Some(stage);
        assert!((0..1000).any(|_| asked(&mut w, 5).is_some() && is_there(&w)), "{stage:?}");
        w.garage.layout.staged = true;
        assert_eq!(asked(&mut w, 120), None, "{stage:?}");
        assert!(is_there(&w), "{stage:?}");
    }
}
