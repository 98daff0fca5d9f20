//! What `status` says about a kept volume whose storage something else may use.
#![allow(clippy::unwrap_used)]

use std::convert::Infallible;

use holdfast_crds::names::label;
use kube::client::Body;
use serde_json::{Value, json};

use crate::cluster::{Cluster, SiteView};
use crate::fixtures::{cluster, member};
use crate::report::report;

const FREE: &str = "MayBeDeleted";
const SHARED: &str = "SharesStorage";
const UNKNOWN: &str = "MayShareStorage";

fn at(minute: u8) -> String {
    format!("2026-01-02T03:{minute:02}:00Z")
}

fn condition(kind: &str, status: &str, reason: &str) -> Value {
    json!([{"type": kind, "status": status, "reason": reason, "message": "m", "lastTransitionTime": at(0)}])
}

/// A site with one member on claims.
fn site(annotations: &Value, status: &Value) -> SiteView {
    let mut node = member(1);
    node.spec = serde_json::from_value(json!({"clusterRef": {"name": "site-a"}, "zone": "z"})).unwrap();
    SiteView::new(cluster(annotations, status), vec![node])
}

fn bound(source: Value) -> Value {
    let mut spec = source;
    spec["claimRef"] = json!({"namespace": "objects", "name": "data", "uid": "c-2"});
    json!({"metadata": {"name": "new"}, "spec": spec, "status": {"phase": "Bound"}})
}

fn kept(name: &str, source: Value, replaced: u8) -> Value {
    let record = json!({"site": "objects/site-a", "member": "site-a-storage-1", "claim": "data", "claimUid": "c-1", "replacedAt": at(replaced)});
    let mut volume = json!({"metadata": holdfast_crds::operations::replace_disk::KeptRecord::patch(&serde_json::from_value(record).unwrap())["metadata"], "status": {"phase": "Released"}});
    volume["spec"] = source;
    volume["metadata"]["name"] = json!(name);
    volume["spec"]["claimRef"] = json!({"uid": "c-1"});
    volume
}

fn on(key: &str, value: &str, kind: &str, path: &str) -> Value {
    let term = json!({"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]});
    json!({kind: {"path": path}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}})
}

fn local(node: &str, path: &str) -> Value {
    on("kubernetes.io/hostname", node, "local", path)
}

/// The first kept volume in the status of a site with a proof from minute 21. Without `nodes`, listing them is forbidden.
async fn shown(volumes: Vec<Value>, nodes: Option<Vec<Value>>) -> (String, String) {
    let answer = move |request: http::Request<Body>| {
        let mut items =
            if request.uri().path().ends_with("nodes") { nodes.clone() } else { Some(volumes.clone()) };
        if let Some(items) = items.as_mut().filter(|_| request.uri().to_string().contains("labelSelector")) {
            items.retain(|item| !item["metadata"]["labels"][label::KEPT_VOLUME].is_null());
        }
        let (code, body) = match items {
            Some(items) => (200, json!({"metadata": {}, "items": items})),
            None => (
                403,
                json!({"kind": "Status", "status": "Failure", "code": 403, "message": "nodes is forbidden"}),
            ),
        };
        let body = Body::from(body.to_string().into_bytes());
        std::future::ready(Ok::<_, Infallible>(http::Response::builder().status(code).body(body).unwrap()))
    };
    let api = Cluster::with(kube::Client::new(tower::service_fn(answer), "objects"), "objects");
    let proof = json!({"verification": {"phase": "Verified", "startedAt": at(21)}});
    let status = json!({"conditions": condition("FullyReplicated", "True", "Verified"), "redundancy": proof});
    let mut sites = [site(&json!({}), &status)];
    Box::pin(api.add_kept_volumes(&mut sites)).await;
    let kept = report(&sites[0].cluster, &[]).with_volumes(&sites[0]).kept_volumes.remove(0);
    (format!("{:?}", kept.state), kept.advice())
}

#[tokio::test]
async fn a_kept_volume_may_not_be_deleted_while_another_volume_has_its_storage() {
    let nfs = |server: &str, path: &str| json!({"nfs": {"server": server, "path": path}});
    let csi = |driver: &str, handle: &str| json!({"csi": {"driver": driver, "volumeHandle": handle}});
    let share = |handle: &str, directory: &str| {
        json!({"csi": {"driver": "nfs.csi.k8s.io", "volumeHandle": handle,
            "volumeAttributes": {"server": "nas", "share": "/export", "subDir": directory}}})
    };
    let rbd = |image: &str| json!({"rbd": {"monitors": ["a"], "image": image}});
    let old = || local("kn-1", "/srv/data");
    for (old, new, expected) in [
        (old(), old(), SHARED),
        (old(), local("kn-1", "/srv/data/new/"), SHARED),
        (old(), on("kubernetes.io/hostname", "kn-1", "hostPath", "//srv"), SHARED),
        (old(), json!({"hostPath": {"path": "/srv/data"}}), SHARED),
        (old(), on("rack", "a", "local", "/srv/data"), SHARED),
        (old(), local("kn-2", "/srv/data"), FREE),
        (old(), local("kn-1", "/srv/data2"), FREE),
        (old(), nfs("nas", "/srv/data"), FREE),
        (nfs("nas", "/export/a"), nfs("nas", "/export"), SHARED),
        (nfs("nas", "/export/a"), nfs("10.0.0.1", "/export/a"), UNKNOWN),
        (nfs("nas", "/export/a"), nfs("nas", "/export/b"), FREE),
        (csi("x", "one"), csi("x", "one"), SHARED),
        (csi("efs", "fs-1:/a"), csi("efs", "fs-1"), SHARED),
        (csi("x", "one"), csi("x", "two"), FREE),
        (csi("x", "one"), csi("y", "one"), FREE),
        (share("one", "a"), share("two", "a"), SHARED),
        (share("one", "a"), nfs("nas", "/export/a"), SHARED),
        (share("one", "a"), share("two", "b"), FREE),
        (rbd("one"), rbd("one"), SHARED),
        (rbd("one"), rbd("two"), FREE),
        (json!({"awsElasticBlockStore": {"volumeID": "aws://zone/vol-1"}}), csi("ebs", "vol-1"), UNKNOWN),
        (json!({"flexVolume": {"driver": "x"}}), old(), UNKNOWN),
    ] {
        let case = format!("{old} and {new}");
        let (state, advice) = shown(vec![kept("old", old, 20), bound(new)], Some(Vec::new())).await;
        assert_eq!(state, expected, "{case}");
        assert_eq!(
            advice.contains("may be deleted") || advice.contains("kubectl delete"),
            state == FREE,
            "{advice}"
        );
        assert!(state != SHARED || advice.contains("volume new (claim objects/data)"), "{advice}");
    }
}

#[tokio::test]
async fn a_kept_volume_may_not_be_deleted_while_another_kept_one_needs_its_storage() {
    for (replaced, expected) in [(20, FREE), (22, SHARED)] {
        let volumes =
            [("old", 20), ("newer", replaced)].map(|(name, at)| kept(name, local("kn-1", "/srv/data"), at));
        assert_eq!(shown(volumes.into(), Some(Vec::new())).await.0, expected);
    }
}

#[tokio::test]
async fn a_kept_volume_may_not_be_deleted_while_a_pool_has_its_directory() {
    let claim = |path: &str| {
        json!({"version": 1, "clusterNamespace": "other", "clusterName": "b", "nodeLocalPoolName": "fast", "hostPaths": [path]})
            .to_string()
    };
    let node = |hostname: &str, claim: String| {
        Some(vec![json!({"metadata": {"name": "ip-10-0-0-1", "labels": {"kubernetes.io/hostname": hostname},
            "annotations": {"garage.rajsingh.info/gc-0a-node-local-0b-hostpath-claim": claim}}})])
    };
    for (nodes, expected) in [
        (node("kn-1", claim("/srv/data/garage")), SHARED),
        (node("kn-2", claim("/srv/data/garage")), FREE),
        (node("kn-1", claim("/srv/pool")), FREE),
        (node("kn-1", "damaged".to_owned()), UNKNOWN),
        (None, UNKNOWN),
    ] {
        let case = format!("{nodes:?}");
        assert_eq!(
            shown(vec![kept("old", local("kn-1", "/srv/data"), 20)], nodes).await.0,
            expected,
            "{case}"
        );
    }
}

#[test]
fn a_free_volume_on_the_old_directory_gets_a_warning_before_the_claim_is_replaced() {
    let warning = |path: &str| {
        let free = json!({"metadata": {"name": "free"}, "spec": local("kn-1", path), "status": {"phase": "Available"}});
        let volumes = [bound(local("kn-1", "/srv/data")), free].map(|it| serde_json::from_value(it).unwrap());
        super::kept::reuse_warning("new", &volumes)
    };
    assert!(warning("/srv/data").unwrap().contains("volume free uses the same storage"));
    assert_eq!(warning("/srv/other"), None);
}
