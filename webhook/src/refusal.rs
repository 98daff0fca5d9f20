//! The responses to requests that are not answered with a review.

use axum::Extension;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::{HeaderValue, RETRY_AFTER};

use crate::exchange::Outcome;

/// Why a request is not answered with a review.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("no such route")]
    NotFound,
    #[error("this route requires POST")]
    Method,
    #[error("this route requires application/json")]
    ContentType,
    #[error("the request has no body")]
    NoBody,
    #[error("the body is incomplete")]
    Broken,
    #[error("the body is too large: the limit of this route is {limit} bytes")]
    TooLarge { limit: usize },
    #[error("the request took too long")]
    Deadline,
    /// `limit` is the label of the metric.
    #[error("the server is overloaded, try again")]
    Overload { limit: &'static str },
    #[error("the body is not a review: it has no request.uid")]
    NoUid,
}

impl Refusal {
    /// The memory budget of the route is used up.
    pub(crate) const OVER_BUDGET: Self = Self::Overload { limit: "bytes" };

    /// Whether the client may still be sending a body that is not wanted.
    pub(crate) const fn leaves_body_unread(self) -> bool {
        matches!(self, Self::TooLarge { .. } | Self::Deadline | Self::Broken)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let (status, result) = match self {
            Self::NotFound => (StatusCode::NOT_FOUND, "not_found"),
            Self::Method => (StatusCode::METHOD_NOT_ALLOWED, "method"),
            Self::ContentType => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "content_type"),
            Self::NoBody => (StatusCode::BAD_REQUEST, "no_body"),
            Self::Broken => (StatusCode::BAD_REQUEST, "broken"),
            Self::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "too_large"),
            Self::Deadline => (StatusCode::REQUEST_TIMEOUT, "deadline"),
            Self::Overload { .. } => (StatusCode::TOO_MANY_REQUESTS, "overload"),
            Self::NoUid => (StatusCode::BAD_REQUEST, "no_uid"),
        };
        let retry =
            matches!(self, Self::Overload { .. }).then_some([(RETRY_AFTER, HeaderValue::from_static("1"))]);
        (status, retry, Extension(self), Extension(Outcome(result)), format!("{self}\n")).into_response()
    }
}
