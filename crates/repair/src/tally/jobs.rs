//! Decides which absent jobs of a source the consumers of a queue have finished.
//!
//! A purge moves a consumer past jobs that it has never received, so only its count of deliveries is evidence. Suppose that 200 jobs
//! of a backup are absent, 10 later ones are gone too, and the consumer has finished 40 since. Then 30 are finished, 160 are missing,
//! and 10 are undecided, because the later jobs can have been purged.

use std::ops::RangeInclusive;

use super::late_jobs::read_consumers;
use super::result::SourceKind;
use super::source::Source;
use lifeboat_archive::internal::Consumer;
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_engine::internal::backup::{Result, StreamBackup};
use lifeboat_engine::internal::undo::{Matches, after};
use lifeboat_model::internal::{Sequences, parse_time_ns};

pub(super) struct Work<'a> {
    source: &'a Source,
    saved: Vec<Consumer>,
    current: Vec<Consumer>,
    /// The consumers of a queue that had begun again before the recovery. Their deliveries were those of other jobs.
    of_other_history: Vec<Consumer>,
    /// The number of jobs after the source that are gone. Each can have taken a delivery.
    later_jobs: u64,
    before: Option<Interim>,
}

/// A queue of the source's history, just before its restore. Later jobs that were gone by then have taken no delivery since.
struct Interim {
    consumers: Vec<Consumer>,
    later_jobs: u64,
}

#[derive(Debug, Default)]
pub(super) struct Unfinished {
    pub(super) certainly: Sequences,
    pub(super) possibly: Sequences,
}

/// How many jobs of the source a consumer has finished since.
struct Finished {
    at_least: u64,
    at_most: u64,
}

impl<'a> Work<'a> {
    pub(super) fn of(
        source: &'a Source,
        snapshot: &StreamBackup,
        later_consumers: &[ConsumerInfo],
        before: Option<&StreamBackup>,
    ) -> Result<Self> {
        let end = source.backup.scan.last_sequence;
        // The consumers of a queue that was rolled back go on with its jobs.
        let parted = before.filter(|before| {
            has_begun_again(before, &source.backup) && !has_job_from(before, &source.backup)
        });
        let continued = before.filter(|before| parted.is_none() && before.last_sequence() > end);
        let interim = continued.map(|before| -> Result<_> {
            Ok(Interim {
                consumers: before.complete_consumers()?,
                later_jobs: count_gone_after(before, end),
            })
        });
        Ok(Self {
            source,
            saved: source.backup.complete_consumers()?,
            current: read_consumers(snapshot, later_consumers)?,
            of_other_history: parted.map_or(Ok(Vec::new()), StreamBackup::complete_consumers)?,
            later_jobs: count_gone_after(snapshot, end),
            before: interim.transpose()?,
        })
    }

    /// Republished jobs have later sequences, but their deliveries are those of the source. If they account for every absent
    /// job, the deliveries are theirs, because the later jobs had left the queue before.
    pub(super) fn with_republished(mut self, gone: u64, absent: &Sequences) -> Self {
        self.later_jobs = if gone >= absent.len() {
            0
        } else {
            self.later_jobs.saturating_sub(gone)
        };
        self
    }

    /// Leaves out the jobs of a backup that had left the queue before the failure, as an intact later disk shows. The failure can have
    /// destroyed the counts of their deliveries.
    pub(super) fn find_waiting_on_disks(&self, jobs: &Sequences, sources: &[Source]) -> Sequences {
        let is_later_disk = |other: &&Source| {
            self.source.kind == SourceKind::Backup
                && other.backup.files.is_salvage()
                && other.backup.missing.is_empty()
                && !has_begun_again(&other.backup, &self.source.backup)
        };
        let disks = sources.iter().filter(is_later_disk);
        disks.fold(jobs.clone(), |waiting, disk| waiting & &disk.messages)
    }

    /// A job is finished once each of its consumers has finished it. They receive the jobs in their order.
    pub(super) fn find_unfinished(&self, absent: &Sequences) -> Result<Unfinished> {
        let jobs = self.source.content().only(absent);
        let matches = Matches::read(jobs, self.current.iter())?;
        let (mut unfinished, mut unclaimed) = (Unfinished::default(), absent.clone());
        let mut consumers: Vec<_> = (self.current.iter())
            .map(|consumer| (consumer, namesake(&self.saved, consumer)))
            .collect();
        consumers.sort_by_key(|(_, saved)| saved.is_none());
        for (consumer, saved) in consumers {
            let matching = matches.of(consumer);
            // A new consumer owes only the jobs that it has taken over.
            let waiting = saved.map_or_else(
                || &matching & &unclaimed,
                |saved| saved.unfinished(&matching),
            );
            unclaimed -= matching;
            let finished = self.count_finished(consumer, saved, &waiting);
            unfinished.certainly |= without_first(&waiting, finished.at_most);
            unfinished.possibly |= without_first(&waiting, finished.at_least);
        }
        unfinished.certainly |= unclaimed;
        Ok(unfinished)
    }

    fn count_finished(
        &self,
        consumer: &Consumer,
        saved: Option<&Consumer>,
        waiting: &Sequences,
    ) -> Finished {
        // A copy counts from zero whenever it connects, and acknowledges its own position.
        if consumer.is_sourcing() {
            let copied = waiting.rank(consumer.state.ack_floor.stream);
            return Finished {
                at_least: copied,
                at_most: copied,
            };
        }
        let total = total_of(consumer);
        let earlier = match namesake(&self.of_other_history, consumer) {
            // A restore has raised its count to the saved one.
            Some(other) => {
                total_of(other).max(saved.map_or(0, |saved| saved.state.delivered.consumer))
            }
            None => saved.map_or(0, total_of),
        };
        match total
            .checked_sub(earlier)
            .filter(|_| !consumer.is_in_memory())
        {
            Some(since) => Finished {
                at_least: self.count_certain(consumer, earlier..=total),
                at_most: since,
            },
            // It was created again or reset, or a restore has not kept its count.
            None => Finished {
                at_least: 0,
                at_most: total,
            },
        }
    }

    /// Counts the deliveries between two totals that no later job can have taken.
    fn count_certain(&self, consumer: &Consumer, totals: RangeInclusive<u64>) -> u64 {
        let interim = self.before.as_ref().and_then(|before| {
            let total = total_of(namesake(&before.consumers, consumer)?);
            totals
                .contains(&total)
                .then_some((total, before.later_jobs))
        });
        let (interim, gone_before) = interim.unwrap_or((*totals.start(), 0));
        let gone_after = self.later_jobs.saturating_sub(gone_before);
        (interim - totals.start()).saturating_sub(gone_before)
            + (totals.end() - interim).saturating_sub(gone_after)
    }
}

fn count_gone_after(stream: &StreamBackup, end: u64) -> u64 {
    let later = stream.scan.last_sequence.saturating_sub(end);
    later.saturating_sub(after(&stream.scan.live, end).len())
}

/// Whether a stream has used the sequences of its backup for later messages, or will.
fn has_begun_again(stream: &StreamBackup, backup: &StreamBackup) -> bool {
    let end = backup.scan.last_sequence;
    let first_ns = stream.scan.totals.and_then(|totals| totals.first_time_ns);
    let begins_within = stream.scan.live.min().is_some_and(|first| first <= end);
    let is_later = first_ns
        .zip(backup.last_time_ns())
        .is_some_and(|(first_ns, end_ns)| first_ns > end_ns);
    stream.last_sequence() < end || (begins_within && is_later)
}

/// Whether a queue still has a job from before a backup.
fn has_job_from(queue: &StreamBackup, backup: &StreamBackup) -> bool {
    let first_ns = queue
        .files
        .state()
        .and_then(|state| parse_time_ns(&state.first_ts));
    !queue.scan.live.is_empty()
        && first_ns
            .zip(backup.last_time_ns())
            .is_some_and(|(first_ns, end_ns)| first_ns <= end_ns)
}

fn namesake<'a>(consumers: &'a [Consumer], consumer: &Consumer) -> Option<&'a Consumer> {
    consumers.iter().find(|other| other.name == consumer.name)
}

/// Counts the deliveries that need no acknowledgement any more. That includes those that were repeated.
fn total_of(consumer: &Consumer) -> u64 {
    let state = &consumer.state;
    (state.delivered.consumer).saturating_sub(state.pending.len() as u64)
}

fn without_first(jobs: &Sequences, count: u64) -> Sequences {
    let mut rest = jobs.clone();
    rest.remove_range(..jobs.select(count).unwrap_or(u64::MAX));
    rest
}
