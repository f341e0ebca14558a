//! Records backups and restores, by which the checkers know what may be lost.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::{Map, Value};

use super::background_transfers::TransferResult;
use super::context::DrillContext;
use super::progress_checker::ProgressChecker;
use super::step_error::{Outcome, failed, not_run};
use super::workload::Publisher;
use crate::history::{ClientEvent, Event};
use lifeboat_archive::internal::Consumer;
use lifeboat_archive::internal::offline::{BackupFiles, MessageFilter, read_messages};
use lifeboat_engine::internal::backup::{BackupSummary, Overrides, RestoreOptions, RestoreSummary};
use lifeboat_model::internal::finding::{Allowances, topics};
use lifeboat_spec::internal::ExistingStream;

impl DrillContext<'_> {
    /// Waits for a transfer in the background, and records its result.
    pub(crate) async fn finish_transfer(&self, backup: &str, within: Duration) -> Outcome {
        let transfer = self.backups.take_transfer(backup)?;
        match transfer.finish(within).await? {
            TransferResult::BackedUp(summary) => {
                if summary.attempts > 1 {
                    self.note(format!("the backup needed {} attempts", summary.attempts));
                }
                self.record_backup(backup, &BTreeSet::new(), &summary).await
            }
            TransferResult::Restored(summary) => {
                self.record_restore(backup, &summary);
                Ok(())
            }
        }
    }

    /// Records a backup. `missing` are the consumers that it is known to lack.
    pub(crate) async fn record_backup(
        &self,
        name: &str,
        missing: &BTreeSet<&str>,
        summary: &BackupSummary,
    ) -> Outcome {
        let manifest = &summary.manifest;
        for lack in &summary.missing {
            self.note(lack.to_string());
        }
        self.note(format!(
            "{} messages up to sequence {}, {} bytes, {}",
            manifest.messages, manifest.last_sequence, manifest.archive_bytes, manifest.format
        ));
        let unsaved: BTreeSet<&str> = summary
            .unsaved_consumers
            .iter()
            .map(String::as_str)
            .collect();
        if unsaved != *missing {
            return Err(failed(format!(
                "the backup lacks {}, expected {}",
                consumer_names(&unsaved),
                consumer_names(missing)
            )));
        }
        self.backups
            .add(name, &manifest.stream, summary.directory.clone());
        self.record(Event::BackupFinished {
            stream: manifest.stream.clone(),
            backup: name.to_owned(),
            messages: manifest.messages,
            last_sequence: manifest.last_sequence,
            consumers: summary.consumers.iter().map(Consumer::position).collect(),
        });
        let stream = manifest.stream.clone();
        if self.publisher(&stream).is_ok_and(Publisher::has_batches) {
            let directory = summary.directory.clone();
            let read = lifeboat_wait::spawn_blocking(move || batched_messages(&directory));
            let (backup, messages) = (name.to_owned(), read.await.map_err(not_run)??);
            let what = ClientEvent::BackupRead { backup, messages };
            self.record(Event::Client { stream, what });
        }
        Ok(())
    }

    /// Adds what a transfer reported, such as a retry, to the history of the drill.
    pub(crate) fn record_notes(&self, progress: &ProgressChecker) {
        for note in progress.take_notes() {
            self.note(note);
        }
    }

    /// Notes how often a transfer reported its progress, or returns why the progress was wrong.
    pub(crate) fn check_progress(&self, is_required: bool, progress: &ProgressChecker) -> Outcome {
        if is_required {
            let updates = progress.finish()?;
            self.note(format!("the progress was reported {updates} times"));
        }
        Ok(())
    }

    /// Records that a restore starts: from now on consumers may deliver restored messages. It sets `fields` of the
    /// configuration.
    pub(crate) fn record_restore_start(
        &self,
        stream: &str,
        backup: &str,
        fields: Map<String, Value>,
    ) {
        self.follow_change(stream, &fields);
        self.intent.lock().begin_restore(stream, backup, fields);
        self.record(Event::RestoreStarted {
            stream: stream.to_owned(),
            backup: backup.to_owned(),
        });
    }

    pub(crate) fn record_restore(&self, backup: &str, summary: &RestoreSummary) {
        self.note(format!(
            "{} messages and {} consumers restored and compared in {:.1?}",
            summary.messages, summary.consumers, summary.elapsed
        ));
        let stream = summary.stream.clone();
        self.intent.lock().end_restore(&stream, summary.skipped);
        self.record(Event::RestoreFinished {
            stream: stream.clone(),
            backup: backup.to_owned(),
        });
        self.record(Event::Recovered { stream });
    }
}

/// Returns the ids and sequences of the messages of atomic batches in a backup.
fn batched_messages(directory: &Path) -> Outcome<Vec<(String, u64)>> {
    let (backup, mut found) = (BackupFiles::open(directory).map_err(failed)?, Vec::new());
    let read = read_messages(&backup, &MessageFilter::default(), None, &mut |message| {
        let id = message
            .header("Nats-Batch-Id")
            .and(message.header("Nats-Msg-Id"));
        found.extend(id.map(|id| (id.to_owned(), message.sequence)));
        Ok(())
    });
    read.map(|_| found).map_err(failed)
}

fn consumer_names(names: &BTreeSet<&str>) -> String {
    if names.is_empty() {
        return String::from("no consumer");
    }
    let names: Vec<&str> = names.iter().copied().collect();
    format!("consumers {}", names.join(", "))
}

/// The options of a restore with another number of replicas and other fields of the configuration.
pub(crate) fn restore_options(
    replicas: Option<u64>,
    config: Map<String, Value>,
    if_exists: ExistingStream,
) -> RestoreOptions {
    RestoreOptions {
        overrides: Overrides {
            replicas: replicas.and_then(|replicas| usize::try_from(replicas).ok()),
            set: config.into_iter().collect(),
            ..Overrides::default()
        },
        if_exists: if_exists.into(),
        // A drill shows what these harms do, and its checkers judge the result.
        allowances: Allowances::of(&[
            topics::OTHER_ACCOUNT,
            topics::HARMED_COPIES,
            topics::UNFITTING_COPY,
            topics::SILENT_UPSTREAM,
            topics::ALL_EXPIRED,
        ]),
        ..RestoreOptions::default()
    }
}
