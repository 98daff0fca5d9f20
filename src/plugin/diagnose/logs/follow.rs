//! `logs --follow`: prints lines as they arrive, picks up new Pods and containers, and resumes a log that broke off.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use futures::stream::{self, LocalBoxStream, SelectAll};
use futures::{FutureExt as _, StreamExt as _};
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::LogParams;

use super::{Line, Printer, Reader, Selection, Source, container_status, params};
use crate::Failure;
use crate::cluster::Cluster;

/// The interval between two lists of the Pods.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

enum Event {
    Listed(Result<Vec<Source>, Failure>),
    /// A line of the Pod with this UID.
    Line(String, Line),
    /// The end of the log of the Pod with this UID.
    Ended(String, Option<Failure>),
}

/// What is known of one Pod's log.
#[derive(Default)]
struct Followed {
    label: String,
    is_open: bool,
    /// The container that was opened last.
    container_id: Option<String>,
    /// The time of the last line that was printed.
    last: Option<Timestamp>,
    /// Lines up to this time were printed before the log was opened again. The kubelet resumes at a whole second.
    printed: Option<Timestamp>,
    /// The Pod existed at the start, so `--since` and `--tail` apply to it.
    is_initial: bool,
    /// The failure that was reported last.
    failure: Option<String>,
}

impl Followed {
    /// The parameters with which to open the log now, if it is closed and may have new lines.
    fn reopen(&mut self, selection: &Selection<'_>, source: &Source) -> Option<LogParams> {
        let status = container_status(&source.pod, &source.container).filter(|_| !self.is_open)?;
        let is_running = status.state.as_ref().is_some_and(|state| state.running.is_some());
        let is_new = status.container_id.is_some() && status.container_id != self.container_id;
        if !is_running && !is_new {
            return None;
        }
        self.is_initial &= self.last.is_none() && (self.container_id.is_none() || !is_new);
        let (since, tail) = if self.is_initial {
            (selection.arguments.since, selection.arguments.tail)
        } else {
            (None, None)
        };
        (self.is_open, self.printed) = (true, self.last);
        self.container_id.clone_from(&status.container_id);
        // kube rounds to the nearest second, which could skip lines.
        let since_time = self.last.and_then(|last| Timestamp::from_second(last.as_second()).ok());
        Some(LogParams { follow: true, since_time, ..params(&source.container, false, since, tail) })
    }
}

/// Warns of a failure, unless it is the one that was reported last.
fn warn(reported: &mut Option<String>, about: &str, failure: Failure) {
    if reported.as_ref() != Some(&failure.what) {
        eprintln!("warning: {about}: {}; retrying", failure.what);
    }
    *reported = Some(failure.what);
}

/// The lines of one log, and then its end.
fn events(api: &Cluster, source: Source, params: LogParams) -> LocalBoxStream<'_, Event> {
    let uid = source.pod.uid().unwrap_or_default();
    let next = move |reader: Option<Result<Reader, Failure>>| {
        let uid = uid.clone();
        async move {
            let end = match reader? {
                Ok(mut reader) => match reader.next().await {
                    Ok(Some(line)) => return Some((Event::Line(uid, line), Some(Ok(reader)))),
                    end => end.err(),
                },
                Err(failure) => Some(failure),
            };
            Some((Event::Ended(uid, end), None))
        }
    };
    let opened = async move { Reader::open(api, &source.pod, params).await };
    opened.map(|reader| stream::unfold(Some(reader), next)).flatten_stream().boxed_local()
}

/// Returns only when the output fails.
pub(super) async fn run(
    selection: &Selection<'_>,
    first: Vec<Source>,
    printer: &mut Printer<impl Write>,
) -> std::io::Result<()> {
    let initial = |source: &Source| {
        (source.pod.uid().unwrap_or_default(), Followed { is_initial: true, ..Followed::default() })
    };
    let mut logs: BTreeMap<String, Followed> = first.iter().map(initial).collect();
    let later = stream::repeat(()).then(|()| async {
        tokio::time::sleep(POLL_INTERVAL).await;
        selection.sources().await
    });
    let mut all = SelectAll::new();
    all.push(stream::iter([Ok(first)]).chain(later).map(Event::Listed).boxed_local());
    let mut list_failure = None;
    while let Some(event) = all.next().await {
        match event {
            Event::Listed(Err(failure)) => warn(&mut list_failure, "new Pods are not noticed", failure),
            Event::Listed(Ok(sources)) => {
                list_failure = None;
                logs.retain(|uid, log| {
                    log.is_open || sources.iter().any(|it| it.pod.metadata.uid.as_ref() == Some(uid))
                });
                for source in sources {
                    let log = logs.entry(source.pod.uid().unwrap_or_default()).or_default();
                    log.label.clone_from(&source.label);
                    if let Some(params) = log.reopen(selection, &source) {
                        all.push(events(selection.api, source, params));
                    }
                }
            }
            Event::Line(uid, line) => {
                let log = logs.entry(uid).or_default();
                if !line.has_time() {
                    printer.line(&log.label, &line)?;
                } else if log.printed < Some(line.time) {
                    (log.last, log.failure) = (log.last.max(Some(line.time)), None);
                    printer.line(&log.label, &line)?;
                }
            }
            Event::Ended(uid, failure) => {
                let log = logs.entry(uid).or_default();
                log.is_open = false;
                if let Some(failure) = failure {
                    warn(&mut log.failure, &log.label, failure);
                }
            }
        }
    }
    Ok(())
}
