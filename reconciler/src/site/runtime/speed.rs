//! Controls how fast a member fetches its missing blocks.
//!
//! Garage's default pace suits an idle site. A member that was replaced, or that returned without its data, is missing
//! all of its blocks, and one more failure stops the site until it has them. The operator therefore raises Garage's
//! resync settings on that member and restores them afterwards. It saves the previous values in the GarageNode's status
//! first.

pub mod single;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::{ChangedVariable, Refill};
use holdfast_crds::resources::spec::RefillSpeed;
use jiff::{SignedDuration, Timestamp};

use crate::act::Action;
use crate::observe::{BlockErrors, Core, GarageView, KubernetesView, Requests, Role, evaluate};
use crate::site::desired::model::Site;
use crate::site::members::member::Roster;
use crate::site::{Input, SitePlan};

const WORKERS: &str = "resync-worker-count";
/// The ratio of a worker's pause to its working time.
const TRANQUILITY: &str = "resync-tranquility";

/// The smallest backlog that is sped up. Garage fetches it in half a minute at its default pace.
const FEW: u64 = 500;
/// A member is far behind if its resync queue is this many times as long as its peers'.
const FAR: u64 = 4;
/// The normal difference between the queues of complete nodes under write load. Garage's default pace clears it in two
/// seconds.
const STRAY: u64 = 20;
/// After this many failures a block has been retried for an hour, and a higher speed will not help.
const TRIES: u64 = 7;
/// The seconds at one speed before the next higher one is tried.
const CALM: i64 = 600;
/// The number of requests that is needed to assess the impact on clients.
const ENOUGH: u64 = 20;
/// Clients are degraded if their latency doubles and rises by at least this many milliseconds.
const LONGER: u64 = 10;
/// Clients are also degraded if more than one in this many requests fails.
const FAILS: u64 = 100;
/// A member is polled frequently during a refill and for this long after its identity was replaced, because its blocks are
/// checked two RPC timeouts later.
const REPLACED: i64 = 700;
const SOON: SignedDuration = SignedDuration::from_secs(5);

/// What the administrator asked for.
trait Policy {
    /// The highest speed.
    fn speed(&self) -> RefillSpeed;
    /// Whether the administrator sets this worker variable.
    fn fixes(&self, variable: &str) -> bool;
}

impl Policy for Site {
    fn speed(&self) -> RefillSpeed {
        self.refill_speed
    }

    fn fixes(&self, variable: &str) -> bool {
        self.worker_variables.contains_key(variable)
    }
}

/// The members' pending block checks.
struct Checks<'a> {
    core: &'a Core,
    left: BTreeMap<NodeId, Left>,
}

#[derive(Clone, Copy)]
struct Left {
    /// Blocks whose check was not made yet, due or not.
    blocks: u64,
    /// None of them is due.
    idle: bool,
    /// Some blocks failed and a retry may succeed, or that cannot be ruled out.
    retries: bool,
}

/// Whether each block in error is either not needed or was tried long enough. A Garage that starts fails all that are due (G50).
fn none_will_come(errors: &BlockErrors) -> bool {
    errors.listed && errors.some.iter().all(|block| block.error_count >= TRIES)
}

/// A member's backlog compared with its peers'.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Backlog {
    /// It lacks many blocks.
    Behind,
    /// It is getting them.
    Between,
    /// It has run all its block checks.
    Whole,
}

impl<'a> Checks<'a> {
    /// `None`: Garage was not observed.
    fn read(garage: &'a GarageView) -> Option<Self> {
        let core = garage.core.as_ref().ok()?;
        let left = |id: NodeId| {
            let workers = garage.workers.get(&id)?.as_ref().ok()?;
            let of = |name: &'static str| {
                workers
                    .iter()
                    .filter(move |worker| worker.name.starts_with(name) && worker.queue_length.is_some())
            };
            // All workers of a node serve one queue.
            let queue = of("Block resync worker").filter_map(|worker| worker.queue_length).max()?;
            let deferred: u64 =
                of("Block resync queue deferred").filter_map(|worker| worker.queue_length).sum();
            // A block that no peer could supply is retried forever.
            let failed = evaluate::counted_errors(workers).unwrap_or(0);
            let idle =
                of("Block resync worker").all(|worker| worker.state == crate::observe::WorkerState::Idle);
            let retries = failed > 0
                && !matches!(garage.block_errors.get(&id), Some(Ok(errors)) if none_will_come(errors));
            Some(Left { blocks: queue.saturating_add(deferred).saturating_sub(failed), idle, retries })
        };
        let with_data =
            core.layout.roles.iter().filter(|(_, role)| role.is_storage() || role.is_handing_over());
        let left = with_data.filter_map(|(id, _)| Some((*id, left(*id)?))).collect();
        Some(Self { core, left })
    }

    /// R20. A client's write is checked on every node that stores it, so a member without a backlog has as many pending
    /// checks as its peers. `None` if unknown.
    fn backlog(&self, id: NodeId) -> Option<Backlog> {
        let own = self.left.get(&id)?;
        let roles = &self.core.layout.roles;
        if roles.get(&id)?.is_handing_over() || evaluate::storage_nodes(self.core).eq([id]) {
            // It has no peer with the same checks, so only a handover shows that its checks are not those of clients.
            return Some(match roles.values().any(Role::is_handing_over) {
                // Until checks are due, clients feel the copy of the tables, for which the speed would be lowered.
                true if own.blocks > FEW && !own.idle => Backlog::Behind,
                true => Backlog::Between,
                false => Backlog::Whole,
            });
        }
        let capacity = |id: NodeId| roles.get(&id)?.capacity.filter(|bytes| *bytes > 0);
        let mine = capacity(id)?;
        let others = self.left.iter().filter(|(other, _)| **other != id);
        // A larger disk has proportionally more checks.
        let usual = others
            .filter_map(|(other, left)| Some(left.blocks.saturating_mul((mine / capacity(*other)?).max(1))))
            .min()?;
        Some(if own.blocks > usual.saturating_mul(FAR).saturating_add(FEW) {
            Backlog::Behind
        } else if own.idle && !own.retries && own.blocks <= usual.saturating_mul(2).saturating_add(STRAY) {
            Backlog::Whole
        } else {
            Backlog::Between
        })
    }
}

/// Whose worker variables are needed: those of members that are refilled or lack many blocks.
pub(crate) fn needs_variables(kubernetes: &KubernetesView, garage: &GarageView) -> BTreeSet<NodeId> {
    let Some(checks) = Checks::read(garage) else { return BTreeSet::new() };
    let nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let needed = nodes.filter(|node| node.member().is_some()).filter_map(|node| {
        let refilled =
            node.status.as_ref().and_then(|status| status.refill.as_ref()).map(|refill| refill.node_id);
        refilled.or_else(|| node.node_id().filter(|id| checks.backlog(*id) == Some(Backlog::Behind)))
    });
    needed.collect()
}

/// How clients fare.
#[derive(Debug, Clone, Copy)]
struct Clients {
    /// At least one node reported its requests.
    watched: bool,
    /// Their requests since the nodes started.
    ever: Requests,
    /// The same since the last observation.
    lately: Requests,
}

impl Clients {
    /// Also returns the baseline for the next observation. Too few requests are not significant, so the baseline is then
    /// kept.
    fn sample(
        before: &BTreeMap<NodeId, Requests>,
        now: &BTreeMap<NodeId, Requests>,
    ) -> (Self, BTreeMap<NodeId, Requests>) {
        let add = |sum: Requests, one: Requests| Requests {
            answered: sum.answered.saturating_add(one.answered),
            millis: sum.millis.saturating_add(one.millis),
            failed: sum.failed.saturating_add(one.failed),
        };
        let since = |then: &Requests, now: &Requests| {
            Some(Requests {
                answered: now.answered.checked_sub(then.answered)?,
                millis: now.millis.checked_sub(then.millis)?,
                failed: now.failed.checked_sub(then.failed)?,
            })
        };
        let ever = now.values().copied().fold(Requests::default(), add);
        let lately =
            now.iter().filter_map(|(id, now)| since(before.get(id)?, now)).fold(Requests::default(), add);
        let next = now.iter().map(|(id, now)| {
            let then = before.get(id).filter(|then| lately.answered < ENOUGH && since(then, now).is_some());
            (*id, *then.unwrap_or(now))
        });
        (Self { watched: !now.is_empty(), ever, lately }, next.collect())
    }

    /// Whether requests fail, or are much slower than the latency `before`.
    fn are_degraded(self, before: Option<i64>) -> bool {
        let Some(mean) = self.lately.mean().filter(|_| self.lately.answered >= ENOUGH) else { return false };
        let before = before.and_then(|millis| u64::try_from(millis).ok());
        let slow = before
            .is_some_and(|before| mean > before.saturating_mul(2) && mean >= before.saturating_add(LONGER));
        slow || self.lately.failed.saturating_mul(FAILS) > self.lately.answered
    }
}

fn millis(mean: Option<u64>) -> Option<i64> {
    mean.and_then(|millis| i64::try_from(millis).ok())
}

/// A variable's value at this speed. It is never slower than the original value `before`.
fn value(speed: RefillSpeed, name: &str, before: &str) -> String {
    let Ok(was) = before.parse::<u32>() else { return before.to_owned() };
    let set = match (speed, name) {
        (RefillSpeed::Fast, WORKERS) => was.max(8),
        (RefillSpeed::Fast, TRANQUILITY) => 0,
        (RefillSpeed::Slow, WORKERS) => was.max(2),
        (RefillSpeed::Slow, TRANQUILITY) => was.min(1),
        _ => was,
    };
    set.to_string()
}

/// Decides for every member. Returns the new refill status of each GarageNode. A member without an entry keeps its current
/// one.
pub(crate) fn plan(
    site: &Site,
    members: &Roster<'_>,
    input: &Input<'_>,
    now: Timestamp,
    step: &mut SitePlan,
) -> BTreeMap<MemberName, Option<Refill>> {
    let (clients, requests) = Clients::sample(&input.memory.requests, &input.observation.garage.requests);
    step.requests = requests;
    let mut refills = BTreeMap::new();
    let Some(checks) = Checks::read(&input.observation.garage) else { return refills };
    let now = Time::new(now);
    let replaced = input
        .observation
        .kubernetes
        .cluster
        .service()
        .and_then(|maintenance| maintenance.replacement.as_ref());
    let replaced = replaced.and_then(|replacement| replacement.completed_at);
    if replaced.is_some_and(|at| (0..REPLACED).contains(&now.seconds_since(at))) {
        step.wake_within(SOON);
    }
    for member in members.all.values() {
        let Some(record) = member.record.filter(|record| !record.is_suspended() && !member.is_left_alone())
        else {
            continue;
        };
        let Some(id) = member.identity() else { continue };
        let variables = input.observation.garage.worker_variables.get(&id);
        // A new identity has a new disk, which does not have the changed settings.
        let known = record.refill();
        let next = match (known.clone().filter(|refill| refill.node_id == id), variables) {
            (Some(refill), None) => Some(refill),
            (None, None) => None,
            (None, Some(variables)) => {
                let behind = checks.backlog(id) == Some(Backlog::Behind);
                if behind { begin(site, id, variables, clients, now) } else { None }
            }
            (Some(refill), Some(variables)) => {
                let whole = checks.backlog(id) == Some(Backlog::Whole);
                let (next, set) = advance(site, refill, variables, whole, clients, now);
                step.actions.extend(set.into_iter().map(|(variable, value)| Action::SetWorkerVariable {
                    node: id,
                    variable,
                    value,
                }));
                next
            }
        };
        if next.is_some() {
            step.wake_within(SOON);
        }
        if next != known {
            refills.insert(member.name.clone(), next);
        }
    }
    refills
}

/// The record to store before any variable is changed. `None` if there is nothing to change.
fn begin(
    site: &impl Policy,
    id: NodeId,
    variables: &BTreeMap<String, String>,
    clients: Clients,
    now: Time,
) -> Option<Refill> {
    if site.speed() == RefillSpeed::Off {
        return None;
    }
    let changed = |name: &str| {
        // R21: a variable that the spec names is set only from the spec.
        let before = variables.get(name).filter(|_| !site.fixes(name))?;
        let mut set = [RefillSpeed::Fast, RefillSpeed::Slow].map(|speed| value(speed, name, before)).to_vec();
        set.retain(|value| value != before);
        set.dedup();
        (!set.is_empty()).then(|| ChangedVariable { name: name.to_owned(), before: before.clone(), set })
    };
    let worker_variables: Vec<ChangedVariable> =
        [WORKERS, TRANQUILITY].into_iter().filter_map(changed).collect();
    (!worker_variables.is_empty()).then(|| Refill {
        node_id: id,
        since: now,
        speed: site.speed(),
        speed_since: now,
        request_millis: millis(clients.ever.mean().filter(|_| clients.ever.answered >= ENOUGH)),
        worker_variables,
    })
}

/// The next status, and the variables to set now, which only get values that the status already records. `None` once
/// everything is restored.
fn advance(
    site: &impl Policy,
    mut refill: Refill,
    variables: &BTreeMap<String, String>,
    whole: bool,
    clients: Clients,
    now: Time,
) -> (Option<Refill>, Vec<(String, String)>) {
    // A value that is neither the original nor the operator's belongs to another writer, as does one that the spec now
    // names.
    refill.worker_variables.retain(|changed| {
        !site.fixes(changed.name.as_str())
            && variables.get(&changed.name).is_some_and(|value| changed.is_ours(value))
    });
    let ends = whole || site.speed() == RefillSpeed::Off;
    if !ends {
        follow_clients(&mut refill, site.speed(), clients, now);
    }
    let speed = if ends { RefillSpeed::Off } else { refill.speed };
    let mut set = Vec::new();
    for changed in &mut refill.worker_variables {
        let wanted = value(speed, &changed.name, &changed.before);
        if variables.get(&changed.name) == Some(&wanted) {
            continue;
        }
        if changed.is_ours(&wanted) {
            set.push((changed.name.clone(), wanted));
        } else {
            changed.set.push(wanted);
        }
    }
    let over = ends && set.is_empty();
    ((!over).then_some(refill), set)
}

/// R22: lowers the speed by one level as soon as clients are degraded, and raises it by one after ten minutes.
fn follow_clients(refill: &mut Refill, asked: RefillSpeed, clients: Clients, now: Time) {
    use RefillSpeed::{Fast, Off, Slow};
    if refill.request_millis.is_none() && clients.ever.answered >= ENOUGH {
        refill.request_millis = millis(clients.ever.mean());
    }
    // Without client metrics, keep the cautious speed.
    let most = if clients.watched { asked } else { asked.min(Slow) };
    let calm = !(0..CALM).contains(&now.seconds_since(refill.speed_since));
    let next = match refill.speed {
        Fast | Slow if refill.speed > most => most,
        Fast if clients.are_degraded(refill.request_millis) => Slow,
        Slow if clients.are_degraded(refill.request_millis) => Off,
        Slow if calm => most,
        Off if calm => {
            // The latency without an accelerated refill becomes the new baseline.
            refill.request_millis = millis(clients.lately.mean()).or(refill.request_millis);
            Slow
        }
        speed => speed,
    };
    if next != refill.speed {
        (refill.speed, refill.speed_since) = (next, now);
    }
}
