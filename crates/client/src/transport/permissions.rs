//! Finds out which requests reach the servers, without any effect on the server.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use serde::de::IgnoredAny;

use super::calls::RETRY_PAUSE;
use super::connection::Connection;
use super::response::decode;
use super::violations;
use crate::error::{RequestError, Result};

/// The client library delivers violations that it has received within this time.
const VIOLATION_DELAY: Duration = Duration::from_millis(20);
const INVALID_JSON: &str = "{";
/// JetStream's error numbers for a probe: invalid JSON, an unexpected body, and an unknown stream or consumer.
const PROBE_REJECTIONS: [u32; 4] = [10025, 10038, 10059, 10014];

/// Returns the pattern of the subjects on which servers receive the chunks of a stream's restore.
pub fn chunk_subjects(stream: &str) -> String {
    format!("$JS.SNAPSHOT.RESTORE.{stream}.*")
}

/// Replaces each `*` with a random token, so that only a permission for the whole pattern allows the subject.
pub fn draw_subject(pattern: &str) -> String {
    pattern.replace('*', &format!("{:016x}", fastrand::u64(..)))
}

impl Connection {
    /// Returns the pattern of the subjects on which this client receives responses.
    pub fn inbox_pattern(&self) -> String {
        format!("{}.>", self.settings().inbox_prefix())
    }

    /// Whether the connected server belongs to the JetStream domain that handles the API calls.
    pub fn is_direct(&self) -> bool {
        self.client().server_info().jetstream && self.own_domain().is_some()
    }

    /// Returns the subject that a user has to be allowed for a request. A server maps the API of its own domain to `$JS.API`
    /// before it checks the permissions.
    pub fn permission_for(&self, subject: &str) -> String {
        match subject.strip_prefix(self.api_prefix()) {
            Some(call) if self.is_direct() => format!("$JS.API{call}"),
            Some(_) | None => subject.to_owned(),
        }
    }

    /// Waits until the server denies a request that is sent after this call.
    pub(crate) fn wait_denial(&self, subject: &str) -> impl Future<Output = RequestError> {
        let is_own =
            move |denied: &str| denied == subject || denied == self.permission_for(subject);
        self.violations().wait_violation(is_own)
    }

    /// Checks that an API call reaches the servers, and that their response returns. Waits for elections.
    pub async fn probe_call(&self, call: &str) -> Result<()> {
        let subject = self.api_subject(call);
        let deadline = Instant::now() + self.retry_within();
        loop {
            let Err(error) = self.send_probe(&subject, self.request_timeout()).await else {
                return Ok(());
            };
            if error
                .err_code()
                .is_some_and(|code| PROBE_REJECTIONS.contains(&code))
            {
                return Ok(());
            }
            if !error.is_interrupted() || deadline <= Instant::now() {
                return Err(error);
            }
            pause_for(RETRY_PAUSE).await;
        }
    }

    /// Checks that the connected server accepts the chunks of a stream's restore. No restore has the subject of this probe, so
    /// the server responds with "no responders". A subscriber of a wildcard suppresses that response.
    pub async fn probe_chunks(&self, stream: &str) -> Result<()> {
        let pattern = chunk_subjects(stream);
        match self
            .send_probe(&draw_subject(&pattern), self.request_timeout())
            .await
        {
            Ok(()) | Err(RequestError::NoResponders(_)) => Ok(()),
            Err(RequestError::PublishDenied(_)) => Err(RequestError::PublishDenied(pattern)),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn send_probe(&self, subject: &str, within: Duration) -> Result<()> {
        let request = self.request(subject, None, INVALID_JSON.into(), within);
        decode::<IgnoredAny>(subject, &request.await?).map(drop)
    }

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
                let sent = self
                    .client()
                    .publish(subject.to_string(), INVALID_JSON.into())
                    .await;
                sent.map_err(RequestError::disconnected(subject))?;
            }
            // The server reports violations before it responds to a later request.
            self.account_totals().await?;
            pause_for(VIOLATION_DELAY).await;
            denied.extend(std::iter::from_fn(|| violations.try_recv().ok()));
        }
        Ok(subjects
            .into_iter()
            .filter(|subject| {
                denied.contains(*subject) || denied.contains(&self.permission_for(subject))
            })
            .cloned()
            .collect())
    }
}
