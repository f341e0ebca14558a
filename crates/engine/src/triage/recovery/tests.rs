//! Drives recoveries without servers, to each of their endings.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Completion, Ending, Event, Journal, Order, Recovery, Reply};
use crate::backup::{Count, Lack, SourceKind, Tally};
use crate::triage::evidence::Evidence;
use crate::triage::result::{
    Action, Answer, AnswerKind, Case, Step, StreamTriage, Triage, Verdict,
};
use crate::triage::task::{Invocation, Task};

const ORDERS: &str = "shop/ORDERS";
const MAX_ORDERS: usize = 500;

/// A system whose stream ORDERS lacks messages until a command has repaired it.
#[derive(Clone)]
struct World {
    plan: Vec<Step>,
    is_repaired: bool,
    completion: Completion,
    /// What a tally misses, and whether a further command adds that.
    missing: u64,
    has_remedy: bool,
    is_readable: bool,
    /// The reply to each decision, and to each destructive step.
    choice: Reply,
    permission: Reply,
    commands: Vec<String>,
    now: Duration,
}

fn step(action: Action, command: &[&str]) -> Step {
    let mut step = Step::new(action, "").by(Invocation::new(command, &[]));
    step.streams.push(ORDERS.to_owned());
    step
}

fn decision(kind: AnswerKind, steps: Vec<Step>) -> Step {
    let mut decision = Step::new(Action::Decide, "");
    let text = String::new();
    decision.answers.push(Answer { kind, text, steps });
    decision
}

fn attended(journal: Journal) -> Recovery {
    let mut recovery = Recovery::default();
    (recovery.journal, recovery.is_attended) = (journal, true);
    recovery
}

impl World {
    fn with_restore() -> Self {
        Self::with_plan(step(Action::Restore, &["restore", "stream", "b"]))
    }

    fn with_republication() -> Self {
        let steps = [(Action::Republish, "republish"), (Action::Accept, "accept")];
        let steps = steps.map(|(action, command)| step(action, &[command]));
        Self::with_plan(decision(AnswerKind::Repair, steps.into()))
    }

    fn with_plan(step: Step) -> Self {
        Self {
            plan: vec![step],
            is_repaired: false,
            completion: Completion::Done,
            missing: 0,
            has_remedy: false,
            is_readable: true,
            choice: Reply::Answer(0),
            permission: Reply::Yes,
            commands: Vec::new(),
            now: Duration::ZERO,
        }
    }

    fn examine(&self) -> Triage {
        let (verdict, case, steps) = if self.is_repaired {
            (Verdict::Healthy, Case::Healthy, Vec::new())
        } else {
            (Verdict::NeedsAction, Case::NeedsRestore, self.plan.clone())
        };
        let stream = StreamTriage {
            account: String::from("shop"),
            stream: String::from("ORDERS"),
            case,
            needs_choice: false,
            detail: String::new(),
            missing: Vec::new(),
            backup: None,
            evidence: Evidence {
                login: Some(Invocation::new(&[], &[])),
                ..Evidence::default()
            },
        };
        Triage {
            accidents: Vec::new(),
            verdict,
            summary: format!("{:?}", self.now),
            nodes: BTreeMap::new(),
            meta_group: None,
            meta_leader: None,
            streams: vec![stream],
            steps,
            unchecked: Vec::new(),
            findings: lifeboat_archive::internal::model::finding::Findings::default(),
        }
    }

    fn count(&self) -> Count {
        if !self.is_readable {
            return Count::Failed(String::from("no leader"));
        }
        let lack = Lack {
            kind: SourceKind::Backup,
            directory: Some("/b".into()),
            missing: self.missing,
            undecided: 0,
            sequences: 1..=self.missing,
        };
        Count::Taken(Box::new(Tally {
            lacks: (self.missing > 0).then_some(lack).into_iter().collect(),
            ..Tally::default()
        }))
    }

    fn perform(&mut self, step: &Step) -> Completion {
        let Some(Task::Run(invocation)) = &step.task else {
            panic!("{step:?} has no command");
        };
        if !matches!(self.completion, Completion::Failed(_)) {
            if self.is_repaired && self.has_remedy {
                self.missing = 0;
            }
            self.is_repaired |= step.action != Action::Salvage;
        }
        self.commands.push(invocation.arguments[0].clone());
        self.completion.clone()
    }

    /// Returns `None` if the recovery has not ended after this many orders.
    fn drive(&mut self, recovery: &mut Recovery, orders: usize) -> Option<Ending> {
        let (mut order, mut is_allowed) = (Order::Examine, false);
        for _ in 0..orders {
            let was_allowed = std::mem::take(&mut is_allowed);
            let event = match order {
                Order::Examine => Event::Examined(Box::new(self.examine())),
                Order::Decide(_) => Event::Replied(self.choice.clone()),
                Order::CheckServer(node) => Event::Replied(Reply::Lost(vec![node])),
                Order::AwaitPerson(_) => Event::Replied(Reply::Yes),
                Order::Allow => {
                    is_allowed = self.permission == Reply::Yes;
                    Event::Replied(self.permission.clone())
                }
                Order::Perform(step) => {
                    assert!(was_allowed || !step.destructive, "{step:?} was not allowed");
                    Event::Performed(self.perform(&step))
                }
                Order::Pause(time) => {
                    self.now += time;
                    Event::Paused
                }
                Order::Count(streams) => {
                    let counts = streams.iter().map(|stream| (stream.label(), self.count()));
                    Event::Counted(counts.collect())
                }
                Order::End(ending) => return Some(ending),
            };
            order = recovery.next(event, self.now);
        }
        None
    }

    fn recover(&mut self) -> Ending {
        self.drive(&mut attended(Journal::default()), MAX_ORDERS)
            .unwrap()
    }
}

#[test]
fn tally_decides_the_ending_and_not_the_step() {
    let mut incomplete_step = World::with_restore();
    incomplete_step.completion = Completion::Incomplete;
    assert_eq!(incomplete_step.recover(), Ending::Recovered);

    let mut lacking = World::with_restore();
    lacking.missing = 5;
    assert_eq!(lacking.recover(), Ending::Incomplete);
    assert_eq!(lacking.commands, ["restore", "republish"]);

    let mut unreadable = World::with_restore();
    unreadable.is_readable = false;
    assert_eq!(unreadable.recover(), Ending::Uncounted);
}

#[test]
fn difference_is_accepted_only_after_a_complete_tally() {
    let mut complete = World::with_republication();
    assert_eq!(complete.recover(), Ending::Recovered);
    assert_eq!(complete.commands, ["republish", "accept"]);

    let mut lacking = World::with_republication();
    lacking.missing = 50;
    let mut repairable = lacking.clone();
    assert_eq!(lacking.recover(), Ending::Incomplete);
    assert_eq!(lacking.commands, ["republish", "restore", "republish"]);

    repairable.has_remedy = true;
    assert_eq!(repairable.recover(), Ending::Recovered);
    assert_eq!(repairable.commands, ["republish", "restore"]);
}

#[test]
fn remedy_that_the_user_has_declined_is_offered_again() {
    let (mut world, mut recovery) = (World::with_restore(), attended(Journal::default()));
    (world.missing, world.has_remedy, world.choice) = (5, true, Reply::Skip);
    assert_eq!(
        world.drive(&mut recovery, MAX_ORDERS),
        Some(Ending::Incomplete)
    );
    (world.choice, world.permission) = (Reply::Answer(0), Reply::Stop);
    assert_eq!(
        world.drive(&mut recovery, MAX_ORDERS),
        Some(Ending::Stopped)
    );
    world.permission = Reply::Yes;
    assert_eq!(
        world.drive(&mut recovery, MAX_ORDERS),
        Some(Ending::Recovered)
    );
}

#[test]
fn acceptance_covers_no_larger_loss() {
    let (mut world, mut recovery) = (World::with_restore(), attended(Journal::default()));
    (world.missing, world.choice) = (5, Reply::Answer(1));
    assert_eq!(
        world.drive(&mut recovery, MAX_ORDERS),
        Some(Ending::Recovered)
    );

    recovery.is_attended = false;
    assert_eq!(
        world.drive(&mut recovery, MAX_ORDERS),
        Some(Ending::Recovered)
    );
    world.missing = 6;
    assert_eq!(
        world.drive(&mut recovery, MAX_ORDERS),
        Some(Ending::Incomplete)
    );
}

#[test]
fn interruption_after_any_order_hides_no_missing_message() {
    for mut start in [World::with_restore(), World::with_republication()] {
        start.missing = 5;
        for orders in 1..40 {
            let (mut world, mut first) = (start.clone(), attended(Journal::default()));
            world.drive(&mut first, orders);
            let stored = serde_json::to_string(&first.journal).unwrap();
            let mut second = attended(serde_json::from_str(&stored).unwrap());
            assert_eq!(
                world.drive(&mut second, MAX_ORDERS),
                Some(Ending::Incomplete)
            );
            assert!(!world.commands.contains(&String::from("accept")));
        }
    }
}

#[test]
fn destructive_step_needs_a_yes_at_a_terminal() {
    let mut world = World::with_restore();
    let unattended = world.drive(&mut Recovery::default(), MAX_ORDERS);
    assert_eq!(unattended, Some(Ending::NeedsTerminal));
    world.permission = Reply::Stop;
    assert_eq!(world.recover(), Ending::Stopped);
    assert!(world.commands.is_empty());
}

#[test]
fn plans_without_progress_end() {
    let mut same_plan = World::with_plan(step(Action::Salvage, &["salvage"]));
    assert_eq!(same_plan.recover(), Ending::Fruitless(3));

    let mut failing = World::with_restore();
    failing.completion = Completion::Failed(String::from("refused"));
    assert_eq!(
        failing.recover(),
        Ending::StepFailed(String::from("refused"))
    );
    failing.plan[0].repeat_seconds = 60;
    assert_eq!(failing.recover(), Ending::Fruitless(3));

    let mut waiting = World::with_plan(Step::new(Action::TriageAgain, ""));
    assert_eq!(waiting.recover(), Ending::OutOfTime);

    let mut skipped = World::with_republication();
    skipped.choice = Reply::Skip;
    assert_eq!(skipped.recover(), Ending::Undecided);
}

#[test]
fn question_about_time_waits_two_minutes() {
    let restore = step(Action::Restore, &["restore", "stream", "b"]);
    let mut world = World::with_plan(decision(AnswerKind::Lasts, vec![restore]));
    assert_eq!(world.recover(), Ending::Recovered);
    assert!(world.now >= Duration::from_secs(120));
}

#[test]
fn failed_triage_ends_unless_the_user_can_correct_it() {
    let next = |recovery: &mut Recovery, event| recovery.next(event, Duration::ZERO);
    let unreachable = || Event::Unreachable(String::new());
    let order = next(&mut Recovery::default(), unreachable());
    assert!(matches!(order, Order::End(Ending::Unreachable(_))));
    let mut recovery = attended(Journal::default());
    assert!(matches!(
        next(&mut recovery, unreachable()),
        Order::AwaitPerson(None)
    ));

    let check = Step::new(Action::CheckNode, "").on("n3");
    World::with_plan(check).drive(&mut recovery, 2);
    assert_eq!(recovery.journal.lost_servers(&[]), ["n3"]);
    let rejected = || Event::Rejected(String::new());
    assert!(matches!(next(&mut recovery, rejected()), Order::Examine));
    assert!(matches!(
        next(&mut recovery, rejected()),
        Order::End(Ending::Rejected(_))
    ));
}

#[test]
fn recovery_that_gives_up_still_counts_what_it_has_repaired() {
    let (mut world, mut recovery) = (World::with_restore(), attended(Journal::default()));
    world.completion = Completion::Failed(String::from("refused"));
    world.missing = 5;
    let ending = world.drive(&mut recovery, MAX_ORDERS);
    assert!(matches!(
        ending,
        Some(Ending::StepFailed(_) | Ending::Fruitless(_))
    ));
    assert_eq!(recovery.counts.values().map(Count::lacking).sum::<u64>(), 5);
}
