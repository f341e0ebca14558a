//! Backs up the streams of an account in parallel, each to its own directory. A record lists every stream of
//! the account and its outcome.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use glob::Pattern;
use serde_json::Map;

use super::account_staging::AccountStaging;
use super::backup_stream::{back_up_stream, now};
use super::mirrors_ahead::find_mirrors_ahead;
use crate::backup::account_progress::AccountProgress;
use crate::backup::error::{BackupError, Result, check_name};
use crate::backup::options::AccountOptions;
use crate::backup::summary::BackupSummary;
use crate::jetstream::Connection;
use lifeboat_archive::model::{group_upstreams_first, upstreams};
use lifeboat_archive::offline::{
    AccountCounts, AccountFiles, AccountRecord, BackupFiles, Manifest, StreamRecord, is_mirror,
};

/// Marks the backup of a stream that was created again since.
const NOT_CURRENT: &str = "the current stream was not saved";

/// The result of an account backup.
#[derive(Debug, Clone)]
pub struct AccountSummary {
    /// The directory of the backup.
    pub directory: PathBuf,
    /// The streams of the account and their outcomes.
    pub record: AccountRecord,
    /// The streams that were backed up now, by name.
    pub streams: BTreeMap<String, BackupSummary>,
    /// The streams that an earlier run had backed up.
    pub kept: Vec<String>,
    /// How long the backup took.
    pub elapsed: Duration,
}

/// Backs up an account to a directory.
///
/// The directory is hidden until every stream was tried. If the future is dropped earlier, `resume` continues with
/// the streams that were saved. A stream that fails does not stop the others: callers should check
/// [`AccountRecord::missing`].
///
/// # Errors
/// [`BackupError::UnfinishedBackup`] if there is an interrupted backup and `resume` is not set. Other errors if
/// the streams cannot be listed, or all of them fail.
pub async fn back_up_account(
    connection: &Connection,
    target: &Path,
    options: &AccountOptions,
    progress: &dyn AccountProgress,
) -> Result<AccountSummary> {
    let began = Instant::now();
    let mut staging = AccountStaging::open(target, options.resume)?;
    let options = &staging.resume_options(options)?;
    let selection = StreamSelection::fetch(connection, options).await?;
    progress.begin(selection.groups.iter().map(Vec::len).sum());
    let record = begin_record(&staging, &selection, options)?;
    let mut summary = AccountSummary {
        directory: target.to_owned(),
        record,
        streams: BTreeMap::new(),
        kept: Vec::new(),
        elapsed: Duration::ZERO,
    };
    let mut first_failure = None;
    let (directory, is_new) = (staging.path.clone(), staging.earlier.is_none());
    for group in &selection.groups {
        let backups = group.iter().map(|name| {
            let path = directory.join(name);
            async move {
                let outcome = back_up_or_keep(connection, name, (&path, is_new), options, progress);
                (name.clone(), outcome.await)
            }
        });
        let mut backups = futures_util::stream::iter(backups).buffer_unordered(options.jobs.max(1));
        while let Some((name, outcome)) = backups.next().await {
            let has_earlier = directory.join(&name).is_dir();
            if let Err(error) = record_outcome(&mut summary, name, outcome, has_earlier, progress) {
                first_failure.get_or_insert(error);
            }
        }
    }
    summary.kept.sort_unstable();
    if let Some(error) = first_failure
        && summary.record.saved().next().is_none()
    {
        return Err(error);
    }
    complete_record(connection, options, &selection, &mut summary.record).await?;
    let ahead = find_mirrors_ahead(&directory, &selection.mirrors, &summary.record)?;
    summary.record.unexplained.extend(ahead);
    if summary.record.server.is_none() && connection.is_standalone() {
        summary.record.server = connection.server_version();
    }
    summary.record.ended_at = now();
    summary.record.write(&staging.path)?;
    staging.finish(target)?;
    summary.elapsed = began.elapsed();
    Ok(summary)
}

/// Records the outcome of one stream. Returns the error if the stream could not be backed up. `has_earlier` is set if an
/// earlier run saved a stream of this name.
fn record_outcome(
    summary: &mut AccountSummary,
    name: String,
    outcome: Result<Outcome>,
    has_earlier: bool,
    progress: &dyn AccountProgress,
) -> Result<()> {
    let (streams, newest) = (&mut summary.record.streams, &mut summary.record.server);
    // Streams can be on servers of several versions. The newest one restores all of them.
    let mut add_server = |manifest: &Manifest| *newest = newest.take().max(manifest.server.clone());
    match outcome {
        Ok(Outcome::Saved(mut saved)) => {
            saved.directory = summary.directory.join(&name);
            progress.saved(&saved);
            add_server(&saved.manifest);
            let record = saved_record(&saved.manifest, saved.missing.clone());
            streams.insert(name.clone(), record);
            summary.streams.insert(name, *saved);
        }
        Ok(Outcome::Kept(manifest, missing)) => {
            progress.kept(&name);
            add_server(&manifest);
            streams.insert(name.clone(), saved_record(&manifest, missing));
            summary.kept.push(name);
        }
        Err(error) if error.is_stream_not_found() => {
            if !has_earlier {
                streams.insert(name, StreamRecord::Deleted);
            }
        }
        Err(error) => {
            progress.failed(&name, &error);
            match streams.get_mut(&name) {
                // The application has created the stream again. Its earlier backup can still be restored.
                Some(StreamRecord::Saved { missing, .. }) if has_earlier => {
                    missing.push(format!("{NOT_CURRENT}: {error}"));
                }
                Some(_) | None => {
                    let reason = error.to_string();
                    streams.insert(name, StreamRecord::Failed { reason });
                }
            }
            return Err(error);
        }
    }
    Ok(())
}

/// Creates the record with the name patterns and the streams that an earlier run saved.
fn begin_record(
    staging: &AccountStaging,
    selection: &StreamSelection,
    options: &AccountOptions,
) -> Result<AccountRecord> {
    let mut record = AccountRecord::new(selection.counts, now());
    let texts = |patterns: &[Pattern]| patterns.iter().map(ToString::to_string).collect();
    record.include = texts(&options.names.include);
    record.exclude = texts(&options.names.exclude);
    staging.write_initial_record(&record)?;
    // Streams that were saved earlier stay in the record, even if they are not selected now, or were deleted since.
    match &staging.earlier {
        Some(earlier) => {
            record.began_at.clone_from(&earlier.began_at);
            let streams = earlier.streams.iter();
            let saved = streams.filter(|(_, stream)| matches!(stream, StreamRecord::Saved { .. }));
            for (name, stream) in saved {
                let mut stream = stream.clone();
                if !staging.path.join(name).is_dir() {
                    let reason = String::from("the directory of its earlier backup is missing");
                    stream = StreamRecord::Failed { reason };
                } else if let StreamRecord::Saved { missing, .. } = &mut stream {
                    missing.retain(|part| !part.starts_with(NOT_CURRENT));
                }
                record.streams.insert(name.clone(), stream);
            }
        }
        None => {
            for name in AccountFiles::open(&staging.path)?.streams {
                let files = BackupFiles::open(&staging.path.join(&name))?;
                let manifest = files.manifest.as_ref();
                let saved = manifest.map(|sealed| saved_record(sealed, files.missing_consumers()));
                record.streams.extend(saved.map(|saved| (name, saved)));
            }
        }
    }
    Ok(record)
}

/// The streams of the account, and which of them to back up.
struct StreamSelection {
    counts: AccountCounts,
    /// The selected streams. Mirrors and streams with sources come before their origins. If they were saved later,
    /// they could contain messages that the backup of their origin lacks, and a restored mirror would skip the
    /// next messages of its origin.
    groups: Vec<Vec<String>>,
    all: Vec<String>,
    /// All mirrors, each with its upstream.
    mirrors: Vec<(String, String)>,
}

impl StreamSelection {
    async fn fetch(connection: &Connection, options: &AccountOptions) -> Result<Self> {
        let (counts, all) = fetch_overview(connection).await?;
        let selected = all.iter().filter(|name| options.names.matches(name));
        let selected: Vec<&String> = selected.collect();
        if selected.is_empty() && options.names.has_patterns() && !all.is_empty() {
            return Err(BackupError::InvalidInput(
                options.names.no_match_message(&all),
            ));
        }
        let failed = BackupError::request("listing the streams");
        let configs = connection.stream_configs().await.map_err(failed)?;
        let mirrors = configs.iter().filter(|(_, config)| is_mirror(config));
        let mirrors = mirrors.flat_map(|(name, config)| {
            upstreams(config).map(|upstream| (name.clone(), upstream.to_owned()))
        });
        let mirrors = mirrors.collect();
        let unknown = Map::new();
        let streams = selected.into_iter().map(|name| {
            let config = configs.get(name).unwrap_or(&unknown);
            (name.clone(), config)
        });
        let groups =
            group_upstreams_first(streams.collect(), |(name, config)| (name.as_str(), config));
        let groups = groups.into_iter().rev();
        let groups = groups.map(|group| group.into_iter().map(|(name, _)| name).collect());
        Ok(Self {
            counts,
            groups: groups.collect(),
            all,
            mirrors,
        })
    }
}

/// Fetches the size of the account and the names of its streams.
async fn fetch_overview(connection: &Connection) -> Result<(AccountCounts, Vec<String>)> {
    let failed = BackupError::request("listing the streams of the account");
    let (totals, names) = connection.account_overview().await.map_err(failed)?;
    let counts = AccountCounts {
        streams: totals.usage.streams,
        consumers: totals.usage.consumers,
    };
    Ok((counts, names))
}

/// Adds the streams that were not backed up, and compares the record with the current state of the account.
async fn complete_record(
    connection: &Connection,
    options: &AccountOptions,
    selection: &StreamSelection,
    record: &mut AccountRecord,
) -> Result<()> {
    let (counts_after, names) = fetch_overview(connection).await?;
    record.counts_after = counts_after;
    for name in selection.all.iter().chain(&names) {
        let stream = record.streams.entry(name.clone());
        stream.or_insert_with(|| match options.names.matches(name) {
            true => StreamRecord::CreatedLater,
            false => StreamRecord::Excluded,
        });
    }
    for name in &names {
        if let Some(stream @ StreamRecord::Deleted) = record.streams.get_mut(name) {
            let reason = String::from("the server listed the stream but did not find it");
            *stream = StreamRecord::Failed { reason };
        }
    }
    // A stream that was created or deleted during the backup explains one of the differences, but not both.
    let listed = (selection.all.len() as u64, names.len() as u64);
    if record.counts_before.streams > listed.0 && record.counts_after.streams > listed.1 {
        record.unexplained.push(format!(
            "the account counts {} streams, but lists only {}",
            record.counts_after.streams, listed.1
        ));
    }
    Ok(())
}

enum Outcome {
    Saved(Box<BackupSummary>),
    /// An earlier run had backed up the stream. Contains the manifest and what the backup lacks.
    Kept(Box<Manifest>, Vec<String>),
}

/// Backs up a stream, unless an earlier run did.
async fn back_up_or_keep(
    connection: &Connection,
    name: &str,
    (path, is_new): (&Path, bool),
    options: &AccountOptions,
    progress: &dyn AccountProgress,
) -> Result<Outcome> {
    // The name comes from the server and becomes part of a path.
    check_name(name)?;
    if path.exists() {
        // Backups get their name when they are complete.
        let files = BackupFiles::open(path)?;
        match &files.manifest {
            Some(manifest) if is_current(connection, name, manifest, options).await? => {
                let missing = files.missing_consumers();
                return Ok(Outcome::Kept(Box::new(manifest.clone()), missing));
            }
            // The backup is of a deleted stream with the same name, or lacks the consumers. It may be removed,
            // because the backup of the account is not finished, so it is not in use yet.
            Some(_) if is_new => {
                fs::remove_dir_all(path).map_err(BackupError::io("removing", path))?;
            }
            Some(_) | None => {
                let path = path.to_owned();
                return Err(BackupError::TargetExists(path));
            }
        }
    }
    let stream_progress = progress.stream(name);
    let saved = back_up_stream(connection, name, path, options.stream, stream_progress).await?;
    Ok(Outcome::Saved(Box::new(saved)))
}

/// Whether an existing backup is of the current stream, and contains its consumers if they are requested.
async fn is_current(
    connection: &Connection,
    name: &str,
    manifest: &Manifest,
    options: &AccountOptions,
) -> Result<bool> {
    let failed = BackupError::request(format!("reading the state of stream {name}"));
    let created = match connection.stream_info(name).await {
        Ok(info) => info.created,
        Err(error) if error.is_stream_not_found() => return Err(failed(error)),
        // The stream is not available, so it cannot be backed up again either.
        Err(_) => return Ok(true),
    };
    let has_consumers = !manifest.without_consumers || options.stream.snapshot.no_consumers;
    Ok(has_consumers && created.is_some() && created == manifest.stream_created)
}

fn saved_record(manifest: &Manifest, missing: Vec<String>) -> StreamRecord {
    StreamRecord::Saved {
        archive_sha256: manifest.archive_sha256.clone(),
        consumers: (manifest.consumers.len() + manifest.missing_consumers.len()) as u64,
        taken_at: manifest.taken_at.clone(),
        missing,
    }
}
