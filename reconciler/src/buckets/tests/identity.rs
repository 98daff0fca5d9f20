//! Another cluster or a later namespace uses a name again.

use super::access::{World, bucket_b, key_k, placed};
use super::recovery::{cluster, confirm, entries, ledger};
use super::*;
use crate::buckets::adoption::{Basis, Found, Objection};
use crate::buckets::evidence::{Ledger, Subject};
use crate::buckets::handover::Origin;
use crate::buckets::record::Record;
use crate::buckets::site::Site;
use crate::buckets::tenancy::Identity;

/// The GarageCluster and the namespace `a` have these UIDs, and were created at these seconds. An entry is written at the second of
/// its position.
pub(super) fn having(mut world: World, site: (&str, i64), namespace: (&str, i64)) -> World {
    let identity = |(uid, second): (&str, i64)| {
        Identity::of(&from(json!({"uid": uid, "creationTimestamp": Timestamp::from_second(second).unwrap()})))
            .unwrap()
    };
    world.0.identities.clusters.insert(cluster(), identity(site));
    world.0.identities.namespaces.insert("a".to_owned(), identity(namespace));
    world
}

fn objection(world: &World, ledger: &Ledger, is_known: bool) -> Option<Objection> {
    let created = from(json!(Timestamp::UNIX_EPOCH));
    let found = Found { id: "K".to_owned(), created, basis: Basis::Credentials, is_known };
    adoption::objection(&placed::<GarageKey>("a/app", json!({}), Value::Null), &found, ledger, &world.0)
}

#[test]
fn only_a_new_namespace_beside_the_same_cluster_is_asked() {
    let former = Some(Objection::Former(Name::new("a", "app")));
    let (same, replaced, rebuilt) =
        ((("c1", -9), ("n1", -5)), (("c1", -9), ("n2", 5)), (("c2", 3), ("n2", 5)));
    for lines in [&["key a/app K uids=c1/n1"][..], &["key a/app K"], &[]] {
        for ((site, namespace), expected) in [(same, &None), (replaced, &former), (rebuilt, &None)] {
            let world = having(World::tenants(), site, namespace);
            assert_eq!(
                objection(&world, &ledger(lines), false),
                *expected,
                "{lines:?} {site:?} {namespace:?}"
            );
            assert_eq!(objection(&world, &ledger(lines), true), None, "it imports the secret");
        }
    }
    // The key is older than the GarageCluster, as after a rebuild, and only its record or its entry has the UIDs.
    let recorded = having(World::tenants(), ("c2", 3), ("n2", 5)).recorded(&key_k("a/app", json!({})), false);
    let mut world = having(recorded, ("c2", 3), ("n3", 9));
    assert_eq!(objection(&world, &ledger(&[]), false), former);
    let unrecorded = having(World::tenants(), ("c2", 3), ("n3", 9));
    assert_eq!(objection(&unrecorded, &ledger(&["key a/app K uids=c2/n2"]), false), former);
    confirm(&mut world, &evidence::annotation("K"), "a/app");
    assert_eq!(objection(&world, &ledger(&[]), false), None);
}

#[test]
fn a_rebuild_does_not_forget_which_key_was_that_of_an_earlier_namespace() {
    let marked = ledger(&["key a/app K uids=c1/n1"]).as_former(Subject::Key, "K", &Name::new("a", "app"));
    let line = format!("key a/app {}", marked.entry(&cluster()).value);
    assert_eq!(line, "key a/app K former uids=c1/n1");
    let world = having(World::tenants(), ("c2", 3), ("n3", 5));
    assert_eq!(objection(&world, &ledger(&[&line]), false), Some(Objection::Former(Name::new("a", "app"))));
    let both = ledger(&[&line, "key a/app L uids=c1/n2"]);
    let found = evidence::keys(&placed("a/app", json!({}), Value::Null), &Origin::Derived, &both, &world.0);
    assert_eq!(found.iter().map(|one| &one.id).collect::<Vec<_>>(), ["L"]);
}

#[test]
fn two_kubernetes_clusters_do_not_keep_replacing_each_others_uids() {
    let own = ledger(&["key a/app K uids=c1/n1"]).latest(Subject::Key, "K").unwrap().clone();
    let other = ledger(&["key a/app K uids=c2/n2"]);
    assert!(other.upkeep(&own, false).unwrap().adds && !other.upkeep(&own, true).unwrap().adds);
}

#[test]
fn a_key_with_evidence_under_another_cluster_is_foreign() {
    let elsewhere = |own: &[&str]| {
        let mut foreign = entries("garage/other", &["key a/app L revision=1 previous=K", "salt keys theirs"]);
        for stored in &mut foreign {
            stored.token.push('f');
        }
        Ledger::new(&cluster(), [foreign, entries("garage/garage", own)].concat())
    };
    let (mut world, key) = (having(World::tenants(), ("c1", -9), ("n1", -5)), key_k("a/app", json!({})));
    for is_known in [false, true] {
        assert!(matches!(objection(&world, &elsewhere(&[]), is_known), Some(Objection::Foreign(_))));
    }
    let shared = elsewhere(&["key a/app K", "salt keys first", "salt keys second"]);
    assert_eq!((shared.salt.as_deref(), shared.salts.len()), (Some("first"), 3));
    assert_eq!(objection(&world, &shared, false), None, "a rebuild finds a key that was shared before");
    assert!(adoption::check_deletion(&key, &shared, &world.0).is_err());

    // B5 covers a handle beside the cluster.
    let beside = world.0.identities.clusters[&cluster()].clone();
    world.0.identities.clusters.insert(Name::new("garage", "other"), beside);
    assert_eq!(
        (objection(&world, &elsewhere(&[]), true), adoption::check_deletion(&key, &shared, &world.0)),
        (None, Ok(()))
    );
    assert!(objection(&world, &elsewhere(&[]), false).is_some());
}

#[test]
fn a_record_still_knows_of_the_later_namespace_after_the_cluster_was_created_again() {
    let first = having(World::tenants(), ("c1", -9), ("n1", -5));
    let record = Record::of(&key_k("a/app", json!({})), &first.0);
    let mut missing = having(World::tenants(), ("c1", -9), ("n1", -5));
    missing.0.identities.namespaces.clear();
    assert_eq!((record.superseded(&first.0), record.superseded(&missing.0)), (None, None));
    let marked = record.superseded(&having(World::tenants(), ("c1", -9), ("n2", 5)).0).unwrap();
    let applied_again = having(World::tenants(), ("c2", 7), ("n2", 5));
    assert!(marked.is_former(&applied_again.0) && !record.is_former(&applied_again.0));
}

#[test]
fn an_earlier_record_of_a_moved_key_belongs_to_the_namespace_that_it_moved_to() {
    let time = |second| Timestamp::from_second(second).unwrap();
    let adopted = json!({"type": "Adopted", "status": "True", "reason": "Managed", "message": "", "lastTransitionTime": time(0)});
    let world = having(World::tenants(), ("c1", -9), ("n1", 5));
    for (moved, expected) in
        [(Value::Null, true), (json!({"namespace": "b", "name": "app", "time": time(6)}), false)]
    {
        let mut object = json!(placed::<GarageKey>("a/app", json!({}), json!({"movedFrom": moved})));
        object["status"]["conditions"] = json!([adopted]);
        assert_eq!(from::<Record<GarageKey>>(json!({"object": object})).is_former(&world.0), expected);
    }
}

#[test]
fn the_salt_of_another_cluster_leads_only_to_a_key_that_has_evidence() {
    let (world, key) = (World::tenants(), placed::<GarageKey>("a/app", json!({}), Value::Null));
    let derivation = key::Derivation { key: &key, rpc_secret: [1; 32] };
    let theirs = derivation.current(Some(&"theirs".to_owned()));
    let evidence = format!("key a/app {}", theirs.id);
    for (lines, expected) in [(&["salt keys theirs"][..], false), (&["salt keys theirs", &evidence], true)] {
        let ledger = Ledger::new(&cluster(), entries("garage/other", lines));
        assert_eq!(derivation.candidates_in(&ledger, &world.0).contains(&theirs), expected);
        assert_eq!(ledger.keys_elsewhere(&Name::of(&key)).count(), usize::from(expected));
    }
}

#[test]
fn new_keys_of_one_name_take_turns() {
    let need = |name: &str| pace::of_key(&placed(name, json!({}), Value::Null), &World::tenants().0);
    assert!(need("a/app").overlaps(&need("b/app")) && !need("a/app").overlaps(&need("b/other")));
}

/// The ledger as the site with this zone reads it. The GarageCluster of `east` has the UID `c1`.
fn on_site(zone: &str, lines: &[&str]) -> Ledger {
    let spec = json!({"zone": zone, "layoutManagement": {"siteRole": "Follower"}});
    let status = json!({"federation": {"others": [{"id": "c1", "zone": "east"}]}});
    let site =
        Site::of(&from(json!({"metadata": {"uid": format!("{zone:.2}")}, "spec": spec, "status": status})));
    Ledger::of_site(&cluster(), site, entries("garage/garage", lines))
}

#[test]
fn another_site_of_the_same_name_neither_adopts_nor_deletes_nor_reports() {
    let (world, bucket) = (World::tenants(), placed("a/data", json!({}), Value::Null));
    for lines in [
        ["key a/app K site=east", "bucket a/data B site=east"],
        ["key a/app K uids=c1/n1", "bucket a/data B uids=c1/n1"],
    ] {
        for (zone, is_own) in [("east", true), ("south", false)] {
            let ledger = on_site(zone, &lines);
            let found = [
                !matches!(objection(&world, &ledger, true), Some(Objection::Foreign(_))),
                adoption::check_deletion(&key_k("a/app", json!({})), &ledger, &world.0).is_ok(),
                adoption::check_bucket_deletion(&bucket_b("a/data", json!({})), "B", &ledger, &world.0)
                    .is_ok(),
                !unowned::candidates(&cluster(), &ledger, &world.0).is_empty(),
                !evidence::buckets(&bucket, &ledger, &world.0).is_empty(),
            ];
            assert_eq!(found, [is_own; 5], "{zone} {lines:?}");
        }
    }
}

#[test]
fn evidence_without_a_site_is_rewritten_by_each_site_that_declares_its_key() {
    let wanted = ledger(&["key a/app K"]).latest(Subject::Key, "K").unwrap().clone();
    let upkeep = |ledger: Ledger| {
        let upkeep = ledger.upkeep(&ledger.signed(&wanted), true).unwrap();
        (upkeep.adds, upkeep.removes.len())
    };
    assert_eq!(upkeep(ledger(&["key a/app K"])), (false, 0), "a site without a federation");
    assert_eq!(upkeep(on_site("east", &["key a/app K"])), (true, 1));
    assert_eq!(upkeep(on_site("south side", &["key a/app K site=east"])), (true, 0));
    assert_eq!(
        on_site("south side", &[]).signed(&wanted).entry(&cluster()).value,
        "K site=south%20side site-uid=so"
    );
    for zone in ["east", "south side"] {
        let both = on_site(
            zone,
            &["key a/app K site=east site-uid=ea", "key a/app K site=south%20side site-uid=so"],
        );
        assert_eq!(objection(&World::tenants(), &both, false), None);
        assert_eq!(upkeep(both), (false, 0));
    }
}

#[test]
fn a_site_keeps_its_evidence_when_its_zone_changes() {
    let ledger = on_site("eastern", &["key a/app K site=east site-uid=ea"]);
    assert!(ledger.has(Subject::Key, "K") && ledger.elsewhere("K").is_empty());
}

#[test]
fn a_key_that_two_sites_share_ends_once_both_have_rotated_it() {
    for (line, ends) in [("key a/app K site=east", false), ("key a/app L previous=K site=east", true)] {
        let (key, ledger) = (key_k("a/app", json!({})), on_site("south", &[line]));
        assert_eq!(adoption::check_retirement(&key, "K", &ledger, &World::tenants().0).is_ok(), ends);
    }
}
