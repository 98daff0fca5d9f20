//! Performs the steps of the trials of images (N161).

use super::{Error, Shared};
use crate::act::{Action, Outcome, Refusal};
use crate::backend::image_trial::{Start, Step};

pub(super) async fn act(shared: &Shared, steps: &[Step]) -> Result<(), Error> {
    let mut refusals = Vec::new();
    'steps: for step in steps {
        for action in &step.actions {
            if !shared.context.write(action).await?.executed() {
                continue 'steps;
            }
        }
        if let Some(start) = &step.start {
            refusals.extend(create(shared, start).await?.map(|why| start.refused(&why)));
        }
    }
    // A quota may have room for one trial at a time.
    if refusals.len() == steps.len() {
        for action in &refusals {
            shared.context.write(action).await?;
        }
    }
    Ok(())
}

/// Returns why the API server admits none of the Pods.
async fn create(shared: &Shared, start: &Start) -> Result<Option<String>, Error> {
    let mut first = None;
    for pod in &start.pods {
        match shared.context.write(&Action::Create(pod.clone())).await? {
            Outcome::NotExecuted(Refusal::Denied { message, .. }) => first = first.or(Some(message)),
            _ => return Ok(None),
        }
    }
    Ok(first)
}
