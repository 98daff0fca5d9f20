//! A resync queue of millions of blocks: what listing the block errors costs Garage, and what the commands report.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use holdfast_reconciler::garage::{Deadlines, Endpoint, Http, Nodes, Secret};
use holdfast_reconciler::observe::{Ask, GarageView, Limits, observe_garage};
use holdfast_tests::bed::assets;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Pace};
use jiff::Timestamp;

use super::garages::{Error, Garage, Garages, TOKEN};
use super::{Fixture, end, program};

/// Blocks in the queue, and how many of them are in error.
const QUEUES: [(u64, u64); 6] =
    [(0, 0), (100_000, 0), (1_000_000, 0), (3_000_000, 0), (3_000_000, 1000), (3_000_000, 1_000_000)];
/// The queue with which a proof runs: the longest one without block errors.
const PROVEN: (u64, u64) = QUEUES[3];
/// The node that has them.
const BIG: usize = 2;
/// The number of runs that each result averages.
const TIMES: u32 = 5;
/// The timeout for a restarted node to respond to all peers.
const WITHIN: Duration = Duration::from_secs(60);
/// How long clients run while block errors are listed continuously.
const BESIDE: Duration = Duration::from_secs(10);

pub(crate) async fn a_queue_of_millions_makes_no_node_silent_and_a_proof_ends_beside_it() -> Result<(), Error>
{
    let mut fixture = Fixture::new(assets::GARAGE, 3).await?;
    println!(
        "{:>9} {:>9} | {:^21} | {:>9} | {:^13} | {:^13}",
        "", "", "one list", "slowest", "a pass", "with all lists"
    );
    println!(
        "{:>9} {:>9} | {:>6} {:>6} {:>7} | {:>9} | {:>6} {:>6} | {:>6} {:>6}",
        "queue", "in error", "s", "CPU s", "MB more", "request s", "s", "CPU s", "s", "CPU s"
    );
    for (blocks, in_error) in QUEUES {
        queue(&mut fixture, blocks, in_error).await?;
        let garages = &fixture.garages;
        let one_list = cost(garages, async || list(&garages.nodes[BIG]).await).await?;
        let observation = cost(garages, async || {
            let view = Box::pin(observe_once(garages, Ask::default())).await?;
            assert_all_responded(&view, garages, in_error);
            let unlisted = view.block_errors.values().flatten().filter(|errors| !errors.listed).count();
            assert!(unlisted >= 2, "a list was asked for that could not matter: {:?}", view.block_errors);
            Ok(())
        })
        .await?;
        let listing = cost(garages, async || {
            let view = Box::pin(observe_once(garages, Ask { block_errors: true, ..Ask::default() })).await?;
            assert_all_responded(&view, garages, in_error);
            Ok(())
        })
        .await?;
        let mut clients = Load::new(fixture.load.store().clone());
        clients.run(Pace { object_size: 40_000, ..Pace::default() });
        let begun = Instant::now();
        while begun.elapsed() < BESIDE {
            list(&garages.nodes[BIG]).await?;
        }
        let clients = clients.stop().await;
        assert_eq!((clients.failed_puts, clients.failed_gets, clients.wrong), (0, 0, 0), "{clients:?}");
        println!(
            "{blocks:>9} {in_error:>9} | {:>6.2} {:>6.2} {:>7} | {:>9.2} | {:>6.2} {:>6.2} | {:>6.2} {:>6.2}",
            one_list.time.as_secs_f64(),
            one_list.processor.as_secs_f64(),
            one_list.memory >> 20,
            clients.slowest.as_secs_f64(),
            observation.time.as_secs_f64(),
            observation.processor.as_secs_f64(),
            listing.time.as_secs_f64(),
            listing.processor.as_secs_f64(),
        );
        check_status_output(&fixture, in_error).await?;
        if (blocks, in_error) == PROVEN {
            let (code, output, log) = end(fixture.verify("state.json").spawn()?).await?;
            assert_eq!(code, Some(0), "{output}{log}");
        }
    }
    Ok(())
}

/// Lists the node's block errors and checks only the response's length, because parsing it would add to the time.
async fn list(node: &Garage) -> Result<(), Error> {
    let url = format!("http://{}/v2/ListBlockErrors?node=self", node.admin);
    let mut answer =
        holdfast_tests::http::client().get(url).bearer_auth(TOKEN).send().await?.error_for_status()?;
    while answer.chunk().await?.is_some() {}
    Ok(())
}

/// Checks what `status` prints about the node's missing blocks.
async fn check_status_output(fixture: &Fixture, in_error: u64) -> Result<(), Error> {
    let state = fixture.state("state.json");
    let (_, output, log) = end(program("status", &fixture.garages.addresses(), &state).spawn()?).await?;
    let lacks = format!("is missing {in_error} block");
    let well = "no storage node reports a missing block";
    assert!(output.contains(if in_error == 0 { well } else { &lacks }), "{output}{log}");
    Ok(())
}

/// Asserts that each node responded, and that the big one reported its missing blocks.
fn assert_all_responded(view: &GarageView, garages: &Garages, in_error: u64) {
    assert!(view.core.is_ok(), "{:?}", view.core);
    for node in &garages.nodes {
        assert!(view.workers[&node.id].is_ok(), "{:?}", view.workers[&node.id]);
        let missing = view.block_errors[&node.id].as_ref().map(|errors| errors.missing);
        assert_eq!(missing, Ok(if node.id == garages.nodes[BIG].id { in_error } else { 0 }));
    }
}

/// One observation, as the operator makes it.
async fn observe_once(garages: &Garages, ask: Ask) -> Result<GarageView, Error> {
    let http = Http::new(Deadlines::default())?;
    let endpoint = |node: &Garage| Endpoint {
        address: node.admin,
        node: Some(node.id),
        admin: Secret::new(TOKEN),
        metrics: None,
    };
    let endpoints: Vec<Endpoint> = garages.nodes.iter().map(endpoint).collect();
    Ok(observe_garage(&http, &endpoints, None, ask, &Limits::default()).await)
}

/// Gives the big node a queue of blocks that are due tomorrow. The first ones have errors and are referenced. Garage's own command
/// converts its database to SQLite and back.
async fn queue(fixture: &mut Fixture, blocks: u64, in_error: u64) -> Result<(), Error> {
    fixture.garages.nodes[BIG].kill()?;
    let meta = fixture.folder.path().join(format!("node-{}", BIG + 1)).join("meta");
    let (lmdb, sqlite) = (meta.join("db.lmdb"), meta.join("db.sqlite"));
    convert(("lmdb", &lmdb), ("sqlite", &sqlite))?;
    let tomorrow = (Timestamp::now() + Duration::from_hours(24)).as_millisecond();
    let fill = format!(
        "PRAGMA synchronous = OFF;
         CREATE TEMP TABLE block AS SELECT value AS n, CAST(printf('%032d', value) AS BLOB) AS hash
           FROM generate_series(1, {blocks});
         INSERT OR REPLACE INTO tree_block_local_resync_queue_v2
           SELECT hash, iif(n <= {in_error}, X'{tomorrow:016x}{:016x}', X'{tomorrow:016x}{:016x}') FROM block;
         INSERT OR REPLACE INTO tree_block_local_rc SELECT hash, X'{:016x}' FROM block WHERE n <= {in_error};",
        1, 0, 1
    );
    run(Command::new("sqlite3").arg(&sqlite).arg(fill))?;
    std::fs::remove_dir_all(&lmdb)?;
    convert(("sqlite", &sqlite), ("lmdb", &lmdb))?;
    std::fs::remove_file(&sqlite)?;
    fixture.garages.begin(BIG).await?;
    fixture.garages.connect().await?;
    fixture.garages.wait_healthy().await?;
    // The others report it as up before their calls reach it.
    let deadline = Deadline::new(WITHIN, Duration::from_millis(200));
    for n in 0..fixture.garages.nodes.len() {
        while !fixture.garages.client(n).list_workers(Nodes::All).await?.0.values().all(Result::is_ok) {
            deadline.pause("the node that was started again is not heard").await?;
        }
    }
    Ok(())
}

fn convert(from: (&str, &Path), to: (&str, &Path)) -> Result<(), Error> {
    let mut garage = Command::new(assets::garage(assets::GARAGE)?);
    run(garage.args(["convert-db", "-a", from.0, "-i"]).arg(from.1).args(["-b", to.0, "-o"]).arg(to.1))
}

fn run(command: &mut Command) -> Result<(), Error> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).stdout(Stdio::null()).output();
    let output = output.map_err(|error| format!("{name}: {error}: it must be installed"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{name}: {}", String::from_utf8_lossy(&output.stderr)).into())
}

/// What something costs all Garage processes together.
struct Cost {
    time: Duration,
    processor: Duration,
    /// The peak increase in memory, in bytes, excluding mapped files.
    memory: u64,
}

/// The mean of several times, and the most memory.
async fn cost(garages: &Garages, work: impl AsyncFn() -> Result<(), Error>) -> Result<Cost, Error> {
    let (begun, processor, memory) = (Instant::now(), processor(garages)?, memory(garages)?);
    let mut most = memory;
    for _ in 0..TIMES {
        let mut work = std::pin::pin!(work());
        loop {
            tokio::select! {
                result = &mut work => break result?,
                () = tokio::time::sleep(Duration::from_millis(20)) => most = most.max(self::memory(garages)?),
            }
        }
    }
    Ok(Cost {
        time: begun.elapsed() / TIMES,
        processor: self::processor(garages)?.saturating_sub(processor) / TIMES,
        memory: most - memory,
    })
}

/// Processor time until now.
fn processor(garages: &Garages) -> Result<Duration, Error> {
    let mut ticks = 0;
    for pid in garages.nodes.iter().filter_map(Garage::pid) {
        let line = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The command's name, in brackets, may hold spaces; behind it the 12th and 13th are user and system time.
        let fields = line.rsplit_once(')').ok_or("no name in /proc/PID/stat")?.1.split_whitespace();
        ticks += fields.skip(11).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    }
    // Linux counts in hundredths of a second there.
    Ok(Duration::from_millis(ticks * 10))
}

/// Anonymous memory.
fn memory(garages: &Garages) -> Result<u64, Error> {
    let mut kib = 0;
    for pid in garages.nodes.iter().filter_map(Garage::pid) {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        kib += line.and_then(|line| line.split_whitespace().next()).ok_or("no RssAnon")?.parse::<u64>()?;
    }
    Ok(kib << 10)
}
