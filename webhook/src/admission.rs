//! The admission routes of GarageCluster and GarageNode: parses an AdmissionReview (`admission.k8s.io/v1`) and validates its
//! request. The `uid` is echoed even if the rest cannot be read.

use axum::extract::State;
use axum::response::Response;
use holdfast_crds::ids::Quoted;
use holdfast_crds::validate::{self, Kind, Lookup, Operation, Request, Rule, Unreadable, Version};
use kube::core::GroupVersionKind;
use kube::core::admission::{META_API_VERSION_V1, META_KIND};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::Instant;
use tracing::Span;

use crate::exchange::Review;
use crate::log_limit::Lines;
use crate::lookup::Lookups;
use crate::metrics::VerdictLabels;
use crate::refusal::Refusal;
use crate::response::{AdmissionResponse, Denial};
use crate::route::Route;
use crate::spans::shown;
use crate::{spans, uid};

/// The fields that the rules read. kube's type parses both objects in full, which takes many times the memory of their text.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AdmissionReview<'a> {
    api_version: Option<String>,
    kind: Option<String>,
    #[serde(borrow)]
    pub request: Option<AdmissionRequest<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AdmissionRequest<'a> {
    pub uid: Option<String>,
    kind: Option<GroupVersionKind>,
    request_kind: Option<GroupVersionKind>,
    sub_resource: Option<String>,
    operation: Option<String>,
    namespace: Option<String>,
    name: Option<String>,
    #[serde(borrow)]
    pub object: Option<&'a RawValue>,
    #[serde(borrow)]
    pub old_object: Option<&'a RawValue>,
    dry_run: Option<bool>,
}

/// Why a review could not be validated. The message contains no data from the objects.
#[derive(Debug, thiserror::Error)]
enum BadReview {
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error("the review is not an admission.k8s.io/v1 AdmissionReview; only that version is supported")]
    Version,
    #[error("the review has no {0}")]
    Lacks(&'static str),
    #[error("{} is not an operation; expected CREATE, UPDATE, DELETE or CONNECT", Quoted(.0))]
    Operation(String),
    #[error("this route validates {expected} of garage.rajsingh.info, not {}; fix the webhook configuration", Quoted(.found))]
    Kind { expected: &'static str, found: String },
    #[error("version {} of {kind} is unknown; {known}", Quoted(.found))]
    KindVersion { kind: &'static str, found: String, known: &'static str },
}

impl BadReview {
    /// Describes the error for the log, without any of the payload.
    fn label(&self) -> String {
        match self {
            Self::Unreadable(error) => error.to_string(),
            Self::Version => "an unsupported review version".to_owned(),
            Self::Lacks(what) => format!("the review has no {what}"),
            Self::Operation(_) => "an unknown operation".to_owned(),
            Self::Kind { expected, .. } => format!("a kind other than {expected}"),
            Self::KindVersion { kind, .. } => format!("an unknown version of {kind}"),
        }
    }
}

/// The name of a kind in messages and metrics.
pub(crate) const fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::GarageCluster => "GarageCluster",
        Kind::GarageNode => "GarageNode",
    }
}

pub(crate) async fn handle(
    kind: Kind,
    State(route): State<Route>,
    review: Review,
) -> Result<Response, Refusal> {
    let shared = &route.shared;
    let answered = answer(kind, &review.body, &*shared.lookups, &review.span, &shared.lines).await;
    let (text, decision) = answered.ok_or(Refusal::NoUid)?;
    shared.metrics.decided(&decision, &review.span);
    Ok(review.answer(text, decision.verdict))
}

/// Validates the review in `body` and returns the response. Records the object in `span`, and logs a request that is not
/// allowed within the rate limits of `lines`. Returns `None` if the review has no `uid`.
async fn answer(
    kind: Kind,
    body: &[u8],
    lookups: &dyn Lookups,
    span: &Span,
    lines: &Lines,
) -> Option<(Vec<u8>, VerdictLabels)> {
    let review: AdmissionReview<'_> = match serde_json::from_slice(body) {
        Ok(review) => review,
        Err(error) => {
            let error = Unreadable::from_json("the review", &error);
            return Some(refuse_unread(kind, &uid::recover(body)?, &error.into(), lines));
        }
    };
    let typed = review.api_version.as_deref() == Some(META_API_VERSION_V1)
        && review.kind.as_deref() == Some(META_KIND);
    let request = review.request?;
    let uid = request.uid.as_deref().filter(|uid| !uid.is_empty())?;
    let cluster = (kind == Kind::GarageCluster).then_some(request.name.as_deref()).flatten();
    spans::record_object(span, request.namespace.as_deref(), cluster);
    let parsed_request = if typed { read(kind, &request) } else { Err(BadReview::Version) };
    let parsed_request = match parsed_request {
        Ok(parsed_request) => parsed_request,
        Err(error) => return Some(refuse_unread(kind, uid, &error, lines)),
    };
    let verdict = validate::validate(&parsed_request, &look_up(&parsed_request, lookups).await);
    let decision = VerdictLabels {
        kind: kind_name(kind),
        verdict: match &verdict.refusal {
            None => "allowed",
            Some(refusal) if refusal.undecided => "undecided",
            Some(_) => "refused",
        },
        rule: verdict.rule().map_or("", Rule::id),
    };
    log(uid, &request, &decision, lines);
    Some((AdmissionResponse::of(uid, verdict).into_review(), decision))
}

fn log(uid: &str, request: &AdmissionRequest<'_>, decision: &VerdictLabels, lines: &Lines) {
    macro_rules! line {
        ($level:ident, $times:expr) => {
            tracing::$level!(
                kind = decision.kind,
                uid = shown(uid),
                operation = request.operation.as_deref().unwrap_or_default(),
                namespace = shown(request.namespace.as_deref().unwrap_or_default()),
                name = shown(request.name.as_deref().unwrap_or_default()),
                dry_run = request.dry_run.unwrap_or_default(),
                verdict = decision.verdict,
                rule = decision.rule,
                times = $times,
                "admission"
            )
        };
    }
    if decision.verdict == "allowed" {
        line!(debug, 1);
        return;
    }
    // These have their own rate limits, so that malformed requests, which any client can send, cannot suppress them.
    let limiter =
        if decision.verdict == "refused" { &lines.refused_reviews } else { &lines.undecided_reviews };
    if let Some(times) = limiter.due(Instant::now()) {
        line!(info, times);
    }
}

fn refuse_unread(kind: Kind, uid: &str, error: &BadReview, lines: &Lines) -> (Vec<u8>, VerdictLabels) {
    if let Some(times) = lines.unread_reviews.due(Instant::now()) {
        tracing::warn!(
            kind = kind_name(kind),
            uid = shown(uid),
            reason = error.label(),
            times,
            "an admission review cannot be validated"
        );
    }
    let response = AdmissionResponse::denied(uid, Denial::Unreadable, &error.to_string());
    (response.into_review(), VerdictLabels { kind: kind_name(kind), verdict: "unreadable", rule: "" })
}

/// The request inside a review. `requestKind` determines the addressed version (V12).
fn read<'a>(kind: Kind, request: &AdmissionRequest<'a>) -> Result<Request<'a>, BadReview> {
    let operation = request.operation.as_deref().ok_or(BadReview::Lacks("request.operation"))?;
    let operation =
        Operation::from_word(operation).ok_or_else(|| BadReview::Operation(operation.to_owned()))?;
    let subresource = request.sub_resource.as_deref().unwrap_or_default();
    let object_kind = request.kind.as_ref().ok_or(BadReview::Lacks("request.kind"))?;
    let mut addressed = Version::V1beta1;
    if subresource != "scale" {
        let expected = kind_name(kind);
        for gvk in [Some(object_kind), request.request_kind.as_ref()].into_iter().flatten() {
            if gvk.group != "garage.rajsingh.info" || gvk.kind != expected {
                return Err(BadReview::Kind { expected, found: format!("{}/{}", gvk.group, gvk.kind) });
            }
        }
        let version = &request.request_kind.as_ref().unwrap_or(object_kind).version;
        addressed = match (kind, &**version) {
            (_, "v1beta1") => Version::V1beta1,
            (Kind::GarageCluster, "v1beta2") => Version::V1beta2,
            (Kind::GarageCluster, found) => {
                let known = "use v1beta1 or v1beta2";
                return Err(BadReview::KindVersion { kind: expected, found: found.to_owned(), known });
            }
            (Kind::GarageNode, found) => {
                let known = "use v1beta1";
                return Err(BadReview::KindVersion { kind: expected, found: found.to_owned(), known });
            }
        };
    }
    let (old, new) = (request.old_object.map(RawValue::get), request.object.map(RawValue::get));
    Ok(Request::from_json(kind, operation, addressed, subresource, old, new)?)
}

/// Fetches what the rules will ask for; most requests need nothing.
async fn look_up(request: &Request<'_>, lookups: &dyn Lookups) -> Lookup {
    let needs = validate::needs(request);
    let mut lookup = Lookup { unmanaged: lookups.is_unmanaged(), ..Lookup::default() };
    if let Some((namespace, cluster)) = needs.members {
        lookup.members = lookups.members(namespace, cluster);
    }
    if let Some((namespace, name)) = needs.parent {
        lookup.parent = lookups.parent(namespace, name).await;
    }
    if let Some((namespace, name)) = validate::needs_site(request) {
        lookup.site = lookups.site(namespace, name).await;
    }
    lookup
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::lookup::NoLookups;

    fn review() -> String {
        let object = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"name": "a", "namespace": "b", "annotations": {
                "garage.rajsingh.info/node-local-out-of-service": "fast/kn-1",
                "garage.rajsingh.info/v1beta2-only": "other"}},
            "spec": {"replication": {"factor": 3}, "storage": {"nodeLocalPools": [{"name": "fast"}]}, "gateway": null},
            "status": {"nodeLocalService": {"pool": "fast", "phase": "Waiting"}}});
        let gvk = json!({"group": "garage.rajsingh.info", "version": "v1beta2", "kind": "GarageCluster"});
        let uid = "u-1";
        // `uid` first, as the API server writes it.
        format!(
            r#"{{"kind":"AdmissionReview","apiVersion":"admission.k8s.io/v1","request":{{"uid":"{uid}","kind":{gvk},"requestKind":{gvk},"operation":"UPDATE","object":{object},"oldObject":{object}}}}}"#
        )
    }

    fn response_to(body: &[u8]) -> Option<Value> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (span, lines) = (Span::none(), Lines::default());
        let answered = runtime.block_on(answer(Kind::GarageCluster, body, &NoLookups, &span, &lines));
        answered.map(|(text, _)| serde_json::from_slice(&text).expect("the answer is JSON"))
    }

    #[test]
    fn the_review_of_these_tests_is_allowed() {
        assert_eq!(response_to(review().as_bytes()).unwrap()["response"]["allowed"], true);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(300))]

        #[test]
        fn bytes_that_are_damaged_get_an_envelope_with_the_uid_or_none(
            at in any::<prop::sample::Index>(), byte in any::<u8>(), cut in any::<bool>(), length in 0usize..40,
        ) {
            let mut body = review().into_bytes();
            let at = at.index(body.len());
            if cut {
                let end = (at + length).min(body.len());
                body.drain(at..end);
            } else {
                body[at] = byte;
            }
            if let Some(answer) = response_to(&body) {
                let response = &answer["response"];
                prop_assert!(response["allowed"].is_boolean());
                prop_assert!(response["uid"].is_string());
                prop_assert!(response.get("patch").is_none());
            }
        }

        #[test]
        fn a_review_cut_off_after_its_uid_is_refused_by_that_uid(keep in any::<prop::sample::Index>()) {
            let whole = review();
            let from = whole.find("u-1").unwrap() + 4;
            let body = &whole.as_bytes()[..from + keep.index(whole.len() - from)];
            let answer = response_to(body).unwrap();
            prop_assert_eq!(&answer["response"]["uid"], "u-1");
            prop_assert_eq!(&answer["response"]["allowed"], false);
        }

        #[test]
        fn any_bytes_at_all_do_no_harm(body in prop::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(response_to(&body).is_none());
        }
    }
}
