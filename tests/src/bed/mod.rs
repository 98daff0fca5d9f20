//! The test environment, or "bed": a control plane, a network, and Nodes with disks, in private namespaces.

pub mod assets;
pub mod certificates;
pub mod controlplane;
pub mod daemon;
pub mod disks;
pub mod enter;
pub mod kubelets;
pub(crate) mod pod_deletion;
pub mod tools;
pub mod wait;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, Client, ResourceExt as _};

pub use controlplane::Component;
pub(crate) use controlplane::ControlPlane;
pub use disks::Disks;
pub use enter::enter;

use crate::agent::{Agent, AgentConfig, Image, ImageTable};
use crate::error::{Doing as _, Error, Result};
use crate::network::Network;
use crate::proxy::AdminProxy;
use crate::site::{self, Member};

/// The operator's image in the test environment.
pub const OPERATOR_IMAGE: &str = "garage-holdfast:bed";
/// Another tag of that image, for an upgrade.
pub(crate) const NEXT_TAG: &str = "next";
/// The tag of the last release.
pub(crate) const RELEASE_TAG: &str = "released";
/// A tag that only the operator's own Nodes have.
pub const LOCAL_TAG: &str = "local";

/// The variable that shortens the operator's waits.
pub const SHORT_TIMES: &str = "HOLDFAST_UNSAFE_SHORT_WAITS";

/// The options of a test environment.
#[derive(Debug, Clone)]
pub struct Options {
    /// Kubernetes' version; its assets must be there.
    pub kubernetes: String,
    /// Use the production waits instead of short ones.
    pub real_times: bool,
    /// Use a fully optimized Garage, which takes longer to build. Its asset must exist.
    pub optimized_garage: bool,
    /// Whether a test may take an hour.
    pub long_tests: bool,
}

impl Default for Options {
    fn default() -> Self {
        let kubernetes = assets::kubernetes();
        Self { kubernetes, real_times: false, optimized_garage: false, long_tests: false }
    }
}

/// A running test environment.
pub struct Bed {
    /// The test environment's folder, a tmpfs that goes with it.
    pub root: PathBuf,
    /// Where all logs are.
    pub logs: PathBuf,
    /// The network of Nodes and Pods.
    pub network: Arc<Network>,
    /// The control plane.
    pub control_plane: ControlPlane,
    /// The disks of the Nodes.
    pub disks: Disks,
    /// A client of the administrator.
    pub client: Client,
    images: Arc<ImageTable>,
    agents: Mutex<BTreeMap<String, Arc<Agent>>>,
    /// Held while a test creates something that all sites share, such as the operator or a StorageClass.
    pub(crate) creating: tokio::sync::Mutex<()>,
}

impl Bed {
    /// Starts a test environment in the folder that [`enter`] returned.
    pub async fn start(root: &Path, options: &Options) -> Result<Self> {
        crate::tls::install_provider();
        let network = Network::new(&root.join("net"))?;
        let address = crate::network::HOST_IP;
        Self::with(root, root.join("logs"), Arc::new(network), address, options).await
    }

    /// Starts another cluster on the same network, with its own control plane, Nodes and disks. Its Pods can reach those of this
    /// one. Its Nodes must have different names.
    pub async fn another(&self, name: &str, options: &Options) -> Result<Self> {
        let root = self.root.join("clusters").join(name);
        let address = self.network.add_host()?;
        Self::with(&root, self.logs.join(name), self.network.clone(), address, options).await
    }

    async fn with(
        root: &Path,
        logs: PathBuf,
        network: Arc<Network>,
        address: Ipv4Addr,
        options: &Options,
    ) -> Result<Self> {
        std::fs::create_dir_all(&logs).doing(|| format!("making {}", logs.display()))?;
        let control_plane = ControlPlane::start(root, &logs, address, &options.kubernetes).await?;
        let client = control_plane.client().await?;
        let disks = Disks::new(&root.join("nodes"))?;
        Ok(Self {
            root: root.to_owned(),
            logs,
            network,
            control_plane,
            disks,
            client,
            images: Arc::new(images(options)?),
            agents: Mutex::default(),
            creating: tokio::sync::Mutex::default(),
        })
    }

    /// Adds a Kubernetes Node with labels and starts its agent. A Node that is there gets the labels.
    pub async fn add_node(&self, name: &str, labels: &[(&str, &str)]) -> Result<Arc<Agent>> {
        if let Ok(agent) = self.agent(name) {
            for (key, value) in labels {
                self.kubectl(&["label", "node", name, "--overwrite", &format!("{key}={value}")]).await?;
            }
            return Ok(agent);
        }
        let host_root = self.disks.host_root(name);
        let (client, network, mut images) = (self.client.clone(), self.network.clone(), self.images.clone());
        if let Some(own) = self.images.get(OPERATOR_IMAGE).filter(|_| name.starts_with("infra-")) {
            images = Arc::new((*images).clone().with(&format!("garage-holdfast:{LOCAL_TAG}"), own.clone()));
        }
        let mut config = AgentConfig::new(name, client, network, images, host_root, &self.root);
        config.labels = site::labels(labels);
        config.logs = self.logs.join("pods");
        config.api_server.0 = self.control_plane.address;
        config.kubelet_version = format!("v{}", self.control_plane.version());
        let agent = Arc::new(Agent::start(config).await?);
        self.lock_agents().insert(name.to_owned(), agent.clone());
        Ok(agent)
    }

    /// The agent of a Node: its Pods, their processes, its power.
    pub fn agent(&self, node: &str) -> Result<Arc<Agent>> {
        let found = self.lock_agents().get(node).cloned();
        found.ok_or_else(|| Error::other(format!("the bed has no Node {node}")))
    }

    /// Sends a signal to Garage's process of a member.
    pub fn signal(&self, namespace: &str, member: &Member, signal: nix::sys::signal::Signal) -> Result<()> {
        self.agent(&member.node)?.signal(namespace, &member.pod, signal)
    }

    /// Puts a proxy in front of a member's Admin API, until the returned value is dropped.
    pub fn admin_proxy(&self, member: &Member) -> Result<AdminProxy> {
        let net = self.network.pod(&member.uid);
        let net = net.ok_or_else(|| Error::other(format!("{} has no network", member.pod)))?;
        AdminProxy::place(&net, member.admin().port())
    }

    /// Unmounts a volume (by its path in the container) under the running Garage of a member.
    pub fn unmount_under(&self, namespace: &str, member: &Member, path: &str) -> Result<()> {
        let pid = self.agent(&member.node)?.pid_of(namespace, &member.pod);
        let pid = pid.ok_or_else(|| Error::other(format!("no process of {} runs", member.pod)))?;
        Disks::unmount_in_pod(pid, path)
    }

    fn lock_agents(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Arc<Agent>>> {
        self.agents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The current state, for diagnosing a failed test: GarageClusters with their conditions, GarageNodes, Pods, warnings, and the
    /// ends of the logs.
    pub async fn state(&self) -> String {
        let mut text = String::new();
        for kind in ["GarageCluster", "GarageNode"] {
            let version = if kind == "GarageCluster" { "v1beta2" } else { "v1beta1" };
            let resource =
                ApiResource::from_gvk(&GroupVersionKind::gvk("garage.rajsingh.info", version, kind));
            let api: Api<DynamicObject> = Api::all_with(self.client.clone(), &resource);
            for object in api.list(&ListParams::default()).await.map_or_default(|list| list.items) {
                let _ = writeln!(text, "{kind} {}: {}", object.name_any(), object.data["status"]);
            }
        }
        let pods: Api<Pod> = Api::all(self.client.clone());
        match pods.list(&ListParams::default()).await {
            Ok(pods) => {
                for pod in pods {
                    let _ = writeln!(text, "Pod {}", pod_line(&pod));
                }
            }
            Err(error) => {
                let _ = writeln!(text, "the Pods cannot be listed: {error}");
            }
        }
        let events: Api<Event> = Api::all(self.client.clone());
        let warnings = ListParams::default().fields("type=Warning");
        for event in events.list(&warnings).await.map_or_default(|list| list.items) {
            let about = &event.involved_object;
            let _ = writeln!(
                text,
                "Warning {} {}: {} {}",
                about.kind.as_deref().unwrap_or_default(),
                about.name.as_deref().unwrap_or_default(),
                event.reason.as_deref().unwrap_or_default(),
                event.message.as_deref().unwrap_or_default()
            );
        }
        for (name, log) in logs_below(&self.logs) {
            // The control plane's logs are kept, and seldom the cause.
            if name.starts_with("pods/") {
                let _ = writeln!(text, "--- {name}");
                for line in tail(&log, 5).lines() {
                    let _ = writeln!(text, "{}", line.chars().take(300).collect::<String>());
                }
            }
        }
        text
    }
}

/// `tests.image` of the chart's values.
const KUBECTL_IMAGE: &str = "docker.io/alpine/kubectl:1.34.2";

/// The available images: each built Garage, and the latest build of the operator.
fn images(options: &Options) -> Result<ImageTable> {
    let mut images = ImageTable::default();
    for version in [assets::GARAGE, assets::earlier_garage()] {
        if let Ok(binary) = assets::garage(version) {
            images = images.with(&site::garage_image(version), Image::garage(resolved(&binary)?));
        }
    }
    if let Some((version, binary)) = assets::chosen_garage() {
        images = images.with(&site::garage_image(&version), Image::garage(resolved(&binary)?));
    }
    if options.optimized_garage {
        let binary = assets::optimized_garage()?;
        images = images.with(&site::garage_image(assets::GARAGE), Image::garage(resolved(&binary)?));
    }
    let operator = |program: PathBuf| {
        let mut image = Image::program(program, "/garage-holdfast");
        image.user = Some(65_532);
        if !options.real_times {
            image.env.push((SHORT_TIMES.to_owned(), "true".to_owned()));
        }
        image
    };
    if let Ok(checkout) = assets::last_release() {
        let released = operator(checkout.join("target/debug/garage-holdfast"));
        images = images.with(&format!("garage-holdfast:{RELEASE_TAG}"), released);
    }
    let image = operator(operator_program());
    // What the chart's own test runs in: a shell, which every container of a test environment has, and kubectl.
    let kubectl = assets::control_plane("kubectl", assets::KUBERNETES)?;
    let kubectl = Image::program(resolved(&kubectl)?, "/usr/local/bin/kubectl");
    Ok(images
        .with(&format!("garage-holdfast:{NEXT_TAG}"), image.clone())
        .with(OPERATOR_IMAGE, image)
        .with(KUBECTL_IMAGE, kubectl)
        .with(kubelets::SHELL_IMAGE, Image::default()))
}

/// An asset may be a link to a binary that was there already.
fn resolved(path: &Path) -> Result<PathBuf> {
    path.canonicalize().doing(|| format!("finding {}", path.display()))
}

fn pod_line(pod: &Pod) -> String {
    let status = pod.status.clone().unwrap_or_default();
    let node =
        pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_else(|| "no node".to_owned());
    let containers: Vec<String> = status
        .container_statuses
        .unwrap_or_default()
        .into_iter()
        .map(|container| {
            let state = container.state.unwrap_or_default();
            let output = state.waiting.map(|waiting| {
                format!("{}: {}", waiting.reason.unwrap_or_default(), waiting.message.unwrap_or_default())
            });
            let ended = state.terminated.map(|ended| format!("ended with {}", ended.exit_code));
            let state = output.or(ended).unwrap_or_else(|| "running".to_owned());
            format!(
                "{} {state} ready={} restarts={}",
                container.name, container.ready, container.restart_count
            )
        })
        .collect();
    let waits: Vec<String> = status
        .conditions
        .unwrap_or_default()
        .into_iter()
        .filter(|condition| condition.status != "True")
        .map(|condition| format!("{} {}", condition.type_, condition.message.unwrap_or_default()))
        .collect();
    format!(
        "{}/{} on {node}: {} [{}] {}",
        pod.namespace().unwrap_or_default(),
        pod.name_any(),
        status.phase.unwrap_or_default(),
        containers.join(", "),
        waits.join(", ")
    )
}

/// All files below a folder by their relative names.
pub(crate) fn logs_below(folder: &Path) -> BTreeMap<String, PathBuf> {
    let mut found = BTreeMap::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(next) = folders.pop() {
        for entry in std::fs::read_dir(&next).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if let Ok(name) = path.strip_prefix(folder) {
                found.insert(name.display().to_string(), path);
            }
        }
    }
    found
}

/// The last lines of a file; empty when it cannot be read.
pub(crate) fn tail(file: &Path, lines: usize) -> String {
    let text = std::fs::read(file).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

/// A path beside the program's own binary, in the target folder of its profile: `target/debug/<name>`.
pub fn beside_the_program(name: &str) -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    // Cargo locks the folder of a profile, and keeps test binaries several levels below it.
    let profile = program.ancestors().find(|folder| folder.join(".cargo-lock").exists());
    profile.or(program.parent()).map_or_default(Path::to_owned).join(name)
}

/// The operator binary under test. `make bench` selects a release build with `HOLDFAST_PROGRAM`.
pub fn operator_program() -> PathBuf {
    let asked = std::env::var_os("HOLDFAST_PROGRAM").map(PathBuf::from);
    asked.unwrap_or_else(|| tested_program("garage-holdfast"))
}

/// A program of the checkout that is tested.
fn tested_program(name: &str) -> PathBuf {
    other_checkout()
        .map_or_else(|| beside_the_program(name), |checkout| checkout.join("target/debug").join(name))
}

/// `HOLDFAST_CHECKOUT` names another checkout, such as an earlier release, whose programs and chart are tested instead of these.
fn other_checkout() -> Option<PathBuf> {
    std::env::var_os("HOLDFAST_CHECKOUT").map(PathBuf::from)
}

/// Copies all logs of a test environment to a folder outside of it.
pub(crate) fn keep_logs(logs: &Path, to: &Path) -> Result<()> {
    let _ = std::fs::remove_dir_all(to);
    for (name, path) in logs_below(logs) {
        let copy = to.join(name);
        if let Some(folder) = copy.parent() {
            std::fs::create_dir_all(folder).doing(|| format!("making {}", folder.display()))?;
        }
        std::fs::copy(&path, &copy).doing(|| format!("keeping {}", path.display()))?;
    }
    Ok(())
}
