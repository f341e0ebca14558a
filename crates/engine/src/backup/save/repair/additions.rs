//! Reads the messages that a repair adds to an archive, and keeps them on disk.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};

use crate::backup::error::{BackupError, Result};
use lifeboat_archive::internal::{ArchiveError, Message, Supplement};
use lifeboat_client::internal::{Connection, KnownSizes, Lookup, ReadAhead, RequestError};
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{Sequences, StoredMessage};

/// The number of missing parts that are named.
const MAX_NAMED: usize = 20;

/// The messages that were read from a stream after its snapshot.
pub(crate) struct Additions<'a> {
    pub(super) connection: &'a Connection,
    pub(super) stream: String,
    read_ahead: ReadAhead<'a>,
    pub(super) saved: Saved,
    pub(super) not_found: NotFound,
}

/// What the server did not find.
#[derive(Default)]
pub(super) struct NotFound {
    pub(super) sequences: Sequences,
    pub(super) subjects: HashSet<String>,
}

/// The messages on disk, and those that can't be saved.
#[derive(Default)]
pub(super) struct Saved {
    directory: PathBuf,
    /// Created with the first message, because an account can have more queues than a process may open files.
    pub(super) supplement: Option<Supplement>,
    pub(super) sequences: Sequences,
    /// The sequences of the messages by subject, if the repair needs them.
    pub(super) subjects: Option<HashMap<String, BTreeSet<u64>>>,
    missing: BTreeSet<String>,
    unnamed: u64,
    /// The stored size of the largest message.
    largest: u64,
    failure: Option<ArchiveError>,
}

impl Saved {
    /// Saves a message. Returns whether that was possible.
    fn add(&mut self, message: &StoredMessage) -> bool {
        // The server replaces bytes that JSON cannot represent with this character.
        if message.subject.contains(char::REPLACEMENT_CHARACTER) {
            self.report_invalid(&message.subject);
            return false;
        }
        if let Err(error) = self.write(message) {
            self.failure.get_or_insert(error);
        }
        self.sequences.insert(message.sequence);
        if let Some(subjects) = &mut self.subjects {
            let sequences = subjects.entry(message.subject.clone()).or_default();
            sequences.insert(message.sequence);
        }
        true
    }

    fn write(&mut self, message: &StoredMessage) -> Result<(), ArchiveError> {
        let supplement = match &mut self.supplement {
            Some(supplement) => supplement,
            absent => absent.insert(Supplement::create_in(&self.directory)?),
        };
        let message: Message<'_> = message.into();
        self.largest = self.largest.max(message.stored_bytes());
        supplement.add(&message)
    }

    /// Records something that the stream has and the backup lacks.
    pub(super) fn report(&mut self, missing: String) {
        if self.missing.len() < MAX_NAMED {
            self.missing.insert(missing);
        } else {
            self.unnamed += 1;
        }
    }

    pub(super) fn report_invalid(&mut self, subject: &str) {
        self.report(format!(
            "subject {subject:?} changed during the backup, and can't be read because it is no valid subject; \
             pause its publishers and back up again"
        ));
    }

    pub(super) fn missing(&self) -> Findings {
        let more = (self.unnamed > 0).then(|| format!("{} more parts are missing", self.unnamed));
        let texts = self.missing.iter().cloned().chain(more);
        texts
            .map(|text| Finding::new(topics::INCOMPLETE_BACKUP, text))
            .collect()
    }
}

impl<'a> Additions<'a> {
    /// The messages wait in `directory`.
    pub(crate) fn new(connection: &'a Connection, stream: &str, directory: &Path) -> Self {
        Self {
            connection,
            stream: stream.to_owned(),
            read_ahead: ReadAhead::new(connection),
            saved: Saved {
                directory: directory.to_owned(),
                ..Saved::default()
            },
            not_found: NotFound::default(),
        }
    }

    /// See [`ReadAhead::expect_total`].
    pub(crate) fn expect_total(&mut self, bytes: u64) {
        self.read_ahead.expect_total(bytes);
    }

    pub(super) fn failed(&self) -> impl FnOnce(RequestError) -> BackupError + use<> {
        BackupError::request(format!(
            "reading what changed in {} during its backup",
            self.stream
        ))
    }

    /// Saves the candidates that are stored and match a subject filter. Returns the sequences that were found.
    pub(super) async fn read(&mut self, candidates: Sequences, filter: &str) -> Result<Sequences> {
        if candidates.is_empty() {
            return Ok(candidates);
        }
        let _link = self.reserve(candidates.len()).await;
        let (saved, read_ahead) = (&mut self.saved, &mut self.read_ahead);
        let wanted = candidates.clone();
        let found = (self.connection)
            .probe(&self.stream, wanted, &[filter], read_ahead, |message| {
                saved.add(message);
                saved.failure.is_none()
            })
            .await;
        let found = self.check(found)?;
        if filter == ">" {
            self.not_found.sequences |= candidates - &found;
        } else if found.is_empty() {
            self.not_found.subjects.insert(filter.to_owned());
        }
        Ok(found)
    }

    /// Saves one message for each lookup. `on_message` receives the index of each lookup that found one.
    pub(super) async fn look_up(
        &mut self,
        lookups: &[(&str, Lookup)],
        mut on_message: impl FnMut(usize, &StoredMessage),
    ) -> Result<()> {
        let _link = self.reserve(lookups.len() as u64).await;
        let (saved, read_ahead) = (&mut self.saved, &mut self.read_ahead);
        let not_found = &mut self.not_found.subjects;
        let found = (self.connection)
            .look_up(&self.stream, lookups, read_ahead, |index, message| {
                let (subject, _) = lookups[index];
                match message {
                    // The subject contains a wildcard, which matched another one.
                    Some(message) if message.subject != subject => saved.report_invalid(subject),
                    Some(message) if saved.add(&message) => on_message(index, &message),
                    Some(_) => {}
                    None => drop(not_found.insert(subject.to_owned())),
                }
            })
            .await;
        self.check(found)
    }

    /// Returns the candidates that the stream still has.
    pub(super) async fn stored_among(&self, candidates: Sequences) -> Result<Sequences> {
        if candidates.is_empty() {
            return Ok(candidates);
        }
        let stored = (self.connection).stored_among(&self.stream, candidates, u64::MAX);
        stored.await.map_err(self.failed())
    }

    fn reserve(&self, messages: u64) -> impl Future<Output: Send> + Send + use<'a> {
        let bytes = self.read_ahead.expected_bytes(messages);
        self.connection.reserve_link(bytes)
    }

    fn check<T>(&mut self, result: Result<T, RequestError>) -> Result<T> {
        self.connection.update_sizes(&self.stream, |known| {
            let largest = known?.largest.max(self.saved.largest);
            Some(KnownSizes { largest, ..known? })
        });
        match self.saved.failure.take() {
            Some(error) => Err(error.into()),
            None => result.map_err(self.failed()),
        }
    }
}
