//! The cost of reconciling idle sites: `make bench`.
//!
//! One process serves the sites (an API server and Admin APIs over TCP). A second one runs the reconciler, whose CPU
//! time and memory are measured. Each reconciliation reads Kubernetes and Garage, decides, and compares the status.
//! Eight run at once, as in the controller. Without `--bench`, one short round checks correctness only.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::cast_precision_loss, missing_docs)]

#[path = "../../../crds/benches/common/clock.rs"]
mod clock;
mod sites;

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use clock::spent;
use futures::{StreamExt, stream};
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_reconciler::controllers::cluster::{Metrics, Passes, Settings};
use holdfast_reconciler::site;
use kube::runtime::reflector::ObjectRef;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// What one process measured.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Measurements {
    clusters: usize,
    nodes: usize,
    passes: u64,
    /// Processor time of a reconcile, in microseconds: the first tenth of the reconciles, and the last one.
    early: f64,
    late: f64,
    /// Of all.
    pass: f64,
    /// Resident bytes: with filled caches, after the first tenth of the reconciles, and at the end.
    filled: u64,
    begun: u64,
    ended: u64,
    /// Of one reconcile: reads of Kubernetes, calls of Garage.
    reads: f64,
    calls: f64,
    /// Writes of all reconciles after the first ones.
    writes: u64,
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = |at: usize| arguments[at].parse::<usize>().unwrap();
    match arguments.first().map(String::as_str) {
        Some("sites") => sites::serve(number(1), number(2)),
        Some("settle") => block_on(async {
            let reconciler = Reconciler::start(&arguments[1]).await;
            reconciler.round(number(2) * reconciler.all.len()).await;
        }),
        Some("measure") => println!("{}", json!(measure(number(1), number(2), number(3)))),
        _ if arguments.iter().any(|argument| argument == "--bench") => long(&arguments),
        _ => short(),
    }
}

/// This program in another role.
fn role(arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
    command
}

/// Ends with the process that began it.
struct Sites(Child, String);

impl Sites {
    fn start(clusters: usize, nodes: usize) -> Self {
        let mut child = role(&["sites", &clusters.to_string(), &nodes.to_string()]).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let address = line.trim().strip_prefix("serves ").expect("the sites are not served").to_owned();
        let sites = Self(child, address);
        // Another process writes the initial status, so that nothing is left to write here. It also writes the ledger, of which
        // a reconcile adds eight entries.
        let rounds = (3 + nodes.div_ceil(8)).to_string();
        assert!(role(&["settle", &sites.1, &rounds]).status().unwrap().success());
        sites
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn resident() -> u64 {
    let text = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() * 1024
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// The operator's reconciler, with filled caches.
struct Reconciler {
    client: kube::Client,
    passes: Passes,
    all: Vec<ObjectRef<GarageCluster>>,
}

impl Reconciler {
    async fn start(address: &str) -> Self {
        let url = format!("http://{address}").parse().unwrap();
        let client = kube::Client::try_from(kube::Config::new(url)).unwrap();
        let settings = Settings { pools: site::Settings::default(), short_waits: false };
        let metrics = Metrics::register(&mut prometheus_client::registry::Registry::default());
        let passes = Passes::start(client.clone(), settings, metrics).await.unwrap();
        let all = passes.clusters();
        Self { client, passes, all }
    }

    /// Runs this many reconciles, taking the clusters in turn.
    async fn round(&self, count: usize) {
        stream::iter(self.all.iter().cycle().take(count))
            .map(|cluster| self.passes.pass(cluster.clone()))
            .buffer_unordered(8)
            .for_each(|result| async { result.unwrap() })
            .await;
    }

    /// Reads, calls and writes since it was asked last.
    async fn counts(&self) -> [u64; 3] {
        let request = http::Request::get("/counts").body(Vec::new()).unwrap();
        self.client.request(request).await.unwrap()
    }
}

/// About `wanted` reconciles over all clusters.
fn measure(clusters: usize, nodes: usize, wanted: usize) -> Measurements {
    let sites = Sites::start(clusters, nodes);
    block_on(async {
        let reconciler = Reconciler::start(&sites.1).await;
        assert_eq!(reconciler.all.len(), clusters);
        let filled = resident();
        // Each asks who is there.
        reconciler.round(clusters).await;
        reconciler.counts().await;
        let each = (wanted / 10).next_multiple_of(clusters);
        let mut parts = Vec::new();
        let mut begun = 0;
        while parts.len() * each < wanted || parts.len() < 2 {
            let before = spent();
            reconciler.round(each).await;
            parts.push(spent().saturating_sub(before).as_secs_f64() * 1e6 / each as f64);
            if begun == 0 {
                begun = resident();
            }
        }
        let done = parts.len() * each;
        let [reads, calls, writes] = reconciler.counts().await;
        Measurements {
            clusters,
            nodes,
            passes: done as u64,
            early: parts[0],
            late: parts[parts.len() - 1],
            pass: parts.iter().sum::<f64>() / parts.len() as f64,
            filled,
            begun,
            ended: resident(),
            reads: reads as f64 / done as f64,
            calls: calls as f64 / done as f64,
            writes,
        }
    })
}

/// The same in a separate process with a fresh heap.
fn measured(clusters: usize, nodes: usize, wanted: usize) -> Measurements {
    let numbers = [clusters, nodes, wanted].map(|n| n.to_string());
    let child = role(&["measure", &numbers[0], &numbers[1], &numbers[2]]).spawn().unwrap();
    let output = child.wait_with_output().unwrap();
    let measurements: Measurements = serde_json::from_slice(&output.stdout).expect("nothing was measured");
    assert!(
        measurements.passes > 0 && measurements.pass > 0.0 && measurements.calls >= 5.0,
        "{measurements:?}"
    );
    assert_eq!(measurements.writes, 0, "nothing changes, and yet it is written: {measurements:?}");
    measurements
}

/// A short round ends before the operator's timers expire, and a long one does not.
fn later_reconciles_write_nothing_either() {
    let sites = Sites::start(1, 3);
    block_on(async {
        let reconciler = Reconciler::start(&sites.1).await;
        reconciler.round(3).await;
        reconciler.counts().await;
        tokio::time::sleep(Duration::from_secs(20)).await;
        reconciler.round(3).await;
        let [.., writes] = reconciler.counts().await;
        assert_eq!(writes, 0);
    });
}

fn short() {
    let later = std::thread::spawn(later_reconciles_write_nothing_either);
    let one = measured(1, 3, 20);
    let many = measured(20, 3, 20);
    let large = measured(1, 12, 20);
    // Each node reports its peers and its metrics. The calls per node do not grow with the site.
    for measurements in [&many, &large] {
        let others = 2.0 * (measurements.nodes - one.nodes) as f64;
        assert!((measurements.calls - one.calls - others).abs() < 0.01, "{one:?} {measurements:?}");
        assert!((measurements.reads - one.reads).abs() < 0.01, "{one:?} {measurements:?}");
    }
    later.join().unwrap();
    println!("passes: {one:?}\n{many:?}\n{large:?}");
}

fn median(mut of: Vec<f64>) -> f64 {
    of.sort_by(f64::total_cmp);
    of[of.len() / 2]
}

fn long(arguments: &[String]) {
    let after = |name: &str| {
        let at = arguments.iter().position(|argument| argument == name)?;
        arguments.get(at + 1)
    };
    let rounds: usize = after("--rounds").map_or(3, |n| n.parse().unwrap());
    println!(
        "{:<10}{:>6}{:>12}{:>14}{:>12}{:>9}{:>12}{:>14}{:>8}{:>8}",
        "clusters",
        "nodes",
        "us a pass",
        "passes/CPU-s",
        "late/early",
        "filled",
        "after",
        "at the end",
        "reads",
        "calls"
    );
    let mut kept = Vec::new();
    let mut rows = Vec::new();
    for (clusters, nodes, wanted) in
        [(1, 3, 2000), (1, 32, 1000), (1, 255, 200), (100, 3, 4000), (1000, 3, 10_000)]
    {
        let all: Vec<Measurements> = (0..rounds).map(|_| measured(clusters, nodes, wanted)).collect();
        let of = |measurement: fn(&Measurements) -> f64| median(all.iter().map(measurement).collect());
        let (pass, ratio) = (of(|f| f.pass), of(|f| f.late / f.early));
        let [filled, begun, ended] =
            [of(|f| f.filled as f64), of(|f| f.begun as f64), of(|f| f.ended as f64)]
                .map(|bytes| bytes / 1e6);
        println!(
            "{clusters:<10}{nodes:>6}{pass:>12.0}{:>14.0}{ratio:>12.2}{filled:>6.1} MB{begun:>9.1} MB{ended:>11.1} MB{:>8.1}{:>8.1}",
            1e6 / pass,
            of(|f| f.reads),
            of(|f| f.calls)
        );
        rows.push((pass, ended));
        kept.extend(all);
    }
    let [three, middle, large, hundred, thousand] = rows[..] else { return };
    println!("a pass over 32 nodes against 3: {:.1} x the time for 10.7 x the nodes", middle.0 / three.0);
    println!("a pass over 255 nodes against 3: {:.1} x the time for 85 x the nodes", large.0 / three.0);
    println!("a pass of one among 100 clusters against alone: {:.2} x", hundred.0 / three.0);
    println!("a pass of one among 1,000 clusters against alone: {:.2} x", thousand.0 / three.0);
    println!("memory of a cluster of three nodes: {:.1} KB", (thousand.1 - three.1) * 1e3 / 999.0);
    if let Some(path) = after("--json").map(PathBuf::from) {
        std::fs::write(&path, json!(kept).to_string()).unwrap();
    }
}
