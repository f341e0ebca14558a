//! Summarizes the content of a backup: messages, subjects, times and consumers.

use std::collections::HashMap;
use std::fs::{self, Metadata};

use serde::Serialize;
use serde_json::{Map, Value};

use super::assessment::assess;
use super::backup_files::BackupFiles;
use super::error::Result;
use crate::{
    ArchiveFormat, Compression, Consumer, Level, Message, MessageTotals, ReadCallback, Scan,
    Severity,
};
use lifeboat_model::internal::filter_subjects;

/// Maximum number of subjects that are counted separately.
const MAX_SUBJECTS: usize = 1_000_000;
/// Maximum memory for the names of these subjects.
const MAX_SUBJECT_BYTES: usize = 256 << 20;

/// A summary of a backup.
#[derive(Debug, Clone, Serialize)]
pub struct BackupInfo {
    /// Name of the stream.
    pub stream: Option<String>,
    /// The stream configuration, from `backup.json` or the archive.
    pub config: Map<String, Value>,
    /// Format of the archive.
    pub format: ArchiveFormat,
    /// Compression of the archive.
    pub compression: Compression,
    /// Size of the archive file in bytes; 0 for a stream's directory.
    pub archive_bytes: u64,
    /// Size of the archive in bytes after decompression.
    pub content_bytes: u64,
    /// Whether a manifest proves that the backup is complete.
    pub sealed: bool,
    /// Whether the backup was made by a restore, of the stream that it replaced.
    pub replaced: bool,
    /// Version of the server that the backup was taken from, if known.
    pub server: Option<String>,
    /// Time at which the backup was complete, if known.
    pub taken_at: Option<String>,
    /// Summary of the messages.
    pub totals: MessageSummary,
    /// Number of sequences between the first and the last that have no message.
    pub deleted: u64,
    /// Last sequence that the stream had used.
    pub last_sequence: u64,
    /// The consumers that a restore creates.
    pub consumers: Vec<ConsumerInfo>,
    /// The highest severity among the defects. Notes are ignored.
    pub worst: Option<Severity>,
    /// Number of defects, not counting notes.
    pub defects: usize,
}

/// A consumer in a backup.
#[derive(Debug, Clone, Serialize)]
pub struct ConsumerInfo {
    /// Name of the consumer.
    pub name: String,
    /// The last delivered stream sequence.
    pub delivered: u64,
    /// The ack floor: all messages up to this stream sequence were acknowledged.
    pub ack_floor: u64,
    /// Number of delivered messages without an acknowledgement.
    pub pending: u64,
    /// Number of these messages that were delivered more than once.
    pub redelivered: u64,
    /// The filter subjects.
    pub filters: Vec<String>,
}

/// A summary of the messages in a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct MessageSummary {
    /// Number of messages.
    pub messages: u64,
    /// Their size, and the times of the first and the last.
    #[serde(flatten)]
    pub sums: MessageTotals,
    /// Sequence of the first message.
    pub first_sequence: u64,
    /// Sequence of the last message.
    pub last_message: u64,
    /// Number of messages per subject, in descending order.
    pub subjects: Vec<(String, u64)>,
    /// Whether all subjects were counted separately. At most a million are.
    pub subjects_complete: bool,
}

/// Reads a backup and summarizes it. Defects are counted and are not errors.
///
/// # Errors
/// Fails if the backup can't be read.
pub fn inspect(backup: &BackupFiles, on_read: Option<&ReadCallback>) -> Result<BackupInfo> {
    let archive = backup.require_archive()?;
    let archive = archive.with_read_callback(on_read);
    let mut assessment = assess(backup, Level::Content, on_read)?;
    let scan = assessment.take_scan(backup)?;
    let mut counter = MessageCounter::default();
    // Messages that can't be read are skipped.
    archive.readable_messages(&scan.live, &mut |message| {
        counter.add(message);
        Ok(())
    })?;
    let config = backup.config().cloned();
    let config = config.or_else(|| scan.meta.as_ref().map(|meta| meta.config.clone()));
    let config = config.unwrap_or_default();
    let (manifest, defects) = (backup.manifest.as_ref(), &assessment.defects);
    let server = match manifest {
        Some(manifest) => manifest.server.as_ref().map(ToString::to_string),
        None => config.get("metadata").and_then(|metadata| {
            let version = metadata.get("_nats.ver")?.as_str()?;
            Some(version.to_owned())
        }),
    };
    let file = fs::metadata(&backup.archive_path).ok();
    let file = file.filter(Metadata::is_file);
    Ok(BackupInfo {
        stream: backup.name(&scan).map(str::to_owned),
        config,
        format: scan.format,
        compression: scan.compression,
        archive_bytes: file.map_or(0, |file| file.len()),
        content_bytes: scan.stats.bytes,
        sealed: assessment.sealed,
        replaced: manifest.is_some_and(|manifest| manifest.replaced),
        server,
        taken_at: manifest.map(|manifest| manifest.taken_at.clone()),
        deleted: deleted(&scan),
        last_sequence: scan.last_sequence,
        consumers: assessment.consumers.iter().map(ConsumerInfo::of).collect(),
        worst: defects.worst().filter(|worst| *worst > Severity::Note),
        defects: defects.serious().count(),
        totals: counter.finish(),
    })
}

/// Returns the number of sequences between the first and the last that have no message.
pub(super) fn deleted(scan: &Scan) -> u64 {
    let Some(first) = scan.live.min() else {
        return 0;
    };
    let span = (scan.indexed_sequence.saturating_add(1)).saturating_sub(first);
    span.saturating_sub(scan.live.len())
}

impl ConsumerInfo {
    fn of(consumer: &Consumer) -> Self {
        let filters = filter_subjects(&consumer.config);
        Self {
            name: consumer.name.clone(),
            delivered: consumer.state.delivered.stream,
            ack_floor: consumer.state.ack_floor.stream,
            pending: consumer.state.pending.len() as u64,
            redelivered: consumer.state.redelivered.len() as u64,
            filters: filters.map(str::to_owned).collect(),
        }
    }
}

#[derive(Default)]
struct MessageCounter {
    summary: MessageSummary,
    subjects: HashMap<Box<[u8]>, u64>,
    subject_bytes: usize,
    has_skipped_subjects: bool,
}

impl MessageCounter {
    fn add(&mut self, message: &Message<'_>) {
        let summary = &mut self.summary;
        if summary.messages == 0 {
            summary.first_sequence = message.sequence;
        }
        summary.messages += 1;
        summary.sums.add(message);
        summary.last_message = message.sequence;
        if let Some(count) = self.subjects.get_mut(message.subject) {
            *count += 1;
        } else if self.subjects.len() < MAX_SUBJECTS
            && self.subject_bytes + message.subject.len() <= MAX_SUBJECT_BYTES
        {
            self.subject_bytes += message.subject.len();
            self.subjects.insert(message.subject.into(), 1);
        } else {
            self.has_skipped_subjects = true;
        }
    }

    fn finish(mut self) -> MessageSummary {
        let mut subjects: Vec<_> = self.subjects.into_iter().collect();
        subjects.sort_unstable_by(|(a, count_a), (b, count_b)| {
            count_b.cmp(count_a).then_with(|| a.cmp(b))
        });
        let text = |subject: Box<[u8]>| String::from_utf8_lossy(&subject).into_owned();
        self.summary.subjects = subjects
            .into_iter()
            .map(|(subject, count)| (text(subject), count))
            .collect();
        self.summary.subjects_complete = !self.has_skipped_subjects;
        self.summary
    }
}
