//! The background process of a lab: runs the drill and responds to requests until the lab is taken down.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use lifeboat_wait::{Probe, pause_for, until};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{interval, timeout};

use super::events::{LabEvents, LabInfo};
use super::protocol::{Request, Response};
use super::runtime_dir::{RuntimeDir, RuntimeDirError};
use lifeboat_drill::internal::drill::{
    DrillError, LabAccess, LabChannels, LabCommand, LabPlan, LabState, StepEnd, run_lab,
};
use lifeboat_drill::internal::environment::DrillSettings;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// How long the first poll of the cluster may take.
const OBSERVED_WITHIN: Duration = Duration::from_secs(3);
/// The delay after a connection could not be accepted, such as without free file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
const REQUEST_WITHIN: Duration = Duration::from_secs(10);
const MAX_REQUEST: u64 = 1 << 20;
/// How long clients may take to receive the last response.
const LAST_RESPONSE_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error(transparent)]
    RuntimeDir(#[from] RuntimeDirError),
    #[error(transparent)]
    Drill(#[from] DrillError),
    #[error(
        "can't listen on {}: {source}; set XDG_RUNTIME_DIR to a directory with a short path",
        path.display()
    )]
    Listen { path: PathBuf, source: io::Error },
}

/// Runs a lab until it is taken down, or `stop` completes. `starting` receives the progress, and the status when the lab
/// is ready. Returns the last response.
///
/// # Errors
/// If the lab could not run.
pub async fn serve(
    directory: &RuntimeDir,
    plan: LabPlan,
    settings: &DrillSettings,
    starting: mpsc::UnboundedSender<Response>,
    stop: impl Future<Output = ()>,
) -> Result<Response, ServeError> {
    let lock = directory.lock()?;
    let path = directory.socket();
    let listener =
        UnixListener::bind(&path).map_err(|source| ServeError::Listen { path, source })?;
    let (state, current_state) = watch::channel(LabState::default());
    let (commands, received_commands) = mpsc::channel(1);
    let (discard, mut discarded) = mpsc::channel(1);
    let events = Arc::new(LabEvents::new(current_state.clone()));
    let responses = events.responses.subscribe();
    let server = Server {
        events: Arc::clone(&events),
        info: LabInfo {
            name: directory.name().to_owned(),
            server: settings.server.version.to_string(),
            runtime: settings.runtime.to_string(),
            config_home: directory.config_home().to_owned(),
            system_context: directory.system_context(),
        },
        state: current_state,
        commands,
        discard,
    };
    let channels = LabChannels {
        commands: received_commands,
        state,
    };
    let drill = run_lab(plan, settings, Arc::clone(&events) as _, channels);
    let work = async {
        tokio::select! {
            run = drill => Ok::<_, ServeError>(Response::Finished { run: Box::new(run?) }),
            _ = discarded.recv() => Ok(Response::Discarded),
            () = stop => Ok(Response::Discarded),
        }
    };
    let start = async {
        let access = server.report_progress(responses, &starting).await;
        server.write_contexts(directory, &access);
        server.report_status(starting).await;
        server.update_contexts(directory, access).await
    };
    let mut clients = JoinSet::new();
    let outcome = tokio::select! {
        outcome = work => outcome,
        never = server.accept(&listener, &mut clients) => never,
        never = start => never,
        () = server.sample_while_reachable(directory) => Ok(Response::Discarded),
    };
    let last = match &outcome {
        Ok(last) => last.clone(),
        Err(error) => Response::rejected(error.to_string()),
    };
    // Release the name before the last response, so that clients can reuse it.
    drop(listener);
    drop(lock);
    events.send(last);
    let responding = async { while clients.join_next().await.is_some() {} };
    let _in_time = timeout(LAST_RESPONSE_WITHIN, responding).await;
    outcome
}

#[derive(Debug, Clone)]
struct Server {
    events: Arc<LabEvents>,
    info: LabInfo,
    state: watch::Receiver<LabState>,
    commands: mpsc::Sender<LabCommand>,
    discard: mpsc::Sender<()>,
}

type Connection = BufReader<UnixStream>;

impl Server {
    async fn accept(&self, listener: &UnixListener, clients: &mut JoinSet<()>) -> ! {
        loop {
            if let Ok((client, _)) = listener.accept().await {
                let server = self.clone();
                clients.spawn(async move {
                    // A client may disconnect early.
                    let _responded = server.respond(BufReader::new(client)).await;
                });
            } else {
                pause_for(ACCEPT_RETRY_DELAY).await;
            }
            while clients.try_join_next().is_some() {}
        }
    }

    /// Sends the progress until the lab is ready.
    async fn report_progress(
        &self,
        mut responses: broadcast::Receiver<Response>,
        starting: &mpsc::UnboundedSender<Response>,
    ) -> LabAccess {
        let mut state = self.state.clone();
        loop {
            tokio::select! {
                response = responses.recv() => if let Ok(response) = response {
                    let _sent = starting.send(response);
                },
                Ok(()) = state.changed() => {
                    if let Some(access) = &state.borrow_and_update().access {
                        return access.clone();
                    }
                }
            }
        }
    }

    async fn report_status(&self, starting: mpsc::UnboundedSender<Response>) {
        // Without an observation the status would be empty.
        let observed = until(OBSERVED_WITHIN, || async {
            if self.events.has_observation() {
                Probe::Ready(())
            } else {
                Probe::Pending(String::from("no observation"))
            }
        });
        let _observed = observed.await;
        if let Some(status) = self.events.status(&self.info) {
            let status = Box::new(status);
            let _sent = starting.send(Response::Status { status });
        }
    }

    /// Samples the throughput until the socket is deleted, for example by a cleanup of temporary files. No command
    /// could end the lab then.
    async fn sample_while_reachable(&self, directory: &RuntimeDir) {
        let mut ticks = interval(SAMPLE_INTERVAL);
        loop {
            ticks.tick().await;
            self.events.sample();
            if !directory.socket().exists() {
                return;
            }
        }
    }

    /// Updates the contexts for the `nats` CLI when nodes are added or another cluster takes over.
    async fn update_contexts(&self, directory: &RuntimeDir, mut written: LabAccess) -> ! {
        let mut state = self.state.clone();
        while state.changed().await.is_ok() {
            let access = state.borrow_and_update().access.clone();
            if let Some(access) = access.filter(|access| *access != written) {
                self.write_contexts(directory, &access);
                written = access;
            }
        }
        std::future::pending().await
    }

    fn write_contexts(&self, directory: &RuntimeDir, access: &LabAccess) {
        if let Err(error) = directory.write_contexts(access) {
            let text = error.to_string();
            self.events.send(Response::Note { text });
        }
    }

    /// Reads a request and responds to it.
    async fn respond(&self, mut client: Connection) -> io::Result<()> {
        let mut line = String::new();
        let mut limited = (&mut client).take(MAX_REQUEST);
        let Ok(read) = timeout(REQUEST_WITHIN, limited.read_line(&mut line)).await else {
            return Ok(());
        };
        read?;
        let request = match serde_json::from_str(&line) {
            Ok(request) => request,
            Err(error) => {
                let response = Response::rejected(format!("invalid request: {error}"));
                return send(&mut client, &response).await;
            }
        };
        match request {
            Request::Status => {
                let status = self.events.status(&self.info).map(Box::new);
                let response = status.map(|status| Response::Status { status });
                send(&mut client, &response.unwrap_or_else(still_starting)).await
            }
            Request::History => send(&mut client, &self.history()).await,
            Request::Step { text } => self.run_step(client, text).await,
            Request::Down => {
                let responses = self.events.responses.subscribe();
                if !self.is_ready() {
                    return send(&mut client, &still_starting()).await;
                }
                if let Some(step) = self.running_step() {
                    let text = format!("waiting for the current step: {step}");
                    send(&mut client, &Response::Note { text }).await?;
                }
                let _sent = self.commands.send(LabCommand::End).await;
                forward(client, responses, Box::pin(std::future::pending())).await
            }
            Request::Discard => {
                let responses = self.events.responses.subscribe();
                let _sent = self.discard.send(()).await;
                forward(client, responses, Box::pin(std::future::pending())).await
            }
        }
    }

    fn is_ready(&self) -> bool {
        self.state.borrow().access.is_some()
    }

    fn running_step(&self) -> Option<String> {
        let state = self.state.borrow();
        let last = state.steps.last().filter(|step| step.result.is_none());
        last.map(|step| step.text.clone())
    }

    /// The recorded scenario, as if the lab ended now.
    fn history(&self) -> Response {
        if !self.is_ready() {
            return still_starting();
        }
        let (mut recorder, idle_since) = {
            let state = self.state.borrow();
            (state.recorder.clone(), state.idle_since)
        };
        if let Some(since) = idle_since {
            recorder.push_pause(since.elapsed());
        }
        Response::History {
            reason: recorder.check().err().map(|error| error.message),
            text: recorder.text(),
            scenario: std::path::absolute(recorder.path())
                .ok()
                .filter(|path| path.is_file()),
        }
    }

    async fn run_step(&self, mut client: Connection, text: String) -> io::Result<()> {
        let responses = self.events.responses.subscribe();
        if !self.is_ready() {
            return send(&mut client, &still_starting()).await;
        }
        if let Some(step) = self.running_step() {
            let response = Response::rejected(format!("another step is running: {step}"));
            return send(&mut client, &response).await;
        }
        let (response, result) = oneshot::channel();
        let _sent = self
            .commands
            .send(LabCommand::Step { text, response })
            .await;
        let started = Instant::now();
        let last = async move {
            match result.await {
                Ok(Ok(StepEnd { result, nodes })) => Response::StepEnded {
                    result,
                    nodes,
                    seconds: started.elapsed().as_secs_f64(),
                },
                Ok(Err(error)) => Response::Rejected {
                    reason: error.to_string(),
                    is_invalid: true,
                },
                // The lab ended.
                Err(_) => Response::Discarded,
            }
        };
        forward(client, responses, Box::pin(last)).await
    }
}

fn still_starting() -> Response {
    Response::rejected("the lab is still starting")
}

/// Forwards responses until `last` completes or the lab ends.
async fn forward(
    mut client: Connection,
    mut responses: broadcast::Receiver<Response>,
    mut last: BoxFuture<'static, Response>,
) -> io::Result<()> {
    loop {
        let response = tokio::select! {
            biased;
            response = responses.recv() => match response {
                // The client of the step receives it as the last response.
                Ok(Response::StepEnded { .. }) | Err(RecvError::Lagged(_)) => continue,
                Ok(response) => response,
                Err(RecvError::Closed) => return Ok(()),
            },
            response = &mut last => return send(&mut client, &response).await,
        };
        send(&mut client, &response).await?;
        if response.is_last() {
            return Ok(());
        }
    }
}

async fn send(client: &mut Connection, response: &Response) -> io::Result<()> {
    let mut line = serde_json::to_vec(response)?;
    line.push(b'\n');
    client.write_all(&line).await?;
    client.flush().await
}
