//! The protocol of a lab: a request in one line of JSON, then responses, one line each, until the lab closes the
//! connection.

use serde::{Deserialize, Serialize};

use super::status::LabStatus;
use lifeboat_check::checker::Run;
use lifeboat_check::history::StepResult;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case")]
pub enum Request {
    Step { text: String },
    Status,
    History,
    Down,
    Discard,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "response", rename_all = "kebab-case")]
pub enum Response {
    /// A stage starts, such as starting the cluster.
    Stage {
        text: String,
    },
    Note {
        text: String,
    },
    StepEnded {
        result: StepResult,
        seconds: f64,
        /// The nodes that the step has selected or added.
        #[serde(default)]
        nodes: Vec<String>,
    },
    /// The status. A lab that starts sends it when it is ready.
    Status {
        status: Box<LabStatus>,
    },
    History {
        text: String,
        /// Why a drill can't run it, if it can't.
        reason: Option<String>,
        /// The file with which the lab has started. The paths in the text are relative to it.
        #[serde(default)]
        scenario: Option<std::path::PathBuf>,
    },
    Finished {
        run: Box<Run>,
    },
    Discarded,
    Rejected {
        reason: String,
        is_invalid: bool,
    },
}

impl Response {
    pub fn rejected(reason: impl Into<String>) -> Self {
        Self::Rejected {
            reason: reason.into(),
            is_invalid: false,
        }
    }

    pub(super) fn is_last(&self) -> bool {
        matches!(
            self,
            Self::Finished { .. } | Self::Discarded | Self::Rejected { .. }
        )
    }
}
