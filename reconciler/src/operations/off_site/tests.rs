#![allow(clippy::unwrap_used)]

use holdfast_crds::names::annotation::cluster::ACCEPT_COPY;
use holdfast_crds::names::annotation::workload::COPY_PERMIT;
use holdfast_crds::operations::off_site::{COMMAND, OffSiteCopy, Task, Verdict};
use holdfast_crds::reports::conditions::{Condition, CopyReason, FullyReplicatedReason as Replicated};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;
use rstest::rstest;
use serde_json::{Value, from_value, json};

use super::{Found, escaped, job, jobs, name_of, permits, plan};
use crate::act::{Action, Kind};
use crate::site::Settings;

const THEN: &str = "2026-01-02T04:00:00Z";
const DAY: i64 = 86_400;

fn condition(kind: &str, reason: &str) -> Value {
    json!({"type": kind, "status": "True", "reason": reason, "message": "", "lastTransitionTime": THEN})
}

fn replicated(reason: &str) -> Value {
    json!({"status": {"conditions": [condition("FullyReplicated", reason)]}})
}

/// A site, and an API server that performs every action.
struct World {
    cluster: GarageCluster,
    found: Found,
    settings: Settings,
    now: Time,
    condition: Option<Condition<CopyReason>>,
}

impl World {
    fn new() -> Self {
        let cluster = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"name": "site-a", "namespace": "objects", "uid": "uid"},
            "spec": {"offSiteCopy": {"secretName": "destination"}}, "status": replicated("NotVerified")["status"]});
        Self {
            cluster: from_value(cluster).unwrap(),
            found: Found::default(),
            settings: Settings { own_image: Some("holdfast:1".to_owned()), ..Settings::default() },
            now: Time::new(THEN.parse().unwrap()),
            condition: None,
        }
    }

    /// With the Job of the first run, which has no Pod yet.
    fn begun() -> (Self, String) {
        let mut world = Self::new();
        world.step();
        world.make_keys_ready();
        let first = world.step_to_job();
        (world, first)
    }

    fn change(&mut self, patch: &Value) {
        let mut cluster = json!(self.cluster);
        json_patch::merge(&mut cluster, patch);
        self.cluster = from_value(cluster).unwrap();
    }

    fn make_keys_ready(&mut self) {
        for key in &mut self.found.keys {
            key["status"] = json!({"conditions": [condition("Ready", "Ready")]});
        }
    }

    fn create(&mut self, kind: Kind, mut value: Value) {
        value["metadata"]["uid"] = value["metadata"]["name"].clone();
        value["metadata"]["creationTimestamp"] = json!(self.now);
        match kind {
            Kind::CronJob => self.found.cron_job = Some(value),
            Kind::GarageKey => self.found.keys.push(value),
            _ => self.found.jobs.push(from_value(value).unwrap()),
        }
    }

    /// One reconcile. Returns what it has created and deleted.
    fn step(&mut self) -> Vec<String> {
        self.now = self.now.plus_seconds(1);
        let decision = plan(&self.cluster, Ok(&self.found), &self.settings, self.now);
        self.cluster.status.as_mut().unwrap().off_site_copy = decision.record.map(Box::new);
        self.condition = decision.condition;
        let mut done = Vec::new();
        for action in decision.actions {
            match action {
                Action::Create(object) => {
                    done.push(format!("create {}", object.kind.as_str()));
                    self.create(object.kind, object.value);
                }
                Action::Delete { target, .. } => {
                    done.push(format!("delete {}", target.kind.as_str()));
                    match target.kind {
                        Kind::CronJob => self.found.cron_job = None,
                        Kind::GarageKey => self.found.keys.retain(|it| name_of(it) != target.name),
                        _ => self.found.jobs.retain(|it| it.name_any() != target.name),
                    }
                }
                Action::Patch { target, patch, .. } => {
                    let patch = json!(patch);
                    let permit = patch.as_array().unwrap().last().unwrap()["value"].as_str().unwrap();
                    let pod = self.found.pods.iter_mut().find(|it| it.name_any() == target.name).unwrap();
                    pod.annotations_mut().insert(COPY_PERMIT.to_owned(), permit.to_owned());
                }
                other => done.push(format!("{other:?}")),
            }
        }
        done
    }

    #[track_caller]
    fn rests(&mut self) {
        assert_eq!(self.step(), Vec::<String>::new());
    }

    /// A reconcile that creates one Job. Returns its name.
    #[track_caller]
    fn step_to_job(&mut self) -> String {
        assert_eq!(self.step(), ["create Job"]);
        self.found.jobs.last().unwrap().name_any()
    }

    fn last_arguments(&self) -> Value {
        json!(self.found.jobs.last())["spec"]["template"]["spec"]["containers"][0]["args"].clone()
    }

    /// Creates a Job as the plugin does.
    fn add(&mut self, task: Task) -> String {
        let cron_job = self.found.cron_job.as_ref().unwrap();
        let object = job(&self.cluster.id().unwrap(), cron_job, task, "by hand", Vec::new());
        self.create(Kind::Job, object.value);
        self.found.jobs.last().unwrap().name_any()
    }

    /// Gives a Job a new Pod with the same name.
    fn pod(&mut self, name: &str, state: &Value) {
        let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name});
        let container = json!({"name": COMMAND, "image": "holdfast:1", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        let pod = json!({"metadata": {"name": name, "uid": name, "creationTimestamp": self.now, "ownerReferences": [owner]},
            "status": {"containerStatuses": [container]}});
        self.found.pods.retain(|it| it.name_any() != name);
        self.found.pods.push(from_value(pod).unwrap());
    }

    fn start(&mut self, name: &str) {
        self.pod(name, &json!({"running": {}}));
    }

    fn terminate(&mut self, name: &str, terminated: &Value) {
        self.pod(name, &json!({"terminated": terminated}));
        let kind = if terminated["exitCode"] == 0 { "Complete" } else { "Failed" };
        let status =
            json!({"conditions": [{"type": kind, "status": "True", "lastTransitionTime": self.now}]});
        let ended = self.found.jobs.iter_mut().find(|it| it.name_any() == name).unwrap();
        ended.status = Some(from_value(status).unwrap());
    }

    fn succeed(&mut self, name: &str) {
        let report = json!({"outcome": "Done", "message": "Done."});
        self.terminate(name, &json!({"exitCode": 0, "message": report.to_string()}));
    }

    fn refuse(&mut self, name: &str) {
        let report =
            json!({"outcome": "Refused", "message": "Its cause.", "acceptance": {"buckets": ["logs"]}});
        self.terminate(name, &json!({"exitCode": 3, "message": report.to_string()}));
    }

    fn verdict(&self, name: &str) -> Verdict {
        jobs::permit(self.found.pods.iter().find(|it| it.name_any() == name).unwrap()).unwrap().verdict
    }

    fn record(&self) -> OffSiteCopy {
        self.cluster.off_site_copy().unwrap().clone()
    }

    #[track_caller]
    fn reports(&self, reason: CopyReason, words: &str) {
        let condition = self.condition.as_ref().unwrap();
        assert!(
            condition.reason == reason && condition.message.contains(words),
            "{:?}: {}",
            condition.reason,
            condition.message
        );
    }
}

#[test]
fn the_objects_are_created_and_then_the_first_run_once_the_key_is_ready() {
    let mut world = World::new();
    assert_eq!(world.step(), ["create CronJob", "create GarageKey"]);
    world.rests();
    world.reports(CopyReason::FirstCopy, "GarageKey site-a-copy is not ready");
    world.make_keys_ready();
    world.step_to_job();
    assert_eq!(world.last_arguments(), json!(["copy", "run"]));
    world.rests();
}

#[test]
fn a_foreign_cron_job_is_named_and_left_alone() {
    let mut world = World::new();
    world.found.cron_job = Some(json!({"metadata": {"name": "site-a-copy"}}));
    world.rests();
    world.reports(CopyReason::NotRun, "CronJob site-a-copy exists");
    world.change(&json!({"spec": {"offSiteCopy": null}}));
    world.rests();
}

#[test]
fn only_one_pod_works_and_a_copy_gives_way_to_a_restore() {
    let (mut world, first) = World::begun();
    let second = world.add(Task::Copy);
    world.start(&first);
    world.start(&second);
    world.rests();
    let behind_first = Verdict::Wait(format!("Pod {first} is working"));
    assert_eq!(world.verdict(&first), Verdict::Go);
    assert_eq!(world.verdict(&second), behind_first);

    let restore = world.add(Task::Restore);
    assert_eq!(world.step(), ["create GarageKey"]);
    world.make_keys_ready();
    world.start(&restore);
    assert_eq!(world.step(), ["delete Job"]);
    assert!(world.found.jobs.iter().all(|it| it.name_any() != first));
    world.rests();
    assert_eq!(world.verdict(&restore), behind_first, "the Pod outlasts its Job");

    world.found.pods.retain(|it| it.name_any() != first);
    world.rests();
    assert_eq!(world.verdict(&restore), Verdict::Go);
    assert_eq!(world.verdict(&second), Verdict::Wait(format!("Job {restore} restores objects")));
    world.reports(CopyReason::Restoring, &restore);
}

#[test]
fn a_doubt_delays_a_run_that_has_not_begun_and_stops_one_that_has_for_good() {
    let (mut world, first) = World::begun();
    world.start(&first);
    let mut after = |reason: &str| {
        world.change(&replicated(reason));
        world.rests();
        world.verdict(&first)
    };
    assert!(matches!(after("MetadataMayBeLost"), Verdict::Wait(_)));
    assert_eq!(after("Verified"), Verdict::Go);
    assert!(matches!(after("MetadataMayBeLost"), Verdict::Stop(_)));
    assert!(matches!(after("Verified"), Verdict::Stop(_)));
}

fn doubt(patch: &Value) -> String {
    let mut world = World::new();
    world.change(patch);
    permits::doubt(&world.cluster).unwrap_or_default()
}

#[test]
fn a_site_is_copied_only_with_a_status_that_can_be_trusted_and_shows_no_loss() {
    for reason in Replicated::ALL {
        let is_refused = matches!(
            reason,
            Replicated::MetadataMayBeLost | Replicated::NotObserved | Replicated::SiteRoleUnset
        );
        assert_eq!(!doubt(&replicated(reason.as_str())).is_empty(), is_refused, "{reason:?}");
    }
    let beside = |kind: &str, reason: &str| json!({"conditions": [condition(kind, reason), condition("FullyReplicated", "Verified")]});
    let degraded = |factor: u8, phase: &str| {
        let running =
            json!({"databaseEngine": "lmdb", "consistencyModes": ["degraded"], "replicationFactor": factor});
        json!({"runningConfig": running, "disruption": {"phase": phase}})
    };
    let loss = json!({"sign": "Shrunk", "since": THEN, "seen": {"blocks": 0, "blockRefs": 0}});
    for (status, expected) in [
        (
            json!({"redundancy": {"databases": [{"nodeId": "a".repeat(64), "suspectedLoss": loss}]}}),
            "may be lost",
        ),
        (Value::Null, "does not observe"),
        (beside("AnotherController", "StatusContested"), "AnotherController"),
        (beside("StatusPruned", "FieldNotStored"), "StatusPruned"),
        (degraded(3, "Comparing"), "degraded"),
    ] {
        assert!(doubt(&json!({"status": status})).contains(expected), "{status}");
    }
    for status in [beside("Ready", "NotAllReplicasReady"), degraded(3, "CaughtUp"), degraded(1, "Comparing")]
    {
        assert_eq!(doubt(&json!({"status": status})), "", "{status}");
    }
}

#[test]
fn a_result_is_recorded_once_and_outlasts_its_pod_and_its_job() {
    let (mut world, first) = World::begun();
    let ended = world.now;
    world.succeed(&first);
    world.step();
    let record = world.record();
    assert_eq!(record.copied_at, Some(ended));
    world.found.pods.clear();
    world.rests();
    assert_eq!(world.record(), record);
    world.found.jobs.retain(|it| it.name_any() != first);
    world.rests();
    assert_eq!(world.record(), record);
}

#[test]
fn the_code_of_a_refusal_starts_one_accepting_run_and_a_wrong_code_none() {
    let (mut world, first) = World::begun();
    world.refuse(&first);
    world.rests();
    let code = world.record().code.unwrap();
    world.reports(CopyReason::Refused, &code);
    world.cluster.annotations_mut().insert(ACCEPT_COPY.to_owned(), "wrong".to_owned());
    world.rests();
    world.cluster.annotations_mut().insert(ACCEPT_COPY.to_owned(), code);
    let accepting = world.step_to_job();
    assert_eq!(world.last_arguments(), json!(["copy", "run", "--accept=logs", "--accept-at-most=0"]));
    world.rests();
    world.succeed(&accepting);
    let rehearsal = world.step_to_job();
    world.succeed(&rehearsal);
    // The annotation is still there when a later run is refused for the same bucket.
    let later = world.add(Task::Copy);
    world.refuse(&later);
    world.rests();
    world.reports(CopyReason::Refused, &later);
}

#[test]
fn a_rehearsal_follows_the_first_copy_and_is_repeated_after_30_days() {
    let (mut world, first) = World::begun();
    world.succeed(&first);
    let rehearsal = world.step_to_job();
    assert_eq!(world.last_arguments(), json!(["copy", "rehearse"]));
    world.succeed(&rehearsal);
    world.rests();
    world.reports(CopyReason::Current, "a rehearsal last passed");
    world.now = world.now.plus_seconds(29 * DAY);
    world.rests();
    world.reports(CopyReason::Old, "the last good copy ended");
    world.now = world.now.plus_seconds(DAY);
    let next = world.step_to_job();
    assert!(next.contains("-rehearsal-") && next != rehearsal, "{next}");
}

#[test]
fn a_failed_rehearsal_is_named_and_not_repeated_at_once() {
    let (mut world, first) = World::begun();
    world.succeed(&first);
    let rehearsal = world.step_to_job();
    world.refuse(&rehearsal);
    world.rests();
    world.reports(CopyReason::RehearsalFailed, "Its cause");
}

#[rstest]
#[case("OOMKilled", "ran out of memory")]
#[case("Error", "ended with code 137")]
fn a_run_without_a_report_is_explained(#[case] reason: &str, #[case] words: &str) {
    let (mut world, first) = World::begun();
    world.terminate(&first, &json!({"exitCode": 137, "reason": reason}));
    world.rests();
    world.reports(CopyReason::Failed, words);
}

#[test]
fn a_missing_image_is_named() {
    let (mut world, first) = World::begun();
    world.pod(&first, &json!({"waiting": {"reason": "ImagePullBackOff"}}));
    world.rests();
    world.reports(CopyReason::NotRun, "cannot pull the image holdfast:1");
    world.settings.own_image = None;
    world.rests();
    world.reports(CopyReason::NotRun, "the operator's image");
}

#[test]
fn a_key_that_may_write_exists_only_while_its_restore_does() {
    let writing = |world: &World| -> Vec<String> {
        let keys = world.found.keys.iter().filter(|it| it["spec"]["allBuckets"]["write"] == true);
        keys.map(|it| name_of(it).to_owned()).collect()
    };
    let (mut world, _) = World::begun();
    assert!(writing(&world).is_empty());
    let restore = world.add(Task::Restore);
    world.step();
    assert_eq!(writing(&world), [restore.as_str()]);
    world.succeed(&restore);
    assert_eq!(world.step(), ["delete GarageKey"]);
    assert!(writing(&world).is_empty());
}

#[test]
fn removing_the_setting_deletes_the_objects_and_then_the_record() {
    let (mut world, _) = World::begun();
    world.change(&json!({"spec": {"offSiteCopy": null}}));
    assert_eq!(world.step(), ["delete CronJob", "delete GarageKey", "delete Job"]);
    assert!(world.cluster.off_site_copy().is_some() && world.condition.is_none());
    world.rests();
    assert!(world.cluster.off_site_copy().is_none());
}

#[test]
fn kubernetes_expands_no_variable_in_an_argument() {
    assert_eq!(json!(escaped(vec!["--key=$(HOME)$$".to_owned()])), json!(["copy", "--key=$$(HOME)$$$$"]));
}

#[rstest]
#[case::a_run_follows(false, CopyReason::Restoring)]
#[case::none_follows(true, CopyReason::Refused)]
fn a_restore_does_not_make_a_refused_copy_current(#[case] suspend: bool, #[case] reason: CopyReason) {
    let (mut world, first) = World::begun();
    world.succeed(&first);
    world.change(&json!({"spec": {"offSiteCopy": {"suspend": true}}}));
    let run = world.add(Task::Copy);
    world.refuse(&run);
    world.step();
    let restore = world.add(Task::Restore);
    world.succeed(&restore);
    world.change(&json!({"spec": {"offSiteCopy": {"suspend": suspend}}}));
    world.step();
    world.reports(reason, "the last good copy");
}

#[test]
fn the_jobs_get_the_buckets_that_s3_does_not_list() {
    let mut world = World::new();
    world.step();
    world.found.cron_job = None;
    world.found.keys[0]["status"] = json!({"unnamedBucketIds": ["ab", "cd"]});
    world.step();
    assert!(world.found.cron_job.as_ref().unwrap().to_string().contains(r#""value":"ab,cd""#));
    world.found.keys[0]["status"] = json!({"unnamedBucketIds": vec!["ab"; 1001]});
    world.step();
    world.reports(CopyReason::NotRun, "no global alias");
}

#[test]
fn a_pod_that_gets_no_node_is_reported_with_the_cause() {
    let (mut world, first) = World::begun();
    world.pod(&first, &json!({}));
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": "claim \"bakup\" not found. preemption: none"});
    world.found.pods[0].status = Some(from_value(json!({"conditions": [unscheduled]})).unwrap());
    world.found.pods[0].metadata.creation_timestamp = Some(from_value(json!(world.now)).unwrap());
    world.now = world.now.plus_seconds(300);
    world.step();
    world.reports(CopyReason::NotRun, "waits for a Node (claim \"bakup\" not found)");
}
