//! Checks reads of key-value buckets: a client must see the last acknowledged value of each key.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::draft::{Draft, Subject};
use crate::checker::finding::FindingKind;
use crate::checker::index::{AckedMessage, EventNumber};
use crate::checker::state::{ExpectedState, Model, StreamCheck};
use crate::history::{BucketValue, Event};
use lifeboat_model::internal::count;

/// One read of all keys of a bucket.
struct BucketRead<'a> {
    check: StreamCheck<'a>,
    /// The start of the read. Values that were acknowledged before must be seen.
    start: EventNumber,
    /// The time at which the read finished.
    end_us: u64,
    values: &'a [BucketValue],
}

/// Checks every read of a bucket.
pub(super) fn check_reads(model: &Model<'_>, report: &mut Draft) {
    let mut starts = BTreeMap::new();
    for (number, timed) in model.index.events.iter().enumerate() {
        if let Event::BucketReadStarted { stream } = &timed.event {
            starts.insert(stream, number);
        } else if let Event::BucketReadFinished { stream, values } = &timed.event {
            let out = &mut Subject::stream(report, stream);
            let Some(check) = model.stream(stream) else {
                out.not_checked("a client read the bucket, but no value was ever published");
                continue;
            };
            let start = starts.get(stream).copied().unwrap_or(number);
            let read = BucketRead {
                check,
                start,
                end_us: timed.at_us,
                values,
            };
            read.check(out);
        }
    }
}

impl<'a> BucketRead<'a> {
    fn check(&self, out: &mut Subject<'_>) {
        let newest = self.newest_messages();
        if newest.is_empty() {
            out.not_checked("no value was acknowledged before the bucket was read");
        }
        let values = self.values.iter();
        let read: BTreeSet<&str> = values.map(|value| value.subject.as_str()).collect();
        let missing = newest
            .iter()
            .filter(|(subject, _)| !read.contains(*subject) && !self.has_foreign_writer(subject));
        let missing = missing.map(|(subject, message)| {
            let revision = message.sequence;
            format!("{subject} is missing, although revision {revision} was acknowledged")
        });
        let wrong = self.values.iter().filter_map(|value| {
            let error = self.error_of(value, newest.get(value.subject.as_str()))?;
            Some(format!("{} is {error}", value.subject))
        });
        let errors: Vec<_> = missing.chain(wrong).collect();
        if let Some(first) = errors.first() {
            let (wrong, keys) = (errors.len(), count(newest.len() as u64, "key"));
            let text = format!("a client read wrong values for {wrong} of {keys} ({first})");
            out.fail(FindingKind::WrongRead, &text);
        }
    }

    /// Returns the message with the expected value of each key: the last one that was acknowledged before the read
    /// and was not lost by then.
    fn newest_messages(&self) -> BTreeMap<&'a str, &'a AckedMessage<'a>> {
        let stream = self.check.stream;
        let mut newest: BTreeMap<&str, &AckedMessage<'_>> = BTreeMap::new();
        let is_expected = |message: &&AckedMessage<'_>| {
            !message.is_initial()
                && message.acked_event < self.start
                && self.must_be_stored(message)
        };
        for message in stream.acknowledged.iter().filter(is_expected) {
            let known = newest.entry(message.subject).or_insert(message);
            if message.sequence > known.sequence {
                *known = message;
            }
        }
        newest
    }

    /// Whether another client has put or deleted a key.
    fn has_foreign_writer(&self, subject: &str) -> bool {
        let (index, stream) = (self.check.index, self.check.stream);
        let mut known = stream
            .stored()
            .chain(stream.deliveries.iter().map(|delivery| delivery.message));
        known.any(|message| message.subject == subject && index.is_foreign(message))
    }

    /// Whether a message must be stored when the bucket is read.
    fn must_be_stored(&self, message: &AckedMessage<'_>) -> bool {
        let check = self.check;
        check.expected_state_at(message, self.start) == ExpectedState::Stored
            && !check.is_expired(message, self.end_us)
            && !check.is_removed(
                message,
                Some(message.sequence),
                message.subject,
                check.end(),
            )
    }

    /// Returns why a value is wrong. `newest` is the message with the expected value.
    fn error_of(&self, value: &BucketValue, newest: Option<&&AckedMessage<'_>>) -> Option<String> {
        let (stream, revision) = (self.check.stream, value.sequence);
        let mut sent = stream.sent.iter();
        let sent =
            sent.find(|(_, sent)| sent.payload == value.payload && sent.subject == value.subject);
        let Some((id, _)) = sent else {
            if let Some(newest) =
                newest.filter(|newest| newest.app().is_some() && revision < newest.sequence)
            {
                return Some(format!(
                    "at revision {revision}, although revision {} was acknowledged",
                    newest.sequence
                ));
            }
            let is_newest = newest.is_none_or(|newest| {
                revision > newest.sequence
                    || (revision == newest.sequence
                        && stream
                            .payload_of(newest)
                            .is_none_or(|payload| payload == value.payload))
            });
            let is_foreign = is_newest && self.has_foreign_writer(&value.subject);
            return (!is_foreign)
                .then(|| format!("a value that was never published, at revision {revision}"));
        };
        if let Some(reason) = stream.rejected.get(id) {
            return Some(format!("{id}, which was rejected: {reason}"));
        }
        let mut acknowledged = stream.of_workload();
        let Some(message) = acknowledged.find(|message| message.id == *id) else {
            // A paused server can store an old publish after newer ones, so the time when it was sent says nothing.
            let is_older = newest.is_some_and(|newest| revision < newest.sequence);
            return is_older
                .then(|| format!("{id}, which is older than the last acknowledged value"));
        };
        if message.sequence != revision {
            return Some(format!(
                "{id} at revision {revision}, which was acknowledged at {}",
                message.sequence
            ));
        }
        if self.check.expected_state_at(message, self.start) == ExpectedState::Lost {
            return Some(format!("{id}, whose loss the scenario expects"));
        }
        let newest = newest.filter(|newest| newest.sequence > message.sequence)?;
        Some(format!(
            "{id} at revision {revision}, although {} was acknowledged at {}",
            newest.id, newest.sequence
        ))
    }
}
