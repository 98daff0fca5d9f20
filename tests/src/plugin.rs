//! A plugin command that runs while the test acts.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

use crate::bed::Bed;
use crate::error::{Doing as _, Error, Result};
use crate::times::{sleep, waiting};

/// A command that is running. Dropping it kills it.
pub struct Running {
    child: Child,
    log: PathBuf,
    /// How much of its output has been matched.
    read: usize,
}

impl Running {
    /// Starts `kubectl holdfast` without a terminal.
    pub fn start(bed: &Bed, args: &[&str]) -> Result<Self> {
        let mut command = bed.plugin_command()?;
        command.args(args).stdin(Stdio::null());
        Self::spawn(bed, command)
    }

    /// Starts it on a terminal. No argument may need quoting.
    pub fn on_a_terminal(bed: &Bed, args: &[&str]) -> Result<Self> {
        let mut command = bed.terminal_command(&args.join(" "), std::path::Path::new("/dev/null"))?;
        command.stdin(Stdio::piped());
        Self::spawn(bed, command)
    }

    fn spawn(bed: &Bed, mut command: Command) -> Result<Self> {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let log = bed.logs.join(format!("plugin-{}.log", STARTED.fetch_add(1, Ordering::Relaxed)));
        let file = std::fs::File::create(&log).doing(|| format!("creating {}", log.display()))?;
        let same = file.try_clone().doing(|| format!("opening {}", log.display()))?;
        let child = command
            .stdout(file)
            .stderr(same)
            .kill_on_drop(true)
            .spawn()
            .doing(|| "starting kubectl holdfast")?;
        Ok(Self { child, log, read: 0 })
    }

    fn output(&self) -> Result<String> {
        let bytes = std::fs::read(&self.log).doing(|| format!("reading {}", self.log.display()))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Waits until it prints a text, after the one that was last waited for.
    pub async fn prints(&mut self, text: &str) -> Result<()> {
        loop {
            let ended = self.child.try_wait().doing(|| "waiting for kubectl holdfast")?;
            let output = self.output()?;
            if let Some(at) = output.get(self.read..).and_then(|rest| rest.find(text)) {
                self.read += at + text.len();
                return Ok(());
            }
            if let Some(status) = ended {
                return Err(Error::other(format!(
                    "it ended ({status}) without printing {text:?}:\n{output}"
                )));
            }
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Types a line on its terminal.
    pub async fn enter(&mut self, line: &str) -> Result<()> {
        let input = self.child.stdin.as_mut().ok_or_else(|| Error::other("it has no terminal"))?;
        input.write_all(format!("{line}\n").as_bytes()).await.doing(|| "answering the plugin")
    }

    /// What Ctrl-C does.
    pub fn interrupt(&self) -> Result<()> {
        let pid = self
            .child
            .id()
            .and_then(|pid| i32::try_from(pid).ok())
            .ok_or_else(|| Error::other("it has ended"))?;
        kill(Pid::from_raw(pid), Signal::SIGINT)
            .map_err(|error| Error::other(format!("interrupting the plugin: {error}")))
    }

    /// Waits until it ends with this exit code, and returns all that it printed.
    pub async fn ends(mut self, code: i32) -> Result<String> {
        // A terminal would treat the end of its input as a key press.
        let _input = self.child.stdin.take();
        let status = waiting(self.child.wait()).await.doing(|| "waiting for kubectl holdfast")?;
        let output = self.output()?;
        if status.code() == Some(code) {
            Ok(output)
        } else {
            Err(Error::other(format!("expected exit code {code}, but {status}:\n{output}")))
        }
    }
}
