//! Detects a restart of a node's Garage between two observations. A node silently misses what is written while it is down.
//!
//! Garage reports neither its start time nor a process ID. It does count the calls of each Admin API endpoint and their total
//! duration, to the nanosecond, for the life of the process. One call of an otherwise unused endpoint therefore leaves a unique
//! mark, and the same mark means the same process.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;
use serde::{Deserialize, Serialize};

/// The endpoint, as Garage names it on its metrics page.
const ENDPOINT: &str = "api_endpoint=\"/v2/GetWorkerInfo\"";
const FAMILY: &str = "api_admin_request_duration_";

/// The run of a Garage process, as it was seen last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// The value that distinguishes it from other runs.
    pub mark: String,
    /// When it was seen first: its start was no later.
    pub since: Time,
}

/// The mark on a metrics page (P31); `None` if this process has not been marked.
pub(crate) fn mark(page: &str) -> Option<String> {
    let value = |kind: &str| {
        page.lines().find_map(|line| {
            let labels = line.strip_prefix(FAMILY)?.strip_prefix(kind)?.strip_prefix('{')?;
            let (labels, value) = labels.split_once('}')?;
            labels.split(',').any(|label| label == ENDPOINT).then(|| value.trim())
        })
    };
    Some(format!("{} in {}", value("count")?, value("sum")?))
}

/// The replication factor on a metrics page.
pub(crate) fn replication_factor(page: &str) -> Option<u32> {
    page.lines().find_map(|line| line.strip_prefix("garage_replication_factor ")?.trim().parse().ok())
}

/// Records each node's run. A different mark means a new run, which started no later than now.
pub(crate) fn remember(runs: &mut BTreeMap<NodeId, Run>, seen: &BTreeMap<NodeId, String>, now: Time) {
    for (id, mark) in seen {
        if runs.get(id).is_none_or(|run| run.mark != *mark) {
            runs.insert(*id, Run { mark: mark.clone(), since: now });
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const PAGE: &str = "# TYPE api_admin_request_duration histogram\n\
        api_admin_request_duration_sum{api_endpoint=\"/metrics\"} 0.034378899\n\
        api_admin_request_duration_count{api_endpoint=\"/metrics\"} 2\n\
        api_admin_request_duration_sum{api_endpoint=\"/v2/GetWorkerInfo\"} 0.000217334\n\
        api_admin_request_duration_count{api_endpoint=\"/v2/GetWorkerInfo\"} 1\n\
        garage_replication_factor 3\n";

    #[test]
    fn a_process_is_known_by_the_time_that_one_call_took_and_has_no_mark_before_it() {
        assert_eq!(mark(PAGE).as_deref(), Some("1 in 0.000217334"));
        let without: String = PAGE.split_inclusive('\n').filter(|line| !line.contains("Worker")).collect();
        assert_eq!(mark(&without), None);
        assert_eq!((replication_factor(PAGE), replication_factor("")), (Some(3), None));
    }

    /// A page of an unmarked Garage 2.5.0.
    #[test]
    fn a_recorded_page_has_no_mark() {
        let page = include_str!("../../tests/fixtures/garage/2.5.0/metrics-peer-frozen-then-dead.txt");
        assert_eq!((mark(page), replication_factor(page)), (None, Some(3)));
        assert!(mark(&page.replace("GetNodeInfo", "GetWorkerInfo")).is_some());
    }

    #[test]
    fn another_mark_is_another_run_that_began_now() {
        let (id, at) =
            (NodeId::from_bytes([1; 32]), |second| Time::new(jiff::Timestamp::from_second(second).unwrap()));
        let mut runs = BTreeMap::new();
        for (second, mark, since) in [(10, "a", 10), (20, "a", 10), (30, "b", 30)] {
            remember(&mut runs, &BTreeMap::from([(id, mark.to_owned())]), at(second));
            assert_eq!(runs[&id].since, at(since), "{mark}");
        }
        remember(&mut runs, &BTreeMap::new(), at(40));
        assert_eq!(runs[&id].since, at(30), "who does not tell is who it was");
    }
}
