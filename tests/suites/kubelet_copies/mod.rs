//! `examples/off-site-copy.yaml` and the commands of its manual page, between two sites on a real kubelet, under `restricted`.
//!
//! Each test continues where the one before it ended. The suite `kubelet_claims` runs [`short_form`] on its site of three members.

mod client;
mod fixture;
mod sites;

use std::sync::Arc;

use fixture::{BUCKET, FAILED, Fixture, REFUSED, SUCCEEDED, manual, run_of};
use holdfast_tests::bed::kubelets::{Kubelets, Setup};
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use tokio::sync::{Mutex, OnceCell};

use crate::kubelet_claims::{SECOND, install_operator};
use crate::steps::{Result, WITHIN, eventually};

/// The volumes of the rebuilt source.
const THIRD: &str = "third";
/// A key that a shell, a filter or a list of options would interpret.
const AWKWARD: &str = "-rf $(id) `id` \"it's\" *[a]{b,c}\\;";
/// The last two differ only in their Unicode normalization.
const KEYS: [&str; 10] =
    [AWKWARD, "a", "a/b", "x/y", "line\nbreak", " spaces ", "#comment", "100%+", "\u{e9}", "e\u{301}"];

static NODES: OnceCell<Kubelets> = OnceCell::const_new();
/// A failed test does not put it back.
static FIXTURE: Mutex<Option<Fixture>> = Mutex::const_new(None);

pub(crate) fn suite() -> Suite {
    Suite::on_real_kubelets(vec![
        test!(Soak, a_site_is_copied_and_restored_as_the_manual_says),
        test!(Soak, a_mistake_in_the_setup_is_named_and_changes_nothing),
        test!(Soak, an_emptied_or_overwritten_bucket_is_refused_twice_and_copied_once_it_is_accepted),
        test!(Soak, a_multipart_object_that_changes_at_the_same_size_is_copied_with_and_without_encryption),
        test!(Soak, a_second_run_waits_for_the_first_and_completes_it_after_it_is_stopped),
        test!(Soak, keys_that_are_no_file_paths_are_reported),
        test!(Soak, a_new_bucket_is_copied_and_a_vanished_one_is_refused),
        test!(Soak, a_damaged_copy_fails_every_run_and_only_a_successful_run_prunes),
        test!(Soak, nothing_is_copied_after_a_loss_of_metadata_even_if_no_operator_reports_it),
        test!(Soak, a_destroyed_site_is_rebuilt_and_restored_and_its_schedule_continues_the_copy),
    ])
}

async fn resume() -> Result<Fixture> {
    Ok(FIXTURE.lock().await.take().ok_or("not run: an earlier test failed")?)
}

async fn hand_on(fixture: Fixture) -> TestResult {
    *FIXTURE.lock().await = Some(fixture);
    Ok(())
}

/// Copies the running `site-a`, and uses each of the manual's ways to restore.
pub(crate) async fn short_form(bed: Arc<Bed>) -> TestResult {
    let mut it = Fixture::new(&bed).await?;
    for key in KEYS {
        it.put(key, 1).await?;
    }
    let (first, original) = (it.set_up().await?, it.objects.clone());

    // Two of ten are exactly at the limit.
    it.delete(AWKWARD).await?;
    it.put("a", 2).await?;
    it.put("later", 1).await?;
    let second = it.run(&[], SUCCEEDED, "documents: 1 new, 2 deleted or overwritten").await?;

    empty_the_source(&it).await?;
    it.run(&[], REFUSED, "10 of 10 keys would be deleted or overwritten").await?;
    it.shell(&manual("Restore", 0)).await?;
    it.restore("A whole site", 0, &[]).await?;
    it.expect(BUCKET, &it.objects).await?;

    it.restore("An earlier state", 0, &[("run", run_of(&first)), ("target", "earlier")]).await?;
    it.expect("earlier", &original).await?;

    let from = format!("kept/{}", run_of(&second));
    for key in [AWKWARD, "a"] {
        let versions = it.restore("One object", 0, &[("key", key)]).await?;
        assert!(versions.contains(&format!("{from}/{BUCKET}/{key}\n")), "{versions}");
        it.restore("One object", 1, &[("key", key), ("from", &from)]).await?;
    }
    it.objects.extend(original);
    it.expect(BUCKET, &it.objects).await?;
    hand_on(it).await
}

async fn empty_the_source(it: &Fixture) -> Result<()> {
    for key in it.objects.keys() {
        it.client.delete(&format!("{BUCKET}/{key}")).await?;
    }
    Ok(())
}

async fn a_site_is_copied_and_restored_as_the_manual_says(bed: Arc<Bed>) -> TestResult {
    let (names, disks) =
        (["kn-1", "kn-2"].map(str::to_owned), [FIRST, SECOND, THIRD].map(claims::disks).concat());
    let setup = Setup { domain: "cluster.local", has_busybox: false, has_rclone: true };
    NODES
        .get_or_try_init(|| Kubelets::start_with(bed.clone(), &names, &disks, assets::GARAGE, setup))
        .await?;
    bed.kubectl(&["create", "namespace", NAMESPACE]).await?;
    install_operator(&bed).await?;
    sites::start(&sites::source(&bed), FIRST).await?;
    short_form(bed).await
}

async fn a_mistake_in_the_setup_is_named_and_changes_nothing(bed: Arc<Bed>) -> TestResult {
    let it = resume().await?;
    let everything = "lsf -R --files-only --format pst --use-server-modtime destination:copies";
    let before = it.rclone(everything).await?;
    let other_password = it.rclone("obscure another").await?;
    for (manifest, code, says) in [
        (fixture::example()?, REFUSED, "placeholder: endpoint region"),
        (
            it.manifest.replace(&it.password, other_password.trim()),
            FAILED,
            "The password of a copy cannot change",
        ),
        (it.manifest.replace("type = crypt", "type = alias"), REFUSED, "but no readable copy"),
        (it.manifest.replace("password = ", "password "), REFUSED, "A line is not"),
        (
            it.manifest.replace("destination:copies", "copies"),
            REFUSED,
            "'copies/site-a', which is not a destination",
        ),
        (it.manifest.replace("destination:copies", "destination:copis"), FAILED, "cannot be written"),
    ] {
        bed.apply(&manifest).await?;
        it.run(&[], code, says).await?;
    }
    bed.apply(&it.manifest).await?;
    it.run(&[("KEEP_DAYS", "30d")], REFUSED, "KEEP_DAYS is '30d'").await?;
    it.run(&[("SITE", "site-c")], FAILED, "objects/site-c cannot be read").await?;
    it.run(&[("OPERATOR_LEASE", "other")], FAILED, "garage-holdfast/other cannot be read").await?;
    it.run(&[("SITE", "site-c"), ("CHECK_SITE", "false")], REFUSED, "belongs to objects/site-a").await?;
    assert_eq!(it.rclone(everything).await?, before);

    // Even this log has no secret.
    let log = it.run(&[("RCLONE_VERBOSE", "2")], SUCCEEDED, "DEBUG").await?;
    for (run, says) in [("20200101T000000Z", "has no keys"), (run_of(&log), "is not empty")] {
        let error =
            it.restore("An earlier state", 0, &[("run", run), ("target", "earlier")]).await.unwrap_err();
        assert!(error.to_string().contains(says), "{error}");
    }
    let error = it.restore("One object", 1, &[("key", "absent"), ("from", "current")]).await.unwrap_err();
    assert!(error.to_string().contains("nothing to transfer"), "{error}");
    hand_on(it).await
}

async fn an_emptied_or_overwritten_bucket_is_refused_twice_and_copied_once_it_is_accepted(
    _: Arc<Bed>,
) -> TestResult {
    let mut it = resume().await?;
    let last_good = it.run(&[], SUCCEEDED, "documents: 0 new, 0 deleted").await?;
    let (before, original) = (it.stored().await?, it.objects.clone());
    let refuse_twice = [[("ACCEPT", "")], [("ACCEPT", "earlier")]];
    empty_the_source(&it).await?;
    for settings in refuse_twice {
        it.run(&settings, REFUSED, "11 of 11 keys").await?;
    }
    for key in original.keys() {
        it.put(key, 3).await?;
    }
    for settings in refuse_twice {
        it.run(&settings, REFUSED, "11 of 11 keys").await?;
    }
    assert_eq!(it.stored().await?, before);
    it.restore("One bucket", 0, &[]).await?;
    it.expect(BUCKET, &original).await?;

    for key in original.keys() {
        it.put(key, 3).await?;
    }
    it.shell(&manual("When a run fails", 0)).await?;
    it.ends("accepted-copy", SUCCEEDED, "11 deleted or overwritten").await?;
    for key in &KEYS[..3] {
        it.put(key, 4).await?;
    }
    it.run(&[("MAX_PERCENT_BY_BUCKET", "earlier=100")], REFUSED, "3 of 11 keys").await?;
    it.run(&[("MAX_PERCENT_BY_BUCKET", "documents=30 earlier=0")], SUCCEEDED, "3 deleted or overwritten")
        .await?;

    // Two earlier and two later runs have now kept a version of `a`.
    sites::add_buckets(&it.admin, &["last-good"]).await?;
    it.restore("An earlier state", 0, &[("run", run_of(&last_good)), ("target", "last-good")]).await?;
    it.expect("last-good", &original).await?;
    hand_on(it).await
}

async fn a_multipart_object_that_changes_at_the_same_size_is_copied_with_and_without_encryption(
    bed: Arc<Bed>,
) -> TestResult {
    let mut it = resume().await?;
    let plain = it.manifest.replace("type = crypt", "type = alias").replace("copies/site-a", "copies/plain");
    let plain = plain.replace(&format!("password = {}", it.password), "");
    for (manifest, directory) in [(plain, "plain"), (it.manifest.clone(), "site-a")] {
        bed.apply(&manifest).await?;
        it.manifest = manifest;
        for version in [1, 2] {
            it.put_in_parts("large", version).await?;
            it.run(&[], SUCCEEDED, "succeeded").await?;
            assert!(it.copy_of("large").await? == it.objects["large"], "version {version} in {directory}");
        }
        let names = it.rclone(&format!("lsf -R destination:copies/{directory}")).await?;
        let content = it.rclone(&format!("cat --max-depth 1 destination:copies/{directory}")).await?;
        assert_eq!([names.contains(BUCKET), content.contains("objects/site-a")], [directory == "plain"; 2]);
    }
    hand_on(it).await
}

async fn a_second_run_waits_for_the_first_and_completes_it_after_it_is_stopped(_: Arc<Bed>) -> TestResult {
    let mut it = resume().await?;
    let old = it.objects["large"].clone();
    it.put_in_parts("large", 3).await?;
    it.put("small", 1).await?;
    // At this rate, the large object takes longer than a test may.
    it.start("slow", &[("RCLONE_BWLIMIT_FILE", "1k")]).await?;
    eventually("the small object is copied", async || {
        if it.copy_of("small").await? == it.objects["small"] { Ok(()) } else { Err("it is not".into()) }
    })
    .await?;
    it.start("second", &[]).await?;
    let pending = it.await_value("pods -l job-name=second", ".items[*].status.conditions[*].message").await?;
    assert!(pending.contains("anti-affinity"), "{pending}");
    assert!(it.copy_of("large").await? == old, "an unfinished run has left a gap");
    it.admin.kubectl("delete job slow").await?;
    it.ends("second", SUCCEEDED, "documents: 0 new, 1 deleted or overwritten").await?;
    assert!(it.copy_of("large").await? == it.objects["large"]);
    hand_on(it).await
}

async fn keys_that_are_no_file_paths_are_reported(_: Arc<Bed>) -> TestResult {
    let mut it = resume().await?;
    let (slashes, dots) = (["full/", "x//y"], ["./dot", "p/../q"]);
    for key in slashes {
        it.put(key, 1).await?;
    }
    // The client's URLs would lose their segments of dots.
    let (call, raw) = ("rc --loopback operations", "site,encoding=None:documents");
    for key in dots {
        it.rclone(&format!("{call}/copyfile srcFs=. srcRemote=commands dstFs={raw} dstRemote={key}")).await?;
    }
    it.client.put("documents/marker/", "".into()).await?;
    it.run(&[], REFUSED, "cannot copy 4 of its keys").await?;
    let log = it.run(&[("MAX_SKIPPED", "4")], SUCCEEDED, "skipped directory marker: marker/").await?;
    for key in [slashes, dots].concat() {
        assert!(log.contains(&format!("skipped: {}\n", key.replace('.', "．"))), "{key}: {log}");
    }
    for key in dots {
        it.rclone(&format!("{call}/deletefile fs={raw} remote={key}")).await?;
    }
    for key in slashes {
        it.delete(key).await?;
    }
    assert!(it.copy_of("x/y").await? == it.objects["x/y"], "x//y has replaced x/y");
    hand_on(it).await
}

async fn a_new_bucket_is_copied_and_a_vanished_one_is_refused(_: Arc<Bed>) -> TestResult {
    let mut it = resume().await?;
    sites::add_buckets(&it.admin, &["added"]).await?;
    // More than one page of a listing.
    for number in 0..1100 {
        it.client.put(&format!("added/{number}"), "text".into()).await?;
    }
    it.run(&[("SKIP_BUCKETS", "other added")], SUCCEEDED, "added: not copied").await?;
    it.run(&[], SUCCEEDED, "added: 1100 new").await?;

    it.rclone("delete site:added").await?;
    it.admin.kubectl("delete garagebucket added --timeout=15m").await?;
    it.put("meanwhile", 1).await?;
    let log = it.run(&[("MAX_PERCENT", "100")], REFUSED, "added: the copy has this bucket").await?;
    assert!(log.contains("documents: 1 new"), "{log}");
    let log = it.run(&[("ACCEPT", "added")], SUCCEEDED, "1100 deleted or overwritten, 0 in the copy").await?;
    assert_eq!(it.rclone(&format!("lsf copy:kept/{}/added", run_of(&log))).await?.lines().count(), 1100);
    hand_on(it).await
}

async fn a_damaged_copy_fails_every_run_and_only_a_successful_run_prunes(_: Arc<Bed>) -> TestResult {
    let it = resume().await?;
    let runs = [32, 31, 29].map(|days| {
        (jiff::Timestamp::now() - jiff::SignedDuration::from_hours(24 * days))
            .strftime("%Y%m%dT%H%M%SZ")
            .to_string()
    });
    // The list of this bucket needs versions that expire.
    it.rclone(&format!("touch copy:runs/{}/gone", runs[0])).await?;
    it.rclone(&format!("touch copy:kept/{}/gone/old", runs[1])).await?;
    for run in &runs {
        it.rclone(&format!("touch copy:kept/{run}/documents/old")).await?;
        it.rclone(&format!("touch copy:runs/{run}/documents")).await?;
    }
    let left = async || -> Result<[usize; 3]> {
        let files = it.rclone("lsf -R --files-only copy:").await?;
        Ok(runs.each_ref().map(|run| files.matches(run.as_str()).count()))
    };

    // Other bytes, with the same size and time.
    it.rclone("copyto copy:current/documents/small good && head -c 4096 /dev/zero >bad && touch -r good bad")
        .await?;
    it.rclone("copyto --ignore-times bad copy:current/documents/small").await?;
    for size in ["100", "1"] {
        it.run(&[("SAMPLE_SIZE", size)], REFUSED, "documents: damaged: small").await?;
    }
    assert_eq!(left().await?, [3, 3, 2]);
    it.rclone("deletefile copy:current/documents/small").await?;
    it.run(&[], SUCCEEDED, "documents: 1 new").await?;
    assert_eq!(left().await?, [0, 1, 2], "of what has expired, only the last list of documents stays");
    hand_on(it).await
}

async fn nothing_is_copied_after_a_loss_of_metadata_even_if_no_operator_reports_it(
    bed: Arc<Bed>,
) -> TestResult {
    let it = resume().await?;
    let before = it.stored().await?;
    let scale = format!("kubectl -n {NAMESPACE} scale deployment garage-holdfast --replicas");
    bed.shell(&format!("{scale}=0 && kubectl -n {NAMESPACE} delete pods --all --ignore-not-found")).await?;
    // Garage restarts with an empty database.
    let container =
        it.await_value("pod site-a-storage-0-0", ".status.containerStatuses[0].containerID").await?;
    let (container, metadata) =
        (container.trim_start_matches("containerd://"), claims::path(FIRST, "metadata"));
    let lose = format!("rm -r {metadata}/db.lmdb && ctr -n k8s.io tasks kill -s KILL {container}");
    NODES.get().unwrap().shell("kn-1", &lose).await?;
    it.run(&[("ACCEPT", BUCKET)], FAILED, "No operator keeps the Lease").await?;

    bed.shell(&format!("{scale}=1")).await?;
    it.admin.site.wait_reason(&bed, "FullyReplicated", "MetadataMayBeLost", WITHIN).await?;
    it.run(&[("ACCEPT", BUCKET)], FAILED, "its metadata may be lost").await?;
    assert_eq!(it.stored().await?, before);
    hand_on(it).await
}

async fn a_destroyed_site_is_rebuilt_and_restored_and_its_schedule_continues_the_copy(
    bed: Arc<Bed>,
) -> TestResult {
    let mut it = resume().await?;
    it.admin.lift_protection().await?;
    it.admin.kubectl("delete namespace objects --timeout=10m").await?;
    sites::start(&it.admin, THIRD).await?;
    it.client = sites::add_buckets(&it.admin, &[BUCKET, "earlier", "last-good"]).await?;
    assert_eq!(it.client.count(BUCKET).await?, 0);
    it.restore("A whole site", 0, &[]).await?;
    it.expect(BUCKET, &it.objects).await?;

    let before = it.stored().await?;
    bed.apply(&it.manifest).await?;
    it.shell(r#"kubectl -n objects patch cronjob off-site-copy -p '{"spec":{"schedule":"* * * * *"}}'"#)
        .await?;
    it.await_value("cronjob/off-site-copy", ".status.lastSuccessfulTime").await?;
    assert_eq!(it.stored().await?, before, "the restored objects were copied again");
    Ok(())
}
