//! Finds the messages of a replaced stream that a backup lacks.

use std::collections::HashMap;
use std::iter::Peekable;
use std::sync::mpsc;

use super::identity::{MessageId, digest, original_time_ns};
use crate::copies::SOURCE_HEADER;
use lifeboat_archive::{Archive, Message, Result, Sequences, VisitStop};

/// The number of messages of the backup that are read in advance.
const STAMPS_AHEAD: usize = 4096;

/// The messages of a stream.
#[derive(Clone, Copy)]
pub(super) struct Content<'a> {
    pub(super) archive: &'a Archive,
    pub(super) live: &'a Sequences,
}

impl Content<'_> {
    pub(super) fn for_each(self, mut visit: impl FnMut(&Message<'_>)) -> Result<()> {
        self.archive.messages(Some(self.live), &mut |message| {
            visit(message);
            Ok(())
        })
    }
}

/// How far the history of a backup reaches.
#[derive(Debug, Clone, Copy)]
pub(super) struct HistoryEnd {
    pub(super) last_sequence: u64,
    /// Not set if it is unknown.
    pub(super) time_ns: Option<i64>,
    /// The stream had removed a message up to this sequence that the backup lacks. The backup can have left out a later one.
    pub(super) settled_sequence: u64,
}

/// The settings of the restored stream that decide what a newer message is.
#[derive(Debug, Clone, Copy)]
pub(super) struct SelectionRules {
    pub(super) has_sources: bool,
    pub(super) replaces_values: bool,
    pub(super) duplicate_window_ns: u64,
}

/// The sequences of the replaced stream, by what they are to the backup.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// The backup has them at the same sequences.
    pub(super) common: Sequences,
    /// They fit into gaps of the backup.
    pub(super) omitted: Sequences,
    /// They follow the backup.
    pub(super) newer: Sequences,
    /// The stream of the backup had removed them, or has later values of their keys.
    pub(super) outdated: u64,
    /// Sources copy them again.
    pub(super) sourced: u64,
    /// Whether `republish` has added some, which the backup can have at other sequences.
    has_republished: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stamp {
    sequence: u64,
    time_ns: i64,
}

impl Stamp {
    fn of(message: &Message<'_>) -> Self {
        Self {
            sequence: message.sequence,
            time_ns: message.time_ns,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    Common,
    Removed,
    Omitted,
    Newer,
}

/// Walks through the backup, beside the messages of the replaced stream.
struct Classifier<I: Iterator<Item = Stamp>> {
    saved: Peekable<I>,
    previous: Option<Stamp>,
    end: HistoryEnd,
    has_parted: bool,
}

impl<I: Iterator<Item = Stamp>> Classifier<I> {
    fn new(saved: I, end: HistoryEnd) -> Self {
        Self {
            saved: saved.peekable(),
            previous: None,
            end,
            has_parted: false,
        }
    }

    /// A message is of the backup's history if its time lies between those of its neighbors there, and no earlier one is not.
    fn classify(&mut self, message: Stamp) -> Origin {
        while let Some(earlier) = self
            .saved
            .next_if(|saved| saved.sequence < message.sequence)
        {
            self.previous = Some(earlier);
        }
        let next = self.saved.peek().copied();
        if next == Some(message) {
            return Origin::Common;
        }

        let latest_ns = next.map(|next| next.time_ns).or(self.end.time_ns);
        let fits = message.sequence <= self.end.last_sequence
            && next.is_none_or(|next| next.sequence != message.sequence)
            && self.previous.map(|previous| previous.time_ns) <= Some(message.time_ns)
            && Some(message.time_ns) <= latest_ns;
        self.has_parted |= !fits;
        if self.has_parted {
            Origin::Newer
        } else if message.sequence <= self.end.settled_sequence {
            Origin::Removed
        } else {
            Origin::Omitted
        }
    }
}

impl Selection {
    pub(super) fn find(
        backup: Content<'_>,
        end: HistoryEnd,
        replaced: Content<'_>,
        rules: SelectionRules,
    ) -> Result<Self> {
        let mut selection = std::thread::scope(|scope| {
            let (sender, stamps) = mpsc::sync_channel(STAMPS_AHEAD);
            let reading = scope.spawn(move || {
                backup.archive.messages(Some(backup.live), &mut |message| {
                    let sent = sender.send(Stamp::of(message));
                    sent.map_err(|_| VisitStop::EndedEarly)
                })
            });
            let selection =
                Self::classify(Classifier::new(stamps.into_iter(), end), replaced, rules);
            let read = reading.join();
            read.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            selection
        })?;
        if selection.has_republished || selection.has_begun_again(end) {
            selection.remove_known(backup, replaced, rules)?;
        }
        Ok(selection)
    }

    /// Whether newer messages have sequences that the backup has used.
    pub(super) fn has_begun_again(&self, end: HistoryEnd) -> bool {
        self.newer
            .min()
            .is_some_and(|first| first <= end.last_sequence)
    }

    fn classify(
        mut classifier: Classifier<impl Iterator<Item = Stamp>>,
        replaced: Content<'_>,
        rules: SelectionRules,
    ) -> Result<Self> {
        let mut selection = Self::default();
        replaced.for_each(|message| {
            let is_sourced = rules.has_sources && message.header(SOURCE_HEADER).is_some();
            selection.has_republished |= original_time_ns(message) != message.time_ns;
            match classifier.classify(Stamp::of(message)) {
                Origin::Common => drop(selection.common.insert(message.sequence)),
                Origin::Removed => selection.outdated += 1,
                Origin::Omitted => drop(selection.omitted.insert(message.sequence)),
                Origin::Newer if is_sourced => selection.sourced += 1,
                Origin::Newer => drop(selection.newer.insert(message.sequence)),
            }
        })?;
        Ok(selection)
    }

    /// Removes the newer messages that the backup has at other sequences, those that a publisher has repeated after the failure,
    /// and values that are older than the backup's.
    fn remove_known(
        &mut self,
        backup: Content<'_>,
        replaced: Content<'_>,
        rules: SelectionRules,
    ) -> Result<()> {
        let mut index = NewerIndex::default();
        let newer = Content {
            live: &self.newer,
            ..replaced
        };
        newer.for_each(|message| index.add(message, rules))?;

        let (mut duplicates, mut outdated) = (Sequences::new(), Sequences::new());
        backup.for_each(|saved| {
            duplicates.extend(index.find_duplicate(saved, rules));
            outdated.extend(index.find_older_values(saved));
        })?;
        self.outdated += (&outdated - &duplicates).len();
        self.newer -= duplicates | outdated;
        Ok(())
    }
}

#[derive(Default)]
struct NewerIndex {
    by_content: HashMap<MessageId, u64>,
    by_publisher_id: HashMap<u64, Stamp>,
    /// Only for a stream that replaces values.
    by_subject: HashMap<Vec<u8>, Vec<Stamp>>,
}

impl NewerIndex {
    fn add(&mut self, message: &Message<'_>, rules: SelectionRules) {
        let stamp = Stamp {
            sequence: message.sequence,
            time_ns: original_time_ns(message),
        };
        self.by_content
            .insert(MessageId::of(message), stamp.sequence);
        if let Some(id) = publisher_id(message) {
            self.by_publisher_id.entry(id).or_insert(stamp);
        }
        if rules.replaces_values {
            let values = self.by_subject.entry(message.subject.to_vec());
            values.or_default().push(stamp);
        }
    }

    fn find_duplicate(&self, saved: &Message<'_>, rules: SelectionRules) -> Option<u64> {
        let repetition = || {
            let newer = self.by_publisher_id.get(&publisher_id(saved)?)?;
            let is_in_window = newer.time_ns.abs_diff(saved.time_ns) < rules.duplicate_window_ns;
            is_in_window.then_some(newer.sequence)
        };
        let same = self.by_content.get(&MessageId::of(saved));
        same.copied().or_else(repetition)
    }

    fn find_older_values(&self, saved: &Message<'_>) -> impl Iterator<Item = u64> {
        let saved_ns = original_time_ns(saved);
        let values = self.by_subject.get(saved.subject).into_iter().flatten();
        values
            .filter(move |value| value.time_ns < saved_ns)
            .map(|value| value.sequence)
    }
}

/// The payload counts too, because a publisher that numbers its messages can have begun again with its stream.
fn publisher_id(message: &Message<'_>) -> Option<u64> {
    let id = message.header("Nats-Msg-Id")?;
    Some(digest((id, message.subject, message.payload)))
}

#[cfg(test)]
mod tests {
    use super::Origin::{Common, Newer, Omitted, Removed};
    use super::*;

    /// The backup has sequences 3, 4 and 8, each with ten times that as its time. It has left out messages after 5.
    fn classify<const N: usize>(messages: [(u64, i64); N]) -> [Origin; N] {
        let stamp = |(sequence, time_ns)| Stamp { sequence, time_ns };
        let end = HistoryEnd {
            last_sequence: 9,
            time_ns: Some(90),
            settled_sequence: 5,
        };
        let saved = [(3, 30), (4, 40), (8, 80)].map(stamp);
        let mut classifier = Classifier::new(saved.into_iter(), end);
        messages.map(|message| classifier.classify(stamp(message)))
    }

    #[test]
    fn stream_that_continues_the_backup_has_only_later_sequences_to_add() {
        let origins = classify([(1, 10), (4, 40), (5, 50), (6, 60), (8, 80), (12, 120)]);
        assert_eq!(origins, [Removed, Common, Removed, Omitted, Common, Newer]);
    }

    #[test]
    fn stream_that_has_begun_again_has_only_newer_messages() {
        assert_eq!(classify([(1, 200), (3, 210), (9, 220)]), [Newer; 3]);
    }

    #[test]
    fn no_message_after_a_fork_counts_as_removed() {
        let origins = classify([(3, 30), (4, 45), (5, 50)]);
        assert_eq!(origins, [Common, Newer, Newer]);
    }
}
