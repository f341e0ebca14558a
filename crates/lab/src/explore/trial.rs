//! Runs random drills, and decides whether a run shows a defect.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use lifeboat_harness::{Runtime, ServerBinary};

use super::Mode;
use super::schedule::Schedule;
use crate::scheduler::{Permit, ResourceCost, ResourcePool};
use lifeboat_check::checker::{FindingKind, Run};
use lifeboat_check::model::{Safety, TestResult};
use lifeboat_drill::internal::artifacts::RunDirectory;
use lifeboat_drill::internal::drill::{DrillError, SkipRule, run_skipping_steps};
use lifeboat_drill::internal::environment::{ArtifactsError, DrillSettings, Silent};
use lifeboat_drill::internal::scenario::{Scenario, Source};
use lifeboat_drill::internal::steps::STEPS;

/// Findings that also count if any disk can be lost: the remaining replicas agree, and servers do not panic or hang.
const ALWAYS_DEFECTS: [FindingKind; 5] = [
    FindingKind::ReplicaIncomplete,
    FindingKind::ReplicaDivergence,
    FindingKind::ReplicaCount,
    FindingKind::ServerPanicked,
    FindingKind::ServerHung,
];

/// Findings that usually prove nothing: a step had no effect in time, or a mirror waits before it continues. Servers wait up
/// to two minutes then.
const TIMEOUTS: [FindingKind; 2] = [FindingKind::StepFailed, FindingKind::MirrorBehind];

/// Findings of a run that ended before its last step.
const UNFINISHED: [FindingKind; 2] = [FindingKind::StepFailed, FindingKind::NotRun];

/// Runs random drills as soon as there are resources for them.
#[derive(Debug)]
pub struct TrialRunner {
    pub mode: Mode,
    pub artifacts: PathBuf,
    /// Whether to search for first versions only among the downloaded ones.
    pub offline: bool,
    pub pool: ResourcePool,
}

/// A run of a random drill.
#[derive(Debug)]
pub struct Trial {
    pub record: Run,
    /// The findings that show a defect.
    pub defects: BTreeSet<FindingKind>,
    /// The indexes of the steps that did not succeed, and of the skipped ones.
    pub skipped: BTreeSet<usize>,
    /// Deleted with this value, because hundreds of runs would fill the disk.
    pub artifacts: RunDirectory,
}

impl Trial {
    /// Why a run without defects proves nothing, if it did not pass.
    pub(super) fn inconclusive_reason(&self) -> Option<&str> {
        let findings = || self.record.report.findings.iter();
        // The other findings follow from a step that did not succeed.
        let reason = findings().find(|finding| UNFINISHED.contains(&finding.kind));
        let reason = reason.or_else(|| {
            findings().find(|finding| {
                finding.result == TestResult::Inconclusive || TIMEOUTS.contains(&finding.kind)
            })
        });
        reason.map(|finding| finding.text.as_str())
    }
}

impl TrialRunner {
    /// Waits until a new random drill can start. Reductions go first, because each of their runs waits for an earlier one.
    ///
    /// # Errors
    /// If the schedule is invalid.
    pub(super) async fn admit(&self, schedule: &Schedule) -> Result<Permit<'_>, DrillError> {
        let cost = ResourceCost::of(&source(schedule)?.scenario);
        Ok(self.pool.acquire_with_low_priority(cost).await)
    }

    /// Runs a schedule once. Steps that do not succeed are skipped, or end a run that then proves nothing about messages.
    ///
    /// # Errors
    /// If the run could not be recorded.
    pub async fn explore(
        &self,
        schedule: &Schedule,
        server: &ServerBinary,
        _permit: Permit<'_>,
    ) -> Result<Trial, DrillError> {
        let rules = schedule.skip_rules();
        let mut trial = self.run(&source(schedule)?, server, &rules).await?;
        // A hang can interrupt any step, also a restore.
        let has_hung = trial.defects.contains(&FindingKind::ServerHung);
        if has_hung || schedule.has_unknown_effect(&trial.skipped) {
            trial.defects.retain(|kind| {
                matches!(kind, FindingKind::ServerPanicked | FindingKind::ServerHung)
            });
        }
        Ok(trial)
    }

    /// Runs a schedule once, as `drill run` does.
    ///
    /// # Errors
    /// If the run could not be recorded.
    pub async fn repeat(
        &self,
        schedule: &Schedule,
        server: &ServerBinary,
    ) -> Result<Trial, DrillError> {
        let source = source(schedule)?;
        let _permit = self.pool.acquire(ResourceCost::of(&source.scenario)).await;
        self.run(&source, server, &[]).await
    }

    /// Creates a directory that is deleted when it is dropped.
    pub fn create_directory(&self, label: &str) -> Result<RunDirectory, DrillError> {
        let created = RunDirectory::create(&self.artifacts, label);
        Ok(created.map_err(|(path, error)| ArtifactsError::at(&path)(error))?)
    }

    async fn run(
        &self,
        source: &Source,
        server: &ServerBinary,
        rules: &[SkipRule],
    ) -> Result<Trial, DrillError> {
        // Also deleted if the run is interrupted.
        let artifacts = self.create_directory("trial")?;
        let settings = DrillSettings {
            server: server.clone(),
            runtime: Runtime::Process,
            artifacts_root: artifacts.path().to_owned(),
            seed: None,
            offline: true,
        };
        let listener = Arc::new(Silent);
        let run = run_skipping_steps(source, &settings, listener, rules);
        let (record, skipped) = run.await?;
        Ok(Trial {
            defects: defects(&record, &source.scenario, self.mode),
            artifacts,
            record,
            skipped,
        })
    }
}

fn source(schedule: &Schedule) -> Result<Source, DrillError> {
    Ok(schedule.source("explored", "A random drill.")?)
}

/// Returns the findings that show a defect of the server.
fn defects(record: &Run, scenario: &Scenario, mode: Mode) -> BTreeSet<FindingKind> {
    if record.result() != TestResult::Fail {
        return BTreeSet::new();
    }
    let mut defects: BTreeSet<_> = record.failed_by().into_iter().collect();
    // A cluster whose recovery did not finish proves nothing either.
    let mut findings = record.report.findings.iter();
    let is_finished = !findings.any(|finding| UNFINISHED.contains(&finding.kind));
    defects.retain(|kind| {
        let can_prove = !TIMEOUTS.contains(kind)
            || (*kind == FindingKind::MirrorBehind && is_undisturbed(scenario));
        can_prove && (is_finished || kind.safety() != Safety::No)
    });
    if mode == Mode::BeyondQuorum {
        defects.retain(|kind| ALWAYS_DEFECTS.contains(kind));
    }
    defects
}

/// Whether one server runs all the time, so that a mirror has no reason to wait.
fn is_undisturbed(scenario: &Scenario) -> bool {
    let disturbs =
        |name| name == "upgrade" || STEPS.iter().any(|kind| kind.name == name && kind.is_fault);
    scenario.setup.cluster.nodes == 1 && !scenario.steps.iter().any(|step| disturbs(step.name()))
}
