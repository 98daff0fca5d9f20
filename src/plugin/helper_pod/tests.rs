//! Runs a task on real files in both of its forms.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::Path;
use std::process::Command;

use holdfast_reconciler::operations::replace_disk::helper_pod::task::REFUSED;
use jiff::Timestamp;

use super::script;
use holdfast_reconciler::operations::replace_disk::helper_pod::task::{Step, Task};

/// For a member of this release with these further fields in its Pod spec.
pub(crate) fn helper(image: &str, fields: &serde_json::Value) -> super::Helper {
    use holdfast_crds::storage::start::{CHECK_DISKS, TASK_FORMAT};
    let check = serde_json::json!({"name": CHECK_DISKS, "image": "operator:1", "env": [{"name": TASK_FORMAT.0, "value": TASK_FORMAT.1}]});
    let mut template = serde_json::json!({"initContainers": [check], "containers": [{"name": "garage"}]});
    template.as_object_mut().unwrap().extend(fields.as_object().cloned().unwrap_or_default());
    super::Helper { template: serde_json::from_value(template).unwrap(), image: image.to_owned() }
}

/// What runs a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    /// The code of the operator's image.
    Own,
    /// The script, with the tools of BusyBox first on its PATH where that is installed.
    Script,
}

pub(crate) const BOTH: [Program; 2] = [Program::Own, Program::Script];

impl Program {
    /// Returns all that it printed. The script runs in `folder`, and prefers the programs in its subdirectory `first`.
    pub(crate) fn run(self, task: &Task, folder: &Path) -> Result<String, String> {
        let (is_done, is_refused, console) = if self == Self::Own {
            let mut lines = Vec::new();
            let result = garage_holdfast::disks::run(
                task,
                Timestamp::now(),
                &garage_holdfast::disks::Progress::default(),
                &mut lines,
            );
            lines.extend(result.as_ref().err().map(ToString::to_string));
            let is_done = result.is_ok();
            (
                is_done,
                result.is_err_and(|it| it.downcast::<garage_holdfast::disks::Refusal>().is_ok()),
                lines.join("\n"),
            )
        } else {
            if fs::create_dir(folder.join("tools")).is_ok() {
                let _ = Command::new("busybox").args(["--install", "-s"]).arg(folder.join("tools")).status();
            }
            let words = script::command(task, folder.join("result").to_str().unwrap());
            let path = format!("{0}/first:{0}/tools:{1}", folder.display(), std::env::var("PATH").unwrap());
            let output = Command::new("/bin/sh")
                .args(&words[1..])
                .env("PATH", path)
                .current_dir(folder)
                .output()
                .unwrap();
            (
                output.status.success(),
                output.status.code() == Some(REFUSED.into()),
                String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
            )
        };
        assert_eq!(is_refused, console.contains("Nothing was changed"), "{console}");
        if is_done { Ok(console) } else { Err(console) }
    }
}

fn on_directory(program: Program, step: fn(String) -> Step, directory: &Path) -> Result<String, String> {
    let steps = vec![step(directory.to_str().unwrap().to_owned())];
    program.run(&Task::Prepare { node: String::new(), steps }, directory)
}

#[test]
fn a_disk_with_blocks_or_a_database_is_not_new_even_without_its_marker() {
    let block = format!("0a/0b/{}", "0".repeat(64));
    for file in [&format!("{block}.zst"), &block, "db.sqlite", "db.lmdb", "db.fjall"] {
        for program in BOTH {
            let folder = tempfile::tempdir().unwrap();
            let check = || on_directory(program, Step::RequireUnused, folder.path());
            fs::create_dir_all(folder.path().join("0a/0b")).unwrap();
            fs::write(folder.path().join("0a/0b/0a-notes"), "x").unwrap();
            check().unwrap();
            fs::write(folder.path().join(file), "x").unwrap();
            assert!(check().is_err_and(|why| why.contains("not a new disk")), "{program:?} {file}");
        }
    }
}

/// A lock of an open file description conflicts with the process that holds it, too.
#[cfg(target_os = "linux")]
#[test]
fn a_database_that_is_open_in_another_container_is_not_touched() {
    use nix::fcntl::{FcntlArg, fcntl};
    use nix::libc;
    let folder = tempfile::tempdir().unwrap();
    let file = fs::File::create(folder.path().join("db.sqlite")).unwrap();
    on_directory(Program::Own, Step::RequireStopped, folder.path()).unwrap();
    let lock = libc::flock {
        l_type: libc::F_WRLCK.try_into().unwrap(),
        l_whence: 0,
        l_start: 0,
        l_len: 1,
        l_pid: 0,
    };
    fcntl(&file, FcntlArg::F_OFD_SETLK(&lock)).unwrap();
    assert!(
        on_directory(Program::Own, Step::RequireStopped, folder.path())
            .unwrap_err()
            .contains("Garage is running")
    );
}
