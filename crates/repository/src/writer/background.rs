//! Decides which streams are saved in the background, so that they do not delay the points of the others.
//!
//! Only a round that reads all streams in their order meets the contract. A job therefore just brings a stream so close that
//! a round can read the rest. If its jobs stop getting shorter, that never happens, and the rounds wait for the stream.
//!
//! Until a round has read it in its turn, such a stream counts as failed. Its part is uploaded before its point has a number,
//! so an earlier point reserves one.
//!
//! A stream gets a job if it exceeds the bytes of a round, or is late twice in a row, unless no other stream is
//! selected. Each job has to be a third shorter than the previous job: after 90 seconds, the next may take 60.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{RemoteHandle, select_all};

use super::job::{Job, Upload};
use super::state::State;
use crate::error::Result;
use lifeboat_archive::internal::offline::StreamRecord;
use lifeboat_engine::internal::backup::{Changes, Excess, RoundLimits};
use lifeboat_model::internal::finding::topics;

/// The number of rounds within the limits after which a stream is no longer slow.
const FORGET_AFTER: u32 = 20;
/// The shortest pause after a job that is going to be repeated.
const MIN_REST: Duration = Duration::from_secs(8);
const IN_PROGRESS: &str = "it is being saved in the background";

#[derive(Default)]
pub(super) struct Background(BTreeMap<String, SlowStream>);

#[derive(Default)]
struct SlowStream {
    phase: Phase,
    /// The reserved number of its job.
    number: u64,
    quick_rounds: u32,
    /// How long its last successful job took.
    last_job: Option<Duration>,
    is_awaited: bool,
    /// No job starts earlier, so that the server spends at most half of its time on snapshots that are repeated.
    rests_until: Option<Instant>,
    /// Why its last job has failed.
    failure: Option<String>,
}

#[derive(Default)]
enum Phase {
    #[default]
    InRounds,
    Queued(Excess),
    /// Dropping the handle ends the job. It began at this time, with or without a meta leader.
    Running(RemoteHandle<Result<Option<Upload>>>, Instant, bool),
    Uploaded(Box<Upload>),
}

impl SlowStream {
    /// Waits for the end of its job. It can be cancelled.
    async fn wait_ended(&mut self) {
        let Phase::Running(job, began, had_meta) = &mut self.phase else {
            return std::future::pending().await;
        };
        let (result, took) = (job.await, began.elapsed());
        // Without a meta leader every change needs a snapshot, and no point is complete anyway.
        if result.is_ok() && *had_meta {
            self.is_awaited = (self.last_job.replace(took)).is_some_and(|last| took > last * 2 / 3);
        } else {
            self.rests_until = Some(Instant::now() + took.max(MIN_REST));
        }
        self.failure = result.as_ref().err().map(ToString::to_string);
        self.phase = match result {
            Ok(Some(upload)) => Phase::Uploaded(Box::new(upload)),
            Ok(None) | Err(_) => Phase::InRounds,
        };
    }

    fn has_job(&self) -> bool {
        matches!(self.phase, Phase::Running(..) | Phase::Uploaded(_))
    }

    fn reason(&self) -> String {
        match &self.failure {
            Some(error) => {
                format!("its backup in the background has failed, and is repeated: {error}")
            }
            None => String::from(IN_PROGRESS),
        }
    }
}

impl Background {
    /// Waits until a job has uploaded its part. It can be cancelled.
    pub(super) async fn wait_uploaded(&mut self) {
        while !self.0.is_empty() {
            let jobs = self.0.values_mut().map(|one| Box::pin(one.wait_ended()));
            let ((), index, _) = select_all(jobs).await;
            if self.0.values().nth(index).is_some_and(SlowStream::has_job) {
                return;
            }
        }
        std::future::pending().await
    }

    /// Returns a part that can get its point. It ends the jobs of streams that a point has changed since their start.
    pub(super) fn next_upload(&mut self, state: &State) -> Option<(&str, &mut Upload)> {
        for (stream, one) in self.0.iter_mut().filter(|(_, one)| one.has_job()) {
            one.wait_ended().now_or_never();
            if state.reserved(stream) != Some(one.number) {
                one.phase = Phase::InRounds;
            }
        }
        self.0.iter_mut().find_map(|(stream, one)| {
            let Phase::Uploaded(upload) = &mut one.phase else {
                return None;
            };
            Some((stream.as_str(), &mut **upload))
        })
    }

    /// Whether a job is running whose stream has had no failed one just before.
    pub(super) fn is_working(&self) -> bool {
        self.0
            .values()
            .any(|one| one.has_job() && one.failure.is_none())
    }

    pub(super) fn forget(&mut self, stream: &str) {
        self.0.remove(stream);
    }

    pub(super) fn limits(&self, time: Duration, has_meta: bool) -> RoundLimits {
        let mut limits = RoundLimits::new(time);
        for (stream, one) in &self.0 {
            if one.has_job() || matches!(one.phase, Phase::Queued(Excess::Time)) {
                limits.skipped.insert(stream.clone(), one.reason());
            } else if one.is_awaited && has_meta {
                limits.awaited.insert(stream.clone());
            }
        }
        limits
    }

    /// Queues the streams that a round has left out, and says in its `changes` what becomes of the slow ones.
    pub(super) fn record_round(&mut self, limits: &RoundLimits, changes: &mut Changes) {
        let (excesses, records) = (limits.excesses(), &mut changes.record.streams);
        self.0.retain(|stream, one| {
            // A stream that is deleted during its job still gets that part. The next round reports the deletion.
            if limits.skipped.contains_key(stream) {
                return one.has_job() || records.contains_key(stream);
            }
            (one.phase, one.quick_rounds) = (Phase::InRounds, one.quick_rounds + 1);
            one.quick_rounds <= FORGET_AFTER
        });
        for (stream, excess) in excesses {
            let one = self.0.entry(stream.clone()).or_default();
            // One late round can be the death of a leader, for which a job would only wait too.
            let is_repeated = std::mem::take(&mut one.quick_rounds) == 1;
            if let Some(change) = changes.streams.get_mut(&stream) {
                let text = "it is slow in every round, and the other streams wait for it; give it a repository of its own";
                change.notes.add(topics::POINT_NOTE, text);
            } else if !limits.awaited.contains(&stream) && (excess == Excess::Size || is_repeated) {
                one.phase = Phase::Queued(excess);
            }
        }
        for (stream, one) in &self.0 {
            if !matches!(one.phase, Phase::InRounds) {
                records.insert(
                    stream.clone(),
                    StreamRecord::Failed {
                        reason: one.reason(),
                    },
                );
            }
        }
    }

    /// Returns the streams that need a reserved number.
    pub(super) fn queued(&self) -> impl Iterator<Item = &String> {
        let all = self.0.iter();
        all.filter_map(|(stream, one)| matches!(one.phase, Phase::Queued(_)).then_some(stream))
    }

    /// Starts queued jobs, until `most` are running.
    pub(super) fn start(&mut self, most: usize, job_of: impl Fn(&str) -> Option<Job>) {
        let free = most.saturating_sub(self.0.values().filter(|one| one.has_job()).count());
        let now = Instant::now();
        let due = (self.0.iter_mut()).filter(|(_, one)| {
            matches!(one.phase, Phase::Queued(_)) && one.rests_until < Some(now)
        });
        let mut due: Vec<_> = due.collect();
        // Jobs that fail again and again must leave room for the others.
        due.sort_by_key(|(_, one)| one.rests_until);
        let jobs = (due.into_iter()).filter_map(|(stream, one)| Some((job_of(stream)?, one)));
        for (job, one) in jobs.take(free) {
            let has_meta = !job.connection.is_meta_lost();
            one.number = job.number;
            let (task, handle) = job.run().boxed().remote_handle();
            tokio::spawn(task);
            one.phase = Phase::Running(handle, now, has_meta);
        }
    }
}
