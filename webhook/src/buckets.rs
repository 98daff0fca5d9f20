//! Admission of GarageBuckets, GarageKeys and GarageReferenceGrants.
//!
//! References are validated against live reads, so that a grant counts as soon as it is applied. Most objects have no
//! reference to another namespace and need no read. Where there are many buckets, keys or grants, a recent list of them is enough to allow
//! an object: the reconciler checks again.

use axum::extract::State;
use axum::response::Response;
use holdfast_crds::buckets::Object;
use holdfast_crds::validate::Fact;
use serde_json::Value;

use crate::exchange::Review;
use crate::lookup::Lookups;
use crate::metrics::VerdictLabels;
use crate::refusal::Refusal;
use crate::response::{AdmissionResponse, Denial};
use crate::route::Route;
use crate::spans::shown;
use crate::uid;

/// How many problems one refusal lists.
const LISTED: usize = 5;

enum Verdict {
    Allowed(Vec<String>),
    Refused(&'static str, String),
    Undecided(String),
    Unreadable,
}

pub(crate) async fn handle(State(route): State<Route>, review: Review) -> Result<Response, Refusal> {
    let (text, decision) = answer(&review.body, &*route.shared.lookups).await.ok_or(Refusal::NoUid)?;
    route.shared.metrics.decided(&decision, &review.span);
    Ok(review.answer(text, decision.verdict))
}

/// Answers a review; `None` if it has no `uid`.
async fn answer(body: &[u8], lookups: &dyn Lookups) -> Option<(Vec<u8>, VerdictLabels)> {
    let review: Value = serde_json::from_slice(body).unwrap_or_default();
    let request = &review["request"];
    let uid = match request["uid"].as_str().filter(|uid| !uid.is_empty()) {
        Some(uid) => uid.to_owned(),
        None => uid::recover(body)?,
    };
    let kind = Object::KINDS.into_iter().find(|kind| request["kind"]["kind"] == *kind).unwrap_or("other");
    let denied = |denial, message: &str| AdmissionResponse::denied(&uid, denial, message);
    let (verdict, rule, response) = match validate(kind, request, lookups).await {
        Verdict::Allowed(warnings) => ("allowed", "", AdmissionResponse::allowed(&uid, warnings)),
        Verdict::Refused(rule, message) => ("refused", rule, denied(Denial::Refused, &message)),
        Verdict::Undecided(message) => ("undecided", "B3", denied(Denial::Undecided, &message)),
        Verdict::Unreadable => {
            let message =
                "the object does not match the schema of its kind; run garage-holdfast lint on its manifest";
            ("unreadable", "", denied(Denial::Unreadable, message))
        }
    };
    let text = |field: &str| shown(request[field].as_str().unwrap_or_default());
    tracing::debug!(kind, namespace = text("namespace"), name = text("name"), verdict, rule, "admission");
    Some((response.into_review(), VerdictLabels { kind, verdict, rule }))
}

async fn validate(kind: &str, request: &Value, lookups: &dyn Lookups) -> Verdict {
    if matches!(request["operation"].as_str(), Some("DELETE" | "CONNECT")) {
        return Verdict::Allowed(Vec::new());
    }
    let Some(object) = Object::parse(kind, &request["object"]) else { return Verdict::Unreadable };
    // A stored object that cannot be parsed may be replaced by a valid one.
    let old = Object::parse(kind, &request["oldObject"]);
    let mut admission = object.admission(old.as_ref(), None);
    if let Some(needs) = object.needs().filter(|_| admission.refused.is_empty()) {
        let recent = match lookups.recent_catalog(&needs).await {
            Fact::Known(recent) => Some(object.admission(old.as_ref(), Some(&recent))),
            Fact::Unknown(_) => None,
        };
        // A warning from a recent list may be wrong by now. It is left out if it cannot be confirmed, and the status reports the same.
        let allowed = recent.filter(|it| it.refused.is_empty());
        if !allowed.as_ref().is_some_and(|it| it.postponed.is_empty() || lookups.is_catalog_new(&needs)) {
            match lookups.catalog(&needs).await {
                Fact::Known(catalog) => admission = object.admission(old.as_ref(), Some(&catalog)),
                Fact::Unknown(_) if allowed.is_some() => {}
                Fact::Unknown(why) => {
                    return Verdict::Undecided(format!("B3: the references cannot be validated now: {why}"));
                }
            }
        }
    }
    match admission.refused.first() {
        None => {
            let unsupported = object.warnings().into_iter().map(|(_, warning)| warning.to_owned());
            let postponed = admission
                .postponed
                .iter()
                .take(LISTED)
                .map(|it| format!("{it}. Until then, this object is not ready"));
            let ignored = object.ignored(old.as_ref()).into_iter().map(|one| one.message);
            Verdict::Allowed(postponed.chain(unsupported).chain(ignored).collect())
        }
        Some(first) => {
            let listed: Vec<String> =
                admission.refused.iter().take(LISTED).map(ToString::to_string).collect();
            Verdict::Refused(first.rule.id(), listed.join(". "))
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use kube::client::Body;
    use serde_json::json;

    use super::*;
    use crate::lookup::{CachedNodes, KubeLookups};

    fn grant(tenant: usize) -> Value {
        json!({"metadata": {"name": format!("t{tenant}"), "namespace": "garage"},
               "spec": {"from": [{"kind": "GarageBucket", "namespace": format!("t{tenant}")}]}})
    }

    #[tokio::test]
    async fn many_grants_are_not_listed_for_each_object() {
        let grants = Arc::new(Mutex::new((0..50).map(grant).collect::<Vec<_>>()));
        let lists = Arc::new(AtomicUsize::new(0));
        let (stored, counted) = (grants.clone(), lists.clone());
        let server = tower::service_fn(move |_: http::Request<Body>| {
            counted.fetch_add(1, Ordering::Relaxed);
            let list =
                json!({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": *stored.lock().unwrap()});
            std::future::ready(http::Response::builder().body(Body::from(list.to_string().into_bytes())))
        });
        let client = kube::Client::new(server, "default");
        let lookups = KubeLookups::indexed(client, |_, _| CachedNodes::NotLoaded, Duration::from_secs(2));
        let warnings = async |tenant: usize| {
            let object = json!({"metadata": {"name": "data", "namespace": format!("t{tenant}")},
                                "spec": {"clusterRef": {"name": "main", "namespace": "garage"}}});
            match validate("GarageBucket", &json!({"operation": "CREATE", "object": object}), &lookups).await
            {
                Verdict::Allowed(warnings) => warnings.len(),
                _ => panic!("the bucket of tenant {tenant} is not allowed"),
            }
        };
        for tenant in 0..100 {
            if tenant >= 50 {
                grants.lock().unwrap().push(grant(tenant));
            }
            assert_eq!(warnings(tenant).await, 0);
        }
        assert_eq!(lists.load(Ordering::Relaxed), 1);

        lookups.lists.age_grants(Duration::from_secs(6));
        assert_eq!(warnings(99).await, 0, "its grant is newer than the list");
        lookups.lists.age_grants(Duration::from_secs(6));
        assert_eq!(warnings(100).await, 1, "it has no grant");
    }
}
