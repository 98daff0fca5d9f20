//! Whether a node still uses the names that this release reads (O2).
//!
//! Garage omits a counter until it first rises, and lists only the workers that it has. An absent name therefore means "none" only
//! if the names that every running Garage has are present.

use super::answers::Worker;

/// Gauges that a Garage has from its first answer on, also without a layout and as a gateway (G11).
const GAUGES: [&str; 3] = ["table_size", "block_resync_queue_length", "block_resync_errored_blocks"];
/// The counter of all calls between nodes. It has the labels of the counters of failed calls, and a node calls itself when it starts.
pub(super) const CALLS: &str = "rpc_request_counter";
const CALL_LABELS: [&str; 2] = ["rpc_endpoint=\"garage_", "to=\""];
/// The series that are read as zero while they are absent.
const COUNTERS: [&str; 12] = [
    "rpc_netapp_error_counter",
    "rpc_garage_error_counter",
    "rpc_timeout_counter",
    "api_s3_error_counter",
    "api_s3_request_duration_count",
    "api_s3_request_duration_sum",
    "block_corruption_counter",
    "block_resync_recv_counter",
    "block_resync_error_counter",
    "table_internal_update_counter",
    "table_internal_delete_counter",
    "table_sync_items_received",
];

/// Whether an absent counter on this metrics page means zero. Nothing may be read from any other page.
pub fn is_known_page(page: &str) -> bool {
    let (mut gauges, mut has_calls, mut previous) = ([false; GAUGES.len()], false, "");
    for line in page.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        let (name, labels) = line.split_at(line.find(['{', ' ']).unwrap_or(line.len()));
        if name == CALLS && !has_calls {
            has_calls =
                CALL_LABELS.iter().all(|label| labels.split(['{', ',']).any(|it| it.starts_with(label)));
        }
        if std::mem::replace(&mut previous, name) == name {
            continue;
        }
        if is_renamed_counter(name) {
            return false;
        }
        for (seen, gauge) in gauges.iter_mut().zip(GAUGES) {
            *seen |= name == gauge;
        }
    }
    has_calls && gauges.iter().all(|seen| *seen)
}

/// Whether this is one of [`COUNTERS`] with Prometheus's conventional prefix, unit or suffix.
fn is_renamed_counter(name: &str) -> bool {
    fn words(name: &str) -> impl Iterator<Item = &str> {
        let name = name.strip_prefix("garage_").unwrap_or(name);
        name.split('_').filter(|word| !["counter", "total", "seconds"].contains(word))
    }
    !COUNTERS.contains(&name) && COUNTERS.iter().any(|counter| words(counter).eq(words(name)))
}

/// Workers that a version or a setting omits, each after the word by which it is recognized under another name.
const OPTIONAL_WORKERS: [(&str, &str); 3] = [
    ("resync", "Block resync queue deferred worker"),
    ("scrub", "Block scrub worker"),
    ("snapshot", "Metadata snapshot worker"),
];

/// Whether a worker that is absent from this list does not exist.
pub(crate) fn are_known_workers(workers: &[Worker]) -> bool {
    const RESYNC: &str = "Block resync worker #";
    let has = |is: &dyn Fn(&str) -> bool| workers.iter().any(|worker| is(&worker.name));
    let is_renamed = |(word, known): &(&str, &str)| {
        !has(&|name| name == *known)
            && has(&|name| {
                !name.starts_with(RESYNC) && name.split(' ').any(|it| it.eq_ignore_ascii_case(word))
            })
    };
    has(&|name| name.ends_with(" sync"))
        && has(&|name| name.ends_with(" Merkle"))
        && has(&|name| name.starts_with(RESYNC))
        && !OPTIONAL_WORKERS.iter().any(is_renamed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::garage::{FailedCalls, TableSizes, wire};

    fn recorded(version: &str, name: &str) -> String {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fixtures/garage");
        std::fs::read_to_string(format!("{folder}/{version}/{name}")).unwrap()
    }

    #[test]
    fn a_page_is_read_only_with_the_names_that_every_garage_has() {
        for version in ["2.0.0", "2.5.0"] {
            for name in ["metrics-first-answer.txt", "metrics-gateway.txt"] {
                let page = recorded(version, name);
                assert!(FailedCalls::read(&page).is_some() && TableSizes::from_metrics(&page).is_some());
                let prefixed = page.replace('\n', "\ngarage_").replace("garage_garage_", "garage_");
                let with = |line: &str| format!("{page}{line}{{rpc_endpoint=\"garage_x\",to=\"33\"}} 1\n");
                assert!(is_known_page(&with("rpc_new_counter")), "a new metric is no renamed one");
                for (what, renamed) in [
                    ("a prefix", prefixed),
                    ("a prefix of the calls", page.replace("\nrpc_", "\ngarage_rpc_")),
                    ("a suffix", page.replace("_counter{", "_total{")),
                    ("the label of the endpoint", page.replace("rpc_endpoint=", "endpoint=")),
                    ("the label of the peer", page.replace(",to=", ",sent_to=")),
                    ("the endpoints", page.replace("rpc_endpoint=\"garage_", "rpc_endpoint=\"")),
                    ("the tables", page.replace("table_size", "table_rows")),
                    ("the resync", page.replace("block_resync_", "resync_")),
                    ("one counter", with("rpc_timeout_counter_total")),
                    ("one unit", with("api_s3_request_duration_seconds_sum")),
                ] {
                    assert_eq!(FailedCalls::read(&renamed), None, "{version} {name}: {what}");
                }
            }
        }
    }

    #[test]
    fn a_worker_list_is_read_only_with_the_names_that_every_garage_has() {
        let is_known = |answer: &str| {
            let nodes = wire::multi(answer.as_bytes(), wire::workers).unwrap();
            are_known_workers(&nodes.into_values().next().unwrap().unwrap())
        };
        for version in ["2.0.0", "2.5.0"] {
            let answer = recorded(version, "ListWorkers.json");
            assert!(is_known(&answer), "{version}");
            for (old, new) in [
                (" Merkle", " merkle"),
                (" sync", " syncer"),
                ("Block resync worker", "Resync"),
                ("Block scrub", "Scrub"),
            ] {
                assert!(!is_known(&answer.replace(old, new)), "{version}: {new}");
            }
        }
        assert!(!is_known(&recorded("2.5.0", "ListWorkers.json").replace("deferred worker", "buffer")));
    }

    #[test]
    fn a_field_whose_null_has_a_meaning_must_be_present() {
        for version in ["2.0.0", "2.5.0"] {
            let renamed =
                |call: &str, field: &str| recorded(version, call).replace(field, "renamed").into_bytes();
            for field in ["capacity", "stagedParameters"] {
                assert!(wire::layout(&renamed("GetClusterLayout.json", field)).is_err(), "{field}");
            }
            assert!(wire::status(&renamed("GetClusterStatus.json", "lastSeenSecsAgo")).is_err());
        }
    }
}
