//! Publishes the planned messages, one after the other.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use futures_util::FutureExt as _;
use serde_json::Value;
use tokio::sync::mpsc;

use super::entry::Place;
use super::publication::{Choice, Publication, Role};
use super::situation::Situation;
use super::summary::RepublishSummary;
use crate::backup::blocking::join;
use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::Stop;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::refusal;
use crate::jetstream::{Acknowledgement, Connection, RequestError, Route};
use lifeboat_archive::internal::model::finding::topics;
use lifeboat_archive::internal::{Sequences, VisitStop};

/// The number of messages that are read in advance.
const MESSAGES_AHEAD: usize = 16;
/// JetStream's error numbers for a subject whose last message is not the expected one.
const WRONG_LAST_SEQUENCE: [u32; 2] = [10071, 10164];
/// The status of a rejection that concerns one message, unlike that of a full stream or account.
const BAD_REQUEST: u16 = 400;
/// How often a condition is tried while consumers remove the last message of its subject.
const MAX_ATTEMPTS: usize = 5;

pub(super) struct Publisher<'a> {
    connection: &'a Connection,
    stream: &'a str,
    route: Route,
    /// The last sequence of each subject that the plan or this publisher has seen.
    last_sequences: HashMap<String, u64>,
    /// The subjects of published chunks that no object names yet.
    unnamed_chunks: BTreeSet<String>,
}

enum Outcome {
    Stored,
    Overtaken,
    Duplicate,
    Rejected,
}

impl<'a> Publisher<'a> {
    /// # Errors
    /// If another stream would get the messages too.
    pub(super) async fn prepare(
        connection: &'a Connection,
        situation: &'a Situation<'_>,
    ) -> Result<Self> {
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
        let live = situation.live.iter();
        Ok(Self {
            connection,
            stream,
            route,
            last_sequences: live
                .map(|entry| (entry.subject.clone(), entry.sequence))
                .collect(),
            unnamed_chunks: BTreeSet::new(),
        })
    }

    pub(super) async fn publish(
        mut self,
        backup: &StreamBackup,
        choice: Choice,
        stop: &Stop<'_>,
    ) -> Result<RepublishSummary> {
        let mut summary = choice.summary;
        summary.published = 0;
        let published = self
            .publish_all(backup, &choice.publications, &mut summary, stop)
            .await;
        for subject in std::mem::take(&mut self.unnamed_chunks) {
            self.purge(&subject, &mut summary).await;
        }
        published.map(|()| summary)
    }

    async fn publish_all(
        &mut self,
        backup: &StreamBackup,
        publications: &[Publication],
        summary: &mut RepublishSummary,
        stop: &Stop<'_>,
    ) -> Result<()> {
        let origins = publications
            .iter()
            .filter_map(|publication| publication.origin);
        let saved = origins.filter(|(place, _)| *place == Place::Backup);
        let sequences: Sequences = saved.map(|(_, sequence)| sequence).collect();
        let archive = backup.archive.clone();
        let (sender, mut payloads) = mpsc::channel(MESSAGES_AHEAD);
        let reading = lifeboat_wait::spawn_blocking(move || {
            archive.messages(Some(&sequences), &mut |message| {
                let sent = sender
                    .blocking_send((message.sequence, Bytes::copy_from_slice(message.payload)));
                sent.map_err(|_| VisitStop::EndedEarly)
            })
        });

        let mut read = (0, Bytes::new());
        for publication in publications {
            // A request that is still under way could store a chunk after the purge.
            if stop.clone().now_or_never().is_some() {
                return Err(BackupError::Interrupted);
            }
            let failed = BackupError::request(format!(
                "publishing to {}, after {} other messages; repeat the command to continue",
                publication.subject, summary.published
            ));
            let payload = match publication.origin {
                None => Ok(Some(Bytes::new())),
                Some((Place::Stream, sequence)) => {
                    let message = self.connection.message_at(self.stream, sequence).await;
                    message.map(|message| Some(message?.payload))
                }
                Some((Place::Backup, sequence)) => {
                    // Two objects can have the same chunk.
                    if read.0 != sequence {
                        let Some(next) = payloads.recv().await else {
                            break;
                        };
                        read = next;
                    }
                    Ok(Some(read.1.clone()))
                }
            };
            let outcome = match payload {
                Ok(Some(payload)) => self.publish_message(publication, payload, summary).await,
                Ok(None) => Ok(Outcome::Overtaken),
                Err(error) => Err(error),
            };
            let outcome = outcome.map_err(failed)?;
            if !matches!(outcome, Outcome::Stored) {
                summary.discount(publication);
            }
            match outcome {
                Outcome::Stored => summary.published += 1,
                Outcome::Overtaken => summary.overtaken += 1,
                Outcome::Duplicate => summary.duplicates += 1,
                Outcome::Rejected => summary.rejected += 1,
            }
        }
        Ok(join(reading).await??)
    }

    async fn publish_message(
        &mut self,
        publication: &Publication,
        payload: Bytes,
        summary: &mut RepublishSummary,
    ) -> Result<Outcome, RequestError> {
        let Role::Object {
            id,
            chunks,
            replaced_chunks,
        } = &publication.role
        else {
            if publication.role == Role::Chunk {
                self.unnamed_chunks.insert(publication.subject.clone());
            }
            return self.send(publication, payload).await;
        };

        let mut meta: Value = serde_json::from_slice(&payload)
            .map_err(RequestError::unreadable(&publication.subject))?;
        meta["nuid"] = Value::from(id.as_str());
        let outcome = self.send(publication, meta.to_string().into()).await;
        // Without a response, the object can exist, so its chunks stay.
        let is_absent = match &outcome {
            Ok(outcome) => !matches!(outcome, Outcome::Stored),
            Err(error) => error.is_rejection(),
        };
        if !is_absent {
            self.unnamed_chunks.remove(chunks);
        }
        if let (Ok(Outcome::Stored), Some(replaced)) = (&outcome, replaced_chunks) {
            self.purge(replaced, summary).await;
        }
        outcome
    }

    async fn send(
        &mut self,
        publication: &Publication,
        payload: Bytes,
    ) -> Result<Outcome, RequestError> {
        let subject = &publication.subject;
        let mut expected = self.last_sequences.get(subject).copied().unwrap_or(0);
        for _ in 0..MAX_ATTEMPTS {
            let mut headers = publication.headers.clone();
            if publication.is_conditional {
                headers = headers.expecting(expected);
            }
            let headers = headers.to_bytes();
            let published =
                (self.connection).publish_exactly(&self.route, subject, &headers, payload.clone());
            match published.await {
                Ok(acknowledgement) => return self.accept(subject, &acknowledgement),
                Err(error)
                    if error
                        .err_code()
                        .is_some_and(|code| WRONG_LAST_SEQUENCE.contains(&code)) => {}
                Err(RequestError::Rejected {
                    code: BAD_REQUEST, ..
                }) if !publication.is_part_of_object() => {
                    return Ok(Outcome::Rejected);
                }
                Err(error) => return Err(error),
            }

            // A subject that has only lost messages has more room than planned. But a key was then deleted or has expired.
            let last = self.connection.last_message(self.stream, subject).await?;
            let last = last.map_or(0, |last| last.sequence);
            if last > expected || publication.role != Role::Addition {
                break;
            }
            expected = last;
        }
        Ok(Outcome::Overtaken)
    }

    fn accept(
        &mut self,
        subject: &str,
        acknowledgement: &Acknowledgement,
    ) -> Result<Outcome, RequestError> {
        self.connection
            .check_receiver(self.stream, subject, acknowledgement)?;
        if acknowledgement.duplicate {
            return Ok(Outcome::Duplicate);
        }
        self.last_sequences
            .insert(subject.to_owned(), acknowledgement.sequence);
        Ok(Outcome::Stored)
    }

    async fn purge(&self, chunks: &str, summary: &mut RepublishSummary) {
        if let Err(error) = self.connection.purge_subject(self.stream, chunks, 0).await {
            let lack = format!(
                "the chunks on {chunks} belong to no object, and could not be purged ({error})"
            );
            summary.findings.add(topics::ORPHANED_CHUNKS, lack);
        }
    }
}
