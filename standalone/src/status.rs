//! `garage-holdfast status`: what each node reports about itself and its peers. It changes nothing in Garage.

mod buckets;
pub(crate) mod prometheus;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::status::{Phase, Time};
use holdfast_crds::text::units::decimal_size;
use holdfast_reconciler::controller_runtime::clock::Clock;
use holdfast_reconciler::garage::Version;
use holdfast_reconciler::observe::evaluate::DatabaseFault;
use holdfast_reconciler::observe::{Core, evaluate};
use holdfast_reconciler::operations::disruption::faults::{self, Fault};
use holdfast_reconciler::operations::proof::{self, Settings, Timings, Workers};
use holdfast_terminal::buckets::Buckets;
use holdfast_terminal::disks::{self, Disks, Finding};
use serde::Serialize;

use crate::access::Access;
use crate::backlog::Behind;
use crate::discovery::{revisit, survey};
use crate::evidence::{Record, place};
use crate::health::Health;
use crate::observation::Observation;
use crate::refusals;
use crate::scopes::Needs;
use crate::session::{doubt, remember, site};
use crate::verify::{names, operated, reached};
use crate::watch::{Caught, Seen, Watch};
use crate::{Failure, backlog, causes, cli, missing_blocks, speed};
use holdfast_terminal::style::{Cell, Style, columns};

/// A cluster at one moment.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// Version of its layout.
    pub layout_version: u64,
    /// Garage's replication factor, if a node reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<u32>,
    /// Its nodes.
    pub nodes: Vec<Node>,
    /// Its buckets, with `--buckets`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buckets: Option<Buckets>,
    /// The space, the corrupt blocks and the scrubs of each storage node.
    pub disks: Vec<Disks>,
    /// What needs attention, but fails no check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Finding>,
    /// The checks and their results.
    pub checks: Vec<Check>,
    /// The validity of the last proof.
    pub proof: Proof,
}

/// One node.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Node {
    /// Its identity.
    pub node_id: NodeId,
    /// Its hostname, or its address where several share one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// `storage`, `gateway` or `none`.
    pub role: &'static str,
    /// Its zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Its capacity in the layout, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity: Option<u64>,
    /// Whether the others see it up.
    pub up: bool,
    /// Whether it was queried directly.
    pub asked: bool,
    /// Bytes available under `data_dir`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_available: Option<u64>,
    /// Bytes available under `metadata_dir`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_available: Option<u64>,
    /// Blocks in its resync queue, including those scheduled for later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resync_queue_length: Option<i64>,
    /// What its tables have to hash and to insert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_queue_length: Option<i64>,
    /// Blocks that it lacks and could not fetch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_blocks: Option<u64>,
    /// Its Garage version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Check {
    /// Its name, for programs. Several failures may share one.
    pub name: &'static str,
    /// Whether it passed.
    pub ok: bool,
    /// The message.
    pub what: String,
}

/// The validity of a proof.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Proof {
    /// Whether it is still valid.
    pub stands: bool,
    /// When a proof last succeeded, whether or not it is still valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<Time>,
    /// The message.
    pub what: String,
}

/// Observes the cluster once.
///
/// # Errors
/// If no node answers, or a file cannot be read.
pub async fn run(args: &cli::Status, variable: impl Fn(&str) -> Option<String>) -> Result<Overview, Failure> {
    let mut access = Access::find(&args.flags, &variable)?;
    let http = access.http()?;
    let mut seen = Box::pin(survey(&http, &mut access, Needs::Read)).await?;
    Box::pin(refusals::add(&http, &access, &mut seen)).await;
    let (moment, now) = seen.begun;
    let core = reached(&access, &seen)?;
    let storage: Vec<NodeId> = evaluate::storage_nodes(core).collect();
    let path = args.flags.state.clone().map_or_else(|| place(&storage, &variable), Ok);
    let path = path.as_deref().map_err(|failure| failure.what.as_str());
    // Without a state directory, there is no saved proof.
    let record = path.map_or(Ok(None), Record::read)?;
    let record = record.filter(|record| record.is_about(storage.iter().copied()));
    if let Some(record) = &record {
        revisit(&http, &mut access, core, &record.asked).await;
    }
    let doubt = doubt(&mut Clock::default(), moment, now.timestamp(), seen.clock);
    let mut proof = evaluate_proof(record.clone(), &seen, core, &access, doubt, now);
    let timings = Timings::default();
    let observed = Seen { observation: &seen, core, access: &access, timings: &timings, clock: doubt, now };
    let is_replacing = record.as_ref().is_some_and(|record| record.replacing.is_some());
    let mut advice = None;
    if !backlog::behind(&seen, core, None).is_empty() {
        let mut watch = Watch::open(path);
        let verified_at = record.as_ref().and_then(|record| verified_at(record, &observed));
        if let Caught::NotBefore(at) = watch.advance(&observed, None, verified_at) {
            advice = Some(if is_replacing {
                "finish the replacement".to_owned()
            } else {
                watch.advice("repeat this command", at, doubt)
            });
        }
    }
    let mut known = record.unwrap_or_else(Record::new);
    remember(&mut known, &seen, now);
    let names = names(&known, &seen);
    let mut checks = checks(&observed, advice.as_deref(), &names);
    let lost = lost_metadata(&known, &observed, &names);
    if !lost.is_empty() {
        checks.retain(|check| !(check.ok && check.name == "databases"));
        checks.extend(check("databases", "", lost));
        // The code that accepts a loss is valid only once `verify` has recorded that loss.
        "metadata may be lost".clone_into(&mut proof.what);
    }
    let mut health = Health::open(path);
    health.look(&observed);
    let disks = health.disks(Some(core), &names);
    let (faults, warnings) = health.findings(&disks, now);
    checks.extend(check(
        "content",
        "no storage node has recently reported a corrupt or unreadable block",
        faults,
    ));
    let unfinished = known.replacing.iter().map(crate::replace::Replacing::unfinished);
    let unfinished: Vec<String> = unfinished.chain(known.speeds.values().map(speed::left_raised)).collect();
    checks.extend(check("replacement", "no replacement is unfinished", unfinished));
    let buckets = match args.buckets {
        Some(limit) => Some(Box::pin(buckets::read(&http, &access, &seen, core, limit.get())).await),
        None => None,
    };
    checks.extend(buckets.iter().flat_map(buckets::checks));
    Ok(Overview {
        layout_version: core.layout.version.0,
        replication_factor: seen.factor,
        nodes: nodes(&seen, core, &names),
        buckets,
        disks,
        warnings,
        checks,
        proof,
    })
}

/// Evaluates the saved proof against this observation, as the next reconciliation would. Launches and writes nothing.
fn evaluate_proof(
    record: Option<Record>,
    observation: &Observation,
    core: &Core,
    access: &Access,
    doubt: Option<&'static str>,
    now: Time,
) -> Proof {
    let verified_at =
        record.as_ref().and_then(|record| record.redundancy.as_ref()?.verification.as_ref()?.verified_at);
    let not = |what: String| Proof { stands: false, verified_at, what };
    let is_replacing = record.as_ref().is_some_and(|record| record.replacing.is_some());
    let by_replacement = "the unfinished replacement ends with a proof";
    let Some(mut record) = record.filter(|record| record.redundancy.is_some()) else {
        if is_replacing {
            return not(by_replacement.to_owned());
        }
        let none = || "no proof is recorded on this machine: run `garage-holdfast verify`".to_owned();
        return not(operated(core).unwrap_or_else(none));
    };
    remember(&mut record, observation, now);
    let phase = record.redundancy.as_ref().and_then(|r| r.verification.as_ref()).map(|v| v.phase);
    if phase.is_some_and(|phase| phase.is_active() || phase == Phase::Partial) {
        let last_state =
            record.said.map_or_default(|stored| format!("{}: {}", stored.reason, stored.message));
        let resume = "a proof is not finished: run `garage-holdfast verify` to resume it";
        return not(format!(
            "{}. Last state: {last_state}",
            if is_replacing { by_replacement } else { resume }
        ));
    }
    let site = site(&record, observation, access, doubt);
    let step = proof::step(&site, &observation.garage, record.redundancy.as_ref(), now, &Settings::default());
    let Some(condition) = step.condition else { return not("the cluster has no storage".to_owned()) };
    let stands = condition.status == holdfast_crds::reports::conditions::ConditionStatus::True;
    let when = verified_at.map(|at| {
        if stands {
            format!(" (at {at}; only a new proof detects data lost since then)")
        } else {
            format!(" (last verified at {at})")
        }
    });
    Proof { stands, verified_at, what: condition.message + &when.unwrap_or_default() }
}

/// The nodes for which `verify` would now refuse a blocks repair (P34).
fn lost_metadata(record: &Record, seen: &Seen<'_>, names: &BTreeMap<NodeId, String>) -> Vec<String> {
    let Some(previous) = &record.redundancy else { return Vec::new() };
    let site = site(record, seen.observation, seen.access, seen.clock);
    let step = proof::step(&site, &seen.observation.garage, Some(previous), seen.now, &Settings::default());
    let records = step.redundancy.into_iter().flat_map(|redundancy| redundancy.databases);
    let line = |id: NodeId| {
        format!(
            "metadata may be lost on node {}: do not wipe a disk or run a blocks repair; `garage-holdfast verify` says why and \
             how to continue",
            names.get(&id).cloned().unwrap_or_else(|| id.short())
        )
    };
    records.filter(|record| record.suspected_loss.is_some()).map(|record| line(record.node_id)).collect()
}

/// When the proof in this record ended, if it is about this cluster and still valid.
pub(crate) fn verified_at(record: &Record, seen: &Seen<'_>) -> Option<Time> {
    let at = record.redundancy.as_ref()?.verification.as_ref()?.verified_at?;
    let is_valid = record.is_about(evaluate::storage_nodes(seen.core))
        && evaluate_proof(
            Some(record.clone()),
            seen.observation,
            seen.core,
            seen.access,
            seen.clock,
            seen.now,
        )
        .stands;
    is_valid.then_some(at)
}

fn nodes(observation: &Observation, core: &Core, names: &BTreeMap<NodeId, String>) -> Vec<Node> {
    let ids: BTreeSet<NodeId> = core
        .layout
        .roles
        .keys()
        .copied()
        .chain(core.nodes.iter().filter(|(_, node)| node.is_up || node.draining).map(|(id, _)| *id))
        .collect();
    let one = |id: NodeId| {
        let (role, state) = (core.layout.roles.get(&id), core.nodes.get(&id));
        let workers = observation.garage.workers.get(&id).and_then(|list| Workers::read(list.as_ref().ok()?));
        let errors = observation.garage.block_errors.get(&id).and_then(|list| list.as_ref().ok());
        let version = state.and_then(|state| state.version.clone());
        Node {
            node_id: id,
            name: names.get(&id).cloned(),
            role: match role {
                Some(role) if role.is_storage() => "storage",
                Some(_) => "gateway",
                None => "none",
            },
            zone: role.map(|role| role.zone.clone()),
            capacity: role.and_then(|role| role.capacity),
            up: evaluate::is_seen_up(&observation.garage, core, id),
            asked: observation.met.contains_key(&id),
            data_available: state.and_then(|state| state.data_partition).map(|disk| disk.available),
            metadata_available: state.and_then(|state| state.metadata_partition).map(|disk| disk.available),
            resync_queue_length: workers.as_ref().and_then(|workers| workers.resync.queue),
            metadata_queue_length: workers.as_ref().and_then(|workers| workers.metadata_queue),
            missing_blocks: errors.map(|errors| errors.missing),
            version: version.map(|text| Version::parse(&text).map_or(text, |version| version.to_string())),
        }
    };
    ids.into_iter().map(one).collect()
}

/// One line if all is well, or else one for each thing that is wrong.
fn check(name: &'static str, well: &str, wrong: Vec<String>) -> Vec<Check> {
    if wrong.is_empty() {
        return vec![Check { name, ok: true, what: well.to_owned() }];
    }
    wrong.into_iter().map(|what| Check { name, ok: false, what }).collect()
}

/// What is right and what is wrong, in the order in which an administrator would fix it. `catching_up` is the next step while nodes
/// that may lack data have not caught up.
pub(crate) fn checks(
    seen: &Seen<'_>,
    catching_up: Option<&str>,
    names: &BTreeMap<NodeId, String>,
) -> Vec<Check> {
    let Seen { observation, core, access, .. } = *seen;
    let call =
        |id: NodeId| names.get(&id).map_or_else(|| id.short(), |name| format!("{name} ({})", id.short()));
    let storage: BTreeSet<NodeId> = evaluate::storage_nodes(core).collect();
    let mut all: Vec<Check> = Vec::new();
    let mut check = |name, well: &str, wrong: Vec<String>| all.extend(check(name, well, wrong));
    let silent = causes::silent(access, observation)
        .into_iter()
        .map(|(at, why)| format!("no node answers at {at}: {why}"));
    let unasked = storage.iter().filter(|id| !observation.met.contains_key(id)).map(|id| {
        let at = core.nodes.get(id).and_then(|node| node.addr).map(|addr| format!(" at {}", addr.ip()));
        let why = if evaluate::is_up(core, *id) {
            causes::unasked(access, observation, *id)
        } else {
            "it is down".to_owned()
        };
        format!("storage node {}{} was not queried directly: {why}", call(*id), at.unwrap_or_default())
    });
    let closed: Vec<String> = storage.intersection(&observation.closed).map(|id| call(*id)).collect();
    let which = if closed.len() > 1 { "each of the nodes" } else { "node" };
    let closed = (!closed.is_empty())
        .then(|| format!("{which} {} {}", closed.join(", "), causes::closed_page(access)));
    check(
        "queried",
        "every storage node was queried directly",
        silent.chain(unasked).chain(closed).collect(),
    );
    let found = seen.facts(None, |facts| {
        let of = |id: &NodeId| {
            let line = |fault: Fault| {
                let next = next_step(seen, *id, fault).map_or_default(|next| format!(": {next}"));
                (fault, format!("node {} {}{next}", call(*id), fault.with_evidence(facts, *id)))
            };
            faults::all(facts, *id).into_iter().map(line).collect::<Vec<_>>()
        };
        storage.iter().flat_map(of).collect::<Vec<_>>()
    });
    let faults = |is: fn(&Fault) -> bool| -> Vec<String> {
        match &found {
            Ok(found) => found.iter().filter(|(fault, _)| is(fault)).map(|(_, line)| line.clone()).collect(),
            Err(what) => vec![format!("the state of the nodes is not known: no answer from {what}")],
        }
    };
    let is_asked = |id: &NodeId| observation.met.contains_key(id) && !observation.closed.contains(id);
    let asked: BTreeSet<NodeId> = storage.iter().copied().filter(is_asked).collect();
    let views = observation.garage.peer_views.as_ref();
    let mut missed = evaluate::peers_missed(views, asked.iter().copied(), &storage);
    if missed.is_empty() {
        missed.extend(evaluate::all_healthy(views, &asked, &storage).err());
    }
    let mut apart = faults(|fault| matches!(fault, Fault::Down | Fault::JustStarted));
    apart.extend(missed.iter().map(ToString::to_string));
    check("connected", "all storage nodes are up and connected", apart);
    let unsettled = evaluate::settled(core).err();
    check(
        "layout",
        "the layout is settled",
        unsettled.iter().map(|why| evaluate::way_to_settle(core, why)).collect(),
    );
    let leaving = backlog::leaving(observation, core);
    let listed =
        observation.met.iter().filter(|(_, met)| access.is_given(&met.given.to_string())).map(|(id, _)| id);
    let idle = listed.filter(|id| !core.layout.roles.contains_key(id) && !leaving.contains_key(id));
    let idle = idle.map(|id| {
        format!(
            "node {} has no role in the layout: if it replaces a node, run `garage-holdfast replace`; otherwise assign it one, or remove its address from --nodes",
            call(*id)
        )
    });
    let leaving = leaving.iter().filter(|(id, _)| evaluate::is_seen_up(&observation.garage, core, **id));
    let leaving = leaving.map(|(id, left)| format!("keep node {} running: it {left}", call(*id)));
    check("roles", "every node has a role and no data to hand over", leaving.chain(idle).collect());
    check(
        "space",
        "all storage nodes have free space",
        faults(|fault| matches!(fault, Fault::Full(_) | Fault::SpaceUnknown(_))),
    );
    check(
        "writes",
        "no storage node is known to refuse writes",
        faults(|fault| matches!(fault, Fault::Disk(_))),
    );
    check("databases", "all metadata databases work", faults(|fault| matches!(fault, Fault::Database(_))));
    let mut lacking = faults(|fault| matches!(fault, Fault::LacksBlocks(_) | Fault::Silent));
    lacking.extend(missing_blocks::lost(observation));
    check("blocks", "no storage node reports a missing block", lacking);
    let behind = catching_up.map_or_default(|_| backlog::behind(observation, core, None));
    let line = |(id, sign)| Some(format!("node {} {sign}: {}", call(id), catching_up?));
    let lines = behind.clone().into_iter().filter_map(line).collect();
    check("caught_up", "no storage node is being refilled or has missed writes", lines);
    // Space that is still to be freed is no fault.
    let giving = storage.iter().filter(|id| !behind.contains_key(id));
    for (id, blocks) in giving.filter_map(|id| Some((*id, backlog::surplus(observation, core, *id)?))) {
        check("rebalancing", &format!("node {} {}", call(id), Behind::Surplus(blocks)), Vec::new());
    }
    check("clocks", "the clocks agree", seen.clock.iter().map(|&why| why.to_owned()).collect());
    all.dedup();
    all
}

fn next_step(seen: &Seen<'_>, id: NodeId, fault: Fault) -> Option<String> {
    let next = match fault {
        Fault::Down => return Some(causes::down(seen.access, seen.observation, seen.core, id)),
        Fault::Full(_) | Fault::Database(DatabaseFault::Full) => "free some space, or enlarge the disk",
        Fault::Database(DatabaseFault::Damaged) => {
            "check its metadata disk. If the errors persist and no other node has a fault, stop it and run `garage-holdfast \
             replace` with its address, which lists the steps for lost metadata"
        }
        Fault::Disk(_) => {
            "check its data disk and its log. If the disk has failed, stop it and run `garage-holdfast replace` with its address"
        }
        Fault::LacksBlocks(_) => missing_blocks::LIST,
        Fault::JustStarted | Fault::SpaceUnknown(_) | Fault::Silent => return None,
    };
    Some(next.to_owned())
}

impl Overview {
    /// Whether all checks passed.
    pub(crate) fn is_well(&self) -> bool {
        self.checks.iter().all(|check| check.ok)
    }

    /// The human-readable output.
    pub fn text(&self, style: Style) -> String {
        let mut out = format!("layout {}", self.layout_version);
        if let Some(factor) = self.replication_factor {
            let _ = write!(out, "  replication factor {factor}");
        }
        out.push_str("\n\n");
        let head = [
            "NODE",
            "IDENTITY",
            "ROLE",
            "ZONE",
            "CAPACITY",
            "UP",
            "DATA FREE",
            "META FREE",
            "RESYNC",
            "META",
            "MISSING",
            "GARAGE",
        ];
        let number = |n: Option<i64>| Cell::from(n.map_or_else(|| "?".to_owned(), |n| n.to_string()));
        let size = |n: Option<u64>| Cell::from(n.map_or_else(|| "?".to_owned(), decimal_size));
        let text = |text: &Option<String>| Cell::from(text.as_deref().unwrap_or("-"));
        let mut rows = vec![head.map(Cell::from).to_vec()];
        rows.extend(self.nodes.iter().map(|node| {
            let missing = node.missing_blocks;
            vec![
                text(&node.name),
                node.node_id.short().into(),
                node.role.into(),
                text(&node.zone),
                node.capacity.map_or_else(|| Cell::from("-"), |n| decimal_size(n).into()),
                if node.up { "yes".into() } else { Cell("no".to_owned(), Some(Urgency::Act)) },
                size(node.data_available),
                size(node.metadata_available),
                number(node.resync_queue_length),
                number(node.metadata_queue_length),
                Cell(
                    missing.map_or_else(|| "?".to_owned(), |n| n.to_string()),
                    missing.filter(|n| *n > 0).map(|_| Urgency::Act),
                ),
                text(&node.version),
            ]
        }));
        out.push_str(&columns(&rows, "", style));
        out.extend(self.buckets.iter().map(|buckets| buckets.table(style)));
        out.push('\n');
        if !self.disks.is_empty() {
            let _ = writeln!(
                out,
                "{}",
                disks::table(&self.disks, "NODE", style, Time::new(jiff::Timestamp::now()))
            );
        }
        for warning in &self.warnings {
            let _ = writeln!(out, "{} {}", style.paint(Some(Urgency::Waiting), "warning:"), warning.what);
        }
        for check in &self.checks {
            let (word, urgency) = if check.ok { ("ok", Urgency::Good) } else { ("NO", Urgency::Act) };
            let _ = writeln!(out, "{}  {}", style.paint(Some(urgency), word), check.what);
        }
        let (word, urgency) =
            if self.proof.stands { ("proven", Urgency::Good) } else { ("not proven", Urgency::Waiting) };
        let _ = writeln!(out, "\n{}: {}", style.paint(Some(urgency), word), self.proof.what);
        out
    }
}
