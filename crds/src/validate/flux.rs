//! Detects whether Flux applies a GarageCluster and would remove an annotation that plain kubectl set.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::view::{ClusterView, RawCluster};
use crate::names::{flux, is_taken_over_by_flux};
use crate::text::json::Text;

/// An entry of `metadata.managedFields`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Entry<'a> {
    #[serde(borrow)]
    manager: Option<Text<'a>>,
    #[serde(borrow)]
    operation: Option<Text<'a>>,
    #[serde(borrow)]
    subresource: Option<Text<'a>>,
    #[serde(borrow)]
    fields_v1: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
struct Fields<'a> {
    #[serde(rename = "f:metadata", borrow, default)]
    metadata: Metadata<'a>,
}

#[derive(Default, Deserialize)]
struct Metadata<'a> {
    #[serde(rename = "f:annotations", borrow, default)]
    annotations: BTreeMap<Cow<'a, str>, &'a RawValue>,
}

impl Entry<'_> {
    fn has(&self, annotation: &str) -> bool {
        let fields = self.fields_v1.and_then(|raw| serde_json::from_str::<Fields<'_>>(raw.get()).ok());
        fields.is_some_and(|f| {
            f.metadata.annotations.keys().any(|key| key.strip_prefix("f:") == Some(annotation))
        })
    }
}

/// Describes how Flux removes this annotation, if Flux applies the object and takes over every field manager that owns the
/// annotation.
pub fn takes_back(cluster: &ClusterView<'_>, annotation: &str) -> Option<&'static str> {
    let raw = cluster.raw.as_ref()?;
    // Managed fields make up most of an object, and searching them for a name is much cheaper than parsing them.
    let names_flux =
        |text: &&str| text.contains(flux::KUSTOMIZE_CONTROLLER) || text.contains(flux::HELM_CONTROLLER);
    let entries: Vec<Entry<'_>> = serde_json::from_str(raw.managed_fields.filter(names_flux)?).ok()?;
    let applies = |name: &str| {
        entries.iter().any(|e| e.manager.as_deref() == Some(name) && e.operation.as_deref() == Some("Apply"))
    };
    let what = if applies(flux::KUSTOMIZE_CONTROLLER) {
        "removes changes made with plain kubectl at its next reconciliation"
    } else if applies(flux::HELM_CONTROLLER) {
        "removes changes made with plain kubectl if it runs with --override-manager"
    } else {
        return None;
    };
    let mut owners = entries.iter().filter(|e| e.has(annotation)).peekable();
    owners.peek()?;
    let lost = owners.all(|e| {
        e.subresource.as_deref().unwrap_or_default().is_empty()
            && e.manager.as_deref().is_some_and(is_taken_over_by_flux)
    });
    (lost && !merges(cluster, raw)).then_some(what)
}

/// Whether this object configures Flux to preserve the fields of other managers.
fn merges(cluster: &ClusterView<'_>, raw: &RawCluster<'_>) -> bool {
    let labels =
        raw.labels.and_then(|text| serde_json::from_str::<BTreeMap<Cow<'_, str>, Cow<'_, str>>>(text).ok());
    let label = labels.as_ref().and_then(|labels| labels.get(flux::SSA));
    [cluster.annotations.flux_ssa.as_deref(), label.map(|l| &**l)]
        .into_iter()
        .flatten()
        .any(|value| value.eq_ignore_ascii_case("merge"))
}
