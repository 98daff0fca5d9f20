//! The command lines.

use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::access::Flags;

/// Proves that every block is on every node that should hold it, and mends what it finds
///
/// It needs the Admin API of every storage node at an address of its own, and no Kubernetes. What was proven so far is kept in a
/// file: run the same command again after Ctrl-C or a reboot, and it goes on.
///
/// Exit codes: 0 proven; 1 something could not be read or written; 2 a command line that was not understood; 3 a person must
/// act; 4 time ran out; 5 there is nothing to prove, or the layout changed; 6 not proven, since a storage node was not asked.
#[derive(Debug, Args)]
pub struct Verify {
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// Begin anew, also where a proof is not finished
    #[arg(long)]
    pub again: bool,
    /// Longest wait, such as 90s, 30m or 12h; absent: no end
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub timeout: Option<Duration>,
    /// Also wait for what a person must do
    #[arg(long)]
    pub keep_waiting: bool,
    /// Accept the current metadata after a report that it may be lost, with the code from that message. The proof then deletes every block
    /// that the metadata does not reference
    #[arg(long, value_name = "CODE")]
    pub accept_metadata_loss: Option<String>,
    /// Run although the layout has an operator's tags, if no operator manages this cluster any more
    #[arg(long)]
    pub ignore_operator_tags: bool,
    /// Print the outcome for programs; what happens meanwhile stays on standard error
    #[arg(short = 'o', long, value_enum)]
    pub output: Option<Output>,
}

/// Shows nodes, roles, room, queues and errors, what is as it should be and what is not, from every node's view
///
/// It changes nothing in Garage. Exit codes: 0 all is as it should be; 3 something is not; 1 it could not be read.
#[derive(Debug, Args)]
pub struct Status {
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// Print it for programs
    #[arg(short = 'o', long, value_enum)]
    pub output: Option<Output>,
}

/// Tells whether a node may be stopped while clients go on; nothing about its disk
///
/// It changes nothing in Garage, and observes it for ten seconds. Exit codes: 0 yes; 3 no; 1 it could not be read.
#[derive(Debug, Args)]
pub struct MayStop {
    /// Its identity or the first digits of it, its hostname, or its address
    pub node: String,
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// Keep checking until the answer is yes, for at most this long, such as 30m or 1h
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub wait: Option<Duration>,
    /// Print it for programs
    #[arg(short = 'o', long, value_enum)]
    pub output: Option<Output>,
}

/// `-o`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// One JSON object
    Json,
}

/// A duration as Kubernetes tools write it.
///
/// # Errors
/// How to write one.
pub fn duration(text: &str) -> Result<Duration, String> {
    let wrong = || format!("{text:?} is not a duration; write, for example, 90s, 30m or 12h");
    let duration: jiff::SignedDuration = text.parse().map_err(|_| wrong())?;
    if duration.is_zero() {
        return Err(wrong());
    }
    duration.try_into().map_err(|_| wrong())
}
