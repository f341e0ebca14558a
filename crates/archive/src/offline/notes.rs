//! The notes of a backup: what its users should know, although nothing is missing. They are part of the manifest, so
//! that every command shows the same ones.

use std::path::Path;

use super::account::AccountFiles;
use super::account_streams::open_streams;
use super::backup_files::BackupFiles;
use super::consumers::SaveReason;
use super::edit::Edit;
use super::manifest::{BackupMethod, Manifest};
use super::of_drill::find_backup_of_drill;
use super::system_files::SystemFiles;
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{Origin, RemovalRules, count};

impl BackupFiles {
    /// Returns the notes of the backup. A backup without a manifest has one only if it was edited.
    pub fn notes(&self) -> Findings {
        let Some(manifest) = &self.manifest else {
            let note = |edit: &Edit| Finding::new(topics::BACKUP_REMARK, edit.describe());
            return self.edit().iter().map(note).collect();
        };
        match &manifest.notes {
            Some(notes) => notes.clone(),
            None => self.notes_of_version_1(manifest),
        }
    }

    /// Returns the account of the stream. That of earlier releases and other tools is unknown.
    pub fn origin(&self) -> Origin {
        let origin = self.manifest.as_ref().map(|manifest| &manifest.origin);
        origin.cloned().unwrap_or_default()
    }

    /// Returns [`Manifest::start_sequence`].
    pub fn start_sequence(&self) -> Option<u64> {
        self.manifest.as_ref()?.start_sequence
    }

    /// Whether a salvage has written it.
    pub fn is_salvage(&self) -> bool {
        let manifest = self.manifest.as_ref();
        manifest.is_some_and(|manifest| manifest.salvage.is_some())
    }

    /// Returns the sequences that a salvage has found in no source intact, without an unknown end.
    pub fn damaged_sequences(&self) -> lifeboat_model::internal::Sequences {
        let mut damaged = lifeboat_model::internal::Sequences::new();
        if let Some(manifest) = &self.manifest
            && let Some(record) = &manifest.salvage
        {
            let end = manifest.last_sequence;
            for (first, last) in &record.lost_sequences {
                damaged.insert_range(*first..=last.unwrap_or(end).min(end));
            }
        }
        damaged
    }

    /// Such manifests have no notes, and their backups were not repaired.
    fn notes_of_version_1(&self, manifest: &Manifest) -> Findings {
        let mut notes = manifest.describe();
        let saved = self.saved_consumers.iter();
        let rolled_back = saved.filter(|consumer| consumer.reason == SaveReason::ResetToAckFloor);
        let rolled_back: Vec<&str> = rolled_back.map(|consumer| &*consumer.name).collect();
        if !rolled_back.is_empty() {
            notes.add(topics::BACKUP_REMARK, format!(
                "clusters of 2.15 save consumers at their ack floor: after a restore, {} will receive some \
                 acknowledged messages again",
                rolled_back.join(", ")
            ));
        }
        let rules = self.config().map(RemovalRules::of);
        let has_keys = rules.is_some_and(|rules| rules.limits.per_subject.is_some());
        if manifest.removed_meanwhile > 0 && has_keys {
            let text = "an earlier release made this backup: keys and subjects that were updated meanwhile can be missing";
            notes.add(topics::BACKUP_REMARK, text);
        }
        notes
    }
}

impl Manifest {
    /// Returns the notes that follow from the manifest's fields.
    pub fn describe(&self) -> Findings {
        let mut notes = Findings::default();
        if self.removed_meanwhile > 0 {
            notes.add(
                topics::BACKUP_REMARK,
                format!(
                    "during the backup, clients or limits replaced or removed {} of the stream",
                    count(self.removed_meanwhile, "message")
                ),
            );
        }
        if self.method == BackupMethod::Messages {
            let text = "messages were read one by one, because the server creates no snapshots of memory streams";
            notes.add(topics::BACKUP_REMARK, text);
        }
        notes
    }
}

/// Returns the notes of the backup of a stream, or those of all streams of an account or a system, each after the name of its
/// stream. What can't be opened has no notes: [`verify`](super::verify()) reports why.
pub fn read_notes(path: &Path) -> Findings {
    let mut notes = read_stored_notes(path);
    notes.extend(find_backup_of_drill(path).map(|_| {
        let text = "this is a backup of a drill's cluster; a restore on other servers needs --allow-drill-backup";
        Finding::new(topics::BACKUP_REMARK, text)
    }));
    notes
}

fn read_stored_notes(path: &Path) -> Findings {
    if let Ok(SystemFiles { mut record, .. }) = SystemFiles::open(path) {
        for entry in record.accounts.values() {
            let notes = entry
                .directory
                .iter()
                .flat_map(|name| read_own_notes(&path.join(name)));
            record.notes.extend(notes.map(|mut note| {
                note.text = format!("{}/{note}", entry.name);
                note.of_account(&entry.name)
            }));
        }
        return record.notes;
    }
    read_own_notes(path)
}

fn read_own_notes(path: &Path) -> Findings {
    if !AccountFiles::is_account(path) {
        return BackupFiles::open(path)
            .map_or_else(|_| Findings::default(), |backup| backup.notes());
    }
    let streams = AccountFiles::open(path).and_then(|account| open_streams(&account));
    let mut notes = Findings::default();
    for (name, backup) in streams.map(|(backups, _)| backups).unwrap_or_default() {
        notes.extend(backup.notes().of_stream(&name).prefixed(&name));
    }
    notes
}
