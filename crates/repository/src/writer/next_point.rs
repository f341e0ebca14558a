//! Builds the next point from the changes of an account.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use time::{Duration, OffsetDateTime};

use super::owner::Ownership;
use super::state::State;
use crate::hold::{Hold, keep_largest};
use crate::incident::{Incident, IncidentKind};
use crate::point::{ClockStep, Point, Unconfirmed, now};
use crate::requests::StoredRequests;
use lifeboat_archive::internal::offline::StreamRecord;
use lifeboat_engine::internal::backup::{Changes, Continuity, Loss, PLACEMENT_PROBE_PREFIX};
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{Identity, NameFilter};

/// A clock that is behind by up to this much gives a point the end of its predecessor.
const CLOCK_SKEW: Duration = Duration::MINUTE;
/// The most steps of the clock that a point lists. Each costs a search.
const MAX_CLOCK_STEPS: usize = 100;
/// Each point repeats the open incidents. So after this many of one stream, the next one covers all its further small losses.
const MAX_INCIDENTS: usize = 50;

/// Returns the next point, without the versions of the changed streams.
pub(super) fn next_point(
    state: &State,
    changes: &Changes,
    ownership: &Ownership,
    began_at: OffsetDateTime,
    ended_at: OffsetDateTime,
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
        origin: ownership.origin.clone(),
        owner: ownership.owner.clone(),
        clock_steps: Vec::new(),
        unexplained: changes.record.unexplained.clone(),
        incidents: previous
            .map_or_else(Vec::new, |previous| state.pruned.later_incidents(previous)),
        requests: StoredRequests::default(),
        holds: Vec::new(),
        recoveries: previous
            .map_or_else(Vec::new, |previous| state.pruned.later_recoveries(previous)),
        streams: BTreeMap::new(),
        versions: BTreeMap::new(),
        reserved: BTreeMap::new(),
        lifeboat: lifeboat_model::internal::release::version(),
        inherited: Arc::default(),
        taken_back: BTreeMap::new(),
        dropped: BTreeSet::new(),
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
        follow_clock(&mut point, previous, state.pruned.first);
        carry_over(&mut point, state, previous, changes);
        add_holds(&mut point, state, previous, changes);
        point.reserved.clone_from(&previous.reserved);
        point.reserved.retain(|stream, _| {
            let record = changes.record.streams.get(stream);
            matches!(
                record,
                Some(StreamRecord::Failed { .. } | StreamRecord::Excluded)
            ) && state.reserved(stream).is_some()
                && point.owner.compare(&previous.owner) != Identity::Another
        });
    }
    point.streams.extend(
        changes
            .streams
            .keys()
            .map(|stream| (stream.clone(), state.next)),
    );
    add_totals(&mut point, state, changes);
    point
}

/// Keeps the failures of the streams that a backup of others has not read, unless it excludes them on purpose. Returns the
/// findings that this adds to what the point lacks.
pub(super) fn keep_failures(
    point: &mut Point,
    previous: &Point,
    changes: &Changes,
    names: &NameFilter,
) -> Findings {
    let mut kept = Findings::default();
    for (stream, earlier) in &previous.unconfirmed {
        if let Some(reason) = &earlier.failure
            && matches!(
                changes.record.streams.get(stream),
                Some(StreamRecord::Excluded)
            )
            && !names.exclude.iter().any(|pattern| pattern.matches(stream))
        {
            point.unconfirmed.insert(stream.clone(), earlier.clone());
            let text =
                format!("stream {stream} needs a backup, or --exclude; at its last one: {reason}");
            point.add_lack(stream, text.clone());
            kept.push(Finding::new(topics::OUTDATED_STREAM, text).of_stream(stream));
        }
    }
    kept
}

/// Returns the point that adds a stream from the background to the `previous` one, without its version. The stream was read
/// before the others, so the point does not meet the contract between streams, and says so.
pub(super) fn point_with_stream(
    state: &State,
    previous: &Point,
    stream: &str,
    read_at: OffsetDateTime,
    changes: &mut Changes,
) -> Point {
    let record = &mut changes.record;
    record.unexplained.clone_from(&previous.unexplained);
    record.streams.retain(|name, _| name == stream);
    let names = (previous.streams.keys().chain(previous.unconfirmed.keys()))
        .chain(previous.reserved.keys());
    for name in names.filter(|name| *name != stream) {
        let failure = (previous.unconfirmed.get(name)).and_then(|one| one.failure.clone());
        let kept = failure.map_or(StreamRecord::Excluded, |reason| StreamRecord::Failed {
            reason,
        });
        record.streams.insert(name.clone(), kept);
    }
    let ownership = Ownership {
        origin: previous.origin.clone(),
        owner: previous.owner.clone(),
        warning: None,
    };
    let mut point = next_point(state, changes, &ownership, previous.began_at, now(true));
    let reason = "it was saved in the background, apart from the other streams";
    point.add_lack(stream, format!("stream {stream} can be behind: {reason}"));
    let (last_read_at, failure) = (Some(read_at), Some(String::from(reason)));
    (point.unconfirmed).insert(
        stream.to_owned(),
        Unconfirmed {
            last_read_at,
            failure,
        },
    );
    point
}

fn add_totals(point: &mut Point, state: &State, changes: &Changes) {
    for stream in &Vec::from_iter(point.streams.keys().cloned()) {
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
            point.add_lack(
                stream,
                format!("stream {stream} lacks messages or consumers"),
            );
        }
    }
}

/// Records whether the clock has gone back, so that searches by time can rely on the order of the other points.
fn follow_clock(point: &mut Point, previous: &Point, first_listed: u64) {
    let steps = previous.clock_steps.iter();
    // The kept points before the first listed one are few.
    let is_needed = |step: &&ClockStep| {
        step.point > first_listed || previous.clock_steps.len() < MAX_CLOCK_STEPS
    };
    point.clock_steps = steps.filter(is_needed).copied().collect();
    if point.ended_at + CLOCK_SKEW < previous.ended_at && point.clock_steps.len() < MAX_CLOCK_STEPS
    {
        point.clock_steps.push(ClockStep {
            point: point.number,
            from: previous.ended_at,
        });
    } else {
        point.ended_at = point.ended_at.max(previous.ended_at);
    }
}

/// Returns the kind of incident that a loss is, if it is one.
fn classify(loss: &Loss, messages_before: u64, open: &[&Incident]) -> Option<IncidentKind> {
    if loss.messages > 0
        && (loss.is_copy || loss.messages >= messages_before.div_ceil(2))
        && messages_before > 0
    {
        return Some(IncidentKind::Emptied);
    }
    let is_covered = open.iter().any(|incident| incident.covers_later_losses);
    (loss.is_incident() && !is_covered).then_some(IncidentKind::Reduced)
}

/// Adds the streams of the previous point that still exist, and the incidents of those that have lost something.
fn carry_over(point: &mut Point, state: &State, previous: &Point, changes: &Changes) {
    let open = state.pruned.open_incidents(previous);
    for (stream, version) in &previous.streams {
        let (mut incident, mut loss) = (None, Loss::default());
        let own: Vec<_> = open
            .iter()
            .filter(|incident| incident.stream == *stream)
            .collect();
        let baseline =
            (state.baselines.get(stream)).filter(|_| !stream.starts_with(PLACEMENT_PROBE_PREFIX));
        let messages_before = baseline.map_or(0, |baseline| baseline.live().len());
        match changes.record.streams.get(stream) {
            Some(StreamRecord::Saved { .. }) => match changes.streams.get(stream) {
                Some(change) if change.continuity == Continuity::Replaced => {
                    loss.damages.clone_from(&change.loss.damages);
                    incident = Some(IncidentKind::Replaced);
                }
                Some(change) => {
                    loss = change.loss.clone();
                    incident = classify(&loss, messages_before, &own);
                }
                None => {}
            },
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
        point
            .incidents
            .extend(incident.filter(|_| baseline.is_some()).map(|kind| {
                Incident {
                    stream: stream.clone(),
                    kind,
                    point: point.number,
                    noticed_at: point.ended_at,
                    point_before: previous.number,
                    messages_before,
                    lost_messages: loss.messages.max(loss.unread_messages),
                    is_exact: loss.is_exact,
                    doubtful_messages: loss.doubtful_messages,
                    lost_consumers: loss.consumers().map(str::to_owned).collect(),
                    intact_at: Some(previous.began_at.min(previous.time_of(stream))),
                    gone_messages: baseline.zip(changes.streams.get(stream)).map(
                        |(earlier, change)| earlier.live().difference_len(change.baseline.live()),
                    ),
                    damages: loss.damages,
                    requests: StoredRequests::default(),
                    covers_later_losses: kind == IncidentKind::Reduced
                        && own.len() >= MAX_INCIDENTS,
                }
            }));
    }
}

fn add_holds(point: &mut Point, state: &State, previous: &Point, changes: &Changes) {
    point.holds = state.pruned.later_holds(previous);
    for (stream, change) in &changes.streams {
        if change.loss.undecided_messages > 0 {
            point.holds.push(Hold {
                stream: stream.clone(),
                point_before: previous.number,
                noticed_at: point.ended_at,
                messages: change.loss.undecided_messages,
            });
        }
    }
    keep_largest(&mut point.holds);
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
        || point.reserved != previous.reserved
        || point
            .reserved
            .keys()
            .any(|stream| point.unconfirmed.get(stream) != previous.unconfirmed.get(stream))
        || point.owner != previous.owner
        || point.origin.account != previous.origin.account
        || point.is_clock_step()
        || previous.has_dropped_streams()
        || point.unexplained != previous.unexplained
        || failed(point) != failed(previous)
}
