//! What the check of the disks has reported in the members' Pods.

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::ACCEPT_METADATA_LOSS;
use holdfast_crds::names::h16;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::status::Time;
use holdfast_crds::storage::claims::disk_name;
use holdfast_crds::storage::start::CHECK_DISKS;
use holdfast_crds::storage::start::Report;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::identity;
use crate::observe::kubernetes::is_of_gateway;
use crate::observe::{KubernetesView, Role};
use crate::site::problem::Problem;
use crate::site::render::disk_check::is_data_volume;
use crate::site::{Input, Memory, pods};

/// The report of the last run that has ended.
pub(crate) fn report(pod: &Pod) -> Option<Report> {
    let inits = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let check = inits.iter().find(|init| init.name == CHECK_DISKS)?;
    let end = check.state.iter().chain(&check.last_state).find_map(|state| state.terminated.as_ref())?;
    serde_json::from_str(end.message.as_deref()?).ok()
}

/// N154: the refusal that keeps Garage from starting in this Pod, with the disk that it is about.
pub(crate) fn refusal(member: &MemberName, node: &str, pod: &Pod) -> Option<Problem> {
    let why = report(pod)?.refusal?;
    let volume = pod.spec.as_ref()?.volumes.iter().flatten().find(|volume| volume.name == "metadata")?;
    let claim = volume.persistent_volume_claim.as_ref().map(|it| format!("claim {}", it.claim_name));
    let disk = claim.or_else(|| Some(volume.host_path.as_ref()?.path.clone()))?;
    let message = format!(
        "Pod {} of {member} does not start Garage on {disk} on Node {node}: {why:.800}",
        pod.name_any()
    );
    Some(Problem::new(PoolsReason::DiskRefused, message))
}

/// The Pods whose metadata disk was once empty while their data disks held blocks (N151).
pub(crate) struct FoundBlocks<'v> {
    /// Each with the time at which the check saw that.
    pub(crate) pods: Vec<(&'v Pod, Time)>,
    /// The value of `accept-metadata-loss` that fits exactly these.
    code: String,
    /// The value that an administrator has set.
    annotation: Option<&'v str>,
}

impl<'v> FoundBlocks<'v> {
    pub(crate) fn read(view: &'v KubernetesView) -> Option<Self> {
        let live = view.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        let mut pods: Vec<(&Pod, Time)> =
            live.filter_map(|pod| Some((pod.as_ref(), report(pod)?.blocks_found_at?))).collect();
        pods.sort_by_key(|(_, at)| *at);
        let times: String = pods.iter().map(|(_, at)| at.to_string()).collect();
        let code = format!("blocks-{:.12}", h16(&times));
        let annotation = view.cluster.annotation(ACCEPT_METADATA_LOSS).map(str::trim);
        (!pods.is_empty()).then_some(Self { pods, code, annotation })
    }

    /// Whether an administrator has given up exactly these blocks.
    pub(crate) fn is_accepted(&self) -> bool {
        self.annotation == Some(&self.code)
    }

    /// What an administrator must decide.
    pub(crate) fn message(&self) -> String {
        let (advice, code) = (self.advice(), &self.code);
        let typo = self.annotation.map(|other| format!("; its value '{other:.40}' is not that code"));
        format!(
            "{advice}. Only if those blocks may be deleted, set the annotation {ACCEPT_METADATA_LOSS}={code}{}",
            typo.unwrap_or_default()
        )
    }

    fn advice(&self) -> String {
        let mut members: Vec<String> =
            self.pods.iter().filter_map(|(pod, _)| Some(pods::member_of(pod)?.to_string())).collect();
        members.sort();
        let more = members.len().saturating_sub(3);
        members.truncate(3);
        members.extend((more > 0).then(|| format!("{more} more")));
        format!(
            "the data disks of {} hold blocks, but their metadata disks were empty, so the site gets no first layout and no blocks \
             repair. Give the members their old metadata disks; see 'Blocks without metadata' in the manual",
            members.join(", ")
        )
    }
}

/// N151: the blocks that keep a site without a layout from getting its first. While a change of the factor has set the layout aside,
/// Garage's answers are withheld, and that change decides.
pub(crate) fn before_first_layout<'v>(input: &Input<'v>) -> Option<FoundBlocks<'v>> {
    let (view, garage) = (&input.observation.kubernetes, &input.observation.garage);
    garage.core.as_ref().ok().filter(|core| !core.layout.roles.values().any(Role::is_storage))?;
    FoundBlocks::read(view).filter(|found| !found.is_accepted())
}

/// N151: what to do if no member has its recorded identity any more. Garage's answers are then refused as outdated.
pub(crate) fn on_every_member(input: &Input<'_>) -> Option<String> {
    let view = &input.observation.kubernetes;
    let found = FoundBlocks::read(view).filter(|_| input.observation.garage.core.is_err())?;
    let is_all = found.pods.len() == view.pods.iter().filter(|pod| !is_of_gateway(&pod.metadata)).count()
        && found.pods.iter().all(|(pod, _)| contradicts_record(pod, input.memory, view));
    is_all.then(|| {
        format!(
            "{}. To give up the blocks instead, delete the GarageCluster and its GarageNodes, and apply them again",
            found.advice()
        )
    })
}

/// H20: refuses a role to a member that has found blocks on data claims which its old identity never used. A proof would delete them.
pub(crate) fn check_new_claims(view: &KubernetesView, member: &MemberName) -> Result<(), String> {
    let Some(found) = FoundBlocks::read(view).filter(|it| !it.is_accepted()) else { return Ok(()) };
    let are_new = || {
        let (pod, _) = found.pods.iter().find(|(pod, _)| pods::member_of(pod).as_ref() == Some(member))?;
        let record = view.garage_nodes.as_ref()?.values().find(|it| it.member().as_ref() == Some(member))?;
        let last_seen = record.status.as_ref().filter(|it| !it.connected)?.last_seen?;
        let spec = pod.spec.as_ref()?;
        let mounts = || spec.containers.iter().flat_map(|it| it.volume_mounts.iter().flatten());
        let has_data = |volume: &str| {
            is_data_volume(volume) || mounts().any(|it| it.name == volume && is_data_volume(disk_name(it)))
        };
        let data = spec.volumes.iter().flatten().filter(|it| has_data(&it.name));
        let created = data.map(|it| {
            view.claims.get(&it.persistent_volume_claim.as_ref()?.claim_name)?.creation_timestamp()
        });
        Some(created.min()??.0 > last_seen.timestamp())
    };
    if are_new() != Some(true) {
        return Ok(());
    }
    Err(format!(
        "the data claims of {member} are new, but a volume of theirs already holds blocks, and a proof would delete those of another \
         member or site. Give it empty volumes. Only if these are its own blocks, or may be deleted, set the annotation \
         {ACCEPT_METADATA_LOSS}={}",
        found.code
    ))
}

/// The identity in a Pod: the one that Garage reports, or else the one that the check has read.
pub(crate) fn identity_in(pod: &Pod, memory: &Memory) -> Option<NodeId> {
    let running = identity::incarnation(pod).and_then(|run| memory.identities.get(&run).copied());
    running.or_else(|| report(pod)?.identity)
}

/// Whether the GarageNode of the Pod's member records another identity than the one in the Pod.
pub(crate) fn contradicts_record(pod: &Pod, memory: &Memory, view: &KubernetesView) -> bool {
    let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let record =
        pods::member_of(pod).and_then(|name| nodes.find(|node| node.member().as_ref() == Some(&name)));
    record.and_then(|node| node.node_id()).zip(identity_in(pod, memory)).is_some_and(|(old, new)| old != new)
}

/// Whether the identity in this Pod must not be recorded, because the member is meant to get its old metadata back.
pub(crate) fn is_provisional(pod: &Pod, input: &Input<'_>) -> bool {
    before_first_layout(input)
        .is_some_and(|found| found.pods.iter().any(|(it, _)| it.metadata.uid == pod.metadata.uid))
}
