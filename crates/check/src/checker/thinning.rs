//! Leaves the flawless messages out of a long history, so that the checkers need little memory.
//!
//! A message is flawless if it was published and acknowledged once, each consumer received and acknowledged it once, and each
//! replica stores it once, always with the same content, time and sequence, which no other message has. In a plain stream, no
//! checker has anything to say about it. The rest of the history can only confirm a pass: after any other result, the whole
//! history is checked.
//!
//! An event that this module does not list as harmless turns the thinning off.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::rules::Rules;
use crate::history::{
    AccountFact, AckOutcome, Event, LossScope, OutsideOperation, ProbeOutcome, PubAck,
    PublishOutcome, TimedEvent, number_of,
};
use lifeboat_model::internal::{Digest, Fingerprint};

/// One acknowledgement in this time is kept. So shorter write outages are rounded up to it.
const SAMPLE_US: u64 = 10_000;
/// Streams with higher numbers or sequences are not thinned.
const MAX_NUMBER: usize = 1 << 26;
/// The owner of a sequence that is no message of the workload.
const OTHER: u32 = u32::MAX;

/// What a first reading of a history has found.
#[derive(Debug)]
pub(crate) struct Survey {
    streams: HashMap<String, StreamSurvey>,
    has_fault: bool,
    /// Whether the history has only events for which flawless messages do not matter.
    is_plain: bool,
}

#[derive(Debug, Default)]
struct StreamSurvey {
    consumers: Vec<String>,
    nodes: Vec<String>,
    /// By number.
    messages: Vec<Message>,
    /// The number of the message at each sequence, or zero.
    owners: Vec<u32>,
    /// The last sequence of each replica.
    read_up_to: HashMap<usize, u64>,
    /// The number and time of the last acknowledgement.
    last_ack: Option<(usize, u64)>,
    last_sample_us: u64,
    /// How many messages are left out.
    thinned: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct Message {
    /// A hash of subject, headers and payload. Set by its publish.
    content: u64,
    sequence: u64,
    time_ns: i64,
    /// One bit for each consumer or node.
    delivered: u32,
    confirmed: u32,
    stored: u32,
    is_acknowledged: bool,
    is_before_fault: bool,
    is_kept: bool,
}

fn content(subject: &str, headers: Digest, payload: Digest) -> u64 {
    let mut hasher = DefaultHasher::new();
    (subject, headers, payload).hash(&mut hasher);
    hasher.finish() | 1
}

/// Sets a bit. Returns whether it is a new one.
fn mark(bits: &mut u32, index: Option<usize>) -> bool {
    let bit = index.and_then(|index| 1_u32.checked_shl(index.try_into().ok()?));
    bit.is_some_and(|bit| std::mem::replace(bits, *bits | bit) & bit == 0)
}

/// Returns the stream and the id of the message that an event concerns.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the others concern no single message"
)]
fn message_of(event: &Event) -> Option<(&String, &String)> {
    match event {
        Event::PublishStarted { stream, id, .. }
        | Event::PublishFinished { stream, id, .. }
        | Event::MessageAcked { stream, id, .. } => Some((stream, id)),
        Event::MessageDelivered {
            stream, message, ..
        }
        | Event::ReplicaMessage {
            stream, message, ..
        } => Some((stream, &message.id)),
        _ => None,
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "any other event prevents the thinning"
)]
impl Survey {
    /// Returns nothing if the scenario removes or copies messages, or expects some to be missing.
    pub(crate) fn new(rules: &Rules) -> Option<Self> {
        let streams = rules.streams.iter().map(|(name, rules)| {
            let is_plain = rules.source.is_published() && !rules.retention.removes_messages();
            let consumers = rules.consumers.clone();
            is_plain.then(|| {
                (
                    name.clone(),
                    StreamSurvey {
                        consumers,
                        ..StreamSurvey::default()
                    },
                )
            })
        });
        matches!(rules.lost, LossScope::Nothing | LossScope::Unsynced).then_some(Self {
            streams: streams.collect::<Option<_>>()?,
            has_fault: false,
            is_plain: true,
        })
    }

    pub(crate) fn add(&mut self, timed: &TimedEvent) {
        self.is_plain = self.is_plain && self.try_add(timed).is_some();
    }

    fn try_add(&mut self, timed: &TimedEvent) -> Option<()> {
        if let Some((name, id)) = message_of(&timed.event) {
            let number = number_of(name, id).and_then(|number| usize::try_from(number).ok());
            // An id of another stream, or a malformed one, could be mistaken for a flawless message.
            let number = number.filter(|number| *number < MAX_NUMBER)?;
            return (self.streams.get_mut(name)?).add(number, timed, self.has_fault);
        }
        match &timed.event {
            Event::FaultStarted { .. } => self.has_fault = true,
            Event::ReplicaRead { stream, node, .. } => {
                self.streams.get_mut(stream)?.node(node);
            }
            Event::Account { fact } => match fact {
                AccountFact::Probed {
                    stream,
                    outcome: ProbeOutcome::Acknowledged(ack),
                    ..
                } => {
                    self.streams.get_mut(stream)?.claim(ack.sequence, OTHER)?;
                }
                AccountFact::Intended(_)
                | AccountFact::Stream { .. }
                | AccountFact::Consumer { .. }
                | AccountFact::Probed { .. }
                | AccountFact::Undeclared { .. }
                | AccountFact::UndeclaredConsumers { .. }
                | AccountFact::Unlisted { .. }
                | AccountFact::DeliveryGap { .. }
                | AccountFact::MaxDestroyed { .. }
                | AccountFact::RepeatsAllowed
                | AccountFact::EvidenceRequired
                | AccountFact::CreationTime { .. }
                | AccountFact::PayloadSize { .. }
                | AccountFact::MustCheck { .. }
                | AccountFact::UndeclaredGone { .. }
                | AccountFact::UnusedAccount { .. }
                | AccountFact::ConsumersObserved { .. }
                | AccountFact::OutOfScope { .. }
                | AccountFact::ServerVersion { .. }
                | AccountFact::FinalCluster(_)
                | AccountFact::UnhealthyAllowed
                | AccountFact::Unjudged { .. } => {}
                _ => return None,
            },
            Event::DrillStarted { .. }
            | Event::Ready
            | Event::WorkloadStarted
            | Event::WorkloadStopped
            | Event::StepStarted { .. }
            | Event::StepFinished { .. }
            | Event::FaultInjected { .. }
            | Event::Recovered { .. }
            | Event::BackupFinished { .. }
            | Event::Disk { .. }
            | Event::ConsumerPosition { .. }
            | Event::StreamBounds { .. }
            | Event::ClusterObserved { .. }
            | Event::Outside {
                operation:
                    OutsideOperation::Left(_)
                    | OutsideOperation::Held(_)
                    | OutsideOperation::OtherBackup
                    | OutsideOperation::Unlisted,
                ..
            }
            | Event::Remark { .. } => {}
            _ => return None,
        }
        Some(())
    }

    /// Decides which messages are left out. Returns nothing if the history does not allow that.
    pub(crate) fn finish(mut self) -> Option<Self> {
        self.streams.values_mut().for_each(StreamSurvey::finish);
        self.is_plain.then_some(self)
    }

    /// Adapts an event of the same history. Returns whether the checkers get it.
    pub(crate) fn thin(&self, timed: &mut TimedEvent) -> bool {
        if let Event::ReplicaRead {
            stream, messages, ..
        } = &mut timed.event
        {
            // A wrong number has to stay wrong.
            *messages =
                messages.wrapping_sub(self.streams.get(stream).map_or(0, |one| one.thinned));
        }
        let message = message_of(&timed.event).and_then(|(stream, id)| {
            let number = usize::try_from(number_of(stream, id)?).ok()?;
            self.streams.get(stream)?.messages.get(number)
        });
        message.is_none_or(|message| message.is_kept)
    }
}

impl StreamSurvey {
    fn node(&mut self, node: &String) -> usize {
        let known = self.nodes.iter().position(|known| known == node);
        known.unwrap_or_else(|| {
            self.nodes.push(node.clone());
            self.nodes.len() - 1
        })
    }

    /// Records that a message has a sequence. If another one has it too, both are kept.
    fn claim(&mut self, sequence: u64, number: u32) -> Option<()> {
        let sequence = usize::try_from(sequence)
            .ok()
            .filter(|one| *one < MAX_NUMBER)?;
        self.owners.resize(self.owners.len().max(sequence + 1), 0);
        let owner = std::mem::replace(&mut self.owners[sequence], number);
        if owner != 0 && owner != number {
            self.keep(owner as usize);
            self.keep(number as usize);
        }
        Some(())
    }

    fn keep(&mut self, number: usize) {
        if let Some(message) = self.messages.get_mut(number) {
            message.is_kept = true;
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "any other event is a flaw")]
    fn add(&mut self, number: usize, timed: &TimedEvent, has_fault: bool) -> Option<()> {
        self.messages
            .resize(self.messages.len().max(number + 1), Message::default());
        let mut own = self.messages[number];
        let position = |name: &String| self.consumers.iter().position(|known| known == name);
        let (is_flawless, sequence) = match &timed.event {
            Event::PublishStarted {
                subject,
                headers,
                payload,
                ..
            } => {
                own.is_before_fault = !has_fault;
                let content = content(subject, *headers, *payload);
                (std::mem::replace(&mut own.content, content) == 0, None)
            }
            Event::PublishFinished {
                outcome: PublishOutcome::Acknowledged(ack),
                region,
                ..
            } => {
                let is_own = matches!(
                    ack,
                    PubAck {
                        stream: None,
                        domain: None,
                        ..
                    }
                );
                let is_first = !std::mem::replace(&mut own.is_acknowledged, true);
                own.is_kept |= self.sample(number, timed.at_us);
                (
                    is_own && is_first && own.content != 0 && region.is_none(),
                    Some(ack.sequence),
                )
            }
            Event::MessageDelivered {
                consumer, message, ..
            } => {
                let is_first = mark(&mut own.delivered, position(consumer));
                (is_first && own.matches(message), Some(message.sequence))
            }
            Event::MessageAcked {
                consumer,
                outcome: AckOutcome::Confirmed,
                ..
            } => {
                let is_first = mark(&mut own.confirmed, position(consumer));
                (is_first && own.confirmed & !own.delivered == 0, None)
            }
            Event::ReplicaMessage { node, message, .. } => {
                let node = self.node(node);
                let last = self.read_up_to.insert(node, message.sequence);
                (last < Some(message.sequence)).then_some(())?;
                (
                    mark(&mut own.stored, Some(node)) && own.matches(message),
                    Some(message.sequence),
                )
            }
            _ => (false, None),
        };
        if own.sequence == 0 {
            own.sequence = sequence.unwrap_or(0);
        }
        own.is_kept |= !is_flawless || sequence.is_some_and(|one| one == 0 || one != own.sequence);
        self.messages[number] = own;
        sequence.map_or(Some(()), |sequence| {
            self.claim(sequence, number.try_into().ok()?)
        })
    }

    /// Keeps the acknowledgements around each pause. Returns whether this one is kept.
    fn sample(&mut self, number: usize, at_us: u64) -> bool {
        let previous = self.last_ack.replace((number, at_us));
        let is_due = |since_us: u64| at_us.saturating_sub(since_us) > SAMPLE_US;
        if let Some((previous, previous_us)) = previous.filter(|_| is_due(self.last_sample_us)) {
            self.keep(previous);
            self.last_sample_us = previous_us;
        }
        let is_kept = previous.is_none() || is_due(self.last_sample_us);
        if is_kept {
            self.last_sample_us = at_us;
        }
        is_kept
    }

    fn finish(&mut self) {
        let (consumers, nodes) = (self.consumers.len(), self.nodes.len());
        for message in &mut self.messages {
            let counts = [message.confirmed, message.stored].map(|bits| bits.count_ones() as usize);
            message.is_kept |=
                !message.is_acknowledged || nodes == 0 || counts != [consumers, nodes];
        }
        // The checks of positions and of the recovery time need the ends of the stream.
        let stored = (0..self.messages.len()).filter(|number| self.messages[*number].stored != 0);
        let sequence = |number: &usize| self.messages[*number].sequence;
        let before_fault = stored
            .clone()
            .filter(|number| self.messages[*number].is_before_fault);
        let ends = [
            stored.clone().min_by_key(sequence),
            stored.max_by_key(sequence),
            before_fault.max_by_key(sequence),
            self.last_ack.map(|(number, _)| number),
        ];
        ends.into_iter()
            .flatten()
            .for_each(|number| self.keep(number));
        self.thinned = self.messages.iter().filter(|one| !one.is_kept).count() as u64;
        self.owners = Vec::new();
    }
}

impl Message {
    /// Whether a delivered or stored message has the published content, and the same time as before.
    fn matches(&mut self, found: &Fingerprint) -> bool {
        if self.time_ns == 0 {
            self.time_ns = found.time_ns;
        }
        found.time_ns != 0
            && found.time_ns == self.time_ns
            && self.content == content(&found.subject, found.headers, found.payload)
    }
}

#[cfg(test)]
mod tests;
