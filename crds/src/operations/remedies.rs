//! Q7: which remedies the replication of a site permits. The rules that refuse them and the messages that advise them both ask here.

use super::removal;
use crate::reports::running::RunningConfig;
use crate::resources::spec::{ConsistencyMode, ReplicationSpec};
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims::group_size;

/// Something that a message may advise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// To hold a member that runs.
    Hold,
    /// The same for a member that is down, without a proof.
    Rescue,
    /// To remove a member whose disk is lost.
    RemoveLost,
    /// A rolling rebuild.
    Rebuild,
    /// To replace the disks of a member that runs, with a hold or with a successor.
    ReplaceDisk,
}

/// What decides about them.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is one fact")]
pub struct Remedies {
    /// The lower of the declared and the running factor.
    factor: i64,
    needs_every_node: bool,
    /// A write may have been acknowledged after one copy.
    is_dangerous: bool,
    is_consistent: bool,
    is_federated: bool,
    has_group: bool,
}

impl Remedies {
    /// Those of a site.
    pub fn of(cluster: &GarageCluster) -> Self {
        let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
        let (factor, mode) = (cluster.spec.replication_factor(), cluster.spec.consistency_mode());
        Self::new(factor.into(), mode.as_str(), running, removal::federation(cluster).is_some())
            .with_group(group_size(&cluster.spec) > 0)
    }

    pub(crate) fn new(factor: i64, mode: &str, running: Option<&RunningConfig>, is_federated: bool) -> Self {
        let mut modes = running.iter().flat_map(|it| &it.consistency_modes).map(String::as_str).chain([mode]);
        Self {
            factor: running.map_or(factor, |it| it.replication_factor.min(factor)),
            needs_every_node: ReplicationSpec::needs_every_node(factor, mode).is_some()
                || running.is_some_and(|it| it.needs_every_node(mode).is_some()),
            is_consistent: modes.clone().all(|it| it == ConsistencyMode::Consistent.as_str()),
            is_dangerous: modes.any(|it| it == ConsistencyMode::Dangerous.as_str()),
            is_federated,
            has_group: false,
        }
    }

    /// Says whether the site has a default group.
    pub(crate) const fn with_group(self, has_group: bool) -> Self {
        Self { has_group, ..self }
    }

    /// Whether the spec and every member have the mode `consistent`.
    pub(crate) const fn is_consistent(self) -> bool {
        self.is_consistent
    }

    /// Whether the members of its default group can get successors.
    const fn has_successors(self) -> bool {
        self.has_group && self.is_consistent && !self.is_federated
    }

    /// Whether the site may use it.
    pub const fn permit(self, remedy: Remedy) -> bool {
        match remedy {
            Remedy::Hold => !self.needs_every_node,
            Remedy::Rescue => self.factor >= 2,
            Remedy::ReplaceDisk => !self.needs_every_node || self.has_successors(),
            Remedy::Rebuild if self.factor < 3 => self.has_successors(),
            Remedy::RemoveLost | Remedy::Rebuild => {
                self.factor >= 3 && !self.is_dangerous && !self.is_federated
            }
        }
    }

    /// The `advice` if the site may use that remedy, and otherwise what it can do instead. Both are clauses in the imperative.
    pub const fn advise(self, remedy: Remedy, advice: &str) -> &str {
        match remedy {
            _ if self.permit(remedy) => advice,
            Remedy::Rebuild if self.permit(Remedy::Hold) => {
                "change one member at a time, as in 'Change the storage class' in the manual"
            }
            Remedy::Hold | Remedy::Rebuild | Remedy::ReplaceDisk => {
                "follow 'Replace a disk with one or two copies' or 'Work on a disk with downtime' in the manual, because stopping a member \
                 without downtime needs replication factor 3"
            }
            Remedy::RemoveLost if self.permit(Remedy::Rescue) => {
                "withdraw the removal, and replace the disk first"
            }
            Remedy::Rescue | Remedy::RemoveLost => {
                "see 'With one copy' in the manual, because with replication factor 1 no other member has its data"
            }
        }
    }
}
