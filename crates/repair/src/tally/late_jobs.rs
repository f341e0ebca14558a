//! Adds to the consumers of a snapshot the jobs that they have finished while it was taken.
//!
//! A server saves the consumers and the messages at different moments. Suppose that a worker holds job 25 when its consumer is
//! saved, and acknowledges it before the messages are. The snapshot then lacks the job, and does not count it as finished. So the
//! consumers are read again after the snapshot.

use lifeboat_archive::internal::{Consumer, ConsumerState};
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_engine::internal::backup::{Result, StreamBackup};
use lifeboat_engine::internal::undo::{Content, Matches};
use lifeboat_model::internal::Sequences;

/// Returns the consumers of a snapshot, with counts that fit its messages. `later` are the reports after the snapshot.
pub(super) fn read_consumers(
    snapshot: &StreamBackup,
    later: &[ConsumerInfo],
) -> Result<Vec<Consumer>> {
    let mut consumers = snapshot.complete_consumers()?;
    let matches = Matches::read(Content::of(snapshot), consumers.iter())?;
    for consumer in &mut consumers {
        let Some(report) = later.iter().find(|report| report.name == consumer.name) else {
            continue;
        };
        let queue = Queue {
            jobs: matches.of(consumer),
            last_sequence: snapshot.scan.last_sequence,
        };
        let state = &mut consumer.state;
        state.delivered.consumer += queue.count_late_jobs(state, report);
        state.ack_floor.stream = state.ack_floor.stream.max(report.ack_floor.stream);
    }
    Ok(consumers)
}

/// What a snapshot has for one consumer.
struct Queue {
    jobs: Sequences,
    last_sequence: u64,
}

impl Queue {
    /// Counts the jobs that were finished between the saved state and the report, and that the snapshot no longer has.
    fn count_late_jobs(&self, saved: &ConsumerState, report: &ConsumerInfo) -> u64 {
        let finished_before = (saved.delivered.consumer).saturating_sub(saved.pending.len() as u64);
        let handled = report.delivered.consumer.saturating_sub(finished_before);
        let finished = handled.saturating_sub(report.num_ack_pending);

        let reached = self.jobs.rank(report.delivered.stream);
        let delivered = reached.saturating_sub(self.jobs.rank(saved.delivered.stream));
        let held = saved.pending.keys().filter(|job| self.jobs.contains(**job));
        let newer = report.delivered.stream.saturating_sub(self.last_sequence);
        let still_there = delivered + held.count() as u64 + newer;
        finished.min(handled.saturating_sub(still_there))
    }
}

#[cfg(test)]
mod tests {
    use lifeboat_archive::internal::Pending;
    use lifeboat_model::internal::SequencePair;

    use super::*;

    /// In the saved state, the worker has finished 24 jobs, and holds job 25.
    #[rstest::rstest]
    #[case::nothing_happens(25, (25, 25), 1, 0)]
    #[case::held_job_is_finished(26, (25, 25), 0, 1)]
    #[case::worker_goes_on_after_the_snapshot(26, (31, 31), 1, 1)]
    #[case::several_jobs_are_finished(29, (31, 31), 1, 4)]
    #[case::held_job_is_lost(26, (25, 25), 1, 0)]
    #[case::worker_passes_lost_jobs(32, (28, 33), 0, 2)]
    #[case::worker_reaches_newer_jobs(26, (45, 45), 0, 1)]
    #[case::consumer_is_created_again(26, (2, 27), 0, 0)]
    fn only_finished_jobs_that_the_snapshot_lacks_are_late(
        #[case] first_job: u64,
        #[case] delivered: (u64, u64),
        #[case] num_ack_pending: u64,
        #[case] late_jobs: u64,
    ) {
        let pair = |(consumer, stream)| SequencePair { consumer, stream };
        let held = Pending {
            sequence: 25,
            time_ns: 0,
        };
        let saved = ConsumerState {
            delivered: pair((25, 25)),
            pending: [(25, held)].into(),
            ..ConsumerState::default()
        };
        let report = ConsumerInfo {
            delivered: pair(delivered),
            num_ack_pending,
            ..ConsumerInfo::default()
        };
        let queue = Queue {
            jobs: (first_job..=40).collect(),
            last_sequence: 40,
        };
        assert_eq!(queue.count_late_jobs(&saved, &report), late_jobs);
    }
}
