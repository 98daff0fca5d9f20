//! Tells the sites of a federation apart in the ledger (B33). They can have the same namespace and name, but not the same zone.

use std::collections::BTreeMap;

use holdfast_crds::operations::removal;
use holdfast_crds::resources::v1beta2::GarageCluster;

use super::evidence::Evidence;

/// The site that reads the ledger. A zone is the only name that a site keeps through a rebuild, even on empty disks.
#[derive(Debug, Clone, Default)]
pub(crate) struct Site {
    zone: String,
    /// The start of its UID.
    uid: String,
    is_federated: bool,
    /// The zones of the other sites, by the start of their UIDs.
    others: BTreeMap<String, String>,
}

/// A zone as one word of an entry.
fn word(zone: &str) -> String {
    let zone = if zone.is_empty() { "default" } else { zone };
    zone.replace('%', "%25").replace(char::is_whitespace, "%20")
}

impl Site {
    pub(crate) fn of(cluster: &GarageCluster) -> Self {
        let others = cluster.federation().into_iter().flat_map(|it| &it.others);
        let others: BTreeMap<_, _> =
            others.map(|site| (format!("{:.8}", site.id), word(&site.zone))).collect();
        Self {
            zone: word(cluster.spec.zone.as_deref().unwrap_or_default()),
            uid: format!("{:.8}", cluster.metadata.uid.as_deref().unwrap_or_default()),
            is_federated: removal::federation(cluster).is_some() || !others.is_empty(),
            others,
        }
    }

    pub(crate) const fn is_federated(&self) -> bool {
        self.is_federated
    }

    /// The zone and the UID in its entries. Those of a site without a federation stay as they are.
    pub(super) fn mark(&self) -> Option<(Option<String>, Option<String>)> {
        self.is_federated.then(|| (Some(self.zone.clone()), Some(self.uid.clone())))
    }

    /// The zone of the site that wrote this evidence, if it is known to be another. An earlier release stored a UID at most.
    pub(super) fn other_author(&self, evidence: &Evidence) -> Option<String> {
        let mut uids = evidence.site_uid.iter().chain(evidence.tenancy.iter().map(|it| &it.cluster));
        if uids.any(|uid| *uid == self.uid) {
            return None;
        }
        let by_uid = || self.others.get(&evidence.tenancy.as_ref()?.cluster);
        evidence.site.as_ref().or_else(by_uid).filter(|zone| **zone != self.zone).cloned()
    }
}
