//! `garage-holdfast verify`: runs a proof from start to finish.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use holdfast_crds::conditions::{ConditionStatus, FullyReplicatedReason as Reason};
use holdfast_crds::ids::{NodeId, is_dns_label, is_dns_subdomain};
use holdfast_crds::names::{annotation, tag};
use holdfast_crds::status::{DeferReason, Phase, Time};
use holdfast_reconciler::clock::Clock;
use holdfast_reconciler::garage::{Deadlines, Http};
use holdfast_reconciler::observe::{Core, GarageView, Partition, judge};
use holdfast_reconciler::pace::{ACTIVE, AFTER_ACTION};
use holdfast_reconciler::proof::{self, Condition, Settings, Timings};
use jiff::Timestamp;
use serde::Serialize;

use crate::access::Access;
use crate::cli::Verify;
use crate::evidence::{Record, Store, place};
use crate::look::{Look, whole_look};
use crate::nodes::{Member, Node, State, nodes};
use crate::screen::{self, Screen};
use crate::session::{Passed, Session, doubt, has_launched, is_unfinished, is_young, remember, site};
use crate::style::span;
use crate::{Failure, code};

/// A bad end must stand this long.
const SURE: Duration = Duration::from_secs(8);
/// So long a cluster that does not answer is borne where no `--timeout` says how long.
const AWAY: Duration = Duration::from_secs(120);

/// How a proof ended, for programs.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// Whether every block is proven to be on every node that should hold it.
    pub proven: bool,
    /// The reason, as the condition `FullyReplicated` has it on Kubernetes.
    pub reason: &'static str,
    /// In words.
    pub message: String,
    /// No block scan of this proof began before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_scan_at: Option<Time>,
    /// The file that keeps it.
    pub state: String,
    /// The storage nodes.
    pub nodes: Vec<Node>,
}

/// What a pass means for whoever waits.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Verdict {
    Proven,
    Waiting,
    /// An end that is none of the wished ones, with its exit code.
    Ends(u8),
}

/// Proves; the outcome, or why there is none. The exit code of a failure is its own.
///
/// # Errors
/// Whatever ends it without a proof.
pub async fn run(
    args: &Verify,
    timings: &Timings,
    variable: impl Fn(&str) -> Option<String>,
    screen: &mut Screen,
) -> Result<Outcome, (Failure, Option<Box<Outcome>>)> {
    let begun = Instant::now();
    let left = |args: &Verify| args.timeout.map(|timeout| timeout.saturating_sub(begun.elapsed()));
    let alone = |failure| (failure, None);
    // At least two looks within the shortest wait that ends with one.
    let every = Duration::from_secs((timings.clean_gap / 2).max(1).unsigned_abs()).min(ACTIVE);
    let access = Access::find(&args.flags, &variable).map_err(alone)?;
    let http = Http::new(Deadlines::default()).map_err(|error| alone(Failure::error(error.to_string())))?;
    let settings = Settings { timings: timings.clone() };
    let mut session = loop {
        match open(args, &access, &http, &settings, &variable).await {
            Ok(session) => break session,
            Err(failure)
                if args.keep_waiting
                    && failure.code == code::ACT
                    && left(args).is_none_or(|left| !left.is_zero()) =>
            {
                screen.show(format!("waiting: {}\n", failure.what));
                tokio::time::sleep(left(args).map_or(every, |left| left.min(every))).await;
            }
            Err(failure) => return Err(alone(failure)),
        }
    };
    let goes_on = continues(args, &session.record);
    if !goes_on && has_expired(&session.record) {
        screen.say(Some(
            "The unfinished proof made no progress for more than a day, so it starts again.".to_owned(),
        ));
    }
    screen.say(Some(introduction(&session, timings, goes_on)));

    // A node counts as up some seconds after its start, and nobody knows when that was.
    while is_young(&session.record, timings, Time::new(Timestamp::now())) {
        screen.show(format!(
            "observing the nodes for {} s before the proof starts\n",
            timings.settled_start + 1
        ));
        tokio::time::sleep(AFTER_ACTION).await;
        session.meet().await;
    }
    if !goes_on {
        session.record.request = Some(Timestamp::now().to_string());
    }

    let mut bad: Option<(Verdict, Instant)> = None;
    let mut answered = Instant::now();
    loop {
        let (previous, looked) = (session.record.redundancy.clone(), Time::new(Timestamp::now()));
        let passed = session.pass().await.map_err(alone)?;
        let verdict = judge_pass(&passed.condition, &session.record, args.keep_waiting);
        if passed.condition.reason != Reason::NotObserved {
            answered = Instant::now();
        }
        let outcome = outcome(&session, &passed);
        match &verdict {
            Verdict::Proven => return Ok(outcome),
            Verdict::Ends(code) => {
                let since = bad
                    .as_ref()
                    .filter(|(before, _)| *before == verdict)
                    .map_or_else(Instant::now, |(_, at)| *at);
                if since.elapsed() >= SURE {
                    return Err((Failure::with(*code, outcome.message.clone()), Some(Box::new(outcome))));
                }
                bad = Some((verdict, since));
            }
            Verdict::Waiting => bad = None,
        }
        show(screen, &session, &outcome);
        if args.timeout.is_none() && answered.elapsed() > AWAY {
            return Err((Failure::error(outcome.message.clone()), Some(Box::new(outcome))));
        }
        if left(args).is_some_and(|left| left.is_zero()) {
            let waited = span(i64::try_from(begun.elapsed().as_secs()).unwrap_or(i64::MAX));
            return Err((
                Failure::with(code::TIMEOUT, format!("not proven after {waited}: {}", outcome.message)),
                Some(Box::new(outcome)),
            ));
        }
        let pause = if passed.acted { AFTER_ACTION.min(every) } else { every };
        let due = proof::next_look(previous.as_ref(), session.record.redundancy.as_ref(), looked, timings);
        let pause = due.map_or(pause, |due| due.min(pause));
        tokio::time::sleep(left(args).map_or(pause, |left| left.min(pause))).await;
    }
}

/// Whether this run continues the proof in the state file.
fn continues(args: &Verify, record: &Record) -> bool {
    !args.again && is_unfinished(record) && !has_expired(record)
}

fn has_expired(record: &Record) -> bool {
    record.redundancy.as_ref().is_some_and(|status| proof::has_expired(status, Time::new(Timestamp::now())))
}

fn show(screen: &mut Screen, session: &Session, outcome: &Outcome) {
    let phase = session.record.redundancy.as_ref().and_then(|r| r.verification.as_ref());
    let phase = phase.map(|v| (v.phase, v.phase_started_at));
    let title = format!("{}: {}", outcome.reason, outcome.message);
    let text = screen::picture(&title, phase, &outcome.nodes, screen.style, screen.live, Timestamp::now());
    screen.show(text);
}

/// The first look: what must be so before anything is launched, and the file of this cluster.
async fn open(
    args: &Verify,
    access: &Access,
    http: &Http,
    settings: &Settings,
    variable: &impl Fn(&str) -> Option<String>,
) -> Result<Session, Failure> {
    let look = whole_look(http, access, false).await;
    let core = answered(&look)?;
    let storage: Vec<NodeId> = judge::storage_nodes(core).collect();
    if let Some(why) = nothing_to_prove(&storage) {
        return Err(Failure::with(code::NOTHING, why.to_owned()));
    }
    if let Some(why) = operated(core).filter(|_| !args.ignore_operator_tags) {
        let why = format!("{why}; if no operator manages it any more, add --ignore-operator-tags");
        return Err(Failure::with(code::ACT, why));
    }
    let path = args.flags.state.clone().map_or_else(|| place(&storage, variable), Ok)?;
    let (store, record) = Store::open(&path)?;
    let record = record.unwrap_or_else(Record::new);
    if !record.is_about(storage.iter().copied()) {
        return Err(Failure::with(
            code::ACT,
            format!(
                "{} belongs to another cluster: remove it, or choose another file with --state",
                path.display()
            ),
        ));
    }
    let mut session = Session {
        http: http.clone(),
        access: access.clone(),
        settings: settings.clone(),
        store,
        record,
        clock: Clock::default(),
        accepted_loss: args.accept_metadata_loss.clone(),
    };
    if !continues(args, &session.record)
        && let Some(why) = unready(&look, core, access, settings)
    {
        return Err(Failure::with(code::ACT, format!("{why}; no repair was started")));
    }
    // Who is known for some seconds counts as up, also when this run ends before that. And a file that cannot be written is
    // said now, not ten seconds later.
    remember(&mut session.record, &look, Time::new(Timestamp::now()));
    session.store.write(&session.record)?;
    Ok(session)
}

/// Garage's answer, or why there is none, by the addresses.
///
/// # Errors
/// Who did not answer, and why.
pub fn answered(look: &Look) -> Result<&Core, Failure> {
    if look.met.is_empty() {
        let why: Vec<String> = look.nobody.iter().map(|(address, why)| format!("{address}: {why}")).collect();
        return Err(Failure::error(format!("no node answers ({})", why.join("; "))));
    }
    look.garage.core.as_ref().map_err(|why| Failure::error(format!("Garage did not answer: {}", why.what)))
}

fn nothing_to_prove(storage: &[NodeId]) -> Option<&'static str> {
    match storage {
        [] => Some("the cluster has no storage node in its layout, so there is nothing to verify"),
        [_] => Some("the cluster has only one storage node, so there is no redundancy to verify"),
        _ => None,
    }
}

/// An operator looks after this cluster: two that launch repairs would take each other's for their own.
pub fn operated(core: &Core) -> Option<String> {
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

/// Why a new proof could not begin, in one sentence.
fn unready(look: &Look, core: &Core, access: &Access, settings: &Settings) -> Option<String> {
    if let Some((address, why)) = look.nobody.first() {
        return Some(format!(
            "no node answers at {address} ({why}): start that node, or remove its address from --nodes"
        ));
    }
    if let Some(id) = judge::storage_nodes(core).find(|id| !judge::is_up(core, *id)) {
        return Some(format!("storage node {} is down: start it first", id.short()));
    }
    // What the proof itself would say: nobody is young to it, and it has nothing that it could launch.
    let mut record = Record { request: Some("try".to_owned()), ..Record::new() };
    let now = Time::new(Timestamp::now());
    remember(&mut record, look, now.plus_seconds(-settings.timings.settled_start - 60));
    let doubt = doubt(&mut Clock::default(), Instant::now(), now.timestamp(), look.clock);
    let garage = with_disks(&look.garage);
    let step = proof::step(&site(&record, look, access, doubt), &garage, None, now, settings);
    step.condition
        .filter(|c| matches!(c.reason, Reason::PreconditionsNotMet | Reason::NotObserved))
        .map(|c| c.message)
}

/// A node tells of its disks up to 10 s after its start. They are looked at for longer than that before anything is launched, and
/// what is still not known then is said then.
fn with_disks(garage: &GarageView) -> GarageView {
    let mut garage = garage.clone();
    // They are judged against the state file once the proof runs, and would hide a precondition here.
    garage.databases.clear();
    let enough = Partition { available: u64::MAX, total: u64::MAX };
    for node in garage.core.iter_mut().flat_map(|core| core.nodes.values_mut()) {
        node.data_partition.get_or_insert(enough);
        node.metadata_partition.get_or_insert(enough);
    }
    garage
}

/// What it is about to do, and how to make it gentler.
fn introduction(session: &Session, timings: &Timings, goes_on: bool) -> String {
    let record = &session.record;
    let begins = if goes_on { "Resuming the unfinished proof. " } else { "" };
    let timeout = session
        .access
        .rpc_timeout
        .map_or(timings.rpc_timeout, |t| i64::try_from(t.as_secs()).unwrap_or(i64::MAX));
    let nodes = i64::try_from(record.asked.len().max(1)).unwrap_or(1);
    let least = least_duration(nodes, timings, timeout);
    format!(
        "{begins}The nodes run Garage's `tables` and `blocks` repairs, one node at a time: each compares its tables with its \
         peers and fetches the blocks that it lacks. A quiet period follows, in which no block may be missing. This takes at least {}.\n\
         Clients are still served. To reduce disk load, run `garage worker set -a resync-tranquility 4` (the default is 2).\n\
         The proof assumes an rpc_timeout_msec of at most {timeout} s on every node. If yours is longer, set --rpc-timeout, or \
         the proof may miss lost blocks.\n\
         Progress is saved in {}. After Ctrl-C, run the same command to resume.",
        span(least),
        session.store.path().display()
    )
}

/// The shortest time that a proof can take, in seconds. The pause after a node's scan is only as long as that scan, so it adds nothing.
fn least_duration(nodes: i64, timings: &Timings, rpc_timeout: i64) -> i64 {
    nodes * timings.clean_gap + timings.quiet_period(rpc_timeout)
}

fn judge_pass(condition: &Condition, record: &Record, keep_waiting: bool) -> Verdict {
    let phase = record.redundancy.as_ref().and_then(|r| r.verification.as_ref()).map(|v| v.phase);
    if condition.status == ConditionStatus::True {
        return Verdict::Proven;
    }
    match condition.reason {
        Reason::Partial if phase == Some(Phase::Verified) => Verdict::Ends(code::UNASKED),
        // Who is down is waited for; a repair that failed three times is not tried again by itself.
        Reason::Partial if has_only_failures(record) && !keep_waiting => Verdict::Ends(code::ACT),
        Reason::NotVerified => Verdict::Ends(code::NOTHING),
        Reason::Stalled | Reason::MetadataMayBeLost if !keep_waiting => Verdict::Ends(code::ACT),
        Reason::PreconditionsNotMet if !keep_waiting && !has_launched(record.redundancy.as_ref()) => {
            Verdict::Ends(code::ACT)
        }
        _ => Verdict::Waiting,
    }
}

fn has_only_failures(record: &Record) -> bool {
    let deferred = record.redundancy.as_ref().map_or(&[][..], |r| &r.deferred_nodes);
    !deferred.is_empty() && deferred.iter().all(|node| node.reason == DeferReason::RepairFailed)
}

fn outcome(session: &Session, passed: &Passed) -> Outcome {
    let silent = passed.condition.reason == Reason::NotObserved;
    Outcome {
        proven: passed.condition.status == ConditionStatus::True,
        reason: passed.condition.reason.as_str(),
        message: passed.condition.message.clone(),
        oldest_scan_at: session
            .record
            .redundancy
            .as_ref()
            .and_then(|r| r.verification.as_ref()?.oldest_scan_at),
        state: session.store.path().display().to_string(),
        nodes: table(&session.record, &passed.look, silent),
    }
}

/// The storage nodes with the names that a person knows them by.
pub fn table(record: &Record, look: &Look, silent: bool) -> Vec<Node> {
    let names = names(record, look);
    let name = |id: &NodeId| names.get(id).cloned();
    let core = look.garage.core.as_ref().ok();
    let asked = record
        .asked
        .keys()
        .filter(|id| core.is_none_or(|core| judge::storage_nodes(core).any(|one| one == **id)));
    let members: Vec<Member> = asked
        .map(|id| Member {
            id: Some(*id),
            name: name(id).unwrap_or_else(|| id.short()),
            connected: core.map(|core| judge::is_up(core, *id)),
            in_layout: true,
        })
        .collect();
    let mut all = nodes(record.redundancy.as_ref(), &members, silent);
    for node in &mut all {
        if node.state == State::Remote {
            node.state = State::NotAsked;
            node.member = node.node_id.as_ref().and_then(name);
        }
    }
    all
}

/// Hostnames where each node has one of its own, else the addresses as they were given.
pub fn names(record: &Record, look: &Look) -> BTreeMap<NodeId, String> {
    let core = look.garage.core.as_ref().ok();
    let hostnames: BTreeMap<NodeId, String> = core
        .into_iter()
        .flat_map(|core| &core.nodes)
        .filter_map(|(id, node)| Some((*id, node.hostname.clone()?)))
        .collect();
    let once = |name: &String| hostnames.values().filter(|other| *other == name).count() == 1;
    let mut names: BTreeMap<NodeId, String> =
        hostnames.iter().filter(|(_, name)| once(name)).map(|(id, name)| (*id, name.clone())).collect();
    for (id, given) in &record.asked {
        names.entry(*id).or_insert_with(|| given.clone());
    }
    names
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

    #[test]
    fn the_announced_minimum_includes_no_pause() {
        let timings = Timings::default();
        assert_eq!(least_duration(3, &timings, timings.rpc_timeout), 3 * 30 + 670);
    }
}
