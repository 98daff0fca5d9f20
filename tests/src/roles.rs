//! Compares the operator's RBAC permissions with its requests to the API server.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use crate::bed::Bed;
use crate::error::Result;
use crate::operator::{NAMESPACE, is_operator_request};

/// One verb on one resource of one group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// The API group; empty for the core group.
    pub group: String,
    /// `resource` or `resource/subresource`.
    pub resource: String,
    /// `get`, `patch`, …
    pub verb: String,
}

impl Permission {
    /// Creates a permission.
    pub fn new(group: &str, resource: &str, verb: &str) -> Self {
        Self { group: group.to_owned(), resource: resource.to_owned(), verb: verb.to_owned() }
    }

    /// Whether only buckets and keys need it. The suite `buckets` checks that these are used.
    pub fn is_for_buckets(&self) -> bool {
        ["garagebuckets", "garagekeys", "garagereferencegrants"]
            .iter()
            .any(|kind| self.resource.starts_with(kind))
            && !self.is_for_copies()
            || (self.resource == "secrets" && self.verb == "delete")
    }

    /// Whether only an off-site copy needs it. Its Jobs run only on real kubelets.
    pub fn is_for_copies(&self) -> bool {
        self.group == "batch"
            || self.resource == "garagekeys" && ["create", "update", "delete"].contains(&self.verb.as_str())
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let group = if self.group.is_empty() { "core" } else { &self.group };
        write!(f, "{} {}.{group}", self.verb, self.resource)
    }
}

/// What rendered roles grant to the operator's own account; the roles of `helm test` are another account's.
pub fn granted(documents: &[Value]) -> BTreeSet<Permission> {
    let words = |list: &Value| -> Vec<String> {
        list.as_array().into_iter().flatten().filter_map(|word| word.as_str().map(str::to_owned)).collect()
    };
    let mut granted = BTreeSet::new();
    let roles = documents.iter().filter(|d| d["kind"] == "Role" || d["kind"] == "ClusterRole");
    for rule in roles
        .filter(|role| role["metadata"]["annotations"]["helm.sh/hook"].is_null())
        .flat_map(|role| role["rules"].as_array().cloned().unwrap_or_default())
    {
        for group in words(&rule["apiGroups"]) {
            for resource in words(&rule["resources"]) {
                for verb in words(&rule["verbs"]) {
                    granted.insert(Permission::new(&group, &resource, &verb));
                }
            }
        }
    }
    granted
}

/// The operator's requests since a mark in the audit log. Forbidden ones include the object's name.
#[derive(Debug, Default)]
pub struct Asked {
    /// Allowed requests.
    pub used: BTreeSet<Permission>,
    /// Requests that were answered with 403.
    pub forbidden: BTreeSet<String>,
}

impl Bed {
    /// Reads the audit log for the operator's requests, reads included.
    pub fn asked_since(&self, mark: u64) -> Result<Asked> {
        let mut asked = Asked::default();
        for event in self.audited_since(mark)?.iter().filter(|event| is_operator_request(event)) {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let object = &event["objectRef"];
            if object.is_null() {
                continue;
            }
            let sub = object["subresource"].as_str().map_or_default(|sub| format!("/{sub}"));
            let permission = Permission {
                group: text(&object["apiGroup"]),
                resource: format!("{}{sub}", text(&object["resource"])),
                verb: text(&event["verb"]),
            };
            // A webhook's refusal is a 403 as well; the authorizer says so in its annotation.
            if event["annotations"]["authorization.k8s.io/decision"] == "forbid" {
                let (namespace, name) = (text(&object["namespace"]), text(&object["name"]));
                asked.forbidden.insert(format!("{permission} {namespace}/{name}"));
            } else {
                asked.used.insert(permission);
            }
        }
        Ok(asked)
    }

    /// What the installed release grants.
    pub async fn granted(&self) -> Result<BTreeSet<Permission>> {
        use serde::Deserialize as _;
        let text = self.helm(&["get", "manifest", NAMESPACE, "--namespace", NAMESPACE]).await?;
        let read: std::result::Result<Vec<Value>, _> =
            serde_norway::Deserializer::from_str(&text).map(Value::deserialize).collect();
        Ok(granted(&read.map_err(|error| crate::error::Error::other(format!("helm's manifest: {error}")))?))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rule_grants_each_verb_on_each_resource_and_hook_roles_are_ignored() {
        let rules = json!([{"apiGroups": ["", "apps"], "resources": ["pods", "pods/log"], "verbs": ["get"]}]);
        let role = json!({"kind": "Role", "metadata": {}, "rules": rules});
        let hook = json!({"kind": "ClusterRole", "metadata": {"annotations": {"helm.sh/hook": "test"}},
            "rules": [{"apiGroups": ["x"], "resources": ["y"], "verbs": ["z"]}]});
        let granted = granted(&[role, hook]);
        assert_eq!(granted.len(), 4);
        assert!(granted.contains(&Permission::new("apps", "pods/log", "get")));
    }
}
