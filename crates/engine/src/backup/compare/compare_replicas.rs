//! Compares every replica of a restored stream with its backup. Only the leader creates snapshots, so the replicas
//! lead one after the other. The snapshots are compared while they arrive and never stored.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use lifeboat_wait::{Probe, pause_for, until};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::compare_archives::ArchiveComparison;
use super::missing_messages::MissingMessages;
use crate::backup::blocking::{ChunkReader, join};
use crate::backup::catch_up::CatchUp;
use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use lifeboat_archive::internal::{ReadCallback, VisitStop};
use lifeboat_client::internal::{SnapshotOptions, StreamInfo, read_messages};
use lifeboat_model::internal::Sequences;

/// How long the followers may take to become current.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a follower may stay silent while clients wait for the stream.
const SILENT_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of operations that a follower may be behind, because clients may publish meanwhile.
const MAX_LAG: u64 = 1000;
/// How long it may take until a replica becomes leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(120);
/// The time between two requests to the same leader to step down. Followers that lag behind need it to catch up.
const STEP_DOWN_INTERVAL: Duration = Duration::from_secs(20);
/// Maximum number of snapshots for a stream without followers.
const MAX_SNAPSHOTS: u32 = 5;
/// Maximum number of snapshots for all replicas together.
const MAX_SNAPSHOTS_REPLICATED: u32 = 15;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Number of chunks that wait for the comparison.
const CHUNKS_AHEAD: usize = 8;

/// The result of a comparison without a mismatch.
#[derive(Debug, Clone, Default)]
pub struct Comparison {
    /// The servers whose replicas were compared. The name of a standalone server is empty.
    pub replicas: Vec<String>,
    /// Messages that the server has removed for a valid reason.
    pub missing_messages: MissingMessages,
    /// Durable consumers that lost their position, in sentences.
    pub(crate) misplaced_consumers: Vec<String>,
    /// Why the stream lacks its `max_bytes`, in a sentence.
    pub(crate) missing_limit: Option<String>,
}

/// Whether clients can publish to a restored stream during its comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Publishers {
    Admitted,
    Blocked,
}

/// Returns the followers that are offline, or from which the leader has never heard.
fn silent_followers(info: &StreamInfo) -> Vec<&str> {
    let followers = info.cluster.iter().flat_map(|group| &group.replicas);
    followers
        .filter(|follower| follower.offline || follower.last_seen().is_none())
        .map(|follower| follower.name.as_str())
        .collect()
}

/// Counts the replicas that the configuration asks for, and that the leader does not list.
fn count_unlisted(info: &StreamInfo) -> u64 {
    let listed = info
        .cluster
        .as_ref()
        .map(|group| group.replicas.len() as u64 + 1);
    listed.map_or(0, |listed| {
        info.settings().replicas().saturating_sub(listed)
    })
}

impl RestoreJob<'_> {
    /// Compares a restored stream with its backup, on every replica or only on the leader.
    pub async fn compare_replicas(&self, publishers: Publishers) -> Result<Comparison> {
        let stream = &self.plan.stream;
        let mut comparison = Comparison::default();
        let info = self.wait_until_current(publishers).await?;
        let waivers = &self.plan.waivers;
        if waivers.snapshot.is_some() {
            return Ok(comparison);
        }
        let mut silent = silent_followers(&info).join(", ");
        if silent.is_empty() && count_unlisted(&info) > 0 {
            silent = String::from("all replicas that its configuration asks for");
        }
        if !silent.is_empty() {
            self.compare_leader(&info).await?;
            let reason = format!(
                "only its leader was compared, because there is no response from {silent}; run `lifeboat triage`"
            );
            return Err(BackupError::comparison_incomplete(stream, &reason));
        }
        let leader = info.leader();
        // From 2.15 on, a standalone server names itself as the leader.
        let is_standalone = leader.is_none() || self.connection.is_standalone();
        let mut remaining: BTreeSet<String> = [leader.unwrap_or_default().to_owned()].into();
        if self.options.every_replica && waivers.step_down.is_none() {
            remaining.extend(info.followers().into_iter().map(str::to_owned));
        }
        let max_snapshots = if is_standalone {
            MAX_SNAPSHOTS
        } else {
            MAX_SNAPSHOTS_REPLICATED
        };
        let mut snapshots = 0;
        while let Some(next) = remaining.first().cloned() {
            snapshots += 1;
            if snapshots > max_snapshots {
                let reason = "the leader of the stream keeps changing";
                return Err(BackupError::comparison_incomplete(stream, &reason));
            }
            let leader = if is_standalone {
                next
            } else {
                self.elect_one_of(&remaining, &next).await?
            };
            let missing = match self.compare_leader(&info).await {
                Ok(missing) => missing,
                Err(error @ BackupError::ContentMismatch { .. }) => return Err(error),
                Err(error) if snapshots == max_snapshots => return Err(error),
                // The server may have sent a damaged snapshot, as it can during backups.
                Err(error) => {
                    // The next step that the error advises is not due yet.
                    let cause = if let BackupError::ComparisonIncomplete { reason, .. } = &error {
                        reason.clone()
                    } else {
                        error.to_string()
                    };
                    let note = format!("{stream}: {cause}; repeating the comparison");
                    self.progress.note(&note);
                    pause_for(RETRY_PAUSE).await;
                    continue;
                }
            };
            // After a leader change, it is unknown which replica sent the snapshot.
            if is_standalone || self.is_leader(&leader).await {
                remaining.remove(&leader);
                comparison.missing_messages = comparison.missing_messages.max(missing);
                comparison.replicas.push(leader);
            }
        }
        if let Some(receiver) = leader.filter(|_| self.plan.has_sources_on_one_replica()) {
            let only = [receiver.to_owned()].into();
            self.elect_one_of(&only, receiver).await?;
        }
        Ok(comparison)
    }

    async fn is_leader(&self, server: &str) -> bool {
        let info = self.connection.stream_info(&self.plan.stream).await;
        info.is_ok_and(|info| info.leader() == Some(server))
    }

    async fn check_catch_up(&self, info: &StreamInfo) -> CatchUp {
        let family = self.plan.newer.family.as_ref();
        match family.and_then(|family| family.followers.as_ref()) {
            Some(followers) => followers.check(info).await,
            None => CatchUp::Unknown,
        }
    }

    /// Waits until the leader has reported every follower as current for a while: see [`CatchUp`]. While publishers are blocked, a
    /// silent follower is not awaited for long.
    async fn wait_until_current(&self, publishers: Publishers) -> Result<StreamInfo> {
        let began = Instant::now();
        let stream = &self.plan.stream;
        let current_since = Mutex::new(None::<Instant>);
        let current = until(CURRENT_TIMEOUT, || async {
            let not_current = |reason: String| {
                *current_since.lock() = None;
                Probe::Pending(reason)
            };
            let info = match self.connection.stream_info(stream).await {
                Ok(info) => info,
                Err(error) => return not_current(error.to_string()),
            };
            let Some(group) = &info.cluster else {
                return Probe::Ready(info);
            };
            let is_overdue = publishers == Publishers::Blocked && began.elapsed() >= SILENT_TIMEOUT;
            let excused = if is_overdue {
                silent_followers(&info)
            } else {
                Vec::new()
            };
            let mut replicas = group
                .replicas
                .iter()
                .filter(|replica| !excused.contains(&replica.name.as_str()));
            let lagging = replicas.find(|replica| replica.offline || replica.is_behind(MAX_LAG));
            if info.leader().is_none() {
                return not_current(String::from("the stream has no leader"));
            }
            if let Some(replica) = lagging {
                return not_current(format!(
                    "the replica on {} is offline or behind",
                    replica.name
                ));
            }
            if count_unlisted(&info) > 0 && began.elapsed() < SILENT_TIMEOUT {
                return not_current(String::from("the leader does not list all replicas"));
            }
            let since = *current_since.lock().get_or_insert_with(Instant::now);
            if group.replicas.is_empty()
                || since.elapsed() >= self.check_catch_up(&info).await.patience()
            {
                return Probe::Ready(info);
            }
            Probe::Pending(String::from("all replicas are current"))
        });
        let incomplete = |timed_out| BackupError::comparison_incomplete(stream, &timed_out);
        current.await.map_err(incomplete)
    }

    /// Asks the leader to step down until one of the `remaining` replicas leads. Older servers ignore the
    /// `preferred` one. Returns the new leader.
    async fn elect_one_of(&self, remaining: &BTreeSet<String>, preferred: &str) -> Result<String> {
        let (connection, stream) = (self.connection, &self.plan.stream);
        let last_request = Mutex::new(None::<(Instant, String)>);
        let elected = until(LEADER_TIMEOUT, || async {
            let info = match connection.stream_info(stream).await {
                Ok(info) => info,
                Err(error) => return Probe::Pending(error.to_string()),
            };
            let Some(leader) = info.leader() else {
                return Probe::Pending(String::from("the stream has no leader"));
            };
            if remaining.contains(leader) {
                return Probe::Ready(leader.to_owned());
            }
            let state = format!("{leader} is the leader");
            let is_recent = |(time, server): &(Instant, String)| {
                server == leader && time.elapsed() < STEP_DOWN_INTERVAL
            };
            if last_request.lock().as_ref().is_some_and(is_recent) {
                return Probe::Pending(state);
            }
            *last_request.lock() = Some((Instant::now(), leader.to_owned()));
            match connection.step_down(stream, preferred).await {
                Ok(()) => Probe::Pending(state),
                Err(error) => Probe::Pending(format!("{state}: {error}")),
            }
        });
        elected.await.map_err(|timed_out| {
            let reason = format!("{preferred} did not become leader: {timed_out}");
            BackupError::comparison_incomplete(stream, &reason)
        })
    }

    /// Compares a snapshot of the leader with the backup. `info` is from after the restore.
    async fn compare_leader(&self, info: &StreamInfo) -> Result<MissingMessages> {
        let stream = &self.plan.stream;
        let failed = |error| BackupError::comparison_incomplete(stream, &error);
        self.progress.phase("comparing", Some(self.plan.bytes));
        let options = SnapshotOptions {
            no_consumers: true,
            ..SnapshotOptions::default()
        };
        let options = options.for_link(self.connection);
        let link = self.connection.reserve_snapshot(info, options).await;
        let snapshot = self.connection.snapshot(stream, options).await;
        let mut snapshot = snapshot.map_err(failed)?;
        let (send, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let (archive, live) = (self.backup.archive.clone(), self.backup.scan.live.clone());
        let sampled = self.sample_sequences();
        let decoded = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&decoded);
        let comparing = lifeboat_wait::spawn_blocking(move || {
            let on_decoded: ReadCallback = Arc::new(move |bytes| {
                counter.fetch_add(bytes, Ordering::Relaxed);
                Ok(())
            });
            ArchiveComparison::start(&archive, live, sampled)
                .run(ChunkReader::new(chunks), on_decoded)
        });
        let received = async {
            while let Some(chunk) = snapshot.next_chunk().await? {
                self.progress.done(decoded.load(Ordering::Relaxed));
                if send.send(chunk).await.is_err() {
                    break;
                }
            }
            Ok(())
        }
        .await;
        drop((send, link));
        let differences = join(comparing).await?;
        self.progress.done(decoded.load(Ordering::Relaxed));
        received.map_err(failed)?;
        let differences = differences?;
        if let Some(sequence) = differences.first_mismatch {
            return Err(BackupError::ContentMismatch {
                stream: stream.clone(),
                difference: self.describe_mismatch(sequence).await,
            });
        }
        let missing = MissingMessages::explain(self, differences.missing).await?;
        if let Some(note) = self.compare_subjects(info, differences.samples).await? {
            self.unchecked.get_or_init(|| note);
        }
        Ok(missing)
    }

    async fn describe_mismatch(&self, sequence: u64) -> String {
        let mut expected = None;
        let wanted: Sequences = [sequence].into_iter().collect();
        let read = (self.backup.archive).messages(Some(&wanted), &mut |message| {
            expected = Some(message.to_stored().fingerprint());
            Err(VisitStop::EndedEarly)
        });
        let Ok(connection) = self.guarded().await else {
            return format!("message {sequence} is not {expected:?}");
        };
        let stored = read_messages(&connection, &self.plan.stream, [sequence]);
        let found = std::pin::pin!(stored).next().await;
        let found = found.map(|found| found.map(|message| message.fingerprint()));
        format!("it has {found:?}, but the backup has {expected:?} ({read:?})")
    }
}
