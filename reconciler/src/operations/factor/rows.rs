//! X12: whether the members still have the metadata that they had before they stopped.
//!
//! A member that starts with an empty or older database syncs it to the others without any error. Under the new factor, all of them would
//! then look like intact copies of each other.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::cluster::ACCEPT_METADATA_LOSS;
use holdfast_crds::operations::factor::{FactorChange, FactorMember, Rows};

use super::facts::{Facts, Member};
use crate::observe::evaluate;

fn read(facts: &Facts<'_>, id: NodeId) -> Result<Rows, String> {
    let database = facts.garage.databases.get(&id).ok_or_else(|| {
        format!("node {} has not reported its table sizes{}", id.short(), facts.failed_reads.of_database(id))
    })?;
    Ok(Rows { objects: database.sizes.objects, block_refs: database.sizes.block_refs })
}

/// Records the table sizes of the members that have data.
pub(super) fn record(facts: &Facts<'_>, members: &mut [FactorMember]) -> Result<(), String> {
    for entry in members.iter_mut().filter(|entry| !entry.is_new) {
        entry.rows = Some(read(facts, entry.node_id)?);
    }
    Ok(())
}

/// Compares each member with its record before the layout is applied, and records its process. Between the record and its stop, a member
/// may have dropped the rows of deletions that are a day old.
pub(super) fn check_restarted(
    facts: &Facts<'_>,
    running: &[(&Member, NodeId)],
    change: &mut FactorChange,
) -> Result<(), String> {
    let mut members = change.evidence.members.clone();
    for entry in members.iter_mut().filter(|entry| !entry.is_new) {
        let now = read(facts, entry.node_id)?;
        let before = entry.rows.unwrap_or(now);
        let has_fallen = |before: u64, now: u64| now < before - before / 10;
        if has_fallen(before.objects, now.objects) || has_fallen(before.block_refs, now.block_refs) {
            let what = format!("{} has {now}, but had {before} before its restart", entry.member);
            accepted(
                facts,
                change,
                &what,
                "roll back, and restore the metadata snapshot that this change took",
            )?;
        }
        entry.rows = Some(now);
        entry.run = running.iter().find(|(_, id)| *id == entry.node_id).and_then(|(member, _)| member.run());
    }
    change.evidence.members = members;
    Ok(())
}

/// If a member with data has restarted during the sync, checks that every row has its new number of copies.
pub(super) fn check_synced(
    facts: &Facts<'_>,
    members: &[Member],
    change: &FactorChange,
) -> Result<(), String> {
    let old = || change.evidence.members.iter().filter(|entry| entry.rows.is_some());
    let has_restarted = |entry: &&FactorMember| {
        members.iter().all(|it| it.id() != Some(entry.node_id) || it.run() != entry.run)
    };
    let Some(restarted) = old().find(has_restarted) else { return Ok(()) };
    let one_copy = |all: Vec<Rows>, factor: u8| Rows {
        objects: all.iter().map(|rows| rows.objects).sum::<u64>() / u64::from(factor),
        block_refs: all.iter().map(|rows| rows.block_refs).sum::<u64>() / u64::from(factor),
    };
    let before = one_copy(old().filter_map(|entry| entry.rows).collect(), change.from);
    let now = evaluate::storage_nodes(facts.core()?).map(|id| read(facts, id)).collect::<Result<_, _>>()?;
    let now = one_copy(now, change.to);
    if now.objects >= before.objects && now.block_refs >= before.block_refs {
        return Ok(());
    }
    let what = format!("{} has restarted, and the site has {now} instead of {before}", restarted.member);
    accepted(facts, change, &what, "restore the metadata snapshot that this change took on that member")
}

/// `Ok` if the administrator has accepted the loss.
fn accepted(facts: &Facts<'_>, change: &FactorChange, what: &str, remedy: &str) -> Result<(), String> {
    let code = format!(
        "factor-{}-{}",
        change.phase,
        change.closed_at.unwrap_or(change.phase_started_at).as_second()
    );
    let code = code.to_ascii_lowercase();
    if facts.cluster.annotation(ACCEPT_METADATA_LOSS) == Some(&code) {
        return Ok(());
    }
    Err(format!(
        "metadata may be lost: {what}. If its database was damaged or replaced, {remedy}. Garage also drops rows a day after a deletion; \
         if that explains the difference, set the annotation {ACCEPT_METADATA_LOSS}={code}"
    ))
}
