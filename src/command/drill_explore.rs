//! `drill explore`

use std::fs;
use std::time::Instant;

use super::drill_matrix::{find_servers, versions};
use super::{Failure, Outcome};
use crate::cli::DrillExplore;
use crate::drill::ResourcePool;
use crate::exit::Exit;
use crate::explore::{ExplorationError, ExploreError, Extent, Mode, Session, TrialRunner};
use crate::report::{defect_draft, exploration_text};
use crate::scenario::Catalog;
use crate::ui::{self, ExplorationProgress};

const RUNS: &str = "runs";

pub(super) async fn run(options: DrillExplore) -> Outcome {
    let mode: Mode = options
        .mode
        .parse()
        .map_err(|text: String| Failure::new(Exit::Usage, text))?;
    let versions = versions(&options.server_version)?;
    let servers = find_servers(&versions, options.offline).await?;
    let servers: Vec<_> = servers.into_values().collect();
    let catalog = Catalog::built_in()?;
    let mut session = Session::open(&options.out, options.seed, mode)?;
    for directory in &options.merge {
        session.found.merge(directory)?;
    }
    ui::status(&format!("seed {}", session.found.seed));
    let runner = TrialRunner {
        mode,
        artifacts: options.out.join(RUNS),
        offline: options.offline,
        pool: ResourcePool::for_random_drills(options.jobs.map(usize::from)),
    };
    let progress = ExplorationProgress::new(ui::can_draw(options.no_progress));
    let extent = Extent {
        until: Instant::now() + options.time,
        drills: options.drills,
        reduce_known: options.reduce_known,
    };
    let running = session.run(&runner, &servers, &catalog, extent, &progress);
    running.await?;
    drop(progress);
    for defect in &session.found.defects {
        let source = session.save_scenario(defect)?;
        let path = options.out.join(&source.path);
        fs::write(path.with_extension("md"), defect_draft(defect, &source))?;
    }
    ui::print(&exploration_text(&session.found, &options.out))?;
    Ok(if session.found.defects.is_empty() {
        Exit::Done
    } else {
        Exit::Failed
    })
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
