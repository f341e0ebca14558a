//! Checks that a stream acknowledges each sequence once. Clients and consumers that remember a sequence otherwise skip or
//! confuse messages, although none is lost.

use std::collections::BTreeMap;

use crate::checker::finding::{CheckReport, FindingKind};
use crate::checker::index::AckedMessage;
use crate::checker::state::{ExpectedState, StreamCheck};
use crate::history::ProbeOutcome;
use lifeboat_archive::model::count;

const PROBE: &str = "the probe message";

impl<'a> StreamCheck<'a> {
    pub(crate) fn check_sequences(&self, report: &mut CheckReport) {
        let stream = self.stream;
        // Histories of format 1 keep their results.
        if stream.account.intended.is_none() && self.is_declared() {
            return;
        }
        let mut holders = BTreeMap::new();
        let (mut reused, probe) = (Vec::new(), self.probe());
        let acknowledged = (stream.acknowledged.iter())
            .filter(|one| one.is_of_workload() || one.has_new_sequence());
        for message in acknowledged.chain(&probe) {
            let sequence = (message.acked_by, message.domain, message.sequence);
            if let Some(earlier) = holders.insert(sequence, message)
                && earlier.key != message.key
                && !self
                    .state
                    .lives
                    .is_renumbered(earlier.sent_event, message.acked_event)
                && !self.is_explained([earlier, message])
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
                earlier.name(),
                later.name()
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
                acked_by: ack.stream.as_deref(),
                domain: ack.domain.as_deref(),
                ..AckedMessage::at((event, 0), PROBE, "", ack.sequence)
            })
        })
    }

    /// Whether two messages have one sequence because of an expected loss, or of a defect that another check reports: one
    /// is lost, or each is on other replicas.
    fn is_explained(&self, messages: [&AckedMessage<'a>; 2]) -> bool {
        let is_stored =
            |message: &AckedMessage<'a>| message.id == PROBE || self.is_kept(message.key);
        let is_lost = |message: &AckedMessage<'a>| {
            self.state.lives.state(message) != ExpectedState::Stored
                || (!is_stored(message)
                    && !self.stream.is_unread()
                    && self.explain(message).is_loss())
        };
        messages.into_iter().any(is_lost) || messages.into_iter().all(is_stored)
    }
}
