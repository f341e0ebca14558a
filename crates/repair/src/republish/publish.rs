//! Publishes the planned messages, with many in flight.
//!
//! The server gets them in order, through one connection. So after a lost connection or a kill, it has a prefix of them, and the next
//! run continues there.
//!
//! Events go in bursts, and the next one waits for all acknowledgements. With a sliding window, a new leader would store the
//! messages that follow those that its predecessor has dropped.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::slice;

use bytes::Bytes;
use futures_util::FutureExt as _;
use lifeboat_wait::Task;
use tokio::sync::mpsc;

use super::entry::Place;
use super::order::{Job, Order};
use super::publication::{Choice, Publication, Role};
use super::sender::{Outcome, Sender};
use super::summary::RepublishSummary;
use lifeboat_archive::internal::{ArchiveError, VisitStop};
use lifeboat_client::internal::{Pipeline, RequestError};
use lifeboat_engine::internal::backup::{BackupError, Result, Stop, StreamBackup, join};
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{Sequences, count};

/// The number of messages that are read in advance.
const MESSAGES_AHEAD: usize = 16;
/// The usual size of the headers and the record of a message.
const OVERHEAD_BYTES: usize = 128;

/// Reads the payloads of the publications from the backup, in another thread.
struct Payloads {
    receiver: mpsc::Receiver<SavedPayload>,
    last: SavedPayload,
    reading: Task<Result<(), ArchiveError>>,
}

#[derive(Default)]
struct SavedPayload {
    sequence: u64,
    bytes: Bytes,
}

struct Response<'a> {
    publication: &'a Publication,
    outcome: Result<Outcome, RequestError>,
    /// Whether the chunks of the object that it has replaced could not be purged.
    has_orphans: bool,
}

/// Why no further message is sent.
enum Halt<'a> {
    Interrupted,
    /// The backup can't be read any more.
    Unreadable,
    Failed {
        subject: &'a str,
        error: RequestError,
        /// The number of later messages that were in flight, and that the server has stored.
        overtaking: u64,
    },
}

struct Run<'a> {
    sender: &'a Sender<'a>,
    unsent: Peekable<slice::Iter<'a, Publication>>,
    order: Order<'a>,
    pipeline: Pipeline<'a, Response<'a>>,
    /// The subjects of the chunks that no object names.
    unnamed_chunks: BTreeSet<&'a str>,
    summary: RepublishSummary,
    halt: Option<Halt<'a>>,
}

pub(super) async fn publish<'a>(
    sender: &'a Sender<'a>,
    backup: &StreamBackup,
    choice: &'a Choice,
    stop: &Stop<'_>,
) -> Result<RepublishSummary> {
    let sizes = choice.publications.iter().map(bytes_of);
    let _link = sender.connection.reserve_link(sizes.sum()).await;
    let mut payloads = Payloads::start(backup, &choice.publications);
    let mut run = Run {
        sender,
        unsent: choice.publications.iter().peekable(),
        order: Order::default(),
        pipeline: sender.publisher.pipeline(),
        unnamed_chunks: BTreeSet::new(),
        summary: RepublishSummary {
            published: 0,
            ..choice.summary.clone()
        },
        halt: None,
    };
    // A request that is still under way could store a chunk after the purge, so all responses are awaited.
    loop {
        if run.unsent.peek().is_some() && stop.clone().now_or_never().is_some() {
            run.halt(Halt::Interrupted);
        }
        run.fill(&mut payloads).await;
        match run.pipeline.next_in_order().await {
            Some(response) => run.record(response),
            None => break,
        }
    }
    run.purge_unnamed_chunks().await;

    match run.halt {
        None | Some(Halt::Unreadable) => {
            join(payloads.reading).await??;
            Ok(run.summary)
        }
        Some(Halt::Interrupted) => Err(BackupError::Interrupted),
        Some(Halt::Failed {
            subject,
            error,
            overtaking,
        }) => {
            let doing = describe_failure(subject, run.summary.published, overtaking);
            Err(BackupError::request(doing)(error))
        }
    }
}

fn bytes_of(publication: &Publication) -> u64 {
    (publication.subject.len() + publication.payload_bytes + OVERHEAD_BYTES) as u64
}

fn describe_failure(subject: &str, published: u64, overtaking: u64) -> String {
    let order = match overtaking {
        0 => String::new(),
        _ => format!(
            ", which include {} that will stay ahead of it",
            count(overtaking, "later one")
        ),
    };
    format!(
        "publishing to {subject}, after {published} other messages{order}; repeat the command to continue"
    )
}

impl<'a> Run<'a> {
    fn halt(&mut self, reason: Halt<'a>) {
        self.pipeline.cancel_waiting();
        self.halt.get_or_insert(reason);
    }

    /// Sends as many publications as the window takes.
    async fn fill(&mut self, payloads: &mut Payloads) {
        let Some(first) = self.unsent.peek().copied().filter(|_| self.halt.is_none()) else {
            return;
        };
        let mut room = self.pipeline.room();
        if first.role == Role::Addition {
            if !self.pipeline.is_empty() {
                return;
            }
            match self.sender.safe_bytes().await {
                Ok(bytes) => room.bytes = room.bytes.min(bytes),
                Err(error) => return self.fail(first, error),
            }
        }

        // Reading the backup can pause, so all payloads are there before the first one is sent.
        let (mut jobs, mut taken) = (Vec::new(), self.pipeline.len());
        while self.order.has_room()
            && let Some(publication) = self
                .unsent
                .next_if(|next| room.take(bytes_of(next)) || taken == 0)
        {
            taken += 1;
            let Some(payload) = payloads.of(publication).await else {
                return self.halt(Halt::Unreadable);
            };
            if publication.role == Role::Chunk {
                self.unnamed_chunks.insert(&publication.subject);
            }
            jobs.extend(self.order.add(Job {
                publication,
                payload,
            }));
        }
        for job in jobs {
            self.send(job);
        }
    }

    fn fail(&mut self, publication: &'a Publication, error: RequestError) {
        self.halt(Halt::Failed {
            subject: &publication.subject,
            error,
            overtaking: 0,
        });
    }

    fn send(
        &mut self,
        Job {
            publication,
            payload,
        }: Job<'a>,
    ) {
        let sender = self.sender;
        self.pipeline.push(bytes_of(publication), async move {
            let outcome = sender.send(publication, payload).await;
            let mut has_orphans = false;
            if let (Ok(Outcome::Stored), Some(replaced)) = (&outcome, publication.replaced_chunks())
            {
                let purging = sender.connection.purge_subject(sender.stream, replaced, 0);
                has_orphans = Box::pin(purging).await.is_err();
            }
            Response {
                publication,
                outcome,
                has_orphans,
            }
        });
    }

    fn record(&mut self, response: Response<'a>) {
        self.record_chunks(&response);
        let Response {
            publication,
            outcome,
            ..
        } = response;
        match outcome {
            Ok(outcome) => self.count(publication, outcome),
            Err(error) => self.fail(publication, error),
        }
        if self.halt.is_none() {
            for job in self.order.finish(publication) {
                self.send(job);
            }
        }
    }

    fn record_chunks(&mut self, response: &Response<'a>) {
        let Role::Object { chunks, .. } = &response.publication.role else {
            return;
        };
        // Without a response, the object can exist, so its chunks stay.
        let may_exist = match &response.outcome {
            Ok(outcome) => *outcome == Outcome::Stored,
            Err(error) => !error.is_rejection(),
        };
        if may_exist {
            self.unnamed_chunks.remove(chunks.as_str());
        }
        if response.has_orphans {
            self.unnamed_chunks
                .extend(response.publication.replaced_chunks());
        }
    }

    fn count(&mut self, publication: &Publication, outcome: Outcome) {
        let summary = &mut self.summary;
        if outcome != Outcome::Stored {
            summary.discount(publication);
        }
        match outcome {
            Outcome::Stored => summary.published += 1,
            Outcome::Overtaken => summary.overtaken += 1,
            Outcome::WrittenSince => summary.values.get_or_insert_default().written_since += 1,
            Outcome::Duplicate => summary.duplicates += 1,
            Outcome::Rejected => summary.rejected += 1,
        }
        if let Some(Halt::Failed { overtaking, .. }) = &mut self.halt
            && outcome == Outcome::Stored
            && publication.role == Role::Addition
        {
            *overtaking += 1;
        }
    }

    async fn purge_unnamed_chunks(&mut self) {
        let Sender {
            connection, stream, ..
        } = *self.sender;
        let purges = self.unnamed_chunks.iter().map(|chunks| async move {
            let purged = connection.purge_subject(stream, chunks, 0).await;
            let error = purged.err()?;
            Some(format!(
                "the chunks on {chunks} belong to no object, and could not be purged ({error})"
            ))
        });
        let failures = connection.queries(purges).collect().await;
        self.summary
            .findings
            .add_all(topics::ORPHANED_CHUNKS, failures.into_iter().flatten());
    }
}

impl Payloads {
    fn start(backup: &StreamBackup, publications: &[Publication]) -> Self {
        let origins = publications
            .iter()
            .filter_map(|publication| publication.origin);
        let saved = origins.filter(|(place, _)| *place == Place::Backup);
        let sequences: Sequences = saved.map(|(_, sequence)| sequence).collect();
        let archive = backup.archive.clone();
        let (sender, receiver) = mpsc::channel(MESSAGES_AHEAD);
        let reading = lifeboat_wait::spawn_blocking(move || {
            archive.messages(Some(&sequences), &mut |message| {
                let sent = sender.blocking_send(SavedPayload {
                    sequence: message.sequence,
                    bytes: Bytes::copy_from_slice(message.payload),
                });
                sent.map_err(|_| VisitStop::EndedEarly)
            })
        });
        Self {
            receiver,
            last: SavedPayload::default(),
            reading,
        }
    }

    /// Returns `None` if the backup can't be read. A publication that is not from the backup gets an empty payload.
    async fn of(&mut self, publication: &Publication) -> Option<Bytes> {
        let Some((Place::Backup, sequence)) = publication.origin else {
            return Some(Bytes::new());
        };
        // Two objects can have the same chunk.
        if self.last.sequence != sequence {
            self.last = self.receiver.recv().await?;
        }
        Some(self.last.bytes.clone())
    }
}
