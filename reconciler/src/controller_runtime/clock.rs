//! Checks whether this process's clock can be trusted. It times the waits that end in "safe", and it can be wrong on
//! one machine or jump, for example after a time synchronization or when a virtual machine resumes.

use std::time::Instant;

use jiff::Timestamp;

/// H11: largest accepted difference to the API server's clock, and largest accepted jump, in seconds. Two leaders at both
/// ends of it differ by less than the margin of the proof's quiet period.
pub const TOLERANCE: i64 = 20;

/// The clock's reading at the last check.
#[derive(Debug, Default)]
pub struct Clock {
    last: Option<(Instant, Timestamp)>,
}

impl Clock {
    /// Checks the clock. `now` is its reading at `moment`, and `server` is the API server's time in whole seconds.
    ///
    /// # Errors
    /// A stable message that explains why the clock cannot be trusted in this reconcile.
    pub fn look(
        &mut self,
        moment: Instant,
        now: Timestamp,
        server: Option<Timestamp>,
    ) -> Result<(), &'static str> {
        let last = self.last.replace((moment, now));
        let Some(server) = server else {
            return Err(
                "the API server's responses have no Date header, so this replica cannot check its clock",
            );
        };
        if (now.as_second() - server.as_second()).abs() > TOLERANCE {
            return Err(
                "the clocks of this replica and of the API server are more than 20 s apart: synchronize the clocks of their \
                        machines (NTP)",
            );
        }
        let jumped = last.is_some_and(|(then, showed)| {
            let passed = i64::try_from(moment.saturating_duration_since(then).as_secs()).unwrap_or(i64::MAX);
            (now.as_second() - showed.as_second()).abs_diff(passed) > TOLERANCE.unsigned_abs()
        });
        if jumped { Err("the clock of this replica jumped since the last reconciliation") } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rstest::rstest;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).unwrap_or_default()
    }

    #[rstest]
    #[case::agrees(100, Some(100), Ok(()))]
    #[case::a_little_ahead(120, Some(100), Ok(()))]
    #[case::ahead(121, Some(100), Err("more than 20 s apart"))]
    #[case::behind(79, Some(100), Err("more than 20 s apart"))]
    #[case::no_date(100, None, Err("no Date header"))]
    fn a_clock_is_compared_with_that_of_the_api_server(
        #[case] now: i64,
        #[case] server: Option<i64>,
        #[case] expected: Result<(), &str>,
    ) {
        let found = Clock::default().look(Instant::now(), at(now), server.map(at));
        match expected {
            Ok(()) => assert_eq!(found, Ok(())),
            Err(words) => assert!(found.is_err_and(|why| why.contains(words)), "{found:?}"),
        }
    }

    /// Both run on one machine whose clock is adjusted, which only the monotonic clock reveals.
    #[rstest]
    #[case::forward(700, true)]
    #[case::back(-700, true)]
    #[case::not(0, false)]
    #[case::slewed(15, false)]
    fn a_clock_that_jumps_together_with_the_api_servers_is_not_trusted_for_a_reconcile(
        #[case] by: i64,
        #[case] jumps: bool,
    ) {
        let (mut clock, begun) = (Clock::default(), Instant::now());
        assert_eq!(clock.look(begun, at(0), Some(at(0))), Ok(()));
        let found = clock.look(begun + Duration::from_secs(5), at(5 + by), Some(at(5 + by)));
        assert_eq!(found.is_err(), jumps, "{found:?}");
        assert_eq!(clock.look(begun + Duration::from_secs(10), at(10 + by), Some(at(10 + by))), Ok(()));
    }

    #[test]
    fn a_long_time_without_a_reconcile_is_no_jump() {
        let (mut clock, begun) = (Clock::default(), Instant::now());
        assert_eq!(clock.look(begun, at(0), Some(at(0))), Ok(()));
        assert_eq!(clock.look(begun + Duration::from_secs(5000), at(5000), Some(at(5000))), Ok(()));
    }
}
