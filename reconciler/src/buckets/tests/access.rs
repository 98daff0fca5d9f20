//! Renames, moves, records, imports and rotations.

use std::time::Duration;

use holdfast_crds::buckets::{GarageReferenceGrant, ImportKey};
use holdfast_crds::reports::status::Time;

use super::*;
use crate::buckets::handover::{Heir, Origin};
use crate::buckets::record::Record;

const WRITE: Permissions = Permissions { write: true, ..READ };
const REVOKED: [&str; 1] = ["revoke read on bucket B from key K"];
const NOTHING: [&str; 0] = [];

/// An object `namespace/name` of the cluster in the namespace `garage`.
pub(super) fn placed<K: DeserializeOwned>(name: &str, mut spec: Value, mut status: Value) -> K {
    let (namespace, short) = name.split_once('/').unwrap();
    spec["clusterRef"] = json!({"name": "garage", "namespace": "garage"});
    if status.is_object() {
        status["conditions"] = json!([{"type": "Adopted", "status": "True", "reason": "Managed", "message": "", "lastTransitionTime": TIME}]);
    }
    from(
        json!({"metadata": {"name": short, "namespace": namespace, "uid": name, "generation": 1}, "spec": spec, "status": status}),
    )
}

pub(super) fn bucket_b(name: &str, spec: Value) -> GarageBucket {
    placed(name, spec, json!({"bucketId": "B", "managedGlobalAlias": "data"}))
}

fn reader(bucket: &str) -> Value {
    let (namespace, name) = bucket.split_once('/').unwrap();
    json!({"bucketRef": {"name": name, "namespace": namespace}, "read": true})
}

#[derive(Default)]
pub(super) struct World(pub Directory);

impl World {
    pub(super) fn with<K: directory::Indexed>(mut self, object: &K) -> Self {
        self.0.set(&Name::of(object), Some(Arc::new(object.clone())));
        self
    }

    pub(super) fn recorded<K: record::Recorded + std::fmt::Debug>(
        mut self,
        object: &K,
        is_deleted: bool,
    ) -> Self {
        let record = Record { is_deleted, ..Record::of(object, &self.0) };
        let parsed = Record::<K>::parse(&record.render().unwrap());
        assert_eq!(parsed.as_ref(), Some(&record));
        self.0.set_record(&record.name(), parsed);
        self
    }

    pub(super) fn granting(mut self, place: &str, from: &str, to: Value) -> Self {
        let spec = json!({"from": [{"kind": "GarageKey", "namespace": from}, {"kind": "GarageBucket", "namespace": from}], "to": to});
        let grant: GarageReferenceGrant =
            placed(&format!("{place}/{}", self.0.grants.len()), spec, Value::Null);
        self.0.set_grant(&Name::of(&grant), Some(Arc::new(grant)));
        self
    }

    /// The namespaces `a` and `b` may use the cluster.
    pub(super) fn tenants() -> Self {
        ["a", "b"].into_iter().fold(Self::default(), |world, name| {
            world.granting("garage", name, json!([{"kind": "GarageCluster"}]))
        })
    }

    /// Gives a key that reads bucket `B` these entries, reconciles it, and returns the changes.
    fn edit(&self, key: &mut GarageKey, entries: Value) -> Vec<String> {
        key.spec.bucket_permissions = from(entries);
        let info = KeyInfo { name: key.display_name().to_owned(), ..infos(READ).1 };
        let listing =
            [("B", "data"), ("T", "theirs")].map(|(id, alias)| (id.to_owned(), vec![alias.to_owned()]));
        let plan = key::plan(key, &info, &listing.into(), &self.0, now());
        key.status = Some(plan.after);
        words(&plan.changes)
    }
}

pub(super) fn key_k(name: &str, spec: Value) -> GarageKey {
    placed(name, spec, json!({"accessKeyId": "K"}))
}

#[test]
fn an_entry_that_is_renamed_keeps_its_access_until_it_resolves() {
    let world = World::tenants().with(&bucket_b("a/data", json!({})));
    let mut key = key_k("a/app", json!({}));
    for name in ["a/data", "a/typo", "a/not-there-yet"] {
        assert_eq!(world.edit(&mut key, json!([reader(name)])), NOTHING, "{name}");
    }
    let other: GarageBucket = placed("a/not-there-yet", json!({}), json!({"bucketId": "C"}));
    let changes = world.with(&other).edit(&mut key, json!([reader("a/not-there-yet")]));
    assert_eq!(changes, [REVOKED[0], "grant read on bucket C to key K"]);
}

#[test]
fn an_entry_that_waits_for_its_grant_keeps_the_access_that_it_replaces() {
    let world = World::tenants().with(&bucket_b("a/data", json!({})));
    let mut key = key_k("a/app", json!({}));
    let by_alias = json!({"globalAlias": "theirs", "read": true});
    for entry in [reader("a/data"), by_alias.clone(), by_alias, reader("typo/data"), reader("typo/data")] {
        assert_eq!(world.edit(&mut key, json!([entry])), NOTHING, "{entry}");
    }
    assert_eq!(
        World::tenants().with(&bucket_b("b/data", json!({}))).edit(&mut key, json!([reader("typo/data")])),
        REVOKED
    );

    let mut bucket =
        bucket_b("a/data", json!({"keyPermissions": [{"keyRef": {"name": "app"}, "read": true}]}));
    for (named, actual, revocations) in
        [("a", "a/app", 0), ("typo", "a/app", 0), ("typo", "a/app", 0), ("typo", "b/app", 1)]
    {
        bucket.spec.key_permissions[0].key_ref.namespace = Some(named.to_owned());
        let world = World::tenants().with(&bucket).with(&key_k(actual, json!({})));
        let plan = bucket::plan(&bucket, &infos(READ).0, &world.0, now());
        assert_eq!(words(&plan.changes), REVOKED[..revocations], "{named} {actual}");
        bucket.status = Some(plan.after);
    }
}

#[test]
fn a_bucket_without_a_grant_does_not_keep_another_from_being_deleted() {
    let (own, mut other): (_, GarageBucket) =
        (bucket_b("a/data", json!({})), placed("c/data", json!({"bucketId": "B"}), Value::Null));
    other.spec.cluster_ref.name = "handle".to_owned();
    assert!(bucket::may_delete(&own, &World::tenants().with(&own).with(&other).0));
}

#[test]
fn an_entry_that_was_already_dangling_protects_nothing() {
    let world = World::tenants().with(&bucket_b("a/data", json!({})));
    let mut key = key_k("a/app", json!({}));
    assert_eq!(world.edit(&mut key, json!([reader("a/data"), reader("a/missing")])), NOTHING);
    assert_eq!(world.edit(&mut key, json!([reader("a/missing")])), REVOKED);
}

#[test]
fn a_bucket_keeps_what_a_renamed_entry_of_either_object_stands_for() {
    let entry = |key: &str| json!({"keyPermissions": [{"keyRef": {"name": key}, "read": true}]});
    let (mut bucket, mut key) = (bucket_b("a/data", entry("app")), key_k("a/app", json!({})));
    key.spec.bucket_permissions = from(json!([{"bucketRef": {"name": "data"}, "write": true}]));
    let world = World::tenants().with(&bucket).with(&key);
    bucket.status = Some(bucket::plan(&bucket, &infos(WRITE).0, &world.0, now()).after);
    key.status = Some(key::plan(&key, &infos(WRITE).1, &Listing::new(), &world.0, now()).after);
    bucket.spec.key_permissions[0].key_ref.name = "app-2".into();
    key.spec.bucket_permissions[0].bucket_ref.as_mut().unwrap().name = "data-2".into();
    let world = world.with(&bucket).with(&key);
    assert_eq!(both(&bucket, &key, &world.0, WRITE), [NOTHING; 2]);
    assert_eq!(both(&bucket, &key, &world.0, Permissions::ALL), [["revoke owner on bucket B from key K"]; 2]);
}

#[test]
fn a_missing_bucket_object_revokes_nothing_while_its_grant_exists() {
    let granted =
        || World::tenants().granting("garage", "a", json!([{"kind": "GarageBucket", "name": "data"}]));
    for entry in [reader("garage/data"), json!({"globalAlias": "data", "read": true})] {
        let mut key = key_k("a/app", json!({}));
        assert_eq!(
            granted().with(&bucket_b("garage/data", json!({}))).edit(&mut key, json!([entry])),
            NOTHING
        );
        assert_eq!(granted().edit(&mut key, json!([entry])), NOTHING);
        assert!(!key::may_exceed_grants(&key, &granted().0, now()));
        // Renaming the entry does not get around the grant.
        assert_eq!(granted().edit(&mut key, json!([reader("a/missing")])), NOTHING);
        assert!(key::may_exceed_grants(&key, &World::tenants().0, now()));
        assert_eq!(World::tenants().edit(&mut key, json!([reader("a/missing")])), REVOKED);
    }
}

#[test]
fn a_restore_without_status_revokes_nothing_that_the_manifests_declare() {
    let writes = json!([{"keyRef": {"name": "app"}, "write": true}]);
    for (bucket, key) in [
        (
            json!({}),
            json!({"allBuckets": {"read": true}, "bucketPermissions": [{"bucketRef": {"name": "data"}, "write": true}]}),
        ),
        (
            json!({"keyPermissions": writes}),
            json!({"bucketPermissions": [{"globalAlias": "data", "read": true}]}),
        ),
    ] {
        let (bucket, key): (GarageBucket, GarageKey) =
            (object("data", bucket, Value::Null), object("app", key, Value::Null));
        let (mut info, listing) = (infos(WRITE).1, [("B".to_owned(), vec!["data".to_owned()])].into());
        info.buckets[0].global_aliases = vec!["data".into()];
        assert_eq!(
            words(&key::plan(&key, &info, &listing, &indexed(&catalog(&bucket, &key)), now()).changes),
            NOTHING
        );
    }
}

#[test]
fn a_record_revokes_exactly_what_no_grant_allows() {
    let mut key = key_k("a/app", json!({"bucketPermissions": [reader("garage/data")]}));
    key.status.as_mut().unwrap().managed_bucket_grants = vec!["B".into()];
    let excess = |world: World, key: &GarageKey, owner: &str| {
        let world = world.with(&bucket_b(owner, json!({})));
        let calls = key::excess(key, &infos(READ).1, &world.0, now());
        assert_eq!(key::may_exceed_grants(key, &world.0, now()), !calls.is_empty());
        calls.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(excess(World::tenants(), &key, "garage/data"), REVOKED);
    assert_eq!(excess(World::default(), &key, "garage/data"), REVOKED);
    assert_eq!(
        excess(
            World::default().granting("garage", "a", json!([{"kind": "GarageBucket"}])),
            &key,
            "garage/data"
        ),
        NOTHING
    );
    assert_eq!(
        excess(World::default(), &key, "a/data"),
        NOTHING,
        "its own bucket needs no grant for the cluster"
    );
    // An offer to hand the key over is no grant for the bucket.
    let offered = World::tenants().granting(
        "a",
        "garage",
        json!([{"kind": "GarageKey", "name": "app", "handOver": true}]),
    );
    assert_eq!(excess(offered, &key, "garage/data"), REVOKED);
}

#[test]
fn the_previous_namespace_counts_for_a_few_minutes_after_a_move() {
    let mut key = key_k("a/app", json!({"bucketPermissions": [reader("a/data")]}));
    key.status.as_mut().unwrap().managed_bucket_grants = vec!["B".into()];
    let mut bucket = bucket_b("b/data", json!({}));
    bucket.status.as_mut().unwrap().moved_from =
        from(json!({"namespace": "a", "name": "data", "time": TIME}));
    let world = World::tenants().with(&bucket);
    assert!(!key::may_exceed_grants(&key, &world.0, now()));
    assert!(key::may_exceed_grants(&key, &world.0, now() + handover::MOVE));
}

#[test]
fn a_bucket_is_taken_up_only_by_its_namespace_or_with_its_consent() {
    let listing = Listing::from([("B".to_owned(), vec!["data".to_owned()])]);
    let takes = |world: World, previous: &GarageBucket, name: &str| {
        let new: GarageBucket = placed(name, json!({"globalAlias": "data"}), Value::Null);
        let world = world.recorded(previous, false);
        let is_taken = handover::take_up_bucket(&new, &listing, &world.0, now()).is_some();
        assert!(
            handover::take_up_bucket(
                &new,
                &[("C".to_owned(), vec!["data".to_owned()])].into(),
                &world.0,
                now()
            )
            .is_none()
        );
        let world = world.with(previous).with(&new);
        assert_eq!(handover::bucket_successor(previous, &world.0).is_some(), is_taken);
        assert!(
            handover::take_up_bucket(&new, &listing, &world.0, now()).is_none(),
            "not while the previous object exists"
        );
        is_taken
    };
    let (previous, consent) =
        (bucket_b("a/data", json!({})), |to| World::tenants().granting("a", "b", json!([to])));
    assert!(takes(World::tenants(), &previous, "a/new"));
    assert!(!takes(World::tenants(), &previous, "b/new"));
    assert!(takes(
        consent(json!({"kind": "GarageBucket", "name": "data", "handOver": true})),
        &previous,
        "b/new"
    ));
    for to in [
        json!({"kind": "GarageBucket", "name": "data"}),
        json!({"kind": "GarageBucket", "handOver": true}),
        json!({"kind": "GarageBucket", "name": "other", "handOver": true}),
    ] {
        assert!(!takes(consent(to), &previous, "b/new"));
    }
    assert!(
        !takes(World::tenants(), &bucket_b("a/data", json!({"bucketId": "B"})), "a/new"),
        "it had lost the right to that ID"
    );
}

#[test]
fn a_record_counts_only_beside_its_cluster_and_has_no_credentials() {
    let key =
        key_k("a/app", json!({"importKey": {"accessKeyId": "K", "secretAccessKey": "the-inline-secret"}}));
    let mut secret = Record::of(&key, &Directory::default()).render().unwrap();
    assert!(
        !String::from_utf8_lossy(&secret.data.as_ref().unwrap()["record.json"].0)
            .contains("the-inline-secret")
    );
    assert!(Record::<GarageKey>::parse(&secret).is_some());
    secret.metadata.namespace = Some("a".into());
    assert!(Record::<GarageKey>::parse(&secret).is_none());
}

#[test]
fn a_key_has_an_heir_only_if_a_new_object_asks_for_it() {
    let old = key_k("a/app", json!({"importKey": {"secretRef": {"name": "login"}}}));
    let heir = |name: &str, spec: Value, origin: Origin| {
        let new: GarageKey = placed(name, spec, Value::Null);
        let world = World::tenants().with(&old).with(&new);
        let candidates: Vec<_> =
            handover::possible_heirs(&old, &world.0).into_iter().map(|key| (key, origin.clone())).collect();
        handover::heir(&old, &candidates, &world.0).map(|heir| matches!(heir, Heir::Accepted(_)))
    };
    let import = |source: &str| json!({"importKey": {"secretRef": {"name": source}}});
    let same_key = || Origin::Imported("K".into());
    assert_eq!(heir("a/new", json!({}), Origin::Derived), None);
    assert_eq!(heir("b/app", json!({}), Origin::Derived), None);
    assert_eq!(heir("a/new", json!({"secretTemplate": {"name": "app"}}), Origin::Derived), Some(true));
    assert_eq!(heir("a/new", json!({"renamedFrom": {"name": "app"}}), Origin::Derived), Some(true));
    assert_eq!(
        heir("b/new", json!({"renamedFrom": {"name": "app", "namespace": "a"}}), Origin::Derived),
        Some(false)
    );
    assert_eq!(heir("a/new", import("other"), same_key()), Some(true));
    assert_eq!(heir("b/new", import("other"), same_key()), Some(false));
    assert_eq!(heir("c/new", import("other"), same_key()), None, "it may not use the cluster");
    // A move whose grant for the cluster was forgotten must not destroy the key.
    assert_eq!(heir("c/app", import("other"), same_key()), Some(false));
    assert_eq!(
        heir("c/new", json!({"renamedFrom": {"name": "app", "namespace": "a"}}), Origin::Derived),
        Some(false)
    );
    assert_eq!(heir("a/new", import("login"), Origin::Imported("other".into())), None);
    assert_eq!(
        heir("a/new", import("login"), Origin::Unknown),
        Some(true),
        "the source was deleted after the import"
    );
    assert_eq!(
        heir("b/app", import("login"), Origin::Unknown),
        Some(false),
        "the source has not arrived yet"
    );
    assert_eq!(heir("a/new", import("other"), Origin::Unknown), None);
}

#[test]
fn the_grace_period_is_bounded_and_counts_only_while_an_operator_watches() {
    let left = |clock: i64, age: u64, is_missed| {
        let sighting = handover::Sighting { age: Duration::from_secs(age), is_missed };
        let left = handover::grace(
            &from(json!({"deletionTimestamp": TIME})),
            sighting,
            Time::new(now()).plus_seconds(clock).timestamp(),
        );
        left.map(|left| left.as_secs())
    };
    assert_eq!([left(4, 4, false), left(10, 10, false)], [Some(6), None]);
    assert_eq!([left(-3600, 0, false), left(-3600, 10, false)], [Some(10), None], "the clocks differ");
    assert_eq!(left(3600, 0, false), Some(2), "the watch is behind");
    assert_eq!([left(3600, 1, true), left(3600, 30, true)], [Some(9), None]);
}

#[test]
fn only_an_entry_that_is_meant_to_be_public_is_imported_as_an_id() {
    const ID: &str = "GK0123456789abcdef01234567";
    let is_allowed = |entry: &str, id: &str, secret: &str, source: Value| {
        let import = ImportKey { access_key_id_key: Some(entry.to_owned()), ..ImportKey::default() };
        let credentials = Credentials { id: id.to_owned(), secret: SecretKey(secret.to_owned()) };
        let result = import::check_id(&credentials, &import, &Name::new("a", "login"), Some(&from(source)));
        assert!(
            result
                .as_ref()
                .err()
                .is_none_or(|failure| !failure.message.contains(id) && !failure.message.contains(secret))
        );
        result.is_ok()
    };
    let labelled = json!({"metadata": {"labels": {"garage.rajsingh.info/importable": "true"}}});
    for entry in ["access-key-id", "AWS_ACCESS_KEY_ID", "accesskey", "S3_KEY_ID"] {
        assert!(is_allowed(entry, "value-one", "value-two", json!({})), "{entry}");
    }
    for entry in ["admin-token", "rpc-secret", "password", "AWS_SECRET_ACCESS_KEY", "api-key"] {
        assert!(!is_allowed(entry, "value-one", "value-two", json!({})), "{entry}");
        assert!(
            is_allowed(entry, ID, "value-two", json!({}))
                && is_allowed(entry, "value-one", "value-two", labelled.clone())
        );
    }
    assert!(!is_allowed("access-key-id", "value-one", "value-one", labelled.clone()));
    assert!(!is_allowed("access-key-id", "value-one", ID, labelled));
    assert!(!is_allowed(
        "access-key-id",
        ID,
        "value-two",
        json!({"type": "kubernetes.io/service-account-token"})
    ));
}

#[test]
fn a_rotation_only_moves_forward_and_never_extends_a_key() {
    let key = |spec: Value, revision: Value| {
        placed::<GarageKey>("a/app", spec, json!({"accessKeyId": "K", "revision": revision}))
    };
    let is_due = |asked: Value, have: Value| rotation::is_due(&key(json!({"rotation": asked}), have), now());
    assert!(is_due(json!({"revision": 1}), Value::Null) && is_due(json!({"revision": 3}), json!(2)));
    assert!(
        !is_due(json!({"revision": 2}), json!(2))
            && !is_due(json!({"revision": 1}), json!(2))
            && !is_due(Value::Null, json!(2))
    );
    let start = Time::new(now());
    let end = |spec: Value, expiration| {
        rotation::end(&key(spec, Value::Null), start, &KeyInfo { expiration, ..KeyInfo::default() })
            .seconds_since(start)
    };
    assert_eq!(end(json!({}), None), 86_400);
    assert_eq!(end(json!({"rotation": {"revision": 1, "overlap": "1h"}}), None), 3600);
    assert_eq!(end(json!({}), Some(start.plus_seconds(5))), 5);
    assert_eq!(end(json!({"expiresAt": TIME}), None), 0);
    assert_eq!(
        end(json!({}), Some(crate::buckets::key::withdrawn())),
        86_400,
        "its grant was missing for a while"
    );
}

#[test]
fn a_key_with_thousands_of_buckets_has_a_short_status_and_the_time_that_garage_needs() {
    const COUNT: usize = 5000;
    let mut key = key_k("garage/app", json!({"allBuckets": {"read": true}}));
    let (mut world, mut info) = (World::default(), infos(READ).1);
    info.buckets = (0..COUNT)
        .map(|id| KeyBucket { id: id.to_string(), permissions: READ, ..KeyBucket::default() })
        .collect();
    for id in 0..COUNT {
        world = world.with(&placed::<GarageBucket>(
            &format!("garage/b{id}"),
            json!({}),
            json!({"bucketId": id.to_string()}),
        ));
    }
    let mut plan = key::plan(&key, &info, &key::own_listing(&info), &world.0, now());
    assert_eq!(words(&plan.changes), NOTHING);
    key::observe(&mut plan.after, &info);
    assert!(json!(plan.after).to_string().len() < 40_000);
    key.status = Some(plan.after);
    assert_eq!(pace::size(&key), COUNT);
    // Garage took 17 seconds to delete a key with 315 buckets, and 3.3 seconds to read it.
    assert!(
        pace::extra_timeout(true, 315, 0) > Duration::from_secs(17 * 3)
            && pace::extra_timeout(false, 315, 0) > Duration::from_secs(10)
    );
    assert!(pace::extra_timeout(true, 1, 0) < pace::SLOW && pace::extra_timeout(true, 1, 1) > pace::SLOW);
}

#[test]
fn a_difference_names_its_bucket_by_alias() {
    let (bucket, key) = recorded(json!({}), json!({}));
    let plan = key::plan(
        &key,
        &infos(READ).1,
        &[("B".to_owned(), vec!["data".to_owned()])].into(),
        &indexed(&catalog(&bucket, &key)),
        now(),
    );
    assert_eq!(plan.differences(), ["revoke read on bucket data from key K"]);
}

#[test]
fn an_old_record_of_the_same_name_is_not_taken_for_the_renamed_key() {
    let new: GarageKey = placed("a/new", json!({"renamedFrom": {"name": "app"}}), Value::Null);
    let key = |id: &str, created: &str| {
        placed::<GarageKey>("a/app", json!({}), json!({"accessKeyId": id, "createdAt": created}))
    };
    for (real, stale) in [("K", "L"), ("L", "K")] {
        for (is_deleted, created) in [(true, "2020-01-01T00:00:00Z"), (false, "2030-01-01T00:00:00Z")] {
            let world =
                World::tenants().recorded(&key(stale, TIME), false).recorded(&key(real, created), is_deleted);
            assert_eq!(
                handover::key_predecessor(&new, &Origin::Derived, &world.0).unwrap().key.id(),
                Some(real)
            );
        }
    }
}

#[test]
fn an_import_that_cannot_be_read_yet_does_not_get_another_key_of_its_secret() {
    let import =
        |entry: &str| json!({"importKey": {"secretRef": {"name": "logins"}, "accessKeyIdKey": entry}});
    let old = key_k("a/app", import("a-key-id"));
    for world in [World::tenants().with(&old), World::tenants().recorded(&old, false)] {
        for (entry, is_same) in [("a-key-id", true), ("c-key-id", false)] {
            let new: GarageKey = placed("a/new", import(entry), Value::Null);
            assert_eq!(
                handover::key_predecessor(&new, &Origin::Unknown, &world.0).is_some(),
                is_same,
                "{entry}"
            );
        }
    }
}

#[test]
fn a_grant_that_is_renamed_before_the_key_revokes_nothing() {
    let (old, new) = (
        bucket_b("garage/data", json!({})),
        placed::<GarageBucket>("garage/new", json!({"globalAlias": "data"}), Value::Null),
    );
    let granted = |name: &str| {
        World::tenants()
            .granting("garage", "a", json!([{"kind": "GarageBucket", "name": name}]))
            .with(&old)
            .with(&new)
    };
    let mut key = key_k("a/app", json!({}));
    for (name, changes) in [("data", &NOTHING[..]), ("new", &NOTHING), ("other", &REVOKED)] {
        assert_eq!(granted(name).edit(&mut key, json!([reader("garage/data")])), changes, "{name}");
    }
}

#[test]
fn a_bucket_that_a_grant_names_by_id_stays_pinned() {
    let world =
        || World::tenants().granting("garage", "a", json!([{"kind": "GarageCluster", "bucketIds": ["B"]}]));
    let previous = bucket_b("a/data", json!({"bucketId": "B"}));
    for pinned in [Some("B"), None] {
        let new: GarageBucket =
            placed("a/new", json!({"globalAlias": "data", "bucketId": pinned}), Value::Null);
        assert_eq!(
            handover::bucket_successor(&previous, &world().with(&previous).with(&new).0).is_some(),
            pinned.is_some()
        );
    }
}

#[test]
fn a_bucket_revokes_from_a_key_that_was_rotated_without_it_noticing() {
    let status = json!({"bucketId": "B", "managedGlobalAlias": "data", "managedKeyGrants": ["old"], "resolutions": [{"entry": "keyRef a/app", "id": "old"}]});
    let (bucket, key) = (
        placed("a/data", json!({}), status),
        placed("a/app", json!({}), json!({"accessKeyId": "K", "revision": 1})),
    );
    assert_eq!(both(&bucket, &key, &World::tenants().with(&bucket).with(&key).0, READ)[0], REVOKED);
}

#[test]
fn a_reverted_rotation_keeps_its_overlap() {
    let start = Time::new(now());
    let week = KeyInfo { expiration: Some(start.plus_seconds(7 * 86_400)), ..KeyInfo::default() };
    for rotation in [Value::Null, json!({"revision": 1, "overlap": "1s"})] {
        let key = placed("a/app", json!({"rotation": rotation}), json!({"accessKeyId": "K", "revision": 2}));
        assert_eq!(Some(rotation::end(&key, start, &week)), week.expiration);
    }
}

#[test]
fn a_renamed_key_finds_the_credentials_of_its_earlier_name_after_a_rebuild() {
    let earlier = holdfast_crds::buckets::names::derive(&[1; 32], &Name::new("a", "app"), None);
    for spec in [json!({"renamedFrom": {"name": "app"}}), json!({"secretTemplate": {"name": "app"}})] {
        let key = placed("a/new", spec, Value::Null);
        let derivation = key::Derivation { key: &key, rpc_secret: [1; 32] };
        assert_eq!(
            derivation.candidates(&[], &Directory::default()),
            [derivation.current(None), earlier.clone()]
        );
    }
}

#[test]
fn a_new_key_gets_its_expiry_from_the_spec_alone() {
    let hour = Time::new(now()).plus_seconds(3600);
    let copied = |spec: Value, old, new| {
        let [old, new] = [old, new].map(|expiration| KeyInfo { expiration, ..KeyInfo::default() });
        rotation::copy(&key_k("a/app", spec), &old, &new).iter().map(ToString::to_string).collect::<String>()
    };
    // Another Kubernetes cluster has begun the overlap, or the key was revoked.
    for old in [Some(hour), Some(key::suspended())] {
        assert_eq!(copied(json!({}), old, None), "");
    }
    assert!(copied(json!({}), None, Some(key::suspended())).contains("expiry to never"));
    assert!(copied(json!({"expiresAt": hour}), None, None).contains(&hour.to_string()));
}

#[test]
fn objects_that_concern_the_same_bucket_or_key_never_run_side_by_side() {
    let directory = Directory::default();
    let bucket = |name, spec| pace::of_bucket(&placed(name, spec, Value::Null), &directory);
    let key = |name, spec, status| pace::of_key(&placed(name, spec, status), &directory);
    let reading = |name| key(name, json!({"bucketPermissions": [reader("a/data")]}), Value::Null);
    let data = pace::of_bucket(
        &bucket_b("a/data", json!({"keyPermissions": [{"keyRef": {"name": "named"}, "read": true}]})),
        &directory,
    );
    for other in [
        reading("a/app"),
        bucket("b/renamed", json!({"globalAlias": "data"})),
        bucket("b/pinned", json!({"bucketId": "B"})),
        key("a/named", json!({}), Value::Null),
        key(
            "b/by-hand",
            json!({}),
            json!({"accessKeyId": "K", "buckets": [{"bucketId": "B", "read": true}]}),
        ),
        key("b/all", json!({"allBuckets": {"read": true}}), Value::Null),
        key(
            "b/by-alias",
            json!({"bucketPermissions": [{"globalAlias": "second-alias", "read": true}]}),
            Value::Null,
        ),
    ] {
        assert!(data.overlaps(&other), "{other:?}");
    }
    let plain = key("b/plain", json!({}), Value::Null);
    assert!(reading("a/app").overlaps(&reading("b/other")));
    assert!(plain.overlaps(&key("b/heir", json!({"secretTemplate": {"name": "plain"}}), Value::Null)));
    assert!(plain.overlaps(&key(
        "a/import",
        json!({"importKey": {"secretRef": {"name": "login"}}}),
        Value::Null
    )));
    assert!(!data.overlaps(&plain) && !data.overlaps(&bucket("a/more", json!({}))));
    assert!(reading("b/plain").covers(&plain) && !plain.covers(&reading("b/plain")));
}

#[test]
fn drift_is_noticed_within_the_period() {
    let check = |age: u64, chance| {
        pace::next_check(Duration::from_secs(300), Duration::from_secs(age), chance).as_secs()
    };
    assert_eq!([check(0, 0.0), check(0, 1.0), check(100, 1.0), check(900, 1.0)], [240, 300, 200, 10]);
}
