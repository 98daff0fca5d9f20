//! What a Pod is asked to do on the disks of a stopped member (H49).
//!
//! Its image can be of another release than the program that asks. A change that an older image would not understand needs another
//! [`holdfast_crds::storage::start::TASK_FORMAT`].
#![allow(missing_docs, reason = "the fields are described with their variants")]

use holdfast_crds::ids::NodeId;
use serde::{Deserialize, Serialize};

/// The subcommand of the operator that runs a task. Its argument is the task as JSON.
pub const COMMAND: &str = "disk-task";
/// The exit code of a task that has changed nothing, because one of its checks has failed. A script in a Pod has it in `$refused`.
pub const REFUSED: u8 = 3;

/// The work of one Pod. Paths are those in its container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Task {
    /// Only shows that the image can run.
    Nothing,
    /// Checks and prepares directories. The root directory of the Node is visible at `node`.
    Prepare { node: String, steps: Vec<Step> },
    /// U10: moves the files of a metadata directory into a subdirectory.
    SetAside(Aside),
    /// Moves them back.
    PutBack(Aside),
    /// H43: replaces the database with a snapshot.
    Restore(Restore),
    /// U11: copies volumes to empty ones.
    Copy(Copying),
}

/// What is copied where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Copying {
    /// Each old directory with its new one.
    pub pairs: Vec<(String, String)>,
    /// The metadata directory with which the member will start.
    pub metadata: String,
    /// The one that it had, which may be the same.
    pub old_metadata: String,
    pub identity: NodeId,
    /// Marks the new directories, so that an interrupted copy is continued and no other is overwritten.
    pub stamp: String,
}

/// One check or change of a directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// No Garage runs on this metadata directory.
    RequireStopped(String),
    /// It has the identity of a member.
    RequireIdentity(String),
    /// It has none.
    RequireNoIdentity(String),
    /// It is on a mounted disk other than the system's.
    RequireDisk(String),
    /// Garage has never used it.
    RequireUnused(String),
    /// Creates it.
    Create(String),
    /// Gives it to Garage's user.
    Chown { path: String, user: i64, group: Option<i64> },
    /// Creates the marker file that lets Garage's Pod start (N7).
    Mark(String),
    /// Sets the record of the data directories aside, where only the disk check reads it.
    ForgetData(String),
    /// Moves the database into a subdirectory.
    MoveDatabase(String),
    /// Prints the size of its file system.
    ShowSpace(String),
    /// Prints the next step.
    Done,
}

/// The files of one identity, and where they are kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Aside {
    pub metadata: String,
    pub identity: NodeId,
    /// The name of the subdirectory.
    pub directory: String,
}

/// What is restored from where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    pub metadata: String,
    /// The directory with the snapshots.
    pub snapshots: String,
    /// `lmdb` or `sqlite`.
    pub engine: String,
    /// The name of the snapshot; without one, the newest complete snapshot is taken.
    pub wanted: Option<String>,
    /// The oldest name that may be restored.
    pub oldest: Option<String>,
    /// The latest start, in seconds since the epoch.
    pub start_by: i64,
    /// Only lists the snapshots and checks the choice.
    pub dry_run: bool,
}
