//! Spans of the writes to Kubernetes, for a collector of traces.

use tracing::Span;
use tracing::field::Empty;

use super::{Action, Outcome};
use crate::SPANS;

/// Starts the span of a Kubernetes write. Calls to Garage have their own spans.
pub(super) fn write(action: &Action) -> Span {
    let (verb, kind) = match action {
        Action::Create(object) => ("create", object.kind),
        Action::Update(object) => ("update", object.kind),
        Action::Patch { target, dry_run: true, .. } | Action::Delete { target, dry_run: true, .. } => {
            ("dry run", target.kind)
        }
        Action::Patch { target, .. } => ("patch", target.kind),
        Action::MergeStatus { target, .. } => ("status", target.kind),
        Action::KeepAnnotations { target, .. } => ("apply", target.kind),
        Action::Delete { target, .. } => ("delete", target.kind),
        Action::Event(event) => ("event", event.regarding.kind),
        Action::ConnectNodes { .. }
        | Action::UpdateLayout { .. }
        | Action::ApplyLayout { .. }
        | Action::CreateLayout { .. }
        | Action::SkipDeadNodes { .. }
        | Action::LaunchRepair { .. }
        | Action::Scrub { .. }
        | Action::SetWorkerVariable { .. } => return Span::none(),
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
