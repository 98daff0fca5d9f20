//! `--content`.

use super::*;
use crate::replace_disk::next::Next;
use crate::replace_disk::text;

impl World {
    /// A replacement that began with `--content`.
    fn reading(name: &'static str) -> Self {
        let world = Self::new(name).verified(-5);
        let write = begin::content_write(&world.site(), &world.plan("--content").unwrap()).unwrap().unwrap();
        world.apply(&write)
    }

    /// The proof of content has completed, with a read error on this node.
    fn read(mut self, failed: Option<u8>) -> Self {
        let node = |n| json!({"nodeId": id(n), "endedAt": at(1), "failure": (failed == Some(n)).then_some("IO error")});
        self.status["contentProof"] = json!({"requestToken": self.annotations[key::VERIFY_CONTENT], "startedAt": at(0),
            "scrubbedAt": at(1), "completedAt": at(15), "nodes": [node(1), node(2), node(3)]});
        self.verified(15)
    }
}

#[test]
fn the_member_is_held_only_after_the_other_copies_were_read() {
    for name in [CLAIMS, POOL] {
        let world = World::reading(name);
        assert!(matches!(world.clone().verified(3).next(steps::NONE), Next::Wait(_)));
        assert!(
            matches!(world.clone().read(Some(1)).next(steps::NONE), Next::Attention(why) if why.contains("IO error"))
        );
        for failed in [None, Some(2)] {
            let next = world.clone().read(failed).next(steps::NONE);
            assert!(matches!(next, Next::Write(plan) if plan.key == key::OUT_OF_SERVICE), "{failed:?}");
        }
    }
}

#[test]
fn the_same_command_does_not_request_the_scrubs_again() {
    let world = World::reading(CLAIMS);
    for (world, step) in [
        (world.clone(), Step::Verify),
        (world.clone().read(None), Step::Verify),
        (world.read(None), Step::Refill),
    ] {
        assert_eq!(begin::content_write(&world.site(), &world.record().at(step, at(16))).unwrap(), None);
    }
}

#[test]
fn the_proof_is_offered_for_a_working_disk_and_refused_for_a_dead_one() {
    let offer = |world: &World| text::content(&world.site(), &world.plan("").unwrap(), false, at(0));
    assert!(offer(&World::new(CLAIMS)).contains("add --content"));
    let dead = World::new(CLAIMS).with_down(1);
    assert_eq!(offer(&dead), "");
    let refused = begin::content_write(&dead.site(), &dead.plan("--content").unwrap()).unwrap_err();
    assert!(refused.what.contains("keep the old disks"), "{}", refused.what);
}
