//! Listens for clients that publish to the subjects of streams that are about to be restored.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::{Map, Value};

use super::restore_plan::{Action, RestorePlan};
use super::target_account::TargetAccount;
use crate::backup::blocking::run_blocking;
use crate::backup::options::{IfExists, RestoreOptions};
use crate::backup::restore_marker::has_marker;
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::SubjectPattern;
use lifeboat_model::internal::config::StreamConfig;

/// How long to listen. The archives are read meanwhile.
const LISTEN_FOR: Duration = Duration::from_millis(250);
/// Maximum number of subjects to listen on.
const MAX_SUBJECTS: usize = 100;

/// Returns the first subject of a backup's stream on which a message arrives.
pub(super) async fn detect_publisher_of_backup(
    connection: &Connection,
    directory: &Path,
) -> Option<String> {
    let directory = directory.to_owned();
    let files = run_blocking(move || BackupFiles::open(&directory)).await;
    let files = files.ok()?.ok()?;
    listen(connection, std::slice::from_ref(files.config()?)).await
}

/// Like [`detect_publisher_of_backup`], for those of an account's backups, by name, that can be sent to the target.
pub(super) async fn detect_publisher_of_account(
    target: &TargetAccount,
    backups: &BTreeMap<String, BackupFiles>,
    options: &RestoreOptions,
) -> Option<String> {
    let can_be_sent = |name: &str| {
        let existing = target.stream(name);
        options.if_exists == IfExists::Replace
            || existing.is_none_or(|stream| has_marker(&stream.config))
    };
    let sent = backups.iter().filter(|(name, _)| can_be_sent(name));
    let configs = sent.filter_map(|(_, backup)| options.overrides.apply(backup.config()?).ok());
    let configs = Vec::from_iter(configs);
    listen(&target.connection, &configs).await
}

async fn listen(connection: &Connection, configs: &[Map<String, Value>]) -> Option<String> {
    let subjects = configs
        .iter()
        .flat_map(|config| StreamConfig::of(config).subjects());
    let subjects = Vec::from_iter(subjects.take(MAX_SUBJECTS).map(str::to_owned));
    connection.detect_publisher(&subjects, LISTEN_FOR).await
}

impl RestorePlan {
    /// Adds a warning if a message was published to one of the stream's subjects.
    pub(super) fn warn_about_publisher(&mut self, published: Option<&str>) {
        let Some(published) = published else {
            return;
        };
        let matches = |subject: &&str| {
            let pattern = subject.parse::<SubjectPattern>();
            pattern.is_ok_and(|pattern| pattern.matches(published.as_bytes()))
        };
        if !self.subjects().iter().any(matches) {
            return;
        }
        self.warning = Some(if self.action == Action::Replace {
            format!("clients publish to {published}: they get errors until the stream is replaced")
        } else {
            format!(
                "clients publish to {published}: messages published during the restore are lost or mixed with \
                 the restored ones; stop the publishers"
            )
        });
    }
}
