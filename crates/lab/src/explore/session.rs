//! A running exploration: draws and runs random drills until its time is over, and reduces the failures.

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Instant;
use std::{fs, io};

use fastrand::Rng;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use lifeboat_harness::ServerBinary;

use super::Mode;
use super::compare_versions::advance_comparison;
use super::exploration::{Exploration, ExplorationError};
use super::finding::{ExploredDefect, Failure, Rate};
use super::reduce::Reduction;
use super::repeat::{advance, measure};
use super::schedule::Schedule;
use super::short_timers::ShortTimerServers;
use super::trial::{Trial, TrialRunner};
use crate::scheduler::Permit;
use lifeboat_drill::internal::drill::DrillError;
use lifeboat_drill::internal::scenario::{Catalog, Source};

/// How many failures are reduced at once. Each has about two runs at a time.
const REDUCING: usize = 16;
/// Intermittent failures and variants of known defects are deferred while that many reductions run. New random drills find
/// more in the same time.
const DEFER_FROM: usize = 8;
/// One in that many drills with faults uses servers with short raft timers.
const SHORT_TIMER_SHARE: u8 = 8;

/// Receives the progress of an exploration.
pub trait ExploreListener {
    /// A run ended, or a failure was reduced.
    fn progress(&self, found: &Exploration, reducing: &[Reduction]);
    fn note(&self, text: &str);
}

#[derive(Debug, thiserror::Error)]
pub enum ExploreError {
    #[error(transparent)]
    Exploration(#[from] ExplorationError),
    #[error(transparent)]
    Drill(#[from] DrillError),
}

/// What an exploration does.
#[derive(Debug, Clone, Copy)]
pub struct Extent {
    pub until: Instant,
    /// The number of random drills. If it is set, failures are reduced after the last one has begun.
    pub drills: Option<usize>,
    /// Whether to reduce failures that built-in drills explain, too.
    pub reduce_known: bool,
}

/// A running exploration.
#[derive(Debug)]
pub struct Session {
    directory: PathBuf,
    pub found: Exploration,
    /// The running reductions, as they were before their current runs.
    reducing: Vec<Reduction>,
}

/// The end of a task.
enum Finished<'a> {
    /// A random drill has its resources.
    Admitted(Schedule, &'a ServerBinary, Permit<'a>),
    Explored(Schedule, Box<Trial>),
    /// The planned runs of a reduction ended.
    Advanced(Reduction),
    /// How often a known defect, with this name, shows on the server of a failure that it may explain.
    Compared(Reduction, String, Rate),
}

type Task<'a> = Pin<Box<dyn Future<Output = Result<Finished<'a>, DrillError>> + 'a>>;

impl Session {
    /// Opens the exploration in a directory, or starts a new one.
    ///
    /// # Errors
    /// If its file can't be read, or has another mode.
    pub fn open(directory: &Path, seed: Option<u64>, mode: Mode) -> Result<Self, ExplorationError> {
        let io_error = |source| ExplorationError::Io {
            path: directory.to_owned(),
            source,
        };
        fs::create_dir_all(directory).map_err(io_error)?;
        let found = match Exploration::read(directory) {
            Err(ExplorationError::Io { source, .. })
                if source.kind() == io::ErrorKind::NotFound =>
            {
                Exploration::new(seed.unwrap_or_else(|| fastrand::u64(..)), mode)
            }
            found => found?,
        };
        if found.mode != mode {
            return Err(ExplorationError::OtherMode {
                mode: found.mode.name(),
                path: directory.to_owned(),
            });
        }
        Ok(Self {
            directory: directory.to_owned(),
            found,
            reducing: Vec::new(),
        })
    }

    /// Runs random drills, and reduces failures. Reductions that run when the time is over are completed. Dropping
    /// the future stops all servers; [`Session::suspend`] then keeps the progress.
    ///
    /// # Errors
    /// If a run or the state can't be recorded.
    pub async fn run(
        &mut self,
        runner: &TrialRunner,
        servers: &[ServerBinary],
        catalog: &Catalog,
        extent: Extent,
        listener: &dyn ExploreListener,
    ) -> Result<(), ExploreError> {
        let directory = runner.create_directory("servers")?;
        let copies = ShortTimerServers::create(directory, servers).await;
        let known = (!extent.reduce_known).then_some(catalog);
        known.inspect(|drills| self.found.count_known_waiting(drills));
        let mut tasks: FuturesUnordered<Task<'_>> = FuturesUnordered::new();
        // Only one random drill waits for resources, so that no queue of them remains when the time is over.
        let (mut exploring, mut is_admitting) = (0, false);
        // The failures that were being reduced when there was still time.
        let mut to_complete: Vec<Schedule> = Vec::new();
        loop {
            let has_time = Instant::now() < extent.until;
            let has_drawn = self.has_drawn(extent.drills, exploring);
            if has_time && !has_drawn && !is_admitting {
                tasks.push(self.draw(runner, servers, &copies));
                is_admitting = true;
            }
            let may_reduce = extent.drills.is_none() || has_drawn;
            while may_reduce && self.reducing.len() < REDUCING {
                let with_deferred = has_drawn || self.reducing.len() < DEFER_FROM;
                let may_run = |one: &Reduction, is_deferred: bool| {
                    (with_deferred || !is_deferred)
                        && (has_time || to_complete.contains(&one.original.schedule))
                };
                let Some((reduction, server)) = self.next_reduction(servers, may_run) else {
                    break;
                };
                self.reducing.push(reduction.clone());
                let known = self.found.unmeasured(reduction.simplest()).cloned();
                tasks.push(Box::pin(examine(runner, server, reduction, known)));
            }
            if has_time {
                let running = self.reducing.iter();
                to_complete = running.map(|one| one.original.schedule.clone()).collect();
            }
            let Some(finished) = tasks.next().await else {
                return self.compare_servers(runner, servers, listener).await;
            };
            match finished? {
                Finished::Admitted(schedule, server, permit) => {
                    tasks.push(Box::pin(explore(runner, server, schedule, permit)));
                    (exploring, is_admitting) = (exploring + 1, false);
                    continue;
                }
                Finished::Explored(schedule, trial) => {
                    exploring -= 1;
                    self.add_trial(&schedule, *trial, known, listener);
                }
                Finished::Advanced(reduction) => {
                    self.end_turn(&reduction);
                    if let Some(defect) = self.found.add_reduction(reduction, catalog).cloned() {
                        self.save_scenario(&defect)?;
                        listener.note(&defect.to_string());
                    }
                }
                Finished::Compared(reduction, defect, rate) => {
                    self.end_turn(&reduction);
                    self.found
                        .add_rate(&defect, reduction.original.server.clone(), rate);
                    self.found.enqueue(reduction);
                }
            }
            self.found.save(&self.directory, &self.reducing)?;
            listener.progress(&self.found, &self.reducing);
        }
    }

    /// Lets the reductions of a cancelled [`Session::run`] wait again, and saves the state.
    ///
    /// # Errors
    /// If the state can't be saved.
    pub fn suspend(&mut self) -> Result<(), ExplorationError> {
        self.found.waiting.extend(self.reducing.drain(..));
        self.found.save(&self.directory, &[])
    }

    fn end_turn(&mut self, reduction: &Reduction) {
        let schedule = &reduction.original.schedule;
        self.reducing
            .retain(|one| one.original.schedule != *schedule);
    }

    /// Writes the scenario file of a defect, and returns its content.
    ///
    /// # Errors
    /// If the file can't be written, or the schedule was changed by hand.
    pub fn save_scenario(&self, defect: &ExploredDefect) -> Result<Source, ExploreError> {
        let scenario = defect.scenario().map_err(DrillError::from)?;
        let path = self.directory.join(&scenario.path);
        fs::write(&path, &scenario.text).map_err(|source| ExplorationError::Io { path, source })?;
        Ok(scenario)
    }

    /// Whether a number of random drills has run, or is running.
    fn has_drawn(&self, drills: Option<usize>, exploring: usize) -> bool {
        drills.is_some_and(|drills| self.found.own_runs + exploring >= drills)
    }

    /// Draws the next random drill. The server versions take turns.
    fn draw<'a>(
        &mut self,
        runner: &'a TrialRunner,
        servers: &'a [ServerBinary],
        copies: &'a ShortTimerServers,
    ) -> Task<'a> {
        let number = self.found.next;
        self.found.next += 1;
        // Other seeds, also adjacent ones, lead to other drills.
        let mut random = Rng::with_seed(self.found.seed ^ number.rotate_left(32));
        let index = usize::try_from(number).unwrap_or_default() % servers.len().max(1);
        let newer = servers.get(index + 1);
        let newer = newer.map(|server| server.version.clone());
        let has_short_timers =
            self.found.mode != Mode::NoFaults && random.u8(..SHORT_TIMER_SHARE) == 0;
        let copy = copies.get(&servers[index]).filter(|_| has_short_timers);
        let server = copy.unwrap_or(&servers[index]);
        let schedule = Schedule::draw(random.fork(), self.found.mode, newer);
        Box::pin(async move {
            let permit = runner.admit(&schedule).await?;
            Ok(Finished::Admitted(schedule, server, permit))
        })
    }

    /// Takes the reduction that is closest to its end, and differs most from the running ones. The second argument of
    /// `may_run` is whether it is deferred.
    fn next_reduction<'a>(
        &mut self,
        servers: &'a [ServerBinary],
        may_run: impl Fn(&Reduction, bool) -> bool,
    ) -> Option<(Reduction, &'a ServerBinary)> {
        let running = || self.reducing.iter().map(Reduction::simplest);
        let waiting = self.found.waiting.iter().enumerate();
        let possible = waiting.filter_map(|(index, reduction)| {
            let failure = reduction.simplest();
            // Failures of other server versions, which were merged, are never reduced here.
            let mut servers = servers.iter();
            let server = servers.find(|server| server.version.to_string() == failure.server)?;
            // The result of that reduction will probably explain this failure.
            if running().any(|other| failure.contains(other)) {
                return None;
            }
            let similar = || running().filter(|other| failure.resembles(other));
            // One measurement of a known defect can explain many failures of its server.
            let is_deferred = if self.found.unmeasured(failure).is_some() {
                similar().any(|other| other.server == failure.server)
            } else {
                reduction.is_intermittent() || self.found.resembles_known(failure)
            };
            let priority = (is_deferred, failure.schedule.parts() + similar().count());
            may_run(reduction, is_deferred).then_some((priority, index, server))
        });
        let (_, index, server) = possible.min_by_key(|(priority, ..)| *priority)?;
        Some((self.found.waiting.remove(index)?, server))
    }

    /// Adds a run. `known` has the drills that can explain its failure.
    fn add_trial(
        &mut self,
        schedule: &Schedule,
        trial: Trial,
        known: Option<&Catalog>,
        listener: &dyn ExploreListener,
    ) {
        let server = trial.record.server.clone();
        let tally = self.found.tallies.entry(server).or_default();
        tally.runs += 1;
        self.found.own_runs += 1;
        if trial.defects.is_empty() {
            if let Some(reason) = trial.inconclusive_reason() {
                tally.inconclusive += 1;
                if self.found.inconclusive.add(reason, &trial.record.artifacts) {
                    trial.artifacts.keep();
                }
            }
            return;
        }
        tally.failed += 1;
        let failure = Failure::of_random_drill(schedule, &trial);
        if known.is_some_and(|drills| self.found.count_known(&failure, drills)) {
            return;
        }
        let text = failure.to_string();
        if self.found.add_failure(failure) {
            trial.artifacts.keep();
            listener.note(&text);
        }
    }

    /// Compares the new defects on all versions, and saves each measurement.
    async fn compare_servers(
        &mut self,
        runner: &TrialRunner,
        servers: &[ServerBinary],
        listener: &dyn ExploreListener,
    ) -> Result<(), ExploreError> {
        let advance = async |index: usize, mut defect: ExploredDefect| {
            let continues = advance_comparison(runner, servers, &mut defect).await?;
            Ok::<_, DrillError>((index, defect, continues))
        };
        let defects = self.found.defects.iter().cloned().enumerate();
        let new = defects.filter(|(_, defect)| defect.is_new());
        let mut measuring: FuturesUnordered<_> =
            new.map(|(index, defect)| advance(index, defect)).collect();
        if !measuring.is_empty() {
            listener.note("measuring how often new defects show on each version");
        }
        while let Some(measured) = measuring.next().await {
            let (index, defect, continues) = measured?;
            if continues {
                measuring.push(advance(index, defect.clone()));
            }
            self.found.defects[index] = defect;
            self.found.save(&self.directory, &[])?;
        }
        Ok(())
    }
}

/// Runs a random drill.
async fn explore<'a>(
    runner: &TrialRunner,
    server: &ServerBinary,
    schedule: Schedule,
    permit: Permit<'_>,
) -> Result<Finished<'a>, DrillError> {
    let trial = runner.explore(&schedule, server, permit).await?;
    Ok(Finished::Explored(schedule, Box::new(trial)))
}

/// Continues a reduction, or measures a `known` defect that may explain its failure. That takes fewer runs.
async fn examine<'a>(
    runner: &TrialRunner,
    server: &ServerBinary,
    mut reduction: Reduction,
    known: Option<ExploredDefect>,
) -> Result<Finished<'a>, DrillError> {
    if let Some(defect) = known {
        let rate = measure(runner, server, &defect.failure).await?;
        return Ok(Finished::Compared(reduction, defect.name, rate));
    }
    advance(runner, server, &mut reduction).await?;
    Ok(Finished::Advanced(reduction))
}
