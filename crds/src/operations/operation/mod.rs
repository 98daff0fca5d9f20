//! The operations of a site: which of them are open, and which may start beside which.
//!
//! [`Stored::activities`] derives one list from the stored objects, and the table in `table.rs` decides about each pair. Admission asks
//! [`Start::may_be_requested`], the reconciler asks [`Start::may_begin`], and the plugin asks what the webhook would. The rules are in
//! `docs/src/internals/rules/operations.md`.

mod activities;
mod table;
#[cfg(test)]
mod tests;

use serde::Serialize;

pub use self::activities::Stored;
pub use self::table::Start;
pub(crate) use self::table::reference_page;
use crate::operations::factor::FactorChange;
use crate::reports::conditions::ConditionType;
use crate::reports::status::Time;

/// Declares the kinds together with their list, so that none can be left out.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident => $word:literal,)*) => {
        /// An operation that takes more than one reconcile.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        pub enum Kind {
            $($(#[$doc])* #[serde(rename = $word)] $kind,)*
        }

        impl Kind {
            /// Every kind.
            pub const ALL: &[Self] = &[$(Self::$kind),*];

            /// Its name in `status`, in `cancel`, in the metric and in the manual.
            pub const fn word(self) -> &'static str {
                match self {
                    $(Self::$kind => $word,)*
                }
            }
        }
    };
}

kinds! {
    /// A proof of redundancy.
    Proof => "proof",
    /// A proof that reads every block.
    ContentProof => "content-proof",
    /// A member is out of service.
    Hold => "hold",
    /// A member's role goes to its new identity.
    ReplaceIdentity => "replace-identity",
    /// The whole replacement of a member's disks.
    ReplaceDisk => "replace-disk",
    /// A rolling rebuild.
    Rebuild => "rebuild",
    /// The removal of a member.
    Removal => "removal",
    /// The restart of one member at a time.
    Rollout => "rollout",
    /// A higher replication factor.
    Factor => "raise-factor",
    /// A new RPC secret.
    RpcSecret => "change-rpc-secret",
    /// Gateways join, leave or restart.
    Gateways => "gateways",
}

impl Kind {
    /// The condition that reports on it.
    pub const fn condition(self) -> ConditionType {
        match self {
            Self::Proof => ConditionType::FullyReplicated,
            Self::ContentProof => ConditionType::ContentVerified,
            Self::Hold => ConditionType::NodeLocalOutOfService,
            Self::ReplaceIdentity => ConditionType::NodeLocalIdentityReplaced,
            Self::ReplaceDisk => ConditionType::DiskReplaced,
            Self::Rebuild => ConditionType::MembersRebuilt,
            Self::Removal => ConditionType::MemberRemoved,
            Self::Rollout => ConditionType::StorageRolloutReady,
            Self::Factor => ConditionType::ReplicationFactorRaised,
            Self::RpcSecret => ConditionType::RpcSecretChanged,
            Self::Gateways => ConditionType::GatewaysReady,
        }
    }
}

/// How far an operation is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Stage {
    /// It has changed nothing yet, or is between two members.
    Requested,
    /// It has begun something that must be finished or undone.
    Running,
    /// The operator does not continue it until an administrator says so.
    Paused,
}

/// An operation that has not ended.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Activity {
    /// Which operation.
    pub kind: Kind,
    /// How far it is.
    pub stage: Stage,
    /// The member that it is about.
    pub member: Option<String>,
    /// The operation of which it is a step.
    pub parent: Option<Kind>,
    /// The phase or the step in its record. Empty without one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub step: String,
    /// What is happening, as a clause.
    pub what: String,
    /// When it, or one of its steps, last made progress.
    pub progress_at: Option<Time>,
    /// It cannot continue until a proof has completed.
    #[serde(skip)]
    pub awaits_proof: bool,
    /// What it means for a proof that is running.
    #[serde(skip)]
    pub for_proofs: ForProofs,
    /// How it ends, for those that have to wait.
    #[serde(skip)]
    advice: &'static str,
    #[serde(skip)]
    detail: Detail,
}

/// What an activity does to a running proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForProofs {
    /// Nothing.
    Nothing,
    /// The proof launches no repair meanwhile.
    Pauses,
    /// The same, and data moves, so what was proven no longer counts.
    MovesData,
}

/// What the exceptions of the table need to know.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Detail {
    None,
    /// Nothing is left but to wait: for members that start, or for the last proof.
    Ending,
    Factor(Box<FactorChange>),
    /// The removal of this member is one of its steps.
    Removes(String),
}

impl Activity {
    fn new(kind: Kind, stage: Stage, what: String, advice: &'static str) -> Self {
        Self {
            kind,
            stage,
            member: None,
            parent: None,
            step: String::new(),
            what,
            progress_at: None,
            awaits_proof: false,
            for_proofs: ForProofs::Nothing,
            advice,
            detail: Detail::None,
        }
    }

    /// Whether it has begun to stop members or to change the layout by itself, and not only through its steps.
    pub fn is_disruptive(&self) -> bool {
        match self.kind {
            Kind::Hold
            | Kind::ReplaceIdentity
            | Kind::Removal
            | Kind::Rollout
            | Kind::Factor
            | Kind::RpcSecret => self.stage == Stage::Running,
            Kind::Proof | Kind::ContentProof | Kind::ReplaceDisk | Kind::Rebuild | Kind::Gateways => false,
        }
    }

    /// Whether it only reads and repairs, so that it can be abandoned at any time.
    pub const fn is_proof(&self) -> bool {
        matches!(self.kind, Kind::Proof | Kind::ContentProof)
    }

    /// What is happening and how it ends.
    pub fn obstacle(&self) -> String {
        format!("{}; {}", self.what, self.advice)
    }
}
