//! Reads and changes the files of Garage, in the Pods that run the operator's image.
//!
//! The scripts in `reconciler/src/operations/replace_disk/helper_pod` do the same tasks in other images.
//! The plugin's tests run each case with both.

mod aside;
mod change;
mod copy;
mod prepare;
pub mod read;
mod restore;
pub mod snapshots;

pub use change::Refusal;
pub use copy::Progress;

use std::io;

use jiff::Timestamp;

use holdfast_reconciler::operations::replace_disk::helper_pod::task::Task;

/// Runs a task, and adds what the administrator should know to `lines`. Every check comes before the first change.
pub fn run(task: &Task, now: Timestamp, progress: &Progress, lines: &mut Vec<String>) -> io::Result<()> {
    match task {
        Task::Copy(volumes) => copy::run(volumes, progress, lines),
        Task::Nothing => Ok(()),
        Task::Prepare { node, steps } => {
            steps.iter().try_for_each(|step| prepare::run(step, node, now, lines))
        }
        Task::SetAside(files) => aside::set_aside(files),
        Task::PutBack(files) => aside::put_back(files),
        Task::Restore(restore) => restore::run(restore, now, lines),
    }
}
