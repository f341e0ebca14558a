//! The backups of all accounts of a system. Each belongs to the account that its manifest names, wherever it is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use time::OffsetDateTime;

use super::absences::find_absences;
use super::facts::Facts;
use super::unchecked::Unchecked;
use lifeboat_archive::internal::ReadCallback;
use lifeboat_archive::internal::offline::{OfflineError, SystemRecord};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::Baseline;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::{
    Absence, AbsenceKind, AccountBackups, Backup, BackupContent, BackupFlaw, Backups, Confirmation,
    MAX_EARLIER_READS, Reader, Reading, RejectedBackup, Search, UNDECIDED, read_earlier_gaps,
};
use lifeboat_model::internal::accident::Accident;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{Identity, NameFilter, Origin, count, parse_time_ns};

pub(super) const NO_BACKUP: &str = "streams that were lost, because none exists and no backup was found; check the paths of the backups";

/// What the backups and repositories of an account contain.
#[derive(Debug, Clone, Default)]
pub struct SavedAccount {
    /// The backups.
    pub found: AccountBackups,
    /// What the open incidents of its repositories concern: each a stream, alone or with a consumer.
    pub incidents: BTreeSet<(String, Option<String>)>,
    /// The losses that its repositories have recorded as intended.
    pub confirmations: Vec<Confirmation>,
    /// Descriptions of the points that its repositories hold.
    pub holds: Vec<String>,
    /// The number of the newest point of each repository.
    pub newest_points: BTreeMap<PathBuf, u64>,
    /// Those of them that are encrypted.
    pub encrypted: BTreeSet<PathBuf>,
    /// The streams that have open incidents whose points were not added.
    skipped_incidents: BTreeSet<String>,
    /// The value of `--at` for the points of streams with incidents, by stream and time. Any value selects the others.
    pub(crate) moments: BTreeMap<(String, OffsetDateTime), String>,
}

impl SavedAccount {
    /// Adds a stream of a repository's point, which `--at moment` selects.
    pub fn add_point(
        &mut self,
        stream: &str,
        backup: Backup,
        content: BackupContent,
        moment: Option<String>,
    ) {
        self.moments
            .extend(moment.map(|at| ((stream.to_owned(), backup.taken_at), at)));
        let AccountBackups {
            backups, contents, ..
        } = &mut self.found;
        let mut newest = (backup, content);
        if let Some(mut older) = backups.newest.remove(stream).zip(contents.remove(stream)) {
            if newest.0.taken_at <= older.0.taken_at {
                std::mem::swap(&mut newest, &mut older);
            }
            newest.1.add_earlier(older.0, older.1);
        }
        backups.newest.insert(stream.to_owned(), newest.0);
        contents.insert(stream.to_owned(), newest.1);
    }

    /// Adds an open incident whose point before is not read.
    pub fn add_older_incident(&mut self, stream: &str, accidents: Vec<Accident>) {
        self.skipped_incidents.insert(stream.to_owned());
        if let Some(content) = self.found.contents.get_mut(stream) {
            content.older_accidents.extend(accidents);
        }
    }

    /// Forgets the backups that patterns such as `ORDERS@2026-03-01T02:00:00Z` name: those of the stream up to that time.
    pub fn dismiss(&mut self, account: Option<&str>, patterns: &[glob::Pattern]) {
        self.found.dismiss(account, patterns);
    }

    /// Whether none of its streams has a backup.
    pub(super) fn is_empty(&self) -> bool {
        self.found.backups.newest.is_empty() && self.found.dismissed.is_empty()
    }

    /// Adds the backups to the facts, and returns what the account lacks of them.
    pub async fn compare(&self, connection: &Connection, facts: &mut Facts) -> Vec<Absence> {
        if facts.streams.is_empty() && self.is_empty() {
            facts.check_unanswered(NO_BACKUP);
        }
        self.compare_through(Reader::of_login(connection), facts, &NameFilter::default())
            .await
    }

    pub(super) async fn compare_through(
        &self,
        reader: Reader<'_>,
        facts: &mut Facts,
        names: &NameFilter,
    ) -> Vec<Absence> {
        for other in &self.found.other_accounts {
            facts.skip_check(format!(
                "the backups of {other}, because this is another account"
            ));
        }
        if let Some(question) = self.ask_about_earlier_cluster(reader, names) {
            facts.check_unanswered(question);
        }
        for stream in &self.found.dismissed {
            facts.skip_check(format!(
                "what {} has lost, because --accept hides all of its backups",
                reader.label(stream)
            ));
        }
        if !self.holds.is_empty() {
            let what = format!(
                "{UNDECIDED} whether messages were lost after {}",
                self.holds.join("; ")
            );
            facts.unchecked.push(Unchecked::skipped(what).routine());
        }
        if !self.skipped_incidents.is_empty() {
            let streams = self.skipped_incidents.iter();
            facts.unchecked.push(Unchecked::gap_in(
                topics::UNCHECKED_INCIDENT,
                "the older open incidents of these streams, which `lifeboat repo list` shows",
                streams.map(|stream| reader.label(stream)).collect(),
            ));
        }
        let backups = facts.backups.insert(self.found.backups.clone());
        backups.newest.retain(|name, _| names.matches(name));
        backups
            .rejected
            .retain(|one| one.stream.as_ref().is_none_or(|name| names.matches(name)));
        let mut absences = find_absences(reader, facts, &self.found.contents).await;
        // Only the search of a system knows whose a rejected backup is.
        if let Reader::System(_) = reader {
            absences.extend(self.find_unsaved_losses(facts, names));
        }
        // Metrics have one series for each. The largest loss stays.
        absences.sort_by_key(|absence| std::cmp::Reverse(absence.extent));
        let key = |one: &Absence| {
            (
                one.kind,
                one.stream.clone(),
                one.consumer.clone(),
                one.severity,
            )
        };
        let unique = BTreeMap::from_iter(absences.into_iter().rev().map(|one| (key(&one), one)));
        unique.into_values().collect()
    }

    fn ask_about_earlier_cluster(&self, reader: Reader<'_>, names: &NameFilter) -> Option<String> {
        let backups = self.found.of_earlier_cluster.iter();
        let backups: Vec<_> = backups
            .filter(|(stream, _)| names.matches(stream))
            .collect();
        let (_, example) = backups.first()?;
        let streams: Vec<_> = backups
            .iter()
            .map(|(stream, _)| reader.label(stream))
            .collect();
        Some(format!(
            "whether the cluster was renamed and has lost the messages of {}: only backups of another cluster have them, such as \
             {}. Keep those backups. If you have restored them, take a new backup; if they do not belong here, move them elsewhere",
            streams.join(", "),
            example.path.display()
        ))
    }

    /// Finds the streams that are gone, and whose only backups are unusable.
    fn find_unsaved_losses(&self, facts: &Facts, names: &NameFilter) -> Vec<Absence> {
        let Backups { newest, rejected } = &self.found.backups;
        let unusable = rejected
            .iter()
            .filter(|one| one.flaw == BackupFlaw::Unusable);
        let losses = unusable.filter_map(|one| {
            let name = one.stream.as_ref().filter(|name| names.matches(name))?;
            let is_known = newest.contains_key(name)
                || self.found.dismissed.contains(name)
                || facts.streams.iter().any(|own| own.name == *name);
            let detail = format!(
                "the account lacks this stream, and {} can't restore it: {}; if you have deleted it, move that backup elsewhere, or pass --accept",
                one.path.display(),
                one.reason
            );
            (!is_known).then(|| Absence::new(AbsenceKind::StreamGone, name, detail))
        });
        losses.collect()
    }
}

/// The backup or the repository of a system.
#[derive(Debug, Clone)]
pub(crate) struct SavedSystem {
    pub(crate) location: PathBuf,
    /// The number of the newest point, if it is a repository.
    pub(crate) point: Option<u64>,
    pub(crate) record: SystemRecord,
}

/// The backups of a system.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct SystemBackups {
    /// Those of each account, by id.
    pub accounts: BTreeMap<String, SavedAccount>,
    /// What can be a backup of this system and was not used, in sentences.
    pub ignored: Vec<String>,
    /// The oldest comes first.
    pub(crate) systems: Vec<SavedSystem>,
    /// The newest backup of another system, which can be this one under its earlier name.
    pub(crate) foreign_system: Option<SavedSystem>,
    pub(super) dismissed: Vec<glob::Pattern>,
}

impl SystemBackups {
    /// Searches directories for backups of streams, accounts and systems. It lists them for no longer than `within`, the newest
    /// first, and reads archives only in the first half of that time.
    ///
    /// # Errors
    /// When one of the directories can't be read, or has a backup in a newer format.
    pub fn find(
        system: &Origin,
        directories: &[PathBuf],
        within: Option<Duration>,
        on_read: ReadCallback,
    ) -> Result<Self, OfflineError> {
        let [end, deadline] = [1, 2].map(|part| Instant::now().checked_add(within? / part));
        let on_read: ReadCallback =
            Arc::new(
                move |bytes| match deadline.is_some_and(|end| end <= Instant::now()) {
                    true => Err(io::ErrorKind::TimedOut.into()),
                    false => on_read(bytes),
                },
            );
        let (mut search, mut backups) = (Search::until(end).run(directories)?, Self::default());
        backups.ignored.extend(search.unlisted.iter().map(|path| {
            format!("{} and older backups, for lack of time; name only the newest ones, or raise --time-limit", path.display())
        }));
        for (path, record) in std::mem::take(&mut search.systems).into_iter().rev() {
            match record {
                Ok(record) => backups.add_system(system, path, None, record),
                Err(error) if error.is_unsupported() => return Err(error),
                Err(error) => backups.ignored.push(error.to_string()),
            }
        }
        let is_listed = search.unlisted.is_none();
        let reading = Reading {
            on_read: Some(&on_read),
            deadline,
        };
        // The servers of a lost region do not respond, but its streams belong to the system.
        let mut system = system.clone();
        let saved_clusters = backups
            .systems
            .iter()
            .flat_map(|saved| &saved.record.origin.clusters);
        system.clusters.extend(saved_clusters.cloned());
        for (id, search) in search.by_account() {
            let mut origin = system.clone();
            origin.account.clone_from(&id);
            if let Some(id) = id {
                let found = search.choose(&origin, &NameFilter::default(), reading);
                backups.accounts.entry(id).or_default().found = found;
            } else if let paths @ [first, ..] = &search.paths()[..] {
                let (number, first) = (count(paths.len() as u64, "backup"), first.display());
                backups.ignored.push(format!("{number} of an unknown account, such as {first}; use `lifeboat audit --context` for them"));
            }
        }
        // The newest archives come first.
        for account in backups.accounts.values_mut() {
            read_earlier_gaps(&mut account.found, reading);
        }
        let complete = Vec::from_iter(backups.systems.iter().rev().map(|one| one.location.clone()));
        for location in complete.iter().filter(|_| is_listed) {
            backups.reject_absent(location);
        }
        Ok(backups)
    }

    /// Adds the record of a backup or a repository, of this system or of another.
    pub fn add_system(
        &mut self,
        system: &Origin,
        location: PathBuf,
        point: Option<u64>,
        record: SystemRecord,
    ) {
        let saved = SavedSystem {
            location,
            point,
            record,
        };
        let began_ns = |saved: &SavedSystem| parse_time_ns(&saved.record.began_at);
        if saved.record.origin.compare(system) != Identity::Another {
            self.systems.push(saved);
            self.systems.sort_by_key(began_ns);
        } else {
            let candidates = self.foreign_system.take().into_iter().chain([saved]);
            self.foreign_system = candidates.max_by_key(began_ns);
        }
    }

    /// Rejects the streams that the record at a location lists, and of which neither it nor a later backup has a copy. Its
    /// streams have to be added before.
    pub fn reject_absent(&mut self, location: &Path) {
        for system in self.systems.iter().filter(|one| one.location == location) {
            // The times of manifests can be rounded down.
            let began = parse_time_ns(&system.record.began_at).unwrap_or(0) / 1_000_000_000;
            let listed = system.record.accounts.iter();
            for (id, stream) in
                listed.flat_map(|(id, one)| one.streams.iter().map(move |name| (id, name)))
            {
                let Backups { newest, rejected } =
                    &mut self.accounts.entry(id.clone()).or_default().found.backups;
                let is_known = newest
                    .get(stream)
                    .is_some_and(|one| one.taken_at.unix_timestamp() >= began)
                    || rejected.iter().any(|one| {
                        one.stream.as_ref() == Some(stream) && one.flaw == BackupFlaw::Unusable
                    });
                rejected.extend((!is_known).then(|| RejectedBackup {
                    path: location.to_owned(),
                    stream: Some(stream.clone()),
                    flaw: BackupFlaw::Unusable,
                    reason: format!(
                        "it lacks stream {}/{stream}, which was not saved or was removed",
                        system.record.accounts[id].name
                    ),
                }));
            }
        }
    }

    /// Returns the newest backups of a stream, the newest first.
    pub(crate) fn recent<'a>(
        &'a self,
        key: &StreamKey,
    ) -> impl Iterator<Item = (&'a Backup, &'a Baseline)> + use<'a> {
        let saved = self.accounts.get(&key.account).and_then(|one| {
            (one.found.backups.newest.get(&key.name)).zip(one.found.contents.get(&key.name))
        });
        saved.into_iter().flat_map(|(newest, content)| {
            let earlier = content.earlier.iter().take(MAX_EARLIER_READS);
            std::iter::once((newest, &content.baseline)).chain(earlier.map(|(one, own)| (one, own)))
        })
    }

    /// Returns when the newest saved JWT of each account was issued, by id.
    pub(crate) fn jwt_times(&self) -> BTreeMap<String, u64> {
        let mut times = BTreeMap::<_, u64>::new();
        for (id, entry) in self.systems.iter().flat_map(|one| &one.record.accounts) {
            if let Some(issued_at) = entry.jwt_issued_at {
                let newest = times.entry(id.clone()).or_default();
                *newest = issued_at.max(*newest);
            }
        }
        times
    }

    /// Whether the backups show that the system has had no streams. That is unknown if those of other clusters were ignored.
    pub(super) fn shows_unused_system(&self) -> bool {
        let mut accounts = self.accounts.values();
        !self.systems.is_empty() && accounts.all(|saved| saved.found.other_accounts.is_empty())
    }

    /// Whether no stream of this system has a backup.
    pub(crate) fn is_empty(&self) -> bool {
        self.accounts.values().all(SavedAccount::is_empty)
    }
}
