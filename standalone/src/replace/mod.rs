//! `garage-holdfast replace`: brings a node back after a disk was replaced, and proves the cluster (R26 to R29).
//!
//! `target` finds the process and the cluster, and `case` works out what happened. After one confirmation the plan is saved in the
//! state file. `swap` then moves the role if the identity is new, and the proof of `verify` refills the node.

pub(crate) mod case;
mod refusal;
mod swap;
mod target;
mod text;

use std::pin::pin;
use std::time::{Duration, Instant};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::FullyReplicatedReason as Reason;
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::shell::quote;
use holdfast_reconciler::observe::evaluate::{Disk, Room};
use holdfast_reconciler::observe::{Core, evaluate};
use holdfast_reconciler::operations::maintenance::refill::swap::Intent;
use holdfast_reconciler::operations::proof::{Settings, Timings};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use self::case::Case;
use self::target::Target;
use crate::cli::Replace;
use crate::observation::Observation;
use crate::session::{Session, remember};
use crate::speed::{self, Speed};
use crate::verify::{self, ProofOptions};
use crate::{Failure, causes, confirm, content, fetched, first_proof};
use holdfast_terminal::code;
use holdfast_terminal::screen::Screen;
use holdfast_terminal::style::span;

/// An unmet precondition of the proof must last this long. The nodes need some seconds after a layout change.
const FAILURE_GRACE: Duration = Duration::from_secs(60);

/// A replacement that was confirmed and has not ended, as the state file holds it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Replacing {
    pub address: String,
    /// The identity that is refilled.
    node: NodeId,
    case: Case,
    /// The layout change, until it has settled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    swap: Option<Intent>,
    /// Whether the proof in the state file belongs to this replacement.
    proving: bool,
}

impl Replacing {
    /// Whether only this command can bring it to an end.
    pub(crate) const fn changes_layout(&self) -> bool {
        self.swap.is_some()
    }

    pub(crate) fn unfinished(&self) -> String {
        let risk = if self.changes_layout() {
            ". Until its layout has settled, one more failure may stop the cluster"
        } else if self.case == Case::Running {
            ". If the node is to keep its disk, a successful `garage-holdfast verify` ends the replacement instead"
        } else {
            ""
        };
        format!(
            "the replacement of {} is not finished: run `garage-holdfast replace {}` again{risk}",
            self.address,
            quote(&self.address)
        )
    }
}

/// One run of the command.
struct Job<'a> {
    args: &'a Replace,
    session: Session,
    screen: &'a mut Screen,
    target: Target,
    factor: usize,
    /// Whether this run has said that it connected the new process.
    connected: bool,
}

/// Runs the command until it ends, `--timeout` expires or `stop` completes. Returns the text for standard output.
///
/// # Errors
/// Whatever ends it before the node is refilled and the cluster is proven. Raised worker settings are restored first.
pub async fn run(
    args: &Replace,
    timings: &Timings,
    variable: impl Fn(&str) -> Option<String>,
    screen: &mut Screen,
    stop: impl Future<Output = ()>,
) -> Result<String, Failure> {
    let mut ended = pin!(async {
        let Some(timeout) = args.timeout else {
            stop.await;
            return Failure::with(code::INTERRUPTED, "interrupted");
        };
        match tokio::time::timeout(timeout, stop).await {
            Ok(()) => Failure::with(code::INTERRUPTED, "interrupted"),
            Err(_) => Failure::with(
                code::TIMEOUT,
                format!("timed out after {}", span(timeout.as_secs().cast_signed())),
            ),
        }
    });
    let (mut job, observation) = tokio::select! {
        opened = Box::pin(Job::open(args, timings, variable, screen)) => opened?,
        failure = &mut ended => return Err(Failure { what: format!("{}; this run changed nothing", failure.what), ..failure }),
    };
    let mut result = tokio::select! {
        result = Box::pin(job.work(&observation)) => result,
        failure = &mut ended => Err(failure),
    };
    if let Err(failure) = &mut result {
        match &job.session.record.replacing {
            Some(replacing) if !args.dry_run => {
                failure.what = format!("{}\nNote: {}", failure.what, replacing.unfinished());
            }
            None if [code::INTERRUPTED, code::TIMEOUT].contains(&failure.code) => {
                failure.what.push_str("; the layout was not changed");
            }
            _ => {}
        }
    }
    if !args.dry_run
        && let Some(warning) = Box::pin(speed::restore(&mut job.session, job.screen)).await
    {
        job.screen.say(Some(format!("warning: {warning}")));
        return result.and_then(|text| Err(Failure::with(code::ACT, format!("{text}But {warning}"))));
    }
    result
}

impl<'a> Job<'a> {
    async fn open(
        args: &'a Replace,
        timings: &Timings,
        variable: impl Fn(&str) -> Option<String>,
        screen: &'a mut Screen,
    ) -> Result<(Self, Observation), Failure> {
        let (http, access, target, observation) = target::find(args, &variable).await?;
        let core = verify::reached(&access, &observation)?;
        if core.layout.roles.is_empty() {
            let silent =
                causes::silent(&access, &observation).into_iter().map(|(at, why)| format!(" ({at}: {why})"));
            return Err(Failure::usage(format!(
                "node {} at {} is not connected to a cluster: add one of the other nodes with --nodes{}",
                target.node.short(),
                target.address,
                silent.collect::<String>()
            )));
        }
        verify::refuse_operated(
            core,
            args.ignore_operator_tags,
            "replace the disk with `kubectl holdfast` instead",
        )?;
        let settings = Settings { timings: timings.clone() };
        let mut session = Session::open(&args.flags, http, access, settings, core, variable)?;
        session.accepted_loss.clone_from(&args.accept_metadata_loss);
        let factor = observation.factor.map_or(0, |factor| factor as usize);
        Ok((Self { args, session, screen, target, factor, connected: false }, observation))
    }

    async fn work(&mut self, observation: &Observation) -> Result<String, Failure> {
        let core = verify::reached(&self.session.access, observation)?;
        let resumed = self.resumed(core)?;
        let classify = || {
            case::classify(
                self.target.node,
                self.args.old_identity.as_deref(),
                observation,
                core,
                &self.session.record,
            )
        };
        let case = resumed.as_ref().map_or_else(classify, |replacing| Ok(replacing.case))?;
        self.check_access(observation, core, case)?;
        if self.args.content && case.is_empty() {
            self.screen.say(Some(
                "The node is empty, so --content does not apply. Before you wipe the old disk, run `garage-holdfast verify --content`."
                    .to_owned(),
            ));
        }
        let replacing = match resumed {
            Some(replacing) if self.args.dry_run => {
                return Ok(format!("Dry run: {}.\n", replacing.unfinished()));
            }
            Some(replacing) => {
                self.screen.say(Some(format!("Resuming the replacement of {}.", replacing.address)));
                replacing
            }
            None => {
                let (mut plan, swap) = self.plan(observation, core, case).await?;
                let question = Box::pin(first_proof::question(&self.session, observation, self.screen)).await;
                plan.extend(question.map(|question| format!("\n{question}")));
                if self.args.dry_run {
                    return Ok(format!("{plan}\nDry run: nothing was changed.\n"));
                }
                self.screen.say(Some(plan));
                if !self.args.yes {
                    confirm().await?;
                }
                self.begin(observation, case, swap)?
            }
        };
        if let Some(intent) = replacing.swap {
            self.settle(intent).await?;
        }
        self.refill(case, replacing.proving).await
    }

    /// The saved replacement, if this run continues it.
    fn resumed(&self, core: &Core) -> Result<Option<Replacing>, Failure> {
        let Some(saved) = &self.session.record.replacing else { return Ok(None) };
        let is_here = saved.node == self.target.node;
        if let Some(intent) = &saved.swap {
            let old = intent.replacement.old_node_id;
            // The old disk or a third one may have taken the place of the new one, while no layout was applied.
            let is_void = core.layout.roles.contains_key(&old) && evaluate::settled(core).is_ok();
            if !is_here && is_void {
                return Ok(None);
            }
            if !is_here && saved.address != self.target.address.to_string() {
                return Err(Failure::with(code::ACT, "another node is being replaced"));
            }
        } else if !is_here {
            return Ok(None);
        }
        if let (Case::NewIdentity(old) | Case::Swapped(old), Some(name)) =
            (saved.case, &self.args.old_identity)
            && !case::is_named(old, name)
        {
            let why = format!(
                "--old-identity is {name}, but the identity that is being replaced is {}",
                old.short()
            );
            return Err(Failure::with(code::ACT, why));
        }
        Ok(Some(saved.clone()))
    }

    /// Refuses before any change if a node that the swap or the proof needs cannot be queried.
    fn check_access(&self, observation: &Observation, core: &Core, case: Case) -> Result<(), Failure> {
        let access = &self.session.access;
        let old = match case {
            Case::NewIdentity(old) => Some(old),
            _ => None,
        };
        // A token of the whole cluster opens the new node's page once that node has its role.
        let opens_later = old.is_some() && access.admin_origin.scoped && observation.closed.len() == 1;
        let spared = opens_later.then_some(self.target.node);
        verify::refuse_closed(access, observation, core, old.and(Some(self.target.node)), spared)?;
        if let Some(why) = verify::unasked(access, observation, core, old) {
            return Err(Failure::with(code::UNASKED, why));
        }
        match self.factor {
            0 => Err(Failure::error(
                "no node reports the replication factor on its metrics page; run the same command again",
            )),
            1 => Err(Failure::with(code::ACT, text::ONLY_COPY)),
            _ => Ok(()),
        }
    }

    /// What the command will do, once its preconditions hold.
    async fn plan(
        &mut self,
        observation: &Observation,
        core: &Core,
        case: Case,
    ) -> Result<(String, Option<Intent>), Failure> {
        let Target { address, node, hostname, sizes, .. } = self.target.clone();
        let refused = |why: String| Err(Failure::with(code::ACT, why));
        let old = match case {
            Case::NewIdentity(old) => old,
            Case::Swapped(old) => {
                return Ok((text::plan(&address, node, case), Some(Intent::adopted(old, node))));
            }
            Case::Running | Case::Restarted | Case::Emptied => {
                // The node itself may have started a moment ago, and its peers reconnect within 30 s.
                let down = evaluate::storage_nodes(core)
                    .find(|id| !evaluate::is_up(core, *id) && !observation.met.contains_key(id));
                if let Some(id) = down {
                    let next_step = causes::down(&self.session.access, observation, core, id);
                    return refused(format!(
                        "do not stop or wipe node {}: storage node {} is down: {next_step}",
                        node.short(),
                        id.short()
                    ));
                }
                let content = match (case.is_empty(), self.args.content) {
                    (true, _) => String::new(),
                    (false, true) => "\nBefore that proof, each node reads all of its blocks.".to_owned(),
                    (false, false) => format!("\n{}", content::offer(&self.session, observation, node)),
                };
                return Ok((text::plan(&address, node, case) + &content, None));
            }
        };
        match sizes {
            Some(sizes) if !case::has_metadata(sizes) => {}
            Some(_) => {
                return refused(format!(
                    "node {} at {address} has no role, but has metadata from an earlier one, which could bring deleted objects \
                     back: stop it, empty its metadata_dir and start it again",
                    node.short()
                ));
            }
            None => {
                return refused(format!(
                    "node {} does not report whether its metadata is empty; run the same command again",
                    node.short()
                ));
            }
        }
        let last = self.session.record.asked.get(&old).cloned();
        let known_as = text::known_as(core, old, last.as_deref());
        let hostnames =
            [core.nodes.get(&old).and_then(|state| state.hostname.as_deref()), hostname.as_deref()];
        let is_elsewhere = case::is_elsewhere(hostnames, last.as_deref(), &address.to_string());
        if is_elsewhere && self.args.yes && self.args.old_identity.is_none() {
            return refused(format!(
                "storage node {known_as} is down, but it ran on another machine than {address} and may only be rebooting. If it is \
                 permanently gone, add --old-identity {}",
                old.short()
            ));
        }
        let (intent, role, seen) = self.prepare(old).await?;
        let mut plan =
            text::swap_plan(&address, node, &known_as, &role, seen.garage.core.as_ref().unwrap_or(core));
        if is_elsewhere {
            plan.push_str(
                "\nThe old identity ran on another machine. Continue only if it is permanently gone.",
            );
        }
        if intent.is_none() {
            plan.push_str("\nThe new node is not connected yet. A real run connects it first, and then checks its disks.");
        }
        Ok((plan, intent))
    }

    /// Saves the plan. From here on, the same command resumes without asking.
    fn begin(
        &mut self,
        observation: &Observation,
        case: Case,
        swap: Option<Intent>,
    ) -> Result<Replacing, Failure> {
        let replacing = Replacing {
            address: self.target.address.to_string(),
            node: self.target.node,
            case,
            swap,
            proving: false,
        };
        self.session.update(|record| {
            record.replacing = Some(replacing.clone());
            record.manual_swaps.remove(&replacing.node);
            remember(record, observation, Time::new(Timestamp::now()));
            record.fetched.clear();
            fetched::count(&mut record.fetched, observation);
        })?;
        Ok(replacing)
    }

    /// Proves the cluster, which makes the node fetch its blocks, and controls its speed meanwhile.
    async fn refill(&mut self, case: Case, proving: bool) -> Result<String, Failure> {
        let node =
            self.session.record.replacing.as_ref().map_or(self.target.node, |replacing| replacing.node);
        let mut options = ProofOptions {
            resumes: proving && verify::is_resumable(&self.session.record),
            begun: Instant::now(),
            timeout: None,
            keep_waiting: false,
            failure_grace: FAILURE_GRACE,
            waits: self.args.waits,
        };
        let reads_content = self.args.content && !case.is_empty();
        if reads_content {
            options.resumes &=
                Box::pin(content::scrub(&mut self.session, false, options, self.screen)).await?;
        }
        self.screen.say(Some(verify::introduction(&self.session, options, false)));
        let mut offer = String::new();
        let (mut speed, mut blocks, mut rpc) = (Speed::new(node), 0, self.target.rpc);
        let mut is_full = false;
        let after_each = async |session: &mut Session, seen: &Observation, screen: &mut Screen| {
            session.update(|record| {
                record.replacing.iter_mut().for_each(|replacing| replacing.proving = true);
            })?;
            blocks = seen.backlogs.get(&node).map_or(blocks, |backlog| backlog.sizes.blocks);
            rpc = rpc.or_else(|| seen.garage.core.as_ref().ok()?.nodes.get(&node)?.addr);
            let state = seen.garage.core.as_ref().ok().and_then(|core| core.nodes.get(&node));
            is_full = state.is_some_and(|state| evaluate::room(state) == Room::None(Disk::Data));
            if !reads_content && !case.is_empty() {
                offer = content::offer(session, seen, node) + "\n";
            }
            let proof = session.record.redundancy.as_ref().and_then(|status| status.verification.as_ref());
            let is_scanned = proof
                .is_some_and(|proof| !proof.phase.is_active() || proof.completed_node_ids.contains(&node));
            speed.step(session, seen, case.is_empty() && !is_scanned, screen).await
        };
        let proven = verify::prove(&mut self.session, options, self.screen, after_each).await;
        let mut outcome = match proven {
            Ok(outcome) => outcome,
            Err((failure, Some(outcome))) if case == Case::Running && failure.code == code::ACT => {
                return Err(self.not_proven_while_running(failure, outcome.reason, is_full));
            }
            Err((failure, _)) => return Err(failure),
        };
        let fetched = self.session.record.fetched.get(&node).map_or(0, |fetched| fetched.total);
        if reads_content {
            outcome.content = Some(Box::pin(content::conclude(&mut self.session, self.screen)).await?);
        }
        self.session.update(|record| record.replacing = None)?;
        let (address, result) = (&self.target.address, outcome.text());
        if case.is_empty() || fetched > blocks / 2 {
            return Ok(format!("{result}{}\n", text::next(address, node, case, rpc)));
        }
        if let Some(refusal) = outcome.content.as_ref().and_then(|it| it.refusal(node, &address.to_string()))
        {
            return Err(refusal);
        }
        let steps = offer + &text::may_replace_now(address, self.factor);
        if case == Case::Running {
            return Err(Failure::with(
                code::ACT,
                format!("{address} still has its data, so nothing was replaced yet.\n{result}{steps}"),
            ));
        }
        Ok(format!(
            "{result}{address} has all of its blocks. If its disk is already replaced, you may discard the old one and start on the \
             next node.\nIf not: {steps}\n"
        ))
    }

    /// The proof has stopped for this reason, and nothing shows that the node's disk was replaced.
    fn not_proven_while_running(&mut self, mut failure: Failure, reason: &str, is_full: bool) -> Failure {
        // A new disk helps with neither, and would be one copy less.
        let is_loss = [Reason::MetadataMayBeLost, Reason::BlockErrors].iter().any(|it| it.as_str() == reason);
        if !is_loss {
            failure.what.push_str(
                "\nIf the failing disk itself prevents the proof, stop Garage on that node, keep its disk unchanged, and run this \
                 command again for the next steps.",
            );
        }
        // No repair was launched, and a full data disk is not a new one, so there is nothing to finish. Any other may be empty.
        if is_full
            && reason == Reason::PreconditionsNotMet.as_str()
            && let Err(unsaved) = self.session.update(|record| record.replacing = None)
        {
            failure.what = format!("{}\nAlso: {}", failure.what, unsaved.what);
        }
        failure
    }
}

async fn confirm() -> Result<(), Failure> {
    match confirm::ask().await {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::with(code::ACT, "not confirmed; the layout was not changed")),
        None => Err(Failure::usage(
            "no answer on standard input: add --yes to continue without asking; the layout was not changed",
        )),
    }
}
