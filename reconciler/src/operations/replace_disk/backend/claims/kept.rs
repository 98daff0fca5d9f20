//! H32: the volumes that a replacement has kept, and when they may be deleted.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation;
use holdfast_crds::operations::replace_disk::KeptRecord;
use holdfast_crds::operations::replace_disk::RETAIN;
use holdfast_crds::reports::conditions::{ConditionType, FullyReplicatedReason, OutOfServiceReason};
use holdfast_crds::reports::status::{NodeLocalService, Time};
use holdfast_crds::resources::spec::ConsistencyMode;
use holdfast_crds::storage::claims::Volumes;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::ResourceExt as _;
use serde::Serialize;

use super::plan::bound_claim;
pub use super::storage::is_on_a_host;
use super::storage::{self, Shared};
use crate::site_requests::machines::has_other_identity;
use crate::site_requests::notice::Notice;
use crate::site_requests::pending::{is_hold_requested, pending, proof_is_pending};
use crate::site_requests::{Inventory, SiteView};

/// For how long an old disk is needed if [`has_one_copy`] was true when its member stopped.
pub const ONE_COPY: &str = "until you have checked that no object is missing: consistencyMode dangerous acknowledges a write after one copy, \
                            and no proof can find an object that only this member had";

/// The record for the volume of a claim that is about to be deleted. `since` is when its member was stopped.
pub fn record(
    site: &SiteView,
    member: &MemberName,
    claim: &PersistentVolumeClaim,
    successor: Option<PersistentVolumeClaim>,
    since: Option<Time>,
    now: Time,
) -> KeptRecord {
    // If this machine's clock is behind, a proof from before the hold must still not count.
    let mut record = KeptRecord::new(site.name(), member, claim, since.map_or(now, |since| since.max(now)));
    (record.one_copy, record.successor) = (has_one_copy(site), successor);
    record
}

/// The entries of `status.keptVolumes`.
pub fn listed(site: &SiteView) -> impl Iterator<Item = (&String, &KeptRecord)> {
    site.cluster.status.iter().flat_map(|status| &status.kept_volumes)
}

/// The record of a volume of this site, unless the volume has been offered to another claim since.
pub fn record_of(volume: &PersistentVolume, site: &SiteView) -> Option<KeptRecord> {
    last_record(volume, site).filter(|record| bound_claim(volume) == Some(&record.claim_uid))
}

/// The record on the volume itself.
pub fn mark_of(volume: &PersistentVolume, site: &SiteView) -> Option<KeptRecord> {
    let record: KeptRecord =
        serde_json::from_str(volume.annotations().get(annotation::volume::KEPT_FOR)?).ok()?;
    (record.site == site.name()).then_some(record)
}

/// The later of the records in the status and on the volume, whatever has become of the volume.
pub(super) fn last_record(volume: &PersistentVolume, site: &SiteView) -> Option<KeptRecord> {
    let listed = listed(site).find(|(name, _)| volume.metadata.name.as_ref() == Some(*name));
    mark_of(volume, site)
        .into_iter()
        .chain(listed.map(|(_, record)| record.clone()))
        .max_by_key(|it| it.replaced_at)
}

/// H31: whether a volume outlives its claim.
pub fn is_retained(volume: &PersistentVolume) -> bool {
    volume.spec.as_ref().and_then(|spec| spec.persistent_volume_reclaim_policy.as_deref()) == Some(RETAIN)
}

/// A kept volume, as `status` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KeptVolume {
    /// The name of the PersistentVolume.
    pub name: String,
    /// The member that used it.
    pub member: String,
    /// The claim that was bound to it.
    pub claim: String,
    /// When the claim was replaced.
    pub replaced_at: Time,
    /// Whether it is still needed.
    pub state: State,
    /// What else uses its storage, or why that is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<String>,
}

/// Whether a kept volume is still needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum State {
    /// Its claim still exists.
    InUse,
    /// It may have the only copy of some data.
    Needed,
    /// It may have objects that no other member ever had, and that no proof can find.
    MayHaveOnlyCopy,
    /// Another volume or a pool uses its storage.
    SharesStorage,
    /// The site does not need it, but it cannot be ruled out that something else uses its storage.
    MayShareStorage,
    /// A proof that began after its claim was replaced has verified the site and is still valid, and nothing else uses its storage.
    MayBeDeleted,
}

impl KeptVolume {
    /// What to do with it.
    pub fn advice(&self) -> String {
        let shared = self.shared.as_deref().unwrap_or_default();
        match self.state {
            State::SharesStorage => format!("do not delete or wipe it: {shared}"),
            State::MayShareStorage => format!("keep it until you have checked that nothing else uses its storage: {shared}"),
            State::InUse => "do not delete it: its claim still exists; to replace that, run `replace-claims` during a hold".to_owned(),
            State::Needed => "keep it until a new proof verifies the site".to_owned(),
            State::MayHaveOnlyCopy => format!("keep it {ONE_COPY}"),
            State::MayBeDeleted => format!("may be deleted: kubectl delete persistentvolume {}", self.name),
        }
    }
}

/// The kept volumes of a site, among volumes of all sites.
pub fn of_site(site: &SiteView, inventory: &Inventory) -> Vec<KeptVolume> {
    let proof_began = valid_proof(site);
    let by_proof = |volume: &PersistentVolume| {
        let record = record_of(volume, site)?;
        let phase = volume.status.as_ref().and_then(|status| status.phase.as_deref());
        let state = match phase {
            Some("Released" | "Failed") if record.one_copy => State::MayHaveOnlyCopy,
            Some("Released" | "Failed") if proof_began.is_some_and(|began| began > record.replaced_at) => {
                State::MayBeDeleted
            }
            Some("Released" | "Failed") => State::Needed,
            _ => State::InUse,
        };
        Some((record, state))
    };
    let is_spare = |volume: &PersistentVolume| matches!(by_proof(volume), Some((_, State::MayBeDeleted)));
    let kept = inventory.volumes.iter().filter_map(|volume| {
        let (KeptRecord { member, claim, replaced_at, .. }, state) = by_proof(volume)?;
        let others =
            inventory.volumes.iter().filter(|it| it.metadata.name != volume.metadata.name && !is_spare(it));
        let nodes = inventory.nodes.as_deref().map_err(String::as_str);
        let (state, shared) = match (state, storage::shared(volume, others, nodes)) {
            (State::Needed | State::MayHaveOnlyCopy | State::MayBeDeleted, Some(Shared::Yes(why))) => {
                (State::SharesStorage, Some(why))
            }
            (State::MayBeDeleted, Some(Shared::Maybe(why))) => (State::MayShareStorage, Some(why)),
            (State::MayBeDeleted, None) if has_other_files(site, &member, &claim) => {
                let why = format!("{member} uses only subdirectories of claim {claim}, and nothing has copied any other files");
                (State::MayShareStorage, Some(why))
            }
            _ => (state, None),
        };
        Some(KeptVolume { name: volume.name_any(), member, claim, replaced_at, state, shared })
    });
    kept.collect()
}

/// N177: whether a member has a `subPath` on this claim, so that its volume can have files that are not Garage's.
fn has_other_files(site: &SiteView, member: &str, claim: &str) -> bool {
    let node = site.members().find(|node| node.name_any() == member);
    let volumes = node.and_then(|node| Volumes::of_node(node.spec.storage.as_ref()).ok());
    volumes.iter().flat_map(Volumes::all).any(|it| it.sub_path.is_some() && it.claim_name(member) == claim)
}

/// Whether `replace-claims` has set volumes aside during the current hold.
pub fn are_set_aside(site: &SiteView, kept: &[KeptVolume]) -> bool {
    site.cluster.service().filter(|hold| hold.is_off() && is_hold_requested(&site.cluster)).is_some_and(
        |hold| {
            let mut of_hold = kept
                .iter()
                .filter(|it| it.member == hold.member() && Some(it.replaced_at) >= hold.phase_started_at)
                .peekable();
            of_hold.peek().is_some() && of_hold.all(|it| it.state != State::InUse)
        },
    )
}

/// The member that runs with another identity while its old volumes are kept and still needed. The record of its replacement is lost
/// if the GarageCluster was deleted and created again.
pub fn awaits_role<'k>(site: &SiteView, kept: &'k [KeptVolume]) -> Option<&'k str> {
    let needed = kept.iter().filter(|it| it.state == State::Needed).map(|it| it.member.as_str());
    needed
        .into_iter()
        .find(|member| site.members().any(|node| node.name_any() == *member && has_other_identity(node)))
}

/// A warning if a new claim could bind to a free volume that has the storage of the one that is kept.
pub fn reuse_warning(kept: &str, volumes: &[PersistentVolume]) -> Option<String> {
    let volume = volumes.iter().find(|volume| volume.name_any() == kept)?;
    let Shared::Yes(why) = storage::shared(volume, volumes.iter().filter(|it| is_free(it)), Ok(&[]))? else {
        return None;
    };
    Some(format!(
        "volume {kept} is kept, but the free {why}. If the new claim binds to it, the member runs on its old files, unless you \
         replace the disk behind it first"
    ))
}

/// Whether a claim could bind this volume.
pub(super) fn is_free(volume: &PersistentVolume) -> bool {
    volume.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Available")
}

/// H15: whether the newest objects may exist on a single member. The operator also knows the mode with which each process started.
pub(crate) fn has_one_copy(site: &SiteView) -> bool {
    site.cluster.spec.consistency_mode() == ConsistencyMode::Dangerous
        || site.has_hold_reason(OutOfServiceReason::NotProven)
            && site.cluster.service().is_some_and(|hold| hold.proven.is_some())
}

/// When the proof began that verifies the whole site now. Any notice, also a check that could not be made, is a doubt.
pub fn valid_proof(site: &SiteView) -> Option<Time> {
    let cluster = &site.cluster;
    let status = cluster.status.as_ref()?;
    let replicated = status.condition(ConditionType::FullyReplicated.as_str())?;
    let is_whole = replicated.reason == FullyReplicatedReason::Verified.as_str()
        || status.condition(ConditionType::FederationVerified.as_str()).is_some_and(|it| it.status == "True");
    let verified = replicated.status == "True" && is_whole;
    let at_rest = !cluster.service().is_some_and(NodeLocalService::is_under_way)
        && pending(cluster).is_empty()
        && !proof_is_pending(cluster);
    let began = status.redundancy.as_ref()?.verification.as_ref()?.started_at;
    began.filter(|_| verified && at_rest && !site.notices.iter().any(Notice::is_doubt))
}
