//! Starts, moves and stops the applications of a drill.

use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, pause_for, until};

use super::apps::{App, proxy_login};
use super::commands::Launch;
use super::context::DrillContext;
use super::step_error::{Outcome, failed, not_run};
use super::supervision::supervise;
use crate::history::{AppEvent, InstanceChange, InstanceEvent};
use lifeboat_spec::internal::AppSpec;

/// The time before an application with `restarts` starts again.
const RESTART_DELAY: Duration = Duration::from_millis(200);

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
        Ok(app.urls())
    }

    pub(super) async fn bind_app(&self, spec: &AppSpec) -> Result<Arc<App>, String> {
        let user = self.login_of(spec.user.as_deref())?;
        let (login, authority) = proxy_login(spec, user, self.cluster(), &self.setup.directory)?;
        let authority = authority.map(|pem| self.artifacts.write_authority(&spec.name, &pem));
        let authority = authority.transpose().map_err(|error| error.to_string())?;
        let addresses = self.clusters.all().map(|one| one.nodes().len()).max();
        let app = App::bind(
            spec,
            addresses.unwrap_or(1),
            login,
            authority,
            self.apps.wiring.clone(),
        )
        .await;
        let app = Arc::new(app.map_err(|error| error.to_string())?);
        app.lead_to(&self.cluster().nodes())
            .map_err(|error| error.to_string())?;
        self.apps.add(Arc::clone(&app));
        Ok(app)
    }

    pub(crate) async fn start_app(&self, name: &str) -> Outcome {
        let app = self.apps.get(name)?;
        let _turn = app.turn.lock().await;
        if app.is_running() {
            return Err(not_run(format!("app {name} is already running")));
        }
        self.start_instance(&app).await
    }

    /// Starts the command of an application, and waits until it has connected.
    pub(super) async fn start_instance(&self, app: &Arc<App>) -> Outcome {
        let (spec, name) = (&app.spec, &app.spec.name);
        let before = app.activity(|activity| activity.connections);
        let instance = self.launch_instance(app)?;
        let connected = until(spec.within, || async {
            let has_connected = app.activity(|activity| activity.connections > before);
            if has_connected || !app.instances().numbers().contains(&instance) {
                Probe::Ready(has_connected)
            } else {
                Probe::Pending(String::new())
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

    /// Returns the number of the new instance.
    fn launch_instance(&self, app: &Arc<App>) -> Outcome<u32> {
        let spec = &app.spec;
        let instance = app.instances().announce();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let port = listener
            .and_then(|listener| listener.local_addr())
            .map_err(not_run)?
            .port();
        let unique_name = format!(
            "lifeboat-{:012x}-{instance}",
            fastrand::Rng::new().u64(..1 << 48)
        );
        let mut variables = app.dependency_variables();
        variables.push((String::from("LIFEBOAT_INSTANCE"), unique_name));
        variables.push((String::from("LIFEBOAT_PORT"), port.to_string()));
        let mut paths = Vec::from_iter(
            variables
                .into_iter()
                .map(|(name, value)| (name, PathBuf::from(value))),
        );
        paths.extend(
            app.authority
                .clone()
                .map(|path| (String::from("NATS_CA"), path)),
        );
        let mut command = self.start_command(&Launch {
            is_script: false,
            label: &format!("app-{}", spec.name),
            command: &spec.command_spec(),
            addresses: &self.addresses_of_app(app.urls()),
            paths: &paths,
        })?;
        if let Some(kill) = &spec.kill {
            command
                .clean_up_with(kill, &self.setup.command_directory)
                .map_err(not_run)?;
        }
        app.record(if app.is_running() {
            AppEvent::Instance(InstanceEvent {
                instance,
                change: InstanceChange::Started,
            })
        } else {
            AppEvent::Started(spec.roles)
        });
        let owner = Arc::downgrade(app);
        app.instances().add(command.group(), port, |request| {
            tokio::spawn(async move {
                if let Some(reason) = supervise(command, request).await
                    && let Some(app) = owner.upgrade()
                    && app.instances().remove(instance)
                {
                    record_exit(&app, instance, reason);
                }
            })
        });
        Ok(instance)
    }

    /// Starts the applications with `restarts` again, until the future is dropped.
    pub(crate) async fn restart_apps(&self) -> ! {
        if !self.setup.apps.iter().any(|app| app.restarts) {
            std::future::pending::<()>().await;
        }
        loop {
            pause_for(RESTART_DELAY).await;
            for app in self.apps.named().iter().filter(|app| app.spec.restarts) {
                if let Ok(_turn) = app.turn.try_lock()
                    && app.is_running()
                    && app.instances().numbers().is_empty()
                    && let Err(error) = self.launch_instance(app)
                {
                    app.record(AppEvent::Exited {
                        reason: error.reason().to_owned(),
                    });
                }
            }
        }
    }

    /// Makes the addresses of all applications lead to a region of the current cluster, or to all its nodes.
    pub(crate) fn move_apps(&self, region: Option<&String>) -> Outcome {
        self.apps.move_to(&self.nodes_of(region)?)
    }
}

/// The application as a whole has exited unless another instance runs, or will.
fn record_exit(app: &App, instance: u32, reason: String) {
    let has_connected = app.activity(|activity| activity.connections > 0);
    if (app.spec.restarts && has_connected) || !app.instances().numbers().is_empty() {
        let change = InstanceChange::Exited { reason };
        app.record(AppEvent::Instance(InstanceEvent { instance, change }));
    } else {
        app.record(AppEvent::Exited { reason });
    }
}
