//! Each case runs on real files, with the code of the operator's image and with the script.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use holdfast_crds::names::annotation::cluster as key;
use jiff::SignedDuration;
use serde_json::{Value, json};

use super::plan::{Choice, Name, pod, task};
use super::*;
use crate::helper_pod::tests::{BOTH, Program};
use crate::report::tests::{cluster, member, service};

/// A snapshot's name, so many hours ago.
fn ago(hours: i64) -> String {
    static NOW: std::sync::OnceLock<Timestamp> = std::sync::OnceLock::new();
    (*NOW.get_or_init(Timestamp::now) - SignedDuration::from_hours(hours)).strftime("%FT%TZ").to_string()
}

/// A file with the header of a database of so many pages.
fn database(engine: &str, pages: u8, byte: u8) -> Vec<u8> {
    let mut file = vec![byte; usize::from(pages) * 4096];
    let mut put = |at: usize, bytes: &[u8]| file[at..at + bytes.len()].copy_from_slice(bytes);
    if engine == "lmdb" {
        put(16, &0xBEEF_C0DE_u32.to_ne_bytes());
        put(40, &4096_u32.to_ne_bytes());
        put(4096 + 136, &u64::from(pages - 1).to_ne_bytes());
    } else {
        put(0, b"SQLite format 3\0\x10\0");
        put(28, &u32::from(pages).to_be_bytes());
    }
    file
}

/// A metadata directory with a damaged database.
struct Member {
    folder: tempfile::TempDir,
    engine: &'static str,
    program: Program,
}

impl Member {
    fn new(engine: &'static str, program: Program) -> Self {
        let member = Self { folder: tempfile::tempdir().unwrap(), engine, program };
        write(&member.meta().join("node_key"), b"identity");
        write(&member.database(), b"damaged");
        if engine == "sqlite" {
            write(&member.meta().join("db.sqlite-wal"), b"log");
        }
        member
    }

    fn meta(&self) -> PathBuf {
        self.folder.path().join("meta")
    }

    fn snapshots(&self) -> PathBuf {
        self.folder.path().join("it's $(touch x) `y` *")
    }

    fn database(&self) -> PathBuf {
        self.meta().join(if self.engine == "lmdb" { "db.lmdb/data.mdb" } else { "db.sqlite" })
    }

    fn snapshot(&self, hours: i64, content: &[u8]) {
        write(&self.snapshots().join(ago(hours)).join(format!("db.{}", self.engine)), content);
    }

    fn run_at(&self, choice: &Choice, now: Timestamp) -> Result<String, String> {
        let paths = [self.meta(), self.snapshots()];
        let [meta, snapshots] = paths.each_ref().map(|path| path.to_str().unwrap());
        let result = self.program.run(&task([meta, snapshots, self.engine], choice, now), self.folder.path());
        assert_eq!(fs::read(self.meta().join("node_key")).unwrap(), b"identity");
        assert!(!self.folder.path().join("x").exists());
        result
    }

    fn run(&self, choice: &Choice) -> Result<String, String> {
        self.run_at(choice, Timestamp::now())
    }

    #[track_caller]
    fn refuses(&self, choice: &Choice, words: &str) {
        let console = self.run(choice).unwrap_err();
        assert!(console.contains("Nothing was changed") && console.contains(words), "{console}");
        assert_eq!(fs::read(self.database()).unwrap(), b"damaged");
    }

    /// The database is this one, and the damaged one is whole in a single directory beside it.
    #[track_caller]
    fn has(&self, content: &[u8]) {
        assert!(fs::read(self.database()).unwrap() == content);
        let mut names: Vec<String> = fs::read_dir(self.meta())
            .unwrap()
            .map(|it| it.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        assert!(names.len() == 3 && names[0].starts_with("damaged-1"), "{names:?}");
        let aside = self.meta().join(&names[0]);
        assert_eq!(
            fs::read(aside.join(self.database().strip_prefix(self.meta()).unwrap())).unwrap(),
            b"damaged"
        );
        assert_eq!(aside.join("db.sqlite-wal").exists(), self.engine == "sqlite");
    }
}

fn write(path: &Path, content: &[u8]) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

fn named(hours: i64) -> Choice {
    Choice { snapshot: Some(ago(hours).parse().unwrap()), ..Choice::default() }
}

#[test]
fn the_newest_complete_snapshot_is_restored_once_and_the_damaged_database_is_kept() {
    for (engine, program) in
        ["lmdb", "sqlite"].into_iter().flat_map(|engine| BOTH.map(|program| (engine, program)))
    {
        let member = Member::new(engine, program);
        member.refuses(&Choice::default(), "no complete");
        member.snapshot(8, &database(engine, 4, 1));
        member.snapshot(2, &database(engine, 4, 2));
        member.snapshot(1, &database(engine, 4, 3)[..3 * 4096]);
        member.snapshot(0, b"");
        member.refuses(&named(1), "not a complete");
        let listed = member.run(&Choice { dry_run: true, ..Choice::default() }).unwrap();
        assert!(listed.contains(&ago(8)) && listed.contains(&format!("{} would be", ago(2))), "{listed}");
        assert_eq!(fs::read(member.database()).unwrap(), b"damaged");
        for console in ["is restored", "is already restored"] {
            assert!(member.run(&Choice::default()).unwrap().contains(console));
            member.has(&database(engine, 4, 2));
        }
    }
}

#[test]
fn a_snapshot_of_the_oldest_garage_is_restored() {
    for member in BOTH.map(|program| Member::new("lmdb", program)) {
        write(&member.snapshots().join(ago(1)).join("data.mdb"), &database("lmdb", 4, 1));
        member.run(&Choice::default()).unwrap();
        member.has(&database("lmdb", 4, 1));
    }
}

#[test]
fn an_old_or_a_much_smaller_snapshot_is_restored_only_on_request() {
    for member in BOTH.map(|program| Member::new("lmdb", program)) {
        member.snapshot(25, &database("lmdb", 9, 1));
        member.refuses(&Choice::default(), "older than 24 hours");
        member.snapshot(1, &database("lmdb", 3, 2));
        member.refuses(&Choice::default(), "less than half");
        member.refuses(&named(25), "--allow-old");
        member.run(&Choice { allow_old: true, ..named(25) }).unwrap();
        member.has(&database("lmdb", 9, 1));
    }
}

#[test]
fn a_pod_that_starts_late_changes_nothing() {
    for member in BOTH.map(|program| Member::new("lmdb", program)) {
        member.snapshot(2, &database("lmdb", 4, 1));
        let console = member.run_at(&Choice::default(), Timestamp::now() - SignedDuration::from_hours(1));
        assert!(console.unwrap_err().contains("too late"));
        assert_eq!(fs::read(member.database()).unwrap(), b"damaged");
    }
}

#[test]
fn a_restore_that_is_interrupted_at_any_move_ends_the_same_when_it_is_repeated() {
    for (engine, moves) in [("lmdb", 3), ("sqlite", 4)] {
        for (allowed, program) in (0..moves).flat_map(|allowed| BOTH.map(|program| (allowed, program))) {
            // Both make the same moves in the same order.
            let mut member = Member::new(engine, Program::Script);
            member.snapshot(1, &database(engine, 4, 1));
            let failing = member.folder.path().join("first/mv");
            let script = format!(
                "#!/bin/sh\necho >>moves\n[ $(wc -l <moves) -le {allowed} ] && exec /bin/mv \"$@\"\n"
            );
            write(&failing, script.as_bytes());
            fs::set_permissions(&failing, fs::Permissions::from_mode(0o755)).unwrap();
            member.run(&Choice::default()).unwrap_err();
            fs::remove_file(failing).unwrap();
            member.program = program;
            member.run(&Choice::default()).unwrap();
            member.has(&database(engine, 4, 1));
        }
    }
}

#[test]
fn only_a_time_is_the_name_of_a_snapshot() {
    assert!("2026-01-02T03:04:05Z".parse::<Name>().is_ok());
    for word in ["", "../x", "2026-01-02T03:04:05+01:00", "2026-01-02T03:04:05Z/.."] {
        assert!(word.parse::<Name>().is_err(), "{word}");
    }
}

fn in_a_pool(phase: &str, directory: Option<&str>) -> Result<Value, Failure> {
    let mut status = crate::fixtures::status("NodeLocalOutOfService", "True");
    status["conditions"][0]["reason"] = json!("SafeToService");
    status["nodeLocalService"] = service("kn-2", "OutOfService", phase);
    let mut cluster = cluster(&json!({key::OUT_OF_SERVICE: "fast/kn-2"}), &status);
    cluster.metadata.uid = Some("uid".to_owned());
    let storage = cluster.spec.storage.as_mut().unwrap();
    let pool = json!({"name": "fast", "selector": {}, "capacity": "1Gi",
        "metadata": {"hostPath": "/srv/meta"}, "data": {"hostPath": "/srv/data"}});
    storage.node_local_pools[0] = serde_json::from_value(pool).unwrap();
    storage.metadata_snapshots_dir = directory.map(str::to_owned);
    let site = SiteView::new(cluster, vec![member(1), member(2)]);
    let member_name = request::member_named(&site, "kn-2")?;
    let (spec, disks) = crate::backend::disk::access(&site, &member_name, &helper_pod::Helper::default())?;
    pod(&site, &member_name, spec, &disks, &Choice::default(), Timestamp::now()).map(|pod| json!(pod))
}

#[test]
fn two_directories_of_one_claim_are_mounted_from_one_volume() {
    let mut cluster = cluster(&json!({}), &json!({}));
    cluster.spec.storage.as_mut().unwrap().metadata_snapshots_dir = Some("/data/data/snapshots".to_owned());
    let site = SiteView::new(cluster, vec![member(1), member(2)]);
    let disks =
        [("/data/metadata", "meta"), ("/data/data", "blocks")].map(|(mount, below)| super::plan::Disk {
            mount: mount.to_owned(),
            source: json!({"persistentVolumeClaim": {"claimName": "one"}}),
            sub_path: Some(below.to_owned()),
        });
    let (name, spec) =
        (request::member_named(&site, "kn-2").unwrap(), json!({"containers": [{"name": "c"}]}));
    let spec = pod(&site, &name, spec, &disks, &Choice::default(), Timestamp::now()).unwrap().spec.unwrap();
    let mounts =
        spec.containers[0].volume_mounts.iter().flatten().map(|it| (&*it.name, it.sub_path.as_deref()));
    assert_eq!(mounts.collect::<Vec<_>>(), [("disk-0", Some("meta")), ("disk-0", Some("blocks"))]);
    assert_eq!(spec.volumes.unwrap().len(), 1);
}

#[test]
fn the_pod_needs_a_stopped_member_and_mounts_only_what_it_needs() {
    assert!(in_a_pool("Waiting", None).unwrap_err().what.contains("not out of service"));
    assert!(in_a_pool("OutOfService", Some("/tmp/a")).unwrap_err().what.contains("not a subdirectory"));
    let plain = in_a_pool("OutOfService", None).unwrap();
    assert_eq!(
        plain["spec"]["volumes"],
        json!([{"name": "disk-0", "hostPath": {"path": "/srv/meta", "type": "Directory"}}])
    );
    assert!(plain["spec"]["affinity"]["podAntiAffinity"].is_object());

    let on_data = in_a_pool("OutOfService", Some("/data/data/$(HOME)")).unwrap();
    let container = &on_data["spec"]["containers"][0];
    assert_eq!(
        container["volumeMounts"][1],
        json!({"name": "disk-1", "mountPath": "/data/data", "readOnly": true})
    );
    assert_eq!(container["command"][5], "/data/data/$$(HOME)");
}
