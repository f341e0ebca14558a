//! Reads the state of a stream before its backup, and finds out afterwards what the archive lacks.

use std::collections::BTreeSet;
use std::time::Duration;

use semver::Version;
use serde::Deserialize as _;
use serde_json::Value;
use tokio::time::timeout;

use super::receive::ReceivedArchive;
use crate::backup::error::{BackupError, Result};
use crate::backup::restore_marker::{MarkerOwner, find_owner};
use lifeboat_archive::internal::offline::{SaveReason, SavedConsumer};
use lifeboat_archive::internal::{Consumer, Scan};
use lifeboat_client::internal::{Connection, ConsumerInfo, ConsumerList, StreamInfo};
use lifeboat_model::internal::{Origin, Sequences, did_you_mean, parse_time_ns};

/// The number of lost messages after which the search for more may stop.
const MAX_COUNTED: u64 = 1000;
/// How long a backup that has all its messages waits for the configuration. A leader that has just died must not hold it up.
const EDIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of a stream before its backup.
pub struct SourceState {
    /// The message counts and sequences, as the server sent them.
    pub state: Value,
    pub info: StreamInfo,
    pub consumers: ConsumerList,
    /// The number of further consumers, whose names only a meta leader could tell.
    pub(super) unnamed_consumers: usize,
    /// The consumers whose positions are from the start of the backup of their account.
    consumers_set_back: BTreeSet<String>,
    /// The version of the server that leads the stream.
    pub server: Option<Version>,
    pub origin: Origin,
    /// The time of that server.
    pub(super) read_at_ns: Option<i64>,
}

impl SourceState {
    pub async fn fetch(connection: &Connection, stream: &str) -> Result<Self> {
        Self::fetch_with(connection, stream, None).await
    }

    /// Like [`SourceState::fetch`], without a request for consumers if the stream counts none.
    pub(super) async fn fetch_for_snapshot(connection: &Connection, stream: &str) -> Result<Self> {
        Self::fetch_with(connection, stream, Some(&[])).await
    }

    async fn fetch_with(
        connection: &Connection,
        stream: &str,
        consumers: Option<&[ConsumerInfo]>,
    ) -> Result<Self> {
        let failed = || BackupError::request(format!("reading the state of stream {stream}"));
        let response = match connection.stream_info_json(stream).await {
            Err(error) if error.is_stream_not_found() => {
                // The names are only needed for a suggestion.
                let names = connection.stream_names().await.unwrap_or_default();
                return Err(BackupError::StreamNotFound {
                    stream: stream.to_owned(),
                    hint: did_you_mean(stream, &names),
                });
            }
            response => response.map_err(failed())?,
        };
        let mut state = Self::of(connection, stream, &response, consumers).await?;
        state.server = connection.leader_version(&state.info).await;
        Ok(state)
    }

    /// Completes a response to `STREAM.INFO`, apart from the version of its server. The consumers are requested unless `earlier` has as many as it counts.
    pub async fn of(
        connection: &Connection,
        stream: &str,
        response: &Value,
        earlier: Option<&[ConsumerInfo]>,
    ) -> Result<Self> {
        let failed = || BackupError::request(format!("reading the state of stream {stream}"));
        let info = StreamInfo::deserialize(response).map_err(|error| BackupError::Io {
            what: format!("decoding the state of stream {stream}"),
            source: error.into(),
        })?;
        let info = require_leader(info)?;
        // It has a temporary configuration, and may lack messages and consumers.
        if let Some(MarkerOwner::Running | MarkerOwner::Unknown) =
            find_owner(connection, &info.config).await
        {
            return Err(BackupError::ConcurrentRestore(stream.to_owned()));
        }
        connection.watch_link(&info).await;
        let (mut consumers, mut unnamed_consumers) = (ConsumerList::default(), 0);
        match earlier.filter(|earlier| earlier.len() == info.state.consumer_count) {
            Some(earlier) => consumers.infos = earlier.to_vec(),
            None => {
                let reached = connection.reach_consumers(&info).await;
                (consumers, unnamed_consumers) = reached.map_err(failed())?;
            }
        }
        Ok(Self {
            state: response["state"].clone(),
            server: None,
            origin: connection.origin(std::slice::from_ref(&info)).await,
            read_at_ns: response["ts"].as_str().and_then(parse_time_ns),
            info,
            consumers,
            unnamed_consumers,
            consumers_set_back: BTreeSet::new(),
        })
    }

    /// Gives the consumers the positions that they had at the start of the backup of their account.
    pub(super) fn use_positions(&mut self, earlier: &[ConsumerInfo]) {
        for info in &mut self.consumers.infos {
            // A consumer that is behind its earlier position was created again.
            if let Some(earlier) = earlier.iter().find(|earlier| earlier.name == info.name)
                && earlier.delivered.stream <= info.delivered.stream
                && earlier.ack_floor.stream <= info.ack_floor.stream
            {
                *info = ConsumerInfo {
                    config: std::mem::take(&mut info.config),
                    ..earlier.clone()
                };
                self.consumers_set_back.insert(info.name.clone());
            }
        }
    }

    /// Whether the stream has another configuration by now. Its messages can then exceed the limits that were read, or be
    /// gone for other ones. Without a response, nothing shows that.
    pub(super) async fn is_edited(&self, connection: &Connection) -> bool {
        let settings = |config: &Value| {
            let mut settings = config.as_object().cloned().unwrap_or_default();
            // Servers and controllers keep their own records there.
            settings.remove("metadata");
            settings
        };
        let current = timeout(EDIT_TIMEOUT, fetch_info(connection, self.info.name())).await;
        matches!(current, Ok(Ok(current)) if settings(&current.config) != settings(&self.info.config))
    }

    /// Returns the names of the consumers.
    pub(super) fn consumer_names(&self) -> Vec<String> {
        let names = self.consumers.infos.iter().map(|info| &info.name);
        names.chain(&self.consumers.unresponsive).cloned().collect()
    }

    /// Whether the stream has memory storage. Servers up to 2.14 create no snapshots of such streams.
    pub fn is_in_memory(&self) -> bool {
        self.info.settings().is_in_memory()
    }
}

/// Returns the configuration and state of a stream, as its leader reports them.
pub(super) async fn fetch_info(connection: &Connection, stream: &str) -> Result<StreamInfo> {
    let failed = BackupError::request(format!("reading the state of stream {stream}"));
    require_leader(connection.stream_info(stream).await.map_err(failed)?)
}

/// Without a leader, a follower responds, whose state can be old.
fn require_leader(info: StreamInfo) -> Result<StreamInfo> {
    match info.is_from_leader() {
        true => Ok(info),
        false => Err(BackupError::NoLeader(info.name().to_owned())),
    }
}

/// The consumers that an archive lacks or has at an earlier position.
#[derive(Debug, Default)]
pub(super) struct ConsumerGaps {
    /// The names of the consumers that the archive lacks.
    pub(crate) missing: Vec<String>,
    /// The consumers whose position is known, to be saved next to the archive.
    pub(crate) saved: Vec<SavedConsumer>,
}

/// Compares the consumers before the backup with those in the archive. `names` are the consumers that still exist:
/// a consumer that was deleted during the backup is not missing.
pub(super) fn find_consumer_gaps(
    before: &SourceState,
    names: &[String],
    scan: &Scan,
) -> ConsumerGaps {
    let mut gaps = ConsumerGaps::default();
    let find = |name: &str| {
        let mut archived = scan.consumers.iter();
        archived.find(|consumer| consumer.name == name)
    };
    for info in &before.consumers.infos {
        let reason = match find(&info.name) {
            None if names.contains(&info.name) => {
                gaps.missing.push(info.name.clone());
                SaveReason::NotInArchive
            }
            Some(archived)
                if before.consumers_set_back.contains(&info.name)
                    && has_advanced(archived, info) =>
            {
                SaveReason::Advanced
            }
            Some(archived) if archived.state.delivered.stream < info.delivered.stream => {
                SaveReason::ResetToAckFloor
            }
            _ => continue,
        };
        gaps.saved.push(saved_consumer(info, reason));
    }
    for name in &before.consumers.unresponsive {
        if find(name).is_none() && names.contains(name) {
            gaps.missing.push(name.clone());
        }
    }
    gaps
}

/// Whether a consumer that is restored may have acknowledged messages between a report and its archive.
fn has_advanced(archived: &Consumer, earlier: &ConsumerInfo) -> bool {
    let state = &archived.state;
    let finished = (state.delivered.consumer).saturating_sub(state.pending.len() as u64);
    let has_finished =
        finished > (earlier.delivered.consumer).saturating_sub(earlier.num_ack_pending);
    !archived.is_short_lived()
        && (has_finished || state.ack_floor.consumer > earlier.ack_floor.consumer)
}

/// Converts a consumer to the form in which it is saved next to the archive.
pub(super) fn saved_consumer(info: &ConsumerInfo, reason: SaveReason) -> SavedConsumer {
    SavedConsumer {
        name: info.name.clone(),
        reason,
        created: info.created.clone(),
        config: info.config.clone(),
        delivered: info.delivered,
        ack_floor: info.ack_floor,
        num_ack_pending: info.num_ack_pending,
    }
}

/// Compares an archive with its stream. Returns the number of messages that were removed from the stream during
/// the backup and are not in the archive.
///
/// Servers up to 2.14 silently leave out messages from a snapshot while others are evicted or purged
/// (`filestore.go`, the loop over `fs.blks` in `streamSnapshot`), and restore the incomplete archive without an
/// error. Version 2.15 leaves out messages that it cannot read.
pub(super) async fn check_completeness(
    connection: &Connection,
    stream: &str,
    received: &ReceivedArchive,
) -> Result<u64> {
    let (before, scan) = (&received.decoded_state, &received.scan);
    // A block archive may also contain messages that were published during the backup. They do not count here.
    // Messages that were evicted during the backup are in the archive.
    let found = scan.live.rank(before.last_seq) + scan.evicted.rank(before.last_seq);
    let missing = before.messages.saturating_sub(found);
    if missing == 0 {
        return Ok(0);
    }
    let mut absent = Sequences::default();
    absent.insert_range(before.first_seq.max(1)..=before.last_seq);
    let absent = absent - &scan.live - &scan.evicted;
    let failed = BackupError::request(format!("checking which messages {stream} still has"));
    let lost = connection.stored_among(stream, absent, MAX_COUNTED).await;
    let lost = lost.map_err(failed)?;
    match lost.min() {
        None => Ok(missing),
        Some(first) => Err(BackupError::IncompleteSnapshot {
            stream: stream.to_owned(),
            lost: lost.len(),
            first,
        }),
    }
}
