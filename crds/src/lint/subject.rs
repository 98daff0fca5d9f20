//! One object of the input, and the findings about it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;

use serde_json::Value;

use super::kustomize::{self, Role};
use super::report::{self, Graded, Level};
use super::sites::Site;
use super::{Live, Offline, Outcome, Severity, Source, Unchecked, nulls};
use crate::buckets::Object;
use crate::names::GROUP;
use crate::text::manifest::{Data, Node, Position, has_placeholder};
use crate::validate::{Fact, Refusal, Rule, StoredMember};

/// The object being linted.
pub(super) struct Subject<'s> {
    pub(super) source: &'s Source,
    pub(super) object: &'s Node,
    pub(super) role: Role,
    live: &'s dyn Live,
    pub(super) found: Outcome,
    /// Fields whose values are not filled in yet, and would be refused as they are.
    pub(super) unfilled: BTreeMap<Position, String>,
    pub(super) parsed: Parsed,
    /// Why the cluster's state could not be read, if that was tried.
    read_failure: Option<Cow<'static, str>>,
}

/// What the checks across objects need of one object.
pub(super) enum Parsed {
    /// It has another kind, or cannot be parsed.
    Nothing,
    Cluster(Site),
    /// A GarageNode that is a storage member.
    Member(StoredMember),
    /// A bucket, key or grant.
    Access(Object),
}

/// The namespace of an object, as far as the input shows it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place<'s> {
    Namespace(String),
    /// Kustomize or Flux sets it later, usually to one value for all files of a directory.
    Directory(Option<&'s Path>),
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
    pub(super) fn new(source: &'s Source, object: &'s Node, role: Role, live: &'s dyn Live) -> Self {
        let (found, unfilled) = (Outcome::default(), BTreeMap::new());
        Self { source, object, role, live, found, unfilled, parsed: Parsed::Nothing, read_failure: None }
    }

    pub(super) fn text(&self, path: &[&str]) -> &'s str {
        self.object.get(path).and_then(Node::as_str).unwrap_or_default()
    }

    /// The object's namespace, or the one that it would be applied to.
    pub(super) fn namespace(&self) -> &'s str {
        match self.text(&["metadata", "namespace"]) {
            "" => self.live.default_namespace().unwrap_or_default(),
            written => written,
        }
    }

    /// What a namespace in this object stands for.
    pub(super) fn place(&self, namespace: &str) -> Place<'s> {
        if is_known(namespace) {
            Place::Namespace(namespace.to_owned())
        } else {
            Place::Directory(self.source.path.as_deref().and_then(Path::parent))
        }
    }

    /// The cluster's state, unless this is only a part of an object, or its name is not known yet.
    pub(super) fn live(&self) -> &'s dyn Live {
        let is_unnamed = has_placeholder(self.namespace()) || has_placeholder(self.name());
        if is_unnamed || self.role == Role::Patch { &Offline } else { self.live }
    }

    /// The members of a cluster in this object's namespace.
    pub(super) fn members(&mut self, cluster: &str) -> Fact<Vec<StoredMember>> {
        let members = self.live().members(self.namespace(), cluster);
        if let Fact::Unknown(why) = &members {
            self.read_failure = Some(why.clone());
        }
        members
    }

    /// Whether the field at this path, or one of its parents, is filled in later.
    pub(super) fn is_open(&self, path: &[&str]) -> bool {
        (1..=path.len()).any(|length| has_placeholder(self.text(&path[..length])))
    }

    /// The position of the last step of the path that the manifest has, and the number of steps to it.
    pub(super) fn locate(&self, path: &[impl AsRef<str>]) -> (Position, usize) {
        let (mut node, mut at) = (self.object, self.object.at);
        for (depth, key) in path.iter().map(AsRef::as_ref).enumerate() {
            let element =
                || node.elements().get(key.parse::<usize>().ok()?).map(|element| (element.at, element));
            let member = node.member(key).map(|(name, value)| (name.at, value));
            let Some(next) = member.or_else(element) else { return (at, depth) };
            (at, node) = next;
        }
        (at, path.len())
    }

    /// The position of a field, or of its nearest parent in the manifest.
    pub(super) fn at(&self, path: &[&str]) -> Position {
        self.locate(path).0
    }

    /// The input of the rules: the object as it would be stored, with its namespace and without placeholders.
    pub(super) fn value(&self) -> Value {
        let mut value = self.filled(self.object);
        let namespace = self.namespace();
        if !namespace.is_empty()
            && let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut)
        {
            metadata.insert("namespace".to_owned(), namespace.into());
        }
        // The other rules show what must change together with the version.
        if self.text(&["apiVersion"]).strip_prefix(GROUP) == Some("/v1alpha1") {
            value["apiVersion"] = format!("{GROUP}/v1beta1").into();
        }
        value
    }

    fn filled(&self, node: &Node) -> Value {
        let is_filled = |node: &Node| !self.unfilled.contains_key(&node.at);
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

    pub(super) fn name(&self) -> &'s str {
        self.text(&["metadata", "name"])
    }

    /// How messages name it.
    pub(super) fn title(&self) -> String {
        let (kind, namespace, name) = (self.text(&["kind"]), self.namespace(), self.name());
        let name = if name.is_empty() { "without a name" } else { name };
        if namespace.is_empty() { format!("{kind} {name}") } else { format!("{kind} {namespace}/{name}") }
    }

    pub(super) fn add(
        &mut self,
        at: Position,
        level: impl Into<Level>,
        rule: &str,
        message: impl Into<String>,
    ) {
        let finding = Graded::new(&self.source.name, at, level.into(), rule, self.title(), message.into());
        self.found.findings.push(finding);
    }

    /// Reports something that the object lacks, unless Kustomize is known to merge it with another manifest.
    pub(super) fn missing(&mut self, at: Position, level: Level, rule: &str, message: &str) {
        if self.role == Role::Whole {
            self.add(
                at,
                level,
                rule,
                format!("{message}. If this is a base or a patch, {}", kustomize::STEP),
            );
        }
    }

    pub(super) fn error(&mut self, at: Position, rule: &str, message: impl Into<String>) {
        self.add(at, Severity::Error, rule, message);
    }

    /// Records a placeholder. Flux or envsubst substitutes it later, so its value is unknown.
    pub(super) fn unfilled(&mut self, path: &str, node: &Node) {
        if let Entry::Vacant(entry) = self.unfilled.entry(node.at) {
            entry.insert(path.to_owned());
            self.unchecked(node.at, report::PLACEHOLDER, format!("{path} is not filled in yet"));
        }
    }

    /// Reports the refusal of an admission rule, which is inconclusive while a field that the rule reads has a placeholder.
    pub(super) fn refuse(&mut self, at: Position, refusal: Refusal) {
        let annotations = self.object.get(&["metadata", "annotations"]).map_or_default(Node::members);
        let value = annotations.iter().find(|(name, _)| name.at == at).and_then(|(_, value)| value.as_str());
        let is_about = |path: &str| {
            matches!(path, "spec" | "spec.storage")
                || VALIDATED_FIELDS.iter().any(|validated| path.starts_with(validated))
        };
        let is_of_itself = matches!(refusal.rule, Rule::V1 | Rule::V2 | Rule::V33);
        let schedule = self.object.get(&["spec", "layoutManagement", "redundancyVerification"]);
        let is_open =
            |node: &Node| node.members().iter().any(|(_, it)| it.as_str().is_some_and(has_placeholder));
        let is_about_volumes = matches!(refusal.rule, Rule::V25 | Rule::V26 | Rule::V27 | Rule::V28);
        let volumes = [&["spec", "storage"][..], &["spec", "replicas"]]
            .into_iter()
            .filter_map(|path| self.object.get(path));
        if self.role == Role::Patch && !is_of_itself {
            // The rule reads fields that the base may have. The warning about the patch says so.
            return;
        }
        if value.is_some_and(has_placeholder)
            || (is_about_volumes && volumes.map(Node::to_value).any(|it| has_placeholder(&it.to_string())))
            || (refusal.rule == Rule::V33 && schedule.is_some_and(is_open))
            || (!is_of_itself && self.unfilled.iter().any(|(_, path)| is_about(path)))
        {
            let message = format!("{} can be checked only when all values are filled in", refusal.rule.id());
            self.unchecked(at, report::PLACEHOLDER, message);
        } else if refusal.undecided {
            // The webhook's message tells its client to try again, which means nothing here.
            let why = self.read_failure.as_ref().map_or_else(String::new, |why| format!(" ({why})"));
            self.unchecked(at, refusal.rule.id(), format!("whether {}{why}", refusal.rule.words()));
        } else {
            self.error(at, refusal.rule.id(), refusal.message);
        }
    }

    /// Reports that the rules cannot parse the object, unless the schema check has already reported the location.
    pub(super) fn report_unparsable(&mut self, error: &impl std::fmt::Display) {
        let is_schema_error = |Graded { finding, .. }: &Graded| {
            finding.rule == "schema" || finding.rule == nulls::RULE && finding.severity == Severity::Error
        };
        if self.role != Role::Patch && !self.found.findings.iter().any(is_schema_error) {
            self.error(self.object.at, "shape", error.to_string());
        }
    }

    pub(super) fn unchecked(&mut self, at: Position, rules: &str, message: impl Into<String>) {
        let (file, object) = (self.source.name.clone(), self.title());
        self.found.unchecked.push(Unchecked {
            file,
            at,
            rules: rules.to_owned(),
            object,
            message: message.into(),
        });
    }

    /// The position of an annotation's key, or of the object if the annotation is absent.
    pub(super) fn annotation_at(&self, key: &str) -> Position {
        self.object
            .get(&["metadata", "annotations"])
            .and_then(|a| a.member(key))
            .map_or(self.object.at, |(name, _)| name.at)
    }

    pub(super) fn has_annotation(&self, key: &str) -> bool {
        self.object.get(&["metadata", "annotations", key]).is_some()
    }
}

/// Whether a namespace is written, and is not filled in later.
pub(super) fn is_known(namespace: &str) -> bool {
    !namespace.is_empty() && !has_placeholder(namespace)
}

/// Values by their namespace, which may be set later.
pub(super) struct ByNamespace<'s, T>(BTreeMap<Option<&'s str>, Vec<T>>);

impl<T> Default for ByNamespace<'_, T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<'s, T> ByNamespace<'s, T> {
    pub(super) fn add(&mut self, namespace: &'s str, value: T) {
        self.0.entry(is_known(namespace).then_some(namespace)).or_default().push(value);
    }

    /// The values whose namespace can turn out to be this one.
    pub(super) fn maybe_in<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a T> {
        let all: &'a BTreeMap<Option<&'a str>, Vec<T>> = &self.0;
        let named = if is_known(namespace) {
            all.range(Some(namespace)..=Some(namespace))
        } else {
            all.range(Some("")..)
        };
        all.get(&None).into_iter().chain(named.map(|(_, values)| values)).flatten()
    }
}

pub(super) fn contains_placeholder(value: &Value) -> bool {
    match value {
        Value::String(text) => has_placeholder(text),
        Value::Array(elements) => elements.iter().any(contains_placeholder),
        Value::Object(members) => members.values().any(contains_placeholder),
        _ => false,
    }
}
