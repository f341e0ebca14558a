//! Checks that a stream acknowledges each sequence once. Clients and consumers that remember a sequence otherwise skip or
//! confuse messages, although none is lost.

use std::collections::{BTreeMap, BTreeSet};

use super::expectation::ExpectedState;
use super::finding::{CheckReport, FindingKind};
use super::index::{AckedMessage, EventNumber};
use super::message_loss::Absence;
use super::stream_check::StreamCheck;
use crate::history::ProbeOutcome;
use lifeboat_archive::model::count;

const PROBE: &str = "the probe message";

impl<'a> StreamCheck<'a> {
    pub(super) fn check_sequences(&self, report: &mut CheckReport) {
        let stream = self.stream;
        // Histories of format 1 keep their results.
        if stream.account.intended.is_none() {
            return;
        }
        let stored = self.with_successor(stream.stored_ids());
        let mut holders = BTreeMap::new();
        let mut reused = Vec::new();
        for message in stream.acknowledged.iter().copied().chain(self.probe()) {
            let sequence = (&message.ack.stream, &message.ack.domain, message.sequence);
            if let Some(earlier) = holders.insert(sequence, message)
                && earlier.id != message.id
                && !self.may_renumber(earlier.sent_event, message.acked_event)
                && !self.is_explained([&earlier, &message], &stored)
            {
                reused.push((earlier, message));
            }
        }
        if let Some((earlier, later)) = reused.first() {
            let text = format!(
                "stream {}: it acknowledged {} twice (sequence {} for {} and for {})",
                stream.name,
                count(reused.len() as u64, "sequence"),
                later.sequence,
                earlier.id,
                later.id
            );
            report.fail(FindingKind::SequenceReused, text);
        }
    }

    /// The acknowledged probe message. It shows the next sequence of a stream to which no step published after a fault.
    fn probe(&self) -> Option<AckedMessage<'a>> {
        let mut probes = self.stream.account.probes.iter();
        probes.find_map(|&(event, _, outcome)| {
            let ProbeOutcome::Acknowledged(ack) = outcome else {
                return None;
            };
            Some(AckedMessage {
                id: PROBE,
                ack,
                sequence: ack.sequence,
                sent_event: event,
                sent_at_us: 0,
                acked_event: event,
                acked_at_us: 0,
            })
        })
    }

    /// Whether a step restored the stream or created it again between two events.
    pub(super) fn may_renumber(&self, from: EventNumber, to: EventNumber) -> bool {
        let stream = self.stream;
        let mut restores = stream.restores.iter();
        let mut recreations = stream.delete_event.into_iter().chain(stream.failed_back);
        restores.any(|restore| restore.start < to && restore.end.is_none_or(|end| from < end))
            || recreations.any(|event| (from..to).contains(&event))
    }

    /// Whether two messages have one sequence because of an expected loss, or of a defect that another check reports: one
    /// is lost, or each is on other replicas.
    fn is_explained(&self, messages: [&AckedMessage<'_>; 2], stored: &BTreeSet<&str>) -> bool {
        let is_lost = |message: &AckedMessage<'_>| {
            message.id != PROBE
                && !self.stream.is_unread()
                && !stored.contains(message.id)
                && matches!(self.absence_of(message), Absence::Lost { .. })
        };
        let may_be_lost = |message| self.state_after_faults(message) != ExpectedState::Stored;
        let is_stored =
            |message: &AckedMessage<'_>| message.id == PROBE || stored.contains(message.id);
        messages
            .into_iter()
            .any(|one| may_be_lost(one) || is_lost(one))
            || messages.into_iter().all(is_stored)
    }
}
