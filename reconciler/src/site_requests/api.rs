//! Calls to the API server, each with a deadline and an error that says what to do.

use std::fmt::Debug;
use std::time::Duration;

use holdfast_crds::names::label;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions,
};
use kube::{Client, Resource, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::request::{Plan, patch};
use super::{Error, SiteView};
use crate::act::{self, Action, Outcome, Refusal};
use crate::controller_runtime::admission::{self, Freed};

/// A verb, a core resource, and whether that is in a namespace.
pub type Permission = (&'static str, &'static str, bool);

/// Deadline of one call.
pub(crate) const DEADLINE: Duration = Duration::from_secs(15);

/// How to look in another namespace than the one that is named.
pub const ELSEWHERE: &str =
    "use -n NAMESPACE for another namespace, or `kubectl holdfast status -A` to list all sites";

const VOLUMES: &str = "persistentvolumes";

/// A built-in kind whose objects are in a namespace.
pub trait Namespaced:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned
{
}

impl<
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned,
> Namespaced for K
{
}

/// The API server, and the namespace of a site.
pub struct Api {
    /// The connection.
    pub client: Client,
    /// The namespace.
    pub namespace: String,
    manager: &'static str,
}

impl Api {
    /// `manager` is the field manager of its writes.
    pub const fn new(client: Client, namespace: String, manager: &'static str) -> Self {
        Self { client, namespace, manager }
    }

    /// An object of the namespace, if it exists.
    pub async fn get<K: Namespaced>(&self, name: &str) -> Result<Option<K>, Error> {
        self.call(&K::plural(&()), name, self.api::<K>().get_opt(name)).await
    }

    /// Creates an object in the namespace.
    pub async fn create<K: Namespaced>(&self, object: &K) -> Result<K, Error> {
        let params = PostParams { dry_run: false, field_manager: Some(self.manager.to_owned()) };
        self.call(&K::plural(&()), &object.name_any(), self.api::<K>().create(&params, object)).await
    }

    /// Why the API server would refuse to create an object once `freed` is gone. `None` also if its answer does not tell.
    pub(crate) async fn refusal<K: Namespaced>(&self, object: &K, freed: Freed<'_>) -> Option<String> {
        let params = PostParams { dry_run: true, field_manager: Some(self.manager.to_owned()) };
        let answer = tokio::time::timeout(DEADLINE, self.api::<K>().create(&params, object)).await;
        admission::refusal(&answer.ok()?.err()?, freed)
    }

    /// Deletes exactly this object.
    pub async fn delete<K: Namespaced>(&self, object: &K) -> Result<(), Error> {
        let params = DeleteParams::default()
            .preconditions(Preconditions { uid: object.uid(), resource_version: None });
        let name = object.name_any();
        let deleted = async {
            match self.api::<K>().delete(&name, &params).await {
                Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
                answer => answer.map(drop),
            }
        };
        self.call(&K::plural(&()), &name, deleted).await
    }

    /// Performs an action of a disk replacement.
    pub async fn execute(&self, action: &Action) -> Result<(), Error> {
        let write = act::perform_on_disks(&self.client, self.manager, &self.namespace, action);
        let late = Outcome::Unknown(format!("the API server did not answer within {} s", DEADLINE.as_secs()));
        let outcome = tokio::time::timeout(DEADLINE, write).await.unwrap_or(late);
        let Some(why) = outcome.failure() else { return Ok(()) };
        let what = format!("could not {}: {}", action.name(), one_line(&why));
        Err(match outcome {
            Outcome::Unknown(_) | Outcome::NotExecuted(Refusal::Later(_)) => Error::unavailable(what),
            Outcome::NotExecuted(Refusal::Conflict(_)) => Error::failed(format!("{what}; run it again")),
            Outcome::NotExecuted(Refusal::Denied { message, .. })
                if message.contains("admission webhook") =>
            {
                Error::refused(what)
            }
            _ => Error::failed(what),
        })
    }

    /// A Node, if it exists.
    pub async fn node(&self, name: &str) -> Result<Option<Node>, Error> {
        self.call("nodes", name, kube::Api::all(self.client.clone()).get_opt(name)).await
    }

    /// All Nodes.
    pub(crate) async fn nodes(&self) -> Result<Vec<Node>, Error> {
        Ok(self
            .call("nodes", "", kube::Api::all(self.client.clone()).list(&ListParams::default()))
            .await?
            .items)
    }

    /// Whether the user has a permission on a core resource.
    pub async fn may(&self, (verb, resource, is_namespaced): Permission) -> Result<bool, Error> {
        let resource_attributes = Some(ResourceAttributes {
            verb: Some(verb.to_owned()),
            resource: Some(resource.to_owned()),
            namespace: is_namespaced.then(|| self.namespace.clone()),
            ..ResourceAttributes::default()
        });
        let spec = SelfSubjectAccessReviewSpec { resource_attributes, non_resource_attributes: None };
        let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
        let (api, params) = (kube::Api::all(self.client.clone()), PostParams::default());
        let answer = self.call("selfsubjectaccessreviews", "", api.create(&params, &review)).await?;
        Ok(answer.status.is_some_and(|status| status.allowed))
    }

    /// A PersistentVolume, if it exists.
    pub async fn volume(&self, name: &str) -> Result<Option<PersistentVolume>, Error> {
        self.call(VOLUMES, name, kube::Api::all(self.client.clone()).get_opt(name)).await
    }

    /// Applies a merge patch to a PersistentVolume, and returns what was stored.
    pub async fn patch_volume(&self, name: &str, patch: Value) -> Result<PersistentVolume, Error> {
        let params = PatchParams { field_manager: Some(self.manager.to_owned()), ..PatchParams::default() };
        self.call(
            VOLUMES,
            name,
            kube::Api::all(self.client.clone()).patch(name, &params, &Patch::Merge(patch)),
        )
        .await
    }

    /// The kept volumes of all sites.
    pub async fn kept_volumes(&self) -> Result<Vec<PersistentVolume>, Error> {
        let kept = ListParams::default().labels(label::KEPT_VOLUME);
        Ok(self.call(VOLUMES, "", kube::Api::all(self.client.clone()).list(&kept)).await?.items)
    }

    /// All PersistentVolumes.
    pub async fn volumes(&self) -> Result<Vec<PersistentVolume>, Error> {
        Ok(self
            .call(VOLUMES, "", kube::Api::all(self.client.clone()).list(&ListParams::default()))
            .await?
            .items)
    }

    /// All Pods of the namespace.
    pub(crate) async fn pods(&self) -> Result<Vec<Pod>, Error> {
        Ok(self.call("pods", "", self.api().list(&ListParams::default())).await?.items)
    }

    /// All storage classes.
    pub async fn storage_classes(&self) -> Result<Vec<StorageClass>, Error> {
        Ok(self
            .call("storageclasses", "", kube::Api::all(self.client.clone()).list(&ListParams::default()))
            .await?
            .items)
    }

    /// Returns false if the site changed since it was validated. On the `last` attempt, that is an error.
    pub async fn write(
        &self,
        site: &SiteView,
        plan: &Plan,
        dry_run: bool,
        last: bool,
    ) -> Result<bool, Error> {
        let name = site.cluster.metadata.name.as_deref().unwrap_or_default();
        let params =
            PatchParams { dry_run, field_manager: Some(self.manager.to_owned()), ..PatchParams::default() };
        let body = Patch::Merge(patch(site, plan));
        // The answer is not used, so it is not parsed as a GarageCluster.
        let resource = ApiResource::erase::<GarageCluster>(&());
        let api =
            kube::Api::<DynamicObject>::namespaced_with(self.client.clone(), &self.namespace, &resource);
        let written = async {
            match api.patch(name, &params, &body).await {
                Err(kube::Error::Api(status)) if status.code == 409 && !last => Ok(false),
                answer => answer.map(|_| true),
            }
        };
        self.call("garageclusters", name, written).await
    }

    /// A call with a deadline, and its error in one line.
    pub async fn call<T>(
        &self,
        resource: &str,
        name: &str,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, Error> {
        match tokio::time::timeout(DEADLINE, call).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => Err(explain(resource, name, &self.namespace, &error)),
            Err(_) => Err(Error::unavailable(format!(
                "the API server did not answer within {} s when asked for {resource}",
                DEADLINE.as_secs()
            ))),
        }
    }

    /// The API of a kind in the namespace.
    pub fn api<K: kube::Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>>(
        &self,
    ) -> kube::Api<K> {
        kube::Api::namespaced(self.client.clone(), &self.namespace)
    }
}

/// Several calls that must all be answered by `end`.
pub(crate) async fn until<T>(
    end: Option<Instant>,
    calls: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let Some(end) = end else { return calls.await };
    timeout_at(end, calls)
        .await
        .unwrap_or_else(|_| Err(Error::unavailable("the API server did not answer in time")))
}

fn explain(resource: &str, name: &str, namespace: &str, error: &kube::Error) -> Error {
    let kube::Error::Api(status) = error else {
        return Error::unavailable(format!(
            "the API server could not be queried for {resource}: {}",
            all(error)
        ));
    };
    let message = one_line(&status.message);
    match status.code {
        // The response for a missing object names it. The response for a missing CRD does not.
        404 if message.contains("could not find the requested resource")
            || name.is_empty()
            || !message.contains(name) =>
        {
            Error::failed(format!(
                "the API server does not know {resource} of garage.rajsingh.info: install the CRDs with the chart or with \
                 `garage-holdfast crds`"
            ))
        }
        404 => Error::failed(format!("{message} in namespace {namespace:?}; {ELSEWHERE}")),
        409 => Error::failed(format!("{name} was changed by another client at the same time; run it again")),
        403 if message.contains("admission webhook") => Error::refused(message),
        429 | 500.. => Error::unavailable(message),
        _ => Error::failed(message),
    }
}

/// An error with its causes, on one line.
pub fn all(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let more = error.to_string();
        if !text.contains(&more) {
            text = format!("{text}: {more}");
        }
        cause = error.source();
    }
    one_line(&text)
}

/// A text as one short line.
pub(crate) fn one_line(text: &str) -> String {
    let line: String = text.split_whitespace().collect::<Vec<_>>().join(" ");
    line.chars().take(600).collect()
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;
    use crate::site_requests::ErrorKind;

    fn failure_for(code: u16, message: &str, name: &str) -> Error {
        let status = Status { code, message: message.to_owned(), ..Status::default() };
        explain("garageclusters", name, "objects", &kube::Error::Api(Box::new(status)))
    }

    #[test]
    fn missing_definitions_are_told_from_a_missing_object() {
        let missing = failure_for(404, "the server could not find the requested resource", "site-a");
        assert!(missing.what.contains("install the CRDs"), "{}", missing.what);
        let absent = failure_for(404, "garageclusters \"site-a\" not found", "site-a");
        let expected =
            "garageclusters \"site-a\" not found in namespace \"objects\"; use -n NAMESPACE for another";
        assert!(absent.what.starts_with(expected), "{}", absent.what);
        // The path itself is unknown: the group was never installed.
        let bare = failure_for(404, "404 page not found", "site-a");
        assert!(bare.what.contains("install the CRDs"), "{}", bare.what);
    }

    #[test]
    fn an_api_server_outage_is_distinguished_from_a_rejection() {
        for code in [429, 500, 503, 504] {
            assert!(
                failure_for(code, "etcdserver: leader changed", "site-a").kind == ErrorKind::Unavailable,
                "{code}"
            );
        }
        for code in [400, 401, 403, 404, 409] {
            assert!(
                failure_for(code, "garageclusters \"site-a\"", "site-a").kind != ErrorKind::Unavailable,
                "{code}"
            );
        }
        assert_eq!(
            explain("garageclusters", "site-a", "objects", &kube::Error::LinesCodecMaxLineLengthExceeded)
                .kind,
            ErrorKind::Unavailable
        );
    }

    #[test]
    fn a_webhook_rejection_needs_an_administrator() {
        let refused = failure_for(
            403,
            "admission webhook \"x\" denied the request: V6 (one hold\n at a time)",
            "site-a",
        );
        assert_eq!(refused.kind, crate::site_requests::ErrorKind::Refused);
        assert!(!refused.what.contains('\n'));
        assert_eq!(
            failure_for(403, "garageclusters is forbidden", "site-a").kind,
            crate::site_requests::ErrorKind::Failed
        );
        assert!(failure_for(409, "conflict", "site-a").what.contains("run it again"));
    }
}
