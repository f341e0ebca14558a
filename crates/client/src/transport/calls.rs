//! API calls, and how long those that only read are repeated.

use std::time::{Duration, Instant};

use bytes::Bytes;
use lifeboat_wait::pause_for;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use tracing::debug;

use super::connection::{Connection, RETRY_WITHIN, Role};
use super::response::decode;
use crate::error::{RequestError, Result};

/// How long a continuous backup retries requests. One stream must not hold up the others.
const CONTINUOUS_RETRY_WITHIN: Duration = Duration::from_secs(4);
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Connection {
    /// Returns this connection for a backup.
    #[must_use]
    pub fn for_backup(&self) -> Self {
        match self.role() {
            Role::General => self.with_role(Role::Backup, RETRY_WITHIN),
            Role::Backup | Role::Continuous => self.clone(),
        }
    }

    /// Returns this connection for a backup that waits only briefly for elections, because its next round asks again.
    #[must_use]
    pub fn for_continuous_backup(&self) -> Self {
        self.with_role(Role::Continuous, CONTINUOUS_RETRY_WITHIN)
    }

    pub(crate) fn without_retries(&self) -> Self {
        self.with_role(self.role(), Duration::ZERO)
    }

    pub(crate) fn is_backup(&self) -> bool {
        self.role() != Role::General
    }

    pub fn is_continuous(&self) -> bool {
        self.role() == Role::Continuous
    }

    /// Returns the shortest time that an API call has taken, or zero before the first one.
    pub fn round_trip(&self) -> Duration {
        self.transfers().round_trip()
    }

    /// Makes an API call and decodes the response.
    pub(crate) async fn call<T: DeserializeOwned>(&self, call: &str, body: &Value) -> Result<T> {
        self.call_within(call, body, self.request_timeout()).await
    }

    /// Makes an API call whose response contains nothing of interest.
    pub(crate) async fn command(&self, call: &str, body: &Value) -> Result<()> {
        let response = self.call::<IgnoredAny>(call, body).await;
        response.map(drop)
    }

    pub(crate) async fn call_within<T: DeserializeOwned>(
        &self,
        call: &str,
        body: &Value,
        within: Duration,
    ) -> Result<T> {
        if self.is_backup() {
            self.check_link(call, body).await?;
        }
        let subject = self.api_subject(call);
        let body = Bytes::from(body.to_string());
        // Bodies are not logged: they can contain messages, and metadata with secrets.
        debug!(subject, bytes = body.len(), "request");
        let began = Instant::now();
        let response = self.request(&subject, None, body, within).await;
        if response.is_ok() {
            self.transfers().record_round_trip(began.elapsed());
        }
        let bytes = response.as_ref().map_or(0, Bytes::len);
        let (response, elapsed) = (response.and_then(|r| decode(&subject, &r)), began.elapsed());
        match &response {
            Ok(_) => debug!(subject, bytes, ?elapsed, "response"),
            Err(RequestError::Unreadable { .. }) => debug!(subject, bytes, "invalid response"),
            Err(error) => debug!(%error, ?elapsed, "request failed"),
        }
        // It is of no use to wait for an election again.
        if response
            .as_ref()
            .is_err_and(RequestError::lacks_meta_leader)
            && self.is_backup()
            && call.starts_with("STREAM.MSG.GET.")
            && self.is_meta_lost()
        {
            let reason = "servers send no single messages without a meta leader; back up again when there is one";
            return Err(RequestError::withheld(&subject, reason.to_owned()));
        }
        response
    }

    /// Makes an API call that only reads. Retries it when the request or its response is lost, or there is no meta
    /// leader, as happens while a cluster elects one.
    pub(crate) async fn read<T: DeserializeOwned>(&self, call: &str, body: &Value) -> Result<T> {
        self.read_within(call, body, self.request_timeout()).await
    }

    /// Like [`Self::read`], with a timeout for each attempt.
    pub(crate) async fn read_within<T: DeserializeOwned>(
        &self,
        call: &str,
        body: &Value,
        within: Duration,
    ) -> Result<T> {
        let deadline = Instant::now() + self.retry_within();
        self.read_until(call, body, within, deadline).await
    }

    /// Like [`Self::read_within`], without attempts that begin after the deadline, apart from the first one.
    pub(crate) async fn read_until<T: DeserializeOwned>(
        &self,
        call: &str,
        body: &Value,
        within: Duration,
        deadline: Instant,
    ) -> Result<T> {
        loop {
            match self.call_within(call, body, within).await {
                Err(error) if error.is_interrupted() && Instant::now() < deadline => {
                    debug!(call, "retrying");
                    pause_for(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }
}
