//! What `disk` prints is run as printed, on a Node made of real mounts in a user namespace.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::replace_disk::{Selection, Swap};
use holdfast_reconciler::operations::replace_disk::backend::disk::swap;
use holdfast_reconciler::operations::replace_disk::helper_pod::{self, Helper};
use holdfast_reconciler::site_requests::ErrorKind;
use serde_json::{Value, json};

use super::*;
use crate::cluster::SiteView;
use crate::helper_pod::tests::{Program, helper};
use crate::report::tests::{cluster, member, service};

const META: &str = "/srv/meta";
const DATA: &str = "/srv/data";
const MARKERS: [&str; 2] = ["/srv/data/.garage-volume-id", "/srv/meta/.garage-volume-id"];

/// `machine DIR` makes a root file system with this machine's programs; `disk PATH` mounts a new file system on the Node.
const MACHINES: &str = r#"
set -eu
PATH=$PATH:/usr/sbin:/sbin
machine() {
  mkdir "$1" && mount -t tmpfs root "$1" && mkdir -p "$1/etc" "$1/var"
  for d in usr bin sbin lib lib64 proc dev etc/alternatives; do
    if [ -L "/$d" ]; then cp -P "/$d" "$1/$d"; elif [ -d "/$d" ]; then mkdir "$1/$d" && mount --rbind "/$d" "$1/$d"; fi
  done
}
disk() { mkdir -p "node$1" && mount -t tmpfs disk "node$1"; }
machine node
"#;

fn site_in(phase: &str, pool: &Value) -> SiteView {
    let mut status = crate::fixtures::status("NodeLocalOutOfService", "True");
    status["conditions"][0]["reason"] = json!("SafeToService");
    status["nodeLocalService"] = service("kn-2", "OutOfService", phase);
    let mut cluster = cluster(&json!({key::OUT_OF_SERVICE: "fast/kn-2"}), &status);
    cluster.metadata.uid = Some("uid".to_owned());
    let mut whole = json!({"name": "fast", "selector": {}, "capacity": "1Gi"});
    whole.as_object_mut().unwrap().extend(pool.as_object().unwrap().clone());
    cluster.spec.storage.as_mut().unwrap().node_local_pools[0] = serde_json::from_value(whole).unwrap();
    SiteView::new(cluster, vec![member(1), member(2)])
}

fn pool(metadata: &str, data: &str) -> Value {
    json!({"metadata": {"hostPath": metadata}, "data": {"hostPath": data}})
}

/// How a run ended, and the files below the Node's `/srv` and `/var` afterwards.
#[derive(Debug)]
struct Ran {
    ok: bool,
    console: String,
    files: Vec<String>,
}

impl Ran {
    #[track_caller]
    fn refused(&self, words: &str, files: &[&str]) {
        assert!(!self.ok && self.console.contains(words) && self.files == files, "{self:#?}");
    }

    #[track_caller]
    fn left(&self, files: &[&str]) {
        assert!(self.ok && self.console.contains("Done") && self.files == files, "{self:#?}");
    }
}

/// Sets up a Node, then runs `start`, which finds the text under test in the file `text`.
fn on_a_node(setup: &str, start: &str, text: &str) -> Ran {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("text"), text).unwrap();
    let all = format!(
        "{MACHINES}\n{setup}\n{start} >said 2>&1 && touch ok\ncd node; mkdir -p srv; find srv var -type f >../files"
    );
    let namespaces = ["--map-root-user", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-c", &all];
    let done = Command::new("unshare").args(namespaces).current_dir(folder.path()).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    let mut files: Vec<String> = read("files").lines().map(|file| format!("/{file}")).collect();
    files.sort();
    Ran { ok: folder.path().join("ok").exists(), console: read("said"), files }
}

fn in_a_shell(setup: &str, command: &str) -> Ran {
    on_a_node(setup, "chroot node sh <text", command)
}

/// Runs the Job's container as a kubelet would, with only busybox on its PATH where that is installed.
fn in_a_job(setup: &str, manifest: &str) -> Ran {
    let job: Value = serde_norway::from_str(manifest).unwrap();
    let pod = &job["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let mut start = "machine container\n".to_owned();
    let mounts = container["volumeMounts"].as_array().unwrap();
    for (volume, mount) in pod["volumes"].as_array().unwrap().iter().zip(mounts) {
        assert_eq!(volume["name"], mount["name"]);
        let word = |path: &Value| holdfast_crds::text::shell::quote(path.as_str().unwrap());
        let (from, to) = (word(&volume["hostPath"]["path"]), word(&mount["mountPath"]));
        let make = if volume["hostPath"]["type"] == "DirectoryOrCreate" { "mkdir -p" } else { ":" };
        writeln!(start, "{make} node{from}; mkdir -p container{to}; mount --rbind node{from} container{to}")
            .unwrap();
    }
    let Some(task) = container["args"][1].as_str() else {
        start.push_str(
            r#"path=$PATH
            if command -v busybox >/dev/null; then path=/applets; mkdir container$path; chroot container busybox --install -s $path; fi
            chroot container env PATH="$path" sh -c "$(cat text)""#,
        );
        return on_a_node(setup, &start, &container["command"][2].as_str().unwrap().replace("$$", "$"));
    };
    let program = holdfast_crds::text::shell::quote(std::env::current_exe().unwrap().to_str().unwrap());
    write!(
        start,
        r#"touch container/program; mount --bind {program} container/program
        chroot container env {TASK}="$(cat text)" /program new_disks_get_their_markers --nocapture"#
    )
    .unwrap();
    on_a_node(setup, &start, &task.replace("$$", "$"))
}

/// With a task in this variable, the first test stands in for the operator's image: it runs that task and exits.
const TASK: &str = "HOLDFAST_TEST_TASK";

/// The same work in a shell on the Node, and in the Job with either image.
fn each(setup: &str, pool: &Value, new: New, on_system_disk: &[&str]) -> [Ran; 3] {
    let allowed: Vec<String> = on_system_disk.iter().map(ToString::to_string).collect();
    let printed =
        |job: Option<&Helper>| text(&site_in("OutOfService", pool), "kn-2", new, &[], &allowed, job).unwrap();
    let in_image = |image| in_a_job(setup, &printed(Some(&helper(image, &Value::Null))));
    [in_a_shell(setup, &printed(None)), in_image("busybox"), in_image("")]
}

#[test]
fn new_disks_get_their_markers_and_the_old_ones_none() {
    if let Ok(task) = std::env::var(TASK) {
        let result = Program::Own.run(&serde_json::from_str(&task).unwrap(), std::path::Path::new("/"));
        println!("{}", result.as_ref().unwrap_or_else(|console| console));
        std::process::exit(i32::from(result.is_err()));
    }
    let disks = "disk /srv/meta; disk /srv/data";
    for ran in each(disks, &pool(META, DATA), New::All, &[]) {
        ran.left(&MARKERS);
    }
    for ran in each(&format!("{disks}; touch node/srv/meta/node_key"), &pool(META, DATA), New::All, &[]) {
        ran.refused("still mounted", &["/srv/meta/node_key"]);
    }
}

#[test]
fn a_directory_without_a_disk_is_refused_and_nothing_is_changed() {
    for (setup, bare) in [
        ("mkdir -p node/srv/meta node/srv/data", META),
        ("disk /srv/meta; mkdir node/srv/data", DATA),
        ("disk /srv/data", META),
        // A mount point, but of the system disk.
        ("disk /srv/meta; mkdir node/srv/data node/other; mount --bind node/other node/srv/data", DATA),
    ] {
        for ran in each(setup, &pool(META, DATA), New::All, &[]) {
            ran.refused(&format!("No disk is mounted for {bare}: it is on the same file system as /."), &[]);
        }
    }
    let old = "disk /srv/meta; mkdir node/srv/data; touch node/srv/meta/data_layout node/srv/meta/node_key";
    for ran in each(old, &pool(META, DATA), New::Data, &[]) {
        ran.refused("--allow-system-disk /srv/data", &["/srv/meta/data_layout", "/srv/meta/node_key"]);
    }
}

#[test]
fn a_separate_var_is_the_system_disk_too() {
    let pool = pool("/var/mnt/a/meta", "/var/mnt/a/data");
    for ran in each("disk /var; mkdir -p node/var/mnt/a", &pool, New::All, &[]) {
        ran.refused("same file system as /var.", &[]);
    }
    // The directories are below the mount point, and do not exist on the new file system.
    for ran in each("disk /var; disk /var/mnt/a", &pool, New::All, &[]) {
        ran.left(&["/var/mnt/a/data/.garage-volume-id", "/var/mnt/a/meta/.garage-volume-id"]);
    }
}

#[test]
fn a_mount_point_on_another_disk_is_recognized_by_fstab() {
    let fstab = r"printf '# x /srv/meta\n\nx / ext4\nx /srv ext4\nx /srv/dat ext4\nx /srv/data/ ext4 nofail' >node/etc/fstab";
    for ran in each(&format!("{fstab}; disk /srv; mkdir node/srv/data"), &pool(META, DATA), New::All, &[]) {
        ran.refused("/etc/fstab lists /srv/data/, which is not mounted", &[]);
    }
    for ran in each(&format!("{fstab}; disk /srv; disk /srv/data"), &pool(META, DATA), New::All, &[]) {
        ran.left(&MARKERS);
    }
    let with_space =
        r"printf '%s\n' 'x /srv/new\040disk ext4' >node/etc/fstab; disk /srv; mkdir 'node/srv/new disk'";
    for ran in each(with_space, &pool(META, "/srv/new disk"), New::All, &[]) {
        ran.refused("/etc/fstab lists /srv/new disk, which is not mounted", &[]);
    }
}

#[test]
fn the_system_disk_is_allowed_only_for_the_directory_that_is_named() {
    for ran in each("disk /srv/data", &pool(META, DATA), New::All, &["/srv/meta/"]) {
        ran.left(&MARKERS);
    }
    for ran in each("", &pool(META, DATA), New::All, &[META]) {
        ran.refused("No disk is mounted for /srv/data", &[]);
    }
    let site = site_in("OutOfService", &pool(META, DATA));
    let failure = text(&site, "kn-2", New::All, &[], &["/srv".to_owned()], None).unwrap_err();
    assert!(failure.kind == ErrorKind::Usage && failure.what.contains("/srv/meta, /srv/data"), "{failure:?}");
}

#[test]
fn a_new_data_disk_is_marked_and_forgotten_about_and_the_identity_stays() {
    for ran in each("disk /srv/data; mkdir node/srv/meta", &pool(META, DATA), New::Data, &[]) {
        ran.refused("no identity", &[]);
    }
    let old = "disk /srv/data; mkdir node/srv/meta; touch node/srv/meta/data_layout node/srv/meta/node_key";
    for ran in each(old, &pool(META, DATA), New::Data, &[]) {
        ran.left(&[MARKERS[0], "/srv/meta/data_layout.replaced", "/srv/meta/node_key"]);
    }
}

#[test]
fn a_damaged_database_is_put_aside_whatever_engine_made_it() {
    let old = "mkdir -p node/srv/meta node/srv/data; touch node/srv/meta/node_key";
    let database = format!("{old} node/srv/meta/db.sqlite node/srv/meta/db.sqlite-wal");
    for ran in each(&database, &pool(META, DATA), New::Database, &[]) {
        let aside = ran.files[0].strip_suffix("/db.sqlite").unwrap();
        assert!(aside.starts_with("/srv/meta/damaged-") && ran.console.contains(aside), "{ran:#?}");
        ran.left(&[&format!("{aside}/db.sqlite"), &format!("{aside}/db.sqlite-wal"), "/srv/meta/node_key"]);
    }
    for ran in each(old, &pool(META, DATA), New::Database, &[]) {
        ran.refused("no database", &["/srv/meta/node_key"]);
    }
}

#[test]
fn a_path_is_text_to_the_shell_and_to_kubernetes() {
    let pool = pool("/srv/it's $$HOME $(id)", "/srv/`id` *");
    for ran in each("disk /srv", &pool, New::All, &[]) {
        ran.left(&["/srv/`id` */.garage-volume-id", "/srv/it's $$HOME $(id)/.garage-volume-id"]);
    }
}

#[test]
fn a_path_with_nul_gets_no_script() {
    let site = site_in("OutOfService", &pool(META, "/srv/da\0ta"));
    for job in [None, Some(&Helper::default())] {
        let failure = text(&site, "kn-2", New::All, &[], &[], job).unwrap_err();
        assert!(failure.what.contains(r#""/srv/da\0ta" contains a NUL"#), "{failure:?}");
    }
}

#[test]
fn a_refusal_leaves_the_callers_shell_open_and_in_its_directory() {
    let command =
        text(&site_in("OutOfService", &pool(META, DATA)), "kn-2", New::All, &[], &[], None).unwrap();
    let setup = "disk /srv/meta; touch node/srv/meta/node_key";
    let ran = in_a_shell(setup, &format!("cd /var\n{command}echo \"$? in $PWD\"\n"));
    assert!(ran.ok && ran.console.ends_with("\n1 in /var\n"), "{ran:#?}");
}

#[test]
fn the_command_changes_nothing_under_a_running_garage() {
    let command =
        text(&site_in("OutOfService", &pool(META, DATA)), "kn-2", New::Database, &[], &[], None).unwrap();
    let garage_on = |directory: &str| {
        let setup = format!(
            r"disk /srv/meta; disk /srv/other; touch node/srv/meta/node_key node/srv/meta/db.sqlite
            machine pod; mkdir -p pod/data/metadata; mount --bind node{directory} pod/data/metadata
            printf '#!/bin/sh\necho >/up; sleep 600' >pod/garage; chmod +x pod/garage; mkfifo pod/up
            chroot pod /garage & read -r _ <pod/up"
        );
        in_a_shell(&setup, &command)
    };
    garage_on(META).refused("Garage is running on /srv/meta", &["/srv/meta/db.sqlite", "/srv/meta/node_key"]);
    assert!(garage_on("/srv/other").ok, "the Garage of another pool");
}

#[test]
fn new_directories_belong_to_the_user_that_garage_runs_as() {
    let folder = tempfile::tempdir().unwrap();
    let paths = ["meta", "data"].map(|name| folder.path().join(name).display().to_string());
    let command = |template: Value| {
        let mut pool = pool(&paths[0], &paths[1]);
        pool["podTemplate"] = template;
        text(&site_in("OutOfService", &pool), "kn-2", New::All, &[], &paths, None).unwrap()
    };
    assert!(!command(json!({"securityContext": {"fsGroup": 7}})).contains("chown"));
    assert!(command(json!({"securityContext": {"runAsUser": 5, "fsGroup": 7}})).contains("chown 5:7 "));
    let command = command(json!({
        "securityContext": {"runAsUser": 5, "runAsGroup": 64002, "fsGroup": 7},
        "containerSecurityContext": {"runAsUser": 64001},
    }));
    // This namespace has no such user. Without the owner there is no marker, and so no Garage.
    let setup =
        format!("mkdir -p node/srv 'node{0}'; mount --bind node/srv 'node{0}'", folder.path().display());
    in_a_shell(&setup, &command).refused("chown", &[]);
    if nix::unistd::geteuid().is_root() {
        assert!(Command::new("sh").args(["-c", &command]).output().unwrap().status.success());
        for path in &paths {
            let made = fs::metadata(path).unwrap();
            assert_eq!((made.uid(), made.gid()), (64001, 64002));
        }
    }
}

#[test]
fn no_script_is_printed_for_a_member_that_may_run() {
    let printed = |site: &SiteView, member| text(site, member, New::All, &[], &[], None);
    let failure = printed(&site_in("Terminating", &pool(META, DATA)), "kn-2").unwrap_err();
    assert_eq!(
        (failure.kind, failure.what.contains("hold -n objects site-a fast/kn-2")),
        (ErrorKind::Refused, true)
    );
    let mut site = site_in("OutOfService", &pool(META, DATA));
    assert!(printed(&site, "kn-2").is_ok());
    assert!(printed(&site, "kn-1").is_err(), "another one is out");
    site.cluster.metadata.annotations = None;
    assert!(printed(&site, "kn-2").is_err(), "released, and the status does not show it yet");
}

#[test]
fn the_job_has_a_deadline_and_goes_through_the_scheduler() {
    let site = site_in("OutOfService", &pool(META, DATA));
    let job: Value = serde_norway::from_str(
        &text(&site, "kn-2", New::All, &[], &[], Some(&helper("tools:1", &Value::Null))).unwrap(),
    )
    .unwrap();
    assert_eq!(job["spec"]["activeDeadlineSeconds"], 300);
    let pod = &job["spec"]["template"]["spec"];
    assert_eq!((&pod["nodeName"], &pod["containers"][0]["image"]), (&Value::Null, &json!("tools:1")));
    let required = &pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let term = &required["nodeSelectorTerms"][0];
    assert_eq!(term["matchFields"][0]["values"], json!(["kn-2"]));
    let activation = site.cluster.id().unwrap().activation_label(&"fast".parse().unwrap());
    assert_eq!(term["matchExpressions"][0], json!({"key": activation, "operator": "DoesNotExist"}));
}

#[test]
fn a_data_disk_that_garage_has_used_is_not_taken_for_a_new_one() {
    let (site, member) =
        (site_in("OutOfService", &pool(META, DATA)), MemberName::in_pool("fast", "kn-2").unwrap());
    let data = Swap::new(&member, &Selection::Data);
    for image in ["busybox", ""] {
        let job = helper_pod::spec::job(
            "objects",
            &swap::check(&site, &data, &helper(image, &Value::Null)).unwrap(),
        )
        .to_string();
        let metadata =
            "disk /srv/meta; disk /srv/data; touch node/srv/meta/node_key node/srv/meta/data_layout";
        in_a_job(&format!("{metadata} node/srv/data/garage-marker"), &job).refused(
            "/srv/data contains files of Garage",
            &["/srv/data/garage-marker", "/srv/meta/data_layout", "/srv/meta/node_key"],
        );
        in_a_job(metadata, &job).left(&[MARKERS[0], "/srv/meta/data_layout.replaced", "/srv/meta/node_key"]);
    }
}

#[test]
fn the_script_and_the_job_refuse_a_used_data_disk() {
    let used = "disk /srv/meta; disk /srv/data; touch node/srv/data/garage-marker";
    for ran in each(used, &pool(META, DATA), New::All, &[]) {
        ran.refused("/srv/data contains files of Garage", &["/srv/data/garage-marker"]);
    }
    let setup = format!("{used} node/srv/meta/node_key node/srv/meta/data_layout");
    for ran in each(&setup, &pool(META, DATA), New::Data, &[]) {
        ran.refused(
            "contains files of Garage",
            &["/srv/data/garage-marker", "/srv/meta/data_layout", "/srv/meta/node_key"],
        );
    }
}

#[test]
fn a_data_disk_that_is_named_stays() {
    let site = site_in("OutOfService", &pool(META, DATA));
    let script = |keep: &str| text(&site, "kn-2", New::All, &[keep.to_owned()], &[], None);
    for keep in ["data", "/srv/data/"] {
        in_a_shell(
            "disk /srv/meta; disk /srv/data; touch node/srv/data/garage-marker",
            &script(keep).unwrap(),
        )
        .left(&[MARKERS[0], "/srv/data/garage-marker", MARKERS[1]]);
    }
    assert!(script("metadata").unwrap_err().what.ends_with("it has data (/srv/data)"));
}
