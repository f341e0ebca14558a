//! Marks the chunks that one run uploads, and removes those that an earlier run has left without their object.
//!
//! A killed run can't purge its chunks, and they can take the room that the next one needs. The ID of an object therefore names its
//! run, and that run holds a lock of this name. Chunks are purged only if their lock is free and no object names them.

use std::collections::{BTreeSet, HashSet};

use super::scope::Scope;
use super::stored::Reader;
use lifeboat_client::internal::{Connection, NameLock, RequestError};
use lifeboat_model::internal::effects::{Meaning, ObjectPart};

/// The length of the IDs that clients give to objects.
const ID_LENGTH: usize = 22;
const MARK: &str = "lifeboat";
/// The length of the mark and the name of a run.
const RUN_LENGTH: usize = 14;

/// The chunks of one run.
#[derive(Debug, Default)]
pub(super) struct Upload {
    /// The start of its IDs. Empty if other clients could not see its lock.
    run: String,
    _lock: Option<NameLock>,
}

impl Upload {
    pub(super) async fn begin(connection: &Connection) -> Result<Self, RequestError> {
        let run = pad(MARK, RUN_LENGTH);
        Ok(match lock_run(connection, &run).await? {
            Some(lock) => Self {
                run,
                _lock: Some(lock),
            },
            None => Self::default(),
        })
    }

    pub(super) fn new_id(&self) -> String {
        pad(&self.run, ID_LENGTH)
    }

    /// Purges the chunks that ended runs have left in a store.
    pub(super) async fn purge_leftovers(
        &self,
        connection: &Connection,
        stream: &str,
    ) -> Result<(), RequestError> {
        if self.run.is_empty() {
            return Ok(());
        }
        let connection = &connection
            .guarded(&connection.leader_info(stream).await?)
            .await;
        let subjects = connection
            .count_by_subject(stream)
            .await?
            .unwrap_or_default();
        let mut chunks: Vec<_> = subjects
            .keys()
            .filter(|subject| run_of(subject).is_some())
            .collect();
        // An ended run adds no object later, so the locks come first.
        let runs: BTreeSet<_> = chunks
            .iter()
            .filter_map(|subject| run_of(subject))
            .collect();
        let locks = runs.iter().map(|run| async move {
            Ok::<_, RequestError>((*run, lock_run(connection, run).await?))
        });
        for lock in connection.queries(locks).collect().await {
            if let (running, None) = lock? {
                chunks.retain(|subject| run_of(subject) != Some(running));
            }
        }

        // A client can rename an object while the names are read, so a second reading has to agree.
        for _ in 0..2 {
            if !chunks.is_empty() {
                let named = read_object_ids(connection, stream, subjects.len() as u64).await?;
                chunks.retain(|subject| !named.contains(&subject[subject.len() - ID_LENGTH..]));
            }
        }
        let purges = chunks
            .iter()
            .map(|subject| connection.purge_subject(stream, subject, 0));
        connection
            .queries(purges)
            .collect()
            .await
            .into_iter()
            .try_for_each(|purged| purged.map(drop))
    }
}

fn pad(start: &str, length: usize) -> String {
    let random = std::iter::repeat_with(fastrand::alphanumeric);
    start.chars().chain(random).take(length).collect()
}

/// Returns the run that has uploaded the chunks of a subject, if Lifeboat has.
fn run_of(subject: &str) -> Option<&str> {
    let (_, id) = subject.rsplit_once('.')?;
    let is_own = ObjectPart::of(subject.as_bytes()) == Some(ObjectPart::Chunk)
        && id.len() == ID_LENGTH
        && id.starts_with(MARK)
        && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_own.then(|| &id[..RUN_LENGTH])
}

/// Returns nothing if the run is alive, or the user's permissions hide that.
async fn lock_run(connection: &Connection, run: &str) -> Result<Option<NameLock>, RequestError> {
    // No stream has a dot in its name.
    let lock = connection.lock_name(&format!("upload.{run}")).await?;
    Ok(lock.filter(NameLock::is_effective))
}

async fn read_object_ids(
    connection: &Connection,
    stream: &str,
    subjects: u64,
) -> Result<HashSet<String>, RequestError> {
    let reader = Reader {
        connection,
        info: &connection.leader_info(stream).await?,
        subjects,
        meaning: Meaning::Objects,
    };
    let entries = reader.read(Scope::of_all_objects(subjects / 2)).await?;
    let mut named = HashSet::new();
    for entry in entries {
        let unknown = || RequestError::unreadable(&entry.subject)("it describes no object");
        let object = entry.object.as_ref().ok_or_else(unknown)?;
        let chunks = object
            .chunk_subject()
            .or_else(|| object.empty_chunk_subject());
        named.extend(chunks.and_then(|subject| Some(subject.rsplit_once('.')?.1.to_owned())));
    }
    Ok(named)
}
