//! The steps of a replacement in words.

use holdfast_crds::operations::replace_disk::{Question, Record, Selection, Step};
use holdfast_crds::reports::conditions::{Condition, ReplaceDiskReason as Reason};
use holdfast_crds::reports::details::{DiskProgress, OpenQuestion};

/// `DiskReplaced` of a replacement that is working, waiting or asking.
pub(crate) fn condition(progress: &DiskProgress) -> Condition<Reason> {
    match (&progress.question, &progress.waiting_for) {
        (Some(OpenQuestion { name, why, annotation, value }), _) => Condition::no(
            reason_of(*name),
            format!("{why} {}, set the annotation {annotation}={value}", name.stake()),
        ),
        (None, Some(what)) => Condition::no(Reason::Replacing, format!("{}; now: {what}", progress.position)),
        (None, None) => Condition::no(Reason::Replacing, progress.position.clone()),
    }
}

/// The reason with which the operator asks a question.
pub const fn reason_of(question: Question) -> Reason {
    match question {
        Question::NodeIsOff => Reason::ConfirmNodeIsOff,
        Question::Swapped => Reason::ConfirmSwapped,
        Question::Unverified => Reason::ConfirmUnverified,
    }
}

/// `the data volume of MEMBER`.
pub fn subject(record: &Record) -> String {
    let (noun, member) = (record.swap().noun(), &record.member);
    match &record.new {
        Selection::All => format!("the {noun}s of {member}"),
        new => format!("the {new} {noun} of {member}"),
    }
}

/// What a step does.
pub fn title(record: &Record, step: Step) -> String {
    let swap = record.swap();
    let place = swap.to_node.map_or_default(|node| format!(" on Node {node}"));
    let successor = record.successor.as_ref().map_or_default(ToString::to_string);
    match step {
        Step::NewDisks if record.successor.is_some() => {
            format!(
                "Create the claims of its successor {successor}{place}, and check that their volumes are empty"
            )
        }
        Step::Add => format!("Start {successor}"),
        Step::Move => format!("Move its role and its data to {successor}, and verify redundancy"),
        Step::Retire => "Stop the old member, and keep its claims".to_owned(),
        Step::Verify => "Verify that every block is on every node".to_owned(),
        Step::NewDisks if record.copies => {
            "Create larger claims, and copy the old volumes to them".to_owned()
        }
        Step::Hold if record.unverified && !record.copies => {
            "Take the member out of service, without a proof".to_owned()
        }
        Step::Hold => "Take the member out of service".to_owned(),
        Step::SetAside => "Delete its claims, and keep their volumes".to_owned(),
        Step::NewDisks if swap.in_place.is_some() => "Move its metadata into a subdirectory".to_owned(),
        Step::Release if swap.in_place.is_some() => "Start the member on empty metadata".to_owned(),
        Step::NewDisks if swap.is_tied_to_node() => {
            format!("Wait for you to mount the new disks{place}, and prepare them")
        }
        Step::NewDisks if record.pause => {
            format!("Wait for you to swap the disks, then create empty volumes{place}")
        }
        Step::NewDisks => format!("Create new claims{place}, and check that their volumes are empty"),
        Step::Release => format!("Start the member on the new {}s", swap.noun()),
        Step::Replace => "Give its role to its new identity".to_owned(),
        Step::Refill => "Refill the member, and verify redundancy".to_owned(),
        Step::Done => "Done".to_owned(),
        _ => "Cancel the replacement".to_owned(),
    }
}

/// `step 2 of 7: TITLE`.
pub fn position(record: &Record) -> String {
    let (steps, title) = (record.steps(), title(record, record.step));
    match steps.iter().position(|step| *step == record.step) {
        Some(index) => format!("step {} of {}: {title}", index + 1, steps.len()),
        None => title,
    }
}
