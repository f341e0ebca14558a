//! The messages at the saved positions of consumers. They show whether a stream is the one that the positions belong to.
//!
//! If the message at a position can't be saved, the last sequence of the stream and its time stand in. Another stream
//! then passes if its message at the position is older than that time, or at most 0.1 s younger. A user who may not
//! read messages can apply positions only to a stream that still has the saved end, and is neither a mirror nor has
//! sources.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::error::Result;
use super::file::{invalid, read_text, write};
use crate::copies::SOURCE_HEADER;
use crate::jetstream::{Connection, RequestError, StreamInfo};
use lifeboat_archive::StreamState;
use lifeboat_archive::model::{Identity, Life, StoredMessage, parse_time_ns};
use lifeboat_archive::offline::sha256;

/// Other tools skip hidden files.
const FILE: &str = ".lifeboat-witnesses.json";
const VERSION: u32 = 1;

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Witness {
    sequence: u64,
    time_ns: i64,
    /// Of its subject and payload.
    sha256: String,
}

/// What identifies one stream.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Evidence {
    messages: Vec<Witness>,
    /// Its last sequence and the time of that. It stands in for messages that were gone or could not be read.
    end: Option<(u64, i64)>,
}

/// The evidence of each stream.
pub(super) type Witnesses = BTreeMap<String, Evidence>;

#[derive(Serialize, Deserialize)]
struct File {
    version: u32,
    streams: Witnesses,
}

impl Witness {
    fn of(message: &StoredMessage) -> Self {
        Self {
            sequence: message.sequence,
            time_ns: message.time_ns,
            sha256: sha256(&[message.subject.as_bytes(), b" ", &message.payload].concat()),
        }
    }
}

/// Returns a sequence and its time from a response to `STREAM.INFO`.
fn stamp(response: &Value, end: &str) -> Option<(u64, i64)> {
    let state = &response["state"];
    let time_ns = parse_time_ns(state[format!("{end}_ts")].as_str()?)?;
    Some((state[format!("{end}_seq")].as_u64()?, time_ns))
}

impl Evidence {
    /// Takes the end of a stream from its backup.
    pub(super) fn of_backup(state: &StreamState) -> Self {
        Self {
            messages: Vec::new(),
            end: parse_time_ns(&state.last_ts).map(|time_ns| (state.last_seq, time_ns)),
        }
    }

    /// Reads the end of a stream, and the first message from each position on unless the user or the link forbids that.
    pub(super) async fn fetch(
        connection: &Connection,
        info: &StreamInfo,
        mut positions: BTreeSet<u64>,
    ) -> Result<Self, RequestError> {
        let mut evidence = Self::default();
        positions.remove(&0);
        if positions.is_empty() {
            return Ok(evidence);
        }
        let (connection, stream) = (connection.guarded(info).await, info.name());
        evidence.end = stamp(&connection.ask_leader(stream, &json!({}), 0).await?, "last");
        for position in positions {
            match connection.next_message(stream, position).await {
                Err(error) if error.remedy_of_barred_read().is_some() => break,
                message => evidence.messages.extend(message?.as_ref().map(Witness::of)),
            }
        }
        Ok(evidence)
    }

    fn life(&self) -> Life {
        let (last, time_ns) = self.end.unzip();
        let messages = self.messages.iter().map(|one| (one.sequence, one.time_ns));
        Life::new(None, last.unwrap_or(0), time_ns).with_messages(messages)
    }
}

pub(super) fn write_witnesses(directory: &Path, streams: Witnesses) -> Result<()> {
    write(
        &directory.join(FILE),
        &File {
            version: VERSION,
            streams,
        },
    )
}

/// Earlier releases saved none.
pub(super) fn read_witnesses(directory: &Path) -> Result<Witnesses> {
    let path = directory.join(FILE);
    if !path.exists() {
        return Ok(Witnesses::new());
    }
    let reason = match serde_json::from_str(&read_text(&path)?) {
        Ok(File {
            version: VERSION,
            streams,
        }) => return Ok(streams),
        Ok(File { version, .. }) => format!("it has format version {version}; upgrade Lifeboat"),
        Err(error) => format!("{error}; delete the file to apply the positions without this check"),
    };
    Err(invalid(&path, "content", &reason))
}

/// Whether a stream has other messages up to a position than the saved one had.
pub(super) async fn has_other_messages(
    connection: &Connection,
    (stream, position): (&str, u64),
    saved: &Evidence,
) -> Result<bool, RequestError> {
    if (saved.messages.is_empty() && saved.end.is_none()) || position == 0 {
        return Ok(false);
    }
    let is_another =
        |own| Life::default().with_messages([own]).compare(&saved.life()) == Identity::Another;
    // A witness can be after its position.
    let after = saved.messages.iter().map(|one| one.sequence);
    let last = after.filter(|sequence| *sequence >= position).min();
    let info = connection.leader_info(stream).await?;
    let connection = connection.guarded(&info).await;
    let message = match connection
        .message_up_to(stream, last.unwrap_or(position))
        .await
    {
        // Only the state of a stream that copies nothing has the true times of its first and last message.
        Err(denied @ RequestError::PublishDenied(_))
            if info.mirror.is_none() && info.sources.is_empty() =>
        {
            let response = connection.ask_leader(stream, &json!({}), 0).await?;
            let first = stamp(&response, "first").filter(|_| info.state.messages > 0);
            let Some(first) = first.filter(|first| first.0 <= position) else {
                return Ok(false);
            };
            // With another end, it can have grown from a backup that ended before the position.
            let has_same_end = saved.end.is_some() && saved.end == stamp(&response, "last");
            return match is_another(first) {
                false if !has_same_end => Err(denied),
                is_another => Ok(is_another),
            };
        }
        message => message?,
    };
    // The copies of sources get new times, and so do messages that were published again.
    let Some(own) = message.filter(|one| one.header(SOURCE_HEADER).is_none()) else {
        return Ok(false);
    };
    let own = Witness::of(&own);
    let is_republished = (saved.messages.iter())
        .any(|one| (one.sequence, &one.sha256) == (own.sequence, &own.sha256));
    Ok(!is_republished && is_another((own.sequence, own.time_ns)))
}
