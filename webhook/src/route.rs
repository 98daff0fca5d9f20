//! Handles one request: selects the route, reserves memory, reads the body and responds.

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use holdfast_crds::validate::Kind;
use http::header::{ALLOW, CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use http::{Method, Request, Response, StatusCode, Version};
use http_body_util::Full;
use hyper::body::Incoming;
use tokio::time::Instant;
use tracing::Span;

use crate::body::{self, BodyError};
use crate::connection::InFlight;
use crate::conversion::Unanswered;
use crate::limits::Share;
use crate::metrics::{RequestLabels, RouteLabel, VerdictLabels};
use crate::server::Shared;
use crate::{admission, buckets, conversion, spans, warn};

/// Path of the conversion route.
pub const CONVERT_PATH: &str = "/convert";
/// Path of the admission route for GarageCluster, both versions.
pub const CLUSTER_PATH: &str = "/validate-garage-rajsingh-info-v1beta2-garagecluster";
/// Path of the admission route for GarageNode.
pub const NODE_PATH: &str = "/validate-garage-rajsingh-info-v1beta1-garagenode";
/// Path of the route that only warns, for GarageCluster and GarageNode.
pub const WARN_PATH: &str = "/warn-garage-rajsingh-info";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Convert,
    Warn,
    Validate(Kind),
    Buckets,
}

impl Route {
    fn of(path: &str) -> Option<Self> {
        match path {
            CONVERT_PATH => Some(Self::Convert),
            WARN_PATH => Some(Self::Warn),
            CLUSTER_PATH => Some(Self::Validate(Kind::GarageCluster)),
            NODE_PATH => Some(Self::Validate(Kind::GarageNode)),
            buckets::BUCKETS_PATH => Some(Self::Buckets),
            _ => None,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Convert => "convert",
            Self::Warn => "warn",
            Self::Validate(Kind::GarageCluster) => "garagecluster",
            Self::Validate(Kind::GarageNode) => "garagenode",
            Self::Buckets => "buckets",
        }
    }
}

/// A request that is not answered with a review.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refused {
    NotFound,
    Method,
    ContentType,
    NoBody,
    Broken,
    TooLarge,
    Deadline,
    /// Which limit.
    Overload(&'static str),
    NoUid,
}

impl Refused {
    const fn status(self) -> StatusCode {
        match self {
            Self::NotFound => StatusCode::NOT_FOUND,
            Self::Method => StatusCode::METHOD_NOT_ALLOWED,
            Self::ContentType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::NoBody | Self::Broken | Self::NoUid => StatusCode::BAD_REQUEST,
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Deadline => StatusCode::REQUEST_TIMEOUT,
            Self::Overload(_) => StatusCode::TOO_MANY_REQUESTS,
        }
    }

    /// The label of a metric.
    const fn result(self) -> &'static str {
        match self {
            Self::NotFound => "not_found",
            Self::Method => "method",
            Self::ContentType => "content_type",
            Self::NoBody => "no_body",
            Self::Broken => "broken",
            Self::TooLarge => "too_large",
            Self::Deadline => "deadline",
            Self::Overload(_) => "overload",
            Self::NoUid => "no_uid",
        }
    }

    const fn text(self) -> &'static str {
        match self {
            Self::NotFound => "no such route\n",
            Self::Method => "this route requires POST\n",
            Self::ContentType => "this route requires application/json\n",
            Self::NoBody => "the request has no body\n",
            Self::Broken => "the body is incomplete\n",
            Self::TooLarge => "the body is too large\n",
            Self::Deadline => "the request took too long\n",
            Self::Overload(_) => "the server is overloaded, try again\n",
            Self::NoUid => "the body is not a review: it has no request.uid\n",
        }
    }
}

/// The results of an answered review that are failures rather than decisions.
const FAULTS: [&str; 3] = ["undecided", "unreadable", "failed"];

/// The response to a review.
struct Answer {
    text: Vec<u8>,
    /// The outcome, as a metric label.
    result: &'static str,
    /// The response's share of the memory budget.
    share: Share,
}

/// Answers one request.
pub(crate) async fn handle(
    request: Request<Incoming>,
    peer: IpAddr,
    shared: &Arc<Shared>,
    mut in_flight: InFlight,
) -> Response<Full<Bytes>> {
    let begun = Instant::now();
    let route = Route::of(request.uri().path());
    let version = request.version();
    let name = route.map_or("other", Route::name);
    let span = spans::request(name);
    let leaving = !shared.open.load(Ordering::Relaxed) && version < Version::HTTP_2;
    let outcome = match taken(route, request) {
        Ok((route, body)) => serve(route, body, peer, shared, &span).await,
        Err(refused) => Err(refused),
    };
    in_flight.answered();
    let (mut response, result) = match outcome {
        Ok(Answer { text, result, share }) => {
            let mut response = Response::new(body::answer(text, (share, in_flight)));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
            (response, result)
        }
        Err(refused) => {
            if let Refused::Overload(limit) = refused {
                shared.metrics.overloaded(limit);
            }
            let result = refused.result();
            if let Some(times) = shared.lines.refused_requests.due(begun) {
                tracing::info!(route = name, result, times, "a request was rejected");
            }
            (refusal(refused, version, in_flight), result)
        }
    };
    if leaving {
        // The API server calls by HTTP/1.1: a review that it sends while an idle connection is closed would be lost.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    spans::ended(&span, result, !response.status().is_success() || FAULTS.contains(&result));
    shared.metrics.requests.get_or_create(&RequestLabels { route: name, result }).inc();
    shared.metrics.duration.get_or_create(&RouteLabel { route: name }).observe(begun.elapsed().as_secs_f64());
    response
}

fn refusal(refused: Refused, version: Version, in_flight: InFlight) -> Response<Full<Bytes>> {
    let mut response = Response::new(body::answer(refused.text(), in_flight));
    *response.status_mut() = refused.status();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    match refused {
        Refused::Overload(_) => drop(headers.insert(RETRY_AFTER, HeaderValue::from_static("1"))),
        Refused::Method => drop(headers.insert(ALLOW, HeaderValue::from_static("POST"))),
        // The rest of the body is not wanted.
        Refused::TooLarge | Refused::Deadline | Refused::Broken if version < Version::HTTP_2 => {
            drop(headers.insert(CONNECTION, HeaderValue::from_static("close")));
        }
        _ => {}
    }
    response
}

fn is_json(request: &Request<Incoming>) -> bool {
    request.headers().get(CONTENT_TYPE).and_then(|v| v.to_str().ok()).is_some_and(|v| {
        v.split(';').next().is_some_and(|media| media.trim().eq_ignore_ascii_case("application/json"))
    })
}

/// Validates the head of a request and extracts what the handler needs.
fn taken(route: Option<Route>, request: Request<Incoming>) -> Result<(Route, Incoming), Refused> {
    let route = route.ok_or(Refused::NotFound)?;
    if request.method() != Method::POST {
        return Err(Refused::Method);
    }
    if !is_json(&request) {
        return Err(Refused::ContentType);
    }
    Ok((route, request.into_body()))
}

async fn serve(
    route: Route,
    body: Incoming,
    peer: IpAddr,
    shared: &Arc<Shared>,
    span: &Span,
) -> Result<Answer, Refused> {
    // The slot is held only until the response is ready. An unread response costs only its bytes.
    let _place = shared.requests.take(peer).ok_or(Refused::Overload("requests"))?;
    let config = &shared.config;
    let (limit, budget, deadline): (usize, _, Duration) = match route {
        Route::Validate(_) | Route::Buckets | Route::Warn => {
            (config.admission_body_limit, &shared.admission_budget, config.admission_deadline)
        }
        Route::Convert => {
            (shared.conversion_budget.total(), &shared.conversion_budget, config.conversion_deadline)
        }
    };
    let mut share = budget.share();
    let work = pin!(async move {
        let body = body::read(body, limit, &mut share).await.map_err(|e| match e {
            BodyError::TooLarge => Refused::TooLarge,
            BodyError::Overload => Refused::Overload("bytes"),
            BodyError::Broken => Refused::Broken,
        })?;
        if body.is_empty() {
            return Err(Refused::NoBody);
        }
        match route {
            Route::Validate(kind) => {
                let (text, result) = validate(kind, &body, shared, span).await?;
                Ok(Answer { text, result, share })
            }
            Route::Buckets => {
                let (text, labels) = buckets::answer(&body, &*shared.lookups).await.ok_or(Refused::NoUid)?;
                span.record("verdict", labels.verdict).record("rule", labels.rule);
                shared.metrics.verdicts.get_or_create(&labels).inc();
                Ok(Answer { text, result: labels.verdict, share })
            }
            Route::Warn => {
                let text = warn::answer(&body, &*shared.lookups).await.ok_or(Refused::NoUid)?;
                Ok(Answer { text, result: "allowed", share })
            }
            Route::Convert => convert(body, share, shared, span).await,
        }
    });
    let mut answer = tokio::time::timeout(deadline, work).await.unwrap_or(Err(Refused::Deadline))?;
    answer.share.shrink_to(answer.text.len());
    Ok(answer)
}

async fn validate(
    kind: Kind,
    body: &[u8],
    shared: &Shared,
    span: &Span,
) -> Result<(Vec<u8>, &'static str), Refused> {
    let mut out = Vec::with_capacity(512);
    let decision = admission::answer(kind, body, &*shared.lookups, &mut out, span, &shared.lines).await;
    let decision = decision.ok_or(Refused::NoUid)?;
    span.record("verdict", decision.verdict).record("rule", decision.rule);
    let labels =
        VerdictLabels { kind: admission::kind_name(kind), verdict: decision.verdict, rule: decision.rule };
    shared.metrics.verdicts.get_or_create(&labels).inc();
    Ok((out, decision.verdict))
}

async fn convert(body: Bytes, share: Share, shared: &Shared, span: &Span) -> Result<Answer, Refused> {
    let converted = conversion::answer(body, share).await.map_err(|why| match why {
        Unanswered::NoUid => Refused::NoUid,
        Unanswered::OverBudget => Refused::Overload("bytes"),
    })?;
    converted.log(&shared.lines.failed_conversions);
    span.record("objects", converted.objects);
    #[expect(clippy::cast_precision_loss, reason = "a count of objects")]
    shared.metrics.converted.observe(converted.objects as f64);
    Ok(Answer { text: converted.bytes, result: converted.result, share: converted.share })
}
