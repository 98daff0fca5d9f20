//! Parses an AdmissionReview (`admission.k8s.io/v1`), validates its request and serializes the response.
//!
//! One scan reads the envelope and the fields that the rules need. The `uid` is echoed even if the rest cannot be read. A
//! validating route never responds with a patch.

use std::borrow::Cow;

use holdfast_crds::ids::Quoted;
use holdfast_crds::text::json::{self, Text};
use holdfast_crds::validate::{
    self, Fact, Kind, Lookup, Operation, Request, Rule, Sent, SentCluster, SentNode, Unreadable, Verdict,
    Version,
};
use serde::Deserialize;
use tokio::time::Instant;
use tracing::Span;

use crate::log_limit::Lines;
use crate::lookup::Lookups;
use crate::spans::shown;
use crate::{spans, uid};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Review<'a, Object> {
    #[serde(borrow)]
    api_version: Option<Text<'a>>,
    #[serde(borrow)]
    kind: Option<Text<'a>>,
    #[serde(borrow)]
    request: Option<ReviewRequest<'a, Object>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReviewRequest<'a, Object> {
    #[serde(borrow)]
    uid: Option<Text<'a>>,
    #[serde(borrow)]
    kind: Option<GroupVersionKind<'a>>,
    #[serde(borrow)]
    request_kind: Option<GroupVersionKind<'a>>,
    #[serde(borrow)]
    sub_resource: Option<Text<'a>>,
    #[serde(borrow)]
    operation: Option<Text<'a>>,
    #[serde(borrow)]
    namespace: Option<Text<'a>>,
    #[serde(borrow)]
    name: Option<Text<'a>>,
    object: Option<Object>,
    old_object: Option<Object>,
    dry_run: Option<bool>,
}

#[derive(Default, Deserialize)]
struct GroupVersionKind<'a> {
    #[serde(borrow, default)]
    group: Cow<'a, str>,
    #[serde(borrow, default)]
    version: Cow<'a, str>,
    #[serde(borrow, default)]
    kind: Cow<'a, str>,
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

/// An answered review, for logs and metrics.
#[derive(Debug)]
pub(crate) struct Decision {
    /// `allowed`, `refused`, `undecided` or `unreadable`.
    pub verdict: &'static str,
    /// The rule that refused, else empty.
    pub rule: &'static str,
}

/// The name of a kind in messages and metrics.
pub(crate) const fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::GarageCluster => "GarageCluster",
        Kind::GarageNode => "GarageNode",
    }
}

/// Validates the review in `body` and appends the response to `out`. Records the object in `span`, and logs a request that is
/// not allowed within the rate limits of `lines`. Returns `None` if the review has no `uid`.
pub(crate) async fn answer(
    kind: Kind,
    body: &[u8],
    lookups: &dyn Lookups,
    out: &mut Vec<u8>,
    span: &Span,
    lines: &Lines,
) -> Option<Decision> {
    match kind {
        Kind::GarageCluster => answer_for::<SentCluster<'_>>(kind, body, lookups, out, span, lines).await,
        Kind::GarageNode => answer_for::<SentNode<'_>>(kind, body, lookups, out, span, lines).await,
    }
}

async fn answer_for<'a, Object: Sent<'a>>(
    kind: Kind,
    body: &'a [u8],
    lookups: &dyn Lookups,
    out: &mut Vec<u8>,
    span: &Span,
    lines: &Lines,
) -> Option<Decision> {
    let review = std::str::from_utf8(body).ok().and_then(|text| {
        json::from_str::<Review<'_, Object>>(text)
            .map_err(|e| Unreadable::from_json("the review", text, e))
            .into()
    });
    let review = match review {
        Some(Ok(review)) => review,
        unreadable => {
            let uid = uid::recover(body)?;
            let error = match unreadable {
                Some(Err(error)) => error,
                _ => Unreadable::Json { what: "the review", syntax: true, line: 1, column: 1 },
            };
            return Some(refuse_unread(kind, &uid, &error.into(), out, lines));
        }
    };
    let typed = review.api_version.as_deref() == Some("admission.k8s.io/v1")
        && review.kind.as_deref() == Some("AdmissionReview");
    let mut request = review.request?;
    let (old, new) = (request.old_object.take(), request.object.take());
    let uid = request.uid.as_deref().filter(|uid| !uid.is_empty())?;
    let cluster = (kind == Kind::GarageCluster).then_some(request.name.as_deref()).flatten();
    spans::record_object(span, request.namespace.as_deref(), cluster);
    let parsed_request = if typed { read(kind, &request, old, new) } else { Err(BadReview::Version) };
    let parsed_request = match parsed_request {
        Ok(parsed_request) => parsed_request,
        Err(error) => return Some(refuse_unread(kind, uid, &error, out, lines)),
    };
    let verdict = validate::validate(&parsed_request, &look_up(&parsed_request, lookups).await);
    write(uid, &verdict, out);
    let decision = Decision {
        verdict: match &verdict.refusal {
            None => "allowed",
            Some(refusal) if refusal.undecided => "undecided",
            Some(_) => "refused",
        },
        rule: verdict.rule().map_or("", Rule::id),
    };
    log(kind, uid, &request, &decision, lines);
    Some(decision)
}

fn log<Object>(
    kind: Kind,
    uid: &str,
    request: &ReviewRequest<'_, Object>,
    decision: &Decision,
    lines: &Lines,
) {
    macro_rules! line {
        ($level:ident, $times:expr) => {
            tracing::$level!(
                kind = kind_name(kind),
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

fn refuse_unread(kind: Kind, uid: &str, error: &BadReview, out: &mut Vec<u8>, lines: &Lines) -> Decision {
    if let Some(times) = lines.unread_reviews.due(Instant::now()) {
        tracing::warn!(
            kind = kind_name(kind),
            uid = shown(uid),
            reason = error.label(),
            times,
            "an admission review cannot be validated"
        );
    }
    write_denied(uid, 400, "BadRequest", &error.to_string(), None, out);
    Decision { verdict: "unreadable", rule: "" }
}

/// The request inside a review. `requestKind` determines the addressed version (V12).
fn read<'a, Object: Sent<'a>>(
    kind: Kind,
    request: &ReviewRequest<'a, Object>,
    old: Option<Object>,
    new: Option<Object>,
) -> Result<Request<'a>, BadReview> {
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
    Ok(Request::from_sent(operation, addressed, subresource, old, new)?)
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

pub(crate) fn write(uid: &str, verdict: &Verdict, out: &mut Vec<u8>) {
    if let Some(refusal) = &verdict.refusal {
        let (code, reason) = if refusal.undecided { (503, "ServiceUnavailable") } else { (403, "Forbidden") };
        write_denied(uid, code, reason, &refusal.message, Some(refusal.rule), out);
        return;
    }
    begin(uid, out);
    out.extend_from_slice(br#","allowed":true"#);
    if !verdict.warnings.is_empty() {
        out.extend_from_slice(br#","warnings":["#);
        for (i, warning) in verdict.warnings.iter().enumerate() {
            if i > 0 {
                out.push(b',');
            }
            json::write_string(warning, out);
        }
        out.push(b']');
    }
    out.extend_from_slice(b"}}");
}

fn write_denied(uid: &str, code: u16, reason: &str, message: &str, rule: Option<Rule>, out: &mut Vec<u8>) {
    begin(uid, out);
    out.extend_from_slice(br#","allowed":false,"status":{"metadata":{},"status":"Failure","message":"#);
    json::write_string(message, out);
    out.extend_from_slice(format!(r#","reason":"{reason}","code":{code}}}"#).as_bytes());
    if let Some(rule) = rule {
        out.extend_from_slice(format!(r#","auditAnnotations":{{"rule":"{}"}}"#, rule.id()).as_bytes());
    }
    out.extend_from_slice(b"}}");
}

fn begin(uid: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(
        br#"{"kind":"AdmissionReview","apiVersion":"admission.k8s.io/v1","response":{"uid":"#,
    );
    json::write_string(uid, out);
}

/// A lookup that knows nothing: every rule that needs a fact refuses. For tests and for a server without caches.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoLookups;

impl Lookups for NoLookups {
    fn members(&self, _: &str, _: &str) -> Fact<Vec<validate::Member>> {
        Fact::default()
    }

    fn parent<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
    ) -> futures::future::BoxFuture<'a, Fact<Option<validate::Parent>>> {
        Box::pin(std::future::ready(Fact::default()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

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
        let mut out = Vec::new();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (span, lines) = (Span::none(), Lines::default());
        let decision =
            runtime.block_on(answer(Kind::GarageCluster, body, &NoLookups, &mut out, &span, &lines));
        assert_eq!(decision.is_none(), out.is_empty());
        decision.map(|_| serde_json::from_slice(&out).expect("the answer is JSON"))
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
