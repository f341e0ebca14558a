//! Finds the publishes that are attempts to send the same message.
//!
//! Attempts belong together if they have the same message ID. Without that, a publish repeats an earlier one with the same
//! subject and payload, unless the client had the acknowledgement of the earlier one.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::checker::index::Attempt;
use crate::history::PublishOutcome;
use lifeboat_model::internal::Digest;

/// No client gives up sooner. Equal publishes that are closer together are different messages.
const MIN_TIMEOUT_US: u64 = 100_000;

/// A client can have given up before a later acknowledgement.
const LATE_US: u64 = 500_000;

/// What can make a client send a message again that a stream has acknowledged.
#[derive(Debug)]
pub(crate) struct Setbacks {
    /// The times from each delivery to an application until its repeat.
    pub(super) redeliveries: Vec<Range<u64>>,
    /// The number of faults that have ended connections.
    pub(super) outages: usize,
}

/// All attempts to send one message, oldest first.
#[derive(Debug)]
pub(crate) struct Sending<'a> {
    pub(crate) first: Attempt<'a>,
    pub(crate) retries: Vec<Attempt<'a>>,
    pub(crate) kind: SendingKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendingKind {
    /// A single attempt, or several with one ID.
    Identified,
    /// Only the content connects the attempts.
    RepeatedContent,
    /// A worker received a message again, and published its result again.
    RepeatedResult,
    /// Other messages have the same content, so the supposed retry can be another message.
    Ambiguous,
    /// An earlier message has the same content, and its acknowledgement had arrived.
    Twin,
    /// The stream discarded the message, because another message had its ID.
    ReusedId,
}

impl<'a> Attempt<'a> {
    pub(crate) fn id(&self) -> Option<&'a str> {
        self.publish.id.as_deref().filter(|id| !id.is_empty())
    }

    fn may_have_failed(&self) -> bool {
        let is_acknowledged = matches!(self.publish.outcome, PublishOutcome::Acknowledged(_));
        !is_acknowledged || self.ended_us.saturating_sub(self.publish.sent_at_us) >= LATE_US
    }

    /// Whether the client can have seen this attempt fail before it sent another one.
    fn may_have_failed_before(&self, later: &Self) -> bool {
        let later_us = later.publish.sent_at_us;
        match self.publish.outcome {
            PublishOutcome::Acknowledged(_) => {
                (self.publish.sent_at_us.saturating_add(MIN_TIMEOUT_US)..self.ended_us)
                    .contains(&later_us)
            }
            PublishOutcome::Rejected { .. } | PublishOutcome::Unknown { .. } => {
                self.asks_for_ack && self.publish.sent_at_us <= later_us
            }
        }
    }
}

impl<'a> Sending<'a> {
    fn new(first: Attempt<'a>, kind: SendingKind) -> Self {
        Self {
            first,
            retries: Vec::new(),
            kind,
        }
    }

    pub(crate) fn attempts(&self) -> impl Iterator<Item = &Attempt<'a>> {
        std::iter::once(&self.first).chain(&self.retries)
    }

    pub(crate) fn last(&self) -> &Attempt<'a> {
        self.retries.last().unwrap_or(&self.first)
    }

    fn append(&mut self, later: &Self, kind: SendingKind) {
        self.retries.extend(later.attempts());
        self.kind = kind;
    }
}

/// Groups the attempts of one stream.
pub(super) fn group<'a>(mut attempts: Vec<Attempt<'a>>, setbacks: &Setbacks) -> Vec<Sending<'a>> {
    attempts.sort_by_key(|attempt| attempt.publish.sent_at_us);
    let mut by_content: BTreeMap<(&str, Digest), Vec<Sending<'a>>> = BTreeMap::new();
    for sending in group_by_id(attempts, setbacks) {
        let publish = sending.first.publish;
        by_content
            .entry((&publish.subject, publish.payload))
            .or_default()
            .push(sending);
    }
    let joined = by_content
        .into_values()
        .flat_map(|equal| join_equal(equal, &setbacks.redeliveries));
    let mut sendings = Vec::from_iter(joined);
    sendings.sort_by_key(|sending| sending.first.publish.sent_at_us);
    sendings
}

/// A correct client can send an ID again with a new timestamp: an outbox once after each failure, and a worker once for each
/// redelivery. Further payloads with that ID are other messages.
fn group_by_id<'a>(attempts: Vec<Attempt<'a>>, setbacks: &Setbacks) -> Vec<Sending<'a>> {
    let mut sendings: Vec<Sending<'a>> = Vec::new();
    let mut positions = BTreeMap::new();
    let mut collisions = Vec::new();
    let mut failures = setbacks.outages;
    for attempt in attempts {
        let position = attempt
            .id()
            .map(|id| *positions.entry(id).or_insert(sendings.len()));
        match position.and_then(|position| sendings.get_mut(position)) {
            None => sendings.push(Sending::new(attempt, SendingKind::Identified)),
            Some(earlier) if earlier.retries.len() >= failures && collides(earlier, &attempt) => {
                collisions.push(attempt)
            }
            Some(earlier) => earlier.retries.push(attempt),
        }
        failures += usize::from(attempt.may_have_failed());
    }
    if collisions.len() > setbacks.redeliveries.len() {
        sendings.extend(
            collisions
                .into_iter()
                .map(|attempt| Sending::new(attempt, SendingKind::ReusedId)),
        );
    }
    sendings
}

fn collides(earlier: &Sending<'_>, attempt: &Attempt<'_>) -> bool {
    attempt.publish.is_duplicate
        && attempt.publish.payload != earlier.first.publish.payload
        && !earlier.last().may_have_failed_before(attempt)
}

/// Joins the sendings of one subject and payload that repeat each other.
fn join_equal<'a>(equal: Vec<Sending<'a>>, redeliveries: &[Range<u64>]) -> Vec<Sending<'a>> {
    let mut joined: Vec<Sending<'a>> = Vec::new();
    for sending in equal {
        match joined.last_mut() {
            Some(earlier) if earlier.last().may_have_failed_before(&sending.first) => {
                earlier.append(&sending, SendingKind::RepeatedContent);
            }
            Some(_) | None => joined.push(sending),
        }
    }
    if let [earlier, later] = &mut joined[..]
        && redeliveries.iter().any(|span| {
            span.contains(&earlier.first.publish.sent_at_us)
                && span.end <= later.first.publish.sent_at_us
        })
    {
        earlier.append(later, SendingKind::RepeatedResult);
        joined.pop();
    }
    let has_twins = joined.len() > 1;
    for (position, sending) in joined.iter_mut().enumerate() {
        if has_twins && sending.kind == SendingKind::RepeatedContent {
            sending.kind = SendingKind::Ambiguous;
        } else if position > 0 && sending.kind == SendingKind::Identified {
            sending.kind = SendingKind::Twin;
        }
    }
    joined
}
