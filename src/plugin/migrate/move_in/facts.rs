//! Reads what the move of one StatefulSet or Deployment depends on.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::names::label;
use kube::api::ListParams;
use serde_json::Value;

use super::controller::Controller;
use super::garage::{self, Answer, Process};
use super::{fence, workload};
use crate::Failure;
use crate::cli::Target;
use crate::cluster::{Cluster, Resource};
use crate::migrate::installation::release;
use crate::migrate::inventory::{Inventory, belongs_to, is_deleted, items, label_of, name, namespace, text};
use crate::migrate::steps::word;
use holdfast_terminal::code;

const ADMISSION: &str = "admissionregistration.k8s.io/v1";
const RBAC: &str = "rbac.authorization.k8s.io/v1";
const FENCE: [Resource<'_>; 2] = [
    Resource(ADMISSION, "ValidatingAdmissionPolicy", "validatingadmissionpolicies"),
    Resource(ADMISSION, "ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings"),
];

/// Everything that was read. It has no `Debug`, because it contains secrets.
#[derive(Default, Clone)]
pub(crate) struct Facts {
    pub namespace: String,
    pub kind: Controller,
    /// The name of the StatefulSet or the Deployment.
    pub name: String,
    /// The name of the GarageCluster.
    pub site: String,
    /// The StatefulSet or the Deployment; `None` once it was removed.
    pub object: Option<Value>,
    /// The operators, and the Garage objects of all namespaces.
    pub inventory: Inventory,
    /// The Pods, claims, Services, Ingresses and workloads of the namespace, and the ConfigMaps and Secrets that matter.
    pub objects: Vec<Value>,
    /// The metadata of the Helm release's ServiceAccounts and roles.
    pub permissions: Vec<Value>,
    /// Those of the policies and their bindings that exist.
    pub fence: Vec<Value>,
    /// What Garage says in each running Pod, by the name of the Pod.
    pub answers: BTreeMap<String, Result<Answer, String>>,
}

impl Facts {
    pub(crate) async fn read(
        api: &Cluster,
        target: &Target,
        kind: Controller,
        wanted: &str,
        site: Option<&str>,
    ) -> Result<Self, Failure> {
        let place = api.namespace();
        let mut facts =
            Self { namespace: place.to_owned(), kind, name: wanted.to_owned(), ..Self::default() };
        let replica_sets =
            (kind == Controller::Deployment).then_some(Resource("apps/v1", "ReplicaSet", "replicasets"));
        let others = [
            Resource("v1", "Pod", "pods"),
            Resource("v1", "PersistentVolumeClaim", "persistentvolumeclaims"),
            Resource("v1", "Service", "services"),
            Resource("networking.k8s.io/v1", "Ingress", "ingresses"),
        ];
        for resource in
            Controller::ALL.map(Controller::resource).into_iter().chain(replica_sets).chain(others)
        {
            facts.objects.extend(api.list_json(resource, Some(place), ListParams::default()).await?);
        }
        facts.object = facts.get(kind.resource().1, wanted).cloned();
        for resource in FENCE {
            for name in fence::names(&facts) {
                facts.fence.extend(api.get_global(resource, &name).await?);
            }
        }
        facts.inventory = Inventory::read(api).await?;
        facts.site = facts.site_name(api, site).await?;
        if let Some(set) = facts.object.clone() {
            facts.read_sources(api, &set).await?;
        }
        facts.answers = garage::ask_all(target, &facts.processes()).await;
        Ok(facts)
    }

    /// A move that has begun keeps its name.
    async fn site_name(&self, api: &Cluster, asked: Option<&str>) -> Result<String, Failure> {
        let Self { namespace, kind, name: set, .. } = self;
        let chosen = self.fence.iter().find_map(|it| label_of(it, label::CLUSTER));
        if let Some((chosen, asked)) = chosen.zip(asked).filter(|(chosen, asked)| chosen != asked) {
            let why = format!("this move has begun with the name {chosen}, not {asked}; leave out --name");
            return Err(Failure::with(code::USAGE, why));
        }
        if let Some(why) = self.has_other_kind() {
            return Err(Failure::with(code::ACT, why));
        }
        let of_set = self
            .object
            .as_ref()
            .map(|it| label_of(&it["spec"]["template"], label::APP_INSTANCE).unwrap_or(set));
        if let Some(site) = chosen.or(asked).or(of_set).or_else(|| self.site_with_its_claims()) {
            return Ok(site.to_owned());
        }
        if api.get_json(Resource("apps/v1", "DaemonSet", "daemonsets"), Some(namespace), set).await?.is_some()
        {
            let why = format!(
                "{set} is a DaemonSet, and this command moves only a StatefulSet or a Deployment on claims; create a site on local disks, and copy the objects"
            );
            return Err(Failure::with(code::ACT, why));
        }
        Err(Failure::with(
            code::NOTHING,
            format!("namespace {namespace} has no {kind} {set}; {}", self.alternatives()),
        ))
    }

    /// The StatefulSets and Deployments of the namespace that run Garage without this operator.
    fn candidates(&self) -> impl Iterator<Item = (Controller, &str)> {
        let runs_garage = |it: &&Value| {
            label_of(it, label::CLUSTER).is_none()
                && workload::container(&it["spec"]["template"]["spec"]).is_some()
        };
        Controller::ALL.into_iter().flat_map(move |kind| {
            self.all(kind.resource().1).filter(runs_garage).map(move |it| (kind, name(it)))
        })
    }

    /// The advice if no move has begun, and the name is that of the other kind.
    pub(crate) fn has_other_kind(&self) -> Option<String> {
        let (kind, name) = self.candidates().find(|(_, name)| *name == self.name)?;
        (self.object.is_none() && self.fence.is_empty())
            .then(|| format!("{name} is a {kind}, not a {}; use --{} {}", self.kind, kind.word(), word(name)))
    }

    /// What to do if nothing has the name.
    pub(crate) fn alternatives(&self) -> String {
        let flags: Vec<String> =
            self.candidates().map(|(kind, name)| format!("--{} {}", kind.word(), word(name))).collect();
        let next = if flags.is_empty() {
            "select its namespace with -n".to_owned()
        } else {
            format!("use {}", flags.join(" or "))
        };
        format!("{next}. If it has moved, name its GarageCluster with --name")
    }

    /// The GarageCluster whose member has the first claim of the StatefulSet.
    fn site_with_its_claims(&self) -> Option<&str> {
        let has_claim = |node: &&Value| {
            let claim = text(&node["spec"]["storage"]["metadata"]["existingClaim"]);
            namespace(node) == self.namespace && claim.ends_with(&format!("-{}-0", self.name))
        };
        self.inventory.nodes.iter().find(has_claim)?["spec"]["clusterRef"]["name"].as_str()
    }

    async fn read_sources(&mut self, api: &Cluster, set: &Value) -> Result<(), Failure> {
        let mut wanted: BTreeSet<(&str, String)> = workload::sources(&set["spec"]["template"]["spec"]);
        wanted.extend(workload::SECRETS.iter().map(|it| ("Secret", it.copy(&self.site))));
        for (kind, name) in wanted {
            let resource = Resource("v1", kind, if kind == "Secret" { "secrets" } else { "configmaps" });
            self.objects.extend(api.get_json(resource, Some(&self.namespace), &name).await?);
        }
        let Some(own) = release(set) else { return Ok(()) };
        let of_helm = format!("{}=Helm", label::APP_MANAGED_BY);
        for resource in [
            Resource("v1", "ServiceAccount", "serviceaccounts"),
            Resource(RBAC, "RoleBinding", "rolebindings"),
            Resource(RBAC, "Role", "roles"),
            Resource(RBAC, "ClusterRoleBinding", "clusterrolebindings"),
            Resource(RBAC, "ClusterRole", "clusterroles"),
        ] {
            let all = api.list_metadata(resource, &of_helm).await?;
            self.permissions.extend(all.into_iter().filter(|it| release(it) == Some(own)));
        }
        Ok(())
    }

    pub(crate) fn all<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Value> {
        self.objects.iter().filter(move |it| it["kind"] == kind)
    }

    pub(crate) fn get(&self, kind: &str, wanted: &str) -> Option<&Value> {
        self.objects.iter().find(|it| it["kind"] == kind && name(it) == wanted)
    }

    pub(crate) fn cluster(&self) -> Option<&Value> {
        self.inventory.clusters.iter().find(|it| namespace(it) == self.namespace && name(it) == self.site)
    }

    /// The GarageNodes of the site, which can exist without its GarageCluster.
    pub(crate) fn garage_nodes(&self) -> impl Iterator<Item = &Value> {
        let site = serde_json::json!({"metadata": {"name": self.site, "namespace": self.namespace}});
        self.inventory.nodes.iter().filter(move |it| belongs_to(it, &site))
    }

    /// The Pods of the StatefulSet or the Deployment.
    pub(crate) fn old_pods(&self) -> impl Iterator<Item = &Value> {
        self.all("Pod").filter(|pod| self.kind.owns(&self.name, pod))
    }

    /// The old and the new Pods in which Garage runs.
    pub(crate) fn processes(&self) -> Vec<Process> {
        let is_new = |pod: &&Value| {
            label_of(pod, label::CLUSTER) == Some(&self.site) && label_of(pod, label::NODE).is_some()
        };
        let process = |pod: &Value| {
            let container = workload::container(&pod["spec"]).filter(|_| !is_deleted(pod))?;
            let mut states = items(&pod["status"]["containerStatuses"]);
            states.any(|it| it["name"] == container["name"] && it["state"]["running"].is_object()).then(
                || Process {
                    namespace: self.namespace.clone(),
                    pod: name(pod).to_owned(),
                    container: text(&container["name"]).to_owned(),
                    config: workload::config_flag(container).map(str::to_owned),
                },
            )
        };
        self.old_pods().chain(self.all("Pod").filter(is_new)).filter_map(process).collect()
    }

    /// The answer with the newest layout.
    pub(crate) fn garage(&self) -> Option<&Answer> {
        self.answers.values().flatten().max_by_key(|it| it.layout.version)
    }
}
