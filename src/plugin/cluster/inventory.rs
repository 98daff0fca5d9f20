//! Reads objects of any kind as JSON, for a cluster whose CRDs may be another operator's.

use kube::Api;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::core::GroupVersion;
use serde_json::Value;

use super::Cluster;
use crate::Failure;

/// Objects in one response, which must arrive within the deadline of a call.
pub(super) const PAGE: u32 = 200;

/// The `apiVersion`, kind and plural of a resource.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Resource<'a>(pub &'a str, pub &'a str, pub &'a str);

impl Cluster {
    /// The objects of all namespaces that match a label selector.
    pub(crate) async fn list_all(
        &self,
        resource: Resource<'_>,
        selector: &str,
    ) -> Result<Vec<Value>, Failure> {
        self.list_json(resource, None, ListParams::default().labels(selector)).await
    }

    /// Only the metadata of such objects, so that no secret is transferred.
    pub(crate) async fn list_metadata(
        &self,
        resource: Resource<'_>,
        selector: &str,
    ) -> Result<Vec<Value>, Failure> {
        let (api, params) = (self.dynamic(resource, None), ListParams::default().labels(selector));
        let found = self.call(resource.2, "", api.list_metadata(&params)).await?;
        found.items.iter().map(|item| as_json(resource, item)).collect()
    }

    /// An object that is in no namespace, if it exists.
    pub(crate) async fn get_global(
        &self,
        resource: Resource<'_>,
        name: &str,
    ) -> Result<Option<Value>, Failure> {
        self.get_json(resource, None, name).await
    }

    /// The objects of one namespace, or of all. They are not parsed, so one with an invalid value is returned too.
    pub(crate) async fn list_json(
        &self,
        resource: Resource<'_>,
        namespace: Option<&str>,
        params: ListParams,
    ) -> Result<Vec<Value>, Failure> {
        let (api, mut params) = (self.dynamic(resource, namespace), params.limit(PAGE));
        let mut all = Vec::new();
        loop {
            let page = self.call(resource.2, "", api.list(&params)).await?;
            for item in &page.items {
                all.push(as_json(resource, item)?);
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(all);
            }
        }
    }

    /// One object, if it exists.
    pub(crate) async fn get_json(
        &self,
        resource: Resource<'_>,
        namespace: Option<&str>,
        name: &str,
    ) -> Result<Option<Value>, Failure> {
        let found = self.call(resource.2, name, self.dynamic(resource, namespace).get_opt(name)).await?;
        found.map(|item| as_json(resource, &item)).transpose()
    }

    fn dynamic(
        &self,
        Resource(api_version, kind, plural): Resource<'_>,
        namespace: Option<&str>,
    ) -> Api<DynamicObject> {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let resource =
            ApiResource::from_gvk_with_plural(&GroupVersion::gv(group, version).with_kind(kind), plural);
        match namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, &resource),
            None => Api::all_with(self.client.clone(), &resource),
        }
    }
}

/// The items of a list of a built-in kind do not say their kind.
fn as_json(resource: Resource<'_>, item: &impl serde::Serialize) -> Result<Value, Failure> {
    let mut value = serde_json::to_value(item)
        .map_err(|error| Failure::error(format!("a {} cannot be read: {error}", resource.1)))?;
    (value["apiVersion"], value["kind"]) = (resource.0.into(), resource.1.into());
    Ok(value)
}
