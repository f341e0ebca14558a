//! Ends everything that a drill has started. Clients of the NATS library reconnect in the background, also
//! when no handle of them is left, and would do so for as long as the program runs. Each drill therefore has its own async
//! runtime.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::context::TokioContext;

/// A separate runtime for the tasks of one drill.
#[derive(Debug)]
pub(super) struct TaskScope {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl TaskScope {
    pub(super) fn start() -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .thread_name("lifeboat-drill")
            .enable_all()
            .build()?;
        Ok(Self {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }

    /// Runs a future. The tasks that it spawns end with the scope.
    pub(super) async fn run<F: Future>(&self, future: F) -> F::Output {
        TokioContext::new(future, self.handle.clone()).await
    }
}

impl Drop for TaskScope {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // Waiting for its threads is not possible in asynchronous code.
            runtime.shutdown_background();
        }
    }
}
