//! A site on Nodes of its own, and clients that use it through its Service.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_tests::balancer::Balancer;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims;
use holdfast_tests::load::{Load, Pace, Store, content};
use holdfast_tests::site::{Member, Site, condition};
use holdfast_tests::times::sleep;
use serde_json::{Value, json};

use tokio::task::{JoinHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use crate::steps::{Admin, Result, WITHIN, eventually};

pub(crate) const REPLACED: &str = "DiskReplaced";
/// The smallest objects that have a block.
pub(crate) const SIZE: usize = 3500;
const PACE: Pace = Pace { object_size: SIZE, pause: Duration::from_millis(400), writers: 1 };

/// Returns the number of its reads, and their failures.
type Reader = JoinHandle<(u64, Vec<String>)>;

pub(crate) struct Fixture {
    pub admin: Admin,
    /// The objects from before the replacement.
    pub stored: Load,
    /// One opens a connection for each request, and the other keeps its connection.
    writers: [Load; 2],
    reader: Option<(CancellationToken, Reader)>,
    address: SocketAddr,
    _route: Balancer,
    _log: JoinSet<()>,
}

/// A site with one member on each Node, which is not applied yet.
pub(crate) fn site(name: &str, factor: usize, members: usize) -> Site {
    let spec = json!({"replication": {"factor": factor}, "network": {"rpcTimeout": "10s"}, "storage": {"nodeSelector": {"site": name}}});
    let claim_nodes = (1..=members).map(|number| format!("{name}-{number}")).collect();
    Site { namespace: name.to_owned(), claim_nodes, spec, ..Site::on_claims(assets::GARAGE) }
}

/// Gives the site its Nodes and volumes.
pub(crate) async fn prepare(bed: &Bed, site: &Site) -> Result<()> {
    bed.ensure_operator().await?;
    Ok(site.prepare(bed).await?)
}

impl Fixture {
    /// A site with 60 objects, under load.
    pub(crate) async fn new(bed: &Arc<Bed>, site: Site) -> Result<Self> {
        let mut own = Self::idle(bed, site).await?;
        own.start_clients(Duration::from_millis(100));
        Ok(own)
    }

    /// The same without clients.
    pub(crate) async fn idle(bed: &Arc<Bed>, site: Site) -> Result<Self> {
        prepare(bed, &site).await?;
        let own = Self::empty(bed, site).await?;
        own.stored.write(60, SIZE).await?;
        Ok(own)
    }

    pub(crate) async fn empty(bed: &Arc<Bed>, site: Site) -> Result<Self> {
        let admin = Admin { bed: bed.clone(), site };
        admin_apply(&admin, &json!({})).await?;
        let site = &admin.site;
        site.wait_up_within(bed, WITHIN).await?;
        let (route, address) = Balancer::for_clients(bed, &site.namespace, &site.name).await?;
        let mut log = JoinSet::new();
        log.spawn(narrate(bed.clone(), site.clone()));
        let members = site.members(bed).await?;
        let bucket = async |name| site.store(&members, name).await.map(|it| it.at(address).reconnecting());
        let load = |store: Store| Load::new(Arc::new(store));
        let writers = [load(bucket("fresh").await?.through_service(address)?), load(bucket("kept").await?)];
        let own = Self {
            stored: load(bucket("stored").await?),
            writers,
            reader: None,
            address,
            _route: route,
            _log: log,
            admin,
        };
        own.until_served().await?;
        Ok(own)
    }

    async fn until_served(&self) -> Result<()> {
        let (bed, site) = (&self.admin.bed, &self.admin.site);
        eventually("the Service has an endpoint", async || {
            Ok(site.endpoints(bed).await?.pop().ok_or("it has none")?)
        })
        .await?;
        eventually("a write succeeds", async || Ok(self.writers[0].write(1, SIZE).await?)).await
    }

    /// The reader asks for one stored object after the other.
    pub(crate) fn start_clients(&mut self, pause: Duration) {
        self.writers.iter_mut().for_each(|load| load.run(PACE));
        let (store, stop) = (self.stored.store().at(self.address).reconnecting(), CancellationToken::new());
        let (objects, stopped) = (self.stored.objects() as u64, stop.clone());
        let task = tokio::spawn(async move {
            let (mut read, mut failures) = (0, Vec::new());
            while !stopped.is_cancelled() {
                let key = format!("object-{:06}-{SIZE}", read * 7919 % objects);
                match store.get(&key).await {
                    Ok(got) if got == content(&key, SIZE) => {}
                    Ok(_) => failures.push(format!("{key} came back different")),
                    Err(error) => failures.push(error.to_string()),
                }
                read += 1;
                sleep(pause).await;
            }
            (read, failures)
        });
        self.reader = Some((stop, task));
    }

    /// Returns every failure.
    pub(crate) async fn stop_clients(&mut self) -> Result<Vec<String>> {
        let (stop, task) = self.reader.take().ok_or("the clients do not run")?;
        stop.cancel();
        let (read, mut failures) = task.await?;
        let not_found = failures.iter().filter(|it| it.ends_with("404 Not Found")).count();
        println!(
            "{}: {read} reads of stored objects, {} failed, {not_found} with 404",
            self.admin.site.namespace,
            failures.len()
        );
        for load in &mut self.writers {
            let report = load.stop().await;
            println!("{}: {report:?}", self.admin.site.namespace);
            assert!(read > 0 && report.read > 0);
            failures.extend(report.failures);
        }
        Ok(failures)
    }

    /// No request has failed, and every acknowledged object is read back at the first attempt.
    pub(crate) async fn finish(&mut self) -> Result<()> {
        assert_eq!(self.stop_clients().await?, [""; 0]);
        self.read_back().await
    }

    /// Runs `steps` beside the client that opens a connection for each request. None of its requests may fail.
    pub(crate) async fn with_new_connections(
        &mut self,
        steps: impl AsyncFnOnce(&Self) -> Result<()>,
    ) -> Result<()> {
        // N155: on a site that is only seconds old, a new member leaves the Service without an endpoint.
        eventually("a member has the label of the Service", async || {
            let pods = self.admin.kubectl("get pods -l garage.rajsingh.info/api-serving -o name").await?;
            if pods.trim().is_empty() { Err("none has".into()) } else { Ok(()) }
        })
        .await?;
        self.writers[0].run(PACE);
        steps(self).await?;
        let report = self.writers[0].stop().await;
        assert!(report.read > 0 && report.failures.is_empty(), "{report:?}");
        Ok(())
    }

    pub(crate) async fn read_back(&self) -> Result<()> {
        for load in self.writers.iter().chain([&self.stored]) {
            load.verify().await?;
        }
        Ok(())
    }

    /// While the writers run.
    pub(crate) async fn read_back_stored(&self) -> Result<()> {
        Ok(self.stored.verify().await.map(drop)?)
    }

    /// Applies the site's manifest with these annotations, as a Git tool would.
    pub(crate) async fn apply(&self, annotations: Value) -> Result<()> {
        admin_apply(&self.admin, &annotations).await
    }

    pub(crate) fn set_class(&mut self, class: &str) {
        let volume = json!({"storageClassName": class});
        json_patch::merge(
            &mut self.admin.site.spec,
            &json!({"storage": {"metadata": volume, "data": volume}}),
        );
    }

    /// Gives a Node an empty set of volumes.
    pub(crate) async fn add_volumes(&self, node: &str, set: &str, class: &str) -> Result<()> {
        let (bed, label) = (&self.admin.bed, format!("site={}", self.admin.site.namespace));
        claims::add_volumes_of(bed, node, set, class, claims::VOLUMES).await?;
        Ok(bed.kubectl(&["label", "--overwrite", "node", node, &label]).await.map(drop)?)
    }

    /// Erases a set of volumes, so that nothing can be read from it.
    pub(crate) fn wipe(&self, node: &str, set: &str) -> Result<()> {
        for (volume, _) in claims::VOLUMES {
            self.admin.bed.disks.wipe(node, &claims::path(set, volume))?;
        }
        Ok(())
    }

    /// Waits until the GarageCluster is as `is_reached` wants it, and returns it.
    pub(crate) async fn until(&self, what: &str, is_reached: impl Fn(&Value) -> bool) -> Result<Value> {
        let check = |site: &Value| {
            if is_reached(site) { Ok(site.clone()) } else { Err(condition(site, REPLACED).to_string()) }
        };
        Ok(self.admin.site.wait(&self.admin.bed, what, WITHIN, check).await?)
    }

    /// Waits until the message of `DiskReplaced` has these words, and returns it.
    pub(crate) async fn reports(&self, words: &str) -> Result<String> {
        let message =
            |site: &Value| condition(site, REPLACED)["message"].as_str().unwrap_or_default().to_owned();
        Ok(message(&self.until(words, |site| message(site).contains(words)).await?))
    }

    /// Waits until the removal of a member is in one of these phases.
    pub(crate) async fn removal_of(&self, member: &str, phases: &[&str]) -> Result<()> {
        let is_reached = |site: &Value| {
            let removal = &site["status"]["memberRemoval"]["current"];
            removal["member"] == member && phases.iter().any(|phase| removal["phase"] == *phase)
        };
        self.until(&format!("{member} is in {phases:?}"), is_reached).await.map(drop)
    }

    /// Waits until exactly these members exist, run and have a role.
    pub(crate) async fn has_members(&self, names: &[&str]) -> Result<Vec<Member>> {
        let (bed, site) = (&self.admin.bed, &self.admin.site);
        let mut wanted = names.to_vec();
        wanted.sort_unstable();
        eventually(&format!("the members are {names:?}"), async || {
            let listed = self.admin.kubectl("get garagenodes -o jsonpath={.items[*].metadata.name}").await?;
            let (members, record) = (site.members(bed).await?, self.admin.replacement().await?);
            let is_open = !["", "Done", "Cancelled"].contains(&record["step"].as_str().unwrap_or_default());
            if listed != wanted.join(" ") || members.len() != names.len() || is_open {
                return Err(
                    format!("{listed}: {}", condition(&site.get(&bed.client).await?.data, REPLACED)).into()
                );
            }
            let roles = site.role_ids(&members[0]).await?;
            if roles.len() == names.len() { Ok(()) } else { Err(format!("{roles:?}").into()) }
        })
        .await?;
        site.wait_condition(bed, "NodeLocalPoolsReady", "True", WITHIN).await?;
        Ok(site.members(bed).await?)
    }

    pub(crate) async fn successor(&self) -> Result<String> {
        eventually("a successor is named", async || {
            let record = self.admin.replacement().await?;
            let name = record["successor"]
                .as_str()
                .filter(|_| record["step"] != "Done" && record["step"] != "Cancelled");
            Ok(name.ok_or("there is none")?.to_owned())
        })
        .await
    }

    /// Deletes the GarageCluster and applies its manifest again. Clients pause meanwhile.
    pub(crate) async fn prune(&mut self, annotations: Value, also: Option<&str>) -> Result<()> {
        let has_clients = self.reader.is_some();
        if has_clients {
            self.finish().await?;
        }
        self.admin.kubectl("delete garagecluster site-a --cascade=foreground --timeout=10m").await?;
        if let Some(object) = also {
            self.admin.kubectl(&format!("delete {object}")).await?;
        }
        self.apply(annotations).await?;
        self.until_served().await?;
        eventually("every object is read", async || self.read_back().await).await?;
        if has_clients {
            self.start_clients(Duration::from_millis(100));
        }
        Ok(())
    }
}

/// Prints each message of `DiskReplaced`, so that the log of a failure shows how far the replacement came.
async fn narrate(bed: Arc<Bed>, site: Site) {
    let (begun, mut last) = (Instant::now(), Value::Null);
    loop {
        if let Ok(cluster) = site.get(&bed.client).await {
            let message = condition(&cluster.data, REPLACED)["message"].clone();
            if message != std::mem::replace(&mut last, message.clone()) {
                println!("{} after {} s: {message}", site.namespace, begun.elapsed().as_secs());
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn admin_apply(Admin { bed, site }: &Admin, annotations: &Value) -> Result<()> {
    let mut cluster = site.garage_cluster();
    let named = annotations.as_object().into_iter().flatten();
    cluster["metadata"]["annotations"] =
        named.map(|(key, value)| (format!("garage.rajsingh.info/{key}"), value.clone())).collect();
    // Another test may be killing the operator, which also serves the webhook.
    eventually("the manifest is admitted", async || {
        if site.get(&bed.client).await.is_err() && annotations == &json!({}) {
            return Ok(bed.apply(&site.manifest()?).await?);
        }
        Ok(bed.apply(&cluster.to_string()).await?)
    })
    .await
    .map(drop)
}
