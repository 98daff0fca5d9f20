//! The claims of a member: which exist, and which are created or expanded (N67).

use std::collections::BTreeSet;

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::storage::claims::{BoundVolumes, Claim, ClaimSpec, Volume, Volumes, disk_name};
use holdfast_crds::text::units::{Quantity, amount};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use serde::Deserialize as _;
use serde_json::json;

use super::{rebuild, render, source};
use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::desired::model::{OnClaims, Site};
use crate::site::members::record::Record;
use crate::site::problem::Problem;
use crate::site::{Expansion, Input, SitePlan};

/// How long after a refused expansion the operator tries again.
const RETRY: SignedDuration = SignedDuration::from_mins(10);

pub(super) fn templates(set: &StatefulSet) -> impl Iterator<Item = &PersistentVolumeClaim> {
    set.spec.iter().flat_map(|spec| spec.volume_claim_templates.iter().flatten())
}

/// The volumes of a StatefulSet's Pod that name a claim, as volume and claim.
fn named_claims(set: &StatefulSet) -> impl Iterator<Item = (&str, &str)> {
    let pod = set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let volumes = pod.into_iter().flat_map(|pod| pod.volumes.iter().flatten());
    let disks = volumes.filter(|volume| is_disk(&volume.name));
    disks.filter_map(|it| Some((it.name.as_str(), it.persistent_volume_claim.as_ref()?.claim_name.as_str())))
}

fn is_disk(volume: &str) -> bool {
    let is_path = volume.strip_prefix("data-").is_some_and(|index| index.parse::<usize>().is_ok());
    volume == "metadata" || volume == "data" || is_path
}

/// Whether Kubernetes adds this volume to the StatefulSet's Pod from a claim template.
pub(super) fn has_template(set: &StatefulSet, volume: &str) -> bool {
    templates(set).any(|template| template.name_any() == volume)
}

fn generated_name(set: &StatefulSet, volume: &str) -> String {
    format!("{volume}-{}-0", set.name_any())
}

/// The claims that the Pod of a StatefulSet has its disks on.
pub(super) fn mounted_claims(set: &StatefulSet) -> impl Iterator<Item = String> {
    disks(set).map(|(_, claim)| claim)
}

/// The same with the name of each claim's volume.
fn disks(set: &StatefulSet) -> impl Iterator<Item = (String, String)> {
    let generated =
        templates(set).map(|template| (template.name_any(), generated_name(set, &template.name_any())));
    generated.chain(named_claims(set).map(|(volume, claim)| (volume.to_owned(), claim.to_owned())))
}

/// The members' claims that the cache lacks. One that the user created may not have the cluster's label.
pub(crate) fn not_cached(view: &KubernetesView) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for node in view.garage_nodes.iter().flat_map(|nodes| nodes.values()) {
        let Some(MemberName::Claims { garage_node }) = node.member() else { continue };
        let Ok(volumes) = Volumes::of_node(node.spec.storage.as_ref()) else { continue };
        names.extend(volumes.all().map(|volume| volume.claim_name(garage_node.as_str())));
    }
    names.retain(|name| !view.claims.contains_key(name));
    names
}

pub(super) fn requested(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(&claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0)
}

/// The size of a claim's volume. The API server accepts any request, whether or not the volume can grow.
fn capacity(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(&claim.status.as_ref()?.capacity.as_ref()?.get("storage")?.0)
}

/// The size of a bound claim's volume, which can be more than it asks for.
fn size(claim: &PersistentVolumeClaim) -> Option<&str> {
    capacity(claim).or_else(|| requested(claim)).filter(|_| is_bound(claim))
}

/// Whether this volume of a member is known to have at least this size.
pub(super) fn has_size(view: &KubernetesView, record: &Record, volume: &str, wanted: &Quantity) -> bool {
    let mut mounted = view.stateful_sets.get(&record.name).into_iter().flat_map(|set| disks(set));
    let claim = mounted.find(|(name, _)| name == volume).and_then(|(_, claim)| view.claims.get(&claim));
    claim.and_then(|claim| size(claim)).and_then(amount) >= amount(wanted.as_str())
}

/// What a bound claim has of the size that it asks for.
pub(super) fn granted(claim: &PersistentVolumeClaim) -> Option<&str> {
    requested(claim)
        .into_iter()
        .chain(capacity(claim))
        .filter(|_| is_bound(claim))
        .min_by_key(|size| amount(size))
}

/// The volumes that a StatefulSet runs its member with; `None` if it does not show them. A data path that was added later has no
/// claim template, so its size and class are taken from `wanted`.
pub(super) fn of_stateful_set(set: &StatefulSet, wanted: &Volumes) -> Option<Volumes> {
    let pod = set.spec.as_ref()?.template.spec.as_ref()?;
    let garage = pod.containers.iter().find(|container| container.name == "garage")?;
    let claim = |name: &str| {
        if let Some(template) = templates(set).find(|template| template.name_any() == name) {
            return Some(Claim::Managed(Box::new(ClaimSpec {
                size: Quantity::deserialize(json!(requested(template)?)).ok()?,
                storage_class_name: template.spec.as_ref()?.storage_class_name.clone(),
                access_modes: Vec::new(),
                selector: None,
                labels: std::collections::BTreeMap::new(),
                annotations: std::collections::BTreeMap::new(),
                data_source_ref: None,
            })));
        }
        let (_, claim) = named_claims(set).find(|(volume, _)| *volume == name)?;
        let same = wanted.all().find(|it| it.name == name && it.claim_name(&set.name_any()) == claim);
        Some(same.map_or_else(|| Claim::Existing(claim.to_owned()), |volume| volume.claim.clone()))
    };
    let mounts = garage.volume_mounts.iter().flatten().filter(|mount| is_disk(&mount.name));
    let all = mounts.filter_map(|mount| {
        Some(Volume {
            name: disk_name(mount).to_owned(),
            mount: mount.mount_path.clone(),
            claim: claim(&mount.name)?,
            sub_path: mount.sub_path.clone().filter(|path| !path.is_empty()),
            capacity: None,
            read_only: false,
        })
    });
    let (metadata, data): (Vec<Volume>, Vec<Volume>) = all.partition(|volume| volume.name == "metadata");
    Some(Volumes { metadata: metadata.into_iter().next()?, data })
}

/// Whether a volume is bound to the claim, so that it may hold data.
pub(super) fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    claim.spec.as_ref().and_then(|spec| spec.volume_name.as_ref()).is_some_and(|name| !name.is_empty())
}

/// `status.boundVolumes` of a member: what its GarageNode records, and what its claims show now.
pub(crate) fn bound(view: &KubernetesView, record: &Record) -> BoundVolumes {
    let mut bound = BoundVolumes::deserialize(&record.value["status"]["boundVolumes"]).unwrap_or_default();
    let pod = view.stateful_sets.get(&record.name).into_iter();
    for (volume, claim) in pod.flat_map(|set| disks(set)) {
        let granted = view.claims.get(&claim).and_then(|claim| granted(claim));
        bound.extend(granted.and_then(|size| Some((volume, Quantity::deserialize(json!(size)).ok()?))));
    }
    bound
}

/// Whether a claim without a volume asks for something that the spec has taken back. A claim from an older template may be
/// smaller than the spec, and is expanded later.
pub(super) fn asks_too_much(claim: &PersistentVolumeClaim, wanted: &ClaimSpec) -> bool {
    let class = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_ref());
    wanted.storage_class_name.as_ref().is_some_and(|wanted| class != Some(wanted))
        || requested(claim).and_then(amount) > amount(wanted.size.as_str())
}

/// Whether a claim or a claim template asks for something else than the spec does. A claim without a class gets the default one.
pub(super) fn differs(claim: &PersistentVolumeClaim, wanted: &ClaimSpec) -> bool {
    let Some(spec) = &claim.spec else { return true };
    wanted.storage_class_name.as_ref().is_some_and(|class| spec.storage_class_name.as_ref() != Some(class))
        || spec.access_modes.as_ref() != Some(&wanted.access_modes)
        || spec.selector != wanted.selector
        || requested(claim).and_then(amount) != amount(wanted.size.as_str())
}

/// Whether the claim templates of a StatefulSet, which cannot be changed, contradict the spec. One that has no template for a
/// volume names its claim directly, and a claim can be larger than its template.
pub(super) fn templates_contradict(set: &StatefulSet, wanted: &Volumes, has_data: bool) -> bool {
    templates(set).any(|template| {
        let volume = wanted.all().find(|volume| volume.name == template.name_any());
        let class = template.spec.as_ref().and_then(|spec| spec.storage_class_name.as_ref());
        // N126: Kubernetes would create a missing claim from the backup that the template names.
        source::of(template).is_some()
            || volume.and_then(Volume::managed).is_none_or(|spec| {
                let is_other = differs(template, spec) || class != spec.storage_class_name.as_ref();
                !has_data && (is_other || spec.data_source_ref.is_some())
            })
    })
}

/// Creates the missing claims of a member that is about to run, and expands those that are smaller than the spec.
pub(super) fn plan(
    site: &Site,
    member: &OnClaims,
    input: &Input<'_>,
    now: Timestamp,
    step: &mut SitePlan,
    problems: &mut Vec<Problem>,
) {
    for volume in member.volumes.iter().flat_map(Volumes::all) {
        let Some(wanted) = volume.managed() else { continue };
        let name = volume.claim_name(member.name());
        let Some(claim) = input.observation.kubernetes.claims.get(&name) else {
            match source::for_new(site, &input.observation.kubernetes, &name, wanted) {
                Ok(source) => {
                    step.actions.push(Action::Create(render::claim(site, member, &name, wanted, source)));
                }
                Err(problem) => problems.push(problem),
            }
            continue;
        };
        // A claim that a rebuild replaces need not grow.
        let cluster = &input.observation.kubernetes.cluster;
        if rebuild::has_other_class(claim, wanted) && cluster.rebuild().allows_changes()
            || cluster.awaits_copy()
        {
            continue;
        }
        let asked = wanted.size.as_str();
        // Kubernetes lowers a request that was not granted, but only to a size above that of the volume.
        let is_due =
            |has: &&str| amount(has) != amount(asked) && granted(claim).and_then(amount) < amount(asked);
        let Some(has) = requested(claim).filter(is_due) else { continue };
        let refused = input.memory.unexpanded.get(&name);
        if !is_bound(claim) || refused.is_some_and(|it| it.size == asked && now.duration_since(it.at) < RETRY)
        {
            continue;
        }
        let request = ["spec", "resources", "requests", "storage"];
        let patch = PatchBuilder::new()
            .test(["metadata", "uid"], claim.uid())
            .test(request, has)
            .replace(request, asked);
        let target = Target::namespaced(Kind::PersistentVolumeClaim, &site.id.namespace, &name);
        let attempt = Expansion { claim: name, size: asked.to_owned(), at: now, refusal: String::new() };
        step.expansions.insert(step.actions.len(), attempt);
        step.actions.push(Action::Patch { target, status: false, patch: patch.build(), dry_run: false });
    }
}

/// Names the first claim that is smaller than the spec. The member runs all the same.
pub(crate) fn note(warnings: &mut Vec<String>, site: &Site, input: &Input<'_>) {
    let volumes = site.claims.iter().flat_map(|member| {
        member.volumes.iter().flat_map(Volumes::all).map(|volume| (volume.claim_name(member.name()), volume))
    });
    let mut small = volumes.filter(|_| !input.observation.kubernetes.cluster.awaits_copy()).filter_map(|(name, volume)| {
        let (claim, asked) = (input.observation.kubernetes.claims.get(&name)?, volume.managed()?.size.as_str());
        let has = size(claim).filter(|has| amount(has) < amount(asked))?;
        Some(match input.memory.unexpanded.get(&name).filter(|it| it.size == asked) {
            Some(refused) => format!(
                "claim {name} cannot be expanded to {asked} ({}), and the operator tries again every {} minutes: allow expansion \
                 in its StorageClass, set the size back to {has}, or {}",
                refused.refusal,
                RETRY.as_mins(),
                Remedies::of(&input.observation.kubernetes.cluster).advise(Remedy::Hold, "hold its member and replace the claim")
            ),
            None => format!(
                "claim {name} has {has} instead of {asked}: if that lasts, run `kubectl describe pvc -n {} {name}`, or set the size \
                 back to {has}",
                site.id.namespace
            ),
        })
    });
    if let Some(first) = small.next() {
        warnings.push(match small.count() {
            0 => first,
            more => format!("{first} (and {more} more)"),
        });
    }
}
