//! The applications of a drill, by name.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_harness::Node;
use lifeboat_wait::{Probe, until};
use parking_lot::Mutex;

use super::app::App;
use super::client_faults::ClientFaults;
use super::guests::Guests;
use super::order_calls::OrderCalls;
use super::recording::Wiring;
use crate::checker::Activity;
use crate::environment::step_error::{Outcome, failed, not_run};
use crate::history::{AppEvent, HistoryWriter};
use lifeboat_spec::internal::Setup;

pub(crate) struct Apps {
    pub(crate) wiring: Wiring,
    named: Mutex<Vec<Arc<App>>>,
    guests: Mutex<Option<Arc<Guests>>>,
}

impl Apps {
    pub(crate) fn new(setup: &Setup, history: &Arc<HistoryWriter>) -> Self {
        Self {
            wiring: Wiring {
                history: Arc::clone(history),
                faults: Arc::new(ClientFaults::new(&setup.streams)),
                checks_delivery: setup.checks_delivery,
            },
            named: Mutex::default(),
            guests: Mutex::default(),
        }
    }

    pub(crate) fn faults(&self) -> &ClientFaults {
        &self.wiring.faults
    }

    pub(crate) fn change_calls(&self, change: impl Fn(&mut OrderCalls)) {
        for app in self.named() {
            app.faults().calls(&change);
        }
    }

    /// Adds up a count of all applications.
    pub(crate) fn total(&self, count: fn(&Activity) -> u64) -> u64 {
        self.all().iter().map(|app| app.activity(count)).sum()
    }

    pub(crate) fn open_connections(&self) -> u64 {
        self.total(|activity| activity.open_connections)
    }

    pub(crate) fn add(&self, app: Arc<App>) {
        self.named.lock().push(app);
    }

    pub(crate) fn admit(&self, guests: Arc<Guests>) {
        *self.guests.lock() = Some(guests);
    }

    /// The applications with a name of their own.
    pub(crate) fn named(&self) -> Vec<Arc<App>> {
        self.named.lock().clone()
    }

    /// Guests count from their first connection on, so that unused addresses leave no trace in the history.
    pub(crate) fn all(&self) -> Vec<Arc<App>> {
        let guests = self.guests().map(|guests| Arc::clone(&guests.app));
        let connected = guests.filter(|app| app.activity(|activity| activity.connections > 0));
        self.named().into_iter().chain(connected).collect()
    }

    /// The addresses of all applications and guests.
    pub(crate) fn urls(&self) -> Vec<String> {
        let mut urls = self
            .guests()
            .map(|guests| guests.urls())
            .unwrap_or_default();
        urls.extend(self.named().iter().flat_map(|app| app.urls()));
        urls
    }

    fn guests(&self) -> Option<Arc<Guests>> {
        self.guests.lock().clone()
    }

    /// Makes the addresses of all applications lead to these nodes.
    pub(crate) fn move_to(&self, nodes: &[Node<'_>]) -> Outcome {
        self.lead_to(nodes)?;
        for app in self.named() {
            app.record(AppEvent::Moved);
        }
        Ok(())
    }

    /// Connections to these nodes stay open.
    pub(crate) fn lead_to(&self, nodes: &[Node<'_>]) -> Outcome {
        for app in self.named() {
            app.lead_to(nodes).map_err(not_run)?;
        }
        match self.guests() {
            Some(guests) => guests.app.lead_to(nodes).map_err(not_run),
            None => Ok(()),
        }
    }

    pub(crate) fn get(&self, name: &str) -> Outcome<Arc<App>> {
        let app = self.named().into_iter().find(|app| app.spec.name == name);
        app.ok_or_else(|| not_run(format!("unknown app {name}")))
    }

    pub(crate) fn running(&self, name: &str) -> Outcome<Arc<App>> {
        let app = self.get(name)?;
        match app.activity(|activity| (activity.is_running, activity.has_exited)) {
            (true, _) => Ok(app),
            (false, true) => Err(failed("it exited")),
            (false, false) => Err(not_run(format!("app {name} is stopped; add `start_app`"))),
        }
    }

    pub(crate) async fn stop(&self, name: &str) -> Outcome {
        let app = self.running(name)?;
        app.stop().await;
        Ok(())
    }

    /// Waits until streams have acknowledged `published` more messages of an application, and it has received `received` more.
    pub(crate) async fn wait_for(
        &self,
        name: &str,
        published: u64,
        received: u64,
        within: Duration,
    ) -> Outcome {
        let app = self.running(name)?;
        let counts = || app.activity(|activity| (activity.acknowledged, activity.delivered));
        let before = counts();
        let done = until(within, || async {
            let now = counts();
            let more = (now.0 - before.0, now.1 - before.1);
            if more.0 >= published && more.1 >= received {
                Probe::Ready(Ok(()))
            } else if app.is_running() {
                Probe::Pending(format!("{} published, {} received", more.0, more.1))
            } else {
                Probe::Ready(Err(failed("it exited")))
            }
        });
        done.await.map_err(failed)?
    }

    pub(crate) async fn end(&self) {
        join_all(self.named().iter().map(|app| app.end())).await;
        if let Some(guests) = self.guests() {
            guests.close();
            guests.app.end().await;
        }
    }
}
