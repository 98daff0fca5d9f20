//! Reads the state of a node's scrub worker.

use holdfast_crds::reports::health::SCRUB_WORKER;
use holdfast_crds::reports::status::Time;

use super::answers::Worker;

/// A command to the scrub worker. Garage reports success also if it ignores one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScrubCommand {
    /// Starts a scrub, unless one is running or paused.
    Start,
    /// Ends a scrub without completing it. One that is due by Garage's own schedule starts again at once.
    Cancel,
}

/// What a scrub worker is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Activity {
    /// It completed its last scrub at this time, which is the epoch before the first.
    Idle(Time),
    /// It has reached this percentage.
    Running(i32),
    Paused(i32),
}

/// A node's scrub worker.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScrubWorker<'a>(pub &'a Worker);

impl<'a> ScrubWorker<'a> {
    /// `None` if scrubs are disabled.
    pub(crate) fn find(workers: &'a [Worker]) -> Option<Self> {
        workers.iter().find(|worker| worker.name == SCRUB_WORKER).map(Self)
    }

    /// `None` if the report has an unknown form.
    pub(crate) fn activity(self) -> Option<Activity> {
        let line = |prefix: &str| self.0.freeform.iter().find_map(|line| line.strip_prefix(prefix));
        let Some(progress) = &self.0.progress else {
            return line("Last scrub completed at ")?.trim().parse().ok().map(Time::new).map(Activity::Idle);
        };
        let percent = progress.split(['.', '%']).next()?.parse().ok().filter(|it| (0..=100).contains(it))?;
        Some(if line("Scrub paused").is_some() {
            Activity::Paused(percent)
        } else {
            Activity::Running(percent)
        })
    }

    /// Whether its last error is one of the disk. It also fails for a block that was deleted after its directory was listed, and
    /// for a `.corrupted` file whose block no longer exists.
    pub(crate) fn has_read_error(self) -> bool {
        let is_gone = |error: &str| error.starts_with("block ") && error.ends_with(" not found on node");
        self.0.errors > 0 && !self.0.last_error.as_deref().is_some_and(is_gone) && !self.was_overloaded()
    }

    /// Whether it last skipped a block because too many reads were waiting. That is no fault of the disk.
    pub(crate) fn was_overloaded(self) -> bool {
        self.0.last_error.as_deref().is_some_and(|error| error.ends_with("read_semaphore acquire timeout"))
    }
}
