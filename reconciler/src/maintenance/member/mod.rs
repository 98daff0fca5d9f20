//! The member under maintenance, as Kubernetes and the pools see it. A hold and a replacement share these inputs.

pub mod live;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use holdfast_crds::conditions::PoolsReason;
use holdfast_crds::ids::Pair;
use jiff::Timestamp;
use kube::core::Selector;
use serde_json::Value;

use crate::backend::node_local::membership::Members;
use crate::maintenance::hold;
use crate::observe::Observation;
use crate::operate::Declared;
use crate::site::desired::model::Site;
use crate::site::desired::spec;
use crate::site::members::member::Roster;
use crate::site::members::record::Record;
use crate::site::problem::Problem;
use crate::{proof, site};

pub use live::Pairs;

/// What one pass knows.
pub struct Input<'a> {
    /// What this pass saw.
    pub observation: &'a Observation,
    /// The cluster's JSON as it was read: the rules of admission judge it again.
    pub stored: &'a Value,
    /// The pair that the pass is about, read live; `None` where there is no subject.
    pub live: Option<&'a Pairs>,
    /// What the processes answered.
    pub memory: &'a site::Memory,
    /// The pools' settings.
    pub settings: &'a site::Settings,
    /// What this pass decided about the proof.
    pub proof: &'a proof::ProofDecision,
    /// What came of the step's [`ServiceStep::checks`](crate::maintenance::ServiceStep::checks), when it is asked again.
    pub dry_run: Option<Result<(), String>>,
}

/// Reads the members of the pools and hands them over; `Err`: why they are not known.
pub fn with_members<T>(
    input: &Input<'_>,
    use_them: impl FnOnce(&Site, &Members<'_>, &[Problem]) -> T,
) -> Result<T, String> {
    // Only the explanations in the roster depend on the time.
    with_site(input, Timestamp::UNIX_EPOCH, |seen| use_them(seen.site, seen.pools, seen.problems))
}

/// A site and its members, as this reconcile sees them.
pub(crate) struct Seen<'a> {
    pub(crate) site: &'a Site,
    /// The pool members, as their backend knows them.
    pub(crate) pools: &'a Members<'a>,
    /// The members of both kinds.
    pub(crate) members: &'a Roster<'a>,
    pub(crate) records: &'a BTreeMap<Pair, Record>,
    pub(crate) problems: &'a [Problem],
}

/// Reads the site and hands it over; `Err`: why its members are not known.
pub(crate) fn with_site<T>(
    input: &Input<'_>,
    now: Timestamp,
    use_it: impl FnOnce(&Seen<'_>) -> T,
) -> Result<T, String> {
    let kubernetes = &input.observation.kubernetes;
    let site =
        spec::read(&spec::ClusterView::new(&kubernetes.cluster), input.settings).map_err(|(_, why)| why)?;
    let seen = site::Input {
        observation: input.observation,
        memory: input.memory,
        held: None,
        settings: input.settings,
        entropy: &[0; 32],
    };
    let declared = Declared::read(site, &seen, &mut Vec::new())?;
    let mut problems = Vec::new();
    let (pools, members) = declared.members(&seen, now, &mut problems);
    Ok(use_it(&Seen {
        site: &declared.site,
        pools: &pools,
        members: &members,
        records: &declared.records,
        problems: &problems,
    }))
}

impl Seen<'_> {
    /// Why the operator does not run this member, with the next step; `None` if it does.
    pub(crate) fn absent(&self, input: &Input<'_>, pair: &Pair) -> Option<String> {
        if pair.garage_node().is_none() {
            return absent(input, self.site, self.pools, self.problems, pair);
        }
        match self.members.all.get(pair) {
            Some(member) => {
                (!member.has_workload).then(|| format!("{pair} has no StatefulSet; see NodeLocalPoolsReady"))
            }
            None if input.settings.manage => {
                Some(format!("{pair} is not a member that the operator runs; see NodeLocalPoolsReady"))
            }
            None => Some(format!(
                "another operator runs {pair} and would start it again: members on claims can be held and replaced only with \
                 pools.manage=true"
            )),
        }
    }

    /// Why the operator does not start this member; `None` if nothing blocks that.
    pub(crate) fn left_alone(&self, pair: &Pair) -> Option<String> {
        if pair.garage_node().is_none() {
            return left_alone(self.site, self.pools, self.problems, pair);
        }
        self.members.all.get(pair).filter(|member| member.inactive.is_some() && self.members.stopped)?;
        let collision = self.problems.iter().find(|problem| problem.reason == PoolsReason::IdentityCollision);
        collision.map(|problem| problem.message.clone())
    }
}

/// Why a pair is no member, in words with the way out; `None` where it is one.
pub fn absent(
    input: &Input<'_>,
    site: &Site,
    members: &Members<'_>,
    problems: &[Problem],
    pair: &Pair,
) -> Option<String> {
    if members.all.contains_key(pair) {
        return None;
    }
    let Pair { pool, node } = pair;
    // More Nodes than fit: nobody was looked at.
    if let Some(problem) = problems.first().filter(|_| members.stopped && members.all.is_empty()) {
        return Some(problem.message.clone());
    }
    let Some(declared) = site.pools.iter().find(|declared| declared.name == *pool) else {
        return Some(format!("pool {pool} is no longer in the spec; add it again"));
    };
    if Selector::try_from(declared.selector.clone()).is_err() {
        return Some(format!("the selector of pool {pool} is not a valid label selector; correct it"));
    }
    let nodes = &input.observation.kubernetes.nodes;
    if nodes.get(node.as_str()).is_none_or(|found| found.metadata.deletion_timestamp.is_some()) {
        return Some(hold::no_node(pair));
    }
    Some(format!(
        "Node {node} is not selected by pool {pool}; give it the labels that the pool's selector requires"
    ))
}

/// Whether a declared pool has no Node for a pair: none of that name, or one that it does not select.
pub fn is_gone(site: &Site, members: &Members<'_>, pair: &Pair) -> bool {
    let mut pools = site.pools.iter();
    // More Nodes than fit: nobody was looked at.
    !(members.all.contains_key(pair) || members.stopped && members.all.is_empty())
        && pools.any(|pool| pool.name == pair.pool && Selector::try_from(pool.selector.clone()).is_ok())
}

/// Why the pools do not activate a member, as their condition says it. `None` if nothing blocks the activation.
pub fn left_alone(site: &Site, members: &Members<'_>, problems: &[Problem], pair: &Pair) -> Option<String> {
    let member = members.all.get(pair)?;
    if member.is_active(site) || !(members.stopped || member.is_left_alone()) {
        return None;
    }
    let blocks = |problem: &&Problem| match problem.reason {
        PoolsReason::IdentityCollision => members.stopped,
        _ => problem.node.as_ref() == Some(&pair.node),
    };
    problems.iter().find(blocks).map(|problem| problem.message.clone())
}
