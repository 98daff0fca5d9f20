//! Whole reconciliations against an API server that refuses requests, loses responses and prunes fields.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use kube::runtime::controller::Action as Requeue;
use kube::runtime::reflector::ObjectRef;
use serde_json::{Value, json};

use super::super::{Error, Metrics, Settings, Shared, reconcile_one};
use crate::controller_runtime::lease::Leadership;
use crate::controllers::Context;
use crate::observe::kubernetes::Stores;
use crate::site;
use crate::site_objects::caches::Index;
use crate::site_objects::caches::ended::Ended;
use crate::testing::fixtures::garage::{Fake, Reply, TOKEN};
use crate::testing::fixtures::node;

const WATCHED: [&str; 2] = ["FullyReplicated", "NodeLocalOutOfService"];
const HOLD: &str = "garage.rajsingh.info/node-local-out-of-service";
const REPLACE: &str = "garage.rajsingh.info/node-local-replace-identity";
const VERIFY: &str = "garage.rajsingh.info/verify-redundancy";

#[derive(Default)]
struct Api {
    object: Value,
    /// Pods and Secrets, by path.
    others: BTreeMap<String, Value>,
    /// Its definition of a GarageCluster does not have this field of the status.
    cuts: Option<&'static str>,
    /// Reasons of the Events that it was sent.
    events: Vec<Value>,
    /// The next status write is stored, and its answer is lost.
    loses_an_answer: bool,
    /// How far its clock is ahead, in seconds.
    ahead: i64,
    /// What was applied to the GarageCluster, and whether that is permitted.
    applied: Vec<Value>,
    permits_no_apply: bool,
    /// It refuses every path that contains this.
    forbids: Option<&'static str>,
}

type Server = Arc<Mutex<Api>>;

impl Api {
    /// Somebody else writes for the first time that it is asked.
    fn apply(&mut self, uri: &Uri, sent: &Value) -> Response {
        self.applied.push(sent.clone());
        let metadata = &mut self.object["metadata"];
        if self.permits_no_apply {
            return refused(403, "Forbidden");
        }
        if self.applied.len() == 1 {
            metadata["resourceVersion"] = "other".into();
        }
        if metadata["resourceVersion"] != sent["metadata"]["resourceVersion"] {
            return refused(409, "Conflict");
        }
        let fields: serde_json::Map<_, _> = sent["metadata"]["annotations"]
            .as_object()
            .unwrap()
            .keys()
            .map(|key| (format!("f:{key}"), json!({})))
            .collect();
        let manager = uri.query().unwrap().split('&').find_map(|part| part.strip_prefix("fieldManager="));
        metadata["managedFields"].as_array_mut().unwrap().push(owner(manager.unwrap(), &fields.into()));
        metadata["resourceVersion"] = "100".into();
        self.object.to_string().into_response()
    }
}

/// An entry of `metadata.managedFields` that has these annotations.
fn owner(manager: &str, annotations: &Value) -> Value {
    json!({"manager": manager, "operation": "Apply", "apiVersion": "garage.rajsingh.info/v1beta2",
           "fieldsType": "FieldsV1", "fieldsV1": {"f:metadata": {"f:annotations": annotations}}})
}

fn with<T>(api: &Server, change: impl FnOnce(&mut Api) -> T) -> T {
    change(&mut api.lock().unwrap_or_else(PoisonError::into_inner))
}

fn refused(code: u16, why: &str) -> Response {
    let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": why, "reason": why, "code": code});
    (StatusCode::from_u16(code).unwrap(), status.to_string()).into_response()
}

async fn serve(State(server): State<Server>, method: Method, uri: Uri, body: Bytes) -> Response {
    let path = uri.path();
    with(&server, |api| {
        if api.forbids.is_some_and(|part| path.contains(part)) {
            return refused(403, "no role allows it");
        }
        if path.contains("/garageclusters/") {
            if method == Method::PATCH && !path.ends_with("/status") {
                return api.apply(&uri, &serde_json::from_slice(&body).unwrap());
            }
            if method == Method::PATCH {
                let sent: Value = serde_json::from_slice(&body).unwrap();
                json_patch::merge(&mut api.object["status"], &sent["status"]);
                let version: u64 =
                    api.object["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap();
                api.object["metadata"]["resourceVersion"] = (version + 1).to_string().into();
                if let (Some(cut), Some(status)) = (api.cuts, api.object["status"].as_object_mut()) {
                    status.remove(cut);
                }
                if std::mem::take(&mut api.loses_an_answer) {
                    return refused(504, "Timeout");
                }
            }
            let now = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(api.ahead);
            let date = jiff::fmt::rfc2822::DateTimePrinter::new().timestamp_to_rfc9110_string(&now).unwrap();
            return ([("date", date)], api.object.to_string()).into_response();
        }
        if let Some(found) = api.others.get(path) {
            return found.to_string().into_response();
        }
        if path.contains("/secrets/") {
            return refused(403, "Forbidden");
        }
        if method == Method::GET && path.ends_with("/pods") {
            let none = json!({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": []});
            return none.to_string().into_response();
        }
        if method == Method::POST {
            if path.ends_with("/events") {
                let event: Value = serde_json::from_slice(&body).unwrap();
                api.events.push(event["reason"].clone());
            }
            return (StatusCode::CREATED, body).into_response();
        }
        if path.ends_with("/services") || path.ends_with("/pods") {
            return json!({"metadata": {}, "items": []}).to_string().into_response();
        }
        refused(404, "NotFound")
    })
}

async fn shared(server: &Server, manage: bool) -> Arc<Shared> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let app = Router::new().fallback(serve).with_state(server.clone());
    tokio::spawn(async move { axum::serve(listener, app).await });
    let mut config = kube::Config::new(url.parse().unwrap());
    config.default_retry = false;
    let client = kube::Client::try_from(config).unwrap();
    let metrics = Metrics::register(&mut prometheus_client::registry::Registry::default());
    Arc::new(Shared {
        layout_change: tokio::sync::Mutex::default(),
        context: Context::new(client, Leadership::always(), metrics.actions()).unwrap(),
        stores: Stores {
            garage_nodes: Index::default(),
            pods: Index::default(),
            ended: Ended::default(),
            nodes: Index::default(),
            daemon_sets: Index::default(),
            stateful_sets: Index::default(),
            claims: Index::default(),
            config_maps: Index::default(),
            services: Index::default(),
            disruption_budgets: Index::default(),
            namespace_budgets: Index::default(),
            drain_guards: Index::default(),
        },
        settings: Settings {
            pools: site::Settings { manage, ..site::Settings::default() },
            short_waits: false,
        },
        metrics,
        memories: Mutex::default(),
        interests: std::sync::Mutex::default(),
    })
}

fn cluster(uid: &str, annotations: &Value, status: &Value) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta2",
        "kind": "GarageCluster",
        "metadata": {
            "name": "site-a", "namespace": "objects", "uid": uid, "resourceVersion": "1", "generation": 1,
            "annotations": annotations,
        },
        "spec": {
            "replication": {"factor": 3},
            "admin": {"adminTokenSecretRef": {"name": "admin", "key": "admin-token"}},
            "storage": {"replicas": 0, "nodeLocalPools": [{
                "name": "fast", "selector": {"matchLabels": {"a": "b"}}, "capacity": "1Ti",
                "metadata": {"hostPath": "/srv/meta"}, "data": {"hostPath": "/srv/data"},
            }]},
        },
        "status": status,
    })
}

/// Verified, and a disk that may be touched.
fn all_true() -> Value {
    let at = "2026-01-01T00:00:00Z";
    json!({
        "replicas": 3, "selector": "",
        "redundancy": {"verification": {"phase": "Verified", "layoutVersion": 1, "verifiedAt": at}},
        "conditions": [
            {"type": "FullyReplicated", "status": "True", "reason": "Verified", "message": "m", "lastTransitionTime": at},
            {"type": "NodeLocalOutOfService", "status": "True", "reason": "SafeToService", "message": "m", "lastTransitionTime": at},
        ],
        "nodeLocalService": {
            "pool": "fast", "kubernetesNode": "kn-1", "operation": "OutOfService", "phase": "OutOfService",
            "garageNodeId": "0f".repeat(32), "podUid": "p", "safeSince": at,
        },
    })
}

async fn pass(shared: &Arc<Shared>, server: &Server) -> Result<(), Error> {
    let name = with(server, |api| api.object["metadata"]["name"].as_str().unwrap().to_owned());
    reconcile_one(ObjectRef::new(&name).within("objects"), shared.clone()).await.map(|_| ())
}

fn condition(server: &Server, kind: &str) -> Value {
    let all = with(server, |api| api.object["status"]["conditions"].as_array().cloned().unwrap_or_default());
    all.into_iter().find(|condition| condition["type"] == kind).unwrap_or_default()
}

fn server(object: Value) -> Server {
    Arc::new(Mutex::new(Api { object, ..Api::default() }))
}

/// A site of three that another operator runs, whose Garage answers.
async fn site(annotations: &Value) -> (Server, Arc<Shared>, Vec<Fake>) {
    let server = server(cluster("a", annotations, &json!({"replicas": 3, "selector": ""})));
    let shared = shared(&server, false).await;
    let token = base64::engine::general_purpose::STANDARD.encode(TOKEN);
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "admin"},
                        "data": {"admin-token": token}});
    with(&server, |api| api.others.insert("/api/v1/namespaces/objects/secrets/admin".into(), secret));
    let launched: serde_json::Map<_, _> = (1..=3).map(|n| (node(n).to_string(), Value::Null)).collect();
    let mut garages = Vec::new();
    for n in 1..=3 {
        let garage = Fake::start(n, 3).await;
        garage.set("LaunchRepairOperation", Reply::json(&json!({"success": launched, "error": {}})));
        garage.edit("GetClusterLayout", |layout| {
            for role in layout["roles"].as_array_mut().unwrap() {
                role["tags"] = json!(["cluster-uid:a"]);
            }
        });
        let name = format!("garage-{n}");
        let key = json!({"secretKeyRef": {"name": "admin", "key": "admin-token"}});
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "objects", "uid": name},
            "spec": {"containers": [{
                "name": "garage", "env": [{"name": "GARAGE_ADMIN_TOKEN", "valueFrom": key}],
                "ports": [{"name": "admin", "containerPort": garage.address.port()}],
            }]},
            "status": {"podIP": "127.0.0.1", "containerStatuses": [{
                "name": "garage", "restartCount": 0, "ready": true, "image": "", "imageID": "",
                "state": {"running": {"startedAt": "2020-01-01T00:00:00Z"}},
            }]},
        });
        shared.stores.pods.put("objects", "site-a", &name, serde_json::from_value(pod.clone()).unwrap());
        with(&server, |api| api.others.insert(format!("/api/v1/namespaces/objects/pods/{name}"), pod));
        garages.push(garage);
    }
    (server, shared, garages)
}

/// Nothing watches ConfigMaps where another operator runs the Pods, and a Secret is never watched.
#[tokio::test]
async fn the_quorum_comes_from_the_mounted_configuration_when_it_is_not_in_a_cache() {
    let text = "replication_factor = 2\nconsistency_mode = \"consistent\"\n";
    let encoded = base64::engine::general_purpose::STANDARD.encode(text);
    for (kind, path, volume, stored) in [
        ("ConfigMap", "configmaps", json!({"name": "config", "configMap": {"name": "c"}}), text),
        ("Secret", "secrets", json!({"name": "config", "secret": {"secretName": "c"}}), encoded.as_str()),
    ] {
        let (server, shared, _garages) = site(&json!({})).await;
        let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "c"}, "data": {"garage.toml": stored}});
        with(&server, |api| api.others.insert(format!("/api/v1/namespaces/objects/{path}/c"), object));
        let mut pod = with(&server, |api| api.others["/api/v1/namespaces/objects/pods/garage-2"].clone());
        pod["spec"]["volumes"] = json!([volume]);
        shared.stores.pods.put("objects", "site-a", "garage-2", serde_json::from_value(pod).unwrap());
        pass(&shared, &server).await.unwrap();
        assert_eq!(condition(&server, "DisruptionAllowed")["reason"], "NoSpareNode", "{kind}");
    }
}

#[tokio::test]
async fn a_proof_whose_status_an_older_crd_prunes_is_never_launched_and_this_is_reported() {
    for cuts in [None, Some("redundancy")] {
        let (server, shared, garages) = site(&json!({VERIFY: "one"})).await;
        with(&server, |api| api.cuts = cuts);
        for _ in 0..2 {
            for _ in 0..3 {
                pass(&shared, &server).await.unwrap();
            }
            // Ten minutes later it is tried again.
            let memory = shared.memory(&ObjectRef::new("site-a").within("objects"));
            if let Some((_, until)) = &mut memory.lock().await.guards.pruned {
                *until = 0;
            }
        }
        let requests = garages.iter().flat_map(Fake::requests);
        let launches = requests.filter(|request| request.contains("LaunchRepairOperation")).count();
        let (told, reported) = (with(&server, |api| api.events.clone()), condition(&server, "StatusPruned"));
        if cuts.is_none() {
            assert_eq!((launches, reported, told), (1, Value::Null, vec![]));
            continue;
        }
        assert_eq!((launches, told), (0, vec![json!("StatusPruned"); 2]));
        assert_eq!(
            (&reported["status"], &reported["reason"]),
            (&json!("True"), &json!("FieldNotStored")),
            "{reported}"
        );
        assert!(reported["message"].as_str().unwrap().contains("does not store redundancy"), "{reported}");
        assert_eq!(condition(&server, "FullyReplicated")["status"], "Unknown");
    }
}

#[tokio::test]
async fn a_blocks_turn_that_was_stored_has_its_next_reconcile_a_second_later() {
    let (server, shared, _garages) = site(&json!({VERIFY: "one"})).await;
    for _ in 0..3 {
        pass(&shared, &server).await.unwrap();
    }
    let evidence = "/status/redundancy/verification/evidence";
    let synced = json!({"tablesDoneNodeIds": [node(1), node(2), node(3)], "nodeStage": null});
    with(&server, |api| json_patch::merge(api.object.pointer_mut(evidence).unwrap(), &synced));
    // Start as a new leader. The previous one would treat this as an external write.
    let name = ObjectRef::new("site-a").within("objects");
    shared.forget(&name);
    let next = reconcile_one(name, shared).await.unwrap();
    let written = with(&server, |api| api.object.clone());
    assert_eq!(written.pointer(evidence).unwrap()["nodeStage"], "Blocks", "{written}");
    assert_eq!(next, Requeue::requeue(Duration::from_secs(1)));
}

/// `FullyReplicated` informs, and never gates `Ready`.
#[tokio::test]
async fn a_proof_a_hold_and_a_replacement_leave_ready_as_another_operator_wrote_it() {
    let (server, shared, _garages) = site(&json!({})).await;
    let ready = json!({"type": "Ready", "status": "True", "reason": "Theirs", "message": "theirs",
                       "lastTransitionTime": "2020-01-01T00:00:00Z"});
    with(&server, |api| api.object["status"]["conditions"] = json!([ready]));
    let replace = format!("fast/kn-1/{}", node(1));
    for (request, value, kind) in [
        (VERIFY, "one", "FullyReplicated"),
        (HOLD, "fast/kn-1", "NodeLocalOutOfService"),
        (REPLACE, &replace, "NodeLocalIdentityReplaced"),
    ] {
        with(&server, |api| api.object["metadata"]["annotations"] = json!({request: value}));
        pass(&shared, &server).await.unwrap();
        assert_ne!(condition(&server, kind)["status"], "True", "{kind}");
        assert_ne!(condition(&server, kind), Value::Null, "{kind}");
        assert_eq!(condition(&server, "Ready"), ready, "{kind}");
    }
}

#[tokio::test]
async fn a_hold_that_kubectl_set_is_kept_before_it_begins_and_none_begins_where_that_is_refused() {
    for permitted in [true, false] {
        let (server, shared, _garages) = site(&json!({})).await;
        // What comes with a new cluster does nothing.
        pass(&shared, &server).await.unwrap();
        let set = json!({(format!("f:{HOLD}")): {}});
        with(&server, |api| {
            api.object["metadata"]["annotations"] = json!({HOLD: "fast/kn-1"});
            api.permits_no_apply = !permitted;
            api.object["metadata"]["managedFields"] =
                json!([owner("kustomize-controller", &json!({})), owner("kubectl-annotate", &set)]);
        });
        for _ in 0..2 {
            pass(&shared, &server).await.unwrap();
        }
        let applied = with(&server, |api| api.applied.clone());
        for sent in &applied {
            let metadata = &sent["metadata"];
            assert_eq!(sent.as_object().unwrap().len(), 3, "nothing but metadata: {sent}");
            assert_eq!((metadata.as_object().unwrap().len(), &metadata["uid"]), (4, &json!("a")), "{sent}");
            assert_eq!(metadata["annotations"], json!({HOLD: "fast/kn-1"}));
        }
        let reported = condition(&server, "NodeLocalOutOfService");
        let names_flux = reported["message"].as_str().unwrap().contains("Flux applies this GarageCluster");
        // Once more after the conflict, and never again once it is kept.
        assert_eq!((applied.len(), names_flux), (2, !permitted), "{reported}");
    }
}

#[tokio::test]
async fn a_secret_that_may_not_be_read_leaves_nothing_true() {
    let server = server(cluster("a", &json!({HOLD: "fast/kn-1"}), &all_true()));
    let shared = shared(&server, true).await;
    let error = pass(&shared, &server).await.unwrap_err();
    assert_eq!(error.to_string(), "Secret admin could not be read: Forbidden");
    for kind in WATCHED {
        let reported = condition(&server, kind);
        assert_eq!(
            (&reported["status"], &reported["reason"]),
            (&json!("Unknown"), &json!("NotObserved")),
            "{reported}"
        );
        assert!(
            reported["message"].as_str().unwrap().contains("Secret admin could not be read: Forbidden"),
            "{reported}"
        );
    }
    let pools = condition(&server, "NodeLocalPoolsReady");
    assert_eq!((&pools["status"], &pools["reason"]), (&json!("Unknown"), &json!("NotObserved")), "{pools}");
    assert_eq!(condition(&server, "OldTokenAccepted"), Value::Null, "no old token was in use");
}

#[tokio::test]
async fn a_cluster_that_is_being_deleted_for_hours_has_no_true_condition() {
    let mut object = cluster("a", &json!({}), &all_true());
    object["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    object["metadata"]["finalizers"] = json!(["garagecluster.garage.rajsingh.info/finalizer"]);
    let server = server(object);
    let shared = shared(&server, false).await;
    pass(&shared, &server).await.unwrap();
    for kind in WATCHED {
        let reported = condition(&server, kind);
        assert_eq!(
            (&reported["status"], &reported["reason"]),
            (&json!("Unknown"), &json!("NotObserved")),
            "{reported}"
        );
    }
    // Once is enough.
    let version = with(&server, |api| api.object["metadata"]["resourceVersion"].clone());
    pass(&shared, &server).await.unwrap();
    assert_eq!(with(&server, |api| api.object["metadata"]["resourceVersion"].clone()), version);
}

/// Regression: after a rollback, or with another operator's wider CRD, the cluster was not reconciled and both conditions
/// stayed True.
#[tokio::test]
async fn a_cluster_with_a_value_that_this_release_does_not_know_reports_it_and_has_no_true_condition() {
    let odd: [(&str, &str); 3] = [
        ("/status/redundancy/verification/phase", "status.redundancy.verification.phase"),
        ("/status/nodeLocalService/phase", "status.nodeLocalService.phase"),
        ("/spec/storage/nodeLocalPools/0/name", "spec.storage.nodeLocalPools[0].name"),
    ];
    for (pointer, field) in odd {
        let mut object = cluster("a", &json!({HOLD: "fast/kn-1"}), &all_true());
        *object.pointer_mut(pointer).unwrap() = json!("A Later Word");
        let server = server(object);
        let shared = shared(&server, true).await;
        let error = pass(&shared, &server).await.unwrap_err().to_string();
        assert!(error.contains(field), "{error}");
        for kind in WATCHED {
            let reported = condition(&server, kind);
            assert_eq!(
                (&reported["status"], &reported["reason"]),
                (&json!("Unknown"), &json!("NotObserved")),
                "{reported}"
            );
            assert!(reported["message"].as_str().unwrap().contains(field), "{reported}");
        }
        let written = with(&server, |api| api.object.clone());
        assert_eq!(
            written["status"]["conditions"].as_array().unwrap().len(),
            2,
            "only those that were there"
        );
        pass(&shared, &server).await.unwrap_err();
        assert_eq!(with(&server, |api| api.object.clone()), written, "equal input, another write");
    }
}

/// The documented recovery for a recreated layout requires that no version remains on record.
#[test]
fn a_finished_replacement_records_no_layout_version_and_one_under_way_does() {
    let recorded = |phase: &str, redundancy: &Value| {
        let service = json!({
            "pool": "fast", "kubernetesNode": "kn-1", "operation": "ReplaceIdentity", "phase": phase,
            "replacement": {"oldNodeId": node(1), "newNodeId": node(4), "layoutVersion": 7},
        });
        let status = json!({"redundancy": redundancy, "nodeLocalService": service});
        let cluster = serde_json::from_value(cluster("a", &json!({}), &status)).unwrap();
        super::super::observation::recorded_version(&cluster).map(|version| version.0)
    };
    assert_eq!([recorded("Completed", &Value::Null), recorded("Settling", &Value::Null)], [None, Some(7)]);
    let proof = json!({"verification": {"phase": "Idle", "layoutVersion": 5}});
    assert_eq!([recorded("Completed", &proof), recorded("Settling", &proof)], [Some(5), Some(7)]);
}

#[tokio::test]
async fn our_own_write_whose_answer_was_lost_is_no_other_controllers() {
    let server = server(cluster("a", &json!({}), &json!({"replicas": 0, "selector": ""})));
    let shared = shared(&server, false).await;
    pass(&shared, &server).await.unwrap();
    with(&server, |api| {
        api.loses_an_answer = true;
        api.object["metadata"]["annotations"] = json!({HOLD: "fast/kn-1"});
    });
    pass(&shared, &server).await.unwrap_err();
    assert!(with(&server, |api| api.object["status"]["nodeLocalService"].is_object()), "it was stored");
    pass(&shared, &server).await.unwrap();
    assert_eq!(condition(&server, "AnotherController"), Value::Null);
}

#[tokio::test]
async fn a_cluster_recreated_under_its_name_was_not_changed_by_another_writer() {
    let mut status = all_true();
    status["nodeLocalService"] = Value::Null;
    let server = server(cluster("a", &json!({}), &status));
    let shared = shared(&server, false).await;
    pass(&shared, &server).await.unwrap();
    with(&server, |api| api.object = cluster("b", &json!({}), &json!({"replicas": 0, "selector": ""})));
    pass(&shared, &server).await.unwrap();
    assert_eq!(condition(&server, "AnotherController"), Value::Null);
}

#[tokio::test]
async fn another_writer_is_still_noticed() {
    let server = server(cluster("a", &json!({}), &all_true()));
    let shared = shared(&server, false).await;
    pass(&shared, &server).await.unwrap();
    with(&server, |api| api.object["status"]["redundancy"]["verification"]["phase"] = json!("Verified"));
    with(&server, |api| api.object["status"]["redundancy"]["verification"]["layoutVersion"] = json!(9));
    pass(&shared, &server).await.unwrap();
    assert_eq!(condition(&server, "AnotherController")["status"], "True");
}

#[tokio::test]
async fn a_read_that_is_refused_keeps_its_cause_up_to_the_message() {
    let (server, shared, _garages) = site(&json!({HOLD: "fast/kn-1"})).await;
    with(&server, |api| (api.object["status"], api.forbids) = (all_true(), Some("/nodes/")));
    pass(&shared, &server).await.unwrap();
    let hold = condition(&server, "NodeLocalOutOfService");
    assert!(
        hold["status"] != "True" && hold["message"].as_str().unwrap().contains("no role allows it"),
        "{hold}"
    );

    with(&server, |api| api.forbids = Some("/garageclusters/"));
    let error = pass(&shared, &server).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "the GarageCluster could not be read from the API server: no role allows it"
    );
    assert_eq!(error.word(), "not read");
}

#[tokio::test]
async fn the_api_servers_clock_comes_with_the_cluster() {
    let server = server(cluster("a", &json!({}), &json!({})));
    let shared = shared(&server, false).await;
    for ahead in [0, 700] {
        with(&server, |api| api.ahead = ahead);
        let live = super::read::live(&shared.context.client, "objects", "site-a").await.unwrap().unwrap();
        let apart = live.answered_at.unwrap().as_second() - jiff::Timestamp::now().as_second();
        assert!((apart - ahead).abs() <= 2, "{apart}");
    }
}
