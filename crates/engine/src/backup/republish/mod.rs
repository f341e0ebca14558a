//! Publishes the selected messages of a backup that a running stream lacks. Clients can keep working meanwhile.

mod plan;
mod publish;
mod stored;

use std::path::Path;

use futures_util::future::BoxFuture;

use self::plan::{Candidate, plan};
use super::Progress;
use super::blocking::run_blocking;
use super::error::{BackupError, Result, check_name};
use super::plan::stream_backup::StreamBackup;
use crate::continuity::own_time_ns;
use crate::jetstream::Connection;
use lifeboat_archive::offline::MessageFilter;

pub use plan::RepublishSummary;

#[doc(hidden)]
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct RepublishOptions {
    pub filter: MessageFilter,
    /// The stream to publish to, if it is not that of the backup.
    pub stream: Option<String>,
    /// Whether to also publish outdated and expired messages, and to let limits evict others.
    pub is_forced: bool,
    pub is_dry_run: bool,
}

/// Publishes in the order of the backup, and stops at the first error. A repeated call continues.
///
/// # Errors
/// [`BackupError::NotRestorable`] if the stream can't take the messages. Nothing was published then.
pub fn republish<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a RepublishOptions,
    progress: &'a dyn Progress,
) -> BoxFuture<'a, Result<RepublishSummary>> {
    Box::pin(async move {
        progress.phase("reading", None);
        let backup = StreamBackup::open(directory).await?;
        let stream = options.stream.as_deref().unwrap_or(backup.stream());
        check_name(stream)?;
        let info = match connection.leader_info(stream).await {
            Err(error) if error.is_stream_not_found() => {
                return Err(BackupError::StreamNotFound {
                    stream: stream.to_owned(),
                    hint: String::from("; `lifeboat restore stream` creates it"),
                });
            }
            info => info.map_err(BackupError::request(format!("reading stream {stream}")))?,
        };

        let candidates = select(&backup, &options.filter).await?;
        let stored = stored::read(connection, &info, &candidates).await;
        let stored = stored.map_err(BackupError::request(format!("reading stream {stream}")))?;
        let now_ns = own_time_ns().unwrap_or(0);
        let mut plan = plan(&info, &candidates, &stored, options.is_forced, now_ns)?;
        plan.summary.missing.clone_from(&backup.missing);
        if !options.is_dry_run {
            progress.phase("sending", None);
            publish::publish(connection, &backup, &mut plan).await?;
        }
        Ok(plan.summary)
    })
}

async fn select(backup: &StreamBackup, filter: &MessageFilter) -> Result<Vec<Candidate>> {
    let (archive, live, filter) = (
        backup.archive.clone(),
        backup.scan.live.clone(),
        filter.clone(),
    );
    run_blocking(move || {
        let mut candidates = Vec::new();
        archive.messages(Some(&live), &mut |message| {
            if filter.matches(message) && (candidates.len() as u64) < filter.limit {
                candidates.push(Candidate::of(message));
            }
            Ok(())
        })?;
        Ok(candidates)
    })
    .await?
}
