//! The process groups of an application. It has two during a deployment.

use std::sync::Weak;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::future::join_all;
use lifeboat_harness::internal::ProcessGroup;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Terminate,
    Kill,
}

#[derive(Default)]
pub(crate) struct Instances {
    newest: AtomicU32,
    running: Mutex<Vec<Instance>>,
}

struct Instance {
    number: u32,
    /// The value of `LIFEBOAT_PORT`.
    port: u16,
    group: Weak<ProcessGroup>,
    /// Dropping it terminates the instance.
    ending: oneshot::Sender<Ending>,
    task: JoinHandle<()>,
}

impl Instances {
    /// Returns the number of the next instance.
    pub(crate) fn announce(&self) -> u32 {
        self.newest.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(super) fn newest(&self) -> Option<u32> {
        Some(self.newest.load(Ordering::Relaxed)).filter(|number| *number > 0)
    }

    /// The numbers of the running instances, oldest first.
    pub(crate) fn numbers(&self) -> Vec<u32> {
        self.running
            .lock()
            .iter()
            .map(|instance| instance.number)
            .collect()
    }

    /// The port of the newest running instance.
    pub(crate) fn port(&self) -> Option<u16> {
        self.running.lock().last().map(|instance| instance.port)
    }

    /// Adds the announced instance. `watch` starts its task, which gets the request to end it.
    pub(crate) fn add(
        &self,
        group: Weak<ProcessGroup>,
        port: u16,
        watch: impl FnOnce(oneshot::Receiver<Ending>) -> JoinHandle<()>,
    ) {
        let (ending, request) = oneshot::channel();
        // The lock keeps the task from removing the instance before it is in the list.
        let mut running = self.running.lock();
        running.push(Instance {
            number: self.newest.load(Ordering::Relaxed),
            port,
            group,
            ending,
            task: watch(request),
        });
    }

    /// Removes an instance that has exited. Returns `false` if the drill is ending it.
    pub(crate) fn remove(&self, number: u32) -> bool {
        !self.take(|other| other == number).is_empty()
    }

    /// Stops all processes at once, so that a crash hits them at an exact message.
    pub(super) fn freeze(&self) {
        for group in self
            .running
            .lock()
            .iter()
            .filter_map(|instance| instance.group.upgrade())
        {
            group.freeze();
        }
    }

    /// Returns when the processes of the selected instances have ended.
    pub(crate) async fn end(&self, is_selected: impl Fn(u32) -> bool, ending: Ending) {
        let tasks = self.take(is_selected).into_iter().map(|instance| {
            let _received = instance.ending.send(ending);
            instance.task
        });
        join_all(tasks).await;
    }

    fn take(&self, is_selected: impl Fn(u32) -> bool) -> Vec<Instance> {
        self.running
            .lock()
            .extract_if(.., |instance| is_selected(instance.number))
            .collect()
    }
}
