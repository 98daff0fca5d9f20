//! Reads the configurations that the Pods behind a cluster's Service run with (B30).

use std::collections::BTreeMap;

use holdfast_crds::buckets::Name;
use holdfast_crds::names::label;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::Api;
use kube::api::ListParams;

use super::Shared;
use crate::buckets::Failure;
use crate::buckets::secret::entry;
use crate::controller_runtime::api_read;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::pods;
use crate::site::render::config::KEY;
use crate::site::updates::running_config::Source;

/// The `garage.toml` of each Pod that has started, the oldest first.
pub(super) async fn configurations(shared: &Shared, cluster: &GarageCluster) -> Result<Vec<String>, Failure> {
    let (name, client) = (Name::of(cluster), &shared.context.client);
    let unread = |cause| {
        Failure::cluster(format!(
            "the running configuration of GarageCluster {name} could not be read: {cause}"
        ))
    };
    let api: Api<Pod> = Api::namespaced(client.clone(), &name.namespace);
    let own = ListParams::default().labels(&format!("{}={}", label::CLUSTER, name.name));
    let mut pods = api_read::within(api.list(&own)).await.map_err(unread)?.items;
    pods.retain(|pod| {
        pods::ran_on(pod).is_some() && is_of_gateway(&pod.metadata) == cluster.runs_edge_gateways()
    });
    pods.sort_by_key(|pod| pod.metadata.creation_timestamp.clone());
    let sources: Vec<Source<'_>> = pods.iter().filter_map(|pod| Source::of(pod.spec.as_ref()?)).collect();
    let mut texts: BTreeMap<_, Option<String>> = sources.iter().map(|it| (*it, None)).collect();
    for (source, text) in &mut texts {
        *text = match *source {
            Source::ConfigMap(map) => {
                let api: Api<ConfigMap> = Api::namespaced(client.clone(), &name.namespace);
                api_read::within(api.get_opt(map)).await.map_err(unread)?.and_then(|it| it.data?.remove(KEY))
            }
            Source::Secret(secret) => {
                let secret = shared.secret(&Name::new(&name.namespace, secret)).await?;
                secret.as_ref().and_then(|it| entry(it, KEY))
            }
        };
    }
    Ok(sources.iter().filter_map(|it| texts.get(it)?.clone()).collect())
}
