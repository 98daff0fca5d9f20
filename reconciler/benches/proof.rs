//! The CPU time of one proof decision at three site sizes, and a breakdown of the duration of a whole proof (`make
//! bench`).
//!
//! The site is the Garage model in the middle of its blocks stage. A step is the decision that one reconciliation makes
//! from one observation.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "../../crds/benches/common/clock.rs"]
mod clock;
mod scanning;

use criterion::{BenchmarkId, SamplingMode, Throughput};
use holdfast_crds::reports::status::Phase;
use holdfast_reconciler::operations::proof::{SiteRole, Spent};
use holdfast_reconciler::testing::sim::timed::Looks;
use holdfast_reconciler::testing::sim::{Garage, GarageVersion, World};

/// Of sites whose repairs take a second, so that all else is the proof's own waiting.
fn whole_proofs() {
    println!("seconds of a simulated proof\nnodes {}  at a fixed pace", Spent::HEADING);
    for nodes in [3, 12, 30] {
        let [due, steady] = [Looks::WhenDue, Looks::Steady].map(|looks| {
            let mut world = World::new(Garage::new(7, GarageVersion::V250, nodes, 0), SiteRole::Unset);
            world.garage.slowness = 0;
            let spent = world.timed_proof(looks).unwrap();
            assert_eq!(world.phase(), Phase::Verified);
            spent
        });
        println!("{nodes:>5} {due} {:>16}", steady.in_all().as_secs());
    }
}

fn main() {
    whole_proofs();
    let mut criterion = clock::criterion();
    let mut group = criterion.benchmark_group("a step of the proof");
    group.sampling_mode(SamplingMode::Flat);
    // The short run of the soak is not optimized, and would take minutes to set up the largest site.
    let is_short = std::env::args().any(|argument| argument == "--test");
    let sizes: &[usize] = if is_short { &[3, 32] } else { &[3, 32, 256] };
    for &nodes in sizes {
        let site = scanning::Site::of(nodes);
        let status = serde_json::to_vec(&site.step().redundancy).unwrap();
        println!("{nodes} nodes: {} bytes of status", status.len());
        group.throughput(Throughput::Elements(nodes as u64));
        group.bench_function(BenchmarkId::from_parameter(nodes), |bencher| bencher.iter(|| site.step()));
    }
    group.finish();
    criterion.final_summary();
}
