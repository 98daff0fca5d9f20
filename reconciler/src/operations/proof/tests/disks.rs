//! What the disk watchers find (P55, P56).

use holdfast_crds::reports::details::{DiskFault, FailedDisk};
use rstest::rstest;

use super::*;
use crate::observe::disks::Files;

/// A requested proof, half an hour after every node's files were found in a state.
fn with_files(files: &Files) -> World {
    let mut w = world();
    w.disks.files = (0..3).map(|x| (identity(x), files.clone())).collect();
    w.request("one");
    w.run(1800, 60).unwrap();
    w
}

#[rstest]
#[case(Files::Pending, "comparison of its block files")]
#[case(Files::Unchecked("no answer".to_owned()), "no answer")]
#[case(Files::Unknown(time(0)), "that no node knows")]
#[case(Files::Damaged(2), "--content")]
fn no_blocks_repair_is_launched_until_the_files_are_sound(#[case] files: Files, #[case] words: &str) {
    let mut w = with_files(&files);
    assert_eq!(launched_on(&w, RepairKind::Blocks), [0; 0]);
    assert!(message(&w).contains(words), "{}", message(&w));
    w.disks.files.values_mut().for_each(|it| *it = Files::Sound);
    until(&mut w, Phase::Verified, 60);
}

#[test]
fn unknown_files_are_given_up_only_with_the_code() {
    let mut w = with_files(&Files::Unknown(time(0)));
    let accepted = |w: &World| w.stored.as_ref().unwrap().loss_accepted_at.is_some();
    assert_eq!((w.reason(), accepted(&w)), (Reason::MetadataMayBeLost.as_str(), false));
    w.accept_loss();
    w.run(60, 60).unwrap();
    assert!(accepted(&w));
}

#[test]
fn a_failed_disk_ends_a_proof_and_lets_no_other_complete() {
    let mut w = verified();
    w.disks.failed.push(FailedDisk {
        member: "m".to_owned(),
        node_id: Some(identity(1)),
        node: "kn-1".to_owned(),
        pod_uid: "u".to_owned(),
        volume: "data".to_owned(),
        fault: DiskFault::ReadOnly,
    });
    w.run(60, 60).unwrap();
    assert_ne!(w.phase(), Phase::Verified);
    assert_eq!(v(&w).ended_by_restart, None);
    w.request("two");
    w.run(3600, 60).unwrap();
    assert!(w.phase() != Phase::Verified && message(&w).contains("is read-only"), "{}", message(&w));
    w.disks.failed.clear();
    until(&mut w, Phase::Verified, 60);
}

#[rstest]
fn only_a_restart_by_the_operator_is_no_outage(#[values(false, true)] is_planned: bool) {
    let mut w = verified();
    w.site.is_restarting = is_planned;
    w.garage.kill(1);
    w.garage.start(1, true);
    w.run(120, 60).unwrap();
    assert_eq!((w.phase(), v(&w).ended_by_restart), (Phase::Idle, is_planned.then_some(true)));
}

#[rstest]
#[case::only_here(false, [Some(false), Some(false)], false)]
#[case::on_a_quorum(false, [Some(false), Some(true)], true)]
#[case::unanswered(false, [Some(false), None], true)]
#[case::one_copy_is_enough(true, [Some(false), Some(false)], true)]
fn an_unknown_file_counts_if_its_write_may_have_been_acknowledged(
    #[case] one: bool,
    #[case] others: [Option<bool>; 2],
    #[case] counts: bool,
) {
    assert_eq!(crate::observe::disks::may_be_acknowledged(one, &others), counts);
}

#[test]
fn a_full_disk_of_an_old_garage_is_recorded_although_no_write_of_the_status_is_due() {
    let mut w = World::new(Garage::new(7, GarageVersion::V200, 3, 0), SiteRole::Unset);
    w.run(10, 5).unwrap();
    for is_full in [true, false] {
        w.garage.fill(1, true, is_full);
        w.run(10, 5).unwrap();
    }
    w.request("one");
    w.run(120, 60).unwrap();
    assert!(message(&w).contains("scrub that node"), "{}", message(&w));
}

#[test]
fn no_proof_ends_while_a_node_may_hide_checks_in_its_queue() {
    let mut w = world();
    w.disks.hidden_until.insert(identity(1), time(1_000_000));
    w.request("one");
    until(&mut w, Phase::Settling, 60);
    for _ in 0..20 {
        w.garage.write();
        w.run(60, 60).unwrap();
    }
    assert_eq!(w.phase(), Phase::Settling, "{}", message(&w));
    w.disks.hidden_until.clear();
    w.garage.write();
    w.run(60, 60).unwrap();
    assert_eq!(w.phase(), Phase::Verified, "{}", message(&w));
}
