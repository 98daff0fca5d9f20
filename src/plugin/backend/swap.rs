//! What `replace-disk` needs to know and to do for each kind of member. The steps themselves are the same for both.

use std::collections::BTreeMap;

use holdfast_crds::ids::{MemberName, MemberRef, NodeId};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::Value;

use super::claims::{self, Selection};
use super::disk::{self, aside};
use crate::Failure;
use crate::cluster::{Cluster, Site};
use crate::machines::Machine;

/// The disks that are to be new.
#[derive(Debug, Clone, Copy)]
pub struct Swap<'a> {
    /// Their member.
    pub member: &'a MemberName,
    /// Which of its disks.
    pub new: &'a Selection,
    /// The Node that has the new disks, if the member moves.
    pub to_node: Option<&'a str>,
    /// The directories of a pool that need no disk of their own.
    pub on_system_disk: &'a [String],
    /// U10: no disk of a pool is swapped. The metadata of this identity moves into a subdirectory instead.
    pub in_place: Option<NodeId>,
}

/// The PersistentVolume of each claim.
pub type VolumeOfClaim = BTreeMap<String, String>;

/// The state of a held member's disks.
#[derive(Debug, Clone)]
pub struct Disks {
    /// H30: whether the member is stopped well enough to replace them.
    pub stopped: Result<(), String>,
    /// The selected directories of a pool.
    pub directories: Vec<String>,
    /// The volumes that its selected claims are bound to.
    pub volumes: VolumeOfClaim,
    /// The new claims that do not exist yet.
    pub missing: Vec<PersistentVolumeClaim>,
    /// One of its claims is being deleted.
    pub is_deleting: bool,
    /// Whether a Pod must check the new disks.
    pub needs_check: bool,
    /// What an administrator must do before that Pod can run.
    pub before_check: Option<String>,
    /// What an administrator must do before the member starts.
    pub before_release: Option<String>,
}

impl Default for Disks {
    fn default() -> Self {
        Self {
            stopped: Err("the member's disks were not read".to_owned()),
            directories: Vec::new(),
            volumes: BTreeMap::new(),
            missing: Vec::new(),
            is_deleting: false,
            needs_check: true,
            before_check: None,
            before_release: None,
        }
    }
}

/// What the plan says about the disks.
#[derive(Debug, Default)]
pub struct Preview {
    /// The old disks.
    pub old: Vec<String>,
    /// A provisioner would create the new volumes where it created the old ones, unless the disk is swapped in between.
    pub may_get_same_disk: bool,
    /// What is allowed but deserves notice.
    pub warnings: Vec<String>,
}

/// A verb, a core resource, and whether that is in a namespace.
pub type Permission = (&'static str, &'static str, bool);

impl Swap<'_> {
    /// Whether the member is tied to its Node. Its disks are then swapped physically, and it can move only by leaving its role to
    /// the member of another Node (R12). Otherwise the command sets its volumes aside, and new ones may be anywhere.
    pub fn is_tied_to_node(&self) -> bool {
        !super::has_claims(self.member)
    }

    /// The member that takes over the role, if that is another one.
    pub fn successor(&self) -> Option<MemberName> {
        match self.member.typed() {
            MemberRef::Pool { pool, .. } => MemberName::in_pool(pool.as_str(), self.to_node?),
            MemberRef::Claims { .. } => None,
        }
    }

    /// The word for one of its disks.
    pub fn noun(&self) -> &'static str {
        if self.is_tied_to_node() { "disk" } else { "volume" }
    }

    /// What the user must be allowed to do, beyond reading and making requests.
    pub fn permissions(&self) -> Vec<Permission> {
        let mut all = vec![("create", "pods", true), ("delete", "pods", true)];
        if !self.is_tied_to_node() {
            all.extend(["create", "delete"].map(|verb| (verb, "persistentvolumeclaims", true)));
            all.push(("patch", "persistentvolumes", false));
        }
        all
    }

    /// Names the old disks, and refuses a selection that the member does not have.
    pub async fn preview(&self, api: &Cluster, site: &Site) -> Result<Preview, Failure> {
        match self.member.typed() {
            MemberRef::Pool { .. } => disk::swap::preview(site, self),
            MemberRef::Claims { .. } => Box::pin(claims::fresh::preview(api, site, self)).await,
        }
    }

    /// Reads the disks. `machine` is the Node that had the old ones.
    pub async fn read(&self, api: &Cluster, site: &Site, machine: Machine) -> Result<Disks, Failure> {
        match self.member.typed() {
            MemberRef::Pool { .. } => disk::swap::disks(site, self, machine),
            MemberRef::Claims { .. } => Box::pin(claims::fresh::read(api, site, self)).await,
        }
    }

    /// H46: the spec of the Pod that checks that the new disks are empty, and prepares them.
    pub async fn check(
        &self,
        api: &Cluster,
        site: &Site,
        machine: Machine,
        image: &str,
    ) -> Result<Value, Failure> {
        match self.member.typed() {
            MemberRef::Pool { .. } => {
                let helper = disk::helper(api, site, self.member, image).await?;
                match self.in_place {
                    Some(identity) => {
                        aside::pod(site, self.member, identity, aside::Direction::Aside, &helper)
                    }
                    None => disk::swap::check(site, self, &helper),
                }
            }
            MemberRef::Claims { .. } => Box::pin(claims::fresh::check(api, site, self, machine, image)).await,
        }
    }

    /// H50: the object for the new disks that the API server would refuse, and why.
    pub async fn refusal(&self, api: &Cluster, site: &Site) -> Result<Option<String>, Failure> {
        match self.member.typed() {
            MemberRef::Pool { .. } => Ok(None),
            MemberRef::Claims { .. } => Box::pin(claims::fresh::refusal(api, site, self)).await,
        }
    }

    /// Protects disks that failed the check, and returns what to do about them.
    pub async fn reject(&self, api: &Cluster, site: &Site) -> Result<String, Failure> {
        match self.member.typed() {
            MemberRef::Pool { .. } => Ok("Correct that".to_owned()),
            MemberRef::Claims { .. } => Box::pin(claims::fresh::reject(api, site, self)).await,
        }
    }
}
