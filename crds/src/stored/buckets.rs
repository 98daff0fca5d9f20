//! Up to `2be934a8`, a GarageBucket or GarageKey had no `status.recovery`, and only the message of `Recoverable` had its data.
//!
//! Where a message has one of these phrases, it wins: after a rollback, such a release changes the message and leaves the field.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::buckets::Recovery;

/// What precedes the code, with which the message ends.
const LOSS_CODE: &str = "/recreate-missing=";
/// What precedes the evidence.
const EVIDENCE: &str = "Garage's ledger names this object for ";

/// [`Recovery::loss_code`] for this condition `Recoverable`.
pub fn loss_code<'a>(recovery: Option<&'a Recovery>, condition: &'a Condition) -> Option<&'a str> {
    condition.message.rsplit_once(LOSS_CODE).map(|(_, code)| code).or_else(|| recovery?.loss_code.as_deref())
}

/// [`Recovery::evidence`] for this condition `Recoverable`.
pub fn evidence<'a>(recovery: Option<&'a Recovery>, condition: &'a Condition) -> Option<&'a str> {
    condition.message.strip_prefix(EVIDENCE).or_else(|| recovery?.evidence.as_deref())
}
