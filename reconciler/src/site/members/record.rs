//! A member's GarageNode, as the operator reads and updates it.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation;
use holdfast_crds::operations::requests::RemovalRequestKind;
use holdfast_crds::resources::node::{self, GarageNode, Refill};
use serde::Deserialize as _;
use serde_json::Value;

use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::controller_runtime::finalizers::waits_for;
use crate::garage::Version;
use crate::observe::KubernetesView;
use crate::site::desired::compare;

/// The GarageNode of a storage member.
#[derive(Debug, Clone)]
pub struct Record {
    /// Its JSON.
    pub value: Value,
    /// Its name.
    pub name: String,
    /// The member that it describes.
    pub pair: MemberName,
    /// This operator is asked to remove the member, so its removal annotations are not those of another operator.
    pub(crate) is_to_be_removed: bool,
}

/// The records of the pool members, by name; `None` where the GarageNodes could not be read.
pub(crate) fn read_all(kubernetes: &KubernetesView) -> Option<BTreeMap<MemberName, Record>> {
    read_some(kubernetes, GarageNode::pool_member)
}

/// The records of all storage members, those on claims included.
pub(crate) fn read_both_kinds(kubernetes: &KubernetesView) -> Option<BTreeMap<MemberName, Record>> {
    read_some(kubernetes, GarageNode::member)
}

pub(crate) fn read_some(
    kubernetes: &KubernetesView,
    name: fn(&GarageNode) -> Option<MemberName>,
) -> Option<BTreeMap<MemberName, Record>> {
    let read = |node: &Arc<GarageNode>| {
        let member = name(node)?;
        let value = serde_json::to_value(node.as_ref()).ok()?;
        let is_to_be_removed = holdfast_crds::operations::removal::is_ours(&kubernetes.cluster, node);
        Some((
            member.clone(),
            Record { value, name: node.metadata.name.clone()?, pair: member, is_to_be_removed },
        ))
    };
    Some(kubernetes.garage_nodes.as_ref()?.values().filter_map(read).collect())
}

impl Record {
    fn text(&self, parent: &str, key: &str) -> Option<&str> {
        self.value[parent][key].as_str().filter(|text| !text.is_empty())
    }

    /// Whether the member has an identity, and so may have data on its disks.
    pub(crate) fn has_data(&self) -> bool {
        self.node_id().or_else(|| self.pin()).is_some()
    }

    /// An annotation.
    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.value["metadata"]["annotations"][key].as_str()
    }

    /// `metadata.uid`.
    pub fn uid(&self) -> &str {
        self.text("metadata", "uid").unwrap_or_default()
    }

    /// `metadata.resourceVersion`.
    pub(crate) fn resource_version(&self) -> &str {
        self.text("metadata", "resourceVersion").unwrap_or_default()
    }

    /// Whether it is being deleted.
    pub(crate) fn is_deleted(&self) -> bool {
        self.text("metadata", "deletionTimestamp").is_some()
    }

    /// Describes another operator's finalizers that block its deletion.
    pub(crate) fn held_up(&self) -> Option<String> {
        let finalizers = self.value["metadata"]["finalizers"].as_array().into_iter().flatten();
        let finalizers: Vec<String> = finalizers.filter_map(|f| f.as_str().map(str::to_owned)).collect();
        let namespace = self.text("metadata", "namespace").unwrap_or_default();
        self.is_deleted().then(|| waits_for("garagenode", namespace, &self.name, &finalizers)).flatten()
    }

    /// The recovery pin, where it is an identity.
    pub(crate) fn pin(&self) -> Option<NodeId> {
        self.annotation(annotation::node::RECOVERY_PIN)?.parse().ok()
    }

    /// `status.nodeId`.
    pub(crate) fn node_id(&self) -> Option<NodeId> {
        self.text("status", "nodeId")?.parse().ok()
    }

    /// The newest Garage that ran as this member: the recorded one, or the one that was seen last.
    pub(crate) fn newest_version(&self) -> Option<Version> {
        let of = |key: &str| self.text("status", key).and_then(Version::parse);
        of("newestVersion").max(of("version"))
    }

    /// `status.refill`.
    pub(crate) fn refill(&self) -> Option<Refill> {
        Refill::deserialize(&self.value["status"]["refill"]).ok()
    }

    /// Whether a process has reported an identity for this GarageNode. Until then, `status.nodeId` is only inferred.
    pub(crate) fn was_observed(&self) -> bool {
        self.text("status", "observedPodUid").is_some()
    }

    /// `status.inLayout`.
    pub(crate) fn in_layout(&self) -> bool {
        self.value["status"]["inLayout"].as_bool().unwrap_or(false)
    }

    /// The annotation with which another operator works on this member.
    pub(crate) fn external_operation(&self) -> Option<&'static str> {
        let set = |key: &str| self.annotation(key).is_some_and(|value| !value.is_empty() && value != "false");
        let key = RemovalRequestKind::all()
            .map(RemovalRequestKind::key)
            .find(|key| !self.is_to_be_removed && set(key))?;
        Some(key.trim_start_matches(holdfast_crds::names::PREFIX))
    }

    /// Whether its maintenance is suspended.
    pub(crate) fn is_suspended(&self) -> bool {
        let maintenance = self.value["spec"]["maintenance"]["suspended"].as_bool();
        node::is_suspended_by(maintenance, self.annotation(annotation::node::OPERATOR_SUSPENDED))
    }

    /// `spec.nodeId`.
    pub(crate) fn declared_id(&self) -> Option<NodeId> {
        self.text("spec", "nodeId")?.parse().ok()
    }

    /// The Node on which a member on claims last ran.
    pub(crate) fn last_node(&self) -> Option<&str> {
        self.text("status", "kubernetesNode")
    }

    /// One patch with what differs. Entries of other clients stay, and the `optional` fields that `spec` lacks are removed.
    pub(crate) fn update(
        &self,
        labels: &Value,
        annotations: &Value,
        spec: &Value,
        optional: &[&str],
    ) -> Option<Action> {
        let metadata = &self.value["metadata"];
        let mut patch = PatchBuilder::new().unchanged(self.uid(), self.resource_version());
        let mut changed = false;
        for (map, wanted) in [("labels", labels), ("annotations", annotations)] {
            let have = &metadata[map];
            let differing: Vec<(&String, &Value)> = wanted
                .as_object()
                .into_iter()
                .flatten()
                // A pin that is set is never changed here: only a refill moves it.
                .filter(|(key, value)| {
                    have[*key] != **value && (*key != annotation::node::RECOVERY_PIN || have[*key].is_null())
                })
                .collect();
            if !differing.is_empty() {
                changed = true;
                patch = patch.ensure_map(map, have.is_object());
                for (key, value) in differing {
                    patch = patch.add(["metadata", map, key], value.clone());
                }
            }
        }
        let have = &self.value["spec"];
        for (key, value) in spec.as_object().into_iter().flatten() {
            let same = match key.as_str() {
                "capacity" => {
                    let texts = have[key].as_str().zip(value.as_str());
                    texts.is_some_and(|(have, value)| compare::same_amount(have, value))
                }
                // A key that was removed from these must not stay.
                "storage" | "env" | "envFrom" => have[key] == *value,
                _ => compare::covers(&have[key], value),
            };
            if !same {
                changed = true;
                patch = patch.add(["spec", key], value.clone());
            }
        }
        for &key in optional {
            if spec.get(key).is_none()
                && have[key].as_array().map_or(have[key].is_object(), |tags| !tags.is_empty())
            {
                changed = true;
                patch = patch.remove(["spec", key]);
            }
        }
        changed.then(|| Action::Patch {
            target: Target::namespaced(
                Kind::GarageNode,
                self.text("metadata", "namespace").unwrap_or_default(),
                &self.name,
            ),
            status: false,
            patch: patch.build(),
            dry_run: false,
        })
    }
}
