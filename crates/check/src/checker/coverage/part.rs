//! What a drill has checked of one stream, consumer or application.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::checker::state::Reason;
use crate::model::TestResult;

pub(super) const UNKNOWN_CONFIGURATION: &str =
    "its configuration, because the scenario does not declare it and no application created it";

/// What a drill has checked of a stream, a consumer or an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Coverage {
    /// Such as `stream ORDERS`, `consumer billing of ORDERS` or `app shop`.
    pub name: String,
    /// The stream that it is or belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// The result of its checks. With `pass`, the drill has proved `checked`.
    pub result: TestResult,
    /// What the checks compared. Empty if there was nothing.
    pub checked: String,
    /// The number of acknowledged messages that no replica stores, by reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub absent: BTreeMap<Reason, u64>,
    /// What was not checked, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
}

impl Coverage {
    pub(super) fn new(name: String, stream: Option<&str>) -> Self {
        Self {
            name,
            stream: stream.map(str::to_owned),
            result: TestResult::Pass,
            checked: String::new(),
            absent: BTreeMap::new(),
            unchecked: Vec::new(),
        }
    }

    pub(super) fn unused(name: String, stream: &str) -> Self {
        let text =
            "everything, because the scenario does not declare it and no application uses it";
        Self {
            unchecked: vec![String::from(text)],
            ..Self::new(name, Some(stream))
        }
    }

    pub(super) fn gone(stream: &str) -> Self {
        let text = "whether it should have come back, because the scenario does not declare it. It is gone";
        Self {
            unchecked: vec![String::from(text)],
            ..Self::new(format!("stream {stream}"), Some(stream))
        }
    }

    pub(super) fn unlisted(stream: Option<&str>) -> Self {
        let name = stream.map_or_else(
            || String::from("other streams"),
            |stream| format!("other consumers of {stream}"),
        );
        let text = "whether there are any, because no leader listed them";
        Self {
            unchecked: vec![String::from(text)],
            ..Self::new(name, stream)
        }
    }

    pub(super) fn unused_account(name: &str) -> Self {
        let text = "its streams, and whether your runbook restores them, because the drill uses another account";
        Self {
            unchecked: vec![String::from(text)],
            ..Self::new(account_name(name), None)
        }
    }

    /// Whether a list has its stream, or it is one of the `accounts` and the list has it.
    pub(super) fn is_among(&self, names: &[String], accounts: &[&str]) -> bool {
        let is_account = accounts
            .iter()
            .any(|account| self.name == account_name(account));
        let account = is_account.then_some(&self.name);
        (self.stream.as_ref().or(account)).is_some_and(|name| names.contains(name))
    }
}

/// Returns how results and the `unchecked` of a scenario name an account.
fn account_name(account: &str) -> String {
    format!("account {account}")
}
