//! Builds the next point from the changes of an account.

use std::collections::BTreeMap;

use time::OffsetDateTime;

use super::state::State;
use crate::point::{Incident, IncidentKind, Point, Unconfirmed};
use lifeboat_archive::offline::StreamRecord;
use lifeboat_engine::backup::{Changes, Continuity, PLACEMENT_PROBE_PREFIX};

/// Returns the next point, without the versions of the changed streams.
pub(super) fn next_point(
    state: &State,
    changes: &Changes,
    (began_at, ended_at): (OffsetDateTime, OffsetDateTime),
) -> Point {
    let previous = state.newest.as_ref();
    let mut point = Point {
        number: state.next,
        began_at,
        ended_at,
        messages: 0,
        added_messages: changes
            .streams
            .values()
            .map(|change| change.added.len())
            .sum(),
        added_bytes: 0,
        unconfirmed: BTreeMap::new(),
        missing: changes.record.missing_streams(),
        unexplained: changes.record.unexplained.clone(),
        incidents: previous
            .map_or_else(Vec::new, |previous| state.pruned.later_incidents(previous)),
        streams: BTreeMap::new(),
        versions: BTreeMap::new(),
        lifeboat: String::from(env!("CARGO_PKG_VERSION")),
    };
    for (stream, record) in &changes.record.streams {
        if let StreamRecord::Failed { reason } = record {
            let (last_read_at, failure) = (None, Some(reason.clone()));
            point.unconfirmed.insert(
                stream.clone(),
                Unconfirmed {
                    last_read_at,
                    failure,
                },
            );
        }
    }
    if let Some(previous) = previous {
        carry_over(&mut point, (state, previous), changes);
    }
    point.streams.extend(
        changes
            .streams
            .keys()
            .map(|stream| (stream.clone(), state.next)),
    );
    for stream in point.streams.keys() {
        let change = changes.streams.get(stream);
        let baseline = change
            .map(|change| &change.baseline)
            .or_else(|| state.baselines.get(stream));
        point.messages += baseline.map_or(0, |baseline| baseline.live().len());
        let was_incomplete = || {
            state
                .chains
                .get(stream)
                .is_some_and(|chain| chain.is_incomplete)
        };
        // The details can have subjects, so only the part has them.
        if change.map_or_else(was_incomplete, |change| !change.missing.is_empty()) {
            point
                .missing
                .push(format!("stream {stream} lacks messages or consumers"));
        }
    }
    point
}

/// Adds the streams of the previous point that still exist, and the incidents of those that have lost their history.
fn carry_over(point: &mut Point, (state, previous): (&State, &Point), changes: &Changes) {
    for (stream, version) in &previous.streams {
        let mut incident = None;
        match changes.record.streams.get(stream) {
            Some(StreamRecord::Saved { .. }) => {
                let continuity = changes.streams.get(stream).map(|change| change.continuity);
                incident =
                    (continuity == Some(Continuity::Replaced)).then_some(IncidentKind::Replaced);
            }
            None | Some(StreamRecord::Deleted) => incident = Some(IncidentKind::Deleted),
            Some(
                StreamRecord::Failed { .. } | StreamRecord::Excluded | StreamRecord::CreatedLater,
            ) => {
                let failure = point.unconfirmed.remove(stream).and_then(|one| one.failure);
                let last_read_at = Some(previous.time_of(stream));
                point.unconfirmed.insert(
                    stream.clone(),
                    Unconfirmed {
                        last_read_at,
                        failure,
                    },
                );
            }
        }
        if incident != Some(IncidentKind::Deleted) {
            point.streams.insert(stream.clone(), *version);
        }
        let baseline =
            (state.baselines.get(stream)).filter(|_| !stream.starts_with(PLACEMENT_PROBE_PREFIX));
        point
            .incidents
            .extend(incident.zip(baseline).map(|(kind, baseline)| Incident {
                stream: stream.clone(),
                kind,
                point: point.number,
                noticed_at: point.ended_at,
                point_before: previous.number,
                messages_before: baseline.live().len(),
            }));
    }
}

/// Whether a point without changed streams says anything new.
pub(super) fn differs(point: &Point, previous: &Point) -> bool {
    let failed = |point: &Point| {
        let streams = point.unconfirmed.iter();
        streams
            .map(|(stream, one)| (stream.clone(), one.failure.is_some()))
            .collect::<Vec<_>>()
    };
    point.streams != previous.streams
        || point.unexplained != previous.unexplained
        || failed(point) != failed(previous)
}
