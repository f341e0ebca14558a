//! Connects a recovery to the terminal, the logins and the backups of this command.

use std::time::Duration;

use glob::Pattern;

use super::examine::{Knowledge, connect, examine};
use super::journal_file::JournalFile;
use super::operator::Operator;
use super::saved_backups::find_saved_logins;
use super::stream_repairs::StreamRepairs;
use super::tasks::Runner;
use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::command::accept::{Recorder, record};
use crate::command::saved::Sources;
use crate::command::target::{SystemTarget, Target};
use crate::exit::Exit;
use crate::report::recovery::RecoveryReport;
use crate::report::{situation_text, step_text};
use crate::ui;
use lifeboat_triage::internal::recovery::{
    Completion, FailedTriage, Host, Journal, Notice, Question, Reply, StreamWork,
};
use lifeboat_triage::internal::{Invocation, MetaRequest, Triage};

pub(super) struct CommandHost {
    pub(super) arguments: Arguments,
    pub(super) operator: Operator,
    pub(super) file: JournalFile,
    pub(super) report: RecoveryReport,
}

impl CommandHost {
    pub(super) fn stream_repairs<'a>(&'a mut self, triage: &'a Triage) -> StreamRepairs<'a> {
        StreamRepairs {
            arguments: &self.arguments,
            operator: &self.operator,
            file: &mut self.file,
            report: &mut self.report,
            triage,
        }
    }

    fn runner(&self) -> Runner<'_> {
        Runner {
            arguments: &self.arguments,
            operator: &self.operator,
        }
    }

    fn knowledge(&self) -> Knowledge {
        Knowledge::of(&self.arguments).with(&self.file.journal)
    }
}

impl Host for CommandHost {
    type Error = Failure;

    fn journal(&mut self) -> &mut Journal {
        &mut self.file.journal
    }

    fn save_journal(&self) -> Result<(), Failure> {
        self.file.save()
    }

    async fn examine(&mut self, is_preliminary: bool) -> Result<Triage, FailedTriage<Failure>> {
        loop {
            let knowledge = Knowledge {
                is_preliminary,
                ..self.knowledge()
            };
            let examination = self
                .operator
                .unless_stopped(examine(&self.arguments, knowledge));
            let triage = examination.await.map_err(classify)?;
            if let Some(connect) =
                Box::pin(find_saved_logins(&self.arguments.connect, &triage)).await
            {
                self.arguments.connect = connect;
            } else {
                self.report.triage = Some(triage.clone());
                return Ok(triage);
            }
        }
    }

    fn tell(&self, notice: Notice<'_>) -> Result<(), Failure> {
        match notice {
            Notice::Situation(triage) => {
                let text = situation_text(triage, ui::detail());
                self.operator.tell(&format!("\n{text}"))?;
            }
            Notice::Step(step) => {
                let text = step_text(&step.clone().without_manual_sentences());
                self.operator.tell(&format!("\n{text}"))?;
            }
            Notice::NoServer(failure) => self.operator.tell(&format!("\n{failure}."))?,
            Notice::Waiting(remaining) => ui::status(&format!(
                "waiting for the servers, for up to {} s more",
                remaining.as_secs()
            )),
            Notice::WithdrawnAnswers(failure) => ui::status(&format!("warning: {failure}")),
            Notice::FailedStep(reason) => ui::status(&format!("warning: {reason}; planning again")),
        }
        Ok(())
    }

    async fn ask(&self, question: Question<'_>) -> Result<Reply, Failure> {
        let operator = &self.operator;
        match question {
            Question::Agreement => {
                operator.get_agreement("this destructive step").await?;
                Ok(Reply::Yes)
            }
            Question::Completion { directory } => operator.await_completion(directory).await,
            Question::Server(node) => operator.ask_about_server(node).await,
            Question::Decision(step) => operator.decide(step).await,
        }
    }

    async fn pause(&self, time: Duration) -> Result<(), Failure> {
        self.operator.pause(time).await
    }

    async fn run(&self, invocation: &Invocation) -> Result<Completion, Failure> {
        self.runner().run(invocation).await
    }

    async fn send(&self, request: &MetaRequest, patience: Duration) -> Result<Completion, Failure> {
        self.runner().send(request, patience).await
    }

    async fn repair_streams(
        &mut self,
        triage: &Triage,
        work: &[StreamWork],
    ) -> Result<(), Failure> {
        self.stream_repairs(triage).carry_out(work).await
    }

    async fn accept(&self, names: &[String]) -> Result<(), Failure> {
        let backups = self.knowledge().backups;
        let names: Vec<_> = names.iter().flat_map(|name| Pattern::new(name)).collect();
        let sources = Sources::new(&backups, &self.arguments.repo, true);
        let Some(sources) = sources.filter(|_| !names.is_empty()) else {
            return Ok(());
        };
        let recording = async {
            let (system, logins) = connect(&self.arguments).await?;
            let target = Target::System(SystemTarget { system, logins });
            record(&target, sources, &mut Recorder::new(&names, &backups)).await
        };
        self.operator.unless_stopped(recording).await?;
        Ok(())
    }
}

fn classify(failure: Failure) -> FailedTriage<Failure> {
    if failure.exit == Exit::Usage {
        FailedTriage::InvalidOptions(failure)
    } else if failure.exit == Exit::NotReady {
        FailedTriage::NoServer(failure)
    } else {
        FailedTriage::Other(failure)
    }
}
