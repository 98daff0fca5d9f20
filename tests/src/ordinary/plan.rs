//! Plans: their generation from a seed, and their text form, such as `group,budget hold:4 prune-site:17`.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::actions::{self, Action, Topic};
use crate::error::{Error, Result};

/// A property of a site. It has exactly one of the first three.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trait {
    /// The default group on claims.
    Group,
    /// Hand-written GarageNodes on claims.
    Written,
    /// A node-local pool.
    Pool,
    /// Four members instead of three.
    Four,
    /// One member, with replication factor 1.
    Single,
    /// `podDisruptionBudget` is enabled.
    Budget,
    /// The members share two Nodes.
    Crowded,
    /// `whenDeleted` and `whenScaled` are `Delete`.
    DeleteClaims,
    /// The provisioner names a directory after its claim, so a new claim can get the directory of an old one.
    NamedPaths,
}

const TRAITS: [(Trait, &str); 9] = [
    (Trait::Group, "group"),
    (Trait::Written, "written"),
    (Trait::Pool, "pool"),
    (Trait::Four, "four"),
    (Trait::Single, "single"),
    (Trait::Budget, "budget"),
    (Trait::Crowded, "crowded"),
    (Trait::DeleteClaims, "delete-claims"),
    (Trait::NamedPaths, "named-paths"),
];

/// The kind of site that a plan starts with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Shape(BTreeSet<Trait>);

impl Shape {
    pub(super) fn has(&self, one: Trait) -> bool {
        self.0.contains(&one)
    }

    pub(super) fn members(&self) -> usize {
        if self.has(Trait::Single) { 1 } else { 3 + usize::from(self.has(Trait::Four)) }
    }

    fn random(rng: &mut StdRng) -> Self {
        let kind = [Trait::Group, Trait::Group, Trait::Written, Trait::Pool][rng.random_range(0..4)];
        let on_claims = [
            (Trait::Budget, 0.6),
            (Trait::Crowded, 0.15),
            (Trait::DeleteClaims, 0.4),
            (Trait::NamedPaths, 0.3),
        ];
        let size = if rng.random_bool(0.5) { Trait::Four } else { Trait::Single };
        let chances = [(size, 0.6)].into_iter().chain(on_claims.into_iter().filter(|_| kind != Trait::Pool));
        Self(
            chances
                .filter(|(_, chance)| rng.random_bool(*chance))
                .map(|(one, _)| one)
                .chain([kind])
                .collect(),
        )
    }
}

/// The number from which an action takes its choices, one digit after another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Pick(usize);

impl Pick {
    /// A number below `count`, which must not be zero.
    pub(super) fn below(&mut self, count: usize) -> usize {
        let digit = self.0 % count;
        self.0 /= count;
        digit
    }

    pub(super) fn of<'a, T, const N: usize>(&mut self, all: &'a [T; N]) -> &'a T {
        &all[self.below(N)]
    }

    pub(super) fn coin(&mut self) -> bool {
        self.below(2) == 1
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct PlannedAction {
    pub(super) action: &'static Action,
    pub(super) pick: Pick,
}

impl PlannedAction {
    pub(super) fn is_of(&self, topic: Topic) -> bool {
        topic.actions().iter().any(|one| one.name == self.action.name)
    }

    /// Whether it only asks for something. Any other action breaks or deletes something itself.
    pub(super) fn is_request(&self) -> bool {
        [Topic::Operations, Topic::Edits, Topic::Access, Topic::Operator].into_iter().any(|it| self.is_of(it))
            || ["size-typo", "grow-volumes", "class-typo", "suspend", "reconcile"].contains(&self.action.name)
    }
}

impl fmt::Display for PlannedAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.action.name, self.pick.0)
    }
}

/// A kind of site, and what is done to it.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The seed that it was generated from.
    pub seed: Option<u64>,
    pub(super) shape: Shape,
    pub(super) steps: Vec<PlannedAction>,
}

impl Plan {
    /// Each plan draws from only two topics, because related actions meet far more often that way than in a uniform draw. Some plans
    /// begin with an operation, so that the other actions happen during it. In between and at the end, the test tries what is called safe.
    pub fn of_seed(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let shape = Shape::random(&mut rng);
        let topics: Vec<Topic> = Topic::OF_THE_SITE.sample(&mut rng, 2).copied().collect();
        let mut drawn: Vec<Topic> = rng.random_bool(0.3).then_some(Topic::Operations).into_iter().collect();
        for _ in 0..rng.random_range(3..=5) {
            drawn.push(topics[rng.random_range(0..topics.len())]);
            drawn.extend(rng.random_bool(0.2).then_some(Topic::Trust));
        }
        if rng.random_bool(0.15) {
            drawn.insert(rng.random_range(0..drawn.len()), Topic::Operator);
        }
        drawn.push(Topic::Trust);
        let steps = drawn.into_iter().filter_map(|topic| {
            let possible: Vec<&Action> =
                topic.actions().iter().filter(|action| (action.fits)(&shape)).collect();
            Some(PlannedAction { action: possible.choose(&mut rng)?, pick: Pick(rng.random_range(0..1000)) })
        });
        let mut steps: Vec<_> = steps.collect();
        // It comes first, so that the other actions meet Pods with the operator's previous image.
        if let Some(action) =
            actions::all().find(|it| it.name == "upgrade-operator").filter(|_| rng.random_bool(0.2))
        {
            steps.insert(0, PlannedAction { action, pick: Pick(rng.random_range(0..1000)) });
        }
        Self { seed: Some(seed), steps, shape }
    }

    /// Accepts the name of an action, and lists all names otherwise.
    pub fn action_name(name: &str) -> Result<String> {
        let known: Vec<&str> = actions::all().map(|action| action.name).collect();
        if known.contains(&name) {
            return Ok(name.to_owned());
        }
        Err(Error::other(format!("{name:?} is not an action; use {}", known.join(", "))))
    }

    /// The same plan without the steps of these actions. A known fault then hides no other.
    #[must_use]
    pub fn without(mut self, actions: &[String]) -> Self {
        self.steps.retain(|step| !actions.iter().any(|name| name == step.action.name));
        self
    }

    /// The plans that lack a half of the steps, and then those that lack one step.
    pub(super) fn shorter(&self) -> Vec<Self> {
        let (count, half) = (self.steps.len(), self.steps.len() / 2);
        let halves = [0..half, half..count].into_iter().filter(|_| count > 3);
        let singles = (0..count).map(|index| index..index + 1).filter(|_| count > 1);
        let without = |gap| {
            let mut plan = Self { seed: None, ..self.clone() };
            plan.steps.drain(gap);
            plan
        };
        halves.chain(singles).map(without).collect()
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let traits: Vec<&str> =
            TRAITS.iter().filter(|(one, _)| self.shape.has(*one)).map(|(_, name)| *name).collect();
        f.write_str(&traits.join(","))?;
        self.steps.iter().try_for_each(|step| write!(f, " {step}"))
    }
}

impl FromStr for Plan {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let mut words = text.split_whitespace();
        let shape = words.next().unwrap_or_default().split(',').map(|word| {
            let found = TRAITS.iter().find(|(_, name)| *name == word).map(|(one, _)| *one);
            let known = TRAITS.map(|(_, name)| name).join(", ");
            found.ok_or_else(|| Error::other(format!("{word:?} does not describe a site; use {known}")))
        });
        let shape = Shape(shape.collect::<Result<_>>()?);
        if shape.0.range(..=Trait::Pool).count() != 1 {
            return Err(Error::other("a plan needs exactly one of group, written and pool"));
        }
        let steps = words.map(|word| {
            let (name, pick) = word.split_once(':').unwrap_or((word, "0"));
            let action = actions::all().find(|action| action.name == name && (action.fits)(&shape));
            let action = action
                .ok_or_else(|| Error::other(format!("{name:?} is not an action for this kind of site")))?;
            let pick =
                pick.parse().map_err(|_| Error::other(format!("{word:?} needs a number after the colon")))?;
            Ok(PlannedAction { action, pick: Pick(pick) })
        });
        Ok(Self { seed: None, steps: steps.collect::<Result<_>>()?, shape })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_text_of_a_plan_gives_the_same_plan() {
        for seed in 0..200 {
            let text = Plan::of_seed(seed).to_string();
            assert_eq!(text, Plan::of_seed(seed).to_string());
            assert_eq!(text.parse::<Plan>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn every_action_is_drawn_and_has_a_name_of_its_own() {
        let drawn: BTreeSet<&str> =
            (0..500).flat_map(|seed| Plan::of_seed(seed).steps).map(|step| step.action.name).collect();
        assert_eq!(drawn.len(), actions::all().count());
    }

    #[test]
    fn a_mistyped_plan_names_the_word() {
        for (text, word) in [
            ("grup hold", "\"grup\""),
            ("group,pool", "exactly one"),
            ("group holt", "\"holt\""),
            ("pool delete-claims", "\"delete-claims\""),
            ("group hold:x", "\"hold:x\""),
        ] {
            let error = text.parse::<Plan>().unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }

    #[test]
    fn only_known_actions_can_be_left_out() {
        let plan: Plan = "pool hold:1 crash:2 hold:3".parse().unwrap();
        assert_eq!(plan.without(&[Plan::action_name("hold").unwrap()]).to_string(), "pool crash:2");
        let error = Plan::action_name("holt").unwrap_err().to_string();
        assert!(error.contains("\"holt\"") && error.contains("hold, "), "{error}");
    }

    #[test]
    fn shorter_plans_lack_a_half_or_one_step() {
        let shorter = |text: &str| {
            text.parse::<Plan>().unwrap().shorter().iter().map(Plan::to_string).collect::<Vec<_>>()
        };
        assert_eq!(
            shorter("pool hold:1 hold:2 hold:3 hold:4")[..3],
            ["pool hold:3 hold:4", "pool hold:1 hold:2", "pool hold:2 hold:3 hold:4"]
        );
        assert!(shorter("pool hold:1").is_empty());
    }
}
