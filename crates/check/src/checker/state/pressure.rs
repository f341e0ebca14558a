//! Counts the newer messages that can have pushed a message out of the stream that acknowledged it.
//!
//! For example, a key in a bucket with a history of 1 gets the value `a` at sequence 100 before the backup, `b` at 200
//! after the backup, and `c` after the restore. Only `c` is stored at the end. `b` does not explain the absence of `a`,
//! because a restore that loses `b` has to bring `a` back. If `c` has a sequence above 100, the bucket was restored and
//! `c` replaced `a`. If `c` has sequence 1, the bucket came back empty and `a` is lost. With a longer history, `b` can
//! explain the absence of an older value, but only if the key has a newer value.

use std::collections::BTreeMap;

use super::lives::ExpectedState;
use super::moments::{END, Moment};
use super::reason::Reason;
use super::retention::{Entry, Pressure};
use super::stream::{StreamCheck, Successor};
use crate::checker::index::{AckedMessage, EventNumber, Key};

impl<'a> StreamCheck<'a> {
    /// Returns why the stream can have removed one of its own messages until a moment.
    pub(super) fn removal_at(
        &self,
        message: &AckedMessage<'a>,
        moment: Moment<'_>,
    ) -> Option<Reason> {
        let subject = self.stream.subject_of(message);
        let pressure = Pressure {
            newer_of_subject: self.count_successors(message, &subject, moment),
            ..self.pressure_of_stream(message, moment)
        };
        self.removal(original(message, &subject), pressure, moment)
    }

    /// The pressure of all subjects together.
    fn pressure_of_stream(&self, message: &AckedMessage<'_>, moment: Moment<'_>) -> Pressure {
        let Some((first, last)) = moment.bounds else {
            return Pressure::default();
        };
        Pressure {
            is_oldest: message.sequence < first,
            newer_messages: last.saturating_sub(message.sequence),
            newer_of_subject: 0,
            has_reached_size: self.has_reached_size()
                && moment
                    .inventory
                    .is_none_or(|inventory| self.is_full(inventory, last)),
        }
    }

    /// Counts the newer messages of the same subject, up to the limit per subject.
    fn count_successors(
        &self,
        message: &AckedMessage<'_>,
        subject: &str,
        moment: Moment<'_>,
    ) -> u64 {
        let limit = self.stream_rules.retention.per_subject;
        let Some((limit, successors)) = limit.zip(self.state.successors.get(subject)) else {
            return 0;
        };
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let newer = successors.range(message.sequence.saturating_add(1)..);
        let Some((inventory, (_, last))) = moment.inventory.zip(moment.bounds) else {
            let newer =
                newer.filter(|(_, successor)| moment.until == END || successor.due < moment.until);
            let has_firm = newer.clone().any(|(_, successor)| successor.is_firm);
            return if has_firm {
                newer.take(limit).count() as u64
            } else {
                0
            };
        };
        let assigned = inventory.last_sequence;
        let listed = match &inventory.subjects {
            // These counts include the messages of unrecorded clients.
            Some(subjects) => subjects.get(subject).copied().unwrap_or(0),
            None => successors
                .range(..=assigned)
                .filter(|(sequence, _)| !inventory.lacks(**sequence))
                .count() as u64,
        };
        let newer = newer.take_while(|(sequence, _)| **sequence <= last);
        let has_firm = listed > 0
            || newer
                .clone()
                .any(|(sequence, successor)| successor.is_firm && *sequence <= assigned);
        if has_firm {
            listed.max(newer.take(limit).count() as u64)
        } else {
            0
        }
    }

    /// Returns the messages that can replace others.
    pub(super) fn successors(&self) -> BTreeMap<String, BTreeMap<u64, Successor>> {
        let (stream, mut all) = (self.stream, BTreeMap::<_, BTreeMap<_, _>>::new());
        if self.stream_rules.retention.per_subject.is_none() {
            return all;
        }
        let mut add = |subject: &str, sequence, due: EventNumber, is_firm| {
            let known = all.entry(subject.to_owned()).or_default().entry(sequence);
            let known = known.or_insert(Successor { due, is_firm });
            (known.due, known.is_firm) = (due.min(known.due), is_firm || known.is_firm);
        };
        for message in self.stored() {
            add(&message.subject, message.sequence, END, true);
        }
        for message in &stream.acknowledged {
            let subject = stream.subject_of(message);
            let entry = original(message, &subject);
            let is_removed = || {
                self.deletion_of(message).is_some()
                    || self
                        .removal(entry, Pressure::default(), self.end())
                        .is_some()
            };
            match self.state.lives.state(message) {
                ExpectedState::Stored => add(&subject, message.sequence, message.acked_event, true),
                ExpectedState::Any => add(&subject, message.sequence, END, is_removed()),
                ExpectedState::Lost | ExpectedState::Deleted => {}
            }
        }
        // A step may have deleted a message that no server had confirmed. It is newer than those that were sent before it.
        let unknown = stream.unknown.iter().filter(|_| stream.has_deletions());
        let unknown = unknown.filter(|id| !self.state.stored.contains(&Key::Id(id)));
        for sent in unknown.filter_map(|id| stream.sent.get(id)) {
            let earlier = (stream.acknowledged.iter()).filter(|one| one.sent_event < sent.event);
            let after = earlier.map(|one| one.sequence).max().unwrap_or(0);
            let known = all.entry(sent.subject.to_owned()).or_default();
            let free = (after.saturating_add(1)..u64::MAX).find(|one| !known.contains_key(one));
            known.extend(free.map(|sequence| {
                (
                    sequence,
                    Successor {
                        due: END,
                        is_firm: true,
                    },
                )
            }));
        }
        all
    }

    /// Returns a function that decides whether the stream can have removed a message of its last life until an event.
    pub(crate) fn earliest_removals(
        &self,
    ) -> impl Fn(&AckedMessage<'a>, EventNumber) -> bool + use<'a> {
        let (check, stream) = (*self, self.stream);
        let sent = (stream.acknowledged.iter())
            .filter(|one| !self.state.lives.is_renumbered(one.sent_event, END));
        let mut sent: Vec<_> = sent.map(|one| (one.sent_event, one.sequence)).collect();
        sent.sort_unstable();
        let mut highest = 0;
        for (_, sequence) in &mut sent {
            highest = highest.max(*sequence);
            *sequence = highest;
        }
        let end = self
            .bounds()
            .map_or(u64::MAX, |(_, last)| last)
            .max(highest);
        let count_successors = self.possible_successors();
        move |message, event| {
            // A message that is sent later gets a higher sequence than those of unrecorded clients so far.
            let next = sent.get(sent.partition_point(|(own, _)| *own <= event));
            let last = next.map_or(end, |(_, own)| *own);
            let moment = Moment {
                until: event,
                bounds: Some((u64::MAX, last)),
                inventory: None,
                has_open_requests: true,
            };
            let subject = stream.subject_of(message);
            let pressure = Pressure {
                newer_of_subject: count_successors(&subject, message.sequence, last),
                ..check.pressure_of_stream(message, moment)
            };
            check
                .removal(original(message, &subject), pressure, moment)
                .is_some()
                || check.may_be_purged(message, check.index.next_step_after(event))
        }
    }

    /// Returns a function that counts the messages of a subject after one sequence and up to another. Each sequence that no
    /// other subject is known to have can be one of them.
    fn possible_successors(&self) -> impl Fn(&str, u64, u64) -> u64 + use<> {
        let (mut all, mut subjects) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (subject, sequences) in &self.state.successors {
            let acknowledged = sequences.iter().filter(|(_, own)| own.due != END);
            let own = subjects.entry(subject.clone()).or_default();
            own.extend(acknowledged.map(|(sequence, _)| *sequence));
            all.extend_from_slice(own);
        }
        all.sort_unstable();
        all.dedup();
        move |subject, sequence, last| {
            let between = |all: &Vec<u64>| {
                let up_to = |end| all.partition_point(|own| *own <= end) as u64;
                up_to(last).saturating_sub(up_to(sequence))
            };
            let unknown = last.saturating_sub(sequence) - between(&all);
            unknown + subjects.get(subject).map_or(0, between)
        }
    }
}

fn original<'m, 'a>(message: &'m AckedMessage<'a>, subject: &'m str) -> Entry<'m, 'a> {
    Entry {
        message,
        sequence: Some(message.sequence),
        subject,
    }
}
