//! What an invocation of `replace-disk` requests, and what it shows.
#![allow(clippy::unwrap_used, clippy::panic)]

#[path = "../../../../reconciler/src/operations/replace_disk/tests/world.rs"]
mod world;

use clap::Parser as _;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_reconciler::operations::replace_disk::begin;
use holdfast_reconciler::operations::replace_disk::next::Consent;
use holdfast_reconciler::site_requests;
use serde_json::{from_value, json};

use self::world::{CLAIMS, POOL, World, at};
use super::{Arguments, estimate, in_progress, intent, text, verdict};
use crate::cli::{Cli, Command};
use crate::fixtures;
use crate::report::report;
use crate::verdict::Verdict;
use holdfast_reconciler::site_requests::machines::Machine;
use holdfast_terminal::code;

fn arguments(words: &str) -> Arguments {
    let line = format!("kubectl-holdfast replace-disk {words}");
    let Command::ReplaceDisk(arguments) = Cli::parse_from(line.split_whitespace()).command else {
        panic!("{line}")
    };
    arguments
}

fn resumes(world: &World, words: &str, is_broken: bool, minute: i64) -> Result<bool, u8> {
    intent::resumed(&world.site(), &arguments(words), is_broken, at(minute))
        .map(|it| it.is_some())
        .map_err(|it| it.code)
}

fn changed(world: World, change: fn(&mut Record)) -> World {
    world.with_record(|record| record.unwrap().with(change))
}

#[test]
fn the_same_command_after_the_end_begins_no_second_replacement() {
    let unseen = World::new(CLAIMS).replacing("", Step::Done);
    let done = changed(unseen.clone(), |it| it.is_reported = true);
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
    assert_eq!(resumes(&World::new(CLAIMS).replacing("", Step::Refill), "n1", false, 60), Err(code::ACT));
    assert_eq!(resumes(&unseen, "n2 --yes", false, 9000), Err(code::ACT), "the next disk may be meant");
    assert_eq!(resumes(&unseen, "n2 --again", false, 9000), Ok(false));
    assert_eq!(in_progress(&unseen.site().cluster), Ok(None));
}

#[test]
fn the_result_for_some_disks_does_not_answer_a_command_for_all() {
    let data = World::new(CLAIMS).replacing("new=data", Step::Done);
    assert_eq!(
        (resumes(&data, "n2 --yes", false, 60), resumes(&data, "n2 --new data", false, 60)),
        (Ok(false), Ok(true))
    );
    let turn = changed(World::new(CLAIMS).replacing("", Step::Done), |it| it.is_rebuild = true);
    assert_eq!(resumes(&turn, "n2 --yes", false, 60), Ok(false));
    assert_eq!(resumes(&World::new(CLAIMS).replacing("new=data", Step::NewDisks), "n2", false, 60), Ok(true));
}

#[test]
fn a_new_replacement_is_one_request_with_the_confirmations_that_are_known() {
    let written = |world: World, words: &str| {
        let (site, arguments) = (world.site(), arguments(words));
        let request = intent::request_of(&site, &world.member(), &arguments, "t").unwrap();
        let changes = intent::begin(&site, &request, Machine::Ready, &arguments, at(0)).unwrap().changes;
        world.apply(&intent::write(&site, &changes).unwrap().unwrap()).annotations
    };
    let (request, confirmed) = (format!("n2/{} token=t", fixtures::id(2)), format!("{}/t", fixtures::id(2)));
    assert_eq!(
        written(World::new(CLAIMS), "n2 --new data"),
        json!({key::REPLACE_DISK_REQUEST: format!("{request} new=data")})
    );
    let mut dead = World::new(CLAIMS).with_down(1);
    dead.annotations[key::REPLACE_DISK_IMAGE] = json!("of-the-last-time");
    assert_eq!(
        written(dead, "n2"),
        json!({key::REPLACE_DISK_REQUEST: request, key::REPLACE_DISK_UNVERIFIED: confirmed})
    );
}

#[test]
fn a_request_that_git_applies_is_followed_and_cancelled_but_never_overwritten() {
    let world = World::new(CLAIMS).replacing("", Step::Hold);
    let (mut site, field) = (world.site(), format!("f:{}", key::REPLACE_DISK_REQUEST));
    let entry = json!({"manager": "kustomize-controller", "operation": "Apply", "fieldsV1": {"f:metadata": {"f:annotations": {field: {}}}}});
    site.cluster.metadata.managed_fields = from_value(json!([entry])).unwrap();
    assert_eq!(intent::resume(&site, &world.record(), &arguments("n2"), "t").unwrap().changes, []);
    let refusal = intent::resume(&site, &world.record(), &arguments("n2 --new data"), "t").unwrap_err();
    assert!(refusal.what.contains("merge these lines") && refusal.what.contains("new=data"), "{refusal:?}");
    let keys = |site| {
        intent::cancel(site, CLAIMS, at(9)).unwrap().changes.iter().map(|(key, _)| *key).collect::<Vec<_>>()
    };
    assert_eq!(keys(&site), [key::REPLACE_DISK]);
    assert_eq!(keys(&world.site()), [key::REPLACE_DISK_REQUEST, key::REPLACE_DISK]);
}

#[test]
fn repeating_the_command_hands_a_paused_replacement_to_the_operator() {
    let mut earlier =
        changed(World::new(CLAIMS).replacing("new=data", Step::NewDisks), |it| it.request = None);
    earlier.annotations.as_object_mut().unwrap().remove(key::REPLACE_DISK_REQUEST);
    let halted = changed(World::new(CLAIMS).replacing("new=data", Step::NewDisks), |it| {
        it.halted = Some(String::new());
    });
    for world in [earlier, halted] {
        let (site, before) = (world.site(), world.record());
        let changes = intent::resume(&site, &before, &arguments("n2"), "t").unwrap().changes;
        let after = world.apply(&intent::write(&site, &changes).unwrap().unwrap());
        let (record, cluster) = (after.record(), after.site().cluster);
        assert!(
            !record.is_paused() && !record.is_withdrawn(&cluster) && cluster.new_disk_request().is_none()
        );
        assert_eq!(
            (record.step, record.new, record.old_volumes),
            (before.step, before.new, before.old_volumes)
        );
    }
}

#[test]
fn waiting_for_a_new_request_does_not_end_with_the_result_of_the_last_replacement() {
    let mut world =
        World::new(CLAIMS).replacing("", Step::Done).with_condition("DiskReplaced", "True", "Completed");
    assert!(matches!(verdict(&world.site()), Verdict::Reached(_)));
    for options in ["token=2", "new=data"] {
        world.annotations[key::REPLACE_DISK_REQUEST] = json!(world.request(options).0.to_string());
        assert!(matches!(verdict(&world.site()), Verdict::Waiting(_)), "{options}");
    }
    assert!(matches!(verdict(&World::new(CLAIMS).site()), Verdict::Nothing(_)));
}

#[test]
fn where_a_write_has_one_copy_no_old_disk_is_called_unnecessary() {
    let record = World::new(POOL).plan("").unwrap().with(|it| it.one_copy = true);
    let result = text::result(&World::new(POOL).verified(30).site(), &record, Machine::Ready);
    assert!(
        result.contains("Keep the old disks until you have checked") && !result.contains("Wipe"),
        "{result}"
    );
}

#[test]
fn a_proof_of_content_is_offered_only_for_a_working_disk() {
    let offer = |world: &World| text::content(&world.site(), &world.plan("").unwrap(), false, at(0));
    assert!(offer(&World::new(CLAIMS)).contains("add --content"));
    assert_eq!(offer(&World::new(CLAIMS).with_down(1)), "");
}

#[test]
fn status_advises_no_single_step_while_a_replacement_is_open() {
    let site = World::new(CLAIMS).replacing("", Step::SetAside).held("SafeToService").site();
    let shown = report(&site.cluster, &site.nodes);
    let next = shown.conditions[0].next.as_ref().unwrap();
    assert!(
        next.contains("`kubectl holdfast replace-disk -n objects site-a n2`") && !next.contains("release"),
        "{next}"
    );
    assert_eq!(
        shown.disk_replacement.unwrap().message,
        "step 3 of 7: Delete its claims, and keep their volumes"
    );
    assert!(
        report(&fixtures::cluster(&json!({key::REPLACE_DISK: "yes"}), &json!({})), &[])
            .disk_replacement_error
            .is_some()
    );
}

#[test]
fn the_estimate_follows_the_last_proof_and_the_quiet_period() {
    let minutes =
        |world: &World, record: &Record, now| estimate::seconds_left(&world.site(), record, at(now)) / 60;
    let mut new = World::new(CLAIMS);
    assert_eq!(minutes(&new, &new.plan("").unwrap(), 0), 29);
    let mut slow = World::new(CLAIMS).verified(0);
    slow.status["redundancy"]["verification"]["startedAt"] = json!(at(-120));
    let record = slow.plan("").unwrap();
    assert_eq!(minutes(&slow, &record, 0), 242);
    slow.status["redundancy"]["verification"] =
        json!({"phase": "Settling", "startedAt": at(0), "evidence": {"quietSince": at(300)}});
    assert_eq!(minutes(&slow, &record.at(Step::Refill, at(0)), 305), 6);
    // The volume is a directory on a larger disk.
    new.members[0]["spec"]["capacity"] = json!("5G");
    new.members[0]["status"]["dataPartition"] = json!({"total": "400G", "available": "198G"});
    assert!(
        estimate::text(&new.site(), &record, at(0)).ends_with("up to 5.0 GB"),
        "{}",
        estimate::text(&new.site(), &record, at(0))
    );
}

#[test]
fn wait_reports_the_end_of_a_replacement_whose_request_is_gone() {
    let end = |step, has_left: bool| {
        let with_successor = |it: Option<Record>| {
            it.unwrap().with(|it| it.successor = holdfast_crds::ids::MemberName::on_claims("n2-cycle"))
        };
        let open = World::new(CLAIMS).replacing("", step).with_record(with_successor).site();
        let mut followed = super::followed::Followed::default();
        followed.outcome(&open.cluster, verdict(&open));
        let mut world = World::new(CLAIMS);
        let removed = has_left.then(|| json!({"member": CLAIMS, "excluded": true, "stoppedAt": at(9)}));
        world.status["memberRemoval"] = json!({"acceptsRequests": true, "removed": Vec::from_iter(removed)});
        followed.outcome(&world.site().cluster, verdict(&world.site()))
    };
    assert_eq!(end(Step::Retire, true), Verdict::Reached("n2-cycle has taken the place of n2".to_owned()));
    assert_eq!(end(Step::Cancel, false), Verdict::Nothing("the replacement of n2 was cancelled".to_owned()));
    assert!(matches!(end(Step::Move, false), Verdict::Nothing(_)), "its record was removed");
}

#[test]
fn wait_has_an_estimate_while_a_replacement_goes_forward() {
    for (step, has_estimate) in [(Step::Verify, true), (Step::Cancel, false), (Step::Done, false)] {
        let site = World::new(CLAIMS).replacing("", step).site();
        for goal in [crate::cli::Goal::ReplaceDisk, crate::cli::Goal::Rebuild] {
            let line = crate::estimate::line(&site, goal, at(0)).unwrap_or_default();
            assert_eq!(line == "Time left for n2: about 30m\n", has_estimate, "{step:?}: {line}");
        }
    }
}

#[test]
fn the_estimate_follows_the_evidence_and_the_current_number_of_blocks() {
    use holdfast_crds::resources::spec::CatchUp::{Evidence, Timers};
    let minutes = |catch_up, queue: i64, blocks: i64| {
        // The last proof ran while the site was empty and idle.
        let mut world = World::new(CLAIMS).verified(0);
        let (id, redundancy) = ("1".repeat(64), &mut world.status["redundancy"]);
        redundancy["verification"]["startedAt"] = json!(at(-2));
        redundancy["nodes"] = json!([{"nodeId": id, "observed": true, "resyncQueueLength": queue}]);
        redundancy["databases"] = json!([{"nodeId": id, "latest": {"blocks": blocks}}]);
        let (record, mut site) = (world.plan("").unwrap(), world.site());
        site.cluster.spec.catch_up = Some(catch_up);
        let whole = estimate::seconds_left(&site, &record, at(0)) / 60;
        site.cluster.status.as_mut().unwrap().redundancy.as_mut().unwrap().verification =
            serde_json::from_value(json!({"phase": "SyncingMetadata", "startedAt": at(0)})).unwrap();
        (whole, crate::estimate::line(&site, crate::cli::Goal::Redundancy, at(0)).unwrap())
    };
    for (catch_up, queue, whole, proof) in
        [(Timers, 0, 29, "14m"), (Evidence, 9, 29, "14m"), (Evidence, 0, 18, "3m")]
    {
        let (minutes, line) = minutes(catch_up, queue, 0);
        assert_eq!(minutes, whole);
        assert!(line.starts_with(&format!("Time left: about {proof}")), "{line}");
        assert_eq!(line.contains("or less if clients have stopped writing"), queue > 0, "{line}");
    }
    assert!(minutes(Evidence, 0, 5_000_000).0 > 120);
}
