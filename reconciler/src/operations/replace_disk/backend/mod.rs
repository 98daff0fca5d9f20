//! What a replacement needs to know and to do for each kind of member. The steps themselves are the same for both.

pub mod claims;
pub mod disk;
pub mod permit;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::REPLACE_DISK_IMAGE;
use holdfast_crds::operations::replace_disk::{Record, Step, Swap, VolumeOfClaim};
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod, PodSpec};
use serde_json::{Value, json};

use self::claims::Member;
use self::disk::aside;
use super::check;
use super::helper_pod::Helper;
use super::next::Next;
use crate::act::Action;
use crate::site_requests::api::Permission;
use crate::site_requests::machines::Machine;
use crate::site_requests::{Api, Error, SiteView};

/// The state of a member's disks.
#[derive(Debug, Clone)]
pub(crate) struct Disks {
    /// H30: whether the member is stopped well enough to replace them.
    pub stopped: Result<(), String>,
    /// The selected directories of a pool.
    pub directories: Vec<String>,
    /// The volumes that its selected claims are bound to.
    pub volumes: VolumeOfClaim,
    /// Gives those of them the reclaim policy `Retain` that lack it.
    pub retain: Vec<Action>,
    /// What is left to do until its old volumes are set aside or, in a cancellation, back. The error says why that is impossible.
    pub rearrange: Result<Option<Next>, String>,
    /// U11: what is left to do until the claims through which a copy reads exist or, after it, are gone.
    pub sources: Option<Next>,
    /// The new claims that do not exist yet.
    pub missing: Vec<PersistentVolumeClaim>,
    /// One of its claims is being deleted.
    pub is_deleting: bool,
    /// The Pod that must work on the disks, if one must.
    pub pod: Option<Pod>,
    /// What an administrator must do before the member is stopped.
    pub(crate) before_hold: Option<String>,
    /// What an administrator must do before that Pod can run.
    pub before_check: Option<String>,
    /// What to do about disks that fail the check.
    pub if_refused: String,
    /// What an administrator must do before the member starts.
    pub before_release: Option<String>,
}

impl Default for Disks {
    fn default() -> Self {
        let unread = || "the member's disks were not read".to_owned();
        Self {
            stopped: Err(unread()),
            directories: Vec::new(),
            volumes: VolumeOfClaim::new(),
            retain: Vec::new(),
            rearrange: Ok(Some(Next::Attention(unread()))),
            sources: None,
            missing: Vec::new(),
            is_deleting: false,
            pod: None,
            before_hold: None,
            before_check: None,
            if_refused: "Correct that".to_owned(),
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

/// A volume of Garage's Pod.
pub struct Disk {
    /// Where Garage sees it.
    pub mount: String,
    /// Its source, as in a Pod's `volumes`.
    pub source: Value,
    /// The directory of that source that is mounted, unless it is the root.
    pub sub_path: Option<String>,
}

/// The objects behind a member's disks, as they were read.
#[derive(Debug, Clone)]
pub enum Objects {
    /// What the Pods of a pool are derived from.
    Pool(Box<Helper>),
    /// A member on claims.
    Claims(Box<Member>),
}

/// What the user of the plugin must be allowed to do, beyond reading and making requests.
pub fn permissions(swap: &Swap<'_>) -> Vec<Permission> {
    let mut all = vec![("create", "pods", true), ("delete", "pods", true)];
    all.extend((!swap.is_tied_to_node()).then_some(("patch", "persistentvolumes", false)));
    all
}

/// The image of the Pods that work on the disks; empty for the default.
pub(crate) fn image<'a>(site: &'a SiteView, record: &'a Record) -> &'a str {
    // Only the operator's program can copy volumes.
    site.cluster.annotation(REPLACE_DISK_IMAGE).filter(|_| !record.copies).map_or(&record.image, str::trim)
}

impl Objects {
    /// Reads those of the member of a replacement.
    pub async fn read(api: &Api, site: &SiteView, record: &Record) -> Result<Self, Error> {
        Ok(match &record.member {
            MemberName::Pool { .. } => Self::Pool(Box::new(
                Box::pin(disk::helper(api, site, &record.member, image(site, record))).await?,
            )),
            MemberName::Claims { .. } => {
                let mut member = Box::pin(Member::read(api, site, &record.member)).await?;
                for (claim, name) in
                    record.old_volumes.iter().filter(|_| record.step == Step::Cancel || record.copies)
                {
                    member.old.extend(Box::pin(api.volume(name)).await?);
                    if record.copies {
                        member.sources.extend(Box::pin(api.get(&claims::copy::source_name(claim))).await?);
                    }
                }
                Self::Claims(Box::new(member))
            }
        })
    }

    /// Names the old disks, and refuses a selection that the member does not have. The warnings are about `volumes`.
    pub fn preview(
        &self,
        site: &SiteView,
        swap: &Swap<'_>,
        volumes: &[PersistentVolume],
    ) -> Result<Preview, Error> {
        match self {
            Self::Pool(_) => disk::swap::preview(site, swap),
            Self::Claims(member) => claims::fresh::preview(site, member, swap, volumes),
        }
    }

    /// H31: gives the selected volumes the reclaim policy `Retain`.
    pub fn retain(&self, swap: &Swap<'_>) -> Vec<Action> {
        match self {
            Self::Pool(_) => Vec::new(),
            Self::Claims(member) => member.retain(swap.new),
        }
    }

    /// The state of the disks. `machine` is the Node that had the old ones.
    pub(crate) fn disks(
        &self,
        site: &SiteView,
        record: &Record,
        machine: Machine,
        now: Time,
    ) -> Result<Disks, Error> {
        let (mut disks, claims) = match self {
            Self::Pool(_) => (disk::swap::disks(site, &record.swap(), machine)?, Vec::new()),
            Self::Claims(member) => (claims::fresh::disks(site, member, record, now), member.claim_uids()),
        };
        if let Some(spec) = self.task(site, record, machine)? {
            let Record { started_at, step, step_since, to_node, on_system_disk, .. } = record;
            let subject =
                json!([started_at, step, step_since, to_node, on_system_disk, image(site, record), claims]);
            disks.pod = Some(check::pod(site, &check::name(record), &spec, &subject)?);
        }
        Ok(disks)
    }

    /// H46: the spec of the Pod that checks that the new disks are empty and prepares them, or that moves metadata (U10).
    pub(crate) fn task(
        &self,
        site: &SiteView,
        record: &Record,
        machine: Machine,
    ) -> Result<Option<Value>, Error> {
        let swap = record.swap();
        let direction =
            if record.step == Step::Cancel { aside::Direction::Back } else { aside::Direction::Aside };
        // Garage may already run on a Node that the pool selects.
        if swap.successor().is_some_and(|successor| site.record_of(&successor).is_some()) {
            return Ok(None);
        }
        Ok(Some(match (self, swap.in_place) {
            (Self::Pool(helper), Some(identity)) => {
                aside::pod(site, swap.member, identity, direction, helper)?
            }
            (Self::Pool(helper), None) => disk::swap::check(site, &swap, helper)?,
            (Self::Claims(member), _) => {
                let nodes = claims::fresh::nodes(site, &swap, machine);
                let mut spec = claims::helper::check(
                    &member.workload,
                    &member.mounted,
                    &swap,
                    &nodes,
                    image(site, record),
                );
                if record.copies {
                    claims::copy::extend(&mut spec, member, record);
                }
                spec
            }
        }))
    }

    /// H50: why the member must keep running until it can get new volumes.
    pub(crate) async fn lack_of_volumes(
        &self,
        api: &Api,
        site: &SiteView,
        record: &Record,
        machine: Machine,
    ) -> Result<Option<String>, Error> {
        match self {
            Self::Pool(_) => Ok(None),
            Self::Claims(member) => {
                Box::pin(claims::fresh::lack_of_volumes(api, site, member, record, machine)).await
            }
        }
    }

    /// The template of the member's Pod.
    pub(crate) fn template(&self) -> Option<&PodSpec> {
        match self {
            Self::Pool(helper) => Some(&helper.template),
            Self::Claims(member) => member.workload.spec.as_ref()?.template.spec.as_ref(),
        }
    }

    /// H50: the object for the new disks that the API server would refuse, and why.
    pub(crate) async fn refusal(&self, api: &Api, record: &Record) -> Option<String> {
        match self {
            Self::Pool(_) => None,
            Self::Claims(member) => {
                Box::pin(claims::fresh::refusal(api, member, &record.new, record.copies)).await
            }
        }
    }
}
