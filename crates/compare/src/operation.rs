//! An operation of a sequence: its kind, and the fields of its request as the server names them.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::client::Request;

pub(crate) type Fields = Map<String, Value>;

/// The stream that clients publish to.
pub(crate) const STREAM: &str = "S";
/// Its mirror, or the stream that sources it.
pub(crate) const COPY: &str = "COPY";
pub(crate) const CONSUMERS: [&str; 2] = ["C1", "C2"];
/// The fields that select the target of a request, and are not sent.
pub(crate) const TARGETS: [&str; 2] = ["stream", "consumer"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    CreateStream,
    UpdateStream,
    CreateMirror,
    CreateSource,
    Publish,
    PublishBatch,
    /// Publishes a message that expires or fires after a second, and waits for that.
    PublishTimed,
    Purge,
    DeleteMessage,
    Get,
    DirectGet,
    ReadAll,
    StreamInfo,
    CreateConsumer,
    UpdateConsumer,
    DeleteConsumer,
    PauseConsumer,
    ResetConsumer,
    ConsumerInfo,
    Fetch,
    Ack,
    /// A side with a repository adds a restore point, so that the next one has only changes.
    Checkpoint,
    /// A side restarts or restores, if its conditions say so.
    Interrupt,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    #[serde(rename = "do")]
    pub(crate) kind: Kind,
    #[serde(flatten)]
    pub(crate) fields: Fields,
}

impl Kind {
    /// Whether later answers are independent of its outcome.
    pub(crate) fn only_reads(self) -> bool {
        matches!(
            self,
            Self::Get | Self::DirectGet | Self::ReadAll | Self::StreamInfo | Self::ConsumerInfo
        )
    }

    pub(crate) fn needs_consumer(self) -> bool {
        matches!(
            self,
            Self::UpdateConsumer
                | Self::DeleteConsumer
                | Self::PauseConsumer
                | Self::ResetConsumer
                | Self::ConsumerInfo
                | Self::Fetch
                | Self::Ack
        )
    }

    pub(crate) fn publishes(self) -> bool {
        matches!(
            self,
            Self::Publish | Self::PublishBatch | Self::PublishTimed
        )
    }

    /// Whether it stores, removes or acknowledges messages.
    pub(crate) fn changes_messages(self) -> bool {
        self.publishes() || matches!(self, Self::Purge | Self::DeleteMessage | Self::Ack)
    }

    pub(crate) fn creates_copy(self) -> bool {
        matches!(self, Self::CreateMirror | Self::CreateSource)
    }
}

impl Operation {
    pub(crate) fn new(kind: Kind) -> Self {
        Self {
            kind,
            fields: Fields::new(),
        }
    }

    pub(crate) fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.fields.insert(field.to_owned(), value.into());
        self
    }

    pub(crate) fn text(&self, field: &str) -> Option<&str> {
        self.fields.get(field)?.as_str()
    }

    pub(crate) fn number(&self, field: &str) -> Option<usize> {
        self.fields.get(field)?.as_u64()?.try_into().ok()
    }

    pub(crate) fn consumer(&self) -> &str {
        self.text("consumer").unwrap_or(CONSUMERS[0])
    }

    /// What a person has to do besides sending its requests.
    pub fn manual_part(&self, requests: &[Request]) -> Option<&'static str> {
        let is_time = |value: &Value| time_reference(value).is_some();
        let parts = [
            (
                self.fields.values().any(is_time),
                "Replace the time: for @3, take that of the first message from sequence 3 on, or else the present.",
            ),
            (
                self.kind == Kind::PublishTimed || self.kind.creates_copy(),
                "Wait for two seconds.",
            ),
            (
                self.kind == Kind::Fetch && requests.is_empty(),
                "Subscribe to the consumer's deliver_subject for a moment.",
            ),
            (
                self.kind == Kind::Fetch,
                "A reply subject ends with: delivery count, sequence, consumer_seq, time, num_pending.",
            ),
            (
                self.kind == Kind::Interrupt,
                "Restart or restore the side that is described so above.",
            ),
        ];
        parts
            .into_iter()
            .find_map(|(applies, text)| applies.then_some(text))
    }

    pub(crate) fn body(&self) -> Fields {
        let mut body = self.fields.clone();
        body.retain(|field, _| !TARGETS.contains(&field.as_str()));
        body
    }
}

pub(crate) fn is_header(field: &str) -> bool {
    field.starts_with(char::is_uppercase)
}

/// Returns the sequence of a value such as `@3`, which stands for the time of that message.
pub(crate) fn time_reference(value: &Value) -> Option<u64> {
    value.as_str()?.strip_prefix('@')?.parse().ok()
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(json!(self).as_str().unwrap_or_default())
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind)?;
        self.fields
            .iter()
            .try_for_each(|(field, value)| write!(f, " {field}={value}"))
    }
}
