//! Locks the name of a stream, so that only one client restores it. Servers let two clients restore the same
//! stream at the same time, and delete the files of the successful restore when the other one fails (measured,
//! standalone 2.15.1).
//!
//! To acquire the lock, a client announces itself and listens for other announcements. Then it checks whether
//! another client responds on the subject of the lock, starts to respond there itself, and announces itself again.
//! On a single server, at least one of two clients receives the announcement of the other. In a cluster, the meta
//! leader rejects the second restore.

use std::time::Duration;

use async_nats::Subscriber;
use bytes::Bytes;
use futures_util::StreamExt as _;

use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use crate::transport::responder::Liveness;

/// How long a client waits for its own announcement. It never arrives if the user may not publish it.
const ECHO_TIMEOUT: Duration = Duration::from_secs(2);

/// A lock on a name. It is released shortly after it is dropped.
#[derive(Debug)]
pub struct NameLock(pub(crate) Option<Liveness>);

impl NameLock {
    /// Whether other clients notice the lock.
    pub fn is_effective(&self) -> bool {
        self.0.is_some()
    }

    /// Releases the lock. Afterwards, this connection can acquire it again.
    pub async fn release(self) {
        if let Some(liveness) = self.0 {
            liveness.stop().await;
        }
    }
}

struct Contender<'a> {
    connection: &'a Connection,
    subject: String,
    /// Identifies the announcements of this client.
    id: &'a str,
    sent: u32,
    announcements: Subscriber,
}

enum Contention {
    None,
    OtherClient,
    /// The client did not receive its own announcement.
    NoEcho,
}

impl Connection {
    /// Tries to lock a name. Returns `None` if another client has the lock or tries to acquire it at the same
    /// time. The lock has no effect on other clients if the user's permissions forbid the announcements, or if
    /// the clients use different inbox prefixes.
    ///
    /// # Errors
    /// When the connection is lost or stalls.
    pub async fn lock_name(&self, name: &str) -> Result<Option<NameLock>> {
        let inbox = self.client().new_inbox();
        let (prefix, id) = inbox.rsplit_once('.').unwrap_or(("_INBOX", &inbox));
        // The same name in another domain belongs to another stream.
        let qualified_name = format!("{}.{name}", self.api_prefix());
        let lock_subject = format!("{prefix}.lifeboat.held.{qualified_name}");
        let claim_subject = format!("{prefix}.lifeboat.claim.{qualified_name}");
        let announcements = self.subscribe(&claim_subject).await?;
        let mut contender = Contender {
            connection: self,
            subject: claim_subject,
            id,
            sent: 0,
            announcements,
        };
        match contender.announce().await? {
            Contention::NoEcho => return Ok(Some(NameLock(None))),
            Contention::OtherClient => return Ok(None),
            Contention::None => {}
        }
        if self.has_responder(&lock_subject).await {
            return Ok(None);
        }
        let liveness = self.start_liveness_at(lock_subject).await?;
        match contender.announce().await? {
            Contention::None => Ok(Some(NameLock(Some(liveness)))),
            Contention::OtherClient => Ok(None),
            Contention::NoEcho => Err(lost("the server did not deliver a message in time")),
        }
    }
}

impl Contender<'_> {
    /// Announces this client and reads the announcements of others until all clients have received its own. The
    /// server processes the messages of a client in order, so this is the case when a second message returns.
    async fn announce(&mut self) -> Result<Contention> {
        for _ in 0..2 {
            self.sent += 1;
            let payload = Bytes::from(format!("{} {}", self.id, self.sent));
            let client = self.connection.client();
            let published = client.publish(self.subject.clone(), payload).await;
            published.map_err(lost)?;
        }
        let last = format!("{} {}", self.id, self.sent);
        let listen = async {
            while let Some(message) = self.announcements.next().await {
                if message.payload == last.as_bytes() {
                    return Contention::None;
                }
                if !message.payload.starts_with(self.id.as_bytes()) {
                    return Contention::OtherClient;
                }
            }
            Contention::NoEcho
        };
        let transfers = self.connection.transfers();
        let contention = transfers.wait_response(ECHO_TIMEOUT, listen).await;
        Ok(contention.unwrap_or(Contention::NoEcho))
    }
}

fn lost(error: impl std::fmt::Display) -> RequestError {
    RequestError::disconnected("name lock")(error)
}
