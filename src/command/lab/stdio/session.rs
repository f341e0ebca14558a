//! Carries out the requests of one test.

use std::sync::Arc;

use lifeboat_drill::internal::summary::results_text;
use serde_json::{Map, Value};

use super::artifacts::Artifacts;
use super::progress::Progress;
use super::protocol::{Error, Item, Request, Response, Start, VERSION};
use super::scenario::{drill_of, text_of_step};
use crate::cli::{LabServe, RuntimeArgs, ServerArgs};
use crate::command::drill::scenarios::{exit_of, find_server};
use crate::environment::DrillSettings;
use crate::exit::Exit;
use crate::report::RunOutput;
use lifeboat_check::history::NodeStatus;
use lifeboat_drill::{Node, RunningDrill};

pub(super) struct Session {
    defaults: LabServe,
    drill: Option<RunningDrill>,
    artifacts: Arc<Artifacts>,
    keeps_artifacts: bool,
    exit: Option<Exit>,
}

impl Session {
    pub(super) fn new(defaults: LabServe) -> Self {
        Self {
            defaults,
            drill: None,
            artifacts: Arc::default(),
            keeps_artifacts: false,
            exit: None,
        }
    }

    /// The exit code, once the drill is finished.
    pub(super) fn exit(&self) -> Option<Exit> {
        self.exit
    }

    pub(super) async fn respond(&mut self, request: Request) -> Response {
        let response = match request {
            Request::Start(start) => self.start(&start).await,
            Request::Step { step } => self.run_step(step).await,
            Request::Next {} => self.run_next_step().await,
            Request::Find { node } => self.find(&node).await,
            Request::Status {} => self.status().await,
            Request::Accepted { items } => self.report_accepted(items).await,
            Request::Processed { items, consumer } => self.report_processed(items, consumer).await,
            Request::Finish { test_failed } => self.finish(test_failed).await,
        };
        response.unwrap_or_else(Response::Error)
    }

    /// Stops the servers, and removes what the drill has written.
    pub(super) fn abandon(self) {
        drop(self.drill);
        if !self.keeps_artifacts {
            self.artifacts.remove();
        }
    }

    async fn start(&mut self, start: &Start) -> Result<Response, Error> {
        if self.drill.is_some() {
            return Err(Error::invalid(
                "the drill has started already; another one needs another process",
            ));
        }
        let drill = drill_of(start)?;
        let settings = self.settings(start).await?;
        let server = settings.server.version.to_string();
        self.keeps_artifacts = start.keep_artifacts;
        self.artifacts = Arc::default();
        let progress = Arc::new(Progress {
            artifacts: Arc::clone(&self.artifacts),
        });
        let started = drill.start_for_clients(settings, progress).await;
        // The error names the logs of the servers, so they have to stay.
        let drill = started.inspect_err(|_| self.artifacts = Arc::default())?;
        let state = self.drill.insert(drill).lab_state();
        Ok(Response::Started {
            protocol: VERSION,
            lifeboat: lifeboat_model::internal::release::version(),
            server,
            artifacts: state.artifacts,
            access: state.access.unwrap_or_default(),
        })
    }

    async fn settings(&self, start: &Start) -> Result<DrillSettings, Error> {
        let defaults = &self.defaults;
        let server = match (&start.server_version, &start.server_binary) {
            (None, None) => defaults.server.clone(),
            (version, binary) => ServerArgs {
                server_version: version.clone(),
                server_binary: binary.clone(),
                offline: defaults.server.offline,
            },
        };
        let runtime = RuntimeArgs {
            runtime: start
                .runtime
                .as_ref()
                .unwrap_or(&defaults.runtime.runtime)
                .clone(),
            image: defaults.runtime.image.clone(),
        };
        let (binary, runtime) = find_server(&server, &runtime).await?;
        Ok(DrillSettings {
            server: binary,
            runtime,
            artifacts_root: start
                .artifacts
                .as_ref()
                .unwrap_or(&defaults.artifacts)
                .clone(),
            seed: start.seed.or(defaults.seed),
            offline: server.offline,
        })
    }

    async fn run_step(&mut self, step: Map<String, Value>) -> Result<Response, Error> {
        let drill = self.drill.as_mut().ok_or_else(not_started)?;
        let nodes = drill.step_with_nodes(&text_of_step(step)?).await?;
        Ok(done(drill, nodes))
    }

    async fn run_next_step(&mut self) -> Result<Response, Error> {
        let drill = self.drill.as_mut().ok_or_else(not_started)?;
        let nodes = drill.next_step_with_nodes().await?;
        Ok(done(drill, nodes))
    }

    async fn find(&self, node: &str) -> Result<Response, Error> {
        let drill = self.drill.as_ref().ok_or_else(not_started)?;
        let node = drill.find(node.parse::<Node>()?).await?.to_string();
        Ok(Response::Found { node })
    }

    async fn status(&self) -> Result<Response, Error> {
        let drill = self.drill.as_ref().ok_or_else(not_started)?;
        Ok(Response::Status {
            seen: drill.status().await?,
            planned: drill.lab_state().planned,
        })
    }

    async fn report_accepted(&mut self, items: Vec<Item>) -> Result<Response, Error> {
        let drill = self.drill.as_mut().ok_or_else(not_started)?;
        drill.accepted(items).await?;
        Ok(done(drill, Vec::new()))
    }

    async fn report_processed(
        &mut self,
        items: Vec<Item>,
        consumer: Option<String>,
    ) -> Result<Response, Error> {
        let drill = self.drill.as_mut().ok_or_else(not_started)?;
        match consumer {
            Some(consumer) => drill.processed_by(&consumer, items).await?,
            None => drill.processed(items).await?,
        }
        Ok(done(drill, Vec::new()))
    }

    async fn finish(&mut self, has_test_failed: bool) -> Result<Response, Error> {
        let mut drill = self.drill.take().ok_or_else(not_started)?;
        if has_test_failed {
            self.keeps_artifacts = true;
            drill.fail_test().await;
        }
        let advice = advice_on_nodes(&drill).await;
        let finished = drill.finish().await;
        let result = finished.inspect_err(|_| self.exit = Some(Exit::Inconclusive))?;
        let runs = std::slice::from_ref(result.record());
        self.exit = Some(exit_of(runs));
        let run = Box::new(RunOutput::new(result.record()));
        let (passed, text) = match result.ensure_passed() {
            Ok(()) => (true, results_text(runs, &[])),
            Err(error) => (false, format!("{error}{advice}")),
        };
        if passed && !self.keeps_artifacts {
            self.artifacts.remove();
        }
        Ok(Response::Finished { passed, text, run })
    }
}

/// A first test often ends right after its fault, and the findings then only count replicas.
async fn advice_on_nodes(drill: &RunningDrill) -> String {
    let nodes = drill.status().await.unwrap_or_default().nodes.into_iter();
    let down = nodes.filter(|node| matches!(node.state, NodeStatus::Stopped | NodeStatus::Paused));
    let names = Vec::from_iter(down.map(|node| node.node)).join(", ");
    if names.is_empty() || !drill.lab_state().planned.is_empty() {
        return String::new();
    }
    format!(
        "\nnote: {names} did not run at the end. A drill reads only running nodes, and expects every replica. If some are \
         missing, end the test with the steps `recover` and `wait_replicas`, or expect fewer `replicas`"
    )
}

fn done(drill: &RunningDrill, nodes: Vec<String>) -> Response {
    let urls = drill.access().urls;
    Response::Done { nodes, urls }
}

fn not_started() -> Error {
    Error::invalid(r#"no drill has started; send {"request": "start", "protocol": 1} first"#)
}
