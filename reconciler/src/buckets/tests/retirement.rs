//! Keys that are deleted or lose their grant, and come back.

use std::time::Duration;

use holdfast_crds::buckets::names::DESTROY_ON_DELETE;
use holdfast_crds::reports::status::Time;

use super::access::{World, key_k, placed};
use super::identity::having;
use super::recovery::{confirm, ledger};
use super::*;
use crate::buckets::handover::{Heir, Origin};
use crate::buckets::record::Record;
use crate::buckets::retirement::{self, Fate};

const WEEK: i64 = 7 * 24 * 3600;

fn keeping(mut world: World, record: &Record<GarageKey>) -> World {
    let parsed = Record::parse(&record.render().unwrap());
    assert_eq!(parsed.as_ref(), Some(record));
    world.0.set_record(&record.name(), parsed);
    world
}

fn retired(key: &GarageKey, world: &World) -> Record<GarageKey> {
    retirement::stopped(&retirement::record(key, &world.0), &world.0, Time::new(now()))
}

fn fate(world: &World, record: &Record<GarageKey>, seconds: i64) -> Option<Fate> {
    retirement::fate(record, &world.0, Time::new(now()).plus_seconds(seconds).timestamp())
}

fn applied(name: &str, spec: Value) -> GarageKey {
    let mut key: GarageKey = placed(name, spec, Value::Null);
    key.metadata.uid = Some("applied again".into());
    key
}

fn gets_key(world: &World, key: &GarageKey, origin: &Origin) -> bool {
    handover::key_predecessor(key, origin, &world.0).is_some_and(|found| found.has_consented)
}

fn condemned() -> GarageKey {
    let mut key = key_k("a/app", json!({}));
    key.annotations_mut().insert(DESTROY_ON_DELETE.to_owned(), "true".to_owned());
    key
}

#[test]
fn a_deleted_key_is_destroyed_seven_days_after_it_has_stopped() {
    let (world, key) = (World::tenants(), key_k("a/app", json!({})));
    assert_eq!(fate(&world, &retirement::record(&key, &world.0), 2 * WEEK), Some(Fate::Deleted));
    let record = retired(&key, &world);
    assert_eq!(fate(&world, &record, WEEK - 1), Some(Fate::Retired(Duration::from_secs(1))));
    assert_eq!(fate(&world, &record, WEEK), Some(Fate::Overdue));
    assert_eq!(fate(&world, &retirement::record(&condemned(), &world.0), 0), Some(Fate::Condemned));
    assert_eq!(fate(&world, &Record::of(&key, &world.0), WEEK), None, "it was retained");

    let mut successor = GarageKey { status: key.status.clone(), ..applied("a/app", json!({})) };
    assert_eq!(fate(&World::tenants().with(&successor), &record, WEEK), None);
    successor.spec.cluster_ref.name = "handle".to_owned();
    assert_eq!(fate(&World::tenants().with(&successor), &record, WEEK), Some(Fate::Shared));
}

#[test]
fn the_record_of_an_earlier_release_gets_its_seven_days() {
    let stored = json!({"object": key_k("a/app", json!({})), "verified": true, "deleted": true});
    assert_eq!(fate(&World::tenants(), &from(stored), WEEK), Some(Fate::Deleted));
}

#[test]
fn only_its_own_namespace_gets_a_deleted_key_back() {
    let before = having(World::tenants(), ("c1", -9), ("n1", -5));
    let record = retired(&key_k("a/app", json!({})), &before);
    let (world, same) = (keeping(before, &record), applied("a/app", json!({})));
    let import = || json!({"importKey": {"secretRef": {"name": "login"}}});
    assert!(gets_key(&world, &same, &Origin::Derived));
    assert!(gets_key(&world, &applied("a/app", import()), &Origin::Imported("K".into())));
    assert!(!gets_key(&world, &applied("a/app", import()), &Origin::Imported("L".into())));
    for (spec, origin) in [
        (json!({}), Origin::Derived),
        (json!({"renamedFrom": {"name": "app", "namespace": "a"}}), Origin::Derived),
        (import(), Origin::Imported("K".into())),
    ] {
        for name in ["b/app", "garage/app"] {
            let other = applied(name, spec.clone());
            assert!(
                !gets_key(&world, &other, &origin) && !handover::may_adopt(&other, "K", &world.0),
                "{spec}"
            );
        }
    }
    // A later namespace of that name, also after the GarageCluster was created again.
    for site in [("c1", -9), ("c2", 3)] {
        let later = keeping(having(World::tenants(), site, ("n2", 5)), &record);
        assert!(!gets_key(&later, &same, &Origin::Derived) && !handover::may_adopt(&same, "K", &later.0));
        assert!(adoption::former_owner(&same, ("K", None), &ledger(&[]), &later.0).is_some());
        let importer = (applied("a/app", import()), Origin::Imported("K".into()));
        assert!(matches!(handover::heir(&record.object, &[importer], &later.0), Some(Heir::Refused(_))));
    }
    let doomed = keeping(World::tenants(), &retirement::record(&condemned(), &world.0));
    assert!(!gets_key(&doomed, &same, &Origin::Derived));
}

#[test]
fn a_missed_deletion_is_undone_by_a_rebuild_but_not_by_a_later_namespace() {
    let (mut key, mut away) = (key_k("a/app", json!({})), World::tenants());
    assert_eq!(retirement::missed(&key, &away.0), None, "the namespace of the cluster is gone");
    away.0.set_namespace("garage", Some(BTreeMap::new()));
    let record = retirement::missed(&key, &away.0).unwrap();
    let returned = keeping(having(World::tenants(), ("c2", i64::from(i32::MAX)), ("n2", 5)), &record);
    assert_eq!(fate(&returned, &record, 0), Some(Fate::Deleted));
    let same = applied("a/app", json!({}));
    assert!(gets_key(&returned, &same, &Origin::Derived));

    let record = retirement::stopped(&record, &returned.0, Time::new(now()));
    let later = keeping(having(returned, ("c2", i64::from(i32::MAX)), ("n3", 9)), &record);
    assert!(!gets_key(&later, &same, &Origin::Derived));

    key.metadata.owner_references =
        from(json!([{"apiVersion": "v1", "kind": "GarageCluster", "name": "garage", "uid": "c1"}]));
    assert_eq!(retirement::missed(&key, &away.0), None);
}

#[test]
fn a_key_of_the_same_id_in_another_garage_is_left_alone() {
    let key: GarageKey = placed("a/app", json!({}), json!({"accessKeyId": "K", "createdAt": TIME}));
    let created = |second| KeyInfo { created: Some(Time::new(now()).plus_seconds(second)), ..infos(READ).1 };
    assert!(!retirement::is_another(&key, &created(0)) && retirement::is_another(&key, &created(1)));
}

#[test]
fn a_key_stops_without_the_grant_for_its_cluster() {
    let key = key_k("a/app", json!({}));
    let record = Record::of(&key, &Directory::default());
    for (world, expected) in [
        (World::tenants().with(&key), None),
        (World::default().with(&key), Some(Fate::Withdrawn)),
        (World::default(), Some(Fate::Withdrawn)),
    ] {
        assert_eq!(fate(&world, &record, 2 * WEEK), expected);
    }
    let own = Record::of(&key_k("garage/app", json!({})), &Directory::default());
    assert_eq!(fate(&World::default(), &own, 0), None);

    // An object that uses the key through a handle counts only while it has a grant.
    for (name, expected) in [("garage/twin", None), ("a/twin", Some(Fate::Withdrawn))] {
        let mut twin = key_k(name, json!({}));
        twin.spec.cluster_ref.name = "handle".to_owned();
        assert_eq!(fate(&World::default().with(&key).with(&twin), &record, 0), expected);
    }
}

#[test]
fn a_key_that_another_site_declares_stops_only_after_a_confirmation() {
    let (key, mut world) = (key_k("a/app", json!({})), World::default());
    let (own, shared) = (ledger(&["key a/app K"]), ledger(&["key a/app K", "key a/app K site=south"]));
    assert!(
        adoption::check_withdrawal(&key, &own, &world.0).is_ok()
            && !adoption::is_shared(&key, &own, &world.0)
    );
    let question = adoption::check_withdrawal(&key, &shared, &world.0).unwrap_err();
    assert_eq!(question.reason, AccessReason::KeyShared);
    confirm(&mut world, &evidence::annotation("K"), "a/app");
    assert!(adoption::check_withdrawal(&key, &shared, &world.0).is_ok());
    assert!(adoption::is_shared(&key, &shared, &world.0));
}

#[test]
fn a_stopped_key_gets_its_expiry_back_last_and_not_before_a_rotation() {
    let changes = |spec: Value| {
        let status =
            json!({"accessKeyId": "K", "managedBucketGrants": ["B"], "expiresAt": "2099-01-01T00:00:00Z"});
        let info = KeyInfo { expiration: Some(key::suspended()), ..infos(READ).1 };
        let plan = key::plan(
            &placed("garage/app", spec, status),
            &info,
            &Listing::new(),
            &Directory::default(),
            now(),
        );
        plan.changes.into_iter().map(|change| change.call).collect::<Vec<_>>()
    };
    let revocation = || Call::Deny { bucket: "B".into(), key: "K".into(), permissions: READ };
    let expires = from(json!("2099-01-01T00:00:00Z"));
    let revival = Call::UpdateKey { key: "K".into(), name: "app".into(), expires, create_bucket: false };
    assert_eq!(changes(json!({})), [revocation(), revival]);
    assert_eq!(changes(json!({"rotation": {"revision": 1}})), [revocation()]);
}
