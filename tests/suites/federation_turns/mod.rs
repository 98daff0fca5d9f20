//! Three sites in three namespaces, each with an operator of its own, that connect and take turns. The operators learn about each
//! other only from Garage. Members have only the addresses of their Pods, until a test gives one a `publicEndpoint`.

pub(crate) mod changes;
pub(crate) mod loss;
mod runbook;
mod sites;

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::site::condition;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use holdfast_tests::times::{let_pass, sleep};
use serde_json::{Value, json};

use self::sites::{ALLOWED, Federation, READY, WITHIN, says};
use crate::gateways;
use crate::steps::{Admin, Result, eventually};

const REQUEST_TURN: &str = "garage.rajsingh.info/request-turn";
const SKIP_SITE: &str = "garage.rajsingh.info/skip-site";
const MEMBER: &str = "store-storage-0";
/// The set of volumes that replaces the first one.
const SECOND: &str = "second";

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Ci, the_sites_form_from_manifests_and_reconnect_when_all_pods_have_new_addresses),
            test!(Ci, drains_on_all_sites_at_once_fail_no_request),
            test!(Ci, the_dead_disk_of_a_follower_is_replaced),
            test!(Ci, loss::a_follower_with_one_member_comes_back_with_its_key),
            test!(Soak, the_writer_gives_and_takes_the_role_of_a_followers_gateway),
            test!(Soak, rollouts_on_two_sites_take_turns),
            test!(Soak, a_site_that_is_cut_off_keeps_its_turn_until_it_is_declared_gone),
            test!(Soak, a_site_that_is_cut_off_while_it_asks_gets_the_turn_only_when_it_is_back),
            test!(Soak, working_disks_are_replaced_on_the_writer_and_on_a_follower_with_proofs_of_all_sites),
            test!(Soak, a_disk_that_dies_during_a_drain_is_replaced_while_another_site_waits),
            test!(Soak, a_second_writer_and_a_site_that_does_not_fit_are_named_and_change_nothing),
        ],
    )
}

async fn request_turn(Admin { bed, site }: &Admin, token: Option<&str>) -> Result<()> {
    Ok(site.annotate(bed, REQUEST_TURN, token).await.map(drop)?)
}

async fn the_sites_form_from_manifests_and_reconnect_when_all_pods_have_new_addresses(
    bed: Arc<Bed>,
) -> TestResult {
    let federation = Federation::get(&bed).await?;
    federation.wait_connected().await?;
    let (layout, before) = (federation.layout().await?, federation.members().await?);
    let status = federation.south.run("status", 0).await?;
    assert!(
        ["east/store", "south (this site)", "west/store", "Writer"].iter().all(|it| status.contains(it)),
        "{status}"
    );

    // No member has saved this address, so only the operators can bring the sites together again.
    let west = &federation.west;
    west.edit(json!({"publicEndpoint": {"type": "LoadBalancer", "loadBalancer": {"perNode": true}}})).await?;
    says(west, READY, "Coordinated", "differs from its spec").await?;
    bed.kubectl(&["delete", "pods", "--all-namespaces", "--selector=garage.rajsingh.info/cluster=store"])
        .await?;
    federation.wait_connected().await?;
    let after = federation.members().await?;
    assert!(after.iter().all(|now| before.iter().all(|then| now.ip != then.ip)), "{before:?} {after:?}");
    federation.read_back(&*federation.load.lock().await).await?;
    assert_eq!(federation.layout().await?, layout);

    federation.declare(west).await?;
    let address =
        west.kubectl("get service store-0-rpc -o jsonpath={.status.loadBalancer.ingress[0].ip}").await?;
    let layout = federation.layout().await?;
    assert!(layout.to_string().contains(&format!("rpc-address:{address}:3901")), "{layout}");
    Ok(())
}

async fn drains_on_all_sites_at_once_fail_no_request(bed: Arc<Bed>) -> TestResult {
    let federation = Federation::get(&bed).await?;
    for admin in federation.sites() {
        says(admin, ALLOWED, "TurnNotRequested", "cordon the Node").await?;
        assert!(admin.eviction_is_refused(MEMBER).await?);
    }
    let reboot = async |admin: &Admin| -> Result<()> {
        let node = format!("{}-1", admin.site.namespace);
        bed.kubectl(&["drain", &node, "--timeout=15m"]).await?;
        println!("{} {node} is drained", jiff::Timestamp::now().strftime("%T"));
        let_pass(Duration::from_secs(5)).await;
        assert_eq!(federation.members().await?.len(), 3, "another member is down beside that of {node}");
        Ok(bed.kubectl(&["uncordon", &node]).await.map(drop)?)
    };
    let reboots = futures::future::try_join_all(federation.sites().map(reboot));
    federation.under_load(async { reboots.await.map(drop) }).await
}

async fn the_writer_gives_and_takes_the_role_of_a_followers_gateway(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { east, south, .. } = Federation::get(&bed).await?;
    let (writer, metadata) =
        (east.site.member(&bed, "east-2").await?, gateways::volumes(&bed, "gw-1", "gateway").await?);
    let store = east.site.store(std::slice::from_ref(&writer), "through-a-gateway").await?;
    let step = async {
        south.edit(json!({"gateway": {"replicas": 1, "metadata": metadata}})).await?;
        assert_eq!(gateways::serving(south, 1).await?, gateways::roles(&east.site, &writer).await?);
        gateways::Clients::start(south, "store-gateway", &store).await?.finish().await?;
        south.edit(json!({"gateway": {"replicas": 0}})).await?;
        assert_eq!(gateways::serving(south, 0).await?, gateways::roles(&east.site, &writer).await?);
        Ok(())
    };
    federation.under_load(Box::pin(step)).await
}

async fn rollouts_on_two_sites_take_turns(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { south, west, .. } = Federation::get(&bed).await?;
    let step = async {
        let before = [
            south.site.claim_member(&bed, MEMBER).await?.uid,
            west.site.claim_member(&bed, MEMBER).await?.uid,
        ];
        tokio::try_join!(south.run("restart", 0), west.run("restart", 0))?;
        eventually("both members have restarted", async || {
            let members = federation.members().await?;
            assert!(members.len() >= 3, "{members:?}");
            let is_done = members.len() == 4 && members.iter().all(|it| !before.contains(&it.uid));
            if is_done { Ok(()) } else { Err(format!("{members:?}").into()) }
        })
        .await
    };
    federation.under_load(Box::pin(step)).await
}

/// Gives a Node new volumes, and replaces those of its member.
async fn replace_disk(
    federation: &Federation,
    admin: &Admin,
    node: &str,
    (old_set, new_set): (&str, &str),
    flags: &str,
) -> Result<()> {
    let (Admin { bed, site }, version) = (admin, federation.layout().await?["version"].as_i64().unwrap());
    let member = if site.nodes().len() == 1 { MEMBER.to_owned() } else { admin.member_on(node).await? };
    let old = site.identity(bed, &member).await?;
    claims::add_volumes(bed, node, new_set).await?;
    let output =
        admin.run(&format!("replace-disk {member} --yes --keep-waiting --timeout 12m{flags}"), 0).await?;
    assert!(
        output.contains(&format!("may be deleted: kubectl delete persistentvolume {node}-{old_set}-data")),
        "{output}"
    );
    assert_eq!(output.contains("One step is left on the Writer"), site.namespace != "east", "{output}");

    let (layout, new) = (federation.layout().await?, site.identity(bed, &member).await?);
    assert_eq!(layout["version"], version + 1, "{layout}");
    assert!(layout.to_string().contains(&new) && !layout.to_string().contains(&old), "{layout}");
    for admin in federation.sites() {
        says(admin, "FederationVerified", "AllSitesVerified", "4 storage nodes").await?;
    }
    Ok(())
}

async fn the_dead_disk_of_a_follower_is_replaced(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { west, .. } = Federation::get(&bed).await?;
    let step = async {
        let names = |set| -> Result<Vec<_>> {
            let blocks = bed.disks.blocks("west-1", &claims::path(set, "data"))?;
            Ok(blocks.iter().map(|block| block.file_name().unwrap().to_owned()).collect())
        };
        // A node that is down during the turn of its own site is not reported as unreachable.
        says(west, ALLOWED, "TurnNotRequested", "").await?;
        let (blocks, member) = (names(FIRST)?, west.site.claim_member(&bed, MEMBER).await?);
        bed.signal("west", &member, nix::sys::signal::Signal::SIGSTOP)?;
        bed.disks
            .damage_every_page("west-1", &format!("{}/db.lmdb/data.mdb", claims::path(FIRST, "metadata")))?;
        bed.signal("west", &member, nix::sys::signal::Signal::SIGKILL)?;
        says(&federation.east, READY, "SiteUnreachable", "of site west").await?;

        replace_disk(federation, west, "west-1", (FIRST, SECOND), " --unverified").await?;
        // The clients have deleted some of the others.
        let refilled = names(SECOND)?;
        assert!(
            blocks.iter().filter(|block| refilled.contains(block)).count() >= 20,
            "{blocks:?} {refilled:?}"
        );
        let (east, layout) = (&federation.east, federation.layout().await?);
        let new = west.site.identity(&bed, MEMBER).await?;
        says(east, READY, "Coordinated", &format!("was replaced; set its spec.nodeId to {new}")).await?;
        let nodes = east.kubectl("get garagenodes -o name").await?;
        let node = nodes.lines().find(|it| it.contains("remote-west")).unwrap();
        let patch = json!({"spec": {"nodeId": new}});
        east.kubectl(&format!("patch {node} --type=merge --patch {patch}")).await?;
        east.kubectl(&format!("wait {node} --for=condition=Ready --timeout=5m")).await?;
        assert_eq!(federation.layout().await?, layout);
        Ok(())
    };
    federation.under_load(Box::pin(step)).await
}

/// Checks for longer than a turn needs to change hands that a site allows no disruption.
async fn stays_closed(admin: &Admin) -> Result<()> {
    for _ in 0..8 {
        let site = json!(admin.site.get(&admin.bed.client).await?);
        assert_ne!(condition(&site, ALLOWED)["status"], "True", "{}", site["status"]);
        assert!(admin.eviction_is_refused(MEMBER).await?);
        sleep(Duration::from_secs(5)).await;
    }
    Ok(())
}

async fn a_site_that_is_cut_off_keeps_its_turn_until_it_is_declared_gone(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { east, south, west, .. } = Federation::get(&bed).await?;
    let step = async {
        assert!(south.wait_for("next").await?.contains("This site has the turn"));
        says(east, READY, "Coordinated", "site south (south/store) has had the turn").await?;
        federation.cut_off(south, true).await?;
        request_turn(west, Some("while-south-is-away")).await?;
        stays_closed(west).await?;
        south
            .site
            .wait(&bed, "a closed site", WITHIN, |it| {
                (condition(it, ALLOWED)["status"] != "True").then_some(()).ok_or_else(String::new)
            })
            .await?;

        let message = says(east, READY, "SiteUnreachable", SKIP_SITE).await?;
        assert!(message.contains("site south (south/store) has had the turn"), "{message}");
        let code = &message.split_once(&format!("{SKIP_SITE}=")).unwrap().1[..17];
        east.site.annotate(&bed, SKIP_SITE, Some(code)).await?;
        says(west, READY, "SiteUnreachable", "is skipped until it reports again").await?;
        assert!(!east.run("status", 0).await?.contains("site south (south/store) has had the turn"));
        stays_closed(west).await?;

        federation.cut_off(south, false).await?;
        says(west, ALLOWED, "AllCaughtUp", "This site has the turn").await?;
        assert!(!says(east, READY, "Coordinated", "3 sites").await?.contains("skipped"));
        request_turn(west, None).await
    };
    federation.under_load(Box::pin(step)).await
}

async fn a_site_that_is_cut_off_while_it_asks_gets_the_turn_only_when_it_is_back(
    bed: Arc<Bed>,
) -> TestResult {
    let federation @ Federation { east, south, west, .. } = Federation::get(&bed).await?;
    let step = async {
        west.wait_for("next").await?;
        request_turn(south, Some("before-the-cut")).await?;
        let asks = |object: &Value| {
            let others = object["status"]["federation"]["others"].as_array().cloned().unwrap_or_default();
            let asks = others.iter().any(|site| site["zone"] == "south" && site["turn"]["phase"] == "Asking");
            if asks { Ok(()) } else { Err(json!(others).to_string()) }
        };
        east.site.wait(&bed, "the request of south", WITHIN, asks).await?;
        federation.cut_off(south, true).await?;
        request_turn(west, None).await?;
        stays_closed(south).await?;
        says(east, READY, "SiteUnreachable", "of site south").await?;
        stays_closed(east).await?;

        federation.cut_off(south, false).await?;
        says(south, ALLOWED, "AllCaughtUp", "This site has the turn").await?;
        request_turn(south, None).await
    };
    federation.under_load(Box::pin(step)).await
}

async fn working_disks_are_replaced_on_the_writer_and_on_a_follower_with_proofs_of_all_sites(
    bed: Arc<Bed>,
) -> TestResult {
    let federation @ Federation { east, south, .. } = Federation::get(&bed).await?;
    let step = async {
        replace_disk(federation, east, "east-1", (FIRST, SECOND), "").await?;
        south.run(&format!("hold {MEMBER}"), 0).await?;
        assert!(south.wait_for("hold").await?.contains("SafeToService"));
        east.run("hold east-1", 0).await?;
        stays_closed(east).await?;
        assert_eq!(federation.members().await?.len(), 3);
        east.run("release", 0).await?;
        south.run("release", 0).await?;
        south.wait_for("release").await?;
        replace_disk(federation, south, "south-1", (FIRST, SECOND), "").await
    };
    federation.under_load(Box::pin(step)).await
}

async fn a_disk_that_dies_during_a_drain_is_replaced_while_another_site_waits(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { east, south, west, .. } = Federation::get(&bed).await?;
    let budget = |is_enabled: bool| json!({"storage": {"podDisruptionBudget": {"enabled": is_enabled}}});
    let step = async {
        south.edit(budget(false)).await?;
        bed.kubectl(&["drain", "west-1", "--timeout=15m"]).await?;
        let database = format!("{}/db.lmdb/data.mdb", claims::path(SECOND, "metadata"));
        bed.disks.damage_every_page("west-1", &database)?;
        bed.kubectl(&["uncordon", "west-1"]).await?;

        // A site that has voted refuses evictions even without a budget in its spec.
        says(east, READY, "Coordinated", "is down during the turn of that site").await?;
        assert!(south.eviction_is_refused(MEMBER).await?);
        south.edit(budget(true)).await?;
        request_turn(south, Some("while-west-is-broken")).await?;
        stays_closed(south).await?;

        replace_disk(federation, west, "west-1", (SECOND, "third"), " --unverified").await?;
        says(south, ALLOWED, "AllCaughtUp", "This site has the turn").await?;
        request_turn(south, None).await
    };
    federation.under_load(Box::pin(step)).await
}

async fn a_second_writer_and_a_site_that_does_not_fit_are_named_and_change_nothing(
    bed: Arc<Bed>,
) -> TestResult {
    let federation @ Federation { east, south, .. } = Federation::get(&bed).await?;
    let step = async {
        let layout = federation.layout().await?;
        south.edit(json!({"layoutManagement": {"siteRole": "Writer"}})).await?;
        for admin in federation.sites() {
            says(admin, READY, "TwoWriters", "are both the Writer").await?;
        }
        south.edit(json!({"layoutManagement": {"siteRole": "Follower"}})).await?;
        says(east, READY, "Coordinated", "3 sites").await?;

        // Garage's other nodes would exit if they met this one.
        let mut north = sites::site(&bed, "north", 1);
        north.site.spec["replication"] = json!({"factor": 5});
        sites::apply(&north, "5a").await?;
        says(&north, READY, "FactorDiffers", "has the replication factor 3").await?;
        north.kubectl("delete garagecluster store --timeout=5m").await?;

        // Its claims stay, so this is another GarageCluster.
        "other".clone_into(&mut north.site.name);
        north.site.claim_nodes = vec!["north-2".to_owned()];
        north.site.spec["replication"] = json!({"factor": 3});
        sites::apply(&north, "6b").await?;
        says(&north, READY, "HandshakeFailed", "another RPC secret").await?;
        north.kubectl("delete garagecluster other --timeout=5m").await?;
        assert_eq!(federation.layout().await?, layout);
        Ok(())
    };
    federation.under_load(Box::pin(step)).await
}
