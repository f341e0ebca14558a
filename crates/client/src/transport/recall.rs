//! Reads and changes the [`Memory`] of a connection.

use std::time::{Duration, Instant};

use super::connection::Connection;
use super::memory::{KnownStream, Memory};

/// How long the comparison of an idle stream's gaps holds. A leader can restart unnoticed.
const CONFIRMED_FOR: Duration = Duration::from_secs(300);

impl Connection {
    pub(crate) fn with_memory<T>(&self, work: impl FnOnce(&mut Memory) -> T) -> T {
        let mut memories = self.cache().memories.lock();
        work(memories.entry(self.api_prefix().to_owned()).or_default())
    }

    pub(crate) fn with_stream<T>(&self, name: &str, work: impl FnOnce(&mut KnownStream) -> T) -> T {
        self.with_memory(|memory| work(memory.streams.entry(name.to_owned()).or_default()))
    }

    /// Adds names of a stream's consumers. Returns whether one is new.
    pub fn remember_consumers<'a>(
        &self,
        stream: &str,
        names: impl Iterator<Item = &'a String>,
    ) -> bool {
        self.with_stream(stream, |known| {
            let before = known.consumers.len();
            for name in names {
                known.consumers.entry(name.clone()).or_default();
            }
            known.consumers.len() > before
        })
    }

    /// Records that the gaps of a stream in this state are those of its backup.
    pub fn confirm_gaps(&self, stream: &str, state: String) {
        let confirmed = (state, self.connect_count(), Instant::now());
        self.with_stream(stream, |known| known.confirmed = Some(confirmed));
    }

    /// Whether [`Connection::confirm_gaps`] was called recently, for the same state.
    pub fn are_gaps_confirmed(&self, stream: &str, state: &str) -> bool {
        self.with_stream(stream, |known| {
            (known.confirmed.as_ref()).is_some_and(|(own, connects, at)| {
                own == state && *connects == self.connect_count() && at.elapsed() < CONFIRMED_FOR
            })
        })
    }
}
