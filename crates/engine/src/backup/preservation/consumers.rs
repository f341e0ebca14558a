//! Finds the messages that a consumer of the running stream has yet to finish, and that its replacement would not receive.

use std::collections::BTreeMap;

use super::pairing::Pairing;
use super::record::read;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::{Consumer, Result};
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_model::internal::{Sequences, filter_patterns};

pub(super) struct Progress<'a> {
    pub(super) running: &'a StreamBackup,
    pub(super) backup: &'a StreamBackup,
    pub(super) pairing: &'a Pairing,
    /// They are from after the snapshot of the running stream.
    pub(super) reports: &'a [ConsumerInfo],
}

impl Progress<'_> {
    /// Clients create short-lived consumers again, and servers reset those of mirrors and sources.
    pub(super) fn find_skipped(
        &self,
        successors: &[Consumer],
        replaced: Option<&str>,
    ) -> Result<BTreeMap<String, u64>> {
        let successors = by_name(successors);
        let saved = by_name(&self.backup.consumers);
        let mut skipped = BTreeMap::new();
        for consumer in &self.running.consumers {
            let name = consumer.name.as_str();
            if consumer.is_short_lived() || consumer.is_sourcing() || replaced == Some(name) {
                continue;
            }
            let successor = successors.get(name);
            let mut passed = self.find_open(consumer);
            if let Some(successor) = successor {
                passed = self.finished_by(successor, &passed);
            }
            if let Some(saved) = saved.get(name).filter(|_| self.has_gone_back()) {
                passed -= self.finished_by(saved, &passed);
            }
            let messages = self.count_matching(consumer, &passed)?;
            if messages > 0 || successor.is_none() {
                skipped.insert(name.to_owned(), messages);
            }
        }
        Ok(skipped)
    }

    /// Only after a rollback can a backup know of work that the running consumer does not. Otherwise that is a replay.
    fn has_gone_back(&self) -> bool {
        self.running.last_sequence() < self.backup.last_sequence()
            || self.pairing.in_place != self.running.scan.live
    }

    /// Returns the messages that a running consumer has not received or not acknowledged, whatever their subjects.
    fn find_open(&self, consumer: &Consumer) -> Sequences {
        let mut open = self.running.scan.live.clone();
        open.remove_range(..=consumer.state.delivered.stream);
        let report = self.reports.iter().find(|info| info.name == consumer.name);
        for (sequence, delivery) in &consumer.state.pending {
            let is_acknowledged = report.is_some_and(|report| {
                report.num_ack_pending == 0 || delivery.sequence <= report.ack_floor.consumer
            });
            if !is_acknowledged {
                open.insert(*sequence);
            }
        }
        open
    }

    /// Returns those messages of the running stream that a consumer of the replacement or of the backup has finished.
    fn finished_by(&self, consumer: &Consumer, messages: &Sequences) -> Sequences {
        let state = &consumer.state;
        let mut finished = messages & &self.pairing.in_place;
        finished.remove_range(state.delivered.stream.saturating_add(1)..);
        finished -= state.pending.keys().collect::<Sequences>();
        let moved = self.pairing.moved.iter().filter(|(before, after)| {
            **after <= state.delivered.stream
                && !state.pending.contains_key(after)
                && messages.contains(**before)
        });
        finished.extend(moved.map(|(before, _)| before));
        finished
    }

    fn count_matching(&self, consumer: &Consumer, messages: &Sequences) -> Result<u64> {
        let filters = filter_patterns(&consumer.config);
        let mut matching = 0;
        read(
            self.running,
            &(messages & &self.running.scan.live),
            |message| {
                matching += u64::from(filters.iter().any(|filter| filter.matches(message.subject)));
            },
        )?;
        Ok(matching)
    }
}

fn by_name(consumers: &[Consumer]) -> BTreeMap<&str, &Consumer> {
    let named = consumers.iter().map(|consumer| (&*consumer.name, consumer));
    named.collect()
}
