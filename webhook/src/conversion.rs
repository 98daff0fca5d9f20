//! The conversion route. It runs `holdfast_crds::resources::convert` on bytes, and converts long lists outside the serving threads.

use bytes::Bytes;
use holdfast_crds::resources::convert::review::{self, Answered};
use tokio::time::Instant;

use crate::limits::Share;
use crate::log_limit::LogLimiter;
use crate::spans::shown;
use crate::uid;

/// Bodies above this are converted on a thread of their own: it is milliseconds of pure computing.
const INLINE_BYTES: usize = 128 << 10;

/// An answered conversion.
pub(crate) struct Converted {
    /// The answer.
    pub bytes: Vec<u8>,
    /// `success` or `failed`.
    pub result: &'static str,
    /// The number of objects in the request.
    pub objects: usize,
    /// The response's share of the memory budget.
    pub share: Share,
    uid: String,
    /// The requested version.
    desired: String,
}

impl Converted {
    /// Its line in the log.
    pub fn log(&self, failed: &LogLimiter) {
        let Self { result, objects, .. } = self;
        let (uid, desired) = (shown(&self.uid), shown(&self.desired));
        if *result == "success" {
            tracing::debug!(uid, objects, "converted");
        } else if let Some(times) = failed.due(Instant::now()) {
            tracing::warn!(uid, desired, objects, result, times, "a conversion failed");
        }
    }
}

/// Why there is no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// There is no `uid` to answer to.
    NoUid,
    /// The response exceeds the remaining memory budget.
    OverBudget,
}

/// Answers the review in `body`, which holds `share` of the budget; the answer gets as much of it.
pub(crate) async fn answer(body: Bytes, share: Share) -> Result<Converted, Unanswered> {
    if body.len() <= INLINE_BYTES {
        return convert(&body, share);
    }
    // The share moves with the body, because the thread continues even if the request is cancelled.
    let converted = tokio::task::spawn_blocking(move || convert(&body, share));
    converted.await.unwrap_or(Err(Unanswered::NoUid))
}

fn convert(body: &[u8], mut share: Share) -> Result<Converted, Unanswered> {
    // Converting between carriers and fields adds a key and escapes. Spare capacity uses only address space, whereas too little
    // forces a copy of the output.
    let mut bytes = Vec::with_capacity(body.len() + body.len() / 2 + 256);
    let mut full = false;
    let answered = review::answer_within(body, &mut bytes, &mut |length| {
        full = !share.grow_to(length);
        !full
    });
    if full {
        return Err(Unanswered::OverBudget);
    }
    let Ok(answered) = answered else {
        // The parser's error message may quote the payload.
        let uid = uid::recover(body).ok_or(Unanswered::NoUid)?;
        bytes.clear();
        let why = "the ConversionReview is not JSON, or JSON of another shape";
        review::write_failed(&uid, why, &mut bytes);
        return Ok(Converted { bytes, result: "unreadable", objects: 0, share, uid, desired: String::new() });
    };
    let result = if answered.failure.is_some() { "failed" } else { "success" };
    let Answered { uid, desired, objects, .. } = answered;
    Ok(Converted { bytes, result, objects, share, uid, desired })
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
        for (budget_bytes, expected) in [(body.len(), Some(Unanswered::OverBudget)), (3 * body.len(), None)] {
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
            let body = Bytes::from(vec![b' '; 2 * INLINE_BYTES]);
            let budget = Budget::new(body.len());
            let mut share = budget.share();
            assert!(share.grow_to(body.len()));
            let given_up = tokio::time::timeout(Duration::from_millis(10), answer(body, share)).await;
            assert!(given_up.is_err());
            assert!(!budget.share().grow_to(1), "the body is still there");
            drop(go_on);
            let _ = busy.await.unwrap();
            while !budget.share().grow_to(budget.total()) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
    }
}
