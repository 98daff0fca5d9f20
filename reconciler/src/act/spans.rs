//! Spans of the writes to Kubernetes, for a collector of traces.

use tracing::Span;
use tracing::field::Empty;

use super::{Action, Outcome, Target};
use crate::SPANS;

/// Starts the span of a Kubernetes write. Calls to Garage have their own spans.
pub(super) fn write(action: &Action) -> Span {
    let Some(Target { kind, .. }) = action.target() else { return Span::none() };
    let verb = match action {
        Action::Patch { dry_run: true, .. } | Action::Delete { dry_run: true, .. } => "dry run",
        Action::KeepAnnotations { .. } => "apply",
        other => other.label(),
    };
    tracing::info_span!(
        target: SPANS,
        "kubernetes write",
        otel.kind = "client",
        otel.status_code = Empty,
        action = verb,
        kind = kind.as_str(),
        outcome = Empty,
    )
}

/// Records the outcome, with the label values of `garage_holdfast_actions_total`.
pub(super) fn done(span: &Span, outcome: &Outcome) {
    let word = match outcome {
        Outcome::Executed(_) => "executed",
        Outcome::NotExecuted(_) => "refused",
        Outcome::Unknown(_) => {
            span.record("otel.status_code", "error");
            "unknown"
        }
    };
    span.record("outcome", word);
}
