//! Measures the cost of a request to a webhook server that runs in its own process, over TLS.
//!
//! Prints the server's CPU time per admission request, the objects converted per CPU-second, latencies at 500 requests a
//! second, resident memory, and the time from exec to the first response. Each result is the median of several rounds, each
//! with a new server. For comparison, another webhook server receives the same requests: `--peer PROGRAM` starts one after
//! each round, and `--against URL` uses one that runs on this machine. Without either, the comparison uses stored results
//! of a controller-runtime webhook for the same kinds, measured on another machine.
//!
//! Arguments: seconds of load per round (default 10), `--rounds N` (default 3), `--json FILE` to save all rounds, `--only
//! TEXT` to select lists (`admission` selects none), `--test` for one short round that checks only correctness, `--peer
//! PROGRAM` (tests/peer), and `--against https://HOST:PORT`, with `--convert-path` and `--admit-path` if its routes differ.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::cast_precision_loss,
    clippy::print_stdout,
    missing_docs
)]

#[path = "../../tests/common/mod.rs"]
mod common;
mod payload;
#[path = "../../../crds/benches/common/processors.rs"]
mod processors;
#[path = "../../../crds/benches/common/mod.rs"]
mod shared;
mod target;

use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use common::{Facts, members};
use holdfast_crds::resources::convert::Version;
use holdfast_webhook::{CertSlot, Config, Server};
use processors::{Shares, Ticks};
use serde_json::json;
use target::Target;

const SERVER: &str = "--as-server";
const RATE: u32 = 500;

/// A measurement of a round: its JSON name, description and unit, whether more is better, and the peer's result.
struct Measurement {
    name: String,
    what: String,
    unit: &'static str,
    more_is_better: bool,
    peer: Option<f64>,
    value: f64,
    /// Of a conversion: the bytes that come in for an object.
    bytes: Option<f64>,
}

/// The lists that are converted: how many objects, 20 KB or 1.4 KB, to which version.
type List = (usize, bool, Version);

const LISTS: [List; 12] = [
    (500, false, Version::V1beta1),
    (500, false, Version::V1beta2),
    (500, true, Version::V1beta1),
    (500, true, Version::V1beta2),
    (50, false, Version::V1beta1),
    (50, false, Version::V1beta2),
    (50, true, Version::V1beta1),
    (50, true, Version::V1beta2),
    (1, false, Version::V1beta1),
    (1, false, Version::V1beta2),
    (1, true, Version::V1beta1),
    (1, true, Version::V1beta2),
];

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let after = |flag: &str| arguments.iter().position(|a| a == flag).and_then(|i| arguments.get(i + 1));
    if arguments.iter().any(|a| a == SERVER) {
        server();
    } else {
        let short = arguments.iter().any(|a| a == "--test");
        let rounds = after("--rounds").map_or(if short { 1 } else { 3 }, |n| n.parse::<usize>().unwrap());
        let seconds = arguments.get(1).and_then(|a| a.parse().ok()).unwrap_or(if short { 1 } else { 10 });
        let only = after("--only").map_or("", String::as_str);
        let lists: Vec<_> = LISTS.into_iter().filter(|list| what(*list).contains(only)).collect();
        // One core for the client; the other is the server's.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let measured = |target: Target| runtime.block_on(measure(&target, seconds, &lists));
        let other = || match (after("--peer"), after("--against")) {
            (Some(program), _) => Some(Target::peer(program)),
            (None, Some(url)) => Some(Target::at(url, after("--convert-path"), after("--admit-path"))),
            (None, None) => None,
        };
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        let ticks = Ticks::now();
        // In turn: machines are virtual, and differ by a quarter from hour to hour.
        for _ in 0..rounds {
            ours.push(measured(Target::own()));
            theirs.extend(other().map(measured));
        }
        print(&ours, (!theirs.is_empty()).then_some(&*theirs), seconds, after("--json"));
        let Shares { busy, stolen } = ticks.shares_since();
        println!("\nprocessors {busy} % busy, {stolen} % stolen by the machine's host");
    }
}

fn what((count, large, to): List) -> String {
    format!("list of {count} of {} to {to}", if large { "20 KB" } else { "1.4 KB" })
}

fn output_of(program: &str, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output();
    output.map_or_default(|o| String::from_utf8_lossy(&o.stdout).trim().to_owned())
}

fn median(rounds: &[Vec<Measurement>], i: usize) -> f64 {
    let mut values: Vec<f64> = rounds.iter().map(|round| round[i].value).collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Medians and how many times better than the other they are.
fn print(
    rounds: &[Vec<Measurement>],
    other: Option<&[Vec<Measurement>]>,
    seconds: u32,
    json_file: Option<&String>,
) {
    let cpu = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpu.lines().find_map(|l| l.strip_prefix("model name")).unwrap_or_default();
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let machine = format!(
        "{cores} x {}, Linux {}",
        model.trim_start_matches(['\t', ' ', ':']),
        output_of("uname", &["-r"])
    );
    let versions =
        format!("garage-holdfast {}, {}", env!("CARGO_PKG_VERSION"), output_of("rustc", &["--version"]));
    println!("{machine}\n{versions}\nmedians of {} rounds, {seconds} s of load each\n", rounds.len());
    println!("{:<44} {:>10} {:<20} {:>8} {:>9} {:>7}", "", "median", "", "MB/CPU-s", "peer", "better");
    let mut measurements = serde_json::Map::new();
    for (i, measurement) in rounds[0].iter().enumerate() {
        let ours = median(rounds, i);
        let peer = match other {
            Some(other) => Some(median(other, i)).filter(|theirs| !theirs.is_nan()),
            None => measurement.peer,
        };
        let ratio = peer.map(|peer| if measurement.more_is_better { ours / peer } else { peer / ours });
        let digits = usize::from(ours < 1000.0) * 3;
        let (what, unit) = (&measurement.what, measurement.unit);
        let peer_text = peer.map_or_else(String::new, |p| format!("{:.*}", usize::from(p < 1000.0) * 2, p));
        let ratio_text = ratio.map_or_else(String::new, |r| format!("{r:.1} x"));
        let megabytes = measurement.bytes.map(|bytes| ours * bytes / 1e6);
        let megabytes_text = megabytes.map_or_else(String::new, |m| format!("{m:.0}"));
        println!(
            "{what:<44} {ours:>10.digits$} {unit:<20} {megabytes_text:>8} {peer_text:>9} {ratio_text:>7}"
        );
        measurements.insert(
            measurement.name.clone(),
            json!({"unit": unit, "median": ours, "megabytesPerCpuSecond": megabytes, "peer": peer, "ratio": ratio,
                "rounds": rounds.iter().map(|r| r[i].value).collect::<Vec<_>>()}),
        );
    }
    if let Some(file) = json_file {
        let all = json!({"machine": machine, "versions": versions, "secondsOfLoad": seconds, "figures": measurements});
        std::fs::write(file, serde_json::to_string_pretty(&all).unwrap() + "\n").unwrap();
    }
}

/// Serves on a dedicated thread, as the operator does, until its input ends. Its first line has the address.
fn server() {
    std::thread::spawn(|| {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        // Not killed: a build that records a profile writes it when it exits (image/build.sh).
        std::process::exit(0);
    });
    let cert = common::certificate();
    let slot = Arc::new(arc_swap::ArcSwapOption::from(Some(cert.key)));
    let facts = Arc::new(Facts::default());
    *facts.members.lock().unwrap() = members();
    let mut registry = prometheus_client::registry::Registry::default();
    let config = Config::new(([127, 0, 0, 1], 0).into());
    // Opening the listener asks for some runtime; it is not the one that serves.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let server =
        runtime.block_on(async { Server::bind(config, CertSlot::new(slot), facts, &mut registry) }).unwrap();
    drop(runtime);
    println!("{}", server.local_addr());
    server.run_here(tokio_util::sync::CancellationToken::new()).unwrap();
}

/// One round.
async fn measure(target: &Target, seconds: u32, lists: &[List]) -> Vec<Measurement> {
    let sender = target.http1().await;
    let review = payload::admission();
    let first = target.admit(&sender, review.clone()).await;
    let first_answer = target.begun.map_or(f64::NAN, |begun| begun.elapsed().as_secs_f64() * 1e3);
    assert!(String::from_utf8_lossy(&first).contains(r#""allowed":true"#));
    let idle = target.resident();

    let (admission, took) = load(target, &sender, &review, seconds).await;
    let (http2, _) = load(target, &target.http2().await, &review, seconds).await;
    let measurement = |name: &str, what: &str, unit, more_is_better, peer, value| Measurement {
        name: name.to_owned(),
        what: what.to_owned(),
        unit,
        more_is_better,
        peer,
        value,
        bytes: None,
    };
    let mut measurements = vec![
        measurement(
            "admissionCpuMilliseconds",
            "admission, CPU of the server",
            "ms a request",
            false,
            Some(0.68),
            admission,
        ),
        measurement(
            "admissionHttp2CpuMilliseconds",
            "the same by HTTP/2",
            "ms a request",
            false,
            Some(0.68),
            http2,
        ),
        measurement(
            "admissionP99Milliseconds",
            "admission at 500/s over TLS, p99",
            "ms",
            false,
            Some(1.7),
            quantile(&took, 0.99),
        ),
        measurement(
            "admissionP50Milliseconds",
            "admission at 500/s over TLS, p50",
            "ms",
            false,
            None,
            quantile(&took, 0.5),
        ),
        measurement(
            "firstAnswerMilliseconds",
            "from exec to the first answer",
            "ms",
            false,
            Some(40.0),
            first_answer,
        ),
        measurement("idleMegabytes", "resident memory after the first answer", "MB", false, Some(32.0), idle),
    ];
    for list in lists {
        let (per_cpu_second, bytes) =
            convert(target, &sender, *list, Duration::from_secs(1) * seconds / 10).await;
        let peer = (*list == LISTS[0]).then_some(8_700.0);
        let what = what(*list);
        let name = format!("convertedPerCpuSecond/{what}");
        let converted = measurement(&name, &what, "objects a CPU-second", true, peer, per_cpu_second);
        measurements.push(Measurement { bytes: Some(bytes), ..converted });
        if *list == LISTS[0] {
            let resident = target.resident();
            let what = "resident memory after lists of 500";
            measurements.push(measurement("residentMegabytes", what, "MB", false, Some(32.0), resident));
        }
    }
    measurements
}

/// Sends admission reviews at the rate: processor time of the server for each in milliseconds, and what each took, in order.
async fn load(
    target: &Target,
    sender: &target::Sender,
    review: &bytes::Bytes,
    seconds: u32,
) -> (f64, Vec<Duration>) {
    // Open loop: a late answer delays no other request.
    let total = RATE * seconds;
    let before = target.cpu();
    let start = tokio::time::Instant::now();
    let mut asked = Vec::new();
    for i in 0..total {
        tokio::time::sleep_until(start + Duration::from_secs(1) / RATE * i).await;
        let answer = target.admit(sender, review.clone());
        asked.push(tokio::spawn(async move {
            let begun = Instant::now();
            answer.await;
            begun.elapsed()
        }));
    }
    let mut took = Vec::new();
    for task in asked {
        took.push(task.await.unwrap());
    }
    took.sort_unstable();
    (target.cpu().saturating_sub(before).as_secs_f64() * 1e3 / f64::from(total), took)
}

/// Milliseconds that this share of them did not exceed.
fn quantile(took: &[Duration], q: f64) -> f64 {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let i = ((took.len() - 1) as f64 * q) as usize;
    took[i].as_secs_f64() * 1e3
}

/// Objects that are converted in a second of the server's processor time, and the bytes of the request for each.
async fn convert(
    target: &Target,
    sender: &target::Sender,
    (count, large, to): List,
    at_least: Duration,
) -> (f64, f64) {
    let review = payload::conversion(count, large, to);
    target.convert(sender, review.clone()).await;
    // About 30 MB, and more for a server that is through with them in the time of one hiccup of the machine.
    let fewest = (30_000_000 / review.len()).clamp(3, 2000);
    let (before, begun, mut times) = (target.cpu(), Instant::now(), 0);
    while times < fewest || begun.elapsed() < at_least {
        times += 1;
        let answer = target.convert(sender, review.clone()).await;
        // Go writes a newline behind it.
        assert!(answer.trim_ascii_end().ends_with(b"}}") && answer.len() > count * 300);
    }
    let objects = (count * times) as f64;
    (objects / target.cpu().saturating_sub(before).as_secs_f64(), review.len() as f64 / count as f64)
}
