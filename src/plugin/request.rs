//! What a command does with the plan of a request.

use std::io::IsTerminal as _;

pub use holdfast_reconciler::site_requests::request::*;

use crate::Failure;
use holdfast_terminal::code;

/// What a command does with its plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// It stores nothing.
    DryRun,
    /// It makes the request, and names the next step.
    Write,
    /// It makes the request, and waits for the outcome.
    WriteAndWait,
}

impl Mode {
    /// From `--dry-run` and `--wait`.
    pub const fn of(dry_run: bool, wait: bool) -> Self {
        match (dry_run, wait) {
            (true, _) => Self::DryRun,
            (false, false) => Self::Write,
            (false, true) => Self::WriteAndWait,
        }
    }
}

/// Asks on a terminal; without one the answer is no.
pub fn confirm(plan: &Plan) -> Result<(), Failure> {
    ask(&format!("{}.\n{}", plan.means, plan.cost))
}

/// Says what is at stake and asks whether to continue.
pub fn ask(stake: &str) -> Result<(), Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::with(
            code::ACT,
            "cannot ask for confirmation, because standard input is not a terminal; add --yes, or preview with --dry-run",
        ));
    }
    eprint!("{stake} ");
    if holdfast_terminal::prompt::confirm() == Some(true) {
        Ok(())
    } else {
        Err(Failure::expected(code::ACT, "nothing was changed"))
    }
}
