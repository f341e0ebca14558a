//! `triage --apply`: carries out the orders of a [`Recovery`], which makes all decisions.

use std::time::{Duration, Instant};

use super::counter::Counter;
use super::examine::{Knowledge, examine};
use super::journal_file::{FILE, JournalFile};
use super::operator::Operator;
use super::tasks::Runner;
use crate::cli::Triage as Arguments;
use crate::command::conclusion::Conclusion;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::recovery::{recovery_json, recovery_text, rows_of};
use crate::report::tally::tally_text;
use crate::report::{brief_triage_text, situation_text, step_text, steps_text, triage_text};
use crate::ui;
use lifeboat_engine::internal::triage::recovery::{
    Completion, Counts, Ending, Event, Notice, Order, Recovery,
};
use lifeboat_engine::internal::triage::{Step, StreamTriage, Task, Triage};

struct Driver<'a> {
    arguments: &'a Arguments,
    operator: Operator,
    file: JournalFile,
    recovery: Recovery,
}

pub(crate) async fn run(arguments: Arguments) -> Outcome {
    let operator = Operator::new(arguments.json);
    let interrupted = JournalFile::read(&arguments)?;
    if let Some(file) = &interrupted {
        let minutes = file.elapsed().as_secs() / 60;
        operator.tell(&format!(
            "Continuing the recovery in {FILE}, which began {minutes} min ago."
        ))?;
    }
    let mut driver = Driver {
        arguments: &arguments,
        operator,
        file: interrupted.unwrap_or_else(|| JournalFile::begin(&arguments)),
        recovery: Recovery::default(),
    };
    driver.recovery.journal.clone_from(&driver.file.journal);
    driver.recovery.is_attended = driver.operator.is_present;
    driver.recovery.allowances = arguments.allow.allowances();
    driver.recovery.given_lost.clone_from(&arguments.lost);

    let outcome = Box::pin(driver.run()).await;
    if arguments.json {
        let error = outcome.as_ref().err().map(Failure::to_string);
        let result = recovery_json(&driver.recovery, error.as_deref(), driver.file.elapsed());
        ui::print(&serde_json::to_string_pretty(&result)?)?;
    }
    outcome.map_err(|failure| {
        if !JournalFile::exists() {
            return failure;
        }
        let text = format!("{failure}; the same command continues the recovery, in this directory");
        Failure::new(failure.exit, text)
    })
}

impl Driver<'_> {
    async fn run(&mut self) -> Outcome {
        let (began, mut order) = (Instant::now(), Order::Examine);
        loop {
            let operator = &self.operator;
            let event = match order {
                Order::Examine => Box::pin(self.examine()).await?,
                Order::Decide(step) => Event::Replied(operator.decide(&step).await?),
                Order::CheckServer(node) => Event::Replied(operator.ask_about_server(&node).await?),
                Order::Allow => Event::Replied(operator.allow().await?),
                Order::AwaitPerson(directory) => {
                    Event::Replied(operator.await_completion(directory.as_deref()).await?)
                }
                Order::Perform(step) => Event::Performed(Box::pin(self.perform(&step)).await?),
                Order::Pause(time) => operator.pause(time).await.map(|()| Event::Paused)?,
                Order::Count(streams) => Event::Counted(Box::pin(self.count(&streams)).await?),
                Order::End(ending) => {
                    if matches!(ending, Ending::Recovered) {
                        Box::pin(self.counter().protect_replaced()).await?;
                    }
                    return self.end(ending);
                }
            };
            order = self.recovery.next(event, began.elapsed());

            let triage = self.recovery.triage.as_ref();
            if JournalFile::exists() || triage.is_some_and(|triage| !triage.is_final()) {
                self.file.save(&self.recovery.journal)?;
            }
            for notice in std::mem::take(&mut self.recovery.notices) {
                self.show(notice)?;
            }
        }
    }

    async fn examine(&self) -> Result<Event, Failure> {
        let knowledge = Knowledge::of(self.arguments).with(&self.recovery.journal);
        match self
            .operator
            .unless_stopped(examine(self.arguments, knowledge))
            .await
        {
            Ok(triage) => Ok(Event::Examined(Box::new(triage))),
            Err(failure) if failure.exit == Exit::NotReady => {
                Ok(Event::Unreachable(failure.to_string()))
            }
            Err(failure) if failure.exit == Exit::Usage => Ok(Event::Rejected(failure.to_string())),
            Err(failure) => Err(failure),
        }
    }

    async fn perform(&self, step: &Step) -> Result<Completion, Failure> {
        let runner = Runner {
            arguments: self.arguments,
            operator: &self.operator,
            patience: Duration::from_secs(step.repeat_seconds),
        };
        match &step.task {
            Some(Task::Run(invocation)) => runner.run(invocation).await,
            Some(Task::Request(request)) => runner.send(request).await,
            Some(Task::AwaitCopy(_) | Task::Accept(_)) | None => {
                Ok(Completion::Failed(String::from("the step has no command")))
            }
        }
    }

    fn counter(&self) -> Counter<'_> {
        Counter::new(self.arguments, &self.recovery.journal, self.file.began_at)
    }

    async fn count(&self, streams: &[StreamTriage]) -> Result<Counts, Failure> {
        if streams.is_empty() {
            return Ok(Counts::new());
        }
        let counter = self.counter();
        self.operator
            .unless_stopped(counter.count_all(streams))
            .await
    }

    fn show(&self, notice: Notice) -> Result<(), Failure> {
        match notice {
            Notice::Situation => {
                self.print_triage(|triage| situation_text(triage, ui::detail()))?
            }
            Notice::Step(step) => self.operator.tell(&format!("\n{}", step_text(&step)))?,
            Notice::Counts => self
                .operator
                .tell(&format!("\n{}", tally_text(&rows_of(&self.recovery))))?,
            Notice::NoServer(reason) => self.operator.tell(&format!("\n{reason}."))?,
            Notice::Waiting(time) => ui::status(&format!(
                "waiting for the servers, for up to {} s more",
                time.as_secs()
            )),
            Notice::Warning(text) => ui::status(&format!("warning: {text}")),
        }
        Ok(())
    }

    fn print_triage(&self, format: impl Fn(&Triage) -> String) -> Result<(), Failure> {
        if let Some(triage) = &self.recovery.triage {
            self.operator.tell(&format!("\n{}", format(triage)))?;
        }
        Ok(())
    }

    fn end(&self, ending: Ending) -> Outcome {
        let (exit, reason) = match ending {
            Ending::Recovered => return self.finish(),
            Ending::Incomplete => (
                Exit::Incomplete,
                self.leave_open("something is still missing")?,
            ),
            Ending::Uncounted => (
                Exit::Inconclusive,
                self.leave_open("a stream could not be counted")?,
            ),
            Ending::Undecided => (Exit::Inconclusive, self.give_up(steps_text)?),
            // The counts can have changed since the situation was shown.
            Ending::OutOfTime => (
                Exit::Inconclusive,
                self.give_up(|triage| triage_text(triage, ui::detail()))?,
            ),
            Ending::Fruitless(plans) => (
                Exit::Failed,
                format!("{plans} plans in a row have changed nothing; read the lines above"),
            ),
            Ending::StepFailed(reason) => (Exit::Failed, reason),
            Ending::Stopped => (Exit::Failed, String::from("stopped at this step")),
            Ending::NeedsTerminal => (
                Exit::Failed,
                String::from("this step needs a person, so it needs a terminal"),
            ),
            Ending::Unreachable(reason) => (Exit::NotReady, reason),
            Ending::Rejected(reason) => (Exit::Usage, reason),
        };
        Err(Failure::new(exit, reason))
    }

    fn finish(&self) -> Outcome {
        if JournalFile::exists() {
            self.print_triage(|triage| recovery_text(&self.recovery, triage, self.file.elapsed()))?;
        } else if let Some(triage) = &self.recovery.triage {
            self.operator.tell(&brief_triage_text(triage))?;
        }
        JournalFile::remove()?;
        let findings = self.recovery.triage.as_ref().map(|triage| &triage.findings);
        match findings.map(|findings| Conclusion::new(findings, &self.recovery.allowances).exit()) {
            None | Some(Exit::Done) => Ok(Exit::Done),
            Some(exit) => Err(Failure::new(
                exit,
                "a check that could reveal a loss has not run",
            )),
        }
    }

    /// At a terminal, the question has shown the counts. Returns the text of the error.
    fn leave_open(&self, reason: &str) -> Result<String, Failure> {
        if self.operator.is_present {
            return Ok(reason.to_owned());
        }
        self.show(Notice::Counts)?;
        Ok(format!(
            "{reason}, and only a person at a terminal can accept that"
        ))
    }

    /// Prints the remaining work, and returns the text of the error.
    fn give_up(&self, format: impl Fn(&Triage) -> String) -> Result<String, Failure> {
        self.print_triage(format)?;
        let decision = if self.operator.is_present {
            "your decision"
        } else {
            "a decision at a terminal"
        };
        Ok(format!(
            "the recovery is not finished, because it needs time or {decision}"
        ))
    }
}
