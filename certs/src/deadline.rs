//! Bounds calls to the API server.

use std::time::Duration;

use crate::Error;

/// Deadline of one call.
pub(crate) const CALL_DEADLINE: Duration = Duration::from_secs(5);

/// Bounds a call and names it in the error.
pub(crate) async fn deadline<T>(
    what: &'static str,
    within: Duration,
    call: impl Future<Output = kube::Result<T>>,
) -> Result<T, Error> {
    match tokio::time::timeout(within, call).await {
        Ok(result) => result.map_err(|source| Error::Kube { what, source: Box::new(source) }),
        Err(_) => Err(Error::Deadline(what)),
    }
}
