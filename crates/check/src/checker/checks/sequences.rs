//! Checks that a stream acknowledges each sequence once. Clients and consumers that remember a sequence otherwise skip or
//! confuse messages, although none is lost.

use std::collections::BTreeMap;

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::AckedMessage;
use crate::checker::state::{Doubt, ExpectedState, Fate, StreamCheck};
use crate::history::ProbeOutcome;

const PROBE: &str = "the probe message";

impl<'a> StreamCheck<'a> {
    pub(super) fn check_sequences(&self, out: &mut Subject<'_>) {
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
        out.fail_for(
            FindingKind::SequenceReused,
            &reused,
            "sequence",
            |all, (a, b)| {
                let (sequence, a, b) = (b.sequence, a.name(), b.name());
                format!("it acknowledged {all} twice (sequence {sequence} for {a} and for {b})")
            },
        );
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
                ..AckedMessage::at(event, 0, PROBE, "", ack.sequence)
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
                || matches!(
                    self.fate(message),
                    Fate::Lost(_) | Fate::Unknown(Doubt::MajorityUnread | Doubt::UnknownSetting)
                )
        };
        messages.into_iter().any(is_lost) || messages.into_iter().all(is_stored)
    }
}
