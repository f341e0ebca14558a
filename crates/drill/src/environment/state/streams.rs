//! What has happened to single streams and consumers.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

/// The last sequences that mirrors had received when they became ordinary streams.
#[derive(Default)]
pub(crate) struct Promotions(Mutex<BTreeMap<String, u64>>);

impl Promotions {
    pub(crate) fn set(&self, mirror: &str, last_sequence: u64) {
        self.0.lock().insert(mirror.to_owned(), last_sequence);
    }

    /// Remembers that a promoted mirror is a mirror again.
    pub(crate) fn clear(&self, mirror: &str) {
        self.0.lock().remove(mirror);
    }

    pub(crate) fn get(&self, mirror: &str) -> Option<u64> {
        self.0.lock().get(mirror).copied()
    }
}

/// The consumers that did not catch up, so that the drill does not wait for them again.
#[derive(Default)]
pub(crate) struct StuckConsumers(Mutex<BTreeSet<(String, String)>>);

impl StuckConsumers {
    pub(crate) fn add(&self, stream: &str, consumer: &str) {
        let key = (stream.to_owned(), consumer.to_owned());
        self.0.lock().insert(key);
    }

    pub(crate) fn contains(&self, stream: &str, consumer: &str) -> bool {
        let key = (stream.to_owned(), consumer.to_owned());
        self.0.lock().contains(&key)
    }
}
