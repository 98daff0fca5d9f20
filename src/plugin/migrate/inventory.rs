//! The objects that a migration depends on, in all namespaces.

use holdfast_crds::names::{GROUP, label, previous};
use serde_json::Value;

use crate::Failure;
use crate::cluster::{Cluster, Resource};

const V1BETA1: &str = "garage.rajsingh.info/v1beta1";
const CLUSTERS: Resource = Resource("garage.rajsingh.info/v1beta2", "GarageCluster", "garageclusters");
const NODES: Resource = Resource(V1BETA1, "GarageNode", "garagenodes");
const OTHERS: [Resource; 4] = [
    Resource(V1BETA1, "GarageBucket", "garagebuckets"),
    Resource(V1BETA1, "GarageKey", "garagekeys"),
    Resource(V1BETA1, "GarageReferenceGrant", "garagereferencegrants"),
    Resource(V1BETA1, "GarageAdminToken", "garageadmintokens"),
];
const CRDS: Resource =
    Resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions");
const ADMISSION: &str = "admissionregistration.k8s.io/v1";
const WEBHOOKS: [Resource; 2] = [
    Resource(ADMISSION, "ValidatingWebhookConfiguration", "validatingwebhookconfigurations"),
    Resource(ADMISSION, "MutatingWebhookConfiguration", "mutatingwebhookconfigurations"),
];

/// Everything that was read, as the API server sent it.
#[derive(Debug, Default, Clone)]
pub struct Inventory {
    /// The CRDs of the API group.
    pub crds: Vec<Value>,
    /// The Deployments of garage-operator.
    pub previous: Vec<Value>,
    /// The Deployments of this operator.
    pub ours: Vec<Value>,
    /// The webhook configurations of garage-operator.
    pub webhooks: Vec<Value>,
    pub clusters: Vec<Value>,
    pub nodes: Vec<Value>,
    /// Buckets, keys, grants and admin tokens.
    pub others: Vec<Value>,
    /// The metadata of the sites' claims.
    pub claims: Vec<Value>,
    /// The metadata of the sites' Pods.
    pub pods: Vec<Value>,
    /// The metadata of the Secrets with garage-operator's own admin tokens.
    pub token_secrets: Vec<Value>,
    /// Why a status may be outdated.
    pub doubts: Vec<String>,
}

impl Inventory {
    pub async fn read(api: &Cluster) -> Result<Self, Failure> {
        let mut found = Self::default();
        for deployment in api.list_all(Resource("apps/v1", "Deployment", "deployments"), "").await? {
            if deployment["metadata"]["labels"][label::APP_NAME] == label::APP_NAME_HOLDFAST {
                found.ours.push(deployment);
            } else if is_previous(&deployment) {
                found.previous.push(deployment);
            }
        }
        for resource in WEBHOOKS {
            let is_its =
                |it: &Value| items(&it["webhooks"]).any(|it| previous::is_its_webhook(text(&it["name"])));
            found.webhooks.extend(api.list_all(resource, "").await?.into_iter().filter(is_its));
        }
        for resource in [CLUSTERS, NODES].into_iter().chain(OTHERS) {
            let Some(crd) = api.get_global(CRDS, &format!("{}.{GROUP}", resource.2)).await? else { continue };
            found.crds.push(crd);
            if !found.has_usable_crd() {
                continue;
            }
            let objects = api.list_all(resource, "").await?;
            match resource.1 {
                "GarageCluster" => found.clusters = objects,
                "GarageNode" => found.nodes = objects,
                _ => found.others.extend(objects),
            }
        }
        let claims = Resource("v1", "PersistentVolumeClaim", "persistentvolumeclaims");
        found.claims = api.list_metadata(claims, label::CLUSTER).await?;
        found.pods = api.list_metadata(Resource("v1", "Pod", "pods"), label::CLUSTER).await?;
        found.token_secrets =
            api.list_metadata(Resource("v1", "Secret", "secrets"), previous::ADMIN_TOKEN_LABEL).await?;
        Ok(found)
    }

    /// The CRD of GarageCluster.
    pub fn cluster_crd(&self) -> Option<&Value> {
        self.crds.iter().find(|crd| crd["spec"]["names"]["kind"] == CLUSTERS.1)
    }

    /// Whether GarageClusters are stored in the version that this operator stores.
    pub fn has_usable_crd(&self) -> bool {
        let mut versions = self.cluster_crd().into_iter().flat_map(|crd| items(&crd["spec"]["versions"]));
        versions.any(|version| version["name"] == "v1beta2" && version["storage"] == true)
    }

    pub fn previous_runs(&self) -> bool {
        self.previous.iter().any(has_pods)
    }

    /// Whether this operator has taken the other's place.
    pub fn is_switched(&self) -> bool {
        !self.ours.is_empty() && !self.previous_runs()
    }
}

/// The chart's `nameOverride` changes the label, and a mirror changes the image's registry.
pub fn is_previous(deployment: &Value) -> bool {
    let is_its_image = |container: &Value| {
        let name = text(&container["image"]).rsplit('/').next().unwrap_or_default();
        name.split([':', '@']).next() == Some(previous::NAME)
    };
    deployment["metadata"]["labels"][label::APP_NAME] == previous::NAME
        || items(&deployment["spec"]["template"]["spec"]["containers"]).any(is_its_image)
}

/// Whether a Deployment has a Pod, or will get one.
pub fn has_pods(deployment: &Value) -> bool {
    deployment["spec"]["replicas"] != 0
        || deployment["status"]["replicas"].as_i64().is_some_and(|pods| pods > 0)
}

/// A string, or an empty one.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The elements of a list, or none.
pub fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub fn namespace(object: &Value) -> &str {
    text(&object["metadata"]["namespace"])
}

pub fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][key].as_str()
}

pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    items(&object["status"]["conditions"]).find(|condition| condition["type"] == kind)
}

/// `KIND NAMESPACE/NAME`.
pub fn title(object: &Value) -> String {
    match namespace(object) {
        "" => format!("{} {}", text(&object["kind"]), name(object)),
        namespace => format!("{} {namespace}/{}", text(&object["kind"]), name(object)),
    }
}

/// Whether an object belongs to a cluster, by its `clusterRef` or else by its label.
pub fn belongs_to(object: &Value, cluster: &Value) -> bool {
    let reference = &object["spec"]["clusterRef"];
    let of = reference["name"].as_str().or_else(|| object["metadata"]["labels"][label::CLUSTER].as_str());
    let place =
        reference["namespace"].as_str().filter(|it| !it.is_empty()).unwrap_or_else(|| namespace(object));
    of == Some(name(cluster)) && place == namespace(cluster)
}
