//! The reconciler of a Garage site: pools, proofs, holds, replacements and rollouts.
//!
//! One reconciliation of a GarageCluster, from top to bottom (`controller/pass.rs`):
//!
//! ```text
//! trigger  a change to a GarageCluster, its GarageNodes, Pods,  caches      maps relevant changes to clusters
//!          DaemonSets, ConfigMaps, Services or budgets, or to   controller  one reconciliation per cluster at a time
//!          any Node; every 60 s, or 5 s during an operation     lease       only the leader continues
//!            |
//! read     the GarageCluster, live                              controller  `controller/read.rs`
//!          the other objects, from the caches                   reading     each Pod's Node and identity
//!          the observation, as data                             observe     and the facts derived from it
//!          Node and Pods of the member under maintenance, live  serviced    inputs of a hold and a replacement
//!          Garage, through one trusted endpoint                 garage      the Admin API client
//!            |
//! decide   what the site's members need                         pool        workloads, identities, layout
//!          what is proven, and which repair comes next          proof       `FullyReplicated`
//!          whose disk may be touched                            service     one hold or replacement at a time
//!          whether one more node may go down                    disruption  `DisruptionAllowed`
//!          which Pod restarts after a spec change               rollout     one member at a time
//!            |
//! write    one status write, before any action                  status      conditions and their messages
//!            |
//! act      service, rollout, pools, then one repair             act         actions are data, performed in one place
//! ```
//!
//! The admission webhook has already validated request annotations: `webhook/src/admission.rs` calls `crds/src/validate`.
//! [`hold`] handles `node-local-out-of-service`, and [`refill`] handles `node-local-replace-identity`. Each records its
//! intent in one reconciliation and acts in a later one, on fresh facts.
//!
//! `FLOORS` in `tests/tests/architecture.rs` lists which module may use which.
//!
//! Every decision is a pure function of an [`observe::Observation`], the object's status and the time. The effect of an
//! action is observed by the next reconciliation instead of remembered, so a process that is killed at any point resumes.

pub mod act;
mod backend;
pub mod caches;
pub mod clock;
mod cluster_facts;
mod compat;
pub mod controllers;
pub mod disruption;
mod finalizers;
pub mod garage;
pub mod last_check;
pub mod lease;
pub mod load;
pub mod maintenance;
mod node_names;
pub mod observe;
pub mod operate;
pub mod proof;
pub mod requeue;
pub mod rollout;
pub mod site;
mod spans;
pub mod status;
mod status_merge;
#[cfg(any(test, feature = "simulation"))]
pub mod testing;

pub use compat::*;
pub use spans::SPANS;
