//! Which released volumes a waiting claim is pointed to.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::volume::KEPT_FOR;
use holdfast_crds::operations::replace_disk::KeptRecord;
use holdfast_crds::reports::status::Time;
use serde_json::json;

use super::*;
use crate::backend::claims::released::advice;
use crate::testing::sim::pools::now;

#[test]
fn a_replaced_volume_is_never_offered_and_two_candidates_are_left_to_a_person() {
    let (mut world, name) = (settled(), format!("data-{FIRST}-0"));
    world.edit(Kind::PersistentVolumeClaim, &name, |it| {
        json_patch::merge(it, &json!({"spec": {"volumeName": null}, "status": null}));
    });
    let view = world.kubernetes();
    let record = KeptRecord::new(
        "objects/site-a".to_owned(),
        &MemberName::on_claims(FIRST).unwrap(),
        &view.claims[&name],
        Time::new(now()),
    );
    let volume = |volume: &str, day: u8| {
        json!({"metadata": {"name": volume}, "spec": {"claimRef": {"namespace": "objects", "name": name, "uid": record.claim_uid}},
            "status": {"phase": "Released", "lastPhaseTransitionTime": format!("2026-01-0{day}T00:00:00Z")}})
    };
    let one = "persistentvolume current --type";
    for (of_the_other, words) in [
        (json!({}), "current (released at 2026-01-02T00:00:00Z), old ("),
        (json!({"metadata": {"annotations": {KEPT_FOR: json!(record).to_string()}}}), one),
        (json!({"spec": {"claimRef": {"namespace": "other"}}}), one),
        (json!({"spec": {"claimRef": {"name": "data-site-a-storage-1-0"}}}), one),
        (json!({"status": {"phase": "Available"}}), one),
    ] {
        let mut old = volume("old", 1);
        json_patch::merge(&mut old, &of_the_other);
        let found = advice(&view, &[volume("current", 2), old].map(|it| serde_json::from_value(it).unwrap()));
        assert!(found.len() == 1 && found.values().all(|it| it.contains(words)), "{found:?}");
    }
}
