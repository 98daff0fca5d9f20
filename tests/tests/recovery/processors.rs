//! How busy the machine is. All nodes share it, so where it is full it is what limits a refill.

/// What the kernel has counted of all processors since it started.
#[derive(Clone, Copy)]
pub struct Ticks {
    all: u64,
    idle: u64,
}

impl Ticks {
    pub fn now() -> Self {
        let stat = std::fs::read_to_string("/proc/stat").unwrap();
        // User, nice, system, idle, waiting for a disk, two kinds of interrupts, stolen.
        let ticks: Vec<u64> = stat.split_whitespace().skip(1).take(8).map(|n| n.parse().unwrap()).collect();
        Self { all: ticks.iter().sum(), idle: ticks[3] + ticks[4] }
    }

    /// In per cent.
    pub fn busy_since(self) -> u64 {
        let now = Self::now();
        100 - 100 * now.idle.saturating_sub(self.idle) / (now.all - self.all).max(1)
    }
}
