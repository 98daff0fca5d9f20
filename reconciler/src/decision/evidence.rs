//! Gathers what `spec.catchUp: Evidence` decides from, and applies its answers to the other planners.

use holdfast_crds::reports::catch_up::CatchUpRecord;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::{Redundancy, Time};
use holdfast_crds::resources::spec::ConsistencyMode;

use super::{Input, proofs, rollout};
use crate::operations::disruption;
use crate::operations::disruption::evidence::Signals;
use crate::operations::proof::{EarlyEnd, Facts, Site, has_fallen};
use crate::site::pods;
use crate::site::resources::clients;
use crate::site::updates::{rpc_timeout, running_config};

/// The seconds in which the clients of a member move to the others.
const CLIENTS_MOVE: i64 = 30;

/// The stored record, unless the site asks for the timers.
pub(super) fn stored(input: &Input<'_>) -> Option<CatchUpRecord> {
    let record = CatchUpRecord::of(input.cluster())?;
    let allowed = input.cluster().condition(ConditionType::DisruptionAllowed);
    let is_withheld = allowed.is_some_and(|it| it.status != "True") && record.history.is_some();
    Some(CatchUpRecord {
        withheld_since: is_withheld.then(|| record.withheld_since.unwrap_or(input.time())),
        ..record
    })
}

pub(super) fn early_end(
    input: &Input<'_>,
    site: &Site,
    record: Option<&mut CatchUpRecord>,
) -> Option<EarlyEnd> {
    let Some(record) = record else {
        return Some(Err("with spec.catchUp: Evidence, empty resync queues would end it earlier".to_owned()));
    };
    let facts = Facts::read(site, &input.observation.garage, input.time(), &input.proof_settings());
    let disruption = input.cluster().status.as_ref().and_then(|it| it.disruption.as_ref());
    disruption::early_end(
        &mut record.queues,
        facts.as_ref().ok(),
        input.pages,
        disruption,
        proofs::stored(input.cluster()),
    )
}

pub(super) fn has_other_mode(input: &Input<'_>) -> bool {
    let is_other = |mode: &String| mode != ConsistencyMode::Consistent.as_str();
    input.cluster().spec.consistency_mode() != ConsistencyMode::Consistent
        || running_config::observe(input.view()).is_none_or(|it| it.consistency_modes.iter().any(is_other))
}

/// `proof` is the record after this reconcile.
pub(super) fn signals<'a>(input: &Input<'a>, proof: Option<&Redundancy>) -> Signals<'a> {
    let databases = || proof.iter().flat_map(|it| &it.databases);
    let before = proofs::stored(input.cluster()).map_or(&[][..], |it| &it.databases);
    let mut counts = databases().filter_map(|now| {
        before.iter().find(|it| it.node_id == now.node_id)?.latest.as_ref().zip(now.latest.as_ref())
    });
    Signals {
        pages: input.pages,
        failed_reads: input.failed_reads,
        has_other_mode: has_other_mode(input),
        suspects_metadata: databases().any(|it| it.suspected_loss.is_some()),
        has_older_database: counts.any(|(then, now)| has_fallen(then, now, input.time())),
        is_rolling_out: rollout::stored(input.cluster()).is_some_and(|it| it.since.is_some()),
        without_clients: clients::without_clients(input.view(), input.memory)
            .filter(|_| input.settings.manage)
            .collect(),
        shortest_timeout: rpc_timeout::shortest(input.view()),
        longest_timeout: rpc_timeout::assumed(input.view(), input.time()),
        images: (input.view().pods.iter())
            .filter_map(|pod| Some((pod.metadata.uid.as_deref()?, pods::garage_image(pod.spec.as_ref()?)?)))
            .collect(),
    }
}

/// N173: the seconds between naming the next member of a rollout and deleting its Pod. Part of them may have passed before it was
/// named, while nobody was allowed to take a machine down.
pub(super) fn notice(input: &Input<'_>, withheld_since: Option<Time>) -> i64 {
    let full = input.timings.leaves;
    if withheld_since.is_some_and(|since| input.time().seconds_since(since) >= full) {
        full.min(CLIENTS_MOVE)
    } else {
        full
    }
}
