//! N210, N211: a disk that has failed is named, and one that is only busy is not.

use std::time::{Duration, Instant};

use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::site::{Pool, condition};
use holdfast_tests::times::let_pass;
use serde_json::Value;

use super::machines::{GIB, Kind, Machines, image, path};
use crate::steps::{Admin, Result, WITHIN, eventually};

const WATCHER: &str = "holdfast-watch-disks";
const PACE: Pace = Pace { object_size: 64 << 10, pause: Duration::from_millis(500), writers: 1 };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Failed,
    ReadOnly,
    Hanging,
    Emptied,
}

impl Fault {
    pub(super) const ALL: [Self; 4] = [Self::Failed, Self::ReadOnly, Self::Hanging, Self::Emptied];

    /// The shell that causes it in a mount point.
    fn cause(self, path: &str) -> String {
        let device = "$(findmnt -no SOURCE .)";
        match self {
            Self::Failed => {
                format!("truncate -s 0 {}; losetup --set-capacity {device}", image(path).display())
            }
            Self::ReadOnly => format!("echo test >/sys/fs/ext4/$(basename {device})/trigger_fs_error"),
            // A Node cannot end while a file system is frozen, so that does not outlast a test that fails.
            Self::Hanging => {
                "fsfreeze --freeze .; (sleep 300; fsfreeze --unfreeze .) >/dev/null 2>&1 &".to_owned()
            }
            Self::Emptied => "find . -mindepth 1 -delete || true".to_owned(),
        }
    }

    /// Linux makes a file system read-only when its journal cannot be written.
    const fn names(self) -> &'static [&'static str] {
        match self {
            Self::Failed => &["Errors", "ReadOnly"],
            Self::ReadOnly => &["ReadOnly"],
            Self::Hanging => &["Hanging"],
            Self::Emptied => &["Emptied"],
        }
    }
}

/// Waits until every interface names a volume on a Node, and returns the command that `status` advises.
async fn named(admin: &Admin, node: &str, volume: &str, fault: Fault, case: &str) -> Result<String> {
    let (bed, site, begun) = (&admin.bed, &admin.site, Instant::now());
    let is_named = |object: &Value| {
        let failed = &object["status"]["details"]["failedDisks"];
        if failed[0].is_object() {
            Ok(object.clone())
        } else {
            Err(condition(object, "DisksHealthy").to_string())
        }
    };
    let object = site.wait(bed, "a failed disk", WITHIN, is_named).await?;
    let failed = object["status"]["details"]["failedDisks"].as_array().unwrap();
    println!("measured: {case}: named after {} s: {}", begun.elapsed().as_secs(), failed[0]);
    assert!(failed.len() == 1 && failed[0]["node"] == node && failed[0]["volume"] == volume, "{failed:?}");
    assert!(fault.names().iter().any(|it| failed[0]["fault"] == *it), "{failed:?}");
    assert_eq!(condition(&object, "DisksHealthy")["status"], "False");
    for kind in ["FullyReplicated", "DisruptionAllowed"] {
        assert_ne!(condition(&object, kind)["status"], "True", "{kind}");
    }

    let member = failed[0]["member"].as_str().unwrap();
    let words = format!("the {volume} volume of {member} on Node {node}");
    eventually("an Event and a metric name it", async || {
        let events =
            admin.kubectl("get events --field-selector reason=DiskFailed -o jsonpath={..message}").await?;
        let metrics = bed.operator_metrics().await?;
        let labels = [format!("\"{}\"", site.namespace), format!("\"{member}\""), format!("\"{node}\"")];
        let mut lines = metrics.lines().filter(|it| it.starts_with("garage_holdfast_member_disk_failed"));
        let is_there = lines.any(|line| labels.iter().all(|it| line.contains(it)) && line.ends_with(" 1"));
        if events.contains(&words) && is_there { Ok(()) } else { Err(format!("{is_there}: {events}").into()) }
    })
    .await?;
    let status = admin.run("status --view short", 0).await?;
    let text = status.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains(&words) && text.contains("disk failed"), "{status}");
    let command =
        text.split('`').find(|it| it.starts_with("kubectl holdfast replace-disk")).ok_or(status.clone())?;
    let arguments = command.split_once(&format!(" {} ", site.name)).ok_or(status.clone())?.1;
    let plan = admin.run(&format!("replace-disk {arguments} --dry-run"), 0).await?;
    assert!(plan.contains("The disk has failed") || plan.contains("The disk may be dead"), "{plan}");
    Ok(format!("replace-disk {arguments}"))
}

/// The disk of `kn-2` fails on an idle site, and after its replacement that of `kn-3` under writes.
pub(super) async fn idle_and_under_writes(machines: &Machines, kind: Kind, fault: Fault) -> Result<()> {
    let name = format!("{kind:?}-{fault:?}").to_lowercase();
    let (admin, mut load) = machines.site(&name, kind, 3, 2 * GIB).await?;
    load.store().use_members([&admin.site.member(&admin.bed, "kn-1").await?]);
    for (node, has_writes) in [("kn-2", false), ("kn-3", true)] {
        admin.site.wait_reason(&admin.bed, "DisksHealthy", "Tested", WITHIN).await?;
        // A change of the files in Garage's first seconds counts as part of its start.
        let_pass(Duration::from_secs(20)).await;
        let directory = admin.site.pools.first().map_or_else(|| path(&admin.site, 0, "data"), Pool::data);
        if has_writes {
            load.run(PACE);
        }
        machines.shell(node, &directory, &fault.cause(&directory)).await?;
        let case = format!("{name}, {}", if has_writes { "under writes" } else { "idle" });
        let command = named(&admin, node, "data", fault, &case).await?;

        let begun = Instant::now();
        if kind == Kind::Claims {
            machines.add_volumes(&admin.site, node, 1, (2, 2 * GIB)).await?;
        }
        let mut run = admin.start(&format!("{command} --yes --unverified --keep-waiting"))?;
        if fault == Fault::Hanging {
            // As a restart of the machine does, this lets Garage end.
            run.prints("Take the member out of service").await?;
            let_pass(Duration::from_secs(20)).await;
            machines.shell(node, &directory, "fsfreeze --unfreeze . || true").await?;
        }
        if kind == Kind::Pool {
            run.prints("--swapped").await?;
            machines.mount(node, &directory, 2 * GIB).await?;
            run = admin.start(&format!("{command} --swapped --yes --keep-waiting"))?;
        }
        println!("{}", run.ends(0).await?);
        println!("measured: {case}: repaired after {} s", begun.elapsed().as_secs());
        let report = load.stop().await;
        assert!(report.wrong == 0 && (report.written > 0 || !has_writes), "{report:?}");
        let object = admin.site.get(&admin.bed.client).await?.data;
        assert_eq!(condition(&object, "FullyReplicated")["status"], "True");
        let new = if kind == Kind::Pool { directory } else { path(&admin.site, 1, "data") };
        assert!(machines.blocks(node, &new).await?.len() >= 20);
        admin.read_back(&load).await?;
    }
    Ok(())
}

/// Beside the clients, another program writes and syncs large files on each data disk.
pub(super) async fn heavy_writes_raise_no_alarm(machines: &Machines) -> Result<()> {
    const SECONDS: u64 = 30 * 60;
    let (admin, mut load) = machines.site("busy", Kind::Claims, 3, 4 * GIB).await?;
    admin.site.wait_reason(&admin.bed, "DisksHealthy", "Tested", WITHIN).await?;
    let (mark, data) = (admin.bed.audit_mark()?, path(&admin.site, 0, "data"));
    load.run(Pace { object_size: 256 << 10, pause: Duration::from_millis(400), writers: 4 });
    let other = format!(
        "timeout {SECONDS} sh -c 'while :; do dd if=/dev/zero of=other bs=1M count=128 conv=fsync; sleep 4; done' >/dev/null 2>&1 &"
    );
    for node in &machines.names {
        machines.shell(node, &data, &other).await?;
    }
    let_pass(Duration::from_secs(SECONDS)).await;
    let report = load.stop().await;
    println!("measured: heavy writes: {report:?}");
    assert!(report.written > 0 && report.wrong == 0, "{report:?}");
    let events = admin.bed.audited_since(mark)?;
    let own: Vec<String> =
        events.iter().filter(|it| it["objectRef"]["namespace"] == "busy").map(Value::to_string).collect();
    assert!(own.iter().any(|it| it.contains("resyncQueueLength")), "the audit log has no status");
    assert_eq!(own.iter().find(|it| it.contains("DiskFailed")), None);
    let memory = "for p in $(pgrep -f 'watch-disk[s] --port'); do grep -E '^(Pss|Pss_Anon):' /proc/$p/smaps_rollup | xargs; done";
    println!("measured: memory of the watchers of a Node:\n{}", machines.shell("kn-2", "/", memory).await?);
    Ok(())
}

/// The short form, on the first volumes of `kn-3`. The site works afterwards.
pub(crate) async fn short_form(admin: &Admin, nodes: &Kubelets, load: &Load) -> Result<()> {
    let (bed, site, data) = (&admin.bed, &admin.site, claims::path(FIRST, "data"));
    site.wait_reason(bed, "DisksHealthy", "Tested", WITHIN).await?;
    let member = site.member(bed, "kn-3").await?;

    // The container cannot start again without its image.
    let image =
        format!("get pod {} -o jsonpath={{.spec.containers[?(@.name==\"{WATCHER}\")].image}}", member.pod);
    let image = admin.kubectl(&image).await?;
    admin.kubectl(&format!("set image pod/{} {WATCHER}=gone:1", member.pod)).await?;
    admin.kubectl(&format!("wait pod/{} --for=condition=Ready=false --timeout=10m", member.pod)).await?;
    site.wait_reason(bed, "DisksHealthy", "NotTested", WITHIN).await?;
    eventually("the member stays in the Service", async || {
        let all = site.endpoints(bed).await?;
        if all.contains(&member.s3().ip()) { Ok(()) } else { Err(format!("{all:?}").into()) }
    })
    .await?;
    assert_eq!(condition(&site.get(&bed.client).await?.data, "NodeLocalPoolsReady")["status"], "True");
    admin.kubectl(&format!("set image pod/{} {WATCHER}={image}", member.pod)).await?;
    site.wait_reason(bed, "DisksHealthy", "Tested", WITHIN).await?;

    let remount =
        async |mode: &str| Ok(nodes.shell("kn-3", &format!("mount -o remount,{mode} {data}")).await?);
    eventually("no file is open for writing", async || remount("ro").await).await?;
    named(admin, "kn-3", "data", Fault::ReadOnly, "read-only").await?;
    remount("rw").await?;
    site.wait_reason(bed, "DisksHealthy", "Tested", WITHIN).await?;
    site.wait_up_within(bed, WITHIN).await?;
    assert_eq!(site.member(bed, "kn-3").await?.uid, member.uid);
    admin.read_back(load).await
}
