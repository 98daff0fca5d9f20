//! The member under maintenance as the API server has it now. A stale cache must not decide whether a disk may be touched.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::kubernetes::OUT_OF_SERVICE_TAINT;
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, Pod};

use super::Switch;
use crate::controller_runtime::api_read;
use crate::observe::kubernetes::ready_condition;
use crate::site::pods;

/// The objects of one member.
#[derive(Debug, Clone)]
pub struct LiveObjects {
    /// The member.
    pub pair: MemberName,
    /// Its Node; `None`: there is none. `Err`: it could not be read.
    pub node: Result<Option<Box<Node>>, String>,
    /// Its Pods that have not completed, including terminating ones.
    pub pods: Result<Vec<Pod>, String>,
    /// What is read only for a member on claims.
    pub on_claims: Option<OnClaims>,
}

/// The live objects of a member on claims.
#[derive(Debug, Clone)]
pub struct OnClaims {
    /// Its StatefulSet; `None`: there is none. `Err`: it could not be read.
    pub stateful_set: Result<Option<Box<StatefulSet>>, String>,
    /// The name of the Node on which it runs or last ran, if that is known.
    pub machine: Option<String>,
}

/// What [`LiveObjects`] say about a member, whatever its backend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LiveState {
    pub(crate) switch: Switch,
    pub(crate) machine: Machine,
}

/// The Node on which a member runs or last ran.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Machine {
    /// Its name, for a member that can move between Nodes.
    pub(crate) name: Option<String>,
    /// The Node with that name no longer exists.
    pub(crate) is_deleted: bool,
    /// Its `Ready` condition is `True`.
    pub(crate) ready: bool,
    /// When that condition last changed. A Node without this time is not trusted.
    pub(crate) ready_since: Option<Time>,
    /// When its kubelet last reported.
    pub(crate) heartbeat: Option<Time>,
    /// It has the taint `node.kubernetes.io/out-of-service`, which states that the machine is off.
    pub(crate) out_of_service: bool,
    /// Changes with each boot; `None` if its kubelet does not report it.
    pub(crate) boot_id: Option<String>,
}

impl Machine {
    pub(super) fn of(node: &Node) -> Self {
        let ready = ready_condition(node);
        let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
        let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
        Self {
            name: None,
            is_deleted: false,
            ready: ready.is_some_and(|condition| condition.status == "True"),
            ready_since: ready.and_then(|it| it.last_transition_time.as_ref()).map(|time| Time::new(time.0)),
            heartbeat: ready.and_then(|it| it.last_heartbeat_time.as_ref()).map(|time| Time::new(time.0)),
            out_of_service: taints.any(|taint| taint.key == OUT_OF_SERVICE_TAINT),
            boot_id: info.map(|info| info.boot_id.clone()).filter(|id| !id.is_empty()),
        }
    }
}

pub(super) async fn within<T>(
    what: String,
    read: impl Future<Output = kube::Result<T>>,
) -> Result<T, String> {
    api_read::within(read)
        .await
        .map_err(|cause| format!("{what} could not be read from the API server: {cause}"))
}

pub(super) fn is_of(pod: &Pod, member: &MemberName) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let over = matches!(phase, Some("Succeeded" | "Failed")) && pod.metadata.deletion_timestamp.is_none();
    !over && pods::member_of(pod).as_ref() == Some(member)
}
