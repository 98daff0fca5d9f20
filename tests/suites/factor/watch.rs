//! A site whose factor is raised, with clients that must never get a wrong answer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::population::{Population, Reading};
use holdfast_tests::site::{Member, Pool, Site, condition};
use holdfast_tests::times::{let_pass, sleep};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::steps::{Admin, Result, eventually};

pub(crate) const REQUEST: &str = "garage.rajsingh.info/raise-replication-factor";
pub(crate) const CONDITION: &str = "ReplicationFactorRaised";
/// The deadline of a phase. Garage passes on a block ten minutes after its references.
const PHASE_WITHIN: Duration = Duration::from_mins(40);

/// How many members a site starts with, how many Nodes it has disks on, and its factor.
pub(crate) struct Shape {
    pub is_pool: bool,
    pub members: usize,
    pub nodes: usize,
    pub factor: u8,
}

pub(crate) struct Watched {
    pub admin: Admin,
    pub objects: Arc<Population>,
    load: Load,
    /// The Nodes of the members that the site had before the change.
    first_nodes: Vec<String>,
    stop: CancellationToken,
    /// Returns the wrong answers, and the number of correct ones.
    reader: Option<JoinHandle<(Vec<String>, usize)>>,
}

impl Watched {
    /// Starts a site in a namespace of this name, and fills it.
    pub(crate) async fn start(bed: &Arc<Bed>, name: &str, shape: &Shape, objects: usize) -> Result<Self> {
        bed.ensure_operator().await?;
        let nodes: Vec<String> = (1..=shape.nodes).map(|n| format!("{name}-{n}")).collect();
        let mut site = Site { namespace: name.to_owned(), pools: Vec::new(), ..Site::new(assets::GARAGE) };
        site.spec = json!({"network": {"rpcTimeout": "7s"}, "replication": {"factor": shape.factor}});
        if shape.is_pool {
            site.pools.push(Pool::new(name, &nodes.iter().map(String::as_str).collect::<Vec<_>>()));
        } else {
            site.claim_nodes = nodes;
            site.spec["storage"] = json!({"replicas": shape.members, "nodeSelector": {"site": name}});
        }
        site.prepare(bed).await?;
        bed.apply(&site.manifest()?).await?;
        let admin = Admin { bed: bed.clone(), site };
        admin.await_ready(shape.members).await?;
        let members = admin.site.members(bed).await?;
        let objects = Population::write(Arc::new(admin.site.store(&members, "old").await?), objects).await?;
        let load = Load::new(Arc::new(admin.site.store(&members, "live").await?));
        let first_nodes = members.into_iter().map(|member| member.node).collect();
        Ok(Self {
            admin,
            objects: Arc::new(objects),
            load,
            first_nodes,
            stop: CancellationToken::new(),
            reader: None,
        })
    }

    /// Writes and reads at the address of every Pod, so that no Service hides a wrong answer. Only a member that the change has added
    /// may answer 403, because it starts without a role, and only while the Service sends no client to it.
    pub(crate) fn start_clients(&mut self) {
        self.load.run(Pace { pause: Duration::from_millis(500), ..Pace::default() });
        let (bed, site) = (self.admin.bed.clone(), self.admin.site.clone());
        let (objects, live, stop) = (self.objects.clone(), self.load.store().clone(), self.stop.clone());
        let first_nodes = self.first_nodes.clone();
        self.reader = Some(tokio::spawn(async move {
            let (mut wrong, mut correct, mut number) = (Vec::new(), 0, 0);
            while !stop.is_cancelled() {
                let (members, routed) =
                    tokio::try_join!(site.members(&bed), site.endpoints(&bed)).unwrap_or_default();
                let harmless: Vec<String> = (members.iter())
                    .filter(|member| !first_nodes.contains(&member.node) && !routed.contains(&member.ip))
                    .map(|member| format!("at {}: 403 Forbidden", member.s3()))
                    .collect();
                let endpoints: Vec<_> = members.iter().map(Member::s3).collect();
                objects.store().set_endpoints(&endpoints);
                live.set_endpoints(&endpoints);
                let round = async {
                    for _ in 0..12 {
                        number = (number + 7919) % objects.keys();
                        match objects.read(number).await {
                            Reading::Correct => correct += 1,
                            Reading::Wrong(why) if harmless.iter().any(|end| why.ends_with(end)) => {}
                            Reading::Wrong(why) => wrong.push(why),
                            Reading::Failed(_) => {}
                        }
                    }
                };
                if let Err(error) = clean_up_uploads(&bed, &site).await {
                    println!("uploads were not cleaned up: {error}");
                }
                // The address of a Pod that is gone does not answer.
                let _ = tokio::time::timeout(Duration::from_secs(3), round).await;
                sleep(Duration::from_millis(500)).await;
            }
            (wrong, correct)
        }));
    }

    pub(crate) async fn stop_clients(&mut self) -> Result<()> {
        self.stop.cancel();
        let report = self.load.stop().await;
        let (wrong, correct) = self.reader.take().ok_or("no client runs")?.await?;
        println!("{correct} correct reads, {} objects written meanwhile", report.written);
        assert!(
            wrong.is_empty() && report.wrong == 0,
            "{} wrong answers: {:?} {report:?}",
            wrong.len(),
            wrong.first()
        );
        assert!(correct > 0 && report.written > 0, "{report:?}");
        Ok(())
    }

    /// Reads every object from the members that run.
    pub(crate) async fn read_back(&self) -> Result<usize> {
        eventually("every object is read back", async || {
            let endpoints: Vec<_> =
                self.admin.site.members(&self.admin.bed).await?.iter().map(Member::s3).collect();
            self.objects.store().set_endpoints(&endpoints);
            self.load.store().set_endpoints(&endpoints);
            for number in 0..endpoints.len() {
                if let Reading::Failed(why) = self.objects.read(number).await {
                    return Err(why.into());
                }
            }
            Ok(())
        })
        .await?;
        self.load.verify().await?;
        Ok(self.objects.verify().await?)
    }

    /// Follows the change to its end, and kills the leading operator in each phase. Returns the phases.
    pub(crate) async fn follow_with_kills(&self) -> Result<BTreeSet<String>> {
        let Admin { bed, site } = &self.admin;
        let (mut seen, mut scans) = (BTreeSet::new(), None);
        loop {
            let next = |object: &Value| match phase(object) {
                "" => Err(condition(object, CONDITION).to_string()),
                phase if seen.contains(phase) => Err(condition(object, CONDITION).to_string()),
                phase => Ok((phase.to_owned(), object.clone())),
            };
            let (phase, object) = site.wait(bed, "the next phase", PHASE_WITHIN, next).await?;
            if phase == "Completed" {
                return Ok(seen);
            }
            eventually("the leader is killed", async || Ok(bed.replace_leader().await?)).await?;
            println!(
                "{}: killed the operator at {}",
                jiff::Timestamp::now(),
                condition(&object, CONDITION)["message"]
            );
            if phase != "Waiting" {
                assert_ne!(condition(&object, "DisruptionAllowed")["status"], "True", "{phase}");
            }
            let now = site.launches(bed)?.blocks;
            match phase.as_str() {
                "Restarting" => scans = Some(now),
                "Opening" if !seen.contains("Copying") => {
                    assert_eq!(scans, Some(now), "a blocks repair ran too early");
                }
                _ => {}
            }
            seen.insert(phase);
        }
    }
}

/// The runbook's step for uploads that the restart has interrupted. Garage 2.5.0 can panic if one arrives while it shuts down.
async fn clean_up_uploads(bed: &Bed, site: &Site) -> Result<()> {
    let Ok(object) = site.get(&bed.client).await.map(|object| object.data) else { return Ok(()) };
    let is_synced = object["status"]["redundancy"]["verification"]["phase"] == "Settling";
    if !is_synced || condition(&object, "FullyReplicated")["reason"] != "BlockErrors" {
        return Ok(());
    }
    let member = site.members(bed).await?.pop().ok_or("no member runs")?;
    let bucket = site.admin_get(&member, "GetBucketInfo?globalAlias=live").await?;
    let cleanup = json!({"bucketId": bucket["id"], "olderThanSecs": 40});
    let cleaned = site.admin_post(&member, "CleanupIncompleteUploads", cleanup).await?;
    if cleaned["uploadsDeleted"] != 0 {
        println!("interrupted uploads: {cleaned}");
    }
    let_pass(Duration::from_secs(5)).await;
    Ok(site.admin_post(&member, "RetryBlockResync?node=*", json!({"all": true})).await.map(drop)?)
}

pub(crate) fn phase(object: &Value) -> &str {
    object["status"]["factorChange"]["phase"].as_str().unwrap_or_default()
}

impl Admin {
    /// Waits until exactly so many members have roles, and the operator has seen their disks.
    pub(crate) async fn await_ready(&self, members: usize) -> Result<()> {
        eventually("the members are ready", async || {
            let nodes: Value = serde_json::from_str(&self.kubectl("get garagenodes -o json").await?)?;
            let all = nodes["items"].as_array().cloned().unwrap_or_default();
            let is_ready = |node: &Value| {
                node["status"]["phase"] == "Ready" && node["status"]["dataPartition"].is_object()
            };
            let object = self.site.get(&self.bed.client).await?.data;
            let ready = condition(&object, "NodeLocalPoolsReady");
            if all.len() == members && all.iter().all(is_ready) && ready["status"] == "True" {
                Ok(())
            } else {
                Err(ready.to_string().into())
            }
        })
        .await
    }

    pub(crate) async fn await_phase(&self, wanted: &str) -> Result<Value> {
        let reached = |object: &Value| {
            if phase(object) == wanted {
                Ok(object.clone())
            } else {
                Err(condition(object, CONDITION).to_string())
            }
        };
        Ok(self.site.wait(&self.bed, wanted, PHASE_WITHIN, reached).await?)
    }

    /// Applies the manifest with this request and these fields of the spec, as a commit would.
    pub(crate) async fn commit(&self, request: Option<&str>, spec: &Value) -> Result<String> {
        let mut cluster = self.site.garage_cluster();
        json_patch::merge(&mut cluster["spec"], spec);
        if let Some(request) = request {
            cluster["metadata"]["annotations"] = json!({REQUEST: request});
        }
        Ok(self.bed.apply(&cluster.to_string()).await?)
    }

    /// The refusal of such a commit.
    pub(crate) async fn refusal(&self, request: Option<&str>, spec: &Value) -> String {
        self.commit(request, spec).await.expect_err("the commit is refused").to_string()
    }

    /// Keeps a Pod from being replaced, or lets it go.
    pub(crate) async fn pin_pod(&self, pod: &str, is_pinned: bool) -> Result<()> {
        let finalizers = json!({"metadata": {"finalizers": is_pinned.then_some(["example.org/slow"])}});
        self.kubectl(&format!("patch pod {pod} --type=merge --patch {finalizers}")).await.map(drop)
    }

    /// Holds a member and erases its disks.
    pub(crate) async fn erase(&self, member: &str, node: &str, paths: &[String]) -> Result<()> {
        self.run(&format!("hold {member}"), 0).await?;
        // On a busy machine, a missed write may have ended the proof.
        self.await_hold_proving_again().await?;
        Ok(paths.iter().try_for_each(|path| self.bed.disks.wipe(node, path))?)
    }

    /// Deletes the site, so that its processes do not slow down the next test.
    pub(crate) async fn delete(&self) -> Result<()> {
        self.kubectl(&format!("delete garagecluster {} --cascade=foreground --timeout=10m", self.site.name))
            .await
            .map(drop)
    }
}
