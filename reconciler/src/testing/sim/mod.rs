//! An executable model of Garage, of the status write and of failures, and a simulator that drives
//! [`crate::operations::proof::step`] through seeded schedules. [`pools::World`] adds Kubernetes to the same model, for whole
//! reconciles.
//!
//! For tests only: it is compiled under `cfg(test)` or the feature `simulation`, never into the operator. The model
//! knows which items and blocks exist where, so an invariant can compare the proof's claims with the truth. The
//! behaviour of real Garage is in `docs/src/internals/rules/garage.md`.

pub(crate) mod answers;
pub mod claims;
pub mod garage;
pub(crate) mod invariants;
pub(crate) mod mutation;
#[cfg(test)]
mod nonsense;
pub mod observe;
pub mod pools;
#[cfg(test)]
pub(crate) mod reconcile;
pub(crate) mod rng;
pub mod schedule;
pub mod timed;
pub mod world;

#[cfg(test)]
mod tests;

pub use garage::{Alive, Garage, GarageVersion};
#[cfg(test)]
pub(crate) use mutation::Mutation;
#[cfg(test)]
pub(crate) use schedule::shrink;
pub use schedule::{Event, Schedule, run};
pub use world::World;
#[cfg(test)]
pub(crate) use world::{LaunchFault, PassFault, WriteFault};
