//! V36: the request to replace the disks of a member.

use super::about::Findings;
use super::edit::Edit;
use super::members::{exact_identity, known_member, may_be_deleted_member, who_may};
use super::view::ClusterView;
use super::{Lookup, Rule, claim_members, operations};
use crate::ids::Quoted;
use crate::operations::operation::{Kind, Start};
use crate::operations::replace_disk::{DiskRequest, METADATA, Record, Step};
use crate::operations::requests::ReplaceRequest;

/// V1 has refused a new value that is malformed.
pub(super) fn validate(
    old: &ClusterView<'_>,
    new: &ClusterView<'_>,
    edit: Edit<'_>,
    lookup: &Lookup,
) -> Findings {
    if !edit.changed() || new.deleting {
        return Ok(Vec::new());
    }
    let warn = |what: String| edit.about().warn(format!("{}: {what}", edit.key));
    let cluster = operations::records(old, new, "");
    let record = cluster.disk_replacement();
    let open = record.as_ref().filter(|record| !record.is_over(&cluster) && record.step != Step::Cancel);
    let request = edit.new.and_then(|value| value.parse::<DiskRequest>().ok());
    if let Some((record, request)) =
        open.zip(request.as_ref()).filter(|(record, it)| record.answers(it) || record.is_adopted_by(it))
    {
        return match record.amended(request) {
            Ok(_) => Ok(Vec::new()),
            Err(why) => Err(edit.about().refuse(Rule::V36, format_args!("{}: {why}", edit.key))),
        };
    }
    let Some(request) = cluster.new_disk_request() else {
        // A Git tool may apply an old manifest again, and must not be blocked by it.
        let spent = request.map(|it| {
            let token = Quoted(&it.token);
            format!("this request (token {token}) is spent, so nothing is replaced; use another token to request a replacement")
        });
        let withdrawn = open.filter(|record| record.is_withdrawn(&cluster)).map(|record| {
            if record.is_being_swapped() {
                format!(
                    "{} stays out of service for its swap until you run `kubectl holdfast cancel`, or confirm that its old disks \
                     are in place; see the condition DiskReplaced",
                    record.member
                )
            } else if record.step == Step::Retire {
                format!("{} has handed over its data and is being stopped, so its replacement continues", record.member)
            } else if record.step < Step::Release {
                format!("this cancels the replacement of a disk of {}", record.member)
            } else if record.step == Step::Refill {
                ends_early(record)
            } else {
                format!("{} was released on its new disks, so its replacement continues until it has its role", record.member)
            }
        });
        return Ok(spent.into_iter().chain(withdrawn).map(warn).collect());
    };
    claim_members::form_fits(new, edit, &request.member, lookup)?;
    let member = request.member.to_string();
    let start = Start::of_member(Kind::ReplaceDisk, &member, request.new.includes(METADATA));
    operations::may_request(old, new, edit, start)?;
    who_may(new, edit)?;
    let identity = ReplaceRequest { pair: request.member, old_node_id: request.identity };
    if !may_be_deleted_member(new, &identity, lookup) {
        exact_identity(&identity, known_member(new, edit, &identity.pair, lookup)?, edit)?;
    }
    Ok(open.map(ends_early).map(warn).into_iter().collect())
}

fn ends_early(record: &Record) -> String {
    format!(
        "this ends the replacement of a disk of {} before its last proof; keep its old disks until FullyReplicated is True",
        record.member
    )
}
