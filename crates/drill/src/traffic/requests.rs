//! The requests of an application that wait for a response. All its connections share them, because a response can arrive
//! on the connection that follows a lost one.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use super::contents::Contents;
use super::jetstream::{Purpose, Response, configured_stream, found_consumer, resumption};
use super::publishes::{Batches, Publish, Sink};
use super::pulls::Pulls;
use crate::history::{
    AppConsumer, AppEvent, AppPublish, AppRemoval, AppReset, NO_RESPONDERS, PublishOutcome,
};
use lifeboat_archive::internal::protocol::{FrameError, Message};

/// The most bytes of waiting requests.
pub(super) const MAX_BYTES: usize = 64 << 20;
/// When the limit is reached, older requests are given up. Clients have long done so.
const GIVEN_UP_AFTER_US: u64 = 120_000_000;
/// The number of requests that still wait for a stream after another client has responded.
const MAX_ANSWERED: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// By the subject of the response.
    waiting: HashMap<Box<[u8]>, Request>,
    /// The subjects of the requests to which another client has responded, oldest first.
    answered: VecDeque<Box<[u8]>>,
    bytes: usize,
    batches: Batches,
    pub(crate) pulls: Pulls,
    /// Not set unless the drill checks the work of a service.
    pub(crate) contents: Option<Contents>,
}

#[derive(Debug)]
struct Request {
    sent_at_us: u64,
    bytes: usize,
    is_answered: bool,
    /// Whether another publish waits for a response on the same subject.
    is_ambiguous: bool,
    /// Whether the application itself has sent a response, which can quote an acknowledgement.
    has_own_response: bool,
    kind: Kind,
}

#[derive(Debug, PartialEq, Eq)]
enum Kind {
    /// A message, or those of a batch.
    Publish(Vec<Publish>),
    /// The creation of a consumer, or else its lookup.
    FindConsumer {
        is_requested: bool,
    },
    ConfigureStream,
    DeleteConsumer(AppConsumer),
    ResetConsumer(AppReset),
    /// A removal of messages, perhaps with their stream.
    Remove {
        removal: AppRemoval,
        with_stream: bool,
    },
}

impl Requests {
    /// Adds a message of the application.
    pub(super) fn send(
        &mut self,
        now_us: u64,
        message: &Message<'_>,
        sink: Sink<'_>,
    ) -> Result<(), FrameError> {
        if self.bytes + self.batches.bytes > MAX_BYTES {
            self.give_up_until(now_us.saturating_sub(GIVEN_UP_AFTER_US), sink);
            if self.bytes + self.batches.bytes > MAX_BYTES / 2 {
                return Err("too many requests wait for a response");
            }
        }
        self.pulls.send(message);
        if let Some(contents) = &mut self.contents {
            contents.add(message, false);
        }
        if let Some(request) = self.waiting.get_mut(message.subject) {
            request.has_own_response = true;
        }
        let (kind, texts) = match Purpose::of(now_us, message) {
            Purpose::Publish => match self.batches.add(now_us, message, sink) {
                Some((messages, bytes)) => (Kind::Publish(messages), bytes),
                None => return Ok(()),
            },
            Purpose::FindConsumer { is_requested } => {
                resumption(message.payload).into_iter().for_each(&mut *sink);
                (Kind::FindConsumer { is_requested }, 0)
            }
            Purpose::ConfigureStream => (Kind::ConfigureStream, 0),
            Purpose::Remove {
                removal,
                with_stream,
            } => {
                let texts = message.subject.len() + message.payload.len();
                (
                    Kind::Remove {
                        removal,
                        with_stream,
                    },
                    texts,
                )
            }
            Purpose::DeleteConsumer(consumer) => {
                // A client that shuts down may not wait for the response.
                sink(AppEvent::ConsumerDeleted(consumer.clone()));
                (Kind::DeleteConsumer(consumer), message.subject.len())
            }
            Purpose::ResetConsumer(reset) => (Kind::ResetConsumer(reset), message.subject.len()),
            Purpose::Other => return Ok(()),
        };
        let mut request = Request {
            sent_at_us: now_us,
            bytes: size_of::<Request>() + message.reply.map_or(0, <[u8]>::len) + texts,
            is_answered: false,
            is_ambiguous: false,
            has_own_response: false,
            kind,
        };
        let Some(reply) = message.reply else {
            request.give_up(sink);
            return Ok(());
        };
        if let Some(earlier) = self.take(reply).filter(|earlier| !earlier.is_answered) {
            request.is_ambiguous = earlier.is_ambiguous || !request.kind.repeats(&earlier.kind);
            if request.is_ambiguous {
                earlier.give_up(sink);
            }
        }
        self.bytes += request.bytes;
        self.waiting.insert(reply.into(), request);
        Ok(())
    }

    /// Adds a message to the application, which may be a response.
    pub(super) fn receive(
        &mut self,
        message: &Message<'_>,
        sink: Sink<'_>,
    ) -> Result<(), FrameError> {
        self.pulls.receive(message);
        let Some(mut request) = self.take(message.subject) else {
            return Ok(());
        };
        let is_refused = message.has_no_responders();
        let response = || Response::parse(message.payload);
        let is_rejected = || is_refused || response().is_some_and(|response| response.is_error());
        match request.kind {
            Kind::FindConsumer { is_requested } => found_consumer(message.payload, is_requested)
                .into_iter()
                .for_each(sink),
            Kind::DeleteConsumer(consumer) if is_rejected() => {
                sink(AppEvent::DeletionRejected(consumer))
            }
            Kind::ResetConsumer(reset) if !is_rejected() => sink(AppEvent::ConsumerReset(reset)),
            Kind::DeleteConsumer(_) | Kind::ResetConsumer(_) => {}
            Kind::ConfigureStream => configured_stream(message.payload)
                .into_iter()
                .for_each(sink),
            Kind::Remove {
                removal,
                with_stream,
            } => match response() {
                Some(response) if response.is_error() => {}
                _ if is_refused => {}
                response => remove(
                    removal,
                    with_stream,
                    response.is_some_and(|one| one.success),
                    sink,
                ),
            },
            Kind::Publish(messages) => {
                let is_own = std::mem::take(&mut request.has_own_response);
                let response = response().filter(|_| !is_own);
                let is_duplicate = response.as_ref().is_some_and(|one| one.duplicate);
                let reason = is_refused.then(|| String::from(NO_RESPONDERS));
                let refusal = reason.map(|reason| PublishOutcome::Rejected { reason });
                match refusal.or_else(|| response?.into_outcome()) {
                    Some(PublishOutcome::Acknowledged(_)) if request.is_ambiguous => {
                        return Err("several publishes wait for a response on one subject");
                    }
                    Some(outcome) => finish(messages, &outcome, is_duplicate, sink),
                    None => {
                        request.kind = Kind::Publish(messages);
                        self.keep_answered(message.subject, request);
                    }
                }
            }
        }
        Ok(())
    }

    /// Keeps a request for a while after the response of another client, because a stream can have the same subject.
    fn keep_answered(&mut self, reply: &[u8], mut request: Request) {
        request.is_answered = true;
        self.bytes += request.bytes;
        self.waiting.insert(reply.into(), request);
        self.answered.push_back(reply.into());
        if self.answered.len() > MAX_ANSWERED
            && let Some(oldest) = self.answered.pop_front()
            && let Entry::Occupied(entry) = self.waiting.entry(oldest)
            && entry.get().is_answered
        {
            self.bytes -= entry.remove().bytes;
        }
    }

    /// The publishes without a response so far.
    pub(crate) fn open_publishes(&self) -> impl Iterator<Item = &AppPublish> {
        let batches = self.waiting.values().filter_map(|request| {
            let Kind::Publish(messages) = &request.kind else {
                return None;
            };
            (!request.is_answered).then_some(messages)
        });
        batches.flatten().map(|message| &message.event)
    }

    fn take(&mut self, reply: &[u8]) -> Option<Request> {
        let request = self.waiting.remove(reply)?;
        self.bytes -= request.bytes;
        Some(request)
    }

    /// Reports that the outcome of the requests that were sent until a time is unknown.
    pub(crate) fn give_up_until(&mut self, until_us: u64, sink: Sink<'_>) {
        self.batches.give_up_until(until_us, sink);
        let old = (self.waiting).extract_if(|_, request| request.sent_at_us <= until_us);
        let mut old: Vec<_> = old.map(|(_, request)| request).collect();
        old.sort_by_key(|request| request.sent_at_us);
        for request in old {
            self.bytes -= request.bytes;
            request.give_up(sink);
        }
    }
}

impl Request {
    /// Records what it may have done without a response.
    fn give_up(self, sink: Sink<'_>) {
        match self.kind {
            Kind::Publish(messages) if !self.is_answered => {
                messages
                    .into_iter()
                    .for_each(|one| one.finish(None, false, sink));
            }
            Kind::Remove {
                removal,
                with_stream,
            } => remove(removal, with_stream, false, sink),
            Kind::ResetConsumer(reset) => sink(AppEvent::ConsumerReset(reset)),
            Kind::Publish(_)
            | Kind::FindConsumer { .. }
            | Kind::DeleteConsumer(_)
            | Kind::ConfigureStream => {}
        }
    }
}

impl Kind {
    fn repeats(&mut self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Publish(own), Self::Publish(earlier)) => {
                own.len() == earlier.len()
                    && own
                        .iter_mut()
                        .zip(earlier)
                        .all(|(own, earlier)| own.repeats(earlier))
            }
            (
                Self::Remove { removal: own, .. },
                Self::Remove {
                    removal: earlier, ..
                },
            ) => {
                // The response can be that to the earlier request.
                own.certain_until_us = own.certain_until_us.min(earlier.certain_until_us);
                own == earlier
            }
            (own, earlier) => own == earlier,
        }
    }
}

/// Records a removal that no server refused.
fn remove(mut removal: AppRemoval, with_stream: bool, is_confirmed: bool, sink: Sink<'_>) {
    removal.certain_until_us.take_if(|_| !is_confirmed);
    let stream = with_stream.then(|| removal.stream.clone());
    sink(AppEvent::Removed(removal));
    if let Some(stream) = stream {
        sink(AppEvent::StreamConfigured {
            stream,
            config: None,
        });
    }
}

/// Records messages with their outcome. An acknowledgement has the sequence of the last one.
fn finish(messages: Vec<Publish>, outcome: &PublishOutcome, is_duplicate: bool, sink: Sink<'_>) {
    for (later, message) in (0..messages.len() as u64).rev().zip(messages) {
        let mut own = outcome.clone();
        if let PublishOutcome::Acknowledged(ack) = &mut own {
            ack.sequence = ack.sequence.saturating_sub(later);
        }
        message.finish(Some(own), is_duplicate, sink);
    }
}
