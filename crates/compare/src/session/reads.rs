//! The operations that read a stream.

use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::Session;
use crate::answer::{CONTENT, ERROR, SEQUENCES, SKIPPED};
use crate::client::{Message, Request};
use crate::operation::{COPY, Fields};

/// More than a drawn sequence publishes.
pub(super) const MAX_MESSAGES: usize = 1000;
const NO_MESSAGE: u32 = 10037;
const STATE: [&str; 10] = [
    "config",
    "state.messages",
    "state.bytes",
    "state.first_seq",
    "state.last_seq",
    "state.num_subjects",
    "state.subjects",
    "state.num_deleted",
    "state.deleted",
    "state.consumer_count",
];
/// Headers that servers add, and that have times, random ids or counters.
const VOLATILE: [&str; 4] = [
    "Nats-Time-Stamp",
    "Nats-Stream-Source",
    "Nats-Pin-Id",
    "Nats-Num-Pending",
];

impl Session {
    pub(super) async fn stream_info(&mut self, stream: &str, mut body: Fields) -> io::Result<()> {
        body.insert(String::from("deleted_details"), json!(true));
        self.ask(&format!("STREAM.INFO.{stream}"), body, &STATE)
            .await?;

        // Before its first message, a stream reports a first sequence of 1, or of 0 with that sequence as deleted.
        let facts = &mut self.answer.facts;
        if facts.get("state.last_seq") == Some(&json!(0)) {
            for fact in ["state.first_seq", "state.num_deleted", "state.deleted"] {
                facts.remove(fact);
            }
        }
        Ok(())
    }

    pub(super) async fn get(&mut self, stream: &str, body: Value) -> io::Result<()> {
        let Some(response) = self.call(&format!("STREAM.MSG.GET.{stream}"), body).await? else {
            // A message that only one side finds is more than another error.
            if self.answer.error().is_some_and(|code| *code == NO_MESSAGE) {
                self.answer.facts.remove(ERROR);
                self.answer.remark.clear();
            }
            return Ok(());
        };
        let stored = &response["message"];
        let text = |field: &str| stored[field].as_str().unwrap_or_default();
        let bytes = |field| STANDARD.decode(text(field)).unwrap_or_default();
        let message = Message {
            subject: text("subject").to_owned(),
            headers: String::from_utf8_lossy(&bytes("hdrs")).into_owned(),
            payload: bytes("data"),
            ..Message::default()
        };

        let is_older = OffsetDateTime::parse(text("time"), &Rfc3339)
            .is_ok_and(|time| Some(time) < self.interrupted_at);
        let age = if is_older {
            ", from before the interruption"
        } else {
            ""
        };
        self.answer.push(SEQUENCES, stored["seq"].clone());
        self.answer.push(CONTENT, describe(&message) + age);
        Ok(())
    }

    /// Reads by sequence, which needs none of the server's indexes of subjects.
    pub(super) async fn read_all(&mut self, stream: &str) -> io::Result<()> {
        if stream == COPY {
            self.wait_for_copy().await?;
        }
        let Some(info) = self
            .call(&format!("STREAM.INFO.{stream}"), Value::Null)
            .await?
        else {
            return Ok(());
        };
        let bound = |field: &str| info["state"][field].as_u64().unwrap_or(0);
        for sequence in (bound("first_seq").max(1)..=bound("last_seq")).take(MAX_MESSAGES) {
            self.get(stream, json!({ "seq": sequence })).await?;
        }
        Ok(())
    }

    pub(super) async fn direct_get(&mut self, body: Fields) -> io::Result<()> {
        if self
            .config
            .get("allow_direct")
            .is_none_or(|allowed| allowed != true)
        {
            self.answer.reject(SKIPPED, "the stream lacks allow_direct");
            return Ok(());
        }
        let is_batch = body.contains_key("batch") || body.contains_key("multi_last");
        let request = Request::api(
            &format!("DIRECT.GET.{}", self.stream),
            json!(body).to_string(),
        );
        let responses = self.client.request_many(&request).await?;
        self.answer.requests.push(request);

        for _ in 0..if is_batch { MAX_MESSAGES } else { 1 } {
            let mut message = self.client.expect(responses).await?;
            if let Some(pending) = message.header("Nats-Num-Pending") {
                self.answer.push("num_pending", pending);
            }
            if let Some(status) = message.status() {
                if !status.starts_with("204") && !status.starts_with("404") {
                    self.answer.reject(status, "");
                }
                break;
            }
            message.subject = message
                .header("Nats-Subject")
                .unwrap_or_default()
                .to_owned();
            self.answer.push(
                SEQUENCES,
                message
                    .header("Nats-Sequence")
                    .and_then(|text| text.parse::<u64>().ok()),
            );
            self.answer.push(CONTENT, describe(&message));
        }
        self.client.unsubscribe(responses).await
    }
}

/// Such as `a.x: 7 (100 bytes) [Nats-Msg-Id: x]`.
pub(super) fn describe(message: &Message) -> String {
    let headers = message
        .headers
        .lines()
        .skip(1)
        .filter(|line| !line.is_empty() && !VOLATILE.iter().any(|name| line.starts_with(name)));
    let headers = Vec::from_iter(headers).join(", ");
    let payload = String::from_utf8_lossy(message.payload.trim_ascii_start());
    format!(
        "{}: {payload} ({} bytes) [{headers}]",
        message.subject,
        message.payload.len()
    )
}
