//! Subscribes, and receives the messages of transfers.

use std::pin::pin;
use std::time::{Duration, Instant};

use async_nats::{Message, Subscriber};
use futures_util::StreamExt as _;
use tokio::time::timeout;
use tracing::debug;

use super::connection::{Connection, POLL_INTERVAL};
use crate::error::{RequestError, Result};

/// The subscription for the chunks of a snapshot, or for the responses to those of a restore.
#[derive(Debug)]
pub(crate) struct TransferInbox {
    pub(crate) messages: Subscriber,
    /// The number of rejected subscriptions before this one, until a message shows that the server has accepted it.
    earlier_rejections: Option<usize>,
}

impl Connection {
    pub(crate) async fn subscribe(&self, subject: &str) -> Result<Subscriber> {
        self.wait_measured().await;
        let messages = self.client().subscribe(subject.to_owned()).await;
        messages.map_err(RequestError::disconnected(subject))
    }

    pub(crate) async fn open_transfer_inbox(&self, subject: &str) -> Result<TransferInbox> {
        self.wait_measured().await;
        Ok(TransferInbox {
            earlier_rejections: Some(self.rejection_count()),
            messages: self.subscribe(subject).await?,
        })
    }

    /// Returns how many subscriptions the server has rejected, because they exceed its limit.
    pub(crate) fn rejection_count(&self) -> usize {
        *self.violations().rejected_subscriptions().borrow()
    }

    /// Sends a request that gets several responses.
    pub(crate) async fn request_many(
        &self,
        subject: &str,
        body: &(impl ToString + Sync),
    ) -> Result<Subscriber> {
        let inbox = self.client().new_inbox();
        let responses = self.subscribe(&inbox).await?;
        debug!(subject, "request to all servers");
        let body = body.to_string().into();
        let sent = (self.client()).publish_with_reply(subject.to_owned(), inbox, body);
        sent.await.map_err(RequestError::disconnected(subject))?;
        Ok(responses)
    }

    /// Returns the next message of a transfer that started at this connect count. A transfer does not survive
    /// a reconnect, because the server does not send lost messages again.
    ///
    /// # Errors
    /// [`RequestError::Disconnected`] as soon as the connection is lost, [`RequestError::TimedOut`], and a rejection if the
    /// inbox has exceeded the limit of subscriptions.
    pub(crate) async fn next_transfer_message(
        &self,
        inbox: &mut TransferInbox,
        subject: &str,
        connect_count: u64,
        within: Duration,
    ) -> Result<Message> {
        let began = Instant::now();
        let mut violation = pin!(
            self.violations()
                .wait_violation(|denied| belongs_to_transfer(denied, subject))
        );
        loop {
            let next = tokio::select! {
                next = timeout(POLL_INTERVAL, inbox.messages.next()) => next,
                error = &mut violation => return Err(error),
            };
            if self.connect_count() != connect_count || !self.is_connected() {
                let reason = "the connection was lost during the transfer";
                return Err(RequestError::disconnected(subject)(reason));
            }
            if let Ok(message) = next {
                inbox.earlier_rejections = None;
                let ended = || RequestError::disconnected(subject)("the subscription ended");
                return message.ok_or_else(ended);
            }
            // The error names no subject, so only a silent inbox can be the rejected one.
            let earlier = inbox.earlier_rejections;
            if earlier.is_some_and(|earlier| earlier < self.rejection_count())
                && began.elapsed() >= self.request_timeout().min(within)
            {
                return Err(RequestError::too_many_subscriptions(subject));
            }
            if began.elapsed() >= within {
                return Err(RequestError::timed_out(subject, within));
            }
        }
    }
}

/// Whether a transfer publishes to a subject. Restores publish chunks to their own subject. Snapshots publish
/// acknowledgements to a subject that contains the name of the stream.
fn belongs_to_transfer(published: &str, transfer: &str) -> bool {
    let acknowledged = published.strip_prefix("$JS.SNAPSHOT.ACK.");
    published == transfer
        || acknowledged.is_some_and(|rest| rest.split('.').next() == transfer.rsplit('.').next())
}
