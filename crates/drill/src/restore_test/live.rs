//! The recovery points of a live system: what a disaster would have lost at the end of its backup.

use std::time::Duration;

use lifeboat_wait::{Probe, TimedOut, until};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::backup_input::BackupInput;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::NameFilter;

/// How long the live system may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// The backup of a live system, with the recovery points of its streams.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LiveBackup {
    /// Options that selected the streams, such as `--include` and a pattern.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub selection: Vec<String>,
    /// Duration of the backup.
    pub backup_seconds: f64,
    /// Recovery points of all streams in the backup, by name.
    pub recovery_points: Vec<RecoveryPoint>,
}

/// The recovery point of a stream: what a disaster at the end of the backup would have lost.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RecoveryPoint {
    /// Name of the stream.
    pub stream: String,
    /// Time since the stream was backed up. Absent if the backup time is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<f64>,
    /// Number of messages that were published since then. Absent if the stream did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_since: Option<u64>,
}

impl LiveBackup {
    /// Returns the number of messages that were published to all streams since their backups, unless it is unknown
    /// for one of them.
    pub fn messages_since(&self) -> Option<u64> {
        let mut points = self.recovery_points.iter();
        points.try_fold(0, |sum: u64, point| {
            Some(sum.saturating_add(point.messages_since?))
        })
    }

    pub fn age_seconds(&self) -> Option<f64> {
        let ages = self.recovery_points.iter();
        let ages = ages.filter_map(|point| point.age_seconds);
        ages.reduce(f64::max)
    }
}

pub async fn recovery_points(
    connection: &Connection,
    backup: &BackupInput,
    names: &NameFilter,
    backup_seconds: f64,
) -> LiveBackup {
    let mut recovery_points = Vec::new();
    let mut is_responsive = true;
    for stream in &backup.streams {
        let mut last_sequence = None;
        // After a timeout, the remaining streams are skipped. Otherwise each of them could time out too.
        if is_responsive {
            match current_sequence(connection, &stream.name).await {
                Ok(sequence) => last_sequence = sequence,
                Err(_) => is_responsive = false,
            }
        }
        let age = stream
            .taken_at
            .map(|taken_at| OffsetDateTime::now_utc() - taken_at);
        let messages_since = last_sequence
            .zip(stream.last_sequence)
            // A stream with fewer messages than its backup was created again in the meantime.
            .and_then(|(last, saved)| last.checked_sub(saved));
        recovery_points.push(RecoveryPoint {
            stream: stream.name.clone(),
            age_seconds: age.map(time::Duration::as_seconds_f64),
            messages_since,
        });
    }
    let included = names.include.iter().map(|pattern| ("--include", pattern));
    let excluded = names.exclude.iter().map(|pattern| ("--exclude", pattern));
    let selection = included
        .chain(excluded)
        .flat_map(|(option, pattern)| [option.to_owned(), pattern.as_str().to_owned()]);
    LiveBackup {
        selection: selection.collect(),
        backup_seconds,
        recovery_points,
    }
}

/// Returns the last sequence of a stream, or nothing if the stream does not exist.
async fn current_sequence(connection: &Connection, stream: &str) -> Result<Option<u64>, TimedOut> {
    until(RESPONSE_TIMEOUT, || async {
        match connection.stream_info(stream).await {
            Ok(info) => Probe::Ready(Some(info.state.last_seq)),
            Err(error) if error.is_stream_not_found() => Probe::Ready(None),
            Err(error) => Probe::Pending(error.to_string()),
        }
    })
    .await
}
