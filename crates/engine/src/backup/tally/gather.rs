//! Opens the sources of a tally, and takes snapshots of the stream and its mirrors.

use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;

use super::count::Census;
use super::result::{Beginning, SourceKind, Tally};
use super::saved_streams::{SavedStreams, mirrored_stream};
use super::source::Source;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::save::backup_stream::back_up_replaced;
use crate::backup::stream_backup::StreamBackup;
use crate::continuity::own_time_ns;
use crate::jetstream::Connection;
use lifeboat_archive::Sequences;
use lifeboat_archive::model::config::StreamConfig;
use lifeboat_archive::offline::Staging;

#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct TallyRequest<'a> {
    /// The id of the account.
    pub account: &'a str,
    pub stream: &'a str,
    /// The directories of the backups that the recovery has used, or has found a loss with.
    pub backups: &'a [PathBuf],
    pub saved: &'a SavedStreams,
    pub beginning: Beginning,
    /// When the recovery began.
    pub began_ns: i64,
    /// It needs room for the snapshots. That of a mirror stays there if it has missing messages.
    pub work_directory: &'a Path,
}

struct Sources<'a> {
    connection: &'a Connection,
    request: TallyRequest<'a>,
    scratch: &'a Path,
    opened: Vec<Source>,
    unread: Vec<String>,
}

/// Compares a stream with its sources. It changes nothing on the servers.
///
/// # Errors
/// If the stream can't be read completely. A source that can't be read is named in the result.
#[doc(hidden)]
pub fn tally<'a>(
    connection: &'a Connection,
    request: TallyRequest<'a>,
) -> BoxFuture<'a, Result<Tally>> {
    Box::pin(async move {
        let staging = Staging::create_scratch(request.work_directory)?;
        let mut sources = Sources {
            connection,
            request,
            scratch: staging.path(),
            opened: Vec::new(),
            unread: Vec::new(),
        };
        sources.open_backups().await;
        // The mirrors come first, so that they have no message that is newer than the snapshot of their upstream.
        sources.add_running_mirrors().await?;
        let snapshot = sources.take_snapshot(request.stream).await?;

        let Sources {
            mut opened, unread, ..
        } = sources;
        let TallyRequest {
            beginning,
            began_ns,
            ..
        } = request;
        let scratch = staging.path().to_owned();
        let mut tally = run_blocking(move || {
            select_tails(&mut opened, &snapshot, began_ns)?;
            let census = Census {
                snapshot: &snapshot,
                sources: &opened,
                beginning,
                began_ns,
                now_ns: own_time_ns().unwrap_or(0),
                scratch: &scratch,
            };
            census.count()
        })
        .await??;
        tally.unread = unread;
        keep_mirrors(&mut tally, staging.path(), request.work_directory)?;
        Ok(tally)
    })
}

impl Sources<'_> {
    async fn open_backups(&mut self) {
        let request = self.request;
        let backups = request.backups.iter().rev();
        let mut all: Vec<_> = backups
            .map(|backup| (SourceKind::Backup, backup.as_path()))
            .collect();
        let saved = request.saved.of(request.account, request.stream);
        all.extend(
            saved.filter(|(_, saved)| !request.backups.iter().any(|backup| backup == saved)),
        );
        all.sort_by(|(kind, _), (other, _)| kind.cmp(other));
        for (kind, directory) in all {
            match StreamBackup::open(directory).await {
                Ok(backup) => self.opened.push(Source::whole(kind, backup)),
                Err(error) => self
                    .unread
                    .push(format!("{}: {error}", directory.display())),
            }
        }
    }

    async fn add_running_mirrors(&mut self) -> Result<()> {
        let streams = self.connection.list_streams(|_| true).await;
        let streams = streams
            .map_err(BackupError::request("listing the streams"))?
            .infos;
        let stream = self.request.stream;
        if streams
            .iter()
            .any(|info| info.name() == stream && info.settings().is_queue())
        {
            return Ok(());
        }
        let mirrors = streams
            .iter()
            .filter(|info| info.config.as_object().and_then(mirrored_stream) == Some(stream));
        for name in mirrors.map(|info| info.name().to_owned()) {
            match self.take_snapshot(&name).await {
                Ok(backup) => self
                    .opened
                    .push(Source::whole(SourceKind::Mirror(name), backup)),
                Err(error) => self.unread.push(format!("mirror {name}: {error}")),
            }
        }
        Ok(())
    }

    async fn take_snapshot(&self, stream: &str) -> Result<StreamBackup> {
        let directory = self.scratch.join(stream);
        let missing = back_up_replaced(self.connection, stream, &directory).await?;
        match missing.first() {
            Some(lack) => Err(BackupError::comparison_incomplete(stream, lack)),
            None => StreamBackup::open(&directory).await,
        }
    }
}

/// A mirror can keep what its upstream had removed before the backups, so only its later messages count. That of a queue keeps the
/// finished jobs too, and nothing shows which.
fn select_tails(sources: &mut [Source], snapshot: &StreamBackup, began_ns: i64) -> Result<()> {
    let backups = sources
        .iter()
        .filter(|source| source.kind == SourceKind::Backup);
    let end_ns = backups
        .filter_map(|source| source.backup.last_time_ns())
        .max();
    let is_queue = StreamConfig::of(snapshot.config()?).is_queue();
    for mirror in sources.iter_mut().filter(|source| source.is_mirror()) {
        let mut tail = Sequences::new();
        if let Some(end_ns) = end_ns.filter(|_| !is_queue) {
            mirror.content().for_each(|message| {
                if end_ns < message.time_ns && message.time_ns < began_ns {
                    tail.insert(message.sequence);
                }
            })?;
        }
        mirror.messages = tail;
    }
    Ok(())
}

/// A later step can replace a mirror, so the snapshot with its messages has to last.
fn keep_mirrors(tally: &mut Tally, scratch: &Path, work_directory: &Path) -> Result<()> {
    let seconds = own_time_ns().unwrap_or(0) / 1_000_000_000;
    for lack in &mut tally.lacks {
        if let Ok(mirror) = lack.directory.strip_prefix(scratch) {
            let target = work_directory.join(format!("saved-{}-{seconds}", mirror.display()));
            std::fs::rename(&lack.directory, &target)
                .map_err(BackupError::io("creating", &target))?;
            lack.directory = target;
        }
    }
    Ok(())
}
