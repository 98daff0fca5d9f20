//! What the commands do differently for each kind of member. [`claims`] replaces claims, and [`disk`] prepares the disks of a pool.

pub mod claims;
pub mod disk;
pub mod swap;

use holdfast_crds::explain::Explanation;
use holdfast_crds::ids::{MemberName, MemberRef};
use holdfast_crds::names::label;
use holdfast_crds::node::GarageNode;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::Value;

use crate::cluster::{Cluster, Site};
use crate::machines::node_of;
use crate::restore::Disk;
use crate::{Failure, request};

/// The script that prepares the disks of a held member or, with an image, the Job that does. An empty image is the default one.
pub async fn disk_steps(
    api: &Cluster,
    site: &Site,
    word: &str,
    new: disk::New,
    on_system_disk: &[String],
    image: Option<&str>,
) -> Result<String, Failure> {
    let member = request::member_named(site, word)?;
    match member.typed() {
        MemberRef::Pool { .. } => {
            let helper = match image {
                Some(image) => Some(disk::helper(api, site, &member, image).await?),
                None => None,
            };
            disk::text(site, word, new, on_system_disk, helper.as_ref())
        }
        MemberRef::Claims { .. } => Box::pin(claims::disk_job(api, site, &member, new, image)).await,
    }
}

/// The spec of a Pod that can mount the disks of a held member, and those disks.
pub async fn access(
    api: &Cluster,
    site: &Site,
    member: &MemberName,
    image: &str,
) -> Result<(Value, Vec<Disk>), Failure> {
    match member.typed() {
        MemberRef::Pool { .. } => disk::access(site, member, &disk::helper(api, site, member, image).await?),
        MemberRef::Claims { .. } => Box::pin(claims::access(api, site, member, image)).await,
    }
}

/// Whether this is a Pod of the member.
pub fn is_pod_of(pod: &Pod, member: &MemberName) -> bool {
    let has = |key: &str, value: &str| pod.labels().get(key).is_some_and(|it| it == value);
    match member.typed() {
        MemberRef::Pool { pool, node } => {
            has(label::NODE_LOCAL_POOL, pool.as_str()) && node_of(pod) == Some(node.as_str())
        }
        MemberRef::Claims { garage_node } => has(label::NODE, garage_node),
    }
}

/// The storage settings with which a member overrides those of its site.
pub fn own_storage<'s>(site: &'s Site, member: &MemberName) -> Option<&'s Value> {
    let node = site.members().find(|node| node.member().as_ref() == Some(member))?;
    node.spec.storage.as_ref().filter(|_| has_claims(member))
}

/// Whether `replace-claims` may have kept volumes of this site.
pub fn may_keep_volumes(site: &Site) -> bool {
    site.members().filter_map(GarageNode::member).any(|member| has_claims(&member))
}

/// The next step for these members. If they are unknown or of both kinds, it gives the step for each kind.
pub fn next_step(entry: &Explanation, members: &[MemberName]) -> String {
    let on_claims = members.iter().filter(|member| has_claims(member)).count();
    match entry.next_on_claims() {
        Some(next) if on_claims > 0 && on_claims == members.len() => next.to_owned(),
        Some(_) if on_claims > 0 || members.is_empty() => entry.next_for_both(),
        _ => entry.next.to_owned(),
    }
}

fn has_claims(member: &MemberName) -> bool {
    match member.typed() {
        MemberRef::Pool { .. } => false,
        MemberRef::Claims { .. } => true,
    }
}
