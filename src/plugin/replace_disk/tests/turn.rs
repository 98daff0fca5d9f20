//! The beginning of a member's turn in a rolling rebuild.

use holdfast_crds::rebuild::Turn;

use super::super::turn::{self, Options};
use super::*;

fn begin(world: &World, identity: u8, minute: i64) -> Result<World, Failure> {
    let turn =
        Turn { member: world.name.to_owned(), node_id: id(identity).parse().unwrap(), replaces_data: false };
    Ok(world.clone().apply(&turn::begin(&world.site(), &turn, &Options::default(), at(minute))?))
}

#[test]
fn a_turn_begins_with_a_proof_unless_a_recent_one_is_valid() {
    for name in [CLAIMS, POOL] {
        let first = |world: &World, minute| begin(world, 2, minute).unwrap().record().step;
        let verified = World::new(name).verified(20);
        assert_eq!([first(&World::new(name), 30), first(&verified, 30)], [Step::Verify, Step::Hold]);
        assert_eq!(first(&verified, 81), Step::Verify);
        assert_eq!(
            first(&verified.with_condition("FullyReplicated", "False", "NotVerified"), 30),
            Step::Verify
        );
    }
}

#[test]
fn a_turn_is_found_again_and_an_ordinary_replacement_is_never_taken_for_one() {
    let world = begin(&World::new(POOL), 2, 0).unwrap();
    assert_eq!(turn::begun(&world.site()).unwrap().unwrap().member(), POOL);
    let other = World::new(CLAIMS).replacing("", Step::Verify);
    assert_eq!(turn::begun(&other.site()).unwrap(), None);
    assert!(begin(&other, 2, 0).err().unwrap().what.contains("is not finished"));
}

#[test]
fn only_a_turn_that_has_not_stopped_its_member_is_left_when_the_request_is_gone() {
    let resumed = |world: &World| crate::rebuild::next::next(&begin(world, 2, 30).unwrap().site(), None);
    assert!(resumed(&World::new(CLAIMS)).unwrap_err().what.contains("--cancel"));
    assert!(resumed(&World::new(CLAIMS).verified(20)).is_ok());
}

#[test]
fn no_turn_begins_for_a_member_that_is_down_held_or_already_replaced() {
    let world = World::new(CLAIMS);
    assert!(begin(&world.clone().with_down(1), 2, 0).is_err());
    assert!(begin(&world.clone().held("SafeToService"), 2, 0).is_err());
    assert!(begin(&world, 9, 0).is_err());
}
