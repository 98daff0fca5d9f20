//! What a command does with the plan of a request.

use std::io::IsTerminal as _;

pub(crate) use holdfast_reconciler::site_requests::request::*;

use crate::Failure;
use holdfast_terminal::code;

/// What a command does with its plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// It stores nothing.
    DryRun,
    /// It makes the request, and names the next step.
    Write,
    /// It makes the request, and waits for the outcome.
    WriteAndWait,
}

impl Mode {
    /// From `--dry-run` and `--wait`.
    pub(crate) const fn of(dry_run: bool, wait: bool) -> Self {
        match (dry_run, wait) {
            (true, _) => Self::DryRun,
            (false, false) => Self::Write,
            (false, true) => Self::WriteAndWait,
        }
    }
}

/// The warnings that `current` adds to the plan that was shown, or `None` if that plan may no longer be applied.
///
/// Warnings quote the status, which the operator may change at any time. A new one therefore stops only a request that the user
/// confirmed without it.
pub(crate) fn added_warnings(shown: &Plan, mut current: Plan, was_confirmed: bool) -> Option<Vec<String>> {
    let mut added = std::mem::replace(&mut current.warnings, shown.warnings.clone());
    added.retain(|warning| !shown.warnings.contains(warning));
    (current == *shown && (added.is_empty() || !was_confirmed)).then_some(added)
}

/// Asks on a terminal; without one the answer is no.
pub(crate) fn confirm(plan: &Plan) -> Result<(), Failure> {
    ask(&format!("{}.\n{}", plan.means, plan.cost))
}

/// Says what is at stake and asks whether to continue.
pub(crate) fn ask(stake: &str) -> Result<(), Failure> {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn hold_of(member: &str, warnings: &[&str]) -> Plan {
        Plan {
            key: "hold",
            value: Some(member.to_owned()),
            also: Vec::new(),
            means: String::new(),
            then: String::new(),
            warnings: warnings.iter().map(|&it| it.to_owned()).collect(),
            cost: "",
        }
    }

    #[test]
    fn a_new_warning_stops_only_a_request_that_was_confirmed_without_it() {
        let shown = hold_of("a", &["b is down"]);
        let worse = || hold_of("a", &["b is down", "c is down"]);
        assert_eq!(added_warnings(&shown, worse(), false), Some(vec!["c is down".to_owned()]));
        assert_eq!(added_warnings(&shown, worse(), true), None);
        for was_confirmed in [false, true] {
            assert_eq!(added_warnings(&shown, hold_of("a", &[]), was_confirmed), Some(Vec::new()));
            assert_eq!(added_warnings(&shown, hold_of("c", &["b is down"]), was_confirmed), None);
        }
    }
}
