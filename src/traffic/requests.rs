//! The requests of an application that wait for a response. All its connections share them, because a response can arrive
//! on the connection that follows a lost one.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use super::frames::{FrameError, Message, text};
use super::jetstream::{Purpose, Response, found_consumer};
use crate::history::{AppEvent, AppPublish, AppRemoval, PublishOutcome};
use lifeboat_archive::model::Digest;

/// The most bytes of waiting requests.
pub(super) const MAX_BYTES: usize = 64 << 20;
/// When the limit is reached, older requests are given up. Clients have long done so.
const GIVEN_UP_AFTER_US: u64 = 120_000_000;
/// The number of requests that still wait for a stream after another client has responded.
const MAX_ANSWERED: usize = 4096;

/// Receives the events.
pub(super) type Sink<'a> = &'a mut dyn FnMut(AppEvent);

#[derive(Debug, Default)]
pub(crate) struct Requests {
    /// By the subject of the response.
    waiting: HashMap<Box<[u8]>, Request>,
    /// The subjects of the requests to which another client has responded, oldest first.
    answered: VecDeque<Box<[u8]>>,
    bytes: usize,
}

#[derive(Debug)]
struct Request {
    sent_at_us: u64,
    bytes: usize,
    is_answered: bool,
    /// Whether another publish waits for a response on the same subject.
    is_ambiguous: bool,
    kind: Kind,
}

#[derive(Debug, PartialEq, Eq)]
enum Kind {
    Publish(Publish),
    FindConsumer,
    Remove(AppRemoval),
}

#[derive(Debug, PartialEq, Eq)]
struct Publish {
    subject: String,
    payload: Digest,
    id: Option<String>,
    ttl: Option<String>,
    rollup: Option<String>,
}

impl Requests {
    /// Adds a message of the application.
    pub(super) fn send(
        &mut self,
        now_us: u64,
        message: &Message<'_>,
        sink: Sink<'_>,
    ) -> Result<(), FrameError> {
        let (kind, reply) = match (Purpose::of(message), message.reply) {
            (Purpose::Publish, Some(reply)) => (Kind::Publish(Publish::of(message)), reply),
            (Purpose::FindConsumer, Some(reply)) => (Kind::FindConsumer, reply),
            (Purpose::Remove(removal), Some(reply)) => (Kind::Remove(removal), reply),
            (Purpose::Remove(removal), None) => {
                sink(AppEvent::Removed(removal));
                return Ok(());
            }
            (Purpose::DeleteConsumer(consumer), _) => {
                sink(AppEvent::ConsumerDeleted(consumer));
                return Ok(());
            }
            (Purpose::Publish | Purpose::FindConsumer | Purpose::Other, _) => return Ok(()),
        };
        let texts = match &kind {
            Kind::Remove(_) => message.payload.len(),
            Kind::Publish(_) | Kind::FindConsumer => message.headers.len(),
        };
        let mut request = Request {
            sent_at_us: now_us,
            bytes: size_of::<Request>() + reply.len() + message.subject.len() + texts,
            is_answered: false,
            is_ambiguous: false,
            kind,
        };
        if let Some(earlier) = self.take(reply).filter(|earlier| !earlier.is_answered) {
            request.is_ambiguous = earlier.is_ambiguous || earlier.kind != request.kind;
            if request.is_ambiguous {
                earlier.give_up(sink);
            } else {
                // The response can be that of the first attempt.
                request.sent_at_us = earlier.sent_at_us;
            }
        }
        if self.bytes + request.bytes > MAX_BYTES {
            self.give_up_until(now_us.saturating_sub(GIVEN_UP_AFTER_US), sink);
            if self.bytes > MAX_BYTES / 2 {
                return Err("too many requests wait for a response");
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
        let Some(mut request) = self.take(message.subject) else {
            return Ok(());
        };
        let is_refused = message.has_no_responders();
        let response = || Response::parse(message.payload);
        match request.kind {
            Kind::FindConsumer => found_consumer(message.payload).into_iter().for_each(sink),
            Kind::Remove(removal) => {
                if !is_refused && !response().is_some_and(|response| response.is_error()) {
                    sink(AppEvent::Removed(removal));
                }
            }
            Kind::Publish(publish) => {
                let response = response();
                let is_duplicate = response.as_ref().is_some_and(|one| one.duplicate);
                let reason = is_refused.then(|| String::from("no responders"));
                let refusal = reason.map(|reason| PublishOutcome::Rejected { reason });
                match refusal.or_else(|| response?.into_outcome()) {
                    Some(PublishOutcome::Acknowledged(_)) if request.is_ambiguous => {
                        return Err("several publishes wait for a response on one subject");
                    }
                    Some(outcome) => {
                        publish.finish(request.sent_at_us, outcome, is_duplicate, sink)
                    }
                    None => {
                        request.kind = Kind::Publish(publish);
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

    fn take(&mut self, reply: &[u8]) -> Option<Request> {
        let request = self.waiting.remove(reply)?;
        self.bytes -= request.bytes;
        Some(request)
    }

    /// Reports that the outcome of the requests that were sent until a time is unknown.
    pub(crate) fn give_up_until(&mut self, until_us: u64, sink: Sink<'_>) {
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
    fn give_up(self, sink: Sink<'_>) {
        match self.kind {
            Kind::Publish(publish) if !self.is_answered => {
                let reason = String::from("no response");
                let outcome = PublishOutcome::Unknown { reason };
                publish.finish(self.sent_at_us, outcome, false, sink);
            }
            Kind::Remove(removal) => sink(AppEvent::Removed(removal)),
            Kind::Publish(_) | Kind::FindConsumer => {}
        }
    }
}

impl Publish {
    fn of(message: &Message<'_>) -> Self {
        Self {
            subject: text(message.subject),
            payload: Digest::of(message.payload),
            id: message.header("Nats-Msg-Id").map(text),
            ttl: message.header("Nats-TTL").map(text),
            rollup: message.header("Nats-Rollup").map(text),
        }
    }

    fn finish(self, sent_at_us: u64, outcome: PublishOutcome, is_duplicate: bool, sink: Sink<'_>) {
        if let (Some(rollup), PublishOutcome::Acknowledged(ack)) = (&self.rollup, &outcome) {
            sink(AppEvent::Removed(AppRemoval {
                stream: ack.stream.clone().unwrap_or_default(),
                filter: (!rollup.eq_ignore_ascii_case("all")).then(|| self.subject.clone()),
                first: 0,
                last: ack.sequence - 1,
            }));
        }
        sink(AppEvent::Published(AppPublish {
            sent_at_us,
            subject: self.subject,
            payload: self.payload,
            id: self.id,
            ttl: self.ttl,
            is_duplicate,
            outcome,
        }));
    }
}
