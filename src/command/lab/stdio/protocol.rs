//! The requests and responses of `lab up --stdio`. Within a version, later releases only add requests, keys and kinds of errors.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::command::Failure;
use crate::drill::LabAccess;
use crate::exit::Exit;
use crate::report::RunOutput;
use lifeboat_check::history::Observation;

pub(super) const VERSION: u64 = 1;

/// Variants without fields have braces, so that unknown fields are errors there too.
#[derive(Debug, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum Request {
    Start(Box<Start>),
    /// One entry of `step` in the schema of scenarios.
    Step {
        step: Map<String, Value>,
    },
    /// The next step of the scenario.
    Next {},
    Find {
        node: String,
    },
    Status {},
    Accepted {
        items: Vec<Item>,
    },
    Processed {
        items: Vec<Item>,
        consumer: Option<String>,
    },
    Finish {
        /// Whether the test has failed already, and only wants the findings and the logs.
        #[serde(default)]
        test_failed: bool,
    },
}

/// The payload or the ID of a message, in Base64.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Item(Vec<u8>);

impl TryFrom<String> for Item {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        STANDARD
            .decode(text)
            .map(Self)
            .map_err(|_| "each of the `items` has to be in Base64, with padding")
    }
}

impl AsRef<[u8]> for Item {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// The options that are not set come from the command line.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Start {
    /// [`Request::parse`] has checked it.
    #[serde(rename = "protocol")]
    _version: u64,
    /// Any text, such as the name of the test.
    pub(super) name: Option<String>,
    /// Fields of a scenario file.
    pub(super) scenario: Option<Map<String, Value>>,
    /// A scenario file, or the name of a built-in drill.
    pub(super) file: Option<PathBuf>,
    pub(super) server_version: Option<String>,
    pub(super) server_binary: Option<PathBuf>,
    pub(super) runtime: Option<String>,
    pub(super) seed: Option<u64>,
    pub(super) artifacts: Option<PathBuf>,
    /// Whether a drill that passes keeps its artifacts.
    #[serde(default)]
    pub(super) keep_artifacts: bool,
}

impl Request {
    /// The version is checked first, because another version can have other fields.
    pub(super) fn parse(line: &[u8]) -> Result<Self, Error> {
        let invalid = |error| Error::invalid(format!("invalid request: {error}"));
        let request: Map<String, Value> = serde_json::from_slice(line).map_err(invalid)?;
        if let Some(version) = request
            .get("protocol")
            .filter(|version| **version != VERSION)
        {
            let release = lifeboat_model::internal::release::version();
            return Err(Error {
                kind: ErrorKind::Unsupported,
                message: format!(
                    "Lifeboat {release} has protocol {VERSION}, not {version}; use a client and a program of the same release"
                ),
            });
        }
        serde_json::from_value(Value::Object(request)).map_err(invalid)
    }
}

#[derive(Debug, Serialize)]
#[serde(tag = "response", rename_all = "kebab-case")]
pub(super) enum Response {
    Started {
        protocol: u64,
        lifeboat: String,
        server: String,
        artifacts: PathBuf,
        #[serde(flatten)]
        access: LabAccess,
    },
    Done {
        /// The nodes that the step has selected or added.
        nodes: Vec<String>,
        /// A step can add a node, or move the clients to another cluster.
        urls: Vec<String>,
    },
    Found {
        node: String,
    },
    Status {
        #[serde(flatten)]
        seen: Observation,
        planned: Vec<String>,
    },
    Finished {
        /// Whether it has passed, or ended with a known failure of its scenario.
        passed: bool,
        /// The result as the command line prints it.
        text: String,
        run: Box<RunOutput>,
    },
    Error(Error),
}

#[derive(Debug, Serialize)]
pub(super) struct Error {
    kind: ErrorKind,
    message: String,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "kebab-case")]
enum ErrorKind {
    Invalid,
    Unsupported,
    NotStarted,
    StepNotRun,
    StepFailed,
    Other,
}

impl Error {
    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self {
            kind: ErrorKind::Invalid,
            message: message.into(),
        }
    }
}

impl From<lifeboat_drill::Error> for Error {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other kinds concern results, which are no errors here"
    )]
    fn from(error: lifeboat_drill::Error) -> Self {
        let kind = match error.kind() {
            lifeboat_drill::ErrorKind::Invalid => ErrorKind::Invalid,
            lifeboat_drill::ErrorKind::Unsupported => ErrorKind::Unsupported,
            lifeboat_drill::ErrorKind::ServerNotFound | lifeboat_drill::ErrorKind::NotStarted => {
                ErrorKind::NotStarted
            }
            lifeboat_drill::ErrorKind::StepNotRun => ErrorKind::StepNotRun,
            lifeboat_drill::ErrorKind::StepFailed => ErrorKind::StepFailed,
            _ => ErrorKind::Other,
        };
        Self {
            kind,
            message: error.to_string(),
        }
    }
}

/// For a server or a runtime that was not found.
impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        let kind = match failure.exit == Exit::Usage {
            true => ErrorKind::Invalid,
            false => ErrorKind::NotStarted,
        };
        Self {
            kind,
            message: failure.to_string(),
        }
    }
}
