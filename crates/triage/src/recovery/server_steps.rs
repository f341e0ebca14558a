//! Follows the steps of one plan for the servers.

use std::collections::VecDeque;
use std::time::Duration;

use super::agenda::PATIENCE;
use super::host::{Completion, Host, Notice, Question, RecoveryError, RecoveryOptions, Reply};
use crate::result::{Action, AnswerKind, Step};
use crate::task::Task;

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

pub(super) struct ServerRepairs<'a, H> {
    pub(super) host: &'a mut H,
    pub(super) options: &'a RecoveryOptions,
    /// The time since the recovery has last changed something.
    pub(super) unchanged: Duration,
}

impl<H: Host> ServerRepairs<'_, H> {
    pub(super) async fn follow(&mut self, steps: Vec<Step>) -> Result<Progress, H::Error> {
        let (mut steps, mut progress) = (VecDeque::from(steps), Progress::Undecided);
        let remaining = PATIENCE.saturating_sub(self.unchanged);
        while let Some(mut step) = steps.pop_front() {
            let has_changed = matches!(progress, Progress::Changed | Progress::Answered);
            if let Some(Task::Accept(patterns)) = step.task {
                self.host.journal().accepted.extend(patterns);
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
                self.host.tell(Notice::Step(&step))?;
                match self.host.ask(Question::Decision(&step)).await? {
                    Reply::Answer(index) => {
                        steps = step.answers.swap_remove(index).steps.into();
                        // A decision among these steps follows from the answer.
                        return Box::pin(self.follow(steps.into()))
                            .await
                            .map(|_| Progress::Changed);
                    }
                    Reply::LookAgain => return Ok(Progress::Answered),
                    Reply::Yes | Reply::Lost(_) | Reply::Skip => {}
                }
            }
        }
        Ok(progress)
    }

    async fn is_lost(&mut self, step: &Step) -> Result<bool, H::Error> {
        self.host.tell(Notice::Step(step))?;
        let node = step.node.as_deref().unwrap_or_default();
        let Reply::Lost(names) = self.host.ask(Question::Server(node)).await? else {
            return Ok(false);
        };
        self.host.journal().declared_lost.extend(names);
        Ok(true)
    }

    async fn perform(&mut self, step: &Step) -> Result<Progress, H::Error> {
        self.host.tell(Notice::Step(step))?;
        if step.destructive {
            self.host.ask(Question::Agreement).await?;
        }
        self.host.save_journal()?;
        let completion = match &step.task {
            Some(Task::Run(invocation)) => self.host.run(invocation).await?,
            Some(Task::Request(request)) => {
                let patience = Duration::from_secs(step.repeat_seconds);
                self.host.send(request, patience).await?
            }
            Some(Task::AwaitCopy(directory)) => self.await_person(step, Some(directory)).await?,
            // With both options, the user has said that the server will never return.
            None if step.action == Action::FenceNode && self.options.has_agreed => Completion::Done,
            Some(Task::Accept(_)) | None => self.await_person(step, None).await?,
        };
        match completion {
            Completion::Failed(reason) if step.repeat_seconds == 0 => {
                Err(RecoveryError::FailedStep(reason).into())
            }
            Completion::Failed(reason) => {
                self.host.tell(Notice::FailedStep(&reason))?;
                Ok(Progress::Failed)
            }
            Completion::Done => {
                self.host.journal().end_step(step);
                self.host.save_journal()?;
                self.host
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
    ) -> Result<Completion, H::Error> {
        self.host
            .journal()
            .add_replacement(step, &self.options.lost);
        self.host.save_journal()?;
        self.host.ask(Question::Completion { directory }).await?;
        Ok(Completion::Done)
    }
}

/// Whether a decision asks if something has lasted.
fn is_about_time(step: &Step) -> bool {
    step.answers
        .iter()
        .any(|answer| answer.kind == AnswerKind::Lasts)
}
