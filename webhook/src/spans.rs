//! The tracing span of a request. Without a trace collector, its callsite is disabled and no span is created.

use tracing::Span;
use tracing::field::Empty;

/// The target of this crate's spans: a subscriber that wants no traces switches it off.
pub const SPANS: &str = "holdfast_webhook::spans";

/// The longest name that Kubernetes allows. A longer one does not come from an API server.
const LONGEST_NAME: usize = 253;

/// Begins the span of one request. It ends when it is dropped.
pub(crate) fn request(route: &'static str) -> Span {
    tracing::info_span!(
        target: SPANS,
        parent: None,
        "webhook request",
        otel.kind = "server",
        otel.status_code = Empty,
        route,
        result = Empty,
        verdict = Empty,
        rule = Empty,
        namespace = Empty,
        cluster = Empty,
        objects = Empty,
    )
}

/// Records the request's object in the span. For a GarageNode it records only the namespace, because the name contains the
/// Node's name.
pub(crate) fn record_object(span: &Span, namespace: Option<&str>, cluster: Option<&str>) {
    if span.is_disabled() {
        return;
    }
    for (field, name) in [("namespace", namespace), ("cluster", cluster)] {
        if let Some(name) = name.filter(|name| !name.is_empty() && name.len() <= LONGEST_NAME) {
            span.record(field, name);
        }
    }
}

/// Truncates a request's value for the log. The log format adds the quotes.
pub(crate) fn shown(value: &str) -> &str {
    value.char_indices().nth(LONGEST_NAME).and_then(|(end, _)| value.get(..end)).unwrap_or(value)
}

/// Records the outcome, with the same labels as the metrics.
pub(crate) fn ended(span: &Span, result: &'static str, fault: bool) {
    if fault {
        span.record("otel.status_code", "error");
    }
    span.record("result", result);
}
