//! Extracts a backup into the store of a stopped server.

use std::fs;

use lifeboat_harness::StoreArea;
use serde_json::Map;

use super::prelude::*;
use crate::environment::NamedBackup;
use lifeboat_archive::internal::offline::{self, BackupFiles, ExtractOptions};

/// Extract a backup into the store of a stopped server
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Extract {
    /// Backup to extract
    backup: At<String>,
    /// Stopped node
    node: At<NodeSelector>,
}

impl fmt::Display for Extract {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (backup, node) = (&self.backup, &self.node);
        write!(f, "extract backup `{backup}` into the store of {node}")
    }
}

impl Action for Extract {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        if scope.cluster().encrypted {
            let message = "an encrypted server can't read extracted files: remove `encrypted`";
            return Err(self.node.error(message));
        }
        scope.restore(&self.backup)?;
        scope.node(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        if context.cluster_spec().encrypted {
            let reason = "`config` has a key, and an encrypted server can't read extracted files: add `encrypted = false`";
            return Err(not_run(reason));
        }
        let NamedBackup { stream, path } = context.backups.get(&self.backup)?;
        let node = context.node(&self.node).await?;
        let store = context.artifacts.store("extracted", node.name());
        // `lifeboat extract` rejects the store of a cluster node. There the files of the stream are copied, as an
        // operator would do with `tar`.
        let is_standalone = context.cluster().nodes().len() == 1;
        let has_store = is_standalone
            && node
                .copy_store(&StoreArea::All, &store)
                .await
                .map_err(not_run)?;
        if !has_store {
            fs::create_dir_all(&store).map_err(not_run)?;
        }
        let user = context.cluster().stream_credentials(&stream);
        let account = user.account_id.clone();
        let options = ExtractOptions {
            account: account.clone(),
            new_account: true,
            config: None,
            file_storage: false,
            stopped: true,
        };
        let data = store.clone();
        let extracting = lifeboat_wait::spawn_blocking(move || {
            offline::extract(&BackupFiles::open(&path)?, &data, &options, None)
        });
        let extracted = extracting.await.map_err(not_run)?.map_err(failed)?;
        context.record_restore_start(&stream, &self.backup, Map::new());
        let area = StoreArea::Stream {
            account: account.clone(),
            stream: stream.clone(),
        };
        let written = if is_standalone {
            node.replace_store(&StoreArea::All, &store).await
        } else {
            let account = store.join("jetstream").join(account);
            let files = account.join("streams").join(&stream);
            node.replace_store(&area, &files).await
        };
        written.map_err(not_run)?;
        let copy = context.artifacts.store("extracted-copy", node.name());
        if !node.copy_store(&area, &copy).await.map_err(not_run)? {
            return Err(not_run(format!("{} has no files of {stream}", node.name())));
        }
        context.note(format!(
            "extracted {} messages and {} consumers",
            extracted.messages, extracted.consumers
        ));
        context.record(Event::RestoreFinished {
            stream,
            backup: (*self.backup).clone(),
        });
        Ok(())
    }
}
