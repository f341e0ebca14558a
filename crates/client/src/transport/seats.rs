//! What a connection knows of its room for subscriptions, and the transfers that occupy that room.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Mutex, watch};

/// The number of further subscriptions that the server has accepted.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Measurement {
    pub(crate) room: usize,
    /// Whether the server has rejected more.
    pub(crate) is_limit: bool,
    /// A running measurement can occupy all room.
    pub(crate) is_running: bool,
}

#[derive(Debug, Default)]
pub(crate) struct SubscriptionRoom {
    pub(crate) measurement: watch::Sender<Measurement>,
    pub(crate) restores: Seats,
    pub(crate) snapshots: Seats,
}

/// Counts the running transfers of one kind.
#[derive(Debug, Default)]
pub(crate) struct Seats {
    taken: Arc<AtomicUsize>,
    /// Transfers begin in order.
    pub(crate) queue: Mutex<()>,
}

/// The right to have the subscriptions of one transfer, until this is dropped.
#[derive(Debug)]
pub struct Seat {
    taken: Arc<AtomicUsize>,
    /// Whether another transfer had to end first.
    pub(crate) has_waited: bool,
}

impl Seats {
    pub(crate) fn taken(&self) -> usize {
        self.taken.load(Ordering::Relaxed)
    }

    pub(crate) fn take(&self, has_waited: bool) -> Seat {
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
