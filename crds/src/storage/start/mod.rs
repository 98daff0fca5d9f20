//! The check of a member's disks at each start of its Pod: what it reads, what it decides, and what it reports (N150 to N154).
//!
//! The operator publishes a [`List`]. An init container reads the [`Disks`], calls [`decide`], and leaves a [`Report`] as its
//! termination message. Each format is read by other releases too, so unknown fields are ignored.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use x509_parser::pem::Pem;

use crate::ids::NodeId;
use crate::names::annotation::cluster::ALLOW_START;
use crate::names::{ClusterId, h16, tag};
use crate::reports::status::Time;
use crate::resources::v1beta2::GarageCluster;

/// The name of the init container, and of its volume with the list.
pub const CHECK_DISKS: &str = "holdfast-check-disks";
/// A variable of that container. Its value is the format of the tasks that the image can run for the plugin (H49).
pub const TASK_FORMAT: (&str, &str) = ("HOLDFAST_TASK_FORMAT", "1");
/// The file with the [`List`], and its key in the ConfigMap.
pub const LIST_FILE: &str = "list.json";
/// The file with the certificate authorities of the Kubernetes cluster, beside the list.
pub const AUTHORITIES_FILE: &str = "ca.crt";

/// What the operator tells the check about the site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct List {
    /// The UID of the GarageCluster. A backup tool also restores the list of another one.
    pub cluster_uid: String,
    /// Its namespace.
    pub namespace: String,
    /// The replaced and the removed identities.
    pub retired: BTreeSet<NodeId>,
    /// The identities that have run under this GarageCluster without being checked for it.
    pub residents: BTreeSet<NodeId>,
    /// The codes in the annotation `allow-start`.
    pub allowed: BTreeSet<String>,
    /// The identities that have run in the Kubernetes cluster with the authorities `keys`, whichever their disks have recorded.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    vouched: BTreeSet<NodeId>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    keys: BTreeSet<String>,
}

impl List {
    /// N152: records that these identities run `here`. Those from before stay only if a common key shows that this is
    /// still the same Kubernetes cluster, and not one that was restored from its database.
    pub fn vouch(&mut self, here: &Place, running: &BTreeSet<NodeId>) {
        if here.keys.is_empty() || running.is_empty() && self.keys.is_disjoint(&here.keys) {
            return;
        }
        if self.keys.is_disjoint(&here.keys) {
            self.vouched.clear();
        }
        self.vouched = &(&self.vouched | running) - &self.retired;
        self.keys.clone_from(&here.keys);
    }
}

/// Where a Pod runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Place {
    namespace: String,
    name: String,
    uid: String,
    /// A digest of each certificate authority of the Kubernetes cluster; empty if they are not known.
    authorities: BTreeSet<String>,
    /// A digest of the public key of each, which a renewal keeps. Earlier releases did not record it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    keys: BTreeSet<String>,
}

impl Place {
    /// A restored Pod template has the UID of the original GarageCluster, so the namespace and the authorities, which the kubelet
    /// supplies, are part of the place. `bundle` is PEM.
    pub fn new(cluster: &ClusterId, bundle: &str) -> Self {
        let key = |pem: Pem| Some(h16(&hex::encode(pem.parse_x509().ok()?.public_key().raw)));
        let keys = Pem::iter_from_buffer(bundle.as_bytes()).map_while(Result::ok).filter_map(key).collect();
        let bundle: String = bundle.split_whitespace().collect();
        let certificates = bundle.split("-----ENDCERTIFICATE-----").filter(|text| !text.is_empty());
        Self {
            namespace: cluster.namespace.clone(),
            name: cluster.name.clone(),
            uid: cluster.uid.clone(),
            authorities: certificates.map(h16).collect(),
            keys,
        }
    }

    /// During a rotation, the bundle has the old and the new authority.
    fn is_in_another_kubernetes(&self, other: &Self) -> bool {
        !self.authorities.is_empty()
            && !other.authorities.is_empty()
            && self.authorities.is_disjoint(&other.authorities)
            && self.keys.is_disjoint(&other.keys)
    }

    /// A code that allows nothing in another place, although a backup carries the annotation there. It leaves the UID out, which changes
    /// when the operator updates a restored Pod template.
    fn code(&self, prefix: &str, subject: &str) -> String {
        let Self { namespace, name, authorities, .. } = self;
        format!("{prefix}-{:.12}", h16(&format!("{namespace} {name} {authorities:?} {subject}")))
    }
}

/// What the check keeps on the metadata disk for the next start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Memory {
    /// Where Garage last started on this disk.
    place: Option<Place>,
    /// When this disk was empty while the data disks held blocks.
    #[serde(skip_serializing_if = "Option::is_none")]
    blocks_found_at: Option<Time>,
}

/// What the metadata disk holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Content {
    /// Neither a database nor a layout, and the data disks hold no block.
    #[default]
    Empty,
    /// Neither a database nor a layout, but the data disks hold blocks.
    OnlyBlocks,
    /// A database or a layout.
    Metadata,
    /// A database that another process has open.
    OpenDatabase,
}

/// What the check has read from the disks.
#[derive(Debug, Clone, Default)]
pub struct Disks {
    /// The identity with which Garage would start.
    pub identity: Option<NodeId>,
    /// What they hold.
    pub content: Content,
    /// The tags of each role in the stored layout.
    pub roles: BTreeMap<NodeId, Vec<String>>,
    /// The name and the marker of a data disk that has replaced another, and already holds blocks.
    pub foreign_data: Option<(String, String)>,
    /// What the last check left.
    pub memory: Memory,
}

/// The result of the check.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Report {
    /// Why Garage does not start.
    pub refusal: Option<String>,
    /// What the check could not do, although Garage starts.
    pub incomplete: Option<String>,
    /// The identity on the metadata disk. A new disk has none yet.
    pub identity: Option<NodeId>,
    /// When the metadata disk was empty while the data disks held blocks.
    pub blocks_found_at: Option<Time>,
    /// The device numbers of the metadata disk and of the first data disk.
    pub devices: Option<[u64; 2]>,
    /// The place that the disk records, if the next check refuses a move.
    place: Option<Place>,
}

/// What the check does.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Decision {
    /// What it reports.
    pub report: Report,
    /// Garage must not dial the addresses that it has saved.
    pub sets_peers_aside: bool,
    /// What it stores afterwards; `None` if nothing changes.
    pub memory: Option<Memory>,
}

/// Decides whether Garage starts. `has_fixed_peers`: the spec tells Garage where to find other nodes, or names other sites.
pub fn decide(
    disks: &Disks,
    here: &Place,
    list: Option<&List>,
    has_fixed_peers: bool,
    now: Time,
) -> Decision {
    let mut report = Report { identity: disks.identity, ..Report::default() };
    let moved = disks.identity.and_then(|id| moved_from(id, disks, here, list));
    let reaches_others = has_fixed_peers || has_other_sites(disks);
    let may_reach_original = moved.as_ref().filter(|_| reaches_others);
    let retired = disks.identity.filter(|id| list.is_some_and(|list| list.retired.contains(id)));
    let objections = [
        retired.map(|id| (id.to_string(), is_retired(id))),
        (disks.content == Content::OpenDatabase).then(|| {
            let identity = disks.identity.map_or_default(|id| id.to_string());
            (here.code("in-use", &identity), IS_IN_USE.to_owned())
        }),
        may_reach_original.map(|earlier| (here.code("moved", ""), has_moved(earlier))),
        disks.foreign_data.as_ref().map(|(name, marker)| (here.code("used", marker), is_used(name))),
    ];
    report.refusal =
        objections.into_iter().flatten().find_map(|(code, why)| unless_allowed(&code, &why, list));
    if report.refusal.is_some() {
        return Decision { report, ..Decision::default() };
    }
    report.blocks_found_at = match disks.content {
        Content::Empty => None,
        Content::OnlyBlocks => Some(now),
        Content::Metadata | Content::OpenDatabase => disks.memory.blocks_found_at,
    };
    report.incomplete = list.is_none().then(|| "the list of retired identities was missing".to_owned());
    let mut place = here.clone();
    if let Some(earlier) = disks.memory.place.as_ref().filter(|_| place.authorities.is_empty()) {
        place.authorities.clone_from(&earlier.authorities);
        place.keys.clone_from(&earlier.keys);
    }
    // The kubelet cuts a long report off, and a bundle can have hundreds of certificates.
    report.place = (reaches_others && place.authorities.len() <= 4).then(|| place.clone());
    let memory = Memory { place: Some(place), blocks_found_at: report.blocks_found_at };
    Decision {
        report,
        sets_peers_aside: moved.is_some() && may_reach_original.is_none(),
        memory: Some(memory).filter(|memory| *memory != disks.memory),
    }
}

/// N73: the refusal of the next check, for a running member with this identity whose last check left this report.
pub fn next_refusal(identity: NodeId, report: &Report, here: &Place, list: Option<&List>) -> Option<String> {
    let memory = Memory { place: Some(report.place.as_ref().unwrap_or(here).clone()), blocks_found_at: None };
    let disks = Disks { identity: Some(identity), content: Content::Metadata, memory, ..Disks::default() };
    decide(&disks, here, list, true, Time::new(jiff::Timestamp::UNIX_EPOCH)).report.refusal
}

/// E4: a gateway keeps its saved peers only in the place where it saved them. It has no other way to find nodes, so it always starts.
pub fn decide_for_gateway(disks: &Disks, here: &Place) -> Decision {
    let memory = Some(Memory { place: Some(here.clone()), blocks_found_at: None })
        .filter(|memory| *memory != disks.memory);
    Decision {
        report: Report { identity: disks.identity, ..Report::default() },
        sets_peers_aside: disks.memory.place.as_ref().is_none_or(|it| {
            (&it.namespace, &it.name, &it.uid) != (&here.namespace, &here.name, &here.uid)
                || it.authorities != here.authorities && it.keys.is_disjoint(&here.keys)
        }),
        memory,
    }
}

/// The report of a check that could not read or write what it depends on.
pub fn failed(error: &str, here: &Place, list: Option<&List>) -> Report {
    let why =
        format!("its disks could not be checked ({error:.300}). Correct that. To start without the check");
    let refusal = unless_allowed(&here.code("unchecked", ""), &why, list);
    let incomplete =
        refusal.is_none().then(|| format!("{ALLOW_START} let it start unchecked ({error:.300})"));
    Report { refusal, incomplete, ..Report::default() }
}

fn unless_allowed(code: &str, why: &str, list: Option<&List>) -> Option<String> {
    let allowed = list.map(|list| &list.allowed);
    if allowed.is_some_and(|allowed| allowed.contains(code)) {
        return None;
    }
    let other = allowed.and_then(BTreeSet::first);
    let typo = other.map(|other| format!(". The annotation has '{other:.70}', but not this code"));
    Some(format!(
        "{why}, add {code} to the annotation {ALLOW_START}, and delete the Pod{}",
        typo.unwrap_or_default()
    ))
}

fn is_retired(id: NodeId) -> String {
    format!(
        "this is the disk of an identity that was replaced or removed ({}), and it would bring deleted objects back. Mount the member's \
         current disks, or empty ones, and delete the Pod. Only if you accept that deleted objects return",
        id.short()
    )
}

const IS_IN_USE: &str = "another process has its database open, and two would corrupt it. Stop the other Pod that uses this disk. Only if \
                         you are sure that the lock is stale";

fn is_used(disk: &str) -> String {
    format!(
        "its disk {disk} should be new, but holds the blocks of another member or site, and a proof would delete them. Give it an empty \
         disk. Only if those blocks may be deleted"
    )
}

fn has_moved(earlier: &str) -> String {
    format!(
        "this disk was last used by {earlier}. If it is a copy, Garage would join the original through fixed addresses, discovery or other \
         sites, and change its objects. If the original no longer runs, or this site has another RPC secret"
    )
}

/// N152: the GarageCluster under which the disk last ran, if that is another one.
fn moved_from(id: NodeId, disks: &Disks, here: &Place, list: Option<&List>) -> Option<String> {
    let own_list = list.filter(|list| list.cluster_uid == here.uid && list.namespace == here.namespace);
    let is_resident = own_list.is_some_and(|list| list.residents.contains(&id));
    let is_vouched =
        own_list.is_some_and(|list| list.vouched.contains(&id) && !list.keys.is_disjoint(&here.keys));
    let Some(earlier) = &disks.memory.place else {
        // The disk has never been checked, so only its role says where it comes from.
        let cluster = ClusterId::new(here.namespace.clone(), here.name.clone(), here.uid.clone());
        let tags = [cluster.cluster_tag(), format!("{}{}", tag::CLUSTER_UID, here.uid)];
        let own = disks.roles.get(&id).map_or_default(Vec::as_slice);
        // A role that was assigned by hand has no tags, so only the list shows that its member is at home.
        let is_unknown = list.is_some() && !disks.roles.is_empty() && !tags.iter().all(|it| own.contains(it));
        return ((contradict(own, &tags) || is_unknown) && !is_resident)
            .then(|| "another GarageCluster, or an unknown one".to_owned());
    };
    let name = format!("GarageCluster {}/{}", earlier.namespace, earlier.name);
    if earlier.is_in_another_kubernetes(here) && !is_vouched {
        Some(format!("{name} in another Kubernetes cluster"))
    } else if (&earlier.namespace, &earlier.name) != (&here.namespace, &here.name) {
        Some(name)
    } else {
        (earlier.uid != here.uid && !is_resident).then(|| format!("an earlier {name}"))
    }
}

/// Whether two sets of tags name different GarageClusters.
fn contradict(one: &[String], other: &[String]) -> bool {
    [tag::CLUSTER, tag::CLUSTER_UID].into_iter().any(|prefix| {
        let [one, other] = [one, other].map(|tags| tags.iter().find(|it| it.starts_with(prefix)));
        one.is_some() && other.is_some() && one != other
    })
}

/// Whether the stored layout has nodes that the operator could not connect again.
fn has_other_sites(disks: &Disks) -> bool {
    let is_tagged = |tags: &[String]| tags.iter().any(|it| it.starts_with(tag::CLUSTER));
    let own = disks.identity.and_then(|id| disks.roles.get(&id));
    own.is_some_and(|own| {
        disks.roles.values().any(|tags| contradict(own, tags) || is_tagged(own) != is_tagged(tags))
    })
}

impl GarageCluster {
    /// The codes in the annotation `allow-start`.
    pub fn allowed_starts(&self) -> BTreeSet<String> {
        let words = self.annotation(ALLOW_START).unwrap_or_default().split([',', ' ', '\t', '\r', '\n']);
        words.filter(|word| !word.is_empty()).map(str::to_ascii_lowercase).collect()
    }

    /// N150: whether this identity was replaced or removed, and no administrator has allowed it to return.
    pub fn has_retired(&self, id: NodeId) -> bool {
        (self.has_removed(id) || self.replaced_identities().contains(&id))
            && !self.allowed_starts().contains(&id.to_string())
    }
}
