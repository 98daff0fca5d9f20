//! The operator's controllers, and the decisions that they take about a Garage site.
//!
//! Each controller is a folder in [`controllers`]. One reconciliation of a GarageCluster (`controllers/cluster/reconcile.rs`) uses
//! these modules, from top to bottom:
//!
//! ```text
//! trigger  a change to a GarageCluster, to an object of its site  caches       maps relevant changes to clusters
//!          or to any Node; a timer of 60 s, or of 5 s during an   controllers  one reconciliation per cluster at a time
//!          operation                                              lease        only the leader continues
//!            |
//! read     the GarageCluster, live                                controllers  `cluster/read.rs`
//!          the other objects, from the caches                     load         and the identity of each Pod
//!          Garage, through one trusted endpoint                   garage       the Admin API client
//!          what the other sites report                            federation   only on a federated site
//!          all of it, as data                                     observe      and the facts derived from it
//!            |
//! decide   pure functions, which call the planners below          decision     or returns what must be read first
//!          what the site's members need                           site_plan    calls the next two in order
//!            what every site has                                  site         Secrets, configuration, layout, refill speed
//!            how a member runs                                    backend      node-local pools, claims
//!          which disk shows signs of failing                      health       corrupt blocks, scrubs, workers
//!          which member reads its blocks next                     content      `ContentVerified`
//!          what is proven, and which repair comes next            proof        `FullyReplicated`
//!          which step changes the RPC secret                      rpc_secret   `RpcSecretChanged`
//!          which step raises the replication factor               factor       `ReplicationFactorRaised`
//!          whose disk may be touched                              maintenance  one operation at a time
//!          how a member leaves the site                           removal      `MemberRemoved`
//!          which member is rebuilt next                           rebuild      `MembersRebuilt`
//!          whether a member or a machine may go down              disruption   `DisruptionAllowed`
//!          which Pod restarts after a change of spec or token     rollout      one member at a time
//!          which gateway gets clients, a role or a new Pod        gateways     `GatewaysReady`
//!          which site has the turn, and which node is dialed      federation   `FederationReady`
//!          which step of a disk replacement comes next            replace_disk `DiskReplaced`
//!          which Job copies or restores the buckets               off_site     `CopiedOffSite`
//!            |
//! write    one status write, before any action                    status       conditions and their messages
//!            |
//! act      one ordered list, from maintenance to the ledger       act          actions are data, and one executor performs them
//! ```
//!
//! `caches` and `load` are in [`site_objects`], `lease` is in [`controller_runtime`], and the operations are in [`operations`].
//!
//! The admission webhook has already validated the request annotations, which `crds/src/operations/requests/table.rs` lists.
//! [`operations::maintenance::hold`] handles `node-local-out-of-service`, and [`operations::maintenance::refill`] handles `node-local-replace-identity`.
//! Each records its intent in one reconciliation and acts in a later one, on fresh facts.
//!
//! Every decision is a pure function of an [`observe::Observation`], the object's status and the time. The effect of an
//! action is observed by the next reconciliation instead of remembered, so a process that is killed at any point resumes.
//!
//! Buckets, keys, grants and handles are reconciled by `controllers/buckets`, whose decisions are in `buckets`.
//!
//! `LAYERS` in `tests/checks/architecture/layers.rs` lists which module may use which. `testing` holds the simulation, the models
//! and the fixtures.

pub mod act;
mod backend;
mod buckets;
pub mod controller_runtime;
pub mod controllers;
mod decision;
pub mod garage;
mod node_names;
pub mod observe;
pub mod operations;
pub mod site;
pub mod site_objects;
pub(crate) mod site_plan;
pub mod site_requests;
pub mod status;
#[cfg(any(test, feature = "simulation"))]
pub mod testing;

pub use controller_runtime::spans::SPANS;
