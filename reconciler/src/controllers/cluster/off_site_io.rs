//! Reads the objects of a site's off-site copy. Few sites have one, so they are not cached.

use holdfast_crds::names::label;
use holdfast_crds::operations::off_site::name;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{Api, DynamicObject, ListParams};
use serde_json::json;

use super::Shared;
use crate::act::Kind;
use crate::controller_runtime::api_read;
use crate::operations::off_site::{self, Found};

/// `None` for a site without a copy, which causes no request. `refusal` is that of the last reconcile.
pub(super) async fn read(
    shared: &Shared,
    cluster: &GarageCluster,
    refusal: Option<String>,
) -> Option<Result<Found, String>> {
    if !off_site::is_concerned(cluster) {
        return None;
    }
    if !shared.settings.pools.manage {
        return Some(Ok(Found::default()));
    }
    let (client, namespace, site) =
        (&shared.context.client, cluster.namespace().unwrap_or_default(), cluster.name_any());
    let dynamic =
        |kind: Kind| Api::<DynamicObject>::namespaced_with(client.clone(), &namespace, &kind.api_resource());
    let own = ListParams::default().labels(&format!("{}={site}", label::OFF_SITE_COPY));
    let all = async {
        let cron_job = dynamic(Kind::CronJob).get_opt(&name(&site)).await?.map(|it| json!(it));
        let mut keys = dynamic(Kind::GarageKey).list(&own).await?.items;
        if keys.iter().all(|it| it.name_any() != name(&site)) {
            keys.extend(dynamic(Kind::GarageKey).get_opt(&name(&site)).await?);
        }
        // In this order, a Job that has ended comes with the result in its Pod.
        let jobs = Api::<Job>::namespaced(client.clone(), &namespace).list(&own).await?.items;
        let pods = Api::<Pod>::namespaced(client.clone(), &namespace).list(&own).await?.items;
        Ok(Found { cron_job, keys: keys.iter().map(|it| json!(it)).collect(), jobs, pods, refusal })
    };
    Some(
        api_read::within(Box::pin(all))
            .await
            .map_err(|cause| format!("the objects of the copy cannot be read: {cause}")),
    )
}
