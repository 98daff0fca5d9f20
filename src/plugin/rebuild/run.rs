//! Makes the request, and performs what [`next`] decides until the rebuild ends.

use holdfast_crds::rebuild::{Turn, wanted_volumes};
use holdfast_crds::v1beta2::GarageCluster;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::next::{Next, next};
use super::request::{self, Intent};
use super::{Arguments, text};
use crate::backend::claims::supply::Supply;
use crate::backend::claims::{Selection, kept};
use crate::backend::swap::Swap;
use crate::cluster::{Cluster, Site};
use crate::freshness::Checker;
use crate::replace_disk::{PATIENCE, POLL, expiry, now, turn};
use crate::request::Mode;
use crate::screen::Screen;
use crate::{Failure, backend, code, helper_pod, print};

/// How often the request is tried on a site that keeps changing.
const ATTEMPTS: u32 = 5;

/// Runs the command.
pub async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let cluster = arguments.of.site(api).await?;
    if arguments.pause {
        return api.perform(&cluster, request::pause, false, Mode::of(arguments.dry_run, false)).await;
    }
    let (site, asked_at) = (Box::pin(api.site(&cluster)).await?, Timestamp::now());
    let intent = request::intent(&site, arguments, asked_at)?;
    let has_work = intent.is_new || site.cluster.rebuild().is_under_way() || intent.patch.is_some();
    if has_work {
        Box::pin(check_access(api, &site, &intent.target)).await?;
        print(&text::plan(&site, &intent))?;
        if !arguments.yes && !arguments.dry_run {
            crate::request::ask("\nYou can interrupt the command with Ctrl-C, and resume it later.")?;
        }
    }
    let token = intent.token.clone();
    Box::pin(commit(api, &cluster, arguments, &intent, asked_at)).await?;
    if arguments.dry_run {
        return print("Dry run: nothing was changed.\n");
    }
    let options = turn::Options {
        image: arguments.image.clone(),
        keep_waiting: arguments.keep_waiting,
        has_timeout: arguments.timeout.is_some(),
        lease: arguments.operator.lease.clone(),
    };
    let checker = Checker::new(api, options.lease.clone());
    let mut run = Run { api, cluster, token, options, checker, said: String::new(), tried: None };
    let resume = format!("To resume, run `kubectl holdfast rebuild{}`", site.arguments());
    let end = tokio::select! {
        end = Box::pin(run.finish()) => end,
        () = expiry(arguments.timeout) => Err(Failure::with(code::TIMEOUT, format!("timed out. {resume}"))),
        Ok(()) = tokio::signal::ctrl_c() => Err(Failure::expected(code::INTERRUPTED, format!("Interrupted. {resume}"))),
    }?;
    let is_earlier =
        site.cluster.member_rebuild().is_some_and(|it| it.completed_token() == run.token.as_deref());
    print(&end)?;
    if is_earlier {
        print("This rebuild was already complete. To rebuild every member again, add --again.\n")
    } else {
        Ok(())
    }
}

async fn supply(api: &Cluster) -> Result<Supply, Failure> {
    Ok(Supply { classes: api.storage_classes().await?, volumes: api.volumes().await? })
}

/// Refuses a user who would lack a permission when a member is stopped, and a class that does not exist.
async fn check_access(api: &Cluster, site: &Site, target: &GarageCluster) -> Result<(), Failure> {
    let members: Vec<_> = site.members().filter_map(holdfast_crds::node::GarageNode::member).collect();
    let swap =
        |member| Swap { member, new: &Selection::All, to_node: None, on_system_disk: &[], in_place: None };
    let needed: std::collections::BTreeSet<_> =
        members.iter().flat_map(|member| swap(member).permissions()).collect();
    for permission @ (verb, resource, _) in needed {
        if !api.may(permission).await? {
            return Err(Failure::error(format!(
                "you may not {verb} {resource}, which a rebuild needs; nothing was changed. See 'Roles for users' in the manual"
            )));
        }
    }
    if !backend::may_keep_volumes(site) {
        return Ok(());
    }
    let (supply, group) = (supply(api).await?, target.group_volumes());
    let mut wanted = site.members().filter_map(|node| wanted_volumes(target, node, group.as_ref()));
    wanted
        .try_for_each(|volumes| supply.knows_classes(&volumes))
        .map_err(|why| Failure::with(code::ACT, format!("nothing was changed, because {why}")))
}

/// Stores the request. The site may have changed while the user answered, so only the request that was shown is stored.
async fn commit(
    api: &Cluster,
    cluster: &str,
    arguments: &Arguments,
    shown: &Intent,
    asked_at: Timestamp,
) -> Result<(), Failure> {
    let Some(mut patch) = shown.patch.clone() else { return Ok(()) };
    for _ in 0..ATTEMPTS {
        let site = Box::pin(api.site(cluster)).await?;
        if request::intent(&site, arguments, asked_at)?.patch != shown.patch {
            break;
        }
        patch["metadata"]["resourceVersion"] = site.cluster.metadata.resource_version.clone().into();
        if api.request_rebuild(cluster, &patch, arguments.dry_run).await? {
            return Ok(());
        }
    }
    Err(Failure::error(format!(
        "{} changed in the meantime, so nothing was done: run it again",
        api.full_name(cluster)
    )))
}

struct Run<'a> {
    api: &'a Cluster,
    cluster: String,
    token: Option<String>,
    options: turn::Options,
    checker: Checker<'a>,
    /// The last message that was printed.
    said: String,
    /// The member for whose turn everything has been tried.
    tried: Option<String>,
}

impl Run<'_> {
    /// Returns the text of the result.
    async fn finish(&mut self) -> Result<String, Failure> {
        let mut trouble_since = None;
        loop {
            match Box::pin(self.round()).await {
                Ok(Some(end)) => return end,
                Ok(None) => trouble_since = None,
                Err(failure) => {
                    let has_lasted = trouble_since.get_or_insert_with(Instant::now).elapsed() >= PATIENCE;
                    if has_lasted
                        && !self.options.keep_waiting
                        && !(failure.unavailable && self.options.has_timeout)
                    {
                        let (what, namespace) = (failure.what.trim_end_matches('.'), self.api.namespace());
                        let what = format!(
                            "{what}. To resume, run `kubectl holdfast rebuild -n {namespace} {}`",
                            self.cluster
                        );
                        return Err(Failure { what, ..failure });
                    }
                    self.wait(&failure.what).await;
                }
            }
        }
    }

    fn say(&mut self, message: &str) {
        if self.said != message {
            Screen::new().say(Some(message.to_owned()));
            message.clone_into(&mut self.said);
        }
    }

    async fn wait(&mut self, message: &str) {
        self.say(message);
        sleep(POLL).await;
    }

    /// Returns the result once the command ends. An error is retried.
    async fn round(&mut self) -> Result<Option<Result<String, Failure>>, Failure> {
        let api = self.api;
        let mut site = Box::pin(self.checker.site(&self.cluster)).await?;
        match next(&site, self.token.as_deref()) {
            Err(failure) => return Ok(Some(Err(failure))),
            Ok(Next::Attention(what)) => return Err(Failure::with(code::ACT, what)),
            Ok(Next::Wait(what)) => self.wait(&what).await,
            Ok(Next::Prove) => {
                api.write(&site, &crate::request::verify(&site, true, Timestamp::now())?, false, false)
                    .await?;
                self.wait("Every member is rebuilt, and the last proof is requested.").await;
            }
            Ok(Next::Begin(turn)) => Box::pin(self.begin(&site, &turn)).await?,
            Ok(Next::Finish(begun)) => {
                if let Some(plan) = begun.amended(&self.options) {
                    // A Pod that waits for an image would keep waiting for the old one.
                    helper_pod::remove(api, &begun.pod()).await?;
                    api.write(&site, &plan, false, false).await?;
                    return Ok(None);
                }
                let member = begun.member();
                let left = site.cluster.member_rebuild().map_or(0, |record| record.remaining.len());
                self.say(&format!("Rebuilding {member} ({} more after it).", left.saturating_sub(1)));
                if let Err(failure) = Box::pin(begun.finish(api, &self.cluster, &self.options)).await {
                    return Ok(Some(Err(failure)));
                }
                self.say(&format!("{member} is refilled, and redundancy is verified."));
            }
            Ok(Next::Done) => {
                api.add_kept_volumes(std::slice::from_mut(&mut site)).await;
                let text = text::result(&site);
                if kept::valid_proof(&site).is_some() {
                    return Ok(Some(Ok(text)));
                }
                let what = format!("{text}  next: run `kubectl holdfast verify{} --wait`", site.arguments());
                return Ok(Some(Err(Failure::expected(code::ACT, what))));
            }
        }
        Ok(None)
    }

    /// A site that has changed since it was read is evaluated again in the next round.
    async fn begin(&mut self, site: &Site, turn: &Turn) -> Result<(), Failure> {
        let plan = turn::begin(site, turn, &self.options, now())?;
        let node = crate::request::find(site, &turn.member)?;
        if let Some(wanted) = wanted_volumes(&site.cluster, node, None) {
            let supply = supply(self.api).await?;
            let stays =
                |why| Failure::with(code::ACT, format!("{} stays in service, because {why}", turn.member));
            supply.has_volumes(&wanted, turn.replaces_data).map_err(stays)?;
        }
        if self.tried.as_ref() != Some(&turn.member) {
            Box::pin(turn::try_out(self.api, site, turn, &self.options, now())).await?;
            self.tried = Some(turn.member.clone());
            // That took time, so the site is read again.
            return Ok(());
        }
        if !self.api.write(site, &plan, false, false).await? {
            sleep(POLL).await;
        }
        Ok(())
    }
}
