//! Completes the atomic batch in which an archive ends.
//!
//! A snapshot can begin while the server stores a batch, and a repair can read single messages of later ones.

use serde_json::{Map, Value};

use super::merge::Repair;
use crate::backup::error::{BackupError, Result};
use crate::backup::save::preflight::fetch_info;
use crate::jetstream::RequestError;
use lifeboat_archive::Sequences;
use lifeboat_archive::model::Retention;

/// How often the messages that were published meanwhile are read, if keys are replaced before they are.
const MAX_ROUNDS: usize = 40;
/// The position of a message in its batch, from 1.
const POSITION: &str = "Nats-Batch-Sequence";

pub(super) fn has_batches(config: &Map<String, Value>) -> bool {
    config.get("allow_atomic") == Some(&Value::Bool(true))
}

impl Repair<'_> {
    pub(super) async fn complete_batches(&mut self) -> Result<()> {
        let Some(last) = self.kept.max().filter(|_| has_batches(&self.config)) else {
            return Ok(());
        };
        match self.add_batches(last).await {
            Err(BackupError::Request {
                source: RequestError::PublishDenied(subject),
                ..
            }) => {
                let is_open = self.fold(false, |is_open, message| {
                    *is_open = message.header(POSITION).is_some()
                        && message.header("Nats-Batch-Commit").is_none();
                    Ok(())
                });
                if is_open.await? {
                    self.additions.saved.report(format!(
                        "the rest of the atomic batch at sequence {last} could not be read; allow this user to \
                         publish to {subject}"
                    ));
                }
                Ok(())
            }
            added => added,
        }
    }

    async fn add_batches(&mut self, last: u64) -> Result<()> {
        let has_keys = Retention::from_config(&self.config).per_subject.is_some()
            && !super::is_queue(&self.config);
        // A repair by key leaves out the other keys of the batches that it reads.
        let mut from = match has_keys {
            true => last.min(self.received.scan.last_sequence),
            false => last,
        };
        let mut to = self.end_of_batch(last).await?;
        if to <= from {
            return Ok(());
        }
        for _ in 0..MAX_ROUNDS {
            let mut range = Sequences::default();
            range.insert_range(from + 1..=to);
            let unread = &range - &self.additions.saved.sequences;
            let found = self.additions.read(unread.clone(), ">").await?;
            self.keep(&range);
            // A key whose message is gone has a newer one, which belongs to a later batch.
            let mut next = to;
            if has_keys && found != unread {
                let now = fetch_info(self.additions.connection, &self.additions.stream).await?;
                next = self.end_of_batch(now.state.last_seq).await?;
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

    /// Leaves out what the added messages have evicted.
    async fn trim_batches(&mut self, has_keys: bool) -> Result<()> {
        let limit = Retention::from_config(&self.config).per_subject;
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
