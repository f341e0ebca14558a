//! Turns a point into an ordinary backup.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::Mutex;

use crate::chain::{StoredPart, find_chain};
use crate::download::download_chain;
use crate::error::{RepositoryError, Result, run_blocking, unless_damaged};
use crate::keys::Identities;
use crate::point::{Point, StreamAtPoint, time_text};
use crate::repository::Repository;
use crate::scratch::Scratch;
use lifeboat_archive::internal::offline::{
    AccountCounts, AccountRecord, BackupFiles, Manifest, OfflineError, Staging, StreamRecord,
    replace_messages,
};
use lifeboat_archive::internal::{Archive, ArchiveError};
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{NameFilter, Sequences, did_you_mean};

/// The number of streams that are exported at the same time. Only one of them has parts of more than [`SMALL_BYTES`].
const PARALLEL_STREAMS: usize = 8;
const SMALL_BYTES: u64 = 4 << 20;

/// How to export.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ExportOptions {
    /// The private keys, if the repository is encrypted.
    pub identities: Identities,
    /// Where the parts of one large stream at a time are downloaded.
    pub work_directory: PathBuf,
}

impl Default for ExportOptions {
    fn default() -> Self {
        Self {
            identities: Identities::default(),
            work_directory: std::env::temp_dir(),
        }
    }
}

/// The result of exporting an account.
#[derive(Debug)]
#[non_exhaustive]
pub struct Export {
    /// The streams that were exported.
    pub streams: BTreeMap<String, StreamAtPoint>,
    /// The streams that need a missing or damaged object.
    pub damaged: BTreeMap<String, RepositoryError>,
    /// What the account had and the backup lacks.
    pub missing: Findings,
}

impl Repository {
    /// Writes the backup of one stream to a new directory.
    ///
    /// # Errors
    /// If the point lacks the stream, no key opens it, or an object is missing or damaged. The target is not created then.
    pub async fn export_stream(
        &self,
        point: &Point,
        stream: &str,
        target: &Path,
        options: &ExportOptions,
    ) -> Result<StreamAtPoint> {
        Ok(self
            .write_stream(point, stream, target, options, &Mutex::new(()))
            .await?
            .0)
    }

    async fn write_stream(
        &self,
        point: &Point,
        stream: &str,
        target: &Path,
        options: &ExportOptions,
        large_turn: &Mutex<()>,
    ) -> Result<(StreamAtPoint, Manifest)> {
        if !point.streams.contains_key(stream) {
            let hint = did_you_mean(stream, &point.streams().collect::<Vec<_>>());
            let reason = format!("point {} has no stream {stream}{hint}", point.number);
            return Err(RepositoryError::InvalidInput(reason));
        }
        Staging::check_target(target)?;
        let version = point.version(&self.store, stream).await?;
        if let Some(recipients) = self.recipients_of(&version) {
            options.identities.check(stream, recipients)?;
        }
        let parts = find_chain(&self.store, stream, &version).await?;
        let _turn = match parts.iter().map(|part| part.bytes).sum() {
            0..=SMALL_BYTES => None,
            _ => Some(large_turn.lock().await),
        };
        let scratch = Scratch::for_transient_backups(&options.work_directory)?;
        let (newest, identities) = (
            scratch.path().join("newest"),
            self.is_encrypted().then(|| options.identities.clone()),
        );
        let archives = download_chain(&self.store, &parts, &newest, identities).await?;
        let (described, target) = (point.describe(stream, &version), target.to_owned());
        run_blocking(move || {
            let live = version.stream.live();
            let messages = concatenate(parts.iter().zip(&archives), live, &version.part)?;
            let head = BackupFiles::open(&newest)?;
            let written = replace_messages(&head, &messages, live, described.read_until, &target);
            let manifest = written.map_err(|mut error| {
                if let OfflineError::Archive(ArchiveError::Io { what, .. }) = &mut error {
                    *what = format!("{what} of {}", target.display());
                }
                error
            })?;
            drop(scratch);
            Ok((described, manifest))
        })
        .await
    }

    /// Writes the backup of the selected streams to a new directory. A damaged stream does not stop the others.
    ///
    /// # Errors
    /// If no stream is selected or undamaged, or no key opens them. The target is not created then.
    pub fn export<'a>(
        &'a self,
        point: &'a Point,
        names: &'a NameFilter,
        target: &'a Path,
        options: &'a ExportOptions,
    ) -> BoxFuture<'a, Result<Export>> {
        Box::pin(async move {
            let all: Vec<&str> = point.streams().collect();
            check_selection(point, &all, names)?;
            let (staging, mut record) = (Staging::create(target)?, begin_record(point, names));
            let (mut streams, mut damaged) = (BTreeMap::new(), BTreeMap::new());
            let (large_turn, failure) = (Mutex::new(()), OnceLock::new());
            // After a failure, the running exports end first: their threads would create the directory again.
            let export = async |stream| {
                let directory = staging.path().join(stream);
                failure.get().is_none().then_some(())?;
                let written = self
                    .write_stream(point, stream, &directory, options, &large_turn)
                    .await;
                let written =
                    unless_damaged(written).map_err(|error| failure.get_or_init(|| error));
                Some((stream, directory, written.ok()?))
            };
            let selected = all.into_iter().filter(|stream| names.matches(stream));
            let exports = Vec::from_iter(selected.map(|stream| export(stream).boxed()));
            let exports: Vec<_> = stream::iter(exports)
                .buffer_unordered(PARALLEL_STREAMS)
                .collect()
                .await;
            failure.into_inner().map_or(Ok(()), Err)?;
            for (stream, directory, written) in exports.into_iter().flatten() {
                let outcome = match written {
                    Ok((described, manifest)) => {
                        streams.insert(stream.to_owned(), described);
                        record.server = record.server.max(manifest.server.clone());
                        StreamRecord::saved(&manifest, BackupFiles::open(&directory)?.missing())
                    }
                    Err(error) => {
                        let reason = error.to_string();
                        damaged.insert(stream.to_owned(), error);
                        StreamRecord::Failed { reason }
                    }
                };
                record.streams.insert(stream.to_owned(), outcome);
            }
            if streams.is_empty()
                && let Some((_, error)) = damaged.pop_first()
            {
                return Err(error);
            }
            let mut missing = record.missing();
            for finding in find_old_states(point, names) {
                // A later restore of the backup reports the failure too. Which streams are selected is the user's choice.
                if finding.topic == topics::OUTDATED_STREAM {
                    record.unexplained.push(Finding {
                        topic: topics::INCOMPLETE_BACKUP,
                        ..finding.clone()
                    });
                }
                missing.push(finding);
            }
            record.write(staging.path())?;
            staging.commit(None)?;
            Ok(Export {
                streams,
                damaged,
                missing,
            })
        })
    }
}

/// Fails if patterns select none of `all` streams of a point, or if all selected ones have failed.
fn check_selection(point: &Point, all: &[&str], names: &NameFilter) -> Result<()> {
    let failed = point
        .absent_streams()
        .find(|(stream, _)| names.matches(stream));
    if all.iter().any(|stream| names.matches(stream)) || (failed.is_none() && !names.has_patterns())
    {
        return Ok(());
    }
    let wanted: Vec<String> = names.include.iter().map(ToString::to_string).collect();
    let (number, wanted, hint) = (point.number, wanted.join(", "), names.did_you_mean(all));
    Err(RepositoryError::InvalidInput(match failed {
        Some((stream, reason)) => format!("point {number} lacks stream {stream}: {reason}"),
        None if wanted.is_empty() => format!("all streams of point {number} are excluded"),
        None => format!(
            "point {number} has no selected stream {wanted}{hint}; `lifeboat repo list` shows its streams"
        ),
    }))
}

/// Returns the record of a point without its exported streams.
fn begin_record(point: &Point, names: &NameFilter) -> AccountRecord {
    let counts = AccountCounts {
        streams: point.streams.len() as u64,
        consumers: 0,
    };
    let mut record = AccountRecord::new(counts, time_text(point.began_at));
    record.ended_at = time_text(point.ended_at);
    record.include = names.include.iter().map(ToString::to_string).collect();
    record.exclude = names.exclude.iter().map(ToString::to_string).collect();
    record.unexplained.clone_from(&point.unexplained);
    let excluded = point
        .streams()
        .map(|stream| (stream.to_owned(), StreamRecord::Excluded));
    record.streams.extend(excluded);
    for (stream, reason) in point.absent_streams() {
        if names.matches(stream) {
            let reason = reason.to_owned();
            record
                .streams
                .insert(stream.to_owned(), StreamRecord::Failed { reason });
        }
    }
    record
}

/// Describes the selected streams that a point has only in an earlier state.
fn find_old_states(point: &Point, names: &NameFilter) -> Findings {
    let mut findings = Findings::default();
    for (stream, unconfirmed) in &point.unconfirmed {
        let Some(time) = unconfirmed.last_read_at else {
            continue;
        };
        if !names.matches(stream) || point.taken_back.contains_key(stream) {
            continue;
        }
        let (topic, reason) = match &unconfirmed.failure {
            Some(failure) => (topics::OUTDATED_STREAM, failure.as_str()),
            None => (
                topics::UNSELECTED_STREAM,
                "later backups have not selected it",
            ),
        };
        let text = format!(
            "stream {stream} is from {}, and lacks what it has received since: {reason}",
            time_text(time)
        );
        findings.push(Finding::new(topic, text).of_stream(stream));
    }
    findings
}

/// Returns the messages of all parts. `newest` is the name of the last one.
fn concatenate<'a>(
    parts: impl Iterator<Item = (&'a StoredPart, &'a PathBuf)>,
    live: &Sequences,
    newest: &str,
) -> Result<Archive> {
    let (mut archives, mut rest) = (Vec::new(), live.clone());
    for (part, path) in parts {
        let own = part.id.select(&rest);
        rest -= &own;
        archives.push((Archive::open(path)?, own));
    }
    match rest.min() {
        None => Ok(Archive::concatenate(archives)),
        Some(sequence) => Err(RepositoryError::damaged(
            newest,
            format!("continues no part with message {sequence}"),
        )),
    }
}
