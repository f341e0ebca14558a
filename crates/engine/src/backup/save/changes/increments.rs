//! Decides for each stream whether it is unchanged, needs only its new messages, or needs a snapshot.
//!
//! A list stands in for the requests of idle streams, but only one that is read when their turn has come. An earlier one
//! would miss the jobs that have arrived from a queue since.
//!
//! A stream needs a snapshot if its backlog is large (see `cost`), if single messages can't be read, or if the stream
//! is edited meanwhile. It also needs a snapshot if a new message vanishes before it is read in each of 3 attempts, or
//! 20 for a queue.
//!
//! A round lists the deleted sequences if the stream has changed, has another leader, or was not asked for five
//! minutes. Above 100,000 deleted sequences, counts replace that list. A change of leader, or the removal of any
//! message but the oldest, then forces a snapshot.
//!
//! A mirror that was created again, or has lost its first messages, is saved in full, because it has copied its
//! upstream again.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use serde_json::Value;

use super::baseline::Baseline;
use super::cost::{SMALL_BACKLOG, needs_snapshot};
use super::limits::RoundLimits;
use super::new_messages::{Increment, Source, save_increment, seal_increment};
use super::witnesses::{check_mirror, has_sequences};
use crate::backup::Progress;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::BackupOptions;
use crate::backup::restore_marker::{KEY, UNFINISHED, has_marker};
use crate::backup::save::backup_stream::now;
use crate::backup::save::preflight::SourceState;
use crate::backup::save::repair::Additions;
use crate::backup::save::retry::RetryState;
use crate::backup::save::source_positions::fetch_source_positions;
use crate::backup::summary::BackupSummary;
use crate::continuity::{sight_stream, workers_of};
use lifeboat_archive::internal::offline::{Manifest, Staging};
use lifeboat_client::internal::{
    Connection, ConsumerInfo, ConsumerList, ITEMS_PER_PAGE, StreamInfo,
};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::continuity::Sighting;

/// The time in which a new leader applies its log.
const APPLY_TIME: Duration = Duration::from_secs(2);

/// The earlier backups of an account's streams, and what this run has found out about each.
pub(crate) struct Increments<'a> {
    baselines: &'a BTreeMap<String, Baseline>,
    /// Whether the backups of queues can get more messages later in the run.
    amends_queues: bool,
    pub(crate) limits: Option<&'a RoundLimits>,
    captures: Mutex<BTreeMap<String, Capture>>,
    /// The states of the streams whose turn has begun, from one list.
    listed: Mutex<BTreeMap<String, Value>>,
}

pub(crate) struct Capture {
    /// The stream before its messages were read.
    pub(crate) baseline: Baseline,
    pub(crate) info: StreamInfo,
    pub(crate) start: Sighting,
    /// What has happened to the consumers of its earlier backup.
    pub(crate) lost_consumers: Vec<Damage>,
    seen_at: String,
    /// The messages that the backup leaves out, unless it is a snapshot.
    pub(crate) retained: Option<Sequences>,
    /// The stream, if it is unchanged and has no backup in this run.
    unchanged: Option<Box<Source>>,
}

pub(crate) enum Attempt {
    Unchanged,
    Saved(Box<BackupSummary>),
    NeedsSnapshot,
}

impl<'a> Increments<'a> {
    pub(crate) fn new(
        baselines: &'a BTreeMap<String, Baseline>,
        amends_queues: bool,
        limits: Option<&'a RoundLimits>,
    ) -> Self {
        Self {
            baselines,
            amends_queues,
            limits,
            captures: Mutex::default(),
            listed: Mutex::default(),
        }
    }

    fn with_captures<T>(&self, work: impl FnOnce(&mut BTreeMap<String, Capture>) -> T) -> T {
        work(&mut self.captures.lock())
    }

    /// Reads the states of streams together, so that the unchanged ones need no requests. An earlier list would not do: the
    /// order of the streams has to hold for these too. The account has `all` streams.
    pub(crate) async fn list(
        &self,
        connection: &Connection,
        names: &[String],
        all: usize,
        has_silent: bool,
    ) {
        let is_cheaper = names.len() > 1 + all / ITEMS_PER_PAGE;
        // A single backup would wait for the silent streams again.
        let is_quick = !has_silent || connection.is_continuous();
        let mut listed = BTreeMap::new();
        if is_cheaper
            && is_quick
            && !self.baselines.is_empty()
            && let Ok(mut found) = connection.reach_streams(names).await
        {
            (found.reports).retain(|name, _| !found.silent.contains(name));
            listed = found.reports;
        }
        *self.listed.lock() = listed;
    }

    /// Returns the state of a stream, if the list shows that it is unchanged.
    async fn find_unchanged(
        &self,
        connection: &Connection,
        stream: &str,
        earlier: &[ConsumerInfo],
        has_consumers: bool,
    ) -> Option<SourceState> {
        let previous = self.baselines.get(stream)?;
        let report = self.listed.lock().remove(stream)?;
        if report["state"]["last_seq"] != previous.cursor() {
            return None;
        }
        let before = SourceState::of(connection, stream, &report, Some(earlier));
        let mut before = (before.await.ok()).filter(|one| !one.info.is_losing_quorum())?;
        prepare_consumers(&mut before, earlier, has_consumers);
        Baseline::of(&before, !has_consumers)
            .has_same_state(previous)
            .then_some(before)
    }

    pub(crate) fn take(&self, stream: &str) -> Option<Capture> {
        self.with_captures(|captures| captures.remove(stream))
    }

    /// Describes the whole stream. `saved` is its backup in this run.
    pub(crate) fn manifest(&self, stream: &str, saved: Option<Manifest>) -> Option<Manifest> {
        self.with_captures(|captures| {
            let capture = captures.get(stream)?;
            let mut manifest = saved.or_else(|| {
                Some(Manifest {
                    stream: stream.to_owned(),
                    last_sequence: capture.unchanged.as_ref()?.before.info.state.last_seq,
                    taken_at: capture.seen_at.clone(),
                    ..Manifest::default()
                })
            })?;
            if let Some(retained) = &capture.retained {
                manifest.messages += retained.len();
                manifest.first_sequence = retained.min().unwrap_or(manifest.first_sequence);
            }
            Some(manifest)
        })
    }

    /// Forgets the earlier messages of a queue that it no longer has.
    pub(crate) fn retain(&self, stream: &str, listed: &Sequences) {
        self.with_captures(|captures| {
            let capture = captures.get_mut(stream);
            if let Some(retained) = capture.and_then(|capture| capture.retained.as_mut()) {
                *retained &= listed;
            }
        });
    }

    /// Records who sends the snapshot of a stream, so that later backups can rely on its counts. Fails if the round has
    /// no room for it.
    pub(crate) async fn begin_snapshot(&self, connection: &Connection, stream: &str) -> Result<()> {
        if let Some(mut capture) = self.take(stream) {
            self.admit(stream, capture.info.state.bytes)?;
            capture.baseline.tenure = connection.tenure_for_counts(&capture.info).await;
            self.with_captures(|captures| captures.insert(stream.to_owned(), capture));
        }
        Ok(())
    }

    fn admit(&self, stream: &str, bytes: u64) -> Result<()> {
        self.limits
            .map_or(Ok(()), |limits| limits.admit(stream, bytes))
    }

    /// Writes the backup of an unchanged stream, so that it can be amended.
    pub(crate) async fn write_unchanged(
        &self,
        connection: &Connection,
        stream: &str,
        target: &Path,
    ) -> Result<Option<BackupSummary>> {
        let source = self.with_captures(|captures| captures.get_mut(stream)?.unchanged.take());
        let Some(mut source) = source else {
            return Ok(None);
        };
        if source.before.server.is_none()
            && let Ok(info) = connection.stream_info(stream).await
        {
            source.before.server = connection.leader_version(&info).await;
        }
        let (staging, last) = (Staging::create(target)?, source.before.info.state.last_seq);
        let additions = Additions::new(connection, stream, staging.path());
        seal_increment(
            connection,
            *source,
            additions,
            Sequences::default(),
            last,
            staging,
            target,
        )
        .await
        .map(Some)
    }

    /// Saves the changes of a stream. The `earlier` consumers are restored at these positions.
    pub(crate) async fn save(
        &self,
        connection: &Connection,
        stream: &str,
        earlier: &[ConsumerInfo],
        target: &Path,
        options: BackupOptions,
        progress: &dyn Progress,
    ) -> Result<Attempt> {
        let (began, mut retry) = (Instant::now(), RetryState::new(options));
        loop {
            retry.attempts += 1;
            let attempt = self.attempt(connection, stream, earlier, target, options);
            match attempt.await {
                Ok(Attempt::Saved(mut summary)) => {
                    (summary.attempts, summary.elapsed) = (retry.attempts, began.elapsed());
                    return Ok(Attempt::Saved(summary));
                }
                Err(BackupError::StreamDeleted(_)) => return Ok(Attempt::NeedsSnapshot),
                Err(error) if error.remedy_of_barred_read().is_some() => {
                    // The snapshot of a large stream would take longer than an election, and hold up the next points.
                    let bytes = self.with_captures(|all| Some(all.get(stream)?.info.state.bytes));
                    return match bytes > Some(SMALL_BACKLOG.1) && connection.expects_meta_leader() {
                        true => Err(error),
                        false => Ok(Attempt::NeedsSnapshot),
                    };
                }
                Err(error) if error.is_transient() => {
                    pause_for(retry.pause_after(error, connection, stream, progress)?).await;
                }
                other => return other,
            }
        }
    }

    async fn attempt(
        &self,
        connection: &Connection,
        stream: &str,
        earlier: &[ConsumerInfo],
        target: &Path,
        options: BackupOptions,
    ) -> Result<Attempt> {
        let previous = self.baselines.get(stream);
        let cursor = previous.map_or(0, Baseline::cursor);
        let has_consumers = !options.snapshot.no_consumers;
        let unchanged = self.find_unchanged(connection, stream, earlier, has_consumers);
        let before = match unchanged.await {
            Some(before) => before,
            None => fetch_state(connection, stream, earlier, previous, has_consumers).await?,
        };
        let (mut baseline, info) = (Baseline::of(&before, !has_consumers), before.info.clone());
        let has_all_names = has_consumers && before.unnamed_consumers == 0;
        let start = sight_start(connection, &before, has_all_names);
        let mut lost_consumers = Vec::new();
        if let Some(previous) = previous {
            if has_all_names {
                lost_consumers = baseline
                    .follow_consumers(connection, previous, &before, &start)
                    .await;
            } else {
                baseline.keep_consumers_of(previous);
            }
        }
        let checked = check_mirror(connection, &before, &mut baseline, previous).await;
        let record = |retained, unchanged| {
            let capture = Capture {
                baseline: baseline.clone(),
                info: info.clone(),
                lost_consumers: lost_consumers.clone(),
                start: start.clone(),
                seen_at: now(),
                retained,
                unchanged,
            };
            self.with_captures(|captures| drop(captures.insert(stream.to_owned(), capture)));
        };
        // A denied request leads to a snapshot, which needs this record.
        record(None, None);
        checked?;
        let Some(previous) = previous.filter(|one| one.may_continue() && baseline.may_continue())
        else {
            return Ok(Attempt::NeedsSnapshot);
        };
        let is_unchanged =
            baseline.has_same_state(previous) && has_sequences(connection, &info, previous).await?;
        let has_unnamed = before.unnamed_consumers > 0;
        if !is_unchanged && (has_unnamed || needs_snapshot(&info, cursor, self.amends_queues)) {
            return Ok(Attempt::NeedsSnapshot);
        }
        let source = Source {
            positions: fetch_source_positions(connection, &before.info).await?,
            before,
            has_consumers,
        };
        if is_unchanged {
            record(Some(previous.live().clone()), Some(Box::new(source)));
            return Ok(Attempt::Unchanged);
        }
        self.admit(stream, previous.estimate_new_bytes(&info.state))?;
        let saving = Box::pin(save_increment(connection, source, previous, target));
        let Some(Increment { summary, retained }) = saving.await? else {
            return Ok(Attempt::NeedsSnapshot);
        };
        record(Some(retained), None);
        Ok(Attempt::Saved(Box::new(summary)))
    }
}

fn sight_start(connection: &Connection, before: &SourceState, has_all_consumers: bool) -> Sighting {
    Sighting {
        workers: has_all_consumers.then(|| workers_of(&before.consumers, &before.info)),
        ..sight_stream(&before.info, connection.max_payload() as u64)
    }
}

fn prepare_consumers(before: &mut SourceState, earlier: &[ConsumerInfo], has_consumers: bool) {
    before.use_positions(earlier);
    if !has_consumers {
        (before.consumers, before.unnamed_consumers) = (ConsumerList::default(), 0);
    }
}

/// Reads the state of a stream, from a leader that has reached its `previous` backup.
async fn fetch_state(
    connection: &Connection,
    stream: &str,
    earlier: &[ConsumerInfo],
    previous: Option<&Baseline>,
    has_consumers: bool,
) -> Result<SourceState> {
    let cursor = previous.map_or(0, Baseline::cursor);
    let mut before = SourceState::fetch(connection, stream).await?;
    if before.info.state.last_seq < cursor && !before.info.followers().is_empty() {
        pause_for(APPLY_TIME).await;
        before = SourceState::fetch(connection, stream).await?;
    }
    // Behind a partition, it can be older than what its successor has sent.
    if previous.is_some() && before.info.state.last_seq <= cursor && before.info.is_losing_quorum()
    {
        return Err(BackupError::NoLeader(stream.to_owned()));
    }
    prepare_consumers(&mut before, earlier, has_consumers);
    if has_marker(&before.info.config) {
        return Err(BackupError::UnfinishedRestore(format!(
            "stream {stream} is not saved: {UNFINISHED}, or check the stream and remove `{KEY}` from its metadata"
        )));
    }
    Ok(before)
}
