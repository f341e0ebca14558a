//! Keeps a task running that adds the announced requests of an account to a log. A backup works without it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::request_log::RequestLog;
use lifeboat_client::internal::{Connection, Deafness};

/// How long the first point waits for the subscription.
const START_WITHIN: Duration = Duration::from_secs(2);
/// The pauses before another attempt. Servers log each denial.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(5);
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(3600);

#[derive(Default)]
pub(super) struct Listener {
    log: Arc<Mutex<RequestLog>>,
    task: Option<JoinHandle<Deafness>>,
    /// Ends when the first attempt has subscribed or failed.
    start: Option<oneshot::Receiver<()>>,
    rests_until: Option<Instant>,
    has_complained: bool,
}

impl Listener {
    pub(super) fn log(&self) -> MutexGuard<'_, RequestLog> {
        self.log.lock()
    }

    /// Starts the task, unless it is running or has just ended.
    pub(super) fn listen(&mut self, connection: &Connection) {
        if self.task.is_some() || self.rests_until > Some(Instant::now()) {
            return;
        }
        let (started, start) = oneshot::channel();
        self.start = self.rests_until.is_none().then_some(start);
        let connection = connection.clone();
        let log = Arc::clone(&self.log);
        self.task = Some(tokio::spawn(async move {
            let feed = connection.subscribe_to_requests().await;
            drop((connection, started));
            match feed {
                Ok(feed) => feed.run(|announcement| log.lock().add(announcement)).await,
                Err(deafness) => deafness,
            }
        }));
    }

    /// Says once why no requests are recorded. After an outage, it only tries again.
    pub(super) async fn take_note(&mut self) -> Option<String> {
        if let Some(start) = self.start.take() {
            let _is_late = tokio::time::timeout(START_WITHIN, start).await.is_err();
        }
        let task = self.task.take_if(|task| task.is_finished())?;
        let deafness = task.now_or_never()?.ok()?;
        let is_lasting = !matches!(&deafness, Deafness::Failed(_));
        let pause = if is_lasting {
            PAUSE_AFTER_REFUSAL
        } else {
            PAUSE_AFTER_FAILURE
        };
        self.rests_until = Some(Instant::now() + pause);
        if !is_lasting || std::mem::replace(&mut self.has_complained, true) {
            return None;
        }
        Some(format!(
            "the points will not say who has purged or deleted something, because {deafness}"
        ))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.task.iter().for_each(JoinHandle::abort);
    }
}
