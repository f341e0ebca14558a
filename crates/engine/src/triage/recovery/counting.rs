//! The transitions of a recovery around its tallies.

use super::machine::{Phase, Recovery};
use super::plan::Plan;
use super::protocol::{Ending, Notice, Order, Reply};
use super::settlement::question_about;
use crate::backup::Count;
use crate::triage::result::{AnswerKind, Step, StreamTriage};

impl Recovery {
    fn streams(&self) -> impl Iterator<Item = &StreamTriage> {
        self.triage.iter().flat_map(|triage| &triage.streams)
    }

    /// Counts the streams of the step that is `waiting`, or else all.
    pub(super) fn count(&mut self, waiting: Option<Step>) -> Order {
        let is_counted = |label: &String| match &waiting {
            Some(step) => step.streams.contains(label),
            None => (self.journal.streams.get(label)).is_some_and(|record| record.needs_tally()),
        };
        let streams = self.streams().filter(|stream| is_counted(&stream.label()));
        let order = Order::Count(streams.cloned().collect());
        self.order(Phase::Counting(waiting), order)
    }

    /// The steps so far can have left messages in a directory that only a tally names.
    pub(super) fn give_up(&mut self, ending: Ending) -> Order {
        let order = self.count(None);
        self.order(Phase::GivingUp(ending), order)
    }

    pub(super) fn settle(&mut self, waiting: Option<Step>) -> Order {
        let questions = self.streams().filter_map(|stream| {
            let label = stream.label();
            let (record, count) = self
                .journal
                .streams
                .get(&label)
                .zip(self.counts.get(&label))?;
            (!record.is_settled_by(count)).then(|| question_about(stream, record, count))
        });
        // A remedy for an upstream also completes its mirrors.
        let open = questions.min_by_key(|question| question.answers[0].steps.is_empty());
        match (open, waiting) {
            (None, None) => Order::End(Ending::Recovered),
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
            let record = self.journal.streams.get(label);
            let is_open = record.is_some_and(|record| !record.is_settled_by(count));
            is_open && (count.lacking() > 0 || matches!(count, Count::Omitted(_)))
        });
        Order::End(if lacks_something {
            Ending::Incomplete
        } else {
            Ending::Uncounted
        })
    }
}
