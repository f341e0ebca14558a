//! `audit --confirm`: records that deletions were intended, in each place that has backups.

use std::collections::BTreeSet;
use std::path::Path;

use glob::Pattern;
use lifeboat_repository::{PruneOptions, Repository};

use crate::cli::Audit;
use crate::command::Failure;
use crate::command::repo_source::only_stream;
use crate::command::report_files::write_atomically;
use crate::command::saved::is_any_repository;
use crate::ui;
use lifeboat_archive::model::Origin;
use lifeboat_engine::audit::{Absence, ConfirmationFile, SavedAccount};

pub(super) struct AuditedAccount<'a> {
    /// Only the audit of all accounts names them.
    pub(super) name: Option<&'a str>,
    pub(super) origin: Origin,
    pub(super) saved: &'a SavedAccount,
}

impl AuditedAccount<'_> {
    /// Records the absences that `--confirm` names, and removes them from the findings.
    pub(super) async fn confirm(
        &self,
        absences: &mut Vec<Absence>,
        options: &Audit,
    ) -> Result<(), Failure> {
        let confirmed: Vec<_> = absences
            .extract_if(.., |absence| {
                absence.has_stream_among(self.name, &options.confirm) && self.is_recorded(absence)
            })
            .collect();
        for directory in options
            .backups
            .iter()
            .filter(|path| !is_any_repository(path))
        {
            self.add_to_directory(directory, &confirmed)?;
        }
        let streams: BTreeSet<_> = confirmed.iter().map(|absence| &absence.stream).collect();
        for stream in streams {
            self.close_incidents(stream).await?;
        }
        for absence in confirmed
            .iter()
            .filter(|absence| absence.backup().is_some())
        {
            ui::status(&format!(
                "confirmed: {}: {}",
                self.label(&absence.stream),
                absence.summary()
            ));
        }
        for absence in absences
            .iter()
            .filter(|absence| absence.has_stream_among(self.name, &options.confirm))
        {
            ui::status(&format!(
                "warning: {} is not confirmed, because its repository has not recorded the change; repeat this after the next point",
                self.label(&absence.stream)
            ));
        }
        Ok(())
    }

    fn label(&self, stream: &str) -> String {
        self.name.map_or_else(
            || stream.to_owned(),
            |account| format!("{account}/{stream}"),
        )
    }

    /// What the newest point of a repository still has becomes an incident only with the next point.
    fn is_recorded(&self, absence: &Absence) -> bool {
        absence
            .backup()
            .is_none_or(|backup| !self.saved.newest_points.contains_key(&backup.path))
    }

    fn add_to_directory(&self, directory: &Path, absences: &[Absence]) -> Result<(), Failure> {
        let added: Vec<_> = absences
            .iter()
            .filter_map(|absence| absence.confirmation(&self.origin))
            .collect();
        if added.is_empty() {
            return Ok(());
        }
        let mut file = ConfirmationFile::read(directory)?;
        file.confirmed.extend(added);
        write_atomically(
            &ConfirmationFile::path(directory),
            &serde_json::to_string_pretty(&file)?,
        )
    }

    async fn close_incidents(&self, stream: &str) -> Result<(), Failure> {
        let names = only_stream(stream)?;
        let mut options = PruneOptions::default();
        options.forget = Some(names);
        // A hold is no finding, so the user has not confirmed its removal.
        options.keeps_holds = true;
        for location in self.saved.newest_points.keys() {
            let repository = Repository::open(&location.to_string_lossy()).await?;
            let incidents = repository.catalog().await?.incidents().await?;
            if incidents.iter().any(|incident| incident.stream == stream) {
                for incident in Box::pin(repository.prune(&options)).await?.forgotten {
                    ui::status(&format!("closed incident: {incident}"));
                }
            }
        }
        Ok(())
    }
}

/// Warns of each pattern of `--confirm` that names no finding, such as a mistyped name.
pub(super) fn warn_of_unused_patterns(options: &Audit, has_finding: impl Fn(&[Pattern]) -> bool) {
    for pattern in &options.confirm {
        if !has_finding(std::slice::from_ref(pattern)) {
            ui::status(&format!(
                "warning: --confirm {pattern} has no effect, because no stream of this name lacks anything"
            ));
        }
    }
}

/// Says how to end the findings about deletions for good.
pub(super) fn suggest_confirmation(options: &Audit) {
    if options.confirm.is_empty() && !options.output.json {
        ui::status(
            "note: if a deletion was intended, repeat this command once with --confirm STREAM",
        );
    }
}
