//! Checks conditional publishes: a stream accepts one only directly after the revision that it expects.
//!
//! A client can have read that revision from a follower, or long ago. So a rejection is never wrong, only an acceptance.

use std::collections::BTreeMap;

use super::replicas::name_of;
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{AckedMessage, Condition};
use crate::checker::state::{ExpectedState, StreamCheck};
use lifeboat_model::internal::RetentionPolicy;

/// A message that the stream has accepted.
#[derive(Debug, Clone, Copy)]
struct Write<'a> {
    id: &'a str,
    subject: &'a str,
    sequence: u64,
    /// Its acknowledgement, if no replica stores it.
    removed: Option<&'a AckedMessage<'a>>,
}

impl<'a> StreamCheck<'a> {
    pub(super) fn check_conditions(&self, out: &mut Subject<'_>) {
        let conditions = &self.stream.clients.conditions;
        if conditions.is_empty() {
            return;
        }
        let mut latest = BTreeMap::new();
        let mut errors = Vec::new();
        for write in self.writes() {
            let previous = latest.insert(write.subject, write);
            if let Some(condition) = conditions.get(write.id) {
                errors.extend(self.violation(write, *condition, previous));
            }
        }
        let text = |all, first: &_| format!("it accepted {all} with a wrong revision ({first})");
        out.fail_for(
            FindingKind::LostUpdate,
            &errors,
            "conditional message",
            text,
        );
    }

    /// Returns the stored messages, and the acknowledged ones that no expected loss has undone, in the order of their
    /// sequences. Those that a promotion may have given other sequences are left out.
    fn writes(&self) -> impl Iterator<Item = Write<'a>> {
        let stream = self.stream;
        let stored = self.stored();
        let stored = stored.map(|message| Write {
            id: name_of(message),
            subject: &message.subject,
            sequence: message.sequence,
            removed: None,
        });
        let acknowledged = (stream.of_workload()).filter(|one| {
            one.acked_by.is_none() && self.state.lives.state(one) == ExpectedState::Stored
        });
        let acknowledged = acknowledged.map(|message| Write {
            id: message.id,
            subject: message.subject,
            sequence: message.sequence,
            removed: Some(message),
        });
        let writes = acknowledged.chain(stored);
        let writes =
            writes.filter(|write| !stream.is_after_promotion(write.sequence) && !stream.has_tail);
        let writes: BTreeMap<_, _> = writes.map(|one| ((one.sequence, one.id), one)).collect();
        writes.into_values()
    }

    /// Describes why a write should have been rejected. `previous` is the one before it on its subject.
    fn violation(
        &self,
        write: Write<'_>,
        condition: Condition,
        previous: Option<Write<'_>>,
    ) -> Option<String> {
        let (Write { id, sequence, .. }, revision) = (write, condition.revision);
        let skipped = previous.filter(|previous| {
            revision < previous.sequence
                && previous.sequence < sequence
                && self.preceded(*previous, write)
        });
        let conditions = &self.stream.clients.conditions;
        match skipped {
            Some(rival) if conditions.get(rival.id) == Some(&condition) => Some(format!(
                "{} at sequence {} and {id} at sequence {sequence} both expected {revision}",
                rival.id, rival.sequence
            )),
            Some(skipped) => Some(format!(
                "{id} at sequence {sequence} expected {revision}, and replaced {} at sequence {}",
                skipped.id, skipped.sequence
            )),
            None => {
                let is_next = revision.checked_add(1) == Some(sequence);
                (!is_next && (!condition.per_subject || revision >= sequence))
                    .then(|| format!("{id} at sequence {sequence} expected {revision}"))
            }
        }
    }

    /// Whether the stream had one message when it accepted another.
    fn preceded(&self, earlier: Write<'_>, later: Write<'_>) -> bool {
        let retention = &self.stream_rules.retention;
        // A limit per subject never removes the last message of its subject.
        let can_vanish = self.stream.has_deletions()
            || retention.policy != RetentionPolicy::Limits
            || [retention.messages, retention.bytes, retention.age_ns] != [None; 3];
        let sent = |write: Write<'_>| self.stream.sent.get(write.id).map_or(0, |sent| sent.event);
        let end = |write: Write<'_>| write.removed.map_or(usize::MAX, |one| one.acked_event);
        let is_same_stream = || {
            let until = end(earlier).max(end(later));
            !self
                .state
                .lives
                .is_renumbered(sent(earlier).min(sent(later)), until)
        };
        match (earlier.removed, later.removed) {
            (None, None) => true,
            (None, Some(_)) => is_same_stream(),
            (Some(_), _) => !can_vanish && is_same_stream(),
        }
    }
}
