//! The change of a site's RPC secret: its request and its record. The rules are in `docs/src/internals/rules/rpc-secret.md`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::annotation::cluster::CHANGE_RPC_SECRET;
use crate::operations::rebuild;
use crate::reports::status::{SpentRequests, Time};
use crate::resources::v1beta2::GarageCluster;

/// What an administrator is told before the change.
pub const DOWNTIME: &str = "All members restart together, so clients get errors until they run again, which usually takes less than two minutes";

/// `status.rpcSecretChange`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RpcSecretChange {
    /// The value of `change-rpc-secret` that began it.
    pub token: String,
    /// The fingerprint of the secret that it replaces.
    pub replaces: String,
    /// How far it is.
    pub phase: RpcSecretPhase,
    /// When that phase began.
    pub since: Time,
}

/// `status.rpcSecretChange.phase`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RpcSecretPhase {
    /// The Secret gets the new value.
    Switching,
    /// The Pods with the old secret are deleted.
    Restarting,
    /// The members start and find each other.
    Connecting,
    /// Every member runs with the new secret.
    Completed,
}

impl RpcSecretChange {
    /// A change that begins now.
    pub fn new(token: &str, replaces: &str, now: Time) -> Self {
        Self {
            token: token.to_owned(),
            replaces: replaces.to_owned(),
            phase: RpcSecretPhase::Switching,
            since: now,
        }
    }

    /// The same change in this phase.
    #[must_use]
    pub fn at(&self, phase: RpcSecretPhase, now: Time) -> Self {
        Self { phase, since: if phase == self.phase { self.since } else { now }, ..self.clone() }
    }

    /// Whether members may still run with the old secret.
    pub(crate) const fn is_exclusive(&self) -> bool {
        matches!(self.phase, RpcSecretPhase::Switching | RpcSecretPhase::Restarting)
    }

    /// Its token, once it is complete.
    pub fn completed_token(&self) -> Option<&str> {
        (self.phase == RpcSecretPhase::Completed).then_some(&self.token)
    }
}

impl SpentRequests {
    /// Whether this value of `change-rpc-secret` changes nothing.
    pub(crate) fn is_spent_rpc_secret_change(&self, value: &str) -> bool {
        self.rpc_secret_changes.iter().any(|spent| spent == value.trim())
    }
}

impl GarageCluster {
    /// The current or last change of the RPC secret.
    pub fn rpc_secret_change(&self) -> Option<&RpcSecretChange> {
        self.status.as_ref()?.rpc_secret_change.as_ref()
    }

    /// The token in `change-rpc-secret`.
    pub fn rpc_secret_token(&self) -> Option<&str> {
        rebuild::token(self.annotation(CHANGE_RPC_SECRET))
    }

    /// That token, if it asks for a change that has not begun.
    pub fn rpc_secret_request(&self) -> Option<&str> {
        let spent = self.status.as_ref().and_then(|status| status.spent_requests.as_ref());
        self.rpc_secret_token().filter(|token| {
            self.rpc_secret_change().is_none_or(|change| change.token != *token)
                && !spent.is_some_and(|spent| spent.is_spent_rpc_secret_change(token))
        })
    }
}
