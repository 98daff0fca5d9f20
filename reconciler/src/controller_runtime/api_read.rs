//! One read from the API server, with a deadline and the cause of its failure.

use std::time::Duration;

use holdfast_crds::reports::conditions::cut;

const DEADLINE: Duration = Duration::from_secs(5);
/// The most of a message that is kept, so that a condition has space for its advice.
const LONGEST: usize = 400;
/// The reason that kube gives an answer that is not a `Status`.
const NOT_A_STATUS: &str = "Failed to parse error data";

/// Why a read failed. The text can go into a condition: it does not quote the object, which may be a Secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Cause {
    /// The API server's own message, such as the permission that is missing.
    #[error("{0}")]
    Refused(String),
    #[error("the API server's answer cannot be parsed")]
    Malformed,
    #[error("the connection to the API server failed")]
    Connection,
    #[error("the API server did not answer in time")]
    Timeout,
}

impl From<kube::Error> for Cause {
    fn from(error: kube::Error) -> Self {
        match error {
            // The error page of a proxy.
            kube::Error::Api(status) if status.message.is_empty() || status.reason == NOT_A_STATUS => {
                Self::Refused(format!("the API server answered with status {}", status.code))
            }
            kube::Error::Api(status) => Self::Refused(cut(status.message, LONGEST)),
            kube::Error::SerdeError(_) | kube::Error::FromUtf8(_) => Self::Malformed,
            // Its details, such as a port, can change with each attempt, and would then change the status each time.
            error => {
                tracing::debug!(%error, "read from the API server");
                Self::Connection
            }
        }
    }
}

pub(crate) async fn within<T>(read: impl Future<Output = kube::Result<T>>) -> Result<T, Cause> {
    tokio::time::timeout(DEADLINE, read).await.map_or(Err(Cause::Timeout), |answer| Ok(answer?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn each_kind_of_failure_keeps_its_cause_and_none_quotes_the_object() {
        let fails = async |error| within::<()>(async { Err(error) }).await.unwrap_err();
        let status = kube::core::Status::failure("nodes is forbidden", "Forbidden");
        assert_eq!(fails(kube::Error::Api(Box::new(status))).await.to_string(), "nodes is forbidden");
        let page = kube::core::Status::failure("<html>", NOT_A_STATUS).with_code(502);
        assert_eq!(
            fails(kube::Error::Api(Box::new(page))).await.to_string(),
            "the API server answered with status 502"
        );
        let unparsed = serde_json::from_str::<u8>("\"a token\"").unwrap_err();
        assert_eq!(fails(kube::Error::SerdeError(unparsed)).await, Cause::Malformed);
        assert_eq!(fails(kube::Error::Service("reset".into())).await, Cause::Connection);
    }
}
