//! Reads one entry of a Secret, and builds the immutable Secrets of a site.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::names::ClusterId;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use serde_json::{Map, Value, json};

use crate::act::{Kind, Object};
use crate::site::desired::model::SecretKey;
use crate::site::render::labels;

pub(crate) fn value<'a>(secrets: &'a BTreeMap<String, Arc<Secret>>, key: &SecretKey) -> Option<&'a [u8]> {
    Some(secrets.get(&key.name)?.data.as_ref()?.get(&key.key)?.0.as_slice())
}

pub(super) fn secret_object(
    id: &ClusterId,
    name: &str,
    labels: &Map<String, Value>,
    annotations: &Map<String, Value>,
    data: &Value,
) -> Object {
    Object::new(
        Kind::Secret,
        json!({
            "metadata": {
                "name": name,
                "namespace": id.namespace,
                "labels": labels,
                "annotations": annotations,
                "ownerReferences": labels::owner(id),
            },
            "immutable": true,
            "type": "Opaque",
            "stringData": data,
        }),
    )
}

/// Why a generated Secret is not used: an earlier GarageCluster owns it, so Kubernetes is about to delete it.
pub(super) fn of_deleted_cluster(id: &ClusterId, secret: &Secret) -> Option<String> {
    secret.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.uid != id.uid).then(|| {
        format!(
            "Secret {} belongs to a deleted GarageCluster of the same name; the operator continues when Kubernetes has removed the \
             Secret or that owner",
            secret.name_any()
        )
    })
}
