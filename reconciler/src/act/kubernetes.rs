//! Writes to the Kubernetes API.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::{Api, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions};
use kube::{Client, Error};
use serde_json::{Value, json};

use super::{Answer, Event, FIELD_MANAGER, Kind, NewEvent, Object, Outcome, Refusal, Target};

pub(super) fn api(client: &Client, target: &Target) -> Api<DynamicObject> {
    let resource = target.kind.api_resource();
    match &target.namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    }
}

fn post() -> PostParams {
    PostParams { dry_run: false, field_manager: Some(FIELD_MANAGER.to_owned()) }
}

/// An object's JSON as the client wants it.
pub(super) fn dynamic(object: &Object) -> Result<DynamicObject, Outcome> {
    serde_json::from_value(object.value.clone()).map_err(|error| {
        Outcome::NotExecuted(Refusal::Denied {
            target: object.target().to_string(),
            message: error.to_string(),
        })
    })
}

/// Returns the stored object, unless it is a Secret.
fn stored(kind: Kind, object: DynamicObject) -> Outcome {
    if kind == Kind::Secret {
        return Outcome::Executed(Answer::Done);
    }
    match serde_json::to_value(object) {
        Ok(value) => Outcome::Executed(Answer::Stored(value)),
        Err(_) => Outcome::Executed(Answer::Done),
    }
}

pub(super) fn denied(target: &Target, why: &str) -> Outcome {
    Outcome::NotExecuted(Refusal::Denied {
        target: target.to_string(),
        message: why.chars().take(512).collect(),
    })
}

/// Classifies an error by whether the write happened. The API server returns 4xx before it writes. After a 5xx or a broken
/// connection, the outcome is unknown.
pub(super) fn failure(target: &Target, error: &Error) -> Outcome {
    match error {
        Error::Api(status) => match status.code {
            // A webhook may deny with any code, including those that mean a conflict.
            400..=499 if status.message.starts_with("admission webhook") => denied(target, &status.message),
            409 => Outcome::NotExecuted(Refusal::Conflict(target.to_string())),
            404 => Outcome::NotExecuted(Refusal::NotFound(target.to_string())),
            // After load shedding or a renewal of credentials, the same request succeeds.
            401 | 408 | 429 => Outcome::NotExecuted(Refusal::Later(target.to_string())),
            // A failed `test` of a JSON patch is answered with 422 and no causes.
            422 if status.details.as_ref().is_none_or(|details| details.causes.is_empty()) => {
                Outcome::NotExecuted(Refusal::Conflict(target.to_string()))
            }
            400..=499 => denied(target, &status.message),
            code => Outcome::Unknown(format!("the API server answered {code}")),
        },
        Error::BuildRequest(_) | Error::HttpError(_) => Outcome::NotExecuted(Refusal::Denied {
            target: target.to_string(),
            message: "the request could not be built".to_owned(),
        }),
        _ => Outcome::Unknown("the connection to the API server failed".to_owned()),
    }
}

pub(super) async fn create(client: &Client, object: &Object) -> Outcome {
    let target = object.target();
    let body = match dynamic(object) {
        Ok(body) => body,
        Err(outcome) => return outcome,
    };
    match api(client, &target).create(&post(), &body).await {
        Ok(made) => stored(target.kind, made),
        // Another writer created it, or the operator did before a restart. The next reconciliation compares it.
        Err(Error::Api(status)) if status.is_already_exists() => {
            Outcome::NotExecuted(Refusal::Conflict(target.to_string()))
        }
        Err(error) => failure(&target, &error),
    }
}

/// If none is admitted, the outcome is the first refusal.
pub(super) async fn create_any(client: &Client, objects: &[Object]) -> Outcome {
    let mut first = None;
    for object in objects {
        match create(client, object).await {
            denied @ Outcome::NotExecuted(Refusal::Denied { .. }) => first = first.or(Some(denied)),
            other => return other,
        }
    }
    first.unwrap_or(Outcome::Executed(Answer::Done))
}

pub(super) async fn update(client: &Client, object: &Object) -> Outcome {
    let target = object.target();
    let body = match dynamic(object) {
        Ok(body) => body,
        Err(outcome) => return outcome,
    };
    match api(client, &target).replace(&target.name, &post(), &body).await {
        Ok(made) => stored(target.kind, made),
        Err(error) => failure(&target, &error),
    }
}

pub(super) async fn patch(
    client: &Client,
    target: &Target,
    status: bool,
    patch: &json_patch::Patch,
    dry_run: bool,
) -> Outcome {
    let params =
        PatchParams { dry_run, field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let body = Patch::<()>::Json(patch.clone());
    let api = api(client, target);
    let answer = if status {
        api.patch_status(&target.name, &params, &body).await
    } else {
        api.patch(&target.name, &params, &body).await
    };
    match answer {
        Ok(made) => stored(target.kind, made),
        Err(error) => failure(target, &error),
    }
}

pub(super) async fn merge_status(
    client: &Client,
    target: &Target,
    resource_version: &str,
    status: &Value,
) -> Outcome {
    let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let body = json!({
        "apiVersion": target.kind.api_version(),
        "kind": target.kind.as_str(),
        "metadata": { "resourceVersion": resource_version },
        "status": status,
    });
    match api(client, target).patch_status(&target.name, &params, &Patch::Merge(&body)).await {
        Ok(made) => stored(target.kind, made),
        Err(error) => failure(target, &error),
    }
}

pub(super) async fn keep_annotations(
    client: &Client,
    target: &Target,
    uid: &str,
    resource_version: &str,
    annotations: &BTreeMap<String, String>,
) -> Outcome {
    let body = json!({
        "apiVersion": target.kind.api_version(),
        "kind": target.kind.as_str(),
        "metadata": {
            "name": target.name,
            "uid": uid,
            "resourceVersion": resource_version,
            "annotations": annotations,
        },
    });
    match api(client, target)
        .patch(&target.name, &PatchParams::apply(FIELD_MANAGER), &Patch::Apply(&body))
        .await
    {
        Ok(made) => stored(target.kind, made),
        Err(error) => failure(target, &error),
    }
}

pub(super) async fn delete(client: &Client, target: &Target, uid: &str, dry_run: bool) -> Outcome {
    let exactly = Preconditions { uid: Some(uid.to_owned()), resource_version: None };
    let params = DeleteParams { dry_run, ..DeleteParams::background().preconditions(exactly) };
    match api(client, target).delete(&target.name, &params).await {
        Ok(_) => Outcome::Executed(Answer::Done),
        Err(Error::Api(status)) if status.is_not_found() => Outcome::Executed(Answer::Done),
        Err(error) => failure(target, &error),
    }
}

/// The name derives from the object, the reason and the note, so a repetition creates no second Event.
pub(super) async fn publish(client: &Client, event: &Event) -> Outcome {
    let regarding = &event.regarding;
    let namespace = regarding.namespace.as_deref().unwrap_or("default");
    let digest = {
        use sha2::{Digest, Sha256};
        hex::encode(&Sha256::digest(format!("{}\0{}\0{}", event.uid, event.reason, event.note))[..8])
    };
    let name = format!("{}.{digest}", regarding.name);
    let target = Target::namespaced(regarding.kind, namespace, &name);
    let new = NewEvent {
        namespace,
        name: Some(name),
        regarding: ObjectReference {
            api_version: Some(regarding.kind.api_version().to_owned()),
            kind: Some(regarding.kind.as_str().to_owned()),
            namespace: regarding.namespace.clone(),
            name: Some(regarding.name.clone()),
            uid: Some(event.uid.clone()),
            ..ObjectReference::default()
        },
        is_warning: event.warning,
        reason: &event.reason,
        note: &event.note,
    };
    match Box::pin(new.create(client)).await {
        Ok(()) => Outcome::Executed(Answer::Done),
        Err(Error::Api(status)) if status.is_already_exists() => Outcome::Executed(Answer::Done),
        Err(error) => failure(&target, &error),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::panic)]
    use kube::core::Status;

    use super::*;

    /// A busy API server must not be reported as rejecting the configuration.
    #[test]
    fn a_transient_error_is_not_reported_as_a_rejection() {
        let target = Target::namespaced(Kind::ConfigMap, "objects", "site-a");
        let answer = |code: u16, message: &str| {
            failure(&target, &Error::Api(Box::new(Status::failure(message, "any").with_code(code))))
        };
        for code in [401, 408, 429] {
            assert_eq!(
                answer(code, "later"),
                Outcome::NotExecuted(Refusal::Later(target.to_string())),
                "{code}"
            );
        }
        for (code, message) in [(403, "no"), (422, "no"), (429, "admission webhook \"x\" denied the request")]
        {
            let actual = answer(code, message);
            let refused =
                matches!(&actual, Outcome::NotExecuted(Refusal::Denied { .. } | Refusal::Conflict(_)));
            assert!(refused, "{code}: {actual:?}");
        }
        assert!(matches!(answer(503, "away"), Outcome::Unknown(_)));
    }
}
