//! Raises a node's resync settings during a refill and restores them (R28).
//!
//! The operator's code decides the values. The previous ones are saved in the state file, and shown with the commands that restore
//! them, before anything is changed.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::Refill;
use holdfast_crds::text::shell::quote;
use holdfast_reconciler::garage::{Client, Error};
use holdfast_reconciler::site::runtime::speed::single::{self, Pacer};
use jiff::Timestamp;

use crate::Failure;
use crate::observation::{Observation, observe_once};
use crate::session::Session;
use holdfast_terminal::screen::Screen;

/// Controls the speed of one node.
#[derive(Debug)]
pub(crate) struct Speed {
    node: NodeId,
    pacer: Pacer,
    /// Whether this run has said how to restore the settings.
    announced: bool,
    /// The last failure, which is reported once.
    failure: Option<Error>,
}

impl Speed {
    pub(crate) fn new(node: NodeId) -> Self {
        Self { node, pacer: Pacer::default(), announced: false, failure: None }
    }

    /// One step after an observation. `expected` says that the node lacks blocks that may not be queued yet.
    ///
    /// # Errors
    /// If the state file cannot be written. A failed call only slows the refill, and is repeated in the next step.
    pub(crate) async fn step(
        &mut self,
        session: &mut Session,
        seen: &Observation,
        expected: bool,
        screen: &mut Screen,
    ) -> Result<(), Failure> {
        let (id, previous) = (self.node, session.record.speeds.get(&self.node).cloned());
        let is_needed = previous.is_some() || expected || single::is_behind(&seen.garage, id);
        let Some(met) = seen.met.get(&id).filter(|_| is_needed) else { return Ok(()) };
        let client = seen.http(&session.http).client(&met.endpoint);
        let variables = match client.worker_variables(id).await {
            Ok(variables) => variables,
            Err(error) => {
                self.report(error, screen);
                return Ok(());
            }
        };
        let now = Time::new(Timestamp::now());
        let (refill, set) = self.pacer.step(&seen.garage, id, previous.clone(), &variables, expected, now);
        session.update(|record| match &refill {
            Some(refill) => drop(record.speeds.insert(id, refill.clone())),
            None => drop(record.speeds.remove(&id)),
        })?;
        match (&previous, &refill) {
            (_, Some(refill)) if !self.announced => screen.say(Some(format!(
                "Raising the resync settings of node {} for the refill. They are lowered if clients slow down, and restored \
                 afterwards. If this command is killed, run it again, or restore them with: {}",
                id.short(),
                commands(refill)
            ))),
            (Some(_), None) => screen.say(Some(restored(id))),
            _ => {}
        }
        self.announced = refill.is_some();
        if let Err(error) = apply(&client, id, set).await {
            self.report(error, screen);
        }
        Ok(())
    }

    fn report(&mut self, error: Error, screen: &mut Screen) {
        if self.failure.replace(error) != Some(error) {
            let node = self.node.short();
            screen.say(Some(format!(
                "warning: the resync settings of node {node} are not updated yet: {error}"
            )));
        }
    }
}

async fn apply(client: &Client, id: NodeId, set: Vec<(String, String)>) -> Result<(), Error> {
    for (variable, value) in set {
        client.set_worker_variable(id, &variable, &value).await?;
    }
    Ok(())
}

/// Restores every setting that the state file records as raised. Returns the warning for those that remain.
pub(crate) async fn restore(session: &mut Session, screen: &mut Screen) -> Option<String> {
    if session.record.speeds.is_empty() {
        return None;
    }
    let seen = observe_once(&session.http, &session.access, None, false).await;
    let mut remaining = Vec::new();
    for (id, refill) in session.record.speeds.clone() {
        let restoring = async {
            // Another node passes the calls on.
            let met = seen.met.get(&id).or(seen.met.values().next()).ok_or(Error::Refused)?;
            let client = seen.http(&session.http).client(&met.endpoint);
            apply(&client, id, single::restore(&refill, &client.worker_variables(id).await?)).await
        };
        // The settings of a replaced identity were lost with its disk.
        let is_gone = seen.garage.core.as_ref().is_ok_and(|core| {
            !core.layout.roles.is_empty()
                && !core.layout.roles.contains_key(&id)
                && !seen.met.contains_key(&id)
        });
        match restoring.await {
            Ok(()) => screen.say(Some(restored(id))),
            Err(_) if is_gone => {}
            Err(error) => {
                remaining.push(format!("{} ({error})", left_raised(&refill)));
                continue;
            }
        }
        remaining.extend(
            session.update(|record| drop(record.speeds.remove(&id))).err().map(|failure| failure.what),
        );
    }
    (!remaining.is_empty()).then(|| remaining.join("; "))
}

fn restored(id: NodeId) -> String {
    format!("The resync settings of node {} are restored.", id.short())
}

/// The warning about a record that is still in the state file.
pub(crate) fn left_raised(refill: &Refill) -> String {
    format!(
        "the resync settings of node {} may still be raised for a refill. The next `garage-holdfast replace` or `verify` restores \
         them, or run: {}",
        refill.node_id.short(),
        commands(refill)
    )
}

fn commands(refill: &Refill) -> String {
    let set = refill
        .worker_variables
        .iter()
        .map(|changed| format!("garage worker set {} {}", quote(&changed.name), quote(&changed.before)));
    format!("`{}` on that node", set.collect::<Vec<_>>().join(" && "))
}
