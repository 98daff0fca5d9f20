//! The CPU time of a suite, by program.
//!
//! The kernel keeps only the sum for processes that have ended, so a thread reads every process once a second. Commands are often
//! shorter than that, and are read once more when they end. What both miss counts as `other`.

use std::collections::BTreeMap;
use std::io;
use std::process::Output;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use procfs::process::{Process, Stat};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Child;

/// Each column, and how the names of its processes begin. The kernel cuts a name after 15 bytes. The first match counts.
const PROGRAMS: [(&str, &[&str]); 10] = [
    ("apiserver", &["kube-apiserver"]),
    ("etcd", &["etcd"]),
    ("controllers", &["kube-controller", "kube-scheduler"]),
    ("operator", &["garage-holdfast"]),
    ("garage", &["garage"]),
    ("plugin", &["kubectl-hold"]),
    ("kubectl", &["kubectl"]),
    ("helm", &["helm"]),
    ("test", &["suites-", "smoke-"]),
    ("nodes", &["kubelet", "containerd", "kube-proxy", "coredns"]),
];

/// The latest reading of each process, by its ID and its start time.
type Readings = BTreeMap<(i32, u64), Stat>;

static READINGS: Mutex<Readings> = Mutex::new(BTreeMap::new());

fn readings() -> MutexGuard<'static, Readings> {
    READINGS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn keep(stats: impl IntoIterator<Item = Stat>) {
    readings().extend(stats.into_iter().map(|stat| ((stat.pid, stat.starttime), stat)));
}

/// Measures a process and all that descend from it.
pub(crate) struct Meter {
    root: i32,
}

impl Meter {
    /// Begins to read them, until this program ends.
    pub(crate) fn start(root: nix::unistd::Pid) -> Self {
        let root = root.as_raw();
        std::thread::spawn(move || {
            loop {
                keep(family(root));
                std::thread::sleep(Duration::from_secs(1));
            }
        });
        Self { root }
    }

    /// The seconds until now, as `cpu <suite> <program>=<seconds>…`, which `tests/run.sh` collects.
    pub(crate) fn line(&self, suite: &str) -> String {
        let alive = family(self.root);
        let of_children = |stat: &Stat| (stat.cutime + stat.cstime).unsigned_abs();
        let total = alive.iter().map(|stat| stat.utime + stat.stime + of_children(stat)).sum();
        keep(alive);
        let readings = readings();
        let ticks = split(readings.values().map(|stat| (stat.comm.as_str(), stat.utime + stat.stime)), total);
        let second = procfs::ticks_per_second();
        let columns: Vec<_> =
            ticks.iter().map(|(name, ticks)| format!("{name}={}", (ticks + second / 2) / second)).collect();
        format!("cpu {suite} {}", columns.join(" "))
    }
}

/// The ticks of each column. `total` may lack the processes that ended with their PID namespace.
fn split<'a>(processes: impl Iterator<Item = (&'a str, u64)>, total: u64) -> Vec<(&'static str, u64)> {
    let mut columns = PROGRAMS.map(|(name, _)| (name, 0)).to_vec();
    for (name, ticks) in processes {
        let is_its = |(_, starts): &(_, &[&str])| starts.iter().any(|start| name.starts_with(start));
        if let Some(at) = PROGRAMS.iter().position(is_its) {
            columns[at].1 += ticks;
        }
    }
    let named = columns.iter().map(|(_, ticks)| ticks).sum();
    columns.push(("other", total.saturating_sub(named)));
    columns
}

/// A process and its descendants. One that ends while it is read is left out.
fn family(root: i32) -> Vec<Stat> {
    let all = procfs::process::all_processes().into_iter().flatten();
    let all = all.filter_map(|process| process.ok()?.stat().ok());
    let (mut family, mut others): (Vec<_>, Vec<_>) = all.partition(|stat| stat.pid == root);
    let mut next = 0;
    while let Some(parent) = family.get(next).map(|stat| stat.pid) {
        family.extend(others.extract_if(.., |stat| stat.ppid == parent));
        next += 1;
    }
    family
}

/// As [`Child::wait_with_output`], but it reads the CPU time of the process before it collects it.
pub(crate) async fn wait_with_output(mut child: Child) -> io::Result<Output> {
    let (stdout, stderr) = tokio::try_join!(read(child.stdout.take()), read(child.stderr.take()))?;
    keep(child.id().and_then(|pid| Process::new(pid.try_into().ok()?).ok()?.stat().ok()));
    Ok(Output { status: child.wait().await?, stdout, stderr })
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe {
        pipe.read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::process::Stdio;

    use super::*;

    #[test]
    fn a_process_counts_for_one_program_and_the_rest_of_the_total_is_other() {
        let processes =
            [("garage", 1), ("garage-holdfast", 2), ("kubectl-holdfas", 4), ("garage", 8), ("mount", 16)];
        let mut columns = split(processes.into_iter(), 100);
        columns.retain(|(_, ticks)| *ticks > 0);
        assert_eq!(columns, [("operator", 2), ("garage", 9), ("plugin", 4), ("other", 85)]);
    }

    #[tokio::test]
    async fn a_child_belongs_to_the_family_and_is_read_when_it_ends() {
        let mut command = tokio::process::Command::new("cat");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (own, pid) = (nix::unistd::getpid().as_raw(), i32::try_from(child.id().unwrap()).unwrap());
        assert!(family(own).iter().any(|stat| stat.pid == pid));
        assert!(family(pid).iter().all(|stat| stat.pid != own));
        drop(child.stdin.take());
        assert!(wait_with_output(child).await.unwrap().status.success());
        assert!(readings().values().any(|stat| stat.pid == pid && stat.comm == "cat"));
    }
}
