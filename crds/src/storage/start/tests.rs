#![allow(clippy::unwrap_used)]

use rstest::rstest;
use serde_json::json;

use super::*;

const OWN: NodeId = NodeId::from_bytes([0x11; 32]);
const PEER: NodeId = NodeId::from_bytes([0x22; 32]);

fn now() -> Time {
    Time::new("2030-01-01T00:00:00Z".parse().unwrap())
}

fn place(namespace: &str, uid: &str, authorities: &[&str]) -> Place {
    let pem = |text: &&str| format!("-----BEGIN CERTIFICATE-----\r\n{text}\r\n-----END CERTIFICATE-----\r\n");
    Place::new(&ClusterId::new(namespace, "site-a", uid), &authorities.iter().map(pem).collect::<String>())
}

fn home() -> Place {
    place("objects", "first", &["one"])
}

fn tags(namespace: &str, uid: &str) -> Vec<String> {
    vec![format!("cluster:site-a/{namespace}"), format!("cluster-uid:{uid}")]
}

/// The disks of a member that has run at home, before the first check.
fn unchecked() -> Disks {
    let roles = [OWN, PEER].map(|id| (id, tags("objects", "first"))).into();
    Disks { identity: Some(OWN), content: Content::Metadata, roles, ..Disks::default() }
}

/// The same, with roles that were assigned by hand.
fn untagged() -> Disks {
    Disks { roles: [OWN, PEER].map(|id| (id, Vec::new())).into(), ..unchecked() }
}

fn start(disks: &mut Disks, here: &Place, list: &List, has_fixed_peers: bool) -> Decision {
    let decision = decide(disks, here, Some(list), has_fixed_peers, now());
    if let Some(memory) = &decision.memory {
        disks.memory = serde_json::from_value(json!(memory)).unwrap();
    }
    decision
}

fn checked() -> Disks {
    let mut disks = unchecked();
    start(&mut disks, &home(), &List::default(), true);
    disks
}

/// A list that allows what this refusal names.
fn allowing(decision: &Decision, list: &List) -> List {
    let refusal = decision.report.refusal.as_deref().unwrap();
    let code = refusal.rsplit_once(", add ").unwrap().1.split(' ').next().unwrap();
    List { allowed: [code.to_owned()].into(), ..list.clone() }
}

#[test]
fn the_right_disk_starts_and_is_written_only_once() {
    let mut disks = unchecked();
    let list = List { retired: [PEER].into(), ..List::default() };
    let first = start(&mut disks, &home(), &list, true);
    assert_eq!(first.report, Report { identity: Some(OWN), place: Some(home()), ..Report::default() });
    assert!(!first.sets_peers_aside && first.memory.is_some());
    assert_eq!(start(&mut disks, &home(), &list, true), Decision { memory: None, ..first });
}

#[test]
fn a_retired_identity_starts_only_if_it_is_named() {
    let list = List { retired: [OWN].into(), allowed: [PEER.to_string()].into(), ..List::default() };
    let refused = start(&mut checked(), &home(), &list, false);
    let refusal = refused.report.refusal.as_ref().unwrap();
    assert!(refusal.contains("replaced or removed (1111111111111111)"), "{refusal}");
    assert!(refusal.ends_with(&format!("has '{PEER}', but not this code")), "{refusal}");
    assert_eq!(start(&mut checked(), &home(), &allowing(&refused, &list), false).report.refusal, None);
}

#[test]
fn a_missing_list_refuses_nothing_and_is_reported() {
    let report = decide(&checked(), &home(), None, true, now()).report;
    assert!(report.refusal.is_none() && report.incomplete.unwrap().contains("missing"));
}

#[test]
fn blocks_beside_empty_metadata_are_still_reported_when_the_next_start_finds_a_database() {
    let mut disks = Disks { content: Content::OnlyBlocks, ..Disks::default() };
    for (content, found_at) in
        [(Content::OnlyBlocks, Some(now())), (Content::Metadata, Some(now())), (Content::Empty, None)]
    {
        disks.content = content;
        let report = start(&mut disks, &home(), &List::default(), false).report;
        assert_eq!((report.refusal, report.blocks_found_at), (None, found_at));
    }
}

#[rstest]
#[case::applied_again(checked(), place("objects", "second", &["one"]))]
#[case::from_its_manifests(checked(), place("drill", "second", &["one"]))]
#[case::with_its_restored_template(checked(), place("drill", "first", &["one"]))]
#[case::to_another_kubernetes(checked(), place("objects", "first", &["two"]))]
#[case::before_the_first_check(unchecked(), place("drill", "first", &["one"]))]
#[case::applied_again_before_the_first_check(unchecked(), place("objects", "second", &["one"]))]
#[case::without_tags(untagged(), place("drill", "first", &["one"]))]
fn a_copy_forgets_its_peers_once_or_waits_if_it_would_find_them_again(
    #[case] disks: Disks,
    #[case] there: Place,
) {
    // The backup also has the list of the original.
    let list = List { cluster_uid: "first".into(), namespace: "objects".into(), ..List::default() };
    let mut copy = disks.clone();
    assert!(start(&mut copy, &there, &list, false).sets_peers_aside);
    assert!(!start(&mut copy, &there, &list, false).sets_peers_aside);

    let mut federated = disks.clone();
    federated.roles.insert(PEER, tags("west", "other"));
    for (disks, has_fixed_peers) in [(disks, true), (federated, false)] {
        let refused = start(&mut disks.clone(), &there, &list, has_fixed_peers);
        assert_eq!(refused.memory, None);
        let (confirmed, mut copy) = (allowing(&refused, &list), disks.clone());
        let started = start(&mut copy, &there, &confirmed, has_fixed_peers);
        assert!(started.report.refusal.is_none() && !started.sets_peers_aside);
        assert_eq!(start(&mut copy, &there, &list, has_fixed_peers).report.refusal, None);
        let elsewhere = place("next-drill", &there.uid, &["one"]);
        assert!(start(&mut copy, &elsewhere, &confirmed, has_fixed_peers).report.refusal.is_some());
    }
}

#[test]
fn a_member_that_kept_running_under_a_new_garage_cluster_has_not_moved() {
    let list = List {
        cluster_uid: "second".into(),
        namespace: "objects".into(),
        residents: [OWN].into(),
        ..List::default()
    };
    for disks in [checked(), unchecked(), untagged()] {
        let start_in =
            |namespace| start(&mut disks.clone(), &place(namespace, "second", &["one"]), &list, true);
        assert_eq!(start_in("objects").report.refusal, None);
        assert!(start_in("drill").report.refusal.is_some());
    }
}

#[test]
fn a_confirmation_outlasts_the_update_of_a_restored_template() {
    let refused = start(&mut checked(), &place("drill", "first", &["one"]), &List::default(), true);
    let confirmed = allowing(&refused, &List::default());
    assert_eq!(
        start(&mut checked(), &place("drill", "second", &["one"]), &confirmed, true).report.refusal,
        None
    );
}

#[test]
fn a_rotated_or_unknown_authority_is_no_move() {
    let mut disks = checked();
    for authorities in [&["one", "two"][..], &["two"], &[], &["two"]] {
        let here = place("objects", "first", authorities);
        assert_eq!(start(&mut disks, &here, &List::default(), true).report.refusal, None, "{authorities:?}");
    }
}

#[test]
fn an_open_database_or_a_failed_check_stops_the_start_until_it_is_allowed() {
    let mut disks = Disks { content: Content::OpenDatabase, ..checked() };
    let refused = start(&mut disks, &home(), &List::default(), false);
    assert!(refused.report.refusal.as_ref().unwrap().contains("another process"));
    assert_eq!(start(&mut disks, &home(), &allowing(&refused, &List::default()), false).report.refusal, None);

    let refused = Decision { report: failed("I/O error", &home(), None), ..Decision::default() };
    let allowed = failed("I/O error", &home(), Some(&allowing(&refused, &List::default())));
    assert!(allowed.refusal.is_none() && allowed.incomplete.unwrap().contains("I/O error"));
}

#[test]
fn the_last_replacement_of_an_earlier_release_counts_until_its_identity_is_allowed() {
    let mut cluster: GarageCluster = serde_json::from_value(json!({
        "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {}, "spec": {},
        "status": {"spentRequests": {"completedReplacement": format!("fast/kn-1/{}", "ab".repeat(32))}},
    }))
    .unwrap();
    let old = NodeId::from_bytes([0xab; 32]);
    assert!(cluster.has_retired(old) && !cluster.has_retired(OWN));
    cluster.metadata.annotations =
        Some([(ALLOW_START.into(), format!("moved-1, {}\r\n", "AB".repeat(32)))].into());
    assert!(!cluster.has_retired(old));
}

/// At home, under a new certificate for this key.
fn signed_by(key: &rcgen::KeyPair) -> Place {
    let certificate = rcgen::CertificateParams::default().self_signed(key).unwrap();
    Place::new(&ClusterId::new("objects", "site-a", "first"), &certificate.pem())
}

#[test]
fn a_renewed_certificate_of_kubernetes_is_no_move() {
    let (key, mut disks) = (rcgen::KeyPair::generate().unwrap(), unchecked());
    start(&mut disks, &signed_by(&key), &List::default(), true);
    assert!(!decide_for_gateway(&disks, &signed_by(&key)).sets_peers_aside);
    assert_eq!(start(&mut disks, &signed_by(&key), &List::default(), true).report.refusal, None);
}

#[test]
fn the_operator_vouches_for_members_only_in_the_kubernetes_in_which_they_ran() {
    let [first, rotated, restored] = [(); 3].map(|()| signed_by(&rcgen::KeyPair::generate().unwrap()));
    let mut list =
        List { cluster_uid: "first".to_owned(), namespace: "objects".to_owned(), ..List::default() };
    // Like those of earlier releases, the record on this disk has no key.
    let starts = |here: &Place, list: &List| start(&mut checked(), here, list, true).report.refusal.is_none();
    assert!(!starts(&first, &list));
    list.vouch(&first, &[OWN, PEER].into());
    assert!(starts(&first, &list) && !starts(&rotated, &list));

    let report = start(&mut checked(), &first, &list, true).report;
    assert!(next_refusal(OWN, &report, &rotated, Some(&list)).unwrap().contains("another Kubernetes"));
    list.vouch(&rotated, &[OWN, PEER].into());
    assert!(starts(&rotated, &list) && next_refusal(OWN, &report, &rotated, Some(&list)).is_none());

    for running in [BTreeSet::new(), [PEER].into()] {
        list.vouch(&restored, &running);
        assert!(!starts(&restored, &list));
    }
}
