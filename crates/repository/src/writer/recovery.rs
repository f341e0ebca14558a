//! Closes the incidents of the streams that have been recovered since the previous point.

use super::state::State;
use crate::chain::describe_stream;
use crate::closure::Recovery;
use crate::error::{Result, unless_damaged};
use crate::incident::Incident;
use crate::point::Point;
use crate::store::Store;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{Baseline, Changes, Continuity, StreamChange};
use lifeboat_model::internal::finding::{Findings, topics};

pub(super) struct RecoverySearch<'a> {
    pub(super) connection: &'a Connection,
    pub(super) store: &'a Store,
    pub(super) state: &'a State,
}

impl RecoverySearch<'_> {
    /// Records the recoveries in the next point, and returns a note for each.
    pub(super) async fn close_incidents(
        &self,
        changes: &Changes,
        point: &mut Point,
    ) -> Result<Findings> {
        let previous = self.state.newest.iter();
        let open = Vec::from_iter(
            previous.flat_map(|previous| self.state.pruned.open_incidents(previous)),
        );

        let mut notes = Findings::default();
        // One point can't show that the stream has recovered from all the losses that an incident covers.
        for incident in open.into_iter().filter(|open| !open.covers_later_losses) {
            let stream = &incident.stream;
            let Some(change) = changes.streams.get(stream) else {
                continue;
            };
            if !self.is_recovered(&incident, change).await? {
                continue;
            }
            // The restore has replaced the stream of the outage, which is no further incident. But a stream that has kept its
            // history and lacks other messages now has a loss of its own.
            let is_restore = |other: &Incident| {
                incident.has_lost_messages()
                    && other.stream == *stream
                    && other.point == point.number
                    && other.lost_messages == 0
            };
            // Likewise, a consumer that is back at its earlier position is behind the previous point.
            let is_return = |other: &Incident| {
                let mut consumers = other.lost_consumers.iter();
                other.stream == *stream
                    && other.point == point.number
                    && !other.has_lost_messages()
                    && consumers.all(|name| incident.lost_consumers.contains(name))
            };
            point
                .incidents
                .retain(|other| *other != incident && !is_restore(other) && !is_return(other));
            point.recoveries.push(Recovery {
                stream: stream.clone(),
                incident: incident.point,
                point: point.number,
            });
            notes.add(
                topics::POINT_NOTE,
                format!(
                    "stream {stream} has again what it had at point {}, so that incident is closed",
                    incident.point_before
                ),
            );
        }
        Ok(notes)
    }

    async fn is_recovered(&self, incident: &Incident, change: &StreamChange) -> Result<bool> {
        let previous = self.state.baselines.get(&incident.stream);
        // Most points only continue their streams, and need no request. But a restored stream can continue an empty one.
        let was_empty = previous.is_some_and(|previous| previous.live().is_empty());
        let has_changed = match incident.has_lost_messages() {
            true => was_empty || change.continuity != Continuity::Continued,
            false => change.baseline.has_any_consumer(&incident.lost_consumers),
        };
        if !has_changed {
            return Ok(false);
        }
        let Some(before) = self.read_before(incident).await? else {
            return Ok(false);
        };

        let damages: Vec<_> = incident.open_damages().collect();
        let regained = before
            .find_regained(self.connection, &incident.stream, &damages)
            .await;
        if !incident.has_lost_messages() {
            return Ok(regained.consumers);
        }
        // Limits would have removed lost messages at some time too, so some have to have returned.
        let has_returned = change.continuity == Continuity::Replaced
            || previous.is_none_or(|previous| {
                !(before.live() & change.baseline.live()).is_subset(previous.live())
            });
        Ok(has_returned
            && regained.messages
            && (regained.consumers || incident.lost_consumers.is_empty()))
    }

    /// Damage must not stop a backup.
    async fn read_before(&self, incident: &Incident) -> Result<Option<Baseline>> {
        let reading = async {
            let point = self
                .state
                .pruned
                .read_point(self.store, incident.point_before)
                .await?;
            describe_stream(self.store, &point, &incident.stream).await
        };
        let stream = unless_damaged(reading.await)?.ok().flatten();
        Ok(stream.map(|stream| stream.content))
    }
}
