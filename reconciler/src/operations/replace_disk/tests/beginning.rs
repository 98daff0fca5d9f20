//! Beginning, resuming and cancelling.

use super::*;
use crate::operations::replace_disk::backend::claims::kept::valid_proof;
use crate::operations::replace_disk::case::Fault;
use crate::site_requests::notice::{self, Notice};

#[test]
fn each_case_has_its_first_step() {
    for name in [CLAIMS, POOL] {
        let world = || World::new(name);
        let when_deleted = if name == POOL { Step::NewDisks } else { Step::Hold };
        for (case, world, flags, first, is_unverified) in [
            ("works", world(), "", Step::Verify, false),
            ("works, but the user knows better", world(), "--unverified", Step::Hold, true),
            ("down", world().with_down(1), "", Step::Hold, true),
            ("fails", world().with_failing(&[name]), "", Step::Hold, true),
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
            let plan = begin::first_write(&world.site(), &world.plan(flags).unwrap(), false, at(0)).unwrap();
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
        assert!(
            refusal.kind == crate::site_requests::ErrorKind::Refused
                && refusal.what.contains("3 has the failed disk"),
            "{refusal:?}"
        );

        let world = World::new(name);
        let mut site = world.site();
        site.cluster.spec.replication = from_value(json!({"factor": 2})).unwrap();
        let refusal = begin::first_write(&site, &world.plan("").unwrap(), false, at(0)).unwrap_err();
        assert!(refusal.what.starts_with("refused by V9"), "{refusal:?}");
    }
}

#[test]
fn an_old_volume_that_may_have_the_only_copy_is_no_success_without_its_replacement_record() {
    use crate::site_requests::Inventory;

    let volume = |member: &str, one_copy: bool| {
        let record = json!({"site": "objects/site-a", "member": member, "claim": "data-n2-0", "claimUid": "c-1", "replacedAt": at(1), "oneCopy": one_copy});
        let mut volume =
            holdfast_crds::operations::replace_disk::KeptRecord::patch(&from_value(record).unwrap());
        volume["spec"]["claimRef"] = json!({"uid": "c-1"});
        volume["status"] = json!({"phase": "Released"});
        Ok(Inventory { volumes: vec![from_value(volume).unwrap()], ..Inventory::EMPTY })
    };
    let succeeds = |name, volumes| {
        let mut site = World::new(name).verified(30).site();
        site.volumes = volumes;
        crate::operations::replace_disk::next::has_succeeded(&site, &World::new(name).plan("").unwrap())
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
    let refusal =
        begin::plan(&site, &world.request("").0, Machine::Ready, Consent::default(), at(0)).unwrap_err();
    assert!(refusal.what.contains("kustomize-controller"), "{refusal:?}");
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
        let amended = world.record().amended(&world.request("new=data").0);
        assert_eq!(amended.is_ok_and(|record| !record.changes_identity()), is_allowed, "{name} {step:?}");
    }
}

#[test]
fn a_cancellation_undoes_only_what_its_own_hold_covers() {
    let undoes = |world: &World| {
        let (record, _) = begin::cancellation(&world.site(), &world.record(), at(9));
        (!record.was_held, !record.old_volumes.is_empty())
    };
    let world = |step| World::new(CLAIMS).replacing("", step);
    assert_eq!(undoes(&world(Step::Verify)), (false, false));
    assert_eq!(undoes(&world(Step::Hold).held("Terminating")), (true, false));
    assert_eq!(undoes(&world(Step::NewDisks).held("QuorumLost")), (true, true));
    assert_eq!(undoes(&world(Step::NewDisks).held("TerminationUnconfirmed")), (false, false));
    let halted = world(Step::Hold)
        .held("SafeToService")
        .with_record(|it| it.unwrap().with(|it| it.halted = Some(String::new())));
    assert_eq!(undoes(&halted), (false, false), "that hold is another client's");
    assert_eq!(undoes(&world(Step::Release).held("NotProven")), (false, false));
    // The administrator finished with the single commands, and held the member again later.
    let mut later = world(Step::NewDisks).held("SafeToService");
    later.status["nodeLocalService"]["startedAt"] = json!(at(900));
    assert_eq!(undoes(&later), (false, false));
    assert_eq!(undoes(&world(Step::NewDisks).held("SafeToService").with_identity(9)), (false, false));
}

#[test]
fn new_volumes_wait_for_the_node_of_their_member_and_otherwise_avoid_those_of_the_others() {
    use crate::operations::replace_disk::backend::claims::fresh::nodes;
    use crate::operations::replace_disk::backend::claims::helper::Nodes;
    let world = World::new(CLAIMS).replacing("", Step::NewDisks);
    let (site, record) = (world.site(), world.record());
    for machine in [Machine::Ready, Machine::Down] {
        assert_eq!(nodes(&site, &record.swap(), machine), Nodes::Only("kn-2"));
    }
    for machine in [Machine::DeclaredOff, Machine::Deleted] {
        assert_eq!(nodes(&site, &record.swap(), machine), Nodes::Except(vec!["kn-1", "kn-3"]));
    }
    for is_rebuild in [false, true] {
        let record = record.with(|it| it.is_rebuild = is_rebuild);
        let moved = record.amended(&world.request("to-node=kn-4").0).unwrap();
        assert_eq!(nodes(&site, &moved.swap(), Machine::Ready), Nodes::Only("kn-4"));
    }
}

#[test]
fn a_member_that_may_have_the_only_copy_is_not_stopped_without_the_confirmation() {
    let plan = |world: World, words: &str| {
        let (mut site, (request, consent)) = (world.site(), world.request(words));
        site.cluster.spec.replication = from_value(json!({"consistencyMode": "dangerous"})).unwrap();
        begin::plan(&site, &request, Machine::Ready, consent, at(0))
    };
    assert!(plan(World::new(POOL), "").unwrap_err().what.contains("consistencyMode to consistent"));
    assert!(plan(World::new(POOL), "--unverified").unwrap().one_copy);
    assert!(plan(World::new(POOL).with_down(1), "").unwrap().one_copy);
}

#[test]
fn a_second_failing_member_keeps_the_first_in_service() {
    for (name, other) in [(CLAIMS, "n3"), (POOL, "fast/kn-3")] {
        let refusal = World::new(name).with_failing(&[name, other]).plan("--unverified").unwrap_err();
        assert!(refusal.what.contains(&format!("another member, {other}, is down")), "{refusal}");
    }
}

#[test]
fn a_failure_that_an_older_operator_reports_is_attributed_to_no_member() {
    let world = World::new(POOL).with_condition("NodeLocalPoolsReady", "False", "MemberFails");
    let refusal = world.plan("").unwrap_err();
    assert!(refusal.what.contains("older than this plugin"), "{refusal}");
    // After a rollback, the details may be left while the member has recovered.
    for (status, reason) in [("True", "Converged"), ("False", "WaitingForMembers")] {
        let recovered =
            World::new(POOL).with_failing(&[POOL]).with_condition("NodeLocalPoolsReady", status, reason);
        assert_eq!(Fault::of(&recovered.site(), &recovered.member(), Machine::Ready), None, "{reason}");
    }
}

#[test]
fn the_proof_of_an_older_operator_counts() {
    for (reason, counts) in [(notice::Reason::OlderOperator, true), (notice::Reason::NodeDown, false)] {
        let mut site = World::new(POOL).verified(1).site();
        site.notices.push(Notice::new(reason, ""));
        assert_eq!(valid_proof(&site).is_some(), counts, "{reason:?}");
    }
}
