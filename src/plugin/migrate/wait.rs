//! `migrate --wait`: repeats the check until a step is due.

use std::ops::ControlFlow::{self, Break, Continue};
use std::time::{Duration, Instant};

use super::{Report, Verdict, plain};
use crate::Failure;
use crate::wait::MAX_OUTAGE;

/// Each check lists many objects, and starts several processes in each Pod.
const INTERVAL: Duration = Duration::from_secs(5);
/// A report that waits has a step only for a fault that usually ends by itself. After this time, that step is due.
const STEP_DUE_AFTER: Duration = Duration::from_secs(90);

/// The last report, and whether it ended the wait before the time ran out.
type End = Result<(Report, bool), Failure>;

/// Returns the first report that needs the administrator. Meanwhile, it prints each new reason to wait.
pub(super) async fn until_due(
    timeout: Option<Duration>,
    mut check: impl AsyncFnMut() -> Result<Report, Failure>,
) -> End {
    let (started, mut wait) = (Instant::now(), Wait { timeout, ..Wait::default() });
    loop {
        match wait.next(check().await, started.elapsed()) {
            Break(end) => return end,
            Continue(reasons) => reasons.iter().for_each(|why| eprintln!("waiting: {}", plain(why))),
        }
        tokio::time::sleep(timeout.map_or(INTERVAL, |it| it.saturating_sub(started.elapsed()).min(INTERVAL)))
            .await;
    }
}

/// All times count from the start of the wait.
#[derive(Default)]
struct Wait {
    timeout: Option<Duration>,
    /// When the last report was read.
    answered: Duration,
    /// When the last one without a step was.
    without_step: Duration,
    reasons: Vec<String>,
}

impl Wait {
    /// Ends the wait, or returns the reasons that are new.
    fn next(&mut self, result: Result<Report, Failure>, now: Duration) -> ControlFlow<End, Vec<String>> {
        let is_over = self.timeout.is_some_and(|it| now >= it);
        let reasons = match result {
            Ok(report) => {
                self.answered = now;
                if report.steps.is_empty() {
                    self.without_step = now;
                }
                let is_due = report.verdict != Verdict::Adopting
                    || !report.found.decisions.is_empty()
                    || now >= self.without_step + STEP_DUE_AFTER;
                if is_due || is_over {
                    return Break(Ok((report, is_due)));
                }
                report.found.pending
            }
            Err(failure)
                if failure.unavailable && now < self.timeout.unwrap_or(self.answered + MAX_OUTAGE) =>
            {
                vec![failure.what]
            }
            Err(failure) => return Break(Err(failure)),
        };
        let known = std::mem::replace(&mut self.reasons, reasons);
        Continue(self.reasons.iter().filter(|it| !known.contains(it)).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migrate::steps::step;

    fn waits(reason: &str) -> Report {
        let mut report = Report::new(Verdict::Adopting, "", Vec::new());
        report.found.pending.push(reason.to_owned());
        report
    }

    /// What a wait does with each result, at its second.
    fn run(timeout: Option<u64>, results: Vec<(u64, Result<Report, Failure>)>) -> Vec<String> {
        let mut wait = Wait { timeout: timeout.map(Duration::from_secs), ..Wait::default() };
        let describe = |(second, result)| match wait.next(result, Duration::from_secs(second)) {
            Continue(reasons) => reasons.concat(),
            Break(Ok((_, is_due))) => if is_due { "due" } else { "timeout" }.to_owned(),
            Break(Err(_)) => "error".to_owned(),
        };
        results.into_iter().map(describe).collect()
    }

    #[test]
    fn it_says_each_reason_once_and_outlasts_only_a_short_outage() {
        let down = || Err(Failure::unavailable("down"));
        let results = vec![(0, Ok(waits("a"))), (600, Ok(waits("a"))), (700, down()), (730, down())];
        assert_eq!(run(None, results), ["a", "", "down", "error"]);
        assert_eq!(run(Some(900), vec![(800, down()), (900, down())]), ["down", "error"]);
        assert_eq!(run(None, vec![(0, Err(Failure::error("forbidden")))]), ["error"]);
    }

    #[test]
    fn it_ends_for_whatever_needs_the_administrator_and_else_at_its_timeout() {
        for verdict in [Verdict::Blocked, Verdict::Ready, Verdict::Complete] {
            assert_eq!(run(Some(0), vec![(0, Ok(Report { verdict, ..waits("a") }))]), ["due"]);
        }
        let mut undecided = waits("a");
        undecided.found.decisions.push("review the buckets".to_owned());
        assert_eq!(run(None, vec![(0, Ok(undecided))]), ["due"]);
        let apart = || Ok(Report { steps: vec![step("Connect them.", Vec::new())], ..waits("b") });
        assert_eq!(run(None, vec![(200, Ok(waits("a"))), (280, apart()), (290, apart())]), ["a", "b", "due"]);
        assert_eq!(run(Some(60), vec![(59, Ok(waits("a"))), (60, Ok(waits("a")))]), ["a", "timeout"]);
    }
}
