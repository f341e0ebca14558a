//! Listens to the requests that change streams. A server announces each request that it has answered, with its client.
//!
//! The announcement has the whole response, and reaches a subscriber across leaf connections too. A server closes a leaf connection
//! on a message above `max_payload`, such as the announcement of a long list (measured on 2.15.1). So an account with leaf
//! connections gets no subscription, and loses it as soon as `leaf_watch` finds one.

use std::pin::pin;

use async_nats::Subscriber;
use futures_util::StreamExt as _;
use semver::Version;
use serde::Deserialize;
use serde_json::Value;

use super::leaf_watch::{Alert, KnownServers, LeafWatch};
use crate::error::RequestError;
use crate::setup::login::Login;
use crate::streams::versions::SERVER_PING;
use crate::transport::connection::Connection;
use crate::transport::successor::limit_reconnects;
use lifeboat_model::internal::accident::{Client, Operation, Request};
use lifeboat_model::internal::{RemovalRules, Retention, parse_time_ns};

pub(crate) const AUDIT: &str = "$JS.EVENT.ADVISORY.API";
/// The announcements that can wait for the reader. The client drops further ones.
const MAX_WAITING: usize = 1024;
/// The most characters of a text about a client.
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

impl From<Alert> for Deafness {
    fn from(alert: Alert) -> Self {
        match alert {
            Alert::Leaves => Self::Leaves,
            Alert::Failed(error) => error.into(),
        }
    }
}

/// The fields that are read of every announcement.
#[derive(Deserialize)]
struct Heading {
    subject: String,
    /// The server that has answered the request.
    #[serde(default)]
    server: String,
    domain: Option<String>,
}

#[derive(Deserialize)]
struct Audit {
    id: String,
    timestamp: String,
    response: String,
    #[serde(default)]
    client: Sender,
}

/// The client of a request, as its server describes it.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Sender {
    /// A name, a public key or a token.
    user: Option<String>,
    /// The name in the user's JWT.
    name_tag: Option<String>,
    name: Option<String>,
    host: Option<String>,
    server: String,
}

/// What shows that the `user` of a client is no token.
#[derive(Default)]
struct UserEvidence {
    servers: KnownServers,
    /// The name with which this process logs in.
    own_user: Option<String>,
}

impl UserEvidence {
    fn user_of(&self, sender: &Sender) -> Option<String> {
        if let Some(name) = sender.name_tag.as_ref().filter(|name| !name.is_empty()) {
            return Some(name.clone());
        }
        let user = sender.user.as_ref().filter(|user| *user != "[REDACTED]")?;
        let version = self.servers.version_of(&sender.server);
        let is_no_token = version.is_some_and(|version| redacts_tokens(&version))
            || self.own_user.as_ref() == Some(user)
            || nkeys::KeyPair::from_public_key(user).is_ok();
        is_no_token.then(|| user.clone())
    }

    fn describe(&self, sender: &Sender) -> Client {
        Client {
            user: self.user_of(sender).as_deref().and_then(make_printable),
            name: sender.name.as_deref().and_then(make_printable),
            host: sender.host.as_deref().and_then(make_printable),
        }
    }
}

/// Other servers name the token of a client as its user (`getRawAuthUser` in `client.go`).
fn redacts_tokens(version: &Version) -> bool {
    *version >= Version::new(2, 11, 2)
        || (Version::new(2, 10, 28)..Version::new(2, 10, u64::MAX)).contains(version)
}

impl Announcement {
    /// Returns nothing for the other requests, most of which only read.
    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        let heading = serde_json::from_slice(payload).ok()?;
        Self::parse_rest(&heading, payload, &UserEvidence::default())
    }

    fn parse_rest(heading: &Heading, payload: &[u8], evidence: &UserEvidence) -> Option<Self> {
        let call: Vec<_> = heading.subject.split_once(".API.")?.1.split('.').collect();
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
        let limits = response["config"]
            .as_object()
            .map(|config| RemovalRules::of(config).limits);
        if let Operation::Purge { messages } = &mut operation {
            *messages = response["purged"].as_u64().filter(|purged| *purged > 0)?;
        }
        (response["success"] == true || limits.is_some()).then_some(Self {
            id: audit.id,
            request: Request {
                stream: stream.to_owned(),
                time_ns: parse_time_ns(&audit.timestamp)?,
                operation,
                client: evidence.describe(&audit.client),
            },
            limits,
        })
    }
}

fn make_printable(text: &str) -> Option<String> {
    let letters = text.chars().filter(|letter| !letter.is_control());
    Some(letters.take(MAX_TEXT).collect::<String>()).filter(|text| !text.is_empty())
}

/// A subscription on a connection of its own, because a server drops a client that can't keep up.
pub struct RequestFeed {
    connection: Connection,
    messages: Subscriber,
    leaves: LeafWatch,
    evidence: UserEvidence,
}

impl RequestFeed {
    /// Passes each announcement to `record`, until that is no longer possible.
    pub async fn run(mut self, record: impl Fn(Announcement)) -> Deafness {
        let evidence = &self.evidence;
        let own_domain = self.connection.client().server_info().domain;
        let mut denial = pin!(self.connection.violations().wait_denied_subscription(AUDIT));
        let mut leaves = pin!(self.leaves.run(&evidence.servers));
        loop {
            let message = tokio::select! {
                biased;
                () = &mut denial => return Deafness::Denied,
                alert = &mut leaves => return alert.into(),
                message = self.messages.next() => message,
            };
            let Some(message) = message else {
                return RequestError::disconnected(AUDIT)("the subscription ended").into();
            };
            let Ok(heading) = serde_json::from_slice::<Heading>(&message.payload) else {
                continue;
            };
            if heading.domain != own_domain {
                return Deafness::Leaves;
            }
            // A leaf node that has just connected can have its own ORDERS, even without a domain.
            if evidence.servers.version_of(&heading.server).is_some()
                && let Some(announcement) =
                    Announcement::parse_rest(&heading, &message.payload, evidence)
            {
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
        let settings = self.settings();
        let options = settings.options().await?.subscription_capacity(MAX_WAITING);
        let addresses = settings.addresses()?;
        let options = limit_reconnects(options, addresses.len());
        let connection = Self::open_at(settings, &addresses, options).await?;

        let mut evidence = UserEvidence::default();
        if let Login::Password { user, .. } = settings.effective_login() {
            evidence.own_user = Some(user);
        }
        let leaves = LeafWatch::start(&connection, &evidence.servers).await?;
        let messages = connection.subscribe(AUDIT).await?;
        let flushed = connection.client().flush().await;
        flushed.map_err(RequestError::disconnected(AUDIT))?;
        Ok(RequestFeed {
            connection,
            messages,
            leaves,
            evidence,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_patches_redact_tokens() {
        for (version, redacts) in [
            ("2.10.27", false),
            ("2.10.28", true),
            ("2.11.0-RC.1", false),
            ("2.11.1", false),
            ("2.11.2", true),
            ("2.15.1", true),
        ] {
            assert_eq!(
                redacts_tokens(&version.parse().unwrap()),
                redacts,
                "{version}"
            );
        }
    }
}
