#![allow(clippy::unwrap_used)]

use super::*;

/// What can speak against a machine going down, in the order in which `DisruptionAllowed` names it.
const OBJECTIONS: [&str; 6] =
    ["down", "would not start", "no majority", "no turn", "shared machine", "next member"];

#[test]
fn each_verdict_heeds_its_own_objections_in_every_combination() {
    for set in 0..1_u32 << (OBJECTIONS.len() + 2) {
        let has = |index: usize| set >> index & 1 == 1;
        let [down, obstacle, no_majority, lacks_turn, shared, restarts_next] =
            std::array::from_fn(|index| has(index).then(|| OBJECTIONS[index].to_owned()));
        let obstacle = obstacle.map(|message| Obstacle { cause: Cause::Missing, message });
        let closed_turn = lacks_turn.clone().map(unmet);
        let caught_up = Condition::yes(Reason::AllCaughtUp, "yes".to_owned());
        let grounds = Grounds {
            nodes: Some(down.map_or(caught_up, |why| Condition::no(Reason::NodeAway, why))),
            obstacle: obstacle.as_ref(),
            no_majority,
            shared_machine: shared.map(unmet),
            lacks_turn,
            ..Grounds::default()
        };
        let commitments = Commitments {
            restarts_next,
            closed_turn: closed_turn.as_ref(),
            has_voted: has(6),
            awaits_proof: has(7).then_some(Kind::Hold),
            ..Commitments::default()
        };
        let Verdicts { restart, eviction, machine } = verdicts(&grounds, &commitments);

        let first = (0..OBJECTIONS.len()).find(|index| has(*index));
        let has_none_of = |count: usize| first.is_none_or(|first| first >= count);
        assert_eq!(restart, verdicts(&grounds, &Commitments::default()).restart, "{set:b}");
        assert_eq!(
            (restart.is_whole.is_ok(), restart.has_spare_member),
            (has_none_of(2), has_none_of(3)),
            "{set:b}"
        );
        let when_idle = if has_none_of(4) { Eviction::Allowed } else { Eviction::NoSpareMember };
        assert_eq!(eviction, if has(6) || has(7) { Eviction::Busy } else { when_idle }, "{set:b}");
        let machine = machine.unwrap();
        assert_eq!(machine.is_true(), first.is_none(), "{set:b}");
        assert!(
            machine.message.contains(first.map_or("yes", |index| OBJECTIONS[index])),
            "{set:b}: {machine:?}"
        );
    }
}

#[test]
fn nothing_may_go_down_on_a_cluster_without_storage() {
    let Verdicts { restart, eviction, machine } = verdicts(&Grounds::default(), &Commitments::default());
    assert_eq!((restart.is_whole.is_ok(), eviction, machine), (false, Eviction::NoSpareMember, None));
}

#[test]
fn a_clock_that_cannot_be_trusted_stops_restarts() {
    let nodes = Some(Condition::yes(Reason::AllCaughtUp, String::new()));
    let grounds = Grounds { nodes, clock: Some("it jumped"), ..Grounds::default() };
    assert_eq!(verdicts(&grounds, &Commitments::default()).restart.is_whole, Err("it jumped".to_owned()));
}

#[test]
fn nobody_is_advised_to_get_around_the_budget_while_data_moves() {
    use holdfast_crds::operations::operation::Stored;
    use serde_json::json;

    let nodes = Some(Condition::no(Reason::NoSpareNode, String::new()));
    let grounds = Grounds { nodes, has_budget: true, ..Grounds::default() };
    for (phase, is_advised) in [("Waiting", true), ("Moving", false)] {
        let removal =
            json!({"member": "a", "garageNode": "a", "phase": phase, "since": "2026-01-02T03:00:00Z"});
        let status = json!({"memberRemoval": {"acceptsRequests": true, "current": removal}});
        let cluster = crate::testing::fixtures::objects::cluster(&json!({}), &status);
        let open = Stored::new(&cluster, []).activities();
        let answer =
            verdicts(&grounds, &Commitments { open: &open, ..Commitments::default() }).machine.unwrap();
        assert_eq!(answer.message.contains("remove that field"), is_advised, "{answer:?}");
    }
}
