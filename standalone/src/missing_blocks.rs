//! `garage-holdfast missing-blocks`: the blocks that nodes cannot fetch, and their objects (P46). Also what the other
//! commands say about such blocks.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::units::count;
use holdfast_reconciler::garage::BlockErrors;
use holdfast_reconciler::garage::missing_blocks::{Call, Extent, Report, collect};
use holdfast_reconciler::observe::evaluate;

use crate::access::Access;
use crate::cli::MissingBlocks;
use crate::discovery::survey;
use crate::evidence::Record;
use crate::observation::Observation;
use crate::scopes::{Needs, is_denied};
use crate::session::remember;
use crate::verify::{names, reached};
use crate::{Failure, causes};

/// The next step for any missing block.
pub(crate) const LIST: &str = "`garage-holdfast missing-blocks` lists the affected buckets and keys";

/// Asks one node, which passes the calls on to the others.
///
/// # Errors
/// If no node answers.
pub(crate) async fn run(
    args: &MissingBlocks,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Report, Failure> {
    let mut access = Access::find(&args.flags, variable)?;
    let http = access.http()?;
    let seen = Box::pin(survey(&http, &mut access, Needs::Read)).await?;
    let answering = reached(&access, &seen)?.answering.and_then(|id| seen.met.get(&id));
    let met = answering.or(seen.met.values().next()).ok_or_else(|| Failure::error("no node answers"))?;
    let client = seen.http(&http).client(&met.endpoint);
    let call = async |call: Call| {
        client.look_up(&call).await.map_err(|error| {
            if is_denied(error) {
                causes::lacks_scopes(&access, &[call.endpoint()])
            } else {
                error.to_string()
            }
        })
    };
    let mut report = Box::pin(collect(call, args.limit)).await.map_err(Failure::error)?;
    let mut known = Record::new();
    remember(&mut known, &seen, seen.begun.1);
    let mut names = names(&known, &seen);
    report.nodes.iter_mut().for_each(|node| node.name = names.remove(&node.node_id));
    Ok(report)
}

fn errors(observation: &Observation, id: NodeId) -> Option<&BlockErrors> {
    observation.garage.block_errors.get(&id)?.as_ref().ok()
}

fn of_storage_nodes(observation: &Observation) -> impl Iterator<Item = &BlockErrors> {
    let storage = observation.garage.core.iter().flat_map(evaluate::storage_nodes);
    storage.filter_map(|id| errors(observation, id))
}

/// Whether a storage node reports a missing block.
pub(crate) fn is_any_reported(observation: &Observation) -> bool {
    of_storage_nodes(observation).any(|errors| errors.missing > 0)
}

/// The warning about blocks that every node that should store them reports as missing, if there are any.
pub(crate) fn lost(observation: &Observation) -> Option<String> {
    let factor = usize::try_from(observation.factor?).ok()?;
    let mut reporting: BTreeMap<&str, usize> = BTreeMap::new();
    for block in of_storage_nodes(observation).flat_map(|errors| &errors.some) {
        *reporting.entry(&block.hash).or_default() += 1;
    }
    let lost = reporting.values().filter(|nodes| Extent::of(**nodes, 0, factor) == Extent::EveryNode).count();
    let is_cut = of_storage_nodes(observation).any(|errors| errors.missing > errors.some.len() as u64);
    let (least, (are, them)) =
        (if is_cut { "at least " } else { "" }, if lost == 1 { ("is", "it") } else { ("are", "them") });
    (lost > 0).then(|| {
        format!(
            "{least}{} {are} missing on every node that should store {them}, so Garage cannot repair {them}: keep every old disk, \
             which may have the only copy, and see 'A block missing on every replica' in the manual",
            count(lost, "block")
        )
    })
}

/// Whether `node` reports every block as missing that `other` does.
pub(crate) fn lacks_the_same(observation: &Observation, node: NodeId, other: NodeId) -> bool {
    errors(observation, node).zip(errors(observation, other)).is_some_and(|(own, other)| {
        other.missing == other.some.len() as u64
            && other.some.iter().all(|block| own.some.iter().any(|same| same.hash == block.hash))
    })
}
