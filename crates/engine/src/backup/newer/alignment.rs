//! Finds out what the messages of a replaced stream are to a backup.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::iter::Peekable;
use std::sync::mpsc;

use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::content::Content;
use crate::backup::undo::{MessageId, digest, original_time_ns};
use crate::copies::SourcePosition;
use lifeboat_archive::internal::{Message, Result, VisitStop};
use lifeboat_model::internal::effects::{Meaning, StreamModel};
use lifeboat_model::internal::{Sequences, publisher_id_of};

/// The number of messages of the backup that are read in advance.
const STAMPS_AHEAD: usize = 4096;

/// How far the history of a backup reaches.
#[derive(Debug, Clone, Copy)]
pub(super) struct HistoryEnd {
    pub(super) last_sequence: u64,
    /// Not set if it is unknown.
    pub(super) time_ns: Option<i64>,
    /// The stream had removed a message up to this sequence that the backup lacks. The backup can have left out a later one.
    pub(super) settled_sequence: u64,
}

/// The sequences of the replaced stream, by what they are to the backup.
#[derive(Debug, Default)]
pub(super) struct Alignment {
    /// The backup has them at the same sequences.
    pub(super) common: Sequences,
    /// The stream of the backup had removed them. The replaced stream is on an old disk, or has got them back.
    pub(super) earlier: Sequences,
    /// The backup has left them out, because they arrived while it ran.
    pub(super) omitted: Sequences,
    /// They follow the backup.
    pub(super) newer: Sequences,
    /// A publisher or a source has sent them again after the loss. Each has the sequence of the first copy in the backup.
    pub(super) repeated: BTreeMap<u64, u64>,
    /// Sequences of the backup, whose messages `republish` has added to the replaced stream.
    pub(super) republished: Sequences,
    /// Whether a message has a sequence that the backup has used for another one.
    pub(super) has_parted: bool,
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

impl HistoryEnd {
    pub(super) fn of(backup: &StreamBackup) -> Self {
        Self {
            last_sequence: backup.scan.last_sequence,
            time_ns: backup.last_time_ns(),
            settled_sequence: backup.settled_sequence(),
        }
    }
}

/// Whether a stream has used sequences of its backup for other messages, or is going to.
pub fn has_parted(backup: &StreamBackup, live: &StreamBackup) -> Result<bool> {
    let (end, model) = (HistoryEnd::of(backup), StreamModel::replacing(None, false));
    let alignment = Alignment::find(Content::of(backup), end, Content::of(live), &model)?;
    Ok(alignment.has_parted || live.last_sequence() < end.last_sequence)
}

impl Alignment {
    pub(super) fn find(
        backup: Content<'_>,
        end: HistoryEnd,
        replaced: Content<'_>,
        model: &StreamModel,
    ) -> Result<Self> {
        let (mut alignment, has_republished) = std::thread::scope(|scope| {
            let (sender, stamps) = mpsc::sync_channel(STAMPS_AHEAD);
            let reading = scope.spawn(move || {
                backup
                    .archive
                    .messages(Some(backup.messages), &mut |message| {
                        let sent = sender.send(Stamp::of(message));
                        sent.map_err(|_| VisitStop::EndedEarly)
                    })
            });
            let classified = Self::classify(Classifier::new(stamps.into_iter(), end), replaced);
            let read = reading.join();
            read.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            classified
        })?;

        let first_newer = alignment.newer.min();
        alignment.has_parted = first_newer.is_some_and(|first| first <= end.last_sequence);
        if has_republished || alignment.has_parted {
            alignment.find_second_copies(backup, replaced, model)?;
        }
        Ok(alignment)
    }

    /// Also returns whether `republish` has added a message.
    fn classify(
        mut classifier: Classifier<impl Iterator<Item = Stamp>>,
        replaced: Content<'_>,
    ) -> Result<(Self, bool)> {
        let (mut alignment, mut has_republished) = (Self::default(), false);
        replaced.for_each(|message| {
            has_republished |= original_time_ns(message) != message.time_ns;
            let class = match classifier.classify(Stamp::of(message)) {
                Origin::Common => &mut alignment.common,
                Origin::Removed => &mut alignment.earlier,
                Origin::Omitted => &mut alignment.omitted,
                Origin::Newer => &mut alignment.newer,
            };
            class.insert(message.sequence);
        })?;
        Ok((alignment, has_republished))
    }

    /// Finds the newer messages that the backup has at other sequences.
    fn find_second_copies(
        &mut self,
        backup: Content<'_>,
        replaced: Content<'_>,
        model: &StreamModel,
    ) -> Result<()> {
        let mut index = NewerIndex::default();
        replaced
            .only(&self.newer)
            .for_each(|message| index.add(message))?;

        // Where order decides what stays, the current message has to remain the last one.
        let can_move_up =
            !model.replaces_messages() && matches!(model.meaning, Meaning::Events | Meaning::Jobs);
        let lacking = backup.messages - &self.common;
        backup.only(&lacking).for_each(|saved| {
            if index.by_content.remove(&MessageId::of(saved)) {
                self.republished.insert(saved.sequence);
            } else if let Some(repetition) = index.take_sourced(saved).or_else(|| {
                let retry = index.take_retry(saved, model.duplicate_window_ns);
                retry.filter(|_| can_move_up)
            }) {
                self.newer.remove(repetition);
                self.repeated.insert(repetition, saved.sequence);
            }
        })
    }
}

#[derive(Default)]
struct NewerIndex {
    by_content: HashSet<MessageId>,
    by_publisher_id: HashMap<u64, Stamp>,
    by_upstream_place: HashMap<u64, u64>,
}

impl NewerIndex {
    fn add(&mut self, message: &Message<'_>) {
        let sequence = message.sequence;
        self.by_content.insert(MessageId::of(message));
        if let Some(id) = publisher_id(message) {
            self.by_publisher_id.entry(id).or_insert(Stamp::of(message));
        }
        if let Some(place) = upstream_place(message) {
            self.by_upstream_place.entry(place).or_insert(sequence);
        }
    }

    fn take_sourced(&mut self, saved: &Message<'_>) -> Option<u64> {
        self.by_upstream_place.remove(&upstream_place(saved)?)
    }

    fn take_retry(&mut self, saved: &Message<'_>, window_ns: u64) -> Option<u64> {
        let id = publisher_id(saved)?;
        let newer = self.by_publisher_id.get(&id)?;
        if newer.time_ns.abs_diff(saved.time_ns) >= window_ns {
            return None;
        }
        Some(self.by_publisher_id.remove(&id)?.sequence)
    }
}

/// The payload counts too, because a publisher that numbers its messages can have begun again with its stream.
fn publisher_id(message: &Message<'_>) -> Option<u64> {
    let id = publisher_id_of(message.headers)?;
    Some(digest((id, message.subject, message.payload)))
}

fn upstream_place(message: &Message<'_>) -> Option<u64> {
    let origin = SourcePosition::origin_of(message)?;
    Some(digest((origin, message.subject, message.payload)))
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
