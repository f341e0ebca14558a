//! `drill explore`

use std::fs;
use std::future::pending;
use std::pin::pin;
use std::time::{Duration, Instant};

use lifeboat_engine::internal::backup::BackupError;
use lifeboat_harness::ServerBinary;
use lifeboat_wait::pause_for;

use super::matrix::{find_servers, versions};
use crate::cli::{DrillExplore, Reports};
use crate::command::interrupt::interruption;
use crate::command::output::print_result;
use crate::command::report_files::{ReportFiles, ReportTexts};
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{defect_draft, exploration_junit, exploration_markdown, exploration_text};
use crate::ui::{self, ExplorationProgress};
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::scenario::Catalog;
use lifeboat_lab::internal::explore::{
    Ending, ExplorationError, ExploreError, Extent, Mode, Request, Session, Summary, TrialRunner,
};
use lifeboat_lab::internal::scheduler::ResourcePool;

const RUNS: &str = "runs";
/// How long to draw drills without `--for` and `--time-limit`.
const DEFAULT_TIME: Duration = Duration::from_secs(30 * 60);
/// Longer times are the same in practice, and could overflow the clock.
const MAX_TIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// Explores, and reports what was found, however the exploration ends.
pub(crate) async fn run(options: DrillExplore) -> Outcome {
    let mut stopped = pin!(stop_signal(options.time_limit));
    let mode: Mode = options
        .mode
        .parse()
        .map_err(|text: String| Failure::new(Exit::Usage, text))?;
    let versions = versions(&options.server_version)?;
    let servers = tokio::select! {
        biased;
        ending = &mut stopped => Err(ending),
        found = find_servers(&versions, options.offline) => Ok(Vec::from_iter(found?.into_values())),
    };
    let mut session = Session::open(&options.out, options.seed, mode)?;
    for directory in &options.merge {
        session.found.merge(directory)?;
    }
    let reports = ReportFiles::create(&Reports {
        junit: options.junit.clone(),
        markdown: options.markdown.clone(),
        metrics: None,
    })?;
    ui::status(&format!("seed {}", session.found.seed));
    let ended = match servers {
        Ok(servers) => tokio::select! {
            biased;
            ending = stopped => Ok(ending),
            explored = explore(&mut session, &servers, &options) => explored.map(|()| Ending::Finished),
        },
        Err(ending) => Ok(ending),
    };
    // The result is also reported if the disk is full.
    let saved = save(&mut session, &options);
    let ended = ended.and_then(|ending| saved.map(|()| ending));
    let request = Request {
        directory: &options.out,
        versions: &versions,
        drills: options.drills,
        reduce_known: options.reduce_known,
    };
    let ending = *ended.as_ref().unwrap_or(&Ending::Error);
    let summary = Summary::new(&session.found, &request, ending);
    // The signal may also have ended the program that reads the output.
    let printed = print_result(options.json, || &summary, || exploration_text(&summary));
    let written = reports.write(|| ReportTexts {
        junit: exploration_junit(&summary),
        markdown: exploration_markdown(&summary),
        metrics: None,
    });
    if ended? == Ending::Interrupted {
        return written.and(Err(BackupError::Interrupted.into()));
    }
    printed.and(written)?;
    Ok(match summary.result {
        TestResult::Fail => Exit::Failed,
        TestResult::Inconclusive
            if options.time_limit.is_some() || !summary.unfinished_lines().is_empty() =>
        {
            Exit::Inconclusive
        }
        // Without a limit, the code means only that the requested work has found no defect.
        TestResult::Inconclusive | TestResult::Pass => Exit::Done,
    })
}

/// Waits for a signal or the end of the time limit.
fn stop_signal(limit: Option<Duration>) -> impl Future<Output = Ending> {
    let interrupted = interruption();
    let expired = async move {
        match limit {
            Some(limit) => pause_for(limit.min(MAX_TIME)).await,
            None => pending().await,
        }
    };
    async {
        tokio::select! {
            () = interrupted => Ending::Interrupted,
            () = expired => Ending::TimeLimit,
        }
    }
}

async fn explore(
    session: &mut Session,
    servers: &[ServerBinary],
    options: &DrillExplore,
) -> Result<(), Failure> {
    let catalog = Catalog::built_in()?;
    let runner = TrialRunner {
        mode: session.found.mode,
        artifacts: options.out.join(RUNS),
        offline: options.offline,
        pool: ResourcePool::for_random_drills(options.jobs.map(usize::from)),
    };
    let progress = ExplorationProgress::new(ui::can_draw(options.no_progress));
    let share_of_limit = options.time_limit.map(|limit| limit / 3 * 2);
    let time = options.time.or(share_of_limit).unwrap_or(DEFAULT_TIME);
    let extent = Extent {
        until: Instant::now() + time.min(MAX_TIME),
        drills: options.drills,
        reduce_known: options.reduce_known,
    };
    let running = session.run(&runner, servers, &catalog, extent, &progress);
    Ok(running.await?)
}

/// Saves the state, and the scenario and the draft of each defect.
fn save(session: &mut Session, options: &DrillExplore) -> Result<(), Failure> {
    session.suspend()?;
    for defect in &session.found.defects {
        let source = session.save_scenario(defect)?;
        let path = options.out.join(&source.path);
        fs::write(path.with_extension("md"), defect_draft(defect, &source))?;
    }
    Ok(())
}

impl From<ExplorationError> for Failure {
    fn from(error: ExplorationError) -> Self {
        let exit = match &error {
            ExplorationError::OtherMode { .. } | ExplorationError::Merged { .. } => Exit::Usage,
            ExplorationError::Io { .. } => Exit::Unexpected,
        };
        Self::new(exit, error)
    }
}

impl From<ExploreError> for Failure {
    fn from(error: ExploreError) -> Self {
        match error {
            ExploreError::Exploration(error) => error.into(),
            ExploreError::Drill(error) => Self::new(Exit::Unexpected, error),
        }
    }
}
