//! Reads the backups and repositories that audits and triages compare with the streams.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_repository::internal::{
    Hold, Identities, Incident, Moment, Repository, RepositoryError, StreamAtPoint, is_bucket,
};

use super::Failure;
use super::offline::run_with_progress;
use super::repo_place::{location_of, open_system};
use lifeboat_archive::internal::files::{is_repository, is_system_repository};
use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_engine::internal::backup::for_each_account;
use lifeboat_engine::internal::losses::{
    Backup, BackupContent, BackupFlaw, Confirmation, ConfirmationFile, RejectedBackup,
    find_backups_of,
};
use lifeboat_model::internal::finding::{Finding, topics};
use lifeboat_model::internal::{Identity, NameFilter, Origin};
use lifeboat_triage::internal::audit::{SavedAccount, SystemBackups};

const LATE: &str = "it was not read in time; raise --time-limit";

/// The places with backups.
pub(super) struct Sources {
    directories: Vec<PathBuf>,
    repositories: Vec<String>,
    /// The keys that open the requests in encrypted repositories.
    identities: Identities,
    no_progress: bool,
}

pub(super) fn is_any_repository(path: &Path) -> bool {
    let location = path.to_string_lossy();
    is_bucket(&location)
        || location.starts_with("file://")
        || is_repository(path)
        || is_system_repository(path)
}

fn read_confirmations(directories: &[PathBuf]) -> Result<Vec<Confirmation>, OfflineError> {
    let mut confirmations = Vec::new();
    for directory in directories {
        confirmations.extend(ConfirmationFile::read(directory)?.confirmed);
    }
    Ok(confirmations)
}

impl Sources {
    /// Returns nothing if there are none.
    pub(super) fn new(backups: &[PathBuf], repo: &[String], no_progress: bool) -> Option<Self> {
        let (repositories, directories): (Vec<_>, Vec<_>) = backups
            .iter()
            .cloned()
            .partition(|path| is_any_repository(path));
        let repositories = repositories
            .iter()
            .map(|path| path.display().to_string())
            .chain(repo.to_vec())
            .collect();
        (!backups.is_empty() || !repo.is_empty()).then_some(Self {
            directories,
            repositories,
            identities: Identities::default(),
            no_progress,
        })
    }

    /// Returns the directories alone, if there are repositories too.
    pub(super) fn only_directories(&self) -> Option<Self> {
        Self::new(&self.directories, &[], self.no_progress)
            .filter(|_| !self.repositories.is_empty())
    }

    pub(super) fn with_identities(self, identities: Identities) -> Self {
        Self { identities, ..self }
    }

    pub(super) async fn read_account(
        self,
        origin: Origin,
        names: &NameFilter,
    ) -> Result<SavedAccount, Failure> {
        let (selected, account, mut saved) =
            (names.clone(), origin.clone(), SavedAccount::default());
        let find = move |on_read| {
            let found = find_backups_of(&account, &self.directories, &selected, Some(&on_read))?;
            read_confirmations(&self.directories).map(|confirmations| (found, confirmations))
        };
        let (found, confirmations) =
            run_with_progress("reading backups", self.no_progress, find).await?;
        saved.found = found;
        for location in &self.repositories {
            let location = &Box::pin(location_of(location, &origin)).await?;
            Box::pin(add_repository(
                &mut saved,
                location,
                &self.identities,
                &origin,
                names,
            ))
            .await?;
        }
        saved.found.apply_confirmations(
            &origin,
            &[confirmations, saved.confirmations.clone()].concat(),
        );
        Ok(saved)
    }

    /// Reads the backups of all accounts. With a time limit, a repository that fails is only named.
    pub(super) async fn read_system(
        self,
        origin: Origin,
        within: Option<Duration>,
    ) -> Result<SystemBackups, Failure> {
        let (system, began) = (origin.clone(), tokio::time::Instant::now());
        let share = within.map(|time| time / 5 * 4);
        let find = move |on_read| {
            let mut backups = SystemBackups::find(&system, &self.directories, share, on_read)?;
            // A damaged file must not stop a triage.
            let confirmations = read_confirmations(&self.directories)
                .map_err(|error| backups.ignored.push(error.to_string()));
            Ok::<_, OfflineError>((backups, confirmations.unwrap_or_default()))
        };
        let finding = run_with_progress("reading backups", self.no_progress, find);
        // A network file system can block a read forever.
        let (mut backups, confirmations) =
            tokio::time::timeout(within.unwrap_or(Duration::MAX), finding)
                .await
                .unwrap_or_else(|_| {
                    let mut none = SystemBackups::default();
                    none.ignored
                        .push(format!("the directory of --backups: {LATE}"));
                    Ok((none, Vec::new()))
                })?;
        for location in &self.repositories {
            let adding = Box::pin(add_accounts(
                &mut backups,
                location,
                &self.identities,
                &origin,
            ));
            let reason = match within {
                None => adding.await.map(|()| None)?,
                Some(time) => match tokio::time::timeout_at(began + time, adding).await {
                    Ok(added) => added.err().map(|failure| failure.to_string()),
                    Err(_) => Some(String::from(LATE)),
                },
            };
            backups
                .ignored
                .extend(reason.map(|reason| format!("repository {location}: {reason}")));
        }
        let mut account = origin;
        for (id, saved) in &mut backups.accounts {
            account.account = Some(id.clone());
            saved.found.apply_confirmations(&account, &confirmations);
            saved
                .found
                .apply_confirmations(&account, &saved.confirmations);
        }
        Ok(backups)
    }
}

/// Adds the repository of a system, or of one of its accounts.
async fn add_accounts(
    backups: &mut SystemBackups,
    location: &str,
    identities: &Identities,
    system: &Origin,
) -> Result<(), Failure> {
    let all = &NameFilter::default();
    let accounts = match Repository::open(location).await {
        Err(RepositoryError::OfSystem(_)) => {
            let repository = open_system(location).await?;
            let point = repository.choose(None).await?;
            backups.add_system(
                system,
                location.into(),
                Some(point.number),
                point.record.clone(),
            );
            Vec::from_iter(
                repository
                    .accounts(&point)
                    .into_iter()
                    .map(|(id, _, own)| (id.to_owned(), own)),
            )
        }
        opened => {
            let id = opened?
                .catalog()
                .await?
                .choose(Some(Moment::Latest), all)
                .await?
                .owner()
                .account
                .clone();
            backups.ignored.extend(
                id.is_none()
                    .then(|| format!("repository {location} does not name its account")),
            );
            Vec::from_iter(id.map(|id| (id, location.to_owned())))
        }
    };
    let reads = for_each_account(accounts.into_iter().map(|(id, own)| {
        let (mut saved, mut origin) = (
            backups.accounts.get(&id).cloned().unwrap_or_default(),
            system.clone(),
        );
        origin.account = Some(id.clone());
        async move {
            add_repository(&mut saved, &own, identities, &origin, all)
                .await
                .map(|()| (id, saved))
        }
    }));
    for read in reads.await {
        let read = read.map_err(|failure| backups.ignored.push(failure.to_string()));
        backups.accounts.extend(read);
    }
    backups.reject_absent(location.as_ref());
    Ok(())
}

fn reject(
    saved: &mut SavedAccount,
    location: &str,
    stream: Option<String>,
    error: &RepositoryError,
) {
    saved.found.backups.rejected.push(RejectedBackup {
        path: location.into(),
        stream,
        flaw: BackupFlaw::Unusable,
        reason: error.to_string(),
    });
}

/// Adds the streams of the newest point. The point before each open incident counts as an earlier backup.
async fn add_repository(
    saved: &mut SavedAccount,
    location: &str,
    identities: &Identities,
    account: &Origin,
    names: &NameFilter,
) -> Result<(), Failure> {
    let repository = Repository::open(location).await?;
    let catalog = repository.catalog().await?;
    let point = match catalog.choose(Some(Moment::Latest), names).await {
        Err(error @ (RepositoryError::Damaged { .. } | RepositoryError::InvalidInput(_))) => {
            reject(saved, location, None, &error);
            return Ok(());
        }
        point => point?,
    };
    let identity = point.origin.compare(account);
    if point.owner().compare(account) == Identity::Another {
        saved.found.other_accounts.insert(point.owner().to_string());
        return Ok(());
    }
    saved.newest_points.insert(location.into(), point.number);
    saved.confirmations.extend(catalog.confirmations().cloned());
    (saved.encrypted).extend(repository.is_encrypted().then(|| location.into()));
    let holds = catalog.largest_holds(&point);
    saved.holds.extend(describe_holds(&holds, location));
    let mut incidents = catalog.incidents().await?;
    incidents.retain(|one| names.matches(&one.stream));
    let add = |saved: &mut SavedAccount,
               name: &str,
               stream: Result<StreamAtPoint, _>,
               at,
               next: Option<&Incident>| match stream {
        Ok(stream) => {
            let backup = backup_of(&stream, location);
            let mut content = BackupContent::new(stream.content, identity);
            if let Some(incident) = next {
                content =
                    content.with_incident(backup.taken_at, incident.to_recorded_loss(identities));
            }
            saved.add_point(name, backup, content, at);
        }
        Err(error) => reject(saved, location, Some(name.to_owned()), &error),
    };
    let streams = repository.streams(&point).await?.into_iter();
    for (name, stream) in streams.filter(|(name, _)| names.matches(name)) {
        let at = incidents
            .iter()
            .any(|one| one.stream == name)
            .then(|| String::from("latest"));
        add(saved, &name, stream, at, None);
    }
    saved.incidents.extend(incidents.iter().flat_map(names_of));
    // `last-good` goes back to the first incident of a stream, which can be one that was recovered from long ago.
    let firsts = catalog.incidents_to_undo(names).await?;
    incidents.sort_by_key(|one| std::cmp::Reverse(one.point));
    let (incidents, skipped): (Vec<_>, Vec<_>) = incidents.into_iter().partition(is_needed());
    for incident in &incidents {
        let at = moment_before(incident, &firsts);
        let before = async {
            repository
                .stream(
                    &catalog.point(incident.point_before).await?,
                    &incident.stream,
                )
                .await
        };
        if let Some(stream) = before.await.transpose() {
            add(saved, &incident.stream, stream, Some(at), Some(incident));
        }
    }
    for incident in &skipped {
        saved.add_older_incident(&incident.stream, incident.accidents(identities));
    }
    Ok(())
}

/// Returns the value of `--at` for the state before an incident.
fn moment_before(incident: &Incident, firsts: &[Incident]) -> String {
    if incident.is_severe() && firsts.contains(incident) {
        String::from("last-good")
    } else {
        incident.point_before.to_string()
    }
}

/// Selects the severe incidents, and the first few others of each stream, with and without lost messages. A stream can have one
/// at every point.
fn is_needed() -> impl FnMut(&Incident) -> bool {
    const MOST_OTHERS: usize = 3;
    let mut others = BTreeMap::<_, usize>::new();
    move |incident| {
        let key = (incident.stream.clone(), incident.lost_messages > 0);
        let seen = others.entry(key).or_default();
        *seen += usize::from(!incident.is_severe());
        incident.is_severe() || *seen <= MOST_OTHERS
    }
}

fn describe_holds(holds: &[Hold], location: &str) -> Option<String> {
    let points: Vec<_> = holds.iter().map(ToString::to_string).collect();
    (!points.is_empty()).then(|| format!("{} of {location}", points.join(", ")))
}

fn backup_of(stream: &StreamAtPoint, location: &str) -> Backup {
    let missing = stream
        .is_incomplete
        .then(|| Finding::new(topics::INCOMPLETE_BACKUP, "it lacks messages or consumers"));
    Backup {
        path: location.into(),
        taken_at: stream.read_until,
        messages: stream.messages,
        last_sequence: stream.last_sequence,
        missing: missing.into_iter().collect(),
    }
}

/// Returns the names under which `lifeboat accept` closes the parts of an incident.
fn names_of(incident: &Incident) -> impl Iterator<Item = (String, Option<String>)> {
    let consumers = incident.lost_consumers.iter().cloned().map(Some);
    let parts = consumers.chain(incident.has_lost_messages().then_some(None));
    parts.map(|consumer| (incident.stream.clone(), consumer))
}
