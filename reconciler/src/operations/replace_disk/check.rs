//! H46: the Pod that checks or moves a member's disks, and its result.

use holdfast_crds::names::PREFIX;
use holdfast_crds::operations::replace_disk::Record;
use k8s_openapi::api::core::v1::Pod;
use kube::{Resource as _, ResourceExt as _};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::helper_pod::{self, State};
use crate::site_requests::{Error, SiteView};

/// The name of its container.
pub(crate) const CONTAINER: &str = helper_pod::spec::CONTAINER;

/// On claims it is the name that `replace-claims` uses, so that only one of them works on a member.
pub(crate) fn name(record: &Record) -> String {
    helper_pod::name(&record.member.to_string())
}

fn stamp_key() -> String {
    format!("{PREFIX}disk-task")
}

/// The Pod with this spec. Its result counts only for what `subject` describes, which it records as a digest. Its own spec cannot show
/// that, because admission may change it.
pub(crate) fn pod(site: &SiteView, name: &str, spec: &Value, subject: &Value) -> Result<Pod, Error> {
    let mut pod = helper_pod::spec::pod(name, spec)?;
    pod.annotations_mut().insert(stamp_key(), hex::encode(&Sha256::digest(subject.to_string())[..8]));
    // A Pod that outlived its site could run during a later hold.
    pod.metadata.owner_references = site.cluster.owner_ref(&()).map(|owner| vec![owner]);
    Ok(pod)
}

/// The state of the task of `wanted`. A Pod with another task does not count.
pub(crate) fn state(pod: Option<&Pod>, wanted: Option<&Pod>) -> State {
    let stamp = |pod: &Pod| pod.annotations().get(&stamp_key()).cloned();
    State::of(pod.filter(|pod| wanted.is_some_and(|wanted| stamp(pod) == stamp(wanted))), CONTAINER)
}
