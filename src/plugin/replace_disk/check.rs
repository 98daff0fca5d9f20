//! H46: the Pod that checks the new disks, and its result.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::record::Record;
use crate::{Failure, helper_pod};

/// The name of its container, which tells it from the Pods of other commands.
const CONTAINER: &str = "check";
/// How `refuse` in the script begins its message.
const REFUSAL: &str = "Nothing was changed. ";
/// The reasons for which a container waits during an ordinary start.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// The state of the check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Check {
    /// It has not begun. A Pod of another command, or one that is being deleted, does not count.
    Absent,
    /// The scheduler found no Node, for this reason.
    Unscheduled(String),
    /// The kubelet cannot pull the image.
    NoImage(String),
    /// The kubelet cannot start the container, for this reason.
    NotStarted(String),
    /// It is starting or running.
    Starting(String),
    Passed,
    /// The script refused the disks, for this reason.
    Refused(String),
    /// It ended without a result, as with an image that has no shell.
    Failed(String),
}

/// On claims it is the name that `replace-claims` uses, so that only one of them works on a member.
pub fn name(record: &Record) -> String {
    helper_pod::name(&record.member.to_string().replace('/', "-"))
}

/// The Pod with this spec.
pub fn pod(record: &Record, mut spec: Value) -> Result<Pod, Failure> {
    let container = &mut spec["containers"][0];
    container["name"] = CONTAINER.into();
    container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
    serde_json::from_value(
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name(record)}, "spec": spec}),
    )
    .map_err(|error| Failure::error(format!("the Pod that checks the new disks cannot be built: {error}")))
}

impl Check {
    /// The container decides, because an injected sidecar can keep the Pod running.
    pub fn of(pod: Option<&Pod>) -> Self {
        let is_check = |pod: &&Pod| {
            pod.spec.iter().flat_map(|spec| &spec.containers).any(|container| container.name == CONTAINER)
        };
        let Some(pod) = pod.filter(is_check).filter(|pod| pod.metadata.deletion_timestamp.is_none()) else {
            return Self::Absent;
        };
        let status = pod.status.clone().unwrap_or_default();
        let state = status
            .container_statuses
            .into_iter()
            .flatten()
            .find(|container| container.name == CONTAINER)
            .and_then(|it| it.state);
        let state = state.unwrap_or_default();
        let why = helper_pod::trouble(pod);
        let is_unscheduled =
            status.conditions.iter().flatten().any(|it| it.type_ == "PodScheduled" && it.status == "False");
        let obstacle =
            state.waiting.and_then(|it| it.reason).filter(|reason| !STARTING.contains(&reason.as_str()));
        match state.terminated {
            Some(end) if end.exit_code == 0 => Self::Passed,
            Some(_) => why
                .split_once(REFUSAL)
                .map_or_else(|| Self::Failed(why.clone()), |(_, why)| Self::Refused(why.to_owned())),
            None if status.phase.as_deref() == Some("Failed") => Self::Failed(why),
            None if obstacle.as_ref().is_some_and(|reason| reason.contains("Image")) => Self::NoImage(why),
            None if obstacle.is_some() => Self::NotStarted(why),
            None if is_unscheduled => {
                Self::Unscheduled(why.split(". preemption:").next().unwrap_or_default().to_owned())
            }
            None => Self::Starting(format!(
                "a Pod is checking the new disks; if that lasts, see `kubectl describe pod -n {} {}`",
                pod.namespace().unwrap_or_default(),
                pod.name_any()
            )),
        }
    }
}
