//! The API reference of the manual, generated from the code (`HOLDFAST_UPDATE=1 cargo test --locked --workspace
//! --test crds reference::` writes it).

use std::fmt::Write as _;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::Value;

use crate::buckets::names as buckets;
use crate::names::annotation::{cluster, node};
use crate::operations::requests::{RemovalRequestKind, RequestKind};
use crate::reports::conditions::ConditionType;
use crate::reports::explain::{TABLE, condition_meaning};
use crate::resources::crd::{self, CrdError};

/// The annotations that are not in the table of requests: key, value, meaning.
const ANNOTATIONS: &[(&str, &str, &str)] = &[
    (
        cluster::REPLACE_DISK,
        "JSON",
        "GarageCluster. Set by the operator: the plan and the current step of a disk replacement. Do not edit it, or add it to Git.",
    ),
    (
        cluster::RUN_CLAIM_MEMBERS,
        "`true`",
        "GarageCluster. Lets a site that so far ran only node-local pools start its default storage group and its hand-written GarageNodes. Other sites do not need it.",
    ),
    (
        cluster::V1BETA2_NODE_LOCAL_POOLS,
        "JSON",
        "GarageCluster, v1beta1 view. Reserved for conversion. Do not edit it.",
    ),
    (
        cluster::V1BETA2_GATEWAY_TIER,
        "JSON",
        "GarageCluster, v1beta1 view. Reserved for conversion. Do not edit it.",
    ),
    (
        cluster::V1BETA2_ONLY,
        "a comma-separated list",
        "GarageCluster, v1beta1 view. Reserved for conversion. Do not edit it.",
    ),
    (cluster::HOLDFAST_CARRIED, "JSON", "GarageCluster. Reserved for conversion. Do not edit it."),
    (
        cluster::PURGE_CLUSTER_LAYOUT,
        "`factor=N`",
        "GarageCluster. Requests another operator's factor migration. While it is set, this operator starts no operation.",
    ),
    (cluster::RPC_IDENTITY_SHA256, "hex", "Set by the operator: the fingerprint of the RPC secret in use."),
    (
        cluster::RPC_IDENTITY_REPLACES,
        "hex",
        "Set by the operator, on the Secret with a changed RPC secret: the fingerprint of the previous one.",
    ),
    (
        cluster::RPC_IDENTITY_SOURCE,
        "`namespace/secret:key`",
        "Set by the operator: the source of the RPC secret.",
    ),
    (
        cluster::STATIC_CREDENTIALS_SECRET,
        "a name",
        "Set by the operator: the Secret with the copy of the tokens that Pods mount.",
    ),
    (cluster::STATIC_CREDENTIALS_REVISION, "a revision", "Set by the operator: the revision of that copy."),
    (cluster::STATIC_CREDENTIALS_SOURCES, "references", "Set by the operator: the sources of that copy."),
    (
        node::RECOVERY_PIN,
        "64 hex characters",
        "GarageNode. The recovery pin: the only identity that this member may have. It changes only with an authorized replacement.",
    ),
    (
        node::CYCLE,
        "`true`",
        "GarageNode. Requests a successor for a member of the default group, as `replace-disk-request` with `add-first` does. Removing it cancels that until the member is stopped.",
    ),
    (
        node::MOVED_IN,
        "`IDENTITY/UID`",
        "GarageNode. Written by `kubectl holdfast migrate`: the member takes over this identity from a Pod of another StatefulSet or a Deployment. It has no effect unless its metadata claim has this UID.",
    ),
    (node::KUBERNETES_NODE, "a name", "GarageNode. Set by the operator: the exact name of the Node."),
    (
        node::OPERATOR_SUSPENDED,
        "any value except `false`",
        "GarageNode. Another operator has suspended work on the member. The value may be the name of an operation.",
    ),
    (
        buckets::ACCEPT_DRIFT,
        "`true`",
        "GarageBucket, GarageKey. Applies the spec of an object that another operator left, although Garage differs from it.",
    ),
    (
        buckets::ADOPT,
        "`NAMESPACE/NAME`",
        "GarageCluster. The key ends with the first 32 characters of an ID. Lets that GarageBucket or GarageKey adopt this bucket or key without evidence. The operator then removes the annotation.",
    ),
    (
        buckets::RECREATE_MISSING,
        "the code in the message",
        "GarageCluster. Creates the buckets and keys again that have vanished from Garage. A code is valid for one incident.",
    ),
    (
        buckets::NEW_KEY,
        "`true`",
        "GarageKey. Creates a key in place of one that the object would otherwise ask about. The operator removes it when it has created that key.",
    ),
    (
        buckets::DESTROY_ON_DELETE,
        "`true`",
        "GarageKey. Deleting the object destroys its key at once and for good, instead of keeping it for seven days. No renamed object gets it.",
    ),
    (
        buckets::CLEANUP_UPLOADS,
        "any value",
        "GarageBucket. Removes incomplete multipart uploads once, when every member is up and has caught up. The operator then removes the annotation. If Flux, Argo CD or Helm applies it, it stays, and each new value requests one cleanup.",
    ),
    (
        buckets::CLEANUP_DONE,
        "`VALUE/AGE`",
        "GarageBucket. Set by the operator: the request from a manifest that it has carried out. Do not add it to Git.",
    ),
    (
        buckets::USED_REVISION,
        "a revision",
        "GarageKey. Set by the operator when `spec.rotation.revision` is removed or lowered, so that it can report a later request for the same revision.",
    ),
    (
        buckets::CLEANUP_OLDER_THAN,
        "a duration, such as `48h`",
        "GarageBucket. The minimum age of those uploads. Defaults to 24 hours. With an invalid value, nothing is removed.",
    ),
    (
        buckets::REPLACEMENT_NONCE,
        "a UUID",
        "GarageKey. Set by the operator: changes the derived credentials after Garage has deleted the previous ones.",
    ),
    (
        buckets::RESOLVED_IMPORT,
        "an access key ID",
        "GarageKey. Set by the operator: the key that it imported.",
    ),
    (
        buckets::TEMPLATE_KEYS,
        "JSON",
        "Generated Secret. Set by the operator: the labels and annotations that came from `secretTemplate`.",
    ),
    (
        buckets::RECORD_OF,
        "`NAMESPACE/NAME`",
        "Secret with the record of a bucket or key. Set by the operator: the object that it describes.",
    ),
];

/// The key, value and meaning of every annotation, with the requests first.
fn annotations() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let requests = RequestKind::all().map(RequestKind::spec).map(|it| (it.key, it.syntax, it.meaning));
    let removal =
        RemovalRequestKind::all().map(RemovalRequestKind::spec).map(|it| (it.key, it.syntax, it.meaning));
    requests.chain(removal).chain(ANNOTATIONS.iter().copied())
}

/// The chart's `files/validated-annotations.yaml`: the annotations whose changes the API server sends to the webhook.
pub fn validated_annotations() -> String {
    let conversion = [
        cluster::V1BETA2_NODE_LOCAL_POOLS,
        cluster::V1BETA2_GATEWAY_TIER,
        cluster::V1BETA2_ONLY,
        cluster::HOLDFAST_CARRIED,
    ];
    let mut out = String::from("# Generated from crds/src/operations/requests/table.rs. Do not edit.\n");
    for key in RequestKind::validated().map(RequestKind::key).chain(conversion) {
        let _ = writeln!(out, "- {key}");
    }
    out
}

/// Fields whose content Kubernetes defines and documents.
const KUBERNETES_TYPES: &[&str] = &[
    "affinity",
    "conditions",
    "containerSecurityContext",
    "env",
    "envFrom",
    "extraContainers",
    "extraVolumes",
    "initContainers",
    "resources",
    "securityContext",
    "selector",
    "tolerations",
    "topologySpreadConstraints",
    "volumeClaimTemplateSpec",
];

/// Every page of the reference: its path in `docs/src`, and its text. The index comes first.
///
/// # Errors
/// A defect of the definitions, which their own tests exclude.
pub fn pages() -> Result<Vec<(String, String)>, CrdError> {
    let mut index = heading("API reference");
    index.push_str(
        "\n## Annotations\n\n[Annotations](reference/annotations.md) lists the requests, and what the operator records.\n\
         \n## Conditions\n\n[Conditions](reference/conditions.md) gives the meaning of each reason, and the next step.\n\
         \n## Supported fields\n\n[Supported fields](reference/supported-fields.md) says which fields of a spec the operator runs.\n\
         \n## Kinds\n\n| Kind | Describes |\n| --- | --- |\n",
    );
    let mut pages = vec![
        ("reference/annotations.md".to_owned(), annotations_page()),
        ("reference/conditions.md".to_owned(), conditions_page()),
        (
            "reference/supported-fields.md".to_owned(),
            heading("Supported fields") + &crate::resources::support::section(),
        ),
    ];
    let member = " The fields of `spec.storage` mean the same as in a GarageCluster. A volume can \
                  also name a claim of yours in `existingClaim`, and `metadata` and `data` a directory of that claim in `subPath`.";
    for (definition, subject, note) in [
        (crd::garage_cluster(None)?, "A site, or a handle for a Garage that runs elsewhere", ""),
        (crd::garage_node()?, "One member of a site", member),
        (crd::garage_bucket()?, "A bucket", ""),
        (crd::garage_key()?, "An S3 key, and the Secret with its credentials", ""),
        (
            crd::garage_reference_grant()?,
            "The access that other namespaces have to the objects of one namespace",
            "",
        ),
    ] {
        let kind = &definition.spec.names.kind;
        let path = format!("reference/{}.md", kind.to_lowercase());
        let _ = writeln!(index, "| [{kind}]({path}) | {subject} |");
        pages.push((path, kind_page(&definition, &format!("{subject}.{note}"))?));
    }
    index.push_str("| [Operations](reference/operations.md) | Which operation may start beside which |\n");
    pages.push(("reference/operations.md".to_owned(), crate::operations::operation::reference_page()));
    pages.insert(0, ("reference.md".to_owned(), index));
    Ok(pages)
}

/// The text of all [`pages`], one after the other.
///
/// # Errors
/// A defect of the definitions, which their own tests exclude.
pub fn page() -> Result<String, CrdError> {
    Ok(pages()?.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join("\n"))
}

fn heading(title: &str) -> String {
    format!("# {title}\n\n<!-- Generated from the code; a test fails when it is not up to date. -->\n")
}

fn annotations_page() -> String {
    let mut out = heading("Annotations");
    out.push_str("\n| annotation | value | meaning |\n| --- | --- | --- |\n");
    for (key, value, meaning) in annotations() {
        let _ = writeln!(out, "| `{key}` | {value} | {meaning} |");
    }
    out
}

fn conditions_page() -> String {
    let mut out = heading("Conditions");
    out.push_str("\n`kubectl holdfast explain REASON` prints the same text.\n");
    for condition in ConditionType::ALL {
        let _ = writeln!(out, "\n## {condition}\n\n{}\n", condition_meaning(*condition));
        out.push_str("| status | reason | what it means | what to do |\n| --- | --- | --- | --- |\n");
        for e in TABLE.iter().filter(|e| e.condition == *condition) {
            let _ =
                writeln!(out, "| {} | `{}` | {} | {} |", e.status, e.reason, e.meaning, e.next_for_both());
        }
    }
    out
}

/// The fields of the version in which the kind is stored.
fn kind_page(definition: &CustomResourceDefinition, introduction: &str) -> Result<String, CrdError> {
    let mut out = heading(&definition.spec.names.kind);
    for version in definition.spec.versions.iter().filter(|version| version.storage) {
        let _ = writeln!(out, "\n`apiVersion: {}/{}`\n\n{introduction}", definition.spec.group, version.name);
        let schema = serde_json::to_value(&version.schema)?;
        for (title, path) in [("Spec", "spec"), ("Status", "status")] {
            let _ = writeln!(out, "\n## {title}\n\n| field | type | meaning |\n| --- | --- | --- |");
            fields(&mut out, path, &schema["openAPIV3Schema"]["properties"][path]);
        }
    }
    Ok(out)
}

fn fields(out: &mut String, path: &str, schema: &Value) {
    let Some(properties) = schema["properties"].as_object() else { return };
    for (name, field) in properties {
        let items = &field["items"];
        let list = if items.is_object() { "[]" } else { "" };
        let here = format!("{path}.{name}{list}");
        let kind = if items.is_object() {
            format!("list of {}", items["type"].as_str().unwrap_or("any"))
        } else {
            field["type"].as_str().unwrap_or("any").to_owned()
        };
        let words: Vec<String> = field["enum"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|w| w.as_str())
            .map(|w| format!("`{w}`"))
            .collect();
        let kind = if words.is_empty() { kind } else { words.join(", ") };
        let description =
            field["description"].as_str().unwrap_or("").split_whitespace().collect::<Vec<_>>().join(" ");
        let _ = writeln!(
            out,
            "| `{here}` | {kind} | {} |",
            description.replace('|', "\\|").replace(['[', ']'], "")
        );
        if !KUBERNETES_TYPES.contains(&name.as_str()) {
            fields(out, &here, if items.is_object() { items } else { field });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_annotation_is_in_the_reference_once() {
        for key in cluster::ALL.iter().chain(node::ALL) {
            assert_eq!(annotations().filter(|(known, ..)| known == key).count(), 1, "{key}");
        }
    }
}
