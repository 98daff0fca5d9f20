//! `rebuild`: a rolling rebuild of the members. It makes the request, and follows the operator as it takes the turns.
//!
//! [`request`] plans the request and [`next`] decides what is shown; both are pure. [`run`] reads the cluster.

pub(crate) mod next;
mod request;
mod run;
#[cfg(test)]
mod tests;
mod text;

use std::time::Duration;

use holdfast_crds::text::units::Quantity;

pub(crate) use self::next::verdict;
pub(crate) use self::run::run;
use crate::cli::Operator;
use crate::operands::OfSite;

/// The command line.
#[derive(Debug, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Arguments {
    #[command(flatten)]
    of: OfSite,
    /// Give the members this database engine
    #[arg(long, value_parser = ["lmdb", "sqlite"])]
    engine: Option<String>,
    /// Give the metadata and data claims of the default group this StorageClass
    #[arg(long, value_name = "CLASS", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    storage_class: Option<String>,
    /// Give the data claims of the default group this size, such as 500Gi
    #[arg(long, value_name = "SIZE")]
    data_size: Option<Quantity>,
    /// Give the metadata claims of the default group this size, such as 10Gi
    #[arg(long, value_name = "SIZE")]
    metadata_size: Option<Quantity>,
    /// Pause the rebuild after the member whose turn it is
    #[arg(long, conflicts_with_all = ["resume", "again", "engine", "storage_class", "data_size", "metadata_size"])]
    pause: bool,
    /// End a pause, and continue
    #[arg(long)]
    resume: bool,
    /// Rebuild every member although the last rebuild is complete and the spec is unchanged. This compacts their metadata
    #[arg(long)]
    again: bool,
    /// Do not prompt for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    /// Show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Maximum time to run, such as 30m or 12h. The rebuild continues afterwards [default: no limit]
    #[arg(long, value_parser = holdfast_terminal::duration)]
    timeout: Option<Duration>,
    /// Keep waiting when an administrator must act, instead of exiting with code 3 after two minutes
    #[arg(long)]
    keep_waiting: bool,
    /// Image of the Pod that works on the disks. It must provide the tools of BusyBox [default: the operator's image]
    #[arg(long)]
    image: Option<String>,
    #[command(flatten)]
    operator: Operator,
}
