//! `make try`: three Garage processes on this machine, a disk that loses everything without a word, and what `verify` says
//! before and after. It has the waiting times of the test bed, which a released program has not.

mod garages;
mod objects;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use holdfast_alone::access::Flags;
use holdfast_alone::screen::Screen;
use holdfast_alone::style::{Style, span};
use holdfast_alone::{cli, may_stop, status, verify};
use holdfast_reconciler::proof::Timings;

use garages::{Error, Garages, RPC_TIMEOUT, TOKEN};
use objects::Objects;

const OBJECTS: usize = 60;

/// Plays the proof on three Garage processes of this machine.
#[derive(Debug, Parser)]
struct Arguments {
    /// The `garage` to run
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
    let (short, real) = (Timings::short(), Timings::default());
    let takes = 3 * real.clean_gap + 2 * real.pause + real.quiet_period(real.rpc_timeout);
    println!(
        "This runs with the short waiting times of the test bed, which a released garage-holdfast does not have: a real proof of \
         three nodes takes {} and more.\n",
        span(takes)
    );
    let begun = Instant::now();
    let folder = tempfile::tempdir()?;
    let garages = Garages::start(&arguments.garage, folder.path(), 3).await?;
    println!("Three Garage processes, with folders for disks in {}:", folder.path().display());
    for node in &garages.nodes {
        println!(
            "  node {}  Admin API {}  process {}",
            node.id.short(),
            node.admin,
            node.pid().unwrap_or_default()
        );
    }
    let objects = Objects::create(&garages).await?;
    objects.write(OBJECTS).await?;
    println!("{OBJECTS} objects are written.");

    let flags = Flags {
        nodes: garages.nodes.iter().map(|node| node.admin.to_string()).collect(),
        config: Some("/dev/null".into()),
        rpc_timeout: Some(Duration::from_secs(RPC_TIMEOUT)),
        state: Some(folder.path().join("state.json")),
        ..Flags::default()
    };
    let nodes = garages.addresses();
    prove(&flags, &nodes, &short).await?;

    let victim = &garages.nodes[2];
    let blocks = victim.blocks()?;
    for block in &blocks {
        std::fs::remove_file(block)?;
    }
    println!(
        "\nNow the data disk of node {} loses all its {} blocks. Nobody tells Garage.",
        victim.id.short(),
        blocks.len()
    );
    println!("  each node says: {}", garages.client(2).health().await?.status);
    command("status", &nodes, "");
    let seen = status::run(&cli::Status { flags: flags.clone(), output: None }, variable).await;
    println!("{}", seen.map_err(|failure| failure.what)?.text(Style::of_stdout()));
    println!("Garage knows of nothing, and the proof is from before. So ask again:");

    prove(&flags, &nodes, &short).await?;
    let back = victim.blocks()?.len();
    println!("  blocks on the disk of node {}: {back} of {}", victim.id.short(), blocks.len());
    if back < blocks.len() {
        return Err("the blocks are not back".into());
    }

    let stop = cli::MayStop { node: victim.id.short(), flags, output: None };
    command("may-stop", &nodes, &format!(" {}", stop.node));
    let answer = may_stop::run(&stop, &short, variable).await.map_err(|failure| failure.what)?;
    println!("{}: {}", if answer.may_stop { "yes" } else { "no" }, answer.reason);

    let whole = objects.read(OBJECTS).await?;
    println!(
        "\n{whole} of {OBJECTS} objects are there as written. It took {}.",
        span(begun.elapsed().as_secs().cast_signed())
    );
    println!("Your own cluster: docs/src/without-kubernetes.md");
    if whole == OBJECTS { Ok(()) } else { Err("objects are missing".into()) }
}

async fn prove(flags: &Flags, nodes: &str, timings: &Timings) -> Result<(), Error> {
    command("verify", nodes, "");
    let args = cli::Verify {
        flags: flags.clone(),
        again: false,
        timeout: None,
        keep_waiting: false,
        accept_metadata_loss: None,
        ignore_operator_tags: false,
        output: None,
    };
    let mut screen = Screen::new();
    let ended = verify::run(&args, timings, variable, &mut screen).await;
    screen.clear();
    let outcome = ended.map_err(|(failure, _)| failure.what)?;
    println!("{}: {}", outcome.reason, outcome.message);
    Ok(())
}

/// The command that a person would type.
fn command(name: &str, nodes: &str, rest: &str) {
    println!("\n$ garage-holdfast {name}{rest} --nodes {nodes}");
}

/// The environment of the commands: their token, and nothing of whoever runs this.
fn variable(name: &str) -> Option<String> {
    (name == "GARAGE_ADMIN_TOKEN").then(|| TOKEN.to_owned())
}
