//! Why an object was not converted. The text names the object, and the annotation or version at fault.

use serde::Deserialize;

use super::tree::Json;
use super::{GATEWAY_ANNOTATION, MAX_OBJECT, POOLS_ANNOTATION};
use crate::ids::Quoted;
use crate::names::meant_kind;

/// An object that was not converted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{object}: {problem}")]
pub struct ConvertError {
    /// `Kind namespace/name` as far as the object says so.
    pub object: String,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong with an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// The text is not JSON; the parser's words.
    NotJson(String),
    /// A JSON value that is not an object; its type.
    NotAnObject(&'static str),
    /// `kind` is not one that has two versions.
    UnknownKind(String),
    /// `apiVersion` of the object, or the desired one.
    UnknownVersion(String),
    /// A reserved annotation that cannot be read: key, and what is wrong.
    DamagedAnnotation(&'static str, String),
    /// The pools carrier on an object that has no storage tier.
    PoolsWithoutStorage,
    /// The gateway carrier on an object that has no tier.
    GatewayWithoutTier,
    /// Longer than [`MAX_OBJECT`]; its bytes.
    TooLarge(usize),
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotJson(why) => write!(f, "not JSON: {why}"),
            Self::NotAnObject(found) => write!(f, "expected a JSON object, found {found}"),
            Self::UnknownKind(kind) => match meant_kind(kind) {
                Some(meant) => write!(f, "kind {} is unknown; did you mean {meant}?", Quoted(kind)),
                None => {
                    write!(f, "kind {} is not converted; only GarageCluster has two versions", Quoted(kind))
                }
            },
            Self::UnknownVersion(version) if version.ends_with("/v1alpha1") => {
                write!(f, "version {} is not served; use v1beta1 or v1beta2", Quoted(version))
            }
            Self::UnknownVersion(version) => write!(
                f,
                "unknown version {}; use garage.rajsingh.info/v1beta1 or garage.rajsingh.info/v1beta2",
                Quoted(version)
            ),
            Self::DamagedAnnotation(key, why) => write!(
                f,
                "annotation {key} is damaged: {why}; restore its text from the v1beta2 view or a backup"
            ),
            Self::PoolsWithoutStorage => write!(
                f,
                "annotation {POOLS_ANNOTATION} holds node-local pools, but the object has no storage tier; keep the storage \
                 tier (do not set gateway: true or only connectTo), or remove the pools through v1beta2"
            ),
            Self::GatewayWithoutTier => write!(
                f,
                "annotation {GATEWAY_ANNOTATION} holds a gateway tier, but the object has neither a storage nor a gateway tier; restore the tier or remove the gateway through v1beta2"
            ),
            Self::TooLarge(bytes) => write!(
                f,
                "it has {bytes} bytes, but the limit for conversion is {MAX_OBJECT}, which is already more than the API \
                 server accepts; shorten it"
            ),
        }
    }
}

impl From<serde_json::Error> for Problem {
    fn from(error: serde_json::Error) -> Self {
        Self::NotJson(error.to_string())
    }
}

impl ConvertError {
    pub(super) fn new(object: impl Into<String>, problem: Problem) -> Self {
        Self { object: object.into(), problem }
    }

    /// An error that names the object. Its values are cut, so that the message stays short.
    pub(super) fn about(object: &Json<'_>, problem: Problem) -> Self {
        /// The fields that name an object, at its top level and in its `metadata`.
        #[derive(Default, Deserialize)]
        #[serde(bound(deserialize = "'de: 'a"))]
        struct Names<'a> {
            kind: Option<Json<'a>>,
            metadata: Option<Json<'a>>,
            namespace: Option<Json<'a>>,
            name: Option<Json<'a>>,
        }
        fn names<'a>(object: &Json<'a>) -> Option<Names<'a>> {
            serde_json::from_str(object.raw().filter(|_| object.is_object())?).ok()
        }
        let cut = |value: Option<Json<'_>>| Some(value?.string()?.chars().take(253).collect::<String>());
        let Some(Names { kind, metadata, .. }) = names(object) else {
            return Self::new("the object", problem);
        };
        let kind = cut(kind).filter(|kind| !kind.is_empty()).unwrap_or_else(|| "object".to_owned());
        let Names { namespace, name, .. } = metadata.as_ref().and_then(names).unwrap_or_default();
        let object = match (cut(namespace), cut(name)) {
            (Some(namespace), Some(name)) => format!("{kind} {namespace}/{name}"),
            (None, Some(name)) => format!("{kind} {name}"),
            (_, None) => format!("{kind} without a name"),
        };
        Self { object, problem }
    }
}
