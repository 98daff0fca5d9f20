//! Measures the machine's CPU load and steal time. A virtual machine can be slowed by its host even when it runs nothing
//! else.

/// What the kernel has counted of all processors since it started.
#[derive(Clone, Copy)]
pub(crate) struct Ticks {
    all: u64,
    idle: u64,
    stolen: u64,
}

/// Shares of the processors' time, in per cent.
pub(crate) struct Shares {
    pub busy: u64,
    /// The part of that which the host of a virtual machine gave to others.
    pub stolen: u64,
}

impl Ticks {
    pub(crate) fn now() -> Self {
        let stat = std::fs::read_to_string("/proc/stat").unwrap();
        // User, nice, system, idle, waiting for a disk, two kinds of interrupts, stolen.
        let ticks: Vec<u64> = stat.split_whitespace().skip(1).take(8).map(|n| n.parse().unwrap()).collect();
        Self { all: ticks.iter().sum(), idle: ticks[3] + ticks[4], stolen: ticks[7] }
    }

    pub(crate) fn shares_since(self) -> Shares {
        let now = Self::now();
        let share = |ticks: u64| 100 * ticks / (now.all - self.all).max(1);
        Shares {
            busy: 100 - share(now.idle.saturating_sub(self.idle)),
            stolen: share(now.stolen.saturating_sub(self.stolen)),
        }
    }
}
