#![allow(clippy::unwrap_used)]

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::names::annotation::cluster as key;
use crate::reports::status::Time;
use crate::resources::v1beta2::GarageCluster;
use crate::validate::{self, Fact, Kind, Lookup, Operation, StoredMember, Verdict, Version};

fn identity() -> String {
    "0a".repeat(32)
}

fn request(options: &str) -> String {
    format!("n2/{} {options}", identity()).trim().to_owned()
}

fn object(annotations: &Value, status: &Value) -> Value {
    json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "spec": {"storage": {}}, "status": status,
        "metadata": {"name": "site-a", "namespace": "objects", "uid": "uid", "annotations": annotations}})
}

fn cluster(annotations: &Value) -> GarageCluster {
    serde_json::from_value(object(annotations, &json!({}))).unwrap()
}

fn record(options: &str, step: Step) -> Record {
    let now = Time::new("2026-01-02T03:00:00Z".parse().unwrap());
    Record::new(&cluster(&json!({})), &request(options).parse().unwrap(), now).at(step, now)
}

#[test]
fn a_request_reads_the_same_however_it_is_wrapped() {
    let plain: DiskRequest = request("token=2 new=data pause").parse().unwrap();
    let wrapped = format!("  n2/{}\r\n  Pause\n\ttoken=2  NEW=data\n", identity().to_uppercase());
    assert_eq!(wrapped.parse(), Ok(plain.clone()));
    assert_eq!(
        (plain.to_string(), plain.key()),
        (request("token=2 new=data pause"), format!("{}/2", identity()))
    );
}

#[test]
fn a_mistyped_request_is_refused_with_the_word() {
    for (value, words) in [
        ("n2".to_owned(), "garage-node/old-64-hex-id"),
        (request("--new data"), "\"--new\" cannot be read: use token=TEXT"),
        (request("new=data new=all"), "given twice"),
        (request("new=disk"), "use all, metadata"),
        (request("pause=false"), "\"pause=false\""),
        (request("token=${TOKEN}"), "a token has 1 to 63"),
        (request("to-node=KN_4"), "to-node=KN_4"),
    ] {
        let refusal = value.parse::<DiskRequest>().unwrap_err().to_string();
        assert!(refusal.contains(words), "{refusal}");
    }
}

proptest! {
    #[test]
    fn any_directory_stays_one_option(directories in proptest::collection::vec("/(\\PC|[ %\\n\u{a0}\u{2003}]){0,12}", 0..3)) {
        let mut asked: DiskRequest = request("").parse().unwrap();
        asked.on_system_disk = directories;
        prop_assert_eq!(asked.to_string().parse(), Ok(asked));
    }
}

/// A replacement can be in progress during an upgrade.
#[test]
fn the_record_of_an_earlier_release_is_read_and_paused() {
    let text = r#"{"siteUid":"uid","member":"n2","identity":"0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a","node":null,
        "new":"all","toNode":null,"image":"busybox:1.37","onSystemDisk":[],"unverified":false,"oneCopy":false,"pause":false,"swapped":false,"wasHeld":false,
        "startedAt":"2026-01-02T03:00:00Z","first":"Verify","step":"NewDisks","stepSince":"2026-01-02T03:00:00Z","verifiedBefore":null,
        "proofSeconds":null,"holdStartedAt":null,"oldVolumes":{"data-n2-0":"old"}}"#;
    let stored = cluster(&json!({key::REPLACE_DISK: text})).disk_replacement().unwrap();
    let expected = record("", Step::NewDisks).with(|it| {
        (it.request, it.image) = (None, "busybox:1.37".to_owned());
        it.old_volumes.insert("data-n2-0".to_owned(), "old".to_owned());
    });
    assert!(stored == expected && stored.is_paused(), "{stored:?}");
    assert_eq!(
        serde_json::from_str::<Value>(&stored.text()).unwrap(),
        serde_json::from_str::<Value>(text).unwrap()
    );
}

#[test]
fn a_record_counts_only_on_its_own_site_and_only_if_it_is_understood() {
    let mut restored = cluster(&json!({key::REPLACE_DISK: record("", Step::NewDisks).text()}));
    assert!(restored.is_replacing_disk());
    restored.metadata.uid = Some("another".to_owned());
    assert_eq!((Record::of(&restored), restored.is_replacing_disk()), (Ok(None), false));
    let mut later = json!(record("", Step::Done));
    later["scrub"] = json!(true);
    for text in [later.to_string(), "yes".to_owned()] {
        let cluster = cluster(&json!({key::REPLACE_DISK: text}));
        assert!(Record::of(&cluster).unwrap_err().contains("replace-disk-`") && cluster.is_replacing_disk());
    }
}

/// The verdict for a change of the request, on a site that has spent the token `old`.
fn admit(open: Option<Step>, value: Option<&str>) -> Verdict {
    let mut annotations = open.map_or(
        json!({}),
        |step| json!({key::REPLACE_DISK: record("", step).text(), key::REPLACE_DISK_REQUEST: request("")}),
    );
    let status = json!({"spentRequests": {"diskReplacements": [format!("{}/old", identity())]}});
    let old = object(&annotations, &status).to_string();
    annotations.as_object_mut().unwrap().remove(key::REPLACE_DISK_REQUEST);
    annotations
        .as_object_mut()
        .unwrap()
        .extend(value.map(|value| (key::REPLACE_DISK_REQUEST.to_owned(), json!(value))));
    let new = object(&annotations, &status).to_string();
    let update = validate::Request::from_json(
        Kind::GarageCluster,
        Operation::Update,
        Version::V1beta2,
        "",
        Some(&old),
        Some(&new),
    );
    let member = StoredMember {
        kubernetes_node: "n2".to_owned(),
        node_id: Some(identity()),
        ..StoredMember::default()
    };
    validate::validate(&update.unwrap(), &Lookup { members: Fact::Known(vec![member]), ..Lookup::default() })
}

#[test]
fn admission_accepts_a_request_only_for_the_current_identity_and_one_at_a_time() {
    for (open, value, refusal) in [
        (None, request(""), ""),
        (None, format!("n2/{}", "0b".repeat(32)), "the current identity is"),
        (None, format!("n7/{}", identity()), "n7"),
        (Some(Step::Verify), request("token=2"), "a disk of n2 is being replaced"),
        (Some(Step::Hold), request("new=data"), ""),
        (Some(Step::SetAside), request("new=data"), "already being changed"),
        (Some(Step::NewDisks), request("to-node=kn-4"), ""),
        (Some(Step::Hold), request("content"), "its hold is already requested"),
        (Some(Step::Done), request("token=2"), ""),
    ] {
        let message = admit(open, Some(&value)).refusal.map_or_default(|it| it.message);
        assert!(
            message.contains(refusal) && message.is_empty() == refusal.is_empty(),
            "{open:?} {value}: {message}"
        );
    }
}

#[test]
fn a_revert_is_never_refused_and_says_what_it_does() {
    let spent = request("token=old");
    for (open, value, words) in [
        (None, Some(&spent), "is spent"),
        (Some(Step::NewDisks), Some(&spent), "this cancels the replacement"),
        (Some(Step::NewDisks), None, "this cancels the replacement"),
        (Some(Step::Replace), None, "its replacement continues"),
    ] {
        let verdict = admit(open, value.map(String::as_str));
        assert!(verdict.refusal.is_none() && verdict.warnings.join(" ").contains(words), "{verdict:?}");
    }
}
