//! Salvages a stream from the disks of stopped nodes.

use super::prelude::*;
use crate::environment::store_keys;
use lifeboat_archive::internal::offline::{self, BackupFiles, SalvageOptions};
use lifeboat_harness::{NodeState, StoreArea};

/// Save the intact messages of a stream from the disks of stopped nodes as a backup
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Salvage {
    /// Stream to salvage
    stream: At<String>,
    /// Stopped nodes
    node: At<Nodes>,
    /// An earlier backup of the stream to combine them with
    backup: Option<At<String>>,
    /// Name of the new backup
    #[serde(rename = "as")]
    name: At<String>,
    /// The salvage has to report that something is missing [default: that nothing is]
    #[serde(default)]
    incomplete: bool,
}

impl fmt::Display for Salvage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "salvage {} from {}", self.stream, self.node)?;
        match &self.backup {
            Some(backup) => write!(f, " and backup `{backup}`"),
            None => Ok(()),
        }
    }
}

impl Action for Salvage {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.nodes(&self.node)?;
        if scope.stream(&self.stream)?.in_memory {
            let message = format!("`{}` has memory storage and no files", self.stream);
            return Err(self.stream.error(message));
        }
        if let Some(backup) = &self.backup
            && scope.restore(backup)? != *self.stream
        {
            return Err(backup.error(format!("`{backup}` is the backup of another stream")));
        }
        scope.add_backup(&self.name, Some(&self.stream))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let stream = &*self.stream;
        let account = &context.cluster().stream_credentials(stream).account_id;
        let mut options = SalvageOptions::default();
        for name in context.select_all(&self.node).await? {
            let node = context.cluster().node(&name);
            if node.state().map_err(not_run)? != NodeState::Stopped {
                return Err(not_run(format!("stop {name} before its disk is salvaged")));
            }
            let copy = context
                .artifacts
                .store(&format!("salvaged-{}", self.name), &name);
            let copy = copy.join(account).join("streams").join(stream);
            let area = StoreArea::Stream {
                account: account.clone(),
                stream: stream.clone(),
            };
            if node.copy_store(&area, &copy).await.map_err(not_run)? {
                options.sources.push(copy);
            }
        }
        if let Some(backup) = &self.backup {
            options.sources.push(context.backups.get(backup)?.path);
        }
        if options.sources.is_empty() {
            return Err(failed(format!("no disk has files of {stream}")));
        }
        options.target = Some(context.artifacts.backup(&self.name));
        options.keys = store_keys(context.cluster_spec(), account);
        let salvaging = lifeboat_wait::spawn_blocking(move || offline::salvage(&options, None));
        let report = salvaging.await.map_err(not_run)?.map_err(failed)?;
        let missing = report.missing();
        let saved = report
            .streams
            .into_iter()
            .find_map(|one| Some((one.directory?, one.last_sequence)));
        let (directory, last_saved) = saved.ok_or_else(|| failed(missing.join("; ")))?;
        let backup = BackupFiles::open(&directory).map_err(failed)?;
        let manifest = backup
            .manifest
            .ok_or_else(|| failed("the backup has no manifest"))?;
        context.note(format!(
            "salvaged {} messages up to sequence {last_saved}",
            manifest.messages
        ));
        missing.iter().for_each(|text| context.note(text.clone()));
        context.backups.add(&self.name, stream, directory);
        context.record(Event::BackupFinished {
            stream: stream.clone(),
            backup: (*self.name).clone(),
            messages: manifest.messages,
            last_sequence: last_saved,
            consumers: manifest.consumers,
        });
        match (missing.first(), self.incomplete) {
            (Some(first), false) => Err(failed(format!("the salvage is incomplete: {first}"))),
            (None, true) => Err(failed("the salvage reports that nothing is missing")),
            (Some(_), true) | (None, false) => Ok(()),
        }
    }
}
