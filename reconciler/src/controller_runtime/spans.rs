//! Tracing spans of a reconciliation and its Admin API calls. Without a trace collector their callsites are disabled
//! and no span is created. Spans contain no names other than the namespace and the cluster.

use tracing::Span;
use tracing::field::Empty;

/// The target of this crate's spans: a subscriber that wants no traces switches it off.
pub const SPANS: &str = "holdfast_reconciler::spans";

/// Starts the root span of one reconcile.
pub(crate) fn pass(namespace: Option<&str>, cluster: &str) -> Span {
    tracing::info_span!(
        target: SPANS,
        parent: None,
        "pass",
        otel.status_code = Empty,
        namespace = namespace.unwrap_or_default(),
        cluster,
        result = Empty,
    )
}

/// Begins the span of one call to a Garage process; `endpoint` is the call's name alone.
pub(crate) fn admin_call(endpoint: &str) -> Span {
    tracing::info_span!(
        target: SPANS,
        "admin call",
        otel.kind = "client",
        otel.status_code = Empty,
        endpoint,
        outcome = Empty,
    )
}

/// Records a call's outcome: `ok`, or why it has no usable response.
pub(crate) fn answered<T, E: std::fmt::Display>(span: &Span, answer: &Result<T, E>) {
    if span.is_disabled() {
        return;
    }
    match answer {
        Ok(_) => span.record("outcome", "ok"),
        Err(error) => {
            span.record("outcome", tracing::field::display(error)).record("otel.status_code", "error")
        }
    };
}
