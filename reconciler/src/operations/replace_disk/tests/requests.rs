//! Q3 and H47: requests and confirmations that are repeated, reverted or left over.

use holdfast_crds::operations::replace_disk::{Question, Record};
use holdfast_crds::reports::conditions::ReplaceDiskReason as Reason;

use super::*;
use crate::operations::replace_disk::next::{Next, answer};
use crate::operations::replace_disk::standing::{Standing, standing};

impl World {
    /// The site once the record follows the request.
    pub(super) fn settled(self) -> Self {
        match standing(&self.site(), at(20)) {
            Standing::Write(plan, _) => self.apply(&plan).settled(),
            _ => self,
        }
    }

    fn requesting(mut self, words: Option<&str>) -> Self {
        let value = words.map(|words| self.request(words).0.to_string());
        self.annotations.as_object_mut().unwrap().remove(key::REPLACE_DISK_REQUEST);
        self.annotations
            .as_object_mut()
            .unwrap()
            .extend(value.map(|value| (key::REPLACE_DISK_REQUEST.to_owned(), json!(value))));
        self.status["spentRequests"] = json!({"diskReplacements": [format!("{}/old", id(2))]});
        self
    }

    fn reason(&self) -> Option<Reason> {
        match standing(&self.site(), at(20)) {
            Standing::Idle(condition) => condition.map(|it| it.reason),
            Standing::Stuck(condition) => Some(condition.reason),
            _ => Some(Reason::Replacing),
        }
    }
}

#[test]
fn a_result_answers_only_the_request_for_the_same_disks() {
    let done = World::new(CLAIMS).replacing("new=data", Step::Done);
    for (words, expected) in [
        (Some("new=data"), Some(Reason::Completed)),
        (Some(""), Some(Reason::Spent)),
        (Some("new=data token=old"), Some(Reason::Spent)),
        (Some("new=data token=2"), Some(Reason::Replacing)),
        (None, None),
    ] {
        assert_eq!(done.clone().requesting(words).settled().reason(), expected, "{words:?}");
    }
    let mut again = done.clone().requesting(None).settled().requesting(Some("new=data"));
    again.status["spentRequests"] =
        json!({"diskReplacements": [Record::ended_request(&done.site().cluster)]});
    assert_eq!(again.reason(), Some(Reason::Spent));
    assert_eq!(
        done.with_record(|it| it.unwrap().with(|it| it.one_copy = true)).reason(),
        Some(Reason::KeepOldDisks)
    );
}

#[test]
fn a_revert_cancels_a_replacement_until_its_member_is_released() {
    for words in [None, Some("token=old")] {
        for (step, then) in [
            (Step::Verify, Step::Cancel),
            (Step::NewDisks, Step::Cancel),
            (Step::Release, Step::Release),
            (Step::Refill, Step::Cancel),
        ] {
            assert_eq!(
                World::new(CLAIMS).replacing("", step).requesting(words).settled().record().step,
                then,
                "{words:?}"
            );
        }
    }
    let mut mistyped = World::new(CLAIMS).replacing("", Step::NewDisks);
    mistyped.annotations[key::REPLACE_DISK_REQUEST] = json!("n2");
    assert_eq!(mistyped.settled().record().step, Step::NewDisks);
}

#[test]
fn a_request_that_stays_after_its_cancellation_does_not_begin_again() {
    let cancelled = World::new(CLAIMS).replacing("", Step::Cancelled).settled();
    assert_eq!(cancelled.reason(), Some(Reason::Cancelled));
    assert_eq!(cancelled.requesting(None).settled().annotations, json!({}));
}

#[test]
fn what_an_earlier_release_began_continues_only_for_a_request_that_names_its_identity() {
    let earlier = World::new(CLAIMS)
        .replacing("", Step::SetAside)
        .with_record(|it| it.unwrap().with(|it| it.request = None));
    for (words, expected) in
        [(None, Reason::Paused), (Some("token=old"), Reason::Paused), (Some("token=new"), Reason::Replacing)]
    {
        let world = earlier.clone().requesting(words).settled();
        assert_eq!((world.reason(), world.record().step), (Some(expected), Step::SetAside), "{words:?}");
    }
}

#[test]
fn a_confirmation_counts_only_for_its_own_occasion() {
    let confirmed = |mut world: World, question: Question, value: &str| {
        world.annotations[question.key()] = json!(value);
        world.facts().consent() != Consent::default()
    };
    let world = World::new(POOL).replacing("token=2", Step::NewDisks).held("SafeToService");
    let Next::Ask(Question::Swapped, _, swapped) = world.next(Consent::default()) else {
        panic!("no question")
    };
    assert!(confirmed(world.clone(), Question::Swapped, &format!("{}\n", swapped.to_uppercase())));
    assert!(confirmed(world.clone(), Question::Unverified, &format!("{}/2", id(2))));
    for stale in [id(2), format!("{}/1", id(2)), format!("{}/2", id(3))] {
        assert!(
            !Question::ALL.into_iter().any(|question| confirmed(world.clone(), question, &stale)),
            "{stale}"
        );
    }
    let checked_again = world.clone().with_record(|it| it.unwrap().at(Step::NewDisks, at(7)));
    assert!(!confirmed(checked_again, Question::Swapped, &swapped));
    let outage = |minute| {
        from_value(json!({"status": {"conditions": [{"type": "Ready", "status": "Unknown", "lastTransitionTime": at(minute)}]}})).unwrap()
    };
    let is_off = |minute| answer(Question::NodeIsOff, &world.record(), Some(&outage(minute)));
    assert_ne!(is_off(1), is_off(2));
}

#[test]
fn a_revert_does_not_start_a_member_whose_disks_are_being_swapped() {
    let world =
        World::new(POOL).replacing("", Step::NewDisks).held("SafeToService").requesting(None).settled();
    assert_eq!((world.reason(), world.record().step), (Some(Reason::Blocked), Step::NewDisks));
}

#[test]
fn a_request_is_spent_by_its_cancellation_and_by_a_restore() {
    let ended = |world: World| Record::ended_request(&world.site().cluster);
    let open = World::new(CLAIMS).replacing("new=data", Step::NewDisks);
    assert_eq!(ended(open.clone()), None);
    assert_eq!(ended(open.clone().requesting(None).settled()), Some(id(2)));
    assert_eq!(
        ended(open.with_record(|it| it.unwrap().with(|it| it.site_uid = "earlier".into()))),
        Some(id(2))
    );
}

#[test]
fn a_request_without_a_proof_does_not_wait_for_another_member_to_return() {
    let world = World::new(CLAIMS).with_down(0).requesting(Some(""));
    let refusal = |unverified| {
        begin::refuse_for_good(
            &world.site(),
            &world.request("").0,
            Consent { unverified, ..Consent::default() },
            at(0),
        )
    };
    assert_eq!(refusal(false), None);
    let later =
        World { annotations: world.clone().apply(&refusal(true).unwrap()).annotations, ..World::new(CLAIMS) };
    assert_eq!(later.settled().reason(), Some(Reason::Blocked));
}

#[test]
fn a_request_for_a_second_dead_disk_ends_a_replacement_that_has_only_its_last_proof_left() {
    use holdfast_crds::operations::operation::{Kind, Start};
    for (step, then) in [(Step::Refill, Step::Cancel), (Step::Replace, Step::Replace)] {
        let mut world = World::new(CLAIMS).replacing("", step).with_down(2);
        let admitted =
            Start::of_member(Kind::ReplaceDisk, "n3", true).may_be_requested(&world.site().activities());
        assert_eq!(admitted.is_ok(), step == Step::Refill);
        world.annotations[key::REPLACE_DISK_REQUEST] = json!(format!("n3/{}", id(3)));
        assert_eq!(world.settled().record().step, then);
    }
}

#[test]
fn git_alone_ends_the_wait_for_a_swap_and_for_a_member_that_does_not_start() {
    let mut swapping = World::new(POOL).replacing("", Step::NewDisks).requesting(None);
    assert_eq!(swapping.reason(), Some(Reason::Blocked));
    swapping.annotations[Question::Swapped.key()] =
        json!(answer(Question::Swapped, &swapping.record(), None));
    assert_eq!(swapping.settled().record().step, Step::Cancel);

    let released = World::new(CLAIMS).replacing("", Step::Release);
    let stuck = released.with_record(|it| it.unwrap().at(Step::Release, at(-20)));
    assert_eq!(stuck.clone().settled().record().step, Step::Release);
    assert_eq!(stuck.requesting(None).settled().record().step, Step::Cancel);
}
