//! Names the backup of a stream, for the commands of a plan and for the tally.

use super::commands::{Commands, is_directory, pin};
use super::evidence::{BackupPlace, Evidence};
use super::finding::Finding;
use super::stream::Stream;
use super::task::Invocation;
use crate::audit::Backup;
use crate::copies::StreamKey;
use crate::jetstream::{absolute, option_words};

impl Commands<'_> {
    pub(super) fn evidence_of(self, key: &StreamKey, finding: &Finding) -> Evidence {
        let seen = self.situation.seen(key);
        let stream = Stream {
            situation: self.situation,
            options: self.options,
            undecided: &[],
            key,
        };
        // A backup can have what the salvaged disks lack.
        let beside_disks = finding.salvaged_disks().and_then(|_| stream.best_backup());
        let backup = (finding.backup.as_ref())
            .or(finding.evidence.as_ref())
            .or(beside_disks);
        let has_login = self.situation.logins.contains_key(&key.account);
        Evidence {
            account_id: key.account.clone(),
            exists: seen.is_some(),
            is_mirror: seen.is_some_and(|seen| seen.info.mirror.is_some()),
            has_copy: self.has_copy(key),
            parted_upstream: (stream.parted_upstream()).map(|key| self.situation.label(&key)),
            backup: backup.map(|backup| self.place_of(key, backup, self.moment_of(key, backup))),
            login: has_login.then(|| self.in_account(&key.account, Invocation::new(&[], &[]))),
        }
    }

    /// Returns the value of `--at` for a backup of a single stream.
    pub(super) fn moment_of(&self, key: &StreamKey, backup: &Backup) -> &str {
        self.options.moment_of(key, backup).unwrap_or("latest")
    }

    pub(super) fn place_of(self, key: &StreamKey, backup: &Backup, at: &str) -> BackupPlace {
        let path = &backup.path;
        if is_directory(path) {
            return BackupPlace {
                location: absolute(path).into(),
                at: None,
                words: vec![absolute(path)],
            };
        }
        let backups = self.options.backups.as_ref();
        let newest =
            backups.and_then(|all| all.accounts.get(&key.account)?.newest_points.get(path));
        let at = pin(at, newest.copied());
        let words = [
            vec![key.name.clone()],
            option_words("--repo", &path.to_string_lossy()),
            option_words("--at", &at),
            self.identity_for(path),
        ];
        BackupPlace {
            location: path.clone(),
            at: Some(at),
            words: words.concat(),
        }
    }
}
