//! The calls to the API server that only `rebuild` makes.

use holdfast_crds::names::HAND_FIELD_MANAGER;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::api::{Patch, PatchParams};
use serde_json::Value;

use super::Cluster;
use crate::Failure;

impl Cluster {
    /// Sends the merge patch that requests a rebuild. Returns false if the site is no longer at the patch's resource version.
    pub(crate) async fn request_rebuild(
        &self,
        name: &str,
        patch: &Value,
        dry_run: bool,
    ) -> Result<bool, Failure> {
        let params = PatchParams {
            dry_run,
            field_manager: Some(HAND_FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let written = async {
            match self.api::<GarageCluster>().patch(name, &params, &Patch::Merge(patch)).await {
                Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
                answer => answer.map(|_| true),
            }
        };
        self.call("garageclusters", name, written).await
    }
}
