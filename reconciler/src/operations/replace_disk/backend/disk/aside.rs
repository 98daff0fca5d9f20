//! U10: gives a pool member an empty metadata directory without a physical swap. The old files move into a subdirectory.

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::storage::claims::METADATA_MOUNT;
use serde_json::{Value, json};

use crate::operations::replace_disk::helper_pod::task::{Aside, Task};
use crate::operations::replace_disk::helper_pod::{self, Helper};
use crate::site_requests::Error;
use crate::site_requests::SiteView;

/// Where the files move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Into the subdirectory.
    Aside,
    /// Out of it.
    Back,
}

/// The subdirectory with the files of this identity.
pub fn directory(identity: NodeId) -> String {
    format!("before-rebuild-{}", identity.short())
}

/// The task that moves the files in the directory `metadata`.
pub fn task(direction: Direction, metadata: &str, identity: NodeId) -> Task {
    let files = Aside { metadata: metadata.to_owned(), identity, directory: directory(identity) };
    if direction == Direction::Aside { Task::SetAside(files) } else { Task::PutBack(files) }
}

/// The spec of the Pod that does it. Its scheduling rules keep it apart from Garage (H21).
pub(crate) fn pod(
    site: &SiteView,
    member: &MemberName,
    identity: NodeId,
    direction: Direction,
    helper: &Helper,
) -> Result<Value, Error> {
    let (mut spec, disks) = super::beside_no_garage(site, member, helper)?;
    let metadata = disks.into_iter().find(|disk| disk.mount == METADATA_MOUNT);
    let mut volume =
        metadata.ok_or_else(|| Error::failed(format!("{member} has no metadata directory")))?.source;
    volume["name"] = "metadata".into();
    spec["volumes"] = json!([volume]);
    spec["activeDeadlineSeconds"] = json!(helper_pod::DEADLINE_SECONDS);
    spec["containers"][0]["volumeMounts"] = json!([{"name": "metadata", "mountPath": METADATA_MOUNT}]);
    helper_pod::assign(&mut spec, &task(direction, METADATA_MOUNT, identity));
    Ok(spec)
}
