//! `restore stream --keep-newer` of a stream with mirrors or sources: it takes the plan of a recovery for all of them.

use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;

use crate::command::replaced_streams::ReplacedStreams;
use crate::report::recovery_plan::describe_family;
use crate::ui;
use lifeboat_engine::internal::backup::{
    BackupError, Progress, RestorePlan, RestoreSummary, path_next_to,
};
use lifeboat_model::internal::finding::{Findings, Kind, topics};
use lifeboat_repair::internal::{RecoveryPlan, RecoveryProgress, RequestedRestore};

pub(super) struct FamilyRestore {
    plan: RecoveryPlan,
    stream: String,
    /// Where the stream is saved. Its copies are saved beside it.
    saved_directory: PathBuf,
    /// What the restore does to the copies, and what the repository says of the backup.
    findings: Findings,
}

struct Reporter<'a> {
    family: &'a FamilyRestore,
    progress: &'a dyn Progress,
    replaced: &'a ReplacedStreams,
}

impl FamilyRestore {
    /// Returns `None` if the restore of the stream `alone` has to do. That is refused if it would harm a copy.
    pub(super) async fn plan(
        request: RequestedRestore<'_>,
        alone: &RestorePlan,
        mut findings: Findings,
    ) -> Result<Option<Self>, BackupError> {
        let options = request.options;
        let mut others = alone.findings.clone();
        others.retain(|finding| finding.topic != topics::HARMED_COPIES);
        let is_refused = !options.allowances.refusals(&others).is_empty();
        if options.keep_newer.is_none() || options.overrides.rename.is_some() || is_refused {
            return Ok(None);
        }
        let Some(plan) = request.plan_with_copies().await? else {
            return Ok(None);
        };
        let obstacles = find_obstacles(&plan, request.stream);
        if let Some(obstacle) = obstacles.first() {
            ui::status(&format!(
                "note: the copies of {} stay as they are: {obstacle}",
                request.stream
            ));
            return Ok(None);
        }
        let beside_backup = || path_next_to(request.backup, request.stream);
        findings.add_all(
            topics::MERGE,
            describe_family(&plan.forecasts, request.stream),
        );
        Ok(Some(Self {
            findings,
            plan,
            stream: request.stream.to_owned(),
            saved_directory: options.keep_old.clone().unwrap_or_else(beside_backup),
        }))
    }

    /// Returns the plan of the stream, with findings about its copies.
    pub(super) fn preview(&self) -> Option<RestorePlan> {
        let mut plan = self.plan.restore_plan_of(&self.stream)?.clone();
        let mut forecasts = self.plan.forecasts.iter();
        let own = forecasts.find(|forecast| forecast.stream == self.stream)?;
        let known = plan.findings.texts(Kind::Incomplete);
        let lacks = own
            .warnings
            .iter()
            .filter(|warning| !known.contains(warning));
        plan.findings.add_all(topics::NOT_MERGED, lacks);
        plan.findings.extend(self.findings.clone());
        Some(plan)
    }

    /// Returns the backup together with what only the copies have.
    pub(super) fn gathered_backup(&self) -> Option<&Path> {
        self.plan.backup_of(&self.stream)
    }

    pub(super) async fn execute(
        &self,
        progress: &dyn Progress,
        replaced: &ReplacedStreams,
        stop: BoxFuture<'_, ()>,
    ) -> Result<RestoreSummary, BackupError> {
        let reporter = Reporter {
            family: self,
            progress,
            replaced,
        };
        let executed = self.plan.execute(&reporter, stop).await;
        let mut results = executed.inspect_err(|_| self.warn_of_detached_sources())?;
        let own = results
            .remove(&self.stream)
            .unwrap_or(Err(BackupError::Interrupted));
        let mut restore = own.inspect_err(|_| self.warn_of_detached_sources())?;

        let mut findings = self.findings.clone();
        for (copy, result) in results {
            match result {
                Ok(summary) => {
                    let lacks = summary.findings.about_stream(&copy).into_iter();
                    findings.extend(lacks.filter(|finding| finding.kind() != Kind::Information));
                }
                Err(error) => findings.add(
                    topics::BROKEN_COPY,
                    format!("its copy {copy} is not repaired, and can lack its sources until you repeat the command: {error}"),
                ),
            }
        }
        restore.findings.extend(findings);
        Ok(restore)
    }

    fn warn_of_detached_sources(&self) {
        for forecast in self
            .plan
            .forecasts
            .iter()
            .filter(|forecast| forecast.detaches_sources)
        {
            let (copy, stream) = (&forecast.stream, &self.stream);
            ui::status(&format!(
                "warning: {copy} may copy nothing from {stream} until you repeat the command"
            ));
        }
    }
}

/// No question lets the user agree to a copy that lacks something afterwards, so that is an obstacle too.
fn find_obstacles(plan: &RecoveryPlan, stream: &str) -> Vec<String> {
    let forecasts = plan.forecasts.iter();
    let copies_first = forecasts.rev().flat_map(|forecast| {
        let warnings = forecast
            .warnings
            .iter()
            .filter(|_| forecast.stream != stream);
        let reasons = forecast.obstacle.iter().chain(warnings);
        reasons.map(|reason| format!("{}: {reason}", forecast.stream))
    });
    copies_first.collect()
}

impl RecoveryProgress for Reporter<'_> {
    fn saved_directory(&self, label: &str) -> PathBuf {
        if label == self.family.stream {
            self.family.saved_directory.clone()
        } else {
            let directory = path_next_to(&self.family.saved_directory, label);
            self.replaced.watch(&directory);
            directory
        }
    }

    fn transfer(&self) -> &dyn Progress {
        self.progress
    }
}
