//! The commands for diagnosis: `report`, `logs`, `restart`, `garage` and `missing-blocks`.

mod garage;
mod logs;
mod members;
mod missing_blocks;
#[cfg(test)]
mod mock;
mod report;
pub(crate) mod restart;

use clap::Subcommand;

pub(crate) use self::garage::exec;
pub(crate) use self::missing_blocks::json_api;
use crate::Failure;
use crate::cli::Target;
use crate::cluster::Cluster;

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Print the logs of a site's members, or of the operator
    ///
    /// The lines of several Pods are merged by time, and start with the name of their member or Pod. If a log cannot be read, the others
    /// are still printed, and the exit code is 1.
    #[command(after_help = "Examples:
  # The last hour of all members and of the operator
  kubectl holdfast logs -n objects site-a --all --since 1h

  # Follow one member, also across restarts
  kubectl holdfast logs -n objects site-a --member site-a-storage-1 --follow --tail 10

  # Why the operator crashed
  kubectl holdfast logs --operator --previous")]
    Logs(logs::Arguments),
    /// Run Garage's own command line in a healthy member
    ///
    /// Runs `kubectl exec`. Standard input is passed on, and the exit code is Garage's. The operator does not check these commands.
    #[command(after_help = "Examples:
  kubectl holdfast garage -n objects site-a -- status

  # Commands that apply to one node need its member
  kubectl holdfast garage -n objects site-a --member site-a-storage-1 -- block list-errors")]
    Garage(garage::Arguments),
    /// List the blocks that a node needs and cannot fetch, with the affected buckets and keys
    ///
    /// Changes nothing, and runs `kubectl exec` in a healthy member. A node reports a missing block only after it has checked it, and
    /// `verify` checks all blocks. Exit codes: 0 no node reports a missing block; 3 a block is missing, or no member is healthy; 6 unknown,
    /// because a storage node did not answer; 1 read error.
    #[command(after_help = "Examples:
  kubectl holdfast missing-blocks -n objects site-a
  kubectl holdfast missing-blocks -n objects site-a --limit 1000 -o json")]
    MissingBlocks(missing_blocks::Arguments),
    /// Restart all members, one at a time
    ///
    /// The operator paces the restarts as in any other rollout. Sets the annotation restart-at to the current time.
    #[command(after_help = "Examples:
  kubectl holdfast restart -n objects site-a --wait

  # Cancel the remaining restarts
  kubectl holdfast withdraw -n objects site-a restart-at")]
    Restart(restart::Arguments),
    /// Write an archive for a bug report, with secrets removed
    ///
    /// The archive has the objects, Events and logs of a site and of the operator. Its file omitted.txt lists what could not be read.
    #[command(after_help = "Examples:
  kubectl holdfast report -n objects site-a

  # Without a site
  kubectl holdfast report --operator --file operator.tar.gz")]
    Report(report::Arguments),
}

/// Runs one of the commands.
pub(crate) async fn run(api: &Cluster, target: &Target, command: Command) -> Result<(), Failure> {
    match command {
        Command::Logs(arguments) => Box::pin(logs::run(api, &arguments)).await,
        Command::Garage(arguments) => Box::pin(garage::run(api, target, &arguments)).await,
        Command::MissingBlocks(arguments) => Box::pin(missing_blocks::run(api, target, &arguments)).await,
        Command::Restart(arguments) => Box::pin(restart::run(api, arguments)).await,
        Command::Report(arguments) => Box::pin(report::run(api, &arguments)).await,
    }
}
