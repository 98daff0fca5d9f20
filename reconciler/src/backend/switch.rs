//! Stops and starts a member.

use super::claims::switch::Replicas;
use super::node_local::switch::ActivationLabel;
use crate::act::Action;

/// The setting that decides whether a member runs, as it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Switch {
    Label(ActivationLabel),
    Replicas(Replicas),
}

/// What it takes to start a member.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Start {
    /// Its workload already asks for its Pod.
    Done,
    /// These actions start it. Without any, the reconcile of its workload does.
    Pending(Vec<Action>),
    /// It cannot be started; the reason and the next step.
    Impossible(String),
}

impl Switch {
    /// Whether the object with the setting exists.
    pub(crate) fn exists(&self) -> bool {
        let (Self::Label(ActivationLabel { uid, .. }) | Self::Replicas(Replicas { uid, .. })) = self;
        !uid.is_empty()
    }

    /// Whether a Pod of the member may be created.
    pub(crate) fn is_on(&self) -> bool {
        match self {
            Self::Label(label) => label.value.is_some(),
            Self::Replicas(replicas) => replicas.count > 0,
        }
    }

    /// Stops the member and changes nothing else.
    pub(crate) fn stop(&self) -> Action {
        match self {
            Self::Label(label) => label.stop(),
            Self::Replicas(replicas) => replicas.stop(),
        }
    }

    /// Starts the member. `manages`: this operator reconciles its workload.
    pub(crate) fn start(&self, manages: bool) -> Start {
        match self {
            Self::Label(label) => label.start(manages),
            Self::Replicas(replicas) => replicas.start(),
        }
    }
}
