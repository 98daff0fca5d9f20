//! Measures how long a member with empty disks takes to refill, with the operator's settings and with Garage's defaults. `make
//! suite NAME=refill_speed` prints the results. No duration is asserted.

mod clients;
#[path = "../../../crds/benches/common/processors.rs"]
mod processors;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clients::{Clients, Latency};
use futures::future::{try_join, try_join_all};
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::service::HOLD;
use holdfast_tests::site::{Member, Site};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::times::let_pass;
use holdfast_tests::{Error, test};
use processors::{Shares, Ticks};
use serde_json::json;
use tokio::time::Instant;

const STEP_TIMEOUT: Duration = Duration::from_secs(600);
const MIB: usize = 1 << 20;
const WRITERS: u32 = 8;
const NODE: &str = "kn-3";
/// Garage fetches a block two RPC timeouts after its reference arrives. As with the default of 300 s, a replacement has settled by
/// then.
const RPC_TIMEOUT: Duration = Duration::from_secs(30);
const FIXED_WAIT: Duration = RPC_TIMEOUT.saturating_mul(2);
/// How long clients are watched before a disk is touched.
const BEFORE: Duration = Duration::from_secs(30);
/// How often the new disks are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn suite() -> Suite {
    let options = bed::Options { optimized_garage: true, ..bed::Options::default() };
    Suite::sequence(options, vec![test!(Bench, a_disk_is_replaced_and_filled_again)])
}

fn asked(variable: &str, default: u32) -> u32 {
    let number = |text: String| text.parse().unwrap_or_else(|_| panic!("{variable}={text} is no number"));
    std::env::var(variable).map_or(default, number).max(1)
}

/// Blocks of 1 MiB on each disk.
fn blocks() -> u32 {
    asked("BLOCKS", 4000).next_multiple_of(WRITERS)
}

/// Requests per second, for all clients together.
fn requests() -> u32 {
    asked("REQUESTS", 20)
}

async fn a_disk_is_replaced_and_filled_again(bed: Arc<Bed>) -> TestResult {
    let mut site = Site::new(assets::GARAGE);
    site.spec =
        json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": format!("{}s", RPC_TIMEOUT.as_secs())}});
    site.pools[0].data_size = 2 * u64::from(blocks()) * MIB as u64;
    site.ensure_up(&bed).await?;
    let members = site.members(&bed).await?;
    let load = Load::new(Arc::new(site.store(&members, "recovery").await?));
    let each = u64::from(blocks() / WRITERS);
    let written = try_join_all((0..WRITERS).map(|_| load.write(each, MIB)));
    try_join(written, site.verify(&bed, "full", 2 * STEP_TIMEOUT)).await?;

    let store = load.store();
    let rest: Vec<_> = members.iter().filter(|member| member.node != NODE).map(Member::s3).collect();
    store.set_endpoints(&rest);
    let clients = Clients::begin(store, requests());
    let ticks = Ticks::now();
    let_pass(BEFORE).await;
    let before = Meanwhile::of(&clients, ticks);
    let settings = site.resync_settings(&bed, NODE).await?;

    let begun = Instant::now();
    site.annotate(&bed, HOLD, Some(&format!("fast/{NODE}"))).await?;
    site.wait_reason(&bed, "NodeLocalOutOfService", "SafeToService", STEP_TIMEOUT).await?;
    println!(
        "\nGarage {}, {} blocks of 1 MiB; {} requests of clients a second; hold to safe: {:.1?}\nspeed {}{}\nbefore{:width$}{before}",
        assets::GARAGE,
        blocks(),
        requests(),
        begun.elapsed(),
        Refilled::HEADING,
        Meanwhile::HEADING,
        "",
        width = Refilled::HEADING.len(),
    );
    let fast = refill(&bed, &site, &clients, site.annotate(&bed, HOLD, None)).await?;
    println!("Fast  {fast}");
    site.wait_resync_settings(&bed, NODE, settings, STEP_TIMEOUT).await?;

    // Without a hold, which would need another proof and ends before the time counts.
    refill_speed(&bed, &site, "Off").await?;
    let pod = site.member(&bed, NODE).await?.pod;
    let restart = ["-n", &site.namespace, "delete", "pod", &pod, "--wait=false"];
    let own = refill(&bed, &site, &clients, bed.kubectl(&restart)).await?;
    println!("Off   {own}");
    assert_eq!(site.resync_settings(&bed, NODE).await?, settings);
    println!(
        "without Garage's fixed wait whole {:.1} times sooner ({:.1} from the first block on); p99 of clients {:.1} times that before \
        ({:.1} times that with Off); settings as before",
        own.without_the_wait().div_duration_f64(fast.without_the_wait()),
        own.filling.div_duration_f64(fast.filling),
        fast.meanwhile.clients.p99.div_duration_f64(before.clients.p99),
        fast.meanwhile.clients.p99.div_duration_f64(own.meanwhile.clients.p99),
    );
    Ok(())
}

/// What one refill took.
struct Refilled {
    /// From the swap of the disks until the replacement has settled; without a hold the old Pod ends meanwhile.
    settled: Duration,
    /// From the start of the member until every block lies on its disk.
    whole: Duration,
    /// The last part of that, from the first block on.
    filling: Duration,
    /// The measurements during that part.
    meanwhile: Meanwhile,
}

impl Refilled {
    const HEADING: &str = " swap to settled  start to whole  fixed wait  without it  first to last block";

    fn without_the_wait(&self) -> Duration {
        self.whole.saturating_sub(FIXED_WAIT)
    }
}

impl fmt::Display for Refilled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self { settled, whole, filling, meanwhile }, without) = (self, self.without_the_wait());
        write!(
            f,
            "{settled:>16.1?}{whole:>16.1?}{FIXED_WAIT:>12.0?}{without:>12.1?}{filling:>21.1?}{meanwhile}"
        )
    }
}

/// Measurements of the clients and the machine.
struct Meanwhile {
    clients: Latency,
    processors: Shares,
}

impl Meanwhile {
    const HEADING: &str = "  clients' median     p99  processors busy  stolen";

    fn of(clients: &Clients, since: Ticks) -> Self {
        Self { clients: clients.latency(), processors: since.shares_since() }
    }
}

impl fmt::Display for Meanwhile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients: Latency { median, p99 }, processors: Shares { busy, stolen } } = self;
        write!(f, "{median:>17.0?}{p99:>8.0?}{busy:>15} %{stolen:>6} %")
    }
}

/// Swaps the member's disks, has it `start`, and replaces its identity as soon as that is asked for.
async fn refill(
    bed: &Bed,
    site: &Site,
    clients: &Clients,
    start: impl Future<Output = Result<String, Error>>,
) -> Result<Refilled, Error> {
    let old = site.identity(bed, NODE).await?;
    let wanted = files(bed, site, "kn-1")?;
    assert_eq!(wanted.len(), clients::BLOCKS + blocks() as usize, "blocks on a disk that stays");
    let swapped = Instant::now();
    site.swap_disks(bed, NODE)?;
    start.await?;
    let replaced = async {
        site.replace_when_asked(bed, NODE, &old, STEP_TIMEOUT).await?;
        Ok(swapped.elapsed())
    };
    // The first blocks may come before the replacement has settled.
    let filled = async {
        // On an empty disk, Garage first creates its identity.
        let key = bed.disks.path(NODE, &site.pools[0].metadata()).join("node_key");
        let started = when("an identity", || Ok(key.exists())).await?;
        let first = when("a block", || Ok(files(bed, site, NODE)?.len() > clients::BLOCKS)).await?;
        clients.forget();
        let ticks = Ticks::now();
        // Poll each file until it exists. Listing the disk repeatedly would take CPU time from the refill.
        let folder = bed.disks.path(NODE, &site.pools[0].data());
        let mut missing = wanted.iter().peekable();
        let all_there = || {
            while missing.next_if(|block| folder.join(block).exists()).is_some() {}
            Ok(missing.peek().is_none())
        };
        let last = when("every block", all_there).await?;
        Ok::<_, Error>((last - started, last - first, Meanwhile::of(clients, ticks)))
    };
    let (settled, (whole, filling, meanwhile)) = try_join(replaced, filled).await?;
    assert!(files(bed, site, NODE)? == wanted, "the new disk has other blocks than one that stayed");
    Ok(Refilled { settled, whole, filling, meanwhile })
}

async fn refill_speed(bed: &Bed, site: &Site, speed: &str) -> Result<(), Error> {
    let wanted = json!({"spec": {"workers": {"refillSpeed": speed}}}).to_string();
    let patch = ["-n", &site.namespace, "patch", "garagecluster", &site.name, "--type=merge", "-p", &wanted];
    bed.kubectl(&patch).await.map(drop)
}

/// The block files of a node, below its data folder.
fn files(bed: &Bed, site: &Site, node: &str) -> Result<Vec<PathBuf>, Error> {
    let data = site.pools[0].data();
    let folder = bed.disks.path(node, &data);
    let blocks = bed.disks.blocks(node, &data)?;
    Ok(blocks.iter().map(|block| block.strip_prefix(&folder).unwrap().to_owned()).collect())
}

/// When something is first seen on the new disks.
async fn when(what: &str, mut is_there: impl FnMut() -> Result<bool, Error>) -> Result<Instant, Error> {
    let deadline = Deadline::new(2 * STEP_TIMEOUT, POLL_INTERVAL);
    while !is_there()? {
        deadline.pause(format!("{NODE} did not get {what}")).await?;
    }
    Ok(Instant::now())
}
