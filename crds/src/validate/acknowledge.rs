//! V17: the acknowledgement that lets a hold begin without a proof.

use super::about::{Refused, Warning};
use super::edit::Edit;
use super::members::known_member;
use super::view::ClusterView;
use super::{Lookup, Rule};
use crate::ids::Quoted;
use crate::names::annotation::cluster::OUT_OF_SERVICE;
use crate::operations::requests::{Acknowledgement, HoldRequest};

/// An acknowledgement requires a hold, and must name the identity of the held member.
pub(super) fn validate(
    cluster: &ClusterView<'_>,
    hold: Edit<'_>,
    edit: Edit<'_>,
    asked: Option<Acknowledgement>,
    lookup: &Lookup,
) -> Result<Option<Warning>, Refused> {
    let refused = |what: std::fmt::Arguments<'_>| edit.about().refuse(Rule::V17, what);
    let active_hold = hold.new.filter(|value| !cluster.spent.is_spent_hold(value));
    let Some(Acknowledgement(asked)) = asked else {
        return match (edit.new, active_hold) {
            (Some(_), Some(_)) if hold.changed() => Err(refused(format_args!(
                "{} is left over from an earlier hold; remove it, and set it again only if this member may be stopped without \
                 a proof",
                edit.key
            ))),
            (Some(_), None) if hold.changed() => Ok(Some(
                edit.about().warn(format!("{}: it does nothing without its hold; remove it too", edit.key)),
            )),
            _ => Ok(None),
        };
    };
    let Some(member_name) = active_hold.and_then(|value| value.parse::<HoldRequest>().ok()) else {
        return Err(refused(format_args!(
            "{} is set to {}, but no hold is requested; also set {OUT_OF_SERVICE} to the member's name, or \
             remove the acknowledgement",
            edit.key,
            asked.short()
        )));
    };
    let member = known_member(cluster, hold, &member_name.0, lookup)?;
    let shown = Quoted(hold.new.unwrap_or_default());
    match member.node_id.as_deref() {
        Some(id) if id.eq_ignore_ascii_case(&asked.to_string()) => Ok(Some(edit.about().warn(format!(
            "{}: keep all data on the disk of {shown} until a new proof completes. The member is stopped without a proof, so \
             its disk may hold the only copy of some data",
            edit.key
        )))),
        Some(id) => Err(refused(format_args!(
            "{}: {shown} does not have identity {}; its identity is {}. Check which member is broken, and use that member's \
             identity",
            edit.key,
            asked.short(),
            Quoted(id)
        ))),
        None => Err(refused(format_args!(
            "{}: the GarageNode of {shown} has no status.nodeId to compare with identity {}; wait until it has one",
            edit.key,
            asked.short()
        ))),
    }
}
