//! Runs the drills of an upgrade, and repeats those that leave a question.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use futures_util::future::{try_join, try_join_all};
use lifeboat_harness::Runtime;

use super::super::scenarios::Runner;
use super::plan::{Plan, PlannedDrill, PlannedStage};
use crate::cli::Qualify;
use crate::command::Failure;
use crate::report::Detail;
use crate::ui::{self, DrillProgress};
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::qualify::{Run, StageRuns};
use lifeboat_lab::internal::scheduler::ResourcePool;

/// How often a drill that does not pass runs on each side.
const ROUNDS: usize = 3;

struct Drills {
    runner: Runner,
    streams: BTreeSet<String>,
    requires_way_back: bool,
    planned: Cell<usize>,
    finished: Cell<usize>,
    /// The marks of the failures on the old version that one stage looks into. That is enough for all stages.
    old_failures: RefCell<BTreeSet<String>>,
}

pub(super) async fn run_drills(plan: &Plan, options: &Qualify) -> Result<Vec<StageRuns>, Failure> {
    let progress = DrillProgress::new(ui::can_draw(options.no_progress));
    let drills = Drills {
        runner: Runner {
            runtime: Runtime::Process,
            artifacts: options.out.join("runs"),
            seed: None,
            offline: options.offline,
            pool: ResourcePool::for_jobs(options.jobs.map(usize::from)),
            progress: progress.with_steps(ui::detail() == Detail::Full),
        },
        streams: plan.account.names(),
        requires_way_back: options.require_way_back,
        planned: Cell::default(),
        finished: Cell::default(),
        old_failures: RefCell::default(),
    };
    try_join_all(plan.stages.iter().map(|stage| drills.run_stage(stage))).await
}

impl Drills {
    async fn run_stage(&self, planned: &PlannedStage) -> Result<StageRuns, Failure> {
        // The control of a way back repeats what the other controls do.
        let controls = usize::from(!planned.stage.is_way_back());
        let (mut upgraded, mut control) = try_join(
            self.repeat(&planned.upgraded, 1),
            self.repeat(&planned.control, controls),
        )
        .await?;

        if upgraded[0].result != TestResult::Pass {
            // A way back that can't reject the upgrade is not worth minutes of further runs.
            let is_deciding = self.requires_way_back || !planned.stage.is_way_back();
            let repeats = if is_deciding { ROUNDS - 1 } else { 1 };
            let controls = if is_deciding { ROUNDS } else { 1 };
            let (more, more_controls) = try_join(
                self.repeat(&planned.upgraded, repeats),
                self.repeat(&planned.control, controls - control.len()),
            )
            .await?;
            upgraded.extend(more);
            control.extend(more_controls);
        }
        let mut afterwards = Vec::new();
        if self.claims_old_failure(&control) {
            let more_controls;
            (afterwards, more_controls) = try_join(
                self.repeat(&planned.afterwards, ROUNDS),
                self.repeat(&planned.control, ROUNDS - control.len()),
            )
            .await?;
            control.extend(more_controls);
        }
        Ok(StageRuns {
            stage: planned.stage,
            upgraded,
            control,
            afterwards,
            repeat: planned.upgraded.command(),
        })
    }

    /// Whether the controls have a failure that no other stage looks into.
    fn claims_old_failure(&self, controls: &[Run]) -> bool {
        let Some(failed) = controls.iter().find(|run| run.result == TestResult::Fail) else {
            return false;
        };
        let mut claimed = self.old_failures.borrow_mut();
        let is_new = claimed.is_disjoint(&failed.marks());
        claimed.extend(failed.marks());
        is_new
    }

    async fn repeat(&self, drill: &PlannedDrill, times: usize) -> Result<Vec<Run>, Failure> {
        self.planned.set(self.planned.get() + times);
        try_join_all((0..times).map(|_| self.run(drill))).await
    }

    async fn run(&self, drill: &PlannedDrill) -> Result<Run, Failure> {
        let name = drill
            .source
            .path
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy();
        let run = self.runner.run(&drill.source, &drill.server, &name).await?;
        let run = Run::read(run, &self.streams);

        self.finished.set(self.finished.get() + 1);
        let (finished, planned) = (self.finished.get(), self.planned.get());
        let line = format!("drill {finished} of {planned}: {name}: {}", run.result);
        self.runner.progress.print(&line);
        Ok(run)
    }
}
