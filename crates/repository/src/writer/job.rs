//! Saves one stream and uploads its part, beside the rounds. It commits nothing.

use std::collections::BTreeMap;
use std::path::PathBuf;

use glob::Pattern;
use time::OffsetDateTime;

use super::owner::check_owner;
use crate::error::{RepositoryError, Result};
use crate::part;
use crate::point::{Point, now};
use crate::repository::Repository;
use crate::scratch::Scratch;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{AccountOptions, Baseline, Changes, back_up_changes};

pub(super) struct Job {
    pub(super) stream: String,
    /// The reserved number of its part.
    pub(super) number: u64,
    pub(super) baseline: Option<Baseline>,
    pub(super) newest: Option<Point>,
    pub(super) repository: Repository,
    pub(super) connection: Connection,
    pub(super) options: AccountOptions,
    pub(super) work_directory: PathBuf,
}

/// A part that waits for its point.
pub(super) struct Upload {
    pub(super) changes: Changes,
    pub(super) part: String,
    pub(super) bytes: u64,
    /// The part has everything that the stream had from this time on until it was read.
    pub(super) read_at: OffsetDateTime,
}

impl Job {
    /// Returns nothing if the stream is unchanged or gone.
    pub(super) async fn run(mut self) -> Result<Option<Upload>> {
        let (stream, repository) = (&self.stream, &self.repository);
        let only = Pattern::new(&Pattern::escape(stream));
        self.options.names.include =
            vec![only.map_err(|error| RepositoryError::InvalidInput(error.to_string()))?];
        let connection = self.connection.for_background(stream).await;
        // The file with the credentials can have changed since the round connected.
        check_owner(
            &connection,
            self.newest.as_ref(),
            repository.location(),
            false,
        )
        .await?;
        let (scratch, read_at) = (Scratch::create_in(&self.work_directory)?, now(false));
        let baselines = BTreeMap::from_iter(self.baseline.map(|one| (stream.clone(), one)));
        let changes =
            back_up_changes(&connection, scratch.path(), &baselines, &self.options, &()).await?;
        self.connection.adopt_sizes(&connection, stream);
        drop((connection, self.connection));
        let Some(change) = changes.streams.get(stream) else {
            return Ok(None);
        };
        let uploading = part::upload(
            &repository.store,
            stream,
            self.number,
            change,
            &repository.recipients,
        );
        let (part, bytes) = uploading.await?;
        Ok(Some(Upload {
            changes,
            part,
            bytes,
            read_at,
        }))
    }
}
