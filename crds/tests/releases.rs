//! The migration, on objects that the released commits have stored. `fixtures/releases` has a folder for each commit.

use holdfast_crds::buckets::{GarageBucket, Recovery};
use holdfast_crds::names::annotation::cluster::STATIC_CREDENTIALS_SOURCES;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::parse;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::stored::{Workloads, evidence, listed_credential_sources, loss_code};
use kube::core::ObjectMeta;
use rstest::rstest;
use serde::Deserialize as _;
use serde_json::{Value, from_value, json};

/// The abbreviated commits in `tests/releases.txt` that have a folder. A release without one fails the tests.
fn releases() -> Vec<&'static str> {
    let folder = |length, commit: &'static str| Some(&commit[..length]).filter(|it| path(it).is_dir());
    let commits = include_str!("../../tests/releases.txt").lines().filter(|line| !line.starts_with('#'));
    commits
        .map(|it| folder(7, it).or(folder(8, it)).unwrap_or_else(|| panic!("add fixtures of {it}")))
        .collect()
}

fn path(name: &str) -> std::path::PathBuf {
    std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/releases").join(name)
}

/// The objects of one kind in a fixture, such as `b74730e/site`.
fn objects(fixture: &str, kind: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(path(&format!("{fixture}.yaml"))).unwrap();
    let all = serde_norway::Deserializer::from_str(&text).map(|it| Value::deserialize(it).unwrap());
    all.filter(|object| object["kind"] == kind).collect()
}

fn cluster_with(fixture: &str, patch: &Value) -> GarageCluster {
    let mut stored = objects(fixture, "GarageCluster").remove(0);
    json_patch::merge(&mut stored, patch);
    parse::cluster(&stored).unwrap()
}

fn cluster(fixture: &str) -> GarageCluster {
    cluster_with(fixture, &json!({}))
}

/// What an upgrade leaves without effect.
fn dormant(cluster: &GarageCluster) -> Vec<&'static str> {
    let has_no_token = cluster.spec.admin.as_ref().is_none_or(|it| it.admin_token_secret_ref.is_none());
    let all = [
        ("gateways", cluster.has_dormant_gateways()),
        ("addresses", cluster.has_dormant_federation_fields()),
        ("admin token", has_no_token && !cluster.may_generate_admin_token()),
    ];
    all.into_iter().filter_map(|(what, is_dormant)| is_dormant.then_some(what)).collect()
}

/// A rollback needs every field again, and must find no other.
#[test]
fn the_status_of_each_release_is_read_whole_and_unchanged() {
    for release in releases() {
        let fixture = format!("{release}/site");
        let [cluster, node] = ["GarageCluster", "GarageNode"].map(|kind| objects(&fixture, kind).remove(0));
        let read = [json!(parse::cluster(&cluster).unwrap()), json!(GarageNode::deserialize(&node).unwrap())];
        for (stored, read) in [cluster, node].iter().zip(read) {
            assert_eq!(json_patch::diff(&stored["status"], &read["status"]).0, [], "{release}");
        }
    }
}

#[test]
fn the_loss_code_and_the_evidence_of_a_release_are_read_also_after_a_rollback() {
    let buckets = objects("2be934a8/buckets", "GarageBucket");
    let [kept, lost] =
        [0, 1].map(|n| GarageBucket::deserialize(&buckets[n]).unwrap().status.unwrap().conditions.remove(0));
    let outdated =
        Recovery { evidence: Some("bucket other".to_owned()), loss_code: Some("earlier".to_owned()) };
    for field in [None, Some(&outdated)] {
        assert_eq!(evidence(field, &kept), Some(&*format!("bucket {} pinned", "ab".repeat(32))));
        assert_eq!(loss_code(field, &lost), Some("5e1f0c2a9b7d"));
    }
}

#[test]
fn an_ordinary_site_of_each_release_has_nothing_left_undone() {
    for release in releases() {
        let cluster = cluster(&format!("{release}/site"));
        // That release did not say whether it ignored hand-written gateways.
        let expected = if release == "85d7f61" { &["gateways"][..] } else { &[] };
        assert_eq!(dormant(&cluster), expected, "{release}");
        assert!(!cluster.has_outdated_refusal() && !cluster.may_generate_admin_token(), "{release}");
        assert_eq!(cluster.rollout_after_upgrade(true), cluster.status.unwrap().member_rollout, "{release}");
    }
}

#[rstest]
#[case("85d7f61/token", &["admin token"])]
#[case("252dbfb/token", &["admin token"])]
#[case("252dbfb/gateways", &["gateways"])]
#[case("252dbfb/address", &["addresses"])]
#[case("252dbfb/endpoint", &["addresses"])]
#[case("252dbfb/external", &["addresses"])]
#[case("012dba91/dormant", &["gateways", "addresses"])]
fn what_a_release_left_undone_is_dormant_until_the_spec_changes(
    #[case] fixture: &str,
    #[case] expected: &[&str],
) {
    assert_eq!(dormant(&cluster(fixture)), expected);
    let mut edited = cluster_with(fixture, &json!({"metadata": {"generation": 2}}));
    assert_eq!(dormant(&edited), [""; 0]);
    edited.status.as_mut().unwrap().inherited.keep_dormant(2, 2);
    assert_eq!(dormant(&edited), [""; 0]);
    // The new generation has changed only `spec.catchUp`.
    edited.status.as_mut().unwrap().inherited.keep_dormant(1, 2);
    assert_eq!(dormant(&edited), expected);
}

#[test]
fn the_gateway_tier_that_a_release_of_pools_ignored_is_dormant() {
    let at = |generation: i64, rollout: Value| {
        let patch = json!({"metadata": {"generation": generation}, "status": {"memberRollout": rollout}});
        cluster_with("85d7f61/gateways", &patch).has_dormant_gateways()
    };
    assert!(at(1, json!({})) && at(2, json!({})));
    // `b74730e` wrote the same message, but no `memberRollout`.
    assert!(at(1, Value::Null) && !at(2, Value::Null));
}

#[test]
fn an_external_node_is_dormant_only_on_a_writer_from_a_release_of_pools() {
    let external = json!({"metadata": {}, "spec": {"clusterRef": {"name": "a"}, "zone": "b", "external": {"address": "nas.example"}}});
    let external: GarageNode = from_value(external).unwrap();
    let writer = json!({"spec": {"layoutManagement": {"siteRole": "Writer"}}});
    for fixture in ["b74730e/site", "85d7f61/site"] {
        let is_dormant = |patch: &Value| cluster_with(fixture, patch).is_federation_dormant([&external]);
        let upgraded = json!({"spec": writer["spec"], "status": {"runsClaimMembers": true}});
        assert_eq!([&writer, &json!({}), &upgraded].map(is_dormant), [true, false, false], "{fixture}");
        assert!(!cluster_with(fixture, &writer).is_federation_dormant([]), "{fixture}");
    }
}

#[test]
fn a_change_that_an_earlier_release_refused_is_not_rolled_out_by_the_upgrade() {
    let settled = |fixture: &str, status: Value| {
        let cluster = cluster_with(fixture, &json!({"status": status}));
        [false, true].map(|existing| cluster.rollout_after_upgrade(existing).unwrap().settled_generation)
    };
    assert_eq!(settled("85d7f61/rollout", json!({})), [2, 2]);
    assert_eq!(settled("252dbfb/rollout", json!({})), [1, 2]);
    // Later releases have this record beside an `existingClaim`, and refuse only what must not be rolled out.
    assert_eq!(
        settled("252dbfb/rollout", json!({"groupMembers": [{"slot": "a", "garageNode": "a"}]})),
        [1, 1]
    );
    let rolling = json!({"type": "StorageRolloutReady", "status": "False", "reason": "RollingOut", "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z"});
    assert_eq!(settled("85d7f61/rollout", json!({"conditions": [rolling]})), [1, 1]);
}

#[test]
fn a_request_that_needed_a_successor_does_not_begin_with_the_upgrade() {
    let refused = cluster("012dba91/refusal");
    assert!(refused.has_outdated_refusal() && refused.new_disk_request().is_none());
    let unanswered = cluster_with("012dba91/refusal", &json!({"status": {"conditions": []}}));
    assert!(unanswered.new_disk_request().is_some());
    let content = json!({"type": "DiskReplaced", "status": "False", "reason": "Refused", "lastTransitionTime": "2026-01-01T00:00:00Z",
        "message": "--content does not apply: site-a-storage-0 keeps running until a successor on new volumes has all its data"});
    assert!(
        cluster_with("012dba91/refusal", &json!({"status": {"conditions": [content]}}))
            .new_disk_request()
            .is_none()
    );
}

#[rstest]
#[case("83591cee/site", Step::Done)]
#[case("012dba91/site", Step::Verify)]
#[case("2be934a8/site", Step::Done)]
fn the_record_of_a_disk_replacement_opens(#[case] fixture: &str, #[case] step: Step) {
    let record = Record::of(&cluster(fixture)).unwrap().unwrap();
    assert_eq!((record.member.garage_node(), record.step), (Some("garage-storage-1"), step));
}

#[rstest]
fn the_last_replaced_identity_stays_retired_after_the_next_hold(
    #[values("85d7f61/site", "83591cee/site", "2be934a8/site")] fixture: &str,
) {
    let cluster = cluster_with(fixture, &json!({"status": {"nodeLocalService": null}}));
    let [id] = cluster.replaced_identities()[..] else { panic!("{:?}", cluster.replaced_identities()) };
    let completed = cluster.status.unwrap().spent_requests.unwrap().completed_replacement.unwrap();
    assert!(completed.ends_with(&id.to_string()));
}

#[test]
fn only_the_sites_of_the_first_two_releases_have_run_only_pools_and_list_their_credentials() {
    for (index, release) in releases().into_iter().enumerate() {
        let fixture = format!("{release}/site");
        let of = |kind| objects(&fixture, kind).into_iter();
        let nodes: Vec<GarageNode> = of("GarageNode").map(|it| from_value(it).unwrap()).collect();
        let claims: Vec<ObjectMeta> =
            of("PersistentVolumeClaim").map(|mut it| from_value(it["metadata"].take()).unwrap()).collect();
        let workloads = Workloads {
            garage_nodes: nodes.iter().collect(),
            claims: claims.iter().collect(),
            has_stateful_set: of("StatefulSet").count() > 0,
            has_daemon_set: of("DaemonSet").count() > 0,
            nodes: Vec::new(),
        };
        let cluster = cluster(&fixture);
        assert_eq!(workloads.are_only_of_pools(&cluster), index < 2, "{release}");
        assert_eq!(Workloads { has_daemon_set: true, ..workloads }.are_only_of_pools(&cluster), index < 2);

        let listed = listed_credential_sources(cluster.annotation(STATIC_CREDENTIALS_SOURCES).unwrap());
        let expected = [("admin-token", "objects/site-a-admin:admin-token")];
        assert_eq!(listed, (index < 2).then(|| expected.into()), "{release}");
    }
}
