//! Warns about spec fields that the operator does not run (V40), and about likely mistakes. This route allows every request.

use axum::extract::State;
use axum::response::Response;
use holdfast_crds::resources::support;
use holdfast_crds::validate::{self, Fact};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::admission::AdmissionReview;
use crate::exchange::Review;
use crate::lookup::Lookups;
use crate::refusal::Refusal;
use crate::response::AdmissionResponse;
use crate::route::Route;
use crate::uid;

/// A larger object gets no warning, because its parsed form takes many times its size in memory.
const LARGEST: usize = 256 << 10;

pub(crate) async fn handle(State(route): State<Route>, review: Review) -> Result<Response, Refusal> {
    let text = answer(&review.body, &*route.shared.lookups).await.ok_or(Refusal::NoUid)?;
    Ok(review.answer(text, "allowed"))
}

fn parse(object: Option<&RawValue>) -> Option<Value> {
    serde_json::from_str(object.map(RawValue::get).filter(|text| text.len() <= LARGEST)?).ok()
}

/// V48. A site that cannot be read costs only this warning.
async fn of_external_node(object: &Value, lookups: &dyn Lookups) -> Option<String> {
    let (namespace, name) = validate::site_of_external_node(object)?;
    let Fact::Known(site) = lookups.site(namespace, name).await else { return None };
    validate::external_node_warning(object, &site?)
}

/// The response to the review in `body`; `None` if it has no `uid`.
async fn answer(body: &[u8], lookups: &dyn Lookups) -> Option<Vec<u8>> {
    let Ok(AdmissionReview { request: Some(request), .. }) = serde_json::from_slice(body) else {
        return Some(AdmissionResponse::allowed(&uid::recover(body)?, Vec::new()).into_review());
    };
    let uid = request.uid?;
    let mut warnings = Vec::new();
    if let Some(new) = parse(request.object) {
        warnings = support::warnings(parse(request.old_object).as_ref(), &new);
        warnings.extend(of_external_node(&new, lookups).await);
    }
    Some(AdmissionResponse::allowed(&uid, warnings).into_review())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use futures::FutureExt as _;
    use futures::future::BoxFuture;
    use holdfast_crds::validate::{Parent, StoredMember, StoredSite};
    use serde_json::json;

    use super::*;

    /// Every GarageCluster has the zone `east`.
    struct East;

    impl Lookups for East {
        fn members(&self, _: &str, _: &str) -> Fact<Vec<StoredMember>> {
            Fact::default()
        }

        fn parent<'a>(&'a self, _: &'a str, _: &'a str) -> BoxFuture<'a, Fact<Option<Parent>>> {
            std::future::ready(Fact::default()).boxed()
        }

        fn site<'a>(&'a self, _: &'a str, _: &'a str) -> BoxFuture<'a, Fact<Option<StoredSite>>> {
            let cluster = serde_json::from_value(json!({"metadata": {}, "spec": {"zone": "east"}})).unwrap();
            std::future::ready(Fact::Known(Some(StoredSite { cluster, nodes: Vec::new() }))).boxed()
        }
    }

    fn answer(body: &[u8]) -> Option<Vec<u8>> {
        super::answer(body, &East).now_or_never().unwrap()
    }

    #[test]
    fn an_external_node_in_the_zone_of_its_writer_is_allowed_with_a_warning() {
        let spec = json!({"zone": "east", "clusterRef": {"name": "store"}, "external": {"address": "a"}});
        let node = json!({"kind": "GarageNode", "metadata": {"namespace": "objects"}, "spec": spec});
        let created = response(&node, &Value::Null);
        assert_eq!(created["allowed"], true);
        assert!(created["warnings"].to_string().contains("is the zone of the Writer"), "{created}");
    }

    fn response(object: &Value, old: &Value) -> Value {
        let review = json!({"request": {"uid": "u", "object": object, "oldObject": old}});
        serde_json::from_slice::<Value>(&answer(review.to_string().as_bytes()).unwrap()).unwrap()["response"]
            .take()
    }

    #[test]
    fn an_unsupported_field_is_allowed_with_a_warning() {
        let node = json!({"kind": "GarageNode", "spec": {"logging": {"journald": true}}});
        let created = response(&node, &Value::Null);
        assert_eq!(created["allowed"], true);
        assert!(
            created["warnings"][0].as_str().unwrap().starts_with("spec.logging.journald is not supported")
        );
        assert_eq!(response(&node, &node), json!({"uid": "u", "allowed": true}));
        assert_eq!(response(&json!("junk"), &json!([])), json!({"uid": "u", "allowed": true}));
        assert_eq!(answer(b"{}"), None);
    }
}
