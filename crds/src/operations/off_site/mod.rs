//! Off-site copies: what the operator, its Jobs and the plugin say to each other, and `status.offSiteCopy`.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::names::h16;
use crate::reports::status::Time;
use crate::resources::v1beta2::GarageCluster;

/// The subcommand that runs in each Job, and the name of its container.
pub const COMMAND: &str = "copy";
/// The schedule of a site that names none.
pub const SCHEDULE: &str = "0 3 * * *";

/// For how many days deleted and overwritten objects are kept by default.
pub const KEEP_DAYS: u16 = 30;
/// The most buckets without a global alias. Their IDs must fit into one variable.
pub const MOST_UNNAMED: usize = 1000;

/// The variables with which the operator configures that subcommand.
pub mod variable {
    /// The path of rclone.
    pub const RCLONE: &str = "HOLDFAST_RCLONE";
    /// The path of `rclone.conf`.
    pub const CONFIG: &str = "HOLDFAST_COPY_CONFIG";
    /// `NAMESPACE/NAME` of the site.
    pub const SITE: &str = "HOLDFAST_COPY_SITE";
    /// The directory with the Secret of a GarageKey.
    pub const KEY: &str = "HOLDFAST_COPY_KEY";
    /// The file with the [`super::Permit`].
    pub const PERMIT: &str = "HOLDFAST_COPY_PERMIT";
    /// The file for the [`super::Report`].
    pub const REPORT: &str = "HOLDFAST_COPY_REPORT";
    /// The IDs of the buckets without a global alias, separated by commas.
    pub const UNNAMED: &str = "HOLDFAST_COPY_BUCKET_IDS";
    /// The directory in memory for files with credentials.
    pub const PRIVATE: &str = "HOLDFAST_COPY_PRIVATE";
}

/// Where `spec.offSiteCopy.claimName` is mounted.
pub const DESTINATION: &str = "/destination";

/// The name of a site's CronJob and of its read-only GarageKey. The names of its Jobs begin with it.
pub fn name(site: &str) -> String {
    /// Leaves room for the suffix of a Job.
    const LONGEST: usize = 30;
    match site.get(..LONGEST - 9).filter(|_| site.len() > LONGEST) {
        Some(start) => format!("{}-{}-copy", start.trim_end_matches(['.', '-']), &h16(site)[..8]),
        None => format!("{site}-copy"),
    }
}

/// What a Job does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Task {
    /// It writes to the site. No other Job begins meanwhile.
    Restore,
    /// It writes to the destination.
    Copy,
    /// It reads only the destination.
    Rehearsal,
    /// It lists something, or shows a plan. It needs no permit, and its result is not recorded.
    Query,
}

impl Task {
    /// As a label has it.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Restore => "restore",
            Self::Copy => "run",
            Self::Rehearsal => "rehearsal",
            Self::Query => "query",
        }
    }

    /// The reverse of [`Self::word`].
    pub fn named(word: &str) -> Option<Self> {
        [Self::Restore, Self::Copy, Self::Rehearsal, Self::Query].into_iter().find(|it| it.word() == word)
    }
}

/// How a task has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// It has succeeded.
    Done,
    /// Neither the site nor the copy has a bucket.
    NoBuckets,
    /// An administrator must act.
    Refused,
    /// The site lacks the content of the copy, and can be restored from it.
    Restorable,
    /// Another attempt may succeed.
    #[serde(other)]
    Failed,
}

/// What one run may do beyond its limits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Acceptance {
    /// The buckets whose changes are accepted. `*` stands for all.
    pub buckets: Vec<String>,
    /// How many objects the refused run would have deleted or overwritten in them.
    pub replaced: u64,
    /// It continues the copy of a site with another name.
    pub takes_over: bool,
}

/// The result of a task, which is the termination message of its container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// How it has ended.
    pub outcome: Outcome,
    /// What it did, or the cause and the next step.
    pub message: String,
    /// What would let a refused run succeed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acceptance: Option<Acceptance>,
    /// What a planned restore overwrites.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overwrites: Option<Overwrites>,
}

/// The objects of the site that differ from the copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overwrites {
    /// How many there are.
    pub count: usize,
    /// When the site stored the newest of them, in nanoseconds. A confirmation covers no later one.
    pub newest: i64,
}

impl Report {
    /// With nothing to accept or confirm.
    pub fn new(outcome: Outcome, message: impl Into<String>) -> Self {
        Self { outcome, message: message.into(), acceptance: None, overwrites: None }
    }
}

/// What the operator tells the Pod of a task, in an annotation that it renews.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permit {
    /// When the operator observed the site.
    pub at: Time,
    /// Its answer.
    pub verdict: Verdict,
}

/// Whether a task may work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// It may.
    Go,
    /// It may not begin yet, for this reason.
    Wait(String),
    /// What it has listed cannot be trusted, for this reason.
    Stop(String),
}

/// `status.offSiteCopy`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OffSiteCopy {
    /// When the operator first saw the setting.
    pub since: Option<Time>,
    /// When the last good copy began.
    pub copy_began_at: Option<Time>,
    /// When it ended.
    pub copied_at: Option<Time>,
    /// When a rehearsal last passed.
    pub rehearsed_at: Option<Time>,
    /// The last run.
    pub run: Option<Ended>,
    /// The last rehearsal.
    pub rehearsal: Option<Ended>,
    /// The last restore.
    pub restore: Option<Ended>,
    /// The value of `accept-copy` that accepts what the last run has refused.
    pub code: Option<String>,
    /// The task that is working now.
    pub running: Option<Task>,
}

/// A Job that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Ended {
    /// Its name.
    pub job: String,
    /// When it ended.
    pub at: Time,
    /// A digest of the settings that it had.
    pub settings: String,
    /// Its result.
    #[serde(flatten)]
    pub report: Report,
}

impl fmt::Display for OffSiteCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(copied) = self.copied_at else { return f.write_str("no copy has succeeded yet") };
        match self.rehearsed_at {
            Some(at) => {
                write!(f, "the last good copy ended at {copied}, and a rehearsal last passed at {at}")
            }
            None => write!(f, "the last good copy ended at {copied}, and no rehearsal has passed yet"),
        }
    }
}

impl GarageCluster {
    /// `status.offSiteCopy`.
    pub fn off_site_copy(&self) -> Option<&OffSiteCopy> {
        self.status.as_ref()?.off_site_copy.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::name;

    #[test]
    fn a_long_name_leaves_room_for_the_suffix_of_a_job() {
        assert_eq!(name("site-a"), "site-a-copy");
        let [first, second] =
            ["1", "2"].map(|end| name(&format!("{}.{}{end}", "a".repeat(20), "b".repeat(40))));
        assert!(first != second && first.len() <= 35 && !first.contains(".-"), "{first}");
    }
}
