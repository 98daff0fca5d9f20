//! Members of sites with more nodes than the factor are removed and replaced under load, in pools and on claims. Each test has
//! a site of its own, and reads every acknowledged object back after the old disk is gone.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::tools::CommandOutput;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::service::{HOLD, REPLACE};
use holdfast_tests::site::{Member, Pool, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::{Error, claims, test};
use serde_json::{Value, json};

const STEP_TIMEOUT: Duration = Duration::from_secs(800);
const REMOVED: &str = "MemberRemoved";
const PACE: Pace = Pace { object_size: 8_000, pause: Duration::from_secs(1), writers: 1 };

/// Repeats an expression until it is true.
macro_rules! eventually {
    ($what:literal, $holds:expr) => {{
        let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(2));
        while !$holds {
            deadline.pause(concat!("timed out waiting until ", $what)).await.unwrap();
        }
    }};
}

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options::default(),
        4,
        vec![
            test!(Soak, a_pool_of_four_shrinks_to_three_and_the_member_does_not_return),
            test!(Ci, a_dead_member_of_four_on_claims_is_removed_and_its_claims_are_deleted),
            test!(Soak, four_members_on_claims_shrink_to_three_and_the_claims_are_kept),
            test!(Soak, a_dead_member_of_a_pool_of_four_is_removed),
            test!(Soak, a_pool_with_factor_one_shrinks_from_three_to_two_after_a_withdrawal),
            test!(Soak, members_on_claims_with_factor_one_shrink_from_three_to_two),
            test!(Soak, a_dead_member_of_a_pool_of_four_is_replaced),
            test!(Soak, a_dead_member_of_four_on_claims_is_replaced),
        ],
    )
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Pool,
    Claims,
}

/// A site under load, and its last member.
struct Scenario {
    bed: Arc<Bed>,
    site: Site,
    load: Load,
    /// The member as requests name it, its Pod at the start, and its identity.
    name: String,
    member: Member,
    identity: String,
    /// Its metadata and its data directory.
    disks: [String; 2],
    rest: Vec<Member>,
}

impl Scenario {
    async fn begin(bed: Arc<Bed>, tag: &str, kind: Kind, members: usize, spec: Value) -> Result<Self, Error> {
        bed.ensure_operator().await?;
        let nodes: Vec<String> = (1..=members).map(|n| format!("{tag}-{n}")).collect();
        let mut site =
            Site { namespace: tag.to_owned(), pools: Vec::new(), spec, ..Site::new(assets::GARAGE) };
        site.spec["network"] = json!({"rpcPingTimeout": "2s", "rpcTimeout": "10s"});
        match kind {
            Kind::Pool => site.pools.push(Pool { nodes: nodes.clone(), ..Pool::new(tag, &[]) }),
            Kind::Claims => {
                site.claim_nodes.clone_from(&nodes);
                site.spec["storage"]["nodeSelector"] = json!({"site": tag});
            }
        }
        site.bring_up(&bed).await?;
        let (name, member, disks) = if kind == Kind::Pool {
            let (pool, node) = (&site.pools[0], &nodes[members - 1]);
            (format!("{tag}/{node}"), site.member(&bed, node).await?, [pool.metadata(), pool.data()])
        } else {
            let name = site.garage_node(members - 1);
            let member = site.claim_member(&bed, &name).await?;
            (name, member, ["metadata", "data"].map(|volume| claims::path(claims::FIRST, volume)))
        };
        let identity = site.identity(&bed, name.rsplit('/').next().unwrap()).await?;
        let mut rest = site.members(&bed).await?;
        rest.retain(|other| other.node != member.node);
        let mut load = Load::new(Arc::new(site.store(&rest, "objects").await?));
        // A new key reaches the other nodes a moment later.
        eventually!("the first objects are written", load.write(60, PACE.object_size).await.is_ok());
        assert!(!bed.disks.blocks(&member.node, &disks[1])?.is_empty(), "the member has no data to move");
        load.run(PACE);
        Ok(Self { bed, site, load, name, member, identity, disks, rest })
    }

    async fn plugin(&self, verb: &str, arguments: &[&str]) -> Result<CommandOutput, Error> {
        self.bed.plugin(&[&[verb, "-n", &self.site.namespace, &self.site.name], arguments].concat()).await
    }

    /// Admission refuses until each GarageNode reports its usage.
    async fn remove(&self, flags: &[&str]) {
        eventually!("the request is accepted", {
            let output =
                self.plugin("remove", &[&[self.name.as_str(), "--yes"], flags].concat()).await.unwrap();
            println!("{}{}", output.out, output.err);
            output.code == Some(0)
        });
    }

    async fn kubectl(&self, arguments: &[&str]) -> Result<String, Error> {
        self.bed.kubectl(&[&["-n", &self.site.namespace], arguments].concat()).await
    }

    async fn count(&self, kind: &str) -> usize {
        self.kubectl(&["get", kind, "-o", "name"]).await.unwrap().lines().count()
    }

    async fn set_replicas(&self, replicas: usize) -> Result<String, Error> {
        let patch = json!({"spec": {"storage": {"replicas": replicas}}}).to_string();
        self.kubectl(&["patch", "garagecluster", &self.site.name, "--type=merge", "-p", &patch]).await
    }

    /// Waits until the scale subresource of both versions has these numbers, and returns the number of Pods that its selector matches.
    async fn scale_shows(&self, wanted: u64, actual: u64) -> Result<usize, Error> {
        let mut selector = String::new();
        for version in ["v1beta1", "v1beta2"] {
            let resource = format!("garageclusters.{version}.garage.rajsingh.info");
            eventually!("the scale subresource has the numbers", {
                let scale = self
                    .kubectl(&["get", &resource, &self.site.name, "--subresource=scale", "-o", "json"])
                    .await?;
                let scale: Value = serde_json::from_str(&scale).unwrap();
                scale["status"]["selector"].as_str().unwrap_or_default().clone_into(&mut selector);
                scale["spec"]["replicas"] == wanted && scale["status"]["replicas"] == actual
            });
            assert!(selector.contains("storage-group=default"), "{version}: {selector}");
        }
        Ok(self.kubectl(&["get", "pods", "-l", &selector, "-o", "name"]).await?.lines().count())
    }

    async fn lower_replicas(&self) {
        eventually!("fewer replicas are accepted", {
            self.set_replicas(self.rest.len()).await.inspect_err(|error| println!("{error}")).is_ok()
        });
    }

    async fn reach(&self, phase: &str) -> Result<Value, Error> {
        let waited = self.site.wait(&self.bed, phase, STEP_TIMEOUT, |object| {
            let is_there = object["status"]["memberRemoval"]["current"]["phase"] == phase;
            if is_there { Ok(object.clone()) } else { Err(condition(object, REMOVED).to_string()) }
        });
        waited.await
    }

    async fn kill(&self) -> TestResult {
        self.bed.agent(&self.member.node)?.power_off().await;
        Ok(())
    }

    fn destroy_disks(&self) -> Result<(), Error> {
        self.disks.iter().try_for_each(|path| self.bed.disks.replace(&self.member.node, path))
    }

    /// Waits as an administrator does, then takes the disks away.
    async fn removed(&self) -> TestResult {
        self.reach("Removed").await?;
        let output = self.plugin("wait", &["--for", "removal", "--timeout", "300s"]).await?;
        let is_free = output.out.contains(&format!("{} was removed", self.name))
            && output.out.contains("its disk is free");
        assert!(output.code == Some(0) && is_free, "{output:?}");
        self.destroy_disks()?;
        let roles = self.site.role_ids(&self.rest[0]).await?;
        assert!(roles.len() == self.rest.len() && !roles.contains(&self.identity), "{roles:?}");
        assert_eq!(self.count("garagenodes").await, self.rest.len());
        self.site.wait_condition(&self.bed, "NodeLocalPoolsReady", "True", STEP_TIMEOUT).await?;
        Ok(())
    }

    async fn layout_version(&self) -> Result<u64, Error> {
        Ok(self.site.admin_get(&self.rest[0], "GetClusterLayout").await?["version"].as_u64().unwrap())
    }

    async fn end(mut self) -> TestResult {
        let report = self.load.stop().await;
        assert_eq!(report.wrong, 0, "{report:?}");
        assert!(self.load.verify().await? >= 40, "{report:?}");
        self.kubectl(&["delete", "garagecluster", &self.site.name, "--wait=false"]).await?;
        for node in self.site.nodes() {
            self.bed.agent(&node)?.power_off().await;
            self.bed.kubectl(&["cordon", &node]).await?;
        }
        Ok(())
    }
}

async fn a_pool_of_four_shrinks_to_three_and_the_member_does_not_return(bed: Arc<Bed>) -> TestResult {
    let scenario = Scenario::begin(bed, "shrink", Kind::Pool, 4, json!({})).await?;
    let version = scenario.layout_version().await?;
    scenario.remove(&[]).await;
    let object = scenario.reach("Verifying").await?;
    assert_ne!(condition(&object, "DisruptionAllowed")["status"], "True");
    scenario.site.member(&scenario.bed, &scenario.member.node).await?;
    let second = scenario.plugin("remove", &["shrink-1", "--dry-run"]).await?;
    assert!(second.code == Some(3) && second.err.contains("V31"), "{second:?}");
    let hold =
        scenario.site.annotate(&scenario.bed, HOLD, Some("shrink/shrink-1")).await.unwrap_err().to_string();
    assert!(hold.contains("V31"), "{hold}");
    let status = scenario.plugin("status", &[]).await?;
    assert!(status.out.contains("removal  shrink/shrink-4"), "{status:?}");
    scenario.removed().await?;
    assert_eq!(scenario.layout_version().await?, version + 1);

    let third = scenario.plugin("remove", &["shrink-1", "--yes"]).await?;
    assert!(third.err.contains("2 storage nodes would remain, but the replication factor is 3"), "{third:?}");
    // Its Node is still selected. Each other one has a member and a drain guard.
    assert_eq!((scenario.count("pods").await, scenario.count("garagenodes").await), (6, 3));
    assert_eq!(scenario.site.members(&scenario.bed).await?.len(), 3);
    scenario.end().await
}

async fn a_dead_member_of_four_on_claims_is_removed_and_its_claims_are_deleted(bed: Arc<Bed>) -> TestResult {
    let spec = json!({"storage": {"pvcRetentionPolicy": {"whenScaled": "Delete"}}});
    let scenario = Scenario::begin(bed, "lost-claims", Kind::Claims, 4, spec).await?;
    assert_eq!(scenario.scale_shows(4, 4).await?, 4);
    scenario.kill().await?;
    scenario.remove(&["--lost"]).await;
    scenario.removed().await?;
    // The Pod on the dead machine keeps its claims until the Node is deleted.
    let claims: Value = serde_json::from_str(&scenario.kubectl(&["get", "pvc", "-o", "json"]).await?)?;
    let kept = claims["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|claim| claim["metadata"]["deletionTimestamp"].is_null());
    assert_eq!((kept.count(), scenario.count("statefulsets").await), (6, 3));
    scenario.scale_shows(4, 3).await?;
    let old_version = "garageclusters.v1beta1.garage.rajsingh.info";
    scenario.kubectl(&["scale", old_version, &scenario.site.name, "--replicas=3"]).await?;
    scenario.scale_shows(3, 3).await?;
    scenario.end().await
}

async fn four_members_on_claims_shrink_to_three_and_the_claims_are_kept(bed: Arc<Bed>) -> TestResult {
    let scenario = Scenario::begin(bed, "scaled", Kind::Claims, 4, json!({})).await?;
    let two = scenario.set_replicas(2).await.unwrap_err().to_string();
    assert!(two.contains("would remove 2 members at once"), "{two}");
    scenario.lower_replicas().await;
    scenario.removed().await?;
    assert_eq!((scenario.count("pvc").await, scenario.count("statefulsets").await), (8, 3));
    let below = scenario
        .kubectl(&["scale", "garagecluster", &scenario.site.name, "--replicas=2"])
        .await
        .unwrap_err()
        .to_string();
    assert!(below.contains("2 storage nodes would remain"), "{below}");

    // The old claims are not used again.
    scenario.set_replicas(4).await?;
    scenario
        .site
        .wait_reason(&scenario.bed, "NodeLocalPoolsReady", "RemovalNotManaged", STEP_TIMEOUT)
        .await?;
    assert_eq!(scenario.count("statefulsets").await, 3);
    scenario.end().await
}

async fn a_dead_member_of_a_pool_of_four_is_removed(bed: Arc<Bed>) -> TestResult {
    let scenario = Scenario::begin(bed, "lost", Kind::Pool, 4, json!({})).await?;
    let version = scenario.layout_version().await?;
    scenario.kill().await?;
    eventually!("Garage sees it down", {
        scenario
            .site
            .admin_get(&scenario.rest[0], "GetClusterHealth")
            .await
            .is_ok_and(|health| health["status"] == "degraded")
    });
    scenario.remove(&[]).await;
    scenario.site.wait_reason(&scenario.bed, REMOVED, "Refused", STEP_TIMEOUT).await?;
    assert_eq!(scenario.layout_version().await?, version);
    scenario.remove(&["--lost"]).await;
    scenario.removed().await?;
    scenario.end().await
}

fn factor_one() -> Value {
    json!({"replication": {"factor": 1}})
}

async fn a_pool_with_factor_one_shrinks_from_three_to_two_after_a_withdrawal(bed: Arc<Bed>) -> TestResult {
    let scenario = Scenario::begin(bed, "single", Kind::Pool, 3, factor_one()).await?;
    scenario.remove(&[]).await;
    scenario.reach("Verifying").await?;
    scenario.remove(&["--withdraw"]).await;
    scenario
        .site
        .wait(&scenario.bed, "the role is back", STEP_TIMEOUT, |object| {
            let reported = condition(object, REMOVED);
            if reported.is_null() { Ok(()) } else { Err(reported.to_string()) }
        })
        .await?;
    assert!(scenario.site.role_ids(&scenario.rest[0]).await?.contains(&scenario.identity));
    scenario.remove(&[]).await;
    scenario.removed().await?;
    scenario.end().await
}

async fn members_on_claims_with_factor_one_shrink_from_three_to_two(bed: Arc<Bed>) -> TestResult {
    let scenario = Scenario::begin(bed, "single-claims", Kind::Claims, 3, factor_one()).await?;
    scenario.lower_replicas().await;
    scenario.removed().await?;
    scenario.end().await
}

async fn replace_one_of_four(bed: Arc<Bed>, tag: &str, kind: Kind) -> TestResult {
    let scenario = Scenario::begin(bed, tag, kind, 4, json!({})).await?;
    let (bed, site, node) = (&scenario.bed, &scenario.site, &scenario.member.node);
    let version = scenario.layout_version().await?;
    scenario.kill().await?;
    if kind == Kind::Pool { site.swap_disks(bed, node) } else { scenario.destroy_disks() }?;
    bed.agent(node)?.power_on();
    site.annotate(bed, REPLACE, Some(&format!("{}/{}", scenario.name, scenario.identity))).await?;
    site.wait_reason(bed, "NodeLocalIdentityReplaced", "Replaced", STEP_TIMEOUT).await?;
    site.verify(bed, "after-the-replacement", STEP_TIMEOUT).await?;
    let roles = site.role_ids(&scenario.rest[0]).await?;
    assert!(roles.len() == 4 && !roles.contains(&scenario.identity), "{roles:?}");
    assert_eq!(scenario.layout_version().await?, version + 1);
    assert!(!bed.disks.blocks(node, &scenario.disks[1])?.is_empty());
    scenario.end().await
}

async fn a_dead_member_of_a_pool_of_four_is_replaced(bed: Arc<Bed>) -> TestResult {
    replace_one_of_four(bed, "swap", Kind::Pool).await
}

async fn a_dead_member_of_four_on_claims_is_replaced(bed: Arc<Bed>) -> TestResult {
    replace_one_of_four(bed, "swap-claims", Kind::Claims).await
}
