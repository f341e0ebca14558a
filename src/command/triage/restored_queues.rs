//! Records beside the backups that a queue was restored. Once workers have finished its saved jobs, it would look like a queue that
//! was deleted and created again.

use std::path::{Path, PathBuf};

use lifeboat_repository::internal::Acceptance;

use crate::command::Failure;
use crate::command::accept::{add_to_directory, add_to_repository};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::losses::Confirmation;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::parse_time_ns;
use lifeboat_triage::internal::BackupPlace;

/// Streams are counted at the same time, and their records go to the same files.
static WRITER: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

pub(super) struct RestoredStream<'a> {
    pub(super) connection: &'a Connection,
    pub(super) name: &'a str,
    pub(super) sources: &'a [BackupPlace],
}

impl RestoredStream<'_> {
    /// `directories` are those of `--backups`.
    pub(super) async fn record(&self, directories: &[PathBuf]) -> Result<(), Failure> {
        let info = self.connection.stream_info(self.name).await?;
        let created_ns = info.created.as_deref().and_then(parse_time_ns);
        let Some(created_ns) = created_ns.filter(|_| StreamConfig::of(&info.config).is_queue())
        else {
            return Ok(());
        };
        let origin = self.connection.origin(std::slice::from_ref(&info)).await;
        let record = Confirmation::of_restore(origin, self.name, created_ns);

        let _only_writer = WRITER.lock().await;
        for directory in directories
            .iter()
            .filter(|directory| self.has_source_in(directory))
        {
            add_to_directory(directory, vec![record.clone()])?;
        }
        if let Some(place) = self.sources.iter().rfind(|place| place.at.is_some()) {
            let mut acceptance = Acceptance::default();
            acceptance.losses.push(record);
            add_to_repository(&place.location, acceptance).await?;
        }
        Ok(())
    }

    fn has_source_in(&self, directory: &Path) -> bool {
        let directory = std::path::absolute(directory).unwrap_or_default();
        let mut places = self.sources.iter();
        places.any(|place| place.at.is_none() && place.location.starts_with(&directory))
    }
}
