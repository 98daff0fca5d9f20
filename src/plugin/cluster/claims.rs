//! Reads the volumes that replacements have kept.

use holdfast_reconciler::site_requests::Inventory;
use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::api::ListParams;

use super::{Cluster, SiteView};
use crate::backend::claims::kept;
use crate::{Failure, backend};

impl Cluster {
    /// The long lists are read only if one of these sites has a kept volume.
    async fn volume_inventory(&self, sites: &[&mut SiteView]) -> Result<Inventory, Failure> {
        let is_kept = |volume: &&_| sites.iter().any(|site| kept::record_of(volume, site).is_some());
        let is_listed = sites.iter().any(|site| kept::listed(site).next().is_some());
        if !is_listed && !self.kept_volumes().await?.iter().any(|volume| is_kept(&volume)) {
            return Ok(Inventory::EMPTY);
        }
        let volumes = self.volumes().await?;
        if !volumes.iter().filter(is_kept).any(kept::is_on_a_host) {
            return Ok(Inventory { volumes, nodes: Err("they were not read".to_owned()) });
        }
        let nodes = self
            .call("nodes", "", Api::<Node>::all(self.client.clone()).list_metadata(&ListParams::default()))
            .await;
        let nodes = nodes.map(|list| list.items.into_iter().map(|node| node.metadata).collect());
        Ok(Inventory { volumes, nodes: nodes.map_err(|failure| failure.what) })
    }

    /// Adds the kept volumes, or why they cannot be listed, to the sites that have members on claims.
    pub(crate) async fn add_kept_volumes(&self, sites: &mut [SiteView]) {
        let sites: Vec<&mut SiteView> =
            sites.iter_mut().filter(|site| backend::may_keep_volumes(site)).collect();
        if sites.is_empty() {
            return;
        }
        let volumes = self.volume_inventory(&sites).await.map_err(|failure| failure.what);
        for site in sites {
            site.volumes.clone_from(&volumes);
        }
    }
}
