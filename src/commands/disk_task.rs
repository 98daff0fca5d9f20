//! `garage-holdfast disk-task`: runs in the Pods that the plugin starts on the disks of a stopped member (H49).

use std::fs::File;
use std::io::Write as _;
use std::process::ExitCode;

use jiff::Timestamp;

use super::postpone::TERMINATION_LOG;
use garage_holdfast::disks::Refusal;
use holdfast_reconciler::operations::replace_disk::helper_pod::task::{REFUSED, Task};

/// Flags of `disk-task`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The task, as JSON.
    #[arg(value_parser = |text: &str| serde_json::from_str::<Task>(text))]
    task: Task,
}

/// The plugin reads the result from the termination message, for which it needs no access to logs.
pub(crate) fn main(args: &Args) -> ExitCode {
    let mut lines = Vec::new();
    let result = garage_holdfast::disks::run(&args.task, Timestamp::now(), &mut lines);
    lines.extend(result.as_ref().err().map(ToString::to_string));
    let text = lines.join("\n");
    println!("{text}");
    // The file is never created: outside of a Pod there is none.
    let log = File::options().write(true).truncate(true).open(TERMINATION_LOG);
    if let Err(error) = log.and_then(|mut log| write!(log, "{text}")) {
        eprintln!("{TERMINATION_LOG}: {error}");
    }
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error.downcast::<Refusal>().map_or(ExitCode::FAILURE, |_| ExitCode::from(REFUSED)),
    }
}
