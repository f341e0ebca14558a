//! Checks that a stream has removed what its settings say: completed jobs, and messages beyond its limits.

use std::collections::BTreeMap;

use super::message_loss::describe;
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::AckedMessage;
use crate::checker::state::{Consumer, END, Fate, StreamCheck};
use crate::history::Lookup;
use lifeboat_model::internal::{RemovalRules, RetentionPolicy, count};

impl<'a> StreamCheck<'a> {
    pub(super) fn check_completed_jobs(&self, out: &mut Subject<'_>) {
        let account = &self.stream.account;
        let has_unknown_readers =
            !account.undeclared.is_empty() || self.downstreams().next().is_some();
        if !account.has_leftovers || has_unknown_readers {
            return;
        }
        let stored = self.messages_with(|fate| fate == Fate::Stored);
        let completed = Vec::from_iter(
            stored.filter(|job| !self.can_undo(job.sent_event) && self.is_completed(job)),
        );
        if !completed.is_empty() {
            out.report.metrics.unexpected += completed.len() as u64;
            let jobs = describe("message", &completed);
            out.fail(
                FindingKind::Unexpected,
                &format!("it still stores {jobs} that no consumer needs any more"),
            );
        }
    }

    fn is_completed(&self, job: &AckedMessage<'a>) -> bool {
        let stream = self.stream;
        let has_confirmed = |consumer: &Consumer<'a>| {
            consumer.is_acked_after(job.key, self.start_of_last_life(consumer))
        };
        let mut consumers = self.state.consumers.values();
        match self.stream_rules.retention.policy {
            RetentionPolicy::Limits => false,
            RetentionPolicy::WorkQueue => consumers.any(has_confirmed),
            RetentionPolicy::Interest => consumers
                .filter(|consumer| !stream.account.is_consumer_deleted(consumer.name))
                .filter(|consumer| {
                    consumer.may_match(stream, &stream.subject_of(job), job.sequence, END)
                })
                .all(has_confirmed),
        }
    }

    /// After a fault or a restore, files can have messages that the server hides, so only other drills are checked.
    pub(super) fn check_limits(&self, out: &mut Subject<'_>) {
        let is_undisturbed = self.index.faults.is_empty()
            && self.stream.restores.is_empty()
            && self.stream.settings.initial.is_empty();
        let (true, Some(Lookup::Exists(config))) = (is_undisturbed, self.stream.account.found)
        else {
            return;
        };
        let Some(replica) = self.replicas.values().next() else {
            return;
        };
        let limits = RemovalRules::of(config).limits;
        let stored = replica.messages.len() as u64;
        if let Some(limit) = limits.messages.filter(|limit| stored > *limit) {
            let text = format!(
                "it stores {}, but max_msgs is {limit}",
                count(stored, "message")
            );
            out.fail(FindingKind::Unexpected, &text);
        }
        let Some(limit) = limits.per_subject else {
            return;
        };
        let mut subjects = BTreeMap::<_, u64>::new();
        for message in &replica.messages {
            *subjects.entry(&message.subject).or_default() += 1;
        }
        if let Some((subject, stored)) = subjects.iter().find(|(_, stored)| **stored > limit) {
            let text = format!(
                "it stores {stored} messages of {subject}, but max_msgs_per_subject is {limit}"
            );
            out.fail(FindingKind::Unexpected, &text);
        }
    }
}
