//! Rate-limits log lines that any client can cause. The first few of each minute are logged. The rest are counted, and the
//! count is logged with the first line of the next minute.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

const PAUSE: Duration = Duration::from_secs(60);
/// So many of a minute are told one by one.
const EACH: u32 = 10;

/// One kind of line.
#[derive(Debug, Default)]
pub(crate) struct Seldom(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// When the minute began, and how many lines it has.
    minute: Option<Instant>,
    told: u32,
    untold: u64,
}

impl Seldom {
    /// It happened once more: how often since the last line, this time included, or `None` while no line is due.
    pub fn due(&self, now: Instant) -> Option<u64> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.untold += 1;
        if state.minute.is_none_or(|begun| now >= begun + PAUSE) {
            state.minute = Some(now);
            state.told = 0;
        }
        if state.told == EACH {
            return None;
        }
        state.told += 1;
        Some(std::mem::take(&mut state.untold))
    }
}

/// The lines of a server that are told seldom.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    pub failed_accepts: Seldom,
    pub refused_handshakes: Seldom,
    pub silent_connections: Seldom,
    pub stalled_connections: Seldom,
    pub cancelling_connections: Seldom,
    pub refused_requests: Seldom,
    pub refused_reviews: Seldom,
    pub undecided_reviews: Seldom,
    pub unread_reviews: Seldom,
    pub failed_conversions: Seldom,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_are_told_at_once_and_the_rest_of_a_flood_a_minute_later_with_their_number() {
        let (seldom, now) = (Seldom::default(), Instant::now());
        for _ in 0..EACH {
            assert_eq!(seldom.due(now), Some(1));
        }
        for _ in 0..999 {
            assert_eq!(seldom.due(now + PAUSE / 2), None);
        }
        assert_eq!(seldom.due(now + PAUSE), Some(1000));
        assert_eq!(seldom.due(now + PAUSE), Some(1));
    }
}
