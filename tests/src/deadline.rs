//! Polling with a deadline, for what cannot be [watched](crate::bed::wait).

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::{Error, Result};
use crate::times::sleep;

/// The end of a wait, and the interval between its polls. It never interrupts a poll.
pub struct Deadline {
    begun: Instant,
    within: Duration,
    interval: Duration,
}

impl Deadline {
    /// Starts the wait now.
    pub fn new(within: Duration, interval: Duration) -> Self {
        Self { begun: Instant::now(), within, interval }
    }

    /// Sleeps until the next poll. After the deadline, it fails with `failure` instead.
    pub async fn pause(&self, failure: impl Display) -> Result<()> {
        if self.begun.elapsed() >= self.within {
            return Err(Error::other(format!("after {:?}: {failure}", self.within)));
        }
        sleep(self.interval).await;
        Ok(())
    }

    /// Repeats an attempt until it succeeds. After the deadline, it fails with the last error.
    pub async fn retry<T, E: Display, F: Future<Output = Result<T, E>>>(
        &self,
        what: &str,
        attempt: impl Fn() -> F,
    ) -> Result<T> {
        loop {
            let failure = match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) => format!("{what}: {error}"),
            };
            self.pause(failure).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::cell::Cell;

    use super::*;

    async fn succeeds_the_third_time(within: Duration) -> Result<u32> {
        let count = Cell::new(0);
        let attempt = async || {
            count.set(count.get() + 1);
            if count.get() == 3 { Ok(3) } else { Err(count.get()) }
        };
        Deadline::new(within, Duration::ZERO).retry("a write", attempt).await
    }

    #[tokio::test]
    async fn an_attempt_is_repeated_only_before_the_deadline() {
        assert_eq!(succeeds_the_third_time(Duration::MAX).await.unwrap(), 3);
        let late = succeeds_the_third_time(Duration::ZERO).await.unwrap_err();
        assert_eq!(late.to_string(), "after 0ns: a write: 1");
    }
}
