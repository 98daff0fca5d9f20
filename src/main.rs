//! `garage-holdfast`: command line, configuration, wiring and supervision. It contains no rules.

mod cli;
mod commands;
mod domain;
mod logging;
mod metrics;
mod serve;
mod traces;

use std::process::ExitCode;

use clap::Parser as _;
// It has no code, so Cargo would report it as unused.
#[cfg(test)]
use holdfast_features as _;
use holdfast_reconciler::operations::proof::Timings;

fn main() -> ExitCode {
    // One crypto provider in the process, before anything can ask for one: with two, rustls panics.
    if holdfast_reconciler::garage::crypto_provider().install_default().is_err() {
        eprintln!("garage-holdfast: another TLS provider was installed first; this is a bug in this build");
        return ExitCode::FAILURE;
    }
    match cli::Cli::parse().command {
        cli::Command::Serve(args) => serve::main(args),
        cli::Command::Crds(args) => commands::crds::main(&args),
        cli::Command::Convert(args) => commands::convert::run(&args),
        cli::Command::Lint(args) => commands::lint::main(&args),
        cli::Command::Verify(args) => holdfast_standalone::verify(&args, &Timings::default()),
        cli::Command::Replace(args) => holdfast_standalone::replace(&args, &Timings::default()),
        cli::Command::Status(args) => holdfast_standalone::status(&args),
        cli::Command::MayStop(args) => holdfast_standalone::may_stop(&args, &Timings::default()),
        cli::Command::MissingBlocks(args) => holdfast_standalone::missing_blocks(&args),
        cli::Command::Copy(args) => commands::copy::main(&args),
        cli::Command::CheckDisks(args) => commands::check_disks::main(&args),
        cli::Command::DiskTask(args) => commands::disk_task::main(&args),
        cli::Command::ChooseEngine(args) => commands::choose_engine::main(&args),
        cli::Command::PostponeLifecycle(args) => commands::postpone::main(&args),
        cli::Command::SwitchLayout(args) => commands::switch_layout::main(&args),
        cli::Command::WatchDisks(args) => commands::watch_disks::main(&args),
        cli::Command::GuardDrains => loop {
            std::thread::park();
        },
    }
}

/// Prints the error to standard error and fails.
fn fail(what: impl std::fmt::Display) -> ExitCode {
    eprintln!("garage-holdfast: {what}");
    ExitCode::FAILURE
}
