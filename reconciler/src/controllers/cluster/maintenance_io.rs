//! What a hold or a replacement needs before it is decided: its dry runs, and the protection of its request.

use kube::ResourceExt as _;

use super::read::{self, Live};
use super::{Error, Shared};
use crate::act::{Action, Outcome, Refusal};
use crate::decision::DryRun;
use crate::operations::maintenance;

/// The maximum number of attempts to protect a request in one reconcile.
const KEEP_TRIES: usize = 3;

/// Dry-runs the upcoming writes against the API server and its admission webhooks.
pub(super) async fn check(shared: &Shared, checks: &[Action]) -> Result<DryRun, Error> {
    for action in checks {
        match shared.context.write(action).await? {
            Outcome::Executed(_) => {}
            Outcome::NotExecuted(Refusal::Conflict(_) | Refusal::Later(_)) => {
                return Ok(DryRun::Inconclusive);
            }
            // A fail-closed webhook that is down answers so: the real write would fail as well.
            Outcome::Unknown(why) => return Ok(DryRun::Evaluated(Err(why))),
            Outcome::NotExecuted(refusal) => return Ok(DryRun::Evaluated(Err(refusal.to_string()))),
        }
    }
    Ok(DryRun::Evaluated(Ok(())))
}

/// Protects the requests that Flux would remove, before anything depends on them. Then reads the object again.
pub(super) async fn protect_from_flux(shared: &Shared, mut live: Live) -> Result<Live, Error> {
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    // Another client may write concurrently.
    for _ in 0..KEEP_TRIES {
        let Some(action) = maintenance::keep(&live.cluster, &live.raw) else { break };
        match shared.context.write(&action).await? {
            Outcome::Executed(_) => {
                tracing::info!(cluster = %name, "protected a request set with plain kubectl from removal by Flux");
            }
            Outcome::NotExecuted(Refusal::Conflict(_)) => {}
            outcome => {
                tracing::warn!(cluster = %name, ?outcome, "could not protect a request set with plain kubectl from removal by Flux");
                break;
            }
        }
        match read::live(&shared.context.client, &namespace, &name).await? {
            Some(fresh) if fresh.cluster.metadata.uid == live.cluster.metadata.uid => live = fresh,
            _ => break,
        }
    }
    Ok(live)
}
