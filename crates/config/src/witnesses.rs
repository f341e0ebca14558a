//! The messages at the saved positions of consumers. They show whether a stream is the one that the positions belong to.
//!
//! If the message at a position can't be saved, the last sequence of the stream and its time stand in. Another stream
//! then passes if its message at the position is older than that time, or at most 0.1 s younger. A user who may not
//! read messages can apply positions only to a stream that still has the saved end, and is neither a mirror nor has
//! sources.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use lifeboat_archive::internal::StreamState;
use lifeboat_archive::internal::offline::sha256;
use lifeboat_client::internal::{Connection, Lookup, ReadAhead, RequestError, StreamInfo};
use lifeboat_engine::internal::copies::SOURCE_HEADER;
use lifeboat_model::internal::{Identity, Life, StoredMessage, parse_time_ns};

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Witness {
    sequence: u64,
    time_ns: i64,
    /// Of its subject and payload.
    sha256: String,
}

/// What identifies one stream.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Evidence {
    messages: Vec<Witness>,
    /// Its last sequence and the time of that. It stands in for messages that were gone or could not be read.
    end: Option<(u64, i64)>,
}

/// Whether a stream has the saved messages up to a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nothing contradicts the evidence.
    Fits,
    OtherMessages,
    Unverified(Doubt),
}

/// Why a position may belong to other messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    NoEvidence,
    /// The subject and the payload are the saved ones. They can have been published again, or be as common as a heartbeat.
    OtherTime,
    /// A copy from a source has another subject or payload. A subject transform can explain that.
    OtherCopy,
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
    pub(crate) fn of_backup(state: &StreamState) -> Self {
        Self {
            messages: Vec::new(),
            end: parse_time_ns(&state.last_ts).map(|time_ns| (state.last_seq, time_ns)),
        }
    }

    /// Reads the end of a stream, and the first message from each position on unless the user or the link forbids that.
    pub(crate) async fn fetch(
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
        let lookups = positions
            .into_iter()
            .map(|position| (">", Lookup::From(position)));
        let (lookups, mut found): (Vec<_>, _) = (lookups.collect(), BTreeMap::new());
        let mut read_ahead = ReadAhead::new(&connection);
        read_ahead.expect_total(info.state.bytes);
        let _link = connection
            .reserve_link(read_ahead.expected_bytes(lookups.len() as u64))
            .await;
        let reading = connection.look_up(stream, &lookups, &mut read_ahead, |index, message| {
            found.extend(
                message
                    .as_ref()
                    .map(|message| (index, Witness::of(message))),
            );
        });
        match reading.await {
            Err(error) if error.remedy_of_barred_read().is_none() => return Err(error),
            Ok(()) | Err(_) => evidence.messages = found.into_values().collect(),
        }
        Ok(evidence)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.end.is_none()
    }

    fn contradicts(&self, stamp: (u64, i64)) -> bool {
        let life = Life::default().with_messages([stamp]);
        life.compare(&self.life()) == Identity::Another
    }

    fn judge(&self, message: &StoredMessage) -> Verdict {
        let found = Witness::of(message);
        let mut witnesses = self.messages.iter();
        let saved = witnesses.find(|saved| saved.sequence == found.sequence);
        // The copies of sources get new times.
        if message.header(SOURCE_HEADER).is_some() {
            let differs =
                |saved: &Witness| saved.sha256 != found.sha256 && saved.time_ns != found.time_ns;
            return if saved.is_some_and(differs) {
                Verdict::Unverified(Doubt::OtherCopy)
            } else {
                Verdict::Fits
            };
        }
        if !self.contradicts((found.sequence, found.time_ns)) {
            Verdict::Fits
        } else if saved.is_some_and(|saved| saved.sha256 == found.sha256) {
            Verdict::Unverified(Doubt::OtherTime)
        } else {
            Verdict::OtherMessages
        }
    }

    fn life(&self) -> Life {
        let (last, time_ns) = self.end.unzip();
        let messages = self.messages.iter().map(|one| (one.sequence, one.time_ns));
        Life::new(None, last.unwrap_or(0), time_ns).with_messages(messages)
    }
}

/// Compares a stream with the saved one, up to a position.
pub(crate) async fn verify_position(
    connection: &Connection,
    stream: &str,
    position: u64,
    saved: &Evidence,
) -> Result<Verdict, RequestError> {
    if position == 0 {
        return Ok(Verdict::Fits);
    }
    if saved.is_empty() {
        return Ok(Verdict::Unverified(Doubt::NoEvidence));
    }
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
                return Ok(Verdict::Fits);
            };
            // With another end, it can have grown from a backup that ended before the position.
            let has_same_end = saved.end.is_some() && saved.end == stamp(&response, "last");
            return if saved.contradicts(first) {
                Ok(Verdict::OtherMessages)
            } else if has_same_end {
                Ok(Verdict::Fits)
            } else {
                Err(denied)
            };
        }
        message => message?,
    };
    Ok(message.map_or(Verdict::Fits, |message| saved.judge(&message)))
}
