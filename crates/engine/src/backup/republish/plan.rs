//! Decides which of the selected messages are published.

use std::collections::{HashMap, HashSet};

use serde::Serialize;

use crate::backup::error::{BackupError, Result};
use crate::backup::newer::MessageId;
use crate::continuity::rules_of;
use crate::jetstream::StreamInfo;
use lifeboat_archive::model::{SubjectPattern, count};
use lifeboat_archive::{Message, Sequences};

/// A selected message of the backup.
pub(super) struct Candidate {
    sequence: u64,
    pub(super) id: MessageId,
    pub(super) subject: String,
    bytes: u64,
    rolls_up_stream: bool,
}

impl Candidate {
    pub(super) fn of(message: &Message<'_>) -> Self {
        Self {
            sequence: message.sequence,
            id: MessageId::of(message),
            subject: message.subject_text().into_owned(),
            bytes: message.stored_bytes(),
            rolls_up_stream: message.header("Nats-Rollup") == Some("all"),
        }
    }
}

/// What the stream has of the selected messages and their subjects.
#[derive(Default)]
pub(super) struct StoredMessages {
    pub(super) ids: HashSet<MessageId>,
    /// The original time of the newest message of each subject.
    pub(super) newest_ns: HashMap<String, i64>,
}

/// What has happened to the selected messages.
#[doc(hidden)]
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct RepublishSummary {
    pub stream: String,
    pub published: u64,
    /// The stream has them.
    pub present: u64,
    /// Their keys have newer values.
    pub outdated: u64,
    /// They are older than `max_age`.
    pub expired: u64,
    /// The server has not stored them, because their `Nats-Msg-Id` is within its duplicate window.
    pub duplicates: u64,
    /// What the backup lacks, in sentences.
    pub missing: Vec<String>,
}

pub(super) struct RepublishPlan {
    pub(super) sequences: Sequences,
    /// Whether a message must not replace a newer value of its subject.
    pub(super) protects_values: bool,
    pub(super) summary: RepublishSummary,
}

pub(super) fn plan(
    stream: &StreamInfo,
    candidates: &[Candidate],
    stored: &StoredMessages,
    is_forced: bool,
    now_ns: i64,
) -> Result<RepublishPlan> {
    let rules = rules_of(stream);
    let protects_values = rules.replaces_values() && !is_forced;
    let oldest_ns = (rules.limits.age_ns.filter(|_| !is_forced))
        .map(|age_ns| now_ns.saturating_sub_unsigned(age_ns));

    let mut summary = RepublishSummary {
        stream: stream.name().to_owned(),
        ..RepublishSummary::default()
    };
    let mut lacking = Vec::new();
    for candidate in candidates {
        let time_ns = candidate.id.time_ns;
        if stored.ids.contains(&candidate.id) {
            summary.present += 1;
        } else if protects_values && stored.newest_ns.get(&candidate.subject) > Some(&time_ns) {
            summary.outdated += 1;
        } else if Some(time_ns) < oldest_ns {
            summary.expired += 1;
        } else {
            lacking.push(candidate);
        }
    }
    summary.published = lacking.len() as u64;

    let eviction = || find_eviction(stream, &lacking).filter(|_| !is_forced);
    match find_obstacle(stream, &lacking).or_else(eviction) {
        Some(reasons) => Err(BackupError::NotRestorable {
            stream: summary.stream,
            reasons: format!(
                "{reasons}; `restore stream --if-exists replace --keep-newer` needs no publish"
            ),
        }),
        None => Ok(RepublishPlan {
            sequences: lacking.iter().map(|candidate| candidate.sequence).collect(),
            protects_values,
            summary,
        }),
    }
}

/// Finds a reason for which the stream would store something else than the message, or another stream would store it.
fn find_obstacle(stream: &StreamInfo, lacking: &[&Candidate]) -> Option<String> {
    let patterns = stream.settings().subjects();
    let patterns: Vec<SubjectPattern> = patterns.filter_map(|text| text.parse().ok()).collect();
    let is_routed = |subject: &str| {
        !subject.contains(char::REPLACEMENT_CHARACTER)
            && patterns
                .iter()
                .any(|pattern| pattern.matches(subject.as_bytes()))
    };

    if lacking.is_empty() {
        None
    } else if stream.config["subject_transform"].is_object() {
        Some(String::from(
            "it would transform the subjects a second time",
        ))
    } else if stream.config["allow_msg_counter"] == true {
        Some(String::from("a counter stream takes only increments"))
    } else if let Some(rollup) = lacking.iter().find(|candidate| candidate.rolls_up_stream) {
        Some(format!(
            "message {} is a rollup, which would remove all others",
            rollup.sequence
        ))
    } else {
        let stray = lacking
            .iter()
            .find(|candidate| !is_routed(&candidate.subject))?;
        Some(format!(
            "it does not listen on {}, the subject of message {}; select other messages, or name another stream with --stream",
            stray.subject, stray.sequence
        ))
    }
}

/// Old messages must not push out newer ones.
fn find_eviction(stream: &StreamInfo, lacking: &[&Candidate]) -> Option<String> {
    let limits = rules_of(stream).limits;
    let messages = lacking.len() as u64;
    let bytes: u64 = lacking.iter().map(|candidate| candidate.bytes).sum();
    let exceeds = |limit: Option<u64>, stored: u64, added: u64| {
        added > 0 && limit.is_some_and(|limit| stored.saturating_add(added) > limit)
    };
    let evicts = exceeds(limits.messages, stream.state.messages, messages)
        || exceeds(limits.bytes, stream.state.bytes, bytes);
    evicts.then(|| {
        format!(
            "its limits would evict other messages for these {}; select fewer, raise the limits, or pass --force",
            count(messages, "message")
        )
    })
}
