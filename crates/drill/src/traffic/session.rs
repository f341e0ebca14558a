//! One connection of an application.

use std::collections::HashMap;

use serde::Deserialize;

use super::jetstream::{ACK_PREFIX, AckSubject, parse_denial};
use super::publishes::Sink;
use super::requests::Requests;
use crate::history::{AppConsumer, AppEvent};
use lifeboat_archive::internal::protocol::{Frame, FrameError, FrameReader, Message};

/// The most subscriptions whose consumer is remembered. Those that end by a limit are never removed, so all are forgotten
/// then. A delivery adds its subscription again.
const MAX_SUBSCRIPTIONS: usize = 4096;

/// Follows a connection. If it can't, it reports that once and ignores the rest.
#[derive(Debug, Default)]
pub(crate) struct Session {
    from_client: FrameReader,
    from_server: FrameReader,
    state: State,
    is_lost: bool,
}

#[derive(Debug, Default)]
struct State {
    server: String,
    is_accepted: bool,
    /// The consumer that delivered last, by the id of the subscription.
    subscriptions: HashMap<Box<[u8]>, AppConsumer>,
}

#[derive(Deserialize)]
struct Info {
    #[serde(default)]
    server_name: String,
    connect_urls: Option<Vec<String>>,
}

impl Session {
    /// Adds bytes that the application has sent.
    pub(crate) fn send(&mut self, now_us: u64, bytes: &[u8], all: &mut Requests, sink: Sink<'_>) {
        if self.is_lost {
            return;
        }
        let state = &mut self.state;
        let read = self.from_client.read(bytes, |frame, _| match frame {
            Frame::Message(message) => match message.subject.strip_prefix(ACK_PREFIX) {
                Some(subject) => {
                    // The server ignores an invalid one.
                    if let Some(subject) = AckSubject::parse(subject) {
                        acknowledge(subject, &message, sink);
                    }
                    Ok(())
                }
                None => all.send(now_us, &message, sink),
            },
            Frame::Unsubscribe(subscription) => {
                if let Some(consumer) = state.subscriptions.remove(subscription) {
                    sink(AppEvent::Unsubscribed(consumer));
                }
                Ok(())
            }
            Frame::Info(_)
            | Frame::Confirmation
            | Frame::Connect(_)
            | Frame::Error(_)
            | Frame::Other => Ok(()),
        });
        self.check(read, sink);
    }

    /// Adds bytes that the application receives.
    pub(crate) fn receive(&mut self, bytes: &[u8], all: &mut Requests, sink: Sink<'_>) {
        if self.is_lost {
            return;
        }
        let state = &mut self.state;
        let read = self.from_server.read(bytes, |frame, _| match frame {
            Frame::Info(json) => {
                if !state.is_accepted {
                    all.pulls.reconnect();
                }
                state.greet(json)
            }
            Frame::Confirmation => {
                state.accept(sink);
                Ok(())
            }
            Frame::Message(message) => {
                state.accept(sink);
                match message.reply.and_then(|one| one.strip_prefix(ACK_PREFIX)) {
                    Some(subject) => {
                        if let Some(contents) = &mut all.contents {
                            contents.add(&message, true);
                        }
                        state.deliver(subject, &message, sink)
                    }
                    None => all.receive(&message, sink),
                }
            }
            Frame::Error(text) => {
                if let Some(denial) = parse_denial(text) {
                    sink(AppEvent::Denied(denial));
                }
                Ok(())
            }
            Frame::Unsubscribe(_) | Frame::Connect(_) | Frame::Other => Ok(()),
        });
        self.check(read, sink);
    }

    /// Ends the connection.
    pub(crate) fn close(&mut self, sink: Sink<'_>) {
        if std::mem::take(&mut self.state.is_accepted) {
            sink(AppEvent::Disconnected);
        }
    }

    fn check(&mut self, read: Result<(), FrameError>, sink: Sink<'_>) {
        if let Err(reason) = read {
            self.is_lost = true;
            (self.from_client, self.from_server) = Default::default();
            let reason = format!("a connection could not be followed: {reason}");
            sink(AppEvent::Unrecorded { reason });
        }
    }
}

fn acknowledge(subject: AckSubject, message: &Message<'_>, sink: Sink<'_>) {
    let Some(ack) = subject.into_ack(message) else {
        return;
    };
    let termination = message
        .payload
        .starts_with(b"+TERM")
        .then(|| AppEvent::Terminated(ack.clone()));
    sink(AppEvent::Acked(ack));
    termination.into_iter().for_each(sink);
}

impl State {
    fn greet(&mut self, json: &[u8]) -> Result<(), FrameError> {
        let info: Info = serde_json::from_slice(json).map_err(|_| "an INFO is invalid")?;
        self.server = info.server_name;
        // The harness turns this off. Otherwise the application could connect without the proxies.
        match info.connect_urls {
            Some(urls) if !urls.is_empty() => Err("the server advertises other addresses"),
            Some(_) | None => Ok(()),
        }
    }

    /// A server responds only after it has accepted the login.
    fn accept(&mut self, sink: Sink<'_>) {
        if !std::mem::replace(&mut self.is_accepted, true) {
            let node = self.server.clone();
            sink(AppEvent::Connected { node });
        }
    }

    fn deliver(
        &mut self,
        reply: &[u8],
        message: &Message<'_>,
        sink: Sink<'_>,
    ) -> Result<(), FrameError> {
        let subject = AckSubject::parse(reply).ok_or("a delivery has an unknown form")?;
        if self.subscriptions.get(message.subscription) != Some(&subject.consumer) {
            if self.subscriptions.len() >= MAX_SUBSCRIPTIONS {
                self.subscriptions.clear();
            }
            let subscription = message.subscription.into();
            (self.subscriptions).insert(subscription, subject.consumer.clone());
        }
        sink(AppEvent::Delivered(subject.into_delivery(message)));
        Ok(())
    }
}
