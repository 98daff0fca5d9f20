//! H51: the actions of a replacement that the operator may not be permitted to perform.

use crate::act::Action;
use crate::site_requests::api::Permission;

impl Action {
    /// The permission that the operator needs for it and may lack, and the chart value that grants it.
    pub const fn grant(&self) -> Option<(Permission, &'static str)> {
        match self {
            Self::Retain(_) | Self::Mark(..) | Self::Reserve(..) | Self::Announce(..) => {
                Some((("patch", "persistentvolumes", false), "diskReplacement.patchVolumes"))
            }
            // The operator may patch Nodes for its pools. A taint affects every tenant, so it has a verb of its own.
            Self::Taint(_) => Some((("taint", "nodes", false), "diskReplacement.taintNodes")),
            Self::CreatePod(_) => Some((("create", "pods", true), "members.dryRunPods")),
            _ => None,
        }
    }

    /// Whether the replacement continues without it.
    pub(crate) const fn is_optional(&self) -> bool {
        matches!(self, Self::Mark(..))
    }
}
