//! `restore-snapshot`: replaces the metadata database of a held member with one of its snapshots.

mod plan;
#[cfg(test)]
mod tests;

use std::time::Duration;

use holdfast_crds::ids::MemberName;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

pub(crate) use self::plan::Disk;
use crate::cluster::{Cluster, SiteView};
use crate::operands::OfMember;
use crate::{Failure, backend, helper_pod, print, request};
use holdfast_terminal::code;

/// Enough to copy a database of some hundred GiB on a slow disk.
const LONGEST_COPY: Duration = Duration::from_hours(6);

/// The command line.
#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    of: OfMember,
    #[command(flatten)]
    choice: plan::Choice,
    /// Image of the Pod that copies the snapshot. It must provide the tools of BusyBox [default: the operator's image]
    #[arg(long)]
    image: Option<String>,
    /// Do not prompt for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
}

/// Runs the command.
pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let (_, _, pod) = Box::pin(read(api, arguments)).await?;
    if !arguments.yes && !arguments.choice.dry_run {
        request::ask(
            "The member goes back to its snapshot, and gets all later writes from the other nodes.",
        )?;
    }
    helper_pod::remove(api, &pod.name_any()).await?;
    // The question and the removal take time, in which the hold can end.
    let (site, member, pod) = Box::pin(read(api, arguments)).await?;
    let limit = if arguments.choice.dry_run { helper_pod::DEADLINE } else { LONGEST_COPY };
    let console = Box::pin(helper_pod::run(api, &pod, limit)).await?.map_err(|why| {
        let what = if arguments.choice.dry_run {
            format!("the dry run for {member} failed")
        } else {
            format!("{member} was not restored, so keep it held and run the command again")
        };
        Failure::with(code::ACT, format!("{what}: {why}"))
    })?;
    print(&format!("{}\n", console.trim_end()))?;
    if arguments.choice.dry_run {
        return print("nothing was changed\n");
    }
    let site = site.arguments();
    print(&format!(
        "next: run `kubectl holdfast release{site}` and `kubectl holdfast wait{site} --for release`; then run `kubectl holdfast \
         verify{site}`, because {member} lacks all later writes until a proof has synced it\n"
    ))
}

/// Reads the member, refuses unless its hold allows the step, and plans the Pod.
async fn read(api: &Cluster, arguments: &Arguments) -> Result<(SiteView, MemberName, Pod), Failure> {
    let cluster = arguments.of.site(api).await?;
    let (site, member) = Box::pin(backend::held::read(api, &cluster, arguments.of.member())).await?;
    let (spec, disks) =
        backend::access(api, &site, &member, arguments.image.as_deref().unwrap_or_default()).await?;
    let pod = plan::pod(&site, &member, spec, &disks, &arguments.choice, Timestamp::now())?;
    Ok((site, member, pod))
}
