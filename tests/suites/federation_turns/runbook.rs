//! The commands of the federation runbook, and the objects that its tests share.

use holdfast_tests::bed::assets;
use holdfast_tests::claims::{self, FIRST};
use serde_json::json;

use super::sites::Federation;
use crate::steps::{Admin, Result, eventually, manual};

/// Runs one shell block of a section, with these words replaced. Each context is a namespace here, and `garage` talks to the clients' member.
pub(crate) async fn follow(
    federation: &Federation,
    section: &str,
    block: usize,
    words: &[(&str, &str)],
) -> Result<String> {
    let mut script = manual("federation.md", section)?.swap_remove(block);
    for (word, value) in words {
        script = script.replace(word, value);
    }
    let script = script.replace(" -n objects", "").replace("--context=", "-n ").replace("--context ", "-n ");
    let (member, program) = (federation.entry().await?, assets::garage(assets::GARAGE)?);
    let info = federation.east.site.admin_get(&member, "GetNodeInfo?node=self").await?;
    let id =
        info["success"].as_object().and_then(|it| it.keys().next()).ok_or("the member has no identity")?;
    let garage = format!(
        "garage() {{ {} -h {id}@{}:3901 -s {} \"$@\"; }}",
        program.display(),
        member.ip,
        "5a".repeat(32)
    );
    let output = federation.bed.shell(&format!("exec 2>&1\n{garage}\n{script}")).await?;
    println!("{} {script}{output}", jiff::Timestamp::now().strftime("%T"));
    Ok(output)
}

/// Requests a proof of the three sites, and waits for them.
pub(crate) async fn verify(federation: &Federation) -> Result<()> {
    follow(federation, "Verify the federation", 0, &[]).await.map(drop)
}

pub(crate) async fn next_version(federation: &Federation) -> Result<u64> {
    Ok(federation.layout().await?["version"].as_u64().ok_or("the layout has no version")? + 1)
}

/// Destroys a site with its disks and all its objects. Its Nodes are left with empty disks, and without volumes.
pub(crate) async fn destroy(admin @ Admin { bed, site }: &Admin) -> Result<()> {
    admin.lift_protection().await?;
    admin.kubectl("delete garagecluster store --cascade=foreground --timeout=5m").await?;
    // Nothing is left of its Kubernetes to act on a deletion.
    for name in admin.kubectl("get garagekeys,garagebuckets -o name").await?.lines() {
        admin.kubectl(&format!("delete {name} --wait=false")).await?;
        let patch = json!({"metadata": {"finalizers": null}});
        let release = format!("kubectl -n {} patch {name} --type=merge -p '{patch}' || true", site.namespace);
        bed.shell(&release).await?;
    }
    admin
        .kubectl("delete garagekeys,garagebuckets,garagenodes,pvc,configmaps,secrets --all --timeout=5m")
        .await?;
    for node in site.nodes() {
        for (volume, _) in claims::VOLUMES {
            bed.kubectl(&["delete", "persistentvolume", &format!("{node}-{FIRST}-{volume}")]).await?;
            bed.disks.unmount(&node, &claims::path(FIRST, volume))?;
        }
    }
    Ok(())
}

/// Declares the GarageKey `backup`.
pub(crate) async fn declare_key(Admin { bed, site }: &Admin) -> Result<()> {
    let key = json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageKey", "metadata": {"name": "backup", "namespace": site.namespace},
        "spec": {"clusterRef": {"name": site.name}},
    });
    eventually("the key is admitted", async || Ok(bed.apply(&key.to_string()).await?)).await.map(drop)
}

/// The ID of that key, once the ledger has it.
pub(crate) async fn key_id(admin: &Admin) -> Result<String> {
    admin.kubectl("wait garagekey/backup --for=condition=Recoverable --timeout=5m").await?;
    admin.kubectl("get garagekey backup -o jsonpath={.status.accessKeyId}").await
}
