//! Records that losses were intended, in each place that has backups.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use glob::Pattern;
use lifeboat_repository::internal::{Acceptance, PruneOptions, Repository};

use crate::command::Failure;
use crate::command::report_files::write_atomically;
use crate::command::saved::is_any_repository;
use crate::ui;
use lifeboat_engine::internal::continuity::is_same_consumer;
use lifeboat_engine::internal::losses::{Absence, Confirmation, ConfirmationFile, is_named};
use lifeboat_model::internal::Origin;
use lifeboat_triage::internal::audit::{SavedAccount, SystemAudit, SystemBackups};

/// The names that the user accepts, and what was recorded for them.
pub(crate) struct Recorder<'a> {
    patterns: &'a [Pattern],
    directories: Vec<&'a PathBuf>,
    /// The patterns that have named no finding so far.
    unused: Vec<&'a Pattern>,
    /// The name of each stream or consumer, with what it lacks.
    pub(super) accepted: Vec<(String, String)>,
    /// The findings that no backup dates, so that no record can limit them.
    pub(super) refused: BTreeSet<String>,
}

pub(crate) struct AuditedAccount<'a> {
    pub(crate) name: Option<&'a str>,
    pub(crate) origin: Origin,
    pub(crate) saved: &'a SavedAccount,
}

impl<'a> Recorder<'a> {
    pub(crate) fn new(patterns: &'a [Pattern], backups: &'a [PathBuf]) -> Self {
        Self {
            patterns,
            directories: backups
                .iter()
                .filter(|path| !is_any_repository(path))
                .collect(),
            unused: patterns.iter().collect(),
            accepted: Vec::new(),
            refused: BTreeSet::new(),
        }
    }

    pub(crate) async fn record_system(
        &mut self,
        audit: &mut SystemAudit,
        backups: &SystemBackups,
        system: &Origin,
    ) -> Result<(), Failure> {
        for (name, account) in &mut audit.accounts {
            if let Some(saved) = backups.accounts.get(&account.id) {
                let mut origin = system.clone();
                origin.account = Some(account.id.clone());
                let audited = AuditedAccount {
                    name: Some(name),
                    origin,
                    saved,
                };
                self.record(&audited, &mut account.absences).await?;
            }
        }
        Ok(())
    }

    /// Records the absences that the patterns name, and removes them from the findings.
    pub(crate) async fn record(
        &mut self,
        account: &AuditedAccount<'_>,
        absences: &mut Vec<Absence>,
    ) -> Result<(), Failure> {
        let is_named =
            |absence: &Absence, patterns: &[Pattern]| absence.is_dismissed(account.name, patterns);
        self.unused.retain(|pattern| {
            let patterns = std::slice::from_ref(*pattern);
            account.named_incidents(absences, patterns).is_empty()
                && !absences.iter().any(|absence| is_named(absence, patterns))
        });

        let incidents = account.named_incidents(absences, self.patterns);
        let is_recordable = |absence: &Absence| absence.backup().is_some();
        let accepted = Vec::from_iter(absences.extract_if(.., |absence| {
            is_named(absence, self.patterns) && is_recordable(absence)
        }));
        let refused = absences
            .iter()
            .filter(|absence| is_named(absence, self.patterns));
        self.refused
            .extend(refused.map(|absence| account.label(absence)));
        if accepted.is_empty() && incidents.is_empty() {
            return Ok(());
        }

        let confirmations = accepted
            .iter()
            .filter_map(|absence| absence.confirmation(&account.origin));
        let confirmations: Vec<_> = confirmations.collect();
        for directory in self
            .directories
            .iter()
            .filter(|_| !confirmations.is_empty())
        {
            add_to_directory(directory, confirmations.clone())?;
        }
        Box::pin(account.add_to_repositories(&accepted, &incidents)).await?;
        let losses = accepted.iter();
        self.accepted
            .extend(losses.map(|absence| (account.label(absence), absence.summary())));
        // A restored stream has no finding, although no point has closed its incident yet.
        for (stream, consumer) in &incidents {
            if accepted.iter().all(|absence| absence.stream != *stream) {
                let label = account.label_of(stream, consumer.as_deref());
                self.accepted
                    .push((label, String::from("its incident is closed")));
            }
        }
        Ok(())
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        self.accepted
            .iter()
            .map(|(name, what)| format!("accepted: {name}: {what}"))
    }

    /// Warns of each name for which nothing was recorded, such as a mistyped one.
    pub(crate) fn warn(&self) {
        for pattern in &self.unused {
            ui::status(&format!(
                "warning: {pattern} has no effect, because no stream or consumer of this name lacks anything"
            ));
        }
        for name in &self.refused {
            ui::status(&format!(
                "warning: {name} is not accepted, because it has no usable backup; move its damaged backups elsewhere, or pass --accept to audit and triage"
            ));
        }
    }
}

impl AuditedAccount<'_> {
    fn label(&self, absence: &Absence) -> String {
        self.label_of(&absence.stream, absence.consumer.as_deref())
    }

    fn label_of(&self, stream: &str, consumer: Option<&str>) -> String {
        let parts: Vec<_> = [self.name, Some(stream), consumer]
            .into_iter()
            .flatten()
            .collect();
        parts.join("/")
    }

    /// Returns the parts of open incidents that the patterns name. Only a finding has the name of a consumer in an encrypted repository.
    fn named_incidents(
        &self,
        absences: &[Absence],
        patterns: &[Pattern],
    ) -> Vec<(String, Option<String>)> {
        let named = self.saved.incidents.iter().filter(|(stream, consumer)| {
            let alike = absences.iter().filter(|absence| absence.stream == *stream);
            let found = alike
                .filter_map(|absence| absence.consumer.as_deref())
                .find(|name| {
                    consumer
                        .as_ref()
                        .is_some_and(|consumer| is_same_consumer(consumer, name))
                });
            is_named(self.name, stream, found.or(consumer.as_deref()), patterns)
        });
        named.cloned().collect()
    }

    async fn add_to_repositories(
        &self,
        absences: &[Absence],
        incidents: &[(String, Option<String>)],
    ) -> Result<(), Failure> {
        for location in self.saved.newest_points.keys() {
            let mut acceptance = Acceptance::default();
            acceptance.incidents = incidents.to_vec();
            let losses = absences
                .iter()
                .filter_map(|absence| absence.confirmation_in_repository(&self.origin));
            acceptance.losses.extend(losses);
            add_to_repository(location, acceptance).await?;
        }
        Ok(())
    }
}

pub(crate) fn add_to_directory(directory: &Path, added: Vec<Confirmation>) -> Result<(), Failure> {
    let mut file = ConfirmationFile::read(directory)?;
    file.confirmed.extend(added);
    let written = write_atomically(
        &ConfirmationFile::path(directory),
        &serde_json::to_string_pretty(&file)?,
    );
    written.map_err(|failure| {
        let text = format!(
            "{failure}; if the backups are read-only, pass --accept to audit and triage instead"
        );
        Failure::new(failure.exit, text)
    })
}

pub(crate) async fn add_to_repository(
    location: &Path,
    acceptance: Acceptance,
) -> Result<(), Failure> {
    let mut options = PruneOptions::default();
    options.acceptance = Some(acceptance);
    let repository = Repository::open(&location.to_string_lossy()).await?;
    for incident in repository.prune(&options).await?.forgotten {
        ui::status(&format!("closed incident: {incident}"));
    }
    Ok(())
}
