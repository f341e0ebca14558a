//! Checks the jobs that workers rejected, delayed or abandoned: each comes again, not too early and not too often.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind::{Redelivered, Undelivered};
use crate::checker::index::{EventNumber, Key, ReturnedJob};
use crate::checker::state::{Consumer, ExpectedState, Fate, Reason, StreamCheck};
use crate::model::ConsumerRules;
use lifeboat_model::internal::RetentionPolicy;

/// With a shorter `ack_wait`, a job can be on its way again before the server learns of its delay.
const SHORTEST_ACK_WAIT: Duration = Duration::from_secs(5);
/// Servers use the time of day, which can be adjusted.
const CLOCK_ERROR_US: u64 = 50_000;

/// The deliveries of each job: their events and attempts.
type Attempts<'a> = BTreeMap<&'a str, Vec<(EventNumber, u64)>>;

impl<'a> StreamCheck<'a> {
    pub(super) fn check_returned_jobs(&self, own: &Consumer<'a>, out: &mut Subject<'_>) {
        let (stream, consumer) = (self.stream, own.name);
        let Some(jobs) = stream.clients.returned.get(consumer) else {
            return;
        };
        let began = self.start_of_last_life(own);
        let is_due = |job: &ReturnedJob<'a>| {
            let delivery = own.received.get(&Key::Id(job.id));
            began <= job.event
                && delivery.is_none_or(|last| {
                    stream
                        .settings
                        .always_matches(consumer, last.sequence, last.subject)
                })
        };
        let jobs = &Vec::from_iter(jobs.iter().copied().filter(is_due));
        let rules = own.declared.map(|one| one.rules);
        let limit = rules.and_then(|rules| rules.limit("max_deliver"));
        let mut attempts = Attempts::new();
        for delivery in (own.deliveries.iter()).filter(|one| matches!(one.key, Key::Id(_))) {
            (attempts.entry(delivery.name).or_default()).push((delivery.event, delivery.attempt));
        }
        let mut fail = |kind, ids: Vec<&str>, what: &str| {
            out.fail_for(kind, &ids, "job", |all, id| format!("{all} {what} ({id})"));
        };
        let early = (jobs.iter()).filter(|job| self.came_early(job, &attempts, rules));
        let text = "came again before the end of the requested delay";
        fail(Redelivered, early.map(|job| job.id).collect(), text);
        attempts.retain(|_, all| all.iter().any(|one| limit.is_some_and(|most| one.1 > most)));
        let text = "came more often than max_deliver allows";
        fail(Redelivered, attempts.into_keys().collect(), text);
        if !stream.account.is_consumer_gone(consumer) {
            let text = "never came again after a worker gave up";
            fail(Undelivered, self.dropped_jobs(own, jobs, limit), text);
        }
    }

    /// Servers confirm a delay before they have replicated it, so it holds only until the first fault.
    fn came_early(
        &self,
        job: &ReturnedJob<'_>,
        attempts: &Attempts<'_>,
        rules: Option<ConsumerRules<'_>>,
    ) -> bool {
        let mut own = attempts.get(job.id).into_iter().flatten();
        let next = own.find(|(event, attempt)| *event > job.event && *attempt > job.attempt);
        let Some((delay_us, (next, _))) = job.delay_us.zip(next) else {
            return false;
        };
        let has_other_timing = rules.is_some_and(|rules| {
            rules.0.contains_key("backoff")
                || (rules.redelivery_delays()).any(|delay| delay < SHORTEST_ACK_WAIT)
        });
        let [returned, came] = [job.event, *next].map(|event| self.index.events[event].at_us);
        came.saturating_sub(returned).saturating_add(CLOCK_ERROR_US) < delay_us
            && !has_other_timing
            && (self.index.faults.first()).is_none_or(|fault| fault.start_event > *next)
    }

    /// Returns the jobs that no worker completed, although they had attempts left.
    fn dropped_jobs(
        &self,
        consumer: &Consumer<'a>,
        jobs: &[ReturnedJob<'a>],
        limit: Option<u64>,
    ) -> Vec<&'a str> {
        let mut open = BTreeMap::new();
        for job in jobs {
            if !consumer.acks.contains_key(&Key::Id(job.id)) {
                let attempt = open.entry(job.id).or_insert(0);
                *attempt = job.attempt.max(*attempt);
            }
        }
        // A queue must not remove them either.
        let is_queue = self.stream_rules.retention.policy != RetentionPolicy::Limits;
        let removed = self.messages_with(|fate| {
            is_queue && (fate.is_violation() || fate == Fate::Removed(Reason::Consumed))
        });
        let removed = removed.filter(|job| self.expected_state(job) == ExpectedState::Stored);
        let removed: BTreeSet<_> = removed.map(|job| job.key).collect();
        let is_due = |key| self.state.stored.contains(&key) || removed.contains(&key);
        open.retain(|id, attempt| {
            is_due(Key::Id(id)) && limit.is_none_or(|limit| *attempt < limit)
        });
        // Their other attempts can have been deliveries that did not arrive.
        let mut left = open.values().map(|attempt| Some(limit? - attempt));
        let left = left.try_fold(0_u64, |sum, left| sum.checked_add(left?));
        if left.is_some_and(|left| left <= consumer.missed) {
            open.clear();
        }
        open.into_keys().collect()
    }
}
