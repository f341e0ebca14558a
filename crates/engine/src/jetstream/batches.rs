//! Reads many messages in batches, which cost the server a seventh of single requests.
//!
//! A batch is only a source of bodies. Its replica can be behind, so what it lacks proves nothing. It can also have another
//! history, so a batch counts only between two messages that the leader has too.
//!
//! The leader lists the sequences, and sends what batches lack with `STREAM.MSG.GET`. A consumer is no alternative, because
//! it would change a queue.
//!
//! The backup also compares the total size of the new messages with the leader's, unless older messages were removed
//! since the last point. Without that check, two changes to unusual headers pass unnoticed: a header block without
//! fields is saved as no headers, and an invalid block gets a line break in place of its last two bytes.

use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde_json::json;
use tracing::debug;

use super::connection::Connection;
use super::direct_get::{CONNECT_AGAIN_AFTER, MAX_BATCH_BYTES};
use super::error::{RequestError, Result};
use super::stream::StreamInfo;
use lifeboat_archive::internal::model::StoredMessage;
use lifeboat_archive::internal::{Message, Sequences};

/// Fewer messages are not worth a batch and its checks.
const MIN_MESSAGES: u64 = 16;
const MAX_MESSAGES: u64 = 1000;
const IN_FLIGHT: usize = 8;
/// The number of messages at each end of a batch that are requested until the leader still has one.
const MAX_WITNESSES: usize = 3;
/// The number of batches in a row that may have nothing new. Each can reach another replica.
const MAX_MISSES: usize = IN_FLIGHT;
/// How long a stream is read by single requests after a batch got no response, and after one was denied or wrong.
const SHORT_PAUSE: Duration = Duration::from_secs(5);
const LONG_PAUSE: Duration = Duration::from_secs(3600);

/// Why batches are of no use.
enum Refusal {
    Failed(RequestError),
    /// The leader has another message at this sequence.
    Differs(u64),
}

/// Returns how many messages of this size are requested together. There is room for larger ones.
fn batch_length(message_bytes: u64) -> u64 {
    (MAX_BATCH_BYTES / 2 / message_bytes.max(1)).min(MAX_MESSAGES)
}

impl Connection {
    /// Returns the usual size of a stream's messages, if it can be read in batches.
    pub(crate) fn batched_size(&self, info: &StreamInfo) -> Option<u64> {
        let size = info.state.bytes / info.state.messages.max(1);
        // Servers report their version since they have batches.
        let is_allowed = info.config["allow_direct"] == true && info.reported_version().is_some();
        (is_allowed && batch_length(size) >= MIN_MESSAGES && self.may_batch(info.name()))
            .then_some(size)
    }

    fn may_batch(&self, stream: &str) -> bool {
        let until = self.with_stream(stream, |known| known.unbatched_until);
        until < Some(Instant::now()) && !self.is_meta_lost()
    }

    fn pause_batches(&self, stream: &str, pause: Duration) {
        self.with_stream(stream, |known| {
            known.unbatched_until = Some(Instant::now() + pause)
        });
    }

    /// Stops the batches of a stream, because they have differed from its leader.
    pub(crate) fn distrust_batches(&self, stream: &str) {
        self.pause_batches(stream, LONG_PAUSE);
    }

    /// Reads some of the `wanted` messages, which have about this `size`, while `on_message` returns `true`. The caller has to
    /// ask the leader for the others. Returns why the batches have stopped, if a user should know that.
    ///
    /// # Errors
    /// If the leader can't be asked.
    pub(crate) async fn read_batches(
        &self,
        stream: &str,
        mut wanted: Sequences,
        mut size: u64,
        mut on_message: impl FnMut(&StoredMessage) -> bool,
    ) -> Result<Option<String>> {
        if wanted.len() < MIN_MESSAGES || !self.may_batch(stream) {
            return Ok(None);
        }
        let _link = self.reserve_link(wanted.len().saturating_mul(size)).await;
        let (mut batches, mut window, mut misses) = (FuturesUnordered::new(), 1, 0);
        loop {
            let length = batch_length(size).min(wanted.len());
            if batches.len() < window && length >= MIN_MESSAGES && misses < MAX_MISSES {
                let own: Sequences = wanted.iter().zip(0..length).map(|(one, _)| one).collect();
                wanted -= &own;
                batches.push(async move { (self.checked_batch(stream, &own).await, own) });
                continue;
            }
            let Some((batch, mut own)) = batches.next().await else {
                return Ok(None);
            };
            let (messages, end) = match batch? {
                Ok(batch) => batch,
                Err(refusal) => return Ok(self.refuse(stream, refusal)),
            };
            if !messages.iter().all(&mut on_message) {
                return Ok(None);
            }
            let sizes = messages.iter().map(|one| Message::from(one).stored_bytes());
            match sizes.sum::<u64>().checked_div(messages.len() as u64) {
                Some(average) => (size, window, misses) = (size.midpoint(average), IN_FLIGHT, 0),
                None => misses += 1,
            }
            own.remove_range(..=end);
            wanted |= own;
        }
    }

    fn refuse(&self, stream: &str, refusal: Refusal) -> Option<String> {
        let (pause, reason) = match refusal {
            Refusal::Differs(sequence) => (
                LONG_PAUSE,
                format!("message {sequence} of a batch differs from that of the leader"),
            ),
            Refusal::Failed(error) if error.is_transient() => (SHORT_PAUSE, error.to_string()),
            Refusal::Failed(error) if error.is_rejection() => (LONG_PAUSE, error.to_string()),
            Refusal::Failed(error) => (
                CONNECT_AGAIN_AFTER,
                format!("a second connection has failed: {error}"),
            ),
        };
        debug!(stream, reason, "batches are paused");
        self.pause_batches(stream, pause);
        (pause > SHORT_PAUSE).then_some(reason)
    }

    /// Returns the wanted messages of a batch that the leader confirms, and the sequence up to which it has reached.
    async fn checked_batch(
        &self,
        stream: &str,
        wanted: &Sequences,
    ) -> Result<Result<(Vec<StoredMessage>, u64), Refusal>> {
        let last = json!({ "seq": wanted.max() });
        self.check_link(&format!("STREAM.MSG.GET.{stream}"), &last)
            .await?;
        let (first, count) = (wanted.min().unwrap_or(1), wanted.iter().count());
        let mut messages = match self.direct_batch(stream, first, count).await {
            Ok(messages) => messages,
            Err(error) => return Ok(Err(Refusal::Failed(error))),
        };
        let end = messages.last().map_or(0, |one| one.sequence);
        messages.retain(|one| wanted.contains(one.sequence));
        let witnesses = tokio::try_join!(
            self.find_witness(stream, messages.iter()),
            self.find_witness(stream, messages.iter().rev())
        );
        match witnesses? {
            (Err(refusal), _) | (_, Err(refusal)) => return Ok(Err(refusal)),
            (Ok(Some(first)), Ok(Some(last))) => {
                messages.retain(|one| (first..=last).contains(&one.sequence));
            }
            (Ok(_), Ok(_)) => messages.clear(),
        }
        Ok(Ok((messages, end)))
    }

    /// Compares the first of these messages that the leader still has, and returns its sequence.
    async fn find_witness(
        &self,
        stream: &str,
        messages: impl Iterator<Item = &StoredMessage>,
    ) -> Result<Result<Option<u64>, Refusal>> {
        for message in messages.take(MAX_WITNESSES) {
            let own = self.next_message(stream, message.sequence).await?;
            match own.filter(|own| own.sequence == message.sequence) {
                Some(own) if own == *message => return Ok(Ok(Some(own.sequence))),
                Some(own) => return Ok(Err(Refusal::Differs(own.sequence))),
                None => {}
            }
        }
        Ok(Ok(None))
    }
}
