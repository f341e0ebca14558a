//! A repeated and shrunk mismatch, and the file in which it is saved.

use lifeboat_model::internal::config::ConfigKind;
use lifeboat_model::internal::did_you_mean;
use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::answer::Mismatch;
use crate::client::Request;
use crate::features::Features;
use crate::operation::{Kind, Operation, STREAM, TARGETS, is_header};
use crate::side::Side;
use crate::vocabulary::VOCABULARY;

const MAX_OPERATIONS: usize = 1000;
const LIMITS: [(&str, usize); 2] = [("count", 1000), ("size", 100_000)];

#[derive(Debug, Clone, Serialize)]
pub struct Difference {
    #[serde(flatten)]
    pub mismatch: Mismatch,
    pub sides: [Side; 2],
    pub operations: Vec<Operation>,
    /// Whether the time limit has ended the shrinking.
    pub is_cut_short: bool,
    /// The first release that answers otherwise than the older side.
    pub changed_in: Option<Version>,
    /// Set if the second side is shown to be wrong.
    pub regression: Option<Regression>,
    /// Set if the first side is shown to be wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub improvement: Option<Improvement>,
    /// What each operation has sent.
    #[serde(skip)]
    pub requests: Vec<Vec<Request>>,
}

/// The evidence that a difference is no intended change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Regression {
    /// The second side crashes, or no longer responds.
    StopsResponding,
    /// As a single server without an interruption, the second side answers like the first one.
    ContradictsItself,
    /// This later release answers like the first side.
    RevertedIn(Version),
    /// The second side rejects a request that changes messages or their deliveries on the first side.
    RejectsRequest,
}

/// The evidence that a difference is a fix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Improvement {
    /// The first side crashes, or no longer responds.
    StoppedResponding,
    /// As a single server without an interruption, the first side answers like the second one.
    ContradictedItself,
}

/// The part of a file that a replay needs.
#[derive(Debug, Deserialize)]
pub struct SavedDifference {
    pub sides: [String; 2],
    /// The answer that has differed.
    pub(crate) answer: Option<String>,
    pub(crate) operations: Vec<Operation>,
}

impl Difference {
    pub const FORMAT: u64 = 1;

    /// Returns what a team has to use to meet it.
    pub fn features(&self) -> Features {
        Features::of_sequence(&self.operations)
    }

    /// Whether it was found with three replicas.
    pub fn is_replicated(&self) -> bool {
        self.sides[1].conditions.is_replicated
    }

    /// Whether the servers restart in its operations.
    pub fn has_restart(&self) -> bool {
        let mut operations = self.operations.iter();
        operations.any(|operation| operation.kind == Kind::Interrupt)
    }

    /// Returns JSON with one operation in each line, so that people can edit it.
    pub fn file(&self) -> String {
        let operations = Vec::from_iter(
            self.operations
                .iter()
                .map(|operation| json!(operation).to_string()),
        );
        let entries = [
            format!(r#""format": {}"#, Self::FORMAT),
            format!(r#""sides": {}"#, json!(self.sides)),
            format!("\"operations\": [\n    {}\n  ]", operations.join(",\n    ")),
            format!(r#""answer": {}"#, json!(self.mismatch.answer)),
            format!(r#""values": {}"#, json!(self.mismatch.values)),
        ];
        format!("{{\n  {}\n}}\n", entries.join(",\n  "))
    }
}

impl SavedDifference {
    pub fn parse(text: &str) -> Result<Self, String> {
        let saved: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if saved
            .operations
            .first()
            .is_none_or(|first| first.kind != Kind::CreateStream)
            || saved.operations.len() > MAX_OPERATIONS
        {
            return Err(format!(
                "`operations` has to begin with create_stream, and can have {MAX_OPERATIONS} entries"
            ));
        }
        for (index, operation) in saved.operations.iter().enumerate() {
            check_names(operation)
                .and_then(|()| check_fields(operation))
                .map_err(|reason| format!("operation {}: {reason}", index + 1))?;
        }
        Ok(saved)
    }
}

/// Many servers ignore a misspelled field, and then agree. A field that resembles no known one may be new, and is sent.
fn check_names(operation: &Operation) -> Result<(), String> {
    let kind = operation.kind;
    let mut known = Vec::from_iter(VOCABULARY.fields_of(kind).chain(TARGETS));
    if matches!(kind, Kind::CreateStream | Kind::UpdateStream) {
        known.extend(ConfigKind::Stream.field_names());
    } else if matches!(kind, Kind::CreateConsumer | Kind::UpdateConsumer) {
        known.extend(ConfigKind::Consumer.field_names());
    } else if kind.publishes() {
        known.extend(VOCABULARY.fields_of(Kind::Publish));
    }
    // Their fields are no part of a request.
    let has_only_own_fields = kind.publishes() || kind == Kind::Ack;

    for field in operation.fields.keys() {
        if field == "name" || field == "durable_name" {
            return Err(format!(
                "remove `{field}`: the stream is always {STREAM}, and `consumer` names a consumer"
            ));
        }
        let is_known = known.contains(&field.as_str()) || kind.publishes() && is_header(field);
        let hint = did_you_mean(field, &known);
        if !is_known && (has_only_own_fields || !hint.is_empty()) {
            return Err(format!("{kind} has no field `{field}`{hint}"));
        }
    }
    Ok(())
}

/// Checks the fields that Lifeboat uses itself. The server judges the others.
fn check_fields(operation: &Operation) -> Result<(), String> {
    for (field, most) in LIMITS {
        if operation.fields.contains_key(field)
            && operation.number(field).is_none_or(|number| number > most)
        {
            return Err(format!("`{field}` has to be a number up to {most}"));
        }
    }
    let is_token = |value: &Value| {
        value
            .as_str()
            .is_some_and(|text| !text.is_empty() && !text.contains(char::is_whitespace))
    };
    let mut names = ["subject", "stream", "consumer", "deliver_subject"].into_iter();
    match names.find(|field| !operation.fields.get(*field).is_none_or(is_token)) {
        Some(field) => Err(format!("`{field}` has to be a text without spaces")),
        None => Ok(()),
    }
}
