//! The file in the current directory that keeps the journal of a recovery across interruptions.

use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::command::report_files::temp_file_next_to;
use crate::exit::Exit;
use lifeboat_model::internal::decode_text;
use lifeboat_triage::internal::recovery::Journal;

pub(super) const FILE: &str = "lifeboat-recovery.json";
/// Version 2 added the backups of each stream, and version 3 the state of its repair.
const VERSION: u64 = 3;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct JournalFile {
    version: u64,
    /// The options that lead to the system account.
    system: Vec<String>,
    #[serde(with = "time::serde::rfc3339")]
    pub(super) began_at: OffsetDateTime,
    #[serde(flatten)]
    pub(super) journal: Journal,
}

impl JournalFile {
    /// Returns the journal of an interrupted recovery of the same system, if there is one.
    pub(super) fn read(arguments: &Arguments) -> Result<Option<Self>, Failure> {
        let invalid = |exit, reason: String| {
            Failure::new(
                exit,
                format!(
                    "{FILE}: {reason}; run the command in another directory, or delete the file to begin anew"
                ),
            )
        };
        let unreadable = |error: &dyn std::error::Error| invalid(Exit::Usage, error.to_string());
        let bytes = match lifeboat_files::read(Path::new(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes.map_err(|error| unreadable(&error))?,
        };
        let text = decode_text(&bytes).map_err(|error| invalid(Exit::Usage, error.to_string()))?;
        let document: serde_json::Value =
            serde_json::from_str(&text).map_err(|error| unreadable(&error))?;
        if document["version"].as_u64() > Some(VERSION) {
            return Err(invalid(
                Exit::Unsupported,
                String::from("its version needs a newer Lifeboat"),
            ));
        }

        let mut file: Self = serde_json::from_str(&text).map_err(|error| unreadable(&error))?;
        if file.system != arguments.connect.words() {
            let reason = format!(
                "it belongs to the recovery with the options `{}`",
                file.system.join(" ")
            );
            return Err(invalid(Exit::Refused, reason));
        }
        file.migrate(&document);
        file.journal.reopen();
        Ok(Some(file))
    }

    /// Takes over what versions 1 and 2 have in other fields. Their unfinished restore can be that of a salvage.
    fn migrate(&mut self, document: &serde_json::Value) {
        self.version = VERSION;
        let restored = document["running_restore"]["arguments"][2].as_str();
        let directory = restored.map(PathBuf::from).filter(|path| path.is_dir());
        self.journal.backups.extend(directory);
        let records = document["streams"].as_object().into_iter().flatten();
        let without_quorum = records.filter(|(_, record)| record["has_lost_quorum"] == true);
        self.journal
            .without_quorum
            .extend(without_quorum.map(|(label, _)| label.clone()));
    }

    pub(super) fn begin(arguments: &Arguments) -> Self {
        Self {
            version: VERSION,
            system: arguments.connect.words(),
            began_at: OffsetDateTime::now_utc(),
            journal: Journal::default(),
        }
    }

    pub(super) fn exists() -> bool {
        Path::new(FILE).exists()
    }

    pub(super) fn save(&self) -> Result<(), Failure> {
        let mut file = temp_file_next_to(Path::new(FILE))?;
        file.write_all(&serde_json::to_vec_pretty(self)?)?;
        file.as_file().sync_all()?;
        file.persist(FILE).map_err(|error| error.error)?;
        Ok(())
    }

    pub(super) fn remove() -> Result<(), Failure> {
        match std::fs::remove_file(FILE) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => Ok(removed?),
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        Duration::try_from(OffsetDateTime::now_utc() - self.began_at).unwrap_or_default()
    }
}
