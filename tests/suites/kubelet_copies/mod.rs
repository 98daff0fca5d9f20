//! Off-site copies and their restores, between two sites on a real kubelet, under `restricted`.
//!
//! Each test continues where the one before it ended. The suite `kubelet_claims` runs [`short_form`] on its site of three members.

mod client;
mod fixture;
mod sites;

use std::sync::Arc;

use fixture::{BUCKET, Fixture, REFUSED, SUCCEEDED, run_of};
use holdfast_tests::bed::kubelets::{Kubelets, Setup};
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::plugin::Running;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::json;
use tokio::sync::{Mutex, OnceCell};

use crate::kubelet_claims::{SECOND, install_operator};
use crate::steps::{Result, WITHIN, eventually};

/// The volumes of the rebuilt source.
const THIRD: &str = "third";
/// Those for a copy on a claim.
const FOURTH: &str = "fourth";
/// A key that a shell, a filter or a list of options would interpret.
const AWKWARD: &str = "-rf $(id) `id` \"it's\" *[a]{b,c}\\;";
/// The last two differ only in their Unicode normalization.
const KEYS: [&str; 10] =
    [AWKWARD, "a", "a/b", "x/y", "line\nbreak", " spaces ", "#comment", "100%+", "\u{e9}", "e\u{301}"];

static NODES: OnceCell<Kubelets> = OnceCell::const_new();
/// A failed test does not put it back.
static FIXTURE: Mutex<Option<Fixture>> = Mutex::const_new(None);

pub(crate) fn suite() -> Suite {
    Suite::long_on_real_kubelets(vec![
        test!(Soak, a_site_is_copied_rehearsed_and_restored),
        test!(Soak, a_mistake_in_the_setup_is_named_and_changes_nothing),
        test!(Soak, an_emptied_or_overwritten_bucket_is_refused_twice_and_copied_once_it_is_accepted),
        test!(Soak, a_multipart_object_that_changes_at_the_same_size_is_copied_with_and_without_encryption),
        test!(Soak, a_second_run_waits_for_the_first_and_completes_it_after_it_is_stopped),
        test!(Soak, keys_that_are_no_file_paths_are_reported),
        test!(Soak, a_new_bucket_is_copied_and_a_vanished_one_is_refused),
        test!(Soak, a_damaged_copy_fails_the_rehearsal_and_every_run_and_only_a_successful_run_prunes),
        test!(Soak, a_full_destination_and_a_client_that_writes_during_a_restore_lose_nothing),
        test!(Soak, a_bucket_without_a_global_alias_is_copied_to_a_claim_and_restored),
        test!(Soak, a_copy_of_the_last_release_is_continued_and_restored),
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
    let second = it.run(SUCCEEDED, "documents: 1 new, 2 deleted or overwritten").await?;

    empty_the_source(&it).await?;
    it.run(REFUSED, "10 of 10 keys would be deleted or overwritten").await?;
    it.reports("Refused", "accept-copy").await?;
    let status = it.status().await?;
    assert!(
        status.contains("Off-site copy: no:") && status.contains("Needs you: CopiedOffSite=False"),
        "{status}"
    );
    it.copy(&["restore", "--all"], SUCCEEDED, "documents: 10 objects restored").await?;
    it.expect(BUCKET, &it.objects).await?;
    it.restore(&["--run", &first, "--to", "earlier", "--yes"], SUCCEEDED, "10 objects restored").await?;
    it.expect("earlier", &original).await?;

    it.copy(&["versions", "--bucket", BUCKET, "--key", AWKWARD], SUCCEEDED, run_of(&second)).await?;
    it.restore(&["--key", AWKWARD, "--yes"], SUCCEEDED, "1 to add").await?;
    let older = ["--key", "a", "--version", run_of(&second), "--yes"];
    it.restore(&older[..4], REFUSED, "add --yes").await?;
    it.restore(&older, SUCCEEDED, "1 to overwrite").await?;
    it.objects.extend(original);
    it.expect(BUCKET, &it.objects).await?;
    eventually("no key of a restore is left", async || {
        let keys = it.admin.kubectl("get garagekeys -o name").await?;
        if keys.contains("restore") { Err(keys.into()) } else { Ok(()) }
    })
    .await?;
    hand_on(it).await
}

async fn empty_the_source(it: &Fixture) -> Result<()> {
    for key in it.objects.keys() {
        it.client.delete(&format!("{BUCKET}/{key}")).await?;
    }
    Ok(())
}

async fn a_site_is_copied_rehearsed_and_restored(bed: Arc<Bed>) -> TestResult {
    let (names, disks) =
        (["kn-1", "kn-2"].map(str::to_owned), [FIRST, SECOND, THIRD, FOURTH].map(claims::disks).concat());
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
    for (manifest, says) in [
        (fixture::example()?, "still have a placeholder"),
        (it.manifest.replace(&it.password, other_password.trim()), "cannot be decrypted"),
        (it.manifest.replace("type = crypt", "type = alias"), "but no readable copy"),
        (it.manifest.replace("password = ", "password "), "A line of rclone.conf"),
        (it.manifest.replace("destination:copies", "copies"), "which is not a destination"),
    ] {
        bed.apply(&manifest).await?;
        it.run(REFUSED, says).await?;
    }
    it.reports("Refused", "which is not a destination").await?;
    // Without Kubernetes, a failure is not retried.
    for (from, to, site, says) in [
        (":3900", ":3999", "objects/site-a", "The destination cannot be read"),
        ("destination:copies", "destination:copis", "objects/site-a", "cannot be written"),
        ("crypt", "crypt", "objects/site-c", "belongs to the site objects/site-a"),
    ] {
        let line = format!(
            "sed '0,/{from}/s//{to}/' rclone.conf >other.conf; ! garage-holdfast copy run --config other.conf --site {site} 2>&1"
        );
        let output = it.shell(&line).await?;
        assert!(output.contains(says) && output.lines().count() == 1, "{output}");
    }
    bed.apply(&it.manifest).await?;
    let error = it.configure(json!({"schedule": "nightly"})).await.unwrap_err();
    assert!(error.to_string().contains("spec.offSiteCopy.schedule"), "{error}");
    it.configure(json!({"secretName": "typo"})).await?;
    it.run(REFUSED, "does not exist").await?;
    it.configure(json!({"secretName": "off-site-copy", "image": "gone:1"})).await?;
    it.run(REFUSED, "cannot pull the image").await?;
    it.reports("NotRun", "gone:1").await?;
    assert_eq!(it.rclone(everything).await?, before);

    // Even this log has no secret.
    it.configure(json!({"image": null, "env": [{"name": "RCLONE_VERBOSE", "value": "2"}]})).await?;
    eventually("the Job without an image is gone", async || {
        let pods = it.admin.kubectl("get pods -o jsonpath={..image}").await?;
        if pods.contains("gone:1") { Err(pods.into()) } else { Ok(()) }
    })
    .await?;
    it.run(SUCCEEDED, "rclone: ").await?;
    it.configure(json!({"env": null})).await?;
    it.restore(&["--run", "20200101T000000Z"], REFUSED, "has no run").await?;
    it.restore(&["--key", "absent"], REFUSED, "no version of").await?;
    hand_on(it).await
}

async fn an_emptied_or_overwritten_bucket_is_refused_twice_and_copied_once_it_is_accepted(
    bed: Arc<Bed>,
) -> TestResult {
    let mut it = resume().await?;
    let last_good = it.run(SUCCEEDED, "documents: 0 new, 0 deleted").await?;
    let (before, original) = (it.stored().await?, it.objects.clone());
    empty_the_source(&it).await?;
    for _ in 0..2 {
        it.run(REFUSED, "11 of 11 keys").await?;
    }
    for key in original.keys() {
        it.put(key, 3).await?;
    }
    for _ in 0..2 {
        it.run(REFUSED, "11 of 11 keys").await?;
    }
    assert_eq!(it.stored().await?, before);
    let answered = bed.plugin_on_a_terminal("copy restore -n objects --bucket documents", "y\n").await?;
    assert!(answered.code == Some(0) && answered.out.contains("overwrites 11 objects"), "{answered:?}");
    it.expect(BUCKET, &original).await?;

    for key in original.keys() {
        it.put(key, 3).await?;
    }
    let log = it.run(REFUSED, "11 of 11 keys").await?;
    let record = it
        .record("that run is recorded", |record| {
            record["run"]["job"].as_str().is_some_and(|job| log.contains(job))
        })
        .await?;
    it.admin.apply_annotation("accept-copy", record["code"].as_str()).await?;
    it.configure(json!({"suspend": false})).await?;
    it.record("the accepted run has ended", |record| record["run"]["outcome"] == "Done").await?;
    it.configure(json!({"suspend": true, "buckets": {"earlier": {"maxChangePercent": 100}}})).await?;
    for key in &KEYS[..3] {
        it.put(key, 4).await?;
    }
    it.run(REFUSED, "3 of 11 keys").await?;
    it.configure(json!({"buckets": {BUCKET: {"maxChangePercent": 30}}})).await?;
    it.run(SUCCEEDED, "3 deleted or overwritten").await?;

    // Two earlier and two later runs have now kept a version of `a`.
    sites::add_buckets(&it.admin, &["last-good"]).await?;
    it.copy(&["runs"], SUCCEEDED, run_of(&last_good)).await?;
    it.restore(&["--run", run_of(&last_good), "--to", "last-good", "--yes"], SUCCEEDED, "11 to add").await?;
    it.expect("last-good", &original).await?;
    hand_on(it).await
}

/// The example without encryption, for another directory.
fn plain(it: &Fixture, directory: &str) -> String {
    let plain = it
        .manifest
        .replace("type = crypt", "type = alias")
        .replace("copies/site-a", &format!("copies/{directory}"));
    plain.replace(&format!("password = {}", it.password), "")
}

async fn a_multipart_object_that_changes_at_the_same_size_is_copied_with_and_without_encryption(
    bed: Arc<Bed>,
) -> TestResult {
    let mut it = resume().await?;
    for (manifest, directory) in [(plain(&it, "plain"), "plain"), (it.manifest.clone(), "site-a")] {
        bed.apply(&manifest).await?;
        it.manifest = manifest;
        for version in [1, 2] {
            it.put_in_parts("large", version).await?;
            it.run(SUCCEEDED, "has copied").await?;
            assert!(it.copy_of("large").await? == it.objects["large"], "version {version} in {directory}");
        }
        let names = it.rclone(&format!("lsf -R destination:copies/{directory}")).await?;
        let content = it.rclone(&format!("cat --max-depth 1 destination:copies/{directory}")).await?;
        assert_eq!([names.contains(BUCKET), content.contains("objects/site-a")], [directory == "plain"; 2]);
    }
    hand_on(it).await
}

async fn a_second_run_waits_for_the_first_and_completes_it_after_it_is_stopped(bed: Arc<Bed>) -> TestResult {
    let mut it = resume().await?;
    let old = it.objects["large"].clone();
    it.put_in_parts("large", 3).await?;
    it.put("small", 1).await?;
    // At this rate, the large object takes longer than a test may.
    it.configure(json!({"env": [{"name": "RCLONE_BWLIMIT_FILE", "value": "4k"}]})).await?;
    let slow = Running::start(&bed, &["copy", "run", "-n", "objects"])?;
    eventually("the small object is copied", async || {
        if it.copy_of("small").await? == it.objects["small"] { Ok(()) } else { Err("it is not".into()) }
    })
    .await?;
    drop(slow);
    let first = it
        .await_value(
            "pods -l garage.rajsingh.info/off-site-copy --field-selector status.phase=Running",
            ".items[*].metadata.labels.job-name",
        )
        .await?;
    it.configure(json!({"env": null})).await?;
    let mut second = Running::start(&bed, &["copy", "run", "-n", "objects", "--unverified"])?;
    second.prints("Waiting, because Pod").await?;
    assert!(it.copy_of("large").await? == old, "an unfinished run has left a gap");
    it.admin.kubectl(&format!("delete job {first}")).await?;
    assert!(second.ends(SUCCEEDED).await?.contains("documents: 0 new, 1 deleted or overwritten"));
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
    it.run(REFUSED, "cannot copy 4 of its keys").await?;
    it.configure(json!({"maxSkippedKeys": 4})).await?;
    let log = it.run(SUCCEEDED, "skipped directory marker: marker/").await?;
    for key in [slashes, dots].concat() {
        assert!(log.contains(&format!("skipped: {}\n", key.replace('.', "．"))), "{key}: {log}");
    }
    for key in dots {
        it.rclone(&format!("{call}/deletefile fs={raw} remote={key}")).await?;
    }
    for key in slashes.into_iter().chain(["marker/"]) {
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
    it.configure(json!({"buckets": {"added": {"skip": true}}})).await?;
    it.run(SUCCEEDED, "added: not copied").await?;
    it.configure(json!({"buckets": {"added": {"skip": null, "maxChangePercent": 100}}})).await?;
    it.run(SUCCEEDED, "added: 1100 new").await?;

    it.rclone("delete site:added").await?;
    it.admin.kubectl("delete garagebucket added --timeout=15m").await?;
    it.put("meanwhile", 1).await?;
    assert!(it.run(REFUSED, "added: the copy has this bucket").await?.contains("documents: 1 new"));
    it.reports("Refused", "added: the copy has this bucket").await?;
    let log = it.copy(&["accept", "--yes"], SUCCEEDED, "1100 deleted or overwritten, 0 in the copy").await?;
    assert_eq!(it.rclone(&format!("lsf copy:kept/{}/added", run_of(&log))).await?.lines().count(), 1100);
    hand_on(it).await
}

async fn a_damaged_copy_fails_the_rehearsal_and_every_run_and_only_a_successful_run_prunes(
    _: Arc<Bed>,
) -> TestResult {
    let it = resume().await?;
    it.copy(&["rehearse"], SUCCEEDED, "all match").await?;
    // Other bytes, with the same size and time.
    it.rclone("copyto copy:current/documents/small good && head -c 4096 /dev/zero >bad && touch -r good bad")
        .await?;
    it.rclone("copyto --ignore-times bad copy:current/documents/small").await?;
    it.copy(&["rehearse"], REFUSED, "\"small\" in copy:current/documents differs").await?;
    it.reports("RehearsalFailed", "small").await?;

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
    for size in [100, 1] {
        it.configure(json!({"sampleSize": size})).await?;
        it.run(REFUSED, "documents: damaged: small").await?;
    }
    assert_eq!(left().await?, [3, 3, 2]);
    it.rclone("deletefile copy:current/documents/small").await?;
    it.run(SUCCEEDED, "documents: 1 new").await?;
    assert_eq!(left().await?, [0, 1, 2], "of what has expired, only the last list of documents stays");
    it.copy(&["rehearse"], SUCCEEDED, "all match").await?;
    hand_on(it).await
}

async fn a_full_destination_and_a_client_that_writes_during_a_restore_lose_nothing(
    bed: Arc<Bed>,
) -> TestResult {
    let mut it = resume().await?;
    let standalone =
        |words: &str| format!("garage-holdfast copy {words} --site objects/site-a 2>&1 || echo code $?");
    let quota = async |size: serde_json::Value| {
        let patch = json!({"spec": {"quotas": {"maxSize": size}}});
        sites::destination(&bed).kubectl(&format!("patch garagebucket copies --type=merge -p {patch}")).await
    };
    let is_full = async |wanted: bool| {
        let refused = it
            .shell("echo test | rclone --config rclone.conf --retries 1 rcat destination:copies/probe-$$")
            .await
            .is_err();
        if refused == wanted { Ok(()) } else { Err("not yet".into()) }
    };
    let before = it.stored().await?;
    it.client.put("documents/too-much", "text".into()).await?;
    quota(json!("1Ki")).await?;
    eventually("the destination is full", || is_full(true)).await?;
    let output = it.shell(&standalone("run")).await?;
    assert!(output.contains("quota is reached") && output.ends_with("code 1\n"), "{output}");
    assert_eq!(it.stored().await?, before);
    quota(json!(null)).await?;
    eventually("the destination has space", || is_full(false)).await?;
    it.client.delete("documents/too-much").await?;

    let original = it.objects["a"].clone();
    it.put("a", 8).await?;
    let plan = it
        .shell("garage-holdfast copy restore --bucket documents --dry-run --report plan >/dev/null; cat plan")
        .await?;
    let newest = &serde_json::from_str::<serde_json::Value>(&plan)?["overwrites"]["newest"];

    it.put("small", 9).await?;
    let output =
        it.shell(&standalone(&format!("restore --bucket documents --confirmed-until {newest}"))).await?;
    assert!(
        output.contains("\"small\" in bucket documents was written after the plan")
            && output.ends_with("code 3\n"),
        "{output}"
    );

    it.objects.insert("a".to_owned(), original);
    it.expect(BUCKET, &it.objects).await?;
    hand_on(it).await
}

async fn a_bucket_without_a_global_alias_is_copied_to_a_claim_and_restored(bed: Arc<Bed>) -> TestResult {
    let it = resume().await?;
    // A bucket that a client creates has only an alias of that client's key.
    it.admin
        .kubectl(r#"patch garagekey writer --type=merge -p {"spec":{"permissions":{"createBucket":true}}}"#)
        .await?;
    eventually("the client creates a bucket", async || {
        it.rclone("mkdir site,no_check_bucket=false:own").await
    })
    .await?;
    it.client.put("own/key", "text".into()).await?;
    let id = it.await_value("garagekey site-a-copy", ".status.unnamedBucketIds[*]").await?;

    bed.apply(&claims::manifest_of("kn-2", FOURTH, FOURTH, [("metadata", 1), ("data", 5)])?).await?;
    let spec = json!({"storageClassName": FOURTH, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}});
    bed.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "nas", "namespace": "objects"}, "spec": spec}).to_string()).await?;
    bed.apply(&it.manifest.replace("destination:copies/site-a", "/destination/site-a")).await?;
    // A file system cannot have both `a` and `a/b`.
    let skip = |skip: serde_json::Value| json!({BUCKET: {"skip": skip}, "earlier": {"skip": skip}, "last-good": {"skip": skip}});
    it.configure(json!({"claimName": "nas", "buckets": skip(json!(true))})).await?;
    it.run(SUCCEEDED, &format!("{id}: 1 new")).await?;
    it.client.delete("own/key").await?;
    it.copy(&["restore", "--bucket", &id], SUCCEEDED, "1 object restored").await?;
    it.client.expect("own/key", &"text".into()).await?;

    // A run that is killed leaves a partial file on a file system.
    it.client.put("own/large", holdfast_tests::load::content("large", 1 << 20)).await?;
    let local = "mkdir -p local; sed \"s|destination:copies|$PWD/local|\" rclone.conf >local.conf";
    let copy = "garage-holdfast copy --config local.conf --site here";
    let run = format!("{copy} run --skip documents --skip earlier --skip last-good");
    let partial = "rclone --config local.conf lsf copy:current/own 2>/dev/null | grep holdfast-part";
    it.shell(&format!("{local}; RCLONE_BWLIMIT=4k setsid {run} >/dev/null 2>&1 & until {partial}; do sleep 1; done; kill -KILL -$!")).await?;
    assert!(
        it.shell(&format!("{copy} restore --bucket own 2>&1 || true"))
            .await?
            .lines()
            .all(|line| !line.contains("adds"))
    );
    assert!(
        it.shell(&format!("{run}; if {partial}; then exit 1; fi"))
            .await?
            .contains("0 deleted or overwritten, 2 in the copy")
    );

    for key in ["own/key", "own/large"] {
        it.client.delete(key).await?;
    }
    it.configure(json!({"claimName": null, "buckets": skip(json!(null))})).await?;
    bed.apply(&it.manifest).await?;
    hand_on(it).await
}

/// The release whose example made copies with shell scripts.
const WITH_SCRIPTS: &str = "2be934a8";

async fn a_copy_of_the_last_release_is_continued_and_restored(bed: Arc<Bed>) -> TestResult {
    let mut it = resume().await?;
    let (own, workspace) = (it.manifest.clone(), holdfast_tests::bed::tools::workspace());
    it.manifest = own.replace("copies/site-a", "copies/released");
    let example = bed
        .shell(&format!("git -C '{}' show {WITH_SCRIPTS}:examples/off-site-copy.yaml", workspace.display()))
        .await?;
    let scripts = example
        .split_once("\n---\n")
        .unwrap()
        .1
        .replace("schedule: \"0 3 * * *\"", "suspend: true\n  schedule: \"0 3 * * *\"");
    bed.apply(&format!("{}\n---\n{scripts}", it.manifest)).await?;
    it.admin.kubectl("wait garagekey/off-site-copy-source --for=condition=Ready --timeout=10m").await?;
    let mut states = Vec::new();
    for version in [5, 6] {
        it.put("a", version).await?;
        it.admin.kubectl(&format!("create job old-{version} --from=cronjob/off-site-copy")).await?;
        it.admin.kubectl(&format!("wait job/old-{version} --for=condition=Complete --timeout=10m")).await?;
        states.push((it.admin.kubectl(&format!("logs job/old-{version}")).await?, it.objects.clone()));
    }
    bed.kubectl_with(&["delete", "-f", "-"], Some(&scripts)).await?;

    it.copy(&["rehearse"], SUCCEEDED, "all match").await?;
    it.put("a", 7).await?;
    it.run(SUCCEEDED, "documents: 0 new, 1 deleted or overwritten").await?;
    let (log, objects) = &states[0];
    sites::add_buckets(&it.admin, &["released"]).await?;
    it.restore(&["--run", run_of(log), "--to", "released", "--yes"], SUCCEEDED, "restored and compared")
        .await?;
    it.expect("released", objects).await?;
    it.manifest = own;
    bed.apply(&it.manifest).await?;

    // For the last test.
    sites::add_buckets(&it.admin, &["restic"]).await?;
    it.shell(&format!(
        "{} && restic init && head -c 20M /dev/urandom >files && restic backup files",
        restic(&it)
    ))
    .await?;
    it.run(SUCCEEDED, "restic: ").await?;
    hand_on(it).await
}

/// The variables of a repository in the bucket `restic`.
fn restic(it: &Fixture) -> String {
    let client::Client { endpoint, id, secret, .. } = &it.client;
    format!(
        "export AWS_ACCESS_KEY_ID={id} AWS_SECRET_ACCESS_KEY={secret} AWS_DEFAULT_REGION=garage RESTIC_PASSWORD=test RESTIC_CACHE_DIR=\"$(mktemp -d -p .)\" \
         RESTIC_REPOSITORY=s3:{endpoint}/restic"
    )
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
    let mut run = Running::start(&bed, &["copy", "run", "-n", "objects"])?;
    run.prints("Waiting, because no operator is running").await?;

    bed.shell(&format!("{scale}=1")).await?;
    it.admin.site.wait_reason(&bed, "FullyReplicated", "MetadataMayBeLost", WITHIN).await?;
    run.prints("Waiting, because metadata may be lost").await?;
    assert_eq!(it.stored().await?, before);
    hand_on(it).await
}

async fn a_destroyed_site_is_rebuilt_and_restored_and_its_schedule_continues_the_copy(
    bed: Arc<Bed>,
) -> TestResult {
    let mut it = resume().await?;
    let before = it.stored().await?;
    it.admin.lift_protection().await?;
    it.admin.kubectl("delete namespace objects --timeout=10m").await?;
    sites::start(&it.admin, THIRD).await?;
    it.client =
        sites::add_buckets(&it.admin, &[BUCKET, "earlier", "last-good", "released", "restic"]).await?;
    assert_eq!(it.client.count(BUCKET).await?, 0);
    bed.apply(&it.manifest).await?;
    it.configure(json!({"secretName": "off-site-copy", "maxChangePercent": 100})).await?;
    it.turn_on().await?;
    it.reports("Restorable", "copy restore -n objects site-a --all").await?;
    assert_eq!(it.stored().await?, before);

    // The terminal is lost.
    let mut lost = Running::start(&bed, &["copy", "restore", "-n", "objects", "--all"])?;
    lost.prints("Following Job").await?;
    drop(lost);
    it.copy(&["restore", "--all"], SUCCEEDED, "Restored and compared").await?;
    it.expect(BUCKET, &it.objects).await?;
    assert!(
        it.shell(&format!("{} && restic check --read-data", restic(&it)))
            .await?
            .contains("no errors were found")
    );
    it.record("a copy and a rehearsal have followed", |record| record["rehearsedAt"].is_string()).await?;

    let minute = (jiff::Timestamp::now().as_second() + 80) / 60 % 60;
    it.configure(json!({"schedule": format!("{minute} * * * *")})).await?;
    it.await_value("cronjob/site-a-copy", ".status.lastSuccessfulTime").await?;
    assert_eq!(it.stored().await?, before, "the restored objects were copied again");

    it.configure(json!(null)).await?;
    it.record("the record is gone", serde_json::Value::is_null).await?;
    // The key has a finalizer.
    eventually("its objects are gone", async || {
        let left = it.admin.kubectl("get cronjobs,garagekeys -o name").await?;
        if left.contains("site-a-copy") { Err(left.into()) } else { Ok(()) }
    })
    .await
}
