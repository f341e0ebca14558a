//! Decides how many drills run in parallel, by the servers and the memory that each needs.
//!
//! Drills spend much of their time waiting for timeouts of the servers, so the limit rises while the CPU is idle. Where the
//! idle time is unknown, a fixed limit applies.

mod machine;

use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use parking_lot::Mutex;

use self::machine::{CpuTimes, cores, free_memory_mib};
use lifeboat_drill::internal::scenario::Scenario;

/// With too many busy servers, elections time out. Measured on two cores: with ten per core, drills still had the same
/// results as alone.
const DRILLS: LoadTarget = LoadTarget {
    min_servers_per_core: 6,
    max_servers_per_core: 24,
    idle_percent: 30,
    // Measured: 20 to 80.
    mib_per_server: 100,
};
/// Random drills publish few messages, and their failures count only if they can be repeated.
const RANDOM_DRILLS: LoadTarget = LoadTarget {
    min_servers_per_core: 24,
    max_servers_per_core: 80,
    idle_percent: 8,
    // Measured: 15 on average.
    mib_per_server: 40,
};
/// How often the next drill checks whether it can start.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often the limit changes, by one server per core.
const ADJUST_INTERVAL: Duration = Duration::from_secs(1);
/// Drills get this part of the free memory.
const MEMORY_DIVISOR: usize = 2;

/// How busy drills may keep the machine.
#[derive(Debug, Clone, Copy)]
struct LoadTarget {
    /// The limit at the start, on a busy machine, and if the idle time is unknown.
    min_servers_per_core: usize,
    /// Idle servers can all become busy at once.
    max_servers_per_core: usize,
    /// The limit rises while more than this share of the CPU time is idle, and falls otherwise.
    idle_percent: u64,
    mib_per_server: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResourceCost {
    /// The most servers that run at once.
    pub servers: usize,
    /// The size in MiB of all disks of limited size, which are in memory.
    pub(crate) disks_mib: usize,
}

impl ResourceCost {
    pub fn of(scenario: &Scenario) -> Self {
        let clusters = || scenario.setup.clusters();
        let initial: usize = clusters().map(|cluster| cluster.nodes).sum();
        let servers = initial + scenario.added_nodes();
        let disks = clusters().filter_map(|cluster| cluster.disk_bytes);
        let disk_mib = usize::try_from(disks.max().unwrap_or_default() >> 20);
        let disk_mib = disk_mib.unwrap_or(usize::MAX);
        Self {
            servers,
            disks_mib: servers.saturating_mul(disk_mib),
        }
    }
}

/// The resources that parallel drills share.
#[derive(Debug)]
pub struct ResourcePool {
    /// An explicit number of drills. It overrides the limit by cores, not the one by memory.
    jobs: Option<usize>,
    memory_mib: usize,
    usage: Mutex<Usage>,
    /// Held by the drill that starts next. These locks are fair, so that small drills do not overtake large ones.
    queue: tokio::sync::Mutex<()>,
    low_priority_queue: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct Usage {
    running: Vec<ResourceCost>,
    limit: ServerLimit,
}

/// The number of servers that may run at once.
#[derive(Debug)]
struct ServerLimit {
    target: LoadTarget,
    cores: usize,
    per_core: usize,
    measured_at: Instant,
    times: Option<CpuTimes>,
}

impl ServerLimit {
    fn new(target: LoadTarget, cores: usize) -> Self {
        Self {
            target,
            cores,
            per_core: target.min_servers_per_core,
            measured_at: Instant::now(),
            times: CpuTimes::read(),
        }
    }

    /// Returns whether that many servers may run now.
    fn allows(&mut self, servers: usize) -> bool {
        if self.measured_at.elapsed() >= ADJUST_INTERVAL {
            self.measured_at = Instant::now();
            let earlier = std::mem::replace(&mut self.times, CpuTimes::read());
            let times = self.times.zip(earlier);
            self.adjust(times.and_then(|(now, earlier)| now.idle_percent_since(earlier)));
        }
        servers <= self.per_core * self.cores
    }

    fn adjust(&mut self, idle_percent: Option<u64>) {
        let target = self.target;
        self.per_core = if idle_percent > Some(target.idle_percent) {
            (self.per_core + 1).min(target.max_servers_per_core)
        } else {
            (self.per_core - 1).max(target.min_servers_per_core)
        };
    }
}

/// Reserves resources until it is dropped.
#[derive(Debug)]
pub struct Permit<'a> {
    pool: &'a ResourcePool,
    cost: ResourceCost,
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let running = &mut self.pool.usage.lock().running;
        if let Some(index) = running.iter().position(|cost| *cost == self.cost) {
            running.swap_remove(index);
        }
    }
}

impl ResourcePool {
    /// The resources for at most `jobs` drills. Without a number, the idle CPU time and the free memory decide.
    pub fn for_jobs(jobs: Option<usize>) -> Self {
        Self::new(jobs, ServerLimit::new(DRILLS, cores()))
    }

    /// Like [`ResourcePool::for_jobs`], but keeps the machine busier.
    pub fn for_random_drills(jobs: Option<usize>) -> Self {
        Self::new(jobs, ServerLimit::new(RANDOM_DRILLS, cores()))
    }

    fn new(jobs: Option<usize>, limit: ServerLimit) -> Self {
        let running = Vec::new();
        Self {
            jobs,
            memory_mib: free_memory_mib().map_or(usize::MAX, |mib| mib / MEMORY_DIVISOR),
            usage: Mutex::new(Usage { running, limit }),
            queue: tokio::sync::Mutex::default(),
            low_priority_queue: tokio::sync::Mutex::default(),
        }
    }

    /// Waits for the resources of a drill, in the order of the calls.
    pub async fn acquire(&self, cost: ResourceCost) -> Permit<'_> {
        let _turn = self.queue.lock().await;
        self.reserve_when(cost, || true).await
    }

    /// Like [`ResourcePool::acquire`], whose callers are all served first.
    pub(crate) async fn acquire_with_low_priority(&self, cost: ResourceCost) -> Permit<'_> {
        let _turn = self.low_priority_queue.lock().await;
        let is_queue_empty = || self.queue.try_lock().is_ok();
        self.reserve_when(cost, is_queue_empty).await
    }

    async fn reserve_when(&self, cost: ResourceCost, has_turn: impl Fn() -> bool) -> Permit<'_> {
        while !(has_turn() && self.try_reserve(cost)) {
            pause_for(POLL_INTERVAL).await;
        }
        Permit { pool: self, cost }
    }

    fn try_reserve(&self, cost: ResourceCost) -> bool {
        let Usage { running, limit } = &mut *self.usage.lock();
        let total = |of: fn(&ResourceCost) -> usize| {
            running
                .iter()
                .map(of)
                .fold(of(&cost), usize::saturating_add)
        };
        let servers = total(|one| one.servers);
        let has_cpu = match self.jobs {
            Some(jobs) => running.len() < jobs,
            None => limit.allows(servers),
        };
        let servers_mib = servers * limit.target.mib_per_server;
        let has_memory = total(|one| one.disks_mib).saturating_add(servers_mib) <= self.memory_mib;
        // A drill that needs more than the machine has runs alone.
        let fits = running.is_empty() || (has_cpu && has_memory);
        if fits {
            running.push(cost);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, poll};

    use super::*;

    fn pool_of_eight_servers(jobs: Option<usize>) -> ResourcePool {
        let target = LoadTarget {
            min_servers_per_core: 8,
            max_servers_per_core: 8,
            mib_per_server: 10,
            ..DRILLS
        };
        ResourcePool {
            memory_mib: 1000,
            ..ResourcePool::new(jobs, ServerLimit::new(target, 1))
        }
    }

    fn cost(servers: usize, disks_mib: usize) -> ResourceCost {
        ResourceCost { servers, disks_mib }
    }

    #[tokio::test]
    async fn drills_wait_for_resources() {
        let pool = pool_of_eight_servers(None);
        let first = pool.acquire(cost(5, 100)).await;
        let is_free = |wanted| pool.acquire(wanted).now_or_never().is_some();
        assert!(is_free(cost(3, 100)));
        assert!(!is_free(cost(4, 100)));
        assert!(!is_free(cost(1, 850)));
        drop(first);
        // More than the machine has: it gets everything.
        assert!(is_free(cost(100, 5000)));
    }

    #[tokio::test]
    async fn a_number_of_jobs_overrides_only_the_limit_by_cores() {
        let pool = pool_of_eight_servers(Some(2));
        let acquire = |wanted| pool.acquire(wanted).now_or_never();
        let _first = acquire(cost(7, 100)).unwrap();
        assert!(acquire(cost(1, 950)).is_none());
        let _second = acquire(cost(7, 100)).unwrap();
        assert!(acquire(cost(1, 100)).is_none());
    }

    #[tokio::test]
    async fn drills_with_low_priority_wait_for_all_others() {
        let pool = pool_of_eight_servers(None);
        let _first = pool.acquire(cost(5, 100)).await;
        let mut large = Box::pin(pool.acquire(cost(5, 100)));
        assert!(poll!(&mut large).is_pending());
        let small = || pool.acquire_with_low_priority(cost(1, 100)).now_or_never();
        assert!(small().is_none());
        drop(large);
        assert!(small().is_some());
    }

    #[test]
    fn the_limit_follows_the_idle_time_within_its_bounds() {
        let mut limit = ServerLimit::new(DRILLS, 2);
        let mut after = |times, idle_percent| {
            (0..times).for_each(|_| limit.adjust(idle_percent));
            limit.per_core
        };
        assert_eq!(after(2, Some(90)), DRILLS.min_servers_per_core + 2);
        assert_eq!(after(100, Some(90)), DRILLS.max_servers_per_core);
        assert_eq!(after(1, Some(5)), DRILLS.max_servers_per_core - 1);
        assert_eq!(after(100, None), DRILLS.min_servers_per_core);
    }
}
