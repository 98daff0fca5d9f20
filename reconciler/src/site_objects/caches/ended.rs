//! Records the Pods that were seen to terminate. A kubelet reports that every container has exited and then removes the
//! Pod at once, whereas a force deletion leaves no such report. A reconciliation would run too late to see the report,
//! so the watch records it.

use std::collections::VecDeque;
use std::sync::{Arc, PoisonError, RwLock};

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::runtime::watcher::Event;

/// The number of Pods to remember. A hold reads the entry within seconds.
const KEPT: usize = 256;

/// UIDs of Pods that were seen to end, the newest last.
#[derive(Clone, Default)]
pub(crate) struct Ended(Arc<RwLock<Arc<VecDeque<String>>>>);

impl Ended {
    /// Those that are remembered now.
    pub(crate) fn now(&self) -> Arc<VecDeque<String>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Applies an event from the Pod watch.
    pub(super) fn take(&self, event: &Event<Pod>) {
        let (Event::Apply(pod) | Event::InitApply(pod) | Event::Delete(pod)) = event else { return };
        let Some(uid) = pod.uid().filter(|_| has_ended(pod)) else { return };
        let mut ended = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if !ended.contains(&uid) {
            let ended = Arc::make_mut(&mut ended);
            ended.push_back(uid);
            if ended.len() > KEPT {
                ended.pop_front();
            }
        }
    }
}

/// Whether the kubelet reported that all containers have terminated permanently. Other controllers also write the phase when
/// the kubelet is unreachable, but only the kubelet knows a container's state.
pub(crate) fn has_ended(pod: &Pod) -> bool {
    let Some(status) = &pod.status else { return false };
    let mut containers = status.container_statuses.iter().flatten().peekable();
    matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"))
        && containers.peek().is_some()
        && containers
            .all(|container| container.state.as_ref().is_some_and(|state| state.terminated.is_some()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn pod(uid: &str, phase: &str, state: &Value) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "pod", "uid": uid},
            "status": {"phase": phase, "containerStatuses": [{"name": "garage", "image": "", "imageID": "", "ready": false,
                "restartCount": 0, "state": state}]},
        }))
        .unwrap()
    }

    #[test]
    fn only_the_report_of_its_kubelet_makes_a_pod_that_is_gone_one_that_ended() {
        let (ended, runs) = (json!({"terminated": {"exitCode": 137}}), json!({"running": {}}));
        let seen = Ended::default();
        seen.take(&Event::Delete(pod("deleted by force", "Running", &runs)));
        // The Pod garbage collector writes this phase for the Pods of a deleted Node.
        seen.take(&Event::Delete(pod("its node is missed", "Failed", &runs)));
        seen.take(&Event::Apply(pod("is started anew", "Running", &ended)));
        assert!(seen.now().is_empty());
        for _ in 0..2 {
            seen.take(&Event::Apply(pod("ended", "Failed", &ended)));
            seen.take(&Event::Delete(pod("ended", "Failed", &ended)));
        }
        assert_eq!(*seen.now(), ["ended"]);
        (0..KEPT).for_each(|n| seen.take(&Event::Delete(pod(&n.to_string(), "Succeeded", &ended))));
        assert_eq!((seen.now().len(), seen.now().contains(&"ended".to_owned())), (KEPT, false));
    }
}
