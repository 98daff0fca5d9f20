//! Standalone commands for a Garage cluster without Kubernetes: `garage-holdfast verify`, `replace`, `status`, `may-stop` and
//! `missing-blocks`.
//!
//! They use the operator's proof, [`holdfast_reconciler::operations::proof`], with other inputs and other storage. Each step of a proof has
//! four parts:
//!
//! 1. Observe which node answers at each address, what Garage reports, and whether a process restarted (`observation`, `run`).
//! 2. Decide with `proof::step`. The queried nodes take the place of the GarageNodes (`session`).
//! 3. Save the result before any action. A state file takes the place of the status (`evidence`).
//! 4. Start at most one repair (`session`).
//!
//! Each command begins by finding the nodes (`discovery`). `causes` explains why one cannot be queried.

pub mod access;
pub(crate) mod backlog;
mod block_files;
mod causes;
pub mod cli;
mod confirm;
mod content;
mod discovery;
pub mod evidence;
mod fetched;
mod first_proof;
mod health;
pub mod may_stop;
mod missing_blocks;
pub(crate) mod observation;
pub mod refusals;
pub mod replace;
mod run;
mod scopes;
pub(crate) mod session;
mod side_file;
mod speed;
pub mod status;
pub mod verify;
mod watch;

use std::io::Write as _;
use std::process::ExitCode;

use holdfast_crds::reports::status::Time;
use holdfast_reconciler::garage;
use holdfast_reconciler::operations::proof::Timings;
use tokio::signal::unix::{SignalKind, signal};

use holdfast_terminal::code;
use holdfast_terminal::screen::Screen;
use holdfast_terminal::style::Style;

pub use crate::content::Content;

/// The error of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// One line: what, where, what to do.
    pub what: String,
    /// The exit code.
    pub code: u8,
}

impl Failure {
    /// Something could not be read, written or understood.
    pub fn error(what: impl Into<String>) -> Self {
        Self::with(code::ERROR, what)
    }

    /// A command line that lacks something.
    pub(crate) fn usage(what: impl Into<String>) -> Self {
        Self::with(code::USAGE, what)
    }

    /// With an exit code of its own.
    pub(crate) fn with(code: u8, what: impl Into<String>) -> Self {
        Self { what: what.into(), code }
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// `verify`.
pub fn verify(args: &cli::Verify, timings: &Timings) -> ExitCode {
    finish(async {
        let mut screen = Screen::new();
        let ended = tokio::select! {
            ended = Box::pin(verify::run(args, timings, variable, &mut screen)) => ended,
            _ = tokio::signal::ctrl_c() => {
                let what = "interrupted: a running repair continues in Garage; run the same command to resume the proof";
                Err((Failure::with(code::INTERRUPTED, what), None))
            }
        };
        screen.clear();
        let (outcome, failure) = match ended {
            Ok(outcome) => (Some(Box::new(outcome)), None),
            Err((failure, outcome)) => (outcome, Some(failure)),
        };
        match (args.output, &outcome) {
            (Some(cli::Output::Json), Some(outcome)) => print(&json(outcome.as_ref())?)?,
            (None, Some(outcome)) if failure.is_none() => {
                print(&outcome.text())?;
            }
            _ => {}
        }
        failure.map_or(Ok(()), Err)
    })
}

/// `replace`.
pub fn replace(args: &cli::Replace, timings: &Timings) -> ExitCode {
    finish(async {
        // A stopped service restores the worker settings too. SIGHUP keeps its disposition, so that `nohup` works.
        let listen = |kind| {
            signal(kind).map_err(|error| Failure::error(format!("signals cannot be handled: {error}")))
        };
        let (mut interrupt, mut terminate) =
            (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        let stop = async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        };
        let mut screen = Screen::new();
        let ended = Box::pin(replace::run(args, timings, variable, &mut screen, stop)).await;
        screen.clear();
        print(&ended?)
    })
}

/// `status`.
pub fn status(args: &cli::Status) -> ExitCode {
    finish(async {
        let overview = status::run(args, variable).await;
        let metrics = |overview| status::prometheus::text(overview, Time::new(jiff::Timestamp::now()));
        if overview.is_err() && args.output == Some(cli::StatusOutput::Prometheus) {
            print(&metrics(None)?)?;
        }
        let overview = overview?;
        let text = match args.output {
            Some(cli::StatusOutput::Json) => json(&overview)?,
            Some(cli::StatusOutput::Prometheus) => metrics(Some(&overview))?,
            None => overview.text(Style::of_stdout()),
        };
        print(&text)?;
        if overview.is_well() { Ok(()) } else { Err(Failure::with(code::ACT, "")) }
    })
}

/// `may-stop`.
pub fn may_stop(args: &cli::MayStop, timings: &Timings) -> ExitCode {
    finish(async {
        let answer = may_stop::run(args, timings, variable).await?;
        let text = match args.output {
            Some(cli::Output::Json) => json(&answer)?,
            None => format!("{}: {}\n", if answer.may_stop { "yes" } else { "no" }, answer.reason),
        };
        print(&text)?;
        if answer.may_stop { Ok(()) } else { Err(Failure::with(code::ACT, "")) }
    })
}

/// `missing-blocks`.
pub fn missing_blocks(args: &cli::MissingBlocks) -> ExitCode {
    finish(async {
        let report = missing_blocks::run(args, variable).await?;
        print(&match args.output {
            Some(cli::Output::Json) => report.json().map_err(|error| not_json(&error))?,
            None => report.text("garage-holdfast verify"),
        })?;
        match report.missing {
            0 if report.is_from_every_node() => Ok(()),
            0 => Err(Failure::with(code::UNASKED, "")),
            _ => Err(Failure::with(code::ACT, "")),
        }
    })
}

fn finish(command: impl Future<Output = Result<(), Failure>>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = match runtime {
        Ok(runtime) => {
            let ended = runtime.block_on(command);
            runtime.block_on(let_garage_save());
            ended
        }
        Err(error) => Err(Failure::error(format!("the runtime could not be started: {error}"))),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // An empty message means that the result was already printed.
            if !failure.what.is_empty() {
                eprintln!("error: {}", failure.what);
            }
            ExitCode::from(failure.code)
        }
    }
}

/// G72: an exit would hang up on Garage, and could leave its layout file empty.
async fn let_garage_save() {
    if garage::is_saving() {
        eprintln!("Waiting until Garage has saved its layout. Press Ctrl-C only if that node is down.");
        tokio::select! {
            () = garage::saved() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
    }
}

fn json(value: &impl serde::Serialize) -> Result<String, Failure> {
    serde_json::to_string_pretty(value).map(|text| text + "\n").map_err(|error| not_json(&error))
}

fn not_json(error: &serde_json::Error) -> Failure {
    Failure::error(format!("the answer could not be written as JSON: {error}"))
}

/// Prints to standard output. A closed pipe is not an error.
fn print(text: &str) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(Failure::error(format!("standard output: {error}")))
        }
        _ => Ok(()),
    }
}
