//! Observe, plan, act: pools, proof, hold and refill of a Garage site.
//!
//! One pass over one GarageCluster, from top to bottom (`controller/pass.rs`):
//!
//! ```text
//! wake     a GarageCluster, a GarageNode, Pods, DaemonSets,     caches      which change is news, and whose
//!          ConfigMaps, Services or budgets of it; any Node;     controller  passes one at a time for each cluster
//!          or 60 s passed, 5 s while something is under way     lease       only the leader gets this far
//!            |
//! read     the GarageCluster, live                              controller  `controller/read.rs`
//!          the other objects, from the caches                   reading     who runs where, and answers as whom
//!          what a pass saw, as data                             observe     and what follows from it at once
//!          the serviced member's Node and Pods, live            serviced    what a hold and a refill both look at
//!          Garage, through one endpoint that is believed        garage      its Admin API
//!            |
//! decide   what the site's members lack                         pool        workloads, identities, layout
//!          what is proven, and which repair comes next          proof       `FullyReplicated`
//!          whose disk may be touched                            service     hold, or refill: one member at a time
//!          whether one more machine may go away                 disruption  `DisruptionAllowed`
//!          whose Pod is renewed after a change of the spec      rollout     one member at a time
//!            |
//! write    all of it as one status write, before any action     status      conditions, messages with places
//!            |
//! act      service, rollout, pools, then one repair              act         actions are data, performed in one place
//! ```
//!
//! Who asks for something by an annotation was judged before: `webhook/src/admission.rs` asks `crds/src/validate` when it is applied.
//! `node-local-out-of-service` is served by [`hold`], `node-local-replace-identity` by [`refill`]. Each writes what it is about to do in
//! one pass and does it in a later one, on facts that were read anew.
//!
//! Which room may use which stands in `tests/tests/architecture.rs` (`FLOORS`).
//!
//! Every decision is a pure function over an [`observe::Observation`], the object's status and a time. What an action
//! did is not remembered but seen by the next pass, so that a process killed at any point goes on.

pub mod act;
pub mod caches;
pub mod clock;
mod cluster_facts;
pub mod controller;
pub mod disruption;
mod finalizers;
pub mod garage;
pub mod hold;
pub mod last_check;
pub mod lease;
mod merging;
#[cfg(test)]
mod models;
pub mod observe;
pub mod pace;
mod places;
pub mod pool;
pub mod proof;
pub mod reading;
pub mod refill;
pub mod rollout;
pub mod service;
pub mod serviced;
#[cfg(any(test, feature = "simulation"))]
pub mod sim;
mod spans;
pub mod status;

pub use spans::SPANS;

#[cfg(test)]
mod testing;
