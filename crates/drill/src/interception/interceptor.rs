//! Recognizes the messages of one connection that a fault can hit.

use std::collections::{HashMap, HashSet};

use lifeboat_harness::{Direction, Passage};

use super::gate::{Gate, Treatment};
use super::targets::Targets;
use crate::history::{AppConsumer, AppDelivery, PublishOutcome};
use crate::traffic::jetstream::{ACK_PREFIX, AckSubject, Response};
use lifeboat_archive::internal::protocol::{Message, text};
use lifeboat_spec::internal::MessageKind;

/// The most acknowledgements that wait for a confirmation. Beyond that, all are forgotten.
const MAX_UNCONFIRMED: usize = 4096;

/// A message that a fault can hit.
pub(crate) struct Candidate {
    pub(crate) kind: MessageKind,
    pub(crate) stream: String,
    pub(crate) consumer: Option<String>,
    pub(crate) delivery: Option<AppDelivery>,
    pub(crate) asks_for_confirmation: bool,
}

/// Decides what happens to the messages.
pub(crate) trait Judge {
    fn is_active(&self) -> bool;
    fn targets(&self) -> &Targets;
    fn treat(&mut self, candidate: Candidate, message: &Message<'_>) -> Treatment;
}

#[derive(Debug, Default)]
pub(crate) struct Interceptor {
    to_server: Gate,
    to_client: Gate,
    unconfirmed: Unconfirmed,
    /// The subjects of the responses to rejected publishes.
    rejected: HashSet<Box<[u8]>>,
}

/// The consumer of each acknowledgement, by the subject of its confirmation.
type Unconfirmed = HashMap<Box<[u8]>, AppConsumer>;

impl Interceptor {
    /// See [`lifeboat_harness::Tap::intercept`].
    pub(crate) fn intercept(
        &mut self,
        direction: Direction,
        bytes: &[u8],
        judge: &mut dyn Judge,
    ) -> Option<Vec<Passage>> {
        let gate = match direction {
            Direction::Forward => &mut self.to_server,
            Direction::Backward => &mut self.to_client,
        };
        if !judge.is_active() && self.rejected.is_empty() {
            return gate.pass(bytes);
        }
        gate.filter(bytes, |message| {
            if self.rejected.remove(message.subject) {
                return Treatment::ReplaceError;
            }
            let candidate = match direction {
                Direction::Forward => {
                    Candidate::of_client(message, judge.targets(), &mut self.unconfirmed)
                }
                Direction::Backward => {
                    Candidate::of_server(message, judge.targets(), &mut self.unconfirmed)
                }
            };
            let treatment =
                candidate.map_or(Treatment::Pass, |candidate| judge.treat(candidate, message));
            if let Treatment::Reject = treatment {
                self.rejected.extend(message.reply.map(Box::from));
            }
            treatment
        })
    }
}

impl Candidate {
    fn at_stream(kind: MessageKind, stream: String) -> Self {
        Self {
            kind,
            stream,
            consumer: None,
            delivery: None,
            asks_for_confirmation: false,
        }
    }

    fn at_consumer(kind: MessageKind, consumer: AppConsumer) -> Self {
        Self {
            consumer: Some(consumer.name),
            ..Self::at_stream(kind, consumer.stream)
        }
    }

    fn of_client(
        message: &Message<'_>,
        targets: &Targets,
        unconfirmed: &mut Unconfirmed,
    ) -> Option<Self> {
        let Some(subject) = message.subject.strip_prefix(ACK_PREFIX) else {
            let stream = targets.stream_of(&text(message.subject))?;
            return Some(Self::at_stream(MessageKind::Publish, stream.clone()));
        };
        let ack = AckSubject::parse(subject)?
            .into_ack(message)
            .filter(|ack| ack.is_final)?;
        if unconfirmed.len() >= MAX_UNCONFIRMED {
            unconfirmed.clear();
        }
        unconfirmed.extend(
            message
                .reply
                .map(|reply| (reply.into(), ack.consumer.clone())),
        );
        Some(Self {
            asks_for_confirmation: message.reply.is_some(),
            ..Self::at_consumer(MessageKind::WorkerAcknowledgement, ack.consumer)
        })
    }

    fn of_server(
        message: &Message<'_>,
        targets: &Targets,
        unconfirmed: &mut Unconfirmed,
    ) -> Option<Self> {
        if let Some(reply) = message.reply {
            let delivery =
                AckSubject::parse(reply.strip_prefix(ACK_PREFIX)?)?.into_delivery(message);
            let consumer = targets.workers.get(&delivery.consumer)?.clone();
            return Some(Self {
                delivery: Some(delivery),
                ..Self::at_consumer(MessageKind::Delivery, consumer)
            });
        }
        if let Some(consumer) = unconfirmed.remove(message.subject) {
            return Some(Self::at_consumer(MessageKind::Confirmation, consumer));
        }
        let PublishOutcome::Acknowledged(ack) = Response::parse(message.payload)?.into_outcome()?
        else {
            return None;
        };
        Some(Self::at_stream(MessageKind::Acknowledgement, ack.stream?))
    }
}
