//! E5: which gateway gets a new Pod. A change of the spec takes the members' rollout.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::h16;
use holdfast_crds::operations::gateways::{OwnRole, State};
use holdfast_crds::operations::operation::{Activity, Kind, Start};
use holdfast_crds::operations::rollout::{MemberRollout, RenewalPhase};
use holdfast_crds::reports::conditions::{Condition, GatewayReason as Reason, OldTokenReason, RolloutReason};
use holdfast_crds::resources::spec::UpdateStrategyType;
use kube::ResourceExt as _;

use super::facts::{Finding, GatewayFacts, RECONNECT};
use super::roster::Gateway;
use crate::act::Action;
use crate::backend::image_trial;
use crate::backend::{gateway_group, next_pod};
use crate::observe::{evaluate, majority};
use crate::operations::rollout::{self, Pools, Tokens};
use crate::site::pods;
use crate::site::updates::{rollout_facts, tokens};

pub(super) struct Restarts {
    pub(super) record: MemberRollout,
    pub(super) delete: Option<Action>,
    pub(super) old_token: Option<Condition<OldTokenReason>>,
    /// An older configuration that no rollout replaces.
    pub(super) remark: Option<String>,
}

fn is_by_hand(facts: &GatewayFacts<'_>) -> bool {
    facts.view().cluster.spec.update_strategy() == UpdateStrategyType::OnDelete
}

/// Whether the layout is too small to keep its majority without any one node.
fn has_no_spare(facts: &GatewayFacts<'_>) -> bool {
    facts.storage.is_ok_and(|it| !majority::remains(&it.core.layout, 1))
}

/// Whether one gateway that is up may go down.
pub(super) fn may_stop_one(facts: &GatewayFacts<'_>, own: &[OwnRole]) -> Result<(), String> {
    let storage = facts.storage.map_err(|(_, why)| why.clone())?;
    facts.paused.clone().map_or(Ok(()), Err)?;
    Start::of(Kind::Gateways).may_begin(facts.open)?;
    if let Some(role) = own.iter().find(|it| it.down_since.is_some()) {
        return Err(format!("gateway {} is down", role.node_id.short()));
    }
    let layout = &storage.core.layout;
    let down: Vec<_> = layout.roles.keys().filter(|id| !storage.hears(**id)).collect();
    if let Some(id) = down.first().filter(|_| !majority::remains(layout, down.len() + 1)) {
        return Err(format!(
            "node {} is down, so no majority would remain to change keys and buckets",
            id.short()
        ));
    }
    evaluate::settled(&storage.core).map_err(|why| why.to_string())
}

/// N159: whether the API server would admit the next Pod of each gateway that stays.
pub(super) fn would_return(facts: &GatewayFacts<'_>, gateways: &[Gateway<'_>]) -> Result<(), String> {
    let refused = gateways.iter().filter(|it| !it.is_leaving()).find_map(|it| {
        Some((&it.name, facts.view().refused_pods.get(&next_pod::gateway_key(&it.pod_name))?))
    });
    refused.map_or(Ok(()), |(name, why)| {
        Err(format!("the API server would refuse the next Pod of {name} ({why}); change the spec, or that policy or quota"))
    })
}

/// N161: whether their Nodes have the images of those Pods.
pub(super) fn have_images(facts: &GatewayFacts<'_>, gateways: &[Gateway<'_>]) -> Result<(), String> {
    let lack = gateways.iter().filter(|it| !it.is_leaving()).find_map(|it| {
        Some(format!("{} may not restart: {}", it.name, image_trial::obstacle(facts.view(), it.pod?)?))
    });
    lack.map_or(Ok(()), Err)
}

/// `is_rendered`: every workload has the template of the spec.
pub(super) fn plan(
    facts: &GatewayFacts<'_>,
    gateways: &[Gateway<'_>],
    own: &[OwnRole],
    is_rendered: bool,
    findings: &mut Vec<Finding>,
) -> Restarts {
    let (cluster, spare) = (&facts.view().cluster, may_stop_one(facts, own));
    let managed = || gateways.iter().filter(|it| !it.is_suspended());
    let busy = managed().find(|it| !matches!(it.state, State::Serving | State::Restarting) || !it.is_ready());
    let returns = would_return(facts, gateways);
    findings.extend(returns.clone().err().map(|why| (Reason::ConfigurationInvalid, why)));
    let allowed = spare
        .clone()
        .and(returns.map_err(|_| "a new Pod would be refused".to_owned()))
        .and(have_images(facts, gateways))
        .and(busy.map_or(Ok(()), |it| Err(format!("{} does not serve", it.name))));
    // The members go first, because only they have the guards for another Garage version.
    let others: Vec<Activity> = facts.open.iter().filter(|it| it.kind != Kind::Gateways).cloned().collect();
    let first = others
        .iter()
        .find(|it| it.kind == Kind::Rollout)
        .or_else(|| Start::of(Kind::Rollout).waits_for(&others));
    let rolling = for_rollout(facts, managed().filter(|it| !it.is_leaving()), is_rendered);
    // Gateways of several GarageClusters get a change at the same time, and take turns by the clock.
    let all =
        facts.storage.iter().flat_map(|it| &it.core.layout.roles).filter(|(_, role)| !role.is_storage());
    let shared_with =
        Some(all.map(|(id, _)| *id).collect::<BTreeSet<_>>()).filter(|all| all.len() > own.len());
    let of_rollout = rollout::Facts {
        now: facts.now,
        generation: cluster.metadata.generation.unwrap_or_default(),
        observed_generation: cluster.status.as_ref().and_then(|it| it.observed_generation),
        pools: &rolling,
        allowed: allowed.clone(),
        no_spare: has_no_spare(facts).then(String::new),
        leaves: facts.timings.leaves,
        named: facts.named,
        first: first.map(|it| rollout::First { what: it.what.clone(), is_under_way: true, waits_for: None }),
        shared_with: &shared_with.unwrap_or_default(),
        copies: &BTreeMap::new(),
    };
    let step = rollout::step(&of_rollout, facts.previous.rollout.as_ref());
    let outdated = managed().find(|it| it.is_outdated() && !it.is_leaving());
    let mut remark = None;
    if let Some(restart) = &step.record.member {
        let (name, due) = (restart.member(), restart.since.plus_seconds(facts.timings.leaves));
        let what = match restart.phase {
            RenewalPhase::Leaving => format!("restarts {name} at {due}, so that its requests can finish"),
            RenewalPhase::Returning => format!("waits for {name}"),
            RenewalPhase::Deleting => format!("restarts {name}"),
        };
        findings.push((Reason::Progressing, format!("the rollout {what}")));
    } else if step.record.since.is_some() {
        let why = first
            .map(|it| it.what.clone())
            .or(allowed.err())
            .unwrap_or_else(|| "another gateway has its turn: with gateways of other GarageClusters in the layout, each has five minutes, even if it does not restart".to_owned());
        findings.push((Reason::Progressing, format!("the rollout waits while {why}")));
    } else if let Some(Gateway { name, .. }) = outdated {
        let until =
            if step.condition.reason == RolloutReason::OnDelete { "" } else { "the spec changes or " };
        remark = Some(format!("{name} runs an older configuration until {until}you delete its Pod"));
    }
    let delete = step.action(&facts.cluster.namespace).or_else(|| {
        let next = outside_of_rollout(facts, managed(), is_rendered)?;
        if let (true, Err(why)) = (next.is_reached(), &spare) {
            findings.push((Reason::Progressing, format!("{} must restart, but {why}", next.name)));
            return None;
        }
        next.pod.map(pods::delete)
    });
    let old_token = old_token(rolling.tokens.as_ref(), step.record.since.is_some());
    Restarts { record: step.record, delete, old_token, remark }
}

/// A gateway without new clients that needs a new Pod: to end the connections of earlier ones (E3), or to get the correction of a mistake.
fn outside_of_rollout<'g, 'a>(
    facts: &GatewayFacts<'_>,
    gateways: impl Iterator<Item = &'g Gateway<'a>>,
    is_rendered: bool,
) -> Option<&'g Gateway<'a>> {
    let storage = facts.storage.ok().filter(|_| facts.paused.is_none())?;
    let needs_one = |it: &&Gateway<'_>| match it.state {
        State::Leaving => it.has_had_clients(),
        _ if is_by_hand(facts) => false,
        State::Behind if it.has_had_clients() => true,
        State::Starting | State::Connecting | State::Behind if facts.has_lasted(it.since, RECONNECT) => {
            is_rendered && it.is_outdated()
        }
        _ => {
            is_rendered
                && it.is_outdated()
                && it.id.is_none_or(|id| !storage.hears(id) || storage.role(id).is_none())
        }
    };
    let idle = gateways.filter(|it| !it.is_admitted() && facts.has_lasted(it.since, facts.drain()));
    idle.filter(needs_one).min_by_key(|it| it.is_reached())
}

fn for_rollout<'g, 'a: 'g>(
    facts: &GatewayFacts<'_>,
    gateways: impl Iterator<Item = &'g Gateway<'a>>,
    is_rendered: bool,
) -> Pools {
    let view = facts.view();
    let named: Vec<(MemberName, &Gateway<'_>)> =
        gateways.filter_map(|it| Some((MemberName::on_claims(&it.name)?, it))).collect();
    let member = |(name, it): &(MemberName, &Gateway<'_>)| rollout::Member {
        pair: name.clone(),
        pod: it.pod.map(|pod| rollout::PodName { name: pod.name_any(), uid: pod.uid().unwrap_or_default() }),
        is_current: it.pod.is_some() && !it.is_outdated(),
        runs: it.process.is_some(),
        is_up: it.is_reached(),
        is_stuck: false,
        node: it.id,
        changes_version: false,
        is_cordoned: it
            .pod
            .and_then(|pod| view.nodes.get(pods::node_name(pod)?)?.spec.as_ref()?.unschedulable)
            == Some(true),
    };
    let mut tokens = facts.site.ok().and_then(|site| tokens::read(site, view, false));
    if let Some(tokens) = &mut tokens {
        tokens.old.retain_mut(|old| {
            old.member = named.iter().find(|(_, it)| it.pod_name == old.pod).map(|(name, _)| name.clone());
            old.member.is_some()
        });
    }
    let written = named
        .iter()
        .filter_map(|(_, it)| it.node)
        .filter(|it| !gateway_group::is_generated(&view.cluster, it));
    let written: Vec<_> = written.map(|it| (&it.metadata.uid, it.metadata.generation)).collect();
    Pools {
        members: is_rendered.then(|| named.iter().map(member).collect()),
        by_hand: is_by_hand(facts),
        written_nodes: (!written.is_empty()).then(|| h16(&serde_json::json!(written).to_string())),
        tokens,
        restart: rollout_facts::restart(
            named.iter().filter_map(|(name, it)| Some((name, it.pod?))),
            facts.input.observation,
        ),
        lacks_defaults: named
            .iter()
            .filter(|(_, it)| it.is_outdated())
            .filter_map(|(_, it)| it.pod)
            .any(rollout_facts::lacks_defaults),
        ..Pools::default()
    }
}

fn old_token(tokens: Option<&Tokens>, is_rolling: bool) -> Option<Condition<OldTokenReason>> {
    let (reason, next) = if is_rolling {
        (OldTokenReason::RollingOut, "The operator restarts the gateways one at a time: see GatewaysReady")
    } else {
        (OldTokenReason::ManualActionNeeded, "Delete that Pod when GatewaysReady is True")
    };
    Some(Condition::yes(
        reason,
        format!("an old token still works on the gateway in Pod {}. {next}", tokens?.old.first()?.pod),
    ))
}
