//! Gateways as garage-operator leaves them: one beside the members, and an edge GarageCluster `door`. They are described by how they
//! differ from the fixtures of a member and its site.

use holdfast_tests::site::Member;
use serde_json::{Value, json};

use super::previous::{MEMBER, documents};
use crate::steps::Result;

/// The GarageCluster, the name and the Pod of each gateway.
pub(crate) const ALL: [(&str, &str, &str); 2] =
    [("garage", "garage-gateway-0", "garage-gateway-0-0"), ("door", "door-gateway", "door-gateway-0")];

fn with(mut object: Value, patch: &Value) -> Value {
    json_patch::merge(&mut object, patch);
    object
}

fn selector(cluster: &str) -> Value {
    json!({"app.kubernetes.io/name": "garage", "app.kubernetes.io/instance": cluster, "garage.rajsingh.info/tier": "gateway"})
}

pub(crate) fn tier() -> Value {
    json!({"replicas": 1, "metadata": {"size": "1Gi", "storageClassName": "local"}})
}

/// The GarageNode, the claim and the StatefulSet.
fn workload(name: &str) -> Result<[Value; 3]> {
    let text = [
        ("IDENTITY", "ID(MEMBER)"),
        ("MEMBER", name),
        ("tier: storage", "tier: gateway"),
        ("tier:storage", "tier:gateway"),
        (" garage.rajsingh.info/storage-group: default,", ""),
    ]
    .iter()
    .fold(MEMBER.to_owned(), |text, (from, to)| text.replace(from, to));
    let [mut node, claim, _, mut set]: [Value; 4] = documents(&text)?.try_into().unwrap();
    node["status"]["managedPVCs"].as_array_mut().unwrap().remove(0);
    set["spec"]["volumeClaimTemplates"].as_array_mut().unwrap().pop();
    let (pod, marker) = (&mut set["spec"]["template"], "garage.rajsingh.info/gateway-data-marker");
    pod["metadata"]["annotations"][marker] = json!("");
    let item = json!({"path": "garage-marker", "fieldRef": {"fieldPath": format!("metadata.annotations['{marker}']")}});
    pod["spec"]["volumes"].as_array_mut().unwrap().extend([
        json!({"name": "data", "emptyDir": {}}),
        json!({"name": "gateway-data-marker", "downwardAPI": {"items": [item]}}),
    ]);
    let garage = &mut pod["spec"]["containers"][0];
    let mount = json!({"name": "gateway-data-marker", "mountPath": "/data/data/garage-marker", "subPath": "garage-marker", "readOnly": true});
    garage["volumeMounts"].as_array_mut().unwrap().push(mount);
    garage["readinessProbe"] = json!({"tcpSocket": {"port": "s3"}, "periodSeconds": 5});
    Ok([
        with(node, &json!({"spec": {"gateway": true, "capacity": null, "storage": {"data": null}}})),
        claim,
        set,
    ])
}

/// The same object for `door`.
fn of_door(object: &Value) -> Value {
    let names = [
        "garage-credentials",
        "garage-config-f",
        "garage-config\"",
        "garage-headless",
        "GarageCluster/garage",
        "/instance\":\"garage",
        "/cluster\":\"garage",
    ];
    // Its RPC secret is the copy of a referenced one.
    let text = object.to_string().replace("garage-rpc-secret", "door-rpc-secret-snapshot");
    let text = names.iter().fold(text, |text, it| text.replace(it, &it.replace("garage", "door")));
    let mut object: Value = serde_json::from_str(&text).unwrap();
    for pointer in ["/metadata/name", "/metadata/ownerReferences/0/name"] {
        if let Some(name) = object.pointer_mut(pointer).filter(|it| **it == "garage") {
            *name = json!("door");
        }
    }
    object
}

/// All objects of the gateways, from those of the site.
pub(crate) fn objects(site: &[Value], nas: &Member) -> Result<Vec<Value>> {
    let [_, cluster, rpc, credentials, _, config, service, headless] = site else {
        return Err("the fixture has changed".into());
    };
    let (mut own_service, mut edge_service) = (
        with(
            service.clone(),
            &json!({"metadata": {"name": "garage-gateway"}, "spec": {"publishNotReadyAddresses": null}}),
        ),
        of_door(service),
    );
    (own_service["spec"]["selector"], edge_service["spec"]["selector"]) =
        (selector("garage"), selector("door"));
    let connected = with(
        cluster["status"]["conditions"][0].clone(),
        &json!({"type": "GatewayConnected", "reason": "Connected"}),
    );
    let edge = json!({
        "spec": {"storage": null, "remoteClusters": null, "publicEndpoint": null, "connectTo": {
            "adminApiEndpoint": format!("http://{}", nas.admin()), "adminTokenSecretRef": cluster["spec"]["admin"]["adminTokenSecretRef"],
            "rpcSecretRef": {"name": "garage-rpc-secret", "key": "rpc-secret"},
        }},
        "status": {"conditions": [connected]},
    });
    let labels = json!({"app.kubernetes.io/component": "gateway", "garage.rajsingh.info/node": null});
    let of_set = json!({
        "metadata": {"labels": labels, "annotations": null, "ownerReferences": edge_service["metadata"]["ownerReferences"]},
        "spec": {
            "updateStrategy": {"type": "RollingUpdate"}, "template": {"metadata": {"labels": labels}},
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"},
        },
    });
    let mut set = with(of_door(&workload("door-gateway")?[2]), &of_set);
    set["spec"]["selector"]["matchLabels"] = selector("door");
    set["spec"]["volumeClaimTemplates"][0]["metadata"] = json!({"name": "metadata"});
    let mut all = vec![own_service, with(of_door(cluster), &edge), edge_service];
    all.extend(
        [rpc, credentials, config, headless]
            .map(of_door)
            .into_iter()
            .chain([set])
            .chain(workload("garage-gateway-0")?),
    );
    Ok(all)
}
