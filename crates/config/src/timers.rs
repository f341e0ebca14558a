//! Searches a stream for the headers that an update would make a server act on.
//!
//! A server rejects a publish with a TTL or a schedule that the stream does not allow. But a mirror or source keeps the
//! headers of what it copies, also after it has stopped copying. An update that allows those headers starts their
//! timers, from the time of each message (`recoverPerMessageState` in `filestore.go`).

use std::pin::pin;

use futures_util::TryStreamExt as _;
use lifeboat_model::internal::{Sequences, exact_header};

use lifeboat_client::internal::{Connection, RequestError, StreamState, read_messages};

/// The largest stream that is searched. Each message takes a request.
const MAX_MESSAGES: u64 = 100_000;
const MAX_BYTES: u64 = 256 << 20;

/// A setting, and the header that it makes a server act on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timer {
    pub(crate) setting: &'static str,
    pub(crate) header: &'static str,
}

/// Delete markers turn TTLs on.
const TIMERS: [Timer; 3] = [
    Timer {
        setting: "allow_msg_ttl",
        header: "Nats-TTL",
    },
    Timer {
        setting: "subject_delete_marker_ttl",
        header: "Nats-TTL",
    },
    Timer {
        setting: "allow_msg_schedules",
        header: "Nats-Schedule",
    },
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeaderSearch {
    Absent,
    Found { sequence: u64 },
    StreamTooLarge,
}

impl Timer {
    pub(crate) fn of_setting(setting: &str) -> Option<Self> {
        TIMERS.into_iter().find(|timer| timer.setting == setting)
    }

    /// Looks for the first message with the header.
    pub(crate) async fn search(
        self,
        connection: &Connection,
        stream: &str,
        state: &StreamState,
    ) -> Result<HeaderSearch, RequestError> {
        if state.messages > MAX_MESSAGES || state.bytes > MAX_BYTES {
            return Ok(HeaderSearch::StreamTooLarge);
        }
        let mut range = Sequences::default();
        range.insert_range(state.first_seq.max(1)..=state.last_seq);
        let stored = connection.stored_among(stream, range, u64::MAX).await?;
        let mut messages = pin!(read_messages(connection, stream, stored.iter()));
        loop {
            match messages.try_next().await {
                Ok(None) => return Ok(HeaderSearch::Absent),
                Ok(Some(message)) if exact_header(&message.headers, self.header).is_some() => {
                    let sequence = message.sequence;
                    return Ok(HeaderSearch::Found { sequence });
                }
                Ok(Some(_)) => {}
                // The stream has removed that message meanwhile.
                Err(error) if error.is_message_not_found() => {}
                Err(error) => return Err(error),
            }
        }
    }
}
