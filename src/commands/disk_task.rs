//! `garage-holdfast disk-task`: runs in the Pods that the plugin starts on the disks of a stopped member (H49).

use std::fs::File;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use holdfast_crds::text::units::decimal_size;
use jiff::Timestamp;

use super::postpone::TERMINATION_LOG;
use garage_holdfast::disks::{Progress, Refusal};
use holdfast_reconciler::operations::replace_disk::helper_pod::task::{REFUSED, Task};

/// Flags of `disk-task`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The task, as JSON.
    #[arg(value_parser = |text: &str| serde_json::from_str::<Task>(text))]
    task: Task,
}

/// The seconds between two lines of progress.
const TICK: u64 = 10;
/// A copy ends after so many seconds without any. The last sync can take minutes.
const STALLED: u64 = 1800;

/// Logs the progress of a copy, and ends one that hangs.
fn follow(progress: &Progress) {
    let (mut steps, mut idle) = (0, 0);
    while idle < STALLED {
        std::thread::sleep(Duration::from_secs(TICK));
        let now = progress.steps.load(Relaxed);
        (steps, idle) = (now, if now == steps { idle + TICK } else { 0 });
        match [&progress.done, &progress.total].map(|it| it.load(Relaxed)) {
            [0, _] => println!("Listing the files"),
            [done, total] => println!("Copied {} of {}", decimal_size(done), decimal_size(total)),
        }
    }
    println!("No file was read or written for {} minutes. Check both disks.", STALLED / 60);
    std::process::exit(1);
}

/// The plugin reads the result from the termination message, for which it needs no access to logs.
pub(crate) fn main(args: &Args) -> ExitCode {
    let (mut lines, progress) = (Vec::new(), Arc::<Progress>::default());
    if matches!(args.task, Task::Copy(_)) {
        let progress = progress.clone();
        std::thread::spawn(move || follow(&progress));
    }
    let result = garage_holdfast::disks::run(&args.task, Timestamp::now(), &progress, &mut lines);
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
