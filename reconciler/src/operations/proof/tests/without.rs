//! A member is out of service, and the others are proven without it.

use super::*;

/// As the hold's record shows it once the process was seen to end.
fn take_out(w: &mut World, x: usize) {
    w.garage.kill(x);
    (w.site.serviced, w.site.is_out) = (Some(identity(x)), true);
}

/// Runs until the others are proven.
fn others_proven(w: &mut World, minutes: usize) {
    for _ in 0..minutes {
        w.run(60, 60).unwrap();
        assert_ne!(w.reason(), "Verified", "never while a member is missing");
        if v(w).others_verified_at.is_some() {
            return;
        }
    }
    panic!("not proven in {minutes} minutes: {:?}, {:?}", w.phase(), w.site.condition);
}

#[test]
fn the_others_are_proven_while_a_member_is_out_of_service_and_it_is_never_true() {
    for was_proven in [true, false] {
        let mut w = if was_proven { verified() } else { world() };
        w.garage.write();
        take_out(&mut w, 2);
        w.run(120, 60).unwrap();
        assert_eq!((w.phase(), w.reason()), (Phase::Idle, "NotVerified"), "nothing begins by itself");
        w.request("without");
        others_proven(&mut w, 120);
        assert_eq!((w.phase(), w.reason()), (Phase::Partial, "Partial"));
        assert!(message(&w).contains("the other 2 have all"), "{}", message(&w));
        assert_eq!(v(&w).without_node_id, Some(identity(2)));
        assert_eq!(v(&w).others_were_whole, was_proven.then_some(true));
        let launched = w.launched;
        w.run(7200, 60).unwrap();
        assert!(v(&w).others_verified_at.is_some(), "it stands");
        assert_eq!(w.launched, launched, "and rests");
    }
}

/// A damaged database reports empty tables, at once or only after its member was chosen for a hold.
#[test]
fn a_member_that_lost_its_metadata_does_not_make_the_others_unproven_for_its_own_hold() {
    for (emptied, held, others_were_whole) in
        [(&[2][..], 2, Some(true)), (&[2][..], 1, None), (&[1, 2][..], 2, None)]
    {
        for is_chosen_first in [false, true] {
            let mut w = verified();
            w.site.serviced = is_chosen_first.then(|| identity(held));
            for x in emptied {
                w.garage.nodes[*x].items = 0;
            }
            w.run(60, 60).unwrap();
            assert_eq!(w.reason(), "MetadataMayBeLost");
            take_out(&mut w, held);
            w.run(60, 60).unwrap();
            assert_eq!(v(&w).serviced_node_id, Some(identity(held)));
            assert_eq!(v(&w).others_were_whole, others_were_whole, "{emptied:?}, {held}, {is_chosen_first}");
        }
    }
}

#[test]
fn a_proof_of_all_members_counts_for_the_next_hold_of_the_same_member() {
    let mut w = world();
    take_out(&mut w, 2);
    w.run(60, 60).unwrap();
    assert_eq!(v(&w).others_were_whole, None);
    w.garage.start(2, true);
    (w.site.serviced, w.site.is_out) = (None, false);
    w.request("all");
    until(&mut w, Phase::Verified, 120);
    take_out(&mut w, 2);
    w.run(60, 60).unwrap();
    assert_eq!(v(&w).others_were_whole, Some(true));
}

#[test]
fn a_block_that_only_the_member_out_of_service_has_keeps_its_disk() {
    let mut w = verified();
    for x in 0..2 {
        w.garage.lose_blocks(x, 0b11);
    }
    take_out(&mut w, 2);
    w.request("without");
    w.run(3 * 3600, 60).unwrap();
    assert_eq!((v(&w).others_verified_at, w.reason()), (None, "BlockErrors"));
    assert!(message(&w).starts_with("2 blocks have resync errors on nodes "), "{}", message(&w));
}

#[test]
fn the_return_of_the_member_and_the_loss_of_another_end_what_was_proven_without_it() {
    let mut w = verified();
    take_out(&mut w, 2);
    w.request("without");
    others_proven(&mut w, 120);
    let proven = w.clone();

    w.garage.start(2, true);
    w.site.is_out = false;
    w.run(60, 60).unwrap();
    assert_eq!((w.phase(), w.reason(), v(&w).others_verified_at), (Phase::Idle, "NotVerified", None));
    assert!(message(&w).contains("was left out of the last proof"), "{}", message(&w));
    w.site.serviced = None;
    w.request("all");
    until(&mut w, Phase::Verified, 90);

    let mut w = proven;
    w.garage.kill(0);
    w.garage.advance(20);
    w.garage.start(0, false);
    w.run(60, 60).unwrap();
    assert_eq!(v(&w).others_verified_at, None, "it may have missed something");
    // A second member is maintained without a full proof in between, so the first member's disk may have changed.
    w.garage.start(2, true);
    (w.site.serviced, w.site.is_out) = (None, false);
    w.run(600, 60).unwrap();
    take_out(&mut w, 1);
    w.run(60, 60).unwrap();
    assert_eq!(v(&w).others_were_whole, None);
}

/// A running proof restarts without a member that goes out of service, and with all members when it returns.
#[test]
fn a_proof_that_runs_restarts_when_a_member_goes_out_or_comes_back() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 60);
    take_out(&mut w, 2);
    others_proven(&mut w, 120);
    let mut w = world();
    take_out(&mut w, 2);
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 60);
    w.garage.start(2, true);
    (w.site.serviced, w.site.is_out) = (None, false);
    until(&mut w, Phase::Verified, 120);
    assert_eq!(v(&w).without_node_id, None);
}

/// Garage compares tables by the write quorum, of which the member that is out is half: each comparison would end with errors.
#[test]
fn of_two_members_the_one_that_is_left_is_not_proven_and_nothing_is_launched() {
    let mut w = World::new(Garage::new(7, GarageVersion::V250, 2, 0), SiteRole::Unset);
    w.run(120, 60).unwrap();
    take_out(&mut w, 1);
    w.request("without");
    w.run(3600, 60).unwrap();
    assert_eq!((w.launched, v(&w).others_verified_at), (0, None));
    assert!(message(&w).contains("two copies of each object"), "{}", message(&w));
}
