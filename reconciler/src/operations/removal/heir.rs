//! The removal of a member that shares its place with another, its heir (A5, A6).
//!
//! One layout version gives the heir its partitions and makes the member a gateway. It then keeps the access keys, and serves the
//! connections that clients have open. That role is removed only after its process has ended.

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::operations::removal::Removal;
use holdfast_crds::operations::replace_disk::successor::HANDING_OVER;
use holdfast_crds::reports::conditions::RemovalReason as Reason;
use jiff::Timestamp;

use super::preconditions::{STAGED_BY_ANOTHER, is_anything_staged, nodes_up};
use super::{Facts, RemovalStep, Waits, layout};
use crate::act::is_exactly_staged;
use crate::backend::SiteState;
use crate::observe::{Core, Role, StagedChange, evaluate};
use crate::operations::maintenance::Input;
use crate::operations::maintenance::member::with_site;
use crate::site::runtime::layout::unsettled;

/// The member that takes over.
#[derive(Debug, Clone)]
pub(super) struct Heir {
    /// The identity that its GarageNode records.
    pub(super) id: Option<NodeId>,
    /// The role that it is to get, or why it cannot get one now.
    pub(super) role: Result<Role, String>,
}

impl Heir {
    pub(super) fn read(input: &Input<'_>, name: &MemberName) -> Self {
        let mut nodes = input.observation.kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
        let id = nodes.find(|node| node.member().as_ref() == Some(name)).and_then(|node| node.node_id());
        let role = |site: &SiteState<'_>| {
            let member = site.members.all.get(name).filter(|it| !it.skipped && !site.members.stopped);
            let member = member.filter(|it| id.is_some() && it.identity() == id);
            member.ok_or_else(|| format!("{name} does not run; see NodeLocalPoolsReady"))?.role.clone()
        };
        Self { id, role: with_site(input, Timestamp::UNIX_EPOCH, role).and_then(|role| role) }
    }

    /// Its identity and its role.
    pub(super) fn wanted(&self) -> Result<(NodeId, &Role), Waits> {
        let role = self.role.as_ref().map_err(|why| (Reason::WaitingForNodes, why.clone()))?;
        let id = self.id.ok_or((Reason::WaitingForNodes, "its successor has no identity yet".to_owned()))?;
        Ok((id, role))
    }

    /// The changes that give it the partitions of this identity.
    pub(super) fn takes_over(&self, core: &Core, id: NodeId) -> Result<Vec<StagedChange>, Waits> {
        let (heir, wanted) = self.wanted()?;
        let gateway = core.layout.roles.get(&id).filter(|role| role.is_storage()).map(|role| {
            let tags = role.tags.iter().cloned().chain([HANDING_OVER.to_owned()]).collect();
            // Garage refuses a gateway in a zone without storage (E7).
            StagedChange { id, role: Some(Role { zone: wanted.zone.clone(), capacity: None, tags }) }
        });
        let storage = (!stores(core, heir)).then(|| StagedChange { id: heir, role: Some(wanted.clone()) });
        Ok(gateway.into_iter().chain(storage).collect())
    }
}

/// Whether a node has a storage role.
pub(super) fn stores(core: &Core, id: NodeId) -> bool {
    core.layout.roles.get(&id).is_some_and(Role::is_storage)
}

/// Removes the gateway role of a member that no longer runs. `None` once that version has settled.
pub(super) fn drop_gateway(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
) -> Result<Option<RemovalStep>, Waits> {
    if !core.layout.roles.contains_key(&id) {
        return unsettled(core).map(|why| layout::skip(facts, core, removal, id, &why)).transpose();
    }
    nodes_up(facts, core, id)?;
    let change = vec![StagedChange { id, role: None }];
    if is_anything_staged(core) && !is_exactly_staged(&core.layout, &change) {
        return Err((Reason::WaitingForLayout, STAGED_BY_ANOTHER.to_owned()));
    }
    if let Some(why) = unsettled(core) {
        return Err((Reason::WaitingForLayout, why));
    }
    let at = evaluate::storage_nodes(core).next();
    let step = RemovalStep::keep(removal, Reason::Settling, "its gateway role is being removed");
    Ok(Some(layout::with_version(facts, core, removal, step, at, change)))
}
