//! N151: whether blocks that a member found beside empty metadata may be all that is left of an earlier site.
//!
//! After an ordinary replacement of a metadata disk, the site's database is older than that finding. The entries of the ledger
//! show its age.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::ClusterId;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;

use super::facts::{self, Fact, Statement};
use crate::garage::ledger::Entry;
use crate::observe::KubernetesView;
use crate::site::members::disk_check::{self, FoundBlocks};
use crate::site::{Memory, pods};

/// What follows from such blocks.
pub(crate) enum Unaccounted {
    /// The ledger has not been read.
    Undecided,
    /// No database accounts for them. The message says what to do.
    Unconfirmed(String),
    /// An administrator has given them up, which these entries record.
    Confirmed(Vec<Entry>),
}

impl Unaccounted {
    /// `None` if no such blocks are left.
    pub(crate) fn read(cluster: &ClusterId, view: &KubernetesView, memory: &Memory) -> Option<Self> {
        let (mut found, evidence) = (FoundBlocks::read(view)?, &memory.evidence);
        let given_up: Vec<NodeId> = (facts::read(cluster, evidence).into_iter())
            .filter_map(|fact| (fact.statement == Statement::LossAccepted).then_some(fact.id))
            .collect();
        let id_of = |pod: &Pod| disk_check::identity_in(pod, memory);
        found.pods.retain(|(pod, at)| {
            id_of(pod).is_none_or(|id| !given_up.contains(&id))
                && !is_known(pod, at.timestamp(), view, memory)
        });
        if found.pods.is_empty() {
            None
        } else if found.is_accepted() {
            let entry =
                |id| Fact { id, uid: cluster.uid.clone(), statement: Statement::LossAccepted }.entry(cluster);
            Some(Self::Confirmed(found.pods.iter().filter_map(|(pod, _)| id_of(pod)).map(entry).collect()))
        } else if matches!(evidence.ledger, Some(Ok(_))) {
            Some(Self::Unconfirmed(found.message()))
        } else {
            Some(Self::Undecided)
        }
    }

    /// Why no proof may run.
    pub(crate) fn objection(self) -> Option<String> {
        match self {
            Self::Undecided => Some(
                "a member started with empty metadata beside its blocks, and the ledger in Garage has not been read. If that lasts, see NodeLocalPoolsReady".to_owned(),
            ),
            Self::Unconfirmed(why) => Some(why),
            Self::Confirmed(_) => None,
        }
    }
}

/// Whether the database is older than the finding in this Pod, and was that of its member. An older entry alone does not show that: the
/// members with two empty disks may have made a new site just before this one started.
fn is_known(pod: &Pod, found_at: Timestamp, view: &KubernetesView, memory: &Memory) -> bool {
    let evidence = &memory.evidence;
    let mut older = evidence.ledger.iter().flatten().flatten().filter(|stored| stored.created < found_at);
    let own_oldest = older.clone().map(|stored| stored.created).min();
    if evidence.oldest_entry.is_some_and(|oldest| oldest < own_oldest.unwrap_or(found_at)) {
        // The entry is that of another site of the federation, or of this one in another namespace.
        return true;
    }
    // A replacement can give the data disks to a member with another name, and a member that was dead may have no entry.
    let has_replaced = disk_check::contradicts_record(pod, memory, view)
        || view.cluster.service().is_some_and(|maintenance| maintenance.replacement.is_some())
        || !super::retired(view).is_empty();
    let member = pods::member_of(pod).map(|name| Statement::Member(name.to_string()));
    older.any(|stored| has_replaced || Fact::read(&stored.entry).map(|fact| fact.statement) == member)
}
