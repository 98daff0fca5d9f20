//! Sites are destroyed with their disks, and come back on empty ones as the manual describes.

use std::sync::Arc;

use holdfast_tests::bed::{self, Bed};
use holdfast_tests::network::HOST_IP;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::json;

use super::runbook::{declare_key, destroy, follow, key_id, next_version, verify};
use super::sites::{self, Federation, READY, says};
use super::{MEMBER, SKIP_SITE, stays_closed};
use crate::steps::{Admin, Result, eventually};

const SECTION: &str = "A site is lost";

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Soak, a_follower_with_half_of_all_roles_comes_back_on_empty_disks),
            test!(Soak, the_writer_comes_back_on_empty_disks),
            test!(Soak, a_site_that_returns_after_all_gets_no_role),
        ],
    )
}

async fn with_a_large_follower(bed: &Arc<Bed>) -> Result<&'static Federation> {
    Federation::with(bed, [1, 1, 2], "south-1").await
}

async fn identities(Admin { bed, site }: &Admin) -> Result<Vec<String>> {
    let ordinals = 0..site.nodes().len();
    let mut all = futures::future::try_join_all(
        ordinals.map(async |it| site.identity(bed, &site.garage_node(it)).await),
    )
    .await?;
    all.sort();
    Ok(all)
}

/// Takes the steps from the new manifests to the new layout.
async fn rebuild(federation: &Federation, admin: &Admin, lost: &[String]) -> Result<()> {
    let (own, version) = ([("west", admin.site.namespace.as_str())], next_version(federation).await?);
    sites::apply(admin, "5a").await?;
    let status = follow(federation, SECTION, 0, &own).await?;
    let printed = status.split_once("lost-nodes=").ok_or("the status has no confirmation")?.1;
    let printed = printed.split(|c: char| !c.is_ascii_hexdigit() && c != ',').next().unwrap();
    assert_eq!(printed, lost.join(","));
    assert!(!status.contains("replace-disk"), "{status}");
    let new = eventually("all members run", async || identities(admin).await).await?;
    if admin.site.namespace != "east" {
        says(admin, READY, "SiteLost", &new[0]).await?;
        says(admin, READY, "SiteLost", &new[new.len() - 1]).await?;
        follow(federation, SECTION, 1, &own).await?;
    }
    says(&federation.east, READY, "SiteLost", printed).await?;
    assert_eq!(next_version(federation).await?, version, "nothing changes without the confirmation");
    follow(federation, SECTION, 2, &[own[0], ("IDENTITIES", printed), ("24h", "10m")]).await?;

    says(&federation.east, READY, "Coordinated", "3 sites are connected").await?;
    let layout = federation.layout().await?;
    assert_eq!(layout["version"], version, "{layout}");
    let has_role = |id: &String| layout.to_string().contains(id);
    assert!(new.iter().all(has_role) && !lost.iter().any(has_role), "{layout}");
    Ok(())
}

/// Reads every object while the only member of another site is cut off.
async fn read_back_without(federation: &Federation, admin: &Admin) -> Result<()> {
    let (load, node) = (federation.load.lock().await, &admin.site.nodes()[0]);
    load.store().use_members(federation.members().await?.iter().filter(|it| it.node != *node));
    federation.bed.network.set_node_link(node, false)?;
    says(&federation.west, READY, "SiteUnreachable", &format!("of site {}", admin.site.namespace)).await?;
    println!("{} objects were read without {node}", load.verify().await?);
    federation.bed.network.set_node_link(node, true)?;
    federation.wait_connected().await
}

/// The short form, which runs in the suite `federation_turns`. It has no clients meanwhile.
pub(crate) async fn a_follower_with_one_member_comes_back_with_its_key(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { south, .. } = Federation::get(&bed).await?;
    declare_key(south).await?;
    let (key, lost) = (key_id(south).await?, identities(south).await?);
    destroy(south).await?;
    rebuild(federation, south, &lost).await?;
    declare_key(south).await?;
    assert_eq!(key_id(south).await?, key);
    federation.read_back(&*federation.load.lock().await).await
}

async fn a_follower_with_half_of_all_roles_comes_back_on_empty_disks(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { east, west, .. } = with_a_large_follower(&bed).await?;
    says(east, READY, "Coordinated", "site west has 2 of the 4").await?;
    let step = async {
        let lost = identities(west).await?;
        destroy(west).await?;
        says(east, "QuorumAtRisk", "NoMajority", "2 of the 4").await?;
        stays_closed(east).await?;
        stays_closed(east).await?;
        assert!(!says(east, READY, "NoMajority", "").await?.contains(SKIP_SITE));
        rebuild(federation, west, &lost).await?;
        verify(federation).await
    };
    federation.under_load(Box::pin(step)).await?;
    read_back_without(federation, east).await
}

async fn the_writer_comes_back_on_empty_disks(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { east, south, .. } = with_a_large_follower(&bed).await?;
    let step = async {
        declare_key(east).await?;
        let (key, lost) = (key_id(east).await?, identities(east).await?);
        destroy(east).await?;
        rebuild(federation, east, &lost).await?;
        declare_key(east).await?;
        assert_eq!(key_id(east).await?, key);
        verify(federation).await
    };
    federation.under_load(Box::pin(step)).await?;
    read_back_without(federation, south).await
}

/// The Writer is only cut off, and its successor runs in another namespace.
async fn a_site_that_returns_after_all_gets_no_role(bed: Arc<Bed>) -> TestResult {
    let federation @ Federation { east: old, south, .. } = with_a_large_follower(&bed).await?;
    let (lost, version) = (old.site.identity(&bed, MEMBER).await?, next_version(federation).await?);
    bed.network.set_node_link("east-1", false)?;
    let mut new = sites::site(&bed, "north", 1);
    let endpoint = format!("http://{HOST_IP}:{}", sites::admin_port("south"));
    let entries = json!([{"name": "south", "zone": "south", "connection": {"adminApiEndpoint": endpoint}}]);
    json_patch::merge(
        &mut new.site.spec,
        &json!({"zone": "east", "layoutManagement": {"siteRole": "Writer"}, "remoteClusters": entries}),
    );
    sites::apply(&new, "5a").await?;
    says(&new, READY, "SiteLost", &lost).await?;
    follow(
        federation,
        SECTION,
        2,
        &[("west", "north"), ("east", "north"), ("IDENTITIES", &lost), ("24h", "10m")],
    )
    .await?;

    bed.network.set_node_link("east-1", true)?;
    says(old, READY, "SiteReplaced", "erase its disks").await?;
    declare_key(old).await?;
    let refused = async || {
        let message = old.kubectl("get garagekey backup -o jsonpath={.status.conditions[*].message}").await?;
        if message.contains("was declared lost") { Ok(()) } else { Err(message.into()) }
    };
    eventually("the site creates no key", refused).await?;
    stays_closed(old).await?;
    says(&new, READY, "Coordinated", "3 sites are connected").await?;
    assert!(south.wait_for("next").await?.contains("This site has the turn"));
    let layout = federation.layout().await?;
    assert!(layout["version"] == version && !layout.to_string().contains(&lost), "{layout}");
    Ok(())
}
