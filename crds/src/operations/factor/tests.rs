#![allow(clippy::unwrap_used)]
use serde_json::{Value, json};

use super::*;
use crate::names::annotation::cluster::{
    ACKNOWLEDGE_UNVERIFIED, OUT_OF_SERVICE, REBUILD, REBUILD_PAUSED, REPLACE_IDENTITY,
};
use crate::validate::{
    self, Fact, Kind, Lookup, Operation, Request, Rule, StoredMember, StoredSite, Verdict, Version,
};

const GIB: u64 = 1 << 30;

fn id(n: usize) -> String {
    format!("{:02x}", n + 1).repeat(32)
}

struct Site {
    cluster: Value,
    nodes: Vec<Value>,
}

impl Site {
    /// Members of the default group with 10 of 100 GiB in use.
    fn new(factor: u8, members: usize) -> Self {
        let cluster = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"name": "site", "namespace": "objects", "uid": "uid"},
            "spec": {"replication": {"factor": factor}, "storage": {"replicas": members, "metadata": {"size": "1Gi"}, "data": {"size": "100Gi"}}},
            "status": {
                "runningConfig": {"databaseEngine": "lmdb", "replicationFactor": factor, "consistencyModes": ["consistent"]},
                "memberRemoval": {"acceptsRequests": true},
            },
        });
        let node = |n: usize| {
            json!({
                "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
                "metadata": {"name": format!("site-storage-{n}"), "namespace": "objects",
                    "labels": {crate::names::label::AUTO_NODE_SLOT: format!("site-storage-{n}")}, "ownerReferences": [
                    {"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "name": "site", "uid": "uid", "controller": true}]},
                "spec": {"clusterRef": {"name": "site"}, "zone": "default", "capacity": "100Gi"},
                "status": {"nodeId": id(n), "inLayout": true, "connected": true,
                    "dataPartition": {"available": (90 * GIB).to_string(), "total": (100 * GIB).to_string()}},
            })
        };
        Self { cluster, nodes: (0..members).map(node).collect() }
    }

    /// One member, and two more for the change to factor 3, which is in this phase.
    fn during(phase: &str) -> Self {
        let mut site = Self::new(1, 3);
        site.nodes[1..].iter_mut().for_each(|node| node["status"]["inLayout"] = json!(false));
        let member = |n| json!({"member": format!("site-storage-{n}"), "nodeId": id(n), "zone": "", "capacity": 1, "tags": [], "isNew": n > 0});
        let at = "2030-01-01T00:00:00Z";
        site.cluster["status"]["factorChange"] = json!({"from": 1, "to": 3, "phase": phase, "phaseStartedAt": at, "progressAt": at,
            "evidence": {"oldCopies": 1, "members": [member(0), member(1), member(2)]}});
        if !["Waiting", "Proving", "Snapshotting"].contains(&phase) {
            site.cluster["status"]["runningConfig"]["replicationFactor"] = json!(3);
        }
        json_patch::merge(&mut site.cluster, &edit(Some("1-to-3"), 3, 3));
        site
    }

    fn apply(&self, patch: &Value) -> Verdict {
        let mut new = self.cluster.clone();
        json_patch::merge(&mut new, patch);
        let (old, new) = (self.cluster.to_string(), new.to_string());
        let request = Request::from_json(
            Kind::GarageCluster,
            Operation::Update,
            Version::V1beta2,
            "",
            Some(&old),
            Some(&new),
        )
        .unwrap();
        let nodes: Vec<crate::resources::node::GarageNode> =
            serde_json::from_value(json!(self.nodes)).unwrap();
        let mut lookup = Lookup {
            members: Fact::Known(nodes.iter().filter_map(StoredMember::of).collect()),
            ..Lookup::default()
        };
        if validate::needs_site(&request).is_some() {
            lookup.site = Fact::Known(Some(StoredSite {
                cluster: serde_json::from_value(self.cluster.clone()).unwrap(),
                nodes,
            }));
        }
        validate::validate(&request, &lookup)
    }
}

fn edit(request: Option<&str>, factor: u8, replicas: usize) -> Value {
    json!({"metadata": {"annotations": {RAISE_FACTOR: request}}, "spec": {"replication": {"factor": factor}, "storage": {"replicas": replicas}}})
}

#[test]
fn a_request_names_two_factors_and_only_raises() {
    for value in ["1-to-3", " 1-TO-3\n"] {
        assert_eq!(value.parse(), Ok(FactorRequest { from: 1, to: 3 }));
    }
    for value in ["", "3", "1->3", "0-to-3", "1-to-8", "1-to-3-to-5", "${FACTOR}"] {
        assert!(
            value.parse::<FactorRequest>().unwrap_err().to_string().contains("such as 1-to-3"),
            "{value}"
        );
    }
    for value in ["3-to-1", "3-to-3"] {
        assert!(
            value.parse::<FactorRequest>().unwrap_err().to_string().contains("can only be raised"),
            "{value}"
        );
    }
}

#[test]
fn an_accepted_request_states_the_downtime_and_asks_for_a_backup() {
    let verdict = Site::new(1, 1).apply(&edit(Some("1-to-3"), 3, 3));
    assert!(verdict.allowed(), "{verdict:?}");
    let warnings = verdict.warnings.join("\n");
    assert!(
        warnings.contains("does not officially support")
            && warnings.contains("backup")
            && warnings.contains("about 3 minutes")
    );
    assert!(!warnings.contains("all blocks are copied"));
    let warnings = Site::new(1, 1).apply(&edit(Some("1-to-3"), 3, 4)).warnings.join("\n");
    assert!(
        warnings.contains("all blocks are copied") && warnings.contains("at most 3 members"),
        "{warnings}"
    );
}

#[test]
fn a_rolling_rebuild_and_a_change_of_the_factor_exclude_each_other() {
    let rebuild = json!({"metadata": {"annotations": {REBUILD: "one"}}});
    let mut both = edit(Some("3-to-4"), 4, 4);
    json_patch::merge(&mut both, &rebuild);
    let mut paused = Site::new(3, 4);
    paused.cluster["metadata"]["annotations"] = json!({REBUILD: "one", REBUILD_PAUSED: "true"});
    for verdict in [Site::new(3, 4).apply(&both), paused.apply(&edit(Some("3-to-4"), 4, 4))] {
        assert!(verdict.message().contains("a rolling rebuild is"), "{verdict:?}");
    }
    let verdict = Site::during("Verifying").apply(&rebuild);
    assert!(
        verdict.rule() == Some(Rule::V35) && verdict.message().contains("wait until that has ended"),
        "{verdict:?}"
    );
}

#[test]
fn a_request_that_the_site_cannot_take_is_refused_with_the_numbers() {
    type Fault = fn(&mut Site);
    let cases: [(Fault, &str); 8] = [
        (|it| drop(it.nodes.pop()), ""),
        (|it| it.nodes[1]["status"]["connected"] = json!(false), "\"site-storage-1\" is down"),
        (
            |it| {
                it.nodes[1]["status"]["dataPartition"] =
                    json!({"available": GIB.to_string(), "total": (11 * GIB).to_string()});
            },
            "of free space on its data disk, but has 1024 MiB",
        ),
        (|it| it.nodes[1]["status"]["dataPartition"] = Value::Null, "does not report its free space"),
        (
            |it| it.cluster["status"]["memberRemoval"]["minZones"] = json!(2),
            "in 1 zone, but each object must be kept in 2",
        ),
        (
            |it| it.cluster["status"]["runningConfig"]["replicationFactor"] = json!(1),
            "run with factor 1, not 2",
        ),
        (|it| it.cluster["spec"]["layoutManagement"] = json!({"siteRole": "Follower"}), "federated"),
        (
            |it| it.cluster["metadata"]["annotations"] = json!({OUT_OF_SERVICE: "site-storage-0"}),
            "a hold of site-storage-0 is requested",
        ),
    ];
    for (fault, words) in cases {
        let mut site = Site::new(2, 3);
        fault(&mut site);
        let verdict = site.apply(&edit(Some("2-to-3"), 3, 3));
        assert_eq!(verdict.rule(), (!words.is_empty()).then_some(Rule::V34), "{words}: {verdict:?}");
        assert!(verdict.message().contains(words), "{verdict:?}");
    }
    assert!(
        Site::new(2, 2)
            .apply(&edit(Some("2-to-3"), 3, 2))
            .message()
            .contains("needs 3 members, but the site has 2")
    );
    // The place of a removed member stays empty.
    let mut site = Site::new(2, 3);
    site.nodes.remove(1);
    site.cluster["status"]["memberRemoval"]["removed"] =
        json!([{"member": "site-storage-1", "stoppedAt": "2030-01-01T00:00:00Z", "excluded": true}]);
    assert!(site.apply(&edit(Some("2-to-3"), 3, 3)).message().contains("the site has 2"));
    let alone = Site::new(2, 3).apply(&edit(None, 3, 3));
    assert!(
        alone.rule() == Some(Rule::V24) && alone.message().contains("raise-replication-factor to 2-to-3"),
        "{alone:?}"
    );
}

#[test]
fn a_revert_of_the_commit_is_accepted_until_the_layout_is_applied() {
    for phase in ["Waiting", "Proving", "Snapshotting", "Restarting"] {
        let site = Site::during(phase);
        assert!(site.apply(&edit(None, 1, 1)).allowed(), "{phase}");
        for half in [edit(None, 3, 3), edit(Some("1-to-3"), 1, 3), edit(Some("1-to-2"), 2, 3)] {
            assert_eq!(site.apply(&half).rule(), Some(Rule::V34), "{phase} {half}");
        }
        assert_eq!(site.apply(&edit(Some("1-to-3"), 3, 1)).rule(), Some(Rule::V31));
    }
    for phase in ["Applying", "Syncing", "Copying", "Opening", "Verifying"] {
        let site = Site::during(phase);
        assert!(site.apply(&edit(None, 1, 3)).message().contains("can no longer be rolled back"), "{phase}");
        assert!(site.apply(&edit(None, 3, 3)).warnings[0].contains("continues"), "{phase}");
        assert!(site.apply(&json!({"spec": {"zone": "other"}})).allowed());
    }
    assert_eq!(Site::during("Completed").apply(&edit(None, 1, 3)).rule(), Some(Rule::V24));
}

#[test]
fn a_member_is_held_only_once_the_change_cannot_be_withdrawn_and_never_replaced_with_the_only_copy() {
    let hold = |phase, n| {
        let annotations = json!({OUT_OF_SERVICE: format!("site-storage-{n}"), ACKNOWLEDGE_UNVERIFIED: id(n)});
        Site::during(phase).apply(&json!({"metadata": {"annotations": annotations}})).rule()
    };
    for phase in ["Waiting", "Proving", "Restarting", "Applying"] {
        assert_eq!(hold(phase, 1), Some(Rule::V34), "{phase}");
    }
    assert_eq!([hold("Syncing", 0), hold("Syncing", 1), hold("Verifying", 0)], [None; 3]);
    let replace = |phase, n| {
        let annotations = json!({REPLACE_IDENTITY: format!("site-storage-{n}/{}", id(n))});
        Site::during(phase).apply(&json!({"metadata": {"annotations": annotations}})).rule()
    };
    assert_eq!(
        [replace("Syncing", 0), replace("Syncing", 1), replace("Verifying", 0)],
        [Some(Rule::V34), None, None]
    );
}

#[test]
fn a_revert_that_restores_the_request_of_the_previous_change_is_a_rollback() {
    let second = |phase| {
        let mut site = Site::during(phase);
        site.cluster["status"]["factorChange"]["from"] = json!(2);
        site.cluster["status"]["runningConfig"]["replicationFactor"] = json!(2);
        json_patch::merge(&mut site.cluster, &edit(Some("2-to-3"), 3, 3));
        site
    };
    let (revert, mut unseen) = (edit(Some("1-to-2"), 2, 2), second("Proving"));
    unseen.nodes[1]["status"]["inLayout"] = json!(true);
    unseen.cluster["status"]["factorChange"] = Value::Null;
    for site in [second("Proving"), second("Restarting"), unseen] {
        assert!(site.apply(&revert).allowed(), "{:?}", site.apply(&revert));
    }
    assert!(
        second("Syncing")
            .apply(&edit(Some("1-to-2"), 2, 3))
            .message()
            .contains("can no longer be rolled back")
    );
    assert!(second("Proving").apply(&edit(Some("2-to-4"), 4, 4)).message().contains("To roll that back"));
}
