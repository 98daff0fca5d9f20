//! Rate-limits log lines that any client can cause. The first few of each minute are logged. The rest are counted, and the
//! count is logged with the first line of the next minute.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

const PAUSE: Duration = Duration::from_secs(60);
/// The number of lines that are logged individually in each minute.
const LINES_PER_MINUTE: u32 = 10;

/// One kind of line.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// When the minute began, and how many lines it has.
    minute: Option<Instant>,
    logged: u32,
    untold: u64,
}

impl LogLimiter {
    /// Records an occurrence. Returns the number of occurrences since the last line, including this one, or `None` if no line
    /// is due.
    pub(crate) fn due(&self, now: Instant) -> Option<u64> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.untold += 1;
        if state.minute.is_none_or(|begun| now >= begun + PAUSE) {
            state.minute = Some(now);
            state.logged = 0;
        }
        if state.logged == LINES_PER_MINUTE {
            return None;
        }
        state.logged += 1;
        Some(std::mem::take(&mut state.untold))
    }
}

/// The rate-limited log lines of a server.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    pub failed_accepts: LogLimiter,
    pub refused_handshakes: LogLimiter,
    pub silent_connections: LogLimiter,
    pub stalled_connections: LogLimiter,
    pub cancelling_connections: LogLimiter,
    pub refused_requests: LogLimiter,
    pub refused_reviews: LogLimiter,
    pub undecided_reviews: LogLimiter,
    pub unread_reviews: LogLimiter,
    pub failed_conversions: LogLimiter,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_lines_of_a_flood_are_logged_and_the_rest_are_counted() {
        let (limiter, now) = (LogLimiter::default(), Instant::now());
        for _ in 0..LINES_PER_MINUTE {
            assert_eq!(limiter.due(now), Some(1));
        }
        for _ in 0..999 {
            assert_eq!(limiter.due(now + PAUSE / 2), None);
        }
        assert_eq!(limiter.due(now + PAUSE), Some(1000));
        assert_eq!(limiter.due(now + PAUSE), Some(1));
    }
}
