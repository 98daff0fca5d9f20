//! The waiting times of the proof and of a rollout. The operator uses [`Timings::default`]; only the test environment
//! shortens them.

/// The waiting times of the proof and of a rollout, in seconds. The operator uses the defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timings {
    /// The minimum time between the two clean observations of a tables stage. A restarted Garage starts a full sync after 20
    /// s. This is longer, so they cannot both precede that sync.
    pub clean_gap: i64,
    /// Longest pause after a blocks turn.
    pub pause: i64,
    /// A deferred node is retried no sooner than this.
    pub retry: i64,
    /// Grace for a node that is up but missing from the answers in a launched stage.
    pub silence: i64,
    /// A response that is missing for less than this does not restart the quiet period.
    pub late_answer: i64,
    /// A blocks launch is lost only after this ...
    pub lost_launch: i64,
    /// ... and this many reconciles in which the node reported without a new worker.
    pub lost_passes: i32,
    /// After this time, a scan's findings have left the deferred worker even if its queue is not empty.
    pub findings: i64,
    /// Garage's default `rpc_timeout`, used if neither Garage nor the spec provides one.
    pub rpc_timeout: i64,
    /// Margin over 2 x rpcTimeout in the quiet period.
    pub quiet_margin: i64,
    /// The minimum quiet period.
    pub quiet_min: i64,
    /// One anti-entropy interval of the other sites and a margin (scope `Local`).
    pub anti_entropy: i64,
    /// Hold-down after another site's repair.
    pub hold_down: i64,
    /// The minimum offset that a Follower adds to it.
    pub follower_offset_min: i64,
    /// The maximum offset that a Follower adds to it.
    pub follower_offset_max: i64,
    /// Without progress for this long a proof is stalled; also the window of growing block errors.
    pub stalled: i64,
    /// The minimum time between two progress updates.
    pub progress_step: i64,
    /// A node counts as up only this long after its container's start.
    pub settled_start: i64,
    /// The time between announcing a rollout's next member and deleting its Pod. A machine without power is detected as down
    /// within two minutes.
    pub leaves: i64,
    /// An automatic proof starts only on a site that has been steady for this long.
    pub steady: i64,
    /// The minimum time between an automatic proof and the next one that an outage starts.
    pub outage_gap: i64,
    /// After this time, a change of a database is on its disk even without fsync. Linux writes it back within 35 s.
    pub writeback: i64,
}

impl Timings {
    /// The quiet period for this RPC timeout, in seconds. A missing block is reported after two timeouts.
    pub fn quiet_period(&self, rpc_timeout: i64) -> i64 {
        (2 * rpc_timeout + self.quiet_margin).max(self.quiet_min)
    }

    /// Only for test environments in which Garage's `rpc_timeout` is a few seconds. The waits are too short anywhere else.
    pub fn short() -> Self {
        Self {
            clean_gap: 4,
            pause: 3,
            retry: 15,
            silence: 20,
            late_answer: 6,
            lost_launch: 20,
            lost_passes: 3,
            findings: 6,
            rpc_timeout: 7,
            quiet_margin: 6,
            quiet_min: 20,
            anti_entropy: 30,
            hold_down: 20,
            follower_offset_min: 5,
            follower_offset_max: 15,
            stalled: 60,
            progress_step: 5,
            settled_start: 10,
            leaves: 20,
            steady: 5,
            outage_gap: 10,
            writeback: 3,
        }
    }
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            clean_gap: 30,
            pause: 120,
            retry: 600,
            silence: 300,
            late_answer: 60,
            lost_launch: 180,
            lost_passes: 3,
            findings: 30,
            rpc_timeout: 300,
            quiet_margin: 60,
            quiet_min: 670,
            anti_entropy: 720,
            hold_down: 900,
            follower_offset_min: 60,
            follower_offset_max: 600,
            stalled: 1800,
            progress_step: 60,
            settled_start: 10,
            leaves: 150,
            steady: 900,
            outage_gap: 6 * 3600,
            writeback: 60,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seconds after its start at which a Garage process begins a full sync of its own.
    const GARAGE_START_SYNC_SECONDS: i64 = 20;

    #[test]
    fn the_gap_between_clean_observations_is_longer_than_garages_own_start_up_sync_takes_to_begin() {
        assert!(Timings::default().clean_gap > GARAGE_START_SYNC_SECONDS);
    }

    #[test]
    fn the_products_own_waiting_times_are_those_of_the_specification() {
        let t = Timings::default();
        assert_eq!((t.clean_gap, t.pause, t.retry, t.silence, t.late_answer), (30, 120, 600, 300, 60));
        assert_eq!((t.lost_launch, t.lost_passes, t.findings), (180, 3, 30));
        assert_eq!((t.rpc_timeout, t.quiet_margin, t.quiet_min, t.anti_entropy), (300, 60, 670, 720));
        assert_eq!((t.hold_down, t.follower_offset_min, t.follower_offset_max), (900, 60, 600));
        assert_eq!((t.stalled, t.progress_step, t.settled_start, t.leaves), (1800, 60, 10, 150));
        assert_eq!((t.steady, t.outage_gap), (900, 21_600));
    }
}
