//! The ConversionReview envelope (`apiextensions.k8s.io/v1`).
//!
//! [`answer`] turns one request body into one response body, and keeps the order and number of the objects. If an object
//! cannot be converted, the response is `Failed` with that object's message.
//!
//! kube's `ConversionReview` holds every object as a `serde_json::Value`, which takes many times the memory of its text. Here
//! the objects stay text, and are converted into the response one by one.

use std::fmt;

use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::tree::Json;
use super::{ConvertError, Problem, Version, convert, open, write};
use crate::ids::Quoted;
use crate::text::json::Compound;

const KIND: &str = "ConversionReview";
const API_VERSION: &str = "apiextensions.k8s.io/v1";

/// C11. No client can use this version, but the API server still asks for it: for its watch cache, for objects that were stored
/// in it, and for field managers that last wrote in it. Its fields are those of v1beta1.
const V1ALPHA1: &str = "garage.rajsingh.info/v1alpha1";

/// More GarageClusters than fit into the largest review. The limit bounds the memory for a list of shorter values.
const MAX_OBJECTS: usize = 1_000_000;

/// Why a body cannot be answered with a ConversionReview.
#[derive(Debug, thiserror::Error)]
pub enum ReviewError {
    /// It is not JSON, or JSON of another shape. The message may quote the body.
    #[error("not a ConversionReview request: {0}")]
    Unreadable(#[from] serde_json::Error),
    /// There is no `uid` to answer to.
    #[error("not a ConversionReview request: it has no request.uid")]
    NoUid,
    /// The caller has no more memory for the response.
    #[error("the response exceeds the memory budget")]
    OverBudget,
}

/// What [`answer`] did, for metrics and logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answered {
    /// The request's `uid`, which the response repeats.
    pub uid: String,
    /// `request.desiredAPIVersion` as it was written (empty if it was not there).
    pub desired: String,
    /// How many objects the request had.
    pub objects: usize,
    /// Why the response is `Failed`; `None` is `Success`.
    pub failure: Option<Failure>,
}

/// Why a review was answered with `Failed`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The envelope has a `uid` but something else is wrong with it.
    #[error("{0}")]
    Envelope(String),
    /// One object could not be converted.
    #[error(transparent)]
    Object(#[from] ConvertError),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Review<'a> {
    kind: Option<String>,
    api_version: Option<String>,
    #[serde(borrow)]
    request: Option<Compound<Request<'a>>>,
}

#[derive(Deserialize)]
struct Request<'a> {
    uid: Option<String>,
    #[serde(rename = "desiredAPIVersion")]
    desired: Option<String>,
    #[serde(borrow)]
    objects: Option<Compound<Objects<'a>>>,
}

/// At most [`MAX_OBJECTS`] values.
#[derive(Default)]
struct Objects<'a>(Vec<Json<'a>>);

impl<'de: 'a, 'a> Deserialize<'de> for Objects<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de: 'a, 'a> Visitor<'de> for Objects<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of at most {MAX_OBJECTS} objects")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while let Some(object) = list.next_element()? {
            if self.0.len() == MAX_OBJECTS {
                return Err(A::Error::invalid_length(MAX_OBJECTS + 1, &self));
            }
            self.0.push(object);
        }
        Ok(self)
    }
}

/// Whether a response can repeat this `request.uid`. Those of Kubernetes have 36 characters.
pub fn is_uid(uid: &str) -> bool {
    (1..=128).contains(&uid.len())
}

/// Answers the review in `body`: appends the response's JSON to `out`. An error means that no response can be
/// written; `out` is then as it was.
pub fn answer(body: &[u8], out: &mut Vec<u8>) -> Result<Answered, ReviewError> {
    answer_within(body, out, &mut |_| true)
}

/// C6. Like [`answer`], but calls `reserve_bytes` with the length of `out` after each object, and stops if it returns false.
pub fn answer_within(
    body: &[u8],
    out: &mut Vec<u8>,
    reserve_bytes: &mut dyn FnMut(usize) -> bool,
) -> Result<Answered, ReviewError> {
    let Compound::<Review<'_>>(review) = serde_json::from_slice(body)?;
    let Compound(request) = review.request.ok_or(ReviewError::NoUid)?;
    let uid = request.uid.filter(|uid| is_uid(uid)).ok_or(ReviewError::NoUid)?;
    let (desired, Compound(Objects(objects))) =
        (request.desired.unwrap_or_default(), request.objects.unwrap_or_default());
    let start = out.len();
    let failure = 'converting: {
        let (kind, api_version) = (review.kind.unwrap_or_default(), review.api_version.unwrap_or_default());
        if kind != KIND || api_version != API_VERSION {
            let found = format!("{} of {}", Quoted(&kind), Quoted(&api_version));
            break 'converting Failure::Envelope(format!(
                "expected a {KIND} of {API_VERSION}, found {found}"
            ));
        }
        let Some(to) =
            Version::from_api_version(&desired).or((desired == V1ALPHA1).then_some(Version::V1beta1))
        else {
            let problem = Problem::UnknownVersion(desired.clone());
            break 'converting Failure::Envelope(format!("request.desiredAPIVersion: {problem}"));
        };
        begin(&uid, out);
        for (index, object) in objects.iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            let converted =
                if desired == V1ALPHA1 { to_v1alpha1(object, out) } else { to_served(object, to, out) };
            if let Err(problem) = converted {
                break 'converting Failure::Object(ConvertError::about(object, problem));
            }
            if !reserve_bytes(out.len()) {
                out.truncate(start);
                return Err(ReviewError::OverBudget);
            }
        }
        end(&json!({"status": "Success"}), out);
        return Ok(Answered { uid, desired, objects: objects.len(), failure: None });
    };
    out.truncate(start);
    write_failed(&uid, &failure.to_string(), out);
    Ok(Answered { uid, desired, objects: objects.len(), failure: Some(failure) })
}

/// Converts an object of any version, v1alpha1 included.
fn to_served(object: &Json<'_>, to: Version, out: &mut Vec<u8>) -> Result<(), Problem> {
    match convert(object, to, out) {
        Err(Problem::UnknownVersion(from)) if from == V1ALPHA1 => {
            let mut renamed = Vec::new();
            write(open(object)?, Version::V1beta1.api_version(), &mut renamed)?;
            convert(&serde_json::from_slice(&renamed)?, to, out)
        }
        result => result,
    }
}

fn to_v1alpha1(object: &Json<'_>, out: &mut Vec<u8>) -> Result<(), Problem> {
    let mut flat = Vec::new();
    to_served(object, Version::V1beta1, &mut flat)?;
    write(serde_json::from_slice(&flat)?, V1ALPHA1, out)
}

/// Appends a `Failed` response for `uid`.
pub fn write_failed(uid: &str, message: &str, out: &mut Vec<u8>) {
    begin(uid, out);
    end(&json!({"status": "Failed", "message": message}), out);
}

/// Appends the part of a response before its objects.
fn begin(uid: &str, out: &mut Vec<u8>) {
    let uid = Value::from(uid);
    let head = format!(
        r#"{{"kind":"{KIND}","apiVersion":"{API_VERSION}","response":{{"uid":{uid},"convertedObjects":["#
    );
    out.extend_from_slice(head.as_bytes());
}

/// Appends the part of a response after its objects.
fn end(result: &Value, out: &mut Vec<u8>) {
    out.extend_from_slice(format!(r#"],"result":{result}}}}}"#).as_bytes());
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use serde_json::{Value, json};

    use super::*;

    const V1: &str = "garage.rajsingh.info/v1beta1";
    const V2: &str = "garage.rajsingh.info/v1beta2";

    fn object(i: usize) -> Value {
        json!({
            "apiVersion": V2, "kind": "GarageCluster",
            "metadata": {"name": format!("site-{i}"), "namespace": "objects", "uid": format!("uid-{i}")},
            "spec": {"storage": {"replicas": i}},
        })
    }

    fn review(desired: &str, objects: &[Value]) -> Value {
        json!({
            "kind": "ConversionReview", "apiVersion": "apiextensions.k8s.io/v1",
            "request": {"uid": "705ab4f5", "desiredAPIVersion": desired, "objects": objects},
        })
    }

    #[track_caller]
    fn ask(review: &Value) -> (Answered, Value) {
        let mut out = b"kept ".to_vec();
        let answered = answer(review.to_string().as_bytes(), &mut out).unwrap();
        (answered, serde_json::from_slice(out.strip_prefix(b"kept ").unwrap()).unwrap())
    }

    #[track_caller]
    fn refused(body: &[u8], needle: &str) {
        let mut out = b"kept".to_vec();
        let error = answer(body, &mut out).unwrap_err().to_string();
        assert!(error.contains(needle), "{error}");
        assert_eq!(out, b"kept");
    }

    #[test]
    fn objects_come_back_in_order_and_number_with_the_uid() {
        let objects: Vec<Value> = (0..500).map(object).collect();
        let (answered, response) = ask(&review(V1, &objects));
        assert_eq!((answered.objects, answered.failure), (500, None));
        assert_eq!(response["kind"], "ConversionReview");
        assert_eq!(response["apiVersion"], "apiextensions.k8s.io/v1");
        assert_eq!(response["response"]["uid"], "705ab4f5");
        assert_eq!(response["response"]["result"], json!({"status": "Success"}));
        for (i, converted) in response["response"]["convertedObjects"].as_array().unwrap().iter().enumerate()
        {
            assert_eq!(converted["metadata"], objects[i]["metadata"]);
            assert_eq!(converted["spec"], json!({"replicas": i}));
            assert_eq!(converted["apiVersion"], V1);
        }
    }

    #[test]
    fn no_objects_are_no_objects() {
        for objects in [json!([]), json!(null)] {
            let mut review = review(V1, &[]);
            review["request"]["objects"] = objects;
            assert_eq!(ask(&review).1["response"]["convertedObjects"], json!([]));
            review["request"].as_object_mut().unwrap().remove("objects");
            assert_eq!(ask(&review).1["response"]["convertedObjects"], json!([]));
        }
    }

    #[test]
    fn one_damaged_object_fails_the_list_in_its_own_name() {
        let mut objects: Vec<Value> = (0..500).map(object).collect();
        objects[1]["metadata"]["annotations"] = json!({"big": "x".repeat(200_000)});
        objects[250]["apiVersion"] = json!(V1);
        objects[250]["metadata"]["annotations"] = json!({super::super::POOLS_ANNOTATION: "{"});
        let (answered, response) = ask(&review(V2, &objects));
        assert_eq!(answered.objects, 500);
        let result = &response["response"]["result"];
        assert_eq!(result["status"], "Failed");
        let message = result["message"].as_str().unwrap();
        assert!(
            message.contains("objects/site-250") && message.contains("v1beta2-node-local-pools"),
            "{message}"
        );
        assert!(!message.contains("site-1 ") && !message.contains("site-251"));
        assert_eq!(response["response"]["convertedObjects"], json!([]));
    }

    #[test]
    fn an_unknown_version_is_failed_by_name_with_the_same_uid() {
        for (version, needle) in [
            ("example.com/v1alpha1", "example.com/v1alpha1"),
            ("garage.rajsingh.info/v9", "unknown version"),
            ("", "unknown version"),
        ] {
            let (answered, response) = ask(&review(version, &[object(1)]));
            assert!(answered.failure.is_some());
            assert_eq!(response["response"]["uid"], "705ab4f5");
            assert_eq!(response["response"]["result"]["status"], "Failed");
            let message = response["response"]["result"]["message"].as_str().unwrap();
            assert!(message.contains(needle), "{message}");
        }
        let mut old = object(1);
        old["apiVersion"] = json!("garage.rajsingh.info/v9");
        let (_, response) = ask(&review(V1, &[old]));
        let message = response["response"]["result"]["message"].as_str().unwrap();
        assert!(message.contains("objects/site-1") && message.contains("v9"), "{message}");
    }

    #[test]
    fn v1alpha1_is_converted_as_v1beta1_with_another_name_and_nothing_is_lost() {
        const ALPHA: &str = "garage.rajsingh.info/v1alpha1";
        let converted = |to: &str, objects: &[Value]| {
            let (answered, response) = ask(&review(to, objects));
            assert_eq!(answered.failure, None);
            response["response"]["convertedObjects"].as_array().unwrap().clone()
        };
        let mut stored = object(3);
        stored["spec"]["storage"]["nodeLocalPools"] = json!([{"name": "fast"}]);
        stored["spec"]["gateway"] = json!({"replicas": 2});
        stored["status"] = json!({"phase": "Running"});
        let stored = [stored];
        let flat = converted(V1, &stored);
        let mut alpha = flat.clone();
        alpha[0]["apiVersion"] = json!(ALPHA);
        // One review may hold objects of every version.
        let mixed = [alpha[0].clone(), flat[0].clone(), stored[0].clone()];
        for (to, expected) in [ALPHA, V1, V2].into_iter().zip(&mixed) {
            assert_eq!(converted(to, &mixed), vec![expected.clone(); 3], "{to}");
        }
        alpha[0]["metadata"]["annotations"][super::super::POOLS_ANNOTATION] = json!("{");
        let failure = ask(&review(V2, &alpha)).0.failure.unwrap().to_string();
        assert!(failure.contains("objects/site-3") && failure.contains("is damaged"), "{failure}");
    }

    #[test]
    fn the_version_may_follow_the_objects() {
        let body = format!(
            r#"{{"request":{{"objects":[{}],"desiredAPIVersion":"{V1}","uid":"u\"1"}},"kind":"ConversionReview","apiVersion":"apiextensions.k8s.io/v1"}}"#,
            object(7)
        );
        let mut out = Vec::new();
        let answered = answer(body.as_bytes(), &mut out).unwrap();
        assert_eq!((answered.uid.as_str(), answered.objects), ("u\"1", 1));
        let response: Value = serde_json::from_slice(&out).unwrap();
        assert_eq!(response["response"]["uid"], "u\"1");
        assert_eq!(response["response"]["convertedObjects"][0]["spec"], json!({"replicas": 7}));
    }

    #[test]
    fn an_object_that_is_none_is_failed() {
        for odd in [json!(null), json!(5), json!([]), json!("x")] {
            let (answered, response) = ask(&review(V1, &[odd, object(1)]));
            assert_eq!(answered.objects, 2);
            assert_eq!(response["response"]["result"]["status"], "Failed");
        }
    }

    #[test]
    fn another_review_kind_or_version_is_failed() {
        let mut wrong = review(V1, &[object(1)]);
        wrong["apiVersion"] = json!("apiextensions.k8s.io/v1beta1");
        assert_eq!(ask(&wrong).1["response"]["result"]["status"], "Failed");
        wrong["kind"] = json!("AdmissionReview");
        assert_eq!(ask(&wrong).1["response"]["result"]["status"], "Failed");
    }

    #[test]
    fn a_body_without_an_answerable_uid_is_an_error() {
        for body in ["{}", r#"{"request":null}"#, r#"{"response":{}}"#, r#"{"request":{}}"#] {
            refused(body.as_bytes(), "no request.uid");
        }
        let deep = format!(r#"{{"a":{}"#, "[".repeat(200_000));
        let endless = format!(r#"{{"request":{{"uid":"a","objects":[{}0]}}}}"#, "0,".repeat(MAX_OBJECTS));
        for body in [
            b"",
            &b"no"[..],
            b"[]",
            br#"{"request":{"uid":5}}"#,
            br#"{"request":{"uid":"a","uid":"b"}}"#,
            br#"{"request":{"uid":"a","objects":[],"objects":[]}}"#,
            br#"{"request":{"uid":"a"},"request":{"uid":"a"}}"#,
            br#"{"request":{"uid":"a"}} x"#,
            b"{\"request\":{\"uid\":\"\xff\"}}",
            deep.as_bytes(),
            endless.as_bytes(),
        ] {
            refused(body, "not a ConversionReview request");
        }
        let cut = review(V1, &[object(1)]).to_string();
        for end in 0..cut.len() {
            refused(&cut.as_bytes()[..end], "not a ConversionReview request");
        }
    }
}
