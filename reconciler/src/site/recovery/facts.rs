//! The statements about members in the ledger, and their text.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::ClusterId;
use holdfast_crds::reports::status::Time;

use super::Evidence;
use crate::garage::ledger::Entry;

/// One statement about an identity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fact {
    pub(super) id: NodeId,
    /// The UID of the GarageCluster for which it was written.
    pub(super) uid: String,
    pub(super) statement: Statement,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Statement {
    /// It had a role as this member.
    Member(String),
    /// It was removed as this member, and stopped at this time.
    Removed(String, Time),
    /// Its role went to another identity.
    Replaced,
    /// An administrator gave up the blocks that it found beside its empty metadata.
    LossAccepted,
}

impl Fact {
    pub(super) fn entry(&self, cluster: &ClusterId) -> Entry {
        let uid = &self.uid;
        let (kind, value) = match &self.statement {
            Statement::Member(name) => ("member", format!("{uid} {name}")),
            Statement::Removed(name, at) => ("removed", format!("{uid} {name} {at}")),
            Statement::Replaced => ("replaced", uid.clone()),
            Statement::LossAccepted => ("loss-accepted", uid.clone()),
        };
        Entry { cluster: name_of(cluster), kind: kind.to_owned(), subject: self.id.to_string(), value }
    }

    /// A later release may add words at the end.
    pub(super) fn read(entry: &Entry) -> Option<Self> {
        let mut words = entry.value.split(' ').map(str::to_owned);
        let uid = words.next()?;
        let statement = match entry.kind.as_str() {
            "member" => Statement::Member(words.next()?),
            "removed" => Statement::Removed(words.next()?, Time::new(words.next()?.parse().ok()?)),
            "replaced" => Statement::Replaced,
            "loss-accepted" => Statement::LossAccepted,
            _ => return None,
        };
        Some(Self { id: entry.subject.parse().ok()?, uid, statement })
    }
}

/// Whether an entry is one of these statements.
pub(crate) fn is_about_members(entry: &Entry) -> bool {
    Fact::read(entry).is_some()
}

fn name_of(cluster: &ClusterId) -> String {
    format!("{}/{}", cluster.namespace, cluster.name)
}

/// The statements for any GarageCluster of this namespace and name, oldest first.
pub(super) fn read(cluster: &ClusterId, evidence: &Evidence) -> Vec<Fact> {
    let (name, stored) = (name_of(cluster), evidence.ledger.iter().flatten().flatten());
    stored.filter(|it| it.entry.cluster == name).filter_map(|it| Fact::read(&it.entry)).collect()
}
