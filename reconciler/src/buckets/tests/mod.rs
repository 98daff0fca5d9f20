#![allow(clippy::unwrap_used, clippy::panic, clippy::needless_pass_by_value)]

mod access;
mod identity;
mod recovery;
mod retirement;

use std::sync::Arc;

use holdfast_crds::buckets::names::Credentials;
use holdfast_crds::buckets::{Catalog, GarageBucket, GarageKey, Name, Permissions, SecretKey};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::directory::Directory;
use super::*;
use crate::garage::Health;
use crate::garage::buckets::{BucketInfo, BucketKey, KeyBucket, KeyInfo};

const READ: Permissions = Permissions { read: true, write: false, owner: false };

fn object<K: DeserializeOwned>(name: &str, mut spec: Value, status: Value) -> K {
    spec["clusterRef"] = json!({"name": "garage"});
    let metadata = json!({"name": name, "namespace": "garage", "uid": name, "generation": 1});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
}

/// Indexes a catalog.
fn indexed(catalog: &Catalog) -> Directory {
    let mut directory = Directory::default();
    for (name, bucket) in &catalog.buckets {
        directory.set(name, Some(bucket.clone()));
    }
    for (name, key) in &catalog.keys {
        directory.set(name, Some(key.clone()));
    }
    for (name, grant) in catalog.grants.iter() {
        directory.set_grant(name, Some(grant.clone()));
    }
    for uid in &catalog.unreadable {
        directory.set_readable(uid.clone(), false);
    }
    directory
}

fn now() -> Timestamp {
    TIME.parse().unwrap()
}

fn catalog(bucket: &GarageBucket, key: &GarageKey) -> Catalog {
    Catalog {
        buckets: [(Name::of(bucket), Arc::new(bucket.clone()))].into(),
        keys: [(Name::of(key), Arc::new(key.clone()))].into(),
        ..Catalog::default()
    }
}

/// Bucket `B` with the alias `data`, and key `K`, as Garage reports them.
fn infos(permissions: Permissions) -> (BucketInfo, KeyInfo) {
    let key = BucketKey { access_key_id: "K".into(), permissions, ..BucketKey::default() };
    let bucket = KeyBucket { id: "B".into(), permissions, ..KeyBucket::default() };
    (
        BucketInfo {
            id: "B".into(),
            global_aliases: vec!["data".into()],
            keys: vec![key],
            ..BucketInfo::default()
        },
        KeyInfo {
            access_key_id: "K".into(),
            name: "app".into(),
            buckets: vec![bucket],
            ..KeyInfo::default()
        },
    )
}

fn words(changes: &[Change]) -> Vec<String> {
    changes.iter().map(|change| change.call.to_string()).collect()
}

fn both(bucket: &GarageBucket, key: &GarageKey, catalog: &Catalog, have: Permissions) -> [Vec<String>; 2] {
    let (bucket_info, key_info) = infos(have);
    let listing = [("B".to_owned(), vec!["data".to_owned()])].into();
    [
        words(&bucket::plan(bucket, &bucket_info, &indexed(catalog), now()).changes),
        words(&key::plan(key, &key_info, &listing, &indexed(catalog), now()).changes),
    ]
}

fn recorded(bucket: Value, key: Value) -> (GarageBucket, GarageKey) {
    (
        object("data", bucket, json!({"bucketId": "B", "managedKeyGrants": ["K"]})),
        object("app", key, json!({"accessKeyId": "K", "managedBucketGrants": ["B"]})),
    )
}

#[test]
fn both_sides_agree_on_the_union() {
    for spec in [
        json!({"bucketPermissions": [{"bucketRef": {"name": "data"}, "write": true}]}),
        json!({"bucketPermissions": [{"bucketId": "B", "write": true}]}),
        json!({"bucketPermissions": [{"globalAlias": "data", "write": true}]}),
        json!({"allBuckets": {"write": true}}),
    ] {
        let (bucket, key) =
            recorded(json!({"keyPermissions": [{"keyRef": {"name": "app"}, "read": true}]}), spec);
        let catalog = catalog(&bucket, &key);
        for (have, wanted) in [
            (Permissions::default(), &["grant read+write on bucket B to key K"][..]),
            (Permissions::ALL, &["revoke owner on bucket B from key K"]),
            (Permissions { write: true, ..READ }, &[]),
        ] {
            assert_eq!(both(&bucket, &key, &catalog, have), [wanted, wanted], "{:?}", key.spec);
        }
    }
}

#[test]
fn a_pair_that_no_object_declares_or_records_is_left_alone() {
    let (bucket, key) = (
        object("data", json!({}), json!({"bucketId": "B"})),
        object("app", json!({}), json!({"accessKeyId": "K"})),
    );
    assert_eq!(both(&bucket, &key, &catalog(&bucket, &key), Permissions::ALL), [[""; 0]; 2]);
}

#[test]
fn an_unreadable_or_missing_object_revokes_nothing() {
    let (bucket, key) = recorded(json!({}), json!({}));
    let mut unreadable = catalog(&bucket, &key);
    assert_eq!(both(&bucket, &key, &unreadable, READ), [["revoke read on bucket B from key K"]; 2]);
    unreadable.unreadable = ["data".to_owned(), "app".to_owned()].into();
    assert_eq!(both(&bucket, &key, &unreadable, READ), [[""; 0]; 2]);

    let (bucket, key) = recorded(
        json!({"keyPermissions": [{"keyRef": {"name": "app"}, "read": true}]}),
        json!({"bucketPermissions": [{"bucketRef": {"name": "data"}, "read": true}]}),
    );
    assert_eq!(both(&bucket, &key, &Catalog::default(), READ), [[""; 0]; 2]);
    let plan = key::plan(&key, &infos(READ).1, &Listing::new(), &Directory::default(), now());
    assert!(plan.unresolved.unwrap().is_waiting);
    assert_eq!(plan.after.managed_bucket_grants, ["B"]);
}

#[test]
fn a_dangling_reference_does_not_protect_a_permission_whose_grant_is_gone() {
    let (bucket, mut key) =
        recorded(json!({}), json!({"bucketPermissions": [{"bucketRef": {"name": "missing"}, "read": true}]}));
    (key.metadata.namespace, key.spec.cluster_ref.namespace) = (Some("apps".into()), Some("garage".into()));
    let mut catalog = catalog(&bucket, &key);
    let spec =
        json!({"from": [{"kind": "GarageKey", "namespace": "apps"}], "to": [{"kind": "GarageCluster"}]});
    catalog.grants.insert(Name::new("garage", "grant"), Arc::new(object("grant", spec, Value::Null)));
    assert_eq!(both(&bucket, &key, &catalog, READ)[1], ["revoke read on bucket B from key K"]);
}

#[test]
fn only_the_owner_deletes_a_bucket() {
    let (owner, key) = recorded(json!({}), json!({}));
    let catalog = catalog(&owner, &key);
    assert!(bucket::may_delete(&owner, &indexed(&catalog)));
    for other in [
        object("copy", json!({}), json!({"bucketId": "B"})),
        object("copy", json!({"bucketId": "C"}), Value::Null),
        object("data", json!({"deletionPolicy": "Retain"}), json!({"bucketId": "B"})),
    ] {
        assert!(!bucket::may_delete(&other, &indexed(&catalog)), "{other:?}");
    }
}

/// Reconciles an existing bucket as the controller does, and stops after `writes` writes.
fn reconcile(bucket: &mut GarageBucket, info: &mut BucketInfo, key: &GarageKey, writes: usize) {
    let plan = bucket::plan(bucket, info, &indexed(&catalog(bucket, key)), now());
    bucket.status = Some(plan.before);
    for change in plan.changes.iter().take(writes) {
        match &change.call {
            Call::Allow { permissions, .. } => {
                info.keys[0].permissions = info.keys[0].permissions.union(*permissions);
            }
            Call::Deny { permissions, .. } => {
                info.keys[0].permissions = info.keys[0].permissions.without(*permissions);
            }
            Call::AddAlias { alias, key: None, .. } => info.global_aliases.push(alias.clone()),
            Call::AddAlias { alias, .. } => info.keys[0].bucket_local_aliases.push(alias.clone()),
            Call::RemoveAlias { alias, key: None, .. } => info.global_aliases.retain(|one| one != alias),
            Call::RemoveAlias { alias, .. } => info.keys[0].bucket_local_aliases.retain(|one| one != alias),
            Call::SetLifecycle { rules, .. } => {
                info.lifecycle_rules =
                    Some(rules.iter().map(crate::garage::buckets::rule_on_the_wire).collect());
            }
            other => panic!("{other}"),
        }
        assert!(!info.global_aliases.is_empty(), "Garage refuses to remove the last alias");
    }
    if writes > plan.changes.len() {
        bucket.status = Some(plan.after);
    }
}

#[test]
fn a_crash_after_any_write_leaves_nothing_behind() {
    let key: GarageKey = object("app", json!({}), json!({"accessKeyId": "K"}));
    let spec = |alias: &str| {
        let spec = json!({
            "globalAlias": alias,
            "keyPermissions": [{"keyRef": {"name": "app"}, "read": true}],
            "localAliases": [{"keyRef": "app", "alias": alias}],
            "lifecycle": {"rules": [{"id": alias, "expirationDays": 1}]},
        });
        object::<GarageBucket>("data", spec, Value::Null).spec
    };
    // The spec changes after each crash, so only the records can tell what the operator had added.
    for (first, second) in (0..8).flat_map(|first| (0..8).map(move |second| (first, second))) {
        let mut bucket: GarageBucket = object("data", json!({}), Value::Null);
        let plain = bucket.spec.clone();
        let Call::CreateBucket { alias } =
            bucket::creation(&bucket, &Listing::new(), &Directory::default()).unwrap()
        else {
            panic!()
        };
        assert_eq!(bucket::reserved(&bucket, &[("B".to_owned(), vec![alias.clone()])].into()), Some("B"));
        let mut info = BucketInfo { global_aliases: vec![alias], ..infos(Permissions::default()).0 };
        for (spec, writes) in [(spec("one"), first), (spec("two"), second), (plain.clone(), 99), (plain, 99)]
        {
            bucket.spec = spec;
            reconcile(&mut bucket, &mut info, &key, writes);
        }
        assert!(info.lifecycle_rules.take().unwrap_or_default().is_empty(), "{first}, {second}");
        assert_eq!(info, infos(Permissions::default()).0, "{first}, {second}");
    }
}

#[test]
fn a_missing_entry_is_doubted_on_a_cluster_that_is_not_whole() {
    let health = |storage_nodes, storage_nodes_up| Health {
        status: "healthy".to_owned(),
        known_nodes: 3,
        connected_nodes: 3,
        storage_nodes,
        storage_nodes_up,
        partitions: 256,
        partitions_quorum: 256,
        partitions_all_ok: 256,
    };
    let cluster = |status: Value| object("garage", json!({}), status);
    let lost = json!({"type": "FullyReplicated", "status": "False", "reason": "MetadataMayBeLost", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    assert_eq!(trust::doubt(&cluster(Value::Null), &health(3, 3)), None);
    assert!(trust::doubt(&cluster(Value::Null), &health(3, 2)).is_some());
    assert!(trust::doubt(&cluster(json!({"conditions": [lost]})), &health(3, 3)).is_some());
    assert!(!trust::has_quorum(&health(0, 0)), "Garage 2.0.0 without a layout");
    assert_eq!(
        (
            trust::witnesses(&health(3, 2), 3),
            trust::witnesses(&health(3, 3), 3),
            trust::witnesses(&health(3, 3), 1)
        ),
        (2, 3, 1)
    );
}

#[test]
fn uploads_are_not_cleaned_up_while_a_member_may_have_stale_tables() {
    for (phase, storage_nodes_up, waits) in [
        (Some("Away"), 3, true),
        (Some("Hashing"), 3, true),
        (Some("Comparing"), 3, true),
        // The blocks of an unfinished upload can keep a site in this phase.
        (Some("Fetching"), 3, false),
        (Some("CaughtUp"), 3, false),
        (Some("CaughtUp"), 2, true),
        // A handle, or a site whose writes need every node.
        (None, 3, false),
        (None, 2, true),
    ] {
        let health = Health {
            status: "healthy".to_owned(),
            known_nodes: 3,
            connected_nodes: 3,
            storage_nodes: 3,
            storage_nodes_up,
            partitions: 256,
            partitions_quorum: 256,
            partitions_all_ok: 256,
        };
        let status = json!({"disruption": phase.map(|phase| json!({"phase": phase}))});
        let why = trust::staleness(&object("garage", json!({}), status), &health);
        assert_eq!(why.is_some(), waits, "{phase:?} with {storage_nodes_up} nodes");
    }
}

fn from<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

const TIME: &str = "2026-01-01T00:00:00Z";

#[test]
fn a_pinned_bucket_gives_no_access_without_cluster_scope() {
    for (bucket_spec, key_spec) in [
        (json!([]), json!([{"bucketRef": {"name": "data"}, "read": true}])),
        (json!([]), json!([{"bucketId": "B", "read": true}])),
        (json!([]), json!([{"globalAlias": "data", "read": true}])),
        (json!([{"keyRef": {"name": "app"}, "read": true}]), json!([])),
    ] {
        let (mut bucket, mut key) = recorded(
            json!({"bucketId": "B", "keyPermissions": bucket_spec}),
            json!({"bucketPermissions": key_spec}),
        );
        if key.spec.bucket_permissions.is_empty() {
            key.status.as_mut().unwrap().managed_bucket_grants.clear();
        }
        (key.metadata.namespace, key.spec.cluster_ref.namespace) =
            (Some("apps".into()), Some("garage".into()));
        (bucket.metadata.namespace, bucket.spec.cluster_ref.namespace) =
            (Some("apps".into()), Some("garage".into()));
        let changes = |scope: &str, have| {
            let spec = json!({
                "from": [{"kind": "GarageKey", "namespace": "apps"}, {"kind": "GarageBucket", "namespace": "apps"}],
                "to": [{"kind": "GarageCluster", "bucketScope": scope}],
            });
            let mut catalog = catalog(&bucket, &key);
            catalog.grants.insert(Name::new("garage", "grant"), Arc::new(object("grant", spec, Value::Null)));
            let [_, of_key] = both(&bucket, &key, &catalog, have);
            of_key
        };
        assert_eq!(changes("Cluster", READ), [""; 0], "{key:?}");
        assert_eq!(changes("Referenced", READ), ["revoke read on bucket B from key K"], "{key:?}");
        assert_eq!(changes("Referenced", Permissions::default()), [""; 0], "{key:?}");
    }
}

#[test]
fn the_objects_of_a_deleted_cluster_delete_nothing_in_its_successor() {
    let owner = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "name": "garage", "uid": "old"});
    let object = from(json!({"ownerReferences": [owner]}));
    assert!(may_clean_up(&object, &from(json!({"uid": "old"}))));
    assert!(!may_clean_up(&object, &from(json!({"uid": "old", "deletionTimestamp": TIME}))));
    assert!(!may_clean_up(&object, &from(json!({"uid": "new"}))));
    assert!(may_clean_up(&from(json!({})), &from(json!({"uid": "new"}))));
}

#[test]
fn what_another_object_uses_through_a_handle_is_not_deleted() {
    let (bucket, key) = recorded(json!({}), json!({}));
    let mut catalog = catalog(&bucket, &key);
    let name = Name::new("garage", "moved");
    let mut moved: GarageBucket = object("moved", json!({"bucketId": "B"}), Value::Null);
    moved.spec.cluster_ref.name = "handle".into();
    catalog.buckets.insert(name.clone(), Arc::new(moved));
    assert!(!bucket::may_delete(&bucket, &indexed(&catalog)));

    let info = KeyInfo { created: from(json!(TIME)), ..infos(READ).1 };
    assert_eq!(key::shared_with(&key, "K", info.created, &indexed(&catalog)), None);
    let mut is_shared = |change: fn(&mut GarageKey)| {
        let mut moved: GarageKey = object("moved", json!({}), json!({"accessKeyId": "K", "createdAt": TIME}));
        moved.spec.cluster_ref.name = "handle".into();
        change(&mut moved);
        catalog.keys.insert(name.clone(), Arc::new(moved));
        key::shared_with(&key, "K", info.created, &indexed(&catalog)).is_some()
    };
    assert!(is_shared(|_| {}));
    assert!(!is_shared(|key| key.status.as_mut().unwrap().created_at = from(json!("2025-01-01T00:00:00Z"))));
    assert!(!is_shared(|key| key.spec.cluster_ref.namespace = Some("apps".into())));
    assert!(!is_shared(|key| key.metadata.deletion_timestamp = from(json!(TIME))));
}

#[test]
fn a_key_that_is_being_deleted_is_granted_nothing() {
    let (bucket, mut key) = recorded(
        json!({"keyPermissions": [{"keyRef": {"name": "app"}, "read": true}]}),
        json!({"bucketPermissions": [{"bucketRef": {"name": "data"}, "write": true}]}),
    );
    key.metadata.deletion_timestamp = from(json!(TIME));
    assert_eq!(both(&bucket, &key, &catalog(&bucket, &key), Permissions::default())[0], [""; 0]);
}

#[test]
fn a_secret_never_guesses_the_name_of_its_bucket() {
    let status = json!({"bucketId": "B", "websiteUrl": "http://www.example"});
    let bucket = object("data", json!({"globalAlias": "www"}), status);
    let spec = json!({
        "bucketPermissions": [{"bucketRef": {"name": "data"}, "read": true}],
        "secretTemplate": {"includeBucketName": true, "includeWebsiteUrl": true},
    });
    let key = object("app", spec, Value::Null);
    let credentials = Credentials { id: "K".into(), secret: SecretKey("secret".into()) };
    let addresses = secret::Addresses::default();
    let first = secret::render(&key, &credentials, &addresses, None, &catalog(&bucket, &key)).unwrap();
    assert_eq!(secret::entry(&first, "bucket").as_deref(), Some("www"));
    assert_eq!(secret::entry(&first, "website-url").as_deref(), Some("http://www.example"));
    let pruned = |stored| secret::render(&key, &credentials, &addresses, stored, &Catalog::default());
    assert_eq!(pruned(Some(&first)).unwrap(), first);
    assert!(pruned(None).unwrap_err().is_waiting);
}

#[test]
fn an_incomplete_comparison_is_a_difference() {
    let (bucket, key) = recorded(
        json!({"keyPermissions": [{"keyRef": {"name": "app"}, "read": true}]}),
        json!({"bucketPermissions": [{"bucketRef": {"name": "data"}, "read": true}]}),
    );
    let (bucket_info, key_info) = infos(READ);
    let counts = |catalog: &Catalog| {
        [
            bucket::plan(&bucket, &bucket_info, &indexed(catalog), now()).differences().len(),
            key::plan(&key, &key_info, &Listing::new(), &indexed(catalog), now()).differences().len(),
        ]
    };
    let mut complete = catalog(&bucket, &key);
    assert_eq!(counts(&complete), [0, 0]);
    assert_eq!(counts(&Catalog::default()), [1, 1]);
    complete.unreadable = ["data".to_owned(), "app".to_owned()].into();
    assert_eq!(counts(&complete), [1, 1]);
}

#[test]
fn nothing_follows_the_command_that_releases_a_bucket_with_content() {
    let (bucket, key) = recorded(json!({}), json!({}));
    let message = bucket::blocked(&bucket, &infos(READ).0, &indexed(&catalog(&bucket, &key)));
    assert!(message.ends_with(r#"-p '{"spec":{"deletionPolicy":"Retain"}}'"#), "{message}");
}
