use holdfast_crds::operations::requests::RestartRequest;

use super::{Reason, Site, asked, at, member};

impl Site {
    /// Three members whose Pods were created 1000 s before the first reconcile.
    fn aged() -> Self {
        let mut site = Self::new();
        site.pools.restart.created = (1..=3).map(|index| (member(index).pair, at(-1000))).collect();
        site
    }

    fn request(&mut self, second: i64) {
        self.pools.restart.request = Some(Ok(RestartRequest(at(second))));
    }

    /// The member with this index is the next to restart, and comes back.
    fn restarts(&mut self, index: usize) {
        assert_eq!(self.next(), format!("pod-{}", index + 1));
        let name = self.members()[index].pair.clone();
        self.pools.restart.created.insert(name, at(self.now));
        self.comes_back(index, 10);
    }

    /// Reconciles for longer than a member takes to leave, and returns the last reason and message.
    fn restarts_nothing(&mut self) -> (Reason, String) {
        for _ in 0..30 {
            assert_eq!(self.reconcile().delete, None);
        }
        let condition = self.reconcile().condition;
        (condition.reason, condition.message)
    }
}

#[test]
fn a_requested_restart_takes_each_member_once_and_one_at_a_time() {
    let mut site = Site::aged();
    site.request(0);
    let first = site.reconcile();
    assert!(first.condition.message.starts_with("3 of 3 members have yet to restart"), "{first:?}");
    assert_eq!((first.condition.reason, first.record.restart_at), (Reason::RollingOut, Some(at(0))));
    (0..3).for_each(|index| site.restarts(index));
    assert_eq!(site.restarts_nothing().0, Reason::Converged);

    // The request is removed, and then applied again to a cluster that has lost its status.
    site.pools.restart.request = None;
    assert_eq!(site.restarts_nothing().0, Reason::Converged);
    site.record = None;
    site.request(0);
    assert_eq!(site.restarts_nothing().0, Reason::Converged);
}

#[test]
fn an_earlier_time_that_git_restores_neither_ends_a_restart_nor_starts_another() {
    let mut site = Site::aged();
    site.request(0);
    site.restarts(0);
    site.request(-2000);
    (1..3).for_each(|index| site.restarts(index));
    assert_eq!(site.restarts_nothing().0, Reason::Converged);
}

#[test]
fn removing_the_request_cancels_the_remaining_restarts() {
    let mut site = Site::aged();
    site.request(0);
    site.restarts(0);
    site.reconcile();
    assert!(site.reconcile().condition.message.contains("fast/kn-2 is next"));
    site.pools.restart.request = None;
    assert_eq!(site.restarts_nothing().0, Reason::Converged);
    assert_eq!((site.phase(), site.record.unwrap().restart_at), (None, None));
}

#[test]
fn a_restart_continues_after_the_members_were_unknown() {
    let mut site = Site::aged();
    site.request(0);
    site.restarts(0);
    let known = std::mem::take(&mut site.pools);
    site.restarts_nothing();
    site.pools = known;
    site.request(-2000);
    site.restarts(1);
}

#[test]
fn a_future_or_invalid_time_is_reported_and_can_be_corrected() {
    let mut site = Site::aged();
    site.pools.restart.request = RestartRequest::parse("tomorrow").transpose();
    let (reason, message) = site.restarts_nothing();
    assert!(reason == Reason::Converged && message.contains("is ignored: \"tomorrow\""), "{message}");

    site.request(1_000_000_000);
    let (reason, message) = site.restarts_nothing();
    assert!(reason == Reason::Converged && message.contains("a restart is scheduled for 2058"), "{message}");
    assert_eq!(site.reconcile().wake_after, None, "the periodic reconciles continue");

    site.request(site.now + 25);
    assert_eq!(site.reconcile().wake_after.unwrap().as_secs(), 20);
    (0..3).for_each(|index| site.restarts(index));
    assert_eq!(site.restarts_nothing().0, Reason::Converged);
}

#[test]
fn a_requested_restart_waits_for_whatever_a_rollout_waits_for() {
    type Obstacle = fn(&mut Site);
    let obstacles: [(Obstacle, Reason); 6] = [
        (|site| site.pools.by_hand = true, Reason::OnDelete),
        (|site| site.no_spare = Some("factor 1 needs every node".to_owned()), Reason::OnDelete),
        (|site| site.pools.refused = Some("a downgrade".to_owned()), Reason::Refused),
        (|site| site.allowed = Err("a node is down".to_owned()), Reason::Waiting),
        (|site| site.first = Some(asked()), Reason::Waiting),
        (|site| site.members()[2].is_cordoned = true, Reason::Waiting),
    ];
    for (obstacle, reason) in obstacles {
        let mut site = Site::aged();
        site.request(0);
        obstacle(&mut site);
        assert_eq!(site.restarts_nothing().0, reason);
    }
}

#[test]
fn an_operator_upgrade_during_a_restart_takes_no_member_twice() {
    let mut site = Site::aged();
    site.request(0);
    site.restarts(0);
    site.members().iter_mut().for_each(|member| member.is_current = false);
    (1..3).for_each(|index| site.restarts(index));
    let (reason, message) = site.restarts_nothing();
    assert!(reason == Reason::Waiting && message.contains("The spec did not change"), "{message}");
}
