//! Finds out how far a stream has copied its sources. This happens before the snapshot, so that every message up to
//! a position is in the archive or was removed. A position may be too low, but never too high.

use std::sync::OnceLock;
use std::time::Duration;

use lifeboat_wait::{Probe, pause_for, until};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::backup::error::{BackupError, Result};
use crate::copies::UpstreamName;
use lifeboat_archive::internal::offline::SourcePositions;
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::RemovalRules;

/// The time in which a stream stores a message that it has received.
const STORE_TIME: Duration = Duration::from_millis(100);
/// The interval of an upstream's heartbeats.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// How long to wait for a moment in which the stream has caught up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the positions of the sources for which the servers give evidence.
pub(super) async fn fetch_source_positions(
    connection: &Connection,
    info: &StreamInfo,
) -> Result<SourcePositions> {
    let mut positions = SourcePositions::default();
    let sources = info.settings().sources();
    if sources.is_empty() || info.state.last_seq == 0 {
        return Ok(positions);
    }
    let stream = info.name();
    let failed = || BackupError::request(format!("reading the sources of stream {stream}"));
    let first = Report::fetch(connection, stream).await.map_err(failed())?;
    // Servers count a message before they store it, and count back if a limit rejects it.
    let mut second = None;
    if first.rejects_when_full() || first.last_time() + HEARTBEAT > first.time() {
        pause_for(STORE_TIME).await;
        second = Some(Report::fetch(connection, stream).await.map_err(failed())?);
    }
    let (first, second) = (&first, second.as_ref().unwrap_or(&first));
    let observations = sources.iter().cloned().map(|source| async move {
        // Servers report the sequence from 2.15 on.
        let reported = |report: &Report| report.source(&source)["seq"].as_u64();
        let position = match reported(first).min(reported(second)) {
            Some(sequence) => Some(sequence),
            None => wait_until_copied(connection, stream, &source).await,
        };
        (source, position)
    });
    let mut observations = connection.queries(observations);
    while let Some((source, position)) = observations.next().await {
        if let Some(position) = position {
            positions.insert(&source, position);
        }
    }
    Ok(positions)
}

/// Returns the last sequence of the upstream as soon as the stream has copied it, or zero if it stays behind.
/// Returns `None` if it is not behind, and the upstream can't be asked or sends nothing.
async fn wait_until_copied(connection: &Connection, stream: &str, source: &Value) -> Option<u64> {
    let upstream = fetch_upstream(connection, source).await;
    let first_contact = OnceLock::new();
    let copied = until(CATCH_UP_TIMEOUT, || async {
        let report = match Report::fetch(connection, stream).await {
            Ok(report) => report,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        let state = report.source(source);
        let is_behind = state["lag"] != 0 || report.is_full();
        let silence = state["active"].as_u64().map(Duration::from_nanos);
        let silence = silence.filter(|silence| *silence < CATCH_UP_TIMEOUT);
        let Some(silence) = silence.filter(|_| state["error"].is_null()) else {
            return Probe::Ready(is_behind.then_some(0));
        };
        let Some(upstream) = &upstream else {
            return match is_behind {
                true => Probe::Pending(state.to_string()),
                false => Probe::Ready(None),
            };
        };
        // The lag is that of the last message that arrived. It counts only if the upstream has sent something since
        // its last message, and since the stream last could have rejected one.
        let mut since = upstream.last_time();
        if report.last_time() < since {
            since += HEARTBEAT;
        }
        if report.rejects_when_full() {
            since = since.max(upstream.time());
        }
        let contact = report.time() - silence;
        if is_behind || contact < since {
            return Probe::Pending(state.to_string());
        }
        if report.time() < *first_contact.get_or_init(|| contact) + STORE_TIME {
            return Probe::Pending(state.to_string());
        }
        Probe::Ready(upstream.0["state"]["last_seq"].as_u64())
    });
    copied.await.unwrap_or(Some(0))
}

async fn fetch_upstream(connection: &Connection, source: &Value) -> Option<Report> {
    let upstream = UpstreamName::of(source)?;
    let owner = match upstream.api {
        Some(_) => upstream.exporter(connection)?.connection.as_ref()?,
        None => connection,
    };
    Report::fetch(owner, upstream.name).await.ok()
}

/// The response to a request for the state of a stream.
struct Report(Value);

impl Report {
    async fn fetch(
        connection: &Connection,
        stream: &str,
    ) -> lifeboat_client::internal::Result<Self> {
        connection.ask_leader(stream, &json!({}), 0).await.map(Self)
    }

    /// Returns the state of a source, or `null`.
    fn source(&self, source: &Value) -> &Value {
        let key = SourcePositions::key(source);
        let mut states = self.0["sources"].as_array().into_iter().flatten();
        let found = states.find(|state| SourcePositions::key(state) == key);
        found.unwrap_or(&Value::Null)
    }

    /// Returns the time of the response on the server's clock.
    fn time(&self) -> OffsetDateTime {
        parse_time(&self.0["ts"]).unwrap_or_else(OffsetDateTime::now_utc)
    }

    /// Returns when the stream stored its last message.
    fn last_time(&self) -> OffsetDateTime {
        parse_time(&self.0["state"]["last_ts"]).unwrap_or(OffsetDateTime::UNIX_EPOCH)
    }

    fn rules(&self) -> RemovalRules {
        RemovalRules::of(&self.0["config"])
    }

    fn rejects_when_full(&self) -> bool {
        let rules = self.rules();
        rules.discards_new && rules.stated_limits.evicts_messages()
    }

    /// Whether a limit may reject the next message.
    fn is_full(&self) -> bool {
        let rules = self.rules();
        let limits = &rules.stated_limits;
        let stored = |field: &str| self.0["state"][field].as_u64().unwrap_or(0);
        let reaches = |limit: Option<u64>, amount| limit.is_some_and(|limit| amount >= limit);
        let (messages, bytes) = (stored("messages"), stored("bytes"));
        rules.discards_new
            && (reaches(limits.messages, messages)
                || reaches(limits.bytes, bytes + 2 * bytes / messages.max(1))
                || (rules.discards_new_per_subject && reaches(limits.per_subject, messages)))
    }
}

fn parse_time(text: &Value) -> Option<OffsetDateTime> {
    OffsetDateTime::parse(text.as_str()?, &Rfc3339).ok()
}
