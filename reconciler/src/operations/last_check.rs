//! The last check before a blocks repair is launched (P39). Seconds reconcile between the observation and the launch, and
//! Garage restarts in less.

use crate::act::{Action, RepairKind};
use crate::garage::{Endpoint, Http};
use crate::observe::{GarageView, databases};
use crate::operations::proof;

/// Whether an action that was decided on `view` may still be performed. Before a blocks repair, it reads the node's database again.
pub async fn may_launch(http: &Http, endpoints: &[Endpoint], view: &GarageView, action: &Action) -> bool {
    let Action::LaunchRepair { node, kind: RepairKind::Blocks } = action else { return true };
    let now = databases::read_one(http, endpoints, *node).await;
    let same = proof::is_same_database(view.databases.get(node), now.as_ref());
    if !same {
        tracing::warn!(
            node = node.short(),
            "blocks repair not launched: the database changed or could not be read again"
        );
    }
    same
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::garage::{Deadlines, Secret};
    use crate::observe::{Ask, Limits, observe_garage};
    use crate::testing::fixtures::garage::{Fake, Reply, TOKEN};
    use crate::testing::fixtures::node;

    /// A node without table sizes on its metrics page.
    fn runs(fake: &Fake, engine: &str, blocks: u64) {
        let id = node(1).to_string();
        let answer = |value| Reply::json(&json!({"success": {&id: value}, "error": {}}));
        let info = answer(json!({"nodeId": id, "garageVersion": "cargo:2.0.0", "dbEngine": engine}));
        fake.set("GetNodeInfo?node=self", info.clone()).set("GetNodeInfo?node=*", info);
        let text =
            format!("bucket_v2 1\nobject {blocks}\nblock_ref {blocks}\nnumber of RC entries: {blocks}");
        fake.set("GetNodeStatistics", answer(json!({"freeform": text})));
    }

    #[tokio::test]
    async fn a_database_that_changes_after_the_observation_stops_the_launch() {
        let fake = Fake::start(1, 1).await;
        runs(&fake, "LMDB", 200);
        let http = Http::new(Deadlines::default()).unwrap();
        let endpoints = [Endpoint {
            address: fake.address,
            node: Some(node(1)),
            admin: Secret::new(TOKEN),
            metrics: None,
        }];
        let ask = Ask { metrics: true, databases: true, ..Ask::default() };
        let view = observe_garage(&http, &endpoints, None, ask, &Limits::default()).await;
        assert_eq!(view.databases[&node(1)].sizes.blocks, 200);

        let launch = |kind| Action::LaunchRepair { node: node(1), kind };
        let blocks = launch(RepairKind::Blocks);
        for (engine, count, allowed) in [("LMDB", 190, true), ("LMDB", 0, false), ("sqlite3", 200, false)] {
            runs(&fake, engine, count);
            assert_eq!(may_launch(&http, &endpoints, &view, &blocks).await, allowed, "{engine} {count}");
        }
        fake.set_all(&Reply::Body(500, String::new()));
        assert!(!may_launch(&http, &endpoints, &view, &blocks).await);
        assert!(may_launch(&http, &endpoints, &view, &launch(RepairKind::Tables)).await);
    }
}
