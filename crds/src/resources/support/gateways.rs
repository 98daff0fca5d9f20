//! E10: the combinations of fields with which gateways cannot work.

use serde_json::Value;

use super::{Unsupported, Values, asks_for_something};
use crate::operations::gateways::{DEFAULT_REPLICAS, LIMIT};

pub(super) fn is_edge(object: &Value) -> bool {
    let spec = &object["spec"];
    spec["gateway"].is_object() && spec["connectTo"].is_object() && spec["storage"].is_null()
}

/// Why the operator does not apply `spec.gateway` of this GarageCluster, which is in the form of v1beta2.
pub fn gateway_faults(object: &Value) -> Vec<Unsupported> {
    let (spec, is_edge) = (&object["spec"], is_edge(object));
    if !spec["gateway"].is_object() || !is_edge && spec["layoutPolicy"] == "Manual" {
        return Vec::new();
    }
    let at = |path: &str| path.split('.').fold(spec, |value, key| &value[key]);
    let has = |path: &str| asks_for_something(at(path));
    let mut faults = Vec::new();
    let mut fault = |applies: bool, path: &str, values, effect| {
        let path = std::iter::once("spec").chain(path.split('.')).map(str::to_owned).collect();
        faults.extend(applies.then_some(Unsupported {
            path,
            values,
            effect,
            forbids_migration: true,
            is_known: true,
        }));
    };

    // A placeholder is no number, and can stand for any address.
    let replicas = if at("gateway.replicas").is_null() {
        Some(DEFAULT_REPLICAS.into())
    } else {
        at("gateway.replicas").as_i64()
    };
    let (is_several, address) =
        (replicas > Some(1), at("gateway.rpcPublicAddr").as_str().unwrap_or_default());
    let is_too_many = replicas.and_then(|it| usize::try_from(it).ok()) > Some(LIMIT);
    fault(is_too_many, "gateway.replicas", Values::Any, "the operator runs at most 50 gateways; lower it");
    if !is_edge {
        let is_shared =
            is_several && !address.is_empty() && !address.contains("{ordinal}") && !address.contains("${");
        let why = "several gateways would share this address, and only one would learn of revoked keys; put {ordinal} into it";
        fault(is_shared, "gateway.rpcPublicAddr", Values::Any, why);
        return faults;
    }

    if address.contains("{ordinal}") {
        let why = "edge gateways share their configuration, so {ordinal} is not replaced; create one GarageCluster for each address";
        fault(true, "gateway.rpcPublicAddr", Values::Any, why);
    } else if let Some(path) =
        ["gateway.rpcPublicAddr", "network.rpcPublicAddr", "publicEndpoint"].into_iter().find(|it| has(it))
    {
        let why = "several gateways would share this address, and only one would learn of revoked keys; set the replicas to 1, and \
                   create one GarageCluster for each address";
        fault(is_several, path, Values::Any, why);
    }
    let (has_url, has_cluster) = (has("connectTo.adminApiEndpoint"), has("connectTo.clusterRef"));
    for (is_needed, path, why) in [
        (
            true,
            "admin.adminTokenSecretRef",
            "the operator starts no gateway without an admin token; create a Secret with one and name it there",
        ),
        (
            !has_cluster,
            "connectTo.adminApiEndpoint",
            "only the Admin API of a storage node shows its replication factor, and whether it reaches the gateways; set it, or \
             connectTo.clusterRef",
        ),
        (
            has_url,
            "connectTo.adminTokenSecretRef",
            "the operator cannot call the storage node without its admin token; name a Secret with it",
        ),
        (
            !has_cluster && !has("network.rpcSecretRef"),
            "connectTo.rpcSecretRef",
            "a gateway needs the RPC secret of the storage nodes; name a Secret with it",
        ),
    ] {
        fault(is_needed && !has(path), path, Values::Missing, why);
    }
    let (own, other) = (&object["metadata"]["namespace"], "connectTo.clusterRef.namespace");
    let why = "gateways would get the RPC secret of another namespace; create them in the namespace of that GarageCluster";
    fault(own.is_string() && has(other) && at(other) != own, other, Values::Any, why);
    faults
}
