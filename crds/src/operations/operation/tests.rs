#![allow(clippy::unwrap_used, clippy::panic)]

use serde_json::{Value, json};

use super::table::cell;
use super::*;
use crate::names::annotation::cluster as key;
use crate::operations::replace_disk::{DiskRequest, Record, Step};
use crate::resources::v1beta2::GarageCluster;

const AT: &str = "2026-01-02T03:00:00Z";
const STAGES: [Stage; 3] = [Stage::Requested, Stage::Running, Stage::Paused];

fn site(annotations: &Value, mut status: Value) -> GarageCluster {
    status["runningConfig"] =
        json!({"databaseEngine": "lmdb", "replicationFactor": 3, "consistencyModes": []});
    serde_json::from_value(
        json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "spec": {},
        "metadata": {"name": "site-a", "uid": "uid", "annotations": annotations}, "status": status}),
    )
    .unwrap()
}

fn disk_request() -> DiskRequest {
    format!("a/{}", "0a".repeat(32)).parse().unwrap()
}

fn record(step: Step) -> Record {
    let now = serde_json::from_value(json!(AT)).unwrap();
    Record::new(&site(&json!({}), json!({})), &disk_request(), now).at(step, now)
}

fn service(operation: &str, phase: &str) -> Value {
    json!({"nodeLocalService": {"pool": "", "kubernetesNode": "", "garageNode": "a", "operation": operation, "phase": phase}})
}

fn rpc_secret(phase: &str) -> Value {
    json!({"rpcSecretChange": {"token": "t", "replaces": "00", "phase": phase, "since": AT}})
}

/// A site as it is stored while an operation of member `a` is in a stage; `None` if the operation has no such stage.
fn stored(kind: Kind, stage: Stage) -> Option<GarageCluster> {
    use Stage::{Paused, Requested, Running};
    let removal = |phase| json!({"memberRemoval": {"acceptsRequests": true, "current": {"member": "a", "garageNode": "a", "phase": phase, "since": AT}}});
    let factor = |phase| json!({"factorChange": {"from": 1, "to": 3, "phase": phase, "phaseStartedAt": AT, "progressAt": AT}});
    let rollout = |member| json!({"memberRollout": {"settledGeneration": 1, "observedGeneration": 2, "since": AT, "member": member}});
    let (none, content) = (json!({}), json!({key::VERIFY_CONTENT: "t"}));
    let (annotations, status) = match (kind, stage) {
        (Kind::Proof, Running) => (none, json!({"redundancy": {"verification": {"phase": "Settling"}}})),
        (Kind::ContentProof, Requested) => (content, none),
        (Kind::ContentProof, Running) => {
            (content, json!({"contentProof": {"requestToken": "t", "startedAt": AT}}))
        }
        (Kind::Hold, Requested) => (json!({key::OUT_OF_SERVICE: "a"}), none),
        (Kind::Hold, Running) => (json!({key::OUT_OF_SERVICE: "a"}), service("OutOfService", "OutOfService")),
        (Kind::ReplaceIdentity, Requested) => {
            (json!({key::REPLACE_IDENTITY: disk_request().to_string()}), none)
        }
        (Kind::ReplaceIdentity, Running) => (none, service("ReplaceIdentity", "Settling")),
        (Kind::ReplaceDisk, Requested) => {
            (json!({key::REPLACE_DISK_REQUEST: disk_request().to_string()}), none)
        }
        (Kind::ReplaceDisk, Running) => (json!({key::REPLACE_DISK: record(Step::Verify).text()}), none),
        (Kind::ReplaceDisk, Paused) => {
            (json!({key::REPLACE_DISK: record(Step::Verify).with(|it| it.request = None).text()}), none)
        }
        (Kind::Rebuild, Requested) => (json!({key::REBUILD: "t"}), none),
        (Kind::Rebuild, Running) => {
            (none, json!({"memberRebuild": {"engine": "lmdb", "generation": 1, "current": "a"}}))
        }
        (Kind::Rebuild, Paused) => (json!({key::REBUILD: "t", key::REBUILD_PAUSED: "true"}), none),
        (Kind::Removal, Requested) => (none, removal("Cleaning")),
        (Kind::Removal, Running) => (none, removal("Moving")),
        (Kind::Rollout, Requested) => (none, rollout(Value::Null)),
        (Kind::Rollout, Running) => (
            none,
            rollout(
                json!({"pool": "", "kubernetesNode": "", "garageNode": "a", "podUid": "p", "phase": "Deleting", "since": AT}),
            ),
        ),
        (Kind::Factor, Requested) => (none, factor("Waiting")),
        (Kind::Factor, Running) => (none, factor("Restarting")),
        (Kind::RpcSecret, Requested) => (json!({key::CHANGE_RPC_SECRET: "t"}), none),
        (Kind::RpcSecret, Running) => (none, rpc_secret("Restarting")),
        (Kind::Gateways, Requested | Running) => {
            let restart = json!({"pool": "", "kubernetesNode": "", "garageNode": "g", "podUid": "p", "phase": "Deleting", "since": AT});
            (
                none,
                json!({"gateways": {"rollout": rollout(json!((stage == Running).then_some(restart)))["memberRollout"]}}),
            )
        }
        (_, Requested | Paused) => return None,
    };
    Some(site(&annotations, status))
}

fn open(cluster: &GarageCluster) -> Vec<Activity> {
    Stored::new(cluster, []).activities()
}

/// One letter for each stage of the open operation: `x` if the new one is refused, `w` if it waits, `.` if it starts, and `-` if there is no
/// such stage. The columns are in the order of the rows.
const EXPECTED: &str = "
proof             -.- ..- ww- ww- .ww ... ww- ww- .w- .w- ..-
content-proof     -.- ..- ..- ..- ... ... ..- ..- ..- ..- ..-
hold              -.- ..- xx- xx- ... ... .x- ..- xx- .x- ..-
replace-identity  -.- ..- .w- .x- ... ... .x- ..- xx- .x- ..-
replace-disk      -.- ..- xx- xx- .xx ... .x- ..- xx- .x- ..-
rebuild           -.- ..- xx- xx- xxx ... xx- .x- xx- xx- ..-
removal           -.- ..- wx- wx- .x. xx. xx- .w- xx- .x- ..-
rollout           -w- ..- ww- ww- .w. ww. .w- ..- .w- .w- .w-
raise-factor      -.- ..- xx- xx- .xx xxx xx- .x- ..- xx- ..-
change-rpc-secret -.- ..- xx- xx- xxx xx. xx- ww- xx- .x- ..-
gateways          -.- ..- .w- .w- ... ... .w- .w- .w- .w- ..-
";

#[test]
fn every_pair_of_operations_is_decided_from_the_stored_objects() {
    let mut table = "\n".to_owned();
    for new in Kind::ALL {
        let (start, mut row) = (Start::of_member(*new, "b", false), format!("{:17}", new.word()));
        for kind in Kind::ALL {
            row.push(' ');
            for stage in STAGES {
                row.push(stored(*kind, stage).map_or('-', |cluster| {
                    let open = open(&cluster);
                    assert_eq!(
                        open.iter().map(|it| (it.kind, it.stage)).collect::<Vec<_>>(),
                        [(*kind, stage)]
                    );
                    match (start.may_be_requested(&open), start.may_begin(&open)) {
                        (Err(why), _) | (_, Err(why)) if !why.contains("; ") => panic!("no next step: {why}"),
                        (Err(_), _) => 'x',
                        (_, Err(_)) => 'w',
                        _ => '.',
                    }
                }));
            }
        }
        table += &(row + "\n");
    }
    assert_eq!(table, EXPECTED, "{table}");
}

#[test]
fn no_two_requests_wait_for_each_other() {
    for (first, second) in
        Kind::ALL.iter().flat_map(|first| Kind::ALL.iter().map(move |second| (*first, *second)))
    {
        let waits = |new, open| cell(new, open).waits.contains(&Stage::Requested);
        // One annotation cannot request two holds.
        assert!(
            first == second || !(waits(first, second) && waits(second, first)),
            "{first:?} and {second:?}"
        );
    }
}

#[test]
fn no_disruptive_operation_begins_beside_one_that_has_stopped_a_member_or_moves_data() {
    let starts_others = [Kind::Proof, Kind::ContentProof];
    for new in Kind::ALL.iter().filter(|kind| !starts_others.contains(kind)) {
        for kind in [Kind::Hold, Kind::ReplaceIdentity, Kind::Removal, Kind::Factor, Kind::RpcSecret]
            .into_iter()
            .filter(|kind| kind != new)
        {
            let open = open(&stored(kind, Stage::Running).unwrap());
            assert!(Start::of_member(*new, "b", true).may_begin(&open).is_err(), "{new:?} beside {kind:?}");
        }
    }
}

#[test]
fn an_exception_applies_only_to_its_case() {
    let may = |kind, member, is_lost, cluster: &GarageCluster| {
        Start::of_member(kind, member, is_lost).may_begin(&open(cluster)).is_ok()
    };
    let (held, released) =
        (stored(Kind::Hold, Stage::Running).unwrap(), site(&json!({}), service("OutOfService", "Restoring")));
    assert!(may(Kind::ReplaceDisk, "a", true, &held));
    assert!(may(Kind::ReplaceDisk, "a", true, &site(&json!({}), rpc_secret("Connecting"))));
    assert!(may(Kind::Removal, "a", true, &released));
    assert!(
        !may(Kind::Removal, "a", false, &released)
            && !may(Kind::Removal, "a", true, &held)
            && !may(Kind::Removal, "b", true, &released)
    );
    assert!(may(Kind::Hold, "a", false, &stored(Kind::ReplaceIdentity, Stage::Requested).unwrap()));
    assert!(!may(Kind::Hold, "a", false, &stored(Kind::ReplaceIdentity, Stage::Running).unwrap()));
    assert!(may(
        Kind::Rollout,
        "a",
        false,
        &site(&json!({key::REPLACE_DISK: record(Step::Refill).text()}), json!({}))
    ));
}

/// The hold alone would be allowed, and its claims would be deleted before the replacement of the identity is refused.
#[test]
fn the_disks_of_the_only_copy_are_not_replaced_while_a_higher_factor_syncs() {
    let change = json!({"from": 1, "to": 3, "phase": "Syncing", "phaseStartedAt": AT, "progressAt": AT, "evidence": {"oldCopies": 1}});
    let open = open(&site(&json!({}), json!({"factorChange": change})));
    assert_eq!(Start::of_member(Kind::Hold, "a", false).may_begin(&open), Ok(()));
    assert!(
        Start::of_member(Kind::ReplaceDisk, "a", true)
            .may_begin(&open)
            .unwrap_err()
            .contains("the only copy")
    );
}

#[test]
fn the_progress_of_a_step_counts_for_the_operations_that_contain_it() {
    let later = "2026-01-02T09:00:00Z";
    let turn = record(Step::Refill).with(|it| it.is_rebuild = true);
    let status = json!({"memberRebuild": {"engine": "lmdb", "generation": 1, "current": "a", "progressAt": AT},
        "redundancy": {"lastProgressAt": later, "verification": {"phase": "ScanningBlocks"}}});
    let open = open(&site(&json!({key::REPLACE_DISK: turn.text(), key::REBUILD: "t"}), status));
    let nested: Vec<_> =
        open.iter().map(|it| (it.kind, it.parent, it.progress_at.unwrap().to_string())).collect();
    let expected = [
        (Kind::ReplaceDisk, Some(Kind::Rebuild)),
        (Kind::Rebuild, None),
        (Kind::Proof, Some(Kind::ReplaceDisk)),
    ];
    assert_eq!(nested, expected.map(|(kind, parent)| (kind, parent, later.to_owned())));
}

#[test]
fn what_has_ended_or_is_spent_is_not_open() {
    let request = disk_request();
    let annotations = json!({key::OUT_OF_SERVICE: "a", key::REBUILD: "t", key::REPLACE_DISK_REQUEST: request.to_string(),
        key::REPLACE_DISK: record(Step::Done).text()});
    let mut status = service("OutOfService", "InService");
    status["spentRequests"] = json!({"outOfService": "a", "rebuilds": ["t"]});
    assert_eq!(open(&site(&annotations, status)), []);
}
