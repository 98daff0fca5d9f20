//! A Writer and a Follower of one Garage layout, each with its own control plane. Each repairs its own nodes, and learns about the
//! other only from Garage. Their GarageClusters have the same name and namespace, as they would with a shared Git repository.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::repairs::Launches;
use holdfast_tests::service::{VERIFY, answered};
use holdfast_tests::site::{Member, Pool, Site, condition, yaml};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::times::sleep;
use holdfast_tests::{Error, test};
use kube::ResourceExt as _;
use serde_json::{Value, json};
use tokio::sync::OnceCell;
use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// Two proofs that wait for each other, with one anti-entropy interval each.
const PROOF: Duration = Duration::from_secs(800);
const REPLICATED: &str = "FullyReplicated";

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Soak, two_sites_of_one_layout_are_told_apart_and_without_a_role_nothing_runs),
            test!(Soak, a_follower_waits_for_the_writer_and_each_repairs_only_its_own_nodes),
            test!(Soak, a_site_is_not_verified_while_a_node_of_another_site_is_unreachable),
        ],
    )
}

/// A site and its Kubernetes cluster.
struct Place {
    bed: Arc<Bed>,
    site: Site,
}

/// The second cluster, once the first test has started it.
static SOUTH: OnceCell<Arc<Bed>> = OnceCell::const_new();

/// North, which is the suite's own test environment, and south.
async fn places(bed: &Arc<Bed>) -> Result<[Place; 2], Error> {
    let south = async || bed.another("south", &bed::Options::default()).await.map(Arc::new);
    let south = SOUTH.get_or_try_init(south).await?.clone();
    Ok([
        Place { bed: bed.clone(), site: site("north", "south") },
        Place { bed: south, site: site("south", "north") },
    ])
}

fn site(zone: &str, other: &str) -> Site {
    let mut site = Site::new(assets::GARAGE);
    let nodes: Vec<String> = (1..=3).map(|number| format!("{zone}-{number}")).collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    site.pools = vec![Pool::new("fast", &nodes)];
    site.spec = json!({
        "zone": zone,
        "network": {
            "rpcPingTimeout": "2s", "rpcTimeout": "5s",
            "rpcSecretRef": {"name": "rpc", "key": "secret"},
        },
        "remoteClusters": [
            {"name": other, "zone": other, "connection": {"adminApiEndpoint": format!("http://{other}:3903")}},
        ],
    });
    site
}

async fn role(Place { bed, site }: &Place, role: &str) -> Result<(), Error> {
    let patch = json!({"spec": {"layoutManagement": {"siteRole": role}}}).to_string();
    let words = ["-n", &site.namespace, "patch", "garagecluster", &site.name, "--type=merge", "-p", &patch];
    bed.kubectl(&words).await.map(|_| ())
}

/// The three members of a site, running, and their identities.
async fn members(Place { bed, site }: &Place) -> Result<Vec<(Member, String)>, Error> {
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(1));
    loop {
        let mut known = Vec::new();
        for member in site.members(bed).await? {
            if let Ok(id) = site.identity(bed, &member.node).await {
                known.push((member, id));
            }
        }
        if known.len() == 3 {
            return Ok(known);
        }
        deadline.pause(format!("{} has no three members: {known:?}", site.spec["zone"])).await?;
    }
}

async fn two_sites_of_one_layout_are_told_apart_and_without_a_role_nothing_runs(bed: Arc<Bed>) -> TestResult {
    let places = places(&bed).await?;
    for Place { bed, site } in &places {
        for number in 1..=2 {
            let node = format!("{}-infra-{number}", site.spec["zone"].as_str().unwrap());
            bed.add_node(&node, &[("bed/role", "infra")]).await?;
        }
        bed.install(&["nodeSelector.bed/role=infra"]).await?;
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": site.namespace}});
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "rpc", "namespace": site.namespace},
            "stringData": {"secret": "5a".repeat(32)},
        });
        bed.apply(&yaml(&[namespace, secret])?).await?;
        site.prepare(bed).await?;
        bed.apply(&site.manifest()?).await?;
    }
    // Create the shared layout manually, because no operator does so without a site role. The roles match those of the pools, so
    // the Writer has nothing to change later.
    let (mut peers, mut roles, mut everybody) = (Vec::new(), Vec::new(), Vec::new());
    for place in &places {
        let Place { bed, site } = place;
        let uid = site.get(&bed.client).await?.uid().unwrap();
        for (member, id) in members(place).await? {
            peers.push(format!("{id}@{}:3901", member.ip));
            let tags = [
                format!("cluster:{}/{}", site.name, site.namespace),
                format!("cluster-uid:{uid}"),
                "tier:storage".to_owned(),
                "node-local-pool:fast".to_owned(),
                format!("kubernetes-node:{}", member.node),
            ];
            roles.push(json!({"id": id, "zone": site.spec["zone"], "capacity": 1_u64 << 30, "tags": tags}));
            everybody.push((site.clone(), member));
        }
    }
    let (site, first) = &everybody[0];
    site.admin_post(first, "ConnectClusterNodes", json!(peers)).await?;
    site.admin_post(first, "UpdateClusterLayout", json!({"roles": roles})).await?;
    site.admin_post(first, "ApplyClusterLayout", json!({"version": 1})).await?;
    let deadline = Deadline::new(3 * MINUTE, Duration::from_secs(1));
    for (site, member) in &everybody {
        loop {
            let health = site.admin_get(member, "GetClusterHealth").await?;
            if health["status"] == "healthy" && health["storageNodesUp"] == 6 {
                break;
            }
            deadline.pause(format!("{} says {health}", member.node)).await?;
        }
    }
    let members: Vec<Member> = everybody.into_iter().map(|(_, member)| member).collect();
    let load = Load::new(Arc::new(places[0].site.store(&members, "federated").await?));
    load.write(30, 40_000).await?;

    // Neither site knows whether it may start.
    for Place { bed, site } in &places {
        site.annotate(bed, VERIFY, Some("without-a-role")).await?;
        site.wait_reason(bed, REPLICATED, "SiteRoleUnset", STEP_TIMEOUT).await?;
    }
    for Place { bed, site } in &places {
        bed.wait_until_idle(site, STEP_TIMEOUT).await?;
        let redundancy = site.get(&bed.client).await?.data["status"]["redundancy"].clone();
        assert_eq!(redundancy.get("verification"), None, "{redundancy}");
        assert_eq!(redundancy["nodes"].as_array().map(Vec::len), Some(6), "{redundancy}");
        assert_eq!(site.launches(bed)?, Launches::default());
        site.annotate(bed, VERIFY, None).await?;
    }
    Ok(())
}

async fn a_follower_waits_for_the_writer_and_each_repairs_only_its_own_nodes(bed: Arc<Bed>) -> TestResult {
    let [north, south] = places(&bed).await?;
    role(&north, "Writer").await?;
    role(&south, "Follower").await?;
    for Place { bed, site } in [&north, &south] {
        site.wait(bed, "three of six nodes local", STEP_TIMEOUT, |object| {
            let redundancy = &object["status"]["redundancy"];
            let counts = &redundancy["storageNodes"];
            let fits = redundancy["scope"] == "Local" && counts["total"] == 6 && counts["local"] == 3;
            if fits { Ok(()) } else { Err(redundancy.to_string()) }
        })
        .await?;
    }
    north.site.annotate(&north.bed, VERIFY, Some("writer")).await?;
    north
        .site
        .wait(&north.bed, "the Writer's blocks turns", PROOF, |object| {
            let evidence = &object["status"]["redundancy"]["verification"]["evidence"];
            let scans = evidence["nodeStage"] == "Blocks" && evidence["stageLaunchedAt"].is_string();
            if scans { Ok(()) } else { Err(condition(object, REPLICATED).to_string()) }
        })
        .await?;
    assert_eq!(
        south.site.launches(&south.bed)?,
        Launches::default(),
        "the Writer repairs no node of the Follower"
    );

    // What is launched on the Writer's nodes is seen there.
    south.site.annotate(&south.bed, VERIFY, Some("follower")).await?;
    south.site.wait_reason(&south.bed, REPLICATED, "WaitingForOtherSite", STEP_TIMEOUT).await?;
    let deadline = Instant::now() + PROOF;
    while south.site.launches(&south.bed)? == Launches::default() {
        assert!(Instant::now() < deadline, "the Follower waits for good\n{}", south.bed.state().await);
        sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(
        north.site.launches(&north.bed)?.blocks,
        3,
        "the Follower began before the Writer had scanned its nodes"
    );

    for (Place { bed, site }, token, words) in [
        (&north, "writer", "3/6 federated storage nodes verified (writer-local)"),
        (&south, "follower", "3/6 federated storage nodes verified (follower-local)"),
    ] {
        let output: Value = site
            .wait(bed, "VerifiedLocal", PROOF, |object| {
                answered(object, token).map(|()| condition(object, REPLICATED).clone())
            })
            .await?;
        assert_eq!(output["reason"], "VerifiedLocal");
        assert!(output["message"].to_string().contains(words), "{output}");
        let launched = site.launches(bed)?;
        assert_eq!(launched.blocks, 3, "{launched:?}");
        assert!((3..=9).contains(&launched.tables), "{launched:?}");
        assert_eq!(site.deleted_block(bed)?, None);
    }
    Ok(())
}

async fn a_site_is_not_verified_while_a_node_of_another_site_is_unreachable(bed: Arc<Bed>) -> TestResult {
    let [Place { bed, site }, south] = places(&bed).await?;
    site.wait_reason(&bed, REPLICATED, "VerifiedLocal", PROOF).await?;
    let (launched, remote) = (site.launches(&bed)?, south.site.identity(&south.bed, "south-1").await?);

    south.bed.network.set_node_link("south-1", false)?;
    let awaited = format!("fast/south-1 of another site ({remote:.16}) to be up");
    site.wait(&bed, "a condition that names the remote node", STEP_TIMEOUT, |object| {
        let replicated = condition(object, REPLICATED);
        let waits = replicated["status"] == "False" && replicated["message"].to_string().contains(&awaited);
        if waits { Ok(()) } else { Err(replicated.to_string()) }
    })
    .await?;

    south.bed.network.set_node_link("south-1", true)?;
    site.wait_reason(&bed, REPLICATED, "VerifiedLocal", PROOF).await?;
    assert_eq!(site.launches(&bed)?, launched, "the return of a remote node starts no repair");
    Ok(())
}
