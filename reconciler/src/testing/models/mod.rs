//! Model checking of the pure steps: every order of reconciliations, writes, responses, crashes and external changes, within bounds.
//!
//! The models call the operator's own functions; only their environment (an API server, Garage, machines) is modelled.
//! Each bounds the clock and the number of faults, so its states are finite and all of them are explored. A model that
//! cannot fail shows nothing, so each has seeded bugs that the checker must find, and fails when it sees fewer states than
//! it should.
//!
//! | model | operator code under test | what holds in every order of events |
//! | --- | --- | --- |
//! | `lease` | `decide`, `observe`, the written Lease, until when leadership holds | never two leaders, nor two replicas that write; somebody leads soon |
//! | `turns` | `proof::step` and `after_launch` on `status.redundancy` | never two repairs of one proof; no launch that status does not tell; a proof ends |
//! | `sites` | `proof::step` of each site of a federation | no block repairs of two sites side by side but for one turn; every proof ends |
//! | `federation` | `federation::turn::step` of each site | at most one site may take a member down; each gets its turn |
//! | `hold` | `hold::step` on `status.nodeLocalService` | "safe" only while no process of the member runs; it becomes safe, and comes back |
//! | `refill` | `refill::step` on `status.nodeLocalService` and the layout | never both identities in the layout, never neither; one apply of ours |
//! | `replace_disk` | the request, the record and the claims of a disk replacement | no old volume is erased, no used one is started on; it ends or asks |
//! | `rollouts` | `rollout::step` on `status.memberRollout` | never two members down at once, or lacking what was written; each gets the change |
//! | `catch_up` | `evidence::step` and the early end of a proof | no earlier "yes" while a stop would fail clients, or while a row or a file is missing |
//! | `transit` | `transit::follow` and `layout_change::check` | no growth, removal, successor or cancellation deletes a copy; each is applied in the end |
//! | rotation, in `certs/src/model.rs` | the stored state, its steps, the bundles, whether a certificate still fits | what is served is trusted at every moment; a rotation ends |
//!
//! `cargo test --workspace --lib -- model --nocapture` prints how many states each model explored. `HOLDFAST_MODEL_FAULTS` and
//! `HOLDFAST_MODEL_END` extend the search beyond the time limit of a test. The longest runs need optimized code: `tests/simulation.sh`,
//! which `make soak` runs.
// States are small and numerous, and a model lists each action separately.
#![allow(clippy::large_enum_variant, clippy::match_same_arms, clippy::option_option)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

mod catch_up;
mod federation;
mod hold;
mod lease;
mod refill;
mod replace_disk;
mod rollouts;
mod sites;
mod transit;
mod turns;

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Instant;

use stateright::{Checker, HasDiscoveries, Model};

/// The bounds of a model: the end of its clock, and the number of faults per run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) end: i64,
    pub(crate) faults: u8,
}

impl Bounds {
    /// Bounds that are explored within seconds. `HOLDFAST_MODEL_FAULTS` and `HOLDFAST_MODEL_END` extend them.
    pub(crate) fn of(end: i64, faults: u8) -> Self {
        fn set<T: std::str::FromStr>(name: &str) -> Option<T> {
            std::env::var(name).ok()?.parse().ok()
        }
        Self {
            end: set("HOLDFAST_MODEL_END").unwrap_or(end),
            faults: set("HOLDFAST_MODEL_FAULTS").unwrap_or(faults),
        }
    }
}

/// A part of the status as the API server keeps it. A state of a model is looked up by its hash far more often than a status is
/// written, so each is hashed once.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stored<T> {
    hash: u64,
    record: Option<Arc<T>>,
}

impl<T: serde::Serialize> Stored<T> {
    pub(crate) fn new(record: Option<T>) -> Self {
        let mut hasher = DefaultHasher::new();
        serde_json::to_string(&record).unwrap().hash(&mut hasher);
        Self { hash: hasher.finish(), record: record.map(Arc::new) }
    }

    pub(crate) fn get(&self) -> Option<&T> {
        self.record.as_deref()
    }
}

impl<T: PartialEq> Eq for Stored<T> {}

impl<T> Hash for Stored<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

/// Whether it is tried from this state how things end when nothing fails any more. That takes long, so it is one in 16.
pub(crate) fn is_sample<S: Hash>(state: &S) -> bool {
    let mut hasher = DefaultHasher::new();
    state.hash(&mut hasher);
    hasher.finish().is_multiple_of(16)
}

/// The number of states that fit in memory. A model with more does not count as explored.
const MOST: usize = 20_000_000;

/// Explores every state. Fails if a property is violated, or if there are fewer states than `at_least`, because a model that
/// explores nothing proves nothing.
pub(crate) fn check<M>(name: &str, model: M, at_least: usize)
where
    M: Model + Send + Sync + 'static,
    M::State: Hash + Debug + Clone + PartialEq + Send + Sync + 'static,
    M::Action: Debug + Clone + PartialEq,
{
    let begun = Instant::now();
    // Examples are found early, but the remaining states are still explored.
    let never = HasDiscoveries::AllOf(["no such property"].into());
    let checker = model.checker().threads(2).finish_when(never).target_state_count(MOST).spawn_bfs().join();
    let (states, depth, took) = (checker.unique_state_count(), checker.max_depth(), begun.elapsed());
    println!("model {name}: {states} states, {depth} deep, {:.1} s", took.as_secs_f32());
    checker.assert_properties();
    assert!(checker.state_count() < MOST, "model {name} was not looked at to its end");
    assert!(states >= at_least, "model {name} has only {states} states");
}

/// A seeded bug: the checker must find that it breaks `property`.
pub(crate) fn catches<M>(name: &str, model: M, property: &'static str)
where
    M: Model + Send + Sync + 'static,
    M::State: Hash + Debug + Clone + PartialEq + Send + Sync + 'static,
    M::Action: Debug + Clone + PartialEq,
{
    let broken = HasDiscoveries::AnyOf([property].into());
    let checker = model.checker().threads(2).finish_when(broken).spawn_bfs().join();
    let path = checker.discovery(property).unwrap_or_else(|| panic!("the bug {name} was not found"));
    println!("bug {name}: {property:?} broken after {} steps", path.into_actions().len());
}
