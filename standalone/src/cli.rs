//! The arguments of the standalone commands.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use holdfast_reconciler::garage::missing_blocks::DEFAULT_LIMIT;
pub use holdfast_terminal::duration;

use crate::access::Flags;

/// Verify that every block is on every node that should store it, and repair missing copies
///
/// Requires direct access to the Admin API of every storage node, but no Kubernetes. Progress is saved in a state file. After
/// Ctrl-C or a reboot, run the same command to resume.
/// Exit codes: 0 verified; 1 read or write error; 2 invalid command line; 3 an administrator must act; 4 timeout; 5 nothing to
/// verify, no proof is due, or the layout changed; 6 not verified, because a storage node was not queried.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  garage-holdfast verify --nodes 10.0.0.1
  garage-holdfast verify --nodes a,b,c --admin-token-file token --timeout 12h -o json
  garage-holdfast verify --nodes 10.0.0.1 --interval 7d --after-outage")]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Verify {
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// First read and check every block, with a scrub of one node at a time. This can take days
    #[arg(long)]
    pub content: bool,
    /// Start a new proof instead of resuming an unfinished one
    #[arg(long)]
    pub again: bool,
    /// Confirm that the first proof of a state file may delete the block files that the metadata does not reference
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// When a proof is due.
    #[command(flatten)]
    pub due: crate::verify::DueFlags,
    /// Maximum time to wait, such as 90s, 30m or 12h [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub timeout: Option<Duration>,
    /// Keep waiting when an administrator must act, instead of exiting with code 3
    #[arg(long)]
    pub keep_waiting: bool,
    /// Accept the current metadata after a report that it may be lost, with the code from that message. The proof then deletes every block
    /// that the metadata does not reference
    #[arg(long, value_name = "CODE")]
    pub accept_metadata_loss: Option<String>,
    /// Run although the layout has an operator's tags, if no operator manages this cluster any more
    #[arg(long)]
    pub ignore_operator_tags: bool,
    /// What shortens the proof.
    #[command(flatten)]
    pub waits: Waits,
    /// Output format of the result. Progress goes to standard error [default: text]
    #[arg(short = 'o', long, value_enum)]
    pub output: Option<Output>,
}

/// The flags of `verify` and `replace` that shorten a proof.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Waits {
    /// End the quiet period of the proof as soon as the resync queues of all nodes are empty
    #[arg(long, display_order = 100)]
    pub end_early: bool,
}

/// Show cluster health as reported by each node: roles, free space, queues and errors
///
/// Changes nothing in Garage. Exit codes: 0 all checks passed; 3 a check failed; 1 read error.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  garage-holdfast status --nodes 10.0.0.1
  garage-holdfast status --nodes a,b,c --config /etc/garage.toml -o json")]
pub struct Status {
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// Output format [default: text]
    #[arg(short = 'o', long, value_enum)]
    pub output: Option<StatusOutput>,
    /// Also show the size, objects and quotas of at most MAX buckets, or of 200. Each takes one Admin API call
    #[arg(long, value_name = "MAX", num_args = 0..=1, default_missing_value = "200")]
    pub buckets: Option<std::num::NonZeroUsize>,
}

/// Bring a node back after its disk was replaced, and verify the cluster
///
/// Works out what happened to the node and says what to do by hand. If the node has a new identity, the command gives it the role
/// of the old one. It then speeds up the refill, restores Garage's settings and runs a proof. After Ctrl-C or a crash, run the same
/// command to resume.
/// Exit codes: 0 refilled and verified; 1 read or write error; 2 invalid command line; 3 an administrator must act; 4 timeout; 5
/// nothing to refill, or the layout changed; 6 a storage node cannot be queried.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  garage-holdfast replace 10.0.0.2 --nodes 10.0.0.1
  garage-holdfast replace b --nodes a --old-identity 3f2a9c1e5b7d4086 --yes --timeout 2d")]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Replace {
    /// Admin API of the node whose disk is replaced, as HOST, HOST:PORT or an https:// URL
    pub address: String,
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Check the preconditions and show the plan, but change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// For a node that still has its data: first read and check every block, with a scrub of one node at a time. This can take days
    #[arg(long)]
    pub content: bool,
    /// Replace only this identity: all 64 hexadecimal digits, or the 16 that `status` shows [default: the storage node that is down]
    #[arg(long, value_name = "ID", value_parser = crate::replace::case::identity)]
    pub old_identity: Option<String>,
    /// Maximum time to wait, such as 90s, 30m or 12h [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub timeout: Option<Duration>,
    /// Accept the current metadata after a report that it may be lost, with the code from that message. The proof then deletes every block
    /// that the metadata does not reference
    #[arg(long, value_name = "CODE")]
    pub accept_metadata_loss: Option<String>,
    /// File that contains the admin_token of the node at ADDRESS, if it refuses the cluster's token
    #[arg(long, value_name = "FILE")]
    pub node_token_file: Option<PathBuf>,
    /// Run although the layout has an operator's tags, if no operator manages this cluster any more
    #[arg(long)]
    pub ignore_operator_tags: bool,
    /// What shortens the proof.
    #[command(flatten)]
    pub waits: Waits,
}

/// Check whether a node can be stopped without interrupting clients
///
/// Do not wipe a disk based on this answer: it does not verify redundancy. The command observes Garage for ten seconds and changes
/// nothing in it. Exit codes: 0 yes; 3 no; 1 read error.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  garage-holdfast may-stop 10.0.0.2 --nodes 10.0.0.1
  garage-holdfast may-stop b --nodes a,b,c --wait 1h && ssh b systemctl restart garage")]
pub struct MayStop {
    /// The node to stop: its identity or a prefix of it, its hostname, or its address
    pub node: String,
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// Keep checking until the answer is yes, for at most this long, such as 30m or 1h
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub wait: Option<Duration>,
    /// Output format [default: text]
    #[arg(short = 'o', long, value_enum)]
    pub output: Option<Output>,
}

/// List the blocks that a node needs and cannot fetch, with the affected buckets and keys
///
/// Changes nothing in Garage. A node reports a missing block only after it has checked it, and `verify` checks all blocks.
/// Exit codes: 0 no node reports a missing block; 3 a block is missing; 6 unknown, because a storage node did not answer; 1 read
/// error.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  garage-holdfast missing-blocks --nodes 10.0.0.1
  garage-holdfast missing-blocks --nodes a --limit 5000 -o json")]
pub struct MissingBlocks {
    /// Where, and with which token.
    #[command(flatten)]
    pub flags: Flags,
    /// Show at most this many blocks, those that more nodes lack first. Each takes up to three Admin API calls
    #[arg(long, value_name = "BLOCKS", default_value_t = DEFAULT_LIMIT)]
    pub limit: usize,
    /// Output format [default: text]
    #[arg(short = 'o', long, value_enum)]
    pub output: Option<Output>,
}

/// `status -o`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum StatusOutput {
    /// One JSON object
    Json,
    /// Prometheus text, for the node exporter's textfile collector
    Prometheus,
}

/// `-o`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// One JSON object
    Json,
}
