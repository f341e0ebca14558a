//! The backup that a command reads: a directory, or a point of a repository, which is exported first.

mod exported;

use std::path::{Path, PathBuf};

use lifeboat_repository::internal::{Purpose, Scratch, SystemExport};
use serde_json::Value;
use time::OffsetDateTime;
use time::macros::format_description;

use super::Failure;
use super::repo_place::{StreamPlace, SystemPlace};
use crate::cli::FromRepo;
use crate::environment::DrillServers;
use crate::exit::Exit;
use crate::report::system_point_json;
use crate::ui;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{NameFilter, SystemFilter};

pub(super) use exported::{Exported, export_system, work_directory};

/// An ordinary backup. An exported one is removed when this is dropped.
pub(super) struct Source {
    pub(super) path: PathBuf,
    exported: Option<Exported>,
    system: Option<SystemExport>,
    scratch: Option<Scratch>,
    /// Whether the path is that of one stream in an exported account.
    is_stream: bool,
}

impl Source {
    /// Opens the backup of an account for a restore.
    pub(super) async fn of_account(
        directory: Option<&Path>,
        from: &FromRepo,
        names: &NameFilter,
    ) -> Result<Self, Failure> {
        Self::of_account_for(Purpose::Restore, directory, from, names).await
    }

    pub(super) async fn of_account_for(
        purpose: Purpose,
        directory: Option<&Path>,
        from: &FromRepo,
        names: &NameFilter,
    ) -> Result<Self, Failure> {
        if from.repo.is_none() {
            if from.at.is_some() || !from.identity.is_empty() || from.work_dir.is_some() {
                return Err(Failure::new(
                    Exit::Usage,
                    "--at, --identity and --work-dir require --repo",
                ));
            }
            let path = directory.map(Path::to_owned).unwrap_or_default();
            return Ok(Self {
                path,
                exported: None,
                system: None,
                scratch: None,
                is_stream: false,
            });
        }
        Self::of_point(purpose, from, None, names).await
    }

    async fn of_point(
        purpose: Purpose,
        from: &FromRepo,
        system: Option<&SystemPlace>,
        names: &NameFilter,
    ) -> Result<Self, Failure> {
        let scratch = Scratch::for_transient_backups(&work_directory(from.work_dir.as_deref()))?;
        let path = scratch.path().join("point");
        let exported = Exported::write(purpose, from, system, names, &path).await?;
        if exported.export.streams.is_empty() {
            let text = format!(
                "point {} has no streams; `lifeboat repo list` shows the earlier points",
                exported.number
            );
            return Err(Failure::new(Exit::Usage, text));
        }
        let exported = Some(exported);
        Ok(Self {
            path,
            exported,
            system: None,
            scratch: Some(scratch),
            is_stream: false,
        })
    }

    /// Opens the backup of a system for a restore.
    pub(super) async fn of_system(
        directory: Option<&Path>,
        from: &FromRepo,
        filter: &SystemFilter,
    ) -> Result<Self, Failure> {
        Self::of_system_for(Purpose::Restore, directory, from, filter).await
    }

    pub(super) async fn of_system_for(
        purpose: Purpose,
        directory: Option<&Path>,
        from: &FromRepo,
        filter: &SystemFilter,
    ) -> Result<Self, Failure> {
        if from.repo.is_none() {
            return Self::of_account(directory, from, &filter.streams).await;
        }
        let scratch = Scratch::for_transient_backups(&work_directory(from.work_dir.as_deref()))?;
        let path = scratch.path().join("point");
        let system = Some(export_system(purpose, from, filter, &path).await?);
        Ok(Self {
            path,
            exported: None,
            system,
            scratch: Some(scratch),
            is_stream: false,
        })
    }

    /// Opens the backup of a stream for a restore. With a repository, `argument` is the name of the stream.
    pub(super) async fn of_stream(argument: &Path, from: &FromRepo) -> Result<Self, Failure> {
        Self::of_stream_for(Purpose::Restore, argument, from).await
    }

    pub(super) async fn of_stream_for(
        purpose: Purpose,
        argument: &Path,
        from: &FromRepo,
    ) -> Result<Self, Failure> {
        if from.repo.is_none() {
            return Self::of_account(Some(argument), from, &NameFilter::default()).await;
        }
        let location = from.repo.as_deref().unwrap_or_default();
        let place = StreamPlace::find(location, &argument.to_string_lossy(), from.at).await?;
        let from = FromRepo {
            repo: Some(place.location),
            ..from.clone()
        };
        let names = only_stream(&place.stream)?;
        let mut source = Self::of_point(purpose, &from, place.system.as_ref(), &names).await?;
        source.path.push(place.stream);
        source.is_stream = true;
        Ok(source)
    }

    /// Returns what a point lacks, as far as the files at the path do not record that.
    pub(super) fn findings(&self) -> Findings {
        let of_account = self
            .exported
            .iter()
            .flat_map(|exported| &exported.export.missing);
        let of_system = self.system.iter().flat_map(|system| &system.missing);
        let unrecorded = of_account.chain(of_system).filter(|finding| {
            finding.topic == topics::UNSELECTED_STREAM
                || (self.is_stream && finding.topic == topics::OUTDATED_STREAM)
        });
        unrecorded.cloned().collect()
    }

    /// Returns the findings of the source, and what the running streams lack too. Call it before they are changed.
    pub(super) async fn findings_beside(
        &self,
        connection: &Connection,
    ) -> Result<Findings, Failure> {
        let mut findings = self.findings();
        if let Some(exported) = &self.exported {
            findings.extend(exported.find_later_messages(connection).await?);
        }
        Ok(findings)
    }

    /// Returns the ack floor that the point of a single stream has recorded for a consumer.
    pub(super) fn recorded_floor(&self, consumer: &str) -> Option<u64> {
        let stream = self.exported.as_ref()?.export.streams.values().next()?;
        stream.content.ack_floor(consumer)
    }

    /// Prints which moment each stream gets: as a part of the result of a dry run, or else before the restore.
    pub(super) fn announce(&self, is_result: bool) -> Result<(), Failure> {
        match &self.exported {
            Some(exported) if is_result => ui::print(&exported.text())?,
            Some(exported) => exported.text().lines().for_each(ui::status),
            None => {}
        }
        Ok(())
    }

    /// Adds the point to the JSON object of a result.
    pub(super) fn add_to(&self, mut result: Value) -> Value {
        if let Some(exported) = &self.exported {
            result["point"] = exported.json();
        } else if let Some(system) = &self.system {
            result["point"] = system_point_json(&system.point);
        }
        result
    }

    /// Returns where a replaced stream is saved. By default that is next to the backup, but an exported one is temporary.
    pub(super) fn keep_old(&self, chosen: Option<&Path>) -> Option<PathBuf> {
        if chosen.is_some() || self.scratch.is_none() {
            return chosen.map(Path::to_owned);
        }
        let format =
            format_description!("[year][month][day]-[hour][minute][second].[subsecond digits:3]");
        let now = OffsetDateTime::now_utc().format(format).unwrap_or_default();
        std::path::absolute(lasting_directory().join(format!("lifeboat-replaced-{now}"))).ok()
    }

    /// Names a directory for the user. That of an exported point is about to be removed.
    pub(super) fn lasting_name(&self, directory: &Path) -> PathBuf {
        let scratch = self.scratch.as_ref();
        if scratch.is_some_and(|scratch| directory.starts_with(scratch.path())) {
            return PathBuf::from("the restore point");
        }
        directory.to_owned()
    }

    /// Returns the exit code of a command that has used this backup.
    pub(super) fn exit(&self, exit: Exit) -> Exit {
        let is_damaged = (self.exported.as_ref()).is_some_and(|one| !one.export.damaged.is_empty());
        let is_damaged = is_damaged || self.system.as_ref().is_some_and(|one| one.is_damaged);
        match is_damaged && matches!(exit, Exit::Done | Exit::Incomplete) {
            true => Exit::Damaged,
            false => exit,
        }
    }
}

/// Returns where a command leaves files for the user. The script of a confined drill may not write to its current directory.
pub(super) fn lasting_directory() -> PathBuf {
    DrillServers::writable_directory().unwrap_or_else(|| PathBuf::from("."))
}

/// Returns the filter that selects one stream.
pub(super) fn only_stream(stream: &str) -> Result<NameFilter, Failure> {
    let pattern = glob::Pattern::new(&glob::Pattern::escape(stream));
    Ok(NameFilter {
        include: vec![pattern.map_err(|error| Failure::new(Exit::Usage, error))?],
        exclude: Vec::new(),
    })
}
