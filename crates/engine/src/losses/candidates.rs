//! Chooses the newest usable backup of each stream. It is read completely and assessed with the code of `verify`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use super::backups::{
    AccountBackups, Backup, BackupContent, BackupFlaw, Candidate, RejectedBackup,
};
use super::pair::MAX_EARLIER_READS;
use super::predecessors::find_uncontinued;
use crate::backup::Baseline;
use lifeboat_archive::internal::offline::{BackupFiles, assess};
use lifeboat_archive::internal::{Level, ReadCallback};
use lifeboat_model::internal::continuity::{Sighting, find_other_history};
use lifeboat_model::internal::{Identity, NameFilter, Origin};

pub(super) const SALVAGE: &str = "`lifeboat salvage` saves its intact messages";

/// The result of a search.
#[derive(Default)]
pub struct Candidates {
    pub(super) sealed: Vec<Candidate>,
    pub rejected: Vec<RejectedBackup>,
}

/// How archives are read.
#[derive(Clone, Copy)]
pub struct Reading<'a> {
    /// It has to fail after the deadline.
    pub on_read: Option<&'a ReadCallback>,
    /// From this time on, outlines stand in for their archives.
    pub deadline: Option<Instant>,
}

impl Reading<'_> {
    /// Returns the content of a backup unless the time is up, and records what it lacks. The error says why it is unusable.
    fn read(self, backup: &mut Backup) -> Result<Option<Baseline>, String> {
        let is_late = || self.deadline.is_some_and(|end| end <= Instant::now());
        if is_late() {
            return Ok(None);
        }
        let files = BackupFiles::open(&backup.path).map_err(|error| error.to_string())?;
        let assessed = assess(&files, Level::Content, self.on_read);
        if is_late() {
            return Ok(None);
        }
        let assessment = assessed.map_err(|error| error.to_string())?;
        if let Some(damage) = assessment.defects.first_damage() {
            return Err(format!("{damage}; {SALVAGE}"));
        }
        let readable = assessment.defects.check();
        readable.map_err(|error| error.to_string())?;
        backup.missing = assessment.missing();
        Ok(Some(Baseline::of_backup(
            &files,
            assessment.scan.unwrap_or_default(),
            &assessment.consumers,
        )))
    }
}

/// Replaces the outlines of recent backups with gaps, and of buckets. Only their archives show what a rollback has changed, and
/// whether a bucket is smaller because of a compaction. An audit has no deadline, and looks for no rollbacks.
pub fn read_earlier_gaps(found: &mut AccountBackups, reading: Reading<'_>) {
    let due = found.contents.values_mut().flat_map(|one| {
        let messages = one.baseline.live().len();
        let earlier = one.earlier.iter_mut().enumerate();
        earlier.filter(move |(index, (backup, outline))| {
            let is_recent = *index < MAX_EARLIER_READS;
            (outline.hides_markers() && (is_recent || backup.messages > messages))
                || (is_recent && outline.hides_rollbacks() && reading.deadline.is_some())
        })
    });
    for (index, (backup, outline)) in due {
        match reading.read(backup) {
            Ok(Some(read)) if index < MAX_EARLIER_READS => *outline = read,
            // Only the keys of recent backups are compared.
            Ok(Some(read)) => *outline = read.without_keys(),
            Ok(None) | Err(_) => found.unread += 1,
        }
    }
}

impl Candidates {
    /// Returns the path of each backup that is sealed, or should be.
    pub fn paths(&self) -> Vec<&Path> {
        let rejected = self
            .rejected
            .iter()
            .filter(|one| matches!(one.flaw, BackupFlaw::Unusable | BackupFlaw::Unsealed));
        let usable = self.sealed.iter().map(|one| &*one.backup.path);
        usable.chain(rejected.map(|one| &*one.path)).collect()
    }

    /// Chooses the newest usable backup of each selected stream.
    pub fn choose(
        mut self,
        account: &Origin,
        names: &NameFilter,
        reading: Reading<'_>,
    ) -> AccountBackups {
        let (mut found, mut streams) = (AccountBackups::default(), BTreeMap::<_, Vec<_>>::new());
        self.rejected.retain(|one| {
            one.stream
                .as_ref()
                .is_none_or(|stream| names.matches(stream))
        });
        found.backups.rejected = self.rejected;
        found.of_earlier_cluster = find_uncontinued(&self.sealed, account);
        found
            .of_earlier_cluster
            .retain(|stream, _| names.matches(stream));
        for one in self
            .sealed
            .into_iter()
            .filter(|one| names.matches(&one.stream))
        {
            streams.entry(one.stream.clone()).or_default().push(one);
        }
        for mut backups in streams.into_values() {
            backups.sort_by_key(|one| one.backup.taken_at);
            add_newest(&mut found, backups, account, reading);
        }
        found
    }
}

/// The backups are those of one stream, the oldest first.
fn add_newest(
    found: &mut AccountBackups,
    mut backups: Vec<Candidate>,
    account: &Origin,
    reading: Reading<'_>,
) {
    while let Some(mut newest) = backups.pop() {
        let identity = newest.origin.compare(account);
        if identity == Identity::Another {
            found.other_accounts.insert(newest.origin.to_string());
            continue;
        }
        let read = match reading.read(&mut newest.backup) {
            Ok(read) => read,
            // An older backup may still be usable.
            Err(reason) => {
                found.backups.rejected.push(RejectedBackup {
                    path: newest.backup.path,
                    stream: Some(newest.stream),
                    flaw: BackupFlaw::Unusable,
                    reason,
                });
                continue;
            }
        };
        found.unread += usize::from(read.is_none());
        backups.retain(|one| one.origin.compare(account) != Identity::Another);

        backups.retain(|one| one.backup.messages > 0);
        let orphan = find_orphan(&backups, &newest);
        let earlier = backups
            .into_iter()
            .rev()
            .map(|candidate| (candidate.backup, candidate.outline));
        let mut earlier = Vec::from_iter(earlier);
        // Clients allow TTLs for every bucket, and an outline can't tell a purge from their work.
        let larger = earlier
            .iter_mut()
            .find(|(one, _)| one.messages / 2 >= newest.backup.messages);
        if let Some((backup, outline)) = larger.filter(|(_, outline)| outline.may_have_ttls()) {
            match reading.read(backup) {
                Ok(Some(read)) => *outline = read,
                Ok(None) | Err(_) => found.unread += 1,
            }
        }
        let content = BackupContent {
            orphan,
            earlier,
            ..BackupContent::new(read.unwrap_or(newest.outline), identity)
        };
        found.contents.insert(newest.stream.clone(), content);
        found.backups.newest.insert(newest.stream, newest.backup);
        return;
    }
}

/// Returns the newest of the `earlier` backups whose history has ended. The last later backup with evidence decides: limits
/// and workers soon remove the messages that show it.
fn find_orphan(earlier: &[Candidate], newest: &Candidate) -> Option<(Backup, Sighting)> {
    let candidates = earlier.iter().chain([newest]);
    let sightings: Vec<_> = candidates
        .map(|candidate| candidate.outline.sighting())
        .collect();
    (0..earlier.len()).rev().find_map(|index| {
        let saved = &sightings[index];
        let has_parted = |later| find_other_history(saved, later).is_some();
        let mut later = sightings[index + 1..].iter().rev();
        let decisive = later.find(|later| {
            has_parted(*later) || later.counts.first_sequence <= saved.counts.last_sequence
        })?;
        has_parted(decisive).then(|| (earlier[index].backup.clone(), saved.clone()))
    })
}
