//! Reads the objects of a member on claims, and performs the steps of `replace-claims`.

use std::fmt::Write as _;
use std::time::Duration;

use holdfast_crds::claims::Volumes;
use holdfast_crds::ids::{MemberName, Quoted};
use holdfast_crds::manifest::to_yaml;
use holdfast_crds::status::Time;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::helper;
use super::kept::{self, Record};
use super::plan::{self, ClaimAction, Found, METADATA, Mounted, Selection, Stopped};
use crate::backend::disk::New;
use crate::cluster::{Cluster, Site};
use crate::helper_pod::{self, await_deletion};
use crate::restore::Disk;
use crate::{Failure, code, print, request};

/// The flags of `replace-claims`.
pub struct Options {
    /// Which claims.
    pub new: Selection,
    /// The image of the Pod that edits the metadata.
    pub image: String,
    /// Do not ask for confirmation.
    pub yes: bool,
    /// Only show the steps.
    pub dry_run: bool,
}

/// A member that is held and stopped.
struct Held {
    site: Site,
    pair: MemberName,
    workload: StatefulSet,
    mounted: Vec<Mounted>,
    since: Option<Time>,
}

impl Held {
    /// Reads the member, and refuses unless it is stopped. `replaced` are the claims that it will not use again.
    async fn read(
        api: &Cluster,
        cluster: &str,
        word: &str,
        replaced: Option<&Selection>,
    ) -> Result<Self, Failure> {
        let site = api.site(cluster).await?;
        let member = request::member_named(&site, word)?;
        let Some(name) = member.garage_node() else {
            let what = format!(
                "{member} is a member of a pool and has no claims; prepare its disks with `kubectl holdfast disk{} {member} --new all` \
                 (or --new data)",
                site.arguments()
            );
            return Err(Failure::with(code::USAGE, what));
        };
        let workload: StatefulSet = api.get(name).await?.ok_or_else(|| {
            Failure::error(format!(
                "{member} has no StatefulSet; `kubectl holdfast status{}` says why",
                site.arguments()
            ))
        })?;
        let has_pod = api.get::<Pod>(&format!("{name}-0")).await?.is_some();
        let last_node = site.cluster.service().map(|service| service.kubernetes_node.as_str());
        let node_exists = match last_node.filter(|node| !node.is_empty()) {
            Some(node) => api.has_node(node).await?,
            None => false,
        };
        let record = site.members().find(|node| node.name_any() == name);
        let declared = record.and_then(|node| Volumes::of_node(node.spec.storage.as_ref()).ok());
        let mounted = plan::mounted(&workload, declared.as_ref());
        let keeps_some = mounted.iter().any(|one| !replaced.is_some_and(|new| new.includes(&one.volume)));
        let since = Stopped { site: &site, workload: &workload, has_pod, node_exists }
            .permits(&member, keeps_some)?;
        Ok(Self { site, pair: member, workload, mounted, since })
    }

    fn metadata(&self) -> Option<&Mounted> {
        self.mounted.iter().find(|one| one.volume == METADATA)
    }

    async fn step(&self, api: &Cluster, mounted: &Mounted) -> Result<ClaimAction, Failure> {
        let mut found = Found { claim: api.get(&mounted.claim).await?, ..Found::default() };
        let volume = found.claim.as_ref().and_then(|claim| claim.spec.as_ref()?.volume_name.clone());
        if let Some(name) = volume.filter(|name| !name.is_empty()) {
            found.volume = api.volume(&name).await?;
        }
        if found.claim.is_none() && mounted.existing {
            let volumes = api.kept_volumes().await?;
            let records = volumes.iter().filter_map(|volume| Record::of(volume, &self.site));
            let last = records
                .filter(|record| record.claim == mounted.claim)
                .max_by_key(|record| record.replaced_at);
            found.recorded = last.and_then(|record| record.successor);
        }
        plan::step(mounted, found, self.since)
    }
}

/// `disk` for a member on claims: the manifest of a Job that works on its metadata claim.
pub async fn disk_job(
    api: &Cluster,
    site: &Site,
    member: &MemberName,
    new: New,
    image: Option<&str>,
) -> Result<String, Failure> {
    let usage = |what: String| Failure::with(code::USAGE, what);
    let instead =
        |new: &str| format!("`kubectl holdfast replace-claims{} {member} --new {new}`", site.arguments());
    let image = match (new, image) {
        (New::All, _) => {
            return Err(usage(format!(
                "{member} is on claims, which need no preparation; to get new ones, run {}",
                instead("all")
            )));
        }
        (New::Data, None) => {
            return Err(usage(format!(
                "{member} is on claims: run {} for a new data claim, or add --job if you replaced the disk behind the same volume",
                instead("data")
            )));
        }
        (New::Database, None) => {
            return Err(usage(format!(
                "{member} is on claims, which only a Pod can mount; add --job and pipe the output into `kubectl create -f -`"
            )));
        }
        (_, Some(image)) => image,
    };
    let held = Box::pin(Held::read(api, &site.cluster.name_any(), &member.to_string(), None)).await?;
    let metadata =
        held.metadata().ok_or_else(|| Failure::error(format!("{member} has no metadata claim")))?;
    Ok(to_yaml(&helper::job(&held.workload, &metadata.claim, new, image)))
}

/// The spec of a Pod that runs beside no Garage of a held member, and the member's claims.
pub async fn access(
    api: &Cluster,
    site: &Site,
    member: &MemberName,
    image: &str,
) -> Result<(Value, Vec<Disk>), Failure> {
    let held = Box::pin(Held::read(api, &site.cluster.name_any(), &member.to_string(), None)).await?;
    let metadata =
        held.metadata().ok_or_else(|| Failure::error(format!("{member} has no metadata claim")))?;
    let template = held.workload.spec.iter().filter_map(|spec| spec.template.spec.as_ref());
    let garage = template.flat_map(|pod| &pod.containers).filter(|container| container.name == "garage");
    let disks = garage.flat_map(|container| container.volume_mounts.iter().flatten()).filter_map(|mount| {
        let claim = &held.mounted.iter().find(|one| one.volume == mount.name)?.claim;
        Some(Disk {
            mount: mount.mount_path.clone(),
            source: json!({"persistentVolumeClaim": {"claimName": claim}}),
        })
    });
    Ok((helper::spec(&held.workload, &metadata.claim, New::Database, image), disks.collect()))
}

/// Replaces the selected claims of a held member.
pub async fn replace(api: &Cluster, cluster: &str, word: &str, options: &Options) -> Result<(), Failure> {
    let new = &options.new;
    let held = Box::pin(Held::read(api, cluster, word, Some(new))).await?;
    let (member, site) = (held.pair.to_string(), &held.site);
    let all = &held.mounted;
    let mut steps = Vec::new();
    for mounted in all.iter().filter(|one| new.includes(&one.volume)) {
        steps.push((mounted, Box::pin(held.step(api, mounted)).await?));
    }
    if steps.is_empty() {
        let volumes: Vec<&str> = all.iter().map(|one| one.volume.as_str()).collect();
        return Err(Failure::with(
            code::USAGE,
            format!("{member} has no such volume; it has {}", volumes.join(", ")),
        ));
    }
    // Garage does not start on an empty data volume while its metadata records the old one.
    let mut edited = None;
    if let Some(metadata) = held.metadata().filter(|_| !new.includes(METADATA))
        && matches!(Box::pin(held.step(api, metadata)).await?, ClaimAction::Replace { keep: Some(_), .. })
    {
        edited = Some(&metadata.claim);
    }

    let mut text = format!(
        "{}: {member} gets new claims{}\n",
        site.name(),
        if options.dry_run { " (dry run)" } else { "" }
    );
    if let Some(claim) = edited {
        let _ = writeln!(text, "  {claim}: stays; a Pod removes its record of the old data volume");
    }
    for (mounted, step) in &steps {
        let _ = writeln!(text, "  {}: {}", mounted.claim, describe(step));
    }
    print(&text)?;
    // The warning is no reason to require the permission to list volumes.
    let volumes = api.volumes().await.unwrap_or_default();
    for (_, step) in &steps {
        if let ClaimAction::Replace { keep: Some(volume), .. } = step
            && let Some(warning) = kept::reuse_warning(volume, &volumes)
        {
            eprintln!("warning: {warning}");
        }
    }
    if options.dry_run {
        return print("  nothing was changed\n");
    }
    if !options.yes {
        request::ask("The member starts on empty volumes and is refilled from the other nodes.")?;
    }

    // The question and each step take time, in which the hold can end.
    let again = || Box::pin(Held::read(api, cluster, &member, Some(new)));
    again().await?;
    helper_pod::remove(api, &helper_pod::name(&member)).await?;
    if let Some(claim) = edited {
        Box::pin(remove_data_layout(api, &held.workload, claim, &options.image)).await?;
    }
    for (mounted, shown) in &steps {
        let held = again().await?;
        let step = Box::pin(held.step(api, mounted)).await?;
        if describe(&step) != describe(shown) {
            return Err(Failure::error(format!(
                "claim {} changed in the meantime: run the command again",
                mounted.claim
            )));
        }
        Box::pin(perform(api, &held, step)).await?;
    }
    let arguments = site.arguments();
    let then = if new.includes(METADATA) {
        format!("when it reports DifferentIdentity, run `kubectl holdfast replace{arguments} {member}`")
    } else {
        "then request a proof, which refills the data".to_owned()
    };
    print(&format!(
        "  next: run `kubectl holdfast release{arguments}` and `kubectl holdfast wait{arguments} --for release`; {then}\n"
    ))
}

fn describe(step: &ClaimAction) -> String {
    match step {
        ClaimAction::Absent => "is already deleted; the operator creates it at the release".to_owned(),
        ClaimAction::AlreadyNew => "was created during this hold and stays".to_owned(),
        ClaimAction::Create(_) => "is already deleted, and is created again".to_owned(),
        ClaimAction::Replace { keep, successor, .. } => format!(
            "is deleted and created again {}; {}",
            if successor.is_some() { "now" } else { "at the release" },
            keep.as_ref()
                .map_or_else(|| "it has no volume".to_owned(), |name| format!("its volume {name} is kept"))
        ),
    }
}

async fn perform(api: &Cluster, held: &Held, step: ClaimAction) -> Result<(), Failure> {
    let (claim, keep, successor) = match step {
        ClaimAction::Absent | ClaimAction::AlreadyNew => return Ok(()),
        ClaimAction::Create(claim) => return api.create(&*claim).await.map(drop),
        ClaimAction::Replace { claim, keep, successor } => (claim, keep, successor),
    };
    if let Some(volume) = keep {
        let now = Time::new(jiff::Timestamp::now());
        let record = Record {
            site: held.site.name(),
            member: held.pair.to_string(),
            claim: claim.name_any(),
            claim_uid: claim.uid().unwrap_or_default(),
            // If this machine's clock is behind, a proof from before the hold must still not count.
            replaced_at: held.since.map_or(now, |since| since.max(now)),
            successor: successor.as_deref().cloned(),
        };
        if !record.is_kept(&api.patch_volume(&volume, record.patch()).await?, &held.site) {
            return Err(Failure::error(format!(
                "volume {volume} does not have the reclaim policy Retain for claim {}, so the claim was not deleted; check \
                 whether an admission policy changes PersistentVolumes",
                record.claim
            )));
        }
    }
    api.delete(&*claim, claim.resource_version()).await?;
    await_deletion(api, &*claim).await?;
    match successor {
        // A GitOps tool may have created it again already.
        Some(new) if api.get::<PersistentVolumeClaim>(&new.name_any()).await?.is_none() => {
            api.create(&*new).await.map(drop)
        }
        _ => Ok(()),
    }
}

async fn remove_data_layout(
    api: &Cluster,
    workload: &StatefulSet,
    claim: &str,
    image: &str,
) -> Result<(), Failure> {
    let limit = Duration::from_secs(helper_pod::DEADLINE_SECONDS.into());
    let outcome = Box::pin(helper_pod::run(api, helper::pod(workload, claim, image), Some(limit))).await?;
    outcome.map(drop).map_err(|why| {
        Failure::with(
            code::ACT,
            format!(
                "Pod {} could not edit claim {}, so no claim was replaced: {why}. If the metadata is lost too, use --new all",
                helper_pod::name(&workload.name_any()),
                Quoted(claim)
            ),
        )
    })
}
