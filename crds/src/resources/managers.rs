//! Which fields a tool such as Flux, Argo CD or Helm keeps as a manifest has them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use serde::Deserialize as _;
use serde_json::Value;

use crate::ids::Quoted;
use crate::names::{FIELD_MANAGER, HAND_FIELD_MANAGER, is_taken_over_by_flux};

/// The field manager of the tool that owns the field at `path`. Helm and Argo CD may write without server-side apply.
pub fn manifest_tool<'e>(entries: &'e [ManagedFieldsEntry], path: &[&str]) -> Option<&'e str> {
    entries.iter().find_map(|entry| {
        path.iter().try_fold(&entry.fields_v1.as_ref()?.0, |fields, key| fields.get(format!("f:{key}")))?;
        let name = entry.manager.as_deref()?;
        let is_tool = ["helm", "argocd"].iter().any(|tool| name.starts_with(tool));
        let is_manual = [FIELD_MANAGER, HAND_FIELD_MANAGER].contains(&name) || is_taken_over_by_flux(name);
        (is_tool || entry.operation.as_deref() == Some("Apply") && !is_manual).then_some(name)
    })
}

/// V46: a warning for each manual change of a volume that the manifest cannot take back.
pub(crate) fn irreversible_edits(old: &Value, new: &Value) -> impl Iterator<Item = String> {
    const FIELDS: [&str; 4] = [
        "spec.storage.metadata.size",
        "spec.storage.data.size",
        "spec.storage.data.paths",
        "spec.storage.dataPaths",
    ];
    FIELDS.into_iter().filter_map(move |field| {
        let path: Vec<&str> = field.split('.').collect();
        let [before, now] = [old, new].map(|object| path.iter().fold(object, |value, key| &value[key]));
        if now.is_null() || now == before {
            return None;
        }
        let tool = |object: &Value| {
            manifest_tool(&Vec::deserialize(&object["metadata"]["managedFields"]).ok()?, &path).map(str::to_owned)
        };
        let tool = tool(old).filter(|_| tool(new).is_none())?;
        Some(format!(
            "{} applies {field} from a manifest; change it there too. Once the volumes have grown, the old value is refused, which \
             blocks every commit",
            Quoted(&tool)
        ))
    })
}
