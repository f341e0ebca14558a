//! An application: its addresses, and its process while it runs.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lifeboat_harness::{Node, ProxyLogin, TappedProxies};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::recording::{Declarations, Recording, Wiring};
use crate::checker::Activity;
use crate::environment::patience::wait_at_most;
use crate::history::AppEvent;
use crate::spec::AppSpec;

/// How long the proxies may take to read the last bytes of a process that has exited.
const CLOSED_WITHIN: Duration = Duration::from_secs(2);

pub(crate) struct App {
    pub(crate) spec: AppSpec,
    /// The file with the CA of its addresses, if the drill has created one.
    pub(crate) authority: Option<PathBuf>,
    recording: Arc<Recording>,
    /// Unset at the end of the drill.
    proxies: Mutex<Option<TappedProxies>>,
    /// Dropping the sender makes the task end the process.
    process: Mutex<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl App {
    /// Opens the addresses of an application that does not run yet.
    pub(crate) async fn bind(
        spec: &AppSpec,
        addresses: usize,
        (login, authority): (ProxyLogin, Option<PathBuf>),
        wiring: Wiring,
    ) -> lifeboat_harness::Result<Self> {
        let recording = Recording::new(spec, Declarations::default(), wiring);
        let shared = Arc::clone(&recording);
        let proxies =
            TappedProxies::bind_with_login(addresses, login, move || shared.tap()).await?;
        Ok(Self::new(spec.clone(), authority, recording, proxies))
    }

    pub(super) fn new(
        spec: AppSpec,
        authority: Option<PathBuf>,
        recording: Arc<Recording>,
        proxies: TappedProxies,
    ) -> Self {
        Self {
            spec,
            authority,
            recording,
            proxies: Mutex::new(Some(proxies)),
            process: Mutex::default(),
        }
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        let proxies = lock(&self.proxies);
        proxies.iter().flat_map(TappedProxies::urls).collect()
    }

    pub(crate) fn lead_to(&self, nodes: &[Node<'_>]) -> lifeboat_harness::Result<()> {
        let proxies = lock(&self.proxies);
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
            self.is_running() || !self.recording.has_open_taps()
        })
        .await;
        self.recording.login_hint()
    }

    /// Runs `process` as a task. It gets a signal to stop, and a function that records an event.
    pub(crate) fn supervise<F: Future<Output = ()> + Send + 'static>(
        &self,
        process: impl FnOnce(oneshot::Receiver<()>, Box<dyn Fn(AppEvent) + Send + Sync>) -> F,
    ) {
        let (stop, stopped) = oneshot::channel();
        let recording = Arc::clone(&self.recording);
        let record = Box::new(move |event| recording.record(event));
        *lock(&self.process) = Some((stop, tokio::spawn(process(stopped, record))));
    }

    /// Returns when its processes have ended.
    pub(crate) async fn stop(&self) {
        let process = lock(&self.process).take();
        if let Some((stop, task)) = process {
            drop(stop);
            let _ended = task.await;
        }
    }

    /// Stops it for good, and records the publishes that have no response.
    pub(crate) async fn end(&self) {
        self.stop().await;
        drop(lock(&self.proxies).take());
        self.recording.finish();
    }
}
