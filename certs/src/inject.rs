//! Writes the CA bundle to the two places where the API server reads it: the ValidatingWebhookConfiguration and the
//! conversion stanza of the CRD.
//!
//! Both objects are read by name. Only `caBundle` is written, so the owner of the other fields (Helm) never gets a
//! conflict.
//!
//! There are two writers. The leader keeps the bundles exact ([`Wanted::Exactly`]), which drives a rotation. Each
//! replica, once at startup, adds the bundle wherever the CA of its own certificate is missing ([`Wanted::Trusting`]),
//! and is not ready until it has read the bundle back. The API server therefore trusts the webhooks when `helm install
//! --wait` returns. A replica that read the Secret just before the leader changed it may write a bundle that is one
//! step old. The leader notices and fixes that, and certificates are switched only after the newer bundle has been read
//! back and has had time to propagate.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::ByteString;
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceConversion, CustomResourceDefinition, CustomResourceDefinitionSpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{GetParams, Patch, PatchParams};
use kube::core::Request;
use kube::{Api, Client, Resource as _};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Error;
use crate::deadline::{CALL_DEADLINE, deadline};

/// The CRD is half a megabyte, which takes a busy API server longer. A call that always timed out would block rotations and the
/// readiness of new replicas.
const CRD_DEADLINE: Duration = Duration::from_secs(15);

/// Field manager of these two fields.
pub(crate) const FIELD_MANAGER: &str = "garage-holdfast-certs";

/// The objects that receive the bundle. One that this installation does not manage is `None`.
#[derive(Debug, Clone, Default)]
pub struct Places {
    /// Name of the ValidatingWebhookConfiguration.
    pub webhook_configuration: Option<String>,
    /// Name of the CRD.
    pub crd: Option<String>,
    /// Namespace and name of the webhook's Service. A CRD that converts through another Service is not changed.
    pub service: (String, String),
}

/// The bundle that an object must have.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Wanted<'a> {
    /// This bundle and no other.
    Exactly(&'a str),
    /// Any bundle that contains this certificate (PEM). Otherwise `bundle` is written.
    Trusting {
        /// The CA that issued this replica's serving certificate.
        certificate: &'a str,
        /// The whole bundle.
        bundle: &'a str,
    },
}

impl Wanted<'_> {
    pub(crate) fn is_in(&self, carried: Option<&ByteString>) -> bool {
        let Some(ByteString(carried)) = carried else { return false };
        match self {
            Self::Exactly(bundle) => carried == bundle.as_bytes(),
            Self::Trusting { certificate, .. } => {
                std::str::from_utf8(carried).is_ok_and(|bundle| bundle.contains(certificate.trim()))
            }
        }
    }

    pub(crate) const fn bundle(&self) -> &str {
        match self {
            Self::Exactly(bundle) | Self::Trusting { bundle, .. } => bundle,
        }
    }
}

/// The state of the objects before any write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// An object had a different bundle, and was patched.
    pub differed: bool,
    /// An object does not exist.
    pub absent: bool,
}

/// The patch for a webhook configuration whose bundles are not all as wanted; `None` when they are.
pub(crate) fn webhook_patch(current: &ValidatingWebhookConfiguration, wanted: Wanted<'_>) -> Option<Value> {
    let webhooks = current.webhooks.as_deref().unwrap_or_default();
    if webhooks.iter().all(|w| wanted.is_in(w.client_config.ca_bundle.as_ref())) {
        return None;
    }
    let encoded = STANDARD.encode(wanted.bundle());
    let list: Vec<_> =
        webhooks.iter().map(|w| json!({ "name": w.name, "clientConfig": { "caBundle": encoded } })).collect();
    Some(json!({
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": { "name": current.metadata.name },
        "webhooks": list,
    }))
}

/// The patch for a CRD whose conversion bundle is not as wanted; `None` when it is, or when the CRD does not convert by
/// this Service.
pub(crate) fn crd_patch(
    current: &CustomResourceDefinition,
    (namespace, name): (&str, &str),
    wanted: Wanted<'_>,
) -> Option<Value> {
    let config = current.spec.conversion.as_ref()?.webhook.as_ref()?.client_config.as_ref()?;
    config.service.as_ref().filter(|service| service.namespace == namespace && service.name == name)?;
    if wanted.is_in(config.ca_bundle.as_ref()) {
        return None;
    }
    Some(json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": current.metadata.name },
        "spec": { "conversion": { "webhook": { "clientConfig": { "caBundle": STANDARD.encode(wanted.bundle()) } } } },
    }))
}

/// Whether a CA bundle is configured for this webhook.
pub(crate) async fn has_bundle(client: &Client, places: &Places) -> Result<bool, Error> {
    let Some(name) = &places.webhook_configuration else { return Ok(false) };
    let api: Api<ValidatingWebhookConfiguration> = Api::all(client.clone());
    let what = "reading the ValidatingWebhookConfiguration";
    let found = deadline(what, CALL_DEADLINE, api.get_opt(name)).await?;
    let mut webhooks = found.and_then(|found| found.webhooks).into_iter().flatten();
    Ok(webhooks.any(|webhook| webhook.client_config.ca_bundle.is_some_and(|bundle| !bundle.0.is_empty())))
}

/// Parses only the name and conversion of a CRD, and skips the schemas that make up most of it.
async fn conversion_of(client: &Client, name: &str) -> kube::Result<Option<CustomResourceDefinition>> {
    #[derive(Deserialize)]
    struct Definition {
        spec: Spec,
    }
    #[derive(Deserialize)]
    struct Spec {
        conversion: Option<CustomResourceConversion>,
    }
    let path = CustomResourceDefinition::url_path(&(), None);
    let request = Request::new(path).get(name, &GetParams::default()).map_err(kube::Error::BuildRequest)?;
    match client.request::<Definition>(request).await {
        Ok(Definition { spec: Spec { conversion } }) => Ok(Some(CustomResourceDefinition {
            metadata: ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() },
            spec: CustomResourceDefinitionSpec { conversion, ..CustomResourceDefinitionSpec::default() },
            status: None,
        })),
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Injects the wanted bundle into both objects, and returns their previous state.
pub(crate) async fn ensure(client: &Client, places: &Places, wanted: Wanted<'_>) -> Result<Found, Error> {
    let mut found = Found::default();
    if let Some(name) = &places.webhook_configuration {
        let api: Api<ValidatingWebhookConfiguration> = Api::all(client.clone());
        let what = "reading the ValidatingWebhookConfiguration";
        match deadline(what, CALL_DEADLINE, api.get_opt(name)).await? {
            // The object does not exist yet or was deleted, so there is nothing to inject.
            None => found.absent = true,
            Some(current) => {
                if let Some(patch) = webhook_patch(&current, wanted) {
                    found.differed = true;
                    let what = "injecting the bundle into the ValidatingWebhookConfiguration";
                    // A server-side apply would own each webhook's entry, and Helm could no longer remove one.
                    let params = PatchParams {
                        field_manager: Some(FIELD_MANAGER.to_owned()),
                        ..PatchParams::default()
                    };
                    deadline(what, CALL_DEADLINE, api.patch(name, &params, &Patch::Strategic(&patch)))
                        .await?;
                    tracing::info!(name, "CA bundle injected into the ValidatingWebhookConfiguration");
                }
            }
        }
    }
    if let Some(name) = &places.crd {
        let api: Api<CustomResourceDefinition> = Api::all(client.clone());
        match deadline("reading the CRD", CRD_DEADLINE, conversion_of(client, name)).await? {
            None => found.absent = true,
            Some(current) => {
                if let Some(patch) = crd_patch(&current, (&places.service.0, &places.service.1), wanted) {
                    found.differed = true;
                    let what = "injecting the bundle into the CRD";
                    let params = PatchParams::apply(FIELD_MANAGER).force();
                    deadline(what, CRD_DEADLINE, api.patch_metadata(name, &params, &Patch::Apply(&patch)))
                        .await?;
                    tracing::info!(name, "CA bundle injected into the CRD");
                }
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use std::convert::Infallible;
    use std::sync::{Arc, Mutex};

    use kube::client::Body;

    use super::*;

    fn configuration(bundles: &[Option<&str>]) -> ValidatingWebhookConfiguration {
        let webhooks: Vec<_> = bundles
            .iter()
            .enumerate()
            .map(|(i, b)| {
                json!({ "name": format!("w{i}.example.com"), "admissionReviewVersions": ["v1"], "sideEffects": "None",
                        "clientConfig": { "caBundle": b.map(|b| STANDARD.encode(b)) } })
            })
            .collect();
        serde_json::from_value(json!({ "metadata": { "name": "c" }, "webhooks": webhooks })).unwrap()
    }

    #[test]
    fn one_stale_bundle_among_right_ones_is_seen_and_every_webhook_is_patched_by_name() {
        assert!(webhook_patch(&configuration(&[Some("new"), Some("new")]), Wanted::Exactly("new")).is_none());
        let patch =
            webhook_patch(&configuration(&[Some("new"), Some("stale")]), Wanted::Exactly("new")).unwrap();
        assert_eq!(
            patch["webhooks"][1],
            json!({ "name": "w1.example.com", "clientConfig": { "caBundle": STANDARD.encode("new") } })
        );
        assert!(webhook_patch(&configuration(&[None]), Wanted::Exactly("new")).is_some());
    }

    #[test]
    fn a_starting_replica_keeps_a_bundle_that_contains_its_ca() {
        let mine = Wanted::Trusting { certificate: "mine\n", bundle: "mine\nnext\n" };
        assert!(webhook_patch(&configuration(&[Some("old\nmine\n"), Some("mine")]), mine).is_none());
        let patch = webhook_patch(&configuration(&[Some("old\nmine\n"), Some("old\n")]), mine).unwrap();
        assert_eq!(patch["webhooks"][1]["clientConfig"]["caBundle"], STANDARD.encode("mine\nnext\n"));
        assert!(webhook_patch(&configuration(&[None]), mine).is_some());
    }

    #[tokio::test]
    async fn a_bundle_is_injected_into_a_crd_without_parsing_its_schemas() {
        let patched = Arc::new(Mutex::new(Vec::new()));
        let seen = patched.clone();
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let seen = seen.clone();
            async move {
                let name = json!({ "name": "x" });
                let conversion = json!({ "strategy": "Webhook", "webhook": { "conversionReviewVersions": ["v1"],
                    "clientConfig": { "service": { "namespace": "garage-holdfast", "name": "webhooks" } } } });
                let body = if request.method() == http::Method::GET {
                    json!({ "metadata": name, "spec": { "versions": "of a kind that cannot be read", "conversion": conversion } })
                } else {
                    let patch = request.into_body().collect_bytes().await.unwrap();
                    seen.lock().unwrap().push(patch);
                    json!({ "metadata": name })
                };
                Ok::<_, Infallible>(http::Response::new(Body::from(body.to_string().into_bytes())))
            }
        });
        let places = Places {
            webhook_configuration: None,
            crd: Some("x".to_owned()),
            service: ("garage-holdfast".to_owned(), "webhooks".to_owned()),
        };
        let found = ensure(&Client::new(server, "default"), &places, Wanted::Exactly("new")).await.unwrap();
        assert_eq!(found, Found { differed: true, absent: false });
        let patched = patched.lock().unwrap();
        let [patch] = patched.as_slice() else { panic!("{patched:?}") };
        let patch: Value = serde_json::from_slice(patch).unwrap();
        let written = &patch["spec"]["conversion"]["webhook"]["clientConfig"]["caBundle"];
        assert_eq!(written, &json!(STANDARD.encode("new")));
    }

    #[test]
    fn a_crd_that_does_not_convert_here_is_left_alone() {
        let crd = |conversion: Value| -> CustomResourceDefinition {
            serde_json::from_value(
                json!({ "metadata": { "name": "x" }, "spec": { "group": "g", "scope": "Namespaced",
                "names": { "kind": "K", "plural": "ks" }, "versions": [], "conversion": conversion } }),
            )
            .unwrap()
        };
        let ours = ("garage-holdfast", "webhooks");
        assert!(crd_patch(&crd(json!({ "strategy": "None" })), ours, Wanted::Exactly("b")).is_none());
        let hook = |name: &str, b: &str| {
            json!({ "strategy": "Webhook", "webhook": { "conversionReviewVersions": ["v1"],
            "clientConfig": { "service": { "namespace": "garage-holdfast", "name": name }, "caBundle": STANDARD.encode(b) } } })
        };
        assert!(crd_patch(&crd(hook("webhooks", "b")), ours, Wanted::Exactly("b")).is_none());
        assert!(crd_patch(&crd(hook("webhooks", "stale")), ours, Wanted::Exactly("b")).is_some());
        // It belongs to another operator.
        assert!(crd_patch(&crd(hook("garage-operator", "stale")), ours, Wanted::Exactly("b")).is_none());
    }
}
