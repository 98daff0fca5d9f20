//! The plan and the result of a rebuild, as text.

use std::fmt::Write as _;

use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::removal::fit;
use holdfast_crds::storage::claims::Volume;
use holdfast_crds::text::units::count;

use super::request::Intent;
use crate::backend::claims::kept;
use crate::cluster::SiteView;

/// The plan that is shown before the question.
pub(crate) fn plan(site: &SiteView, intent: &Intent) -> String {
    let cluster = &site.cluster;
    let all = site.members().filter(|node| node.member().is_some()).count();
    let left =
        cluster.member_rebuild().filter(|record| !intent.is_new && record.request_token == intent.token);
    let mut text = match left {
        Some(record) => {
            format!("{}: rebuild the {} of {all} members that remain\n", site.name(), record.remaining.len())
        }
        None => format!("{}: rebuild up to {}, one at a time\n", site.name(), count(all, "member")),
    };
    let _ = writeln!(text, "  engine   {}", intent.target.engine().as_str());
    if let Some(group) = intent.target.group_volumes() {
        let _ = writeln!(
            text,
            "  volumes  {}",
            group.all().filter_map(Volume::describe).collect::<Vec<_>>().join(", ")
        );
    }
    if intent.copies {
        let clients = if Remedies::of(cluster).permit(Remedy::Hold) {
            "Reads continue meanwhile, and uploads work again once enough members have free space"
        } else {
            "The site cannot spare a member, so clients get errors during each copy"
        };
        return format!(
            "{text}\nA disk is full, so each member is stopped while its volumes are copied to new ones. It keeps its identity. {clients}. \
             The old volumes are kept, and a proof follows the last copy.\nKeep this command running: each turn begins with changes to \
             PersistentVolumes that the operator may not make by default. If the volumes can be expanded, only raise their size instead.\n"
        );
    }
    if fit::factor(cluster) < 3 {
        return text
            + "\nEach member gets a successor on new claims, and is stopped only when that has all its data. The site serves clients \
               meanwhile, and needs room for both. The old claims are kept.\n";
    }
    text + "\nEach member is stopped after a proof, starts on empty metadata with a new identity, and is refilled from the others. Its data \
            volumes are replaced only for another class or a smaller size. The site serves clients meanwhile, but cannot lose another member. \
            Nothing is erased.\n"
}

/// The result, with what may be deleted.
pub(crate) fn result(site: &SiteView) -> String {
    let is_proven = kept::valid_proof(site).is_some();
    let mut text = format!("{}: the members are rebuilt", site.name());
    text += if is_proven {
        ", and full redundancy is verified.\n"
    } else {
        ", but the proof is no longer valid.\n"
    };
    for pool in site.cluster.spec.node_local_pools() {
        let what =
            if is_proven { "may be deleted" } else { "must be kept until a new proof verifies the site" };
        let path = pool.metadata.host_path.trim_end_matches('/');
        let _ = writeln!(text, "  {path}/before-rebuild-* on the Nodes of pool {}: {what}", pool.name);
    }
    if fit::factor(&site.cluster) < 3 && !site.cluster.member_rebuild().is_some_and(|it| it.copies) {
        let _ = writeln!(
            text,
            "The old claims are kept. NodeLocalPoolsReady names them in `kubectl holdfast status{} --view long`.",
            site.arguments()
        );
    }
    match &site.volumes {
        Err(why) => {
            let _ = writeln!(text, "Keep the old volumes for now, because they cannot be listed: {why}");
        }
        Ok(inventory) => {
            let volumes = kept::of_site(site, inventory);
            for volume in &volumes {
                let _ = writeln!(text, "  {}: {}", volume.name, volume.advice());
            }
            if volumes.iter().any(|volume| volume.state == kept::State::MayBeDeleted) {
                text += "Deleting a PersistentVolume does not erase its storage. Wipe that before you offer it as a volume again.\n";
            }
        }
    }
    text
}
