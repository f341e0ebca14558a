//! Finds out what a user may not publish, without any effect on the server.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use lifeboat_wait::pause_for;

use super::connection::Connection;
use super::error::{RequestError, Result};
use super::violations;

/// The client library delivers violations that it has received within this time.
const VIOLATION_DELAY: Duration = Duration::from_millis(20);

impl Connection {
    /// Returns the subjects to which the user may not publish. The probes are invalid JSON, so the server
    /// rejects them without any effect.
    ///
    /// # Errors
    /// When the server does not respond.
    pub async fn denied_subjects(
        &self,
        subjects: impl IntoIterator<Item = &String>,
    ) -> Result<BTreeSet<String>> {
        let subjects: Vec<_> = subjects.into_iter().collect();
        let mut denied = BTreeSet::new();
        for batch in subjects.chunks(violations::CAPACITY) {
            let mut violations = self.violations().denied_publishes();
            for subject in batch {
                let probe = Bytes::from_static(b"{");
                let sent = self.client().publish(subject.to_string(), probe).await;
                sent.map_err(RequestError::disconnected(subject))?;
            }
            // The server reports violations before it responds to a later request.
            self.account_totals().await?;
            pause_for(VIOLATION_DELAY).await;
            denied.extend(std::iter::from_fn(|| violations.try_recv().ok()));
        }
        Ok(denied)
    }
}
