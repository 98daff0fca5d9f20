//! Follows what the operator reports about a replacement. It answers the operator's questions, and takes the steps that the operator is
//! not permitted to (H51). It decides nothing itself, so it can end at any time.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::operations::replace_disk::{Question, Record, Step};
use holdfast_crds::reports::conditions::{ConditionType, ReplaceDiskReason as Reason};
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::act::Action;
use holdfast_reconciler::operations::replace_disk::backend::claims::kept;
use holdfast_reconciler::operations::replace_disk::next::{self, Consent};
use holdfast_reconciler::operations::replace_disk::text::reason_of;
use holdfast_reconciler::operations::replace_disk::{case, machine, next_actions};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use tokio::time::{Instant, sleep, timeout};

use super::intent;
use super::question::{self, Input};
use super::view::View;
use crate::Failure;
use crate::cluster::{Cluster, SiteView};
use crate::verdict::{self};
use holdfast_reconciler::site_requests::machines::Machine;
use holdfast_reconciler::site_requests::notice::Reason as Notice;
use holdfast_terminal::code;

pub(crate) const POLL: Duration = Duration::from_secs(2);
/// How long a problem must last before the command ends. Several that need attention also pass, such as a Garage that is slow to answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
const UNSEEN: &str =
    "the operator has not seen the request yet. If that lasts, check that it is as new as this plugin";

pub(crate) fn now() -> Time {
    Time::new(Timestamp::now())
}

/// Ends when the time is over.
pub(crate) async fn expiry(limit: Option<Duration>) {
    match limit {
        Some(limit) => sleep(limit).await,
        None => std::future::pending().await,
    }
}

/// How one round ends.
pub(crate) enum Flow {
    /// Something was changed, or is being waited for.
    Continue,
    /// The operator has not answered the request.
    Unseen,
    /// Something is wrong that may pass.
    Trouble(Failure),
    /// The command ends.
    End(Result<String, Failure>),
}

fn trouble(what: impl Into<String>) -> Flow {
    Flow::Trouble(Failure::with(code::ACT, what))
}

/// One invocation that follows replacements.
pub(crate) struct Follower<'a> {
    api: &'a Cluster,
    pub view: View,
    consent: Consent,
    input: Input,
    /// When the check had failed that this invocation repeats. Any other failure ends it.
    known_failure: Option<Time>,
    /// The kept volumes that are known to have their mark.
    marked: BTreeSet<String>,
    trouble_since: Option<Instant>,
    keep_waiting: bool,
    /// An unavailable API server is retried until `--timeout`.
    has_timeout: bool,
}

impl<'a> Follower<'a> {
    /// `site` is as it was when the command began.
    pub(crate) fn new(
        api: &'a Cluster,
        site: &SiteView,
        consent: Consent,
        input: Input,
        keep_waiting: bool,
        has_timeout: bool,
    ) -> Self {
        let known_failure =
            site.cluster.disk_replacement().filter(|it| it.failed_check.is_some()).map(|it| it.step_since);
        let marked = kept::listed(site)
            .filter(|(_, it)| Some(it.replaced_at) < site.cluster.disk_replacement().map(|it| it.started_at));
        let marked = marked.map(|(name, _)| name.clone()).collect();
        Self {
            api,
            view: View::default(),
            consent,
            input,
            known_failure,
            marked,
            trouble_since: None,
            keep_waiting,
            has_timeout,
        }
    }

    /// Returns the result once the command ends. A problem ends it when it has lasted.
    pub(crate) async fn conclude(&mut self, round: Result<Flow, Failure>) -> Option<Result<String, Failure>> {
        let failure = match round.unwrap_or_else(Flow::Trouble) {
            Flow::End(end) => return Some(end),
            Flow::Continue => {
                self.trouble_since = None;
                return None;
            }
            Flow::Unseen => Failure::with(code::ACT, UNSEEN),
            Flow::Trouble(failure) => {
                self.view.say(&failure.what);
                failure
            }
        };
        let has_lasted = self.trouble_since.get_or_insert_with(Instant::now).elapsed() >= PATIENCE;
        if has_lasted && !self.keep_waiting && !(failure.unavailable && self.has_timeout) {
            return Some(Err(failure));
        }
        sleep(POLL).await;
        None
    }

    /// One round. `record` is the replacement as it is stored or, before the operator has begun it, as it was planned.
    pub(crate) async fn attend(&mut self, site: &SiteView, record: Option<&Record>) -> Result<Flow, Failure> {
        let awaits_swap = record.is_some_and(|it| it.step == Step::NewDisks && it.awaits_swap());
        if let Some(stale) = site.notices.iter().find(|notice| notice.is_stale()) {
            return Ok(match stale.message.trim_end_matches('.') {
                // Someone who was told to swap a disk must learn at once that this no longer holds.
                what if awaits_swap => {
                    self.tell(
                        site,
                        record,
                        &format!("{what}. Do not work on the disks until you are asked again."),
                    )
                    .await
                }
                _ if stale.reason == Notice::OperatorNotRunning => {
                    self.tell(site, record, &stale.message).await
                }
                what => self.wait(site, record, what).await,
            });
        }
        if let Some(why) = verdict::barred(site) {
            return Ok(trouble(why));
        }
        let failed = record
            .filter(|it| awaits_swap && Some(it.step_since) != self.known_failure)
            .and_then(|it| it.failed_check.as_ref());
        if let Some(why) = record.and_then(|it| it.halted.as_ref()).or(failed) {
            return Ok(Flow::End(Err(Failure::with(code::ACT, why))));
        }
        self.mark(site).await;
        let name = record.and_then(|it| {
            case::node_of(site, &it.member).or(it.node.as_ref().map(KubernetesNodeName::as_str))
        });
        let (node, machine) = machine(self.api, name).await?;
        // H47: the statement is about this outage of the machine, and not about a later one.
        self.consent.node_is_off &= machine == Machine::Down;
        let Some(reported) = site.cluster.condition(ConditionType::DiskReplaced) else {
            return Ok(Flow::Unseen);
        };
        let (is, message) = (|reason: Reason| reported.reason == reason.as_str(), &reported.message);
        let asked = Question::ALL
            .into_iter()
            .find(|it| is(reason_of(*it)) && (*it != Question::Swapped || awaits_swap));
        // An older operator writes no progress, so its whole message is shown.
        let progress = site.cluster.disk_progress();
        Ok(match record.zip(asked) {
            Some((record, question)) => {
                let why = progress
                    .and_then(|it| it.question.as_ref())
                    .filter(|it| it.name == question)
                    .map_or(message, |it| &it.why);
                return self.answer(site, record, node.as_ref(), question, why).await;
            }
            None if is(Reason::NeedsPermission) => return Box::pin(self.assist(site, record)).await,
            None if is(Reason::NeedsWork) => self.tell(site, record, message).await,
            None if is(Reason::Refused) || is(Reason::Blocked) => trouble(message),
            None if is(Reason::Replacing) => {
                self.wait(
                    site,
                    record,
                    progress.map_or(message, |it| it.waiting_for.as_deref().unwrap_or_default()),
                )
                .await
            }
            None => Flow::Unseen,
        })
    }

    async fn wait(&mut self, site: &SiteView, record: Option<&Record>, what: &str) -> Flow {
        if let Some(record) = record {
            self.view.progress(site, record, now(), what);
        }
        sleep(POLL).await;
        Flow::Continue
    }

    pub(crate) async fn tell(&mut self, site: &SiteView, record: Option<&Record>, what: &str) -> Flow {
        self.view.say(what);
        self.wait(site, record, "").await
    }

    /// Whether the user has confirmed it. Otherwise it is asked, and the result is how the round ends.
    async fn confirmed(&mut self, question: Question, why: &str) -> Result<(), Flow> {
        if *question::given(&mut self.consent, question) {
            return Ok(());
        }
        if !self.input.is_open() {
            return Err(trouble(format!("{why} {}", question::by_flag(question))));
        }
        self.view.prompt(why, &question::prompt(question));
        if let Ok(line) = timeout(POLL, self.input.line()).await {
            self.view.answered();
            *question::given(&mut self.consent, question) =
                line.is_some_and(|line| question::is_confirmed_by(question, &line));
        }
        Err(Flow::Continue)
    }

    async fn answer(
        &mut self,
        site: &SiteView,
        record: &Record,
        node: Option<&Node>,
        question: Question,
        why: &str,
    ) -> Result<Flow, Failure> {
        let value = next::answer(question, record, node);
        if question.is_answered(&site.cluster, &value) {
            return Ok(self.wait(site, Some(record), "").await);
        }
        // Without a swap in the plan, running the command again is what repeats a check.
        let is_repeated = question == Question::Swapped && !record.pause;
        if !is_repeated && let Err(flow) = self.confirmed(question, why).await {
            return Ok(flow);
        }
        if let Some(plan) = intent::write(site, &[(question.key(), Some(value))])? {
            self.api.write(site, &plan, false, false).await?;
        }
        Ok(self.wait(site, Some(record), "").await)
    }

    /// H51: performs with the user's credentials what the operator has decided and may not do.
    async fn assist(&mut self, site: &SiteView, record: Option<&Record>) -> Result<Flow, Failure> {
        let actions = Box::pin(next_actions(self.api, site, now())).await?;
        for action in actions.iter().filter(|action| action.grant().is_some()) {
            // Whoever set the annotation may not be allowed to taint a Node, so it does not count here.
            if matches!(action, Action::Taint(_))
                && let Err(flow) =
                    self.confirmed(Question::NodeIsOff, "The member's Node is not Ready.").await
            {
                return Ok(flow);
            }
            self.api.execute(action).await?;
            if let Action::Taint(node) = action {
                self.view.say(&format!(
                    "Node {} is tainted as out of service.",
                    node.metadata.name.as_deref().unwrap_or_default()
                ));
            }
        }
        Ok(self.wait(site, record, "").await)
    }

    /// Copies the records of kept volumes to the volumes, where they outlive the GarageCluster.
    pub(crate) async fn mark(&mut self, site: &SiteView) {
        for (name, record) in kept::listed(site) {
            if !self.marked.insert(name.clone()) {
                continue;
            }
            let marked = async {
                let volume = self
                    .api
                    .volume(name)
                    .await?
                    .filter(|it| kept::record_of(it, site).as_ref() == Some(record));
                if volume.is_some_and(|it| kept::mark_of(&it, site).as_ref() != Some(record)) {
                    self.api.patch_volume(name, record.patch()).await?;
                }
                Ok::<_, Failure>(())
            };
            if let Err(failure) = Box::pin(marked).await {
                self.view.say(&format!(
                    "warning: volume {name} is listed only in status.keptVolumes: {}",
                    failure.what
                ));
            }
        }
    }
}
