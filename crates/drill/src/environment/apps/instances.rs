//! The process groups of an application. It has two during a deployment.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_harness::observed::ProcessGroup;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::environment::commands::RunningCommand;
use crate::environment::locked::Locked;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(10);
/// The number of lines of the output that explain an exit.
const LAST_LINES: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Terminate,
    Kill,
}

#[derive(Default)]
pub(crate) struct Instances {
    newest: AtomicU32,
    running: Locked<Vec<Instance>>,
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

    /// Watches the command of the announced instance. If it exits by itself, `on_exit` gets the reason.
    pub(crate) fn supervise(
        self: &Arc<Self>,
        mut command: RunningCommand,
        port: u16,
        on_exit: impl FnOnce(String) + Send + 'static,
    ) {
        let number = self.newest.load(Ordering::Relaxed);
        let (ending, ended) = oneshot::channel();
        let group = command.group();
        let instances = Arc::downgrade(self);
        let mut running = self.running.lock();
        let task = tokio::spawn(async move {
            let exit = tokio::select! {
                biased;
                exit = command.wait() => exit,
                ending = ended => return match ending {
                    Ok(Ending::Kill) => command.kill().await,
                    Ok(Ending::Terminate) | Err(_) => drop(command.end(GRACE).await),
                },
            };
            let status = exit.map_or_else(|error| error.to_string(), |status| status.to_string());
            let lines = command.end(GRACE).await;
            let is_own_exit = instances
                .upgrade()
                .is_some_and(|instances| !instances.take(|other| other == number).is_empty());
            if is_own_exit {
                on_exit(match &lines[lines.len().saturating_sub(LAST_LINES)..] {
                    [] => format!("ended with {status}"),
                    last => format!("ended with {status}; last output: {}", last.join(" | ")),
                });
            }
        });
        running.push(Instance {
            number,
            port,
            group,
            ending,
            task,
        });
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
