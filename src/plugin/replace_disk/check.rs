//! H46: the Pod that checks the new disks, and its result.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::record::Record;
use crate::Failure;
use crate::helper_pod::{self, State};

/// The name of its container, which tells it from the Pods of other commands.
pub const CONTAINER: &str = "check";

/// On claims it is the name that `replace-claims` uses, so that only one of them works on a member.
pub fn name(record: &Record) -> String {
    helper_pod::name(&record.member.to_string().replace('/', "-"))
}

/// The Pod with this spec.
pub fn pod(record: &Record, mut spec: Value) -> Result<Pod, Failure> {
    spec["containers"][0]["name"] = CONTAINER.into();
    helper_pod::spec::pod(&name(record), &spec)
}

/// The state of the check.
pub fn state(pod: Option<&Pod>) -> State {
    State::of(pod, CONTAINER)
}
