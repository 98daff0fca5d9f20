//! A proof never deletes blocks whose metadata may be lost.

use holdfast_crds::reports::databases::{DatabaseRecord, LossSign};
use rstest::rstest;

use super::*;
use crate::observe::{GarageView, Partition, Role};

const LOST: &str = "MetadataMayBeLost";
const GIB: u64 = 1 << 30;

fn blocks_launched(w: &World) -> usize {
    launched_on(w, RepairKind::Blocks).len()
}

#[test]
fn empty_databases_end_a_valid_proof_and_get_no_blocks_repair() {
    for (other_engine, finding) in [(true, "runs sqlite instead of lmdb"), (false, "lost more than half")] {
        let mut w = verified();
        w.garage.empty_databases(other_engine);
        w.run(120, 60).unwrap();
        assert_eq!((w.reason(), w.phase()), (LOST, Phase::Idle));
        // New writes outgrow the record, and every node restarts again.
        for _ in 0..8 {
            w.garage.write();
            w.run(60, 60).unwrap();
        }
        for x in 0..3 {
            w.garage.kill(x);
            w.garage.start(x, true);
        }
        w.request("two");
        w.run(7200, 60).unwrap();
        assert_eq!((w.reason(), blocks_launched(&w)), (LOST, 0));
        let reported = message(&w);
        assert!(reported.starts_with("Do not wipe") && reported.contains(finding), "{reported}");
        assert!(
            reported
                .contains("-n objects garagecluster site-a garage.rajsingh.info/accept-metadata-loss=loss-")
        );
    }
}

#[test]
fn a_node_that_returns_and_syncs_new_writes_does_not_count_as_restored() {
    let mut w = verified();
    w.garage.empty_databases(false);
    w.run(120, 60).unwrap();
    w.garage.kill(1);
    for _ in 0..4 {
        w.garage.write();
        w.run(60, 60).unwrap();
    }
    w.garage.start(1, true);
    w.garage.nodes[1].items = w.garage.nodes[0].items;
    w.request("two");
    w.run(3600, 60).unwrap();
    assert_eq!((w.reason(), blocks_launched(&w)), (LOST, 0));
}

#[test]
fn the_proof_continues_once_the_old_databases_are_back() {
    for other_engine in [false, true] {
        let mut w = verified();
        w.garage.empty_databases(other_engine);
        w.request("two");
        w.run(600, 60).unwrap();
        w.garage.restore_databases();
        until(&mut w, Phase::Verified, 60);
        assert!(w.garage.nodes.iter().all(|node| node.blocks == 0b111));
    }
}

#[test]
fn a_proof_that_waited_for_its_metadata_is_not_reported_as_stalled_when_it_continues() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::SyncingMetadata, 60);
    w.garage.empty_databases(true);
    w.run(7200, 60).unwrap();
    assert_eq!(w.reason(), LOST);
    w.garage.restore_databases();
    for _ in 0..10 {
        w.run(20, 20).unwrap();
        assert_ne!(w.reason(), "Stalled", "{}", message(&w));
    }
    until(&mut w, Phase::Verified, 60);
}

#[test]
fn a_code_accepts_one_loss_and_no_later_one() {
    let mut w = verified();
    w.garage.empty_databases(false);
    w.garage.advance(60);
    w.garage.write();
    w.request("two");
    w.site.accepted_loss = Some("true".to_owned());
    w.run(600, 60).unwrap();
    assert_eq!(w.reason(), LOST);
    w.accept_loss();
    until(&mut w, Phase::Verified, 60);
    assert!(w.garage.nodes.iter().all(|node| node.blocks == 0b1000), "the deletion was wanted");

    // The same counts as the first time, and the annotation is still there.
    w.garage.write();
    w.garage.write();
    w.run(60, 60).unwrap();
    w.garage.empty_databases(false);
    w.garage.advance(60);
    w.garage.write();
    w.request("three");
    w.run(3600, 60).unwrap();
    assert_eq!((w.reason(), blocks_launched(&w)), (LOST, 0));
}

#[test]
fn a_single_emptied_node_is_refilled_before_any_blocks_repair() {
    let mut w = verified();
    w.garage.kill(1);
    w.garage.nodes[1].items = 0;
    w.garage.start(1, true);
    w.run(60, 60).unwrap();
    assert_eq!(w.reason(), LOST);
    w.request("two");
    w.run(60, 60).unwrap();
    assert_eq!(w.reason(), "Verifying");
    until(&mut w, Phase::Verified, 60);
    assert_eq!((w.garage.nodes[1].blocks, w.site.accepted_loss), (0b111, None));
}

#[test]
fn a_site_without_blocks_is_proven_without_a_blocks_repair() {
    let mut w = world();
    w.garage.acknowledged = 0;
    // Nothing tells these few files from a new site's empty disk.
    w.garage.nodes.iter_mut().for_each(|node| node.items = 0);
    w.request("one");
    until(&mut w, Phase::Verified, 60);
    assert_eq!(blocks_launched(&w), 0);
    assert!(w.garage.nodes.iter().all(|node| node.blocks == 0b111));
    assert!(message(&w).contains("references no block"), "{}", message(&w));
}

/// A site whose observations the test edits.
struct Edited {
    w: World,
    /// Whether the metadata is on the data file system.
    shared: bool,
    /// When the oldest bucket was created, if Garage reports it.
    oldest_bucket: Option<i64>,
    /// The node whose scrub is running.
    scrubbing: Option<usize>,
    message: String,
}

impl Edited {
    fn new(shared: bool) -> Self {
        Self { w: world(), shared, oldest_bucket: None, scrubbing: None, message: String::new() }
    }

    /// One reconcile in which every node has these blocks, references and GiB in use of 1,000.
    fn sees(&mut self, blocks: u64, block_refs: u64, used: u64) -> Option<LossSign> {
        let shared = self.shared;
        self.with(|view| {
            for database in view.databases.values_mut() {
                (database.sizes.blocks, database.sizes.block_refs) = (blocks, block_refs);
                database.sizes.buckets = u64::from(block_refs > 0);
            }
            for node in view.core.as_mut().unwrap().nodes.values_mut() {
                node.data_partition = Some(Partition { available: (1000 - used) * GIB, total: 1000 * GIB });
                if shared {
                    node.metadata_partition = node.data_partition;
                }
            }
        })
    }

    fn with(&mut self, edit: impl FnOnce(&mut GarageView)) -> Option<LossSign> {
        let w = &mut self.w;
        w.garage.advance(60);
        let mut view = observe(&mut w.garage, true, ReadFault::None);
        view.oldest_bucket = self.oldest_bucket.map(time);
        let workers = self.scrubbing.and_then(|x| view.workers.get_mut(&identity(x))?.as_mut().ok());
        for worker in workers.into_iter().flatten().filter(|worker| worker.name == "Block scrub worker") {
            (worker.progress, worker.freeform) = (Some("1.00%".to_owned()), Vec::new());
        }
        edit(&mut view);
        let step = step(&w.site, &view, w.stored.as_ref(), time(w.garage.now), &w.settings);
        w.stored = step.redundancy;
        self.message.clone_from(&step.condition.as_ref().unwrap().message);
        let sign = self.records().iter().find_map(|r| Some(r.suspected_loss.as_ref()?.sign));
        assert_eq!(sign.is_some(), step.condition.unwrap().reason == Reason::MetadataMayBeLost);
        sign
    }

    fn records(&self) -> &[DatabaseRecord] {
        &self.w.stored.as_ref().unwrap().databases
    }

    fn restart(&mut self) {
        self.w.site.pods.values_mut().for_each(|pod| pod.restarts += 1);
    }
}

#[rstest]
#[case::the_pod_still_shows_the_old_process(true, -1, None)]
#[case::the_pod_shows_no_process(false, -1, None)]
#[case::it_started_during_the_reconcile(true, 5, None)]
#[case::it_started_after_new_writes(true, 30, Some(LossSign::Shrunk))]
#[case::it_started_long_before_them(true, -120, Some(LossSign::Shrunk))]
fn databases_that_are_back_before_the_status_of_their_pods_end_the_suspicion(
    #[case] is_shown_running: bool,
    #[case] started_after_the_leap: i64,
    #[case] sign: Option<LossSign>,
) {
    let mut site = Edited::new(true);
    site.w.site.replication_factor = Some(3);
    assert_eq!(site.sees(1000, 1000, 500), None);
    site.restart();
    assert_eq!(site.sees(0, 0, 500), Some(LossSign::Shrunk));

    let pods = site.w.site.pods.clone();
    site.w.site.pods.retain(|_, _| is_shown_running);
    assert_eq!(site.sees(1000, 1000, 500), Some(LossSign::Shrunk), "growth alone may be new writes");
    site.w.site.pods = pods;
    site.restart();
    let started_at = time(site.w.garage.now + started_after_the_leap);
    site.w.site.pods.values_mut().for_each(|pod| pod.started_at = Some(started_at));
    assert_eq!(site.sees(1000, 1000, 500), sign);
}

#[test]
fn a_restart_that_shows_long_after_a_leap_does_not_end_the_suspicion() {
    let mut site = Edited::new(true);
    assert_eq!(site.sees(1000, 1000, 500), None);
    site.restart();
    for blocks in [0, 1000] {
        assert_eq!(site.sees(blocks, blocks, 500), Some(LossSign::Shrunk));
    }
    let started_at = time(site.w.garage.now);
    assert_eq!(site.sees(1000, 1000, 500), Some(LossSign::Shrunk));
    site.restart();
    site.w.site.pods.values_mut().for_each(|pod| pod.started_at = Some(started_at));
    assert_eq!(site.sees(1000, 1000, 500), Some(LossSign::Shrunk));
}

#[test]
fn switching_back_after_a_conversion_does_not_accept_the_stale_database_as_intact() {
    for (converted, sign) in [(1100, Some(LossSign::EngineChanged)), (3, None)] {
        let mut site = Edited::new(true);
        let mut runs = |engine: &str, blocks: u64| {
            site.restart();
            site.with(|view| {
                for database in view.databases.values_mut() {
                    database.engine = Some(engine.to_owned());
                    (database.sizes.blocks, database.sizes.block_refs) = (blocks, blocks);
                }
            })
        };
        assert_eq!(runs("lmdb", 1000), None);
        assert_eq!(runs("sqlite", converted), Some(LossSign::EngineChanged));
        assert_eq!(runs("lmdb", 1000), sign);
        assert_eq!(runs("lmdb", 1000), sign);
    }
}

#[test]
fn a_refilled_database_is_compared_with_its_peers_when_objects_were_deleted_meanwhile() {
    let mut site = Edited::new(true);
    site.w.site.replication_factor = Some(3);
    assert_eq!(site.sees(100, 100, 500), None);
    let mut sees = |own: u64, peers: u64| {
        site.with(|view| {
            for (index, database) in view.databases.values_mut().enumerate() {
                let count = if index == 0 { own } else { peers };
                (database.sizes.blocks, database.sizes.block_refs) = (count, count);
            }
            for node in view.core.as_mut().unwrap().nodes.values_mut() {
                node.data_partition = Some(Partition { available: 500 * GIB, total: 1000 * GIB });
            }
        })
    };
    assert_eq!(sees(0, 52), Some(LossSign::Shrunk));
    assert_eq!(sees(20, 52), Some(LossSign::Shrunk));
    assert_eq!(sees(49, 50), None);
}

#[test]
fn deletions_explain_a_smaller_database_on_a_disk_that_was_refilled() {
    let mut site = Edited::new(false);
    for (blocks, used) in [(500_000, 10), (500_000, 500), (100_000, 130)] {
        assert_eq!(site.sees(blocks, blocks, used), None, "{blocks} blocks, {used} GiB");
    }
}

#[test]
fn deleted_objects_are_no_loss() {
    // Followed closely: the blocks go first, their references a day later.
    let mut site = Edited::new(true);
    for (blocks, refs) in [(100_000, 100_000), (10, 100_000), (10, 10)] {
        site.restart();
        assert_eq!(site.sees(blocks, refs, 500), None);
    }
    // Not observed for days: the data disk is emptier too.
    let mut site = Edited::new(false);
    assert_eq!(site.sees(500_000, 500_000, 500), None);
    site.restart();
    assert_eq!(site.sees(100_000, 100_000, 130), None);
    // Only `verify` knows that it is the same process.
    let mut site = Edited::new(true);
    site.w.site.alone = true;
    assert_eq!(site.sees(100_000, 100_000, 500), None);
    assert_eq!(site.sees(10, 10, 500), None);
}

#[test]
fn earlier_deletions_do_not_explain_a_loss() {
    let mut site = Edited::new(true);
    assert_eq!(site.sees(500_000, 500_000, 500), None);
    assert_eq!(site.sees(10, 10, 150), Some(LossSign::Shrunk));
}

#[test]
fn the_record_is_lowered_neither_by_a_loss_nor_by_several_small_ones() {
    let mut site = Edited::new(true);
    for (blocks, sign) in [(1000, None), (700, None), (510, None), (400, Some(LossSign::Shrunk))] {
        // The Pods show no restart: their status lags.
        assert_eq!(site.sees(blocks, blocks, 500), sign);
        assert!(site.records().iter().all(|record| record.intact.as_ref().unwrap().blocks == 1000));
    }
}

#[test]
fn without_a_record_a_data_disk_that_the_database_cannot_account_for_is_a_loss() {
    for (blocks, used, sign) in [
        (0, 400, Some(LossSign::UnaccountedData)),
        (50, 400, Some(LossSign::UnaccountedData)),
        (40_000, 400, None),
        (0, 51, None),
    ] {
        assert_eq!(Edited::new(false).sees(blocks, blocks, used), sign, "{blocks} blocks, {used} GiB");
    }
    let mut site = Edited::new(false);
    assert!(site.sees(50, 50, 400).is_some());
    site.restart();
    assert_eq!(site.sees(400_000, 400_000, 400), None, "the old database is back");
}

#[test]
fn a_shared_file_system_counts_only_once_the_site_is_not_new() {
    assert_eq!(Edited::new(true).sees(0, 0, 400), None);
    for (blocks, used, sign) in [(50, 400, LossSign::UnaccountedData), (0, 10, LossSign::NoBuckets)] {
        let mut site = Edited::new(true);
        site.w.garage.scrub(0);
        assert_eq!(site.sees(blocks, blocks, used), Some(sign));
    }
}

/// A site that completed a scrub this many seconds after its oldest bucket was created.
fn scrubbed(shared: bool, after: i64) -> Edited {
    let mut site = Edited::new(shared);
    site.w.garage.advance(600);
    site.w.garage.scrub(0);
    site.oldest_bucket = Some(site.w.garage.now - after);
    site
}

#[test]
fn other_files_on_a_shared_file_system_are_no_loss_if_a_bucket_is_older_than_the_scrubs() {
    let lost = Some(LossSign::UnaccountedData);
    assert_eq!(scrubbed(true, 60).sees(150, 150, 400), None);
    assert_eq!(scrubbed(true, -30).sees(150, 150, 400), lost, "the bucket was created again");
    assert_eq!(scrubbed(false, 60).sees(150, 150, 400), lost, "the disk is only for data");

    let mut site = scrubbed(true, -30);
    site.w.garage.advance(120);
    site.w.garage.scrub(1);
    assert_eq!(site.sees(150, 150, 400), lost, "one node's scrub is older than the database");
}

#[test]
fn an_old_bucket_does_not_vouch_for_nodes_that_have_synced_it_from_a_fuller_one() {
    let mut site = scrubbed(true, 60);
    site.w.site.replication_factor = Some(2);
    let sign = site.with(|view| {
        for (index, database) in view.databases.values_mut().enumerate() {
            database.sizes.blocks = if index == 0 { 400_000 } else { 150 };
        }
        for node in view.core.as_mut().unwrap().nodes.values_mut() {
            node.data_partition = Some(Partition { available: 600 * GIB, total: 1000 * GIB });
            node.metadata_partition = node.data_partition;
        }
    });
    assert_eq!(sign, Some(LossSign::UnaccountedData));
}

#[test]
fn an_old_bucket_does_not_vouch_for_nodes_that_may_have_synced_it_from_a_gateway_or_a_silent_node() {
    for has_gateway in [true, false] {
        let mut site = scrubbed(true, 60);
        site.w.site.replication_factor = Some(if has_gateway { 3 } else { 2 });
        let sign = site.with(|view| {
            let core = view.core.as_mut().unwrap();
            for node in core.nodes.values_mut() {
                node.data_partition = Some(Partition { available: 600 * GIB, total: 1000 * GIB });
                node.metadata_partition = node.data_partition;
            }
            if has_gateway {
                core.layout
                    .roles
                    .insert(identity(7), Role { zone: "z".to_owned(), capacity: None, tags: Vec::new() });
            } else {
                view.databases.pop_last();
            }
        });
        assert_eq!(sign, Some(LossSign::UnaccountedData), "{has_gateway}");
    }
}

#[test]
fn a_suspicion_for_lack_of_a_bucket_date_ends_with_that_date_but_not_with_a_later_scrub() {
    let mut site = scrubbed(true, 60);
    let date = site.oldest_bucket.take();
    assert!(site.sees(150, 150, 400).is_some());
    site.oldest_bucket = date;
    assert_eq!(site.sees(150, 150, 400), None);

    let mut site = scrubbed(true, -30);
    assert!(site.sees(150, 150, 400).is_some());
    site.w.garage.advance(600);
    (0..3).for_each(|x| site.w.garage.scrub(x));
    assert_eq!(site.sees(150, 150, 400), Some(LossSign::UnaccountedData));
}

#[test]
fn a_running_scrub_does_not_end_a_suspicion_that_rests_on_its_last_date() {
    let mut site = scrubbed(true, -30);
    site.w.garage.advance(60);
    site.w.garage.scrub(1);
    assert!(site.sees(150, 150, 400).is_some());
    site.scrubbing = Some(0);
    assert_eq!(site.sees(150, 150, 400), Some(LossSign::UnaccountedData));
}

#[test]
fn the_message_gives_the_sizes_and_the_harmless_cause_before_any_restore() {
    let mut site = scrubbed(true, -30);
    site.sees(150, 150, 400);
    let reported = &site.message;
    let order = ["400 GiB", "1000 GiB", "4832 MiB", "other files", "can be read", "snapshot", "loses"];
    let places: Vec<_> = order.iter().map(|words| reported.find(words)).collect();
    assert!(places[0].is_some() && places.is_sorted(), "{reported}");
}

#[test]
fn an_old_record_of_an_empty_site_does_not_vouch_for_a_later_process() {
    let mut site = Edited::new(false);
    site.w.site.alone = true;
    assert_eq!(site.sees(0, 0, 50), None);
    site.restart();
    assert_eq!(site.sees(20, 20, 400), Some(LossSign::UnaccountedData));
}

#[test]
fn a_proof_of_an_earlier_release_stays_valid_after_an_upgrade() {
    let mut site = Edited { w: verified(), ..Edited::new(false) };
    site.w.stored.as_mut().unwrap().databases.clear();
    let sign = site.with(|view| {
        let nodes = view.core.as_mut().unwrap().nodes.values_mut();
        nodes
            .filter_map(|node| node.data_partition.as_mut())
            .for_each(|disk| disk.available = disk.total / 2);
    });
    assert_eq!((sign, site.w.phase(), site.records().len()), (None, Phase::Verified, 3));
}

#[test]
fn new_identities_on_all_nodes_are_compared_with_the_old_ones() {
    let mut site = Edited::new(true);
    assert_eq!(site.sees(1000, 1000, 500), None);
    for (x, record) in site.w.stored.as_mut().unwrap().databases.iter_mut().enumerate() {
        record.node_id = identity(x + 5);
    }
    assert_eq!(site.sees(3, 3, 500), Some(LossSign::Shrunk));
}

#[test]
fn a_node_that_does_not_report_its_database_is_scanned_only_on_confirmation() {
    let mut w = world();
    w.request("one");
    until(&mut w, Phase::ScanningBlocks, 60);
    let mut view = observe(&mut w.garage, true, ReadFault::None);
    view.databases.clear();
    let decide = |w: &World| step(&w.site, &view, w.stored.as_ref(), time(w.garage.now), &w.settings);
    let waiting = decide(&w);
    assert_eq!(waiting.actions, []);
    w.site.condition.as_mut().unwrap().message = waiting.condition.unwrap().message;
    w.accept_loss();
    assert_eq!(decide(&w).actions.len(), 1);
}

#[test]
fn the_record_of_a_member_under_removal_outlives_its_role() {
    let mut w = verified();
    let id = w.garage.nodes[2].id;
    let is_recorded = |w: &World| w.stored.as_ref().unwrap().databases.iter().any(|it| it.node_id == id);
    w.site.leaving = Some(id);
    w.garage.remove_role(2);
    w.run(120, 60).unwrap();
    assert!(is_recorded(&w));
    w.site.leaving = None;
    w.run(120, 60).unwrap();
    assert!(!is_recorded(&w));
}

impl Edited {
    /// One reconcile in which each node has these blocks and references, or does not report. Returns the number of suspect nodes.
    fn counts(&mut self, counts: [Option<(u64, u64)>; 3]) -> usize {
        let ids: Vec<_> = self.w.garage.nodes.iter().map(|node| node.id).collect();
        let w = &mut self.w;
        w.site.replication_factor = Some(3);
        w.garage.advance(60);
        let mut view = observe(&mut w.garage, true, ReadFault::None);
        for (id, counts) in ids.iter().zip(counts) {
            let node = view.core.as_mut().unwrap().nodes.get_mut(id).unwrap();
            node.metadata_partition = node.data_partition;
            let Some(counts) = counts else {
                view.databases.remove(id);
                continue;
            };
            let sizes = &mut view.databases.get_mut(id).unwrap().sizes;
            (sizes.blocks, sizes.block_refs) = counts;
        }
        w.stored = step(&w.site, &view, w.stored.as_ref(), time(w.garage.now), &w.settings).redundancy;
        self.records().iter().filter(|record| record.suspected_loss.is_some()).count()
    }

    fn restart_one(&mut self, x: usize) {
        self.w.site.pods.get_mut(&self.w.garage.nodes[x].id).unwrap().restarts += 1;
    }
}

#[test]
fn snapshots_that_are_restored_on_all_nodes_need_a_confirmation_however_little_is_missing() {
    for (is_standalone, restored) in [(true, 75), (true, 94), (false, 94)] {
        let mut site = Edited::new(true);
        site.w.site.alone = is_standalone;
        assert_eq!(site.sees(90, 90, 10), None);
        site.w.garage.advance(600);
        assert_eq!(site.sees(95, 95, 10), None);
        site.restart();
        assert_eq!(site.sees(restored, restored, 10), Some(LossSign::RolledBack));
        assert!(
            site.message.contains("95 blocks before") && site.message.contains("snapshot"),
            "{}",
            site.message
        );
        // Neither new writes nor a restart bring the missing metadata back.
        site.restart();
        assert_eq!(site.sees(400, 400, 10), Some(LossSign::RolledBack));
        site.w.site.accepted_loss =
            site.message.split(['=', ' ', '`']).find(|it| it.starts_with("loss-")).map(Into::into);
        assert_eq!(site.sees(400, 400, 10), None);
        site.restart();
        assert_eq!(site.sees(399, 399, 10), Some(LossSign::RolledBack), "the code fits no later restore");
    }
}

#[rstest]
fn snapshots_that_replace_lost_databases_do_not_end_the_suspicion(#[values(false, true)] shows_late: bool) {
    let mut site = Edited::new(true);
    assert_eq!(site.sees(1000, 1000, 10), None);
    site.restart();
    assert_eq!(site.sees(0, 0, 10), Some(LossSign::Shrunk));
    if shows_late {
        assert_eq!(site.sees(990, 990, 10), Some(LossSign::Shrunk));
    }
    site.restart();
    let started_at = time(site.w.garage.now);
    site.w.site.pods.values_mut().for_each(|pod| pod.started_at = Some(started_at));
    assert_eq!(site.sees(990, 990, 10), Some(LossSign::RolledBack));
}

#[test]
fn restored_nodes_are_suspect_until_a_node_returns_that_was_not_restored() {
    let (all, fewer, regrown) = (Some((95, 95)), Some((90, 90)), Some((99, 99)));
    for (last, suspects) in [(fewer, 3), (all, 0)] {
        let mut site = Edited::new(true);
        assert_eq!(site.counts([all; 3]), 0);
        site.restart();
        assert_eq!(site.counts([fewer, None, None]), 1);
        assert_eq!(site.counts([regrown, fewer, None]), 2);
        assert_eq!(site.counts([regrown, regrown, last]), suspects);
        assert_eq!(site.counts([regrown; 3]), suspects);
    }
}

#[test]
fn a_node_that_was_down_before_the_lost_writes_does_not_vouch_for_restored_ones() {
    let (stale, all, restored) = (Some((80, 80)), Some((95, 95)), Some((90, 90)));
    for returns_with_them in [false, true] {
        let mut site = Edited::new(true);
        assert_eq!(site.counts([stale; 3]), 0);
        for _ in 0..12 {
            assert_eq!(site.counts([all, all, None]), 0);
        }
        site.restart();
        if !returns_with_them {
            assert_eq!(site.counts([restored, restored, None]), 2);
        }
        assert_eq!(site.counts([restored, restored, stale]), 3);
        assert_eq!(site.counts([Some((99, 99)); 3]), 3);
    }
}

#[test]
fn a_restore_is_noticed_although_the_pods_show_their_restarts_late() {
    let mut site = Edited::new(true);
    assert_eq!(site.counts([Some((95, 95)); 3]), 0);
    site.restart_one(0);
    assert_eq!(site.counts([Some((90, 90)); 3]), 0);
    (1..3).for_each(|x| site.restart_one(x));
    assert_eq!(site.counts([Some((90, 90)); 3]), 3);
}

#[test]
fn deletions_and_expired_tombstones_are_no_restore() {
    // One count falls across a restart of all nodes.
    for (blocks, refs) in [(900, 1200), (1000, 1000), (1100, 1150)] {
        let mut site = Edited::new(true);
        assert_eq!(site.sees(1000, 1200, 10), None);
        site.restart();
        assert_eq!(site.sees(blocks, refs, 10), None);
    }
    // Both fall, and the data disk is freed.
    for (used, sign) in [(90, None), (100, Some(LossSign::RolledBack))] {
        let mut site = Edited::new(false);
        assert_eq!(site.sees(100_000, 120_000, 100), None);
        site.restart();
        assert_eq!(site.sees(90_000, 110_000, used), sign);
    }
    // Both fall all the time, and the nodes restart one by one.
    let mut site = Edited::new(true);
    for minute in 0..120 {
        if minute % 30 == 29 {
            site.restart_one(minute / 30 % 3);
        }
        let left = 10_000 - minute as u64;
        assert_eq!(site.counts([Some((left, left)); 3]), 0, "minute {minute}");
    }
}

#[test]
fn changing_counts_alone_are_written_only_every_ten_minutes() {
    let mut site = Edited::new(true);
    site.sees(1000, 1000, 10);
    let mut writes = 0;
    for minute in 1..=30 {
        let before = site.w.stored.clone();
        site.sees(1000 + minute, 1000 + minute, 10);
        writes += usize::from(site.w.stored != before);
    }
    assert!((2..=4).contains(&writes), "{writes}");
}
