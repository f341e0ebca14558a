//! The applications of a drill, by name.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, until};

use super::app::App;
use crate::environment::locked::Locked;
use crate::environment::step_error::{Outcome, failed, not_run};

#[derive(Default)]
pub(crate) struct Apps(Locked<Vec<Arc<App>>>);

impl Apps {
    pub(crate) fn add(&self, app: Arc<App>) {
        self.0.lock().push(app);
    }

    pub(crate) fn all(&self) -> Vec<Arc<App>> {
        self.0.lock().clone()
    }

    pub(crate) fn get(&self, name: &str) -> Outcome<Arc<App>> {
        let app = self.all().into_iter().find(|app| app.spec.name == name);
        app.ok_or_else(|| not_run(format!("unknown app {name}")))
    }

    fn running(&self, name: &str) -> Outcome<Arc<App>> {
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
        join_all(self.all().iter().map(|app| app.end())).await;
    }
}
