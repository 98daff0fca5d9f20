//! A federation gets keys and gateways on several sites, grows, and shrinks again as the manual describes.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::network::HOST_IP;
use holdfast_tests::site::condition;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use holdfast_tests::times::let_pass;
use serde_json::{Value, json};

use super::MEMBER;
use super::runbook::{declare_key, destroy, follow, key_id, next_version, verify};
use super::sites::{self, Federation, READY, WITHIN, says};
use crate::gateways;
use crate::steps::{Admin, Result, eventually};

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Soak, a_key_belongs_to_the_site_that_declares_it),
            test!(Soak, a_raised_number_of_replicas_can_be_reverted),
            test!(Soak, the_manual_removes_a_member_of_a_follower),
            test!(Soak, drains_on_all_sites_finish_with_a_gateway_on_each),
            test!(Soak, the_manual_gives_up_a_running_and_a_dead_site),
        ],
    )
}

/// The sites share one Kubernetes here, so the evidence of `east` is rewritten to the namespace of `south`, as if they had one name.
async fn a_key_belongs_to_the_site_that_declares_it(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { east, south, .. } = Federation::get(&bed).await?;
    let (site, member) = (&east.site, federation.entry().await?);
    declare_key(east).await?;
    let id = key_id(east).await?;
    let tokens = site.admin_get(&member, "ListAdminTokens").await?;
    let names = tokens.as_array().unwrap().iter().filter_map(|it| it["name"].as_str());
    let evidence = names
        .into_iter()
        .find(|it| it.contains(&id))
        .ok_or("the key has no evidence")?
        .replace("east/", "south/");
    east.kubectl(&format!(
        "patch garagekey backup --type=merge -p {}",
        json!({"spec": {"deletionPolicy": "Retain"}})
    ))
    .await?;
    east.kubectl("delete garagekey backup").await?;
    site.admin_post(
        &member,
        "CreateAdminToken",
        json!({"name": evidence, "scope": [], "neverExpires": true}),
    )
    .await?;

    declare_key(south).await?;
    let asks = "wait garagekey/backup --timeout=5m --for=jsonpath={.status.conditions[?(@.type==\"Ready\")].reason}=EvidenceMissing";
    south.kubectl(asks).await?;
    south.kubectl("annotate garagekey backup garage.rajsingh.info/new-key=true").await?;
    assert_ne!(key_id(south).await?, id);
    south.kubectl("delete garagekey backup --timeout=5m").await?;
    assert_eq!(site.admin_get(&member, &format!("GetKeyInfo?id={id}")).await?["expired"], false);
    let cluster = json!(south.site.get(&bed.client).await?);
    assert!(condition(&cluster, "UnownedKeys").is_null(), "{}", cluster["status"]);
    Ok(())
}

/// Gives a site more members on new Nodes, and waits until it prints their objects.
async fn grow(admin @ Admin { bed, site }: &Admin, replicas: usize) -> Result<()> {
    for node in (2..=replicas).map(|number| format!("{}-{number}", site.namespace)) {
        claims::add_volumes(bed, &node, FIRST).await?;
        bed.add_node(&node, &[("site", &site.namespace)]).await?;
    }
    admin.edit(json!({"storage": {"replicas": replicas}})).await?;
    let names: Vec<String> = (1..replicas).map(|ordinal| site.garage_node(ordinal)).collect();
    says(admin, READY, "AwaitingWriter", &names.join(", ")).await.map(drop)
}

async fn a_raised_number_of_replicas_can_be_reverted(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { south, .. } = Federation::get(&bed).await?;
    let step = async {
        let layout = federation.layout().await?;
        grow(south, 3).await?;
        south.edit(json!({"storage": {"replicas": 1}})).await?;
        south
            .kubectl("wait --for=delete garagenode/store-storage-1 garagenode/store-storage-2 --timeout=5m")
            .await?;
        says(south, "MemberRemoved", "Removed", "its disk was kept").await?;
        says(south, READY, "Coordinated", "3 sites").await?;
        assert_eq!(federation.layout().await?, layout);
        Ok(())
    };
    federation.under_load(Box::pin(step)).await
}

async fn the_manual_removes_a_member_of_a_follower(bed: Arc<Bed>) -> TestResult {
    const SECTION: &str = "Remove a member";
    let federation @ Federation { east, west, .. } = Federation::get(&bed).await?;
    let step = async {
        let refusal = west.run(&format!("remove {MEMBER} --yes"), 3).await?;
        assert!(refusal.contains("'Give up a site'"), "{refusal}");
        grow(west, 2).await?;
        federation.declare(west).await?;
        verify(federation).await?;

        let (id, version) =
            (west.site.identity(&bed, "store-storage-1").await?, next_version(federation).await?);
        let printed = follow(federation, SECTION, 0, &[]).await?;
        assert!(
            printed.contains(&format!("remove {id}`")) && printed.contains(&format!("--version {version}`")),
            "{printed}"
        );
        follow(federation, SECTION, 1, &[("IDENTITY", &id), ("NEXT", &version.to_string())]).await?;
        says(east, READY, "Coordinated", "is being removed").await?;

        // The member keeps running for as long as one site lacks its proof.
        let scale = async |replicas: u8| {
            bed.shell(&format!("kubectl -n operator-south scale deployment --all --replicas={replicas}"))
                .await
        };
        scale(0).await?;
        says(west, "MemberRemoved", "Verifying", "every site must prove its nodes").await?;
        west.site.wait_reason(&bed, "FullyReplicated", "VerifiedLocal", 3 * WITHIN).await?;
        east.site.wait_reason(&bed, "FullyReplicated", "VerifiedLocal", WITHIN).await?;
        says(west, "MemberRemoved", "Verifying", "site south").await?;
        assert_eq!(west.site.members(&bed).await?.len(), 2);
        scale(1).await?;
        assert!(follow(federation, SECTION, 2, &[("48h", "15m")]).await?.contains("its disk is free"));
        assert_eq!(next_version(federation).await?, version + 1, "the Writer has given no role back");
        west.edit(json!({"storage": {"replicas": 1}})).await.map(drop)
    };
    federation.under_load(Box::pin(step)).await
}

/// Runs one gateway beside the first member of a site.
async fn add_gateway(admin @ Admin { bed, site }: &Admin) -> Result<()> {
    let node = format!("{}-1", site.namespace);
    let metadata = gateways::volumes(bed, &node, &format!("gateway-{}", site.namespace)).await?;
    bed.kubectl(&["label", "--overwrite", "node", &node, &format!("site={}", site.namespace)]).await?;
    admin.edit(json!({"gateway": {"replicas": 1, "metadata": metadata, "podDisruptionBudget": {"enabled": true}}})).await?;
    gateways::serving(admin, 1).await.map(drop)
}

async fn drains_on_all_sites_finish_with_a_gateway_on_each(bed: Arc<Bed>) -> TestResult {
    let federation = Federation::get(&bed).await?;
    futures::future::try_join_all(federation.sites().map(add_gateway)).await?;
    let reboot = async |admin: &Admin| -> Result<()> {
        let node = format!("{}-1", admin.site.namespace);
        bed.kubectl(&["drain", &node, "--delete-emptydir-data", "--timeout=15m"]).await?;
        println!("{} {node} is drained", jiff::Timestamp::now().strftime("%T"));
        let_pass(Duration::from_secs(5)).await;
        // A key can be created only with a majority.
        admin.site.admin_post(&federation.entry().await?, "CreateKey", json!({"name": node})).await?;
        Ok(bed.kubectl(&["uncordon", &node]).await.map(drop)?)
    };
    let reboots = futures::future::try_join_all(federation.sites().map(reboot));
    federation.under_load(async { reboots.await.map(drop) }).await?;
    for admin in federation.sites() {
        admin.edit(json!({"gateway": {"replicas": 0}})).await?;
    }
    futures::future::try_join_all(federation.sites().map(|admin| gateways::serving(admin, 0))).await?;
    Ok(())
}

/// Lists `north` on the Writer, or removes it there together with its external GarageNodes.
async fn list_north(east: &Admin, is_listed: bool) -> Result<()> {
    let mut entries: Vec<Value> = east.site.spec["remoteClusters"].as_array().unwrap().clone();
    let endpoint = format!("http://{HOST_IP}:{}", sites::admin_port("north"));
    entries
        .extend(is_listed.then(
            || json!({"name": "north", "zone": "north", "connection": {"adminApiEndpoint": endpoint}}),
        ));
    east.edit(json!({"remoteClusters": entries})).await?;
    for node in east
        .kubectl("get garagenodes -o name")
        .await?
        .lines()
        .filter(|it| !is_listed && it.contains("remote-north"))
    {
        east.kubectl(&format!("delete {node}")).await?;
    }
    Ok(())
}

async fn the_manual_gives_up_a_running_and_a_dead_site(bed: Arc<Bed>) -> TestResult {
    const SECTION: &str = "Give up a site";
    let federation @ Federation { east, .. } = Federation::get(&bed).await?;
    let north = sites::site(&bed, "north", 1);
    let step = async {
        for is_dead in [false, true] {
            list_north(east, true).await?;
            sites::apply(&north, "5a").await?;
            federation.declare(&north).await?;
            gateways::roles(&east.site, &federation.entry().await?).await?;
            let id = north.site.identity(&bed, MEMBER).await?;
            if is_dead {
                destroy(&north).await?;
                says(east, READY, "SiteUnreachable", "of site north").await?;
            }
            list_north(east, false).await?;
            let version = next_version(federation).await?;
            let words = [("IDENTITY", id.as_str()), ("NEXT", &version.to_string())];
            follow(federation, SECTION, 0, &words).await?;
            if is_dead {
                follow(federation, SECTION, 1, &words).await?;
            } else {
                // A tired administrator adds a gateway to the site that leaves.
                let metadata = gateways::volumes(&bed, "gw-north", "gateway-north").await?;
                north.edit(json!({"gateway": {"replicas": 1, "metadata": metadata}})).await?;
                gateways::says(&north, "StorageNotObserved", "no member with a role").await?;
            }
            verify(federation).await?;
            assert_eq!(next_version(federation).await?, version + 1, "the Writer has given no role back");
            if !is_dead {
                assert_eq!(north.site.members(&bed).await?.len(), 1);
                destroy(&north).await?;
            }
            eventually("the site has no vote", async || {
                says(east, READY, "Coordinated", "3 sites are connected").await
            })
            .await?;
        }
        Ok(())
    };
    federation.under_load(Box::pin(step)).await
}
