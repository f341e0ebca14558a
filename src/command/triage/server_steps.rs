//! Follows the steps of one plan for the servers.

use std::collections::VecDeque;
use std::time::Duration;

use super::journal_file::JournalFile;
use super::operator::{Operator, Reply, stopped};
use super::tasks::{Completion, Runner};
use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::exit::Exit;
use crate::report::step_text;
use crate::ui;
use lifeboat_triage::internal::recovery::PATIENCE;
use lifeboat_triage::internal::{Action, AnswerKind, Step, Task};

/// What has come of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// The servers get this much more time.
    Waiting(Duration),
    /// Only decisions are left, which the user has not made.
    Undecided,
    /// A person has said what has become of a server, or wants to look again.
    Answered,
    Changed,
    /// A step has failed for a reason that can pass.
    Failed,
}

pub(super) struct ServerRepairs<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) operator: &'a Operator,
    pub(super) file: &'a mut JournalFile,
    /// The time since the recovery has last changed something.
    pub(super) unchanged: Duration,
}

impl ServerRepairs<'_> {
    pub(super) async fn follow(&mut self, steps: Vec<Step>) -> Result<Progress, Failure> {
        let (mut steps, mut progress) = (VecDeque::from(steps), Progress::Undecided);
        let remaining = PATIENCE.saturating_sub(self.unchanged);
        while let Some(mut step) = steps.pop_front() {
            let has_changed = matches!(progress, Progress::Changed | Progress::Answered);
            if let Some(Task::Accept(patterns)) = step.task {
                self.file.journal.accepted.extend(patterns);
            } else if step.action == Action::CheckNode {
                // The other steps are for a server that has its disk.
                if self.is_lost(&step).await? {
                    steps.retain(|later| later.action == Action::CheckNode);
                }
                progress = Progress::Answered;
            } else if step.action != Action::Decide {
                if self.perform(&step).await? == Progress::Failed {
                    return Ok(Progress::Failed);
                }
                progress = if progress == Progress::Answered {
                    progress
                } else {
                    Progress::Changed
                };
            } else if has_changed {
                // The evidence for a decision is outdated after the steps of a repair.
                break;
            } else if is_about_time(&step) && !remaining.is_zero() {
                progress = Progress::Waiting(remaining);
            } else {
                self.show(&step)?;
                match self.operator.decide(&step).await? {
                    Reply::Answer(index) => {
                        steps = step.answers.swap_remove(index).steps.into();
                        // A decision among these steps follows from the answer.
                        return Box::pin(self.follow(steps.into()))
                            .await
                            .map(|_| Progress::Changed);
                    }
                    Reply::LookAgain => return Ok(Progress::Answered),
                    Reply::Stop => return Err(stopped()),
                    Reply::Yes | Reply::Lost(_) | Reply::Skip => {}
                }
            }
        }
        Ok(progress)
    }

    fn show(&self, step: &Step) -> Result<(), Failure> {
        let shown = step.clone().without_manual_sentences();
        self.operator.tell(&format!("\n{}", step_text(&shown)))
    }

    async fn is_lost(&mut self, step: &Step) -> Result<bool, Failure> {
        self.show(step)?;
        match self
            .operator
            .ask_about_server(step.node.as_deref().unwrap_or_default())
            .await?
        {
            Reply::Lost(names) => {
                self.file.journal.declared_lost.extend(names);
                Ok(true)
            }
            Reply::Stop => Err(stopped()),
            Reply::Yes | Reply::Answer(_) | Reply::LookAgain | Reply::Skip => Ok(false),
        }
    }

    async fn perform(&mut self, step: &Step) -> Result<Progress, Failure> {
        self.show(step)?;
        if step.destructive {
            self.operator.get_agreement("this destructive step").await?;
        }
        self.file.save()?;
        let runner = Runner {
            arguments: self.arguments,
            operator: self.operator,
        };
        let completion = match &step.task {
            Some(Task::Run(invocation)) => runner.run(invocation).await?,
            Some(Task::Request(request)) => {
                runner
                    .send(request, Duration::from_secs(step.repeat_seconds))
                    .await?
            }
            Some(Task::AwaitCopy(directory)) => self.await_person(step, Some(directory)).await?,
            // With both options, the user has said that the server will never return.
            None if step.action == Action::FenceNode && self.operator.has_agreed => {
                Completion::Done
            }
            Some(Task::Accept(_)) | None => self.await_person(step, None).await?,
        };
        match completion {
            Completion::Failed(reason) if step.repeat_seconds == 0 => {
                Err(Failure::new(Exit::Failed, reason))
            }
            Completion::Failed(reason) => {
                ui::status(&format!("warning: {reason}; planning again"));
                Ok(Progress::Failed)
            }
            Completion::Done => {
                self.file.journal.end_step(step);
                self.file.save()?;
                self.operator
                    .pause(Duration::from_secs(step.wait_seconds))
                    .await?;
                Ok(Progress::Changed)
            }
        }
    }

    async fn await_person(
        &mut self,
        step: &Step,
        directory: Option<&str>,
    ) -> Result<Completion, Failure> {
        self.file
            .journal
            .add_replacement(step, &self.arguments.lost);
        self.file.save()?;
        if self.operator.await_completion(directory).await? == Reply::Stop {
            return Err(stopped());
        }
        Ok(Completion::Done)
    }
}

/// Whether a decision asks if something has lasted.
fn is_about_time(step: &Step) -> bool {
    step.answers
        .iter()
        .any(|answer| answer.kind == AnswerKind::Lasts)
}
