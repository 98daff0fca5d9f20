//! `--content`: runs the operator's proof of content. The scrubs come first, and the caller's proof of redundancy follows them.

use std::time::Instant;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::content::ContentProof;
use holdfast_crds::reports::conditions::{
    ContentReason as Reason, FullyReplicatedReason as RedundancyReason,
};
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::act::{Endpoints, Outcome};
use holdfast_reconciler::operations::content::{self, Condition, Input, Redundant};
use holdfast_reconciler::operations::proof::{self, Facts};
use holdfast_terminal::{code, disks};
use jiff::Timestamp;
use serde::Serialize;

use crate::Failure;
use crate::cli::Waits;
use crate::evidence::Record;
use crate::health::Health;
use crate::observation::Observation;
use crate::session::{Reconciled, Session, site};
use crate::verify::{MAX_OUTAGE, ProofOptions, every, names};
use holdfast_terminal::screen::Screen;
use holdfast_terminal::style::span;

/// An unfinished proof starts again after this many seconds without a command. A scrub continues meanwhile, and can take days.
const ABANDONED_AFTER: i64 = 7 * 86_400;

/// How a proof of content ended, for programs.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Content {
    /// Whether every block was read.
    pub verified: bool,
    /// The reason, as the condition `ContentVerified` has it on Kubernetes.
    pub reason: &'static str,
    /// The message.
    pub message: String,
    /// Its times, and the part of each node.
    #[serde(flatten)]
    pub record: ContentProof,
}

impl Content {
    /// The result, as a line of the output.
    pub(crate) fn line(&self) -> String {
        format!("Content {}: {}\n", if self.verified { "verified" } else { "not verified" }, self.message)
    }

    /// The end of `verify`, unless every block was read.
    pub(crate) fn failure(&self) -> Option<Failure> {
        let next = "After a read error, replace that node's disk with `garage-holdfast replace`. Otherwise fix the cause, and run \
                    this command again";
        (!self.verified).then(|| Failure::with(code::ACT, format!("{}. {next}", self.message)))
    }

    /// W8: the end of `replace`, unless the copies that remain without this node were read.
    pub(crate) fn refusal(&self, node: NodeId, address: &str) -> Option<Failure> {
        let obstacle = content::obstacle(Some(&self.record.request_token), Some(&self.record), Some(node));
        let is_usable = self.verified || self.reason == Reason::ScrubFailed.as_str();
        let what = format!(
            "Do not stop or wipe {address}, because {}. If another node's disk is failing, replace that one first. Otherwise run \
             this command again",
            self.message
        );
        (obstacle.is_some() || !is_usable).then(|| Failure::with(code::ACT, what))
    }
}

/// The proof of content in the state file, unless it is complete or was abandoned.
fn resumable(record: &Record, now: Time) -> Option<&ContentProof> {
    let proof = record.content.as_ref().filter(|proof| proof.completed_at.is_none())?;
    let ends = proof.nodes.iter().filter_map(|node| node.ended_at);
    let last_sign = ends.chain(proof.current.as_ref().map(|scrub| scrub.observed_at)).max();
    (now.seconds_since(last_sign.unwrap_or(proof.started_at)) <= ABANDONED_AFTER).then_some(proof)
}

/// Scrubs each node. Returns whether the proof of redundancy in the state file began after that, so that it may be resumed.
pub(crate) async fn scrub(
    session: &mut Session,
    again: bool,
    options: ProofOptions,
    screen: &mut Screen,
) -> Result<bool, Failure> {
    let resumed = resumable(&session.record, Time::new(Timestamp::now())).filter(|_| !again);
    let begins = if resumed.is_some() { "Resuming the unfinished proof of content. " } else { "" };
    screen.say(Some(format!(
        "{begins}Each node reads and checks all of its blocks with a scrub, one node at a time. This can take days. To speed it up, \
         run `garage worker set -a scrub-tranquility 1` (the default is 4). After Ctrl-C, the running scrub continues, and the \
         same command resumes."
    )));
    let token = resumed.map_or_else(|| Timestamp::now().to_string(), |proof| proof.request_token.clone());
    let (mut health, mut answered) = (Health::open(Ok(session.store.path())), Instant::now());
    loop {
        let (condition, redundancy) = Box::pin(advance(session, &mut health, &token, screen)).await?;
        if redundancy.reason == RedundancyReason::MetadataMayBeLost && !options.keep_waiting {
            return Err(Failure::with(code::ACT, redundancy.message));
        }
        if let Some(scrubbed_at) = session.record.content.as_ref().and_then(|proof| proof.scrubbed_at) {
            let proof = session.record.redundancy.as_ref().and_then(|status| status.verification.as_ref());
            return Ok(proof.and_then(|proof| proof.started_at) >= Some(scrubbed_at));
        }
        screen.show(format!("{}: {}\n", condition.reason, condition.message));
        if redundancy.reason != RedundancyReason::NotObserved {
            answered = Instant::now();
        } else if options.timeout.is_none() && answered.elapsed() > MAX_OUTAGE {
            return Err(Failure::error(condition.message));
        }
        let left = options.timeout.map(|timeout| timeout.saturating_sub(options.begun.elapsed()));
        if left.is_some_and(|left| left.is_zero()) {
            let waited = span(options.begun.elapsed().as_secs().cast_signed());
            return Err(Failure::with(
                code::TIMEOUT,
                format!("not proven after {waited}: {}", condition.message),
            ));
        }
        let pause = every(&session.settings.timings);
        tokio::time::sleep(left.map_or(pause, |left| left.min(pause))).await;
    }
}

/// The result, once the proof of redundancy after the scrubs has succeeded.
pub(crate) async fn conclude(session: &mut Session, screen: &mut Screen) -> Result<Content, Failure> {
    let missing = || Failure::error("the state file has no proof of content; run the same command again");
    let token = session.record.content.as_ref().ok_or_else(missing)?.request_token.clone();
    let (mut health, begun) = (Health::open(Ok(session.store.path())), Instant::now());
    loop {
        let (condition, redundancy) = Box::pin(advance(session, &mut health, &token, screen)).await?;
        if redundancy.reason != RedundancyReason::NotObserved || begun.elapsed() > MAX_OUTAGE {
            let record = session.record.content.clone().ok_or_else(missing)?;
            let Condition { reason, message, .. } = condition;
            return Ok(Content {
                verified: reason == Reason::Verified,
                reason: reason.as_str(),
                message,
                record,
            });
        }
        tokio::time::sleep(every(&session.settings.timings)).await;
    }
}

/// Observes, decides, saves and acts once. Returns the conditions of both proofs.
///
/// The proof of redundancy looks first, because a new date of a scrub would hide a sign of lost metadata from it.
async fn advance(
    session: &mut Session,
    health: &mut Health,
    token: &str,
    screen: &mut Screen,
) -> Result<(Condition, proof::Condition), Failure> {
    let Reconciled { look, condition: redundancy, .. } = session.reconcile(Waits::default()).await?;
    let (site, now) = (site(&session.record, &look, &session.access, None), Time::new(Timestamp::now()));
    let facts = Facts::read(&site, &look.garage, now, &session.settings);
    let facts = facts.and_then(|facts| match redundancy.reason {
        RedundancyReason::NotObserved => Err("a node with the current layout".to_owned()),
        _ => Ok(facts),
    });
    health.follow(facts.as_ref().ok());
    let input = Input {
        token: Some(token),
        needed_since: None,
        facts: facts.as_ref().map_err(String::as_str),
        health: &health.records,
        databases: session.record.redundancy.as_ref().map_or(&[], |status| &status.databases),
        timings: &session.settings.timings,
        now,
    };
    let mut step = content::step(&input, session.record.content.as_ref());
    let verification = session.record.redundancy.as_ref().and_then(|status| status.verification.as_ref());
    let condition =
        content::conclude(&input, &mut step, Redundant { verification, condition: Some(&redundancy) });
    let mut condition = condition.ok_or_else(|| Failure::error("no proof of content is requested"))?;
    for (id, name) in names(&session.record, &look) {
        condition.message = condition.message.replace(&id.short(), &name);
    }
    session.update(|record| record.content = step.record)?;
    if let Some(action) = &step.action {
        let garage = Endpoints::new(look.http(&session.http), look.endpoints());
        if let Outcome::NotExecuted(why) = garage.perform(action).await {
            screen.say(Some(format!("warning: {} failed: {why}", action.name())));
        }
    }
    Ok((condition, redundancy))
}

/// W9: when the copies that remain without this node were last read, and how to have them read now.
pub(crate) fn offer(session: &Session, observation: &Observation, node: NodeId) -> String {
    let (now, core) = (Time::new(Timestamp::now()), observation.garage.core.as_ref().ok());
    let mut health = Health::open(Ok(session.store.path()));
    if let Some(core) = core {
        let (access, timings) = (&session.access, &session.settings.timings);
        let seen = crate::watch::Seen { observation, core, access, timings, clock: None, now };
        health.look(&seen);
    }
    let last_read = disks::last_read(&health.disks(core, &names(&session.record, observation)), node, now);
    format!(
        "{last_read} {} To read the other copies first, run this command with --content.",
        disks::WHY_CONTENT
    )
}
