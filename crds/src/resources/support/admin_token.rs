//! N167: which sites get an admin token from the operator.

use serde_json::Value;

use crate::names::ClusterId;
use crate::names::annotation::cluster::STATIC_CREDENTIALS_SOURCES;
use crate::resources::parse;
use crate::resources::v1beta2::{GarageCluster, GarageClusterStatus};

impl GarageCluster {
    /// Whether the operator may generate the token if the spec names none. That must neither change the token of a site that has run,
    /// nor start a site that an earlier release has left waiting, until its spec is edited.
    pub fn may_generate_admin_token(&self) -> bool {
        match self.annotation(STATIC_CREDENTIALS_SOURCES) {
            Some(sources) => has_generated_token(self.metadata.name.as_deref(), sources),
            None => is_new(self.status.as_ref(), self.metadata.generation),
        }
    }
}

/// The same for a manifest, whose spec may be invalid.
pub(super) fn may_generate_admin_token(cluster: &Value) -> bool {
    let metadata = &cluster["metadata"];
    match metadata["annotations"][STATIC_CREDENTIALS_SOURCES].as_str() {
        Some(sources) => has_generated_token(metadata["name"].as_str(), sources),
        None => parse::cluster_status(&cluster["status"])
            .is_ok_and(|status| is_new(status.as_ref(), metadata["generation"].as_i64())),
    }
}

fn has_generated_token(cluster: Option<&str>, sources: &str) -> bool {
    let id = ClusterId::new("", cluster.unwrap_or_default(), "");
    sources.contains(&format!("/{}:", id.generated_admin_token()))
}

fn is_new(status: Option<&GarageClusterStatus>, generation: Option<i64>) -> bool {
    status.is_none_or(|status| {
        let has_run = status.ready_replicas > Some(0) || status.layout_version > Some(0);
        !has_run && !status.inherited.awaits_admin_token(generation)
    })
}
