//! A thread that lives as long as a cluster. It starts the servers and runs the proxies.
//!
//! Linux sends the parent-death signal when the *thread* that forked a process ends. Servers must therefore be
//! forked by a thread that outlives them. The proxies run on the same thread, so that a caller that blocks its own
//! async runtime does not stall the traffic between servers.

use std::future::Future;
use std::io;
use std::thread::JoinHandle;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A thread with its own async runtime. Dropping it cancels all tasks on it.
#[derive(Debug)]
pub(crate) struct RuntimeThread {
    handle: Handle,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl RuntimeThread {
    /// Starts the thread.
    pub(crate) fn start() -> io::Result<Self> {
        raise_file_limit();
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel::<()>();
        let thread = std::thread::Builder::new()
            .name(String::from("lifeboat-rt"))
            .spawn(move || {
                // Dropping the sender ends the thread too.
                let _stopped = runtime.block_on(stopped);
            })?;
        Ok(Self {
            handle,
            stop: Some(stop),
            thread: Some(thread),
        })
    }

    /// Returns a handle that spawns tasks on the thread.
    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Runs a future on the thread and returns its output.
    pub(crate) async fn run<T, F>(&self, future: F) -> T
    where
        F: Future<Output = T> + Send + 'static,
        T: Send + 'static,
    {
        lifeboat_wait::spawn_on(&self.handle, future)
            .await
            .expect("a task on the runtime thread does not panic, and is cancelled only when the thread is dropped")
    }
}

/// Allows as many open files as possible. A cluster of 15 nodes needs over 1,000 for its proxies, and the usual limit is
/// 1,024.
fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    // Some systems do not accept their own maximum. Small clusters start nevertheless.
    let _raised = setrlimit(Resource::Nofile, raised);
}

impl Drop for RuntimeThread {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // A panic of the thread was already printed, and there is nothing to clean up.
            let _joined = thread.join();
        }
    }
}
