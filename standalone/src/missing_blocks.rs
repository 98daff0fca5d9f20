//! `garage-holdfast missing-blocks`: the blocks that nodes cannot fetch, and their objects (P46).

use holdfast_reconciler::garage::missing_blocks::{Call, Report, collect};

use crate::access::Access;
use crate::cli::MissingBlocks;
use crate::discovery::survey;
use crate::evidence::Record;
use crate::scopes::{Needs, is_denied};
use crate::session::remember;
use crate::verify::{names, reached};
use crate::{Failure, causes};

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
