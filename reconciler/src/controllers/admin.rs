//! Finds the Admin API of a cluster, for controllers that do not keep its Pods in a cache.

use std::collections::BTreeMap;

use holdfast_crds::names::label;
use holdfast_crds::resources::spec::ConnectTo;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{Api, ListParams};

use super::Context;
use crate::buckets::secret::entry;
use crate::controller_runtime::api_read;
use crate::garage;
use crate::observe::kubernetes::is_of_gateway;
use crate::observe::kubernetes::{has_ready_condition, started_at};
use crate::site_objects::load;

/// Why no Admin API client is available. No variant contains a token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AdminError {
    /// The Pods or a Secret could not be read.
    #[error("{0}")]
    Read(String),
    /// No Pod runs, or the token of none is known.
    #[error("the GarageCluster has no running Garage Pod with a known admin token")]
    NoMember,
}

/// Returns a client for every running member of the GarageCluster `namespace/name`, and never an empty list.
///
/// Ready Pods come first, and among them the one that has run longest. A running member may still be empty or stale:
/// the caller decides whose answers it trusts. This reads the API server (one list, and each token Secret once) and
/// does not call Garage.
pub(crate) async fn admin_clients(
    context: &Context,
    namespace: &str,
    name: &str,
) -> Result<Vec<garage::Client>, AdminError> {
    let api: Api<Pod> = Api::namespaced(context.client.clone(), namespace);
    let selector = ListParams::default().labels(&format!("{}={name}", label::CLUSTER));
    let unread =
        |cause| AdminError::Read(format!("the Pods of {namespace}/{name} could not be listed: {cause}"));
    let mut pods = api_read::within(api.list(&selector)).await.map_err(unread)?.items;
    // A gateway may lack keys and buckets, or have deleted ones.
    pods.retain(|pod| !is_of_gateway(&pod.metadata));
    pods.sort_by_key(|pod| (!has_ready_condition(pod), started_at(pod)));

    let api: Api<Secret> = Api::namespaced(context.client.clone(), namespace);
    let names = pods.iter().filter_map(load::admin_token_secret).collect();
    let secrets = load::read_by_name(&api, names).await.map_err(AdminError::Read)?;
    let secrets: BTreeMap<_, _> = secrets.into_iter().collect();
    let member = |pod: Pod| {
        let token = load::token(&secrets, &pod, load::ADMIN_TOKEN)?;
        Some(garage::Client::new(&context.http, load::admin_address(&pod)?, token))
    };
    let members: Vec<_> = pods.into_iter().filter_map(member).collect();
    if members.is_empty() { Err(AdminError::NoMember) } else { Ok(members) }
}

/// The client for `connectTo.adminApiEndpoint`, given the Secret that `connectTo.adminTokenSecretRef` names.
pub(super) fn endpoint_client(
    context: &Context,
    to: &ConnectTo,
    secret: Option<&Secret>,
) -> Result<garage::Client, String> {
    /// The entry with additional CA certificates.
    const CA_ENTRY: &str = "ca.crt";
    let (Some(url), Some(source)) =
        (to.admin_api_endpoint.as_ref().filter(|it| !it.is_empty()), &to.admin_token_secret_ref)
    else {
        return Err("set spec.connectTo.adminApiEndpoint and spec.connectTo.adminTokenSecretRef".to_owned());
    };
    let url = url
        .parse::<garage::AdminUrl>()
        .map_err(|error| format!("spec.connectTo.adminApiEndpoint is invalid: {error}"))?;
    let token = secret.and_then(|it| entry(it, &source.key));
    let token = token.ok_or_else(|| {
        format!(
            "Secret {} is missing or has no entry {} with the admin token; create it",
            source.name, source.key
        )
    })?;
    let http = match secret.and_then(|it| entry(it, CA_ENTRY)) {
        Some(pem) => (context.http.with_ca(pem.as_bytes()))
            .map_err(|error| format!("entry {CA_ENTRY} of Secret {} is invalid: {error}", source.name))?,
        None => context.http.clone(),
    };
    Ok(garage::Client::at(&http, url, garage::Secret::new(&token)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;
    use crate::controller_runtime::lease::Leadership;
    use crate::controllers::ActionCounter;

    fn pod(number: u8, ready: &str, started: Option<&str>, secret: &str) -> Value {
        let state = started.map_or(json!({}), |at| json!({"running": {"startedAt": at}}));
        let token = json!({"secretKeyRef": {"name": secret, "key": "token"}});
        json!({
            "metadata": {"name": format!("garage-{number}"), "uid": format!("{number}")},
            "spec": {"containers": [{"name": "garage", "env": [{"name": "GARAGE_ADMIN_TOKEN", "valueFrom": token}]}]},
            "status": {
                "podIP": format!("127.0.0.{number}"),
                "conditions": [{"type": "Ready", "status": ready}],
                "containerStatuses": [{"name": "garage", "state": state}],
            },
        })
    }

    /// Returns the members' addresses. The Secret `admin` exists, `denied` may not be read, and all others are missing.
    async fn addresses(pods: Vec<Value>) -> Result<Vec<String>, AdminError> {
        let server = tower::service_fn(move |request: Request<Body>| {
            let refusal = |code: u16, reason| {
                (
                    code,
                    json!({"kind": "Status", "status": "Failure", "reason": reason, "message": reason, "code": code}),
                )
            };
            let (code, body) = match request.uri().path().strip_prefix("/api/v1/namespaces/objects/").unwrap()
            {
                "pods" => {
                    assert!(request.uri().query().unwrap().ends_with("cluster%3Dsite-a"));
                    (200, json!({"metadata": {}, "items": pods}))
                }
                "secrets/admin" => (200, json!({"metadata": {}, "data": {"token": "dG9rZW4="}})),
                "secrets/denied" => refusal(403, "Forbidden"),
                _ => refusal(404, "NotFound"),
            };
            std::future::ready(
                Response::builder().status(code).body(Body::from(body.to_string().into_bytes())),
            )
        });
        let client = kube::Client::new(server, "default");
        let context = Context::new(client, Leadership::always(), ActionCounter::default()).unwrap();
        let members = admin_clients(&context, "objects", "site-a").await?;
        Ok(members.iter().map(|member| member.address().to_string()).collect())
    }

    const EARLY: Option<&str> = Some("2026-01-01T00:00:00Z");
    const LATE: Option<&str> = Some("2026-01-02T00:00:00Z");

    #[tokio::test]
    async fn ready_members_come_first_and_stopped_ones_are_left_out() {
        let pods = vec![
            pod(1, "False", EARLY, "admin"),
            pod(2, "True", LATE, "admin"),
            pod(3, "True", EARLY, "admin"),
            pod(4, "False", None, "admin"),
            pod(5, "True", EARLY, "missing"),
        ];
        assert_eq!(addresses(pods).await.unwrap(), ["127.0.0.3:3903", "127.0.0.2:3903", "127.0.0.1:3903"]);
    }

    #[tokio::test]
    async fn an_unreadable_secret_is_not_reported_as_a_missing_member() {
        assert_eq!(addresses(vec![pod(1, "True", EARLY, "missing")]).await, Err(AdminError::NoMember));
        let denied = addresses(vec![pod(1, "True", EARLY, "denied")]).await;
        assert_eq!(denied, Err(AdminError::Read("Secret denied could not be read: Forbidden".to_owned())));
    }
}
