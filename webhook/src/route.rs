//! The axum application: the routes, their limits, and what is recorded about each request.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any, post};
use axum::{Extension, Router};
use axum_server::ConnectionShutdown;
use holdfast_crds::validate::Kind;
use http::header::{CONNECTION, HeaderValue};
use http::{StatusCode, Version};
use tokio::time::Instant;
use tower_http::limit::RequestBodyLimitLayer;
use tower_http::timeout::TimeoutLayer;

use crate::connection::Connection;
use crate::exchange::{Outcome, Review};
use crate::limits::Budget;
use crate::metrics::{RequestLabels, RouteLabel};
use crate::refusal::Refusal;
use crate::server::Shared;
use crate::{admission, buckets, conversion, spans, warn};

/// Path of the conversion route.
pub const CONVERT_PATH: &str = "/convert";
/// Path of the admission route for GarageCluster, both versions.
pub const CLUSTER_PATH: &str = "/validate-garage-rajsingh-info-v1beta2-garagecluster";
/// Path of the admission route for GarageNode.
pub const NODE_PATH: &str = "/validate-garage-rajsingh-info-v1beta1-garagenode";
/// Path of the admission route for GarageBucket, GarageKey and GarageReferenceGrant.
pub(crate) const BUCKETS_PATH: &str = "/validate-garage-rajsingh-info-v1beta1-buckets";
/// Path of the route that only warns, for GarageCluster and GarageNode.
pub(crate) const WARN_PATH: &str = "/warn-garage-rajsingh-info";

/// The results of an answered review that are failures rather than decisions.
const FAULTS: [&str; 3] = ["undecided", "unreadable", "failed"];

/// The state of one route.
#[derive(Clone)]
pub(crate) struct Route {
    /// Its label in metrics, spans and logs.
    name: &'static str,
    /// Bytes of one request body.
    body_limit: usize,
    /// For one request, its body included.
    deadline: Duration,
    pub budget: Budget,
    pub shared: Arc<Shared>,
}

/// The application. Each request must carry its [`Connection`].
pub(crate) fn router(shared: &Arc<Shared>) -> Router {
    let config = &shared.config;
    let admission_budget = Budget::new(config.admission_budget);
    let admission = |name| Route {
        name,
        body_limit: config.admission_body_limit,
        deadline: config.admission_deadline,
        budget: admission_budget.clone(),
        shared: shared.clone(),
    };
    let conversion = Route {
        name: "convert",
        body_limit: config.conversion_budget,
        deadline: config.conversion_deadline,
        budget: Budget::new(config.conversion_budget),
        shared: shared.clone(),
    };
    let validate = |kind| move |route: State<Route>, review: Review| admission::handle(kind, route, review);
    Router::new()
        .route(CONVERT_PATH, reviews(conversion, conversion::handle))
        .route(CLUSTER_PATH, reviews(admission("garagecluster"), validate(Kind::GarageCluster)))
        .route(NODE_PATH, reviews(admission("garagenode"), validate(Kind::GarageNode)))
        .route(BUCKETS_PATH, reviews(admission("buckets"), buckets::handle))
        .route(WARN_PATH, reviews(admission("warn"), warn::handle))
        .fallback(any(async || Refusal::NotFound).layer(from_fn_with_state(admission("other"), observe)))
}

/// Serves reviews with `handler`, within the limits of `route`.
fn reviews<T: 'static>(route: Route, handler: impl Handler<T, Route>) -> MethodRouter {
    let limits = (
        TimeoutLayer::with_status_code(StatusCode::REQUEST_TIMEOUT, route.deadline),
        RequestBodyLimitLayer::new(route.body_limit),
    );
    post(handler)
        .fallback(async || Refusal::Method)
        .layer((from_fn_with_state(route.clone(), observe), limits))
        .with_state(route)
}

impl Route {
    /// The refusal of a body that exceeds this route's limit.
    pub(crate) const fn too_large(&self) -> Refusal {
        Refusal::TooLarge { limit: self.body_limit }
    }
}

/// Records a request in its connection, its span, the metrics and the log.
async fn observe(
    State(route): State<Route>,
    Extension(connection): Extension<Arc<Connection>>,
    Extension(shutdown): Extension<ConnectionShutdown>,
    mut request: Request,
    next: Next,
) -> Response {
    let (begun, name, shared) = (Instant::now(), route.name, &route.shared);
    let (version, span) = (request.version(), spans::request(name));
    connection.begin_request(&shutdown, shared);
    connection.restart_idle_timer(shutdown, &shared.config);
    request.extensions_mut().insert(span.clone());

    let response = next.run(request).await;
    connection.end_request();
    // The layers of tower-http answer with little more than a status.
    let mut response = match response.status() {
        StatusCode::PAYLOAD_TOO_LARGE => route.too_large().into_response(),
        StatusCode::REQUEST_TIMEOUT => Refusal::Deadline.into_response(),
        _ => response,
    };
    let refusal = response.extensions().get::<Refusal>().copied();
    let result = response.extensions().get::<Outcome>().map_or("broken", |outcome| outcome.0);

    // The API server calls by HTTP/1.1. During a shutdown, a review that it sends while an idle connection is closed would be
    // lost, so each response ends its connection.
    let closes = !shared.open.load(Ordering::Relaxed) || refusal.is_some_and(Refusal::leaves_body_unread);
    if closes && version < Version::HTTP_2 {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    if let Some(Refusal::Overload { limit }) = refusal {
        shared.metrics.overloaded(limit);
    }
    if let Some(times) = refusal.and_then(|_| shared.lines.refused_requests.due(begun)) {
        tracing::info!(route = name, result, times, "a request was rejected");
    }
    spans::ended(&span, result, !response.status().is_success() || FAULTS.contains(&result));
    shared.metrics.requests.get_or_create(&RequestLabels { route: name, result }).inc();
    shared.metrics.duration.get_or_create(&RouteLabel { route: name }).observe(begun.elapsed().as_secs_f64());
    response
}
