//! Checks atomic batches: each replica and each backup has all messages of a batch in a row, or none.

use std::collections::BTreeMap;

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::AckedMessage;
use crate::checker::state::StreamCheck;

impl StreamCheck<'_> {
    pub(super) fn check_batches(&self, out: &mut Subject<'_>) {
        if self.stream.clients.batches.is_empty() {
            return;
        }
        for (node, replica) in self.replicas {
            let messages = replica.messages.iter();
            let messages = messages.map(|message| (message.id.as_str(), message.sequence));
            self.check_holder(&format!("the replica on {node}"), &messages.collect(), out);
        }
        for (backup, messages) in &self.stream.clients.backups {
            let messages = messages.iter().map(|(id, sequence)| (&**id, *sequence));
            self.check_holder(&format!("backup `{backup}`"), &messages.collect(), out);
        }
    }

    /// `stored` has the sequences of the messages by their ids.
    fn check_holder(&self, holder: &str, stored: &BTreeMap<&str, u64>, out: &mut Subject<'_>) {
        let batches = self.stream.clients.batches.iter();
        let errors: Vec<_> = batches.filter_map(|ids| self.tear(ids, stored)).collect();
        if let Some(first) = errors.first() {
            let torn = errors.len();
            let text = format!("{holder} has {torn} of the atomic batches in parts ({first})");
            out.fail(FindingKind::TornBatch, &text);
        }
    }

    /// Describes what is wrong with a batch.
    fn tear(&self, ids: &[String], stored: &BTreeMap<&str, u64>) -> Option<String> {
        let mut members = (0..).zip(ids);
        let (anchor, first) = members
            .clone()
            .find_map(|(offset, id)| Some((id, stored.get(id.as_str())?.saturating_sub(offset))))?;
        // A promoted mirror can receive the rest of a batch later, one message after the other.
        let is_renumbered =
            |sequence| self.stream.has_tail || self.stream.is_after_promotion(sequence);
        members.find_map(|(offset, id)| {
            let expected = first.saturating_add(offset);
            match stored.get(id.as_str()) {
                Some(found) if *found == expected || is_renumbered(*found) => None,
                Some(found) => Some(format!("{id} is at sequence {found} instead of {expected}")),
                None if self.is_member_removed(id, expected) => None,
                None => Some(format!("{anchor} without {id} at sequence {expected}")),
            }
        })
    }

    /// Whether a step or the stream may have removed a message from this sequence. A loss is no such reason, because it has
    /// to take the whole batch. The publisher may have got no response.
    fn is_member_removed(&self, id: &str, sequence: u64) -> bool {
        let Some((id, sent)) = self.stream.sent.get_key_value(id) else {
            return false;
        };
        let message = AckedMessage::at(sent.event, sent.at_us, id, sent.subject, sequence);
        self.deletion_of(&message).is_some() || self.may_remove(&message)
    }
}
