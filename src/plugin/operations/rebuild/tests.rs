#![allow(clippy::unwrap_used, clippy::panic)]

use clap::Parser as _;
use holdfast_crds::names::annotation::cluster::{REBUILD, REBUILD_PAUSED};
use holdfast_crds::storage::claims::Volumes;
use serde_json::{Value, from_value, json};

use super::next::{Next, next};
use super::request::{Intent, intent};
use super::verdict;
use crate::Failure;
use crate::cli::{Cli, Command};
use crate::cluster::SiteView;
use crate::report::tests::{cluster, id, member};
use crate::verdict::Verdict;
use holdfast_reconciler::operations::replace_disk::backend::claims::supply::Supply;
use holdfast_terminal::code;

const TIME: &str = "2026-01-02T03:00:00Z";
const TOKEN: &str = "kubectl-1767322800";

/// A pool of three healthy members on LMDB. `reason` is that of `MembersRebuilt`.
fn site(annotations: &Value, record: Option<(&str, Value)>) -> SiteView {
    let running =
        json!({"databaseEngine": "lmdb", "replicationFactor": 3, "consistencyModes": ["consistent"]});
    let mut status = json!({"runningConfig": running});
    if let Some((reason, mut record)) = record {
        (record["engine"], record["generation"], record["target"]) = (json!("lmdb"), json!(1), json!("lmdb"));
        status["memberRebuild"] = record;
        status["conditions"] = json!([{"type": "MembersRebuilt", "status": "False", "reason": reason, "message": "why", "lastTransitionTime": TIME}]);
    }
    SiteView::new(cluster(annotations, &status), (1..=3).map(member).collect())
}

fn waiting_for(n: u8) -> (&'static str, Value) {
    let turn = json!({"member": "fast/kn-2", "nodeId": id(n), "replacesData": false});
    ("Rebuilding", json!({"requestToken": "one", "remaining": ["fast/kn-2"], "next": turn}))
}

fn completed() -> SiteView {
    site(&json!({REBUILD: "one"}), Some(("Completed", json!({"requestToken": "one", "completedAt": TIME}))))
}

fn ask(site: &SiteView, flags: &str) -> Result<Intent, Failure> {
    let line = format!("kubectl-holdfast rebuild {flags}");
    let Command::Rebuild(arguments) = Cli::parse_from(line.split_whitespace()).command else {
        panic!("{line}")
    };
    intent(site, &arguments, TIME.parse().unwrap())
}

#[test]
fn the_request_and_the_edit_are_one_write() {
    let mut site = site(&json!({}), None);
    assert_eq!(ask(&site, "--data-size 1Gi").unwrap_err().code, code::USAGE);
    site.cluster.spec.storage =
        from_value(json!({"replicas": 3, "metadata": {"size": "1Gi"}, "data": {"size": "10Gi"}})).unwrap();
    let patch = ask(&site, "--engine sqlite --storage-class fast --data-size 5Gi --metadata-size 1024Mi")
        .unwrap()
        .patch;
    let storage = json!({"metadata": {"storageClassName": "fast"}, "data": {"storageClassName": "fast", "size": "5Gi"}});
    let spec = json!({"database": {"engine": "sqlite"}, "storage": storage});
    assert_eq!(patch, Some(json!({"metadata": {"annotations": {REBUILD: TOKEN}}, "spec": spec})));
}

#[test]
fn the_same_command_resumes_a_rebuild_and_does_not_repeat_a_complete_one() {
    for is_open in [true, false] {
        let site = if is_open { site(&json!({REBUILD: "one"}), Some(waiting_for(2))) } else { completed() };
        let again = ask(&site, "--engine lmdb").unwrap();
        assert_eq!((again.patch, again.token.as_deref()), (None, Some("one")));
        assert_eq!(ask(&site, "--engine sqlite").unwrap().token.as_deref(), Some(TOKEN));
    }
    assert!(ask(&completed(), "--again").unwrap().is_new);
    assert_eq!(ask(&site(&json!({}), None), "--resume").unwrap_err().code, code::NOTHING);

    let paused = site(&json!({REBUILD: "one", REBUILD_PAUSED: "true"}), Some(waiting_for(2)));
    assert_eq!(ask(&paused, "").unwrap().patch, None);
    assert_eq!(
        ask(&paused, "--resume").unwrap().patch,
        Some(json!({"metadata": {"annotations": {REBUILD_PAUSED: null}}}))
    );
}

#[test]
fn repeating_the_command_lets_the_operator_continue_what_an_earlier_release_began() {
    let mut site = site(&json!({REBUILD: "one"}), Some(waiting_for(2)));
    site.cluster.status.as_mut().unwrap().member_rebuild.as_mut().unwrap().target = None;
    let resumed = json!({"metadata": {"annotations": {"garage.rajsingh.info/rebuild-resumed": "one"}}});
    assert_eq!(ask(&site, "").unwrap().patch, Some(resumed));
}

#[test]
fn for_an_object_from_git_the_command_prints_the_lines_to_commit() {
    let mut site = site(&json!({}), None);
    site.cluster.metadata.managed_fields = from_value(
        json!([{"manager": "kustomize-controller", "operation": "Apply", "fieldsV1": {"f:spec": {}}}]),
    )
    .unwrap();
    let failure = ask(&site, "--engine sqlite").unwrap_err();
    assert!(
        failure.code == code::ACT && failure.what.contains("engine: sqlite") && failure.what.contains(TOKEN)
    );
    assert!(ask(&site, "").unwrap().is_new, "a compaction changes nothing that Git has");
}

#[test]
fn a_member_that_is_down_is_refused_before_the_question() {
    let mut site = site(&json!({}), None);
    site.nodes[2].status.as_mut().unwrap().connected = false;
    assert!(ask(&site, "").unwrap_err().what.contains("2 of 3 members are up"));
}

#[test]
fn the_command_follows_only_its_own_request() {
    let step = |annotations: Value, record| next(&site(&annotations, record), Some("one"));
    assert!(matches!(step(json!({REBUILD: "one"}), Some(waiting_for(2))), Ok(Next::Prepare)));
    assert!(matches!(step(json!({REBUILD: "one"}), None), Ok(Next::Attention(_))));
    let blocked = Some(("Blocked", json!({"requestToken": "one", "remaining": ["fast/kn-2"]})));
    assert!(matches!(step(json!({REBUILD: "one"}), blocked), Ok(Next::Attention(_))));
    for (annotations, words) in [
        (json!({REBUILD: "one", REBUILD_PAUSED: "true"}), "--resume"),
        (json!({REBUILD: "two"}), "withdrawn or replaced"),
        (json!({}), "withdrawn or replaced"),
    ] {
        assert!(step(annotations, Some(waiting_for(2))).unwrap_err().what.contains(words));
    }
    let mut edited = site(&json!({REBUILD: "one"}), Some(waiting_for(2)));
    edited.cluster.metadata.generation = Some(2);
    assert!(matches!(next(&edited, Some("one")), Ok(Next::Attention(_))));
    assert_eq!(next(&completed(), Some("one")).unwrap(), Next::Done);
}

#[test]
fn waiting_for_a_new_request_does_not_end_with_the_result_of_the_last_one() {
    let mut done = completed();
    assert!(matches!(verdict(&done), Verdict::Reached(_)));
    done.cluster.metadata.annotations = from_value(json!({REBUILD: "two"})).unwrap();
    assert!(matches!(verdict(&done), Verdict::Waiting(_)));
    assert!(matches!(verdict(&site(&json!({}), None)), Verdict::Nothing(_)));
}

#[test]
fn waiting_shows_the_step_of_the_current_turn_only() {
    for (current, is_shown) in [(json!("fast/kn-2"), true), (Value::Null, false)] {
        let record = json!({"requestToken": "one", "remaining": ["fast/kn-2"], "current": current});
        let mut site = site(&json!({REBUILD: "one"}), Some(("Rebuilding", record)));
        let turn = json!({"type": "DiskReplaced", "status": "False", "reason": "Replacing", "message": "step 3 of 4", "lastTransitionTime": TIME});
        site.cluster.status.as_mut().unwrap().conditions.push(from_value(turn).unwrap());
        assert_eq!(verdict(&site).message().ends_with("; step 3 of 4"), is_shown, "{:?}", verdict(&site));
    }
}

#[test]
fn no_member_is_stopped_unless_each_new_claim_can_get_a_volume() {
    let wanted = |class: &str| {
        let claim = |size: &str| json!({"size": size, "storageClassName": class});
        Volumes::of_node(Some(&json!({"metadata": claim("1Gi"), "data": claim("5Gi")}))).unwrap()
    };
    let volume = |size: &str, phase: &str| json!({"spec": {"storageClassName": "local", "capacity": {"storage": size}}, "status": {"phase": phase}});
    let classes = json!([
        {"metadata": {"name": "fast"}, "provisioner": "csi.example"},
        {"metadata": {"name": "local"}, "provisioner": "kubernetes.io/no-provisioner"},
    ]);
    let volumes = json!([volume("5Gi", "Available"), volume("5Gi", "Released")]);
    let mut supply = Supply { classes: from_value(classes).unwrap(), volumes: from_value(volumes).unwrap() };
    assert!(supply.knows_classes(&wanted("fsat")).unwrap_err().ends_with("use one of fast, local"));
    assert_eq!(supply.has_volumes(&wanted("fast"), true), Ok(()));
    assert_eq!(supply.has_volumes(&wanted("local"), false), Ok(()));
    assert!(
        supply.has_volumes(&wanted("local"), true).unwrap_err().contains("no free PersistentVolume of 5Gi")
    );
    supply.volumes.push(from_value(volume("1Gi", "Available")).unwrap());
    assert_eq!(supply.has_volumes(&wanted("local"), true), Ok(()));
}
