//! Replaces a stream. The old stream is backed up before it is deleted, and restored if the new one fails.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value;
use time::OffsetDateTime;
use time::macros::format_description;

use super::upload_source::UploadSource;
use crate::backup::compare::compare_replicas::Comparison;
use crate::backup::delete_stream::{DELETE_TIMEOUT, delete_stream};
use crate::backup::error::{BackupError, Result};
use crate::backup::options::BackupOptions;
use crate::backup::restore_job::RestoreJob;
use crate::backup::restore_marker::{UNFINISHED, has_marker};
use crate::backup::save::backup_stream::back_up_stream;
use crate::backup::subject_guard::{SubjectGuard, withdrawn_subjects};
use lifeboat_archive::offline::{AccountFiles, Staging, mark_replaced, set_saved_config};

/// Number of attempts to restore the backup if another client keeps creating the stream.
const MAX_ATTEMPTS: u32 = 5;

impl RestoreJob<'_> {
    /// Replaces a stream. Afterwards either the backup or the old stream is in service. If neither worked, the
    /// error contains the command that restores the old stream. Returns the directory where the old stream is
    /// saved.
    pub(crate) async fn replace(&self) -> Result<(Comparison, PathBuf)> {
        let stream = &self.plan.stream;
        // This may take long, so it happens while clients can still publish.
        let mut source = self.run(UploadSource::prepare(self)).await?;
        self.take_turn().await?;
        let guard = SubjectGuard::begin(self.connection, stream).await?;
        let directory = match self.run(self.save_old(&guard)).await {
            Ok(directory) => directory,
            Err(error) => {
                guard.undo().await?;
                return Err(error);
            }
        };
        let command = self.connection.restore_command(&directory);
        self.progress.note(&format!(
            "replacing {stream}; if this process is killed, restore the existing stream with {command}"
        ));
        // A stream that another client creates in the meantime is only deleted if clients cannot publish to it.
        let retries = !guard.lets_clients_publish();
        let mut attempts = 0;
        let failure = loop {
            attempts += 1;
            let deleted = delete_stream(self.connection, stream, DELETE_TIMEOUT).await;
            let restored = match deleted {
                Ok(()) => self.upload(source, Some(&guard)).await,
                Err(error) => Err(error),
            };
            match restored {
                Ok(comparison) => return Ok((comparison, directory)),
                Err(BackupError::StreamExists { .. }) if retries && attempts < MAX_ATTEMPTS => {
                    match UploadSource::prepare(self).await {
                        Ok(prepared) => source = prepared,
                        Err(error) => break error,
                    }
                }
                Err(error) => break error,
            }
        };
        Err(self.restore_old(directory, failure, &guard).await)
    }

    /// Backs up the old stream. Returns the directory.
    async fn save_old(&self, guard: &SubjectGuard<'_>) -> Result<PathBuf> {
        let stream = &self.plan.stream;
        let directory = match &self.options.keep_old {
            Some(directory) => directory.clone(),
            None => path_next_to(&self.backup.files.path, stream),
        };
        Staging::check_target(&directory)?;
        self.progress.note(&format!(
            "saving the existing stream {stream} to {}",
            directory.display()
        ));
        let options = BackupOptions::default();
        let progress = Arc::new(());
        let saved = back_up_stream(self.connection, stream, &directory, options, progress);
        let mut missing = saved.await?.missing;
        // Such a stream is saved as it is, and a replacement is one way to finish its restore.
        missing.retain(|part| !part.ends_with(UNFINISHED));
        let obstacle = match missing.is_empty() {
            true => self.plan.find_jobs_taken_since(self.connection).await,
            false => Some(format!(
                "it cannot be backed up completely: {}",
                missing.join("; ")
            )),
        };
        if let Some(obstacle) = obstacle {
            fs::remove_dir_all(&directory).map_err(BackupError::io("removing", &directory))?;
            return Err(BackupError::NotRestorable {
                stream: stream.clone(),
                reasons: format!("the existing stream is not replaced, because {obstacle}"),
            });
        }
        set_saved_config(&directory, &guard.config)?;
        // The mark is set before the stream is deleted. Audits ignore such backups, whatever happens next.
        mark_replaced(&directory, true)?;
        Ok(directory)
    }

    /// Restores the old stream after a failure. Returns the failure and what happened to the old stream.
    async fn restore_old(
        &self,
        directory: PathBuf,
        failure: BackupError,
        guard: &SubjectGuard<'_>,
    ) -> BackupError {
        let existing = self.connection.stream_info(&self.plan.stream).await.ok();
        let config = existing.map_or(Value::Null, |info| info.config);
        let is_marked = has_marker(&config);
        let has_subjects = withdrawn_subjects(&config).is_none();
        let is_backup_in_service = matches!(failure, BackupError::MarkerNotRemoved { .. })
            || (failure.is_comparison_incomplete()
                && config.is_object()
                && !is_marked
                && has_subjects);
        let outcome = if is_backup_in_service {
            format!("the old stream is saved in {}", directory.display())
        } else {
            self.progress
                .note(&format!("{failure}; restoring the old stream"));
            let restored = async {
                if is_marked {
                    // Clients could not publish to this stream.
                    delete_stream(self.connection, &self.plan.stream, DELETE_TIMEOUT).await?;
                }
                let differences = if is_marked || has_subjects {
                    self.put_back(&directory, guard).await?
                } else {
                    // The old stream still exists, because it could not be deleted.
                    guard.undo().await?;
                    Vec::new()
                };
                mark_replaced(&directory, false)?;
                Ok::<_, BackupError>(differences)
            };
            match restored.await {
                Ok(differences) if differences.is_empty() => {
                    String::from("the old stream is back in service")
                }
                Ok(differences) => format!(
                    "the old stream is back in service with all its messages, but {}; it is saved as it was in {}",
                    differences.join(", and "),
                    directory.display()
                ),
                // The stream is there, and its next step is in the error.
                Err(error) if error.is_comparison_incomplete() => format!(
                    "the old stream was sent back ({error}); it is saved in {}",
                    directory.display()
                ),
                Err(error) => format!(
                    "the old stream could not be restored either ({error}); restore it with {}",
                    self.connection.restore_command(&directory)
                ),
            }
        };
        // The placeholder must not keep the subjects, whichever stream exists now.
        let outcome = match guard.release().await {
            Ok(()) => outcome,
            Err(error) => format!("{outcome}; {error}"),
        };
        BackupError::ReplaceFailed {
            failure: Box::new(failure),
            outcome,
        }
    }
}

fn is_recorded_account(directory: &Path) -> bool {
    AccountFiles::open(directory).is_ok_and(|files| files.record.is_some())
}

/// Returns an unused path next to a backup, named after the stream and the current time. The path is never inside
/// the backup of an account, where it would count as one of its streams.
pub(crate) fn path_next_to(backup: &Path, stream: &str) -> PathBuf {
    let format = format_description!("[year][month][day]-[hour][minute][second]");
    let now = OffsetDateTime::now_utc().format(format).unwrap_or_default();
    let name = format!("{stream}-replaced-{now}");
    let neighbor = match backup.parent() {
        Some(account) if is_recorded_account(account) => account,
        Some(_) | None => backup,
    };
    // Two replacements may happen within a second.
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    let mut names = [name.clone()].into_iter().chain(numbered);
    let path = names.find_map(|name| {
        let path = neighbor.with_file_name(name);
        (!path.exists()).then_some(path)
    });
    path.unwrap_or_else(|| neighbor.with_file_name(&name))
}
