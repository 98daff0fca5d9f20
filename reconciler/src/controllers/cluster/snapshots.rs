//! The metadata snapshots that a rollout or a change of the replication factor has requested.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;

use crate::garage::Client;
use crate::operations::rollout::{Copied, Pending};

/// Snapshot requests since this process leads, by run of the Garage process. Losing one costs another snapshot.
#[derive(Debug, Clone, Default)]
pub(super) struct Copies(Arc<Mutex<BTreeMap<String, Copied>>>);

impl Copies {
    pub(super) fn now(&self) -> BTreeMap<String, Copied> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the previous state.
    fn set(&self, run: &str, copied: Copied) -> Option<Copied> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(run.to_owned(), copied)
    }

    /// Forgets the processes that no longer need a snapshot.
    pub(super) fn retain(&self, pending: &[Pending]) {
        let is_pending = |run: &String| pending.iter().any(|member| member.run.as_ref() == Some(run));
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|run, _| is_pending(run));
    }

    /// Sends a request. It takes as long as the database is large, so no reconcile waits for it.
    pub(super) fn begin(&self, client: Client, run: &str, node: NodeId) {
        let before = self.set(run, Copied::Making);
        let (copies, run) = (self.clone(), run.to_owned());
        tokio::spawn(async move {
            let asked = Time::new(Timestamp::now());
            let answer = client.request_snapshot(node).await;
            let state = Copied::after(before.as_ref(), asked, answer, Time::new(Timestamp::now()));
            tracing::info!(node = %node.short(), ?state, "metadata snapshot");
            copies.set(&run, state);
        });
    }
}
