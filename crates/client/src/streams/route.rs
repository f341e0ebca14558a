//! Publishes stored messages again: with the bytes of their headers, and to the stream that the API of this connection shows.
//!
//! With another domain or account, the subject of a message does not have to lead to that stream. Leaf connections block `$KV.>`, so
//! clients put the prefix of the API before a key. Other subjects reach every stream that listens on them, also a local one.

use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;
use tokio::time::timeout;

use super::pipeline::{Load, Pipeline};
use super::publish::{Acknowledgement, OutgoingMessage};
use super::stream::StreamInfo;
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use crate::transport::raw::RawClient;
use lifeboat_model::internal::StreamKind;

const LOCAL_API: &str = "$JS.API";
/// How long a second connection that could not be opened is not tried again.
const CONNECT_AGAIN_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    Direct,
    /// The subject follows the prefix of the API.
    Prefixed,
    /// A stream of the connected domain and account would store the message too.
    Shared {
        local_stream: String,
    },
}

/// Publishes with header blocks, whose lines async-nats would trim, reorder or reject. It never reconnects, so no message follows
/// one that was lost with the connection.
pub struct ExactPublisher<'a> {
    connection: &'a Connection,
    route: Route,
    /// There is none for WebSockets.
    client: Result<RawClient>,
}

impl ExactPublisher<'_> {
    /// Returns a pipeline whose messages the server gets in order. async-nats reconnects, so it sends one at a time.
    pub fn pipeline<'p, T: Send + 'p>(&self) -> Pipeline<'p, T> {
        match self.client {
            Ok(_) => self.connection.pipeline(Load::Message),
            Err(_) => Pipeline::new(1),
        }
    }

    /// Like [`Connection::publish`]. It queues the message before its first wait.
    pub async fn publish(
        &self,
        subject: &str,
        headers: &[u8],
        payload: Bytes,
    ) -> Result<Acknowledgement> {
        let subject = match self.route {
            Route::Prefixed => self.connection.api_subject(subject),
            Route::Direct | Route::Shared { .. } => subject.to_owned(),
        };
        let within = self.connection.request_timeout();
        let client = match &self.client {
            Ok(client) => client,
            Err(error) => {
                let message = OutgoingMessage {
                    headers: parse_plain_headers(headers).ok_or_else(|| error.clone())?,
                    subject,
                    payload,
                };
                return Box::pin(self.connection.publish(&message, within)).await;
            }
        };

        let transfers = self.connection.transfers();
        let mut responses = client.publish(&subject, headers, &payload);
        let response = transfers.wait_response(within, responses.recv()).await;
        let response = response.ok_or_else(|| RequestError::timed_out(&subject, within))?;
        let response = response
            .ok_or_else(|| RequestError::disconnected(&subject)("the connection was lost"))??;
        transfers.record(headers.len() + payload.len());
        if response.headers.starts_with(b"NATS/1.0 503") {
            return Err(RequestError::NoResponders(subject));
        }
        Acknowledgement::decode(&subject, &response.payload)
    }
}

impl Connection {
    pub async fn route_to(&self, stream: &StreamInfo) -> Result<Route> {
        #[derive(Deserialize)]
        struct Account {
            domain: Option<String>,
        }
        #[derive(Deserialize)]
        struct Names {
            streams: Option<Vec<String>>,
        }
        if self.api_prefix() == LOCAL_API {
            return Ok(Route::Direct);
        }
        let local = self.with_api(LOCAL_API);
        let account = local.call::<Account>("INFO", &json!({})).await;
        if (account.as_ref())
            .is_ok_and(|own| own.domain.is_some() && own.domain.as_deref() == self.domain())
        {
            return Ok(Route::Direct);
        } else if StreamKind::of(stream.name()) == StreamKind::KeyValue {
            return Ok(Route::Prefixed);
        }
        match account {
            Err(RequestError::NoResponders(_)) => return Ok(Route::Direct),
            Err(error) if error.is_not_enabled() => return Ok(Route::Direct),
            account => account?,
        };

        for subject in stream.settings().subjects() {
            let names: Names = local
                .call("STREAM.NAMES", &json!({ "subject": subject }))
                .await?;
            if let Some(local_stream) = names.streams.into_iter().flatten().next() {
                return Ok(Route::Shared { local_stream });
            }
        }
        Ok(Route::Direct)
    }

    pub async fn exact_publisher(&self, route: Route) -> ExactPublisher<'_> {
        ExactPublisher {
            connection: self,
            route,
            client: self.raw_client().await,
        }
    }

    async fn raw_client(&self) -> Result<RawClient> {
        let mut known = self.cache().raw_client.lock().await;
        match &*known {
            Some(Ok(client)) if !client.is_closed() => return Ok(client.clone()),
            Some(Err((at, error))) if at.elapsed() < CONNECT_AGAIN_AFTER => {
                return Err(error.clone());
            }
            Some(_) | None => {}
        }
        let (settings, server) = (self.settings(), self.client().server_info());
        let opening = Box::pin(RawClient::open(
            settings,
            &server,
            self.client().new_inbox(),
        ));
        let opened = timeout(self.request_timeout() / 2, opening).await;
        let opened = opened.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let opened = opened.map_err(|error| settings.unreachable(error.to_string()));
        *known = Some(opened.clone().map_err(|error| (Instant::now(), error)));
        opened
    }

    /// # Errors
    /// If another stream than this one of the connection's API has sent the acknowledgement.
    pub fn check_receiver(
        &self,
        stream: &str,
        subject: &str,
        acknowledgement: &Acknowledgement,
    ) -> Result<()> {
        let domain = acknowledgement.domain.as_deref();
        if acknowledgement.stream == stream && self.domain().is_none_or(|own| Some(own) == domain) {
            return Ok(());
        }
        Err(RequestError::unreadable(subject)(format!(
            "stream {}{} has stored the message as sequence {}; connect to a server of the stream's own domain",
            acknowledgement.stream,
            domain
                .map(|domain| format!(" of domain {domain}"))
                .unwrap_or_default(),
            acknowledgement.sequence
        )))
    }

    fn domain(&self) -> Option<&str> {
        self.api_prefix().strip_prefix("$JS.")?.strip_suffix(".API")
    }
}

/// Returns `None` if a line is no UTF-8.
fn parse_plain_headers(block: &[u8]) -> Option<Vec<(String, String)>> {
    let lines = str::from_utf8(block).ok()?.lines().skip(1);
    let fields = lines.filter_map(|line| line.split_once(':'));
    Some(
        fields
            .map(|(name, value)| (name.to_owned(), value.trim_ascii().to_owned()))
            .collect(),
    )
}
