//! Starts the test environment, or runs the demo or a random test in it.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::ordinary::{self, Plan, Player};
use holdfast_tests::{Error, Result};
use holdfast_tests::{demo, soak};

/// A real Kubernetes control plane and real Garage on this machine, without a cluster and without root.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    command: What,
}

#[derive(Subcommand)]
enum What {
    /// Start a test environment with the operator and a site, print how to reach it, and wait for Ctrl-C
    Up {
        /// Garage's version
        #[arg(long, default_value = assets::GARAGE)]
        garage: String,
        /// Only the control plane: no Nodes, operator or site
        #[arg(long)]
        bare: bool,
    },
    /// Demonstrate a disk replacement, step by step
    Demo {
        /// Leave the environment running at the end and print how to reach it with kubectl
        #[arg(long)]
        keep: bool,
        /// Use the production waits (hours) instead of short ones
        #[arg(long)]
        real_times: bool,
        /// Garage's version
        #[arg(long, default_value = assets::GARAGE)]
        garage: String,
    },
    /// Disrupt a site under object load, one disruption at a time, and report any loss
    Soak {
        /// How long to keep starting disruptions
        #[arg(long, default_value_t = 60)]
        minutes: u64,
        /// Seed that selects the disruptions
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Garage's version
        #[arg(long, default_value = assets::GARAGE)]
        garage: String,
    },
    /// Do ordinary things to sites under load, in a random order, and report each broken invariant
    Ordinary(Ordinary),
}

#[derive(clap::Args)]
struct Ordinary {
    /// How long to keep starting plans
    #[arg(long, default_value_t = 30)]
    minutes: u64,
    /// Seed of the first plan; the next plans take the next numbers
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Play these plans instead, as a failure prints them; separate several with semicolons
    #[arg(long, value_delimiter = ';')]
    plan: Vec<Plan>,
    /// Leave these actions out of the generated plans; separate several with commas
    #[arg(long, value_delimiter = ',', value_parser = Plan::action_name)]
    without: Vec<String>,
    /// How many sites run at once
    #[arg(long, default_value_t = 4)]
    sites: usize,
    /// For how many minutes to look for a shorter plan that breaks the same invariant as the first failure
    #[arg(long, default_value_t = 10)]
    shorten: u64,
}

impl Ordinary {
    async fn run(&self, bed: Bed) -> Result<()> {
        let player = Player::new(Arc::new(bed), self.sites).await?;
        let end = Instant::now() + Duration::from_secs(60 * self.minutes);
        let mut outcomes = if self.plan.is_empty() {
            let plans = (self.seed..).map(|seed| Plan::of_seed(seed).without(&self.without));
            player.play(plans.take_while(|_| Instant::now() < end)).await?
        } else {
            player.play(self.plan.iter().cloned()).await?
        };
        let verdict = ordinary::verdict(&outcomes);
        println!("{} plans were played", outcomes.len());
        if let Some(first) =
            outcomes.iter().position(|outcome| outcome.fault.is_some()).filter(|_| self.shorten > 0)
        {
            let shortest =
                player.shorten(outcomes.swap_remove(first), Duration::from_secs(60 * self.shorten)).await?;
            println!("\nThe shortest plan that was found for the first failure:\n{shortest}");
        }
        verdict
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if !bed::enter::is_inside()
        && let Err(error) = ready(&arguments)
    {
        eprintln!("{error}");
        return ExitCode::FAILURE;
    }
    let root = bed::enter();
    match play(&arguments, &root) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\n✘ {error}");
            ExitCode::FAILURE
        }
    }
}

/// Checks that the binaries of the test environment and of the operator exist.
fn ready(arguments: &Arguments) -> Result<()> {
    assets::control_plane("kube-apiserver", assets::KUBERNETES)?;
    if matches!(arguments.command, What::Up { bare: true, .. }) {
        return Ok(());
    }
    let operator = bed::beside_the_program("garage-holdfast");
    if operator.exists() {
        return Ok(());
    }
    Err(Error::other(format!("{} is missing: cargo build --workspace --bins", operator.display())))
}

fn play(arguments: &Arguments, root: &Path) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::other(format!("no runtime: {error}")))?;
    runtime.block_on(async {
        match &arguments.command {
            What::Demo { keep, real_times, garage } => {
                let options = demo::Options { keep: *keep, real_times: *real_times, garage: garage.clone() };
                demo::run(root, &options).await
            }
            What::Soak { minutes, seed, garage } => {
                let options = soak::Options { minutes: *minutes, seed: *seed, garage: garage.clone() };
                let bed = Bed::start(root, &bed::Options::default()).await?;
                soak::run(Arc::new(bed), &options).await
            }
            What::Ordinary(options) => options.run(Bed::start(root, &bed::Options::default()).await?).await,
            What::Up { garage, bare } => {
                let bed = Bed::start(root, &bed::Options::default()).await?;
                if *bare {
                    return demo::keep(&bed).await;
                }
                let site = holdfast_tests::site::Site::new(garage);
                site.prepare(&bed).await?;
                bed.install(&[]).await?;
                bed.apply(&site.manifest()?).await?;
                demo::keep(&bed).await
            }
        }
    })
}
