//! Starts, moves and stops the applications of a drill.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, until};
use tokio::sync::oneshot;

use super::apps::{App, proxy_login};
use super::commands::{Launch, RunningCommand};
use super::context::DrillContext;
use super::step_error::{Outcome, failed, not_run};
use crate::history::AppEvent;
use crate::spec::AppSpec;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(10);
/// The number of lines of the output that explain an exit.
const LAST_LINES: usize = 3;

impl DrillContext<'_> {
    /// Starts all applications, and waits until they have connected.
    pub(crate) async fn start_apps(&self) -> Result<(), String> {
        for spec in &self.setup.apps {
            let app = self.bind_app(spec).await;
            app.map_err(|error| format!("app {}: {error}", spec.name))?;
        }
        let apps = self.setup.apps.iter();
        let started = join_all(apps.map(|spec| self.start_app(&spec.name))).await;
        let started: Outcome = started.into_iter().collect();
        started.map_err(|error| error.reason().to_owned())
    }

    /// Adds an application without a process, and returns its addresses.
    pub(crate) async fn add_client(&self, spec: &AppSpec) -> Result<Vec<String>, String> {
        if !self.setup.cluster.other_accounts.is_empty() {
            return Err(String::from(
                "clients of a test do not work with several accounts: use one account",
            ));
        }
        spec.check_among(self.apps.named().iter().map(|app| &app.spec))?;
        let app = self.bind_app(spec).await?;
        app.record(AppEvent::Started(spec.roles));
        app.supervise(async |stopped, record| {
            let _dropped = stopped.await;
            record(AppEvent::Stopped);
        });
        Ok(app.urls())
    }

    async fn bind_app(&self, spec: &AppSpec) -> Result<Arc<App>, String> {
        let user = self.login_of(spec.user.as_deref())?;
        let (login, authority) = proxy_login(spec, user, self.cluster(), &self.setup.directory)?;
        let authority = authority.map(|pem| self.artifacts.write_authority(&spec.name, &pem));
        let login = (
            login,
            authority.transpose().map_err(|error| error.to_string())?,
        );
        let addresses = self.clusters.all().map(|one| one.nodes().len()).max();
        let app = App::bind(
            spec,
            addresses.unwrap_or(1),
            login,
            self.apps.wiring.clone(),
        )
        .await;
        let app = app.and_then(|app| app.lead_to(&self.cluster().nodes()).map(|()| app));
        let app = Arc::new(app.map_err(|error| error.to_string())?);
        self.apps.add(Arc::clone(&app));
        Ok(app)
    }

    pub(crate) async fn start_app(&self, name: &str) -> Outcome {
        let app = self.apps.get(name)?;
        if app.is_running() {
            return Err(not_run(format!("app {name} is already running")));
        }
        let (spec, before) = (&app.spec, app.activity(|activity| activity.connections));
        let authority = app.authority.iter();
        let paths = Vec::from_iter(authority.map(|path| (String::from("NATS_CA"), path.clone())));
        let label = format!("app-{name}");
        let command = self.start_command(&Launch {
            is_script: false,
            label: &label,
            command: &spec.command_spec(),
            addresses: &self.addresses_of_app(app.urls()),
            paths: &paths,
        })?;
        app.record(AppEvent::Started(spec.roles));
        app.supervise(|stopped, record| supervise(command, stopped, record));
        let connected = until(spec.within, || async {
            match app.activity(|activity| (activity.connections > before, activity.is_running)) {
                (false, true) => Probe::Pending(String::new()),
                (has_connected, _) => Probe::Ready(has_connected),
            }
        });
        let problem = match connected.await {
            Ok(true) => return Ok(()),
            Ok(false) => String::from("exited before it connected to $NATS_URL"),
            Err(_) => format!("did not connect to $NATS_URL within {:?}", spec.within),
        };
        let hint = app.login_hint().await;
        let hint = hint.map_or_else(String::new, |hint| {
            format!(" (a connection failed: {hint})")
        });
        Err(failed(format!(
            "app {name} {problem}{hint}; see commands/app-{name}.log in the artifacts"
        )))
    }

    /// Makes the addresses of all applications lead to a region of the current cluster, or to all its nodes.
    pub(crate) fn move_apps(&self, region: Option<&String>) -> Outcome {
        self.apps.move_to(&self.nodes_of(region)?)
    }
}

/// Records how a command ends: when `stopped` resolves, or earlier.
async fn supervise(
    mut command: RunningCommand,
    stopped: oneshot::Receiver<()>,
    record: impl Fn(AppEvent),
) {
    let exit = tokio::select! {
        biased;
        exit = command.wait() => exit,
        _dropped = stopped => {
            record(AppEvent::Stopped);
            command.end(GRACE).await;
            return;
        }
    };
    let status = exit.map_or_else(|error| error.to_string(), |status| status.to_string());
    let lines = command.end(GRACE).await;
    let reason = match &lines[lines.len().saturating_sub(LAST_LINES)..] {
        [] => format!("ended with {status}"),
        last => format!("ended with {status}; last output: {}", last.join(" | ")),
    };
    record(AppEvent::Exited { reason });
}
