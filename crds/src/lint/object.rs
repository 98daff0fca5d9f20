//! Checks the kind, the version and the metadata of an object, and passes it to the checks of its kind.

use super::kustomize;
use super::report::{Level, PLACEHOLDER};
use super::{Severity, Subject, buckets, cluster, force, node, nulls, schema, source, support};
use crate::buckets::Object;
use crate::ids::Quoted;
use crate::names::{GROUP, ONE_SHOT, PREFIX, annotation, meant_annotation, meant_kind};
use crate::operations::requests::meant_request;
use crate::text::manifest::{Node, Position, has_placeholder};
use crate::validate::{Refusal, Rule};

const COSI_GROUP: &str = "objectstorage.k8s.io";

fn is_our_kind(kind: &str) -> bool {
    matches!(kind, "GarageCluster" | "GarageNode") || Object::KINDS.contains(&kind)
}

fn is_near_our_group(group: &str) -> bool {
    group.eq_ignore_ascii_case(GROUP) || strsim::levenshtein(group, GROUP) <= 2
}

fn group_of(api_version: &str) -> &str {
    api_version.split('/').next().unwrap_or_default()
}

/// Whether any check reads this object.
pub(super) fn is_relevant(object: &Node) -> bool {
    let text = |key| object.get(&[key]).and_then(Node::as_str).unwrap_or_default();
    let (group, kind) = (group_of(text("apiVersion")), text("kind"));
    kind == "Namespace"
        || is_our_kind(kind)
        || group == COSI_GROUP
        || is_near_our_group(group)
        || group == force::FLUX_GROUP
}

pub(super) fn check(subject: &mut Subject<'_>) {
    let (api_version, kind) = (subject.text(&["apiVersion"]), subject.text(&["kind"]));
    let at = subject.object.get(&["apiVersion"]).map_or(subject.object.at, |n| n.at);
    let Some(version) = api_version.strip_prefix(GROUP).and_then(|v| v.strip_prefix('/')) else {
        return other_group(subject, at, group_of(api_version));
    };
    subject.found.objects += 1;
    let known: &[&str] = match kind {
        "GarageCluster" => &["v1beta1", "v1beta2"],
        _ if is_our_kind(kind) => &["v1beta1"],
        _ => return other_kind(subject, at),
    };
    let version = match version {
        _ if known.contains(&version) => version,
        "v1alpha1" => {
            // Its form is the flat one.
            let then = if known.contains(&"v1beta2") {
                " Then `garage-holdfast convert --to v1beta2` can upgrade it."
            } else {
                ""
            };
            let message = format!(
                "version \"v1alpha1\" is not served; write v1beta1, and make the other changes that lint reports for this \
                 object.{then} If garage-operator runs it, upgrade garage-operator to 0.7.5 or newer first"
            );
            subject.error(at, "version", message);
            "v1beta1"
        }
        _ => {
            let (version, known) = (Quoted(version), known.join(" or "));
            return subject.error(
                at,
                "version",
                format!("version {version} is not served for this kind; write {known}"),
            );
        }
    };
    kustomize::warn(subject);
    source::warn_of_template(subject);
    if !names_are_strings(subject) || !annotations_are_strings(subject) {
        return;
    }
    if subject.name().is_empty() && subject.text(&["metadata", "generateName"]).is_empty() {
        let message = "metadata.name is missing, so nothing can apply the object; add it";
        subject.missing(subject.at(&["metadata", "name"]), Level::Blocker, "name", message);
    }
    nulls::metadata(subject);
    schema::check_object(subject, kind, version);
    support::warn(subject);
    force::check_annotations(subject);
    if kind == "GarageCluster" {
        misspelled(subject, meant_request);
        foreign_requests(subject);
        cluster::check_object(subject);
    } else if Object::KINDS.contains(&kind) {
        buckets::check_object(subject, kind);
    } else {
        misspelled(subject, |key| {
            meant_annotation(key, annotation::node::ALL, annotation::node::ALL.iter().copied())
        });
        cycle(subject);
        node::check_object(subject);
    }
}

/// A kind of this API group that the operator does not run.
fn other_kind(subject: &mut Subject<'_>, at: Position) {
    let kind = subject.text(&["kind"]);
    let is_near = |known: &&str| strsim::levenshtein(&known.to_lowercase(), &kind.to_lowercase()) <= 2;
    if kind == "GarageAdminToken" {
        let message =
            "GarageAdminToken is not supported; create the Secret that spec.admin.adminTokenSecretRef names";
        subject.add(subject.object.at, Severity::Warning, "unsupported", message);
    } else if kind.is_empty() {
        subject.missing(
            at,
            Level::Blocker,
            "unknown kind",
            "kind is missing, so nothing can apply the object; add it",
        );
    } else if let Some(meant) = meant_kind(kind).or_else(|| Object::KINDS.into_iter().find(is_near)) {
        let message = format!("{} is unknown; did you mean {meant}?", Quoted(kind));
        subject.error(at, "unknown kind", message);
    } else if has_placeholder(kind) {
        subject.unchecked(at, PLACEHOLDER, "kind is not filled in yet");
    } else if kind != "GarageReplication" {
        let message = format!(
            "{} is unknown; the kinds are GarageCluster, GarageNode, {}",
            Quoted(kind),
            Object::KINDS.join(", ")
        );
        subject.error(at, "unknown kind", message);
    } else {
        let message = format!(
            "the operator does not run the kind {}, so its work, such as a backup, stops without notice; use spec.offSiteCopy of the GarageCluster, or another tool \
             for it, and remove the object",
            Quoted(kind)
        );
        subject.add(at, Level::Blocker, "unsupported", message);
    }
}

/// An object of Flux or COSI, or one of ours whose API group is missing or misspelled. Nothing serves such a group.
fn other_group(subject: &mut Subject<'_>, at: Position, group: &str) {
    let kind = subject.text(&["kind"]);
    let drivers = [subject.text(&["driverName"]), subject.text(&["spec", "driverName"])];
    if group == force::FLUX_GROUP {
        force::check_kustomization(subject);
    } else if group == COSI_GROUP && drivers.contains(&GROUP) {
        let message = "COSI is not supported; use GarageBucket and GarageKey";
        subject.add(subject.object.at, Level::Blocker, "unsupported", message);
    } else if group.is_empty() && is_our_kind(kind) {
        let message = "apiVersion is missing, so nothing can apply the object; add it";
        subject.missing(at, Level::Blocker, "unknown group", message);
    } else if is_near_our_group(group) && (is_our_kind(kind) || meant_kind(kind).is_some()) {
        let message = format!("{} is unknown; did you mean {GROUP}?", Quoted(group));
        subject.error(at, "unknown group", message);
    }
}

/// The annotations that ask garage-operator for an action.
fn foreign_requests(subject: &mut Subject<'_>) {
    let annotations = subject.object.get(&["metadata", "annotations"]).map_or_default(Node::members);
    for (name, _) in annotations.iter().filter(|(_, value)| !nulls::is_null(value)) {
        let key = &name.text;
        if key == annotation::cluster::PURGE_CLUSTER_LAYOUT {
            let message = format!(
                "{key} asks garage-operator to change the replication factor. This operator does not do that, and starts no \
                 operation while it is set; let garage-operator finish, and remove the annotation"
            );
            subject.add(name.at, Level::Blocker, "unsupported", message);
        } else if key.strip_prefix(PREFIX).is_some_and(|request| ONE_SHOT.contains(&request)) {
            let message = format!(
                "the operator ignores {key}; run the equivalent Garage command, and remove the annotation"
            );
            subject.add(name.at, Severity::Warning, "unsupported", message);
        }
    }
}

/// A GarageNode in a manifest is hand-written, so it gets no successor.
fn cycle(subject: &mut Subject<'_>) {
    let key = crate::names::annotation::node::CYCLE;
    if !matches!(subject.text(&["metadata", "annotations", key]), "" | "false") {
        let message = format!(
            "{key} applies only to a member of the default group; use `kubectl holdfast replace-disk`, and remove the annotation"
        );
        subject.add(subject.annotation_at(key), Severity::Warning, "unsupported", message);
    }
}

/// kubectl reads `namespace: y` as a boolean, and a name in digits as a number.
fn names_are_strings(subject: &mut Subject<'_>) -> bool {
    let mut all = true;
    let Some(metadata) = subject.object.get(&["metadata"]) else { return true };
    let of = |path: &str| metadata.get(&[path]).map(|node| (format!("metadata.{path}"), node));
    let labels = metadata.get(&["labels"]).map_or_default(Node::members);
    let labels = labels.iter().map(|(name, node)| (format!("label {}", name.text), node));
    for (what, node) in ["name", "namespace"].into_iter().filter_map(of).chain(labels) {
        if node.as_str().is_none() && node.type_name() != "null" {
            all = false;
            let message = format!("{what} is {}, but must be a string; put it in quotes", node.type_name());
            subject.error(node.at, "schema", message);
        }
    }
    all
}

/// The API server rejects an annotation that is not a string. The usual cause is missing quotes.
fn annotations_are_strings(subject: &mut Subject<'_>) -> bool {
    let Some(annotations) = subject.object.get(&["metadata", "annotations"]) else { return true };
    let mut all = true;
    for (name, value) in annotations.members() {
        if value.as_str().is_none() && value.type_name() != "null" {
            all = false;
            let (key, found) = (&name.text, value.type_name());
            let what =
                format_args!("{key} is {found}, but an annotation must be a string; put its value in quotes");
            subject.error(value.at, Rule::V1.id(), Refusal::new(Rule::V1, what).message);
        }
    }
    all
}

/// Warns about a key that is one or two letters off a known one, because it would be silently ignored.
fn misspelled(subject: &mut Subject<'_>, meant: fn(&str) -> Option<&'static str>) {
    let Some(annotations) = subject.object.get(&["metadata", "annotations"]) else { return };
    for (name, _) in annotations.members() {
        if let Some(meant) = meant(&name.text) {
            let message = format!("{} is unknown; did you mean {meant}?", Quoted(&name.text));
            subject.add(name.at, Severity::Warning, "unknown annotation", message);
        }
    }
}
