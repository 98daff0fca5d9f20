//! The checks before a proof launches anything.

use std::time::Instant;

use holdfast_crds::ids::{NodeId, is_dns_label, is_dns_subdomain};
use holdfast_crds::names::{annotation, tag};
use holdfast_crds::reports::conditions::FullyReplicatedReason as Reason;
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::controller_runtime::clock::Clock;
use holdfast_reconciler::garage::Http;
use holdfast_reconciler::observe::{Core, GarageView, Partition, evaluate};
use holdfast_reconciler::operations::proof::{self, Settings};
use jiff::Timestamp;

use super::continues;
use crate::access::{Access, noted};
use crate::cli::Verify;
use crate::discovery::{revisit, survey};
use crate::evidence::Record;
use crate::observation::{Observation, ProbeError};
use crate::scopes::Needs;
use crate::session::{Session, doubt, remember, site};
use crate::{Failure, causes, speed};
use holdfast_terminal::code;
use holdfast_terminal::screen::Screen;

/// The first observation, and the state file of this cluster.
pub(super) async fn open(
    args: &Verify,
    access: &mut Access,
    http: &Http,
    settings: &Settings,
    variable: &impl Fn(&str) -> Option<String>,
    screen: &mut Screen,
) -> Result<(Session, Observation), Failure> {
    let observation = survey(http, access, Needs::Repair).await?;
    let core = reached(access, &observation)?;
    let storage: Vec<NodeId> = evaluate::storage_nodes(core).collect();
    if let Some(why) = nothing_to_prove(&storage) {
        return Err(Failure::with(code::NOTHING, why.to_owned()));
    }
    refuse_operated(core, args.ignore_operator_tags, "")?;
    let mut session =
        Session::open(&args.flags, http.clone(), access.clone(), settings.clone(), core, variable)?;
    session.accepted_loss.clone_from(&args.accept_metadata_loss);
    let left_raised = speed::restore(&mut session, screen).await;
    screen.say(left_raised.map(|warning| format!("warning: {warning}")));
    revisit(http, access, core, &session.record.asked).await;

    let refused = |code, why: &str| Failure::with(code, format!("{why}; no repair was started"));
    refuse_closed(access, &observation, core, None, None)
        .map_err(|failure| refused(failure.code, &failure.what))?;
    let swapping = session.record.replacing.as_ref().filter(|replacing| replacing.changes_layout());
    if let Some(replacing) = swapping.filter(|_| evaluate::settled(core).is_err()) {
        return Err(refused(code::ACT, &replacing.unfinished()));
    }
    let is_new = !continues(args, &session.record);
    if let Some(why) = absent(&observation, core, access).filter(|_| is_new) {
        return Err(refused(code::ACT, &why));
    }
    match unasked(access, &observation, core, None) {
        Some(why) if is_new && access.discover => {
            let why = format!("{why}. To repair only the listed nodes, without a proof, add --no-discovery");
            return Err(refused(code::UNASKED, &why));
        }
        why => screen.say(why.map(|why| format!("warning: redundancy cannot be verified, because {why}"))),
    }
    if let Some(why) = unready(&observation, access, settings).filter(|_| is_new) {
        return Err(refused(code::ACT, &why));
    }
    // A node that is known for some seconds counts as up, also when this run ends before that. And a file that cannot be written
    // is reported now, not ten seconds later.
    remember(&mut session.record, &observation, Time::new(Timestamp::now()));
    session.store.write(&session.record)?;
    Ok((session, observation))
}

/// [`answered`], with the cause and the fix for each address.
pub(crate) fn reached<'a>(access: &Access, observation: &'a Observation) -> Result<&'a Core, Failure> {
    if !observation.met.is_empty() {
        return answered(observation);
    }
    let why: Vec<String> =
        causes::silent(access, observation).into_iter().map(|(at, why)| format!("{at}: {why}")).collect();
    let is_unreachable = observation.nobody.iter().any(|(_, why)| matches!(why, ProbeError::Silent(_)));
    let note = access.note.as_deref().filter(|_| is_unreachable);
    Err(Failure::error(noted(format!("no node answers ({})", why.join(". ")), note)))
}

/// Refuses if a storage node, or the node `also`, does not show a metrics page that can be read. `spared` need not.
pub(crate) fn refuse_closed(
    access: &Access,
    observation: &Observation,
    core: &Core,
    also: Option<NodeId>,
    spared: Option<NodeId>,
) -> Result<(), Failure> {
    let needed = || evaluate::storage_nodes(core).chain(also).filter(|id| Some(*id) != spared);
    if let Some(id) = needed().find(|id| observation.unknown_pages.contains(id)) {
        return Err(Failure::with(code::ACT, causes::unknown_page(id)));
    }
    let mut closed = needed().filter(|id| observation.closed.contains(id));
    let Some((id, met)) = closed.find_map(|id| observation.met.get_key_value(&id)) else { return Ok(()) };
    Err(Failure::with(
        code::ACT,
        format!("node {} at {} {}", id.short(), met.given, causes::closed_page(access)),
    ))
}

/// The storage nodes other than `except` that are up and were not queried, with the causes.
pub(crate) fn unasked(
    access: &Access,
    observation: &Observation,
    core: &Core,
    except: Option<NodeId>,
) -> Option<String> {
    let is_unasked =
        |id: &NodeId| Some(*id) != except && evaluate::is_up(core, *id) && !observation.met.contains_key(id);
    let mut all: Vec<String> = evaluate::storage_nodes(core)
        .filter(is_unasked)
        .map(|id| {
            format!(
                "storage node {} cannot be queried directly: {}",
                id.short(),
                causes::unasked(access, observation, id)
            )
        })
        .collect();
    if all.is_empty() {
        return None;
    }
    all.extend(causes::silent(access, observation).into_iter().map(|(at, why)| format!("{at}: {why}")));
    Some(all.join(". "))
}

/// P41. `instead` is the next step, if it is not the operator's proof.
pub(crate) fn refuse_operated(core: &Core, ignore: bool, instead: &str) -> Result<(), Failure> {
    let Some(why) = operated(core).filter(|_| !ignore) else { return Ok(()) };
    let why = if instead.is_empty() {
        why
    } else {
        format!("a Kubernetes operator manages this cluster: {instead}")
    };
    Err(Failure::with(
        code::ACT,
        format!("{why}; if no operator manages it any more, add --ignore-operator-tags"),
    ))
}

/// The cluster's state, or the error of each address.
///
/// # Errors
/// If Garage did not answer, with the addresses and causes.
pub(crate) fn answered(observation: &Observation) -> Result<&Core, Failure> {
    if observation.met.is_empty() {
        let why: Vec<String> =
            observation.nobody.iter().map(|(address, why)| format!("{address}: {why}")).collect();
        return Err(Failure::error(format!("no node answers ({})", why.join("; "))));
    }
    observation
        .garage
        .core
        .as_ref()
        .map_err(|why| Failure::error(format!("Garage did not answer: {}", why.what)))
}

fn nothing_to_prove(storage: &[NodeId]) -> Option<&'static str> {
    match storage {
        [] => Some("the cluster has no storage node in its layout, so there is nothing to verify"),
        [_] => Some("the cluster has only one storage node, so there is no redundancy to verify"),
        _ => None,
    }
}

/// Detects a cluster that an operator manages. Two programs that launch repairs would mistake each other's for their own.
pub(crate) fn operated(core: &Core) -> Option<String> {
    let mut storage = core.layout.roles.values().filter(|role| role.is_storage());
    let (name, namespace) = storage.find_map(|role| operator_of(&role.tags))?;
    Some(format!(
        "a Kubernetes operator manages this cluster: use `kubectl holdfast verify -n {namespace} {name}`, which sets the \
         annotation {} on the GarageCluster",
        annotation::cluster::VERIFY_REDUNDANCY
    ))
}

/// The name and namespace in an operator's tags (P41). Both are valid Kubernetes names, which are safe in a shell command.
fn operator_of(tags: &[String]) -> Option<(&str, &str)> {
    tags.iter().find(|text| text.starts_with(tag::CLUSTER_UID))?;
    let mut named = tags.iter().filter_map(|text| text.strip_prefix(tag::CLUSTER)?.split_once('/'));
    named.find(|(name, namespace)| is_dns_subdomain(name) && is_dns_label(namespace))
}

/// A listed address without a node, or a storage node that is down.
fn absent(observation: &Observation, core: &Core, access: &Access) -> Option<String> {
    let down = evaluate::storage_nodes(core).find(|id| !evaluate::is_up(core, *id));
    if let Some((at, why)) = causes::silent(access, observation).first() {
        let is_silent = observation
            .nobody
            .first()
            .is_some_and(|(_, why)| matches!(why, ProbeError::NoSuchName | ProbeError::Silent(_)));
        return Some(match (is_silent, down) {
            (false, _) => format!("{at}: {why}"),
            (true, None) => format!(
                "no node answers at {at} ({why}): start that node, or remove its address from --nodes"
            ),
            (true, Some(id)) => format!(
                "no node answers at {at} ({why}), and storage node {} is down: {}",
                id.short(),
                causes::down(access, observation, core, id)
            ),
        });
    }
    down.map(|id| {
        format!("storage node {} is down: {}", id.short(), causes::down(access, observation, core, id))
    })
}

/// Why a new proof could not begin, in one sentence.
fn unready(observation: &Observation, access: &Access, settings: &Settings) -> Option<String> {
    // Evaluate the proof's own preconditions, with no node counted as recently started and no repair to launch.
    let mut record = Record { request: Some("try".to_owned()), ..Record::new() };
    let now = Time::new(Timestamp::now());
    remember(&mut record, observation, now.plus_seconds(-settings.timings.settled_start - 60));
    let doubt = doubt(&mut Clock::default(), Instant::now(), now.timestamp(), observation.clock);
    let garage = with_disks(&observation.garage);
    let step = proof::step(&site(&record, observation, access, doubt), &garage, None, now, settings);
    step.condition
        .filter(|c| matches!(c.reason, Reason::PreconditionsNotMet | Reason::NotObserved))
        .map(|c| c.message)
}

/// A node reports its disks up to 10 s after its start. The proof observes for longer than that before it launches a repair,
/// and then reports any that are still unknown.
fn with_disks(garage: &GarageView) -> GarageView {
    let mut garage = garage.clone();
    // They are checked against the state file once the proof runs, and would hide a precondition here.
    garage.databases.clear();
    let enough = Partition { available: u64::MAX, total: u64::MAX };
    for node in garage.core.iter_mut().flat_map(|core| core.nodes.values_mut()) {
        node.data_partition.get_or_insert(enough);
        node.metadata_partition.get_or_insert(enough);
    }
    garage
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tags_of_an_operator_name_a_cluster() {
        for (tags, named) in [
            (&["cluster:site-a/objects", "cluster-uid:1"][..], Some(("site-a", "objects"))),
            (&["cluster:home/rack-1"], None),
            (&["cluster:my lab/rack 1; echo hello"], None),
            (&["cluster:my lab/rack 1; echo hello", "cluster-uid:1"], None),
            (&["cluster:--all/objects", "cluster-uid:1"], None),
        ] {
            let tags: Vec<String> = tags.iter().map(|tag| (*tag).to_owned()).collect();
            assert_eq!(operator_of(&tags), named, "{tags:?}");
        }
    }
}
