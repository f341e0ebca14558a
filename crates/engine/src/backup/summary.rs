//! The results of backing up and restoring a stream.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use super::compare::missing_messages::MissingMessages;
use lifeboat_archive::internal::Consumer;
use lifeboat_archive::internal::offline::Manifest;
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::finding::{Findings, topics};

/// The result of a successful backup.
#[derive(Debug, Clone)]
pub struct BackupSummary {
    /// The directory of the backup.
    pub directory: PathBuf,
    /// The manifest.
    pub manifest: Manifest,
    /// The consumers that a restore creates.
    pub consumers: Vec<Consumer>,
    /// Names of the consumers that could not be saved, because they had no leader.
    pub unsaved_consumers: BTreeSet<String>,
    /// What the stream had and the backup does not have.
    pub missing: Findings,
    /// Additional information. It does not make the backup incomplete.
    pub notes: Findings,
    /// Number of snapshots that were requested, including the last one.
    pub attempts: u32,
    /// Size of the archive after decompression, in bytes.
    pub decoded_bytes: u64,
    /// How long the backup took.
    pub elapsed: Duration,
}

impl BackupSummary {
    /// Returns its notes, and what it lacks.
    pub fn findings(&self) -> Findings {
        self.notes.iter().chain(&self.missing).cloned().collect()
    }
}

/// The result of a successful restore.
#[derive(Debug, Clone, Default)]
pub struct RestoreSummary {
    /// Name of the stream.
    pub stream: String,
    /// Whether the stream existed and was kept.
    pub skipped: bool,
    /// Number of restored messages.
    pub messages: u64,
    /// The last sequence.
    pub last_sequence: u64,
    /// Number of restored durable consumers.
    pub consumers: usize,
    /// The servers whose replicas were compared. The name of a standalone server is empty.
    pub replicas: Vec<String>,
    /// Messages that the server has already removed again.
    pub missing_messages: MissingMessages,
    /// Whether a manifest proves that the backup is complete.
    pub sealed: bool,
    /// What the restored stream lacks, what was not checked, and what was adapted.
    pub findings: Findings,
    /// Durable consumers that lost their position, in sentences.
    pub misplaced_consumers: Vec<String>,
    /// The backup of the stream that was replaced.
    pub replaced_backup: Option<PathBuf>,
    /// How long the restore took.
    pub elapsed: Duration,
    /// The sequences that a repaired mirror or source has given up, because it has their messages twice or copies them again.
    pub withdrawn: Sequences,
}

impl RestoreSummary {
    /// Returns the number of restored messages that have not expired.
    pub fn lasting_messages(&self) -> u64 {
        self.messages.saturating_sub(self.missing_messages.expired)
    }

    /// Whether the permissions of the user have allowed the whole comparison with the backup.
    pub fn is_compared(&self) -> bool {
        let mut findings = self.findings.iter();
        findings.all(|finding| finding.topic != topics::NOT_COMPARED)
    }
}
