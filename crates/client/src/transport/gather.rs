//! Requests to which several servers respond.

use std::pin::pin;
use std::time::Duration;

use async_nats::StatusCode;
use futures_util::StreamExt as _;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::connection::Connection;
use crate::error::{RequestError, Result};

/// The wait for further responses ends after this time without one, since all servers get the request at the
/// same time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A request to all servers.
#[derive(Debug)]
pub struct Broadcast<'a> {
    pub subject: &'a str,
    pub body: String,
    pub within: Duration,
    /// How long to wait for the next of the expected servers.
    pub idle: Duration,
    /// How long to wait for servers that were not expected.
    pub linger: Duration,
}

impl<'a> Broadcast<'a> {
    pub fn new(subject: &'a str, body: &(impl ToString + ?Sized), within: Duration) -> Self {
        Self {
            subject,
            body: body.to_string(),
            within,
            idle: IDLE_TIMEOUT,
            linger: Duration::ZERO,
        }
    }
}

impl Connection {
    /// Collects responses until they are complete, no further ones arrive, or the time is up.
    pub async fn gather<T>(
        &self,
        Broadcast {
            subject,
            body,
            within,
            idle,
            linger,
        }: Broadcast<'_>,
        parse: impl Fn(&[u8]) -> Option<T>,
        is_complete: impl Fn(&[T]) -> bool,
    ) -> Result<Vec<T>> {
        let mut violation = pin!(self.violations().wait_violation(|denied| denied == subject));
        let rejections = self.rejection_count();
        let mut responses = self.request_many(subject, &body).await?;
        let deadline = Instant::now() + within;
        let (mut idle_deadline, mut all) = (deadline, Vec::new());
        loop {
            let next = tokio::select! {
                next = timeout_at(idle_deadline, responses.next()) => next,
                error = &mut violation => return Err(error),
            };
            let Ok(Some(message)) = next else {
                if all.is_empty() && self.rejection_count() > rejections {
                    return Err(RequestError::too_many_subscriptions(subject));
                }
                return Ok(all);
            };
            if message.status == Some(StatusCode::NO_RESPONDERS) {
                return Err(RequestError::NoResponders(subject.to_owned()));
            }
            all.extend(parse(&message.payload));
            let idle = if is_complete(&all) { linger } else { idle };
            if idle.is_zero() {
                return Ok(all);
            }
            idle_deadline = deadline.min(Instant::now() + idle);
        }
    }

    /// Asks one server through the system account, such as for `VARZ`. Returns the data of its response.
    pub async fn ask_server(
        &self,
        id: &str,
        call: &str,
        body: &Value,
        within: Duration,
    ) -> Result<Value> {
        let subject = format!("$SYS.REQ.SERVER.{id}.{call}");
        let response = self
            .request(&subject, None, body.to_string().into(), within)
            .await?;
        let response: Value = super::response::decode(&subject, &response)?;
        Ok(response["data"].clone())
    }
}
