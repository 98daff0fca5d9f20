//! All of the plugin's calls to the API server.

mod buckets;
mod claims;
mod diagnose;
mod inventory;
mod rebuild;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use holdfast_crds::names::{HAND_FIELD_MANAGER, label};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_reconciler::site_requests;
use holdfast_reconciler::site_requests::api::{ELSEWHERE, all};
pub(crate) use holdfast_reconciler::site_requests::{SiteView, api::Namespaced};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{ListParams, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Config};

pub(crate) use self::diagnose::{LogStream, OPERATOR};
pub(crate) use self::inventory::Resource;
use crate::cli::Target;
use crate::operator::LeaseName;
use crate::request::{self, Mode, Plan};
use crate::{Failure, print};
use holdfast_reconciler::site_requests::machines::{Machines, node_of};
use holdfast_terminal::code;

/// The number of attempts when a site keeps changing.
const ATTEMPTS: u32 = 5;
/// Nodes that are read at once.
const CONCURRENCY: usize = 8;
/// A Kubernetes cluster and the selected namespace.
pub(crate) struct Cluster(site_requests::Api);

impl Cluster {
    /// As kubectl would: `--kubeconfig`, `$KUBECONFIG`, `~/.kube/config`, or the Pod that it runs in.
    pub(crate) async fn connect(target: &Target) -> Result<Self, Failure> {
        let options = KubeConfigOptions { context: target.context.clone(), ..KubeConfigOptions::default() };
        let mut config = match &target.kubeconfig {
            Some(file) => {
                let kubeconfig = Kubeconfig::read_from(file).map_err(|error| {
                    Failure::error(format!("kubeconfig {} cannot be used: {}", file.display(), all(&error)))
                })?;
                Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(|error| {
                    Failure::error(format!("kubeconfig {} cannot be used: {}", file.display(), all(&error)))
                })?
            }
            None if target.context.is_some() => Config::from_kubeconfig(&options)
                .await
                .map_err(|error| Failure::error(format!("the kubeconfig cannot be used: {}", all(&error))))?,
            // Most users are not in a Pod, so the error about in-cluster configuration would mislead them.
            None => Config::infer().await.map_err(|error| {
                let why = std::error::Error::source(&error).map_or_else(|| all(&error), all);
                Failure::error(format!(
                    "no Kubernetes cluster is configured: {why}; set KUBECONFIG or --kubeconfig"
                ))
            })?,
        };
        let user = &mut config.auth_info;
        user.impersonate = target.as_user.clone().filter(|name| !name.is_empty()).or(user.impersonate.take());
        user.impersonate_uid = target.as_uid.clone().or(user.impersonate_uid.take());
        if !target.as_group.is_empty() {
            user.impersonate_groups = Some(target.as_group.clone());
        }
        if user.impersonate.is_none() && (target.as_uid.is_some() || !target.as_group.is_empty()) {
            return Err(Failure::with(code::USAGE, "--as-group and --as-uid need a user; add --as"));
        }
        config.connect_timeout = Some(Duration::from_secs(10));
        config.default_retry = false;
        // An empty value counts as unset, as in kubectl.
        let namespace = [target.namespace.clone(), Some(config.default_namespace.clone())]
            .into_iter()
            .flatten()
            .find(|namespace| !namespace.is_empty())
            .unwrap_or_else(|| "default".to_owned());
        let client = garage_holdfast::proxy::client(config).map_err(|error| {
            Failure::error(format!("the Kubernetes client could not be created: {error}"))
        })?;
        Ok(Self(site_requests::Api::new(client, namespace, HAND_FIELD_MANAGER)))
    }

    /// The sites that `status` shows.
    pub(crate) async fn sites(&self, name: Option<&str>, all: bool) -> Result<Vec<SiteView>, Failure> {
        if let Some(name) = name {
            if all {
                return Err(Failure::error("a name cannot be combined with --all-namespaces; use -n"));
            }
            return Ok(vec![self.site(name).await?]);
        }
        let (clusters, nodes): (Api<GarageCluster>, Api<GarageNode>) = if all {
            (Api::all(self.client.clone()), Api::all(self.client.clone()))
        } else {
            (self.api(), self.api())
        };
        let params = ListParams::default();
        let (found, nodes) = futures::try_join!(
            Box::pin(self.call("garageclusters", "", async { clusters.list(&params).await })),
            Box::pin(self.call("garagenodes", "", async { nodes.list(&params).await }))
        )?;
        if found.items.is_empty() {
            let place =
                if all { "any namespace".to_owned() } else { format!("namespace {:?}", self.namespace) };
            return Err(Failure::with(
                code::NOTHING,
                if all {
                    format!("no GarageCluster in {place}")
                } else {
                    format!("no GarageCluster in {place}; {ELSEWHERE}")
                },
            ));
        }
        Ok(found
            .items
            .into_iter()
            .map(|cluster| {
                let own = nodes.iter().filter(|n| n.metadata.namespace == cluster.metadata.namespace);
                let own = own.cloned().collect();
                SiteView::new(cluster, own)
            })
            .collect())
    }

    /// One site by its name.
    pub(crate) async fn site(&self, name: &str) -> Result<SiteView, Failure> {
        let (clusters, nodes): (Api<GarageCluster>, Api<GarageNode>) = (self.api(), self.api());
        let params = ListParams::default();
        let (cluster, nodes) = futures::try_join!(
            Box::pin(self.call("garageclusters", name, clusters.get(name))),
            Box::pin(self.call("garagenodes", "", async { nodes.list(&params).await }))
        )?;
        Ok(SiteView::new(cluster, nodes.items))
    }

    /// With a test's client.
    #[cfg(test)]
    pub(crate) fn with(client: kube::Client, namespace: &str) -> Self {
        Self(site_requests::Api::new(client, namespace.to_owned(), HAND_FIELD_MANAGER))
    }

    /// The selected namespace.
    pub(crate) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The operator's Deployments in all namespaces.
    pub(crate) async fn operators(&self) -> Result<Vec<Deployment>, Failure> {
        let ours = ListParams::default().labels(&format!("{}={}", label::APP_NAME, label::APP_NAME_HOLDFAST));
        Ok(self.call("deployments", "", Api::all(self.client.clone()).list(&ours)).await?.items)
    }

    /// A Lease, if it exists.
    pub(crate) async fn lease(&self, lease: &LeaseName) -> Result<Option<Lease>, Failure> {
        let api = Api::namespaced(self.client.clone(), &lease.namespace);
        self.call("leases", &lease.name, api.get_opt(&lease.name)).await
    }

    /// A site's Pods, and the Nodes of these and of its members.
    pub(crate) async fn machines(&self, site: &SiteView) -> Result<Machines, Failure> {
        let name = site.cluster.metadata.name.as_deref().unwrap_or_default();
        let own = ListParams::default().labels(&format!("{}={name}", label::CLUSTER));
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), site.namespace());
        let pods = self.call("pods", "", pods.list(&own)).await?.items;
        let of_members = site.members().filter_map(GarageNode::last_node).map(str::to_owned);
        let names: BTreeSet<String> =
            pods.iter().filter_map(node_of).map(str::to_owned).chain(of_members).collect();
        let api: &Api<Node> = &Api::all(self.client.clone());
        let reads = futures::stream::iter(names).map(|name| async move {
            let node = self.call("nodes", &name, api.get_opt(&name)).await?;
            Ok::<_, Failure>(node.map(|node| (name, node)))
        });
        let nodes: Vec<_> = reads.buffered(CONCURRENCY).try_collect().await?;
        Ok(Machines { pods, nodes: nodes.into_iter().flatten().collect() })
    }

    /// `namespace/name` of a site in the selected namespace.
    pub(crate) fn full_name(&self, name: &str) -> String {
        format!("{}/{name}", self.namespace)
    }

    /// The name of the only site of the namespace.
    pub(crate) async fn only(&self) -> Result<String, Failure> {
        self.only_or(code::ERROR).await
    }

    /// The same, with the exit code for a namespace that has several.
    pub(crate) async fn only_or(&self, code: u8) -> Result<String, Failure> {
        let sites = self.sites(None, false).await?;
        let names: Vec<&str> =
            sites.iter().filter_map(|site| site.cluster.metadata.name.as_deref()).collect();
        if let [name] = names[..] {
            return Ok(name.to_owned());
        }
        let (namespace, names) = (&self.namespace, names.join(", "));
        Err(Failure::with(
            code,
            format!("namespace {namespace:?} has more than one GarageCluster; name one of {names}"),
        ))
    }

    /// Writes the annotation that `plan` returns for a site, and prints the result. With `ask`, the user confirms first.
    ///
    /// The site may change while the user answers. It is then validated again, and the plan is applied only if it is still the
    /// one that was shown. Otherwise, after another user completed the replacement, the request would name the new disk.
    pub(crate) async fn perform(
        &self,
        name: &str,
        plan: impl Fn(&SiteView) -> Result<Plan, site_requests::Error>,
        ask: bool,
        mode: Mode,
    ) -> Result<(), Failure> {
        let dry_run = mode == Mode::DryRun;
        let mut site = Box::pin(self.site(name)).await?;
        let mut planned = plan(&site)?;
        for warning in &planned.warnings {
            eprintln!("warning: {warning}");
        }
        if ask {
            request::confirm(&planned)?;
        }
        let mut left = ATTEMPTS;
        while !Box::pin(self.write(&site, &planned, dry_run, left == 1)).await? {
            left -= 1;
            site = Box::pin(self.site(name)).await?;
            let Some(added) = request::added_warnings(&planned, plan(&site)?, ask) else {
                let what =
                    format!("{} changed in the meantime, so nothing was done: run it again", site.name());
                return Err(Failure::error(what));
            };
            for warning in added {
                eprintln!("warning: {warning}");
                planned.warnings.push(warning);
            }
        }
        print_result(&site, &planned, mode)
    }

    /// Sends a merge patch of a GarageCluster.
    pub(crate) async fn patch_site(
        &self,
        name: &str,
        patch: &serde_json::Value,
        dry_run: bool,
    ) -> Result<(), Failure> {
        let params = PatchParams {
            dry_run,
            field_manager: Some(HAND_FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let api: Api<GarageCluster> = self.api();
        self.call("garageclusters", name, api.patch(name, &params, &Patch::Merge(patch))).await.map(drop)
    }

    /// Sends a merge patch of a GarageNode.
    pub(crate) async fn patch_garage_node(
        &self,
        name: &str,
        patch: &serde_json::Value,
        dry_run: bool,
    ) -> Result<(), Failure> {
        let params = PatchParams {
            dry_run,
            field_manager: Some(HAND_FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let api: Api<GarageNode> = self.api();
        self.call("garagenodes", name, api.patch(name, &params, &Patch::Merge(patch))).await.map(drop)
    }

    /// A call with a deadline, and its error in one line.
    async fn call<T>(
        &self,
        resource: &str,
        name: &str,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, Failure> {
        Ok(self.0.call(resource, name, call).await?)
    }
}

impl std::ops::Deref for Cluster {
    type Target = site_requests::Api;

    fn deref(&self) -> &site_requests::Api {
        &self.0
    }
}

/// Prints what a plan changed.
fn print_result(site: &SiteView, plan: &Plan, mode: Mode) -> Result<(), Failure> {
    let changes =
        [(plan.key, &plan.value)].into_iter().chain(plan.also.iter().map(|(key, value)| (*key, value)));
    let what: Vec<String> = changes
        .map(|(key, value)| {
            value.as_ref().map_or_else(|| format!("{key} removed"), |value| format!("{key}={value}"))
        })
        .collect();
    let what = what.join("\n  ");
    let (dry, then) = match mode {
        Mode::DryRun => (" (dry run)", "  nothing was stored\n".to_owned()),
        Mode::Write => ("", format!("  next: {}\n", plan.then)),
        Mode::WriteAndWait => ("", String::new()),
    };
    print(&format!("{}: {}{dry}\n  {what}\n{then}", site.name(), plan.means))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;

    /// An API server whose site changes before each of so many writes, and how often it was asked to write.
    fn busy(changes: u32) -> (Cluster, Arc<AtomicU32>) {
        let writes = Arc::new(AtomicU32::new(0));
        let seen = writes.clone();
        let answer = move |request: http::Request<Body>| {
            let seen = seen.clone();
            async move {
                let site = |version: u32| {
                    json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "spec": {},
                        "metadata": {"name": "site-a", "namespace": "objects", "resourceVersion": version.to_string()}})
                };
                let (code, body) = if request.method() == http::Method::PATCH {
                    let version = seen.fetch_add(1, Ordering::SeqCst);
                    let body = request.into_body().collect_bytes().await.unwrap();
                    let written: Value = serde_json::from_slice(&body).unwrap();
                    assert_eq!(
                        written["metadata"]["resourceVersion"],
                        version.to_string(),
                        "as it was judged last"
                    );
                    let conflict = json!({"kind": "Status", "status": "Failure", "code": 409, "message": "changed", "reason": "Conflict"});
                    if version < changes { (409, conflict) } else { (200, site(version)) }
                } else if request.uri().path().ends_with("garagenodes") {
                    (
                        200,
                        json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNodeList", "metadata": {}, "items": []}),
                    )
                } else {
                    (200, site(seen.load(Ordering::SeqCst)))
                };
                let body = Body::from(body.to_string().into_bytes());
                Ok::<_, Infallible>(http::Response::builder().status(code).body(body).unwrap())
            }
        };
        let client = kube::Client::new(tower::service_fn(answer), "objects");
        (Cluster::with(client, "objects"), writes)
    }

    #[tokio::test]
    async fn a_plan_that_changed_meanwhile_is_not_applied() {
        let (cluster, writes) = busy(1);
        let changing = |site: &SiteView| {
            let version = site.cluster.metadata.resource_version.as_deref().unwrap();
            request::verify(
                site,
                false,
                format!("2000-01-0{}T00:00:00Z", 1 + version.parse::<u8>().unwrap()).parse().unwrap(),
            )
        };
        let failure = cluster.perform("site-a", changing, false, Mode::Write).await.unwrap_err();
        assert!(failure.what.contains("nothing was done"), "{}", failure.what);
        assert_eq!((failure.code, writes.load(Ordering::SeqCst)), (code::ERROR, 1));
    }

    #[tokio::test]
    async fn a_warning_that_quotes_a_changing_status_does_not_stop_a_request() {
        let (cluster, writes) = busy(2);
        let quoting = |site: &SiteView| {
            let mut plan = request::verify(site, false, jiff::Timestamp::UNIX_EPOCH)?;
            plan.warnings.extend(site.cluster.metadata.resource_version.clone());
            Ok(plan)
        };
        cluster.perform("site-a", quoting, false, Mode::Write).await.unwrap();
        assert_eq!(writes.load(Ordering::SeqCst), 3);
    }

    async fn verify(cluster: &Cluster) -> Result<(), Failure> {
        let now = jiff::Timestamp::UNIX_EPOCH;
        cluster.perform("site-a", |site| request::verify(site, false, now), false, Mode::Write).await
    }

    #[tokio::test]
    async fn a_site_that_changes_is_validated_again_a_limited_number_of_times() {
        for changes in [0, 1, ATTEMPTS - 1] {
            let (cluster, writes) = busy(changes);
            verify(&cluster).await.unwrap();
            assert_eq!(writes.load(Ordering::SeqCst), changes + 1);
        }
        let (cluster, writes) = busy(u32::MAX);
        let failure = verify(&cluster).await.unwrap_err();
        assert!(failure.what.contains("run it again"), "{}", failure.what);
        assert_eq!(writes.load(Ordering::SeqCst), ATTEMPTS);
    }
}
