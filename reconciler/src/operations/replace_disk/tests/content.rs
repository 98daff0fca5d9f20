//! `content`.

use super::*;
use crate::operations::replace_disk::next::Next;

impl World {
    /// A replacement that began with `content`.
    fn reading(name: &'static str) -> Self {
        let world = Self::new(name).verified(-5);
        let write = begin::with_content(&world.site(), &world.plan("content").unwrap()).unwrap().unwrap();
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
        assert_eq!(begin::with_content(&world.site(), &world.record().at(step, at(16))).unwrap(), None);
    }
}

#[test]
fn the_proof_is_refused_for_a_dead_disk() {
    let dead = World::new(CLAIMS).with_down(1);
    let refused = begin::first_write(&dead.site(), &dead.plan("content").unwrap(), true, at(0)).unwrap_err();
    assert!(refused.what.contains("keep the old disks"), "{}", refused.what);
}

#[test]
fn scrubs_from_before_the_replacement_do_not_answer_its_request() {
    for completed_at in [Some(at(-90)), None] {
        let mut world = World::new(CLAIMS);
        world.annotations[key::VERIFY_CONTENT] = json!("old");
        world.status["contentProof"] = json!({"requestToken": "old", "startedAt": at(-200), "scrubbedAt": at(-100), "completedAt": completed_at});
        let record = world.plan("").unwrap();
        assert!(begin::with_content(&world.site(), &record).unwrap().is_some());
        assert!(begin::with_content(&world.site(), &record.at(Step::NewDisks, at(9))).is_err());
    }
}

#[test]
fn the_operator_sees_a_replacement_until_its_last_proof() {
    let is_seen = |step| World::new(CLAIMS).replacing("", step).site().cluster.is_replacing_disk();
    assert!([Step::Verify, Step::NewDisks, Step::Replace, Step::Cancel].into_iter().all(is_seen));
    assert!(
        !is_seen(Step::Refill)
            && !is_seen(Step::Done)
            && !World::new(CLAIMS).site().cluster.is_replacing_disk()
    );
    let mut restored = World::new(CLAIMS).replacing("", Step::Hold).site().cluster;
    restored.metadata.uid = Some("another".to_owned());
    assert!(!restored.is_replacing_disk());
}
