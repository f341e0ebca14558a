//! The stages of a drill that need a cluster.

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Instant;

use lifeboat_harness::ServerBinary;

use super::account_probe::probe_account;
use super::account_read::read_account;
use super::app_end::finish_apps;
use super::app_streams::read_app_streams;
use super::cluster_read::{read_cluster, save_monitoring};
use super::drain::drain_consumers;
use super::final_read::SettledStream;
use super::script::Script;
use super::{final_read, replica_read_api, replica_read_disk};
use crate::environment::{
    Artifacts, ClientKind, ClientSet, Clients, Clusters, ConfiguredSetup, DrillContext,
    DrillSettings, LoadCounters, ProgressListener, Publisher, Recorder, RunningWorkload, Servers,
    check_confinement, create_streams,
};
use crate::history::{Event, HistoryWriter};
use crate::scenario::{Scenario, Source};
use lifeboat_model::internal::count;
use lifeboat_spec::internal::Setup;

/// What happens after a server was found to hang.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnHang {
    /// Kill the servers and end the drill. Every further step would only time out.
    End,
    /// Leave the server running, so that the user of a lab can examine it.
    Continue,
}

/// A run whose history has been created.
pub(super) struct Stage<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) runtime: &'a str,
    pub(super) seed: u64,
    pub(super) began_at: String,
    pub(super) on_hang: OnHang,
    pub(super) artifacts: &'a Artifacts,
    pub(super) history: &'a Arc<HistoryWriter>,
    pub(super) listener: Arc<dyn ProgressListener>,
    /// That of a release is known only when a pod runs.
    pub(super) server: OnceCell<ServerBinary>,
}

impl Stage<'_> {
    /// Records the first events, unless that is done. Returns the server that they name.
    pub(super) fn announce(&self, server: impl FnOnce() -> ServerBinary) -> &ServerBinary {
        self.server.get_or_init(|| {
            let server = server();
            self.history.record(Event::DrillStarted {
                scenario: self.scenario.name.clone(),
                server: server.version.to_string(),
                server_sha256: server.sha256.clone(),
                runtime: self.runtime.to_owned(),
                seed: self.seed,
                at: self.began_at.clone(),
            });
            for fact in self.scenario.expect.facts() {
                self.history.record(Event::Account { fact });
            }
            server
        })
    }

    pub(super) fn note(&self, text: String) {
        self.listener.note(&text);
        self.history.record(Event::Remark { text });
    }

    /// Starts the clusters on this machine, and runs the drill.
    pub(super) async fn run_locally(
        &self,
        settings: &DrillSettings,
        script: &mut dyn Script,
        recorded: &mut Option<Source>,
    ) -> Result<(), String> {
        let ConfiguredSetup { setup, notes } = &ConfiguredSetup::of(&self.scenario.setup)?;
        for text in notes.iter().cloned() {
            match self.on_hang == OnHang::Continue {
                true => self.note(text),
                // `drill run` prints them once for all its drills.
                false => self.history.record(Event::Remark { text }),
            }
        }
        if let Some(text) = check_confinement(setup)? {
            self.note(text);
        }
        let upgrades = &self.scenario.effects.servers;
        let servers = Servers::find(setup, upgrades, settings).await?;
        let nodes: usize = setup.clusters().map(|cluster| cluster.nodes).sum();
        (self.listener).stage(&format!("starting {}", count(nodes as u64, "node")));
        // A test can add clients to a lab at any time.
        let may_have_apps = !setup.apps.is_empty() || self.on_hang == OnHang::Continue;
        let clusters = Clusters::start(setup, settings, servers, self.artifacts, may_have_apps);
        let clusters = Box::pin(clusters).await?;
        Box::pin(self.run_on(setup, &clusters, script, recorded)).await
    }

    pub(super) async fn run_on(
        &self,
        setup: &Setup,
        clusters: &Clusters,
        script: &mut dyn Script,
        recorded: &mut Option<Source>,
    ) -> Result<(), String> {
        let Self {
            artifacts,
            history,
            listener,
            ..
        } = self;
        let recorder = Recorder {
            clients: Clients::new(ClientSet::open(clusters.first(), None).await?),
            history: Arc::clone(history),
            counters: Arc::new(LoadCounters::default()),
            listener: Arc::clone(listener),
            seed: self.seed,
            regions: Arc::from_iter(setup.cluster.regions.iter().map(|one| one.0.clone())),
        };
        let published = setup.streams.iter().filter(|one| one.source.is_published());
        let publishers = published
            .map(|stream| Publisher::new(recorder.for_stream(stream), stream, setup.workload))
            .collect();
        let context = DrillContext::new(setup, clusters, artifacts, recorder, publishers);
        context.record_versions().await;
        // Errors do not end the drill: the logs are still copied, and the disks are read.
        let abort = |reason| history.record(Event::DrillAborted { reason });
        let has_other_clients =
            self.on_hang == OnHang::Continue || self.scenario.effects.runs_commands;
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
        let app_streams = read_app_streams(&context, &streams).await;
        let correct = Box::pin(read_account(&context, &streams)).await;
        let is_on_disks = |stream: &SettledStream| clusters.is_on_readable_disks(&stream.spec);
        for stream in (streams.iter()).filter(|one| !one.is_missing && !is_on_disks(one)) {
            replica_read_api::read(&context, &stream.spec.name, &stream.nodes).await;
        }
        if context.cluster().check_alive().await.is_ok() {
            Box::pin(read_cluster(
                &context,
                &streams,
                self.scenario.expect.allows_unhealthy,
            ))
            .await;
        }
        Box::pin(save_monitoring(&context)).await;
        let probes = Box::pin(probe_account(&context, &streams, &correct)).await;
        // A server that exited on its own was not part of the scenario.
        check_exits(&context).await.unwrap_or_else(abort);
        streams.retain(is_on_disks);
        streams.extend(app_streams);
        // Pods take long to stop.
        if streams.is_empty() && setup.is_on_kubernetes() {
            return Ok(());
        }
        listener.stage("stopping the servers");
        clusters.stop_all().await.unwrap_or_else(abort);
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
        context.finish_release().await;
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
        never = Box::pin(context.serve_faults()) => never,
    };
    context.cancel_transfers();
    Box::pin(save_monitoring(context)).await;
    // The other replicas often hang too, and would not shut down.
    let running = context.cluster().running().into_iter();
    for running in running.filter(|_| !context.setup.is_on_kubernetes()) {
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
    context.record_pod_exits();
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
