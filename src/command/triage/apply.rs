//! `triage --apply`: carries out plans until the system is healthy.
//!
//! It adds no judgement to the triage. It follows the steps that the triage would print, and leaves every decision to the user.

use std::path::Path;
use std::time::{Duration, Instant};

use super::examine::examine;
use super::journal::{FILE, Journal};
use super::operator::{Decision, Operator, ServerReport};
use super::tasks::{Completion, Runner};
use crate::cli::Triage as Arguments;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::recovery::recovery_text;
use crate::report::{brief_triage_text, situation_text, step_text, steps_text, triage_text};
use crate::ui;
use lifeboat_engine::triage::{Action, AnswerKind, Invocation, Step, Task, Triage, Verdict};

/// How long the servers get to repair themselves, as the steps say.
const PATIENCE: Duration = Duration::from_secs(120);
const TRIAGE_PAUSE: Duration = Duration::from_secs(3);
/// How long a restore is repeated while another one, or an election, is still running.
const RESTORE_PATIENCE: Duration = Duration::from_secs(60);
/// The most plans in a row whose steps fail, or are the same.
const MAX_FRUITLESS_PLANS: u32 = 3;

/// What has come of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// Something was done or answered.
    Changed,
    /// The servers need time.
    Waiting,
    /// Only decisions are left, which the user has not made.
    Undecided,
    /// A step has failed for a reason that can pass.
    Failed,
}

struct Recovery<'a> {
    arguments: &'a Arguments,
    operator: Operator,
    journal: Journal,
    last_change: Instant,
    /// The summary and the steps of the last plan.
    last_plan: Vec<String>,
    fruitless_plans: u32,
}

pub(crate) async fn run(arguments: Arguments) -> Outcome {
    let interrupted = Journal::read(&arguments)?;
    if let Some(journal) = &interrupted {
        let minutes = journal.elapsed().as_secs() / 60;
        ui::print(&format!(
            "Continuing the recovery in {FILE}, which began {minutes} min ago."
        ))?;
    }
    let mut recovery = Recovery {
        arguments: &arguments,
        operator: Operator::new(),
        journal: interrupted.unwrap_or_else(|| Journal::begin(&arguments)),
        last_change: Instant::now(),
        last_plan: Vec::new(),
        fruitless_plans: 0,
    };
    recovery
        .run()
        .await
        .map_err(|failure| match Path::new(FILE).exists() {
            true => Failure::new(
                failure.exit,
                format!("{failure}; the same command continues the recovery, in this directory"),
            ),
            false => failure,
        })
}

impl Recovery<'_> {
    async fn run(&mut self) -> Outcome {
        loop {
            let triage = Box::pin(self.examine()).await?;
            if self.journal.running_restore.is_some() && triage.verdict != Verdict::Healthy {
                Box::pin(self.repeat_restore()).await?;
                continue;
            }
            if triage.verdict == Verdict::Healthy {
                return self.finish(&triage);
            }

            self.journal.add_triage(&triage);
            self.journal.save()?;
            let is_new = self.show(&triage)?;
            match Box::pin(self.follow(&triage.steps)).await? {
                Progress::Changed if is_new => self.fruitless_plans = 0,
                Progress::Changed | Progress::Failed => self.count_fruitless_plan()?,
                Progress::Waiting if self.last_change.elapsed() < PATIENCE => {}
                // The counts can have changed since the situation was shown.
                Progress::Waiting => return self.give_up(&triage_text(&triage)),
                Progress::Undecided => return self.give_up(&steps_text(&triage)),
            }
            self.operator.pause(TRIAGE_PAUSE).await?;
        }
    }

    /// Runs a triage. The user can correct a server that is declared lost, and start servers if none responds.
    async fn examine(&mut self) -> Result<Triage, Failure> {
        loop {
            let examining = examine(self.arguments, self.journal.knowledge(self.arguments));
            match self.operator.unless_stopped(examining).await {
                Err(failure) if failure.exit == Exit::NotReady && self.operator.is_present => {
                    ui::print(&format!("\n{failure}."))?;
                    self.operator.await_completion().await?;
                    self.last_change = Instant::now();
                }
                Err(failure)
                    if failure.exit == Exit::Usage && !self.journal.declared_lost.is_empty() =>
                {
                    ui::status(&format!("warning: {failure}"));
                    self.journal.declared_lost.clear();
                }
                examined => return examined,
            }
        }
    }

    /// Prints the situation, unless the plan is the same as the last one. Returns whether it is new.
    fn show(&mut self, triage: &Triage) -> Result<bool, Failure> {
        let steps = triage.steps.iter().map(|step| step.text.clone());
        let plan = Vec::from_iter([triage.summary.clone()].into_iter().chain(steps));
        if plan == self.last_plan {
            return Ok(false);
        }
        self.last_plan = plan;
        ui::print(&format!("\n{}", situation_text(triage)))?;
        Ok(true)
    }

    fn count_fruitless_plan(&mut self) -> Result<(), Failure> {
        self.fruitless_plans += 1;
        match self.fruitless_plans < MAX_FRUITLESS_PLANS {
            true => Ok(()),
            false => Err(Failure::new(
                Exit::Failed,
                format!(
                    "{MAX_FRUITLESS_PLANS} plans in a row have changed nothing; read the lines above"
                ),
            )),
        }
    }

    fn finish(&self, triage: &Triage) -> Outcome {
        let text = match Path::new(FILE).exists() {
            true => format!(
                "\n{}",
                recovery_text(&self.journal.streams, triage, self.journal.elapsed())
            ),
            false => brief_triage_text(triage),
        };
        ui::print(&text)?;
        Journal::remove()?;
        Ok(Exit::Done)
    }

    fn give_up(&self, remaining_work: &str) -> Outcome {
        ui::print(&format!("\n{remaining_work}"))?;
        let decision = match self.operator.is_present {
            true => "your decision",
            false => "a decision at a terminal",
        };
        let text = format!("the recovery is not finished, because it needs time or {decision}");
        Err(Failure::new(Exit::Inconclusive, text))
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a new kind of step has a task, or is for a person"
    )]
    async fn follow(&mut self, mut steps: &[Step]) -> Result<Progress, Failure> {
        let mut progress = Progress::Waiting;
        while let Some((step, rest)) = steps.split_first() {
            steps = rest;
            match step.action {
                Action::TriageAgain => self.add_patterns(step)?,
                // Its last lines remind the user of that.
                Action::SyncDisks => {}
                Action::Decide if !self.is_due(step) => {}
                // The evidence for a decision is outdated after the steps of a repair.
                Action::Decide if progress == Progress::Changed && !is_about_time(step) => break,
                Action::Decide => match self.decide(step).await? {
                    Decision::Answer(answer) => {
                        if answer.kind == AnswerKind::Accept {
                            self.journal.add_acceptance(&step.streams);
                        }
                        steps = &answer.steps;
                        progress = Progress::Changed;
                    }
                    Decision::LookAgain => return Ok(Progress::Waiting),
                    Decision::Skip if progress == Progress::Waiting => {
                        progress = Progress::Undecided
                    }
                    Decision::Skip => {}
                },
                Action::CheckNode => {
                    // The rest of the plan is for a server that has its disk.
                    if self.check_server(step).await? {
                        steps = &steps[..steps
                            .iter()
                            .take_while(|next| next.action == Action::CheckNode)
                            .count()];
                    }
                    progress = Progress::Changed;
                }
                _ if self.carry_out(step).await? => progress = Progress::Changed,
                _ => return Ok(Progress::Failed),
            }
        }
        Ok(progress)
    }

    fn add_patterns(&mut self, step: &Step) -> Result<(), Failure> {
        if let Some(Task::Accept(patterns)) = &step.task {
            self.journal.accepted.extend(patterns.iter().cloned());
        }
        self.journal.save()
    }

    /// A question whether something lasts is asked only when the time has passed.
    fn is_due(&self, step: &Step) -> bool {
        let is_due = !is_about_time(step) || self.last_change.elapsed() >= PATIENCE;
        if !is_due {
            let seconds = PATIENCE
                .saturating_sub(self.last_change.elapsed())
                .as_secs();
            ui::status(&format!(
                "waiting for the servers, for up to {seconds} s more"
            ));
        }
        is_due
    }

    async fn decide<'s>(&mut self, step: &'s Step) -> Result<Decision<'s>, Failure> {
        ui::print(&format!("\n{}", step_text(step)))?;
        let decision = self.operator.decide(step).await?;
        if !matches!(decision, Decision::Skip) {
            self.last_change = Instant::now();
        }
        Ok(decision)
    }

    /// Returns whether the user has declared a server lost.
    async fn check_server(&mut self, step: &Step) -> Result<bool, Failure> {
        ui::print(&format!("\n{}", step_text(step)))?;
        let report = self
            .operator
            .ask_about_server(step.node.as_deref().unwrap_or_default())
            .await?;
        self.last_change = Instant::now();
        // A person who is asked again can change something, so these plans are not fruitless.
        self.fruitless_plans = 0;
        Ok(match report {
            ServerReport::Checked => false,
            ServerReport::Lost(names) => {
                self.journal.declared_lost.extend(names);
                true
            }
        })
    }

    /// Returns whether the plan can continue.
    async fn carry_out(&mut self, step: &Step) -> Result<bool, Failure> {
        ui::print(&format!("\n{}", step_text(step)))?;
        if step.destructive {
            self.operator.allow().await?;
        }
        self.journal.begin_step(step);
        let patience = Duration::from_secs(step.repeat_seconds);
        let completion = match &step.task {
            Some(Task::Run(invocation)) => self.run_command(invocation, patience).await?,
            Some(Task::Request(request)) => self.runner(patience).send(request).await?,
            Some(Task::AwaitCopy(_) | Task::Accept(_)) | None => self.await_person(step).await?,
        };
        self.last_change = Instant::now();

        match completion {
            Completion::Failed { reason, .. } if !patience.is_zero() => {
                ui::status(&format!("warning: {reason}; planning again"));
                return Ok(false);
            }
            Completion::Failed { reason, .. } => return Err(Failure::new(Exit::Failed, reason)),
            Completion::Done | Completion::Incomplete => self
                .journal
                .end_step(step, completion == Completion::Incomplete),
        }
        self.journal.save()?;
        self.operator
            .pause(Duration::from_secs(step.wait_seconds))
            .await?;
        Ok(true)
    }

    async fn await_person(&mut self, step: &Step) -> Result<Completion, Failure> {
        // Clients only get errors during a restore, so a script can go on.
        if step.action == Action::StopClients && !self.operator.is_present {
            return Ok(Completion::Done);
        }
        self.journal.add_replacement(step, self.arguments);
        self.journal.save()?;
        loop {
            self.operator.await_completion().await?;
            match &step.task {
                Some(Task::AwaitCopy(directory)) if !Path::new(directory).is_dir() => {
                    ui::status(&format!("the current directory has no {directory} yet"));
                }
                Some(_) | None => return Ok(Completion::Done),
            }
        }
    }

    async fn run_command(
        &mut self,
        invocation: &Invocation,
        patience: Duration,
    ) -> Result<Completion, Failure> {
        self.journal.running_restore = invocation.continuation();
        self.journal.save()?;
        let completion = self.runner(patience).run(invocation).await?;
        self.journal.running_restore = None;
        self.journal.save()?;
        Ok(completion)
    }

    async fn repeat_restore(&mut self) -> Result<(), Failure> {
        let Some(invocation) = self.journal.running_restore.clone() else {
            return Ok(());
        };
        ui::print(&format!(
            "\nDESTRUCTIVE: Repeat the restore that was interrupted.\n     {}",
            invocation.line()
        ))?;
        self.operator.allow().await?;
        if let Completion::Failed { reason, .. } =
            self.run_command(&invocation, RESTORE_PATIENCE).await?
        {
            ui::status(&format!("warning: {reason}; planning again"));
        }
        self.last_change = Instant::now();
        Ok(())
    }

    fn runner(&self, patience: Duration) -> Runner<'_> {
        Runner {
            arguments: self.arguments,
            operator: &self.operator,
            patience,
        }
    }
}

fn is_about_time(step: &Step) -> bool {
    step.answers
        .iter()
        .any(|answer| answer.kind == AnswerKind::Lasts)
}
