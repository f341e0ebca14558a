//! Keeps the single reads of a comparison from closing a leaf connection.

use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use crate::backup::sizes::learn_from_archive;
use lifeboat_client::internal::{Connection, StreamInfo};

impl RestoreJob<'_> {
    /// Returns a connection that reads only as long as the sizes in the backup show that the responses fit.
    pub async fn guarded(&self) -> Result<Connection> {
        let stream = &self.plan.stream;
        let info = self.connection.leader_info(stream).await;
        let info = info.map_err(|error| BackupError::comparison_incomplete(stream, &error))?;
        self.guarded_as(&info).await
    }

    /// Like [`Self::guarded`], with a state of the stream from after its restore.
    pub(super) async fn guarded_as(&self, info: &StreamInfo) -> Result<Connection> {
        let connection = self.connection.guarded(info).await;
        let archive = self.backup.archive.clone();
        learn_from_archive(&connection, info, archive, &self.backup.scan).await?;
        Ok(connection)
    }
}
