//! A proof under constant client traffic completes, but not before the missing data is restored.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use holdfast_tests::bed::{self, Bed, Disks, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Pace, content};
use holdfast_tests::site::{POLL_INTERVAL, Pool, Site};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::times::let_pass;
use holdfast_tests::{Error, test};
use serde_json::json;

/// The timeout of a proof, with short waits on a busy machine.
const PROOF: Duration = Duration::from_secs(600);

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Soak, sites_of_the_newest_and_the_oldest_garage_come_up),
            test!(Soak, a_site_that_is_written_to_all_the_time_is_proven_on_the_newest_and_the_oldest_garage),
            test!(Soak, unfinished_uploads_are_ended_only_after_a_proof_has_synced_the_tables),
        ],
    )
}

async fn sites_of_the_newest_and_the_oldest_garage_come_up(bed: Arc<Bed>) -> TestResult {
    bed.ensure_operator().await?;
    let sites: Vec<Site> = assets::garages().into_iter().enumerate().map(|(at, it)| site(at, it)).collect();
    try_join_all(sites.iter().map(|site| site.bring_up(&bed))).await?;
    Ok(())
}

async fn a_site_that_is_written_to_all_the_time_is_proven_on_the_newest_and_the_oldest_garage(
    bed: Arc<Bed>,
) -> TestResult {
    let (newest, oldest) = (site(0, assets::GARAGE), site(1, assets::OLDEST_GARAGE));
    tokio::try_join!(proven_under_load(&bed, &newest), proven_under_load(&bed, &oldest))?;
    Ok(())
}

fn site(number: usize, garage: &str) -> Site {
    let mut site = Site::new(garage);
    (site.namespace, site.name) = (format!("objects-{number}"), format!("site-{number}"));
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "5s"}});
    let nodes: Vec<String> = (1..=3).map(|node| format!("kn-{number}{node}")).collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    site.pools = vec![Pool::new(&format!("fast-{number}"), &nodes)];
    site
}

/// Shows what missing-block.md warns of. A node that was down during an upload considers it unfinished until it has synced. Garage
/// finds unfinished uploads from each node's own view, and aborting one deletes the object everywhere, although it was
/// acknowledged.
async fn unfinished_uploads_are_ended_only_after_a_proof_has_synced_the_tables(bed: Arc<Bed>) -> TestResult {
    let site = site(0, assets::GARAGE);
    let members = site.members(&bed).await?;
    let (writes, stale) = (&members[0], &members[1]);
    let store = site.store(&members, "uploads").await?;
    let content = content("an-object", 3 << 20);
    let bucket = site.admin_get(stale, "GetBucketInfo?globalAlias=uploads").await?;
    let bucket = bucket["id"].as_str().ok_or("the bucket has no id")?;
    let end = async || -> Result<serde_json::Value, Error> {
        let all = json!({"bucketId": bucket, "olderThanSecs": 0});
        Ok(site.admin_post(stale, "CleanupIncompleteUploads", all).await?["uploadsDeleted"].clone())
    };
    let keep_apart = |apart: bool| bed.network.isolate(&writes.uid, &stale.uid, apart);
    for synced in [false, true] {
        let key = format!("synced-{synced}");
        let once_it_knows = async {
            let deadline = Deadline::new(PROOF, POLL_INTERVAL);
            while let Err(unknown) =
                site.admin_get(stale, &format!("InspectObject?bucketId={bucket}&key={key}")).await
            {
                deadline.pause(unknown).await?;
            }
            if synced { bed.network.set_pod_link(&stale.uid, false) } else { keep_apart(true) }
        };
        store.put_around(writes.s3(), &key, &content, once_it_knows).await?;
        if synced {
            // Longer than Garage waits for its answers.
            let_pass(Duration::from_secs(15)).await;
            bed.network.set_pod_link(&stale.uid, true)?;
            site.wait_up_within(&bed, PROOF).await?;
            site.verify(&bed, "before-uploads-are-ended", PROOF).await?;
            assert_eq!(end().await?, 0);
            assert_eq!(store.get_at(writes.s3(), &key).await?, content);
        } else {
            // Keep them partitioned until the end: a connection survives a short cut and delivers late, and a read repairs the
            // nodes that it queries.
            assert_eq!(store.get_at(writes.s3(), &key).await?, content);
            assert_eq!(end().await?, 1, "Garage asks the others too: the warning can go");
            let gone = store.get_at(writes.s3(), &key).await.unwrap_err().to_string();
            assert!(gone.contains("404"), "{gone}");
            keep_apart(false)?;
            site.wait_up_within(&bed, PROOF).await?;
        }
    }
    Ok(())
}

/// Without the operator's protection, the same return loses the object, as the suite `bed` shows.
pub(crate) async fn a_member_that_was_without_power_for_days_undoes_nothing_on_the_newest_and_the_oldest_garage(
    bed: Arc<Bed>,
) -> TestResult {
    sites_of_the_newest_and_the_oldest_garage_come_up(bed.clone()).await?;
    let one = async |number: usize, garage: &str| -> TestResult {
        let site = site(number, garage);
        let members = site.members(&bed).await?;
        let isolated = &members[2];
        let store = site.store(&members[..1], "away").await?;
        let agent = bed.agent(&isolated.node)?;
        store.finish_without(&agent, "finished").await?;
        agent.set_clock(3)?;
        agent.power_on();
        site.wait_up_within(&bed, PROOF).await?;
        // Any loss would occur within seconds after the member reaches the others.
        let_pass(Duration::from_secs(10)).await;
        store.get("finished").await?;

        let logs = agent.pod(&site.namespace, &isolated.pod).ok_or("its Pod is gone")?.containers;
        let log_of = |name: &str| -> Result<String, Error> {
            let log = logs.iter().find(|container| container.name == name).and_then(|it| it.log.as_ref());
            let log = log.ok_or_else(|| Error::other(format!("{name} did not run")))?;
            std::fs::read_to_string(log).map_err(|error| Error::other(error.to_string()))
        };
        let before = log_of("postpone-lifecycle")?;
        assert!(before.contains("resumes after"), "{before}");
        let garage = log_of("garage")?;
        assert!(!garage.contains("Lifecycle"), "{garage}");
        Ok(())
    };
    try_join_all(assets::garages().into_iter().enumerate().map(|(at, garage)| one(at, garage))).await?;
    Ok(())
}

async fn proven_under_load(bed: &Arc<Bed>, site: &Site) -> TestResult {
    let members = site.members(bed).await?;
    let mut load = Load::new(Arc::new(site.store(&members, "traffic").await?));
    load.write(40, 40_000).await?;
    load.run(Pace { object_size: 8 << 10, pause: Duration::from_millis(40), writers: 3 });

    // Files disappear from a disk, which no passive check detects.
    let blocks = bed.disks.blocks(&members[0].node, &site.pools[0].data())?;
    let lost: Vec<_> = blocks.into_iter().step_by(4).collect();
    assert!(lost.len() >= 10, "{} blocks", lost.len());
    for block in &lost {
        Disks::remove_block(block)?;
    }
    let before = load.report().written;
    site.verify(bed, "while-clients-write", PROOF).await?;
    let missing = lost.iter().filter(|block| !block.exists()).count();
    assert_eq!(missing, 0, "True, and {missing} of {} blocks are missing", lost.len());

    let report = load.stop().await;
    assert!(report.written > before + 100, "that was no load: {report:?}");
    assert_eq!((report.wrong, report.failed_puts, report.failed_gets), (0, 0, 0), "{report:?}");
    load.verify().await?;
    Ok(())
}
