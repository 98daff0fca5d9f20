#![allow(clippy::unwrap_used)]
use super::*;
use crate::testing::sim::pools::{World, id};

fn at(minute: i64) -> Time {
    Time::new("2026-01-02T03:00:00Z".parse().unwrap()).plus_seconds(60 * minute)
}

/// Three members with the old engine. Each reconcile starts from the record alone, as after a restart of the operator.
struct Site {
    facts: Facts<'static>,
    record: Option<MemberRebuild>,
}

impl Site {
    fn new() -> Self {
        let member = |n: u8| Member {
            name: format!("m{n}"),
            id: Some(id(n)),
            has_engine: Some(false),
            disks: OutdatedDisks::None,
            is_behind: false,
            growth: Growth::default(),
            is_full: false,
        };
        let facts = Facts {
            now: at(0),
            generation: 2,
            engine: "sqlite",
            target: "sqlite".to_owned(),
            is_resumed: false,
            is_interrupted: false,
            is_mixed: true,
            copies: false,
            request: Request::Open("one"),
            is_paused: false,
            members: (0..3).map(member).collect(),
            with_role: (0..3).map(id).collect(),
            current: None,
            proof: Proof::None,
            possible: Ok(()),
            idle: Ok(()),
            stalls_after: 3600,
        };
        Self { facts, record: None }
    }

    fn as_specified() -> Self {
        let mut site = Self::new();
        site.facts.is_mixed = false;
        for member in &mut site.facts.members {
            member.has_engine = Some(true);
        }
        site
    }

    fn reconcile(&mut self) -> Option<Condition> {
        let decision = step(&self.facts, self.record.as_ref());
        self.record = decision.record;
        decision.condition
    }

    fn reason(&mut self) -> Reason {
        self.reconcile().unwrap().reason
    }

    fn remaining(&mut self) -> String {
        self.reconcile();
        self.record.as_ref().unwrap().remaining.join(" ")
    }

    fn next(&self) -> Option<(&str, bool)> {
        self.record.as_ref()?.next.as_ref().map(|turn| (turn.member.as_str(), turn.replaces_data))
    }

    fn begin_turn(&mut self, n: u8) {
        self.facts.current = Some(Current {
            member: format!("m{n}"),
            is_before_hold: true,
            progress_at: Some(self.facts.now),
        });
    }

    fn rebuild(&mut self, n: u8) {
        let (facts, index) = (&mut self.facts, usize::from(n));
        facts.members[index] = Member {
            name: format!("m{n}"),
            id: Some(id(n + 10)),
            has_engine: Some(true),
            disks: OutdatedDisks::None,
            is_behind: false,
            growth: Growth::default(),
            is_full: false,
        };
        facts.with_role[index] = id(n + 10);
        facts.is_mixed = facts.members.iter().any(|member| member.has_engine == Some(false));
    }
}

#[test]
fn the_members_take_turns_and_only_a_valid_proof_completes_the_rebuild() {
    let mut site = Site::new();
    for n in 0..3 {
        assert_eq!(
            (site.reason(), site.next()),
            (Reason::Rebuilding, Some((format!("m{n}").as_str(), false)))
        );
        site.begin_turn(n);
        site.rebuild(n);
        site.facts.proof = Proof::Valid;
        assert_eq!((site.reason(), site.next()), (Reason::Rebuilding, None));
        (site.facts.current, site.facts.proof) = (None, Proof::None);
    }
    assert!(site.reconcile().unwrap().message.contains("the last proof"));
    site.facts.proof = Proof::Running(Some(at(0)));
    assert_eq!(site.reason(), Reason::Rebuilding);
    site.facts.proof = Proof::Valid;
    assert_eq!(site.reason(), Reason::Completed);

    (site.facts.request, site.facts.proof) = (Request::Spent("one"), Proof::None);
    assert_eq!((site.reason(), site.next()), (Reason::Completed, None));
    site.facts.request = Request::Spent("older");
    assert_eq!((site.reason(), site.next()), (Reason::Spent, None));
    site.facts.request = Request::None;
    assert_eq!(site.reconcile(), None);
}

#[test]
fn a_request_takes_the_members_that_differ_or_all_if_none_does() {
    let mut site = Site::as_specified();
    site.facts.proof = Proof::Valid;
    assert_eq!(site.remaining(), "m0 m1 m2");
    site.rebuild(0);
    assert_eq!(site.remaining(), "m1 m2");

    let mut site = Site::as_specified();
    site.facts.members[1].disks = OutdatedDisks::Data;
    site.facts.members[2].disks = OutdatedDisks::Metadata;
    assert_eq!((site.remaining().as_str(), site.next()), ("m1 m2", Some(("m1", true))));
    site.rebuild(1);
    assert_eq!((site.remaining().as_str(), site.next()), ("m2", Some(("m2", false))));
}

#[test]
fn a_new_identity_alone_does_not_make_a_member_rebuilt() {
    let doubts: [fn(&mut Facts<'_>); 5] = [
        |facts| facts.members[2].has_engine = Some(false),
        |facts| facts.members[2].has_engine = None,
        |facts| facts.members[2].disks = OutdatedDisks::Data,
        |facts| facts.with_role.push(id(2)),
        |facts| facts.members.clear(),
    ];
    for doubt in doubts {
        let mut site = Site::new();
        site.reconcile();
        (0..3).for_each(|n| site.rebuild(n));
        site.facts.proof = Proof::Valid;
        doubt(&mut site.facts);
        assert_ne!(site.reason(), Reason::Completed, "{:?}", site.facts);
    }
}

#[test]
fn the_checks_of_the_request_are_repeated_before_each_member() {
    let mut site = Site::new();
    site.reconcile();
    site.rebuild(0);
    site.facts.idle = Err("m2 is down".to_owned());
    assert_eq!((site.reason(), site.next()), (Reason::Blocked, None));
    site.facts.possible = Err("it does not fit".to_owned());
    assert_eq!((site.reason(), site.next()), (Reason::Refused, None));
    site.begin_turn(1);
    assert_eq!(site.reason(), Reason::Refused);
    site.facts.current.as_mut().unwrap().is_before_hold = false;
    assert_eq!(site.reason(), Reason::Rebuilding);
    site.facts.request = Request::None;
    assert!(site.reconcile().unwrap().message.contains("the turn of m1 has not ended"));
}

#[test]
fn the_space_is_checked_with_what_garage_reports_now() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    let (view, mut core) = (world.kubernetes(), world.garage().core.unwrap());
    let node = &view.garage_nodes.as_ref().unwrap()["site-a-storage-0"];
    core.nodes.get_mut(&node.node_id().unwrap()).unwrap().data_partition.as_mut().unwrap().available = 891;
    let available =
        |core| facts::with_current_usage(node, core).status?.data_partition?.available?.bytes().ok();
    assert_eq!([available(None), available(Some(&core))], [Some(900), Some(891)]);
}

#[test]
fn a_shared_place_counts_as_one_member_until_the_end() {
    let [member, successor] =
        ["a", "a-cycle"].map(|it| holdfast_crds::ids::MemberName::on_claims(it).unwrap());
    let uncounted =
        |present: &[_]| facts::uncounted(Some((member.clone(), successor.clone())), present.iter().cloned());
    assert_eq!(uncounted(&[member.clone(), successor.clone()]), Some(successor.clone()));
    assert_eq!(uncounted(std::slice::from_ref(&successor)), None);
}

#[test]
fn a_pause_lets_the_turn_end_and_never_counts_as_a_stall() {
    let mut site = Site::new();
    site.begin_turn(0);
    site.facts.is_paused = true;
    assert_eq!(site.reason(), Reason::Rebuilding);
    site.rebuild(0);
    site.facts.current = None;
    for minute in [1, 600] {
        site.facts.now = at(minute);
        assert_eq!((site.reason(), site.next()), (Reason::Paused, None));
    }
    (site.facts.is_paused, site.facts.now) = (false, at(1200));
    assert_eq!((site.reason(), site.next()), (Reason::Rebuilding, Some(("m1", false))));
}

#[test]
fn a_rebuild_stalls_without_progress_and_can_still_be_resumed() {
    let mut site = Site::new();
    site.reconcile();
    site.facts.now = at(60);
    assert_eq!((site.reason(), site.next()), (Reason::Stalled, Some(("m0", false))));
    site.begin_turn(0);
    assert_eq!(site.reason(), Reason::Rebuilding);
    site.facts.now = at(110);
    site.begin_turn(0);
    site.facts.now = at(169);
    assert_eq!(site.reason(), Reason::Rebuilding);
    (site.facts.now, site.facts.is_paused) = (at(170), true);
    assert_eq!(site.reason(), Reason::Stalled, "a member that stays in its turn is not paused");
}

#[test]
fn a_withdrawn_or_spent_request_leaves_a_visible_state_and_offers_no_turn() {
    let mut site = Site::new();
    site.reconcile();
    site.rebuild(0);
    site.facts.request = Request::None;
    assert!(site.reconcile().unwrap().message.starts_with("2 of 3 members (m1, m2)"));
    // The GarageCluster was pruned and applied again.
    (site.record, site.facts.request) = (None, Request::Spent("one"));
    assert_eq!((site.reason(), site.next()), (Reason::Incomplete, None));
    site.facts.request = Request::Open("two");
    assert_eq!(site.remaining(), "m1 m2");
}

#[test]
fn turning_back_with_a_new_token_takes_only_the_members_that_were_rebuilt() {
    let mut site = Site::new();
    site.reconcile();
    site.rebuild(0);
    (site.facts.engine, site.facts.generation, site.facts.request) = ("lmdb", 3, Request::Open("two"));
    for member in &mut site.facts.members {
        member.has_engine = member.has_engine.map(|has| !has);
    }
    assert_eq!(site.remaining(), "m0");
    assert_eq!(site.record.map(|record| (record.engine, record.generation)), Some(("lmdb".to_owned(), 3)));
}

/// A site whose data claims differ from the spec at first, and then match it without a new identity.
fn with_data_that_no_longer_differs() -> Site {
    let mut site = Site::as_specified();
    for disks in [OutdatedDisks::Data, OutdatedDisks::None] {
        site.facts.members.iter_mut().for_each(|member| member.disks = disks);
        site.reconcile();
    }
    site
}

#[test]
fn a_cancelled_turn_is_repeated_with_new_data_claims() {
    assert_eq!(with_data_that_no_longer_differs().next(), Some(("m0", true)));
}

#[test]
fn turning_back_before_the_first_turn_takes_no_member() {
    let mut site = with_data_that_no_longer_differs();
    (site.facts.target, site.facts.request) = ("as before".to_owned(), Request::Open("two"));
    assert_eq!(site.remaining(), "");
}

#[test]
fn the_record_of_a_reverted_request_lasts_until_the_garage_nodes_have_followed() {
    let mut site = with_data_that_no_longer_differs();
    (site.facts.request, site.facts.members[1].is_behind) = (Request::None, true);
    assert_eq!(site.remaining(), "m1");
    site.facts.members[1].is_behind = false;
    assert_eq!((site.reconcile(), site.record), (None, None));
}

#[test]
fn a_compaction_after_an_unfinished_one_takes_every_member_although_the_spec_was_edited() {
    let mut site = Site::as_specified();
    site.reconcile();
    (site.facts.generation, site.facts.request) = (3, Request::Open("two"));
    assert_eq!(site.remaining(), "m0 m1 m2");
}

#[test]
fn the_rebuild_of_an_earlier_release_waits_until_it_is_resumed() {
    let mut site = Site::new();
    assert_eq!(site.reason(), Reason::Rebuilding);
    site.record.as_mut().unwrap().target = None;
    assert_eq!((site.reason(), site.reason()), (Reason::Waiting, Reason::Waiting));
    site.facts.is_resumed = true;
    assert_eq!(site.reason(), Reason::Rebuilding);
}

#[test]
fn a_rebuild_that_copies_begins_with_a_full_member_and_takes_only_those_that_grow() {
    let mut site = Site::as_specified();
    site.facts.copies = true;
    for member in &mut site.facts.members[1..] {
        member.growth.data = true;
    }
    site.facts.members[2].is_full = true;
    assert_eq!(site.remaining(), "m1 m2");
    site.reconcile();
    assert_eq!(site.next(), Some(("m2", true)));
    assert!(site.record.as_ref().unwrap().next.as_ref().unwrap().keeps_metadata);
    site.facts.members[2].growth = Growth::default();
    assert_eq!(site.remaining(), "m1");
}
