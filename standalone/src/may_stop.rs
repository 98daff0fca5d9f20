//! `garage-holdfast may-stop`: whether clients can continue without a node.
//!
//! The answer covers a node that is down for some minutes and returns with its disk. It never says that the disk may be wiped. Only
//! a proof does.

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::controller_runtime::clock::Clock;
use holdfast_reconciler::garage::Http;
use holdfast_reconciler::observe::{Core, evaluate};
use holdfast_reconciler::operations::disruption::faults::{self, Fault};
use holdfast_reconciler::operations::proof::{Timings, Workers};
use jiff::Timestamp;
use serde::Serialize;

use crate::access::Access;
use crate::backlog::{self, Behind, HandOver};
use crate::cli::MayStop;
use crate::discovery::survey;
use crate::evidence::{Record, place};
use crate::observation::{Observation, observe_with_retries};
use crate::scopes::Needs;
use crate::session::{doubt, is_young, remember};
use crate::status::verified_at;
use crate::verify::{names, reached};
use crate::watch::{Caught, Seen, Watch};
use crate::{Failure, causes, missing_blocks};
use holdfast_terminal::code;

/// Between two observations of one check.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A check gives up after this many seconds if nodes are still restarting.
const MAX_CHECK_SECONDS: i64 = 120;
/// Between two checks with `--wait`.
const PAUSE: Duration = Duration::from_secs(10);

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Answer {
    /// Whether it may be stopped.
    pub may_stop: bool,
    /// Which node.
    pub node_id: NodeId,
    /// Why, in one sentence.
    pub reason: String,
}

/// Checks once, or with `--wait` until the answer is yes.
///
/// # Errors
/// If the node is unknown, or Garage does not answer.
pub async fn run(
    args: &MayStop,
    timings: &Timings,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Answer, Failure> {
    let mut access = Access::find(&args.flags, &variable)?;
    let http = access.http()?;
    let begun = Instant::now();
    let (mut watch, mut last_reason) = (None, String::new());
    loop {
        let answer = check(args, &http, &mut access, timings, &mut watch, &variable).await;
        let why = match &answer {
            Ok(answer) if !answer.may_stop => &answer.reason,
            Err(failure) if failure.code == code::ERROR => &failure.what,
            _ => return answer,
        };
        let Some(left) = args.wait.and_then(|wait| wait.checked_sub(begun.elapsed())) else { return answer };
        if *why != last_reason {
            eprintln!("waiting: {why}");
            last_reason.clone_from(why);
        }
        tokio::time::sleep(PAUSE.min(left)).await;
    }
}

/// Observes for long enough to know that no other node was started just now, and answers.
async fn check(
    args: &MayStop,
    http: &Http,
    access: &mut Access,
    timings: &Timings,
    watch: &mut Option<Watch>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Answer, Failure> {
    let first = Box::pin(survey(http, access, Needs::Read)).await?;
    let access = &*access;
    reached(access, &first)?;
    let now = || Time::new(Timestamp::now());
    let (begun, mut clock) = (now(), Clock::default());
    let (mut record, mut window) = (Record::new(), Window::default());
    let is_over = |record: &Record| {
        now().seconds_since(begun).abs() > timings.settled_start && !is_young(record, timings, now())
    };
    loop {
        // Each node's own list of the blocks that it lacks is needed once, by the observation that may say yes.
        let last = is_over(&record);
        let (started, moment) = (Timestamp::now(), Instant::now());
        let observation = observe_with_retries(http, access, last).await;
        let core = reached(access, &observation)?;
        let node = named(&args.node, &observation, core)?;
        remember(&mut record, &observation, now());
        // A node that keeps restarting may be the one that is to stop.
        record.runs.remove(&node);
        let clock = doubt(&mut clock, moment, started, observation.clock);
        let seen = Seen { observation: &observation, core, access, timings, clock, now: now() };
        window.add(node, &observation, core);
        let mut advice = None;
        if !window.behind.is_empty() {
            let storage: Vec<NodeId> = evaluate::storage_nodes(core).collect();
            let state = args.flags.state.clone().map_or_else(|| place(&storage, &variable), Ok);
            let state = state.as_deref().map_err(|failure| failure.what.as_str());
            let watch = watch.get_or_insert_with(|| Watch::open(state));
            let proof = state.map_or(Ok(None), Record::read);
            let verified_at = proof.as_ref().ok().and_then(|proof| verified_at(proof.as_ref()?, &seen));
            if let Caught::NotBefore(at) = watch.advance(&seen, Some(node), verified_at) {
                let unread = proof.err().map(|failure| format!(". No proof could be read: {}", failure.what));
                let how = if args.wait.is_some() { "wait" } else { "add `--wait 1h` to wait" };
                advice = Some(watch.advice(how, at, clock) + &unread.unwrap_or_default());
            }
        }
        let answer = decide(node, &seen, &window, advice.as_deref(), &names(&record, &observation));
        if last && is_over(&record) || answer.as_ref().is_err_and(|why| why.lasts) {
            let (may_stop, reason) = match answer {
                Ok(reason) => (true, reason),
                Err(why) => (false, why.what),
            };
            return Ok(Answer { may_stop, node_id: node, reason });
        }
        if now().seconds_since(begun) > MAX_CHECK_SECONDS && is_young(&record, timings, now()) {
            let newest = record.runs.iter().max_by_key(|(_, run)| run.since).map(|(id, _)| id.short());
            let reason = format!(
                "node {} keeps restarting, or another program calls its GetWorkerInfo",
                newest.unwrap_or_default()
            );
            return Ok(Answer { may_stop: false, node_id: node, reason });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Resolves the node that the user named.
fn named(name: &str, observation: &Observation, core: &Core) -> Result<NodeId, Failure> {
    let ids = core.layout.roles.keys().chain(core.nodes.keys()).copied().collect::<BTreeSet<_>>();
    let called = |id: &NodeId| {
        let digits = name.to_lowercase();
        let hostname = core.nodes.get(id).and_then(|node| node.hostname.as_deref());
        digits.len() >= 4 && id.to_string().starts_with(&digits)
            || hostname == Some(name)
            || observation
                .met
                .get(id)
                .is_some_and(|met| met.given.is_called(name) || met.endpoint.address.to_string() == name)
    };
    let found: Vec<NodeId> = ids.into_iter().filter(called).collect();
    match found.as_slice() {
        [one] => Ok(*one),
        [] => Err(Failure::with(
            code::USAGE,
            format!(
                "no node matches {name:?}: use a prefix of its identity, its hostname, or its address from --nodes"
            ),
        )),
        many => {
            let many: Vec<String> = many.iter().map(NodeId::short).collect();
            Err(Failure::with(
                code::USAGE,
                format!("{name:?} matches several nodes ({}): use the identity", many.join(", ")),
            ))
        }
    }
}

/// What the observations of one check have shown so far.
#[derive(Debug, Default)]
struct Window {
    /// Nodes that had no work due in one of them. A cluster that takes writes has a check to make now and then.
    rested: BTreeSet<NodeId>,
    /// Other storage nodes that may have lacked data in any of them.
    behind: BTreeMap<NodeId, Behind>,
    /// What the node itself had to hand over in any of them.
    hand_over: Option<HandOver>,
    /// The first count of failed writes, by writer and receiver.
    missed: BTreeMap<(NodeId, NodeId), u64>,
    /// Other storage nodes whose count has risen since.
    unreached: BTreeSet<NodeId>,
}

impl Window {
    fn add(&mut self, node: NodeId, observation: &Observation, core: &Core) {
        let storage: BTreeSet<NodeId> = evaluate::storage_nodes(core).collect();
        if !storage.contains(&node) {
            self.hand_over = backlog::leaving(observation, core).remove(&node).or(self.hand_over);
            self.rested.extend(backlog::is_at_rest(observation, node).then_some(node));
            return;
        }
        // A node that did not answer once is asked again. Every other sign counts for the whole check.
        self.behind.retain(|_, sign| *sign != Behind::Unknown);
        self.behind.extend(backlog::behind(observation, core, Some(node)));
        for id in storage.into_iter().filter(|id| *id != node) {
            let workers =
                observation.garage.workers.get(&id).and_then(|list| Workers::read(list.as_ref().ok()?));
            self.rested.extend(workers.filter(|workers| workers.resync.nothing_due()).map(|_| id));
            for (writer, count) in backlog::missed(observation, Some(node), &BTreeSet::from([id])) {
                if count > *self.missed.entry((writer, id)).or_insert(count) {
                    self.unreached.insert(id);
                }
            }
        }
    }
}

/// Why not.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Refusal {
    what: String,
    /// A later observation of the same check will not change the answer.
    lasts: bool,
}

const fn no<T>(what: String) -> Result<T, Refusal> {
    Err(Refusal { what, lasts: true })
}

const fn not_yet<T>(what: String) -> Result<T, Refusal> {
    Err(Refusal { what, lasts: false })
}

/// P33: whether clients can continue without this node. `catching_up` is the next step while the nodes in `window.behind` have not
/// caught up.
fn decide(
    node: NodeId,
    seen: &Seen<'_>,
    window: &Window,
    catching_up: Option<&str>,
    names: &BTreeMap<NodeId, String>,
) -> Result<String, Refusal> {
    let call =
        |id: NodeId| names.get(&id).map_or_else(|| id.short(), |name| format!("{name} ({})", id.short()));
    let mut others: BTreeSet<NodeId> = evaluate::storage_nodes(seen.core).collect();
    if !others.remove(&node) {
        return without_storage_role(node, &call(node), seen, window);
    }
    has_spare(seen)?;
    are_connected(&others, seen, &call)?;
    let found = seen.facts(Some(node), |facts| {
        let first = others.iter().find_map(|id| Some((*id, *faults::all(facts, *id).first()?)));
        first.map(|(id, fault)| (id, fault, fault.with_evidence(facts, id)))
    });
    if let Some((id, fault, text)) =
        found.or_else(|what| not_yet(format!("Garage did not answer: {what}")))?
    {
        let what = format!("node {} {text}", call(id));
        return match fault {
            Fault::Down | Fault::JustStarted => no(format!("{what}: two nodes would be down at once")),
            Fault::Full(_) => no(format!("{what}: once it is full, writes fail without this node")),
            Fault::Database(_) | Fault::Disk(_) => no(format!("{what}: writes would fail without this node")),
            Fault::LacksBlocks(_) if missing_blocks::lacks_the_same(seen.observation, node, id) => {
                no(format!("{what}, and so is this node: resolve that first. {}", missing_blocks::LIST))
            }
            Fault::LacksBlocks(_) => {
                no(format!("{what}: this node may have the only copy. {}", missing_blocks::LIST))
            }
            Fault::SpaceUnknown(_) | Fault::Silent => not_yet(what),
        };
    }
    if let Some(id) = window.unreached.first() {
        return no(format!(
            "writes do not reach node {}, so they would fail without this node: check its disks and its network",
            call(*id)
        ));
    }
    // Garage counts a failed write on the node that sent it, which can be a gateway.
    let is_unread = |id: &NodeId| {
        evaluate::is_up(seen.core, *id) && !seen.observation.garage.missed_writes.contains_key(id)
    };
    if let Some(id) = seen.core.layout.roles.keys().find(|id| **id != node && is_unread(id)) {
        return not_yet(format!(
            "node {} does not report which of its writes failed: add its address to --nodes, and its metrics token if it has one",
            call(*id)
        ));
    }
    if let Some(((id, sign), advice)) = window.behind.first_key_value().zip(catching_up) {
        return not_yet(format!("node {} {sign}. Keep this node running: {advice}", call(*id)));
    }
    if let Some(id) = others.difference(&window.rested).next() {
        return not_yet(format!(
            "node {} is still fetching blocks: this node may have the only copy",
            call(*id)
        ));
    }
    let is_blind = |id: &NodeId| {
        !evaluate::notices_failed_writes(seen.core.nodes.get(id).and_then(|it| it.version.as_deref()))
    };
    let unseen = if others.iter().any(is_blind) {
        ". A Garage that is older than 2.3.0, or of an unknown version, may not report failed block writes: check its disks first"
    } else if is_unread(&node) {
        ". Its own failed writes were not read: if clients use only this node, add its address to --nodes and ask again"
    } else {
        ""
    };
    let others: Vec<String> = others.into_iter().map(call).collect();
    Ok(format!(
        "node {} may be stopped: {} see each other, have free space and show no sign of missing data. Start it again before you \
         stop another node, and leave its disk as it is: this check does not verify the data{unseen}",
        call(node),
        others.join(", ")
    ))
}

/// N46: a gateway, or a node that has left the layout.
fn without_storage_role(
    node: NodeId,
    name: &str,
    seen: &Seen<'_>,
    window: &Window,
) -> Result<String, Refusal> {
    let Seen { observation, core, .. } = seen;
    if !evaluate::is_seen_up(&observation.garage, core, node) && !observation.met.contains_key(&node) {
        return no(format!("node {name} is down, so it is not known whether it has data to hand over"));
    }
    if let Some(left) = window.hand_over {
        return no(format!(
            "keep node {name} running and leave its disk as it is: it {left}, and may have the only copy. Add `--wait 1h` to wait \
             for that"
        ));
    }
    if backlog::is_draining(core) {
        return no(format!("an older layout version is still in use, and node {name} may store data for it"));
    }
    let is_gateway = core.layout.roles.contains_key(&node);
    if !is_gateway && !observation.backlogs.contains_key(&node) {
        return not_yet(format!(
            "it is not known whether node {name} has data to hand over: add its address to --nodes, and its metrics token if it has one"
        ));
    }
    if !window.rested.contains(&node) {
        return not_yet(format!("node {name} does not show that it has finished handing over its data"));
    }
    Ok(format!(
        "node {name} may be stopped: it has no storage role and nothing queued to hand over. Clients that use its address will fail, \
         and buckets and keys cannot be changed while half of all nodes are down. Do not wipe its disk until `garage-holdfast verify` \
         has succeeded"
    ))
}

/// Whether the layout and the replication factor allow one storage node to be down.
fn has_spare(seen: &Seen<'_>) -> Result<(), Refusal> {
    if let Err(why) = evaluate::settled(seen.core) {
        return no(format!(
            "{}: until the layout has settled, one more node that is down may stop reads and writes",
            evaluate::way_to_settle(seen.core, &why)
        ));
    }
    match seen.observation.factor {
        Some(factor) if factor >= 3 => Ok(()),
        Some(1) => no("replication_factor is 1: this node has the only copy of its data".to_owned()),
        Some(_) => {
            no("replication_factor is 2: writes fail while one of the two copies is unavailable".to_owned())
        }
        None if !seen.observation.closed.is_empty() => {
            no(format!("each node {}", causes::closed_page(seen.access)))
        }
        None => no(seen.observation.unknown_pages.first().copied().map_or_else(
            || {
                "no node reports the replication factor on its metrics page: check --metrics-token-file"
                    .to_owned()
            },
            causes::unknown_page,
        )),
    }
}

/// Whether each of the other storage nodes was asked at its own address, and sees the rest.
fn are_connected(
    others: &BTreeSet<NodeId>,
    seen: &Seen<'_>,
    call: &impl Fn(NodeId) -> String,
) -> Result<(), Refusal> {
    let Seen { observation, core, .. } = seen;
    for id in others {
        let name = call(*id);
        if !evaluate::is_seen_up(&observation.garage, core, *id) {
            return no(format!("node {name} is down: two nodes would be down at once"));
        }
        if let Some((at, why)) =
            causes::silent(seen.access, observation).first().filter(|_| !observation.met.contains_key(id))
        {
            return no(format!(
                "node {name} did not answer at its own address: two nodes may be down at once ({at}: {why})"
            ));
        }
        if !observation.met.contains_key(id) {
            return no(format!(
                "node {name} was not queried directly and may be cut off: {}",
                causes::unasked(seen.access, observation, *id)
            ));
        }
        if observation.closed.contains(id) {
            return no(format!("node {name} {}", causes::closed_page(seen.access)));
        }
        if observation.unknown_pages.contains(id) {
            return no(causes::unknown_page(*id));
        }
        if !observation.marks.contains_key(id) {
            return no(format!(
                "node {name} does not show its metrics page, so its restarts and failed writes are unknown (--metrics-token-file)"
            ));
        }
    }
    // Whether the node that is to stop sees the others, or is seen, no longer matters once it is down.
    let missed =
        evaluate::peers_missed(observation.garage.peer_views.as_ref(), others.iter().copied(), others);
    missed.first().map_or(Ok(()), |missed| no(format!("{missed}: two nodes would be down at once")))
}
