//! The cores, the free memory and the idle time of this machine.

use std::fs;

/// The number of cores that this process may use.
pub(super) fn cores() -> usize {
    std::thread::available_parallelism().map_or(2, usize::from)
}

/// The memory that is available without swapping. Only Linux reports it.
pub(super) fn free_memory_mib() -> Option<usize> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let mut lines = text.lines();
    let line = lines.find(|line| line.starts_with("MemAvailable:"))?;
    let kib: usize = line.split_whitespace().nth(1)?.parse().ok()?;
    Some(kib >> 10)
}

/// The time of all cores since the machine started, in clock ticks.
#[derive(Debug, Clone, Copy)]
pub(super) struct CpuTimes {
    idle: u64,
    total: u64,
}

impl CpuTimes {
    /// Reads the times. Only Linux reports them.
    pub(super) fn read() -> Option<Self> {
        Self::parse(&fs::read_to_string("/proc/stat").ok()?, cores())
    }

    /// Returns `None` if this process may use only some of the cores, because the idle ones may be others.
    fn parse(stat: &str, usable_cores: usize) -> Option<Self> {
        let mut lines = stat.lines().filter(|line| line.starts_with("cpu"));
        // user, nice, system, idle, iowait, irq, softirq and steal; see proc_stat(5).
        let fields = lines.next()?.split_whitespace().skip(1).take(8);
        let ticks: Vec<u64> = fields.map_while(|field| field.parse().ok()).collect();
        (lines.count() == usable_cores).then_some(Self {
            idle: *ticks.get(3)?,
            total: ticks.iter().sum(),
        })
    }

    /// The share of the time since an earlier reading in which the cores were idle.
    pub(super) fn idle_percent_since(self, earlier: Self) -> Option<u64> {
        let idle = self.idle.checked_sub(earlier.idle)?;
        (100 * idle).checked_div(self.total.checked_sub(earlier.total)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_counts_only_if_all_cores_are_usable() {
        let stat = |sum: &str| format!("cpu  {sum}\ncpu0 1\ncpu1 1\nintr 5\n");
        let earlier = CpuTimes::parse(&stat("10 0 10 100 0 0 0 0 0 0"), 2).unwrap();
        let text = stat("60 0 60 150 30 0 0 20 40 0");
        let later = CpuTimes::parse(&text, 2).unwrap();
        assert_eq!(later.idle_percent_since(earlier), Some(25));
        assert_eq!(later.idle_percent_since(later), None);
        assert!(CpuTimes::parse(&text, 1).is_none());
    }
}
