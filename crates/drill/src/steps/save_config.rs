//! Saves configurations as files.

use std::path::Path;
use std::sync::Arc;

use super::prelude::*;
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_archive::internal::{Consumer, Level, Scan};
use lifeboat_config::internal::{SaveOptions, save};
use lifeboat_model::internal::finding::Kind;

/// Save the configurations of all streams and consumers as files
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SaveConfig {
    /// Name of the saved configurations
    #[serde(rename = "as")]
    name: At<String>,
    /// Stream whose messages are saved as well; they can be restored as a backup of that name
    data: Option<At<String>>,
    /// Save the positions of consumers, too
    #[serde(default)]
    positions: bool,
}

impl fmt::Display for SaveConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "save the configurations as `{}`", self.name)?;
        if self.positions {
            f.write_str(", with the positions of consumers")?;
        }
        match &self.data {
            Some(stream) => write!(f, ", with the messages of {stream}"),
            None => Ok(()),
        }
    }
}

impl Action for SaveConfig {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.save_configs(&self.name, self.positions)?;
        match &self.data {
            Some(stream) => scope.add_backup(&self.name, Some(stream)),
            None => Ok(()),
        }
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let target = context.artifacts.backup(&self.name);
        let connection = context.connection().await?;
        let options = SaveOptions {
            data: self.data.is_some(),
            positions: self.positions,
            ..SaveOptions::default()
        };
        let saved = save(&connection, &target, &options, Arc::new(())).await;
        let saved = saved.map_err(failed)?;
        if let Some(lack) = saved.findings.texts(Kind::Incomplete).first() {
            return Err(failed(lack));
        }
        context.intent.lock().save(&self.name);
        context.note(format!(
            "saved {} streams and {} consumers",
            saved.streams.len(),
            saved.consumers.len()
        ));
        let Some(stream) = self.data.as_deref() else {
            return Ok(());
        };
        let data = saved.data.iter().find(|data| data.stream == *stream);
        let data =
            data.ok_or_else(|| failed(format!("the messages of {stream} were not saved")))?;
        let path = target.join(&data.file);
        let scan = scan(&path).await?;
        context.note(format!(
            "{} messages up to sequence {}, {} bytes",
            data.messages, scan.last_sequence, data.bytes
        ));
        context.backups.add(&self.name, stream, path);
        context.record(Event::BackupFinished {
            stream: stream.clone(),
            backup: (*self.name).clone(),
            messages: data.messages,
            // Later sequences were used while the archive was written, by messages that are not in it.
            last_sequence: scan.live.max().unwrap_or_default(),
            consumers: scan.consumers.iter().map(Consumer::position).collect(),
        });
        Ok(())
    }
}

/// Scans an archive, by which the checkers know what may be lost.
async fn scan(path: &Path) -> Outcome<Scan> {
    let path = path.to_owned();
    let scanning = lifeboat_wait::spawn_blocking(move || {
        let files = BackupFiles::open(&path).map_err(failed)?;
        let archive = files.require_archive().map_err(failed)?;
        archive.scan(Level::Content).map_err(failed)
    });
    scanning.await.map_err(not_run)?
}
