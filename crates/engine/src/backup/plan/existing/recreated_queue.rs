//! Recognizes a queue that was lost and created again, and whose new jobs have passed the sequences of its backup.
//!
//! Its numbers are those of a queue whose saved jobs are done. The model of continuity decides by the times, as in an audit.

use super::existing_content::{ExistingContent, SavedContent};
use crate::continuity::{sight_stream, workers_of};
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::continuity::{
    Counts, End, Parting, Relation, Sighting, is_recreated, relate,
};
use lifeboat_model::internal::finding::{Finding, topics};
use lifeboat_model::internal::{count, parse_time_ns};

/// Reports the jobs of a backup that stay out of an existing queue, although nothing shows that they are done.
pub(crate) async fn find_unfinished_jobs(
    connection: &Connection,
    queue: &StreamInfo,
    backup: &BackupFiles,
) -> Option<Finding> {
    let content = ExistingContent::of(queue, SavedContent::of_files(backup));
    if !queue.settings().is_queue() || content != ExistingContent::Plausible {
        return None;
    }
    let saved = sight_backup(backup)?;
    let mut live = sight_stream(queue, connection.max_payload() as u64);
    if !is_recreated(&saved, &live) {
        return None;
    }

    // A restore gives a queue a new creation time too, but brings back its consumers and the time of its last job.
    let consumers = connection.list_consumers(queue.name()).await;
    live.workers = consumers.ok().map(|list| workers_of(&list, queue));
    live.end.time_ns = connection.last_time_ns(queue.name()).await.ok().flatten();
    let has_parted = relate(&saved, &live) == Relation::Parted(Parting::Recreated);
    has_parted.then(|| {
        Finding::new(
            topics::RECREATED_QUEUE,
            format!(
                "the queue was created after its backup, and lacks the {} of that backup; add them with `lifeboat \
                 republish`, or pass --allow recreated-queue if they were restored and finished since",
                count(saved.counts.messages, "job")
            ),
        )
    })
}

fn sight_backup(backup: &BackupFiles) -> Option<Sighting> {
    let state = backup.state()?;
    let manifest = backup.manifest.as_ref();
    let last_time_ns = parse_time_ns(&state.last_ts);
    let taken_at_ns = manifest.and_then(|manifest| parse_time_ns(&manifest.taken_at));
    Some(Sighting {
        created_ns: manifest
            .and_then(|manifest| parse_time_ns(manifest.stream_created.as_deref()?)),
        read_at_ns: Some(taken_at_ns.or(last_time_ns)?),
        counts: Counts {
            messages: state.messages,
            first_sequence: state.first_seq,
            last_sequence: state.last_seq,
            ..Counts::default()
        },
        end: End {
            sequence: state.last_seq,
            time_ns: last_time_ns,
            is_exact: false,
        },
        ..Sighting::default()
    })
}
