//! Writes the status of a cluster, and handles conflicts and pruned fields.

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::Value;

use super::memory::{CONTESTED, Memory};
use super::read::{self, Live};
use super::{Error, Shared};
use crate::act::{self, Action, Answer, Outcome, Refusal};
use crate::status::{self, AfterConflict, NextStatus, StatusWrite};

/// H14: writes the status once. Returns false if another writer's newer evidence was kept instead.
pub(super) async fn write(
    shared: &Shared,
    live: &Live,
    next: &NextStatus,
    memory: &mut Memory,
    now: Timestamp,
) -> Result<bool, Error> {
    let generation = live.cluster.metadata.generation;
    let due = status::plan(&live.raw["status"], next, generation, now);
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    shared.metrics.record_status(&namespace, &name, next, due.is_some());
    let Some(due) = due else {
        memory.last = Some(live.raw["status"].clone());
        return Ok(true);
    };
    match write_once(shared, &live.cluster, &due, memory).await? {
        Written::Stored(stored) => {
            keep(shared, live, &due, stored, memory, now).await;
            Ok(true)
        }
        Written::Conflict => {
            let Some(fresh) = read::again(&shared.context.client, &live.cluster).await? else {
                return Ok(false);
            };
            if fresh.cluster.metadata.uid != live.cluster.metadata.uid {
                return Ok(false);
            }
            match status::after_conflict(&live.raw["status"], &fresh.raw["status"], next, generation, now) {
                AfterConflict::FreshWins => Ok(false),
                AfterConflict::Nothing => Ok(true),
                AfterConflict::Retry(due) => match write_once(shared, &fresh.cluster, &due, memory).await? {
                    Written::Stored(stored) => {
                        keep(shared, live, &due, stored, memory, now).await;
                        Ok(true)
                    }
                    // A second conflict. The next reconcile reads the result.
                    Written::Conflict => Ok(false),
                },
            }
        }
    }
}

enum Written {
    Stored(Value),
    Conflict,
}

async fn write_once(
    shared: &Shared,
    on: &GarageCluster,
    due: &StatusWrite,
    memory: &mut Memory,
) -> Result<Written, Error> {
    let (namespace, name) = (on.namespace().unwrap_or_default(), on.name_any());
    let version = on.metadata.resource_version.clone().unwrap_or_default();
    match shared.context.write(&due.action(&namespace, &name, &version)).await? {
        Outcome::Executed(Answer::Stored(stored)) => Ok(Written::Stored(stored)),
        Outcome::NotExecuted(Refusal::Conflict(_)) => Ok(Written::Conflict),
        Outcome::NotExecuted(refusal) => Err(Error::Status(refusal.to_string())),
        unclear => {
            // The write may have succeeded, and must not be mistaken for an external one.
            memory.last = None;
            Err(Error::Status(match unclear {
                Outcome::Unknown(why) => why,
                _ => "the API server's response did not contain the object".to_owned(),
            }))
        }
    }
}

/// Remembers what was stored, and reports pruned fields.
async fn keep(
    shared: &Shared,
    live: &Live,
    due: &StatusWrite,
    stored: Value,
    memory: &mut Memory,
    now: Timestamp,
) {
    let pruned = due.pruned(&stored);
    if !pruned.is_empty() {
        let fields: Vec<_> = pruned.into_iter().take(5).collect();
        let note =
            format!("the API server does not store {}; install the CRDs of this release", fields.join(", "));
        let event =
            act::Event::new(&live.cluster, true, ConditionType::StatusPruned.as_str().to_owned(), note);
        if let Ok(outcome) = shared.context.write(&Action::Event(event)).await
            && !outcome.executed()
        {
            tracing::debug!(?outcome, "event");
        }
        memory.guards.pruned = Some((fields, now.as_second() + CONTESTED));
    }
    memory.last = Some(stored["status"].clone());
}
