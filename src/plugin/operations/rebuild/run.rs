//! Makes the request, and follows the rebuild until it ends.

use holdfast_crds::operations::rebuild::wanted_volumes;
use holdfast_crds::operations::removal::fit;
use holdfast_crds::operations::replace_disk::{METADATA, Record, Selection, Step, Swap};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::Volume;
use holdfast_reconciler::operations::replace_disk::backend::claims::supply::Supply;
use holdfast_reconciler::operations::replace_disk::backend::claims::{Member, copy, kept};
use holdfast_reconciler::operations::replace_disk::backend::permissions;
use holdfast_reconciler::operations::replace_disk::next::Consent;
use jiff::Timestamp;

use super::next::{Next, next};
use super::request::{self, Intent};
use super::{Arguments, text};
use crate::cluster::{Cluster, SiteView};
use crate::freshness::Checker;
use crate::operations::replace_disk::{Flow, Follower, Input, expiry, now};
use crate::request::Mode;
use crate::{Failure, backend, print};
use holdfast_terminal::code;

/// How often the request is tried on a site that keeps changing.
const ATTEMPTS: u32 = 5;

/// Runs the command.
pub(crate) async fn run(api: &Cluster, arguments: &Arguments) -> Result<(), Failure> {
    let cluster = arguments.of.site(api).await?;
    if arguments.pause {
        return api.perform(&cluster, request::pause, false, Mode::of(arguments.dry_run, false)).await;
    }
    let (site, asked_at) = (Box::pin(api.site(&cluster)).await?, Timestamp::now());
    let intent = request::intent(&site, arguments, asked_at)?;
    let has_work = intent.is_new || site.cluster.rebuild().is_under_way() || intent.patch.is_some();
    if has_work {
        Box::pin(check_access(api, &site, &intent)).await?;
        if intent.copies && intent.is_new {
            Box::pin(copy::check_supply(api, &site, &intent.target)).await?;
        }
        print(&text::plan(&site, &intent))?;
        if !arguments.yes && !arguments.dry_run {
            crate::request::ask(if intent.copies {
                ""
            } else {
                "\nThe operator takes the turns, also after this command has ended."
            })?;
        }
    }
    if has_work && !arguments.dry_run && !intent.copies && fit::factor(&site.cluster) >= 3 {
        Box::pin(retain(api, &site, &intent)).await?;
    }
    let token = intent.token.clone();
    Box::pin(commit(api, &cluster, arguments, &intent, asked_at)).await?;
    if arguments.dry_run {
        return print("Dry run: nothing was changed.\n");
    }
    let follower = Follower::new(
        api,
        &site,
        Consent::default(),
        Input::new(),
        arguments.keep_waiting,
        arguments.timeout.is_some(),
    );
    let mut run = Run {
        api,
        cluster,
        token,
        checker: Checker::new(api, arguments.operator.lease.clone()),
        follower,
        turn: None,
    };
    let command = format!("kubectl holdfast rebuild{}", site.arguments());
    let goes_on = format!(
        "The operator continues the rebuild. To follow it, run `{command}`; to pause it, add --pause; to cancel it, run `kubectl holdfast cancel{}`",
        site.arguments()
    );
    let end = tokio::select! {
        end = Box::pin(run.finish(&command)) => end,
        () = expiry(arguments.timeout) => Err(Failure::with(code::TIMEOUT, format!("timed out. {goes_on}"))),
        Ok(()) = tokio::signal::ctrl_c() => Err(Failure::expected(code::INTERRUPTED, format!("Interrupted. {goes_on}"))),
    };
    run.follower.view.clear();
    let end = end?;
    let is_earlier =
        site.cluster.member_rebuild().is_some_and(|it| it.completed_token() == run.token.as_deref());
    print(&end)?;
    if is_earlier {
        print("This rebuild was already complete. To rebuild every member again, add --again.\n")
    } else {
        Ok(())
    }
}

/// Refuses a user who would lack a permission when a member is stopped, and a class that does not exist.
async fn check_access(api: &Cluster, site: &SiteView, intent: &Intent) -> Result<(), Failure> {
    let target = &intent.target;
    // The operator gives a member its successor without help.
    let members = site
        .members()
        .filter_map(GarageNode::member)
        .filter(|_| intent.copies || fit::factor(&site.cluster) >= 3);
    let needed: std::collections::BTreeSet<_> =
        members.flat_map(|member| permissions(&Swap::new(&member, &Selection::All))).collect();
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
    let supply = Supply { classes: api.storage_classes().await?, volumes: api.volumes().await? };
    let group = target.group_volumes();
    let mut wanted = site.members().filter_map(|node| wanted_volumes(target, node, group.as_ref()));
    wanted
        .try_for_each(|volumes| supply.knows_classes(&volumes))
        .map_err(|why| Failure::with(code::ACT, format!("nothing was changed, because {why}")))
}

/// H51: retains the volumes that the turns will replace. The operator may not be permitted to, and the command may not be running then.
async fn retain(api: &Cluster, site: &SiteView, intent: &Intent) -> Result<(), Failure> {
    let (group, record) =
        (intent.target.group_volumes(), site.cluster.member_rebuild().filter(|_| !intent.is_new));
    for node in site.members() {
        let Some((name, wanted)) = node.member().zip(wanted_volumes(&intent.target, node, group.as_ref()))
        else {
            continue;
        };
        let has_new_volumes = site
            .cluster
            .disk_replacement()
            .is_some_and(|it| it.member == name && it.step > Step::SetAside && !it.is_over(&site.cluster));
        if has_new_volumes || record.is_some_and(|it| !it.remaining.contains(&name.to_string())) {
            continue;
        }
        let member = Box::pin(Member::read(api, site, &name)).await?;
        let is_outdated = |volume: &Volume| member.is_outdated(volume);
        let new = if wanted.data.iter().any(is_outdated) {
            Selection::All
        } else {
            Selection::One(METADATA.to_owned())
        };
        for action in member.retain(&new) {
            api.execute(&action).await?;
        }
    }
    Ok(())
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
    checker: Checker<'a>,
    follower: Follower<'a>,
    /// The turn that was last seen.
    turn: Option<Record>,
}

impl Run<'_> {
    /// Returns the text of the result.
    async fn finish(&mut self, command: &str) -> Result<String, Failure> {
        loop {
            let round = Box::pin(self.round()).await;
            let is_final = matches!(round, Ok(Flow::End(_))) && self.turn.is_none();
            match self.follower.conclude(round).await {
                Some(Err(failure)) if !is_final => {
                    let what = format!(
                        "{}. The rebuild stays open. To resume, run `{command}`",
                        failure.what.trim_end_matches('.')
                    );
                    return Err(Failure { what, ..failure });
                }
                Some(end) => return end,
                None => {}
            }
        }
    }

    /// An error is retried.
    async fn round(&mut self) -> Result<Flow, Failure> {
        let mut site = Box::pin(self.checker.site(&self.cluster)).await?;
        let next = next(&site, self.token.as_deref());
        let turn = if let Ok(Next::Follow(turn)) = &next { Some(&**turn) } else { None };
        self.announce(&site, turn);
        Ok(match next {
            Err(failure) => Flow::End(Err(failure)),
            Ok(Next::Attention(what)) => Flow::Trouble(Failure::with(code::ACT, what)),
            Ok(Next::Wait(what)) => self.follower.tell(&site, None, &what).await,
            Ok(Next::Prepare) => Box::pin(self.follower.attend(&site, None)).await?,
            Ok(Next::Follow(turn)) => {
                self.follower.view.observe(&site, &turn, now());
                Box::pin(self.follower.attend(&site, Some(&turn))).await?
            }
            Ok(Next::Done) => {
                self.follower.mark(&site).await;
                self.api.add_kept_volumes(std::slice::from_mut(&mut site)).await;
                let text = text::result(&site);
                Flow::End(if kept::valid_proof(&site).is_some() {
                    Ok(text)
                } else {
                    Err(Failure::expected(
                        code::ACT,
                        format!("{text}  next: run `kubectl holdfast verify{} --wait`", site.arguments()),
                    ))
                })
            }
        })
    }

    /// Says when a turn begins or ends.
    fn announce(&mut self, site: &SiteView, turn: Option<&Record>) {
        if self.turn.as_ref().map(|it| it.started_at) == turn.map(|it| it.started_at) {
            return;
        }
        let remaining = site.cluster.member_rebuild().map_or(&[][..], |record| &record.remaining);
        let has_new_identity =
            |it: &Record| site.record_of(&it.member).and_then(GarageNode::node_id) != Some(it.identity);
        if let Some(last) = self
            .turn
            .take()
            .filter(|it| (it.copies || has_new_identity(it)) && !site.cluster.has_cancelled_turn())
        {
            let what = if last.copies {
                "runs on its new volumes"
            } else {
                "is refilled, and redundancy is verified"
            };
            self.follower.view.say(&format!("{} {what}.", last.member));
        }
        if let Some(turn) = turn {
            self.follower.view.say(&format!(
                "Rebuilding {} ({} more after it).",
                turn.member,
                remaining.len().saturating_sub(1)
            ));
        }
        self.turn = turn.cloned();
    }
}
