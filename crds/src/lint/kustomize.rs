//! Recognizes the manifests that Kustomize merges, and that are therefore not what gets applied.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use super::report::RENDER;
use super::{Severity, Source, Subject};
use crate::ids::is_dns_subdomain;
use crate::text::manifest::{Node, read};

/// The names under which Kustomize looks for its file in a directory.
pub const KUSTOMIZATION_FILES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// The next step for anything that Kustomize builds.
pub(super) const STEP: &str = "render it first: kustomize build DIR | garage-holdfast lint -";

/// How much of an object a manifest is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Nothing in the input changes it.
    Whole,
    /// A patch changes it.
    Base,
    Patch,
}

/// The patches that the kustomizations of the input list.
#[derive(Debug, Default)]
pub(super) struct Patches {
    files: BTreeSet<PathBuf>,
    /// The kind and the name of each patched object. An empty name stands for all of the kind.
    targets: BTreeSet<(String, String)>,
}

fn text<'n>(node: &'n Node, path: &[&str]) -> &'n str {
    node.get(path).and_then(Node::as_str).unwrap_or_default()
}

fn elements<'n>(node: &'n Node, key: &str) -> &'n [Node] {
    node.get(&[key]).map_or_default(Node::elements)
}

/// Whether Kustomize looks for a file of this name.
pub(super) fn has_its_name(source: &Source) -> bool {
    let name = source.path.as_deref().and_then(Path::file_name).unwrap_or_default();
    KUSTOMIZATION_FILES.iter().any(|known| name == *known)
}

/// Whether this is Kustomize's own file, which needs no `apiVersion` and no `kind`.
pub(super) fn is_kustomization(source: &Source, root: &Node) -> bool {
    has_its_name(source) || text(root, &["apiVersion"]).starts_with("kustomize.config.k8s.io/")
}

/// Whether a document is a list of JSON Patch operations.
pub(super) fn is_json_patch(root: &Node) -> bool {
    root.elements().first().is_some_and(|first| ["op", "path"].iter().all(|key| first.member(key).is_some()))
}

/// Whether a key tells a strategic merge what to do.
pub(super) fn is_directive(key: &str) -> bool {
    matches!(
        key.split('/').next(),
        Some("$patch" | "$retainKeys" | "$setElementOrder" | "$deleteFromPrimitiveList")
    )
}

fn has_directive(node: &Node) -> bool {
    node.members().iter().any(|(name, value)| is_directive(&name.text) || has_directive(value))
        || node.elements().iter().any(has_directive)
}

/// Resolves `.` and `..` without the file system.
fn normalized(path: &Path) -> PathBuf {
    let mut out = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if out.file_name().is_some() => drop(out.pop()),
            part => out.push(part),
        }
    }
    out
}

impl Patches {
    /// Records the patches of a document, if it is a kustomization of Kustomize or of Flux.
    pub(super) fn add_kustomization(&mut self, source: &Source, root: &Node) {
        // A stream is the result of a build.
        let Some(directory) = source.path.as_deref().and_then(Path::parent) else { return };
        let is_of_flux = text(root, &["apiVersion"]).starts_with("kustomize.toolkit.fluxcd.io/");
        let spec =
            if is_of_flux { root.get(&["spec"]) } else { is_kustomization(source, root).then_some(root) };
        let Some(spec) = spec else { return };
        for entry in
            ["patches", "patchesStrategicMerge", "patchesJson6902"].iter().flat_map(|key| elements(spec, key))
        {
            // An entry of `patchesStrategicMerge` is either a path or a patch.
            let (path, inline) = match entry.as_str() {
                Some(either) => (either, either),
                None => (text(entry, &["path"]), text(entry, &["patch"])),
            };
            self.files.insert(normalized(&directory.join(path)));
            for patch in read(inline).1.iter().flat_map(|document| &document.content) {
                self.add_object(patch);
            }
            entry.get(&["target"]).into_iter().for_each(|target| self.add_selector(target));
        }
        let targets = elements(spec, "replacements").iter().flat_map(|entry| elements(entry, "targets"));
        targets.filter_map(|target| target.get(&["select"])).for_each(|select| self.add_selector(select));
    }

    /// The name of a selector may be a pattern.
    fn add_selector(&mut self, selector: &Node) {
        let name = Some(text(selector, &["name"])).filter(|name| is_dns_subdomain(name));
        self.targets.insert((text(selector, &["kind"]).to_owned(), name.unwrap_or_default().to_owned()));
    }

    /// Records the object that a strategic merge patch names.
    pub(super) fn add_object(&mut self, patch: &Node) {
        self.targets
            .insert((text(patch, &["kind"]).to_owned(), text(patch, &["metadata", "name"]).to_owned()));
    }

    pub(super) fn lists(&self, source: &Source) -> bool {
        source.path.as_deref().is_some_and(|path| self.files.contains(&normalized(path)))
    }

    pub(super) fn role(&self, source: &Source, object: &Node) -> Role {
        let kind = text(object, &["kind"]);
        let is_target =
            |name: &str| !kind.is_empty() && self.targets.contains(&(kind.to_owned(), name.to_owned()));
        if self.lists(source) || has_directive(object) {
            Role::Patch
        } else if is_target(text(object, &["metadata", "name"])) || is_target("") {
            Role::Base
        } else {
            Role::Whole
        }
    }
}

/// Says that the findings about an object are not those of the built result.
pub(super) fn warn(subject: &mut Subject<'_>) {
    let what = match subject.role {
        Role::Patch => "this is a Kustomize patch, so only the values that it sets are checked;",
        Role::Base => "a Kustomize patch changes this object, so the built result can have other findings;",
        Role::Whole if subject.object.member("spec").is_none() => {
            "the object has no spec; if this is a patch,"
        }
        Role::Whole => return,
    };
    subject.add(subject.object.at, Severity::Warning, RENDER, format!("{what} {STEP}"));
}
