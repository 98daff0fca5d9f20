//! The default storage group: one generated GarageNode for each of `spec.storage.replicas` (N63).

use std::collections::BTreeMap;

use holdfast_crds::claims::{Volumes, group_capacity, group_size, group_storage, is_manual, slot_name};
use holdfast_crds::conditions::PoolsReason;
use holdfast_crds::ids::Pair;
use holdfast_crds::names::{label, tag};
use holdfast_crds::units::Quantity;
use holdfast_crds::v1beta2::StorageTier;
use serde_json::{Map, Value, json};

use super::volumes;
use crate::act::{Action, Kind, Object, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::condition::Problem;
use crate::site::model::Site;
use crate::site::objects::is_ours;
use crate::site::record::Record;
use crate::site::removed;
use crate::site::render::labels;
use crate::site::start::waits;

/// The most members of a default group.
const LIMIT: usize = 50;
/// The fields of a generated spec that are removed when the cluster no longer has them.
const OPTIONAL: [&str; 5] = ["tags", "zoneFrom", "network", "env", "envFrom"];

/// The slot that a generated GarageNode fills. garage-operator fills a slot under another name after it replaced a member.
fn slot(record: &Record) -> &str {
    record.value["metadata"]["labels"][label::AUTO_NODE_SLOT].as_str().unwrap_or(&record.name)
}

/// Creates and updates the group's GarageNodes. `may_change` is false while the members are left as they are.
pub(crate) fn plan(
    site: &Site,
    view: &KubernetesView,
    records: &BTreeMap<Pair, Record>,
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
                 hold data: raise spec.storage.replicas again, or run `kubectl holdfast remove`",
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
        before
            .as_bound(&volumes::bound(view, record))
            .forbidden_changes(&wanted.volumes, false)
            .into_iter()
            .next()
    });
    if let Some(why) = &forbidden {
        let message = format!("the default storage group keeps its members and their volumes, because {why}");
        problems.push(Problem::new(PoolsReason::UnsafeChange, message));
    }
    let excluded = removed::excluded(view);
    for (ordinal, name) in slots.iter().enumerate() {
        if excluded.iter().any(|member| member.garage_node() == Some(name)) {
            problems.extend(removed::in_the_way(view, name));
            continue;
        }
        let filled = generated().find(|record| slot(record) == name);
        let Some(record) = filled.or_else(|| on_claims.iter().copied().find(|record| record.name == *name))
        else {
            problems.push(waits(format!("{name} waits for its GarageNode")));
            if may_change && forbidden.is_none() {
                actions.push(create(site, name, wanted.spec(site, tier, ordinal, name)));
            }
            continue;
        };
        // One that somebody else created under the slot's name counts as hand-written.
        if filled.is_none() || !may_change || record.is_suspended() {
            continue;
        }
        let mut spec = wanted.spec(site, tier, ordinal, &record.name);
        if forbidden.is_some() {
            spec.retain(|key, _| key != "storage" && key != "capacity");
        }
        actions.extend(record.update(&node_labels(site, name), &json!({}), &spec.into(), &OPTIONAL));
    }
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

fn node_labels(site: &Site, slot: &str) -> Value {
    json!({
        label::CLUSTER: site.id.name,
        label::TIER: label::TIER_STORAGE,
        label::APP_MANAGED_BY: label::MANAGED_BY_NODE,
        label::AUTO_NODE_SLOT: slot,
    })
}

fn create(site: &Site, name: &str, spec: Map<String, Value>) -> Action {
    let metadata = json!({
        "name": name,
        "namespace": site.id.namespace,
        "labels": node_labels(site, name),
        "ownerReferences": labels::owner(&site.id),
    });
    Action::Create(Object::new(
        Kind::GarageNode,
        json!({ "metadata": metadata, "spec": Value::Object(spec) }),
    ))
}

/// With `layoutPolicy: Manual`, a generated GarageNode becomes the user's. Nothing else about the member changes.
fn hand_over(site: &Site, record: &Record) -> Action {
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
