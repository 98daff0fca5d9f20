//! X6: when every member has all the metadata that the new layout gives it.
//!
//! The new layout starts a sync of every table on every member, and no client writes meanwhile. A sync that misses a member ends
//! without an error, so it counts only if no process has restarted and no call between members has failed since before it began.

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::names::h16;
use holdfast_crds::operations::factor::SyncRound;

use super::facts::{Facts, Member};
use crate::act::{Action, RepairKind};
use crate::observe::{Worker, WorkerState, evaluate};
use crate::operations::proof::Workers;

/// Every node stores these tables and syncs them every ten seconds, so their workers are never idle for long.
const OF_EVERY_NODE: [&str; 4] = ["bucket_v2", "bucket_alias", "key", "admin_token"];

/// The tables with data of clients that neither those syncs nor a tables repair cover.
const NOT_REPAIRED: [&str; 2] = ["multipart_upload", "k2v_item"];

/// What the members report in one reconcile.
#[derive(Debug, Default)]
struct Reading {
    baseline: String,
    sizes: String,
    /// A member that syncs a table with objects, and how many partitions are left.
    syncing: Option<(String, u64)>,
    /// A member with any other work on its tables.
    busy: Option<String>,
    /// Some rows of [`NOT_REPAIRED`] are not in a Merkle tree yet, and a sync skips those.
    has_unhashed_rows: bool,
}

fn read(facts: &Facts<'_>, members: &[(&Member, NodeId)], version: LayoutVersion) -> Result<Reading, String> {
    let mut reading = Reading::default();
    let (mut counters, mut sizes) = (Vec::new(), Vec::new());
    for (member, id) in members {
        let name = &member.name;
        let workers = facts.garage.workers.get(id).and_then(|workers| workers.as_ref().ok());
        let workers = workers.filter(|list| {
            Workers::read(list).is_some_and(|it| it.tables.is_some() && it.metadata_queue.is_some())
        });
        let workers = workers.ok_or_else(|| format!("{name} has not listed its table workers"))?;
        let failed = facts.garage.sync_rpc_errors.get(id).ok_or_else(|| {
            format!("the metrics page of {name} cannot be read{}", facts.failed_reads.of_metrics_page(*id))
        })?;
        let (mut errors, mut left) = (0u64, 0u64);
        for (table, kind, worker) in workers.iter().filter_map(of_table) {
            errors = errors.saturating_add(if kind == "sync" { worker.errors } else { 0 });
            left = left.saturating_add(worker.queue_length.unwrap_or_default());
            if worker.queue_length == Some(0) && (kind != "sync" || worker.state == WorkerState::Idle) {
                continue;
            }
            reading.busy.get_or_insert_with(|| name.to_string());
            reading.has_unhashed_rows |= kind == "Merkle" && NOT_REPAIRED.contains(&table);
            if kind == "sync" && !OF_EVERY_NODE.contains(&table) {
                let partitions = worker.queue_length.unwrap_or_default().max(1);
                reading.syncing = reading
                    .syncing
                    .take()
                    .filter(|(_, most)| *most >= partitions)
                    .or(Some((name.to_string(), partitions)));
            }
        }
        counters.push(format!("{id} {:?} {failed} {errors}", member.run()));
        sizes.push(format!("{left} {:?}", facts.garage.databases.get(id).map(|database| database.sizes)));
    }
    counters.sort();
    (reading.baseline, reading.sizes) =
        (h16(&format!("{version} {}", counters.join(" "))), h16(&sizes.join(" ")));
    Ok(reading)
}

/// The table and the kind of a worker that moves or hashes rows.
fn of_table(worker: &Worker) -> Option<(&str, &str, &Worker)> {
    let (table, kind) = worker.name.split_once(' ')?;
    ["sync", "Merkle", "queue"].contains(&kind).then_some((table, kind, worker))
}

/// The round that the first layout version is about to start.
pub(super) fn first_round(facts: &Facts<'_>, members: &[(&Member, NodeId)]) -> Result<SyncRound, String> {
    let reading = read(facts, members, LayoutVersion(1))?;
    // Garage hashes no row while it has no layout, so waiting would not help.
    Ok(SyncRound {
        baseline: reading.baseline,
        is_repeated: reading.has_unhashed_rows,
        ..SyncRound::default()
    })
}

/// What [`follow`] found.
pub(super) struct Followed {
    /// What is waited for; `None` once the metadata has synced.
    pub(super) waits_for: Option<String>,
    pub(super) has_progressed: bool,
}

/// Advances the round by one observation.
pub(super) fn follow(
    facts: &Facts<'_>,
    members: &[Member],
    round: &mut SyncRound,
    actions: &mut Vec<Action>,
) -> Followed {
    let sizes = round.sizes.clone();
    let waits_for = advance(facts, members, round, actions).err();
    Followed { waits_for, has_progressed: round.sizes != sizes }
}

fn advance(
    facts: &Facts<'_>,
    members: &[Member],
    round: &mut SyncRound,
    actions: &mut Vec<Action>,
) -> Result<(), String> {
    let (now, timings) = (facts.now, facts.timings);
    let idle_since = round.idle_since.take().filter(|since| *since <= now);
    let core = facts.layout().ok_or("no member has reported the new layout")?;
    let holders = facts.holders(members, core)?;
    evaluate::settled(core).map_err(|why| evaluate::way_to_settle(core, &why))?;
    // A member's view counts only once it has this layout version.
    facts.check_connected(&holders)?;
    let reading = read(facts, &holders, core.layout.version)?;
    let is_same = reading.baseline == round.baseline && round.repaired_at.is_none_or(|at| at <= now);
    if !is_same {
        *round = SyncRound { baseline: reading.baseline, is_repeated: true, ..SyncRound::default() };
    }
    round.sizes = reading.sizes;
    if let Some((member, partitions)) = reading.syncing {
        return Err(format!("{member} is sending its metadata (partitions left: {partitions})"));
    }
    let idle_since = idle_since.filter(|_| is_same);
    if let Some(member) = reading.busy {
        round.idle_since = idle_since;
        return Err(format!("{member} is indexing the metadata that it received"));
    }
    // A repair that was only planned may have been lost with the operator.
    round.repaired_at = round.repaired_at.or((facts.repaired == Some(&round.baseline)).then_some(now));
    let Some(repaired_at) = round.repaired_at else {
        actions.extend(
            holders.iter().map(|(_, node)| Action::LaunchRepair { node: *node, kind: RepairKind::Tables }),
        );
        return Err("the members compare their tables once more".to_owned());
    };
    // Garage syncs the tables that a repair does not cover by its own timer.
    let until = repaired_at.plus_seconds(timings.anti_entropy);
    if round.is_repeated && now < until {
        return Err(format!(
            "the first table sync may have missed a member, so Garage's next one is awaited until {until}"
        ));
    }
    let since = *round.idle_since.insert(idle_since.unwrap_or(now));
    if now.seconds_since(since) < timings.clean_gap {
        return Err("the table sync must stay idle for a moment".to_owned());
    }
    Ok(())
}
