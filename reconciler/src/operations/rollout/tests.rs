#![allow(clippy::unwrap_used, clippy::panic)]

mod restart;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::operations::rollout::{MemberRollout, RenewalPhase as Phase};
use holdfast_crds::reports::conditions::RolloutReason as Reason;
use holdfast_crds::reports::status::Time;

use super::{Copied, Facts, First, Member, NamedPod, PodName, Pools, RolloutDecision, is_overdue, step};

/// A reconcile runs every 5 s.
const LEAVES: i64 = 60;

struct Site {
    now: i64,
    generation: i64,
    observed_generation: Option<i64>,
    pools: Pools,
    allowed: Result<(), String>,
    no_spare: Option<String>,
    /// What the cache shows of the Pod on record, where that is behind; `true`: the API server has it.
    behind: Option<bool>,
    first: Option<First>,
    shared_with: BTreeSet<NodeId>,
    copies: BTreeMap<String, Copied>,
    record: Option<MemberRollout>,
}

fn at(second: i64) -> Time {
    Time::new(jiff::Timestamp::from_second(1_800_000_000 + second).unwrap())
}

fn member(index: u8) -> Member {
    Member {
        pair: MemberName::Pool {
            pool: "fast".parse().unwrap(),
            node: format!("kn-{index}").parse().unwrap(),
        },
        pod: Some(PodName { name: format!("pod-{index}"), uid: format!("old-{index}") }),
        is_current: true,
        runs: true,
        is_up: true,
        is_stuck: false,
        node: Some(NodeId::from_bytes([index; 32])),
        changes_version: false,
        is_cordoned: false,
    }
}

impl Site {
    /// Three members that run what generation 1 asks for.
    fn new() -> Self {
        let members = Some((1..=3).map(member).collect());
        let mut site = Self {
            now: 0,
            generation: 1,
            observed_generation: None,
            pools: Pools { members, ..Pools::default() },
            allowed: Ok(()),
            no_spare: None,
            behind: None,
            first: None,
            shared_with: BTreeSet::new(),
            copies: BTreeMap::new(),
            record: None,
        };
        assert_eq!(site.reconcile().condition.reason, Reason::Converged);
        site
    }

    fn members(&mut self) -> &mut Vec<Member> {
        self.pools.members.as_mut().unwrap()
    }

    /// The spec changes, and every workload follows it.
    fn change(&mut self) {
        self.generation += 1;
        self.members().iter_mut().for_each(|member| member.is_current = false);
    }

    /// The Pod on record, read live when a reconcile would do so.
    fn named(&self) -> NamedPod {
        let Some(record) = &self.record else { return NamedPod::Gone };
        let Some(named) = &record.member else { return NamedPod::Gone };
        let pods = self.pools.members.iter().flatten().filter_map(|member| member.pod.as_ref());
        let is_there =
            self.behind.or_else(|| pods.into_iter().any(|pod| pod.uid == named.pod_uid).then_some(true));
        match is_there {
            None => NamedPod::Gone,
            Some(is_there) => {
                NamedPod::Cached { is_there: is_overdue(record, at(self.now)).then_some(is_there) }
            }
        }
    }

    fn reconcile(&mut self) -> RolloutDecision {
        self.now += 5;
        let facts = Facts {
            now: at(self.now),
            generation: self.generation,
            observed_generation: self.observed_generation,
            pools: &self.pools,
            allowed: self.allowed.clone(),
            no_spare: self.no_spare.clone(),
            leaves: LEAVES,
            named: self.named(),
            first: self.first.clone(),
            shared_with: &self.shared_with,
            copies: &self.copies,
        };
        let step = step(&facts, self.record.as_ref());
        (self.record, self.observed_generation) = (Some(step.record.clone()), Some(self.generation));
        step
    }

    /// Reconciles until a Pod is to be deleted.
    fn next(&mut self) -> String {
        for _ in 0..20 {
            if let Some(pod) = self.reconcile().delete {
                return pod.name;
            }
        }
        panic!("nobody: {:?}", self.reconcile());
    }

    /// Its new Pod exists, and has caught up `lasts` reconciles later.
    fn comes_back(&mut self, index: usize, lasts: usize) {
        self.members()[index].pod = None;
        (self.members()[index].runs, self.members()[index].is_up) = (false, false);
        self.allowed = Err("a node is down".to_owned());
        assert_eq!(self.reconcile().delete, None);
        let number = u8::try_from(index + 1).unwrap();
        self.members()[index] = member(number);
        self.members()[index].pod.as_mut().unwrap().uid = format!("new-{number}");
        for _ in 0..lasts {
            assert_eq!(self.reconcile().delete, None, "the last one has yet to catch up");
        }
        self.allowed = Ok(());
    }

    fn phase(&self) -> Option<Phase> {
        Some(self.record.as_ref()?.member.as_ref()?.phase)
    }
}

fn asked() -> First {
    let what = "a hold is requested for fast/kn-2".to_owned();
    First { what, is_under_way: false, waits_for: None }
}

/// Its Garage does not start, or ends again and again.
fn ends(member: &mut Member) {
    (member.runs, member.is_up, member.is_stuck) = (false, false, true);
}

#[test]
fn a_change_comes_to_one_member_after_the_other_and_the_next_waits_until_the_last_has_caught_up() {
    let mut site = Site::new();
    site.change();
    for index in 0..3 {
        assert_eq!(site.next(), format!("pod-{}", index + 1));
        site.comes_back(index, 10);
    }
    for _ in 0..2 {
        site.reconcile();
    }
    let done = site.reconcile();
    assert_eq!(
        (done.condition.reason, done.record.member, done.record.since),
        (Reason::Converged, None, None)
    );
    assert_eq!(done.record.settled_generation, 2);
}

#[test]
fn a_member_that_does_not_come_back_stops_the_rollout_and_taking_the_change_back_renews_it() {
    let mut site = Site::new();
    site.change();
    site.next();
    let stuck = |member: &mut Member| {
        member.pod = Some(PodName { name: "pod-1".to_owned(), uid: "new-1".to_owned() });
        (member.is_current, member.node) = (true, None);
        ends(member);
    };
    stuck(&mut site.members()[0]);
    site.allowed = Err("storage node 01 is down".to_owned());
    for _ in 0..1000 {
        let step = site.reconcile();
        assert_eq!(
            (step.delete, step.condition.reason),
            (None, Reason::RollingOut),
            "{}",
            step.condition.message
        );
        assert!(
            step.condition.message.contains("waits for fast/kn-1: storage node 01 is down"),
            "{}",
            step.condition.message
        );
    }
    // The old configuration is the current one again.
    site.generation += 1;
    site.members().iter_mut().for_each(|member| member.is_current = !member.is_current);
    assert_eq!(site.next(), "pod-1");
}

/// It may come back as it is, and would get the configuration with which the last one did not.
#[test]
fn a_member_that_ends_again_and_again_beside_the_last_one_keeps_what_it_has() {
    let mut site = Site::new();
    site.change();
    site.next();
    site.comes_back(0, 1);
    site.allowed = Err("storage node 01 is down".to_owned());
    for index in [0, 1] {
        ends(&mut site.members()[index]);
    }
    for _ in 0..100 {
        assert_eq!(site.reconcile().delete, None);
    }
    // Where it is the only one, nobody loses anything by it.
    (site.members()[0].runs, site.members()[0].is_stuck) = (true, false);
    site.record.as_mut().unwrap().member = None;
    assert_eq!(site.reconcile().delete, None, "its peers do not see the first one yet");
    site.members()[0].is_up = true;
    assert_eq!(site.next(), "pod-2");
}

/// As with a typing error in the first manifest of a site.
#[test]
fn where_no_member_ever_started_the_next_one_is_renewed_when_the_first_one_runs() {
    let mut site = Site::new();
    site.change();
    site.members().iter_mut().for_each(ends);
    site.allowed = Err("no answer from any Garage Pod".to_owned());
    assert_eq!(site.next(), "pod-1");
    let mut restarted = member(1);
    restarted.pod.as_mut().unwrap().uid = "new-1".to_owned();
    ends(&mut restarted);
    site.members()[0] = restarted;
    for _ in 0..100 {
        assert_eq!(site.reconcile().delete, None, "the new configuration does not start either");
    }
    (site.members()[0].runs, site.members()[0].is_up) = (true, true);
    site.members()[0].is_stuck = false;
    assert_eq!(site.next(), "pod-2");
}

#[test]
fn a_member_that_never_started_is_renewed_although_a_request_waits_for_it() {
    let mut site = Site::new();
    site.change();
    ends(&mut site.members()[0]);
    (site.allowed, site.first) = (Err("storage node 01 is down".to_owned()), Some(asked()));
    assert_eq!(site.next(), "pod-1");
    site.record.as_mut().unwrap().member = None;
    site.first.as_mut().unwrap().is_under_way = true;
    assert_eq!(site.reconcile().delete, None, "another one is held");
    // It is the one that comes back from a hold, and does not start.
    site.first.as_mut().unwrap().waits_for = Some(member(1).pair);
    assert_eq!(site.next(), "pod-1");
}

/// The word was given for a member that has the current configuration again.
#[test]
fn each_member_is_named_before_it_goes() {
    let mut site = Site::new();
    site.change();
    for _ in 0..12 {
        site.reconcile();
    }
    assert_eq!(site.record.as_ref().unwrap().member.as_ref().unwrap().kubernetes_node, "kn-1");
    site.members()[0].is_current = true;
    let begun = site.now;
    assert_eq!(site.next(), "pod-2");
    assert!(site.now - begun > LEAVES, "after {} s", site.now - begun);
}

#[test]
fn a_member_that_is_named_gets_another_garage_only_with_a_copy_of_its_metadata() {
    let mut site = Site::new();
    site.change();
    site.reconcile();
    assert_eq!(site.phase(), Some(Phase::Leaving));
    site.members().iter_mut().for_each(|member| member.changes_version = true);
    site.all_pending();
    for _ in 0..50 {
        let step = site.reconcile();
        assert_eq!((step.delete, step.copy.is_some()), (None, true));
    }
}

/// The cache alone would show the member as running.
#[test]
fn a_pod_that_was_deleted_and_is_still_in_the_cache_is_no_member_that_came_back() {
    let mut site = Site::new();
    site.change();
    assert_eq!(site.next(), "pod-1");
    site.behind = Some(false);
    for _ in 0..200 {
        assert_eq!(site.reconcile().delete, None);
    }
    assert_eq!(site.phase(), Some(Phase::Returning));
    site.behind = None;
    site.comes_back(0, 3);
    assert_eq!(site.next(), "pod-2");
}

/// The spec changes at that very moment, and the workloads have yet to follow it.
#[test]
fn a_member_that_is_being_deleted_is_not_forgotten() {
    for forgets in [|site: &mut Site| site.pools.members = None, |site: &mut Site| site.pools.by_hand = true]
    {
        let mut site = Site::new();
        site.change();
        assert_eq!(site.next(), "pod-1");
        let before = site.pools.clone();
        site.behind = Some(true);
        forgets(&mut site);
        site.reconcile();
        assert_eq!(site.phase(), Some(Phase::Deleting));
        (site.behind, site.pools) = (None, before);
        site.members()[0].pod = None;
        forgets(&mut site);
        site.reconcile();
        assert_eq!(site.phase(), Some(Phase::Returning));
    }
}

/// As after an upgrade of the operator, whose first reconciles may observe nothing.
#[test]
fn what_differed_before_the_first_reconcile_waits_also_where_that_one_saw_nothing() {
    let mut site = Site::new();
    (site.generation, site.record) = (7, None);
    site.members().iter_mut().for_each(|member| member.is_current = false);
    let members = site.pools.members.take();
    site.reconcile();
    site.pools.members = members;
    for _ in 0..50 {
        assert_eq!((site.reconcile().delete, site.reconcile().condition.reason), (None, Reason::Waiting));
    }
    assert_eq!(site.record.as_ref().unwrap().since, None, "no roll stands");
}

#[test]
fn what_changed_while_another_release_was_in_charge_waits() {
    let mut site = Site::new();
    site.change();
    site.observed_generation = Some(site.generation);
    for _ in 0..50 {
        assert_eq!((site.reconcile().delete, site.reconcile().condition.reason), (None, Reason::Waiting));
    }
    site.change();
    assert_eq!(site.next(), "pod-1");
}

#[test]
fn a_member_is_named_before_it_goes_and_a_node_that_is_cordoned_by_then_keeps_it() {
    let mut site = Site::new();
    site.change();
    for _ in 0..12 {
        assert_eq!((site.reconcile().delete, site.phase()), (None, Some(Phase::Leaving)));
    }
    site.members()[2].is_cordoned = true;
    let told = site.reconcile();
    assert_eq!((told.delete, told.condition.reason, site.phase()), (None, Reason::Waiting, None));
    assert!(told.condition.message.contains("Node kn-3 is cordoned"), "{}", told.condition.message);
    site.members()[2].is_cordoned = false;
    assert_eq!(site.next(), "pod-1");
}

#[test]
fn no_member_is_restarted_while_an_outdated_one_would_not_return() {
    let mut site = Site::new();
    site.change();
    site.reconcile();
    site.pools.obstacle = Some("its Node is tainted".to_owned());
    let told = site.reconcile();
    assert_eq!((told.delete, told.condition.reason, site.phase()), (None, Reason::Waiting, None));
    assert!(told.condition.message.ends_with("its Node is tainted"), "{}", told.condition.message);
    site.pools.obstacle = None;
    assert_eq!(site.next(), "pod-1");
}

#[test]
fn a_change_that_is_taken_back_before_anybody_was_renewed_leaves_nothing() {
    let mut site = Site::new();
    site.change();
    site.reconcile();
    assert_eq!(site.phase(), Some(Phase::Leaving));
    site.generation += 1;
    site.members().iter_mut().for_each(|member| member.is_current = true);
    let done = site.reconcile();
    assert_eq!((done.condition.reason, done.record.member), (Reason::Converged, None));
}

#[test]
fn sites_that_share_a_layout_renew_their_members_at_different_times() {
    let all: BTreeSet<NodeId> = (1..=6).map(|index| NodeId::from_bytes([index; 32])).collect();
    let mut deleted = Vec::new();
    for begins in [0, 60, 500] {
        for own in [1, 4] {
            let mut site = Site::new();
            (site.now, site.shared_with) = (begins, all.clone());
            for (member, index) in site.members().iter_mut().zip(own..) {
                member.node = Some(NodeId::from_bytes([index; 32]));
            }
            site.change();
            deleted.push((0..600).find_map(|_| site.reconcile().delete.map(|_| site.now)).unwrap());
        }
        let [one, other] = deleted[deleted.len() - 2..] else { panic!() };
        assert!((one - other).abs() >= 120, "{deleted:?}");
    }
}

#[test]
fn what_differed_before_the_first_reconcile_waits_for_the_next_change() {
    let mut site = Site::new();
    site.record = None;
    site.members().iter_mut().for_each(|member| member.is_current = false);
    for _ in 0..50 {
        let step = site.reconcile();
        assert_eq!((step.delete, step.condition.reason), (None, Reason::Waiting));
        assert!(step.condition.message.contains("waits for the next change"), "{}", step.condition.message);
    }
    site.generation += 1;
    assert_eq!(site.next(), "pod-1");
}

#[test]
fn a_request_goes_before_a_member_that_was_not_deleted_yet() {
    let mut site = Site::new();
    site.change();
    site.reconcile();
    assert_eq!(site.phase(), Some(Phase::Leaving));
    site.first = Some(asked());
    for _ in 0..50 {
        let step = site.reconcile();
        assert_eq!((step.delete, step.condition.reason, step.record.member), (None, Reason::Waiting, None));
        assert!(
            step.condition.message.contains("waits while a hold is requested for fast/kn-2"),
            "{}",
            step.condition.message
        );
    }
    site.first = None;
    assert_eq!(site.next(), "pod-1");
}

/// It is deleted: the request waits for the site, not the other way round.
#[test]
fn a_member_that_was_deleted_is_followed_whatever_is_asked_for() {
    let mut site = Site::new();
    site.change();
    site.next();
    site.first = Some(asked());
    site.reconcile();
    assert_eq!(site.phase(), Some(Phase::Deleting));
    site.comes_back(0, 3);
    site.reconcile();
    assert_eq!(site.phase(), None);
}

#[test]
fn a_pod_that_was_not_deleted_is_checked_again() {
    let mut site = Site::new();
    site.change();
    assert_eq!(site.next(), "pod-1");
    // The process was killed before it came to it.
    site.allowed = Err("fast/kn-1 is being renewed".to_owned());
    for _ in 0..6 {
        assert_eq!((site.reconcile().delete, site.phase()), (None, Some(Phase::Deleting)));
    }
    site.reconcile();
    site.allowed = Err("storage node 02 is down".to_owned());
    assert_eq!((site.reconcile().delete, site.phase()), (None, None));
    site.allowed = Ok(());
    assert_eq!(site.next(), "pod-1");
}

#[test]
fn metadata_is_copied_before_another_garage_comes() {
    let mut site = Site::new();
    site.change();
    site.members().iter_mut().for_each(|member| member.changes_version = true);
    site.all_pending();
    let asked = site.reconcile();
    assert_eq!(asked.copy, Some(("old-1".to_owned(), NodeId::from_bytes([1; 32]))));
    site.copies.insert("old-1".to_owned(), Copied::Making);
    for _ in 0..100 {
        let step = site.reconcile();
        assert_eq!((step.copy, step.delete), (None, None));
    }
    for other in ["old-2", "old-3"] {
        site.copies.insert(other.to_owned(), Copied::Made { at: at(site.now) });
    }
    let failed = Copied::Failed { why: "answered with an error".to_owned(), at: at(site.now) };
    site.copies.insert("old-1".to_owned(), failed);
    let told = site.reconcile();
    assert_eq!((told.condition.reason, told.copy, told.delete), (Reason::Waiting, None, None));
    assert!(told.condition.message.contains("answered with an error"), "{}", told.condition.message);
    assert_eq!(site.phase(), None, "nobody is kept from it meanwhile");
    site.now += 600;
    assert!(site.reconcile().copy.is_some(), "it is tried again");
    site.copies.insert("old-1".to_owned(), Copied::Made { at: at(site.now) });
    assert_eq!(site.next(), "pod-1");
}

#[test]
fn nobody_is_renewed_where_an_administrator_does_it_or_the_spec_is_refused_or_not_followed_yet() {
    type Change = fn(&mut Site);
    let cases: [(Change, Reason); 5] = [
        (|site| site.no_spare = Some("factor 2 needs both".to_owned()), Reason::OnDelete),
        (|site| site.pools.by_hand = true, Reason::OnDelete),
        (|site| site.pools.refused = Some("another major version".to_owned()), Reason::Refused),
        (|site| site.pools.members = None, Reason::Initializing),
        (|site| site.allowed = Err("a node is down".to_owned()), Reason::Waiting),
    ];
    for (change, reason) in cases {
        let mut site = Site::new();
        site.change();
        change(&mut site);
        for _ in 0..50 {
            let step = site.reconcile();
            assert_eq!(
                (step.condition.reason, step.delete, step.copy),
                (reason, None, None),
                "{}",
                step.condition.message
            );
        }
    }
}

#[test]
fn a_site_at_rest_and_a_rollout_that_waits_write_nothing() {
    let mut site = Site::new();
    let record = site.record.clone();
    site.reconcile();
    assert_eq!(site.record, record);
    site.change();
    site.allowed = Err("a node is down".to_owned());
    let first = site.reconcile();
    for _ in 0..20 {
        let again = site.reconcile();
        assert_eq!((&again.record, &again.condition), (&first.record, &first.condition));
    }
}

#[test]
fn an_outdated_pod_in_a_crash_loop_is_replaced_with_any_factor_unless_the_spec_says_on_delete() {
    for by_hand in [false, true] {
        let mut site = Site::new();
        (site.no_spare, site.pools.by_hand) = (Some("factor 1 has one copy".to_owned()), by_hand);
        site.change();
        let member = &mut site.members()[1];
        (member.runs, member.is_up, member.is_stuck) = (false, false, true);
        assert_eq!(site.reconcile().delete.map(|pod| pod.name), (!by_hand).then(|| "pod-2".to_owned()));
        assert_eq!(site.reconcile().delete, None);
    }
}

#[test]
fn new_defaults_are_rolled_out_without_an_edit_unless_the_administrator_restarts_the_members() {
    for (lacks_defaults, by_hand, reason) in
        [(true, false, Reason::RollingOut), (true, true, Reason::OnDelete), (false, false, Reason::Waiting)]
    {
        let mut site = Site::new();
        site.members().iter_mut().for_each(|member| member.is_current = false);
        (site.pools.lacks_defaults, site.pools.by_hand) = (lacks_defaults, by_hand);
        assert_eq!(site.reconcile().condition.reason, reason);
    }
}
