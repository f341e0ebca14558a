//! Runs a drill or a restore test on a thread of its own. So it continues while the test blocks, and does not depend
//! on the small stack of a test thread.

use std::thread::{self, JoinHandle};

use tokio::sync::oneshot;

use super::error::{ErrorKind, Result};

/// As large as that of a main thread, on which the command line runs.
const STACK_BYTES: usize = 8 << 20;

/// Dropping it cancels the work, and waits until its servers are gone.
pub(super) struct Worker<T> {
    result: oneshot::Receiver<Result<T>>,
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl<T: Send + 'static> Worker<T> {
    pub(super) fn spawn(work: impl AsyncFnOnce() -> Result<T> + Send + 'static) -> Result<Self> {
        let (cancel, cancelled) = oneshot::channel();
        let (finished, result) = oneshot::channel();
        let run = move || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let runtime = builder.enable_all().build();
            runtime.map_err(ErrorKind::Other.wrap())?.block_on(async {
                tokio::select! {
                    result = Box::pin(work()) => result,
                    _ = cancelled => Err(ErrorKind::Other.error("it was cancelled")),
                }
            })
        };
        let thread = thread::Builder::new().stack_size(STACK_BYTES);
        let thread = thread.spawn(move || drop(finished.send(run())));
        let thread = Some((cancel, thread.map_err(ErrorKind::Other.wrap())?));
        Ok(Self { result, thread })
    }

    pub(super) async fn join(mut self) -> Result<T> {
        let result = (&mut self.result).await;
        result.map_err(|_| ErrorKind::Other.error("the thread of Lifeboat panicked"))?
    }
}

impl<T> Drop for Worker<T> {
    fn drop(&mut self) {
        if let Some((cancel, thread)) = self.thread.take() {
            drop(cancel);
            // A panic of the thread has been printed.
            let _joined = thread.join();
        }
    }
}
