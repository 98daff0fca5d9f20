//! Unverified holds after a disk or a machine fails. The member is broken, so no proof that includes it can complete.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::service::{HOLD, REPLACE, VERIFY};
use holdfast_tests::site::{Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};

/// The timeout of a proof, with short waits on a busy machine.
const PROOF: Duration = Duration::from_secs(600);
/// The timeout of one step of a hold or a refill.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// Too large for Garage to store inline, so each object has one block.
const OBJECT: usize = 40_000;

const OUT_OF_SERVICE: &str = "NodeLocalOutOfService";
const POOLS: &str = "NodeLocalPoolsReady";
const REPLICATED: &str = "FullyReplicated";

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Soak, a_damaged_database_is_serviced_without_a_proof_and_every_object_reads_back),
            test!(Soak, a_machine_without_power_is_held_and_its_disk_is_kept_until_it_was_seen_to_end),
            test!(Soak, a_machine_is_gone_and_the_next_one_has_another_name),
        ],
    )
}

fn site() -> Site {
    let mut site = Site::new(assets::GARAGE);
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    site
}

/// Runs the plugin in the site's namespace.
async fn run_plugin(
    bed: &Bed,
    site: &Site,
    words: &str,
) -> Result<(Option<i32>, String), holdfast_tests::Error> {
    let mut line: Vec<&str> = words.split(' ').collect();
    line.extend(["-n", &site.namespace]);
    let output = bed.plugin(&line).await?;
    Ok((output.code, output.out + &output.err))
}

async fn a_damaged_database_is_serviced_without_a_proof_and_every_object_reads_back(
    bed: Arc<Bed>,
) -> TestResult {
    bed.ensure_operator().await?;
    let site = site();
    site.bring_up(&bed).await?;
    let members = site.members(&bed).await?;
    let mut load = Load::new(Arc::new(site.store(&members[..2], "night").await?));
    load.write(100, OBJECT).await?;
    site.verify(&bed, "before-the-night", PROOF).await?;
    let identity = site.identity(&bed, "kn-3").await?;

    let metadata = site.pools[0].metadata();
    let database = format!("{metadata}/db.lmdb/data.mdb");
    bed.disks.damage("kn-3", &database)?;
    load.run(Pace { writers: 1, object_size: OBJECT, pause: Duration::from_millis(200) });
    // Garage either reports the member as healthy or crashes at each start. In both cases, the report names the member.
    let is_named = |object: &Value| {
        let reported = condition(object, POOLS);
        let named = reported["message"].as_str().is_some_and(|message| message.contains("fast/kn-3"));
        if reported["status"] == "False" && named { Ok(()) } else { Err(reported.to_string()) }
    };
    let what = "the broken member in NodeLocalPoolsReady";
    if site.wait(&bed, what, Duration::from_secs(90), is_named).await.is_err() {
        // The damage spared the tables that Garage's workers read, so the member only misses writes (G18).
        bed.disks.damage_every_page("kn-3", &database)?;
        site.wait(&bed, what, STEP_TIMEOUT, is_named).await?;
    }

    // A planned hold waits, and names the alternative.
    site.annotate(&bed, HOLD, Some("fast/kn-3")).await?;
    site.wait(&bed, "the way out in the hold's condition", STEP_TIMEOUT, |object| {
        let reported = condition(object, OUT_OF_SERVICE);
        let advises = reported["message"].as_str().is_some_and(|message| message.contains("--unverified"));
        if advises { Ok(()) } else { Err(reported.to_string()) }
    })
    .await?;
    let (code, reported) =
        run_plugin(&bed, &site, &format!("hold {} kn-3 --unverified --yes", site.name)).await?;
    assert_eq!(code, Some(0), "{reported}");
    let (code, reported) =
        run_plugin(&bed, &site, &format!("wait {} --for hold --timeout 5m", site.name)).await?;
    assert_eq!((code, reported.contains("Stopped")), (Some(3), true), "{reported}");
    site.wait_reason(&bed, POOLS, "OutOfService", STEP_TIMEOUT).await?;

    // The others had all data when it failed. Once they are proven without it, its disk may be wiped.
    site.annotate(&bed, VERIFY, Some("the-others")).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "SafeToService", PROOF).await?;
    assert_eq!(condition(&site.get(&bed.client).await?.data, REPLICATED)["reason"], "Partial");

    // Only its database is removed. The identity and the blocks stay.
    bed.disks.put_aside("kn-3", &format!("{metadata}/db.lmdb"))?;
    let (code, reported) = run_plugin(&bed, &site, &format!("release {}", site.name)).await?;
    assert_eq!(code, Some(0), "{reported}");
    site.wait_reason(&bed, OUT_OF_SERVICE, "InService", STEP_TIMEOUT).await?;
    assert_eq!(site.identity(&bed, "kn-3").await?, identity);
    let report = load.stop().await;
    assert!(report.failures.is_empty(), "{:?}", report.failures);
    site.verify(&bed, "after-the-night", PROOF).await?;
    let back = site.member(&bed, "kn-3").await?;
    load.store().set_endpoints(&[back.s3()]);
    assert!(load.verify().await? >= 100);
    Ok(())
}

async fn a_machine_without_power_is_held_and_its_disk_is_kept_until_it_was_seen_to_end(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    site.ensure_up(&bed).await?;
    let members = site.members(&bed).await?;
    let load = Load::new(Arc::new(site.store(&members[..1], "dark").await?));
    load.write(20, OBJECT).await?;
    // The site has not been proven since the last disk maintenance.
    let machine = bed.agent("kn-2")?;
    machine.power_off().await;
    site.wait_reason(&bed, POOLS, "NodeNotReady", STEP_TIMEOUT).await?;
    let (_, output) = run_plugin(&bed, &site, "status").await?;
    assert!(output.lines().next().unwrap().contains("Node kn-2 of member fast/kn-2 is down"), "{output}");
    assert!(!output.contains("next: Wait") && !output.contains("holdfast verify"), "{output}");
    let (code, output) =
        run_plugin(&bed, &site, &format!("hold {} kn-2 --unverified --yes", site.name)).await?;
    assert_eq!(code, Some(0), "{output}");
    site.wait_reason(&bed, OUT_OF_SERVICE, "TerminationUnconfirmed", STEP_TIMEOUT).await?;
    // The machine boots with new disks, but Garage does not start on it.
    let old = site.identity(&bed, "kn-2").await?;
    site.swap_disks(&bed, "kn-2")?;
    machine.power_on();
    site.wait_reason(&bed, OUT_OF_SERVICE, "Stopped", STEP_TIMEOUT).await?;
    assert!(site.members(&bed).await?.iter().all(|member| member.node != "kn-2"));

    let (code, output) = run_plugin(&bed, &site, &format!("release {}", site.name)).await?;
    assert_eq!(code, Some(0), "{output}");
    site.wait_reason(&bed, OUT_OF_SERVICE, "DifferentIdentity", STEP_TIMEOUT).await?;
    site.annotate(&bed, REPLACE, Some(&format!("fast/kn-2/{old}"))).await?;
    site.wait_reason(&bed, "NodeLocalIdentityReplaced", "Replaced", STEP_TIMEOUT).await?;
    site.verify(&bed, "after-the-dark", PROOF).await?;
    load.store().set_endpoints(&[site.member(&bed, "kn-2").await?.s3()]);
    assert_eq!(load.verify().await?, 20);
    Ok(())
}

/// Follows the runbook for a machine whose successor has another name. Then the old machine returns.
async fn a_machine_is_gone_and_the_next_one_has_another_name(bed: Arc<Bed>) -> TestResult {
    let mut site = site();
    site.ensure_up(&bed).await?;
    let members = site.members(&bed).await?;
    let load = Load::new(Arc::new(site.store(&members[..1], "moved").await?));
    load.write(40, OBJECT).await?;
    let old = site.identity(&bed, "kn-2").await?;
    let machine = bed.agent("kn-2")?;
    machine.power_off().await;
    let mut next = site.clone();
    next.pools[0].nodes = vec!["kn-4".to_owned()];
    next.prepare(&bed).await?;
    bed.kubectl(&["delete", "node", "kn-2"]).await?;
    let advises = |words: String| {
        move |object: &Value| {
            let reported = condition(object, POOLS);
            let message = reported["message"].as_str().unwrap_or_default();
            if message.contains(&words) { Ok(message.to_owned()) } else { Err(reported.to_string()) }
        }
    };
    site.wait(&bed, "the annotation to set", STEP_TIMEOUT, advises(format!("{REPLACE}=fast/kn-2/{old}")))
        .await?;

    let (code, reported) = run_plugin(&bed, &site, &format!("replace {} fast/kn-2 --yes", site.name)).await?;
    assert_eq!(code, Some(0), "{reported}");
    let (code, reported) =
        run_plugin(&bed, &site, &format!("wait {} --for replacement --timeout 5m", site.name)).await?;
    assert_eq!((code, reported.contains("Replaced")), (Some(0), true), "{reported}");
    site.pools[0].nodes = ["kn-1", "kn-3", "kn-4"].map(str::to_owned).into();
    site.wait_up(&bed).await?;
    let nodes = "jsonpath={.items[*].spec.kubernetesNodeName}";
    let nodes = bed.kubectl(&["-n", &site.namespace, "get", "garagenodes", "-o", nodes]).await?;
    assert_eq!(nodes, "kn-1 kn-3 kn-4", "whose records there are");

    // It has everything, and can be serviced like any other member.
    site.verify(&bed, "after-the-move", PROOF).await?;
    load.store().set_endpoints(&[site.member(&bed, "kn-4").await?.s3()]);
    assert_eq!(load.verify().await?, 40);
    let (code, reported) = run_plugin(&bed, &site, &format!("hold {} kn-4", site.name)).await?;
    assert_eq!(code, Some(0), "{reported}");
    site.wait_reason(&bed, OUT_OF_SERVICE, "SafeToService", STEP_TIMEOUT).await?;
    let (code, reported) = run_plugin(&bed, &site, &format!("release {}", site.name)).await?;
    assert_eq!(code, Some(0), "{reported}");
    site.wait_reason(&bed, OUT_OF_SERVICE, "InService", STEP_TIMEOUT).await?;

    // The old disk gets no role, and following the condition's advice removes the machine again.
    machine.power_on();
    let refusal = format!("replaced or removed ({old:.16})");
    let advice = site.wait(&bed, "the old disk named", STEP_TIMEOUT, advises(refusal)).await?;
    assert!(!site.role_ids(&site.member(&bed, "kn-1").await?).await?.contains(&old));
    let command = advice.split('`').nth(1).ok_or_else(|| format!("no command in: {advice}"))?;
    bed.shell(&format!("{command} --yes")).await?;
    let (code, reported) =
        run_plugin(&bed, &site, &format!("wait {} --for removal --timeout 5m", site.name)).await?;
    assert_eq!(code, Some(0), "{reported}");
    bed.kubectl(&["label", "node", "kn-2", &format!("{}-", site.pools[0].label())]).await?;
    site.wait_up(&bed).await?;
    Ok(())
}
