//! A site in the middle of its blocks stage: the executable model of Garage, and one observation of it.

use std::hint::black_box;

use holdfast_crds::reports::status::Phase;
use holdfast_reconciler::observe::GarageView;
use holdfast_reconciler::operations::proof::{self, ProofDecision, SiteRole};
use holdfast_reconciler::testing::sim::observe::{ReadFault, observe};
use holdfast_reconciler::testing::sim::world::time;
use holdfast_reconciler::testing::sim::{Garage, GarageVersion, World};

pub(crate) struct Site {
    world: World,
    seen: GarageView,
}

impl Site {
    pub(crate) fn of(nodes: usize) -> Self {
        let mut world = World::new(Garage::new(7, GarageVersion::V250, nodes, 0), SiteRole::Unset);
        world.request("one");
        for _ in 0..100_000 {
            if world.phase() == Phase::ScanningBlocks {
                break;
            }
            world.garage.advance(30);
            world.calm().unwrap();
        }
        assert_eq!(world.phase(), Phase::ScanningBlocks);
        let seen = observe(&mut world.garage, true, ReadFault::None);
        Self { world, seen }
    }

    /// What a reconcile decides from it.
    pub(crate) fn step(&self) -> ProofDecision {
        let World { site, stored, settings, garage, .. } = &self.world;
        proof::step(black_box(site), black_box(&self.seen), stored.as_ref(), time(garage.now + 30), settings)
    }
}
