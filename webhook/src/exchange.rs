//! A review and its answer, each of which holds its bytes of the route's memory budget.

use std::error::Error as _;
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::{FromRequest, Request};
use axum::response::{IntoResponse, Response};
use axum_server::ConnectionShutdown;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use http_body_util::{BodyExt as _, LengthLimitError};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tracing::Span;

use crate::connection::Connection;
use crate::limits::{Place, Share};
use crate::refusal::Refusal;
use crate::route::Route;
use crate::server::Shared;

/// The `result` label of a response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outcome(pub &'static str);

/// The JSON body of a request. Unlike axum's own extractors, this one takes memory from the budget as the bytes arrive.
pub(crate) struct Review {
    pub body: Vec<u8>,
    /// Covers the body, and later the answer.
    pub share: Share,
    pub span: Span,
    /// Held only until the answer is ready. An unread answer costs only its bytes.
    _place: Place,
    connection: ConnectionShutdown,
    shared: Arc<Shared>,
}

impl FromRequest<Route> for Review {
    type Rejection = Refusal;

    async fn from_request(request: Request, route: &Route) -> Result<Self, Refusal> {
        let (mut head, body) = request.into_parts();
        if !is_json(&head.headers) {
            return Err(Refusal::ContentType);
        }
        let peer = head.extensions.get::<Arc<Connection>>().map(|connection| connection.peer);
        let (peer, connection) = peer.zip(head.extensions.remove()).ok_or(Refusal::Broken)?;
        let place = route.shared.requests.take(peer).ok_or(Refusal::Overload { limit: "requests" })?;
        let mut share = route.budget.share();
        Ok(Self {
            body: read(body, route, &mut share).await?,
            share,
            span: head.extensions.remove().unwrap_or_else(Span::none),
            _place: place,
            connection,
            shared: route.shared.clone(),
        })
    }
}

fn is_json(headers: &HeaderMap) -> bool {
    let media = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    media.is_some_and(|media| media.trim().eq_ignore_ascii_case("application/json"))
}

async fn read(mut body: Body, route: &Route, share: &mut Share) -> Result<Vec<u8>, Refusal> {
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| match error.source() {
            Some(cause) if cause.is::<LengthLimitError>() => route.too_large(),
            _ => Refusal::Broken,
        })?;
        let Some(data) = frame.data_ref() else { continue };
        if !share.grow_to(bytes.len() + data.len()) {
            return Err(Refusal::OVER_BUDGET);
        }
        bytes.extend_from_slice(data);
    }
    if bytes.is_empty() { Err(Refusal::NoBody) } else { Ok(bytes) }
}

impl Review {
    /// The response with this JSON text and this `result` label.
    pub(crate) fn answer(self, text: Vec<u8>, result: &'static str) -> Response {
        let Self { mut share, connection, shared, .. } = self;
        share.shrink_to(text.len());
        let stall_timer = AbortOnDropHandle::new(tokio::spawn(async move {
            tokio::time::sleep(shared.config.stall_timeout).await;
            if let Some(connections) = shared.lines.stalled_connections.due(Instant::now()) {
                tracing::info!(connections, "dropping a stalled connection");
            }
            connection.shutdown();
        }));
        let body = Bytes::from_owner(Answer { text, _share: share, _stall_timer: stall_timer });
        ([(CONTENT_TYPE, HeaderValue::from_static("application/json"))], Extension(Outcome(result)), body)
            .into_response()
    }
}

/// The body of a response. A connection takes all of it long before the client reads it, so the bytes themselves own the share.
struct Answer {
    text: Vec<u8>,
    _share: Share,
    /// Closes the connection of a client that does not read, which would otherwise keep the share for ever.
    _stall_timer: AbortOnDropHandle<()>,
}

impl AsRef<[u8]> for Answer {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}
