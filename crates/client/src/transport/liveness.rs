//! Lets other clients check whether this process is alive: it responds on a subject until it ends.

use std::time::Duration;

use bytes::Bytes;

use super::connection::Connection;
use super::responder::Liveness;
use crate::error::{RequestError, Result};

/// The timeout of a liveness check. A paused process does not respond, but counts as alive.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

impl Connection {
    /// Starts responding on a new subject.
    ///
    /// # Errors
    /// When the connection is lost.
    pub async fn start_liveness(&self) -> Result<Liveness> {
        self.start_liveness_at(self.client().new_inbox()).await
    }

    pub(crate) async fn start_liveness_at(&self, subject: String) -> Result<Liveness> {
        let requests = self.subscribe(&subject).await?;
        Liveness::start(self.client().clone(), subject, requests).await
    }

    /// Whether a subject has a responder. Only the server's "no responders" status means that it has none.
    pub async fn has_responder(&self, subject: &str) -> bool {
        let response = self.check_liveness(subject).await;
        !matches!(response, Err(RequestError::NoResponders { .. }))
    }

    pub async fn check_liveness(&self, subject: &str) -> Result<()> {
        let request = self.request(subject, None, Bytes::new(), CHECK_TIMEOUT);
        request.await.map(drop)
    }
}
