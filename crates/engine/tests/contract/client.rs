//! An application's view of an account: raw requests, without any code of the engine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_nats::{ConnectOptions, HeaderMap, Request, RequestErrorKind, StatusCode};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_harness::Cluster;
use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};

use crate::message::{Id, Message};

/// An error means that the test could not do its part, so the result is unknown.
pub(crate) type Result<T> = std::result::Result<T, String>;

/// Longer than two elections.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
const MESSAGE_NOT_FOUND: u64 = 10037;

/// The names of its streams end with it. It sorts before the account of their upstreams, which is the wrong order for a
/// restore.
pub(crate) const SECOND_ACCOUNT: &str = "ANALYTICS";

/// A connection to each account.
#[derive(Clone)]
pub(crate) struct Client(Vec<async_nats::Client>);

#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    pub(crate) message: Message,
    /// How often the server has delivered the message.
    pub(crate) count: u64,
    reply: String,
}

/// The messages of a stream, as a client read them.
#[derive(Debug, Clone, Default)]
pub(crate) struct View {
    pub(crate) messages: BTreeMap<u64, (Id, Message)>,
    /// Includes the messages that were removed since.
    pub(crate) seen: BTreeSet<Id>,
    pub(crate) last_sequence: u64,
    pub(crate) config: Value,
}

impl View {
    pub(crate) fn insert(&mut self, sequence: u64, message: Message) {
        self.seen.insert(message.id());
        self.messages.insert(sequence, (message.id(), message));
    }

    pub(crate) fn ids(&self) -> BTreeSet<Id> {
        self.messages.values().map(|(id, _)| *id).collect()
    }

    /// Returns the last message of each subject.
    pub(crate) fn values(&self) -> BTreeMap<&str, Id> {
        let messages = self.messages.values();
        messages
            .map(|(id, message)| (&*message.subject, *id))
            .collect()
    }
}

impl Client {
    pub(crate) async fn connect(cluster: &Cluster) -> Result<Self> {
        let mut clients = Vec::new();
        for user in cluster.accounts() {
            let options =
                ConnectOptions::with_user_and_password(user.user.clone(), user.password.clone());
            let client = options.connect(&cluster.client_urls()[0]).await;
            clients.push(client.map_err(|error| error.to_string())?);
        }
        Ok(Self(clients))
    }

    /// Returns the connection to the account of the stream that a subject names.
    fn of(&self, subject: &str) -> &async_nats::Client {
        let second = self.0.get(1).filter(|_| subject.contains(SECOND_ACCOUNT));
        second.unwrap_or(&self.0[0])
    }

    /// Repeats an API request until a server decides it. The response may be an error.
    pub(crate) async fn try_api(&self, call: &str, body: &Value) -> Result<Value> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let response = until(TIMEOUT, || async {
            let request = Request::new()
                .payload(body.clone().into())
                .timeout(Some(REQUEST_TIMEOUT));
            let response = match self
                .of(call)
                .send_request(format!("$JS.API.{call}"), request)
                .await
            {
                Ok(response) => serde_json::from_slice::<Value>(&response.payload).unwrap(),
                Err(error) => return Probe::Pending(error.to_string()),
            };
            let has_no_leader =
                response["cluster"].is_object() && response["cluster"]["leader"].is_null();
            if response["error"]["code"] == 503 || (call.contains(".INFO.") && has_no_leader) {
                return Probe::Pending(response.to_string());
            }
            Probe::Ready(response)
        });
        response.await.map_err(|error| format!("{call}: {error}"))
    }

    pub(crate) async fn api(&self, call: &str, body: &Value) -> Result<Value> {
        let response = self.try_api(call, body).await?;
        match response.get("error") {
            Some(error) => Err(format!("{call}: {error}")),
            None => Ok(response),
        }
    }

    /// Sends a request once. It is repeated only while no server listens.
    async fn request(&self, subject: &str, headers: &HeaderMap, payload: &Bytes) -> Result<Bytes> {
        let response = until(TIMEOUT, || async {
            let mut request = Request::new()
                .payload(payload.clone())
                .timeout(Some(TIMEOUT));
            if !headers.is_empty() {
                request = request.headers(headers.clone());
            }
            match self
                .of(subject)
                .send_request(subject.to_owned(), request)
                .await
            {
                Err(error) if error.kind() == RequestErrorKind::NoResponders => {
                    Probe::Pending(error.to_string())
                }
                response => Probe::Ready(response),
            }
        });
        let response = response
            .await
            .map_err(|error| format!("{subject}: {error}"))?;
        Ok(response
            .map_err(|error| format!("{subject}: {error}"))?
            .payload)
    }

    /// Returns the sequence, or `None` if the stream rejects the message.
    pub(crate) async fn publish(&self, message: &Message) -> Result<Option<u64>> {
        let mut headers = HeaderMap::new();
        for (name, value) in &message.headers {
            headers.append(name.as_str(), value.as_str());
        }
        let response = self
            .request(&message.subject, &headers, &message.payload)
            .await?;
        let response: Value = serde_json::from_slice(&response).unwrap();
        Ok(response["seq"]
            .as_u64()
            .filter(|_| response["error"].is_null()))
    }

    /// Sends `+ACK` or `-NAK`, and waits for the confirmation.
    pub(crate) async fn respond(&self, delivery: &Delivery, response: &'static str) -> Result<()> {
        self.request(&delivery.reply, &HeaderMap::new(), &response.into())
            .await
            .map(drop)
    }

    /// Pulls one message. Without `wait`, the server responds at once.
    pub(crate) async fn pull(
        &self,
        stream: &str,
        consumer: &str,
        wait: Option<Duration>,
    ) -> Result<Option<Delivery>> {
        let body = match wait {
            Some(wait) => json!({ "batch": 1, "expires": wait.as_nanos() }),
            None => json!({ "batch": 1, "no_wait": true }),
        };
        let subject = format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}");
        let response = until(TIMEOUT, || async {
            let inbox = self.of(stream).new_inbox();
            let mut responses = self.of(stream).subscribe(inbox.clone()).await.unwrap();
            let sent =
                self.of(stream)
                    .publish_with_reply(subject.clone(), inbox, body.to_string().into());
            sent.await.unwrap();
            match tokio::time::timeout(REQUEST_TIMEOUT, responses.next()).await {
                Ok(Some(response)) if response.status != Some(StatusCode::NO_RESPONDERS) => {
                    Probe::Ready(response)
                }
                Ok(_) | Err(_) => Probe::Pending(String::from("no response")),
            }
        });
        let response = response
            .await
            .map_err(|error| format!("{subject}: {error}"))?;
        let Some(reply) = response.reply else {
            return Ok(None);
        };
        let mut message = Message {
            subject: response.subject.to_string(),
            headers: Vec::new(),
            payload: response.payload,
        };
        for (name, values) in response.headers.iter().flat_map(HeaderMap::iter) {
            for value in values {
                message = message.header(name.as_ref(), value.as_str());
            }
        }
        // The subject has a domain and an account before the stream, or neither.
        let mut tokens = reply.split('.').skip_while(|token| *token != stream);
        let count = tokens.nth(2).unwrap().parse().unwrap();
        Ok(Some(Delivery {
            message,
            count,
            reply: reply.to_string(),
        }))
    }

    async fn get(&self, stream: &str, sequence: u64) -> Result<Option<Message>> {
        let call = format!("STREAM.MSG.GET.{stream}");
        let response = self.try_api(&call, &json!({ "seq": sequence })).await?;
        if response["error"]["err_code"] == MESSAGE_NOT_FOUND {
            return Ok(None);
        }
        let stored = response
            .get("message")
            .ok_or_else(|| format!("{call}: {response}"))?;
        let decode = |field: &str| {
            BASE64_STANDARD
                .decode(stored[field].as_str().unwrap_or_default())
                .unwrap()
        };
        let subject = stored["subject"].as_str().unwrap().to_owned();
        let mut message = Message {
            subject,
            headers: Vec::new(),
            payload: decode("data").into(),
        };
        let headers = decode("hdrs");
        for line in String::from_utf8_lossy(&headers).lines().skip(1) {
            if let Some((name, value)) = line.split_once(':') {
                message = message.header(name, value.trim_start());
            }
        }
        Ok(Some(message))
    }

    /// Removes the messages from a view that the stream no longer has, and reads the new ones.
    pub(crate) async fn refresh(&self, stream: &str, view: &mut View) -> Result<()> {
        let call = format!("STREAM.INFO.{stream}");
        let info = self.api(&call, &json!({ "deleted_details": true })).await?;
        let state = &info["state"];
        let number = |field: &str| state[field].as_u64().unwrap();
        let (first, last) = (number("first_seq").max(1), number("last_seq"));
        let deleted = state["deleted"].as_array().cloned().unwrap_or_default();
        view.messages
            .retain(|sequence, _| *sequence >= first && !deleted.contains(&json!(sequence)));
        for sequence in first.max(view.last_sequence + 1)..=last {
            if !view.messages.contains_key(&sequence)
                && let Some(message) = self.get(stream, sequence).await?
            {
                view.insert(sequence, message);
            }
        }
        // The list of deleted messages can be incomplete.
        if view.messages.len() as u64 > number("messages") {
            for sequence in view.messages.keys().copied().collect::<Vec<_>>() {
                if self.get(stream, sequence).await?.is_none() {
                    view.messages.remove(&sequence);
                }
            }
        }
        view.last_sequence = last;
        view.config = info["config"].clone();
        Ok(())
    }

    /// Refreshes a view until it meets a condition. Returns whether it did in time.
    pub(crate) async fn refresh_until(
        &self,
        stream: &str,
        view: &mut View,
        within: Duration,
        condition: impl Fn(&View) -> bool,
    ) -> Result<bool> {
        let began = std::time::Instant::now();
        loop {
            self.refresh(stream, view).await?;
            if condition(view) || began.elapsed() > within {
                return Ok(condition(view));
            }
            // Most waits are much shorter than the first pause of `until`, and a case has dozens of them.
            lifeboat_wait::pause_for((began.elapsed() / 4).min(Duration::from_millis(100))).await;
        }
    }

    /// Deletes all streams.
    pub(crate) async fn wipe(&self) -> Result<()> {
        for client in self.0.iter().rev() {
            Self(vec![client.clone()]).wipe_account().await?;
        }
        Ok(())
    }

    async fn wipe_account(&self) -> Result<()> {
        let wiped = until(TIMEOUT, || async {
            let names = match self.api("STREAM.NAMES", &Value::Null).await {
                Ok(response) => response["streams"].as_array().cloned().unwrap_or_default(),
                Err(error) => return Probe::Pending(error),
            };
            for name in &names {
                let call = format!("STREAM.DELETE.{}", name.as_str().unwrap());
                let _listed_again = self.try_api(&call, &Value::Null).await;
            }
            if names.is_empty() {
                Probe::Ready(())
            } else {
                Probe::Pending(format!("{names:?}"))
            }
        });
        wiped
            .await
            .map_err(|error| format!("deleting the streams: {error}"))
    }
}
