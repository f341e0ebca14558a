//! Joins the announced requests with the changes of a round.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::MutexGuard;

use super::listener::Listener;
use super::request_log::{RequestLog, is_routine};
use super::state::State;
use crate::error::Result;
use crate::keys::Recipients;
use crate::point::Point;
use crate::requests::StoredRequests;
use lifeboat_engine::internal::backup::{Baseline, Changes, Continuity};
use lifeboat_model::internal::accident::{Operation, Request};

/// The streams before a round, and the requests since.
pub(super) struct Blame<'a> {
    log: MutexGuard<'a, RequestLog>,
    earlier: &'a BTreeMap<String, Baseline>,
}

/// The times of the requests that a point stores.
#[derive(Default)]
pub(super) struct StoredTimes {
    pub(super) listed: BTreeSet<i64>,
    pub(super) blamed: BTreeSet<i64>,
}

fn is_before(request: &Request, read: &Baseline) -> bool {
    Some(request.time_ns) <= read.read_at_ns()
}

impl<'a> Blame<'a> {
    pub(super) fn new(listener: &'a Listener, state: &'a State) -> Self {
        Self {
            log: listener.log(),
            earlier: &state.baselines,
        }
    }

    /// Counts each announced purge as a loss. Any client can publish an announcement, so the stream has to lack as many messages.
    pub(super) fn add_purges(&self, changes: &mut Changes) {
        for (stream, change) in &mut changes.streams {
            let Some(earlier) = self.earlier.get(stream) else {
                continue;
            };
            if change.continuity == Continuity::Replaced {
                continue;
            }
            let requests = self.log.since(stream, earlier);
            let purges = requests.iter().filter(|request| {
                matches!(request.operation, Operation::Purge { .. })
                    && !is_routine(request, earlier.limits())
                    && is_before(request, &change.baseline)
            });
            let purged = purges
                .map(Request::removed_messages)
                .fold(0, u64::saturating_add);
            if purged > 0 && purged <= change.baseline.count_gone_since(earlier) {
                change.loss.add_purges(purged);
            }
        }
    }

    /// Adds the requests to a point, and to its new incidents. Those keep them when the point is pruned.
    pub(super) fn store(
        &self,
        point: &mut Point,
        changes: &Changes,
        recipients: &Recipients,
    ) -> Result<StoredTimes> {
        let unlisted = self.log.unlisted();
        let mut times = StoredTimes::default();
        times
            .listed
            .extend(unlisted.iter().map(|request| request.time_ns));
        point.requests = StoredRequests::seal(unlisted, recipients)?;

        let number = point.number;
        for incident in point
            .incidents
            .iter_mut()
            .filter(|incident| incident.point == number)
        {
            let Some(earlier) = self.earlier.get(&incident.stream) else {
                continue;
            };
            let mut requests = self.log.since(&incident.stream, earlier);
            // A request during the reading belongs to the next incident, unless it is the only explanation of this one.
            if let Some(change) = changes.streams.get(&incident.stream)
                && requests
                    .iter()
                    .any(|request| is_before(request, &change.baseline))
            {
                requests.retain(|request| is_before(request, &change.baseline));
            }
            times
                .blamed
                .extend(requests.iter().map(|request| request.time_ns));
            incident.requests = StoredRequests::seal(requests, recipients)?;
        }
        Ok(times)
    }
}
