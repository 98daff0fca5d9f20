//! Reports how long each test took, and how much of that it spent in watches, pauses and commands that wait.

use std::fmt::Write as _;
use std::future::Future;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

tokio::task_local! {
    static WAITED: Arc<Mutex<Vec<Range<Instant>>>>;
}

/// Awaits something and counts it as a wait of the test that runs.
pub(crate) async fn waiting<T>(what: impl Future<Output = T>) -> T {
    let begun = Instant::now();
    let result = what.await;
    // Outside of a test, waits are not recorded.
    let _ = WAITED
        .try_with(|waited| waited.lock().unwrap_or_else(PoisonError::into_inner).push(begun..Instant::now()));
    result
}

/// The pause between two polls, counted as a wait. A check fails for a test that sleeps outside of a loop.
pub async fn sleep(time: Duration) {
    waiting(tokio::time::sleep(time)).await;
}

/// Lets time pass where time itself is the input: the length of an outage, a timer that must expire, or a window of measurement. A
/// slow machine must not be able to fail the assertion that follows. To give something time to happen, wait for its condition.
pub async fn let_pass(time: Duration) {
    sleep(time).await;
}

/// For how long any of these waits lasted: a test of two sites waits for both at once.
fn covered(waits: &mut [Range<Instant>]) -> Duration {
    waits.sort_by_key(|wait| wait.start);
    let (mut sum, mut counted_until) = (Duration::ZERO, None);
    for wait in waits {
        let from = counted_until.map_or(wait.start, |until| wait.start.max(until));
        sum += wait.end.saturating_duration_since(from);
        counted_until = Some(wait.end.max(from));
    }
    sum
}

/// What each test of a suite took.
#[derive(Default)]
pub(crate) struct Times(Mutex<Vec<(String, Duration, Duration)>>);

impl Times {
    /// Runs a test or a setup step, and records its duration.
    pub(crate) async fn of<T>(&self, name: &str, test: impl Future<Output = T>) -> T {
        let (begun, waited) = (Instant::now(), Arc::new(Mutex::default()));
        let result = WAITED.scope(waited.clone(), test).await;
        let waited = covered(&mut waited.lock().unwrap_or_else(PoisonError::into_inner));
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.push((name.to_owned(), begun.elapsed(), waited));
        result
    }

    /// A line for each: `took <seconds> <of them waited> <suite> <test>`, which `tests/run.sh` collects.
    pub(crate) fn lines(&self, suite: &str) -> String {
        let mut text = String::new();
        for (name, took, waited) in self.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            let _ =
                writeln!(text, "took {:.0} {:.0} {suite} {name}", took.as_secs_f64(), waited.as_secs_f64());
        }
        text
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn waits_at_the_same_time_count_once() {
        let begun = Instant::now();
        let at = |seconds| begun + Duration::from_secs(seconds);
        let mut waits = [at(2)..at(3), at(0)..at(5), at(4)..at(7), at(10)..at(11)];
        assert_eq!(covered(&mut waits), Duration::from_secs(8));
    }

    #[tokio::test]
    async fn a_wait_is_counted_for_the_test_that_waits() {
        let times = Times::default();
        times.of("a", sleep(Duration::from_millis(600))).await;
        times.of("b", tokio::time::sleep(Duration::from_millis(600))).await;
        assert_eq!(times.lines("s"), "took 1 1 s a\ntook 1 0 s b\n");
    }
}
