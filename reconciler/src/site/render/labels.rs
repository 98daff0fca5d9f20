//! The labels of a site's objects.

use std::collections::BTreeMap;

use holdfast_crds::ids::PoolName;
use holdfast_crds::names::{ClusterId, label};
use serde_json::{Map, Value, json};

/// The labels of every object of the cluster.
pub fn cluster(id: &ClusterId) -> Map<String, Value> {
    let mut labels = Map::new();
    labels.insert(label::APP_NAME.into(), label::APP_NAME_GARAGE.into());
    labels.insert(label::APP_INSTANCE.into(), id.name.clone().into());
    labels.insert(label::APP_MANAGED_BY.into(), label::MANAGED_BY_WORKLOAD.into());
    labels.insert(label::APP_COMPONENT.into(), label::TIER_STORAGE.into());
    labels.insert(label::CLUSTER.into(), id.name.clone().into());
    labels
}

/// The labels of a pool's DaemonSet. On its Pods, they override the user's.
pub(crate) fn pool(id: &ClusterId, pool: &PoolName) -> Map<String, Value> {
    let mut labels = cluster(id);
    labels.insert(label::TIER.into(), label::TIER_STORAGE.into());
    labels.insert(label::NODE_LOCAL_POOL.into(), pool.as_str().into());
    labels.insert(label::STORAGE_GROUP.into(), label::STORAGE_GROUP_NODE_LOCAL.into());
    labels
}

/// The DaemonSet's selector; immutable.
pub(crate) fn pool_selector(id: &ClusterId, pool: &PoolName) -> Map<String, Value> {
    let mut labels = Map::new();
    labels.insert(label::APP_NAME.into(), label::APP_NAME_GARAGE.into());
    labels.insert(label::APP_INSTANCE.into(), id.name.clone().into());
    labels.insert(label::TIER.into(), label::TIER_STORAGE.into());
    labels.insert(label::NODE_LOCAL_POOL.into(), pool.as_str().into());
    labels.insert(label::STORAGE_GROUP.into(), label::STORAGE_GROUP_NODE_LOCAL.into());
    labels
}

/// Whether this Pod label is reserved for the operator.
pub fn is_reserved(key: &str) -> bool {
    [
        label::APP_NAME,
        label::APP_INSTANCE,
        label::APP_MANAGED_BY,
        label::APP_COMPONENT,
        label::CLUSTER,
        label::TIER,
        label::NODE_LOCAL_POOL,
        label::STORAGE_GROUP,
        label::KUBERNETES_NODE,
        label::API_SERVING,
        label::NODE,
        label::CAUGHT_UP,
        label::SCALE_TARGET,
    ]
    .contains(&key)
}

/// Merges the user's entries with the operator's, which take precedence.
pub(crate) fn with_user(user: &BTreeMap<String, String>, ours: Map<String, Value>) -> Map<String, Value> {
    let mut all: Map<String, Value> =
        user.iter().filter(|(key, _)| !is_reserved(key)).map(|(k, v)| (k.clone(), json!(v))).collect();
    all.extend(ours);
    all
}

/// The controller reference to the GarageCluster.
pub(crate) fn owner(id: &ClusterId) -> Value {
    json!([{
        "apiVersion": "garage.rajsingh.info/v1beta2",
        "kind": "GarageCluster",
        "name": id.name,
        "uid": id.uid,
        "controller": true,
        "blockOwnerDeletion": true,
    }])
}

/// What selects the Pods of the site's gateways.
pub(crate) fn gateway_selector(id: &ClusterId) -> Value {
    json!({ label::APP_NAME: label::APP_NAME_GARAGE, label::APP_INSTANCE: id.name, label::TIER: label::TIER_GATEWAY })
}

/// The labels of the objects that all gateways share.
pub(crate) fn gateways(id: &ClusterId) -> Map<String, Value> {
    let mut labels = cluster(id);
    labels
        .extend([label::APP_COMPONENT, label::TIER].map(|key| (key.to_owned(), label::TIER_GATEWAY.into())));
    labels
}
