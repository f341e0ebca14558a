//! Completes the atomic batch in which an archive ends.
//!
//! A snapshot can begin while the server stores a batch, and a repair can read single messages of later ones.

use super::merge::Repair;
use crate::backup::error::Result;
use crate::backup::save::preflight::fetch_info;
use lifeboat_archive::internal::Message;
use lifeboat_model::internal::config::allows_batches;
use lifeboat_model::internal::{RemovalRules, Sequences};

/// How often the messages that were published meanwhile are read, if keys are replaced before they are.
const MAX_ROUNDS: usize = 40;
/// The position of a message in its batch, from 1.
const POSITION: &str = "Nats-Batch-Sequence";

/// Returns the position of a message in its batch, unless it is the last one or in none.
pub(super) fn position_in_open_batch(message: &Message<'_>) -> Option<u64> {
    let position = message.header(POSITION)?.parse().ok();
    position.filter(|_| message.header("Nats-Batch-Commit").is_none())
}

impl Repair<'_> {
    pub(super) async fn complete_batches(&mut self) -> Result<()> {
        let Some(last) = self.kept.max().filter(|_| allows_batches(&self.config)) else {
            return Ok(());
        };
        let Err(error) = self.add_batches(last).await else {
            return Ok(());
        };
        let remedy = error.remedy_of_barred_read().ok_or(error)?;
        if self.open_position(last).await?.is_some() {
            self.additions.saved.report(format!(
                "the rest of the atomic batch at sequence {last} could not be read; {remedy}"
            ));
        }
        Ok(())
    }

    async fn add_batches(&mut self, last: u64) -> Result<()> {
        let has_keys = RemovalRules::of(&self.config).limits.per_subject.is_some()
            && !super::is_queue(&self.config);
        // A repair by key leaves out the other keys of the batches that it reads.
        let mut from = match has_keys {
            true => last.min(self.received.scan.last_sequence),
            false => last,
        };
        let mut to = self.end_of_batch(last).await?;
        if to == last && self.precedes_gap(last).await? {
            if !has_keys {
                return self.drop_evicted_batch(last, to).await;
            } else if self.open_position(last).await?.is_some() {
                to = self.end_of_stream().await?;
            }
        }
        if to <= from {
            return Ok(());
        }
        for _ in 0..MAX_ROUNDS {
            let mut range = Sequences::default();
            range.insert_range(from + 1..=to);
            let unread = &range - &self.additions.saved.sequences;
            let found = self.additions.read(unread.clone(), ">").await?;
            self.keep(&range);
            let mut next = to;
            match has_keys {
                _ if found == unread => {}
                // A key whose message is gone has a newer one, which belongs to a later batch.
                true => next = self.end_of_stream().await?,
                false => self.drop_evicted_batch(last, to).await?,
            }
            if next <= to {
                return self.trim_batches(has_keys).await;
            }
            (from, to) = (to, next);
        }
        self.additions.saved.report(String::from(
            "atomic batches may be incomplete, because their keys were replaced faster than they could be read; \
             pause the publishers and back up again",
        ));
        self.trim_batches(has_keys).await
    }

    /// Returns the position of a kept message in its batch, unless it is the last one or in none. This reads the archive.
    async fn open_position(&self, sequence: u64) -> Result<Option<u64>> {
        let position = self.fold(None, move |position, message| {
            if message.sequence == sequence {
                *position = position_in_open_batch(message);
            }
            Ok(())
        });
        position.await
    }

    /// Whether the stream has removed the message after this one.
    async fn precedes_gap(&self, sequence: u64) -> Result<bool> {
        let (additions, following) = (&self.additions, sequence.saturating_add(1));
        let next = additions
            .connection
            .next_message(&additions.stream, following);
        Ok(match next.await.map_err(additions.failed())? {
            Some(next) => next.sequence > following,
            None => self.last_of_stream().await? > sequence,
        })
    }

    /// Leaves out a batch whose rest can't be read, if its beginning was evicted too. The archive had it up to `last`, and it
    /// ends at `end` or later. The missing jobs of a queue were acknowledged.
    async fn drop_evicted_batch(&mut self, last: u64, end: u64) -> Result<()> {
        if super::is_queue(&self.config) {
            return Ok(());
        }
        if let Some(position) = self.open_position(last).await? {
            let first = last.saturating_sub(position) + 1;
            let mut beginning = Sequences::default();
            beginning.insert_range(first..=last);
            if self.additions.stored_among(beginning).await?.is_empty() {
                self.kept.remove_range(first..=end);
            }
        }
        Ok(())
    }

    async fn last_of_stream(&self) -> Result<u64> {
        let info = fetch_info(self.additions.connection, &self.additions.stream).await?;
        Ok(info.state.last_seq)
    }

    async fn end_of_stream(&self) -> Result<u64> {
        self.end_of_batch(self.last_of_stream().await?).await
    }

    /// Leaves out what the added messages have evicted.
    async fn trim_batches(&mut self, has_keys: bool) -> Result<()> {
        let limit = RemovalRules::of(&self.config).limits.per_subject;
        if let Some(limit) = limit.filter(|_| has_keys) {
            let replaced = self.excess_per_subject(limit).await?;
            self.kept -= replaced;
        }
        self.apply_limits().await
    }

    /// Returns the last stored sequence of the batch that contains a sequence, or else that sequence. Servers respond after
    /// they have stored the whole batch.
    async fn end_of_batch(&self, sequence: u64) -> Result<u64> {
        let (mut inside, mut outside, mut step) = (sequence, None, 1_u64);
        loop {
            let probe = match outside {
                None => inside.saturating_add(step),
                Some(outside) => inside.midpoint(outside),
            };
            if probe <= inside {
                return Ok(inside);
            }
            let additions = &self.additions;
            let next = additions.connection.next_message(&additions.stream, probe);
            let member = next.await.map_err(additions.failed())?.filter(|next| {
                let position = next.header(POSITION).and_then(|text| text.parse().ok());
                position.is_some_and(|position| next.sequence.saturating_sub(position) < sequence)
            });
            match member {
                Some(member) => {
                    (inside, step) = (member.sequence.max(probe), step.saturating_mul(2))
                }
                None => outside = Some(probe),
            }
        }
    }
}
