//! The transitions of a recovery.

use std::mem;
use std::time::Duration;

use super::journal::Journal;
use super::plan::{Plan, Progress, Purpose, is_about_time};
use super::protocol::{Completion, Counts, Ending, Event, Notice, Order, Reply};
use crate::triage::result::{Action, AnswerKind, Step, Triage};
use crate::triage::task::Task;
use lifeboat_archive::internal::model::finding::Allowances;

/// How long the servers get to repair themselves, as the steps say.
const PATIENCE: Duration = Duration::from_secs(120);
const TRIAGE_PAUSE: Duration = Duration::from_secs(3);
/// The most plans in a row whose steps fail, or are the same.
const MAX_FRUITLESS_PLANS: u32 = 3;

/// A recovery, whose first order is [`Order::Examine`].
#[derive(Debug, Default)]
pub struct Recovery {
    pub journal: Journal,
    /// Whether a person can answer.
    pub is_attended: bool,
    /// The servers of `--lost`.
    pub given_lost: Vec<String>,
    /// The gaps that the user accepts without a question.
    pub allowances: Allowances,
    /// The result of the last triage.
    pub triage: Option<Triage>,
    /// The result of the last tally.
    pub counts: Counts,
    /// The caller takes them after each event.
    pub notices: Vec<Notice>,
    phase: Phase,
    pub(super) plan: Plan,
    last_plan: Vec<Purpose>,
    fruitless_plans: u32,
    now: Duration,
    last_change: Duration,
}

/// What the recovery has ordered last.
#[derive(Debug, Default)]
pub(super) enum Phase {
    /// A triage, or a pause before it.
    #[default]
    Examining,
    /// A person starts servers, because none responds.
    StartingServers,
    Deciding(Step),
    CheckingServer,
    Allowing(Step),
    Working(Step),
    /// The pause after a step.
    Resting,
    /// A tally, and the step that waits for it. Without a step, the recovery ends.
    Counting(Option<Step>),
    /// A question about a count, and the same step.
    Settling(Box<Step>, Option<Step>),
    /// The tally of a recovery that can't be finished.
    GivingUp(Ending),
}

impl Recovery {
    /// `now` is the time since the process began.
    pub fn next(&mut self, event: Event, now: Duration) -> Order {
        self.now = now;
        match (mem::take(&mut self.phase), event) {
            (_, Event::Examined(triage)) => self.follow(*triage),
            (_, Event::Unreachable(reason)) if self.is_attended => {
                self.notices.push(Notice::NoServer(reason));
                self.ask(Phase::StartingServers, Order::AwaitPerson(None))
            }
            (_, Event::Unreachable(reason)) => Order::End(Ending::Unreachable(reason)),
            (_, Event::Rejected(reason)) => self.forget_lost_servers(reason),
            (Phase::Settling(question, waiting), Event::Replied(reply)) => {
                self.take_settlement(*question, waiting, &reply)
            }
            (_, Event::Replied(Reply::Stop)) => Order::End(Ending::Stopped),
            (Phase::StartingServers, Event::Replied(_)) => {
                self.last_change = now;
                Order::Examine
            }
            (Phase::Deciding(step), Event::Replied(reply)) => self.take_decision(step, &reply),
            (Phase::CheckingServer, Event::Replied(reply)) => self.take_report(reply),
            (Phase::Allowing(step), Event::Replied(Reply::Yes)) => self.begin(step),
            (Phase::Working(step), Event::Replied(Reply::Yes)) => self.end(&step, Completion::Done),
            (Phase::Working(step), Event::Performed(completion)) => self.end(&step, completion),
            (Phase::Resting, Event::Paused) => self.proceed(),
            (Phase::Counting(waiting), Event::Counted(counts)) => {
                self.journal.add_counts(&counts);
                self.counts = counts;
                self.settle(waiting)
            }
            (Phase::GivingUp(ending), Event::Counted(counts)) => {
                self.journal.add_counts(&counts);
                self.notices
                    .extend((!counts.is_empty()).then_some(Notice::Counts));
                self.counts = counts;
                Order::End(ending)
            }
            // An event that fits no order leads to no step.
            (_, Event::Paused | Event::Replied(_) | Event::Performed(_) | Event::Counted(_)) => {
                Order::Examine
            }
        }
    }

    pub(super) fn order(&mut self, phase: Phase, order: Order) -> Order {
        self.phase = phase;
        order
    }

    fn ask(&mut self, phase: Phase, question: Order) -> Order {
        if self.is_attended {
            self.order(phase, question)
        } else {
            Order::End(Ending::NeedsTerminal)
        }
    }

    pub(super) fn show(&mut self, step: &Step) {
        let shown = step.clone().without_manual_sentences();
        self.notices.push(Notice::Step(Box::new(shown)));
    }

    /// The user can have declared a running server lost.
    fn forget_lost_servers(&mut self, reason: String) -> Order {
        if mem::take(&mut self.journal.declared_lost).is_empty() {
            return Order::End(Ending::Rejected(reason));
        }
        self.notices.push(Notice::Warning(reason));
        Order::Examine
    }
}

/// Plans.
impl Recovery {
    fn follow(&mut self, triage: Triage) -> Order {
        let triage = self.triage.insert(triage);
        if triage.is_final() {
            self.journal.running_restore = None;
            return self.count(None);
        }
        if let Some(restore) = self.journal.running_restore.clone() {
            self.plan = Plan::repeating(restore);
            return self.proceed();
        }

        self.journal.add_triage(triage);
        let purposes = Purpose::of_all(&triage.steps);
        self.plan = Plan::new(triage.steps.clone(), purposes != self.last_plan);
        self.last_plan = purposes;
        self.notices
            .extend(self.plan.is_new.then_some(Notice::Situation));
        self.proceed()
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a new kind of step has a task, or is for a person"
    )]
    pub(super) fn proceed(&mut self) -> Order {
        while let Some(step) = self.plan.steps.pop_front() {
            let remaining = PATIENCE.saturating_sub(self.now.saturating_sub(self.last_change));
            match step.action {
                Action::TriageAgain => {
                    if let Some(Task::Accept(patterns)) = step.task {
                        self.journal.accepted.extend(patterns);
                    }
                }
                // The last lines remind the user of that.
                Action::SyncDisks => {}
                Action::Decide if is_about_time(&step) && !remaining.is_zero() => {
                    self.notices.push(Notice::Waiting(remaining));
                }
                // The evidence for a decision is outdated after the steps of a repair.
                Action::Decide
                    if self.plan.progress == Progress::Changed && !is_about_time(&step) =>
                {
                    break;
                }
                Action::Decide if !self.upstreams_at_stake(&step).is_empty() => {
                    return self.count(Some(step));
                }
                Action::Decide => match self.closure_after_repair(&step) {
                    Some(steps) => self.plan.close_with(steps),
                    None => return self.decide(step),
                },
                // The tally offers the messages of a replaced mirror, with a command.
                Action::Republish if step.command.is_none() => {}
                Action::CheckNode => {
                    self.show(&step);
                    let question = Order::CheckServer(step.node.unwrap_or_default());
                    return self.ask(Phase::CheckingServer, question);
                }
                Action::Accept if self.plan.is_repair => return self.count(Some(step)),
                _ => return self.offer(step),
            }
        }
        self.end_plan()
    }

    fn end_plan(&mut self) -> Order {
        match self.plan.progress {
            Progress::Changed if self.plan.is_new => self.fruitless_plans = 0,
            Progress::Changed | Progress::Failed => self.fruitless_plans += 1,
            Progress::Waiting if self.now.saturating_sub(self.last_change) < PATIENCE => {}
            Progress::Waiting => return self.give_up(Ending::OutOfTime),
            Progress::Undecided => return self.give_up(Ending::Undecided),
        }
        if self.fruitless_plans >= MAX_FRUITLESS_PLANS {
            return self.give_up(Ending::Fruitless(self.fruitless_plans));
        }
        Order::Pause(TRIAGE_PAUSE)
    }

    pub(super) fn decide(&mut self, step: Step) -> Order {
        self.show(&step);
        self.order(Phase::Deciding(step.clone()), Order::Decide(step))
    }

    fn take_decision(&mut self, mut step: Step, reply: &Reply) -> Order {
        match *reply {
            Reply::Answer(index) if index < step.answers.len() => {
                let answer = step.answers.swap_remove(index);
                if answer.kind == AnswerKind::Accept {
                    self.journal.add_acceptance(&step.streams);
                }
                self.plan.is_repair = answer.kind != AnswerKind::Accept;
                self.plan.steps = answer.steps.into();
                self.note_change();
                self.proceed()
            }
            Reply::LookAgain => {
                self.last_change = self.now;
                Order::Pause(TRIAGE_PAUSE)
            }
            Reply::Answer(_) | Reply::Yes | Reply::Lost(_) | Reply::Skip | Reply::Stop => {
                if self.plan.progress == Progress::Waiting {
                    self.plan.progress = Progress::Undecided;
                }
                self.proceed()
            }
        }
    }

    fn take_report(&mut self, reply: Reply) -> Order {
        if let Reply::Lost(names) = reply {
            self.journal.declared_lost.extend(names);
            self.plan.keep_only_checks();
        }
        // A person who is asked again can change something, so these plans are not fruitless.
        self.fruitless_plans = 0;
        self.note_change();
        self.proceed()
    }

    fn note_change(&mut self) {
        self.plan.progress = Progress::Changed;
        self.last_change = self.now;
    }
}

/// Steps.
impl Recovery {
    pub(super) fn offer(&mut self, step: Step) -> Order {
        self.show(&step);
        if step.destructive {
            self.ask(Phase::Allowing(step), Order::Allow)
        } else {
            self.begin(step)
        }
    }

    fn begin(&mut self, step: Step) -> Order {
        self.journal.begin_step(&step);
        let directory = match &step.task {
            Some(Task::Run(invocation)) => {
                self.journal.running_restore = invocation.continuation();
                return self.order(Phase::Working(step.clone()), Order::Perform(step));
            }
            Some(Task::Request(_)) => {
                return self.order(Phase::Working(step.clone()), Order::Perform(step));
            }
            Some(Task::AwaitCopy(directory)) => Some(directory.clone()),
            Some(Task::Accept(_)) | None => None,
        };
        // Clients only get errors during a restore, so a script can go on.
        if step.action == Action::StopClients && !self.is_attended {
            return self.end(&step, Completion::Done);
        }
        self.journal.add_replacement(&step, &self.given_lost);
        self.ask(Phase::Working(step), Order::AwaitPerson(directory))
    }

    fn end(&mut self, step: &Step, completion: Completion) -> Order {
        self.journal.running_restore = None;
        self.note_change();
        match completion {
            Completion::Failed(_) if let Some(fallback) = step.fallback => self.offer(Step::new(
                Action::Inspect,
                format!("That has failed, so {fallback}."),
            )),
            Completion::Failed(reason) if step.repeat_seconds == 0 => {
                self.journal.add_attempt(step);
                self.give_up(Ending::StepFailed(reason))
            }
            Completion::Failed(reason) => {
                self.notices
                    .push(Notice::Warning(format!("{reason}; planning again")));
                self.plan.progress = Progress::Failed;
                self.end_plan()
            }
            Completion::Done | Completion::Incomplete => {
                self.journal
                    .end_step(step, completion == Completion::Incomplete);
                let pause = Duration::from_secs(step.wait_seconds);
                self.order(Phase::Resting, Order::Pause(pause))
            }
        }
    }
}
