//! Three Nodes, real or simulated, on which each site has its own disks and its own StorageClass.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use holdfast_tests::bed::disks::MARKER;
use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims;
use holdfast_tests::load::Load;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::{Pool, Site};
use serde_json::json;

use crate::kubelet_claims::install_with;
use crate::steps::{Admin, Result, WITHIN, eventually};

pub(super) const GIB: u64 = 1 << 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Claims,
    Pool,
}

pub(super) struct Machines {
    pub(super) bed: Arc<Bed>,
    pub(super) names: [String; 3],
    pub(super) real: Option<Kubelets>,
}

/// The directory of a volume of a site on claims. Its first disks are set 0.
pub(super) fn path(site: &Site, set: usize, volume: &str) -> String {
    claims::path(&format!("{}-{set}", site.namespace), volume)
}

impl Machines {
    pub(super) async fn real(bed: &Arc<Bed>) -> Result<Self> {
        let names = ["kn-1", "kn-2", "kn-3"].map(str::to_owned);
        let real = Some(Kubelets::start(bed.clone(), &names, &[], assets::GARAGE).await?);
        bed.kubectl(&["create", "namespace", NAMESPACE]).await?;
        install_with(bed, json!([])).await?;
        Ok(Self { bed: bed.clone(), names, real })
    }

    pub(super) async fn simulated(bed: &Arc<Bed>) -> Result<Self> {
        bed.ensure_operator().await?;
        Ok(Self { bed: bed.clone(), names: ["kn-91", "kn-92", "kn-93"].map(str::to_owned), real: None })
    }

    /// Runs a line of shell in a directory of a Node.
    pub(super) async fn shell(&self, node: &str, directory: &str, line: &str) -> Result<String> {
        if let Some(real) = &self.real {
            return Ok(real.shell(node, &format!("set -e; cd '{directory}'; {line}")).await?);
        }
        let directory = self.bed.disks.path(node, directory);
        Ok(self.bed.shell(&format!("set -e; cd '{}'; {line}", directory.display())).await?)
    }

    /// Mounts an empty disk, in place of the one that is there. On a real Node, its image is a file on this machine's disk.
    pub(super) async fn mount(&self, node: &str, path: &str, size: u64) -> Result<()> {
        if self.real.is_none() {
            return Ok(self.bed.disks.mount(node, path, size)?);
        }
        // The image has no name, so it goes with the Node. [`image`] reaches it through the process that keeps it open.
        let (folder, held) = (Path::new(env!("CARGO_TARGET_TMPDIR")).display(), image(path));
        let line = format!(
            "mkdir -p {path} '{folder}'; ! mountpoint -q {path} || umount --lazy {path}
             image=$(mktemp -p '{folder}'); truncate -s {size} \"$image\"; mkfs.ext4 -q -F -m 0 -E lazy_journal_init=1 \"$image\"
             mount -o loop,errors=remount-ro \"$image\" {path}
             exec 3<>\"$image\"; rm \"$image\"; sleep infinity >/dev/null 2>&1 & ln -sfn /proc/$!/fd/3 {}",
            held.display()
        );
        self.shell(node, "/", &line).await.map(drop)
    }

    /// Gives a Node a set of disks and PersistentVolumes. The data volume claims so many GiB, and has so many bytes.
    pub(super) async fn add_volumes(
        &self,
        site: &Site,
        node: &str,
        set: usize,
        data: (u64, u64),
    ) -> Result<()> {
        self.mount(node, &path(site, set, "metadata"), GIB).await?;
        self.mount(node, &path(site, set, "data"), data.1).await?;
        let volumes = [("metadata", 1), ("data", data.0)];
        let name = format!("{}-{set}", site.namespace);
        self.bed.apply(&claims::manifest_of(node, &name, &site.namespace, volumes)?).await?;
        Ok(())
    }

    /// Starts a site with one copy on each of so many Nodes, and writes some objects. On claims, its data volumes claim 2 GiB.
    pub(super) async fn site(
        &self,
        name: &str,
        kind: Kind,
        copies: usize,
        bytes: u64,
    ) -> Result<(Admin, Load)> {
        let (bed, nodes) = (&self.bed, &self.names[..copies]);
        let mut site = Site { namespace: name.to_owned(), pools: Vec::new(), ..Site::new(assets::GARAGE) };
        site.spec = json!({"replication": {"factor": copies}});
        if self.real.is_none() {
            site.spec["network"] = json!({"rpcTimeout": "10s"});
            for node in nodes {
                bed.add_node(node, &[]).await?;
            }
        }
        if kind == Kind::Pool {
            let pool = Pool { nodes: nodes.to_vec(), ..Pool::new(name, &[]) };
            for node in nodes {
                for (path, size) in [(pool.metadata(), GIB), (pool.data(), bytes)] {
                    self.mount(node, &path, size).await?;
                    self.shell(node, &path, &format!("touch {MARKER}")).await?;
                }
                bed.kubectl(&["label", "node", node, &format!("{}=", pool.label())]).await?;
            }
            site.pools.push(pool);
        } else {
            site.claim_nodes = nodes.to_vec();
            site.spec["storage"] = json!({"metadata": {"storageClassName": name}, "data": {"storageClassName": name, "size": "2Gi"}});
            for node in nodes {
                self.add_volumes(&site, node, 0, (2, bytes)).await?;
            }
        }
        eventually("the site is admitted", async || Ok(bed.apply(&site.manifest()?).await?)).await?;
        site.wait_up_within(bed, WITHIN).await?;
        let load = Load::new(Arc::new(site.store(&site.members(bed).await?, "objects").await?));
        // Many sites start at once on one disk, which can stall a member.
        eventually("the first objects are written", async || Ok(load.write(20, 40_000).await?)).await?;
        Ok((Admin { bed: bed.clone(), site }, load))
    }

    /// The block files in a data directory.
    pub(super) async fn blocks(&self, node: &str, data: &str) -> Result<Vec<String>> {
        let found = self.shell(node, data, "find . -mindepth 3 -type f | sort").await?;
        Ok(found.lines().map(str::to_owned).collect())
    }
}

/// On a real Node, the image of the disk that is mounted at a path.
pub(super) fn image(path: &str) -> PathBuf {
    Path::new("/run").join(format!("image{}", path.replace('/', "-")))
}
