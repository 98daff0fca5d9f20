//! Replacements that add a successor first.

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::replace_disk::Record;
use holdfast_crds::operations::replace_disk::successor::{self, Origin};

use super::*;
use crate::operations::replace_disk::backend::Disks;
use crate::operations::replace_disk::check::CONTAINER;
use crate::operations::replace_disk::next::{Next, StepInputs, next};
use crate::operations::replace_disk::standing::{Standing, standing};
use crate::site_requests::SiteView;

const MEMBER: &str = "site-a-storage-1";
const SUCCESSOR: &str = "site-a-storage-1-cycle";

fn name(name: &str) -> MemberName {
    MemberName::on_claims(name).unwrap()
}

/// A default group of three.
fn group() -> World {
    let mut world = World { name: MEMBER, ..World::new(CLAIMS) };
    for (index, node) in world.members.iter_mut().enumerate() {
        let slot = format!("site-a-storage-{index}");
        node["metadata"]["name"] = json!(slot);
        node["metadata"]["labels"] = json!({"garage.rajsingh.info/auto-node-slot": slot});
        node["metadata"]["ownerReferences"] = json!([{"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "name": "site-a", "uid": "uid", "controller": true}]);
    }
    world
}

/// The same with a successor that runs, and has the fourth identity.
fn shared() -> World {
    let mut world = group();
    let mut node = world.members[1].clone();
    node["metadata"]["name"] = json!(SUCCESSOR);
    node["status"] = json!({"nodeId": id(4), "connected": true, "inLayout": false});
    world.members.push(node);
    world.status["groupMembers"] =
        json!([MEMBER, SUCCESSOR].map(|it| json!({"slot": MEMBER, "garageNode": it})));
    world
}

fn site(world: &World, replication: &Value) -> SiteView {
    let mut site = world.site();
    site.cluster.spec.storage = from_value(json!({"replicas": 3})).unwrap();
    site.cluster.spec.replication = from_value(replication.clone()).unwrap();
    for pod in &mut site.machines.pods {
        let label = pod.metadata.labels.as_mut().unwrap().get_mut(holdfast_crds::names::label::NODE).unwrap();
        *label = format!("site-a-storage-{}", label[1..].parse::<u8>().unwrap() - 1);
    }
    site
}

fn plan(world: &World, replication: &Value, words: &str) -> Result<Record, Error> {
    let (request, consent) = world.request(words);
    begin::plan(&site(world, replication), &request, world.machine, consent, at(0))
}

fn one() -> Value {
    json!({"factor": 1})
}

/// The site of `world` with a replacement at this step, which its request in Git still asks for.
fn at_step(mut world: World, step: Step) -> World {
    world.annotations[key::REPLACE_DISK_REQUEST] = json!(world.request("").0.to_string());
    world.with_record(|_| plan(&group(), &one(), "").unwrap().at(step, at(1)))
}

fn decide(world: &World, change: impl FnOnce(&mut StepInputs)) -> Next {
    let site = site(world, &one());
    let (record, disks) = (world.record(), Disks::default());
    let mut facts = StepInputs {
        site,
        record,
        node: None,
        machine: Machine::Ready,
        disks,
        pod: None,
        trial: None,
        now: at(2),
    };
    change(&mut facts);
    next(&facts, Consent::default()).unwrap()
}

fn step_after(world: World) -> Step {
    match decide(&world, |_| ()) {
        Next::Write(plan) => world.apply(&plan).record().step,
        _ => world.record().step,
    }
}

#[test]
fn a_member_gets_a_successor_if_the_site_cannot_spare_it_or_on_request() {
    for (factor, words, gets_one) in [(1, "", true), (2, "", true), (3, "", false), (3, "add-first", true)] {
        let record = plan(&group(), &json!({"factor": factor}), words).unwrap();
        assert_eq!(record.successor, gets_one.then(|| name(SUCCESSOR)), "{factor} {words}");
        assert_eq!(record.step, if gets_one { Step::NewDisks } else { Step::Verify });
    }
}

#[test]
fn the_blocks_of_a_successor_are_read_on_request_until_the_member_is_being_stopped() {
    let record = plan(&group(), &one(), "content").unwrap();
    let first = begin::first_write(&site(&group(), &one()), &record, true, at(0)).unwrap();
    let begun = group().apply(&first);
    assert!(
        begun.record().content && begun.site().cluster.content_token().is_none(),
        "the removal requests the proof"
    );
    for (step, is_accepted) in [(Step::NewDisks, true), (Step::Move, true), (Step::Retire, false)] {
        let amended = at_step(shared(), step).record().amended(&group().request("content").0);
        assert_eq!(amended.is_ok(), is_accepted, "{step:?}");
    }
}

#[test]
fn what_gets_no_successor_is_refused_with_the_next_step() {
    let mut written = group();
    written.members[1]["metadata"]["ownerReferences"] = json!([]);
    let mut public = group();
    public.members[1]["spec"]["network"] = json!({"rpcPublicAddr": "a.example:3901"});
    for (world, replication, words, expected) in [
        (group().with_down(1), one(), "--unverified", "restore an off-site copy"),
        (group().with_down(1), json!({"factor": 3}), "add-first", "without --add-first"),
        (group(), json!({"factor": 2, "consistencyMode": "degraded"}), "", "consistencyMode consistent"),
        (group(), one(), "new=data", "--new does not apply"),
        (group(), one(), "--unverified", "--unverified does not apply"),
        (written, one(), "", "Without the default group"),
        (public, one(), "", "has a public RPC address"),
    ] {
        let refusal = plan(&world, &replication, words).unwrap_err();
        assert!(refusal.what.contains(expected), "{refusal:?}");
    }
}

#[test]
fn a_successor_never_gets_a_name_that_was_used_or_is_too_long() {
    let (mut world, mut member, mut seen) = (group(), name(MEMBER), vec![MEMBER.to_owned()]);
    for _ in 0..12 {
        let removed = seen
            .iter()
            .filter(|it| **it != member.to_string())
            .map(|it| json!({"member": it, "stoppedAt": at(0), "excluded": true}));
        world.status["memberRemoval"] =
            json!({"acceptsRequests": true, "removed": removed.collect::<Vec<_>>()});
        world.status["groupMembers"] = json!([{"slot": MEMBER, "garageNode": member.to_string()}]);
        let next = successor::name(&world.site().cluster, &[], &member).unwrap();
        let text = next.to_string();
        assert!(text.len() <= 52 && text.starts_with(MEMBER) && text.ends_with("-cycle"), "{text}");
        assert!(!seen.contains(&text), "{text}");
        // The first two are cancelled.
        member = if seen.len() > 2 { next } else { member };
        seen.push(text);
    }
    assert_eq!(seen[1], SUCCESSOR);
}

#[test]
fn a_successor_starts_only_while_a_member_keeps_the_clients() {
    let starts = |label: &str| {
        let next = decide(&at_step(group(), Step::NewDisks), |facts| {
            facts.pod = from_value(json!({"metadata": {}, "spec": {"containers": [{"name": CONTAINER}]}, "status": {"containerStatuses": [
                {"name": CONTAINER, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": {"terminated": {"exitCode": 0}}}]}}))
            .unwrap();
            (facts.disks.pod, facts.disks.rearrange) = (facts.pod.clone(), Ok(None));
            facts.site.machines.pods[1]
                .metadata
                .labels
                .as_mut()
                .unwrap()
                .insert(label.to_owned(), "true".to_owned());
        });
        matches!(next, Next::Write(_))
    };
    assert_eq!([holdfast_crds::names::label::API_SERVING, "other"].map(starts), [true, false]);
}

#[test]
fn the_data_moves_only_to_a_successor_that_is_connected() {
    assert_eq!(step_after(at_step(group(), Step::Add)), Step::Add);
    assert_eq!(step_after(at_step(shared().with_down(3), Step::Add)), Step::Add);
    assert_eq!(step_after(at_step(shared(), Step::Add)), Step::Move);
}

#[test]
fn a_place_that_is_no_longer_shared_is_no_success_unless_the_member_was_removed() {
    let mut removed = at_step(group(), Step::Retire);
    assert_eq!(step_after(removed.clone()), Step::Cancelled);
    removed.status["memberRemoval"] = json!({"acceptsRequests": true, "removed": [{"member": MEMBER, "nodeId": id(2), "stoppedAt": at(1), "excluded": true}]});
    assert_eq!(step_after(removed), Step::Done);
}

#[test]
fn a_revert_removes_the_successor_instead_until_the_member_is_stopped() {
    for (step, leaves) in [(Step::Add, SUCCESSOR), (Step::Move, SUCCESSOR), (Step::Retire, MEMBER)] {
        let mut world = at_step(shared(), step);
        let before = world.site().cluster.leaving_member();
        assert_eq!(before, (step != Step::Add).then(|| name(MEMBER)));
        world.annotations.as_object_mut().unwrap().remove(key::REPLACE_DISK_REQUEST);
        if let Standing::Write(plan, _) = standing(&site(&world, &one()), at(2)) {
            world = world.apply(&plan);
        }
        assert_eq!(world.site().cluster.leaving_member(), Some(name(leaves)), "{step:?}");
        assert_ne!(step_after(world), Step::Cancelled, "both still run");
    }
}

#[test]
fn without_a_record_the_member_that_has_the_partitions_stays() {
    let recovered = |world: &World| match standing(&site(world, &one()), at(2)) {
        Standing::Write(plan, Some(record)) => {
            assert_eq!(record.origin, Some(Origin::Recovery));
            world.clone().apply(&plan).site().cluster.leaving_member()
        }
        _ => None,
    };
    let mut world = shared();
    assert_eq!(recovered(&world), Some(name(SUCCESSOR)));
    assert_eq!(recovered(&world.clone().with_down(1)), None);
    world.members[1]["status"]["tags"] = json!([successor::HANDING_OVER]);
    world.members[3]["status"]["inLayout"] = json!(true);
    assert_eq!(recovered(&world), Some(name(MEMBER)));
    assert_eq!(recovered(&world.with_down(3)), None);
}

#[test]
fn an_upgrade_does_not_begin_a_request_that_the_earlier_release_refused() {
    let mut world = group().with_condition("DiskReplaced", "False", "Refused");
    world.annotations[key::REPLACE_DISK_REQUEST] = json!(world.request("").0.to_string());
    assert!(matches!(standing(&site(&world, &one()), at(2)), Standing::Requested(_)));
    world.status["conditions"][0]["message"] = json!("refused by V9 (a hold needs a write quorum): ...");
    let Standing::Idle(Some(condition)) = standing(&site(&world, &one()), at(2)) else { panic!("it begins") };
    assert!(condition.message.contains("use another token"), "{condition:?}");
}

#[test]
fn a_missing_block_names_its_objects_and_the_confirmation() {
    let advice = |mut world: World, phase: &str, reason: &str| {
        world.status["redundancy"] =
            json!({"nodes": [{"nodeId": id(4), "observed": true, "blockErrors": 2}]});
        let removal = json!({"member": MEMBER, "garageNode": MEMBER, "phase": phase, "since": at(1)});
        world.status["memberRemoval"] = json!({"acceptsRequests": true, "current": removal});
        let world = at_step(world.with_condition("MemberRemoved", "False", reason), Step::Move);
        format!("{:?}", decide(&world, |facts| facts.site.damaged = vec!["a photo".to_owned()]))
    };
    for message in [advice(shared(), "Verifying", "Verifying"), advice(shared(), "Moving", "Stalled")] {
        for words in ["site-a-storage-1 keeps running", "2 blocks, needed by a photo", "block purge --yes"] {
            assert!(message.contains(words), "{message}");
        }
    }
    // These blocks may still arrive.
    for message in
        [advice(shared(), "Moving", "MovingData"), advice(shared().with_down(1), "Moving", "Stalled")]
    {
        assert!(!message.contains("purge"), "{message}");
    }
}
