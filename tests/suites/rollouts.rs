//! Machines go down one at a time, on a real Garage site under object load.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, assets, wait};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Store, content};
use holdfast_tests::site::{Member, Site, condition, garage_image};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::times::let_pass;
use holdfast_tests::{Error, test};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use serde_json::{Value, json};

use tokio::task::JoinHandle;

use crate::steps::eventually;
use tokio_util::sync::CancellationToken;

const ALLOWED: &str = "DisruptionAllowed";
/// The timeout for a member to catch up, with short waits on a busy machine.
const CAUGHT_UP: Duration = Duration::from_secs(600);
/// The timeout of a rollout to all three members.
const ROLLED: Duration = Duration::from_secs(1100);
/// The duration of a reboot.
const REBOOT: Duration = Duration::from_secs(40);
/// The operator reads the Secrets of an idle site once a minute. The rest is for a busy machine.
const NOTICED: Duration = Duration::from_secs(150);
const OLD_TOKEN: &str = "OldTokenAccepted";

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options::default(),
        2,
        vec![
            test!(Ci, members_on_claims_are_upgraded_one_at_a_time_under_load_and_nothing_is_lost),
            test!(Ci, a_requested_restart_takes_each_member_once_whatever_git_restores),
        ],
    )
}

/// These tests share one site.
pub(crate) fn on_a_pool() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Soak, a_new_release_comes_to_one_member_after_the_other_under_load_and_nothing_is_lost),
            test!(Soak, an_image_that_does_not_exist_reaches_only_a_deleted_pod_and_can_be_taken_back),
            test!(Soak, a_machine_that_reboots_during_a_rollout_is_waited_for),
            test!(Soak, machines_are_rebooted_by_a_script_that_waits_on_nothing_but_the_condition),
        ],
    )
}

fn site() -> Site {
    let mut site = Site::new(assets::GARAGE);
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    site
}

/// Garage compares its tables every ten minutes. No test has that long, so each member is asked to do it every few seconds.
struct Comparisons(JoinHandle<()>);

impl Comparisons {
    fn begin(bed: &Arc<Bed>, site: &Site) -> Self {
        let (bed, site) = (bed.clone(), site.clone());
        Self(tokio::spawn(async move {
            loop {
                tokio::time::sleep(Duration::from_secs(8)).await;
                for member in site.members(&bed).await.unwrap_or_default() {
                    // One that is off does not answer.
                    let _ = site
                        .admin_post(
                            &member,
                            "LaunchRepairOperation?node=self",
                            json!({"repairType": "tables"}),
                        )
                        .await;
                }
            }
        }))
    }
}

impl Drop for Comparisons {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A client that tries each write once more, a second later. Like the client Service, it uses the members that serve.
struct Client {
    store: Arc<Store>,
    stop: CancellationToken,
    task: JoinHandle<(Vec<String>, Vec<String>, Vec<String>)>,
}

impl Client {
    async fn begin(bed: &Arc<Bed>, site: &Site, pause: Duration) -> Result<Self, Error> {
        let kept = Arc::new(site.store(&site.members(bed).await?, "rolled").await?);
        let stop = CancellationToken::new();
        let (store, stopped, bed, site) = (kept.clone(), stop.clone(), bed.clone(), site.clone());
        let task = tokio::spawn(async move {
            let (mut written, mut again, mut lost) = (Vec::new(), Vec::new(), Vec::new());
            while !stopped.is_cancelled() {
                let key = format!("object-{:06}-20000", written.len() + lost.len());
                let found = site.serving_members(&bed).await.unwrap_or_default();
                if !found.is_empty() {
                    store.use_members(&found);
                }
                if let Err(error) = store.put(&key, content(&key, 20_000)).await {
                    again.push(error.to_string());
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    if let Err(error) = store.put(&key, content(&key, 20_000)).await {
                        lost.push(error.to_string());
                        continue;
                    }
                }
                written.push(key);
                tokio::time::sleep(pause).await;
            }
            (written, again, lost)
        });
        Ok(Self { store: kept, stop, task })
    }

    /// Every write was taken at the first or the second try, and all can be read. Returns the errors of first tries.
    async fn end(
        self,
        bed: &Bed,
        site: &Site,
    ) -> Result<Vec<String>, Box<dyn std::error::Error + Send + Sync>> {
        let Self { store, stop, task } = self;
        stop.cancel();
        let (written, again, lost) = task.await?;
        println!("{} objects written, {} at the second try", written.len(), again.len());
        assert!(lost.is_empty(), "{} writes failed twice, the first: {:?}", lost.len(), lost[0]);
        assert!(written.len() > 20, "only {} objects", written.len());
        let members = site.members(bed).await?;
        store.use_members(&members);
        for key in &written {
            assert_eq!(store.get(key).await?, content(key, 20_000), "{key}");
        }
        Ok(again)
    }
}

async fn take_image(bed: &Bed, site: &Site, image: &str) -> TestResult {
    let patch = json!({"spec": {"image": image}}).to_string();
    bed.kubectl(&["-n", &site.namespace, "patch", "garagecluster", &site.name, "--type=merge", "-p", &patch])
        .await?;
    Ok(())
}

/// Waits for the rollout of the spec's generation, as a runbook does.
async fn rolled_out(bed: &Bed, site: &Site) -> Result<(), Error> {
    site.wait(bed, "the rollout", ROLLED, |object| {
        let reported = condition(object, "StorageRolloutReady");
        let is_current = reported["observedGeneration"] == object["status"]["observedGeneration"];
        if reported["status"] == "True" && is_current { Ok(()) } else { Err(reported.to_string()) }
    })
    .await
}

/// The images of the members' Pods, by Node.
pub(crate) async fn images(bed: &Bed, site: &Site) -> Result<Vec<String>, Error> {
    let pods = ["-n", &site.namespace, "get", "pods", "-l", "garage.rajsingh.info/tier=storage", "-o"];
    let columns = "jsonpath={range .items[*]}{.spec.nodeName} {.spec.containers[0].image}{\"\\n\"}{end}";
    let output = bed.kubectl(&[&pods[..], &[columns]].concat()).await?;
    let mut lines: Vec<String> = output.lines().map(str::to_owned).collect();
    lines.sort();
    Ok(lines)
}

fn is_garage(pod: &Pod) -> bool {
    pod.metadata.labels.as_ref().is_some_and(|it| it.contains_key("garage.rajsingh.info/cluster"))
}

/// Watches the Pods until all three run an image, and fails if two members are ever down at once.
pub(crate) async fn restarted_one_at_a_time(bed: &Bed, site: &Site, image: &str) -> Result<(), Error> {
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), &site.namespace);
    wait::until(pods, &format!("three members that run {image}"), ROLLED, |seen| {
        let runs = |pod: &&Pod| {
            let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
            is_garage(pod) && pod.metadata.deletion_timestamp.is_none() && phase == Some("Running")
        };
        let running = seen.iter().filter(runs);
        let images: Vec<&str> =
            running.filter_map(|pod| pod.spec.as_ref()?.containers[0].image.as_deref()).collect();
        assert!(images.len() >= 2, "two members are down at once, and the rest runs {images:?}");
        if images == [image; 3] { Ok(()) } else { Err(format!("{images:?}")) }
    })
    .await
}

/// Changes the admin token in its Secret, and waits until that alone has restarted the first member.
async fn change_token(bed: &Bed, site: &Site, token: &str) -> Result<(), Error> {
    let patch = json!({"stringData": {"admin-token": token}}).to_string();
    bed.kubectl(&["-n", &site.namespace, "patch", "secret", &site.secret(), "-p", &patch]).await?;
    for (first, within) in [(0, NOTICED), (1, CAUGHT_UP)] {
        let members: Vec<String> = (first..3).map(|ordinal| site.garage_node(ordinal)).collect();
        let expected = format!("the old admin token still works on {}. ", members.join(", "));
        site.wait(bed, &expected, within, |object| {
            let reported = condition(object, OLD_TOKEN).to_string();
            if reported.contains(&expected) && reported.contains("RollingOut") {
                Ok(())
            } else {
                Err(reported)
            }
        })
        .await?;
    }
    Ok(())
}

/// Every member refuses the token of `site` and accepts `token`. The status and the Events say so, and contain neither.
async fn only_the_new_token_works(bed: &Bed, site: &Site, token: &str) -> TestResult {
    let (members, changed) = (site.members(bed).await?, Site { token: token.to_owned(), ..site.clone() });
    assert_eq!(members.len(), 3);
    for member in &members {
        changed.admin_get(member, "GetClusterLayout").await?;
        let refusal = site.admin_get(member, "GetClusterLayout").await.expect_err("the old token works");
        assert!(refusal.to_string().contains("403"), "{refusal}");
    }
    let object = site.get(&bed.client).await?.data;
    assert!(condition(&object, OLD_TOKEN).is_null(), "{}", condition(&object, OLD_TOKEN));
    let all = bed.kubectl(&["-n", &site.namespace, "get", "garageclusters,events", "-o", "yaml"]).await?;
    for reason in [OLD_TOKEN, "TokensCurrent"] {
        assert!(all.contains(&format!("reason: {reason}")), "no Event {reason}");
    }
    assert!(!all.contains(token) && !all.contains(&site.token), "a token is shown");
    Ok(())
}

/// Brings up a site on claims, on Nodes that no other site uses.
pub(crate) async fn on_own_nodes(
    bed: &Bed,
    namespace: &str,
    version: &str,
    mut spec: Value,
) -> Result<Site, Error> {
    assets::garage(version)?;
    spec["storage"]["nodeSelector"] = json!({"site": namespace});
    let site = Site {
        namespace: namespace.to_owned(),
        claim_nodes: (1..=3).map(|number| format!("{namespace}-{number}")).collect(),
        spec,
        ..Site::on_claims(version)
    };

    bed.ensure_operator().await?;
    site.prepare(bed).await?;

    for node in &site.claim_nodes {
        // Room for the database of 200,000 objects.
        bed.disks.copy_to(node, &claims::path(FIRST, "metadata"), 4 << 30)?;
    }
    bed.apply(&site.manifest()?).await?;
    site.wait_up_within(bed, CAUGHT_UP).await?;
    Ok(site)
}

/// A new admin token starts the rollout, and a new Garage version joins it after the first member.
async fn members_on_claims_are_upgraded_one_at_a_time_under_load_and_nothing_is_lost(
    bed: Arc<Bed>,
) -> TestResult {
    let spec = json!({"network": {"rpcTimeout": "10s"}, "catchUp": "Timers", "storage": {"podDisruptionBudget": {"enabled": false}}});
    let site = on_own_nodes(&bed, "on-claims", assets::earlier_garage(), spec).await?;
    rolled_out(&bed, &site).await?;
    let client = Client::begin(&bed, &site, Duration::from_secs(1)).await?;

    let (new, token) = (garage_image(assets::GARAGE), "a-rotated-admin-token");
    change_token(&bed, &site, token).await?;
    take_image(&bed, &site, &new).await?;
    // The site has turned its budget off, so only the rollout can be the reason for a refusal.
    let eviction_is_refused = async {
        let deadline = Deadline::new(ROLLED, Duration::from_secs(5));
        site.wait_reason(&bed, "StorageRolloutReady", "RollingOut", CAUGHT_UP).await?;
        while !claims::eviction_is_refused(&bed, &site, &site.garage_node(2)).await? {
            deadline.pause("no budget protects the members during the rollout").await?;
        }
        Ok(())
    };
    tokio::try_join!(restarted_one_at_a_time(&bed, &site, &new), eviction_is_refused)?;
    rolled_out(&bed, &site).await?;
    assert_eq!(client.end(&bed, &site).await?, [""; 0], "requests failed");
    assert_eq!(site.launches(&bed)?.tables, 0, "a table sync was launched with spec.catchUp: Timers");
    only_the_new_token_works(&bed, &site, token).await?;
    for node in &site.claim_nodes {
        let snapshots = bed.disks.path(node, &format!("{}/snapshots", claims::path(FIRST, "metadata")));
        assert!(std::fs::read_dir(&snapshots)?.count() > 0, "no snapshot on {node}");
    }
    let delete = ["-n", &site.namespace, "delete", "garagecluster", &site.name, "--timeout=10m"];
    bed.kubectl(&delete).await?;
    Ok(())
}

/// Git has the request of an earlier restart, and its tool restores that value in the middle of this one.
async fn a_requested_restart_takes_each_member_once_whatever_git_restores(bed: Arc<Bed>) -> TestResult {
    const REQUEST: &str = "garage.rajsingh.info/restart-at";
    let spec = json!({"network": {"rpcTimeout": "10s"}});
    let site = on_own_nodes(&bed, "restarted", assets::GARAGE, spec).await?;
    let mut in_git = site.garage_cluster();
    in_git["metadata"]["annotations"] = json!({REQUEST: "2020-01-01T00:00:00Z"});
    let in_git = in_git.to_string();
    let apply =
        ["apply", "--server-side", "--force-conflicts", "--field-manager=kustomize-controller", "-f", "-"];
    let plugin = async |words: &str, code: i32| {
        let args: Vec<&str> = ["-n", &site.namespace].into_iter().chain(words.split(' ')).collect();
        let output = bed.plugin(&args).await?;
        assert_eq!(output.code, Some(code), "{words}: {output:?}");
        Ok::<_, Error>(output.out + &output.err)
    };
    let before = pods(&bed, &site).await?;
    bed.kubectl_with(&apply, Some(&in_git)).await?;
    plugin("wait --for restart --timeout 10m", 0).await?;
    let refusal = site.annotate(&bed, REQUEST, Some("now")).await.expect_err("that is no time").to_string();
    assert!(refusal.contains("is not a time"), "{refusal}");
    plugin("restart --dry-run", 0).await?;
    assert_eq!(pods(&bed, &site).await?, before, "an old request or a dry run restarted a member");

    let client = Client::begin(&bed, &site, Duration::from_secs(1)).await?;
    assert!(plugin("restart --wait --timeout 1s", 4).await?.contains("will restore its value"));
    plugin("restart", 5).await?;
    let mut seen: BTreeSet<String> = before.into_values().collect();
    let api: Api<Pod> = Api::namespaced(bed.client.clone(), &site.namespace);
    let one_at_a_time = wait::until(api, "three new Pods", ROLLED, |all| {
        let runs = |pod: &&Pod| {
            let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
            is_garage(pod) && pod.metadata.deletion_timestamp.is_none() && phase == Some("Running")
        };
        let running: Vec<String> =
            all.iter().filter(runs).filter_map(|pod| pod.metadata.uid.clone()).collect();
        assert!(running.len() >= 2, "two members are down at once");
        seen.extend(running);
        if seen.len() >= 6 { Ok(()) } else { Err(format!("{seen:?}")) }
    });
    let restore = async {
        site.wait_reason(&bed, "StorageRolloutReady", "RollingOut", CAUGHT_UP).await?;
        bed.kubectl_with(&apply, Some(&in_git)).await?;
        plugin("wait --for restart --timeout 18m", 0).await
    };
    tokio::try_join!(one_at_a_time, restore)?;
    assert_eq!(client.end(&bed, &site).await?, [""; 0], "requests failed");

    assert!(site.launches(&bed)?.tables > 0, "no table sync followed a restart");
    let after = pods(&bed, &site).await?;
    assert!(after.values().all(|uid| seen.contains(uid)), "a member restarted twice");
    plugin(&format!("withdraw {} restart-at", site.name), 0).await?;
    site.wait(&bed, "the operator to see the removal", NOTICED, |object| {
        let record = &object["status"]["memberRollout"];
        if record["restartAt"].is_null() { Ok(()) } else { Err(record.to_string()) }
    })
    .await?;
    let object = site.get(&bed.client).await?.data;
    assert_eq!(condition(&object, "StorageRolloutReady")["reason"], "Converged");
    assert_eq!(pods(&bed, &site).await?, after);
    bed.kubectl(&["-n", &site.namespace, "delete", "garagecluster", &site.name, "--timeout=10m"]).await?;
    Ok(())
}

async fn a_new_release_comes_to_one_member_after_the_other_under_load_and_nothing_is_lost(
    bed: Arc<Bed>,
) -> TestResult {
    assets::garage(assets::OLDEST_GARAGE)?;
    let mut site = site();
    site.image = garage_image(assets::OLDEST_GARAGE);
    site.ensure_up(&bed).await?;
    let _comparisons = Comparisons::begin(&bed, &site);
    rolled_out(&bed, &site).await?;
    let client = Client::begin(&bed, &site, Duration::from_millis(100)).await?;
    let new = garage_image(assets::GARAGE);
    take_image(&bed, &site, &new).await?;
    site.wait_reason(&bed, "StorageRolloutReady", "RollingOut", CAUGHT_UP).await?;
    rolled_out(&bed, &site).await?;
    assert_eq!(images(&bed, &site).await?, ["kn-1", "kn-2", "kn-3"].map(|node| format!("{node} {new}")));
    client.end(&bed, &site).await?;
    for node in ["kn-1", "kn-2", "kn-3"] {
        let copies = bed.disks.path(node, &format!("{}/snapshots", site.pools[0].metadata()));
        assert!(std::fs::read_dir(&copies)?.count() > 0, "no copy of its metadata on {node}");
    }
    Ok(())
}

async fn an_image_that_does_not_exist_reaches_only_a_deleted_pod_and_can_be_taken_back(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    site.ensure_up(&bed).await?;
    let _comparisons = Comparisons::begin(&bed, &site);
    rolled_out(&bed, &site).await?;
    let (runs, missing) = (garage_image(assets::GARAGE), "dxflrs/garage:v2.5.99");
    // While one member has no space for its snapshot, an evicted Pod returns with the version that it had.
    let metadata = site.pools[0].metadata();
    bed.disks.fill("kn-3", &metadata, 4 << 20)?;
    site.wait_condition(&bed, ALLOWED, "False", CAUGHT_UP).await?;
    let full = site.identity(&bed, "kn-3").await?;
    eventually("every member knows that the disk is full", async || {
        for member in site.members(&bed).await? {
            let status = site.admin_get(&member, "GetClusterStatus").await?;
            let node =
                status["nodes"].as_array().into_iter().flatten().find(|node| node["id"] == full.as_str());
            let free = node.and_then(|node| node["metadataPartition"]["available"].as_u64());
            if free.is_none_or(|free| free > 4 << 20) {
                return Err(format!("{} sees {free:?} bytes", member.node).into());
            }
        }
        Ok(())
    })
    .await?;
    take_image(&bed, &site, missing).await?;
    site.wait(&bed, "the missing space to be named", CAUGHT_UP, |object| {
        let reported = condition(object, "StorageRolloutReady")["message"].to_string();
        if reported.contains("fast/kn-3") && reported.contains("of free space are missing") {
            Ok(())
        } else {
            Err(reported)
        }
    })
    .await?;
    let evicted = site.member(&bed, "kn-2").await?;
    bed.kubectl(&["-n", &site.namespace, "delete", "pod", &evicted.pod]).await?;
    let deadline = Deadline::new(CAUGHT_UP, Duration::from_secs(1));
    while pods(&bed, &site).await?.get("kn-2").is_none_or(|uid| *uid == evicted.uid) {
        deadline.pause("kn-2 does not return").await?;
    }
    assert_eq!(images(&bed, &site).await?, ["kn-1", "kn-2", "kn-3"].map(|node| format!("{node} {runs}")));
    let before = pods(&bed, &site).await?;
    bed.disks.free("kn-3", &metadata)?;
    site.wait(&bed, "the failed trial to be named", CAUGHT_UP, |object| {
        let reported = condition(object, "StorageRolloutReady")["message"].to_string();
        if reported.contains(&format!("cannot pull the image {missing}")) { Ok(()) } else { Err(reported) }
    })
    .await?;
    // Longer than a rollout announces its next member.
    let_pass(REBOOT).await;
    assert_eq!(pods(&bed, &site).await?, before, "a member was restarted for an image that does not exist");

    let deleted = site.member(&bed, "kn-1").await?;
    bed.kubectl(&["-n", &site.namespace, "delete", "pod", &deleted.pod]).await?;
    let deadline = Deadline::new(CAUGHT_UP, Duration::from_secs(1));
    while !images(&bed, &site).await?.contains(&format!("kn-1 {missing}")) {
        deadline.pause("kn-1 has no Pod with the new image").await?;
    }
    let_pass(REBOOT).await;
    assert_eq!(
        images(&bed, &site).await?,
        [format!("kn-1 {missing}"), format!("kn-2 {runs}"), format!("kn-3 {runs}")]
    );
    for node in ["kn-1", "kn-2", "kn-3"] {
        let snapshots = bed.disks.path(node, &format!("{metadata}/snapshots"));
        assert!(std::fs::read_dir(&snapshots)?.count() > 0, "no snapshot on {node}");
    }
    take_image(&bed, &site, &runs).await?;
    rolled_out(&bed, &site).await?;
    assert_eq!(images(&bed, &site).await?, ["kn-1", "kn-2", "kn-3"].map(|node| format!("{node} {runs}")));
    Ok(())
}

/// Each member's Pod, by Node.
async fn pods(bed: &Bed, site: &Site) -> Result<BTreeMap<String, String>, Error> {
    Ok(site.members(bed).await?.into_iter().map(|member| (member.node, member.uid)).collect())
}

async fn a_machine_that_reboots_during_a_rollout_is_waited_for(bed: Arc<Bed>) -> TestResult {
    let site = site();
    site.ensure_up(&bed).await?;
    let _comparisons = Comparisons::begin(&bed, &site);
    rolled_out(&bed, &site).await?;
    let before = pods(&bed, &site).await?;
    let patch = json!({"spec": {"network": {"rpcTimeout": "11s"}}}).to_string();
    bed.kubectl(&["-n", &site.namespace, "patch", "garagecluster", &site.name, "--type=merge", "-p", &patch])
        .await?;
    let renewed = |now: &BTreeMap<String, String>| -> Vec<String> {
        before
            .iter()
            .filter(|(node, uid)| now.get(*node) != Some(uid))
            .map(|(node, _)| node.clone())
            .collect()
    };
    let deadline = Deadline::new(CAUGHT_UP, Duration::from_secs(1));
    while renewed(&pods(&bed, &site).await?).is_empty() || pods(&bed, &site).await?.len() < 3 {
        deadline.pause("nobody is renewed").await?;
    }
    let machine = bed.agent("kn-3")?;
    machine.power_off().await;
    let_pass(REBOOT).await;
    assert_eq!(renewed(&pods(&bed, &site).await?), ["kn-1"], "a second one was renewed while kn-3 was off");
    machine.power_on();
    rolled_out(&bed, &site).await?;
    assert_eq!(renewed(&pods(&bed, &site).await?), ["kn-1", "kn-2", "kn-3"]);
    Ok(())
}

/// The blocks on a machine's disk, by name.
fn blocks(bed: &Bed, site: &Site, node: &str) -> Result<BTreeSet<OsString>, Error> {
    let blocks = bed.disks.blocks(node, &site.pools[0].data())?;
    Ok(blocks.iter().filter_map(|block| Some(block.file_name()?.to_owned())).collect())
}

async fn machines_are_rebooted_by_a_script_that_waits_on_nothing_but_the_condition(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    site.ensure_up(&bed).await?;
    let _comparisons = Comparisons::begin(&bed, &site);
    let load = Load::new(Arc::new(site.store(&site.members(&bed).await?, "reboots").await?));
    load.write(10, 40_000).await?;
    let mut last: Option<(&str, BTreeSet<OsString>)> = None;
    for node in ["kn-1", "kn-2", "kn-3", ""] {
        site.wait_condition(&bed, ALLOWED, "True", CAUGHT_UP).await?;
        if let Some((back, written)) = last.take() {
            let missing = written.difference(&blocks(&bed, &site, back)?).count();
            assert_eq!(
                missing,
                0,
                "{ALLOWED} is True, and {missing} of {} blocks are not on {back}",
                written.len()
            );
        }
        if node.is_empty() {
            break;
        }
        let machine = bed.agent(node)?;
        machine.power_off().await;
        let rest: Vec<Member> =
            site.members(&bed).await?.into_iter().filter(|member| member.node != node).collect();
        load.store().use_members(&rest);
        let other = rest[0].node.clone();
        let before = blocks(&bed, &site, &other)?;
        load.write(20, 40_000).await?;
        let_pass(REBOOT).await;
        let written: BTreeSet<OsString> = blocks(&bed, &site, &other)?.difference(&before).cloned().collect();
        assert!(written.len() >= 20, "{} blocks were written while {node} was off", written.len());
        let object = site.get(&bed.client).await?.data;
        let reported = condition(&object, ALLOWED);
        // Unknown until Garage counts it as down.
        assert_ne!(reported["status"], "True", "{node} is off: {reported}");
        machine.power_on();
        last = Some((node, written));
    }
    let members = site.members(&bed).await?;
    load.store().use_members(&members);
    load.verify().await?;
    // No proof was requested, and none ran.
    let object = site.get(&bed.client).await?.data;
    assert_eq!(object["status"]["redundancy"]["verification"]["phase"], "Idle");
    Ok(())
}
