//! Finds mirrors in an account backup that are ahead of their upstream. A restored mirror would skip the next messages of its
//! upstream.

use std::path::Path;

use crate::backup::error::Result;
use lifeboat_archive::offline::{AccountRecord, BackupFiles, StreamRecord};

/// Returns a sentence for each mirror that was saved after its upstream, as happens if only the mirror was missing in a backup
/// that is resumed. `mirrors` has the names of all mirrors and their upstreams.
pub(super) fn find_mirrors_ahead(
    directory: &Path,
    mirrors: &[(String, String)],
    record: &AccountRecord,
) -> Result<Vec<String>> {
    let taken_at = |name: &String| match record.streams.get(name) {
        Some(StreamRecord::Saved { taken_at, .. }) => Some(taken_at),
        Some(_) | None => None,
    };
    let last_sequence = |name: &String| -> Result<u64> {
        let files = BackupFiles::open(&directory.join(name))?;
        Ok(files.manifest.map_or(0, |manifest| manifest.last_sequence))
    };
    let mut ahead = Vec::new();
    for (mirror, upstream) in mirrors {
        if taken_at(upstream).is_none() || taken_at(mirror) <= taken_at(upstream) {
            continue;
        }
        let messages = last_sequence(mirror)?.saturating_sub(last_sequence(upstream)?);
        if messages > 0 {
            ahead.push(format!(
                "mirror {mirror} was saved later than its upstream {upstream}, and has {messages} more messages: after a \
                 restore, it would skip as many new ones. Back up both to a new directory"
            ));
        }
    }
    Ok(ahead)
}
