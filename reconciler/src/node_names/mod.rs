//! Adds the member to each identity in a message, because an administrator needs a Node's name to find a machine.
//!
//! Most code that builds a message does not know an identity's member, so members are added in one place, just before a
//! message is published. Only the identity token matters, never the words around it: a bare `1a2b3c4d5e6f7a8b` becomes
//! `fast/kn-2 (1a2b3c4d5e6f7a8b)`. A message that names the member itself puts the identity in parentheses, and is left
//! unchanged.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::tag;
use holdfast_crds::reports::conditions::MESSAGE_MAX;
use kube::ResourceExt as _;

use crate::observe::{KubernetesView, Observation, Role};
use crate::site::members::identity;
use crate::site::{self, pods};

#[cfg(test)]
mod tests;

/// Length of an identity in a message.
const SHORT: usize = 16;

/// The place of each identity, by its short form: its member's name, or its Node's for an identity that is no member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Places(BTreeMap<String, String>);

impl Places {
    /// Collects the places from one observation. If two records conflict, no place is named, because an administrator who is
    /// sent to the wrong machine pulls the wrong disk.
    pub(crate) fn read(observation: &Observation, memory: &site::Memory) -> Self {
        let kubernetes = &observation.kubernetes;
        let mut found = BTreeMap::new();
        for (id, place) in
            of_members(kubernetes).chain(of_maintenance(kubernetes)).chain(of_pods(kubernetes, memory))
        {
            add(&mut found, id, place);
        }
        // The layout's tags are older than the running processes.
        let mut tagged = BTreeMap::new();
        for (id, role) in observation.garage.core.iter().flat_map(|core| &core.layout.roles) {
            if !found.contains_key(id)
                && let Some(place) = of_role(kubernetes, role)
            {
                add(&mut tagged, *id, place);
            }
        }
        found.append(&mut tagged);
        Self::new(found)
    }

    fn new(found: BTreeMap<NodeId, BTreeSet<String>>) -> Self {
        let mut places: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (id, all) in found {
            places.entry(id.short()).or_default().extend(all);
        }
        let only = |(id, places): (String, BTreeSet<String>)| {
            (places.len() == 1).then(|| Some((id, places.into_iter().next()?))).flatten()
        };
        Self(places.into_iter().filter_map(only).collect())
    }

    /// The message with the first mention of each known identity written as `member (identity)`.
    ///
    /// An identity that is already in parentheses stays as it is, so naming twice changes nothing. Members that would
    /// make the message too long are left out, because the end of a message is its next step.
    pub(crate) fn name(&self, message: &str) -> String {
        let mut out = String::with_capacity(message.len());
        let mut seen = BTreeSet::new();
        let mut copied = 0;
        for (start, word) in words(message) {
            let Some(place) = self.0.get(word) else { continue };
            let end = start + word.len();
            let is_attributed = message[..start].ends_with('(') && message[end..].starts_with(')');
            if !seen.insert(word) || is_attributed {
                continue;
            }
            let named = format!("{place} ({word})");
            if out.len() + message.len() - copied + named.len() - word.len() > MESSAGE_MAX {
                break;
            }
            out.push_str(&message[copied..start]);
            out.push_str(&named);
            copied = end;
        }
        out.push_str(&message[copied..]);
        out
    }
}

fn add(found: &mut BTreeMap<NodeId, BTreeSet<String>>, id: NodeId, place: String) {
    found.entry(id).or_default().insert(place);
}

/// Members as their GarageNodes record them. An external one runs at another site.
fn of_members(kubernetes: &KubernetesView) -> impl Iterator<Item = (NodeId, String)> {
    let nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes.filter(|node| node.spec.external.is_none()).filter_map(|node| {
        let member = node.member()?;
        Some((node.node_id()?, member.to_string()))
    })
}

/// Both identities of the member under maintenance.
fn of_maintenance(kubernetes: &KubernetesView) -> impl Iterator<Item = (NodeId, String)> {
    let named = kubernetes.cluster.service().and_then(|record| Some((record, record.member_name()?)));
    named.into_iter().flat_map(|(record, member)| {
        let replaced = record.replacement.as_ref();
        let old = replaced.map(|replacement| replacement.old_node_id);
        let new = replaced.and_then(|replacement| replacement.new_node_id);
        let own = record.garage_node_id.filter(|id| Some(*id) != new);
        let other = record.successor().unwrap_or_else(|| member.clone());
        [(own, member.clone()), (old, member), (new, other)]
            .into_iter()
            .filter_map(|(id, place)| Some((id?, place.to_string())))
    })
}

/// Processes that answered, by the Node of their Pod.
fn of_pods(kubernetes: &KubernetesView, memory: &site::Memory) -> impl Iterator<Item = (NodeId, String)> {
    kubernetes.pods.iter().filter_map(|pod| {
        let id = memory.identities.get(&identity::incarnation(pod)?)?;
        let node = pods::node_name(pod)?;
        Some((*id, pods::member_of(pod).map_or_else(|| node.to_owned(), |member| member.to_string())))
    })
}

/// The place according to a role's tags, for a member whose records are gone or that belongs to another site.
fn of_role(kubernetes: &KubernetesView, role: &Role) -> Option<String> {
    let tagged = |prefix: &str| role.tags.iter().find_map(|tag| tag.strip_prefix(prefix));
    let place = format!("{}/{}", tagged(tag::NODE_LOCAL_POOL)?, tagged(tag::KUBERNETES_NODE)?);
    let cluster = &kubernetes.cluster;
    let own = match tagged(tag::CLUSTER_UID) {
        Some(uid) => cluster.metadata.uid.as_deref() == Some(uid),
        None => tagged(tag::CLUSTER)? == format!("{}/{}", cluster.name_any(), cluster.namespace()?),
    };
    Some(if own { place } else { format!("{place} of another site") })
}

/// The words of a message that may be identities, with where they begin.
fn words(message: &str) -> impl Iterator<Item = (usize, &str)> {
    let apart = |c: char| !c.is_ascii_alphanumeric();
    let mut next = 0;
    message
        .split_inclusive(apart)
        .map(move |part| {
            let start = next;
            next += part.len();
            (start, part.trim_end_matches(apart))
        })
        .filter(|(_, word)| word.len() == SHORT)
}
