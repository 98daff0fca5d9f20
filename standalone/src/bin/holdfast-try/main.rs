//! `make try`: three local Garage processes, a disk that silently loses its blocks, `verify` repairing it, and `replace` after a
//! node has lost both disks. It uses the short waits of the tests, which the released commands do not offer.

mod garages;
mod objects;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use holdfast_reconciler::operations::proof::Timings;
use holdfast_standalone::access::Flags;
use holdfast_standalone::{cli, may_stop, replace, status, verify};
use holdfast_terminal::screen::Screen;
use holdfast_terminal::style::{Style, span};

use garages::{Disks, Error, Garage, Garages, RPC_TIMEOUT, TOKEN};
use objects::Objects;

const OBJECTS: usize = 60;
/// How long Garage may take to check the new blocks, on a busy machine.
const CHECKED_WITHIN: Duration = Duration::from_secs(300);

/// Repairs lost blocks and replaces a node, on three local Garage processes.
#[derive(Debug, Parser)]
struct Arguments {
    /// The `garage` binary to run
    garage: PathBuf,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("no runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    match runtime.block_on(play(&arguments)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\n✘ {error}");
            ExitCode::FAILURE
        }
    }
}

async fn play(arguments: &Arguments) -> Result<(), Error> {
    let (timings, begun) = (Timings::short(), Instant::now());
    let folder = tempfile::tempdir()?;

    step(1, &format!("Start three Garage nodes and write {OBJECTS} objects"));
    let mut garages = Garages::start(&arguments.garage, folder.path(), 3).await?;
    let processes: Vec<String> =
        garages.nodes.iter().filter_map(Garage::pid).map(|pid| pid.to_string()).collect();
    println!(
        "Their processes are {}, and their disks are in {}.",
        processes.join(", "),
        folder.path().display()
    );
    let objects = Objects::create(&garages).await?;
    objects.write(OBJECTS).await?;
    println!("Their Admin APIs are at {}. One address is enough.", garages.addresses());
    let nodes = garages.nodes[0].admin.to_string();
    let flags = Flags {
        nodes: vec![nodes.clone()],
        config: Some("/dev/null".into()),
        rpc_timeout: Some(Duration::from_secs(RPC_TIMEOUT)),
        state: Some(folder.path().join("state.json")),
        ..Flags::default()
    };
    wait_until_garage_has_checked(&flags).await?;

    let victim = &garages.nodes[2];
    step(2, &format!("Delete every block from the disk of node {}", victim.admin));
    let blocks = victim.blocks()?;
    for block in &blocks {
        std::fs::remove_file(block)?;
    }
    let health = garages.client(2).health().await?.status;
    println!("{} block files are gone. Garage reports: {health}.", blocks.len());
    command("status", &nodes);
    print!("{}", overview(&flags).await?.text(Style::of_stdout()));

    step(3, "Verify redundancy, which finds and repairs the loss");
    let real = Timings::default();
    let takes = 3 * real.clean_gap + real.quiet_period(real.rpc_timeout);
    println!(
        "The waits are shortened here. On a real cluster of three nodes, this takes at least {}.",
        span(takes)
    );
    if !victim.blocks()?.is_empty() {
        return Err("Garage fetched the blocks before the proof began".into());
    }
    command("verify --yes", &nodes);
    prove(&flags, &timings).await?;
    let back = victim.blocks()?.len();
    println!("{back} of {} block files are back on the disk.", blocks.len());
    if back < blocks.len() {
        return Err("the proof did not restore every block".into());
    }

    step(4, "Ask whether that node may be stopped now");
    let stop = cli::MayStop { node: victim.id.short(), flags: flags.clone(), wait: None, output: None };
    command(&format!("may-stop {}", stop.node), &nodes);
    let answer = may_stop::run(&stop, &timings, variable).await.map_err(|failure| failure.what)?;
    println!("{}: {}", if answer.may_stop { "yes" } else { "no" }, answer.reason);

    step(5, "Destroy both disks of that node, start it on empty ones, and replace it");
    let address = victim.admin.to_string();
    garages.nodes[2].kill()?;
    garages.nodes[2].wipe(Disks::Both)?;
    garages.begin(2).await?;
    command(&format!("replace {address} --yes"), &nodes);
    replace_node(address, flags, &timings).await?;
    let back = garages.nodes[2].blocks()?.len();
    println!("{back} of {} block files are on the new disk.", blocks.len());
    if back < blocks.len() {
        return Err("the replacement did not restore every block".into());
    }

    let intact = objects.read(OBJECTS).await?;
    let took = span(begun.elapsed().as_secs().cast_signed());
    println!("\n{intact} of {OBJECTS} objects were read back intact. This took {took}.");
    println!("To run these commands on your own cluster, see docs/src/without-kubernetes.md.");
    if intact == OBJECTS { Ok(()) } else { Err("objects are missing".into()) }
}

/// Garage checks each new block once, two RPC timeouts after the write. That check would repair an earlier loss.
async fn wait_until_garage_has_checked(flags: &Flags) -> Result<(), Error> {
    println!("Waiting for Garage's own check of the new blocks.");
    let begun = Instant::now();
    loop {
        let nodes = overview(flags).await?.nodes;
        if nodes
            .iter()
            .all(|node| node.resync_queue_length == Some(0) && node.metadata_queue_length == Some(0))
        {
            return Ok(());
        }
        if begun.elapsed() > CHECKED_WITHIN {
            return Err(format!("Garage's queues did not drain: {nodes:?}").into());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn overview(flags: &Flags) -> Result<status::Overview, Error> {
    let seen =
        status::run(&cli::Status { flags: flags.clone(), output: None, buckets: None }, variable).await;
    Ok(seen.map_err(|failure| failure.what)?)
}

async fn prove(flags: &Flags, timings: &Timings) -> Result<(), Error> {
    let args = cli::Verify {
        content: false,
        flags: flags.clone(),
        again: false,
        yes: true,
        due: verify::DueFlags::default(),
        timeout: None,
        keep_waiting: false,
        accept_metadata_loss: None,
        ignore_operator_tags: false,
        waits: cli::Waits::default(),
        output: None,
    };
    let mut screen = Screen::new();
    let ended = verify::run(&args, timings, variable, &mut screen).await;
    screen.clear();
    let outcome = ended.map_err(|(failure, _)| failure.what)?;
    print!("{}", outcome.text());
    Ok(())
}

async fn replace_node(address: String, flags: Flags, timings: &Timings) -> Result<(), Error> {
    let args = cli::Replace {
        content: false,
        address,
        flags,
        yes: true,
        dry_run: false,
        old_identity: None,
        timeout: None,
        accept_metadata_loss: None,
        node_token_file: None,
        ignore_operator_tags: false,
        waits: cli::Waits::default(),
    };
    let mut screen = Screen::new();
    let ended = Box::pin(replace::run(&args, timings, variable, &mut screen, std::future::pending())).await;
    screen.clear();
    print!("{}", ended.map_err(|failure| failure.what)?);
    Ok(())
}

fn step(number: u8, what: &str) {
    println!("\n{}", Style::of_stdout().heading(&format!("[{number}/5] {what}")));
}

/// Shows the command that an administrator would type.
fn command(words: &str, nodes: &str) {
    println!("$ garage-holdfast {words} --nodes {nodes}");
}

/// The commands' environment: their token, and none of the user's variables.
fn variable(name: &str) -> Option<String> {
    (name == "GARAGE_ADMIN_TOKEN").then(|| TOKEN.to_owned())
}
