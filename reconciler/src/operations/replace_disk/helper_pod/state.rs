//! How far a Pod has come with its task. Its container decides, because an injected sidecar can keep the Pod running.

use holdfast_crds::stored;
use k8s_openapi::api::core::v1::{ContainerState, Pod};

use crate::operations::replace_disk::helper_pod::task::REFUSED;

/// The reasons for which a container waits during an ordinary start.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// The state of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// It has no Pod. A Pod of another command, or one that is being deleted, does not count.
    Absent,
    /// The scheduler found no Node, for this reason.
    Unscheduled(String),
    /// The kubelet cannot pull the image.
    NoImage(String),
    /// The kubelet cannot start the container, for this reason.
    NotStarted(String),
    /// It has a Node.
    Starting,
    /// Its container runs.
    Running,
    /// It has succeeded.
    Passed,
    /// The task refused the disks, for this reason.
    Refused(String),
    /// It ended without a result, as with an image that has no shell.
    Failed(String),
}

impl State {
    /// Of the container with this name.
    pub fn of(pod: Option<&Pod>, name: &str) -> Self {
        let has_container =
            |pod: &&Pod| pod.spec.iter().flat_map(|spec| &spec.containers).any(|it| it.name == name);
        let Some(pod) = pod.filter(has_container).filter(|pod| pod.metadata.deletion_timestamp.is_none())
        else {
            return Self::Absent;
        };
        let (status, state, why) =
            (pod.status.clone().unwrap_or_default(), container(pod, name), trouble(pod, name));
        let is_unscheduled =
            status.conditions.iter().flatten().any(|it| it.type_ == "PodScheduled" && it.status == "False");
        let obstacle =
            state.waiting.and_then(|it| it.reason).filter(|reason| !STARTING.contains(&reason.as_str()));
        match state.terminated {
            Some(end) if end.exit_code == 0 => Self::Passed,
            Some(_) if let Some(why) = stored::refusal(&why) => Self::Refused(why.to_owned()),
            Some(end) if end.exit_code == i32::from(REFUSED) => Self::Refused(why),
            Some(_) => Self::Failed(why),
            None if status.phase.as_deref() == Some("Failed") => Self::Failed(why),
            None if obstacle.as_ref().is_some_and(|reason| reason.contains("Image")) => Self::NoImage(why),
            None if obstacle.is_some() => Self::NotStarted(why),
            None if is_unscheduled => {
                Self::Unscheduled(why.split(". preemption:").next().unwrap_or_default().to_owned())
            }
            None if state.running.is_some() => Self::Running,
            None => Self::Starting,
        }
    }
}

/// The state of a container; empty if the kubelet has not reported one.
pub fn container(pod: &Pod, name: &str) -> ContainerState {
    let mut all = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    all.find(|it| it.name == name).and_then(|it| it.state.clone()).unwrap_or_default()
}

/// What a Pod's status says about why this container has not succeeded.
pub fn trouble(pod: &Pod, name: &str) -> String {
    let (status, state) = (pod.status.clone().unwrap_or_default(), container(pod, name));
    let of_conditions = status.conditions.into_iter().flatten().find_map(|condition| condition.message);
    let cause = state
        .terminated
        .and_then(|it| it.message)
        .or_else(|| state.waiting?.message)
        .or(status.message)
        .or(of_conditions);
    let cause = cause.unwrap_or_else(|| "its status gives no reason".to_owned());
    cause.split_whitespace().collect::<Vec<_>>().join(" ").trim_end_matches('.').to_owned()
}

/// Why the Pod lacks the image of this container, and what to do about it.
pub fn no_image(pod: &Pod, name: &str) -> String {
    let own = pod.spec.iter().flat_map(|spec| &spec.containers).find(|it| it.name == name);
    format!(
        "the image {} cannot be pulled ({}); make it available on the Node or add its pull secret to spec.imagePullSecrets, or name an \
         image with the tools of BusyBox with --image",
        own.and_then(|it| it.image.as_deref()).unwrap_or_default(),
        trouble(pod, name)
    )
}
