//! An application: its addresses, and its processes while it runs.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use lifeboat_harness::{Node, ProxyLogin, TappedProxies};
use parking_lot::Mutex;

use super::dependencies::DependencyProxy;
use super::held_messages::HeldMessages;
use super::instances::{Ending, Instances};
use super::recording::{Declarations, Recording, Wiring};
use super::service_faults::ServiceFaults;
use crate::checker::Activity;
use crate::environment::patience::wait_at_most;
use crate::history::{AppEvent, ServiceFact};
use crate::traffic::Requests;
use lifeboat_spec::internal::AppSpec;

/// How long the proxies may take to read the last bytes of a process that has exited.
const CLOSED_WITHIN: Duration = Duration::from_secs(2);

pub(crate) struct App {
    pub(crate) spec: AppSpec,
    /// The file with the CA of its addresses, if the drill has created one.
    pub(crate) authority: Option<PathBuf>,
    recording: Arc<Recording>,
    /// Unset at the end of the drill.
    proxies: Mutex<Option<TappedProxies>>,
    dependencies: Mutex<Vec<DependencyProxy>>,
    /// Held while its instances change, so that a restart does not fill a gap that a fault has made.
    pub(crate) turn: tokio::sync::Mutex<()>,
}

impl App {
    /// Opens the addresses of an application that does not run yet.
    pub(crate) async fn bind(
        spec: &AppSpec,
        addresses: usize,
        login: ProxyLogin,
        authority: Option<PathBuf>,
        wiring: Wiring,
    ) -> io::Result<Self> {
        let recording = Recording::new(spec, Declarations::default(), wiring);
        let shared = Arc::clone(&recording);
        let proxies =
            TappedProxies::bind_at(spec.port, addresses, login, move || shared.tap()).await;
        let proxies = proxies.map_err(|error| match spec.port {
            Some(port) => io::Error::other(format!(
                "{error}; stop the program that listens on port {port}"
            )),
            None => io::Error::other(error),
        })?;
        let app = Self::new(spec.clone(), authority, recording, proxies);
        for dependency in &spec.dependencies {
            let proxy = DependencyProxy::bind(dependency, &app.recording).await?;
            app.dependencies.lock().push(proxy);
        }
        Ok(app)
    }

    pub(super) fn new(
        spec: AppSpec,
        authority: Option<PathBuf>,
        recording: Arc<Recording>,
        proxies: TappedProxies,
    ) -> Self {
        let app = Self {
            spec,
            authority,
            recording,
            proxies: Mutex::default(),
            dependencies: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        };
        *app.proxies.lock() = Some(proxies);
        app
    }

    pub(crate) fn instances(&self) -> &Arc<Instances> {
        &self.recording.instances
    }

    pub(crate) fn faults(&self) -> &ServiceFaults {
        &self.recording.service_faults
    }

    /// The variables that lead to its dependencies.
    pub(crate) fn dependency_variables(&self) -> Vec<(String, String)> {
        self.dependencies
            .lock()
            .iter()
            .filter_map(DependencyProxy::variable)
            .collect()
    }

    pub(crate) fn requests<T>(&self, read: impl FnOnce(&Requests) -> T) -> T {
        self.recording.requests(read)
    }

    pub(crate) fn held_messages<T>(&self, read: impl FnOnce(&HeldMessages) -> T) -> T {
        self.recording.held_messages(read)
    }

    /// Notes that a fault can have left its messages unfinished.
    pub(crate) fn set_back(&self) {
        self.recording.set_back();
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        let proxies = self.proxies.lock();
        proxies.iter().flat_map(TappedProxies::urls).collect()
    }

    pub(crate) fn lead_to(&self, nodes: &[Node<'_>]) -> lifeboat_harness::Result<()> {
        let proxies = self.proxies.lock();
        proxies.iter().try_for_each(|one| one.lead_to(nodes))
    }

    pub(crate) fn record(&self, event: AppEvent) {
        self.recording.record(event);
    }

    pub(crate) fn activity<T>(&self, read: impl FnOnce(&Activity) -> T) -> T {
        self.recording.activity(read)
    }

    /// See [`Recording::last_unsettled_publish_us`].
    pub(crate) fn last_unsettled_publish_us(&self) -> Option<u64> {
        self.recording.last_unsettled_publish_us()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.activity(|activity| activity.is_running)
    }

    /// Describes a connection that may explain why the application did not log in.
    pub(crate) async fn login_hint(&self) -> Option<String> {
        wait_at_most(CLOSED_WITHIN, || {
            !self.instances().numbers().is_empty() || !self.recording.has_open_taps()
        })
        .await;
        self.recording.login_hint()
    }

    /// Returns when its processes have ended.
    pub(crate) async fn stop(&self) {
        if self.is_running() {
            self.record(AppEvent::Stopped);
        }
        self.instances().end(|_| true, Ending::Terminate).await;
    }

    /// Stops it for good, and records the publishes that have no response.
    pub(crate) async fn end(&self) {
        let dependencies = std::mem::take(&mut *self.dependencies.lock());
        for proxy in &dependencies {
            let extent = self
                .faults()
                .calls(|calls| calls.uses.get(&proxy.name).copied());
            self.recording.record_fact(ServiceFact::DependencyUsed {
                dependency: proxy.name.clone(),
                extent: extent.unwrap_or_default(),
            });
        }
        self.stop().await;
        let proxies = self.proxies.lock().take();
        drop((proxies, dependencies));
        self.recording.finish();
    }
}
