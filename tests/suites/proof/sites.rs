//! The sites of this suite. Each test borrows one and returns it intact. A failed test does not return its site, and the next test
//! gets a new one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::StreamExt as _;
use holdfast_tests::Error;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::repairs::Launches;
use holdfast_tests::service::{VERIFY, answered};
use holdfast_tests::site::{Member, Pool, Site, condition};
use holdfast_tests::times::sleep;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, watcher};
use serde_json::{Value, json};
use tokio::sync::{OnceCell, RwLock};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// How many sites are in use at once. A proof mostly waits.
pub(crate) const AT_ONCE: usize = 2;
pub(crate) const MINUTE: Duration = Duration::from_secs(60);
/// The timeout for a change that takes a few reconciles.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(480);
/// The timeout of a proof that has something to repair, with short waits on a busy machine.
pub(crate) const PROOF: Duration = Duration::from_secs(700);
pub(crate) const REPLICATED: &str = "FullyReplicated";

const MIB: u64 = 1 << 20;
const OBJECT: usize = 40_000;

static FREE: Mutex<Vec<(Site, Load)>> = Mutex::new(Vec::new());
static MADE: AtomicU32 = AtomicU32::new(0);
static INSTALLED: OnceCell<()> = OnceCell::const_new();
/// A test that kills the operator holds this lock exclusively.
static OPERATOR: RwLock<()> = RwLock::const_new(());

/// A site with some objects, reserved for one test.
pub(crate) struct Fixture {
    pub bed: Arc<Bed>,
    pub site: Site,
    pub load: Load,
    _operator: Box<dyn Send + Sync>,
}

impl Fixture {
    /// Borrows an intact site.
    pub(crate) async fn take(bed: &Arc<Bed>) -> Result<Self, Error> {
        Self::taken(bed, Box::new(OPERATOR.read().await)).await
    }

    /// The same, while no other test runs.
    pub(crate) async fn take_exclusive(bed: &Arc<Bed>) -> Result<Self, Error> {
        Self::taken(bed, Box::new(OPERATOR.write().await)).await
    }

    async fn taken(bed: &Arc<Bed>, operator: Box<dyn Send + Sync>) -> Result<Self, Error> {
        install(bed).await?;
        let free = FREE.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let (site, load) = match free {
            Some(whole) => whole,
            None => made(bed, next(&garage()?)).await?,
        };
        Ok(Self { bed: bed.clone(), site, load, _operator: operator })
    }

    /// Returns the site for the next test.
    pub(crate) fn give_back(self) {
        FREE.lock().unwrap_or_else(PoisonError::into_inner).push((self.site, self.load));
    }

    /// Requests a proof and waits until it is acknowledged, so that later observations belong to it.
    pub(crate) async fn request(&self, token: &str) -> Result<(), Error> {
        self.site.annotate(&self.bed, VERIFY, Some(token)).await?;
        self.site
            .wait(&self.bed, "the request taken up", STEP_TIMEOUT, |object| {
                let verification = verification(object);
                if verification["requestToken"] == token { Ok(()) } else { Err(verification.to_string()) }
            })
            .await
    }

    /// Waits until the proof for a token reports True, and verifies that independently.
    pub(crate) async fn proven(&self, token: &str) -> Result<(), Error> {
        self.site.wait(&self.bed, "FullyReplicated=True", PROOF, |object| answered(object, token)).await?;
        self.whole().await?;
        self.nothing_was_deleted()
    }

    pub(crate) async fn prove(&self, token: &str) -> Result<(), Error> {
        self.request(token).await?;
        self.proven(token).await
    }

    /// Waits for a reason of `FullyReplicated`.
    pub(crate) async fn reason(&self, reason: &str) -> Result<String, Error> {
        let reported = self.site.wait_reason(&self.bed, REPLICATED, reason, STEP_TIMEOUT).await?;
        Ok(reported["message"].as_str().unwrap_or_default().to_owned())
    }

    /// Waits for a reason whose message has a text.
    pub(crate) async fn reason_with(&self, reason: &str, words: &[&str]) -> Result<(), Error> {
        self.site
            .wait(&self.bed, &format!("{reason} with {words:?}"), STEP_TIMEOUT, |object| {
                let reported = condition(object, REPLICATED);
                let message = reported["message"].as_str().unwrap_or_default();
                let fits = reported["reason"] == reason && words.iter().all(|word| message.contains(word));
                if fits { Ok(()) } else { Err(reported.to_string()) }
            })
            .await
    }

    /// Waits until the proof is in a stage and has launched what belongs to it; the node whose turn it is.
    pub(crate) async fn stage(&self, stage: &str) -> Result<String, Error> {
        let check = |object: &Value| {
            let verification = verification(object);
            let evidence = &verification["evidence"];
            let there = match stage {
                "Settling" => verification["phase"] == "Settling" && evidence["quietSince"].is_string(),
                "Pause" => evidence["nodeStage"] == "Pause",
                _ => evidence["nodeStage"] == stage && evidence["stageLaunchedAt"].is_string(),
            };
            let node = verification["currentNodeId"].as_str().unwrap_or_default().to_owned();
            if there { Ok(node) } else { Err(verification.to_string()) }
        };
        self.site.wait(&self.bed, &format!("stage {stage}"), PROOF, check).await
    }

    pub(crate) async fn verification(&self) -> Result<Value, Error> {
        Ok(verification(&self.site.get(&self.bed.client).await?.data).clone())
    }

    /// Identities and their Nodes, in the order of turns.
    pub(crate) async fn ids(&self) -> Result<BTreeMap<String, String>, Error> {
        let mut ids = BTreeMap::new();
        for node in self.site.nodes() {
            ids.insert(self.site.identity(&self.bed, &node).await?, node);
        }
        Ok(ids)
    }

    /// The member of an identity.
    pub(crate) async fn member(&self, id: &str) -> Result<Member, Error> {
        let node = self.ids().await?.remove(id);
        let node = node.ok_or_else(|| Error::other(format!("nobody here is {id}")))?;
        self.site.member(&self.bed, &node).await
    }

    /// The load goes through these members from now on.
    pub(crate) fn write_through<'a>(&self, members: impl IntoIterator<Item = &'a Member>) {
        let endpoints: Vec<_> = members.into_iter().map(Member::s3).collect();
        self.load.store().set_endpoints(&endpoints);
    }

    pub(crate) async fn write(&self, objects: u64) -> Result<(), Error> {
        self.load.write(objects, OBJECT).await
    }

    /// The blocks on a Node's disk, by name.
    pub(crate) fn blocks(&self, node: &str) -> Result<BTreeSet<String>, Error> {
        let blocks = self.bed.disks.blocks(node, &self.site.pools[0].data())?;
        Ok(blocks.iter().map(|path| name_of(path)).collect())
    }

    /// How many block files are not empty. Before 2.3.0, Garage treats a write that left an empty file as successful.
    pub(crate) fn filled_blocks(&self, node: &str) -> Result<usize, Error> {
        let blocks = self.bed.disks.blocks(node, &self.site.pools[0].data())?;
        let is_filled = |path: &&PathBuf| std::fs::metadata(path).is_ok_and(|file| file.len() > 0);
        Ok(blocks.iter().filter(is_filled).count())
    }

    /// Every block and every item is on every node, and every object comes back as it was written.
    pub(crate) async fn whole(&self) -> Result<(), Error> {
        let members = self.site.members(&self.bed).await?;
        let mut blocks = BTreeMap::new();
        let mut items = BTreeMap::new();
        for member in &members {
            blocks.insert(member.node.clone(), self.blocks(&member.node)?);
            items.insert(member.node.clone(), items_of(&self.site, member).await?);
        }
        self.write_through(&members);
        let objects = self.load.verify().await?;
        let all: BTreeSet<&String> = blocks.values().flatten().collect();
        for (node, has) in &blocks {
            let missing: Vec<_> = all.iter().filter(|block| !has.contains(**block)).take(3).collect();
            if has.len() < all.len() || has.len() < objects {
                let (have, of) = (has.len(), all.len());
                return Err(Error::other(format!("True, and {node} has {have} of {of} blocks: {missing:?}")));
            }
        }
        let distinct: BTreeSet<&Vec<u64>> = items.values().collect();
        if members.len() < 3 || distinct.len() != 1 {
            return Err(Error::other(format!("True, and the items are not the same everywhere: {items:?}")));
        }
        Ok(())
    }

    /// A node that misses items is never made to delete a block by our repair.
    pub(crate) fn nothing_was_deleted(&self) -> Result<(), Error> {
        match self.site.deleted_block(&self.bed)? {
            Some(line) => Err(Error::other(line)),
            None => Ok(()),
        }
    }

    /// The repairs that Garage began on this site until now.
    pub(crate) fn launches(&self) -> Result<Launches, Error> {
        self.site.launches(&self.bed)
    }

    /// The repairs that Garage began since then.
    pub(crate) fn launches_since(&self, then: Launches) -> Result<Launches, Error> {
        let now = self.launches()?;
        Ok(Launches { tables: now.tables - then.tables, blocks: now.blocks - then.blocks })
    }

    /// Follows the site's conditions and phases.
    pub(crate) fn trail(&self) -> Trail {
        let of_this = watcher::Config::default().fields(&format!("metadata.name={}", self.site.name));
        let mut events = watcher(self.site.api(self.bed.client.clone()), of_this).applied_objects().boxed();
        let seen: Arc<Mutex<Vec<Seen>>> = Arc::default();
        let kept = seen.clone();
        let task = tokio::spawn(async move {
            while let Some(event) = events.next().await {
                let Ok(object) = event else { continue };
                let phase = verification(&object.data)["phase"].as_str().unwrap_or_default().to_owned();
                let condition = condition(&object.data, REPLICATED).clone();
                kept.lock().unwrap_or_else(PoisonError::into_inner).push(Seen { phase, condition });
            }
        });
        Trail { seen, task }
    }
}

struct Seen {
    phase: String,
    condition: Value,
}

/// The observed history of a proof.
pub(crate) struct Trail {
    seen: Arc<Mutex<Vec<Seen>>>,
    task: JoinHandle<()>,
}

impl Trail {
    /// Asserts that the condition was never True.
    pub(crate) fn never_true(&self) -> Result<(), Error> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        match seen.iter().find(|seen| seen.condition["status"] == "True") {
            Some(seen) => Err(Error::other(format!("it was True: {}", seen.condition))),
            None if seen.is_empty() => Err(Error::other("nothing was seen")),
            None => Ok(()),
        }
    }

    /// The phases in their order.
    pub(crate) fn phases(&self) -> Vec<String> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let mut phases: Vec<String> = seen.iter().map(|seen| seen.phase.clone()).collect();
        phases.dedup();
        phases
    }
}

impl Drop for Trail {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(crate) fn verification(object: &Value) -> &Value {
    &object["status"]["redundancy"]["verification"]
}

/// Installs the operator on its own Nodes, so that faults of storage Nodes do not affect it.
pub(crate) async fn install(bed: &Arc<Bed>) -> Result<(), Error> {
    INSTALLED
        .get_or_try_init(|| async {
            for node in ["infra-1", "infra-2"] {
                bed.add_node(node, &[("bed/role", "infra")]).await?;
            }
            bed.install(&["nodeSelector.bed/role=infra"]).await.map(|_| ())
        })
        .await
        .copied()
}

/// The version that the suite runs on: `make soak` takes the oldest one too.
fn garage() -> Result<String, Error> {
    let version = std::env::var("HOLDFAST_GARAGE").unwrap_or_else(|_| assets::GARAGE.to_owned());
    assets::garage(&version).map(|_| version)
}

/// A site that was not there before, with disks that are quick to fill.
pub(crate) fn next(garage: &str) -> Site {
    let number = MADE.fetch_add(1, Ordering::Relaxed);
    let mut site = Site::new(garage);
    (site.namespace, site.name) = (format!("objects-{number}"), format!("site-{number}"));
    // The tests count the repairs of a proof, and disturb its quiet period.
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "5s"}, "catchUp": "Timers"});
    let nodes: Vec<String> = (1..=3).map(|one| format!("kn-{number}{one}")).collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    // A name of its own: the pool selects its Nodes by it.
    let mut pool = Pool::new(&format!("fast-{number}"), &nodes);
    "200Mi".clone_into(&mut pool.capacity);
    (pool.metadata_size, pool.data_size) = (128 * MIB, 256 * MIB);
    site.pools = vec![pool];
    site
}

/// Brings a site up and writes some objects.
pub(crate) async fn made(bed: &Arc<Bed>, site: Site) -> Result<(Site, Load), Error> {
    // A member may see the others later than the operator does, and for a moment a new one refuses requests.
    if site.bring_up(bed).await.is_err() {
        site.wait_up_within(bed, MINUTE).await?;
    }
    let members = site.members(bed).await?;
    let load = Load::new(Arc::new(site.store(&members, "proof").await?));
    Deadline::new(MINUTE, Duration::from_secs(1)).retry("a write", || load.write(1, OBJECT)).await?;
    load.write(19, OBJECT).await?;
    Ok((site, load))
}

fn name_of(path: &Path) -> String {
    let name = path.file_name().map_or_default(|name| name.to_string_lossy().into_owned());
    name.strip_suffix(".zst").map_or_else(|| name.clone(), str::to_owned)
}

/// The tables that a proof pushes, in Garage's order.
const TABLES: [&str; 5] = ["bucket_v2", "key", "object", "version", "block_ref"];

/// How many items a member holds of each table that a proof pushes. Garage's own queues may move for some seconds after
/// a write.
async fn items_of(site: &Site, member: &Member) -> Result<Vec<u64>, Error> {
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let answer = site.admin_get(member, "GetNodeStatistics?node=self").await?;
        let own = answer["success"].as_object().and_then(|nodes| nodes.values().next());
        // Garage 2.0 reports them only as text: name, items, Merkle items, Merkle queue, insert queue, …
        let text = own.and_then(|own| own["freeform"].as_str()).unwrap_or_default();
        let rows = text.lines().filter_map(|line| {
            let mut words = line.split_whitespace();
            let named = words.next().is_some_and(|name| TABLES.contains(&name));
            let numbers: Vec<u64> = words.map_while(|word| word.parse().ok()).collect();
            (named && numbers.len() >= 4).then_some(numbers)
        });
        let rows: Vec<Vec<u64>> = rows.collect();
        if rows.len() != TABLES.len() {
            return Err(Error::other(format!("{} says nothing of its tables: {answer}", member.node)));
        }
        let queued: u64 = rows.iter().map(|numbers| numbers[3]).sum();
        if queued == 0 || Instant::now() > deadline {
            return Ok(rows.iter().map(|numbers| numbers[0]).collect());
        }
        sleep(Duration::from_millis(500)).await;
    }
}
