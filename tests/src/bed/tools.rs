//! kubectl and helm as an administrator uses them.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::bed::daemon::GO_SETTINGS;
use crate::bed::{Bed, assets, enter, other_checkout, pod_deletion, tested_program};
use crate::cpu;
use crate::error::{Doing as _, Error, Result};
use crate::times::waiting;

/// The exit code and output of a command.
#[derive(Debug)]
pub struct CommandOutput {
    /// Its exit code; absent: a signal ended it.
    pub code: Option<i32>,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl Bed {
    /// Runs kubectl as the administrator and returns what it printed; fails when it does.
    pub async fn kubectl(&self, args: &[&str]) -> Result<String> {
        self.kubectl_with(args, None).await
    }

    /// `kubectl apply -f -` of a manifest.
    pub async fn apply(&self, manifest: &str) -> Result<String> {
        self.kubectl_with(&["apply", "-f", "-"], Some(manifest)).await
    }

    /// Runs kubectl with something on its standard input.
    pub async fn kubectl_with(&self, args: &[&str], input: Option<&str>) -> Result<String> {
        Ok(self.kubectl_with_warnings(args, input).await?.0)
    }

    /// Runs kubectl and returns its output and its warnings.
    pub async fn kubectl_with_warnings(
        &self,
        args: &[&str],
        input: Option<&str>,
    ) -> Result<(String, String)> {
        match pod_deletion::uid_query(args) {
            Some(query) => self.delete_pods(args, &query).await,
            None => self.run_kubectl(args, input).await,
        }
    }

    pub(super) async fn run_kubectl(&self, args: &[&str], input: Option<&str>) -> Result<(String, String)> {
        let kubectl = assets::control_plane("kubectl", assets::KUBERNETES)?;
        run(self.tool(&kubectl), "kubectl", args, input).await
    }

    /// Runs a line of a shell as the documentation has it, with kubectl and its plugin on the PATH.
    pub async fn shell(&self, line: &str) -> Result<String> {
        let kubectl = assets::control_plane("kubectl", assets::KUBERNETES)?;
        let folders = [&kubectl, &tested_program("kubectl-holdfast")]
            .map(|program| program.parent().unwrap_or(program).display().to_string());
        let mut shell = self.tool(Path::new("sh"));
        shell.env("PATH", format!("{}:{}", folders.join(":"), std::env::var("PATH").unwrap_or_default()));
        Ok(run(shell, "sh", &["-c", line], None).await?.0)
    }

    /// Runs the operator's binary outside of any Pod, and returns its output.
    pub async fn run_operator(&self, args: &[&str]) -> Result<String> {
        let operator = tested_program("garage-holdfast");
        Ok(run(self.tool(&operator), "garage-holdfast", args, None).await?.0)
    }

    /// Runs the operator's binary outside of any Pod for a limited time, with a kubeconfig that defaults to the administrator's.
    /// Returns its exit code, if it exited in that time, and its output.
    pub async fn run_operator_for(
        &self,
        args: &[&str],
        kubeconfig: Option<&Path>,
        within: Duration,
    ) -> Result<(Option<i32>, String)> {
        let mut command = self.tool(&tested_program("garage-holdfast"));
        if let Some(kubeconfig) = kubeconfig {
            command.env("KUBECONFIG", kubeconfig);
        }
        let printed = self.root.join("product-for.log");
        let log = std::fs::File::create(&printed).doing(|| format!("creating {}", printed.display()))?;
        let same = log.try_clone().doing(|| format!("opening {}", printed.display()))?;
        let mut child = command
            .args(args)
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(same)
            .kill_on_drop(true)
            .spawn()
            .doing(|| "starting garage-holdfast")?;
        let ended = tokio::time::timeout(within, child.wait()).await;
        let code = if let Ok(status) = ended {
            status.doing(|| "waiting for garage-holdfast")?.code()
        } else {
            child.kill().await.doing(|| "stopping garage-holdfast")?;
            None
        };
        let text = std::fs::read_to_string(&printed).doing(|| format!("reading {}", printed.display()))?;
        Ok((code, text))
    }

    /// Runs `kubectl holdfast …` with the plugin that was built with the operator, empty input and no terminal. A nonzero exit code
    /// is returned as part of the result.
    pub async fn plugin(&self, args: &[&str]) -> Result<CommandOutput> {
        let mut command = self.plugin_command()?;
        command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.kill_on_drop(true).spawn().doing(|| "starting kubectl holdfast")?;
        let output = waiting(cpu::wait_with_output(child)).await.doing(|| "running kubectl holdfast")?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(CommandOutput { code: output.status.code(), out: text(&output.stdout), err: text(&output.stderr) })
    }

    /// The same on a terminal of 120 columns: all that it drew, escape sequences included, and its exit code.
    pub async fn plugin_on_a_terminal(&self, args: &str, answer: &str) -> Result<CommandOutput> {
        let seen = self.root.join("terminal.txt");
        let mut child = self
            .terminal_command(args, &seen)?
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .doing(|| "starting script")?;
        if let Some(mut pipe) = child.stdin.take() {
            pipe.write_all(answer.as_bytes()).await.doing(|| "answering the plugin")?;
            // Keep the input open until it exits, because a terminal would treat EOF as a key press.
            let status = waiting(child.wait()).await.doing(|| "running kubectl holdfast on a terminal")?;
            drop(pipe);
            let text = std::fs::read(&seen).doing(|| format!("reading {}", seen.display()))?;
            return Ok(CommandOutput {
                code: status.code(),
                out: String::from_utf8_lossy(&text).into_owned(),
                err: String::new(),
            });
        }
        Err(Error::other("script has no standard input"))
    }

    /// Runs the plugin on a terminal, and copies what it draws to a file and to standard output.
    pub(crate) fn terminal_command(&self, args: &str, copy: &Path) -> Result<Command> {
        let kubectl = assets::control_plane("kubectl", assets::KUBERNETES)?;
        let mut command = Command::new("script");
        let plugin = self.plugin_command()?;
        for (name, value) in plugin.as_std().get_envs() {
            if let Some(value) = value {
                command.env(name, value);
            }
        }
        let line = format!("stty cols 120; exec '{}' holdfast {args}", kubectl.display());
        command
            .args(["--quiet", "--flush", "--return", "--command", &line])
            .arg(copy)
            .env("TERM", "xterm-256color");
        Ok(command)
    }

    pub(crate) fn plugin_command(&self) -> Result<Command> {
        let kubectl = assets::control_plane("kubectl", assets::KUBERNETES)?;
        let plugin = tested_program("kubectl-holdfast");
        let folder = plugin.parent().unwrap_or(&plugin).display().to_string();
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = self.tool(&kubectl);
        command.arg("holdfast").env("PATH", format!("{folder}:{path}"));
        Ok(command)
    }

    /// Runs helm as the administrator and returns what it printed; fails when it does.
    pub async fn helm(&self, args: &[&str]) -> Result<String> {
        let helm = assets::control_plane("helm", assets::KUBERNETES)?;
        Ok(waiting(run(self.tool(&helm), "helm", args, None)).await?.0)
    }

    /// Installs (or upgrades) the operator by its chart as release `garage-holdfast` in the namespace of the same name, and waits
    /// until its Deployment is available: from then on the API server reaches and trusts its webhooks. `set` are further `--set`
    /// values.
    pub async fn install(&self, set: &[&str]) -> Result<String> {
        self.install_with(&[], set).await
    }

    /// The same with further flags for Helm.
    pub(crate) async fn install_with(&self, flags: &[&str], set: &[&str]) -> Result<String> {
        self.install_from(&chart(), flags, set).await
    }

    /// The same with another chart.
    pub(crate) async fn install_from(&self, chart: &Path, flags: &[&str], set: &[&str]) -> Result<String> {
        let chart = chart.display().to_string();
        let mut args = vec!["upgrade", "--install", "garage-holdfast", chart.as_str()];
        args.extend(["--namespace", "garage-holdfast", "--create-namespace", "--wait", "--timeout", "6m"]);
        args.extend(["--set", "image.repository=garage-holdfast,image.tag=bed"]);
        args.extend(flags);
        for value in set {
            args.extend(["--set", value]);
        }
        self.helm(&args).await
    }

    fn tool(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        let home = self.root.join("home");
        command
            .env("KUBECONFIG", &self.control_plane.kubeconfig)
            .envs(GO_SETTINGS)
            // Ignore the user's own caches and plugins.
            .env("HOME", &home)
            .env_remove("XDG_CACHE_HOME")
            .env_remove("XDG_CONFIG_HOME")
            .env_remove("XDG_DATA_HOME");
        command
    }
}

/// A shell script that runs kubectl (or with `--shell` a shell) against the test environment from outside of it.
pub(crate) fn wrapper(bed: &Bed) -> Result<String> {
    let nsenter_command = enter::nsenter_command()?.join(" ");
    let kubectl = assets::control_plane("kubectl", assets::KUBERNETES)?;
    // kubectl finds the plugin there, and a shell the test environment's own program.
    let plugin = tested_program("kubectl-holdfast");
    let programs = plugin.parent().unwrap_or(Path::new("."));
    Ok(format!(
        "#!/bin/sh\n\
         # kubectl in the bed that wrote this; it ends with the bed.\n\
         if [ \"$1\" = --shell ]; then set -- sh -c 'cd \"$0\" && exec sh' '{}'; else set -- '{}' \"$@\"; fi\n\
         exec {nsenter_command} env KUBECONFIG='{}' HOME='{}' PATH='{}':\"$PATH\" \"$@\"\n",
        bed.root.display(),
        kubectl.display(),
        bed.control_plane.kubeconfig.display(),
        bed.root.join("home").display(),
        programs.display()
    ))
}

/// The operator's chart.
pub fn chart() -> PathBuf {
    other_checkout().unwrap_or_else(workspace).join("charts/garage-holdfast")
}

/// The checkout that the tests were built from.
pub fn workspace() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().unwrap_or(tests).to_owned()
}

pub(super) async fn run(
    mut command: Command,
    name: &str,
    args: &[&str],
    input: Option<&str>,
) -> Result<(String, String)> {
    let mut child = command
        .args(args)
        .stdin(if input.is_some() { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .doing(|| format!("starting {name}"))?;
    if let (Some(mut pipe), Some(input)) = (child.stdin.take(), input) {
        // If the command exits before it has read its input, its own error is reported.
        let _ = pipe.write_all(input.as_bytes()).await;
    }
    let output = cpu::wait_with_output(child).await.doing(|| format!("running {name}"))?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok((stdout, String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    Err(Error::Command {
        command: format!("{name} {}", args.join(" ")),
        status: output.status.to_string(),
        stderr: format!("{}{stdout}", String::from_utf8_lossy(&output.stderr)).trim().to_owned(),
    })
}
