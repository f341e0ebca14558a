//! Reads the backups and repositories that an audit compares with its account.

use std::collections::BTreeMap;

use lifeboat_repository::{Incident, IncidentKind, Moment, Repository, RepositoryError};

use crate::cli::Audit;
use crate::command::Failure;
use crate::command::offline::run_with_progress;
use lifeboat_archive::files::is_repository;
use lifeboat_archive::model::{Identity, NameFilter, Origin};
use lifeboat_engine::audit::{
    Absence, AbsenceKind, AccountBackups, Backup, BackupContent, Facts, Kind, RejectedBackup,
    Severity, find_absences, find_backups_of,
};
use lifeboat_engine::jetstream::Connection;

/// What the backups of an account contain.
pub(crate) struct Saved {
    found: AccountBackups,
    /// The open incidents of its repositories.
    incidents: Vec<Absence>,
}

impl Saved {
    pub(crate) async fn read(
        connection: &Connection,
        options: &Audit,
        names: &NameFilter,
    ) -> Result<Option<Self>, Failure> {
        if options.backups.is_empty() && options.repo.is_empty() {
            return Ok(None);
        }
        let (repositories, directories): (Vec<_>, Vec<_>) =
            (options.backups.iter().cloned()).partition(|path| is_repository(path));
        let repositories = repositories.iter().map(|path| path.display().to_string());
        let origin = connection.account_origin().await?;
        let (selected, account) = (names.clone(), origin.clone());
        let found = run_with_progress(
            "reading backups",
            options.output.no_progress,
            move |on_read| find_backups_of(&account, &directories, &selected, Some(&on_read)),
        );
        let mut saved = Self {
            found: found.await?,
            incidents: Vec::new(),
        };
        for location in repositories.chain(options.repo.clone()) {
            Box::pin(saved.add_repository(&location, &origin, names)).await?;
        }
        Ok(Some(saved))
    }

    /// Adds the backups to the facts, and returns what the account lacks of them.
    pub(crate) async fn compare(
        self,
        connection: &Connection,
        facts: &mut Facts,
        dismissed: &[glob::Pattern],
    ) -> Vec<Absence> {
        for other in &self.found.other_accounts {
            facts.skip_check(format!(
                "the backups of {other}, because this is another account"
            ));
        }
        facts.backups = Some(self.found.backups);
        let mut absences = find_absences(connection, facts, &self.found.contents).await;
        absences.extend(self.incidents);
        absences.retain(|one| {
            let path = (one.consumer.as_ref()).map(|name| format!("{}/{name}", one.stream));
            let mut names = path.iter().chain([&one.stream]);
            !names.any(|name| dismissed.iter().any(|pattern| pattern.matches(name)))
        });
        // Metrics have one series for each.
        let key = |one: &Absence| {
            (
                one.kind,
                one.stream.clone(),
                one.consumer.clone(),
                one.severity,
            )
        };
        let unique: BTreeMap<_, _> = absences
            .into_iter()
            .rev()
            .map(|one| (key(&one), one))
            .collect();
        unique.into_values().collect()
    }

    fn reject(&mut self, location: &str, stream: Option<String>, error: &RepositoryError) {
        self.found.backups.rejected.push(RejectedBackup {
            path: location.into(),
            stream,
            kind: Kind::BackupUnusable,
            reason: error.to_string(),
        });
    }

    /// Adds the streams of the newest point, unless another backup is newer.
    async fn add_repository(
        &mut self,
        location: &str,
        account: &Origin,
        names: &NameFilter,
    ) -> Result<(), Failure> {
        let repository = Repository::open(location).await?;
        let catalog = repository.catalog().await?;
        let point = match catalog.choose(Some(Moment::Latest), names).await {
            Err(error @ (RepositoryError::Damaged { .. } | RepositoryError::InvalidInput(_))) => {
                self.reject(location, None, &error);
                return Ok(());
            }
            point => point?,
        };
        let identity = point.origin.compare(account);
        if point.owner().compare(account) == Identity::Another {
            self.found.other_accounts.insert(point.owner().to_string());
            return Ok(());
        }
        let incidents = catalog.incidents().await?.into_iter();
        let incidents = incidents.filter(|one| names.matches(&one.stream));
        (self.incidents).extend(incidents.map(|one| absence_of(&one, location)));
        let streams = repository.streams(&point).await?.into_iter();
        for (name, stream) in streams.filter(|(name, _)| names.matches(name)) {
            let stream = match stream {
                Ok(stream) => stream,
                Err(error) => {
                    self.reject(location, Some(name), &error);
                    continue;
                }
            };
            let missing =
                (stream.is_incomplete).then(|| String::from("it lacks messages or consumers"));
            let backup = Backup {
                path: location.into(),
                taken_at: stream.at,
                messages: stream.messages,
                last_sequence: stream.last_sequence,
                missing: missing.into_iter().collect(),
            };
            let newest = &mut self.found.backups.newest;
            if newest
                .get(&name)
                .is_none_or(|other| other.taken_at < backup.taken_at)
            {
                newest.insert(name.clone(), backup);
                (self.found.contents).insert(name, BackupContent::new(stream.content, identity));
            }
        }
        Ok(())
    }
}

fn absence_of(incident: &Incident, location: &str) -> Absence {
    let kind = if incident.kind == IncidentKind::Deleted {
        AbsenceKind::StreamGone
    } else if incident.is_severe() || incident.lost_messages > 0 {
        AbsenceKind::MessagesGone
    } else {
        AbsenceKind::ConsumerGone
    };
    let detail =
        format!("{location}: {incident}; `lifeboat repo prune --forget` closes this incident");
    let mut absence = Absence::new(kind, &incident.stream, detail);
    if incident.is_severe() && incident.messages_before > 0 {
        absence.severity = Severity::Critical;
    }
    absence
}
