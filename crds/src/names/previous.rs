//! What garage-operator leaves on a site, and how its installation is recognized.

/// The name of its chart, its image and its Deployment's `app.kubernetes.io/name`.
pub const NAME: &str = "garage-operator";

/// Its finalizer on a GarageCluster.
pub const CLUSTER_FINALIZER: &str = "garagecluster.garage.rajsingh.info/finalizer";
/// Its finalizer on a GarageNode.
pub const NODE_FINALIZER: &str = "garagenode.garage.rajsingh.info/finalizer";
/// Its finalizer on the claims that it created.
pub const CLAIM_FINALIZER: &str = "garagenode.garage.rajsingh.info/pvc-reservation";

/// The annotation of a GarageCluster with the ID of the admin token that it created in Garage.
pub const ADMIN_TOKEN_ID: &str = "garage.rajsingh.info/operator-admin-token-id";
/// The label of the Secret that holds this token.
pub const ADMIN_TOKEN_LABEL: &str = "garage.rajsingh.info/operator-admin-token";

/// Whether an admission webhook of this name is one of its own. Their configurations are named after the Helm release.
pub fn is_its_webhook(name: &str) -> bool {
    name.strip_suffix(".kb.io").is_some_and(|name| {
        name.starts_with("vgarage") || name.starts_with("mgarage") || name == "vmanagedpvcfinalizer"
    })
}
