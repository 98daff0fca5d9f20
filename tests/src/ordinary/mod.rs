//! A seeded, random test of what administrators, Git tools and Kubernetes ordinarily do to a site.
//!
//! A [`Plan`] names a kind of site and a few actions. Each plan runs on a new site under client load. Afterwards the mistakes are
//! undone and the printed next steps are followed. The test evaluates only what it sees from outside: S3 requests, Garage's Admin
//! API, the disks, and what `kubectl` prints.

mod actions;
mod clients;
mod git;
mod invariants;
mod plan;
mod provisioner;
mod recovery;
mod world;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::{Mutex, RwLock};
use tokio::time::Instant;

use actions::Topic;
pub use invariants::Fault;
pub use plan::Plan;
use world::{Lane, World};

use crate::bed::{self, Bed};
use crate::error::{Error, Result};
use crate::times::sleep;

/// How a plan ended.
#[derive(Debug)]
pub struct Outcome {
    /// What was played.
    pub plan: Plan,
    /// The first fault.
    pub fault: Option<Fault>,
    /// Every command that ran, as a shell script.
    pub script: String,
    /// How long it took, with the start of the site.
    pub took: Duration,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (plan, seconds) = (&self.plan, self.took.as_secs());
        let seed = plan.seed.map_or_default(|seed| format!("seed {seed}, "));
        match &self.fault {
            None => write!(f, "ok ({seed}{seconds} s): {plan}"),
            Some(fault) => write!(
                f,
                "FAILED ({seed}{seconds} s): {plan}\n{fault}\n\nThe commands:\n{}\nTo play them again: make ordinary PLAN='{plan}'\n",
                self.script
            ),
        }
    }
}

/// Plays plans side by side in one test environment, each on Nodes of its own.
pub struct Player {
    bed: Arc<Bed>,
    lanes: Vec<Lane>,
}

impl Player {
    /// Installs the operator, and adds the Nodes for so many sites at once.
    pub async fn new(bed: Arc<Bed>, at_once: usize) -> Result<Self> {
        bed.ensure_operator().await?;
        let operator = Arc::new(RwLock::new(()));
        let mut lanes = Vec::new();
        for name in ('a'..='z').take(at_once.max(1)) {
            lanes.push(Lane::add(&bed, name, operator.clone()).await?);
        }
        Ok(Self { bed, lanes })
    }

    /// Plays each plan, and prints its outcome as soon as it is known. A failure does not stop the others.
    pub async fn play(&self, plans: impl Iterator<Item = Plan> + Send) -> Result<Vec<Outcome>> {
        let plans = Mutex::new(plans);
        let lanes = join_all(self.lanes.iter().map(|lane| self.play_in(lane, &plans))).await;
        Ok(lanes.into_iter().collect::<Result<Vec<_>>>()?.into_iter().flatten().collect())
    }

    /// Fails with the outcome of each plan that has a fault.
    pub async fn check(&self, plans: impl Iterator<Item = Plan> + Send) -> Result<()> {
        verdict(&self.play(plans).await?)
    }

    /// Leaves out one step after another while the same invariant still breaks. Begins no attempt after `within`.
    pub async fn shorten(&self, mut shortest: Outcome, within: Duration) -> Result<Outcome> {
        let deadline = Instant::now() + within;
        let invariant = |outcome: &Outcome| outcome.fault.as_ref().map(|fault| fault.invariant);
        let mut untried = shortest.plan.shorter();
        while !untried.is_empty() && Instant::now() < deadline {
            let batch: Vec<Plan> = untried.drain(..untried.len().min(self.lanes.len())).collect();
            let outcomes = self.play(batch.into_iter()).await?;
            let same = outcomes.into_iter().filter(|outcome| invariant(outcome) == invariant(&shortest));
            if let Some(shorter) = same.min_by_key(|outcome| outcome.plan.steps.len()) {
                untried = shorter.plan.shorter();
                shortest = shorter;
            }
        }
        Ok(shortest)
    }

    async fn play_in(&self, lane: &Lane, plans: &Mutex<impl Iterator<Item = Plan>>) -> Result<Vec<Outcome>> {
        let mut outcomes = Vec::new();
        loop {
            let Some(plan) = plans.lock().await.next() else { return Ok(outcomes) };
            let begun = Instant::now();
            let mut world = World::new(self.bed.clone(), lane.clone(), &plan)?;
            let played = play(&mut world, &plan).await;
            let fault = world.recorder.fault().or_else(|| played.err().map(Fault::of_the_test));
            world.keep_evidence(&bed::beside_the_program("bed-logs").join("ordinary")).await?;
            let outcome = Outcome { plan, fault, script: world.recorder.script(), took: begun.elapsed() };
            println!("{outcome}");
            outcomes.push(outcome);
            world.clear().await?;
        }
    }
}

/// Succeeds if no outcome has a fault.
pub fn verdict(outcomes: &[Outcome]) -> Result<()> {
    let failed: Vec<String> = outcomes
        .iter()
        .filter_map(|outcome| Some(format!("{}\n  {}", outcome.plan, outcome.fault.as_ref()?)))
        .collect();
    if failed.is_empty() {
        return Ok(());
    }
    Err(Error::other(format!("{} of {} plans failed:\n{}", failed.len(), outcomes.len(), failed.join("\n"))))
}

async fn play(world: &mut World, plan: &Plan) -> Result<()> {
    world.begin().await?;
    let taken = take_steps(world, plan).await;
    world.restore_operator().await?;
    taken?;
    if world.recorder.fault().is_none() {
        recovery::recover(world).await?;
    }
    if world.recorder.fault().is_none() {
        let _turn = world.lane.operator.clone().read_owned().await;
        invariants::at_the_end(world).await?;
    }
    Ok(())
}

/// All sites share the operator, so no other plan takes a step while this one disturbs it. An outage lasts for two steps.
async fn take_steps(world: &mut World, plan: &Plan) -> Result<()> {
    let (operator, mut steps_without_operator) = (world.lane.operator.clone(), 0);
    for step in &plan.steps {
        if world.recorder.fault().is_some() {
            break;
        }
        let is_exclusive = world.is_operator_down() || step.is_of(Topic::Operator);
        let _turn = if is_exclusive { None } else { Some(operator.read().await) };
        world.recorder.note(&format!("\n# {step}"));
        world.notice_removal().await?;
        if step.is_request() {
            if world.is_true("Ready").await? && world.healthy_roles().await.is_ok() {
                world.clients()?.expect_service(true);
            }
        } else if !step.is_of(Topic::Trust) {
            world.clients()?.expect_service(false);
        }
        let mut pick = step.pick;
        let pause = *pick.of(&[0, 5, 20]);
        (step.action.run)(world, pick).await?;
        world.pause(pause).await;
        steps_without_operator = if world.is_operator_down() { steps_without_operator + 1 } else { 0 };
        if steps_without_operator > 2 {
            world.restore_operator().await?;
        }
    }
    // The operator gets time to do harm before the mistakes are undone.
    sleep(Duration::from_secs(15)).await;
    Ok(())
}
