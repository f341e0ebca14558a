//! The checks that an audit or a triage has not made.
//!
//! Most are only named, because a healthy system has them at every run: nothing shows whether workers have finished all jobs
//! that are gone. A *gap* has a topic, and makes the result inconclusive until the user closes or allows it.

use serde::{Serialize, Serializer};

use super::text::names;
use lifeboat_engine::internal::losses::Omission;
use lifeboat_model::internal::finding::{Allowances, Finding, Topic, topics};

/// A check that was not made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub struct Unchecked {
    /// A description of the check, and why it was not made.
    pub what: String,
    /// Whether the check was requested but got no response. That is a gap too.
    pub no_response: bool,
    /// The topic of another gap.
    #[serde(
        rename = "name",
        serialize_with = "serialize_name",
        skip_serializing_if = "Option::is_none",
        skip_deserializing
    )]
    pub gap: Option<Topic>,
    /// Whether a healthy system gets this remark, and no option would check more. Only a detailed report prints it.
    #[serde(skip)]
    pub is_routine: bool,
    /// The streams that it concerns, if they are known.
    #[serde(skip)]
    pub(crate) streams: Vec<String>,
    #[serde(skip)]
    omission: Option<Omission>,
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn serialize_name<S: Serializer>(gap: &Option<Topic>, serializer: S) -> Result<S::Ok, S::Error> {
    gap.map(Topic::name).serialize(serializer)
}

impl Unchecked {
    /// Describes a check that was not requested, or not possible.
    pub(crate) fn skipped(what: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            no_response: false,
            gap: None,
            is_routine: false,
            streams: Vec::new(),
            omission: None,
        }
    }

    pub(crate) fn unanswered(what: impl Into<String>) -> Self {
        Self {
            no_response: true,
            ..Self::skipped(what)
        }
    }

    pub(crate) fn gap(topic: Topic, what: impl Into<String>) -> Self {
        Self {
            gap: Some(topic),
            ..Self::skipped(what)
        }
    }

    /// Describes a gap in some streams. Their names follow `what`.
    pub(crate) fn gap_in(topic: Topic, what: &str, streams: Vec<String>) -> Self {
        let list = names(streams.iter().map(String::as_str), "");
        Self {
            streams,
            ..Self::gap(topic, format!("{what}: {list}"))
        }
    }

    pub(super) fn of_omission(omission: Omission, what: String, streams: Vec<String>) -> Self {
        Self {
            what,
            no_response: omission.is_unanswered(),
            gap: omission.gap(),
            is_routine: false,
            streams,
            omission: Some(omission),
        }
    }

    pub(crate) fn routine(mut self) -> Self {
        self.is_routine = true;
        self
    }

    /// Adds the name of its account.
    #[must_use]
    pub fn in_account(mut self, account: &str) -> Self {
        self.what = format!("account {account}: {}", self.what);
        for stream in self
            .streams
            .iter_mut()
            .filter(|stream| !stream.contains('/'))
        {
            *stream = format!("{account}/{stream}");
        }
        self
    }

    /// Whether it is about buckets of which only some keys were compared.
    pub(crate) fn lacks_keys(&self) -> bool {
        self.omission == Some(Omission::UNCOMPARED_KEYS)
    }

    /// Returns the findings of a gap: one for each of its streams, so that the user can allow it for some.
    pub fn findings(&self) -> Vec<Finding> {
        let Some(topic) = self.gap.or(self.no_response.then_some(topics::NO_ANSWER)) else {
            return Vec::new();
        };
        let finding = Finding::new(topic, &self.what);
        if self.streams.is_empty() {
            return vec![finding];
        }
        let streams = self.streams.iter();
        streams
            .map(|stream| finding.clone().of_stream(stream))
            .collect()
    }

    /// Whether it is a gap that the user has not allowed.
    pub fn is_open(&self, allowances: &Allowances) -> bool {
        self.findings()
            .iter()
            .any(|finding| !allowances.covers(finding))
    }
}
