//! Publishes one planned message, and says what has become of it.

use std::collections::HashMap;

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value;

use super::entry::Place;
use super::publication::{Publication, Role};
use super::situation::Situation;
use lifeboat_client::internal::{Acknowledgement, Connection, ExactPublisher, RequestError, Route};
use lifeboat_engine::internal::backup::{BackupError, Result};
use lifeboat_engine::internal::undo::refusal;
use lifeboat_model::internal::is_deletion;

/// JetStream's error numbers for a subject whose last message is not the expected one.
const WRONG_LAST_SEQUENCE: [u32; 2] = [10071, 10164];
/// JetStream's error number for a message whose ID belongs to one that a cluster is still replicating.
const DUPLICATE_IN_PROCESS: u32 = 10158;
/// The status of a rejection that concerns one message, unlike that of a full stream or account.
const BAD_REQUEST: u16 = 400;
/// How often a condition is tried while consumers remove the last message of its subject.
const MAX_ATTEMPTS: usize = 5;
/// A burst takes one such share of the room of a stream, because clients publish meanwhile.
const SHARES_OF_ROOM: u64 = 4;

pub(super) struct Sender<'a> {
    pub(super) connection: &'a Connection,
    pub(super) stream: &'a str,
    pub(super) publisher: ExactPublisher<'a>,
    /// The `max_bytes` of a stream that rejects messages when it is full.
    max_bytes: Option<u64>,
    /// The last sequence of each subject that the plan or this sender has seen.
    last_sequences: Mutex<HashMap<&'a str, u64>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Stored,
    Overtaken,
    /// A client has written the deleted key first, so it needs nothing.
    WrittenSince,
    Duplicate,
    Rejected,
}

/// # Errors
/// If another stream would get the messages too.
pub(super) async fn find_route(
    connection: &Connection,
    situation: &Situation<'_>,
) -> Result<Route> {
    let stream = situation.info.name();
    let route = connection.route_to(&situation.info).await;
    let route = route.map_err(BackupError::request(format!(
        "finding the way to stream {stream}"
    )))?;
    if let Route::Shared { local_stream } = &route {
        return Err(refusal(
            stream,
            format_args!(
                "the local stream {local_stream} listens on its subjects too, and would store the messages; connect to a server of its own domain and account"
            ),
        ));
    }
    Ok(route)
}

impl<'a> Sender<'a> {
    pub(super) async fn open(
        connection: &'a Connection,
        situation: &'a Situation<'_>,
        route: Route,
    ) -> Self {
        let live = situation.live.iter();
        let last_sequences = live.map(|entry| (entry.subject.as_str(), entry.sequence));
        let last_sequences = Mutex::new(last_sequences.collect());
        Self {
            connection,
            stream: situation.info.name(),
            publisher: connection.exact_publisher(route).await,
            max_bytes: situation
                .info
                .settings()
                .max_bytes()
                .filter(|_| situation.model.rejects_when_full()),
            last_sequences,
        }
    }

    /// Returns how many bytes may be sent together. A full stream would store a small message after it has rejected a large one.
    pub(super) async fn safe_bytes(&self) -> Result<u64, RequestError> {
        let Some(max_bytes) = self.max_bytes else {
            return Ok(u64::MAX);
        };
        let info = self.connection.leader_info(self.stream).await?;
        Ok(max_bytes.saturating_sub(info.state.bytes) / SHARES_OF_ROOM)
    }

    /// `payload` is that of a saved message. Such a message is queued before the first wait, so the order of the calls holds.
    pub(super) async fn send(
        &self,
        publication: &'a Publication,
        mut payload: Bytes,
    ) -> Result<Outcome, RequestError> {
        if let Some((Place::Stream, sequence)) = publication.origin {
            match Box::pin(self.connection.message_at(self.stream, sequence)).await? {
                Some(message) => payload = message.payload,
                None => return Ok(Outcome::Overtaken),
            }
        }
        if let Role::Object { id, .. } = &publication.role {
            let mut meta: Value = serde_json::from_slice(&payload)
                .map_err(RequestError::unreadable(&publication.subject))?;
            meta["nuid"] = Value::from(id.as_str());
            payload = meta.to_string().into();
        }

        let subject = publication.subject.as_str();
        let mut expected = self
            .last_sequences
            .lock()
            .get(subject)
            .copied()
            .unwrap_or(0);
        for _ in 0..MAX_ATTEMPTS {
            let mut headers = publication.headers.clone();
            if publication.is_conditional {
                headers = headers.expecting(expected);
            }
            let headers = headers.to_bytes();
            match self
                .publisher
                .publish(subject, &headers, payload.clone())
                .await
            {
                Ok(acknowledgement) => return self.accept(subject, &acknowledgement),
                Err(error)
                    if error
                        .err_code()
                        .is_some_and(|code| WRONG_LAST_SEQUENCE.contains(&code)) => {}
                Err(error) if error.err_code() == Some(DUPLICATE_IN_PROCESS) => {
                    return Ok(Outcome::Duplicate);
                }
                Err(RequestError::Rejected {
                    code: BAD_REQUEST, ..
                }) if !publication.is_part_of_object() => return Ok(Outcome::Rejected),
                Err(error) => return Err(error),
            }

            let last = Box::pin(self.connection.last_message(self.stream, subject)).await?;
            let has_new_value = last
                .as_ref()
                .is_some_and(|last| last.sequence > expected && !is_deletion(&last.headers));
            if has_new_value && publication.restores_deleted_key() {
                return Ok(Outcome::WrittenSince);
            }
            // A subject that has only lost messages has more room than planned. But a key was then deleted or has expired.
            let last = last.map_or(0, |last| last.sequence);
            if last > expected || publication.role != Role::Addition {
                break;
            }
            expected = last;
        }
        Ok(Outcome::Overtaken)
    }

    fn accept(
        &self,
        subject: &'a str,
        acknowledgement: &Acknowledgement,
    ) -> Result<Outcome, RequestError> {
        self.connection
            .check_receiver(self.stream, subject, acknowledgement)?;
        if acknowledgement.duplicate {
            return Ok(Outcome::Duplicate);
        }
        self.last_sequences
            .lock()
            .insert(subject, acknowledgement.sequence);
        Ok(Outcome::Stored)
    }
}
