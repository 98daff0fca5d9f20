//! A site on three Nodes of its own, and the outages of its members.

use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::{Member, condition};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::rollouts::on_own_nodes;
use crate::steps::{Admin, Result, eventually};

pub(crate) const ALLOWED: &str = "DisruptionAllowed";
/// Longer than the timers.
pub(crate) const LONG: Duration = Duration::from_mins(40);
/// The smallest objects that have a block.
pub(crate) const SIZE: usize = 3500;
/// A request can wait for a vanished Pod, so one writer is not enough to keep writing.
pub(crate) const PACE: Pace = Pace { object_size: SIZE, pause: Duration::from_secs(2), writers: 2 };

pub(crate) struct Fixture {
    pub admin: Admin,
    pub load: Load,
}

/// Waits until Garage has given up on a member, and returns the others. Before that, a request can wait for it for one RPC timeout.
pub(crate) async fn remaining(admin: &Admin) -> Result<Vec<Member>> {
    eventually("the others see a member down", async || {
        let members = admin.site.members(&admin.bed).await?;
        for member in &members {
            let health = admin.site.admin_get(member, "GetClusterHealth").await?;
            if health["status"] != "degraded" {
                return Err(health.to_string().into());
            }
        }
        Ok(members)
    })
    .await
}

/// Every acknowledged object is read through each of these members at the first attempt, and each takes writes.
pub(crate) async fn serve_everything(load: &mut Load, members: &[Member]) -> Result<()> {
    assert_eq!((load.stop().await.wrong, members.len()), (0, 2));
    for member in members {
        load.store().use_members([member]);
        load.write(5, SIZE).await?;
        println!("read {} objects through {}", load.verify().await?, member.node);
    }
    Ok(())
}

impl Fixture {
    pub(crate) async fn new(bed: &Arc<Bed>, name: &str) -> Result<Self> {
        Self::with(bed, name, assets::GARAGE, json!({})).await
    }

    /// An empty site that has caught up.
    pub(crate) async fn with(bed: &Arc<Bed>, name: &str, version: &str, spec: Value) -> Result<Self> {
        let site = on_own_nodes(bed, name, version, spec).await?;
        let load = Load::new(Arc::new(site.store(&site.members(bed).await?, "objects").await?));
        let own = Self { admin: Admin { bed: bed.clone(), site }, load };
        own.until("a new site to catch up", |it, status| {
            it["reason"] == "AllCaughtUp" && status["catchUp"]["history"]["doubts"].is_null()
        })
        .await?;
        Ok(own)
    }

    pub(crate) fn node(&self, index: usize) -> &str {
        &self.admin.site.claim_nodes[index]
    }

    pub(crate) fn data() -> String {
        claims::path(FIRST, "data")
    }

    pub(crate) async fn member(&self, index: usize) -> Result<Member> {
        Ok(self.admin.site.member(&self.admin.bed, self.node(index)).await?)
    }

    /// Waits until `DisruptionAllowed` and the status pass a test, and returns the condition.
    pub(crate) async fn until(&self, what: &str, test: impl Fn(&Value, &Value) -> bool) -> Result<Value> {
        let check = |object: &Value| {
            let (allowed, status) = (condition(object, ALLOWED), &object["status"]);
            if test(allowed, status) {
                Ok(allowed.clone())
            } else {
                Err(format!("{allowed} {}", status["catchUp"]))
            }
        };
        Ok(self.admin.site.wait(&self.admin.bed, what, LONG, check).await?)
    }

    pub(crate) async fn says(&self, text: &str) -> Result<()> {
        self.until(text, |it, _| it["message"].to_string().contains(text)).await.map(drop)
    }

    pub(crate) async fn until_allowed(&self) -> Result<Value> {
        self.until("a stop to be allowed", |it, _| it["status"] == "True").await
    }

    pub(crate) fn measured(&self, what: &str, begun: Instant) {
        println!("measured on {}: {what}: {} s", self.admin.site.namespace, begun.elapsed().as_secs());
    }

    /// Restarts Garage at its address, and waits until the operator has noticed that.
    pub(crate) async fn restart(&self, index: usize) -> Result<()> {
        let Admin { bed, site } = &self.admin;
        let before = site.get(&bed.client).await?.data["status"]["disruption"]["runs"].take();
        bed.signal(&site.namespace, &self.member(index).await?, Signal::SIGKILL)?;
        self.until("the restart", |_, status| status["disruption"]["runs"] != before).await.map(drop)
    }

    /// Deletes a member's Pod, whose address vanishes with it.
    pub(crate) async fn vanish(&self, index: usize) -> Result<()> {
        self.load.store().use_members([&self.member((index + 1) % 3).await?]);
        self.admin.kubectl(&format!("cordon {}", self.node(index))).await?;
        self.admin.kubectl(&format!("delete pod {}", self.member(index).await?.pod)).await?;
        self.until("the outage", |it, _| it["status"] != "True").await.map(drop)
    }

    /// Returns the members that still serve.
    pub(crate) async fn stop(&self, index: usize) -> Result<Vec<Member>> {
        self.vanish(index).await?;
        remaining(&self.admin).await
    }

    pub(crate) async fn start(&self, index: usize) -> Result<()> {
        self.admin.kubectl(&format!("uncordon {}", self.node(index))).await?;
        eventually("Garage answers", async || self.gauge(index, "block_resync_queue_length").await)
            .await
            .map(drop)
    }

    /// A container that is killed by one test after the other would wait minutes for its restart.
    pub(crate) async fn restart_operator(&self) -> Result<()> {
        let bed = &self.admin.bed;
        let delete =
            async || Ok(bed.kubectl(&["-n", NAMESPACE, "delete", "pod", &bed.leader().await?.pod]).await?);
        eventually("the leader is deleted", delete).await.map(drop)
    }

    pub(crate) async fn gauge(&self, index: usize, series: &str) -> Result<u64> {
        let request = holdfast_tests::http::client()
            .get(format!("http://{}/metrics", self.member(index).await?.admin()));
        let page = request.timeout(Duration::from_secs(30)).send().await?.error_for_status()?.text().await?;
        Ok(page.lines().find_map(|line| line.strip_prefix(series)).ok_or("no such series")?.trim().parse()?)
    }

    /// Waits for the checks that the last writes have queued.
    pub(crate) async fn until_idle(&self) -> Result<()> {
        let deadline = Deadline::new(LONG, Duration::from_secs(5));
        for index in 0..3 {
            while self.gauge(index, "block_resync_queue_length").await? > 0 {
                deadline.pause("a queue is not empty").await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn prove(&self, what: &str) -> Result<()> {
        let begun = Instant::now();
        self.admin.run("verify --again", 0).await?;
        self.admin.run("wait --for redundancy --keep-waiting --timeout 40m", 0).await?;
        self.measured(what, begun);
        Ok(())
    }

    /// Frees the machine for the next test.
    pub(crate) async fn end(self) -> Result<()> {
        self.admin.kubectl("delete garagecluster --all --timeout=10m").await.map(drop)
    }
}
