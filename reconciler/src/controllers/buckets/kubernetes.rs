//! Reads and writes of the API server, each with a deadline. Writes also need the leader lease.

use holdfast_crds::buckets::Name;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::ObjectMeta;
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde_json::{Value, json};

use super::{Kind, Shared};
use crate::act::{DEADLINE, FIELD_MANAGER, NewEvent};
use crate::buckets::Failure;
use crate::controller_runtime::api_read::Cause;
use crate::controller_runtime::status_merge::replacing;

pub(super) fn api(client: &Client, kind: Kind, namespace: Option<&str>) -> Api<DynamicObject> {
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &kind.resource()),
        None => Api::all_with(client.clone(), &kind.resource()),
    }
}

pub(super) fn post() -> PostParams {
    PostParams { dry_run: false, field_manager: Some(FIELD_MANAGER.to_owned()) }
}

/// `what` completes "could not".
pub(super) async fn read<T>(
    what: &str,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Failure> {
    let failed = |why: &str| format!("could not {what}: {why}");
    let result = match tokio::time::timeout(DEADLINE, Box::pin(request)).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(kube::Error::Api(status))) if status.code == 409 => {
            Err(Failure::waiting(failed("it has just changed")))
        }
        Ok(Err(kube::Error::Api(status))) if is_namespace_gone(&status) => Err(Failure {
            is_namespace_gone: true,
            ..Failure::waiting(failed("its namespace is being deleted"))
        }),
        Ok(Err(kube::Error::Api(status))) => {
            // The message may quote the values that were sent, so only the names of fields are kept.
            let fields = status
                .details
                .iter()
                .flat_map(|details| &details.causes)
                .map(|cause| format!(" {}", cause.field));
            Err(Failure::new(failed(&format!(
                "the API server answered {} {}{}",
                status.code,
                status.reason,
                fields.collect::<String>()
            ))))
        }
        Ok(Err(error)) => Err(Failure::waiting(failed(&Cause::from(error).to_string()))),
        Err(_) => Err(Failure::waiting(failed(&Cause::Timeout.to_string()))),
    };
    result.map_err(|failure| Failure { is_api_error: true, ..failure })
}

fn is_namespace_gone(status: &kube::core::Status) -> bool {
    status.details.as_ref().is_some_and(|details| {
        (status.code == 404 && details.kind == "namespaces")
            || details.causes.iter().any(|cause| cause.reason == "NamespaceTerminating")
    })
}

impl Shared {
    pub(super) async fn namespace(&self, name: &str) -> Result<Option<ObjectMeta>, Failure> {
        let api = Api::<Namespace>::all(self.context.client.clone());
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        let found = read(&format!("read namespace {name}"), api.list_metadata(&named)).await?;
        Ok(found.into_iter().next().map(|namespace| namespace.metadata))
    }

    /// Whether a namespace is being deleted, or is gone.
    pub(super) async fn is_terminating(&self, namespace: &str) -> Result<bool, Failure> {
        Ok(self.namespace(namespace).await?.is_none_or(|namespace| namespace.deletion_timestamp.is_some()))
    }

    pub(super) fn may_write(&self) -> Result<(), Failure> {
        self.context.may_write().map_err(|error| Failure::waiting(error.to_string()))
    }

    pub(super) async fn write<T>(
        &self,
        what: &str,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, Failure> {
        self.may_write()?;
        read(what, request).await
    }

    pub(super) async fn get(&self, kind: Kind, name: &Name) -> Result<Option<DynamicObject>, Failure> {
        let api = api(&self.context.client, kind, Some(&name.namespace));
        read(&format!("read {} {name}", kind.name()), api.get_opt(&name.name)).await
    }

    pub(super) fn secrets(&self, namespace: &str) -> Api<Secret> {
        Api::namespaced(self.context.client.clone(), namespace)
    }

    pub(super) async fn secret(&self, name: &Name) -> Result<Option<Secret>, Failure> {
        if !holdfast_crds::ids::is_dns_subdomain(&name.name) {
            return Ok(None);
        }
        read(&format!("read Secret {name}"), self.secrets(&name.namespace).get_opt(&name.name)).await
    }

    /// Replaces a Secret that cannot be updated. The old one stays if the API server would refuse the new one (B26).
    pub(super) async fn recreate_secret(&self, old: &ObjectMeta, mut new: Secret) -> Result<(), Failure> {
        (new.metadata.uid, new.metadata.resource_version, new.metadata.managed_fields) = (None, None, None);
        let name = Name::of(&new);
        let api = self.secrets(&name.namespace);
        let trial = async {
            match api.create(&PostParams { dry_run: true, ..post() }, &new).await {
                // The name is checked last, after validation and admission.
                Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => Ok(()),
                result => result.map(drop),
            }
        };
        self.write(&format!("replace Secret {name}, which stays as it is"), trial).await?;
        self.delete_secret(old).await?;
        self.write(&format!("write Secret {name}"), api.create(&post(), &new)).await.map(drop)
    }

    /// Deletes this version of a Secret, and not a later one of the same name.
    pub(super) async fn delete_secret(&self, secret: &ObjectMeta) -> Result<(), Failure> {
        let (namespace, name) =
            (secret.namespace.as_deref().unwrap_or_default(), secret.name.as_deref().unwrap_or_default());
        let params = DeleteParams::default()
            .preconditions(Preconditions { uid: secret.uid.clone(), resource_version: None });
        self.write(&format!("delete Secret {name}"), self.secrets(namespace).delete(name, &params))
            .await
            .map(drop)
    }

    pub(super) async fn patch(
        &self,
        kind: Kind,
        name: &Name,
        patch: Value,
    ) -> Result<DynamicObject, Failure> {
        let api = api(&self.context.client, kind, Some(&name.namespace));
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let (is_status, patch) = (patch.get("status").is_some(), Patch::Merge(patch));
        let what = format!("update {} {name}", kind.name());
        if is_status {
            self.write(&what, api.patch_status(&name.name, &params, &patch)).await
        } else {
            self.write(&what, api.patch(&name.name, &params, &patch)).await
        }
    }

    /// Writes what differs between two statuses, if anything. Fields that neither has are kept.
    pub(super) async fn patch_status<S: Serialize>(
        &self,
        kind: Kind,
        object: &impl Resource,
        (old, new): (Option<&S>, &S),
    ) -> Result<Option<DynamicObject>, Failure> {
        let (old, new) = (without_empty(json!(old)), without_empty(json!(new)));
        if old == new {
            return Ok(None);
        }
        // The UID keeps the status from landing on a new object of the same name.
        let patch = json!({"metadata": {"uid": object.meta().uid}, "status": replacing(&old, &new)});
        self.patch(kind, &Name::of(object), patch).await.map(Some)
    }

    /// Publishes an Event. A failure is only logged.
    pub(super) async fn event(
        &self,
        object: &impl Resource<DynamicType = ()>,
        is_warning: bool,
        reason: &str,
        note: &str,
    ) {
        let name = Name::of(object);
        tracing::info!(object = %name, reason, note, "event");
        let event = NewEvent {
            namespace: &name.namespace,
            name: None,
            regarding: object.object_ref(&()),
            is_warning,
            reason,
            note,
        };
        if let Err(failure) = self.write("publish an Event", event.create(&self.context.client)).await {
            tracing::debug!(object = %name, failure.message);
        }
    }
}

/// Removes null members and empty lists.
fn without_empty(mut value: Value) -> Value {
    match &mut value {
        Value::Object(members) => {
            members.retain(|_, member| {
                !member.is_null() && member.as_array().is_none_or(|list| !list.is_empty())
            });
            members.values_mut().for_each(|member| *member = without_empty(member.take()));
        }
        Value::Array(elements) => {
            for element in elements {
                *element = without_empty(element.take());
            }
        }
        _ => {}
    }
    value
}
