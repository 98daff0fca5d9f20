//! Evidence, confirmations and losses.

use holdfast_crds::buckets::PreviousKey;
use holdfast_crds::buckets::names::{NEW_KEY, RECREATE_MISSING};

use super::access::{World, bucket_b, key_k, placed};
use super::*;
use crate::buckets::evidence::{Evidence, Ledger, Subject, Unstored, Upkeep};
use crate::buckets::handover::Origin;
use crate::buckets::loss::State;
use crate::garage::ledger::{Entry, Stored};

const NONE: [&str; 0] = [];

pub(super) fn cluster() -> Name {
    Name::new("garage", "garage")
}

/// Entries of the form `KIND SUBJECT VALUE`, oldest first. The token of each is its position.
pub(super) fn entries(cluster: &str, lines: &[&str]) -> Vec<Stored> {
    let stored = |(index, line): (usize, &&str)| {
        let [kind, subject, value] =
            line.splitn(3, ' ').map(str::to_owned).collect::<Vec<_>>().try_into().unwrap();
        let created = Timestamp::from_second(i64::try_from(index).unwrap()).unwrap();
        Stored {
            token: index.to_string(),
            created,
            entry: Entry { cluster: cluster.to_owned(), kind, subject, value },
        }
    };
    lines.iter().enumerate().map(stored).collect()
}

pub(super) fn ledger(lines: &[&str]) -> Ledger {
    // Two members have answered.
    Ledger::new(&cluster(), [entries("garage/garage", lines), entries("garage/garage", lines)].concat())
}

fn new<K: DeserializeOwned>(name: &str, spec: Value) -> K {
    placed(name, spec, Value::Null)
}

pub(super) fn confirm(world: &mut World, key: &str, value: &str) {
    assert!(world.0.set_confirmations(&cluster(), [(key.to_owned(), value.to_owned())].into()));
}

#[test]
fn evidence_leads_only_to_what_was_the_objects_own() {
    let found = |world: &World, name: &str, lines: &[&str]| {
        evidence::buckets(&new(name, json!({})), &ledger(lines), &world.0)
    };
    let world = World::tenants();
    assert_eq!(found(&world, "a/data", &["bucket a/data B", "member a/data C"]), ["B"]);
    assert_eq!(found(&world, "b/data", &["bucket a/data B"]), NONE);
    assert_eq!(found(&world, "a/data", &["key a/data B"]), NONE);
    assert_eq!(found(&world, "a/data", &["bucket a/data B", "bucket b/data B"]), NONE, "it has moved");
    assert_eq!(found(&world, "a/data", &["bucket a/data B pinned"]), NONE, "only the grant gave it");
    assert_eq!(found(&world, "garage/data", &["bucket garage/data B pinned"]), ["B"]);
    let elsewhere = Ledger::new(&cluster(), entries("garage/other", &["bucket a/data B"]));
    assert_eq!(evidence::buckets(&new("a/data", json!({})), &elsewhere, &world.0), NONE);
    let other = bucket_b("b/data", json!({}));
    for world in [World::tenants().with(&other), World::tenants().recorded(&other, false)] {
        assert_eq!(found(&world, "a/data", &["bucket a/data B"]), NONE);
    }
}

#[test]
fn a_key_is_recognized_after_rotations_renames_and_changed_imports() {
    let found = |world: &World, spec: Value, origin: Origin, lines: &[&str]| -> Vec<String> {
        evidence::keys(&new("a/app", spec), &origin, &ledger(lines), &world.0)
            .into_iter()
            .map(|one| one.id)
            .collect()
    };
    let derived = |world: &World, spec, lines: &[&str]| found(world, spec, Origin::Derived, lines);
    let world = World::tenants();
    assert_eq!(derived(&world, json!({}), &["key a/app K", "key a/app L revision=1 previous=K"]), ["L"]);
    assert_eq!(derived(&world, json!({}), &["key a/app K", "key a/app L"]), ["K", "L"]);
    assert_eq!(derived(&world, json!({"renamedFrom": {"name": "old"}}), &["key a/old K"]), ["K"]);
    let moved = json!({"renamedFrom": {"name": "app", "namespace": "b"}});
    assert_eq!(derived(&world, moved.clone(), &["key b/app K"]), NONE);
    let consent =
        World::tenants().granting("b", "a", json!([{"kind": "GarageKey", "name": "app", "handOver": true}]));
    assert_eq!(derived(&consent, moved, &["key b/app K"]), ["K"]);

    let (import, other) =
        (json!({"importKey": {"secretRef": {"name": "login"}}}), || Origin::Imported("L".into()));
    assert_eq!(found(&world, import.clone(), other(), &["key a/app K source=login"]), ["K"]);
    assert_eq!(found(&world, import.clone(), Origin::Unknown, &["key a/app K source=login"]), ["K"]);
    assert_eq!(found(&world, import, other(), &["key a/app K source=before"]), NONE);
    assert_eq!(found(&world, json!({"importKey": {"accessKeyId": "L"}}), other(), &["key a/app K"]), NONE);

    for is_deleted in [false, true] {
        let mut earlier = key_k("a/app", json!({}));
        earlier.metadata.uid = Some("earlier".into());
        let recorded = World::tenants().recorded(&earlier, is_deleted);
        assert_eq!(derived(&recorded, json!({}), &["key a/app K"]), NONE, "the record decides");
        assert_eq!(
            derived(&recorded, json!({}), &["key a/app L revision=1"]),
            ["L"],
            "the record is outdated"
        );
    }
}

#[test]
fn the_evidence_for_a_key_needs_proof_and_has_no_confidential_id() {
    let world = World::tenants();
    let mut key = key_k("a/app", json!({"importKey": {"secretRef": {"name": "login"}}}));
    let mut status = key.status.clone().unwrap();
    assert_eq!(Evidence::of_key(&key, &status, false, &world.0), Err(Unstored::Unverified));
    status.revision = Some(2);
    let replaced_at = from(json!(TIME));
    status.previous_keys = ["J".to_owned(), import::mask("token")]
        .map(|access_key_id| PreviousKey { access_key_id, replaced_at })
        .into();
    let evidence = Evidence::of_key(&key, &status, true, &world.0).unwrap();
    let line = "key a/app K revision=2 previous=J source=login";
    assert_eq!(evidence.entry(&cluster()).to_string(), format!("garage-holdfast/1 garage/garage {line}"));

    key.status = None;
    let mut restored = from(json!({}));
    ledger(&[line]).latest(Subject::Key, "K").unwrap().restore(&key, &mut restored, now());
    assert_eq!((restored.revision, &restored.previous_keys[..]), (Some(2), &status.previous_keys[..1]));

    status.previous_keys[0].replaced_at = None;
    assert_eq!(Evidence::of_key(&key, &status, true, &world.0), Err(Unstored::Rotating));
    status.access_key_id = Some(import::mask("token"));
    assert_eq!(Evidence::of_key(&key, &status, true, &world.0), Err(Unstored::Confidential));
}

#[test]
fn the_ledger_follows_its_objects_and_a_settled_one_causes_no_write() {
    let line = "key a/app K revision=1 previous=J";
    let wanted = ledger(&[line]).latest(Subject::Key, "K").unwrap().clone();
    for (lines, adds, removes) in [
        (&[line][..], false, &[][..]),
        (&[], true, &[]),
        (&[line, line], false, &["0"]),
        (&[line, "key a/old K"], true, &["0", "1"]),
        (&["key a/app J"], true, &["0"]),
        (&[line, "key a/app L", "bucket b/data K"], false, &[]),
    ] {
        let removes = removes.iter().map(ToString::to_string).collect();
        assert_eq!(ledger(lines).upkeep(&wanted, false), Ok(Upkeep { adds, removes }), "{lines:?}");
    }
    assert_eq!(ledger(&vec!["member one two"; 9000]).upkeep(&wanted, false), Err(Unstored::Full));
}

#[test]
fn without_evidence_only_the_namespace_of_the_cluster_confirms_an_adoption() {
    let (mut world, bucket) = (World::tenants(), new::<GarageBucket>("a/data", json!({})));
    let listing = [("B".to_owned(), vec!["data".to_owned()])].into();
    let asked = evidence::check_alias(&bucket, &listing, &ledger(&["bucket b/data B"]), &world.0)
        .unwrap_err()
        .message;
    let command = "run: kubectl annotate garagecluster garage -n garage --overwrite --field-manager=holdfast garage.rajsingh.info/adopt-B=a/data";
    assert!(asked.ends_with(command) && asked.contains("belonged to GarageBucket b/data"), "{asked}");
    confirm(&mut world, &evidence::annotation("B"), "a/data");
    assert!(evidence::is_confirmed(&bucket, "B", &world.0));
    assert!(!evidence::is_confirmed(&new::<GarageBucket>("b/data", json!({})), "B", &world.0));
    assert_eq!(evidence::unclaimed(&bucket, &listing, &world.with(&bucket_b("b/data", json!({}))).0), None);

    let ids = ["1", "2", "3"].map(|digit| format!("GK{}", digit.repeat(24)));
    let listing =
        ids.iter().cloned().chain(["a-token".to_owned()]).map(|id| (id, vec!["app".to_owned()])).collect();
    let world =
        World::tenants().with(&placed::<GarageKey>("b/app", json!({}), json!({"accessKeyId": ids[0]})));
    let elsewhere = Ledger::new(&cluster(), entries("garage/other", &[&format!("key c/app {}", ids[1])]));
    let mut key: GarageKey = new("a/app", json!({}));
    assert_eq!(evidence::namesakes(&key, &listing, &elsewhere, &world.0), ids[2..]);
    assert!(!evidence::wants_new(&key));
    key.annotations_mut().insert(NEW_KEY.to_owned(), "true".to_owned());
    assert!(evidence::wants_new(&key));
}

#[test]
fn a_restored_key_keeps_what_a_bucket_that_is_not_back_yet_may_declare() {
    let listing = [("B".to_owned(), vec!["data".to_owned()])].into();
    let undecided = |key: &GarageKey, world: &World| {
        let mut plan = key::plan(key, &infos(Permissions::ALL).1, &listing, &world.0, now());
        assert_eq!(plan.changes.len(), 1);
        plan.spare(&key::undecided(key, &plan, &world.0, now()));
        plan.changes.is_empty()
    };
    for spec in [
        json!({"allBuckets": {"read": true}}),
        json!({"bucketPermissions": [{"globalAlias": "data", "read": true}]}),
    ] {
        let mut key = key_k("garage/app", spec);
        assert!(undecided(&key, &World::default()));
        assert!(!undecided(&key, &World::default().with(&bucket_b("garage/data", json!({})))));
        key.metadata.generation = Some(2);
        assert!(!undecided(&key, &World::default()), "an edit revokes");
    }
    assert!(
        !undecided(&key_k("a/app", json!({"allBuckets": {"read": true}})), &World::tenants()),
        "no grant allows it"
    );
}

#[test]
fn a_loss_is_distinguished_from_a_deletion() {
    assert!(State::Evidenced("").is_lost(Some(false)));
    assert!(!State::Evidenced("").is_lost(Some(true)) && !State::Evidenced("").is_lost(None));
    assert!(!State::Unevidenced.is_lost(Some(false)));
    assert!(State::Vanished("code").is_lost(None) && !State::Vanished("code").is_lost(Some(true)));

    let one = || World::default().with(&bucket_b("garage/data", json!({})));
    let two = one().with(&placed::<GarageBucket>("garage/more", json!({}), json!({"bucketId": "C"})));
    let suspects = |world: &World, listed: &[&str], lines: &[&str]| {
        let listing = listed.iter().map(|id| ((*id).to_owned(), Vec::new())).collect();
        loss::suspects::<GarageBucket>(&cluster(), &listing, &ledger(lines), &world.0)
    };
    assert_eq!(suspects(&one(), &["other"], &[]), ["B"]);
    assert_eq!(suspects(&one(), &[], &["bucket garage/data B"]), NONE);
    assert_eq!(suspects(&two, &[], &["bucket garage/data B", "bucket garage/more C"]), ["B", "C"]);
    assert_eq!(suspects(&two, &["C"], &[]), NONE);
}

#[test]
fn a_confirmed_code_is_not_given_to_the_next_incident() {
    let with = |value, recovery| {
        let mut bucket = bucket_b("garage/data", json!({}));
        bucket.status.as_mut().unwrap().recovery = recovery;
        set_condition(
            &mut bucket.status.as_mut().unwrap().conditions,
            ConditionType::Recoverable,
            Some(value),
            None,
            now(),
        );
        World::default().with(&bucket)
    };
    let (mut condition, recovery, _) = loss::unconfirmed(&cluster(), (Subject::Bucket, "B"), "c0de");
    assert!(condition.message.ends_with("=c0de"), "a rollback needs the code");
    assert_eq!(loss::waiting(&cluster(), &with(condition.clone(), None).0).unwrap().code, "c0de");
    condition.message = "reworded".to_owned();
    let mut world = with(condition, Some(recovery));
    confirm(&mut world, RECREATE_MISSING, "earlier");
    assert_eq!(loss::waiting(&cluster(), &world.0).unwrap().code, "c0de");
    confirm(&mut world, RECREATE_MISSING, "c0de");
    assert_eq!(loss::waiting(&cluster(), &world.0), None);
    let replaced = with(loss::written_off(Subject::Bucket, "B"), None);
    assert_eq!(loss::known::<GarageBucket>(&cluster(), &replaced.0).count(), 0);
}
