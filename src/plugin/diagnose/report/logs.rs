//! Reduces a log to what is known to be harmless. Garage logs whole requests, with the encryption keys of its clients.

use regex_lite::{Captures, Regex};
use serde_json::{Value, json};

use super::scrub::{REDACTED, without_colours};
use crate::Failure;
use crate::cluster::OPERATOR;
use crate::diagnose::members::GARAGE;

/// The headers whose values are kept.
const HEADERS: [&str; 22] = [
    "accept",
    "accept-encoding",
    "accept-ranges",
    "amz-sdk-request",
    "connection",
    "content-encoding",
    "content-length",
    "content-range",
    "content-type",
    "date",
    "expect",
    "host",
    "last-modified",
    "range",
    "transfer-encoding",
    "user-agent",
    "x-amz-date",
    "x-amz-decoded-content-length",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-server-side-encryption-customer-algorithm",
    "x-amz-trailer",
    "x-forwarded-for",
];
/// The parameters of a URL whose values are kept.
const PARAMETERS: [&str; 26] = [
    "acl",
    "cors",
    "delete",
    "delimiter",
    "encoding-type",
    "fetch-owner",
    "globalalias",
    "lifecycle",
    "list-type",
    "location",
    "max-keys",
    "node",
    "partnumber",
    "prefix",
    "showsecretkey",
    "tagging",
    "uploadid",
    "uploads",
    "versioning",
    "versions",
    "website",
    "x-amz-algorithm",
    "x-amz-date",
    "x-amz-expires",
    "x-amz-signedheaders",
    "x-id",
];
/// The parts of Garage that log neither requests nor stored entries, at any level.
const INTERNAL: [&str; 7] = [
    "garage_block",
    "garage_db",
    "garage_net",
    "garage_rpc",
    "garage_table::gc",
    "garage_table::sync",
    "garage_util::background",
];
/// The part of Garage that logs each request and its response.
const SERVER: &str = "garage_api_common::generic_server";
/// How the lines start that a program prints when it fails.
const FAILURES: [&str; 4] = ["Error: ", "error: ", "======== PANIC", "thread '"];

/// Reduces the logs of Garage and of the operator.
pub(super) struct Filter {
    /// The times, the level and the target of a record.
    record: Regex,
    header: Regex,
    query: Regex,
}

impl Filter {
    pub(super) fn new() -> Result<Self, Failure> {
        let regex = |text| {
            Regex::new(text).map_err(|error| Failure::error(format!("no report was written: {error}")))
        };
        Ok(Self {
            record: regex(
                r"^(?:\d{4}-\S+ +){1,2}(ERROR|WARN|INFO|DEBUG|TRACE) +(?:\S+\{.*?\}: )?([\w:]+): ",
            )?,
            header: regex(r#""([a-z0-9_.-]+)": (?:Sensitive|"((?:\\"|[^"])*)")"#)?,
            query: regex(r"([?&])([^\s&=?]+)(=[^\s&]*)?")?,
        })
    }

    /// The log of one of the project's containers. The init containers and the disk watcher print only their own messages.
    pub(super) fn log(&self, container: &str, log: &str) -> String {
        if ![GARAGE, OPERATOR].contains(&container) {
            return log.to_owned();
        }
        // A log may begin in the middle of a record.
        let (mut reduced, mut continues) = (String::with_capacity(log.len()), false);
        for line in without_colours(log).lines() {
            let (time, text) = line.split_at(after_time(line));
            let kept = if let Some(found) = self.record.captures(line) {
                let (start, message) = line.split_at(found[0].len());
                let (level, target) = (&found[1], &found[2]);
                let kept = if container == GARAGE {
                    self.of_garage(level, target, message)
                } else {
                    is_of_operator(level, target).then(|| message.to_owned())
                };
                continues = kept.is_some() && (is_brief(level) || target != SERVER);
                format!("{start}{}", kept.as_deref().unwrap_or(REDACTED))
            } else if let Ok(record @ Value::Object(_)) = serde_json::from_str(text) {
                continues = false;
                let [level, target] =
                    ["level", "target"].map(|field| record[field].as_str().unwrap_or_default());
                if container == OPERATOR && is_of_operator(level, target) {
                    line.to_owned()
                } else {
                    format!("{time}{}", json!({"level": level, "target": target, "message": REDACTED}))
                }
            } else {
                continues |= FAILURES.iter().any(|start| text.starts_with(start));
                if !continues {
                    continue;
                }
                line.to_owned()
            };
            reduced.extend([&kept, "\n"]);
        }
        reduced
    }

    /// What is kept of one message of Garage.
    fn of_garage(&self, level: &str, target: &str, message: &str) -> Option<String> {
        if is_brief(level) {
            return Some(self.without_queries(message));
        }
        if INTERNAL.iter().any(|part| target.starts_with(part)) {
            return Some(message.to_owned());
        }
        if target != SERVER {
            return None;
        }
        if let Some(request) = message.strip_prefix("Request { ") {
            // A URL has no spaces.
            let (start, rest) = request.split_once(", version: ")?;
            return Some(format!(
                "Request {{ {}, headers: {} }}",
                self.without_queries(start),
                self.headers(rest)
            ));
        }
        match message.split_once(" {") {
            Some((status, rest)) if status.starts_with(|it: char| it.is_ascii_digit()) => {
                Some(format!("{status} {}", self.headers(rest)))
            }
            _ => message.starts_with("Endpoint: ").then(|| message.to_owned()),
        }
    }

    /// Rewrites the headers, so that nothing remains that was not understood.
    fn headers(&self, text: &str) -> String {
        let each = self.header.captures_iter(text).map(|header| {
            let value = header.get(2).filter(|_| HEADERS.contains(&&header[1]));
            format!("\"{}\": \"{}\"", &header[1], value.map_or(REDACTED, |value| value.as_str()))
        });
        format!("{{{}}}", each.collect::<Vec<_>>().join(", "))
    }

    fn without_queries(&self, message: &str) -> String {
        let parameter = |found: &Captures<'_>| {
            let (separator, name, value) = (&found[1], &found[2], found.get(3).map(|value| value.as_str()));
            let is_id = name == "id" && value.is_some_and(|value| is_generated_id(&value[1..]));
            match value {
                _ if is_id || PARAMETERS.contains(&name.to_ascii_lowercase().as_str()) => found[0].to_owned(),
                Some(_) => format!("{separator}{name}={REDACTED}"),
                None => format!("{separator}{REDACTED}"),
            }
        };
        // Most lines have no query, and a regular expression is slow on a large log.
        let Some((start, query)) = message.find('?').map(|at| message.split_at(at)) else {
            return message.to_owned();
        };
        format!("{start}{}", self.query.replace_all(query, parameter))
    }
}

/// Where the text of a line starts, after the kubelet's time.
fn after_time(line: &str) -> usize {
    let time = line.split_once(' ').filter(|(time, _)| time.parse::<jiff::Timestamp>().is_ok());
    time.map_or(0, |(time, _)| time.len() + 1)
}

/// Whether this is a level at which Garage logs no headers and no bodies.
fn is_brief(level: &str) -> bool {
    ["ERROR", "WARN", "INFO"].contains(&level)
}

/// The operator's own messages have no secrets. Those of its HTTP libraries may quote a Secret that was read.
fn is_of_operator(level: &str, target: &str) -> bool {
    target.starts_with("holdfast")
        || target.starts_with("garage_holdfast")
        || (target.starts_with("kube_runtime") && is_brief(level))
}

/// Whether this is the ID of a bucket, a key or an admin token as Garage generates it.
fn is_generated_id(id: &str) -> bool {
    let digits = id.trim_start_matches("GK");
    [24, 64].contains(&digits.len()) && digits.bytes().all(|it| it.is_ascii_hexdigit())
}
