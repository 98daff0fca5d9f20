//! `kubectl holdfast rebuild` on the simulated kubelet. The suite `rebuild` is about something else: a site that lost its objects.

use std::sync::Arc;
use std::time::Duration;

use crate::disk_watch::full::three_full_disks_are_copied_to_larger_ones;
use crate::steps::{Admin, Result, WITHIN, eventually};
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::population::Population;
use holdfast_tests::site::{Pool, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};

const OBJECTS: usize = 20_000;
const REBUILD: &str = "garage.rajsingh.info/rebuild";
const CONDITION: &str = "MembersRebuilt";

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Soak, a_site_on_claims_changes_its_engine_its_class_and_its_size_under_load),
            test!(Soak, a_pool_changes_its_engine_although_a_turn_is_cancelled_and_the_site_is_pruned),
            // These are last, because they leave free volumes and another StorageClass.
            test!(Ci, a_paused_rebuild_leaves_each_member_on_its_own_engine_and_claims),
            test!(Ci, three_full_disks_are_copied_to_larger_ones),
        ],
    )
}

/// The engine of each running member, as Garage reports it, in the order of their Pods' names on claims and of their Nodes in a pool.
async fn engines(admin: &Admin) -> Result<Vec<&'static str>> {
    let mut members = admin.site.members(&admin.bed).await?;
    members.sort_by_key(|member| member.garage_node().map(str::to_owned));
    let mut all = Vec::new();
    for member in &members {
        let info = admin.site.admin_get(member, "GetNodeInfo?node=self").await?;
        let own = info["success"].as_object().and_then(|nodes| nodes.values().next()).ok_or("no answer")?;
        let engine = own["dbEngine"].as_str().unwrap_or_default().to_lowercase();
        all.push(["lmdb", "sqlite"].into_iter().find(|name| engine.starts_with(name)).ok_or(engine)?);
    }
    Ok(all)
}

async fn await_engines(admin: &Admin, wanted: [&str; 3]) -> Result<()> {
    let all = eventually("every member answers", async || {
        let all = engines(admin).await?;
        if all.len() == wanted.len() { Ok(all) } else { Err(format!("{all:?}").into()) }
    });
    assert_eq!(all.await?, wanted);
    Ok(admin.site.wait_up_within(&admin.bed, WITHIN).await?)
}

async fn pod_uids(admin: &Admin) -> Result<Vec<String>> {
    Ok(admin.site.members(&admin.bed).await?.into_iter().map(|member| member.uid).collect())
}

/// Waits until the templates no longer let the disks decide, and checks that this has outdated no Pod.
async fn await_plain_templates(admin: &Admin) -> Result<()> {
    let pods = pod_uids(admin).await?;
    eventually("the init container leaves the templates", async || {
        let workloads = admin.kubectl("get statefulsets,daemonsets -o json").await?;
        if workloads.contains("choose-engine") { Err("it is still there".into()) } else { Ok(()) }
    })
    .await?;
    admin.site.wait_reason(&admin.bed, "StorageRolloutReady", "Converged", WITHIN).await?;
    assert_eq!(pod_uids(admin).await?, pods);
    Ok(())
}

/// No status that the operator has written since the mark doubts the metadata, or refuses the spec.
fn assert_no_alarm(bed: &Bed, mark: u64) -> Result<()> {
    let writes = bed.operator_writes_since(mark)?;
    let statuses: Vec<String> = writes.iter().map(|(_, body)| body.to_string()).collect();
    assert!(statuses.iter().any(|status| status.contains(CONDITION)), "the audit log has no status");
    for word in ["MetadataMayBeLost", "suspectedLoss\":{", "UnsafeChange"] {
        assert_eq!(statuses.iter().find(|status| status.contains(word)), None, "{word}");
    }
    Ok(())
}

async fn populate(admin: &Admin, objects: usize) -> Result<Population> {
    let members = admin.site.members(&admin.bed).await?;
    Ok(Population::write(Arc::new(admin.site.store(&members, "objects").await?), objects).await?)
}

async fn read_back(admin: &Admin, population: &Population) -> Result<usize> {
    let members = admin.site.members(&admin.bed).await?;
    population.store().use_members(&members);
    Ok(population.verify().await?)
}

/// Evicts the Pod of a member on claims, and waits for the next one.
async fn evict(admin: &Admin, name: &str) -> Result<()> {
    let (site, bed) = (&admin.site, &admin.bed);
    let old = site.claim_member(bed, name).await?.uid;
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": format!("{name}-0")}})
            .to_string();
    let path = format!("/api/v1/namespaces/{}/pods/{name}-0/eviction", site.namespace);
    admin.wait_for("next").await?;
    let evict =
        async || Ok(bed.kubectl_with(&["create", "--raw", &path, "-f", "-"], Some(&eviction)).await?);
    eventually("the Pod is evicted", evict).await?;
    eventually("it has a new Pod", async || {
        if site.claim_member(bed, name).await?.uid == old { Err("it has the old one".into()) } else { Ok(()) }
    })
    .await
}

async fn a_site_on_claims_changes_its_engine_its_class_and_its_size_under_load(bed: Arc<Bed>) -> TestResult {
    let mut site = Site::on_claims(assets::GARAGE);
    site.spec = json!({"network": {"rpcTimeout": "10s"}});
    site.ensure_up(&bed).await?;
    let admin = Admin { bed: bed.clone(), site };
    let (site, names) = (&admin.site, [0, 1, 2].map(|ordinal| admin.site.garage_node(ordinal)));
    let population = populate(&admin, OBJECTS).await?;
    for node in &site.claim_nodes {
        claims::add_volumes_of(&bed, node, "second", "fast", [("metadata", 1), ("data", 2)]).await?;
    }
    refuses_bad_input(&admin).await?;

    // The clients use a member whose turn it is not, as they do through the Service.
    let mut load = Load::new(population.store().clone());
    load.store().set_endpoints(&[site.claim_member(&bed, &names[2]).await?.s3()]);
    load.run(Pace { object_size: 4_000, pause: Duration::from_millis(500), writers: 1 });
    let (mark, last_pod) = (bed.audit_mark()?, site.claim_member(&bed, &names[2]).await?.uid);

    let mut run =
        admin.start("rebuild --engine sqlite --storage-class fast --data-size 2Gi --yes --keep-waiting")?;
    run.prints("Rebuilding site-a-storage-0").await?;
    drop(run);
    eventually("the rebuild is paused", async || admin.run("rebuild --pause", 0).await).await?;
    let steps = admin.kill_operator_at_each_step(CONDITION, "Paused").await?;
    assert_eq!(steps[..7], ["Verify", "Hold", "SetAside", "NewDisks", "Release", "Replace", "Refill"]);
    let paused = site.wait_reason(&bed, CONDITION, "Paused", WITHIN).await?;
    assert_eq!(paused["message"], "1 of 3 members are rebuilt, and the rebuild is paused");
    assert!(admin.run("status", 0).await?.contains(&format!("remaining: {}, {}", names[1], names[2])));

    for name in &names[..2] {
        evict(&admin, name).await?;
        await_engines(&admin, ["sqlite", "lmdb", "lmdb"]).await?;
    }
    let second = site.claim_member(&bed, &names[1]).await?.node;
    assert!(!bed.disks.path(&second, &claims::path(FIRST, "metadata")).join("db.sqlite").exists());
    assert_eq!(site.claim_member(&bed, &names[2]).await?.uid, last_pod, "a rollout has restarted it");

    load.store().set_endpoints(&[site.claim_member(&bed, &names[0]).await?.s3()]);
    admin.run("withdraw rebuild-paused", 0).await?;
    admin.kill_operator_at_each_step(CONDITION, "Completed").await?;
    let output = admin.start("rebuild --yes --keep-waiting")?.ends(0).await?;
    println!("{output}");
    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    admin.wait_for("rebuild").await?;
    await_engines(&admin, ["sqlite"; 3]).await?;
    await_plain_templates(&admin).await?;
    assert_no_alarm(&bed, mark)?;
    let claims = "get pvc -o jsonpath={.items[*].spec.storageClassName}/{.items[*].status.capacity.storage}";
    assert_eq!(admin.kubectl(claims).await?, "fast fast fast fast fast fast/2Gi 2Gi 2Gi 1Gi 1Gi 1Gi");
    // The first layout, one version for the capacities, and one for each member.
    assert_eq!(site.admin_get(&site.members(&bed).await?[0], "GetClusterLayout").await?["version"], 5);

    for (node, (volume, _)) in site.claim_nodes.iter().flat_map(|node| claims::VOLUMES.map(|it| (node, it))) {
        assert!(
            output.contains(&format!(
                "may be deleted: kubectl delete persistentvolume {node}-{FIRST}-{volume}"
            ))
        );
        bed.disks.replace(node, &claims::path(FIRST, volume))?;
    }
    assert!(read_back(&admin, &population).await? >= OBJECTS);
    load.verify().await?;

    assert!(admin.run("rebuild --engine sqlite --yes", 0).await?.contains("already complete"));
    let spent = admin.edit(json!({"database": {"engine": "lmdb"}})).await.unwrap_err().to_string();
    assert!(spent.contains("V24") && spent.contains("its token is spent"), "{spent}");
    Ok(())
}

async fn a_reverted_request_leaves_nothing(admin: &Admin) -> Result<()> {
    for (token, class) in [(Some("typo"), "fsat"), (None, "local")] {
        let patch = json!({"metadata": {"annotations": {REBUILD: token}}, "spec": {"storage": {"data": {"storageClassName": class}}}});
        admin.kubectl(&format!("patch garagecluster site-a --type=merge --patch {patch}")).await?;
        eventually("the GarageNodes and the status follow", async || {
            let nodes = admin
                .kubectl("get garagenodes -o jsonpath={.items[*].spec.storage.data.storageClassName}")
                .await?;
            let record =
                admin.kubectl("get garagecluster site-a -o jsonpath={.status.memberRebuild}").await?;
            let follows = nodes == [class; 3].join(" ") && record.is_empty() == token.is_none();
            if follows { Ok(()) } else { Err(format!("{nodes} {record}").into()) }
        })
        .await?;
    }
    Ok(admin.site.wait_up_within(&admin.bed, WITHIN).await?)
}

async fn refuses_bad_input(admin: &Admin) -> Result<()> {
    for spec in [
        json!({"database": {"engine": "sqlite"}}),
        json!({"storage": {"data": {"storageClassName": "fast"}}}),
    ] {
        let refusal = admin.edit(spec).await.unwrap_err().to_string();
        assert!(refusal.contains("kubectl holdfast rebuild"), "{refusal}");
    }
    // The status shows the stored data some seconds after it was written.
    eventually("a size that is too small is refused", async || {
        let patch = json!({"metadata": {"annotations": {REBUILD: "small"}}, "spec": {"storage": {"data": {"size": "1Ki"}}}});
        let answer = admin.kubectl(&format!("patch garagecluster site-a --type=merge --dry-run=server --patch {patch}")).await;
        let answer = answer.unwrap_or_else(|refusal| refusal.to_string());
        if answer.contains("V35") && answer.contains("choose a larger size") { Ok(()) } else { Err(answer.into()) }
    })
    .await?;
    for (flags, code, words) in [
        ("--storage-class fsat --yes", 3, "there is no StorageClass \"fsat\"; use one of fast, local"),
        ("--engine fjall --yes", 2, "possible values"),
        ("--engine sqlite", 3, "add --yes"),
        ("--pause", 5, "no rebuild to pause"),
        ("--engine sqlite --dry-run", 0, "nothing was changed"),
    ] {
        eventually(flags, async || {
            let output = admin.run(&format!("rebuild {flags}"), code).await?;
            if output.contains(words) { Ok(()) } else { Err(output.into()) }
        })
        .await?;
    }
    assert!(
        !admin
            .kubectl("get garagecluster site-a -o jsonpath={.metadata.annotations}")
            .await?
            .contains(REBUILD)
    );
    Ok(())
}

async fn a_pool_changes_its_engine_although_a_turn_is_cancelled_and_the_site_is_pruned(
    bed: Arc<Bed>,
) -> TestResult {
    let mut site = Site::new(assets::GARAGE);
    "pools".clone_into(&mut site.namespace);
    site.pools = vec![Pool::new("fast", &["kn-11", "kn-12", "kn-13"])];
    site.spec = json!({"network": {"rpcTimeout": "10s"}, "database": {"lmdbMapSize": "512Mi"}});
    site.ensure_up(&bed).await?;
    let mut admin = Admin { bed: bed.clone(), site };
    let (population, mark) = (populate(&admin, 2_000).await?, bed.audit_mark()?);
    let (identity, path) = (admin.site.identity(&bed, "kn-11").await?, admin.site.pools[0].metadata());
    let metadata = |node: &str| bed.disks.path(node, &path);
    let aside = metadata("kn-11").join(format!("before-rebuild-{}", &identity[..16]));

    // A hold that is applied from a manifest keeps the turn from releasing its member.
    let mut run = admin.start("rebuild --engine sqlite --yes --keep-waiting")?;
    run.prints("Take the member out of service").await?;
    admin.apply_annotation("node-local-out-of-service", Some("fast/kn-11")).await?;
    drop(run);
    let is_aside =
        async || if aside.join("db.lmdb").exists() { Ok(()) } else { Err("it is in place".into()) };
    eventually("the database is set aside", is_aside).await?;
    admin.run("cancel --operation replace-disk --yes", 0).await?;
    admin.site.wait_reason(&bed, CONDITION, "Waiting", WITHIN).await?;
    admin.wait_for("release").await?;
    await_engines(&admin, ["lmdb"; 3]).await?;
    assert!(!aside.exists() && admin.site.identity(&bed, "kn-11").await? == identity);

    let mut run = admin.start("rebuild --yes --keep-waiting")?;
    run.prints("Rebuilding fast/kn-11").await?;
    run.prints("Take the member out of service").await?;
    admin.run("withdraw rebuild", 0).await?;
    assert!(run.ends(3).await?.contains("was withdrawn"));
    admin.site.wait_reason(&bed, CONDITION, "Incomplete", WITHIN).await?;
    admin.restart_all().await?;
    await_engines(&admin, ["sqlite", "lmdb", "lmdb"]).await?;

    // Nothing in this manifest shows that the site is partly rebuilt.
    admin.kubectl("delete garagecluster site-a --cascade=foreground --timeout=10m").await?;
    admin.site.spec["database"]["engine"] = json!("sqlite");
    bed.apply(&admin.site.manifest()?).await?;
    await_engines(&admin, ["sqlite", "lmdb", "lmdb"]).await?;
    let says_two = |object: &Value| {
        let message = condition(object, CONDITION)["message"].to_string();
        if message.contains("2 of 3 members (fast/kn-12, fast/kn-13)") { Ok(()) } else { Err(message) }
    };
    admin.site.wait(&bed, "the members that differ", WITHIN, says_two).await?;
    assert!(!metadata("kn-11").join("db.lmdb").exists() && !metadata("kn-12").join("db.sqlite").exists());

    let rebuilt = admin.site.identity(&bed, "kn-11").await?;
    let output =
        eventually("the rebuild ends", async || admin.run("rebuild --yes --keep-waiting", 0).await).await?;
    assert!(output.contains("before-rebuild-* on the Nodes of pool fast: may be deleted"), "{output}");
    assert_eq!(admin.site.identity(&bed, "kn-11").await?, rebuilt);
    await_engines(&admin, ["sqlite"; 3]).await?;
    await_plain_templates(&admin).await?;
    assert_no_alarm(&bed, mark)?;
    for node in admin.site.nodes() {
        let all = std::fs::read_dir(metadata(&node))?.collect::<std::io::Result<Vec<_>>>()?;
        let kept: Vec<_> =
            all.iter().filter(|it| it.file_name().to_string_lossy().starts_with("before-rebuild-")).collect();
        assert!(kept.len() == 1 && kept[0].path().join("db.lmdb").exists(), "{kept:?}");
        std::fs::remove_dir_all(kept[0].path())?;
    }
    assert!(read_back(&admin, &population).await? >= 2_000);
    Ok(())
}

async fn a_paused_rebuild_leaves_each_member_on_its_own_engine_and_claims(bed: Arc<Bed>) -> TestResult {
    let mut site = Site::on_claims(assets::GARAGE);
    "paused".clone_into(&mut site.namespace);
    site.claim_nodes = ["kn-21", "kn-22", "kn-23"].map(str::to_owned).to_vec();
    site.spec = json!({"network": {"rpcTimeout": "10s"}});
    site.ensure_up(&bed).await?;
    let admin = Admin { bed: bed.clone(), site };
    let (population, mark) = (populate(&admin, 1_000).await?, bed.audit_mark()?);
    let node = admin.site.claim_member(&bed, &admin.site.garage_node(0)).await?.node;
    claims::add_volumes_of(&bed, &node, "second", "fast", [("metadata", 1), ("data", 2)]).await?;
    refuses_bad_input(&admin).await?;
    a_reverted_request_leaves_nothing(&admin).await?;

    let mut run =
        admin.start("rebuild --engine sqlite --storage-class fast --data-size 2Gi --yes --keep-waiting")?;
    run.prints("Rebuilding site-a-storage-0").await?;
    eventually("the rebuild is paused", async || admin.run("rebuild --pause", 0).await).await?;
    assert!(run.ends(3).await?.contains("the rebuild is paused"));
    admin.site.wait_reason(&bed, CONDITION, "Paused", WITHIN).await?;
    evict(&admin, &admin.site.garage_node(1)).await?;
    await_engines(&admin, ["sqlite", "lmdb", "lmdb"]).await?;
    assert_no_alarm(&bed, mark)?;
    let classes = admin.kubectl("get pvc -o jsonpath={.items[*].spec.storageClassName}").await?;
    assert_eq!(classes, "fast local local fast local local");
    assert!(read_back(&admin, &population).await? >= 1_000);
    Ok(())
}
