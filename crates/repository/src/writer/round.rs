//! What a writer reports about a round.

use time::OffsetDateTime;

use crate::incident::Incident;
use crate::point::Point;
use lifeboat_archive::offline::StreamRecord;
use lifeboat_engine::backup::{Changes, Continuity};

/// The result of reading an account once.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Round {
    /// The newest point.
    pub point: Point,
    /// Whether this round has added it. If not, it still equals the account.
    pub is_new: bool,
    /// When the round began.
    pub began_at: OffsetDateTime,
    /// The incidents that are open, including those of this round.
    pub incidents: Vec<Incident>,
    /// What the point lacks of the selected streams, with details, in sentences.
    pub missing: Vec<String>,
    /// The incidents of this round, and the chains that had to start again, in sentences.
    pub warnings: Vec<String>,
    /// The streams that the server has sent as a whole.
    pub snapshots: Vec<String>,
    /// Additional information about the changed streams, in sentences. It does not make the point incomplete.
    pub notes: Vec<String>,
    /// Whether it has read a stream, or one is being saved in the background and has not failed there. It is also set if no
    /// stream has failed.
    pub has_progress: bool,
}

/// Whether a stream was read, or none has failed.
pub(super) fn has_read_any(changes: &Changes) -> bool {
    let mut records = changes.record.streams.values();
    changes.record.saved().next().is_some()
        || !records.any(|record| matches!(record, StreamRecord::Failed { .. }))
}

pub(super) fn warnings_of(point: &Point, changes: &Changes) -> Vec<String> {
    let incidents = point
        .incidents
        .iter()
        .filter(|incident| incident.point == point.number);
    let is_recovered = |stream: &String| {
        let mut recoveries = point.recoveries.iter();
        recoveries.any(|recovery| recovery.stream == *stream && recovery.point == point.number)
    };
    let returned = changes.streams.iter().filter(|(stream, change)| {
        change.continuity == Continuity::Returned && !is_recovered(stream)
    });
    let returned = returned.map(|(stream, _)| {
        format!("stream {stream} has messages again that it had removed, as after a restore, and got a full backup")
    });
    let unrecorded = changes.streams.iter().filter(|(stream, change)| {
        (change.loss.messages > 0 || !change.loss.consumers.is_empty())
            && incidents.clone().all(|one| one.stream != **stream)
            && !is_recovered(stream)
    });
    let unrecorded = unrecorded.map(|(stream, _)| {
        format!("stream {stream} has lost messages or consumers again; if its clients delete them, pass --allow-deletions")
    });
    let clock = point.is_clock_step().then(|| {
        String::from("the clock of this machine is behind the previous point; one of them is wrong, so choose these points by number")
    });
    let all = incidents.clone().map(ToString::to_string).chain(returned);
    all.chain(unrecorded).chain(clock).collect()
}

/// Names the streams that are gone before any point has had them. They can't be incidents, which have a point to return to.
pub(super) fn unsaved_losses(previous: &Point, changes: &Changes) -> Vec<String> {
    let gone = previous.unconfirmed.keys().filter(|stream| {
        let record = changes.record.streams.get(*stream);
        !previous.streams.contains_key(*stream)
            && matches!(record, None | Some(StreamRecord::Deleted))
    });
    gone.map(|stream| format!("stream {stream} was deleted before its first backup had ended; no point has its messages")).collect()
}

pub(super) fn notes_of(changes: &Changes) -> Vec<String> {
    let streams = changes.streams.iter();
    let notes = streams.flat_map(|(stream, change)| {
        change
            .notes
            .iter()
            .map(move |note| format!("stream {stream}: {note}"))
    });
    notes.collect()
}

pub(super) fn missing_of(point: &Point, changes: &Changes) -> Vec<String> {
    let mut missing = point.missing.clone();
    for (stream, change) in &changes.streams {
        missing.extend(
            change
                .missing
                .iter()
                .map(|part| format!("stream {stream}: {part}")),
        );
    }
    missing
}
