//! N167: which sites get an admin token from the operator.

use serde_json::Value;

use crate::names::ClusterId;
use crate::names::annotation::cluster::STATIC_CREDENTIALS_SOURCES;

/// How the conditions of each release say that a site waits for its token.
const WAITS: [&str; 2] =
    ["spec.admin.adminTokenSecretRef is missing", "spec.admin.adminTokenSecretRef is required"];

/// Whether the operator may generate the token of a GarageCluster that names none. That must neither change the token of a site that
/// has run, nor start a site that an earlier release has left waiting, until its spec is edited.
pub fn may_generate_admin_token(cluster: &Value) -> bool {
    let (metadata, status) = (&cluster["metadata"], &cluster["status"]);
    if let Some(sources) = metadata["annotations"][STATIC_CREDENTIALS_SOURCES].as_str() {
        let id = ClusterId::new("", metadata["name"].as_str().unwrap_or_default(), "");
        return sources.contains(&format!("/{}:", id.generated_admin_token()));
    }
    let has_run = ["readyReplicas", "layoutVersion"].iter().any(|field| status[field].as_i64() > Some(0));
    let waits = |condition: &Value| {
        condition["observedGeneration"] == metadata["generation"]
            && condition["message"].as_str().is_some_and(|it| WAITS.iter().any(|words| it.contains(words)))
    };
    !has_run && !status["conditions"].as_array().into_iter().flatten().any(waits)
}
