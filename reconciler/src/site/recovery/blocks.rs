//! N151: whether blocks that a member found beside empty metadata may be all that is left of an earlier site.
//!
//! After an ordinary replacement of a metadata disk, the site's database is older than that finding. The oldest entry of the ledger
//! shows its age.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::ClusterId;
use k8s_openapi::api::core::v1::Pod;

use super::facts::{self, Fact, Statement};
use crate::garage::ledger::Entry;
use crate::observe::KubernetesView;
use crate::site::Memory;
use crate::site::members::disk_check::{self, FoundBlocks};
use crate::site::members::identity;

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
        let id_of = |pod: &Pod| {
            let running = identity::incarnation(pod).and_then(|run| memory.identities.get(&run).copied());
            running.or_else(|| disk_check::report(pod)?.identity)
        };
        found.pods.retain(|(pod, _)| id_of(pod).is_none_or(|id| !given_up.contains(&id)));
        let first = found.pods.first()?.1.timestamp();
        let own = evidence.ledger.iter().flatten().flatten().map(|stored| stored.created);
        if own.chain(evidence.oldest_entry).any(|created| created < first) {
            None
        } else if found.is_accepted {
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
                "a member started with empty metadata beside its blocks, and the ledger in Garage has not been read yet".to_owned(),
            ),
            Self::Unconfirmed(why) => Some(why),
            Self::Confirmed(_) => None,
        }
    }
}
