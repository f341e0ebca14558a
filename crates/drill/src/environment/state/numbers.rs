//! Numbers that make random content, corruptions and the logs of commands differ.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct Numbers {
    pub(crate) corruptions: Counter,
    pub(crate) objects: Counter,
    pub(crate) commands: Counter,
    pub(crate) orders: Counter,
}

#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    /// The first number is 1.
    pub(crate) fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }
}
