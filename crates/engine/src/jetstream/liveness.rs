//! Lets other clients check whether this process is alive: it responds on a subject until it ends.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::connection::Connection;
use super::error::{RequestError, Result};

/// The timeout of a liveness check. A paused process does not respond, but counts as alive.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// A task that responds on a subject until this is dropped.
#[derive(Debug)]
pub struct Liveness {
    subject: String,
    responder: JoinHandle<()>,
    /// The task ends when this is dropped.
    stop: oneshot::Sender<()>,
}

impl Liveness {
    /// Returns the subject on which the task responds.
    pub fn subject(&self) -> &str {
        &self.subject
    }

    /// Stops responding. Later requests on the same connection get no response.
    pub(super) async fn stop(self) {
        drop(self.stop);
        let _ended = self.responder.await;
    }
}

impl Connection {
    /// Starts responding on a new subject.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn start_liveness(&self) -> Result<Liveness> {
        self.start_liveness_at(self.client().new_inbox()).await
    }

    pub(super) async fn start_liveness_at(&self, subject: String) -> Result<Liveness> {
        let client = self.client().clone();
        let requests = client.subscribe(subject.clone()).await;
        let mut requests = requests.map_err(RequestError::disconnected("liveness subject"))?;
        let flushed = client.flush().await;
        flushed.map_err(RequestError::disconnected("liveness subject"))?;
        let (stop, mut stopped) = oneshot::channel();
        let responder = tokio::spawn(async move {
            loop {
                let request = tokio::select! {
                    Some(request) = requests.next() => request,
                    _ = &mut stopped => break,
                    else => break,
                };
                if let Some(reply) = request.reply {
                    // The requesting client may be gone.
                    let _sent = client.publish(reply, Bytes::new()).await;
                }
            }
            // Unsubscribing only fails without a connection, which ends the subscription as well.
            let _unsubscribed = requests.unsubscribe().await;
        });
        Ok(Liveness {
            subject,
            responder,
            stop,
        })
    }

    /// Whether a subject has a responder. Only the server's "no responders" status means that it has none.
    pub(crate) async fn has_responder(&self, subject: &str) -> bool {
        let response = self.check_liveness(subject).await;
        !matches!(response, Err(RequestError::NoResponders { .. }))
    }

    pub(crate) async fn check_liveness(&self, subject: &str) -> Result<()> {
        let request = self.request(subject, None, Bytes::new(), CHECK_TIMEOUT);
        request.await.map(drop)
    }
}
