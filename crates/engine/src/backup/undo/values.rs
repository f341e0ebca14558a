//! Keeps the objects of a merged store whole, and counts the keys and objects that clients have deleted since the backup.

use std::collections::{HashMap, HashSet};

use super::content::Content;
use super::identity::digest;
use lifeboat_archive::internal::{Message, Result};
use lifeboat_model::internal::effects::{ObjectMeta, ObjectPart};
use lifeboat_model::internal::{Sequences, is_deletion};

/// Returns those of the `optional` messages that belong to no whole object.
///
/// An object that was renamed since the backup stays under its new name only. With both names, deleting one would purge the chunks
/// of the other.
pub fn find_fragments(store: Content<'_>, optional: &Sequences) -> Result<Sequences> {
    let mut chunks = HashMap::<Vec<u8>, Sequences>::new();
    let mut metas = Vec::new();
    store.for_each(|message| {
        if ObjectPart::of(message.subject) == Some(ObjectPart::Chunk) {
            let object = chunks.entry(message.subject.to_vec()).or_default();
            object.insert(message.sequence);
        }
        let meta = ObjectMeta::of(message.subject, message.payload);
        metas.extend(meta.map(|meta| (message.sequence, meta)));
    })?;

    let mut fragments = Sequences::new();
    metas.sort_by_key(|(sequence, _)| optional.contains(*sequence));
    // An update by nats.js leaves the earlier metadata of an object in the store.
    let mut whole_objects = HashSet::new();
    for (sequence, meta) in metas {
        let Some(subject) = meta.chunk_subject().or_else(|| meta.empty_chunk_subject()) else {
            continue;
        };
        let own = chunks.remove(subject.as_bytes()).unwrap_or_default();
        let object = (meta.name, subject);
        if own.len() >= meta.chunks {
            whole_objects.insert(object);
        } else if !whole_objects.contains(&object) {
            fragments |= own;
            fragments.insert(sequence);
        }
    }
    fragments.extend(chunks.into_values().flatten());
    Ok(fragments & optional)
}

/// Counts the keys or objects that have a value up to `saved_end`, and end with a deletion after it.
pub(crate) fn count_deleted(bucket: Content<'_>, saved_end: u64) -> Result<u64> {
    let (mut saved, mut deleted) = (HashSet::new(), HashSet::new());
    bucket.for_each(|message| {
        let key = digest(message.subject);
        let is_saved = message.sequence <= saved_end;
        let keys = if is_saved { &mut saved } else { &mut deleted };
        if is_value(message) == is_saved {
            keys.insert(key);
        } else {
            keys.remove(&key);
        }
    })?;
    Ok(saved.intersection(&deleted).count() as u64)
}

fn is_value(message: &Message<'_>) -> bool {
    let meta = ObjectMeta::of(message.subject, message.payload);
    meta.map_or(!is_deletion(message.headers), |meta| !meta.deleted)
}
