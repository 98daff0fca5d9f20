//! The AdmissionReview that answers a request. A validating route never responds with a patch.

use std::collections::BTreeMap;

use holdfast_crds::validate::Verdict;
use kube::core::Status;
use kube::core::admission::{META_API_VERSION_V1, META_KIND};
use serde::Serialize;

/// The fields of kube's `AdmissionResponse` that validation uses. That type can only be made from a request that was parsed in
/// full, and always has a `status`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AdmissionResponse<'a> {
    uid: &'a str,
    allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<Status>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    audit_annotations: BTreeMap<&'static str, &'static str>,
}

/// Why a request is denied.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Denial {
    /// A rule refuses it.
    Refused,
    /// A fact that a rule needs is unavailable.
    Undecided,
    /// The review or its object cannot be read.
    Unreadable,
}

impl<'a> AdmissionResponse<'a> {
    pub(crate) fn allowed(uid: &'a str, warnings: Vec<String>) -> Self {
        Self { uid, allowed: true, warnings, ..Self::default() }
    }

    pub(crate) fn denied(uid: &'a str, denial: Denial, message: &str) -> Self {
        let (code, reason) = match denial {
            Denial::Refused => (403, "Forbidden"),
            Denial::Undecided => (503, "ServiceUnavailable"),
            Denial::Unreadable => (400, "BadRequest"),
        };
        Self { uid, status: Some(Status::failure(message, reason).with_code(code)), ..Self::default() }
    }

    /// A refusal also names its rule in the audit log.
    pub(crate) fn of(uid: &'a str, verdict: Verdict) -> Self {
        let Some(refusal) = verdict.refusal else { return Self::allowed(uid, verdict.warnings) };
        let denial = if refusal.undecided { Denial::Undecided } else { Denial::Refused };
        Self {
            audit_annotations: [("rule", refusal.rule.id())].into(),
            ..Self::denied(uid, denial, &refusal.message)
        }
    }

    /// The JSON text of the whole review.
    pub(crate) fn into_review(self) -> Vec<u8> {
        #[derive(Serialize)]
        #[serde(rename_all = "camelCase")]
        struct AdmissionReview<'a> {
            kind: &'static str,
            api_version: &'static str,
            response: AdmissionResponse<'a>,
        }
        let review = AdmissionReview { kind: META_KIND, api_version: META_API_VERSION_V1, response: self };
        // Strings, numbers and booleans can always be written.
        serde_json::to_vec(&review).unwrap_or_default()
    }
}
