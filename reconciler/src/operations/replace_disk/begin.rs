//! H45: the plan of a new replacement, and of a cancellation. Pure functions.

use holdfast_crds::ids::{KubernetesNodeName, MemberName};
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::operation::{Kind, Start};
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::replace_disk::{DiskRequest, METADATA, Record, Selection, Step};
use holdfast_crds::reports::conditions::OutOfServiceReason;
use holdfast_crds::reports::status::{Phase, Time};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::placement;
use k8s_openapi::api::core::v1::Node;

use super::backend::claims::kept::has_one_copy;
use super::case::{self, Fault};
use super::next::Consent;
use super::{requests, successor};
use crate::site_requests::backend::has_claims;
use crate::site_requests::machines::Machine;
use crate::site_requests::notice::OLDER_OPERATOR;
use crate::site_requests::pending::{Asked, pending};
use crate::site_requests::request::Plan;
use crate::site_requests::{Error, SiteView, content, verdict, writers};

fn refuse<T>(what: String) -> Result<T, Error> {
    Err(Error::refused(what))
}

/// The record of a new replacement. `machine` is the state of the member's Node.
pub fn plan(
    site: &SiteView,
    request: &DiskRequest,
    machine: Machine,
    consent: Consent,
    now: Time,
) -> Result<Record, Error> {
    let member = &request.member;
    check_site(site, request)?;
    let proof = site.verification().filter(|proof| proof.phase == Phase::Verified);
    let mut record = Record::new(&site.cluster, request, now);
    record.node = case::node_of(site, member).and_then(|node| node.parse().ok());
    record.unverified = consent.unverified;
    record.one_copy = has_one_copy(site);
    record.proof_seconds = proof.and_then(|proof| Some(proof.verified_at?.seconds_since(proof.started_at?)));
    let is_tied = record.swap().is_tied_to_node();
    record.was_held = requests::is_held(site, &record);
    let is_off = record.was_held && case::is_off(site, member);
    let fault = Fault::of(site, member, machine).filter(|fault| !is_off || *fault == Fault::NodeDeleted);
    if let Some(record) = successor::begin::plan(site, request, &record, Fault::of(site, member, machine))? {
        // A member that is full can still hand its data over.
        return check_space(site, member, true).map(|()| record);
    }
    check_space(site, member, consent.unverified || fault.is_some() || is_off)?;
    let has_no_proof = case::hold_of(site, member).is_some_and(|hold| hold.unverified == Some(true))
        || site.has_hold_reason(OutOfServiceReason::NotProven);
    if record.one_copy && fault.is_none() && !consent.unverified {
        return refuse(format!(
            "{member} may have the only copy of the newest objects, because consistencyMode dangerous acknowledges a write after one \
             copy. Set spec.replication.consistencyMode to consistent, release any hold, and run this command again when every member \
             has restarted. If the disk cannot wait, add --unverified"
        ));
    }
    record.unverified |= fault.is_some() || is_off && has_no_proof;
    record.first = match fault {
        // No member without a Node can be held, and none needs to be.
        Some(Fault::NodeDeleted) if is_tied => Step::NewDisks,
        Some(Fault::OtherIdentity) if consent.swapped && record.changes_identity() => Step::Replace,
        _ if record.unverified || record.was_held => Step::Hold,
        _ => Step::Verify,
    };
    record.step = record.first;
    if consent.swapped && record.first != Step::Replace && !(record.pause && (is_off || fault.is_some())) {
        return Err(swapped_too_early(&record));
    }
    record.swapped = consent.swapped;
    Ok(record)
}

/// Refuses a replacement whose proof could not complete, because a disk is full. `skips_proof` is about the first of them.
fn check_space(site: &SiteView, member: &MemberName, skips_proof: bool) -> Result<(), Error> {
    let name = member.to_string();
    let larger = if has_claims(member) && site.cluster.federation().is_none() {
        format!(
            "Move to larger volumes with `kubectl holdfast rebuild{} --data-size SIZE`, or free some space",
            site.arguments()
        )
    } else {
        "Free some space, or see 'Fix a full disk' in the manual".to_owned()
    };
    // The single steps are a way out only for a broken member that can be held.
    let can_hold = Remedies::of(&site.cluster).permit(Remedy::Rescue)
        && Fault::of(site, member, Machine::Unknown).is_some();
    match site.cluster.full_disks().iter().min_by_key(|it| it.member == name) {
        Some(full) if full.member != name && skips_proof && can_hold => refuse(format!(
            "the {} disk of {} is full, so the proof after the refill of {member} could not complete. First give it \
             new disks as in 'Replace a disk step by step' in the manual, without the proofs. {larger}",
            full.volume, full.member
        )),
        Some(full) if full.member != name => refuse(format!(
            "the {} disk of {} is full, so {member} could not be refilled. {larger}",
            full.volume, full.member
        )),
        Some(full) if !skips_proof => refuse(format!(
            "the {} disk of {member} is full, so no proof can complete. {larger}. To replace only this disk, add --unverified",
            full.volume
        )),
        _ => Ok(()),
    }
}

/// U11: the record of a turn that copies volumes. It erases nothing, so it needs no proof.
pub(super) fn plan_copy(site: &SiteView, request: &DiskRequest, now: Time) -> Result<Record, Error> {
    check_site(site, request)?;
    let mut record = Record::new(&site.cluster, request, now);
    record.node = case::node_of(site, &request.member).and_then(|node| node.parse().ok());
    record.was_held = requests::is_held(site, &record);
    (record.copies, record.unverified, record.first, record.step) = (true, true, Step::Hold, Step::Hold);
    Ok(record)
}

/// A swap that is confirmed in advance would start the member again as soon as it has stopped.
pub fn swapped_too_early(record: &Record) -> Error {
    let member = &record.member;
    let what = if record.pause {
        format!(
            "--swapped confirms a swap that is done, but {member} is not out of service yet. Leave the flag out until the command asks"
        )
    } else {
        format!(
            "--swapped does not apply: {member} gets new claims, and the command does not wait for a swap unless you add --pause"
        )
    };
    Error::usage(what)
}

/// H45: ends a request that may name the wrong member, and that would stop it without a proof as soon as the other one returns.
pub(super) fn refuse_for_good(
    site: &SiteView,
    request: &DiskRequest,
    consent: Consent,
    now: Time,
) -> Option<Plan> {
    let other = case::other_down(site, &request.member).filter(|_| consent.unverified)?;
    let why = format!(
        "nothing was changed, because another member, {other}, was down or out of service when {} was to be stopped without a proof. \
         If {other} has the failed disk, name that member. Otherwise bring it back, and repeat the request with another token",
        request.member
    );
    let ended =
        Record::new(&site.cluster, request, now).at(Step::Cancelled, now).with(|it| it.halted = Some(why));
    Some(keep_rebuild_waiting(site, requests::store(Some(&ended))))
}

/// U9: the record that this write replaces may be all that keeps a rebuild from continuing after a cancelled turn.
fn keep_rebuild_waiting(site: &SiteView, mut plan: Plan) -> Plan {
    plan.also
        .extend(site.cluster.has_cancelled_turn().then(|| (key::REBUILD_PAUSED, Some("true".to_owned()))));
    plan
}

/// What keeps any replacement from beginning.
fn check_site(site: &SiteView, request: &DiskRequest) -> Result<(), Error> {
    let (member, arguments) = (&request.member, site.arguments());
    match site.record_of(member).map(GarageNode::node_id) {
        Some(Some(identity)) if identity == request.identity => {}
        Some(Some(identity)) => {
            return refuse(format!(
                "{member} has the identity {identity}, and not {}, so this request is an old one",
                request.identity.short()
            ));
        }
        _ => {
            return refuse(format!(
                "{member} is not a member with an identity; `kubectl holdfast status{arguments}` lists the members"
            ));
        }
    }
    if let Some(why) = verdict::barred(site) {
        return refuse(why);
    }
    if case::has_unnamed_failure(site) {
        return refuse(format!("a member fails, and the plugin cannot tell which. {OLDER_OPERATOR}"));
    }
    if site.cluster.spec.is_suspended() {
        return refuse(
            "spec.maintenance.suspended is set, so the operator would not act; remove it first".to_owned(),
        );
    }
    if pending(&site.cluster).iter().any(|it| it.request == Asked::Release) {
        return refuse(
            "the operator has not processed the release of the last hold yet; try again in a few seconds"
                .to_owned(),
        );
    }
    if let Some(why) = held_from_git(site) {
        return refuse(why);
    }
    if let Some(other) = case::other_down(site, member) {
        return refuse(format!(
            "another member, {other}, is down or out of service, so the site needs {member}. If {other} has the failed disk, name that \
             member instead. Otherwise bring it back first; `kubectl holdfast status{arguments}` says what is wrong"
        ));
    }
    let name = member.to_string();
    let start = Start::of_member(Kind::ReplaceDisk, &name, request.new.includes(METADATA));
    start.may_begin(&site.activities()).map_err(Error::refused)
}

/// A hold that a GitOps tool applies would return after its release.
pub(crate) fn held_from_git(site: &SiteView) -> Option<String> {
    let (key, manager) = [key::OUT_OF_SERVICE, key::REPLACE_DISK]
        .into_iter()
        .find_map(|key| Some((key, writers::applied_by(&site.cluster, key)?)))?;
    Some(format!(
        "{manager:?} applies {key} from a manifest, so the operator cannot change it. Remove it from the manifest, or continue with the \
         single steps in Git"
    ))
}

/// Checks the flags of a plan against the Nodes. `target` is the Node that `--to-node` names, if that exists.
pub(crate) fn check_nodes(
    site: &SiteView,
    record: &Record,
    machine: Machine,
    target: Option<&Node>,
) -> Result<(), Error> {
    let (swap, member) = (record.swap(), &record.member);
    let usage = |what: String| Err(Error::usage(what));
    if (machine == Machine::Deleted || record.to_node.is_some()) && record.new != Selection::All {
        return usage(format!(
            "{member} cannot keep one of its disks on another Node, so --new {} is not possible; use --new all",
            record.new
        ));
    }
    if !swap.is_tied_to_node() && !record.on_system_disk.is_empty() {
        return usage(format!(
            "--allow-system-disk applies only to a member of a pool, and {member} is on claims"
        ));
    }
    let Some(name) = swap.to_node else {
        if machine == Machine::Deleted && swap.is_tied_to_node() {
            return refuse(format!(
                "the Node of {member} no longer exists. Name the Node that takes its place with --to-node. If the new machine has the old \
                 name, register it, give it the pool's labels, and run this command again"
            ));
        }
        return Ok(());
    };
    let Some(target) = target else {
        return Err(Error::failed(format!("--to-node {name}: there is no such Node")));
    };
    if Machine::of(Some(target)) != Machine::Ready
        || target.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true))
    {
        return refuse(format!(
            "--to-node {name}: that Node is not Ready, or is cordoned or out of service; fix that, or name another"
        ));
    }
    if swap.is_tied_to_node() && record.node.as_ref().map(KubernetesNodeName::as_str) == Some(name) {
        return usage(format!("--to-node {name}: {member} is on that Node already; leave the flag out"));
    }
    let occupied = placement::occupied_nodes(&site.cluster, site.members(), member);
    occupied
        .get(name)
        .map_or(Ok(()), |other| refuse(format!("--to-node {name}: {}", placement::sharing(name, other))))
}

/// The write with which a replacement begins. A hold that admission would refuse is refused now, and not after the proof.
pub fn first_write(site: &SiteView, record: &Record, content: bool, now: Time) -> Result<Plan, Error> {
    let record = &record.with(|it| it.content = content);
    let of_content = if content { with_content(site, record)? } else { None };
    let write = match record.first {
        Step::Verify => {
            requests::hold(site, record)?;
            of_content.map_or_else(|| requests::verify(site, record, false, now), Ok)
        }
        Step::Hold if record.was_held && (!record.unverified || case::is_off(site, &record.member)) => {
            Ok(requests::store(Some(record)))
        }
        Step::Hold => requests::hold(site, record),
        Step::Replace => requests::replace(site, record),
        _ => Ok(requests::store(Some(record))),
    };
    Ok(keep_rebuild_waiting(site, write?))
}

/// W9: the write of a request with `content`, which also stores the record. `None` if the copies are already being read, or
/// were read during this replacement. The proof of content ends with a proof of redundancy, so no other is requested.
pub fn with_content(site: &SiteView, record: &Record) -> Result<Option<Plan>, Error> {
    if record.successor.is_some() {
        // D17: the removal has the blocks read, once the successor has them.
        return content::check_enabled(site).map(|()| None);
    }
    let cluster = &site.cluster;
    let scrubbed_at =
        cluster.content_proof().filter(|_| !content::is_pending(cluster)).and_then(|it| it.scrubbed_at);
    let is_done = cluster.content_token().is_some_and(|token| {
        token == content::token(record.started_at.timestamp())
            || scrubbed_at.map_or(record.step == Step::Verify, |at| at >= record.started_at)
    });
    if is_done || record.is_over(cluster) {
        return Ok(None);
    }
    if record.step != Step::Verify {
        return refuse(format!(
            "--content reads the other copies while {} still runs, but it is down or its hold is already requested. Leave the flag out, \
             keep the old disks, and run `kubectl holdfast verify{} --content` before you wipe them",
            record.member,
            site.arguments()
        ));
    }
    requests::content(site, &record.with(|it| it.content = true)).map(Some)
}

/// The record with which a cancellation begins, and what that does.
pub fn cancellation(site: &SiteView, record: &Record, now: Time) -> (Record, String) {
    let member = &record.member;
    // From now on the operator continues it, whoever began it.
    let continued = record.with(|it| {
        it.halted = None;
        it.request.get_or_insert_with(|| {
            site.cluster.rebuild_token().filter(|_| record.is_rebuild).unwrap_or_default().to_owned()
        });
    });
    if record.step == Step::Cancel {
        return (continued, format!("The cancellation of the replacement of {member} continues."));
    }
    if let Some(successor) = &record.successor {
        let what = match record.step {
            Step::Retire => {
                return (continued, format!("{member} has handed over its data and is being stopped."));
            }
            Step::Move => format!(
                "The data moves back from {successor} to {member}. Keep both running until that has ended."
            ),
            _ => format!("{member} stays as it is, and {successor} is removed."),
        };
        return (continued.at(Step::Cancel, now), what);
    }
    let is_own_hold = (Step::Hold..=Step::NewDisks).contains(&record.step)
        && record.halted.is_none()
        && requests::is_held(site, record)
        && is_same_hold(site, record);
    let mut cancelled = continued.at(Step::Cancel, now);
    let is_unconfirmed =
        !record.old_volumes.is_empty() && site.has_hold_reason(OutOfServiceReason::TerminationUnconfirmed);
    cancelled.old_volumes.retain(|_, _| is_own_hold && !is_unconfirmed);
    cancelled.was_held =
        !is_own_hold || is_unconfirmed || record.was_held && cancelled.old_volumes.is_empty();
    let volumes: Vec<&str> = cancelled.old_volumes.values().map(String::as_str).collect();
    let what = match (cancelled.was_held, record.step) {
        (false, _) if !volumes.is_empty() => {
            format!("{member} gets its old volumes back ({}), and starts on them.", volumes.join(", "))
        }
        (false, Step::NewDisks) if record.swap().in_place.is_some() => {
            format!("{member} gets its old metadata back, and starts on it.")
        }
        (false, _) => format!(
            "The hold of {member} ends, and it starts on the disks that it has now. Make sure that nobody works on them."
        ),
        (true, Step::Verify) => format!("{member} was not stopped, and the proof continues."),
        (true, Step::Replace) if requests::withdraw(site, record).is_some() => format!(
            "The request to replace the identity of {member} is withdrawn, so it runs on its new disks without a role. Keep the old ones."
        ),
        (true, Step::SetAside | Step::NewDisks) if is_own_hold && is_unconfirmed => format!(
            "The hold of {member} stays, and its old volumes are not returned, because nothing confirms that Garage has exited on them. \
             When you are sure of that, see 'Go back to an old volume' in the manual."
        ),
        (true, Step::Release | Step::Replace | Step::Refill) => {
            format!(
                "Nothing is undone, because {member} was already released on its new disks. Keep the old ones."
            )
        }
        (true, _) => format!("Nothing is undone, and any hold of {member} stays."),
    };
    (cancelled, what)
}

/// Whether the member still has its identity, and is in the hold during which its disks are changed.
pub(crate) fn is_same_hold(site: &SiteView, record: &Record) -> bool {
    !has_another_identity(site, record)
        && record.hold_started_at.is_none_or(|at| {
            case::hold_of(site, &record.member).is_some_and(|hold| hold.started_at == Some(at))
        })
}

/// Whether the member's GarageNode records another identity than the one with which the replacement began.
pub(crate) fn has_another_identity(site: &SiteView, record: &Record) -> bool {
    site.record_of(&record.member).and_then(GarageNode::node_id).is_some_and(|id| id != record.identity)
}
