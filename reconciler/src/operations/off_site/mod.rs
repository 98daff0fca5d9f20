//! Runs the off-site copy of a site: its CronJob and its key, the Jobs that no schedule starts, and their results. Pure. Its rules are in
//! `docs/src/internals/rules/off-site.md`.
//!
//! The work itself is done by `garage-holdfast copy`, in the Pods of those Jobs.

mod jobs;
mod objects;
mod permits;
mod report;
#[cfg(test)]
mod tests;

use std::time::Duration;

use holdfast_crds::names::ClusterId;
use holdfast_crds::names::annotation::cluster::ACCEPT_COPY;
use holdfast_crds::names::annotation::workload::COPY_SETTINGS;
use holdfast_crds::operations::off_site::{self, MOST_UNNAMED, OffSiteCopy, Outcome, Task};
use holdfast_crds::operations::schedule::Cadence;
use holdfast_crds::reports::conditions::{Condition, CopyReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::OffSiteCopySpec;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::Value;

pub use self::jobs::Work;
pub use self::objects::{escaped, job, run_arguments};
use crate::act::{Action, Kind, Object, Target};
use crate::site::Settings;
use crate::site::resources::owners::{adopt, is_ours, stripped};

/// The time between two reconciles while a Job has not ended. They renew its permit.
const POLL: Duration = Duration::from_secs(5);

/// The objects of a site's copy, as the API server has them now.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) cron_job: Option<Value>,
    pub(crate) keys: Vec<Value>,
    pub(crate) jobs: Vec<Job>,
    pub(crate) pods: Vec<Pod>,
    /// What the API server has refused in the last reconcile.
    pub(crate) refusal: Option<String>,
}

/// The next record and condition, and what to do. The default removes both.
#[derive(Debug, Default)]
pub(crate) struct Decision {
    pub(crate) record: Option<OffSiteCopy>,
    pub(crate) condition: Option<Condition<CopyReason>>,
    pub(crate) actions: Vec<Action>,
    pub(crate) wake_after: Option<Duration>,
}

/// Whether a site has, or has had, objects that must be read.
pub(crate) fn is_concerned(cluster: &GarageCluster) -> bool {
    cluster.spec.off_site_copy.is_some() || cluster.off_site_copy().is_some()
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn delete(id: &ClusterId, kind: Kind, name: &str, uid: Option<&str>) -> Action {
    Action::Delete {
        target: Target::namespaced(kind, &id.namespace, name),
        uid: uid.unwrap_or_default().to_owned(),
        dry_run: false,
    }
}

fn delete_job(id: &ClusterId, work: &Work<'_>) -> Action {
    delete(id, Kind::Job, &work.job.name_any(), work.job.metadata.uid.as_deref())
}

fn delete_own(id: &ClusterId, kind: Kind, object: &Value) -> Option<Action> {
    let metadata = &object["metadata"];
    (is_ours(id, object) && metadata["deletionTimestamp"].is_null())
        .then(|| delete(id, kind, name_of(object), metadata["uid"].as_str()))
}

/// `cluster` has the status that this reconcile is about to write.
pub(crate) fn plan(
    cluster: &GarageCluster,
    found: Result<&Found, &str>,
    settings: &Settings,
    now: Time,
) -> Decision {
    let Some(id) = cluster.id() else { return Decision::default() };
    let mut record = cluster.off_site_copy().cloned().unwrap_or_default();
    record.since.get_or_insert(now);
    let not_run = |record: OffSiteCopy, why: &str| Decision {
        condition: Some(Condition::no(CopyReason::NotRun, format!("{why}; {record}"))),
        record: Some(OffSiteCopy { running: None, ..record }),
        ..Decision::default()
    };
    let found = match found {
        _ if !settings.manage && cluster.spec.off_site_copy.is_none() => return Decision::default(),
        _ if !settings.manage => {
            return not_run(
                record,
                "this operator runs no copy, because the chart value members.manage is false",
            );
        }
        Ok(found) => found,
        Err(why) => return not_run(record, why),
    };
    // The Jobs of an earlier GarageCluster with this name say nothing about this one.
    let works = found.jobs.iter().filter(|it| jobs::created(*it) >= jobs::created(cluster));
    let (mut open, done): (Vec<_>, Vec<_>) =
        works.filter_map(|it| Work::of(it, &found.pods)).partition(|it| it.ended().is_none());
    open.sort_by_key(|it| (it.task, jobs::created(it.job)));
    let mut ended: Vec<_> = done.iter().filter_map(|it| Some((it, it.ended()?))).collect();
    ended.sort_by_key(|(_, it)| (it.at, it.job.clone()));
    report::follow(&mut record, &ended);

    let Some(spec) = &cluster.spec.off_site_copy else { return remove(&id, found, &open, record) };
    let Some(image) = &settings.own_image else {
        return not_run(
            record,
            "a copy needs the operator's image, which the operator does not know; set the chart value members.postponeLifecycle to true",
        );
    };
    let cadence = match Cadence::of_copies(spec.schedule.as_deref(), spec.time_zone.as_deref()) {
        Ok(cadence) => cadence,
        Err(invalid) => return not_run(record, &invalid.to_string()),
    };
    let key = found.keys.iter().find(|it| name_of(it) == off_site::name(&id.name));
    let unnamed = key.and_then(|it| it["status"]["unnamedBucketIds"].as_array()).into_iter().flatten();
    let unnamed: Vec<&str> = unnamed.filter_map(Value::as_str).collect();
    let is_too_many = (unnamed.len() > MOST_UNNAMED).then(|| {
        format!("more than {MOST_UNNAMED} buckets have no global alias, so some are not copied; give them one with `garage bucket alias`")
    });
    let wanted = objects::cron_job(cluster, &id, spec, image, &unnamed);
    let mut actions = match own_objects(&id, &wanted, found, &open) {
        Ok(actions) => actions,
        Err(why) => return not_run(record, &why),
    };
    let has_changes = !actions.is_empty();
    let key_of = |work: &Work<'_>| match work.task {
        Task::Restore => unready(found, &work.job.name_any()),
        Task::Copy => unready(found, &off_site::name(&id.name)),
        Task::Rehearsal | Task::Query => None,
    };
    let permits = permits::plan(&open, &found.pods, permits::doubt(cluster).as_deref(), key_of, now);
    record.running = permits.working.map(|it| it.task);
    let restore = open.iter().find(|it| it.task == Task::Restore);
    let digest = wanted.value["metadata"]["annotations"][COPY_SETTINGS].as_str().unwrap_or_default();
    // A copy gives way to a restore, and the next run continues it. A Job that has not begun follows a correction of the spec.
    let gives_way = |work: &&Work<'_>| {
        restore.is_some_and(|it| it.started().next().is_some())
            && work.pods.iter().any(|pod| permits::has_turn(pod, now))
            || work.settings() != digest && work.started().next().is_none()
    };
    let scheduled = || open.iter().filter(|it| matches!(it.task, Task::Copy | Task::Rehearsal));
    actions.extend(scheduled().filter(gives_way).map(|it| delete_job(&id, it)));
    let waits_for_key = unready(found, &off_site::name(&id.name));
    if !has_changes && restore.is_none() && scheduled().next().is_none() && spec.suspend != Some(true) {
        let due = due(cluster, spec, &record, digest, now)
            .filter(|(task, ..)| *task != Task::Copy || waits_for_key.is_none());
        let due = due.map(|(task, occasion, arguments)| job(&id, &wanted.value, task, &occasion, arguments));
        actions.extend(
            due.filter(|it| found.jobs.iter().all(|job| job.name_any() != name_of(&it.value)))
                .map(Action::Create),
        );
    }
    let state = report::Now {
        obstacle: found
            .refusal
            .clone()
            .or(is_too_many)
            .or_else(|| open.iter().filter(|it| it.task != Task::Query).find_map(|it| it.obstacle(now))),
        restore: restore.map(|it| it.job.name_any()),
        waits: permits.waits.or(waits_for_key.clone()),
        is_suspended: spec.suspend == Some(true),
    };
    let is_new = record.since.is_some_and(|at| now.seconds_since(at) < 600) && waits_for_key.is_some();
    let is_active = !open.is_empty() || is_new || !actions.is_empty() && found.refusal.is_none();
    actions.extend(permits.actions);
    Decision {
        condition: Some(report::condition(&id, &record, &cadence, state, now)),
        record: Some(record),
        actions,
        wake_after: is_active.then_some(POLL),
    }
}

/// Until a key is ready, it may list only some of the buckets.
fn unready(found: &Found, name: &str) -> Option<String> {
    let key = found.keys.iter().find(|it| name_of(it) == name);
    let mut conditions = key.and_then(|it| it["status"]["conditions"].as_array()).into_iter().flatten();
    (!conditions.any(|it| it["type"] == "Ready" && it["status"] == "True"))
        .then(|| format!("GarageKey {name} is not ready"))
}

/// Makes the CronJob and the keys match the spec. A key that may write exists only while its restore does.
fn own_objects(
    id: &ClusterId,
    wanted: &Object,
    found: &Found,
    open: &[Work<'_>],
) -> Result<Vec<Action>, String> {
    let name = off_site::name(&id.name);
    let mut actions = Vec::new();
    let mut check = |kind: Kind, object: &Value| match adopt(id, kind, object) {
        Some(adoption) => {
            actions.push(adoption);
            Ok(false)
        }
        None if is_ours(id, object) => Ok(true),
        None => Err(format!(
            "{} {name} exists and does not belong to this GarageCluster: remove it",
            kind.as_str()
        )),
    };
    if let Some(key) = found.keys.iter().find(|it| name_of(it) == name) {
        check(Kind::GarageKey, key)?;
    }
    let compared = ["/metadata/annotations", "/spec/schedule", "/spec/timeZone", "/spec/suspend"];
    match &found.cron_job {
        None => actions.push(Action::Create(wanted.clone())),
        Some(stored) if check(Kind::CronJob, stored)? => {
            let mut next = stored.clone();
            for (key, value) in wanted.value["metadata"]["annotations"].as_object().into_iter().flatten() {
                next["metadata"]["annotations"][key] = value.clone();
            }
            next["spec"] = wanted.value["spec"].clone();
            if compared.iter().any(|path| next.pointer(path) != stored.pointer(path)) {
                actions.push(Action::Update(stripped(Kind::CronJob, next)));
            }
        }
        Some(_) => {}
    }
    let restores = open.iter().filter(|it| it.task == Task::Restore).map(|it| (it.job.name_any(), true));
    let keys: Vec<_> = restores.chain([(name.clone(), false)]).collect();
    let missing = keys.iter().filter(|(name, _)| found.keys.iter().all(|it| name_of(it) != name));
    actions.extend(missing.map(|(name, may_write)| Action::Create(objects::key(id, name, *may_write))));
    let unused = found.keys.iter().filter(|it| keys.iter().all(|(name, _)| name != name_of(it)));
    actions.extend(unused.filter_map(|it| delete_own(id, Kind::GarageKey, it)));
    Ok(actions)
}

/// S3: the Job that should begin although no schedule says so, with its occasion and its arguments.
fn due(
    cluster: &GarageCluster,
    spec: &OffSiteCopySpec,
    record: &OffSiteCopy,
    digest: &str,
    now: Time,
) -> Option<(Task, String, Vec<String>)> {
    let run = |occasion: String, accepted| Some((Task::Copy, occasion, run_arguments(spec, accepted)));
    let Some(last) = &record.run else { return run(format!("first {digest}"), None) };
    let code =
        record.code.as_deref().filter(|code| cluster.annotation(ACCEPT_COPY).map(str::trim) == Some(code));
    if let Some((code, accepted)) = code.zip(last.report.acceptance.as_ref()) {
        return run(format!("accept {code}"), Some(accepted));
    }
    let is_restored =
        record.restore.as_ref().is_some_and(|it| it.at >= last.at && it.report.outcome == Outcome::Done);
    if last.report.outcome != Outcome::Done && (last.settings != digest || is_restored) {
        return run(format!("after {} {digest}", last.job), None);
    }
    let copied = record.copied_at?;
    // A failed one is repeated after each good copy.
    let is_due = match &record.rehearsal {
        Some(it) if it.report.outcome != Outcome::Done => it.at < copied,
        _ => record.rehearsed_at.is_none_or(|at| !(0..report::REHEARSAL).contains(&now.seconds_since(at))),
    };
    let last = record.rehearsal.as_ref().map(|it| it.job.as_str());
    is_due.then(|| (Task::Rehearsal, format!("{last:?} {digest}"), vec!["rehearse".to_owned()]))
}

/// The setting was removed. The copy itself stays as it is.
fn remove(id: &ClusterId, found: &Found, open: &[Work<'_>], record: OffSiteCopy) -> Decision {
    let cron_job = found.cron_job.iter().filter_map(|it| delete_own(id, Kind::CronJob, it));
    let keys = found.keys.iter().filter_map(|it| delete_own(id, Kind::GarageKey, it));
    let actions: Vec<Action> = cron_job.chain(keys).chain(open.iter().map(|it| delete_job(id, it))).collect();
    if actions.is_empty() {
        return Decision::default();
    }
    Decision { record: Some(record), condition: None, actions, wake_after: Some(POLL) }
}
