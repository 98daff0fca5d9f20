//! Inspects the operator in the test environment: its leader, its writes and its logs.

use std::io::{Read as _, Seek as _, SeekFrom};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::agent::Agent;
use crate::bed::{Bed, RELEASE_TAG, assets};
use crate::deadline::Deadline;
use crate::error::{Doing as _, Error, Result};
use crate::site::Site;
use crate::times::sleep;

/// The namespace that [`Bed::install`] installs into; also the release's name.
pub const NAMESPACE: &str = "garage-holdfast";

const ON_ITS_OWN_NODES: &str = "nodeSelector.bed/role=infra";

/// A replica of the operator.
pub struct Replica {
    /// The agent of its Node.
    pub agent: Arc<Agent>,
    /// The Pod's name.
    pub pod: String,
}

impl Bed {
    /// Installs the operator unless an earlier test did. It gets its own Nodes, so that faults of storage Nodes do not affect it.
    pub async fn ensure_operator(&self) -> Result<()> {
        let _alone = self.creating.lock().await;
        if !self.replicas().await?.is_empty() {
            return Ok(());
        }
        self.add_operator_nodes().await?;
        self.install(&[ON_ITS_OWN_NODES]).await.map(drop)
    }

    /// Installs the last release with its own chart, on the same Nodes.
    pub async fn install_last_release(&self) -> Result<()> {
        self.add_operator_nodes().await?;
        let chart = assets::last_release()?.join("charts/garage-holdfast");
        self.install_from(&chart, &[], &[ON_ITS_OWN_NODES, &format!("image.tag={RELEASE_TAG}")])
            .await
            .map(drop)
    }

    async fn add_operator_nodes(&self) -> Result<()> {
        for node in ["infra-1", "infra-2"] {
            self.add_node(node, &[("bed/role", "infra")]).await?;
        }
        Ok(())
    }

    /// Installs or upgrades it on the Nodes of [`Self::ensure_operator`], and overrides what kubectl has changed.
    pub async fn reinstall(&self, set: &[&str]) -> Result<()> {
        self.install_with(&["--force-conflicts"], &[&[ON_ITS_OWN_NODES], set].concat()).await?;
        self.wait_serving(Duration::from_secs(120)).await
    }

    /// Waits until every replica itself answers that it is ready. After an outage of the API server, the status of a Pod and the
    /// endpoints of the webhooks may still be those from before.
    pub async fn wait_serving(&self, within: Duration) -> Result<()> {
        Deadline::new(within, Duration::from_secs(1)).retry("every replica serves", || self.all_serve()).await
    }

    async fn all_serve(&self) -> Result<()> {
        let pods = self.operator_pods().await?;
        if pods.is_empty() {
            return Err(Error::other("the operator has no Pod"));
        }
        for pod in pods {
            let name = pod.name_any();
            let url =
                metrics_url(&pod, "readyz").ok_or_else(|| Error::other(format!("{name} has no address")))?;
            let request = crate::http::client().get(url);
            let answer = request.timeout(Duration::from_secs(5)).send().await;
            answer
                .and_then(reqwest::Response::error_for_status)
                .map_err(|error| Error::other(format!("{name} is not ready: {error}")))?;
        }
        Ok(())
    }

    async fn operator_pods(&self) -> Result<Vec<Pod>> {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), NAMESPACE);
        let ours = ListParams::default().labels("app.kubernetes.io/name=garage-holdfast");
        let pods = pods.list(&ours).await.doing(|| "listing the operator's Pods")?;
        Ok(pods.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()).collect())
    }

    /// The metrics pages of all replicas, one after the other.
    pub async fn operator_metrics(&self) -> Result<String> {
        let mut pages = String::new();
        for url in self.operator_pods().await?.iter().filter_map(|pod| metrics_url(pod, "metrics")) {
            let page = async { crate::http::get(&url).await?.error_for_status()?.text().await };
            pages += &page.await.map_err(|error| Error::other(format!("{url}: {error}")))?;
        }
        Ok(pages)
    }

    /// The replicas whose Pods are bound to a Node.
    pub async fn replicas(&self) -> Result<Vec<Replica>> {
        let pods = self.operator_pods().await?;
        pods.into_iter()
            .filter_map(|pod| Some((pod.name_any(), pod.spec?.node_name?)))
            .map(|(pod, node)| Ok(Replica { agent: self.agent(&node)?, pod }))
            .collect()
    }

    /// The replica that leads now.
    pub async fn leader(&self) -> Result<Replica> {
        self.replica_of(&self.lease().await?.holder_identity.unwrap_or_default()).await
    }

    fn leases(&self) -> Api<Lease> {
        Api::namespaced(self.client.clone(), NAMESPACE)
    }

    async fn lease(&self) -> Result<LeaseSpec> {
        let lease = self.leases().get(NAMESPACE).await.doing(|| "reading the operator's Lease")?;
        Ok(lease.spec.unwrap_or_default())
    }

    async fn replica_of(&self, holder: &str) -> Result<Replica> {
        let found = self.replicas().await?.into_iter().find(|replica| holder.starts_with(&replica.pod));
        found.ok_or_else(|| Error::other(format!("no replica leads (the Lease says {holder:?})")))
    }

    /// Sends a signal to the leader and says which Pod it was.
    pub async fn signal_leader(&self, signal: nix::sys::signal::Signal) -> Result<String> {
        let leader = self.leader().await?;
        leader.agent.signal(NAMESPACE, &leader.pod, signal)?;
        Ok(leader.pod)
    }

    /// Kills the leader, and shortens its Lease so that the next one begins within seconds. It is for tests that kill many leaders,
    /// and whose subject is not the election. It does nothing while the last leader that it killed has no successor.
    pub async fn replace_leader(&self) -> Result<()> {
        // Time for a request of the killed process to end.
        const SECONDS: i32 = 2;
        let lease = self.lease().await?;
        if lease.lease_duration_seconds == Some(SECONDS) {
            return Ok(());
        }
        let holder = lease.holder_identity.unwrap_or_default();
        let leader = self.replica_of(&holder).await?;
        leader.agent.signal(NAMESPACE, &leader.pod, nix::sys::signal::Signal::SIGKILL)?;
        // The identity is that of one process, so the Lease of a successor is never shortened.
        let patch = serde_json::from_value(json!([
            {"op": "test", "path": "/spec/holderIdentity", "value": holder},
            {"op": "replace", "path": "/spec/leaseDurationSeconds", "value": SECONDS},
        ]));
        let patch = Patch::<()>::Json(patch.map_err(|error| Error::other(error.to_string()))?);
        let patched = self.leases().patch(NAMESPACE, &PatchParams::default(), &patch).await;
        patched.map(drop).doing(|| "shortening the operator's Lease")
    }

    /// Kills the leader repeatedly, each time after a new write since the mark, so that it makes little progress in between.
    pub async fn kill_leaders(&self, mark: u64, times: u32) -> Result<()> {
        let (mut killed, mut seen) = (0, 0);
        while killed < times {
            tokio::time::sleep(Duration::from_millis(50)).await;
            let writes = self.operator_writes_since(mark)?.len();
            if writes > seen && self.signal_leader(nix::sys::signal::Signal::SIGKILL).await.is_ok() {
                (seen, killed) = (writes, killed + 1);
            }
        }
        Ok(())
    }

    /// Triggers reconciles of a site until three in a row change nothing but a status.
    pub async fn wait_until_idle(&self, site: &Site, within: Duration) -> Result<()> {
        let deadline = Instant::now() + within;
        let pause = async |waited_for: &str| {
            sleep(Duration::from_millis(500)).await;
            let late = || Error::other(format!("waited {within:?} for {waited_for}"));
            if Instant::now() < deadline { Ok(()) } else { Err(late()) }
        };
        while let Err(nobody) = self.leader().await {
            pause(&format!("a leader: {nobody}")).await?;
        }
        let begins_a_reconcile = |event: &Value| {
            let object = &event["objectRef"];
            is_operator_request(event)
                && event["verb"] == "get"
                && object["resource"] == "garageclusters"
                && object["name"] == site.name.as_str()
        };
        // A reconcile has ended when the next one begins.
        let (mut begun, mut quiet_since) = (0, self.audit_mark()?);
        while begun <= 3 {
            let mark = self.audit_mark()?;
            let label = format!("bed/touched={mark}");
            self.kubectl(&[
                "-n",
                &site.namespace,
                "label",
                "--overwrite",
                "garagecluster",
                &site.name,
                &label,
            ])
            .await?;
            while !self.audited_since(mark)?.iter().any(begins_a_reconcile) {
                pause("a pass").await?;
            }
            let writes = self.operator_writes_since(quiet_since)?;
            begun += 1;
            if let Some((write, _)) = writes.iter().find(|(write, _)| !write.contains("/status ")) {
                (begun, quiet_since) = (0, self.audit_mark()?);
                pause(&format!("an end of the operator's writes, such as {write}")).await?;
            }
        }
        Ok(())
    }

    /// Where the audit log ends now, for [`Self::audited_since`].
    pub fn audit_mark(&self) -> Result<u64> {
        let log = &self.control_plane.audit_log;
        Ok(std::fs::metadata(log).doing(|| format!("reading {}", log.display()))?.len())
    }

    /// The audit events since a mark: every write, with what was written to objects of the operator's group, and the operator's own
    /// reads.
    pub fn audited_since(&self, mark: u64) -> Result<Vec<Value>> {
        let log = &self.control_plane.audit_log;
        let read = || -> std::io::Result<String> {
            let mut file = std::fs::File::open(log)?;
            file.seek(SeekFrom::Start(mark))?;
            let mut text = String::new();
            file.read_to_string(&mut text)?;
            Ok(text)
        };
        let text = read().doing(|| format!("reading {}", log.display()))?;
        Ok(text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
    }

    /// The operator's writes since a mark, as `verb resource/subresource name`, each with its body (null outside of the operator's
    /// API group). Leases, Events and the dry runs of new Pods are excluded.
    pub fn operator_writes_since(&self, mark: u64) -> Result<Vec<(String, Value)>> {
        let events = self.audited_since(mark)?;
        Ok(events
            .into_iter()
            .filter(is_operator_request)
            .filter(|event| {
                !matches!(event["verb"].as_str(), Some("get" | "list" | "watch"))
                    && !matches!(event["objectRef"]["resource"].as_str(), Some("leases" | "events"))
                    && !event["requestURI"]
                        .as_str()
                        .is_some_and(|uri| uri.contains("/pods?") && uri.contains("dryRun=All"))
            })
            .map(|mut event| {
                let (verb, object) = (&event["verb"], &event["objectRef"]);
                let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                let sub = object["subresource"].as_str().map_or_default(|sub| format!("/{sub}"));
                let write =
                    format!("{} {}{sub} {}", text(verb), text(&object["resource"]), text(&object["name"]));
                (write, event["requestObject"].take())
            })
            .collect())
    }
}

/// Whether an audit event is a request of the operator itself.
pub fn is_operator_request(event: &Value) -> bool {
    event["user"]["username"] == format!("system:serviceaccount:{NAMESPACE}:garage-holdfast").as_str()
}

/// A page on the port `metrics` of one of the operator's Pods.
pub(crate) fn metrics_url(pod: &Pod, page: &str) -> Option<String> {
    let ip = pod.status.as_ref()?.pod_ip.as_ref()?;
    let containers = &pod.spec.as_ref()?.containers;
    let mut ports = containers.iter().flat_map(|container| container.ports.iter().flatten());
    let port = ports.find(|port| port.name.as_deref() == Some("metrics"))?.container_port;
    Some(format!("http://{ip}:{port}/{page}"))
}
