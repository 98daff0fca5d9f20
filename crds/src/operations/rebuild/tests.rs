#![allow(clippy::unwrap_used)]
use rstest::rstest;
use serde_json::{Value, from_value, json};

use super::*;
use crate::resources::convert::Version;
use crate::validate::{
    self, Fact, Kind, Lookup, Operation, Request, Rule, StoredMember, StoredSite, Verdict,
};

fn merged(mut base: Value, patch: &Value) -> Value {
    let Value::Object(fields) = patch else { return patch.clone() };
    for (key, value) in fields {
        base[key] = merged(base[key].take(), value);
    }
    if let Value::Object(fields) = &mut base {
        fields.retain(|_, value| !value.is_null());
    }
    base
}

fn volumes() -> Value {
    json!({"metadata": {"size": "10Gi", "storageClassName": "slow"}, "data": {"size": "100Gi", "storageClassName": "slow"}})
}

fn request(token: &str) -> Value {
    json!({"metadata": {"annotations": {REBUILD: token}}})
}

fn engine(name: &str) -> Value {
    json!({"spec": {"database": {"engine": name}}})
}

fn volume(name: &str, fields: &Value) -> Value {
    json!({"spec": {"storage": {name: fields}}})
}

fn record(fields: &Value) -> Value {
    json!({"status": {"memberRebuild": merged(json!({"engine": "sqlite", "generation": 2}), fields)}})
}

/// A default group of three healthy members on LMDB, each with 45 GiB of data and 1 GiB of metadata.
#[derive(Clone)]
struct Site {
    cluster: Value,
    nodes: Vec<Value>,
}

impl Site {
    fn new() -> Self {
        let cluster = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"name": "site", "namespace": "objects", "uid": "uid"},
            "spec": {"storage": merged(json!({"replicas": 3}), &volumes())},
            "status": {
                "runningConfig": {"databaseEngine": "lmdb", "replicationFactor": 3, "consistencyModes": ["consistent"]},
                "memberRemoval": {"acceptsRequests": true},
            },
        });
        let node = |index: u8| {
            let name = format!("site-storage-{index}");
            json!({
                "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
                "metadata": {
                    "name": name, "namespace": "objects", "labels": {"garage.rajsingh.info/auto-node-slot": name},
                    "ownerReferences": [{"apiVersion": "v1beta2", "kind": "GarageCluster", "name": "site", "uid": "uid"}],
                },
                "spec": {"clusterRef": {"name": "site"}, "zone": "a", "capacity": "100Gi", "storage": volumes()},
                "status": {
                    "nodeId": format!("{index}1").repeat(32), "connected": true, "inLayout": true,
                    "boundVolumes": {"metadata": "10Gi", "data": "100Gi"},
                    "metadataPartition": {"available": "9Gi", "total": "10Gi"},
                    "dataPartition": {"available": "55Gi", "total": "100Gi"},
                },
            })
        };
        Self { cluster, nodes: (0..3).map(node).collect() }
    }

    fn with(self, patch: &Value) -> Self {
        Self { cluster: merged(self.cluster, patch), ..self }
    }

    fn with_last_member(mut self, patch: &Value) -> Self {
        self.nodes[2] = merged(self.nodes[2].take(), patch);
        self
    }

    fn stored(&self) -> StoredSite {
        StoredSite {
            cluster: from_value(self.cluster.clone()).unwrap(),
            nodes: from_value(json!(self.nodes)).unwrap(),
        }
    }

    /// As the webhook does, it supplies the site only if the rules ask for it.
    fn judge(&self, kind: Kind, version: Version, old: &Value, patches: &[Value]) -> Verdict {
        let (old, new) = (old.to_string(), patches.iter().fold(old.clone(), merged).to_string());
        let request =
            Request::from_json(kind, Operation::Update, version, "", Some(&old), Some(&new)).unwrap();
        let site = self.stored();
        let mut lookup = Lookup {
            members: Fact::Known(site.nodes.iter().filter_map(StoredMember::of).collect()),
            parent: Fact::Known(None),
            ..Lookup::default()
        };
        if validate::needs_site(&request).is_some() {
            lookup.site = Fact::Known(Some(site));
        }
        validate::validate(&request, &lookup)
    }

    fn edit(&self, patches: &[Value]) -> Verdict {
        self.judge(Kind::GarageCluster, Version::V1beta2, &self.cluster, patches)
    }

    fn edit_last_member(&self, patch: Value) -> Verdict {
        self.judge(Kind::GarageNode, Version::V1beta1, &self.nodes[2], &[patch])
    }
}

#[track_caller]
fn assert_refused(verdict: &Verdict, rule: Rule, words: &str) {
    assert!(verdict.rule() == Some(rule) && verdict.message().contains(words), "{verdict:?}");
}

#[track_caller]
fn assert_allowed(verdict: &Verdict) {
    assert!(verdict.allowed(), "{verdict:?}");
}

#[rstest]
#[case::engine(engine("sqlite"), Rule::V24)]
#[case::class(volume("data", &json!({"storageClassName": "fast"})), Rule::V26)]
#[case::size(volume("data", &json!({"size": "50Gi"})), Rule::V26)]
fn an_edit_that_needs_a_rebuild_is_accepted_only_with_or_after_its_request(
    #[case] edit: Value,
    #[case] rule: Rule,
) {
    let alone = std::slice::from_ref(&edit);
    assert_refused(&Site::new().edit(alone), rule, "kubectl holdfast rebuild");
    assert_refused(&Site::new().edit(alone), rule, "a token in the annotation rebuild");
    assert_allowed(&Site::new().edit(&[edit.clone(), request("one")]));
    assert_allowed(&Site::new().with(&request("one")).edit(alone));
}

#[rstest]
#[case::completed(record(&json!({"requestToken": "one", "completedAt": "2026-01-02T03:00:00Z"})))]
#[case::remembered(json!({"status": {"spentRequests": {"rebuilds": ["one", "two"]}}}))]
fn a_spent_token_permits_no_edit_and_does_not_block_an_old_manifest(#[case] status: Value) {
    let site = Site::new().with(&status);
    let again = site.edit(&[request("one")]);
    assert!(again.allowed() && format!("{:?}", again.warnings).contains("is spent"), "{again:?}");
    assert_refused(&site.edit(&[request("one"), engine("sqlite")]), Rule::V24, "its token is spent");
    assert_allowed(&site.edit(&[request("three"), engine("sqlite")]));
    assert_eq!(site.with(&request("one")).stored().cluster.rebuild(), State::default());
}

#[test]
fn a_rebuild_permits_no_other_change_of_the_volumes_and_no_other_factor() {
    let site = Site::new().with(&request("one"));
    let other = volume("data", &json!({"size": null, "storageClassName": null, "existingClaim": "other"}));
    assert_refused(&site.edit_last_member(other), Rule::V26, "would be another claim");
    assert_eq!(site.edit(&[json!({"spec": {"replication": {"factor": 2}}})]).rule(), Some(Rule::V24));
}

#[rstest]
#[case::factor(json!({"spec": {"replication": {"factor": 2}}, "status": {"runningConfig": {"replicationFactor": 2, "consistencyModes": ["degraded"]}}}), "factor 2 the site cannot spare")]
#[case::mode(json!({"status": {"runningConfig": {"consistencyModes": ["dangerous"]}}}), "consistencyMode dangerous")]
#[case::federated(json!({"spec": {"layoutManagement": {"siteRole": "Follower"}}}), "federated")]
#[case::suspended(json!({"spec": {"maintenance": {"suspended": true}}}), "spec.maintenance.suspended")]
#[case::hold(json!({"metadata": {"annotations": {"garage.rajsingh.info/node-local-out-of-service": "site-storage-1"}}}), "release it first")]
#[case::replacement(json!({"metadata": {"annotations": {"garage.rajsingh.info/replace-disk": r#"{"step":"Hold"}"#}}}), "see the condition DiskReplaced")]
#[case::never_ran(json!({"status": {"runningConfig": null}}), "has not run a member")]
fn a_site_that_cannot_spare_a_member_now_is_refused(#[case] state: Value, #[case] words: &str) {
    assert_refused(&Site::new().with(&state).edit(&[request("one")]), Rule::V35, words);
}

#[rstest]
#[case::down(json!({"status": {"connected": false}}), "site-storage-2 is down or has no role, and 2 of 3 members are up")]
#[case::leaving(json!({"metadata": {"annotations": {"garage.rajsingh.info/drain": "true"}}}), "the removal of site-storage-2")]
fn a_member_that_is_down_or_leaving_refuses_the_request(#[case] state: Value, #[case] words: &str) {
    assert_refused(&Site::new().with_last_member(&state).edit(&[request("one")]), Rule::V35, words);
}

#[test]
fn fjall_is_refused_also_after_the_request() {
    assert_refused(&Site::new().edit(&[request("one"), engine("fjall")]), Rule::V35, "fjall");
    assert_refused(&Site::new().with(&request("one")).edit(&[engine("fjall")]), Rule::V35, "fjall");
}

#[rstest]
#[case("data", "49Gi", "45 GiB of data, which needs a volume of 50 GiB or more, but the new size is 49 GiB")]
#[case("metadata", "1Gi", "of metadata, which needs a volume of")]
fn a_size_that_cannot_hold_what_is_stored_is_refused_with_the_numbers(
    #[case] name: &str,
    #[case] size: &str,
    #[case] words: &str,
) {
    let edit = volume(name, &json!({"size": size}));
    assert_refused(&Site::new().edit(&[request("one"), edit.clone()]), Rule::V35, words);
    assert_refused(&Site::new().with(&request("one")).edit(&[edit]), Rule::V35, words);
}

#[test]
fn a_pool_member_needs_space_for_both_databases() {
    let site = |available: &str| {
        let member = json!({
            "spec": {"storage": null, "backing": "NodeLocalPool", "nodeLocalPoolName": "fast", "kubernetesNodeName": "kn-3"},
            "status": {"metadataPartition": {"available": available}},
        });
        Site::new().with_last_member(&member)
    };
    let pool = |available: &str| site(available).edit(&[request("one")]);
    assert_allowed(&pool("5Gi"));
    assert_refused(&pool("4Gi"), Rule::V35, "must hold the old and the new database");

    let partial =
        json!({"status": {"memberRebuild": {"engine": "lmdb", "generation": 1, "remaining": ["fast/kn-3"]}}});
    assert_allowed(&site("4Gi").with(&partial).edit(&[engine("sqlite")]));
}

#[test]
fn a_hand_written_member_gets_another_class_or_size_only_under_the_request_of_its_site() {
    let site = Site::new().with_last_member(&json!({"metadata": {"ownerReferences": null, "labels": null}}));
    let edit = |size: &str| volume("data", &json!({"storageClassName": "fast", "size": size}));
    assert_refused(&site.edit_last_member(edit("60Gi")), Rule::V26, "first request a rolling rebuild");
    let site = site.with(&request("one"));
    assert_allowed(&site.edit_last_member(edit("60Gi")));
    assert_refused(&site.edit_last_member(edit("40Gi")), Rule::V35, "choose a larger size");
}

#[test]
fn a_partly_rebuilt_site_may_withdraw_its_request_or_turn_back() {
    let site = Site::new().with(&engine("sqlite")).with(&record(&json!({"remaining": ["site-storage-2"]})));
    assert_allowed(&site.clone().with(&request("one")).edit(&[json!({"metadata": {"annotations": null}})]));
    let site = site.with(&json!({"status": {"runningConfig": {"databaseEngine": "sqlite"}}}));
    assert_allowed(&site.edit(&[engine("lmdb")]));
}

#[test]
fn a_removal_is_refused_until_the_rebuild_is_paused_between_two_turns() {
    let paused = json!({"metadata": {"annotations": {REBUILD_PAUSED: "true"}}});
    let drain = || json!({"metadata": {"annotations": {"garage.rajsingh.info/drain": "true"}}});
    let mut site = Site::new().with(&request("one"));
    site.nodes.push(merged(site.nodes[0].clone(), &json!({"metadata": {"name": "more", "labels": null}})));
    assert_refused(&site.edit_last_member(drain()), Rule::V31, "a rolling rebuild is under way");
    let site = site.with(&paused);
    assert_ne!(site.edit_last_member(drain()).rule(), Some(Rule::V31));
    assert!(
        site.with(&record(&json!({"current": "site-storage-0"}))).stored().cluster.rebuild().is_under_way()
    );
}

#[test]
fn a_malformed_pause_pauses_and_an_unreadable_record_counts_as_none() {
    assert_eq!(
        [None, Some(""), Some("false"), Some("true"), Some("yes")].map(pauses),
        [false, false, false, true, true]
    );
    let site = Site::new().with(&request("one")).with(&record(&json!({"remaining": 7}))).stored();
    assert_eq!((site.cluster.member_rebuild(), site.cluster.rebuild_token()), (None, Some("one")));
}

#[test]
fn a_smaller_volume_needs_room_beside_the_old_one_on_a_shared_disk() {
    let edits = [request("one"), volume("data", &json!({"size": "90Gi"}))];
    let blocks = json!({"nodeId": "21".repeat(32), "intact": {"blocks": 40_000, "blockRefs": 40_000}});
    let with_free = |available: &str| {
        let site = Site::new().with(&json!({"status": {"redundancy": {"databases": [blocks]}}}));
        site.with_last_member(
            &json!({"status": {"dataPartition": {"available": available, "total": "500Gi"}}}),
        )
    };
    assert_refused(&with_free("30Gi").edit(&edits), Rule::V35, "its old and its new volume");
    assert_allowed(&with_free("60Gi").edit(&edits));
}

#[rstest]
fn a_refusal_advises_a_rebuild_or_a_hold_only_where_that_is_admitted(
    #[values(1, 2, 3)] factor: u8,
    #[values("consistent", "dangerous")] mode: &str,
) {
    let site = Site::new().with(&json!({
        "spec": {"replication": {"factor": factor, "consistencyMode": mode}},
        "status": {"runningConfig": {"replicationFactor": factor, "consistencyModes": [mode]}},
    }));
    let class = volume("data", &json!({"storageClassName": "fast"}));
    let may_rebuild = site.edit(&[request("one")]).allowed();
    for refusal in [site.edit(&[engine("sqlite")]), site.edit_last_member(class.clone()), site.edit(&[class])]
    {
        assert!(!refusal.allowed());
        assert_eq!(refusal.message().contains("rolling rebuild"), may_rebuild, "{refusal:?}");
    }
    let hold = json!({"metadata": {"annotations": {crate::names::annotation::cluster::OUT_OF_SERVICE: "site-storage-2"}}});
    let advice = if site.edit(&[hold]).allowed() { "hold the member" } else { "with downtime" };
    assert_refused(
        &site.edit_last_member(volume("data", &json!({"existingClaim": "copy"}))),
        Rule::V26,
        advice,
    );
}
