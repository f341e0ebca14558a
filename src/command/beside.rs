//! Names the way out of a refused repair: a restore under another name, which touches no running stream.

use std::path::Path;

use serde_json::{Map, Value};

use crate::cli::FromRepo;
use crate::ui;
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_client::internal::{Connection, option_words};
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::StreamKind;

/// With these settings, the second stream would read or feed the running ones.
const LINKS: [&str; 4] = ["mirror", "sources", "republish", "subject_transform"];

/// The backup of a command, as the user has named it.
pub(super) struct Alternative<'a> {
    pub(super) connection: &'a Connection,
    pub(super) argument: &'a Path,
    pub(super) from: &'a FromRepo,
    /// Where it is now, which for a repository is a temporary export.
    pub(super) directory: &'a Path,
}

impl Alternative<'_> {
    pub(super) fn report_if_refused(&self, error: &BackupError) {
        if !matches!(error, BackupError::NotRestorable { .. }) {
            return;
        }
        let Ok(files) = BackupFiles::open(self.directory) else {
            return;
        };
        let Some((stream, config)) = files.stream().zip(files.config()) else {
            return;
        };
        let mut words = source_words(self.argument, self.from);
        let text = match StreamKind::of(stream) {
            StreamKind::KeyValue | StreamKind::ObjectStore => String::from(
                "a bucket can't be renamed; to read its backup beside it, restore that into another account, or use `lifeboat cat`",
            ),
            StreamKind::Plain | StreamKind::Mqtt => {
                words.extend(renaming(stream, config));
                let command = self.connection.command_line("restore stream", &words);
                format!("to get the backup beside the running stream, run {command}")
            }
        };
        ui::status(&format!("note: {text}"));
    }
}

fn renaming(stream: &str, config: &Map<String, Value>) -> Vec<String> {
    let name = format!("{stream}_restored");
    let links = LINKS
        .iter()
        .filter(|field| config.get(**field).is_some_and(|value| !value.is_null()));
    let mut settings = vec![format!("subjects=_restored.{name}")];
    settings.extend(links.map(|field| format!("{field}=null")));

    let mut words = option_words("--rename", &name);
    words.extend(
        settings
            .iter()
            .flat_map(|setting| option_words("--set", setting)),
    );
    words
}

/// Returns the arguments with which another command reads the same backup.
fn source_words(argument: &Path, from: &FromRepo) -> Vec<String> {
    let mut words = vec![argument.to_string_lossy().into_owned()];
    words.extend(
        from.repo
            .iter()
            .flat_map(|repo| option_words("--repo", repo)),
    );
    words.extend(
        from.at
            .iter()
            .flat_map(|at| option_words("--at", &at.to_string())),
    );
    let identities = from.identity.iter().map(|path| path.to_string_lossy());
    words.extend(identities.flat_map(|path| option_words("--identity", &path)));
    words
}
