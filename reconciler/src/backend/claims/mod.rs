//! Runs members on PersistentVolumeClaims. Each member is a GarageNode with one StatefulSet of a single replica, under the names
//! that garage-operator uses. The rules are in `docs/src/internals/rules/claims.md`.
//!
//! The default group only writes GarageNodes ([`group`]). Everything else follows from a GarageNode, whoever wrote it.

mod defaults;
pub(crate) mod endpoints;
pub(crate) mod gateway;
pub(crate) mod gateway_group;
pub(crate) mod group;
pub(crate) mod guards;
pub(crate) mod live;
mod member;
pub(crate) mod opt_in;
pub(crate) mod places;
mod protection;
pub(crate) mod rebuild;
pub(crate) mod released;
pub(crate) mod render;
pub(crate) mod retention;
mod retirement;
pub(crate) mod roster;
pub(crate) mod scale;
pub(crate) mod separation;
mod source;
pub(crate) mod spec;
pub(crate) mod switch;
#[cfg(test)]
mod tests;
pub(super) mod users;
pub(crate) mod volumes;
pub(crate) mod workloads;

pub(super) use member::ClaimsMember;
