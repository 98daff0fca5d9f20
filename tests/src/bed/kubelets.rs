//! Nodes with a real kubelet, containerd and kube-proxy, and CoreDNS, on the test environment's control plane.
//!
//! The scripts in `tests/cluster` do the work that needs a shell. Everything runs in the test environment's namespaces and ends
//! with them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

use crate::bed::daemon::{Daemon, GO_SETTINGS};
use crate::bed::{self, Bed, assets, tools, wait};
use crate::error::{Doing as _, Error, Result};
use crate::site::garage_image;

/// Set by `tests/cluster/run` for the suite that it supervises.
const SUPERVISED: &str = "HOLDFAST_CGROUPS";
/// `required`: a machine that cannot run the suite fails it.
const REQUIRED: &str = "HOLDFAST_KUBELET";
/// The image that the plugin falls back to.
pub const SHELL_IMAGE: &str = "docker.io/library/busybox:1.37";
/// A boot includes the import of all images, on a machine that runs other suites too.
const BOOT: Duration = Duration::from_secs(600);
/// Disk images are sparse: only what is written takes memory.
const SYSTEM_DISK: u64 = 8 << 30;

/// Runs this program again under `tests/cluster/run`, and returns `None` there. On a machine that cannot run real kubelets, it returns
/// the reason why they are skipped.
pub(crate) fn supervise() -> Result<Option<String>> {
    if std::env::var_os(SUPERVISED).is_some() {
        return Ok(None);
    }
    let mut supervisor = std::process::Command::new(script("run"));
    let check = std::process::Command::new(script("run")).arg("--check").stderr(Stdio::inherit()).output();
    let check = check.doing(|| "checking whether this machine can run kubelets")?;
    if check.status.success() {
        supervisor.arg(std::env::current_exe().doing(|| "finding this program")?);
        return Err(supervisor.args(std::env::args_os().skip(1)).exec())
            .doing(|| "starting tests/cluster/run");
    }
    let why = String::from_utf8_lossy(&check.stdout).trim().to_owned();
    if std::env::var(REQUIRED).as_deref() == Ok("required") {
        return Err(Error::other(format!("{why}, and {REQUIRED}=required does not allow skipping it")));
    }
    Ok(Some(why))
}

/// The image of each Pod's sandbox, which has a shell too.
pub const SANDBOX_IMAGE: &str = "registry.test/pause:1";

/// What differs between the clusters of the suites.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    /// The DNS domain.
    pub domain: &'static str,
    /// Whether the Nodes have the image of BusyBox.
    pub has_busybox: bool,
    /// Whether they have an image of rclone.
    pub has_rclone: bool,
}

/// The Nodes `kn-1`, `kn-2` and so on.
pub struct Kubelets {
    bed: Arc<Bed>,
    /// The process that holds each running Node's namespaces.
    running: Mutex<BTreeMap<String, Child>>,
    /// Mount point and size of each disk that every Node has.
    disks: Vec<(String, u64)>,
}

impl Kubelets {
    /// Boots Nodes with an empty ext4 disk at each mount point, and waits until they are Ready. They have the images of the
    /// operator, of Garage and of a shell. From then on, the test environment reaches Services through the first Node.
    pub async fn start(
        bed: Arc<Bed>,
        nodes: &[String],
        disks: &[(String, u64)],
        garage: &str,
    ) -> Result<Self> {
        let setup = Setup { domain: "cluster.local", has_busybox: true, has_rclone: false };
        Self::start_with(bed, nodes, disks, garage, setup).await
    }

    /// The same for a less usual cluster.
    pub async fn start_with(
        bed: Arc<Bed>,
        nodes: &[String],
        disks: &[(String, u64)],
        garage: &str,
        setup: Setup,
    ) -> Result<Self> {
        let kubelets = Self { bed, running: Mutex::default(), disks: disks.to_vec() };
        kubelets.start_dns(setup.domain)?;
        let mut images = Command::new(script("images"));
        images.arg(kubelets.home("images")).arg(bed::beside_the_program("")).arg(assets::garage(garage)?);
        images
            .arg(format!("docker.io/{}", garage_image(garage)))
            .args(setup.has_busybox.then_some(SHELL_IMAGE))
            .envs(setup.has_rclone.then_some(("WITH_RCLONE", "1")));
        tools::run(images, "images", &[], None).await?;
        fs::write(kubelets.home("domain"), setup.domain).doing(|| "writing the DNS domain")?;
        for node in nodes {
            let home = kubelets.home(node);
            fs::create_dir_all(&home).doing(|| format!("making {}", home.display()))?;
            new_file_system(&home.join("system.img"), SYSTEM_DISK).await?;
            let mut fstab = Vec::new();
            for (path, size) in disks {
                new_file_system(&home.join(disk_image(path)), *size).await?;
                fstab.push(format!("{} {path}\n", disk_image(path)));
            }
            fs::write(home.join("fstab"), fstab.concat()).doing(|| format!("writing the fstab of {node}"))?;
        }
        futures::future::try_join_all(nodes.iter().map(|node| kubelets.power_on(node))).await?;
        let first = nodes.first().ok_or_else(|| Error::other("a cluster needs a Node"))?;
        ip(&["route", "add", "10.96.0.0/16", "via", &format!("10.77.0.10{}", number(first)?)]).await?;
        Ok(kubelets)
    }

    /// Boots a Node and waits until it is Ready.
    pub async fn power_on(&self, node: &str) -> Result<()> {
        let (number, log) = (number(node)?, self.bed.logs.join(format!("{node}.log")));
        let open = || {
            File::options()
                .create(true)
                .append(true)
                .open(&log)
                .doing(|| format!("opening the log of {node}"))
        };
        let mut child = Command::new(script("node"))
            .arg(number.to_string())
            .args([&self.home(node), &self.bed.logs, &self.bed.control_plane.kubeconfig])
            .envs(GO_SETTINGS)
            .stdin(Stdio::null())
            .stdout(open()?)
            .stderr(open()?)
            .spawn()
            .doing(|| format!("booting {node}"))?;
        let (pods, address) = (format!("10.244.{number}.0/24"), format!("10.77.0.10{number}"));
        ip(&["route", "replace", &pods, "via", &address]).await?;
        let booted = tokio::select! {
            ready = self.wait_ready(node, true, BOOT) => ready,
            ended = child.wait() => Err(Error::other(format!("{node} ended while it booted: {ended:?}"))),
        };
        self.running.lock().await.insert(node.to_owned(), child);
        booted.map_err(|error| Error::other(format!("{error}\n{}", self.logs(node))))
    }

    /// Cuts a Node's network and kills all its processes. What they wrote still reaches the disks.
    pub async fn power_off(&self, node: &str) -> Result<()> {
        let child = self.running.lock().await.remove(node);
        let mut child = child.ok_or_else(|| Error::other(format!("{node} is already off")))?;
        // First, so that no peer is told that its connections closed.
        ip(&["link", "delete", node]).await?;
        child.kill().await.doing(|| format!("powering off {node}"))
    }

    /// The same, but its disks keep only what their file systems have written to them, and not the page cache.
    pub async fn lose_power(&self, node: &str) -> Result<()> {
        let images = || {
            self.disks.iter().map(|(path, _)| self.home(node).join(disk_image(path)).display().to_string())
        };
        for image in images() {
            tools::run(Command::new("cp"), "cp", &["--sparse=always", &image, &format!("{image}.cut")], None)
                .await?;
        }
        self.power_off(node).await?;
        images().try_for_each(|image| {
            fs::rename(format!("{image}.cut"), &image).doing(|| format!("replacing {image}"))
        })
    }

    /// Waits until Kubernetes considers a Node Ready, or no longer does.
    pub async fn wait_ready(&self, node: &str, wanted: bool, within: Duration) -> Result<()> {
        let nodes: Api<Node> = Api::all(self.bed.client.clone());
        wait::until(nodes, &format!("Ready={wanted} on {node}"), within, |seen| {
            let conditions = seen.get(node).and_then(|node| node.status.as_ref()?.conditions.as_ref());
            let ready = conditions.into_iter().flatten().find(|condition| condition.type_ == "Ready");
            let ready = ready.ok_or("the Node has not registered")?;
            if (ready.status == "True") == wanted { Ok(()) } else { Err(format!("{ready:?}")) }
        })
        .await
    }

    /// Runs a line in a root shell on a Node and returns its output.
    pub async fn shell(&self, node: &str, line: &str) -> Result<String> {
        let holder = self.running.lock().await.get(node).and_then(Child::id);
        let holder = holder.ok_or_else(|| Error::other(format!("{node} is off")))?;
        let mut enter = Command::new("nsenter");
        enter.args(["--target", &holder.to_string(), "--mount", "--net", "--uts", "--ipc"]);
        enter.arg(format!("--pid=/proc/{holder}/ns/pid_for_children"));
        Ok(tools::run(enter, node, &["sh", "-c", line], None).await?.0)
    }

    /// Imports the images again that were removed from a Node.
    pub async fn restore_images(&self, node: &str) -> Result<()> {
        let import = "ctr --namespace k8s.io images import \"$archive\" || exit";
        self.shell(
            node,
            &format!("for archive in '{}'/*.tar; do {import}; done", self.home("images").display()),
        )
        .await
        .map(drop)
    }

    /// Unmounts a Node's disks and throws them away.
    pub async fn remove_disks(&self, node: &str) -> Result<()> {
        for (path, _) in &self.disks {
            self.shell(node, &format!("umount {path}")).await?;
            fs::remove_file(self.home(node).join(disk_image(path)))
                .doing(|| format!("removing the disk at {path}"))?;
        }
        Ok(())
    }

    /// Mounts new, empty disks where [`Self::remove_disks`] took the old ones away.
    pub async fn insert_disks(&self, node: &str) -> Result<()> {
        for (path, size) in &self.disks {
            let image = self.home(node).join(disk_image(path));
            new_file_system(&image, *size).await?;
            self.shell(node, &format!("mount -o loop '{}' {path}", image.display())).await?;
        }
        Ok(())
    }

    fn start_dns(&self, domain: &str) -> Result<()> {
        let plane = &self.bed.control_plane;
        let corefile = self.bed.root.join("Corefile");
        let text = format!(
            ".:53 {{\n bind {}\n kubernetes {domain} {{\n  kubeconfig {} bed\n }}\n}}\n",
            plane.address,
            plane.kubeconfig.display()
        );
        fs::write(&corefile, text).doing(|| "writing the configuration of CoreDNS")?;
        let args = vec!["-conf".to_owned(), corefile.display().to_string()];
        // It runs until the test environment ends.
        Daemon::new("coredns", assets::control_plane("coredns", plane.version())?, args, &self.bed.logs)
            .start()
    }

    /// The last lines of a Node's logs.
    fn logs(&self, node: &str) -> String {
        let tail = |part: &str| {
            let name = format!("{node}{part}.log");
            format!("--- {name}\n{}", bed::tail(&self.bed.logs.join(&name), 10))
        };
        ["", "-containerd", "-kubelet", "-kube-proxy"].map(tail).join("\n")
    }

    fn home(&self, node: &str) -> PathBuf {
        self.bed.root.join("kubelets").join(node)
    }
}

fn script(name: &str) -> PathBuf {
    tools::workspace().join("tests/cluster").join(name)
}

fn number(node: &str) -> Result<u8> {
    let number = node.strip_prefix("kn-").and_then(|number| number.parse().ok());
    number
        .filter(|number| (1..=9).contains(number))
        .ok_or_else(|| Error::other(format!("{node} is not kn-1 to kn-9")))
}

fn disk_image(mount_point: &str) -> String {
    format!("disk{}.img", mount_point.replace('/', "-"))
}

async fn new_file_system(image: &Path, size: u64) -> Result<()> {
    File::create(image)
        .and_then(|file| file.set_len(size))
        .doing(|| format!("making {}", image.display()))?;
    let image = image.display().to_string();
    let args = ["-q", "-F", "-E", "lazy_journal_init=1", &image];
    tools::run(Command::new("mkfs.ext4"), "mkfs.ext4", &args, None).await.map(drop)
}

async fn ip(args: &[&str]) -> Result<()> {
    tools::run(Command::new("ip"), "ip", args, None).await.map(drop)
}
