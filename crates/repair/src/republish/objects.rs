//! Chooses the objects that a store gets back.
//!
//! An object is uploaded as a client would: its chunks under a new ID, and then the message that names them. So it appears whole or
//! not at all, and shares no chunk with an object that was renamed.

use std::collections::{HashMap, HashSet};

use super::entry::{Entry, Place};
use super::publication::{Choice, Publication, Role};
use super::situation::{Situation, Versions};
use super::summary::ValueCounts;
use super::upload::Upload;
use super::values::{Decision, decide_undo, describe_unmatched};
use lifeboat_engine::internal::undo::marked;
use lifeboat_model::internal::finding::topics;

pub(super) fn choose(situation: &Situation<'_>, run: &Upload) -> Choice {
    let mut choice = Choice::new(situation);
    let mut counts = ValueCounts::default();
    let shared_chunks = find_shared_chunks(&situation.live);
    for versions in situation.versions().values() {
        let decision = decide(situation, versions);
        if let Decision::Restore(object) | Decision::Overwrite(object) = decision {
            let current = versions.live.last().copied();
            let replaced_chunks = current
                .and_then(Entry::chunk_subject)
                .filter(|chunks| !shared_chunks.contains(chunks));
            let Some(upload) = upload_of(situation, object, run.new_id(), replaced_chunks) else {
                let name = object.object.as_ref().map_or("", |meta| &meta.name);
                choice.summary.findings.add(
                    topics::INCOMPLETE_BACKUP,
                    format!("the backup lacks chunks of object {name:?}; choose another backup"),
                );
                continue;
            };
            choice.publications.extend(upload);
            choice.mark_last(decision);
        }
        choice.count(decision, &mut counts);
    }
    choice.summary.present = counts.unchanged;
    choice.summary.values = Some(counts);
    if let Some(undo) = &situation.options.undo {
        choice
            .summary
            .findings
            .add_all(topics::UNKNOWN_VALUE, describe_unmatched(situation, undo));
    }
    choice
}

/// Returns the subjects of the chunks that several objects name, as after a rename.
fn find_shared_chunks(live: &[Entry]) -> HashSet<String> {
    let (mut owners, mut shared) = (HashMap::new(), HashSet::new());
    for entry in live {
        // An update by nats.js leaves the earlier metadata of the same object in the store.
        if let Some(chunks) = entry.chunk_subject()
            && *owners.entry(chunks.clone()).or_insert(&entry.subject) != &entry.subject
        {
            shared.insert(chunks);
        }
    }
    shared
}

fn decide<'a>(situation: &Situation<'_>, versions: &Versions<'a>) -> Decision<'a> {
    // A restored object has a new ID, but the time of the saved one.
    let is_same = |wanted: &Entry, current: &Entry| wanted.id.time_ns == current.id.time_ns;
    let saved = versions
        .saved
        .last()
        .copied()
        .filter(|saved| !saved.is_deletion());
    let current = versions.live.last().copied();
    if let Some((saved, current)) = saved.zip(current)
        && is_same(saved, current)
        && situation.broken_objects.contains(&current.sequence)
    {
        return Decision::Restore(saved);
    }
    if let Some(undo) = &situation.options.undo {
        return decide_undo(situation, undo, versions, is_same);
    }

    match (saved, current) {
        (None, _) => Decision::DeletedBefore,
        (Some(saved), Some(current)) if is_same(saved, current) => Decision::Unchanged,
        (Some(saved), _) if situation.is_expired(saved) => Decision::Expired,
        (Some(saved), None) => Decision::Restore(saved),
        (Some(saved), Some(current)) => {
            match (situation.options.is_forced, current.is_deletion()) {
                (true, true) => Decision::Restore(saved),
                (true, false) => Decision::Overwrite(saved),
                (false, true) => Decision::DeletedSince,
                (false, false) => Decision::WrittenSince,
            }
        }
    }
}

/// Returns `None` if the backup does not have the whole object.
fn upload_of(
    situation: &Situation<'_>,
    object: &Entry,
    id: String,
    replaced_chunks: Option<String>,
) -> Option<Vec<Publication>> {
    let meta = object
        .object
        .as_ref()
        .filter(|_| object.place == Place::Backup)?;
    let chunks = match meta.chunk_subject() {
        Some(subject) => &situation.saved.chunks.get(&subject)?[..],
        None => {
            let subject = meta.empty_chunk_subject().unwrap_or_default();
            situation
                .saved
                .chunks
                .get(&subject)
                .map_or(&[][..], Vec::as_slice)
        }
    };
    let bytes: u64 = chunks.iter().map(|chunk| chunk.payload_bytes as u64).sum();
    // If the size is a multiple of that of a chunk, nats.net adds an empty chunk, and does not count it.
    let uncounted = u64::from(chunks.last().is_some_and(|chunk| chunk.payload_bytes == 0));
    let is_whole = (meta.chunks..=meta.chunks.saturating_add(uncounted))
        .contains(&(chunks.len() as u64))
        && (chunks.is_empty() || bytes == meta.size)
        && chunks.iter().all(|chunk| chunk.sequence < object.sequence);
    if !is_whole {
        return None;
    }

    let subject = meta.chunk_subject_for(&id);
    let mut upload: Vec<_> = chunks
        .iter()
        .map(|chunk| Publication::of(chunk, Role::Chunk))
        .collect();
    for chunk in &mut upload {
        chunk.subject.clone_from(&subject);
    }

    let role = Role::Object {
        replaced_chunks,
        chunks: subject,
        id,
    };
    let mut name = Publication::of(object, role);
    name.headers = marked(name.headers, object.id.time_ns);
    upload.push(name);
    for publication in &mut upload {
        publication.headers = std::mem::take(&mut publication.headers).without_id();
    }
    Some(upload)
}
