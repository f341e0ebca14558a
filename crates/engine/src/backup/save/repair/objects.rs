//! Repairs an object store. An object is a message with its metadata, and chunks on a subject of their own (ADR-20).
//! Clients remove the chunks of an old version after they have published the new one.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;

use super::merge::Repair;
use super::subject_index::{SubjectHasher, SubjectIndex, is_chunk};
use crate::backup::error::Result;
use lifeboat_archive::internal::Message;
use lifeboat_client::internal::Lookup;
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::ObjectMeta;

/// How many versions of an object are tried.
const MAX_VERSIONS: usize = 20;

/// Returns the subject and the number of the chunks that a message with metadata names. Links and deleted objects have none.
fn chunks_of(message: &Message<'_>) -> Option<(String, u64)> {
    let meta = ObjectMeta::of(message.subject, message.payload)?;
    Some((meta.chunk_subject()?, meta.chunks))
}

/// The chunks in an archive, and the metadata that names them.
#[derive(Default)]
pub(super) struct ChunkOwners {
    chunks: HashMap<u64, Vec<u64>>,
    /// The sequence of each message with metadata, and the hash of the subject of its chunks.
    owners: Vec<(u64, u64)>,
}

impl ChunkOwners {
    pub(super) fn add(&mut self, message: &Message<'_>, hasher: &SubjectHasher) {
        if is_chunk(message.subject) {
            let chunks = self.chunks.entry(hasher.hash(message.subject));
            chunks.or_default().push(message.sequence);
        } else if let Some((subject, _)) = chunks_of(message) {
            (self.owners).push((message.sequence, hasher.hash(subject.as_bytes())));
        }
    }

    /// Returns the chunks that no kept metadata names.
    pub(super) fn unused_chunks(mut self, kept: &Sequences) -> Sequences {
        for (sequence, subject) in self.owners {
            if kept.contains(sequence) {
                self.chunks.remove(&subject);
            }
        }
        self.chunks.into_values().flatten().collect()
    }
}

impl Repair<'_> {
    /// Reads a whole version of the object with this subject. Returns the sequences.
    pub(super) async fn read_object(
        &mut self,
        subject: &str,
        archived: &SubjectIndex,
    ) -> Result<Sequences> {
        let mut previous = (0, Sequences::default());
        for _ in 0..MAX_VERSIONS {
            let (mut meta, lookups) = (None, [(subject, Lookup::Last)]);
            let reading = self.additions.look_up(&lookups, |_, message| {
                meta = Some((message.sequence, chunks_of(&message.into())));
            });
            reading.await?;
            let (sequence, chunks) = match meta {
                None => return Ok(Sequences::default()),
                // The object was not replaced, so it lacks these chunks in the stream too.
                Some((sequence, _)) if sequence == previous.0 => return Ok(previous.1),
                Some((sequence, None)) => return Ok(Sequences::from([sequence])),
                Some((sequence, Some(chunks))) => (sequence, chunks),
            };
            let (chunk_subject, number) = chunks;
            // A renamed object keeps its chunks, and an upload can have begun before the backup.
            let known = archived.get(&chunk_subject).unwrap_or_default();
            let mut candidates = Sequences::default();
            if known.messages < number {
                candidates.insert_range(self.received.scan.last_sequence + 1..sequence);
            }
            let mut found = self.additions.read(candidates, &chunk_subject).await?;
            let is_whole = known.messages + (&found - &self.kept).len() >= number
                && (known.messages == 0 || self.kept.contains(known.newest));
            found.insert(sequence);
            if is_whole {
                return Ok(found);
            }
            previous = (sequence, found);
        }
        let name = subject.rsplit('.').next().unwrap_or_default();
        let name = URL_SAFE.decode(name).unwrap_or_else(|_| name.into());
        self.additions.saved.report(format!(
            "object {:?} was overwritten faster than it could be read; pause its writers and back up again",
            String::from_utf8_lossy(&name)
        ));
        Ok(Sequences::default())
    }
}
