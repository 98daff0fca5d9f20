//! The proof of content: a scrub of each local storage node, one at a time, and then a proof of redundancy (W4 to W8). Pure.
//!
//! In each reconciliation, the caller first evaluates the proof of redundancy, with [`due`]. It then runs [`step`] and
//! [`conclude`]. It stores the record before it performs the action.

mod condition;
mod scrub;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::content::{ContentProof, NodeContent};
use holdfast_crds::reports::databases::DatabaseRecord;
use holdfast_crds::reports::health::MemberHealth;
use holdfast_crds::reports::status::{Time, Trigger};

pub use self::condition::{Condition, Redundant, conclude};
use crate::act::Action;
use crate::garage::ScrubCommand;
use crate::operations::proof::{Due, Facts, Timings};

/// What the proof of content decides from.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The token of the request.
    pub token: Option<&'a str>,
    /// A proof that started before this time starts again.
    pub needed_since: Option<Time>,
    /// The observation, or what did not answer.
    pub facts: Result<&'a Facts<'a>, &'a str>,
    /// The health records of this observation.
    pub health: &'a [MemberHealth],
    /// The records of the metadata databases, after this observation.
    pub databases: &'a [DatabaseRecord],
    /// Waiting times.
    pub timings: &'a Timings,
    /// The time of this reconciliation.
    pub now: Time,
}

/// What one reconciliation decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Step {
    /// The next `status.contentProof`.
    pub record: Option<ContentProof>,
    /// A command to one scrub worker.
    pub action: Option<Action>,
    /// What the scrubs wait for.
    pub waits_for: Option<String>,
}

impl Step {
    /// Whether the next reconciliation should follow soon: a node has yet to finish its scrub, or the last one just did.
    pub(crate) fn is_active(&self, now: Time) -> bool {
        self.record.as_ref().is_some_and(|record| record.scrubbed_at.is_none_or(|at| at == now))
    }
}

/// The proof of redundancy that must follow the scrubs. It finds the corrupt blocks that no other node could replace.
pub(crate) fn due(token: Option<&str>, record: Option<&ContentProof>, now: Time) -> Option<Due> {
    let record = record.filter(|it| it.completed_at.is_none() && Some(it.request_token.as_str()) == token)?;
    Some(Due { since: record.scrubbed_at.filter(|at| *at <= now)?, trigger: Trigger::Content })
}

/// Advances the scrubs. `previous` is the stored record.
pub fn step(input: &Input<'_>, previous: Option<&ContentProof>) -> Step {
    // A time in the future would restart the scrubs until the clock has reached it.
    let since = input.needed_since.filter(|since| *since <= input.now);
    let is_requested = |record: &&ContentProof| {
        Some(record.request_token.as_str()) == input.token && Some(record.started_at) >= since
    };
    let Some(mut record) = previous.filter(is_requested).cloned() else {
        let running = previous.and_then(|record| record.current.as_ref());
        let record = input.token.map(|token| ContentProof {
            request_token: token.to_owned(),
            started_at: input.now,
            scrubbed_at: None,
            completed_at: None,
            current: None,
            nodes: Vec::new(),
        });
        let action =
            running.map(|scrub| Action::Scrub { node: scrub.node_id, command: ScrubCommand::Cancel });
        return match (record, action) {
            (Some(record), None) => step(input, Some(&record)),
            (record, action) => Step { record, action, waits_for: None },
        };
    };
    let facts = match input.facts {
        Ok(facts) => facts,
        Err(what) => {
            return Step {
                record: Some(record),
                action: None,
                waits_for: Some(format!("an answer ({what})")),
            };
        }
    };
    if record.completed_at.is_some() {
        // A member that is out of service may return with another disk, or with the one that has failed.
        let keeps_failure =
            |node: &NodeContent| node.failure.is_some() && facts.without == Some(node.node_id);
        record.nodes.retain(|node| facts.local.contains(&node.node_id) || keeps_failure(node));
        return Step { record: Some(record), ..Step::default() };
    }
    follow_nodes(&mut record, facts, input.health);
    let (action, waits_for) = scrub::advance(&mut record, facts, input);
    let is_scrubbed = !record.nodes.is_empty() && record.nodes.iter().all(|node| node.ended_at.is_some());
    // A time in the future would restart the proof of redundancy until the clock has reached it.
    let at = record.scrubbed_at.filter(|at| *at <= input.now).unwrap_or(input.now);
    record.scrubbed_at = is_scrubbed.then_some(at);
    Step { record: Some(record), action, waits_for }
}

/// Gives each local node an entry, and counts its corrupt blocks. A member that was out of service may have another disk now, so it
/// is scrubbed again.
fn follow_nodes(record: &mut ContentProof, facts: &Facts<'_>, health: &[MemberHealth]) {
    record.current.take_if(|scrub| !facts.local.contains(&scrub.node_id));
    let entry = |&node_id: &NodeId| {
        let known = record.nodes.iter().find(|node| node.node_id == node_id).cloned();
        let known = known.filter(|_| facts.without != Some(node_id));
        let mut node = known.unwrap_or(NodeContent {
            node_id,
            corrupt_before: None,
            corrupt_blocks: None,
            started_at: None,
            ended_at: None,
            failure: None,
        });
        if let Some(total) = health.iter().find(|it| it.node_id == node_id).and_then(|it| it.corrupt_blocks) {
            let found = total.saturating_sub(*node.corrupt_before.get_or_insert(total));
            node.corrupt_blocks = node.corrupt_blocks.max(Some(found.max(0)));
        }
        node
    };
    let all: BTreeSet<NodeId> = facts.local.iter().copied().chain(facts.without).collect();
    record.nodes = all.iter().map(entry).collect();
}

/// Why a requested proof of content keeps a disk from being wiped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// It has not completed.
    Unfinished,
    /// Another node's blocks were not all read, for this reason.
    Unread(NodeId, String),
}

/// W8: what keeps the disk of `member` in service. Its own blocks need not be readable.
pub fn obstacle(
    token: Option<&str>,
    record: Option<&ContentProof>,
    member: Option<NodeId>,
) -> Option<Obstacle> {
    let token = token?;
    let Some(record) = record.filter(|record| record.request_token == token) else {
        return Some(Obstacle::Unfinished);
    };
    let unread = record.failures().find(|(id, _)| Some(*id) != member);
    let unread = unread.map(|(id, why)| Obstacle::Unread(id, why.to_owned()));
    unread.or_else(|| record.completed_at.is_none().then_some(Obstacle::Unfinished))
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Unfinished => f.write_str("the requested proof of content has not completed"),
            Self::Unread(id, why) => {
                write!(f, "the proof of content could not read the copies on node {}: {why}", id.short())
            }
        }
    }
}
