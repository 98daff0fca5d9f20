//! The second half of the demo: refused requests, and the replacement of one member's disks.

use std::process::Stdio;
use std::time::Instant;

use super::display::Display;
use crate::bed::Bed;
use crate::claims;
use crate::error::{Doing as _, Error, Result};
use crate::load::{Load, Pace};
use crate::service::{HOLD, REPLACE};
use crate::site::{Member, Site};

/// The machine whose disks are replaced.
const NODE: &str = "kn-3";

/// Manifests whose requests would be unsafe, stale or nonsense, as a GitOps tool applies them: all refused.
pub(crate) async fn refusals(bed: &Bed, site: &Site, show: &mut Display) -> Result<()> {
    show.step("Apply three invalid requests, which admission refuses");
    let nobody = "ff".repeat(32);
    for (annotation, value) in [
        (HOLD, site.garage_node(9)),
        (HOLD, "fast/kn-3".to_owned()),
        (REPLACE, format!("{}/{nobody}", site.garage_node(2))),
    ] {
        let manifest = format!(
            "apiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata:\n  name: {}\n  namespace: {}\n  \
             annotations:\n    {annotation}: {value}\n",
            site.name, site.namespace
        );
        show.command("kubectl apply --server-side --field-manager=git -f - <<end");
        show.text(&manifest);
        let apply = ["apply", "--server-side", "--field-manager=git", "-f", "-"];
        match bed.kubectl_with(&apply, Some(&manifest)).await {
            Err(Error::Command { stderr, .. }) => show.text(&stderr),
            Err(error) => return Err(error),
            Ok(_) => return Err(Error::other(format!("{annotation}={value} was accepted"))),
        }
    }
    show.done("nothing was changed");
    Ok(())
}

/// Gives a machine new disks, and moves its member onto them under load.
pub(crate) async fn replace_disk(
    bed: &Bed,
    site: &Site,
    show: &mut Display,
    load: &mut Load,
    limit: &str,
) -> Result<()> {
    show.step(&format!("Install new disks in {NODE}, and offer them as PersistentVolumes"));
    show.command("kubectl apply -f new-volumes.yaml");
    claims::add_volumes(bed, NODE, "second").await?;
    show.done(&format!("{NODE}-second-metadata and {NODE}-second-data are free"));

    show.step("Replace the member's disks while clients write and read");
    let (replaced, others): (Vec<Member>, Vec<Member>) =
        site.members(bed).await?.into_iter().partition(|one| one.node == NODE);
    let member = replaced
        .first()
        .and_then(Member::garage_node)
        .ok_or_else(|| Error::other(format!("no member runs on {NODE}")))?;
    load.store().use_members(&others);
    load.run(Pace::default());
    let words = ["replace-disk", "-n", &site.namespace, &site.name, member, "--yes", "--timeout", limit];
    show.command(&format!("kubectl holdfast {}", words.join(" ")));
    let status = bed.plugin_command()?.args(words).stdin(Stdio::null()).kill_on_drop(true).status().await;
    let status = status.doing(|| "running kubectl holdfast")?;
    if !status.success() {
        return Err(Error::other(format!("kubectl holdfast replace-disk ended with {status}")));
    }
    let report = load.stop().await;
    if report.wrong + report.failed_puts + report.failed_gets > 0 {
        return Err(Error::other(format!("the load saw failures: {report:?}")));
    }
    show.done(&format!("clients made {} writes meanwhile, and no request failed", report.written));
    let members = site.members(bed).await?;
    load.store().use_members(&members);
    Ok(())
}

/// Every object, read back whole.
pub(crate) async fn read_back(show: &mut Display, load: &Load) -> Result<()> {
    show.step("Read every object back");
    let begun = Instant::now();
    let objects = load.verify().await?;
    show.done(&format!(
        "{objects} objects are intact; reading them took {:.1} s",
        begun.elapsed().as_secs_f32()
    ));
    Ok(())
}
