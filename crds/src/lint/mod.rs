//! `garage-holdfast lint`: runs the admission rules on files before they are applied.
//!
//! [`crate::validate`] decides, with the same rules as the webhook. A [`Live`] provides the cluster's state. [`Offline`]
//! provides none, and the report then lists what was not checked.

mod buckets;
mod cel;
mod cluster;
mod node;
mod nulls;
mod report;
mod schema;
mod snapshots;
mod support;
#[cfg(test)]
mod tests;

pub use report::{Finding, Report, Severity, Unchecked};

use serde_json::Value;

use crate::buckets::{Catalog, Needs, Object};
use crate::ids::Quoted;
use crate::manifest::{Data, Node, Position, has_placeholder, objects, read};
use crate::names::{GROUP, PREFIX, meant_kind};
use crate::requests::RequestKind;
use crate::validate::{Fact, Member, Refusal, Rule};

/// State of a cluster that rules ask for. Every answer may be [`Fact::Unknown`].
pub trait Live {
    /// JSON of the stored GarageCluster; `None` if there is none.
    fn cluster(&self, namespace: &str, name: &str) -> Fact<Option<String>>;
    /// JSON of the stored GarageNode; `None` if there is none.
    fn node(&self, namespace: &str, name: &str) -> Fact<Option<String>>;
    /// Pool members of a GarageCluster.
    fn members(&self, namespace: &str, cluster: &str) -> Fact<Vec<Member>>;
    /// JSON of the stored GarageBucket or GarageKey; `None` if there is none.
    fn stored(&self, _kind: &str, _namespace: &str, _name: &str) -> Fact<Option<String>> {
        Fact::default()
    }
    /// The buckets, keys and grants that validating an object's references needs.
    fn catalog(&self, _needs: &Needs) -> Fact<Catalog> {
        Fact::default()
    }
    /// The namespace that kubectl uses for an object without one, or `None` if it is unknown.
    fn default_namespace(&self) -> Option<&str> {
        None
    }
}

/// Lints without a cluster.
#[derive(Debug, Clone, Copy, Default)]
pub struct Offline;

impl Live for Offline {
    fn cluster(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::default()
    }
    fn node(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::default()
    }
    fn members(&self, _: &str, _: &str) -> Fact<Vec<Member>> {
        Fact::default()
    }
}

/// Validates every object of this API group in a YAML or JSON stream. `file` is only shown.
pub fn lint(file: &str, text: &str, live: &dyn Live) -> Report {
    let mut report = Report::default();
    for document in read(text).1 {
        report.documents += 1;
        match document.content {
            Ok(root) => {
                for object in objects(&root) {
                    Subject { file, object, live, report: &mut report, unfilled: Vec::new() }.check_object();
                }
            }
            Err(error) => report.findings.push(Finding {
                file: file.to_owned(),
                at: error.at,
                severity: Severity::Error,
                rule: "syntax".into(),
                object: String::new(),
                message: error.message,
            }),
        }
    }
    report.findings.sort_by_key(|f| f.at);
    report.unchecked.sort_by_key(|u| u.at);
    report
}

/// The object being linted.
struct Subject<'s> {
    file: &'s str,
    object: &'s Node,
    live: &'s dyn Live,
    report: &'s mut Report,
    /// Fields whose values are not filled in yet, and would be refused as they are.
    unfilled: Vec<(Position, String)>,
}

/// The fields that the rules for requests read.
const VALIDATED_FIELDS: [&str; 6] = [
    "spec.connectTo",
    "spec.layoutManagement",
    "spec.remoteClusters",
    "spec.replication",
    "spec.storage.nodeLocalPools",
    "spec.nodeId",
];

impl<'s> Subject<'s> {
    fn text(&self, path: &[&str]) -> &'s str {
        self.object.get(path).and_then(Node::as_str).unwrap_or_default()
    }

    /// The object's namespace, or the one that it would be applied to.
    fn namespace(&self) -> &'s str {
        match self.text(&["metadata", "namespace"]) {
            "" => self.live.default_namespace().unwrap_or_default(),
            written => written,
        }
    }

    /// The cluster's state, unless this object's name in it is not known yet.
    fn live(&self) -> &'s dyn Live {
        if has_placeholder(self.namespace()) || has_placeholder(self.name()) { &Offline } else { self.live }
    }

    /// The input of the rules: the object as it would be stored, with its namespace and without placeholders.
    fn value(&self) -> Value {
        let mut value = self.filled(self.object);
        let namespace = self.namespace();
        if !namespace.is_empty()
            && let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut)
        {
            metadata.insert("namespace".to_owned(), namespace.into());
        }
        value
    }

    fn filled(&self, node: &Node) -> Value {
        let is_filled = |node: &Node| self.unfilled.iter().all(|(at, _)| *at != node.at);
        match &node.data {
            Data::Scalar(value) => value.clone(),
            Data::List(elements) => elements
                .iter()
                .filter(|element| is_filled(element))
                .map(|element| self.filled(element))
                .collect(),
            Data::Map(members) => {
                let members = members.iter().filter(|(_, value)| is_filled(value));
                Value::Object(members.map(|(name, value)| (name.text.clone(), self.filled(value))).collect())
            }
        }
    }

    fn name(&self) -> &'s str {
        self.text(&["metadata", "name"])
    }

    /// How messages name it.
    fn title(&self) -> String {
        let (kind, namespace, name) = (self.text(&["kind"]), self.namespace(), self.name());
        let name = if name.is_empty() { "without a name" } else { name };
        if namespace.is_empty() { format!("{kind} {name}") } else { format!("{kind} {namespace}/{name}") }
    }

    fn add(&mut self, at: Position, severity: Severity, rule: &str, message: impl Into<String>) {
        let (file, object) = (self.file.to_owned(), self.title());
        let finding = Finding { file, at, severity, rule: rule.to_owned(), object, message: message.into() };
        if !self.report.findings.contains(&finding) {
            self.report.findings.push(finding);
        }
    }

    fn error(&mut self, at: Position, rule: &str, message: impl Into<String>) {
        self.add(at, Severity::Error, rule, message);
    }

    /// Records a placeholder. Flux or envsubst substitutes it later, so its value is unknown.
    fn unfilled(&mut self, path: &str, node: &Node) {
        if self.unfilled.iter().all(|(at, _)| *at != node.at) {
            self.unfilled.push((node.at, path.to_owned()));
            self.unchecked(node.at, report::PLACEHOLDER, format!("{path} is not filled in yet"));
        }
    }

    /// Reports the refusal of an admission rule, which is inconclusive while a field that the rule reads has a placeholder.
    fn refuse(&mut self, at: Position, refusal: Refusal) {
        let annotations =
            self.object.get(&["metadata", "annotations"]).map(Node::members).unwrap_or_default();
        let value = annotations.iter().find(|(name, _)| name.at == at).and_then(|(_, value)| value.as_str());
        let is_about = |path: &str| {
            matches!(path, "spec" | "spec.storage")
                || VALIDATED_FIELDS.iter().any(|validated| path.starts_with(validated))
        };
        let is_of_itself = matches!(refusal.rule, Rule::V1 | Rule::V2);
        let is_about_volumes = matches!(refusal.rule, Rule::V25 | Rule::V26 | Rule::V27 | Rule::V28);
        let volumes = [&["spec", "storage"][..], &["spec", "replicas"]]
            .into_iter()
            .filter_map(|path| self.object.get(path));
        if value.is_some_and(has_placeholder)
            || (is_about_volumes && volumes.map(Node::to_value).any(|it| has_placeholder(&it.to_string())))
            || (!is_of_itself && self.unfilled.iter().any(|(_, path)| is_about(path)))
        {
            let message = format!("{} can be checked only when all values are filled in", refusal.rule.id());
            self.unchecked(at, report::PLACEHOLDER, message);
        } else if refusal.undecided {
            self.unchecked(at, refusal.rule.id(), refusal.message);
        } else {
            self.error(at, refusal.rule.id(), refusal.message);
        }
    }

    /// Reports that the rules cannot parse the object, unless the schema check has already reported the location.
    fn report_unparsable(&mut self, error: &impl std::fmt::Display) {
        let object = self.title();
        let is_schema_error = |f: &Finding| {
            (f.rule == "schema" || f.rule == nulls::RULE && f.severity == Severity::Error)
                && f.file == self.file
                && f.object == object
        };
        if !self.report.findings.iter().any(is_schema_error) {
            self.error(self.object.at, "shape", error.to_string());
        }
    }

    fn unchecked(&mut self, at: Position, rules: &str, message: impl Into<String>) {
        let (file, object) = (self.file.to_owned(), self.title());
        self.report.unchecked.push(Unchecked {
            file,
            at,
            rules: rules.to_owned(),
            object,
            message: message.into(),
        });
    }

    /// The position of an annotation's key, or of the object if the annotation is absent.
    fn annotation_at(&self, key: &str) -> Position {
        self.object
            .get(&["metadata", "annotations"])
            .and_then(|a| a.member(key))
            .map_or(self.object.at, |(name, _)| name.at)
    }

    fn has_annotation(&self, key: &str) -> bool {
        self.object.get(&["metadata", "annotations", key]).is_some()
    }

    fn check_object(mut self) {
        buckets::warn_if_unsupported(&mut self);
        let api_version = self.text(&["apiVersion"]);
        let at = self.object.get(&["apiVersion"]).map_or(self.object.at, |n| n.at);
        let Some(version) = api_version.strip_prefix(GROUP).and_then(|v| v.strip_prefix('/')) else {
            self.misspelled_group(at, api_version);
            return;
        };
        self.report.objects += 1;
        let known: &[&str] = match self.text(&["kind"]) {
            "GarageCluster" => &["v1beta1", "v1beta2"],
            "GarageNode" | "GarageBucket" | "GarageKey" | "GarageReferenceGrant" => &["v1beta1"],
            // Another operator of this group may have kinds of its own.
            kind => {
                let is_near =
                    |known: &&str| strsim::levenshtein(&known.to_lowercase(), &kind.to_lowercase()) <= 2;
                if let Some(meant) = meant_kind(kind).or_else(|| Object::KINDS.into_iter().find(is_near)) {
                    let message = format!("{} is unknown; did you mean {meant}?", Quoted(kind));
                    self.add(at, Severity::Warning, "unknown kind", message);
                }
                return;
            }
        };
        if !known.contains(&version) {
            let way = match (known, version) {
                // Its form is the flat one.
                ([_, _], "v1alpha1") => {
                    "v1beta1, then upgrade the manifest with `garage-holdfast convert --to v1beta2`"
                        .to_owned()
                }
                _ => known.join(" or "),
            };
            let message = format!("version {} is not served for this kind; write {way}", Quoted(version));
            self.error(at, "version", message);
            return;
        }
        if !self.names_are_strings() || !self.annotations_are_strings() {
            return;
        }
        let kind = self.text(&["kind"]);
        nulls::metadata(&mut self);
        schema::check_object(&mut self, kind, version);
        support::warn(&mut self);
        if kind == "GarageCluster" {
            let requests: Vec<_> = RequestKind::validated().map(RequestKind::key).collect();
            self.misspelled(crate::names::annotation::cluster::ALL, &requests);
            cluster::check_object(&mut self);
        } else if Object::KINDS.contains(&kind) {
            buckets::check_object(&mut self, kind);
        } else {
            self.misspelled(crate::names::annotation::node::ALL, crate::names::annotation::node::ALL);
            node::check_object(&mut self);
        }
    }

    /// Warns about a known kind whose API group differs only in case or by one or two letters. Nothing serves that group.
    fn misspelled_group(&mut self, at: Position, api_version: &str) {
        let kind = self.text(&["kind"]);
        let group = api_version.split('/').next().unwrap_or_default();
        let is_near = group.eq_ignore_ascii_case(GROUP) || strsim::levenshtein(group, GROUP) <= 2;
        if is_near
            && (matches!(kind, "GarageCluster" | "GarageNode")
                || Object::KINDS.contains(&kind)
                || meant_kind(kind).is_some())
        {
            let message = format!("{} is unknown; did you mean {GROUP}?", Quoted(group));
            self.add(at, Severity::Warning, "unknown group", message);
        }
    }

    /// kubectl reads `namespace: y` as a boolean, and a name in digits as a number.
    fn names_are_strings(&mut self) -> bool {
        let mut all = true;
        let Some(metadata) = self.object.get(&["metadata"]) else { return true };
        let of = |path: &str| metadata.get(&[path]).map(|node| (format!("metadata.{path}"), node));
        let labels = metadata.get(&["labels"]).map(Node::members).unwrap_or_default();
        let labels = labels.iter().map(|(name, node)| (format!("label {}", name.text), node));
        for (what, node) in ["name", "namespace"].into_iter().filter_map(of).chain(labels) {
            if node.as_str().is_none() && node.type_name() != "null" {
                all = false;
                let message =
                    format!("{what} is {}, but must be a string; put it in quotes", node.type_name());
                self.error(node.at, "schema", message);
            }
        }
        all
    }

    /// The API server rejects an annotation that is not a string. The usual cause is missing quotes.
    fn annotations_are_strings(&mut self) -> bool {
        let Some(annotations) = self.object.get(&["metadata", "annotations"]) else { return true };
        let mut all = true;
        for (name, value) in annotations.members() {
            if value.as_str().is_none() && value.type_name() != "null" {
                all = false;
                let (key, found) = (&name.text, value.type_name());
                let what = format_args!(
                    "{key} is {found}, but an annotation must be a string; put its value in quotes"
                );
                self.error(value.at, Rule::V1.id(), Refusal::new(Rule::V1, what).message);
            }
        }
        all
    }

    /// Warns about a key that is one or two letters off a known one, because it would be silently ignored.
    fn misspelled(&mut self, known: &[&str], ours: &[&'static str]) {
        let Some(annotations) = self.object.get(&["metadata", "annotations"]) else { return };
        for (name, _) in annotations.members() {
            let suffix = |key: &'static str| key.strip_prefix(PREFIX).unwrap_or(key);
            let Some((prefix, written)) = name.text.rsplit_once('/') else { continue };
            let group = prefix == GROUP || strsim::levenshtein(prefix, GROUP) <= 2;
            if !group || known.contains(&name.text.as_str()) {
                continue;
            }
            if let Some(meant) = ours.iter().find(|key| strsim::levenshtein(suffix(key), written) <= 2) {
                let message = format!("{} is unknown; did you mean {meant}?", Quoted(&name.text));
                self.add(name.at, Severity::Warning, "unknown annotation", message);
            }
        }
    }
}
