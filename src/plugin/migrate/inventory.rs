//! The objects that a migration depends on, in all namespaces.

use holdfast_crds::names::{GROUP, label, previous};
use serde_json::Value;

use crate::Failure;
use crate::cluster::{Cluster, Resource};

const OTHERS: [&str; 4] = ["GarageBucket", "GarageKey", "GarageReferenceGrant", "GarageAdminToken"];
const CRDS: Resource<'_> =
    Resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions");
const SECRETS: Resource<'_> = Resource("v1", "Secret", "secrets");
const ADMISSION: &str = "admissionregistration.k8s.io/v1";
const WEBHOOKS: [Resource<'_>; 2] = [
    Resource(ADMISSION, "ValidatingWebhookConfiguration", "validatingwebhookconfigurations"),
    Resource(ADMISSION, "MutatingWebhookConfiguration", "mutatingwebhookconfigurations"),
];

/// Everything that was read, as the API server sent it.
#[derive(Debug, Default, Clone)]
pub(crate) struct Inventory {
    /// The CRDs of the API group.
    pub crds: Vec<Value>,
    /// The Deployments of garage-operator.
    pub previous: Vec<Value>,
    /// The Deployments of this operator.
    pub ours: Vec<Value>,
    /// The webhook configurations of garage-operator.
    pub webhooks: Vec<Value>,
    /// The webhook configurations of this operator.
    pub own_webhooks: Vec<Value>,
    pub clusters: Vec<Value>,
    pub nodes: Vec<Value>,
    /// Buckets, keys, grants and admin tokens.
    pub others: Vec<Value>,
    /// The objects of any other kind of the API group, such as GarageReplication.
    pub unknown: Vec<Value>,
    /// The metadata of the sites' claims.
    pub claims: Vec<Value>,
    /// The sites' Pods.
    pub pods: Vec<Value>,
    /// The metadata of the Secrets with garage-operator's own admin tokens.
    pub token_secrets: Vec<Value>,
    /// The metadata of the Secrets with the copies of the sites' tokens.
    pub credentials: Vec<Value>,
    /// The metadata of the Secrets in which Helm records its releases.
    pub helm_records: Vec<Value>,
    /// All other Deployments, and the metadata of the Secrets that Helm installed.
    pub bystanders: Vec<Value>,
    /// The metadata of all namespaces.
    pub namespaces: Vec<Value>,
    /// The Kubernetes Nodes.
    pub machines: Vec<Value>,
    /// The NetworkPolicies.
    pub policies: Vec<Value>,
    /// Why a status may be outdated.
    pub doubts: Vec<String>,
}

impl Inventory {
    pub(crate) async fn read(api: &Cluster) -> Result<Self, Failure> {
        let mut found = Self::default();
        for deployment in api.list_all(Resource("apps/v1", "Deployment", "deployments"), "").await? {
            if deployment["metadata"]["labels"][label::APP_NAME] == label::APP_NAME_HOLDFAST {
                found.ours.push(deployment);
            } else if is_previous(&deployment) {
                found.previous.push(deployment);
            } else {
                found.bystanders.push(deployment);
            }
        }
        for resource in WEBHOOKS {
            for configuration in api.list_all(resource, "").await? {
                if label_of(&configuration, label::APP_NAME) == Some(label::APP_NAME_HOLDFAST) {
                    found.own_webhooks.push(configuration);
                } else if items(&configuration["webhooks"])
                    .any(|it| previous::is_its_webhook(text(&it["name"])))
                {
                    found.webhooks.push(configuration);
                }
            }
        }
        for listed in api.list_metadata(CRDS, "").await? {
            if name(&listed).split_once('.').is_some_and(|(_, group)| group == GROUP) {
                found.crds.extend(api.get_global(CRDS, name(&listed)).await?);
            }
        }
        if found.has_usable_crd() {
            found.read_garage_objects(api).await?;
        }
        let claims = Resource("v1", "PersistentVolumeClaim", "persistentvolumeclaims");
        found.claims = api.list_metadata(claims, label::CLUSTER).await?;
        found.pods = api.list_all(Resource("v1", "Pod", "pods"), label::CLUSTER).await?;
        found.token_secrets = api.list_metadata(SECRETS, previous::ADMIN_TOKEN_LABEL).await?;
        found.credentials = api.list_metadata(SECRETS, label::STATIC_CREDENTIALS_SNAPSHOT).await?;
        found.helm_records = api.list_metadata(SECRETS, "owner=helm,status!=uninstalled").await?;
        found
            .bystanders
            .extend(api.list_metadata(SECRETS, &format!("{}=Helm", label::APP_MANAGED_BY)).await?);
        found.namespaces = api.list_metadata(Resource("v1", "Namespace", "namespaces"), "").await?;
        found.machines = api.list_all(Resource("v1", "Node", "nodes"), "").await?;
        found.policies =
            api.list_all(Resource("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies"), "").await?;
        Ok(found)
    }

    async fn read_garage_objects(&mut self, api: &Cluster) -> Result<(), Failure> {
        for crd in &self.crds {
            let names = &crd["spec"]["names"];
            // The stored version needs no conversion webhook, which may be gone.
            let version = format!("{GROUP}/{}", text(&stored_version(crd)["name"]));
            let kind = text(&names["kind"]);
            let list = match kind {
                "GarageCluster" => &mut self.clusters,
                "GarageNode" => &mut self.nodes,
                _ if OTHERS.contains(&kind) => &mut self.others,
                _ => &mut self.unknown,
            };
            list.extend(api.list_all(Resource(&version, kind, text(&names["plural"])), "").await?);
        }
        Ok(())
    }

    pub(crate) fn crd(&self, kind: &str) -> Option<&Value> {
        self.crds.iter().find(|crd| crd["spec"]["names"]["kind"] == kind)
    }

    /// The CRD of GarageCluster.
    pub(crate) fn cluster_crd(&self) -> Option<&Value> {
        self.crd("GarageCluster")
    }

    /// Whether GarageClusters are stored in the version that this operator stores.
    pub(crate) fn has_usable_crd(&self) -> bool {
        self.cluster_crd().is_some_and(|crd| stored_version(crd)["name"] == "v1beta2")
    }

    pub(crate) fn previous_runs(&self) -> bool {
        self.previous.iter().any(has_pods)
    }

    pub(crate) fn ours_runs(&self) -> bool {
        self.ours.iter().any(has_pods)
    }

    /// The Pods of a site that run Garage.
    pub(crate) fn members<'a>(&'a self, cluster: &'a Value) -> impl Iterator<Item = &'a Value> {
        self.pods.iter().filter(move |pod| belongs_to(pod, cluster) && !garage_container(pod).is_null())
    }

    /// Whether this operator has taken the other's place.
    pub(crate) fn is_switched(&self) -> bool {
        !self.ours.is_empty() && !self.previous_runs()
    }
}

/// The chart's `nameOverride` changes the label, and a mirror changes the image's registry.
pub(crate) fn is_previous(deployment: &Value) -> bool {
    let is_its_image = |container: &Value| {
        let name = text(&container["image"]).rsplit('/').next().unwrap_or_default();
        name.split([':', '@']).next() == Some(previous::NAME)
    };
    deployment["metadata"]["labels"][label::APP_NAME] == previous::NAME
        || containers(deployment).any(is_its_image)
}

/// Whether a Deployment has a Pod, or will get one.
pub(crate) fn has_pods(deployment: &Value) -> bool {
    deployment["spec"]["replicas"] != 0
        || deployment["status"]["replicas"].as_i64().is_some_and(|pods| pods > 0)
}

pub(crate) fn is_deleted(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// The entry of `spec.versions` in which a CRD's objects are stored, or null.
pub(crate) fn stored_version(crd: &Value) -> &Value {
    items(&crd["spec"]["versions"]).find(|version| version["storage"] == true).unwrap_or(&Value::Null)
}

/// The container of a Pod that runs Garage, or null.
pub(crate) fn garage_container(pod: &Value) -> &Value {
    items(&pod["spec"]["containers"]).find(|it| it["name"] == "garage").unwrap_or(&Value::Null)
}

/// The containers of a Deployment.
pub(crate) fn containers(deployment: &Value) -> impl Iterator<Item = &Value> {
    items(&deployment["spec"]["template"]["spec"]["containers"])
}

/// A string, or an empty one.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The elements of a list, or none.
pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(crate) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub(crate) fn namespace(object: &Value) -> &str {
    text(&object["metadata"]["namespace"])
}

pub(crate) fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][key].as_str()
}

pub(crate) fn label_of<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["labels"][key].as_str()
}

pub(crate) fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    items(&object["status"]["conditions"]).find(|condition| condition["type"] == kind)
}

/// `KIND NAMESPACE/NAME`.
pub(crate) fn title(object: &Value) -> String {
    match namespace(object) {
        "" => format!("{} {}", text(&object["kind"]), name(object)),
        namespace => format!("{} {namespace}/{}", text(&object["kind"]), name(object)),
    }
}

/// Whether an object belongs to a cluster, by its `clusterRef` or else by its label.
pub(crate) fn belongs_to(object: &Value, cluster: &Value) -> bool {
    let reference = &object["spec"]["clusterRef"];
    let of = reference["name"].as_str().or_else(|| object["metadata"]["labels"][label::CLUSTER].as_str());
    let place =
        reference["namespace"].as_str().filter(|it| !it.is_empty()).unwrap_or_else(|| namespace(object));
    of == Some(name(cluster)) && place == namespace(cluster)
}

/// Whether a Pod or a GarageNode belongs to a gateway.
pub(crate) fn is_gateway(object: &Value) -> bool {
    object["spec"]["gateway"] == true || label_of(object, label::TIER) == Some(label::TIER_GATEWAY)
}
