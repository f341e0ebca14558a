//! Checks the consumers: each received every stored message that its settings select, received none again that it had acknowledged, and
//! ended at the last sequence of the stream.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{CheckReport, FindingKind};
use super::index::EventNumber;
use super::stream_check::StreamCheck;
use lifeboat_archive::model::{ConsumerPosition, Fingerprint, count};

/// The restore of a consumer.
pub(super) struct ConsumerRestore<'a> {
    pub(super) start: EventNumber,
    /// The old consumer can accept acknowledgements until then.
    end: EventNumber,
    /// The position in the backup.
    pub(super) position: &'a ConsumerPosition,
    /// Whether the consumer may have been restored at a later position.
    is_lower_bound: bool,
}

impl StreamCheck<'_> {
    pub(super) fn check_consumer(&self, consumer: &str, report: &mut CheckReport) {
        self.check_redeliveries(consumer, report);
        let account = &self.stream.account;
        if account.is_consumer_deleted(consumer) || account.is_consumer_missing(consumer) {
            return;
        }
        self.check_undelivered(consumer, report);
        self.check_position(consumer, report);
    }

    /// Returns the restores of the consumer: from backups that contain it, and at saved positions.
    pub(super) fn restores_of(&self, consumer: &str) -> Vec<ConsumerRestore<'_>> {
        let restores = self.stream.restores.iter();
        let restores = restores.filter_map(|restore| {
            let (start, positions) = match &restore.outside {
                Some(outside) => (outside.deliveries_from, &*outside.consumers),
                None => (restore.start, self.stream.backup_of(restore)?.consumers),
            };
            Some(ConsumerRestore {
                start,
                end: restore.end.unwrap_or(restore.start),
                position: positions.iter().find(|one| one.name == consumer)?,
                is_lower_bound: restore.outside.is_some(),
            })
        });
        let recreated = self.stream.recreated_consumers.iter();
        let recreated = recreated.filter(|(_, position)| position.name == consumer);
        let recreated = recreated.map(|(event, position)| ConsumerRestore {
            start: *event,
            end: *event,
            position,
            is_lower_bound: false,
        });
        let mut restores: Vec<_> = restores.chain(recreated).collect();
        restores.sort_by_key(|restore| restore.start);
        restores
    }

    /// Checks that no message was delivered again after the consumer's acknowledgement had been confirmed. A
    /// restore, a disk rollback or a power failure can undo acknowledgements, and the redeliveries that follow are correct.
    fn check_redeliveries(&self, consumer: &str, report: &mut CheckReport) {
        let (stream, restores) = (self.stream, self.restores_of(consumer));
        let mut redelivered = Vec::new();
        let deliveries = stream.deliveries.iter();
        for delivery in deliveries.filter(|delivery| delivery.consumer == consumer) {
            let message = delivery.message;
            // Acknowledgements are recorded by id, which messages of other clients can lack or share.
            if self.index.is_foreign(message) {
                continue;
            }
            let acks = stream.acks.get(&(consumer, message.id.as_str()));
            let mut acks = acks.into_iter().flatten();
            let Some(acked) = acks.rfind(|acked| **acked < delivery.event) else {
                continue;
            };
            report.metrics.redelivered += 1;
            let is_undone_by_restore = restores.iter().any(|restore| {
                *acked < restore.end
                    && restore.start < delivery.event
                    && restore.position.must_deliver(message.sequence)
            });
            if !is_undone_by_restore && !self.may_be_undone((*acked, *acked), delivery.event) {
                redelivered.push(message);
            }
        }
        if let Some(first) = redelivered.first() {
            let text = format!(
                "consumer {consumer} of {}: it received {} again that it had acknowledged ({} at sequence {})",
                stream.name,
                count(redelivered.len() as u64, "message"),
                first.id,
                first.sequence
            );
            report.fail(FindingKind::Redelivered, text);
        }
    }

    /// Checks that the consumer received all stored messages. After a restore, it must also receive those again
    /// that were not acknowledged in the backup.
    fn check_undelivered(&self, consumer: &str, report: &mut CheckReport) {
        let (stream, restores) = (self.stream, self.restores_of(consumer));
        let deliveries = stream.deliveries.iter();
        // Messages of a backup can lack an id, or share one.
        let initial = |one: &Fingerprint| stream.settings.is_initial(one).then_some(one.sequence);
        let last_deliveries: BTreeMap<_, EventNumber> = deliveries
            .filter(|delivery| delivery.consumer == consumer)
            .map(|one| ((one.message.id.as_str(), initial(one.message)), one.event))
            .collect();
        let stored: BTreeMap<u64, &Fingerprint> = stream
            .replicas
            .values()
            .flat_map(|replica| &replica.messages)
            .map(|message| (message.sequence, *message))
            .collect();
        // Later messages were stored after the consumer had ended.
        let end = stream.positions.get(consumer);
        let end = end.map_or(u64::MAX, |end| end.last_sequence);
        let is_undelivered = |message: &&&Fingerprint| {
            let last_delivery = last_deliveries.get(&(message.id.as_str(), initial(message)));
            last_delivery.is_none_or(|last| {
                restores.last().is_some_and(|restore| {
                    let key = (consumer, message.id.as_str());
                    let is_acked =
                        stream.acks.contains_key(&key) || stream.unconfirmed_acks.contains(&key);
                    restore.position.must_deliver(message.sequence)
                        && *last < restore.start
                        && !(restore.is_lower_bound && is_acked)
                })
            })
        };
        let stored = stored.range(..=end).map(|(_, message)| message);
        let due = stored.filter(|message| stream.settings.is_due(consumer, message));
        let undelivered: Vec<_> = due.filter(is_undelivered).copied().collect();
        let created = stream.settings.consumers.get(consumer);
        if last_deliveries.is_empty()
            && undelivered.is_empty()
            && created.is_some_and(|one| one.rules.deliver_policy() != "all")
        {
            let name = stream.name;
            let text = format!("consumer {consumer} of {name}: no message came after its start");
            report.mention(FindingKind::OutOfScope, text);
        }
        if let Some(first) = undelivered.first() {
            let text = format!(
                "consumer {consumer} of {}: it never received {} ({} at sequence {})",
                stream.name,
                count(undelivered.len() as u64, "stored message"),
                first.id,
                first.sequence
            );
            match self.excuse_for(consumer, &undelivered) {
                Some(excuse) => {
                    let text = format!("{text}; the deliveries did not arrive, and {excuse}");
                    report.mention(FindingKind::MissedDelivery, text);
                }
                None => report.fail(FindingKind::Undelivered, text),
            }
        }
    }

    /// Checks the final position. At the end of a drill, consumers have acknowledged all messages, so no stored message
    /// must be above the ack floor. The floor can stay below the last sequence of the stream if messages expired.
    fn check_position(&self, consumer: &str, report: &mut CheckReport) {
        let stream = self.stream;
        let name = stream.name;
        let Some(end) = stream.positions.get(consumer) else {
            report.not_checked(format!(
                "consumer {consumer} of {name}: its final position is unknown"
            ));
            return;
        };
        let last_sequences: BTreeSet<u64> = stream
            .replicas
            .values()
            .filter_map(|replica| replica.messages.last())
            .map(|message| message.sequence)
            .collect();
        // If the last messages can have been deleted, only the leader knows the last sequence.
        let has_deletions =
            self.stream_rules.retention.removes_messages() || stream.has_deletions();
        let reported = stream.bounds.filter(|_| has_deletions);
        let reported = reported.map(|(_, last)| last);
        let last_stored = last_sequences.last().copied();
        let last = last_stored.max(reported);
        let Some(last) = last.filter(|last| *last > 0) else {
            report.not_checked(format!(
                "consumer {consumer} of {name}: its position was not checked, because no replica stores a message"
            ));
            return;
        };
        let (delivered, ack_floor) = (end.position.delivered.stream, end.position.ack_floor.stream);
        let rules = stream.settings.consumers.get(consumer).map(|one| one.rules);
        let is_incomplete = match rules {
            None => last_stored.is_some_and(|last| last.min(end.last_sequence) > ack_floor),
            Some(rules) => {
                // Its ack floor stays below a message that it does not deliver again in time.
                let can_miss = rules.gives_up_after().is_some() || rules.redelivers_late();
                let reached = if can_miss { delivered } else { ack_floor };
                let mut stored = stream.replicas.values().flat_map(|one| &one.messages);
                stored.any(|one| {
                    reached < one.sequence
                        && one.sequence <= end.last_sequence
                        && stream.settings.is_due(consumer, one)
                })
            }
        };
        let position = delivered.max(ack_floor);
        if position > last.max(rules.map_or(0, |rules| rules.skipped_sequences())) {
            let text = format!(
                "consumer {consumer} of {name}: its position is {position}, but the last sequence of the stream is \
                 {last}"
            );
            report.fail(FindingKind::Position, text);
        } else if end.undelivered > 0 || is_incomplete {
            let text = format!(
                "consumer {consumer} of {name}: it ended with {} and its ack floor at {ack_floor}, expected {last}",
                count(end.undelivered, "undelivered message")
            );
            report.fail(FindingKind::Position, text);
        }
    }
}
