//! Adds this operator's fields to another operator's CustomResourceDefinitions of the same group, and changes nothing else.

use serde_json::{Map, Value};

use crate::names::GROUP;
use crate::resources::crd::{self, CrdError};

/// Why definitions could not be merged.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// Not a CRD of this operator.
    #[error(
        "{0} is not a CustomResourceDefinition of {GROUP}: pass the output of `kubectl get crd garageclusters.{GROUP} -o yaml`"
    )]
    NotOurs(String),
    /// A version without a place for a field.
    #[error(
        "version {version} of {name} has no {path} in its schema, so the operator's fields cannot be added"
    )]
    NoPlace {
        /// The definition.
        name: String,
        /// Its version.
        version: String,
        /// What is missing.
        path: String,
    },
    /// No version that we know.
    #[error("{0} has none of the versions that this release knows")]
    NoVersion(String),
    /// Our own definition is broken.
    #[error(transparent)]
    Own(#[from] CrdError),
    /// Our own definition cannot be read as JSON.
    #[error("the built-in definition cannot be read: {0}")]
    Json(#[from] serde_json::Error),
}

/// Whose a field is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// Only this operator uses the field. An existing schema is from an older release, and would prune what this one writes.
    Us,
    /// Another operator may define the field too. Then only the missing parts are added.
    Both,
}

/// The locations of this operator's fields: the properties of an object, and the name in them.
const FIELDS: &[(&str, &str, Owner)] = &[
    ("/properties/status", "redundancy", Owner::Us),
    ("/properties/status", "nodeLocalService", Owner::Us),
    ("/properties/status", "spentRequests", Owner::Us),
    ("/properties/status", "disruption", Owner::Us),
    ("/properties/status", "memberRollout", Owner::Us),
    ("/properties/status", "runningConfig", Owner::Us),
    ("/properties/status", "catchUp", Owner::Us),
    ("/properties/status", "lastEdit", Owner::Us),
    ("/properties/spec", "catchUp", Owner::Us),
    ("/properties/spec", "diskWatch", Owner::Us),
    ("/properties/spec/properties/replication", "allowSharedNodes", Owner::Us),
    ("/properties/spec/properties/network/properties/service", "exposeAdmin", Owner::Us),
    ("/properties/spec", "updateStrategy", Owner::Both),
    ("/properties/spec/properties/layoutManagement", "siteRole", Owner::Both),
    ("/properties/spec/properties/layoutManagement", "redundancyVerification", Owner::Both),
];

/// Merges into one definition, or into each of a `List`. The GarageNode definition is complete and passes through.
/// Server-managed fields are removed, except the resource version, so that `kubectl replace` refuses to overwrite a concurrent
/// change.
///
/// # Errors
/// An object that is no definition of the group, or one that has no place for our fields.
pub fn merge(mut theirs: Value) -> Result<Value, MergeError> {
    if theirs["kind"].as_str().is_some_and(|kind| kind.ends_with("List"))
        && let Some(items) = theirs.get_mut("items").and_then(Value::as_array_mut)
    {
        for item in items {
            *item = merge(item.take())?;
        }
        return Ok(theirs);
    }
    let name = theirs["metadata"]["name"].as_str().unwrap_or("a document").to_owned();
    if theirs["kind"] != "CustomResourceDefinition" || theirs["spec"]["group"] != GROUP {
        return Err(MergeError::NotOurs(name));
    }
    if let Some(object) = theirs.as_object_mut() {
        object.remove("status");
    }
    if let Some(metadata) = theirs["metadata"].as_object_mut() {
        for kept_by_the_server in ["managedFields", "uid", "creationTimestamp", "generation"] {
            metadata.remove(kept_by_the_server);
        }
    }
    if theirs["spec"]["names"]["kind"] != "GarageCluster" {
        return Ok(theirs);
    }
    let ours = serde_json::to_value(crd::garage_cluster(None)?)?;
    let ours = ours["spec"]["versions"].as_array().cloned().unwrap_or_default();
    let mut known = 0;
    for version in theirs["spec"]["versions"].as_array_mut().into_iter().flatten() {
        let word = version["name"].as_str().unwrap_or_default().to_owned();
        let own = ours.iter().find(|own| own["name"] == version["name"] && own["served"] == true);
        let Some(own) = own else { continue };
        known += 1;
        for (parent, field, owner) in FIELDS {
            let path = format!("/schema/openAPIV3Schema{parent}");
            let Some(schema) = own.pointer(&path).map(|p| p["properties"][field].clone()) else { continue };
            let Some(place) = version.pointer_mut(&path).and_then(Value::as_object_mut) else {
                return Err(MergeError::NoPlace {
                    name,
                    version: word,
                    path: parent.replace("/properties", ""),
                });
            };
            let properties = place.entry("properties").or_insert_with(|| Value::Object(Map::new()));
            if let Some(properties) = properties.as_object_mut() {
                if *owner == Owner::Us {
                    properties.insert((*field).to_owned(), schema);
                } else {
                    fill(properties, field, &schema);
                }
            }
        }
    }
    if known == 0 { Err(MergeError::NoVersion(name)) } else { Ok(theirs) }
}

/// Adds a field, or those of its fields that are not there; changes none.
fn fill(properties: &mut Map<String, Value>, field: &str, ours: &Value) {
    let Some(theirs) = properties.get_mut(field) else {
        properties.insert(field.to_owned(), ours.clone());
        return;
    };
    let theirs = theirs.get_mut("properties").and_then(Value::as_object_mut);
    if let (Some(theirs), Some(ours)) = (theirs, ours["properties"].as_object()) {
        for (name, schema) in ours {
            fill(theirs, name, schema);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    /// A definition of another operator: another conversion, a field of its own, none of ours.
    fn theirs() -> Value {
        let mut crd = serde_json::to_value(crd::garage_cluster(None).unwrap()).unwrap();
        crd["metadata"]["resourceVersion"] = json!("7");
        crd["metadata"]["managedFields"] = json!([{}]);
        crd["metadata"]["annotations"] = json!({"theirs": "stays"});
        crd["spec"]["conversion"] =
            json!({"strategy": "Webhook", "webhook": {"clientConfig": {"caBundle": "eA=="}}});
        crd["status"] = json!({"storedVersions": ["v1beta2"]});
        for version in crd["spec"]["versions"].as_array_mut().unwrap() {
            for (parent, field, _) in FIELDS {
                if let Some(place) =
                    version.pointer_mut(&format!("/schema/openAPIV3Schema{parent}/properties"))
                {
                    place.as_object_mut().unwrap().remove(*field);
                    place["theirOwn"] = json!({"type": "string"});
                }
            }
        }
        crd
    }

    #[test]
    fn our_fields_are_added_in_every_version_and_nothing_else_changes() {
        let merged = merge(theirs()).unwrap();
        for version in ["v1beta1", "v1beta2"] {
            let of = |crd: &Value| {
                let all = crd["spec"]["versions"].as_array().unwrap().clone();
                all.into_iter().find(|v| v["name"] == version).unwrap()["schema"]["openAPIV3Schema"].clone()
            };
            let schema = of(&merged);
            for (parent, field, _) in FIELDS {
                let place = schema.pointer(parent).unwrap();
                assert!(place["properties"][field].is_object(), "{version} {parent}/{field}");
                assert_eq!(place["properties"]["theirOwn"], json!({"type": "string"}));
            }
        }
        let mut without = merged.clone();
        for version in without["spec"]["versions"].as_array_mut().unwrap() {
            for (parent, field, _) in FIELDS {
                if let Some(place) =
                    version.pointer_mut(&format!("/schema/openAPIV3Schema{parent}/properties"))
                {
                    place.as_object_mut().unwrap().remove(*field);
                }
            }
        }
        let before = theirs();
        assert_eq!(without["spec"], before["spec"], "conversion, names and their own fields stay");
        assert_eq!(merged["metadata"]["annotations"], before["metadata"]["annotations"]);
        assert_eq!(merged["metadata"]["resourceVersion"], "7");
        assert!(merged["metadata"].get("managedFields").is_none() && merged.get("status").is_none());
    }

    #[test]
    fn the_site_role_has_a_place_too() {
        let mut crd = theirs();
        let place = "/schema/openAPIV3Schema/properties/spec/properties/layoutManagement/properties";
        for version in crd["spec"]["versions"].as_array_mut().unwrap() {
            if let Some(p) = version.pointer_mut(place) {
                p.as_object_mut().unwrap().remove("siteRole");
            }
        }
        let merged = merge(crd).unwrap();
        for v in merged["spec"]["versions"].as_array().unwrap().iter().filter(|v| v["served"] == true) {
            assert!(v.pointer(place).unwrap()["siteRole"].is_object());
        }
    }

    /// An operator that knows the roles of sites itself may have more of them than we do.
    #[test]
    fn a_field_of_the_spec_that_they_have_stays_as_it_is_and_gets_what_it_lacks() {
        let place = "/schema/openAPIV3Schema/properties/spec/properties/layoutManagement/properties";
        let mut crd = theirs();
        let site_role = json!({"type": "string", "enum": ["Writer", "Follower", "Witness"]});
        let more = json!({"type": "object", "properties": {"every": {"type": "string"}}});
        for version in crd["spec"]["versions"].as_array_mut().unwrap() {
            if let Some(properties) = version.pointer_mut(place) {
                properties["siteRole"] = site_role.clone();
                properties["redundancyVerification"] = more.clone();
            }
        }
        let merged = merge(crd).unwrap();
        for version in merged["spec"]["versions"].as_array().unwrap().iter().filter(|v| v["served"] == true) {
            let properties = version.pointer(place).unwrap();
            assert_eq!(properties["siteRole"], site_role);
            let verification = &properties["redundancyVerification"]["properties"];
            assert_eq!(verification["every"], more["properties"]["every"]);
            assert_eq!(verification["onTopologyChange"]["type"], "boolean");
        }
    }

    /// What an older release of ours added would prune what this one writes.
    #[test]
    fn a_status_of_ours_is_the_one_of_this_release() {
        let mut crd = theirs();
        let place = "/schema/openAPIV3Schema/properties/status/properties";
        for version in crd["spec"]["versions"].as_array_mut().unwrap() {
            if let Some(properties) = version.pointer_mut(place) {
                properties["redundancy"] =
                    json!({"type": "object", "properties": {"old": {"type": "string"}}});
            }
        }
        assert_eq!(merge(crd).unwrap()["spec"], merge(theirs()).unwrap()["spec"]);
    }

    #[test]
    fn merging_twice_is_merging_once_also_in_a_list() {
        let once = merge(theirs()).unwrap();
        assert_eq!(merge(once.clone()).unwrap(), once);
        let node = serde_json::to_value(crd::garage_node().unwrap()).unwrap();
        let list = merge(json!({"kind": "List", "items": [theirs(), node]})).unwrap();
        assert_eq!(list["items"][0], once);
        assert_eq!(list["items"][1]["spec"], node["spec"], "a GarageNode needs nothing of ours");
    }

    #[test]
    fn what_is_no_definition_of_the_group_is_refused_by_name() {
        let pod = merge(json!({"kind": "Pod", "metadata": {"name": "p"}})).unwrap_err().to_string();
        assert!(pod.starts_with("p is not a CustomResourceDefinition"), "{pod}");
        assert!(merge(json!(null)).is_err() && merge(json!([])).is_err());
        let mut old = theirs();
        old["spec"]["versions"] = json!([{"name": "v1alpha1", "served": true}]);
        assert!(merge(old).unwrap_err().to_string().contains("none of the versions"));
        let mut bare = theirs();
        bare["spec"]["versions"][2]["schema"] = json!({});
        assert!(merge(bare).unwrap_err().to_string().contains("cannot be added"));
    }
}
