//! Which members fill the places of the default group (N76). A place has two while one hands over to the other (A2).

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::label;
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::operations::replace_disk::successor::is_named_for;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::claims::{GroupMember, Volumes, is_manual};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;

use super::group::{LIMIT, existing_claims, orphans, recorded, slot, slot_of};
use super::workloads::patch;
use crate::act::{Action, Kind};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::desired::model::Site;
use crate::site::members::record::Record;
use crate::site::members::removed;
use crate::site::resources::owners::is_ours;

fn entry(slot: &str, garage_node: &str) -> GroupMember {
    GroupMember {
        slot: slot.to_owned(),
        garage_node: garage_node.to_owned(),
        existing_claims: BTreeMap::new(),
    }
}

fn claims(view: &KubernetesView) -> impl Iterator<Item = (&PersistentVolumeClaim, &String)> {
    let live = view.claims.values().filter(|it| it.metadata.deletion_timestamp.is_none());
    live.filter(|it| !is_of_gateway(&it.metadata))
        .filter_map(|it| Some((&**it, it.labels().get(label::NODE)?)))
}

/// Whether the claims of a member say that its place has had a successor.
pub(super) fn is_marked(view: &KubernetesView, name: &str) -> bool {
    claims(view).any(|(claim, member)| member == name && claim.labels().contains_key(label::AUTO_NODE_SLOT))
}

/// The entries of the status. For a place that has neither one nor a GarageNode, the labels of the claims stand in (A9).
pub(super) fn known(view: &KubernetesView) -> Vec<GroupMember> {
    let mut all = recorded(&view.cluster).to_vec();
    let is_filled = |slot: &str| {
        let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
        recorded(&view.cluster).iter().any(|it| it.slot == slot)
            || nodes.any(|node| node.labels().get(label::AUTO_NODE_SLOT).is_some_and(|it| it == slot))
    };
    let mut marked: Vec<_> = claims(view)
        .filter_map(|(claim, member)| {
            Some((claim.creation_timestamp(), claim.labels().get(label::AUTO_NODE_SLOT)?, member))
        })
        .filter(|(_, slot, _)| !is_filled(slot))
        .collect();
    marked.sort();
    for (_, slot, member) in marked {
        all.extend(all.iter().all(|it| it.garage_node != *member).then(|| entry(slot, member)));
    }
    all
}

/// The successor that is to start, with its place.
fn successor(cluster: &GarageCluster) -> Option<GroupMember> {
    let record = cluster.disk_replacement().filter(|record| record.step == Step::Add)?;
    Some(entry(slot_of(cluster, record.member.garage_node()?), record.successor.as_ref()?.garage_node()?))
}

/// The next `status.groupMembers`. An entry outlives its GarageNode, but the claims of a removed member are forgotten.
pub(crate) fn members(
    site: &Site,
    view: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
) -> Vec<GroupMember> {
    if is_manual(&view.cluster.spec) {
        return Vec::new();
    }
    let mut places: BTreeMap<String, Vec<GroupMember>> = BTreeMap::new();
    for member in known(view) {
        places.entry(member.slot.clone()).or_default().push(member);
    }
    let on_claims: Vec<&Record> = records.values().filter(|it| it.pair.garage_node().is_some()).collect();
    let owned = on_claims.iter().copied().filter(|it| is_ours(&site.id, &it.value));
    let mut generated: Vec<&Record> = owned.chain(orphans(site, view, &on_claims)).collect();
    generated.sort_by_key(|record| record.value["metadata"]["creationTimestamp"].as_str());
    let exists = |name: &str| view.garage_nodes.as_ref().is_some_and(|nodes| nodes.contains_key(name));
    for record in generated {
        let Ok(volumes) = Volumes::of_node(Some(&record.value["spec"]["storage"])) else { continue };
        let own =
            GroupMember { existing_claims: existing_claims(&volumes), ..entry(slot(record), &record.name) };
        let place = places.entry(own.slot.clone()).or_default();
        if let Some(known) = place.iter_mut().find(|it| it.garage_node == own.garage_node) {
            *known = own;
        } else {
            place.retain(|it| exists(&it.garage_node));
            // A copy of a GarageNode is no successor.
            let is_named = |it: &GroupMember| is_named_for(&it.slot, &it.garage_node);
            if place.is_empty() || matches!(&place[..], [other] if is_named(other) && is_named(&own)) {
                place.push(own);
            }
        }
    }
    if let Some(successor) = successor(&view.cluster)
        && let Some(place) = places.get_mut(&successor.slot).filter(|place| place.len() == 1)
        && place.iter().all(|it| it.garage_node != successor.garage_node)
    {
        place.push(successor);
    }
    let excluded = removed::excluded(view);
    let is_removed =
        |member: &GroupMember| excluded.iter().any(|it| it.garage_node() == Some(&member.garage_node));
    let leaving = view.cluster.removal_under_way().map(|removal| &removal.garage_node);
    for place in places.values_mut() {
        if !place.iter().all(is_removed) {
            place.retain(|member| {
                !is_removed(member) || exists(&member.garage_node) || Some(&member.garage_node) == leaving
            });
        }
        place.iter_mut().filter(|it| is_removed(it)).for_each(|member| member.existing_claims.clear());
    }
    let differs = |it: &GroupMember| it.slot != it.garage_node || !it.existing_claims.is_empty();
    places.into_values().filter(|place| place.iter().any(differs)).take(LIMIT).flatten().collect()
}

/// A9: labels the claims of a place that has, or has had, a successor. Those of a removed member lose the label.
pub(super) fn mark_claims(view: &KubernetesView) -> Vec<Action> {
    let (all, excluded) = (recorded(&view.cluster), removed::excluded(view));
    let mark = |(claim, member): (&PersistentVolumeClaim, &String)| {
        let path = ["metadata", "labels", label::AUTO_NODE_SLOT];
        let has = claim.labels().get(label::AUTO_NODE_SLOT);
        if excluded.iter().any(|it| it.garage_node() == Some(member)) {
            let has_left = all.iter().all(|it| it.garage_node != *member);
            return has
                .filter(|_| has_left)
                .map(|_| patch(Kind::PersistentVolumeClaim, claim, |it| it.remove(path)));
        }
        let slot = &all.iter().find(|it| it.garage_node == *member)?.slot;
        (has != Some(slot) && all.iter().any(|it| it.slot == *slot && it.garage_node != *slot))
            .then(|| patch(Kind::PersistentVolumeClaim, claim, |it| it.add(path, slot.as_str())))
    };
    claims(view).filter_map(mark).collect()
}
