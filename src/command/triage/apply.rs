//! `triage --apply`: repairs the servers step by step, and then all damaged streams by one plan.

use std::time::{Duration, Instant};

use glob::Pattern;

use super::examine::{Knowledge, connect, examine};
use super::journal_file::{FILE, JournalFile};
use super::operator::{Operator, Reply, stopped};
use super::saved_backups::find_saved_logins;
use super::saved_streams;
use super::server_steps::{Progress, ServerRepairs};
use super::stream_repairs::StreamRepairs;
use crate::cli::Triage as Arguments;
use crate::command::accept::{Recorder, record};
use crate::command::conclusion::Conclusion;
use crate::command::saved::Sources;
use crate::command::target::{SystemTarget, Target};
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::recovery::RecoveryReport;
use crate::report::{brief_triage_text, situation_text, triage_text};
use crate::ui;
use lifeboat_triage::internal::recovery::{Acceptance, Stage, next_stage};
use lifeboat_triage::internal::{Action, Step, Triage};

const TRIAGE_PAUSE: Duration = Duration::from_secs(2);
/// The most plans in a row whose steps fail, or are the same.
const MAX_FRUITLESS_PLANS: u32 = 3;
/// A further plan for the streams takes a further backup or consumer, or a new loss.
const MAX_STREAM_PLANS: u32 = 4;

struct Recovery {
    arguments: Arguments,
    operator: Operator,
    file: JournalFile,
    report: RecoveryReport,
    last_change: Instant,
    /// The action and the server of each step in the last plan for the servers.
    last_steps: Vec<(Action, Option<String>)>,
    fruitless_plans: u32,
    stream_plans: u32,
    /// Comparing the copies takes most of a triage's time, so it waits until nothing else is left to do.
    is_preliminary: bool,
}

pub(crate) async fn run(arguments: Arguments) -> Outcome {
    let operator = Operator::new(&arguments);
    let interrupted = JournalFile::read(&arguments)?;
    if let Some(file) = &interrupted {
        let minutes = file.elapsed().as_secs() / 60;
        operator.tell(&format!(
            "Continuing the recovery in {FILE}, which began {minutes} min ago."
        ))?;
    }
    let mut recovery = Recovery {
        operator,
        file: interrupted.unwrap_or_else(|| JournalFile::begin(&arguments)),
        is_preliminary: !arguments.dry_run,
        arguments,
        report: RecoveryReport::default(),
        last_change: Instant::now(),
        last_steps: Vec::new(),
        fruitless_plans: 0,
        stream_plans: 0,
    };
    let outcome = Box::pin(recovery.run()).await;
    let Recovery {
        arguments,
        operator,
        file,
        report,
        ..
    } = &recovery;
    if let Err(failure) = saved_streams::encrypt(arguments, &file.journal.saved_streams).await {
        ui::status(&format!(
            "warning: replaced streams may stay unencrypted: {failure}"
        ));
    }
    if arguments.json {
        let error = outcome.as_ref().err().map(Failure::to_string);
        let is_recovered = error.is_none() && !arguments.dry_run;
        let result = report.json(
            &file.journal,
            is_recovered,
            error.as_deref(),
            file.elapsed(),
        );
        ui::print(&serde_json::to_string_pretty(&result)?)?;
    } else if let Some(table) = report.table().filter(|_| JournalFile::exists()) {
        // A recovery that has ended has printed its table, and removed its journal.
        operator.tell(&format!("\n{table}"))?;
    }
    outcome.map_err(|failure| {
        if !JournalFile::exists() || arguments.dry_run {
            return failure;
        }
        let text = format!("{failure}; the same command continues the recovery, in this directory");
        Failure::new(failure.exit, text)
    })
}

impl Recovery {
    async fn run(&mut self) -> Outcome {
        saved_streams::decrypt(&self.arguments, &self.file.journal.saved_streams)?;
        loop {
            let triage = Box::pin(self.examine()).await?;
            if let Some(connect) =
                Box::pin(find_saved_logins(&self.arguments.connect, &triage)).await
            {
                self.arguments.connect = connect;
                continue;
            }
            self.file.journal.add_triage(&triage);
            self.report.triage = Some(triage.clone());
            match next_stage(&triage, &self.file.journal, self.last_change.elapsed()) {
                Stage::Done | Stage::Undecided if self.is_preliminary => {
                    self.is_preliminary = false
                }
                Stage::Done => return Box::pin(self.finish(&triage)).await,
                Stage::Streams(work) if self.stream_plans < MAX_STREAM_PLANS => {
                    self.stream_plans += 1;
                    let mut repairs = StreamRepairs {
                        arguments: &self.arguments,
                        operator: &self.operator,
                        file: &mut self.file,
                        report: &mut self.report,
                        triage: &triage,
                    };
                    if self.arguments.dry_run {
                        return Box::pin(repairs.preview(&work)).await;
                    }
                    Box::pin(repairs.carry_out(&work)).await?;
                    self.last_change = Instant::now();
                }
                Stage::Servers(_) | Stage::Accept(_) | Stage::Wait(_) if self.arguments.dry_run => {
                    self.operator.tell(&triage_text(&triage, ui::detail()))?;
                    return Ok(Conclusion::new(
                        &triage.findings,
                        &self.arguments.allow.allowances(),
                    )
                    .exit());
                }
                Stage::Servers(steps) => Box::pin(self.repair_servers(&triage, steps)).await?,
                Stage::Accept(acceptance) => Box::pin(self.accept(acceptance)).await?,
                Stage::Wait(remaining) => self.wait(remaining).await?,
                Stage::Streams(_) | Stage::Undecided => return Err(self.give_up(&triage)),
            }
        }
    }

    /// A person can start servers if none responds, and can have declared a running server lost.
    async fn examine(&mut self) -> Result<Triage, Failure> {
        loop {
            let knowledge = Knowledge {
                is_preliminary: self.is_preliminary,
                ..Knowledge::of(&self.arguments).with(&self.file.journal)
            };
            let failure = match self
                .operator
                .unless_stopped(examine(&self.arguments, knowledge))
                .await
            {
                Ok(triage) => return Ok(triage),
                Err(failure) => failure,
            };
            let declared_lost = &mut self.file.journal.declared_lost;
            if failure.exit == Exit::Usage && !declared_lost.is_empty() {
                declared_lost.clear();
                ui::status(&format!("warning: {failure}"));
            } else if failure.exit == Exit::NotReady
                && self.operator.is_present
                && !self.arguments.dry_run
            {
                self.operator.tell(&format!("\n{failure}."))?;
                if self.operator.await_completion(None).await? == Reply::Stop {
                    return Err(stopped());
                }
                self.last_change = Instant::now();
            } else {
                return Err(failure);
            }
        }
    }

    async fn repair_servers(&mut self, triage: &Triage, steps: Vec<Step>) -> Result<(), Failure> {
        let purposes: Vec<_> = steps
            .iter()
            .map(|step| (step.action, step.node.clone()))
            .collect();
        let is_new = purposes != self.last_steps;
        self.last_steps = purposes;
        if is_new {
            self.operator
                .tell(&format!("\n{}", situation_text(triage, ui::detail())))?;
        }
        let mut repairs = ServerRepairs {
            arguments: &self.arguments,
            operator: &self.operator,
            file: &mut self.file,
            unchanged: self.last_change.elapsed(),
        };
        match repairs.follow(steps).await? {
            Progress::Waiting(remaining) => return self.wait(remaining).await,
            Progress::Undecided => return Err(self.give_up(triage)),
            // A person who is asked again can change something.
            Progress::Answered => self.fruitless_plans = 0,
            Progress::Changed if is_new => self.fruitless_plans = 0,
            Progress::Changed | Progress::Failed => self.fruitless_plans += 1,
        }
        if self.fruitless_plans >= MAX_FRUITLESS_PLANS {
            let reason = format!(
                "{MAX_FRUITLESS_PLANS} plans in a row have changed nothing; read the lines above"
            );
            return Err(Failure::new(Exit::Failed, reason));
        }
        self.last_change = Instant::now();
        self.operator.pause(TRIAGE_PAUSE).await
    }

    async fn wait(&self, remaining: Duration) -> Result<(), Failure> {
        ui::status(&format!(
            "waiting for the servers, for up to {} s more",
            remaining.as_secs()
        ));
        self.operator.pause(TRIAGE_PAUSE).await
    }

    /// Records what the plan has called gone or repeated, so that later triages are quiet.
    async fn accept(&mut self, acceptance: Acceptance) -> Result<(), Failure> {
        let Knowledge { backups, .. } = Knowledge::of(&self.arguments).with(&self.file.journal);
        let names: Vec<_> = acceptance
            .names
            .iter()
            .flat_map(|name| Pattern::new(name))
            .collect();
        if let Some(sources) =
            Sources::new(&backups, &self.arguments.repo, true).filter(|_| !names.is_empty())
        {
            let recording = async {
                let (system, logins) = connect(&self.arguments).await?;
                let target = Target::System(SystemTarget { system, logins });
                record(&target, sources, &mut Recorder::new(&names, &backups)).await
            };
            self.operator.unless_stopped(recording).await?;
        }
        let journal = &mut self.file.journal;
        journal.accepted.extend(acceptance.dismissals);
        for label in acceptance.labels {
            journal.streams.entry(label).or_default().is_accepted = true;
        }
        self.file.save()
    }

    fn give_up(&self, triage: &Triage) -> Failure {
        if let Err(failure) = self
            .operator
            .tell(&format!("\n{}", triage_text(triage, ui::detail())))
        {
            return failure;
        }
        let reason = "the recovery is not finished, because it needs time or your decision";
        Failure::new(Exit::Inconclusive, reason)
    }

    async fn finish(&mut self, triage: &Triage) -> Outcome {
        if JournalFile::exists() && !self.arguments.dry_run {
            // No count needs the replaced streams any more.
            let directories = std::mem::take(&mut self.file.journal.saved_streams);
            saved_streams::encrypt(&self.arguments, &directories).await?;
            let text = self
                .report
                .text(&self.file.journal, triage, self.file.elapsed());
            self.operator.tell(&format!("\n{text}"))?;
            JournalFile::remove()?;
        } else {
            self.operator.tell(&brief_triage_text(triage))?;
        }

        let allowances = self.arguments.allow.allowances();
        let exit = Conclusion::new(&triage.findings, &allowances).exit();
        if exit != Exit::Done {
            return Err(Failure::new(
                exit,
                "a check that could reveal a loss has not run",
            ));
        }
        Ok(Conclusion::new(&self.report.all_findings(&self.file.journal), &allowances).exit())
    }
}
