//! Automatic metadata snapshots: their interval, and `status.snapshots` of a GarageNode.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, Quoted};
use crate::reports::status::Time;

/// The interval of a new site whose spec sets none.
pub const DEFAULT_INTERVAL: &str = "6h";
/// What the operator reports of a site that keeps running without snapshots.
pub const NONE_TAKEN: &str = "this site takes no metadata snapshots: set spec.storage.metadataAutoSnapshotInterval to 6h, \
                              which restarts the members one at a time, or to \"\" if you want none";
/// Garage exits with a shorter interval.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(600);

/// A member's automatic metadata snapshots.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Snapshots {
    /// The identity whose database they contain.
    pub node_id: NodeId,
    /// Whether they are taken.
    pub state: SnapshotState,
    /// When the last one was taken. Garage reports only the next, so this can be early by a fifth of the interval. Unset if unknown.
    pub last_at: Option<Time>,
    /// When the next one is due.
    pub next_at: Option<Time>,
}

/// Whether a member takes automatic metadata snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SnapshotState {
    /// Garage runs with an interval.
    Scheduled,
    /// An attempt has failed, and none has succeeded since.
    Failing,
    /// Garage runs without an interval.
    Disabled,
}

/// Reads an interval such as `6h`, `1h 30m` or `2 days`. `None` does not mean that Garage refuses it.
pub fn interval(text: &str) -> Option<Duration> {
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut total) = (text.trim(), None);
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c| !is_number(c)).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(is_number).unwrap_or(after.len()));
        let seconds = match unit.trim() {
            "" | "s" | "sec" | "second" | "seconds" => 1.0,
            "m" | "min" | "minute" | "minutes" => 60.0,
            "h" | "hr" | "hour" | "hours" => 3600.0,
            "d" | "day" | "days" => 86_400.0,
            "w" | "week" | "weeks" => 604_800.0,
            _ => return None,
        };
        total = Some(total.unwrap_or(0.0) + number.parse::<f64>().ok()? * seconds);
        rest = after;
    }
    Duration::try_from_secs_f64(total?).ok()
}

/// Why Garage would certainly not start with this interval. The empty one turns snapshots off.
pub fn refusal(text: &str) -> Option<String> {
    let is_wrong = !text.is_empty() && !text.contains(|c: char| c.is_ascii_digit())
        || interval(text).is_some_and(|interval| interval < SHORTEST_INTERVAL);
    is_wrong.then(|| {
        format!(
            "storage.metadataAutoSnapshotInterval is {}, with which Garage does not start; use 10m or more, or \"\" for no snapshots",
            Quoted(text)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_is_read_in_its_common_forms_and_never_guessed() {
        for (text, seconds) in [
            ("6h", Some(21_600)),
            ("1h 30m", Some(5400)),
            ("1.5hours", Some(5400)),
            (" 2 days ", Some(172_800)),
            ("900", Some(900)),
            ("1M", None),
            ("h", None),
            ("é1", None),
            ("", None),
        ] {
            assert_eq!(interval(text).map(|it| it.as_secs()), seconds, "{text}");
        }
    }

    #[test]
    fn only_an_interval_that_stops_garage_is_refused() {
        for (text, is_refused) in
            [("off", true), ("0", true), ("9m", true), ("10m", false), ("1M", false), ("", false)]
        {
            assert_eq!(refusal(text).is_some(), is_refused, "{text}");
        }
    }
}
