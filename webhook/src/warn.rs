//! Warns about spec fields that the operator does not run (V40). This route allows every request.

use holdfast_crds::resources::support;
use holdfast_crds::text::json::{self, Raw, Text};
use holdfast_crds::validate::Verdict;
use serde::Deserialize;
use serde_json::Value;

use crate::{admission, uid};

/// A larger object gets no warning, because its parsed form takes many times its size in memory.
const LARGEST: usize = 256 << 10;

#[derive(Deserialize)]
struct Review<'a> {
    #[serde(borrow)]
    request: Request<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request<'a> {
    #[serde(borrow)]
    uid: Text<'a>,
    #[serde(borrow)]
    object: Option<Raw<'a>>,
    #[serde(borrow)]
    old_object: Option<Raw<'a>>,
}

fn parse(object: Option<Raw<'_>>) -> Option<Value> {
    serde_json::from_str(object.filter(|object| object.0.len() <= LARGEST)?.0).ok()
}

/// The response to the review in `body`; `None` if it has no `uid`.
pub(crate) fn answer(body: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(512);
    match std::str::from_utf8(body).ok().and_then(|text| json::from_str::<Review<'_>>(text).ok()) {
        Some(Review { request }) => {
            let old = parse(request.old_object);
            let warnings = parse(request.object).map(|new| support::warnings(old.as_ref(), &new));
            let verdict = Verdict { refusal: None, warnings: warnings.unwrap_or_default() };
            admission::write(&request.uid, &verdict, &mut out);
        }
        None => admission::write(&uid::recover(body)?, &Verdict::default(), &mut out),
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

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
