//! Finds the messages of a backup that exceed `max_msgs_per_subject`.
//!
//! Before 2.14.2, a stream keeps its older messages when an update adds that limit. A server evicts them whenever it loads
//! the stream, after a restore as after a restart.

use std::collections::{HashMap, VecDeque};

use lifeboat_archive::Sequences;

use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::stream_backup::StreamBackup;

/// Returns those of the `missing` messages whose subject has `limit` newer ones in the backup.
pub(super) async fn find_superseded(
    backup: &StreamBackup,
    missing: Sequences,
    limit: u64,
) -> Result<Sequences> {
    let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
    let search = move || {
        // Only the subjects of missing messages are followed, because a bucket can have millions of others.
        let mut newest = HashMap::<Vec<u8>, VecDeque<u64>>::new();
        let mut superseded = Sequences::new();
        let read = archive.messages(Some(&live), &mut |message| {
            if missing.contains(message.sequence) || newest.contains_key(message.subject) {
                let sequences = newest.entry(message.subject.to_vec()).or_default();
                sequences.push_back(message.sequence);
                if sequences.len() as u64 > limit {
                    superseded.extend(sequences.pop_front());
                }
            }
            Ok(())
        });
        read.map(|()| superseded & missing)
    };
    Ok(run_blocking(search).await??)
}
