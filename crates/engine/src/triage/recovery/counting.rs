//! The transitions of a recovery around its tallies.

use super::journal::StreamRecord;
use super::machine::{Phase, Recovery};
use super::plan::Plan;
use super::protocol::{Ending, Notice, Order, Reply};
use super::settlement::question_about;
use crate::backup::Count;
use crate::triage::result::{Action, AnswerKind, Step, StreamTriage};
use lifeboat_archive::internal::model::finding::{Finding, topics};

impl Recovery {
    fn streams(&self) -> impl Iterator<Item = &StreamTriage> {
        self.triage.iter().flat_map(|triage| &triage.streams)
    }

    fn needs_tally(&self, label: &str) -> bool {
        let record = self.journal.streams.get(label);
        record.is_some_and(StreamRecord::needs_tally)
    }

    /// Counts the streams that a step is `waiting` for, or else all.
    pub(super) fn count(&mut self, waiting: Option<Step>) -> Order {
        let labels = match &waiting {
            Some(step) if step.action == Action::Decide => self.upstreams_at_stake(step),
            Some(step) => step.streams.clone(),
            None => {
                let labels = self.journal.streams.keys();
                labels
                    .filter(|label| self.needs_tally(label))
                    .cloned()
                    .collect()
            }
        };
        let streams = self
            .streams()
            .filter(|stream| labels.contains(&stream.label()));
        let order = Order::Count(streams.cloned().collect());
        self.order(Phase::Counting(waiting), order)
    }

    /// A decision can lead to the deletion of a mirror, which can have the only copy of its upstream's messages.
    pub(super) fn upstreams_at_stake(&self, decision: &Step) -> Vec<String> {
        let streams = self.streams();
        let mirrors = streams.filter(|stream| decision.streams.contains(&stream.label()));
        let upstreams = mirrors.filter_map(|mirror| mirror.evidence.parted_upstream.clone());
        upstreams.filter(|label| self.needs_tally(label)).collect()
    }

    /// Returns the steps that accept a difference, if the repair of this decision has run already. A stream can differ from its
    /// backup and lack nothing, for example because its messages were published again.
    pub(super) fn closure_after_repair(&self, decision: &Step) -> Option<Vec<Step>> {
        let [label] = &decision.streams[..] else {
            return None;
        };
        let attempts = &self.journal.streams.get(label)?.attempts;
        let steps_of = |kind| {
            let answer = decision.answers.iter().find(|answer| answer.kind == kind);
            answer.map(|answer| &answer.steps)
        };
        let mut repairs = steps_of(AnswerKind::Repair)?.iter();
        let has_run = repairs.any(|step| {
            step.command
                .as_ref()
                .is_some_and(|line| attempts.contains(line))
        });
        let closure = steps_of(AnswerKind::Accept)?;
        (has_run && closure.first()?.action == Action::Accept).then(|| closure.clone())
    }

    /// The steps so far can have left messages in a directory that only a tally names.
    pub(super) fn give_up(&mut self, ending: Ending) -> Order {
        let order = self.count(None);
        self.order(Phase::GivingUp(ending), order)
    }

    /// Whether the user has to decide about a count. `--allow` accepts one that was left out, unless a step was incomplete.
    fn is_open(&self, label: &str, record: &StreamRecord, count: &Count) -> bool {
        let is_allowed = matches!(count, Count::Omitted(_))
            && !record.is_incomplete
            && self
                .allowances
                .covers(&Finding::new(topics::UNCOUNTED, "").of_stream(label));
        !is_allowed && !record.is_settled_by(count)
    }

    pub(super) fn settle(&mut self, waiting: Option<Step>) -> Order {
        let questions = self.streams().filter_map(|stream| {
            let label = stream.label();
            let (record, count) = self
                .journal
                .streams
                .get(&label)
                .zip(self.counts.get(&label))?;
            self.is_open(&label, record, count)
                .then(|| question_about(stream, record, count))
        });
        // A remedy for an upstream also completes its mirrors.
        let open = questions.min_by_key(|question| question.answers[0].steps.is_empty());
        match (open, waiting) {
            (None, None) => Order::End(Ending::Recovered),
            (None, Some(step)) if step.action == Action::Decide => self.decide(step),
            (None, Some(step)) => self.offer(step),
            (Some(_), _) if !self.is_attended => self.leave_open(),
            (Some(question), waiting) => {
                self.notices.push(Notice::Counts);
                self.show(&question);
                self.order(
                    Phase::Settling(Box::new(question.clone()), waiting),
                    Order::Decide(question),
                )
            }
        }
    }

    pub(super) fn take_settlement(
        &mut self,
        mut question: Step,
        waiting: Option<Step>,
        reply: &Reply,
    ) -> Order {
        let answer = match *reply {
            Reply::Answer(index) if index < question.answers.len() => {
                question.answers.swap_remove(index)
            }
            Reply::LookAgain => return self.count(waiting),
            Reply::Answer(_) | Reply::Yes | Reply::Lost(_) | Reply::Skip | Reply::Stop => {
                return self.leave_open();
            }
        };
        let label = &question.streams[0];
        if answer.kind == AnswerKind::Accept {
            if let Some(count) = self.counts.get(label) {
                self.journal.record(label).accept(count);
            }
            return self.settle(waiting);
        } else if answer.steps.is_empty() {
            return self.leave_open();
        }
        self.plan = Plan::new(answer.steps, true);
        self.proceed()
    }

    fn leave_open(&self) -> Order {
        let lacks_something = self.counts.iter().any(|(label, count)| {
            self.journal.streams.get(label).is_some_and(|record| {
                let is_incomplete = record.is_incomplete && matches!(count, Count::Omitted(_));
                self.is_open(label, record, count) && (count.lacking() > 0 || is_incomplete)
            })
        });
        Order::End(if lacks_something {
            Ending::Incomplete
        } else {
            Ending::Uncounted
        })
    }
}
