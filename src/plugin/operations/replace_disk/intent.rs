//! What an invocation of `replace-disk` means, and the write that requests it. Pure functions.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::replace_disk::{DiskRequest, Question, Record, Selection, Step};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::text::manifest::to_yaml;
use holdfast_reconciler::operations::replace_disk::begin;
use holdfast_reconciler::operations::replace_disk::case::{self, Fault};
use holdfast_reconciler::operations::replace_disk::next::Consent;
use serde_json::json;

use super::{Arguments, text};
use crate::Failure;
use crate::cluster::SiteView;
use crate::request::{self, Also, Change, Plan};
use holdfast_reconciler::site_requests::machines::Machine;
use holdfast_reconciler::site_requests::writers;
use holdfast_terminal::code;

/// For this many seconds, the same command repeats the result of a finished replacement instead of beginning another.
const DAY: i64 = 24 * 3600;

/// What an invocation is about to do.
#[derive(Debug)]
pub(crate) struct Intent {
    /// The replacement, as it is stored or as the operator will plan it.
    pub record: Record,
    /// The annotations that change.
    pub changes: Vec<Also>,
    /// The plan is new or changed, so it must be confirmed.
    pub is_new: bool,
    /// The operator has begun it, and has stored the confirmations that it contains.
    pub is_begun: bool,
    /// The case, or what a cancellation does.
    pub case: String,
}

fn refuse<T>(what: String) -> Result<T, Failure> {
    Err(Failure::with(code::ACT, what))
}

/// The record of a site.
pub(crate) fn stored(site: &SiteView) -> Result<Option<Record>, Failure> {
    Record::of(&site.cluster).map_err(|why| Failure::with(code::ACT, why))
}

/// Whether a word names the member of a record. After a move, its old Node and its GarageNode may name no member.
fn names(site: &SiteView, record: &Record, word: &str) -> bool {
    match request::member_named(site, word) {
        // Afterwards, the name of a successor asks for another replacement, but that of its Node does not.
        Ok(member) if Some(&member) == record.successor.as_ref() => {
            !record.is_over(&site.cluster) || word != member.to_string() && word != format!("{member}-0")
        }
        Ok(member) => member == record.member || Some(member) == record.swap().successor(),
        Err(_) => {
            word == record.member.to_string()
                || record.node.as_ref().is_some_and(|node| node.as_str() == word)
        }
    }
}

/// A request with the flags of this invocation. A flag that is left out keeps its value.
fn with_flags(mut request: DiskRequest, arguments: &Arguments) -> DiskRequest {
    request.new = arguments.new.clone().unwrap_or(request.new);
    request.to_node = arguments.to_node.clone().or(request.to_node);
    request.pause |= arguments.pause;
    request.add_first |= arguments.add_first;
    if !arguments.allow_system_disk.is_empty() {
        request.on_system_disk.clone_from(&arguments.allow_system_disk);
    }
    request
}

/// The replacement that an invocation resumes; `None` if it begins a new one. `is_broken`: the member that it names has a fault.
pub(crate) fn resumed(
    site: &SiteView,
    arguments: &Arguments,
    is_broken: bool,
    now: Time,
) -> Result<Option<Record>, Failure> {
    let Some(record) = stored(site)?.filter(|record| record.step != Step::Cancelled) else { return Ok(None) };
    let is_named = names(site, &record, arguments.of.member());
    if record.is_over(&site.cluster) {
        // Q3: exit code 0 lets a script wipe the disks that it named, so a result answers only a command for the same disks.
        let mut asked = with_flags(record.as_request(String::new()), arguments);
        asked.new = arguments.new.clone().unwrap_or(Selection::All);
        let is_another = !is_named
            || arguments.again
            || is_broken
            || record.is_rebuild
            || site.cluster.new_disk_request().is_some()
            || arguments.unverified && !record.unverified
            || record.difference(&asked).is_some();
        let is_old = now.seconds_since(record.step_since) > DAY;
        let is_reported = record.is_reported || record.request.is_none() && record.step == Step::Done;
        // Nobody has seen the end, so this may be the command that follows it, or one for the next disk.
        if is_old && !is_reported && !is_another {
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
            "the replacement of a disk of {} is not finished. Follow it with `{command}`, or end it with `{command} --cancel`",
            record.member,
            command = record.command(&site.cluster)
        ));
    }
    Ok(Some(record))
}

/// The change that stores a request. A Git tool would put its own value back, which would cancel the replacement.
fn requested(site: &SiteView, request: &DiskRequest) -> Result<Option<Also>, Failure> {
    if site.cluster.disk_request().is_some_and(|stored| stored.as_ref() == Ok(request)) {
        return Ok(None);
    }
    let Some(manager) = writers::applied_by(&site.cluster, key::REPLACE_DISK_REQUEST) else {
        return Ok(Some((key::REPLACE_DISK_REQUEST, Some(request.to_string()))));
    };
    let lines =
        to_yaml(&json!({"metadata": {"annotations": {key::REPLACE_DISK_REQUEST: request.to_string()}}}));
    Err(Failure::expected(
        code::ACT,
        format!(
            "Nothing was changed, because {manager:?} applies {} from a manifest and would undo the change. Remove it there, or merge \
             these lines into that manifest:\n\n{lines}",
            key::REPLACE_DISK_REQUEST
        ),
    ))
}

/// The change of the image. A new operation does not inherit the one that an earlier command was given.
pub(crate) fn image(site: &SiteView, flag: Option<&String>, is_new: bool) -> Option<Also> {
    let is_left = is_new && writers::applied_by(&site.cluster, key::REPLACE_DISK_IMAGE).is_none();
    let differs = flag.map(String::as_str) != site.cluster.annotation(key::REPLACE_DISK_IMAGE);
    (differs && (flag.is_some() || is_left)).then(|| (key::REPLACE_DISK_IMAGE, flag.cloned()))
}

/// The record with which the operator continues a replacement that is paused.
pub(crate) fn continued(record: &Record, request: &str) -> Record {
    record.with(|it| {
        it.halted = None;
        it.request.get_or_insert_with(|| request.to_owned());
    })
}

/// For a replacement that is stored. `token` is used if an earlier release began it.
pub(crate) fn resume(
    site: &SiteView,
    stored: &Record,
    arguments: &Arguments,
    token: &str,
) -> Result<Intent, Failure> {
    let command = stored.command(&site.cluster);
    let intent = |record, changes, is_new, case| Intent { record, changes, is_new, is_begun: true, case };
    if stored.is_over(&site.cluster) {
        let case = "This replacement is complete. To begin another one, add --again.".to_owned();
        return Ok(intent(stored.clone(), Vec::new(), false, case));
    }
    if stored.step == Step::Cancel {
        return refuse(format!("this replacement is being cancelled; follow that with `{command} --cancel`"));
    }
    let own = site
        .cluster
        .disk_request()
        .and_then(Result::ok)
        .filter(|it| stored.answers(it) || stored.is_adopted_by(it));
    let has_request = own.is_some() || stored.request.is_none() && !stored.is_rebuild;
    let mut request = with_flags(own.unwrap_or_else(|| stored.as_request(token.to_owned())), arguments);
    request.content |=
        arguments.content && (begin::with_content(site, stored)?.is_some() || stored.successor.is_some());
    let record = stored.amended(&request).or_else(|why| {
        refuse(format!("{why}. Follow it with `{command}`, or end it with `{command} --cancel`"))
    })?;
    let key = if stored.is_rebuild {
        site.cluster.rebuild_token().unwrap_or_default().to_owned()
    } else {
        request.key()
    };
    let record = continued(&record, &key);
    if arguments.swapped && record.step < Step::NewDisks && !(record.pause && record.unverified) {
        return Err(begin::swapped_too_early(&record).into());
    }
    let changes = [
        if has_request { requested(site, &request)? } else { None },
        (record != *stored).then(|| (key::REPLACE_DISK, Some(record.text()))),
        image(site, arguments.image.as_ref(), false),
    ];
    let difference = stored.difference(&request);
    let case = match difference {
        Some(option) => format!(
            "--{option} changes the plan of the replacement that began at {}. This is the new plan.",
            record.started_at
        ),
        None => {
            format!("This replacement began at {}, and is at {}.", record.started_at, text::position(&record))
        }
    };
    Ok(intent(record, changes.into_iter().flatten().collect(), difference.is_some(), case))
}

/// The request for a new replacement: the one that waits for this member, or else one with this token.
pub(crate) fn request_of(
    site: &SiteView,
    member: &MemberName,
    arguments: &Arguments,
    token: &str,
) -> Result<DiskRequest, Failure> {
    let Some(identity) = site.record_of(member).and_then(GarageNode::node_id) else {
        return refuse(format!(
            "{member} has never had an identity, so it has no disk to replace; `kubectl holdfast status{}` says why it does not start",
            site.arguments()
        ));
    };
    let waiting =
        site.cluster.new_disk_request().filter(|it| (&it.member, it.identity) == (member, identity));
    let mut request = with_flags(
        waiting.unwrap_or_else(|| DiskRequest::new(member.clone(), identity, token.to_owned())),
        arguments,
    );
    request.content |= arguments.content;
    Ok(request)
}

/// For a replacement that has not begun. `machine` is the state of its member's Node.
pub(crate) fn begin(
    site: &SiteView,
    request: &DiskRequest,
    machine: Machine,
    arguments: &Arguments,
    now: Time,
) -> Result<Intent, Failure> {
    let is_stored = |question: Question| question.is_answered(&site.cluster, &request.key());
    let consent = Consent {
        unverified: arguments.unverified || is_stored(Question::Unverified),
        swapped: arguments.swapped || is_stored(Question::Swapped),
        node_is_off: false,
    };
    let record = begin::plan(site, request, machine, consent, now)?;
    begin::first_write(site, &record, request.content, now)?;
    let is_stopped = record.was_held
        && case::is_off(site, &record.member)
        && matches!(machine, Machine::Ready | Machine::Unknown);
    let case =
        text::case(&site.cluster, &record, Fault::of(site, &record.member, machine).filter(|_| !is_stopped));
    // The command asks for the first before it writes.
    let confirmed = [(Question::Unverified, record.unverified), (Question::Swapped, record.swapped)];
    let confirmed = confirmed.into_iter().filter(|(question, is_given)| *is_given && !is_stored(*question));
    let stored = requested(site, request)?;
    let image = image(site, arguments.image.as_ref(), stored.is_some());
    let changes = stored
        .into_iter()
        .chain(image)
        .chain(confirmed.map(|(question, _)| (question.key(), Some(request.key()))));
    Ok(Intent { record, changes: changes.collect(), is_new: true, is_begun: false, case })
}

/// For `--cancel`.
pub(crate) fn cancel(site: &SiteView, word: &str, now: Time) -> Result<Intent, Failure> {
    let cluster = &site.cluster;
    let manager = writers::applied_by(cluster, key::REPLACE_DISK_REQUEST);
    let open = stored(site)?.filter(|record| !record.is_over(cluster));
    let is_begun = open.is_some();
    let Some(stored) = open.or_else(|| Some(Record::new(cluster, &cluster.new_disk_request()?, now))) else {
        return Err(Failure::expected(
            code::NOTHING,
            format!("{} has no disk replacement to cancel", site.name()),
        ));
    };
    let member = &stored.member;
    if !names(site, &stored, word) {
        return refuse(format!(
            "the replacement in progress is that of {member}; name that member to cancel it"
        ));
    }
    if stored.step == Step::Retire {
        return refuse(format!(
            "{member} has handed over its data and is being stopped, so its replacement can only be finished; follow it with `{}`",
            stored.command(cluster)
        ));
    }
    let is_own = cluster
        .disk_request()
        .and_then(Result::ok)
        .is_some_and(|it| stored.answers(&it) || stored.is_adopted_by(&it));
    let mut changes =
        Vec::from_iter((is_own && manager.is_none()).then_some((key::REPLACE_DISK_REQUEST, None)));
    let (record, mut case) = begin::cancellation(site, &stored, now);
    if !is_begun {
        if let Some(manager) = manager {
            return refuse(format!(
                "{manager:?} applies {} from a manifest; remove it there",
                key::REPLACE_DISK_REQUEST
            ));
        }
        case = format!("The replacement of {member} has not begun, so its request is withdrawn.");
    } else if record != stored {
        changes.push((key::REPLACE_DISK, Some(record.text())));
    }
    Ok(Intent { record, changes, is_new: true, is_begun, case })
}

/// The write of these changes, as admission would accept it; `None` without any.
pub(crate) fn write(site: &SiteView, changes: &[Also]) -> Result<Option<Plan>, Failure> {
    let Some(((key, value), rest)) = changes.split_first() else { return Ok(None) };
    let change = Change::one(key, value.clone()).and(rest.iter().cloned());
    Ok(Some(request::plan(site, change, String::new(), String::new())?))
}
