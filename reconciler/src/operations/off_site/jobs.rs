//! What the Jobs of an off-site copy and their Pods show. The plugin follows a Job with it too.

use holdfast_crds::names::annotation::workload::{COPY_PERMIT, COPY_SETTINGS, COPY_UNVERIFIED};
use holdfast_crds::names::label;
use holdfast_crds::operations::off_site::{COMMAND, Ended, Outcome, Permit, Report, Task};
use holdfast_crds::reports::conditions::cut;
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use kube::ResourceExt as _;

use super::objects::RCLONE;

/// For how many seconds a Job may have no Pod that runs before that is reported. Its retries are less than a minute apart.
const STARTS_WITHIN: i64 = 300;
/// The most bytes of a text of Kubernetes in a message.
const QUOTED: usize = 300;

/// A Job, with its Pods from the oldest to the newest.
#[derive(Debug)]
pub struct Work<'a> {
    /// The Job.
    pub job: &'a Job,
    /// What it does.
    pub task: Task,
    pub(super) pods: Vec<&'a Pod>,
}

pub(super) fn created(object: &impl kube::Resource) -> Option<Time> {
    object.meta().creation_timestamp.as_ref().map(|it| Time::new(it.0))
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|it| it.init_container_statuses.iter().chain(&it.container_statuses)).flatten()
}

fn end_of<'p>(pod: &'p Pod, name: &str) -> Option<&'p ContainerStateTerminated> {
    containers(pod).find(|it| it.name == name)?.state.as_ref()?.terminated.as_ref()
}

/// Whether its program runs.
pub(super) fn runs(pod: &Pod) -> bool {
    !has_ended(pod)
        && containers(pod)
            .any(|it| it.name == COMMAND && it.state.as_ref().is_some_and(|it| it.running.is_some()))
}

fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|it| it.phase.as_deref()), Some("Succeeded" | "Failed"))
}

pub(super) fn permit(pod: &Pod) -> Option<Permit> {
    serde_json::from_str(pod.annotations().get(COPY_PERMIT)?).ok()
}

fn quoted(text: &str) -> String {
    cut(text.split_whitespace().collect::<Vec<_>>().join(" "), QUOTED)
}

impl<'a> Work<'a> {
    /// `None` for a Job of another kind.
    pub fn of(job: &'a Job, pods: &'a [Pod]) -> Option<Self> {
        let is_own =
            |pod: &&Pod| pod.owner_references().iter().any(|it| Some(&it.uid) == job.metadata.uid.as_ref());
        let mut pods: Vec<&Pod> = pods.iter().filter(is_own).collect();
        pods.sort_by_key(|pod| created(*pod));
        Some(Self { job, task: Task::named(job.labels().get(label::COPY_TASK)?)?, pods })
    }

    /// The Pods whose program has started, and so has a log.
    pub fn started(&self) -> impl Iterator<Item = &'a Pod> {
        self.pods.iter().copied().filter(|pod| runs(pod) || end_of(pod, COMMAND).is_some())
    }

    pub(super) fn settings(&self) -> &str {
        self.job.annotations().get(COPY_SETTINGS).map_or("", String::as_str)
    }

    /// Whether it may run although the site's listings are in doubt.
    pub(super) fn ignores_doubt(&self) -> bool {
        self.task != Task::Copy || self.job.annotations().get(COPY_UNVERIFIED).is_some_and(|it| it == "true")
    }

    /// Its result, once it has ended.
    pub fn ended(&self) -> Option<Ended> {
        let mut conditions = self.job.status.as_ref()?.conditions.iter().flatten();
        let end = conditions
            .find(|it| it.status == "True" && matches!(it.type_.as_str(), "Complete" | "Failed"))?;
        let (name, last) = (self.job.name_any(), self.pods.last().copied());
        let program = last.and_then(|pod| end_of(pod, COMMAND));
        let report =
            program.and_then(|it| serde_json::from_str(it.message.as_deref()?).ok()).unwrap_or_else(|| {
                let why = match (program, last.and_then(|pod| end_of(pod, RCLONE))) {
                    _ if end.reason.as_deref() == Some("DeadlineExceeded") => {
                        "it has not ended within 23 hours. The next run continues a copy".to_owned()
                    }
                    (Some(it), _) if it.reason.as_deref() == Some("OOMKilled") => {
                        "it ran out of memory. Raise the limit in spec.offSiteCopy.resources".to_owned()
                    }
                    (None, Some(it)) if it.exit_code != 0 => format!(
                        "its image has no rclone or no shell ({}). Correct spec.offSiteCopy.image",
                        quoted(it.message.as_deref().unwrap_or_default())
                    ),
                    (Some(it), _) => {
                        format!("its program has ended with code {}. Read its log", it.exit_code)
                    }
                    (None, _) => match last.and_then(|pod| pod.status.as_ref()?.message.as_deref()) {
                        Some(message) => quoted(message),
                        None => "its Pod was deleted before the result was read".to_owned(),
                    },
                };
                Report::new(Outcome::Failed, format!("Job {name} has no result: {why}"))
            });
        let at = end.last_transition_time.as_ref().map(|it| Time::new(it.0)).or_else(|| created(self.job))?;
        Some(Ended { job: name, at, settings: self.settings().to_owned(), report })
    }

    /// What its newest Pod waits for, if that has not started.
    pub fn waits_for(&self) -> Option<String> {
        let pod =
            self.pods.last().filter(|pod| !has_ended(pod) && !runs(pod) && end_of(pod, COMMAND).is_none())?;
        let mut conditions = pod.status.iter().flat_map(|it| it.conditions.iter().flatten());
        Some(
            match conditions
                .find(|it| it.type_ == "PodScheduled" && it.status == "False")
                .and_then(|it| it.message.as_deref())
            {
                Some(why) => {
                    format!("a Node ({})", quoted(why.split(". preemption:").next().unwrap_or_default()))
                }
                None => "its images, or for the Secret of its key, which the operator creates".to_owned(),
            },
        )
    }

    /// Why a Job that has not ended does not run, if that needs an administrator.
    pub fn obstacle(&self, now: Time) -> Option<String> {
        let (name, namespace) = (self.job.name_any(), self.job.namespace().unwrap_or_default());
        let is_late = |since: Option<Time>| since.is_some_and(|at| now.seconds_since(at) >= STARTS_WITHIN);
        let Some(pod) = self.pods.iter().copied().rfind(|pod| !has_ended(pod)) else {
            let ended = self.pods.last().and_then(|pod| end_of(pod, COMMAND)?.finished_at.as_ref());
            return is_late(ended.map(|it| Time::new(it.0)).or_else(|| created(self.job))).then(|| {
                format!("Job {name} has no Pod; `kubectl describe -n {namespace} job {name}` shows why Kubernetes refuses it")
            });
        };
        let waiting = containers(pod).filter_map(|it| Some((it, it.state.as_ref()?.waiting.as_ref()?)));
        if let Some((container, _)) =
            waiting.into_iter().find(|(_, it)| it.reason.as_deref().is_some_and(|it| it.contains("Image")))
        {
            return Some(format!(
                "Job {name} cannot pull the image {}; make it available, add its pull secret to spec.imagePullSecrets, or name another image of \
                 rclone in spec.offSiteCopy.image",
                container.image
            ));
        }
        self.waits_for().filter(|_| is_late(created(pod))).map(|what| {
            format!(
                "the Pod of Job {name} waits for {what}; see `kubectl describe -n {namespace} pod {}`",
                pod.name_any()
            )
        })
    }
}
