//! Breaks down the duration of a proof from its status, in the same way for the Garage model and for a real site.

use std::fmt;
use std::time::Duration;

use holdfast_crds::reports::status::{NodeStage, Phase, Redundancy};

/// The duration of one proof, by what it waited for. It is displayed as a row of seconds below [`Self::HEADING`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Spent {
    /// Tables repairs, until the first clean observation.
    pub tables: Duration,
    /// From there to the second one (P7).
    pub gaps: Duration,
    /// Blocks repairs, until their findings are handed over (P8).
    pub blocks: Duration,
    /// The pauses after them (P9).
    pub rests: Duration,
    /// The quiet period (P14).
    pub quiet: Duration,
    /// Everything else, such as waiting for a deferred node.
    pub other: Duration,
}

impl Spent {
    /// The names of the columns.
    pub const HEADING: &str = " tables    gaps  blocks   rests   quiet   other  in all";

    /// Adds time that was spent in this status.
    pub fn add(&mut self, status: Option<&Redundancy>, time: Duration) {
        let verification = status.and_then(|status| status.verification.as_ref());
        let evidence = verification.and_then(|v| v.evidence.as_ref());
        let part = match evidence.and_then(|e| Some((e.node_stage?, e.idle_since))) {
            Some((NodeStage::Tables, None)) => &mut self.tables,
            Some((NodeStage::Tables, Some(_))) => &mut self.gaps,
            Some((NodeStage::Blocks, _)) => &mut self.blocks,
            Some((NodeStage::Pause, _)) => &mut self.rests,
            None if verification.is_some_and(|v| v.phase == Phase::Settling) => &mut self.quiet,
            None => &mut self.other,
        };
        *part += time;
    }

    /// The total.
    pub fn in_all(&self) -> Duration {
        self.parts().iter().sum()
    }

    const fn parts(&self) -> [Duration; 6] {
        [self.tables, self.gaps, self.blocks, self.rests, self.quiet, self.other]
    }
}

impl fmt::Display for Spent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for part in self.parts() {
            write!(f, "{:>7.0} ", part.as_secs_f64())?;
        }
        write!(f, "{:>7.0}", self.in_all().as_secs_f64())
    }
}
