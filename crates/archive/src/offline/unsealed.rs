//! Judges a backup of the `nats` CLI. It has no manifest, so only the state in `backup.json` shows what the archive lacks.

use std::fs;
use std::path::Path;

use serde_json::{Map, Value};

use super::account::AccountFiles;
use super::backup_files::BackupFiles;
use crate::{ArchiveFormat, BackupLayout, Consumer, Scan, StreamState};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{RemovalRules, Retention, RetentionPolicy, count, parse_time_ns};

/// How long after its start a backup may reach the oldest messages.
const START_NS: i64 = 60_000_000_000;

pub(super) const UNSAVED_STREAM: &str = "its directory has no data: the stream has memory storage, which the nats CLI does not save, \
    or the backup was interrupted; `lifeboat backup account` saves memory streams too";

impl AccountFiles {
    /// Returns the streams for which the CLI has created a directory, and saved nothing.
    pub(super) fn unsaved_streams(&self) -> Vec<String> {
        let has_manifest =
            |name: &String| BackupLayout::at(self.path.join(name)).manifest().exists();
        if self.record.is_some() || self.is_unfinished || self.streams.iter().any(has_manifest) {
            return Vec::new();
        }
        self.streams
            .iter()
            .filter(|name| is_unsaved_stream(&self.path.join(name)))
            .cloned()
            .collect()
    }
}

/// Whether a directory is what the CLI leaves of a stream in memory: two empty files (0.4), or nothing (0.5).
fn is_unsaved_stream(directory: &Path) -> bool {
    let is_empty_file = |entry: fs::DirEntry| {
        entry
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() == 0)
    };
    fs::read_dir(directory)
        .is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(is_empty_file)))
}

/// Why an archive lacks messages that the stream had when the backup began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shortfall {
    /// The stream has evicted them meanwhile, or its consumers have completed them.
    Removed,
    /// An update has removed the old value of a subject, and the new value came too late for the archive.
    Overwritten,
    Unexplained,
}

impl Shortfall {
    pub(super) fn of(config: &Map<String, Value>, state: &StreamState, scan: &Scan) -> Self {
        let retention = RemovalRules::of(config).limits;
        let absence = Absence { state, scan };
        let is_completed = |consumer: &Consumer| absence.is_acknowledged_by(consumer);
        let is_consumed = match retention.policy {
            RetentionPolicy::Limits => false,
            RetentionPolicy::WorkQueue => scan.consumers.iter().any(is_completed),
            RetentionPolicy::Interest => {
                !scan.consumers.is_empty() && scan.consumers.iter().all(is_completed)
            }
        };

        if is_consumed {
            Self::Removed
        } else if retention.per_subject.is_some() {
            Self::Overwritten
        } else if absence.is_at_start() && absence.was_evicting(&retention) {
            Self::Removed
        } else {
            Self::Unexplained
        }
    }
}

/// The sequences of a state that an archive lacks.
struct Absence<'a> {
    state: &'a StreamState,
    scan: &'a Scan,
}

impl Absence<'_> {
    fn count_after(&self, sequence: u64) -> u64 {
        let (last, live) = (self.state.last_seq, &self.scan.live);
        let start = sequence
            .max(self.state.first_seq.saturating_sub(1))
            .min(last);
        (last - start) - (live.rank(last) - live.rank(start))
    }

    /// Whether the archive has no other gaps after its first message than the stream had.
    fn is_at_start(&self) -> bool {
        let first = self
            .scan
            .live
            .min()
            .filter(|first| *first > self.state.first_seq);
        first.is_some_and(|first| self.count_after(first) <= self.state.num_deleted.unwrap_or(0))
    }

    fn is_acknowledged_by(&self, consumer: &Consumer) -> bool {
        let mut pending = consumer.state.pending.range(..=self.state.last_seq);
        self.count_after(consumer.state.delivered.stream) == 0
            && pending.all(|(sequence, _)| self.scan.live.contains(*sequence))
    }

    /// Whether the stream was at a limit, so that each new message or moment removed its oldest messages.
    fn was_evicting(&self, retention: &Retention) -> bool {
        let state = self.state;
        let two_messages = (state.bytes / state.messages.max(1)).saturating_mul(2);
        let span_ns = parse_time_ns(&state.last_ts).zip(parse_time_ns(&state.first_ts));
        let age_ns = span_ns.and_then(|(last, first)| {
            u64::try_from(last.saturating_sub(first).saturating_add(START_NS)).ok()
        });
        retention
            .messages
            .is_some_and(|limit| state.messages >= limit)
            || retention
                .bytes
                .is_some_and(|limit| state.bytes.saturating_add(two_messages) >= limit)
            || retention.age_ns.is_some_and(|limit| age_ns >= Some(limit))
    }
}

impl BackupFiles {
    /// Describes the consumers that a backup without a manifest lacks, or can lack. They may have been ephemeral.
    pub fn describe_unsaved_consumers(&self, scan: &Scan) -> Option<String> {
        let counted = self
            .state()
            .filter(|_| self.manifest.is_none())?
            .consumer_count;
        let had = count(counted, "consumer");
        let is_replicated = StreamConfig::of(self.config()?).replicas() > 1;
        match scan.consumers.len() as u64 {
            0 if counted > 0 => Some(format!(
                "the backup has no consumers, but the stream had {had}: it was taken with --no-consumers, or all had memory storage"
            )),
            saved if saved < counted => Some(format!(
                "the stream had {had}, and the archive contains {saved}: servers do not save those with memory storage"
            )),
            _ if is_replicated && scan.format == ArchiveFormat::Block => Some(String::from(
                "consumers with fewer replicas than the stream can be missing: servers before 2.15 save and count only those on the stream's leader",
            )),
            _ => None,
        }
    }
}
