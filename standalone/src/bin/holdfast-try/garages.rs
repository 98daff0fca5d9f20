//! Plain Garage processes on this machine, with directories as their disks. The tests of the standalone commands use them too.

use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_reconciler::garage::{Client, Deadlines, Http, Secret};
use holdfast_reconciler::observe::{Role, StagedChange};

/// The admin token of all nodes.
pub(crate) const TOKEN: &str = "token-of-three-garages";
/// Garage's `rpc_timeout` here, in seconds: a missing block shows after two of them.
pub(crate) const RPC_TIMEOUT: u64 = 7;
/// The time limit of a start, on a loaded machine.
const WITHIN: Duration = Duration::from_secs(60);

/// Why there are none.
pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

/// Why the nodes could not be run.
#[derive(Debug)]
pub(crate) struct Garage {
    /// Its identity.
    pub id: NodeId,
    /// Its Admin API.
    pub admin: SocketAddr,
    /// Its S3 endpoint.
    pub s3: SocketAddr,
    rpc: SocketAddr,
    folder: PathBuf,
    process: Option<Child>,
}

/// The disks that a node loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disks {
    /// It keeps its identity.
    Data,
    /// It gets a new identity.
    Both,
}

/// A cluster that is stopped on drop.
#[derive(Debug)]
pub(crate) struct Garages {
    /// Its nodes.
    pub nodes: Vec<Garage>,
    binary: PathBuf,
    http: Http,
}

impl Garages {
    /// Starts so many nodes of a binary below a folder, and gives them a layout.
    pub(crate) async fn start(binary: &Path, folder: &Path, count: usize) -> Result<Self, Error> {
        Self::start_with(binary, folder, count, RPC_TIMEOUT).await
    }

    /// The same with another `rpc_timeout`, in seconds.
    pub(crate) async fn start_with(
        binary: &Path,
        folder: &Path,
        count: usize,
        rpc_timeout: u64,
    ) -> Result<Self, Error> {
        // Garage hashes the token of each call, which takes a loaded machine seconds.
        let within = Duration::from_secs(30);
        let http = Http::new(Deadlines { connect: within, read: within, write: within })?;
        let mut garages = Self { nodes: Vec::new(), binary: binary.to_owned(), http };
        for n in 1..=count {
            let folder = folder.join(format!("node-{n}"));
            let own = own_address();
            let [s3, rpc, admin] = [3900, 3901, 3903].map(|port| SocketAddr::from((own, port)));
            let node = Garage { id: NodeId::from_bytes([0; 32]), admin, s3, rpc, folder, process: None };
            node.configure(count.min(3), rpc_timeout)?;
            garages.nodes.push(node);
            garages.begin(n - 1).await?;
        }
        garages.connect().await?;
        let change = |node: &Garage| StagedChange {
            id: node.id,
            role: Some(Role { zone: "here".to_owned(), capacity: Some(1_000_000_000), tags: Vec::new() }),
        };
        let changes: Vec<StagedChange> = garages.nodes.iter().map(change).collect();
        let first = garages.client(0);
        first.update_layout(&changes, None).await?;
        first.apply_layout(LayoutVersion(1)).await?;
        garages.wait_healthy().await?;
        Ok(garages)
    }

    /// A client of one node.
    pub(crate) fn client(&self, n: usize) -> Client {
        Client::new(&self.http, self.nodes[n].admin, Secret::new(TOKEN))
    }

    /// The Admin APIs, as `--nodes` takes them.
    pub(crate) fn addresses(&self) -> String {
        let all: Vec<String> = self.nodes.iter().map(|node| node.admin.to_string()).collect();
        all.join(",")
    }

    /// Starts a node's process.
    pub(crate) fn spawn(&mut self, n: usize) -> io::Result<()> {
        let node = &mut self.nodes[n];
        let log = File::options().create(true).append(true).open(node.folder.join("garage.log"))?;
        // It must not outlive whoever started it, however that ends.
        let process = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--"])
            .arg(&self.binary)
            .arg("-c")
            .arg(node.folder.join("garage.toml"))
            .arg("server")
            .env("RUST_LOG", "garage=info,garage_api_common=off")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        node.process = Some(process);
        Ok(())
    }

    /// Starts a node and reads its identity.
    pub(crate) async fn begin(&mut self, n: usize) -> Result<(), Error> {
        self.spawn(n)?;
        let client = self.client(n);
        let begun = Instant::now();
        loop {
            match client.own_info().await {
                Ok(info) => {
                    self.nodes[n].id = info.node_id;
                    return Ok(());
                }
                Err(error) if begun.elapsed() > WITHIN => {
                    let log = fs::read_to_string(self.nodes[n].folder.join("garage.log")).unwrap_or_default();
                    return Err(format!("node {} did not start ({error}): {log}", n + 1).into());
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Connects all nodes to each other.
    pub(crate) async fn connect(&self) -> Result<(), Error> {
        let all: Vec<(NodeId, SocketAddr)> = self.nodes.iter().map(|node| (node.id, node.rpc)).collect();
        for n in 0..self.nodes.len() {
            if self.nodes[n].process.is_some() {
                self.client(n).connect(&all).await?;
            }
        }
        Ok(())
    }

    /// Waits until each node reports a healthy cluster.
    pub(crate) async fn wait_healthy(&self) -> Result<(), Error> {
        let begun = Instant::now();
        for n in 0..self.nodes.len() {
            loop {
                let health = self.client(n).health().await;
                if health
                    .as_ref()
                    .is_ok_and(|h| h.status == "healthy" && h.storage_nodes_up as usize == self.nodes.len())
                {
                    break;
                }
                if begun.elapsed() > WITHIN {
                    return Err(
                        format!("node {} does not report a healthy cluster: {health:?}", n + 1).into()
                    );
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        Ok(())
    }
}

impl Garage {
    /// The process ID, while it runs.
    pub(crate) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Child::id)
    }

    /// Ends the process as a power cut would.
    pub(crate) fn kill(&mut self) -> io::Result<()> {
        if let Some(mut process) = self.process.take() {
            process.kill()?;
            process.wait()?;
        }
        Ok(())
    }

    /// Gives a stopped node empty disks, as the manual says.
    pub(crate) fn wipe(&self, disks: Disks) -> io::Result<()> {
        let empty = |name| {
            fs::remove_dir_all(self.folder.join(name)).and_then(|()| fs::create_dir(self.folder.join(name)))
        };
        empty("data")?;
        if disks == Disks::Data {
            fs::remove_file(self.folder.join("meta/data_layout"))
        } else {
            empty("meta")
        }
    }

    /// The files of its blocks.
    pub(crate) fn blocks(&self) -> io::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        let mut folders = vec![self.folder.join("data")];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder)? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                if entry.file_type()?.is_dir() {
                    folders.push(entry.path());
                } else if name.split('.').next().is_some_and(|hash| hash.len() == 64) {
                    found.push(entry.path());
                }
            }
        }
        Ok(found)
    }

    fn configure(&self, factor: usize, rpc_timeout: u64) -> io::Result<()> {
        let (meta, data) = (self.folder.join("meta"), self.folder.join("data"));
        fs::create_dir_all(&meta)?;
        fs::create_dir_all(&data)?;
        let text = format!(
            "metadata_dir = '{meta}'\ndata_dir = '{data}'\ndb_engine = \"lmdb\"\nreplication_factor = {factor}\n\
             rpc_bind_addr = \"{rpc}\"\nrpc_public_addr = \"{rpc}\"\nrpc_secret = \"{secret}\"\n\
             rpc_timeout_msec = {timeout}\nrpc_ping_timeout_msec = 2000\n\n\
             [s3_api]\napi_bind_addr = \"{s3}\"\ns3_region = \"garage\"\n\n\
             [admin]\napi_bind_addr = \"{admin}\"\nadmin_token = \"{TOKEN}\"\n",
            meta = meta.display(),
            data = data.display(),
            rpc = self.rpc,
            secret = "5ec2e7".repeat(11)[..64].to_owned(),
            timeout = rpc_timeout * 1000,
            s3 = self.s3,
            admin = self.admin,
        );
        fs::write(self.folder.join("garage.toml"), text)
    }
}

impl Drop for Garage {
    fn drop(&mut self) {
        // What cannot be killed is gone already.
        let _ = self.kill();
    }
}

/// A unique local address for each node, from the process ID and a counter. A port that is free now could be taken by any
/// connection a moment later.
fn own_address() -> Ipv4Addr {
    static TURN: AtomicU8 = AtomicU8::new(1);
    let [_, _, high, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, high % 254 + 1, low, TURN.fetch_add(1, Ordering::Relaxed))
}
