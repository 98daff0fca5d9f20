//! Schemas for values that are stored without descriptions. Fully described core types would exceed the size limit of a
//! CRD.

use schemars::transform::{self, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::json;

/// Any object.
pub(crate) fn object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// A list of any objects.
pub(crate) fn objects(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "array", "items": object(generator) })
}

/// A core type of Kubernetes, without its descriptions: they would make the definition larger than Kubernetes takes.
pub(crate) fn core<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    without_descriptions(T::json_schema(generator))
}

/// The same schema without any description. A field whose name is `description` stays.
pub(crate) fn without_descriptions(mut schema: Schema) -> Schema {
    RemoveDescriptions.transform(&mut schema);
    schema
}

struct RemoveDescriptions;

impl Transform for RemoveDescriptions {
    fn transform(&mut self, schema: &mut Schema) {
        schema.remove("description");
        transform::transform_subschemas(self, schema);
    }
}

/// Containers of a user's own. Their whole schema would make the definition larger than etcd takes, in each of its places.
pub(crate) fn containers(_: &mut SchemaGenerator) -> Schema {
    named(16)
}

/// Volumes of a user's own.
pub(crate) fn volumes(_: &mut SchemaGenerator) -> Schema {
    named(32)
}

fn named(most: usize) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": most,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
        "items": {
            "type": "object",
            "required": ["name"],
            "x-kubernetes-preserve-unknown-fields": true,
            "properties": { "name": { "type": "string", "minLength": 1, "maxLength": 63 } },
        },
    })
}

/// A number or a percentage.
pub(crate) fn int_or_string(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "anyOf": [{ "type": "integer" }, { "type": "string" }], "x-kubernetes-int-or-string": true })
}

/// A Kubernetes label selector.
pub(crate) fn label_selector(_: &mut SchemaGenerator) -> Schema {
    let strings =
        json!({ "type": "array", "items": { "type": "string" }, "x-kubernetes-list-type": "atomic" });
    json_schema!({
        "type": "object",
        "x-kubernetes-map-type": "atomic",
        "properties": {
            "matchLabels": { "type": "object", "additionalProperties": { "type": "string" } },
            "matchExpressions": {
                "type": "array",
                "x-kubernetes-list-type": "atomic",
                "items": {
                    "type": "object",
                    "required": ["key", "operator"],
                    "properties": {
                        "key": { "type": "string" },
                        "operator": { "type": "string" },
                        "values": strings,
                    },
                },
            },
        },
    })
}

/// Conditions of an object.
pub(crate) fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "required": ["lastTransitionTime", "message", "reason", "status", "type"],
            "properties": {
                "lastTransitionTime": { "type": "string", "format": "date-time" },
                "message": { "type": "string", "maxLength": 32768 },
                "observedGeneration": { "type": "integer", "format": "int64", "minimum": 0 },
                "reason": {
                    "type": "string",
                    "maxLength": 1024,
                    "minLength": 1,
                    "pattern": "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$",
                },
                "status": { "type": "string", "enum": ["True", "False", "Unknown"] },
                "type": {
                    "type": "string",
                    "maxLength": 316,
                    "pattern": r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$",
                },
            },
        },
    })
}

/// A map of counters.
pub(crate) fn counters(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "additionalProperties": { "type": "integer", "format": "int64" } })
}

/// A map of `T`, whatever its keys: a structural schema cannot describe keys.
pub(crate) fn map_of<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "additionalProperties": generator.subschema_for::<T>() })
}
