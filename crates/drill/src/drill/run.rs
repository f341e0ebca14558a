//! Runs a drill from its first event to its result.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::LocalBoxFuture;
use lifeboat_harness::{Runtime, ServerBinary, ServerSource};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::free_space;
use super::rules::rules;
use super::script::{Script, Steps};
use super::stage::{OnHang, Stage};
use super::step_sequence::SkipRule;
use super::task_scope::TaskScope;
use crate::checker::{CheckOutput, Rules, Run, check_file};
use crate::environment::{
    Artifacts, ArtifactsError, DrillSettings, NEEDS_KUBERNETES, ProgressListener,
};
use crate::history::{Event, HistoryError, HistoryWriter};
use crate::scenario::{Scenario, Source};
use crate::steps::NEEDS_REPOSITORY;
use lifeboat_spec::internal::Diagnostic;

/// A run that could not be recorded. All other problems are part of the result.
#[derive(Debug, thiserror::Error)]
pub enum DrillError {
    #[error(transparent)]
    Artifacts(#[from] ArtifactsError),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Scenario(#[from] Diagnostic),
}

/// What a run needs, wherever its servers are.
pub(super) struct Site<'a> {
    /// Not set for a release, whose chart chooses it.
    pub(super) server: Option<&'a ServerBinary>,
    pub(super) runtime: String,
    pub(super) artifacts_root: &'a Path,
    pub(super) seed: Option<u64>,
}

/// Checks whether this build and a runtime can run a drill.
///
/// # Errors
/// The first requirement that it does not meet.
pub fn check_requirements(scenario: &Scenario, runtime: Runtime) -> Result<(), String> {
    if scenario.effects.needs_repository && !cfg!(feature = "repository") {
        return Err(String::from(NEEDS_REPOSITORY));
    }
    if scenario.setup.is_on_kubernetes() {
        return Err(String::from(NEEDS_KUBERNETES));
    }
    let clusters = scenario.setup.clusters();
    let mut requirements = clusters.flat_map(|cluster| &cluster.requires);
    requirements
        .try_for_each(|capability| runtime.check_capability(*capability))
        .map_err(|error| error.to_string())
}

/// Runs a scenario and checks its history. Problems with the servers are part of the result. Dropping the future stops
/// the servers and keeps the artifacts.
///
/// # Errors
/// If the run could not be recorded.
pub async fn run_drill(
    source: &Source,
    settings: &DrillSettings,
    listener: Arc<dyn ProgressListener>,
) -> Result<Run, DrillError> {
    let (run, _skipped) = run_skipping_steps(source, settings, listener, &[]).await?;
    Ok(run)
}

/// Like [`run_drill`], but `skip_rules` can skip steps. Also returns the indexes of the steps that did not
/// succeed, and of the skipped ones.
///
/// # Errors
/// If the run could not be recorded.
pub async fn run_skipping_steps(
    source: &Source,
    settings: &DrillSettings,
    listener: Arc<dyn ProgressListener>,
    skip_rules: &[SkipRule],
) -> Result<(Run, BTreeSet<usize>), DrillError> {
    let mut script = Steps {
        steps: &source.scenario.steps,
        skip_rules,
        skipped: BTreeSet::new(),
    };
    let finished = run(source, settings, listener, OnHang::End, &mut script).await?;
    Ok((finished, script.skipped))
}

/// Runs a scenario with `script` in place of its steps.
pub(super) fn run<'a>(
    source: &'a Source,
    settings: &'a DrillSettings,
    listener: Arc<dyn ProgressListener>,
    on_hang: OnHang,
    script: &'a mut dyn Script,
) -> LocalBoxFuture<'a, Result<Run, DrillError>> {
    let site = Site {
        server: Some(&settings.server),
        runtime: settings.runtime.to_string(),
        artifacts_root: &settings.artifacts_root,
        seed: settings.seed,
    };
    let execute = async |stage: &Stage<'_>, recorded: &mut Option<Source>| {
        stage.run_locally(settings, script, recorded).await
    };
    Box::pin(run_and_check(source, site, listener, on_hang, execute))
}

/// Stands for the server of a release of which no pod has run.
pub(super) fn unknown_server() -> ServerBinary {
    ServerBinary {
        path: PathBuf::new(),
        version: semver::Version::new(0, 0, 0),
        sha256: String::new(),
        source: ServerSource::Image,
    }
}

/// `execute` sets the scenario that it has run, if that is not `source`.
pub(super) async fn run_and_check(
    source: &Source,
    site: Site<'_>,
    listener: Arc<dyn ProgressListener>,
    on_hang: OnHang,
    execute: impl AsyncFnOnce(&Stage<'_>, &mut Option<Source>) -> Result<(), String>,
) -> Result<Run, DrillError> {
    let started = Instant::now();
    let place = site
        .server
        .map_or_else(|| site.runtime.clone(), |server| server.version.to_string());
    let label = format!("{}-{place}", source.scenario.name);
    let artifacts = Artifacts::create(site.artifacts_root, &label, &source.text)?;
    listener.artifacts_created(artifacts.root());
    artifacts.write_definitions(&source.scenario.setup)?;
    let history = Arc::new(HistoryWriter::create(&artifacts.history())?);
    let stage = Stage {
        scenario: &source.scenario,
        runtime: &site.runtime,
        seed: site.seed.unwrap_or_else(|| fastrand::u64(..)),
        began_at: OffsetDateTime::now_utc()
            .format(&Rfc3339)
            .unwrap_or_default(),
        on_hang,
        artifacts: &artifacts,
        history: &history,
        listener: Arc::clone(&listener),
        server: OnceCell::new(),
    };
    if let Some(server) = site.server {
        stage.announce(|| server.clone());
    }
    let tasks = TaskScope::start().map_err(ArtifactsError::at(artifacts.root()))?;
    let mut disks = vec![site.artifacts_root.to_owned()];
    if site.runtime == Runtime::Process.to_string() {
        disks.push(lifeboat_harness::temp_dir());
    }
    let mut recorded = None;
    // Large futures are boxed, because a debug build has to fit into the stack of a test thread.
    let outcome = tokio::select! {
        biased;
        full = free_space::watch(&disks) => full.map(|never| match never {}),
        outcome = tasks.run(Box::pin(execute(&stage, &mut recorded))) => outcome,
    };
    drop(tasks);
    let server = stage.announce(unknown_server);
    if let Err(reason) = outcome {
        history.record(Event::DrillAborted { reason });
    }
    history.flush()?;
    let source = recorded.as_ref().unwrap_or(source);
    let scenario = &source.scenario;
    listener.stage("checking the history");
    let checked = check_history(rules(scenario), artifacts.history()).await?;
    let expected = scenario.expected_result(&server.version, &checked.report);
    let run = Run {
        scenario: scenario.name.clone(),
        guarantee: scenario.guarantee.clone(),
        drill_digest: source.drill_digest(),
        began_at: stage.began_at.clone(),
        server: server.version.to_string(),
        server_sha256: server.sha256.clone(),
        runtime: site.runtime.clone(),
        seed: stage.seed,
        report: checked.report,
        expected,
        elapsed_seconds: started.elapsed().as_secs_f64(),
        artifacts: artifacts.root().to_owned(),
        recovery: Some(checked.recovery),
        apps: checked.apps,
        delivery: checked.delivery,
        coverage: checked.coverage,
        cause: checked.cause,
        servers: checked.servers,
    };
    artifacts.conclude(&run)?;
    Ok(run)
}

/// Checks a history in its own thread, so that the timing of parallel drills is not affected.
async fn check_history(rules: Rules, path: PathBuf) -> Result<CheckOutput, DrillError> {
    let checking = lifeboat_wait::spawn_blocking(move || check_file(&rules, &path));
    match checking.await {
        Ok(checked) => Ok(checked?),
        Err(error) => {
            Err(ArtifactsError::at(Path::new("the history"))(io::Error::other(error)).into())
        }
    }
}
