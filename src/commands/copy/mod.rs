//! `garage-holdfast copy`: copies the buckets of a site to another place, rehearses their restore, and restores them. This program decides,
//! and rclone moves the bytes. The rules are in `docs/src/internals/rules/off-site.md`.

mod check;
mod layout;
mod permit;
mod plan;
mod rclone;
mod rehearse;
mod restore;
mod run;
mod setup;
mod state;
#[cfg(test)]
mod tests;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use garage_holdfast::restore_target::{self, RestoreTarget};
use holdfast_crds::operations::off_site::{Outcome, Report, variable};
use holdfast_crds::reports::conditions::cut;
use holdfast_terminal::code;

use self::layout::Layout;
use self::permit::Permits;

/// The most bytes of a message. With the rest of a report, it must fit into the 4,096 of a termination message.
const MESSAGE: usize = 900;

/// Copy the buckets of a site to another place, rehearse their restore, and restore them
///
/// Needs rclone 1.73 or newer, and a configuration with two remotes: `site` is Garage, and `copy` is the directory of the copy. In Kubernetes,
/// set spec.offSiteCopy instead, and use the plugin.
///
/// Exit codes: 0 success; 1 an error that another attempt may not have; 2 invalid command line; 3 an administrator must act.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  garage-holdfast copy run --config rclone.conf --site objects/site-a
  garage-holdfast copy restore --config rclone.conf --bucket documents --key 2026/report.pdf")]
pub(crate) struct Args {
    /// The configuration of rclone
    #[arg(long, global = true, env = variable::CONFIG, default_value = "rclone.conf", value_name = "FILE")]
    config: PathBuf,
    /// The program rclone
    #[arg(long, global = true, env = variable::RCLONE, default_value = "rclone", value_name = "FILE")]
    rclone: PathBuf,
    /// A name for the site, which the copy remembers. The operator uses NAMESPACE/NAME [required for run]
    #[arg(long, global = true, env = variable::SITE, value_name = "NAME")]
    site: Option<String>,
    /// The ID of a bucket without a global alias, which S3 does not list. Its copy has the ID as its name (repeatable)
    #[arg(long, global = true, env = variable::UNNAMED, value_name = "ID", value_delimiter = ',', value_parser = bucket_id)]
    bucket_id: Vec<String>,
    #[arg(long, global = true, env = variable::KEY, hide = true)]
    key_directory: Option<PathBuf>,
    #[arg(long, global = true, env = variable::PRIVATE, hide = true)]
    private_directory: Option<PathBuf>,
    #[arg(long, global = true, env = variable::PERMIT, hide = true)]
    permit: Option<PathBuf>,
    #[arg(long, global = true, env = variable::REPORT, hide = true)]
    report: Option<PathBuf>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Copy every bucket, compare a sample, and prune what has expired
    #[command(after_help = "Examples:
  garage-holdfast copy run --site objects/site-a --bucket-limit logs=60 --skip cache")]
    Run(run::Settings),
    /// Read a sample of the oldest and the latest run from the copy, and compare it with what those runs recorded
    #[command(after_help = "Examples:
  garage-holdfast copy rehearse")]
    Rehearse,
    /// List the runs that can be restored
    #[command(after_help = "Examples:
  garage-holdfast copy runs")]
    Runs,
    /// List the versions of an object
    #[command(after_help = "Examples:
  garage-holdfast copy versions --bucket documents --key 2026/report.pdf")]
    Versions {
        /// The bucket
        #[arg(long, value_parser = restore_target::bucket)]
        bucket: String,
        /// The key of the object
        #[arg(long, allow_hyphen_values = true)]
        key: String,
    },
    /// Restore an object, a bucket or every bucket, and compare the result. Nothing is deleted
    #[command(after_help = "Examples:
  garage-holdfast copy restore --bucket documents --run 20260102T030000Z --to earlier
  garage-holdfast copy restore --all")]
    Restore {
        #[command(flatten)]
        target: RestoreTarget,
        #[command(flatten)]
        consent: restore::Consent,
    },
}

fn bucket_id(text: &str) -> std::result::Result<String, &'static str> {
    let is_id = holdfast_crds::storage::watch::is_hash(text);
    is_id
        .then(|| text.to_ascii_lowercase())
        .ok_or("it needs 64 hexadecimal digits; `garage bucket info` shows them")
}

/// Why a command ends early.
#[derive(Debug)]
struct Stop(Report);

type Result<T> = std::result::Result<T, Stop>;

impl Stop {
    fn failed(message: impl Into<String>) -> Self {
        Self(Report::new(Outcome::Failed, message))
    }

    fn refused(message: impl Into<String>) -> Self {
        Self(Report::new(Outcome::Refused, message))
    }
}

impl From<std::io::Error> for Stop {
    fn from(error: std::io::Error) -> Self {
        Self::failed(format!("A temporary file cannot be used: {error}."))
    }
}

/// Prints a line. A closed pipe does not end the work.
fn say(line: impl std::fmt::Display) {
    drop(writeln!(std::io::stdout(), "{line}"));
}

pub(crate) fn main(args: &Args) -> ExitCode {
    let mut report = perform(args).unwrap_or_else(|Stop(report)| report);
    let code = match report.outcome {
        Outcome::Done | Outcome::NoBuckets => 0,
        Outcome::Failed => code::ERROR,
        Outcome::Refused | Outcome::Restorable => code::ACT,
    };
    match code {
        0 => say(&report.message),
        code::ACT => eprintln!("ACTION NEEDED: {}", report.message),
        _ => eprintln!("FAILED: {}", report.message),
    }
    report.message = cut(report.message, MESSAGE);
    match args.report.as_ref().map(|path| std::fs::write(path, serde_json::json!(report).to_string())) {
        Some(Err(error)) => crate::fail(format!("the result cannot be written: {error}")),
        _ => ExitCode::from(code),
    }
}

fn perform(args: &Args) -> Result<Report> {
    let needs_site = matches!(args.command, Command::Run(_) | Command::Restore { .. });
    let (rclone, permits) = (setup::rclone(args, needs_site)?, Permits(args.permit.clone()));
    let writes = match &args.command {
        Command::Run(settings) => !settings.dry_run,
        Command::Restore { consent, .. } => !consent.dry_run,
        Command::Rehearse | Command::Runs | Command::Versions { .. } => false,
    };
    let _lock = writes.then(|| setup::lock(&args.config)).transpose()?;
    if writes || matches!(args.command, Command::Rehearse) {
        permits.begin()?;
    }
    let layout = Layout::read(&rclone)?;
    match &args.command {
        Command::Run(settings) => {
            let site = args.site.as_deref().ok_or_else(|| {
                Stop::refused("Name the site with --site, so that no other one writes to its copy.")
            })?;
            run::perform(&rclone, &layout, &permits, site, settings)
        }
        _ if layout.owner.is_none() => {
            Err(Stop::refused("The destination has no copy. Check the remote [copy] in rclone.conf."))
        }
        Command::Rehearse => rehearse::perform(&rclone, &layout),
        Command::Runs => Ok(restore::runs(&layout)),
        Command::Versions { bucket, key } => restore::versions(&rclone, &layout, bucket, key),
        Command::Restore { target, consent } => {
            restore::perform(&rclone, &layout, args.site.as_deref(), target, consent)
        }
    }
}
