//! Compares the stored messages with the remaining evidence: what consumers received, the order of upstreams, and the
//! sequences that a promoted mirror or a probe got.
//!
//! These checks run only if no other one has failed. A lost or rebuilt replica causes such differences too, and one defect
//! should not appear as several kinds of findings, because known failures list them.

use std::collections::BTreeMap;

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{EventNumber, StreamIndex};
use crate::checker::state::StreamCheck;
use crate::history::{LossScope, ProbeOutcome, PubAck};
use lifeboat_model::internal::Fingerprint;

/// The stored messages of the workload by id.
type Stored<'a> = BTreeMap<&'a str, &'a Fingerprint>;

impl<'a> StreamCheck<'a> {
    pub(super) fn check_copies(&self, out: &mut Subject<'_>) {
        // Histories of format 1 keep their results.
        if self.stream.account.intended.is_none() {
            return;
        }
        let messages = self.stored();
        let own = messages.filter(|message| !self.index.is_foreign(message));
        let stored: Stored<'a> = own.map(|message| (message.id.as_str(), message)).collect();
        self.compare_deliveries(&stored, out);
        self.check_probe_sequence(&stored, out);
        for upstream in self.upstreams() {
            self.check_promoted_sequences(upstream.stream, &stored, out);
            self.check_source_order(upstream, &stored, out);
        }
    }

    /// Returns the last event until which the stream may have stored a message again, at another sequence or time.
    fn last_rebuild(&self) -> Option<EventNumber> {
        let (index, stream) = (self.index, self.stream);
        let restore = stream.restores.last();
        let restore = restore.map(|restore| restore.end.unwrap_or(EventNumber::MAX));
        // A stream copies from its sources again what a fault has taken from it.
        let may_lose = self.rules.lost != LossScope::Nothing || self.is_sourced();
        let fault = index.faults.last().filter(|_| may_lose);
        let fault = fault.map(|fault| fault.start_event);
        let rollback = index.rollback.filter(|_| may_lose).map(|(event, _)| event);
        let events = [
            restore,
            stream.delete_events.last().copied(),
            stream.failed_back,
            fault,
            rollback,
        ];
        events.into_iter().flatten().max()
    }

    /// Checks that consumers received the stored messages, with the sequence, time and headers that the server gave them.
    fn compare_deliveries(&self, stored: &Stored<'_>, out: &mut Subject<'_>) {
        let rebuild = self.last_rebuild();
        let deliveries = self.stream.deliveries.iter();
        let different: Vec<_> = deliveries
            .filter(|delivery| {
                let id = delivery.message.id.as_str();
                // A message that is published again can get another sequence.
                stored.get(id).is_some_and(|one| *one != delivery.message)
                    && self.stream.settings.has_payloads(delivery.consumer)
                    && rebuild < Some(delivery.event)
                    && self.index.sent(id).all(|sent| sent.event < delivery.event)
            })
            .collect();
        out.report.metrics.altered += different.len() as u64;
        out.fail_for(FindingKind::Altered, &different, "message", |all, first| {
            format!("consumers received {all} with another sequence, timestamp or header than it stores ({first})")
        });
    }

    /// Checks that the sequence of the probe message was new: no stored message has it, and no consumer had reached it.
    fn check_probe_sequence(&self, stored: &Stored<'_>, out: &mut Subject<'_>) {
        for (_, _, outcome) in &self.stream.account.probes {
            let ProbeOutcome::Acknowledged(PubAck {
                sequence,
                stream: None,
                ..
            }) = outcome
            else {
                continue;
            };
            if let Some(message) = stored.values().find(|one| one.sequence == *sequence) {
                let id = &message.id;
                let text = format!(
                    "it acknowledged the probe message at sequence {sequence}, where it stores {id}"
                );
                out.fail(FindingKind::SequenceReused, &text);
                continue;
            }
            for (consumer, end) in &self.stream.positions {
                let position = (end.position.delivered.stream).max(end.position.ack_floor.stream);
                let created = self.stream.settings.consumers.get(consumer);
                let skipped = created.map_or(0, |one| one.rules.skipped_sequences());
                if position >= *sequence && position > skipped {
                    let text = format!(
                        "its position is {position}, but the next message got the sequence {sequence}"
                    );
                    out.consumer(consumer).fail(FindingKind::Position, &text);
                }
            }
        }
    }

    /// Checks that a promoted mirror stores its own messages at the sequences that it acknowledged.
    fn check_promoted_sequences(
        &self,
        upstream: &StreamIndex<'_>,
        stored: &Stored<'_>,
        out: &mut Subject<'_>,
    ) {
        // The last acknowledgement of a message counts.
        let acks: BTreeMap<_, _> = upstream.of_workload().map(|one| (one.id, one)).collect();
        let misplaced = acks.into_iter().filter_map(|(id, ack)| {
            let sequence = stored.get(id)?.sequence;
            let is_own = ack.acked_by == Some(self.stream.name);
            let acked = Some(ack.sequence).filter(|acked| is_own && *acked != sequence)?;
            Some(format!(
                "{id} at sequence {sequence}, acknowledged at {acked}"
            ))
        });
        report_reordered(&misplaced.collect::<Vec<_>>(), out);
    }

    /// Checks that a stream stores the messages of a source in the order in which the source acknowledged them.
    fn check_source_order(&self, origin: Self, stored: &Stored<'_>, out: &mut Subject<'_>) {
        let upstream = origin.stream;
        if !self.is_sourced() || self.stream.settings.routing.is_repeated(upstream.name) {
            return;
        }
        // A restored upstream numbers its messages again, so only those that it still stores are comparable.
        let is_renumbered = self.rules.lost != LossScope::Nothing
            || !upstream.delete_events.is_empty()
            || !upstream.restores.is_empty();
        let acks = upstream.of_workload();
        let acks = acks.filter(|one| !is_renumbered || origin.state.stored.contains(&one.key));
        // A message that was acknowledged twice has two places in the order.
        let mut sequences = BTreeMap::new();
        for message in acks.filter(|one| one.acked_by.is_none()) {
            let sequence = sequences
                .entry(message.id)
                .or_insert(Some(message.sequence));
            sequence.take_if(|sequence| *sequence != message.sequence);
        }
        let pairs = sequences.into_iter();
        let pairs = pairs.filter_map(|(id, sequence)| Some((sequence?, *stored.get(id)?)));
        let ordered: Vec<_> = pairs.collect::<BTreeMap<_, _>>().into_values().collect();
        let misplaced = (ordered.iter().zip(ordered.iter().skip(1)))
            .filter(|(older, newer)| newer.sequence < older.sequence)
            .map(|(older, newer)| {
                format!(
                    "{} at sequence {}, before {}, which is older in {}",
                    newer.id, newer.sequence, older.id, upstream.name
                )
            });
        report_reordered(&misplaced.collect::<Vec<_>>(), out);
    }
}

fn report_reordered(messages: &[String], out: &mut Subject<'_>) {
    out.report.metrics.reordered += messages.len() as u64;
    let text = |all, first: &_| format!("it stores {all} ({first})");
    out.fail_for(FindingKind::Reordered, messages, "reordered message", text);
}
