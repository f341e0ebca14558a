//! The advisories with which servers announce what clients do to streams.

use futures_util::{Stream, StreamExt as _, future};
use serde::Deserialize;

use super::announcements::{AUDIT, Announcement};
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;

const PREFIX: &str = "$JS.EVENT.ADVISORY.STREAM.";

/// An operation on a stream, by any client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamAdvisory {
    /// The same for all subscribers.
    pub id: String,
    /// The name of the stream.
    pub stream: String,
    /// What happened.
    pub operation: StreamOperation,
}

/// What a [`StreamAdvisory`] announces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamOperation {
    /// The stream was created.
    Created,
    /// The stream was deleted.
    Deleted,
    /// A snapshot began. The stream had this last sequence.
    SnapshotStarted(u64),
    /// A restore began.
    RestoreStarted,
    /// A restore ended, also if it failed.
    RestoreEnded,
}

#[derive(Deserialize)]
struct Body {
    id: String,
    stream: String,
    #[serde(default)]
    state: State,
}

#[derive(Default, Deserialize)]
struct State {
    last_seq: u64,
}

fn parse(subject: &str, payload: &[u8]) -> Option<StreamAdvisory> {
    let (kind, _) = subject.strip_prefix(PREFIX)?.split_once('.')?;
    let Body { id, stream, state } = serde_json::from_slice(payload).ok()?;
    let operation = match kind {
        "CREATED" => StreamOperation::Created,
        "DELETED" => StreamOperation::Deleted,
        "SNAPSHOT_CREATE" => StreamOperation::SnapshotStarted(state.last_seq),
        "RESTORE_CREATE" => StreamOperation::RestoreStarted,
        "RESTORE_COMPLETE" => StreamOperation::RestoreEnded,
        _ => return None,
    };
    Some(StreamAdvisory {
        id,
        stream,
        operation,
    })
}

impl Connection {
    /// Subscribes to the advisories of the account's streams. Servers do not store them, so those that are sent while
    /// the client is disconnected are missed.
    ///
    /// # Errors
    /// If the connection is closed.
    pub async fn stream_advisories(
        &self,
    ) -> Result<impl Stream<Item = StreamAdvisory> + Unpin + Send + use<>> {
        let subject = format!("{PREFIX}>");
        let messages = self.client().subscribe(subject.clone()).await;
        let messages = messages.map_err(RequestError::disconnected(&subject))?;
        Ok(messages.filter_map(|one| future::ready(parse(&one.subject, &one.payload))))
    }

    /// Subscribes to the audit of all requests, and yields an id and the stream for each one that purged or deleted messages.
    ///
    /// # Errors
    /// If the connection is closed.
    pub async fn removal_advisories(
        &self,
    ) -> Result<impl Stream<Item = (String, String)> + Unpin + Send + use<>> {
        let messages = self.client().subscribe(AUDIT).await;
        let messages = messages.map_err(RequestError::disconnected(AUDIT))?;
        let stream_of = |payload: &[u8]| {
            let Announcement { id, request, .. } = Announcement::parse(payload)?;
            (request.removed_messages() > 0).then_some((id, request.stream))
        };
        Ok(messages.filter_map(move |one| future::ready(stream_of(&one.payload))))
    }
}
