//! The progress of a refill, from the counters in `status.redundancy`.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Redundancy;
use holdfast_terminal::progress::{self, Fetched, Progress, Sample};

use holdfast_terminal::nodes::Node;

/// What one `wait` has seen of the members' resync.
#[derive(Debug, Default)]
pub(crate) struct Refill {
    pub progress: Progress,
    fetched: BTreeMap<NodeId, (String, Fetched)>,
}

impl Refill {
    /// Takes a status. The operator updates its counters once a minute, and says when it did.
    pub(crate) fn observe(&mut self, status: &Redundancy, nodes: &[Node]) {
        let Some(at) = status.progress_observed_at else { return };
        let mut samples = Vec::new();
        for node in status.nodes.iter().filter(|node| node.observed) {
            let id = node.node_id;
            let member =
                nodes.iter().find(|named| named.node_id == Some(id)).and_then(|named| named.member.clone());
            let name = member.unwrap_or_else(|| id.short());
            let fetched = node.fetched_blocks.map(i64::unsigned_abs).map(|counter| {
                let (_, fetched) =
                    self.fetched.entry(id).or_insert_with(|| (name.clone(), Fetched::starting_at(counter)));
                fetched.add(counter);
                fetched.total
            });
            let errors = node.block_errors.map_or(0, |blocks| blocks.unsigned_abs().into());
            samples.extend(node.resync_queue_length.map(|queued| Sample {
                id,
                name,
                fetched,
                queued: queued.unsigned_abs().saturating_sub(errors),
                idle: node.resync_idle == Some(true),
                syncing: node.metadata_sync_partitions != Some(0),
            }));
        }
        self.progress.observe(at.as_second(), &samples);
    }

    /// The final line, if a member fetched blocks during this wait. What it fetched before that is not known.
    pub(crate) fn repaired(&self) -> Option<String> {
        let all = || self.fetched.values().map(|(name, fetched)| (name.as_str(), fetched.total));
        all()
            .any(|(_, blocks)| blocks > 0)
            .then(|| progress::repaired(all()) + " Blocks fetched before this wait are not counted.\n")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn the_rate_follows_the_operators_clock_and_the_last_line_counts_from_the_first_status() {
        let mut refill = Refill::default();
        let mut see = |minute: u8, queued: i64, fetched: i64| {
            let node = |byte, queued, fetched| {
                json!({"nodeId": NodeId::from_bytes([byte; 32]), "observed": true, "resyncQueueLength": queued,
                       "resyncIdle": queued == 0, "metadataSyncPartitions": 0, "fetchedBlocks": fetched})
            };
            let status = json!({
                "progressObservedAt": format!("2026-01-02T03:0{minute}:00Z"),
                "nodes": [node(1, 0, 9), node(2, queued, fetched)],
            });
            refill.observe(&serde_json::from_value(status).unwrap(), &[]);
            (refill.progress.lines().join("\n"), refill.repaired())
        };
        assert_eq!(see(0, 7200, 50).1, None);
        see(1, 6000, 1250);
        let line =
            "0202020202020202: 1200 blocks fetched, 6000 left to check or fetch; 20 blocks/s, about 5m to go";
        assert_eq!(see(1, 6000, 1250).0, line);
        let last = "Repaired: 0202020202020202 fetched 7200 missing blocks. Blocks fetched before this wait are not counted.\n"
            .to_owned();
        assert_eq!(see(6, 0, 7250), (String::new(), Some(last)));
    }
}
