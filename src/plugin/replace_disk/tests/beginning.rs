//! Beginning, resuming and cancelling.

use super::*;
use crate::code;
use crate::replace_disk::{estimate, in_progress, text};
use crate::report::report;

#[test]
fn each_case_has_its_first_step() {
    for name in [CLAIMS, POOL] {
        let world = || World::new(name);
        let when_deleted = if name == POOL { Step::NewDisks } else { Step::Hold };
        for (case, world, flags, first, is_unverified) in [
            ("works", world(), "--yes", Step::Verify, false),
            ("works, but the user knows better", world(), "--unverified", Step::Hold, true),
            ("down", world().with_down(1), "", Step::Hold, true),
            (
                "fails",
                world().with_condition("NodeLocalPoolsReady", "False", "MemberFails"),
                "",
                Step::Hold,
                true,
            ),
            ("Node down", world().with_machine(Machine::Down), "", Step::Hold, true),
            ("Node deleted", world().with_machine(Machine::Deleted), "", when_deleted, true),
            ("disk not mounted", world().with_other_identity(), "", Step::Hold, true),
            ("disk already new", world().with_other_identity(), "--swapped", Step::Replace, true),
            ("held after a proof", world().with_down(1).held("SafeToService"), "", Step::Hold, false),
            ("held without one", world().with_down(1).held("NotProven"), "", Step::Hold, true),
        ] {
            let record = world.plan(flags).unwrap();
            assert_eq!((record.step, record.unverified), (first, is_unverified), "{name}: {case}");
        }
    }
}

#[test]
fn the_first_write_has_the_annotations_of_the_single_commands() {
    for name in [CLAIMS, POOL] {
        let written = |world: World, flags: &str| {
            let plan = begin::first_write(&world.site(), &world.plan(flags).unwrap(), at(0)).unwrap();
            let mut annotations = world.apply(&plan).annotations;
            annotations.as_object_mut().unwrap().remove(key::REPLACE_DISK).unwrap();
            annotations
        };
        assert_eq!(written(World::new(name), ""), json!({key::VERIFY_REDUNDANCY: "kubectl-1767322800000"}));
        let unverified = json!({key::OUT_OF_SERVICE: name, key::ACKNOWLEDGE_UNVERIFIED: id(2)});
        assert_eq!(written(World::new(name).with_down(1), ""), unverified);
        let replace = json!({key::REPLACE_IDENTITY: format!("{name}/{}", id(2))});
        assert_eq!(written(World::new(name).with_other_identity(), "--swapped"), replace);
    }
}

#[test]
fn nothing_begins_beside_another_member_that_is_down_or_on_a_site_that_needs_every_member() {
    for name in [CLAIMS, POOL] {
        let refusal = World::new(name).with_down(2).plan("--unverified").unwrap_err();
        assert!(refusal.code == code::ACT && refusal.what.contains("3 has the failed disk"), "{refusal:?}");

        let world = World::new(name);
        let mut site = world.site();
        site.cluster.spec.replication = from_value(json!({"factor": 2})).unwrap();
        let refusal = begin::first_write(&site, &world.plan("").unwrap(), at(0)).unwrap_err();
        assert!(refusal.what.starts_with("refused by V9"), "{refusal:?}");
    }
}

#[test]
fn where_a_write_has_one_copy_no_old_disk_is_called_unnecessary() {
    let plan = |world: World, flags: &str| {
        let mut site = world.site();
        site.cluster.spec.replication = from_value(json!({"consistencyMode": "dangerous"})).unwrap();
        begin::plan(&site, &world.member(), Machine::Ready, &arguments(&format!("{POOL} {flags}")), at(0))
    };
    assert!(plan(World::new(POOL), "--yes").unwrap_err().what.contains("consistencyMode to consistent"));
    for record in [plan(World::new(POOL), "--unverified"), plan(World::new(POOL).with_down(1), "")] {
        let result = text::result(&World::new(POOL).verified(30).site(), &record.unwrap(), Machine::Ready);
        assert!(
            result.contains("Keep the old disks until you have checked") && !result.contains("Wipe"),
            "{result}"
        );
    }
}

#[test]
fn an_old_volume_that_may_have_the_only_copy_is_no_success_without_its_replacement_record() {
    use crate::backend::claims::kept::{self, Inventory};

    let volume = |member: &str, one_copy| {
        let kept = kept::Record {
            site: World::new(CLAIMS).site().name(),
            member: member.to_owned(),
            claim: "data-n2-0".to_owned(),
            claim_uid: "c-1".to_owned(),
            replaced_at: at(1),
            one_copy,
            successor: None,
        };
        let mut volume = kept.patch();
        volume["spec"]["claimRef"] = json!({"uid": "c-1"});
        volume["status"] = json!({"phase": "Released"});
        Ok(Inventory { volumes: vec![from_value(volume).unwrap()], ..Inventory::EMPTY })
    };
    let succeeds = |name, volumes| {
        let mut site = World::new(name).verified(30).site();
        site.volumes = volumes;
        crate::replace_disk::next::has_succeeded(&site, &World::new(name).plan("").unwrap())
    };
    assert!(succeeds(CLAIMS, volume(CLAIMS, false)));
    assert!(succeeds(CLAIMS, volume("n1", true)));
    assert!(!succeeds(CLAIMS, volume(CLAIMS, true)));
    assert!(!succeeds(CLAIMS, Err("forbidden".to_owned())));
    assert!(succeeds(POOL, Err("forbidden".to_owned())));
}

#[test]
fn a_hold_from_git_is_not_taken_over() {
    let world = World::new(CLAIMS).held("SafeToService");
    let mut site = world.site();
    let field = format!("f:{}", key::OUT_OF_SERVICE);
    let entry = json!({"manager": "kustomize-controller", "operation": "Apply", "fieldsV1": {"f:metadata": {"f:annotations": {field: {}}}}});
    site.cluster.metadata.managed_fields = from_value(json!([entry])).unwrap();
    let refusal = begin::plan(&site, &world.member(), Machine::Ready, &arguments(CLAIMS), at(0)).unwrap_err();
    assert!(refusal.what.contains("kustomize-controller"), "{refusal:?}");
}

#[test]
fn the_same_command_after_the_end_begins_no_second_replacement() {
    let resumes = |world: &World, words: &str, is_broken, minute| {
        begin::resumed(&world.site(), &arguments(words), is_broken, at(minute))
            .map(|it| it.is_some())
            .map_err(|it| it.code)
    };
    let done = World::new(CLAIMS).replacing("", Step::Done);
    assert_eq!(resumes(&done, "n2 --yes", false, 60), Ok(true));
    for (words, is_broken, minute) in [
        ("n2 --again", false, 60),
        ("n2 --new data", false, 60),
        ("n2 --unverified", false, 60),
        ("n2", true, 60),
        ("n2", false, 2000),
        ("n1", false, 60),
    ] {
        assert_eq!(resumes(&done, words, is_broken, minute), Ok(false), "{words}");
    }
    let refilling = World::new(CLAIMS).replacing("", Step::Refill);
    assert_eq!(resumes(&refilling, "n1", false, 60), Err(code::ACT));
    // Its last proof completed while nobody was watching.
    let verified = refilling.verified(30);
    assert_eq!(
        (resumes(&verified, "n1", false, 60), resumes(&verified, "n2", false, 60)),
        (Ok(false), Ok(true))
    );
    assert_eq!(resumes(&verified, "n2 --yes", false, 9000), Err(code::ACT), "the next disk may be meant");
    assert_eq!(resumes(&verified, "n2 --again", false, 9000), Ok(false));
    assert_eq!(in_progress(&verified.site().cluster), Ok(None));
}

#[test]
fn a_record_counts_only_on_its_own_site_and_only_if_it_is_understood() {
    let world = World::new(CLAIMS).replacing("", Step::NewDisks);
    let mut restored = world.site().cluster;
    restored.metadata.uid = Some("another".to_owned());
    assert_eq!(Record::of(&restored).unwrap(), None);
    let mut later = json!(world.record());
    later["scrub"] = json!(true);
    for text in [later.to_string(), "yes".to_owned()] {
        let cluster = cluster(&json!({key::REPLACE_DISK: text}), &json!({}));
        assert!(Record::of(&cluster).unwrap_err().what.contains("replace-disk-`"));
        assert!(report(&cluster, &[]).disk_replacement_error.is_some());
    }
}

/// A replacement can be in progress while the plugin is upgraded.
#[test]
fn the_stored_form_of_a_record_is_read() {
    let text = r#"{"siteUid":"uid","member":"n2","identity":"0202020202020202020202020202020202020202020202020202020202020202","node":"kn-2",
        "new":"all","toNode":null,"image":"busybox:1.37","onSystemDisk":[],"unverified":false,"oneCopy":false,"pause":false,"swapped":false,"wasHeld":false,
        "startedAt":"2026-01-02T03:00:00Z","first":"Verify","step":"NewDisks","stepSince":"2026-01-02T03:06:00Z","verifiedBefore":null,
        "proofSeconds":null,"holdStartedAt":"2026-01-02T03:05:00Z","oldVolumes":{"data-n2-0":"old"}}"#;
    assert_eq!(
        serde_json::from_str::<Record>(text).unwrap(),
        World::new(CLAIMS).replacing("--image busybox:1.37", Step::NewDisks).record()
    );
}

#[test]
fn the_plan_can_be_changed_only_until_a_disk_is() {
    for (name, step, is_allowed) in [
        (CLAIMS, Step::Hold, true),
        (CLAIMS, Step::SetAside, false),
        (POOL, Step::NewDisks, true),
        (POOL, Step::Release, false),
    ] {
        let world = World::new(name).replacing("", step);
        let amended =
            begin::amended(&world.site(), &world.record(), &arguments(&format!("{name} --new data")), at(9));
        assert_eq!(amended.is_ok_and(|record| !record.changes_identity()), is_allowed, "{name} {step:?}");
    }
    let world = World::new(CLAIMS).replacing("--new data --image mine", Step::NewDisks);
    assert_eq!(
        begin::amended(&world.site(), &world.record(), &arguments(CLAIMS), at(9)).unwrap(),
        world.record()
    );
}

#[test]
fn a_cancellation_undoes_only_what_its_own_hold_covers() {
    let undoes = |world: &World| {
        let (record, _) = begin::cancellation(&world.site(), CLAIMS, at(9)).unwrap();
        (!record.was_held, !record.old_volumes.is_empty())
    };
    let world = |step| World::new(CLAIMS).replacing("", step);
    assert_eq!(undoes(&world(Step::Verify)), (false, false));
    assert_eq!(undoes(&world(Step::Hold).held("Terminating")), (true, false));
    assert_eq!(undoes(&world(Step::NewDisks).held("QuorumLost")), (true, true));
    assert_eq!(undoes(&world(Step::NewDisks).held("TerminationUnconfirmed")), (false, false));
    assert_eq!(undoes(&world(Step::Release).held("NotProven")), (false, false));
    // The administrator finished with the single commands, and held the member again later.
    let mut later = world(Step::NewDisks).held("SafeToService");
    later.status["nodeLocalService"]["startedAt"] = json!(at(900));
    assert_eq!(undoes(&later), (false, false));
    assert_eq!(undoes(&world(Step::NewDisks).held("SafeToService").with_identity(9)), (false, false));
}

#[test]
fn status_advises_no_single_step_while_the_command_is_unfinished() {
    let site = World::new(CLAIMS).replacing("", Step::SetAside).held("SafeToService").site();
    let report = report(&site.cluster, &site.nodes);
    let next = report.conditions[0].next.as_ref().unwrap();
    assert!(
        next.contains("`kubectl holdfast replace-disk -n objects site-a n2`") && !next.contains("release"),
        "{next}"
    );
    assert_eq!(
        report.disk_replacement.unwrap().message,
        "step 3 of 7: Delete its claims, and keep their volumes"
    );
}

#[test]
fn the_estimate_follows_the_last_proof_and_the_quiet_period() {
    let minutes =
        |world: &World, record: &Record, now| estimate::seconds_left(&world.site(), record, at(now)) / 60;
    let new = World::new(CLAIMS);
    assert_eq!(minutes(&new, &new.plan("").unwrap(), 0), 29);
    let mut slow = World::new(CLAIMS).verified(0);
    slow.status["redundancy"]["verification"]["startedAt"] = json!(at(-120));
    let record = slow.plan("").unwrap();
    assert_eq!(minutes(&slow, &record, 0), 242);
    slow.status["redundancy"]["verification"] =
        json!({"phase": "Settling", "startedAt": at(0), "evidence": {"quietSince": at(300)}});
    assert_eq!(minutes(&slow, &record.at(Step::Refill, at(0)), 305), 6);
}

#[test]
fn new_volumes_wait_for_the_node_of_their_member_and_otherwise_avoid_those_of_the_others() {
    use crate::backend::claims::fresh::nodes;
    use crate::backend::claims::helper::Nodes;
    let world = World::new(CLAIMS).replacing("", Step::NewDisks);
    let (site, record) = (world.site(), world.record());
    for machine in [Machine::Ready, Machine::Down] {
        assert_eq!(nodes(&site, &record.swap(), machine), Nodes::Only("kn-2"));
    }
    for machine in [Machine::DeclaredOff, Machine::Deleted] {
        assert_eq!(nodes(&site, &record.swap(), machine), Nodes::Except(vec!["kn-1", "kn-3"]));
    }
    for is_rebuild in [false, true] {
        let record = Record { is_rebuild, ..record.clone() };
        let moved = begin::amended(&site, &record, &arguments("n2 --to-node kn-4"), at(1)).unwrap();
        assert_eq!(nodes(&site, &moved.swap(), Machine::Ready), Nodes::Only("kn-4"));
    }
}
