//! Answers the needs of a change of the RPC secret.

use holdfast_crds::buckets::{GarageKey, Name};

use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, ListParams, PostParams};

use super::Shared;
use crate::act::{FIELD_MANAGER, Kind, Object};
use crate::controller_runtime::admission::{self, Freed};
use crate::controller_runtime::api_read;

use crate::operations::rpc_secret::Keys;

pub(super) async fn read_keys(shared: &Shared, cluster: &GarageCluster) -> kube::Result<Keys> {
    let (client, site) = (&shared.context.client, Name::of(cluster));
    let list = async |namespace: Option<&str>, resource: ApiResource| {
        let api: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
            None => Api::all_with(client.clone(), &resource),
        };
        match api.list(&ListParams::default()).await {
            // Without the CRD there is no such object.
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(Vec::new()),
            result => result.map(|list| list.items),
        }
    };
    let mut keys = Vec::new();
    for namespace in shared.context.namespaces() {
        keys.extend(list(namespace, ApiResource::erase::<GarageKey>(&())).await?);
    }
    let clusters = list(Some(&site.namespace), ApiResource::erase::<GarageCluster>(&())).await?;
    Ok(Keys::at_risk(&site, &clusters, keys))
}

/// Creates the Secrets as dry runs. The old one frees nothing, because a quota notices its deletion only minutes later.
pub(super) async fn try_secrets(shared: &Shared, secrets: &[Object]) -> Result<(), String> {
    let dry_run = PostParams { dry_run: true, field_manager: Some(FIELD_MANAGER.to_owned()) };
    for secret in secrets {
        let (client, namespace) =
            (shared.context.client.clone(), secret.target().namespace.unwrap_or_default());
        let api: Api<DynamicObject> = Api::namespaced_with(client, &namespace, &Kind::Secret.api_resource());
        let body = serde_json::from_value(secret.value.clone()).map_err(|_| "it cannot be built")?;
        let answer = api_read::within(async { Ok(api.create(&dry_run, &body).await) }).await;
        match answer.map_err(|cause| cause.to_string())? {
            Ok(_) => {}
            // The API server compares the names only after admission.
            Err(kube::Error::Api(status)) if status.is_already_exists() => {}
            Err(error) => {
                return Err(admission::of_secret(
                    &admission::refusal(&error, Freed::Nothing).unwrap_or_default(),
                )
                .to_owned());
            }
        }
    }
    Ok(())
}
