//! The compact form of the events of messages, for long histories. `docs/reference/formats.md` describes it.
//!
//! An event refers to the publish of its message instead of repeating the digests, and has its numbers as differences to the
//! previous event of its series. An event that does not fit is written as JSON, so nothing is lost.

use std::collections::HashMap;

use super::event::Event;
use super::outcome::{AckOutcome, PubAck, PublishOutcome};
use super::timed_event::TimedEvent;
use super::wire::{Input, put_difference, put_number, put_text};
use lifeboat_model::internal::{Digest, Fingerprint};

/// How many numbers may be missing before that of a publish. It limits the memory that a damaged file can claim.
const MAX_GAP: usize = 64;

const PUBLISHED: u64 = 0;
const ACKNOWLEDGED: u64 = 1;
const DELIVERED: u64 = 2;
const CONFIRMED: u64 = 3;
const STORED: u64 = 4;

/// Returns the number in the id of a message of the workload.
pub(crate) fn number_of(stream: &str, id: &str) -> Option<u64> {
    let digits = id.strip_prefix(stream)?.strip_prefix('-')?;
    digits
        .parse()
        .ok()
        .filter(|_| !digits.starts_with(['0', '+']))
}

/// What the writer and the reader of a history both know after each event.
#[derive(Debug, Default)]
pub(super) struct Packer {
    series: Vec<Series>,
    subjects: Vec<String>,
    subject_numbers: HashMap<String, u32>,
    /// By stream.
    published: HashMap<String, Published>,
    at_us: u64,
}

/// The events of one kind, stream, and consumer or node, with the numbers of the last one.
#[derive(Debug, Default)]
struct Series {
    kind: u64,
    stream: String,
    name: String,
    number: u64,
    sequence: u64,
    time_ns: u64,
}

/// The messages of a stream, by their numbers from `first` on.
#[derive(Debug)]
struct Published {
    first: u64,
    messages: Vec<Option<Content>>,
}

#[derive(Debug, Clone, Copy)]
struct Content {
    subject: u32,
    headers: Digest,
    payload: Digest,
}

/// Returns the kind of an event that can be packed, its stream, its consumer or node, and the id of its message.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events are rare")]
fn classify(event: &Event) -> Option<(u64, &str, &str, &str)> {
    Some(match event {
        Event::PublishStarted { stream, id, .. } => (PUBLISHED, stream, "", id),
        Event::PublishFinished {
            stream,
            id,
            region: None,
            outcome:
                PublishOutcome::Acknowledged(PubAck {
                    stream: None,
                    domain: None,
                    ..
                }),
        } => (ACKNOWLEDGED, stream, "", id),
        Event::MessageDelivered {
            stream,
            consumer,
            message,
            ..
        } => (DELIVERED, stream, consumer, &message.id),
        Event::MessageAcked {
            stream,
            consumer,
            id,
            outcome: AckOutcome::Confirmed,
        } => (CONFIRMED, stream, consumer, id),
        Event::ReplicaMessage {
            stream,
            node,
            message,
        } => (STORED, stream, node, &message.id),
        _ => return None,
    })
}

impl Packer {
    /// Remembers the message of a publish, also if the event is written as JSON.
    pub(super) fn observe(&mut self, event: &Event) {
        let Event::PublishStarted {
            stream,
            id,
            subject,
            headers,
            payload,
        } = event
        else {
            return;
        };
        let Some(number) = number_of(stream, id) else {
            return;
        };
        let content = Content {
            subject: self.subject_number(subject),
            headers: *headers,
            payload: *payload,
        };
        if !self.published.contains_key(stream) {
            let (first, messages) = (number, Vec::new());
            (self.published).insert(stream.clone(), Published { first, messages });
        }
        if let Some(Published { first, messages }) = self.published.get_mut(stream)
            && let Some(Ok(index)) = number.checked_sub(*first).map(usize::try_from)
            && index <= messages.len() + MAX_GAP
        {
            messages.resize(messages.len().max(index + 1), None);
            messages[index] = Some(content);
        }
    }

    fn subject_number(&mut self, subject: &str) -> u32 {
        if let Some(number) = self.subject_numbers.get(subject) {
            return *number;
        }
        let number = u32::try_from(self.subjects.len()).unwrap_or(u32::MAX);
        self.subjects.push(subject.to_owned());
        self.subject_numbers.insert(subject.to_owned(), number);
        number
    }

    fn content(&self, stream: &str, number: u64) -> Option<(&str, Digest, Digest)> {
        let published = self.published.get(stream)?;
        let index = usize::try_from(number.checked_sub(published.first)?).ok()?;
        let content = (*published.messages.get(index)?)?;
        let subject = self.subjects.get(content.subject as usize)?;
        Some((subject, content.headers, content.payload))
    }

    /// Appends an event. Returns nothing, and changes nothing, if it does not fit.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "`classify` has excluded the others"
    )]
    pub(super) fn pack(&mut self, timed: &TimedEvent, out: &mut Vec<u8>) -> Option<()> {
        let (kind, stream, name, id) = classify(&timed.event)?;
        let number = number_of(stream, id)?;
        if let Event::MessageDelivered { message, .. } | Event::ReplicaMessage { message, .. } =
            &timed.event
            && self.content(stream, number)? != (&message.subject, message.headers, message.payload)
        {
            return None;
        }
        let mut known = self.series.iter();
        let index =
            known.position(|one| (one.kind, &*one.stream, &*one.name) == (kind, stream, name));
        let index = index.unwrap_or(self.series.len());
        put_number(out, index as u64);
        if index == self.series.len() {
            put_number(out, kind);
            [stream, name]
                .into_iter()
                .for_each(|text| put_text(out, text));
            self.add_series(kind, stream, name);
        }
        let series = &mut self.series[index];
        put_difference(out, &mut self.at_us, timed.at_us);
        put_difference(out, &mut series.number, number);
        match &timed.event {
            Event::PublishStarted {
                subject,
                headers,
                payload,
                ..
            } => {
                let known = self.subject_numbers.get(subject);
                put_number(out, known.map_or(0, |number| u64::from(*number) + 1));
                if known.is_none() {
                    put_text(out, subject);
                }
                out.extend([headers.to_bytes(), payload.to_bytes()].as_flattened());
            }
            Event::PublishFinished {
                outcome: PublishOutcome::Acknowledged(ack),
                ..
            } => {
                put_difference(out, &mut series.sequence, ack.sequence);
            }
            Event::MessageDelivered { message, .. } | Event::ReplicaMessage { message, .. } => {
                put_difference(out, &mut series.sequence, message.sequence);
                put_difference(out, &mut series.time_ns, message.time_ns.cast_unsigned());
            }
            _ => {}
        }
        if let Event::MessageDelivered { attempt, .. } = &timed.event {
            put_number(out, *attempt);
        }
        Some(())
    }

    fn add_series(&mut self, kind: u64, stream: &str, name: &str) {
        self.series.push(Series {
            kind,
            stream: stream.to_owned(),
            name: name.to_owned(),
            ..Series::default()
        });
    }

    /// Reads the next event. Returns nothing if the bytes are invalid.
    pub(super) fn unpack(&mut self, input: &mut Input<'_>) -> Option<TimedEvent> {
        let index = usize::try_from(input.number()?).ok()?;
        if index == self.series.len() {
            self.add_series(input.number()?, input.text()?, input.text()?);
        }
        let series = self.series.get_mut(index)?;
        let at_us = input.difference(&mut self.at_us)?;
        let number = input.difference(&mut series.number)?;
        let (stream, name) = (series.stream.clone(), series.name.clone());
        let id = format!("{stream}-{number}");
        let event = match series.kind {
            PUBLISHED => Event::PublishStarted {
                subject: match input.number()?.checked_sub(1) {
                    Some(known) => self.subjects.get(usize::try_from(known).ok()?)?.clone(),
                    None => input.text()?.to_owned(),
                },
                headers: Digest::from_bytes(input.array()?),
                payload: Digest::from_bytes(input.array()?),
                stream,
                id,
            },
            ACKNOWLEDGED => Event::PublishFinished {
                outcome: PublishOutcome::acknowledged(input.difference(&mut series.sequence)?),
                region: None,
                stream,
                id,
            },
            CONFIRMED => Event::MessageAcked {
                stream,
                consumer: name,
                id,
                outcome: AckOutcome::Confirmed,
            },
            kind @ (DELIVERED | STORED) => {
                let sequence = input.difference(&mut series.sequence)?;
                let time_ns = input.difference(&mut series.time_ns)?.cast_signed();
                let (subject, headers, payload) = self.content(&stream, number)?;
                let subject = subject.to_owned();
                let message = Fingerprint {
                    sequence,
                    id,
                    subject,
                    time_ns,
                    headers,
                    payload,
                };
                match kind {
                    STORED => Event::ReplicaMessage {
                        stream,
                        node: name,
                        message,
                    },
                    _ => Event::MessageDelivered {
                        stream,
                        consumer: name,
                        attempt: input.number()?,
                        message,
                    },
                }
            }
            _ => return None,
        };
        Some(TimedEvent { at_us, event })
    }
}
