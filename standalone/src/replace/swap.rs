//! Gives the old identity's role to the new one, with the operator's preconditions and steps (R26).

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::act::{Endpoints, Outcome};
use holdfast_reconciler::observe::{Role, evaluate};
use holdfast_reconciler::operations::maintenance::refill::swap::{Intent, Stage, Swap};
use holdfast_reconciler::operations::maintenance::refill::{NewProcess, Waits};
use jiff::Timestamp;

use super::{Job, Replacing, Target, refusal};
use crate::observation::{Observation, observe_once};
use crate::session::remember;
use crate::{Failure, discovery, fetched};
use holdfast_terminal::code;

/// Between two observations.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long an unmet precondition may last before the command gives up.
#[derive(Debug, Default)]
struct PreconditionTimer(Vec<(Reason, Instant)>);

impl PreconditionTimer {
    fn is_over(&mut self, reason: Reason, seen: &Observation, old: NodeId) -> bool {
        let is_silent = |id: &NodeId| !seen.garage.workers.get(id).is_some_and(Result::is_ok);
        // A late answer on a busy machine is no refusal.
        let is_incomplete = seen.garage.core.as_ref().map_or(true, |core| {
            let views = seen.garage.peer_views.iter().flatten();
            let heard: Vec<NodeId> = views.filter(|(_, view)| view.is_ok()).map(|(id, _)| *id).collect();
            evaluate::storage_nodes(core)
                .any(|id| id != old && evaluate::is_up(core, id) && !heard.contains(&id))
        });
        let seconds = match reason {
            // Peers count a machine that lost power as up for more than a minute (G1).
            Reason::WaitingForOldIdentity if is_silent(&old) => 120,
            _ if is_incomplete || reason == Reason::Applying => 120,
            // Peers retry every 30 s, and hear of a new node's disks after 10 s.
            Reason::WaitingForPeers | Reason::WaitingForLayout => 45,
            Reason::WaitingForRoom => 20,
            _ => 8,
        };
        let since = self.0.iter().find(|(known, _)| *known == reason).map(|(_, since)| *since);
        self.0.extend(since.is_none().then(|| (reason, Instant::now())));
        since.is_some_and(|since| since.elapsed() >= Duration::from_secs(seconds))
    }
}

impl Job<'_> {
    async fn observe(&mut self, known: Option<LayoutVersion>) -> Observation {
        let session = &mut self.session;
        let seen = observe_once(&session.http, &session.access, known, false).await;
        discovery::learn(&session.http, &mut session.access, &seen, discovery::has_storage_role).await;
        seen
    }

    fn swap<'a>(&'a self, seen: &'a Observation) -> Swap<'a> {
        let Target { address, node, rpc, .. } = &self.target;
        let at_address = || seen.met.values().find(|met| met.given == *address);
        let process = seen
            .met
            .get(node)
            .or_else(at_address)
            .map(|met| NewProcess { id: met.info.node_id, rpc: rpc.unwrap_or(met.endpoint.address) });
        Swap {
            now: Time::new(Timestamp::now()),
            garage: &seen.garage,
            name: address.host(),
            factor: self.factor,
            process: process.ok_or_else(|| format!("the new node does not answer at {address}")),
        }
    }

    /// Waits until `old` may be replaced, and connects the new process on the way. A dry run stops where it would connect, and
    /// has no intent then.
    pub(super) async fn prepare(
        &mut self,
        old: NodeId,
    ) -> Result<(Option<Intent>, Role, Observation), Failure> {
        let mut timer = PreconditionTimer::default();
        loop {
            let seen = self.observe(None).await;
            let role = seen.garage.core.as_ref().ok().and_then(|core| core.layout.roles.get(&old).cloned());
            let waits = match (self.swap(&seen).plan(old), role) {
                (Ok((intent, role)), _) if intent.replacement.new_node_id == Some(self.target.node) => {
                    return Ok((Some(intent), role, seen));
                }
                (Ok(_), _) => {
                    (Reason::WaitingForNewProcess, "the identity at that address has changed".to_owned())
                }
                (Err((Reason::WaitingForPeers, _)), Some(role)) if self.args.dry_run => {
                    return Ok((None, role, seen));
                }
                (Err(waits), _) => waits,
            };
            if waits.0 == Reason::WaitingForPeers {
                self.connect(&seen).await;
            }
            if timer.is_over(waits.0, &seen, old) {
                return Err(self.refusal(&waits, &seen, old, "the layout was not changed: "));
            }
            self.screen.show(refusal::waiting(&waits, self.factor));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Introduces the new process to each storage node and the other way round. Either is enough, and the next observation shows
    /// whether one worked.
    async fn connect(&mut self, seen: &Observation) {
        let (Ok(core), Some(new)) = (&seen.garage.core, seen.met.get(&self.target.node)) else { return };
        let http = seen.http(&self.session.http);
        let living = || evaluate::storage_nodes(core).filter(|id| evaluate::is_up(core, *id));
        let peers: Vec<(NodeId, SocketAddr)> =
            living().filter_map(|id| Some((id, core.nodes.get(&id)?.addr?))).collect();
        let mut connected = http.client(&new.endpoint).connect(&peers).await.unwrap_or_default();
        if let Some(rpc) = self.target.rpc.filter(|_| !connected.iter().any(|peer| peer.success)) {
            for met in living().filter_map(|id| seen.met.get(&id)) {
                connected.extend(
                    http.client(&met.endpoint).connect(&[(self.target.node, rpc)]).await.unwrap_or_default(),
                );
            }
        }
        if connected.iter().any(|peer| peer.success) && !std::mem::replace(&mut self.connected, true) {
            self.screen.say(Some(format!(
                "Connected node {} to the cluster. It has no role yet.",
                self.target.node.short()
            )));
        }
    }

    /// Follows the saved intent until the layout has settled. Each step is saved before its actions are performed.
    pub(super) async fn settle(&mut self, mut intent: Intent) -> Result<(), Failure> {
        let mut timer = PreconditionTimer::default();
        loop {
            let (old, versions) = (intent.replacement.old_node_id, &intent.replacement);
            let seen = self.observe(versions.layout_version.or(versions.base_layout_version)).await;
            let step = self.swap(&seen).step(&intent);
            let step = step.map_err(|waits| self.refusal(&waits, &seen, old, ""))?;
            intent = step.intent;
            let node = intent.replacement.new_node_id.unwrap_or(self.target.node);
            self.session.update(|record| {
                remember(record, &seen, Time::new(Timestamp::now()));
                fetched::count(&mut record.fetched, &seen);
                if let Some(Replacing { node: recorded, swap, .. }) = &mut record.replacing {
                    (*recorded, *swap) = (node, (step.stage != Stage::Settled).then(|| intent.clone()));
                }
            })?;
            if step.stage == Stage::Settled {
                let version = seen.garage.core.as_ref().map_or_default(|core| core.layout.version);
                self.screen.say(Some(format!(
                    "Node {} has the role, and layout version {version} has settled.",
                    node.short()
                )));
                return Ok(());
            }
            let mut waits = step.why;
            let garage = Endpoints::new(seen.http(&self.session.http), seen.endpoints());
            let mut is_refused = false;
            for action in &step.actions {
                let why = match garage.perform(action).await {
                    Outcome::Executed(_) => continue,
                    Outcome::NotExecuted(why) => why.to_string(),
                    Outcome::Unknown(why) => why,
                };
                (waits.1, is_refused) = (format!("{} (last call: {why})", waits.1), true);
                break;
            }
            // Only this command settles the layout, so it waits for nodes that are down.
            let resumes = match waits.0 {
                Reason::Settling | Reason::SettlingBlocked => true,
                reason => reason == Reason::Applying && !is_refused,
            };
            if resumes {
                timer = PreconditionTimer::default();
            } else if timer.is_over(waits.0, &seen, old) {
                if step.stage == Stage::NotBegun {
                    self.session.update(|record| record.replacing = None)?;
                }
                return Err(self.refusal(&waits, &seen, old, ""));
            }
            self.screen.show(format!("{}\n", waits.1));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// If the administrator is told to move the role, the state file notes it: afterwards, Garage no longer shows whose role it was.
    fn refusal(&mut self, waits: &Waits, seen: &Observation, old: NodeId, prefix: &str) -> Failure {
        let refusal = refusal::explain(waits, self.factor, &seen.garage, old, &self.target);
        let mut what = format!("{prefix}{}", refusal.text);
        if refusal.is_manual && !self.args.dry_run {
            let saved = self.session.update(|record| {
                remember(record, seen, Time::new(Timestamp::now()));
                record.manual_swaps.insert(self.target.node, old);
            });
            what.extend(saved.err().map(|failure| format!("\nAlso: {}", failure.what)));
        }
        Failure::with(code::ACT, what)
    }
}
