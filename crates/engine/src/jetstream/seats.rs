//! What a connection knows of its room for subscriptions, and the transfers that occupy that room.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Mutex, watch};

/// The number of further subscriptions that the server has accepted.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Measurement {
    pub(super) room: usize,
    /// Whether the server has rejected more.
    pub(super) is_limit: bool,
    /// A running measurement can occupy all room.
    pub(super) is_running: bool,
}

#[derive(Debug, Default)]
pub(super) struct SubscriptionRoom {
    pub(super) measurement: watch::Sender<Measurement>,
    pub(super) restores: Seats,
    pub(super) snapshots: Seats,
}

/// Counts the running transfers of one kind.
#[derive(Debug, Default)]
pub(super) struct Seats {
    taken: Arc<AtomicUsize>,
    /// Transfers begin in order.
    pub(super) queue: Mutex<()>,
}

/// The right to have the subscriptions of one transfer, until this is dropped.
#[derive(Debug)]
pub(crate) struct Seat {
    taken: Arc<AtomicUsize>,
    /// Whether another transfer had to end first.
    pub(super) has_waited: bool,
}

impl Seats {
    pub(super) fn taken(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    pub(super) fn take(&self, has_waited: bool) -> Seat {
        self.taken.fetch_add(1, Ordering::Relaxed);
        Seat {
            taken: Arc::clone(&self.taken),
            has_waited,
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.taken.fetch_sub(1, Ordering::Relaxed);
    }
}
