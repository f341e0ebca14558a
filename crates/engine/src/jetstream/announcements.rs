//! Listens to the requests that change streams. A server announces each request that it has answered, with its client.
//!
//! The announcement has the whole response, and reaches a subscriber across leaf connections too. A server closes a leaf connection
//! on a message above `max_payload`, such as the announcement of a long list (measured on 2.15.1). So an account with leaf
//! connections gets no subscription.

use std::pin::pin;
use std::time::Duration;

use async_nats::Subscriber;
use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use serde::Deserialize;
use serde_json::{Value, json};

use super::connection::Connection;
use super::error::RequestError;
use super::gather::Broadcast;
use super::successor::limit_reconnects;
use super::versions::SERVER_PING;
use lifeboat_archive::internal::model::accident::{Client, Operation, Request};
use lifeboat_archive::internal::model::{Retention, parse_time_ns};

pub(super) const AUDIT: &str = "$JS.EVENT.ADVISORY.API";
/// The announcements that can wait for the reader. The client drops further ones.
const MAX_WAITING: usize = 1024;
const LEAF_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How long further servers can need to respond after the first one.
const LEAF_CHECK_LINGER: Duration = Duration::from_millis(250);
/// The most characters of a text about a client. A longer user can be a token.
const MAX_TEXT: usize = 64;

/// A request that has succeeded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announcement {
    /// The same for all subscribers.
    pub id: String,
    /// An update does not say yet whether it has lowered a limit.
    pub request: Request,
    /// The limits after an update.
    pub limits: Option<Retention>,
}

/// Why a connection does not listen.
#[derive(Debug, thiserror::Error)]
pub enum Deafness {
    #[error("the user needs the permission to subscribe to {AUDIT}")]
    Denied,
    #[error(
        "the user needs the permissions to publish to {SERVER_PING}, and to subscribe to {AUDIT}"
    )]
    PingDenied,
    #[error("the account has leaf connections, which a large announcement would close")]
    Leaves,
    #[error("the connected server does not store the streams; connect to one that does")]
    OtherDomain,
    #[error(transparent)]
    Failed(RequestError),
}

impl From<RequestError> for Deafness {
    fn from(error: RequestError) -> Self {
        if let RequestError::PublishDenied(_) = error {
            Self::PingDenied
        } else {
            Self::Failed(error)
        }
    }
}

#[derive(Deserialize)]
struct Heading {
    subject: String,
}

#[derive(Deserialize)]
struct Audit {
    id: String,
    timestamp: String,
    response: String,
    #[serde(default)]
    client: Client,
}

impl Announcement {
    /// Returns nothing for the other requests, most of which only read.
    pub(super) fn parse(payload: &[u8]) -> Option<Self> {
        let Heading { subject } = serde_json::from_slice(payload).ok()?;
        let call: Vec<_> = subject.split_once(".API.")?.1.split('.').collect();
        let (stream, mut operation) = match call[..] {
            ["STREAM", "PURGE", stream] => (stream, Operation::Purge { messages: 0 }),
            ["STREAM", "MSG", "DELETE", stream] => {
                (stream, Operation::DeleteMessages { messages: 1 })
            }
            ["STREAM", "DELETE", stream] => (stream, Operation::DeleteStream),
            ["STREAM", "UPDATE", stream] => (stream, Operation::Update { lowered: None }),
            ["CONSUMER", "DELETE", stream, name] => (
                stream,
                Operation::DeleteConsumer {
                    consumer: name.to_owned(),
                },
            ),
            _ => return None,
        };
        let audit: Audit = serde_json::from_slice(payload).ok()?;
        let response: Value = serde_json::from_str(&audit.response).ok()?;
        let limits = response["config"].as_object().map(Retention::from_config);
        if let Operation::Purge { messages } = &mut operation {
            *messages = response["purged"].as_u64().filter(|purged| *purged > 0)?;
        }
        (response["success"] == true || limits.is_some()).then_some(Self {
            id: audit.id,
            request: Request {
                stream: stream.to_owned(),
                time_ns: parse_time_ns(&audit.timestamp)?,
                operation,
                client: make_printable(audit.client),
            },
            limits,
        })
    }
}

fn make_printable(client: Client) -> Client {
    let shorten = |text: String| {
        let letters = text.chars().filter(|letter| !letter.is_control());
        Some(letters.take(MAX_TEXT).collect::<String>()).filter(|text| !text.is_empty())
    };
    let user = client
        .user
        .filter(|user| user.len() <= MAX_TEXT && user != "[REDACTED]");
    Client {
        user: user.and_then(shorten),
        name: client.name.and_then(shorten),
        host: client.host.and_then(shorten),
    }
}

/// A subscription on a connection of its own, because a server drops a client that can't keep up.
pub struct RequestFeed {
    connection: Connection,
    messages: Subscriber,
}

impl RequestFeed {
    /// Passes each announcement to `record`, until that is no longer possible.
    pub async fn run(mut self, record: impl Fn(Announcement)) -> Deafness {
        // Older servers name the token of a client as its user (measured on 2.10.26).
        let hides_users = self.connection.settings().uses_token();
        let mut denial = pin!(self.connection.violations().wait_denied_subscription(AUDIT));
        let mut leaves = pin!(self.connection.watch_leaves());
        loop {
            let message = tokio::select! {
                message = self.messages.next() => message,
                () = &mut denial => return Deafness::Denied,
                deafness = &mut leaves => return deafness,
            };
            let Some(message) = message else {
                return RequestError::disconnected(AUDIT)("the subscription ended").into();
            };
            if let Some(mut announcement) = Announcement::parse(&message.payload) {
                announcement.request.client.user.take_if(|_| hides_users);
                record(announcement);
            }
        }
    }
}

impl Connection {
    /// Subscribes to the requests of the account. Servers do not store them, so those during a disconnection are missed.
    ///
    /// # Errors
    /// If that is not allowed, not safe or not possible.
    pub async fn subscribe_to_requests(&self) -> Result<RequestFeed, Deafness> {
        if !self.is_direct() {
            return Err(Deafness::OtherDomain);
        }
        self.check_leaves().await?;
        let settings = self.settings();
        let options = settings.options().await?.subscription_capacity(MAX_WAITING);
        let addresses = settings.addresses()?;
        let options = limit_reconnects(options, addresses.len());
        let connection = Self::open_at(settings, &addresses, options).await?;
        let messages = connection.client().subscribe(AUDIT).await;
        let messages = messages.map_err(RequestError::disconnected(AUDIT))?;
        let flushed = connection.client().flush().await;
        flushed.map_err(RequestError::disconnected(AUDIT))?;
        Ok(RequestFeed {
            connection,
            messages,
        })
    }

    /// Also ends if the servers no longer respond, so that the caller tries again with current credentials.
    async fn watch_leaves(&self) -> Deafness {
        loop {
            pause_for(LEAF_CHECK_INTERVAL).await;
            if let Err(deafness) = self.check_leaves().await {
                return deafness;
            }
        }
    }

    async fn check_leaves(&self) -> Result<(), Deafness> {
        let mut broadcast = Broadcast::new(
            SERVER_PING,
            &json!({ "include_unused": true }),
            self.request_timeout(),
        );
        if !self.is_standalone() {
            broadcast.linger = LEAF_CHECK_LINGER;
        }
        let has_leaves = |payload: &[u8]| {
            let response: Value = serde_json::from_slice(payload).ok()?;
            let mut accounts = response["data"]["account_statz"].as_array()?.iter();
            Some(accounts.any(|account| account["leafnodes"].as_u64() > Some(0)))
        };
        let servers = self.gather(broadcast, has_leaves, |_| true).await?;
        if servers.is_empty() {
            Err(RequestError::timed_out(SERVER_PING, self.request_timeout()).into())
        } else if servers.contains(&true) {
            Err(Deafness::Leaves)
        } else {
            Ok(())
        }
    }
}
