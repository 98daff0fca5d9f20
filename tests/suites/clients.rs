//! Every endpoint of a site's Service answers correctly while members stop and start.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::try_join_all;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Store, content};
use holdfast_tests::service::{HOLD, REPLACE};
use holdfast_tests::site::{Pool, Site};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::times::sleep;
use holdfast_tests::{Error, test};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

const STEP_TIMEOUT: Duration = Duration::from_secs(600);
const OUT_OF_SERVICE: &str = "NodeLocalOutOfService";
/// How long a client may take to learn of a new endpoint.
const ENDPOINT_DELAY: Duration = Duration::from_secs(2);
const OBJECT: &str = "known-40000";

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(
                Soak,
                every_endpoint_serves_through_a_hold_a_swap_and_a_refill_on_the_newest_and_the_oldest_garage
            ),
            test!(Soak, the_service_keeps_serving_while_the_operator_is_down),
        ],
    )
}

/// Reads a known object through every endpoint, all the time.
struct Reader {
    stop: CancellationToken,
    read: Arc<AtomicUsize>,
    task: JoinHandle<Vec<String>>,
}

impl Reader {
    async fn start(bed: &Arc<Bed>, site: &Site, bucket: &str) -> Result<Self, Error> {
        let members = site.members(bed).await?;
        let store = site.store(&members, bucket).await?;
        store.put(OBJECT, content(OBJECT, 40_000)).await?;
        let (stop, bed, site) = (CancellationToken::new(), bed.clone(), site.clone());
        let (stopped, read) = (stop.clone(), Arc::new(AtomicUsize::new(0)));
        let answered = read.clone();
        let task = tokio::spawn(async move {
            let (mut since, mut wrong) = (BTreeMap::<IpAddr, Instant>::new(), Vec::new());
            while !stopped.is_cancelled() {
                tokio::time::sleep(Duration::from_millis(200)).await;
                // The API server may be busy; Garage's answers are what counts.
                let Ok(now) = site.endpoints(&bed).await else { continue };
                since.retain(|endpoint, _| now.contains(endpoint));
                for endpoint in &now {
                    let known = *since.entry(*endpoint).or_insert_with(Instant::now);
                    if known.elapsed() < ENDPOINT_DELAY {
                        continue;
                    }
                    let answer = right(&store, *endpoint).await;
                    answered.fetch_add(1, Ordering::Relaxed);
                    if let Err(why) = answer
                        // Clients no longer use an endpoint that was removed meanwhile.
                        && let Ok(after) = site.endpoints(&bed).await
                        && after.contains(endpoint)
                    {
                        wrong.push(format!("{why}; endpoints: {after:?}"));
                    }
                }
            }
            wrong
        });
        Ok(Self { stop, read, task })
    }

    /// Waits for this many further responses.
    async fn reads(&self, more: usize) {
        let (wanted, deadline) = (self.read.load(Ordering::Relaxed) + more, Instant::now() + STEP_TIMEOUT);
        while self.read.load(Ordering::Relaxed) < wanted {
            assert!(Instant::now() < deadline, "fewer than {more} answers");
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Asserts that there were responses and that all were correct. After a peer fails silently, one may take an RPC timeout.
    async fn all_right(self) {
        let deadline = Instant::now() + Duration::from_secs(120);
        while self.read.load(Ordering::Relaxed) < 5 && Instant::now() < deadline {
            sleep(Duration::from_millis(200)).await;
        }
        self.stop.cancel();
        let (wrong, read) = (self.task.await.unwrap(), self.read.load(Ordering::Relaxed));
        assert!(
            wrong.is_empty(),
            "{} of {read} answers were wrong, the first: {:#?}",
            wrong.len(),
            &wrong[..wrong.len().min(5)]
        );
        assert!(read >= 5, "only {read} answers");
    }
}

async fn right(store: &Store, endpoint: IpAddr) -> Result<(), String> {
    let got =
        store.get_at(SocketAddr::new(endpoint, 3900), OBJECT).await.map_err(|error| error.to_string())?;
    if got == content(OBJECT, 40_000) { Ok(()) } else { Err(format!("{endpoint} answered another object")) }
}

/// Waits until clients are sent to exactly these Nodes.
async fn sent_to(bed: &Bed, site: &Site, nodes: &[&str]) -> TestResult {
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_millis(500));
    loop {
        let (members, now) = (site.members(bed).await?, site.endpoints(bed).await?);
        let seen: Vec<&str> = members
            .iter()
            .filter(|member| now.contains(&member.ip))
            .map(|member| member.node.as_str())
            .collect();
        if seen == nodes && now.len() == nodes.len() {
            return Ok(());
        }
        deadline.pause(format!("clients are sent to {seen:?} ({now:?}), not to {nodes:?}")).await?;
    }
}

fn site(number: usize, garage: &str) -> Site {
    let mut site = Site::new(garage);
    (site.namespace, site.name) = (format!("objects-{number}"), format!("site-{number}"));
    let nodes: Vec<String> = (1..=3).map(|node| format!("kn-{number}{node}")).collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    site.pools = vec![Pool::new(&format!("fast-{number}"), &nodes)];
    site.spec = json!({
        "network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"},
        "storage": {"podDisruptionBudget": {"enabled": true}},
    });
    site
}

async fn every_endpoint_serves_through_a_hold_a_swap_and_a_refill_on_the_newest_and_the_oldest_garage(
    bed: Arc<Bed>,
) -> TestResult {
    bed.ensure_operator().await?;
    let sites = [assets::GARAGE, assets::OLDEST_GARAGE].into_iter().enumerate();
    let both = sites.map(|(number, garage)| {
        let bed = bed.clone();
        async move {
            let site = site(number, garage);
            site.bring_up(&bed).await?;
            serviced(&bed, &site).await
        }
    });
    try_join_all(both).await.map(drop)
}

async fn serviced(bed: &Arc<Bed>, site: &Site) -> TestResult {
    let nodes = site.nodes();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    let member_name = format!("{}/{}", site.pools[0].name, nodes[2]);
    sent_to(bed, site, &nodes).await?;
    let load = Load::new(Arc::new(site.store(&site.members(bed).await?, "kept").await?));
    load.write(20, 40_000).await?;
    let reader = Reader::start(bed, site, "during-the-service").await?;
    site.verify(bed, "before-the-service", STEP_TIMEOUT).await?;
    site.annotate(bed, HOLD, Some(&member_name)).await?;
    site.wait_reason(bed, OUT_OF_SERVICE, "SafeToService", STEP_TIMEOUT).await?;
    sent_to(bed, site, &nodes[..2]).await?;
    let old = site.identity(bed, nodes[2]).await?;
    site.swap_disks(bed, nodes[2])?;
    site.annotate(bed, HOLD, None).await?;
    site.wait_reason(bed, OUT_OF_SERVICE, "DifferentIdentity", STEP_TIMEOUT).await?;
    // It runs without a role and without keys until the administrator acts.
    bed.wait_until_idle(site, STEP_TIMEOUT).await?;
    sent_to(bed, site, &nodes[..2]).await?;
    site.annotate(bed, REPLACE, Some(&format!("{member_name}/{old}"))).await?;
    site.wait_reason(bed, "NodeLocalIdentityReplaced", "Replaced", STEP_TIMEOUT).await?;
    sent_to(bed, site, &nodes).await?;
    reader.all_right().await;
    let (new, members) = (site.identity(bed, nodes[2]).await?, site.members(bed).await?);
    let roles = site.role_ids(&members[0]).await?;
    assert!(roles.contains(&new) && !roles.contains(&old) && roles.len() == 3, "{roles:?}");
    site.verify(bed, "after-the-service", STEP_TIMEOUT).await?;
    the_budget_is_computed(bed, site).await?;
    load.store().use_members(&members);
    assert_eq!(load.verify().await?, 20);
    Ok(())
}

/// Kubernetes' disruption controller reports `SyncFailed` for a budget that it cannot compute.
async fn the_budget_is_computed(bed: &Bed, site: &Site) -> TestResult {
    // It opens when the site has caught up.
    let wait = ["wait", "--for=jsonpath={.status.disruptionsAllowed}=1", "--timeout=10m"];
    bed.kubectl(&[&["-n", &site.namespace], &wait[..], &["pdb", &site.name]].concat()).await?;
    let budget = bed.kubectl(&["-n", &site.namespace, "get", "pdb", &site.name, "-o", "json"]).await?;
    let budget: Value = serde_json::from_str(&budget)?;
    assert_eq!(
        (&budget["spec"]["minAvailable"], &budget["status"]["expectedPods"]),
        (&json!(2), &json!(3)),
        "{budget}"
    );
    assert!(!budget["status"]["conditions"].to_string().contains("SyncFailed"), "{budget}");
    Ok(())
}

async fn the_service_keeps_serving_while_the_operator_is_down(bed: Arc<Bed>) -> TestResult {
    let site = site(0, assets::GARAGE);
    let members = site.members(&bed).await?;
    let scale = async |replicas: &str| {
        let replicas = format!("--replicas={replicas}");
        bed.kubectl(&["-n", "garage-holdfast", "scale", "deployment", "garage-holdfast", &replicas]).await
    };
    scale("0").await?;
    let reader = Reader::start(&bed, &site, "without-the-product").await?;
    // One machine fails silently, and one Pod is deleted. Kubernetes removes both endpoints without the operator.
    bed.kubectl(&["-n", &site.namespace, "delete", "pod", &members[1].pod]).await?;
    sent_to(&bed, &site, &["kn-01", "kn-03"]).await?;
    reader.reads(100).await;
    reader.all_right().await;
    scale("2").await?;
    sent_to(&bed, &site, &["kn-01", "kn-02", "kn-03"]).await
}
