#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::json;

use super::*;
use crate::resources::convert::fields::FLAT;
use crate::resources::crd;

/// Fields whose content is a Kubernetes type that the operator passes on or reads whole.
const WHOLE: [&str; 13] = [
    "affinity",
    "containerSecurityContext",
    "env",
    "envFrom",
    "extraContainers",
    "extraVolumes",
    "imagePullSecrets",
    "initContainers",
    "resources",
    "securityContext",
    "selector",
    "tolerations",
    "topologySpreadConstraints",
];

fn spec_schema(crd: &CustomResourceDefinition, version: &str) -> Value {
    let version = crd.spec.versions.iter().find(|it| it.name == version).unwrap();
    json!(version.schema)["openAPIV3Schema"]["properties"]["spec"].clone()
}

/// The fields of a schema that the table does not account for.
fn without_row(table: &[Row], schema: &Value, parent: &str) -> Vec<String> {
    let mut missing = Vec::new();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{parent}{name}");
        let (inner, below) = match field.get("items") {
            Some(items) => (items, format!("{path}[].")),
            None => (field, format!("{path}.")),
        };
        let row = table.iter().find(|row| row.paths().any(|it| it == path));
        let is_whole = row.is_some_and(|row| {
            matches!(row.support, Support::Limited(_))
                || inner.get("properties").is_none()
                || WHOLE.contains(&name.as_str())
                || name.ends_with("SecretRef")
        });
        if table.iter().flat_map(Row::paths).any(|it| it.starts_with(&below)) {
            missing.extend(without_row(table, inner, &below));
        } else if !is_whole {
            missing.push(path);
        }
    }
    missing
}

#[test]
fn every_field_of_the_crds_has_a_row() {
    let none: [&str; 0] = [];
    let cluster = crd::garage_cluster(None).unwrap();
    assert_eq!(without_row(CLUSTER, &spec_schema(&cluster, "v1beta2"), ""), none);
    assert_eq!(without_row(NODE, &spec_schema(&crd::garage_node().unwrap(), "v1beta1"), ""), none);

    let mut flat = spec_schema(&cluster, "v1beta1");
    for name in FLAT {
        let field = flat["properties"].as_object_mut().unwrap().remove(name).unwrap();
        flat["properties"]["storage"]["properties"][name] = field;
    }
    assert_eq!(without_row(CLUSTER, &flat, ""), none);
}

#[test]
fn a_new_field_of_the_crd_is_noticed() {
    let mut schema = spec_schema(&crd::garage_cluster(None).unwrap(), "v1beta2");
    schema["properties"]["blocks"]["properties"]["colour"] = json!({"type": "string"});
    assert_eq!(without_row(CLUSTER, &schema, ""), ["blocks.colour"]);
}

#[test]
fn no_field_has_two_rows() {
    for table in [CLUSTER, NODE] {
        let mut seen = BTreeSet::new();
        for path in table.iter().flat_map(Row::paths) {
            assert!(seen.insert(path.clone()), "{path}");
        }
    }
}

fn object(kind: &str, version: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": format!("garage.rajsingh.info/{version}"),
        "kind": kind,
        "metadata": {"name": "garage", "namespace": "garage"},
        "spec": spec,
    })
}

fn site(more: &Value) -> Value {
    let mut spec =
        json!({"storage": {}, "admin": {"adminTokenSecretRef": {"name": "token", "key": "token"}}});
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object("GarageCluster", "v1beta2", &spec)
}

/// Each field, with `!` if it forbids a migration.
fn named(object: &Value) -> Vec<String> {
    let name = |it: &Unsupported| it.field() + if it.forbids_migration { "!" } else { "" };
    unsupported(object).iter().map(name).collect()
}

#[test]
fn defaults_and_the_zero_values_that_garage_operator_stores_are_supported() {
    let stored = site(&json!({
        "imagePullPolicy": "IfNotPresent", "layoutPolicy": "Auto", "deletionPolicy": "Destroy", "remoteClusters": [],
        "network": {"rpcBindOutgoing": false, "rpcBindPort": 3901, "rpcPublicAddr": ""},
        "replication": {"consistencyMode": "consistent", "factor": 3, "zoneRedundancyMode": "Maximum"},
        "storage": {"data": {"size": "5Gi", "type": "PersistentVolumeClaim"}, "dataFsync": false, "replicas": 3, "resources": {},
                    "pvcRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"}},
        "webApi": {"addHostToMetrics": false, "bindPort": 3902, "enabled": true, "scheme": "http"},
        "layoutManagement": {"autoApply": false, "minNodesHealthy": 0, "drain": {"unverifiedPeersPolicy": "Block"}},
        "security": {"tls": {"enabled": false}}, "gateway": {"replicas": 0}, "publicEndpoint": null,
    }));
    assert_eq!(unsupported(&stored), []);
    assert_eq!(unsupported(&convert_value(&stored, Version::V1beta1).unwrap()), []);
    let handle =
        json!({"connectTo": {"adminApiEndpoint": "http://garage:3903"}, "replication": {"factor": 3}});
    assert_eq!(unsupported(&object("GarageCluster", "v1beta2", &handle)), []);
}

#[test]
fn what_a_cluster_does_not_get_is_named_alike_in_both_versions() {
    let remote = json!({"name": "b", "zone": "b", "connection": {"adminApiEndpoint": "http://b:3903"}});
    for (more, expected) in [
        (json!({"gateway": {"rpcPublicAddr": "a:3901"}}), "spec.gateway.rpcPublicAddr!"),
        (
            json!({"remoteClusters": [remote], "network": {"rpcPublicAddr": "a:3901"}}),
            "spec.network.rpcPublicAddr!",
        ),
        (json!({"publicEndpoint": {"type": "NodePort"}}), "spec.publicEndpoint!"),
        (
            json!({"publicEndpoint": {"type": "LoadBalancer"}, "storage": {"replicas": 0, "nodeLocalPools": [{"name": "fast"}]}}),
            "spec.publicEndpoint!",
        ),
        (json!({"storage": {"data": {"type": "EmptyDir"}}}), "spec.storage.data.type: EmptyDir!"),
        (json!({"layoutManagement": {"minNodesHealthy": 2}}), "spec.layoutManagement.minNodesHealthy"),
        (
            json!({"replication": {"zoneRedundancyMode": "AtLeast", "zoneRedundancyMinZones": 2}}),
            "spec.replication.zoneRedundancyMode: AtLeast",
        ),
        (json!({"network": {"service": {"ipFamilies": ["IPv6"]}}}), "spec.network.service.ipFamilies"),
        (
            json!({"storage": {"layoutPolicy": "Manual", "nodeLocalPools": [{"name": "fast"}]}}),
            "spec.storage.layoutPolicy: Manual",
        ),
        (json!({"blocks": {"sise": "1Mi"}}), "spec.blocks.sise"),
    ] {
        let cluster = site(&more);
        assert_eq!(named(&cluster), [expected]);
        assert_eq!(named(&convert_value(&cluster, Version::V1beta1).unwrap()), [expected]);
    }
    let edge = json!({"gateway": true, "replicas": 2, "connectTo": {"clusterRef": {"name": "main"}}});
    assert_eq!(named(&object("GarageCluster", "v1beta1", &edge)), ["spec.admin.adminTokenSecretRef!"]);
}

#[test]
fn what_keeps_an_edge_gateway_from_working_is_named() {
    let secret = json!({"name": "s", "key": "k"});
    let edge = json!({
        "gateway": {"replicas": 1, "rpcPublicAddr": "a:3901"}, "admin": {"adminTokenSecretRef": secret},
        "connectTo": {"adminApiEndpoint": "http://b:3903", "adminTokenSecretRef": secret, "rpcSecretRef": secret},
    });
    assert_eq!(named(&object("GarageCluster", "v1beta2", &edge)), [""; 0]);
    for (pointer, value, field) in [
        ("/gateway/replicas", json!(2), "gateway.rpcPublicAddr"),
        ("/gateway/rpcPublicAddr", json!("a-{ordinal}:3901"), "gateway.rpcPublicAddr"),
        ("/admin", Value::Null, "admin.adminTokenSecretRef"),
        ("/connectTo/adminApiEndpoint", json!(""), "connectTo.adminApiEndpoint"),
        ("/connectTo/adminTokenSecretRef", Value::Null, "connectTo.adminTokenSecretRef"),
        ("/connectTo/rpcSecretRef", Value::Null, "connectTo.rpcSecretRef"),
        (
            "/connectTo",
            json!({"clusterRef": {"name": "b", "namespace": "other"}}),
            "connectTo.clusterRef.namespace",
        ),
    ] {
        let mut spec = edge.clone();
        *spec.pointer_mut(pointer).unwrap() = value;
        assert_eq!(named(&object("GarageCluster", "v1beta2", &spec)), [format!("spec.{field}!")]);
    }
}

#[test]
fn what_a_node_does_not_get_is_named() {
    let node = |more: Value| {
        let mut spec =
            json!({"clusterRef": {"name": "garage", "namespace": "garage"}, "zone": "a", "gateway": false});
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        named(&object("GarageNode", "v1beta1", &spec))
    };
    assert!(node(json!({"storage": {"data": {"existingClaim": "data"}}})).is_empty());
    assert_eq!(node(json!({"gateway": true, "storage": {"data": {"type": "EmptyDir"}}})), [""; 0]);
    assert_eq!(node(json!({"gateway": true, "external": {"address": "b"}})), ["spec.gateway"]);
    assert_eq!(
        node(json!({"external": {"address": "b", "remoteClusterRef": {"name": "b"}}})),
        ["spec.external.remoteClusterRef"]
    );
    assert_eq!(
        node(json!({"clusterRef": {"name": "garage", "namespace": "b"}})),
        ["spec.clusterRef.namespace!"]
    );
    assert_eq!(
        node(json!({"storage": {"dataPaths": [{"size": "1Gi"}, {"type": "EmptyDir"}]}})),
        ["spec.storage.dataPaths[1].type: EmptyDir!"]
    );
}

#[test]
fn the_name_of_an_unknown_field_stays_text() {
    let found = unsupported(&site(&json!({"a\nb": 1})));
    assert_eq!(
        found[0].to_string(),
        "spec.\"a\\nb\" is unknown: the operator ignores it; check its spelling and its place"
    );
}

#[test]
fn a_misspelled_field_is_found_where_the_crd_has_no_schema() {
    assert_eq!(
        named(&site(&json!({"monitoring": {"enabled": true, "intervall": "1m"}}))),
        ["spec.monitoring.intervall"]
    );
}

#[test]
fn a_memory_size_without_its_unit_gets_a_warning_once() {
    let with = |memory: Value| {
        site(&json!({"storage": {"resources": {"limits": {"cpu": "500m", "memory": memory}}}}))
    };
    for typo in [json!("512m"), json!(512)] {
        let messages = warnings(None, &with(typo.clone()));
        assert!(
            messages.len() == 1 && messages[0].starts_with("spec.storage.resources.limits.memory"),
            "{messages:?}"
        );
        assert!(messages[0].contains("512Mi"), "{messages:?}");
        assert_eq!(warnings(Some(&with(typo.clone())), &with(typo)), [""; 0]);
    }
    for meant in ["512Mi", "512M", "0", "1288490188800m"] {
        assert_eq!(warnings(None, &with(json!(meant))), [""; 0], "{meant}");
    }
}

#[test]
fn admission_warns_only_about_what_a_change_adds() {
    let old = site(&json!({"gateway": {"replicas": 51}}));
    assert_eq!(warnings(None, &old).len(), 1);
    let added =
        warnings(Some(&old), &site(&json!({"gateway": {"replicas": 52}, "deletionPolicy": "Drain", "é": 1})));
    assert_eq!(added.len(), 2, "{added:?}");
    assert!(
        added[0].starts_with("spec.deletionPolicy: Drain is not supported: ") && added[1].is_ascii(),
        "{added:?}"
    );
    let many: Value = (0..100).map(|index| (format!("field{index}"), 1)).collect();
    assert!(warnings(None, &site(&many)).last().unwrap().starts_with("88 more fields"));
}

#[test]
fn only_a_site_that_has_run_without_a_generated_token_needs_its_own() {
    let mut cluster = site(&json!({"admin": {"bindPort": 3903}}));
    assert_eq!(unsupported(&cluster), []);
    cluster["status"] = json!({"readyReplicas": 3});
    assert_eq!(named(&cluster), ["spec.admin.adminTokenSecretRef!"]);
}

#[test]
fn a_shared_address_blocks_nothing_if_every_pool_has_its_own() {
    let own = json!({"name": "fast", "network": {"rpcPublicAddrTemplate": "{node}.example:3901"}});
    for (replicas, pools, blockers) in
        [(0, json!([own]), 0), (0, json!([own, {"name": "slow"}]), 1), (3, json!([own]), 1)]
    {
        let spec = json!({"network": {"rpcPublicAddr": "east.example:3901"}, "storage": {"replicas": replicas, "nodeLocalPools": pools}});
        assert_eq!(named(&site(&spec)), vec!["spec.network.rpcPublicAddr!"; blockers], "{spec}");
    }
}

#[test]
fn only_a_manual_change_of_a_size_from_a_manifest_gets_a_warning() {
    let sized = |size: &str, (manager, operation): (&str, &str)| {
        let mut cluster = site(&json!({"storage": {"data": {"size": size}}}));
        let fields = json!({"f:spec": {"f:storage": {"f:data": {"f:size": {}}}}});
        cluster["metadata"]["managedFields"] =
            json!([{"manager": manager, "operation": operation, "fieldsV1": fields}]);
        cluster
    };
    let (flux, argo, manual) =
        (("kustomize-controller", "Apply"), ("argocd-controller", "Update"), ("kubectl-patch", "Update"));
    for (before, now, count) in
        [(flux, manual, 1), (argo, manual, 1), (flux, flux, 0), (manual, manual, 0), (manual, flux, 0)]
    {
        assert_eq!(
            warnings(Some(&sized("5Gi", before)), &sized("6Gi", now)).len(),
            count,
            "{before:?} {now:?}"
        );
    }
}
