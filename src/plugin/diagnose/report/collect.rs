//! Reads the objects, Events and logs of a report. Each read that fails becomes a line of `omitted.txt`.

use std::cell::RefCell;
use std::collections::BTreeSet;

use futures::StreamExt as _;
use futures::future::join_all;
use holdfast_crds::names::{GROUP, label};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{ListParams, LogParams};
use serde_json::Value;

use super::{Arguments, redact, secrets};
use crate::Failure;
use crate::cluster::{Cluster, Resource};
use crate::diagnose::logs::{self, Reader};
use crate::freshness::Checker;
use holdfast_terminal::style::Style;

/// Objects or logs that are read at once.
pub(super) const CONCURRENCY: usize = 8;

const GARAGE_CLUSTERS: Resource = Resource("garage.rajsingh.info/v1beta2", "GarageCluster", "garageclusters");
const GARAGE_NODES: Resource = Resource("garage.rajsingh.info/v1beta1", "GarageNode", "garagenodes");
const GRANTS: Resource =
    Resource("garage.rajsingh.info/v1beta1", "GarageReferenceGrant", "garagereferencegrants");
/// The kinds that may refer to a site from any namespace.
const ACCESS: [Resource; 2] = [
    Resource("garage.rajsingh.info/v1beta1", "GarageBucket", "garagebuckets"),
    Resource("garage.rajsingh.info/v1beta1", "GarageKey", "garagekeys"),
];
const PODS: Resource = Resource("v1", "Pod", "pods");
const SERVICES: Resource = Resource("v1", "Service", "services");
const ENDPOINTS: Resource = Resource("discovery.k8s.io/v1", "EndpointSlice", "endpointslices");
const BUDGETS: Resource = Resource("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets");
const DEPLOYMENTS: Resource = Resource("apps/v1", "Deployment", "deployments");
/// The kinds that a site's labels or owner references select.
const OF_A_SITE: [Resource; 7] = [
    Resource("apps/v1", "StatefulSet", "statefulsets"),
    Resource("apps/v1", "DaemonSet", "daemonsets"),
    Resource("v1", "ConfigMap", "configmaps"),
    PODS,
    SERVICES,
    ENDPOINTS,
    BUDGETS,
];
const CLAIMS: Resource = Resource("v1", "PersistentVolumeClaim", "persistentvolumeclaims");
const VOLUMES: Resource = Resource("v1", "PersistentVolume", "persistentvolumes");
const CLASSES: Resource = Resource("storage.k8s.io/v1", "StorageClass", "storageclasses");
const NODES: Resource = Resource("v1", "Node", "nodes");
const EVENTS: Resource = Resource("v1", "Event", "events");
const LEASES: Resource = Resource("coordination.k8s.io/v1", "Lease", "leases");
const WEBHOOKS: Resource = Resource(
    "admissionregistration.k8s.io/v1",
    "ValidatingWebhookConfiguration",
    "validatingwebhookconfigurations",
);
const CRDS: Resource =
    Resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions");

/// What was read. It still contains secrets.
#[derive(Default)]
pub(super) struct Collected {
    /// Each object with its folder.
    pub objects: Vec<(&'static str, Value)>,
    /// Each text with its path.
    pub texts: Vec<(String, String)>,
    /// Each log with its path and its container.
    pub logs: Vec<(String, String, String)>,
    /// What is missing, and why.
    pub omitted: Vec<String>,
    /// The values of the Secrets that the objects refer to.
    pub secrets: Vec<String>,
    /// There are logs, and a Secret could not be read.
    pub unread_secrets: bool,
}

/// Reads a site, if one is named, and the operator. Fails only if the site does not exist, or if nothing can be read.
pub(super) async fn read(
    api: &Cluster,
    site: Option<&str>,
    arguments: &Arguments,
) -> Result<Collected, Failure> {
    let collector = Collector { api, found: RefCell::default() };
    if let Some(site) = site {
        Box::pin(collector.site(site)).await?;
    }
    Box::pin(collector.operator(arguments.operator_namespace.as_deref())).await;
    if collector.found.borrow().objects.is_empty() {
        let why = collector.found.take().omitted.into_iter().next().unwrap_or_default();
        return Err(Failure::error(format!("no report was written, because nothing could be read: {why}")));
    }
    Box::pin(collector.nodes()).await;
    Box::pin(collector.events(site)).await;
    Box::pin(collector.logs(arguments)).await;
    if let Some(version) = collector.or_omit("the version of Kubernetes", api.kubernetes_version().await) {
        collector.add_text("cluster/version.txt", version + "\n");
    }
    let mut found = collector.found.into_inner();
    let (values, unread) = secrets::read(api, found.objects.iter().map(|(_, object)| object)).await;
    found.unread_secrets = !unread.is_empty() && arguments.tail > 0;
    found.secrets.extend(values);
    found.omitted.extend(unread);
    Ok(found)
}

/// The text at a JSON pointer; empty if there is none.
pub(super) fn text<'v>(object: &'v Value, pointer: &str) -> &'v str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn items<'v>(object: &'v Value, pointer: &str) -> impl Iterator<Item = &'v Value> + use<'v> {
    object.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}

struct Collector<'a> {
    api: &'a Cluster,
    found: RefCell<Collected>,
}

impl Collector<'_> {
    fn omit(&self, what: &str, why: &str) {
        self.found.borrow_mut().omitted.push(format!("{what}: {why}"));
    }

    fn or_omit<T>(&self, what: &str, result: Result<T, Failure>) -> Option<T> {
        result.inspect_err(|failure| self.omit(what, &failure.what)).ok()
    }

    fn add(&self, folder: &'static str, objects: impl IntoIterator<Item = Value>) {
        self.found.borrow_mut().objects.extend(objects.into_iter().map(|object| (folder, object)));
    }

    fn add_text(&self, path: &str, text: String) {
        self.found.borrow_mut().texts.push((path.to_owned(), text));
    }

    /// The distinct texts that `pick` finds in the objects that were read so far.
    fn mentioned(&self, pick: impl Fn(&Value) -> Vec<&str>) -> BTreeSet<String> {
        let found = self.found.borrow();
        found
            .objects
            .iter()
            .flat_map(|(_, it)| pick(it))
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect()
    }

    async fn list(
        &self,
        resource: Resource<'_>,
        namespace: Option<&str>,
        params: ListParams,
    ) -> Option<Vec<Value>> {
        let place = namespace.map_or_else(|| "the cluster".to_owned(), |name| format!("namespace {name}"));
        self.or_omit(
            &format!("{} of {place}", resource.2),
            self.api.list_json(resource, namespace, params).await,
        )
    }

    /// Adds the objects of a list that `keep` selects. Returns whether the list was read.
    async fn add_list(
        &self,
        folder: &'static str,
        (resource, namespace, selector): (Resource<'_>, Option<&str>, &str),
        keep: impl Fn(&Value) -> bool,
    ) -> bool {
        let Some(all) = self.list(resource, namespace, ListParams::default().labels(selector)).await else {
            return false;
        };
        self.add(folder, all.into_iter().filter(keep));
        true
    }

    /// Adds objects that are in no namespace.
    async fn add_named(
        &self,
        folder: &'static str,
        resource: Resource<'_>,
        names: impl IntoIterator<Item = String>,
    ) {
        let add = async |name: String| {
            let what = format!("{} {name}", resource.1);
            match self.or_omit(&what, self.api.get_json(resource, None, &name).await) {
                Some(None) => self.omit(&what, "it does not exist"),
                found => self.add(folder, found.flatten()),
            }
        };
        futures::stream::iter(names).for_each_concurrent(CONCURRENCY, add).await;
    }

    async fn site(&self, name: &str) -> Result<(), Failure> {
        let namespace = self.api.namespace();
        let here = |resource| (resource, Some(namespace), "");
        let cluster = self.api.get_json(GARAGE_CLUSTERS, Some(namespace), name).await;
        match self.or_omit(&format!("GarageCluster {name}"), cluster) {
            Some(None) => {
                return Err(Failure::error(format!(
                    "namespace {namespace:?} has no GarageCluster {name:?}; list the sites with `kubectl holdfast status -A`, or add \
                     --operator to report without one"
                )));
            }
            found => self.add("site", found.flatten()),
        }
        let refers = |object: &Value| {
            let namespaces = ["/spec/clusterRef/namespace", "/metadata/namespace"].map(|it| text(object, it));
            text(object, "/spec/clusterRef/name") == name
                && namespaces.iter().find(|it| !it.is_empty()) == Some(&namespace)
        };
        self.add_list("site", here(GARAGE_NODES), refers).await;
        let owners = self.mentioned(|it| vec![text(it, "/metadata/uid")]);
        // The Pods that work on a member's claims have no labels, so that no Service or budget selects them.
        let helpers: BTreeSet<String> = self
            .mentioned(|it| vec![text(it, "/metadata/name")])
            .iter()
            .flat_map(|member| crate::helper_pod::names(member))
            .collect();
        let belongs = |object: &Value| {
            object["metadata"]["labels"][label::CLUSTER] == name
                || helpers.contains(text(object, "/metadata/name"))
                || items(object, "/metadata/ownerReferences")
                    .any(|owner| owners.contains(text(owner, "/uid")))
        };
        let access = ACCESS.map(async |resource| {
            if !self.add_list("site", (resource, None, ""), refers).await {
                self.add_list("site", here(resource), refers).await;
            }
        });
        futures::join!(
            join_all(OF_A_SITE.map(|resource| self.add_list("site", here(resource), belongs))),
            join_all(access),
            self.add_list("site", here(GRANTS), |_| true),
            self.status(name),
        );
        // An `existingClaim` has neither the labels nor an owner.
        let mounted = self.mentioned(|it| {
            let volumes = items(it, "/spec/volumes").chain(items(it, "/spec/template/spec/volumes"));
            volumes.map(|volume| text(volume, "/persistentVolumeClaim/claimName")).collect()
        });
        self.add_list("site", here(CLAIMS), |it| belongs(it) || mounted.contains(text(it, "/metadata/name")))
            .await;
        self.volumes().await;
        Ok(())
    }

    /// The volumes of the claims, the kept volumes of the namespace, and their StorageClasses.
    async fn volumes(&self) {
        let is_ours = |volume: &Value| text(volume, "/spec/claimRef/namespace") == self.api.namespace();
        let bound = self.mentioned(|it| vec![text(it, "/spec/volumeName")]);
        self.add_named("cluster", VOLUMES, bound).await;
        self.add_list("cluster", (VOLUMES, None, label::KEPT_VOLUME), is_ours).await;
        self.add_named("cluster", CLASSES, self.mentioned(|it| vec![text(it, "/spec/storageClassName")]))
            .await;
    }

    async fn status(&self, name: &str) {
        let shown = async {
            let mut sites = self.api.sites(Some(name), false).await?;
            Box::pin(Checker::new(self.api, None).annotate(&mut sites)).await;
            self.api.add_kept_volumes(&mut sites).await;
            crate::table::show(&sites, &[], None, true, Style::PLAIN, Timestamp::now())
        };
        if let Some(shown) = self.or_omit("status.txt", Box::pin(shown).await) {
            self.add_text("status.txt", shown);
        }
    }

    async fn operator(&self, namespace: Option<&str>) {
        let ours = &format!("{}={}", label::APP_NAME, label::APP_NAME_HOLDFAST);
        let is_listed = self.add_list("operator", (DEPLOYMENTS, namespace, ours), |_| true).await;
        let namespaces = self.mentioned(|it| {
            if it["kind"] == DEPLOYMENTS.1 { vec![text(it, "/metadata/namespace")] } else { Vec::new() }
        });
        if namespaces.is_empty() {
            let why = if is_listed {
                "no Deployment was found"
            } else {
                "name its namespace with --operator-namespace"
            };
            self.omit("the operator's objects and logs", why);
        }
        // The chart gives the Lease the name of the Deployment.
        let names = self.mentioned(|it| {
            if it["kind"] == DEPLOYMENTS.1 { vec![text(it, "/metadata/name")] } else { Vec::new() }
        });
        for namespace in namespaces.iter().map(|name| Some(name.as_str())) {
            let labelled = [PODS, SERVICES, ENDPOINTS, BUDGETS]
                .map(|it| self.add_list("operator", (it, namespace, ours), |_| true));
            let leases = self.add_list("operator", (LEASES, namespace, ""), |it| {
                names.contains(text(it, "/metadata/name"))
            });
            futures::join!(join_all(labelled), leases);
        }
        let kinds = [GARAGE_CLUSTERS, GARAGE_NODES, GRANTS].into_iter().chain(ACCESS);
        futures::join!(
            self.add_list("operator", (WEBHOOKS, None, ours), |_| true),
            self.add_named("operator", CRDS, kinds.map(|kind| format!("{}.{GROUP}", kind.2))),
        );
    }

    /// The Nodes on which a Pod runs or a member last ran.
    async fn nodes(&self) {
        let fields = ["/spec/nodeName", "/spec/kubernetesNodeName", "/status/kubernetesNode"];
        self.add_named("cluster", NODES, self.mentioned(|it| fields.map(|field| text(it, field)).to_vec()))
            .await;
    }

    /// The Events about the objects that were read, and about those with a name derived from theirs, such as deleted Pods.
    async fn events(&self, site: Option<&str>) {
        let names = self.mentioned(|it| vec![text(it, "/metadata/name")]);
        let is_related = |event: &Value| {
            let name = text(event, "/involvedObject/name");
            let mut prefixes = name.match_indices('-').map(|(at, _)| &name[..at]).chain([name]);
            prefixes.any(|prefix| names.contains(prefix) || site == Some(prefix))
        };
        let namespaces = self.mentioned(|it| vec![text(it, "/metadata/namespace")]);
        let in_namespaces = namespaces.iter().map(|name| (name.as_str(), String::new()));
        let global = [NODES, VOLUMES].map(|kind| ("default", format!("involvedObject.kind={}", kind.1)));
        let lists = futures::stream::iter(in_namespaces.chain(global)).map(|(namespace, fields)| {
            self.list(EVENTS, Some(namespace), ListParams::default().fields(&fields))
        });
        let lists: Vec<_> = lists.buffered(CONCURRENCY).collect().await;
        let lines: BTreeSet<String> =
            lists.iter().flatten().flatten().filter(|it| is_related(it)).map(event_line).collect();
        self.add_text("events.txt", lines.into_iter().collect());
    }

    /// The logs of the containers that the project runs. What other containers print cannot be searched for secrets.
    async fn logs(&self, arguments: &Arguments) {
        if arguments.tail == 0 {
            return self.omit("logs", "--tail is 0");
        }
        let pods: Vec<Value> = self
            .found
            .borrow()
            .objects
            .iter()
            .filter(|(_, it)| it["kind"] == PODS.1)
            .map(|(_, it)| it.clone())
            .collect();
        let parse = |pod: Value| {
            let what = format!("the logs of Pod {}", text(&pod, "/metadata/name"));
            self.or_omit(
                &what,
                serde_json::from_value::<Pod>(pod).map_err(|_| Failure::error("the Pod cannot be parsed")),
            )
        };
        let pods: Vec<Pod> = pods.into_iter().filter_map(parse).collect();
        let mut wanted = Vec::new();
        for (pod, spec) in pods.iter().filter_map(|pod| Some((pod, pod.spec.as_ref()?))) {
            for name in spec.containers.iter().chain(spec.init_containers.iter().flatten()).map(|it| &it.name)
            {
                let path = format!("logs/{}_{}/{name}", pod.namespace().unwrap_or_default(), pod.name_any());
                let params = |previous| logs::params(name, previous, arguments.since, Some(arguments.tail));
                if !redact::is_own_container(name) {
                    self.omit(
                        &format!("{path}.log"),
                        "the container is user-defined, and may print secrets of any form",
                    );
                    continue;
                }
                wanted.push((format!("{path}.log"), pod, params(false)));
                wanted.extend(
                    logs::has_previous(pod, name)
                        .then(|| (format!("{path}.previous.log"), pod, params(true))),
                );
            }
        }
        futures::stream::iter(wanted)
            .for_each_concurrent(CONCURRENCY, |(path, pod, params)| self.log(path, pod, params))
            .await;
    }

    /// Adds one log, as far as it can be read.
    async fn log(&self, path: String, pod: &Pod, params: LogParams) {
        let container = params.container.clone().unwrap_or_default();
        let Some(mut reader) = self.or_omit(&path, Reader::open(self.api, pod, params).await) else { return };
        let mut log = String::new();
        while let Some(Some(line)) = self.or_omit(&format!("the end of {path}"), reader.next().await) {
            log.push_str(&String::from_utf8_lossy(line.with_time()));
        }
        self.found.borrow_mut().logs.push((path, container, log));
    }
}

/// One Event as a line that starts with its latest time.
fn event_line(event: &Value) -> String {
    let times = ["/series/lastObservedTime", "/lastTimestamp", "/eventTime", "/metadata/creationTimestamp"];
    let time = times.iter().map(|field| text(event, field)).find(|time| !time.is_empty()).unwrap_or_default();
    let count = event.pointer("/series/count").unwrap_or(&event["count"]).as_u64().unwrap_or(1);
    let [kind, name, severity, reason] =
        ["/involvedObject/kind", "/involvedObject/name", "/type", "/reason"].map(|field| text(event, field));
    format!(
        "{time} {severity} {kind}/{name} {reason} (x{count}): {}\n",
        redact::event_message(event).replace('\n', "\n    ")
    )
}
