//! A whole proof of an idle site in model time, reconciled as often as the controller would.

use std::time::Duration;

use holdfast_crds::reports::status::Phase;

use super::invariants::{self, Broken};
use super::world::{World, time};
use crate::controller_runtime::requeue::{ACTIVE, AFTER_ACTION};
use crate::operations::proof::{self, Spent};

/// A proof that takes longer is left where it is.
const LONGEST: Duration = Duration::from_hours(24);

/// When reconciles run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Looks {
    /// Only at a fixed interval.
    Steady,
    /// Also when a wait ends (P23).
    WhenDue,
}

impl World {
    /// Asks for a proof and runs it to its end.
    pub fn timed_proof(&mut self, looks: Looks) -> Result<Spent, Broken> {
        self.request("timed");
        let mut spent = Spent::default();
        loop {
            let previous = self.stored.clone();
            let step = self.calm()?;
            if self.phase() == Phase::Verified || spent.in_all() > LONGEST {
                return Ok(spent);
            }
            let steady = if step.actions.is_empty() { ACTIVE } else { AFTER_ACTION };
            let now = time(self.garage.now);
            let due = proof::next_look(previous.as_ref(), self.stored.as_ref(), now, &self.settings.timings);
            let pause = due.filter(|_| looks == Looks::WhenDue).map_or(steady, |due| due.min(steady));
            spent.add(self.stored.as_ref(), pause);
            self.garage.advance(pause.as_secs().cast_signed());
            invariants::check_garage(self)?;
        }
    }
}
