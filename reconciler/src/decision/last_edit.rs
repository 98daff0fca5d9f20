//! N174: an edit of `spec.catchUp` alone starts no rollout, although it makes a new generation.

use holdfast_crds::names::h16;
use holdfast_crds::operations::rollout::MemberRollout;
use holdfast_crds::resources::spec::CatchUp;
use serde_json::Value;

pub(super) const FIELD: &str = "lastEdit";

/// The first generation that had the current spec, apart from that field.
pub(super) struct LastEdit {
    generation: i64,
    digest: String,
    current: i64,
}

impl LastEdit {
    pub(super) fn of(cluster: &Value) -> Self {
        let mut spec = cluster["spec"].as_object().cloned().unwrap_or_default();
        spec.retain(|name, _| name != CatchUp::FIELD);
        let digest = h16(&Value::Object(spec).to_string());
        let current = cluster["metadata"]["generation"].as_i64().unwrap_or_default();
        let stored = cluster["status"][FIELD].as_str().and_then(|it| it.split_once('/'));
        let unchanged =
            stored.filter(|(_, then)| *then == digest).and_then(|(generation, _)| generation.parse().ok());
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
