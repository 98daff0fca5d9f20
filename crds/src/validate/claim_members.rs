//! V1 and V4 for a request that names a member on claims.

use super::about::{Refused, declared};
use super::edit::Edit;
use super::form::Form;
use super::view::ClusterView;
use super::{Fact, Lookup, Rule, StoredMember};
use crate::ids::{MemberName, Quoted};

/// The members on claims among these.
pub(super) fn on_claims(members: &[StoredMember]) -> impl Iterator<Item = &StoredMember> {
    members.iter().filter(|member| member.pool.is_empty())
}

fn find<'m>(members: &'m [StoredMember], name: &str) -> Option<&'m StoredMember> {
    on_claims(members).find(|member| member.kubernetes_node == name)
}

/// V1. On a site without members on claims, a single name is a member of a pool whose other half is missing.
pub(super) fn form_fits(
    cluster: &ClusterView<'_>,
    edit: Edit<'_>,
    member: &MemberName,
    lookup: &Lookup,
) -> Result<(), Refused> {
    let Some(name) = member.garage_node() else { return Ok(()) };
    let exists = matches!(&lookup.members, Fact::Known(members) if find(members, name).is_some());
    if cluster.declares_claims() || exists {
        return Ok(());
    }
    Err(edit.about().refuse(
        Rule::V1,
        format_args!(
            "{}: {} is not a member on claims, and the spec declares none; {}",
            edit.key,
            Quoted(name),
            Form::of(cluster, edit, lookup).advice()
        ),
    ))
}

/// V4.
pub(super) fn known<'l>(edit: Edit<'_>, name: &str, lookup: &'l Lookup) -> Result<&'l StoredMember, Refused> {
    let members = match &lookup.members {
        Fact::Known(members) => members,
        Fact::Unknown(why) => return Err(edit.about().undecided(Rule::V4, why)),
    };
    find(members, name).ok_or_else(|| {
        let names = on_claims(members).map(|m| &*m.kubernetes_node);
        edit.about().refuse(
            Rule::V4,
            format_args!(
                "{}: {} is not the GarageNode of a member on claims; {}",
                edit.key,
                Quoted(name),
                declared(
                names,
                    "use one of these:",
                    "the site has none yet, so wait for them, or write pool/kubernetes-node for a member of a pool"
                ),
            ),
        )
    })
}
