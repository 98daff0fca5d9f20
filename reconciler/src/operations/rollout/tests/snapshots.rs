//! Snapshots before another Garage version.

use holdfast_crds::reports::conditions::RolloutReason as Reason;
use rstest::rstest;

use super::{Phase, Site, at, ends, member};
use crate::garage::{Error, Silence, Snapshot};
use crate::operations::rollout::{Copied, Pending, RolloutDecision, Space};

const IMAGE: &str = "dxflrs/garage:v2.6.0";
const HOUR: i64 = 3600;

impl Site {
    /// Every member has yet to start [`IMAGE`].
    pub(super) fn all_pending(&mut self) {
        let pending = |index: u8| Pending {
            pair: member(index).pair,
            node: member(index).node.unwrap(),
            image: IMAGE.to_owned(),
            run: Some(format!("old-{index}")),
            cannot_start: false,
            is_suspect: false,
            is_waived: false,
            space: Space::Enough,
        };
        self.pools.upgrade.pending = (1..=3).map(pending).collect();
    }

    /// The spec names [`IMAGE`], and the pools withhold it.
    fn upgraded() -> Self {
        let mut site = Self::new();
        site.generation += 1;
        site.all_pending();
        site.pools.upgrade.withheld = Some(IMAGE.to_owned());
        site
    }

    fn pending(&mut self, index: usize) -> &mut Pending {
        &mut self.pools.upgrade.pending[index]
    }

    fn is_prepared(&self) -> bool {
        self.record.as_ref().unwrap().prepared_image.as_deref() == Some(IMAGE)
    }

    /// One reconcile, in which Garage takes a requested snapshot at once.
    fn answered(&mut self) -> RolloutDecision {
        let step = self.reconcile();
        if let Some((run, _)) = &step.copy {
            self.copies.insert(run.clone(), Copied::Made { at: at(self.now) });
        }
        step
    }

    /// Takes all snapshots, and the image enters the template.
    fn prepare(&mut self) {
        for _ in 0..4 {
            assert!(!self.is_prepared());
            assert_eq!(self.answered().delete, None);
        }
        assert!(self.is_prepared());
        self.pools.upgrade.withheld = None;
        self.members()
            .iter_mut()
            .for_each(|member| (member.is_current, member.changes_version) = (false, true));
    }
}

#[test]
fn an_image_is_prepared_when_every_member_has_a_snapshot_and_is_then_rolled_out() {
    let mut site = Site::upgraded();
    site.prepare();
    // The operator restarts.
    site.copies.clear();
    let step = site.reconcile();
    assert_eq!((step.copy, step.record.snapshots.len(), step.record.prepared_image), (None, 3, None));
    assert_eq!(site.next(), "pod-1");
    site.pools.upgrade.pending.clear();
    assert_eq!(site.reconcile().record.snapshots, []);
}

#[rstest]
#[case::down_or_held(|it: &mut Pending| it.run = None, "down, held or suspended")]
#[case::lost_metadata(|it: &mut Pending| it.is_suspect = true, "its metadata may be lost")]
#[case::no_space(|it: &mut Pending| it.space = Space::Missing(1_234_000_000), "1300 MB of free space are missing")]
#[case::much_space(|it: &mut Pending| it.space = Space::Missing(40_000_000_001), "41 GB of free space")]
#[case::unknown_space(|it: &mut Pending| it.space = Space::Unknown, "does not report the free space")]
#[case::in_the_container(|it: &mut Pending| it.space = Space::Unusable("/tmp".into()), "metadataSnapshotsDir \"/tmp\"")]
fn a_member_that_cannot_take_a_snapshot_keeps_the_image_out_and_is_named(
    #[case] block: fn(&mut Pending),
    #[case] words: &str,
    #[values(false, true)] on_delete: bool,
) {
    let mut site = Site::upgraded();
    site.pools.by_hand = on_delete;
    block(site.pending(2));
    for _ in 0..20 {
        let step = site.reconcile();
        assert_eq!((step.condition.reason, step.copy, site.is_prepared()), (Reason::Waiting, None, false));
        for words in ["fast/kn-3", words, "upgrade-without-snapshot"] {
            assert!(step.condition.message.contains(words), "{words}: {}", step.condition.message);
        }
    }
    site.all_pending();
    site.prepare();
    assert_eq!(
        site.reconcile().condition.reason,
        if on_delete { Reason::OnDelete } else { Reason::RollingOut }
    );
}

#[test]
fn a_member_that_cannot_start_does_not_keep_out_the_image_that_may_fix_it() {
    let mut site = Site::upgraded();
    ends(&mut site.members()[0]);
    (site.pending(0).run, site.pending(0).cannot_start) = (None, true);
    for _ in 0..3 {
        site.answered();
    }
    assert!(site.is_prepared());
}

#[test]
fn the_rest_of_a_change_waits_for_the_snapshots_unless_they_are_blocked() {
    let mut site = Site::upgraded();
    site.change();
    site.copies.insert("old-1".to_owned(), Copied::Making);
    for _ in 0..50 {
        assert_eq!((site.reconcile().copy, site.phase()), (None, None));
    }
    site.copies.clear();
    site.pending(0).space = Space::Unusable("/tmp".to_owned());
    // The template has a version that the spec no longer asks for.
    site.members()[2].changes_version = true;
    assert_eq!((site.reconcile().condition.reason, site.phase()), (Reason::Waiting, None));
    site.members()[2].changes_version = false;
    assert_eq!(site.next(), "pod-1");
}

#[test]
fn snapshots_are_repeated_while_members_wait_for_the_new_version() {
    let mut site = Site::upgraded();
    site.pools.by_hand = true;
    site.prepare();
    site.now += 11 * HOUR;
    assert_eq!(site.reconcile().copy, None);
    site.now += HOUR;
    let asked: Vec<String> = (0..10).filter_map(|_| Some(site.answered().copy?.0)).collect();
    assert_eq!(asked, ["old-1", "old-2", "old-3"]);
}

#[test]
fn a_snapshot_that_expired_while_another_member_was_held_is_taken_again() {
    let mut site = Site::upgraded();
    site.answered();
    site.pending(2).run = None;
    site.reconcile();
    site.now += 25 * HOUR;
    site.reconcile();
    site.all_pending();
    site.prepare();
}

#[rstest]
#[case::an_earlier_one_counts(2, false, true)]
#[case::an_expired_one_does_not(25, false, false)]
#[case::unless_it_is_waived(25, true, true)]
fn a_member_without_space_for_another_snapshot_is_restarted_only_with_a_usable_one(
    #[case] hours: i64,
    #[case] is_waived: bool,
    #[case] continues: bool,
) {
    let mut site = Site::upgraded();
    site.prepare();
    site.now += hours * HOUR;
    (site.pending(0).space, site.pending(0).is_waived) = (Space::Missing(1), is_waived);
    site.reconcile();
    assert_eq!(site.phase(), continues.then_some(Phase::Leaving));
}

#[test]
fn a_waiver_ends_the_wait_for_a_snapshot_that_never_finishes() {
    let mut site = Site::upgraded();
    site.prepare();
    site.now += 2 * HOUR;
    site.copies.insert("old-1".to_owned(), Copied::Busy { at: at(site.now) });
    assert_eq!((site.reconcile().delete, site.phase()), (None, None));
    site.pending(0).is_waived = true;
    assert_eq!(site.next(), "pod-1");
}

/// A Garage whose snapshots take this long.
#[rstest]
#[case::just_over_the_default(60, 61)]
#[case::a_few_minutes(60, 290)]
#[case::just_over_that_of_a_federation(300, 301)]
#[case::much_longer(300, 4000)]
fn a_snapshot_that_outlasts_the_rpc_timeout_counts_only_when_it_has_ended(
    #[case] timeout: i64,
    #[case] takes: i64,
) {
    let mut site = Site::upgraded();
    site.pools.upgrade.pending.truncate(1);
    let (mut locked_until, mut started) = (0, 0);
    while !site.is_prepared() {
        assert!(site.now < 4 * takes + HOUR, "the upgrade never begins");
        let Some((run, _)) = site.reconcile().copy else { continue };
        let asked = site.now;
        let answer = if asked < locked_until {
            Snapshot::Locked
        } else {
            (locked_until, started) = (asked + takes, started + 1);
            site.now += timeout;
            Snapshot::Continues
        };
        let state = Copied::after(site.copies.get(&run), at(asked), Ok(answer), at(site.now));
        site.copies.insert(run, state);
    }
    assert!(site.now >= locked_until, "prepared while Garage is still writing");
    assert_eq!(started, 2);
    assert!(!site.record.unwrap().snapshots[0].confirmed);
}

#[test]
fn a_timeout_alone_is_never_a_snapshot() {
    let after = |before: Option<&Copied>, answer| Copied::after(before, at(400), answer, at(700));
    let slow = Copied::Slow { since: at(0), at: at(340) };
    // Somebody else's snapshot ended, or one of unknown age.
    for before in [None, Some(&Copied::Busy { at: at(340) }), Some(&Copied::Ended { until: at(0) })] {
        assert_eq!(after(before, Ok(Snapshot::Continues)), Copied::Slow { since: at(400), at: at(700) });
    }
    // The second snapshot fails, or the process does not answer at all.
    for error in [Error::Node(Silence::Failed), Error::Timeout] {
        assert!(matches!(after(Some(&slow), Err(error)), Copied::Failed { .. }));
    }
    // Garage restarted, which released the lock.
    let mut site = Site::upgraded();
    site.pools.upgrade.pending.truncate(1);
    site.copies.insert("old-1".to_owned(), Copied::Ended { until: at(site.now) });
    site.pending(0).run = Some("restarted".to_owned());
    assert!(site.reconcile().copy.is_some() && !site.is_prepared());
}
