//! Finds the messages of a backup that exceed `max_msgs_per_subject`.
//!
//! Before 2.14.2, a stream keeps its older messages when an update adds that limit. A server evicts them whenever it loads
//! the stream, after a restore as after a restart.

use std::collections::HashSet;

use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::{Replay, StreamModel};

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
        let mut subjects = HashSet::new();
        let model = StreamModel::replacing(Some(limit), false);
        let mut replay = Replay::new(&model);
        let read = archive.messages(Some(&live), &mut |message| {
            if missing.contains(message.sequence) {
                subjects.insert(message.subject.to_vec());
            }
            if subjects.contains(message.subject) {
                replay.add(&message.envelope());
            }
            Ok(())
        });
        read.map(|()| replay.finish().displaced & missing)
    };
    Ok(run_blocking(search).await??)
}
