//! Asks the table of operations (Q2) about a request that an update sets.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Rule;
use super::about::Refused;
use super::edit::Edit;
use super::view::ClusterView;
use crate::names::annotation::cluster::REPLACE_DISK;
use crate::operations::operation::{Activity, Kind, Stage, Start, Stored};
use crate::operations::requests::RequestKind;
use crate::resources::v1beta2::{GarageCluster, GarageClusterSpec, GarageClusterStatus};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Object {
    metadata: Metadata,
    status: Option<Records>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    uid: Option<String>,
    annotations: Option<serde_json::Map<String, Value>>,
}

/// Each is read on its own, because a record of a later release must not hide the others.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Records {
    node_local_service: Value,
    member_removal: Value,
    member_rebuild: Value,
    member_rollout: Value,
    rpc_secret_change: Value,
    gateways: Value,
    redundancy: Option<Proof>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Proof {
    verification: Value,
}

fn typed<T: DeserializeOwned>(record: Value) -> Option<T> {
    serde_json::from_value(record).ok()
}

fn object(view: &ClusterView<'_>) -> Object {
    view.raw.and_then(|raw| serde_json::from_str(raw.object).ok()).unwrap_or_default()
}

/// The stored records, with the annotations of `annotated` apart from one request. It has no spec.
pub(super) fn records(old: &ClusterView<'_>, annotated: &ClusterView<'_>, except: &str) -> GarageCluster {
    let Object { metadata, status } = object(old);
    let status = status.unwrap_or_default();
    let of_update = object(annotated).metadata.annotations.unwrap_or_default();
    let record = of_update.get(REPLACE_DISK).and_then(Value::as_str).map(|text| (REPLACE_DISK, text));
    let requests =
        RequestKind::all().filter_map(|kind| Some((kind.key(), annotated.annotations.request(kind)?)));
    let annotations = requests.filter(|(key, _)| *key != except).chain(record);
    let mut cluster = GarageCluster::new(&old.name, GarageClusterSpec::default());
    cluster.metadata.uid = metadata.uid;
    cluster.metadata.namespace = Some(old.namespace.to_string());
    cluster.metadata.annotations =
        Some(annotations.map(|(key, value)| (key.to_owned(), value.to_owned())).collect());
    cluster.status = Some(GarageClusterStatus {
        node_local_service: typed(status.node_local_service),
        member_removal: typed(status.member_removal),
        member_rebuild: typed(status.member_rebuild),
        member_rollout: typed(status.member_rollout),
        rpc_secret_change: typed(status.rpc_secret_change),
        gateways: typed(status.gateways),
        redundancy: status.redundancy.map(|it| crate::reports::status::Redundancy {
            verification: typed(it.verification),
            ..Default::default()
        }),
        factor_change: old.factor_change.as_deref().cloned(),
        spent_requests: Some(old.spent.clone()),
        running_config: old.running.clone(),
        ..GarageClusterStatus::default()
    });
    cluster
}

/// The operations that are open after an update, apart from the request with this key.
pub(super) fn open(old: &ClusterView<'_>, new: &ClusterView<'_>, except: &str) -> Vec<Activity> {
    let mut open = Stored::new(&records(old, new, except), []).activities();
    // A phase of a later release counts as running.
    open.extend(old.removing.clone().map(|member| Activity::of_removal(member, Stage::Running)));
    open
}

/// Refuses a request for one member that another operation is in the way of. The rule is named after that operation.
pub(super) fn may_request(
    old: &ClusterView<'_>,
    new: &ClusterView<'_>,
    edit: Edit<'_>,
    start: Start<'_>,
) -> Result<(), Refused> {
    let open = open(old, new, edit.key);
    let Some(other) = start.refusal(&open) else { return Ok(()) };
    let rule = match other.kind {
        Kind::Hold | Kind::ReplaceIdentity => Rule::V6,
        Kind::Removal => Rule::V31,
        Kind::Factor => Rule::V34,
        Kind::RpcSecret => Rule::V37,
        _ => Rule::V36,
    };
    Err(edit.about().refuse(rule, format_args!("{} cannot be set while {}", edit.key, start.why(other))))
}
