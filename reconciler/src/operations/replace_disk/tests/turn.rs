//! The beginning of a member's turn in a rolling rebuild.

use holdfast_crds::operations::rebuild::Turn;

use super::*;
use crate::operations::replace_disk::next::Next;
use crate::operations::replace_disk::turn::{self, Due};

/// A site whose rebuild `one` offers the turn of its second member.
fn offered(mut world: World) -> World {
    world.annotations[key::REBUILD] = json!("one");
    world.status["runningConfig"] =
        json!({"databaseEngine": "lmdb", "replicationFactor": 3, "consistencyModes": ["consistent"]});
    let next = json!({"member": world.name, "nodeId": id(2), "replacesData": false});
    world.status["memberRebuild"] =
        json!({"requestToken": "one", "engine": "lmdb", "generation": 1, "target": "lmdb", "next": next});
    world
}

fn begin(world: &World, identity: u8, minute: i64) -> Result<World, Error> {
    let (world, node_id) = (offered(world.clone()), id(identity).parse().unwrap());
    let record = turn::plan(
        &world.site(),
        &Turn { member: world.name.to_owned(), node_id, replaces_data: false, keeps_metadata: false },
        at(minute),
    )?;
    Ok(world.clone().apply(&begin::first_write(&world.site(), &record, false, at(minute))?))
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
fn a_turn_replaces_both_directories_if_they_are_on_one_claim() {
    for (data, new) in [("other", "metadata"), ("one", "all")] {
        let mut world = World::new(CLAIMS);
        world.members[1]["spec"]["storage"] = json!({
            "metadata": {"existingClaim": "one", "subPath": "meta"}, "data": {"existingClaim": data, "subPath": "data"},
        });
        assert_eq!(begin(&world, 2, 0).unwrap().record().new.to_string(), new);
    }
}

#[test]
fn no_turn_begins_for_a_member_that_is_down_held_or_already_replaced() {
    let world = World::new(CLAIMS);
    assert!(begin(&world.clone().with_down(1), 2, 0).is_err());
    assert!(begin(&world.clone().held("SafeToService"), 2, 0).is_err());
    assert!(begin(&world, 9, 0).is_err());
}

#[test]
fn no_turn_is_due_while_the_rebuild_is_paused_interrupted_or_of_an_earlier_release() {
    let is_due = |world: &World| matches!(turn::due(&world.site()), Some(Due::Turn(_)));
    let world = offered(World::new(CLAIMS));
    assert!(is_due(&world));
    let (mut paused, mut earlier) = (world.clone(), world.clone());
    paused.annotations[key::REBUILD_PAUSED] = json!("true");
    earlier.status["memberRebuild"]["target"] = Value::Null;
    let cancelled = begin(&world, 2, 0).unwrap().with_record(|it| it.unwrap().at(Step::Cancelled, at(1)));
    assert!(![paused, earlier, cancelled].iter().any(is_due));
}

#[test]
fn only_a_turn_that_has_not_stopped_its_member_ends_with_its_request() {
    let withdrawn = |world: &World| {
        let mut world = begin(world, 2, 30).unwrap();
        world.annotations.as_object_mut().unwrap().remove(key::REBUILD);
        world.settled().record().step
    };
    assert_eq!(withdrawn(&World::new(CLAIMS)), Step::Cancel);
    assert_eq!(withdrawn(&World::new(CLAIMS).verified(20)), Step::Hold);
}

#[test]
fn a_turn_accepts_no_confirmation_in_place_of_its_proof() {
    let broken = begin(&World::new(CLAIMS), 2, 0).unwrap().with_down(1);
    let next = broken.next(Consent { unverified: true, ..Consent::default() });
    assert!(matches!(next, Next::Attention(why) if why.contains("continues only with a proof")));
}

#[test]
fn a_rebuild_stays_interrupted_when_another_disk_is_replaced_after_a_cancelled_turn() {
    let world = offered(begin(&World::new(CLAIMS), 2, 0).unwrap())
        .with_record(|it| it.unwrap().at(Step::Cancelled, at(1)));
    let write = begin::first_write(&world.site(), &world.plan("").unwrap(), false, at(2)).unwrap();
    let later = world.apply(&write).with_record(|it| it.unwrap().at(Step::Done, at(3)));
    assert_eq!(turn::due(&later.site()), None);
}
