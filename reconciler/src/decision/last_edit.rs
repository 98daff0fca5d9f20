//! N174: an edit of `spec.catchUp` alone starts nothing that waits for an edit, although it makes a new generation.

use std::sync::Arc;

use holdfast_crds::names::h16;
use holdfast_crds::operations::rollout::MemberRollout;
use holdfast_crds::resources::spec::CatchUp;
use holdfast_crds::resources::v1beta2::GarageCluster;
use serde_json::Value;

/// The first generation that had the current spec, apart from that field.
pub(super) struct LastEdit {
    generation: i64,
    digest: String,
    current: i64,
}

impl LastEdit {
    /// `cluster` is the parsed form of `stored`. The digest also covers fields that this release does not know.
    pub(super) fn of(stored: &Value, cluster: &GarageCluster) -> Self {
        let mut spec = stored["spec"].as_object().cloned().unwrap_or_default();
        spec.retain(|name, _| name != CatchUp::FIELD);
        let digest = h16(&Value::Object(spec).to_string());
        let current = cluster.metadata.generation.unwrap_or_default();
        let unchanged =
            recorded(cluster).filter(|(_, then)| *then == digest).map(|(generation, _)| generation);
        Self { generation: unchanged.unwrap_or(current).min(current), digest, current }
    }

    pub(super) fn stored(&self) -> String {
        format!("{}/{}", self.generation, self.digest)
    }

    /// A rollout that has settled the last edit has settled the generations after it.
    pub(super) fn settle(&self, mut record: MemberRollout) -> MemberRollout {
        if record.settled_generation >= self.generation {
            record.settled_generation = record.settled_generation.max(self.current);
        }
        record
    }
}

/// The generation and the digest in the status.
fn recorded(cluster: &GarageCluster) -> Option<(i64, &str)> {
    let (generation, digest) = cluster.status.as_ref()?.last_edit.as_ref()?.split_once('/')?;
    Some((generation.parse().ok()?, digest))
}

/// E12, F20: what was dormant at the last edit is dormant in the generations after it. `cluster` is the parsed form of `stored`.
pub(crate) fn keep_dormant(stored: &Value, mut cluster: Arc<GarageCluster>) -> Arc<GarageCluster> {
    let current = cluster.metadata.generation;
    // Without a later generation, the digest need not be computed.
    if recorded(&cluster).is_none_or(|(generation, _)| Some(generation) == current) {
        return cluster;
    }
    let edit = LastEdit::of(stored, &cluster);
    if let Some(status) = &mut Arc::make_mut(&mut cluster).status {
        status.inherited.keep_dormant(edit.generation, edit.current);
    }
    cluster
}
