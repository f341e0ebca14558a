//! Names the backup of a stream, for the commands of a plan and for a recovery.

use super::commands::{Commands, is_directory, pin};
use super::evidence::BackupPlace;
use crate::audit::Backup;
use crate::copies::StreamKey;
use crate::jetstream::{absolute, option_words};

impl Commands<'_> {
    /// Returns the value of `--at` for a backup of a single stream.
    pub(super) fn moment_of(&self, key: &StreamKey, backup: &Backup) -> &str {
        self.options.moment_of(key, backup).unwrap_or("latest")
    }

    pub(super) fn place_of(self, key: &StreamKey, backup: &Backup, at: &str) -> BackupPlace {
        let (path, taken_at) = (&backup.path, backup.taken_at_text());
        if is_directory(path) {
            return BackupPlace {
                taken_at,
                ..BackupPlace::of_directory(absolute(path).into())
            };
        }
        let backups = self.options.backups.as_ref();
        let newest =
            backups.and_then(|all| all.accounts.get(&key.account)?.newest_points.get(path));
        BackupPlace {
            location: path.clone(),
            at: Some(pin(at, newest.copied())),
            taken_at,
        }
    }

    /// Returns the arguments that name a backup in a command. The first is its directory, or the name of its stream.
    pub(super) fn words_of(self, key: &StreamKey, backup: &Backup, at: &str) -> Vec<String> {
        let BackupPlace { location, at, .. } = self.place_of(key, backup, at);
        let Some(at) = at else {
            return vec![location.to_string_lossy().into_owned()];
        };
        let words = [
            vec![key.name.clone()],
            option_words("--repo", &location.to_string_lossy()),
            option_words("--at", &at),
            self.identity_for(&location),
        ];
        words.concat()
    }
}
