//! V4, V5 and V8: the member that a request names.

use super::about::{Refused, declared};
use super::edit::Edit;
use super::form::Form;
use super::view::ClusterView;
use super::{Fact, Lookup, Rule, StoredMember, claim_members};
use crate::ids::{MemberName, Quoted};
use crate::names::annotation::cluster::REPLACE_DISK_REQUEST;
use crate::operations::requests::ReplaceRequest;

/// V8, for a hold or a replacement. A federated site may have one once every site takes part.
pub(super) fn who_may(cluster: &ClusterView<'_>, edit: Edit<'_>) -> Result<(), Refused> {
    let next = "and not every site is known to take turns; see the condition FederationReady";
    has_own_members(cluster, edit, (!cluster.coordinated).then_some(next))
}

/// V8, for a request that no federated site may make.
pub(super) fn single_site(cluster: &ClusterView<'_>, edit: Edit<'_>) -> Result<(), Refused> {
    has_own_members(
        cluster,
        edit,
        Some("where this is not possible; see 'What is not supported' in the manual"),
    )
}

/// `if_federated` ends the refusal of a federated site. Without it, such a site is accepted.
fn has_own_members(
    cluster: &ClusterView<'_>,
    edit: Edit<'_>,
    if_federated: Option<&str>,
) -> Result<(), Refused> {
    let sign = [
        (cluster.follower, "spec.layoutManagement.siteRole is Follower"),
        (cluster.remote_clusters, "spec.remoteClusters is not empty"),
        (cluster.other_sites, "status.redundancy.coordination shows storage roles of other sites"),
    ];
    let fact = if cluster.connect_to {
        "spec.connectTo is set, so the storage belongs to another GarageCluster; set the annotation there"
            .to_owned()
    } else if !cluster.storage {
        "there is no storage tier; set the annotation on the GarageCluster that has the member".to_owned()
    } else if let Some(((_, sign), next)) = sign.into_iter().find(|(is_shown, _)| *is_shown).zip(if_federated)
    {
        format!("{sign}, so the site is federated, {next}")
    } else {
        return Ok(());
    };
    Err(edit.about().refuse(
        Rule::V8,
        format_args!("{} cannot be set to {}: {fact}", edit.key, Quoted(edit.new.unwrap_or_default())),
    ))
}

/// V4.
pub(super) fn known_member<'l>(
    new: &ClusterView<'_>,
    edit: Edit<'_>,
    member: &MemberName,
    lookup: &'l Lookup,
) -> Result<&'l StoredMember, Refused> {
    let (pool, node) = match member {
        MemberName::Pool { pool, node } => (pool.as_str(), node.as_str()),
        MemberName::Claims { garage_node } => {
            return claim_members::known(edit, garage_node.as_str(), lookup);
        }
    };
    let shown = Quoted(edit.new.unwrap_or_default());
    if !new.pools.iter().any(|p| p == pool) {
        let advice = if new.pools.is_empty() && new.declares_claims() {
            format!("the members are on claims, so {}", Form::of(new, edit, lookup).advice()).into()
        } else {
            declared(
                new.pools.iter().map(|p| &**p),
                "use one of the declared pools:",
                "no pool is declared, so declare it first",
            )
        };
        return Err(edit.about().refuse(
            Rule::V4,
            format_args!(
                "{}: {shown} names pool {}, which spec.storage.nodeLocalPools does not declare; {advice}",
                edit.key,
                Quoted(pool),
            ),
        ));
    }
    let members = match &lookup.members {
        Fact::Known(members) => members,
        Fact::Unknown(why) => return Err(edit.about().undecided(Rule::V4, why)),
    };
    let in_pool = || members.iter().filter(|m| m.pool == pool);
    in_pool().find(|m| m.kubernetes_node == node).ok_or_else(|| {
        edit.about().refuse(
            Rule::V4,
            format_args!(
                "{}: {shown} names Kubernetes Node {}, which has no GarageNode in pool {}; {}",
                edit.key,
                Quoted(node),
                Quoted(pool),
                declared(
                    in_pool().map(|m| &*m.kubernetes_node),
                    "use one of its Nodes:",
                    "the pool has no members yet, so wait for them"
                ),
            ),
        )
    })
}

/// V4: the GarageNode of a lost machine may have been deleted too. Then no member has the identity, and the reconciler checks
/// whether the layout assigns it to the named member. If another member has the identity, the Node name is mistyped.
pub(super) fn may_be_deleted_member(
    new: &ClusterView<'_>,
    request: &ReplaceRequest,
    lookup: &Lookup,
) -> bool {
    let Fact::Known(members) = &lookup.members else { return false };
    let (pool, node) = request.pair.key();
    let old = request.old_node_id.to_string();
    let has_it =
        |m: &StoredMember| [&m.node_id, &m.pin].into_iter().flatten().any(|id| id.eq_ignore_ascii_case(&old));
    let mut in_pool = members.iter().filter(|m| m.pool == pool).peekable();
    new.pools.iter().any(|declared| declared == pool)
        && in_pool.peek().is_some()
        && in_pool.all(|m| m.kubernetes_node != node)
        && !members.iter().any(has_it)
}

/// V5: `status.nodeId`, and the pin where set.
pub(super) fn exact_identity(
    request: &ReplaceRequest,
    member: &StoredMember,
    edit: Edit<'_>,
) -> Result<(), Refused> {
    let asked = request.old_node_id;
    let short =
        |id: &str| id.parse::<crate::ids::NodeId>().map_or_else(|_| Quoted(id).to_string(), |id| id.short());
    let is_asked = |id: &str| id.eq_ignore_ascii_case(&asked.to_string());
    let refuse = |fact: std::fmt::Arguments<'_>| {
        Err(edit.about().refuse(
            Rule::V5,
            format_args!(
                "{}: {} cannot be replaced as identity {} because {fact}",
                edit.key,
                Quoted(&request.pair.to_string()),
                asked.short()
            ),
        ))
    };
    match (member.node_id.as_deref(), member.pin.as_deref()) {
        (Some(id), None) if is_asked(id) => Ok(()),
        (Some(id), Some(pin)) if is_asked(id) && is_asked(pin) => Ok(()),
        (None, pin) => refuse(format_args!(
            "its GarageNode's status.nodeId is empty{}; wait until it is set",
            pin.map_or_else(String::new, |p| format!(" (its recovery pin is {})", short(p))),
        )),
        (Some(id), Some(pin)) if !id.eq_ignore_ascii_case(pin) => refuse(format_args!(
            "its GarageNode's status.nodeId is {} but its recovery pin is {}; wait until they agree",
            short(id),
            short(pin),
        )),
        (Some(id), _) => refuse(format_args!(
            "the current identity is {}. If this is an old request, remove it from the manifest. {}, use \"{}/{}\"",
            short(id),
            if edit.key == REPLACE_DISK_REQUEST {
                "To replace the disks that the member has now"
            } else {
                "Only if that identity's disk was wiped"
            },
            request.pair,
            if id.len() == 64 { id } else { "ID" },
        )),
    }
}
