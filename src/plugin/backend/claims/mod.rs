//! `replace-claims`: gives a held member new PersistentVolumeClaims, and keeps its old volumes.
//!
//! Every step is derived from the objects as they are now, so an interrupted command continues when it is run again.

#[cfg(test)]
mod sharing_tests;

use std::fmt::Write as _;

use holdfast_crds::ids::{MemberName, Quoted};
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::manifest::to_yaml;
use holdfast_reconciler::act::Action;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::backend::disk::New;
use crate::backend::held;
use crate::cluster::{Cluster, SiteView};
use crate::helper_pod::{self, await_deletion};
use crate::restore::Disk;
use crate::{Failure, print, request};
use holdfast_crds::operations::replace_disk::{METADATA, Selection};
pub(crate) use holdfast_reconciler::operations::replace_disk::backend::claims::kept;
use holdfast_reconciler::operations::replace_disk::backend::claims::plan::{
    self, ClaimAction, Found, Mounted,
};
use holdfast_reconciler::operations::replace_disk::backend::claims::{Member, fresh, helper};
use holdfast_terminal::code;

/// The flags of `replace-claims`.
pub(crate) struct Options {
    /// Which claims.
    pub new: Selection,
    /// The image of the Pod that edits the metadata; empty for the default.
    pub image: String,
    /// Do not ask for confirmation.
    pub yes: bool,
    /// Only show the steps.
    pub dry_run: bool,
}

/// A member that is held and stopped.
struct Held {
    site: SiteView,
    member: Member,
    since: Option<Time>,
}

impl Held {
    /// Reads the member, and refuses unless its hold allows a step. `replaced` are the claims that it will not use again.
    async fn read(
        api: &Cluster,
        cluster: &str,
        word: &str,
        replaced: Option<&Selection>,
    ) -> Result<Self, Failure> {
        let (site, name) = Box::pin(held::read(api, cluster, word)).await?;
        Box::pin(Self::of(api, site, &name, replaced)).await
    }

    async fn of(
        api: &Cluster,
        site: SiteView,
        name: &MemberName,
        replaced: Option<&Selection>,
    ) -> Result<Self, Failure> {
        let member = Member::read(api, &site, name).await?;
        let since = member.stopped(&site).permits(name, member.keeps_some(replaced))?;
        Ok(Self { site, member, since })
    }

    fn step(&self, (mounted, found): (&Mounted, &Found)) -> Result<ClaimAction, Failure> {
        Ok(plan::step(mounted, found.clone(), self.since)?)
    }
}

/// The steps that replace the selected claims of a held member.
struct Replacement<'a> {
    held: Held,
    new: &'a Selection,
    steps: Vec<(Mounted, ClaimAction)>,
    /// The metadata claim, if it stays and must forget the old data volume.
    edited: Option<String>,
}

impl<'a> Replacement<'a> {
    async fn plan(api: &Cluster, cluster: &str, word: &str, new: &'a Selection) -> Result<Self, Failure> {
        let held = Box::pin(Held::read(api, cluster, word, Some(new))).await?;
        held.member.check(new)?;
        Box::pin(held.member.check_users(api, new, &helper_pod::name(&held.member.workload.name_any())))
            .await?;
        let mut steps = Vec::new();
        for claim in held.member.selected(new) {
            steps.push((claim.0.clone(), held.step(claim)?));
        }
        // Garage does not start on an empty data volume while its metadata records the old one.
        let mut edited = None;
        if let Some(metadata) = held.member.metadata().filter(|_| !new.includes(METADATA))
            && matches!(held.step(metadata)?, ClaimAction::Replace { keep: Some(_), .. })
        {
            edited = Some(metadata.0.claim.clone());
        }
        Ok(Self { held, new, steps, edited })
    }

    /// `image` is that of the Pod that edits the metadata.
    async fn run(&self, api: &Cluster, image: &str) -> Result<(), Failure> {
        let (cluster, member) = (self.held.site.cluster.name_any(), self.held.member.name.to_string());
        // The question and each step take time, in which the hold can end.
        let again = || Box::pin(Held::read(api, &cluster, &member, Some(self.new)));
        again().await?;
        for name in helper_pod::names(&member) {
            helper_pod::remove(api, &name).await?;
        }
        if let Some(claim) = &self.edited {
            Box::pin(remove_data_layout(api, &self.held.member.workload, claim, image)).await?;
        }
        for (mounted, shown) in &self.steps {
            let held = again().await?;
            let step =
                held.member.selected(self.new).find(|(it, _)| *it == mounted).map(|claim| held.step(claim));
            let Some(step) = step.transpose()?.filter(|step| describe(step) == describe(shown)) else {
                return Err(Failure::error(format!(
                    "claim {} changed in the meantime: run the command again",
                    mounted.claim
                )));
            };
            let successor = match step {
                ClaimAction::Absent | ClaimAction::AlreadyNew => None,
                ClaimAction::Create(claim) => Some(claim),
                ClaimAction::Replace { claim, keep, successor } => {
                    let (site, name) = (&held.site, &held.member.name);
                    Box::pin(delete_claim(api, site, name, held.since, &claim, keep, successor.as_deref()))
                        .await?;
                    successor
                }
            };
            // A GitOps tool may have created it again already.
            if let Some(new) = successor
                && api.get::<PersistentVolumeClaim>(&new.name_any()).await?.is_none()
            {
                api.create(&*new).await?;
            }
        }
        Ok(())
    }
}

/// `disk` for a member on claims: the manifest of a Job that works on its metadata claim.
pub(crate) async fn disk_job(
    api: &Cluster,
    site: &SiteView,
    member: &MemberName,
    new: New,
    keep: &[String],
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
    let held = Box::pin(Held::of(api, site.clone(), member, None)).await?;
    let (metadata, _) =
        held.member.metadata().ok_or_else(|| Failure::error(format!("{member} has no metadata claim")))?;
    let Member { workload, mounted, .. } = &held.member;
    let spec = if new == New::Data {
        helper::for_new_data(workload, mounted, keep, image)?
    } else {
        helper::spec(workload, &metadata.claim, new, image)
    };
    Ok(to_yaml(&helper_pod::spec::job(site.namespace(), &spec)))
}

/// The spec of a Pod that runs beside no Garage of a held member, and the member's claims.
pub(crate) async fn access(
    api: &Cluster,
    site: &SiteView,
    member: &MemberName,
    image: &str,
) -> Result<(Value, Vec<Disk>), Failure> {
    let held = Box::pin(Held::of(api, site.clone(), member, None)).await?;
    let (metadata, _) =
        held.member.metadata().ok_or_else(|| Failure::error(format!("{member} has no metadata claim")))?;
    let template = held.member.workload.spec.iter().filter_map(|spec| spec.template.spec.as_ref());
    let garage = template.flat_map(|pod| &pod.containers).filter(|container| container.name == "garage");
    let disks = garage.flat_map(|container| container.volume_mounts.iter().flatten()).filter_map(|mount| {
        let claim = &held.member.mounted.iter().find(|one| one.volume == mount.name)?.claim;
        Some(Disk {
            mount: mount.mount_path.clone(),
            source: json!({"persistentVolumeClaim": {"claimName": claim}}),
            sub_path: mount.sub_path.clone(),
        })
    });
    Ok((helper::spec(&held.member.workload, &metadata.claim, New::Database, image), disks.collect()))
}

/// Replaces the selected claims of a held member.
pub(crate) async fn replace(
    api: &Cluster,
    cluster: &str,
    word: &str,
    options: &Options,
) -> Result<(), Failure> {
    let new = &options.new;
    let replacement = Box::pin(Replacement::plan(api, cluster, word, new)).await?;
    let Replacement { held, steps, edited, .. } = &replacement;
    let (member, site) = (&held.member.name, &held.site);
    let mut text = format!(
        "{}: {member} gets new claims{}\n",
        site.name(),
        if options.dry_run { " (dry run)" } else { "" }
    );
    if let Some(claim) = edited {
        let _ = writeln!(text, "  {claim}: stays; a Pod removes its record of the old data volume");
    }
    for (mounted, step) in steps {
        let _ = writeln!(text, "  {}: {}", mounted.claim, describe(step));
    }
    print(&text)?;
    if let Some(what) = Box::pin(fresh::refusal(api, &held.member, new, false)).await {
        let what = format!(
            "nothing was changed, because the API server would refuse {what}; change the site's spec, or that policy or quota"
        );
        return Err(Failure::with(code::ACT, what));
    }
    // The warning is no reason to require the permission to list volumes.
    let volumes = api.volumes().await.unwrap_or_default();
    for (_, step) in steps {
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
    Box::pin(replacement.run(api, &options.image)).await?;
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

/// H31: retains the volume `keep`, and then deletes its claim. `since` is when the member was stopped.
async fn delete_claim(
    api: &Cluster,
    site: &SiteView,
    member: &MemberName,
    since: Option<Time>,
    claim: &PersistentVolumeClaim,
    keep: Option<String>,
    successor: Option<&PersistentVolumeClaim>,
) -> Result<(), Failure> {
    if let Some(volume) = keep {
        let now = Time::new(jiff::Timestamp::now());
        let record = kept::record(site, member, claim, successor.cloned(), since, now);
        let stored = api.patch_volume(&volume, record.patch()).await?;
        if !kept::is_retained(&stored) || kept::record_of(&stored, site).as_ref() != Some(&record) {
            return Err(Failure::error(format!(
                "volume {volume} does not have the reclaim policy Retain for claim {}, so the claim was not deleted; check \
                 whether an admission policy changes PersistentVolumes",
                record.claim
            )));
        }
    }
    api.execute(&Action::DeleteClaim(Box::new(claim.clone()))).await?;
    await_deletion(api, claim).await
}

async fn remove_data_layout(
    api: &Cluster,
    workload: &StatefulSet,
    claim: &str,
    image: &str,
) -> Result<(), Failure> {
    let name = helper_pod::name(&workload.name_any());
    let pod = helper_pod::spec::pod(&name, &helper::spec(workload, claim, New::Data, image))?;
    let outcome = Box::pin(helper_pod::run(api, &pod, helper_pod::DEADLINE)).await?;
    outcome.map(drop).map_err(|why| {
        Failure::with(
            code::ACT,
            format!(
                "Pod {name} could not edit claim {}, so no claim was replaced: {why}. If the metadata is lost too, use --new all",
                Quoted(claim)
            ),
        )
    })
}
