//! The conversion route. It converts long lists outside the serving thread.

use std::mem;

use axum::extract::State;
use axum::response::Response;
use holdfast_crds::resources::convert::review::{self, Answered, ReviewError};
use tokio::time::Instant;

use crate::exchange::Review;
use crate::limits::Share;
use crate::refusal::Refusal;
use crate::route::Route;
use crate::spans::shown;
use crate::uid;

/// Bodies above this are converted on a thread of their own: it is milliseconds of pure computing.
const INLINE_BYTES: usize = 128 << 10;

/// An answered conversion.
struct Converted {
    text: Vec<u8>,
    /// `success`, `failed` or `unreadable`.
    result: &'static str,
    answered: Answered,
    /// Covers `text`.
    share: Share,
}

pub(crate) async fn handle(State(route): State<Route>, mut review: Review) -> Result<Response, Refusal> {
    let (body, share) = (mem::take(&mut review.body), mem::replace(&mut review.share, route.budget.share()));
    let Converted { text, result, answered, share } = answer(body, share).await?;
    review.share = share;

    let (uid, desired, objects) = (shown(&answered.uid), shown(&answered.desired), answered.objects);
    if result == "success" {
        tracing::debug!(uid, objects, "converted");
    } else if let Some(times) = route.shared.lines.failed_conversions.due(Instant::now()) {
        tracing::warn!(uid, desired, objects, result, times, "a conversion failed");
    }
    review.span.record("objects", objects);
    #[expect(clippy::cast_precision_loss, reason = "a count of objects")]
    route.shared.metrics.converted.observe(objects as f64);
    Ok(review.answer(text, result))
}

/// Answers the review in `body`, which holds `share` of the budget.
async fn answer(body: Vec<u8>, share: Share) -> Result<Converted, Refusal> {
    if body.len() <= INLINE_BYTES {
        return convert(&body, share);
    }
    // The share moves with the body, because the thread continues even if the request is cancelled.
    tokio::task::spawn_blocking(move || convert(&body, share)).await.unwrap_or(Err(Refusal::Broken))
}

fn convert(body: &[u8], mut share: Share) -> Result<Converted, Refusal> {
    // Converting between carriers and fields adds a key and escapes. Spare capacity uses only address space, whereas too little
    // forces a copy of the output.
    let mut text = Vec::with_capacity(body.len() + body.len() / 2 + 256);
    match review::answer_within(body, &mut text, &mut |length| share.grow_to(length)) {
        Ok(answered) => {
            let result = if answered.failure.is_some() { "failed" } else { "success" };
            Ok(Converted { text, result, answered, share })
        }
        Err(ReviewError::OverBudget) => Err(Refusal::OVER_BUDGET),
        Err(ReviewError::NoUid) => Err(Refusal::NoUid),
        // The parser's message may quote the payload.
        Err(ReviewError::Unreadable(_)) => {
            let uid = uid::recover(body).ok_or(Refusal::NoUid)?;
            review::write_failed(
                &uid,
                "the ConversionReview is not JSON, or JSON of another shape",
                &mut text,
            );
            let answered = Answered { uid, desired: String::new(), objects: 0, failure: None };
            Ok(Converted { text, result: "unreadable", answered, share })
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use super::*;
    use crate::limits::Budget;

    #[test]
    fn an_answer_that_outgrows_the_budget_is_not_written_to_its_end() {
        let quotes = r#"\""#.repeat(10_000);
        let object = format!(
            r#"{{"apiVersion":"garage.rajsingh.info/v1beta2","kind":"GarageCluster","spec":{{"storage":{{"nodeLocalPools":["{quotes}"]}}}}}}"#
        );
        let body = format!(
            r#"{{"kind":"ConversionReview","apiVersion":"apiextensions.k8s.io/v1","request":{{"uid":"u","desiredAPIVersion":"garage.rajsingh.info/v1beta1","objects":[{object},{object}]}}}}"#
        );
        // Each quote and backslash is escaped once more.
        for (budget_bytes, expected) in [(body.len(), Some(Refusal::OVER_BUDGET)), (3 * body.len(), None)] {
            let mut share = Budget::new(budget_bytes).share();
            assert!(share.grow_to(body.len()));
            assert_eq!(convert(body.as_bytes(), share).err(), expected);
        }
    }

    #[test]
    fn a_conversion_that_nobody_waits_for_any_more_holds_its_share_until_it_ends() {
        let runtime =
            tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_all().build();
        runtime.unwrap().block_on(async {
            let (go_on, wait) = std::sync::mpsc::channel::<()>();
            let busy = tokio::task::spawn_blocking(move || wait.recv());
            let body = vec![b' '; 2 * INLINE_BYTES];
            let budget = Budget::new(body.len());
            let mut share = budget.share();
            assert!(share.grow_to(body.len()));
            let given_up = tokio::time::timeout(Duration::from_millis(10), answer(body, share)).await;
            assert!(given_up.is_err());
            assert!(!budget.share().grow_to(1), "the body is still there");
            drop(go_on);
            let _ = busy.await.unwrap();
            while !budget.share().grow_to(2 * INLINE_BYTES) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
    }
}
