//! A plugin command that runs while the test acts, and one that is killed after each of its writes.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::response::Response;
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};

use crate::bed::Bed;
use crate::error::{Doing as _, Error, Result};
use crate::times::{sleep, waiting};

const RECORD: &str = "garage.rajsingh.info/replace-disk";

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

/// A write that the API server has stored. Its answer is withheld until `deliver` is used.
struct Write {
    /// The method and the path.
    call: String,
    /// The step of `replace-disk` that it records, or `none` if it removes the record.
    step: Option<String>,
    deliver: oneshot::Sender<()>,
}

type Forwarding = (kube::Client, mpsc::Sender<Write>);

async fn forward(
    State((client, writes)): State<Forwarding>,
    request: Request,
) -> Result<Response, (StatusCode, String)> {
    let failed = |error: &dyn std::fmt::Display| (StatusCode::BAD_GATEWAY, error.to_string());
    let (mut parts, body) = request.into_parts();
    parts.headers.remove(http::header::HOST);
    let body = to_bytes(body, usize::MAX).await.map_err(|error| failed(&error))?;
    let call = format!("{} {}", parts.method, parts.uri.path());
    let is_write = parts.method != Method::GET
        && !call.ends_with("reviews")
        && !parts.uri.to_string().contains("dryRun");
    let sent: Value = serde_json::from_slice(&body).unwrap_or_default();
    let step = sent["metadata"]["annotations"].get(RECORD).map(|record| {
        let record: Value =
            record.as_str().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        record["step"].as_str().unwrap_or("none").to_owned()
    });
    let answer =
        client.send(Request::from_parts(parts, body.into())).await.map_err(|error| failed(&error))?;
    let (mut parts, body) = answer.into_parts();
    parts.headers.remove(http::header::TRANSFER_ENCODING);
    let body = body.collect().await.map_err(|error| failed(&error))?.to_bytes();
    if is_write && parts.status.is_success() {
        let (deliver, delivered) = oneshot::channel();
        writes.send(Write { call, step, deliver }).await.map_err(|error| failed(&error))?;
        delivered.await.map_err(|error| failed(&error))?;
    }
    Ok(Response::from_parts(parts, Body::from(body)))
}

/// What [`killed_after_each_write`] saw.
#[derive(Debug, Default)]
pub struct Interrupted {
    /// The step of `replace-disk` that each write of its record stored.
    pub steps: Vec<String>,
    /// The other writes after which it was killed.
    pub calls: Vec<String>,
    /// The exit code of the run that made no new write.
    pub code: Option<i32>,
    /// The output of all runs.
    pub output: String,
}

/// Runs a command again and again. Each run is killed when the API server has stored a write that no earlier run made in the same
/// step, before the command learns of it.
pub async fn killed_after_each_write(bed: &Bed, args: &[&str]) -> Result<Interrupted> {
    killed_and_then(bed, args, |_| std::future::ready(Then::RunAgain)).await
}

/// What follows when a run has been killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Then {
    /// The command is started again.
    RunAgain,
    /// It is not.
    Stop,
}

/// The same, with an action after each kill. It gets the step that the write has recorded, or else its method and path.
pub async fn killed_and_then<F: Future<Output = Then>>(
    bed: &Bed,
    args: &[&str],
    after: impl Fn(String) -> F,
) -> Result<Interrupted> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.doing(|| "listening for the plugin")?;
    let address = listener.local_addr().doing(|| "listening for the plugin")?;
    let (sender, mut writes) = mpsc::channel(1);
    let router = axum::Router::new().fallback(forward).with_state((bed.client.clone(), sender));
    let mut server = tokio::task::JoinSet::new();
    server.spawn(async move { axum::serve(listener, router).await });
    let kubeconfig = bed.root.join(format!("kubeconfig-{}", address.port()));
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "proxy",
        "clusters": [{"name": "proxy", "cluster": {"server": format!("http://{address}")}}],
        "contexts": [{"name": "proxy", "context": {"cluster": "proxy"}}],
    });
    std::fs::write(&kubeconfig, config.to_string()).doing(|| "writing a kubeconfig")?;

    let (mut seen, mut result) = (BTreeSet::new(), Interrupted::default());
    loop {
        let mut command = bed.plugin_command()?;
        command.args(args).env("KUBECONFIG", &kubeconfig).env("NO_PROXY", "127.0.0.1").stdin(Stdio::null());
        let mut run = Running::spawn(bed, command)?;
        let mut last = String::new();
        let ended = loop {
            let write = tokio::select! {
                status = waiting(run.child.wait()) => break Some(status.doing(|| "waiting for kubectl holdfast")?),
                Some(write) = writes.recv() => write,
            };
            last.clone_from(write.step.as_ref().unwrap_or(&write.call));
            if let Some(step) = write.step {
                result.steps.push(step);
                seen.clear();
            } else if seen.insert(write.call.clone()) {
                result.calls.push(write.call);
            } else {
                write
                    .deliver
                    .send(())
                    .map_err(|()| Error::other("the plugin did not wait for its answer"))?;
                continue;
            }
            run.child.kill().await.doing(|| "killing kubectl holdfast")?;
            break None;
        };
        result.output += &run.output()?;
        if let Some(status) = ended {
            return Ok(Interrupted { code: status.code(), ..result });
        }
        if after(last).await == Then::Stop {
            return Ok(result);
        }
    }
}
