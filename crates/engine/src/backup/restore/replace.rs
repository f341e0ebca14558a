//! Replaces a stream. The old stream is backed up before it is deleted, and restored if the new one fails.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use time::OffsetDateTime;
use time::macros::format_description;

use super::proof::ChunkProbe;
use super::upload_source::UploadSource;
use crate::backup::compare::compare_replicas::Comparison;
use crate::backup::delete_stream::{DELETE_TIMEOUT, delete_stream};
use crate::backup::error::{BackupError, Result};

use crate::backup::plan::existing::kept_stream::MergedRestore;
use crate::backup::plan::existing::removal::MergedStreams;
use crate::backup::plan::lost_streams::NO_LONGER_EMPTY;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::preservation::UpstreamState;
use crate::backup::restore_job::RestoreJob;
use crate::backup::restore_marker::has_marker;
use crate::backup::save::backup_stream::back_up_replaced;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::subject_guard::{SavedStreams, SubjectGuard, withdrawn_subjects};
use crate::copies::UpstreamName;
use lifeboat_archive::internal::offline::REPLACED_INFIX;
use lifeboat_archive::internal::offline::{
    AccountFiles, Staging, SystemFiles, mark_replaced, set_saved_config,
};
use lifeboat_client::internal::{absolute, option_words};
use lifeboat_model::internal::finding::Findings;

/// Number of attempts to restore the backup if another client keeps creating the stream.
const MAX_ATTEMPTS: u32 = 5;

/// What a restore has done.
pub struct Execution {
    pub comparison: Comparison,
    /// Where the replaced stream is saved.
    pub replaced_backup: Option<PathBuf>,
    /// The plan with the newer messages that were kept.
    pub(super) changed_plan: Option<RestorePlan>,
}

/// The stream that has the name after a failed replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Occupant {
    /// The old stream, which could not be deleted.
    Old,
    /// The stream of an unfinished restore. Clients can't publish to it.
    Partial,
    /// A stream that clients can use.
    Active,
    /// There is no stream, or no response.
    Unknown,
}

impl RestoreJob<'_> {
    /// Replaces a stream. Afterwards either the backup or the old stream is in service. If neither worked, the
    /// error contains the command that restores the old stream.
    pub async fn replace(&self) -> Result<Execution> {
        let stream = &self.plan.stream;
        // This may take long, so it happens while clients can still publish.
        let source = self.run(UploadSource::prepare(self)).await?;
        self.take_turn().await?;
        let chunk_probe = self.prove_way_back().await?;
        if self.plan.has_placeholder {
            // It can have other subjects than the stream.
            SubjectGuard::adopt(self.connection, stream)
                .release()
                .await?;
        }
        let directory = match &self.options.keep_old {
            Some(directory) => directory.clone(),
            None => path_next_to(&self.backup.files.path, stream),
        };
        let mut directories = self.plan.newer.saved_streams.clone();
        directories.push(directory.clone());
        let saved = SavedStreams {
            directories: &directories,
            is_for_merge: self.plan.newer.keeps_stream,
        };
        let guard = SubjectGuard::begin(self.connection, stream, saved).await?;
        let preparing = async {
            let merged = self.save_old(&guard, &directory, chunk_probe).await?;
            let source = match &merged {
                Some(merged) => UploadSource::prepare(&self.with_merged(Some(merged))).await?,
                None => source,
            };
            Ok((merged, source))
        };
        let (merged, source) = match self.run(preparing).await {
            Ok(prepared) => prepared,
            Err(error) => {
                guard.undo().await?;
                return Err(error);
            }
        };
        let command = self.way_back_command(&directory);
        self.progress.note(&format!(
            "replacing {stream}; if this process is killed, restore the existing stream with {command}"
        ));
        if let Err(error) = self.detach_queues(&guard).await {
            guard.undo().await?;
            fs::remove_dir_all(&directory).map_err(BackupError::io("removing", &directory))?;
            return Err(error);
        }
        let job = self.with_merged(merged.as_ref());
        match job.delete_and_upload(source, &guard).await {
            Ok(comparison) => Ok(Execution {
                comparison,
                replaced_backup: Some(directory),
                changed_plan: merged.as_ref().map(|merged| merged.plan.clone()),
            }),
            Err(failure) => Err(self.restore_old(directory, failure, &guard).await),
        }
    }

    /// The way back meets the same copies and upstreams as the replacement, so it needs the same allowances.
    fn way_back_command(&self, directory: &Path) -> String {
        let mut words = vec![absolute(directory)];
        for allowance in &self.options.allowances.0 {
            words.extend(option_words("--allow", &allowance.to_string()));
        }
        self.connection
            .command_line("restore stream --if-exists replace", &words)
    }

    /// A queue removes each job that a source has copied, also one that arrives between the last check and the deletion. So the
    /// old stream loses these sources, and is then checked once more. A mirror can't get its upstream back, and keeps it.
    async fn detach_queues(&self, guard: &SubjectGuard<'_>) -> Result<()> {
        let reads_queue = |source: &Value| {
            UpstreamName::of(source)
                .is_some_and(|name| self.plan.queues.contains_key(&name.header_key()))
        };
        guard.withdraw_sources(reads_queue).await?;
        match self.plan.find_jobs_taken_since(self.connection).await {
            Some(obstacle) => Err(self.refuse_deletion(&obstacle)),
            None => Ok(()),
        }
    }

    fn refuse_deletion(&self, obstacle: &str) -> BackupError {
        BackupError::NotRestorable {
            stream: self.plan.stream.clone(),
            reasons: format!("the existing stream is not replaced, because {obstacle}"),
        }
    }

    async fn delete_and_upload(
        &self,
        mut source: UploadSource,
        guard: &SubjectGuard<'_>,
    ) -> Result<Comparison> {
        // A stream that another client creates in the meantime is only deleted if clients cannot publish to it.
        let retries = !guard.lets_clients_publish();
        let mut attempts = 0;
        loop {
            attempts += 1;
            delete_stream(self.connection, &self.plan.stream, DELETE_TIMEOUT).await?;
            match self.upload(source, Some(guard)).await {
                Err(BackupError::StreamExists { .. }) if retries && attempts < MAX_ATTEMPTS => {
                    source = UploadSource::prepare(self).await?;
                }
                result => return result,
            }
        }
    }

    /// Backs up the old stream, and takes its newer messages if the plan keeps them.
    async fn save_old(
        &self,
        guard: &SubjectGuard<'_>,
        directory: &Path,
        chunk_probe: ChunkProbe,
    ) -> Result<Option<MergedRestore>> {
        let stream = &self.plan.stream;
        Staging::check_target(directory)?;
        self.progress.note(&format!(
            "saving the existing stream {stream} to {}",
            directory.display()
        ));
        let missing = back_up_replaced(self.connection, stream, directory).await?;
        set_saved_config(directory, &guard.config)?;
        // The mark is set before the stream is deleted. Audits ignore such backups, whatever happens next.
        mark_replaced(directory, true)?;

        let checked = async {
            self.plan.check_unchanged(&guard.config)?;
            let merged = self.merge_newer(Some(directory)).await?;
            self.check_removal(directory, merged.as_ref()).await?;
            self.check_deletion(&missing, chunk_probe).await?;
            Ok(merged)
        }
        .await;
        if checked.is_err() {
            fs::remove_dir_all(directory).map_err(BackupError::io("removing", directory))?;
        }
        checked
    }

    /// Checks that the replacement takes nothing from the `saved` stream that the user has not accepted.
    async fn check_removal(&self, saved: &Path, merged: Option<&MergedRestore>) -> Result<()> {
        let objection = if let Some(merged) = merged {
            let streams = MergedStreams {
                saved,
                backup: self.backup,
                merged: &merged.backup,
                upstreams: UpstreamState::Final,
            };
            let removal = merged.plan.find_removal(self.connection, streams).await?;
            self.plan.object_to(&removal)
        } else if self.plan.newer.requires_empty {
            let messages = StreamBackup::open_unhashed(saved).await?.scan.live;
            (!messages.is_empty()).then(|| String::from(NO_LONGER_EMPTY))
        } else {
            None
        };
        objection.map_or(Ok(()), |objection| Err(self.refuse_deletion(&objection)))
    }

    /// Checks that the old stream may be deleted, given what its backup lacks.
    async fn check_deletion(&self, missing: &Findings, chunk_probe: ChunkProbe) -> Result<()> {
        // The backup can have taken hours.
        self.probe_requests(chunk_probe).await?;

        let obstacle = match missing.is_empty() {
            true => self.plan.find_jobs_taken_since(self.connection).await,
            false => Some(format!(
                "it cannot be backed up completely: {}",
                missing.sentences().join("; ")
            )),
        };
        match obstacle {
            Some(obstacle) => Err(self.refuse_deletion(&obstacle)),
            None => Ok(()),
        }
    }

    /// Restores the old stream after a failure. Returns the failure and what happened to the old stream.
    async fn restore_old(
        &self,
        directory: PathBuf,
        failure: BackupError,
        guard: &SubjectGuard<'_>,
    ) -> BackupError {
        let occupant = self.find_occupant(&failure, guard).await;
        let is_compared = matches!(failure, BackupError::MarkerNotRemoved { .. });
        let outcome = match occupant {
            Occupant::Active if is_compared || failure.is_comparison_incomplete() => {
                format!("the old stream is saved in {}", directory.display())
            }
            // The lost update can still take effect, and clients would then publish to the new stream.
            _ if is_compared => format!(
                "to get the old stream back instead, restore it with {}",
                self.way_back_command(&directory)
            ),
            Occupant::Old | Occupant::Partial | Occupant::Active | Occupant::Unknown => {
                self.progress
                    .note(&format!("{failure}; restoring the old stream"));
                let returned = self.return_to_old(occupant, &directory, guard).await;
                let occupant = self.find_occupant(&failure, guard).await;
                self.describe_return(returned, occupant, &directory)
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

    async fn find_occupant(&self, failure: &BackupError, guard: &SubjectGuard<'_>) -> Occupant {
        let Ok(info) = self.connection.stream_info(&self.plan.stream).await else {
            return Occupant::Unknown;
        };
        // A mirror has no subjects to withdraw, and a restored stream can have the creation time of the old one.
        let is_undeleted = matches!(failure, BackupError::StreamStillExists { .. })
            && info.created == guard.created;
        if has_marker(&info.config) {
            Occupant::Partial
        } else if is_undeleted || withdrawn_subjects(&info.config).is_some() {
            Occupant::Old
        } else {
            Occupant::Active
        }
    }

    /// Puts the old stream back into service. Returns how it differs from what it was, in sentences.
    async fn return_to_old(
        &self,
        occupant: Occupant,
        directory: &Path,
        guard: &SubjectGuard<'_>,
    ) -> Result<Vec<String>> {
        if occupant == Occupant::Partial {
            delete_stream(self.connection, &self.plan.stream, DELETE_TIMEOUT).await?;
        }
        let differences = if occupant == Occupant::Old {
            guard.undo().await?;
            Vec::new()
        } else {
            self.put_back(directory, guard).await?
        };
        mark_replaced(directory, false)?;
        Ok(differences)
    }

    fn describe_return(
        &self,
        returned: Result<Vec<String>>,
        occupant: Occupant,
        directory: &Path,
    ) -> String {
        match returned {
            Ok(differences) if differences.is_empty() => {
                String::from("the old stream is back in service")
            }
            Ok(differences) => format!(
                "the old stream is back in service with all its messages, but {}; it is saved as it was in {}",
                differences.join(", and "),
                directory.display()
            ),
            Err(error) if error.is_comparison_incomplete() && occupant == Occupant::Active => {
                format!(
                    "the old stream was sent back ({error}); it is saved in {}",
                    directory.display()
                )
            }
            Err(error) => format!(
                "the old stream could not be restored either ({error}); restore it with {}",
                self.way_back_command(directory)
            ),
        }
    }
}

fn is_recorded_account(directory: &Path) -> bool {
    AccountFiles::open(directory).is_ok_and(|files| files.record.is_some())
}

/// Returns an unused path next to a backup, named after the stream and the current time. The path is never inside
/// the backup of an account or a system, where it would count as a part of that backup, and be deleted with it.
pub fn path_next_to(backup: &Path, stream: &str) -> PathBuf {
    let format = format_description!("[year][month][day]-[hour][minute][second]");
    let now = OffsetDateTime::now_utc().format(format).unwrap_or_default();
    let name = format!("{stream}{REPLACED_INFIX}{now}");
    let neighbor = match backup.parent() {
        Some(account) if is_recorded_account(account) => account,
        Some(_) | None => backup,
    };
    let system = neighbor
        .parent()
        .filter(|parent| parent.file_name().is_some() && SystemFiles::open(parent).is_ok());
    let neighbor = system.unwrap_or(neighbor);
    // Two replacements may happen within a second.
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    let mut names = [name.clone()].into_iter().chain(numbered);
    let path = names.find_map(|name| {
        let path = neighbor.with_file_name(name);
        (!path.exists()).then_some(path)
    });
    path.unwrap_or_else(|| neighbor.with_file_name(&name))
}
