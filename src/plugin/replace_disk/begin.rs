//! H45: what an invocation of `replace-disk` means, and the plan of a new replacement. Pure functions.

use holdfast_crds::conditions::OutOfServiceReason;
use holdfast_crds::ids::{KubernetesNodeName, MemberName};
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::node::GarageNode;
use holdfast_crds::placement;
use holdfast_crds::status::{Phase, Time};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;

use super::case::{self, Fault};
use super::record::{Record, Step, verified_at};
use super::{Arguments, requests};
use crate::backend::claims::Selection;
use crate::backend::claims::kept::has_one_copy;
use crate::cluster::Site;
use crate::machines::Machine;
use crate::pending::{Asked, pending};
use crate::request::{self, Plan};
use crate::{Failure, code, content, verdict, writers};

/// For this many seconds, the same command repeats the result of a finished replacement instead of beginning another. A proof that is
/// older than this is repeated before the member is stopped.
const DAY: i64 = 24 * 3600;

fn refuse<T>(what: String) -> Result<T, Failure> {
    Err(Failure::with(code::ACT, what))
}

/// Whether a word names the member of a record. After a move, its old Node and its GarageNode may name no member.
pub fn names(site: &Site, record: &Record, word: &str) -> bool {
    match request::member_named(site, word) {
        Ok(member) => member == record.member || Some(member) == record.swap().successor(),
        Err(_) => {
            word == record.member.to_string()
                || record.node.as_ref().is_some_and(|node| node.as_str() == word)
        }
    }
}

/// The replacement that an invocation resumes; `None` if it begins a new one. `is_broken`: the member that it names has a fault.
pub fn resumed(
    site: &Site,
    arguments: &Arguments,
    is_broken: bool,
    now: Time,
) -> Result<Option<Record>, Failure> {
    let Some(record) = Record::of(&site.cluster)? else { return Ok(None) };
    let is_named = names(site, &record, arguments.of.member());
    if record.is_over(&site.cluster) {
        let is_another = !is_named
            || arguments.again
            || is_broken
            || arguments.unverified && !record.unverified
            || changed_flag(&record, arguments).is_some();
        let is_old = now.seconds_since(record.step_since) > DAY;
        // Nobody has seen the end, so this may be the command that resumes it, or one for the next disk.
        if is_old && record.step == Step::Refill && !is_another {
            return refuse(format!(
                "nothing was changed: the replacement of {} that began at {} is complete, and `kubectl holdfast status{}` shows whether \
                 the site is still verified. To replace its disks again, add --again",
                record.member,
                record.started_at,
                site.arguments()
            ));
        }
        return Ok((!is_another && !is_old).then_some(record));
    }
    if !is_named || arguments.again {
        return refuse(format!(
            "the replacement of a disk of {} is not finished. Resume it with `{command}`, or end it with `{command} --cancel`",
            record.member,
            command = record.command(&site.cluster)
        ));
    }
    Ok(Some(record))
}

/// The first flag that asks for another plan. A flag that is left out keeps its value.
pub fn changed_flag(record: &Record, arguments: &Arguments) -> Option<&'static str> {
    let differs = [
        ("--new", arguments.new.as_ref().is_some_and(|new| *new != record.new)),
        ("--to-node", arguments.to_node.is_some() && arguments.to_node != record.to_node),
        ("--pause", arguments.pause && !record.pause),
    ];
    differs.into_iter().find_map(|(flag, differs)| differs.then_some(flag))
}

/// A replacement that is resumed, with the flags of this invocation.
pub fn amended(site: &Site, stored: &Record, arguments: &Arguments, now: Time) -> Result<Record, Failure> {
    let command = stored.command(&site.cluster);
    if stored.step == Step::Cancel {
        return refuse(format!("this replacement is being cancelled; finish that with `{command} --cancel`"));
    }
    // New claims that wait for a Node can still be sent to another one.
    let may_move = stored.step <= Step::NewDisks && !stored.swap().is_tied_to_node();
    let moved = Record { to_node: arguments.to_node.clone(), ..stored.clone() };
    let changed = changed_flag(if may_move { &moved } else { stored }, arguments);
    if let Some(flag) = changed.filter(|_| !stored.is_untouched()) {
        return refuse(format!(
            "{flag} differs from the replacement that is in progress (--new {}), whose disks are already being changed. Resume it with \
             `{command}`, or end it with `{command} --cancel`",
            stored.new
        ));
    }
    if let Some(flag) = changed.filter(|_| stored.is_rebuild) {
        return refuse(format!(
            "{flag} does not apply, because this is the turn of {} in a rolling rebuild. End the turn with `{command} --cancel` first",
            stored.member
        ));
    }
    let mut record = stored.clone();
    record.new = arguments.new.clone().unwrap_or(record.new);
    record.to_node = arguments.to_node.clone().or(record.to_node);
    record.pause |= arguments.pause;
    record.image = arguments.image.clone().unwrap_or(record.image);
    if !arguments.allow_system_disk.is_empty() {
        record.on_system_disk.clone_from(&arguments.allow_system_disk);
    }
    let verified = verified_at(&site.cluster);
    if record.step == Step::Verify && verified.is_some_and(|at| now.seconds_since(at) > DAY) {
        record.verified_before = verified;
    }
    Ok(record)
}

/// The record of a new replacement. `machine` is the state of the member's Node.
pub fn plan(
    site: &Site,
    member: &MemberName,
    machine: Machine,
    arguments: &Arguments,
    now: Time,
) -> Result<Record, Failure> {
    check_site(site, member)?;
    let Some(identity) = site.record_of(member).and_then(|node| node.status.as_ref()?.node_id) else {
        return refuse(format!(
            "{member} has never had an identity, so it has no disk to replace; `kubectl holdfast status{}` says why it does not start",
            site.arguments()
        ));
    };
    let proof = site.verification().filter(|proof| proof.phase == Phase::Verified);
    let mut record = Record {
        site_uid: site.cluster.uid().unwrap_or_default(),
        member: member.clone(),
        identity,
        node: case::node_of(site, member).and_then(|node| node.parse().ok()),
        new: arguments.new.clone().unwrap_or(Selection::All),
        to_node: arguments.to_node.clone(),
        image: arguments.image.clone().unwrap_or_default(),
        on_system_disk: arguments.allow_system_disk.clone(),
        unverified: arguments.unverified,
        one_copy: has_one_copy(site),
        pause: arguments.pause,
        swapped: false,
        was_held: false,
        started_at: now,
        first: Step::Verify,
        step: Step::Verify,
        step_since: now,
        verified_before: None,
        proof_seconds: proof.and_then(|proof| Some(proof.verified_at?.seconds_since(proof.started_at?))),
        hold_started_at: None,
        old_volumes: std::collections::BTreeMap::new(),
        is_rebuild: false,
    };
    let is_tied = record.swap().is_tied_to_node();
    record.pause |= is_tied;
    record.was_held = requests::is_held(site, &record);
    let is_off = record.was_held && case::is_off(site, member);
    let fault = Fault::of(site, member, machine).filter(|fault| !is_off || *fault == Fault::NodeDeleted);
    let has_no_proof = case::hold_of(site, member).is_some_and(|hold| hold.unverified == Some(true))
        || site.has_hold_reason(OutOfServiceReason::NotProven);
    if record.one_copy && fault.is_none() && !arguments.unverified {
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
        Some(Fault::OtherIdentity) if arguments.swapped && record.changes_identity() => Step::Replace,
        _ if record.unverified || record.was_held => Step::Hold,
        _ => Step::Verify,
    };
    record.step = record.first;
    if arguments.swapped && record.first != Step::Replace && !(record.pause && (is_off || fault.is_some())) {
        return Err(swapped_too_early(&record));
    }
    Ok(record)
}

/// A swap that is confirmed in advance would start the member again as soon as it has stopped.
pub fn swapped_too_early(record: &Record) -> Failure {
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
    Failure::with(code::USAGE, what)
}

/// What keeps any replacement from beginning.
fn check_site(site: &Site, member: &MemberName) -> Result<(), Failure> {
    let arguments = site.arguments();
    if let Some(why) = verdict::barred(site) {
        return refuse(why);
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
    Ok(())
}

/// A hold that a GitOps tool applies would return after its release.
pub fn held_from_git(site: &Site) -> Option<String> {
    let (key, manager) = [key::OUT_OF_SERVICE, key::REPLACE_DISK]
        .into_iter()
        .find_map(|key| Some((key, writers::applied_by(&site.cluster, key)?)))?;
    Some(format!(
        "{manager:?} applies {key} from a manifest, so this command cannot change it. Remove it from the manifest, or continue with the \
         single steps in Git"
    ))
}

/// Checks the flags of a plan against the Nodes. `target` is the Node that `--to-node` names, if that exists.
pub fn check_nodes(
    site: &Site,
    record: &Record,
    machine: Machine,
    target: Option<&Node>,
) -> Result<(), Failure> {
    let (swap, member) = (record.swap(), &record.member);
    let usage = |what: String| Err(Failure::with(code::USAGE, what));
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
        return Err(Failure::error(format!("--to-node {name}: there is no such Node")));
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
pub fn first_write(site: &Site, record: &Record, now: Time) -> Result<Plan, Failure> {
    match record.first {
        Step::Verify => {
            requests::hold(site, record)?;
            requests::verify(site, record, false, now)
        }
        Step::Hold if record.was_held && (!record.unverified || case::is_off(site, &record.member)) => {
            Ok(requests::store(Some(record)))
        }
        Step::Hold => requests::hold(site, record),
        Step::Replace => requests::replace(site, record),
        _ => Ok(requests::store(Some(record))),
    }
}

/// W9: the write of an invocation with `--content`, which also stores the record. `None` if the copies are already being read, or
/// were read during this replacement. The proof of content ends with a proof of redundancy, so no other is requested.
pub fn content_write(site: &Site, record: &Record) -> Result<Option<Plan>, Failure> {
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
    requests::content(site, record).map(Some)
}

/// The record with which a cancellation begins, and what that does.
pub fn cancellation(site: &Site, word: &str, now: Time) -> Result<(Record, String), Failure> {
    let record = Record::of(&site.cluster)?.filter(|record| !record.is_over(&site.cluster));
    let Some(record) = record else {
        return Err(Failure::expected(
            code::NOTHING,
            format!("{} has no disk replacement to cancel", site.name()),
        ));
    };
    let member = &record.member;
    if !names(site, &record, word) {
        return Err(Failure::with(
            code::ACT,
            format!("the replacement in progress is that of {member}; name that member to cancel it"),
        ));
    }
    if record.step == Step::Cancel {
        return Ok((record.clone(), format!("The cancellation of the replacement of {member} continues.")));
    }
    let is_own_hold = (Step::Hold..=Step::NewDisks).contains(&record.step)
        && requests::is_held(site, &record)
        && is_same_hold(site, &record);
    let mut cancelled = record.at(Step::Cancel, now);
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
        (true, Step::Replace) if requests::withdraw(site, &record).is_some() => format!(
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
    Ok((cancelled, what))
}

/// Whether the member still has its identity, and is in the hold during which its disks are changed.
pub fn is_same_hold(site: &Site, record: &Record) -> bool {
    !has_another_identity(site, record)
        && record.hold_started_at.is_none_or(|at| {
            case::hold_of(site, &record.member).is_some_and(|hold| hold.started_at == Some(at))
        })
}

/// Whether the member's GarageNode records another identity than the one with which the replacement began.
pub fn has_another_identity(site: &Site, record: &Record) -> bool {
    site.record_of(&record.member).and_then(GarageNode::node_id).is_some_and(|id| id != record.identity)
}
