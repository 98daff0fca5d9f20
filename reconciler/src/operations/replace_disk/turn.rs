//! U9: one member's turn in a rolling rebuild. It is an ordinary replacement that never continues without a proof, or a copy (U11).

use holdfast_crds::operations::rebuild::{MemberRebuild, Turn};
use holdfast_crds::operations::removal::fit;
use holdfast_crds::operations::replace_disk::{DiskRequest, METADATA, Record, Selection, Step};
use holdfast_crds::reports::conditions::{ConditionType, RebuildReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;

use super::backend::claims::{Member, kept};
use super::begin;
use super::case::{self, Fault};
use super::next::Consent;
use crate::act::Action;
use crate::site_requests::backend::has_claims;
use crate::site_requests::machines::Machine;
use crate::site_requests::verdict::{self, Verdict};
use crate::site_requests::{Api, Error, SiteView, request};

/// A proof that completed within this many seconds, such as the last one of the previous turn, is also the first of this one.
const REUSED_FOR: i64 = 3600;

/// What the rebuild of a site needs next.
#[derive(Debug, PartialEq)]
pub(super) enum Due<'s> {
    Turn(&'s Turn),
    LastProof,
}

/// The record of the rebuild that the operator is to continue.
fn continued(site: &SiteView) -> Option<&MemberRebuild> {
    let cluster = &site.cluster;
    let token =
        cluster.rebuild_token().filter(|_| !cluster.rebuild().is_paused && !cluster.has_cancelled_turn())?;
    cluster
        .member_rebuild()
        .filter(|record| record.request_token.as_deref() == Some(token) && record.target.is_some())
}

pub(super) fn due(site: &SiteView) -> Option<Due<'_>> {
    let record = continued(site)?;
    let needs_proof = record.remaining.is_empty()
        && [RebuildReason::Rebuilding, RebuildReason::Stalled]
            .into_iter()
            .any(|reason| site.cluster.has_reason(ConditionType::MembersRebuilt, reason))
        && matches!(verdict::redundancy(site), Verdict::Nothing(_));
    record.next.as_ref().map(Due::Turn).or(needs_proof.then_some(Due::LastProof))
}

/// U7: why a turn whose member still runs does not continue.
pub(super) fn refusal(site: &SiteView, record: &Record) -> Option<String> {
    let is_refused = record.is_rebuild
        && record.step == Step::Verify
        && site.cluster.has_reason(ConditionType::MembersRebuilt, RebuildReason::Refused);
    is_refused.then(|| "the rebuild is refused; see MembersRebuilt".to_owned())
}

fn selection(replaces_data: bool) -> Selection {
    if replaces_data { Selection::All } else { Selection::One(METADATA.to_owned()) }
}

/// The record with which a turn begins, or why it cannot begin now.
pub(super) fn plan(site: &SiteView, turn: &Turn, now: Time) -> Result<Record, Error> {
    let member = request::member_named(site, &turn.member)?;
    let machine = case::node_of(site, &member)
        .map_or(Machine::Unknown, |name| Machine::of(site.machines.nodes.get(name)));
    if let Some(fault) = Fault::of(site, &member, machine) {
        let what = format!(
            "{member} {}, and a rebuild stops no member without a proof; bring it back first",
            fault.words()
        );
        return Err(Error::refused(what));
    }
    let replaces_data = turn.replaces_data || site.record_of(&member).is_some_and(GarageNode::has_one_claim);
    let mut request = DiskRequest::new(member, turn.node_id, String::new());
    let planned = if site.cluster.copies_volumes() {
        request.new = if turn.keeps_metadata { Selection::Data } else { selection(replaces_data) };
        begin::plan_copy(site, &request, now)?
    } else {
        request.add_first = fit::factor(&site.cluster) < 3;
        request.new = selection(replaces_data || request.add_first);
        begin::plan(site, &request, machine, Consent::default(), now)?
    };
    if planned.was_held || planned.unverified && !planned.copies {
        return Err(Error::refused(format!("{} is held; release it first", planned.member)));
    }
    let is_recent = site.cluster.verified_at().is_some_and(|at| now.seconds_since(at) <= REUSED_FOR);
    let is_proven = is_recent && kept::valid_proof(site).is_some();
    let first = if is_proven && planned.first == Step::Verify { Step::Hold } else { planned.first };
    Ok(planned.with(|it| {
        (it.is_rebuild, it.pause, it.first, it.step) = (true, false, first, first);
        it.request = site.cluster.rebuild_token().map(str::to_owned);
    }))
}

/// Q4: what the volumes of all remaining turns need before the first.
pub(super) async fn retain_remaining(api: &Api, site: &SiteView) -> Result<Vec<Action>, Error> {
    let Some(record) = continued(site) else { return Ok(Vec::new()) };
    let mut retain = Vec::new();
    for node in site.members() {
        let Some(member) =
            node.member().filter(|it| has_claims(it) && record.remaining.contains(&it.to_string()))
        else {
            continue;
        };
        let replaces_data = node.node_id().is_some_and(|id| record.old_data_node_ids.contains(&id));
        retain.extend(Box::pin(Member::read(api, site, &member)).await?.retain(&selection(replaces_data)));
    }
    Ok(retain)
}
