//! Reads a container's log line by line, with the time of each line.

use std::time::Duration;

use futures::AsyncBufReadExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::LogParams;

use crate::Failure;
use crate::cluster::{Cluster, LogStream};

/// How long a log that is not followed may send nothing. The kubelet may search a large file for the first line.
const SILENT: Duration = Duration::from_secs(60);

/// One line, which need not be UTF-8. Lines are ordered by time.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Line {
    /// When it was written. A message of the kubelet itself has the time of the line before it.
    pub time: Timestamp,
    bytes: Vec<u8>,
    /// Where the text starts, after the time.
    start: usize,
}

impl Line {
    /// The line as the container wrote it, with its line end.
    pub(crate) fn text(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    /// The same after the kubelet's time.
    pub(crate) fn with_time(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether the kubelet gave it a time.
    pub(crate) const fn has_time(&self) -> bool {
        self.start > 0
    }
}

/// An open log.
pub(crate) struct Reader {
    stream: LogStream,
    last: Timestamp,
    patience: Duration,
}

impl Reader {
    /// Opens the log of a container of the Pod.
    pub(crate) async fn open(api: &Cluster, pod: &Pod, params: LogParams) -> Result<Self, Failure> {
        let params = LogParams { timestamps: true, ..params };
        let stream = api.log(&pod.namespace().unwrap_or_default(), &pod.name_any(), &params).await?;
        Ok(Self {
            stream,
            last: Timestamp::MIN,
            patience: if params.follow { Duration::MAX } else { SILENT },
        })
    }

    /// The next line; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Line>, Failure> {
        let mut bytes = Vec::new();
        match tokio::time::timeout(self.patience, self.stream.read_until(b'\n', &mut bytes)).await {
            Ok(Ok(0)) => return Ok(None),
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(Failure::unavailable(format!("the log broke off: {error}"))),
            Err(_) => {
                return Err(Failure::unavailable(format!("the log sent nothing for {} s", SILENT.as_secs())));
            }
        }
        if !bytes.ends_with(b"\n") {
            bytes.push(b'\n');
        }
        let first = bytes.split(|byte| *byte == b' ').next().filter(|first| first.len() < bytes.len());
        let timed =
            first.and_then(|first| Some((str::from_utf8(first).ok()?.parse().ok()?, first.len() + 1)));
        let (time, start) = timed.unwrap_or((self.last, 0));
        self.last = time;
        Ok(Some(Line { time, bytes, start }))
    }
}
