//! The table of actions. To add one, write a function and give it a row in the `ALL` of its topic.
//!
//! An action tries what an administrator or a tool would try, and accepts a refusal. It records its requests in the [`World`], so
//! that the invariants can distinguish their consequences from a fault.

use futures::future::BoxFuture;

use super::plan::{Pick, Shape, Trait};
use super::world::World;
use crate::error::Result;

/// A row of the table: the name in a plan, the sites that the action fits, and its function.
macro_rules! action {
    ($name:literal, $fits:path, $run:path) => {
        super::Action { name: $name, fits: $fits, run: |world, pick| Box::pin($run(world, pick)) }
    };
}

mod access;
mod edits;
pub(super) mod factor;
mod nodes;
pub(super) mod operations;
mod operator;
pub(super) mod rebuild;
pub(super) mod replace_disk;
mod returns;
mod site;
mod trust;
pub(super) mod volumes;

#[derive(Debug)]
pub(super) struct Action {
    pub(super) name: &'static str,
    pub(super) fits: fn(&Shape) -> bool,
    pub(super) run: for<'a> fn(&'a mut World, Pick) -> BoxFuture<'a, Result<()>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Operations,
    Nodes,
    Site,
    Volumes,
    Returns,
    Edits,
    Access,
    Operator,
    Trust,
}

impl Topic {
    /// The topics of which a plan draws two.
    pub(super) const OF_THE_SITE: [Self; 7] =
        [Self::Operations, Self::Nodes, Self::Site, Self::Volumes, Self::Returns, Self::Edits, Self::Access];

    pub(super) fn actions(self) -> &'static [Action] {
        match self {
            Self::Operations => operations::ALL,
            Self::Nodes => nodes::ALL,
            Self::Site => site::ALL,
            Self::Volumes => volumes::ALL,
            Self::Returns => returns::ALL,
            Self::Edits => edits::ALL,
            Self::Access => access::ALL,
            Self::Operator => operator::ALL,
            Self::Trust => trust::ALL,
        }
    }
}

pub(super) fn all() -> impl Iterator<Item = &'static Action> {
    Topic::OF_THE_SITE.into_iter().chain([Topic::Operator, Topic::Trust]).flat_map(Topic::actions)
}

fn any(_: &Shape) -> bool {
    true
}

fn pool(shape: &Shape) -> bool {
    shape.has(Trait::Pool)
}

fn claims(shape: &Shape) -> bool {
    !pool(shape)
}

fn group(shape: &Shape) -> bool {
    shape.has(Trait::Group)
}

fn four(shape: &Shape) -> bool {
    shape.has(Trait::Four)
}

fn three(shape: &Shape) -> bool {
    shape.members() == 3
}
