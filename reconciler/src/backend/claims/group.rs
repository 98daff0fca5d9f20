//! The default storage group: one generated GarageNode for each of `spec.storage.replicas` (N63).

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{label, tag};
use holdfast_crds::operations::replace_disk::successor::{is_named_for, is_successor_name};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::v1beta2::{GarageCluster, StorageTier};
use holdfast_crds::storage::claims::{
    Claim, GroupMember, Volume, Volumes, group_capacity, group_size, group_storage, is_manual, slot_name,
};
use holdfast_crds::storage::fsync::Fsync;
use holdfast_crds::text::units::{Quantity, amount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::{places, volumes};
use crate::act::{Action, Kind, Object, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::members::record::Record;
use crate::site::members::removed;
use crate::site::members::startup::waits;
use crate::site::problem::Problem;
use crate::site::render::labels;
use crate::site::resources::owners::{self, is_ours};

/// The most members of a default group.
pub(super) const LIMIT: usize = 50;
/// The fields of a generated spec that are removed when the cluster no longer has them.
const OPTIONAL: [&str; 5] = ["tags", "zoneFrom", "network", "env", "envFrom"];

/// The slot that a generated GarageNode fills. garage-operator fills a slot under another name after it replaced a member.
pub(super) fn slot(record: &Record) -> &str {
    record.value["metadata"]["labels"][label::AUTO_NODE_SLOT].as_str().unwrap_or(&record.name)
}

/// `status.groupMembers`.
pub(super) fn recorded(cluster: &GarageCluster) -> &[GroupMember] {
    cluster.status.as_ref().map_or(&[], |status| &status.group_members)
}

/// The slot of the member with this name, also after its GarageNode is gone.
pub(crate) fn slot_of<'a>(cluster: &'a GarageCluster, name: &'a str) -> &'a str {
    recorded(cluster).iter().find(|it| it.garage_node == name).map_or(name, |it| &it.slot)
}

/// The name of the member in a slot, also after its GarageNode is gone.
pub(super) fn name_in<'a>(cluster: &'a GarageCluster, slot: &'a str) -> &'a str {
    recorded(cluster).iter().find(|it| it.slot == slot).map_or(slot, |it| &it.garage_node)
}

/// The `existingClaim` of each volume that has one.
pub(super) fn existing_claims(volumes: &Volumes) -> BTreeMap<String, String> {
    let existing = |volume: &Volume| match &volume.claim {
        Claim::Existing(claim) => Some((volume.name.clone(), claim.clone())),
        Claim::Managed(_) => None,
    };
    volumes.all().filter_map(existing).collect()
}

/// Whether a generated GarageNode names an `existingClaim`.
pub(crate) fn has_existing_claims(view: &KubernetesView) -> bool {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let is_cluster = |owner: &OwnerReference| Some(&owner.uid) == view.cluster.metadata.uid.as_ref();
    let generated = nodes.filter(|node| node.metadata.owner_references.iter().flatten().any(is_cluster));
    let mut volumes = generated.filter_map(|node| Volumes::of_node(node.spec.storage.as_ref()).ok());
    volumes.any(|volumes| !existing_claims(&volumes).is_empty())
}

/// Creates and updates the group's GarageNodes. `may_change` is false while the members are left as they are.
pub(crate) fn plan(
    site: &Site,
    view: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    may_change: bool,
    actions: &mut Vec<Action>,
    problems: &mut Vec<Problem>,
) {
    let cluster = &view.cluster;
    let Some(tier) = &cluster.spec.storage else { return };
    let on_claims: Vec<&Record> = records.values().filter(|it| it.pair.garage_node().is_some()).collect();
    let generated =
        || on_claims.iter().copied().filter(|it| is_ours(&site.id, &it.value) && !it.is_deleted());
    if is_manual(&cluster.spec) {
        actions.extend(generated().filter(|_| may_change).map(|record| hand_over(site, record)));
        return;
    }
    let orphans = orphans(site, view, &on_claims);
    actions.extend(
        orphans.iter().filter(|_| may_change).filter_map(|it| owners::adopt_garage_node(&site.id, it)),
    );
    let replicas = group_size(&cluster.spec);
    if replicas > LIMIT {
        let message = format!("spec.storage.replicas is {replicas}, but the limit is {LIMIT}: lower it");
        problems.push(Problem::new(PoolsReason::MemberLimitExceeded, message));
        return;
    }
    let slots: Vec<String> = (0..replicas).map(|ordinal| slot_name(&site.id.name, ordinal)).collect();
    let is_left_out =
        |record: &&Record| !record.is_to_be_removed && !slots.iter().any(|name| name == slot(record));
    for record in generated().filter(is_left_out) {
        problems.push(Problem::new(
            PoolsReason::RemovalNotManaged,
            format!(
                "spec.storage.replicas is {replicas}, which leaves out {}. The operator keeps that member running, because it may \
                 hold data: raise spec.storage.replicas again, or run `kubectl holdfast remove CLUSTER MEMBER`",
                record.pair
            ),
        ));
    }
    if replicas == 0 {
        return;
    }
    let wanted = match Wanted::read(tier) {
        Ok(wanted) => wanted,
        Err(why) => {
            let message = format!("the default storage group stays as it is, because spec.{why}");
            problems.push(Problem::new(PoolsReason::ConfigurationInvalid, message));
            return;
        }
    };
    let forbidden = generated().filter(|record| record.has_data()).find_map(|record| {
        let before = Volumes::of_node(Some(&record.value["spec"]["storage"])).ok()?;
        let after = Volumes::of_node(Some(&wanted.storage_of(record))).ok()?;
        let mut before = before.as_bound(&volumes::bound(view, record));
        if cluster.rebuild().allows_changes() {
            before = before.as_rebuilt(&after);
        }
        before.forbidden_changes(&after, false, None).into_iter().next()
    });
    if let Some(why) = &forbidden {
        let message = format!("the default storage group keeps its members and their volumes, because {why}");
        problems.push(Problem::new(PoolsReason::UnsafeChange, message));
    }
    let excluded = removed::excluded(view);
    let known = places::known(view);
    actions.extend(places::mark_claims(view).into_iter().filter(|_| may_change));
    let members = slots.iter().enumerate().flat_map(|(ordinal, place)| {
        let mut names: Vec<&str> =
            known.iter().filter(|it| it.slot == *place).map(|it| &*it.garage_node).collect();
        names.extend(names.is_empty().then_some(place.as_str()));
        let is_shared = names.len() > 1;
        names.into_iter().map(move |name| (ordinal, place, name, is_shared))
    });
    for (ordinal, place, name, is_shared) in members {
        if excluded.iter().any(|member| member.garage_node() == Some(name)) {
            problems.extend(removed::in_the_way(view, name));
            continue;
        }
        let fills = |record: &Record| slot(record) == place && (!is_shared || record.name == name);
        let filled = generated().find(|record| fills(record));
        let unowned = || {
            let named = on_claims.iter().find(|record| record.name == name);
            named.or_else(|| orphans.iter().find(|record| fills(record))).copied()
        };
        let Some(record) = filled.or_else(unowned) else {
            problems.push(waits(format!("{name} waits for its GarageNode")));
            if may_change && forbidden.is_none() {
                let mut spec = wanted.spec(site, tier, ordinal, name);
                if let Some(member) = known.iter().find(|it| it.garage_node == name) {
                    spec.insert("storage".into(), wanted.storage_with(&member.existing_claims));
                }
                if is_shared && is_successor_name(name) {
                    keep_fsync(&mut spec, |_| true);
                }
                actions.push(create(site, label::TIER_STORAGE, place, name, &spec.into()));
            }
            continue;
        };
        // One that somebody else created under the slot's name counts as hand-written.
        if filled.is_none() || !may_change || record.is_suspended() {
            continue;
        }
        let mut spec = wanted.spec(site, tier, ordinal, &record.name);
        spec.insert("storage".into(), wanted.storage_of(record));
        let has = |it: Fsync| is_successor_name(name) && record.value["spec"]["storage"][it.field()] == true;
        keep_fsync(&mut spec, |it| has(it) && (is_shared || it.is_on(&view.cluster)));
        if forbidden.is_some() {
            spec.retain(|key, _| key != "storage" && key != "capacity");
        } else if wanted.exceeds_grant(view, record) {
            spec.retain(|key, _| key != "capacity");
        }
        actions.extend(record.update(
            &node_labels(site, label::TIER_STORAGE, place),
            &json!({}),
            &spec.into(),
            &OPTIONAL,
        ));
    }
}

/// A11: turns these fsync settings on in the spec of a successor. It keeps them after its handover unless the site turns them off,
/// because a change would restart a member that the site cannot spare.
fn keep_fsync(spec: &mut Map<String, Value>, is_kept: impl Fn(Fsync) -> bool) {
    let Some(storage) = spec.get_mut("storage") else { return };
    for setting in Fsync::ALL.into_iter().filter(|it| is_kept(*it)) {
        storage[setting.field()] = true.into();
    }
}

/// N124: the generated GarageNodes that lost their owner, if their slot is free. A copy of one counts as hand-written.
pub(super) fn orphans<'r>(site: &Site, view: &KubernetesView, on_claims: &[&'r Record]) -> Vec<&'r Record> {
    let has_slot = |record: &Record| record.value["metadata"]["labels"][label::AUTO_NODE_SLOT].is_string();
    let is_first = |record: &&Record| {
        let mut rivals =
            on_claims.iter().filter(|other| other.name != record.name && slot(other) == slot(record));
        let has_shared = places::is_marked(view, &record.name);
        rivals.all(|other| {
            is_named_for(slot(record), &record.name) && (!is_ours(&site.id, &other.value) || has_shared)
        })
    };
    let ownerless =
        on_claims.iter().copied().filter(|it| has_slot(it) && owners::is_orphan(&site.id, &it.value));
    ownerless.filter(is_first).collect()
}

/// What all GarageNodes of the group have in common.
struct Wanted {
    storage: Value,
    volumes: Volumes,
    capacity: Quantity,
}

impl Wanted {
    fn read(tier: &StorageTier) -> Result<Self, String> {
        Ok(Self {
            storage: group_storage(tier)?,
            volumes: Volumes::of_group(tier)?,
            capacity: group_capacity(tier)?,
        })
    }

    /// `spec.storage` of a member. Its volumes with an `existingClaim` stay as they are.
    fn storage_of(&self, record: &Record) -> Value {
        let (mut storage, own) = (self.storage.clone(), &record.value["spec"]["storage"]);
        for path in self.volumes.all().map(|volume| pointer(&volume.name)) {
            let is_existing = |it: &&Value| it["existingClaim"].as_str().is_some_and(|name| !name.is_empty());
            if let Some((wanted, own)) =
                storage.pointer_mut(&path).zip(own.pointer(&path).filter(is_existing))
            {
                wanted.clone_from(own);
            }
        }
        storage
    }

    /// `spec.storage` of a member that had these existing claims when its GarageNode was deleted.
    fn storage_with(&self, claims: &BTreeMap<String, String>) -> Value {
        let mut storage = self.storage.clone();
        for volume in self.volumes.all() {
            let Some((entry, claim)) =
                storage.pointer_mut(&pointer(&volume.name)).zip(claims.get(&volume.name))
            else {
                continue;
            };
            let mut existing = json!({ "existingClaim": claim });
            if entry.get("path").is_some() {
                existing["path"] = json!(volume.mount);
                existing["capacity"] = json!(volume.capacity.map(Quantity::from_bytes));
                existing["readOnly"] = json!(volume.read_only);
            }
            *entry = existing;
        }
        storage
    }

    /// N67: whether the member's capacity would rise although one of its data volumes has not reached the size of the spec.
    fn exceeds_grant(&self, view: &KubernetesView, record: &Record) -> bool {
        let current = Quantity::deserialize(&record.value["spec"]["capacity"]).ok();
        let size = |quantity: &Quantity| amount(quantity.as_str());
        let is_small = |volume: &Volume| {
            volume
                .managed()
                .is_some_and(|wanted| !volumes::has_size(view, record, &volume.name, &wanted.size))
        };
        record.has_data()
            && current.is_some_and(|current| size(&current) < size(&self.capacity))
            && self.volumes.data.iter().filter(|volume| !volume.read_only).any(is_small)
    }

    fn spec(&self, site: &Site, tier: &StorageTier, ordinal: usize, name: &str) -> Map<String, Value> {
        let mut tags = vec![site.id.cluster_tag(), format!("{}{}", tag::TIER, label::TIER_STORAGE)];
        tags.extend(site.tags.iter().cloned());
        tags.push(format!("{name}-0"));
        let mut spec = Map::new();
        spec.insert("clusterRef".into(), json!({ "name": site.id.name }));
        spec.insert("zone".into(), site.zone.clone().into());
        spec.extend(site.zone_from.iter().map(|key| ("zoneFrom".into(), json!({ "nodeLabel": key }))));
        spec.insert("capacity".into(), json!(self.capacity));
        spec.insert("gateway".into(), false.into());
        spec.insert("tags".into(), tags.into());
        spec.insert("storage".into(), self.storage.clone());
        if let Some(template) = tier.rpc_public_addr.as_ref().filter(|address| !address.is_empty()) {
            let address = template.replace("{ordinal}", &ordinal.to_string());
            spec.insert("network".into(), json!({ "rpcPublicAddr": address }));
        }
        if !tier.env.is_empty() {
            spec.insert("env".into(), json!(tier.env));
        }
        if !tier.env_from.is_empty() {
            spec.insert("envFrom".into(), json!(tier.env_from));
        }
        spec
    }
}

/// Where a volume is in `spec.storage`.
fn pointer(volume: &str) -> String {
    volume.strip_prefix("data-").map_or_else(|| format!("/{volume}"), |index| format!("/dataPaths/{index}"))
}

pub(super) fn node_labels(site: &Site, tier: &str, slot: &str) -> Value {
    json!({
        label::CLUSTER: site.id.name,
        label::TIER: tier,
        label::APP_MANAGED_BY: label::MANAGED_BY_NODE,
        label::AUTO_NODE_SLOT: slot,
    })
}

pub(super) fn create(site: &Site, tier: &str, slot: &str, name: &str, spec: &Value) -> Action {
    let metadata = json!({
        "name": name,
        "namespace": site.id.namespace,
        "labels": node_labels(site, tier, slot),
        "ownerReferences": labels::owner(&site.id),
    });
    Action::Create(Object::new(Kind::GarageNode, json!({ "metadata": metadata, "spec": spec })))
}

/// With `layoutPolicy: Manual`, a generated GarageNode becomes the user's. Nothing else about the member changes.
pub(super) fn hand_over(site: &Site, record: &Record) -> Action {
    let metadata = &record.value["metadata"];
    let owners = metadata["ownerReferences"].as_array().into_iter().flatten();
    let others: Vec<&Value> = owners.filter(|owner| owner["uid"] != *site.id.uid).collect();
    let mut patch = PatchBuilder::new()
        .unchanged(record.uid(), record.resource_version())
        .replace(["metadata", "ownerReferences"], json!(others));
    if !metadata["labels"][label::APP_MANAGED_BY].is_null() {
        patch = patch.remove(["metadata", "labels", label::APP_MANAGED_BY]);
    }
    let target = Target::namespaced(Kind::GarageNode, &site.id.namespace, &record.name);
    Action::Patch { target, status: false, patch: patch.build(), dry_run: false }
}
