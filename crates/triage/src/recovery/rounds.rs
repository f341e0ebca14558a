//! The loop of a recovery: a triage, then what it calls for, until nothing is left to do.

use std::time::{Duration, Instant};

use super::agenda::{Acceptance, Stage, StreamWork, next_stage};
use super::host::{FailedTriage, Host, Notice, Question, RecoveryError, RecoveryOptions};
use super::server_steps::{Progress, ServerRepairs};
use crate::result::{Action, Step, Triage};

const TRIAGE_PAUSE: Duration = Duration::from_secs(2);
/// The most plans in a row whose steps fail, or are the same.
const MAX_FRUITLESS_PLANS: u32 = 3;
/// A further plan for the streams takes a further backup or consumer, or a new loss.
const MAX_STREAM_PLANS: u32 = 4;

/// Why a recovery has ended after its last triage.
#[derive(Debug)]
pub enum Ending {
    Done,
    /// What is left needs time, or a decision of the user.
    Undecided,
    /// A dry run would begin with the servers.
    BeforeSteps,
    /// A dry run would plan this work.
    BeforeStreams(Vec<StreamWork>),
}

struct Recovery<'a, H> {
    host: &'a mut H,
    options: &'a RecoveryOptions,
    last_change: Instant,
    /// The action and the server of each step in the last plan for the servers.
    last_steps: Vec<(Action, Option<String>)>,
    fruitless_plans: u32,
    stream_plans: u32,
    /// Comparing the copies takes most of a triage's time, so it waits until nothing else is left to do.
    is_preliminary: bool,
}

/// Repairs the servers step by step, and then all damaged streams by one plan. Returns the last triage.
pub async fn recover<H: Host>(
    host: &mut H,
    options: &RecoveryOptions,
) -> Result<(Triage, Ending), H::Error> {
    let mut recovery = Recovery {
        host,
        options,
        last_change: Instant::now(),
        last_steps: Vec::new(),
        fruitless_plans: 0,
        stream_plans: 0,
        is_preliminary: !options.is_dry_run,
    };
    loop {
        let triage = Box::pin(recovery.examine()).await?;
        if let Some(ending) = Box::pin(recovery.act_on(&triage)).await? {
            return Ok((triage, ending));
        }
    }
}

impl<H: Host> Recovery<'_, H> {
    /// A person can start servers if none responds, and can have declared a running server lost.
    async fn examine(&mut self) -> Result<Triage, H::Error> {
        let can_ask = self.options.is_attended && !self.options.is_dry_run;
        loop {
            let has_answers = !self.host.journal().declared_lost.is_empty();
            match self.host.examine(self.is_preliminary).await {
                Ok(triage) => return Ok(triage),
                Err(FailedTriage::InvalidOptions(error)) if has_answers => {
                    self.host.journal().declared_lost.clear();
                    self.host.tell(Notice::WithdrawnAnswers(&error))?;
                }
                Err(FailedTriage::NoServer(error)) if can_ask => {
                    self.host.tell(Notice::NoServer(&error))?;
                    self.host
                        .ask(Question::Completion { directory: None })
                        .await?;
                    self.last_change = Instant::now();
                }
                Err(
                    FailedTriage::InvalidOptions(error)
                    | FailedTriage::NoServer(error)
                    | FailedTriage::Other(error),
                ) => return Err(error),
            }
        }
    }

    /// Returns nothing if another triage has to follow.
    async fn act_on(&mut self, triage: &Triage) -> Result<Option<Ending>, H::Error> {
        let is_dry_run = self.options.is_dry_run;
        let journal = self.host.journal();
        journal.add_triage(triage);
        match next_stage(triage, journal, self.last_change.elapsed()) {
            Stage::Done | Stage::Undecided if self.is_preliminary => self.is_preliminary = false,
            Stage::Done => return Ok(Some(Ending::Done)),
            Stage::Streams(work) if is_dry_run => return Ok(Some(Ending::BeforeStreams(work))),
            Stage::Streams(work) if self.stream_plans < MAX_STREAM_PLANS => {
                self.stream_plans += 1;
                Box::pin(self.host.repair_streams(triage, &work)).await?;
                self.last_change = Instant::now();
            }
            Stage::Streams(_) | Stage::Undecided => return Ok(Some(Ending::Undecided)),
            Stage::Servers(_) | Stage::Accept(_) | Stage::Wait(_) if is_dry_run => {
                return Ok(Some(Ending::BeforeSteps));
            }
            Stage::Servers(steps) => return Box::pin(self.repair_servers(triage, steps)).await,
            Stage::Accept(acceptance) => Box::pin(self.accept(acceptance)).await?,
            Stage::Wait(remaining) => self.wait(remaining).await?,
        }
        Ok(None)
    }

    async fn repair_servers(
        &mut self,
        triage: &Triage,
        steps: Vec<Step>,
    ) -> Result<Option<Ending>, H::Error> {
        let purposes: Vec<_> = steps
            .iter()
            .map(|step| (step.action, step.node.clone()))
            .collect();
        let is_new = purposes != self.last_steps;
        self.last_steps = purposes;
        if is_new {
            self.host.tell(Notice::Situation(triage))?;
        }
        let mut repairs = ServerRepairs {
            host: &mut *self.host,
            options: self.options,
            unchanged: self.last_change.elapsed(),
        };
        match repairs.follow(steps).await? {
            Progress::Waiting(remaining) => return self.wait(remaining).await.map(|()| None),
            Progress::Undecided => return Ok(Some(Ending::Undecided)),
            // A person who is asked again can change something.
            Progress::Answered => self.fruitless_plans = 0,
            Progress::Changed if is_new => self.fruitless_plans = 0,
            Progress::Changed | Progress::Failed => self.fruitless_plans += 1,
        }
        if self.fruitless_plans >= MAX_FRUITLESS_PLANS {
            return Err(RecoveryError::FruitlessPlans(MAX_FRUITLESS_PLANS).into());
        }
        self.last_change = Instant::now();
        self.host.pause(TRIAGE_PAUSE).await?;
        Ok(None)
    }

    async fn wait(&self, remaining: Duration) -> Result<(), H::Error> {
        self.host.tell(Notice::Waiting(remaining))?;
        self.host.pause(TRIAGE_PAUSE).await
    }

    /// Records what the plan has called gone or repeated, so that later triages are quiet.
    async fn accept(&mut self, acceptance: Acceptance) -> Result<(), H::Error> {
        self.host.accept(&acceptance.names).await?;
        let journal = self.host.journal();
        journal.accepted.extend(acceptance.dismissals);
        for label in acceptance.labels {
            journal.streams.entry(label).or_default().is_accepted = true;
        }
        self.host.save_journal()
    }
}
