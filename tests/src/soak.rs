//! The soak test: a seeded sequence of disruptions on a site under object load.
//!
//! The site must recover from each disruption. At the end, every object that Garage acknowledged is read back and a summary is
//! printed. A proof must succeed before a hold, after a disk swap and around lost files. No conversion or admission review may fail
//! while certificates rotate.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use nix::sys::signal::Signal;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use tokio::time::Instant;

use crate::bed::{self, Bed, Component, Disks, wait};
use crate::deadline::Deadline;
use crate::error::{Doing as _, Error, Result};
use crate::load::{Load, Pace};
use crate::operator::NAMESPACE;
use crate::service::{HOLD, REPLACE, VERIFY, answered};
use crate::site::{Member, Site, condition};
use crate::times::sleep;

/// The duration and the scenario.
#[derive(Debug, Clone)]
pub struct Options {
    /// Disruptions begin until then.
    pub minutes: u64,
    /// Chooses them.
    pub seed: u64,
    /// Garage's version.
    pub garage: String,
}

const PROOF: Duration = Duration::from_mins(15);
const STEP_TIMEOUT: Duration = Duration::from_secs(600);
/// A run of at least this many minutes ends with the disruptions that were not drawn.
const EVERY_KIND_FROM: u64 = 30;

const DEPLOYMENT: &str = "deployment/garage-holdfast";
const CA_SECRET: &str = "garage-holdfast-ca";
/// A CA can be replaced once the leaves of the previous one have expired. Leaves are renewed with 40 s left, which is longer than
/// any outage of the API server.
const LEAF_LIFETIME: &str = "HOLDFAST_CERTS_LEAF_LIFETIME=120";

/// A kind of disruption.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Disruption {
    KillGarage,
    FreezeGarage,
    CutNode,
    CutTwo,
    PowerOff,
    DeletePod,
    KillLeader,
    KillApiServer,
    RotateCertificates,
    ChangeLayoutManually,
    LoseBlocks,
    KeepDisk,
    SwapDisk,
}

/// A repeated entry is drawn more often.
const DISRUPTIONS: [Disruption; 15] = [
    Disruption::KillGarage,
    Disruption::FreezeGarage,
    Disruption::CutNode,
    Disruption::CutTwo,
    Disruption::PowerOff,
    Disruption::DeletePod,
    Disruption::KillLeader,
    Disruption::KillLeader,
    Disruption::KillApiServer,
    Disruption::RotateCertificates,
    Disruption::ChangeLayoutManually,
    Disruption::LoseBlocks,
    Disruption::KeepDisk,
    Disruption::SwapDisk,
    Disruption::SwapDisk,
];

/// Runs the soak test in an empty test environment.
pub async fn run(bed: Arc<Bed>, options: &Options) -> Result<()> {
    println!("soak: {} minutes, Garage {}, seed {}", options.minutes, options.garage, options.seed);
    for node in ["infra-1", "infra-2"] {
        bed.add_node(node, &[("bed/role", "infra")]).await?;
    }
    bed.install(&["nodeSelector.bed/role=infra"]).await?;
    bed.kubectl(&["-n", NAMESPACE, "set", "env", DEPLOYMENT, LEAF_LIFETIME]).await?;
    wait_replicas(&bed).await?;
    let mut site = Site::new(&options.garage);
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    site.bring_up(&bed).await?;
    let members = site.members(&bed).await?;
    let load = Load::new(Arc::new(site.store(&members, "soak").await?));
    load.write(30, 40_000).await?;

    let mut soak = Soak {
        bed: bed.clone(),
        site,
        load,
        rng: StdRng::seed_from_u64(options.seed),
        begun: Instant::now(),
        done: BTreeMap::new(),
        proofs: 0,
        unfinished: 0,
        webhooks: Webhooks::default(),
    };
    soak.load.run(Pace { object_size: 24 << 10, pause: Duration::from_millis(1500), writers: 1 });
    let played = soak.play(options.minutes).await;
    let report = soak.load.stop().await;
    soak.print_summary();
    if let Err(error) = played {
        let logs = bed::beside_the_program("bed-logs").join("soak");
        bed::keep_logs(&bed.logs, &logs)?;
        let state = bed.state().await;
        return Err(Error::other(format!("{error}\n\nThe bed:\n{state}\nits logs: {}", logs.display())));
    }
    soak.route_load(None).await?;
    let objects = soak.load.verify().await?;
    println!(
        "objects: {objects} written and all read back equal, {} reads meanwhile, {} wrong\n\
         requests that failed while a node was away: {} writes, {} reads (none was acknowledged)",
        report.read, report.wrong, report.failed_puts, report.failed_gets
    );
    if report.wrong > 0 {
        return Err(Error::other(format!("{} objects came back different: {report:?}", report.wrong)));
    }
    println!("lost: nothing");
    let failures = &soak.webhooks.failures;
    if !failures.is_empty() {
        let first = failures[..failures.len().min(10)].join("\n");
        return Err(Error::other(format!("requests failed while certificates rotated:\n{first}")));
    }
    Ok(())
}

struct Soak {
    bed: Arc<Bed>,
    site: Site,
    load: Load,
    rng: StdRng,
    begun: Instant,
    done: BTreeMap<Disruption, u32>,
    proofs: u32,
    unfinished: u64,
    webhooks: Webhooks,
}

/// What needed a webhook while certificates rotated.
#[derive(Default)]
struct Webhooks {
    requests: u64,
    failures: Vec<String>,
}

impl Soak {
    async fn play(&mut self, minutes: u64) -> Result<()> {
        while self.begun.elapsed() < Duration::from_secs(minutes * 60) {
            let disruption =
                *DISRUPTIONS.choose(&mut self.rng).ok_or_else(|| Error::other("no disruptions"))?;
            self.play_one(disruption).await?;
        }
        if minutes >= EVERY_KIND_FROM {
            for disruption in left_out(&self.done) {
                self.play_one(disruption).await?;
            }
        }
        self.verify().await
    }

    async fn play_one(&mut self, disruption: Disruption) -> Result<()> {
        let nodes = self.site.nodes();
        let node = nodes.choose(&mut self.rng).cloned().ok_or_else(|| Error::other("no nodes"))?;
        let begun = self.begun.elapsed().as_secs();
        println!("{:>4}:{:02}  {disruption:?} {node}", begun / 60, begun % 60);
        self.disrupt(disruption, &node)
            .await
            .map_err(|error| Error::other(format!("{disruption:?} of {node}: {error}")))?;
        self.wait_healthy()
            .await
            .map_err(|error| Error::other(format!("after {disruption:?} of {node}: {error}")))?;
        *self.done.entry(disruption).or_default() += 1;
        sleep(Duration::from_secs(self.rng.random_range(1..10))).await;
        Ok(())
    }

    fn print_summary(&self) {
        println!("\nwhat happened in {} minutes:", self.begun.elapsed().as_secs() / 60);
        for (disruption, times) in &self.done {
            println!("  {times:>3} x {disruption:?}");
        }
        println!("  {:>3} proofs that ended True", self.proofs);
        println!("  {:>3} uploads that a dying node left unfinished, ended by hand", self.unfinished);
        let Webhooks { requests, failures } = &self.webhooks;
        println!(
            "  {requests:>3} conversions and reviews while certificates rotated, {} failed",
            failures.len()
        );
    }

    async fn disrupt(&mut self, disruption: Disruption, node: &str) -> Result<()> {
        let bed = self.bed.clone();
        let downtime = Duration::from_secs(self.rng.random_range(5..40));
        match disruption {
            Disruption::KillGarage => {
                let member = self.site.member(&bed, node).await?;
                bed.signal(&self.site.namespace, &member, Signal::SIGKILL)?;
            }
            Disruption::FreezeGarage => {
                let member = self.site.member(&bed, node).await?;
                bed.signal(&self.site.namespace, &member, Signal::SIGSTOP)?;
                sleep(downtime).await;
                // Its liveness probe may have ended it meanwhile.
                let _ = bed.signal(&self.site.namespace, &member, Signal::SIGCONT);
            }
            Disruption::CutNode => {
                bed.network.set_node_link(node, false)?;
                sleep(downtime).await;
                bed.network.set_node_link(node, true)?;
            }
            Disruption::CutTwo => {
                let members = self.site.members(&bed).await?;
                let pair: Vec<&Member> = members.iter().filter(|member| member.node != node).collect();
                let [one, other] = pair[..] else { return Err(Error::other("not three members")) };
                bed.network.isolate(&one.uid, &other.uid, true)?;
                sleep(downtime).await;
                bed.network.isolate(&one.uid, &other.uid, false)?;
            }
            Disruption::PowerOff => {
                let machine = bed.agent(node)?;
                machine.power_off().await;
                sleep(downtime).await;
                machine.power_on();
            }
            Disruption::DeletePod => {
                let member = self.site.member(&bed, node).await?;
                bed.kubectl(&["-n", &self.site.namespace, "delete", "pod", &member.pod]).await?;
            }
            Disruption::KillLeader => move_leader(&bed).await?,
            Disruption::KillApiServer => {
                bed.control_plane.kill(Component::ApiServer).await?;
                sleep(downtime / 4).await;
                bed.control_plane.start_component(Component::ApiServer).await?;
                bed.control_plane.wait_ready().await?;
            }
            Disruption::RotateCertificates => {
                let token = format!("soak-{}", self.rng.random::<u32>());
                wait_replicas(&bed).await?;
                tokio::select! {
                    rotated = rotate(&bed, &token) => rotated?,
                    never = self.ask_webhooks() => match never {},
                }
            }
            Disruption::ChangeLayoutManually => {
                let member = self.site.member(&bed, node).await?;
                let layout = self.site.admin_get(&member, "GetClusterLayout").await?;
                let id = self.site.identity(&bed, node).await?;
                let mut roles = layout["roles"].as_array().into_iter().flatten();
                let role = roles.find(|role| role["id"] == id.as_str());
                let mut role = role.cloned().ok_or_else(|| Error::other("the member has no role"))?;
                let tag = format!("soak-{}", self.rng.random_range(0..1000));
                role["tags"].as_array_mut().ok_or_else(|| Error::other("no tags"))?.push(json!(tag));
                let role = json!({"id": role["id"], "zone": role["zone"], "capacity": role["capacity"], "tags": role["tags"]});
                self.site.admin_post(&member, "UpdateClusterLayout", json!({"roles": [role]})).await?;
                sleep(downtime / 4).await;
                let next = layout["version"].as_u64().unwrap_or_default() + 1;
                self.site.admin_post(&member, "ApplyClusterLayout", json!({"version": next})).await?;
            }
            Disruption::LoseBlocks => self.lose_blocks(node).await?,
            Disruption::KeepDisk => {
                self.hold(node).await?;
                sleep(downtime).await;
                self.site.annotate(&bed, HOLD, None).await?;
                self.site.wait_reason(&bed, "NodeLocalOutOfService", "InService", STEP_TIMEOUT).await?;
            }
            Disruption::SwapDisk => {
                self.hold(node).await?;
                let old = self.site.identity(&bed, node).await?;
                self.site.swap_disks(&bed, node)?;
                self.site.annotate(&bed, HOLD, None).await?;
                self.site
                    .wait_reason(&bed, "NodeLocalOutOfService", "DifferentIdentity", STEP_TIMEOUT)
                    .await?;
                let member_name = format!("{}/{node}", self.site.pools[0].name);
                self.site.annotate(&bed, REPLACE, Some(&format!("{member_name}/{old}"))).await?;
                self.site.wait_reason(&bed, "NodeLocalIdentityReplaced", "Replaced", STEP_TIMEOUT).await?;
                self.site.annotate(&bed, REPLACE, None).await?;
                self.verify().await?;
            }
        }
        Ok(())
    }

    /// Proves the site and holds a node; its clients are sent to the others.
    async fn hold(&mut self, node: &str) -> Result<()> {
        self.verify().await?;
        self.route_load(Some(node)).await?;
        let member_name = format!("{}/{node}", self.site.pools[0].name);
        self.site.annotate(&self.bed, HOLD, Some(&member_name)).await?;
        self.site.wait_reason(&self.bed, "NodeLocalOutOfService", "SafeToService", STEP_TIMEOUT).await?;
        let running = self.bed.agent(node)?.pods().iter().any(|pod| pod.namespace == self.site.namespace);
        if running { Err(Error::other(format!("safe was said while a Pod ran on {node}"))) } else { Ok(()) }
    }

    async fn verify(&mut self) -> Result<()> {
        let token = format!("soak-{}", self.proofs + 1);
        self.site.annotate(&self.bed, VERIFY, Some(&token)).await?;
        // Uploads may be ended only after every node has synced its metadata.
        self.site
            .wait(&self.bed, "the tables round of a proof", PROOF, |object| {
                let verification = &object["status"]["redundancy"]["verification"];
                let phase = verification["phase"].as_str().unwrap_or_default();
                let synced = matches!(phase, "ScanningBlocks" | "Settling" | "Verified");
                let ours = verification["requestToken"] == token.as_str();
                if ours && synced { Ok(()) } else { Err(verification.to_string()) }
            })
            .await?;
        // A node that has just come back may take half a minute until it serves others' tables again.
        let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(2));
        while let Err(error) = self.end_unfinished_uploads().await {
            deadline.pause(error).await?;
        }
        self.site.wait(&self.bed, "FullyReplicated=True", PROOF, |object| answered(object, &token)).await?;
        self.proofs += 1;
        Ok(())
    }

    /// Deletes a fifth of a member's block files. After the next proof, it must have each one that is still in use.
    async fn lose_blocks(&mut self, node: &str) -> Result<()> {
        self.verify().await?;
        let blocks = self.bed.disks.blocks(node, &self.site.pools[0].data())?;
        let lost: Vec<_> = blocks.iter().step_by(5).collect();
        for block in &lost {
            Disks::remove_block(block)?;
        }
        self.verify().await?;
        let member = self.site.member(&self.bed, node).await?;
        for block in lost.iter().filter(|block| !block.exists()) {
            // The load also overwrites and deletes objects, and Garage does not fetch their blocks again.
            let hash = block.file_stem().unwrap_or_default().to_string_lossy();
            let info =
                self.site.admin_post(&member, "GetBlockInfo?node=self", json!({"blockHash": hash})).await?;
            let mut answers = info["success"].as_object().into_iter().flat_map(|nodes| nodes.values());
            if !answers.any(|answer| answer["refcount"] == 0) {
                return Err(Error::other(format!("True, and block {hash} is missing on {node}: {info}")));
            }
        }
        Ok(())
    }

    /// Follows docs/src/missing-block.md. A node that dies leaves references to blocks that were never written, and these block
    /// every proof.
    async fn end_unfinished_uploads(&mut self) -> Result<()> {
        let members = self.site.members(&self.bed).await?;
        let member = members.first().ok_or_else(|| Error::other("no members"))?;
        let bucket = self.site.admin_get(member, "GetBucketInfo?globalAlias=soak").await?;
        // Longer than a request of the load may take.
        let old = json!({"bucketId": bucket["id"], "olderThanSecs": 40});
        let ended = self.site.admin_post(member, "CleanupIncompleteUploads", old).await?;
        let ended = ended["uploadsDeleted"].as_u64().unwrap_or_default();
        if ended > 0 {
            self.unfinished += ended;
            self.site.admin_post(member, "RetryBlockResync?node=*", json!({"all": true})).await?;
        }
        Ok(())
    }

    /// Repeatedly requests a conversion and an admission review of the GarageCluster, and records the failures.
    async fn ask_webhooks(&mut self) -> Infallible {
        let old = GroupVersionKind::gvk("garage.rajsingh.info", "v1beta1", "GarageCluster");
        let client = self.bed.client.clone();
        let converted: Api<DynamicObject> =
            Api::namespaced_with(client.clone(), &self.site.namespace, &ApiResource::from_gvk(&old));
        let reviewed = self.site.api(client);
        let dry_run = PatchParams { dry_run: true, ..PatchParams::default() };
        loop {
            let change =
                json!({"metadata": {"annotations": {VERIFY: format!("dry-{}", self.webhooks.requests)}}});
            let answers = [
                converted.get(&self.site.name).await,
                reviewed.patch(&self.site.name, &dry_run, &Patch::Merge(&change)).await,
            ];
            self.webhooks.requests += 2;
            self.webhooks.failures.extend(answers.into_iter().filter_map(Result::err).map(|e| e.to_string()));
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Sends the load to the members, but not to one.
    async fn route_load(&self, without: Option<&str>) -> Result<()> {
        let members = self.site.members(&self.bed).await?;
        let members = members.iter().filter(|member| Some(member.node.as_str()) != without);
        self.load.store().use_members(members);
        Ok(())
    }

    /// Waits until the site is healthy, and sends the load to all members.
    async fn wait_healthy(&self) -> Result<()> {
        self.site
            .wait(&self.bed, "a site that is well", STEP_TIMEOUT, |object| {
                let ready = condition(object, "NodeLocalPoolsReady");
                let healthy = object["status"]["health"]["status"] == "healthy";
                if ready["status"] == "True" && healthy { Ok(()) } else { Err(ready.to_string()) }
            })
            .await?;
        self.site.wait_up_within(&self.bed, STEP_TIMEOUT).await?;
        self.route_load(None).await
    }
}

/// The kinds that have not come yet.
fn left_out(done: &BTreeMap<Disruption, u32>) -> BTreeSet<Disruption> {
    DISRUPTIONS.into_iter().filter(|disruption| !done.contains_key(disruption)).collect()
}

/// Kills the process that leads, and waits until another one does.
async fn move_leader(bed: &Bed) -> Result<()> {
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(2));
    // There may be none for a moment.
    let killed = loop {
        let leads = leader(bed).await?;
        match bed.signal_leader(Signal::SIGKILL).await {
            Ok(_) => break leads,
            Err(error) => deadline.pause(error).await?,
        }
    };
    loop {
        let leads = leader(bed).await?;
        if !leads.is_empty() && leads != killed {
            return Ok(());
        }
        deadline.pause(format!("{killed} was killed, and nobody took over")).await?;
    }
}

/// The holder of the operator's Lease. Each process has a unique name.
async fn leader(bed: &Bed) -> Result<String> {
    bed.kubectl(&["-n", NAMESPACE, "get", "lease", NAMESPACE, "-o", "jsonpath={.spec.holderIdentity}"]).await
}

/// Waits until every replica of the operator is ready: one may have died with the disruption before.
async fn wait_replicas(bed: &Bed) -> Result<()> {
    bed.kubectl(&["-n", NAMESPACE, "rollout", "status", DEPLOYMENT, "--timeout=600s"]).await?;
    // After an outage of the API server, the status does not show yet that the leader has lost its Lease and restarts.
    bed.wait_serving(STEP_TIMEOUT).await
}

/// Asks for a new CA, and leaves the replicas the time to serve certificates of it.
async fn rotate(bed: &Bed, token: &str) -> Result<()> {
    let secrets: Api<Secret> = Api::namespaced(bed.client.clone(), NAMESPACE);
    let value = |secret: &Secret, key: &str| Some(secret.data.as_ref()?.get(key)?.0.clone());
    let old = value(&secrets.get(CA_SECRET).await.doing(|| format!("reading {CA_SECRET}"))?, "ca.crt");
    let annotation = format!("garage.rajsingh.info/rotate-webhook-ca={token}");
    bed.kubectl(&["-n", NAMESPACE, "annotate", "--overwrite", "secret", CA_SECRET, &annotation]).await?;
    wait::until(secrets, "the rotation of the CA", STEP_TIMEOUT, |seen| {
        let secret = seen.get(CA_SECRET).ok_or("no Secret")?;
        let handled = value(secret, "handled-rotation").as_deref() == Some(token.as_bytes());
        let switched = value(secret, "ca.crt") != old;
        if handled && switched { Ok(()) } else { Err(format!("handled: {handled}, switched: {switched}")) }
    })
    .await?;
    // Each replica polls every five seconds.
    sleep(Duration::from_secs(10)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_soak_ends_with_each_kind_that_chance_has_left_out() {
        assert_eq!(left_out(&BTreeMap::new()).len(), 13);
        let mut done: BTreeMap<_, _> = DISRUPTIONS.into_iter().map(|disruption| (disruption, 1)).collect();
        assert!(left_out(&done).is_empty());
        done.remove(&Disruption::RotateCertificates);
        assert_eq!(left_out(&done), BTreeSet::from([Disruption::RotateCertificates]));
    }
}
