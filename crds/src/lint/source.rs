//! Reads the files of the input, and reports those that are not manifests, or not yet (V44).

use std::path::PathBuf;
use std::sync::LazyLock;

use regex_lite::Regex;

use super::kustomize::{self, Patches, Role};
use super::report::{Graded, Level, RENDER};
use super::{Outcome, Severity, Subject, object};
use crate::text::manifest::{Node, Position, SyntaxError, declares_our_kind, documents, objects};

const START: Position = Position { line: 1, column: 1 };
const NO_MANIFEST: &str = "no manifest";
const TEMPLATE_STEP: &str = "render it first, as in: helm template CHART | garage-holdfast lint -";

/// An expression that only a Helm chart has. Rendered manifests can contain other templates, such as those of alerts.
static HELM: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"\{\{[^}]*(\.Values\b|\.Release\.|\.Chart\.|\binclude \x22)").ok());
static TOML_ASSIGNMENT: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"(?m)^[\w.-]+ *= *\S").ok());

/// One file of the input.
#[derive(Debug, Clone)]
pub struct Source {
    /// How findings name it.
    pub name: String,
    /// Its path, for comparing with the paths in a kustomization. `None` for a stream.
    pub path: Option<PathBuf>,
    /// Its content, in YAML or JSON.
    pub text: String,
    /// Why it is part of the input.
    pub origin: Origin,
}

impl Source {
    /// Whether it is no error if this file cannot be read: the user did not name it, and it shows no sign of our objects.
    pub fn may_be_skipped(&self) -> bool {
        self.origin != Origin::Named && !declares_our_kind(&self.text) && !kustomize::has_its_name(self)
    }
}

/// Why a file is part of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The user named it, so it must be a manifest.
    Named,
    /// It is in a directory that the user named, which can also contain other files.
    InDirectory,
    /// It is a kustomization near the input. It only tells which files are patches, and is not checked.
    Nearby,
}

/// A file after it was read.
pub(super) struct File<'s> {
    pub(super) source: &'s Source,
    /// The objects that a check reads.
    pub(super) objects: Vec<Node>,
    /// The findings about the file as a whole.
    pub(super) outcome: Outcome,
    content: Content,
}

/// The best that any document of a file is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Content {
    Empty,
    Other,
    Unreadable,
    ForKustomize,
    Manifest,
}

pub(super) fn read_all(sources: &[Source]) -> (Vec<File<'_>>, Patches) {
    let mut patches = Patches::default();
    let mut files: Vec<File<'_>> = sources.iter().map(|source| File::read(source, &mut patches)).collect();
    files.retain(|file| file.source.origin != Origin::Nearby);
    for file in &mut files {
        for object in &file.objects {
            if patches.role(file.source, object) == Role::Patch {
                patches.add_object(object);
            }
        }
        if file.content == Content::Other && patches.lists(file.source) {
            file.content = Content::ForKustomize;
        }
    }
    let has_manifest = files.iter().any(|file| file.content == Content::Manifest);
    for file in &mut files {
        file.check_content(has_manifest);
    }
    // A generator that fails in a pipeline leaves no output, which must not look like a clean result.
    if !has_manifest
        && files.iter().all(|file| !file.outcome.failed() && !file.outcome.is_blocked())
        && let Some(first) = files.first_mut()
    {
        let message =
            "the input has no Kubernetes object; check the path, or the command that writes the input";
        first.add(START, Level::Blocker, NO_MANIFEST, message.to_owned());
    }
    (files, patches)
}

impl<'s> File<'s> {
    fn read(source: &'s Source, patches: &mut Patches) -> Self {
        let mut file =
            Self { source, objects: Vec::new(), outcome: Outcome::default(), content: Content::Empty };
        let mut errors = Vec::new();
        for document in documents(&source.text).1 {
            file.outcome.documents += 1;
            if let Some(SyntaxError { at, message }) = document.ambiguity {
                file.add(at, Level::Warning, "merge", message);
            }
            let content = match document.content {
                // Without a real space after its colons, a whole manifest is one valid string.
                Ok(root) if root.as_str().is_some_and(declares_our_kind) => {
                    let message =
                        "the document is one string; put a normal space after each colon".to_owned();
                    errors.push(SyntaxError { at: root.at, message });
                    Content::Unreadable
                }
                Ok(root) => {
                    patches.add_kustomization(source, &root);
                    file.objects
                        .extend(objects(&root).into_iter().filter(|it| object::is_relevant(it)).cloned());
                    content_of(source, &root)
                }
                Err(error) => {
                    errors.push(error);
                    Content::Unreadable
                }
            };
            file.content = file.content.max(content);
        }
        file.report_syntax(errors);
        file
    }

    fn add(&mut self, at: Position, level: Level, rule: &str, message: String) {
        self.outcome.findings.push(Graded::new(&self.source.name, at, level, rule, String::new(), message));
    }

    fn is_toml(&self) -> bool {
        let text = &self.source.text;
        matches!(self.content, Content::Other | Content::Unreadable)
            && !text.contains("apiVersion")
            && is_match(&TOML_ASSIGNMENT, text)
    }

    fn report_syntax(&mut self, errors: Vec<SyntaxError>) {
        let Some(first) = errors.first() else { return };
        if self.source.may_be_skipped() {
            // Other programs have their own dialects of YAML and JSON.
            if self.source.text.contains("apiVersion") {
                let message = format!("not checked, because kubectl cannot read it: {}", first.message);
                self.add(first.at, Level::Warning, "syntax", message);
            }
            return;
        }
        let lines: Vec<&str> = self.source.text.lines().collect();
        // The parser can stop one line after the expression.
        let is_at_expression = |error: &SyntaxError| {
            let near = lines.iter().take(error.at.line).skip(error.at.line.saturating_sub(2));
            near.map(|line| line.trim_start())
                .any(|line| !line.starts_with('#') && (line.contains("{{") || line.contains("{%")))
        };
        if is_at_expression(first) || is_match(&HELM, &self.source.text) {
            let message = format!(
                "this looks like a template, which is not valid YAML ({}); {TEMPLATE_STEP}",
                first.message
            );
            self.add(first.at, Level::Error, RENDER, message);
        } else if self.source.origin == Origin::Named && self.is_toml() {
            self.content = Content::Other;
        } else {
            for error in errors {
                self.add(error.at, Level::Error, "syntax", error.message);
            }
        }
    }

    fn check_content(&mut self, input_has_manifest: bool) {
        match (self.content, self.source.origin) {
            (Content::Other, Origin::Named) => {
                let why =
                    if self.is_toml() { "it looks like TOML" } else { "no document has apiVersion and kind" };
                let message =
                    format!("this is not a Kubernetes manifest: {why}; name the files that you apply");
                self.add(START, Level::Error, NO_MANIFEST, message);
            }
            (Content::ForKustomize, _) if !input_has_manifest => {
                let message = format!("this is an input of Kustomize, not a manifest; {}", kustomize::STEP);
                self.add(START, Level::Blocker, RENDER, message);
            }
            _ => {}
        }
    }
}

fn content_of(source: &Source, root: &Node) -> Content {
    let is_object = |node: &Node| {
        ["apiVersion", "kind"].iter().all(|key| node.get(&[key]).and_then(Node::as_str).is_some())
    };
    if kustomize::is_kustomization(source, root) || kustomize::is_json_patch(root) {
        Content::ForKustomize
    } else if is_object(root) || objects(root).into_iter().any(is_object) {
        Content::Manifest
    } else {
        Content::Other
    }
}

fn is_match(pattern: &LazyLock<Option<Regex>>, text: &str) -> bool {
    pattern.as_ref().is_some_and(|pattern| pattern.is_match(text))
}

/// Warns about a Helm template that is valid YAML, because its expressions are in strings.
pub(super) fn warn_of_template(subject: &mut Subject<'_>) {
    fn find(node: &Node) -> Option<Position> {
        let mut children = node.members().iter().map(|(_, value)| value).chain(node.elements());
        let is_expression = node.as_str().is_some_and(|text| text.contains("{{") && is_match(&HELM, text));
        if is_expression { Some(node.at) } else { children.find_map(find) }
    }
    if let Some(at) = find(subject.object) {
        let message = format!(
            "this looks like a Helm template, so the result can have other findings; {TEMPLATE_STEP}"
        );
        subject.add(at, Severity::Warning, RENDER, message);
    }
}
