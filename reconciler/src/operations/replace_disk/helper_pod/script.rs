//! The tasks as shell scripts, for a shell on a Node and for an image other than the operator's (H49).

use holdfast_crds::text::shell::quote;

use crate::operations::replace_disk::helper_pod::task::{Aside, REFUSED, Restore, Step, Task};

const STEPS: &str = include_str!("steps.sh");
const ASIDE: &str = include_str!("aside.sh");
const RESTORE: &str = include_str!("restore.sh");

fn without_comments(script: &str) -> String {
    script.lines().filter(|line| !line.trim_start().starts_with('#')).collect::<Vec<_>>().join("\n")
}

/// The command that runs a task. A restore also writes what it prints to the file `result`.
pub fn command(task: &Task, result: &str) -> Vec<String> {
    let with = |script: String, arguments: &[&str]| {
        ["sh", "-c", &format!("refused={REFUSED}\n{script}")]
            .into_iter()
            .chain(arguments.iter().copied())
            .map(str::to_owned)
            .collect()
    };
    let aside = |action, Aside { metadata, identity, directory }: &Aside| {
        with(without_comments(ASIDE), &["sh", action, metadata, &identity.to_string(), directory])
    };
    match task {
        Task::Nothing => with("true".to_owned(), &[]),
        Task::Copy(_) => {
            with("echo 'Only the image of the operator can copy volumes.'; exit 1".to_owned(), &[])
        }
        Task::Prepare { node, steps } => with(prepare(node, steps), &[]),
        Task::SetAside(files) => aside("aside", files),
        Task::PutBack(files) => aside("back", files),
        Task::Restore(Restore { metadata, snapshots, engine, wanted, oldest, start_by, dry_run }) => {
            let [wanted, oldest] = [wanted, oldest].map(|name| name.as_deref().unwrap_or_default());
            let (start_by, action) = (start_by.to_string(), if *dry_run { "list" } else { "restore" });
            with(
                without_comments(RESTORE),
                &["restore", metadata, snapshots, engine, wanted, oldest, &start_by, action, result],
            )
        }
    }
}

/// The script for these steps. The root directory of the Node is visible at `node`, which is empty on the Node itself.
pub(crate) fn prepare(node: &str, steps: &[Step]) -> String {
    let lines =
        [without_comments(STEPS), format!("node={}", quote(node))].into_iter().chain(steps.iter().map(line));
    lines.map(|line| line + "\n").collect()
}

fn line(step: &Step) -> String {
    let call = |function: &str, path: &str| format!("{function} {}", quote(path));
    match step {
        Step::RequireStopped(path) => call("require_stopped", path),
        Step::RequireIdentity(path) => call("require_identity", path),
        Step::RequireNoIdentity(path) => call("require_no_identity", path),
        Step::RequireDisk(path) => call("require_disk", path),
        Step::RequireUnused(path) => call("require_unused", path),
        Step::Create(path) => call("mkdir -p", path),
        Step::Chown { path, user, group: Some(group) } => call(&format!("chown {user}:{group}"), path),
        Step::Chown { path, user, group: None } => call(&format!("chown {user}"), path),
        Step::Mark(path) => call("mark", path),
        Step::ForgetData(path) => call("forget_data", path),
        Step::MoveDatabase(path) => call("move_database", path),
        Step::ShowSpace(path) => call("df -h", path),
        Step::Done => "echo 'Done. Release the hold next.'".to_owned(),
    }
}
