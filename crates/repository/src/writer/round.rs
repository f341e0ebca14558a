//! What a writer reports about a round.

use time::OffsetDateTime;

use crate::incident::Incident;
use crate::point::Point;
use lifeboat_archive::internal::offline::StreamRecord;
use lifeboat_engine::internal::backup::{Changes, Continuity};
use lifeboat_model::internal::finding::{Detail, Finding, Findings, topics};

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
    /// What the point lacks, with details.
    pub missing: Findings,
    /// What else the round has found, such as new incidents. None of it makes the point incomplete.
    pub events: Findings,
    /// The streams that the server has sent as a whole.
    pub snapshots: Vec<String>,
    /// Whether it has read a stream, or one is being saved in the background and has not failed there. It is also set if no
    /// stream has failed.
    pub has_progress: bool,
}

impl Round {
    /// Returns everything that the round has found.
    pub fn findings(&self) -> Findings {
        self.events.iter().chain(&self.missing).cloned().collect()
    }
}

/// Whether a stream was read, or none has failed.
pub(super) fn has_read_any(changes: &Changes) -> bool {
    let mut records = changes.record.streams.values();
    changes.record.saved().next().is_some()
        || !records.any(|record| matches!(record, StreamRecord::Failed { .. }))
}

/// Describes how a point differs from an ordinary one. `open` has the incidents that are open with that point.
pub(super) fn events_of(point: &Point, open: &[Incident], changes: &Changes) -> Findings {
    let mut events = Findings::default();
    for incident in open {
        let stream = &incident.stream;
        let change = changes.streams.get(stream);
        let has_lost = change.is_some_and(|change| change.loss.is_incident());
        let event = if incident.point == point.number {
            Finding::new(topics::INCIDENT, incident.to_string()).with(Detail::NewIncident {
                point: point.number,
            })
        } else if incident.covers_later_losses && has_lost {
            Finding::new(
                topics::INCIDENT,
                format!(
                    "stream {stream} has lost messages or consumers again; if its clients delete them, pass --allow-deletions"
                ),
            )
        } else {
            continue;
        };
        events.push(event.of_stream(stream));
    }

    for (stream, change) in &changes.streams {
        let mut recoveries = point.recoveries.iter();
        let is_recovered =
            recoveries.any(|recovery| recovery.stream == *stream && recovery.point == point.number);
        if change.continuity == Continuity::Returned && !is_recovered {
            let text = format!(
                "stream {stream} has messages again that it had removed, as after a restore, and got a full backup"
            );
            events.push(Finding::new(topics::UNUSUAL_POINT, text).of_stream(stream));
        }
    }
    if point.is_clock_step() {
        events.add(
            topics::UNUSUAL_POINT,
            "the clock of this machine is behind the previous point; one of them is wrong, so choose these points by number",
        );
    }
    events
}

/// Names the streams that are gone before any point has had them. They can't be incidents, which have a point to return to.
pub(super) fn unsaved_losses(previous: &Point, changes: &Changes) -> Findings {
    let gone = previous.unconfirmed.keys().filter(|stream| {
        let record = changes.record.streams.get(*stream);
        !previous.streams.contains_key(*stream)
            && matches!(record, None | Some(StreamRecord::Deleted))
    });
    gone.map(|stream| {
        let text = format!(
            "stream {stream} was deleted before its first backup had ended; no point has its messages"
        );
        Finding::new(topics::UNSAVED_STREAM_GONE, text).of_stream(stream)
    })
    .collect()
}

pub(super) fn notes_of(changes: &Changes) -> Findings {
    let mut notes = Findings::default();
    for (stream, change) in &changes.streams {
        notes.extend(
            change
                .notes
                .clone()
                .under(topics::POINT_NOTE)
                .about_stream(stream),
        );
    }
    notes
}

pub(super) fn missing_of(point: &Point, changes: &Changes) -> Findings {
    let mut missing = point.missing.clone();
    for (stream, change) in &changes.streams {
        missing.extend(
            change
                .missing
                .clone()
                .under(topics::INCOMPLETE_BACKUP)
                .about_stream(stream),
        );
    }
    missing
}
