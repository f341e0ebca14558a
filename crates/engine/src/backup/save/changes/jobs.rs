//! Counts the jobs that a queue has lost, where the present counts of the worker of its backup do not show them.

use super::baseline::Baseline;
use super::worker::{Worker, undelivered};
use crate::backup::plan::sourcing_consumers::reader_of;
use crate::jetstream::{ConsumerInfo, ConsumerList, StreamInfo, receives_all};

/// What shows whether the limits of a queue can have evicted the jobs of a backup.
#[derive(Clone, Copy)]
pub(crate) struct Afterwards<'a> {
    /// The queue now.
    pub(crate) info: &'a StreamInfo,
    /// Its next backup.
    pub(crate) next: Option<&'a Baseline>,
    pub(crate) max_payload: u64,
}

impl Baseline {
    /// Counts the removed jobs of a queue that only consumers can have received which were deleted since.
    pub(crate) fn count_unaccounted_jobs(
        &self,
        after: Afterwards<'_>,
        consumers: &[ConsumerInfo],
    ) -> u64 {
        let info = after.info;
        // A restore creates all consumers again.
        let has_own_consumers = info.is_queue() && !self.precedes(info.created.as_deref());
        let work = (self.holdings.work_of_replaced(consumers)).filter(|_| has_own_consumers);
        work.map_or(0, |work| self.count_beyond(after, work))
    }

    /// Counts the removed jobs of a queue that can have been restored from it, which its workers have not received. The consumer of
    /// a copy counts from zero whenever that connects, so beside one, only a worker that needs every job shows a loss.
    pub(crate) fn count_undelivered_jobs(
        &self,
        after: Afterwards<'_>,
        consumers: &[ConsumerInfo],
    ) -> u64 {
        let workers = consumers
            .iter()
            .filter(|one| reader_of(&one.config).is_none());
        let workers = Vec::from_iter(workers.cloned());
        let needs_all = workers.iter().any(|one| receives_all(&one.config));
        if !after.info.is_queue() || (workers.len() < consumers.len() && !needs_all) {
            return 0;
        }
        let counts_on = |one: &ConsumerInfo, acks| acks <= one.delivered.consumer;
        self.count_beyond(after, self.holdings.work_since(&workers, counts_on))
    }

    /// Leaves out the deliveries that consumers have made since a later backup, at which they had passed all of its jobs.
    pub(crate) fn drop_later_deliveries(&self, later: &Self, consumers: &mut [ConsumerInfo]) {
        let last_job = self.live.max().unwrap_or(0);
        for one in consumers {
            let needed = later.holdings.deliveries_up_to(one, last_job);
            one.delivered.consumer = needed.unwrap_or(one.delivered.consumer);
        }
    }

    /// Counts the removed jobs that its worker had passed at the next backup without receiving them.
    pub(crate) fn count_passed_jobs(
        &self,
        after: Afterwards<'_>,
        consumers: &[ConsumerInfo],
    ) -> u64 {
        let worker_of = |one: &Self| one.holdings.with_worker_among(consumers).worker;
        let Some((own, then)) = worker_of(self).zip(after.next.and_then(worker_of)) else {
            return 0;
        };
        let passed = self.count_removed_jobs(after, own, then.sequence);
        undelivered(passed, own.deliveries_until(then))
    }

    /// Whether a queue lacks some of its jobs, and was not restored since. Unless its server `dates_restores`, the only sign of one
    /// is a worker that has skipped nothing.
    pub(crate) fn lacks_jobs_for_good(
        &self,
        info: &StreamInfo,
        consumers: &ConsumerList,
        dates_restores: bool,
    ) -> bool {
        let is_created_again = self.precedes(info.created.as_deref())
            && !self.had_consumer(&Self::consumer_times(info, consumers));
        let is_restored = is_created_again
            || (!dates_restores && self.count_skipped_jobs(&consumers.infos) == Some(0));
        let removal = self.least_removal(info, &self.holdings, &self.holdings.markers);
        info.is_queue() && !is_restored && !removal.sequences.is_empty()
    }

    /// Counts the jobs, also later ones, that its worker has passed beyond its deliveries.
    fn count_skipped_jobs(&self, consumers: &[ConsumerInfo]) -> Option<u64> {
        let own = self.holdings.worker?;
        let now = own.find_in(consumers)?;
        let saved = (self.live.rank(now.sequence)).saturating_sub(self.live.rank(own.sequence));
        let passed = saved.saturating_add(now.sequence.saturating_sub(self.cursor()));
        Some(passed.saturating_sub(own.deliveries_until(now)?))
    }

    /// Counts the removed jobs after the position of a copy that receives all of them.
    pub(crate) fn count_uncopied_jobs(&self, after: Afterwards<'_>, position: u64) -> u64 {
        self.count_removed_jobs(after, Worker::up_to(position), u64::MAX)
    }

    /// Counts the removed jobs after those of a worker that neither limits nor a number of deliveries explain.
    fn count_beyond(&self, after: Afterwards<'_>, (worker, deliveries): (Worker, u64)) -> u64 {
        undelivered(
            self.count_removed_jobs(after, worker, u64::MAX),
            Some(deliveries),
        )
    }

    /// Counts the removed jobs after those of a worker and up to a sequence that limits do not explain. One that the next backup
    /// lacks was not evicted by a job after that.
    fn count_removed_jobs(&self, after: Afterwards<'_>, worker: Worker, last: u64) -> u64 {
        let (mut earlier, mut info) = (self.holdings.clone(), after.info.clone());
        earlier.worker = Some(worker);
        let mut removal = self.least_removal(&info, &earlier, &earlier.markers);
        removal.sequences.remove_range(last.saturating_add(1)..);
        let until_now = removal.count_jobs(&info, after.max_payload);
        let next = after.next.filter(|one| !one.has_other_limits_than(&info));
        let Some((state, removed_meanwhile)) = next.and_then(|one| one.holdings.state) else {
            return until_now;
        };
        info.state = state;
        removal.sequences.remove_range(state.first_seq..);
        let until_next = removal.count_jobs(&info, after.max_payload);
        until_now.max(until_next.saturating_sub(removed_meanwhile))
    }
}

/// Returns the streams that receive every job of a queue, each with its account.
pub(crate) fn full_copies<'a>(
    info: &'a StreamInfo,
    consumers: &'a [ConsumerInfo],
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let all = consumers.iter();
    let all = all.filter(|one| info.is_queue() && receives_all(&one.config));
    all.filter_map(|one| reader_of(&one.config))
        .filter_map(|(stream, account)| Some((stream, account?)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn jobs_at_the_reserved_sequences_of_a_backup_can_have_evicted_others() {
        let lost = |first_seq: u64| {
            let mut saved = Baseline::default();
            saved.live.insert_range(1..=10);
            (saved.last_sequence, saved.dated_sequence) = (12, Some(10));
            let config = json!({ "name": "Q", "retention": "workqueue", "max_msgs": 10 });
            let state = json!({ "messages": 13 - first_seq, "bytes": 1, "first_seq": first_seq, "last_seq": 12 });
            let info = serde_json::from_value(json!({ "config": config, "state": state }));
            let after = Afterwards {
                info: &info.unwrap(),
                next: None,
                max_payload: 1,
            };
            saved.count_uncopied_jobs(after, 0)
        };
        assert_eq!([3, 6].map(lost), [0, 3]);
    }
}
