//! What the status says about the members' disks: `DisksHealthy`, the full ones, and whether uploads fail (N211, N213).

use std::collections::BTreeSet;

use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::replace_disk::METADATA;
use holdfast_crds::reports::conditions::{Condition, DisksReason};
use holdfast_crds::reports::details::{DiskFault, FailedDisk, FullDisk};
use holdfast_crds::resources::spec::ConsistencyMode;
use holdfast_crds::text::list;
use kube::ResourceExt as _;

use crate::observe::disks::refusing;
use crate::observe::evaluate::{Disk, Room};
use crate::observe::{Core, KubernetesView, Observation, ZoneRedundancy, evaluate};

/// The most members in a message.
const NAMED: usize = 3;

/// `DisksHealthy`; `None` if nothing tests the volumes and no fault is known.
pub(crate) fn condition(observation: &Observation) -> Option<Condition<DisksReason>> {
    let disks = &observation.garage.disks;
    if !disks.failed.is_empty() {
        let each = disks
            .failed
            .chunk_by(|a, b| a.member == b.member)
            .map(|it| describe(&observation.kubernetes, it));
        return Some(Condition::no(DisksReason::DiskFailed, list::separated(each, NAMED, "; ")));
    }
    disks.are_watched.then(|| match &disks.untested[..] {
        [] => Condition::yes(DisksReason::Tested, "no volume of a running member has failed".to_owned()),
        all => Condition::unknown(DisksReason::NotTested, list::separated(all, NAMED, "; ")),
    })
}

/// The failed volumes of one member, and what to do about them.
pub(crate) fn describe(view: &KubernetesView, failed: &[FailedDisk]) -> String {
    let cluster = &view.cluster;
    let has_one_claim = |member: &str| {
        view.garage_nodes.as_ref().and_then(|it| it.get(member)).is_some_and(|it| it.has_one_claim())
    };
    let (member, new) = match failed {
        [] => return String::new(),
        [first, ..] if has_one_claim(&first.member) => (&first.member, "all"),
        [only] => (&only.member, only.volume.as_str()),
        [first, ..] => {
            (&first.member, if failed.iter().any(|it| it.volume == METADATA) { "all" } else { "data" })
        }
    };
    let hangs = if failed.iter().any(|it| it.fault == DiskFault::Hanging) {
        "restart the machine if that lasts, and if the disk is broken, "
    } else {
        ""
    };
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let replace = format!("run `kubectl holdfast replace-disk -n {namespace} {name} {member} --new {new}`");
    let what = list::separated(failed, NAMED, ", and ");
    format!("{what}: {hangs}{}", Remedies::of(cluster).advise(Remedy::Rescue, &replace))
}

/// `status.details.fullDisks`. The entries of a member stay as they are while its free space is not known.
pub(crate) fn full(observation: &Observation) -> Vec<FullDisk> {
    let view = &observation.kubernetes;
    let stored = view.cluster.full_disks();
    let (Ok(core), Some(nodes)) = (&observation.garage.core, &view.garage_nodes) else {
        return stored.to_vec();
    };
    let mut all = Vec::new();
    for (member, id) in nodes.values().filter_map(|it| Some((it.member()?.to_string(), it.node_id()?))) {
        match core.nodes.get(&id).filter(|it| it.is_up && !matches!(evaluate::room(it), Room::Unknown(_))) {
            Some(state) => all.extend(evaluate::full_disks(state).map(|disk| FullDisk {
                member: member.clone(),
                volume: if disk == Disk::Data { "data" } else { METADATA }.to_owned(),
            })),
            None => all.extend(stored.iter().filter(|it| it.member == member).cloned()),
        }
    }
    all
}

/// N213: why uploads fail although enough nodes are up.
pub(super) fn refused_writes(observation: &Observation, core: &Core, factor: usize) -> Option<String> {
    let refusing = refusing(&observation.garage.disks, core, evaluate::storage_nodes(core));
    let unable: Vec<_> = evaluate::storage_nodes(core)
        .filter(|id| refusing.contains(id) || !evaluate::is_up(core, *id))
        .collect();
    let zones = |nodes: &mut dyn Iterator<Item = _>| {
        nodes.filter_map(|id| Some(&core.layout.roles.get(&id)?.zone)).collect::<BTreeSet<_>>().len()
    };
    let has_one_copy_in_each_zone = core.layout.parameters.zone_redundancy == ZoneRedundancy::Maximum
        && zones(&mut evaluate::storage_nodes(core)) >= factor;
    let copies = if has_one_copy_in_each_zone { zones(&mut unable.iter().copied()) } else { unable.len() };
    let is_dangerous = observation.kubernetes.cluster.spec.consistency_mode() == ConsistencyMode::Dangerous;
    let quorum = if is_dangerous { 1 } else { factor / 2 + 1 };
    let share = if evaluate::storage_nodes(core).count() > factor.max(unable.len()) { "some " } else { "" };
    (!refusing.is_empty() && copies + quorum > factor).then(|| {
        let nodes = list::separated(refusing.iter().map(holdfast_crds::ids::NodeId::short), NAMED, ", ");
        let mut versions = refusing.iter().filter_map(|id| core.nodes.get(id)?.version.as_deref());
        let lost = if versions.all(|it| evaluate::notices_failed_writes(Some(it))) {
            ""
        } else {
            "; stop the clients, because Garage before 2.3.0 can acknowledge such an upload and lose it"
        };
        format!("{share}uploads fail, because of a full or failed disk on {nodes}{lost}")
    })
}
