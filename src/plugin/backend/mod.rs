//! What the commands do differently for each kind of member. [`claims`] replaces claims, and [`disk`] prepares the disks of a pool.

pub(crate) mod claims;
pub(crate) mod disk;
pub(crate) mod held;

use holdfast_crds::ids::MemberName;
use holdfast_crds::resources::node::GarageNode;
use holdfast_reconciler::site_requests::backend::has_claims;
pub(crate) use holdfast_reconciler::site_requests::backend::is_pod_of;
use serde_json::Value;

use crate::cluster::{Cluster, SiteView};
use crate::restore::Disk;
use crate::{Failure, request};

/// The script that prepares the disks of a held member or, with an image, the Job that does. An empty image is the default one.
pub(crate) async fn disk_steps(
    api: &Cluster,
    site: &SiteView,
    word: &str,
    new: disk::New,
    keep: &[String],
    on_system_disk: &[String],
    image: Option<&str>,
) -> Result<String, Failure> {
    let member = request::member_named(site, word)?;
    match member {
        MemberName::Pool { .. } => {
            let helper = match image {
                Some(image) => Some(disk::helper(api, site, &member, image).await?),
                None => None,
            };
            Ok(disk::text(site, word, new, keep, on_system_disk, helper.as_ref())?)
        }
        MemberName::Claims { .. } => Box::pin(claims::disk_job(api, site, &member, new, keep, image)).await,
    }
}

/// The spec of a Pod that can mount the disks of a held member, and those disks.
pub(crate) async fn access(
    api: &Cluster,
    site: &SiteView,
    member: &MemberName,
    image: &str,
) -> Result<(Value, Vec<Disk>), Failure> {
    match member {
        MemberName::Pool { .. } => {
            Ok(disk::access(site, member, &disk::helper(api, site, member, image).await?)?)
        }
        MemberName::Claims { .. } => Box::pin(claims::access(api, site, member, image)).await,
    }
}

/// The storage settings with which a member overrides those of its site.
pub(crate) fn own_storage<'s>(site: &'s SiteView, member: &MemberName) -> Option<&'s Value> {
    let node = site.members().find(|node| node.member().as_ref() == Some(member))?;
    node.spec.storage.as_ref().filter(|_| has_claims(member))
}

/// Whether `replace-claims` may have kept volumes of this site.
pub(crate) fn may_keep_volumes(site: &SiteView) -> bool {
    site.members().filter_map(GarageNode::member).any(|member| has_claims(&member))
}
