#![allow(clippy::unwrap_used, clippy::panic)]

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::Volumes;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use serde_json::{Value, from_value, json};

use super::kept::{self, State};
use super::plan::{self, ClaimAction, Found, Mounted, Stopped};
use super::{back, fresh, helper};
use crate::site_requests::machines::Machines;
use crate::site_requests::notice::{Notice, Reason};
use crate::site_requests::request;
use crate::site_requests::{Inventory, SiteView};
use crate::testing::fixtures::objects::{cluster, id};
use crate::testing::fixtures::objects::{node, pod, status};
use holdfast_crds::operations::replace_disk::{KeptRecord, Selection, Swap};

const MEMBER: &str = "site-a-storage-1";

fn at(minute: u8) -> Time {
    from_value(json!(format!("2026-01-02T03:{minute:02}:00Z"))).unwrap()
}

/// The member `site-a-storage-<n>`, which runs on `kn-<n>`.
fn member(n: u8) -> GarageNode {
    from_value(json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
        "metadata": {"name": format!("site-a-storage-{n}"), "namespace": "objects"},
        "spec": {"clusterRef": {"name": "site-a"}, "zone": "z"},
        "status": {"nodeId": id(n), "connected": true, "inLayout": true, "kubernetesNode": format!("kn-{n}")},
    }))
    .unwrap()
}

fn site(annotations: &Value, status: &Value) -> SiteView {
    SiteView::new(cluster(annotations, status), (1..=3).map(member).collect())
}

fn condition(kind: &str, status: &str, reason: &str) -> Value {
    json!([{"type": kind, "status": status, "reason": reason, "message": "m", "lastTransitionTime": at(0)}])
}

fn service(phase: &str) -> Value {
    json!({"pool": "", "kubernetesNode": "kn-1", "garageNode": MEMBER, "operation": "OutOfService", "phase": phase,
        "phaseStartedAt": at(10)})
}

fn held(phase: &str, reason: &str) -> SiteView {
    let status = json!({"nodeLocalService": service(phase), "conditions": condition("NodeLocalOutOfService", "False", reason)});
    site(&json!({key::OUT_OF_SERVICE: MEMBER}), &status)
}

fn workload(replicas: i32) -> StatefulSet {
    from_value(json!({"metadata": {"name": MEMBER, "namespace": "objects"}, "spec": {
        "replicas": replicas, "selector": {},
        "volumeClaimTemplates": [{"metadata": {"name": "metadata"}}, {"metadata": {"name": "data-0"}}],
        "template": {"metadata": {"labels": {"a": "b"}}, "spec": {
            "securityContext": {"runAsUser": 1000},
            "containers": [{"name": "garage", "securityContext": {"allowPrivilegeEscalation": false}}],
            "volumes": [
                {"name": "data-1", "persistentVolumeClaim": {"claimName": "mine"}},
                {"name": "data-export", "persistentVolumeClaim": {"claimName": "backups"}},
            ]}},
    }}))
    .unwrap()
}

fn claim(created: u8) -> PersistentVolumeClaim {
    from_value(json!({
        "metadata": {"name": "mine", "uid": "c-1", "creationTimestamp": at(created), "finalizers": ["kubernetes.io/pvc-protection"],
            "annotations": {"volume.kubernetes.io/selected-node": "kn-1", "pv.kubernetes.io/bind-completed": "yes", "team": "a"}},
        "spec": {"storageClassName": "local", "volumeName": "pv-1", "dataSource": {"kind": "VolumeSnapshot", "name": "old"}},
    }))
    .unwrap()
}

fn volume(claim_uid: &str, phase: &str) -> PersistentVolume {
    from_value(json!({"metadata": {"name": "pv-1"}, "status": {"phase": phase},
        "spec": {"persistentVolumeReclaimPolicy": "Delete", "claimRef": {"uid": claim_uid}, "local": {"path": "/srv/data"}}}))
    .unwrap()
}

#[test]
fn a_member_on_claims_is_found_by_its_garage_node_its_pod_or_its_node() {
    let plain = site(&json!({}), &json!({}));
    for word in [MEMBER, "site-a-storage-1-0", "kn-1"] {
        assert_eq!(request::hold(&plain, word).unwrap().value.as_deref(), Some(MEMBER), "{word}");
    }
    assert_eq!(request::replace(&plain, "kn-1").unwrap().value, Some(format!("{MEMBER}/{}", id(1))));
    let mut shared = plain;
    shared.nodes[1].status.as_mut().unwrap().kubernetes_node = Some("kn-1".to_owned());
    let refused = request::hold(&shared, "kn-1").unwrap_err().what;
    assert!(refused.contains("site-a-storage-1, site-a-storage-2"), "{refused}");
}

#[test]
fn a_permission_is_outdated_by_the_pod_of_a_member_on_claims() {
    let machines = |members: &[u8]| Machines {
        pods: members
            .iter()
            .map(|n| {
                let mut pod = pod(*n);
                pod["metadata"]["labels"] =
                    json!({holdfast_crds::names::label::NODE: format!("site-a-storage-{n}")});
                from_value(pod).unwrap()
            })
            .collect(),
        nodes: (1..=3).map(|n| (format!("kn-{n}"), from_value(node("True")).unwrap())).collect(),
    };
    let advice_for = |members: &[u8], status: &Value| {
        machines(members).notices(&site(&json!({}), status)).pop().map_or_default(|notice| notice.message)
    };
    let mut safe = status("NodeLocalOutOfService", "True");
    safe["nodeLocalService"] = service("OutOfService");
    assert_eq!(advice_for(&[2, 3], &safe), "");
    assert!(advice_for(&[1, 2, 3], &safe).ends_with("the held member site-a-storage-1 has Pod pod-1"));
    assert!(advice_for(&[3], &safe).ends_with("Garage is not running on site-a-storage-2"));
}

#[test]
fn claims_are_replaced_only_while_their_member_is_held_and_stopped() {
    let member = MemberName::on_claims(MEMBER).unwrap();
    let permits = |site: &SiteView, replicas, has_pod, node_exists, keeps_some| {
        let stopped = Stopped { site, workload: &workload(replicas), has_pod, node_exists };
        stopped.permits(&member, keeps_some).map_err(|failure| failure.what)
    };
    let stopped = held("OutOfService", "Stopped");
    assert_eq!(permits(&stopped, 0, false, true, true), Ok(Some(at(10))));
    let unconfirmed = held("Terminating", "TerminationUnconfirmed");
    assert!(permits(&unconfirmed, 0, false, false, false).is_ok(), "the Node is gone for good");
    let mut unverified = held("Terminating", "TerminationUnconfirmed");
    unverified.cluster.status.as_mut().unwrap().node_local_service.as_mut().unwrap().unverified = Some(true);
    assert!(permits(&unverified, 0, false, true, false).is_ok(), "its Pod was gone before the hold");

    let mut released = held("OutOfService", "Stopped");
    released.cluster.metadata.annotations = None;
    let mut members: Vec<GarageNode> = unconfirmed.members().cloned().collect();
    members[1].status.as_mut().unwrap().connected = false;
    let two_down = SiteView::new(unconfirmed.cluster.clone(), members);
    for (refusal, words) in [
        (permits(&site(&json!({}), &json!({})), 0, false, true, false), "is not out of service"),
        (permits(&released, 0, false, true, false), "is not out of service"),
        (permits(&stopped, 1, false, true, false), "may still be running"),
        (permits(&stopped, 0, true, true, false), "may still be running"),
        (permits(&held("Waiting", "WaitingForProof"), 0, false, false, false), "may still be running"),
        (permits(&unconfirmed, 0, false, true, false), "may still be running"),
        (permits(&unconfirmed, 0, true, false, false), "may still be running"),
        (permits(&unconfirmed, 0, false, false, true), "--new all"),
        (permits(&unverified, 0, false, true, true), "--new all"),
        (permits(&unverified, 0, true, true, false), "may still be running"),
        (permits(&held("OutOfService", "QuorumLost"), 0, false, true, false), "another member is down"),
        (permits(&held("OutOfService", "NotObserved"), 0, false, true, false), "reports NotObserved"),
        (
            permits(&held("OutOfService", "WaitingForCopies"), 0, false, true, false),
            "reports WaitingForCopies",
        ),
        (permits(&two_down, 0, false, false, false), "site-a-storage-2, is down"),
    ] {
        assert!(refusal.as_ref().is_err_and(|what| what.contains(words)), "{words}: {refusal:?}");
    }
    let other = Stopped { site: &stopped, workload: &workload(0), has_pod: false, node_exists: true };
    assert!(other.permits(&MemberName::on_claims("site-a-storage-2").unwrap(), false).is_err());
}

#[test]
fn a_selection_takes_only_the_claims_that_garage_stores_on() {
    let selected = |word: &str| -> Vec<String> {
        let new: Selection = word.parse().unwrap();
        plan::mounted(&workload(0), None)
            .into_iter()
            .filter(|one| new.includes(&one.volume))
            .map(|one| one.claim)
            .collect()
    };
    assert_eq!(selected("all"), ["metadata-site-a-storage-1-0", "data-0-site-a-storage-1-0", "mine"]);
    assert_eq!(selected("data"), ["data-0-site-a-storage-1-0", "mine"]);
    assert_eq!(selected("data-1"), ["mine"]);
    assert!("data-export".parse::<Selection>().is_err());
}

#[test]
fn the_claim_of_a_data_path_that_was_added_later_is_left_to_the_operator() {
    let mut workload = json!(workload(0));
    workload["spec"]["template"]["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"] =
        json!("data-1-site-a-storage-1-0");
    let existing = |second: Value| {
        let declared = Volumes::of_node(Some(&json!({"dataPaths": [{"size": "1Gi"}, second]}))).unwrap();
        plan::mounted(&from_value(workload.clone()).unwrap(), Some(&declared)).pop().unwrap().existing
    };
    assert!(!existing(json!({"size": "1Gi"})));
    assert!(existing(json!({"size": "1Gi", "existingClaim": "data-1-site-a-storage-1-0"})));
}

#[test]
fn each_state_of_an_interrupted_replacement_has_its_next_step() {
    let step = |existing, claim, volume, recorded| {
        let mounted = Mounted {
            volume: "data".to_owned(),
            claim: "mine".to_owned(),
            existing,
            directories: Vec::new(),
        };
        plan::step(&mounted, Found { claim, volume, recorded }, Some(at(10)))
    };
    let bound = || Some(volume("c-1", "Bound"));
    let ClaimAction::Replace { keep, successor, .. } = step(true, Some(claim(1)), bound(), None).unwrap()
    else {
        panic!()
    };
    assert_eq!(keep.as_deref(), Some("pv-1"));
    let successor = successor.unwrap();
    let expected = json!({"metadata": {"name": "mine", "annotations": {"team": "a"}}, "spec": {"storageClassName": "local"}});
    assert_eq!(*successor, from_value(expected).unwrap());

    assert!(matches!(
        step(false, Some(claim(1)), None, None),
        Ok(ClaimAction::Replace { keep: None, successor: None, .. })
    ));
    assert_eq!(step(false, None, None, None).unwrap(), ClaimAction::Absent);
    assert_eq!(step(true, None, None, Some(*successor.clone())).unwrap(), ClaimAction::Create(successor));
    assert_eq!(step(true, Some(claim(11)), bound(), None).unwrap(), ClaimAction::AlreadyNew);
    assert!(step(true, None, None, None).unwrap_err().what.contains("create it"));
    assert!(
        step(false, Some(claim(1)), Some(volume("other", "Bound")), None)
            .unwrap_err()
            .what
            .contains("not bound to it")
    );
}

#[test]
fn a_kept_volume_may_be_deleted_only_after_a_later_proof() {
    let record = KeptRecord::new(
        "objects/site-a".to_owned(),
        &MemberName::on_claims(MEMBER).unwrap(),
        &claim(0),
        at(20),
    );
    let marked = |claim_uid: &str, phase: &str| {
        let mut volume = volume(claim_uid, phase);
        volume.metadata.annotations = from_value(record.patch()["metadata"]["annotations"].clone()).unwrap();
        volume
    };
    let proven = |began: u8, value: &str| {
        let proof = json!({"verification": {"phase": "Verified", "startedAt": at(began)}});
        site(
            &json!({}),
            &json!({"conditions": condition("FullyReplicated", value, "Verified"), "redundancy": proof}),
        )
    };
    let state = |site: &SiteView, volume| {
        kept::of_site(site, &Inventory { volumes: vec![volume], ..Inventory::EMPTY })
            .pop()
            .map(|kept| kept.state)
    };
    let released = || marked("c-1", "Released");
    assert_eq!(state(&proven(21, "True"), released()), Some(State::MayBeDeleted));
    let mut partly = proven(21, "True");
    partly.nodes[0].spec.storage = Some(json!({"data": {"existingClaim": "mine", "subPath": "s3"}}));
    assert_eq!(state(&partly, released()), Some(State::MayShareStorage));
    assert_eq!(state(&proven(19, "True"), released()), Some(State::Needed));
    assert_eq!(state(&proven(21, "False"), released()), Some(State::Needed));
    let mut sole = released();
    let mut of_one_copy = record.clone();
    of_one_copy.one_copy = true;
    let patch = holdfast_crds::operations::replace_disk::KeptRecord::patch(&of_one_copy);
    sole.metadata.annotations = from_value(patch["metadata"]["annotations"].clone()).unwrap();
    assert_eq!(state(&proven(21, "True"), sole), Some(State::MayHaveOnlyCopy));
    let mut unchecked = proven(21, "True");
    unchecked.notices.push(Notice::new(Reason::NotChecked, "m"));
    assert_eq!(state(&unchecked, released()), Some(State::Needed));
    assert_eq!(state(&proven(21, "True"), marked("c-1", "Bound")), Some(State::InUse));
    assert_eq!(
        state(&proven(21, "True"), marked("c-2", "Released")),
        None,
        "another claim has used it since"
    );
    let mut other = proven(21, "True");
    other.cluster.metadata.namespace = Some("elsewhere".to_owned());
    assert_eq!(state(&other, released()), None);
    let mut listed = proven(21, "True");
    assert_eq!(state(&listed, volume("c-1", "Released")), None);
    listed.cluster.status.as_mut().unwrap().kept_volumes.insert("pv-1".to_owned(), record.clone());
    assert_eq!(
        state(&listed, volume("c-1", "Released")),
        Some(State::MayBeDeleted),
        "the operator may not mark it"
    );
    assert_eq!(state(&listed, volume("c-2", "Released")), None);
}

#[test]
fn the_pod_that_edits_the_metadata_runs_as_garage_and_is_no_member() {
    let spec = helper::spec(
        &workload(0),
        "metadata-site-a-storage-1-0",
        crate::operations::replace_disk::backend::disk::New::Data,
        "busybox",
    );
    assert_eq!(spec["securityContext"]["runAsUser"], 1000);
    assert_eq!(spec["containers"][0]["securityContext"]["allowPrivilegeEscalation"], false);
    let labels =
        crate::operations::replace_disk::helper_pod::spec::pod("p", &spec).unwrap().metadata.labels.unwrap();
    assert!(!labels.keys().any(|key| key.contains("garage")), "{labels:?}");
}

#[test]
fn the_check_is_scheduled_as_garage_would_be() {
    let mut workload = json!(workload(0));
    let apart =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"a": "b"}}});
    let zone =
        |name: &str| json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": [name]}]});
    let pod = &mut workload["spec"]["template"]["spec"];
    pod["affinity"] = json!({
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]},
        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [zone("x"), zone("y")]}},
    });
    pod["topologySpreadConstraints"] = json!([{"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "topologyKey": "zone", "labelSelector": apart["labelSelector"]}]);
    let workload: StatefulSet = from_value(workload).unwrap();
    let member = MemberName::on_claims(MEMBER).unwrap();
    let swap = Swap::new(&member, &Selection::Data);
    let spec = helper::check(
        &workload,
        &plan::mounted(&workload, None),
        &swap,
        &helper::Nodes::Only("kn-4"),
        "busybox",
    );

    let anti = &spec["affinity"]["podAntiAffinity"];
    assert_eq!(anti["requiredDuringSchedulingIgnoredDuringExecution"], json!([apart]));
    assert_eq!(
        anti["preferredDuringSchedulingIgnoredDuringExecution"][0]["podAffinityTerm"]["topologyKey"],
        "zone"
    );
    let terms = &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"];
    for (term, name) in terms.as_array().unwrap().iter().zip(["x", "y"]) {
        assert_eq!(
            (&term["matchFields"][0]["values"], &term["matchExpressions"]),
            (&json!(["kn-4"]), &zone(name)["matchExpressions"])
        );
    }
    assert_eq!(spec["tolerations"], Value::Null, "Garage could not start on a cordoned Node");
    assert_eq!(spec["volumes"].as_array().unwrap().len(), 3, "the claim that stays decides the Node too");
    let script = spec["containers"][0]["command"][2].as_str().unwrap();
    assert!(
        script.ends_with(
            "node=''\nrequire_unused /volumes/data-0\nrequire_unused /volumes/data-1\nrequire_stopped /volumes/metadata\n\
             require_identity /volumes/metadata\nforget_data /volumes/metadata\n"
        ),
        "{script}"
    );
}

#[test]
fn the_claims_of_one_class_are_also_tried_as_their_sum() {
    let claim = |class: &str, size: &str| -> PersistentVolumeClaim {
        from_value(json!({"spec": {"storageClassName": class, "resources": {"requests": {"storage": size}}}}))
            .unwrap()
    };
    assert_eq!(fresh::as_one(&[claim("a", "1Ki"), claim("a", "2k")]), Some(claim("a", "3024")));
    assert_eq!(fresh::as_one(&[claim("a", "1Ki"), claim("b", "2k")]), None);
}

fn plain_volume(name: &str, phase: &str, annotations: &Value) -> PersistentVolume {
    from_value(json!({"metadata": {"name": name, "annotations": annotations}, "status": {"phase": phase},
        "spec": {"storageClassName": "local", "capacity": {"storage": "5Gi"}, "claimRef": {"namespace": "objects", "name": "mine"}}}))
    .unwrap()
}

#[test]
fn too_few_free_volumes_get_a_warning_only_without_a_provisioner() {
    let old = ["a", "b"].map(|name| plain_volume(name, "Bound", &json!({})));
    let free = ["c", "d"].map(|name| plain_volume(name, "Available", &json!({})));
    assert!(fresh::too_few_free(&old, &[old[0].clone(), free[0].clone()]).unwrap().contains("1 of the 2"));
    assert_eq!(fresh::too_few_free(&old, &free), None);
    let provisioned = plain_volume("a", "Bound", &json!({"pv.kubernetes.io/provisioned-by": "csi.example"}));
    assert_eq!(fresh::too_few_free(&[provisioned], &[]), None);
}

#[test]
fn a_provisioned_volume_of_one_node_is_told_from_other_volumes() {
    let volume = |name: &str, mut spec: Value| -> Box<PersistentVolume> {
        spec["claimRef"] = json!({"uid": "c-1"});
        from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap()
    };
    let csi = |key: &str, value: &str| {
        let term = json!({"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]});
        json!({"csi": {"driver": "d", "volumeHandle": "h"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}})
    };
    let directory = json!({"hostPath": {"path": "/opt/volumes/pvc-c-1"}});
    for (volume, expected) in [
        (volume("pvc-c-1", directory.clone()), true),
        (volume("pvc-c-1", csi("lvm.example/node", "kn-2")), true),
        (volume("pvc-c-1", csi("topology.kubernetes.io/zone", "a")), false),
        (volume("pvc-c-1", json!({"csi": {"driver": "d", "volumeHandle": "h"}})), false),
        (volume("made-by-hand", directory), false),
    ] {
        assert_eq!(fresh::is_provisioned_on(&volume, "kn-2"), expected, "{volume:?}");
    }
}

#[test]
fn only_a_volume_that_was_kept_for_the_claim_is_returned() {
    let site = site(&json!({}), &json!({}));
    let kept = |site: &str, claim: &str| {
        let record =
            json!({"site": site, "member": MEMBER, "claim": claim, "claimUid": "c-1", "replacedAt": at(1)});
        plain_volume("old", "Released", &json!({"garage.rajsingh.info/kept-for": record.to_string()}))
    };
    assert!(back::is_kept_for(&kept("objects/site-a", "mine"), &site, "mine"));
    for other in [
        kept("objects/site-b", "mine"),
        kept("objects/site-a", "other"),
        plain_volume("old", "Released", &json!({})),
    ] {
        assert!(!back::is_kept_for(&other, &site, "mine"), "{other:?}");
    }
    assert!(
        !back::is_kept_for(&kept("objects/site-a", "other"), &site, "other"),
        "it is reserved for another claim"
    );

    // The size in the spec was raised, but this volume never got it.
    let larger =
        from_value(json!({"metadata": {}, "spec": {"resources": {"requests": {"storage": "8Gi"}}}})).unwrap();
    let spec = json!(back::bound_to(larger, &kept("objects/site-a", "mine")).spec);
    assert_eq!(
        spec,
        json!({"resources": {"requests": {"storage": "5Gi"}}, "storageClassName": "local", "volumeName": "old"})
    );
}

/// A stopped member that has both directories on the claim `mine`.
fn on_one_claim() -> super::Member {
    let mounts = [("/data/metadata", "meta"), ("/data/data", "blocks")]
        .map(|(path, below)| json!({"name": "metadata", "mountPath": path, "subPath": below}));
    let mut set = json!(workload(0));
    set["spec"]["volumeClaimTemplates"] = json!([]);
    set["spec"]["template"]["spec"] = json!({
        "containers": [{"name": "garage", "volumeMounts": mounts}],
        "volumes": [{"name": "metadata", "persistentVolumeClaim": {"claimName": "mine"}}],
    });
    let workload = from_value(set).unwrap();
    super::Member {
        name: MemberName::on_claims(MEMBER).unwrap(),
        mounted: plan::mounted(&workload, None),
        workload,
        found: vec![Found { claim: Some(claim(1)), volume: Some(volume("c-1", "Bound")), recorded: None }],
        old: Vec::new(),
        sources: Vec::new(),
        declared: None,
        has_pod: false,
        node_exists: true,
    }
}

#[test]
fn a_claim_with_both_directories_is_replaced_only_as_a_whole() {
    let (site, member) = (held("OutOfService", "Stopped"), on_one_claim());
    for word in ["metadata", "data", "all"] {
        let new: Selection = word.parse().unwrap();
        let refusal = fresh::preview(&site, &member, &Swap::new(&member.name, &new), &[]).err();
        assert_eq!(refusal.is_some_and(|it| it.what.contains("use --new all")), word != "all", "{word}");
        assert_eq!(member.selected(&new).count(), usize::from(word == "all"), "{word}");
    }
}

#[test]
fn the_pods_that_work_on_a_claim_with_both_directories_mount_each_of_them() {
    let member = on_one_claim();
    let mounts = |spec: &Value| -> Vec<Value> {
        assert_eq!(spec["volumes"].as_array().unwrap().len(), 1);
        let all = spec["containers"][0]["volumeMounts"].as_array().unwrap().iter();
        all.map(|it| json!([it["mountPath"], it["subPath"]])).collect()
    };
    let both = [json!(["/volumes/metadata", "meta"]), json!(["/volumes/data", "blocks"])];
    let swap = Swap::new(&member.name, &Selection::All);
    let check = helper::check(&member.workload, &member.mounted, &swap, &helper::Nodes::Only("kn-1"), "");
    assert_eq!(mounts(&check), both);
    assert_eq!(
        check.to_string().matches("/volumes/data").count(),
        3,
        "it is mounted, checked and written: {check}"
    );
    assert_eq!(mounts(&helper::for_new_data(&member.workload, &member.mounted, &[], "").unwrap()), both);
    let database = crate::operations::replace_disk::backend::disk::New::Database;
    assert_eq!(mounts(&helper::spec(&member.workload, "mine", database, "")), [json!(["/metadata", "meta"])]);
}

#[test]
fn a_claim_with_other_files_is_not_taken_from_another_pod() {
    let is_refused = |metadata: Value, phase: &str| {
        let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "mine"}}]);
        let pod = json!({"metadata": metadata, "spec": {"containers": [], "volumes": volumes}, "status": {"phase": phase}});
        on_one_claim().refuse_users(&Selection::All, "helper", &[from_value(pod).unwrap()]).is_err()
    };
    assert!(is_refused(json!({"name": "gallery"}), "Running"));
    assert!(
        !is_refused(json!({"name": "gallery"}), "Succeeded")
            && !is_refused(json!({"name": "helper"}), "Running")
    );
    assert!(!is_refused(
        json!({"name": "own", "labels": {holdfast_crds::names::label::NODE: MEMBER}}),
        "Running"
    ));
}
