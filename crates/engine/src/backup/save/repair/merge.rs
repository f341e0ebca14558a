//! An archive under repair: which of its messages and of the added ones are kept, and how the result is written.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use tracing::debug;

use super::Remarks;
use super::additions::Additions;
use super::subject_index::{SubjectHasher, SubjectIndex};
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::save::receive::ReceivedArchive;
use crate::backup::sizes::counted_bytes;
use lifeboat_archive::internal::offline::{
    BackupFiles, BackupMethod, Metadata, RewriteOptions, RewriteSource,
};
use lifeboat_archive::internal::{
    Archive, Consumer, Message, MessageTotals, Scan, VisitResult, VisitStop,
};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{RemovalRules, Sequences, count};

/// An archive, and the changes that complete it.
pub(crate) struct Repair<'a> {
    pub(super) received: &'a ReceivedArchive,
    pub(super) config: Map<String, Value>,
    archive: Archive,
    pub(super) additions: Additions<'a>,
    /// The messages of the result.
    pub(super) kept: Sequences,
    /// The last sequence of the result.
    pub(super) last_sequence: u64,
    pub(super) consumers: Vec<Consumer>,
    pub(super) has_unread_jobs: bool,
    /// An index that has every kept message, except those that were added since.
    pub(super) index: Option<SubjectIndex>,
}

impl<'a> Repair<'a> {
    pub(crate) fn new(received: &'a ReceivedArchive, additions: Additions<'a>) -> Result<Self> {
        Ok(Self {
            received,
            config: received.config.as_object().cloned().unwrap_or_default(),
            archive: Archive::open(&received.path)?,
            additions,
            kept: received.scan.live.clone(),
            last_sequence: received.scan.last_sequence,
            consumers: received.scan.consumers.clone(),
            has_unread_jobs: false,
            index: None,
        })
    }

    /// Marks the sequences up to `last` as used.
    pub(crate) fn extend_to(&mut self, last: u64) {
        self.last_sequence = self.last_sequence.max(last);
    }

    /// Keeps messages that were added.
    pub(super) fn keep(&mut self, added: &Sequences) {
        self.kept |= added & &self.additions.saved.sequences;
        self.extend_to(self.kept.max().unwrap_or(0));
    }

    fn merged(&self) -> Archive {
        match &self.additions.saved.supplement {
            Some(supplement) => self.archive.with_supplement(supplement.clone()),
            None => self.archive.clone(),
        }
    }

    /// Passes each kept message to `visit`, in another thread.
    pub(super) async fn fold<T: Send + 'static>(
        &self,
        mut state: T,
        visit: impl Fn(&mut T, &Message<'_>) -> VisitResult + Send + 'static,
    ) -> Result<T> {
        let (archive, kept) = (self.merged(), self.kept.clone());
        let read = move || {
            let read = archive.messages(Some(&kept), &mut |message| visit(&mut state, message));
            read.map(|()| state)
        };
        Ok(run_blocking(read).await??)
    }

    /// Returns the messages that a server would evict from the result, because it exceeds a limit. The stream itself never
    /// did, but the result combines several of its instants. A restore also applies limits that reject new messages.
    pub(super) async fn excess(&self) -> Result<Sequences> {
        let rules = RemovalRules::of(&self.config);
        let limits = &rules.stated_limits;
        let mut excess = Sequences::default();
        // Repairs by key stay within this limit.
        if let Some(limit) = limits.per_subject.filter(|_| rules.is_queue()) {
            excess |= self.excess_per_subject(limit).await?;
        }
        if let Some(limit) = limits.bytes {
            excess |= self.excess_bytes(limit).await?;
        }
        if let Some(limit) = limits.messages {
            let remaining = &self.kept - &excess;
            let number = remaining.len().saturating_sub(limit);
            excess.extend(
                remaining
                    .iter()
                    .zip(0..number)
                    .map(|(sequence, _)| sequence),
            );
        }
        Ok(excess)
    }

    pub(super) async fn excess_per_subject(&self, limit: u64) -> Result<Sequences> {
        let hasher = SubjectHasher::default();
        let subjects = self.fold(HashMap::<u64, Vec<u64>>::new(), move |subjects, message| {
            let sequences = subjects.entry(hasher.hash(message.subject)).or_default();
            sequences.push(message.sequence);
            Ok(())
        });
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let subjects = subjects.await?.into_values();
        Ok(subjects
            .flat_map(|sequences| sequences.into_iter().rev().skip(limit))
            .collect())
    }

    async fn excess_bytes(&self, limit: u64) -> Result<Sequences> {
        let is_in_memory = StreamConfig::of(&self.config).is_in_memory();
        let size = move |message: &Message<'_>| counted_bytes(message, is_in_memory);
        let total = self.fold(0, move |total: &mut u64, message| {
            *total += size(message);
            Ok(())
        });
        let start = (total.await?, Sequences::default());
        let evicted = self.fold(start, move |(total, evicted), message| {
            if *total <= limit {
                return Err(VisitStop::EndedEarly);
            }
            *total -= size(message);
            evicted.insert(message.sequence);
            Ok(())
        });
        Ok(evicted.await?.1)
    }

    /// Leaves out the messages that exceed a limit. Those that the stream still has are missing.
    pub(super) async fn apply_limits(&mut self) -> Result<()> {
        let excess = self.excess().await?;
        self.kept -= &excess;
        let stored = self.additions.stored_among(excess).await?;
        if let Some(first) = stored.min() {
            self.additions.saved.report(format!(
                "{} from sequence {first} on did not fit into the limits of the stream, together with those that \
                 were published during the backup; raise the limits or pause the publishers, and back up again",
                count(stored.len(), "message")
            ));
        }
        Ok(())
    }

    /// Writes the result to a directory, unless it equals the archive.
    pub(crate) async fn write(
        mut self,
        directory: &Path,
    ) -> Result<(Option<ReceivedArchive>, Remarks)> {
        Box::pin(self.complete_batches()).await?;
        Box::pin(self.additions.report_unreadable()).await?;
        let original = &self.received.scan;
        let added = (&self.kept & &self.additions.saved.sequences).len();
        let mut notes = Findings::default();
        if added > 0 {
            let note =
                "the snapshot was completed with messages that were published during the backup";
            notes.add(topics::BACKUP_REMARK, note);
        }
        let remarks = Remarks {
            missing: self.additions.saved.missing(),
            notes,
            has_unread_jobs: self.has_unread_jobs,
        };
        if self.kept == original.live
            && self.consumers == original.consumers
            && self.last_sequence == original.last_sequence
        {
            return Ok((None, remarks));
        }
        debug!(
            stream = self.additions.stream,
            added, "writing the repaired archive"
        );
        Ok((Some(self.write_archive(directory).await?), remarks))
    }

    /// Returns the totals of the result, if they are known without reading the whole archive.
    async fn indexed_totals(&self) -> Result<Option<MessageTotals>> {
        let saved = &self.additions.saved;
        let (Some(index), Some(supplement)) = (&self.index, &saved.supplement) else {
            return Ok(None);
        };
        if !(self.kept.max()).is_some_and(|last| saved.sequences.contains(last)) {
            return Ok(None);
        }
        let added = supplement.totals(&self.kept)?;
        let first_time = self.fold(None, |first, message| {
            *first = Some(message.time_ns);
            Err(VisitStop::EndedEarly)
        });
        let totals = MessageTotals {
            bytes: added.bytes + index.bytes_of(&(&self.kept - &saved.sequences)),
            first_time_ns: first_time.await?,
            last_time_ns: added.last_time_ns,
        };
        if cfg!(debug_assertions) {
            let read = self.fold(MessageTotals::default(), |read, message| {
                read.add(message);
                Ok(())
            });
            assert_eq!(totals, read.await?);
        }
        Ok(Some(totals))
    }

    async fn write_archive(&self, directory: &Path) -> Result<ReceivedArchive> {
        let received = self.received;
        let mut scan = Scan {
            live: self.kept.clone(),
            last_sequence: self.last_sequence,
            indexed_sequence: self.last_sequence,
            totals: self.indexed_totals().await?,
            consumers: self.consumers.clone(),
            ..received.scan.clone()
        };
        for consumer in &mut scan.consumers {
            forget_removed(consumer, &self.kept);
            consumer.lower_ack_floor();
        }
        let path = directory.join("repaired.s2");
        rewrite(
            self.merged(),
            scan,
            &received.config,
            &received.state,
            received.method,
            path,
        )
        .await
    }
}

/// Writes the messages and consumers of a scan to a new file, with the configuration and state that the server reported.
pub(super) async fn rewrite(
    archive: Archive,
    scan: Scan,
    config: &Value,
    state: &Value,
    method: BackupMethod,
    path: PathBuf,
) -> Result<ReceivedArchive> {
    let files = BackupFiles {
        archive: Some(archive),
        metadata: Some(Metadata {
            config: config.as_object().cloned().unwrap_or_default(),
            state: state.clone(),
        }),
        ..BackupFiles::default()
    };
    let options = RewriteOptions {
        format: scan.format,
        rename: None,
        config: None,
        file_storage: false,
    };
    let target = path.clone();
    let write = move || -> Result<_> {
        let source = RewriteSource::new(&files, scan, &options, None)?;
        let written = source.write_file(options.format, &target, None)?;
        Ok((written, source.state))
    };
    let ((scan, sha256, bytes), state) = run_blocking(write).await??;
    let invalid = |error: serde_json::Error| BackupError::io("writing", &path)(error.into());
    let state = serde_json::to_value(state).map_err(invalid)?;
    Ok(ReceivedArchive {
        decoded_state: serde_json::from_value(state.clone()).map_err(invalid)?,
        config: config.clone(),
        method,
        path,
        bytes,
        sha256,
        scan,
        state,
    })
}

/// Removes the deliveries of messages that are not kept, as the server does when it removes a message.
fn forget_removed(consumer: &mut Consumer, kept: &Sequences) {
    let state = &mut consumer.state;
    let had_pending = !state.pending.is_empty();
    state.pending.retain(|sequence, _| kept.contains(*sequence));
    (state.redelivered).retain(|sequence, _| kept.contains(*sequence));
    if had_pending && state.pending.is_empty() {
        state.ack_floor = state.delivered;
    }
}
