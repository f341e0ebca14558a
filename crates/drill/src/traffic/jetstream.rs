//! What subjects and responses mean in JetStream.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::history::{
    AppAck, AppConsumer, AppDelivery, AppEvent, AppRemoval, AppReset, ConsumerRules, Denial,
    PubAck, PublishOutcome,
};
use lifeboat_archive::internal::protocol::{Message, number, text};
use lifeboat_model::internal::{Digest, parse_duration};

/// The subject to which a delivery is acknowledged.
pub(crate) struct AckSubject {
    pub(crate) consumer: AppConsumer,
    pub(crate) attempt: u64,
    pub(crate) sequence: u64,
    /// The consumer sequence.
    pub(crate) number: Option<u64>,
    pub(crate) time_ns: Option<i64>,
}

pub(crate) const ACK_PREFIX: &[u8] = b"$JS.ACK.";

impl AckSubject {
    /// Parses what follows [`ACK_PREFIX`]: `stream.consumer.attempt.sequence.number.time.pending`. The long form has a
    /// domain and an account before them.
    pub(crate) fn parse(subject: &[u8]) -> Option<Self> {
        let tokens = || subject.split(|byte| *byte == b'.');
        let skipped = match tokens().count() {
            7 => 0,
            9.. => 2,
            _ => return None,
        };
        let mut tokens = tokens().skip(skipped);
        Some(Self {
            consumer: AppConsumer {
                stream: text(tokens.next()?),
                name: text(tokens.next()?),
            },
            attempt: number(tokens.next()?)?,
            sequence: number(tokens.next()?)?,
            number: number(tokens.next()?),
            time_ns: number(tokens.next()?),
        })
    }

    /// For a message that a client sends to this subject. Servers ignore a payload that they do not know.
    pub(crate) fn into_ack(self, message: &Message<'_>) -> Option<AppAck> {
        let payload = message.payload;
        let is_final = matches!(payload, b"" | b"+ACK" | b"+OK")
            || payload.starts_with(b"+NXT")
            || payload.starts_with(b"+TERM");
        let is_progress = payload == b"+WPI";
        let rejection = payload.strip_prefix(b"-NAK");
        (is_final || is_progress || rejection.is_some()).then(|| AppAck {
            consumer: self.consumer,
            sequence: self.sequence,
            is_final,
            is_progress,
            attempt: Some(self.attempt),
            delay_ms: rejection.and_then(parse_delay_ms),
        })
    }

    /// For a message that has this subject for its reply.
    pub(crate) fn into_delivery(self, message: &Message<'_>) -> AppDelivery {
        let omitted = message.header("Nats-Msg-Size").and_then(number::<u64>);
        let is_omitted = message.payload.is_empty() && omitted.is_some();
        AppDelivery {
            consumer: self.consumer,
            sequence: self.sequence,
            attempt: self.attempt,
            number: self.number,
            time_ns: self.time_ns,
            subject: text(message.subject),
            payload: (!is_omitted).then(|| Digest::of(message.payload)),
            instance: None,
        }
    }

    /// Returns a subject on which a consumer accepts a response to a pending message. Servers need only its sequence, and a
    /// consumer sequence above the ack floor.
    pub(crate) fn of_pending(consumer: &AppConsumer, sequence: u64, deliveries: u64) -> String {
        let AppConsumer { stream, name } = consumer;
        format!("$JS.ACK.{stream}.{name}.1.{sequence}.{deliveries}.0.0")
    }
}

/// Reads what follows `-NAK`: `{"delay": NANOSECONDS}`, or a duration such as `2s`.
fn parse_delay_ms(options: &[u8]) -> Option<u64> {
    let delay = match serde_json::from_slice::<Value>(options) {
        Ok(options) => Duration::from_nanos(options["delay"].as_u64()?),
        Err(_) => parse_duration(text(options).trim()).ok()?,
    };
    u64::try_from(delay.as_millis()).ok()
}

/// What a request is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A publish to a stream, or a request to another client.
    Publish,
    FindConsumer {
        is_requested: bool,
    },
    ConfigureStream,
    DeleteConsumer(AppConsumer),
    ResetConsumer(AppReset),
    Remove {
        removal: AppRemoval,
        with_stream: bool,
    },
    Other,
}

/// The body of a purge, of the deletion of a message, or of the reset of a consumer.
#[derive(Default, Deserialize)]
struct RemovalRequest {
    filter: Option<String>,
    seq: Option<u64>,
    #[serde(default)]
    keep: u64,
}

impl Purpose {
    pub(super) fn of(now_us: u64, request: &Message<'_>) -> Self {
        let Some(subject) = request.subject.strip_prefix(b"$JS.") else {
            return Self::Publish;
        };
        let subject = text(subject);
        let tokens: Vec<_> = subject.split('.').collect();
        let (["API", operation @ ..] | [_, "API", operation @ ..]) = &tokens[..] else {
            return Self::Other;
        };
        let body = || serde_json::from_slice::<RemovalRequest>(request.payload).unwrap_or_default();
        let removal = |stream: &str, body: RemovalRequest, first, last| {
            let removal = AppRemoval {
                stream: stream.to_owned(),
                filter: body.filter.filter(|filter| !filter.is_empty()),
                first,
                last,
                is_rollup: false,
                certain_until_us: Some(now_us),
                keep: Some(body.keep).filter(|keep| *keep > 0),
            };
            let with_stream = operation.starts_with(&["STREAM", "DELETE"]);
            Self::Remove {
                removal,
                with_stream,
            }
        };
        match operation {
            // Buckets of another domain.
            ["$KV" | "$O", ..] => Self::Publish,
            ["CONSUMER", verb @ ("CREATE" | "DURABLE" | "INFO"), ..] => Self::FindConsumer {
                is_requested: *verb != "INFO",
            },
            ["STREAM", "CREATE" | "UPDATE", _] => Self::ConfigureStream,
            ["STREAM", "DELETE", stream] => removal(stream, RemovalRequest::default(), 0, u64::MAX),
            ["CONSUMER", "DELETE", stream, name] => {
                Self::DeleteConsumer(AppConsumer::new(stream, name))
            }
            ["CONSUMER", "RESET", stream, name] => Self::ResetConsumer(AppReset {
                consumer: AppConsumer::new(stream, name),
                sequence: body().seq.unwrap_or_default(),
                sent_at_us: now_us,
            }),
            ["STREAM", "PURGE", stream] => {
                let body = body();
                let last = body.seq.and_then(|below| below.checked_sub(1));
                removal(stream, body, 0, last.unwrap_or(u64::MAX))
            }
            ["STREAM", "MSG", "DELETE", stream] => {
                let sequence = body().seq.unwrap_or_default();
                removal(stream, RemovalRequest::default(), sequence, sequence)
            }
            _ => Self::Other,
        }
    }
}

/// The response of a stream or of the API.
#[derive(Deserialize)]
pub(crate) struct Response {
    error: Option<ApiError>,
    stream: Option<String>,
    seq: Option<u64>,
    domain: Option<String>,
    #[serde(default)]
    pub(crate) duplicate: bool,
    #[serde(default)]
    pub(crate) success: bool,
}

#[derive(Deserialize)]
struct ApiError {
    err_code: u32,
    #[serde(default)]
    description: String,
}

impl Response {
    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        serde_json::from_slice(payload).ok()
    }

    pub(crate) fn is_error(&self) -> bool {
        self.error.is_some()
    }

    /// Returns nothing unless a stream has responded.
    pub(crate) fn into_outcome(self) -> Option<PublishOutcome> {
        if let Some(error) = self.error {
            let reason = format!("{} ({})", error.description, error.err_code);
            return Some(PublishOutcome::Rejected { reason });
        }
        Some(PublishOutcome::Acknowledged(PubAck {
            sequence: self.seq.filter(|sequence| *sequence > 0)?,
            stream: Some(self.stream?),
            domain: self.domain,
        }))
    }
}

/// Returns the event of a request that continues a watcher, or another ordered consumer.
pub(super) fn resumption(request: &[u8]) -> Option<AppEvent> {
    #[derive(Deserialize)]
    struct Request {
        stream_name: String,
        config: Map<String, Value>,
    }
    let request: Request = serde_json::from_slice(request).ok()?;
    let rules = ConsumerRules::from_config(&request.config);
    (rules.is_ephemeral && rules.starts_after > Some(0)).then_some(AppEvent::Resuming {
        stream: request.stream_name,
    })
}

/// Returns the consumer that a response describes.
pub(super) fn found_consumer(payload: &[u8], is_requested: bool) -> Option<AppEvent> {
    #[derive(Deserialize)]
    struct Info {
        stream_name: String,
        name: String,
        config: Map<String, Value>,
    }
    let info: Info = serde_json::from_slice(payload).ok()?;
    let consumer = AppConsumer {
        stream: info.stream_name,
        name: info.name,
    };
    let rules = match is_requested {
        true => ConsumerRules::with_config(info.config, true),
        false => ConsumerRules::from_config(&info.config),
    };
    Some(AppEvent::ConsumerFound(consumer, rules))
}

/// Returns the stream that a response to its creation or update describes.
pub(super) fn configured_stream(payload: &[u8]) -> Option<AppEvent> {
    #[derive(Deserialize)]
    struct Info {
        config: Map<String, Value>,
    }
    let Info { config } = serde_json::from_slice(payload).ok()?;
    Some(AppEvent::StreamConfigured {
        stream: config.get("name")?.as_str()?.to_owned(),
        config: Some(config),
    })
}

/// Reads an error such as `'Permissions Violation for Publish to "orders.new"'`.
pub(crate) fn parse_denial(error: &[u8]) -> Option<Denial> {
    let (_, violation) = std::str::from_utf8(error)
        .ok()?
        .split_once("Permissions Violation for ")?;
    let subject = violation.split('"').nth(1)?.to_owned();
    Some(match violation.starts_with("Subscription") {
        true => Denial::Subscribe(subject),
        false => Denial::Publish(subject),
    })
}
