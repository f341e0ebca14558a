//! The faults of one direction of a network link.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::wait::pause_for;

/// A limited link sends the bytes of this many parts of a second at once.
const PARTS_PER_SECOND: u64 = 50;
/// An idle link sends the bytes of this time without a wait. Timers are too coarse to wait for each small write.
const BURST: Duration = Duration::from_millis(20);

/// What a proxy does with the bytes in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrafficPolicy {
    Forward,
    /// They wait, like packets that the network drops and the sender repeats.
    Block,
    /// Connections are closed, and new ones are refused.
    Reject,
}

/// How a proxy treats bytes in one direction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TrafficRule {
    pub(crate) policy: TrafficPolicy,
    /// The added latency.
    pub(crate) delay: Duration,
    pub(crate) bandwidth: Option<Bandwidth>,
}

impl TrafficRule {
    /// No fault.
    pub(crate) const HEALTHY: Self = Self {
        policy: TrafficPolicy::Forward,
        delay: Duration::ZERO,
        bandwidth: None,
    };

    /// Whether bytes arrive.
    pub(crate) fn forwards(&self) -> bool {
        self.policy == TrafficPolicy::Forward
    }
}

/// A limit of bytes per second. All connections with a clone of it share the limit.
#[derive(Debug, Clone)]
pub(crate) struct Bandwidth {
    rate: u64,
    /// When the bytes so far will have been sent.
    busy_until: Arc<Mutex<Instant>>,
}

impl PartialEq for Bandwidth {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.busy_until, &other.busy_until)
    }
}

impl Eq for Bandwidth {}

impl Bandwidth {
    pub(crate) fn new(rate: u64) -> Self {
        Self {
            rate: rate.max(1),
            busy_until: Arc::new(Mutex::new(Instant::now())),
        }
    }

    /// Waits until some of these bytes are sent. Returns how many.
    pub(crate) async fn send(&self, bytes: usize) -> usize {
        let most = usize::try_from(self.rate / PARTS_PER_SECOND).unwrap_or(usize::MAX);
        let bytes = bytes.min(most.max(1));
        let takes = Duration::from_nanos((bytes as u64).saturating_mul(1_000_000_000) / self.rate);
        let now = Instant::now();
        let sent = {
            let mut busy = self.busy_until.lock();
            *busy = now.checked_sub(BURST).unwrap_or(now).max(*busy) + takes;
            *busy
        };
        if sent > now {
            pause_for(sent - now).await;
        }
        bytes
    }
}
