//! Finds the successor of a machine that is permanently gone and replaced under another name (R12).

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::REPLACE_IDENTITY;
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;

use super::membership::Member;
use super::{PoolMember, absence, pins, records};
use crate::backend::{MemberBackend as _, SiteState, Succession, Write};
use crate::observe::{Core, Role};

impl Succession for PoolMember<'_> {
    fn is_due(&self, site: &SiteState<'_>) -> bool {
        absence::is_gone(site.site, site.pools, self.name)
    }

    /// The one member of the pool that has no role. One whose process has not answered yet counts, because it may be the one that is meant.
    fn find(
        &self,
        site: &SiteState<'_>,
        core: &Core,
        old: NodeId,
        noted: Option<&MemberName>,
    ) -> Result<MemberName, (Reason, String)> {
        let (member_name, members, problems) = (self.name, site.pools, site.problems);
        let nobody =
            |why: String| Err((Reason::NoSuccessor, format!("{member_name} no longer has a Node, {why}")));
        if members.stopped {
            let why = problems.first().map_or("the members' records conflict", |problem| &problem.message);
            return nobody(format!("and its successor is unknown: {why}"));
        }
        let has_role = |id: &NodeId| core.layout.roles.contains_key(id);
        let runs_as =
            members.all.values().find(|member| member.process.as_ref().and_then(|it| it.id) == Some(old));
        // R11: an administrator assigned the role with the predecessor's tags. The operator may have replaced the tags since.
        let has_it = |member: &&Member<'_>| {
            let role = member.identity().and_then(|id| core.layout.roles.get(&id));
            member.pair != *member_name
                && role.is_some_and(|role| self.may_own(role) || Some(&member.pair) == noted)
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
        let free: Vec<&MemberName> = members
            .all
            .values()
            .filter(|member| member.pool.name == *self.pool && member.pair != *member_name)
            .filter(|member| is_free(member.recorded.or_else(|| member.process.as_ref()?.id)))
            .map(|member| &member.pair)
            .collect();
        match free.as_slice() {
            [one] => Ok((*one).clone()),
            [] => nobody(format!(
                "and every other member of pool {} already has a role: give the new machine the pool's labels, \
             or register it as {}",
                self.pool, self.node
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

    fn role_of(&self, site: &SiteState<'_>, member_name: &MemberName) -> Result<Role, (Reason, String)> {
        let Some(member) = site.pools.all.get(member_name) else {
            let why = format!(
                "its successor {member_name} is no longer a member of the pool: restore the labels on that Node"
            );
            return Err((Reason::NoSuccessor, why));
        };
        records::desired(site.site, member).ok_or_else(|| {
            let label = site.site.zone_from.as_deref().unwrap_or_default();
            (
                Reason::WaitingForNewProcess,
                format!("Node {} lacks the label {label} that spec.zoneFrom names", member.node_name),
            )
        })
    }

    fn leftovers(&self, site: &SiteState<'_>) -> Vec<Write> {
        let node = site.view.nodes.get(self.node.as_str()).map(AsRef::as_ref);
        pins::left(site.site, self, node, site.records.get(self.name))
    }
}
