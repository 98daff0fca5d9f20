//! Reads the cluster, and performs what [`next`] decides until the replacement ends.

use std::time::Duration;

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::names::kubernetes::OUT_OF_SERVICE_TAINT;
use holdfast_crds::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::next::{self, Action, Facts, Next, next};
use super::question::{Consent, Input, Question};
use super::record::{Record, Step};
use super::view::View;
use super::{case, check, requests, text};
use crate::backend::claims;
use crate::backend::disk::{self, aside};
use crate::backend::swap::Disks;
use crate::cluster::{Cluster, Site};
use crate::freshness::Checker;
use crate::machines::Machine;
use crate::request::Plan;
use crate::{Failure, code, helper_pod};

pub const POLL: Duration = Duration::from_secs(2);
/// How long a problem must last before the command ends. Several that need attention also pass, such as a Garage that is slow to answer.
pub const PATIENCE: Duration = Duration::from_secs(120);
const RESCHEDULE: Duration = Duration::from_secs(60);
/// The pause after a change, which bounds the rate of calls if another client keeps undoing it.
const AFTER_CHANGE: Duration = Duration::from_millis(200);

pub fn now() -> Time {
    Time::new(Timestamp::now())
}

/// The state of a Node.
pub async fn machine(api: &Cluster, node: Option<&str>) -> Result<Machine, Failure> {
    let Some(node) = node else { return Ok(Machine::Unknown) };
    Ok(Machine::of(api.node(node).await?.as_ref()))
}

/// One invocation that carries out a replacement.
pub struct Run<'a> {
    pub api: &'a Cluster,
    pub cluster: String,
    pub checker: Checker<'a>,
    /// The record as it was last read.
    pub record: Record,
    pub consent: Consent,
    pub input: Input,
    pub view: View,
    pub keep_waiting: bool,
    /// An unavailable API server is retried until `--timeout`.
    pub has_timeout: bool,
    /// Since when the Pod that checks the disks has had no Node.
    pub unscheduled_since: Option<Instant>,
}

/// How one round ends.
enum Flow {
    /// Something was changed, or is being waited for.
    Continue,
    /// Something is wrong that may pass.
    Trouble(Failure),
    /// The command ends.
    End(Result<String, Failure>),
}

impl Run<'_> {
    /// Returns the text of the result.
    pub async fn finish(&mut self) -> Result<String, Failure> {
        let mut trouble_since = None;
        loop {
            match Box::pin(self.round()).await.unwrap_or_else(Flow::Trouble) {
                Flow::Continue => trouble_since = None,
                Flow::End(end) => return end,
                Flow::Trouble(failure) => {
                    let has_lasted = trouble_since.get_or_insert_with(Instant::now).elapsed() >= PATIENCE;
                    if has_lasted && !self.keep_waiting && !(failure.unavailable && self.has_timeout) {
                        let what =
                            format!("{}. {}", failure.what.trim_end_matches('.'), self.how_to_resume());
                        return Err(Failure { what, ..failure });
                    }
                    self.view.say(&failure.what);
                    sleep(POLL).await;
                }
            }
        }
    }

    pub fn how_to_resume(&self) -> String {
        format!("To resume, run `{}`", self.record.resumption(self.api.namespace(), &self.cluster))
    }

    /// An error is retried.
    async fn round(&mut self) -> Result<Flow, Failure> {
        let is_cancelling = self.record.step == Step::Cancel;
        let site = if is_cancelling {
            self.api.site(&self.cluster).await?
        } else {
            Box::pin(self.checker.site(&self.cluster)).await?
        };
        let is_same = |record: &Record| {
            (record.started_at, &record.member) == (self.record.started_at, &self.record.member)
        };
        match Record::of(&site.cluster)?.filter(is_same) {
            Some(record) if (record.step == Step::Cancel) == is_cancelling => self.record = record,
            _ if is_cancelling => {
                let machine =
                    machine(self.api, self.record.node.as_ref().map(KubernetesNodeName::as_str)).await?;
                return Ok(Flow::End(Ok(text::cancelled(&site, &self.record, machine))));
            }
            _ => {
                let what = format!(
                    "another client has cancelled this replacement or removed its record; run `kubectl holdfast status{}`",
                    site.arguments()
                );
                return Ok(Flow::End(Err(Failure::with(code::ACT, what))));
            }
        }
        let facts = Box::pin(self.read(site)).await?;
        // H47: the statement is about this outage of the machine, and not about a later one.
        self.consent.node_is_off &= facts.machine == Machine::Down;
        self.view.observe(&facts);
        let next = match next(&facts, self.consent) {
            Ok(next) => next,
            Err(failure) => return Ok(Flow::End(Err(failure))),
        };
        match next {
            Next::Done => return Ok(Flow::End(Box::pin(self.result(facts)).await)),
            Next::Attention(what) => return Err(Failure::with(code::ACT, what)),
            Next::Write(plan) => self.write(&facts.site, &plan).await?,
            Next::Do(action) => return Box::pin(self.perform(&facts, action)).await,
            Next::Ask(_, why) if self.record.is_rebuild => {
                let command = self.record.command(&facts.site.cluster);
                let what = format!(
                    "{why} A rebuild continues only with a proof, so bring the member back. If it is lost, end its turn with `{command} \
                     --cancel`, and then replace its disks"
                );
                return Err(Failure::with(code::ACT, what));
            }
            Next::Ask(question, why) if self.input.is_open() => self.ask(question, &why).await,
            Next::Ask(question, why) if question != Question::Swapped => {
                return Err(Failure::with(code::ACT, format!("{why} {}", question.by_flag())));
            }
            Next::Ask(question, why) => self.tell(&facts, &format!("{why} {}", question.by_flag())).await,
            Next::Manual(what) => {
                self.tell(&facts, &what).await;
                Box::pin(self.reschedule(&facts)).await?;
            }
            Next::Wait(message) => {
                self.view.progress(&facts, &message);
                sleep(POLL).await;
            }
        }
        Ok(Flow::Continue)
    }

    async fn read(&self, site: Site) -> Result<Facts, Failure> {
        let (api, record) = (self.api, self.record.clone());
        let recorded = record.node.as_ref().map(KubernetesNodeName::as_str);
        let node = case::node_of(&site, &record.member).filter(|_| record.step < Step::Release).or(recorded);
        let machine = machine(api, node).await?;
        let is_held = (Step::Hold..=Step::NewDisks).contains(&record.step);
        let disks =
            if is_held { Box::pin(record.swap().read(api, &site, machine)).await? } else { Disks::default() };
        let has_pod = matches!(record.step, Step::NewDisks | Step::Release | Step::Cancel);
        let pod = if has_pod { api.get(&check::name(&record)).await? } else { None };
        Ok(Facts { site, record, machine, disks, pod, now: now() })
    }

    async fn tell(&mut self, facts: &Facts, what: &str) {
        self.view.say(what);
        self.view.progress(facts, "");
        sleep(POLL).await;
    }

    async fn ask(&mut self, question: Question, why: &str) {
        self.view.prompt(why, &question.prompt());
        if let Ok(line) = timeout(POLL, self.input.line()).await {
            self.view.answered();
            if line.is_some_and(|line| question.is_confirmed_by(&line)) {
                self.consent.give(question);
            }
        }
    }

    /// A site that has changed since it was read is evaluated again in the next round.
    async fn write(&self, site: &Site, plan: &Plan) -> Result<(), Failure> {
        self.api.write(site, plan, false, false).await?;
        sleep(AFTER_CHANGE).await;
        Ok(())
    }

    /// Makes a write after an action that took time, unless another process has moved on meanwhile.
    async fn write_after(&self, plan: impl Fn(&Site) -> Result<Plan, Failure>) -> Result<(), Failure> {
        loop {
            let site = Box::new(Box::pin(self.api.site(&self.cluster)).await?);
            if Record::of(&site.cluster)?.as_ref() != Some(&self.record)
                || Box::pin(self.api.write(&site, &plan(&site)?, false, false)).await?
            {
                return Ok(());
            }
            sleep(AFTER_CHANGE).await;
        }
    }

    async fn perform(&mut self, facts: &Facts, action: Action) -> Result<Flow, Failure> {
        let (api, Facts { site, record, .. }) = (self.api, facts);
        let swap = record.swap();
        self.view.clear();
        match action {
            Action::Taint(name) => {
                // Only the Node as it is read here is tainted, so that one that has just returned is not.
                let Some(node) =
                    api.node(&name).await?.filter(|node| Machine::of(Some(node)) == Machine::Down)
                else {
                    return Ok(Flow::Continue);
                };
                let taints =
                    node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).map(|taint| json!(taint));
                let off =
                    json!({"key": OUT_OF_SERVICE_TAINT, "value": "nodeshutdown", "effect": "NoExecute"});
                let taints: Vec<_> = taints.chain([off]).collect();
                api.patch_node(&name, json!({"metadata": {"resourceVersion": node.resource_version()}, "spec": {"taints": taints}})).await?;
                self.view.say(&format!("Node {name} is tainted as out of service."));
            }
            Action::SetAside => {
                Box::pin(claims::set_aside(api, site, &swap)).await?;
                self.write_after(|_| Ok(requests::store(Some(&record.at(Step::NewDisks, now()))))).await?;
            }
            Action::Create(claims) => {
                for claim in &claims {
                    api.create(claim).await?;
                }
            }
            Action::Check => drop(
                api.create(&check::pod(
                    record,
                    Box::pin(swap.check(api, site, facts.machine, &record.image)).await?,
                )?)
                .await?,
            ),
            Action::RemovePod => helper_pod::remove(api, &check::name(record)).await?,
            Action::Reject(why) => {
                let advice = Box::pin(swap.reject(api, site)).await?;
                return Box::pin(
                    self.end_check(&format!("its new {}s failed their check: {why}. {advice}", swap.noun())),
                )
                .await;
            }
            Action::Abandon(why) => {
                let why = format!(
                    "the check of its new {}s could not run: {why}. Make sure that they are writable, and that an image which you \
                     name with --image has the tools of BusyBox",
                    swap.noun()
                );
                return Box::pin(self.end_check(&why)).await;
            }
            Action::MoveBack => return Box::pin(self.move_back(site)).await,
            Action::GoBack => {
                match Box::pin(claims::back::restore(api, site, &record.member, &record.old_volumes)).await? {
                    Ok(()) => self.write_after(|site| requests::release(site, record, None)).await?,
                    Err(why) => {
                        self.write_after(|_| Ok(requests::store(None))).await?;
                        let what = format!(
                            "the replacement is cancelled, but {} stays out of service without its old volumes: {why}. To give it new ones, \
                         run `{}`",
                            record.member,
                            record.command(&site.cluster)
                        );
                        return Ok(Flow::End(Err(Failure::with(code::ACT, what))));
                    }
                }
            }
        }
        sleep(AFTER_CHANGE).await;
        Ok(Flow::Continue)
    }

    /// U10: ends a cancelled turn of a pool member. It is released only when its old metadata is back.
    async fn move_back(&self, site: &Site) -> Result<Flow, Failure> {
        let (record, name) = (&self.record, check::name(&self.record));
        helper_pod::remove(self.api, &name).await?;
        disk::is_out(site, &record.member)?;
        let helper = disk::helper(self.api, site, &record.member, &record.image).await?;
        let spec = aside::pod(site, &record.member, record.identity, aside::Direction::Back, &helper)?;
        let pod = helper_pod::spec::pod(&name, &spec)?;
        if let Err(why) = Box::pin(helper_pod::run(self.api, &pod, helper_pod::DEADLINE)).await? {
            self.write_after(|_| Ok(requests::store(None))).await?;
            let what = format!(
                "the turn is cancelled, but {} stays out of service, because its metadata could not be moved back: {why}. If its metadata \
                 directory has a subdirectory {}, move the contents of that back. Then run `kubectl holdfast release{}`",
                record.member,
                aside::directory(record.identity),
                site.arguments()
            );
            return Ok(Flow::End(Err(Failure::with(code::ACT, what))));
        }
        self.write_after(|site| requests::release(site, record, None)).await?;
        Ok(Flow::Continue)
    }

    /// Ends the command after a check that did not pass. Someone may now work on the disks, so a swap must be confirmed again.
    async fn end_check(&self, why: &str) -> Result<Flow, Failure> {
        let record = &self.record;
        self.write_after(|_| Ok(requests::store(Some(&Record { swapped: false, ..record.clone() })))).await?;
        helper_pod::remove(self.api, &check::name(record)).await?;
        let what = format!("{} stays out of service, because {why}. {}", record.member, self.how_to_resume());
        Ok(Flow::End(Err(Failure::with(code::ACT, what))))
    }

    /// Replaces a Pod that has waited long for a Node. The scheduler may otherwise not try it again for five minutes.
    async fn reschedule(&mut self, facts: &Facts) -> Result<(), Failure> {
        if !matches!(check::state(facts.pod.as_ref()), helper_pod::State::Unscheduled(_)) {
            self.unscheduled_since = None;
        } else if self.unscheduled_since.get_or_insert_with(Instant::now).elapsed() >= RESCHEDULE {
            self.unscheduled_since = None;
            helper_pod::remove(self.api, &check::name(&facts.record)).await?;
        }
        Ok(())
    }

    async fn result(&self, facts: Facts) -> Result<String, Failure> {
        let Facts { mut site, record, machine, .. } = facts;
        self.api.add_kept_volumes(std::slice::from_mut(&mut site)).await;
        let text = self.view.repaired() + &text::result(&site, &record, machine);
        if next::has_succeeded(&site, &record) {
            return Ok(text);
        }
        Err(Failure::expected(
            code::ACT,
            format!("{text}  next: run `kubectl holdfast status{}`", site.arguments()),
        ))
    }
}
