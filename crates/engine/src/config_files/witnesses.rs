//! The messages at the saved positions of consumers. They show whether a stream is the one that the positions belong to.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::error::Result;
use super::file::{invalid, read_text, write};
use crate::copies::SOURCE_HEADER;
use crate::jetstream::{Connection, RequestError, StreamInfo};
use lifeboat_archive::model::{Identity, Life, StoredMessage};
use lifeboat_archive::offline::sha256;

/// Other tools skip hidden files.
const FILE: &str = ".lifeboat-witnesses.json";
const VERSION: u32 = 1;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Witness {
    sequence: u64,
    time_ns: i64,
    /// Of its subject and payload.
    sha256: String,
}

/// The witnesses of each stream.
pub(super) type Witnesses = BTreeMap<String, Vec<Witness>>;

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

    /// Reads the first message from each position on.
    pub(super) async fn fetch(
        connection: &Connection,
        info: &StreamInfo,
        positions: BTreeSet<u64>,
    ) -> Result<Vec<Self>, RequestError> {
        let (connection, mut all) = (connection.guarded(info).await, Vec::new());
        for position in positions.into_iter().filter(|position| *position > 0) {
            let message = connection.next_message(info.name(), position).await?;
            all.extend(message.as_ref().map(Self::of));
        }
        Ok(all)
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
    saved: &[Witness],
) -> Result<bool, RequestError> {
    if saved.is_empty() || position == 0 {
        return Ok(false);
    }
    // A witness can be after its position.
    let after = saved
        .iter()
        .map(|one| one.sequence)
        .filter(|sequence| *sequence >= position);
    let connection = connection
        .guarded(&connection.leader_info(stream).await?)
        .await;
    let message = match connection
        .message_up_to(stream, after.min().unwrap_or(position))
        .await
    {
        Err(RequestError::PublishDenied(_)) => None,
        message => message?,
    };
    // The copies of sources get new times, and so do messages that were published again.
    let Some(own) = message.filter(|one| one.header(SOURCE_HEADER).is_none()) else {
        return Ok(false);
    };
    let own = [Witness::of(&own)];
    let is_republished =
        (saved.iter()).any(|one| (one.sequence, &one.sha256) == (own[0].sequence, &own[0].sha256));
    let life = |all: &[Witness]| {
        Life::default().with_messages(all.iter().map(|one| (one.sequence, one.time_ns)))
    };
    Ok(!is_republished && life(&own).compare(&life(saved)) == Identity::Another)
}
