//! Finds the successor of a machine that is permanently gone and replaced under another name (R12).

use holdfast_crds::conditions::IdentityReplacedReason as Reason;
use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::annotation::cluster::REPLACE_IDENTITY;

use super::preconditions::is_of_pair;
use super::{Successor, Waits};
use crate::backend::node_local::membership::{Member, Members};
use crate::backend::node_local::records;
use crate::observe::Core;
use crate::site::desired::model::Site;
use crate::site::problem::Problem;

/// The one member of the pool that has no role and is no other pair's. One whose process did not answer yet counts: it may be the
/// one that is meant. `noted` is whom the last pass found.
pub(super) fn find(
    members: &Members<'_>,
    problems: &[Problem],
    core: &Core,
    pair: &Pair,
    old: NodeId,
    noted: Option<&Pair>,
) -> Result<Pair, Waits> {
    let nobody = |why: String| Err((Reason::NoSuccessor, format!("{pair} no longer has a Node, {why}")));
    if members.stopped {
        let why = problems.first().map_or("the members' records conflict", |problem| &problem.message);
        return nobody(format!("and its successor is unknown: {why}"));
    }
    let has_role = |id: &NodeId| core.layout.roles.contains_key(id);
    let runs_as =
        members.all.values().find(|member| member.process.as_ref().and_then(|it| it.id) == Some(old));
    // R11: a person gave it by hand, with the tags of the one before; the pools may have put their own there since.
    let has_it = |member: &&Member<'_>| {
        let role = member.identity().and_then(|id| core.layout.roles.get(&id));
        member.pair != *pair && role.is_some_and(|role| is_of_pair(pair, role) || Some(&member.pair) == noted)
    };
    if let Some(member) = members.all.values().find(has_it).filter(|_| !has_role(&old)) {
        return Ok(member.pair.clone());
    }
    if runs_as.is_some() || !has_role(&old) {
        let what = match runs_as {
            Some(member) => format!("runs as {}", member.pair),
            None => "has no role in the layout".to_owned(),
        };
        return nobody(format!(
            "and its identity ({}) {what}, so there is nothing to replace. Remove {REPLACE_IDENTITY}, and \
             delete its GarageNode if NodeLocalPoolsReady names it",
            old.short()
        ));
    }
    let is_free = |id: Option<NodeId>| id.is_none_or(|id| !has_role(&id));
    let free: Vec<&Pair> = members
        .all
        .values()
        .filter(|member| member.pair.pool == pair.pool && member.pair != *pair)
        .filter(|member| is_free(member.recorded.or_else(|| member.process.as_ref()?.id)))
        .map(|member| &member.pair)
        .collect();
    match free.as_slice() {
        [one] => Ok((*one).clone()),
        [] => nobody(format!(
            "and every other member of pool {} already has a role: give the new machine the pool's labels, \
             or register it as {}",
            pair.pool, pair.node
        )),
        many => {
            let many: Vec<String> = many.iter().map(ToString::to_string).collect();
            nobody(format!(
                "and {} have no role: remove the pool's labels from all of them except the successor, and \
                 restore the labels after the replacement",
                many.join(" and ")
            ))
        }
    }
}

/// With the role that its Node asks for: that of the one before would be changed in a second version.
pub(super) fn with_role(site: &Site, members: &Members<'_>, pair: Pair) -> Result<Successor, Waits> {
    let Some(member) = members.all.get(&pair) else {
        let why = format!(
            "its successor {pair} is no longer a member of the pool: restore the labels on that Node"
        );
        return Err((Reason::NoSuccessor, why));
    };
    let role = records::desired(site, member).ok_or_else(|| {
        let label = site.zone_from.as_deref().unwrap_or_default();
        (
            Reason::WaitingForNewProcess,
            format!("Node {} lacks the label {label} that spec.zoneFrom names", pair.node),
        )
    })?;
    Ok(Successor { pair, role })
}
