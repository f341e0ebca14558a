//! The stages of a drill.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::LocalBoxFuture;
use lifeboat_harness::Runtime;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::account_probe::probe_account;
use super::account_read::read_account;
use super::app_end::{finish_apps, read_app_streams};
use super::drain::drain_consumers;
use super::final_read::SettledStream;
use super::rules::rules;
use super::script::{Script, Steps};
use super::step_sequence::SkipRule;
use super::task_scope::TaskScope;
use super::{final_read, free_space, replica_read_api, replica_read_disk};
use crate::checker::{Checked, Rules, RunRecord, check_file};
use crate::environment::{
    Artifacts, ArtifactsError, ClientKind, ClientSet, Clients, Clusters, ConfiguredSetup,
    DrillContext, DrillSettings, LoadCounters, ProgressListener, Publisher, Recorder,
    RunningWorkload, Servers, create_streams,
};
use crate::history::{Event, HistoryError, HistoryWriter};
use crate::scenario::{Scenario, Source};
use crate::spec::Diagnostic;
use crate::steps::NEEDS_REPOSITORY;
use lifeboat_archive::model::count;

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

/// What happens after a server was found to hang.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnHang {
    /// Kill the servers and end the drill. Every further step would only time out.
    End,
    /// Leave the server running, so that the user of a lab can examine it.
    Continue,
}

/// Checks whether this build and a runtime can run a drill.
///
/// # Errors
/// The first requirement that it does not meet.
pub fn check_requirements(scenario: &Scenario, runtime: Runtime) -> Result<(), String> {
    if scenario.effects.needs_repository && !cfg!(feature = "repository") {
        return Err(String::from(NEEDS_REPOSITORY));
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
) -> Result<RunRecord, DrillError> {
    let (record, _skipped) = run_skipping_steps(source, settings, listener, &[]).await?;
    Ok(record)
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
) -> Result<(RunRecord, BTreeSet<usize>), DrillError> {
    let mut script = Steps {
        steps: &source.scenario.steps,
        skip_rules,
        skipped: BTreeSet::new(),
    };
    let record = run(source, settings, listener, OnHang::End, &mut script).await?;
    Ok((record, script.skipped))
}

/// Runs a scenario with `script` in place of its steps.
pub(super) fn run<'a>(
    source: &'a Source,
    settings: &'a DrillSettings,
    listener: Arc<dyn ProgressListener>,
    on_hang: OnHang,
    script: &'a mut dyn Script,
) -> LocalBoxFuture<'a, Result<RunRecord, DrillError>> {
    Box::pin(run_and_check(source, settings, listener, on_hang, script))
}

async fn run_and_check(
    source: &Source,
    settings: &DrillSettings,
    listener: Arc<dyn ProgressListener>,
    on_hang: OnHang,
    script: &mut dyn Script,
) -> Result<RunRecord, DrillError> {
    let started = Instant::now();
    let server = &settings.server;
    let seed = settings.seed.unwrap_or_else(|| fastrand::u64(..));
    let label = format!("{}-{}", source.scenario.name, server.version);
    let artifacts = Artifacts::create(&settings.artifacts_root, &label, &source.text)?;
    artifacts.write_definitions(&source.scenario.setup)?;
    let history = Arc::new(HistoryWriter::create(&artifacts.history())?);
    let began_at = OffsetDateTime::now_utc()
        .format(&Rfc3339)
        .unwrap_or_default();
    history.record(Event::DrillStarted {
        scenario: source.scenario.name.clone(),
        server: server.version.to_string(),
        server_sha256: server.sha256.clone(),
        runtime: settings.runtime.to_string(),
        seed,
        at: began_at.clone(),
    });
    for fact in source.scenario.expect.facts() {
        history.record(Event::Account { fact });
    }
    let stage = Stage {
        scenario: &source.scenario,
        settings,
        seed,
        on_hang,
        artifacts: &artifacts,
        history: &history,
        listener: Arc::clone(&listener),
    };
    let tasks = TaskScope::start().map_err(ArtifactsError::at(artifacts.root()))?;
    let mut disks = vec![settings.artifacts_root.clone()];
    if settings.runtime == Runtime::Process {
        disks.push(lifeboat_harness::temp_dir());
    }
    let mut recorded = None;
    // Large futures are boxed, because a debug build has to fit into the stack of a test thread.
    let outcome = tokio::select! {
        biased;
        full = free_space::watch(&disks) => full.map(|never| match never {}),
        outcome = tasks.run(Box::pin(stage.execute(script, &mut recorded))) => outcome,
    };
    drop(tasks);
    if let Err(reason) = outcome {
        history.record(Event::DrillAborted { reason });
    }
    history.flush()?;
    let source = recorded.as_ref().unwrap_or(source);
    let scenario = &source.scenario;
    listener.stage("checking the history");
    let (report, details) = check_history(rules(scenario), artifacts.history()).await?;
    let expected = scenario.expected_result(&server.version, &report);
    let record = RunRecord {
        scenario: scenario.name.clone(),
        guarantee: scenario.guarantee.clone(),
        drill_digest: source.drill_digest(),
        began_at,
        server: server.version.to_string(),
        server_sha256: server.sha256.clone(),
        runtime: settings.runtime.to_string(),
        seed,
        report,
        expected,
        elapsed_seconds: started.elapsed().as_secs_f64(),
        artifacts: artifacts.root().to_owned(),
    };
    artifacts.conclude(&record, &details)?;
    Ok(record)
}

/// Checks a history in its own thread, so that the timing of parallel drills is not affected.
async fn check_history(rules: Rules, path: PathBuf) -> Result<Checked, DrillError> {
    let checking = tokio::task::spawn_blocking(move || check_file(&rules, &path));
    match checking.await {
        Ok(checked) => Ok(checked?),
        Err(error) => {
            Err(ArtifactsError::at(Path::new("the history"))(io::Error::other(error)).into())
        }
    }
}

/// The part of a drill that needs a cluster.
struct Stage<'a> {
    scenario: &'a Scenario,
    settings: &'a DrillSettings,
    seed: u64,
    on_hang: OnHang,
    artifacts: &'a Artifacts,
    history: &'a Arc<HistoryWriter>,
    listener: Arc<dyn ProgressListener>,
}

impl Stage<'_> {
    async fn execute(
        self,
        script: &mut dyn Script,
        recorded: &mut Option<Source>,
    ) -> Result<(), String> {
        let Self {
            settings,
            artifacts,
            history,
            listener,
            ..
        } = self;
        let ConfiguredSetup { setup, notes } = &ConfiguredSetup::of(&self.scenario.setup)?;
        for text in notes.iter().cloned() {
            listener.note(&text);
            history.record(Event::Remark { text });
        }
        let upgrades = &self.scenario.effects.servers;
        let servers = Servers::find(setup, upgrades, settings.offline).await?;
        let nodes: usize = setup.clusters().map(|cluster| cluster.nodes).sum();
        listener.stage(&format!("starting {}", count(nodes as u64, "node")));
        // A test can add clients to a lab at any time.
        let may_have_apps = !setup.apps.is_empty() || self.on_hang == OnHang::Continue;
        let clusters = Clusters::start(setup, settings, servers, artifacts, may_have_apps);
        let clusters = Box::pin(clusters).await?;
        let recorder = Recorder {
            clients: Clients::new(ClientSet::open(clusters.first(), None).await?),
            history: Arc::clone(history),
            counters: Arc::new(LoadCounters::default()),
            listener: Arc::clone(&listener),
            seed: self.seed,
            regions: Arc::from_iter(setup.cluster.regions.iter().map(|one| one.0.clone())),
        };
        let published = setup.streams.iter().filter(|one| one.source.is_published());
        let publishers = published
            .map(|stream| Publisher::new(recorder.for_stream(stream), stream, setup.workload))
            .collect();
        let context = DrillContext::new(setup, &clusters, artifacts, recorder, publishers);
        // Errors do not end the drill: the logs are still copied, and the disks are read.
        let abort = |reason| history.record(Event::DrillAborted { reason });
        let has_other_clients =
            self.on_hang == OnHang::Continue || !self.scenario.effects.commands.is_empty();
        let mut streams = match Box::pin(prepare_streams(&context)).await {
            Ok(()) => tokio::select! {
                // It subscribes before the first step runs.
                biased;
                never = context.observe_outside(), if has_other_clients => never,
                streams = Box::pin(run_script(&context, self.on_hang, script, recorded)) => streams,
            },
            Err(reason) => {
                abort(reason);
                Vec::new()
            }
        };
        read_app_streams(&context, &streams).await;
        let correct = Box::pin(read_account(&context, &streams)).await;
        for stream in streams.iter().filter(|stream| !stream.is_missing) {
            if stream.spec.in_memory {
                replica_read_api::read(&context, &stream.spec.name, &stream.nodes).await;
            }
        }
        let probes = Box::pin(probe_account(&context, &streams, &correct)).await;
        // A server that exited on its own was not part of the scenario.
        check_exits(&context).await.unwrap_or_else(abort);
        streams.retain(|stream| !stream.spec.in_memory);
        listener.stage("stopping the servers");
        let stopped = clusters.stop_all().await;
        stopped.unwrap_or_else(|error| abort(error.to_string()));
        if let Err(error) = clusters.copy_artifacts(&artifacts.nodes()).await {
            context.note(format!("not all logs could be copied: {error}"));
        }
        listener.stage("reading every replica from its disk");
        replica_read_disk::read_replicas(&context, &streams, &probes).await;
        Ok(())
    }
}

/// Creates the streams. The first node of each becomes its leader, where the scenario names the nodes.
async fn prepare_streams(context: &DrillContext<'_>) -> Result<(), String> {
    let mut batching = context
        .publishers
        .iter()
        .filter(|one| one.mode().messages() > 1);
    batching.try_for_each(Publisher::check_batch_support)?;
    create_streams(context).await?;
    for stream in &context.setup.streams {
        if let Some(leader) = stream.nodes.first().filter(|_| !stream.details.is_later) {
            let elected = context.make_leader(&stream.name, leader).await;
            elected.map_err(|error| error.reason().to_owned())?;
        }
    }
    context.start_apps().await?;
    (context.prepare_disks().await).map_err(|error| error.reason().to_owned())
}

/// Runs the script under the workload, and waits until the streams have settled.
async fn run_script(
    context: &DrillContext<'_>,
    on_hang: OnHang,
    script: &mut dyn Script,
    recorded: &mut Option<Source>,
) -> Vec<SettledStream> {
    let recorder = &context.recorder;
    context.record(Event::Ready);
    let mut workload = RunningWorkload::start(recorder, context.setup, &context.publishers);
    let polling = context.poll_continuously();
    let under_workload = async {
        let started = Instant::now();
        *recorded = script.run(context).await;
        context.cancel_transfers();
        recorder
            .clients
            .switches()
            .turn_on(Some(ClientKind::Consumers));
        finish_apps(context).await;
        let listener = &recorder.listener;
        listener.stage("stopping the workload, letting consumers finish");
        workload.stop_publishing(&recorder.history).await;
        drain_consumers(context, started.elapsed()).await;
        workload.stop_consuming().await;
        listener.stage("waiting until replicas are equal");
        // The steps of a lab can change the number of replicas.
        let setup = recorded.as_ref().map(|source| &source.scenario.setup);
        let streams = final_read::settle(context, &setup.unwrap_or(context.setup).streams).await;
        // The replicas can have become complete since the last poll.
        context.poll().await;
        if on_hang == OnHang::End {
            context.wait_for_blocked_servers().await;
        }
        streams
    };
    let hang = async {
        let node = context.detect_hang().await;
        if on_hang == OnHang::Continue {
            std::future::pending::<()>().await;
        }
        node
    };
    let node = tokio::select! {
        streams = Box::pin(under_workload) => return streams,
        node = hang => node,
        never = polling => never,
    };
    context.cancel_transfers();
    // The other replicas often hang too, and would not shut down.
    for running in context.cluster().running() {
        if let Err(error) = running.kill().await {
            context.note(error.to_string());
        }
    }
    let reason = format!("the drill ended early, because {node} hung");
    context.record(Event::DrillAborted { reason });
    Vec::new()
}

/// Records servers that exited on their own. Returns the first one as an error.
async fn check_exits(context: &DrillContext<'_>) -> Result<(), String> {
    let mut exited = Vec::new();
    for cluster in context.clusters.all() {
        let exits = cluster.unexpected_exits().await;
        exited.extend(exits.map_err(|error| error.to_string())?);
    }
    for error in &exited {
        let _is_panic = context.record_panic(error);
    }
    exited
        .first()
        .map_or(Ok(()), |error| Err(error.to_string()))
}
