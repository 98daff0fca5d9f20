//! Structured logging to standard error, and the tracing layer.

use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, fmt};

use crate::cli::LogFormat;
use crate::traces::{SPANS, Traces};

/// Starts logging. The error names the filter that does not parse.
///
/// Spans are for a collector and never in the log. Without one their targets are off for the whole process, whatever
/// the log's filter says: no span is ever made.
pub(crate) fn start(filter: &str, format: LogFormat, traces: Option<&Traces>) -> Result<(), String> {
    check(filter)?;
    let mut filter = EnvFilter::builder().parse(filter).map_err(|e| {
        format!("--log {filter:?} is not a log filter ({e}); use a value such as info, or info,holdfast_reconciler=debug")
    })?;
    for target in SPANS {
        let off = format!("{target}=off").parse();
        filter = filter.add_directive(off.map_err(|e| format!("the span filter is invalid: {e}"))?);
    }
    let registry = tracing_subscriber::registry().with(filter_fn(|event| !may_quote_a_secret(event)));
    // Without tracing there is one global filter. With it, each layer has its own.
    match (traces, format) {
        (None, LogFormat::Json) => registry.with(filter).with(json()).try_init(),
        (None, LogFormat::Text) => registry.with(filter).with(text()).try_init(),
        (Some(traces), LogFormat::Json) => {
            registry.with(json().with_filter(filter)).with(traces.layer()).try_init()
        }
        (Some(traces), LogFormat::Text) => {
            registry.with(text().with_filter(filter)).with(traces.layer()).try_init()
        }
    }
    .map_err(|e| format!("logging could not be started: {e}"))
}

/// The Kubernetes client warns with the whole text of a response that it cannot parse, which may be a Secret. Its caller gets the error
/// without the text, and reports that.
fn may_quote_a_secret(event: &Metadata<'_>) -> bool {
    event.target() == "kube_client::client" && *event.level() == Level::WARN
}

/// The filter treats an unknown word as a target, so a misspelled level would parse and disable logging.
fn check(filter: &str) -> Result<(), String> {
    let mut words = filter.split(',').map(str::trim).filter(|word| !word.is_empty());
    let wrong = words.find(|word| !word.contains(['=', '[']) && word.parse::<LevelFilter>().is_err());
    wrong.map_or(Ok(()), |word| {
        Err(format!(
            "--log {filter:?}: {word:?} is not a log level; use off, error, warn, info, debug or trace, or TARGET=LEVEL as in \
             info,holdfast_reconciler=debug"
        ))
    })
}

fn text<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    fmt::layer().with_writer(std::io::stderr)
}

fn json<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    fmt::layer().with_writer(std::io::stderr).json().flatten_event(true)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_misspelled_level_is_refused_and_not_taken_for_a_target() {
        for good in ["", "info", "DEBUG", "off", "warn,holdfast_reconciler=debug", "info, kube::client=error"]
        {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for (bad, word) in [("verbose", "verbose"), ("info,debugg", "debugg")] {
            assert!(check(bad).unwrap_err().contains(word), "{bad}");
        }
    }
}
