//! Responds on a subject, which shows other clients that this process is alive.

use async_nats::{Client, Subscriber};
use bytes::Bytes;
use futures_util::StreamExt as _;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::error::{RequestError, Result};

/// A task that responds on a subject until this is dropped.
#[derive(Debug)]
pub struct Liveness {
    subject: String,
    responder: JoinHandle<()>,
    /// The task ends when this is dropped.
    stop: oneshot::Sender<()>,
}

impl Liveness {
    pub(crate) async fn start(
        client: Client,
        subject: String,
        mut requests: Subscriber,
    ) -> Result<Self> {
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
        Ok(Self {
            subject,
            responder,
            stop,
        })
    }

    /// Returns the subject on which the task responds.
    pub fn subject(&self) -> &str {
        &self.subject
    }

    /// Stops responding. Later requests on the same connection get no response.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        let _ended = self.responder.await;
    }
}
