//! V1 to V9, V17 and the warnings: the annotations of a GarageCluster.

use super::about::{Findings, Refused, Warning};
use super::edit::Edit;
use super::form::Form;
use super::members::{exact_identity, known_member, may_be_deleted_member, who_may};
use super::view::{Annotations, ClusterView, Service};
use super::{
    Change, Lookup, Rule, acknowledge, claim_members, destructive, disks, factor, flux, image, names,
    operations, rebuild, removal, replace_disk, rpc_secret, schedule, settings, transport, volumes,
};
use crate::ids::{MemberName, Quoted, Whole};
use crate::names::HAND_FIELD_MANAGER;
use crate::operations::operation::{Kind, Start};
use crate::operations::remedies::Remedy;
use crate::operations::requests::{
    Acknowledgement, HoldRequest, InvalidRequest, ReplaceRequest, RequestKind, RequestSpec, RequestToken,
};
use crate::reports::status::SpentRequests;
use crate::resources::convert::Version;
use crate::resources::spec::ReplicationSpec;

/// The changes of all requests, with names for those that many rules read.
struct Edits<'v> {
    old: Option<&'v Annotations<'v>>,
    new: Option<&'v Annotations<'v>>,
    hold: Edit<'v>,
    acknowledge: Edit<'v>,
    replace: Edit<'v>,
}

impl<'v> Edits<'v> {
    fn of(&self, kind: RequestKind) -> Edit<'v> {
        edit(self.old, self.new, kind)
    }

    /// The requests that this change sets to a new value.
    fn set(&self) -> impl Iterator<Item = (&'static RequestSpec, Edit<'v>, &'v str)> {
        RequestKind::all().filter_map(|kind| {
            let edit = self.of(kind);
            Some((kind.spec(), edit, edit.set()?))
        })
    }
}

fn edit<'v>(
    old: Option<&'v Annotations<'v>>,
    new: Option<&'v Annotations<'v>>,
    kind: RequestKind,
) -> Edit<'v> {
    Edit { key: kind.key(), old: old.and_then(|a| a.request(kind)), new: new.and_then(|a| a.request(kind)) }
}

fn edits<'v>(change: &'v Change<ClusterView<'_>>) -> Edits<'v> {
    let old = change.old.as_ref().map(|c| &c.annotations);
    let new = change.new.as_ref().map(|c| &c.annotations);
    Edits {
        old,
        new,
        hold: edit(old, new, RequestKind::Hold),
        acknowledge: edit(old, new, RequestKind::AcknowledgeUnverified),
        replace: edit(old, new, RequestKind::Replace),
    }
}

/// The cluster whose members V4, V5, V14, V17 and V24 need: only where an update sets such a request, or changes disks,
/// the engine or the factor.
pub(super) fn needs_members<'r>(change: &'r Change<ClusterView<'_>>) -> Option<(&'r str, &'r str)> {
    let (old, new) = (change.old.as_ref()?, change.new.as_ref()?);
    let needs = edits(change).set().any(|(spec, ..)| spec.names_member)
        || edits(change).of(RequestKind::ReplaceDisk).set().is_some()
        || disks::move_in(old, new)
        || volumes::needs_members(old, new)
        || settings::needs_members(old, new);
    needs.then_some((&*new.namespace, &*new.name))
}

pub(super) fn validate(addressed: Version, change: &Change<ClusterView<'_>>, lookup: &Lookup) -> Findings {
    let Some(new) = &change.new else { return Ok(Vec::new()) };
    let mut warnings = requests(change.old.as_ref(), new, &edits(change), lookup)?;
    warnings.extend(names::of_cluster(change.old.as_ref(), new, lookup)?);
    transport::validate(addressed, change.old.as_ref(), new)?;
    if let Some(old) = &change.old {
        warnings.extend(disks::validate(old, new, lookup)?);
        warnings.extend(factor::validate(old, new, lookup)?);
        warnings.extend(rebuild::of_cluster(old, new, lookup)?);
        warnings.extend(replace_disk::validate(
            old,
            new,
            edits(change).of(RequestKind::ReplaceDisk),
            lookup,
        )?);
        warnings.extend(rpc_secret::validate(old, new, edits(change).of(RequestKind::ChangeRpcSecret))?);
        warnings.extend(settings::validate(old, new, lookup)?);
        removal::of_cluster(old, new, lookup)?;
    }
    destructive::of_cluster(change.old.as_ref(), new, lookup)?;
    warnings.extend(volumes::of_cluster(change.old.as_ref(), new, lookup)?);
    warnings.extend(schedule::validate(change.old.as_ref(), new)?);
    warnings.extend(image::warning(change.old.as_ref(), new));
    Ok(warnings)
}

/// V1 to V9.
fn requests(
    old: Option<&ClusterView<'_>>,
    new: &ClusterView<'_>,
    edits: &Edits<'_>,
    lookup: &Lookup,
) -> Findings {
    syntax(new, edits, lookup)?;
    let hold = edits.hold.set().map(|v| parse::<HoldRequest>(edits.hold, v).map(|r| r.0)).transpose()?;
    let acknowledged =
        edits.acknowledge.set().map(|v| parse::<Acknowledgement>(edits.acknowledge, v)).transpose()?;
    let replace = edits.replace.set().map(|v| parse::<ReplaceRequest>(edits.replace, v)).transpose()?;
    for (edit, member_name) in
        [(edits.hold, hold.as_ref()), (edits.replace, replace.as_ref().map(|r| &r.pair))]
    {
        member_name.map_or(Ok(()), |member_name| claim_members::form_fits(new, edit, member_name, lookup))?;
    }
    let mut warnings: Vec<Warning> =
        proof_warnings(old, new, edits.of(RequestKind::Verify)).into_iter().collect();
    let Some(old) = old else {
        warnings.extend(ignored_on_create_warnings(new, edits));
        return Ok(warnings);
    };

    let service = old.service.as_ref();
    warnings.extend(maintenance_warnings(new, edits));
    if restores_active_request(service, edits) {
        return Ok(warnings);
    }
    let completed = |value: &str| is_completed(service, &old.spent, value);
    not_mid_way(service, edits)?;
    never_both(&old.spent, completed, edits)?;
    if let Some(member_name) = &hold {
        removal_was_seen(Rule::V6, edits.hold, old.spent.out_of_service.as_deref())?;
        one_hold(service, &old.spent, edits.hold, member_name)?;
        let member = member_name.to_string();
        operations::may_request(old, new, edits.hold, Start::of_member(Kind::Hold, &member, false))?;
        who_may(new, edits.hold)?;
        quorum(new, edits.hold, edits.acknowledge)?;
        known_member(new, edits.hold, member_name, lookup)?;
    }
    warnings.extend(acknowledge::validate(new, edits.hold, edits.acknowledge, acknowledged, lookup)?);
    let Some(request) = replace else { return Ok(warnings) };
    if completed(&request.to_string()) {
        warnings.push(edits.replace.about().warn(format!(
            "{}: the replacement of {} (identity {}) is completed, so this does nothing; remove the annotation, also from the \
             manifest in Git",
            edits.replace.key,
            Quoted(&request.pair.to_string()),
            request.old_node_id.short()
        )));
        return Ok(warnings);
    }
    removal_was_seen(Rule::V5, edits.replace, old.spent.replace_identity.as_deref())?;
    let member = request.pair.to_string();
    operations::may_request(old, new, edits.replace, Start::of_member(Kind::ReplaceIdentity, &member, true))?;
    who_may(new, edits.replace)?;
    if may_be_deleted_member(new, &request, lookup) {
        warnings.push(edits.replace.about().warn(format!(
            "{}: {} no longer has a GarageNode; the role of its identity {} goes to the only member of the pool that has no role",
            edits.replace.key,
            Quoted(&request.pair.to_string()),
            request.old_node_id.short(),
        )));
        return Ok(warnings);
    }
    let member = known_member(new, edits.replace, &request.pair, lookup)?;
    exact_identity(&request, member, edits.replace)?;
    Ok(warnings)
}

/// Warns about requests in the manifest that creates the cluster. Such a manifest is an old one, as in a disaster recovery, and
/// the site has no members yet.
fn ignored_on_create_warnings(new: &ClusterView<'_>, edits: &Edits<'_>) -> Vec<Warning> {
    let spent = edits.set().filter_map(|(spec, edit, value)| {
        let what = spec.ignored_on_create?;
        Some(edit.about().warn(format!(
            "{}: {} is in the manifest that creates GarageCluster {}, so on a new site {what}; remove the annotation from the \
             manifest, and set it again later if you need it",
            edit.key,
            Quoted(value),
            Quoted(&new.name),
        )))
    });
    spent.collect()
}

/// Whether this is the value of a replacement that was completed.
fn is_completed(service: Option<&Service>, spent: &SpentRequests, value: &str) -> bool {
    let last = || value.parse::<ReplaceRequest>().is_ok_and(|r| service.is_some_and(|s| s.has_replaced(&r)));
    spent.completed_replacement.as_deref().is_some_and(|done| done.eq_ignore_ascii_case(value)) || last()
}

/// A value from the cluster's first manifest has no effect until the controller has observed its removal. Setting it again
/// before that would be ignored, so it is refused until then.
fn removal_was_seen(rule: Rule, edit: Edit<'_>, spent: Option<&str>) -> Result<(), Refused> {
    match (edit.new, spent) {
        (Some(new), Some(spent)) if new.eq_ignore_ascii_case(spent) => Err(edit.about().undecided(
            rule,
            &format!("the operator has not yet seen that {} {} was removed", edit.key, Quoted(new)),
        )),
        _ => Ok(()),
    }
}

fn parse<T: std::str::FromStr<Err = InvalidRequest>>(edit: Edit<'_>, value: &str) -> Result<T, Refused> {
    value.parse().map_err(|e| malformed(edit, &e))
}

fn malformed(edit: Edit<'_>, error: &dyn std::fmt::Display) -> Refused {
    edit.about().refuse(Rule::V1, format_args!("{}: {error}", edit.key))
}

/// V1.
fn syntax(new: &ClusterView<'_>, edits: &Edits<'_>, lookup: &Lookup) -> Result<(), Refused> {
    edits.set().try_for_each(|(spec, edit, value)| {
        let checked = spec.check.map_or(Ok(()), |check| check(value));
        checked.map_err(|error| malformed(edit, &Form::of(new, edit, lookup).explain(&error)))
    })
}

/// Whether this restores the request of a running replacement, after it was removed or changed while the webhook was down.
/// Without the request, V10 refuses the records that the replacement still has to write. The recorded identity may already be
/// the new one.
fn restores_active_request(service: Option<&Service>, edits: &Edits<'_>) -> bool {
    let Some(service) = service.filter(|service| service.is_mid_way()) else { return false };
    let own = |value: &str| {
        value.parse::<ReplaceRequest>().is_ok_and(|request| {
            let old = request.old_node_id.to_string();
            request.pair.to_string() == service.member_name()
                && service.old_node_id.as_deref().is_some_and(|id| id.eq_ignore_ascii_case(&old))
        })
    };
    !edits.replace.old.is_some_and(own) && edits.hold.new.is_none() && edits.replace.new.is_some_and(own)
}

/// V7.
fn not_mid_way(service: Option<&Service>, edits: &Edits<'_>) -> Result<(), Refused> {
    let Some(service) = service.filter(|s| s.is_mid_way()) else { return Ok(()) };
    let what = if edits.replace.changed() {
        match edits.replace.new {
            Some(value) => format!("{} cannot become {}", edits.replace.key, Quoted(value)),
            None => format!("{} cannot be removed", edits.replace.key),
        }
    } else if let Some(value) = edits.hold.set() {
        format!("{} cannot be set to {}", edits.hold.key, Quoted(value))
    } else {
        return Ok(());
    };
    let edit = if edits.replace.changed() { edits.replace } else { edits.hold };
    let keep = match edits.replace.old {
        Some(value) if edits.replace.changed() => format!(", and keep the value {} until then", Whole(value)),
        _ => String::new(),
    };
    Err(edit.about().refuse(
        Rule::V7,
        format_args!(
            "{what} while the replacement of {} is in phase {}; wait until status.nodeLocalService.phase is Completed{keep}",
            Quoted(&service.member_name()),
            Quoted(&service.phase),
        ),
    ))
}

/// V2: applies when either request changes and both would be in effect.
fn never_both(
    spent: &SpentRequests,
    completed: impl Fn(&str) -> bool,
    edits: &Edits<'_>,
) -> Result<(), Refused> {
    let (Some(hold), Some(replace)) = (edits.hold.new, edits.replace.new) else { return Ok(()) };
    let changed = edits.hold.changed() || edits.replace.changed();
    if !changed || spent.is_spent_hold(hold) || spent.is_spent_replacement(replace) || completed(replace) {
        return Ok(());
    }
    Err(edits.hold.about().refuse(
        Rule::V2,
        format_args!(
            "{} is {} and {} is {}; remove one of them",
            edits.hold.key,
            Quoted(hold),
            edits.replace.key,
            Quoted(replace)
        ),
    ))
}

/// V6.
fn one_hold(
    service: Option<&Service>,
    spent: &SpentRequests,
    edit: Edit<'_>,
    member: &MemberName,
) -> Result<(), Refused> {
    let held =
        edit.old.filter(|old| !spent.is_spent_hold(old)).and_then(|old| old.parse::<HoldRequest>().ok());
    if let Some(held) = held.filter(|held| held.0 != *member) {
        return Err(edit.about().refuse(
            Rule::V6,
            format_args!(
                "{} cannot change directly from {} to {}; remove it, wait until status.nodeLocalService.phase is InService, \
                 then set the new value",
                edit.key,
                Quoted(&held.0.to_string()),
                Quoted(&member.to_string()),
            ),
        ));
    }
    let other = |s: &&Service| member.key() != (&*s.pool, &*s.kubernetes_node);
    let Some(busy) = service.filter(|s| !s.is_finished()).filter(other) else { return Ok(()) };
    let (what, end) = if busy.operation == "ReplaceIdentity" {
        ("the replacement", "Completed")
    } else {
        ("the hold", "InService")
    };
    Err(edit.about().refuse(
        Rule::V6,
        format_args!(
            "{} cannot be set to {} while {what} of {} is in phase {}; wait until status.nodeLocalService.phase is {end}, or \
             follow the message of its condition",
            edit.key,
            Quoted(&member.to_string()),
            Quoted(&busy.member_name()),
            Quoted(&busy.phase),
        ),
    ))
}

/// V9. With factor 3 or more, the write quorum survives the loss of one node in every mode. With factor 2, a node that is down
/// is already missing from the quorum, so a broken member may be held with an acknowledgement. The reconciler checks that no
/// peer sees it up.
fn quorum(cluster: &ClusterView<'_>, edit: Edit<'_>, acknowledge: Edit<'_>) -> Result<(), Refused> {
    let (factor, mode) = (cluster.factor, &cluster.consistency_mode);
    let of_spec = ReplicationSpec::needs_every_node(factor, mode)
        .map(|why| format!("spec.replication.factor {factor} with consistencyMode {} {why}", Quoted(mode)));
    let running = cluster.running.as_ref();
    let Some(why) = of_spec.or_else(|| running?.needs_every_node(mode)) else { return Ok(()) };
    let next = match cluster.remedies().permit(Remedy::Rescue) {
        // U11: the reconciler stops a running member only for the copy of its volumes.
        _ if acknowledge.new.is_some() && cluster.rebuild_progress.copies => return Ok(()),
        true if acknowledge.new.is_some() => return Ok(()),
        true => {
            "if the member is already down, use kubectl holdfast hold --unverified; if it is running, stop the clients and \
             Garage manually (see 'Work on a disk with downtime' in the manual)"
        }
        false => {
            "stop the clients and Garage before you work on the node (see 'Work on a disk with downtime' in the manual)"
        }
    };
    let instead = if cluster.remedies().permit(Remedy::ReplaceDisk) {
        ". `kubectl holdfast replace-disk CLUSTER MEMBER` needs no hold for a disk that works"
    } else {
        ""
    };
    Err(edit.about().refuse(
        Rule::V9,
        format_args!(
            "{} cannot be set to {}: {why}; {next}{instead}",
            edit.key,
            Quoted(edit.new.unwrap_or_default())
        ),
    ))
}

/// The warning for a newly requested proof, if any.
fn proof_warnings(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>, verify: Edit<'_>) -> Option<Warning> {
    let token = verify.set().filter(|token| !token.is_empty())?;
    if old.is_some_and(|old| !RequestToken::is_new(token, old.proven_token.as_deref())) {
        return Some(verify.about().warn(format!(
            "{}: {} was already used, so no proof starts; use another value to request one",
            verify.key,
            Quoted(token)
        )));
    }
    (new.resync_tranquility == Some(0)).then(|| {
        verify.about().warn(format!(
            "{}: spec.workers.resyncTranquility is 0, so the proof's repairs run without pauses and slow down clients; raise \
             it first if the disks are busy",
            verify.key
        ))
    })
}

/// The warnings for a newly requested hold or replacement.
fn maintenance_warnings(new: &ClusterView<'_>, edits: &Edits<'_>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if let Some(member) = edits.hold.set() {
        warnings.push(edits.hold.about().warn(format!(
            "{}: do not drain, reboot or work on another Node of the site while {} is held. Writes stop if a second member is \
             down, and a PodDisruptionBudget stops only evictions. The hold waits while another member's Node is cordoned",
            edits.hold.key,
            Quoted(member)
        )));
    }
    for (spec, edit, _) in edits.set() {
        if spec.protect_from_flux
            && spec.requires.is_none()
            && let Some(takes_back) = flux::takes_back(new, edit.key)
        {
            warnings.push(edit.about().warn(format!(
                "{}: Flux applies this object and {takes_back}. This request is protected once a condition reports it; if \
                 Flux removes it first, set it again. To avoid this, use `kubectl holdfast`, `kubectl annotate \
                 --field-manager={HAND_FIELD_MANAGER}` or Git",
                edit.key
            )));
        }
    }
    warnings
}
