//! Reads the GarageBuckets that `status` shows.

use std::collections::BTreeMap;

use holdfast_crds::buckets::{GarageBucket, Name, Usage, parse_stored};
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_terminal::buckets::{Bucket, Buckets};
use kube::Api;
use kube::api::{ApiResource, DynamicObject, ListParams};
use serde_json::json;

use super::inventory::PAGE;
use super::{Cluster, SiteView};
use crate::Failure;

/// How many buckets of a site `-o json` lists.
const LISTED: usize = 500;

/// The buckets of each GarageCluster.
type ByCluster = BTreeMap<Name, Vec<Bucket>>;

fn row(bucket: &GarageBucket) -> Bucket {
    let mut conditions = bucket.status.iter().flat_map(|status| &status.conditions);
    let is_ready = conditions.any(|one| one.type_ == ConditionType::Ready.as_str() && one.status == "True");
    let usage = Usage::of(bucket);
    let note = match usage {
        None => Some("not read yet"),
        Some(_) => (!is_ready).then_some("not ready, so the numbers may be outdated"),
    };
    Bucket::new(Name::of(bucket).to_string(), usage, note)
}

impl Cluster {
    /// The GarageBuckets of one namespace, or of all. There are none without their CRD.
    async fn buckets(&self, namespace: Option<&str>) -> Result<ByCluster, Failure> {
        let (client, resource) = (self.client.clone(), ApiResource::erase::<GarageBucket>(&()));
        let api: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(client, namespace, &resource),
            None => Api::all_with(client, &resource),
        };
        let (mut all, mut params) = (ByCluster::new(), ListParams::default().limit(PAGE));
        loop {
            let page = async {
                match api.list(&params).await {
                    Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
                    answer => answer.map(Some),
                }
            };
            let Some(page) = self.call(&resource.plural, "", page).await? else { return Ok(all) };
            for (bucket, _) in page.items.iter().filter_map(|item| parse_stored::<GarageBucket>(&json!(item)))
            {
                all.entry(bucket.cluster()).or_default().push(row(&bucket));
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(all);
            }
        }
    }

    /// Each site's buckets. If those of all namespaces cannot be listed, it tries the site's own, and says what is missing.
    pub(crate) async fn buckets_of(&self, sites: &[SiteView]) -> Vec<Buckets> {
        let mut each = Vec::new();
        let mut everywhere = self.buckets(None).await;
        for site in sites {
            let name = Name::of(&site.cluster);
            let (items, error) = match &mut everywhere {
                Ok(all) => (all.remove(&name), None),
                Err(wide) if wide.unavailable => {
                    (None, Some(format!("buckets cannot be listed: {}", wide.what)))
                }
                Err(wide) => match self.buckets(Some(&name.namespace)).await {
                    Ok(mut own) => (
                        own.remove(&name),
                        Some(format!("buckets in other namespaces cannot be listed: {}", wide.what)),
                    ),
                    Err(failure) => (None, Some(format!("buckets cannot be listed: {}", failure.what))),
                },
            };
            each.push(Buckets::new(items.unwrap_or_default(), LISTED, error));
        }
        each
    }
}
